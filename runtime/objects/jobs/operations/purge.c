/* purge.c - removing all jobs of a queue, by a clear or at the start of an import.
 *
 * Its cost depends on the jobs that run, not on the backlog. Options, pauses and tombstones outlast it. The
 * replies of the removed jobs follow in bounded steps: see collections/finalizer.c. */
#include "objects/jobs/lifecycle/park.h"
#include "objects/jobs/operations/operations.h"

void holt__op_purge(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  holt__policy_purged(run->c, queue, holt_buf_text(queue->name));
  holt__park_end_all(run, queue);
  struct holt_tree index = holt_tree_share(&queue->index);
  struct holt_tree records = holt_tree_share(&queue->sides[HOLT__JOBS]);
  struct holt_tree more = holt_tree_share(&queue->sides[HOLT__MORE]);
  holt__options_clear_rest(run, queue, op);
  if (run->is_silent) holt__result_tell(run, queue, HOLT_JOB_NONE); /* No watcher has heard of it. */
  holt__tombstones_keep(run, queue, &more);
  holt__tombstones_begin(run, queue, &index, &records);
  holt_tree_bury(&index, &run->c->grave);
  holt_tree_bury(&records, &run->c->grave);
  holt_tree_bury(&more, &run->c->grave);
}

void holt__op_replace(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  holt__finalizer_detach(run, queue, op->numbers[0]);
  holt__finalizer_reschedule(run, queue, op->numbers[0]); /* An earlier import may have stopped halfway. */
  holt__op_purge(run, queue, op);
  holt__job_skip_to(run, queue, op->numbers[1]);
}

void holt__purge_finalize(struct holt__run *run, const char *name, const struct holt_item *record) {
  struct holt__tombstone orphan;
  if (holt__tombstone_read(record, &orphan)) return; /* Its lease is over. */
  struct holt__job job;
  if (!holt__job_read(record, &job)) return;
  holt__job_end(run, NULL, &job, (struct holt__end){.how = HOLT__END_PURGE, .purged_queue = name});
}

void holt__purge_postpone(struct holt__run *run, const struct holt_object *queue, uint64_t delay_ms) {
  uint64_t now_ms = run->c->now_ms, due_ms = now_ms + delay_ms;
  for (struct holt__batch *batch = run->c->batches; batch; batch = batch->next) {
    if (strcmp(batch->name, queue->name) != 0) continue;
    if (batch->due_ms > now_ms && batch->due_ms < due_ms) holt__batch_postpone(run->c, batch, due_ms);
  }
}

void holt__purge_revoke(struct holt__run *run, const struct holt_object *queue, const struct holt__job *job) {
  uint8_t number[8];
  holt__position_key(number, job->number);
  struct holt_buf key = holt_buf(number, sizeof number);
  for (struct holt__batch *batch = run->c->batches; batch; batch = batch->next) {
    if (strcmp(batch->name, queue->name) != 0) continue;
    const struct holt_item *record = holt_tree_get(&batch->items, key);
    struct holt__job purged;
    if (!record || !holt__job_read(record, &purged)) continue;
    if (holt_buf_is_equal(purged.id, job->id) && holt_buf_is_equal(purged.reply, job->reply)) {
      holt__batch_remove(run->c, batch, key);
      return;
    }
  }
}
