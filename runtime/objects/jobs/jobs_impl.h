/* jobs_impl.h - what the files of a queue share. Read state.c and end.c first.
 *
 * A file calls only files that stand before it here:
 *
 *   bytes       forms.c, record.c, history.c, settings.c, declared.c, rate.c, unique_key.c
 *   structures  alarm.c, lists.c, origins.c, index.c, turn.c, flow.c, tenant.c, key.c, id.c,
 *               result.c, store.c, clash.c, name.c
 *   life cycle  tombstone.c, state.c, tombstone_reap.c, reply.c, options.c, park.c, end.c
 *   operations  bound.c, growth.c, purge.c, import.c, letter.c, work.c, unreserve.c, steer.c, expiry.c
 *   outside     queue.c has the descriptor and the data model; view.c, by_prefix.c and check.c read */
#ifndef HOLT_JOBS_JOBS_IMPL_H
#define HOLT_JOBS_JOBS_IMPL_H

#include <string.h>

#include "objects/collections/kind.h"
#include "objects/jobs/clash.h"
#include "objects/jobs/format/forms.h"
#include "objects/jobs/policy.h"
#include "objects/jobs/reply.h"

enum { HOLT__JOBS, HOLT__KEYS, HOLT__IDS, HOLT__MORE };                 /* places in sides */
enum { HOLT__PAUSED = HOLT_QUEUE_PAUSED, HOLT__SLOT_US, HOLT__ID_USE }; /* places in numbers */
enum { HOLT__RANK = HOLT_JOB_RANK, HOLT__PRIORITY_MAX = 100 };          /* a lower rank goes first */
enum { HOLT__REQUEUED_BYTES = 40 };                 /* what the place of a requeued job adds to its items */
#define HOLT__FAR_MS     UINT64_C(1000000000000000) /* 31,000 years: the limit of every time */
#define HOLT__NUMBER_END (UINT64_C(1) << 55) /* imported numbers leave half of the range for new jobs */
enum { HOLT__FRONT = 0 }; /* The place of the ready jobs that go before all others of their line. */
enum { HOLT__ALIAS_BYTES = 48, HOLT__DIGITS_BYTES = 20, HOLT__IDENTITY_BYTES = 21 };
enum {
  HOLT__DETAILS_BYTES = 17,
  HOLT__NONCE_BYTES = 8
}; /* what a nonce adds to a record, and to a ready item */
/* The first byte of the reference of a deadline. The number of a job follows HOLT__DUE_JOB. */
enum { HOLT__REF_TOMBSTONE = 'h', HOLT__REF_ID = 'i', HOLT__DUE_JOB = 'j', HOLT__REF_RESULT = 'k' };

/* States as bits of a set. A job that has not entered its queue has the state 0. */
enum {
  HOLT__NEW = 1,
  HOLT__READY = 1 << HOLT_JOB_READY,
  HOLT__WAITING = 1 << HOLT_JOB_WAITING,
  HOLT__DELAYED = 1 << HOLT_JOB_DELAYED,
  HOLT__LEASED = 1 << HOLT_JOB_LEASED,
};

/* What all queues of a machine share. */
struct holt__queues {
  struct holt_tree origins;   /* Which queues hold the dead letters of which: origins.c. */
  struct holt_tree alarms;    /* Queues by their first time of day: alarm.c. */
  struct holt_tree limits;    /* Queues by the first limit of such a wait. */
  struct holt_tree expiries;  /* Queues by the first time of day at which a job expires. */
  struct holt_writer details; /* See holt_queues_add_details. */
  uint64_t chance;            /* See holt_collections_set_chance. */
  bool is_replaying;          /* See holt_collections_set_replaying. */
  holt_name_cb name_of;
  holt_dead_cb on_dead;
  holt_retry_cb on_retry;
  holt_id_clash_cb on_id_clash;
  holt_lost_reply_cb on_lost_reply;
  void *name_arg, *dead_arg, *retry_arg, *id_clash_arg, *lost_reply_arg;
};

