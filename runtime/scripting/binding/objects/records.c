/* records.c - the bytes that collections/ defines, as values of Lua: results of operations, keys, and the
 * entries of pages. Lua has no layout of its own for any of them. Bytes that are too short raise. */
#include "base/size.h"
#include "consensus/clients/clients.h"
#include "objects/jobs/format/forms.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/objects/lease_text.h"
#include "scripting/binding/objects/object_impl.h"

static struct holt_reader check_reader(lua_State *L, int index) {
  return holt_reader(holt__check_buf(L, index));
}

/* The bytes at 1, from the position at 2 on. */
static struct holt_reader check_reader_at(lua_State *L) {
  struct holt_reader in = check_reader(L, 1);
  lua_Integer at = luaL_checkinteger(L, 2);
  luaL_argcheck(L, at > 0, 2, "internal error: expected a position above 0");
  holt_read_bytes(&in, holt_size((uint64_t)at - 1));
  return in;
}

/* The last act of a reader that has pushed `count` values. */
static int finish(lua_State *L, const struct holt_reader *in, int count) {
  return in->failed ? luaL_error(L, "internal error: the record is too short") : count;
}

/* The same, with the position of the next record as a further value. */
static int finish_at(lua_State *L, const struct holt_reader *in, int count) {
  lua_pushinteger(L, (lua_Integer)(lua_rawlen(L, 1) - holt_reader_left(in)) + 1);
  return finish(L, in, count + 1);
}

static void push_u64(lua_State *L, struct holt_reader *in) {
  lua_pushinteger(L, (lua_Integer)holt_read_u64(in));
}

static void push_big_endian(lua_State *L, struct holt_reader *in) {
  uint64_t number = 0;
  for (int i = 0; i < 8; i++) number = number << 8 | holt_read_u8(in);
  lua_pushinteger(L, (lua_Integer)number);
}

/* --- Results ------------------------------------------------------------------------------------------- */

/* result_of(op, bytes) -> the numbers of a result, as enum holt_op lists them */
static int l_result_of(lua_State *L) {
  lua_Integer op = luaL_checkinteger(L, 1);
  struct holt_reader in = check_reader(L, 2);
  switch (op > 0 && op < HOLT_OPS ? holt_op_family((uint8_t)op) : 0) {
  case HOLT_OP_PUT: /* the number, and the id if the queue has given one */
    push_u64(L, &in);
    if (holt_reader_left(&in) == 0) return finish(L, &in, 1);
    holt__push_buf(L, holt_read_bytes(&in, holt_reader_left(&in)));
    return finish(L, &in, 2);
  case HOLT_OP_PUT_BACK:
  case HOLT_OP_RETRY:
    push_u64(L, &in);
    return finish(L, &in, 1);
  case HOLT_OP_ACQUIRE:
  case HOLT_OP_RENEW: /* ticket, fence */
    push_u64(L, &in);
    push_u64(L, &in);
    return finish(L, &in, 2);
  case HOLT_OP_COUNT_ADD:
  case HOLT_OP_COUNT_SET:
  case HOLT_OP_REMOTE_ASK:
  case HOLT_OP_REMOTE_RESULT:
    push_big_endian(L, &in);
    return finish(L, &in, 1);
  case HOLT_OP_REMOTE_TELL:
    for (int i = 0; i < 3; i++) push_big_endian(L, &in);
    return finish(L, &in, 3);
  default:
    return luaL_argerror(L, 1, "internal error: the result of this operation has no numbers");
  }
}

/* holder_of(value) -> the name and the fence in an entry of a semaphore (semaphore.c) */
static int l_holder_of(lua_State *L) {
  struct holt_reader in = check_reader(L, 1);
  holt_read_bytes(&in, 3 * sizeof(uint64_t));
  uint64_t fence = holt_read_u64(&in);
  holt__push_buf(L, holt_read_bytes(&in, holt_reader_left(&in)));
  lua_pushinteger(L, (lua_Integer)fence);
  return finish(L, &in, 2);
}

/* --- Keys ---------------------------------------------------------------------------------------------- */

