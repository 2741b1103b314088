/* codec.c - MessagePack and JSON for Lua; the table of codecs lives in lua/holt/codec.lua. */
#include "scripting/script/codec.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/script/text.h"
#include "scripting/script/json.h"

#define KEPT_BYTES (1u << 20) /* A larger buffer is freed after its use. */

/* The buffer belongs to the state, so an error on the way cannot leak it. */
static int l_writer_gc(lua_State *L) {
  holt_writer_free(lua_touserdata(L, 1));
  return 0;
}

/* msgpack_encode(...) -> bytes | nil, err; upvalue 1 is the writer */
static int l_msgpack_encode(lua_State *L) {
  struct holt_writer *out = lua_touserdata(L, lua_upvalueindex(1));
  struct holt_err err;
  out->len = 0;
  int rc = holt_msgpack_encode(L, 1, lua_gettop(L), out, &err);
  if (rc != 0) return holt_lua_fail(L, &err);
  lua_pushlstring(L, out->len > 0 ? (const char *)out->data : "", out->len);
  if (out->cap > KEPT_BYTES) holt_writer_free(out);
  return 1;
}

/* msgpack_decode(bytes) -> true, values... | nil, err */
static int l_msgpack_decode(lua_State *L) {
  size_t len;
  const char *bytes = luaL_checklstring(L, 1, &len);
  struct holt_err err;
  lua_settop(L, 1);
  lua_pushboolean(L, 1);
  int count = holt_msgpack_decode(L, holt_buf(bytes, len), &err);
  if (count < 0) return holt_lua_fail(L, &err);
  return count + 1;
}

/* Return the text of the value on top of the stack, or nil and a problem. Upvalue 1 is the writer. */
static int push_json(lua_State *L, const struct holt_json_options *options) {
  struct holt_writer *out = lua_touserdata(L, lua_upvalueindex(1));
  struct holt_err err;
  out->len = 0;
  if (holt_json_encode(L, options, out, &err) != 0) {
    holt_writer_free(out);
    lua_pushnil(L);
    lua_pushstring(L, err.message);
    return 2;
  }
  lua_pushlstring(L, (const char *)out->data, out->len);
  if (out->cap > KEPT_BYTES) holt_writer_free(out);
  return 1;
}

/* json_encode(value, number of the argument, depth_max, keeps_keys) -> text | nil, problem */
static int l_json_encode(lua_State *L) {
  lua_Integer argument = luaL_optinteger(L, 2, 1), depth_max = luaL_optinteger(L, 3, HOLT_CODEC_DEPTH_MAX);
  luaL_argcheck(L, depth_max >= HOLT_CODEC_DEPTH_MAX && depth_max <= 1000, 3,
                "internal error: expected a depth of 100 to 1000");
  struct holt_json_options options = {
      .argument = argument, .depth_max = (int)depth_max, .keeps_keys = lua_toboolean(L, 4)};
  lua_settop(L, 1);
  return push_json(L, &options);
}

/* json_encode_sorted(value) -> text | nil, problem */
static int l_json_encode_sorted(lua_State *L) {
  lua_settop(L, 1);
  return push_json(
      L, &(struct holt_json_options){.argument = 1, .depth_max = HOLT_CODEC_DEPTH_MAX, .sorts_keys = true});
}

/* msgpack_to_json(bytes) -> the sorted text, if reading it as a field of an object is sure to give these
 * bytes again | nil */
static int l_msgpack_to_json(lua_State *L) {
  struct holt_writer *out = lua_touserdata(L, lua_upvalueindex(1));
  struct holt_buf bytes;
  struct holt_err err;
  bytes.data = (const uint8_t *)luaL_checklstring(L, 1, &bytes.len);
  lua_settop(L, 1);
  if (holt_msgpack_decode(L, bytes, &err) != 1 || !holt_json_is_exact(L)) return 0;
  out->len = 0;
  if (holt_msgpack_encode(L, 2, 2, out, &err) != 0) return 0;
  if (!holt_buf_is_equal(bytes, holt_buf(out->data, out->len))) return 0;
  lua_settop(L, 2);
  return push_json(L, &(struct holt_json_options){
                          .argument = 1, .depth_max = HOLT_CODEC_DEPTH_MAX - 1, .sorts_keys = true});
}

static int l_json_is_exact(lua_State *L) {
  lua_settop(L, 1);
  lua_pushboolean(L, holt_json_is_exact(L));
  return 1;
}

/* keep_map(table) -> the table; see holt_json_is_kept_map */
static int l_keep_map(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  lua_settop(L, 1);
  holt_json_mark_kept_map(L);
  return 1;
}

static int l_is_kept_map(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  lua_pushboolean(L, holt_json_is_kept_map(L, 1));
  return 1;
}

/* json_pick(table, names) -> a table with those of the named fields that are exact, whether all were */
static int l_json_pick(lua_State *L) {
  enum { FIELDS_USUAL = 8 };
  luaL_checktype(L, 1, LUA_TTABLE);
  luaL_checktype(L, 2, LUA_TTABLE);
  lua_Integer count = (lua_Integer)lua_rawlen(L, 2);
  bool are_all_exact = true;
  lua_settop(L, 2);
  lua_createtable(L, 0, count < FIELDS_USUAL ? (int)count : FIELDS_USUAL);
  for (lua_Integer i = 1; i <= count; i++) {
    lua_rawgeti(L, 2, i);
    lua_pushvalue(L, -1);
    bool is_present = lua_gettable(L, 1) != LUA_TNIL;
    if (is_present && holt_json_is_exact(L)) {
      lua_rawset(L, 3);
      continue;
    }
    if (is_present) are_all_exact = false;
    lua_settop(L, 3);
  }
  lua_pushboolean(L, are_all_exact);
  return 2;
}

void holt_binding_codecs(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"msgpack_decode", l_msgpack_decode}, {"json_is_exact", l_json_is_exact},
      {"json_pick", l_json_pick},           {"keep_map", l_keep_map},
      {"is_kept_map", l_is_kept_map},       {NULL, NULL}};
  static const luaL_Reg encoders[] = {{"msgpack_encode", l_msgpack_encode},
                                      {"json_encode", l_json_encode},
                                      {"json_encode_sorted", l_json_encode_sorted},
                                      {"msgpack_to_json", l_msgpack_to_json},
                                      {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
  struct holt_writer *out = lua_newuserdatauv(L, sizeof *out, 0);
  *out = (struct holt_writer){0};
  lua_createtable(L, 0, 1);
  holt_lua_set_finalizer(L, l_writer_gc);
  lua_setmetatable(L, -2);
  luaL_setfuncs(L, encoders, 1);
  holt_json_open(L);
  holt__binding_texts(L);
}
