/* jobs.h - reading the jobs of a queue, and the times of day that they wait for.
 *
 * `now_ms` is the present by the cluster's clock. Texts and bodies are borrowed until the next command, those
 * of a view until it is freed. */
#ifndef HOLT_JOBS_JOBS_H
#define HOLT_JOBS_JOBS_H

#include "objects/collections/collections.h"
#include "objects/jobs/option_list.h"

/* The plain data model with queues, and without policies. */
extern const struct holt_data_model holt_jobs_model;

enum holt_job_state {
  HOLT_JOB_READY = 1,
  HOLT_JOB_WAITING, /* for an earlier job of its key */
  HOLT_JOB_DELAYED,
  HOLT_JOB_LEASED,
  HOLT_JOB_STATES
};
enum { HOLT_JOB_TEXT_MAX = 1024 };    /* bytes of a key or an id */
enum { HOLT_JOB_TENANT_MAX = 255 };   /* bytes of the name of a tenant */
enum { HOLT_JOB_RETRIES_MAX = 4096 }; /* dead letters that one HOLT_OP_RETRY moves */
enum { HOLT_QUEUE_PAUSED };           /* the place in a queue's numbers that is not 0 during a pause */
enum { HOLT_JOB_RANK = 0x80 };        /* minus its priority: the first byte of a ready job's key */
/* No rank has these bits: see the answer to a reserve, work.c. IS_KEPT: the job's result is wanted. */
enum {
  HOLT_JOB_FLAGS = 0xf0,
  HOLT_JOB_HAS_TENANT = 1,
  HOLT_JOB_IS_KEPT = 2,
  HOLT_JOB_HAS_IDEMPOTENCY_KEY = 4,
  HOLT_JOB_HAS_DETAILS = 8 /* See holt_queues_add_details. */
};
#define HOLT_JOB_NONE UINT64_MAX /* as the number of a job, or as an age */

struct holt_job_info {
  uint64_t number;
  enum holt_job_state state;
  int priority;
  uint32_t attempts;
  uint64_t left_ms;    /* of its lease, or of its delay */
  uint64_t at_ms;      /* the time of day that it waits for, since 1970; 0: none */
  uint64_t expires_ms; /* the time of day from which it must not begin; 0: none */
  uint64_t nonce;      /* See unique_key.h. */
  uint64_t age_ms;     /* since it was first ready; HOLT_JOB_NONE: it was not, or not since version 3 */
  uint64_t holder;     /* the member that has its lease */
  struct holt_buf key, id, tenant, error, traceback, body;
  struct holt_buf from;            /* of a dead letter: the queue it was in */
  uint64_t origin_number;          /* and its number there; HOLT_JOB_NONE: not known */
  struct holt_buf worker_id;       /* The id that workers see, unless it is empty: see name.c. */
  struct holt_buf idempotency_key; /* From its owner, or empty. */
  struct holt_buf reply;           /* the queue that its end is reported to */
  struct holt_buf terms;           /* See terms.h. */
  struct holt_buf context;         /* Of its trace, or empty. */
  struct holt_buf history;         /* see holt_job_attempts, which also needs: */
  uint64_t now_ms;
};

/* The job with this id. If the queue does not know the id, the job with this number, unless it has another
 * id. `id` may be empty, `number` HOLT_JOB_NONE. False: there is no such job. */
bool holt_queue_find(const struct holt_object *queue, struct holt_buf id, uint64_t number, uint64_t now_ms,
                     struct holt_job_info *out);
/* The number in `queue` of the oldest dead letter from the queue `from` whose job had this id, or if `id` is
 * empty this number. HOLT_JOB_NONE: there is none. */
uint64_t holt_queue_letter_of(const struct holt_object *queue, struct holt_buf from, struct holt_buf id,
                              uint64_t number);
/* The job of a ready item of the queue's tree, without its age. False: the item is no job. */
bool holt_queue_job(const struct holt_object *queue, const struct holt_item *item, struct holt_job_info *out);
/* The number of the first job of a key, which blocks the others; HOLT_JOB_NONE: the key has no job. */
uint64_t holt_queue_first_of_key(const struct holt_object *queue, struct holt_buf key);
/* The number with which a put of this id would be refused as a duplicate, or HOLT_JOB_NONE. */
uint64_t holt_queue_duplicate(const struct holt_object *queue, struct holt_buf id);
/* For how long the queue still remembers an id; 0: it does not, or only as long as the job exists. */
uint64_t holt_queue_remembers_ms(const struct holt_object *queue, struct holt_buf id, uint64_t now_ms);

/* Check all invariants of a queue, in a pass over its jobs. For tests and fuzzers. Returned: a static text
 * that names the first one that is broken, or NULL. */
