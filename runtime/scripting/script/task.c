/* task.c - coroutines from a pool, and the order in which they run.
 *
 * - holt_task_new takes an idle coroutine (or makes one) and queues it; holt_task_run runs it at once.
 * - A step resumes the coroutine. It ends (its results go to `ended`, the coroutine back to the pool), parks
 * (its wait keeps it until woken), or yields by itself (it goes on with the next run, after the others).
 * - A body that returns at once may be followed by the job's `next` task, within the same step.
 * - A body that raises ends with a failure value; the coroutine is as good as new, for the body runs in a
 * pcall.
 * - An error outside that pcall (memory, a hook): `ended` gets the plain message, the coroutine is dropped.
 */
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "scripting/script/script_impl.h"

#define POOL_MAX 256 /* idle coroutines kept */

static void begin(struct holt_task *task) {
  struct holt_script *script = task->script;
  if (script->hooks.is_used)
    holt__hooks_begin(task);
  else
    lua_sethook(task->co, NULL, 0, 0); /* The watchdog or a C module may have left one. */
  task->serial = ++script->task_serial;
  task->began_ms = holt_env_now_ms(script->env);
  task->is_cancel_pending = false;
  task->is_cancel_forced = false;
  task->expects_cancel = false;
  task->deadline_ms = 0;
  task->reply_by_ms = 0;
  task->is_overdue = false;
  task->was_interrupted = false;
  task->records.last_id = 0;
  holt_list_push(&script->live, &task->live);
}

/* From within the coroutine: the task has ended, and the job's next task takes its place. */
static void renew(struct holt_task *task) {
  if (!holt__record_end_quickly(&task->records)) holt__record_end(task);
  holt__watch_leave(task->script, task->outer);
  holt_list_remove(&task->live);
  begin(task);
  holt__watch_enter(task->script, task->co);
}

static int body_end(lua_State *L, int status, lua_KContext context) {
  struct holt_task *task = (struct holt_task *)context;
  if (status == LUA_OK || status == LUA_YIELD) return lua_gettop(L) - 1;
  task->has_failed = true;
  return 1;
}

/* False: the results are `nil, err`, and stay for `ended`. */
static inline bool drop_results(lua_State *L) {
  int count = lua_gettop(L) - 1;
  if (count == 0) return true;
  if (holt_lua_has_failed(L, count)) return false;
  lua_settop(L, 1);
  return true;
}

/* What every coroutine of the pool runs: [1] is the message handler, then what was given on its stack. */
static int l_body(lua_State *L) {
  struct holt_script *script = holt_script_of(L);
  struct holt_task *task = script->current;
  if (script->is_halted && !holt__is_lasting(task)) return lua_yield(L, 0); /* It stays parked. */
  lua_pushcfunction(L, holt__failure);
  if (lua_gettop(L) > 1) lua_insert(L, 1);
  const struct holt_job *job = task->job;
  for (;; renew(task)) {
    int count = job->push(L, task->arg);
    int status = lua_pcallk(L, count, LUA_MULTRET, 1, (lua_KContext)task, body_end);
    if (status != LUA_OK || job->next == NULL || !drop_results(L) || !job->next(task->arg))
      return body_end(L, status, (lua_KContext)task);
  }
}

/* --- The pool ------------------------------------------------------------------------------------- */

#define COROUTINES "holt.coroutines" /* in the registry: the tasks' coroutines, as weak keys */

static int l_new_coroutine(lua_State *L) {
  struct holt_task *task = lua_touserdata(L, 1);
  if (!luaL_getsubtable(L, LUA_REGISTRYINDEX, COROUTINES)) {
    lua_createtable(L, 0, 1);
    lua_pushliteral(L, "k");
    lua_setfield(L, -2, "__mode");
    lua_setmetatable(L, -2);
  }
  task->co = lua_newthread(L);
  lua_pushvalue(L, -1);
  lua_pushboolean(L, 1);
  lua_rawset(L, -4);
  task->ref = luaL_ref(L, LUA_REGISTRYINDEX);
  return 0;
}

