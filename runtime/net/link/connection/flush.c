/* flush.c - writes a connection's frames to its stream.
 *
 * Control frames go first, then acknowledgements, then the lanes (bulk.c), in batches of 128 KiB, or of one
 * step on a narrow path. While the stream is full, nothing is taken from the lanes. */
#include "net/link/connection/connection_impl.h"

static void put_acks(struct holt_conn *conn, struct holt_writer *out) {
  for (size_t i = 0; i < HOLT_NUMBERED_COUNT; i++) {
    uint64_t number;
    if (!holt__resend_take_ack(conn->resend, HOLT_NUMBERED[i], &number)) continue;
    uint8_t body[9];
    body[0] = (uint8_t)HOLT_NUMBERED[i];
    holt_put_u64(body + 1, number);
    holt__put_frame(out, HOLT_WIRE_ACK, HOLT_LANE_CONTROL, 0, body, sizeof body);
  }
}

static bool awaits_ack(const struct holt_conn *conn) {
  if (conn->state != HOLT_CONN_UP) return false;
  return holt__resend_cost(conn->resend, HOLT_LANE_CALL) > 0 ||
         holt__resend_cost(conn->resend, HOLT_LANE_BUS) > 0;
}

void holt__conn_flush(struct holt_conn *conn) {
  struct holt_writer *out = &conn->links->conns->out;
  while (!conn->is_blocked && conn->state != HOLT_CONN_CLOSED) {
    holt__conn_take_control(conn, out);
    if (conn->state == HOLT_CONN_UP) {
      put_acks(conn, out);
      holt__bulk_put(conn, out);
    }
    if (out->len == 0) return;
    conn->said_ms = holt_env_now_ms(conn->links->env);
    if (awaits_ack(conn)) holt__silence_expect(conn);
    int rc = holt_stream_write(conn->stream, out->data, out->len);
    conn->is_blocked = rc != 0; /* below 0: on_end follows on a later turn */
    conn->unsent = rc == 1 ? out->len : 0;
    holt__conn_weigh(conn);
    /* That was all: what came meanwhile has made it dirty again. */
    if (out->len < holt__bulk_batch(&conn->bulk)) return;
  }
}

void holt_links_flush(struct holt_links *links) {
  for (struct holt_list *node; (node = holt_list_shift(&links->conns->dirty)) != NULL;)
    holt__conn_flush(HOLT_CONTAINER(node, struct holt_conn, dirty));
}

void holt__conn_say_bye(struct holt_conn *conn, const char *word, const char *why) {
  if (conn->state == HOLT_CONN_UP) {
    holt__resend_ack_all(conn->resend); /* or the remote would count it as lost */
    conn->bulk.is_parting = conn->bulk.flight.is_adaptive;
    holt__conn_wake(conn);
  }
  holt__conn_flush(conn);
  if (conn->state == HOLT_CONN_UP) holt__conn_send_reason(conn, HOLT_WIRE_BYE, word, why);
}
