/* hand_over.c - a client holds no objects, so the readers hand over to the functions of the same names in the
 * table `readers` that its node was made with. Also what those and the member's side need of C. */
#include "scripting/binding/cluster/hand_over.h"

#include "consensus/cluster/proxy.h"
#include "scripting/binding/base/types.h"

bool holt__has_readers(const struct lua_node *node) {
  return node->readers_ref != LUA_NOREF && holt__open_cluster(node, NULL) != NULL;
}

int holt__hand_over(lua_State *L, const struct lua_node *node, const char *reader, int count) {
  lua_settop(L, count);
  lua_rawgeti(L, LUA_REGISTRYINDEX, node->readers_ref);
  lua_getfield(L, -1, reader);
  lua_insert(L, 1);
  lua_settop(L, count + 1);
  lua_callk(L, count, LUA_MULTRET, 0, holt__all_results);
  return lua_gettop(L);
}

/* cluster_revision(node) -> the revision of the objects of this member | nil, err */
static int l_cluster_revision(lua_State *L) {
  struct holt_err err;
  struct holt_cluster *cluster = holt__open_cluster(holt__node_of(L, 1), &err);
  if (cluster == NULL) return holt_lua_fail(L, &err);
  lua_pushinteger(L, (lua_Integer)holt_collections_revision(holt_cluster_collections(cluster)));
  return 1;
}

/* cluster_judge(node, mark, revision) -> "same" | "other" | "unknown" | nil, err; see holt_cluster_judge */
static int l_cluster_judge(lua_State *L) {
  static const char *const NAMES[] = {
      [HOLT_HISTORY_SAME] = "same", [HOLT_HISTORY_OTHER] = "other", [HOLT_HISTORY_UNKNOWN] = "unknown"};
  uint64_t mark = (uint64_t)luaL_optinteger(L, 2, 0), revision = (uint64_t)luaL_checkinteger(L, 3);
  struct holt_err err;
  struct holt_cluster *cluster = holt__open_cluster(holt__node_of(L, 1), &err);
  if (cluster == NULL) return holt_lua_fail(L, &err);
  lua_pushstring(L, NAMES[holt_cluster_judge(cluster, mark, revision)]);
  return 1;
}

/* forbid_waits(is_forbidden): what unblockable does before and after its function; calls come in pairs */
static int l_forbid_waits(lua_State *L) {
  luaL_checktype(L, 1, LUA_TBOOLEAN);
  holt_wait_forbid(holt_script_of(L), lua_toboolean(L, 1));
  return 0;
}

void holt__binding_hand_over(lua_State *L) {
  static const luaL_Reg functions[] = {{"cluster_revision", l_cluster_revision},
                                       {"cluster_judge", l_cluster_judge},
                                       {"forbid_waits", l_forbid_waits},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