bool holt__is_task_coroutine(lua_State *L, int index) {
  index = lua_absindex(L, index);
  if (lua_getfield(L, LUA_REGISTRYINDEX, COROUTINES) != LUA_TTABLE) {
    lua_pop(L, 1);
    return false;
  }
  lua_pushvalue(L, index);
  bool is_ours = lua_rawget(L, -2) != LUA_TNIL;
  lua_pop(L, 2);
  return is_ours;
}

static struct holt_task *make(struct holt_script *script) {
  struct holt_task *task = holt_alloc(sizeof *task);
  task->script = script;
  task->ref = LUA_NOREF;
  holt_list_init(&task->ready);
  holt_list_init(&task->live);
  if (!lua_checkstack(script->L, 4)) goto failed;
  lua_pushcfunction(script->L, l_new_coroutine);
  lua_pushlightuserdata(script->L, task);
  if (lua_pcall(script->L, 1, 0, 0) == LUA_OK) return task;
  lua_pop(script->L, 1);
failed:
  free(task);
  return NULL;
}

static struct holt_task *take(struct holt_script *script, const struct holt_job *job, void *arg) {
  struct holt_task *task = script->pool;
  if (task != NULL) {
    script->pool = task->pooled;
    script->pool_count--;
  } else {
    task = make(script);
    if (task == NULL) return NULL;
  }
  task->job = job;
  task->arg = arg;
  task->wait = NULL;
  task->state = HOLT_TASK_NEW;
  task->has_parked = false;
  task->has_failed = false;
  task->is_kept = false;
  begin(task);
  script->live_count++;
  return task;
}

static void destroy(struct holt_task *task) {
  luaL_unref(task->script->L, LUA_REGISTRYINDEX, task->ref);
  free(task);
}

static void give_back(struct holt_task *task) {
  struct holt_script *script = task->script;
  bool has_room = !script->is_closing && script->pool_count < POOL_MAX;
  if (task->was_reset || !has_room) {
    destroy(task);
    return;
  }
  lua_settop(task->co, 0);
  task->pooled = script->pool;
  script->pool = task;
  script->pool_count++;
}

void holt_task_keep(struct holt_task *task) {
  task->is_kept = true;
}

void holt_task_release(struct holt_task *task) {
  HOLT_ASSERT(task->is_kept);
  task->is_kept = false;
  give_back(task);
}

/* --- Steps ---------------------------------------------------------------------------------------- */

static void end(struct holt_task *task, bool ok, int count) {
  struct holt_script *script = task->script;
  task->state = HOLT_TASK_ENDED;
  holt_list_remove(&task->live);
  script->live_count--;
  holt__record_end(task);
  script->meter.ended_id = task->records.last_id;
  const struct holt_task *outer = script->ending;
  script->ending = task;
  task->job->ended(task->arg, task, task->co, ok, count);
  script->ending = outer;
  if (!task->is_kept) give_back(task);
}

/* If the error came from a hook, Lua never calls a hook of this coroutine again, not even the watchdog's. */
static void reset(struct holt_task *task) {
  struct holt_script *script = task->script;
  task->was_reset = true;
  script->no_block++; /* closing its variables cannot wait */
  lua_resetthread(task->co);
  script->no_block--;
}

static int l_plain_failure(lua_State *L) {
  lua_createtable(L, 0, 2);
  lua_pushvalue(L, 1);
  lua_setfield(L, -2, "value");
  lua_pushliteral(L, "");
  lua_setfield(L, -2, "traceback");
  return 1;
}

/* What was raised before the body ran, or for want of memory, lies on top: make it look like a body's
 * failure. */
static void wrap_failure(lua_State *co) {
  if (!lua_checkstack(co, 6)) return;
  lua_pushcfunction(co, l_plain_failure);
  lua_insert(co, -2);
  lua_pcall(co, 1, 1, 0); /* without memory the message takes its place */
}

