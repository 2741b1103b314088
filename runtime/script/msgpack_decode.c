/* msgpack_decode.c - MessagePack to values of Lua, built on the Lua stack by recursive descent. A message is
 * whole when it comes here; msgpack-c's reader, which can resume anywhere, takes twice the instructions.
 *
 * Bytes come from the network. Each length is checked before it is used; a table is made no larger than the
 * message could fill; depth is bounded; a key that Lua cannot have is refused.
 *
 * Each push_ function takes the place of its next byte and returns the place behind what it has read, or NULL
 * after fail(). */
#include <math.h>

#include <lauxlib.h>

#include "base/cold.h"
#include "script/codec.h"
#include "script/script_impl.h"
#include "script/texts.h"

#define PREALLOCATE_MAX 1024 /* entries; larger tables grow as their entries really come */
#define TABLE_SLOTS     4    /* on the stack: a table, a key, a value, and one for holt_texts_push */

struct decoder {
  lua_State *L;
  struct holt_texts *texts;
  const uint8_t *start, *end; /* of the message */
  int depth;                  /* tables that are open */
  struct holt_err *err;
};

static HOLT_COLD const uint8_t *fail(struct decoder *d, const uint8_t *at, const char *problem) {
  holt_err_set(d->err, HOLT_ECODEC, "msgpack: at byte %zu: %s", (size_t)(at - d->start), problem);
  return NULL;
}

static const uint8_t *fail_short(struct decoder *d, const uint8_t *at) {
  return fail(d, at, "the message ends within a value");
}

static HOLT_INLINE const uint8_t *push_value(struct decoder *d, const uint8_t *at);

static HOLT_INLINE const uint8_t *push_string(struct decoder *d, const uint8_t *at, size_t len) {
  if ((size_t)(d->end - at) < len) return fail_short(d, at);
  holt_texts_push(d->L, d->texts, (const char *)at, len);
  return at + len;
}

static inline bool is_fixstr(uint8_t tag) {
  return tag >= 0xa0 && tag <= 0xbf;
}

/* --- Tables --------------------------------------------------------------------------------------- */

static inline const uint8_t *open_table(struct decoder *d, const uint8_t *at, size_t count, bool is_array) {
  if (d->depth == HOLT_CODEC_DEPTH_MAX) return fail(d, at - 1, "tables are nested more than 100 deep");
  if (count > (size_t)(d->end - d->start))
    return fail(d, at - 1, "a table with more entries than the message has bytes");
  if (d->depth++ > 0) luaL_checkstack(d->L, TABLE_SLOTS, NULL); /* the outermost table has its slots */
  int room = count < PREALLOCATE_MAX ? (int)count : PREALLOCATE_MAX;
  lua_createtable(d->L, is_array ? room : 0, is_array ? 0 : room);
  return at;
}

static HOLT_NOINLINE const uint8_t *push_array(struct decoder *d, const uint8_t *at, size_t count) {
  if ((at = open_table(d, at, count, true)) == NULL) return NULL;
  for (size_t i = 0; i < count; i++) {
    if ((at = push_value(d, at)) == NULL) return NULL;
    lua_rawseti(d->L, -2, (lua_Integer)i + 1);
  }
  d->depth--;
  return at;
}

static HOLT_NOINLINE const uint8_t *push_other_key(struct decoder *d, const uint8_t *at) {
  if ((at = push_value(d, at)) == NULL) return NULL;
  int type = lua_type(d->L, -1);
  bool fits =
      type == LUA_TNUMBER ? !isnan(lua_tonumber(d->L, -1)) : type == LUA_TSTRING || type == LUA_TBOOLEAN;
  return fits ? at : fail(d, at - 1, "a key that Lua cannot have");
}

static HOLT_NOINLINE const uint8_t *push_map(struct decoder *d, const uint8_t *at, size_t count) {
  if ((at = open_table(d, at, count, false)) == NULL) return NULL;
  for (; count > 0; count--) {
    at = at < d->end && is_fixstr(*at) ? push_string(d, at + 1, *at & 0x1fu) : push_other_key(d, at);
    if (at == NULL || (at = push_value(d, at)) == NULL) return NULL;
    lua_rawset(d->L, -3);
  }
  d->depth--;
  return at;
}

/* --- Values --------------------------------------------------------------------------------------- */

enum form { INVALID, EXTENSION, UNSIGNED, SIGNED, FLOAT, DOUBLE, STRING, ARRAY, MAP };

