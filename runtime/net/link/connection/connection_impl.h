/* connection_impl.h - the state of the connections. Only the files of connection/ include it. */
#ifndef HOLT_LINK_CONNECTION_CONNECTION_IMPL_H
#define HOLT_LINK_CONNECTION_CONNECTION_IMPL_H

#include "net/link/connection/connection.h"
#include "net/link/connection/flight.h"
#include "net/link/core/ingress.h"
#include "net/link/resend/msg.h"

#define HOLT_CONTROL_MAX (64 * 1024)  /* control bytes kept for a peer that reads nothing */
#define HOLT_OUT_BATCH   (128 * 1024) /* bytes gathered for one write */

/* close.c has the table of moves.
 *
 *   OPENING ──handshake──> UP
 *      └───────────────────┴──error, refusal, silence──> CLOSED
 */
enum holt_conn_state { HOLT_CONN_OPENING, HOLT_CONN_UP, HOLT_CONN_CLOSED };

/* Bulk is the messages that wait their turn: see bulk.c. Its sides take turns, and each has at most one frame
 * under way in pieces. Only an adaptive connection has a side for journals. */
enum holt_bulk_side { HOLT_BULK_RAFT, HOLT_BULK_NUMBERED, HOLT_BULK_JOURNAL, HOLT_BULK_SIDES };

/* A frame that goes out in pieces. */
struct holt_cut {
  struct holt_msg *msg; /* one reference; NULL: none */
  uint8_t lane;
  uint32_t len, sent; /* bytes of its body */
};

/* Zero-initialised: frames go whole, and there is no window. */
struct holt_bulk {
  bool is_cutting;      /* holt_link_use_pieces, or holt_link_adapt */
  bool is_parting;      /* What is left goes out without regard to the window. */
  bool is_mark_wanted;  /* The next write measures the round trip. */
  bool is_portion_owed; /* holt_link_portion has returned 0. */
  enum holt_bulk_side turn;
  struct holt_ring posts; /* HOLT_POST_MAX bytes at most */
  struct holt_cut cuts[HOLT_BULK_SIDES];
  struct holt_flight flight;

  uint8_t pulse[HOLT_PULSE_MAX]; /* holt_link_pulse */
  uint8_t pulse_len;
  uint64_t pulse_until_ms;
  uint64_t since_pulse; /* bytes */

  struct holt_writer joined[HOLT_BULK_SIDES]; /* the pieces of a frame that have come */
  struct holt_mark echo;                      /* of the last mark that came */
  bool is_echo_due;
};

/* Bytes of the posts that wait their turn. */
static inline uint64_t holt__bulk_backlog(const struct holt_bulk *bulk) {
  const struct holt_msg *cut = bulk->cuts[HOLT_BULK_RAFT].msg;
  return bulk->posts.bytes + (cut != NULL ? cut->len : 0);
}

/* Bytes of the pieces that have come. */
static inline uint64_t holt__bulk_joined(const struct holt_bulk *bulk) {
  uint64_t bytes = 0;
  for (int side = 0; side < HOLT_BULK_SIDES; side++) bytes += bulk->joined[side].len;
  return bytes;
}

/* The size of a write. On a narrow path it is one step, so that a TLS record holds back no mark. */
static inline size_t holt__bulk_batch(const struct holt_bulk *bulk) {
  return bulk->is_cutting && bulk->flight.step < HOLT_STEP_MIN ? bulk->flight.step : HOLT_OUT_BATCH;
}

/* See payloads.c. */
struct holt_payloads {
  struct holt_msg *sent;   /* The payload that the other side keeps (one reference), or NULL. */
  struct holt_writer kept; /* The body of the last restored call, at most frame_max bytes; or empty. */
  size_t head_len;         /* The bytes of `kept` in front of its payload. */
};

/* See throttle.c. */
struct holt_throttle {
  /* Received since the peer showed that it reads. */
  uint64_t bytes[HOLT_LANE_COUNT], windows[HOLT_LANE_COUNT];
  uint64_t since_ms;
  uint64_t idle, messages; /* since then: frames and reads that carried nothing; messages in and out */
  struct holt_timer pause; /* runs while the stream is held */
};

