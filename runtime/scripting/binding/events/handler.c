/* handler.c - node:on and node:off, and the call of a handler. dispatch/dispatch.h decides when it runs.
 *
 * Bytes that cannot be decoded are reported like a handler that raised. */
#include <stdio.h>
#include <string.h>

#include "base/cold.h"
#include "base/mem.h"
#include "net/wire/subject.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/events/events.h"
#include "scripting/binding/script/trace_handlers.h"

/* --- One call ------------------------------------------------------------------------------------------- */

/* Its function is on top of the stack. */
static HOLT_COLD void note_place(lua_State *L, struct holt_handler *handler) {
  lua_Debug debug;
  char place[HOLT_TRACE_TEXT];
  lua_pushvalue(L, -1);
  lua_getinfo(L, ">S", &debug);
  snprintf(place, sizeof place, "%s:%d", debug.short_src, debug.linedefined);
  handler->place = holt_strdup(place);
}

static HOLT_INLINE int push_handler_call(lua_State *L, const struct lua_node *node,
                                         const struct holt_delivery *delivery) {
  struct holt_handler *handler = delivery->handler;
  const struct holt_event *event = delivery->event;
  lua_rawgeti(L, LUA_REGISTRYINDEX, handler->ref);
  holt_record_enter(node->script, handler->record);
  if (node->probe != NULL && handler->place == NULL) note_place(L, handler);
  if (handler->is_once) holt_handler_off(handler); /* The delivery keeps it alive. */
  struct holt__origin from = {.kind = "event", .subject = event->subject, .node = event->origin};
  return holt__values_push(L, node->codecs, event->codec, event->payload, &from);
}

/* (node, delivery) */
static int l_run_traced(lua_State *L) {
  holt__trace_begin_handler(L);
  return holt__trace_call_handler(L, push_handler_call(L, lua_touserdata(L, 1), lua_touserdata(L, 2)));
}

/* The wrapper also gets the second argument of `run`, the pattern and the group. */
static HOLT_NOINLINE int push_traced(lua_State *L, const struct lua_node *node,
                                     const struct holt_delivery *delivery) {
  holt__trace_push_wrapper(L, "event", holt_event_context(delivery->event), l_run_traced, (void *)node);
  lua_pushlightuserdata(L, (void *)delivery);
  lua_pushstring(L, delivery->handler->pattern);
  lua_pushstring(L, delivery->handler->group);
  return HOLT_WRAPPER_ARGS + 3;
}

/* The handlers of holt's own modules have no record, and get no span. */
static int push_call(lua_State *L, void *owner, const struct holt_delivery *delivery) {
  const struct lua_node *node = owner;
  if (holt_script_is_traced(node->script) && delivery->handler->record != NULL)
    return push_traced(L, node, delivery);
  return push_handler_call(L, node, delivery);
}

static void report_failure(void *owner, const struct holt_delivery *delivery,
                           const struct holt_task_end *end) {
  const struct lua_node *node = owner;
  if (end->ok) {
    if (holt_lua_has_failed(end->co, end->count))
      holt_script_log_failure(end->script, end->co, end->count, NULL);
    return;
  }
  if (lua_isnil(end->co, -1) || end->is_canceled) return;
  char what[HOLT_SUBJECT_MAX + 128];
  snprintf(what, sizeof what, "handler of '%s' (event '%s' from '%s')", delivery->handler->pattern,
           delivery->event->subject, delivery->event->origin);
  bool is_unhandled =
      holt_script_report(end->script, end->co, what, node != NULL ? node->self_ref : LUA_NOREF);
  if (is_unhandled) holt_script_count_failure(end->script);
}

const struct holt_dispatcher_ops holt__dispatcher_ops = {.push = push_call, .ended = report_failure};

/* --- Subscriptions -------------------------------------------------------------------------------------- */

/* The arguments handler, concurrency, run, group, counters, id and hears_own, from place `at` on. */
static struct holt_handler_config check_config(lua_State *L, int at) {
  struct holt_handler_config config = {.pattern = holt__check_buf(L, 2)};
  luaL_checktype(L, at, LUA_TFUNCTION);
  config.function = lua_topointer(L, at);
  config.concurrency = (unsigned)luaL_optinteger(L, at + 1, 1);
  config.run = luaL_optinteger(L, at + 2, 0);
  config.group = luaL_optstring(L, at + 3, "");
  config.record = holt__opt_record(L, at + 4);
  config.id = luaL_optinteger(L, at + 5, 0);
  config.hears_own = lua_toboolean(L, at + 6);
  return config;
}

