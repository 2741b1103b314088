/* jobs.c - items of a queue that are leased to a worker, delayed, tried again, in order by key, accepted once
 * by id.
 *
 *             put ──> WAITING for its key ──> DELAYED ──> READY ──reserve──> LEASED ──ack──> gone
 *                        (steps that don't apply are skipped) ^                │
 *                                                             └── nack, or the lease ends; after the last
 *                                                                 attempt: into the queue of dead letters
 *
 * Ready jobs of one priority are in the order of their numbers. From version 4 on, a job that comes again
 * after a failed attempt or a delay is requeued: it goes behind all jobs that are there. Otherwise a few jobs
 * that keep failing would occupy every worker.
 *
 * A cancel removes a job in any state. sides[HOLT__KEYS] has the key, a zero byte and the number of each job
 * with a key: only the first job of a key may run. The policy of a lease (attempts, back-off, dead letter
 * queue) is part of the reserve operation.
 *
 * A dead letter is a ready item of another queue, with its original queue (`from`) and its key; that queue
 * does not order by key. A retry puts it back, as a new job. */
#include <string.h>

#include "jobs/tenant.h"

enum { REF_JOB = HOLT__DUE_JOB, REF_ID = 'i' }; /* the object of a deadline */

uint64_t holt__job_after(const struct holt__run *run, uint64_t delay_ms) {
  uint64_t then_ms = run->c->now_ms + (delay_ms < HOLT__FAR_MS ? delay_ms : HOLT__FAR_MS);
  return then_ms > 0 ? then_ms : 1;
}

void holt__job_answer(struct holt__run *run, bool is_done, uint64_t number) {
  uint8_t bytes[8];
  holt_put_u64(bytes, number);
  holt__run_answer_bytes(run, is_done, holt_buf(bytes, sizeof bytes));
}

/* --- Deadlines ----------------------------------------------------------------------------------------- */

static bool has_deadline(const struct holt__job *job) {
  return job->state == HOLT_JOB_LEASED || (job->state == HOLT_JOB_DELAYED && job->at_ms == 0);
}

static struct holt_buf job_ref(uint64_t number, uint8_t out[9]) {
  out[0] = REF_JOB;
  holt__position_key(out + 1, number);
  return holt_buf(out, 9);
}

void holt__job_arm(struct holt_collections *c, struct holt_object *queue, const struct holt__job *job) {
  uint8_t ref[9];
  if (has_deadline(job)) holt__due_add(c, queue, job->due_ms, job_ref(job->number, ref));
}

void holt__job_disarm(struct holt_collections *c, struct holt_object *queue, const struct holt__job *job) {
  uint8_t ref[9];
  if (has_deadline(job)) holt__due_remove(c, queue, job->due_ms, job_ref(job->number, ref));
}

/* Add the deadline of an id, or remove it. */
static void arm_id(struct holt_collections *c, struct holt_object *queue, struct holt_buf id,
                   uint64_t until_ms, bool is_armed) {
  if (until_ms == 0) return;
  struct holt_writer ref = {0};
  holt_write_u8(&ref, REF_ID);
  holt_write_bytes(&ref, id.data, id.len);
  (is_armed ? holt__due_add : holt__due_remove)(c, queue, until_ms, holt_buf(ref.data, ref.len));
  holt_writer_free(&ref);
}

/* --- Ids ----------------------------------------------------------------------------------------------- */

void holt__id_forget(struct holt__run *run, struct holt_object *queue, struct holt_buf id) {
  struct holt__id known;
  if (!holt__id_load(queue, id, &known)) return;
  arm_id(run->c, queue, id, known.until_ms, false);
  holt__run_side_take(run, queue, HOLT__IDS, id);
}

void holt__id_remember(struct holt__run *run, struct holt_object *queue, struct holt_buf id, uint64_t number,
                       uint64_t remember_ms) {
  struct holt__id known = {.number = number,
                           .until_ms = remember_ms > 0 ? holt__job_after(run, remember_ms) : 0};
  holt__id_store(run, queue, id, known);
  arm_id(run->c, queue, id, known.until_ms, true);
}

bool holt__id_has_job(const struct holt_object *queue, struct holt_buf id, struct holt__id known) {
  struct holt__job job;
  bool has_job = holt__job_load(queue, known.number, &job) && job.id.len == id.len &&
                 memcmp(job.id.data, id.data, id.len) == 0;
  holt__job_close(&job);
  return has_job;
}

/* --- Keys ---------------------------------------------------------------------------------------------- */

static struct holt_buf key_place(struct holt_writer *out, struct holt_buf key, uint64_t number) {
  uint8_t tail[9] = {0};
  holt__position_key(tail + 1, number);
  out->len = 0;
  holt_write_bytes(out, key.data, key.len);
  holt_write_bytes(out, tail, sizeof tail);
  return holt_buf(out->data, out->len);
}

