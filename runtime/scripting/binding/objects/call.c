/* call.c - a call that waits for the cluster, and what its answer becomes in Lua.
 *
 * - Submit the command, and park.
 * - Applied: the answer becomes true and what was there, or false and what is there.
 * - Refused by the objects (another kind, other options, the quota): nil, err in words.
 * - Not done, for certain (no quorum, too large, closed): nil, err.
 * - Unknown: nil, err, and err:outcome(timeout) waits for the answer under the same identity.
 * - Refused at once, for the node or the handle is closed: nil, err too, but other tasks run first: a loop
 * around such a call must not hold up the end of the process.
 * - The task is canceled: nobody waits any more; it may be done all the same. The `cause` of a canceled
 * pop or reserve has an `outcome`, so that Lua can return what was taken.
 * - The node closes: nil, closed. */
#include "scripting/binding/objects/call.h"
#include "scripting/binding/base/types.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "consensus/cluster/quota.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/cluster/quota.h"

static void call_free(struct cluster_call *call) {
  if (call->is_open && call->node->node != NULL)
    holt_cluster_cancel(holt_node_cluster(call->node->node), &call->request);
  if (call->lease_ms != 0) {
    holt_list_remove(&call->reserve_list);
    if (holt_list_is_empty(&call->node->objects->reserves)) holt_timer_stop(&call->node->objects->recall);
  }
  holt_list_remove(&call->node_list);
  holt_list_remove(&call->object_list);
  if (call->object != NULL) holt__object_release(call->object);
  holt__node_release(call->node);
  holt_writer_free(&call->answer);
  free(call->refusal);
  free(call);
}

static void on_answer(void *arg, int code, struct holt_buf answer, uint64_t number) {
  struct cluster_call *call = arg;
  call->is_open = false;
  call->code = code;
  call->number = number;
  if (code == 0 && call->began_ns != 0)
    holt_histogram_add(call->node->commits, holt__probe_ns(call->node) - call->began_ns);
  if (answer.len > 0) holt_write_bytes(&call->answer, answer.data, answer.len);
  holt_list_remove(&call->node_list);
  holt_list_remove(&call->object_list);
  holt_wait_wake(&call->wait);
}

void holt__cluster_calls_shut(struct lua_node *node) {
  HOLT_LIST_EACH(&node->objects->calls, at, next) {
    struct cluster_call *call = HOLT_CONTAINER(at, struct cluster_call, node_list);
    if (call->is_open) holt_cluster_cancel(holt_node_cluster(node->node), &call->request);
    on_answer(call, HOLT_ECLOSED, holt_buf(NULL, 0), 0);
  }
}

void holt__object_calls_shut(struct lua_object *object) {
  struct lua_node *node = object->node;
  HOLT_LIST_EACH(&object->calls, at, next) {
    struct cluster_call *call = HOLT_CONTAINER(at, struct cluster_call, object_list);
    if (call->shape == SHAPE_REVISED) continue; /* The API writes through handles that a script may close. */
    if (call->is_open) holt_cluster_cancel(holt_node_cluster(node->node), &call->request);
    on_answer(call, HOLT_ECLOSED, holt_buf(NULL, 0), call->request.number);
  }
}

/* --- Answers ------------------------------------------------------------------------------------------- */

/* true, old | false, found */
static int push_write(lua_State *L, const struct lua_object *object, struct holt_answer *answer, bool is_if) {
  struct holt_result result;
  struct holt_err err;
  if (holt_answer_next(answer, &result) != 0) {
    lua_pushboolean(L, 1);
    return 1;
  }
  lua_pushboolean(L, result.is_done);
  if (!result.has_value || (is_if && result.is_done)) return 1;
  if (holt__value_push(L, object, result.value, &err) != 0) lua_pushnil(L); /* it was done; say so */
  return 2;
}

static int push_revised(lua_State *L, const struct lua_object *object, struct holt_answer *answer) {
  int top = lua_gettop(L);
  push_write(L, object, answer, false);
  lua_settop(L, top + 2);
  uint64_t revision = holt_answer_revision(answer);
  if (revision == 0)
    lua_pushnil(L);
  else
    lua_pushinteger(L, (lua_Integer)revision);
  return 3;
}

