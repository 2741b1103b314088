/* subscription_counts.c - how many subscriptions a start has made for each pattern.
 *
 * Adverts name each pattern once. So they cannot tell a node that closes during its start whether a second
 * subscription of a pattern was yet to come, and misses the events that the first has had (pending_events.c).
 *
 * - When a start ends, it counts the subscriptions of each pattern that has several.
 * - The checkpoint takes the counts to the next start (checkpoint.c).
 * - A start that does not end passes on the counts that it has heard. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/rand.h"
#include "bus/events/startup/startup_impl.h"

enum { PATTERNS_MAX = 4096 };

uint64_t holt__pattern_hash(const struct holt_sub *sub) {
  char room[HOLT_SUBJECT_MAX + 1];
  struct holt_buf pattern = holt_trie_pattern(&sub->item, room);
  return holt_hash_bytes(0, pattern.data, pattern.len);
}

static void set_count(struct holt_map *counts, uint64_t pattern, uint64_t count) {
  if (counts->count == PATTERNS_MAX) return;
  uint64_t *value = holt_alloc(sizeof *value);
  *value = count;
  free(holt_map_set(counts, pattern, value));
}

static void free_counts(struct holt_map *counts) {
  uint64_t pattern;
  void *count;
  for (size_t cursor = 0; holt_map_next(counts, &cursor, &pattern, &count);) free(count);
  holt_map_free(counts);
}

/* Patterns with one subscription are left out. */
static struct holt_map count_present(struct holt_events *events) {
  struct holt_map counts = {0};
  for (const struct holt_sub *sub = NULL; (sub = holt__next_sub(events, sub)) != NULL;) {
    if (holt_trie_next(&sub->item) == NULL) continue; /* A count begins at 2, for this last one. */
    uint64_t pattern = holt__pattern_hash(sub);
    const uint64_t *count = holt_map_get(&counts, pattern);
    set_count(&counts, pattern, count != NULL ? *count + 1 : 2);
  }
  return counts;
}

void holt__subscription_counts_hear(struct holt_events *events, uint64_t pattern, uint64_t count) {
  if (!events->startup->subscriptions.is_taken)
    set_count(&events->startup->subscriptions.counts, pattern, count);
}

void holt__subscription_counts_take(struct holt_events *events) {
  free_counts(&events->startup->subscriptions.counts);
  events->startup->subscriptions.counts = count_present(events);
  events->startup->subscriptions.is_taken = true;
}

struct holt_set holt__subscription_counts_lacking(struct holt_events *events) {
  struct holt_set lacking = {0};
  struct holt_map present = count_present(events);
  uint64_t pattern;
  void *former;
  for (size_t cursor = 0;
       holt_map_next(&events->startup->subscriptions.counts, &cursor, &pattern, &former);) {
    const uint64_t *count = holt_map_get(&present, pattern);
    if (count == NULL || *count < *(uint64_t *)former) holt_set_append(&lacking, pattern);
  }
  holt_set_sort(&lacking);
  free_counts(&present);
  return lacking;
}

void holt__subscription_counts_free(struct holt_events *events) {
  free_counts(&events->startup->subscriptions.counts);
}
