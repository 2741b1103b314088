/* former.c - whether a member that restarts knows what its former start listened to.
 *
 * Only its neighbours can tell it, and they have forgotten if they have restarted too. Until it is told, the
 * member is *blind*: any event may be one that a later subscription of its start wants (start.c).
 *
 * - The first start of a member is not blind, and neither is a start without a data directory.
 * - A blind start that ends early has not made all its subscriptions, so what its neighbours remember is
 *   incomplete. Its checkpoint says so, and the next start is blind too. */
#include "events/events_impl.h"

void holt_events_note_restart(struct holt_events *events) {
  events->former.exists = true;
  events->origins.is_forgotten = true;
}

bool holt__former_is_unknown(const struct holt_events *events) {
  const struct holt_former *former = &events->former;
  return former->exists && (former->was_blind || !former->is_told);
}

void holt__former_review(struct holt_events *events) {
  if (!events->former.exists || events->former.is_told) return;
  enum holt_restart restart = holt_graph_compare_boots(events->graph, holt_graph_self(events->graph));
  events->former.is_told = restart != HOLT_RESTART_UNKNOWN;
  events->origins.is_forgotten = !events->former.is_told;
}
