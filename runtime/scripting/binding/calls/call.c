/* call.c - node:call: encode the request, hand it to the bus, wait for what comes of it.
 *
 * - The bus refuses it at once (too large, too many under way, closed): nil, err; nothing was sent.
 * - Else the coroutine parks until the bus tells the outcome, at the latest at the deadline.
 * - A member has yet to apply a write that the reply may tell of: the reply is held (cluster/freshness.h),
 *   at most until the deadline.
 * - The task is canceled: the call is given up. The node closes: nil, closed.
 *
 * A *posted* call has no coroutine: a callback gets its outcome between two turns. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/bounds.h"
#include "base/cold.h"
#include "base/log.h"
#include "base/mem.h"
#include "consensus/cluster/cluster.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/calls/calls.h"
#include "scripting/binding/script/trace.h"

#define PAYLOAD    "holt.payload"
#define RAISED_MAX 400 /* bytes of what a handler raised, as serve.c sends it */

/* See l_expire_calls. */
struct expiry {
  int is_set;
  lua_Number absence_max;
};

struct held_reply {
  struct holt_input input;
  struct holt_timer deadline;
  struct call *call;
};

struct call {
  struct holt_wait wait;
  struct holt_list node_list;
  struct lua_node *node;
  struct holt_call *call; /* NULL once answered */
  int callback_ref;       /* of a posted call; else LUA_NOREF */
  lua_Integer place;      /* of a posted call, in the list of its subjects */
  struct expiry expiry;
  uint64_t deadline_ms;
  struct held_reply *held; /* owned; NULL unless the reply is held */
  struct holt_err err;
  bool may_have_run;
  uint8_t codec;
  char responder[65];
  char client[HOLT_NAME_MAX + 1]; /* The name of the client for which it is made, or "". */
  struct holt_writer payload;
  char subject[HOLT_SUBJECT_MAX + 1];
};

struct node_calls {
  struct holt_list waiting;  /* for their answer */
  struct holt_list answered; /* posted calls whose callback has yet to run */
};

void holt__calls_init(struct lua_node *node) {
  node->calls = holt_alloc(sizeof *node->calls);
  holt_list_init(&node->calls->waiting);
  holt_list_init(&node->calls->answered);
}

static void held_free(struct held_reply *held) {
  held->call->held = NULL;
  holt_freshness_cancel(&held->input);
  holt_timer_stop(&held->deadline);
  free(held);
}

static void call_free(struct call *call) {
  if (call->held != NULL) held_free(call->held);
  if (call->call != NULL) holt_call_cancel(call->call);
  holt_list_remove(&call->node_list);
  holt_writer_free(&call->payload);
  holt__node_release(call->node);
  free(call);
}

static int push_failure(lua_State *L, const struct holt_err *err, bool may_have_run) {
  holt_lua_fail(L, err);
  holt__set_bool(L, "may_have_run", may_have_run);
  return 2;
}

/* err.remote = { code, message }, where the handler raised an error with a code. */
static void set_remote(lua_State *L, struct holt_buf raised) {
  const uint8_t *end = raised.len == 0 ? NULL : memchr(raised.data, 0, raised.len);
  if (end == NULL) return;
  size_t message_len = (size_t)(end - raised.data);
  lua_createtable(L, 0, 2);
  holt__set_buf(L, "code", holt_buf(end + 1, raised.len - message_len - 1));
  holt__set_buf(L, "message", holt_buf(raised.data, message_len));
  holt_lua_mark_err(L);
  lua_setfield(L, -2, "remote");
}

/* decode(reply bytes, call) in a protected call: a reply that cannot be read is an expected failure. */
static int l_decode(lua_State *L) {
  const struct call *call = lua_touserdata(L, 1);
  struct holt__origin from = {.kind = "the reply to", .subject = call->subject, .node = call->responder};
  struct holt_buf bytes = holt_buf(call->payload.data, call->payload.len);
  return holt__values_push(L, call->node->codecs, call->codec, bytes, &from);
}

/* Without a quorum a client keeps moving from member to member, which breaks its calls. Add that cause to
 * the message of `err`. */
static void add_client_outage(const struct lua_node *node, struct holt_err *err) {
  struct holt_cluster *cluster = holt__open_cluster(node, NULL);
  if (cluster == NULL) return;
  struct holt_cluster_status *status = holt_alloc(sizeof *status);
  holt_cluster_status(cluster, status);
  if (strcmp(status->role, "client") == 0 && !status->has_quorum) {
    size_t len = strlen(err->message);
    snprintf(err->message + len, sizeof err->message - len,
             "; this client has reached no member with a quorum for %.0f s",
             (double)status->no_quorum_ms / 1000);
  }
  free(status);
}