/* Returns the state it is in afterwards; once it has ended, `task` may be gone. */
static enum holt_task_state step(struct holt_task *task) {
  struct holt_script *script = task->script;
  struct holt_task *before = script->current;
  lua_State *co = task->co;
  int given = 0;
  if (task->state == HOLT_TASK_NEW) {
    given = lua_gettop(co);
    lua_pushcfunction(co, l_body);
    if (given > 0) lua_insert(co, 1);
  }
  task->state = HOLT_TASK_RUNNING;
  script->current = task;
  if (task->records.depth > 0) holt__record_switch(script, task);
  int count = 0;
  task->outer = holt__watch_enter(script, co);
  int status = lua_resume(co, script->L, given, &count);
  holt__watch_leave(script, task->outer);
  script->current = before;
  if (script->meter.call != NULL) holt__record_switch(script, before);
  if (status == LUA_OK) {
    end(task, !task->has_failed, count);
    return HOLT_TASK_ENDED;
  }
  if (status == LUA_YIELD) {
    bool is_park = count == 1 && holt__is_mark(co);
    lua_pop(co, count);
    task->state = HOLT_TASK_PARKED;
    if (task->records.depth > 0) holt__record_park(task);
    task->wait = NULL;
    if (is_park) {
      task->wait = script->parked;
      if (task->wait->is_woken) holt__task_ready(task);
    } else {
      holt__task_ready(task); /* a plain yield lets the others go first */
    }
    if (!task->has_parked) {
      task->has_parked = true;
      if (task->job->parked != NULL) task->job->parked(task->arg, task);
    }
    return HOLT_TASK_PARKED;
  }
  reset(task); /* leaves the error value on top */
  wrap_failure(co);
  end(task, false, 1);
  return HOLT_TASK_ENDED;
}

void holt__task_ready(struct holt_task *task) {
  if (holt_list_is_empty(&task->ready)) holt_list_push(&task->script->ready, &task->ready);
}

void holt__task_ready_first(struct holt_task *task) {
  holt_list_remove(&task->ready);
  holt_list_push(&task->script->first, &task->ready);
}

struct holt_task *holt_task_new(struct holt_script *script, const struct holt_job *job, void *arg) {
  struct holt_task *task = take(script, job, arg);
  if (task != NULL) holt__task_ready(task);
  return task;
}

int holt_task_run(struct holt_script *script, const struct holt_job *job, void *arg) {
  struct holt_task *task = take(script, job, arg);
  if (task == NULL) return HOLT_ENOMEM;
  bool was_running = script->is_running;
  script->is_running = true;
  enum holt_task_state state = step(task);
  script->is_running = was_running;
  return (int)state;
}

bool holt_task_has_parked(const struct holt_task *task) {
  return task->has_parked;
}

void holt_task_cancel(struct holt_task *task) {
  switch (task->state) {
  case HOLT_TASK_NEW:
    holt_list_remove(&task->ready);
    lua_settop(task->co, 0);
    lua_pushnil(task->co); /* the failure of one that never ran */
    task->is_cancel_pending = true;
    end(task, false, 1);
    break;
  case HOLT_TASK_PARKED:
  case HOLT_TASK_RUNNING:
    task->is_cancel_pending = true;
    if (task->state == HOLT_TASK_PARKED) holt__task_ready(task);
    break;
  case HOLT_TASK_ENDED:
    break;
  }
}

void holt_task_set_reply_by(struct holt_task *task, uint64_t reply_by_ms) {
  task->reply_by_ms = reply_by_ms;
}

uint64_t holt_task_reply_left_ms(const struct holt_task *task) {
  if (task->reply_by_ms == 0) return 0;
  uint64_t now_ms = holt_env_now_ms(task->script->env);
  return task->reply_by_ms > now_ms ? task->reply_by_ms - now_ms : 0;
}

void holt_task_force_cancel(struct holt_task *task) {
  HOLT_ASSERT(task->state != HOLT_TASK_ENDED);
  task->reply_by_ms = 0; /* No reply waits for its cleanup. */
  task->is_cancel_forced = true;
  if (task->state == HOLT_TASK_PARKED) holt__task_ready(task);
}

