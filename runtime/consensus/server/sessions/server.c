/* server.c - the clients of a member: who is served, and what they are told of the cluster.
 *
 * - A client says HELLO: it gets STATE now and after each change, and WELCOME once this member has the state
 *   and has all that the client has seen (welcome.c).
 * - This member loses the state, or a client breaks the protocol or a bound: its connection is cut, at the
 *   end of the turn, and it moves to another member.
 * - This member leaves its cluster: it sends its clients away first, as one that closes does.
 * - What a turn has for a client goes as one batch. An idle client is told the index once a second. */
#include <stdio.h>
#include <stdlib.h>

#include "consensus/server/relay.h"
#include "consensus/server/sessions/sessions_impl.h"
#include "net/link/failover.h"
#include "net/link/rights.h"

enum { BATCH_MAX = HOLT_CLUSTER_ENTRY_MAX + (2 << 20) };

/* --- The state of the cluster -------------------------------------------------------------------------- */

static struct holt__connection *connection_at(struct holt_list *node) {
  return HOLT_CONTAINER(node, struct holt__connection, node);
}

static void tell_state(struct holt__connection *conn) {
  holt_write_bytes(holt__to_client(conn, HOLT__M_STATE), conn->server->state.data, conn->server->state.len);
}

/* Tell all clients what has changed in the cluster. */
static void look_at_cluster(struct holt_server *s) {
  struct holt_writer state = {0};
  holt_cluster_view(s->end.cluster, &s->view);
  holt_channel_write_view(&state, &s->view);
  bool is_news = state.len != s->state.len || memcmp(state.data, s->state.data, state.len) != 0;
  holt_writer_free(&s->state);
  s->state = state;
  if (!s->view.can_serve)
    HOLT_LIST_EACH(&s->served, at, next) holt__connection_cut(connection_at(at));
  if (!is_news) return;
  HOLT_LIST_EACH(&s->served, at, next) tell_state(connection_at(at));
  HOLT_LIST_EACH(&s->waiting, at, next) tell_state(connection_at(at));
}

static void tell_time(struct holt__connection *conn, const struct holt_clock_report *report) {
  holt_clock_report_write(holt__to_client(conn, HOLT__M_TIME), report);
}

/* Tell all clients when a clock has been set. */
static void look_at_time(struct holt_server *s, const struct holt_clock_report *present) {
  if (!holt_clock_report_renew(&s->told_time, present)) return;
  HOLT_LIST_EACH(&s->served, at, next) tell_time(connection_at(at), present);
  HOLT_LIST_EACH(&s->waiting, at, next) tell_time(connection_at(at), present);
}

static bool on_ask_time(struct holt__connection *conn, struct holt_reader *in) {
  struct holt_clock_report report = holt_cluster_day_clock(conn->server->end.cluster)->present;
  look_at_time(conn->server, &report);
  report.asked_ms = (int64_t)holt_read_u64(in);
  if (!in->failed) tell_time(conn, &report);
  return !in->failed;
}

/* A client that was sent away needs a new connection, also if the leave has failed. */
static void look_at_leave(struct holt_server *s) {
  bool is_leaving = holt_cluster_is_leaving(s->end.cluster);
  if (!is_leaving && !s->was_leaving) return;
  s->was_leaving = is_leaving;
  HOLT_LIST_EACH(&s->served, at, next) {
    struct holt__connection *conn = connection_at(at);
    if (is_leaving && !conn->is_sent_away) {
      conn->is_sent_away = true;
      holt_relay_send_away(holt_link_data(conn->channel.link));
    } else if (!is_leaving && conn->is_sent_away) {
      holt__connection_cut(conn);
    }
  }
}

static void review(struct holt_server *s) {
  look_at_time(s, &holt_cluster_day_clock(s->end.cluster)->present);
  look_at_cluster(s);
  look_at_leave(s);
  if (!s->view.can_serve) return;
  HOLT_LIST_EACH(&s->waiting, at, next) holt__welcome_review(connection_at(at));
}

static void review_soon(void *server) {
  struct holt_server *s = server;
  s->is_review_due = s->by_link.count > 0;
  if (s->is_review_due) holt_cluster_stir(s->end.cluster);
}

/* --- Connections --------------------------------------------------------------------------------------- */

bool holt_server_is_choked(struct holt_server *s, uint64_t connection) {
  const struct holt__connection *conn = holt_map_get(&s->by_number, connection);
  return conn && holt__connection_is_choked(conn);
}

struct holt_link *holt_server_link(struct holt_server *s, uint64_t connection) {
  const struct holt__connection *conn = holt_map_get(&s->by_number, connection);
  return conn ? conn->channel.link : NULL;
}

bool holt_server_serves(struct holt_server *s, const struct holt_link *link) {
  const struct holt__connection *conn = holt_map_get(&s->by_link, (uintptr_t)link);
  return conn && conn->state == HOLT__WELCOMED;
}

