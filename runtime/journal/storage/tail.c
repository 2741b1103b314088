/* tail.c - the newest durable entries, kept in memory for the handlers and replicas that are up to date.
 *
 * They are the chunks of the last commits, so nothing is copied. Their positions have no gap, and end where
 * the log ends. Chunks go after one to two periods, or when a later commit finds too many. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "journal/storage/storage.h"

enum { BYTES_MAX = 1 << 20, CHUNKS_MAX = 1024, PERIOD_MS = 2000 };

struct holt__tail {
  struct holt_list chunks; /* The oldest is the first. */
  size_t count, bytes;
  struct holt__chunk *found; /* Where the last search ended, or NULL. */
  uint64_t unlabelled;       /* A position that is known to follow no label. */
  uint64_t expiring;         /* Chunks below this position go when the timer fires. */
  struct holt_timer timer;
};

static struct holt__chunk *chunk_at(struct holt_list *node) {
  return HOLT_CONTAINER(node, struct holt__chunk, node);
}

static uint64_t end_of(const struct holt__chunk *chunk) {
  return chunk->position + chunk->count;
}

static void drop_oldest(struct holt__tail *t) {
  struct holt__chunk *chunk = chunk_at(holt_list_shift(&t->chunks));
  struct holt_buf last = holt_dag_run_entry(&chunk->run, chunk->skip + chunk->count - 1);
  if (holt_dag_label(last).len == 0) t->unlabelled = end_of(chunk);
  if (t->found == chunk) t->found = NULL;
  t->count--;
  t->bytes -= chunk->run.bytes.len;
  holt__chunk_free(chunk);
}

static void expire_later(struct holt__tail *t) {
  t->expiring = end_of(chunk_at(t->chunks.prev));
  holt_timer_start(&t->timer, PERIOD_MS);
}

static void on_timer(void *arg) {
  struct holt__tail *t = arg;
  while (t->count > 0 && chunk_at(t->chunks.next)->position < t->expiring) drop_oldest(t);
  if (t->count > 0) expire_later(t);
}

void holt__tail_init(struct holt_journal *j) {
  j->tail = holt_alloc(sizeof *j->tail);
  holt_list_init(&j->tail->chunks);
  holt_timer_init(&j->tail->timer, j->all->env, on_timer, j->tail);
  j->tail->timer.name = "the newest entries of a journal";
}

void holt__tail_stop(struct holt_journal *j) {
  holt_timer_stop(&j->tail->timer);
}

void holt__tail_free(struct holt_journal *j) {
  while (j->tail->count > 0) drop_oldest(j->tail);
  free(j->tail);
}

void holt__tail_trim(struct holt_journal *j) {
  struct holt__tail *t = j->tail;
  while (t->bytes > BYTES_MAX || t->count > CHUNKS_MAX) drop_oldest(t);
}

void holt__tail_add(struct holt_journal *j, struct holt__chunk *chunk) {
  struct holt__tail *t = j->tail;
  HOLT_ASSERT(t->count == 0 || end_of(chunk_at(t->chunks.prev)) == chunk->position);
  chunk->inbound = NULL;
  holt_list_push(&t->chunks, &chunk->node);
  t->count++;
  t->bytes += chunk->run.bytes.len;
  if (!holt_timer_is_active(&t->timer)) expire_later(t);
}

static const struct holt__chunk *find(struct holt__tail *t, uint64_t position) {
  if (t->count == 0 || position < chunk_at(t->chunks.next)->position) return NULL;
  if (position >= end_of(chunk_at(t->chunks.prev))) return NULL;
  struct holt__chunk *chunk = t->found != NULL ? t->found : chunk_at(t->chunks.prev);
  while (position < chunk->position) chunk = chunk_at(chunk->node.prev);
  while (position >= end_of(chunk)) chunk = chunk_at(chunk->node.next);
  t->found = chunk;
  return chunk;
}

bool holt__tail_get(struct holt_journal *j, uint64_t position, struct holt_logstore_entry *out) {
  const struct holt__chunk *chunk = find(j->tail, position);
  if (chunk == NULL) return false;
  *out = holt__chunk_entry(chunk, (uint32_t)(position - chunk->position));
  out->arrival = position;
  return true;
}

const struct holt__chunk *holt__tail_find(const struct holt_journal *j, uint32_t chain, uint64_t number) {
  for (struct holt_list *at = j->tail->chunks.prev; at != &j->tail->chunks; at = at->prev) {
    const struct holt__chunk *chunk = chunk_at(at);
    if (chunk->chain != chain || number < chunk->first) continue;
    return number - chunk->first < chunk->count ? chunk : NULL;
  }
  return NULL;
}

bool holt__tail_key(struct holt_journal *j, const struct holt_logstore_entry *entry, struct holt_buf *key) {
  struct holt_logstore_entry before;
  *key = holt_buf(NULL, 0);
  if (entry->arrival <= holt_logstore_first(j->log)) return true;
  if (!holt__tail_get(j, entry->arrival - 1, &before)) return entry->arrival == j->tail->unlabelled;
  if (before.chain == entry->chain && before.number + 1 == entry->number) *key = holt_dag_label(before.bytes);
  return true;
}
