/* json.c - reads JSON by lua-cjson, and mends what that gets wrong; and the marks of tables that are lists.
 *
 * cjson reads every number as a float, and [] as {}. What would suffer travels through it as a marked string,
 * one that begins with NUL: "\0n" and the digits, "\0a" for an empty array; a NUL that is the user's becomes
 * "\0s".
 *
 * The marks are put into the text before cjson sees it. One walk replaces them afterwards, makes integers of
 * whole floats, and marks lists as such. All of this runs under the C locale, because cjson and the C library
 * read numbers by the locale, which a script may set. */
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include <lauxlib.h>

#include "scripting/script/codec.h"
#include "scripting/script/json.h"

#define DECODE_MAX   (1u << 30) /* bytes; cjson ends the process beyond 2^31 */
#define SLOTS_MAX    10000      /* of the stack; each level of tables takes two */
#define EXACT_DIGITS 15         /* A double keeps so many decimal digits. */

static char array_key; /* place of the metatable of holt.array in the registry */
static char kept_key;  /* and of the metatable of lists that stay lists in MessagePack */
static char maps_key;  /* and of the weak set of kept maps, which is made for the first one */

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

bool holt_json_is_kept_map(lua_State *L, int at) {
  bool is_kept = false;
  at = lua_absindex(L, at);
  if (lua_rawgetp(L, LUA_REGISTRYINDEX, &maps_key) == LUA_TTABLE) {
    lua_pushvalue(L, at);
    is_kept = lua_rawget(L, -2) != LUA_TNIL;
    lua_pop(L, 1);
  }
  lua_pop(L, 1);
  return is_kept;
}

void holt__push_weak_table(lua_State *L, const void *key) {
  if (lua_rawgetp(L, LUA_REGISTRYINDEX, key) == LUA_TTABLE) return;
  lua_pop(L, 1);
  lua_newtable(L);
  lua_newtable(L);
  lua_pushliteral(L, "k");
  lua_setfield(L, -2, "__mode");
  lua_setmetatable(L, -2);
  lua_pushvalue(L, -1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, key);
}

void holt_json_mark_kept_map(lua_State *L) {
  holt__push_weak_table(L, &maps_key);
  lua_pushvalue(L, -2);
  lua_pushboolean(L, true);
  lua_rawset(L, -3);
  lua_pop(L, 1);
}

bool holt__json_is_array(lua_State *L, int at) {
  return has_metatable(L, at, &array_key) || has_metatable(L, at, &kept_key);
}

locale_t holt__json_use_c_locale(void) {
  static locale_t with_point;
  if (with_point == (locale_t)0) with_point = newlocale(LC_ALL_MASK, "C", (locale_t)0);
  return uselocale(with_point);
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
  bool is_float = false, has_exponent = false, has_fraction = false;
  if (p < end && *p == '.') {
    const char *fraction = ++p;
    for (; p < end && is_digit(*p); p++)
      if (*p != '0') has_fraction = true;
    if (p == fraction) return at;
    count += (size_t)(p - fraction);
    is_float = true;
  }
  if (p < end && (*p == 'e' || *p == 'E')) {
    p++;
    if (p < end && (*p == '+' || *p == '-')) p++;
    const char *exponent = p;
    while (p < end && is_digit(*p)) p++;
    if (p == exponent) return at;
    is_float = has_exponent = true;
  }
  if (!is_float) {
    *is_risky = count > EXACT_DIGITS;
  } else if (!has_exponent && count <= EXACT_DIGITS) {
    *is_risky = !has_fraction;
  } else { /* the source is a Lua string, so strtod stops at its NUL at the latest */
    double v = strtod(at, NULL);
    *is_risky = isfinite(v) && v == floor(v);
  }
  return p;
}

