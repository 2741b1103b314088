/* types.h - helpers that make types of userdata, pass bytes and fill tables. Each may raise. */
#ifndef HOLT_BINDING_BASE_TYPES_H
#define HOLT_BINDING_BASE_TYPES_H

#include "scripting/script/script.h"

/* Register a type of userdata. */
void holt__make_type(lua_State *L, const char *name, const luaL_Reg *methods, lua_CFunction gc);
/* The same for a type whose `close` serves as both __gc and __close. */
void holt__make_closable(lua_State *L, const char *name, const luaL_Reg *methods, lua_CFunction close);
/* The continuation of a call whose results are all that is on the stack. */
int holt__all_results(lua_State *L, int status, lua_KContext context);

/* The bytes of a string argument, borrowed while it is on the stack. */
static inline struct holt_buf holt__check_buf(lua_State *L, int index) {
  size_t len;
  const char *bytes = luaL_checklstring(L, index, &len);
  return holt_buf(bytes, len);
}
static inline void holt__push_buf(lua_State *L, struct holt_buf bytes) {
  lua_pushlstring(L, bytes.len > 0 ? (const char *)bytes.data : "", bytes.len);
}

/* These read a field of the table at `index`, and return `otherwise` if it is absent. */
static inline uint64_t holt__option_ms(lua_State *L, int index, const char *name, uint64_t otherwise) {
  uint64_t value = otherwise;
  if (lua_getfield(L, index, name) != LUA_TNIL) value = holt_lua_check_seconds(L, -1);
  lua_pop(L, 1);
  return value;
}
static inline uint64_t holt__option_integer(lua_State *L, int index, const char *name, uint64_t otherwise) {
  uint64_t value = otherwise;
  if (lua_getfield(L, index, name) != LUA_TNIL) value = (uint64_t)luaL_checkinteger(L, -1);
  lua_pop(L, 1);
  return value;
}
static inline bool holt__option_bool(lua_State *L, int index, const char *name, bool otherwise) {
  bool value = otherwise;
  if (lua_getfield(L, index, name) != LUA_TNIL) value = lua_toboolean(L, -1);
  lua_pop(L, 1);
  return value;
}

/* These set a field of the table on top. */
static inline void holt__set_integer(lua_State *L, const char *name, uint64_t value) {
  lua_pushinteger(L, (lua_Integer)value);
  lua_setfield(L, -2, name);
}
static inline void holt__set_number(lua_State *L, const char *name, double value) {
  lua_pushnumber(L, value);
  lua_setfield(L, -2, name);
}
static inline void holt__set_seconds(lua_State *L, const char *name, uint64_t ms) {
  holt__set_number(L, name, (double)ms / 1000);
}
static inline void holt__set_bool(lua_State *L, const char *name, bool value) {
  lua_pushboolean(L, value);
  lua_setfield(L, -2, name);
}
static inline void holt__set_text(lua_State *L, const char *name, const char *text) {
  lua_pushstring(L, text);
  lua_setfield(L, -2, name);
}
static inline void holt__set_buf(lua_State *L, const char *name, struct holt_buf bytes) {
  holt__push_buf(L, bytes);
  lua_setfield(L, -2, name);
}
static inline void holt__set_function(lua_State *L, const char *name, lua_CFunction function) {
  lua_pushcfunction(L, function);
  lua_setfield(L, -2, name);
}
/* The field gets the 16 hexadecimal digits of `value`. */
void holt__set_hex(lua_State *L, const char *name, uint64_t value);

#endif /* HOLT_BINDING_BASE_TYPES_H */
