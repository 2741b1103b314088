/* model.h - the data model of every cluster. */
#ifndef HOLT_CLUSTER_CORE_MODEL_H
#define HOLT_CLUSTER_CORE_MODEL_H

#include "objects/runs/runs.h"

/* Members and clients make their machines with it, and read and write their commands by it. */
#define HOLT_CLUSTER_MODEL (&holt_runs_model)

#endif /* HOLT_CLUSTER_CORE_MODEL_H */
