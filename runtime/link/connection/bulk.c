/* bulk.c - what a connection sends next, so that heartbeats and votes do not wait for large messages.
 *
 * - holt_link_post adds to the control frames, which go first. All other messages are bulk.
 * - Bulk of the raft lane and of the numbered lanes takes turns, a step each: neither starves the other.
 * - After holt_link_use_pieces a frame larger than a step goes in pieces, and bulk waits here while the
 * window (flight.h) is full. So it does not pile up in the socket, where nothing can pass it.
 * - The path slows down at once, or the remote takes no pieces: bulk does pile up. The pulse between its
 * steps then shows the remote that the sender is still there.
 * - The connection ends: posts are lost, and a numbered message is sent again from its beginning. */
#include "base/assert.h"
#include "link/connection/connection_impl.h"

enum { WHOLE_STEP = 64 << 10 }; /* where frames go whole */

void holt__bulk_free(struct holt_bulk *bulk) {
  holt__ring_free(&bulk->posts);
  for (int side = 0; side < HOLT_BULK_SIDES; side++) {
    holt_msg_release(bulk->cuts[side].msg);
    holt_writer_free(&bulk->joined[side]);
  }
}

static size_t step_of(const struct holt_bulk *bulk) {
  return bulk->is_cutting ? bulk->flight.step : WHOLE_STEP;
}

static bool has_room(const struct holt_bulk *bulk) {
  return !bulk->is_cutting || holt__flight_has_room(&bulk->flight);
}

/* --- Marks and the pulse ------------------------------------------------------------------------------- */

static void put_mark(struct holt_writer *out, enum holt_wire_type type, const struct holt_mark *mark) {
  uint8_t body[HOLT_MARK_BYTES];
  holt_mark_write(body, mark);
  holt__put_frame(out, type, HOLT_LANE_CONTROL, 0, body, sizeof body);
}

static void put_pulse(struct holt_conn *conn, struct holt_writer *out) {
  struct holt_bulk *bulk = &conn->bulk;
  bool is_piling = !bulk->is_cutting || bulk->flight.marked > bulk->flight.arrived;
  bulk->since_pulse = 0;
  if (is_piling && holt_env_now_ms(conn->links->env) < bulk->pulse_until_ms)
    holt__put_frame(out, HOLT_WIRE_RAFT, HOLT_LANE_RAFT, 0, bulk->pulse, bulk->pulse_len);
}

/* `out` ends in so many new bytes of bulk: add what is due behind them. */
static void count_sent(struct holt_conn *conn, struct holt_writer *out, size_t bytes) {
  struct holt_bulk *bulk = &conn->bulk;
  bulk->since_pulse += bytes;
  if (bulk->since_pulse >= step_of(bulk)) put_pulse(conn, out);
  if (!bulk->is_cutting) return;
  bulk->flight.sent += bytes;
  if (!holt__flight_is_mark_due(&bulk->flight)) return;
  struct holt_mark mark = holt__flight_mark(&bulk->flight, holt_env_now_ms(conn->links->env));
  put_mark(out, HOLT_WIRE_MARK, &mark);
}

/* --- Taking turns -------------------------------------------------------------------------------------- */

/* The next piece of the side's frame; the first one has `header` in front. */
static void put_piece(struct holt_bulk *bulk, struct holt_cut *cut, struct holt_buf header,
                      struct holt_writer *out) {
  size_t left = cut->msg->len - cut->sent, room = bulk->flight.step - header.len;
  size_t len = left < room ? left : room;
  struct holt_frame piece = {.len = (uint32_t)(header.len + len), .type = HOLT_WIRE_PIECE, .lane = cut->lane};
  holt_frame_write(holt_writer_grow(out, HOLT_WIRE_HEADER), &piece);
  holt_write_bytes(out, header.data, header.len);
  holt_write_bytes(out, cut->msg->data + cut->sent, len);
  cut->sent += (uint32_t)len;
  if (cut->sent < cut->msg->len) return;
  holt_msg_release(cut->msg);
  cut->msg = NULL;
}

