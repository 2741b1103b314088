/* json.c - what lua-cjson gets wrong, mended around it; lua/holt/json.lua joins these with cjson.
 *
 * cjson prints 14 digits, reads every number as a float, and writes [] as {}. What would suffer travels
 * through it as a marked string, one that begins with NUL: "\0n" and the digits, "\0a" for an empty array; a
 * NUL that is the user's becomes "\0s".
 *
 * - writing: is_plain(v) says whether cjson alone is right (nearly always), else mark(v) copies the value
 * with marks; unmark(text) turns the marks in cjson's text into what they stand for, and \/ into /;
 * - reading: scan(text) puts marks into the text before cjson sees it, restore(v) replaces them afterwards,
 * makes integers of whole floats, and marks lists as such;
 * - call(f, ...) runs all of this under the C locale, because cjson and the C library write and read numbers
 *   by the locale, which a script may set. */
#include <limits.h>
#include <locale.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include <lauxlib.h>

#include "script/codec.h"

static char array_key; /* place of the metatable of holt.array in the registry */
static char kept_key;  /* and of the metatable of lists that stay lists in MessagePack */

void holt_json_push_array_metatable(lua_State *L) {
  lua_rawgetp(L, LUA_REGISTRYINDEX, &array_key);
}

static bool has_metatable(lua_State *L, int at, const char *key) {
  if (!lua_getmetatable(L, at)) return false;
  lua_rawgetp(L, LUA_REGISTRYINDEX, key);
  bool is_same = lua_rawequal(L, -1, -2);
  lua_pop(L, 2);
  return is_same;
}

bool holt_json_is_kept_list(lua_State *L, int at) {
  return has_metatable(L, at, &kept_key);
}

void holt_json_mark_kept_list(lua_State *L) {
  lua_rawgetp(L, LUA_REGISTRYINDEX, &kept_key);
  lua_setmetatable(L, -2);
}

static bool is_marked_array(lua_State *L, int at) {
  return has_metatable(L, at, &array_key) || has_metatable(L, at, &kept_key);
}

/* --- Writing -------------------------------------------------------------------------------------- */

#define EXACT_INTEGER 100000000000000 /* from here on %.14g loses digits or writes an exponent */

static bool is_plain_float(double v) {
  char text[32];
  if (v == floor(v)) return false; /* must not lose its ".0" */
  snprintf(text, sizeof text, "%.14g", v);
  return strtod(text, NULL) == v;
}

/* Estimates the length of the text. A table counts for more, so that one that is referenced 2^50 times is
 * refused within a second. cjson reserves six times the bytes of a string, and loops for ever if its buffer
 * would have to grow beyond 2^30: the limit keeps the buffer smaller. */
#define TEXT_MAX     (160u << 20)
#define TABLE_BYTES  16
#define NUMBER_BYTES 4

struct walk {
  struct holt_err *err;
  size_t bytes;
};

/* 1: cjson alone writes it right; 0: it needs marks; HOLT_ECODEC: it has no JSON form. */
static int inspect(lua_State *L, int at, struct holt_codec_path *path, struct walk *walk);

/* cjson counts list items in an int, and writes only 14 digits of a numeric key. */
static bool is_plain_key(lua_Integer key) {
  return key > -EXACT_INTEGER && key <= INT_MAX;
}

/* Whether cjson writes the string at `at` correctly without marks. */
static bool inspect_string(lua_State *L, int at, struct walk *walk) {
  size_t len;
  const char *text = lua_tolstring(L, at, &len);
  bool is_plain = memchr(text, 0, len) == NULL;
  walk->bytes += (is_plain ? len : 2 * len) + 2; /* a mark for each NUL */
  return is_plain;
}

/* Before a walk enters the table at `at`. Each level takes a few slots, so a cycle ends here, and not at the
 * end of the C stack. */
static void check_depth(lua_State *L, int at) {
  enum { SLOTS_MAX = 10000 };
  if (at > SLOTS_MAX) luaL_error(L, "this table is nested too deeply, or contains itself");
  luaL_checkstack(L, 6, NULL);
}