static void push_bytes(lua_State *L, const struct holt_result *result) {
  if (result->has_value)
    lua_pushlstring(L, result->value.len > 0 ? (const char *)result->value.data : "", result->value.len);
  else
    lua_pushboolean(L, 0);
}

static int push_list(lua_State *L, struct holt_answer *answer) {
  struct holt_result result;
  lua_pushboolean(L, 1);
  lua_createtable(L, (int)answer->count, 0);
  lua_createtable(L, (int)answer->count, 0);
  for (lua_Integer i = 1; holt_answer_next(answer, &result) == 0; i++) {
    lua_pushboolean(L, result.is_done);
    lua_rawseti(L, -3, i);
    push_bytes(L, &result);
    lua_rawseti(L, -2, i);
  }
  uint64_t revision = holt_answer_revision(answer);
  if (revision == 0) return 3;
  lua_pushinteger(L, (lua_Integer)revision);
  return 4;
}

/* true, and the revision of the command; nil if the answer has none */
static int push_commit(lua_State *L, struct holt_answer *answer) {
  for (struct holt_result result; holt_answer_next(answer, &result) == 0;) continue;
  uint64_t revision = holt_answer_revision(answer);
  lua_pushboolean(L, 1);
  if (revision == 0)
    lua_pushnil(L);
  else
    lua_pushinteger(L, (lua_Integer)revision);
  return 2;
}

/* The field `full_queue` tells this error from that of the quota, which has the same code. The status 413
 * marks a write that must not be repeated. */
static int fail_at_bound(lua_State *L, const struct holt_answer *answer) {
  struct holt_buf queue = answer->bounded;
  struct holt_err err;
  holt_err_set(&err, HOLT_EQUOTA, "queue '%.*s': %s", (int)queue.len, (const char *)queue.data,
               answer->never_fits ? HOLT_BATCH_REFUSAL : HOLT_BOUND_REFUSAL);
  int count = holt_lua_fail(L, &err);
  lua_pushlstring(L, (const char *)queue.data, queue.len);
  lua_setfield(L, -2, "full_queue");
  if (answer->never_fits) holt__set_integer(L, "http_status", 413);
  return count;
}

static int push_answer(lua_State *L, struct lua_node *node, const struct blame *blame, enum shape shape,
                       struct holt_buf bytes) {
  if (shape == SHAPE_NOTHING) {
    lua_pushboolean(L, 1);
    return 1;
  }
  if (shape == SHAPE_REPLY) {
    lua_pushlstring(L, bytes.len > 0 ? (const char *)bytes.data : "", bytes.len);
    return 1;
  }
  struct holt_answer answer;
  int rc = holt_answer_read(&answer, bytes);
  if (rc != 0) return holt__call_fail(L, node, blame, rc);
  if (answer.bounded.len > 0) return fail_at_bound(L, &answer);
  if (answer.type == HOLT_ANSWER_ERROR) return holt__call_fail(L, node, blame, answer.code);
  if (answer.type == HOLT_ANSWER_CONFLICT) {
    lua_pushboolean(L, 0);
    lua_pushinteger(L, (lua_Integer)answer.at + 1);
    return 2;
  }
  if (shape == SHAPE_REVISED) return push_revised(L, blame->object, &answer);
  if (shape == SHAPE_COMMIT) return push_commit(L, &answer);
  if (shape == SHAPE_ANSWER) {
    push_commit(L, &answer);
    lua_pushlstring(L, (const char *)bytes.data, bytes.len);
    return 3;
  }
  if (shape == SHAPE_BYTES || shape == SHAPE_PUT) {
    struct holt_result result;
    if (holt_answer_next(&answer, &result) != 0) return holt__call_fail(L, node, blame, HOLT_EPROTOCOL);
    lua_pushboolean(L, result.is_done);
    if (shape == SHAPE_BYTES || !result.is_done)
      push_bytes(L, &result);
    else if (result.value.len >= sizeof(uint64_t))
      lua_pushinteger(L, (lua_Integer)holt_get_u64(result.value.data));
    else
      return holt__call_fail(L, node, blame, HOLT_EPROTOCOL);
    return 2;
  }
  if (shape == SHAPE_JOB) {
    lua_pushlstring(L, (const char *)bytes.data, bytes.len);
    return 1;
  }
  return shape == SHAPE_LIST ? push_list(L, &answer)
                             : push_write(L, blame->object, &answer, shape == SHAPE_IF);
}

