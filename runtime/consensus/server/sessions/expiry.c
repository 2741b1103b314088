/* expiry.c - the end of the sessions of clients that no member has seen for client_timeout.
 *
 * Once a period each member tells the leader which sessions have a connection to it. That is a message, and
 * no entry of the log. The leader counts the periods without word of a session, and not the time: so a leader
 * that is new, or was paused, closes none early. */
#include "consensus/server/sessions/sessions_impl.h"

enum { PERIOD_MS = 1000, PERIODS_LEAST = 5 };

/* Pass the sessions on in lists of the size that the cluster takes, and free them. */
static void pass_on(struct holt_server *s, struct holt_writer *sessions,
                    void (*take)(struct holt_cluster *cluster, struct holt_buf list)) {
  for (size_t at = 0; at < sessions->len; at += HOLT_CLUSTER_LIST_BYTES) {
    size_t left = sessions->len - at;
    take(s->end.cluster,
         holt_buf(sessions->data + at, left < HOLT_CLUSTER_LIST_BYTES ? left : HOLT_CLUSTER_LIST_BYTES));
  }
  holt_writer_free(sessions);
}

void holt__expiry_on_present(void *server, struct holt_buf sessions) {
  struct holt_server *s = server;
  for (size_t at = 0; at + 8 <= sessions.len; at += 8)
    holt_map_remove(&s->silences, holt_get_u64(sessions.data + at));
}

static void count_silences(struct holt_server *s, uint64_t periods_max) {
  struct holt_map before = s->silences;
  struct holt_writer ending = {0};
  size_t cursor = 0;
  uint64_t session;
  void *client;
  s->silences = (struct holt_map){0};
  while (holt_map_next(holt_cluster_sessions(s->end.cluster), &cursor, &session, &client)) {
    uintptr_t periods = (uintptr_t)holt_map_get(&before, session) + 1;
    if (periods > periods_max)
      holt_write_u64(&ending, session);
    else /* NOLINTNEXTLINE(performance-no-int-to-ptr): the map holds numbers */
      holt_map_set(&s->silences, session, (void *)periods);
  }
  holt_map_free(&before);
  pass_on(s, &ending, holt_cluster_close_sessions);
}

/* No time is skipped while the leader counts towards a session's end. The word of a member may come a period
 * late. */
uint64_t holt__expiry_idle_ms(void *server, uint64_t calm_ms) {
  size_t cursor = 0;
  uint64_t session;
  void *periods;
  (void)calm_ms;
  while (holt_map_next(&((struct holt_server *)server)->silences, &cursor, &session, &periods))
    if ((uintptr_t)periods > 2) return 0;
  return UINT64_MAX;
}

/* Tell the clients whose sessions have ended, and list the other sessions. */
static void list_present(struct holt_server *s, struct holt_writer *present) {
  HOLT_LIST_EACH(&s->served, at, next) {
    struct holt__connection *conn = HOLT_CONTAINER(at, struct holt__connection, node);
    if (holt_map_get(holt_cluster_sessions(s->end.cluster), conn->session)) {
      holt_write_u64(present, conn->session);
    } else if (conn->session != 0) {
      conn->session = 0;
      holt__answer(conn, HOLT__M_SESSION, 0, -HOLT_EEXPIRED);
    }
  }
}

/* A client that first found its subscriptions gone would conclude that their emitter was destroyed. */
void holt__expiry_on_snapshot(struct holt_server *s) {
  struct holt_writer present = {0};
  list_present(s, &present);
  holt_writer_free(&present);
}

void holt__expiry_tick(struct holt_server *s) {
  struct holt_cluster *cluster = s->end.cluster;
  struct holt_writer present = {0};
  uint64_t now = holt_env_now_ms(s->env), closes = holt_cluster_sessions_closed(cluster);
  uint64_t period_ms = s->timeout_ms / PERIODS_LEAST < PERIOD_MS ? s->timeout_ms / PERIODS_LEAST : PERIOD_MS;
  if (now >= s->period_ms || s->closes_seen != closes) list_present(s, &present);
  s->closes_seen = closes;
  if (now < s->period_ms) {
    holt_writer_free(&present);
    return;
  }
  s->period_ms = now + period_ms;
  holt__expiry_on_present(s, holt_buf(present.data, present.len));
  pass_on(s, &present, holt_cluster_tell_present);
  if (holt_cluster_is_leader(cluster) && holt_cluster_is_ready(cluster)) {
    count_silences(s, s->timeout_ms / period_ms + 1);
    holt__duplicates_survey(s, now);
  } else {
    holt_map_free(&s->silences);
    holt_map_free(&s->surveyed);
  }
}
