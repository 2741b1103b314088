/* collector.c - see collector.h. */
#include "scripting/script/collector.h"

#include <stdint.h>
#include <string.h>

#include <lauxlib.h>

#include "base/assert.h"

/* A change of mode walks the whole heap. The gap between the two sizes keeps such changes rare. */
enum { LARGE_BYTES = 16 << 20, SMALL_BYTES = 4 << 20 };

enum {
  UNCHANGED = 0,       /* For this value lua_gc keeps a parameter. */
  PAUSE_PERCENT = 150, /* A cycle begins when the heap has grown to this share of what the last one left. */
  /* Lua 5.4 visits this many values for each 16 bytes that are allocated. Its default of 100 packs a cycle
   * into few turns. Below 25, a script could make objects faster than their finalisers run. */
  STEP_MULTIPLIER = 32,
  STEP_SIZE_LOG2 = 11,
};

static void note_option(struct holt__collector *collector, const char *option) {
  bool is_incremental = strcmp(option, "incremental") == 0;
  if (is_incremental || strcmp(option, "generational") == 0) {
    collector->is_incremental = is_incremental;
    collector->review_above_bytes = SIZE_MAX;
  }
  if (strcmp(option, "collect") == 0) collector->has_script_collected = true;
  if (strcmp(option, "setpause") == 0) collector->has_script_pause = true;
  if (strcmp(option, "setstepmul") == 0) collector->has_script_multiplier = true;
}

/* Upvalue 1 is Lua's collectgarbage, and upvalue 2 the collector. Within a finaliser the call gives nil. */
static int l_collectgarbage(lua_State *L) {
  const char *option = luaL_optstring(L, 1, "collect");
  int count = lua_tocfunction(L, lua_upvalueindex(1))(L);
  if (!lua_isnil(L, -1)) note_option(lua_touserdata(L, lua_upvalueindex(2)), option);
  return count;
}

static void enter_generational(struct holt__collector *collector, lua_State *L) {
  collector->is_incremental = false;
  collector->review_above_bytes = LARGE_BYTES;
  lua_gc(L, LUA_GCGEN, UNCHANGED, UNCHANGED);
}

static void enter_incremental(struct holt__collector *collector, lua_State *L) {
  int pause = collector->has_script_pause ? UNCHANGED : PAUSE_PERCENT;
  int multiplier = collector->has_script_multiplier ? UNCHANGED : STEP_MULTIPLIER;
  collector->is_incremental = true;
  collector->review_above_bytes = 0;
  lua_gc(L, LUA_GCINC, pause, multiplier, STEP_SIZE_LOG2);
}

void holt__collector_init(struct holt__collector *collector, lua_State *L) {
  lua_getglobal(L, "collectgarbage");
  HOLT_ASSERT(lua_iscfunction(L, -1));
  lua_pushlightuserdata(L, collector);
  lua_pushcclosure(L, l_collectgarbage, 2);
  lua_setglobal(L, "collectgarbage");
  enter_generational(collector, L);
}

void holt__collector_review(struct holt__collector *collector, lua_State *L, size_t heap_bytes) {
  HOLT_ASSERT(heap_bytes > collector->review_above_bytes);
  if (collector->is_incremental && heap_bytes > SMALL_BYTES) return;
  if (lua_gc(L, LUA_GCISRUNNING) != 1) return; /* The script or a simulation has stopped it. */
  if (collector->is_incremental)
    enter_generational(collector, L);
  else
    enter_incremental(collector, L);
}
