/* command.c - writes on shared objects, and every other call that waits for the cluster.
 *
 * - Encode key and values into scratch, write the command, submit it, park.
 * - Applied: the answer becomes true and what was there, or false and what is there.
 * - Refused by the objects (another kind, other options, the quota): nil, err in words.
 * - Not done, for certain (no quorum, too large, closed): nil, err.
 * - Unknown: nil, err, and err:outcome(timeout) waits for the answer under the same identity.
 * - Refused at once, for the node or the handle is closed: nil, err too, but other tasks run first: a loop
 * around such a call must not hold up the end of the process.
 * - The task is canceled: nobody waits any more; it may be done all the same.
 * - The node closes: nil, closed.
 * - A reserve gets a job while other Lua computes: the loop gives the job back, see l_object_take. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "binding/binding.h"
#include "binding/cluster/quota.h"
#include "binding/objects/object_impl.h"
#include "clients/clients.h"
#include "cluster/quota.h"

/* What the answer becomes in Lua. */
enum shape {
  SHAPE_NOTHING, /* true */
  SHAPE_WRITE,   /* true, old | false, found */
  SHAPE_IF,      /* true | false, found */
  SHAPE_REPLY,   /* bytes */
  SHAPE_BYTES,   /* done, bytes or false */
  SHAPE_JOB,     /* as l_object_take says */
  SHAPE_LIST     /* as l_command says */
};

struct cluster_call {
  struct holt_wait wait;
  struct holt_cluster_request request;
  struct holt_list node_list;
  struct lua_node *node;
  struct lua_object *object; /* counted; NULL for a call about no object, or about several */
  const char *what;          /* for messages: "barrier" */
  bool is_open;              /* the cluster has the request */
  enum shape shape;
  int code;
  uint64_t number;
  uint64_t began_ns;        /* of a write; 0: it is not measured */
  struct holt_err *refusal; /* owned: the call was refused in these words; NULL: it was not */
  lua_CFunction read;       /* runs once this member has the state; NULL: nothing */
  int read_count;           /* its arguments */
  struct holt_writer answer;
  struct holt_timer recall; /* of a reserve whose `lease_ms` is not 0 */
  uint64_t lease_ms, patience_ms;
  uint64_t recall_ms; /* when its job goes back; 0: the job has not waited for Lua */
  bool is_recalled;
};

static void call_free(struct cluster_call *call) {
  if (call->is_open && call->node->node != NULL)
    holt_cluster_cancel(holt_node_cluster(call->node->node), &call->request);
  if (call->lease_ms != 0) holt_timer_stop(&call->recall);
  holt_list_remove(&call->node_list);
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
    holt_histogram_add(&call->node->probe->commits, holt__probe_ns(call->node) - call->began_ns);
  if (answer.len > 0) holt_write_bytes(&call->answer, answer.data, answer.len);
  holt_list_remove(&call->node_list);
  holt_wait_wake(&call->wait);
}

void holt__cluster_calls_shut(struct lua_node *node) {
  HOLT_LIST_EACH(&node->cluster_calls, at, next) {
    struct cluster_call *call = HOLT_CONTAINER(at, struct cluster_call, node_list);
    if (call->is_open) holt_cluster_cancel(holt_node_cluster(node->node), &call->request);
    on_answer(call, HOLT_ECLOSED, holt_buf(NULL, 0), 0);
  }
}

void holt__object_calls_shut(struct lua_object *object) {
  struct lua_node *node = object->node;
  HOLT_LIST_EACH(&node->cluster_calls, at, next) {
    struct cluster_call *call = HOLT_CONTAINER(at, struct cluster_call, node_list);
    if (call->object != object) continue;
    if (call->is_open) holt_cluster_cancel(holt_node_cluster(node->node), &call->request);
    on_answer(call, HOLT_ECLOSED, holt_buf(NULL, 0), 0);
  }
}

/* --- Answers ------------------------------------------------------------------------------------------- */

/* What the call was about, for messages. */
struct blame {
  const char *what;
  const struct lua_object *object; /* NULL: no object, or several */
  struct holt_buf words;           /* of a client's member; empty: none */
};

/* Append the sickest member to `out`. Among equals it is the one that has taken the call. */
static void say_health(const struct holt_cluster_status *status, char *out, size_t cap) {
  const struct holt_cluster_member *worst = NULL;
  int worst_rank = 0;
  for (uint32_t i = 0; i < status->member_count; i++) {
    const struct holt_cluster_member *member = &status->members[i];
    bool is_own = member->is_self || strcmp(member->name, status->via) == 0;
    int rank = 2 * (int)member->diagnosis.health + is_own;
    if (!member->is_linked || rank <= worst_rank) continue;
    worst = member;
    worst_rank = rank;
  }
  if (worst == NULL || worst->diagnosis.health == HOLT_HEALTHY) return;
  size_t len = strlen(out);
  snprintf(out + len, cap - len, "; member '%s' %s %s: %s", worst->name,
           worst->diagnosis.health == HOLT_FAILED ? "has" : "is", holt_health_name(worst->diagnosis.health),
           holt_health_reason(worst->diagnosis));
}