static int call_finish(lua_State *L, struct holt_wait *wait) {
  struct call *call = HOLT_CONTAINER(wait, struct call, wait);
  if (call->err.code != 0) {
    struct holt_err err = call->err;
    if (err.code == HOLT_EUNREACHABLE) add_client_outage(call->node, &err);
    bool may_have_run = call->may_have_run;
    char raised[RAISED_MAX];
    size_t raised_len = call->payload.len < sizeof raised ? call->payload.len : sizeof raised;
    if (raised_len > 0) memcpy(raised, call->payload.data, raised_len);
    call_free(call);
    push_failure(L, &err, may_have_run);
    if (err.code == HOLT_EREMOTE) set_remote(L, holt_buf(raised, raised_len));
    return 2;
  }
  int before = lua_gettop(L);
  lua_pushcfunction(L, l_decode);
  lua_pushlightuserdata(L, call);
  int status = lua_pcall(L, 1, LUA_MULTRET, 0);
  call_free(call);
  if (status == LUA_OK) return lua_gettop(L) - before;
  if (lua_type(L, -1) == LUA_TTABLE) { /* it ran, and answered what we cannot read */
    holt__set_bool(L, "may_have_run", true);
  }
  lua_pushnil(L);
  lua_insert(L, -2);
  return 2;
}

static void call_cancel(struct holt_wait *wait) {
  call_free(HOLT_CONTAINER(wait, struct call, wait));
}

static void call_end(struct call *call) {
  call->call = NULL;
  holt_list_remove(&call->node_list);
  if (call->callback_ref == LUA_NOREF) {
    holt_wait_wake(&call->wait);
    return;
  }
  holt_list_push(&call->node->calls->answered, &call->node_list);
  holt_source_ready(call->node->script, &call->node->source);
}

static void on_reply_released(struct holt_input *input) {
  struct held_reply *held = HOLT_CONTAINER(input, struct held_reply, input);
  struct call *call = held->call;
  held_free(held);
  call_end(call);
}

/* The handler has run, so the caller gets its reply, and no timeout. */
static void on_reply_due(void *arg) {
  struct held_reply *held = arg;
  holt_freshness_release(held->call->node->member, &held->input);
}

static HOLT_NOINLINE void hold_reply(struct call *call) {
  struct holt_env *env = holt_script_env(call->node->script);
  struct held_reply *held = holt_alloc(sizeof *held);
  held->call = call;
  call->held = held;
  call->call = NULL;
  holt_list_remove(&call->node_list);
  holt_timer_init(&held->deadline, env, on_reply_due, held);
  holt_timer_start(&held->deadline, holt_sub_or_zero(call->deadline_ms, holt_env_now_ms(env)));
  holt_freshness_hold(call->node->member, HOLT_INPUT_BUS, &held->input, on_reply_released);
}

static bool is_reply_early(const struct call *call) {
  bool has_run = call->err.code == 0 || call->err.code == HOLT_EREMOTE;
  if (!has_run || call->node->member == NULL) return false;
  if (call->subject[0] == '_' && holt__is_diagnostic(call->subject)) return false;
  return holt__is_input_early(call->node);
}

static void on_result(void *arg, const struct holt_call_result *result) {
  struct call *call = arg;
  if (result->err.code != 0) call->err = result->err;
  call->may_have_run = result->may_have_run;
  call->codec = result->codec;
  memcpy(call->responder, result->node, strlen(result->node) + 1);
  if (result->payload.len > 0) holt_write_bytes(&call->payload, result->payload.data, result->payload.len);
  if (is_reply_early(call))
    hold_reply(call);
  else
    call_end(call);
}

void holt__calls_shut(struct lua_node *node) {
  HOLT_LIST_EACH(&node->calls->waiting, at, next) {
    struct call *call = HOLT_CONTAINER(at, struct call, node_list);
    holt_call_cancel(call->call);
    call->may_have_run = true;
    holt_err_set(&call->err, HOLT_ECLOSED, "call of '%s': the node was closed before an answer came",
                 call->subject);
    call_end(call);
  }
}

