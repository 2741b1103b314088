/* bulk.c - what a connection sends next, so that heartbeats and votes do not wait for large messages.
 *
 * - holt_link_post adds to the control frames, which go first. All other messages are bulk.
 * - Bulk of the raft lane and of the numbered lanes takes turns, a step each: neither starves the other.
 * - After holt_link_use_pieces a frame larger than a step goes in pieces, and bulk waits here while the
 * window (flight.h) is full. So it does not pile up in the socket, where nothing can pass it.
 * - After holt_link_adapt the same holds with an adaptive flight. Posts are then bulk too, and journals take
 *   turns of their own, so that neither a long run nor a large answer holds up a call.
 * - The path slows down at once: bulk does pile up. The pulse between its steps then shows the remote that
 *   the sender is still there.
 * - The connection ends: posts are lost, and a numbered message is sent again from its beginning. */
#include "base/assert.h"
#include "base/bounds.h"
#include "base/cold.h"
#include "net/link/connection/connection_impl.h"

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
  return !bulk->is_cutting || bulk->is_parting || holt__flight_has_room(&bulk->flight);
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

static void put_next_mark(struct holt_conn *conn, struct holt_writer *out) {
  struct holt_mark mark = holt__flight_mark(&conn->bulk.flight, holt_env_now_ms(conn->links->env));
  put_mark(out, HOLT_WIRE_MARK, &mark);
}

/* A mark needs a new position, so it counts its own header. */
static void put_wanted_mark(struct holt_conn *conn, struct holt_writer *out) {
  struct holt_flight *flight = &conn->bulk.flight;
  conn->bulk.is_mark_wanted = false;
  if (flight->marked > flight->arrived) return;
  flight->sent += HOLT_WIRE_HEADER;
  put_next_mark(conn, out);
}

static void resume_flight(struct holt_conn *conn) {
  if (conn->bulk.flight.is_adaptive)
    holt__flight_resume(&conn->bulk.flight, holt_env_now_ms(conn->links->env));
}

/* `out` ends in so many new bytes of bulk: add what is due behind them. */
static void count_sent(struct holt_conn *conn, struct holt_writer *out, size_t bytes) {
  struct holt_bulk *bulk = &conn->bulk;
  bulk->since_pulse += bytes;
  if (bulk->since_pulse >= step_of(bulk)) put_pulse(conn, out);
  if (!bulk->is_cutting) return;
  bulk->flight.sent += bytes;
  bulk->flight.written_ms = holt_env_now_ms(conn->links->env);
  if (holt__flight_is_mark_due(&bulk->flight)) put_next_mark(conn, out);
}

/* --- Taking turns -------------------------------------------------------------------------------------- */

/* So many bytes of the body, from the offset `at` on. */
static void put_body(struct holt_writer *out, const struct holt_msg *msg, size_t at, size_t len) {
  struct holt_buf head = holt_msg_head(msg);
  size_t own = at < head.len ? head.len - at : 0;
  if (own > 0) holt_write_bytes(out, head.data + at, own < len ? own : len);
  if (own >= len) return;
  HOLT_ASSERT(msg->shared != NULL);
  holt_write_bytes(out, msg->shared->data + (at + own - head.len), len - own);
}

/* The next piece of the side's frame; the first one has `header` in front. */
static void put_piece(struct holt_bulk *bulk, struct holt_cut *cut, struct holt_buf header,
                      struct holt_writer *out) {
  size_t left = cut->len - cut->sent, room = bulk->flight.step - header.len;
  size_t len = left < room ? left : room;
  struct holt_frame piece = {.len = (uint32_t)(header.len + len), .type = HOLT_WIRE_PIECE, .lane = cut->lane};
  holt_frame_write(holt_writer_grow(out, HOLT_WIRE_HEADER), &piece);
  holt_write_bytes(out, header.data, header.len);
  put_body(out, cut->msg, cut->sent, len);
  cut->sent += (uint32_t)len;
  if (cut->sent < cut->len) return;
  holt_msg_release(cut->msg);
  cut->msg = NULL;
}

/* The whole message, or its first piece, which ends the turn. */
static void put_message(struct holt_conn *conn, enum holt_lane lane, struct holt_msg *msg, uint64_t age_ms,
                        struct holt_writer *out) {
  struct holt_bulk *bulk = &conn->bulk;
  struct holt_frame frame = {.len = msg->len,
                             .type = msg->type,
                             .lane = (uint8_t)lane,
                             .age_ms = age_ms > UINT32_MAX ? UINT32_MAX : (uint32_t)age_ms};
  if (msg->shared != NULL) holt__payloads_shorten(conn, msg, &frame, out);
  if (!bulk->is_cutting || frame.len <= bulk->flight.step) {
    size_t own_len = holt_msg_head(msg).len;
    uint8_t *at = holt_writer_grow(out, HOLT_WIRE_HEADER + frame.len);
    holt_frame_write(at, &frame);
    memcpy(at + HOLT_WIRE_HEADER, msg->data, own_len);
    if (msg->shared != NULL) memcpy(at + HOLT_WIRE_HEADER + own_len, msg->shared->data, frame.len - own_len);
    return;
  }
  uint8_t header[HOLT_WIRE_HEADER];
  holt_frame_write(header, &frame);
  struct holt_cut *cut = &bulk->cuts[bulk->turn];
  *cut = (struct holt_cut){.msg = holt_msg_retain(msg), .lane = (uint8_t)lane, .len = frame.len};
  put_piece(bulk, cut, holt_buf(header, sizeof header), out);
}

