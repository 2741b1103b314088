/* watch.c - the watchdog: Lua that holds the loop is interrupted, the loop turned from within it.
 *
 * - The scheduler notes which coroutine runs. While Lua runs, the tick of the env looks at that note, inside
 * a signal handler. The loop has not turned since the last tick: it arms a hook on that coroutine, which Lua
 *   calls before its next instruction. (lua.c does the same to answer Ctrl-C.)
 * - The hook turns the loop without Lua, warns at growing intervals, and raises an error if the process is to
 *   end or the task's deadline has come.
 * - A task that is to be aborted gets one error. If it computes on, it gets one at each instruction of the
 *   script, so that no pcall can keep it alive.
 * - Nothing runs at a tick: the tick stops; whoever enters Lua next starts it. So a node that sleeps has
 * none, and a busy one pays no system call for a handler.
 * - The hook is armed still: a C function takes long. The tick stops, it could only disturb; the hook starts
 * it.
 * - Urgent work (urgent.h) needs more turns than the script would leave it: the hook turns the loop until
 *   that work has ended, but no longer than the script has just run.
 * - The hook of hooks.c stays in place, and calls us. That of a C module gets its events and is put back.
 * - During a profile the tick is faster, and goes on while nothing runs: see sampler.h.
 * - A coroutine made while the hook was armed inherits it: it is taken away where it fires. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "base/log.h"
#include "env/hang.h"
#include "scripting/script/inspect.h"
#include "scripting/script/script_impl.h"
#include "scripting/script/urgent.h"

enum { TICK_MS = 50, TICK_MIN_MS = 5 };
enum { WARN_AGAIN_MS = 10000 };         /* The least time between two warnings about one run. */
enum { URGENT_TURNS = 16 };             /* A write may take so many turns, if it meets an election. */
#define GRACE_NS ((uint64_t)1000000000) /* from being asked to the error */
/* A second signal within this time is the same request: see lua/holt/cli/lib/launch/signals.lua. */
#define ECHO_NS  ((uint64_t)500000000)
#define FINAL_NS ((uint64_t)5000000000) /* to the end of the process */

/* --- In the signal handler ------------------------------------------------------------------------ */

static void on_hook(lua_State *L, lua_Debug *debug);

static void stop(struct holt_script *script) {
  script->watch.is_ticking = false;
  holt_env_tick(script->env, 0, NULL, NULL);
}

static bool is_armed(const struct holt__watch *watch, lua_State *L) {
  if (lua_gethook(L) == holt__hooks_dispatch) return watch->armed == L;
  /* Without a mask the hook never runs: the signal came while a script changed its hook (debug.sethook). */
  return lua_gethook(L) == on_hook && lua_gethookmask(L) != 0;
}

static void arm(struct holt__watch *watch, lua_State *L) {
  bool is_ours = lua_gethook(L) == on_hook || lua_gethook(L) == holt__sampler_hook;
  watch->before = is_ours ? NULL : lua_gethook(L);
  watch->before_mask = lua_gethookmask(L);
  watch->before_count = lua_gethookcount(L);
  watch->armed = L;
  if (watch->before == holt__hooks_dispatch) return;
  if (watch->before != NULL) {
    lua_sethook(L, on_hook, watch->before_mask | LUA_MASKLINE, watch->before_count);
    return;
  }
  /* By lines too: the signal may come where Lua has read the mask of the hook before and then counts ours
   * down. */
  int for_sample = watch->before_mask & LUA_MASKRET;
  lua_sethook(L, on_hook, LUA_MASKCOUNT | LUA_MASKLINE | for_sample, 1);
}

/* A run counts from when it is first seen. */
static void notice_run(struct holt_script *script) {
  struct holt__watch *watch = &script->watch;
  if (watch->runs != watch->seen_runs) watch->since_ns = holt_env_clock_ns(script->env);
  watch->seen_runs = watch->runs;
}

