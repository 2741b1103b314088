/* serve.c - node:serve: requests from the bus to a handler in Lua, its results back as the reply.
 *
 * - The bus calls on_request inside the loop: the request is queued, nothing more.
 * - A member has yet to apply a write that it may tell of: it is queued after that (cluster/freshness.h).
 * - Between turns holt__requests_run starts a handler for each, in a coroutine of the pool; those beyond
 *   `concurrency` wait, and keep their link's credit meanwhile. Whose caller has given up is not run.
 * - Returned: its results are the reply, in the request's codec where this node knows it. Parked: the
 *   request's credit goes back. Raised: the caller gets message and code, this node an error event. The
 *   error of a read or lock is replied as if it had been returned.
 * - The handle is closed: what was received before is still answered. The node is closed: what has not begun
 *   is not run. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "net/wire/direct.h"
#include "scripting/binding/base/batch.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/calls/calls.h"
#include "scripting/binding/script/task.h"
#include "scripting/binding/script/trace_handlers.h"
#include "scripting/script/record.h"

#define BATCH    256 /* handlers begun between two turns of the loop */
#define REPLY_MS 250 /* kept for the reply, when an operation of a handler fails */
#define LATE_MS  100 /* a caller with less time left hears nothing of a failure */

struct lua_serve {
  struct holt_list node_list;
  struct lua_node *node;
  struct holt_serve *serve;   /* NULL when closed */
  unsigned refs;              /* the node's list, and requests */
  int ref;                    /* the handler */
  struct holt_record *record; /* a reference, or NULL */
  lua_Integer number;
  lua_Integer run;      /* the run of the script that it ends with; 0: none */
  unsigned concurrency; /* 0: no limit */
  unsigned active;
  bool is_offered; /* Other nodes know of it, and it counts against max_services. */
  bool is_diagnostic;
  bool is_inbox;            /* It takes the events of emitters. */
  bool has_told;            /* that the handler returned nothing */
  struct holt_list waiting; /* struct serving beyond `concurrency` */
  char subject[HOLT_SUBJECT_MAX + 1];
};

struct serving {
  struct holt_list node_list;
  struct lua_serve *serve;
  struct holt_request *request; /* NULL once answered */
  uint64_t began_ns;            /* 0: it is not measured */
  struct holt_handling work;
  struct holt_input input;
};

struct node_services {
  struct holt_list serves;   /* struct lua_serve */
  struct holt_list requests; /* struct serving whose handler may begin */
  struct holt_limit limit;
};

void holt__services_init(struct lua_node *node) {
  node->services = holt_alloc(sizeof *node->services);
  holt_list_init(&node->services->serves);
  holt_list_init(&node->services->requests);
}

struct holt_limit *holt__services_limit(struct lua_node *node) {
  return &node->services->limit;
}

static void serve_release(struct lua_serve *serve) {
  if (--serve->refs > 0) return;
  luaL_unref(holt_script_state(serve->node->script), LUA_REGISTRYINDEX, serve->ref);
  holt_record_assign(&serve->record, NULL);
  holt__node_release(serve->node);
  free(serve);
}

static void serving_free(struct serving *serving) {
  holt_list_remove(&serving->node_list);
  holt_list_remove(&serving->work.node);
  serve_release(serving->serve);
  free(serving);
}

static void fail(struct serving *serving, const char *message) {
  struct holt_request *request = serving->request;
  serving->request = NULL;
  if (request != NULL) holt_request_fail(request, message, "");
}

/* --- One handler ---------------------------------------------------------------------------------- */

