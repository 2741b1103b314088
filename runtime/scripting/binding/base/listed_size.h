/* listed_size.h - the size of a shared object, as the dashboard and the contents of a backup show it. */
#ifndef HOLT_BINDING_LISTED_SIZE_H
#define HOLT_BINDING_LISTED_SIZE_H
#include "objects/jobs/jobs.h"

/* A queue counts its jobs in all states, but not the ids that it remembers for deduplication. */
static inline uint64_t holt__listed_size(const struct holt_object *object) {
  if (object->kind != HOLT_KIND_QUEUE) return holt_object_size(object);
  uint64_t counts[HOLT_JOB_STATES];
  uint64_t size = 0;
  holt_queue_count(object, counts, NULL, NULL);
  for (int state = HOLT_JOB_READY; state < HOLT_JOB_STATES; state++) size += counts[state];
  return size;
}

#endif /* HOLT_BINDING_LISTED_SIZE_H */
