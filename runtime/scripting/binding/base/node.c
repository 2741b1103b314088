/* node.c - the userdata of a node, its references and its states. */
#include "scripting/binding/base/node.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/state.h"
#include "scripting/script/ref.h"

/* --- The box -------------------------------------------------------------------------------------------- */

static char box_key; /* place of the userdata's metatable in the registry */

static struct lua_node *box_at(lua_State *L, int index) {
  struct lua_node **box = lua_touserdata(L, index);
  if (box == NULL || !lua_getmetatable(L, index)) return NULL;
  lua_rawgetp(L, LUA_REGISTRYINDEX, &box_key);
  bool is_ours = lua_rawequal(L, -1, -2);
  lua_pop(L, 2);
  return is_ours ? *box : NULL;
}

/* The node that was asked for last, while its table is anchored: no other table can have its address. */
static struct lua_node *latest;

struct lua_node *holt__find_node(lua_State *L, int index) {
  const void *self = lua_topointer(L, index);
  if (latest != NULL && self == latest->self) return latest;
  if (!lua_istable(L, index)) return box_at(L, index);
  lua_rawgeti(L, index, 1);
  struct lua_node *node = box_at(L, -1);
  lua_pop(L, 1);
  if (node != NULL && node->self == self) latest = node;
  return node;
}

struct lua_node *holt__check_node(lua_State *L, int index) {
  struct lua_node *node = holt__find_node(L, index);
  if (node == NULL) luaL_typeerror(L, index, "node");
  return node;
}

struct lua_node *holt__node_of(lua_State *L, int index) {
  if (latest != NULL && lua_topointer(L, index) == latest->self) return latest;
  luaL_checktype(L, index, LUA_TTABLE);
  lua_rawgeti(L, index, 1);
  struct lua_node *node = box_at(L, -1);
  lua_pop(L, 1);
  if (node == NULL) luaL_typeerror(L, index, "node");
  return node;
}

void holt__node_make_type(lua_State *L, lua_CFunction gc) {
  lua_createtable(L, 0, 1);
  holt_lua_set_finalizer(L, gc);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &box_key);
}

struct lua_node **holt__node_push_box(lua_State *L) {
  struct lua_node **box = lua_newuserdatauv(L, sizeof(void *), 0);
  *box = NULL;
  lua_rawgetp(L, LUA_REGISTRYINDEX, &box_key);
  lua_setmetatable(L, -2);
  return box;
}

/* --- Life ----------------------------------------------------------------------------------------------- */

static const unsigned MOVES[] = {
    [NODE_OPEN] = HOLT_TO(NODE_CLOSED) | HOLT_TO(NODE_SHUT),
    [NODE_CLOSED] = HOLT_TO(NODE_SHUT),
    [NODE_SHUT] = 0,
};

void holt__node_move(struct lua_node *node, enum lua_node_state next) {
  HOLT_MOVE(MOVES, node->state, next);
  HOLT_ASSERT((next == NODE_SHUT) == (node->node == NULL));
  if (next != NODE_SHUT) return;
  holt__codecs_close(node->codecs, node->script);
  holt_script_unref(node->script, &node->readers_ref);
  holt_script_unref(node->script, &node->dispatch_ref);
  holt_script_unref(node->script, &node->self_ref);
  node->self = NULL;
  if (latest == node) latest = NULL;
}

struct lua_node *holt__node_new(struct holt_script *script) {
  struct lua_node *node = holt_alloc(sizeof *node);
  node->script = script;
  node->state = NODE_OPEN;
  node->refs = 1;
  node->self_ref = node->dispatch_ref = node->readers_ref = LUA_NOREF;
  node->codecs = holt__codecs_new();
  return node;
}

struct lua_node *holt__node_retain(struct lua_node *node) {
  node->refs++;
  return node;
}

static void scratch_close(struct node_scratch *scratch) {
  for (size_t i = 0; i < sizeof scratch->parts / sizeof scratch->parts[0]; i++)
    holt_writer_free(&scratch->parts[i]);
  holt_writer_free(&scratch->command);
  holt_writer_free(&scratch->answer);
}

void holt__node_release(struct lua_node *node) {
  if (--node->refs > 0) return;
  if (node->dispatcher != NULL) holt_dispatcher_release(node->dispatcher);
  holt__codecs_free(node->codecs);
  scratch_close(&node->scratch);
  free(node->commits);
  free(node->emits);
  free(node->calls);
  free(node->services);
  free(node->questions);
  free(node->objects);
  free(node->changes);
  free(node->journals);
  free(node->notices);
  free(node->closes);
  free(node);
}

struct holt_node *holt__open_node(const struct lua_node *node, struct holt_err *err) {
  if (node->node != NULL && !holt_node_is_closing(node->node)) return node->node;
  if (node->node != NULL && node->is_answering && !holt_node_is_closed(node->node)) return node->node;
  holt_err_set(err, HOLT_ECLOSED, "the node is closed");
  return NULL;
}

struct holt_cluster *holt__open_cluster(const struct lua_node *node, struct holt_err *err) {
  if (holt__open_node(node, err) == NULL) return NULL;
  struct holt_cluster *cluster = holt_node_cluster(node->node);
  if (cluster == NULL)
    holt_err_set(err, HOLT_EINVAL, "this node is in no cluster; give holt.node { cluster = … }");
  return cluster;
}
