/* utf8.h - whether bytes are a text, and cutting a text between its characters. */
#ifndef HOLT_BASE_UTF8_H
#define HOLT_BASE_UTF8_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

static inline bool holt_utf8_is_valid(const uint8_t *at, size_t len) {
  const unsigned char *end = at + len;
  for (uint64_t words[4]; end - at >= 32; at += 32) { /* Leading ASCII is skipped in long steps. */
    memcpy(words, at, sizeof words);
    if ((words[0] | words[1] | words[2] | words[3]) & UINT64_C(0x8080808080808080)) break;
  }
  while (at < end) {
    uint64_t eight;
    if (end - at >= 8) {
      memcpy(&eight, at, 8);
      if ((eight & UINT64_C(0x8080808080808080)) == 0) {
        at += 8;
        continue;
      }
    }
    unsigned char c = *at++;
    if (c < 0x80) continue;
    int more = c >= 0xf0 ? 3 : c >= 0xe0 ? 2 : 1;
    if (c < 0xc2 || c > 0xf4 || end - at < more) return false;
    unsigned char low = c == 0xe0 ? 0xa0 : c == 0xf0 ? 0x90 : 0x80;
    unsigned char high = c == 0xed ? 0x9f : c == 0xf4 ? 0x8f : 0xbf;
    if (*at < low || *at > high) return false;
    for (at++; --more > 0; at++)
      if (*at < 0x80 || *at > 0xbf) return false;
  }
  return true;
}

/* How many of the `len` bytes to keep: at most `most`, and no part of a character. */
static inline size_t holt_utf8_cut(const uint8_t *text, size_t len, size_t most) {
  if (len <= most) return len;
  for (int i = 0; i < 3 && most > 0 && (text[most] & 0xc0) == 0x80; i++) most--;
  return most;
}

#endif /* HOLT_BASE_UTF8_H */
