/* connection.c - one client at its member: its states, and the records that wait for it. */
#include "consensus/server/sessions/sessions_impl.h"
#include "net/link/silence.h"

enum { BACKLOGS_BYTES = 64 << 20, CROWDED_BYTES = 64 << 10 }; /* of all clients; beyond that, of one */
enum { CHOKED_BYTES = 1 << 20 };

#define TO(state) HOLT_TO(HOLT__##state)
static const unsigned MOVES[] = {
    [HOLT__NEW] = TO(CUT) | TO(DENIED) | TO(GREETED),
    [HOLT__DENIED] = TO(CUT),
    [HOLT__GREETED] = TO(CUT) | TO(WELCOMED),
    [HOLT__WELCOMED] = TO(CUT),
    [HOLT__CUT] = TO(CUT),
};

void holt__connection_enter(struct holt__connection *conn, enum holt__connection_state state) {
  HOLT_ASSERT(conn->state >= HOLT__WELCOMED ||
              conn->relayed_bytes + conn->questions.count + conn->feeds.count == 0);
  HOLT_MOVE(MOVES, conn->state, state);
  holt_list_remove(&conn->node);
  if (state == HOLT__GREETED) holt_list_push(&conn->server->waiting, &conn->node);
  if (state == HOLT__WELCOMED) holt_list_push(&conn->server->served, &conn->node);
}

static void mark_dirty(struct holt__connection *conn) {
  if (!holt_list_is_empty(&conn->dirty)) return;
  holt_list_push(&conn->server->dirty, &conn->dirty);
  holt_cluster_stir(conn->server->end.cluster);
}

void holt__connection_set_idle(struct holt__connection *conn, bool is_idle) {
  uint64_t period_ms = conn->server->view.election_ms / 2; /* Four pings fit into two election timeouts. */
  conn->is_idle = is_idle;
  holt_link_expect_pings(conn->channel.link, is_idle ? 0 : period_ms);
}

void holt__connection_cut(struct holt__connection *conn) {
  holt__connection_enter(conn, HOLT__CUT);
  conn->channel.out.len = conn->channel.sealed; /* none of it will be sent */
  mark_dirty(conn);
}

struct holt_writer *holt__to_client(struct holt__connection *conn, uint8_t kind) {
  if (conn->state == HOLT__CUT || holt_channel_backlog(&conn->channel) > HOLT__BACKLOG_MAX)
    holt__connection_cut(conn);
  mark_dirty(conn);
  return holt_channel_record(&conn->channel, kind);
}

struct holt_writer *holt__answer(struct holt__connection *conn, uint8_t kind, uint64_t number, int byte) {
  struct holt_writer *out = holt__to_client(conn, kind);
  holt_write_u64(out, number);
  holt_write_u8(out, (uint8_t)byte);
  return out;
}

struct holt_writer *holt__connection_reply(struct holt__connection *conn, uint64_t tag) {
  if (conn == NULL || conn->state == HOLT__CUT) return NULL;
  return holt_map_remove(&conn->questions, tag) ? holt__answer(conn, HOLT__M_REPLY, tag, 0) : NULL;
}

bool holt__connection_is_behind(const struct holt__connection *conn, size_t bytes) {
  bool is_crowded = conn->is_held_up && conn->server->backlog_bytes > BACKLOGS_BYTES;
  return holt_channel_backlog(&conn->channel) > (is_crowded ? CROWDED_BYTES : bytes);
}

bool holt__connection_is_choked(const struct holt__connection *conn) {
  return holt__connection_is_behind(conn, CHOKED_BYTES);
}

/* The mark goes in the batch for whose index it vouches. */
static void tell_mark(struct holt__connection *conn) {
  if (conn->state != HOLT__WELCOMED) return;
  uint64_t mark = holt_cluster_mark(conn->server->end.cluster);
  if (mark == conn->told_mark) return;
  conn->told_mark = mark;
  holt_write_u64(holt_channel_record(&conn->channel, HOLT__M_MARK), mark);
}

void holt__connections_flush(void *server) {
  struct holt_server *s = server;
  struct holt_list turn;
  holt_list_init(&turn);
  holt_list_move(&turn, &s->dirty);
  s->backlog_bytes = 0;
  for (struct holt_list *at; (at = holt_list_shift(&turn)) != NULL;) {
    struct holt__connection *conn = HOLT_CONTAINER(at, struct holt__connection, dirty);
    if (conn->state == HOLT__CUT) {
      holt_link_reset(conn->channel.link); /* which frees the connection */
      continue;
    }
    tell_mark(conn);
    conn->told_index = conn->state == HOLT__WELCOMED ? holt_cluster_applied_index(s->end.cluster) : 0;
    enum holt_flow flow = holt_channel_flush(&conn->channel, conn->told_index);
    s->backlog_bytes += holt_channel_backlog(&conn->channel);
    conn->is_held_up = flow != HOLT__FLOW_DONE;
    if (conn->is_held_up) holt_list_push(&s->dirty, at);
    if (flow == HOLT__FLOW_MOVING) holt_timer_start(&s->pump, 1);
  }
}
