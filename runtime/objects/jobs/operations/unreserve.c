/* unreserve.c - giving back a job whose number its holder does not know yet.
 *
 * A member applies nothing while its Lua computes. It does see in the log which entry holds its reserve, and
 * when: that gives the revision of the job's record, and the end of the lease. */
#include "objects/jobs/operations/operations.h"

/* Load the job that the entry `revision` has leased until `due_ms`. False: none, and nothing to close. */
static bool find(const struct holt_object *queue, uint64_t revision, uint64_t due_ms, struct holt__job *job) {
  uint8_t from[9] = {[8] = HOLT__DUE_JOB};
  struct holt_cursor cursor;
  holt__position_key(from, due_ms);
  holt_cursor_seek(&cursor, &queue->due, holt_buf(from, sizeof from));
  for (const struct holt_item *due; (due = holt_cursor_next(&cursor)) != NULL;) {
    if (holt__position_of(due->bytes) != due_ms || due->bytes[8] != HOLT__DUE_JOB) break;
    bool is_there = holt__job_load(queue, holt__position_of(due->bytes + sizeof from), job);
    if (is_there && job->state == HOLT_JOB_LEASED && job->record->revision == revision) return true;
    holt__job_close(job);
  }
  return false;
}

void holt__op_unreserve(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  size_t answer_len = run->answer->len;
  struct holt__job job;
  bool has_found = false;
  while (find(queue, op->numbers[0], op->numbers[1], &job)) {
    struct holt__op nack = {.op = HOLT_OP_NACK, .numbers = {job.number, job.fence, 0, HOLT_NACK_UNTRIED}};
    holt__job_close(&job);
    holt__op_nack(run, queue, &nack);
    has_found = true;
    if (run->c->version < 5) break;
  }
  holt__tombstone_unreserve(run, queue, op->numbers[0], op->numbers[1]);
  run->answer->len = answer_len; /* The operation has one result, however many jobs go back. */
  holt__run_answer(run, has_found, NULL);
}
