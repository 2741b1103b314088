/* claims.c - which missing events this node is entitled to. Newcomers and new subscriptions get no history.
 *
 * A hole behind a number that this node or its former start has seen is certainly its own. The numbers before
 * that are *unsure*. For these the node claims only the events from the time when it knew of the origin's
 * name, or when its former start closed. */
#include "bus/events/repair/repair_impl.h"
#include "bus/events/startup/startup.h"

enum {
  NEWCOMER_MS = 1500,   /* In this time after two nodes have met, each hears the last number of the other. */
  NAMESAKES_MAX = 1024, /* So many of the latest origins are searched for a former boot of an origin. */
};

/* Whether this node has only just met the origin, although none of its own links was down. */
static bool is_newcomer(const struct holt_events *events, const struct holt_origin *origin) {
  if (holt__inheritance_may_lack(events, origin)) return false;
  bool has_relinked = holt__has_relinked(events, NEWCOMER_MS);
  if (has_relinked && holt__came_with_last_link(events, origin->first_ms, HOLT_HOLE_MS)) return false;
  return origin->first_ms < origin->known_ms + NEWCOMER_MS;
}

bool holt__claims_hole(const struct holt_events *events, const struct holt_origin *origin,
                       const struct holt_hole *hole) {
  if (!holt__hole_is_repairable(origin, hole)) return false;
  if (holt_env_now_ms(events->env) >= hole->since_ms + HOLT_HOLE_MS) return false;
  if (!holt__hole_is_unsure(origin, hole)) return true;
  if (strcmp(origin->name, events->overlay->name) == 0) return false; /* No node hears its own events. */
  return holt__has_listened(events) && !is_newcomer(events, origin);
}

uint64_t holt__first_claimed(const struct holt_events *events, const struct holt_origin *origin,
                             uint64_t after) {
  after = holt_max(after, holt_max(origin->delivered, origin->handled_before));
  for (size_t at = holt__hole_at(origin, after); at < origin->hole_count; at++) {
    const struct holt_hole *hole = &origin->holes[at];
    if (hole->to > after && holt__claims_hole(events, origin, hole)) return holt_max(hole->from, after + 1);
  }
  return UINT64_MAX;
}

void holt__claims_prepare(const struct holt_events *events, struct holt_origin *origin) {
  if (origin->known_ms != 0) return;
  const struct holt_vertex *vertex = holt_graph_find(events->graph, origin->boot);
  const struct holt_origin *other = holt_events_next_origin(events, NULL);
  uint64_t since_ms = origin->first_ms;
  if (vertex != NULL && vertex->lsa[HOLT_LSA_INTEREST].version != 0)
    since_ms = holt_min(since_ms, vertex->lsa[HOLT_LSA_INTEREST].first_ms);
  for (size_t i = 0; other != NULL && i < NAMESAKES_MAX; i++) {
    if (strcmp(other->name, origin->name) == 0) since_ms = holt_min(since_ms, other->first_ms);
    other = holt_events_next_origin(events, other);
  }
  origin->known_ms = since_ms;
}

uint64_t holt__claim_age_ms(const struct holt_events *events, const struct holt_origin *origin) {
  if (holt__inheritance_may_lack(events, origin)) return holt__inheritance_age_ms(events);
  return holt_env_now_ms(events->env) - origin->known_ms;
}

/* The subscriptions of a start that continues a checkpoint succeed those of the former start. */
static bool is_newer(const struct holt_events *events, uint64_t made_ms,
                     const struct holt_repair_item *item) {
  if (holt__start_includes(events, made_ms) && holt__inheritance_covers(events, item->wire.subject))
    return false;
  return holt_env_now_ms(events->env) - made_ms <= item->age_ms;
}

bool holt__is_unwanted_history(struct holt_events *events, const struct holt_repair_item *item) {
  if (!holt__is_starting(events) || !holt__inheritance_is_taken(events)) return false;
  /* This start may claim an event that is newer than itself, or that a former subscription matches. */
  if (!is_newer(events, events->overlay->started_ms, item)) return false;
  return holt__match(events, item->wire.subject)->count == 0 && !holt__is_tapped(events, &item->wire);
}

bool holt__predates_listener(struct holt_events *events, const struct holt_repair_item *item) {
  struct holt_buf subject = item->wire.subject;
  const struct holt_match *match = holt__match(events, subject);
  if (holt__is_starting(events) && is_newer(events, events->overlay->started_ms, item)) return true;
  if (match->count > 0 && is_newer(events, match->subs[match->count - 1]->made_ms, item)) return true;
  uint64_t tapped_ms;
  if (!holt__has_taps(events)) return false;
  if (!events->gateway.listens(events->gateway_arg, subject, &tapped_ms)) return false;
  return is_newer(events, tapped_ms, item);
}
