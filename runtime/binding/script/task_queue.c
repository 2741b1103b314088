/* task_queue.c - calls that begin in their order, each as a task without a handle.
 *
 * A call that waits for its turn has no coroutine, and one that returns at once gives its coroutine to the
 * next. A call that parks holds up no other. Those who enqueue calls bound their number. */
#include <stdlib.h>

#include "base/mem.h"
#include "binding/binding.h"
#include "binding/script/task.h"

#define BATCH 256 /* calls begun between two turns of the loop */

struct task_queue {
  struct holt_script_source source;
  struct holt_list calls;
};

struct queued_call {
  struct holt_list node;
  struct holt_script *script;
  const char *what; /* borrowed from the table of `ref` */
  int ref;          /* { what, function, arguments… } */
  int count;        /* of the values in that table */
};

static struct queued_call *shift(struct task_queue *queue) {
  struct holt_list *first = holt_list_shift(&queue->calls);
  return first == NULL ? NULL : HOLT_CONTAINER(first, struct queued_call, node);
}

static int call_push(lua_State *L, void *arg) {
  const struct queued_call *call = arg;
  luaL_checkstack(L, call->count, "too many arguments for a task");
  lua_rawgeti(L, LUA_REGISTRYINDEX, call->ref);
  int values = lua_gettop(L);
  for (int i = 2; i <= call->count; i++) lua_rawgeti(L, values, i);
  lua_remove(L, values);
  return call->count - 2;
}

static void call_ended(void *arg, struct holt_task *task, lua_State *co, bool ok, int count) {
  (void)task;
  (void)count;
  struct queued_call *call = arg;
  if (!ok) holt_script_report(call->script, co, call->what, LUA_NOREF);
  luaL_unref(holt_script_state(call->script), LUA_REGISTRYINDEX, call->ref);
  free(call);
}

static const struct holt_job call_job = {.push = call_push, .ended = call_ended};

static bool run(struct holt_script *script, struct holt_script_source *source) {
  struct task_queue *queue = HOLT_CONTAINER(source, struct task_queue, source);
  struct queued_call *call;
  for (int i = 0; i < BATCH && (call = shift(queue)) != NULL; i++) {
    if (holt_task_run(script, &call_job, call, NULL) != HOLT_ENOMEM) continue;
    holt_list_push(queue->calls.next, &call->node); /* It stays the first. */
    break;
  }
  return !holt_list_is_empty(&queue->calls);
}

/* enqueue_task(what, f, …): `what` names the call in the report of its error. Upvalue 1 is the queue. */
static int l_enqueue(lua_State *L) {
  struct task_queue *queue = lua_touserdata(L, lua_upvalueindex(1));
  const char *what = luaL_checkstring(L, 1);
  luaL_checktype(L, 2, LUA_TFUNCTION);
  int count = lua_gettop(L);
  lua_createtable(L, count, 0);
  for (int i = 1; i <= count; i++) {
    lua_pushvalue(L, i);
    lua_rawseti(L, -2, i);
  }
  int ref = luaL_ref(L, LUA_REGISTRYINDEX);
  struct queued_call *call = holt_alloc(sizeof *call);
  *call = (struct queued_call){.script = holt_script_of(L), .what = what, .ref = ref, .count = count};
  holt_list_push(&queue->calls, &call->node);
  holt_source_ready(call->script, &queue->source);
  return 0;
}

static int l_queue_gc(lua_State *L) {
  struct task_queue *queue = lua_touserdata(L, 1);
  holt_source_remove(&queue->source);
  for (struct queued_call *call; (call = shift(queue)) != NULL;) free(call);
  return 0;
}

void holt_binding_task_queue(lua_State *L) {
  struct task_queue *queue = lua_newuserdatauv(L, sizeof *queue, 0);
  holt_source_init(&queue->source, run);
  holt_list_init(&queue->calls);
  lua_newtable(L);
  holt_lua_set_finalizer(L, l_queue_gc);
  lua_setmetatable(L, -2);
  lua_pushcclosure(L, l_enqueue, 1);
  lua_setfield(L, -2, "enqueue_task");
}
