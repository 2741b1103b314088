/* admission.h - the order and the admission of a workflow's runs. */
#ifndef HOLT_RUNS_ADMISSION_H
#define HOLT_RUNS_ADMISSION_H

#include "objects/jobs/index/index.h"

/* The scheduler of the queues whose jobs are runs. */
extern const struct holt__scheduler holt__admission_scheduler;

/* Whether this run has a finishing permit; whether any run has one. */
bool holt__admission_is_finishing(const struct holt_object *queue, uint64_t number);
bool holt__admission_has_finishing(const struct holt_object *queue);

#endif /* HOLT_RUNS_ADMISSION_H */
