/* quota.h - what the files of binding/ use of quota.c. */
#ifndef HOLT_BINDING_QUOTA_H
#define HOLT_BINDING_QUOTA_H

#include "scripting/binding/base/node.h"

/* holt_cluster_admit for the node's command, which the running task has written. */
bool holt__quota_admit(lua_State *L, struct lua_node *node, struct holt_cluster *cluster);
/* Add the figures of the quota to the table on top. */
void holt__quota_add_status(lua_State *L, const struct holt_cluster *cluster);
void holt__binding_quota(lua_State *L);

#endif /* HOLT_BINDING_QUOTA_H */
