/* receive.c - events that arrive.
 *
 * - A new event is put into the buffer of every other link that wants it, and handed to its subscriptions.
 * - An event that was seen before, or is this node's own, is acknowledged and forgotten.
 * - An event that is too old counts as dropped on its way.
 * - An event that the neighbour may not emit is ignored. It may come another way. If not, its missing number
 *   tells, unless no node listens to it. */
#include "base/cold.h"
#include "bus/events/deliver.h"
#include "bus/events/events_impl.h"
#include "bus/events/repair/repair.h"
#include "bus/events/send/send.h"
#include "bus/events/tree/tree.h"

inline struct holt_origin *holt_events_screen(struct holt_events *events, struct holt_edge *from,
                                              const struct holt_link_message *message,
                                              struct holt_wire_event *wire) {
  events->stats.received++;
  if (!holt_events_parse(events, message->body, wire)) return NULL;
  if (wire->boot == events->boot) {
    events->stats.duplicates++;
    return NULL;
  }
  if (!from->is_neighbour && wire->boot != from->boot) return NULL;
  if (!holt_link_may(from->link, HOLT_MAY_EMIT, (const char *)wire->subject.data, wire->subject.len)) {
    /* A neighbour passes on whatever it hears, so only its own events are a breach. */
    if (wire->boot == from->boot)
      holt_edge_deny(from, HOLT_MAY_EMIT, wire->subject);
    else
      holt__receive_forbidden(holt__link_at(from), wire);
    return NULL;
  }
  if (message->age_ms > events->buffer_timeout_ms || wire->hops == UINT8_MAX) {
    holt__receive_expired(events, from, wire);
    return NULL;
  }
  return holt__origin_over(holt__link_at(from), wire->boot, wire->origin);
}

enum holt_seen holt_events_see(struct holt_events *events, struct holt_origin *origin, uint64_t number) {
  enum holt_seen seen = holt__origin_see(events->origins, origin, number, holt_env_now_ms(events->env));
  return seen == HOLT_SEEN_REPAIRED ? HOLT_SEEN_DUPLICATE : seen;
}

static HOLT_COLD void log_and_spread(struct holt_events *events, struct holt_delivery *e,
                                     const struct holt_wire_event *wire, bool is_heard_here,
                                     bool is_passed_on) {
  struct holt_msg *logged = holt__log_arrival(events, e, is_heard_here);
  if (is_passed_on)
    holt__spread(events, holt_overlay_match(events->overlay, wire->subject), wire, logged, e, false);
}