/* See silence.c. Any byte leads back to HEARD.
 *
 *   HEARD ──a write──> EXPECTING ──no byte──> PINGED ──no byte──> SILENT
 *     └────────an owed ping is late─────────────┘
 */
struct holt_silence {
  enum { HOLT_SILENCE_HEARD, HOLT_SILENCE_EXPECTING, HOLT_SILENCE_PINGED, HOLT_SILENCE_SILENT } state;
  uint64_t expected_ms;    /* When it entered EXPECTING. */
  uint64_t ping_period_ms; /* holt_link_expect_pings */
  uint64_t check_ms;       /* When the timer is due. */
  struct holt_timer timer;
};

struct holt_conn {
  struct holt_links *links;
  struct holt_list node;  /* in `open` or `closed` */
  struct holt_list dirty; /* in `dirty`, or alone */
  struct holt_stream *stream;
  enum holt_conn_state state; /* Only holt__conn_move changes it. */
  const struct holt_conn_owner_ops *owner_ops;
  void *owner;
  const struct holt_conn_link_ops *link_ops; /* These three are set while it is up. */
  struct holt_link *link;
  struct holt__resend *resend;
  struct holt_greeting greeting;
  bool has_greeting, is_dialled;
  bool has_large_raft;               /* Both sides have HOLT_WIRE_TAKES_LARGE_RAFT. */
  bool speaks_0_10;                  /* Both sides have HOLT_WIRE_SPEAKS_0_10. */
  struct holt_ingress_ticket ticket; /* of one that came in */

  struct holt_writer in;      /* a frame that has come in part */
  struct holt_writer control; /* control frames to be written first */
  bool is_blocked;            /* a write waits for on_writable */
  size_t unsent;              /* bytes that the stream has copied and not sent */
  uint64_t memory;            /* its part of the memory of all connections */
  struct holt_post linger;    /* holt_link_post_with_next */
  bool has_lingered;
  bool is_held;          /* holt_link_hold */
  bool is_bus_paused;    /* holt_link_pause_bus */
  uint64_t told_changes; /* The other side has the revisions as of these `revision_changes` of the links. */
  struct holt_bulk bulk;
  struct holt_payloads payloads;
  struct holt_throttle throttle;
  struct holt_silence silence;

  /* See keepalive.c. */
  struct holt_timer timer;
  uint64_t watch_ms; /* when the timer is due */
  uint64_t began_ms, heard_ms, said_ms;
  uint64_t paused_ms;            /* Since then this process has stood still for longer than `timeout`, … */
  uint64_t suspect_until_ms;     /* … so a loss of the connection until then may be that old. */
  uint64_t pinged_ms;            /* by the timer */
  uint64_t reported_ms;          /* When it last reported progress: see input.c. */
  uint64_t timed_ms;             /* When a ping last had a mark behind it. */
  uint64_t silence_ms;           /* holt_link_pace */
  uint64_t up_ms;                /* The handshake ended then. */
  uint64_t grace_ms;             /* Extra silence after the handshake: see keepalive.c. */
  uint64_t woken_ms;             /* When it ceased to be idle. Earlier silence does not count. */
  enum holt_heartbeat heartbeat; /* holt_link_set_heartbeat */
  bool has_answered, has_answered_tls, is_probed;
};

struct holt__conns {
  struct holt_list open, dirty, closed;
  struct holt_post flush;   /* writes the dirty ones */
  struct holt_post reclaim; /* frees the closed ones */
  struct holt_writer out;   /* one batch */
  struct holt_ingress ingress;
  uint64_t memory;
};

/* The largest body that a side with this `frame_max` takes in the lane. */
static inline uint32_t holt__conn_body_max(const struct holt_conn *conn, uint8_t lane, uint32_t frame_max) {
  if (frame_max >= HOLT_WIRE_FRAME_MAX) return frame_max;
  return lane == HOLT_LANE_RAFT && conn->has_large_raft ? HOLT_WIRE_FRAME_MAX : frame_max;
}

/* output.c */
void holt__put_frame(struct holt_writer *out, enum holt_wire_type type, enum holt_lane lane, uint64_t age_ms,
                     const void *body, size_t len);
