/* input.c - turns the bytes of a connection into frames, and passes each on.
 *
 * - Frames are handled straight from the bytes read. One that has come in part is put together first.
 * - A read without bytes is a sign of life: the stream has a part of a record (on_data in env/env.h).
 * - Malformed bytes: the reason goes out, and the connection is closed. */
#include "base/cold.h"
#include "net/link/connection/connection_impl.h"

#define CRUMB_BYTES 64 /* a smaller piece of a frame costs more than it brings */

static bool is_of_handshake(uint8_t type) {
  switch (type) {
  case HOLT_WIRE_HELLO:
  case HOLT_WIRE_CHALLENGE:
  case HOLT_WIRE_PROOF:
  case HOLT_WIRE_RESUME:
  case HOLT_WIRE_REFUSE:
    return true;
  default:
    return false;
  }
}

static void on_control_while_up(struct holt_conn *conn, const struct holt_frame *frame,
                                struct holt_buf body) {
  enum holt_wire_type type = (enum holt_wire_type)frame->type;
  struct holt_err err;
  switch (type) {
  case HOLT_WIRE_PING:
    holt__conn_offer(conn, HOLT_WIRE_PONG);
    holt__resend_on_ping(conn->resend);
    holt__conn_wake(conn);
    break;
  case HOLT_WIRE_PONG:
    conn->grace_ms = 0;
    holt__throttle_answered(conn, 0); /* against silence, any byte is an answer */
    if (frame->age_ms != 0) conn->link_ops->on_progress(conn->link, frame->age_ms & 0xff, frame->age_ms >> 8);
    break;
  case HOLT_WIRE_FORGET:
    holt__payloads_forget(&conn->payloads);
    break;
  case HOLT_WIRE_REVISIONS:
    if (holt__revisions_hear(conn->links, body, &err) != 0) holt__conn_fail(conn, &err);
    break;
  case HOLT_WIRE_MARK:
  case HOLT_WIRE_ECHO:
    if (holt__pieces_on_mark(conn, (uint8_t)type, body, &err) != 0) holt__conn_refuse(conn, &err);
    break;
  default:
    if (type == HOLT_WIRE_START) holt__payloads_forget(&conn->payloads); /* The window begins anew. */
    conn->link_ops->on_control(conn->link, type, body);
  }
}

static HOLT_NOINLINE void on_control(struct holt_conn *conn, const struct holt_frame *frame,
                                     struct holt_buf body) {
  bool is_up = conn->state == HOLT_CONN_UP;
  conn->throttle.idle++;
  if (is_of_handshake(frame->type) == is_up)
    holt__conn_refuse_misplaced(conn, frame->type);
  else if (is_up)
    on_control_while_up(conn, frame, body);
  else
    conn->owner_ops->on_handshake(conn->owner, frame, body);
}

static HOLT_COLD void fail_window(struct holt_conn *conn, enum holt_lane lane) {
  struct holt_err err;
  holt_err_set(&err, HOLT_EPROTOCOL,
               "%s sent more in lane %u than its window of %llu bytes allows before an acknowledgement",
               conn->greeting.hello.name, lane, (unsigned long long)holt__resend_window(conn->resend));
  holt__conn_fail(conn, &err);
}

static HOLT_INLINE void on_numbered(struct holt_conn *conn, const struct holt_frame *frame,
                                    struct holt_buf body) {
  const struct holt_links *links = conn->links;
  enum holt_lane lane = (enum holt_lane)frame->lane;
  struct holt_link_message message = {
      .type = frame->type, .flags = frame->flags, .lane = lane, .age_ms = frame->age_ms, .body = body};
  if (!holt__resend_receive(conn->resend, lane, frame->len, &message.number)) {
    fail_window(conn, lane);
    return;
  }
  holt__throttle_received(conn, lane, frame->len);
  if (frame->len == 0 || links->ops->on_message == NULL) /* An empty one stands for a dropped message. */
    conn->link_ops->on_blank(conn->link, lane, message.number);
  else
    links->ops->on_message(links->arg, conn->link, &message);
}