/* number_key(number) -> the key of a ticket or of a request of a remote map, or a node's id for a withdraw */
static int l_number_key(lua_State *L) {
  uint64_t number = (uint64_t)luaL_checkinteger(L, 1);
  uint8_t key[8];
  for (int i = 0; i < 8; i++) key[i] = (uint8_t)(number >> (56 - 8 * i));
  holt__push_buf(L, holt_buf(key, sizeof key));
  return 1;
}

/* number_of_key(key) -> number */
static int l_number_of_key(lua_State *L) {
  struct holt_reader in = check_reader(L, 1);
  push_big_endian(L, &in);
  return finish(L, &in, 1);
}

/* lease_key(job) -> the key of the condition HOLT_IF_LEASED */
static int l_lease_key(lua_State *L) {
  uint8_t key[8];
  holt_put_u64(key, (uint64_t)luaL_checkinteger(L, 1));
  holt__push_buf(L, holt_buf(key, sizeof key));
  return 1;
}

/* priority_of_key(key) -> that of the ready job under this key of a queue */
static int l_priority_of_key(lua_State *L) {
  struct holt_reader in = check_reader(L, 1);
  lua_pushinteger(L, HOLT_JOB_RANK - holt_read_u8(&in));
  return finish(L, &in, 1);
}

/* subscription_key(id, event) -> the key in an emitter */
static int l_subscription_key(lua_State *L) {
  luaL_checkstring(L, 2);
  lua_settop(L, 2);
  lua_pushlstring(L, "", 1);
  l_number_key(L);
  lua_concat(L, 3);
  return 1;
}

void holt__subscription_push(lua_State *L, struct holt_buf key) {
  size_t len = key.len - 9;
  uint64_t id = 0;
  for (size_t i = 0; i < 8; i++) id = id << 8 | key.data[len + 1 + i];
  lua_pushlstring(L, (const char *)key.data, len);
  lua_pushinteger(L, (lua_Integer)id);
}

/* is_member_id(id): else it is that of a client */
static int l_is_member_id(lua_State *L) {
  lua_pushboolean(L, !holt_cluster_is_client_id((uint64_t)luaL_checkinteger(L, 1)));
  return 1;
}

/* --- Pages --------------------------------------------------------------------------------------------- */

/* page_entry(page, at) -> key, value, revision, the next position: see object_page */
static int l_page_entry(lua_State *L) {
  struct holt_reader in = check_reader_at(L);
  for (int i = 0; i < 2; i++) holt__push_buf(L, holt_read_sized(&in));
  push_u64(L, &in);
  return finish_at(L, &in, 3);
}

/* view_entry(piece, at) -> key, value, when it expires or nil, whether `initial` has set it, the next
 * position: see view.c */
static int l_view_entry(lua_State *L) {
  struct holt_reader in = check_reader_at(L);
  for (int i = 0; i < 2; i++) holt__push_buf(L, holt_read_sized(&in));
  struct holt_reader marks = holt_reader(holt_read_sized(&in));
  if (holt_reader_left(&marks) >= sizeof(uint64_t))
    push_u64(L, &marks);
  else
    lua_pushnil(L);
  lua_pushboolean(L, holt_reader_left(&marks) > 0);
  return finish_at(L, &in, 4);
}

void holt__binding_records(lua_State *L) {
  static const luaL_Reg functions[] = {{"result_of", l_result_of},

                                       {"holder_of", l_holder_of},
                                       {"number_key", l_number_key},
                                       {"number_of_key", l_number_of_key},
                                       {"lease_key", l_lease_key},
                                       {"priority_of_key", l_priority_of_key},
                                       {"subscription_key", l_subscription_key},
                                       {"is_member_id", l_is_member_id},
                                       {"page_entry", l_page_entry},
                                       {"view_entry", l_view_entry},
                                       {NULL, NULL}};
  lua_pushvalue(L, -2);
  luaL_setfuncs(L, functions, 0);
  holt__binding_lease_texts(L);
  lua_pop(L, 1);
}