bool holt_script_has_undelivered_cancel(const struct holt_script *script) {
  HOLT_LIST_EACH(&script->live, at, next) {
    const struct holt_task *task = HOLT_CONTAINER(at, struct holt_task, live);
    bool is_canceled = task->is_cancel_pending || task->is_cancel_forced;
    if (is_canceled && !holt_list_is_empty(&task->ready)) return true;
  }
  return false;
}

void holt_task_expect_cancel(struct holt_task *task) {
  task->expects_cancel = true;
}

void holt_script_note_trace_id(struct holt_script *script, const uint8_t *id) {
  struct holt_task *task = script->current;
  task->traced_serial = task->serial;
  memcpy(task->trace_id, id, sizeof task->trace_id);
}

const uint8_t *holt_script_ending_trace_id(const struct holt_script *script) {
  const struct holt_task *task = script->ending;
  return task != NULL && task->traced_serial == task->serial ? task->trace_id : NULL;
}

uint64_t holt_task_serial(const struct holt_task *task) {
  return task->serial;
}

static struct holt_task *find_live(struct holt_script *script, uint64_t serial) {
  HOLT_LIST_EACH(&script->live, at, next) {
    struct holt_task *task = HOLT_CONTAINER(at, struct holt_task, live);
    if (task->serial == serial) return task;
  }
  return NULL;
}

bool holt_task_is_live(struct holt_script *script, uint64_t serial) {
  return find_live(script, serial) != NULL;
}

bool holt_task_cancel_by_serial(struct holt_script *script, uint64_t serial) {
  struct holt_task *task = find_live(script, serial);
  if (task != NULL) holt_task_cancel(task);
  return task != NULL;
}

enum holt_task_state holt_task_state(const struct holt_task *task) {
  return task->state;
}
struct holt_task *holt_task_current(const struct holt_script *script) {
  return script->current;
}
const struct holt_job *holt_task_job(const struct holt_task *task) {
  return task->job;
}
void *holt_task_arg(const struct holt_task *task) {
  return task->arg;
}
void holt_task_set_arg(struct holt_task *task, void *arg) {
  task->arg = arg;
}
lua_State *holt_task_stack(const struct holt_task *task) {
  return task->co;
}
struct holt_limit *holt_script_tasks(struct holt_script *script) {
  return &script->tasks;
}
size_t holt_script_task_count(const struct holt_script *script) {
  return script->live_count;
}

void holt__tasks_close(struct holt_script *script) {
  script->is_closing = true;
  holt__watch_close(script);
  HOLT_LIST_EACH(&script->live, node, following) {
    struct holt_task *task = HOLT_CONTAINER(node, struct holt_task, live);
    holt_list_remove(&task->live);
    holt_list_remove(&task->ready);
    script->live_count--;
    if (task->state == HOLT_TASK_PARKED && task->wait != NULL) task->wait->cancel(task->wait);
    task->wait = NULL;
    task->state = HOLT_TASK_ENDED;
    holt__record_end(task);
    lua_pushnil(task->co);
    task->job->ended(task->arg, task, task->co, false, 1);
    if (!task->is_kept) destroy(task);
  }
  holt__tasks_free_pool(script);
}

void holt__tasks_free_pool(struct holt_script *script) {
  while (script->pool != NULL) {
    struct holt_task *task = script->pool;
    script->pool = task->pooled;
    destroy(task);
  }
  script->pool_count = 0;
}

/* --- Turning -------------------------------------------------------------------------------------- */

void holt_source_init(struct holt_script_source *source,
                      bool (*run)(struct holt_script *, struct holt_script_source *)) {
  holt_list_init(&source->node);
  source->run = run;
  source->is_midway = false;
  source->is_lasting = false;
}

void holt_source_ready(struct holt_script *script, struct holt_script_source *source) {
  if (holt_list_is_empty(&source->node)) holt_list_push(&script->sources, &source->node);
}

void holt_source_remove(struct holt_script_source *source) {
  holt_list_remove(&source->node);
}

static char chore_key; /* place of the chore's function in the registry */