static int inspect_key(lua_State *L, const struct holt_codec_path *path, struct walk *walk) {
  if (lua_type(L, path->key) == LUA_TSTRING) return inspect_string(L, path->key, walk);
  walk->bytes += NUMBER_BYTES;
  if (lua_isinteger(L, path->key)) return is_plain_key(lua_tointeger(L, path->key));
  return holt_codec_fail(path, walk->err, "a JSON key must be a string or a whole number");
}

static int inspect_table(lua_State *L, int at, struct holt_codec_path *path, struct walk *walk) {
  static const char cycle[] = "this table contains itself; JSON has no form for a cycle";
  int entered = holt_codec_enter(path, at, cycle, walk->err);
  if (entered != 0) return entered;
  if (!lua_checkstack(L, 5)) return holt_err_code(walk->err, HOLT_ENOMEM);
  walk->bytes += TABLE_BYTES;
  struct holt_codec_path inner = {.outer = path, .L = L};
  int plain = 1;
  bool is_empty = true;
  lua_pushnil(L);
  while (lua_next(L, at) != 0) {
    is_empty = false;
    inner.key = lua_gettop(L) - 1;
    int key = inspect_key(L, &inner, walk);
    int rc = key < 0 ? key : inspect(L, inner.key + 1, &inner, walk);
    lua_pop(L, 1);
    if (rc < 0) {
      lua_pop(L, 1);
      return rc;
    }
    if (key == 0 || rc == 0) plain = 0;
  }
  if (is_empty && is_marked_array(L, at)) return 0;
  return plain;
}

static int inspect_number(lua_State *L, int at, struct holt_codec_path *path, struct walk *walk) {
  walk->bytes += NUMBER_BYTES;
  if (lua_isinteger(L, at)) {
    lua_Integer v = lua_tointeger(L, at);
    return v > -EXACT_INTEGER && v < EXACT_INTEGER;
  }
  double v = lua_tonumber(L, at);
  if (isnan(v))
    return holt_codec_fail(path, walk->err, "JSON has no form for NaN; send holt.null or a string");
  if (isinf(v))
    return holt_codec_fail(path, walk->err, "JSON has no form for infinity; send holt.null or a string");
  return is_plain_float(v);
}

static int inspect(lua_State *L, int at, struct holt_codec_path *path, struct walk *walk) {
  static const char too_large[] = "the text would be larger than 160 MiB; write it in pieces";
  if (walk->bytes > TEXT_MAX) return holt_codec_fail(path, walk->err, too_large);
  switch (lua_type(L, at)) {
  case LUA_TNIL:
  case LUA_TBOOLEAN:
    walk->bytes += NUMBER_BYTES;
    return 1;
  case LUA_TNUMBER:
    return inspect_number(L, at, path, walk);
  case LUA_TSTRING: {
    bool is_plain = inspect_string(L, at, walk);
    return walk->bytes > TEXT_MAX ? holt_codec_fail(path, walk->err, too_large) : is_plain;
  }
  case LUA_TTABLE:
    return inspect_table(L, at, path, walk);
  case LUA_TLIGHTUSERDATA:
    walk->bytes += NUMBER_BYTES;
    if (lua_touserdata(L, at) == NULL) return 1;
    break;
  default:
    break;
  }
  char what[80];
  snprintf(what, sizeof what, "JSON has no form for a %s", lua_typename(L, lua_type(L, at)));
  return holt_codec_fail(path, walk->err, what);
}

/* is_plain(value, number of the argument) -> boolean; raises the error table */
static int l_is_plain(lua_State *L) {
  lua_Integer number = luaL_optinteger(L, 2, 1);
  lua_settop(L, 1);
  struct holt_codec_path path = {.L = L, .index = number};
  struct holt_err err;
  struct walk walk = {.err = &err};
  int rc = inspect(L, 1, &path, &walk);
  if (rc < 0) {
    lua_pushnil(L);
    lua_pushstring(L, err.message);
    return 2;
  }
  lua_pushboolean(L, rc);
  return 1;
}

/* The string at the top with each NUL made "\0s". */
static void mark_string(lua_State *L) {
  size_t len;
  const char *text = lua_tolstring(L, -1, &len);
  if (memchr(text, 0, len) == NULL) return;
  luaL_Buffer buffer;
  luaL_buffinit(L, &buffer);
  for (size_t i = 0; i < len; i++) {
    luaL_addchar(&buffer, text[i]);
    if (text[i] == '\0') luaL_addchar(&buffer, 's');
  }
  luaL_pushresult(&buffer);
  lua_remove(L, -2);
}