int holt_server_check_use(const struct holt_server *s, struct holt_link *link, struct holt_err *err) {
  size_t len = strlen(s->name);
  if (holt_link_may(link, HOLT_MAY_USE, s->name, len)) return 0;
  holt_link_deny(link, HOLT_MAY_USE, s->name, len);
  return holt_link_denied_err(link, HOLT_MAY_USE, s->name, len, err);
}

/* --- Receiving ----------------------------------------------------------------------------------------- */

static int check_hello(const struct holt__connection *conn, const char *cluster, struct holt_err *err) {
  const struct holt_server *s = conn->server;
  if (strcmp(cluster, s->name) != 0)
    return holt_err_set(err, HOLT_EFOREIGN,
                        "it is a member of the cluster '%s', and the client asks for '%.64s'; give both the "
                        "same cluster.name",
                        s->name, cluster);
  return holt_server_check_use(s, conn->channel.link, err);
}

/* An empty name asks for whichever cluster the member is in. */
static bool on_hello(struct holt__connection *conn, struct holt_reader *in) {
  char cluster[256];
  struct holt_err err;
  holt_read_text8(in, cluster);
  conn->cluster_id = holt_read_u64(in);
  conn->seen = holt_read_u64(in);
  conn->session = holt_read_u64(in);
  (void)holt_read_u8(in); /* HOLT__CLIENT_FEATURES */
  if (in->failed) return false;
  if (check_hello(conn, cluster[0] ? cluster : conn->server->name, &err) == 0) {
    look_at_cluster(conn->server);
    holt__connection_enter(conn, HOLT__GREETED);
    tell_state(conn);
    review_soon(conn->server);
    if (!on_ask_time(conn, in)) return false;
    conn->mark = holt_read_u64(in);
    conn->marked = holt_read_u64(in);
    return !in->failed;
  }
  holt__connection_enter(conn, HOLT__DENIED);
  struct holt_writer *out = holt__to_client(conn, HOLT__M_REFUSED);
  holt_write_text8(out, holt_err_word(err.code));
  holt_write_text8(out, err.message);
  return true;
}

static bool on_moving(struct holt__connection *conn, struct holt_reader *in) {
  uint64_t attempt = holt_read_u64(in);
  if (conn->is_sent_away) return !in->failed;
  if (holt_relay_release(holt_link_data(conn->channel.link), attempt != 0))
    holt_write_u64(holt__to_client(conn, HOLT__M_RELEASED), attempt);
  return !in->failed;
}

static bool on_idle(struct holt__connection *conn, struct holt_reader *in) {
  holt__connection_set_idle(conn, holt_read_u8(in) != 0);
  return !in->failed;
}

static void set_draining(struct holt__connection *conn, bool is_draining) {
  if (conn->is_draining == is_draining) return;
  conn->is_draining = is_draining;
  holt_cluster_count_draining(conn->server->end.cluster, is_draining);
}

static bool on_draining(struct holt__connection *conn, struct holt_reader *in) {
  set_draining(conn, holt_read_u8(in) != 0);
  return !in->failed;
}

static bool on_record(void *arg, uint8_t kind, struct holt_reader *in) {
  struct holt__connection *conn = arg;
  if (kind == HOLT__C_HELLO) return conn->state == HOLT__NEW && on_hello(conn, in);
  if (conn->state != HOLT__WELCOMED) return false;
  if (kind == HOLT__C_MOVING) return on_moving(conn, in);
  if (kind == HOLT__C_ASK || kind == HOLT__C_ASK_LINEARIZABLE || kind == HOLT__C_WITHDRAW)
    return holt__asks_record(conn, kind, in);
  if (kind == HOLT__C_ASK_TIME) return on_ask_time(conn, in);
  if (kind == HOLT__C_IDLE) return on_idle(conn, in);
  if (kind == HOLT__C_DRAINING) return on_draining(conn, in);
  if (kind == HOLT__C_FOLLOW || kind == HOLT__C_UNFOLLOW) return holt__feeds_record(conn, kind, in);
  return holt__proposals_record(conn, kind, in);
}

static void message(struct holt_clients_end *end, struct holt_link *link,
                    const struct holt_link_message *frame) {
  struct holt__connection *conn = holt_map_get(&end->server->by_link, (uintptr_t)link);
  if (frame->type != HOLT_WIRE_CLIENT || !conn || conn->state == HOLT__CUT) return;
  if (!holt_channel_feed(&conn->channel, frame->body, BATCH_MAX, conn, on_record, NULL))
    holt__connection_cut(conn);
}

static void link_up(struct holt_clients_end *end, struct holt_link *link) {
  struct holt_server *s = end->server;
  struct holt__connection *conn = holt_alloc(sizeof *conn);
  conn->server = s;
  conn->channel.link = link;
  conn->number = ++s->connections;
  holt_list_init(&conn->node);
  holt_list_init(&conn->dirty);
  holt_list_init(&conn->relays);
  holt_map_set(&s->by_link, (uintptr_t)link, conn);
  holt_map_set(&s->by_number, conn->number, conn);
}