/* The buffers of the connection have changed: count their memory. */
void holt__conn_weigh(struct holt_conn *conn);
/* Until the next flush, keep the control frames in the shared write buffer if that is larger. This saves
 * growing and copying them. Do not call it during a flush. */
void holt__conn_borrow_buffer(struct holt_conn *conn);
/* Begin `out` with the control frames. A connection keeps no large buffer: that becomes the shared one. */
void holt__conn_take_control(struct holt_conn *conn, struct holt_writer *out);
/* Queue a PING or a PONG, unless many control frames wait already. */
void holt__conn_offer(struct holt_conn *conn, enum holt_wire_type type);

/* close.c */
/* Assert that the move is allowed, make it, and check the invariant. */
void holt__conn_move(struct holt_conn *conn, enum holt_conn_state to);
/* The other side has broken the protocol: say why, and close. */
void holt__conn_fail(struct holt_conn *conn, const struct holt_err *err);

/* bulk.c */
void holt__bulk_free(struct holt_bulk *bulk);
/* Add to `out` what may be sent now, up to about holt__bulk_batch. */
void holt__bulk_put(struct holt_conn *conn, struct holt_writer *out);
/* Posts run before and after the script has its turn: see holt_link_post_with_next. */
void holt__bulk_linger(void *conn);

/* payloads.c */
void holt__payloads_free(struct holt_payloads *payloads);
/* A call with a shared payload is written next: choose the type and the length of its frame.
 * If its payload replaces a kept one, a FORGET is added to `out`. */
void holt__payloads_shorten(struct holt_conn *conn, const struct holt_msg *call, struct holt_frame *frame,
                            struct holt_writer *out);
/* The other side keeps a payload: add a FORGET to `out`, unless a further call may have that payload. */
void holt__payloads_put_forget(struct holt_conn *conn, struct holt_writer *out);
/* Make `kept` the CALL for which a CALL_KEEP or a CALL_SAME stands. 0, or HOLT_EPROTOCOL with a sentence. */
int holt__payloads_restore(struct holt_conn *conn, uint8_t type, struct holt_buf body, struct holt_err *err);
void holt__payloads_forget(struct holt_payloads *payloads);

/* keepalive.c */
void holt__keepalive_init(struct holt_conn *conn);
void holt__keepalive_established(struct holt_conn *conn);
/* An echo has come, so the limit for silence may have changed. */
void holt__keepalive_measured(struct holt_conn *conn);

/* silence.c */
void holt__silence_init(struct holt_conn *conn);
/* At `said_ms`, this side has written something that the other side will answer. The connection is up. */
void holt__silence_expect(struct holt_conn *conn);
void holt__silence_heard(struct holt_conn *conn);

/* throttle.c */
void holt__throttle_init(struct holt_conn *conn);
void holt__throttle_received(struct holt_conn *conn, enum holt_lane lane, size_t len);
/* After each read of a connection that is up: pause it if its peer floods. */
void holt__throttle_judge(struct holt_conn *conn, size_t read_bytes);

/* reassembly.c */
/* Memory for the whole frame, once an eighth of it is in `in`: a header alone claims none. */
void holt__reserve_frame(struct holt_writer *in, size_t whole);
/* These two return 0, or HOLT_EPROTOCOL with a sentence. */
int holt__pieces_on_mark(struct holt_conn *conn, uint8_t type, struct holt_buf body, struct holt_err *err);
/* With the last piece of a frame, `whole` (else untouched) becomes its bytes, which the caller frees, and
 * `frame` its header. */
int holt__pieces_join(struct holt_conn *conn, struct holt_frame *frame, struct holt_buf piece,
                      struct holt_writer *whole, struct holt_err *err);

/* sniff.c: checks the first bytes of an answer. HOLT_ENOTHOLT, with a message that names the other program,
 * if no holt node begins like that; else 0. */
int holt__sniff_answer(struct holt_buf begun, struct holt_buf more, struct holt_err *err);
/* Replace `err` with one that names the protocol, if this invalid first header begins a well-known one. */
void holt__sniff_request(const uint8_t header[HOLT_WIRE_HEADER], struct holt_err *err);

/* input.c */
void holt__conn_on_data(void *conn, const uint8_t *data, size_t len);

#endif /* HOLT_LINK_CONNECTION_CONNECTION_IMPL_H */
