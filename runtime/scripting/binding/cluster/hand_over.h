/* hand_over.h - at a client, the readers of objects hand over to functions of Lua. */
#ifndef HOLT_BINDING_CLUSTER_HAND_OVER_H
#define HOLT_BINDING_CLUSTER_HAND_OVER_H

#include "scripting/binding/base/node.h"

/* Whether the node is open, and functions of Lua read for it. */
bool holt__has_readers(const struct lua_node *node);
/* Call the node's function for `reader` with the first `count` arguments. It may wait. The last act of the
 * function. */
int holt__hand_over(lua_State *L, const struct lua_node *node, const char *reader, int count);

/* Add its functions to the table on top. */
void holt__binding_hand_over(lua_State *L);

#endif /* HOLT_BINDING_CLUSTER_HAND_OVER_H */