static void tell_callback(lua_State *L, void *arg) {
  struct call *call = arg;
  lua_rawgeti(L, LUA_REGISTRYINDEX, call->callback_ref);
  luaL_unref(L, LUA_REGISTRYINDEX, call->callback_ref);
  lua_pushinteger(L, call->place);
  lua_call(L, 1 + call_finish(L, &call->wait), 0);
}

void holt__answers_run(struct lua_node *node) {
  for (struct holt_list *at; (at = holt_list_shift(&node->calls->answered)) != NULL;) {
    struct holt_err err;
    if (holt_lua_call(node->script, tell_callback, HOLT_CONTAINER(at, struct call, node_list), &err) != 0)
      holt_log(HOLT_LOG_ERROR, "handling the reply to a call failed: %s", err.message);
  }
}

void holt__answers_drop(struct lua_node *node) {
  for (struct holt_list *at; (at = holt_list_shift(&node->calls->answered)) != NULL;)
    call_free(HOLT_CONTAINER(at, struct call, node_list));
}

/* --- Payloads that several calls share ------------------------------------------------------------------ */

static struct holt_msg **check_payload(lua_State *L, int at) {
  struct holt_msg **box = luaL_checkudata(L, at, PAYLOAD);
  luaL_argcheck(L, *box != NULL, at, "internal error: the shared payload is closed");
  HOLT_ASSERT(*box != NULL);
  return box;
}

/* The value at `at`, which is on top. One reference. */
static struct holt_msg *encode_payload(lua_State *L, struct lua_node *node, int at) {
  struct holt_buf bytes;
  struct holt_err err;
  if (holt__values_encode(L, node->codecs, HOLT_CODEC_MSGPACK, at, "", 1, &bytes, &err) != 0)
    holt_lua_raise(L, err.code, "%s", err.message);
  return holt_payload_new(bytes);
}

/* payload_new(node, request) -> the request in MessagePack, outside of Lua's heap */
static int l_payload_new(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  struct holt_msg **box = lua_newuserdatauv(L, sizeof(struct holt_msg *), 0);
  *box = NULL;
  luaL_setmetatable(L, PAYLOAD);
  lua_insert(L, 2);
  *box = encode_payload(L, node, 3);
  lua_settop(L, 2);
  return 1;
}

/* payload_bytes(payload) -> a string */
static int l_payload_bytes(lua_State *L) {
  const struct holt_msg *payload = *check_payload(L, 1);
  lua_pushlstring(L, (const char *)payload->data, payload->len);
  return 1;
}

/* payload_close(payload) */
static int l_payload_close(lua_State *L) {
  struct holt_msg **box = luaL_checkudata(L, 1, PAYLOAD);
  holt_msg_release(*box);
  *box = NULL;
  return 0;
}

/* --- Making calls --------------------------------------------------------------------------------------- */

static struct call *call_new(struct lua_node *node, struct holt_buf subject, uint64_t timeout_ms,
                             int callback_ref) {
  struct call *call = holt_alloc(sizeof *call);
  if (node->member != NULL) call->deadline_ms = holt_env_now_ms(holt_script_env(node->script)) + timeout_ms;
  call->callback_ref = callback_ref;
  call->node = holt__node_retain(node);
  holt_list_push(&node->calls->waiting, &call->node_list);
  memcpy(call->subject, subject.data, subject.len);
  return call;
}

static int fail_closed(lua_State *L) {
  struct holt_err err;
  holt_err_set(&err, HOLT_ECLOSED, "the node is closed; nothing was sent");
  return push_failure(L, &err, false);
}

/* Remove the optional last argument `absence_max`, so that the request is on top. */
static struct expiry take_expiry(lua_State *L, int at) {
  struct expiry expiry = {0};
  if (lua_gettop(L) < at) return expiry;
  expiry.absence_max = lua_tonumberx(L, at, &expiry.is_set);
  lua_settop(L, at - 1);
  return expiry;
}

