/* asks.c - the questions of a client, from their arrival to their reply.
 *
 * - ASK goes to the server's owner at once.
 * - ASK_LINEARIZABLE waits for a barrier first, unless this member needs none. It has no timeout here, since
 *   the client withdraws a question at its deadline.
 * - The barrier fails, because this member has left the cluster or closes: the connection is cut, and the
 *   client asks its next member.
 * - Too many questions are open, or too many bytes wait for barriers: the reply is HOLT_EBUSY. */
#include <stdlib.h>

#include "consensus/server/sessions/sessions_impl.h"

enum { HELD_BYTES_MAX = 64 << 20 }; /* Of one client. */

/* A question that waits for its barrier. */
struct held {
  struct holt_cluster_request barrier;
  struct holt__connection *conn;
  uint64_t tag;
  size_t len;
  uint8_t bytes[];
};

static void hand_on(struct holt__connection *conn, uint64_t tag, struct holt_buf question) {
  struct holt_server *s = conn->server;
  if (tag != 0) holt_map_set(&conn->questions, tag, conn);
  conn->has_asked = true;
  s->ops->on_question(s->arg, conn->number, tag, question);
}

static void held_free(struct held *held) {
  held->conn->held_bytes -= held->len;
  free(held);
}

static void held_cancel(struct held *held) {
  holt_cluster_cancel(held->conn->server->end.cluster, &held->barrier);
  held_free(held);
}

static void on_barrier(void *arg, int code, struct holt_buf answer, uint64_t number) {
  (void)answer;
  (void)number;
  struct held *held = arg;
  holt_map_remove(&held->conn->held, held->tag);
  if (code == 0)
    hand_on(held->conn, held->tag, holt_buf(held->bytes, held->len));
  else
    holt__connection_cut(held->conn);
  held_free(held);
}

static void hold(struct holt__connection *conn, uint64_t tag, struct holt_buf question) {
  if (conn->held_bytes >= HELD_BYTES_MAX) {
    holt__answer(conn, HOLT__M_REPLY, tag, -HOLT_EBUSY);
    return;
  }
  struct held *held = holt_alloc(sizeof *held + question.len);
  held->barrier.cb = on_barrier;
  held->barrier.arg = held;
  held->conn = conn;
  held->tag = tag;
  held->len = question.len;
  if (question.len > 0) memcpy(held->bytes, question.data, question.len);
  conn->held_bytes += question.len;
  holt_map_set(&conn->held, tag, held);
  holt_cluster_barrier(conn->server->end.cluster, &held->barrier, UINT32_MAX);
}

static bool on_ask(struct holt__connection *conn, struct holt_reader *in, bool is_linearizable) {
  struct holt_server *s = conn->server;
  uint64_t tag = holt_read_u64(in);
  if (in->failed || (is_linearizable && tag == 0)) return false;
  if (holt_map_get(&conn->questions, tag) || holt_map_get(&conn->held, tag)) return false;
  if (!s->ops || conn->questions.count + conn->held.count >= HOLT_QUESTIONS_MAX) {
    if (tag != 0) holt__answer(conn, HOLT__M_REPLY, tag, s->ops ? -HOLT_EBUSY : -HOLT_EUNSUPPORTED);
    return true;
  }
  if (is_linearizable && holt_cluster_needs_barrier(s->end.cluster))
    hold(conn, tag, holt_read_rest(in));
  else
    hand_on(conn, tag, holt_read_rest(in));
  return true;
}

static bool on_withdraw(struct holt__connection *conn, struct holt_reader *in) {
  struct holt_server *s = conn->server;
  uint64_t tag = holt_read_u64(in);
  struct held *held = holt_map_remove(&conn->held, tag);
  if (held != NULL) held_cancel(held);
  if (holt_map_remove(&conn->questions, tag)) s->ops->on_withdrawn(s->arg, conn->number, tag);
  return !in->failed;
}

bool holt__asks_record(struct holt__connection *conn, uint8_t kind, struct holt_reader *in) {
  if (kind == HOLT__C_WITHDRAW) return on_withdraw(conn, in);
  return on_ask(conn, in, kind == HOLT__C_ASK_LINEARIZABLE);
}

void holt__asks_cancel(struct holt__connection *conn) {
  size_t cursor = 0;
  uint64_t tag;
  void *held;
  while (holt_map_next(&conn->held, &cursor, &tag, &held)) held_cancel(held);
  holt_map_free(&conn->held);
  holt_map_free(&conn->questions);
}

/* Not to a connection that is cut: a member that has lost the state may have answered from an empty one. */
void holt_server_reply(struct holt_server *s, uint64_t connection, uint64_t tag, struct holt_buf reply) {
  struct holt_writer *out = holt__connection_reply(holt_map_get(&s->by_number, connection), tag);
  if (out != NULL) holt_write_bytes(out, reply.data, reply.len);
}
