/* replica.h - a replica with queues and the policies for workflows. */
#ifndef HOLT_UNIT_RUNS_REPLICA_H
#define HOLT_UNIT_RUNS_REPLICA_H

#include "objects/runs/runs.h"

#define MODEL (&holt_runs_model)

#include "objects/jobs/replica.h"

#endif /* HOLT_UNIT_RUNS_REPLICA_H */
