/* codec.c - how the keys and values of a shared object become bytes, and back. */
#include "scripting/binding/objects/object_impl.h"

/* Pops a function. The reference does not keep it alive: the box does, so a codec that uses its own handle
 * can be collected. */
static int ref_weakly(lua_State *L) {
  lua_createtable(L, 1, 0);
  lua_insert(L, -2);
  lua_rawseti(L, -2, 1);
  if (luaL_newmetatable(L, "holt.weak")) {
    lua_pushliteral(L, "v");
    lua_setfield(L, -2, "__mode");
  }
  lua_setmetatable(L, -2);
  return luaL_ref(L, LUA_REGISTRYINDEX);
}

static void push_function(lua_State *L, int ref) {
  lua_rawgeti(L, LUA_REGISTRYINDEX, ref);
  lua_rawgeti(L, -1, 1);
  lua_remove(L, -2);
}

struct object_codec holt__read_codec(lua_State *L, int index) {
  struct object_codec codec = {.encode_ref = LUA_NOREF, .decode_ref = LUA_NOREF};
  if (lua_isinteger(L, index)) {
    codec.id = (uint8_t)lua_tointeger(L, index);
    luaL_argcheck(L, codec.id <= HOLT_CODEC_MSGPACK, index,
                  "a custom codec needs encode and decode functions");
    return codec;
  }
  luaL_checktype(L, index, LUA_TTABLE);
  lua_getfield(L, index, "id");
  codec.id = (uint8_t)luaL_checkinteger(L, -1);
  lua_getfield(L, index, "encode");
  luaL_checktype(L, -1, LUA_TFUNCTION);
  lua_getfield(L, index, "decode");
  luaL_checktype(L, -1, LUA_TFUNCTION);
  codec.decode_ref = ref_weakly(L);
  codec.encode_ref = ref_weakly(L);
  lua_pop(L, 1);
  return codec;
}

/* By a function of Lua's: its text, or what it says, stays on the stack. */
static int bytes_by_lua(lua_State *L, int encode_ref, int index, struct holt_buf *out, struct holt_err *err) {
  push_function(L, encode_ref);
  lua_pushvalue(L, index);
  lua_call(L, 1, 2); /* bytes | nil, err */
  size_t len;
  if (lua_type(L, -2) == LUA_TSTRING) {
    const char *text = lua_tolstring(L, -2, &len);
    *out = holt_buf(text, len);
    return 0;
  }
  if (lua_istable(L, -1)) lua_getfield(L, -1, "message");
  const char *message = lua_tostring(L, -1);
  return holt_err_set(err, HOLT_ECODEC, "%s", message != NULL ? message : "the codec failed");
}

static int to_bytes(lua_State *L, const struct object_codec *codec, int index, bool is_key,
                    struct holt_writer *scratch, struct holt_buf *out, struct holt_err *err) {
  if (codec->encode_ref != LUA_NOREF) return bytes_by_lua(L, codec->encode_ref, index, out, err);
  if (codec->id == HOLT_CODEC_RAW) {
    if (lua_type(L, index) != LUA_TSTRING)
      return holt_err_set(err, HOLT_ECODEC, "the codec raw takes a string, not a %s",
                          luaL_typename(L, index));
    out->data = (const uint8_t *)lua_tolstring(L, index, &out->len);
    return 0;
  }
  scratch->len = 0;
  int rc = is_key ? holt_msgpack_encode_key(L, index, scratch, err)
                  : holt_msgpack_encode(L, index, index, scratch, err);
  *out = holt_buf(scratch->data, scratch->len);
  return rc;
}

int holt__value_bytes(lua_State *L, const struct lua_object *object, int index, struct holt_writer *scratch,
                      struct holt_buf *out, struct holt_err *err) {
  int rc = to_bytes(L, &object->value, index, false, scratch, out, err);
  if (rc == 0) return 0;
  holt_err_prefix(err, "%s '%s': the value", holt_kind_name(object->kind), object->name);
  luaL_checkstack(L, 4, NULL);
  holt_lua_push_err(L, err);
  holt_lua_note_unsendable(L);
  lua_pop(L, 1);
  return rc;
}

/* As keys whole floats count as integers, as in Lua. */
int holt__key_bytes(lua_State *L, const struct lua_object *object, int index, struct holt_writer *scratch,
                    struct holt_buf *out, struct holt_err *err) {
  if (lua_type(L, index) == LUA_TNUMBER && !lua_isinteger(L, index)) {
    int is_whole;
    lua_Integer whole = lua_tointegerx(L, index, &is_whole);
    if (is_whole) {
      lua_pushinteger(L, whole);
      index = lua_gettop(L);
    }
  }
  int rc = to_bytes(L, &object->key, index, true, scratch, out, err);
  if (rc == 0 && out->len > HOLT_KEY_MAX)
    rc =
        holt_err_set(err, HOLT_ETOOLARGE, "it has %zu bytes, at most %d are allowed", out->len, HOLT_KEY_MAX);
  if (rc != 0) holt_err_prefix(err, "%s '%s': the key", holt_kind_name(object->kind), object->name);
  return rc;
}

static int from_bytes(lua_State *L, const struct object_codec *codec, struct holt_buf bytes,
                      struct holt_err *err) {
  const char *text = bytes.len > 0 ? (const char *)bytes.data : "";
  int before = lua_gettop(L);
  if (codec->decode_ref != LUA_NOREF) {
    push_function(L, codec->decode_ref);
    lua_pushlstring(L, text, bytes.len);
    lua_call(L, 1, 2); /* true, value | nil, err */
    if (lua_toboolean(L, -2)) {
      lua_remove(L, -2);
      return 0;
    }
    holt_err_set(err, HOLT_ECODEC, "%s", luaL_tolstring(L, -1, NULL));
    lua_settop(L, before);
    return HOLT_ECODEC;
  }
  if (codec->id == HOLT_CODEC_RAW) {
    lua_pushlstring(L, text, bytes.len);
    return 0;
  }
  int count = holt_msgpack_decode(L, bytes, err);
  if (count < 0) return count;
  if (count == 1 && lua_isnil(L, -1)) { /* nothing, as a value that is there: holt.null */
    lua_pop(L, 1);
    lua_pushlightuserdata(L, NULL);
  }
  if (count == 1) return 0;
  lua_settop(L, before);
  return holt_err_set(err, HOLT_ECODEC, "%d values where one belongs", count);
}

static int push(lua_State *L, const struct lua_object *object, const struct object_codec *codec,
                struct holt_buf bytes, struct holt_err *err) {
  int rc = from_bytes(L, codec, bytes, err);
  if (rc != 0)
    holt_err_prefix(err, "%s '%s': a %s cannot be read", holt_kind_name(object->kind), object->name,
                    codec == &object->key ? "key" : "value");
  return rc;
}

int holt__key_push(lua_State *L, const struct lua_object *object, struct holt_buf bytes,
                   struct holt_err *err) {
  return push(L, object, &object->key, bytes, err);
}

int holt__value_push(lua_State *L, const struct lua_object *object, struct holt_buf bytes,
                     struct holt_err *err) {
  return push(L, object, &object->value, bytes, err);
}
