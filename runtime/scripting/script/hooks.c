/* hooks.c - see hooks.h.
 *
 * - Setting a hook restarts Lua's count of instructions, which nobody can read. So the watchdog leaves our
 *   hook in place, and the hook asks at each event whether the watchdog is due.
 * - Without line events there might be no event for long. Then instructions are counted in slices.
 * - The hook of the main thread or of the script's top level is shared: each task has it, with a count of its
 *   own. Any other hook belongs to one coroutine, and ends with the handler or task that has set it. */
#include "scripting/script/hooks.h"

#include <string.h>

#include "scripting/script/script_impl.h"

/* Lua drops a count event that falls within a hook. With a prime, a loop does not do that to every slice. */
enum { SLICE_INSTRUCTIONS = 100003 };
enum { STACK_SLOTS = 4 };

/* Places in the registry. */
static char own_key;    /* Maps coroutines weakly to a struct holt__hook, whose user value is the function. */
static char shared_key; /* The function of the shared hook. */

/* Pushes the function of the coroutine's own hook. Pushes nothing and returns NULL if it never set one. */
static struct holt__hook *push_own(lua_State *L, int coroutine) {
  coroutine = lua_absindex(L, coroutine);
  lua_rawgetp(L, LUA_REGISTRYINDEX, &own_key);
  lua_pushvalue(L, coroutine);
  lua_rawget(L, -2);
  struct holt__hook *hook = lua_touserdata(L, -1);
  if (hook != NULL) {
    lua_getiuservalue(L, -1, 1);
    lua_insert(L, -3);
  }
  lua_pop(L, 2);
  return hook;
}

/* Pushes the function of the hook that holds for `L`, or nil. `task` may be NULL or another coroutine's. */
static struct holt__hook *push_hook(lua_State *L, struct holt_task *task) {
  lua_pushthread(L);
  struct holt__hook *hook = push_own(L, -1);
  if (hook == NULL && task != NULL && task->co == L) {
    hook = &task->hook;
    lua_rawgetp(L, LUA_REGISTRYINDEX, &shared_key);
  }
  if (hook == NULL) lua_pushnil(L);
  lua_remove(L, -2);
  return hook;
}

static int slice_of(const struct holt__hooks *hooks, const struct holt__hook *hook) {
  int slice = hooks->pace != NULL ? HOLT__PACE_INSTRUCTIONS : SLICE_INSTRUCTIONS;
  if (hook == NULL || hook->mask == 0) return hooks->pace != NULL ? slice : 0;
  if ((hook->mask & LUA_MASKLINE) && hooks->pace == NULL) return hook->left;
  return hook->left > 0 && hook->left < slice ? hook->left : slice;
}

static void apply(struct holt_script *script, lua_State *co, const struct holt__hook *hook) {
  int mask = hook != NULL ? hook->mask : 0;
  int slice = slice_of(&script->hooks, hook);
  if (slice > 0) mask |= LUA_MASKCOUNT;
  if (script->hooks.trace != NULL) mask |= LUA_MASKLINE | LUA_MASKCALL;
  bool is_same = lua_gethookmask(co) == mask && lua_gethookcount(co) == slice;
  bool has_budget = hook != NULL && hook->left > 0;
  if (is_same && !has_budget && lua_gethook(co) == holt__hooks_dispatch) return; /* Lua counts on. */
  lua_State *running = script->watch.running;
  script->watch.running = NULL; /* The tick must not see a hook that is half set. */
  lua_sethook(co, holt__hooks_dispatch, mask, slice);
  if (running != NULL) holt__watch_leave(script, running);
}

/* A slice has ended. Returns whether the count of the script's hook has ended with it. */
static bool count_slice(struct holt_script *script, lua_State *L, struct holt__hook *hook) {
  struct holt__hooks *hooks = &script->hooks;
  int slice = lua_gethookcount(L);
  bool is_due = false;
  if (hook != NULL && hook->left > 0) {
    is_due = hook->left <= slice;
    hook->left = is_due ? hook->count : hook->left - slice;
  }
  if (hooks->pace != NULL) hooks->unpaced += slice;
  apply(script, L, hook);
  return is_due;
}

/* A shared budget that raised within holt's own Lua would end the tasks that keep the node alive. */
static bool is_spared(struct holt_task *task, const struct holt__hook *hook, lua_State *L, lua_Debug *event) {
  if (task == NULL || hook != &task->hook) return false;
  lua_getinfo(L, "S", event);
  return strncmp(event->source, "@lua/holt/", 10) == 0;
}

