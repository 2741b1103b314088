/* blocker.h - says in words what keeps a simulation from skipping time. No Lua of the guest runs. */
#ifndef HOLT_BINDING_SIM_BLOCKER_H
#define HOLT_BINDING_SIM_BLOCKER_H

#include "env/sim.h"

void holt__blocker_describe(const struct holt_sim_blocker *blocker, char *out, size_t cap);

#endif /* HOLT_BINDING_SIM_BLOCKER_H */
