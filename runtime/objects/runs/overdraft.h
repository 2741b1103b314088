/* overdraft.h - the room for the results of jobs that runs have put. From version 5 on. */
#ifndef HOLT_RUNS_OVERDRAFT_H
#define HOLT_RUNS_OVERDRAFT_H

#include "objects/jobs/lifecycle/lifecycle.h"

/* The size of a state with a quota up to which a large result of this job of a run is accepted. */
uint64_t holt__overdraft_limit(struct holt_collections *c, const struct holt__job *job);
/* Before a reserve: delay the next ready jobs whose results would take the room of finishing runs.
 * False: more such jobs follow than one command may move. */
bool holt__overdraft_defer(struct holt__run *run, struct holt_object *queue);

#endif /* HOLT_RUNS_OVERDRAFT_H */
