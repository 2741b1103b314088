/* admit.c - what follows when the index admits entries: they are queued for the next commit, the replicas
 * learn of them, and forks and gaps are reported. */
#include <stdio.h>

#include "journal/peers/replicas.h"
#include "journal/storage/storage.h"
#include "journal/writing/writing_impl.h"

static void name_author(const struct holt_journal *j, uint32_t number, char text[2 * HOLT_DAG_KEY + 1]) {
  struct holt_dag_author author;
  holt_dag_author(j->dag, number, &author);
  holt__hex(author.key, HOLT_DAG_KEY, text);
}

static void tell_fork(struct holt_journal *j, uint32_t chain_number) {
  char text[2 * HOLT_DAG_KEY + 1];
  struct holt_dag_chain chain;
  holt_dag_chain(j->dag, chain_number, &chain);
  struct holt_journal_notice notice = {.event = HOLT_JOURNAL_FORKED, .text = text, .number = chain.first};
  notice.has_proof = holt__journal_fork_proof(j, chain_number, notice.proof);
  name_author(j, chain.author, text);
  j->counts.forks++;
  holt__journal_notify(j, &notice);
}

/* Groups learn from this note that entries never came here: see holt.journal.gaps. */
static void note_truncated(struct holt_journal *j, const char *author, uint64_t horizon) {
  char key[sizeof "truncated/" + 2 * (size_t)HOLT_DAG_KEY];
  uint64_t before[2] = {0};
  snprintf(key, sizeof key, "truncated/%s", author);
  uint64_t times = holt__numbers_load(j, key, before, 2) ? before[1] + 1 : 1;
  holt__numbers_save(j, key, (const uint64_t[]){horizon, times}, 2);
}

/* The same for entries that no later entry of their author follows here. Another holder may yet send them. */
static void note_absent(struct holt_journal *j, const char *author, uint64_t number) {
  char key[sizeof "absent/" + 2 * (size_t)HOLT_DAG_KEY];
  uint64_t before = 0;
  uint64_t changes = holt__numbers_load(j, "absent", &before, 1) ? before + 1 : 1;
  snprintf(key, sizeof key, "absent/%s", author);
  holt__numbers_save(j, key, &number, 1);
  holt__numbers_save(j, "absent", &changes, 1);
}

static void tell_cut(struct holt_journal *j, uint32_t author_number, bool is_excused) {
  struct holt_dag_author author;
  char text[2 * HOLT_DAG_KEY + 1];
  holt_dag_author(j->dag, author_number, &author);
  name_author(j, author_number, text);
  if (is_excused)
    note_absent(j, text, author.excused);
  else
    note_truncated(j, text, author.horizon);
  holt__journal_tell(j, HOLT_JOURNAL_TRUNCATED, text, is_excused ? author.excused : author.horizon, NULL);
}

static uint32_t count_without_labels(const struct holt__chunk *chunk) {
  uint32_t count = 0;
  for (uint32_t i = 0; i < chunk->count; i++)
    count += holt_dag_label(holt_dag_run_entry(&chunk->run, chunk->skip + i)).len == 0;
  return count;
}

void holt__writing_enqueue(struct holt_journal *j, const struct holt_dag_result *result,
                           const struct holt_dag_run *own, struct holt__inbound *inbound) {
  bool is_own_admitted = false;
  for (size_t i = 0; i < result->admitted_count; i++) {
    const struct holt_dag_admitted *admitted = &result->admitted[i];
    const struct holt__chunk *chunk = holt__chunks_add(j, admitted, admitted->run == own ? inbound : NULL);
    if (admitted->run == own) is_own_admitted = true;
    if (admitted->source != 0) j->counts.received += count_without_labels(chunk);
    holt__replicas_admitted(j, admitted);
    if (admitted->is_fork) tell_fork(j, admitted->chain);
    if (admitted->is_cut) tell_cut(j, admitted->author, false);
  }
  if (result->is_horizon_moved) holt__replicas_owe(j, HOLT__OWE_HORIZONS);
  for (uint32_t author = 0; result->is_horizon_moved && holt_dag_next_excused(j->dag, &author);)
    tell_cut(j, author, true);
  if (!is_own_admitted && inbound != NULL) holt__inbound_done(inbound);
}

int holt__writing_take_horizon(struct holt_journal *j, const struct holt__journal_peer *peer,
                               struct holt_buf bytes) {
  struct holt_dag_horizon horizon;
  struct holt_dag_ops ops = holt__dag_ops(j->loop_crypto);
  struct holt_dag_result result;
  int rc = holt_dag_horizon_read(bytes, j->name, &ops, &horizon);
  if (rc != 0) return rc;
  rc = holt_dag_horizon_told(j->dag, &horizon, peer->source, &result);
  holt__writing_enqueue(j, &result, NULL, NULL); /* what waited for entries that are not to be had */
  return rc;
}