void holt_script_plan_chore(lua_State *L, uint64_t delay_ms) {
  struct holt_script *script = holt_script_of(L);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &chore_key);
  script->chore_due_ms = holt_env_now_ms(script->env) + delay_ms + 1;
}

static void call_chore(lua_State *L, void *arg) {
  (void)arg;
  lua_rawgetp(L, LUA_REGISTRYINDEX, &chore_key);
  lua_call(L, 0, 0);
}

void holt_script_run_chore(struct holt_script *script) {
  if (script->chore_due_ms == 0) return;
  struct holt_err err;
  script->chore_due_ms = 0;
  if (holt_lua_call(script, call_chore, NULL, &err) != 0) holt_log(HOLT_LOG_ERROR, "%s", err.message);
}

bool holt_script_has_ready(const struct holt_script *script) {
  return !holt_list_is_empty(&script->ready) || !holt_list_is_empty(&script->sources) ||
         !holt_list_is_empty(&script->first);
}

void holt_task_observe(struct holt_script *script, struct holt_task_observer *observer) {
  holt_list_push(&script->observers, &observer->node);
}

static void resume(struct holt_task *task) {
  if (task->script->is_halted && !holt__is_lasting(task)) return;
  HOLT_LIST_EACH(&task->script->observers, node, next) {
    struct holt_task_observer *observer = HOLT_CONTAINER(node, struct holt_task_observer, node);
    if (observer->task == task) holt_wait_wake(observer->wait);
  }
  step(task);
}

/* An exit leaves no further turn. */
static void finish_sources(struct holt_script *script) {
  struct holt_list waiting;
  holt_list_init(&waiting);
  holt_list_move(&waiting, &script->sources);
  for (struct holt_list *node; (node = holt_list_shift(&waiting)) != NULL;) {
    struct holt_script_source *source = HOLT_CONTAINER(node, struct holt_script_source, node);
    if (!source->is_midway || source->run(script, source)) holt_source_ready(script, source);
  }
}

void holt_script_run_ready(struct holt_script *script) {
  HOLT_ASSERT(!script->is_running);
  struct holt_list batch;
  struct holt_list *node;
  bool is_lingering = holt__is_lingering(script);
  if (is_lingering) holt__linger_drop_work(script);
  script->is_running = true;
  holt_list_init(&batch);
  holt_list_move(&batch, &script->ready);
  while ((node = holt_list_shift(&script->first)) != NULL || (node = holt_list_shift(&batch)) != NULL)
    resume(HOLT_CONTAINER(node, struct holt_task, ready));
  if (is_lingering) holt__linger_drop_work(script);
  holt_list_move(&batch, &script->sources);
  while ((node = holt_list_shift(&batch)) != NULL) {
    struct holt_script_source *source = HOLT_CONTAINER(node, struct holt_script_source, node);
    if (script->is_halted && !source->is_lasting) continue;
    if (source->run(script, source)) holt_source_ready(script, source);
  }
  if (script->is_exiting && !is_lingering && !script->is_halted) finish_sources(script);
  if (script->chore_due_ms != 0 && holt_env_now_ms(script->env) >= script->chore_due_ms)
    holt_script_run_chore(script);
  script->is_running = false;
}

bool holt_script_turn(struct holt_script *script, bool wait) {
  lua_State *outer = script->watch.running; /* the main thread of plain Lua, or nothing */
  script->watch.turns++;
  holt__watch_leave(script, NULL);
  holt__collector_adapt(&script->collector, script->L, script->memory.bytes);
  if (script->reclaim.is_due) holt__reclaim_step(script);
  bool is_alive = holt_env_turn(script->env, wait && !holt_script_has_ready(script));
  bool has_run = holt_script_has_ready(script); /* and may have started what keeps the loop alive */
  holt_script_run_ready(script);
  if (script->is_exiting) holt__linger(script);
  if (outer != NULL) holt__watch_enter(script, outer);
  if (script->watch.host_hook != NULL) holt__watch_give_back(script);
  return is_alive || has_run;
}
