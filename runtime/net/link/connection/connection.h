/* connection.h - one connection to another node: bytes to frames and back, keepalive, and what is sent next.
 *
 * A connection has an *owner* for all its life, which shakes hands on it and learns of its end. Once it is
 * up it also has a link, for which it receives, and that link's resend buffer, from which it sends. A closed
 * connection is freed on a later turn. */
#ifndef HOLT_LINK_CONNECTION_CONNECTION_H
#define HOLT_LINK_CONNECTION_CONNECTION_H

#include "net/link/failover.h"
#include "net/link/resend/resend.h"

struct holt_conn;

/* The other side's hello, with the features in its frame. */
struct holt_greeting {
  struct holt_hello hello;
  uint32_t tag; /* See failover.h. */
  bool takes_clients, is_client, falls_back;
};

/* How a connection has ended. All is borrowed. */
struct holt_conn_end {
  const struct holt_err *err; /* NULL: this node has no more use for it. */
  const char *where;          /* The address of the other side. */
  bool was_up;
  bool has_others; /* It was dialled by a name, which has more addresses that did not fail lately. */
};

struct holt_conn_owner_ops {
  /* A frame of the handshake has come, and the connection is not up. `body` is borrowed. */
  void (*on_handshake)(void *arg, const struct holt_frame *frame, struct holt_buf body);
  /* The first bytes after holt__conn_probe have come. */
  void (*on_alive)(void *arg);
  void (*on_closed)(void *arg, const struct holt_conn_end *end);
  /* The connection is about to be freed. */
  void (*on_free)(void *arg);
};

/* Messages do not pass through these: they go straight to on_message of holt_links_ops. */
struct holt_conn_link_ops {
  /* A numbered message needs no handling, and is to be consumed. */
  void (*on_blank)(struct holt_link *link, enum holt_lane lane, uint64_t number);
  /* The other side has called holt__conn_send_progress. */
  void (*on_progress)(struct holt_link *link, unsigned lanes, unsigned hops);
  /* An ACK, a START or a BYE has come. `body` is borrowed. */
  void (*on_control)(struct holt_link *link, enum holt_wire_type type, struct holt_buf body);
};

/* --- connection.c -------------------------------------------------------------------------------------- */

void holt__conns_init(struct holt_links *links);
/* All connections have to be closed. */
void holt__conns_free(struct holt_links *links);
/* The open connection after `conn`; with NULL the first. NULL at the end. */
struct holt_conn *holt__conns_next(const struct holt_links *links, const struct holt_conn *conn);
/* Bytes in the buffers of all connections. */
uint64_t holt__conns_memory(const struct holt_links *links);
/* Open connections that came in, and those of them that are not up. */
uint32_t holt__conns_incoming(const struct holt_links *links);
uint32_t holt__conns_handshaking(const struct holt_links *links);

/* A connection over a stream (taken) that this node has dialled. holt__conn_own has to follow at once. */
struct holt_conn *holt__conn_new(struct holt_links *links, struct holt_stream *stream);
/* The same for one that came in. NULL: it exceeds a limit; it was refused, and the stream is closed. */
struct holt_conn *holt__conn_accept(struct holt_links *links, struct holt_stream *stream);
void holt__conn_own(struct holt_conn *conn, const struct holt_conn_owner_ops *ops, void *arg);
void *holt__conn_owner(const struct holt_conn *conn);
/* The other side has said hello. Copied. */
void holt__conn_set_greeting(struct holt_conn *conn, const struct holt_greeting *greeting);
/* Both sides have announced these extensions (wire.h). */
void holt__conn_set_extensions(struct holt_conn *conn, uint32_t extensions);
/* The handshake is over: the connection is up. `silence_ms` is that of holt_link_pace. */
void holt__conn_establish(struct holt_conn *conn, struct holt__resend *resend, uint64_t silence_ms,
                          const struct holt_conn_link_ops *ops, struct holt_link *link);
/* Its address is dialled no more: from here on it counts as a connection that came in. */
void holt__conn_forget_dial(struct holt_conn *conn);

bool holt__conn_is_up(const struct holt_conn *conn);
bool holt__conn_speaks_0_10(const struct holt_conn *conn);
bool holt__conn_is_dialled(const struct holt_conn *conn);
bool holt__conn_has_greeting(const struct holt_conn *conn);
/* All zero before the hello. Valid until the connection is freed. */
const struct holt_greeting *holt__conn_greeting(const struct holt_conn *conn);
/* Valid while the connection is open. */
struct holt_stream *holt__conn_stream(const struct holt_conn *conn);
/* Bytes in its buffers. */
uint64_t holt__conn_memory(const struct holt_conn *conn);

/* --- close.c ------------------------------------------------------------------------------------------- */

/* With `is_polite` the control frames that wait are still sent. Harmless on a closed connection. */
void holt__conn_close(struct holt_conn *conn, const struct holt_err *err, bool is_polite);
/* Send a REFUSE with the reason, and close. */
void holt__conn_refuse(struct holt_conn *conn, const struct holt_err *err);
/* Refuse a control frame of this type, which has no place here. */
void holt__conn_refuse_misplaced(struct holt_conn *conn, uint8_t type);

