/* gap_policy.c - a hole has closed without its events: whether that is a gap of this node, a warning, or
 * nothing. */
#include "bus/events/events_impl.h"
#include "bus/events/send/send.h"

/* A restarted node gets what its former start has not acknowledged, with holes where that start has. It has
 * no checkpoint that explains these holes, because it has no listeners. */
static bool concerns_former_start(const struct holt_events *events, const struct holt_origin *origin) {
  if (holt__has_listened(events)) return false;
  if (strcmp(origin->name, events->overlay->name) == 0) return true;
  if (holt__is_starting(events)) return false; /* Its script may be about to subscribe. */
  bool is_leaf = events->overlay->neighbour_count == 1;
  bool was_in_first_backlog = is_leaf && holt__came_with_first_link(events, origin->first_ms, HOLT_TICK_MS);
  if (!holt__has_awaited(events) && !was_in_first_backlog) return false;
  return holt_env_now_ms(events->env) < origin->first_ms + 2 * (uint64_t)HOLT_HOLE_MS;
}

void holt__on_gap(void *arg, const struct holt_origin *origin, struct holt_span span, uint64_t count) {
  struct holt_events *events = arg;
  struct holt_wire_range range = holt_range_of(origin->boot, holt_buf_text(origin->name), span.from);
  range.to = span.to;
  if (events->gateway.on_gap != NULL) events->gateway.on_gap(events->gateway_arg, &range, count);
  if (concerns_former_start(events, origin)) return;
  if (events->gateway.on_gap == NULL || holt__next_sub(events, NULL) != NULL)
    holt_events_note_gap(events, origin->boot, holt_buf_text(origin->name), count);
}

/* A newcomer is told the last numbers at once. Later ones were emitted while it was there to hear them. */
void holt__on_unheard(void *arg, const struct holt_origin *origin, struct holt_span span, uint64_t count) {
  struct holt_events *events = arg;
  const struct holt_vertex *vertex = holt_graph_find(events->graph, origin->boot);
  (void)span;
  if (vertex == NULL || vertex->lsa[HOLT_LSA_INTEREST].version == 0) return;
  if (origin->first_ms < vertex->lsa[HOLT_LSA_INTEREST].first_ms + HOLT_HOLE_MS) return;
  bool has_listeners = holt_graph_has_interest(holt_graph_self(events->graph));
  if (has_listeners) holt_events_warn_of_unheard(events, origin->name, count);
}