static inline struct holt__queues *holt__queues(const struct holt_collections *c) {
  return c->shared[HOLT_KIND_QUEUE];
}

struct holt__job {
  struct holt_item *record; /* held: as it is stored; texts and body may point into it. NULL: it has none */
  struct holt_item *ready;  /* held: its item in the queue's tree, which has its body. NULL: it has none */
  uint64_t number;
  uint8_t state, rank;
  bool has_limit;       /* its wait for `at_ms` ends at `due_ms` at the latest */
  bool has_past;        /* It can expire, and a worker may have had it before an import. */
  bool has_first_lease; /* It can expire, and is known to have had no lease before that of `fence`. */
  bool is_as_stored;    /* It equals `record` and will not change, so nobody need read that again. */
  uint32_t attempts, attempts_max;
  uint64_t due_ms, fence, holder, backoff_min_ms, backoff_max_ms;
  /* When it was first ready, plus HOLT__FAR_MS: an imported job can be older than the cluster. 0: never. */
  uint64_t since_ms;
  uint64_t at_ms;      /* the time of day that it waits for; 0: none */
  uint64_t expires_ms; /* the time of day from which it must not begin; 0: none */
  uint64_t nonce;      /* See unique_key.h. */
  /* The place of a ready job that was requeued: behind the job with the number `behind`, and among the
   * others there by `requeued_at`, a revision. `requeued_at` 0: its place is its number. */
  uint64_t behind, requeued_at;
  uint64_t armed_ms;         /* The deadline that the machine has for it; 0: none. */
  uint64_t position;         /* Orders it in place of its number, unless it is 0: see import.c. */
  uint64_t origin;           /* Of a dead letter: its number in the queue `from`, plus 1; 0: not known. */
  struct holt_buf worker_id; /* The id that workers see, unless it is empty: see name.c. */
  struct holt_buf idempotency_key;    /* From its owner, or empty. */
  uint8_t digits[HOLT__DIGITS_BYTES]; /* Room for `worker_id`. */
  struct holt_buf key, id, dead, error, traceback, from;
  struct holt_buf tenant, reply;
  struct holt_buf terms;   /* Only a job with a reply has them: see terms.h. */
  struct holt_buf context; /* Of its trace, or empty. The machine does not look into it. */
  struct holt_buf body;
  struct holt_buf history;
  struct holt_item *written;        /* held: has `history` once that has changed */
  uint8_t alias[HOLT__ALIAS_BYTES]; /* has `id` once name.c has given one */
};

static inline uint64_t holt__job_age_ms(uint64_t since_ms, uint64_t now_ms) {
  return now_ms + HOLT__FAR_MS > since_ms ? now_ms + HOLT__FAR_MS - since_ms : 0;
}

static inline bool holt__job_is_in(const struct holt__job *job, unsigned states) {
  return (states >> job->state & 1) != 0;
}

/* Dead letters keep their key, but are not ordered by it. */
static inline bool holt__job_is_ordered(const struct holt__job *job) {
  return job->key.len > 0 && job->from.len == 0;
}

/* Whether it runs, and takes a key or a place of its tenant for that. */
static inline bool holt__job_blocks_others(const struct holt__job *job) {
  if (job->state != HOLT_JOB_LEASED) return false;
  return job->tenant.len > 0 || holt__job_is_ordered(job);
}

static inline bool holt__job_has_delay(const struct holt__job *job, uint64_t now_ms) {
  return job->due_ms > now_ms || job->at_ms != 0;
}

/* Whether its record has the fields of version 5. */
static inline bool holt__job_has_identity(const struct holt__job *job) {
  return (job->position | job->origin | job->worker_id.len | job->idempotency_key.len) != 0;
}

