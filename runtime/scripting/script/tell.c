/* tell.c - a readable text for any value that a script raised, whatever its metamethods do. */
#include <stdio.h>
#include <string.h>

#include "scripting/script/script_impl.h"

#define FIELDS_MAX 8
#define FIELD_MAX  60  /* bytes of a string within a table */
#define DEPTH_MAX  3   /* nesting of tables; deeper ones are shown as {…} */
#define FIELD_ROOM 150 /* room for a field and the closing brackets of all tables around it */

struct text {
  char bytes[400];
  size_t len;
  int tables[DEPTH_MAX]; /* stack indices of the tables that are being shown */
  int depth;
  bool is_error; /* leave out the fields that tostring shows separately for an error table */
};

static void add(struct text *text, const char *format, const char *word, int len) {
  size_t room = sizeof text->bytes - text->len;
  int count = snprintf(text->bytes + text->len, room, format, len, word);
  if (count > 0) text->len += (size_t)count < room ? (size_t)count : room - 1;
}

/* How many bytes of a string are shown: no character is cut in two. */
static int shown(const char *string, size_t len) {
  if (len <= FIELD_MAX) return (int)len;
  int count = FIELD_MAX;
  while (count > 0 && ((unsigned char)string[count] & 0xC0) == 0x80) count--;
  return count;
}

static bool has_tostring(lua_State *L, int at) {
  if (luaL_getmetafield(L, at, "__tostring") == LUA_TNIL) return false;
  lua_pop(L, 1);
  return true;
}

static int add_fields(lua_State *L, int at, struct text *text);

static void add_table(lua_State *L, int at, struct text *text) {
  if (has_tostring(L, at) && !holt__is_err(L, at)) { /* an error may contain itself */
    holt_lua_push_text(L, at);
    size_t len;
    const char *string = lua_tolstring(L, -1, &len);
    add(text, len > FIELD_MAX ? "%.*s…" : "%.*s", string, shown(string, len));
    lua_pop(L, 1);
    return;
  }
  bool is_within_itself = false;
  for (int i = 0; i < text->depth; i++) is_within_itself |= lua_rawequal(L, at, text->tables[i]) != 0;
  if (is_within_itself || text->depth == DEPTH_MAX || sizeof text->bytes - text->len < FIELD_ROOM) {
    add(text, "%.*s", "{…}", FIELD_MAX);
    return;
  }
  add(text, "%.*s", "{ ", FIELD_MAX);
  int count = add_fields(L, at, text);
  if (count == 0) text->len--;
  add(text, "%.*s", count == 0 ? "}" : " }", FIELD_MAX);
}

static void add_value(lua_State *L, int at, struct text *text) {
  size_t len;
  switch (lua_type(L, at)) {
  case LUA_TSTRING: {
    const char *string = lua_tolstring(L, at, &len);
    add(text, len > FIELD_MAX ? "\"%.*s…\"" : "\"%.*s\"", string, shown(string, len));
    return;
  }
  case LUA_TNUMBER:
    lua_pushvalue(L, at);
    add(text, "%.*s", lua_tostring(L, -1), FIELD_MAX);
    lua_pop(L, 1);
    return;
  case LUA_TBOOLEAN:
    add(text, "%.*s", lua_toboolean(L, at) ? "true" : "false", FIELD_MAX);
    return;
  case LUA_TTABLE:
    add_table(L, at, text);
    return;
  default:
    add(text, "a %.*s", luaL_typename(L, at), FIELD_MAX);
  }
}

static void add_field(lua_State *L, int key, int value, struct text *text, int number) {
  if (number > 0) add(text, "%.*s", ", ", FIELD_MAX);
  if (lua_type(L, key) == LUA_TSTRING) {
    size_t len;
    const char *name = lua_tolstring(L, key, &len);
    add(text, "%.*s = ", name, shown(name, len));
  } else if (!lua_isinteger(L, key)) {
    add(text, "[a %.*s] = ", luaL_typename(L, key), FIELD_MAX);
  }
  add_value(L, value, text);
}

