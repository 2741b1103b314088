/* pending_summaries.c - every number of an origin reaches a neighbour: as its event, or in a summary.
 *
 * - Passing an event over costs nothing for a link. The numbers since the last event that it got become one
 *   summary, which goes before its next event, or within a second.
 * - A dropped event is counted for each node behind the link that wanted it. Only those report a gap.
 * - A dropped summary joins those of the dropped events, and is sent again.
 * - Events that a neighbour may not hear, by the rules of its certificate, are withheld. It gets their
 * numbers within a second, and reports no gap. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/cold.h"
#include "base/mem.h"
#include "bus/events/send/send_impl.h"

enum { MESSAGE_MAX = 16 * 1024, BATCH = 32, IDLE_MAX = 16 };

void holt__pending_summaries_write(struct holt_events_link *el, struct holt_summaries *list,
                                   enum holt_wire_type type) {
  struct holt_events *events = el->events;
  size_t len_max =
      el->edge->frame_max != 0 && el->edge->frame_max < MESSAGE_MAX ? el->edge->frame_max : MESSAGE_MAX;
  while (list->count > 0) {
    events->send->scratch.len = 0;
    holt_summaries_write(list, len_max, &events->send->scratch);
    if (events->send->scratch.len > 0)
      holt_edge_send(el->edge, HOLT_LANE_BUS, type,
                     holt_buf(events->send->scratch.data, events->send->scratch.len));
  }
}

void holt__pending_summaries_tell(struct holt_events_link *el) {
  holt__pending_summaries_write(el, &el->send->passed, HOLT_WIRE_DROPPED);
}

/* Many idle absent neighbours would each keep a summary of every origin that is new to them. Beyond a few,
 * the origin notes the numbers for all of them, and reconnect.c makes the summaries when a neighbour returns.
 */
static bool skip_for_idle(struct holt_events_link *el, const struct holt_wire_range *range) {
  const struct holt_neighbour *neighbour = &el->edge->neighbour;
  if (el->send->passed.count < IDLE_MAX || !holt_graph_is_idle(el->events->graph, neighbour)) return false;
  struct holt_origin *origin = holt__origins_find(el->events->origins, range->boot);
  if (origin == NULL || origin->first_ms <= el->send->backlog.down_ms) return false;
  if (neighbour->audience == NULL) return false;
  if (origin->skipped_from == 0 || range->from < origin->skipped_from) origin->skipped_from = range->from;
  if (el->send->backlog.skipped_for == NULL)
    el->send->backlog.skipped_for = holt_audience_retain(neighbour->audience);
  return true;
}

static void enqueue(struct holt_events_link *el, const struct holt_summary *summary) {
  if (summary->range.boot == holt_link_boot(el->link) || skip_for_idle(el, &summary->range)) return;
  holt_summaries_add(&el->send->passed, summary);
  if ((summary->has_drops || el->send->passed.count >= BATCH) && holt_link_is_up(el->link) &&
      !holt_link_is_choked(el->link, HOLT_LANE_BUS))
    holt__pending_summaries_tell(el);
}

void holt__pending_summaries_tell_withheld(struct holt_events_link *el) {
  if (holt_link_is_up(el->link)) holt__pending_summaries_write(el, &el->send->withheld, HOLT_WIRE_WITHHELD);
}

void holt__pending_summaries_withhold(struct holt_events_link *el, struct holt_wire_range range) {
  if (el->send->withheld.count == HOLT_SUMMARIES_MAX) holt__pending_summaries_tell_withheld(el);
  holt_summaries_add(&el->send->withheld, &(struct holt_summary){.range = range, .has_drops = true});
}

/* --- Runs ----------------------------------------------------------------------------------------- */

void holt__pending_summaries_except(struct holt_run *run, struct holt_events_link *el, uint64_t from) {
  uint64_t first = run->accounted[el->edge->neighbour.index] + 1;
  run->accounted[el->edge->neighbour.index] = run->range.to;
  if (first >= from || HOLT_HAS_BUG(HOLT_BUS_BUG_NO_SUMMARY)) return;
  HOLT_ASSERT(el->edge->neighbour.audience != NULL);
  struct holt_summary summary = {.range = run->range, .audience = el->edge->neighbour.audience};
  summary.range.from = first;
  summary.range.to = from - 1;
  enqueue(el, &summary);
}