const char *holt_queue_check(const struct holt_object *queue);

/* --- Stored options ------------------------------------------------------------------------------------ */

/* Options are stored and declared in *pages*. A page has room for ten numbers and a text. */
enum {
  HOLT_PAGE_NUMBERS = HOLT_OPTION_DEAD,
  HOLT_PAGE_OPTIONS = HOLT_PAGE_NUMBERS + 1,
  HOLT_PAGE_BYTES = 8 * HOLT_PAGE_NUMBERS,
  HOLT_DIGESTS_BYTES = 4 * HOLT_PAGE_OPTIONS, /* A checksum u32 of each value of a page; 0: none. */
  HOLT_PAGES = 2
};
enum { HOLT_RATE_SLACK_MS = 40 }; /* by so much a rate stretches each second: rate.c */

/* The `pace` of a reserve is a rate, which holds unless one is stored. With this bit, from version 4 on, bits
 * 32 to 62 are the stamp of the options that the worker knows, and the rate below them holds only for a queue
 * without a stamp. */
#define HOLT_PACE_HAS_STAMP (UINT64_C(1) << 63)

/* From version 5 on, the upper half of a reserve's number `attempts` says how many more jobs than one it
 * wants. The answer has a result for each job, and then a refusal if there were fewer. Older versions ignore
 * it. */
enum { HOLT_RESERVE_MORE_SHIFT = 32, HOLT_RESERVE_COUNT_MAX = 10000 };

/* The top bit of that half is no part of the count. It says that the worker can read idempotency keys. */
#define HOLT_RESERVE_KNOWS_KEYS (UINT64_C(1) << 63)

/* End the answer to the last command, behind its revision, with the nonce and the expiry, both u64, of each
 * job in it that has HOLT_JOB_HAS_DETAILS. If the nonce has the bit HOLT_DETAILS_HAVE_CONTEXT, the job's
 * context follows, u16 + bytes. */
#define HOLT_DETAILS_HAVE_CONTEXT (UINT64_C(1) << 63)
void holt_queues_add_details(struct holt_collections *c, struct holt_writer *answer);

/* By enum holt_queue_option. Times are milliseconds, and rates are jobs in a thousand seconds. */
struct holt_queue_options {
  bool has[HOLT_PAGES * HOLT_PAGE_OPTIONS];
  uint64_t numbers[HOLT_PAGES * HOLT_PAGE_OPTIONS]; /* An absent one is 0. */
  struct holt_buf dead;
  uint32_t stamp; /* changes with the options; 0: the queue has never had any */
};

struct holt_options_change; /* forms.h */

void holt_queue_options(const struct holt_object *queue, struct holt_queue_options *out);
/* Whether the declaration would change nothing. */
bool holt_queue_has_declaration(const struct holt_object *queue,
                                const struct holt_options_change *declaration);
/* The stored options that still have the value which this node has declared. The others are absent. */
void holt_queue_options_declared_by(const struct holt_object *queue, struct holt_buf node,
                                    struct holt_queue_options *out);
/* For an export: the digests of the options that scripts have stored last, up to the last page in which an
 * operator has changed one. The result borrows from `room`. */
struct holt_buf holt_queue_declared(const struct holt_object *queue,
                                    uint8_t room[HOLT_PAGES * HOLT_DIGESTS_BYTES]);

/* --- Attempts and results ------------------------------------------------------------------------------ */

/* Whether that job has the lease with this fence. `queue` may be NULL. */
bool holt_queue_has_lease(const struct holt_object *queue, uint64_t number, uint64_t fence);

enum { HOLT_JOB_HISTORY_MAX = 5 };         /* attempts that a job remembers */
enum { HOLT_JOB_RESULT_MAX = 256 * 1024 }; /* bytes of a result's value */

struct holt_job_attempt {
  uint64_t ago_ms, duration_ms; /* since its start; so far */
  bool is_running;
  struct holt_buf node, worker, error;
};

/* The last attempts of a job, the oldest first. Returns how many. */
int holt_job_attempts(const struct holt_job_info *job, struct holt_job_attempt out[HOLT_JOB_HISTORY_MAX]);
/* Told during apply of each job that becomes a dead letter; all is borrowed. `cb` may be NULL. */
typedef void (*holt_dead_cb)(void *arg, const char *queue, const char *dead, const struct holt_job_info *job);
void holt_collections_on_dead(struct holt_collections *c, holt_dead_cb cb, void *arg);
/* The same for each dead letter with an expiry time that a retry moves back to `queue`. */
typedef void (*holt_retry_cb)(void *arg, const char *queue, struct holt_buf id, uint64_t expires_ms);
void holt_collections_on_retry(struct holt_collections *c, holt_retry_cb cb, void *arg);

