/* runs.h - all that the machine does for workflows, as the policies of a data model. From version 5 on.
 *
 *   admission.c             decides which run is leased next, so that a backlog drains near the quota
 *   overdraft.c             keeps the results of jobs from taking the room that runs need in order to end
 *   trimming.c, ended_run.c shrink ended runs near the quota
 *   search.c                lists ended runs by state, tenant, time and parent
 *   erasure.c               takes the values of a deleted run out of the retained changes
 *   suspects.c, reminder.c  make a worker search for runs that have lost their job or reply
 *   model.c                 gives these policies to the objects of workflows, which names.c recognizes
 *
 * supply.h tells workers what admission allows. */
#ifndef HOLT_RUNS_RUNS_H
#define HOLT_RUNS_RUNS_H

#include "objects/collections/collections.h"

/* The data model of jobs/, with these policies. */
extern const struct holt_data_model holt_runs_model;

/* The name of the workflow whose runs are the jobs of this queue, borrowed from `queue`; or no bytes. */
struct holt_buf holt_workflow_of_queue(const char *queue);

#endif /* HOLT_RUNS_RUNS_H */