static void mark_number(lua_State *L, int at) {
  char text[48];
  int n;
  if (lua_isinteger(L, at)) {
    lua_Integer v = lua_tointeger(L, at);
    if (v > -EXACT_INTEGER && v < EXACT_INTEGER) {
      lua_pushvalue(L, at);
      return;
    }
    n = snprintf(text + 2, sizeof text - 2, "%lld", (long long)v);
  } else {
    double v = lua_tonumber(L, at);
    if (is_plain_float(v)) {
      lua_pushvalue(L, at);
      return;
    }
    int precision = 15;
    do n = snprintf(text + 2, sizeof text - 2, "%.*g", precision, v);
    while (strtod(text + 2, NULL) != v && ++precision <= 17);
    if (strpbrk(text + 2, ".e") == NULL) {
      memcpy(text + 2 + n, ".0", 3);
      n += 2;
    }
  }
  text[0] = '\0';
  text[1] = 'n';
  lua_pushlstring(L, text, (size_t)n + 2);
}

/* Push a copy of the value with marks; inspect has bounded it. */
static void push_marked(lua_State *L, int at) {
  switch (lua_type(L, at)) {
  case LUA_TNUMBER:
    mark_number(L, at);
    return;
  case LUA_TSTRING:
    lua_pushvalue(L, at);
    mark_string(L);
    return;
  case LUA_TTABLE:
    break;
  default:
    lua_pushvalue(L, at);
    return;
  }
  check_depth(L, at);
  lua_pushnil(L);
  if (lua_next(L, at) == 0) {
    if (is_marked_array(L, at))
      lua_pushlstring(L, "\0a", 2);
    else
      lua_newtable(L);
    return;
  }
  lua_createtable(L, (int)lua_rawlen(L, at), 0);
  lua_insert(L, -3);
  int copy = lua_gettop(L) - 2;
  do {
    lua_pushvalue(L, -2);
    if (lua_type(L, -1) == LUA_TSTRING)
      mark_string(L);
    else if (!is_plain_key(lua_tointeger(L, -1)))
      lua_tostring(L, -1); /* the copy on the stack becomes a string */
    push_marked(L, copy + 2);
    lua_rawset(L, copy);
    lua_pop(L, 1);
  } while (lua_next(L, at) != 0);
}

static int l_mark(lua_State *L) {
  lua_settop(L, 1);
  push_marked(L, 1);
  return 1;
}

/* The replacement for a part of cjson's text. */
struct edit {
  const char *from, *to;
  struct holt_buf text;
};

/* The edit for the escape at `at`; false: it stays unchanged. A NUL in the user's data is always followed
 * by 's', so a quote before \u0000n or \u0000a starts one of our marks. */
static bool find_edit(const char *begin, const char *at, const char *end, struct edit *edit) {
  *edit = (struct edit){.from = at, .to = at + 1};
  if (at[1] == '/') return true;
  if (end - at < 7 || memcmp(at, "\\u0000", 6) != 0) return false;
  char kind = at[6];
  if (kind == 's') {
    edit->from = at + 6;
    edit->to = at + 7;
    return true;
  }
  if ((kind != 'n' && kind != 'a') || at == begin || at[-1] != '"') return false;
  const char *close = memchr(at, '"', (size_t)(end - at));
  if (close == NULL) return false;
  edit->from = at - 1;
  edit->to = close + 1;
  edit->text = kind == 'a' ? holt_buf("[]", 2) : holt_buf(at + 7, (size_t)(close - at - 7));
  return true;
}

/* unmark(text) -> cjson's text with each mark replaced by the value it stands for; the same string if it has
 * no marks */
