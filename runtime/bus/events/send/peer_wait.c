/* peer_wait.c - a node that has restarted waits for its peers.
 *
 * The peers return one by one, and the first may bring events for the last, of which this start knows
 * nothing. A peer *returns* if its first handshake here names an earlier session, or if it is a new boot of a
 * missing node. Newcomers get nothing.
 *
 * - From the first return on, the node logs all that it accepts or emits (replay_log.c). It lists its former
 *   boots as links, so that origins go on sending (graph/formers.c). The numbers below the first one that it
 *   has seen of an origin stay open, because a peer may yet bring them.
 * - The bus lane of a returning neighbour is paused until the neighbour has told its subscriptions and
 *   groups. Then it gets its part of the log (replay.c).
 * - The wait ends when the former neighbours are back. A member cannot know its former clients, and so waits
 *   for CLIENTS_MS at least. If there are groups, the wait also outlasts the time for the last pause.
 *
 * Failures:
 * - A neighbour does not tell its subscriptions within PAUSE_MS: it gets all that it may hear.
 * - Its link breaks during the pause: the next connection is paused again.
 * - It is not back WAIT_MS after the start: the log is evicted, and the neighbour is told of that loss. */
#include "net/link/restart.h"

#include "base/bounds.h"
#include "bus/events/send/send_impl.h"
#include "net/link/role.h"

enum {
  WAIT_MS = 120000,
  CLIENTS_MS = 30000,
  PAUSE_MS = HOLT_STALLED_MS / 2, /* A paused link must not count as stalled. */
};

static const unsigned MOVES[HOLT_WAIT_OVER + 1] = {
    [HOLT_WAIT_NONE] = HOLT_TO(HOLT_WAIT_RUNNING), [HOLT_WAIT_RUNNING] = HOLT_TO(HOLT_WAIT_OVER)};

static uint64_t after_start(const struct holt_events *events, uint64_t wait_ms) {
  return events->overlay->started_ms + holt_min(wait_ms, events->buffer_timeout_ms);
}

/* --- Neighbours -------------------------------------------------------------------------------------- */

static void note_returned(const struct holt_events_link *el) {
  struct holt_set *ids = &el->events->send->restart.returned_ids;
  uint64_t id = (uint32_t)holt_graph_id(holt_link_name(el->link));
  if (!holt__is_awaiting(el->events) || holt_set_find(ids, id) >= 0) return;
  holt_set_toggle(ids, &(struct holt_set){&id, 1, 1});
}

static void pause_link(struct holt_events_link *el) {
  el->events->send->restart.paused_until_ms = holt_env_now_ms(el->events->env) + PAUSE_MS;
  holt_link_pause_bus(el->link, true);
}

static bool is_paused(const struct holt_events_link *el) {
  return el->send->replay.is_due && holt_link_is_up(el->link);
}

static void resume_link(struct holt_events_link *el) {
  holt__replay(el);
  el->send->replay.is_due = false;
  el->send->replay.offered_from = 0;
  holt_link_pause_bus(el->link, false);
  note_returned(el);
}

static void resume_all(struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (is_paused(el)) resume_link(el);
  }
}

/* Returns when the next paused link is due; UINT64_MAX if none is left. */
static uint64_t resume_ready(struct holt_events *events) {
  struct holt_log_span span = holt_events_logged(events);
  uint64_t now_ms = holt_env_now_ms(events->env);
  uint64_t next_ms = UINT64_MAX;
  uint64_t read_count = 0;
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (!is_paused(el)) continue;
    if (read_count >= HOLT_REPLAY_TURN_ENTRIES) return now_ms + 1;
    uint64_t due_ms = el->edge->neighbour.up_ms + PAUSE_MS;
    if (now_ms >= due_ms || holt_graph_has_exchanged(events->graph, &el->edge->neighbour)) {
      resume_link(el);
      read_count += span.end - span.begin;
    } else {
      next_ms = holt_min(next_ms, due_ms);
    }
  }
  return next_ms;
}

/* --- The wait ---------------------------------------------------------------------------------------- */

static void begin_wait(struct holt_events *events) {
  HOLT_MOVE(MOVES, events->send->restart.state, HOLT_WAIT_RUNNING);
  holt__origins_open_until(events->origins, UINT64_MAX);
  holt_graph_await(events->graph, true, holt_env_now_ms(events->env));
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el->edge->boot != 0) note_returned(el);
  }
}

static bool are_neighbours_back(const struct holt_events *events) {
  return holt_graph_are_neighbours_back(events->graph, &events->send->restart.returned_ids);
}

static void end_wait(struct holt_events *events) {
  uint64_t now_ms = holt_env_now_ms(events->env);
  resume_all(events);
  holt__log_evict_all(events);
  if (are_neighbours_back(events)) holt__log_free(&events->send->restart.log);
  holt_set_free(&events->send->restart.returned_ids);
  HOLT_MOVE(MOVES, events->send->restart.state, HOLT_WAIT_OVER);
  holt__origins_open_until(events->origins,
                           now_ms + HOLT_HOLE_MS); /* The last peer has yet to send its backlog. */
  /* After a close, origins keep the events of the missing nodes for the next start. */
  if (!holt_overlay_is_closed(events->overlay)) holt_graph_await(events->graph, false, now_ms);
  holt_events_tell_gap(events);
}

