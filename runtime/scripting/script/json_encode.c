/* json_encode.c - values of Lua to JSON text, in one walk. It runs no metamethods.
 *
 * - Every number is read back bit for bit, and a whole float keeps its ".0".
 * - A table whose keys are all integers from 1 on is an array, with null in its gaps. If most of it would
 *   be gaps, it is an object. An empty table is an object, unless it is marked as an array.
 * - If a table has both an integer and its text as keys, it is refused. With `keeps_keys`, so is each
 *   table whose integer keys do not make it a list without gaps.
 * - With `sorts_keys` the fields of an object are reordered after they were written. If all keys are
 *   integers, they have their numeric order, and otherwise that of their bytes.
 * - Strings are written as they are, apart from the escapes that JSON demands. */
#include <errno.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/utf8.h"
#include "scripting/script/codec.h"
#include "scripting/script/json.h"
#include "scripting/script/proxy.h"

/* The limit is on an estimate of the length. A table counts for more than its brackets, so that one that is
 * referenced 2^50 times is refused soon. */
#define TEXT_MAX         (160u << 20)
#define TABLE_BYTES      16
#define SCALAR_BYTES     4
#define SHORT_ARRAY      10 /* Up to this length, an array may have any number of gaps. */
#define SAFE_INTEGER_MAX ((INT64_C(1) << 53) - 1)
#define KEY_ADVICE       "; index the table with tostring(key), or fill the gaps of a list with holt.null"

struct encoder {
  lua_State *L;
  struct holt_writer *out;
  struct holt_err *err;
  bool keeps_keys;
  bool sorts_keys;
  size_t estimate_bytes;
  int extra_depth;
};

static inline void put_char(struct holt_writer *out, char c) {
  if (out->len < out->cap)
    out->data[out->len++] = (uint8_t)c;
  else
    holt_write_u8(out, (uint8_t)c);
}

static void put_text(struct holt_writer *out, const char *text) {
  holt_write_bytes(out, text, strlen(text));
}

static int count_bytes(struct encoder *e, size_t bytes, const struct holt_codec_path *path) {
  e->estimate_bytes += bytes;
  if (e->estimate_bytes <= TEXT_MAX) return 0;
  return holt_codec_fail(path, e->err, "the text would be larger than 160 MiB; write it in pieces");
}

/* --- Numbers -------------------------------------------------------------------------------------- */

/* Write `value` / 10^decimals, with that many digits behind the point. */
static void put_decimal(struct holt_writer *out, bool is_negative, uint64_t value, int decimals) {
  char text[24], *end = text + sizeof text, *at = end;
  do {
    *--at = (char)('0' + value % 10);
    value /= 10;
    if (--decimals == 0) *--at = '.';
  } while (value > 0 || decimals >= 0);
  if (is_negative) *--at = '-';
  holt_write_bytes(out, at, (size_t)(end - at));
}

static void put_integer(struct holt_writer *out, lua_Integer value) {
  put_decimal(out, value < 0, value < 0 ? 0 - (uint64_t)value : (uint64_t)value, 0);
}

/* Prices and readings have few decimals, and need no printf. A division rounds as strtod does, so the
 * comparison proves that the digits are read back as `value`. False: nothing was written. */
static bool put_short_float(struct holt_writer *out, double value) {
  double size = fabs(value);
  if (size < 1e-4 || size >= 1e8) return false;
  uint64_t digits = (uint64_t)llround(size * 1e6);
  double back = (double)digits / 1e6;
  if (back != size) return false;
  int decimals = 6;
  for (; decimals > 1 && digits % 10 == 0; decimals--) digits /= 10;
  put_decimal(out, value < 0, digits, decimals);
  return true;
}

static void put_float(struct holt_writer *out, double value) {
  if (put_short_float(out, value)) return;
  char text[32];
  int precision = value == floor(value) ? 15 : 14;
  locale_t before = holt__json_use_c_locale();
  do snprintf(text, sizeof text, "%.*g", precision, value);
  while (strtod(text, NULL) != value && ++precision <= 17);
  uselocale(before);
  put_text(out, text);
  if (strpbrk(text, ".e") == NULL) put_text(out, ".0");
}

static int encode_number(struct encoder *e, int at, const struct holt_codec_path *path) {
  if (lua_isinteger(e->L, at)) {
    put_integer(e->out, lua_tointeger(e->L, at));
    return count_bytes(e, SCALAR_BYTES, path);
  }
  double value = lua_tonumber(e->L, at);
  if (isnan(value))
    return holt_codec_fail(path, e->err, "JSON has no form for NaN; send holt.null or a string");
  if (isinf(value))
    return holt_codec_fail(path, e->err, "JSON has no form for infinity; send holt.null or a string");
  put_float(e->out, value);
  return count_bytes(e, SCALAR_BYTES, path);
}

