/* steer.c - the operations of operators: pause, cancel and promote. */
#include "objects/jobs/index/origins.h"
#include "objects/jobs/operations/operations.h"

void holt__op_pause(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  holt__queue_pause(run, queue, op->numbers[0] != 0, 0);
  holt__run_answer(run, true, NULL);
}

struct letter_search {
  struct holt_buf from, id;
  uint64_t number;
  bool is_found;
};

static void search_holder(void *arg, const struct holt_object *holder) {
  struct letter_search *search = arg;
  if (holt_queue_letter_of(holder, search->from, search->id, search->number) != HOLT_JOB_NONE)
    search->is_found = true;
}

static bool has_job(const struct holt_object *queue, struct holt_buf id, uint64_t number) {
  struct holt__job job;
  bool is_there = holt__job_find(queue, id, number, &job);
  holt__job_close(&job);
  return is_there;
}

static bool has_letter(struct holt_collections *c, const struct holt_object *queue, struct holt_buf id,
                       uint64_t number) {
  struct letter_search search = {.from = holt_buf_text(queue->name), .id = id, .number = number};
  holt_queues_holding(c, search.from, search_holder, &search);
  return search.is_found;
}

bool holt__job_is_dead(struct holt_collections *c, const struct holt_object *queue, struct holt_buf id,
                       uint64_t number) {
  if (id.len > HOLT_JOB_TEXT_MAX) return false;
  return !has_job(queue, id, number) && has_letter(c, queue, id, number);
}

bool holt__job_exists(struct holt_collections *c, const struct holt_object *queue, struct holt_buf id) {
  if (id.len > HOLT_JOB_TEXT_MAX) return false;
  return has_job(queue, id, HOLT_JOB_NONE) || has_letter(c, queue, id, HOLT_JOB_NONE);
}

/* The id of a canceled job is forgotten, so that the job can be put again. */
void holt__op_cancel(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job;
  bool is_there = holt__job_find(queue, op->texts[0], op->numbers[0], &job);
  if (is_there) holt__job_end(run, queue, &job, (struct holt__end){.how = HOLT__END_CANCEL});
  holt__job_close(&job);
  holt__run_answer(run, is_there, NULL);
}

/* A job that also waits for its key loses its delay, and keeps its place. */
void holt__op_promote(struct holt__run *run, struct holt_object *queue, const struct holt__op *op) {
  struct holt__job job;
  bool is_delayed = holt__job_find(queue, op->texts[0], op->numbers[0], &job) &&
                    holt__job_can_move(&job, HOLT__MOVE_PROMOTE);
  if (is_delayed && job.state == HOLT_JOB_WAITING) is_delayed = holt__job_has_delay(&job, run->c->now_ms);
  if (is_delayed) {
    bool comes_again = run->c->version >= 5 && job.since_ms != 0;
    job.due_ms = comes_again ? run->c->now_ms : 0; /* Its wait for a worker counts from here. */
    job.at_ms = 0;
    holt__job_move(run, queue, &job, HOLT__MOVE_PROMOTE);
  }
  holt__job_close(&job);
  holt__run_answer(run, is_delayed, NULL);
}
