/* lists.h - the lists of a queue's jobs by state, tenant and origin, from which views read. */
#ifndef HOLT_JOBS_INDEX_LISTS_H
#define HOLT_JOBS_INDEX_LISTS_H

#include "objects/jobs/index/index.h"

enum { HOLT__LIST_KEY_MAX = 3 + HOLT_JOB_TENANT_MAX + UINT8_MAX + 8, HOLT__LIST_NUMBER_BYTES = 7 };

/* The key in the queue's index that the job `number` has in the list of a filter. It ends with that number.
 */
struct holt_buf holt__list_key(uint8_t out[HOLT__LIST_KEY_MAX], const struct holt_job_filter *filter,
                               uint64_t number);
/* The number of the job that an item of a list stands for. */
uint64_t holt__list_number(const struct holt_item *item);
/* Add a key without a value to the queue's index (`step` 1), or remove it (-1). It counts for the quota, so
 * it must follow from the record of one job alone. */
void holt__list_mark(struct holt_object *queue, struct holt_buf key, int step);
/* Add a job that has a record to its lists (`step` 1), or remove it (-1). */
void holt__lists_note(struct holt_object *queue, const struct holt__job *job, bool is_failing, int step);

#endif /* HOLT_JOBS_INDEX_LISTS_H */