/* The handler's results lie from place 2 on. */
static int reply(lua_State *L, int status, lua_KContext context) {
  (void)status;
  struct serving *serving = (struct serving *)context;
  struct lua_node *node = serving->serve->node;
  struct holt_request *request = serving->request;
  struct holt_buf payload = {0};
  struct holt_err err = {0};
  uint8_t codec = HOLT_CODEC_MSGPACK;
  if (lua_gettop(L) < 2 && !serving->serve->has_told) {
    serving->serve->has_told = true;
    holt_log(
        HOLT_LOG_WARN,
        "%s: the handler of requests for '%s' returned nothing, and so does node:call at its caller; end the "
        "handler with return VALUE, or with return nil if there is nothing to tell",
        holt_node_name(node->node), serving->serve->subject);
  }
  bool has_caller = holt_request_left_ms(request) > 0;
  if (has_caller) {
    codec = request->codec;
    if (!holt__codec_is_known(node->codecs, codec))
      codec = holt__codec_of(node->codecs, holt_buf_text(request->subject));
    if (lua_istable(L, 3)) holt_lua_pass_error(L, 3);
    int rc = holt__values_encode(L, node->codecs, codec, 2, "what the handler returned", 1, &payload, &err);
    if (rc > 0) {
      lua_settop(L, 3);
      return lua_error(L);
    }
    if (rc < 0) return holt_lua_raise(L, err.code, "what the handler returned: %s", err.message);
  }
  serving->request = NULL;
  holt_request_reply(request, codec, payload);
  return has_caller ? 0 : lua_gettop(L) - 1; /* run_ended logs an error that no caller gets */
}

/* (serving, handler, values…) */
static int l_handle(lua_State *L) {
  struct serving *serving = lua_touserdata(L, 1);
  lua_callk(L, lua_gettop(L) - 2, LUA_MULTRET, (lua_KContext)serving, reply);
  return reply(L, LUA_OK, (lua_KContext)serving);
}

static int push_handler_call(lua_State *L, const struct serving *serving) {
  const struct holt_request *request = serving->request;
  struct holt__origin from = {.kind = "request", .subject = request->subject, .node = request->origin};
  lua_rawgeti(L, LUA_REGISTRYINDEX, serving->serve->ref);
  bool may_be_batch = serving->serve->is_inbox && request->codec == HOLT_CODEC_MSGPACK;
  if (may_be_batch && holt__batch_push(L, request->payload)) return 1;
  return holt__values_push(L, serving->serve->node->codecs, request->codec, request->payload, &from);
}

static int l_run_traced(lua_State *L) {
  holt__trace_begin_handler(L);
  return holt__trace_call_handler(L, push_handler_call(L, lua_touserdata(L, 1)));
}

/* The services of holt's own modules have no record, and get no span. */
static int run_push(lua_State *L, void *arg) {
  struct serving *serving = arg;
  const struct lua_serve *serve = serving->serve;
  holt_record_enter(serve->node->script, serve->record);
  lua_pushcfunction(L, l_handle);
  lua_pushlightuserdata(L, serving);
  if (serve->record == NULL || !holt_script_is_traced(serve->node->script))
    return 2 + push_handler_call(L, serving);
  holt__trace_push_wrapper(L, "request", serving->request->context, l_run_traced, serving);
  return 2 + HOLT_WRAPPER_ARGS;
}

static void run_parked(void *arg, struct holt_task *task) {
  struct serving *serving = arg;
  serving->work.task = task;
  holt_request_begun(serving->request);
}

struct reason {
  lua_State *co;
  char text[300], code[65];
};

/* What a handler raised: message and code of an error table, else a text for it. */
static void reason_body(lua_State *L, void *arg) {
  struct reason *reason = arg;
  lua_pushvalue(reason->co, -1);
  lua_xmove(reason->co, L, 1);
  if (lua_istable(L, 1)) lua_getfield(L, 1, "value");
  int value = lua_gettop(L);
  if (lua_istable(L, value)) {
    lua_pushliteral(L, "code");
    if (lua_rawget(L, value) == LUA_TSTRING)
      snprintf(reason->code, sizeof reason->code, "%s", lua_tostring(L, -1));
    lua_pushliteral(L, "message");
    if (lua_rawget(L, value) == LUA_TSTRING) value = lua_gettop(L);
  }
  holt_lua_push_text(L, value);
  snprintf(reason->text, sizeof reason->text, "%s", lua_tostring(L, -1));
}

struct ending {
  lua_State *co;
  struct serving *serving;
};