void holt__pending_summaries_skip(struct holt_run *run, struct holt_events_link *el) {
  if (run->accounted[el->edge->neighbour.index] == run->range.to) return; /* the event came from there */
  holt__pending_summaries_except(run, el, run->range.to);
  struct holt_set ids = {0};
  holt_set_append(&ids, holt_graph_find(el->events->graph, el->edge->neighbour.last.boot)->id);
  struct holt_summary summary = {.range = run->range, .audience = holt_audience_new(ids)};
  summary.range.from = run->range.to;
  enqueue(el, &summary);
  holt_audience_release(summary.audience);
}

static HOLT_COLD void end_run(struct holt_events *events, struct holt_run *run) {
  if (run == NULL) return;
  HOLT_LIST_EACH(&events->links, node, next)
    holt__pending_summaries_except(run, HOLT_CONTAINER(node, struct holt_events_link, node),
                                   run->range.to + 1);
  holt_map_remove(&events->send->runs.by_boot, run->range.boot);
  holt_list_remove(&run->node);
  events->send->runs.latest = NULL;
  free(run);
}

void holt__pending_summaries_settle(struct holt_events *events) {
  HOLT_LIST_EACH(&events->send->runs.all, node, next)
    end_run(events, HOLT_CONTAINER(node, struct holt_run, node));
  holt_map_free(&events->send->runs.by_boot);
}

void holt__pending_summaries_tell_all(struct holt_events *events) {
  holt__pending_summaries_settle(events);
  HOLT_LIST_EACH(&events->links, node, next)
    holt__pending_summaries_tell(HOLT_CONTAINER(node, struct holt_events_link, node));
}

static HOLT_COLD struct holt_run *run_new(struct holt_events *events, uint64_t boot, struct holt_buf origin,
                                          uint64_t from) {
  size_t links = holt_graph_branches(events->graph)->every.count;
  if (events->send->runs.by_boot.count == HOLT_SUMMARIES_MAX) holt__pending_summaries_settle(events);
  struct holt_run *run = holt_alloc(sizeof *run + links * sizeof run->accounted[0]);
  run->range = holt_range_of(boot, origin, from);
  for (size_t i = 0; i < links; i++) run->accounted[i] = from - 1;
  holt_list_push(&events->send->runs.all, &run->node);
  holt_map_set(&events->send->runs.by_boot, boot, run);
  return run;
}

struct holt_run *holt__pending_summaries_begin(struct holt_events *events, uint64_t boot,
                                               struct holt_buf origin, uint64_t from, uint64_t to) {
  struct holt_run *run = events->send->runs.latest;
  if (run == NULL || run->range.boot != boot) run = holt_map_get(&events->send->runs.by_boot, boot);
  if (run == NULL || run->range.to + 1 != from) {
    end_run(events, run);
    run = run_new(events, boot, origin, from);
  }
  run->range.to = to;
  return events->send->runs.latest = run;
}

/* --- Drops ---------------------------------------------------------------------------------------- */

static void count_wanted(void *arg, void *owner) {
  struct holt_summary *summary = arg;
  ptrdiff_t at = holt_set_find(&summary->audience->ids, ((struct holt_vertex *)owner)->id);
  if (at >= 0) summary->wanted[at] = 1;
}

static void keep(void *list, const struct holt_summary *summary) {
  if (summary->has_drops || !HOLT_HAS_BUG(HOLT_BUS_BUG_LOSE_SUMMARY)) holt_summaries_add(list, summary);
}

void holt__pending_summaries_dropped(struct holt_events_link *el, const struct holt_msg *msg) {
  struct holt_events *events = el->events;
  struct holt_wire_event event;
  uint64_t wanted[HOLT_AUDIENCE_MAX];
  if (msg->type == HOLT_WIRE_DROPPED) {
    holt_summaries_read(holt_buf(msg->data, msg->len), keep, &el->send->drops);
    holt_link_notice(el->link);
  }
  if (msg->type != HOLT_WIRE_EVENT || holt_wire_event_read(holt_buf(msg->data, msg->len), &event, NULL) != 0)
    return;
  holt_graph_branches(events->graph);
  struct holt_summary summary = {.range = holt_range_of(event.boot, event.origin, event.sequence),
                                 .has_drops = true};
  if (el->edge->neighbour.audience != NULL && !HOLT_HAS_BUG(HOLT_BUS_BUG_GAP_FOR_ALL) &&
      !holt_overlay_is_behind(events->overlay)) {
    summary.audience = el->edge->neighbour.audience;
    summary.wanted = memset(wanted, 0, el->edge->neighbour.audience->ids.count * sizeof wanted[0]);
    holt_graph_listeners(events->graph, event.subject, count_wanted, &summary);
  }
  holt_summaries_add(&el->send->drops, &summary);
}

