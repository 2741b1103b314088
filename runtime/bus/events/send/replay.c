/* replay.c - a neighbour that has returned to a restarted node gets its part of the log.
 *
 * - It gets the events that it may hear, and that it or a node behind it listens to. The other numbers go as
 *   summaries, each in its place.
 * - The buffer of its link may have the end of the log already, and has written none of it. The replay takes
 *   the place of these copies, so that the order holds.
 * - An event that was evicted, is too old or is too large goes as a summary with drops. */
#include "base/rand.h"
#include "bus/events/send/send_impl.h"
#include "net/link/outage.h"

/* --- The copies in the buffer ------------------------------------------------------------------------ */

struct copies {
  struct holt_map events; /* the events of the log, by key_of */
  uint64_t since_ms;      /* Summaries from this time on are about the entries of the log. */
};

static uint64_t key_of(const struct holt_msg *event) {
  return holt_hash_u64(event->tag[0]) + event->tag[1];
}

static bool is_copy(void *arg, const struct holt_msg *msg) {
  const struct copies *copies = arg;
  if (msg->type == HOLT_WIRE_EVENT) return holt_map_get(&copies->events, key_of(msg)) != NULL;
  if (msg->type == HOLT_WIRE_DROPPED) return msg->born_ms >= copies->since_ms;
  return msg->type == HOLT_WIRE_LAST;
}

static void remove_copies(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  const struct holt_restart_log *log = &events->send->restart.log;
  if (log->span.begin == log->span.end) return;
  struct copies copies = {.since_ms = holt__log_entry(log, log->span.begin)->logged_ms};
  bool has_events = holt_link_has_events(el->link);
  for (uint64_t position = log->span.begin; has_events && position < log->span.end; position++) {
    struct holt_msg *event = holt_events_logged_at(events, position);
    if (event != NULL) holt_map_set(&copies.events, key_of(event), event);
  }
  holt__pending_summaries_settle(events);
  holt__pending_summaries_tell(el);
  holt_link_withhold(el->link, is_copy, &copies);
  holt_map_free(&copies.events);
  el->send->told_changes = 0;
  el->send->told_sequence = 0;
}

/* --- The log ----------------------------------------------------------------------------------------- */

static void send_summary(void *arg, const struct holt_summary *summary) {
  struct holt_events_link *el = arg;
  if (el->send->passed.count == HOLT_SUMMARIES_MAX) holt__pending_summaries_tell(el);
  holt__pending_summaries_pass_over(el, summary);
}

static void send_as_lost(struct holt_events_link *el, struct holt_wire_range range) {
  send_summary(el, &(struct holt_summary){.range = range, .has_drops = true});
}

static void send_as_unwanted(struct holt_events_link *el, struct holt_wire_range range) {
  send_summary(el, &(struct holt_summary){.range = range, .audience = el->edge->neighbour.audience});
}

static void send_evicted(struct holt_events_link *el, const struct holt_interest *interest) {
  bool has_listeners = interest->is_unknown || interest->keys.count > 0;
  uint64_t boot;
  void *value;
  for (size_t cursor = 0; holt_map_next(&el->events->send->restart.log.evicted, &cursor, &boot, &value);) {
    const struct holt_wire_range *range = value;
    if (has_listeners)
      send_as_lost(el, *range);
    else
      send_as_unwanted(el, *range);
  }
}

static bool can_carry(const struct holt_edge *to, const struct holt_msg *event) {
  uint64_t age_ms = holt_env_now_ms(to->overlay->env) - event->born_ms;
  if (age_ms >= to->overlay->buffer_timeout_ms) return false;
  return event->len <= to->frame_max || holt_msg_bare_len(event) <= to->frame_max;
}

/* A new boot of the neighbour would not know that its former boot has had such an event. */
static bool was_passed_on_before(const struct holt_events *events, const struct holt_wire_event *wire) {
  const struct holt_origin *origin = holt_events_find_origin(events, wire->boot);
  return origin != NULL && wire->sequence <= origin->arrived_before;
}

static void send_event(struct holt_events_link *el, const struct holt_interest *interest, uint64_t position) {
  const struct holt_msg *msg = holt_events_logged_at(el->events, position);
  struct holt_wire_event wire = holt__event_read(msg);
  struct holt_wire_range range = holt_range_of(wire.boot, wire.origin, wire.sequence);
  if (wire.boot == holt_link_boot(el->link)) return;
  if (el->send->replay.has_restarted && was_passed_on_before(el->events, &wire)) return;
  if (!holt_graph_covers(el->events->graph, interest, wire.subject))
    send_as_unwanted(el, range);
  else if (!holt_link_may(el->link, HOLT_MAY_HEAR, (const char *)wire.subject.data, wire.subject.len))
    holt__pending_summaries_withhold(el, range);
  else if (!can_carry(el->edge, msg))
    send_as_lost(el, range);
  else if (wire.boot == el->events->boot || !holt_edge_would_refuse(el->edge, wire.subject))
    holt__send(el, holt__log_hand_on(el, position));
  else
    holt__keep_back(el, &wire);
}

void holt__replay(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  const struct holt_restart_log *log = &events->send->restart.log;
  HOLT_ASSERT(holt_link_is_up(el->link));
  if (HOLT_HAS_BUG(HOLT_BUS_BUG_NO_REPLAY)) return;
  remove_copies(el);
  struct holt_interest interest = holt_graph_interest_behind(events->graph, &el->edge->neighbour);
  if (el->send->replay.has_restarted)
    interest.is_unknown = true; /* Its script may not have subscribed yet. */
  send_evicted(el, &interest);
  for (uint64_t position = log->span.begin; position < log->span.end; position++) {
    const struct holt_msg *msg = holt__log_entry(log, position)->msg;
    if (msg->type == HOLT_WIRE_EVENT)
      send_event(el, &interest, position);
    else
      holt_summaries_read(holt_buf(msg->data, msg->len), send_summary, el);
  }
  holt_set_free(&interest.keys);
  holt__pending_summaries_tell(el);
  holt__pending_summaries_tell_withheld(el);
  holt__start_ticking(events);
}