static const char *string_end(const char *at, const char *end) { /* `at` is behind the opening quote */
  for (const char *quote; (quote = memchr(at, '"', (size_t)(end - at))) != NULL; at = quote + 1) {
    const char *backslashes = quote;
    while (backslashes > at && backslashes[-1] == '\\') backslashes--;
    if ((quote - backslashes) % 2 == 0) return quote + 1;
  }
  return end;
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

/* Push the string at `place` with marks; the same string when it needs none. */
static void push_marked(lua_State *L, int place) {
  size_t len;
  const char *text = lua_tolstring(L, place, &len), *end = text + len, *at = text, *copied = text;
  bool has_marks = false;
  luaL_Buffer buffer;
  while (at < end) {
    const char *mark = NULL, *from = at, *to = at;
    if (*at == '"') {
      const char *close = string_end(at + 1, end);
      bool begins_with_zero = end - at > 7 && at[1] == '\\' && memcmp(at + 1, "\\u0000", 6) == 0;
      if (begins_with_zero && !is_before_colon(close, end)) {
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
    lua_pushvalue(L, place);
    return;
  }
  luaL_addlstring(&buffer, copied, (size_t)(end - copied));
  luaL_pushresult(&buffer);
}

/* Replace the value on top by what it stands for; true when it was replaced. */
static bool restore_scalar(lua_State *L, int type, bool keeps_lists) {
  if (type == LUA_TNUMBER) {
    if (lua_isinteger(L, -1)) return false;
    double v = lua_tonumber(L, -1);
    if (!isfinite(v)) luaL_error(L, "a number is out of range");
    if (v != floor(v) || fabs(v) >= 1e15) return false;
    lua_pop(L, 1);
    lua_pushinteger(L, (lua_Integer)v);
    return true;
  }
  if (type != LUA_TSTRING) return false;
  size_t len;
  const char *text = lua_tolstring(L, -1, &len);
  if (len < 2 || text[0] != '\0') return false;
  switch (text[1]) {
  case 'n':
    if (lua_stringtonumber(L, text + 2) == 0) return false;
    break;
  case 'a':
    lua_newtable(L);
    lua_rawgetp(L, LUA_REGISTRYINDEX, keeps_lists ? &kept_key : &array_key);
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
static void restore_table(lua_State *L, int at, bool keeps_lists) {
  if (at > SLOTS_MAX) luaL_error(L, "this table is nested too deeply");
  luaL_checkstack(L, 6, NULL);
  for (lua_pushnil(L); lua_next(L, at) != 0; lua_settop(L, at + 1)) {
    int type = lua_type(L, at + 2);
    if (type == LUA_TTABLE) {
      restore_table(L, at + 2, keeps_lists);
    } else if (restore_scalar(L, type, keeps_lists)) {
      lua_pushvalue(L, at + 1);
      lua_pushvalue(L, at + 2);
      lua_rawset(L, at);
    }
  }
  if (lua_rawlen(L, at) == 0) return; /* The keys of an object are strings. */
  holt_json_push_array_metatable(L);
  lua_setmetatable(L, at);
}

/* cjson takes a zero byte for the end, which is right only for the padding of a C string. */
static void check_zeros(lua_State *L, const char *text, size_t len) {
  size_t zero = strlen(text);
  for (const char *at = text + zero; at < text + len; at = skip_space(at + 1, text + len))
    if (*at != '\0')
      luaL_error(L, "the text goes on after a zero byte at character %I", (lua_Integer)zero + 1);
}

/* The same as json_decode, but it raises. */
static int l_decode_or_raise(lua_State *L) {
  size_t len;
  const char *text = lua_tolstring(L, 2, &len);
  bool keeps_lists = lua_toboolean(L, 3);
  check_zeros(L, text, len);
  lua_pushvalue(L, 1);
  push_marked(L, 2);
  if (lua_rawlen(L, -1) > DECODE_MAX)
    return luaL_error(L, "the text is larger than 1 GiB; read it in pieces");
  lua_call(L, 1, 1);
  if (lua_istable(L, -1))
    restore_table(L, lua_gettop(L), keeps_lists);
  else
    restore_scalar(L, lua_type(L, -1), keeps_lists);
  return 1;
}

/* json_decode(cjson's decode, text, keeps_lists) -> value | nil, problem */
static int l_decode(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  luaL_checktype(L, 2, LUA_TSTRING);
  lua_pushcfunction(L, l_decode_or_raise);
  lua_insert(L, 1);
  locale_t before = holt__json_use_c_locale();
  int status = lua_pcall(L, lua_gettop(L) - 1, 1, 0);
  uselocale(before);
  if (status == LUA_OK) return 1;
  lua_pushnil(L);
  lua_insert(L, -2);
  return 2;
}

/* json_call(f, ...) -> what f returns; while it runs, numbers have a decimal point on this thread. `f` must
 * not wait. */
static int l_call(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  locale_t before = holt__json_use_c_locale();
  int status = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0);
  uselocale(before);
  return status == LUA_OK ? lua_gettop(L) : lua_error(L);
}

void holt_json_open(lua_State *L) {
  static const luaL_Reg functions[] = {{"json_decode", l_decode}, {"json_call", l_call}, {NULL, NULL}};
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
