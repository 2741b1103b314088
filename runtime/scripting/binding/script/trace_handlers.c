#include "scripting/binding/script/trace_handlers.h"

#include "objects/collections/collections.h"
#include "scripting/binding/script/trace.h"

static const char wrappers_key; /* place of the table of wrappers in the registry */

void holt__trace_push_wrapper(lua_State *L, const char *name, struct holt_buf context, lua_CFunction run,
                              void *arg) {
  lua_rawgetp(L, LUA_REGISTRYINDEX, &wrappers_key);
  lua_getfield(L, -1, name);
  lua_remove(L, -2);
  if (holt_context_is_valid(context))
    lua_pushlstring(L, (const char *)context.data, context.len);
  else
    lua_pushnil(L);
  lua_pushcfunction(L, run);
  lua_pushlightuserdata(L, arg);
}

void holt__trace_begin_handler(lua_State *L) {
  struct holt_buf context = holt__trace_current(L);
  if (context.len > 0) holt_script_note_trace_id(holt_script_of(L), context.data);
}

static int return_results(lua_State *L, int status, lua_KContext below) {
  (void)status;
  return lua_gettop(L) - (int)below;
}

int holt__trace_call_handler(lua_State *L, int count) {
  int below = lua_gettop(L) - count - 1;
  lua_callk(L, count, LUA_MULTRET, below, return_results);
  return return_results(L, LUA_OK, below);
}

static void check_wrappers(lua_State *L) {
  static const char *const NAMES[] = {"event", "request", "subscriber"};
  luaL_checktype(L, 1, LUA_TTABLE);
  for (size_t i = 0; i < sizeof NAMES / sizeof *NAMES; i++)
    luaL_argcheck(L, lua_getfield(L, 1, NAMES[i]) == LUA_TFUNCTION, 1,
                  "internal error: a tracing wrapper is missing");
}

/* trace_handlers({ event =, request =, subscriber = } | nil): switch the tracing of the bus on or off */
static int l_trace_handlers(lua_State *L) {
  bool is_traced = !lua_isnoneornil(L, 1);
  if (is_traced) check_wrappers(L);
  lua_settop(L, 1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &wrappers_key);
  holt_script_set_traced(holt_script_of(L), is_traced);
  return 0;
}

/* trace_begin_task(): what holt__trace_begin_handler does, for a task that has inherited its context */
static int l_trace_begin_task(lua_State *L) {
  if (holt_task_current(holt_script_of(L)) != NULL) holt__trace_begin_handler(L);
  return 0;
}

void holt__binding_trace_handlers(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"trace_handlers", l_trace_handlers}, {"trace_begin_task", l_trace_begin_task}, {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
