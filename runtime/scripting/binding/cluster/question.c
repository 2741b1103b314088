/* question.c - the questions of clients at their member: queued in the loop, handed to Lua between turns.
 * lua/holt/backend/client/ gives them their meaning. A lookup that need not wait is answered without Lua. */
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "consensus/clients/lookup.h"
#include "consensus/server/server.h"
#include "net/link/rights.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/cluster/cluster.h"

#define BATCH 512 /* told between two turns of the loop */

static const char LOOKUP[] = "lookup";

struct asked {
  struct holt_list node;
  const char *kind;
  uint64_t connection, tag;
  size_t len;
  char bytes[];
};

struct node_questions {
  struct holt_list waiting; /* struct asked */
  lua_Integer held_count;   /* The questions that wait in Lua until their clients have room. */
};

void holt__questions_init(struct lua_node *node) {
  node->questions = holt_alloc(sizeof *node->questions);
  holt_list_init(&node->questions->waiting);
}

static void queue(struct lua_node *node, const char *kind, uint64_t connection, uint64_t tag,
                  struct holt_buf bytes) {
  struct asked *asked = holt_alloc(sizeof *asked + bytes.len);
  *asked = (struct asked){.kind = kind, .connection = connection, .tag = tag, .len = bytes.len};
  if (bytes.len > 0) memcpy(asked->bytes, bytes.data, bytes.len);
  holt_list_push(&node->questions->waiting, &asked->node);
  holt_source_ready(node->script, &node->source);
}

static void on_question(void *arg, uint64_t connection, uint64_t tag, struct holt_buf question) {
  bool is_lookup = tag != 0 && holt_is_lookup(question);
  queue(arg, is_lookup ? LOOKUP : "question", connection, tag, question);
}

static void on_withdrawn(void *arg, uint64_t connection, uint64_t tag) {
  queue(arg, "withdrawn", connection, tag, holt_buf(NULL, 0));
}

static void on_gone(void *arg, uint64_t connection) {
  queue(arg, "gone", connection, 0, holt_buf(NULL, 0));
}

void holt__questions_attach(struct lua_node *node, uint64_t objects_max) {
  static const struct holt_server_ops ops = {
      .on_question = on_question, .on_withdrawn = on_withdrawn, .on_gone = on_gone};
  struct holt_server *server = holt_node_server(node->node);
  if (server != NULL) holt_server_attach(server, &ops, node, objects_max);
}

struct telling {
  const struct lua_node *node;
  const struct asked *asked;
};

/* dispatch(node, "client", kind, connection, tag, bytes) */
static void tell(lua_State *L, void *arg) {
  const struct telling *telling = arg;
  const struct asked *asked = telling->asked;
  lua_rawgeti(L, LUA_REGISTRYINDEX, telling->node->dispatch_ref);
  lua_rawgeti(L, LUA_REGISTRYINDEX, telling->node->self_ref);
  lua_pushliteral(L, "client");
  lua_pushstring(L, asked->kind);
  lua_pushinteger(L, (lua_Integer)asked->connection);
  lua_pushinteger(L, (lua_Integer)asked->tag);
  lua_pushlstring(L, asked->bytes, asked->len);
  lua_call(L, 6, 0);
}

/* Returns false if Lua has to decide. A lookup must not overtake an earlier question that waits there. */
static bool look_up_at_once(const struct lua_node *node, const struct asked *asked) {
  if (asked->kind != LOOKUP || node->questions->held_count > 0) return false;
  if (node->node == NULL || holt_node_is_closing(node->node)) return false;
  struct holt_server *server = holt_node_server(node->node);
  if (holt_server_is_choked(server, asked->connection)) return false;
  holt_server_look_up(server, asked->connection, asked->tag, holt_buf(asked->bytes, asked->len));
  return true;
}

static void hand_to_lua(struct lua_node *node, const struct asked *asked) {
  struct telling telling = {.node = node, .asked = asked};
  struct holt_err err = {0};
  node->is_answering = true;
  if (node->self_ref != LUA_NOREF && holt_lua_call(node->script, tell, &telling, &err) != 0)
    holt_log(HOLT_LOG_ERROR, "a request of a client failed: %s", err.message);
  node->is_answering = false;
}

