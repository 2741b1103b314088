/* reserve.c - a reserve that gives its job back if other Lua keeps the caller from running. */
#include "binding/binding.h"
#include "binding/objects/call.h"

enum { RECALL_LOOK_MS = 20, RECALL_VERSION = 4 };
#define FOR_EVER_MS ((uint64_t)1 << 50)

/* The reserve has its answer, and its task has not run. */
static void give_back(struct cluster_call *call) {
  struct holt_result job;
  if (call->code != 0 || !holt__last_result(holt_buf(call->answer.data, call->answer.len), &job)) return;
  if (!job.is_done || job.value.len < 16) return;
  struct holt_op_args nack = {
      .numbers = {holt_get_u64(job.value.data), holt_get_u64(job.value.data + 8), 0, HOLT_NACK_UNTRIED}};
  holt__submit_op(call->object, NULL, HOLT_OP_NACK, &nack, call->lease_ms);
  call->is_recalled = true;
}

/* The reserve is committed, and this member has yet to apply it. */
static void recall(struct cluster_call *call, struct holt_cluster *cluster,
                   const struct holt_raft_entry *entry) {
  if (holt_cluster_knows(cluster, RECALL_VERSION, &(struct holt_err){0}) != 0) return;
  struct holt_op_args args = {.numbers = {entry->index, entry->stamp_ms + call->lease_ms}};
  holt__submit_op(call->object, NULL, HOLT_OP_UNRESERVE, &args, call->lease_ms);
  call->is_recalled = true;
  holt_cluster_cancel(cluster, &call->request); /* after a time-out err:outcome would give the job */
  holt_cluster_outcome(cluster, &call->request, call->request.number, FOR_EVER_MS);
}

static void on_recall(void *arg) {
  struct cluster_call *call = arg;
  struct holt_cluster *cluster = holt__open_cluster(call->node, NULL);
  struct holt_env *env = holt_script_env(call->node->script);
  if (cluster == NULL) return;
  bool is_held = holt_env_is_held(env);
  const struct holt_raft_entry *entry =
      is_held && call->is_open ? holt_cluster_committed(cluster, &call->request) : NULL;
  bool is_behind_lua = entry != NULL || (is_held && !call->is_open);
  if (is_behind_lua && call->recall_ms == 0) call->recall_ms = holt_env_now_ms(env) + call->patience_ms;
  if (!is_behind_lua || holt_env_now_ms(env) < call->recall_ms)
    holt_timer_start(&call->recall, RECALL_LOOK_MS);
  else if (entry != NULL)
    recall(call, cluster, entry);
  else
    give_back(call);
}

/* object_take(box, timeout, patience, box of dead letters | nil, op, value, number, …, text, …, [op, …])
 * -> done and bytes of the reserve, whether the first operation was done | nil, err.
 *
 * A reserve for a caller that waits for jobs, which may follow the acknowledgement of its last job. Alone it
 * is a claim. If the job has waited for `patience` seconds while other Lua computes, the loop gives it back:
 * done is false, and bytes true. */
static int l_object_take(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 2), patience_ms = holt_lua_check_seconds(L, 3);
  const struct lua_object *dead = lua_toboolean(L, 4) ? holt__check_object(L, 4) : NULL;
  struct lua_node *node = object->node;
  const struct holt_op_shape *shapes[2];
  struct holt_op_args args[2] = {0};
  int count = 0, at = 5;
  do {
    shapes[count] = holt__check_op(L, object, at);
    if (shapes[count]->fields & HOLT_HAS_VALUE)
      args[count].value.data = (const uint8_t *)luaL_checklstring(L, at + 1, &args[count].value.len);
    at = holt__check_op_args(L, shapes[count], at + 2, &args[count]);
  } while (++count < 2 && at <= lua_gettop(L));
  holt_wait_check(L);
  struct holt_err err;
  bool is_claim = false;
  struct holt_cluster *cluster = holt__open_cluster(node, &err);
  if (cluster == NULL || (count == 1 && dead == NULL && holt__may_claim(object, &is_claim, &err) != 0) ||
      holt__object_room(node, object, &err) != 0 ||
      (dead != NULL && holt__object_room(node, dead, &err) != 0))
    return holt__call_refuse(L, node, &err);
  struct holt_command command;
  node->command.len = 0;
  holt_command_begin(&command, &node->command, false);
  uint8_t number = holt_command_object(&command, object->kind, object->name, object->options);
  if (dead != NULL) holt_command_object(&command, dead->kind, dead->name, dead->options);
  for (int i = 0; i < count; i++) {
    if (holt_cluster_knows(cluster, shapes[i]->version, &err) != 0) return holt__call_refuse(L, node, &err);
    holt_command_op_args(&command, number, shapes[i]->op, &args[i]);
  }
  holt_command_end(&command);
  struct cluster_call *call = holt__call_begin(L, node, object, timeout_ms, SHAPE_JOB, is_claim, &err);
  if (call == NULL) return holt__call_refuse(L, node, &err);
  call->lease_ms = args[count - 1].numbers[0];
  holt_timer_init(&call->recall, holt_script_env(node->script), on_recall, call);
  call->patience_ms = patience_ms;
  if (call->lease_ms != 0) holt_timer_start(&call->recall, RECALL_LOOK_MS);
  return holt__call_park(L, call);
}

void holt__binding_reserves(lua_State *L) {
  static const luaL_Reg functions[] = {{"object_take", l_object_take}, {NULL, NULL}};
  holt__object_functions(L, functions);
}
