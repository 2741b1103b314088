/* field.h - the field of a trace context, for the files of this folder: its length (4), then its bytes. */
#ifndef HOLT_WIRE_FIELD_H
#define HOLT_WIRE_FIELD_H

#include "base/buf.h"

/* An empty context has no field. */
static inline size_t holt__context_size(struct holt_buf context) {
  return context.len == 0 ? 0 : 4 + context.len;
}

/* Returns the end of the field. */
static inline uint8_t *holt__context_write(uint8_t *at, struct holt_buf context) {
  holt_put_u32(at, (uint32_t)context.len);
  memcpy(at + 4, context.data, context.len);
  return at + 4 + context.len;
}

/* Take the field from the front of `payload`. False: it is empty, or longer than the message. */
static inline bool holt__context_read(struct holt_buf *payload, struct holt_buf *context) {
  struct holt_reader in = holt_reader(*payload);
  size_t len = holt_read_u32(&in);
  *context = holt_read_bytes(&in, len);
  if (in.failed || len == 0) return false;
  *payload = holt_buf(context->data + len, holt_reader_left(&in));
  return true;
}

#endif /* HOLT_WIRE_FIELD_H */
