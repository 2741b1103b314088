/* teardown.c - stopping the timers of journals, and freeing their modules. */
#include "journal/teardown.h"

#include <stdlib.h>

#include "journal/authors/authors.h"
#include "journal/cursors.h"
#include "journal/dispatch.h"
#include "journal/exchange/exchange.h"
#include "journal/read.h"
#include "journal/repair/repair.h"
#include "journal/retention/retention.h"
#include "journal/storage/storage.h"
#include "journal/writing/writing.h"

static void stop(struct holt_journal *j) {
  holt__retention_stop(j);
  holt__writeback_stop(j);
  holt__tail_stop(j);
  holt__exchanges_stop(j);
  holt__repair_stop(j);
  holt_post_cancel(&j->turn);
}

static void free_journal(struct holt_journal *j) {
  holt_list_remove(&j->node);
  holt__journal_reader_free(j);
  holt__writing_free(j);
  holt__retention_free(j);
  holt__repair_free(j);
  holt__exchanges_free(j);
  holt__authors_free(j);
  holt__cursors_free(j);
  holt__chunks_free(j);
  holt__tail_free(j);
  holt__notes_free(j);
  holt__writeback_free(j);
  holt__replicas_free(j);
  holt_dag_free(j->dag);
  if (j->log != NULL) holt_logstore_close(j->log);
  holt_crypto_free(j->loop_crypto);
  holt_signer_free(j->chain);
  free(j);
}

void holt__journal_abandon(struct holt_journal *j) {
  stop(j);
  free_journal(j);
}

static void free_all(struct holt_journals *all) {
  holt__creation_free(all);
  holt__compactions_free(all);
  holt__dispatch_free(all);
  holt__stall_free(all);
  holt__journals_store_free(all);
  holt__journal_peers_free(all);
  free(all->node_name);
  free(all->directory);
  free(all);
}

static void on_closed(void *arg) {
  struct holt_journals *all = arg;
  holt_env_end_cancel(&all->end);
  free_all(all);
}

/* The env went before workers or store had told that they have ended. */
static void on_end(void *arg) {
  struct holt_journals *all = arg;
  HOLT_LIST_EACH(&all->journals, at, next) free_journal(HOLT_CONTAINER(at, struct holt_journal, node));
  if (all->kv != NULL) holt_kv_forget(all->kv);
  free_all(all);
}

void holt__journals_reap(struct holt_journals *all) {
  if (!holt_list_is_empty(&all->journals) || holt__creation_is_probing(all)) return;
  if (all->kv != NULL)
    holt_kv_close(all->kv, on_closed, all);
  else
    on_closed(all);
}

void holt__journal_reap(struct holt_journal *j) {
  struct holt_journals *all = j->all;
  if (holt__writing_is_busy(j)) return;
  free_journal(j);
  holt__journals_reap(all);
}

void holt__journals_end(struct holt_journals *all) {
  holt__journals_move(all, HOLT__ENDED);
  all->end = (struct holt_env_end){.cb = on_end, .arg = all};
  holt_env_at_end(all->env, &all->end);
  HOLT_LIST_EACH(&all->journals, at, next) {
    struct holt_journal *j = HOLT_CONTAINER(at, struct holt_journal, node);
    stop(j);
    if (!holt__writing_is_busy(j)) free_journal(j);
  }
  holt__stall_stop(all);
  holt__journals_reap(all);
}
