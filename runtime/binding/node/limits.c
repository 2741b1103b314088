/* limits.c - how much of everything a node takes: the options of holt.node that say so, and the figures of
 * its status.
 *
 * A limit ends a loop that runs away in a message, before memory is out. What each costs is measured in
 * docs/run/performance.md. */
#include <stdio.h>

#include "base/log.h"
#include "binding/base/node.h"

#define SUBSCRIPTIONS_MAX 100000
#define SERVICES_MAX      HOLT_WIRE_SUBJECTS_MAX /* as many as a node can tell the others */
#define OBJECTS_MAX       1000000
#define TELL_MS           60000 /* between two log lines about events that wait */

/* --- Options ------------------------------------------------------------------------------------------- */

static uint64_t option(lua_State *L, const char *name, uint64_t otherwise) {
  uint64_t value = otherwise;
  if (lua_getfield(L, 1, name) != LUA_TNIL) value = (uint64_t)luaL_checkinteger(L, -1);
  lua_pop(L, 1);
  return value;
}

void holt__limits_read(lua_State *L, struct lua_node *node) {
  struct holt_calls_limits *limits = holt_calls_limits(holt_node_calls(node->node));
  limits->calls.max = option(L, "max_calls", limits->calls.max);
  limits->requests.max = option(L, "max_requests", limits->requests.max);
  node->subscriptions.max = option(L, "max_subscriptions", SUBSCRIPTIONS_MAX);
  node->services.max = option(L, "max_services", SERVICES_MAX);
  node->handlers.max = option(L, "max_tasks", HOLT_TASKS_MAX);
  node->objects_max = option(L, "max_objects", OBJECTS_MAX);
}

/* limit_tasks(most | nil): of the whole script; nil: the default */
static int l_limit_tasks(lua_State *L) {
  holt_script_tasks(holt_script_of(L))->max = (uint64_t)luaL_optinteger(L, 1, HOLT_TASKS_MAX);
  return 0;
}

/* --- Subscriptions ------------------------------------------------------------------------------------- */

bool holt__subscription_room(struct lua_node *node, struct holt_err *err) {
  struct holt_limit *limit = &node->subscriptions;
  if (limit->used >= limit->max) holt_script_run_chore(node->script); /* closes the watches of ended loops */
  if (limit->used < limit->max) return true;
  limit->reached++;
  holt_err_set(err, HOLT_ELIMIT,
               "this node has %llu subscriptions, which is the limit; end unneeded subscriptions (off, "
               "close), or raise the option max_subscriptions",
               (unsigned long long)limit->used);
  return false;
}

/* subscription_room(node) -> true | nil, err */
static int l_subscription_room(lua_State *L) {
  struct holt_err err;
  if (!holt__subscription_room(holt__node_of(L, 1), &err)) return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  return 1;
}

/* subscriptions_add(node, count): what Lua keeps itself, listeners and watches of objects. Below 0 from a
 * finaliser too, when the node may be gone. */
static int l_subscriptions_add(lua_State *L) {
  struct lua_node *node = holt__find_node(L, 1);
  if (node != NULL) node->subscriptions.used += (uint64_t)luaL_checkinteger(L, 2);
  return 0;
}

/* --- Handlers ------------------------------------------------------------------------------------------ */

bool holt__handler_has_room(struct lua_node *node) {
  if (node->handlers.used < node->handlers.max) return true;
  if (node->is_crowded) return false;
  node->is_crowded = true;
  node->handlers.reached++;
  uint64_t now = holt_env_now_ms(holt_script_env(node->script));
  if (node->crowded_told_ms != 0 && now < node->crowded_told_ms + TELL_MS) return false;
  node->crowded_told_ms = now;
  holt_log(HOLT_LOG_WARN,
           "%s: events wait: %llu of their handlers have not ended, which is the limit; see what they wait "
           "for, or raise the option max_tasks",
           holt_node_name(node->node), (unsigned long long)node->handlers.used);
  return false;
}

void holt__handler_ended(struct lua_node *node) {
  holt_limit_give(&node->handlers);
  if (!node->is_crowded || node->node == NULL) return;
  node->is_crowded = false;
  holt_source_ready(node->script, &node->source);
}

/* --- Figures ------------------------------------------------------------------------------------------- */

static void set(lua_State *L, const char *name, uint64_t value) {
  lua_pushinteger(L, (lua_Integer)value);
  lua_setfield(L, -2, name);
}

/* `option`: NULL where it is max_ and the name. */
static void add(lua_State *L, const char *name, const struct holt_limit *limit, const char *option_name) {
  lua_createtable(L, 0, 4);
  set(L, "used", limit->used);
  set(L, "max", limit->max);
  set(L, "reached", limit->reached);
  if (option_name != NULL) {
    lua_pushstring(L, option_name);
    lua_setfield(L, -2, "option");
  }
  lua_setfield(L, -2, name);
}

/* node_limits(node) -> { calls = { used, max, reached }, … }: what is in use, the most there may be, and how
 * often that was not enough */
static int l_node_limits(lua_State *L) {
  struct lua_node *node = holt__node_of(L, 1);
  lua_createtable(L, 0, 7);
  add(L, "tasks", holt_script_tasks(node->script), NULL);
  if (node->node == NULL) return 1;
  const struct holt_calls_limits *limits = holt_calls_limits(holt_node_calls(node->node));
  add(L, "calls", &limits->calls, NULL);
  add(L, "requests", &limits->requests, NULL);
  add(L, "subscriptions", &node->subscriptions, NULL);
  add(L, "services", &node->services, NULL);
  add(L, "handlers", &node->handlers, "max_tasks");
  struct holt_cluster *cluster = holt__open_cluster(node, NULL);
  if (cluster == NULL) return 1;
  struct holt_limit objects = {.used = holt_collections_count(holt_cluster_collections(cluster)),
                               .max = node->objects_max,
                               .reached = node->objects_reached};
  add(L, "objects", &objects, NULL);
  return 1;
}

void holt__binding_limits(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_limits", l_node_limits},
                                       {"limit_tasks", l_limit_tasks},
                                       {"subscription_room", l_subscription_room},
                                       {"subscriptions_add", l_subscriptions_add},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
