/* lookup.c - a client encodes keys into a lookup (clients/lookup.h), and decodes the values of its reply.
 *
 * A codec may run Lua that uses the node's scratch buffers, so the question grows in a buffer of Lua. */
#include "consensus/clients/lookup.h"

#include "consensus/clients/clients.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/objects/object_impl.h"

static void add_u32(luaL_Buffer *question, uint32_t number) {
  holt_put_u32((uint8_t *)luaL_prepbuffsize(question, 4), number);
  luaL_addsize(question, 4);
}

/* Returns false if the handle is closed, its node is no client, or the member does not know the form. */
static bool begin_question(lua_State *L, const struct lua_object *object, enum holt_lookup_form form,
                           luaL_Buffer *question) {
  if (object->is_closed || holt__open_cluster(object->node, NULL) == NULL) return false;
  const struct holt_client *client = holt_node_client(object->node->node);
  bool has_form = form != HOLT_LOOKUP_VALUES;
  if (client == NULL || (has_form && !holt_client_may_ask_forms(client))) return false;
  luaL_buffinit(L, question);
  luaL_addlstring(question, has_form ? HOLT_LOOKUP_FORM_PREFIX : HOLT_LOOKUP_PREFIX,
                  HOLT_LOOKUP_PREFIX_BYTES);
  add_u32(question, 0);
  if (has_form) luaL_addchar(question, (char)form);
  luaL_addchar(question, (char)object->kind);
  luaL_addchar(question, (char)strlen(object->name));
  luaL_addstring(question, object->name);
  add_u32(question, (uint32_t)object->options.len);
  luaL_addlstring(question, (const char *)object->options.data, object->options.len);
  return true;
}

/* Add the key at `index`, which its bytes replace. */
static int add_key(lua_State *L, const struct lua_object *object, int index, luaL_Buffer *question,
                   struct holt_err *err) {
  int top = lua_gettop(L);
  struct holt_buf key;
  int rc = holt__key_bytes(L, object, index, &object->node->scratch.parts[0], &key, err);
  if (rc != 0) return rc;
  holt__push_buf(L, key);
  lua_copy(L, -1, index);
  lua_settop(L, top);
  add_u32(question, (uint32_t)key.len);
  luaL_addlstring(question, lua_tostring(L, index), key.len);
  return 0;
}

static void push_question(luaL_Buffer *question) {
  uint32_t len = htobe32((uint32_t)(luaL_bufflen(question) - HOLT_LOOKUP_HEAD_BYTES));
  memcpy(luaL_buffaddr(question) + HOLT_LOOKUP_PREFIX_BYTES, &len, sizeof len);
  luaL_pushresult(question);
}

/* lookup_of_key(box, key) -> question | nothing: use the general reads | nil, err */
static int l_lookup_of_key(lua_State *L) {
  const struct lua_object *object = holt__check_object(L, 1);
  luaL_Buffer question;
  struct holt_err err;
  lua_settop(L, 2);
  if (!begin_question(L, object, HOLT_LOOKUP_VALUES, &question)) return 0;
  if (add_key(L, object, 2, &question, &err) != 0) return holt_lua_fail(L, &err);
  push_question(&question);
  return 1;
}

/* lookup_of_keys(box, keys, copy) -> as lookup_of_key; it puts the keys into the list `copy` */
static int l_lookup_of_keys(lua_State *L) {
  enum { KEYS = 2, COPY, KEY };
  const struct lua_object *object = holt__check_object(L, 1);
  luaL_checktype(L, COPY, LUA_TTABLE);
  luaL_Buffer question;
  struct holt_err err;
  lua_settop(L, KEY);
  if (!begin_question(L, object, HOLT_LOOKUP_VALUES, &question)) return 0;
  lua_Integer count = 0;
  while (lua_geti(L, KEYS, count + 1) != LUA_TNIL) {
    if (count == HOLT_LOOKUP_KEYS_MAX || luaL_bufflen(&question) >= HOLT_LOOKUP_QUESTION_BYTES) return 0;
    lua_copy(L, -1, KEY);
    lua_rawseti(L, COPY, ++count);
    if (add_key(L, object, KEY, &question, &err) != 0) return holt_lua_fail(L, &err);
  }
  if (count == 0) return 0;
  lua_pop(L, 1);
  push_question(&question);
  return 1;
}

