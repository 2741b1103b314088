/* subscriptions.c - subscriptions, and which of them match a subject. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "bus/events/delivery/delivery_impl.h"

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
  struct holt_trie_item *item = after != NULL ? holt_trie_next(&after->item)
                                              : holt_trie_exact(&events->delivery->subs.index, pattern, len);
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
  if (is_latest(&events->delivery->subs, subject, wire->subject.len)) return true; /* it has been checked */
  events->delivery->subs.latest.len = 0;
  return holt_subject_check(subject, wire->subject.len, false, NULL) == 0;
}

void holt__tell_gateway(const struct holt_events *events, const struct holt_sub *sub, bool has_ended) {
  if (events->gateway.on_sub != NULL) events->gateway.on_sub(events->gateway_arg, sub, has_ended);
}

struct holt_sub *holt_events_subscribe(struct holt_events *events, const char *pattern, size_t len,
                                       holt_event_cb cb, void *arg) {
  events->was_heard = true;
  struct holt_sub *sub = holt__subs_add(&events->delivery->subs, pattern, len, cb, arg);
  sub->made_ms = holt_env_now_ms(events->env);
  holt_graph_subscribe(events->graph, &sub->subscription, &sub->item);
  if (events->delivery->on_sub != NULL) events->delivery->on_sub(events, sub, false);
  return sub;
}

void holt_events_hear_own(struct holt_events *events, struct holt_sub *sub) {
  HOLT_ASSERT(sub->membership == NULL);
  HOLT_ASSERT(!sub->hears_own);
  sub->hears_own = true;
  events->delivery->echoes.sub_count++;
}

void holt_events_unsubscribe(struct holt_events *events, struct holt_sub *sub) {
  if (events->delivery->on_sub != NULL) events->delivery->on_sub(events, sub, true);
  events->delivery->echoes.sub_count -= sub->hears_own;
  if (sub->membership != NULL) holt_graph_revoke(events->graph, sub->membership);
  events->delivery->groups.count -= sub->membership != NULL;
  if (sub->membership != NULL) events->delivery->groups.has_left = true;
  sub->membership = NULL;
  holt__tell_gateway(events, sub, true);
  holt_graph_unsubscribe(events->graph, &sub->subscription, holt_env_now_ms(events->env));
  holt__subs_remove(&events->delivery->subs, sub);
}

void holt_events_subs(struct holt_events *events, uint64_t number,
                      void (*each)(void *arg, const struct holt_sub *sub), void *arg) {
  struct holt_list *all = &events->delivery->subs.all, *at = all;
  while (at->prev != all && HOLT_CONTAINER(at->prev, struct holt_sub, node)->number > number) at = at->prev;
  for (; at != all; at = at->next) each(arg, HOLT_CONTAINER(at, struct holt_sub, node));
}

const struct holt_match *holt__match(struct holt_events *events, struct holt_buf subject) {
  return holt__subs_match(&events->delivery->subs, (const char *)subject.data, subject.len);
}

const struct holt_match *holt__match_parsed(struct holt_events *events, const struct holt_wire_event *wire) {
  return events->delivery->subs.latest.len > 0 ? &events->delivery->subs.latest
                                               : holt__match(events, wire->subject);
}

const struct holt_sub *holt__next_sub(const struct holt_events *events, const struct holt_sub *sub) {
  const struct holt_list *node = sub != NULL ? sub->node.next : events->delivery->subs.all.next;
  return node == &events->delivery->subs.all ? NULL : HOLT_CONTAINER(node, struct holt_sub, node);
}

uint64_t holt__subs_made(const struct holt_events *events) {
  return events->delivery->subs.made;
}

void holt__watch_subs(struct holt_events *events, holt_sub_cb cb) {
  events->delivery->on_sub = cb;
}
