/* resolve.c - a task looks up the addresses of a host name, and the loop goes on meanwhile. */
#include "env/resolve.h"

#include <string.h>

#include "scripting/binding/outside/outside.h"

#define LOOKUP "holt.lookup"

/* In a userdata on the stack of the task: should that be canceled, the collector ends the look-up. */
struct lookup {
  struct holt_resolve *resolve; /* NULL once answered */
  struct holt_ips ips;
  struct holt_err err;
  struct holt_list waiters;
};

static void on_resolved(void *arg, const struct holt_ips *ips, const struct holt_err *err) {
  struct lookup *lookup = arg;
  lookup->resolve = NULL;
  if (ips != NULL)
    lookup->ips = *ips;
  else
    lookup->err = *err;
  holt__pending_wake(&lookup->waiters);
}

static int l_give_up(lua_State *L) {
  struct lookup *lookup = lua_touserdata(L, 1);
  if (lookup->resolve != NULL) holt_resolve_cancel(lookup->resolve);
  lookup->resolve = NULL;
  while (holt_list_shift(&lookup->waiters) != NULL) continue; /* the state ends; they are canceled later */
  return 0;
}

static int go_resolve(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct lookup *lookup = owner;
  if (lookup->resolve != NULL) {
    if (status == 0) return holt__pend(L, &lookup->waiters, deadline_ms, go_resolve, lookup);
    l_give_up(L);
    holt_err_set(&lookup->err, status, "cannot look up %s: no name server has answered in time",
                 lua_tostring(L, 2));
  }
  if (lookup->err.code != 0) return holt_lua_fail(L, &lookup->err);
  lua_createtable(L, (int)lookup->ips.count, 0);
  for (unsigned i = 0; i < lookup->ips.count; i++) {
    lua_pushstring(L, lookup->ips.list[i]);
    lua_rawseti(L, -2, i + 1);
  }
  return 1;
}

/* resolve(host, timeout?) -> { ip, ... } | nil, err */
static int l_resolve(lua_State *L) {
  static const luaL_Reg none[] = {{NULL, NULL}};
  size_t len;
  const char *host = luaL_checklstring(L, 1, &len);
  uint64_t deadline_ms = holt__deadline(L, 2);
  if (len == 0 || len >= HOLT_HOST_BYTES || strlen(host) != len) {
    struct holt_err err = {0};
    holt_err_set(&err, HOLT_EADDRESS,
                 "'%.40s' is not a host name: a name has 1 to 253 bytes, none of them zero", host);
    return holt_lua_fail(L, &err);
  }
  holt_wait_check(L);
  lua_settop(L, 1);
  holt__make_type(L, LOOKUP, none, l_give_up);
  struct lookup *lookup = lua_newuserdatauv(L, sizeof *lookup, 0);
  memset(lookup, 0, sizeof *lookup);
  holt_list_init(&lookup->waiters);
  luaL_setmetatable(L, LOOKUP);
  lua_insert(L, 1);
  lookup->resolve = holt_env_resolve(holt_script_env(holt_script_of(L)), host, on_resolved, lookup);
  return go_resolve(L, lookup, 0, deadline_ms);
}

void holt__binding_resolve(lua_State *L) {
  holt__set_function(L, "resolve", l_resolve);
}
