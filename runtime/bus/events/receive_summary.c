/* receive_summary.c - summaries and last numbers that arrive in place of events.
 *
 * - A summary comes without drops, and speaks for all nodes behind this one: its numbers are passed over
 *   here.
 * - Any other summary is passed on. Its numbers stay open for a while, as the events may come another way.
 * - A summary from the backlog of an outage is flagged (send/reconnect.c).
 * - The receiver knows which nodes have subscribed meanwhile: itself, and those behind it. They count the
 *   events of such a summary as lost. For all other nodes the summary holds.
 * - A summary of a far origin is slow, and may be flagged by no link: for a while those count as old, too. */
#include "base/cold.h"
#include "bus/events/events_impl.h"
#include "bus/events/repair/repair.h"
#include "bus/events/send/send.h"
#include "bus/events/startup/startup.h"
#include "net/link/role.h"

struct passing {
  const struct holt_events_link *from;
  const struct holt_summary *summary;
};

static void pass_on(void *arg, uint64_t from, uint64_t to) {
  const struct passing *p = arg;
  struct holt_summary part = *p->summary;
  part.range.from = from;
  part.range.to = to;
  holt__pending_summaries_pass_on(p->from, &part);
}

/* A node that has just come within reach of an origin does not miss what was passed over before. */
static bool is_newcomer(const struct holt_events *events, const struct holt_origin *origin) {
  const struct holt_vertex *vertex = holt_graph_find(events->graph, origin->boot);
  const struct holt_lsa *interest = vertex != NULL ? &vertex->lsa[HOLT_LSA_INTEREST] : NULL;
  bool is_earlier = interest != NULL && interest->version != 0 && interest->first_ms < origin->first_ms;
  uint64_t since_ms = is_earlier ? interest->first_ms : origin->first_ms;
  if (origin->knows_us || origin->is_continued) return false;
  return holt_env_now_ms(events->env) - since_ms < HOLT_HOLE_MS;
}

/* The summary was on its way when the witness of this start named the origins of the absence. */
static bool is_first_of_absence(const struct holt_events *events, const struct holt_summary *summary) {
  if (summary->range.from > 1 || !holt__resumption_is_vouched(events)) return false;
  return holt__inheritance_is_recent(events);
}

static void enter_summary(struct holt_events_link *from, const struct holt_summary *summary) {
  struct holt_events *events = from->events;
  const struct holt_wire_range *range = &summary->range;
  struct holt_origin *origin = holt__origin_over(from, range->boot, holt_buf_text(range->origin));
  bool may_repair = from->edge->is_neighbour && holt__can_repair(events);
  struct holt_report report = {.kind = summary->has_drops ? HOLT_REPORT_DROPPED : HOLT_REPORT_PASSED,
                               .from = range->from,
                               .to = range->to,
                               .slot = from->slot,
                               .lost_max = UINT64_MAX,
                               .may_repair = may_repair && !HOLT_HAS_BUG(HOLT_BUS_BUG_NO_REPAIR)};
  ptrdiff_t at = summary->audience == NULL
                     ? -1
                     : holt_set_find(&summary->audience->ids, holt_graph_self(events->graph)->id);
  if (!summary->is_backlog && !summary->is_withheld) holt__inheritance_note_summary(events);
  bool is_own_name = strcmp(origin->name, events->overlay->name) == 0;
  if (at >= 0 || (is_first_of_absence(events, summary) && !is_own_name)) holt__origin_note_audience(origin);
  if (summary->is_withheld) {
    report.kind = HOLT_REPORT_WITHHELD;
    report.lost_max = 0;
  } else if (summary->is_outdated) {
    if (summary->may_follow) report.slot = 0; /* its numbers stay open */
  } else if (summary->has_drops) {
    if (at >= 0) report.lost_max = summary->wanted[at];
  } else if (holt__inheritance_may_be_overlooked(events)) {
    report.lost_max = 0;
    report.is_overlooked = true;
  } else if (at >= 0 && range->from > origin->highest &&
             holt_graph_is_within(events->graph, &from->edge->neighbour, summary->audience)) {
    holt__origin_advance(events->origins, origin, range->from, range->to, holt_env_now_ms(events->env));
    holt__pending_summaries_absorb(from, summary);
    return;
  } else if (at >= 0 || !holt__has_listened(events) || is_newcomer(events, origin)) {
    report.lost_max = 0;
    report.is_overlooked = at < 0 && holt__has_listened(events);
  }
  holt__origin_report(events->origins, origin, &report, holt_env_now_ms(events->env), pass_on,
                      &(struct passing){from, summary});
}

