/* journal_hash.c - the hashes and keys of a journal as hexadecimal text. */
#include "scripting/binding/journal/journal_impl.h"

void holt__write_hex(char out[HOLT__HEX], const uint8_t bytes[32]) {
  static const char digits[] = "0123456789abcdef";
  for (int i = 0; i < 32; i++) {
    out[2 * i] = digits[bytes[i] >> 4];
    out[2 * i + 1] = digits[bytes[i] & 15];
  }
  out[64] = '\0';
}

void holt__push_proof(lua_State *L, const uint8_t proof[2][32]) {
  lua_createtable(L, 2, 1);
  for (int i = 0; i < 2; i++) {
    char text[HOLT__HEX];
    holt__write_hex(text, proof[i]);
    lua_pushlstring(L, text, 64);
    lua_rawseti(L, -2, i + 1);
  }
}

static int digit(char c) {
  if (c >= '0' && c <= '9') return c - '0';
  if (c >= 'a' && c <= 'f') return c - 'a' + 10;
  return c >= 'A' && c <= 'F' ? c - 'A' + 10 : -1;
}

bool holt__read_hex(uint8_t *out, const char *text, size_t len) {
  if (len % 2 != 0) return false;
  for (size_t i = 0; i < len; i += 2) {
    int high = digit(text[i]), low = digit(text[i + 1]);
    if (high < 0 || low < 0) return false;
    out[i / 2] = (uint8_t)(high << 4 | low);
  }
  return true;
}
