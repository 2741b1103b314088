/* buf.h - bytes: a view, a growing writer, a bounded reader. Numbers are little-endian. */
#ifndef HOLT_BASE_BUF_H
#define HOLT_BASE_BUF_H

#include <endian.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* A view of bytes owned by somebody else. */
struct holt_buf {
  const uint8_t *data;
  size_t len;
};

static inline struct holt_buf holt_buf(const void *data, size_t len) {
  return (struct holt_buf){.data = data, .len = len};
}
static inline struct holt_buf holt_buf_text(const char *text) {
  return holt_buf(text, strlen(text));
}
static inline bool holt_buf_is_equal(struct holt_buf a, struct holt_buf b) {
  return a.len == b.len && (a.len == 0 || memcmp(a.data, b.data, a.len) == 0);
}
/* As memcmp; a prefix comes before the longer bytes. */
static inline int holt_buf_compare(struct holt_buf a, struct holt_buf b) {
  size_t len = a.len < b.len ? a.len : b.len;
  int order = len > 0 ? memcmp(a.data, b.data, len) : 0;
  return order != 0 ? order : (a.len > b.len) - (a.len < b.len);
}

static inline void holt_put_u16(uint8_t *at, uint16_t v) {
  at[0] = (uint8_t)v;
  at[1] = (uint8_t)(v >> 8);
}
static inline void holt_put_u32(uint8_t *at, uint32_t v) {
  v = htole32(v);
  memcpy(at, &v, sizeof v);
}
static inline void holt_put_u64(uint8_t *at, uint64_t v) {
  v = htole64(v);
  memcpy(at, &v, sizeof v);
}
static inline uint16_t holt_get_u16(const uint8_t *at) {
  return (uint16_t)(at[0] | at[1] << 8);
}
static inline uint32_t holt_get_u32(const uint8_t *at) {
  return (uint32_t)at[0] | (uint32_t)at[1] << 8 | (uint32_t)at[2] << 16 | (uint32_t)at[3] << 24;
}
static inline uint64_t holt_get_u64(const uint8_t *at) {
  return (uint64_t)holt_get_u32(at) | (uint64_t)holt_get_u32(at + 4) << 32;
}

/* memcpy for what is mostly short: two pieces that may overlap, without a call up to 16 bytes. */
static inline void holt_copy_short(void *to, const void *from, size_t len) {
  char *out = (char *)to;
  const char *in = (const char *)from;
  if (len > 16) {
    memcpy(out, in, len);
  } else if (len >= 8) {
    uint64_t head, tail;
    memcpy(&head, in, 8);
    memcpy(&tail, in + len - 8, 8);
    memcpy(out, &head, 8);
    memcpy(out + len - 8, &tail, 8);
  } else if (len >= 4) {
    uint32_t head, tail;
    memcpy(&head, in, 4);
    memcpy(&tail, in + len - 4, 4);
    memcpy(out, &head, 4);
    memcpy(out + len - 4, &tail, 4);
  } else if (len > 0) {
    char first = in[0], middle = in[len / 2], last = in[len - 1];
    out[0] = first;
    out[len / 2] = middle;
    out[len - 1] = last;
  }
}

/* A buffer that grows. Zero-initialised is empty; free with holt_writer_free.
 * Memory running out ends the process: bound what a peer can make you write. */
struct holt_writer {
  uint8_t *data;
  size_t len;
  size_t cap;
};

enum { HOLT_COPY_STEP_BYTES = 2048 };
void holt_copy_large(void *to, const void *from, size_t len);
/* As memcpy, for bytes that may be large. It avoids a slow case of some processors. */
static inline void holt_copy(void *to, const void *from, size_t len) {
  if (len > HOLT_COPY_STEP_BYTES)
    holt_copy_large(to, from, len);
  else
    memcpy(to, from, len);
}