static void on_tick(void *arg) {
  struct holt_script *script = arg;
  struct holt__watch *watch = &script->watch;
  lua_State *L = watch->running;
  if (script->sampler.is_on && !holt__sampler_tick(script)) return;
  bool has_turned = watch->turns != watch->seen_turns;
  watch->seen_turns = watch->turns;
  notice_run(script);
  if (has_turned) return;
  if (L == NULL && script->sampler.is_on) return;
  if (L == NULL || is_armed(watch, L))
    stop(script);
  else
    arm(watch, L);
}

/* --- In the hook ---------------------------------------------------------------------------------- */

/* Where the coroutine is, in the script rather than in what we carry inside. */
static void find_where(lua_State *L, char out[128]) {
  lua_Debug at;
  out[0] = '\0';
  for (int level = 0; level < 100 && lua_getstack(L, level, &at); level++) {
    if (!lua_getinfo(L, "Sl", &at) || at.currentline < 0) continue;
    if (out[0] != '\0' && strncmp(at.source, "@lua/holt/", 10) == 0) continue;
    snprintf(out, 128, "%s:%d", at.short_src, at.currentline);
    if (strncmp(at.source, "@lua/holt/", 10) != 0) return;
  }
}

/* `where` is a result of find_where. */
static bool is_ours(const char *where) {
  return strncmp(where, "lua/holt/", 9) == 0;
}

static bool is_in_script(lua_State *L, lua_Debug *at) {
  if (!lua_getstack(L, 0, at) || !lua_getinfo(L, "Sl", at)) return false;
  return strncmp(at->source, "@lua/holt/", 10) != 0;
}

/* Whether holt's own code runs for the top level of a script or module: it loads a module, or opens a node.
 */
static bool is_setting_up(lua_State *L) {
  lua_Debug at;
  if (is_in_script(L, &at)) return false;
  for (int level = 0; level < 100 && lua_getstack(L, level, &at); level++)
    if (lua_getinfo(L, "S", &at) && strcmp(at.what, "main") == 0) return true;
  return false;
}

/* The time between two looks is the script's, unless holt was setting things up at either of them. */
static void share_time(struct holt__watch *watch, lua_State *L, uint64_t held_ns) {
  struct holt__blame *blame = &watch->blame;
  if (blame->since_ns != watch->since_ns) *blame = (struct holt__blame){.since_ns = watch->since_ns};
  bool is_setup = watch->limit_ms == 0 || is_setting_up(L); /* The first node sets the limit. */
  if (!is_setup && !blame->was_setup) blame->script_ns += held_ns - blame->held_ns;
  blame->was_setup = is_setup;
  blame->held_ns = held_ns;
}

static void warn(struct holt_script *script, lua_State *L, uint64_t held_ns) {
  struct holt__watch *watch = &script->watch;
  struct holt__blame *blame = &watch->blame;
  uint64_t limit_ns = watch->limit_ms * 1000000;
  share_time(watch, L, held_ns);
  uint64_t since_read_ns = holt_hang_since_slow_read_ns();
  if (since_read_ns < held_ns) held_ns = since_read_ns; /* The script is not to blame for a slow disk. */
  if (limit_ns == 0 || held_ns < limit_ns || held_ns < blame->warn_again_ns) return;
  if (!watch->is_hot) watch->counts.slow++;
  watch->is_hot = true;
  find_where(L, watch->where);
  if (blame->script_ns < limit_ns) return;
  blame->warn_again_ns = 2 * held_ns + (uint64_t)WARN_AGAIN_MS * 1000000;
  /* No line of the script caused the delay, as when a busy machine starts many nodes: there is nothing to
   * fix.
   */
  holt_log(
      is_ours(watch->where) ? HOLT_LOG_INFO : HOLT_LOG_WARN,
      "%s has held the loop for %.2f s: no other handler, timer or task of this process runs until it waits "
      "or returns",
      watch->where, (double)held_ns / 1e9);
}

static void ask(struct holt_script *script, void (*question)(lua_State *, void *), void *arg) {
  script->watch.is_asking = true;
  holt_lua_call(script, question, arg, NULL);
  script->watch.is_asking = false;
}

struct grace {
  int ref;
  uint64_t ending_ns, allowed_ns;
};