/* Why there is no quorum: what keeps this node out, or the members that are not linked; and a full disk.
 * Returns whether this node is a client that no member serves. */
static bool say_more(struct holt_cluster *cluster, int code, char *out, size_t cap) {
  struct holt_cluster_status *status = holt_alloc(sizeof *status);
  holt_cluster_status(cluster, status);
  bool is_unserved = strcmp(status->state, "connecting") == 0;
  size_t len = 0;
  out[0] = '\0';
  if (strcmp(status->disk, "full") == 0) len += (size_t)snprintf(out, cap, "; the disk of this node is full");
  if (strcmp(status->state, "left") == 0)
    snprintf(out + len, cap - len, "; this node has left the cluster: node:join takes it back");
  else if (is_unserved)
    snprintf(out + len, cap - len, "; no member serves this client: %s", status->problem);
  else if (code != HOLT_EUNKNOWN && status->via[0] == '\0' &&
           (status->member_count == 0 || strcmp(status->state, "member") != 0))
    snprintf(out + len, cap - len, "; this node is in no cluster yet (%s): %s", status->state,
             status->problem);
  bool is_first = true, is_client = strcmp(status->role, "client") == 0;
  if (status->via[0] != '\0')
    snprintf(out + len, cap - len, "; this client is served by member '%s'", status->via);
  for (uint32_t i = 0; code == HOLT_ENOLEADER && !is_client && i < status->member_count && len < cap; i++) {
    const struct holt_cluster_member *member = &status->members[i];
    if (member->is_self || member->is_linked) continue;
    len += (size_t)snprintf(out + len, cap - len, "%s%s for %.0f s", is_first ? "; not connected: " : ", ",
                            member->name, (double)member->last_heard_ms / 1000);
    is_first = false;
  }
  if (!is_first && len < cap) snprintf(out + len, cap - len, "; start them, or repair the network");
  if (strcmp(status->disk, "full") != 0) say_health(status, out, cap);
  free(status);
  return is_unserved;
}

static int fail(lua_State *L, struct lua_node *node, const struct blame *blame, int code) {
  struct holt_err err;
  char subject[300], more[600] = "";
  if (blame->object != NULL)
    snprintf(subject, sizeof subject, "%s '%s'", holt_kind_name(blame->object->kind), blame->object->name);
  else
    snprintf(subject, sizeof subject, "%s", blame->what);
  struct holt_cluster *cluster = holt__open_cluster(node, NULL);
  bool is_waiting = code == HOLT_ENOLEADER || code == HOLT_EUNKNOWN || code == HOLT_ETIMEOUT;
  bool is_sick = cluster != NULL && holt_cluster_health(cluster).health != HOLT_HEALTHY;
  is_waiting |= code == HOLT_EBUSY && is_sick;
  bool is_unserved = is_waiting && cluster != NULL && say_more(cluster, code, more, sizeof more);
  const char *then = "";
  if (code == HOLT_EUNKNOWN)
    then = ": it may have been done, or may yet be; err:outcome(timeout) waits for the answer";
  if (code == HOLT_EBUSY)
    then = ": the leader took nothing more until the time-out (it may be handing over); nothing was done, "
           "try again";
  if (code == HOLT_EBUSY && is_sick) then = ": nothing was done, try again";
  if (code == HOLT_ETOOLARGE)
    then = ": split it, or raise the option cluster.max_entry_bytes (at most 7 MiB) on all members";
  if (blame->words.len > 0)
    holt_err_set(&err, code, "%s: %.*s", subject, (int)blame->words.len, (const char *)blame->words.data);
  else if ((code == HOLT_EWRONGKIND || code == HOLT_EOPTIONS) && blame->object != NULL)
    holt__object_blame(blame->object, code, &err);
  else if (code == HOLT_EQUOTA)
    holt__quota_refusal(node, blame->object, &err);
  else if (code == HOLT_ENOLEADER && is_unserved)
    holt_err_set(&err, code, "%s: %s", subject, more + strlen("; "));
  else
    holt_err_set(&err, code, "%s: %s%s%s", subject, holt_err_text(code), then, more);
  return holt_lua_fail(L, &err);
}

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