/* The oldest job of the key; HOLT_JOB_NONE: none. */
uint64_t holt_queue_first_of_key(const struct holt_object *queue, struct holt_buf key) {
  struct holt_writer room = {0};
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &queue->sides[HOLT__KEYS], key_place(&room, key, 0));
  const struct holt_item *first = holt_cursor_next(&cursor);
  bool is_its = first && first->key_len == key.len + 9 && memcmp(first->bytes, room.data, key.len + 1) == 0;
  holt_writer_free(&room);
  return is_its ? holt__position_of(first->bytes + key.len + 1) : HOLT_JOB_NONE;
}

static bool is_ordered(const struct holt__job *job) {
  return job->key.len > 0 && job->from.len == 0;
}

/* --- Moves --------------------------------------------------------------------------------------------- */

void holt__job_enter(struct holt__run *run, struct holt_object *queue, struct holt__job *job) {
  if (holt_queue_available(queue) == 0) holt__flow_stir(run->c, queue);
  if (is_ordered(job) && holt_queue_first_of_key(queue, job->key) != job->number)
    job->state = HOLT_JOB_WAITING;
  else if (job->due_ms > run->c->now_ms || job->at_ms != 0)
    job->state = HOLT_JOB_DELAYED;
  else
    job->state = HOLT_JOB_READY;
  bool is_ready = job->state == HOLT_JOB_READY;
  if (is_ready && job->since_ms == 0 && run->c->version >= 3) {
    job->since_ms = run->c->now_ms + HOLT__FAR_MS;
    holt__index_age(queue, job->since_ms, 1);
  }
  size_t text_bytes = job->key.len + job->id.len + job->error.len + job->from.len + job->tenant.len +
                      job->history.len + job->reply.len;
  if (!is_ready) job->requeued_at = 0;
  if (is_ready && job->attempts == 0 && text_bytes == 0 && job->requeued_at == 0)
    holt__job_erase(run, queue, job); /* a plain job */
  else
    holt__job_store(run, queue, job);
  if (is_ready)
    holt__job_offer(run, queue, job);
  else
    holt__job_arm(run->c, queue, job);
}

/* Like holt__job_enter, but a job that is ready now goes behind the others. */
static void requeue(struct holt__run *run, struct holt_object *queue, struct holt__job *job) {
  if (run->c->version >= 4) {
    job->behind = queue->tail - 1;
    job->requeued_at = run->revision;
  }
  holt__job_enter(run, queue, job);
}

void holt__job_ring(struct holt__run *run, struct holt_object *queue, struct holt__job *job) {
  bool was_snoozed = job->fence != 0;
  job->at_ms = 0;
  if (was_snoozed) job->due_ms = run->c->now_ms; /* its time in the queue counts from here: flow.c */
  (was_snoozed ? requeue : holt__job_enter)(run, queue, job);
}

uint64_t holt__job_number(struct holt__run *run, struct holt_object *queue) {
  holt__run_open(run, queue);
  uint64_t number = queue->tail++;
  holt__run_shut(run, queue);
  return number;
}

void holt__job_skip_to(struct holt__run *run, struct holt_object *queue, uint64_t next) {
  if (next <= queue->tail) return;
  holt__run_open(run, queue);
  queue->head += next - queue->tail;
  queue->tail = next;
  holt__run_shut(run, queue);
}

void holt__job_admit(struct holt__run *run, struct holt_object *queue, struct holt__job *job) {
  holt__job_name(run, queue, job);
  if (is_ordered(job)) {
    struct holt_writer room = {0};
    holt__run_side_put(run, queue, HOLT__KEYS, key_place(&room, job->key, job->number), holt_buf(NULL, 0));
    holt_writer_free(&room);
  }
  holt__index_age(queue, job->since_ms, 1);
  holt__job_enter(run, queue, job);
}

void holt__job_finish(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  if (job->ready) holt__job_withdraw(run, queue, job);
  holt__job_erase(run, queue, job);
  holt__index_age(queue, job->since_ms, -1);
  holt__result_tell(run, queue, job->number);
  struct holt__id known;
  if (holt__id_load(queue, job->id, &known) && known.number == job->number && known.until_ms == 0)
    holt__id_forget(run, queue, job->id);
  if (!is_ordered(job)) return;
  struct holt_writer room = {0};
  holt__run_side_take(run, queue, HOLT__KEYS, key_place(&room, job->key, job->number));
  holt_writer_free(&room);
  struct holt__job next;
  if (holt__job_load(queue, holt_queue_first_of_key(queue, job->key), &next) &&
      next.state == HOLT_JOB_WAITING)
    holt__job_enter(run, queue, &next);
  holt__job_close(&next);
}

void holt__job_consume(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  holt__run_open(run, queue);
  queue->head++;
  holt__run_shut(run, queue);
  holt__job_finish(run, queue, job);
}

struct holt_object *holt__other_queue(struct holt__run *run, const struct holt_object *queue,
                                      struct holt_buf name, const struct holt_buf *options) {
  char text[256] = "";
  if (name.len == 0 || name.len >= sizeof text) return NULL;
  memcpy(text, name.data, name.len);
  struct holt_object *other = holt_collections_find(run->c, text);
  if (!other && options && text[0]) return holt__run_create(run, HOLT_KIND_QUEUE, text, *options);
  return other && other != queue && other->kind == HOLT_KIND_QUEUE ? other : NULL;
}

