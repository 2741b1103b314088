/* groups.c - groups of subscriptions, and which subscriptions get an event.
 *
 * Each event goes to one member of a group of subscriptions, as in a queue group of NATS:
 * - A member announces its group and pattern (graph/graph.h), and hears every event of the pattern.
 * - The origin chooses one member of each group that it knows, and writes its choices into the event. A
 *   choice names the node, not its boot: the next start gets what was kept for it.
 * - An event has no choice for a group if its origin knew no member. Each member then chooses by the same
 *   rule; they agree while they know the same members.
 * - The graph chooses among nodes, this file among the subscriptions of one node. */
#include "base/assert.h"
#include "base/rand.h"
#include "bus/events/delivery/delivery_impl.h"

void holt_events_enrol(struct holt_events *events, struct holt_sub *sub, const char *group) {
  char room[HOLT_SUBJECT_MAX + 1];
  struct holt_buf pattern = holt_trie_pattern(&sub->item, room);
  HOLT_ASSERT(holt_events_memberships(events) < HOLT_MEMBERSHIPS_MAX);
  sub->membership = holt_graph_join(events->graph, holt_graph_id(group), pattern, false);
  events->delivery->groups.count++;
  holt__tell_gateway(events, sub, false);
}

size_t holt_events_memberships(const struct holt_events *events) {
  return events->delivery->groups.count;
}

void holt_events_set_leaving(struct holt_events *events, struct holt_sub *sub, bool is_leaving) {
  if (sub->membership->is_leaving == is_leaving) return;
  if (is_leaving) sub->departure = ++events->delivery->groups.departures;
  holt_graph_weigh(events->graph, sub->membership, !is_leaving, 0);
  holt__tell_gateway(events, sub, false);
}

void holt_events_resign(struct holt_events *events, struct holt_sub *sub) {
  holt_events_set_leaving(events, sub, true);
  sub->resigned_ms = holt_env_now_ms(events->env);
}

uint64_t holt_events_take_oldest_ms(struct holt_events *events) {
  uint64_t now = holt_env_now_ms(events->env), born = events->delivery->groups.oldest_ms;
  events->delivery->groups.oldest_ms = UINT64_MAX;
  return now > born ? now - born : 0;
}

void holt_events_choose(struct holt_events *events, struct holt_wire_event *wire, bool is_heard_here) {
  wire->choices = holt_graph_choose(events->graph, wire, is_heard_here, events->delivery->groups.choices);
  if (holt_wire_event_size(wire) <= events->frame_max) return;
  wire->context.len = 0;
  if (holt_wire_event_size(wire) > events->frame_max) wire->choices.len = 0;
}

/* Rendezvous hashing among this node's subscriptions in a group. If none stays, the last to leave takes the
 * event, since it ends last. NULL: there is none. */
static const struct holt_sub *taker_of(const struct holt_match *match, uint64_t group, uint64_t event) {
  const struct holt_sub *best = NULL;
  uint64_t best_score = 0;
  for (size_t i = 0; i < match->count; i++) {
    const struct holt_sub *sub = match->subs[i];
    if (sub->membership == NULL || sub->membership->group != group) continue;
    if (match->count == 1) return sub;
    uint64_t score = sub->departure;
    if (!sub->membership->is_leaving)
      score = holt_hash_u64(holt_hash_u64(event) + sub->number) | (uint64_t)1 << 63;
    if (best != NULL && score <= best_score) continue;
    best = sub;
    best_score = score;
  }
  return best;
}

static bool has_members(struct holt_events *events, struct holt_wire_event wire, uint64_t group) {
  uint8_t room[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES];
  wire.choices.len = 0;
  struct holt_buf choices = holt_graph_choose(events->graph, &wire, false, room);
  for (size_t i = 0; i < holt_wire_choice_count(choices); i++)
    if (holt_wire_choice_at(choices, i).group == group) return true;
  return false;
}

bool holt__has_left_group(const struct holt_events *events) {
  return events->delivery->groups.has_left;
}

void holt__report_unclaimed(struct holt_events *events, const struct holt_wire_event *wire,
                            const struct holt_match *match) {
  for (size_t i = 0; i < holt_wire_choice_count(wire->choices); i++) {
    uint64_t group = holt_wire_choice_at(wire->choices, i).group;
    if (holt_wire_choice_at(wire->choices, i).member != holt_graph_id(events->overlay->name)) continue;
    if (taker_of(match, group, 0) != NULL || !has_members(events, *wire, group)) continue;
    holt_events_note_gap(events, wire->boot, wire->origin, 1);
    return;
  }
}

void holt__report_barred(struct holt_events *events, const struct holt_edge *from,
                         const struct holt_wire_event *wire) {
  if (holt_graph_bars_choice(events->graph, wire, &from->neighbour))
    holt_events_note_gap(events, wire->boot, wire->origin, 1);
}

/* One subscription of a group and node gets the event at most. */
static bool is_chosen(struct holt_events *events, const struct holt_delivery *e,
                      const struct holt_match *match, const struct holt_sub *sub) {
  const struct holt_offer *own = sub->membership;
  if (e->skips_groups) return false;
  if (e->msg->born_ms < events->delivery->groups.oldest_ms)
    events->delivery->groups.oldest_ms = e->msg->born_ms;
  if (taker_of(match, own->group, e->event.boot + e->event.sequence) != sub) return false;
  struct holt_wire_event wire;
  int rc = holt_wire_event_read(holt_buf(e->msg->data, e->msg->len), &wire, NULL);
  HOLT_ASSERT(rc == 0);
  bool is_too_late = sub->resigned_ms != 0 && e->msg->born_ms >= sub->resigned_ms;
  if (is_too_late && holt_graph_is_sole_member(events->graph, own, wire.subject)) return false;
  return holt_graph_is_chosen(events->graph, &wire, own) &&
         (events->gateway.takes == NULL || events->gateway.takes(events->gateway_arg, &e->event, own->group));
}

void holt__hand_out(struct holt_events *events, struct holt_delivery *e, const struct holt_match *match) {
  bool is_delivered = false;
  for (size_t i = 0; i < match->count; i++) {
    struct holt_sub *sub = match->subs[i];
    if (sub->is_dead || (sub->membership == NULL ? e->is_repeated : !is_chosen(events, e, match, sub)))
      continue;
    is_delivered = true;
    e->owed++;
    sub->cb(sub->arg, &e->event);
  }
  if (is_delivered) events->stats.delivered++;
}