static void call_script(struct holt_script *script, lua_State *L, lua_Debug *event) {
  static const char *const names[] = {"call", "return", "line", "count", "tail call"};
  struct holt__hook *hook = push_hook(L, script->current);
  bool is_wanted = false;
  if (event->event == LUA_HOOKCOUNT)
    is_wanted = count_slice(script, L, hook) && !is_spared(script->current, hook, L, event);
  else if (hook != NULL)
    is_wanted = hook->mask & (event->event == LUA_HOOKTAILCALL ? LUA_MASKCALL : 1 << event->event);
  if (!is_wanted || script->watch.is_asking) {
    lua_pop(L, 1);
    return;
  }
  lua_pushstring(L, names[event->event]);
  if (event->currentline >= 0)
    lua_pushinteger(L, event->currentline);
  else
    lua_pushnil(L);
  lua_call(L, 2, 0);
}

void holt__hooks_dispatch(lua_State *L, lua_Debug *event) {
  struct holt_script *script = holt_script_find(L);
  if (script == NULL) return; /* A finaliser has resumed a coroutine while the state closes. */
  struct holt__hooks *hooks = &script->hooks;
  if (script->sampler.due_ns != 0) holt__sampler_take(script, L);
  if (hooks->trace != NULL) hooks->trace(L, event);
  /* At a call or a return, C code of ours may be in the middle of something. */
  bool is_in_lua = event->event == LUA_HOOKLINE || event->event == LUA_HOOKCOUNT;
  if (!is_in_lua && script->watch.armed == L) is_in_lua = lua_getinfo(L, "S", event) && event->what[0] != 'C';
  if (is_in_lua && script->watch.armed == L) holt__watch_look(script, L);
  /* The watchdog may have begun to abort the task, and the next slice would undo that. */
  if (event->event == LUA_HOOKCOUNT && lua_gethook(L) != holt__hooks_dispatch) return;
  call_script(script, L, event);
  if (event->event != LUA_HOOKCOUNT || hooks->pace == NULL || hooks->unpaced < HOLT__PACE_INSTRUCTIONS)
    return;
  hooks->unpaced = 0;
  hooks->pace(L, event);
}

static void refresh(struct holt_script *script, lua_State *co, struct holt_task *task) {
  if (!lua_checkstack(co, STACK_SLOTS)) return;
  apply(script, co, push_hook(co, task));
  lua_pop(co, 1);
}

void holt__hooks_restore(lua_State *L) {
  struct holt_script *script = holt_script_of(L);
  refresh(script, L, script->current);
}

void holt__hooks_single_step(lua_State *L, lua_Hook hook) {
  lua_sethook(L, hook, lua_gethookmask(L) | LUA_MASKCOUNT, 1);
}

void holt__hooks_begin(struct holt_task *task) {
  lua_State *co = task->co;
  if (lua_checkstack(co, STACK_SLOTS)) {
    lua_rawgetp(co, LUA_REGISTRYINDEX, &own_key);
    lua_pushthread(co);
    lua_pushnil(co);
    lua_rawset(co, -3);
    lua_pop(co, 1);
  }
  task->hook = task->script->hooks.shared;
  apply(task->script, co, &task->hook);
}

void holt_hooks_end_call(struct holt_script *script, lua_State *L) {
  struct holt_task *task = script->current;
  if (!script->hooks.is_used || task == NULL || !lua_checkstack(L, STACK_SLOTS)) return;
  const struct holt__hook *hook = push_hook(L, task);
  if (hook != NULL && hook->call_depth > task->records.depth) holt__hooks_begin(task);
  lua_pop(L, 1);
}

void holt_hooks_mark_top_level(struct holt_script *script) {
  if (script->current != NULL) script->hooks.top_level = script->current->serial;
}

/* --- debug.sethook and debug.gethook -------------------------------------------------------------- */

static bool is_top_level(const struct holt_script *script, const lua_State *co) {
  const struct holt_task *task = script->current;
  if (co == script->L) return true;
  return task != NULL && task->co == co && task->serial == script->hooks.top_level;
}

static void share(struct holt_script *script, struct holt__hook hook) {
  script->hooks.shared = hook;
  HOLT_LIST_EACH(&script->live, at, next) {
    struct holt_task *task = HOLT_CONTAINER(at, struct holt_task, live);
    task->hook = hook;
    if (!lua_checkstack(task->co, STACK_SLOTS)) continue;
    if (push_hook(task->co, task) == &task->hook) apply(script, task->co, &task->hook);
    lua_pop(task->co, 1);
  }
}

