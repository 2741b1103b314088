/* life.c - the life of a node as Lua sees it: made from the parts of all areas, run between turns, closed.
 *
 * The Lua side (lua/holt/node/init.lua) keeps a node as a table with the userdata of base/node.c at [1]. The
 * table is anchored while the node is open, so a script need not hold it. close() drains, then the node tells
 * on_closed; the next run of our source tells Lua, wakes who waited and frees the node. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/calls/calls.h"
#include "scripting/binding/cluster/cluster.h"
#include "scripting/binding/events/events.h"
#include "scripting/binding/journal/journals.h"
#include "scripting/binding/node/lua_transport.h"
#include "scripting/binding/node/node_impl.h"
#include "scripting/binding/objects/objects.h"

/* --- Running and ending --------------------------------------------------------------------------------- */

struct close_call {
  struct holt_wait wait;
  struct holt_list node_list;
  uint64_t undelivered;               /* events that were not acknowledged */
  char undelivered_to[HOLT_WHOM_MAX]; /* by this peer, or by others too */
};

struct node_closes {
  struct holt_list waiting; /* struct close_call */
};

/* Tell the calls of close what was not delivered, while the node still knows that. */
static void note_undelivered(struct lua_node *node) {
  const char *whom;
  uint64_t count = holt_node_undelivered(node->node, &whom);
  HOLT_LIST_EACH(&node->closes->waiting, at, next) {
    struct close_call *call = HOLT_CONTAINER(at, struct close_call, node_list);
    call->undelivered = count;
    snprintf(call->undelivered_to, sizeof call->undelivered_to, "%s", whom);
  }
}

static void wake_closes(struct lua_node *node) {
  for (struct holt_list *at; (at = holt_list_shift(&node->closes->waiting)) != NULL;)
    holt_wait_wake(&HOLT_CONTAINER(at, struct close_call, node_list)->wait);
}

/* Let go of everything but the struct itself. */
static void shut(struct lua_node *node) {
  if (node->state == NODE_SHUT) return;
  if (node->state == NODE_CLOSED) note_undelivered(node);
  if (node->member != NULL) holt_freshness_release_all(node->member);
  node->member = NULL;
  holt__emits_close(node);
  holt__calls_shut(node);
  holt__cluster_calls_shut(node);
  holt__journals_shut(node);
  holt__services_close(node);
  holt_dispatcher_close(node->dispatcher);
  holt_node_free(node->node);
  node->node = NULL;
  wake_closes(node);
  holt__node_move(node, NODE_SHUT);
}

static bool run(struct holt_script *script, struct holt_script_source *source) {
  (void)script;
  struct lua_node *node = HOLT_CONTAINER(source, struct lua_node, source);
  holt__node_retain(node);
  bool is_more = holt_dispatcher_run(node->dispatcher);
  is_more = holt__requests_run(node) || is_more;
  is_more = holt__changes_run(node) || is_more;
  is_more = holt__questions_run(node) || is_more;
  bool is_closed = node->state == NODE_CLOSED; /* what was told before it is in the queue of notices */
  holt__notices_run(node);
  if (is_closed) shut(node);
  holt__answers_run(node);
  if (node->node == NULL) is_more = false;
  holt__node_release(node);
  return is_more;
}

static int l_box_gc(lua_State *L) {
  struct lua_node **box = lua_touserdata(L, 1);
  struct lua_node *node = *box;
  *box = NULL;
  if (node == NULL) return 0;
  shut(node);
  holt__notices_drop(node);
  holt__changes_drop(node);
  holt__questions_drop(node);
  holt__answers_drop(node);
  holt_source_remove(&node->source);
  holt__node_release(node);
  return 0;
}

/* --- Making one ----------------------------------------------------------------------------------- */

/* Of all nodes of this state. Lua frees it after their finalizers. */
static struct holt_list *overlay_group(lua_State *L) {
  static const char key = 0;
  lua_rawgetp(L, LUA_REGISTRYINDEX, &key);
  struct holt_list *group = lua_touserdata(L, -1);
  lua_pop(L, 1);
  if (group != NULL) return group;
  group = lua_newuserdatauv(L, sizeof *group, 0);
  holt_list_init(group);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &key);
  return group;
}

/* The parts come first, since a node may tell something while it is made. */
static void init_parts(struct lua_node *node) {
  holt_source_init(&node->source, run);
  holt__emits_init(node);
  holt__calls_init(node);
  holt__services_init(node);
  holt__questions_init(node);
  holt__objects_init(node);
  holt__changes_init(node);
  holt__journals_init(node);
  holt__notices_init(node);
  node->closes = holt_alloc(sizeof *node->closes);
  holt_list_init(&node->closes->waiting);
}

