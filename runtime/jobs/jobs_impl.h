/* jobs_impl.h - what the files of a queue share. jobs.c describes the states of a job.
 *
 *   record.c  the bytes of jobs and ids; no other file knows them
 *   index.c   what is derived from them: counts, ages, the last error
 *   flow.c    what has passed through the queue, for monitors
 *   alarm.c   jobs that wait for a time of day
 *   rate.c    the limit of a rate
 *   options.c stored options, pauses, and whether a reserve may have a job
 *   jobs.c        the moves between states, and deadlines
 *   work.c    the operations of producers and workers
 *   steer.c   the operations of operators and of an import
 *   tenant.c  tenants and their limits; turn.c has their lines
 *   name.c    ids and numbers
 *   history.c the last attempts of a job
 *   result.c  how jobs have ended
 *   reply.c   reporting that to another queue
 *   view.c    reading */
#ifndef HOLT_JOBS_JOBS_IMPL_H
#define HOLT_JOBS_JOBS_IMPL_H

#include "collections/kind.h"
#include "jobs/jobs.h"

enum { HOLT__JOBS, HOLT__KEYS, HOLT__IDS, HOLT__MORE };        /* places in sides */
enum { HOLT__PAUSED = HOLT_QUEUE_PAUSED, HOLT__SLOT_US };      /* places in numbers */
enum { HOLT__RANK = HOLT_JOB_RANK, HOLT__PRIORITY_MAX = 100 }; /* a lower rank goes first */
enum { HOLT__REQUEUED_BYTES = 40 };             /* what the place of a requeued job adds to its items */
#define HOLT__FAR_MS UINT64_C(1000000000000000) /* 31,000 years: the limit of every time */
enum { HOLT__ALIAS_BYTES = 48, HOLT__REF_RESULT = 'k' };

struct holt__job {
  struct holt_item *record; /* held: as it is stored; texts and body may point into it. NULL: it has none */
  struct holt_item *ready;  /* held: its item in the queue's tree, which has its body. NULL: it has none */
  uint64_t number;
  uint8_t state, rank;
  bool has_limit; /* its wait for `at_ms` ends at `due_ms` at the latest */
  uint32_t attempts, attempts_max;
  uint64_t due_ms, fence, holder, backoff_min_ms, backoff_max_ms;
  /* When it was first ready, plus HOLT__FAR_MS: an imported job can be older than the cluster. 0: never. */
  uint64_t since_ms;
  uint64_t at_ms; /* the time of day that it waits for; 0: none */
  /* The place of a ready job that was requeued: behind the job with the number `behind`, and among the
   * others there by `requeued_at`, a revision. `requeued_at` 0: its place is its number. */
  uint64_t behind, requeued_at;
  struct holt_buf key, id, dead, error, traceback, from;
  struct holt_buf tenant, reply;
  struct holt_buf body;
  struct holt_buf history;
  struct holt_item *written;        /* held: has `history` once that has changed */
  uint8_t alias[HOLT__ALIAS_BYTES]; /* has `id` once name.c has given one */
};

static inline uint64_t holt__job_age_ms(uint64_t since_ms, uint64_t now_ms) {
  return now_ms + HOLT__FAR_MS > since_ms ? now_ms + HOLT__FAR_MS - since_ms : 0;
}

/* What a queue knows of an id. */
struct holt__id {
  uint64_t number;
  uint64_t until_ms; /* 0: as long as the job exists */
};

/* --- record.c -------------------------------------------------------------------------------------- */

/* Eight bytes, big-endian: the reverse of holt__position_key. */
uint64_t holt__position_of(const uint8_t bytes[8]);
uint8_t holt__rank_of(int64_t priority);
/* Both borrow from the items, and hold none: `record` and `ready` stay NULL.
 * False: the item is damaged. `records`: sides[HOLT__JOBS]. */
bool holt__job_read(const struct holt_item *record, struct holt__job *job);
bool holt__job_read_ready(const struct holt_tree *records, const struct holt_item *ready,
                          struct holt__job *job);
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
 * its body only from the last two. holt__job_find is the search of holt_queue_find. */
