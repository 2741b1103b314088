/* conn.c - one connection: bytes to frames and back, pings, silence.
 *
 * - out: control frames first, then the lanes (bulk.c), gathered into batches of 128 KiB; while the stream is
 *   full nothing is taken from the lanes.
 * - in: frames are handled straight from the bytes read; one that has come in part is put together first.
 * - silence: no byte for `timeout` closes it; when we have said nothing for a quarter of the limit (ours or
 *   theirs, the smaller) we ping. A client pings whatever else it says: its member has a longer limit, and
 *   would not speak by itself in time.
 * - malformed bytes: a refusal with the reason goes out, and the connection is closed. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/cold.h"
#include "base/mem.h"
#include "link/link_impl.h"

#define CRUMB_BYTES 64 /* a smaller piece of a frame costs more than it brings */

static const enum holt_lane numbered[] = {HOLT_LANE_CALL, HOLT_LANE_BUS, HOLT_LANE_JOURNAL};

/* --- Out ------------------------------------------------------------------------------------------ */

void holt__conn_dirty(struct holt_conn *conn) {
  if (!holt_list_is_empty(&conn->dirty) || conn->state == HOLT_CONN_CLOSED) return;
  holt_list_push(&conn->links->dirty, &conn->dirty);
  holt_env_post(conn->links->env, &conn->links->flush);
}

void holt__put_frame(struct holt_writer *out, enum holt_wire_type type, enum holt_lane lane, uint64_t age_ms,
                     const void *body, size_t len) {
  struct holt_frame frame = {.len = (uint32_t)len,
                             .type = (uint8_t)type,
                             .lane = (uint8_t)lane,
                             .age_ms = age_ms > UINT32_MAX ? UINT32_MAX : (uint32_t)age_ms};
  uint8_t *at = holt_writer_grow(out, HOLT_WIRE_HEADER + len);
  holt_frame_write(at, &frame);
  if (len > 0) memcpy(at + HOLT_WIRE_HEADER, body, len);
}

static uint32_t features_of(const struct holt_links *links) {
  const struct holt_links_config *config = &links->config;
  return HOLT_WIRE_TAKES_CHOICES | (config->takes_clients ? HOLT_WIRE_TAKES_CLIENTS : 0) |
         (config->is_client ? HOLT_WIRE_IS_CLIENT : 0) | (links->falls_back ? HOLT_WIRE_FALLS_BACK : 0);
}

void holt__conn_control(struct holt_conn *conn, enum holt_wire_type type, const struct holt_writer *body) {
  uint32_t features =
      type == HOLT_WIRE_HELLO ? features_of(conn->links) | conn->links->roam.tag << HOLT_WIRE_TAG_SHIFT : 0;
  holt__put_frame(&conn->control, type, HOLT_LANE_CONTROL, features, body == NULL ? NULL : body->data,
                  body == NULL ? 0 : body->len);
  holt__conn_weigh(conn);
  holt__conn_dirty(conn);
}

void holt__conn_ping(struct holt_conn *conn) {
  holt__conn_control(conn, HOLT_WIRE_PING, NULL);
}

static void put_acks(struct holt_conn *conn, struct holt_writer *out) {
  for (size_t i = 0; i < sizeof numbered / sizeof numbered[0]; i++) {
    struct holt_lane_in *in = &conn->link->in[numbered[i]];
    if (!in->is_ack_due) continue;
    in->is_ack_due = false;
    holt__lane_in_acked(in);
    uint8_t body[9];
    body[0] = (uint8_t)numbered[i];
    holt_put_u64(body + 1, in->done);
    holt__put_frame(out, HOLT_WIRE_ACK, HOLT_LANE_CONTROL, 0, body, sizeof body);
  }
}