/* The whole message, or its first piece, which ends the turn. */
static void put_message(struct holt_bulk *bulk, enum holt_lane lane, struct holt_msg *msg, uint64_t age_ms,
                        struct holt_writer *out) {
  if (!bulk->is_cutting || msg->len <= bulk->flight.step) {
    holt__put_frame(out, (enum holt_wire_type)msg->type, lane, age_ms, msg->data, msg->len);
    return;
  }
  uint8_t header[HOLT_WIRE_HEADER];
  struct holt_frame frame = {.len = msg->len,
                             .type = msg->type,
                             .lane = (uint8_t)lane,
                             .age_ms = age_ms > UINT32_MAX ? UINT32_MAX : (uint32_t)age_ms};
  holt_frame_write(header, &frame);
  struct holt_cut *cut = &bulk->cuts[bulk->turn];
  *cut = (struct holt_cut){.msg = holt_msg_retain(msg), .lane = (uint8_t)lane};
  put_piece(bulk, cut, holt_buf(header, sizeof header), out);
}

/* These two fill `out` until it has `limit` bytes. False: the side had less to send. */

static bool put_posts(struct holt_bulk *bulk, struct holt_writer *out, size_t limit) {
  while (out->len < limit) {
    struct holt_msg *msg = holt__ring_shift(&bulk->posts);
    if (msg == NULL) return false;
    put_message(bulk, HOLT_LANE_RAFT, msg, 0, out);
    holt_msg_release(msg);
  }
  return true;
}

static bool put_numbered(struct holt_conn *conn, struct holt_writer *out, size_t limit) {
  if (conn->is_held) return false;
  uint64_t now = holt_env_now_ms(conn->links->env);
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    for (struct holt_msg *msg; (msg = holt__resend_next(conn->resend, HOLT_NUMBERED[i])) != NULL;) {
      put_message(&conn->bulk, HOLT_NUMBERED[i], msg, now - msg->born_ms, out);
      if (out->len >= limit) return true;
    }
  }
  return false;
}

/* False: the side has nothing more. */
static bool take_turn(struct holt_conn *conn, struct holt_writer *out) {
  struct holt_bulk *bulk = &conn->bulk;
  struct holt_cut *cut = &bulk->cuts[bulk->turn];
  size_t before = out->len, limit = before + step_of(bulk);
  bool has_more = true;
  if (cut->msg != NULL)
    put_piece(bulk, cut, holt_buf(NULL, 0), out);
  else
    has_more = bulk->turn == HOLT_BULK_RAFT ? put_posts(bulk, out, limit) : put_numbered(conn, out, limit);
  if (out->len > before) count_sent(conn, out, out->len - before);
  return has_more;
}

void holt__bulk_put(struct holt_conn *conn, struct holt_writer *out) {
  struct holt_bulk *bulk = &conn->bulk;
  if (bulk->is_echo_due) put_mark(out, HOLT_WIRE_ECHO, &bulk->echo);
  bulk->is_echo_due = false;
  if (!has_room(bulk)) count_sent(conn, out, 0); /* a window that has shrunk may be full without a mark */
  bool has_more[HOLT_BULK_SIDES] = {
      [HOLT_BULK_RAFT] = holt__bulk_backlog(bulk) > 0, [HOLT_BULK_NUMBERED] = true};
  while ((has_more[0] || has_more[1]) && out->len < HOLT_OUT_BATCH && has_room(bulk)) {
    enum holt_bulk_side other = bulk->turn == HOLT_BULK_RAFT ? HOLT_BULK_NUMBERED : HOLT_BULK_RAFT;
    if (has_more[other]) bulk->turn = other;
    has_more[bulk->turn] = take_turn(conn, out);
  }
}