/* Whether its record has the fields of version 6. */
static inline bool holt__job_has_details(const struct holt__job *job) {
  return (job->nonce | job->expires_ms | job->context.len) != 0;
}

/* A job that runs is not interrupted, and a dead letter only keeps the time for its retry. */
static inline bool holt__job_can_expire(const struct holt__job *job) {
  return job->expires_ms != 0 && job->state != HOLT_JOB_LEASED && job->from.len == 0;
}

/* The deadline that its state needs; 0: none. alarm.c wakes a job that waits for a time of day. */
static inline uint64_t holt__job_deadline_ms(const struct holt__job *job) {
  if (job->state == HOLT_JOB_LEASED) return job->due_ms;
  return job->state == HOLT_JOB_DELAYED && job->at_ms == 0 ? job->due_ms : 0;
}

/* The time by the cluster's clock in `delay_ms`; never 0. */
static inline uint64_t holt__job_after(const struct holt__run *run, uint64_t delay_ms) {
  uint64_t then_ms = run->c->now_ms + (delay_ms < HOLT__FAR_MS ? delay_ms : HOLT__FAR_MS);
  return then_ms > 0 ? then_ms : 1;
}

static inline void holt__job_answer(struct holt__run *run, bool is_done, uint64_t number) {
  holt_put_u64(holt__run_answer_room(run, is_done, 8), number);
}

/* The first item from `key` on that begins with the first `shared` bytes of `key`, or NULL. */
static inline struct holt_item *holt__seek(const struct holt_tree *tree, struct holt_buf key, size_t shared) {
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, tree, key);
  struct holt_item *item = holt_cursor_next(&cursor);
  return item && item->key_len >= shared && memcmp(item->bytes, key.data, shared) == 0 ? item : NULL;
}

static inline struct holt_item *holt__index_seek(const struct holt_object *queue, struct holt_buf key,
                                                 size_t shared) {
  return holt__seek(&queue->index, key, shared);
}

enum { HOLT__TENANT_KEY_HEAD = 2, HOLT__TENANT_KEY_MAX = HOLT__TENANT_KEY_HEAD + HOLT_JOB_TENANT_MAX + 255 };

/* `first`, the tenant with its length u8 in front, and `rest`. */
static inline struct holt_buf holt__tenant_key(uint8_t out[HOLT__TENANT_KEY_MAX], uint8_t first,
                                               struct holt_buf tenant, struct holt_buf rest) {
  size_t len = HOLT__TENANT_KEY_HEAD + tenant.len;
  HOLT_ASSERT(tenant.len <= HOLT_JOB_TENANT_MAX && len + rest.len <= HOLT__TENANT_KEY_MAX);
  out[0] = first;
  out[1] = (uint8_t)tenant.len;
  if (tenant.len > 0) memcpy(out + HOLT__TENANT_KEY_HEAD, tenant.data, tenant.len);
  if (rest.len > 0) memcpy(out + len, rest.data, rest.len);
  return holt_buf(out, len + rest.len);
}

/* Places in tallies: the stored option `concurrency`, or 0; the tombstones of leases. */
enum { HOLT__CONCURRENCY = HOLT_TALLIES - 2, HOLT__TOMBSTONES };

/* How many more jobs the option `concurrency` lets begin. As for a tenant, a tombstone takes a place. */
static inline uint64_t holt__queue_free_places(const struct holt_object *queue) {
  uint64_t limit = queue->tallies[HOLT__CONCURRENCY];
  if (limit == 0) return UINT64_MAX;
  uint64_t taken = queue->tallies[HOLT_JOB_LEASED] + queue->tallies[HOLT__TOMBSTONES];
  return taken < limit ? limit - taken : 0;
}

/* What a queue knows of an id. */
struct holt__id {
  uint64_t number;
  uint64_t until_ms; /* 0: as long as the job exists */
};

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

/* --- unique_key.c --------------------------------------------------------------------------------------- */