/* done and bytes of the last operation; whether the first one was done */
static int push_job(lua_State *L, struct holt_answer *answer) {
  struct holt_result first = {0};
  holt_answer_next(answer, &first);
  struct holt_result last = first;
  for (struct holt_result next; holt_answer_next(answer, &next) == 0;) last = next;
  lua_pushboolean(L, last.is_done);
  push_bytes(L, &last);
  lua_pushboolean(L, first.is_done);
  return 3;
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
  if (rc != 0) return fail(L, node, blame, rc);
  if (answer.type == HOLT_ANSWER_ERROR) return fail(L, node, blame, answer.code);
  if (answer.type == HOLT_ANSWER_CONFLICT) {
    lua_pushboolean(L, 0);
    lua_pushinteger(L, (lua_Integer)answer.at + 1);
    return 2;
  }
  if (shape == SHAPE_BYTES) {
    struct holt_result result;
    if (holt_answer_next(&answer, &result) != 0) return fail(L, node, blame, HOLT_EPROTOCOL);
    lua_pushboolean(L, result.is_done);
    push_bytes(L, &result);
    return 2;
  }
  if (shape == SHAPE_JOB) return push_job(L, &answer);
  return shape == SHAPE_LIST ? push_list(L, &answer)
                             : push_write(L, blame->object, &answer, shape == SHAPE_IF);
}

static int l_outcome(lua_State *L);

/* nil, err, where err:outcome(timeout) asks again. Place 1 is what keeps object or node alive. */
static int fail_unknown(lua_State *L, struct lua_node *node, const struct blame *blame, enum shape shape,
                        uint64_t number) {
  int count = fail(L, node, blame, HOLT_EUNKNOWN);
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
  struct holt_writer before = node->answer;
  node->answer = call->answer;
  call->answer = before;
  return holt_buf(node->answer.data, node->answer.len);
}

/* In place of the results of push_job, which are on top. */
static int push_recalled(lua_State *L) {
  lua_pushboolean(L, 0);
  lua_pushboolean(L, 1);
  lua_pushvalue(L, -3);
  return 3;
}

/* Place 1 of the stack is the box of the object, or the node's table. */
static int call_finish(lua_State *L, struct holt_wait *wait) {
  struct cluster_call *call = HOLT_CONTAINER(wait, struct cluster_call, wait);
  if (call->refusal != NULL) {
    struct holt_err refusal = *call->refusal;
    call_free(call);
    return holt_lua_fail(L, &refusal);
  }
  struct blame blame = {.what = call->what, .object = call->object};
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
    return is_recalled && count == 3 && lua_toboolean(L, -3) ? push_recalled(L) : count;
  }
  if (code == HOLT_EUNKNOWN && number != 0) return fail_unknown(L, node, &blame, shape, number);
  blame.words = answer;
  if (code == HOLT_ENOTFOUND && strcmp(blame.what, "outcome") == 0)
    blame.words = holt_buf_text("the outcome is not known any more; it may have been done");
  return fail(L, node, &blame, code);
}

static void call_cancel(struct holt_wait *wait) {
  call_free(HOLT_CONTAINER(wait, struct cluster_call, wait));
}

/* The operation goes on without its caller: push the error `unknown`, whose outcome tells how it ends. */
static void call_abandon(lua_State *L, struct holt_wait *wait) {
  struct cluster_call *call = HOLT_CONTAINER(wait, struct cluster_call, wait);
  struct blame blame = {.object = call->object};
  struct lua_node *node = call->node;
  uint64_t number = call->request.number;
  enum shape shape = call->shape;
  call_free(call); /* the box at 1 keeps node and object */
  fail_unknown(L, node, &blame, shape, number);
}

static struct cluster_call *call_new(struct lua_node *node, struct lua_object *object, const char *what,
                                     enum shape shape) {
  struct cluster_call *call = holt_alloc(sizeof *call);
  call->node = holt__node_retain(node);
  call->object = object;
  if (object != NULL) object->refs++;
  call->what = what;
  call->shape = shape;
  call->request.cb = on_answer;
  call->request.arg = call;
  call->is_open = true;
  holt_list_init(&call->node_list);
  holt_list_push(&node->cluster_calls, &call->node_list);
  return call;
}

static int park(lua_State *L, struct cluster_call *call) {
  holt_wait_init(&call->wait, L, call_finish, call_cancel);
  if (call->shape == SHAPE_BYTES || call->shape == SHAPE_JOB) call->wait.abandon = call_abandon;
  return holt_wait_park(L, &call->wait);
}

