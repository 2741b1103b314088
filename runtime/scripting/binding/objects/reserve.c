/* reserve.c - the command that leases jobs, and what the dispatcher needs to know of a queue.
 *
 * - Write one command: an acknowledgement if there is one, then the reserve. Submit it, and park.
 * - Applied: Lua gets the bytes of the answer, of which reserve_answer.c makes the jobs.
 * - The jobs have waited too long while other Lua computes: the loop gives them back, and Lua is told so.
 * - Anything else: as call.c says. */
#include <string.h>

#include "objects/jobs/jobs.h"
#include "objects/runs/supply.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/objects/call.h"

enum { RECALL_LOOK_MS = 20 };
#define FOR_EVER_MS ((uint64_t)1 << 50)

/* The reserve has its answer, and its task has not run. */
static void give_back(struct cluster_call *call, struct holt_cluster *cluster) {
  struct holt_answer answer;
  if (call->code != 0 || holt_answer_read(&answer, holt_buf(call->answer.data, call->answer.len)) != 0)
    return;
  if (answer.type != HOLT_ANSWER_DONE) return;
  const struct lua_object *queue = call->object;
  struct holt_writer bytes = {0}; /* Lua may be in the middle of the node's command. */
  struct holt_command command;
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &bytes, false);
  uint8_t number = holt_command_object(&command, queue->kind, queue->name, queue->options);
  for (struct holt_result job; holt_answer_next(&answer, &job) == 0;) {
    if (!job.is_done || job.value.len < 16) continue;
    struct holt_op_args nack = {
        .numbers = {holt_get_u64(job.value.data), holt_get_u64(job.value.data + 8), 0, HOLT_NACK_UNTRIED}};
    holt_command_op_args(&command, number, HOLT_OP_NACK, &nack);
    call->is_recalled = true;
  }
  holt_command_end(&command);
  if (call->is_recalled) holt_cluster_submit(cluster, NULL, holt_buf(bytes.data, bytes.len), call->lease_ms);
  holt_writer_free(&bytes);
}

/* Whether the command that gives back the jobs of `call` at `index` takes those of `other`, too. */
static bool is_recalled_with(struct cluster_call *other, const struct cluster_call *call, uint64_t index) {
  if (!other->is_open || other->lease_ms != call->lease_ms) return false;
  if (strcmp(other->object->name, call->object->name) != 0) return false;
  const struct holt_raft_entry *entry =
      holt_cluster_committed(holt_node_cluster(call->node->node), &other->request);
  return entry != NULL && entry->index == index;
}

/* The reserve is committed, and this member has yet to apply it. Other reserves may share its entry. */
static void recall(struct cluster_call *call, struct holt_cluster *cluster,
                   const struct holt_raft_entry *entry) {
  struct holt_op_args args = {.numbers = {entry->index, entry->stamp_ms + call->lease_ms}};
  struct holt_lease_source queue = holt__lease_source(call->object);
  holt_lease_submit(cluster, &queue, NULL, HOLT_OP_UNRESERVE, &args, call->lease_ms);
  HOLT_LIST_EACH(&call->node->objects->calls, at, next) {
    struct cluster_call *other = HOLT_CONTAINER(at, struct cluster_call, node_list);
    if (!is_recalled_with(other, call, args.numbers[0])) continue;
    other->is_recalled = true;
    holt_list_remove(&other->reserve_list);
    holt_cluster_cancel(cluster, &other->request); /* after a time-out err:outcome would give the job */
    holt_cluster_outcome(cluster, &other->request, other->request.number, FOR_EVER_MS);
  }
}

/* Lua holds the loop. Returns whether the jobs of this call have waited behind it for too long. */
static bool is_overdue(struct cluster_call *call, const struct holt_raft_entry *entry, uint64_t now_ms) {
  if (call->is_open && entry == NULL) return false;
  if (call->recall_ms == 0) call->recall_ms = now_ms + call->recall_after_ms;
  return now_ms >= call->recall_ms;
}

static void recall_overdue(struct holt_list *reserves, struct holt_cluster *cluster, uint64_t now_ms) {
  struct holt_list unseen; /* A recall takes other calls out of either list. */
  holt_list_init(&unseen);
  holt_list_move(&unseen, reserves);
  for (struct holt_list *at; (at = holt_list_shift(&unseen)) != NULL;) {
    struct cluster_call *call = HOLT_CONTAINER(at, struct cluster_call, reserve_list);
    const struct holt_raft_entry *entry =
        call->is_open ? holt_cluster_committed(cluster, &call->request) : NULL;
    if (!is_overdue(call, entry, now_ms))
      holt_list_push(reserves, at);
    else if (entry != NULL)
      recall(call, cluster, entry);
    else
      give_back(call, cluster);
  }
}