static int l_outcome(lua_State *L);

/* nil, err, where err:outcome(timeout) asks again. Place 1 is what keeps object or node alive. */
static int fail_with_outcome(lua_State *L, struct lua_node *node, const struct blame *blame, enum shape shape,
                             uint64_t number, int code) {
  int count = holt__call_fail(L, node, blame, code);
  lua_pushvalue(L, 1);
  lua_pushboolean(L, blame->object != NULL);
  lua_pushinteger(L, shape);
  lua_pushinteger(L, (lua_Integer)number);
  lua_pushcclosure(L, l_outcome, 4);
  lua_setfield(L, -2, "outcome");
  return count;
}

/* The answer outlives the call, so that nothing is lost when Lua raises: in the node's buffer, which the next
 * answer takes; or, where a codec of Lua's may run meanwhile, as a text on the stack. */
static struct holt_buf take_answer(lua_State *L, struct cluster_call *call) {
  struct lua_node *node = call->node;
  if (call->object != NULL && call->object->value.decode_ref != LUA_NOREF) {
    size_t len = call->answer.len;
    return holt_buf(lua_pushlstring(L, len > 0 ? (const char *)call->answer.data : "", len), len);
  }
  struct holt_writer before = node->scratch.answer;
  node->scratch.answer = call->answer;
  call->answer = before;
  return holt_buf(node->scratch.answer.data, node->scratch.answer.len);
}

/* The bytes of a reserve's answer are on top: add that its jobs were given back. */
static int push_recalled(lua_State *L) {
  lua_pushnil(L);
  lua_pushboolean(L, 1);
  return 3;
}

static bool is_take(enum shape shape) {
  return shape == SHAPE_JOB || shape == SHAPE_POP;
}

/* The item of a pop stays encoded in an outcome, since Lua may have to give it back to its queue. */
static enum shape outcome_shape(enum shape shape) {
  return shape == SHAPE_POP || shape == SHAPE_PUT ? SHAPE_BYTES : shape;
}

/* Place 1 of the stack is the box of the object, or the node's table. */
static int call_finish(lua_State *L, struct holt_wait *wait) {
  struct cluster_call *call = HOLT_CONTAINER(wait, struct cluster_call, wait);
  if (call->refusal != NULL) {
    struct holt_err refusal = *call->refusal;
    call_free(call);
    return holt_lua_fail(L, &refusal);
  }
  struct blame blame = {.what = call->what, .object = call->shape == SHAPE_REPLY ? NULL : call->object};
  struct lua_node *node = call->node;
  int code = call->code;
  uint64_t number = call->number;
  lua_CFunction read = call->read;
  int read_count = call->read_count;
  enum shape shape = call->shape;
  bool is_recalled = call->is_recalled;
  struct holt_buf answer = take_answer(L, call);
  call_free(call); /* whose box at 1 keeps node and object */
  if (code == 0 && read != NULL) {
    lua_settop(L, read_count);
    return read(L);
  }
  if (code == 0) {
    int count = push_answer(L, node, &blame, shape, answer);
    return is_recalled && count == 1 ? push_recalled(L) : count;
  }
  if (code == HOLT_EUNKNOWN) {
    const struct holt_cluster *cluster = holt__open_cluster(node, NULL);
    blame.is_answer_lost = cluster == NULL || !holt_cluster_tracks(cluster, number);
  }
  if (code == HOLT_EUNKNOWN && number != 0)
    return fail_with_outcome(L, node, &blame, outcome_shape(shape), number, code);
  if (code == HOLT_ECLOSED && is_take(shape) && number != 0) /* Lua gives back what it gets. */
    return fail_with_outcome(L, node, &blame, outcome_shape(shape), number, code);
  blame.words = answer;
  if (code == HOLT_ENOTFOUND && strcmp(blame.what, "outcome") == 0)
    blame.words = holt_buf_text("the outcome is not known any more; it may have been done");
  return holt__call_fail(L, node, &blame, code);
}