void holt__conn_flush(struct holt_conn *conn) {
  struct holt_writer *out = &conn->links->out;
  while (!conn->is_blocked && conn->state != HOLT_CONN_CLOSED) {
    out->len = 0;
    holt_write_bytes(out, conn->control.data, conn->control.len);
    conn->control.len = 0;
    if (conn->control.cap > HOLT_CONTROL_MAX) holt_writer_free(&conn->control);
    if (conn->state == HOLT_CONN_UP) {
      put_acks(conn, out);
      holt__bulk_put(conn, out);
    }
    if (out->len == 0) return;
    conn->said_ms = holt_env_now_ms(conn->links->env);
    int rc = holt_stream_write(conn->stream, out->data, out->len);
    conn->is_blocked = rc != 0; /* below 0: on_end follows on a later turn */
    conn->unsent = rc == 1 ? out->len : 0;
    holt__conn_weigh(conn);
    if (out->len < HOLT_OUT_BATCH) return; /* that was all: what came meanwhile has made it dirty again */
  }
}

void holt__conn_say_bye(struct holt_conn *conn, const char *word, const char *why) {
  if (conn->state == HOLT_CONN_UP) holt__link_ack_now(conn->link); /* or the remote would count it as lost */
  holt__conn_flush(conn);
  if (conn->state != HOLT_CONN_UP) return;
  struct holt_reason reason = {0};
  struct holt_writer body = {0};
  snprintf(reason.word, sizeof reason.word, "%s", word);
  snprintf(reason.text, sizeof reason.text, "%s", why);
  holt_reason_write(&body, &reason);
  holt__conn_control(conn, HOLT_WIRE_BYE, &body);
  holt_writer_free(&body);
}

static void on_writable(void *arg) {
  struct holt_conn *conn = arg;
  conn->is_blocked = false;
  conn->unsent = 0;
  holt__conn_weigh(conn);
  holt__conn_dirty(conn);
}

/* --- In ------------------------------------------------------------------------------------------- */

static HOLT_COLD void fail(struct holt_conn *conn, const struct holt_err *err) {
  struct holt_reason reason = {0};
  struct holt_writer body = {0};
  snprintf(reason.word, sizeof reason.word, "%s", holt_err_word(err->code));
  snprintf(reason.text, sizeof reason.text, "%.255s", err->message);
  holt_reason_write(&body, &reason);
  holt__conn_control(conn, conn->state == HOLT_CONN_UP ? HOLT_WIRE_BYE : HOLT_WIRE_REFUSE, &body);
  holt_writer_free(&body);
  holt__conn_close(conn, err, true);
}

static HOLT_INLINE void on_numbered(struct holt_conn *conn, const struct holt_frame *frame,
                                    struct holt_buf body) {
  struct holt_links *links = conn->links;
  struct holt_link *link = conn->link;
  enum holt_lane lane = (enum holt_lane)frame->lane;
  struct holt_link_message message = {
      .type = frame->type, .flags = frame->flags, .lane = lane, .age_ms = frame->age_ms, .body = body};
  struct holt_err err;
  if (holt__link_receive(link, lane, frame->len, &message.number, &err) != 0) {
    fail(conn, &err);
    return;
  }
  holt__throttle_received(conn, lane, frame->len);
  if (frame->len == 0 || links->ops->on_message == NULL)
    holt_link_consume(link, lane, message.number); /* an empty one stands for a message that was dropped */
  else
    links->ops->on_message(links->arg, link, &message);
}

static HOLT_INLINE void on_frame(struct holt_conn *conn, const struct holt_frame *frame,
                                 struct holt_buf body) {
  if (frame->lane == HOLT_LANE_CONTROL) {
    conn->throttle.idle++;
    holt__conn_on_control(conn, frame, body);
  } else if (conn->state == HOLT_CONN_UP && holt_lane_is_numbered((enum holt_lane)frame->lane)) {
    on_numbered(conn, frame, body);
  } else if (conn->state == HOLT_CONN_UP && frame->lane == HOLT_LANE_RAFT) {
    struct holt_link_message message = {.type = frame->type, .lane = HOLT_LANE_RAFT, .body = body};
    holt__throttle_answered(conn, 1); /* a member leaves pongs out while such frames wait to be sent */
    if (conn->links->ops->on_message != NULL)
      conn->links->ops->on_message(conn->links->arg, conn->link, &message);
  } else {
    struct holt_err err;
    holt_err_set(&err, HOLT_EPROTOCOL, "a message came in lane %u before the handshake was finished",
                 frame->lane);
    fail(conn, &err);
  }
}