/* Returned: the caller has one reference. NULL with a sentence. `config->custom` is taken. */
static struct lua_node *make(struct holt_script *script, const struct holt_node_config *config,
                             struct holt_err *err) {
  struct lua_node *node = holt__node_new(script);
  const char *transport = config->custom != NULL ? config->custom->ops->name : config->transport;
  node->is_tcp = strcmp(transport, "tcp") == 0 || strcmp(transport, "tls") == 0;
  init_parts(node);
  if (holt_node_new(holt_script_env(script), config, &holt__node_ops, node, &node->node, err) != 0) {
    holt__node_release(node);
    return NULL;
  }
  if (holt_node_server(node->node) != NULL) node->member = holt_node_cluster(node->node);
  struct holt_dispatcher_config dispatch = {.script = script,
                                            .source = &node->source,
                                            .events = holt_node_events(node->node),
                                            .member = node->member,
                                            .name = holt_node_name(node->node),
                                            .ops = &holt__dispatcher_ops,
                                            .owner = node};
  node->dispatcher = holt_dispatcher_new(&dispatch);
  return node;
}

/* node_new(config, self, dispatch) -> userdata | nil, err. `self` is the node's table. */
static int l_node_new(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  luaL_checktype(L, 2, LUA_TTABLE);
  luaL_checktype(L, 3, LUA_TFUNCTION);
  lua_settop(L, 3);
  struct lua_node **box = holt__node_push_box(L);
  struct holt_node_config config = holt__read_config(L);
  struct holt_err err = {0};
  struct lua_node *node = make(holt_script_of(L), &config, &err);
  if (node == NULL) return holt_lua_fail(L, &err);
  *box = node;
  holt_overlay_join(holt_node_overlay(node->node), overlay_group(L));
  holt__limits_read(L, node);
  holt__questions_attach(node, holt__objects_limit(node)->max);
  struct holt_client *client = holt_node_client(node->node);
  if (client != NULL) holt_client_attach(client, holt__on_missed, node);
  lua_pushvalue(L, 2);
  node->self_ref = luaL_ref(L, LUA_REGISTRYINDEX);
  node->self = lua_topointer(L, 2);
  lua_pushvalue(L, 3);
  node->dispatch_ref = luaL_ref(L, LUA_REGISTRYINDEX);
  if (lua_getfield(L, 1, "readers") == LUA_TTABLE) node->readers_ref = luaL_ref(L, LUA_REGISTRYINDEX);
  lua_pushvalue(L, 4);
  return 1;
}

/* --- Closing -------------------------------------------------------------------------------------- */

static int close_finish(lua_State *L, struct holt_wait *wait) {
  struct close_call *call = HOLT_CONTAINER(wait, struct close_call, wait);
  uint64_t count = call->undelivered;
  struct holt_err err;
  holt_err_set(&err, HOLT_EUNREACHABLE, "closed, but %llu event%s not acknowledged by %s",
               (unsigned long long)count, count == 1 ? " was" : "s were", call->undelivered_to);
  free(call);
  if (count == 0) {
    lua_pushboolean(L, 1);
    return 1;
  }
  holt_lua_fail(L, &err);
  holt__set_integer(L, "undelivered", count);
  return 2;
}

static void close_cancel(struct holt_wait *wait) {
  struct close_call *call = HOLT_CONTAINER(wait, struct close_call, wait);
  holt_list_remove(&call->node_list);
  free(call);
}

/* close(node, wait, seconds) -> true, once everything has been acknowledged; nil, err (err.undelivered: how
 * many events were given up); at once when closed already. `seconds`: less than drain_timeout. */
static int l_close(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  bool is_waiting = lua_isnoneornil(L, 2) || lua_toboolean(L, 2);
  uint64_t most_ms = lua_isnoneornil(L, 3) ? UINT64_MAX : holt_lua_check_seconds(L, 3);
  if (node->node != NULL && is_waiting) holt_wait_check(L);
  if (holt__notices_hold_gap(node)) holt_events_note_unfinished(holt_node_events(node->node));
  if (node->node != NULL) holt_node_close_within(node->node, most_ms);
  if (node->node == NULL || !is_waiting) {
    lua_pushboolean(L, 1);
    return 1;
  }
  struct close_call *call = holt_alloc(sizeof *call);
  holt_list_push(&node->closes->waiting, &call->node_list);
  holt_wait_init(&call->wait, L, close_finish, close_cancel);
  return holt_wait_park(L, &call->wait);
}

/* confirm_within(node, seconds): see holt_node_confirm_within. */
static int l_confirm_within(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  uint64_t most_ms = holt_lua_check_seconds(L, 2);
  if (node->node != NULL) holt_node_confirm_within(node->node, most_ms);
  return 0;
}

static int l_is_open(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_pushboolean(L, node->node != NULL && !holt_node_is_closing(node->node));
  return 1;
}

void holt_binding_nodes(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_new", l_node_new},
                                       {"node_close", l_close},
                                       {"node_confirm_within", l_confirm_within},
                                       {"node_is_open", l_is_open},
                                       {NULL, NULL}};
  holt__node_make_type(L, l_box_gc);
  luaL_setfuncs(L, functions, 0);
  holt__binding_emits(L);
  holt__binding_flush(L);
  holt__binding_handlers(L);
  holt__binding_inboxes(L);
  holt__binding_start(L);
  holt__binding_calls(L);
  holt__binding_services(L);
  holt__binding_cluster(L);
  holt__binding_config(L);
  holt__binding_identity(L);
  holt__binding_limits(L);
  holt__binding_lua_transport(L);
  holt__binding_notices(L);
  holt__binding_peers(L);
  holt__binding_status(L);
  holt__binding_work(L);
}
