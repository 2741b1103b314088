/* txn_run.c - the life of a draft: begin, run the body, submit, settle the receipts, reset.
 *
 * - The body raises: `run` returns what it raised, and nothing is sent.
 * - The body writes more than a command takes: that write raises. Even if the body catches this, `submit`
 *   refuses the draft.
 * - The body waits: at a member that raises. At a client its reads wait, so `run` has a continuation.
 * - The cluster does not take the command: see call.c. */
#include <string.h>

#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/objects/call.h"
#include "scripting/binding/objects/txn.h"

const char holt__txn_mark = 0;

#define DRAFT "holt.draft"

/* --- Life ---------------------------------------------------------------------------------------------- */

/* draft_new() -> draft */
static int l_draft_new(lua_State *L) {
  struct lua_draft *self = lua_newuserdatauv(L, sizeof *self, OP_NOTES);
  memset(self, 0, sizeof *self);
  for (int notes = HANDLES; notes <= OP_NOTES; notes++) {
    lua_newtable(L);
    lua_setiuservalue(L, -2, notes);
  }
  luaL_setmetatable(L, DRAFT);
  self->mark = &holt__txn_mark;
  return 1;
}

static int l_gc(lua_State *L) {
  struct lua_draft *self = lua_touserdata(L, 1);
  holt__draft_close(&self->draft);
  self->reset_count++;
  self->mark = NULL;
  return 0;
}

static void clear_notes(lua_State *L, enum notes notes, size_t count) {
  if (count == 0) return;
  lua_getiuservalue(L, 1, (int)notes);
  for (size_t id = 1; id <= count; id++) {
    lua_pushnil(L);
    lua_rawseti(L, -2, (lua_Integer)id);
  }
}

/* reset() -> is_small */
static int l_reset(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  clear_notes(L, HANDLES, self->draft.object_count);
  clear_notes(L, CONDITION_NOTES, self->draft.condition_count);
  clear_notes(L, OP_NOTES, self->draft.op_count);
  self->reset_count++;
  self->has_lease = self->has_receipts = self->has_put = false;
  lua_pushboolean(L, holt__draft_reset(&self->draft));
  return 1;
}

/* --- The body ------------------------------------------------------------------------------------------ */

/* begin(class, node, deadline) -> t | nothing: the node is closed */
static int l_begin(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  luaL_checktype(L, 2, LUA_TTABLE);
  const struct lua_node *node = holt__node_of(L, 3);
  if (node->node == NULL || holt_node_is_closing(node->node)) return 0;
  self->node = node;
  self->has_noted_condition = false;
  self->is_too_large = false;
  self->is_remote = node->readers_ref != LUA_NOREF;
  lua_settop(L, 4);
  lua_createtable(L, 0, self->is_remote ? 5 : 4); /* Lua adds the revision, and at a client the series. */
  lua_insert(L, 1);
  lua_setfield(L, 1, "deadline");
  lua_setfield(L, 1, "node");
  lua_pushvalue(L, 2);
  lua_setfield(L, 1, "draft");
  lua_setmetatable(L, 1);
  lua_settop(L, 1);
  return 1;
}

/* Whether the value on top of the stack is an error with the code `too_large`. The stack is unchanged. */
static bool is_too_large_error(lua_State *L) {
  if (!lua_istable(L, -1)) return false;
  lua_pushliteral(L, "code");
  bool is_found = lua_rawget(L, -2) == LUA_TSTRING && strcmp(lua_tostring(L, -1), "too_large") == 0;
  lua_pop(L, 1);
  return is_found;
}

/* The stack has the draft, `t`, the message handler, and the body's results or its error. */
static int end_body(lua_State *L, int status, lua_KContext context) {
  (void)context;
  struct lua_draft *self = lua_touserdata(L, 1);
  int count = lua_gettop(L) - 3;
  luaL_checkstack(L, 3, NULL);
  self->is_in_body = false;
  if (self->is_too_large && (status == LUA_OK || status == LUA_YIELD || is_too_large_error(L))) {
    lua_pushliteral(L, "writes");
    return 1;
  }
  if (status != LUA_OK && status != LUA_YIELD) {
    lua_pushliteral(L, "raised");
    lua_insert(L, -2);
    return 2;
  }
  if (count > 0) {
    lua_createtable(L, count, 1);
    lua_replace(L, 3);
    for (int i = count; i > 0; i--) lua_rawseti(L, 3, i);
    lua_pushinteger(L, count);
    lua_setfield(L, 3, "n");
    lua_setfield(L, 2, "results");
  }
  if (self->has_put) {
    lua_pushliteral(L, "puts");
    return 1;
  }
  if (self->draft.op_count > 0)
    lua_pushliteral(L, "writes");
  else
    lua_pushstring(L, self->has_lease ? "checks" : "reads");
  return 1;
}

/* run(t, handler, body) -> "puts" | "writes" | "checks" | "reads" | "raised", error */
static int l_run(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  lua_settop(L, 4);
  lua_pushvalue(L, 2);
  self->is_in_body = true;
  if (self->is_remote) /* The snapshot read around this call forbids all other waits. */
    return end_body(L, lua_pcallk(L, 1, LUA_MULTRET, 3, 0, end_body), 0);
  struct holt_script *script = holt_script_of(L);
  holt_wait_forbid(script, true);
  int status = lua_pcall(L, 1, LUA_MULTRET, 3);
  holt_wait_forbid(script, false);
  return end_body(L, status, 0);
}

/* txn_confirm(box): transactions of this client take the handle without a check in Lua */
static int l_confirm(lua_State *L) {
  holt__check_object(L, 1)->is_confirmed = true;
  return 0;
}

