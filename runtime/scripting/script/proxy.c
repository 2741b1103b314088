/* proxy.c - copies a value, and puts plain tables in the place of its proxies. */
#include "scripting/script/proxy.h"

#include "scripting/script/codec.h"
#include "scripting/script/script.h"
#include "scripting/script/value.h"

#define DEPTH_MAX   1000        /* Above the limit of each encoder, which has the better message. */
#define ENTRIES_MAX (16u << 20) /* A __pairs may never end. */
#define COPIES      2           /* The place of a table with the copy of each table that was met. */

struct resolver {
  lua_State *L;
  unsigned depth, entries;
};

static void resolve(struct resolver *r);

/* Key and value lie on top of the stack, and the copy at `copy`. Only the key stays. */
static void put_entry(struct resolver *r, int copy) {
  lua_State *L = r->L;
  if (++r->entries > ENTRIES_MAX) luaL_error(L, "it gives more than 16 million entries");
  resolve(r);
  lua_pushvalue(L, -2);
  lua_insert(L, -2);
  lua_rawset(L, copy);
}

static void copy_fields(struct resolver *r, int table, int copy) {
  lua_pushnil(r->L);
  while (lua_next(r->L, table) != 0) put_entry(r, copy);
  holt_value_copy_unknown_fields(r->L, table, copy);
  if (holt_json_is_kept_map(r->L, table)) holt_json_mark_kept_map(r->L);
}

static void copy_pairs(struct resolver *r, int proxy, int copy) {
  lua_State *L = r->L;
  int iterator = copy + 1, state = copy + 2, key = copy + 3;
  luaL_getmetafield(L, proxy, "__pairs");
  lua_pushvalue(L, proxy);
  lua_call(L, 1, 3);
  for (;;) {
    lua_pushvalue(L, iterator);
    lua_pushvalue(L, state);
    lua_rotate(L, key, 2);
    lua_call(L, 2, 2);
    if (lua_isnil(L, key)) break;
    put_entry(r, copy);
  }
  lua_settop(L, copy);
}

static bool is_empty(lua_State *L, int table) {
  lua_pushnil(L);
  if (lua_next(L, table) == 0) return true;
  lua_pop(L, 2);
  return false;
}

/* Replace the value on top of the stack by its copy. An empty table stays, since it may be marked as a list.
 */
static void resolve(struct resolver *r) {
  lua_State *L = r->L;
  int table = lua_gettop(L), copy = table + 1;
  if (!lua_istable(L, table)) return;
  luaL_checkstack(L, 10, NULL);
  bool has_fields = !is_empty(L, table);
  if (!has_fields && !holt_lua_is_proxy(L, table)) return;
  lua_pushvalue(L, table);
  if (lua_rawget(L, COPIES) == LUA_TNIL) {
    if (++r->depth > DEPTH_MAX) luaL_error(L, "its tables are nested without an end");
    lua_newtable(L);
    lua_replace(L, copy);
    lua_pushvalue(L, table);
    lua_pushvalue(L, copy);
    lua_rawset(L, COPIES);
    (has_fields ? copy_fields : copy_pairs)(r, table, copy);
    r->depth--;
  }
  lua_replace(L, table);
}

static int l_resolve(lua_State *L) {
  struct resolver r = {.L = L};
  lua_newtable(L);
  lua_pushvalue(L, 1);
  resolve(&r);
  return 1;
}

static int l_text(lua_State *L) {
  holt_lua_push_text(L, 1);
  return 1;
}

int holt_lua_resolve_proxies(lua_State *L, int at, struct holt_err *err) {
  if (!lua_istable(L, at)) return 0;
  if (!lua_checkstack(L, 3)) return holt_err_code(err, HOLT_ENOMEM);
  at = lua_absindex(L, at);
  int top = lua_gettop(L), rc = 0;
  lua_pushcfunction(L, l_text);
  lua_pushcfunction(L, l_resolve);
  lua_pushvalue(L, at);
  if (lua_pcall(L, 1, 1, top + 1) == LUA_OK)
    lua_replace(L, at);
  else
    rc = holt_err_set(err, HOLT_ECODEC, "the __pairs of a table has failed: %s", lua_tostring(L, -1));
  lua_settop(L, top);
  return rc;
}
