/* module.c - puts holt.http.wire together, with the digests and the Base64 that HTTP needs. */
#include <limits.h>
#include <openssl/evp.h>

#include "http/http.h"

void holt__http_type(lua_State *L, const char *name, const luaL_Reg *methods) {
  luaL_newmetatable(L, name);
  luaL_setfuncs(L, methods, 0);
  lua_setfield(L, -1, "__index");
}

/* digest(algorithm, text) -> the digest in Base64 */
static int l_digest(lua_State *L) {
  size_t len, size;
  const char *algorithm = luaL_checkstring(L, 1), *text = luaL_checklstring(L, 2, &len);
  unsigned char digest[EVP_MAX_MD_SIZE], out[2 * EVP_MAX_MD_SIZE];
  if (EVP_Q_digest(NULL, algorithm, NULL, text, len, digest, &size) != 1)
    return luaL_error(L, "OpenSSL has no digest %s", algorithm);
  lua_pushlstring(L, (const char *)out, (size_t)EVP_EncodeBlock(out, digest, (int)size));
  return 1;
}

/* from_base64(text) -> bytes | nothing */
static int l_from_base64(lua_State *L) {
  size_t len;
  const char *text = luaL_checklstring(L, 1, &len);
  if (len < 4 || len > INT_MAX) return 0;
  unsigned char *out = lua_newuserdatauv(L, len, 0);
  int size = EVP_DecodeBlock(out, (const unsigned char *)text, (int)len);
  size -= (text[len - 1] == '=') + (text[len - 2] == '='); /* OpenSSL counts the padding */
  if (size < 0) return 0;
  lua_pushlstring(L, (const char *)out, (size_t)size);
  return 1;
}

int luaopen_holt_http_wire(lua_State *L) {
  static const luaL_Reg functions[] = {{"digest", l_digest}, {"from_base64", l_from_base64}, {NULL, NULL}};
  luaL_newlib(L, functions);
  holt__http_requests(L);
  holt__http_websockets(L);
  return 1;
}
