/* origin_access.c - calls of origins/ that take the context and its clock. */
#include "bus/events/core/core.h"

struct holt_origin *holt_events_find_origin(const struct holt_events *events, uint64_t boot) {
  return holt__origins_find(events->origins, boot);
}

struct holt_origin *holt_events_origin(struct holt_events *events, uint64_t boot, struct holt_buf name) {
  return holt__origins_get(events->origins, boot, name, holt_env_now_ms(events->env));
}

struct holt_origin *holt_events_next_origin(const struct holt_events *events,
                                            const struct holt_origin *origin) {
  return holt__origins_used_before(events->origins, origin);
}

void holt_events_keep_origins(struct holt_events *events, uint64_t until_ms) {
  holt__origins_keep_until(events->origins, until_ms);
}

struct holt_origin *holt__origin_over(struct holt_events_link *el, uint64_t boot, struct holt_buf name) {
  struct holt_origin *origin = holt_events_origin(el->events, boot, name);
  holt__origin_add_carrier(origin, el->slot);
  holt__start_ticking(el->events);
  return origin;
}