static void on_recall(void *arg) {
  struct lua_node *node = arg;
  struct node_objects *objects = node->objects;
  struct holt_cluster *cluster = holt__open_cluster(node, NULL);
  struct holt_env *env = holt_script_env(node->script);
  if (cluster == NULL) return;
  if (holt_env_is_held(env)) recall_overdue(&objects->reserves, cluster, holt_env_now_ms(env));
  if (!holt_list_is_empty(&objects->reserves)) holt_timer_start(&objects->recall, RECALL_LOOK_MS);
}

static void watch_for_recall(struct lua_node *node, struct cluster_call *call) {
  struct node_objects *objects = node->objects;
  holt_list_init(&call->reserve_list);
  holt_list_push(&objects->reserves, &call->reserve_list);
  if (holt_timer_is_active(&objects->recall)) return;
  holt_timer_init(&objects->recall, holt_script_env(node->script), on_recall, node);
  holt_timer_start(&objects->recall, RECALL_LOOK_MS);
}

/* The arguments of queue_reserve. */
enum { BOX = 1, TERMS, TIMEOUT, RECALL_AFTER, DEAD_BOX, ACK_OP, ACK_VALUE, ACK_ARGS };

/* The terms of a reserve are a string, which Lua can keep: its numbers, and then its text. */
enum { TERM_NUMBERS = 5, TEXT_AT = 8 * TERM_NUMBERS };

static uint64_t check_count(lua_State *L, int place) {
  lua_Integer count = luaL_optinteger(L, place, 1);
  luaL_argcheck(L, count > 0, place, "expected a number above 0");
  return count < HOLT_RESERVE_COUNT_MAX ? (uint64_t)count : HOLT_RESERVE_COUNT_MAX;
}

/* reserve_terms(visibility, attempts, backoff_min, backoff_max, pace, text, count) -> terms */
static int l_reserve_terms(lua_State *L) {
  enum { TEXT = TERM_NUMBERS + 1, COUNT };
  uint64_t numbers[TERM_NUMBERS];
  for (int i = 0; i < TERM_NUMBERS; i++) numbers[i] = (uint64_t)luaL_checkinteger(L, 1 + i);
  numbers[1] |= (check_count(L, COUNT) - 1) << HOLT_RESERVE_MORE_SHIFT | HOLT_RESERVE_KNOWS_KEYS;
  size_t len;
  const char *text = luaL_checklstring(L, TEXT, &len);
  luaL_Buffer terms;
  luaL_buffinit(L, &terms);
  luaL_addlstring(&terms, (const char *)numbers, sizeof numbers);
  luaL_addlstring(&terms, text, len);
  luaL_pushresult(&terms);
  return 1;
}

static void check_terms(lua_State *L, struct holt_op_args *args) {
  size_t len;
  const uint8_t *terms = (const uint8_t *)luaL_checklstring(L, TERMS, &len);
  luaL_argcheck(L, len >= TEXT_AT && len <= TEXT_AT + HOLT_KEY_MAX, TERMS,
                "internal error: the packed reserve options have the wrong length");
  memcpy(args->numbers, terms, TEXT_AT);
  args->texts[0] = holt_buf(terms + TEXT_AT, len - TEXT_AT);
}

/* NULL: the command acknowledges nothing. */
static const struct holt_op_shape *check_ack(lua_State *L, const struct lua_object *queue,
                                             struct holt_op_args *args) {
  if (lua_isnoneornil(L, ACK_OP)) return NULL;
  const struct holt_op_shape *shape = holt__check_op(L, queue, ACK_OP);
  if (shape->fields & HOLT_HAS_VALUE)
    args->value.data = (const uint8_t *)luaL_checklstring(L, ACK_VALUE, &args->value.len);
  holt__check_op_args(L, shape, ACK_ARGS, args);
  return shape;
}

/* queue_reserve(box, terms, timeout, recall_after | false, box of dead letters | nil,
 * [op, value, number, …, text, …])
 * -> the bytes of the answer, nil, is_recalled | nil, err.
 *
 * A caller that names `recall_after` will ask again. So its reserve is a claim, if the command does nothing
 * else. */
