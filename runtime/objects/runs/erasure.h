/* erasure.h - a member forgets the values of a deleted run in the changes that it retains for watches. */
#ifndef HOLT_RUNS_ERASURE_H
#define HOLT_RUNS_ERASURE_H

#include "objects/collections/kind.h"

/* The entry under `key` (borrowed) has got a value. This ignores all but the mark of a deleted run. */
void holt__erasure_heed(struct holt_collections *c, const struct holt_object *map, struct holt_buf key);

#endif /* HOLT_RUNS_ERASURE_H */