/* lookup_of_form(box, form, keys as bytes | nil) -> question | nothing: use the general reads */
static int l_lookup_of_form(lua_State *L) {
  enum { FORM = 2, KEYS };
  static const char *const FORMS[] = {[HOLT_LOOKUP_VALUES] = "values",
                                      [HOLT_LOOKUP_ITEMS] = "items",
                                      [HOLT_LOOKUP_FIGURES] = "figures",
                                      [HOLT_LOOKUP_PAGE] = "page",
                                      NULL};
  const struct lua_object *object = holt__check_object(L, 1);
  enum holt_lookup_form form = (enum holt_lookup_form)luaL_checkoption(L, FORM, NULL, FORMS);
  lua_Integer count = lua_istable(L, KEYS) ? (lua_Integer)lua_rawlen(L, KEYS) : 0;
  luaL_Buffer question;
  if (count > HOLT_LOOKUP_KEYS_MAX || !begin_question(L, object, form, &question)) return 0;
  for (lua_Integer i = 1; i <= count; i++) {
    if (luaL_bufflen(&question) >= HOLT_LOOKUP_QUESTION_BYTES) return 0;
    int type = lua_rawgeti(L, KEYS, i);
    luaL_argcheck(L, type == LUA_TSTRING, KEYS, "internal error: a key is not encoded");
    struct holt_buf key = holt__check_buf(L, -1);
    lua_pop(L, 1); /* The list keeps the string. */
    add_u32(&question, (uint32_t)key.len);
    luaL_addlstring(&question, (const char *)key.data, key.len);
  }
  push_question(&question);
  return 1;
}

/* Push the next value of a reply; nil for an absent entry. */
static int push_value(lua_State *L, const struct lua_object *object, struct holt_reader *in,
                      uint64_t *revision, struct holt_err *err) {
  *revision = holt_read_u64(in);
  struct holt_buf value = holt_read_sized(in);
  if (in->failed) return holt_err_code(err, HOLT_EPROTOCOL);
  if (*revision != 0) return holt__value_push(L, object, value, err);
  lua_pushnil(L);
  return 0;
}

/* The entries of the reply at place 2. */
static struct holt_reader check_entries(lua_State *L) {
  struct holt_reader in = holt_reader(holt__check_buf(L, 2));
  luaL_argcheck(L, holt_read_u8(&in) == HOLT_LOOKUP_ANSWERED, 2, "internal error: the lookup was declined");
  return in;
}

/* lookup_is_answered(reply) */
static int l_lookup_is_answered(lua_State *L) {
  struct holt_reader in = holt_reader(holt__check_buf(L, 1));
  lua_pushboolean(L, holt_read_u8(&in) == HOLT_LOOKUP_ANSWERED);
  return 1;
}

/* lookup_item(box, reply) -> revision, value | nil | nil, err */
static int l_lookup_item(lua_State *L) {
  const struct lua_object *object = holt__check_object(L, 1);
  struct holt_reader in = check_entries(L);
  struct holt_err err;
  uint64_t revision;
  if (push_value(L, object, &in, &revision, &err) != 0) return holt_lua_fail(L, &err);
  if (revision == 0) return 1;
  lua_pushinteger(L, (lua_Integer)revision);
  lua_insert(L, -2);
  return 2;
}

/* lookup_values(box, reply, keys) -> the values by key | nil, err, also if the handle is closed by now */
static int l_lookup_values(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_reader in = check_entries(L);
  luaL_checktype(L, 3, LUA_TTABLE);
  struct holt_object *there;
  struct holt_err err;
  if (holt__object_find(object, &there, &err) == HOLT_ECLOSED) return holt_lua_fail(L, &err);
  int count = (int)lua_rawlen(L, 3);
  lua_newtable(L); /* It grows as at a member: a reserved size would change the order of integer keys. */
  for (int i = 1; i <= count; i++) {
    uint64_t revision;
    lua_rawgeti(L, 3, i);
    if (push_value(L, object, &in, &revision, &err) != 0) return holt_lua_fail(L, &err);
    lua_rawset(L, -3);
  }
  return 1;
}

void holt__binding_lookups(lua_State *L) {
  static const luaL_Reg functions[] = {{"lookup_of_key", l_lookup_of_key},
                                       {"lookup_of_keys", l_lookup_of_keys},
                                       {"lookup_is_answered", l_lookup_is_answered},
                                       {"lookup_item", l_lookup_item},
                                       {"lookup_values", l_lookup_values},
                                       {"lookup_of_form", l_lookup_of_form},
                                       {NULL, NULL}};
  holt__object_functions(L, functions);
}
