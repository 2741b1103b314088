/* tick.c - the periodic work: holes close, silent origins are forgotten, neighbours get the last
 * numbers, and waiting senders get reports of progress. */
#include "bus/events/events_impl.h"
#include "bus/events/repair/repair.h"
#include "bus/events/send/send.h"
#include "bus/events/startup/startup.h"
#include "bus/events/tree/tree.h"

void holt__tick(void *arg) {
  struct holt_events *events = arg;
  uint64_t now = holt_env_now_ms(events->env);
  holt__origins_close_holes(events->origins, now);
  holt__repairs_tick(events);
  holt__exchange_flush(events);
  holt__resumption_review(events);
  holt__reconnect_review(events);
  if (holt__group_losses_watch(events)) holt__start_ticking(events);
  if (holt__progress_tick(events)) holt__start_ticking(events);
  holt_events_tell_gap(events);
  /* A timer would keep a program alive that has no links, and waits for none. */
  bool has_company = events->overlay->neighbour_count > 0 || events->gateway.match != NULL;
  bool is_crowded =
      has_company && !holt_overlay_is_closed(events->overlay) && holt__origins_prune(events->origins, now);
  bool is_news = holt__high_water_marks_tick(events, holt__tree_flooded(events));
  bool has_holes = holt__origins_next_with_holes(events->origins, NULL) != NULL;
  if (has_holes || is_news || is_crowded) holt_timer_start(&events->tick, HOLT_TICK_MS);
}