static int l_unmark(lua_State *L) {
  size_t len;
  const char *text = luaL_checklstring(L, 1, &len), *end = text + len, *at = text, *copied = text;
  luaL_Buffer buffer;
  while (at < end && (at = memchr(at, '\\', (size_t)(end - at))) != NULL) {
    struct edit edit;
    if (!find_edit(text, at, end, &edit)) {
      at += 2; /* the character behind a backslash belongs to it */
      continue;
    }
    if (copied == text) luaL_buffinit(L, &buffer);
    luaL_addlstring(&buffer, copied, (size_t)(edit.from - copied));
    luaL_addlstring(&buffer, (const char *)edit.text.data, edit.text.len);
    copied = edit.to;
    at = edit.to;
  }
  if (copied == text) {
    lua_settop(L, 1);
    return 1;
  }
  luaL_addlstring(&buffer, copied, (size_t)(end - copied));
  luaL_pushresult(&buffer);
  return 1;
}

/* --- Reading -------------------------------------------------------------------------------------- */

static bool is_digit(char c) {
  return c >= '0' && c <= '9';
}

/* The end of the JSON number at `at`, or `at` when there is none; whether cjson would lose something of it.
 */
static const char *number_end(const char *at, const char *end, bool *is_risky) {
  const char *p = at;
  if (p < end && *p == '-') p++;
  const char *digits = p;
  while (p < end && is_digit(*p)) p++;
  size_t count = (size_t)(p - digits);
  if (count == 0 || (count > 1 && digits[0] == '0')) return at;
  bool is_float = false;
  if (p < end && *p == '.') {
    const char *fraction = ++p;
    while (p < end && is_digit(*p)) p++;
    if (p == fraction) return at;
    is_float = true;
  }
  if (p < end && (*p == 'e' || *p == 'E')) {
    p++;
    if (p < end && (*p == '+' || *p == '-')) p++;
    const char *exponent = p;
    while (p < end && is_digit(*p)) p++;
    if (p == exponent) return at;
    is_float = true;
  }
  if (!is_float) {
    *is_risky = count > 15;
  } else { /* the source is a Lua string, so strtod stops at its NUL at the latest */
    double v = strtod(at, NULL);
    *is_risky = isfinite(v) && v == floor(v);
  }
  return p;
}

static const char *string_end(const char *at, const char *end) { /* `at` is behind the opening quote */
  while (at < end && *at != '"') at += *at == '\\' && at + 1 < end ? 2 : 1;
  return at < end ? at + 1 : end;
}

static const char *skip_space(const char *at, const char *end) {
  while (at < end && (*at == ' ' || *at == '\t' || *at == '\n' || *at == '\r')) at++;
  return at;
}

/* Whether what ends at `at` stands in the place of a key. */
static bool is_before_colon(const char *at, const char *end) {
  at = skip_space(at, end);
  return at < end && *at == ':';
}

/* scan(text) -> text with marks (the same string when it needs none) */
static int l_scan(lua_State *L) {
  size_t len;
  const char *text = luaL_checklstring(L, 1, &len), *end = text + len, *at = text, *copied = text;
  bool has_marks = false;
  luaL_Buffer buffer;
  while (at < end) {
    const char *mark = NULL, *from = at, *to = at;
    if (*at == '"') {
      const char *close = string_end(at + 1, end);
      if (end - at > 7 && memcmp(at + 1, "\\u0000", 6) == 0 && !is_before_colon(close, end)) {
        mark = "\"\\u0000s";
        from = at;
        to = at + 1;
      }
      at = close;
    } else if (*at == '-' || is_digit(*at)) {
      bool is_risky = false;
      const char *stop = number_end(at, end, &is_risky);
      if (stop == at) { /* malformed: cjson says so */
        at++;
        continue;
      }
      if (is_risky && !is_before_colon(stop, end)) { /* a mark would make a valid key of it */
        mark = "\"\\u0000n";
        from = at;
        to = at;
      }
      at = stop;
    } else if (*at == '[') {
      const char *next = skip_space(at + 1, end);
      if (next < end && *next == ']' && !is_before_colon(next + 1, end)) {
        mark = "\"\\u0000a\"";
        from = at;
        to = next + 1;
        at = to;
      } else {
        at++;
      }
    } else {
      at++;
    }
    if (mark == NULL) continue;
    if (!has_marks) luaL_buffinit(L, &buffer);
    has_marks = true;
    luaL_addlstring(&buffer, copied, (size_t)(from - copied));
    luaL_addstring(&buffer, mark);
    copied = to;
    if (from == to) { /* a number: its digits, then the closing quote */
      luaL_addlstring(&buffer, from, (size_t)(at - from));
      luaL_addchar(&buffer, '"');
      copied = at;
    }
  }
  if (!has_marks) {
    lua_settop(L, 1);
    return 1;
  }
  luaL_addlstring(&buffer, copied, (size_t)(end - copied));
  luaL_pushresult(&buffer);
  return 1;
}

