/* traceback.c - tracebacks with cached function names.
 *
 * luaL_traceback searches all loaded modules for each frame's function, which takes a millisecond in all.
 * Here each function is searched once. Of several names it gets the first in byte order, so that a simulation
 * does not depend on the order of a hash table. */
#include "scripting/script/traceback.h"

#include <lauxlib.h>
#include <stdbool.h>
#include <string.h>

enum { INNER_FRAMES = 10, OUTER_FRAMES = 11 }; /* A deep stack shows only these, as in Lua. */

static char names_key; /* The registry has the cache here. It maps a function to its name, or to false. */

static void push_cache(lua_State *L) {
  if (lua_rawgetp(L, LUA_REGISTRYINDEX, &names_key) == LUA_TTABLE) return;
  lua_pop(L, 1);
  lua_newtable(L);
  lua_createtable(L, 0, 1);
  lua_pushliteral(L, "k");
  lua_setfield(L, -2, "__mode");
  lua_setmetatable(L, -2);
  lua_pushvalue(L, -1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &names_key);
}

/* Pop a name. It replaces the value at `best` if that is false or a later name. */
static void keep_first(lua_State *L, int best) {
  if (!lua_toboolean(L, best) || strcmp(lua_tostring(L, -1), lua_tostring(L, best)) < 0)
    lua_replace(L, best);
  else
    lua_pop(L, 1);
}

/* The name of a module and the module are on top of the stack. */
static void search_module(lua_State *L, int function, int best) {
  const char *module_name = lua_tostring(L, -2);
  if (lua_rawequal(L, -1, function)) {
    lua_pushvalue(L, -2);
    keep_first(L, best);
  }
  if (!lua_istable(L, -1)) return;
  for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1)) {
    if (!lua_rawequal(L, -1, function) || lua_type(L, -2) != LUA_TSTRING) continue;
    lua_pushfstring(L, "%s.%s", module_name, lua_tostring(L, -2));
    keep_first(L, best);
  }
}

/* Push the name that a loaded module has for a function, or false. */
static void search_modules(lua_State *L, int function) {
  lua_pushboolean(L, false);
  int best = lua_gettop(L);
  if (lua_getfield(L, LUA_REGISTRYINDEX, LUA_LOADED_TABLE) == LUA_TTABLE)
    for (lua_pushnil(L); lua_next(L, -2); lua_pop(L, 1))
      if (lua_type(L, -2) == LUA_TSTRING) search_module(L, function, best);
  lua_settop(L, best);
}

/* The name of a frame's function in a module, or NULL. The cache keeps the text while the function lives. */
static const char *exported_name(lua_State *L, lua_Debug *frame) {
  static const char globals[] = LUA_GNAME ".";
  push_cache(L);
  int cache = lua_gettop(L);
  int function = cache + 1;
  lua_getinfo(L, "f", frame);
  lua_pushvalue(L, function);
  if (lua_rawget(L, cache) == LUA_TNIL) {
    search_modules(L, function);
    lua_pushvalue(L, function);
    lua_pushvalue(L, -2);
    lua_rawset(L, cache);
  }
  const char *name = lua_tostring(L, -1);
  lua_settop(L, cache - 1);
  bool is_global = name != NULL && strncmp(name, globals, strlen(globals)) == 0;
  return is_global ? name + strlen(globals) : name;
}

static void push_function_name(lua_State *L, lua_Debug *frame) {
  const char *name = exported_name(L, frame);
  if (name != NULL)
    lua_pushfstring(L, "function '%s'", name);
  else if (frame->namewhat[0] != '\0')
    lua_pushfstring(L, "%s '%s'", frame->namewhat, frame->name);
  else if (strcmp(frame->what, "main") == 0)
    lua_pushliteral(L, "main chunk");
  else if (strcmp(frame->what, "C") == 0)
    lua_pushliteral(L, "?");
  else
    lua_pushfstring(L, "function <%s:%d>", frame->short_src, frame->linedefined);
}

/* Append the frames from `level` up to, but without, `end` to the text on top of the stack. */
static void append_frames(lua_State *L, int level, int end) {
  lua_Debug frame;
  for (; level < end && lua_getstack(L, level, &frame); level++) {
    lua_getinfo(L, "Slnt", &frame);
    const char *format = frame.currentline > 0 ? "\n\t%s:%d: in " : "\n\t%s: in ";
    lua_pushfstring(L, format, frame.short_src, frame.currentline);
    push_function_name(L, &frame);
    lua_pushstring(L, frame.istailcall ? "\n\t(...tail calls...)" : "");
    lua_concat(L, 4);
  }
}

/* This is a binary search, because each lua_getstack walks the stack, which may have overflowed. */
static int count_frames(lua_State *L) {
  lua_Debug frame;
  int low = 0;
  int high = 1;
  while (lua_getstack(L, high, &frame)) high *= 2;
  while (low < high) {
    int middle = low + (high - low) / 2;
    if (lua_getstack(L, middle, &frame))
      low = middle + 1;
    else
      high = middle;
  }
  return low;
}

void holt_lua_push_traceback(lua_State *L, const char *head, int level) {
  luaL_checkstack(L, LUA_MINSTACK, "no room for a traceback");
  lua_pushstring(L, head != NULL ? head : "stack traceback:");
  int end = count_frames(L);
  int skipped = end - level - INNER_FRAMES - OUTER_FRAMES;
  if (skipped > 1) {
    append_frames(L, level, level + INNER_FRAMES);
    lua_pushfstring(L, "\n\t...\t(skipping %d levels)", skipped);
    lua_concat(L, 2);
    level = end - OUTER_FRAMES;
  }
  append_frames(L, level, end);
}
