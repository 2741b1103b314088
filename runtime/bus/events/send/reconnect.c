/* reconnect.c - a link returns after an outage, perhaps with new subscriptions at or behind its far end.
 *
 * - The sender puts the link's extras (link/outage.h) among its events. It cuts the summaries around them, so
 *   that each number of an origin still arrives in its place.
 * - The summaries of the backlog are flagged: they rest on the subscriptions from before the outage.
 * - This node has been at another hub, which is linked with the neighbour. So the neighbour has had the other
 *   nodes' events in the backlog. They are discarded, or nodes that have just started would handle them.
 * - A neighbour that was forgotten meanwhile is told by its name which events were dropped for it. Bounded:
 *   MISSED_MAX neighbours, each with MISSED_RANGES ranges, or with more while all have fewer than
 *   SHARED_RANGES. Ranges without a loss give way first. A warning counts the lost events beyond that. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "bus/events/core/packed_summaries.h"
#include "bus/events/send/send_impl.h"
#include "net/link/outage.h"
#include "net/link/role.h"

enum { BATCH = 32, MISSED_MAX = 1000, MISSED_RANGES = 16, SHARED_RANGES = 32768 };

/* --- Sending -------------------------------------------------------------------------------------- */

static void lift(void *list, const struct holt_summary *summary) {
  holt_summaries_append(list, summary);
}

static void put(struct holt_events_link *el, const struct holt_summary *summary) {
  if (summary->range.from <= summary->range.to) holt_summaries_add(&el->send->passed, summary);
  if (el->send->passed.count >= BATCH) holt__pending_summaries_tell(el);
}

/* What the summaries from `item` on say of the numbers below this event. One with drops cannot be cut: it has
 * only counts. Returns the first that is not sent whole. */
static struct holt_summary *put_before(struct holt_events_link *el, struct holt_summary *item,
                                       const struct holt_summary *end, const struct holt_msg *event) {
  uint64_t boot = event->tag[0], number = event->tag[1];
  for (; item < end && item->range.boot == boot && item->range.from <= number; item++) {
    struct holt_summary part = *item;
    if (!part.has_drops && part.range.to >= number) part.range.to = number - 1;
    put(el, &part);
    item->range.from = (part.range.to > number ? part.range.to : number) + 1;
    if (item->range.from <= item->range.to) break;
  }
  return item;
}

/* An event that the rules of this node forbid is not sent as an extra. Its summary covers the number. */
static bool is_refused_extra(const struct holt_events_link *el, const struct holt_msg *msg) {
  if (msg->type != HOLT_WIRE_EVENT || msg->tag[0] == el->events->boot) return false;
  return el->events->overlay->rules != NULL &&
         holt_edge_would_refuse(el->edge, holt__event_read(msg).subject);
}

static void resend(struct holt_events_link *el, struct holt_msg **msgs, size_t count) {
  struct holt_summaries all = el->send->drops;
  struct holt_map next = {0}; /* boot -> its first summary that is not sent whole */
  el->send->drops = (struct holt_summaries){0};
  for (size_t i = 0; i < count; i++)
    if (msgs[i]->type == HOLT_WIRE_DROPPED)
      holt_summaries_read(holt_buf(msgs[i]->data, msgs[i]->len), lift, &all);
  holt_summaries_sort(&all);
  for (size_t i = all.count; i-- > 0;) holt_map_set(&next, all.items[i].range.boot, &all.items[i]);
  for (size_t i = 0; i < count; i++) {
    if (is_refused_extra(el, msgs[i])) {
      holt_msg_release(msgs[i]);
      continue;
    }
    struct holt_summary *item =
        msgs[i]->type == HOLT_WIRE_EVENT ? holt_map_get(&next, msgs[i]->tag[0]) : NULL;
    if (item != NULL)
      holt_map_set(&next, msgs[i]->tag[0], put_before(el, item, all.items + all.count, msgs[i]));
    holt__pending_summaries_tell(el);
    if (msgs[i]->type == HOLT_WIRE_LAST)
      el->send->told_changes = el->send->told_sequence =
          0; /* it would pass the summaries: the next one tells all */
    else if (msgs[i]->type != HOLT_WIRE_DROPPED)
      holt_link_send(el->link, HOLT_LANE_BUS, msgs[i]);
    holt_msg_release(msgs[i]);
  }
  for (size_t i = 0; i < all.count; i++) put(el, &all.items[i]);
  holt__pending_summaries_tell(el);
  holt_summaries_free(&all);
  holt_map_free(&next);
}

static void put_while_room(struct holt_events_link *el, const struct holt_summary *summary) {
  if (el->send->drops.count < HOLT_SUMMARIES_MAX) holt_summaries_append(&el->send->drops, summary);
}

/* Make the summaries that were not kept for an idle neighbour (pending_summaries.c). They go behind its
 * backlog, so the numbers that it has had by then do not count. */
