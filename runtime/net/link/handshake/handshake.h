/* handshake.h - turns a new connection into the connection of a link, or refuses it.
 *
 * A handshake owns its connection to the end, and is freed with it. It lends the connection to a link, and
 * takes it back when it closes. docs/internals/protocol.md has the messages. */
#ifndef HOLT_LINK_HANDSHAKE_HANDSHAKE_H
#define HOLT_LINK_HANDSHAKE_HANDSHAKE_H

#include "net/link/remote/remote.h"

struct holt__handshake;

/* For the one that has dialled. None is called after holt__handshake_abandon. */
struct holt__handshake_ops {
  /* The node of this name (borrowed) has answered, and passed all checks. An error refuses it. */
  int (*on_identified)(void *arg, const char *name, struct holt_err *err);
  /* The connection is closed, and the handshake must not be used any more. Its link has not been told yet. */
  void (*on_closed)(void *arg, const struct holt_conn_end *end);
  /* The link has been told. `err` may be NULL. */
  void (*on_ended)(void *arg, const struct holt_err *err);
};

void holt__handshakes_init(struct holt_links *links);
void holt__handshakes_free(struct holt_links *links);
/* Whether a new connection waits for the probe of a present one. */
bool holt__handshakes_are_probing(const struct holt_links *links);

/* Say hello on a stream (taken) that was dialled for `peer`. */
struct holt__handshake *holt__handshake_dial(struct holt_links *links, struct holt_stream *stream,
                                             struct holt_peer *peer, const struct holt__handshake_ops *ops,
                                             void *arg);
/* Wait for the hello on a stream (taken) that came in, unless it exceeds a limit. */
void holt__handshake_accept(struct holt_links *links, struct holt_stream *stream);
/* Its peer has ended. The connection is closed, unless a link has taken it. */
void holt__handshake_abandon(struct holt__handshake *handshake);
struct holt_conn *holt__handshake_conn(const struct holt__handshake *handshake);
/* The link that has taken this open connection, or NULL. */
struct holt_link *holt__handshake_link_of(const struct holt_conn *conn);

#endif /* HOLT_LINK_HANDSHAKE_HANDSHAKE_H */
