/* start.c - the time in which events wait for the handlers of a script that starts: see
 * events/startup/pending_events.c. */
#include "base/size.h"
#include "scripting/binding/events/events.h"

/* begin_start(node, timeout, max_bytes, has_top_level) */
static int l_begin_start(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 2);
  lua_Integer bytes_max = luaL_checkinteger(L, 3);
  luaL_argcheck(L, bytes_max > 0, 3, "the byte limit must be positive");
  if (node->node == NULL) return 0;
  holt_events_begin_start(holt_node_events(node->node), timeout_ms, holt_size((uint64_t)bytes_max));
  if (!lua_toboolean(L, 4)) holt_events_keep_unserved_only(holt_node_events(node->node));
  return 0;
}

/* end_start(node) */
static int l_end_start(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node != NULL) holt_events_end_start(holt_node_events(node->node));
  return 0;
}

void holt__binding_start(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"node_begin_start", l_begin_start}, {"node_end_start", l_end_start}, {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
