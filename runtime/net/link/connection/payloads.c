/* payloads.c - consecutive calls with one shared payload send it once on a connection.
 *
 * - The first goes as CALL_KEEP, and the receiver keeps its payload. The others go as CALL_SAME, without it.
 * - The receiver restores each to a CALL. Numbers, windows and resend buffers know only that CALL.
 * - FORGET follows when no further call can have the payload, so an idle connection keeps none.
 * - The connection ends: both sides forget the payload, and a call that is sent again carries it again.
 * - A frame cannot be restored: the caller ends the connection. */
#include "base/mem.h"
#include "net/link/connection/connection_impl.h"

/* --- Sending ------------------------------------------------------------------------------------------- */

static void release_sent(struct holt_payloads *payloads) {
  if (payloads->sent == NULL) return;
  payloads->sent->users.connections--;
  holt_msg_release(payloads->sent);
  payloads->sent = NULL;
}

static void put_forget(struct holt_payloads *payloads, struct holt_writer *out) {
  release_sent(payloads);
  holt__put_frame(out, HOLT_WIRE_FORGET, HOLT_LANE_CONTROL, 0, NULL, 0);
}

void holt__payloads_shorten(struct holt_conn *conn, const struct holt_msg *call, struct holt_frame *frame,
                            struct holt_writer *out) {
  struct holt_msg *payload = call->shared;
  /* A client passes no calls on, so it gets each payload once anyway. */
  if (conn->greeting.is_client) return;
  if (payload == conn->payloads.sent) {
    frame->type = HOLT_WIRE_CALL_SAME;
    frame->len -= payload->len;
  } else if (payload->users.unsent_calls > 0 || holt__resend_next_payload(conn->resend) == payload) {
    frame->type = HOLT_WIRE_CALL_KEEP;
    /* Otherwise the receiver would hold two payloads while this one arrives. */
    if (conn->payloads.sent != NULL) put_forget(&conn->payloads, out);
    conn->payloads.sent = holt_msg_retain(payload);
    payload->users.connections++;
  }
}

void holt__payloads_put_forget(struct holt_conn *conn, struct holt_writer *out) {
  const struct holt_msg *payload = conn->payloads.sent;
  const struct holt_msg *in_pieces = conn->bulk.cuts[HOLT_BULK_NUMBERED].msg;
  if (in_pieces != NULL && in_pieces->shared == payload) return;
  if (payload->users.unsent_calls > 0) return;
  if (payload->queued > 0 && holt__resend_has_unsent(conn->resend, HOLT_LANE_CALL)) return;
  put_forget(&conn->payloads, out);
}

/* --- Receiving ----------------------------------------------------------------------------------------- */

void holt__payloads_forget(struct holt_payloads *payloads) {
  holt_writer_free(&payloads->kept);
  payloads->head_len = 0;
}

/* Replace the kept call. Both parts may lie in it. */
static void keep(struct holt_payloads *payloads, struct holt_buf head, struct holt_buf payload) {
  size_t len = head.len + payload.len;
  uint8_t *data = holt_realloc(NULL, len);
  memcpy(data, head.data, head.len);
  memcpy(data + head.len, payload.data, payload.len);
  holt__payloads_forget(payloads);
  payloads->kept = (struct holt_writer){.data = data, .len = len, .cap = len};
  payloads->head_len = head.len;
}

/* Put `head` in front of the kept payload. */
static int replace_head(struct holt_conn *conn, struct holt_buf head, struct holt_err *err) {
  struct holt_payloads *payloads = &conn->payloads;
  size_t payload_len = payloads->kept.len - payloads->head_len;
  if (payloads->kept.len == 0)
    return holt_err_set(err, HOLT_EPROTOCOL, "a call came that repeats a payload, but none is kept");
  if (payload_len > conn->links->config.frame_max - head.len)
    return holt_err_set(err, HOLT_EPROTOCOL, "a call came that exceeds a frame with its repeated payload");
  /* Handled calls make room in the window at once. Without this check one read could stand for gigabytes. */
  if (holt__resend_unacked_cost(conn->resend, HOLT_LANE_CALL) > holt__resend_window(conn->resend))
    return holt_err_set(err, HOLT_EPROTOCOL, "calls came that repeat a payload beyond their window");
  if (head.len == payloads->head_len)
    memcpy(payloads->kept.data, head.data, head.len);
  else
    keep(payloads, head, holt_buf(payloads->kept.data + payloads->head_len, payload_len));
  return 0;
}

int holt__payloads_restore(struct holt_conn *conn, uint8_t type, struct holt_buf body, struct holt_err *err) {
  struct holt_wire_call call;
  int rc = holt_wire_call_read(body, &call, err);
  if (rc != 0) return rc;
  if (type == HOLT_WIRE_CALL_KEEP) {
    keep(&conn->payloads, holt_buf(body.data, body.len - call.payload.len), call.payload);
    return 0;
  }
  if (call.payload.len > 0)
    return holt_err_set(err, HOLT_EPROTOCOL, "a call came that repeats a payload, but has one of its own");
  return replace_head(conn, body, err);
}

void holt__payloads_free(struct holt_payloads *payloads) {
  release_sent(payloads);
  holt__payloads_forget(payloads);
}