/* --- Strings -------------------------------------------------------------------------------------- */

/* For each byte, the letter behind the backslash of its escape; 0 if it needs none. */
static const char escapes[256] = {'u', 'u', 'u', 'u', 'u', 'u',         'u',           'u',         'b',
                                  't', 'n', 'u', 'f', 'r', 'u',         'u',           'u',         'u',
                                  'u', 'u', 'u', 'u', 'u', 'u',         'u',           'u',         'u',
                                  'u', 'u', 'u', 'u', 'u', ['"'] = '"', ['\\'] = '\\', [0x7f] = 'u'};

static void put_escape(struct holt_writer *out, uint8_t byte) {
  static const char hex[] = "0123456789abcdef";
  const char text[] = {'\\', escapes[byte], '0', '0', hex[byte >> 4], hex[byte & 15]};
  holt_write_bytes(out, text, escapes[byte] == 'u' ? sizeof text : 2);
}

static int encode_string(struct encoder *e, int at, const struct holt_codec_path *path) {
  size_t len;
  const uint8_t *next = (const uint8_t *)lua_tolstring(e->L, at, &len), *end = next + len;
  int rc = count_bytes(e, len + 2, path);
  if (rc != 0) return rc;
  put_char(e->out, '"');
  while (next < end) {
    const uint8_t *from = next;
    while (escapes[*next] == 0) next++; /* A string of Lua has a zero behind its end. */
    holt_write_bytes(e->out, from, (size_t)(next - from));
    if (next < end) put_escape(e->out, *next++);
  }
  put_char(e->out, '"');
  return 0;
}

/* --- Tables --------------------------------------------------------------------------------------- */

/* The value is on top of the stack, at the place `at`. After a failure, more may lie above it. */
static int encode(struct encoder *e, int at, struct holt_codec_path *path);

/* The length of the table as an array; 0 if it is an object. */
static lua_Integer array_length(lua_State *L, int table) {
  lua_Integer length = 0, count = 0;
  for (lua_pushnil(L); lua_next(L, table) != 0; lua_pop(L, 1)) {
    lua_Integer key = lua_isinteger(L, -2) ? lua_tointeger(L, -2) : 0;
    if (key < 1) {
      lua_pop(L, 2);
      return 0;
    }
    if (key > length) length = key;
    count++;
  }
  return length <= SHORT_ARRAY || length <= 2 * count ? length : 0;
}

static int refuse_key(struct encoder *e, const struct holt_codec_path *path, lua_Integer key,
                      const char *why) {
  char what[160];
  snprintf(what, sizeof what, "the key " LUA_INTEGER_FMT " %s", key, why);
  return holt_codec_fail(path, e->err, what);
}

static int encode_array(struct encoder *e, int table, lua_Integer length,
                        const struct holt_codec_path *path) {
  struct holt_codec_path inner = {.outer = path, .L = e->L};
  e->estimate_bytes += (size_t)length * SCALAR_BYTES;
  for (inner.index = 1; inner.index <= length; inner.index++) {
    put_char(e->out, inner.index == 1 ? '[' : ',');
    lua_settop(e->L, table);
    bool is_gap = lua_rawgeti(e->L, table, inner.index) == LUA_TNIL;
    if (is_gap && e->keeps_keys) return refuse_key(e, path, length, "follows a gap" KEY_ADVICE);
    int rc = encode(e, table + 1, &inner);
    if (rc != 0) return rc;
  }
  lua_settop(e->L, table);
  put_char(e->out, ']');
  return 0;
}

static int encode_key(struct encoder *e, const struct holt_codec_path *path) {
  if (lua_type(e->L, path->key) == LUA_TSTRING) return encode_string(e, path->key, path);
  if (!lua_isinteger(e->L, path->key))
    return holt_codec_fail(path, e->err, "a JSON key must be a string or a whole number");
  put_char(e->out, '"');
  put_integer(e->out, lua_tointeger(e->L, path->key));
  put_char(e->out, '"');
  return count_bytes(e, SCALAR_BYTES, path);
}