/* Patient calls come from holt's own modules, which always use MessagePack and valid subjects. */
static int call_by(lua_State *L, bool is_patient) {
  struct lua_node *node = holt__check_node(L, 1);
  struct holt_buf subject = {0}, payload = {0};
  subject.data = (const uint8_t *)luaL_checklstring(L, 2, &subject.len);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 3);
  struct holt_err err = {0};
  if (!is_patient && holt_subject_check((const char *)subject.data, subject.len, false, &err) != 0)
    return luaL_argerror(L, 2, err.message);
  HOLT_ASSERT(subject.len <= HOLT_SUBJECT_MAX);
  if (node->node == NULL) return fail_closed(L);
  holt_wait_check(L);
  struct expiry expiry = {0};
  if (is_patient) expiry = take_expiry(L, 5);
  uint8_t codec = is_patient ? HOLT_CODEC_MSGPACK : holt__codec_of(node->codecs, subject);
  int rc = holt__values_encode(L, node->codecs, codec, 4, "node:call", 3, &payload, &err);
  if (rc > 0) { /* [4] is nil, [5] what the codec says */
    lua_settop(L, 5);
    return 2;
  }
  if (rc < 0) return push_failure(L, &err, false);
  if (node->node == NULL) { /* closed by a codec written in Lua */
    holt_err_code(&err, HOLT_ECLOSED);
    return push_failure(L, &err, false);
  }
  struct call *call = call_new(node, subject, timeout_ms, LUA_NOREF);
  call->call = holt_calls_call(holt_node_calls(node->node), call->subject, subject.len, codec, payload,
                               timeout_ms, is_patient, on_result, call, &err);
  if (call->call == NULL) {
    call_free(call);
    return push_failure(L, &err, false);
  }
  call->expiry = expiry;
  if (holt_script_is_traced(node->script)) holt_call_set_context(call->call, holt__trace_current(L));
  holt_wait_init(&call->wait, L, call_finish, call_cancel);
  return holt_wait_park(L, &call->wait);
}

/* call(node, subject, timeout, request?) -> what the handler returned | nil, err */
static int l_call(lua_State *L) {
  return call_by(L, false);
}

/* call_patiently(node, subject, timeout, request?, absence_max?): the same, but waits for a responder with
 * room. For holt's own modules; always in MessagePack. */
static int l_call_patiently(lua_State *L) {
  return call_by(L, true);
}

/* The calls of l_post. All fail, or none. */
static int post_all(lua_State *L, struct lua_node *node, struct holt_msg *payload, uint64_t timeout_ms,
                    struct expiry expiry, const char *client, struct holt_err *err) {
  struct holt_buf subject, context = {0};
  if (lua_type(L, 5) == LUA_TSTRING) context.data = (const uint8_t *)lua_tolstring(L, 5, &context.len);
  for (lua_Integer place = 1; lua_rawgeti(L, 2, place) == LUA_TSTRING; place++) {
    subject.data = (const uint8_t *)lua_tolstring(L, -1, &subject.len);
    lua_pop(L, 1);
    HOLT_ASSERT(subject.len <= HOLT_SUBJECT_MAX);
    lua_pushvalue(L, 4);
    struct call *call = call_new(node, subject, timeout_ms, luaL_ref(L, LUA_REGISTRYINDEX));
    call->place = place;
    call->call = holt_calls_call_shared(holt_node_calls(node->node), subject, HOLT_CODEC_MSGPACK, payload,
                                        timeout_ms, on_result, call, err);
    if (call->call == NULL) {
      luaL_unref(L, LUA_REGISTRYINDEX, call->callback_ref);
      call_free(call);
      return err->code;
    }
    call->expiry = expiry;
    if (client[0] != '\0')
      holt_call_set_client(call->call, memcpy(call->client, client, sizeof call->client));
    if (context.len > 0) holt_call_set_context(call->call, context);
  }
  return 0;
}

/* post(node, subjects, timeout, callback, context | nil, payload | request, absence_max?, client?) -> true |
 * nil, err. As call_patiently for each of a list of subjects of one length, but it returns at once. After
 * true, `callback` gets the place and the results of each call; it must not wait. The calls name their
 * context, since one task may post for others. `client` is a name for holt_call_set_client. */
static int l_post(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  luaL_checktype(L, 2, LUA_TTABLE);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 3);
  if (node->node == NULL) return fail_closed(L);
  char client[HOLT_NAME_MAX + 1] = "";
  if (lua_type(L, 8) == LUA_TSTRING) snprintf(client, sizeof client, "%s", lua_tostring(L, 8));
  struct expiry expiry = take_expiry(L, 7);
  struct holt_msg *payload =
      lua_istable(L, 6) ? encode_payload(L, node, 6) : holt_msg_retain(*check_payload(L, 6));
  struct holt_err err;
  int rc = post_all(L, node, payload, timeout_ms, expiry, client, &err);
  holt_msg_release(payload);
  if (rc != 0) return push_failure(L, &err, false);
  lua_pushboolean(L, 1);
  return 1;
}