static HOLT_NOINLINE void on_piece(struct holt_conn *conn, struct holt_frame frame, struct holt_buf piece) {
  struct holt_writer whole = {0};
  struct holt_err err;
  if (piece.len < CRUMB_BYTES)
    conn->throttle.idle++;
  else
    conn->throttle.messages++;
  if (holt__pieces_join(conn, &frame, piece, &whole, &err) != 0)
    fail(conn, &err);
  else if (whole.len > 0)
    on_frame(conn, &frame, holt_buf(whole.data + HOLT_WIRE_HEADER, frame.len));
  holt_writer_free(&whole);
}

static uint32_t body_max(const struct holt_conn *conn) {
  return conn->state == HOLT_CONN_UP ? conn->links->config.frame_max : HOLT_WIRE_HELLO_MAX;
}

/* Handle the first frame of `bytes`. Returns its size, or 0 when it is not whole or the connection has ended.
 */
static HOLT_INLINE size_t take_frame(struct holt_conn *conn, const uint8_t *data, size_t len) {
  struct holt_frame frame;
  struct holt_err err;
  if (len < HOLT_WIRE_HEADER) return 0;
  if (conn->state == HOLT_CONN_UP && holt_get_u32(data) > body_max(conn))
    conn->links->limited[HOLT_LIMIT_FRAME].count++;
  if (holt_frame_read(data, body_max(conn), &frame, &err) != 0) {
    bool is_tls = conn->state == HOLT_CONN_HELLO && data[0] == 0x16 && data[1] == 3; /* its first record */
    if (is_tls)
      holt_err_set(&err, HOLT_ENOTLS,
                   "the other side speaks TLS, this node does not; start this node with --keys FILE");
    fail(conn, &err);
    return 0;
  }
  if (len - HOLT_WIRE_HEADER < frame.len) return 0;
  struct holt_buf body = holt_buf(data + HOLT_WIRE_HEADER, frame.len);
  if (frame.type == HOLT_WIRE_PIECE && conn->state == HOLT_CONN_UP)
    on_piece(conn, frame, body);
  else
    on_frame(conn, &frame, body);
  return conn->state == HOLT_CONN_CLOSED ? 0 : HOLT_WIRE_HEADER + frame.len;
}

void holt__reserve_frame(struct holt_writer *in, size_t whole) {
  if (in->cap >= whole || in->len < whole / 8) return;
  in->data = holt_realloc(in->data, whole);
  in->cap = whole;
}

/* Add to the frame that has come in part, as much as it still lacks. Returns how much was taken. */
static HOLT_NOINLINE size_t complete_partial(struct holt_conn *conn, const uint8_t *data, size_t len) {
  struct holt_writer *in = &conn->in;
  size_t whole = in->len < HOLT_WIRE_HEADER ? HOLT_WIRE_HEADER : HOLT_WIRE_HEADER + holt_get_u32(in->data);
  size_t taken = whole - in->len < len ? whole - in->len : len;
  if (in->len >= HOLT_WIRE_HEADER) holt__reserve_frame(in, whole);
  holt_write_bytes(in, data, taken);
  if (in->len < whole) return taken;
  struct holt_writer frame = *in; /* handling it may close the connection */
  *in = (struct holt_writer){0};
  if (take_frame(conn, frame.data, frame.len) == 0 && conn->state != HOLT_CONN_CLOSED)
    *in = frame; /* the header is whole now, and valid; the body is still to come */
  else
    holt_writer_free(&frame);
  return taken;
}

