/* library.h - settings and records as calls of libnats, and its messages and errors as records.
 *
 * Only the threads of a session and of libnats call these. */
#ifndef HOLT_NATS_LIBRARY_H
#define HOLT_NATS_LIBRARY_H

#include <nats/nats.h>

#include "base/list.h"
#include "nats/session.h"

/* The subscriptions of one connection. They are synchronous: the reading thread collects their messages. */
struct holt__nats_subscriptions {
  struct holt_list list; /* the one that had the latest message comes first */
  natsStatistics *statistics;
  uint64_t received; /* by the connection, at the last collection */
};

natsStatus holt__nats_configure(natsOptions *options, const struct holt_nats_settings *settings);

/* Carry out one record, from its type to `end`. It only fills the buffer of libnats. */
natsStatus holt__nats_perform(natsConnection *connection, struct holt__nats_subscriptions *subscriptions,
                              const uint8_t *at, const uint8_t *end);

/* Write the messages that the subscriptions have received. */
void holt__nats_collect(natsConnection *connection, struct holt__nats_subscriptions *subscriptions,
                        struct holt_writer *out);

void holt__nats_subscriptions_close(struct holt__nats_subscriptions *subscriptions);

/* `message` is taken. */
void holt__nats_write_message(struct holt_writer *out, uint32_t number, natsMsg *message);

/* A record REFUSED or DOWN. `text` is borrowed; NULL or "": the words of libnats for this status. */
void holt__nats_write_error(struct holt_writer *out, enum holt__nats_record type, natsStatus status,
                            const char *text, uint32_t ordinal);

#endif /* HOLT_NATS_LIBRARY_H */
