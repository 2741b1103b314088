/* names.c - see names.h. */
#include "objects/runs/names.h"

#include <string.h>

#include "objects/runs/runs.h"

enum { PREFIX_BYTES = sizeof HOLT__WORKFLOW_PREFIX - 1 };

bool holt__workflow_has_prefix(const char *name) {
  return strncmp(name, HOLT__WORKFLOW_PREFIX, PREFIX_BYTES) == 0;
}

bool holt__workflow_name_ends(const char *name, const char *suffix) {
  if (!holt__workflow_has_prefix(name)) return false;
  const char *own = name + PREFIX_BYTES;
  const char *dot = memchr(own, '.', strlen(own));
  return dot && strcmp(dot, suffix) == 0;
}

struct holt_buf holt_workflow_of_queue(const char *queue) {
  if (!holt__workflow_name_ends(queue, ".jobs")) return holt_buf_text("");
  return holt_buf(queue + PREFIX_BYTES, strlen(queue) - PREFIX_BYTES - strlen(".jobs"));
}