static HOLT_NOINLINE void on_shared_call(struct holt_conn *conn, struct holt_frame frame,
                                         struct holt_buf body) {
  struct holt_err err;
  if (holt__payloads_restore(conn, frame.type, body, &err) != 0) {
    holt__conn_fail(conn, &err);
    return;
  }
  frame.type = HOLT_WIRE_CALL;
  frame.len = (uint32_t)conn->payloads.kept.len;
  on_numbered(conn, &frame, holt_buf(conn->payloads.kept.data, frame.len));
}

static HOLT_INLINE void on_frame(struct holt_conn *conn, const struct holt_frame *frame,
                                 struct holt_buf body) {
  if (frame->lane == HOLT_LANE_CONTROL) {
    on_control(conn, frame, body);
  } else if (conn->state == HOLT_CONN_UP && holt_lane_is_numbered((enum holt_lane)frame->lane)) {
    if (frame->type == HOLT_WIRE_CALL_KEEP || frame->type == HOLT_WIRE_CALL_SAME)
      on_shared_call(conn, *frame, body);
    else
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
    holt__conn_fail(conn, &err);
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
    holt__conn_fail(conn, &err);
  else if (whole.len > 0)
    on_frame(conn, &frame, holt_buf(whole.data + HOLT_WIRE_HEADER, frame.len));
  holt_writer_free(&whole);
}

static uint32_t body_max(const struct holt_conn *conn, const uint8_t *header) {
  if (conn->state != HOLT_CONN_UP) return HOLT_WIRE_HELLO_MAX;
  return holt__conn_body_max(conn, holt_frame_lane(header), conn->links->config.frame_max);
}

/* Handle the first frame. Returns its size, or 0 when it is not whole or the connection has ended. */
static HOLT_INLINE size_t take_frame(struct holt_conn *conn, const uint8_t *data, size_t len) {
  struct holt_frame frame;
  struct holt_err err;
  if (len < HOLT_WIRE_HEADER) return 0;
  uint32_t len_max = body_max(conn, data);
  if (conn->state == HOLT_CONN_UP && holt_get_u32(data) > len_max)
    holt__limit_count(conn->links, HOLT_LIMIT_FRAME);
  if (holt_frame_read(data, len_max, &frame, &err) != 0) {
    if (!conn->has_greeting) holt__sniff_request(data, &err);
    holt__conn_fail(conn, &err);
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
  if (conn->state != HOLT_CONN_UP || !conn->greeting.is_client) return;
  if (conn->control.len == 0 && conn->heard_ms >= conn->said_ms + EVERY_MS)
    holt__conn_control(conn, HOLT_WIRE_PONG, NULL);
}

/* On a slow link, an acknowledgement may take far longer than the sender waits for one. So while bulk
 * arrives, the sender is told in which lanes this side only waits for bytes. */
static void report_progress(struct holt_conn *conn, size_t read_bytes) {
  enum { BULK_BYTES = 1024 };
  if (conn->heard_ms < conn->reported_ms + HOLT_PROGRESS_MS) return;
  bool is_in_part = read_bytes == 0 || holt__conn_is_in_frame(conn);
  if (!is_in_part && read_bytes < BULK_BYTES) return;
  conn->reported_ms = conn->heard_ms;
  holt__resend_ack_all(conn->resend);
  holt__conn_send_progress(conn, holt__resend_idle_lanes(conn->resend), 0);
}

void holt__conn_on_data(void *arg, const uint8_t *data, size_t len) {
  struct holt_conn *conn = arg;
  conn->heard_ms = holt_env_now_ms(conn->links->env);
  conn->has_answered = true;
  holt__silence_heard(conn);
  if (len == 0 && conn->state == HOLT_CONN_OPENING) {
    conn->has_answered_tls = true;
    return;
  }
  if (conn->is_probed) {
    conn->is_probed = false;
    conn->owner_ops->on_alive(conn->owner);
  }
  if (conn->state == HOLT_CONN_UP) report_progress(conn, len);
  if (len == 0) {
    reassure(conn);
    return;
  }
  struct holt_err err;
  if (conn->is_dialled && !conn->has_greeting &&
      holt__sniff_answer(holt_buf(conn->in.data, conn->in.len), holt_buf(data, len), &err) != 0) {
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
  if (conn->in.len > 0) reassure(conn);
  if (conn->state == HOLT_CONN_UP) holt__throttle_judge(conn, read_bytes);
}