static HOLT_NOINLINE void put_revisions(struct holt_conn *conn, struct holt_writer *out) {
  struct holt_wire_revisions changed;
  holt__revisions_since(conn->links, conn->told_changes, &changed);
  conn->told_changes = conn->links->revision_changes;
  if (changed.count == 0 || !conn->speaks_0_10) return;
  struct holt_frame frame = {.len = (uint32_t)changed.count * HOLT_WIRE_REVISION_BYTES,
                             .type = HOLT_WIRE_REVISIONS,
                             .lane = HOLT_LANE_CONTROL};
  uint8_t *at = holt_writer_grow(out, HOLT_WIRE_HEADER + frame.len);
  holt_frame_write(at, &frame);
  holt_revisions_write(at + HOLT_WIRE_HEADER, &changed);
}

static bool has_journal_side(const struct holt_conn *conn) {
  return conn->bulk.flight.is_adaptive;
}

/* These two fill `out` until it has `limit` bytes. False: the side had less to send. */

static bool put_posts(struct holt_conn *conn, struct holt_writer *out, size_t limit) {
  while (out->len < limit) {
    struct holt_msg *msg = holt__ring_shift(&conn->bulk.posts);
    if (msg == NULL) return false;
    put_message(conn, HOLT_LANE_RAFT, msg, 0, out);
    holt_msg_release(msg);
  }
  return true;
}

static bool put_numbered(struct holt_conn *conn, struct holt_writer *out, size_t limit) {
  if (conn->is_held) return false;
  uint64_t now = holt_env_now_ms(conn->links->env);
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    bool is_apart = HOLT_NUMBERED[i] == HOLT_LANE_JOURNAL && has_journal_side(conn);
    if (is_apart != (conn->bulk.turn == HOLT_BULK_JOURNAL)) continue;
    if (HOLT_NUMBERED[i] == HOLT_LANE_BUS && conn->is_bus_paused) continue;
    for (struct holt_msg *msg; (msg = holt__resend_next(conn->resend, HOLT_NUMBERED[i])) != NULL;) {
      if (conn->told_changes != conn->links->revision_changes) put_revisions(conn, out);
      put_message(conn, HOLT_NUMBERED[i], msg, now - msg->born_ms, out);
      if (out->len >= limit) return true;
    }
    if (holt__resend_take_ping(conn->resend, HOLT_NUMBERED[i])) holt__conn_ping(conn);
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
    has_more = bulk->turn == HOLT_BULK_RAFT ? put_posts(conn, out, limit) : put_numbered(conn, out, limit);
  if (out->len > before) count_sent(conn, out, out->len - before);
  return has_more;
}

/* Gives the turn to the next side that has more. False: none has. */
static bool pass_turn(struct holt_bulk *bulk, const bool has_more[HOLT_BULK_SIDES]) {
  for (unsigned i = 1; i <= HOLT_BULK_SIDES; i++) {
    enum holt_bulk_side side = (enum holt_bulk_side)((bulk->turn + i) % HOLT_BULK_SIDES);
    if (!has_more[side]) continue;
    bulk->turn = side;
    return true;
  }
  return false;
}

/* Whether the bytes of journals that wait here are less than the path takes next. */
static bool wants_portion(const struct holt_conn *conn) {
  const struct holt_cut *cut = &conn->bulk.cuts[HOLT_BULK_JOURNAL];
  uint64_t bytes = holt__resend_pending_bytes(conn->resend, HOLT_LANE_JOURNAL);
  if (cut->msg != NULL) bytes += cut->len - cut->sent;
  return bytes < conn->bulk.flight.window;
}

