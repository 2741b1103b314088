/* linger.c - a script that exits finishes sending, and runs none of its own code meanwhile.
 *
 * - The turn in which the exit is called ends as usual, unless the script is halted.
 * - From then on the loop turns, but only lasting tasks and sources run. The others and the chore never run
 *   again, so nothing that comes in is handled or acknowledged.
 * - The exit goes on when the function of holt_script_linger has returned. */
#include "base/assert.h"
#include "scripting/script/script_impl.h"

/* The function and its arguments lie on the stack already. */
static int lasting_push(lua_State *L, void *arg) {
  (void)arg;
  return lua_gettop(L) - 2;
}

/* `arg` is the script if its exit waits for this task, and else NULL. */
static void lasting_ended(void *arg, struct holt_task *task, lua_State *co, bool ok, int count) {
  struct holt_script *script = task->script;
  if (arg != NULL) script->has_linger_task = false;
  bool has_loss = arg != NULL && ok && count > 0 && lua_toboolean(co, -count);
  if (has_loss && script->exit_code == 0) script->exit_code = 1;
  if (!ok && !script->is_closing) holt_script_report(script, co, "a task of holt", LUA_NOREF);
}

static const struct holt_job lasting_job = {.push = lasting_push, .ended = lasting_ended, .is_lasting = true};

static void start(lua_State *L, int count, void *arg) {
  HOLT_ASSERT(count <= HOLT_LASTING_VALUES_MAX);
  struct holt_task *task = holt_task_new(holt_script_of(L), &lasting_job, arg);
  if (task == NULL) luaL_error(L, "not enough memory for one more task");
  lua_xmove(L, holt_task_stack(task), count);
}

void holt_script_go_lasting(lua_State *L, int count) {
  start(L, count, NULL);
}

bool holt_script_starts_lasting(const struct holt_script *script) {
  return script->starts_lasting;
}

bool holt_script_set_starts_lasting(struct holt_script *script, bool starts_lasting) {
  bool former = script->starts_lasting;
  script->starts_lasting = starts_lasting;
  return former;
}

void holt_script_linger(lua_State *L) {
  struct holt_script *script = holt_script_of(L);
  if (script->has_linger_task) {
    lua_pop(L, 1);
    return;
  }
  start(L, 1, script);
  script->has_linger_task = true;
}

bool holt_script_is_lingering(const struct holt_script *script) {
  return holt__is_lingering(script);
}

void holt_script_halt(struct holt_script *script) {
  script->is_halted = true;
}

bool holt__is_lasting(const struct holt_task *task) {
  return task->job->is_lasting;
}

void holt__linger_drop_work(struct holt_script *script) {
  HOLT_LIST_EACH(&script->ready, at, next) {
    if (!holt__is_lasting(HOLT_CONTAINER(at, struct holt_task, ready))) holt_list_remove(at);
  }
  HOLT_LIST_EACH(&script->first, at, next) {
    if (!holt__is_lasting(HOLT_CONTAINER(at, struct holt_task, ready))) holt_list_remove(at);
  }
  HOLT_LIST_EACH(&script->sources, at, next) {
    if (!HOLT_CONTAINER(at, struct holt_script_source, node)->is_lasting) holt_list_remove(at);
  }
  script->chore_due_ms = 0;
}

void holt__linger(struct holt_script *script) {
  while (holt__is_lingering(script)) {
    holt_env_turn(script->env, !holt_script_has_ready(script));
    holt_script_run_ready(script);
  }
}