/* The tags that a big-endian number follows: the value itself, a length or a count. */
static const struct {
  uint8_t form, number_bytes;
} long_forms[0xe0] = {
    [0xc4] = {STRING, 1},    [0xc5] = {STRING, 2},    [0xc6] = {STRING, 4},    [0xc7] = {EXTENSION, 0},
    [0xc8] = {EXTENSION, 0}, [0xc9] = {EXTENSION, 0}, [0xca] = {FLOAT, 4},     [0xcb] = {DOUBLE, 8},
    [0xcc] = {UNSIGNED, 1},  [0xcd] = {UNSIGNED, 2},  [0xce] = {UNSIGNED, 4},  [0xcf] = {UNSIGNED, 8},
    [0xd0] = {SIGNED, 1},    [0xd1] = {SIGNED, 2},    [0xd2] = {SIGNED, 4},    [0xd3] = {SIGNED, 8},
    [0xd4] = {EXTENSION, 0}, [0xd5] = {EXTENSION, 0}, [0xd6] = {EXTENSION, 0}, [0xd7] = {EXTENSION, 0},
    [0xd8] = {EXTENSION, 0}, [0xd9] = {STRING, 1},    [0xda] = {STRING, 2},    [0xdb] = {STRING, 4},
    [0xdc] = {ARRAY, 2},     [0xdd] = {ARRAY, 4},     [0xde] = {MAP, 2},       [0xdf] = {MAP, 4},
};

static inline uint64_t get_big_endian(const uint8_t *at, size_t len) {
  if (len == 8) return __builtin_bswap64(holt_get_u64(at));
  if (len == 4) return __builtin_bswap32(holt_get_u32(at));
  if (len == 2) return __builtin_bswap16(holt_get_u16(at));
  return len == 1 ? *at : 0;
}

static HOLT_NOINLINE const uint8_t *push_long_form(struct decoder *d, const uint8_t *at, uint8_t tag) {
  size_t len = long_forms[tag].number_bytes;
  if ((size_t)(d->end - at) < len) return fail_short(d, at);
  uint64_t number = get_big_endian(at, len);
  at += len;
  switch (long_forms[tag].form) {
  case UNSIGNED:
    if (number > INT64_MAX) return fail(d, at - 1, "a whole number beyond 64 bits with sign");
    lua_pushinteger(d->L, (lua_Integer)number);
    return at;
  case SIGNED: {
    uint64_t sign = (uint64_t)1 << (8 * len - 1);
    lua_pushinteger(d->L, (lua_Integer)((number ^ sign) - sign));
    return at;
  }
  case FLOAT: {
    float value;
    memcpy(&value, &(uint32_t){(uint32_t)number}, sizeof value);
    lua_pushnumber(d->L, value);
    return at;
  }
  case DOUBLE: {
    double value;
    memcpy(&value, &number, sizeof value);
    lua_pushnumber(d->L, value);
    return at;
  }
  case STRING:
    return push_string(d, at, (size_t)number);
  case ARRAY:
    at = push_array(d, at, (size_t)number);
    if (at != NULL && number == 0) holt_json_mark_kept_list(d->L);
    return at;
  case MAP:
    return push_map(d, at, (size_t)number);
  case EXTENSION:
    return fail(d, at - 1, "an extension type, which holt does not use");
  default:
    return fail(d, at - 1, "not MessagePack");
  }
}

static HOLT_INLINE const uint8_t *push_value(struct decoder *d, const uint8_t *at) {
  if (at == d->end) return fail_short(d, at);
  uint8_t tag = *at++;
  if (is_fixstr(tag)) return push_string(d, at, tag & 0x1fu);
  if (tag < 0x80 || tag >= 0xe0)
    lua_pushinteger(d->L, (int8_t)tag);
  else if (tag < 0xa0)
    return tag < 0x90 ? push_map(d, at, tag & 0x0fu) : push_array(d, at, tag & 0x0fu);
  else if (tag == 0xc2 || tag == 0xc3)
    lua_pushboolean(d->L, tag == 0xc3);
  else if (tag != 0xc0)
    return push_long_form(d, at, tag);
  else if (d->depth > 0)
    lua_pushlightuserdata(d->L, NULL); /* holt.null: within a table nil would be no entry at all */
  else
    lua_pushnil(d->L);
  return at;
}

int holt_msgpack_decode(lua_State *L, struct holt_buf bytes, struct holt_err *err) {
  if (bytes.len == 0) return 0;
  struct decoder d = {.L = L,
                      .texts = holt_script_of(L)->texts,
                      .start = bytes.data,
                      .end = bytes.data + bytes.len,
                      .err = err};
  int top = lua_gettop(L), count = 0;
  for (const uint8_t *at = d.start; at != d.end; count++) {
    luaL_checkstack(L, TABLE_SLOTS, NULL);
    at = count < HOLT_CODEC_VALUES_MAX ? push_value(&d, at) : fail(&d, at, "too many values in one message");
    if (at == NULL) {
      lua_settop(L, top);
      return HOLT_ECODEC;
    }
  }
  return count;
}
