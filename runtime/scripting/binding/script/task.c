/* task.c - tasks, sleeping and gates for Lua.
 *
 * A task's results stay on the stack of its own coroutine until the handle is collected, so joining copies
 * and several may join. A task that raises while nobody joins it is reported to the error sink. If
 * that leaves it unhandled, it counts as a failure of the script until a task joins it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "env/daemon.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/script/determinism.h"
#include "scripting/binding/script/language.h"
#include "scripting/binding/script/task.h"
#include "scripting/script/hooks.h"

#define TASK_TYPE "holt.task"
#define GATE_TYPE "holt.gate"

/* One coroutine that waits for a moment, a task or a gate. */
struct waiter {
  struct holt_wait wait;
  struct holt_timer timer;
  struct holt_daemon daemon;
  struct holt_list node;
  void *of; /* the struct lua_task of a join */
  bool is_timed_out;
  bool goes_first; /* Its gate lets it run before all other tasks, also once it has timed out. */
};

static void waiter_free(struct waiter *waiter) {
  holt_timer_stop(&waiter->timer);
  if (waiter->daemon.timer != NULL) holt_daemon_stop(&waiter->daemon);
  holt_list_remove(&waiter->node);
  free(waiter);
}

static void waiter_cancel(struct holt_wait *wait) {
  waiter_free(HOLT_CONTAINER(wait, struct waiter, wait));
}

static void waiter_due(void *arg) {
  struct waiter *waiter = arg;
  waiter->is_timed_out = true;
  if (!waiter->goes_first) holt_list_remove(&waiter->node);
  holt_wait_wake(&waiter->wait);
}

/* How far the loop's time, taken once a turn, lies behind: a script may have computed since. Nobody wakes
 * early. */
static uint64_t lag_ms(struct holt_env *env) {
  uint64_t now_ms = (holt_env_clock_ns(env) + 999999) / 1000000;
  uint64_t loop_ms = holt_env_now_ms(env);
  return now_ms > loop_ms && now_ms - loop_ms < 3600000 ? now_ms - loop_ms : 0;
}

/* `delay_ms` UINT64_MAX: for ever. */
static struct waiter *waiter_new(lua_State *L, int (*finish)(lua_State *, struct holt_wait *),
                                 uint64_t delay_ms) {
  struct waiter *waiter = holt_alloc(sizeof *waiter);
  holt_list_init(&waiter->node);
  holt_wait_init(&waiter->wait, L, finish, waiter_cancel);
  struct holt_env *env = holt_script_env(waiter->wait.script);
  holt_timer_init(&waiter->timer, env, waiter_due, waiter);
  if (delay_ms != UINT64_MAX) holt_timer_start(&waiter->timer, delay_ms + lag_ms(env));
  return waiter;
}

const struct holt_task *holt__task_of_timer(const struct holt_timer *timer) {
  return timer->cb == waiter_due ? ((const struct waiter *)timer->arg)->wait.task : NULL;
}

static uint64_t check_timeout(lua_State *L, int index) {
  return lua_isnoneornil(L, index) ? UINT64_MAX : holt_lua_check_seconds(L, index);
}

static void wake_all(struct holt_list *waiters) {
  struct holt_list *node;
  while ((node = holt_list_shift(waiters)) != NULL) {
    struct waiter *waiter = HOLT_CONTAINER(node, struct waiter, node);
    if (waiter->goes_first)
      holt_wait_wake_first(&waiter->wait);
    else
      holt_wait_wake(&waiter->wait);
  }
}

/* --- sleep ---------------------------------------------------------------------------------------- */

static int sleep_finish(lua_State *L, struct holt_wait *wait) {
  (void)L;
  waiter_cancel(wait);
  return 0;
}

static int l_sleep(lua_State *L) {
  holt__surplus_options(L, 2, "holt.sleep");
  uint64_t delay_ms = holt_lua_check_seconds(L, 1);
  holt_wait_check(L);
  struct waiter *waiter = waiter_new(L, sleep_finish, delay_ms);
  return holt_wait_park(L, &waiter->wait);
}

/* chore(seconds, f): see holt_script_plan_chore */
static int l_chore(lua_State *L) {
  uint64_t delay_ms = holt_lua_check_seconds(L, 1);
  luaL_checktype(L, 2, LUA_TFUNCTION);
  lua_settop(L, 2);
  holt_script_plan_chore(L, delay_ms);
  return 0;
}