/* Replace the value on top by what it stands for; true when it was replaced. */
static bool restore_scalar(lua_State *L) {
  if (lua_type(L, -1) == LUA_TNUMBER) {
    if (lua_isinteger(L, -1)) return false;
    double v = lua_tonumber(L, -1);
    if (!isfinite(v)) luaL_error(L, "a number is out of range");
    if (v != floor(v) || fabs(v) >= 1e15) return false;
    lua_pop(L, 1);
    lua_pushinteger(L, (lua_Integer)v);
    return true;
  }
  if (lua_type(L, -1) != LUA_TSTRING) return false;
  size_t len;
  const char *text = lua_tolstring(L, -1, &len);
  if (len < 2 || text[0] != '\0') return false;
  switch (text[1]) {
  case 'n':
    if (lua_stringtonumber(L, text + 2) == 0) return false;
    break;
  case 'a':
    lua_newtable(L);
    holt_json_push_array_metatable(L);
    lua_setmetatable(L, -2);
    break;
  default:
    lua_pushlstring(L, text + 2, len - 2);
    break;
  }
  lua_remove(L, -2);
  return true;
}

/* The table at `at`, all levels. Only existing fields are set, which is allowed during a traversal. A list is
 * marked as a list, so that it stays one when the script empties it. */
static void restore_table(lua_State *L, int at) {
  check_depth(L, at);
  bool is_list = false;
  lua_pushnil(L);
  while (lua_next(L, at) != 0) {
    is_list = lua_type(L, -2) == LUA_TNUMBER; /* keys of objects are strings */
    if (lua_istable(L, -1)) {
      restore_table(L, lua_gettop(L));
    } else if (restore_scalar(L)) {
      lua_pushvalue(L, -2);
      lua_insert(L, -2);
      lua_rawset(L, at);
      continue;
    }
    lua_pop(L, 1);
  }
  if (!is_list) return;
  holt_json_push_array_metatable(L);
  lua_setmetatable(L, at);
}

/* restore(value) -> value: a table is changed in place */
static int l_restore(lua_State *L) {
  lua_settop(L, 1);
  if (lua_istable(L, 1))
    restore_table(L, 1);
  else
    restore_scalar(L);
  return 1;
}

/* --- Numbers under any locale --------------------------------------------------------------------- */

/* call(f, ...) -> what f returns; while it runs, numbers have a decimal point on this thread. `f` must not
 * wait. */
static int l_call(lua_State *L) {
  static locale_t with_point;
  if (with_point == (locale_t)0) with_point = newlocale(LC_ALL_MASK, "C", (locale_t)0);
  luaL_checktype(L, 1, LUA_TFUNCTION);
  locale_t before = uselocale(with_point);
  int status = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0);
  uselocale(before);
  return status == LUA_OK ? lua_gettop(L) : lua_error(L);
}

void holt_json_open(lua_State *L) {
  static const luaL_Reg functions[] = {{"json_is_plain", l_is_plain},
                                       {"json_mark", l_mark},
                                       {"json_unmark", l_unmark},
                                       {"json_scan", l_scan},
                                       {"json_restore", l_restore},
                                       {"json_call", l_call},
                                       {NULL, NULL}};
  lua_newtable(L);
  lua_pushliteral(L, "holt.array");
  lua_setfield(L, -2, "__name");
  lua_pushvalue(L, -1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &array_key);
  lua_setfield(L, -2, "array_metatable");
  lua_newtable(L);
  lua_pushliteral(L, "holt.array");
  lua_setfield(L, -2, "__name");
  lua_pushvalue(L, -1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &kept_key);
  lua_setfield(L, -2, "kept_metatable");
  lua_pushlightuserdata(L, NULL);
  lua_setfield(L, -2, "null");
  luaL_setfuncs(L, functions, 0);
}