static void reply_raised_body(lua_State *L, void *arg) {
  const struct ending *ending = arg;
  lua_pushvalue(ending->co, -1);
  lua_xmove(ending->co, L, 1);
  if (!lua_istable(L, 1)) return;
  lua_pushnil(L);
  lua_getfield(L, 1, "value");
  if (holt_lua_to_returned(L)) reply(L, LUA_OK, (lua_KContext)ending->serving);
}

/* If what the handler raised counts as returned, reply with `nil, err`. Returns whether that has happened. */
static bool reply_raised(struct serving *serving, lua_State *co) {
  if (serving->request == NULL || holt_request_left_ms(serving->request) == 0) return false;
  struct ending ending = {.co = co, .serving = serving};
  struct holt_err err = {0};
  if (!lua_checkstack(co, 2)) return false;
  return holt_lua_call(serving->serve->node->script, reply_raised_body, &ending, &err) == 0 &&
         serving->request == NULL;
}

/* There is room for a request that waits beyond `concurrency`. */
static void call_next(struct lua_serve *serve) {
  struct holt_list *next = holt_list_shift(&serve->waiting);
  if (next == NULL) return;
  holt_list_push(&serve->node->services->requests, next);
  holt_source_ready(serve->node->script, &serve->node->source);
}

static void run_ended(void *arg, struct holt_task *task, lua_State *co, bool ok, int count) {
  (void)task;
  struct serving *serving = arg;
  struct lua_serve *serve = serving->serve;
  struct lua_node *node = serve->node;
  if (serving->began_ns != 0)
    holt_histogram_add(&node->probe->handlers, holt__probe_ns(node) - serving->began_ns);
  if (!ok && serving->work.is_canceled) {
    fail(serving, "the node was closed before the handler had finished; it may have run");
  } else if (!ok && lua_isnil(co, -1)) {
    fail(serving, "its handler was canceled");
  } else if (!ok && !reply_raised(serving, co)) {
    char what[2 * HOLT_SUBJECT_MAX];
    snprintf(what, sizeof what, "handler of requests for '%s'%s%s", serve->subject,
             serving->request != NULL ? " from " : "",
             serving->request != NULL ? serving->request->origin : "");
    struct reason reason = {.co = co};
    struct holt_err err = {0};
    if (!lua_checkstack(co, 2) || holt_lua_call(node->script, reason_body, &reason, &err) != 0)
      snprintf(reason.text, sizeof reason.text, "an error that has no text");
    struct holt_request *request = serving->request;
    serving->request = NULL;
    if (request != NULL) holt_request_fail(request, reason.text, reason.code);
    holt_script_report(node->script, co, what, node->self_ref);
  } else if (ok && holt_lua_has_failed(co, count)) {
    holt_script_log_failure(node->script, co, count, NULL);
  }
  serve->active--;
  call_next(serve);
  serving_free(serving);
}

static const struct holt_job serve_job = {.push = run_push, .parked = run_parked, .ended = run_ended};

bool holt__handles_request(const struct holt_task *task) {
  return holt_task_job(task) == &serve_job;
}

static void start(struct serving *serving) {
  struct lua_serve *serve = serving->serve;
  if (serving->work.is_canceled || holt_request_left_ms(serving->request) == 0) {
    fail(serving, serving->work.is_canceled ? "the node was closed before the handler began"
                                            : "its caller gave up before the handler began");
    call_next(serve);
    serving_free(serving);
    return;
  }
  if (serve->concurrency > 0 && serve->active >= serve->concurrency) {
    holt_list_push(&serve->waiting, &serving->node_list);
    return;
  }
  serve->active++;
  serving->work.run = serve->run;
  serving->began_ns = holt__probe_ns(serve->node);
  if (holt_task_run(serve->node->script, &serve_job, serving) != HOLT_ENOMEM) return;
  serve->active--;
  holt_log(HOLT_LOG_ERROR, "no memory to run the handler of requests for '%s'", serve->subject);
  fail(serving, "no memory to run the handler");
  serving_free(serving);
}

bool holt__requests_run(struct lua_node *node) {
  for (int i = 0; i < BATCH; i++) {
    struct holt_list *at = holt_list_shift(&node->services->requests);
    if (at == NULL) return false;
    start(HOLT_CONTAINER(at, struct serving, node_list));
  }
  return !holt_list_is_empty(&node->services->requests);
}