static int l_now(lua_State *L) {
  holt__surplus_options(L, 1, "holt.now");
  holt__note_read(L, "clock");
  uint64_t now_ns = holt_env_clock_ns(holt_script_env(holt_script_of(L)));
  lua_pushnumber(L, (lua_Number)now_ns / 1e9);
  return 1;
}

/* --- tasks ---------------------------------------------------------------------------------------- */

struct lua_task {
  struct holt_script *script;
  struct holt_task *task;
  struct holt_list joiners;
  bool has_handle; /* the userdata lives */
  bool has_ended;
  bool is_ok;
  bool is_cancel_asked;
  bool is_quiet;     /* a caller joins it: a failure is not reported */
  bool is_counted;   /* against max_tasks */
  bool is_public;    /* made by holt.go: a returned error is a failure, too */
  bool is_unhandled; /* its error counts as a failure of the script */
  int count;         /* results on the stack of `task` */
  char where[80];
};

static struct lua_task *check_task(lua_State *L) {
  struct lua_task **box = luaL_checkudata(L, 1, TASK_TYPE);
  luaL_argcheck(L, *box != NULL, 1, "the task has been garbage-collected");
  return *box;
}

/* The function and its arguments lie on the stack already. */
static int task_push(lua_State *L, void *arg) {
  (void)arg;
  return lua_gettop(L) - 2;
}

static void tell_failure(struct lua_task *self, lua_State *co) {
  bool is_joined = self->is_quiet || !holt_list_is_empty(&self->joiners);
  if (!self->is_ok && is_joined)
    holt_script_note_joined(self->script, co, self->where);
  else if (!self->is_ok)
    self->is_unhandled = holt_script_report(self->script, co, self->where, LUA_NOREF);
  else if (!is_joined && self->is_public && holt_lua_has_failed(co, self->count))
    holt_script_log_failure(self->script, co, self->count, self->where);
  if (self->is_unhandled) holt_script_count_failure(self->script);
}

static void task_ended(void *arg, struct holt_task *task, lua_State *co, bool ok, int count) {
  struct lua_task *self = arg;
  self->is_ok = ok;
  self->count = count;
  if (self->is_counted) holt_limit_give(holt_script_tasks(self->script));
  if (!self->is_cancel_asked) tell_failure(self, co); /* the handle may be collected meanwhile */
  self->has_ended = true;
  wake_all(&self->joiners);
  if (self->has_handle)
    holt_task_keep(task);
  else
    free(self);
}

static const struct holt_job task_job = {.push = task_push, .ended = task_ended};
/* The tasks of a transport carry the events for which an exit waits, and so may any task that they start. */
static const struct holt_job transport_job = {.push = task_push, .ended = task_ended, .is_lasting = true};

static const struct holt_job *job_of_new_task(struct holt_script *script) {
  const struct holt_task *parent = holt_task_current(script);
  if (parent != NULL && holt_task_job(parent) == &transport_job) return &transport_job;
  return holt_script_starts_lasting(script) ? &transport_job : &task_job;
}

const char *holt__task_where(const struct holt_task *task) {
  if (holt_task_job(task)->push != task_push) return NULL;
  const struct lua_task *self = holt_task_arg(task);
  return self->where;
}

static int l_task_gc(lua_State *L) {
  struct lua_task **box = luaL_checkudata(L, 1, TASK_TYPE);
  struct lua_task *self = *box;
  *box = NULL;
  if (self == NULL) return 0;
  self->has_handle = false;
  if (!self->has_ended) return 0; /* freed when it ends */
  if (self->task != NULL) holt_task_release(self->task);
  free(self);
  return 0;
}

/* Remember where the function at `index` stands, for messages. */
static void set_where(lua_State *L, struct lua_task *self, const char *kind, int index) {
  lua_Debug debug;
  lua_pushvalue(L, index);
  lua_getinfo(L, ">S", &debug);
  snprintf(self->where, sizeof self->where, "%s at %s:%d", kind, debug.short_src, debug.linedefined);
}

enum manner { PUBLIC /* and loud */, LOUD, QUIET, UNCOUNTED /* and quiet */ };

