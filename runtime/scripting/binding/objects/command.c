/* command.c - commands of any shape, from lists of conditions and operations. */
#include "consensus/cluster/quota.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/objects/call.h"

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

/* Write the operations at 6 after the objects at 4. */
static int write_ops(lua_State *L, struct holt_command *command, struct holt_err *err) {
  for (lua_Integer i = 1, n = (lua_Integer)lua_rawlen(L, 6); i <= n; i += 5) {
    lua_Integer place = list_integer(L, 6, i), op = list_integer(L, 6, i + 1);
    lua_rawgeti(L, 4, place);
    const struct lua_object *object = holt__check_object(L, -1);
    lua_pop(L, 1);
    const struct holt_op_shape *shape =
        op > 0 && op < HOLT_OPS ? holt_op_shape(HOLT_CLUSTER_MODEL, object->kind, (uint8_t)op) : NULL;
    if (shape == NULL) return holt_err_set(err, HOLT_EINVAL, "not an operation of this kind");
    struct holt_op_args args;
    int rc = read_args(L, i, object, shape, &args, err);
    if (rc != 0) return rc;
    holt_command_op_args(command, (uint8_t)(place - 1), (uint8_t)op, &args);
  }
  return 0;
}

/* The list of operations may have the field `contexts`: a trace context by the number of its operation. */
static void add_contexts(lua_State *L, const struct holt_command *command) {
  bool has_contexts = lua_getfield(L, 6, "contexts") == LUA_TTABLE;
  for (uint32_t i = 0; has_contexts && i < command->ops; i++)
    holt_command_add_context(command->out, i, list_bytes(L, -1, (lua_Integer)i + 1));
  lua_pop(L, 1);
}

/* command(node, timeout, is_silent, boxes, conditions, operations, omits_old)
 * -> true, { done, … }, { bytes or false, … }, revision
 * | false, number of the condition that failed | nil, err. Conditions: { place of the box, type,
 * key, value, revision, … }, operations: { place of the box, op, key, value, expected or { number, …, text, …
 * }, … }, bytes or false. The revision is that of the command's entry. */
static int l_command(lua_State *L) {
  struct lua_node *node = holt__node_of(L, 1);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 2);
  bool is_silent = lua_toboolean(L, 3);
  bool omits_old = lua_toboolean(L, 7);
  for (int i = 4; i <= 6; i++) luaL_checktype(L, i, LUA_TTABLE);
  lua_settop(L, 6);
  holt_wait_check(L);
  lua_Integer boxes = (lua_Integer)lua_rawlen(L, 4);
  luaL_argcheck(L, boxes <= HOLT_COMMAND_OBJECTS_MAX, 4, "too many objects in one operation");
  luaL_argcheck(L, boxes > 0, 4, "internal error: an operation needs an object");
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
  node->scratch.command.len = 0;
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &node->scratch.command, is_silent);
  for (lua_Integer i = 1; i <= boxes; i++) {
    lua_rawgeti(L, 4, i);
    struct lua_object *object = holt__check_object(L, -1);
    holt_command_object(&command, object->kind, object->name, object->options);
    lua_pop(L, 1);
    if (holt__object_room(node, object, &err) != 0) return holt__call_refuse(L, node, &err);
  }
  for (lua_Integer i = 1, n = (lua_Integer)lua_rawlen(L, 5); i <= n; i += 5) {
    lua_Integer type = list_integer(L, 5, i + 1);
    luaL_argcheck(L, type > 0 && type < HOLT_CONDITIONS, 5, "internal error: unknown condition");
    holt_command_condition(&command, (uint8_t)(list_integer(L, 5, i) - 1), (uint8_t)type,
                           list_bytes(L, 5, i + 2), list_bytes(L, 5, i + 3),
                           (uint64_t)list_integer(L, 5, i + 4));
  }
  if (write_ops(L, &command, &err) != 0) return holt_lua_fail(L, &err);
  holt_command_end(&command);
  holt_command_set_omit_old(command.out->data, command.out->len, omits_old);
  add_contexts(L, &command);
  if (boxes != 1) only = NULL;
  if (only != NULL) { /* messages name it */
    lua_rawgeti(L, 4, 1);
    lua_replace(L, 1);
  }
  return holt__call_submit(L, node, only, timeout_ms, SHAPE_LIST, false);
}

/* object_check_size(box, bytes) -> true | nil, err: a command with so many bytes of keys and values */
static int l_check_size(lua_State *L) {
  const struct lua_object *object = holt__check_object(L, 1);
  const struct holt_cluster *cluster = holt__open_cluster(object->node, NULL);
  if (cluster != NULL && holt_cluster_is_too_large(cluster, (uint64_t)luaL_checkinteger(L, 2)))
    return holt__call_fail(L, object->node, &(struct blame){.object = object}, HOLT_ETOOLARGE);
  lua_pushboolean(L, 1);
  return 1;
}

/* write_room(node) -> see holt_cluster_write_room; nothing once the node is closed */
static int l_write_room(lua_State *L) {
  const struct holt_cluster *cluster = holt__open_cluster(holt__node_of(L, 1), NULL);
  if (cluster == NULL) return 0;
  lua_pushinteger(L, (lua_Integer)holt_cluster_write_room(cluster));
  return 1;
}

void holt__binding_commands(lua_State *L) {
  static const luaL_Reg functions[] = {{"command", l_command},
                                       {"object_check_size", l_check_size},
                                       {"write_room", l_write_room},
                                       {NULL, NULL}};
  holt__object_functions(L, functions);
}