/* --- After an outage --------------------------------------------------------------------------------- */

/* A sender that names this node in a backlog, and has no advert of an earlier start, has forgotten it. */
static bool misses_all(const struct holt_events_link *from, const struct holt_summary *summary) {
  struct holt_events *events = from->events;
  const struct holt_vertex *own = holt_graph_self(events->graph);
  if (holt__reconnect_was_down(from)) return holt__reconnect_has_widened(from, own->id);
  holt_overlay_hurry_interest(events->overlay);
  if (!holt_graph_has_interest(own)) return false;
  if (!holt__has_listened(events) && !holt__start_is_blind(events)) return false;
  enum holt_restart start = holt_graph_compare_boots(events->graph, own);
  if (start == HOLT_RESTART_UNKNOWN && holt__has_only_moved(events)) return false;
  return start == HOLT_RESTART_WIDER || (start == HOLT_RESTART_UNKNOWN && summary->is_backlog &&
                                         holt_set_find(&summary->audience->ids, own->id) >= 0);
}

static void revise_summary(struct holt_events_link *from, const struct holt_summary *summary) {
  struct holt_events *events = from->events;
  bool is_far = summary->range.boot != holt_link_boot(from->link);
  bool is_slow = is_far && !holt_link_joins_members(from->link); /* members have links of their own */
  bool is_old = summary->is_backlog ||
                (is_slow && holt_env_now_ms(events->env) < from->edge->neighbour.up_ms + HOLT_HOLE_MS);
  if (!is_old || summary->audience == NULL) {
    enter_summary(from, summary);
    return;
  }
  const struct holt_set *ids = &summary->audience->ids;
  struct holt_summary revised = *summary;
  uint64_t wanted[HOLT_AUDIENCE_MAX];
  holt__start_review(events); /* The patterns of a blind start would count as new subscriptions. */
  revised.is_outdated = misses_all(from, summary);
  revised.may_follow = is_far && !summary->has_drops && events->overlay->neighbour_count > 1;
  for (size_t i = 0; i < ids->count; i++) {
    wanted[i] = summary->has_drops ? summary->wanted[i] : 0;
    bool is_self = ids->items[i] == holt_graph_self(events->graph)->id;
    bool may_want_all = is_self ? revised.is_outdated : holt__reconnect_has_widened(from, ids->items[i]);
    if (!may_want_all) continue;
    wanted[i] = summary->range.to - summary->range.from + 1;
    revised.wanted = wanted;
    revised.has_drops = true;
  }
  enter_summary(from, &revised);
}

/* --- Messages ---------------------------------------------------------------------------------------- */

void holt_events_hear_last(struct holt_events *events, struct holt_origin *origin, uint64_t number) {
  holt__origin_hear_last(events->origins, origin, number, holt_env_now_ms(events->env));
  holt__start_ticking(events);
}

struct hearing {
  struct holt_events_link *from;
  enum holt_wire_type type;
};

/* A gateway is a relay with rules. It may say that nobody here wants some events of the publishers that it
 * carries. Nodes behind a gateway are not in the graph. It gains little by a false claim, since it could as
 * well forge an event with a high number. */