static void ask_grace(lua_State *L, void *arg) {
  struct grace *grace = arg;
  lua_rawgeti(L, LUA_REGISTRYINDEX, grace->ref);
  lua_pushnumber(L, (lua_Number)grace->ending_ns / 1e9);
  lua_call(L, 1, 1);
  lua_Number seconds = lua_tonumber(L, -1);
  if (seconds > 0) grace->allowed_ns = seconds < 1e9 ? (uint64_t)(seconds * 1e9) : UINT64_MAX;
}

/* For how long the running code has kept the process from ending. Of the grace of work one second counts. */
static uint64_t delay_ns(struct holt_script *script, uint64_t now_ns, uint64_t held_ns) {
  const struct holt__watch *watch = &script->watch;
  uint64_t waited_ns = now_ns - (watch->why != NULL ? watch->asked_ns : watch->end_ns);
  if (watch->ending != NULL && held_ns < waited_ns) waited_ns = held_ns; /* it began later, or gave way */
  if (waited_ns < GRACE_NS || watch->ending == NULL || watch->is_hurried || watch->grace_ref == LUA_NOREF)
    return waited_ns;
  struct grace grace = {.ref = watch->grace_ref, .ending_ns = now_ns - watch->end_ns};
  ask(script, ask_grace, &grace);
  if (grace.ending_ns < grace.allowed_ns) return 0;
  uint64_t over_ns = grace.ending_ns - grace.allowed_ns + GRACE_NS;
  return over_ns < waited_ns ? over_ns : waited_ns;
}

/* The process, or its running code, was asked to end. May raise. */
static void interrupt(struct holt_script *script, lua_State *L, uint64_t now_ns, uint64_t held_ns) {
  struct holt__watch *watch = &script->watch;
  const char *why = watch->why != NULL ? watch->why : watch->ending;
  uint64_t waited_ns = delay_ns(script, now_ns, held_ns);
  if (watch->asked < 2 && waited_ns < GRACE_NS) return;
  char where[128];
  find_where(L, where);
  if (watch->asked > 2 || (waited_ns >= FINAL_NS && watch->was_interrupted)) {
    holt_log(HOLT_LOG_ERROR, "%s: %s holds the loop and catches every error: the process ends here", why,
             where);
    fflush(NULL);
    _exit(1);
  }
  bool may_be_reporting = watch->was_interrupted && watch->ending != NULL && is_ours(where);
  if (may_be_reporting) return; /* A second error would replace the one that names the script's line. */
  watch->was_interrupted = true;
  if (script->current != NULL) script->current->was_interrupted = true;
  holt_lua_raise(L, HOLT_ECANCELED, "%s: ended by %s because it held the loop", where, why);
}

/* The process goes on after this error, so holt's own Lua must not be left halfway. May raise. */
static void enforce_limit(struct holt_task *task, lua_State *L, uint64_t now_ns) {
  lua_Debug at;
  if (task == NULL || task->deadline_ms == 0 || now_ns / 1000000 < task->deadline_ms) return;
  if (!is_in_script(L, &at)) return;
  task->deadline_ms = (now_ns + GRACE_NS) / 1000000;
  task->is_overdue = true;
  holt_lua_raise(L, HOLT_ECANCELED, "%s:%d: this task was canceled", at.short_src, at.currentline);
}

/* Ctrl-C in plain lua5.4: its handler has set a hook on the main thread, which a task keeps from running. */
static bool is_host_interrupting(const struct holt_script *script, lua_State *L) {
  const int all = LUA_MASKCALL | LUA_MASKRET | LUA_MASKLINE | LUA_MASKCOUNT;
  if (!script->owns_env || L == script->L) return false;
  if (lua_gethook(script->L) == holt__hooks_dispatch) return false;
  return lua_gethook(script->L) != NULL && lua_gethook(script->L) != on_hook &&
         lua_gethookmask(script->L) == all && lua_gethookcount(script->L) == 1;
}

/* Whether callbacks may run here: not while C code of ours called Lua in the middle of something. */
static bool may_turn(const struct holt_script *script) {
  return !script->is_closing && script->watch.calls == 0;
}

static bool has_urgent_work(struct holt__watch *watch, uint64_t before_ns) {
  HOLT_LIST_EACH(&watch->urgent, at, next) {
    if (HOLT_CONTAINER(at, struct holt_urgent, node)->deadline_ns < before_ns) return true;
  }
  return false;
}

