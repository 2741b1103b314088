/* replica.h - a replica with queues. */
#ifndef HOLT_UNIT_JOBS_REPLICA_H
#define HOLT_UNIT_JOBS_REPLICA_H

#include "objects/jobs/jobs.h"

#ifndef MODEL
#define MODEL (&holt_jobs_model)
#endif

#include "objects/collections/replica.h"

/* Fail unless every queue keeps its invariants. */
static inline void replica_check(const struct replica *b) {
  const struct holt_object *object;
  for (size_t i = 0; (object = holt_collections_at(b->c, i)) != NULL; i++) {
    const char *fault = object->kind == HOLT_KIND_QUEUE ? holt_queue_check(object) : NULL;
    if (fault) fail_msg("queue '%s': %s", object->name, fault);
  }
}

#endif /* HOLT_UNIT_JOBS_REPLICA_H */
