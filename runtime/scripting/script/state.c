/* state.c - one Lua state and its script, from birth to a clean end; the allocator that counts. */
#include <stdlib.h>
#include <string.h>

#include <lualib.h>

#include "base/assert.h"
#include "base/cold.h"
#include "base/mem.h"
#include "env/memory.h"
#include "scripting/script/chunk_repair.h"
#include "scripting/script/coverage.h"
#include "scripting/script/script_impl.h"
#include "scripting/script/shapes.h"
#include "scripting/script/texts.h"

static char script_key; /* its address is our place in the registry */

/* The main thread's extra space holds the script; Lua copies it into each new coroutine. In a state that
 * somebody else made it starts with any bytes, and coroutines older than the script keep those, so a slot
 * counts only when it holds the script that was looked up last; else the registry tells. */
static struct holt_script **slot(lua_State *L) {
  return (struct holt_script **)lua_getextraspace(L);
}

static struct holt_script *latest;

struct holt_script *holt_script_find(lua_State *L) {
  struct holt_script *script = NULL;
  if (lua_rawgetp(L, LUA_REGISTRYINDEX, &script_key) == LUA_TUSERDATA)
    script = *(struct holt_script **)lua_touserdata(L, -1);
  lua_pop(L, 1);
  if (script != NULL) {
    *slot(L) = script;
    latest = script;
  }
  return script;
}

struct holt_script *holt_script_of(lua_State *L) {
  struct holt_script *script = *slot(L);
  if (script != NULL && script == latest) return script;
  script = holt_script_find(L);
  HOLT_ASSERT(script != NULL);
  return script;
}

struct holt_env *holt_script_env(const struct holt_script *script) {
  return script->env;
}
bool holt_script_is_traced(const struct holt_script *script) {
  return script->is_traced;
}

void holt_script_set_traced(struct holt_script *script, bool is_traced) {
  script->is_traced = is_traced;
}

lua_State *holt_script_state(const struct holt_script *script) {
  return script->L;
}

static void script_dealloc(struct holt_script *script) {
  if (latest == script) latest = NULL;
  holt_blocks_free(&script->blocks);
  free(script->texts);
  free(script);
}

static struct holt_script *script_alloc(struct holt_env *env, bool owns_env) {
  struct holt_script *script = holt_alloc(sizeof *script);
  script->env = env;
  script->texts = holt_alloc(sizeof *script->texts);
  script->owns_env = owns_env;
  script->sink_ref = LUA_NOREF;
  holt_list_init(&script->ready);
  holt_list_init(&script->first);
  holt_list_init(&script->sources);
  holt_list_init(&script->live);
  holt_list_init(&script->observers);
  script->tasks.max = HOLT_TASKS_MAX;
  holt__watch_init(script);
  return script;
}

/* Upvalue 1 is the metatable, upvalue 2 the finaliser. */
static int l_finalize(lua_State *L) {
  bool is_ours =
      lua_type(L, 1) == LUA_TUSERDATA && lua_getmetatable(L, 1) && lua_rawequal(L, -1, lua_upvalueindex(1));
  luaL_argcheck(L, is_ours, 1, "__gc was called on a value of the wrong type");
  lua_settop(L, 1);
  return lua_tocfunction(L, lua_upvalueindex(2))(L);
}

void holt_lua_set_finalizer(lua_State *L, lua_CFunction finalize) {
  lua_pushvalue(L, -1);
  lua_pushcfunction(L, finalize);
  lua_pushcclosure(L, l_finalize, 2);
  lua_setfield(L, -2, "__gc");
}

/* The state's last finaliser, as the box was its first: objects that stand on the script are gone by now. */
static int l_script_gc(lua_State *L) {
  struct holt_script **box = lua_touserdata(L, 1);
  struct holt_script *script = *box;
  if (script == NULL) return 0;
  *box = NULL;
  holt__tasks_close(script);
  if (script->owns_env) {
    holt_env_free(script->env);
    *slot(script->L) = NULL;
    script_dealloc(script);
  }
  return 0;
}

/* Upvalue 1 is Lua's load or loadfile. They pass an error of the reader or the parser through the innermost
 * message handler before they return it, and the handler of a task makes a table of it: call them without. */
static int l_load_plainly(lua_State *L) {
  int count = lua_gettop(L);
  luaL_checkstack(L, count + 1, "too many arguments");
  lua_pushvalue(L, lua_upvalueindex(1));
  for (int i = 1; i <= count; i++) lua_pushvalue(L, i);
  int status = lua_pcall(L, count, LUA_MULTRET, 0);
  if (status == LUA_OK) {
    int results = lua_gettop(L) - count;
    if (results == 1) holt_lua_repair_chunk(L); /* A failure is nil and an error, which can be any value. */
    return results;
  }
  if (status != LUA_ERRRUN) return lua_error(L);
  lua_settop(L, count); /* a wrong argument: raised from this frame, it names the function and the line */
  return lua_tocfunction(L, lua_upvalueindex(1))(L);
}

static int ipairs_end(lua_State *L, int status, lua_KContext context) {
  (void)L;
  (void)status;
  (void)context;
  return 3;
}

/* Upvalue 1 is Lua's ipairs, which would show the userdata that a handle has at [1]. */
static int l_ipairs(lua_State *L) {
  if (luaL_getmetafield(L, 1, "__holt_ipairs") == LUA_TNIL) return lua_tocfunction(L, lua_upvalueindex(1))(L);
  lua_pushvalue(L, 1);
  lua_callk(L, 1, 3, 0, ipairs_end);
  return 3;
}

