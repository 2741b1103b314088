/* index.h - the structures in which a queue stores, finds and counts its jobs.
 *
 * It owns the queue's index, and the items for keys, ids, tenants and results. It may use format/, and never
 * changes the state of a job. A file calls only files above it:
 *
 *   alarm.c    jobs that wait for a time of day, or expire at one
 *   lists.c    jobs by state, tenant and origin
 *   origins.c  which queues hold the dead letters of a queue
 *   index.c    the figures that are derived from the jobs
 *   turn.c     the rotation in which ready jobs are reserved
 *   flow.c     what has passed through the queue at this member
 *   tenant.c   the counts, limits and pauses of tenants
 *   key.c      the order of the jobs of one key
 *   id.c       the ids that a queue knows
 *   result.c   how jobs have ended
 *   store.c    writes a job into the trees of its queue
 *   clash.c    notices that workers may see one id for two jobs
 *   name.c     gives aliases, so that no two jobs answer to one id */
#ifndef HOLT_JOBS_INDEX_INDEX_H
#define HOLT_JOBS_INDEX_INDEX_H

#include "objects/jobs/format/format.h"

/* --- alarm.c -------------------------------------------------------------------------------------------- */

/* A job begins (`step` 1) or ends (-1) to wait for its time of day. */
void holt__alarm_count(struct holt_collections *c, struct holt_object *queue, const struct holt__job *job,
                       int step);
/* The same for a job that can expire. */
void holt__alarm_count_expiry(struct holt_collections *c, struct holt_object *queue,
                              const struct holt__job *job, int step);
/* The queue and number of the first job whose time has come, by HOLT__BY_TIME, _LIMIT or _EXPIRY; NULL: none.
 */
struct holt_object *holt__alarm_next(struct holt_collections *c, uint8_t order, uint64_t now_ms,
                                     uint64_t *number);
/* When the first job of the queue expires, and its number; UINT64_MAX: none can. */
uint64_t holt__alarm_first_expiry_ms(const struct holt_object *queue, uint64_t *number);
/* All jobs of the queue are about to be removed. */
void holt__alarm_clear(struct holt_collections *c, const struct holt_object *queue);

/* --- index.c -------------------------------------------------------------------------------------------- */

/* The first byte of a key in a queue's index. */
enum {
  HOLT__BY_AGE = 'a',
  HOLT__LAST_ERROR = 'e',
  HOLT__BY_ORIGIN = 'f',
  HOLT__BY_TENANT = 'g',
  HOLT__BLOCKING = 'h',
  HOLT__BY_ID = 'i',
  HOLT__BY_JOB = 'j',
  HOLT__BY_LIMIT = 'l',
  HOLT__READY_LETTER = 'r',
  HOLT__BY_READY_AGE = 's',
  HOLT__BY_TIME = 't',
  HOLT__BY_EXPIRY = 'x'
};

/* Whether the job's last attempt failed, and it gets another one. */
bool holt__job_is_failing(const struct holt__job *job);
/* Count a record in (`step` 1) or out (-1). */
void holt__index_record(struct holt_collections *c, struct holt_object *queue, const struct holt__job *job,
                        int step);
/* The same for the age of a job, which counts until the job leaves the queue. */
void holt__index_age(struct holt_object *queue, uint64_t since_ms, int step);
/* The error of this job is the queue's last one, unless that has a later revision. */
void holt__index_error(struct holt_object *queue, const struct holt__job *job, uint64_t revision);
/* The same for an attempt that fails now: it is counted. */
void holt__index_failure(const struct holt_collections *c, struct holt_object *queue,
                         const struct holt__job *job, uint64_t revision);
/* The number of the first dead letter in `queue` with this id; HOLT_JOB_NONE: none. */
uint64_t holt__index_letter(const struct holt_object *queue, struct holt_buf id);
/* The ready item of the next dead letter from the queue `from` after the ready item `after`, which may have
 * left the tree, or is NULL for the first. NULL: none. The letter may be from a queue with the same hash. */
struct holt_item *holt__index_next_letter(const struct holt_object *queue, struct holt_buf from,
                                          const struct holt_item *after);
/* All jobs of the queue are about to be removed: remove it from the indexes of the machine. */
void holt__index_emptying(struct holt_collections *c, const struct holt_object *queue);
/* An item of the queue was loaded from a snapshot: `side` as in struct holt__kind. */
void holt__index_restored(struct holt_collections *c, struct holt_object *queue, int side,
                          const struct holt_item *item);

/* --- flow.c --------------------------------------------------------------------------------------------- */

/* Jobs may have become free for workers: the time without a worker begins anew. */
void holt__flow_stir(const struct holt_collections *c, struct holt_object *queue);
void holt__flow_refused(const struct holt_collections *c, struct holt_object *queue);
void holt__flow_put(struct holt_object *queue);
/* Note a clash of ids. True: it is the first. */
bool holt__flow_clash(struct holt_object *queue);
/* A ready job is about to be leased or popped. */
void holt__flow_taken(const struct holt_collections *c, struct holt_object *queue,
                      const struct holt__job *job, enum holt_queue_use use);
/* The lease of a job is about to end. */
void holt__flow_ran(const struct holt_collections *c, struct holt_object *queue, const struct holt__job *job);
void holt__flow_finished(const struct holt_collections *c, struct holt_object *queue);

/* --- key.c ---------------------------------------------------------------------------------------------- */