bool holt__job_load(const struct holt_object *queue, uint64_t number, struct holt__job *job);
void holt__job_load_ready(const struct holt_object *queue, struct holt_item *ready, struct holt__job *job);
bool holt__job_find(const struct holt_object *queue, struct holt_buf id, uint64_t number,
                    struct holt__job *job);
void holt__job_close(struct holt__job *job);
/* Write a text with its length u16 in front; returns its end. */
uint8_t *holt__job_put_text(uint8_t *at, struct holt_buf text);
/* Write or remove the record of a job, once after it was loaded. Both keep the index up to date. */
void holt__job_store(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
void holt__job_erase(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* Put a ready job into the queue's tree. */
void holt__job_offer(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* Take a loaded ready job out of that tree, before its record is written or removed. */
void holt__job_withdraw(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* The key of a ready job in that tree. */
enum { HOLT__READY_KEY_MAX = 40 };
struct holt_buf holt__job_ready_key(uint8_t out[HOLT__READY_KEY_MAX], const struct holt__job *job);

/* False: the item is NULL, or damaged. */
bool holt__id_read(const struct holt_item *item, struct holt__id *out);
bool holt__id_load(const struct holt_object *queue, struct holt_buf id, struct holt__id *out);
void holt__id_store(struct holt__run *run, struct holt_object *queue, struct holt_buf id,
                    struct holt__id known);

/* --- index.c --------------------------------------------------------------------------------------- */

/* The first byte of a key in a queue's index. */
enum {
  HOLT__BY_AGE = 'a',
  HOLT__LAST_ERROR = 'e',
  HOLT__BY_ORIGIN = 'f',
  HOLT__BY_TENANT = 'g',
  HOLT__BY_ID = 'i',
  HOLT__BY_LIMIT = 'l',
  HOLT__BY_TIME = 't'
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
/* The first item of the index from `key` on that begins with the first `shared` bytes of `key`, or NULL. */
struct holt_item *holt__index_seek(const struct holt_object *queue, struct holt_buf key, size_t shared);
/* An item of the queue was loaded from a snapshot: `side` as in struct holt__kind. */
void holt__index_restored(struct holt_collections *c, struct holt_object *queue, int side,
                          const struct holt_item *item);

/* --- flow.c ---------------------------------------------------------------------------------------- */

/* Jobs may have become free for workers: the time without a worker begins anew. */
void holt__flow_stir(const struct holt_collections *c, struct holt_object *queue);
void holt__flow_put(struct holt_object *queue);
/* A ready job is about to be leased or popped. */
void holt__flow_taken(const struct holt_collections *c, struct holt_object *queue,
                      const struct holt__job *job, enum holt_queue_use use);
/* The lease of a job is about to end. */
void holt__flow_ran(const struct holt_collections *c, struct holt_object *queue, const struct holt__job *job);
void holt__flow_finished(const struct holt_collections *c, struct holt_object *queue);

/* --- alarm.c --------------------------------------------------------------------------------------- */

/* A job begins (`step` 1) or ends (-1) to wait for its time of day. */
void holt__alarm_count(struct holt_collections *c, struct holt_object *queue, const struct holt__job *job,
                       int step);
/* All jobs of the queue are about to be removed. */
void holt__alarm_clear(struct holt_collections *c, const struct holt_object *queue);

/* --- rate.c ---------------------------------------------------------------------------------------- */

/* `last_us`: the state of one limit, 0 at first. `rate`: jobs in a thousand seconds, 0: no limit. */
/* How long the next job must wait; 0: it may begin. */
uint64_t holt__rate_wait_ms(uint64_t last_us, uint64_t rate, uint64_t now_ms);
/* The state after a job has begun; never 0. */
uint64_t holt__rate_count(uint64_t last_us, uint64_t rate, uint64_t now_ms);
/* From this time on the state is as good as 0, and need not be kept. */
uint64_t holt__rate_idle_ms(uint64_t last_us, uint64_t rate);

/* --- options.c ------------------------------------------------------------------------------------- */

enum { HOLT__REF_PAUSE = 'o' }; /* the deadline that ends a pause */

/* As in enum holt_queue_option; 0: not stored. `dead` is borrowed until the options change. */
struct holt__queue_options {
  uint64_t visibility_ms, timeout_ms, attempts, backoff_min_ms, backoff_max_ms, remember_ms, keep_ms;
  uint64_t rate, tenant_workers, tenant_rate;
  struct holt_buf dead;
};

void holt__queue_options(const struct holt_object *queue, struct holt__queue_options *out);
/* For how long a put that asks for `asked_ms` has its id remembered. */
uint64_t holt__queue_remember_ms(const struct holt_object *queue, uint64_t asked_ms);
/* Whether a reserve may have the next job, which is then counted for the rate. Otherwise answers REFUSED. */
bool holt__queue_admits(struct holt__run *run, struct holt_object *queue, uint64_t pace, bool has_job);
/* Begin or end a pause. `until_ms`: when it ends by itself; 0: never. */
void holt__queue_pause(struct holt__run *run, struct holt_object *queue, bool is_paused, uint64_t until_ms);
uint64_t holt__queue_resumes_ms(const struct holt_object *queue); /* that time */
/* How many items of its sides outlast a clear. */
uint64_t holt__queue_lasting(const struct holt_object *queue);
/* What a HOLT_OP_CONFIGURE adds at most. `queue` may be NULL. */
uint64_t holt__options_added_bytes(const struct holt_object *queue, const struct holt__op *op);
/* An item of sides[HOLT__MORE] was loaded from a snapshot. */
void holt__options_restored(struct holt_collections *c, struct holt_object *queue,
                            const struct holt_item *item);

/* Workers that have jobs of this queue check their leases. */
void holt__queue_tell_revoked(struct holt__run *run, struct holt_object *queue);
/* Whether the arguments of a HOLT_OP_DECLARE or HOLT_OP_DECLARE_BACK are valid. */
bool holt__declaration_is_fitting(const struct holt__op *op);
extern const struct holt__op_type holt__op_declare, holt__op_declare_back;
extern const struct holt__op_type holt__op_clear_queue, holt__op_configure, holt__op_pause_for;

/* --- name.c, history.c, result.c, reply.c ---------------------------------------------- */

/* Write a number in at most 20 decimal digits; returns how many. */
size_t holt__write_digits(uint8_t *out, uint64_t number);
/* Whether a put with this id is a duplicate, of the job `*number`. */
bool holt__id_is_duplicate(const struct holt_object *queue, uint8_t version, struct holt_buf id,
                           uint64_t *number);
/* The next job is put with this id, which is no duplicate: no job keeps it as its alias. */
void holt__id_claim(struct holt__run *run, struct holt_object *queue, struct holt_buf id);
/* A job enters the queue: give an alias to it, or to the job whose number is its id. */
void holt__job_name(struct holt__run *run, struct holt_object *queue, struct holt__job *job);

/* An attempt of `job->holder` begins; it ends with `job->error`. The caller stores and closes the job.
 * `begin` takes the name of the worker out of `job->dead`: see HOLT_OP_RESERVE. */
void holt__history_begin(struct holt__run *run, struct holt__job *job);
/* For how long the attempt under way has run; HOLT_JOB_NONE: the history has none. */
uint64_t holt__history_running_ms(const struct holt__job *job, uint64_t now_ms);
void holt__history_end(struct holt__run *run, struct holt__job *job, bool was_tried);

bool holt__result_is_kept(const struct holt_object *queue);
/* The job is about to leave: send state, value and error of `result` as its reply, if it has one, and keep
 * them, if the queue keeps results. */
void holt__result_report(struct holt__run *run, struct holt_object *queue, const struct holt__job *job,
                         struct holt_job_result result);
/* The result without its value and with a short error, if the state has no room for all of it. */
struct holt_job_result holt__result_trim(const struct holt_collections *c, struct holt_job_result result);
/* The reply alone. */
void holt__reply_send(struct holt__run *run, const struct holt_object *queue, const struct holt__job *job,
                      struct holt_job_result result);
/* Tell the watchers that a job has left. */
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

extern const struct holt__op_type holt__op_finish, holt__op_fail, holt__op_progress, holt__op_snooze_at,
    holt__op_snooze_within; /* work.c */
extern const struct holt__op_type holt__op_recall, holt__op_keep, holt__op_reply_to;

/* --- jobs.c -------------------------------------------------------------------------------------------- */

enum { HOLT__DUE_JOB = 'j' }; /* the reference of a job's deadline begins with it; its number follows */

/* The time by the cluster's clock in `delay_ms`; never 0. */
uint64_t holt__job_after(const struct holt__run *run, uint64_t delay_ms);
/* Take the number for a new job. */
uint64_t holt__job_number(struct holt__run *run, struct holt_object *queue);
/* The next job gets at least this number. */
void holt__job_skip_to(struct holt__run *run, struct holt_object *queue, uint64_t next);
/* Add a new job, after the others of its key. */
void holt__job_admit(struct holt__run *run, struct holt_object *queue, struct holt__job *job);
/* Store a job that is neither ready nor leased in the state that its key and its times allow. */
void holt__job_enter(struct holt__run *run, struct holt_object *queue, struct holt__job *job);
/* The time of day that a job waits for has come. */
void holt__job_ring(struct holt__run *run, struct holt_object *queue, struct holt__job *job);
/* Remove a job that has no deadline; the next one of its key may run. */
void holt__job_finish(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* The same for a job that was taken for good: it counts in `head`. */
void holt__job_consume(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* A lease has ended, and the job is not done: it comes again after `delay_ms`, or is a dead letter. */
void holt__job_come_again(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                          bool was_tried, uint64_t delay_ms);
/* Add or remove the deadline of a job's lease or delay, if its state has one. */
void holt__job_arm(struct holt_collections *c, struct holt_object *queue, const struct holt__job *job);
void holt__job_disarm(struct holt_collections *c, struct holt_object *queue, const struct holt__job *job);
/* The queue of that name, if it is not `queue` itself; NULL: none. If no object has the name and `options` is
 * not NULL, the queue is created with these. */
struct holt_object *holt__other_queue(struct holt__run *run, const struct holt_object *queue,
                                      struct holt_buf name, const struct holt_buf *options);
/* Remember an id for so long, and as long as its job exists. The id must have no deadline. */
void holt__id_remember(struct holt__run *run, struct holt_object *queue, struct holt_buf id, uint64_t number,
                       uint64_t remember_ms);
void holt__id_forget(struct holt__run *run, struct holt_object *queue, struct holt_buf id);
/* Whether the job that the id names exists. */
bool holt__id_has_job(const struct holt_object *queue, struct holt_buf id, struct holt__id known);
/* Answer with eight bytes. */
void holt__job_answer(struct holt__run *run, bool is_done, uint64_t number);
/* The handlers of the kind. */
void holt__job_due(struct holt__run *run, struct holt_object *queue, struct holt_buf ref);
void holt__job_restored(struct holt_collections *c, struct holt_object *queue, int side,
                        const struct holt_item *item);
struct holt__weight holt__job_weigh(int side, const struct holt_item *item);

extern const struct holt__op_type holt__op_put, holt__op_put_at, holt__op_reserve, holt__op_ack,
    holt__op_nack, holt__op_extend; /* work.c */
extern const struct holt__op_type holt__op_pause, holt__op_retry, holt__op_cancel, holt__op_promote,
    holt__op_put_back, holt__op_remember, holt__op_skip_to; /* steer.c */
extern const struct holt__op_type holt__op_unreserve;       /* unreserve.c */

#endif /* HOLT_JOBS_JOBS_IMPL_H */
