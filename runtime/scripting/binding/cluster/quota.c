/* quota.c - the quota of a cluster's state as Lua sees it: its figures, and the tasks that use its reserve.
 */
#include "scripting/binding/cluster/quota.h"

#include "consensus/cluster/quota.h"
#include "objects/collections/quota.h"
#include "scripting/binding/base/types.h"

static const char RESERVE_TASKS = 0; /* its address is the key in the registry of core.reserve_tasks */

static bool may_use_reserve(lua_State *L) {
  struct holt_task *task = holt_task_current(holt_script_of(L));
  if (task == NULL) return false;
  lua_rawgetp(L, LUA_REGISTRYINDEX, &RESERVE_TASKS);
  bool is_listed = lua_rawgetp(L, -1, task) != LUA_TNIL;
  lua_pop(L, 2);
  return is_listed;
}

void holt__quota_allow_reserve(lua_State *L, struct lua_node *node) {
  if (may_use_reserve(L)) holt_command_use_reserve(&node->scratch.command);
}

void holt__quota_add_status(lua_State *L, const struct holt_cluster *cluster) {
  struct holt_cluster_quota quota = holt_cluster_quota(cluster);
  holt__set_integer(L, "state_bytes", quota.state_bytes);
  holt__set_integer(L, "max_state_bytes", quota.max_bytes);
  holt__set_integer(L, "own_max_state_bytes", quota.own_bytes);
  holt__set_integer(L, "refused_writes", quota.refusals);
  holt__set_text(L, "quota_source", quota.source);
}

/* cluster_set_quota(node, bytes) -> true | nil, err: it is proposed; 0: that of the voters */
static int l_set_quota(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  uint64_t bytes = (uint64_t)luaL_checkinteger(L, 2);
  luaL_argcheck(L, bytes <= HOLT_CLUSTER_QUOTA_MAX, 2, "internal error: the quota is too large");
  struct holt_err err;
  struct holt_cluster *cluster = holt__open_cluster(node, &err);
  if (cluster == NULL || holt_cluster_set_quota(cluster, bytes, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  return 1;
}

void holt__binding_quota(lua_State *L) {
  static const luaL_Reg functions[] = {{"cluster_set_quota", l_set_quota}, {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
  lua_newtable(L);
  lua_pushvalue(L, -1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &RESERVE_TASKS);
  lua_setfield(L, -2, "reserve_tasks");
}
