/* scrub.c - see scrub.h. */
#include "scripting/binding/cluster/scrub.h"

#include <stdio.h>

#include "consensus/cluster/scrub.h"
#include "scripting/binding/base/node.h"
#include "scripting/binding/base/types.h"

/* cluster_scrub(node) -> true | nil, err: it is proposed */
static int l_scrub(lua_State *L) {
  struct holt_err err;
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), &err);
  if (cluster == NULL || holt_cluster_scrub(cluster, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  return 1;
}

/* cluster_scrubs(node) -> the index of the last scrub, { [id of a member] = that of its last finished one }
 */
static int l_scrubs(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  struct holt_cluster_status status = {0};
  if (cluster != NULL) holt_cluster_status(cluster, &status);
  lua_pushinteger(L, cluster != NULL ? (lua_Integer)holt_cluster_scrub_index(cluster) : 0);
  lua_newtable(L);
  for (uint32_t i = 0; i < status.member_count; i++) {
    char id[17];
    snprintf(id, sizeof id, "%016llx", (unsigned long long)status.members[i].id);
    holt__set_integer(L, id, holt_cluster_scrubbed(cluster, status.members[i].id));
  }
  return 2;
}

void holt__binding_scrub(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"cluster_scrub", l_scrub}, {"cluster_scrubs", l_scrubs}, {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
