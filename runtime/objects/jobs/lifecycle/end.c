/* end.c - the end of a job in its queue. No other file keeps its result, sends its reply, or frees its key,
 * id and tenant.
 *
 * A clear, an import and a destroy drop the trees of a queue in constant time, with all keys, ids, tenants
 * and results. A job that owes a reply comes here afterwards, from collections/finalizer.c. */
#include "objects/jobs/index/tenant.h"
#include "objects/jobs/lifecycle/park.h"

enum { ANY_STATE = HOLT__WAITING | HOLT__DELAYED | HOLT__READY | HOLT__LEASED };

/* Results store this text, and lua/holt/jobs/results.lua derives their `reason` from it. */
static const char EXPIRED[] = "it expired before it could begin";

/* The value in the result of an expired job that has never begun: false in MessagePack. Any other
 * expired job may have run, so a result that is trimmed or of an older version errs on the safe side. */
static const char NEVER_BEGUN[] = "\xc2";

static const struct ending {
  const char *error;             /* NULL: the caller gives it. */
  enum holt_job_outcome outcome; /* HOLT_JOB_PENDING: there is nothing to report. */
  uint8_t from;                  /* A set of states. */
  uint8_t result_version;        /* The result is kept from this version on. */
  bool moves_on;                 /* The job lives on in another queue. */
  bool is_forced;                /* Its id is free at once, and its worker may still be at work. */
} ENDINGS[] = {
    [HOLT__END_ACK] = {.from = HOLT__LEASED, .outcome = HOLT_JOB_DONE},
    [HOLT__END_POP] = {.from = HOLT__READY, .outcome = HOLT_JOB_DONE, .result_version = 5},
    [HOLT__END_FAIL] = {.from = HOLT__LEASED, .outcome = HOLT_JOB_FAILED, .moves_on = true},
    [HOLT__END_RETRY] = {.from = HOLT__READY, .outcome = HOLT_JOB_PENDING, .moves_on = true},
    [HOLT__END_CANCEL] = {.from = ANY_STATE,
                          .outcome = HOLT_JOB_FAILED,
                          .error = "it was canceled",
                          .is_forced = true},
    [HOLT__END_EXPIRE] = {.from = ANY_STATE, .outcome = HOLT_JOB_FAILED, .error = EXPIRED},
    [HOLT__END_PURGE] = {.from = ANY_STATE, .outcome = HOLT_JOB_FAILED, .error = "it was purged"},
};

/* An id that is remembered for a time outlasts its job, unless the end is forced. */
static void free_id(struct holt__run *run, struct holt_object *queue, const struct holt__job *job,
                    bool is_forced) {
  struct holt__id known;
  if (!holt__id_load(queue, job->id, &known) || known.number != job->number) return;
  if (known.until_ms == 0)
    holt__run_side_take(run, queue, HOLT__IDS, job->id); /* It has no deadline to remove. */
  else if (is_forced)
    holt__id_forget(run, queue, job->id);
}

static void remove_job(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  if (job->ready) holt__job_withdraw(run, queue, job);
  holt__job_erase(run, queue, job);
  holt__index_age(queue, job->since_ms, -1);
  holt__result_tell(run, queue, job->number);
  free_id(run, queue, job, false);
  holt__policy_observe(run, queue, job, HOLT__JOB_LEFT);
  if (!holt__job_is_ordered(job)) return;
  holt__key_leave(run, queue, job);
  holt__job_unblock_next(run, queue, job->key);
}

/* A worker may pass on the error of another job. Its own job must not seem to have expired. */
static struct holt_buf worker_error(struct holt_buf error) {
  bool is_reserved = error.len == strlen(EXPIRED) && memcmp(error.data, EXPIRED, error.len) == 0;
  return is_reserved ? holt_buf_text("its worker reported an expiry") : error;
}

/* A snooze or a shutdown takes an attempt back but leaves the fence. A retried letter has only its error.
 * A job expires under a lease only if it has reached its worker too late, so that lease does not count.
 * Nothing says whether a lease from before version 7 was the first. */
static bool may_have_run(const struct holt__job *job) {
  if (job->attempts > 0 || job->error.len > 0) return true;
  bool has_had_lease = job->state == HOLT_JOB_LEASED ? !job->has_first_lease : job->fence != 0;
  return has_had_lease || job->has_past;
}

/* Whether the old cluster may have run the job after its backup. A restore raises the common floor, and every
 * queue's next number with it: see epoch.h. */
static bool is_from_backup(const struct holt_collections *c, const struct holt_object *queue,
                           const struct holt__job *job) {
  return job->number < c->floors.common && c->floors.common <= queue->tail;
}

/* The order of the steps is part of the log's meaning: near the quota it decides whether a result fits. */
void holt__job_end(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                   struct holt__end end) {
  const struct ending *ending = &ENDINGS[end.how];
  HOLT_ASSERT(holt__job_is_in(job, ending->from));
  HOLT_ASSERT((queue == NULL) == (end.how == HOLT__END_PURGE));
  struct holt_job_result result = {.state = ending->outcome, .value = end.value, .error = end.error};
  if (ending->error) result.error = holt_buf_text(ending->error);
  bool has_outcome = ending->outcome != HOLT_JOB_PENDING;
  if (queue) {
    holt__job_disarm(run->c, queue, job);
    if (ending->is_forced) free_id(run, queue, job, true);
  }
  bool is_revoked = ending->is_forced || end.how == HOLT__END_PURGE;
  bool marks_expiry = queue && end.how == HOLT__END_EXPIRE && run->c->version >= 7;
  bool is_in_doubt = marks_expiry && (may_have_run(job) || is_from_backup(run->c, queue, job));
  if (has_outcome)
    holt__reply_send(run, queue ? queue->name : end.purged_queue, job, result, is_revoked, is_in_doubt);
  if (!queue) return;
  if (end.how == HOLT__END_FAIL && run->c->version >= 6) result.error = worker_error(result.error);
  if (marks_expiry && !is_in_doubt) result.value = holt_buf_text(NEVER_BEGUN);
  if (has_outcome && run->c->version >= ending->result_version) holt__result_keep(run, queue, job, result);
  if (ending->outcome == HOLT_JOB_DONE) holt__flow_finished(run->c, queue);
  if (!ending->moves_on) {
    const struct holt__queue_policy *policy = holt__queue_policy(queue);
    if (policy) policy->ended(run->c, queue, job, end.how == HOLT__END_ACK);
    queue->head++;
    holt__run_changed(run, queue);
  }
  if (ending->is_forced && job->state == HOLT_JOB_LEASED) {
    holt__queue_tell_revoked(run, queue);
    holt__tombstone_begin(run, queue, job);
  }
  remove_job(run, queue, job);
  if (job->state == HOLT_JOB_LEASED) holt__queue_note_free_place(run, queue);
  if (job->origin != 0) holt__park_end(run, queue, job);
}

void holt__job_expire(struct holt__run *run, struct holt_object *queue, struct holt__job *job) {
  struct holt__job expired = *job; /* The job keeps the error of its last attempt, for its reply. */
  expired.error = holt_buf_text(EXPIRED);
  holt__index_failure(run->c, queue, &expired, run->revision);
  holt__job_end(run, queue, job, (struct holt__end){.how = HOLT__END_EXPIRE});
}
