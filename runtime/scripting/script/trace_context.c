/* trace_context.c - the table of the current trace contexts, by task. `true` stands for the main thread. */
#include "scripting/script/script_impl.h"

static const char contexts_key;

void holt_lua_push_trace_contexts(lua_State *L) {
  if (lua_rawgetp(L, LUA_REGISTRYINDEX, &contexts_key) == LUA_TTABLE) return;
  lua_pop(L, 1);
  lua_newtable(L);
  lua_pushvalue(L, -1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &contexts_key);
}

static void push_table_and_key(lua_State *L) {
  struct holt_task *task = holt_script_of(L)->current;
  holt_lua_push_trace_contexts(L);
  if (task != NULL)
    lua_pushlightuserdata(L, task);
  else
    lua_pushboolean(L, true);
}

int holt_lua_push_trace_context(lua_State *L) {
  push_table_and_key(L);
  int type = lua_rawget(L, -2);
  lua_remove(L, -2);
  return type;
}

void holt__pop_trace_context(lua_State *L) {
  push_table_and_key(L);
  lua_rotate(L, -3, -1);
  lua_rawset(L, -3);
  lua_pop(L, 1);
}
