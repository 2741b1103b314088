/* bus_invariants.h - what holds for the links, origins and trees of a node between two steps. */
#ifndef HOLT_SPEC_BUS_INVARIANTS_H
#define HOLT_SPEC_BUS_INVARIANTS_H

#include "node/node.h"

/* NULL, or the invariant that is broken. `step` counts the calls for this node: each call checks states and
 * numbers, and some also walk all queues, origins and grafts. */
const char *holt_bus_sim_check(struct holt_node *node, unsigned step);

#endif /* HOLT_SPEC_BUS_INVARIANTS_H */
