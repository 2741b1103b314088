/* format.h - the bytes of a queue: its operations in the log, and its items in the state.
 *
 * It owns the layouts of these bytes, which logs and snapshots contain. It calls no other folder of jobs/.
 *
 *   forms.c       a put, and a change of options, as structs
 *   record.c      the records of jobs and ids
 *   history.c     the last attempts of a job
 *   terms.c       the terms of a job that has an owner
 *   settings.c    reads the stored options
 *   declared.c    which options of a declaration are stored
 *   rate.c        the limit of a rate
 *   unique_key.c  the key by which other systems recognise a job */
#ifndef HOLT_JOBS_FORMAT_FORMAT_H
#define HOLT_JOBS_FORMAT_FORMAT_H

#include "objects/jobs/format/job.h"

/* --- record.c ------------------------------------------------------------------------------------------- */

uint8_t holt__rank_of(int64_t priority);
/* Both borrow from the items, and hold none: `record` and `ready` stay NULL.
 * False: the item is damaged. `records`: sides[HOLT__JOBS]. */
bool holt__job_read(const struct holt_item *record, struct holt__job *job);
bool holt__job_read_ready(const struct holt_tree *records, const struct holt_item *ready,
                          struct holt__job *job);
/* Borrowed; NULL: the job has none. */
const struct holt_item *holt__job_record(const struct holt_object *queue, uint64_t number);
/* Stand before the ready item that follows `ready`, which may have left the tree. */
void holt__job_seek_after(struct holt_cursor *cursor, const struct holt_tree *tree,
                          const struct holt_item *ready);
/* Stand before the first ready item of the lowest rank from `*rank` on; that becomes `*rank`. False: none. */
bool holt__job_seek_rank(struct holt_cursor *cursor, const struct holt_tree *tree, int *rank);
/* What orders the records, and the ready items of one rank: a job's number, or if requeued its `behind`. */
uint64_t holt__job_item_place(const struct holt_item *item);
/* The ready item of a requeued job in `tree`; NULL: it has none. */
struct holt_item *holt__job_requeued_item(const struct holt_tree *tree, const struct holt__job *job);
/* These three hold the job's items until holt__job_close, which is also allowed after false. A ready job has
 * its body only from the last two. */
bool holt__job_load(const struct holt_object *queue, uint64_t number, struct holt__job *job);
void holt__job_load_ready(const struct holt_object *queue, struct holt_item *ready, struct holt__job *job);
bool holt__job_load_any(const struct holt_object *queue, uint64_t number, struct holt__job *job);
/* Load a job, and return whether it has the lease with this fence. Close it either way. */
bool holt__job_load_leased(const struct holt_object *queue, uint64_t number, uint64_t fence,
                           struct holt__job *job);
/* The condition HOLT_IF_LEASED; `queue` may be NULL, or of another kind. */
bool holt__job_is_leased(const struct holt_object *queue, struct holt_buf number, uint64_t fence);
/* Whether a ready job of its rank stands behind the number of `job`, which is not in the queue. */
bool holt__job_has_ready_after(const struct holt_object *queue, const struct holt__job *job);
void holt__job_close(struct holt__job *job);
/* Write a text with its length u16 in front; returns its end. */
uint8_t *holt__job_put_text(uint8_t *at, struct holt_buf text);
/* A new item with the job's record, to be dropped by the caller. */
struct holt_item *holt__job_write(const struct holt__job *job, uint64_t revision);
/* What the record of a job weighs. */
struct holt__weight holt__job_weight(const struct holt__job *job);
/* The key of a ready job in the queue's tree. */
enum { HOLT__READY_KEY_MAX = 40 };
struct holt_buf holt__job_ready_key(uint8_t out[HOLT__READY_KEY_MAX], const struct holt__job *job);
/* Where a list goes on after this ready key. It is borrowed from the key, or from `out`. */
struct holt_buf holt__job_ready_position(uint8_t out[HOLT__READY_KEY_MAX], struct holt_buf key);

/* False: the item is NULL, or damaged. */
bool holt__id_read(const struct holt_item *item, struct holt__id *out);
bool holt__id_load(const struct holt_object *queue, struct holt_buf id, struct holt__id *out);
void holt__id_store(struct holt__run *run, struct holt_object *queue, struct holt_buf id,
                    struct holt__id known);

/* --- history.c ------------------------------------------------------------------------------------------ */

/* An attempt of `job->holder` begins; it ends with `job->error`. The caller stores and closes the job.
 * `begin` takes the name of the worker out of `job->dead`: see HOLT_OP_RESERVE. */
void holt__history_begin(struct holt__run *run, struct holt__job *job);
/* For how long the attempt under way has run; HOLT_JOB_NONE: the history has none. */
uint64_t holt__history_running_ms(const struct holt__job *job, uint64_t now_ms);
void holt__history_end(struct holt__run *run, struct holt__job *job, bool was_tried);
void holt__history_add(struct holt__job *job, const struct holt_job_attempt *attempt, uint64_t now_ms);

/* --- terms.c -------------------------------------------------------------------------------------------- */

enum { HOLT__TERMS_BYTES = 26 }; /* What terms add to a record, beside the name in them. */
void holt__terms_write(struct holt_writer *out, const struct holt__op *op);
/* Let the terms of a job that is being leased replace the options of its queue. */
void holt__terms_apply(struct holt__job *job);
/* Whether the reply to a cancel or purge of this job waits until its worker has stopped. */
bool holt__terms_await_worker(const struct holt__job *job);

/* --- settings.c ----------------------------------------------------------------------------------------- */

enum { HOLT__REF_PAUSE = 'o' }; /* the deadline that ends a pause */

/* One stored option, other than `dead`; 0 if it is absent. */
uint64_t holt__queue_option(const struct holt_object *queue, enum holt_queue_option option);
/* For how long an id is remembered whose put does not say. */
uint64_t holt__queue_remember_ms(const struct holt_object *queue);
/* When the pause ends by itself; 0: never. */
uint64_t holt__queue_resumes_ms(const struct holt_object *queue);
/* How many items of its sides outlast a clear. */
uint64_t holt__queue_lasting(const struct holt_object *queue);
/* What a change of options adds at most. `queue` may be NULL. */
uint64_t holt__options_added_bytes(const struct holt_object *queue, const struct holt__op *op);

/* --- rate.c --------------------------------------------------------------------------------------------- */

/* `last_us`: the state of one limit, 0 at first. `rate`: jobs in a thousand seconds, 0: no limit. */
/* How long the next job must wait; 0: it may begin. */
uint64_t holt__rate_wait_ms(uint64_t last_us, uint64_t rate, uint64_t now_ms);
/* The state after a job has begun; never 0. */
uint64_t holt__rate_count(uint64_t last_us, uint64_t rate, uint64_t now_ms);
/* From this time on the state is as good as 0, and need not be kept. */
uint64_t holt__rate_idle_ms(uint64_t last_us, uint64_t rate);

/* --- unique_key.c --------------------------------------------------------------------------------------- */

/* Give a nonce to a new job that has its number, unless it has an id. */
void holt__job_draw_nonce(const struct holt__run *run, struct holt__job *job);

#endif /* HOLT_JOBS_FORMAT_FORMAT_H */