/* nil, err, once other tasks have run. Place 1 is what keeps the node alive. */
static int refuse(lua_State *L, struct lua_node *node, const struct holt_err *err) {
  if (!holt_wait_is_possible(L)) return holt_lua_fail(L, err);
  holt_wait_check(L);
  struct cluster_call *call = call_new(node, NULL, "", SHAPE_NOTHING);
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
    return fail(L, object->node, &blame, HOLT_ENOLEADER);
  holt_wait_check(L);
  struct cluster_call *call = call_new(object->node, object, "", SHAPE_NOTHING);
  call->read = read;
  call->read_count = count;
  holt_cluster_await_state(cluster, &call->request, object->patience_ms);
  return park(L, call);
}

/* outcome(err, timeout): upvalues as fail_unknown pushes them */
static int l_outcome(lua_State *L) {
  uint64_t timeout_ms = lua_isnoneornil(L, 2) ? 5000 : holt_lua_check_seconds(L, 2);
  lua_settop(L, 0);
  lua_pushvalue(L, lua_upvalueindex(1)); /* to place 1, for call_finish */
  bool is_object = lua_toboolean(L, lua_upvalueindex(2));
  struct lua_object *object = is_object ? *(struct lua_object **)lua_touserdata(L, 1) : NULL;
  if (is_object && object == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  struct lua_node *node = is_object ? object->node : holt__node_of(L, 1);
  struct holt_err err;
  struct holt_cluster *cluster = holt__open_cluster(node, &err);
  if (cluster == NULL) return refuse(L, node, &err);
  holt_wait_check(L);
  struct cluster_call *call =
      call_new(node, object, "outcome", (enum shape)lua_tointeger(L, lua_upvalueindex(3)));
  holt_cluster_outcome(cluster, &call->request, (uint64_t)lua_tointeger(L, lua_upvalueindex(4)), timeout_ms);
  return park(L, call);
}

/* --- Writes -------------------------------------------------------------------------------------------- */

/* Submit the node's command. NULL, with a sentence: it is refused. */
static struct cluster_call *begin(lua_State *L, struct lua_node *node, struct lua_object *object,
                                  uint64_t timeout_ms, enum shape shape, bool is_claim,
                                  struct holt_err *err) {
  struct holt_cluster *cluster = holt__open_cluster(node, err);
  if (cluster == NULL) return NULL;
  if (!holt__quota_admit(L, node, cluster)) {
    holt__quota_refusal(node, object, err);
    return NULL;
  }
  struct holt_buf command = holt_buf(node->command.data, node->command.len);
  if (holt_cluster_check_room(cluster, command, err) != 0) return NULL;
  struct cluster_call *call = call_new(node, object, "this operation", shape);
  call->began_ns = holt__probe_ns(node);
  (is_claim ? holt_cluster_claim : holt_cluster_submit)(cluster, &call->request, command, timeout_ms);
  return call;
}

static int submit(lua_State *L, struct lua_node *node, struct lua_object *object, uint64_t timeout_ms,
                  enum shape shape, bool is_claim) {
  struct holt_err err;
  struct cluster_call *call = begin(L, node, object, timeout_ms, shape, is_claim, &err);
  if (call != NULL) return park(L, call);
  /* A parked caller keeps its encoded values. So without room, only a caller that tries in a loop parks. */
  if (err.code != HOLT_EBUSY || node->busy_caller == L) return refuse(L, node, &err);
  node->busy_caller = L;
  return holt_lua_fail(L, &err);
}

void holt__submit_op(const struct lua_object *object, struct holt_cluster_request *request, uint8_t op,
                     const struct holt_op_args *args, uint64_t timeout_ms) {
  struct holt_writer bytes = {0}; /* Lua may be in the middle of the node's command */
  struct holt_command command;
  holt_command_begin(&command, &bytes, false);
  uint8_t number = holt_command_object(&command, object->kind, object->name, object->options);
  holt_command_op_args(&command, number, op, args);
  holt_command_end(&command);
  holt_cluster_submit(holt_node_cluster(object->node->node), request, holt_buf(bytes.data, bytes.len),
                      timeout_ms);
  holt_writer_free(&bytes);
}

bool holt__last_result(struct holt_buf bytes, struct holt_result *result) {
  struct holt_answer answer;
  bool has_any = false;
  if (holt_answer_read(&answer, bytes) != 0 || answer.type != HOLT_ANSWER_DONE) return false;
  for (struct holt_result next; holt_answer_next(&answer, &next) == 0; has_any = true) *result = next;
  return has_any;
}

/* object_write(box, op, timeout, key, value, expected) -> true, old | false, found | nil, err */
static int l_object_write(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  lua_Integer op = luaL_checkinteger(L, 2);
  const struct holt_op_shape *shape =
      op > 0 && op < HOLT_OPS ? holt_op_shape(object->kind, (uint8_t)op) : NULL;
  if (shape == NULL || shape->numbers + shape->texts != 0)
    return luaL_argerror(L, 2, "not an operation of this kind");
  uint64_t timeout_ms = holt_lua_check_seconds(L, 3);
  lua_settop(L, 6);
  holt_wait_check(L);
  struct lua_node *node = object->node;
  struct holt_buf key = {0}, value = {0}, expected = {0};
  struct holt_err err;
  int rc = 0;
  if (shape->fields & HOLT_HAS_KEY) rc = holt__key_bytes(L, object, 4, &node->parts[0], &key, &err);
  if (rc == 0 && shape->fields & HOLT_HAS_VALUE)
    rc = holt__value_bytes(L, object, 5, &node->parts[1], &value, &err);
  if (rc == 0 && shape->fields & HOLT_HAS_EXPECTED)
    rc = holt__value_bytes(L, object, 6, &node->parts[2], &expected, &err);
  if (rc != 0) return holt_lua_fail(L, &err);
  if (object->is_closed && holt__object_find(object, &(struct holt_object *){NULL}, &err) != 0)
    return refuse(L, node, &err);
  if (holt__object_room(node, object, &err) != 0) return refuse(L, node, &err);
  struct holt_command command;
  node->command.len = 0;
  holt_command_begin(&command, &node->command, false);
  uint8_t number = holt_command_object(&command, object->kind, object->name, object->options);
  holt_command_op(&command, number, (uint8_t)op, key, value, expected);
  holt_command_end(&command);
  return submit(L, node, object, timeout_ms, shape->result == HOLT_RESULT_FOUND ? SHAPE_IF : SHAPE_WRITE,
                false);
}

static const struct holt_op_shape *check_op(lua_State *L, const struct lua_object *object, int at) {
  lua_Integer op = luaL_checkinteger(L, at);
  const struct holt_op_shape *shape =
      op > 0 && op < HOLT_OPS ? holt_op_shape(object->kind, (uint8_t)op) : NULL;
  if (shape == NULL || (shape->fields & ~HOLT_HAS_VALUE) != 0)
    luaL_argerror(L, at, "not an operation of this kind without a key");
  return shape;
}

/* The numbers and texts of an operation, from place `at` on. Returns the place behind them. */
static int check_args(lua_State *L, const struct holt_op_shape *shape, int at, struct holt_op_args *args) {
  for (int i = 0; i < shape->numbers; i++) args->numbers[i] = (uint64_t)luaL_checkinteger(L, at++);
  for (int i = 0; i < shape->texts; i++, at++) {
    args->texts[i].data = (const uint8_t *)luaL_checklstring(L, at, &args->texts[i].len);
    luaL_argcheck(L, args->texts[i].len <= HOLT_KEY_MAX, at, "too long");
  }
  return at;
}

static int apply(lua_State *L, enum shape result, bool is_claim) {
  struct lua_object *object = holt__check_object(L, 1);
  const struct holt_op_shape *shape = check_op(L, object, 2);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 3);
  struct holt_op_args args = {0};
  check_args(L, shape, 5, &args);
  holt_wait_check(L);
  struct lua_node *node = object->node;
  struct holt_err err;
  if (shape->fields & HOLT_HAS_VALUE &&
      holt__value_bytes(L, object, 4, &node->parts[1], &args.value, &err) != 0)
    return holt_lua_fail(L, &err);
  if (holt__object_room(node, object, &err) != 0) return refuse(L, node, &err);
  struct holt_command command;
  node->command.len = 0;
  holt_command_begin(&command, &node->command, false);
  uint8_t number = holt_command_object(&command, object->kind, object->name, object->options);
  holt_command_op_args(&command, number, shape->op, &args);
  holt_command_end(&command);
  return submit(L, node, object, timeout_ms, result, is_claim);
}