/* Fields that are shown with the message of an error table, or are meant for programs. */
static bool is_told_apart(lua_State *L, int key) {
  static const char *const names[] = {"code", "node", "hint", "cause", "traceback", "handler"};
  for (size_t i = 0; lua_type(L, key) == LUA_TSTRING && i < sizeof names / sizeof *names; i++)
    if (strcmp(lua_tostring(L, key), names[i]) == 0) return true;
  return false;
}

/* An error within a table shows its message alone, as it does by itself. Its other fields may have a
 * database's values, and the text may reach a span. Returns whether the table is such an error. */
static bool add_message(lua_State *L, int at, struct text *text, int number) {
  if (!holt__is_err(L, at)) return false;
  lua_pushliteral(L, "message");
  lua_pushvalue(L, -1);
  bool has_message = lua_rawget(L, at) == LUA_TSTRING;
  if (has_message) add_field(L, lua_gettop(L) - 1, lua_gettop(L), text, number);
  lua_pop(L, 2);
  return has_message;
}

/* code = "sold_out", left = 3: the code first, and some fields. Returns how many. */
static int add_fields(lua_State *L, int at, struct text *text) {
  int count = 0;
  luaL_checkstack(L, 12, NULL);
  text->tables[text->depth++] = at;
  bool is_error = text->is_error && text->depth == 1;
  lua_pushliteral(L, "code");
  lua_pushvalue(L, -1);
  if (lua_rawget(L, at) != LUA_TNIL && !is_error)
    add_field(L, lua_gettop(L) - 1, lua_gettop(L), text, count++);
  lua_pop(L, 2);
  if (add_message(L, at, text, count)) {
    text->depth--;
    return count + 1;
  }
  lua_pushnil(L);
  while (lua_next(L, at) != 0) {
    int key = lua_gettop(L) - 1;
    bool is_told = is_error ? is_told_apart(L, key)
                            : lua_type(L, key) == LUA_TSTRING && strcmp(lua_tostring(L, key), "code") == 0;
    if (!is_told && (count == FIELDS_MAX || sizeof text->bytes - text->len < FIELD_ROOM)) {
      add(text, "%.*s", ", …", FIELD_MAX);
      lua_pop(L, 2);
      break;
    }
    if (!is_told) add_field(L, key, key + 1, text, count++);
    lua_pop(L, 1);
  }
  text->depth--;
  return count;
}

void holt__push_error_fields(lua_State *L, int at) {
  struct text text = {.bytes = "{ ", .len = 2, .is_error = true};
  if (add_fields(L, lua_absindex(L, at), &text) == 0)
    lua_pushliteral(L, "an error");
  else
    lua_pushfstring(L, "%s }", text.bytes);
}

static void push_fields(lua_State *L, int at) {
  struct text text = {.bytes = "{ ", .len = 2};
  int count = add_fields(L, at, &text);
  if (count == 0)
    lua_pushliteral(L, "an empty table");
  else
    lua_pushfstring(L, "%s }", text.bytes);
}

static int l_tostring(lua_State *L) {
  luaL_tolstring(L, 1, NULL);
  return 1;
}

void holt_lua_push_text(lua_State *L, int at) {
  at = lua_absindex(L, at);
  luaL_checkstack(L, 8, NULL);
  if (lua_type(L, at) != LUA_TTABLE || has_tostring(L, at)) {
    lua_pushcfunction(L, l_tostring);
    lua_pushvalue(L, at);
    if (lua_pcall(L, 1, 1, 0) == LUA_OK) return;
    lua_pop(L, 1);
    lua_pushfstring(L, "a %s whose __tostring raises an error", luaL_typename(L, at));
    return;
  }
  lua_pushliteral(L, "message");
  if (lua_rawget(L, at) != LUA_TSTRING) {
    lua_pop(L, 1);
    push_fields(L, at);
    return;
  }
  lua_pushliteral(L, "code");
  if (lua_rawget(L, at) == LUA_TSTRING)
    lua_pushfstring(L, "%s [%s]", lua_tostring(L, -2), lua_tostring(L, -1));
  else
    lua_pushvalue(L, -2);
  lua_replace(L, -3);
  lua_pop(L, 1);
}