/* A client soon gives up a silent member, and on a slow link its pings wait behind what else it sends. */
static void reassure(struct holt_conn *conn) {
  enum { EVERY_MS = 50 };
  if (conn->in.len > 0 && conn->control.len == 0 && conn->heard_ms >= conn->said_ms + EVERY_MS)
    holt__conn_control(conn, HOLT_WIRE_PONG, NULL);
}

static void on_data(void *arg, const uint8_t *data, size_t len) {
  struct holt_conn *conn = arg;
  conn->heard_ms = holt_env_now_ms(conn->links->env);
  conn->has_answered = true;
  if (len == 0) {
    conn->has_answered_tls = true;
    return;
  }
  if (conn->probe_ms != 0 && conn->link != NULL) {
    conn->probe_ms = 0;
    holt__link_judge_again(conn->link, true);
  }
  struct holt_err err;
  if (conn->peer != NULL && !conn->has_hello &&
      holt__stranger_check(holt_buf(conn->in.data, conn->in.len), holt_buf(data, len), &err) != 0) {
    holt__conn_close(conn, &err, false);
    return;
  }
  size_t read_bytes = len;
  if (len < CRUMB_BYTES && conn->in.len > 0) conn->throttle.idle++;
  while (len > 0 && conn->state != HOLT_CONN_CLOSED) {
    size_t taken = conn->in.len > 0 ? complete_partial(conn, data, len) : take_frame(conn, data, len);
    if (taken == 0 && conn->state != HOLT_CONN_CLOSED) {
      holt_write_bytes(&conn->in, data, len);
      break;
    }
    data += taken;
    len -= taken;
  }
  holt__conn_weigh(conn);
  if (conn->state == HOLT_CONN_UP && conn->is_client) reassure(conn);
  if (conn->state == HOLT_CONN_UP) holt__throttle_judge(conn, read_bytes);
}

static void on_end(void *arg, int status) {
  struct holt_conn *conn = arg;
  struct holt_err err;
  if (status == HOLT_EEOF)
    holt_err_set(&err, HOLT_ERESET, "the other side closed the connection");
  else
    holt_err_set(&err, status, "%s", conn->stream->why != NULL ? conn->stream->why : holt_err_text(status));
  holt__conn_close(conn, &err, false);
}

void holt__conn_free(struct holt_conn *conn) {
  HOLT_ASSERT(conn->state == HOLT_CONN_CLOSED);
  holt_list_remove(&conn->node);
  holt_writer_free(&conn->in);
  holt_writer_free(&conn->control);
  holt__bulk_free(&conn->bulk);
  holt__conn_end_proving(conn);
  free(conn);
}

/* --- Silence -------------------------------------------------------------------------------------- */

uint64_t holt__conn_limit_ms(const struct holt_conn *conn) {
  uint64_t limit = conn->links->config.timeout_ms;
  uint64_t paced = conn->state == HOLT_CONN_UP && conn->link != NULL ? conn->link->silence_ms : 0;
  if (conn->is_idle && paced < HOLT_IDLE_SILENCE_MS) paced = HOLT_IDLE_SILENCE_MS;
  return paced != 0 && paced < limit ? paced : limit;
}

static uint64_t quarter_ms(const struct holt_conn *conn) {
  uint64_t limit = holt__conn_limit_ms(conn);
  if (conn->has_hello && conn->hello.timeout_ms < limit) limit = conn->hello.timeout_ms;
  return limit < 4 ? 1 : limit / 4;
}

/* A fifth of the time-out, so that the member, which pings after a quarter, never has to. */
static uint64_t idle_period_ms(const struct holt_conn *conn) {
  uint64_t limit = conn->links->config.timeout_ms;
  if (conn->hello.timeout_ms < limit) limit = conn->hello.timeout_ms;
  return limit / 5 < HOLT_IDLE_PING_MS ? limit / 5 + 1 : HOLT_IDLE_PING_MS;
}