struct owed_walk {
  void (*each)(void *arg, uint64_t boot, uint64_t number);
  void *arg;
};

static void visit_summary(void *arg, const struct holt_summary *summary) {
  const struct owed_walk *walk = arg;
  if (summary->has_drops) walk->each(walk->arg, summary->range.boot, summary->range.from);
}

static bool visit_message(void *arg, const struct holt_msg *msg) {
  const struct owed_walk *walk = arg;
  if (msg->type == HOLT_WIRE_DROPPED) holt_summaries_read(holt_buf(msg->data, msg->len), visit_summary, arg);
  if (msg->type == HOLT_WIRE_EVENT || msg->type == HOLT_WIRE_TREE_EVENT)
    walk->each(walk->arg, msg->tag[0], msg->tag[1]);
  return false;
}

void holt__each_owed(struct holt_events_link *el, void (*each)(void *arg, uint64_t boot, uint64_t number),
                     void *arg) {
  struct owed_walk walk = {.each = each, .arg = arg};
  holt_link_withhold(el->link, visit_message, &walk);
  for (size_t i = 0; i < el->send->drops.count; i++) visit_summary(&walk, &el->send->drops.items[i]);
  for (size_t i = 0; i < el->send->passed.count; i++) visit_summary(&walk, &el->send->passed.items[i]);
}

/* --- Passing on ----------------------------------------------------------------------------------- */

/* With the link's own audience where the summary covers it: that is shorter, and joins with others. */
void holt__pending_summaries_pass_over(struct holt_events_link *el, const struct holt_summary *whole) {
  struct holt_summary part = *whole;
  uint64_t wanted[HOLT_AUDIENCE_MAX], most = part.range.to - part.range.from + 1;
  if (whole->audience != NULL && el->edge->neighbour.audience != NULL &&
      holt_set_is_subset(&el->edge->neighbour.audience->ids, &whole->audience->ids))
    part.audience = el->edge->neighbour.audience;
  if (whole->audience != NULL && whole->has_drops) {
    part.wanted = wanted;
    for (size_t i = 0; i < part.audience->ids.count; i++) {
      uint64_t count = whole->wanted[holt_set_find(&whole->audience->ids, part.audience->ids.items[i])];
      wanted[i] = count < most ? count : most;
    }
  }
  enqueue(el, &part);
}

/* What was withheld concerns neighbours from which rules keep events, too; to others it is lost. */
void holt__pending_summaries_pass_on(const struct holt_events_link *from,
                                     const struct holt_summary *summary) {
  struct holt_events *events = from->events;
  const struct holt_targets *every = &holt_graph_branches(events->graph)->every;
  if (!summary->is_withheld && holt__is_awaiting(events)) holt__log_append_summary(events, summary);
  if (!summary->is_withheld) end_run(events, holt_map_get(&events->send->runs.by_boot, summary->range.boot));
  for (size_t i = 0; i < every->count; i++) {
    struct holt_events_link *el = holt__link_of(every->links[i]);
    if (el == from || holt_link_boot(el->link) == summary->range.boot) continue;
    if (!summary->is_withheld)
      holt__pending_summaries_pass_over(el, summary);
    else if (!holt_link_may_all(el->link, HOLT_MAY_HEAR))
      holt__pending_summaries_withhold(el, summary->range);
  }
}

void holt__pending_summaries_absorb(struct holt_events_link *from, const struct holt_summary *summary) {
  struct holt_events *events = from->events;
  const struct holt_wire_range *range = &summary->range;
  struct holt_run *run = holt__pending_summaries_begin(events, range->boot, holt_buf_text(range->origin),
                                                       range->from, range->to);
  holt__pending_summaries_except(run, from, range->from);
  if (holt__is_awaiting(events)) holt__log_append_summary(events, summary);
}
