/* runs.h - which queues belong to workflows. */
#ifndef HOLT_RUNS_RUNS_H
#define HOLT_RUNS_RUNS_H

#include "runs/trimming.h"
#include "jobs/jobs_impl.h"

/* Whether the jobs of the queue are the runs of a workflow. */
static inline bool holt__queue_has_runs(const struct holt_collections *c, const struct holt_object *queue) {
  return holt__workflow_owns(queue, ".jobs") && c->version >= 5;
}

#endif /* HOLT_RUNS_RUNS_H */