/* The number of the job that may run; HOLT_JOB_NONE: the key has no job, or a tombstone. */
uint64_t holt__key_owner(const struct holt_object *queue, struct holt_buf key);
/* The number of the next job of this job's key, or HOLT_JOB_NONE. */
uint64_t holt__key_follower(const struct holt_object *queue, const struct holt__job *job);
/* Whether a job of its key stands behind the number of `job`, which is not in the queue. */
bool holt__key_has_job_after(const struct holt_object *queue, const struct holt__job *job);
void holt__key_join(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
void holt__key_leave(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* No job of the key may run between these two. */
void holt__key_hold(struct holt__run *run, struct holt_object *queue, struct holt_buf key, uint64_t number);
void holt__key_release(struct holt__run *run, struct holt_object *queue, struct holt_buf key);

/* --- id.c ----------------------------------------------------------------------------------------------- */

/* Remember an id for so long, and as long as its job exists. The id must have no deadline. */
void holt__id_remember(struct holt__run *run, struct holt_object *queue, struct holt_buf id, uint64_t number,
                       uint64_t remember_ms);
void holt__id_forget(struct holt__run *run, struct holt_object *queue, struct holt_buf id);
/* Whether the job that the id names exists. */
bool holt__id_has_job(const struct holt_object *queue, struct holt_buf id, struct holt__id known);
void holt__id_due(struct holt__run *run, struct holt_object *queue, struct holt_buf id);
void holt__id_restored(struct holt_collections *c, struct holt_object *queue, const struct holt_item *item);
/* The search of holt_queue_find. Close the job either way. */
bool holt__job_find(const struct holt_object *queue, struct holt_buf id, uint64_t number,
                    struct holt__job *job);

/* --- result.c ------------------------------------------------------------------------------------------- */

bool holt__result_is_kept(const struct holt_object *queue);
/* What a result adds to the state. */
uint64_t holt__result_bytes(uint64_t id_bytes, uint64_t other_bytes);
/* For end.c: keep state, value and error of `result`, if the queue keeps results. */
void holt__result_keep(struct holt__run *run, struct holt_object *queue, const struct holt__job *job,
                       struct holt_job_result result);
enum { HOLT__SHORT_ERROR_BYTES = 200 };
/* A small result needs only the room that the job's body frees, and that an error may always take. */
bool holt__result_is_small(const struct holt__job *job, struct holt_buf value);
/* The result without its value and with a short error, if the state has no room for all of it. */
struct holt_job_result holt__result_trim(const struct holt_collections *c, struct holt_job_result result);
/* Tell the watchers that a job has left; with HOLT_JOB_NONE, that all have. */
void holt__result_tell(struct holt__run *run, struct holt_object *queue, uint64_t number);
void holt__result_forget(struct holt__run *run, struct holt_object *queue, uint64_t number);
/* The number of the result under an id; HOLT_JOB_NONE: none. `disown`: the id names another job now. */
uint64_t holt__result_number(const struct holt_object *queue, struct holt_buf id);
void holt__result_disown(struct holt__run *run, struct holt_object *queue, struct holt_buf id);
/* Stand before the first result in sides[HOLT__MORE]. `read` is false for the item behind the last, and for
 * NULL. */
void holt__result_seek(struct holt_cursor *cursor, const struct holt_tree *side);
bool holt__result_read(const struct holt_item *item, uint64_t now_ms, struct holt_job_result *out);
void holt__result_restored(struct holt_collections *c, struct holt_object *queue,
                           const struct holt_item *item);
holt__op_cb holt__op_keep;

/* --- store.c -------------------------------------------------------------------------------------------- */

/* Write or remove the record of a job, once after it was loaded. Both keep the index up to date. */
void holt__job_store(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
void holt__job_erase(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* Put a ready job into the queue's tree. */
void holt__job_offer(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* Take a loaded ready job out of that tree, before its record is written or removed. */
void holt__job_withdraw(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* Take the number for a new job. */
uint64_t holt__job_number(struct holt__run *run, struct holt_object *queue);
/* The number that the next job gets. `tail` is 0 until the first job, which the option `initial` relies on.
 */
uint64_t holt__job_next_number(const struct holt_collections *c, const struct holt_object *queue);
/* The next job gets at least this number. */
void holt__job_skip_to(struct holt__run *run, struct holt_object *queue, uint64_t next);
/* The queue of that name, unless the name is `own`; NULL: none. If no object has the name and `options` is
 * not NULL, the queue is created with these. */
struct holt_object *holt__other_queue(struct holt__run *run, const char *own, struct holt_buf name,
                                      const struct holt_buf *options);

/* --- name.c, clash.c ------------------------------------------------------------------------------------ */

/* The id that its workers see. It is borrowed from the job, or from `digits`. */
struct holt_buf holt__job_worker_id(const struct holt__job *job, uint8_t digits[HOLT__DIGITS_BYTES]);
bool holt__job_was_reserved(const struct holt__job *job);
/* The job's id or number may change now: workers go on seeing the present one. */
void holt__job_pin_worker_id(const struct holt__run *run, struct holt__job *job);
/* Whether a put with this id is a duplicate, of the job `*number`. */
bool holt__id_is_duplicate(const struct holt_object *queue, uint8_t version, struct holt_buf id,
                           uint64_t *number);
/* The next job is put with this id, which is no duplicate: no job keeps it as its alias. */
void holt__id_claim(struct holt__run *run, struct holt_object *queue, struct holt_buf id);
/* A job enters the queue: give an alias to it, or to the job whose number is its id. */
void holt__job_name(struct holt__run *run, struct holt_object *queue, struct holt__job *job);
/* clash.c: the queue has a job without an id, or a job whose id is the digits of `id`. */
void holt__clash_note_unnamed(struct holt__run *run, struct holt_object *queue);
void holt__clash_note_digits(struct holt__run *run, struct holt_object *queue, uint64_t id);

#endif /* HOLT_JOBS_INDEX_INDEX_H */