static void on_abort_hook(lua_State *L, lua_Debug *debug) {
  if (debug->event != LUA_HOOKCOUNT) {
    holt__hooks_dispatch(L, debug);
    return;
  }
  struct holt_script *script = holt_script_of(L);
  struct holt_task *task = script->current;
  lua_Debug at;
  if (task == NULL || task->serial != script->watch.aborted) {
    holt__hooks_restore(L);
    return;
  }
  if (!may_turn(script) || !is_in_script(L, &at)) return;
  if (!task->is_overdue) holt__hooks_restore(L); /* After the first error the script may clean up. */
  task->is_overdue = true;
  holt_lua_raise(L, HOLT_ECANCELED, "%s:%d: this task was canceled", at.short_src, at.currentline);
}

void holt__watch_pass_abort(lua_State *failed, lua_State *resumer) {
  if (lua_gethook(failed) == on_abort_hook) holt__hooks_single_step(resumer, on_abort_hook);
}

struct abort_question {
  int ref;
  char where[128];
  bool is_due;
};

static void ask_abort(lua_State *L, void *arg) {
  struct abort_question *question = arg;
  lua_rawgeti(L, LUA_REGISTRYINDEX, question->ref);
  lua_pushstring(L, question->where);
  lua_call(L, 1, 1);
  question->is_due = lua_toboolean(L, -1);
}

static void abort_if_due(struct holt_script *script, lua_State *L) {
  if (script->watch.abort_ref == LUA_NOREF || script->current == NULL) return;
  struct abort_question question = {.ref = script->watch.abort_ref};
  find_where(L, question.where);
  ask(script, ask_abort, &question);
  if (!question.is_due) return;
  script->watch.aborted = script->current->serial;
  holt__hooks_single_step(L, on_abort_hook);
}

/* Returns false when nothing is left that could ever happen. */
static bool turn_loop(struct holt_script *script) {
  struct holt__watch *watch = &script->watch;
  uint64_t now_ns = holt_env_clock_ns(script->env), since_ns = watch->since_ns;
  if (since_ns < watch->turned_ns) since_ns = watch->turned_ns;
  uint64_t ran_ns = now_ns > since_ns ? now_ns - since_ns : 0;
  for (;;) {
    bool is_alive = holt_env_turn_held(script->env);
    watch->turned_ns = holt_env_clock_ns(script->env);
    if (watch->turned_ns >= now_ns + ran_ns || watch->why != NULL) return is_alive;
    if (!has_urgent_work(watch, now_ns + URGENT_TURNS * ran_ns)) return is_alive;
    nanosleep(&(struct timespec){.tv_nsec = 1000000}, NULL);
  }
}

static void call_ending(lua_State *L, void *arg) {
  struct holt__watch *watch = arg;
  lua_rawgeti(L, LUA_REGISTRYINDEX, watch->ending_ref);
  luaL_unref(L, LUA_REGISTRYINDEX, watch->ending_ref);
  watch->ending_ref = LUA_NOREF;
  lua_call(L, 0, 0);
}

static void tell_ending(struct holt_script *script) {
  if (script->watch.ending == NULL || script->watch.ending_ref == LUA_NOREF) return;
  ask(script, call_ending, &script->watch);
  holt_env_turn_held(script->env); /* This turn sends what the function has posted. */
}

static void on_hook(lua_State *L, lua_Debug *debug) {
  struct holt_script *script = holt_script_of(L);
  struct holt__watch *watch = &script->watch;
  bool is_inherited = watch->armed != L;
  lua_Hook foreign = is_inherited ? NULL : watch->before;
  int foreign_mask = watch->before_mask;
  if (script->sampler.due_ns != 0) holt__sampler_take(script, L);
  if (foreign == NULL && debug->event == LUA_HOOKRET) return;
  if (foreign != NULL && debug->event != LUA_HOOKLINE) {
    foreign(L, debug);
    return;
  }
  lua_State *running = watch->running;
  watch->running = NULL; /* The tick must not see a hook that is half set. */
  lua_sethook(L, foreign, foreign_mask, watch->before_count);
  watch->running = running;
  if (!is_inherited)
    holt__watch_look(script, L);
  else if (!watch->is_ticking)
    holt__watch_start(script);
  if (foreign != NULL && (foreign_mask & LUA_MASKLINE)) foreign(L, debug);
}

