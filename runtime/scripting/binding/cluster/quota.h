/* quota.h - what the files of binding/ use of quota.c. */
#ifndef HOLT_BINDING_QUOTA_H
#define HOLT_BINDING_QUOTA_H

#include "scripting/binding/base/node.h"

/* Let the node's command use the reserve, if the running task, which has written it, may. */
void holt__quota_allow_reserve(lua_State *L, struct lua_node *node);
/* Add the figures of the quota to the table on top. */
void holt__quota_add_status(lua_State *L, const struct holt_cluster *cluster);
void holt__binding_quota(lua_State *L);

#endif /* HOLT_BINDING_QUOTA_H */