/* object_apply(box, op, timeout, value, number, …, text, …) -> done, bytes or false | nil, err: one operation
 * without key and conditions, for which Lua makes no table. The caller knows that all members support it. */
static int l_object_apply(lua_State *L) {
  return apply(L, SHAPE_BYTES, false);
}

/* Whether the leader may decline a command on this queue: see holt_cluster_claim. The log reports what is
 * wrong with a handle that cannot read its queue. HOLT_ECLOSED with a sentence, else 0. */
static int may_claim(struct lua_object *object, bool *out, struct holt_err *err) {
  int rc = holt__object_find(object, &(struct holt_object *){NULL}, err);
  *out = rc == 0 || (rc == HOLT_EAGAIN && holt_node_client(object->node->node) != NULL);
  return rc == HOLT_ECLOSED ? rc : 0;
}

/* object_claim(box, op, timeout): a pop as by object_write, which the leader may decline */
static int l_object_claim(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  luaL_argcheck(L, luaL_checkinteger(L, 2) == HOLT_OP_POP, 2, "not a pop");
  struct holt_err err;
  bool is_claim;
  if (may_claim(object, &is_claim, &err) != 0) return refuse(L, object->node, &err);
  return apply(L, SHAPE_WRITE, is_claim);
}

/* --- Reserves ------------------------------------------------------------------------------------------ */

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
    shapes[count] = check_op(L, object, at);
    if (shapes[count]->fields & HOLT_HAS_VALUE)
      args[count].value.data = (const uint8_t *)luaL_checklstring(L, at + 1, &args[count].value.len);
    at = check_args(L, shapes[count], at + 2, &args[count]);
  } while (++count < 2 && at <= lua_gettop(L));
  holt_wait_check(L);
  struct holt_err err;
  bool is_claim = false;
  struct holt_cluster *cluster = holt__open_cluster(node, &err);
  if (cluster == NULL || (count == 1 && dead == NULL && may_claim(object, &is_claim, &err) != 0) ||
      holt__object_room(node, object, &err) != 0 ||
      (dead != NULL && holt__object_room(node, dead, &err) != 0))
    return refuse(L, node, &err);
  struct holt_command command;
  node->command.len = 0;
  holt_command_begin(&command, &node->command, false);
  uint8_t number = holt_command_object(&command, object->kind, object->name, object->options);
  if (dead != NULL) holt_command_object(&command, dead->kind, dead->name, dead->options);
  for (int i = 0; i < count; i++) {
    if (holt_cluster_knows(cluster, shapes[i]->version, &err) != 0) return refuse(L, node, &err);
    holt_command_op_args(&command, number, shapes[i]->op, &args[i]);
  }
  holt_command_end(&command);
  struct cluster_call *call = begin(L, node, object, timeout_ms, SHAPE_JOB, is_claim, &err);
  if (call == NULL) return refuse(L, node, &err);
  call->lease_ms = args[count - 1].numbers[0];
  holt_timer_init(&call->recall, holt_script_env(node->script), on_recall, call);
  call->patience_ms = patience_ms;
  if (call->lease_ms != 0) holt_timer_start(&call->recall, RECALL_LOOK_MS);
  return park(L, call);
}

