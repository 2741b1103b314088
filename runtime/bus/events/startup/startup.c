/* startup.c - creates and frees the state of this module, and its part of each link. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/events/startup/startup_impl.h"

void holt__startup_init(struct holt_events *events) {
  events->startup = holt_alloc(sizeof *events->startup);
  holt__inheritance_init(events);
  holt_list_init(&events->startup->store.records);
  holt_list_init(&events->startup->lost_hubs);
  holt_list_init(&events->startup->resumption.waiters);
}

void holt__startup_free(struct holt_events *events) {
  holt__start_free(events);
  holt__resumption_wake(events);
  holt__store_free(&events->startup->store);
  holt__subscription_counts_free(events);
  holt_map_free(&events->startup->unresumed_boots);
  holt__survey_free(events);
  holt__inheritance_free(events);
  free(events->startup);
}

size_t holt__startup_link_bytes(void) {
  return sizeof(struct holt_startup_link);
}
