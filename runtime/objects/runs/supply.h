/* supply.h - how many jobs workers can take, once the quota has had its say. See admission.c. */
#ifndef HOLT_RUNS_SUPPLY_H
#define HOLT_RUNS_SUPPLY_H

#include "objects/collections/collections.h"

/* Whether the queue is that of a workflow, and no new run may begin now. */
bool holt_queue_holds_new_runs(const struct holt_collections *c, const struct holt_object *queue);
/* The same for all runs that have no finishing permit, begun or not. */
bool holt_queue_holds_begun_runs(const struct holt_collections *c, const struct holt_object *queue);
/* How many items a fan-out may have open, so that they have room to end. 0: the quota sets no limit. */
uint64_t holt_queue_fan_out_max(const struct holt_collections *c, const struct holt_object *queue);
/* holt_queue_available without the runs that the quota holds. It may count too few of the others, but is 0
 * only if a reserve would get nothing. */
uint64_t holt_queue_supply(const struct holt_collections *c, const struct holt_object *queue);

#endif /* HOLT_RUNS_SUPPLY_H */