static uint64_t ping_due_ms(const struct holt_conn *conn) {
  if (conn->is_idle) return conn->pinged_ms + idle_period_ms(conn);
  return (conn->links->config.is_client ? conn->pinged_ms : conn->said_ms) + quarter_ms(conn);
}

/* When the handshake of a connection that came in has to be finished; UINT64_MAX: it is, or it went out. */
static uint64_t shaken_by_ms(const struct holt_conn *conn) {
  if (conn->state == HOLT_CONN_UP || conn->peer != NULL) return UINT64_MAX;
  return conn->began_ms + conn->links->config.handshake_timeout_ms;
}

static uint64_t silent_since_ms(const struct holt_conn *conn) {
  return conn->heard_ms > conn->woken_ms ? conn->heard_ms : conn->woken_ms;
}

void holt__conn_watch(struct holt_conn *conn) {
  uint64_t now = holt_env_now_ms(conn->links->env);
  uint64_t due = silent_since_ms(conn) + holt__conn_limit_ms(conn) + conn->grace_ms;
  if (shaken_by_ms(conn) < due) due = shaken_by_ms(conn);
  if (conn->state == HOLT_CONN_UP && ping_due_ms(conn) < due) due = ping_due_ms(conn);
  conn->watch_ms = due > now ? due : now;
  holt_timer_start(&conn->timer, conn->watch_ms - now);
}

/* Called late, we stood still ourselves: what came meanwhile has yet to be read. */
static void forgive_own_delay(struct holt_conn *conn, uint64_t now) {
  uint64_t limit = holt__conn_limit_ms(conn), quarter = quarter_ms(conn), delay = now - conn->watch_ms;
  if (delay >= conn->links->config.handshake_timeout_ms / 4) conn->began_ms += delay;
  if (delay < quarter) return;
  if (now - conn->heard_ms + quarter >= limit) conn->heard_ms = now - limit + quarter;
}

/* A peer that takes its time with the handshake costs little, but not for long. */
static void end_handshake(struct holt_conn *conn) {
  struct holt_links *links = conn->links;
  struct holt_err err;
  double limit_s = (double)links->config.handshake_timeout_ms / 1000;
  holt_err_set(&err, HOLT_ELIMIT, "the handshake was not finished within %.3g s (handshake_timeout)",
               limit_s);
  holt__links_limited(links, HOLT_LIMIT_HANDSHAKE_TIME, 1, conn->stream->peer);
  holt__conn_close(conn, &err, false);
}

static void on_timer(void *arg) {
  struct holt_conn *conn = arg;
  uint64_t now = holt_env_now_ms(conn->links->env);
  uint64_t timeout_ms = holt__conn_limit_ms(conn) + conn->grace_ms;
  if (conn->state == HOLT_CONN_JUDGING) {
    holt__conn_probe_over(conn);
    return;
  }
  forgive_own_delay(conn, now);
  if (now - silent_since_ms(conn) >= timeout_ms) {
    struct holt_err err;
    holt_err_set(&err, HOLT_ETIMEOUT,
                 conn->state == HOLT_CONN_UP ? "nothing was heard for %.3g s (timeout)"
                                             : "the handshake was not finished within %.3g s (timeout)",
                 (double)timeout_ms / 1000);
    holt__conn_close(conn, &err, false);
    return;
  }
  if (now >= shaken_by_ms(conn)) {
    end_handshake(conn);
    return;
  }
  if (conn->state == HOLT_CONN_UP && now >= ping_due_ms(conn)) {
    conn->said_ms = conn->pinged_ms = now;
    if (conn->control.len < HOLT_CONTROL_MAX / 8) holt__conn_ping(conn);
  }
  holt__conn_watch(conn);
}

