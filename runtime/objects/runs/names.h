/* names.h - the objects of a workflow, by their names: "workflow." NAME and a suffix, such as ".jobs".
 *
 * lua/holt/workflow/store/init.lua describes the layout. */
#ifndef HOLT_RUNS_NAMES_H
#define HOLT_RUNS_NAMES_H

#include <string.h>

#include "objects/collections/collections.h"

#define HOLT__WORKFLOW_PREFIX "workflow."
#define HOLT__DONE_PREFIX     "done:"
#define HOLT__FAILED_PREFIX   "failed:"

/* In the index of a map of runs, the keys of search.c begin with this byte. No revision does. */
enum { HOLT__SEARCH_KEY = 0xff };

bool holt__workflow_has_prefix(const char *name);
bool holt__workflow_name_ends(const char *name, const char *suffix);

/* Whether the object is that of a workflow with this suffix. Most names fail at their first letter. */
static inline bool holt__workflow_owns(const struct holt_object *object, const char *suffix) {
  return object->name[0] == 'w' && holt__workflow_name_ends(object->name, suffix);
}

static inline bool holt__key_begins(struct holt_buf key, const char *prefix) {
  return key.len >= strlen(prefix) && memcmp(key.data, prefix, strlen(prefix)) == 0;
}

/* The id in the key of an ended run, borrowed from it. Any other key gives no bytes. */
static inline struct holt_buf holt__ended_id(struct holt_buf key) {
  size_t at = key.len;
  if (holt__key_begins(key, HOLT__DONE_PREFIX)) at = strlen(HOLT__DONE_PREFIX);
  if (holt__key_begins(key, HOLT__FAILED_PREFIX)) at = strlen(HOLT__FAILED_PREFIX);
  return at < key.len ? holt_buf(key.data + at, key.len - at) : holt_buf(NULL, 0);
}

#endif /* HOLT_RUNS_NAMES_H */
