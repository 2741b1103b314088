/* inspect.c - see inspect.h. */
#include "scripting/script/inspect.h"

#include "base/log.h"
#include "scripting/script/script_impl.h"

#define HELD_MIN_NS ((uint64_t)500000000) /* A question waits for the end of a shorter run. */

struct holt_task *holt_task_next(struct holt_script *script, const struct holt_task *task) {
  struct holt_list *next = task != NULL ? task->live.next : script->live.next;
  return next != &script->live ? HOLT_CONTAINER(next, struct holt_task, live) : NULL;
}

/* For how long the running Lua has held the loop; 0 until the watchdog has seen it. */
static uint64_t held_ms(const struct holt_script *script) {
  uint64_t since_ns = script->watch.since_ns;
  if (since_ns == 0 || script->watch.runs != script->watch.seen_runs) return 0;
  return (holt_env_clock_ns(script->env) - since_ns) / 1000000;
}

uint64_t holt_task_age_ms(const struct holt_task *task) {
  uint64_t since_ms = task->began_ms;
  if (task->records.depth > 0) {
    const struct holt_record_call *call = &task->records.calls[task->records.depth - 1];
    if (!call->has_parked) return held_ms(task->script);
    since_ms = call->parked_ms;
  }
  return holt_env_now_ms(task->script->env) - since_ms;
}

const char *holt_task_activity(const struct holt_task *task) {
  if (task->state == HOLT_TASK_RUNNING) return "running";
  return holt_list_is_empty(&task->ready) ? "waiting" : "ready";
}

static char held_key; /* The place of the function in the registry. */

void holt_inspect_on_held(lua_State *L) {
  lua_rawsetp(L, LUA_REGISTRYINDEX, &held_key);
}

struct held {
  lua_State *running;
  uint64_t ns;
};

static void tell_held(lua_State *L, void *arg) {
  const struct held *held = arg;
  if (lua_rawgetp(L, LUA_REGISTRYINDEX, &held_key) != LUA_TFUNCTION) return;
  if (!lua_checkstack(held->running, 1)) return;
  lua_pushnumber(L, (lua_Number)held->ns / 1e9);
  lua_pushthread(held->running);
  lua_xmove(held->running, L, 1);
  lua_call(L, 2, 0);
}

void holt__inspect_held(struct holt_script *script, lua_State *running, uint64_t held_ns) {
  if (held_ns < HELD_MIN_NS) return;
  struct held held = {.running = running, .ns = held_ns};
  struct holt_err err = {0};
  script->watch.is_asking = true;
  int rc = holt_lua_call(script, tell_held, &held, &err);
  script->watch.is_asking = false;
  if (rc != 0) holt_log(HOLT_LOG_DEBUG, "listing the tasks failed: %s", err.message);
}