static int l_queue_reserve(lua_State *L) {
  struct lua_object *queue = holt__check_object(L, BOX);
  uint64_t timeout_ms = holt_lua_check_seconds(L, TIMEOUT);
  bool asks_again = lua_toboolean(L, RECALL_AFTER);
  uint64_t recall_after_ms = asks_again ? holt_lua_check_seconds(L, RECALL_AFTER) : 0;
  const struct lua_object *dead = lua_toboolean(L, DEAD_BOX) ? holt__check_object(L, DEAD_BOX) : NULL;
  struct holt_op_args reserve = {0}, ack_args = {0};
  check_terms(L, &reserve);
  const struct holt_op_shape *ack = check_ack(L, queue, &ack_args);
  holt_wait_check_take(L);
  holt_wait_check(L);

  struct lua_node *node = queue->node;
  struct holt_err err;
  bool may_claim = false;
  struct holt_cluster *cluster = holt__open_cluster(node, &err);
  if (cluster == NULL || (ack == NULL && holt__may_claim(queue, &may_claim, &err) != 0))
    return holt__call_refuse(L, node, &err);
  if (holt__object_room(node, queue, &err) != 0) return holt__call_refuse(L, node, &err);
  if (dead != NULL && holt__object_room(node, dead, &err) != 0) return holt__call_refuse(L, node, &err);
  reserve.numbers[5] = holt_cluster_self(cluster);

  struct holt_command command;
  node->scratch.command.len = 0;
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &node->scratch.command, false);
  uint8_t number = holt_command_object(&command, queue->kind, queue->name, queue->options);
  if (dead != NULL) holt_command_object(&command, dead->kind, dead->name, dead->options);
  if (ack != NULL) holt_command_op_args(&command, number, ack->op, &ack_args);
  holt_command_op_args(&command, number, HOLT_OP_RESERVE, &reserve);
  holt_command_end(&command);

  bool is_claim = asks_again && may_claim && dead == NULL;
  struct cluster_call *call = holt__call_begin(L, node, queue, timeout_ms, SHAPE_JOB, is_claim, &err);
  if (call == NULL) return holt__call_refuse(L, node, &err);
  if (asks_again && reserve.numbers[0] != 0) {
    call->lease_ms = reserve.numbers[0];
    call->recall_after_ms = recall_after_ms < call->lease_ms / 3 ? recall_after_ms : call->lease_ms / 3;
    watch_for_recall(node, call);
  } else if (ack != NULL) { /* The recall of another reserve must not take its jobs along. */
    holt_cluster_unshare(cluster, &call->request);
  }
  return holt__call_park(L, call);
}

static int push_supply(lua_State *L, const char *state, uint64_t items) {
  lua_pushstring(L, state);
  lua_pushinteger(L, (lua_Integer)items);
  return 2;
}

/* queue_supply(box, is_pop) -> state, items, the stored rate: see lua/holt/types/core_cluster.lua */
static int l_queue_supply(lua_State *L) {
  struct lua_object *handle = holt__check_object(L, 1);
  luaL_argcheck(L, handle->kind == HOLT_KIND_QUEUE, 1, "not a queue");
  struct holt_cluster *cluster = holt__open_cluster(handle->node, NULL);
  if (cluster != NULL && holt_cluster_health(cluster).health >= HOLT_STALLED)
    return push_supply(L, "stopped", 0);
  struct holt_object *queue;
  struct holt_err err;
  int rc = holt__object_find(handle, &queue, &err);
  if (rc == HOLT_EWRONGKIND || rc == HOLT_EOPTIONS) return push_supply(L, "conflict", 0);
  if (rc != 0) return push_supply(L, "unknown", 0);
  if (queue == NULL) return push_supply(L, "open", 0);
  if (lua_toboolean(L, 2)) return push_supply(L, "open", queue->tree.count);
  uint64_t jobs = holt_queue_available(queue);
  if (jobs == 0) return push_supply(L, "open", 0);
  if (cluster != NULL) jobs = holt_queue_supply(holt_cluster_collections(cluster), queue);
  if (jobs == 0 || queue->numbers[HOLT_QUEUE_PAUSED] != 0) return push_supply(L, "stopped", 0);
  struct holt_queue_options stored;
  holt_queue_options(queue, &stored);
  push_supply(L, "open", jobs);
  if (stored.stamp == 0) return 2;
  lua_pushinteger(L, (lua_Integer)stored.numbers[HOLT_OPTION_RATE]);
  return 3;
}

/* queue_stamp(box) -> the stamp of the stored options | nil if this node cannot tell it at once */
static int l_queue_stamp(lua_State *L) {
  struct lua_object *handle = holt__check_object(L, 1);
  luaL_argcheck(L, handle->kind == HOLT_KIND_QUEUE, 1, "not a queue");
  struct holt_object *queue;
  struct holt_err err;
  if (holt__object_find(handle, &queue, &err) != 0 || queue == NULL) return 0;
  struct holt_queue_options stored;
  holt_queue_options(queue, &stored);
  lua_pushinteger(L, (lua_Integer)stored.stamp);
  return 1;
}

void holt__binding_reserves(lua_State *L) {
  static const luaL_Reg functions[] = {{"queue_reserve", l_queue_reserve},
                                       {"queue_supply", l_queue_supply},
                                       {"queue_stamp", l_queue_stamp},
                                       {"reserve_terms", l_reserve_terms},
                                       {NULL, NULL}};
  holt__object_functions(L, functions);
  holt__binding_reserve_answers(L);
}
