/* last.c - the tick: holes close, silent origins are forgotten, and neighbours are told the last numbers. */
#include <limits.h>

#include "events/events_impl.h"

#define PRUNE_MS         1000
#define NEWCOMER_ORIGINS 16 /* a new link is told of so many latest origins, departed or not */

/* Last numbers for one link, gathered into messages of bounded size. */
struct telling {
  struct holt_events *events;
  struct holt_edge *edge;
  struct holt_writer body;
  unsigned count;
};

static void send_last(struct telling *t) {
  if (t->count > 0)
    holt_edge_send(t->edge, HOLT_LANE_BUS, HOLT_WIRE_LAST, holt_buf(t->body.data, t->body.len));
  t->body.len = t->count = 0;
}

static void add_last(struct telling *t, uint64_t boot, const char *name, uint64_t number) {
  if (number == 0 || boot == holt_link_boot(t->edge->link)) return;
  struct holt_wire_range range = holt_range_of(boot, holt_buf_text(name), number);
  holt_wire_range_write(&t->body, &range);
  if (++t->count == HOLT_WIRE_RANGE_MAX) send_last(t);
}

/* Of the origins that have not changed since `change`, a newcomer hears only of those still there. */
static void add_reachable(struct telling *t, uint64_t change) {
  for (const struct holt_vertex *vertex = NULL;
       (vertex = holt_graph_next(t->events->graph, vertex)) != NULL;) {
    const struct holt_origin *origin = holt_map_get(&t->events->origins.by_boot, vertex->boot);
    if (vertex->way[HOLT_VIEW_ROUTES].hops > 0 && origin != NULL && origin->change <= change)
      add_last(t, origin->boot, origin->name, origin->highest);
  }
}

/* May last numbers be told to this link now, and is there anything new to tell? */
static bool lacks_last(struct holt_events *events, const struct holt_events_link *el) {
  return (el->passed.count > 0 ||
          (el->told_changes < events->origins.changes && !events->origins.is_sparse) ||
          el->told_sequence < holt__tree_flooded(events)) &&
         holt_link_is_up(el->link);
}

static void tell_last(struct holt_events *events, struct holt_events_link *el) {
  holt__border_tell(el);
  if (!lacks_last(events, el) || holt_link_is_stalled(el->link, HOLT_LANE_BUS)) return;
  holt__unsent_tell(events, el);
  struct telling t = {.events = events, .edge = el->edge};
  uint64_t flooded = holt__tree_flooded(events);
  if (el->told_sequence < flooded) add_last(&t, events->boot, events->name, flooded);
  unsigned left = el->told_changes == 0 && !el->backlog.was_down ? NEWCOMER_ORIGINS : UINT_MAX;
  for (struct holt_list *node = events->origins.changed.prev; node != &events->origins.changed;
       node = node->prev) {
    struct holt_origin *origin = HOLT_CONTAINER(node, struct holt_origin, changed);
    if (origin->change <= el->told_changes || events->origins.is_sparse) break;
    if (left-- == 0) {
      add_reachable(&t, origin->change);
      break;
    }
    add_last(&t, origin->boot, origin->name, origin->highest);
  }
  el->told_changes = events->origins.changes;
  el->told_sequence = flooded;
  send_last(&t);
  holt_writer_free(&t.body);
}

/* Tell every link what the last number of each origin is that has changed: it goes behind their events, so
 * that a neighbour notices when the last ones got lost. */
static void tell_last_to_all(struct holt_events *events) {
  holt__unsent_settle(events);
  HOLT_LIST_EACH(&events->links, node, next)
  tell_last(events, HOLT_CONTAINER(node, struct holt_events_link, node));
  events->told_ms = holt_env_now_ms(events->env);
}

static bool has_news(struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (lacks_last(events, el) || holt__border_has_news(el)) return true;
  }
  return false;
}

/* A timer would keep a program alive that has no links, and waits for none. */
static void prune_later(struct holt_events *events) {
  bool has_company = events->overlay->neighbour_count > 0 || events->gateway.match != NULL;
  if (has_company && !holt_overlay_is_closed(events->overlay) && !holt_timer_is_active(&events->prune))
    holt_timer_start(&events->prune, PRUNE_MS);
}

static void on_prune(void *arg) {
  struct holt_events *events = arg;
  if (holt__origins_prune(&events->origins, holt_env_now_ms(events->env))) prune_later(events);
}

static void on_tick(void *arg) {
  struct holt_events *events = arg;
  uint64_t now = holt_env_now_ms(events->env);
  holt__origins_close_holes(&events->origins, now);
  if (holt__orphans_watch(events)) holt__start_ticking(events);
  holt_events_tell_gap(events);
  if (events->origins.by_boot.count > HOLT_ORIGINS_KEPT) prune_later(events);
  bool is_news = !holt_list_is_empty(&events->runs.all) || has_news(events);
  if (is_news && now - events->told_ms >= HOLT_LAST_MS) tell_last_to_all(events);
  if (events->origins.hole_count > 0 || is_news) holt_timer_start(&events->tick, HOLT_TICK_MS);
}

void holt__tick_init(struct holt_events *events) {
  holt_timer_init(&events->tick, events->env, on_tick, events);
  holt_timer_init(&events->prune, events->env, on_prune, events);
}