static void make_skipped(struct holt_events_link *el,
                         void (*each)(struct holt_events_link *el, const struct holt_summary *summary)) {
  if (el->send->backlog.skipped_for == NULL) return;
  const struct holt_origins *origins = el->events->origins;
  for (const struct holt_origin *origin = NULL;
       (origin = holt__origins_used_after(origins, origin)) != NULL;) {
    if (origin->skipped_from == 0 || origin->first_ms <= el->send->backlog.down_ms) continue;
    struct holt_summary summary = {.audience = el->send->backlog.skipped_for};
    summary.range = holt_range_of(origin->boot, holt_buf_text(origin->name), origin->skipped_from);
    summary.range.to = origin->highest;
    if (origin->boot != holt_link_boot(el->link) && summary.range.from <= summary.range.to)
      each(el, &summary);
  }
  holt_audience_release(el->send->backlog.skipped_for);
  el->send->backlog.skipped_for = NULL;
}

static void note_evicted(struct holt_events_link *el) {
  holt__unreported_note(el->events, holt_link_name(el->link),
                        el->send->drops.evicted + el->send->passed.evicted);
  el->send->drops.evicted = el->send->passed.evicted = 0;
}

/* --- Forgotten neighbours ---------------------------------------------------------------------------- */

struct missed {
  struct holt_list node; /* in events->send->missed, the one forgotten last at the end */
  char name[HOLT_NAME_MAX + 1];
  struct holt_packed_summaries summaries;
  size_t range_count;
  uint64_t lost;
  bool is_trimmed; /* It has at most MISSED_RANGES ranges without a loss. */
};

static void let_go(struct holt_events *events, struct missed *missed) {
  events->send->missed_count--;
  events->send->missed_ranges -= missed->range_count;
  holt_list_remove(&missed->node);
  holt_packed_summaries_free(&missed->summaries);
  free(missed);
}

static struct missed *find(const struct holt_events *events, const char *name) {
  HOLT_LIST_EACH(&events->send->missed, node, next) {
    struct missed *missed = HOLT_CONTAINER(node, struct missed, node);
    if (strcmp(missed->name, name) == 0) return missed;
  }
  return NULL;
}

/* Move what is remembered under the name of this link into its drops. False: there is nothing. */
static bool recall_missed(struct holt_events_link *el) {
  struct missed *missed = find(el->events, holt_link_name(el->link));
  if (missed == NULL) return false;
  struct holt_summaries summaries = holt_summaries_unpack(&missed->summaries);
  holt_summaries_move(&el->send->drops, &summaries);
  let_go(el->events, missed);
  return true;
}

/* The oldest neighbour that has lost no event goes, or else the oldest. */
static void evict_missed(struct holt_events *events) {
  HOLT_LIST_EACH(&events->send->missed, node, next) {
    struct missed *missed = HOLT_CONTAINER(node, struct missed, node);
    if (missed->lost > 0) continue;
    let_go(events, missed);
    return;
  }
  struct missed *oldest = HOLT_CONTAINER(events->send->missed.next, struct missed, node);
  holt__unreported_note(events, oldest->name, oldest->lost);
  let_go(events, oldest);
}

