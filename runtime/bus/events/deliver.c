/* deliver.c - see deliver.h. */
#include "bus/events/deliver.h"
#include "bus/events/startup/startup.h"

inline const struct holt_match *holt__match_arrival(struct holt_events *events,
                                                    const struct holt_wire_event *wire) {
  return holt__is_starting(events) ? holt__start_arrival(events, wire) : holt__match_parsed(events, wire);
}

const struct holt_match *holt__match_held(struct holt_events *events, const struct holt_wire_event *wire) {
  return holt__is_starting(events) ? holt__start_arrival(events, wire) : holt__match(events, wire->subject);
}

inline void holt__deliver_here(struct holt_events *events, struct holt_delivery *e,
                               const struct holt_match *match) {
  holt__hand_out(events, e, match);
  if (holt__is_starting(events)) holt__start_keep(events, e, match);
}

inline void holt__deliver(struct holt_events *events, struct holt_delivery *e,
                          const struct holt_wire_event *wire, const struct holt_match *match,
                          const struct holt_wire_event *for_gateway) {
  if (holt__has_left_group(events)) holt__report_unclaimed(events, wire, match);
  if (for_gateway != NULL) holt__send_to_taps(events, e, for_gateway);
  holt__deliver_here(events, e, match);
}
