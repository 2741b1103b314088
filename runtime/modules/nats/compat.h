/* compat.h - what differs between versions of libnats, and each use of its undeclared exports and private
 * layouts.
 *
 * Each minor version of libnats has its own soname, so the version is known at compile time. */
#ifndef HOLT_NATS_COMPAT_H
#define HOLT_NATS_COMPAT_H

#include <nats/nats.h>

#include "nats/records.h"

/* Call this when libnats has removed the read event and nothing polls the socket. */
void holt__nats_finish_close(natsSock socket);

/* Call this once when libnats has detached the connection and no event is in progress. */
void holt__nats_finish_detach(natsConnection *connection);

/* Have the error handler called with NATS_OK, after all errors that libnats has queued for it. */
void holt__nats_post_barrier(natsConnection *connection);

/* Write a name and a value for each header. `message` is borrowed. */
void holt__nats_write_headers(struct holt_writer *out, natsMsg *message);

#endif /* HOLT_NATS_COMPAT_H */