void holt__watch_look(struct holt_script *script, lua_State *L) {
  struct holt__watch *watch = &script->watch;
  lua_State *running = watch->running;
  watch->running = NULL; /* The tick shall not arm anything while we are here. */
  watch->armed = NULL;
  if (script->is_closing) {
    watch->running = running;
    return;
  }
  notice_run(script); /* The coroutine may have waited since it was armed. */
  uint64_t held_ns = holt_env_clock_ns(script->env) - watch->since_ns;
  bool is_alive = true;
  if (may_turn(script)) {
    watch->counts.turns++;
    holt__collector_adapt(&script->collector, L, script->memory.bytes);
    is_alive = turn_loop(script);
    tell_ending(script);
  }
  warn(script, L, held_ns);
  watch->running = L;
  bool is_idle =
      !is_alive && L == script->L && watch->why == NULL; /* plain Lua that computes: no node, no task */
  if (is_idle)
    stop(script);
  else if (!watch->is_ticking)
    holt__watch_start(script);
  uint64_t now_ns = holt_env_clock_ns(script->env);
  if (watch->why != NULL || watch->ending != NULL) interrupt(script, L, now_ns, held_ns);
  if (may_turn(script)) holt__inspect_held(script, L, held_ns);
  if (may_turn(script)) abort_if_due(script, L);
  if (may_turn(script)) enforce_limit(script->current, L, now_ns);
  if (is_host_interrupting(script, L)) {
    char where[128];
    watch->host_hook = lua_gethook(script->L); /* the report of this error runs there, and is not meant */
    lua_sethook(script->L, NULL, 0, 0);
    find_where(L, where);
    holt_lua_raise(L, HOLT_ECANCELED, "%s: ended by Ctrl-C because it held the loop", where);
  }
}

/* --- Everywhere else ------------------------------------------------------------------------------ */

void holt__watch_give_back(struct holt_script *script) {
  const int all = LUA_MASKCALL | LUA_MASKRET | LUA_MASKLINE | LUA_MASKCOUNT;
  lua_sethook(script->L, script->watch.host_hook, all, 1);
  script->watch.host_hook = NULL;
}

void holt__watch_start(struct holt_script *script) {
  struct holt__watch *watch = &script->watch;
  if (script->is_closing || script->env == NULL) return; /* without an env nothing is held up */
  if (watch->since_ns == 0) watch->since_ns = holt_env_clock_ns(script->env); /* no tick has seen a run yet */
  watch->is_ticking = true;
  holt_env_tick(script->env, script->sampler.is_on ? HOLT_SAMPLE_MS : watch->tick_ms, on_tick, script);
}

static void tell(lua_State *L, void *arg) {
  const struct holt__watch *watch = arg;
  lua_rawgeti(L, LUA_REGISTRYINDEX, watch->sink_ref);
  lua_pushstring(L, watch->where);
  lua_pushnumber(L, (lua_Number)watch->told_ns / 1e9);
  lua_call(L, 2, 0);
}

static bool run_source(struct holt_script *script, struct holt_script_source *source) {
  (void)source;
  struct holt_err err = {0};
  if (script->watch.sink_ref != LUA_NOREF && holt_lua_call(script, tell, &script->watch, &err) != 0)
    holt_log(HOLT_LOG_ERROR, "reporting a slow handler failed: %s", err.message);
  return false;
}

void holt__watch_over(struct holt_script *script) {
  struct holt__watch *watch = &script->watch;
  watch->is_hot = false;
  watch->told_ns = holt_env_clock_ns(script->env) - watch->since_ns;
  if (watch->told_ns > watch->counts.longest_ns) watch->counts.longest_ns = watch->told_ns;
  holt_source_ready(script, &watch->source);
}

