/* chunks.c - entries that the index has admitted, until their commit has ended. */
#include <stdlib.h>

#include "base/mem.h"
#include "journal/storage/storage.h"

struct holt__chunks {
  struct holt_list queued;    /* For the next commit. */
  struct holt_list collected; /* In the commit. */
  size_t bytes;               /* Of both. */
  /* The worker's buffer. */
  struct holt_logstore_entry *entries;
  uint32_t entry_cap;
};

void holt__chunks_init(struct holt_journal *j) {
  j->chunks = holt_alloc(sizeof *j->chunks);
  holt_list_init(&j->chunks->queued);
  holt_list_init(&j->chunks->collected);
}

void holt__chunks_free(struct holt_journal *j) {
  holt__chunks_collect(j);
  HOLT_LIST_EACH(&j->chunks->collected, at, next)
    holt__chunk_free(HOLT_CONTAINER(at, struct holt__chunk, node));
  free(j->chunks->entries);
  free(j->chunks);
}

const struct holt__chunk *holt__chunks_add(struct holt_journal *j, const struct holt_dag_admitted *admitted,
                                           struct holt__inbound *inbound) {
  struct holt__chunk *chunk = holt_alloc(sizeof *chunk);
  holt_dag_run_copy(&chunk->run, admitted->run);
  chunk->skip = admitted->skip;
  chunk->count = admitted->count;
  chunk->first = admitted->first;
  chunk->author = admitted->author;
  chunk->chain = admitted->chain;
  chunk->inbound = inbound;
  holt_list_push(&j->chunks->queued, &chunk->node);
  j->chunks->bytes += chunk->run.bytes.len;
  return chunk;
}

bool holt__chunks_are_queued(const struct holt_journal *j) {
  return !holt_list_is_empty(&j->chunks->queued);
}

size_t holt__chunks_bytes(const struct holt_journal *j) {
  return j->chunks->bytes;
}

const struct holt__chunk *holt__chunks_find(const struct holt_journal *j, uint32_t chain, uint64_t number) {
  struct holt_list *const lists[] = {&j->chunks->queued, &j->chunks->collected};
  for (size_t i = 0; i < 2; i++)
    HOLT_LIST_EACH(lists[i], at, next) {
      struct holt__chunk *chunk = HOLT_CONTAINER(at, struct holt__chunk, node);
      if (chunk->chain == chain && number >= chunk->first && number - chunk->first < chunk->count)
        return chunk;
    }
  return NULL;
}

/* --- With a commit -------------------------------------------------------------------------------------- */

void holt__chunks_collect(struct holt_journal *j) {
  holt_list_move(&j->chunks->collected, &j->chunks->queued);
}

const struct holt_list *holt__chunks_collected(const struct holt_journal *j) {
  return &j->chunks->collected;
}

static int append_chunk(const struct holt_journal *j, struct holt_kv_txn *txn, struct holt__chunk *chunk,
                        uint64_t now_ms) {
  struct holt__chunks *c = j->chunks;
  if (c->entry_cap < chunk->count) {
    c->entry_cap = chunk->count;
    c->entries = holt_realloc(c->entries, c->entry_cap * sizeof *c->entries);
  }
  for (uint32_t i = 0; i < chunk->count; i++) {
    c->entries[i] = holt__chunk_entry(chunk, i);
    c->entries[i].time_ms = holt_dag_entry_time(c->entries[i].bytes);
  }
  const struct holt_dag_certificate *opening = chunk->run.certificate;
  int rc = opening == NULL ? 0 : holt__view_name(j->all, txn, chunk->run.author, opening->node);
  return rc != 0 ? rc : holt_logstore_append(j->log, c->entries, chunk->count, now_ms, &chunk->position);
}

int holt__chunks_write(const struct holt_journal *j, struct holt_kv_txn *txn, uint64_t now_ms) {
  int rc = 0;
  HOLT_LIST_EACH(&j->chunks->collected, at, next)
    if (rc == 0) rc = append_chunk(j, txn, HOLT_CONTAINER(at, struct holt__chunk, node), now_ms);
  return rc;
}

void holt__chunks_release(struct holt_journal *j) {
  if (!holt_list_is_empty(&j->chunks->collected)) holt__tail_trim(j);
  for (struct holt_list *at; (at = holt_list_shift(&j->chunks->collected)) != NULL;) {
    struct holt__chunk *chunk = HOLT_CONTAINER(at, struct holt__chunk, node);
    bool is_durable = chunk->position > 0 && chunk->position < holt_logstore_next(j->log);
    j->chunks->bytes -= chunk->run.bytes.len;
    if (is_durable && !holt__journal_has_ended(j))
      holt__tail_add(j, chunk);
    else
      holt__chunk_free(chunk);
  }
}