void holt__requests_count(struct lua_node *node) {
  HOLT_LIST_EACH(holt_dispatcher_work(node->dispatcher), at, next) {
    struct holt_handling *work = HOLT_CONTAINER(at, struct holt_handling, node);
    if (!work->is_request) continue;
    const struct serving *serving = HOLT_CONTAINER(work, struct serving, work);
    bool is_queued = !holt_list_is_empty(&serving->node_list);
    if (is_queued && serving->serve->record != NULL) serving->serve->record->backlog++;
  }
}

bool holt__request_event(lua_State *L, const struct holt_task *task) {
  if (holt_task_job(task) != &serve_job) return false;
  const struct serving *serving = holt_task_arg(task);
  const struct holt_request *request = serving->request;
  if (request == NULL) return false;
  char boot[17];
  snprintf(boot, sizeof boot, "%016llx", (unsigned long long)request->boot);
  lua_createtable(L, 0, 5);
  holt__set_text(L, "subject", request->subject);
  holt__set_text(L, "origin", request->origin);
  holt__set_text(L, "boot", boot);
  holt__set_integer(L, "hops", request->hops);
  holt__set_seconds(L, "left", holt_request_left_ms(request));
  return true;
}

static const struct holt_request *current_request(lua_State *L) {
  const struct holt_task *task = holt_task_current(holt_script_of(L));
  const struct serving *serving = task != NULL && holt__handles_request(task) ? holt_task_arg(task) : NULL;
  return serving != NULL ? serving->request : NULL;
}

/* request_client() -> the boot of the running task's caller, if that is a client of this node | nothing */
static int l_request_client(lua_State *L) {
  const struct holt_request *request = current_request(L);
  if (request == NULL || request->client == 0) return 0;
  lua_pushinteger(L, (lua_Integer)request->client);
  return 1;
}

/* request_context() -> the unchecked trace context of the request that the running task handles | nil */
static int l_request_context(lua_State *L) {
  const struct holt_request *request = current_request(L);
  if (request == NULL || request->context.len == 0)
    lua_pushnil(L);
  else
    lua_pushlstring(L, (const char *)request->context.data, request->context.len);
  return 1;
}

/* Until the deadline of the request that the running task handles or works for; 0 after it, or without a
 * request. */
static uint64_t caller_left_ms(lua_State *L) {
  const struct holt_task *task = holt_task_current(holt_script_of(L));
  if (task == NULL) return 0;
  if (holt_task_job(task) != &serve_job) return holt_task_reply_left_ms(task);
  const struct serving *serving = holt_task_arg(task);
  return serving->request == NULL ? 0 : holt_request_left_ms(serving->request);
}

static lua_Number seconds_before_reply(uint64_t left_ms) {
  uint64_t reply_ms = left_ms / 10 < REPLY_MS ? left_ms / 10 : REPLY_MS;
  return (lua_Number)(left_ms - reply_ms) / 1000.0;
}

/* caller_time_left() -> the seconds that a handler may still wait; nothing if no caller waits for it */
static int l_caller_time_left(lua_State *L) {
  uint64_t left_ms = caller_left_ms(L);
  if (left_ms == 0) return 0;
  lua_pushnumber(L, left_ms < LATE_MS ? (lua_Number)left_ms / 2000.0 : seconds_before_reply(left_ms));
  return 1;
}

/* cap_timeout(seconds) -> the time-out of an operation that has none of its own: `seconds`; in the handler of
 * a request at most so long that its caller still hears why it failed. */
static int l_cap_timeout(lua_State *L) {
  uint64_t left_ms = caller_left_ms(L);
  lua_settop(L, 1);
  if (left_ms < LATE_MS) return 1; /* the caller hears nothing any more: the operation has its full time */
  lua_Number most = seconds_before_reply(left_ms);
  if (most < luaL_checknumber(L, 1)) lua_pushnumber(L, most);
  return 1;
}

/* plain_key_timeout(seconds, key) -> as cap_timeout | nothing: the key is a table. So `map:set` learns the
 * type of its key without a further call. */
