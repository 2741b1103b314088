/* compact.c - the disk gets back what deleted entries took: one compaction of the store for all callers.
 *
 * - The store does the work, off the loop; commits wait behind it, so emits do.
 * - The node closes: the compaction ends early, and its callers hear so.
 * - It fails: all goes on as before; if not even that, the next commit tells. */
#include <stdlib.h>

#include "base/mem.h"
#include "journal/storage/storage.h"

struct holt__compactions {
  struct holt_list waiting; /* The callers of the compaction in progress. */
  bool is_running;
  uint64_t bytes_before;
};

void holt__compactions_init(struct holt_journals *all) {
  all->compactions = holt_alloc(sizeof *all->compactions);
  holt_list_init(&all->compactions->waiting);
}

void holt__compactions_free(struct holt_journals *all) {
  free(all->compactions);
}

static void compacted(void *arg, int status, const struct holt_err *err) {
  struct holt_journals *all = arg;
  (void)status;
  all->compactions->is_running = false;
  holt__stall_end(all, HOLT__STALL_COMPACT);
  uint64_t after = holt_kv_size_bytes(all->kv);
  uint64_t freed = after < all->compactions->bytes_before ? all->compactions->bytes_before - after : 0;
  struct holt_list waiting;
  holt_list_init(&waiting);
  holt_list_move(&waiting, &all->compactions->waiting);
  struct holt_list *at;
  while ((at = holt_list_shift(&waiting)) != NULL) {
    struct holt_journal_compaction *compaction = HOLT_CONTAINER(at, struct holt_journal_compaction, node);
    compaction->cb(compaction->arg, err, freed);
  }
}

int holt_journal_compact(struct holt_journal *j, struct holt_journal_compaction *compaction) {
  struct holt_journals *all = j->all;
  if (!holt__journal_is_running(j) || j->opens == 0) return HOLT_ECLOSED;
  if (j->state == HOLT__BROKEN) return HOLT_EIO;
  holt_list_init(&compaction->node);
  holt_list_push(&all->compactions->waiting, &compaction->node);
  if (all->compactions->is_running) return 0;
  all->compactions->is_running = true;
  all->compactions->bytes_before = holt_kv_size_bytes(all->kv);
  int rc = holt_kv_compact(all->kv, compacted, all);
  holt__stall_begin(all, HOLT__STALL_COMPACT);
  if (rc == 0) return 0;
  all->compactions->is_running = false;
  holt__stall_end(all, HOLT__STALL_COMPACT);
  holt_list_remove(&compaction->node);
  return rc;
}

void holt_journal_compact_cancel(struct holt_journal_compaction *compaction) {
  holt_list_remove(&compaction->node);
}

void holt__compactions_stop(struct holt_journals *all) {
  if (all->compactions->is_running && all->kv != NULL) holt_kv_compact_stop(all->kv);
}