bool holt__questions_run(struct lua_node *node) {
  for (int i = 0; i < BATCH && !holt_list_is_empty(&node->questions->waiting); i++) {
    struct asked *asked = HOLT_CONTAINER(holt_list_shift(&node->questions->waiting), struct asked, node);
    if (!look_up_at_once(node, asked)) hand_to_lua(node, asked);
    free(asked);
  }
  return !holt_list_is_empty(&node->questions->waiting);
}

void holt__questions_drop(struct lua_node *node) {
  HOLT_LIST_EACH(&node->questions->waiting, at, next) free(HOLT_CONTAINER(at, struct asked, node));
  holt_list_init(&node->questions->waiting);
}

/* --- For Lua ------------------------------------------------------------------------------------------- */

static struct holt_server *open_server(lua_State *L) {
  const struct lua_node *node = holt__check_node(L, 1);
  return holt__open_cluster(node, NULL) != NULL ? holt_node_server(node->node) : NULL;
}

static struct holt_client *open_client(lua_State *L) {
  const struct lua_node *node = holt__check_node(L, 1);
  return holt__open_cluster(node, NULL) != NULL ? holt_node_client(node->node) : NULL;
}

/* client_reply(node, connection, tag, bytes). A closing member sends only immediate replies. The client
 * repeats its other requests at its next member. */
static int l_reply(lua_State *L) {
  struct holt_server *server = open_server(L);
  uint64_t connection = (uint64_t)luaL_checkinteger(L, 2), tag = (uint64_t)luaL_checkinteger(L, 3);
  struct holt_buf reply = holt__check_buf(L, 4);
  if (server != NULL) holt_server_reply(server, connection, tag, reply);
  return 0;
}

/* client_look_up(node, connection, tag, question): the same for a lookup */
static int l_look_up(lua_State *L) {
  struct holt_server *server = open_server(L);
  uint64_t connection = (uint64_t)luaL_checkinteger(L, 2);
  uint64_t tag = (uint64_t)luaL_checkinteger(L, 3);
  struct holt_buf question = holt__check_buf(L, 4);
  if (server != NULL) holt_server_look_up(server, connection, tag, question);
  return 0;
}

/* client_count_held(node, 1 | -1): a question begins or ends its wait for room */
static int l_count_held(lua_State *L) {
  holt__check_node(L, 1)->questions->held_count += luaL_checkinteger(L, 2);
  return 0;
}

/* client_is_choked(node, connection) */
static int l_is_choked(lua_State *L) {
  struct holt_server *server = open_server(L);
  uint64_t connection = (uint64_t)luaL_checkinteger(L, 2);
  lua_pushboolean(L, server != NULL && holt_server_is_choked(server, connection));
  return 1;
}

static struct holt_link *link_of_connection(lua_State *L) {
  struct holt_server *server = open_server(L);
  uint64_t connection = (uint64_t)luaL_checkinteger(L, 2);
  return server != NULL ? holt_server_link(server, connection) : NULL;
}

/* client_identity(node, connection) -> name, boot, the name in its certificate or nil; nothing when the
 * connection has ended */
static int l_identity(lua_State *L) {
  struct holt_link *link = link_of_connection(L);
  if (link == NULL) return 0;
  char boot[17];
  snprintf(boot, sizeof boot, "%016llx", (unsigned long long)holt_link_boot(link));
  lua_pushstring(L, holt_link_name(link));
  lua_pushstring(L, boot);
  const struct holt_identity *identity = holt_link_identity(link);
  lua_pushstring(L, identity != NULL ? identity->names : NULL);
  return 3;
}

