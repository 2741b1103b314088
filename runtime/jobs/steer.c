/* steer.c - the operations of operators (pause, retry, cancel, promote) and of an import (put_back,
 * remember, skip_to). */
#include <string.h>

#include "jobs/tenant.h"

static void pause_queue(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  holt__queue_pause(run, queue, op->numbers[0] != 0, 0);
  holt__run_answer(run, true, NULL);
}

/* Add a job that was accepted before. Its id names it as long as it exists, and keeps the time it has.
 * From version 4 on the job comes without its id, if another job has that. */
static void readmit(struct holt__run *run, struct holt_object *queue, struct holt__job *job) {
  job->number = holt__job_number(run, queue);
  struct holt__id known;
  bool is_known = job->from.len == 0 && holt__id_load(queue, job->id, &known);
  if (is_known && run->c->version >= 4 && holt__id_has_job(queue, job->id, known)) job->id.len = 0;
  if (job->id.len > 0 && job->from.len == 0) {
    known.number = job->number;
    holt__id_store(run, queue, job->id, known);
  }
  holt__job_admit(run, queue, job);
}

/* Put the dead letter back into its original queue. False: that queue does not exist. */
static bool send_back(struct holt__run *run, struct holt_object *queue, const struct holt__job *letter) {
  struct holt_object *origin = holt__other_queue(run, queue, letter->from, NULL);
  if (!origin) return false;
  struct holt__job job = {.rank = letter->rank,
                          .key = letter->key,
                          .id = letter->id,
                          .tenant = letter->tenant,
                          .error = letter->error,
                          .traceback = letter->traceback,
                          .history = letter->history,
                          .body = letter->body};
  readmit(run, origin, &job);
  return true;
}

static void retry(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  uint64_t count = 0, left = op->numbers[0] < HOLT_JOB_RETRIES_MAX ? op->numbers[0] : HOLT_JOB_RETRIES_MAX;
  struct holt_buf from = op->texts[0];
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &queue->tree, holt_buf(NULL, 0));
  for (struct holt_item *item; count < left && (item = holt_cursor_next(&cursor)) != NULL;) {
    struct holt__job letter;
    holt__job_load_ready(queue, item, &letter);
    bool is_meant = letter.from.len > 0 &&
                    (from.len == 0 ||
                     (from.len == letter.from.len && memcmp(from.data, letter.from.data, from.len) == 0));
    if (is_meant && send_back(run, queue, &letter)) {
      holt__job_finish(run, queue, &letter);
      count++;
    }
    holt__job_seek_after(&cursor, &queue->tree, item);
    holt__job_close(&letter);
  }
  holt__job_answer(run, count > 0, count);
}

/* The id of a canceled job is forgotten, so that the job can be put again. */
static void cancel(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job;
  bool is_there = holt__job_find(queue, op->texts[0], op->numbers[0], &job);
  if (is_there) {
    if (job.state == HOLT_JOB_LEASED) holt__queue_tell_revoked(run, queue);
    struct holt__id known;
    if (holt__id_load(queue, job.id, &known) && known.number == job.number)
      holt__id_forget(run, queue, job.id);
    holt__job_disarm(run->c, queue, &job);
    struct holt_job_result result = {.state = HOLT_JOB_FAILED, .error = holt_buf_text("it was canceled")};
    holt__result_report(run, queue, &job, result);
    holt__job_consume(run, queue, &job);
  }
  holt__job_close(&job);
  holt__run_answer(run, is_there, NULL);
}

/* A job that also waits for its key loses its delay, and keeps its place. */
static void promote(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job;
  bool is_delayed = holt__job_find(queue, op->texts[0], op->numbers[0], &job) &&
                    (job.state == HOLT_JOB_DELAYED ||
                     (job.state == HOLT_JOB_WAITING && (job.due_ms > run->c->now_ms || job.at_ms != 0)));
  if (is_delayed) {
    holt__job_disarm(run->c, queue, &job);
    job.due_ms = job.at_ms = 0;
    holt__job_enter(run, queue, &job);
  }
  holt__job_close(&job);
  holt__run_answer(run, is_delayed, NULL);
}