void holt__conn_hold(struct holt_conn *conn, bool is_held) {
  if (conn->is_held == is_held) return;
  conn->is_held = is_held;
  holt__conn_wake(conn);
}

/* --- Posts --------------------------------------------------------------------------------------------- */

size_t holt__conn_post_max(const struct holt_conn *conn) {
  uint32_t ours = conn->links->config.frame_max, theirs = conn->greeting.hello.frame_max;
  return ours < theirs ? ours : theirs;
}

static int check_post(const struct holt_conn *conn, size_t len) {
  HOLT_ASSERT(conn->state == HOLT_CONN_UP);
  if (len > holt__conn_post_max(conn)) return HOLT_ETOOLARGE;
  return conn->control.len + holt__bulk_backlog(&conn->bulk) + len > HOLT_POST_MAX ? HOLT_EFULL : 0;
}

int holt__conn_post(struct holt_conn *conn, enum holt_wire_type type, struct holt_buf body) {
  int rc = check_post(conn, body.len);
  if (rc != 0) return rc;
  holt__put_frame(&conn->control, type, HOLT_LANE_RAFT, 0, body.data, body.len);
  holt__conn_weigh(conn);
  holt__conn_wake(conn);
  return 0;
}

/* A small message with nothing in its way joins the control frames, which saves a copy. */
static int queue_post(struct holt_conn *conn, struct holt_buf body) {
  int rc = check_post(conn, body.len);
  if (rc != 0) return rc;
  struct holt_bulk *bulk = &conn->bulk;
  if (holt__bulk_backlog(bulk) == 0 && body.len <= step_of(bulk) && has_room(bulk) && !conn->is_blocked) {
    holt__put_frame(&conn->control, HOLT_WIRE_RAFT, HOLT_LANE_RAFT, 0, body.data, body.len);
    count_sent(conn, &conn->control, holt__cost(body.len));
  } else {
    struct holt_msg *msg = holt_msg_new(HOLT_WIRE_RAFT, body.len);
    if (msg == NULL) return HOLT_ENOMEM;
    memcpy(msg->data, body.data, body.len);
    holt__ring_push(&bulk->posts, msg);
    holt__conn_wake(conn);
  }
  holt__conn_weigh(conn);
  return 0;
}

int holt__conn_post_in_turn(struct holt_conn *conn, struct holt_buf body) {
  int rc = queue_post(conn, body);
  if (rc == 0) holt__conn_wake(conn);
  return rc;
}

/* The flush follows in the third round. */
void holt__bulk_linger(void *arg) {
  struct holt_conn *conn = arg;
  conn->has_lingered = !conn->has_lingered && conn->control.len > 0;
  if (conn->has_lingered)
    holt_env_post(conn->links->env, &conn->linger);
  else if (conn->control.len > 0)
    holt__conn_wake(conn);
}

int holt__conn_post_with_next(struct holt_conn *conn, struct holt_buf body) {
  int rc = queue_post(conn, body);
  if (rc == 0) holt_env_post(conn->links->env, &conn->linger);
  return rc;
}

bool holt__conn_has_backlog(const struct holt_conn *conn) {
  return holt__bulk_backlog(&conn->bulk) > 0;
}

void holt__conn_pulse(struct holt_conn *conn, struct holt_buf body, uint64_t valid_ms) {
  HOLT_ASSERT(body.len <= HOLT_PULSE_MAX);
  struct holt_bulk *bulk = &conn->bulk;
  memcpy(bulk->pulse, body.data, body.len);
  bulk->pulse_len = (uint8_t)body.len;
  bulk->pulse_until_ms = holt_env_now_ms(conn->links->env) + valid_ms;
  bulk->since_pulse = 0;
}

void holt__conn_use_pieces(struct holt_conn *conn, uint32_t target_ms) {
  if (conn->bulk.is_cutting) return;
  conn->bulk.is_cutting = true;
  holt__flight_init(&conn->bulk.flight, target_ms);
}
