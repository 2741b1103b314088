/* subject.c - the subscriptions that an event has. */
#include <stdlib.h>

#include "base/mem.h"
#include "events/events_impl.h"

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

void *holt_bus_subscriber(struct holt_bus *bus, const char *pattern, size_t len, holt_event_cb cb,
                          const struct holt_sub *after) {
  struct holt_trie_item *item =
      after != NULL ? holt_trie_next(&after->item) : holt_trie_exact(&bus->subs.index, pattern, len);
  while (item != NULL && HOLT_CONTAINER(item, struct holt_sub, item)->cb != cb) item = holt_trie_next(item);
  return item == NULL ? NULL : HOLT_CONTAINER(item, struct holt_sub, item)->arg;
}

static void add_to_match(void *arg, struct holt_trie_item *item) {
  struct holt_match *match = arg;
  if (match->count == match->cap) {
    match->cap = match->cap == 0 ? 8 : match->cap * 2;
    match->subs = holt_realloc(match->subs, match->cap * sizeof(struct holt_sub *));
  }
  match->subs[match->count++] = HOLT_CONTAINER(item, struct holt_sub, item);
}

static int by_age(const void *a, const void *b) {
  const struct holt_sub *const *x = a, *const *y = b;
  return ((*x)->number > (*y)->number) - ((*x)->number < (*y)->number);
}

bool holt__subs_is_latest(const struct holt_subs *subs, const char *subject, size_t len) {
  return len > 0 && subs->latest.len == len && memcmp(subs->latest.subject, subject, len) == 0;
}

const struct holt_match *holt__subs_match(struct holt_subs *subs, const char *subject, size_t len) {
  struct holt_match *match = &subs->latest;
  if (holt__subs_is_latest(subs, subject, len)) return match;
  free_dead(subs);
  memcpy(match->subject, subject, match->len = len);
  match->count = 0;
  holt_trie_match(&subs->index, subject, len, add_to_match, match);
  if (match->count > 1) qsort(match->subs, match->count, sizeof(struct holt_sub *), by_age);
  return match;
}