static int l_plain_key_timeout(lua_State *L) {
  return lua_istable(L, 2) ? 0 : l_cap_timeout(L);
}

/* share_deadline(task): the functions above answer in that task as they do in the running one */
static int l_share_deadline(lua_State *L) {
  struct holt_task *task = holt__check_live_task(L);
  uint64_t left_ms = caller_left_ms(L);
  if (task != NULL && left_ms > 0)
    holt_task_set_reply_by(task, holt_env_now_ms(holt_script_env(holt_script_of(L))) + left_ms);
  return 0;
}

/* --- Serving -------------------------------------------------------------------------------------- */

bool holt__is_diagnostic(const char *subject) {
  static const char INSPECT[] = "_holt.inspect.";
  return holt_direct_boot(holt_buf_text(subject)) != 0 || strncmp(subject, INSPECT, strlen(INSPECT)) == 0;
}

static void queue_request(struct holt_input *input) {
  struct serving *serving = HOLT_CONTAINER(input, struct serving, input);
  struct lua_node *node = serving->serve->node;
  holt_list_push(&node->services->requests, &serving->node_list);
  holt_source_ready(node->script, &node->source);
}

static void on_request(void *arg, struct holt_request *request) {
  struct lua_serve *serve = arg;
  struct serving *serving = holt_alloc(sizeof *serving);
  serving->serve = serve;
  serving->request = request;
  serving->work = (struct holt_handling){.subject = serve->subject, .is_request = true};
  holt_list_init(&serving->work.node);
  holt_list_push(holt_dispatcher_work(serve->node->dispatcher), &serving->work.node);
  serve->refs++;
  if (serve->is_diagnostic || !holt__is_input_early(serve->node)) {
    queue_request(&serving->input);
    return;
  }
  holt_list_init(&serving->node_list);
  holt_freshness_hold(serve->node->member, HOLT_INPUT_BUS, &serving->input, queue_request);
}

static void serve_close(struct lua_serve *serve) {
  holt_calls_unserve(holt_node_calls(serve->node->node), serve->serve);
  if (serve->is_offered) holt_limit_give(&serve->node->services->limit);
  serve->serve = NULL;
  holt_list_remove(&serve->node_list);
  serve_release(serve);
}

static lua_Integer serves_made;

/* serve(node, subject, handler, concurrency | nil, is_ours, run, counters) -> number | nil, err. With
 * `is_ours` holt's own modules serve it, which the limit does not keep from working. */
static int l_serve(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  size_t len;
  const char *subject = luaL_checklstring(L, 2, &len);
  luaL_checktype(L, 3, LUA_TFUNCTION);
  lua_Integer concurrency = luaL_optinteger(L, 4, 0), run = luaL_optinteger(L, 6, 0);
  struct holt_record *record = holt__opt_record(L, 7);
  struct holt_err err;
  if (holt_subject_check(subject, len, false, &err) != 0) return luaL_argerror(L, 2, err.message);
  if (node->node == NULL || holt_node_is_closing(node->node)) return holt_lua_fail_code(L, HOLT_ECLOSED);
  if (node->services->limit.used >= node->services->limit.max && !lua_toboolean(L, 5)) {
    node->services->limit.reached++;
    holt_err_set(&err, HOLT_ELIMIT,
                 "this node serves %llu subjects, which is the limit%s; serve one subject, and name the "
                 "operation in the request",
                 (unsigned long long)node->services->limit.used,
                 node->services->limit.max < HOLT_WIRE_SUBJECTS_MAX ? " (option max_services)" : "");
    return holt_lua_fail(L, &err);
  }
  lua_pushvalue(L, 3);
  int ref = luaL_ref(L, LUA_REGISTRYINDEX);
  struct lua_serve *serve = holt_alloc(sizeof *serve);
  serve->serve = holt_calls_serve(holt_node_calls(node->node), subject, len, on_request, serve);
  if (serve->serve == NULL) {
    free(serve);
    luaL_unref(L, LUA_REGISTRYINDEX, ref);
    holt_err_set(&err, HOLT_EEXISTS,
                 "this node serves '%s' already; close that handle first, or serve it from another node",
                 subject);
    return holt_lua_fail(L, &err);
  }
  if (lua_toboolean(L, 5)) holt_serve_exempt(serve->serve);
  serve->is_offered = holt_is_offered(holt_buf(subject, len));
  if (serve->is_offered) node->services->limit.used++;
  serve->node = holt__node_retain(node);
  serve->refs = 1;
  serve->ref = ref;
  holt_record_assign(&serve->record, record);
  serve->number = ++serves_made;
  serve->run = run;
  serve->concurrency = (unsigned)concurrency;
  serve->has_told = lua_toboolean(L, 5); /* holt's own handlers know what they do */
  memcpy(serve->subject, subject, len);
  serve->is_inbox = lua_toboolean(L, 5) && holt_emitter_subject_id(holt_buf(subject, len)) != 0;
  serve->is_diagnostic = holt__is_diagnostic(serve->subject);
  holt_list_init(&serve->waiting);
  holt_list_push(&node->services->serves, &serve->node_list);
  lua_pushinteger(L, serve->number);
  return 1;
}

