/* by_prefix.h - all that a queue has under the ids that begin with some bytes. */
#ifndef HOLT_JOBS_BY_PREFIX_H
#define HOLT_JOBS_BY_PREFIX_H

#include "objects/collections/collections.h"

enum holt_job_form { HOLT_FORM_JOB, HOLT_FORM_LETTER, HOLT_FORM_RESULT };

/* `id` is borrowed. Returns false to end the search. It must not change the state. */
typedef bool (*holt_job_found_cb)(void *arg, enum holt_job_form form, struct holt_buf id, uint64_t number);

/* Report such jobs, dead letters and results. If there are any, it passes over all results of the queue,
 * because a result is not found by its id once a later job has had that id. `prefix` is not empty. */
void holt_queue_find_by_prefix(const struct holt_object *queue, struct holt_buf prefix, holt_job_found_cb cb,
                               void *arg);

#endif /* HOLT_JOBS_BY_PREFIX_H */