/* Give `self` a coroutine, and move the function and its arguments there: the top `count` values. */
static void launch(lua_State *L, struct lua_task *self, int count) {
  struct holt_script *script = self->script;
  self->has_ended = true; /* until it has a coroutine */
  holt_list_init(&self->joiners);
  self->task = holt_task_new(script, job_of_new_task(script), self);
  if (self->task == NULL) {
    if (!self->has_handle) free(self);
    luaL_error(L, "not enough memory for one more task");
    return;
  }
  self->has_ended = false;
  if (self->is_counted) holt_script_tasks(script)->used++;
  lua_State *co = holt_task_stack(self->task);
  if (!lua_checkstack(co, count + 4)) {
    self->is_cancel_asked = true;
    holt_task_cancel(self->task);
    luaL_error(L, "too many arguments for a task");
    return;
  }
  lua_xmove(L, co, count);
}

static int start(lua_State *L, enum manner manner) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  int count = lua_gettop(L);
  struct lua_task **box = lua_newuserdatauv(L, sizeof(void *), 0);
  *box = NULL;
  luaL_setmetatable(L, TASK_TYPE);
  lua_insert(L, 1);

  struct lua_task *self = holt_alloc(sizeof *self);
  *box = self;
  self->script = holt_script_of(L);
  self->has_handle = true;
  self->is_public = manner == PUBLIC;
  self->is_quiet = manner == QUIET || manner == UNCOUNTED;
  self->is_counted = manner != UNCOUNTED;
  set_where(L, self, "task", 2);
  launch(L, self, count);
  return 1;
}

/* go_detached(named, f, ...): as `go`, without a handle, which would keep the coroutine out of the pool until
 * it is collected. In messages the task has the place of the function `named`. */
static int l_go_detached(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  luaL_checktype(L, 2, LUA_TFUNCTION);
  struct lua_task *self = holt_alloc(sizeof *self);
  self->script = holt_script_of(L);
  self->is_counted = true;
  set_where(L, self, "task", 1);
  launch(L, self, lua_gettop(L) - 1);
  return 0;
}

/* name_task(task, kind, f): in messages the task is "KIND at the place of f" */
static int l_name_task(lua_State *L) {
  struct lua_task *self = check_task(L);
  const char *kind = luaL_checkstring(L, 2);
  luaL_checktype(L, 3, LUA_TFUNCTION);
  set_where(L, self, kind, 3);
  lua_settop(L, 1);
  return 1;
}

/* Raise `limit` unless `count` more tasks may begin. */
static void check_room(lua_State *L, const char *what, uint64_t count) {
  struct holt_limit *tasks = holt_script_tasks(holt_script_of(L));
  if (tasks->used + count <= tasks->max) return;
  tasks->reached++;
  holt_lua_raise(
      L, HOLT_ELIMIT,
      "%s: %llu tasks and timers of this script have not ended, and there may be %llu; wait for some of "
      "them first, or raise the option max_tasks",
      what, (unsigned long long)tasks->used, (unsigned long long)tasks->max);
}

/* task_room(what, count): raises `limit` */
static int l_task_room(lua_State *L) {
  check_room(L, luaL_checkstring(L, 1), (uint64_t)luaL_checkinteger(L, 2));
  return 0;
}

/* holt.go. The runtime's own modules call `go`, which no limit of the script keeps from working. */
static int l_go_within(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  check_room(L, "holt.go", 1);
  return start(L, PUBLIC);
}

/* as_transport(f, ...) -> as pcall. The tasks that `f` starts are those of a transport. `f` cannot wait. */
static int l_as_transport(lua_State *L) {
  struct holt_script *script = holt_script_of(L);
  luaL_checktype(L, 1, LUA_TFUNCTION);
  bool former = holt_script_set_starts_lasting(script, true);
  int status = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0);
  holt_script_set_starts_lasting(script, former);
  luaL_checkstack(L, 1, NULL);
  lua_pushboolean(L, status == LUA_OK);
  lua_insert(L, 1);
  return lua_gettop(L);
}

static int l_go(lua_State *L) {
  return start(L, LOUD);
}
static int l_go_quiet(lua_State *L) {
  return start(L, QUIET);
}
static int l_go_uncounted(lua_State *L) {
  return start(L, UNCOUNTED);
}