void holt__watch_init(struct holt_script *script) {
  script->watch.sink_ref = script->watch.grace_ref = script->watch.abort_ref = LUA_NOREF;
  script->watch.ending_ref = LUA_NOREF;
  script->watch.tick_ms = TICK_MS;
  holt_list_init(&script->watch.urgent);
  holt_source_init(&script->watch.source, run_source);
}

void holt__watch_close(struct holt_script *script) {
  holt_sampler_reset(script, false);
  script->watch.running = NULL;
  stop(script);
  while (holt_list_shift(&script->watch.urgent) != NULL) continue; /* Its owners may outlive the script. */
}

void holt_urgent_begin(struct holt_script *script, struct holt_urgent *work, uint64_t deadline_ns) {
  work->deadline_ns = deadline_ns;
  if (!script->is_closing && holt_list_is_empty(&work->node))
    holt_list_push(&script->watch.urgent, &work->node);
}

void holt_watch_set(struct holt_script *script, uint64_t tick_ms, uint64_t limit_ms) {
  struct holt__watch *watch = &script->watch;
  watch->limit_ms = limit_ms;
  watch->tick_ms = tick_ms == 0 ? TICK_MS : tick_ms < TICK_MIN_MS ? TICK_MIN_MS : tick_ms;
  if (watch->running != NULL) holt__watch_start(script);
}

void holt_watch_excuse(struct holt_script *script) {
  script->watch.since_ns = holt_env_clock_ns(script->env);
}

bool holt_watch_limit(struct holt_script *script, uint64_t deadline_ms) {
  struct holt_task *task = script->current;
  if (task == NULL) return false;
  bool was_overdue = task->is_overdue;
  task->deadline_ms = deadline_ms;
  task->is_overdue = false;
  return was_overdue;
}

void holt_watch_on_slow(lua_State *L) {
  struct holt__watch *watch = &holt_script_of(L)->watch;
  luaL_unref(L, LUA_REGISTRYINDEX, watch->sink_ref);
  watch->sink_ref = luaL_ref(L, LUA_REGISTRYINDEX);
}

void holt_watch_abort_if(lua_State *L) {
  struct holt__watch *watch = &holt_script_of(L)->watch;
  luaL_unref(L, LUA_REGISTRYINDEX, watch->abort_ref);
  watch->abort_ref = luaL_ref(L, LUA_REGISTRYINDEX);
}

void holt_watch_counts(const struct holt_script *script, struct holt_watch_counts *out) {
  *out = script->watch.counts;
}

void holt_script_interrupt(struct holt_script *script, const char *why) {
  struct holt__watch *watch = &script->watch;
  uint64_t now_ns = holt_env_clock_ns(script->env);
  watch->why = why;
  if (why == NULL) {
    watch->asked = 0;
  } else if (watch->asked == 0) {
    watch->asked = 1;
    watch->asked_ns = watch->latest_ns = now_ns;
  } else if (now_ns - watch->latest_ns > ECHO_NS) {
    watch->asked++;
    watch->latest_ns = now_ns;
  }
}

void holt_script_end(struct holt_script *script, const char *why) {
  struct holt__watch *watch = &script->watch;
  uint64_t now_ns = holt_env_clock_ns(script->env);
  if (watch->ending == NULL) watch->end_ns = now_ns;
  watch->is_hurried = now_ns - watch->end_ns > ECHO_NS;
  watch->ending = why;
}

void holt_script_on_grace(lua_State *L) {
  struct holt__watch *watch = &holt_script_of(L)->watch;
  luaL_unref(L, LUA_REGISTRYINDEX, watch->grace_ref);
  watch->grace_ref = luaL_ref(L, LUA_REGISTRYINDEX);
}

void holt_script_on_ending(lua_State *L) {
  struct holt__watch *watch = &holt_script_of(L)->watch;
  luaL_unref(L, LUA_REGISTRYINDEX, watch->ending_ref);
  watch->ending_ref = luaL_ref(L, LUA_REGISTRYINDEX);
}

bool holt_script_was_interrupted(const struct holt_script *script) {
  return script->watch.was_interrupted;
}

bool holt_script_take_interruption(struct holt_script *script) {
  struct holt_task *task = script->current;
  if (task == NULL || !task->was_interrupted) return false;
  task->was_interrupted = false;
  return true;
}
