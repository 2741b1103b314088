/* subscriptions.c - subscriptions, and which of them get an event.
 *
 * Each event goes to one member of a group of subscriptions, as in a queue group of NATS:
 * - A member announces its group and pattern (graph/graph.h), and hears every event of the pattern.
 * - The origin chooses one member of each group that it knows, and writes its choices into the event. A
 * choice names the node, not its boot: the next start gets what was kept for it.
 * - An event has no choice for a group if its origin knew no member, or if it has passed an older node. Each
 * member then chooses by the same rule; they agree while they know the same members.
 * - The graph chooses among nodes, this file among the subscriptions of one node. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rand.h"
#include "bus/events/events_impl.h"

void holt__subs_init(struct holt_subs *subs) {
  *subs = (struct holt_subs){0};
  holt_list_init(&subs->all);
  holt_list_init(&subs->dead);
}

static void free_dead(struct holt_subs *subs) {
  HOLT_LIST_EACH(&subs->dead, node, next) free(HOLT_CONTAINER(node, struct holt_sub, node));
  holt_list_init(&subs->dead);
}

void holt__subs_free(struct holt_subs *subs) {
  HOLT_LIST_EACH(&subs->all, node, next) holt__subs_remove(subs, HOLT_CONTAINER(node, struct holt_sub, node));
  free_dead(subs);
  free(subs->latest.subs);
}

struct holt_sub *holt__subs_add(struct holt_subs *subs, const char *pattern, size_t len, holt_event_cb cb,
                                void *arg) {
  struct holt_sub *sub = holt_alloc(sizeof *sub);
  *sub = (struct holt_sub){.number = ++subs->made, .cb = cb, .arg = arg};
  holt_list_push(&subs->all, &sub->node);
  holt_trie_add(&subs->index, pattern, len, &sub->item);
  subs->latest.len = 0;
  return sub;
}

void holt__subs_remove(struct holt_subs *subs, struct holt_sub *sub) {
  sub->is_dead = true; /* a walk over a match may stand on it */
  holt_trie_remove(&subs->index, &sub->item);
  holt_list_remove(&sub->node);
  holt_list_push(&subs->dead, &sub->node);
  subs->latest.len = 0;
}

void *holt_events_subscriber(struct holt_events *events, const char *pattern, size_t len, holt_event_cb cb,
                             const struct holt_sub *after) {
  struct holt_trie_item *item =
      after != NULL ? holt_trie_next(&after->item) : holt_trie_exact(&events->subs.index, pattern, len);
  while (item != NULL && HOLT_CONTAINER(item, struct holt_sub, item)->cb != cb) item = holt_trie_next(item);
  return item == NULL ? NULL : HOLT_CONTAINER(item, struct holt_sub, item)->arg;
}

static void add_to_match(void *arg, struct holt_trie_item *item) {
  struct holt_match *match = arg;
  match->subs = holt_grow(match->subs, match->count, &match->cap, sizeof(struct holt_sub *));
  match->subs[match->count++] = HOLT_CONTAINER(item, struct holt_sub, item);
}

static int by_age(const void *a, const void *b) {
  const struct holt_sub *const *x = a, *const *y = b;
  return ((*x)->number > (*y)->number) - ((*x)->number < (*y)->number);
}

static bool is_latest(const struct holt_subs *subs, const char *subject, size_t len) {
  return len > 0 && subs->latest.len == len && memcmp(subs->latest.subject, subject, len) == 0;
}

const struct holt_match *holt__subs_match(struct holt_subs *subs, const char *subject, size_t len) {
  struct holt_match *match = &subs->latest;
  if (is_latest(subs, subject, len)) return match;
  free_dead(subs);
  memcpy(match->subject, subject, match->len = len);
  match->count = 0;
  holt_trie_match(&subs->index, subject, len, add_to_match, match);
  if (match->count > 1) qsort(match->subs, match->count, sizeof(struct holt_sub *), by_age);
  return match;
}

bool holt_events_parse(struct holt_events *events, struct holt_buf body, struct holt_wire_event *wire) {
  if (holt_wire_event_read(body, wire, NULL) != 0) return false;
  const char *subject = (const char *)wire->subject.data;
  if (is_latest(&events->subs, subject, wire->subject.len)) return true; /* it has been checked */
  events->subs.latest.len = 0;
  return holt_subject_check(subject, wire->subject.len, false, NULL) == 0;
}

const struct holt_match *holt__subs_of_parsed(struct holt_subs *subs, const struct holt_wire_event *wire) {
  return subs->latest.len > 0 ? &subs->latest
                              : holt__subs_match(subs, (const char *)wire->subject.data, wire->subject.len);
}