/* Push the error table of a failed task. */
static void push_failure(lua_State *L, const struct lua_task *self) {
  lua_State *co = holt_task_stack(self->task);
  if (lua_isnil(co, -1)) {
    struct holt_err err = {.code = HOLT_ECANCELED, .message = "this task was canceled before it began"};
    holt_lua_push_err(L, &err);
    return;
  }
  luaL_checkstack(L, 6, NULL);
  lua_checkstack(co, 1);
  lua_pushvalue(co, -1);
  lua_xmove(co, L, 1);
  int failure = lua_gettop(L);
  if (lua_istable(L, failure)) {
    lua_getfield(L, failure, "value");
    if (lua_istable(L, -1) && lua_getfield(L, -1, "code") == LUA_TSTRING) { /* an error table: as it is */
      lua_pop(L, 1);
      if (!lua_getmetatable(L, -1))
        holt_lua_mark_err(L);
      else
        lua_pop(L, 1);
      if (lua_getfield(L, -1, "traceback") == LUA_TNIL && luaL_getmetafield(L, -2, "__name") != LUA_TNIL) {
        lua_pop(L, 1);
        lua_getfield(L, failure, "traceback");
        lua_setfield(L, -3, "traceback");
      }
      lua_settop(L, failure + 1);
      lua_remove(L, failure);
      return;
    }
    lua_settop(L, failure + 1);
  } else {
    lua_pushvalue(L, failure);
  }
  struct holt_err err = {.code = HOLT_ESCRIPT};
  holt_lua_push_text(L, failure + 1);
  snprintf(err.message, sizeof err.message, "%s", lua_tostring(L, -1));
  holt_lua_push_err(L, &err);
  lua_pushvalue(L, failure + 1);
  if (lua_isstring(L, -1)) /* the message says it already */
    lua_pop(L, 1);
  else
    lua_setfield(L, -2, "cause");
  if (lua_istable(L, failure)) {
    lua_getfield(L, failure, "traceback");
    lua_setfield(L, -2, "traceback");
  }
  lua_replace(L, failure);
  lua_settop(L, failure);
}

static int push_outcome(lua_State *L, struct lua_task *self) {
  if (self->is_unhandled) {
    self->is_unhandled = false;
    holt_script_uncount_failure(self->script);
  }
  if (!self->is_ok) {
    lua_pushnil(L);
    push_failure(L, self);
    return 2;
  }
  lua_State *co = holt_task_stack(self->task);
  luaL_checkstack(L, self->count + 1, "too many results");
  if (!lua_checkstack(co, 1)) return luaL_error(L, "not enough memory");
  lua_pushboolean(L, 1);
  int top = lua_gettop(co);
  for (int i = top - self->count + 1; i <= top; i++) {
    lua_pushvalue(co, i);
    lua_xmove(co, L, 1);
  }
  return self->count + 1;
}

static int join_finish(lua_State *L, struct holt_wait *wait) {
  struct waiter *waiter = HOLT_CONTAINER(wait, struct waiter, wait);
  struct lua_task *self = waiter->of; /* its handle lies on this coroutine's stack */
  waiter_free(waiter);
  if (self->has_ended) return push_outcome(L, self);
  struct holt_err err;
  holt_err_set(&err, HOLT_ETIMEOUT, "%s has not ended in time", self->where);
  return holt_lua_fail(L, &err);
}

static int l_task_join(lua_State *L) {
  struct lua_task *self = check_task(L);
  uint64_t timeout_ms = holt_lua_opt_timeout(L, 2, "task:join", UINT64_MAX);
  if (self->has_ended) return push_outcome(L, self);
  if (holt_task_current(self->script) == self->task)
    return luaL_argerror(L, 1, "a task cannot join itself: it would wait for ever");
  holt_wait_check(L);
  struct waiter *waiter = waiter_new(L, join_finish, timeout_ms);
  waiter->of = self;
  holt_list_push(&self->joiners, &waiter->node);
  return holt_wait_park(L, &waiter->wait);
}

static int cancel_by(lua_State *L, void (*cancel)(struct holt_task *)) {
  struct lua_task *self = check_task(L);
  bool could = !self->has_ended;
  if (could) {
    self->is_cancel_asked = true;
    if (!self->is_public) holt_task_expect_cancel(self->task);
    cancel(self->task);
  }
  lua_pushboolean(L, could);
  return 1;
}

