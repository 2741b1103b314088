/* high_water_marks.c - neighbours are told the last number of each origin, so that they notice a lost end.
 *
 * `flooded` is the last own number that flooding has reached: a tree may be ahead of it. */
#include <limits.h>

#include "bus/events/send/send_impl.h"

#define LAST_MS          1000 /* neighbours are told the last numbers this often */
#define NEWCOMER_ORIGINS 16   /* a new link is told of so many latest origins, departed or not */
#define RANGE_BYTES      25   /* A range takes so much of a message, besides the name of its origin. */

static void add_last(struct holt_events_link *el, struct holt_summaries *list, uint64_t boot,
                     const char *name, uint64_t number) {
  if (number == 0 || boot == holt_link_boot(el->link)) return;
  holt_summaries_append(
      list,
      &(struct holt_summary){.range = holt_range_of(boot, holt_buf_text(name), number), .has_drops = true});
  if (list->count == HOLT_SUMMARIES_MAX) holt__pending_summaries_write(el, list, HOLT_WIRE_LAST);
}

/* Of the origins that have not changed since `change`, a newcomer hears only of those in the graph. */
static void add_known(struct holt_events_link *el, struct holt_summaries *list, uint64_t change) {
  for (const struct holt_vertex *vertex = NULL;
       (vertex = holt_graph_next(el->events->graph, vertex)) != NULL;) {
    const struct holt_origin *origin = holt_events_find_origin(el->events, vertex->boot);
    if (origin != NULL && origin->change <= change)
      add_last(el, list, origin->boot, origin->name, origin->highest);
  }
}

/* May last numbers be told to this link now, and is there anything new to tell? */
static bool lacks_last(const struct holt_events_link *el, uint64_t flooded) {
  struct holt_events *events = el->events;
  return (el->send->passed.count > 0 ||
          (el->send->told_changes < holt__origins_changes(events->origins) && !events->gateway.is_sparse) ||
          el->send->told_sequence < flooded) &&
         holt_link_is_up(el->link);
}

static void tell_last(struct holt_events_link *el, uint64_t flooded) {
  struct holt_events *events = el->events;
  holt__pending_summaries_tell_withheld(el);
  if (!lacks_last(el, flooded) || holt_link_is_stalled(el->link, HOLT_LANE_BUS)) return;
  holt__pending_summaries_tell(el);
  struct holt_summaries list = {0};
  if (el->send->told_sequence < flooded) add_last(el, &list, events->boot, events->overlay->name, flooded);
  bool is_newcomer = !el->send->backlog.was_down && !el->send->replay.has_returned && !el->was_elsewhere;
  unsigned left = el->send->told_changes == 0 && is_newcomer ? NEWCOMER_ORIGINS : UINT_MAX;
  for (const struct holt_origin *origin = NULL;
       (origin = holt__origins_changed_before(events->origins, origin)) != NULL;) {
    if (origin->change <= el->send->told_changes || events->gateway.is_sparse) break;
    if (left-- == 0) {
      add_known(el, &list, origin->change);
      el->send->spared_changes = origin->change;
      break;
    }
    add_last(el, &list, origin->boot, origin->name, origin->highest);
  }
  el->send->told_changes = holt__origins_changes(events->origins);
  el->send->told_sequence = flooded;
  holt__pending_summaries_write(el, &list, HOLT_WIRE_LAST);
  holt_summaries_free(&list);
}

/* Tell every link what the last number of each origin is that has changed: it goes behind their events, so
 * that a neighbour notices when the last ones got lost. */
static void tell_last_to_all(struct holt_events *events, uint64_t flooded) {
  holt__pending_summaries_settle(events);
  HOLT_LIST_EACH(&events->links, node, next)
    tell_last(HOLT_CONTAINER(node, struct holt_events_link, node), flooded);
  events->send->told_ms = holt_env_now_ms(events->env);
}

void holt__high_water_marks_link_up(struct holt_events_link *el, uint64_t flooded) {
  if (!el->was_elsewhere || holt_link_is_resumed(el->link)) return;
  holt__pending_summaries_settle(el->events);
  tell_last(el, flooded);
}

static bool has_news(struct holt_events *events, uint64_t flooded) {
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (lacks_last(el, flooded) || (el->send->withheld.count > 0 && holt_link_is_up(el->link))) return true;
  }
  return false;
}

bool holt__high_water_marks_tick(struct holt_events *events, uint64_t flooded) {
  bool is_news = !holt_list_is_empty(&events->send->runs.all) || has_news(events, flooded);
  if (is_news && holt_env_now_ms(events->env) - events->send->told_ms >= LAST_MS)
    tell_last_to_all(events, flooded);
  return is_news;
}

size_t holt__high_water_marks_catch_up(struct holt_events_link *el, size_t bytes_max) {
  const struct holt_origins *origins = el->events->origins;
  const struct holt_origin *origin = NULL;
  struct holt_summaries list = {0};
  size_t bytes = 0;
  if (el->send->spared_changes == 0 || holt_link_is_stalled(el->link, HOLT_LANE_BUS)) return 0;
  while ((origin = holt__origins_changed_before(origins, origin)) != NULL && bytes < bytes_max) {
    if (origin->change > el->send->spared_changes) continue;
    add_last(el, &list, origin->boot, origin->name, origin->highest);
    bytes += RANGE_BYTES + strlen(origin->name);
  }
  el->send->spared_changes = origin != NULL ? origin->change : 0;
  holt__pending_summaries_write(el, &list, HOLT_WIRE_LAST);
  holt_summaries_free(&list);
  return bytes;
}

void holt__high_water_marks_reset(struct holt_events_link *el) {
  el->send->spared_changes = 0;
  el->send->told_changes = 0;
  el->send->told_sequence = 0;
}