static uint64_t wait_end_ms(const struct holt_events *events, bool has_paused_links) {
  const struct holt_overlay *overlay = events->overlay;
  bool is_unreachable = holt_list_is_empty(&overlay->edges) && !holt_links_is_listening(overlay->links);
  if (is_unreachable) return 0; /* The timer would keep such a program alive. */
  if (has_paused_links || !are_neighbours_back(events)) return after_start(events, WAIT_MS);
  uint64_t end_ms = holt_links_is_member(overlay->links) ? after_start(events, CLIENTS_MS) : 0;
  if (!holt_graph_has_groups(events->graph)) return end_ms;
  /* This node votes for the members of groups until they have heard of the last one that has returned. */
  uint64_t heard_ms = holt_min(events->send->restart.paused_until_ms, after_start(events, WAIT_MS));
  return holt_max(end_ms, heard_ms);
}

static void review(void *arg) {
  struct holt_events *events = arg;
  uint64_t now_ms = holt_env_now_ms(events->env);
  uint64_t next_ms = resume_ready(events);
  if (holt__is_awaiting(events)) {
    uint64_t end_ms = wait_end_ms(events, next_ms != UINT64_MAX);
    if (now_ms >= end_ms)
      end_wait(events);
    else
      next_ms = holt_min(next_ms, end_ms);
  }
  if (next_ms != UINT64_MAX) holt_timer_start(&events->send->restart.timer, next_ms - now_ms);
}

void holt__peer_wait_review(struct holt_events *events) {
  if (holt_timer_is_active(&events->send->restart.timer)) holt_timer_start(&events->send->restart.timer, 0);
}

static bool may_begin(const struct holt_events *events) {
  if (events->send->restart.state != HOLT_WAIT_NONE || events->gateway.is_sparse) return false;
  if (holt_overlay_is_closed(events->overlay)) return false;
  return holt_env_now_ms(events->env) < after_start(events, WAIT_MS);
}

/* A peer that has forgotten an origin would count its evicted events as lost, even if it has had them. */
static void expire_evicted(struct holt_events *events) {
  uint64_t age_ms = holt_env_now_ms(events->env) - events->overlay->started_ms;
  if (!holt__is_awaiting(events) && age_ms > holt__origins_forget_ms(events->origins))
    holt__log_free(&events->send->restart.log);
}

static bool succeeds_missing_node(const struct holt_events_link *el) {
  struct holt_events *events = el->events;
  if (!holt__is_awaiting(events) || !el->edge->is_neighbour || el->edge->boot != 0) return false;
  uint32_t id = (uint32_t)holt_graph_id(holt_link_name(el->link));
  return holt_set_find(&events->send->restart.returned_ids, id) < 0 &&
         holt_graph_is_missing(events->graph, id);
}

void holt__peer_wait_greet(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  if (!holt_link_is_returning(el->link)) {
    if (!succeeds_missing_node(el)) return;
    el->send->replay.has_restarted = true;
  }
  if (may_begin(events)) begin_wait(events);
  expire_evicted(events);
  bool has_news = holt__is_awaiting(events) || events->send->restart.log.evicted.count > 0;
  el->send->replay.has_returned = true;
  el->send->replay.is_due = has_news && el->edge->is_neighbour;
}

void holt__peer_wait_link_up(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  if (el->send->replay.is_due || holt__is_awaiting(events)) holt_timer_start(&events->send->restart.timer, 0);
  if (!el->edge->is_neighbour) return;
  if (!el->send->replay.is_due)
    note_returned(el);
  else if (holt_overlay_is_closed(events->overlay))
    resume_link(el);
  else
    pause_link(el);
}

bool holt__has_awaited(const struct holt_events *events) {
  return events->send->restart.state != HOLT_WAIT_NONE;
}

uint64_t holt__paused_until_ms(const struct holt_events *events) {
  return events->send->restart.paused_until_ms;
}

/* --- Life -------------------------------------------------------------------------------------------- */

void holt__peer_wait_init(struct holt_events *events) {
  events->send->restart.log.span = (struct holt_log_span){.begin = 1, .end = 1};
  holt_timer_init(&events->send->restart.timer, events->env, review, events);
}

void holt__peer_wait_closing(struct holt_events *events) {
  resume_all(events);
}

void holt__peer_wait_part(struct holt_events *events) {
  if (holt__is_awaiting(events)) end_wait(events);
  holt_timer_stop(&events->send->restart.timer);
}

void holt__peer_wait_free(struct holt_events *events) {
  holt_timer_stop(&events->send->restart.timer);
  holt__log_free(&events->send->restart.log);
  holt_set_free(&events->send->restart.returned_ids);
}