static bool is_passed_over_by_gateway(const struct holt_events_link *from,
                                      const struct holt_summary *summary) {
  if (summary->has_drops) return false;
  if (!from->edge->is_neighbour || !holt_link_may_any(from->link, HOLT_MAY_EMIT)) return false;
  const struct holt_origin *origin = holt_events_find_origin(from->events, summary->range.boot);
  if (origin != NULL && (origin->carriers & from->slot & ~HOLT_SLOT_SHARED) != 0) return true;
  holt_graph_branches(from->events->graph);
  if (from->edge->neighbour.audience != NULL) return false; /* It has no unknown nodes behind it. */
  const struct holt_vertex *vertex = holt_graph_find(from->events->graph, summary->range.boot);
  return vertex == NULL || vertex->lsa[HOLT_LSA_INTEREST].version == 0;
}

/* LAST and WITHHELD are bare ranges, as is the DROPPED of a client. A LAST may only repeat what the neighbour
 * had from this node, so it does not make the link a carrier of the origin. */
static void on_range(void *arg, const struct holt_summary *summary) {
  const struct hearing *h = arg;
  struct holt_events *events = h->from->events;
  const struct holt_wire_range *range = &summary->range;
  if (range->boot == events->boot) return;
  bool is_from_gateway = h->type == HOLT_WIRE_DROPPED && is_passed_over_by_gateway(h->from, summary);
  if (!is_from_gateway && !holt_edge_may_speak_of(h->from->edge, range->boot)) return;
  holt__repairs_note_summary(events, summary);
  if (events->gateway.on_summary != NULL)
    events->gateway.on_summary(events->gateway_arg, h->type, summary);
  else if (h->type == HOLT_WIRE_LAST)
    holt_events_hear_last(events, holt_events_origin(events, range->boot, holt_buf_text(range->origin)),
                          range->to);
  else if (h->type == HOLT_WIRE_WITHHELD)
    enter_summary(h->from, &(struct holt_summary){.range = *range, .is_withheld = true});
  else if (h->from->edge->is_neighbour)
    revise_summary(h->from, summary);
  else if (summary->has_drops)
    enter_summary(h->from, &(struct holt_summary){.range = *range, .has_drops = true});
}

void holt__receive_summaries(struct holt_events_link *from, const struct holt_link_message *message) {
  holt_summaries_read(message->body, on_range, &(struct hearing){from, message->type});
  if (message->type != HOLT_WIRE_WITHHELD) return;
  HOLT_LIST_EACH(&from->events->links, node, next)
    holt__pending_summaries_tell_withheld(HOLT_CONTAINER(node, struct holt_events_link, node));
}

HOLT_COLD void holt__receive_forbidden(struct holt_events_link *from, const struct holt_wire_event *wire) {
  struct holt_events *events = from->events;
  struct holt_summary summary = {.range = holt_range_of(wire->boot, wire->origin, wire->sequence)};
  if (events->gateway.is_sparse || !is_passed_over_by_gateway(from, &summary)) return;
  holt_overlay_hurry_interest(events->overlay);
  summary.audience =
      holt_graph_uninterested(events->graph, &from->edge->neighbour, HOLT_SIDE_HERE, wire->subject);
  if (summary.audience == NULL) return;
  holt__repairs_note_summary(events, &summary);
  enter_summary(from, &summary);
  holt_audience_release(summary.audience);
}

void holt__receive_expired(struct holt_events *events, struct holt_edge *from,
                           const struct holt_wire_event *wire) {
  struct holt_summary lost = {.range = holt_range_of(wire->boot, wire->origin, wire->sequence),
                              .has_drops = true,
                              .is_backlog = true};
  events->stats.expired++;
  if (events->gateway.on_summary != NULL)
    events->gateway.on_summary(events->gateway_arg, HOLT_WIRE_DROPPED, &lost);
  else
    enter_summary(holt__link_at(from), &lost);
}
