/* scrub.h - the calls of cluster/scrub.h for Lua. */
#ifndef HOLT_BINDING_CLUSTER_SCRUB_H
#define HOLT_BINDING_CLUSTER_SCRUB_H

#include <lua.h>

/* Add the functions to the table on top of the stack. */
void holt__binding_scrub(lua_State *L);

#endif /* HOLT_BINDING_CLUSTER_SCRUB_H */