inline bool holt_events_accept(struct holt_events *events, struct holt_edge *from,
                               const struct holt_link_message *message, const struct holt_wire_event *wire,
                               struct holt_origin *origin, enum holt_seen seen) {
  bool is_repeated = seen == HOLT_SEEN_DUPLICATE;
  if (is_repeated && (events->gateway.takes == NULL || wire->choices.len == 0)) {
    holt__trace_link(events, HOLT_STEP_DUPLICATE, wire->boot, wire->sequence, from->link);
    events->stats.duplicates++;
    bool is_stopping = events->overlay->phase >= HOLT_PHASE_WITHDRAWN;
    return is_stopping && holt__shutdown_leave_to_origin(events, from, message->number, wire);
  }
  bool is_starting = holt__is_starting(events);
  const struct holt_match *match = holt__match_arrival(events, wire);
  holt__trace(events, HOLT_STEP_RECEIVED, wire);
  if (match->count == 0) holt__trace(events, HOLT_STEP_UNHEARD, wire);
  static const struct holt_match none = {0};
  if (wire->sequence <= origin->handled_before) match = &none;
  if (origin->taken_count > 0 || seen == HOLT_SEEN_REPAIRED) {
    seen = seen == HOLT_SEEN_REPAIRED ? HOLT_SEEN_DUPLICATE
                                      : holt__origin_beside_tree(origin, wire->sequence, seen);
    events->stats.duplicates += seen == HOLT_SEEN_DUPLICATE;
    if (seen == HOLT_SEEN_DUPLICATE) match = &none; /* it is still new to the other links */
  }
  bool may_be_unclaimed = holt__has_left_group(events) && match != &none;
  bool is_passed_on = events->overlay->neighbour_count > (size_t)from->is_neighbour;
  /* An old buffer may bring an event that the former start has given to the clients. */
  bool is_outdated = match == &none && origin->is_continued && wire->sequence < origin->delivered;
  bool is_tapped = holt__is_tapped(events, wire) && seen != HOLT_SEEN_DUPLICATE && !is_outdated;
  bool is_for_us = match->count > 0 || is_tapped || is_starting || may_be_unclaimed;
  if (!is_for_us && !is_passed_on && !holt__is_awaiting(events)) return false;
  struct holt_delivery *e = holt__delivery_new(events, from, message, wire);
  if (e == NULL) return false; /* memory is out: the next event shows the hole */
  e->event.late = seen != HOLT_SEEN_NEW;
  e->is_repeated = is_repeated;
  if (is_passed_on && wire->choices.len > 0) holt__report_barred(events, from, wire);
  if (holt__is_awaiting(events))
    log_and_spread(events, e, wire, match->count > 0 || is_starting, is_passed_on);
  else if (is_passed_on)
    holt__spread(events, holt_overlay_match(events->overlay, wire->subject), wire, e->msg, e, false);
  if (is_for_us && match != &none && holt__awaits_repair(events, origin, e)) return true;
  if (is_for_us && match != &none)
    holt__deliver(events, e, wire, match, is_tapped ? wire : NULL);
  else if (is_tapped)
    holt__send_to_taps(events, e, wire);
  holt_event_done(&e->event);
  return true;
}

bool holt_events_accept_here(struct holt_events *events, struct holt_edge *from,
                             const struct holt_link_message *message, const struct holt_wire_event *wire,
                             struct holt_origin *origin) {
  enum holt_seen seen = holt_events_see(events, origin, wire->sequence);
  if (seen == HOLT_SEEN_DUPLICATE || wire->sequence <= origin->handled_before) return false;
  const struct holt_match *match = holt__match_arrival(events, wire);
  struct holt_delivery *e = holt__delivery_new(events, from, message, wire);
  if (e == NULL) return false;
  e->event.late = wire->sequence < origin->delivered;
  e->skips_groups = true;
  holt__origin_note_delivered(origin, wire->sequence);
  holt__trace(events, HOLT_STEP_RECEIVED, wire);
  holt__deliver_here(events, e, match);
  holt_event_done(&e->event);
  return true;
}

static bool on_event(struct holt_events *events, struct holt_edge *from,
                     const struct holt_link_message *message) {
  struct holt_wire_event wire;
  struct holt_origin *origin = holt_events_screen(events, from, message, &wire);
  if (origin == NULL) return false;
  if (events->gateway.on_arrival != NULL)
    events->gateway.on_arrival(events->gateway_arg, origin, wire.sequence, message->age_ms);
  enum holt_seen seen =
      holt__origin_see(events->origins, origin, wire.sequence, holt_env_now_ms(events->env));
  return holt_events_accept(events, from, message, &wire, origin, seen);
}

void holt_events_hear(struct holt_events *events, struct holt_edge *from,
                      const struct holt_link_message *message) {
  bool is_taken = false;
  if (events->overlay->phase == HOLT_PHASE_SEALED) return;
  if (message->type == HOLT_WIRE_EVENT) {
    is_taken = on_event(events, from, message);
  } else if (holt_wire_is_of_tree(message->type)) {
    is_taken = from->is_neighbour && holt__graft_hear(holt__link_at(from), message);
  } else if (message->type == HOLT_WIRE_DENIED) {
    holt_link_on_denied(from->link, events->overlay->name, message->body);
  } else {
    holt__receive_summaries(holt__link_at(from), message);
  }
  if (!is_taken) holt_link_consume(from->link, HOLT_LANE_BUS, message->number);
  holt_events_tell_gap(events);
}
