/* varint.h - numbers in seven bits a byte, the lowest first. The top bit says that a further byte follows. */
#ifndef HOLT_BASE_VARINT_H
#define HOLT_BASE_VARINT_H

#include "base/buf.h"

static inline void holt_write_varint(struct holt_writer *w, uint64_t v) {
  for (; v >= 128; v >>= 7) holt_write_u8(w, (uint8_t)(v | 128));
  holt_write_u8(w, (uint8_t)v);
}

/* The reader fails for a number of more than ten bytes. */
static inline uint64_t holt_read_varint(struct holt_reader *r) {
  uint64_t v = 0;
  for (unsigned shift = 0; shift < 64; shift += 7) {
    uint8_t byte = holt_read_u8(r);
    v |= (uint64_t)(byte & 127) << shift;
    if (byte < 128) return v;
  }
  r->failed = true;
  return 0;
}

#endif /* HOLT_BASE_VARINT_H */