void holt__bulk_put(struct holt_conn *conn, struct holt_writer *out) {
  struct holt_bulk *bulk = &conn->bulk;
  if (bulk->is_echo_due) put_mark(out, HOLT_WIRE_ECHO, &bulk->echo);
  bulk->is_echo_due = false;
  resume_flight(conn);
  if (bulk->is_mark_wanted) put_wanted_mark(conn, out);
  if (!has_room(bulk)) count_sent(conn, out, 0); /* a window that has shrunk may be full without a mark */
  bool has_more[HOLT_BULK_SIDES] = {[HOLT_BULK_RAFT] = holt__bulk_backlog(bulk) > 0,
                                    [HOLT_BULK_NUMBERED] = true,
                                    [HOLT_BULK_JOURNAL] = has_journal_side(conn)};
  size_t limit = holt__bulk_batch(bulk);
  while (out->len < limit && has_room(bulk) && pass_turn(bulk, has_more))
    has_more[bulk->turn] = take_turn(conn, out);
  if (conn->payloads.sent != NULL) holt__payloads_put_forget(conn, out);
  if (bulk->is_portion_owed && wants_portion(conn)) {
    bulk->is_portion_owed = false;
    holt_env_post(conn->links->env, &conn->links->room);
  }
}

size_t holt__conn_portion(struct holt_conn *conn) {
  struct holt_bulk *bulk = &conn->bulk;
  if (!bulk->flight.is_adaptive) return SIZE_MAX;
  if (wants_portion(conn)) return bulk->flight.window;
  bulk->is_portion_owed = true;
  return 0;
}

void holt__conn_pause_bus(struct holt_conn *conn, bool is_paused) {
  conn->is_bus_paused = is_paused;
  if (!is_paused) holt__conn_wake(conn);
}

void holt__conn_hold(struct holt_conn *conn, bool is_held) {
  if (conn->is_held == is_held) return;
  conn->is_held = is_held;
  holt__conn_wake(conn);
}

/* --- Posts --------------------------------------------------------------------------------------------- */

size_t holt__conn_post_max(const struct holt_conn *conn) {
  uint32_t ours = conn->links->config.frame_max, theirs = conn->greeting.hello.frame_max;
  return holt__conn_body_max(conn, HOLT_LANE_RAFT, ours < theirs ? ours : theirs);
}

/* The channel between a client and its member repeats a refused post. So it is made to wait well before
 * max_link_memory would cut its connection. */
static uint64_t queued_max(const struct holt_conn *conn) {
  bool has_client = conn->links->config.is_client || conn->greeting.is_client;
  return has_client ? holt_min(holt__links_half_memory(conn->links) / 4, HOLT_POST_MAX) : HOLT_POST_MAX;
}

static int check_post(const struct holt_conn *conn, size_t len) {
  HOLT_ASSERT(conn->state == HOLT_CONN_UP);
  if (len > holt__conn_post_max(conn)) return HOLT_ETOOLARGE;
  return holt__conn_queued(conn) + len > queued_max(conn) ? HOLT_EFULL : 0;
}

/* A small message with nothing in its way joins the control frames, which saves a copy. */
static int queue_post(struct holt_conn *conn, enum holt_wire_type type, struct holt_buf body) {
  int rc = check_post(conn, body.len);
  if (rc != 0) return rc;
  struct holt_bulk *bulk = &conn->bulk;
  resume_flight(conn);
  if (holt__bulk_backlog(bulk) == 0 && body.len <= step_of(bulk) && has_room(bulk) && !conn->is_blocked) {
    if (conn->control.len + body.len > HOLT_CONTROL_MAX) holt__conn_borrow_buffer(conn);
    holt__put_frame(&conn->control, type, HOLT_LANE_RAFT, 0, body.data, body.len);
    count_sent(conn, &conn->control, holt__cost(body.len));
  } else {
    struct holt_msg *msg = holt_msg_new(type, body.len);
    if (msg == NULL) return HOLT_ENOMEM;
    memcpy(msg->data, body.data, body.len);
    holt__ring_push(&bulk->posts, msg);
    holt__conn_wake(conn);
  }
  holt__conn_weigh(conn);
  return 0;
}

int holt__conn_post(struct holt_conn *conn, enum holt_wire_type type, struct holt_buf body) {
  if (conn->bulk.flight.is_adaptive) {
    holt__conn_wake(conn);
    return queue_post(conn, type, body);
  }
  int rc = check_post(conn, body.len);
  if (rc != 0) return rc;
  holt__put_frame(&conn->control, type, HOLT_LANE_RAFT, 0, body.data, body.len);
  holt__conn_weigh(conn);
  holt__conn_wake(conn);
  return 0;
}

int holt__conn_post_in_turn(struct holt_conn *conn, struct holt_buf body) {
  int rc = queue_post(conn, HOLT_WIRE_RAFT, body);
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
  int rc = queue_post(conn, HOLT_WIRE_RAFT, body);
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

void holt__conn_adapt(struct holt_conn *conn) {
  bool is_of_members = conn->links->config.takes_clients && conn->greeting.takes_clients;
  if (is_of_members || conn->bulk.is_cutting) return;
  conn->bulk.is_cutting = true;
  holt__flight_init_adaptive(&conn->bulk.flight);
}
