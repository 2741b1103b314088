/* epoch.c - see epoch.h. */
#include "objects/jobs/epoch.h"

#include "objects/jobs/jobs_impl.h"

void holt_queues_begin_epoch(struct holt_collections *c, uint64_t revision) {
  struct holt__run run = {.c = c, .revision = revision};
  if (c->version >= 5) holt__floors_raise_all(&c->floors, revision);
  for (size_t i = 0; i < holt_collections_count(c); i++) {
    struct holt_object *object = holt_collections_at(c, i);
    if (object->kind == HOLT_KIND_QUEUE && object->tail > 0) holt__job_skip_to(&run, object, revision);
  }
}
