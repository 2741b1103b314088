/* policy.h - what a data model (collections/model.h) may decide for a queue.
 *
 * A queue without a policy leases its jobs in turn, and accepts results up to the ceiling of the quota. */
#ifndef HOLT_JOBS_POLICY_H
#define HOLT_JOBS_POLICY_H

#include "objects/collections/kind.h"

struct holt__job;

enum holt__job_event {
  HOLT__JOB_LEASING, /* The ready job is about to be leased. */
  HOLT__JOB_MOVED,   /* It has a new state. */
  HOLT__JOB_LEFT,    /* It has left the queue. */
};

/* Decides which job runs next, and whether any does. It takes effect from version 5 on. It may keep items in
 * sides[HOLT__MORE], and deadlines, under first bytes that the queue does not use. */
struct holt__scheduler {
  /* Whether a job that becomes ready goes to the front of its line. */
  bool (*goes_first)(const struct holt__run *run, const struct holt__job *job);
  /* The ready item that a reserve gets, borrowed; NULL: none. */
  struct holt_item *(*next)(const struct holt_collections *c, const struct holt_object *queue);
  void (*observe)(struct holt__run *run, struct holt_object *queue, const struct holt__job *job,
                  enum holt__job_event event);
  /* As in struct holt__kind, for its own deadlines and for all items of sides[HOLT__MORE]. */
  void (*due)(struct holt__run *run, struct holt_object *queue, struct holt_buf ref);
  void (*restored)(struct holt_collections *c, struct holt_object *queue, const struct holt_item *item);
  /* The error of a job that is parked on purpose (park.h) begins with this text. */
  const char *parked_error;
};

/* It has all four functions. */
struct holt__queue_policy {
  const struct holt__scheduler *scheduler; /* NULL: jobs are leased in turn. */
  bool lease_may_overdraw; /* From version 5 on, a command that needs one of its leases may overdraw. */
  bool has_ready_age;      /* See `ready_age_ms` of struct holt_queue_summary. */
  /* Before a job is leased in turn: it may delay ready jobs. False: the worker must ask again. */
  bool (*throttle)(struct holt__run *run, struct holt_object *queue);
  /* The size of a state with a quota up to which a large result of this job, which has an owner, fits. */
  uint64_t (*result_limit)(struct holt_collections *c, const struct holt__job *job);
  /* A job or a dead letter has ended, and lives on in no other queue. */
  void (*ended)(struct holt_collections *c, const struct holt_object *queue, const struct holt__job *job,
                bool is_ack);
  /* The queue of this name loses all its jobs, or all the dead letters that one queue has for it. */
  void (*purged)(struct holt_collections *c, struct holt_buf name);
};

static inline const struct holt__queue_policy *holt__queue_policy(const struct holt_object *queue) {
  return queue->policy;
}

/* NULL: none is in effect. */
static inline const struct holt__scheduler *holt__queue_scheduler(const struct holt_collections *c,
                                                                  const struct holt_object *queue) {
  const struct holt__queue_policy *policy = holt__queue_policy(queue);
  return policy && c->version >= 5 ? policy->scheduler : NULL;
}

static inline void holt__policy_observe(struct holt__run *run, struct holt_object *queue,
                                        const struct holt__job *job, enum holt__job_event event) {
  const struct holt__scheduler *scheduler = holt__queue_scheduler(run->c, queue);
  if (scheduler) scheduler->observe(run, queue, job, event);
}

static inline void holt__policy_purged(struct holt_collections *c, const struct holt_object *queue,
                                       struct holt_buf name) {
  const struct holt__queue_policy *policy = holt__queue_policy(queue);
  if (policy) policy->purged(c, name);
}

extern const struct holt__kind holt__queue; /* queue.c */

#endif /* HOLT_JOBS_POLICY_H */
