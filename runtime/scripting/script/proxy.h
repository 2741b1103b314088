/* proxy.h - tables that have no fields of their own, and show their content through __pairs.
 *
 * A read-only table is such a proxy. The encoders run no Lua: at the first proxy they give up with
 * HOLT_EAGAIN. Their caller resolves the value, and begins again. */
#ifndef HOLT_SCRIPT_PROXY_H
#define HOLT_SCRIPT_PROXY_H

#include <lauxlib.h>
#include <lua.h>

#include "base/err.h"

/* Whether the table at `at`, which is empty, is a proxy. Needs two places on the stack. */
static inline bool holt_lua_is_proxy(lua_State *L, int at) {
  if (luaL_getmetafield(L, at, "__pairs") == LUA_TNIL) return false;
  lua_pop(L, 1);
  return true;
}

/* Replace the value at `at` by a copy in which each proxy is a plain table with what `pairs` gives. This runs
 * the script's Lua, which must not wait. Never raises. Returns 0; HOLT_ECODEC if a __pairs raises an error or
 * does not end. */
int holt_lua_resolve_proxies(lua_State *L, int at, struct holt_err *err);

/* The error for a proxy that is met after that: a __pairs has made it of an empty table. */
static inline int holt_lua_refuse_proxy(struct holt_err *err) {
  return holt_err_set(err, HOLT_ECODEC, "the __pairs of a table has changed the value that was being sent");
}

#endif /* HOLT_SCRIPT_PROXY_H */
