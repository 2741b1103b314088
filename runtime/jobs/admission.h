/* admission.h - the order and the admission of a workflow's runs, for the other files of a queue. */
#ifndef HOLT_JOBS_ADMISSION_H
#define HOLT_JOBS_ADMISSION_H

#include "collections/workflow.h"
#include "jobs/jobs_impl.h"

enum { HOLT__REF_PERMIT = 'a' }; /* The first byte of a key in sides[HOLT__MORE], and of its deadline. */

/* Whether the jobs of the queue are the runs of a workflow. The functions below are for such queues. */
static inline bool holt__queue_has_runs(const struct holt_collections *c, const struct holt_object *queue) {
  return holt__workflow_owns(queue, ".jobs") && c->version >= 5;
}

/* Whether a job that becomes ready goes before the runs that have not begun. */
bool holt__admission_goes_first(const struct holt__run *run, const struct holt__job *job);
/* The ready item that a reserve gets, borrowed; NULL: none. */
struct holt_item *holt__admission_next(const struct holt_collections *c, const struct holt_object *queue);
/* A ready job is about to be leased. It takes a permit if it needs one. */
void holt__admission_take(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* Free the permit of a job, if it has one. */
void holt__admission_release(struct holt__run *run, struct holt_object *queue, uint64_t number);
/* An item of sides[HOLT__MORE] of any queue was loaded from a snapshot. */
void holt__admission_restored(struct holt_collections *c, struct holt_object *queue,
                              const struct holt_item *item);

#endif /* HOLT_JOBS_ADMISSION_H */
