/* write.c - commands of one operation on one object. */
#include "consensus/clients/clients.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/objects/call.h"

enum { KEY = 4, VALUE, EXPECTED, WITH_REVISION, OMITS_OLD, TTL_MS }; /* places on the stack */

struct operands {
  struct holt_buf key, value, expected;
};

static int encode_each(lua_State *L, const struct lua_object *object, const struct holt_op_shape *shape,
                       struct operands *out, struct holt_err *err) {
  struct holt_writer *parts = object->node->scratch.parts;
  int rc = 0;
  if (shape->fields & HOLT_HAS_KEY) rc = holt__key_bytes(L, object, KEY, &parts[0], &out->key, err);
  if (rc == 0 && shape->fields & HOLT_HAS_VALUE)
    rc = holt__value_bytes(L, object, VALUE, &parts[1], &out->value, err);
  if (rc == 0 && shape->fields & HOLT_HAS_EXPECTED)
    rc = holt__value_bytes(L, object, EXPECTED, &parts[2], &out->expected, err);
  return rc;
}

/* The __pairs of a proxy may use a shared object, and so overwrite the operands before it. By then a plain
 * table has taken the proxy's place, so the second pass runs no Lua. */
static int encode_operands(lua_State *L, const struct lua_object *object, const struct holt_op_shape *shape,
                           struct operands *out, struct holt_err *err) {
  const void *value = lua_topointer(L, VALUE), *expected = lua_topointer(L, EXPECTED);
  int rc = encode_each(L, object, shape, out, err);
  bool had_proxies = value != lua_topointer(L, VALUE) || expected != lua_topointer(L, EXPECTED);
  return rc == 0 && had_proxies ? encode_each(L, object, shape, out, err) : rc;
}

static void add_touch(struct holt_command *command, uint8_t object, struct holt_buf key, uint64_t ttl_ms) {
  struct holt_op_args args = {.key = key, .numbers = {ttl_ms, HOLT_TOUCH_WRITTEN}};
  holt_command_op_args(command, object, HOLT_OP_TOUCH, &args);
}

/* object_write(box, op, timeout, key, value, expected, with_revision, omits_old, ttl_ms)
 * -> true, old | false, found | nil, err. `with_revision` adds a third result, and excludes the last
 * two arguments. */
static int l_object_write(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  lua_Integer op = luaL_checkinteger(L, 2);
  const struct holt_op_shape *shape =
      op > 0 && op < HOLT_OPS ? holt_op_shape(HOLT_CLUSTER_MODEL, object->kind, (uint8_t)op) : NULL;
  if (shape == NULL || shape->numbers + shape->texts != 0)
    return luaL_argerror(L, 2, "unsupported operation for this kind of object");
  uint64_t timeout_ms = holt_lua_check_seconds(L, 3);
  enum shape results = shape->result == HOLT_RESULT_FOUND ? SHAPE_IF : SHAPE_WRITE;
  if (op == HOLT_OP_POP) results = SHAPE_POP;
  uint64_t ttl_ms = 0;
  if (lua_gettop(L) > EXPECTED) {
    if (lua_toboolean(L, OMITS_OLD)) results = SHAPE_IF;
    if (lua_toboolean(L, WITH_REVISION)) results = SHAPE_REVISED;
    if (object->kind == HOLT_KIND_MAP) ttl_ms = (uint64_t)lua_tointeger(L, TTL_MS);
  }
  lua_settop(L, EXPECTED);
  holt_wait_check(L);
  struct lua_node *node = object->node;
  struct operands operands = {0};
  struct holt_err err;
  int rc = encode_operands(L, object, shape, &operands, &err);
  if (rc != 0) return holt_lua_fail(L, &err);
  if (object->is_closed && holt__object_find(object, &(struct holt_object *){NULL}, &err) != 0)
    return holt__call_refuse(L, node, &err);
  if (holt__object_room(node, object, &err) != 0) return holt__call_refuse(L, node, &err);
  struct holt_command command;
  node->scratch.command.len = 0;
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &node->scratch.command, false);
  uint8_t number = holt_command_object(&command, object->kind, object->name, object->options);
  holt_command_op(&command, number, (uint8_t)op, operands.key, operands.value, operands.expected);
  if (ttl_ms != 0) add_touch(&command, number, operands.key, ttl_ms);
  holt_command_end(&command);
  if (results == SHAPE_IF) holt_command_set_omit_old(command.out->data, command.out->len, true);
  return holt__call_submit(L, node, object, timeout_ms, results, false);
}

