/* park.h - dead letters that keep the key of their job. From version 5 on.
 *
 * HOLT_OP_PARK is for a job that this worker cannot do, though another may. Later jobs of its key wait until
 * the letter ends, and a retry puts the job before them. A purge of either queue frees the key. */
#ifndef HOLT_JOBS_LIFECYCLE_PARK_H
#define HOLT_JOBS_LIFECYCLE_PARK_H

#include "objects/jobs/lifecycle/lifecycle.h"

/* The key is kept by a tombstone (tombstone.c) with this fence, which no lease has. */
enum { HOLT__PARKED_FENCE = 0 };

/* A leased job is about to become a dead letter. */
void holt__park_begin(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* Whether the job is parked on purpose: its error says so, in the words of the queue's scheduler. */
bool holt__park_is_intended(const struct holt__run *run, const struct holt_object *queue,
                            const struct holt__job *job);
/* An import has brought a dead letter. If it was parked on purpose, it takes its key again, unless a job has
 * it. */
void holt__park_import(struct holt__run *run, const struct holt_object *letters,
                       const struct holt__job *letter);
/* Whether the queue has kept the key for this job, which comes back. */
bool holt__park_has_key(const struct holt_object *queue, const struct holt__job *job);
/* A dead letter has left the queue `letters`. */
void holt__park_end(struct holt__run *run, const struct holt_object *letters, const struct holt__job *letter);
/* The queue `letters` is about to lose all that it has. */
void holt__park_end_all(struct holt__run *run, const struct holt_object *letters);

/* tombstone.c */
void holt__tombstone_store(struct holt__run *run, struct holt_object *queue,
                           const struct holt__tombstone *tombstone);

#endif /* HOLT_JOBS_LIFECYCLE_PARK_H */