/* unserve(node, number) -> whether it was served until now */
static int l_unserve(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer number = luaL_checkinteger(L, 2);
  bool found = false;
  HOLT_LIST_EACH(&node->services->serves, at, next) {
    struct lua_serve *serve = HOLT_CONTAINER(at, struct lua_serve, node_list);
    if (serve->number != number) continue;
    serve_close(serve);
    found = true;
    break;
  }
  lua_pushboolean(L, found);
  return 1;
}

/* reserve(node, number, handler, concurrency | nil, run, counters) -> new number | false. The subject is
 * served without a gap: requests that have not begun go to the new handler. */
static int l_reserve(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer number = luaL_checkinteger(L, 2), concurrency = luaL_optinteger(L, 4, 0);
  lua_Integer run = luaL_optinteger(L, 5, 0);
  struct holt_record *record = holt__opt_record(L, 6);
  luaL_checktype(L, 3, LUA_TFUNCTION);
  HOLT_LIST_EACH(&node->services->serves, at, next) {
    struct lua_serve *serve = HOLT_CONTAINER(at, struct lua_serve, node_list);
    if (serve->number != number) continue;
    lua_pushvalue(L, 3);
    lua_rawseti(L, LUA_REGISTRYINDEX, serve->ref);
    holt_record_assign(&serve->record, record);
    serve->concurrency = (unsigned)concurrency;
    serve->number = ++serves_made;
    serve->run = run;
    lua_pushinteger(L, serve->number);
    return 1;
  }
  lua_pushboolean(L, false);
  return 1;
}

static void fail_all(struct holt_list *servings) {
  struct holt_list *at;
  while ((at = holt_list_shift(servings)) != NULL) {
    struct serving *serving = HOLT_CONTAINER(at, struct serving, node_list);
    fail(serving, "the node was closed before the handler began");
    serving_free(serving);
  }
}

void holt__services_close(struct lua_node *node) {
  HOLT_LIST_EACH(&node->services->serves, at, next) {
    struct lua_serve *serve = HOLT_CONTAINER(at, struct lua_serve, node_list);
    fail_all(&serve->waiting);
    serve_close(serve);
  }
  fail_all(&node->services->requests);
}

void holt__services_each(const struct lua_node *node, void (*cb)(void *arg, const char *subject), void *arg) {
  HOLT_LIST_EACH(&node->services->serves, at, next) {
    const struct lua_serve *serve = HOLT_CONTAINER(at, struct lua_serve, node_list);
    if (serve->is_offered) cb(arg, serve->subject);
  }
}

void holt__binding_services(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_serve", l_serve},
                                       {"node_unserve", l_unserve},
                                       {"node_reserve", l_reserve},
                                       {"request_client", l_request_client},
                                       {"request_context", l_request_context},
                                       {"cap_timeout", l_cap_timeout},
                                       {"plain_key_timeout", l_plain_key_timeout},
                                       {"caller_time_left", l_caller_time_left},
                                       {"share_deadline", l_share_deadline},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
