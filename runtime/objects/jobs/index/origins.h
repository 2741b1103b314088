/* origins.h - which queues hold the dead letters of a queue, and which queues a monitor shows.
 *
 * No call here looks at a queue that it does not report. */
#ifndef HOLT_JOBS_INDEX_ORIGINS_H
#define HOLT_JOBS_INDEX_ORIGINS_H

#include "objects/collections/collections.h"

/* `queue` is borrowed. The caller holds nothing meanwhile, so the callback may raise. */
typedef void (*holt_queue_cb)(void *arg, const struct holt_object *queue);

/* Call `cb` for each queue that holds dead letters of the queue `from`, the oldest queue first. */
void holt_queues_holding(struct holt_collections *c, struct holt_buf from, holt_queue_cb cb, void *arg);
/* Call `cb` once for each queue that has jobs, or dead letters in any queue; and for the `idle_max` other
 * queues that had jobs last. */
void holt_queues_monitored(struct holt_collections *c, uint64_t idle_max, holt_queue_cb cb, void *arg);

/* `holder` has got its first dead letter of the queue `from`, or has lost the last one. */
void holt__origins_note(struct holt_collections *c, const struct holt_object *holder, struct holt_buf from,
                        bool is_held);

#endif /* HOLT_JOBS_INDEX_ORIGINS_H */
