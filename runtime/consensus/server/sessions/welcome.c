/* welcome.c - when a client is served: once this member has all that the client has seen, or never will.
 *
 * - This member has applied the client's index, and knows its mark: WELCOME, also without a leader.
 * - It lacks one of them: it may only lag, so it asks the leader for a barrier.
 * - It still lacks one after the barrier: the cluster has gone back. WELCOME says so, and has no session.
 * - The client is of another cluster: WELCOME, once this member has a leader. Without one, this member may be
 *   what a recovery has left behind. */
#include "consensus/server/sessions/sessions_impl.h"
#include "net/link/failover.h"

enum { BARRIER_MS = 5000 };

static void on_barrier(void *arg, int code, struct holt_buf answer, uint64_t number) {
  (void)answer;
  (void)number;
  struct holt__connection *conn = arg;
  conn->barrier_state = code == 0 ? HOLT__BARRIER_PASSED : HOLT__BARRIER_NONE;
  conn->server->is_review_due = true;
  holt_cluster_stir(conn->server->end.cluster);
}

static void ask_leader(struct holt__connection *conn) {
  if (conn->barrier_state != HOLT__BARRIER_NONE || !conn->server->view.is_ready) return;
  conn->barrier_state = HOLT__BARRIER_ASKED;
  conn->barrier = (struct holt_cluster_request){.cb = on_barrier, .arg = conn};
  holt_cluster_barrier(conn->server->end.cluster, &conn->barrier, BARRIER_MS);
}

void holt__welcome_cancel(struct holt__connection *conn) {
  if (conn->barrier_state == HOLT__BARRIER_ASKED)
    holt_cluster_cancel(conn->server->end.cluster, &conn->barrier);
  conn->barrier_state = HOLT__BARRIER_NONE;
}

/* Of a client without a mark, only the index can be judged. */
static enum holt_history judge(const struct holt__connection *conn) {
  const struct holt_cluster *cluster = conn->server->end.cluster;
  if (conn->seen > holt_cluster_applied_index(cluster)) return HOLT_HISTORY_OTHER;
  if (conn->mark == 0) return HOLT_HISTORY_SAME;
  return holt_cluster_judge(cluster, conn->mark, conn->marked);
}

static void welcome(struct holt__connection *conn, enum holt_history history) {
  struct holt_server *s = conn->server;
  if (!holt_cluster_is_session_of(s->end.cluster, conn->session, holt_link_name(conn->channel.link)))
    conn->session = 0;
  holt__welcome_cancel(conn);
  holt__connection_enter(conn, HOLT__WELCOMED);
  holt__connection_set_idle(conn, false);
  struct holt_writer *out = holt__to_client(conn, HOLT__M_WELCOME);
  holt_write_u8(out, conn->session != 0);
  holt_write_text8(out, s->name);
  if (history != HOLT_HISTORY_SAME) holt_write_u8(out, (uint8_t)history);
  holt_write_u8(holt__to_client(conn, HOLT__M_FEATURES), HOLT__MEMBER_FEATURES);
}

void holt__welcome_review(struct holt__connection *conn) {
  const struct holt_cluster_view *view = &conn->server->view;
  if (conn->cluster_id != view->cluster_id) {
    if (conn->cluster_id != 0 && !view->is_ready) return;
    conn->session = 0;
    welcome(conn, HOLT_HISTORY_SAME); /* The client sees the other id itself. */
    return;
  }
  enum holt_history history = judge(conn);
  if (history == HOLT_HISTORY_SAME) {
    welcome(conn, history);
  } else if (conn->barrier_state != HOLT__BARRIER_PASSED) {
    ask_leader(conn);
  } else {
    conn->session = 0;
    welcome(conn, history);
  }
}
