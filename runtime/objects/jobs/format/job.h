/* job.h - a job in memory, and the places that a queue uses in the fields of its object. */
#ifndef HOLT_JOBS_FORMAT_JOB_H
#define HOLT_JOBS_FORMAT_JOB_H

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

/* Places in tallies: the ready jobs that the limits of their tenants hold back; the paused tenants. */
enum { HOLT__HELD_BACK = HOLT_TALLIES - 4, HOLT__PAUSED_TENANTS };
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

typedef void holt__op_cb(struct holt__run *run, struct holt_object *queue, const struct holt__op *op);

#endif /* HOLT_JOBS_FORMAT_JOB_H */