static void wrap_global(lua_State *L, const char *name, lua_CFunction wrapper) {
  int top = lua_gettop(L);
  lua_getglobal(L, name);
  if (lua_iscfunction(L, -1) && lua_getupvalue(L, -1, 1) == NULL) { /* else the host has replaced it */
    lua_pushcclosure(L, wrapper, 1);
    lua_setglobal(L, name);
  }
  lua_settop(L, top);
}

static void install(lua_State *L, struct holt_script *script) {
  holt_texts_reserve(L, script->texts);
  struct holt_script **box = lua_newuserdatauv(L, sizeof(void *), 0);
  *box = NULL;
  lua_createtable(L, 0, 1);
  holt_lua_set_finalizer(L, l_script_gc);
  lua_setmetatable(L, -2);
  lua_rawgeti(L, LUA_REGISTRYINDEX, LUA_RIDX_MAINTHREAD);
  script->L = lua_tothread(L, -1);
  lua_pop(L, 1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &script_key);
  script->shapes = holt_shapes_new(L);
  *box = script;
  *slot(script->L) = script;
  *slot(L) = script;
  holt__coroutine_install(L);
  holt__hooks_install(L);
  holt__coverage_install(L);
  wrap_global(L, "load", l_load_plainly);
  wrap_global(L, "loadfile", l_load_plainly);
#if HOLT_LUA_MISCOMPILES
  wrap_global(L, "dofile", holt_lua_dofile);
#endif
  wrap_global(L, "ipairs", l_ipairs);
}

struct holt_script *holt_script_attach(lua_State *L, struct holt_env *env) {
  struct holt_script *script = script_alloc(env, true);
  install(L, script);
  script->watch.running = script->L; /* which is not ours to run: it does whenever the loop does not turn */
  return script;
}

/* --- A state of our own --------------------------------------------------------------------------- */

static inline bool may_grow(const struct holt_memory *memory, size_t more_bytes) {
  return memory->limit_bytes == 0 || memory->bytes + more_bytes <= memory->limit_bytes;
}

static inline void count_change(struct holt_memory *memory, size_t old_size, size_t new_size) {
  memory->bytes += new_size - old_size;
  if (memory->bytes > memory->peak_bytes) memory->peak_bytes = memory->bytes;
}

/* Not inlined, or reusing a block and giving one back would pay for its registers. */
static HOLT_NOINLINE void *obtain(struct holt_script *script, void *block, size_t old_size, size_t new_size) {
  if (new_size > old_size && !may_grow(&script->memory, new_size - old_size)) return NULL;
  void *fresh = block == NULL ? holt_block_take(&script->blocks, new_size)
                              : holt_block_resize(&script->blocks, block, old_size, new_size);
  if (fresh != NULL) count_change(&script->memory, old_size, new_size);
  return fresh;
}

static inline void *take(struct holt_script *script, size_t size) {
  void *kept = may_grow(&script->memory, size) ? holt_block_reuse(&script->blocks, size) : NULL;
  if (kept == NULL) return obtain(script, NULL, 0, size);
  count_change(&script->memory, 0, size);
  return kept;
}

static void *count_alloc(void *arg, void *block, size_t old_size, size_t new_size) {
  struct holt_script *script = arg;
  if (block == NULL) return new_size == 0 ? NULL : take(script, new_size); /* `old_size` tells a type */
  if (new_size > 0) return obtain(script, block, old_size, new_size);
  script->memory.bytes -= old_size;
  script->memory.freed_bytes += old_size;
  holt_block_give(&script->blocks, block, old_size);
  return NULL;
}

static int l_open(lua_State *L) {
  struct holt_script *script = lua_touserdata(L, 1);
  luaL_openlibs(L);
  holt__warnings_install(L);
  install(L, script);
  holt__collector_init(&script->collector, L);
  script->reclaim.is_due = true;
  return 0;
}

static int panic(lua_State *L) {
  (void)L;
  HOLT_ASSERT(!"an error left every protected call");
  return 0;
}

struct holt_script *holt_script_new(struct holt_env *env) {
  struct holt_script *script = script_alloc(env, false);
  lua_State *L = lua_newstate(count_alloc, script);
  if (L == NULL) {
    script_dealloc(script);
    return NULL;
  }
  lua_atpanic(L, panic);
  *slot(L) = NULL;
  lua_pushcfunction(L, l_open);
  lua_pushlightuserdata(L, script);
  if (lua_pcall(L, 1, 0, 0) != LUA_OK) {
    lua_close(L);
    script_dealloc(script);
    return NULL;
  }
  return script;
}

void holt_script_free(struct holt_script *script) {
  if (script == NULL) return;
  HOLT_ASSERT(!script->owns_env);
  holt__tasks_close(script);
  if (script->env != NULL) holt_env_plan_reclaim(script->env, 0, NULL, NULL);
  lua_close(script->L);
  script_dealloc(script);
}

void holt_script_memory(const struct holt_script *script, struct holt_memory *out) {
  *out = script->memory;
  if (out->bytes == 0) {
    int kib = lua_gc(script->L, LUA_GCCOUNT);
    int rest = lua_gc(script->L, LUA_GCCOUNTB);
    if (kib >= 0) out->bytes = (size_t)kib * 1024 + (size_t)rest;
  }
}

bool holt_script_is_collector_incremental(const struct holt_script *script) {
  return script->collector.is_incremental;
}

void holt_script_limit_memory(struct holt_script *script, size_t limit_bytes) {
  script->memory.limit_bytes = limit_bytes;
}

void holt_script_exit(struct holt_script *script, int code) {
  script->is_exiting = true;
  script->exit_code = code;
}

bool holt_script_is_exiting(const struct holt_script *script, int *code) {
  if (code != NULL) *code = script->exit_code;
  return script->is_exiting;
}