/* The name of the member or client with this id, "" if it has none; borrowed during one command. All members
 * must give the same name at the same entry. */
typedef const char *(*holt_name_cb)(void *arg, uint64_t id);
void holt_collections_name_by(struct holt_collections *c, holt_name_cb cb, void *arg);

/* The options of a queue of replies: the ids of the codecs for raw keys and for values in MessagePack. */
enum { HOLT_REPLY_KEY_CODEC = 0, HOLT_REPLY_VALUE_CODEC = 1 };

enum holt_job_outcome { HOLT_JOB_PENDING, HOLT_JOB_DONE, HOLT_JOB_FAILED };

struct holt_job_result {
  enum holt_job_outcome state;
  uint64_t number, left_ms;
  struct holt_buf id, value; /* value: empty if there is none */
  struct holt_buf error;     /* why it has failed; or why a job that is done has lost its value */
};

/* The outcome of a job, which is named as for holt_queue_find. False: neither job nor result is there. */
bool holt_queue_result(const struct holt_object *queue, struct holt_buf id, uint64_t number, uint64_t now_ms,
                       struct holt_job_result *out);
bool holt_queue_has_results(const struct holt_object *queue);

/* --- Figures: their cost does not depend on the number of jobs ----------------------------------------- */

struct holt_queue_summary {
  uint64_t failing;  /* jobs whose last attempt failed, and that get another attempt */
  uint64_t failures; /* failed attempts that this member has applied since it loaded or cleared the queue */
  uint64_t age_ms;   /* of the oldest job, at most a second too high; 0: no job has an age */
  uint64_t pause_ms; /* what is left of a pause that ends by itself; 0: there is no such pause */
  uint64_t lasting;  /* items of its sides that outlast a clear */
  uint64_t paused_tenants;
  /* The longest time for which a job has been ready without a break, if the queue's policy asks for it. */
  uint64_t ready_age_ms;
  bool is_paused;
  bool has_failed; /* and these describe the last failed attempt: */
  uint64_t failed_number;
  struct holt_buf failed_id, error;
};

void holt_queue_summarize(const struct holt_object *queue, uint64_t now_ms, struct holt_queue_summary *out);
/* How many jobs are in each state. `origin`, unless NULL, is called once for each queue that has dead letters
 * in this one; nothing is held meanwhile. */
void holt_queue_count(const struct holt_object *queue, uint64_t counts[HOLT_JOB_STATES],
                      void (*origin)(void *arg, struct holt_buf from), void *arg);
/* Whether the queue holds dead letters, and all are from one queue. */
bool holt_queue_has_one_origin(const struct holt_object *queue);
/* How many dead letters of the queue `from` are in `queue`. */
uint64_t holt_queue_letters(const struct holt_object *queue, struct holt_buf from);

/* How many ready jobs workers may take now as far as tenants and `concurrency` go; a pause or rate of the
 * queue aside. */
uint64_t holt_queue_available(const struct holt_object *queue);
/* How many items there are for a command that takes one: those, or for a pop all that are ready. */
uint64_t holt_queue_items_for(const struct holt_collections *c, const struct holt_object *queue,
                              struct holt_buf command);

struct holt_tenant_summary {
  uint64_t counts[HOLT_JOB_STATES], failing;
  uint64_t pause_ms; /* as that of a queue */
  bool is_paused;
};

void holt_queue_tenant(const struct holt_object *queue, struct holt_buf tenant, uint64_t now_ms,
                       struct holt_tenant_summary *out);
/* As holt_queue_letters, of one tenant. */
uint64_t holt_queue_tenant_letters(const struct holt_object *queue, struct holt_buf from,
                                   struct holt_buf tenant);
/* Call `each` for the first `most` paused tenants; `left_ms` 0: the pause has no end. Nothing is held
 * meanwhile. */
void holt_queue_paused_tenants(const struct holt_object *queue, uint64_t now_ms, size_t most,
                               void (*each)(void *arg, struct holt_buf tenant, uint64_t left_ms), void *arg);

/* --- Flow: what has passed through a queue at this member (flow.c) --------------------------------- */

enum { HOLT_JOB_TIME_BOUNDS = 12 };
/* The longest time of each bucket; one more bucket has no bound. */
extern const uint32_t holt_job_time_bounds_ms[HOLT_JOB_TIME_BOUNDS];

struct holt_job_times {
  uint64_t count, sum_ms, buckets[HOLT_JOB_TIME_BOUNDS + 1];
};