/* Refuse the key of an object if it would be lost or changed. The key lies above the table. */
static int check_key(struct encoder *e, int table, const struct holt_codec_path *path) {
  if (e->keeps_keys && lua_isinteger(e->L, table + 1))
    return refuse_key(e, path, lua_tointeger(e->L, table + 1), "would be read back as a string" KEY_ADVICE);
  if (lua_type(e->L, table + 1) != LUA_TSTRING) return 0;
  size_t len;
  const char *text = lua_tolstring(e->L, table + 1, &len);
  char first_digit = text[text[0] == '-' ? 1 : 0];
  if (first_digit > '9' || first_digit < '0') return 0;
  if (first_digit == '0' && len > 1) return 0;
  char *end;
  errno = 0;
  lua_Integer number = strtoll(text, &end, 10);
  if (errno != 0 || end != text + len) return 0;
  bool is_key = lua_rawgeti(e->L, table, number) != LUA_TNIL;
  lua_pop(e->L, 1);
  if (!is_key) return 0;
  return refuse_key(e, path, number,
                    "occurs as a number and as a string, and JSON can keep only one; "
                    "index the table with tostring(key)");
}

/* A field of an object that is to be sorted. */
struct field {
  struct holt_buf name; /* Borrowed from the table. An integer key has none until the object is written. */
  lua_Integer number;
  size_t start, end; /* Its text in the output, without the comma. */
};

static void note_field(struct encoder *e, int key, size_t start, struct holt_writer *fields) {
  struct field field = {.start = start, .end = e->out->len};
  if (lua_isinteger(e->L, key))
    field.number = lua_tointeger(e->L, key);
  else
    field.name.data = (const uint8_t *)lua_tolstring(e->L, key, &field.name.len);
  holt_write_bytes(fields, &field, sizeof field);
}

static int compare_names(const void *left, const void *right) {
  const struct field *a = left, *b = right;
  return holt_buf_compare(a->name, b->name);
}

static int compare_numbers(const void *left, const void *right) {
  const struct field *a = left, *b = right;
  return (a->number > b->number) - (a->number < b->number);
}

/* The fields end the output. They are appended in their order, and then moved back. */
static void sort_fields(struct holt_writer *out, struct field *fields, size_t count) {
  size_t start = fields[0].start, len = out->len - start;
  uint8_t *sorted = holt_writer_grow(out, len + 1), *to = sorted;
  bool has_strings = false;
  for (struct field *field = fields; field < fields + count; field++) {
    if (field->name.data != NULL) {
      has_strings = true;
    } else {
      const char *digits = (const char *)out->data + field->start + 1;
      field->name = holt_buf(digits, strcspn(digits, "\""));
    }
  }
  qsort(fields, count, sizeof *fields, has_strings ? compare_names : compare_numbers);
  for (const struct field *field = fields; field < fields + count; field++) {
    memcpy(to, out->data + field->start, field->end - field->start);
    to += field->end - field->start;
    *to++ = ',';
  }
  memcpy(out->data + start, sorted, len);
  out->len = start + len;
}

/* The first key and its value lie above the table. `fields` is NULL unless they are to be sorted. */
static int encode_fields(struct encoder *e, int table, const struct holt_codec_path *path,
                         struct holt_writer *fields) {
  struct holt_codec_path inner = {.outer = path, .L = e->L, .key = table + 1};
  char separator = '{';
  do {
    int rc = check_key(e, table, path);
    if (rc != 0) return rc;
    put_char(e->out, separator);
    separator = ',';
    size_t start = e->out->len;
    rc = encode_key(e, &inner);
    put_char(e->out, ':');
    if (rc == 0) rc = encode(e, table + 2, &inner);
    if (rc != 0) return rc;
    if (fields != NULL) note_field(e, table + 1, start, fields);
    lua_settop(e->L, table + 1);
  } while (lua_next(e->L, table) != 0);
  return 0;
}

static int encode_object(struct encoder *e, int table, const struct holt_codec_path *path) {
  struct holt_writer fields = {0};
  bool is_sorted = e->sorts_keys;
  int rc = encode_fields(e, table, path, is_sorted ? &fields : NULL);
  if (is_sorted) {
    if (rc == 0) sort_fields(e->out, (void *)fields.data, fields.len / sizeof(struct field));
    holt_writer_free(&fields);
  }
  put_char(e->out, '}');
  return rc;
}

static int encode_table(struct encoder *e, int table, struct holt_codec_path *path) {
  int rc = holt_codec_enter(path, table, "this table contains itself; JSON has no form for a cycle", e->err);
  if (rc == 0) rc = count_bytes(e, TABLE_BYTES, path);
  if (rc != 0) return rc;
  if (path->outer == NULL) path->depth -= e->extra_depth;
  if (!lua_checkstack(e->L, 6)) return holt_err_code(e->err, HOLT_ENOMEM);
  lua_pushnil(e->L);
  if (lua_next(e->L, table) == 0) {
    if (holt_lua_is_proxy(e->L, table)) return HOLT_EAGAIN;
    put_text(e->out, holt__json_is_array(e->L, table) ? "[]" : "{}");
    return 0;
  }
  lua_Integer length = lua_isinteger(e->L, table + 1) ? array_length(e->L, table) : 0;
  return length > 0 ? encode_array(e, table, length, path) : encode_object(e, table, path);
}

