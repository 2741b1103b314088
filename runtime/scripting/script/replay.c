/* replay.c - see replay.h. Lua tells its allocator the type of each new object, which gives objects an age.
 */
#include "scripting/script/replay.h"

#include <stdlib.h>

#include "base/rand.h"
#include "scripting/script/script_impl.h"

enum {
  OBJECT_BYTES = 128,
  DEBT_MIN = 2 << 20,
  TICKS_MAX = 10000,
  HEADER_MAX = 256, /* bytes of a userdata or coroutine in front of the address that Lua shows */
};

static struct holt_replay *replay_of(lua_State *L) {
  void *replay;
  lua_getallocf(L, &replay);
  return replay;
}

static void *note_alloc(void *arg, void *block, size_t old_size, size_t new_size) {
  struct holt_replay *replay = arg;
  if (new_size == 0) holt_map_remove(&replay->births, (uintptr_t)block);
  bool is_object = block == NULL && old_size >= LUA_TSTRING && old_size <= LUA_TTHREAD;
  void *fresh = replay->alloc(replay->alloc_arg, block, old_size, new_size);
  if (!is_object || fresh == NULL) return fresh;
  if (old_size != LUA_TSTRING)
    holt_map_set(&replay->births, (uintptr_t)fresh, (void *)(uintptr_t)++replay->serial);
  /* Whether a short string is new depends on caches, and its length may depend on a path. */
  replay->debt += old_size == LUA_TSTRING ? new_size / 1024 * 1024 : OBJECT_BYTES;
  return fresh;
}

static void collect_if_due(struct holt_replay *replay, lua_State *L) {
  if (replay->debt < replay->debt_max) return;
  replay->debt = 0;
  lua_gc(L, LUA_GCCOLLECT);
  replay->debt_max = DEBT_MIN * (1 + replay->births.count * OBJECT_BYTES / DEBT_MIN);
}

static void on_tick(lua_State *L, lua_Debug *where) {
  struct holt_replay *replay = replay_of(L);
  if (where->event != LUA_HOOKCOUNT) {
    holt__hooks_dispatch(L, where);
    return;
  }
  if (++replay->ticks < TICKS_MAX) {
    replay->debt += HOLT__PACE_INSTRUCTIONS; /* stands for short strings */
    if (lua_gethook(L) == on_tick) holt__hooks_restore(L);
    collect_if_due(replay, L);
    return;
  }
  lua_getinfo(L, "Sl", where);
  holt__hooks_single_step(L, on_tick); /* until it has left every pcall */
  if (strncmp(where->source, "@lua/holt/", 10) == 0 && replay->ticks < 1000 * TICKS_MAX) return;
  lua_pushfstring(L,
                  "%s:%d: 100 million instructions without a wait; simulated time passes only while a script "
                  "waits, as in holt.sleep",
                  where->short_src, where->currentline);
  lua_error(L);
}

void holt_replay_step(struct holt_replay *replay, lua_State *L) {
  replay->ticks = 0;
  replay->debt += OBJECT_BYTES;
  collect_if_due(replay, L);
}

void holt_replay_init(struct holt_replay *replay, struct holt_script *script, uint64_t seed) {
  *replay = (struct holt_replay){.seed = seed, .debt_max = DEBT_MIN + seed % DEBT_MIN};
  replay->alloc = lua_getallocf(script->L, &replay->alloc_arg);
  lua_setallocf(script->L, note_alloc, replay);
  lua_gc(script->L, LUA_GCSTOP);
  script->hooks.pace = on_tick;
  script->hooks.is_used = true;
  holt__hooks_restore(script->L); /* coroutines inherit it */
}

void holt_replay_close(struct holt_replay *replay) {
  holt_map_free(&replay->births);
}

/* --- The order of keys ---------------------------------------------------------------------------- */

struct rank {
  bool is_in_sequence;
  uint64_t value;
  int type; /* of Lua; it parts keys whose values are equal */
  lua_Integer place;
};