/* stall_calls(node, subject): the calls of this subject end with `stalled`. */
static int l_stall_calls(lua_State *L) {
  const char *subject = luaL_checkstring(L, 2);
  struct lua_node *node = holt__check_node(L, 1);
  HOLT_LIST_EACH(&node->calls->waiting, at, next) {
    struct call *call = HOLT_CONTAINER(at, struct call, node_list);
    if (strcmp(call->subject, subject) == 0) holt_call_stall(call->call);
  }
  return 0;
}

/* expire_calls(node, { [subject] = seconds }, client?): the responders of these subjects have been absent for
 * so long. A call ends with `timeout` once the absence has reached its `absence_max`. With `client`, only the
 * calls for the client of that name end, and with "" only those for no client. */
static int l_expire_calls(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  luaL_checktype(L, 2, LUA_TTABLE);
  const char *client = luaL_optstring(L, 3, NULL);
  HOLT_LIST_EACH(&node->calls->waiting, at, next) {
    struct call *call = HOLT_CONTAINER(at, struct call, node_list);
    if (!call->expiry.is_set) continue;
    if (client != NULL && strcmp(call->client, client) != 0) continue;
    bool is_absent = lua_getfield(L, 2, call->subject) == LUA_TNUMBER;
    if (is_absent && lua_tonumber(L, -1) >= call->expiry.absence_max) holt_call_expire(call->call);
    lua_pop(L, 1);
  }
  return 0;
}

/* request_bytes(node) -> { [subject] = the bytes of the requests that wait for their answers } */
static int l_request_bytes(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_newtable(L);
  HOLT_LIST_EACH(&node->calls->waiting, at, next) {
    const struct call *call = HOLT_CONTAINER(at, struct call, node_list);
    lua_getfield(L, -1, call->subject);
    uint64_t bytes = (uint64_t)lua_tointeger(L, -1) + holt_call_size(call->call);
    lua_pop(L, 1);
    holt__set_integer(L, call->subject, bytes);
  }
  return 1;
}

/* route_state(node, subject) -> see holt_calls_route_state */
static int l_route_state(lua_State *L) {
  static const char *const NAMES[] = {[HOLT_ROUTE_HEARD] = "heard",
                                      [HOLT_ROUTE_SILENT] = "silent",
                                      [HOLT_ROUTE_NONE] = "none",
                                      [HOLT_ROUTE_UNKNOWN] = "unknown"};
  struct lua_node *node = holt__check_node(L, 1);
  struct holt_buf subject = holt__check_buf(L, 2);
  enum holt_route_state state = HOLT_ROUTE_UNKNOWN;
  if (node->node != NULL) state = holt_calls_route_state(holt_node_calls(node->node), subject);
  lua_pushstring(L, NAMES[state]);
  return 1;
}

/* expects_reply(node, subject) -> see holt_calls_expect_reply */
static int l_expects_reply(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  struct holt_buf subject = holt__check_buf(L, 2);
  lua_pushboolean(L, node->node != NULL && holt_calls_expect_reply(holt_node_calls(node->node), subject));
  return 1;
}

/* take_answers(node): run the callbacks of the posted calls that have ended. An exit needs this, because it
 * has stopped the node's source. */
static int l_take_answers(lua_State *L) {
  holt__answers_run(holt__check_node(L, 1));
  return 0;
}

/* frame_max(node) -> bytes of the largest frame body | nil when closed */
static int l_frame_max(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node == NULL) return 0;
  lua_pushinteger(L, holt_links_frame_max(holt_node_links(node->node)));
  return 1;
}

void holt__binding_calls(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_call", l_call},
                                       {"node_call_patiently", l_call_patiently},
                                       {"node_post", l_post},
                                       {"node_take_answers", l_take_answers},
                                       {"node_frame_max", l_frame_max},
                                       {"node_stall_calls", l_stall_calls},
                                       {"node_expire_calls", l_expire_calls},
                                       {"node_request_bytes", l_request_bytes},
                                       {"node_route_state", l_route_state},
                                       {"node_expects_reply", l_expects_reply},
                                       {"payload_new", l_payload_new},
                                       {"payload_bytes", l_payload_bytes},
                                       {"payload_close", l_payload_close},
                                       {NULL, NULL}};
  luaL_newmetatable(L, PAYLOAD);
  holt__set_function(L, "__gc", l_payload_close);
  lua_pop(L, 1);
  luaL_setfuncs(L, functions, 0);
}
