/* deliver.h - hands an arrived event to the subscriptions, and to startup/ while the script starts. The event
 * may have come by flooding, along a tree or in a repair.
 *
 * Owns: nothing.
 * Uses: core/, delivery/ and startup/. */
#ifndef HOLT_EVENTS_DELIVER_H
#define HOLT_EVENTS_DELIVER_H

#include "bus/events/delivery/delivery.h"

/* The subscriptions for the event of the last holt_events_parse. While the node starts, they first get the
 * events that have waited. Valid as holt__match. */
const struct holt_match *holt__match_arrival(struct holt_events *events, const struct holt_wire_event *wire);
/* The same for an event that has been held since it was parsed. */
const struct holt_match *holt__match_held(struct holt_events *events, const struct holt_wire_event *wire);

/* Give the event to the gateway and to the subscriptions of `match`. While the script starts, keep it for
 * later subscriptions. `for_gateway` is the event as the gateway gets it, or NULL. The caller still owes its
 * holt_event_done. */
void holt__deliver(struct holt_events *events, struct holt_delivery *e, const struct holt_wire_event *wire,
                   const struct holt_match *match, const struct holt_wire_event *for_gateway);
/* The same without the gateway, and without a gap for a group that this node has left. */
void holt__deliver_here(struct holt_events *events, struct holt_delivery *e, const struct holt_match *match);

#endif /* HOLT_EVENTS_DELIVER_H */