/* The age of an object. A C function has none, and its address differs between two processes. */
static uint64_t serial_of(const struct holt_replay *replay, uintptr_t address, int type) {
  size_t header_max = type == LUA_TUSERDATA || type == LUA_TTHREAD ? HEADER_MAX : 0;
  for (size_t back = 0; back <= header_max; back += sizeof(void *)) {
    uint64_t serial = (uintptr_t)holt_map_get(&replay->births, address - back);
    if (serial != 0) return serial;
  }
  return 0;
}

static struct rank rank_of(lua_State *L, int index, lua_Integer length) {
  const struct holt_replay *replay = replay_of(L);
  int type = lua_type(L, index);
  uint64_t bits;
  if (type == LUA_TSTRING) {
    size_t len;
    const char *text = lua_tolstring(L, index, &len);
    return (struct rank){.value = holt_hash_bytes(replay->seed, text, len), .type = type};
  }
  if (lua_isinteger(L, index)) {
    lua_Integer key = lua_tointeger(L, index);
    bits = (uint64_t)key;
    if (key >= 1 && key <= length) return (struct rank){.is_in_sequence = true, .value = bits, .type = type};
  } else if (type == LUA_TNUMBER) {
    memcpy(&bits, &(double){lua_tonumber(L, index)}, sizeof bits);
    type = LUA_NUMTYPES;
  } else if (type == LUA_TBOOLEAN) {
    bits = (uint64_t)lua_toboolean(L, index);
  } else {
    uintptr_t address = (uintptr_t)lua_topointer(L, index);
    bits = serial_of(replay, address, type);
    if (bits == 0) return (struct rank){.value = UINT64_MAX - address, .type = type};
  }
  return (struct rank){.value = holt_hash_u64(bits ^ replay->seed), .type = type};
}

static int by_rank(const void *a, const void *b) {
  const struct rank *x = a, *y = b;
  if (x->is_in_sequence != y->is_in_sequence) return x->is_in_sequence ? -1 : 1;
  if (x->value != y->value) return x->value < y->value ? -1 : 1;
  return x->type - y->type;
}

int holt_replay_first(lua_State *L) {
  struct rank least = {0};
  luaL_checktype(L, 1, LUA_TTABLE);
  lua_Integer length = luaL_checkinteger(L, 2);
  lua_settop(L, 1);
  lua_pushnil(L);
  for (lua_pushnil(L); lua_next(L, 1) != 0; lua_pop(L, 1)) {
    struct rank rank = rank_of(L, -2, length);
    if (!lua_isnil(L, 2) && by_rank(&rank, &least) >= 0) continue;
    least = rank;
    lua_copy(L, -2, 2);
  }
  return 1;
}

int holt_replay_keys(lua_State *L) {
  int count = 0;
  luaL_checktype(L, 1, LUA_TTABLE);
  lua_Integer length = luaL_checkinteger(L, 2);
  lua_settop(L, 3);
  lua_remove(L, 2);
  struct rank after = rank_of(L, 2, length);
  for (lua_pushnil(L); lua_next(L, 1) != 0; lua_pop(L, 1)) count++;
  struct rank *ranks = lua_newuserdatauv(L, (size_t)count * sizeof *ranks, 0);
  replay_of(L)->debt += (size_t)count * OBJECT_BYTES / 2;
  lua_createtable(L, count, 0); /* [4] as they come */
  lua_createtable(L, count, 0); /* [5] in order */
  count = 0;
  for (lua_pushnil(L); lua_next(L, 1) != 0; lua_pop(L, 1)) {
    struct rank rank = rank_of(L, -2, length);
    if (!lua_isnil(L, 2) && by_rank(&rank, &after) <= 0) continue;
    rank.place = count + 1;
    ranks[count++] = rank;
    lua_pushvalue(L, -2);
    lua_rawseti(L, 4, count);
  }
  qsort(ranks, (size_t)count, sizeof *ranks, by_rank);
  for (int i = 0; i < count; i++) {
    lua_rawgeti(L, 4, ranks[i].place);
    lua_rawseti(L, 5, i + 1);
  }
  return 1;
}