static int l_task_cancel(lua_State *L) {
  return cancel_by(L, holt_task_cancel);
}

/* `__close` is l_task_cancel itself, because its second argument is an error. */
static int l_task_cancel_method(lua_State *L) {
  holt__surplus_options(L, 2, "task:cancel");
  return l_task_cancel(L);
}

struct holt_task *holt__check_live_task(lua_State *L) {
  const struct lua_task *self = check_task(L);
  return self->has_ended ? NULL : self->task;
}

/* force_cancel(task): see holt_task_force_cancel */
static int l_force_cancel(lua_State *L) {
  return cancel_by(L, holt_task_force_cancel);
}

static int l_task_status(lua_State *L) {
  holt__surplus_options(L, 2, "task:status");
  struct lua_task *self = check_task(L);
  const char *status = "running";
  if (self->has_ended) {
    status = "done";
    if (!self->is_ok) {
      push_failure(L, self);
      lua_getfield(L, -1, "code");
      bool is_canceled = lua_type(L, -1) == LUA_TSTRING && strcmp(lua_tostring(L, -1), "canceled") == 0;
      status = is_canceled && self->is_cancel_asked ? "canceled" : "failed";
    }
  } else if (holt_task_state(self->task) == HOLT_TASK_NEW) {
    status = "new";
  } else if (holt_task_state(self->task) == HOLT_TASK_PARKED) {
    status = "waiting";
  }
  lua_pushstring(L, status);
  return 1;
}

static int l_task_tostring(lua_State *L) {
  lua_pushfstring(L, "holt.task (%s)", check_task(L)->where);
  return 1;
}

/* error_text(value) -> a readable text for a raised value */
static int l_error_text(lua_State *L) {
  luaL_checkany(L, 1);
  holt_lua_push_text(L, 1);
  return 1;
}

/* Something that tells the running task from all others; nil on the main thread. */
static int l_current(lua_State *L) {
  struct holt_task *task = holt_task_current(holt_script_of(L));
  if (task == NULL)
    lua_pushnil(L);
  else
    lua_pushlightuserdata(L, task);
  return 1;
}

/* Whether the caller runs in a coroutine that the script has made itself. */
static int l_is_in_coroutine(lua_State *L) {
  struct holt_script *script = holt_script_of(L);
  struct holt_task *task = holt_task_current(script);
  lua_pushboolean(L, L != (task == NULL ? holt_script_state(script) : holt_task_stack(task)));
  return 1;
}

/* task_thread() -> the outermost coroutine of the running task, or the main thread */
static int l_task_thread(lua_State *L) {
  struct holt_script *script = holt_script_of(L);
  struct holt_task *task = holt_task_current(script);
  lua_State *thread = task == NULL ? holt_script_state(script) : holt_task_stack(task);
  if (!lua_checkstack(thread, 1)) return luaL_error(L, "not enough memory");
  lua_pushthread(thread);
  lua_xmove(thread, L, 1);
  return 1;
}

static int l_can_wait(lua_State *L) {
  lua_pushboolean(L, holt_wait_is_possible(L));
  return 1;
}

/* call(f, ...) -> what `f` returns; `f` may wait */
static int l_call(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  lua_callk(L, lua_gettop(L) - 1, LUA_MULTRET, 0, holt__all_results);
  return lua_gettop(L);
}

/* raise_if_canceled(): a pending cancel of the running task is raised now, and not at its next wait. */
static int l_raise_if_canceled(lua_State *L) {
  if (holt_wait_is_canceled(L)) holt_wait_check(L);
  return 0;
}

/* is_cancel_pending() -> whether the running task's next wait raises a cancel */
static int l_is_cancel_pending(lua_State *L) {
  lua_pushboolean(L, holt_wait_is_canceled(L));
  return 1;
}

/* cancel_at_next_wait(observer): see holt_wait_cancel_next */
static int l_cancel_at_next_wait(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  luaL_argcheck(L, holt_task_current(holt_script_of(L)) != NULL, 1, "no task is running");
  lua_settop(L, 1);
  holt_wait_cancel_next(L);
  return 0;
}