/* --- Commands of any shape ----------------------------------------------------------------------------- */

/* Bytes at `place` of the list at `index`; false or nil is none. They live as long as the list. */
static struct holt_buf list_bytes(lua_State *L, int index, lua_Integer place) {
  struct holt_buf bytes = {0};
  if (lua_rawgeti(L, index, place) == LUA_TSTRING)
    bytes.data = (const uint8_t *)lua_tolstring(L, -1, &bytes.len);
  lua_pop(L, 1);
  return bytes;
}

static lua_Integer list_integer(lua_State *L, int index, lua_Integer place) {
  lua_rawgeti(L, index, place);
  lua_Integer value = lua_tointeger(L, -1);
  lua_pop(L, 1);
  return value;
}

/* Whether all keys at every fifth place of the list at `index`, from the third on, may be keys; else in
 * words. */
static int check_keys(lua_State *L, int index, const struct lua_object *only, struct holt_err *err) {
  for (lua_Integer i = 1, n = (lua_Integer)lua_rawlen(L, index); i <= n; i += 5) {
    size_t len = list_bytes(L, index, i + 2).len;
    if (len > HOLT_KEY_MAX)
      return holt_err_set(err, HOLT_ETOOLARGE, "%s '%s': the key: it has %zu bytes, at most %d are allowed",
                          holt_kind_name(only->kind), only->name, len, HOLT_KEY_MAX);
  }
  return 0;
}

/* The arguments of the operation at index `at` of the list. An operation takes five elements; the last one is
 * `expected`, or a list of numbers and texts if the operation's shape has them. */