/* --- Life ----------------------------------------------------------------------------------------- */

struct holt_conn *holt__conn_new(struct holt_links *links, struct holt_stream *stream,
                                 struct holt_peer *peer) {
  struct holt_conn *conn = holt_alloc(sizeof *conn);
  conn->links = links;
  conn->stream = stream;
  conn->peer = peer;
  holt_list_init(&conn->dirty);
  holt_list_init(&conn->judged);
  holt_list_push(&links->conns, &conn->node);
  conn->began_ms = conn->heard_ms = conn->said_ms = conn->pinged_ms = holt_env_now_ms(links->env);
  holt_timer_init(&conn->timer, links->env, on_timer, conn);
  conn->timer.slack_ms = HOLT_ANY_SLACK;
  holt_post_init(&conn->linger, holt__bulk_linger, conn);
  holt__throttle_init(conn);
  stream->on_data = on_data;
  stream->on_end = on_end;
  stream->on_writable = on_writable;
  stream->arg = conn;
  holt__conn_watch(conn);
  return conn;
}

/* The last words, when the stream can take them now; what it does not take at once it sends itself. */
static void send_last_words(struct holt_conn *conn) {
  if (!conn->is_blocked && conn->control.len > 0)
    (void)holt_stream_write(conn->stream, conn->control.data, conn->control.len);
}

void holt__conn_close(struct holt_conn *conn, const struct holt_err *err, bool is_polite) {
  if (conn->state == HOLT_CONN_CLOSED) return;
  struct holt_links *links = conn->links;
  struct holt_link *link = conn->link;
  struct holt_peer *peer = conn->peer;
  enum holt_conn_state state = conn->state;
  char where[128];
  memcpy(where, conn->stream->peer, sizeof where);
  bool has_failed = state != HOLT_CONN_UP || links->config.is_client; /* a client goes on to another member */
  if (peer != NULL && has_failed && err != NULL && err->code != HOLT_EDUPLICATE)
    links->roam.has_others = holt_stream_shun(conn->stream);
  if (is_polite) send_last_words(conn);
  holt_stream_close(conn->stream, !is_polite);
  holt_timer_stop(&conn->timer);
  holt_post_cancel(&conn->linger);
  holt_timer_stop(&conn->throttle.pause);
  holt_list_remove(&conn->dirty);
  holt_list_remove(&conn->judged);
  holt_list_remove(&conn->node);
  holt__door_leave(&links->door, &conn->pass);
  links->buffers -= conn->buffers;
  conn->buffers = 0;
  conn->link = NULL;
  conn->peer = NULL;
  if (peer != NULL && peer->conn == conn) peer->conn = NULL;
  bool is_present = link != NULL && link->conn == conn;
  if (is_present) holt__link_down(link, err); /* looks at conn->state: was it up? */
  conn->state = HOLT_CONN_CLOSED;
  if (peer != NULL && peer->link != NULL && err != NULL && state != HOLT_CONN_UP)
    peer->link->refused_why = err->code;
  if (peer != NULL && peer->state == HOLT_PEER_SHAKING) holt__peer_retry(peer, err);
  bool is_told = err != NULL && (err->code == HOLT_ESELF || /* by the end of it that dialled */
                                 err->code == HOLT_ELIMIT); /* once a minute */
  if (conn->is_client && err != NULL && err->code == HOLT_ECLOSED) is_told = true; /* the client moves on */
  if (conn->falls_back && err != NULL && err->code == HOLT_EUNSUPPORTED) is_told = true; /* it dials again */
  if (peer == NULL && state != HOLT_CONN_UP && err != NULL && !is_told)
    holt__links_refused(links, where, err);
  if (is_present) holt__link_judge_again(link, false);
  /* Somebody below us on the stack may still look at it. */
  holt_list_push(&links->dead, &conn->node);
  holt_env_post(links->env, &links->bury);
}
