/* admission.h - the order and the admission of a workflow's runs, for the other files of a queue. */
#ifndef HOLT_RUNS_ADMISSION_H
#define HOLT_RUNS_ADMISSION_H

#include "jobs/jobs_impl.h"
#include "runs/runs.h"

/* The kinds of permits: the first byte of a key in sides[HOLT__MORE], and of its deadline. */
enum { HOLT__REF_PERMIT = 'a', HOLT__REF_FINISHING = 'F' };

/* These functions are for queues that have runs. */

/* Whether a job that becomes ready goes before the runs that have not begun. */
bool holt__admission_goes_first(const struct holt__run *run, const struct holt__job *job);
/* The ready item that a reserve gets, borrowed; NULL: none. */
struct holt_item *holt__admission_next(const struct holt_collections *c, const struct holt_object *queue);
/* A ready job is about to be leased. It takes a permit if it needs one. */
void holt__admission_take(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* Whether this run has a finishing permit; whether any run has one. */
bool holt__admission_is_finishing(const struct holt_object *queue, uint64_t number);
bool holt__admission_has_finishing(const struct holt_object *queue);
/* Free the permit of a job, if it has one. */
void holt__admission_release(struct holt__run *run, struct holt_object *queue, uint8_t kind, uint64_t number);
/* A job has a new state. */
void holt__admission_moved(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* A job has left the queue. */
void holt__admission_ended(struct holt__run *run, struct holt_object *queue, const struct holt__job *job);
/* An item of sides[HOLT__MORE] of any queue was loaded from a snapshot. */
void holt__admission_restored(struct holt_collections *c, struct holt_object *queue,
                              const struct holt_item *item);

#endif /* HOLT_RUNS_ADMISSION_H */
