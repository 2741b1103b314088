/* send.c - an event goes into the buffers of links.
 *
 * - A link that does not want the event, or drops it, gets a summary (pending_summaries.c).
 * - A neighbour whose rules forbid the subject gets only the number.
 * - An event that this node's own rules forbid it to emit is passed over, if no node there listens to it.
 * - A neighbour with rules that does not listen gets only the events that it may pass on (graph/limited.c).
 * - A stalled link gets nothing passed on, so it cannot hold up a graph with loops. */
#include "base/cold.h"
#include "bus/events/send/send_impl.h"
#include "net/link/history.h"
#include "net/link/metrics.h"

static void trace_unwanted(struct holt_events *events, const struct holt_run *run) {
  if (events->trace == NULL) return;
  const struct holt_targets *every = &holt_graph_branches(events->graph)->every;
  for (size_t i = 0; i < every->count; i++)
    if (run->accounted[i] < run->range.to)
      holt__trace_link(events, HOLT_STEP_UNWANTED, run->range.boot, run->range.to,
                       holt__link_of(every->links[i])->link);
}

void holt__send(struct holt_events_link *el, struct holt_msg *msg) {
  if (el->send->passed.count > 0) holt__pending_summaries_tell(el);
  holt__trace_link(el->events, HOLT_STEP_FORWARDED, msg->tag[0], msg->tag[1], el->link);
  holt_link_send(el->link, HOLT_LANE_BUS, msg);
}

static void drop_event(struct holt_events_link *el, struct holt_msg *msg) {
  holt_summaries_move(&el->send->drops, &el->send->passed);
  holt_link_drop(el->link, HOLT_LANE_BUS, msg);
}

static void note_slow(const struct holt_events_link *el) {
  if (holt_link_is_up(el->link))
    holt__slow_note(el->events, holt_link_name(el->link), holt_link_lag_ms(el->link),
                    holt_link_is_stalled(el->link, HOLT_LANE_BUS));
}

/* The event waits for only one choked link. That is the fullest, whose buffer would otherwise grow at the
 * pace of the others. */
static HOLT_NOINLINE void block(struct holt_events_link *el, struct holt_delivery *e) {
  uint64_t bytes = holt_link_pending_bytes(el->link);
  if (holt_list_is_empty(&e->blocked))
    e->owed++;
  else if (bytes <= e->blocked_behind_bytes)
    return;
  e->blocked_behind_bytes = bytes;
  holt_list_remove(&e->blocked);
  holt_list_push(&el->send->blocked, &e->blocked);
}

void holt__pass(struct holt_events_link *el, struct holt_delivery *e, struct holt_msg *msg) {
  bool is_choked = holt_link_is_choked(el->link, HOLT_LANE_BUS);
  if (is_choked) note_slow(el);
  if (is_choked && holt_link_is_stalled(el->link, HOLT_LANE_BUS)) {
    drop_event(el, msg);
    return;
  }
  holt__send(el, msg);
  el->events->stats.forwarded++;
  if (is_choked) block(el, e);
}

static void send_own(struct holt_events_link *el, struct holt_msg *msg, bool may_drop) {
  if (may_drop && holt_link_is_stalled(el->link, HOLT_LANE_BUS) &&
      holt_link_room(el->link, HOLT_LANE_BUS, msg->len) == HOLT_ESTALLED)
    drop_event(el, msg);
  else
    holt__send(el, msg);
}

void holt_events_send(struct holt_edge *to, struct holt_msg *msg) {
  holt__send(holt__link_at(to), msg);
}

void holt_events_pass(struct holt_edge *to, struct holt_event *event, struct holt_msg *msg) {
  if (event != NULL)
    holt__pass(holt__link_at(to), (struct holt_delivery *)event, msg);
  else
    send_own(holt__link_at(to), msg, true);
}

enum holt_need holt__need(const struct holt_events_link *el, struct holt_buf subject) {
  if (holt_overlay_is_behind(el->events->overlay)) return HOLT_NEED_FULL;
  return holt_graph_need(el->events->graph, &el->edge->neighbour, subject);
}

/* Returns whether a bypassed neighbour gets a summary in place of the event. */
static bool skip(struct holt_events_link *el, struct holt_run *run, const struct holt_wire_event *wire,
                 size_t size) {
  enum holt_need need = holt__need(el, wire->subject);
  if (need == HOLT_NEED_FULL) return false;
  if (need == HOLT_NEED_SPARE && holt_link_room(el->link, HOLT_LANE_BUS, size) == 0) return false;
  if (need == HOLT_NEED_SPARE || el->edge->neighbour.audience == NULL) holt__pending_summaries_skip(run, el);
  return true;
}

HOLT_COLD void holt__keep_back(struct holt_events_link *el, const struct holt_wire_event *wire) {
  struct holt_summary summary = {.range = holt_range_of(wire->boot, wire->origin, wire->sequence)};
  summary.audience =
      holt_graph_uninterested(el->events->graph, &el->edge->neighbour, HOLT_SIDE_BEHIND, wire->subject);
  if (summary.audience != NULL) holt__pending_summaries_pass_over(el, &summary);
  holt_audience_release(summary.audience);
}

inline void holt__spread(struct holt_events *events, const struct holt_targets *targets,
                         const struct holt_wire_event *wire, struct holt_msg *msg, struct holt_delivery *e,
                         bool may_drop) {
  struct holt_run *run =
      holt__pending_summaries_begin(events, wire->boot, wire->origin, wire->sequence, wire->sequence);
  if (e != NULL && e->from->is_neighbour)
    holt__pending_summaries_except(run, holt__link_at(e->from), wire->sequence);
  for (size_t i = 0; i < targets->count; i++) {
    struct holt_events_link *el = holt__link_of(targets->links[i]);
    if (targets->links[i]->is_bypassed && skip(el, run, wire, msg->len)) continue;
    holt__pending_summaries_except(run, el, wire->sequence);
    if (e != NULL && (el->edge == e->from || holt_link_boot(el->link) == wire->boot)) continue;
    if (!holt_link_may(el->link, HOLT_MAY_HEAR, (const char *)wire->subject.data, wire->subject.len)) {
      holt__trace_link(events, HOLT_STEP_WITHHELD, wire->boot, wire->sequence, el->link);
      holt__pending_summaries_withhold(el, holt_range_of(wire->boot, wire->origin, wire->sequence));
    } else if (e == NULL) {
      send_own(el, msg, may_drop);
    } else if (holt_edge_would_refuse(el->edge, wire->subject)) {
      holt__keep_back(el, wire);
    } else {
      holt__pass(el, e, msg);
    }
  }
  if (e != NULL) holt_links_keep_event(events->overlay->links, msg);
  trace_unwanted(events, run);
}

inline int holt__find_room(struct holt_events_link *el, struct holt_buf subject, size_t size, bool has_turn) {
  if (!has_turn && holt__gate_holds(el->events, &el->send->gate, subject)) return HOLT_EAGAIN;
  int rc = holt_link_room(el->link, HOLT_LANE_BUS, size);
  if (rc == 0) return 0;
  note_slow(el);
  return rc == HOLT_EAGAIN ? holt__gate_refuse(el->events, &el->send->gate, subject) : rc;
}
