/* utf8.h - cutting a text between its characters. */
#ifndef HOLT_BASE_UTF8_H
#define HOLT_BASE_UTF8_H

#include <stddef.h>
#include <stdint.h>

/* How many of the `len` bytes to keep: at most `most`, and no part of a character. */
static inline size_t holt_utf8_cut(const uint8_t *text, size_t len, size_t most) {
  if (len <= most) return len;
  for (int i = 0; i < 3 && most > 0 && (text[most] & 0xc0) == 0x80; i++) most--;
  return most;
}

#endif /* HOLT_BASE_UTF8_H */
