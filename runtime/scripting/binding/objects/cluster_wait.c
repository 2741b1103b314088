/* cluster_wait.c - calls to the cluster that are about no object. */
#include "consensus/clients/clients.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/objects/call.h"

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
  if (cluster == NULL) return holt__call_refuse(L, node, &err);
  bool is_client = holt_node_client(node->node) != NULL;
  if (is_client && what >= 2 && what <= 4) {
    holt_err_set(&err, HOLT_EUNSUPPORTED, "%s: this node is a client; call that on a member", names[what]);
    return holt__call_refuse(L, node, &err);
  }
  if (!is_client && what == 7) {
    lua_pushboolean(L, 1);
    return 1;
  }
  holt_wait_check(L);
  static const char *const subjects[] = {"ready",   "a linearizable read", "leave",    "transfer", "remove",
                                         "applied", "a local read",        "a session"};
  struct cluster_call *call = holt__call_new(node, NULL, subjects[what], SHAPE_NOTHING);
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
  return holt__call_park(L, call);
}

/* client_ask(node, timeout, bytes, is_linearizable?, slack?, is_passive?, box?)
 * -> the bytes of the member's reply | nil, err */
static int l_client_ask(lua_State *L) {
  struct lua_node *node = holt__node_of(L, 1);
  struct holt_ask_options options = {.timeout_ms = holt_lua_check_seconds(L, 2)};
  struct holt_buf question;
  question.data = (const uint8_t *)luaL_checklstring(L, 3, &question.len);
  options.is_linearizable = lua_toboolean(L, 4);
  options.slack_ms = lua_isnoneornil(L, 5) ? 0 : holt_lua_check_seconds(L, 5);
  options.is_passive = lua_toboolean(L, 6);
  struct lua_object *handle = lua_isnoneornil(L, 7) ? NULL : holt__check_object(L, 7);
  struct holt_err err;
  struct holt_cluster *cluster = holt__open_cluster(node, &err);
  if (cluster == NULL) return holt__call_refuse(L, node, &err);
  luaL_argcheck(L, holt_node_client(node->node) != NULL, 1, "internal error: this node is not a client");
  if (question.len > HOLT_QUESTION_MAX) return holt_lua_fail_code(L, HOLT_ETOOLARGE);
  holt_wait_check(L);
  struct cluster_call *call = holt__call_new(node, handle, "a read", SHAPE_REPLY);
  holt_client_ask(holt_node_client(node->node), &call->request, question, options);
  return holt__call_park(L, call);
}

void holt__binding_cluster_waits(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"cluster_wait", l_cluster_wait}, {"client_ask", l_client_ask}, {NULL, NULL}};
  holt__object_functions(L, functions);
}