/* By the last pop or reserve; before the first, by a put. */
enum holt_queue_use { HOLT_USE_UNKNOWN, HOLT_USE_ITEMS, HOLT_USE_JOBS };

struct holt_queue_flow {
  uint64_t finished;           /* jobs that were acknowledged or popped */
  uint64_t refusals;           /* commands that the option `max_jobs` has refused */
  struct holt_job_times waits; /* from ready until taken, for each attempt */
  struct holt_job_times runs;  /* from the reserve until the lease ended, in any way but a cancel */
  uint64_t stirred_ms;         /* the last time that workers acted, or that jobs became free for them */
  enum holt_queue_use use;
  bool has_id_clash; /* It has been reported: see clash.h. */
};

/* Returned: never NULL; borrowed until the next command. */
const struct holt_queue_flow *holt_queue_flow(const struct holt_object *queue);
/* For how long a worker could have taken a job of the queue, while none did and none had a lease. 0 for a
 * queue that holds dead letters, or whose items are popped. */
uint64_t holt_queue_unattended_ms(const struct holt_collections *c, const struct holt_object *queue,
                                  uint64_t now_ms);
/* Whether the next entries are from before this member started: no figure counts them. */
void holt_collections_set_replaying(struct holt_collections *c, bool is_replaying);

/* --- Views: all jobs as they were at one moment -------------------------------------------------------- */

struct holt_queue_view;

struct holt_job_id {
  struct holt_buf id;
  uint64_t number, left_ms;
};

enum holt_view_step { HOLT_VIEW_END, HOLT_VIEW_FOUND, HOLT_VIEW_SKIPPED };

enum { HOLT_JOB_POSITION_MAX = 40 }; /* bytes of the position of a job in a view */

/* Which jobs a view has. Zero-initialised is all. At most one of the first three fields is set. */
struct holt_job_filter {
  int state;
  bool is_failing;
  struct holt_buf from; /* the dead letters of this queue */
  struct holt_buf tenant;
  struct holt_buf after; /* a position from a view with the same filter, also of another member */
  bool is_by_arrival; /* A retried job follows those that were there at its retry. No other field is set. */
};

/* A view of the jobs in the filter's `state`, or with 0 in all states. Jobs come in the order of their
 * numbers; for HOLT_JOB_READY in the order in which `pop` takes them. It shares the queue's trees. Returned:
 * the caller's. The filter is borrowed. Jobs that it leaves out cost nothing. */
struct holt_queue_view *holt_queue_view_select(const struct holt_object *queue,
                                               const struct holt_job_filter *filter, uint64_t now_ms);
/* The position of the job that the view has found last; borrowed until the next step. */
struct holt_buf holt_queue_view_position(const struct holt_queue_view *view);
void holt_queue_view_free(struct holt_queue_view *view); /* NULL is nothing */
/* Each step looks at one job, or at one id; it finds the ids that are remembered for a time. */
enum holt_view_step holt_queue_view_job(struct holt_queue_view *view, struct holt_job_info *out);
enum holt_view_step holt_queue_view_id(struct holt_queue_view *view, struct holt_job_id *out);
enum holt_view_step holt_queue_view_result(struct holt_queue_view *view, struct holt_job_result *out);

/* --- Times of day -------------------------------------------------------------------------------------- */

/* The first time of day that a job may wait for or expire at, in milliseconds since 1970; UINT64_MAX: none.
 */
uint64_t holt_collections_alarm_ms(const struct holt_collections *c);
/* The first time stamp of the log at which such a wait reaches its limit; UINT64_MAX: none. */
uint64_t holt_collections_limit_ms(const struct holt_collections *c);
/* The entry at log index `revision` says that the time of day `wall_ms` has come: a batch of the jobs that
 * expire by then ends, and those that wait for it, or have reached their limit, become ready. Returns how
 * many. */
uint32_t holt_collections_ring(struct holt_collections *c, uint64_t revision, uint64_t wall_ms);
/* Before a command with a time of day is applied: end a batch of the jobs that expire by then in the queues
 * that it pops, and add their number to `*count`. False: some are left, so the command must not be applied.
 */
bool holt_queues_expire_before(struct holt_collections *c, uint64_t revision, struct holt_buf command,
                               uint32_t *count);
/* Whether any job of the queue can expire. */
bool holt_queue_has_expiries(const struct holt_object *queue);
/* The number of expired jobs that the ready ones begin with, up to `most`. `*next` is the item after them
 * (borrowed), or NULL. */
uint64_t holt_queue_skip_expired(const struct holt_object *queue, uint64_t wall_ms, uint64_t most,
                                 const struct holt_item **next);

#endif /* HOLT_JOBS_JOBS_H */