/* has_waited() -> whether the running task has ever been suspended */
static int l_has_waited(lua_State *L) {
  const struct holt_task *task = holt_task_current(holt_script_of(L));
  lua_pushboolean(L, task != NULL && holt_task_has_parked(task));
  return 1;
}

/* before_take(): see holt_wait_check_take */
static int l_before_take(lua_State *L) {
  holt_wait_check_take(L);
  return 0;
}

/* has_undelivered_cancel(): see holt_script_has_undelivered_cancel */
static int l_has_undelivered_cancel(lua_State *L) {
  lua_pushboolean(L, holt_script_has_undelivered_cancel(holt_script_of(L)));
  return 1;
}

static int l_cancel_by_serial(lua_State *L) {
  uint64_t serial = (uint64_t)lua_tointeger(L, lua_upvalueindex(1));
  lua_pushboolean(L, holt_task_cancel_by_serial(holt_script_of(L), serial));
  return 1;
}

/* canceler() -> a function that cancels the task which called canceler, of any kind: true | false, the task
 * has ended. nil on the main thread. */
static int l_canceler(lua_State *L) {
  struct holt_task *task = holt_task_current(holt_script_of(L));
  if (task == NULL) return 0;
  lua_pushinteger(L, (lua_Integer)holt_task_serial(task));
  lua_pushcclosure(L, l_cancel_by_serial, 1);
  return 1;
}

static int l_is_live(lua_State *L) {
  uint64_t serial = (uint64_t)lua_tointeger(L, lua_upvalueindex(1));
  lua_pushboolean(L, holt_task_is_live(holt_script_of(L), serial));
  return 1;
}

/* lifetime() -> a function that tells whether the task which called lifetime has not ended. nil on the main
 * thread. */
static int l_lifetime(lua_State *L) {
  struct holt_task *task = holt_task_current(holt_script_of(L));
  if (task == NULL) return 0;
  lua_pushinteger(L, (lua_Integer)holt_task_serial(task));
  lua_pushcclosure(L, l_is_live, 1);
  return 1;
}

/* limit_run(deadline | nil) -> whether the former deadline has raised its error: see holt_watch_limit */
static int l_limit_run(lua_State *L) {
  uint64_t deadline_ms = lua_isnoneornil(L, 1) ? 0 : holt_lua_check_seconds(L, 1);
  lua_pushboolean(L, holt_watch_limit(holt_script_of(L), deadline_ms));
  return 1;
}

/* abort_if(f): see holt_watch_abort_if */
static int l_abort_if(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  lua_settop(L, 1);
  holt_watch_abort_if(L);
  return 0;
}

static int l_mark_top_level(lua_State *L) {
  holt_hooks_mark_top_level(holt_script_of(L));
  return 0;
}

static int l_task_count(lua_State *L) {
  lua_pushinteger(L, (lua_Integer)holt_script_task_count(holt_script_of(L)));
  return 1;
}

/* --- gates: wait until somebody opens ------------------------------------------------------------- */

struct lua_gate {
  struct holt_list waiters;
  bool is_open;
};

struct lua_gate *holt__check_gate(lua_State *L, int index) {
  return luaL_checkudata(L, index, GATE_TYPE);
}

void holt__lua_gate_open(struct lua_gate *gate) {
  gate->is_open = true;
  wake_all(&gate->waiters);
}

static int l_gate(lua_State *L) {
  struct lua_gate *gate = lua_newuserdatauv(L, sizeof *gate, 0);
  holt_list_init(&gate->waiters);
  gate->is_open = false;
  luaL_setmetatable(L, GATE_TYPE);
  return 1;
}

static int gate_finish(lua_State *L, struct holt_wait *wait) {
  bool is_timed_out = HOLT_CONTAINER(wait, struct waiter, wait)->is_timed_out;
  waiter_cancel(wait);
  if (is_timed_out) return holt_lua_fail_code(L, HOLT_ETIMEOUT);
  lua_pushboolean(L, 1);
  return 1;
}

