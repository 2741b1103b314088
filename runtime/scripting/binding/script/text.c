/* text.c - scans of strings that each HTTP request needs. A pattern of Lua takes 100 instructions a byte. */
#include "scripting/binding/script/text.h"

#include <lauxlib.h>

#include "base/utf8.h"

/* is_text(value) -> whether it is a string in UTF-8 without a zero byte */
static int l_is_text(lua_State *L) {
  size_t len = 0;
  const char *text = lua_type(L, 1) == LUA_TSTRING ? lua_tolstring(L, 1, &len) : NULL;
  lua_pushboolean(L, text != NULL && strlen(text) == len && holt_utf8_is_valid((const uint8_t *)text, len));
  return 1;
}

/* has_digits(text, count) -> whether it has so many digits in a row. Each window is read from its end, so
 * that most bytes are skipped. */
static int l_has_digits(lua_State *L) {
  size_t len, count = (size_t)luaL_checkinteger(L, 2), from = 0;
  const char *text = luaL_checklstring(L, 1, &len);
  while (count <= len - from) {
    size_t at = from + count;
    while (at > from && text[at - 1] >= '0' && text[at - 1] <= '9') at--;
    if (at == from) break;
    from = at;
  }
  lua_pushboolean(L, count <= len - from);
  return 1;
}

/* next_long_number(json, from, size) -> first, last | nothing. The positions of the next number that has at
 * least `size` characters. The position `from` is outside any string. */
static int l_next_long_number(lua_State *L) {
  size_t len;
  const char *text = luaL_checklstring(L, 1, &len);
  size_t at = (size_t)luaL_checkinteger(L, 2) - 1;
  size_t size_min = (size_t)luaL_checkinteger(L, 3);
  bool is_in_string = false;
  while (at < len) {
    size_t size = 1;
    if (text[at] == '"') {
      is_in_string = !is_in_string;
    } else if (is_in_string) {
      if (text[at] == '\\') size = 2;
    } else if (text[at] == '-' || (text[at] >= '0' && text[at] <= '9')) {
      size = strspn(text + at, "0123456789.eE+-");
      if (size >= size_min) {
        lua_pushinteger(L, (lua_Integer)at + 1);
        lua_pushinteger(L, (lua_Integer)at + (lua_Integer)size);
        return 2;
      }
    }
    at += size;
  }
  return 0;
}

/* has_any(text, bytes) -> whether it has one of these bytes, or a zero byte */
static int l_has_any(lua_State *L) {
  size_t len;
  const char *text = luaL_checklstring(L, 1, &len);
  lua_pushboolean(L, strcspn(text, luaL_checkstring(L, 2)) < len);
  return 1;
}

/* path_segments(path) -> the text behind each slash, whether the path has a percent sign */
static int l_path_segments(lua_State *L) {
  size_t len;
  const char *path = luaL_checklstring(L, 1, &len), *end = path + len, *slash = memchr(path, '/', len);
  lua_createtable(L, 6, 0);
  for (lua_Integer i = 1; slash != NULL; i++) {
    const char *from = slash + 1;
    slash = memchr(from, '/', (size_t)(end - from));
    lua_pushlstring(L, from, (size_t)((slash != NULL ? slash : end) - from));
    lua_rawseti(L, -2, i);
  }
  lua_pushboolean(L, memchr(path, '%', len) != NULL);
  return 2;
}

void holt__binding_texts(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"is_text", l_is_text}, {"has_digits", l_has_digits},       {"next_long_number", l_next_long_number},
      {"has_any", l_has_any}, {"path_segments", l_path_segments}, {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