static void tell_gateway(const struct holt_events *events, const struct holt_sub *sub, bool has_ended) {
  if (events->gateway.on_sub != NULL) events->gateway.on_sub(events->gateway_arg, sub, has_ended);
}

struct holt_sub *holt_events_subscribe(struct holt_events *events, const char *pattern, size_t len,
                                       holt_event_cb cb, void *arg) {
  events->was_heard = true;
  struct holt_sub *sub = holt__subs_add(&events->subs, pattern, len, cb, arg);
  sub->made_ms = holt_env_now_ms(events->env);
  holt_graph_subscribe(events->graph, &sub->subscription, &sub->item);
  if (events->on_sub != NULL) events->on_sub(events, sub, false);
  return sub;
}

void holt_events_hear_own(struct holt_events *events, struct holt_sub *sub) {
  HOLT_ASSERT(sub->membership == NULL);
  HOLT_ASSERT(!sub->hears_own);
  sub->hears_own = true;
  events->echoes.sub_count++;
}

void holt_events_unsubscribe(struct holt_events *events, struct holt_sub *sub) {
  if (events->on_sub != NULL) events->on_sub(events, sub, true);
  events->echoes.sub_count -= sub->hears_own;
  if (sub->membership != NULL) holt_graph_revoke(events->graph, sub->membership);
  events->groups.count -= sub->membership != NULL;
  if (sub->membership != NULL) events->groups.has_left = true;
  sub->membership = NULL;
  tell_gateway(events, sub, true);
  holt_graph_unsubscribe(events->graph, &sub->subscription, holt_env_now_ms(events->env));
  holt__subs_remove(&events->subs, sub);
}

void holt_events_subs(struct holt_events *events, uint64_t number,
                      void (*each)(void *arg, const struct holt_sub *sub), void *arg) {
  struct holt_list *all = &events->subs.all, *at = all;
  while (at->prev != all && HOLT_CONTAINER(at->prev, struct holt_sub, node)->number > number) at = at->prev;
  for (; at != all; at = at->next) each(arg, HOLT_CONTAINER(at, struct holt_sub, node));
}

/* --- Groups ------------------------------------------------------------------------------------------ */

void holt_events_enrol(struct holt_events *events, struct holt_sub *sub, const char *group) {
  char room[HOLT_SUBJECT_MAX + 1];
  struct holt_buf pattern = holt_trie_pattern(&sub->item, room);
  HOLT_ASSERT(holt_events_memberships(events) < HOLT_MEMBERSHIPS_MAX);
  sub->membership = holt_graph_join(events->graph, holt_graph_id(group), pattern, false);
  events->groups.count++;
  tell_gateway(events, sub, false);
}

size_t holt_events_memberships(const struct holt_events *events) {
  return events->groups.count;
}

void holt_events_set_leaving(struct holt_events *events, struct holt_sub *sub, bool is_leaving) {
  if (sub->membership->is_leaving == is_leaving) return;
  if (is_leaving) sub->departure = ++events->groups.departures;
  holt_graph_weigh(events->graph, sub->membership, !is_leaving, 0);
  tell_gateway(events, sub, false);
}

void holt_events_resign(struct holt_events *events, struct holt_sub *sub) {
  holt_events_set_leaving(events, sub, true);
  sub->resigned_ms = holt_env_now_ms(events->env);
}

uint64_t holt_events_take_oldest_ms(struct holt_events *events) {
  uint64_t now = holt_env_now_ms(events->env), born = events->groups.oldest_ms;
  events->groups.oldest_ms = UINT64_MAX;
  return now > born ? now - born : 0;
}

void holt_events_choose(struct holt_events *events, struct holt_wire_event *wire, bool is_heard_here) {
  wire->choices = holt_graph_choose(events->graph, wire, is_heard_here, events->groups.choices);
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
  for (size_t at = 0; at < choices.len; at += HOLT_WIRE_CHOICE_BYTES)
    if (holt_get_u64(choices.data + at) == group) return true;
  return false;
}

void holt__report_unclaimed(struct holt_events *events, const struct holt_wire_event *wire,
                            const struct holt_match *match) {
  for (size_t at = 0; at < wire->choices.len; at += HOLT_WIRE_CHOICE_BYTES) {
    uint64_t group = holt_get_u64(wire->choices.data + at);
    if (holt_get_u64(wire->choices.data + at + 8) != holt_graph_id(events->overlay->name)) continue;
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
  if (e->msg->born_ms < events->groups.oldest_ms) events->groups.oldest_ms = e->msg->born_ms;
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
