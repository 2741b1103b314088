/* status.c - what an operator sees of a journal: its authors, and figures. */
#include <stdio.h>

#include "journal/authors/authors.h"
#include "journal/peers/replicas.h"
#include "journal/retention/retention.h"
#include "journal/storage/storage.h"

size_t holt_journal_author_count(const struct holt_journal *j) {
  return holt_dag_author_count(j->dag);
}

/* The chain of the author's newest entry: branches, and what begins behind a horizon, are chains of their
 * own. Of several the one with the lower hash, so that it is the same everywhere. */
static void newest_chain(struct holt_journal *j, const struct holt_dag_author *author,
                         struct holt_dag_chain *out) {
  struct holt_dag_chain chain;
  *out = (struct holt_dag_chain){.next = HOLT_DAG_NO_CHAIN};
  if (author->chain == HOLT_DAG_NO_CHAIN) return; /* known by name only */
  holt_dag_chain(j->dag, author->chain, out);
  for (uint32_t at = out->next; at != HOLT_DAG_NO_CHAIN; at = chain.next) {
    holt_dag_chain(j->dag, at, &chain);
    if (chain.tip < out->tip) continue;
    if (chain.tip > out->tip || memcmp(chain.tip_hash, out->tip_hash, sizeof chain.tip_hash) < 0)
      *out = chain;
  }
}

static void find_proof(struct holt_journal *j, const struct holt_dag_author *author,
                       struct holt_journal_author *out) {
  struct holt_dag_chain chain;
  for (uint32_t at = author->chain; at != HOLT_DAG_NO_CHAIN && !out->has_proof; at = chain.next) {
    holt_dag_chain(j->dag, at, &chain);
    out->has_proof = holt__journal_fork_proof(j, at, out->proof);
    out->proof_number = chain.first;
  }
}

bool holt_journal_author(struct holt_journal *j, size_t index, struct holt_journal_author *out) {
  struct holt_dag_author author;
  struct holt_dag_chain chain;
  if (index >= holt_dag_author_count(j->dag)) return false;
  holt_dag_author(j->dag, (uint32_t)index, &author);
  newest_chain(j, &author, &chain);
  memset(out, 0, sizeof *out);
  memcpy(out->key, author.key, sizeof out->key);
  memcpy(out->holder, author.directory, sizeof out->holder);
  memcpy(out->tip, chain.tip_hash, sizeof out->tip);
  snprintf(out->node, sizeof out->node, "%s", holt__author_info(j, (uint32_t)index).name);
  out->number = chain.tip;
  out->horizon = author.horizon;
  out->is_forked = author.is_forked;
  out->is_self = index == j->self;
  if (author.is_forked) find_proof(j, &author, out);
  return true;
}

static void fill_tip(struct holt_journal *j, uint32_t index, struct holt_journal_tip *out) {
  struct holt_dag_author author;
  struct holt_dag_chain chain;
  holt_dag_author(j->dag, index, &author);
  newest_chain(j, &author, &chain);
  *out = (struct holt_journal_tip){.index = index,
                                   .number = chain.tip,
                                   .horizon = author.horizon,
                                   .excused = author.excused,
                                   .revision = author.revision,
                                   .is_forked = author.is_forked};
  memcpy(out->key, author.key, sizeof out->key);
}

bool holt_journal_tip(struct holt_journal *j, const uint8_t key[32], struct holt_journal_tip *out) {
  uint32_t index;
  if (holt_dag_author_find(j->dag, key, &index) != 0) return false;
  fill_tip(j, index, out);
  return true;
}

size_t holt_journal_tips(struct holt_journal *j, uint64_t since, struct holt_journal_tip *out, size_t max) {
  size_t count = 0;
  uint32_t index = holt_dag_changed_since(j->dag, since);
  for (; index != HOLT_DAG_NO_AUTHOR && count < max; index = holt_dag_changed_after(j->dag, index))
    fill_tip(j, index, &out[count++]);
  return count;
}

uint32_t holt_journal_holder_count(const struct holt_journal *j) {
  return holt__replicas_ready(j);
}

void holt_journal_status(struct holt_journal *j, struct holt_journal_status *out) {
  struct holt_dag_status dag;
  holt_dag_status(j->dag, &dag);
  *out = j->counts;
  holt__unconfirmed_status(j, out);
  memcpy(out->id, holt_signer_public(j->all->directory_key), sizeof out->id);
  out->first = holt_logstore_first(j->log);
  out->next = holt_logstore_next(j->log);
  out->entries = out->next - out->first - holt_logstore_labels(j->log);
  out->bytes = holt_kv_size_bytes(j->all->kv);
  out->bytes_free = holt_kv_free_bytes(j->all->kv);
  out->penned = dag.pen_runs;
  out->pen_evicted = dag.evicted;
  out->branches_refused = dag.branches_refused;
  out->is_full = j->state == HOLT__PAUSED && j->failure.code == HOLT_ENOSPC;
  holt__replicas_status(j, out);
}
