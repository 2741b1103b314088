/* limits.c - how much of everything a node takes: the options of holt.node that say so, and the figures of
 * its status.
 *
 * A limit ends a loop that runs away in a message, before memory is out. What each costs is measured in
 * docs/run/performance.md. */
#include <string.h>

#include "scripting/binding/base/types.h"
#include "scripting/binding/calls/calls.h"
#include "scripting/binding/node/node_impl.h"
#include "scripting/binding/objects/objects.h"

#define SUBSCRIPTIONS_MAX 100000
#define SERVICES_MAX      HOLT_WIRE_SUBJECTS_MAX /* as many as a node can tell the others */
#define OBJECTS_MAX       1000000

/* --- Options ------------------------------------------------------------------------------------------- */

void holt__limits_read(lua_State *L, struct lua_node *node) {
  struct holt_calls_limits *limits = holt_calls_limits(holt_node_calls(node->node));
  limits->calls.max = holt__option_integer(L, 1, "max_calls", limits->calls.max);
  limits->requests.max = holt__option_integer(L, 1, "max_requests", limits->requests.max);
  struct holt_dispatch_limits *events = holt_dispatcher_limits(node->dispatcher);
  events->subscriptions.max = holt__option_integer(L, 1, "max_subscriptions", SUBSCRIPTIONS_MAX);
  holt__services_limit(node)->max = holt__option_integer(L, 1, "max_services", SERVICES_MAX);
  events->handlers.max = holt__option_integer(L, 1, "max_tasks", HOLT_TASKS_MAX);
  holt__objects_limit(node)->max = holt__option_integer(L, 1, "max_objects", OBJECTS_MAX);
}

/* limit_tasks(most | nil): of the whole script; nil: the default */
static int l_limit_tasks(lua_State *L) {
  holt_script_tasks(holt_script_of(L))->max = (uint64_t)luaL_optinteger(L, 1, HOLT_TASKS_MAX);
  return 0;
}

/* --- Subscriptions ------------------------------------------------------------------------------------- */

/* subscription_room(node) -> true | nil, err */
static int l_subscription_room(lua_State *L) {
  struct holt_err err;
  if (holt_dispatcher_check_room(holt__node_of(L, 1)->dispatcher, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  return 1;
}

/* subscriptions_add(node, count): what Lua keeps itself, listeners and watches of objects. Below 0 from a
 * finaliser too, when the node may be gone. */
static int l_subscriptions_add(lua_State *L) {
  struct lua_node *node = holt__find_node(L, 1);
  if (node == NULL) return 0;
  holt_dispatcher_limits(node->dispatcher)->subscriptions.used += (uint64_t)luaL_checkinteger(L, 2);
  return 0;
}

/* --- Figures ------------------------------------------------------------------------------------------- */

/* `option`: NULL where it is max_ and the name. */
static void add(lua_State *L, const char *name, const struct holt_limit *limit, const char *option_name) {
  lua_createtable(L, 0, 4);
  holt__set_integer(L, "used", limit->used);
  holt__set_integer(L, "max", limit->max);
  holt__set_integer(L, "reached", limit->reached);
  if (option_name != NULL) holt__set_text(L, "option", option_name);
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
  const struct holt_dispatch_limits *events = holt_dispatcher_limits(node->dispatcher);
  add(L, "calls", &limits->calls, NULL);
  add(L, "requests", &limits->requests, NULL);
  add(L, "subscriptions", &events->subscriptions, NULL);
  add(L, "services", holt__services_limit(node), NULL);
  add(L, "handlers", &events->handlers, "max_tasks");
  struct holt_cluster *cluster = holt__open_cluster(node, NULL);
  if (cluster == NULL) return 1;
  struct holt_limit objects = *holt__objects_limit(node);
  objects.used = holt_collections_count(holt_cluster_collections(cluster));
  add(L, "objects", &objects, NULL);
  return 1;
}

/* node_link_limits(node) -> { connections = { used, max, reached, option }, … }; without `used` where nothing
 * is held */
static int l_link_limits(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  lua_createtable(L, 0, HOLT_LIMIT_COUNT);
  for (int i = 0; i < HOLT_LIMIT_COUNT; i++) {
    const char *option = holt_link_limit_option((enum holt_link_limit)i);
    struct holt_limit limit;
    bool has_used = holt_links_limit(holt_node_links(node->node), (enum holt_link_limit)i, &limit);
    lua_createtable(L, 0, 4);
    if (has_used) holt__set_integer(L, "used", limit.used);
    holt__set_integer(L, "max", limit.max);
    holt__set_integer(L, "reached", limit.reached);
    bool is_uncounted = i == HOLT_LIMIT_BUFFER && !holt_links_has_buffer_max(holt_node_links(node->node));
    holt__set_text(L, "option", is_uncounted ? "buffer_bytes" : option);
    lua_setfield(L, -2, strncmp(option, "max_", 4) == 0 ? option + 4 : option);
  }
  return 1;
}

void holt__binding_limits(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_limits", l_node_limits},
                                       {"node_link_limits", l_link_limits},
                                       {"limit_tasks", l_limit_tasks},
                                       {"subscription_room", l_subscription_room},
                                       {"subscriptions_add", l_subscriptions_add},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
