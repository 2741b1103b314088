/* high_water_marks.c - the tick: holes close, silent origins are forgotten, and neighbours are told the last
 * numbers. */
#include <limits.h>

#include "bus/events/events_impl.h"
#include "bus/events/repair/repair.h"

#define LAST_MS          1000 /* neighbours are told the last numbers this often */
#define NEWCOMER_ORIGINS 16   /* a new link is told of so many latest origins, departed or not */

static void add_last(struct holt_events_link *el, struct holt_summaries *list, uint64_t boot,
                     const char *name, uint64_t number) {
  if (number == 0 || boot == holt_link_boot(el->link)) return;
  holt_summaries_append(
      list,
      &(struct holt_summary){.range = holt_range_of(boot, holt_buf_text(name), number), .has_drops = true});
  if (list->count == HOLT_SUMMARIES_MAX) holt__unsent_write(el, list, HOLT_WIRE_LAST);
}

/* Of the origins that have not changed since `change`, a newcomer hears only of those still there. */
static void add_reachable(struct holt_events_link *el, struct holt_summaries *list, uint64_t change) {
  for (const struct holt_vertex *vertex = NULL;
       (vertex = holt_graph_next(el->events->graph, vertex)) != NULL;) {
    const struct holt_origin *origin = holt_events_find_origin(el->events, vertex->boot);
    if (vertex->way[HOLT_VIEW_ROUTES].hops > 0 && origin != NULL && origin->change <= change)
      add_last(el, list, origin->boot, origin->name, origin->highest);
  }
}

/* May last numbers be told to this link now, and is there anything new to tell? */
static bool lacks_last(const struct holt_events_link *el) {
  struct holt_events *events = el->events;
  return (el->passed.count > 0 ||
          (el->told_changes < holt__origins_changes(events->origins) && !events->gateway.is_sparse) ||
          el->told_sequence < holt__tree_flooded(events)) &&
         holt_link_is_up(el->link);
}

static void tell_last(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  holt__unsent_tell_withheld(el);
  if (!lacks_last(el) || holt_link_is_stalled(el->link, HOLT_LANE_BUS)) return;
  holt__unsent_tell(el);
  struct holt_summaries list = {0};
  uint64_t flooded = holt__tree_flooded(events);
  if (el->told_sequence < flooded) add_last(el, &list, events->boot, events->overlay->name, flooded);
  bool is_newcomer = !el->backlog.was_down && !el->replay.has_returned && !el->was_elsewhere;
  unsigned left = el->told_changes == 0 && is_newcomer ? NEWCOMER_ORIGINS : UINT_MAX;
  for (const struct holt_origin *origin = NULL;
       (origin = holt__origins_changed_before(events->origins, origin)) != NULL;) {
    if (origin->change <= el->told_changes || events->gateway.is_sparse) break;
    if (left-- == 0) {
      add_reachable(el, &list, origin->change);
      break;
    }
    add_last(el, &list, origin->boot, origin->name, origin->highest);
  }
  el->told_changes = holt__origins_changes(events->origins);
  el->told_sequence = flooded;
  holt__unsent_write(el, &list, HOLT_WIRE_LAST);
  holt_summaries_free(&list);
}

/* Tell every link what the last number of each origin is that has changed: it goes behind their events, so
 * that a neighbour notices when the last ones got lost. */
static void tell_last_to_all(struct holt_events *events) {
  holt__unsent_settle(events);
  HOLT_LIST_EACH(&events->links, node, next) tell_last(HOLT_CONTAINER(node, struct holt_events_link, node));
  events->told_ms = holt_env_now_ms(events->env);
}

void holt__last_link_up(struct holt_events_link *el) {
  if (!el->was_elsewhere || holt_link_is_resumed(el->link)) return;
  holt__unsent_settle(el->events);
  tell_last(el);
}

static bool has_news(struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (lacks_last(el) || (el->withheld.count > 0 && holt_link_is_up(el->link))) return true;
  }
  return false;
}

void holt__tick(void *arg) {
  struct holt_events *events = arg;
  uint64_t now = holt_env_now_ms(events->env);
  holt__origins_close_holes(events->origins, now);
  holt__repairs_tick(events);
  holt__registry_flush(events);
  holt__backlog_review(events);
  if (holt__orphans_watch(events)) holt__start_ticking(events);
  holt_events_tell_gap(events);
  /* A timer would keep a program alive that has no links, and waits for none. */
  bool has_company = events->overlay->neighbour_count > 0 || events->gateway.match != NULL;
  bool is_crowded =
      has_company && !holt_overlay_is_closed(events->overlay) && holt__origins_prune(events->origins, now);
  bool is_news = !holt_list_is_empty(&events->runs.all) || has_news(events);
  if (is_news && now - events->told_ms >= LAST_MS) tell_last_to_all(events);
  bool has_holes = holt__origins_next_with_holes(events->origins, NULL) != NULL;
  if (has_holes || is_news || is_crowded) holt_timer_start(&events->tick, HOLT_TICK_MS);
}