/* Give a nonce to a new job that has its number, unless it has an id. */
void holt__job_draw_nonce(const struct holt__run *run, struct holt__job *job);

/* --- rate.c --------------------------------------------------------------------------------------------- */

/* `last_us`: the state of one limit, 0 at first. `rate`: jobs in a thousand seconds, 0: no limit. */
/* How long the next job must wait; 0: it may begin. */
uint64_t holt__rate_wait_ms(uint64_t last_us, uint64_t rate, uint64_t now_ms);
/* The state after a job has begun; never 0. */
uint64_t holt__rate_count(uint64_t last_us, uint64_t rate, uint64_t now_ms);
/* From this time on the state is as good as 0, and need not be kept. */
uint64_t holt__rate_idle_ms(uint64_t last_us, uint64_t rate);

/* --- settings.c, options.c ------------------------------------------------------------------------------ */

enum { HOLT__REF_PAUSE = 'o' }; /* the deadline that ends a pause */

/* One stored option, other than `dead`; 0 if it is absent. */
uint64_t holt__queue_option(const struct holt_object *queue, enum holt_queue_option option);
/* For how long an id is remembered whose put does not say. */
uint64_t holt__queue_remember_ms(const struct holt_object *queue);
/* Whether a reserve may have the next job, which is then counted for the rate. Otherwise answers REFUSED. */
bool holt__queue_admits(struct holt__run *run, struct holt_object *queue, uint64_t pace, bool has_job);
/* Begin or end a pause. `until_ms`: when it ends by itself; 0: never. */
void holt__queue_pause(struct holt__run *run, struct holt_object *queue, bool is_paused, uint64_t until_ms);
uint64_t holt__queue_resumes_ms(const struct holt_object *queue); /* that time */
/* Remove everything but the options and pauses, and answer. */
void holt__options_clear_rest(struct holt__run *run, struct holt_object *queue, const struct holt__op *op);
/* How many items of its sides outlast a clear. */
uint64_t holt__queue_lasting(const struct holt_object *queue);
/* What a change of options adds at most. `queue` may be NULL. */
uint64_t holt__options_added_bytes(const struct holt_object *queue, const struct holt__op *op);
/* An item of sides[HOLT__MORE] was loaded from a snapshot. */
void holt__options_restored(struct holt_collections *c, struct holt_object *queue,
                            const struct holt_item *item);

/* Workers that have jobs of this queue check their leases. */
void holt__queue_tell_revoked(struct holt__run *run, struct holt_object *queue);

/* --- terms.c -------------------------------------------------------------------------------------------- */

enum { HOLT__TERMS_BYTES = 26 }; /* What terms add to a record, beside the name in them. */
void holt__terms_write(struct holt_writer *out, const struct holt__op *op);
/* Let the terms of a job that is being leased replace the options of its queue. */
void holt__terms_apply(struct holt__job *job);

/* --- name.c, history.c, result.c, reply.c --------------------------------------------------------------- */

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

/* An attempt of `job->holder` begins; it ends with `job->error`. The caller stores and closes the job.
 * `begin` takes the name of the worker out of `job->dead`: see HOLT_OP_RESERVE. */
void holt__history_begin(struct holt__run *run, struct holt__job *job);
/* For how long the attempt under way has run; HOLT_JOB_NONE: the history has none. */
uint64_t holt__history_running_ms(const struct holt__job *job, uint64_t now_ms);
void holt__history_end(struct holt__run *run, struct holt__job *job, bool was_tried);
void holt__history_add(struct holt__job *job, const struct holt_job_attempt *attempt, uint64_t now_ms);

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
/* For end.c: send them as the reply of a job of the queue with this name, if the job has one. */
void holt__reply_send(struct holt__run *run, const char *queue, const struct holt__job *job,
                      struct holt_job_result result, bool is_revoked, bool may_have_run);
