/* records.h - what the loop and the thread of a session hand each other: runs of records, as bytes.
 *
 * A record is its length (u32), its type (u8) and its fields. Numbers are u32; a text is its length, its
 * bytes and a NUL. A message is: subject, reply subject (or ""), body, and then a name and a value for each
 * header, to the end of the record. */
#ifndef HOLT_NATS_RECORDS_H
#define HOLT_NATS_RECORDS_H

#include "base/buf.h"

enum holt__nats_record {
  /* to the session */
  HOLT__NATS_PUBLISH,     /* message */
  HOLT__NATS_SUBSCRIBE,   /* number, subject, queue group or "" */
  HOLT__NATS_DRAIN,       /* number: the server sends no more; what it has sent still arrives */
  HOLT__NATS_UNSUBSCRIBE, /* number */
  HOLT__NATS_PING,        /* one at a time */
  /* from the session */
  HOLT__NATS_UP,      /* the server's largest message, in bytes */
  HOLT__NATS_MESSAGE, /* number of the subscription, or 0 for the inbox; message */
  HOLT__NATS_PONG,    /* the server has all that came before the PING, and its refusals are told */
  HOLT__NATS_REFUSED, /* error code, text, which PUBLISH of the session or 0: the session goes on */
  HOLT__NATS_DOWN,    /* error code, text, 0: the session has ended */
};

/* Returns the place that holt__nats_end needs. */
static inline size_t holt__nats_begin(struct holt_writer *w, enum holt__nats_record type) {
  holt_writer_grow(w, 5)[4] = (uint8_t)type;
  return w->len - 1;
}

static inline void holt__nats_end(struct holt_writer *w, size_t place) {
  holt_put_u32(w->data + place - 4, (uint32_t)(w->len - place));
}

static inline void holt__nats_write_text(struct holt_writer *w, struct holt_buf text) {
  uint8_t *at = holt_writer_grow(w, 4 + text.len + 1);
  holt_put_u32(at, (uint32_t)text.len);
  if (text.len > 0) memcpy(at + 4, text.data, text.len);
  at[4 + text.len] = 0;
}

static inline void holt__nats_write_string(struct holt_writer *out, const char *text) {
  holt__nats_write_text(out, holt_buf_text(text != NULL ? text : ""));
}

/* Both ends are ours, so reading checks no bounds. Each of these moves `*at` behind what it has read. */
static inline uint32_t holt__nats_read_number(const uint8_t **at) {
  *at += 4;
  return holt_get_u32(*at - 4);
}

/* Borrowed from the record. */
static inline const char *holt__nats_read_text(const uint8_t **at, size_t *len) {
  size_t size = holt__nats_read_number(at);
  const char *text = (const char *)*at;
  *at += size + 1;
  if (len != NULL) *len = size;
  return text;
}

#endif /* HOLT_NATS_RECORDS_H */