/* --- Import -------------------------------------------------------------------------------------------- */

static void put_back(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  uint64_t delay_ms = op->numbers[3], age_ms = op->numbers[5];
  struct holt__job job = {.rank = holt__rank_of((int64_t)op->numbers[1]),
                          .attempts = (uint32_t)op->numbers[2],
                          .due_ms = delay_ms > 0 ? holt__job_after(run, delay_ms) : 0,
                          .at_ms = op->numbers[4],
                          .key = op->texts[0],
                          .id = op->texts[1],
                          .error = op->texts[2],
                          .traceback = op->texts[3],
                          .from = op->texts[4],
                          .tenant = op->texts[5],
                          .body = op->value};
  if (age_ms > 0 && age_ms < HOLT__FAR_MS) job.since_ms = run->c->now_ms + HOLT__FAR_MS - age_ms;
  holt__job_skip_to(run, queue, op->numbers[0]);
  readmit(run, queue, &job);
  /* A retried letter has no attempts, and its error may be older than the queue's last. */
  if (job.error.len > 0) holt__index_error(queue, &job, job.attempts > 0 ? run->revision : 0);
  holt__job_answer(run, true, job.number);
}

/* An id whose job is in the queue goes on naming that job. */
static void remember(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt_buf id = op->texts[0];
  struct holt__id known;
  bool has_job = holt__id_load(queue, id, &known) && holt__id_has_job(queue, id, known);
  bool is_done = id.len > 0 && op->numbers[1] > 0;
  if (!is_done && !has_job && run->was_done && run->c->version >= 4) holt__id_forget(run, queue, id);
  if (is_done) {
    holt__id_forget(run, queue, id);
    holt__id_remember(run, queue, id, has_job ? known.number : op->numbers[0], op->numbers[1]);
  }
  holt__run_answer(run, is_done, NULL);
}

static void skip_to(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  holt__job_skip_to(run, queue, op->numbers[0]);
  holt__run_answer(run, true, NULL);
}

const struct holt__op_type holt__op_pause = {
    {.name = "pause", .op = HOLT_OP_PAUSE, .numbers = 1, .version = 2}, pause_queue};
const struct holt__op_type holt__op_retry = {{.name = "retry",
                                              .op = HOLT_OP_RETRY,
                                              .numbers = 1,
                                              .texts = 1,
                                              .version = 2,
                                              .result = HOLT_RESULT_BYTES},
                                             retry};
const struct holt__op_type holt__op_cancel = {
    {.name = "cancel", .op = HOLT_OP_CANCEL, .numbers = 1, .texts = 1, .version = 3}, cancel};
const struct holt__op_type holt__op_promote = {
    {.name = "promote", .op = HOLT_OP_PROMOTE, .numbers = 1, .texts = 1, .version = 3}, promote};
const struct holt__op_type holt__op_put_back = {{.name = "put_back",
                                                 .op = HOLT_OP_PUT_BACK,
                                                 .fields = HOLT_HAS_VALUE,
                                                 .numbers = 6,
                                                 .texts = 5,
                                                 .version = 3,
                                                 .result = HOLT_RESULT_BYTES},
                                                put_back};
const struct holt__op_type holt__op_put_back_for = {{.name = "put_back_for",
                                                     .op = HOLT_OP_PUT_BACK_FOR,
                                                     .fields = HOLT_HAS_VALUE,
                                                     .numbers = 6,
                                                     .texts = 6,
                                                     .version = 4,
                                                     .result = HOLT_RESULT_BYTES},
                                                    put_back};
const struct holt__op_type holt__op_remember = {
    {.name = "remember", .op = HOLT_OP_REMEMBER, .numbers = 2, .texts = 1, .version = 3}, remember};
const struct holt__op_type holt__op_skip_to = {
    {.name = "skip_to", .op = HOLT_OP_SKIP_TO, .numbers = 1, .version = 3}, skip_to};
