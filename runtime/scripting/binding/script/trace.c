/* trace.c - makes the contexts of spans, and reads their clocks. Neither counts as a read of chance or time
 * in a workflow, because its results do not depend on them. */
#include "scripting/binding/script/trace.h"

#include <string.h>

#include "base/rand.h"
#include "env/env.h"

#define SPAN_AT      HOLT_TRACE_ID_BYTES
#define FLAGS_AT     24
#define FIXED_BYTES  25
#define SAMPLED      0x01
#define RANDOM_BYTES 7 /* At the end of a trace id. Samplers compare them with their ratio. */

struct holt_buf holt__trace_current(lua_State *L) {
  size_t len = 0;
  const char *bytes = holt_lua_push_trace_context(L) == LUA_TSTRING ? lua_tolstring(L, -1, &len) : NULL;
  lua_pop(L, 1);
  return len >= FIXED_BYTES ? holt_buf(bytes, len) : holt_buf(NULL, 0);
}

/* Fill 8 bytes, not all with zeros. The environment only seeds, as each of its numbers is a system call. */
static void draw(lua_State *L, uint8_t *out) {
  struct holt_rand *generator = lua_touserdata(L, lua_upvalueindex(1));
  if (generator->state[0] == 0)
    for (int i = 0; i < 4; i++) generator->state[i] = holt_env_random(holt_script_env(holt_script_of(L)));
  uint64_t bits = holt_rand_next(generator);
  if (bits == 0) bits = 1;
  memcpy(out, &bits, sizeof bits);
}

/* All nodes with the same ratio choose the same traces. */
static bool is_chosen(const uint8_t *context, double ratio) {
  uint64_t number = 0;
  for (int i = SPAN_AT - RANDOM_BYTES; i < SPAN_AT; i++) number = number << 8 | context[i];
  return ratio > 0 && (double)number >= (1 - ratio) * 0x1p56;
}

/* trace_root(ratio) -> the context of a new trace, is_sampled */
static int l_trace_root(lua_State *L) {
  double ratio = luaL_checknumber(L, 1);
  uint8_t context[FIXED_BYTES];
  for (int at = 0; at < FLAGS_AT; at += 8) draw(L, context + at);
  context[FLAGS_AT] = is_chosen(context, ratio) ? SAMPLED : 0;
  lua_pushlstring(L, (const char *)context, sizeof context);
  lua_pushboolean(L, context[FLAGS_AT] == SAMPLED);
  return 2;
}

/* trace_sampled_root(ratio) -> the context of a new trace | nothing: it is not sampled */
static int l_trace_sampled_root(lua_State *L) {
  double ratio = luaL_checknumber(L, 1);
  uint8_t context[FIXED_BYTES];
  draw(L, context + SPAN_AT - 8);
  if (!is_chosen(context, ratio)) return 0;
  draw(L, context);
  draw(L, context + SPAN_AT);
  context[FLAGS_AT] = SAMPLED;
  lua_pushlstring(L, (const char *)context, sizeof context);
  return 1;
}

/* trace_child(parent, [ratio]) -> context, is_sampled. Without a ratio the parent decides. A span that is not
 * sampled is never exported, so it needs an id of its own only if it changes the flag, as W3C demands. */
static int l_trace_child(lua_State *L) {
  size_t len;
  const uint8_t *parent = (const uint8_t *)luaL_checklstring(L, 1, &len);
  luaL_argcheck(L, len >= FIXED_BYTES, 1, "internal error: the trace context is too short");
  bool was_sampled = (parent[FLAGS_AT] & SAMPLED) != 0;
  bool is_sampled = lua_isnoneornil(L, 2) ? was_sampled : is_chosen(parent, luaL_checknumber(L, 2));
  if (was_sampled || is_sampled) {
    luaL_Buffer buffer;
    uint8_t *child = (uint8_t *)luaL_buffinitsize(L, &buffer, len);
    memcpy(child, parent, len);
    draw(L, child + SPAN_AT);
    child[FLAGS_AT] = (uint8_t)((parent[FLAGS_AT] & ~SAMPLED) | (is_sampled ? SAMPLED : 0));
    luaL_pushresultsize(&buffer, len);
  } else {
    lua_settop(L, 1);
  }
  lua_pushboolean(L, is_sampled);
  return 2;
}

/* trace_time() -> monotonic nanoseconds, nanoseconds since 1970 */
static int l_trace_time(lua_State *L) {
  struct holt_env *env = holt_script_env(holt_script_of(L));
  double since_1970 = holt_env_wall_s(env) * 1e9;
  lua_pushinteger(L, (lua_Integer)holt_env_clock_ns(env));
  lua_pushinteger(L, since_1970 > 0 && since_1970 < 0x1p63 ? (lua_Integer)since_1970 : 0);
  return 2;
}

void holt__binding_trace(lua_State *L) {
  static const luaL_Reg functions[] = {{"trace_root", l_trace_root},
                                       {"trace_sampled_root", l_trace_sampled_root},
                                       {"trace_child", l_trace_child},
                                       {"trace_time", l_trace_time},
                                       {NULL, NULL}};
  memset(lua_newuserdatauv(L, sizeof(struct holt_rand), 0), 0, sizeof(struct holt_rand));
  luaL_setfuncs(L, functions, 1);
  holt_lua_push_trace_contexts(L);
  lua_setfield(L, -2, "trace_contexts");
}