static int read_args(lua_State *L, lua_Integer at, const struct lua_object *object,
                     const struct holt_op_shape *shape, struct holt_op_args *args, struct holt_err *err) {
  *args = (struct holt_op_args){.key = list_bytes(L, 6, at + 2), .value = list_bytes(L, 6, at + 3)};
  if (shape->numbers + shape->texts == 0) {
    args->expected = list_bytes(L, 6, at + 4);
    return 0;
  }
  if (lua_rawgeti(L, 6, at + 4) != LUA_TTABLE)
    return holt_err_set(err, HOLT_EINVAL, "%s needs its arguments", shape->name);
  int list = lua_gettop(L);
  for (int i = 0; i < shape->numbers; i++) args->numbers[i] = (uint64_t)list_integer(L, list, i + 1);
  for (int i = 0; i < shape->texts; i++) {
    args->texts[i] = list_bytes(L, list, shape->numbers + i + 1);
    if (args->texts[i].len > HOLT_KEY_MAX)
      return holt_err_set(err, HOLT_ETOOLARGE, "%s '%s': a text of %zu bytes, at most %d are allowed",
                          holt_kind_name(object->kind), object->name, args->texts[i].len, HOLT_KEY_MAX);
  }
  lua_pop(L, 1); /* `args` borrows from the list, which the operations hold */
  return 0;
}

/* Write the operations at 6 after the objects at 4. `version`: the first cluster version that supports them
 * all. */
static int write_ops(lua_State *L, struct holt_command *command, uint8_t *version, struct holt_err *err) {
  for (lua_Integer i = 1, n = (lua_Integer)lua_rawlen(L, 6); i <= n; i += 5) {
    lua_Integer place = list_integer(L, 6, i), op = list_integer(L, 6, i + 1);
    lua_rawgeti(L, 4, place);
    const struct lua_object *object = holt__check_object(L, -1);
    lua_pop(L, 1);
    const struct holt_op_shape *shape =
        op > 0 && op < HOLT_OPS ? holt_op_shape(object->kind, (uint8_t)op) : NULL;
    if (shape == NULL) return holt_err_set(err, HOLT_EINVAL, "not an operation of this kind");
    if (shape->version > *version) *version = shape->version;
    if (holt_kind_version(object->kind) > *version) *version = holt_kind_version(object->kind);
    struct holt_op_args args;
    int rc = read_args(L, i, object, shape, &args, err);
    if (rc != 0) return rc;
    holt_command_op_args(command, (uint8_t)(place - 1), (uint8_t)op, &args);
  }
  return 0;
}

/* command(node, timeout, is_silent, boxes, conditions, operations) -> true, { done, … }, { bytes or false, …
 * }, revision | false, number of the condition that failed | nil, err. Conditions: { place of the box, type,
 * key, value, revision, … }, operations: { place of the box, op, key, value, expected or { number, …, text, …
 * }, … }, bytes or false. The revision is that of the command's entry. Before version 4 it is nil if the
 * answer comes from an older member, or is a repeat from the session. */
static int l_command(lua_State *L) {
  struct lua_node *node = holt__node_of(L, 1);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 2);
  bool is_silent = lua_toboolean(L, 3);
  for (int i = 4; i <= 6; i++) luaL_checktype(L, i, LUA_TTABLE);
  lua_settop(L, 6);
  holt_wait_check(L);
  lua_Integer boxes = (lua_Integer)lua_rawlen(L, 4);
  luaL_argcheck(L, boxes <= HOLT_COMMAND_OBJECTS_MAX, 4, "too many objects in one operation");
  luaL_argcheck(L, boxes > 0, 4, "an operation needs an object");
  struct holt_err err;
  for (lua_Integer i = boxes; i > 1; i--) {
    lua_rawgeti(L, 4, i);
    holt__check_object(L, -1);
    lua_pop(L, 1);
  }
  lua_rawgeti(L, 4, 1);
  struct lua_object *only = holt__check_object(L, -1);
  lua_pop(L, 1);
  if (check_keys(L, 5, only, &err) != 0 || check_keys(L, 6, only, &err) != 0) return holt_lua_fail(L, &err);
  struct holt_command command;
  node->command.len = 0;
  holt_command_begin(&command, &node->command, is_silent);
  for (lua_Integer i = 1; i <= boxes; i++) {
    lua_rawgeti(L, 4, i);
    struct lua_object *object = holt__check_object(L, -1);
    holt_command_object(&command, object->kind, object->name, object->options);
    lua_pop(L, 1);
    if (holt__object_room(node, object, &err) != 0) return refuse(L, node, &err);
  }
  uint8_t version = 1;
  for (lua_Integer i = 1, n = (lua_Integer)lua_rawlen(L, 5); i <= n; i += 5) {
    lua_Integer type = list_integer(L, 5, i + 1);
    luaL_argcheck(L, type > 0 && type < HOLT_CONDITIONS, 5, "no such condition");
    holt_command_condition(&command, (uint8_t)(list_integer(L, 5, i) - 1), (uint8_t)type,
                           list_bytes(L, 5, i + 2), list_bytes(L, 5, i + 3),
                           (uint64_t)list_integer(L, 5, i + 4));
    uint8_t needed = holt_condition_version((uint8_t)type);
    if (needed > version) version = needed;
  }
  if (write_ops(L, &command, &version, &err) != 0) return holt_lua_fail(L, &err);
  holt_command_end(&command);
  struct holt_cluster *cluster = version > 1 ? holt__open_cluster(node, NULL) : NULL;
  if (cluster != NULL && holt_cluster_knows(cluster, version, &err) != 0) {
    holt_err_prefix(&err, "%s '%s'", holt_kind_name(only->kind), only->name);
    return refuse(L, node, &err);
  }
  if (boxes != 1) only = NULL;
  if (only != NULL) { /* messages name it */
    lua_rawgeti(L, 4, 1);
    lua_replace(L, 1);
  }
  return submit(L, node, only, timeout_ms, SHAPE_LIST, false);
}