/* --- output.c ------------------------------------------------------------------------------------------ */

/* There is something to write: flush the connection at the end of the turn. */
void holt__conn_wake(struct holt_conn *conn);
/* Queue a control frame. `body` is copied, and may be NULL. */
void holt__conn_control(struct holt_conn *conn, enum holt_wire_type type, const struct holt_writer *body);
void holt__conn_send_hello(struct holt_conn *conn, uint32_t features, const struct holt_writer *body);
void holt__conn_send_resume(struct holt_conn *conn, uint32_t extensions, const struct holt_writer *body);
/* Queue a REFUSE or a BYE. */
void holt__conn_send_reason(struct holt_conn *conn, enum holt_wire_type type, const char *word,
                            const char *text);
void holt__conn_ping(struct holt_conn *conn);
/* Report that bytes move for these lanes (a bit each), so many links further on. */
void holt__conn_send_progress(struct holt_conn *conn, unsigned lanes, unsigned hops);
#define HOLT_PROGRESS_MS 200 /* between two reports */
/* Bytes of the control frames and posts that wait. */
size_t holt__conn_queued(const struct holt_conn *conn);

/* --- flush.c ------------------------------------------------------------------------------------------- */

void holt__conn_flush(struct holt_conn *conn);
/* Write what waits and, if the connection is up, acknowledge and queue a BYE. A polite close has to
 * follow. */
void holt__conn_say_bye(struct holt_conn *conn, const char *word, const char *why);

/* --- bulk.c -------------------------------------------------------------------------------------------- */

/* These are as the holt_link_* of the same names. All but holt__conn_hold need a connection that is up. */

size_t holt__conn_post_max(const struct holt_conn *conn);
int holt__conn_post(struct holt_conn *conn, enum holt_wire_type type, struct holt_buf body);
int holt__conn_post_in_turn(struct holt_conn *conn, struct holt_buf body);
int holt__conn_post_with_next(struct holt_conn *conn, struct holt_buf body);
bool holt__conn_has_backlog(const struct holt_conn *conn);
void holt__conn_pulse(struct holt_conn *conn, struct holt_buf body, uint64_t valid_ms);
void holt__conn_use_pieces(struct holt_conn *conn, uint32_t target_ms);
void holt__conn_adapt(struct holt_conn *conn);
size_t holt__conn_portion(struct holt_conn *conn);
void holt__conn_hold(struct holt_conn *conn, bool is_held);
void holt__conn_pause_bus(struct holt_conn *conn, bool is_paused);

/* --- reassembly.c -------------------------------------------------------------------------------------- */

/* Whether a frame has come in part. */
bool holt__conn_is_in_frame(const struct holt_conn *conn);

/* --- keepalive.c --------------------------------------------------------------------------------------- */

/* What is known of the other side's activity. Times are of the env's clock. */
struct holt_conn_activity {
  uint64_t began_ms, heard_ms;
  bool has_answered;     /* It has sent something. */
  bool has_answered_tls; /* It has begun its part of the TLS handshake. */
};
struct holt_conn_activity holt__conn_activity(const struct holt_conn *conn);
/* Until when this process has watched the connection: now, or the start of a long pause that has just ended.
 */
uint64_t holt__conn_watched_ms(const struct holt_conn *conn);
/* The silence after which the connection is given up. */
uint64_t holt__conn_limit_ms(const struct holt_conn *conn);
/* As holt_link_answer_ms. */
uint64_t holt__conn_answer_ms(const struct holt_conn *conn);
/* Set the timer for pings and time-outs; stop it. */
void holt__conn_watch(struct holt_conn *conn);
void holt__conn_unwatch(struct holt_conn *conn);
/* These need a connection that is up: see holt_link_pace, holt_link_set_heartbeat and holt_upkeep. */
void holt__conn_set_silence(struct holt_conn *conn, uint64_t silence_ms);
void holt__conn_set_heartbeat(struct holt_conn *conn, enum holt_heartbeat heartbeat);
void holt__conn_skip(struct holt_conn *conn, uint64_t skipped_ms);
/* Ping, unless a probe is under way. on_alive follows with the next bytes. */
void holt__conn_probe(struct holt_conn *conn);

/* --- silence.c ----------------------------------------------------------------------------------------- */

/* These are as the holt_link_* of the same names, and need a connection that is up. */
bool holt__conn_is_silent(const struct holt_conn *conn);
void holt__conn_expect_pings(struct holt_conn *conn, uint64_t period_ms);

/* --- throttle.c ---------------------------------------------------------------------------------------- */

/* The other side has shown that it reads; with that it has acknowledged or sent so many messages. */
void holt__throttle_answered(struct holt_conn *conn, uint64_t messages);

#endif /* HOLT_LINK_CONNECTION_CONNECTION_H */
