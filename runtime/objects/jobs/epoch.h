/* epoch.h - the numbers of jobs after a restore. */
#ifndef HOLT_JOBS_EPOCH_H
#define HOLT_JOBS_EPOCH_H

#include "objects/collections/collections.h"

/* The old cluster may have numbered further jobs after this state was taken, and other systems may know
 * these numbers as ids. So each queue continues from `revision`, the first of the new epoch.
 * A queue that is unused or absent does so with its first job: see collections/floors.h. */
void holt_queues_begin_epoch(struct holt_collections *c, uint64_t revision);

#endif /* HOLT_JOBS_EPOCH_H */
