/* profile.c - what `holt profile` needs of C: the sampler, and the marks of a walk over the heap.
 *
 * A mark is one bit for 16 bytes of addresses. So marks take under 1 % of the heap, and keep no object alive.
 * The sizes are those of Lua 5.4. */
#include <stdlib.h>

#include "base/mem.h"
#include "scripting/binding/binding.h"
#include "scripting/script/sampler.h"

enum { GRAIN_BYTES = 16, BITMAP_BITS = 4096 };
enum {
  WORD = sizeof(void *),
  STRING_BYTES = 9 + 2 * WORD,
  TABLE_BYTES = 8 + 6 * WORD,
  CLOSURE_BYTES = 4 * WORD,
  UPVALUE_BYTES = 24 + 2 * WORD,
  USERDATA_BYTES = 8 + 4 * WORD,
  THREAD_BYTES = 720 + 26 * WORD
};

/* Returns whether the address had no mark. */
static bool mark(struct holt_map *bitmaps, const void *address) {
  uint64_t grain = (uintptr_t)address / GRAIN_BYTES;
  uint8_t *bitmap = holt_map_get(bitmaps, grain / BITMAP_BITS);
  if (bitmap == NULL) {
    bitmap = holt_alloc(BITMAP_BITS / 8);
    holt_map_set(bitmaps, grain / BITMAP_BITS, bitmap);
  }
  uint8_t *byte = &bitmap[grain % BITMAP_BITS / 8], bit = (uint8_t)(1U << grain % 8);
  if (*byte & bit) return false;
  *byte |= bit;
  return true;
}

static size_t closure_bytes(lua_State *L, struct holt_map *bitmaps) {
  size_t bytes = CLOSURE_BYTES;
  for (int i = 1; lua_getupvalue(L, 1, i) != NULL; i++) {
    lua_pop(L, 1);
    bytes += sizeof(void *);
    if (!lua_iscfunction(L, 1) && mark(bitmaps, lua_upvalueid(L, 1, i))) bytes += UPVALUE_BYTES;
  }
  return bytes;
}

static size_t own_bytes(lua_State *L, struct holt_map *bitmaps) {
  switch (lua_type(L, 1)) {
  case LUA_TSTRING:
    return STRING_BYTES + lua_rawlen(L, 1);
  case LUA_TUSERDATA:
    return USERDATA_BYTES + lua_rawlen(L, 1);
  case LUA_TFUNCTION:
    return closure_bytes(L, bitmaps);
  case LUA_TTHREAD:
    return THREAD_BYTES;
  default:
    return TABLE_BYTES;
  }
}

/* mark(value) -> bytes. Upvalue 1 holds the bitmaps. */
static int l_mark(lua_State *L) {
  struct holt_map *bitmaps = lua_touserdata(L, lua_upvalueindex(1));
  bool is_new = lua_type(L, 1) >= LUA_TSTRING && mark(bitmaps, lua_topointer(L, 1));
  lua_pushinteger(L, is_new ? (lua_Integer)own_bytes(L, bitmaps) : 0);
  return 1;
}

static int l_free_marks(lua_State *L) {
  struct holt_map *bitmaps = lua_touserdata(L, 1);
  uint64_t key;
  void *bitmap;
  for (size_t cursor = 0; holt_map_next(bitmaps, &cursor, &key, &bitmap);) free(bitmap);
  holt_map_free(bitmaps);
  return 0;
}

/* heap_marker() -> mark */
static int l_heap_marker(lua_State *L) {
  struct holt_map *bitmaps = lua_newuserdatauv(L, sizeof *bitmaps, 0);
  *bitmaps = (struct holt_map){0};
  lua_createtable(L, 0, 1);
  holt_lua_set_finalizer(L, l_free_marks);
  lua_setmetatable(L, -2);
  lua_pushcclosure(L, l_mark, 1);
  return 1;
}

/* function_file(f) -> file */
static int l_function_file(lua_State *L) {
  lua_Debug about;
  luaL_checktype(L, 1, LUA_TFUNCTION);
  lua_pushvalue(L, 1);
  lua_getinfo(L, ">S", &about);
  lua_pushstring(L, about.source[0] == '@' ? about.source + 1 : about.short_src);
  return 1;
}

/* frame_function(coroutine, level) -> f | nothing */
static int l_frame_function(lua_State *L) {
  lua_Debug at;
  luaL_checktype(L, 1, LUA_TTHREAD);
  lua_State *co = lua_tothread(L, 1);
  if (!lua_getstack(co, (int)luaL_checkinteger(L, 2), &at) || !lua_checkstack(co, 1)) return 0;
  lua_getinfo(co, "f", &at);
  lua_xmove(co, L, 1);
  return 1;
}

/* sample(is_on) -> stacks, interval */
static int l_sample(lua_State *L) {
  luaL_checktype(L, 1, LUA_TBOOLEAN);
  holt_sampler_push(L);
  holt_sampler_reset(holt_script_of(L), lua_toboolean(L, 1));
  lua_pushnumber(L, HOLT_SAMPLE_MS / 1000.0);
  return 2;
}

void holt_binding_profile(lua_State *L) {
  static const luaL_Reg functions[] = {{"sample", l_sample},
                                       {"heap_marker", l_heap_marker},
                                       {"function_file", l_function_file},
                                       {"frame_function", l_frame_function},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
