/* trimming.h - the ended runs in the map of a workflow, which give up their input and steps near the quota.
 */
#ifndef HOLT_RUNS_TRIMMING_H
#define HOLT_RUNS_TRIMMING_H

#include "objects/collections/kind.h"

/* An entry of that map has got its expiry, or is about to lose it. Both ignore all but ended runs. */
void holt__ended_add(struct holt_collections *c, struct holt_object *map, struct holt_buf key);
void holt__ended_remove(struct holt_collections *c, struct holt_object *map, struct holt_buf key);
/* Trim the oldest ended run of all workflows that is still whole. False: there is none. */
bool holt__ended_trim(struct holt__run *run);

#endif /* HOLT_RUNS_TRIMMING_H */