/* Whether a job's body begins like a reply. */
bool holt__is_reply(struct holt_buf body);
/* The queue `name` for the replies of `queue`, which is created if need be. NULL: the name is not usable. */
struct holt_object *holt__replies_open(struct holt__run *run, const char *queue, struct holt_buf name);
/* Whether the reply to a cancel or purge of this job waits until its worker has stopped. */
bool holt__terms_await_worker(const struct holt__job *job);
/* The worker has stopped: make the reply with this id in the queue `reply` ready. */
void holt__reply_release(struct holt__run *run, const char *queue, struct holt_buf reply, struct holt_buf id);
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

/* --- state.c -------------------------------------------------------------------------------------------- */

enum holt__move {
  HOLT__MOVE_ADMIT,
  HOLT__MOVE_UNBLOCK,
  HOLT__MOVE_WAKE,
  HOLT__MOVE_WAKE_AGAIN, /* The delay that followed a lease is over. */
  HOLT__MOVE_PROMOTE,
  HOLT__MOVE_DEFER, /* The state has no room for its result: see `throttle` in policy.h. */
  HOLT__MOVE_RESERVE,
  HOLT__MOVE_EXTEND,
  HOLT__MOVE_GIVE_BACK,
  HOLT__MOVE_FAIL,
};

bool holt__job_can_move(const struct holt__job *job, enum holt__move name);
/* Store a loaded job in its next state. The caller has set its other fields, and closes it. */
void holt__job_move(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                    enum holt__move name);
/* Add a new job, after the others of its key. */
void holt__job_admit(struct holt__run *run, struct holt_object *queue, struct holt__job *job);
/* A job or a tombstone has left the key: move the next job, if it may run now. */
void holt__job_unblock_next(struct holt__run *run, struct holt_object *queue, struct holt_buf key);
/* Add the deadline that the job's state needs; remove the one that it has. */
void holt__job_arm(struct holt_collections *c, struct holt_object *queue, struct holt__job *job);
void holt__job_disarm(struct holt_collections *c, struct holt_object *queue, struct holt__job *job);
/* The invariant of one job, in constant time. Returned: a static text that says what is wrong, or NULL. */
const char *holt__job_fault(const struct holt_object *queue, const struct holt__job *job);

/* --- tombstone.c, tombstone_reap.c ---------------------------------------------------------------------- */

struct holt__tombstone {
  uint64_t number, fence, until_ms;
  uint64_t revision; /* of the job's last record */
  struct holt_buf key, tenant;
  struct holt_buf reply, reply_id; /* The queue and id of a reply that waits for the tombstone, or empty. */
};

enum { HOLT__TOMBSTONE_REF_BYTES = 17 };