static int encode(struct encoder *e, int at, struct holt_codec_path *path) {
  int type = lua_type(e->L, at);
  if (type == LUA_TSTRING) return encode_string(e, at, path);
  if (type == LUA_TNUMBER) return encode_number(e, at, path);
  if (type == LUA_TTABLE) return encode_table(e, at, path);
  if (type == LUA_TBOOLEAN) {
    put_text(e->out, lua_toboolean(e->L, at) ? "true" : "false");
  } else if (type == LUA_TNIL || (type == LUA_TLIGHTUSERDATA && lua_touserdata(e->L, at) == NULL)) {
    put_text(e->out, "null");
  } else {
    char what[80];
    snprintf(what, sizeof what, "JSON has no form for a %s", lua_typename(e->L, type));
    return holt_codec_fail(path, e->err, what);
  }
  return type == LUA_TNIL ? 0 : count_bytes(e, SCALAR_BYTES, path);
}

static int encode_top(lua_State *L, const struct holt_json_options *options, struct holt_writer *out,
                      struct holt_err *err) {
  struct encoder e = {.L = L,
                      .out = out,
                      .err = err,
                      .keeps_keys = options->keeps_keys,
                      .sorts_keys = options->sorts_keys,
                      .extra_depth = options->depth_max - HOLT_CODEC_DEPTH_MAX};
  struct holt_codec_path path = {.L = L, .index = options->argument};
  int top = lua_gettop(L);
  int rc = encode(&e, top, &path);
  lua_settop(L, top);
  return rc;
}

int holt_json_encode(lua_State *L, const struct holt_json_options *options, struct holt_writer *out,
                     struct holt_err *err) {
  int rc = encode_top(L, options, out, err);
  if (rc != HOLT_EAGAIN) return rc;
  rc = holt_lua_resolve_proxies(L, -1, err);
  out->len = 0;
  if (rc == 0) rc = encode_top(L, options, out, err);
  return rc == HOLT_EAGAIN ? holt_lua_refuse_proxy(err) : rc;
}

/* --- Values that JSON leaves unchanged ------------------------------------------------------------ */

static bool is_utf8(lua_State *L, int at) {
  size_t len;
  const char *text = lua_tolstring(L, at, &len);
  return holt_utf8_is_valid((const uint8_t *)text, len);
}

static bool is_exact_number(lua_State *L, int at) {
  if (lua_isinteger(L, at)) {
    lua_Integer integer = lua_tointeger(L, at);
    return integer >= -SAFE_INTEGER_MAX && integer <= SAFE_INTEGER_MAX;
  }
  double value = lua_tonumber(L, at);
  return isfinite(value) && value != floor(value);
}

static bool is_exact(lua_State *L, int at, int depth);

static bool is_exact_table(lua_State *L, int table, int depth) {
  if (depth > HOLT_CODEC_DEPTH_MAX || !lua_checkstack(L, 4)) return false;
  lua_Unsigned length = lua_rawlen(L, table), count = 0;
  if (length > 0 && holt_json_is_kept_map(L, table)) return false;
  for (lua_pushnil(L); lua_next(L, table) != 0; lua_settop(L, table + 1)) {
    int key = table + 1;
    bool is_exact_key = length > 0 ? lua_isinteger(L, key) && (lua_Unsigned)lua_tointeger(L, key) - 1 < length
                                   : lua_type(L, key) == LUA_TSTRING && is_utf8(L, key);
    if (!is_exact_key || !is_exact(L, table + 2, depth + 1)) return false;
    count++;
  }
  if (count == 0) return !holt_lua_is_proxy(L, table);
  return length == 0 || count == length;
}

static bool is_exact(lua_State *L, int at, int depth) {
  switch (lua_type(L, at)) {
  case LUA_TSTRING:
    return is_utf8(L, at);
  case LUA_TNUMBER:
    return is_exact_number(L, at);
  case LUA_TTABLE:
    return is_exact_table(L, at, depth);
  case LUA_TBOOLEAN:
    return true;
  case LUA_TLIGHTUSERDATA:
    return lua_touserdata(L, at) == NULL;
  default:
    return false;
  }
}

bool holt_json_is_exact(lua_State *L) {
  int top = lua_gettop(L);
  bool result = is_exact(L, top, 1);
  if (!result) lua_settop(L, top);
  return result;
}