void holt_writer_free(struct holt_writer *w);
/* Allocate room for `len` more bytes, which do not fit yet. */
void holt_writer_enlarge(struct holt_writer *w, size_t len);
/* Make room for `len` more bytes and return where they go; w->len is moved behind them. */
static inline uint8_t *holt_writer_grow(struct holt_writer *w, size_t len) {
  if (w->cap - w->len < len) holt_writer_enlarge(w, len);
  w->len += len;
  return w->data + (w->len - len);
}
static inline void holt_write_bytes(struct holt_writer *w, const void *data, size_t len) {
  if (len > 0) holt_copy(holt_writer_grow(w, len), data, len);
}
static inline void holt_write_u8(struct holt_writer *w, uint8_t v) {
  *holt_writer_grow(w, 1) = v;
}
static inline void holt_write_u16(struct holt_writer *w, uint16_t v) {
  holt_put_u16(holt_writer_grow(w, 2), v);
}
static inline void holt_write_u32(struct holt_writer *w, uint32_t v) {
  holt_put_u32(holt_writer_grow(w, 4), v);
}
static inline void holt_write_u64(struct holt_writer *w, uint64_t v) {
  holt_put_u64(holt_writer_grow(w, 8), v);
}
/* A text of at most 255 bytes (longer is cut): length in one byte, then the bytes. */
void holt_write_text8(struct holt_writer *w, const char *text);
/* Bytes with their length as a u32 in front. */
static inline void holt_write_sized(struct holt_writer *w, struct holt_buf bytes) {
  holt_write_u32(w, (uint32_t)bytes.len);
  if (bytes.len > 0) holt_write_bytes(w, bytes.data, bytes.len);
}

/* A reader that never passes its end: after the first read too far `failed` stays true
 * and every further read gives zero. Look at `failed` once, at the end. */
struct holt_reader {
  const uint8_t *at;
  const uint8_t *end;
  bool failed;
};

static inline struct holt_reader holt_reader(struct holt_buf bytes) {
  return (struct holt_reader){
      .at = bytes.data, .end = bytes.len > 0 ? bytes.data + bytes.len : bytes.data, .failed = false};
}
static inline size_t holt_reader_left(const struct holt_reader *r) {
  return (size_t)(r->end - r->at);
}
/* Whether `len` more bytes are there; the reader fails for good when they are not. */
static inline bool holt_reader_expect(struct holt_reader *r, size_t len) {
  if (!r->failed && holt_reader_left(r) >= len) return true;
  r->failed = true;
  return false;
}
static inline uint8_t holt_read_u8(struct holt_reader *r) {
  return holt_reader_expect(r, 1) ? *r->at++ : 0;
}
static inline uint16_t holt_read_u16(struct holt_reader *r) {
  if (!holt_reader_expect(r, 2)) return 0;
  r->at += 2;
  return holt_get_u16(r->at - 2);
}
static inline uint32_t holt_read_u32(struct holt_reader *r) {
  if (!holt_reader_expect(r, 4)) return 0;
  r->at += 4;
  return holt_get_u32(r->at - 4);
}
static inline uint64_t holt_read_u64(struct holt_reader *r) {
  if (!holt_reader_expect(r, 8)) return 0;
  r->at += 8;
  return holt_get_u64(r->at - 8);
}
/* The next `len` bytes, borrowed from the reader's source; empty when there are fewer. */
static inline struct holt_buf holt_read_bytes(struct holt_reader *r, size_t len) {
  if (!holt_reader_expect(r, len)) return holt_buf(NULL, 0);
  r->at += len;
  return holt_buf(r->at - len, len);
}
/* The same for bytes written by holt_write_sized. */
static inline struct holt_buf holt_read_sized(struct holt_reader *r) {
  return holt_read_bytes(r, holt_read_u32(r));
}
/* A text written by holt_write_text8, copied and NUL-terminated; one with a NUL inside fails. */
void holt_read_text8(struct holt_reader *r, char out[256]);

#endif /* HOLT_BASE_BUF_H */
