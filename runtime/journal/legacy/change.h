/* change.h - what the reader of old stores writes: changes that, applied in order, give the store.
 *
 * Each is a type (1), a table (length in 1 byte), the lengths of key (2) and value (4), key, value. The
 * records of the old redo log have the same form. */
#ifndef HOLT_LEGACY_CHANGE_H
#define HOLT_LEGACY_CHANGE_H

#include <stdio.h>

#include "base/buf.h"

#define HOLT_LEGACY_PROGRAM "holt_legacy"

enum holt_legacy_type {
  HOLT_LEGACY_PUT = 1,
  HOLT_LEGACY_DELETE,
  HOLT_LEGACY_TABLE, /* it exists */
  HOLT_LEGACY_LOST,  /* something is damaged */
  HOLT_LEGACY_END    /* a value says why the store cannot be read */
};

enum { HOLT_LEGACY_KEY_MAX = 255, HOLT_LEGACY_VALUE_MAX = 4 << 20 };

struct holt_legacy_change {
  enum holt_legacy_type type;
  char table[256];
  struct holt_buf key, value;
};

/* Key and value are borrowed from `bytes`. False: the input ends, or is something else. */
static inline bool holt_legacy_read(FILE *in, struct holt_writer *bytes, struct holt_legacy_change *out) {
  uint8_t head[2], lengths[6];
  if (fread(head, 2, 1, in) != 1 || fread(out->table, 1, head[1], in) != head[1] ||
      fread(lengths, 6, 1, in) != 1)
    return false;
  size_t key = holt_get_u16(lengths), value = holt_get_u32(lengths + 2);
  bytes->len = 0;
  if (value > HOLT_LEGACY_VALUE_MAX ||
      fread(holt_writer_grow(bytes, key + value + 1), 1, key + value, in) != key + value)
    return false;
  out->type = head[0];
  out->table[head[1]] = '\0';
  out->key = holt_buf(bytes->data, key);
  out->value = holt_buf(bytes->data + key, value);
  return true;
}

#endif /* HOLT_LEGACY_CHANGE_H */
