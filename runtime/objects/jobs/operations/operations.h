/* operations.h - what the commands of the log, and its deadlines, do to a queue.
 *
 * It owns the checks and the answers of these operations. It may use format/, index/ and lifecycle/. A file
 * calls only files above it:
 *
 *   bound.c      the option `max_jobs`
 *   growth.c     what an operation adds to the state, for the quota
 *   purge.c      removes all jobs
 *   import.c     jobs that come back into a queue
 *   letter.c     dead letters and their retries
 *   work.c       put, reserve, ack, nack, extend and progress
 *   unreserve.c  gives back a job whose number its holder does not know
 *   steer.c      pause, cancel and promote
 *   expiry.c     a deadline expires, or a time of day comes */
#ifndef HOLT_JOBS_OPERATIONS_OPERATIONS_H
#define HOLT_JOBS_OPERATIONS_OPERATIONS_H

#include "objects/jobs/lifecycle/lifecycle.h"

/* Shorten the error and the traceback of a job, while the state is over its quota. */
void holt__growth_trim_failure(const struct holt_collections *c, struct holt__job *job);
/* A job fails for the first time: raise the reserve above what that adds. */
void holt__growth_note_first_failure(struct holt_collections *c);
/* A job has become a dead letter: raise the reserve by what the state has grown since `before_bytes`. */
void holt__growth_note_letter(struct holt_collections *c, uint64_t before_bytes);
/* An import goes on: the replies that it holds back wait for at least so long. */
void holt__purge_postpone(struct holt__run *run, const struct holt_object *queue, uint64_t delay_ms);
/* An import has brought this job back, so its purge sends no reply. */
void holt__purge_revoke(struct holt__run *run, const struct holt_object *queue, const struct holt__job *job);
/* Give the job of `op` what an earlier HOLT_OP_IDENTIFY has for it. False: there is nothing. */
bool holt__import_identify(struct holt__run *run, const struct holt__op *op, struct holt__job *job);
/* Add a job that was accepted before. It gets a new number if its own is taken, or is HOLT_JOB_NONE. */
void holt__job_readmit(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                       bool is_retry);
/* Whether `queue` lacks the job, and some queue holds its dead letter. */
bool holt__job_is_dead(struct holt_collections *c, const struct holt_object *queue, struct holt_buf id,
                       uint64_t number);
/* Whether `queue` has the job, or some queue holds its dead letter. */
bool holt__job_exists(struct holt_collections *c, const struct holt_object *queue, struct holt_buf id);
/* End a leased job as a dead letter. False: it has no dead letter queue, and nothing was done. */
bool holt__letter_send(struct holt__run *run, struct holt_object *queue, struct holt__job *job);
/* Move back the letter of the HOLT_OP_PICK before a reserve with this pace, if the limits let it
 * begin. Returns its ready item, borrowed; or NULL, and then the reserve has its answer. */
struct holt_item *holt__letter_take_picked(struct holt__run *run, struct holt_object *queue, uint64_t pace);
/* A lease has ended, and the job is not done: it comes again after `delay_ms`, or is a dead letter. */
void holt__job_come_again(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                          bool was_tried, uint64_t delay_ms);

/* The handlers and operations of the kind. */
enum holt__fit holt__queue_check_bound(struct holt__run *run, struct holt__command_view *view, uint32_t at);
uint64_t holt__growth_estimate(struct holt__estimate *e, const struct holt__op *op);
void holt__purge_finalize(struct holt__run *run, const char *name, const struct holt_item *record);
void holt__queue_due(struct holt__run *run, struct holt_object *queue, struct holt_buf ref);

holt__op_cb holt__op_put_back, holt__op_remember, holt__op_skip_to, holt__op_reply_to, holt__op_recall,
    holt__op_identify;                                         /* import.c */
holt__op_cb holt__op_pick, holt__op_retry, holt__op_retry_one; /* letter.c */
holt__op_cb holt__op_purge, holt__op_replace;                  /* purge.c */
holt__op_cb holt__op_pause, holt__op_cancel, holt__op_promote; /* steer.c */
holt__op_cb holt__op_unreserve;                                /* unreserve.c */
holt__op_cb holt__op_put, holt__op_reserve, holt__op_ack, holt__op_fail, holt__op_nack, holt__op_extend,
    holt__op_progress, holt__op_snooze_at; /* work.c */

#endif /* HOLT_JOBS_OPERATIONS_OPERATIONS_H */