const struct holt_op_shape *holt__check_op(lua_State *L, const struct lua_object *object, int at) {
  lua_Integer op = luaL_checkinteger(L, at);
  const struct holt_op_shape *shape =
      op > 0 && op < HOLT_OPS ? holt_op_shape(HOLT_CLUSTER_MODEL, object->kind, (uint8_t)op) : NULL;
  if (shape == NULL || (shape->fields & ~HOLT_HAS_VALUE) != 0)
    luaL_argerror(L, at, "internal error: expected a keyless operation that this kind of object supports");
  return shape;
}

void holt__check_op_args(lua_State *L, const struct holt_op_shape *shape, int at, struct holt_op_args *args) {
  for (int i = 0; i < shape->numbers; i++) args->numbers[i] = (uint64_t)luaL_checkinteger(L, at++);
  for (int i = 0; i < shape->texts; i++, at++) {
    args->texts[i].data = (const uint8_t *)luaL_checklstring(L, at, &args->texts[i].len);
    luaL_argcheck(L, args->texts[i].len <= HOLT_KEY_MAX, at, "too long");
  }
}

enum apply_flags { IS_CLAIM = 1, IS_ENCODED = 2 };

static int apply(lua_State *L, enum shape result, unsigned flags) {
  struct lua_object *object = holt__check_object(L, 1);
  const struct holt_op_shape *shape = holt__check_op(L, object, 2);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 3);
  struct holt_op_args args = {0};
  if (lua_gettop(L) > 5) holt__check_op_args(L, shape, 6, &args);
  struct holt_buf context;
  context.data = (const uint8_t *)lua_tolstring(L, 5, &context.len);
  holt_wait_check(L);
  struct lua_node *node = object->node;
  struct holt_err err;
  if (flags & IS_ENCODED)
    args.value.data = (const uint8_t *)luaL_checklstring(L, 4, &args.value.len);
  else if (shape->fields & HOLT_HAS_VALUE &&
           holt__value_bytes(L, object, 4, &node->scratch.parts[1], &args.value, &err) != 0)
    return holt_lua_fail(L, &err);
  if (holt__object_room(node, object, &err) != 0) return holt__call_refuse(L, node, &err);
  struct holt_command command;
  node->scratch.command.len = 0;
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &node->scratch.command, false);
  uint8_t number = holt_command_object(&command, object->kind, object->name, object->options);
  holt_command_op_args(&command, number, shape->op, &args);
  holt_command_end(&command);
  if (context.len > 0) holt_command_add_context(&node->scratch.command, 0, context);
  return holt__call_submit(L, node, object, timeout_ms, result, flags & IS_CLAIM);
}

/* object_apply(box, op, timeout, value, context, number, …, text, …) -> done, bytes or false | nil, err: one
 * operation without key and conditions, for which Lua makes no table. Without numbers and texts, all are 0
 * and empty. */
static int l_object_apply(lua_State *L) {
  return apply(L, SHAPE_BYTES, 0);
}

/* object_apply_encoded(box, op, timeout, bytes, context, …): the same for the result of object_encode */
static int l_object_apply_encoded(lua_State *L) {
  return apply(L, SHAPE_BYTES, IS_ENCODED);
}

/* queue_put(box, op, timeout, value, context) -> true, number | as object_apply */
static int l_queue_put(lua_State *L) {
  return apply(L, SHAPE_PUT, 0);
}

int holt__may_claim(struct lua_object *object, bool *out, struct holt_err *err) {
  int rc = holt__object_find(object, &(struct holt_object *){NULL}, err);
  *out = rc == 0 || (rc == HOLT_EAGAIN && holt_node_client(object->node->node) != NULL);
  return rc == HOLT_ECLOSED ? rc : 0;
}

/* object_claim(box, op, timeout): a pop as by object_write, which the leader may decline */
static int l_object_claim(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  luaL_argcheck(L, luaL_checkinteger(L, 2) == HOLT_OP_POP, 2, "internal error: expected a pop operation");
  struct holt_err err;
  bool is_claim;
  if (holt__may_claim(object, &is_claim, &err) != 0) return holt__call_refuse(L, object->node, &err);
  return apply(L, SHAPE_POP, is_claim ? IS_CLAIM : 0);
}

void holt__binding_writes(lua_State *L) {
  static const luaL_Reg functions[] = {{"object_write", l_object_write},
                                       {"object_apply", l_object_apply},
                                       {"object_apply_encoded", l_object_apply_encoded},
                                       {"object_claim", l_object_claim},
                                       {"queue_put", l_queue_put},
                                       {NULL, NULL}};
  holt__object_functions(L, functions);
}
