/* previous_boot.c - whether a member that restarts knows what its former start listened to.
 *
 * Only its neighbours can tell it, and they have forgotten if they have restarted too. Until it is told, the
 * member is *blind*: any event may be one that a later subscription of its start wants (pending_events.c).
 *
 * - The first start of a member is not blind, and neither is a start without a data directory.
 * - The start after a blind one that has ended early is blind too (blind_mark.c). */
#include "bus/events/startup/startup_impl.h"

void holt_events_note_restart(struct holt_events *events) {
  events->startup->former.exists = true;
  holt__origins_set_forgotten(events->origins, true);
}

bool holt__previous_boot_is_unknown(const struct holt_events *events) {
  const struct holt_previous_boot *former = &events->startup->former;
  return former->exists && (former->was_blind || !former->is_told);
}

void holt__previous_boot_review(struct holt_events *events) {
  if (!events->startup->former.exists || events->startup->former.is_told) return;
  enum holt_restart restart = holt_graph_compare_boots(events->graph, holt_graph_self(events->graph));
  events->startup->former.is_told = restart != HOLT_RESTART_UNKNOWN;
  holt__origins_set_forgotten(events->origins, !events->startup->former.is_told);
}

void holt__previous_boot_note_blind(struct holt_events *events) {
  events->startup->former.was_blind = true;
}

void holt__previous_boot_forget(struct holt_events *events) {
  if (events->startup->on_checkpoint_used != NULL)
    events->startup->on_checkpoint_used(events->startup->checkpoint_arg);
}