/* --- The commit ---------------------------------------------------------------------------------------- */

/* 0, or with a sentence why the cluster has no room for an object of the command. */
static int check_room(struct lua_node *node, const struct draft *draft, struct holt_err *err) {
  for (size_t i = 0; i < draft->object_count; i++)
    if (holt__object_room(node, draft->objects[i].handle, err) != 0) return err->code;
  return 0;
}

/* The time until the deadline at `index`, which is by the clock of core.now. */
static uint64_t check_time_left_ms(lua_State *L, int index) {
  lua_Number now = (lua_Number)holt_env_clock_ns(holt_script_env(holt_script_of(L))) / 1e9;
  lua_Number left = luaL_checknumber(L, index) - now;
  lua_pushnumber(L, left > 0 ? left : 0);
  return holt_lua_check_seconds(L, -1);
}

/* submit(node, deadline) -> true, revision, answer | false, the number of a condition | nil, err */
static int l_submit(lua_State *L) {
  struct lua_draft *self = holt__txn_check(L);
  struct draft *draft = &self->draft;
  uint64_t timeout_ms = check_time_left_ms(L, 3);
  luaL_argcheck(L, draft->object_count > 0, 1, "internal error: the transaction has no object");
  holt_wait_check(L);
  struct lua_object *only = NULL; /* Messages name the object if there is just one. */
  if (draft->object_count == 1) {
    holt__txn_push_note(L, HANDLES, 1);
    lua_rawgeti(L, -1, 1);
    only = holt__check_object(L, -1);
  } else {
    lua_pushvalue(L, 2);
  }
  struct lua_node *node = only != NULL ? only->node : holt__node_of(L, 2);
  lua_insert(L, 1); /* call.h wants the box or the node there. */
  struct holt_err err;
  if (self->is_too_large)
    return holt__call_fail(L, node, &(struct blame){.what = "this operation", .object = only},
                           HOLT_ETOOLARGE);
  if (check_room(node, draft, &err) != 0) return holt__call_refuse(L, node, &err);
  node->scratch.command.len = 0;
  if (holt__draft_write(draft, &node->scratch.command, &err) != 0) return holt_lua_fail(L, &err);
  return holt__call_submit(L, node, only, timeout_ms, self->has_receipts ? SHAPE_ANSWER : SHAPE_COMMIT,
                           false);
}

/* Lua's own conversion calls snprintf, which costs as much as the rest of a receipt. */
static void push_decimal(lua_State *L, uint64_t number) {
  char digits[20];
  size_t at = sizeof digits;
  do {
    digits[--at] = (char)('0' + number % 10);
    number /= 10;
  } while (number > 0);
  lua_pushlstring(L, digits + at, sizeof digits - at);
}

/* Fill the table on top. The result of a put is the job's number, and then its id if the queue has given one.
 */
static void fill_receipt(lua_State *L, struct holt_buf id, const struct holt_result *result) {
  struct holt_reader in = holt_reader(result->value);
  uint64_t number = holt_read_u64(&in);
  if (id.len == 0) id = holt_read_bytes(&in, holt_reader_left(&in));
  if (id.len > 0)
    lua_pushlstring(L, (const char *)id.data, id.len);
  else
    push_decimal(L, number);
  lua_setfield(L, -2, "id");
  holt__set_integer(L, "number", number);
  holt__set_bool(L, "is_duplicate", !result->is_done);
}

/* settle(answer) */
static int l_settle(lua_State *L) {
  enum { ID_TEXT = 1 }; /* of each kind of put */
  const struct draft *draft = &holt__txn_check(L)->draft;
  struct holt_answer answer;
  struct holt_result result;
  struct holt_buf bytes = holt__check_buf(L, 2);
  luaL_argcheck(L, holt_answer_read(&answer, bytes) == 0, 2, "internal error: the reply is malformed");
  lua_settop(L, 2);
  lua_getiuservalue(L, 1, OP_NOTES);
  for (size_t i = 0; i < draft->op_count && holt_answer_next(&answer, &result) == 0; i++) {
    const struct draft_op *op = &draft->ops[i];
    if (op->shape->op == HOLT_OP_SET) continue; /* Its note is the script's value. */
    int type = lua_rawgeti(L, 3, (lua_Integer)op->id);
    if (type == LUA_TTABLE) {
      fill_receipt(L, holt__draft_bytes(draft, op->texts[ID_TEXT]), &result);
    } else if (type == LUA_TFUNCTION) {
      lua_pushboolean(L, result.is_done);
      lua_call(L, 1, 0);
    }
    lua_settop(L, 3);
  }
  return 0;
}

void holt__binding_txn(lua_State *L) {
  static const luaL_Reg functions[] = {{"draft_new", l_draft_new},
                                       {"txn_confirm", l_confirm},
                                       {"txn_method", holt__l_txn_method},
                                       {"is_key_reusable", holt__l_is_key_reusable},
                                       {NULL, NULL}};
  static const luaL_Reg methods[] = {{"reset", l_reset},
                                     {"begin", l_begin},
                                     {"run", l_run},
                                     {"submit", l_submit},
                                     {"settle", l_settle},
                                     {"name_puts", holt__l_txn_name_puts},
                                     {"has_unnamed_put", holt__l_txn_has_unnamed_put},
                                     {NULL, NULL}};
  holt__object_functions(L, functions);
  luaL_newmetatable(L, DRAFT);
  holt_lua_set_finalizer(L, l_gc);
  lua_newtable(L);
  lua_pushvalue(L, -3);
  holt__object_functions(L, holt__txn_building);
  luaL_setfuncs(L, methods, 1);
  lua_setfield(L, -2, "__index");
  lua_pop(L, 1);
}