static struct holt__hook check_hook(lua_State *L, int function) {
  struct holt__hook hook = {0};
  if (lua_isnoneornil(L, function)) return hook;
  const char *letters = luaL_checkstring(L, function + 1);
  luaL_checktype(L, function, LUA_TFUNCTION);
  hook.count = (int)luaL_optinteger(L, function + 2, 0);
  if (strchr(letters, 'c') != NULL) hook.mask |= LUA_MASKCALL;
  if (strchr(letters, 'r') != NULL) hook.mask |= LUA_MASKRET;
  if (strchr(letters, 'l') != NULL) hook.mask |= LUA_MASKLINE;
  if (hook.count > 0) {
    hook.mask |= LUA_MASKCOUNT;
    hook.left = hook.count;
  }
  return hook;
}

/* Makes the optional first argument explicit. */
static lua_State *opt_coroutine(lua_State *L) {
  if (!lua_isthread(L, 1)) {
    lua_pushthread(L);
    lua_insert(L, 1);
  }
  return lua_tothread(L, 1);
}

static int l_sethook(lua_State *L) {
  struct holt__hook hook = check_hook(L, lua_isthread(L, 1) ? 2 : 1);
  struct holt_script *script = holt_script_find(L);
  if (script == NULL) return 0; /* A finaliser calls this while the state closes. */
  lua_State *co = opt_coroutine(L);
  const struct holt_task *task = script->current;
  if (task != NULL && task->co == co && !is_top_level(script, co)) hook.call_depth = task->records.depth;
  lua_settop(L, 2);
  lua_rawgetp(L, LUA_REGISTRYINDEX, &own_key);
  lua_pushvalue(L, 1);
  *(struct holt__hook *)lua_newuserdatauv(L, sizeof hook, 1) = hook;
  lua_pushvalue(L, 2);
  lua_setiuservalue(L, -2, 1);
  lua_rawset(L, -3);
  script->hooks.is_used = true;
  if (is_top_level(script, co)) {
    lua_pushvalue(L, 2);
    lua_rawsetp(L, LUA_REGISTRYINDEX, &shared_key);
    share(script, hook);
  }
  apply(script, co, &hook);
  return 0;
}

static int l_gethook(lua_State *L) {
  struct holt_script *script = holt_script_find(L);
  opt_coroutine(L);
  const struct holt__hook *hook = push_own(L, 1);
  if (hook == NULL && script != NULL && holt__is_task_coroutine(L, 1)) {
    hook = &script->hooks.shared;
    lua_rawgetp(L, LUA_REGISTRYINDEX, &shared_key);
  }
  if (hook == NULL || hook->mask == 0) {
    lua_pushnil(L);
    return 1;
  }
  struct holt__hook found = *hook;
  lua_pushfstring(L, "%s%s%s", found.mask & LUA_MASKCALL ? "c" : "", found.mask & LUA_MASKRET ? "r" : "",
                  found.mask & LUA_MASKLINE ? "l" : "");
  lua_pushinteger(L, found.count);
  return 3;
}

/* A tool may have set its hook before holt was loaded, as `lua5.4 -lluacov` does. */
static void take_over(lua_State *L, int library) {
  lua_pushcfunction(L, l_sethook);
  if (lua_getfield(L, library, "gethook") != LUA_TFUNCTION) return;
  lua_call(L, 0, 3);
  if (lua_isfunction(L, -3)) lua_call(L, 3, 0);
}

void holt__hooks_install(lua_State *L) {
  int top = lua_gettop(L);
  lua_newtable(L);
  lua_createtable(L, 0, 1);
  lua_pushliteral(L, "k");
  lua_setfield(L, -2, "__mode");
  lua_setmetatable(L, -2);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &own_key);
  luaL_getsubtable(L, LUA_REGISTRYINDEX, LUA_LOADED_TABLE);
  if (lua_getfield(L, -1, "debug") == LUA_TTABLE) {
    int library = lua_gettop(L);
    take_over(L, library);
    lua_pushcfunction(L, l_sethook);
    lua_setfield(L, library, "sethook");
    lua_pushcfunction(L, l_gethook);
    lua_setfield(L, library, "gethook");
  }
  lua_settop(L, top);
}