static void connection_free(struct holt__connection *conn) {
  holt__welcome_cancel(conn);
  holt__asks_cancel(conn);
  holt__proposals_cancel(conn);
  holt__feeds_cancel(conn);
  holt_list_remove(&conn->node);
  holt_list_remove(&conn->dirty);
  holt_channel_free(&conn->channel);
  free(conn);
}

static void link_down(struct holt_clients_end *end, struct holt_link *link) {
  struct holt_server *s = end->server;
  struct holt__connection *conn = holt_map_remove(&s->by_link, (uintptr_t)link);
  if (!conn) return;
  holt_map_remove(&s->by_number, conn->number);
  set_draining(conn, false);
  if (conn->has_asked) s->ops->on_gone(s->arg, conn->number);
  connection_free(conn);
}

/* --- The proxy of the cluster -------------------------------------------------------------------------- */

static void tick(void *server) {
  struct holt_server *s = server;
  holt_links_set_tag(s->links, holt_tag_of(holt_cluster_id(s->end.cluster)));
  holt__expiry_tick(s);
  review_soon(s);
  if (holt_env_now_ms(s->env) < s->second_ms) return;
  s->second_ms = holt_env_now_ms(s->env) + 1000;
  holt__balance(s);
  HOLT_LIST_EACH(&s->served, at, next) {
    struct holt__connection *conn = HOLT_CONTAINER(at, struct holt__connection, node);
    if (conn->is_idle) continue;
    if (conn->told_index != holt_cluster_applied_index(s->end.cluster)) holt__to_client(conn, HOLT__M_INDEX);
  }
}

static void turn(void *server) {
  struct holt_server *s = server;
  if (s->is_review_due) review(s);
  s->is_review_due = false;
  holt__feeds_catch_up(s);
  holt__connections_flush(s);
}

/* Call `end` for each connection, which it may not take out of the map. */
static void end_all(struct holt_server *s, void (*end)(struct holt__connection *conn)) {
  size_t cursor = 0;
  uint64_t number;
  void *conn;
  while (holt_map_next(&s->by_number, &cursor, &number, &conn)) end(conn);
}

static void dismiss(struct holt__connection *conn) {
  holt__welcome_cancel(conn);
  holt__feeds_cancel(conn);
  if (conn->state == HOLT__WELCOMED) holt__connection_cut(conn);
}

static void on_discard(void *server) {
  end_all(server, dismiss);
}

static void close_server(void *server) {
  struct holt_server *s = server;
  end_all(s, connection_free);
  holt_timer_stop(&s->pump);
  holt_upkeep_stop(&s->upkeep);
  holt_map_free(&s->by_link);
  holt_map_free(&s->by_number);
  holt_map_free(&s->topics);
  holt_map_free(&s->silences);
  holt_map_free(&s->surveyed);
  holt_writer_free(&s->state);
  holt_writer_free(&s->run);
}

/* --- Life ---------------------------------------------------------------------------------------------- */

static void free_server(struct holt_clients_end *end) {
  holt_cluster_free(end->cluster);
  free(end);
}

int holt_server_new(struct holt_env *env, struct holt_links *links, const struct holt_cluster_config *config,
                    const struct holt_member_ops *ops, void *arg, struct holt_clients_end **out,
                    struct holt_err *err) {
  static const struct holt_cluster_proxy proxy = {.tick = tick,
                                                  .turn = turn,
                                                  .close = close_server,
                                                  .on_news = review_soon,
                                                  .on_change = holt__feeds_on_change,
                                                  .on_snapshot = holt__feeds_on_snapshot,
                                                  .on_discard = on_discard,
                                                  .on_present = holt__expiry_on_present};
  struct holt_clients_end end = {
      .link_up = link_up, .link_down = link_down, .message = message, .free = free_server};
  int rc = holt_cluster_new(env, links, config, ops->cluster, arg, &end.cluster, err);
  if (rc != 0) return rc;
  struct holt_server *s = end.server = holt_alloc(sizeof *s);
  *s = (struct holt_server){.end = end,
                            .env = env,
                            .links = links,
                            .member_ops = ops,
                            .member_arg = arg,
                            .objects_max = UINT64_MAX,
                            .timeout_ms = config->client_timeout_ms};
  snprintf(s->name, sizeof s->name, "%s", config->name);
  holt_list_init(&s->waiting);
  holt_list_init(&s->served);
  holt_list_init(&s->dirty);
  holt_list_init(&s->behind);
  holt_timer_init(&s->pump, env, holt__connections_flush, s);
  s->upkeep = (struct holt_upkeep){
      .idle_ms = holt__expiry_idle_ms, .arg = s, .name = "the session of an absent client"};
  holt_upkeep_start(&s->upkeep, env);
  holt_cluster_set_proxy(end.cluster, &proxy, s);
  *out = &s->end;
  return 0;
}

void holt_server_attach(struct holt_server *s, const struct holt_server_ops *ops, void *arg,
                        uint64_t objects_max) {
  s->ops = ops;
  s->arg = arg;
  s->objects_max = objects_max;
}