/* Ranges without a loss matter only to a neighbour that returns with a new subscription. The oldest go. */
static void make_room(struct holt_events *events) {
  /* let_go() unlinks what it frees. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  HOLT_LIST_EACH(&events->send->missed, node, next) {
    struct missed *missed = HOLT_CONTAINER(node, struct missed, node);
    if (events->send->missed_ranges < SHARED_RANGES) return;
    if (missed->is_trimmed) continue;
    struct holt_summaries summaries = holt_summaries_unpack(&missed->summaries);
    holt_summaries_shrink(&summaries, HOLT_SUMMARIES_MAX, MISSED_RANGES);
    missed->summaries = holt_summaries_pack(&summaries);
    events->send->missed_ranges -= missed->range_count - missed->summaries.count;
    missed->range_count = missed->summaries.count;
    missed->is_trimmed = true;
  }
}

static void keep_missed(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  const char *name = holt_link_name(el->link);
  holt_summaries_move(&el->send->drops, &el->send->passed);
  if (el->send->drops.count == 0 || *name == '\0' || holt_overlay_is_closed(events->overlay) ||
      holt_link_is_left(el->link))
    return;
  recall_missed(el);
  make_skipped(el, put_while_room);
  make_room(events);
  size_t ranges_max = events->send->missed_ranges < SHARED_RANGES ? HOLT_SUMMARIES_MAX : MISSED_RANGES;
  holt_summaries_shrink(&el->send->drops, ranges_max, ranges_max);
  note_evicted(el);
  struct missed *missed = holt_alloc(sizeof *missed);
  snprintf(missed->name, sizeof missed->name, "%s", name);
  struct holt_summaries summaries = {0};
  holt_summaries_move(&summaries, &el->send->drops);
  missed->range_count = summaries.count;
  missed->lost = holt_summaries_lost(&summaries);
  missed->summaries = holt_summaries_pack(&summaries);
  holt_list_push(&events->send->missed, &missed->node);
  events->send->missed_ranges += missed->range_count;
  if (++events->send->missed_count > MISSED_MAX) evict_missed(events);
}

void holt__reconnect_free(struct holt_events *events) {
  HOLT_LIST_EACH(&events->send->missed, node, next) let_go(events, HOLT_CONTAINER(node, struct missed, node));
}

/* --- Links ---------------------------------------------------------------------------------------- */

void holt__reconnect_link_down(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  holt_overlay_hurry_interest(events->overlay);
  el->send->backlog.was_down = true;
  el->send->backlog.down_ms = holt_env_now_ms(events->env);
  el->send->backlog.down_change = holt_graph_changes(events->graph, HOLT_LSA_INTEREST);
  holt_link_begin_outage(el->link);
  holt__lifeline_link_down(events);
  if (holt_graph_has_groups(events->graph)) holt__start_ticking(events); /* for orphans */
}

static bool is_stale_copy(void *arg, const struct holt_msg *msg) {
  const struct holt_events *events = arg;
  if (msg->type != HOLT_WIRE_EVENT || msg->tag[0] == events->boot) return false;
  return msg->born_ms + HOLT_HOLE_MS < holt_env_now_ms(events->env);
}

static void discard_copies(struct holt_events_link *el) {
  holt_link_withhold(el->link, is_stale_copy, el->events);
  holt_link_end_outage(el->link); /* They would come back as extras. */
}

static bool is_reached_elsewhere(const struct holt_events_link *el) {
  struct holt_graph *graph = el->events->graph;
  for (const struct holt_vertex *other = NULL; (other = holt_graph_next(graph, other)) != NULL;) {
    if (other->way[HOLT_VIEW_ROUTES].hops == 0 || !holt_graph_has_advert(other)) continue;
    if (strcmp(other->name, holt_link_name(el->link)) == 0) return true;
    bool is_next_hub = other->way[HOLT_VIEW_ROUTES].hops == 1;
    if (is_next_hub && holt_set_find(&other->lsa[HOLT_LSA_INTEREST].links, el->edge->boot) >= 0) return true;
  }
  return false;
}

void holt__reconnect_review(struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el->send->is_redundant || !holt_link_is_replaced(el->link)) continue;
    el->send->is_redundant = is_reached_elsewhere(el);
    if (el->send->is_redundant) holt_link_note_redundant(el->link);
  }
}

void holt__reconnect_link_up(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  size_t count;
  if (recall_missed(el)) holt_link_notice(el->link);
  if (el->send->is_redundant && holt__is_in_graph(el)) discard_copies(el);
  el->send->is_redundant = false;
  note_evicted(el);
  holt_set_free(&el->send->backlog.widened);
  holt_overlay_hurry_interest(events->overlay);
  if (el->send->backlog.was_down)
    el->send->backlog.widened = holt_graph_widened_since(events->graph, el->send->backlog.down_change);
  if (el->send->backlog.was_down) holt__pending_summaries_settle(events);
  holt__pending_summaries_tell(el);
  struct holt_msg **msgs = holt_link_take_backlog(el->link, &count);
  if (msgs != NULL) resend(el, msgs, count);
  free(msgs);
  make_skipped(el, put);
  holt__pending_summaries_tell(el);
  holt_link_each_notice(el->link, holt_summaries_flag_backlog);
  el->send->backlog.has_drops = el->send->drops.count > 0;
  holt_summaries_sort(
      &el->send->drops); /* a stalled link drops its newest events, an absent one its oldest */
  holt_link_end_outage(el->link);
}

static bool note_dropped(void *el, const struct holt_msg *msg) {
  if (msg->type == HOLT_WIRE_EVENT) holt__pending_summaries_dropped(el, msg);
  return false;
}

/* Without that report, the node would take the events for lost on their way, and fetch them by a repair. */
void holt__reconnect_drop(struct holt_events_link *el) {
  if (holt_overlay_is_closed(el->events->overlay) || el->events->gateway.is_sparse) return;
  holt_link_withhold(el->link, note_dropped, el);
}

void holt__reconnect_link_gone(struct holt_events_link *el) {
  keep_missed(el);
  holt_audience_release(el->send->backlog.skipped_for);
  holt_link_end_outage(el->link);
  holt_set_free(&el->send->backlog.widened);
}

bool holt__reconnect_was_down(const struct holt_events_link *el) {
  return el->send->backlog.was_down;
}

uint64_t holt__reconnect_down_ms(const struct holt_events_link *el) {
  return el->send->backlog.down_ms;
}

bool holt__reconnect_has_widened(const struct holt_events_link *el, uint64_t id) {
  return holt_set_find(&el->send->backlog.widened, id) >= 0;
}

bool holt__is_redundant(const struct holt_events_link *el) {
  return el->send->is_redundant;
}