/* --- Calls about no object ----------------------------------------------------------------------------- */

/* wait(node, what, timeout, name) -> true | nil, err: ready, barrier, leave, transfer (name or nil), remove,
 * applied, state; session, which only a client waits for */
static int l_cluster_wait(lua_State *L) {
  static const char *const names[] = {"ready",   "barrier", "leave",   "transfer", "remove",
                                      "applied", "state",   "session", NULL};
  struct lua_node *node = holt__node_of(L, 1);
  int what = luaL_checkoption(L, 2, NULL, names);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 3);
  const char *name = luaL_optstring(L, 4, NULL);
  struct holt_err err;
  struct holt_cluster *cluster = holt__open_cluster(node, &err);
  if (cluster == NULL) return refuse(L, node, &err);
  bool is_client = holt_node_client(node->node) != NULL;
  if (is_client && what >= 2 && what <= 4) {
    holt_err_set(&err, HOLT_EUNSUPPORTED, "%s: this node is a client; call that on a member", names[what]);
    return refuse(L, node, &err);
  }
  if (!is_client && what == 7) {
    lua_pushboolean(L, 1);
    return 1;
  }
  holt_wait_check(L);
  static const char *const subjects[] = {"ready",   "a linearizable read", "leave",    "transfer", "remove",
                                         "applied", "a local read",        "a session"};
  struct cluster_call *call = call_new(node, NULL, subjects[what], SHAPE_NOTHING);
  switch (what) {
  case 0:
    holt_cluster_ready(cluster, &call->request, timeout_ms);
    break;
  case 1:
    holt_cluster_barrier(cluster, &call->request, timeout_ms);
    break;
  case 2:
    holt_cluster_leave(cluster, &call->request, timeout_ms);
    break;
  case 3:
    holt_cluster_transfer(cluster, &call->request, name, timeout_ms);
    break;
  case 5:
    holt_cluster_applied(cluster, &call->request, timeout_ms);
    break;
  case 6:
    holt_cluster_await_state(cluster, &call->request, timeout_ms);
    break;
  case 7:
    holt_client_await_session(holt_node_client(node->node), &call->request, timeout_ms);
    break;
  default:
    holt_cluster_remove(cluster, &call->request, name, timeout_ms);
  }
  return park(L, call);
}

/* client_ask(node, timeout, bytes) -> the bytes of the member's reply | nil, err */
static int l_client_ask(lua_State *L) {
  struct lua_node *node = holt__node_of(L, 1);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 2);
  struct holt_buf question;
  question.data = (const uint8_t *)luaL_checklstring(L, 3, &question.len);
  uint64_t slack_ms = lua_isnoneornil(L, 4) ? 0 : holt_lua_check_seconds(L, 4);
  struct holt_err err;
  struct holt_cluster *cluster = holt__open_cluster(node, &err);
  if (cluster == NULL) return refuse(L, node, &err);
  luaL_argcheck(L, holt_node_client(node->node) != NULL, 1, "not a client");
  if (question.len > HOLT_QUESTION_MAX) return holt_lua_fail_code(L, HOLT_ETOOLARGE);
  holt_wait_check(L);
  struct cluster_call *call = call_new(node, NULL, "a read", SHAPE_REPLY);
  holt_client_ask(holt_node_client(node->node), &call->request, question, timeout_ms, slack_ms);
  return park(L, call);
}

void holt__binding_commands(lua_State *L) {
  static const luaL_Reg functions[] = {{"object_write", l_object_write}, {"object_apply", l_object_apply},
                                       {"object_claim", l_object_claim}, {"object_take", l_object_take},
                                       {"command", l_command},           {"cluster_wait", l_cluster_wait},
                                       {"client_ask", l_client_ask},     {NULL, NULL}};
  lua_pushvalue(L, -2);
  lua_pushvalue(L, -2);
  luaL_setfuncs(L, functions, 1);
  lua_pop(L, 1);
}