/* on(node, pattern, handler, concurrency, run, group, counters, id, hears_own): `run` is the number of the
 * script's run that it ends with; `id` names it for `off` */
static int subscribe(lua_State *L, bool is_once) {
  struct lua_node *node = holt__check_node(L, 1);
  struct holt_handler_config config = check_config(L, 3);
  config.is_once = is_once;
  bool is_member = config.group[0] != '\0';
  size_t len = config.pattern.len;
  struct holt_err err;
  if (holt_subject_check((const char *)config.pattern.data, len, true, &err) != 0)
    return luaL_argerror(L, 2, err.message);
  luaL_argcheck(L, !is_member || len <= HOLT_GROUP_PATTERN_MAX, 2,
                "the pattern is too long for a group; the limit is 237 bytes");
  luaL_argcheck(L, strlen(config.group) <= HOLT_NAME_MAX, 6,
                "the name of the group is too long; the limit is 64 bytes");
  luaL_argcheck(L, !is_member || !config.hears_own, 9,
                "a handler with a group cannot receive its node's own events");
  if (node->node == NULL || holt_node_is_closing(node->node)) return holt_lua_fail_code(L, HOLT_ECLOSED);
  if (holt_dispatcher_make_room(node->dispatcher, is_member, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushvalue(L, 3);
  holt_dispatcher_on(node->dispatcher, &config, luaL_ref(L, LUA_REGISTRYINDEX));
  holt_overlay_announce(holt_node_overlay(node->node));
  lua_pushboolean(L, 1);
  return 1;
}

static int l_on(lua_State *L) {
  return subscribe(L, false);
}

static int l_once(lua_State *L) {
  return subscribe(L, true);
}

/* off(node, pattern, handler | id | nil, batch | nil) -> whether there was one, whether one is leaving.
 * Without a handler all of the pattern go. With a batch, a handler with a group only leaves it, and ends in
 * off_batch. */
static int l_off(lua_State *L) {
  struct holt_dispatcher *dispatcher = holt__check_node(L, 1)->dispatcher;
  struct holt_buf pattern = holt__check_buf(L, 2);
  bool is_all = lua_isnoneornil(L, 3), found = false, is_leaving = false;
  lua_Integer batch = luaL_optinteger(L, 4, 0);
  if (!is_all && !lua_isinteger(L, 3)) luaL_checktype(L, 3, LUA_TFUNCTION);
  struct holt_handler *handler;
  if (is_all)
    handler = holt_dispatcher_next_of(dispatcher, pattern, NULL);
  else if (lua_isinteger(L, 3))
    handler = holt_dispatcher_find_id(dispatcher, lua_tointeger(L, 3));
  else
    handler = holt_dispatcher_find(dispatcher, pattern, lua_topointer(L, 3));
  for (struct holt_handler *next; handler != NULL; handler = next) {
    next = is_all ? holt_dispatcher_next_of(dispatcher, pattern, handler) : NULL;
    if (holt_handler_has_resigned(handler)) continue;
    if (batch != 0 && handler->group[0] != '\0') {
      holt_handler_resign(handler, batch);
      is_leaving = true;
    } else {
      holt_handler_off(handler);
    }
    found = true;
  }
  lua_pushboolean(L, found);
  lua_pushboolean(L, is_leaving);
  return 2;
}

/* off_batch(node, batch) -> whether later batches have handlers. Ends the handlers up to that batch. */
static int l_off_batch(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_pushboolean(L, holt_dispatcher_off_batch(node->dispatcher, luaL_checkinteger(L, 2)));
  return 1;
}

/* off_run(node, run, spares_awaited): see holt_dispatcher_off_run */
static int l_off_run(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  holt_dispatcher_off_run(node->dispatcher, luaL_checkinteger(L, 2), lua_toboolean(L, 3));
  return 0;
}

static void push_handler(lua_State *L, const struct holt_handler *handler) {
  lua_createtable(L, 0, 5);
  holt__set_buf(L, "pattern", holt_buf(handler->pattern, handler->pattern_len));
  holt__set_integer(L, "id", (uint64_t)handler->id);
  holt__set_bool(L, "is_once", handler->is_once);
  holt__set_bool(L, "hears_own", handler->hears_own);
  if (handler->group[0] == '\0') return;
  holt__set_text(L, "group", handler->group);
}

/* subscriptions(node, run) -> { { pattern =, id =, is_once =, hears_own =, group = } … }, those of this run
 * of the script, the oldest first */
static int l_subscriptions(lua_State *L) {
  struct holt_dispatcher *dispatcher = holt__check_node(L, 1)->dispatcher;
  bool wants_groups = lua_isnoneornil(L, 2); /* those with a group, of any run */
  lua_Integer run = luaL_optinteger(L, 2, 0), count = 0;
  lua_newtable(L);
  for (struct holt_handler *handler = NULL; (handler = holt_dispatcher_next(dispatcher, handler)) != NULL;) {
    if (holt_handler_has_resigned(handler)) continue;
    if (wants_groups ? handler->group[0] == '\0' : handler->run != run) continue;
    push_handler(L, handler);
    lua_rawseti(L, -2, ++count);
  }
  return 1;
}

/* has_handler(node, subject) -> whether the pattern of one of the node's handlers matches the subject */
static int l_has_handler(lua_State *L) {
  struct holt_dispatcher *dispatcher = holt__check_node(L, 1)->dispatcher;
  size_t len;
  const char *subject = luaL_checklstring(L, 2, &len);
  struct holt_handler *handler = holt_dispatcher_next(dispatcher, NULL);
  while (handler != NULL && !holt_subject_match(handler->pattern, handler->pattern_len, subject, len))
    handler = holt_dispatcher_next(dispatcher, handler);
  lua_pushboolean(L, handler != NULL);
  return 1;
}

/* resubscribe(node, pattern, former id, new handler, concurrency, run, group, counters, id, hears_own) ->
 * whether there was one. Events that wait go to the new handler, in their order; a handler that runs goes on.
 */
static int l_resubscribe(lua_State *L) {
  struct holt_dispatcher *dispatcher = holt__check_node(L, 1)->dispatcher;
  struct holt_handler_config config = check_config(L, 4);
  luaL_checkinteger(L, 6);
  struct holt_handler *handler = holt_dispatcher_find_id(dispatcher, luaL_checkinteger(L, 3));
  if (handler != NULL) {
    lua_pushvalue(L, 4);
    lua_rawseti(L, LUA_REGISTRYINDEX, handler->ref);
    holt_handler_replace(handler, &config);
  }
  lua_pushboolean(L, handler != NULL);
  return 1;
}

/* leave_groups(node, run | nil) -> whether there are any: origins prefer other members to the handlers of
 * that run of the script, or of all runs */
static int l_leave_groups(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_pushboolean(L, holt_dispatcher_leave_groups(node->dispatcher, luaL_optinteger(L, 2, -1)));
  return 1;
}

/* group_lag(node, run | nil) -> seconds: the age of the oldest event that waits for such a handler, or that a
 * group has heard since the last call */
static int l_group_lag(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  uint64_t lag_ms = holt_dispatcher_group_lag_ms(node->dispatcher, luaL_optinteger(L, 2, -1));
  lua_pushnumber(L, (lua_Number)lag_ms / 1000.0);
  return 1;
}

/* subject_problem(text, is_pattern) -> sentence | nil */
static int l_subject_problem(lua_State *L) {
  size_t len;
  const char *subject = luaL_checklstring(L, 1, &len);
  struct holt_err err;
  if (holt_subject_check(subject, len, lua_toboolean(L, 2), &err) == 0) return 0;
  lua_pushstring(L, err.message);
  return 1;
}

void holt__binding_handlers(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_on", l_on},
                                       {"node_once", l_once},
                                       {"node_off", l_off},
                                       {"node_off_batch", l_off_batch},
                                       {"node_off_run", l_off_run},
                                       {"node_leave_groups", l_leave_groups},
                                       {"node_group_lag", l_group_lag},
                                       {"node_subscriptions", l_subscriptions},
                                       {"node_has_handler", l_has_handler},
                                       {"node_resubscribe", l_resubscribe},
                                       {"subject_problem", l_subject_problem},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
