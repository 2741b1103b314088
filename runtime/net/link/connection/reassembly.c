/* reassembly.c - the receiving side of bulk.c: pieces are joined to frames, marks are echoed.
 *
 * - Each side of the bulk has one frame under way in pieces. Whole frames come between the pieces.
 * - Of the marks that come before the next write, only the last is echoed.
 * - Pieces that make no frame, or an echo of no mark: the caller ends the connection. */
#include "base/mem.h"
#include "net/link/connection/connection_impl.h"

void holt__reserve_frame(struct holt_writer *in, size_t whole) {
  if (in->cap >= whole || in->len < whole / 8) return;
  in->data = holt_realloc(in->data, whole);
  in->cap = whole;
}

int holt__pieces_on_mark(struct holt_conn *conn, uint8_t type, struct holt_buf body, struct holt_err *err) {
  struct holt_bulk *bulk = &conn->bulk;
  struct holt_mark mark;
  uint64_t now = holt_env_now_ms(conn->links->env);
  int rc = holt_mark_read(body, &mark, err);
  if (rc != 0) return rc;
  if (type == HOLT_WIRE_MARK) {
    bulk->echo = mark;
    bulk->echo.arrived_ms = (uint32_t)now;
    bulk->is_echo_due = true;
  } else if (holt__flight_echo(&bulk->flight, &mark, now) == 0) {
    holt__throttle_answered(conn, 1);
    holt__keepalive_measured(conn);
  } else {
    return holt_err_set(err, HOLT_EPROTOCOL, "%s echoed a mark that is not under way",
                        conn->greeting.hello.name);
  }
  holt__conn_wake(conn);
  return 0;
}

static enum holt_bulk_side side_of(uint8_t lane) {
  if (lane == HOLT_LANE_RAFT) return HOLT_BULK_RAFT;
  return lane == HOLT_LANE_JOURNAL ? HOLT_BULK_JOURNAL : HOLT_BULK_NUMBERED;
}

int holt__pieces_join(struct holt_conn *conn, struct holt_frame *frame, struct holt_buf piece,
                      struct holt_writer *whole, struct holt_err *err) {
  uint8_t lane = frame->lane;
  struct holt_writer *joined = &conn->bulk.joined[side_of(lane)];
  holt_write_bytes(joined, piece.data, piece.len);
  if (joined->len < HOLT_WIRE_HEADER)
    return holt_err_set(err, HOLT_EPROTOCOL, "the first piece of a frame came without its header");
  uint32_t len_max = holt__conn_body_max(conn, lane, conn->links->config.frame_max);
  int rc = holt_frame_read(joined->data, len_max, frame, err);
  if (rc != 0) return rc;
  if (frame->lane != lane || frame->type == HOLT_WIRE_PIECE || joined->len > holt__cost(frame->len))
    return holt_err_set(err, HOLT_EPROTOCOL, "a piece came in lane %u that does not fit its frame", lane);
  holt__reserve_frame(joined, holt__cost(frame->len));
  if (joined->len < holt__cost(frame->len)) return 0;
  *whole = *joined;
  *joined = (struct holt_writer){0};
  return 0;
}

bool holt__conn_is_in_frame(const struct holt_conn *conn) {
  return conn->in.len + holt__bulk_joined(&conn->bulk) > 0;
}
