/* close.c - the states of a connection, and the ways in which it ends. */
#include "base/cold.h"
#include "base/state.h"
#include "net/link/connection/connection_impl.h"

static const unsigned MOVES[] = {
    [HOLT_CONN_OPENING] = HOLT_TO(HOLT_CONN_UP) | HOLT_TO(HOLT_CONN_CLOSED),
    [HOLT_CONN_UP] = HOLT_TO(HOLT_CONN_CLOSED),
    [HOLT_CONN_CLOSED] = 0,
};

void holt__conn_move(struct holt_conn *conn, enum holt_conn_state to) {
  HOLT_MOVE(MOVES, conn->state, to);
  HOLT_ASSERT((conn->resend != NULL) == (to == HOLT_CONN_UP));
  HOLT_ASSERT(!conn->ticket.is_handshaking);
  if (to == HOLT_CONN_UP) HOLT_ASSERT(conn->has_greeting);
  if (to == HOLT_CONN_CLOSED) HOLT_ASSERT(conn->memory == 0);
}

/* The last words, when the stream can take them now; what it does not take at once it sends itself. */
static void send_last_words(struct holt_conn *conn) {
  if (!conn->is_blocked && conn->control.len > 0)
    (void)holt_stream_write(conn->stream, conn->control.data, conn->control.len);
}

/* Whether the next dial is to avoid this address. A client goes on to another member also after a link. */
static bool shuns_address(const struct holt_conn *conn, const struct holt_err *err) {
  if (!conn->is_dialled || err == NULL || err->code == HOLT_EDUPLICATE) return false;
  return conn->state != HOLT_CONN_UP || conn->links->config.is_client;
}

void holt__conn_close(struct holt_conn *conn, const struct holt_err *err, bool is_polite) {
  if (conn->state == HOLT_CONN_CLOSED) return;
  struct holt__conns *conns = conn->links->conns;
  char where[sizeof conn->stream->peer];
  memcpy(where, conn->stream->peer, sizeof where);
  struct holt_conn_end end = {.err = err, .where = where, .was_up = conn->state == HOLT_CONN_UP};
  if (shuns_address(conn, err)) end.has_others = holt_stream_shun(conn->stream);
  if (is_polite) send_last_words(conn);
  holt_stream_close(conn->stream, !is_polite);
  holt_timer_stop(&conn->timer);
  holt_timer_stop(&conn->silence.timer);
  holt_post_cancel(&conn->linger);
  holt_timer_stop(&conn->throttle.pause);
  holt_list_remove(&conn->dirty);
  holt_list_remove(&conn->node);
  holt__ingress_leave(&conns->ingress, &conn->ticket);
  conns->memory -= conn->memory;
  conn->memory = 0;
  conn->resend = NULL;
  conn->link = NULL;
  holt__conn_move(conn, HOLT_CONN_CLOSED);
  conn->owner_ops->on_closed(conn->owner, &end);
  /* A caller may still use the connection, so it is freed later. */
  holt_list_push(&conns->closed, &conn->node);
  holt_env_post(conn->links->env, &conns->reclaim);
}

static HOLT_COLD void close_with(struct holt_conn *conn, enum holt_wire_type type,
                                 const struct holt_err *err) {
  holt__conn_send_reason(conn, type, holt_err_word(err->code), err->message);
  holt__conn_close(conn, err, true);
}

void holt__conn_refuse(struct holt_conn *conn, const struct holt_err *err) {
  close_with(conn, HOLT_WIRE_REFUSE, err);
}

void holt__conn_refuse_misplaced(struct holt_conn *conn, uint8_t type) {
  struct holt_err err;
  holt_err_set(&err, HOLT_EPROTOCOL, "a control message of type %u came out of place", type);
  holt__conn_refuse(conn, &err);
}

HOLT_COLD void holt__conn_fail(struct holt_conn *conn, const struct holt_err *err) {
  close_with(conn, conn->state == HOLT_CONN_UP ? HOLT_WIRE_BYE : HOLT_WIRE_REFUSE, err);
}