/* The key of a tombstone's item, in `out`. */
struct holt_buf holt__tombstone_ref(uint8_t out[HOLT__TOMBSTONE_REF_BYTES], uint64_t number, uint64_t fence);
/* The tombstone borrows from the item. False: that is NULL, damaged, or something else. */
bool holt__tombstone_read(const struct holt_item *item, struct holt__tombstone *tombstone);
/* A job is ended by force. It leaves a tombstone if it blocks others. */
void holt__tombstone_begin(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* These end a tombstone, if any: by its deadline's reference, by its lease, or as unreserve.c names it. */
void holt__tombstone_end(struct holt__run *run, struct holt_object *queue, struct holt_buf ref);
void holt__tombstone_release(struct holt__run *run, struct holt_object *queue, uint64_t number,
                             uint64_t fence);
void holt__tombstone_unreserve(struct holt__run *run, struct holt_object *queue, uint64_t revision,
                               uint64_t until_ms);
/* Each running job leaves a tombstone. `index` and `records` are those of the queue before it was cleared. */
void holt__tombstones_begin(struct holt__run *run, struct holt_object *queue, const struct holt_tree *index,
                            const struct holt_tree *records);
/* The queue is about to be destroyed: its tombstones, and those of its running jobs, become orphans. */
void holt__tombstones_orphan(struct holt__run *run, struct holt_object *queue);
/* The queue is about to get a job: it takes over the orphans of its name. */
void holt__tombstones_adopt(struct holt__run *run, struct holt_object *queue);
/* These remove orphans of the queue's name, if there are any. */
void holt__orphan_release(struct holt__run *run, const struct holt_object *queue, struct holt_buf ref);
void holt__orphans_unreserve(struct holt__run *run, const struct holt_object *queue, uint64_t revision,
                             uint64_t until_ms);
/* The queue was cleared: put back the tombstones of `side`, which is what sides[HOLT__MORE] was before. */
void holt__tombstones_keep(struct holt__run *run, struct holt_object *queue, const struct holt_tree *side);
void holt__tombstone_restored(struct holt_collections *c, struct holt_object *queue,
                              const struct holt_item *item);

/* --- end.c ---------------------------------------------------------------------------------------------- */

struct holt__end {
  enum {
    HOLT__END_ACK,
    HOLT__END_POP,
    HOLT__END_FAIL,  /* It has become a dead letter. */
    HOLT__END_RETRY, /* A dead letter has gone back. */
    HOLT__END_CANCEL,
    HOLT__END_EXPIRE,
    HOLT__END_PURGE, /* By a clear, an import or a destroy. */
  } how;
  struct holt_buf value, error; /* borrowed */
  const char *purged_queue;     /* borrowed: with HOLT__END_PURGE the name of the job's queue */
};

/* End a loaded job, which the caller closes. With HOLT__END_PURGE `queue` is NULL. */
void holt__job_end(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                   struct holt__end end);
/* The same for a job whose time is over. The queue counts that as a failure. */
void holt__job_expire(struct holt__run *run, struct holt_object *queue, struct holt__job *job);

/* --- growth.c, purge.c, import.c, letter.c, work.c, expiry.c -------------------------------------------- */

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
/* A lease has ended, and the job is not done: it comes again after `delay_ms`, or is a dead letter. */
void holt__job_come_again(struct holt__run *run, struct holt_object *queue, struct holt__job *job,
                          bool was_tried, uint64_t delay_ms);

/* The handlers and operations of the kind. */
enum holt__fit holt__queue_check_bound(struct holt__run *run, struct holt__command_view *view, uint32_t at);
uint64_t holt__growth_estimate(struct holt__estimate *e, const struct holt__op *op);
void holt__purge_finalize(struct holt__run *run, const char *name, const struct holt_item *record);
void holt__queue_due(struct holt__run *run, struct holt_object *queue, struct holt_buf ref);

typedef void holt__op_cb(struct holt__run *run, struct holt_object *queue, const struct holt__op *op);
holt__op_cb holt__op_put_back, holt__op_remember, holt__op_skip_to, holt__op_reply_to, holt__op_recall,
    holt__op_identify;                                         /* import.c */
holt__op_cb holt__op_pick, holt__op_retry, holt__op_retry_one; /* letter.c */
holt__op_cb holt__op_configure, holt__op_declare, holt__op_declare_back, holt__op_set_options,
    holt__op_pause_for;                                        /* options.c */
holt__op_cb holt__op_purge, holt__op_replace;                  /* purge.c */
holt__op_cb holt__op_keep;                                     /* result.c */
holt__op_cb holt__op_pause, holt__op_cancel, holt__op_promote; /* steer.c */
holt__op_cb holt__op_pause_tenant;                             /* tenant.c */
holt__op_cb holt__op_unreserve;                                /* unreserve.c */
holt__op_cb holt__op_put, holt__op_reserve, holt__op_ack, holt__op_fail, holt__op_nack, holt__op_extend,
    holt__op_progress, holt__op_snooze_at; /* work.c */

#endif /* HOLT_JOBS_JOBS_IMPL_H */
