/* start.c - the time in which events wait for the handlers of a script that starts: see events/start.c. */
#include "binding/events/start.h"

#include "binding/base/node.h"

/* begin_start(node, timeout, max_bytes, has_top_level) */
int holt__l_begin_start(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 2);
  lua_Integer bytes_max = luaL_checkinteger(L, 3);
  luaL_argcheck(L, bytes_max > 0, 3, "the bound must be positive");
  if (node->node == NULL) return 0;
  holt_events_begin_start(holt_node_events(node->node), timeout_ms, (size_t)bytes_max);
  if (!lua_toboolean(L, 4)) holt_events_keep_unserved_only(holt_node_events(node->node));
  return 0;
}

/* end_start(node) */
int holt__l_end_start(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node != NULL) holt_events_end_start(holt_node_events(node->node));
  return 0;
}

/* repeat_gap(node, origin, count): for a gap that came before its listener */
int holt__l_repeat_gap(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const char *origin = luaL_checkstring(L, 2);
  lua_Integer count = luaL_checkinteger(L, 3);
  if (node->node != NULL) holt__notice_gap(node, true, origin, (uint64_t)count);
  return 0;
}
