/* overdraft.c - the results of jobs must leave runs the room to end. From version 5 on.
 *
 * A run needs the result of its job, so an acknowledgement whose result does not fit is refused, and the
 * worker sends it again. But results could fill the overdraft, and all workers could wait with one. Then no
 * run would end. So a job *yields* while its workflow can finish other runs:
 *
 * - From half of the overdraft on it is not leased, but delayed. Workers stay free for the jobs of the runs
 *   that have a finishing permit (admission.c), and for ordinary jobs.
 * - If it is leased already, its result may use three quarters of the overdraft.
 *
 * All members must use the same numbers and rules: a change needs a new version of the cluster. */
#include "objects/runs/overdraft.h"

#include "objects/jobs/index/tenant.h"
#include "objects/runs/admission.h"

enum {
  NAME_BYTES = 256,
  VISITS_MAX = 1024, /* One reserve reads about so many jobs at most. */
  DELAY_MS = 1000,
  JOBS_PER_MS = 10, /* A long queue has a longer delay, which bounds the moves in a second. */
};

/* The id of a run's job is WORKFLOW/RUN/STEP, and only RUN can contain a slash. */
static struct holt_buf run_id(const struct holt__job *job) {
  size_t begin = 0, end = job->id.len;
  while (begin < end && job->id.data[begin] != '/') begin++;
  while (end > begin && job->id.data[end - 1] != '/') end--;
  if (end < begin + 2) return holt_buf("", 0);
  return holt_buf(job->id.data + begin + 1, end - begin - 2);
}

/* The queue workflow.NAME.`part` of a job that replies to workflow.NAME.replies; NULL: there is none. */
static const struct holt_object *queue_of_owner(struct holt_collections *c, const struct holt__job *job,
                                                const char *part) {
  size_t stem_bytes = job->reply.len, part_bytes = strlen(part) + 1;
  while (stem_bytes > 0 && job->reply.data[stem_bytes - 1] != '.') stem_bytes--;
  if (stem_bytes == 0 || stem_bytes + part_bytes > NAME_BYTES) return NULL;
  char name[NAME_BYTES];
  memcpy(name, job->reply.data, stem_bytes);
  memcpy(name + stem_bytes, part, part_bytes);
  const struct holt_object *queue = holt_collections_find(c, name);
  return queue && queue->kind == HOLT_KIND_QUEUE ? queue : NULL;
}

static bool has_work(const struct holt_object *queue) {
  return queue && (holt_queue_available(queue) > 0 || queue->tallies[HOLT_JOB_LEASED] > 0);
}

static bool yields(struct holt_collections *c, const struct holt__job *job) {
  if (job->terms.len == 0) return false;
  const struct holt_object *runs = queue_of_owner(c, job, "jobs");
  struct holt__id owner;
  if (!runs || !holt__id_load(runs, run_id(job), &owner)) return false;
  if (holt__admission_is_finishing(runs, owner.number)) return false;
  if (holt__admission_has_finishing(runs)) return true;
  return has_work(runs) || has_work(queue_of_owner(c, job, "replies"));
}

uint64_t holt__overdraft_limit(struct holt_collections *c, const struct holt__job *job) {
  uint64_t ceiling = holt__quota_ceiling(c);
  return yields(c, job) ? ceiling - (ceiling - c->quota.max_bytes) / 4 : ceiling;
}

/* A finishing run may need a later job of the same key. `visits` counts the jobs that were read. */
static bool followers_yield(struct holt_collections *c, const struct holt_object *queue,
                            const struct holt__job *job, int *visits) {
  uint64_t number = holt__key_follower(queue, job);
  for (int i = 0; i < VISITS_MAX && number != HOLT_JOB_NONE; i++) {
    struct holt__job follower;
    bool is_there = holt__job_load(queue, number, &follower);
    bool is_yielding = is_there && yields(c, &follower);
    if (is_yielding) number = holt__key_follower(queue, &follower);
    holt__job_close(&follower);
    if (!is_yielding) return false;
    ++*visits;
  }
  return number == HOLT_JOB_NONE;
}

static bool defer_next(struct holt__run *run, struct holt_object *queue, int *visits) {
  struct holt_item *first = holt__turn_next(queue);
  if (!first) return false;
  struct holt__job job;
  holt__job_load_ready(queue, first, &job);
  bool is_deferred = yields(run->c, &job) && followers_yield(run->c, queue, &job, visits);
  if (is_deferred) {
    job.due_ms = holt__job_after(run, DELAY_MS + queue->sides[HOLT__JOBS].count / JOBS_PER_MS);
    holt__job_move(run, queue, &job, HOLT__MOVE_DEFER);
  }
  holt__job_close(&job);
  return is_deferred;
}

bool holt__overdraft_defer(struct holt__run *run, struct holt_object *queue) {
  if (run->c->version < 5 || holt__quota_fits_half_overdraft(run->c, 0)) return true;
  for (int visits = 0; visits < VISITS_MAX; visits++)
    if (!defer_next(run, queue, &visits)) return true;
  return false;
}
