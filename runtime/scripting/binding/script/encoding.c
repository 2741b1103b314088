/* encoding.c - base64 on OpenSSL, hex on libsodium, the text of a UUID, and the bytes of an IP address. */
#include "scripting/binding/script/encoding.h"

#include <arpa/inet.h>
#include <openssl/evp.h>
#include <sodium.h>
#include <string.h>

#include "base/assert.h"
#include "scripting/binding/base/types.h"

#define DIGITS      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/"
#define PIECE_BYTES (12u << 16) /* OpenSSL counts in int; whole groups of 3 bytes, and of 4 digits */

static int piece_of(size_t left) {
  return (int)(left < PIECE_BYTES ? left : PIECE_BYTES);
}

void holt__push_base64(lua_State *L, struct holt_buf bytes) {
  luaL_Buffer text;
  size_t size = (bytes.len + 2) / 3 * 4;
  unsigned char *out = (unsigned char *)luaL_buffinitsize(L, &text, size + 1);
  for (size_t at = 0; at < bytes.len; at += PIECE_BYTES)
    out += EVP_EncodeBlock(out, bytes.data + at, piece_of(bytes.len - at));
  luaL_pushresultsize(&text, size);
}

/* to_base64(bytes) -> text */
static int l_to_base64(lua_State *L) {
  struct holt_buf bytes = holt__check_buf(L, 1);
  holt__push_base64(L, bytes);
  return 1;
}

/* from_base64(text) -> bytes | nothing. OpenSSL alone would take padding at any place. */
static int l_from_base64(lua_State *L) {
  size_t len;
  const char *text = luaL_checklstring(L, 1, &len);
  size_t digits = strspn(text, DIGITS), padding = strspn(text + digits, "=");
  if (len % 4 != 0 || padding > 2 || digits + padding != len) return 0;
  luaL_Buffer bytes;
  unsigned char *out = (unsigned char *)luaL_buffinitsize(L, &bytes, len / 4 * 3);
  for (size_t at = 0; at < len; at += PIECE_BYTES) {
    int count = EVP_DecodeBlock(out + at / 4 * 3, (const unsigned char *)text + at, piece_of(len - at));
    HOLT_ASSERT(count >= 0);
  }
  luaL_pushresultsize(&bytes, len / 4 * 3 - padding);
  return 1;
}

/* to_hex(bytes) -> text */
static int l_to_hex(lua_State *L) {
  size_t len;
  const unsigned char *bytes = (const unsigned char *)luaL_checklstring(L, 1, &len);
  luaL_Buffer text;
  sodium_bin2hex(luaL_buffinitsize(L, &text, 2 * len + 1), 2 * len + 1, bytes, len);
  luaL_pushresultsize(&text, 2 * len);
  return 1;
}

/* from_hex(text) -> bytes | nothing */
static int l_from_hex(lua_State *L) {
  size_t len;
  const char *text = luaL_checklstring(L, 1, &len);
  luaL_Buffer bytes;
  unsigned char *out = (unsigned char *)luaL_buffinitsize(L, &bytes, len / 2);
  if (sodium_hex2bin(out, len / 2, text, len, NULL, NULL, NULL) != 0) return 0;
  luaL_pushresultsize(&bytes, len / 2);
  return 1;
}

/* uuid_text(high 64 bits, low 64 bits) -> text */
static int l_uuid_text(lua_State *L) {
  const uint64_t halves[] = {(uint64_t)luaL_checkinteger(L, 1), (uint64_t)luaL_checkinteger(L, 2)};
  char text[] = "xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx", *at = text;
  for (int half = 0; half < 2; half++) {
    for (int shift = 60; shift >= 0; shift -= 4) {
      if (*at == '-') at++;
      *at++ = "0123456789abcdef"[halves[half] >> shift & 15];
    }
  }
  lua_pushlstring(L, text, sizeof text - 1);
  return 1;
}

/* ip_bytes(text) -> the 4 bytes of IPv4 or the 16 of IPv6 | nothing */
static int l_ip_bytes(lua_State *L) {
  size_t len;
  const char *text = luaL_checklstring(L, 1, &len);
  bool is_v6 = strchr(text, ':') != NULL;
  struct in6_addr address;
  if (strlen(text) != len || inet_pton(is_v6 ? AF_INET6 : AF_INET, text, &address) != 1) return 0;
  lua_pushlstring(L, (const char *)&address, is_v6 ? sizeof(struct in6_addr) : sizeof(struct in_addr));
  return 1;
}

void holt__binding_encoding(lua_State *L) {
  static const luaL_Reg functions[] = {{"to_base64", l_to_base64},
                                       {"from_base64", l_from_base64},
                                       {"to_hex", l_to_hex},
                                       {"from_hex", l_from_hex},
                                       {"uuid_text", l_uuid_text},
                                       {"ip_bytes", l_ip_bytes},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