static void call_cancel(struct holt_wait *wait) {
  call_free(HOLT_CONTAINER(wait, struct cluster_call, wait));
}

/* outcome() of a call that was answered. Upvalues: the object's box, the shape, the bytes of the answer. */
static int l_known_outcome(lua_State *L) {
  struct lua_object *object = *(struct lua_object **)lua_touserdata(L, lua_upvalueindex(1));
  if (object == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  struct holt_buf answer;
  answer.data = (const uint8_t *)lua_tolstring(L, lua_upvalueindex(3), &answer.len);
  struct blame blame = {.what = "outcome", .object = object};
  return push_answer(L, object->node, &blame, (enum shape)lua_tointeger(L, lua_upvalueindex(2)), answer);
}

/* Whether the operation has an effect that its caller must hear of, or may still have one. */
static bool may_have_effect(const struct cluster_call *call) {
  if (call->is_open) return true;
  if (call->code == 0) return !call->is_recalled;
  return call->number != 0 && (call->code == HOLT_EUNKNOWN || call->code == HOLT_ECLOSED);
}

/* The operation goes on without its caller: push the error `unknown`, whose outcome tells how it ends. Push
 * nil if it has failed already. */
static void call_abandon(lua_State *L, struct holt_wait *wait) {
  struct cluster_call *call = HOLT_CONTAINER(wait, struct cluster_call, wait);
  if (!may_have_effect(call)) {
    call_free(call);
    lua_pushnil(L);
    return;
  }
  struct blame blame = {.object = call->object};
  struct lua_node *node = call->node;
  uint64_t number = call->request.number;
  enum shape shape = outcome_shape(call->shape);
  bool is_answered = !call->is_open && call->code == 0 && call->object != NULL;
  struct holt_buf answer = take_answer(L, call);
  call_free(call); /* the box at 1 keeps node and object */
  fail_with_outcome(L, node, &blame, shape, number, HOLT_EUNKNOWN);
  if (!is_answered) return;
  lua_pushvalue(L, 1);
  lua_pushinteger(L, shape);
  lua_pushlstring(L, answer.len > 0 ? (const char *)answer.data : "", answer.len);
  lua_pushcclosure(L, l_known_outcome, 3);
  lua_setfield(L, -2, "outcome");
}

struct cluster_call *holt__call_new(struct lua_node *node, struct lua_object *object, const char *what,
                                    enum shape shape) {
  struct cluster_call *call = holt_alloc(sizeof *call);
  call->node = holt__node_retain(node);
  call->object = object;
  holt_list_init(&call->object_list);
  if (object != NULL) {
    object->refs++;
    holt_list_push(&object->calls, &call->object_list);
  }
  call->what = what;
  call->shape = shape;
  call->request.cb = on_answer;
  call->request.arg = call;
  call->is_open = true;
  holt_list_init(&call->node_list);
  holt_list_push(&node->objects->calls, &call->node_list);
  return call;
}

int holt__call_park(lua_State *L, struct cluster_call *call) {
  holt_wait_init(&call->wait, L, call_finish, call_cancel);
  call->wait.is_take = is_take(call->shape);
  if (call->wait.is_take || outcome_shape(call->shape) == SHAPE_BYTES) call->wait.abandon = call_abandon;
  return holt_wait_park(L, &call->wait);
}

int holt__call_refuse(lua_State *L, struct lua_node *node, const struct holt_err *err) {
  if (!holt_wait_is_possible(L)) return holt_lua_fail(L, err);
  holt_wait_check(L);
  struct cluster_call *call = holt__call_new(node, NULL, "", SHAPE_NOTHING);
  call->is_open = false;
  holt_list_remove(&call->node_list); /* nobody else ends it */
  call->refusal = holt_alloc(sizeof *call->refusal);
  *call->refusal = *err;
  holt_wait_init(&call->wait, L, call_finish, call_cancel);
  holt_wait_wake(&call->wait);
  return holt_wait_park(L, &call->wait);
}

int holt__object_await(lua_State *L, struct lua_object *object, lua_CFunction read, int count) {
  struct blame blame = {.object = object};
  struct holt_cluster *cluster = holt__open_cluster(object->node, NULL);
  if (cluster == NULL || object->patience_ms == 0 || !holt_wait_is_possible(L))
    return holt__call_fail(L, object->node, &blame, HOLT_ENOLEADER);
  holt_wait_check(L);
  struct cluster_call *call = holt__call_new(object->node, object, "", SHAPE_NOTHING);
  call->read = read;
  call->read_count = count;
  holt_cluster_await_state(cluster, &call->request, object->patience_ms);
  return holt__call_park(L, call);
}

/* outcome(err, timeout): upvalues as fail_with_outcome pushes them */
static int l_outcome(lua_State *L) {
  uint64_t timeout_ms = holt_lua_opt_timeout(L, 2, "err:outcome", 5000);
  lua_settop(L, 0);
  lua_pushvalue(L, lua_upvalueindex(1)); /* to place 1, for call_finish */
  bool is_object = lua_toboolean(L, lua_upvalueindex(2));
  struct lua_object *object = is_object ? *(struct lua_object **)lua_touserdata(L, 1) : NULL;
  if (is_object && object == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  struct lua_node *node = is_object ? object->node : holt__node_of(L, 1);
  struct holt_err err;
  struct holt_cluster *cluster = holt__open_cluster(node, &err);
  if (cluster == NULL) return holt__call_refuse(L, node, &err);
  holt_wait_check(L);
  struct cluster_call *call =
      holt__call_new(node, object, "outcome", (enum shape)lua_tointeger(L, lua_upvalueindex(3)));
  holt_cluster_outcome(cluster, &call->request, (uint64_t)lua_tointeger(L, lua_upvalueindex(4)), timeout_ms);
  return holt__call_park(L, call);
}

/* --- Writes -------------------------------------------------------------------------------------------- */

struct cluster_call *holt__call_begin(lua_State *L, struct lua_node *node, struct lua_object *object,
                                      uint64_t timeout_ms, enum shape shape, bool is_claim,
                                      struct holt_err *err) {
  struct holt_cluster *cluster = holt__open_cluster(node, err);
  if (cluster == NULL) return NULL;
  holt__quota_allow_reserve(L, node);
  struct holt_buf command = holt_buf(node->scratch.command.data, node->scratch.command.len);
  if (holt_cluster_check_room(cluster, command, err) != 0) return NULL;
  struct cluster_call *call = holt__call_new(node, object, "this operation", shape);
  call->began_ns = holt__probe_ns(node);
  (is_claim ? holt_cluster_claim : holt_cluster_submit)(cluster, &call->request, command, timeout_ms);
  if (shape == SHAPE_COMMIT || shape == SHAPE_ANSWER) holt_cluster_unshare(cluster, &call->request);
  return call;
}

int holt__call_submit(lua_State *L, struct lua_node *node, struct lua_object *object, uint64_t timeout_ms,
                      enum shape shape, bool is_claim) {
  struct holt_err err;
  struct cluster_call *call = holt__call_begin(L, node, object, timeout_ms, shape, is_claim, &err);
  if (call != NULL) return holt__call_park(L, call);
  /* A parked caller keeps its encoded values. So without room, only a caller that tries in a loop parks. */
  if (err.code != HOLT_EBUSY || node->objects->busy_caller == L) return holt__call_refuse(L, node, &err);
  node->objects->busy_caller = L;
  return holt_lua_fail(L, &err);
}
