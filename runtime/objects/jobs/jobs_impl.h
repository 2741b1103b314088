/* jobs_impl.h - the folders of a queue, for the files beside them. A folder uses only those above it:
 *
 *   format/      the bytes in the log and in the state
 *   index/       the structures that store, find and count jobs
 *   lifecycle/   the states of a job, and its end
 *   operations/  what commands and deadlines do
 *
 * queue.c has the descriptor and the data model; view.c, by_prefix.c and check.c read. The policies of
 * runs/ include the header of the folder that they need. */
#ifndef HOLT_JOBS_JOBS_IMPL_H
#define HOLT_JOBS_JOBS_IMPL_H

#include "objects/jobs/operations/operations.h"

#endif /* HOLT_JOBS_JOBS_IMPL_H */
