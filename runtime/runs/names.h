/* names.h - the objects of a workflow, by their names: "workflow." NAME and a suffix, such as ".jobs".
 *
 * lua/holt/workflow/store/init.lua describes the layout. */
#ifndef HOLT_RUNS_NAMES_H
#define HOLT_RUNS_NAMES_H

#include "collections/collections.h"

#define HOLT__WORKFLOW_PREFIX "workflow."

bool holt__workflow_has_prefix(const char *name);
bool holt__workflow_name_ends(const char *name, const char *suffix);

/* Whether the object is that of a workflow with this suffix. Most names fail at their first letter. */
static inline bool holt__workflow_owns(const struct holt_object *object, const char *suffix) {
  return object->name[0] == 'w' && holt__workflow_name_ends(object->name, suffix);
}

#endif /* HOLT_RUNS_NAMES_H */
