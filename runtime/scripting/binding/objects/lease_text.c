/* lease_text.c - a lease as "NUMBER-FENCE-CHECKSUM" in hexadecimal. The checksum covers the cluster's name,
 * the object's kind and name, and both numbers. All releases write the same text. */
#include "scripting/binding/objects/lease_text.h"

#include <lauxlib.h>
#include <stdlib.h>

#include "base/buf.h"
#include "base/crc32c.h"

enum { TEXT_MAX = 16 + 1 + 16 + 1 + 8 };

/* The checksum of the first three arguments, with a zero byte between them. */
static uint32_t check_object(lua_State *L) {
  uint32_t checksum = 0;
  for (int place = 1; place <= 3; place++) {
    size_t len;
    const char *text = luaL_checklstring(L, place, &len);
    checksum = holt_crc32c(checksum, text, place < 3 ? len + 1 : len);
  }
  return checksum;
}

/* Write the digits before `at`, and return where they begin. */
static char *prepend_hex(char *at, uint64_t value) {
  do {
    *--at = "0123456789abcdef"[value & 15];
    value >>= 4;
  } while (value > 0);
  return at;
}

static struct holt_buf write_text(char space[TEXT_MAX], uint32_t object, uint64_t number, uint64_t fence) {
  uint8_t numbers[16];
  holt_put_u64(numbers, number);
  holt_put_u64(numbers + 8, fence);
  char *at = prepend_hex(space + TEXT_MAX, holt_crc32c(object, numbers, sizeof numbers));
  *--at = '-';
  at = prepend_hex(at, fence);
  *--at = '-';
  at = prepend_hex(at, number);
  return holt_buf(at, (size_t)(space + TEXT_MAX - at));
}

/* lease_write(cluster, kind, name, number, fence) -> text */
static int l_lease_write(lua_State *L) {
  char space[TEXT_MAX];
  uint32_t object = check_object(L);
  uint64_t number = (uint64_t)luaL_checkinteger(L, 4), fence = (uint64_t)luaL_checkinteger(L, 5);
  struct holt_buf text = write_text(space, object, number, fence);
  lua_pushlstring(L, (const char *)text.data, text.len);
  return 1;
}

/* lease_read(cluster, kind, name, text) -> number, fence | nothing. A text counts only if its numbers are
 * written as the same text again. */
static int l_lease_read(lua_State *L) {
  uint32_t object = check_object(L);
  if (lua_type(L, 4) != LUA_TSTRING) return 0;
  size_t len;
  char *end, space[TEXT_MAX];
  const char *given = lua_tolstring(L, 4, &len);
  long long number = strtoll(given, &end, 16);
  if (*end != '-') return 0;
  long long fence = strtoll(end + 1, NULL, 16);
  struct holt_buf text = write_text(space, object, (uint64_t)number, (uint64_t)fence);
  if (text.len != len || memcmp(text.data, given, len) != 0) return 0;
  lua_pushinteger(L, number);
  lua_pushinteger(L, fence);
  return 2;
}

void holt__binding_lease_texts(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"lease_write", l_lease_write}, {"lease_read", l_lease_read}, {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