static int wait_at_gate(lua_State *L, bool goes_first) {
  struct lua_gate *gate = holt__check_gate(L, 1);
  uint64_t timeout_ms = check_timeout(L, 2);
  if (gate->is_open) {
    lua_pushboolean(L, 1);
    return 1;
  }
  holt_wait_check(L);
  struct waiter *waiter = waiter_new(L, gate_finish, timeout_ms);
  waiter->goes_first = goes_first;
  holt_list_push(&gate->waiters, &waiter->node);
  return holt_wait_park(L, &waiter->wait);
}

static int l_gate_wait(lua_State *L) {
  return wait_at_gate(L, false);
}

/* wait_first(gate, timeout?): as gate:wait; when the gate opens, the caller is the next task to run. */
static int l_wait_first(lua_State *L) {
  return wait_at_gate(L, true);
}

static int doze_finish(lua_State *L, struct holt_wait *wait) {
  bool is_timed_out = HOLT_CONTAINER(wait, struct waiter, wait)->is_timed_out;
  waiter_cancel(wait);
  lua_pushboolean(L, !is_timed_out);
  return 1;
}

/* doze(period, limit, gate?, goes_first?) -> whether the gate has ended it: one round of a wait of `limit`
 * seconds. A simulation may skip the other rounds. See wait_first for `goes_first`. */
static int l_doze(lua_State *L) {
  uint64_t period_ms = holt_lua_check_seconds(L, 1), limit_ms = holt_lua_check_seconds(L, 2);
  struct lua_gate *gate = lua_isnoneornil(L, 3) ? NULL : holt__check_gate(L, 3);
  if (gate != NULL && gate->is_open) {
    lua_pushboolean(L, 1);
    return 1;
  }
  if (period_ms > limit_ms) period_ms = limit_ms;
  holt_wait_check(L);
  struct waiter *waiter = waiter_new(L, doze_finish, period_ms);
  waiter->timer.slack_ms = limit_ms - period_ms;
  waiter->goes_first = lua_toboolean(L, 4);
  if (gate != NULL) holt_list_push(&gate->waiters, &waiter->node);
  return holt_wait_park(L, &waiter->wait);
}

/* rest() -> seconds, see holt_env_rest_ms */
static int l_rest(lua_State *L) {
  lua_pushnumber(L, (double)holt_env_rest_ms(holt_script_env(holt_script_of(L))) / 1000);
  return 1;
}

/* wait_as_daemon(gate, seconds) -> whether the gate has ended the wait. It does not keep the process alive.
 */
static int l_wait_as_daemon(lua_State *L) {
  struct lua_gate *gate = holt__check_gate(L, 1);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 2);
  holt_wait_check(L);
  if (gate->is_open) {
    lua_pushboolean(L, true);
    return 1;
  }
  struct waiter *waiter = waiter_new(L, doze_finish, timeout_ms);
  holt_daemon_start(&waiter->daemon, &waiter->timer);
  holt_list_push(&gate->waiters, &waiter->node);
  return holt_wait_park(L, &waiter->wait);
}

struct step_waiter {
  struct holt_wait wait;
  struct holt_timer timer;
  struct holt_task_observer observer;
};

static void step_waiter_free(struct holt_wait *wait) {
  struct step_waiter *waiter = HOLT_CONTAINER(wait, struct step_waiter, wait);
  holt_timer_stop(&waiter->timer);
  holt_list_remove(&waiter->observer.node);
  free(waiter);
}

static int step_finish(lua_State *L, struct holt_wait *wait) {
  (void)L;
  step_waiter_free(wait);
  return 0;
}

static void step_due(void *wait) {
  holt_wait_wake(wait);
}

/* await_step(task | nil, seconds): wait until that task has run again, or the time is over. */
static int l_await_step(lua_State *L) {
  luaL_argexpected(L, lua_isnil(L, 1) || lua_islightuserdata(L, 1), 1, "task");
  uint64_t timeout_ms = holt_lua_check_seconds(L, 2);
  holt_wait_check(L);
  struct holt_script *script = holt_script_of(L);
  struct holt_env *env = holt_script_env(script);
  struct step_waiter *waiter = holt_alloc(sizeof *waiter);
  holt_wait_init(&waiter->wait, L, step_finish, step_waiter_free);
  holt_timer_init(&waiter->timer, env, step_due, &waiter->wait);
  if (timeout_ms != UINT64_MAX) holt_timer_start(&waiter->timer, timeout_ms + lag_ms(env));
  waiter->observer = (struct holt_task_observer){.task = lua_touserdata(L, 1), .wait = &waiter->wait};
  holt_list_init(&waiter->observer.node);
  holt_task_observe(script, &waiter->observer);
  return holt_wait_park(L, &waiter->wait);
}

