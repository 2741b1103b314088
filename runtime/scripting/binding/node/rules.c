/* rules.c - the rules of a token or a certificate, for Lua. access/rules.h says what they mean. */
#include "net/access/rules.h"

#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"

#define RULES "holt.rules"

struct box {
  struct holt_rules *rules; /* NULL allows everything, so a collected box needs a mark of its own */
  bool is_collected;
};

static int l_gc(lua_State *L) {
  struct box *box = lua_touserdata(L, 1);
  holt_rules_free(box->rules);
  *box = (struct box){.is_collected = true};
  return 0;
}

static const struct holt_rules *check_rules(lua_State *L) {
  const struct box *box = luaL_checkudata(L, 1, RULES);
  luaL_argcheck(L, !box->is_collected, 1, "the rules have been garbage-collected");
  return box->rules;
}

static enum holt_right check_right(lua_State *L) {
  enum holt_right right = holt_right_named(holt__check_buf(L, 2));
  luaL_argcheck(L, right != HOLT_RIGHT_COUNT, 2, "unknown permission");
  return right;
}

/* rules_read(text) -> rules | nil, err */
static int l_read(lua_State *L) {
  struct holt_buf text = holt__check_buf(L, 1);
  struct box *box = lua_newuserdatauv(L, sizeof *box, 0);
  *box = (struct box){0};
  luaL_setmetatable(L, RULES);
  struct holt_err err;
  return holt_rules_read_token(text, &box->rules, &err) == 0 ? 1 : holt_lua_fail(L, &err);
}

/* rules:allow(right, name) */
static int l_allow(lua_State *L) {
  struct holt_buf name = holt__check_buf(L, 3);
  lua_pushboolean(L, holt_rules_allow(check_rules(L), check_right(L), (const char *)name.data, name.len));
  return 1;
}

/* rules:allow_all(right) */
static int l_allow_all(lua_State *L) {
  lua_pushboolean(L, holt_rules_allow_all(check_rules(L), check_right(L)));
  return 1;
}

/* rules:allow_some(right, pattern) */
static int l_allow_some(lua_State *L) {
  lua_pushboolean(L, holt_rules_allow_some(check_rules(L), check_right(L), holt__check_buf(L, 3)));
  return 1;
}

void holt_binding_rules(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"allow", l_allow}, {"allow_all", l_allow_all}, {"allow_some", l_allow_some}, {NULL, NULL}};
  static const luaL_Reg functions[] = {{"rules_read", l_read}, {NULL, NULL}};
  holt__make_type(L, RULES, methods, l_gc);
  luaL_setfuncs(L, functions, 0);
}
