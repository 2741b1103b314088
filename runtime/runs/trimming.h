/* trimming.h - what the machine knows of workflows: the names of their objects, and their ended runs.
 *
 * lua/holt/workflow/store/init.lua describes the layout. */
#ifndef HOLT_RUNS_TRIMMING_H
#define HOLT_RUNS_TRIMMING_H

#include "collections/kind.h"

bool holt__workflow_name_ends(const char *name, const char *suffix);

/* Whether the object has the name "workflow." NAME `suffix`. Most names fail at their first letter. */
static inline bool holt__workflow_owns(const struct holt_object *object, const char *suffix) {
  return object->name[0] == 'w' && holt__workflow_name_ends(object->name, suffix);
}

/* An entry of a map has got its expiry, or is about to lose it. Both ignore all but ended runs. */
void holt__ended_add(struct holt_collections *c, struct holt_object *map, struct holt_buf key);
void holt__ended_remove(struct holt_collections *c, struct holt_object *map, struct holt_buf key);
/* Whether the state is so large that ended runs give up their input and steps, and some may have them. */
bool holt__ended_need_trim(const struct holt_collections *c);
/* Trim a bounded number of ended runs, the oldest first, as long as that is needed. Returns how many. */
uint32_t holt__ended_trim(struct holt_collections *c, uint64_t revision);

#endif /* HOLT_RUNS_TRIMMING_H */