/* After its last attempt: move it to the dead letter queue. One that was destroyed begins anew, with the
 * codec of `queue`. */
static bool bury(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  struct holt_object *letters =
      holt__other_queue(run, queue, job->dead, run->c->version >= 3 ? &queue->options : NULL);
  if (!letters) return false;
  struct holt__job letter = *job;
  if (letter.from.len == 0) letter.from = holt_buf_text(queue->name);
  letter.record = NULL;
  letter.dead = letter.reply = holt_buf(NULL, 0);
  letter.due_ms = letter.fence = letter.holder = letter.since_ms = 0;
  letter.number = holt__job_number(run, letters);
  holt__job_admit(run, letters, &letter);
  holt__index_error(letters, &letter, run->revision);
  holt__result_report(run, queue, job,
                      (struct holt_job_result){.state = HOLT_JOB_FAILED, .error = job->error});
  struct holt_job_info told = {
      .number = job->number, .attempts = job->attempts, .id = job->id, .error = job->error};
  if (run->c->on_dead) run->c->on_dead(run->c->dead_arg, queue->name, letters->name, &told);
  holt__job_finish(run, queue, job);
  return true;
}

void holt__job_come_again(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                          bool was_tried, uint64_t delay_ms) {
  holt__flow_ran(run->c, queue, job);
  holt__history_end(run, job, was_tried);
  if (was_tried) holt__index_failure(run->c, queue, job, run->revision);
  if (was_tried && job->attempts == 1) holt__quota_note_first_failure(run->c);
  bool was_last = was_tried && job->attempts_max > 0 && job->attempts >= job->attempts_max;
  if (was_last && bury(run, queue, job)) return;
  job->due_ms = holt__job_after(run, delay_ms);
  job->holder = 0;
  if (run->c->version < 3) job->fence = 0; /* else it stays the newest fence of this job: fence.c */
  (was_tried ? requeue : holt__job_enter)(run, queue, job);
}

/* --- Kind ---------------------------------------------------------------------------------------------- */

static void id_due(struct holt__run *run, struct holt_object *queue, struct holt_buf id) {
  struct holt__id known;
  bool is_known = holt__id_load(queue, id, &known);
  HOLT_ASSERT(is_known);
  if (holt__id_has_job(queue, id, known))
    holt__id_remember(run, queue, id, known.number, 0); /* forgotten with the job */
  else
    holt__run_side_take(run, queue, HOLT__IDS, id);
}

void holt__job_due(struct holt__run *run, struct holt_object *queue, struct holt_buf ref) {
  if (ref.data[0] == HOLT__REF_RESULT) {
    holt__result_forget(run, queue, holt__position_of(ref.data + ref.len - 8));
    return;
  }
  if (ref.data[0] == HOLT__REF_PAUSE) {
    holt__queue_pause(run, queue, false, 0);
    return;
  }
  if (holt__tenant_due(run, queue, ref)) return;
  if (ref.data[0] == REF_ID) {
    id_due(run, queue, holt_buf(ref.data + 1, ref.len - 1));
    return;
  }
  struct holt__job job;
  bool is_there = holt__job_load(queue, holt__position_of(ref.data + 1), &job);
  HOLT_ASSERT(is_there);
  if (job.state == HOLT_JOB_LEASED) {
    job.error = holt_buf_text("its lease ended before it was done");
    job.traceback = holt_buf(NULL, 0);
    holt__job_come_again(run, queue, &job, true, 0);
  } else {
    bool was_leased = job.attempts > 0 || job.fence != 0;
    (was_leased ? requeue : holt__job_enter)(run, queue, &job);
  }
  holt__job_close(&job);
}

void holt__job_restored(struct holt_collections *c, struct holt_object *queue, int side,
                        const struct holt_item *item) {
  struct holt__job job;
  struct holt__id known;
  if (side == HOLT__JOBS && holt__job_read(item, &job)) holt__job_arm(c, queue, &job);
  if (side == HOLT__IDS && holt__id_read(item, &known))
    arm_id(c, queue, holt_item_key(item), known.until_ms, true);
  if (side == HOLT__MORE) holt__result_restored(c, queue, item);
  if (side == HOLT__MORE) holt__options_restored(c, queue, item);
  if (side == HOLT__MORE) holt__tenant_restored(c, queue, item);
  holt__index_restored(c, queue, side, item);
}

/* Each job counts once: a ready one in the tree, one that has its id remembered with that id. */
struct holt__weight holt__job_weigh(int side, const struct holt_item *item) {
  struct holt__job job;
  if (side != HOLT__JOBS || !holt__job_read(item, &job))
    return (struct holt__weight){.size = side == HOLT__IDS};
  return (struct holt__weight){.fence = job.fence,
                               .size = (job.state != HOLT_JOB_READY) - (job.id.len > 0 && job.from.len == 0)};
}