static int l_gate_open(lua_State *L) {
  holt__lua_gate_open(holt__check_gate(L, 1));
  return 0;
}

/* gate_wake(gate): let the task through that has waited longest; the gate stays as it is */
static int l_gate_wake(lua_State *L) {
  struct lua_gate *gate = holt__check_gate(L, 1);
  struct holt_list *node = holt_list_shift(&gate->waiters);
  if (node != NULL) holt_wait_wake(&HOLT_CONTAINER(node, struct waiter, node)->wait);
  return 0;
}

static int l_gate_shut(lua_State *L) {
  struct lua_gate *gate = holt__check_gate(L, 1);
  gate->is_open = false;
  return 0;
}

/* Whoever waits has the gate on its stack, so at the end of the state there may be waiters left: let them go.
 */
static int l_gate_gc(lua_State *L) {
  struct lua_gate *gate = holt__check_gate(L, 1);
  while (holt_list_shift(&gate->waiters) != NULL) {
  }
  return 0;
}

/* -------------------------------------------------------------------------------------------------- */

static const luaL_Reg task_methods[] = {
    {"join", l_task_join}, {"cancel", l_task_cancel_method}, {"status", l_task_status}, {NULL, NULL}};
static const luaL_Reg gate_methods[] = {
    {"wait", l_gate_wait}, {"open", l_gate_open}, {"shut", l_gate_shut}, {NULL, NULL}};

static void new_type(lua_State *L, const char *name, const luaL_Reg *methods, lua_CFunction gc) {
  if (luaL_newmetatable(L, name)) {
    lua_newtable(L);
    luaL_setfuncs(L, methods, 0);
    lua_setfield(L, -2, "__index");
    holt__set_function(L, "__gc", gc);
  }
  lua_pop(L, 1);
}

void holt_binding_tasks(lua_State *L) {
  static const luaL_Reg functions[] = {{"sleep", l_sleep},
                                       {"doze", l_doze},
                                       {"rest", l_rest},
                                       {"wait_as_daemon", l_wait_as_daemon},
                                       {"await_step", l_await_step},
                                       {"now", l_now},
                                       {"chore", l_chore},
                                       {"go", l_go},
                                       {"go_quiet", l_go_quiet},
                                       {"go_detached", l_go_detached},
                                       {"as_transport", l_as_transport},
                                       {"go_within", l_go_within},
                                       {"task_room", l_task_room},
                                       {"name_task", l_name_task},
                                       {"current", l_current},
                                       {"call", l_call},
                                       {"is_in_coroutine", l_is_in_coroutine},
                                       {"can_wait", l_can_wait},
                                       {"canceler", l_canceler},
                                       {"raise_if_canceled", l_raise_if_canceled},
                                       {"is_cancel_pending", l_is_cancel_pending},
                                       {"force_cancel", l_force_cancel},
                                       {"before_take", l_before_take},
                                       {"task_thread", l_task_thread},
                                       {"has_waited", l_has_waited},
                                       {"cancel_at_next_wait", l_cancel_at_next_wait},
                                       {"has_undelivered_cancel", l_has_undelivered_cancel},
                                       {"wait_first", l_wait_first},
                                       {"lifetime", l_lifetime},
                                       {"limit_run", l_limit_run},
                                       {"abort_if", l_abort_if},
                                       {"mark_top_level", l_mark_top_level},
                                       {"gate", l_gate},
                                       {"gate_wake", l_gate_wake},
                                       {"error_text", l_error_text},
                                       {"task_count", l_task_count},
                                       {"go_uncounted", l_go_uncounted},
                                       {NULL, NULL}};
  new_type(L, TASK_TYPE, task_methods, l_task_gc);
  luaL_getmetatable(L, TASK_TYPE);
  holt__set_function(L, "__tostring", l_task_tostring);
  holt__set_function(L, "__close", l_task_cancel);
  lua_pop(L, 1);
  new_type(L, GATE_TYPE, gate_methods, l_gate_gc);
  luaL_setfuncs(L, functions, 0);
}