static int answer_may(lua_State *L, struct holt_link *link, enum holt_right right) {
  size_t len;
  const char *name = luaL_checklstring(L, 3, &len);
  struct holt_err err;
  if (link == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  if (holt_link_may(link, right, name, len)) {
    lua_pushboolean(L, 1);
    return 1;
  }
  if (!lua_toboolean(L, 4)) holt_link_deny(link, right, name, len);
  holt_link_denied_err(link, right, name, len, &err);
  return holt_lua_fail(L, &err);
}

/* client_may_read(node, connection, name, is_quiet) -> true | nil, err; unless quiet, both sides log a
 * refusal */
static int l_may_read(lua_State *L) {
  return answer_may(L, link_of_connection(L), HOLT_MAY_READ);
}

/* client_may_produce(node, connection, name, is_quiet) -> the same */
static int l_may_produce(lua_State *L) {
  return answer_may(L, link_of_connection(L), HOLT_MAY_PRODUCE);
}

/* client_may_call(node, connection, subject, is_quiet) -> the same */
static int l_may_call(lua_State *L) {
  return answer_may(L, link_of_connection(L), HOLT_MAY_CALL);
}

/* caller_may_read(node, boot, name) -> the same for the client of `request_client`, which must also be
 * allowed to use the cluster. Its call may arrive on a new connection before its greeting. */
static int l_caller_may_read(lua_State *L) {
  const struct holt_server *server = open_server(L);
  uint64_t boot = (uint64_t)luaL_checkinteger(L, 2);
  if (server == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  const struct holt_edge *edge = holt_overlay_client(holt_node_overlay(holt__check_node(L, 1)->node), boot);
  if (edge == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  struct holt_err err;
  if (holt_server_check_use(server, edge->link, &err) != 0) return holt_lua_fail(L, &err);
  return answer_may(L, edge->link, HOLT_MAY_READ);
}

/* client_notify(node, bytes), at a client */
static int l_notify(lua_State *L) {
  struct holt_client *client = open_client(L);
  struct holt_buf question = holt__check_buf(L, 2);
  luaL_argcheck(L, question.len <= HOLT_QUESTION_MAX, 2, "too long");
  if (client != NULL) holt_client_notify(client, question);
  return 0;
}

/* client_pin(node, is_pinned), at a client */
static int l_pin(lua_State *L) {
  struct holt_client *client = open_client(L);
  if (client != NULL) holt_client_pin(client, lua_toboolean(L, 2));
  return 0;
}

/* client_member(node) -> the boot of holt_client_member, and whether it is newer than 0.9.0 | nothing */
static int l_member(lua_State *L) {
  struct holt_client *client = open_client(L);
  const struct holt_link *link = client != NULL ? holt_client_member(client) : NULL;
  if (link == NULL || !holt_link_is_up(link)) return 0;
  lua_pushinteger(L, (lua_Integer)holt_link_boot(link));
  lua_pushboolean(L, holt_link_speaks_0_10(link));
  return 2;
}

/* client_next_write(node) -> the number that its next write gets; 0 once it is closed */
static int l_next_write(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  lua_pushinteger(L, cluster != NULL ? (lua_Integer)holt_cluster_next_number(cluster) : 0);
  return 1;
}

/* client_hold_writes(node, number | nil): see holt_cluster_hold_from */
static int l_hold_writes(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  uint64_t number = (uint64_t)luaL_optinteger(L, 2, 0);
  if (cluster != NULL) holt_cluster_hold_from(cluster, number);
  return 0;
}

/* client_era(node) -> see holt_client_era; 0 at a member */
static int l_era(lua_State *L) {
  struct holt_client *client = open_client(L);
  lua_pushinteger(L, client != NULL ? holt_client_era(client) : 0);
  return 1;
}

/* client_cluster_name(node) -> the name that a member has told this client, or "" */
static int l_client_cluster_name(lua_State *L) {
  struct holt_client *client = open_client(L);
  lua_pushstring(L, client != NULL ? holt_client_cluster_name(client) : "");
  return 1;
}

void holt__binding_questions(lua_State *L) {
  static const luaL_Reg functions[] = {{"client_reply", l_reply},
                                       {"client_look_up", l_look_up},
                                       {"client_count_held", l_count_held},
                                       {"client_is_choked", l_is_choked},
                                       {"client_identity", l_identity},
                                       {"client_may_read", l_may_read},
                                       {"client_may_produce", l_may_produce},
                                       {"client_may_call", l_may_call},
                                       {"caller_may_read", l_caller_may_read},
                                       {"client_notify", l_notify},
                                       {"client_pin", l_pin},
                                       {"client_member", l_member},
                                       {"client_next_write", l_next_write},
                                       {"client_hold_writes", l_hold_writes},
                                       {"client_era", l_era},
                                       {"client_cluster_name", l_client_cluster_name},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
