/* compat.c - see compat.h. The build defines HAS_f if the header of libnats declares the function f. */
#include "nats/compat.h"

#include <stdlib.h>

void holt__nats_finish_close(natsSock socket) {
#ifdef HAS_natsConnection_ProcessCloseEvent
  natsConnection_ProcessCloseEvent(&socket);
#else
  (void)socket;     /* libnats has closed it. */
#endif
}

void holt__nats_finish_detach(natsConnection *connection) {
#ifdef HAS_natsConnection_ProcessDetachedEvent
  natsConnection_ProcessDetachedEvent(connection);
#else
  (void)connection; /* libnats holds no reference for the adapter. */
#endif
}

/* Queues a call of the error handler. libnats exports it, and declares it in no installed header.
 * Every version needs it: no public call tells whether the handler has seen the refusals before a PONG. */
void natsAsyncCb_PostErrHandler(natsConnection *connection, natsSubscription *subscription, natsStatus status,
                                char *text);

void holt__nats_post_barrier(natsConnection *connection) {
  natsAsyncCb_PostErrHandler(connection, NULL, NATS_OK, NULL);
}

#if NATS_VERSION_NUMBER >= 0x030b00

/* libnats joins a line without a colon to the next name. */
static const char *last_line(const char *name) {
  const char *end = strrchr(name, '\n');
  return end != NULL ? end + 1 : name;
}

/* Headers that libnats cannot read are left out. */
void holt__nats_write_headers(struct holt_writer *out, natsMsg *message) {
  const char **names = NULL;
  int name_count = 0;
  if (natsMsgHeader_Keys(message, &names, &name_count) != NATS_OK) return;
  for (int i = 0; i < name_count; i++) {
    const char **values = NULL;
    int count = 0;
    if (natsMsgHeader_Values(message, names[i], &values, &count) != NATS_OK) continue;
    for (int j = 0; j < count; j++) {
      holt__nats_write_string(out, last_line(names[i]));
      holt__nats_write_string(out, values[j]);
    }
    free((void *)values);
  }
  free((void *)names);
}

#else

/* libnats takes the line after an empty value for that value, or loses all headers, and has no call for their
 * bytes. These lie between the subjects and the body. Empty if the message has none. */
static struct holt_buf header_block(const natsMsg *message) {
  const char *reply = natsMsg_GetReply(message), *body = natsMsg_GetData(message);
  const char *before = reply != NULL ? reply : natsMsg_GetSubject(message);
  const char *start = before + strlen(before) + 1;
  return holt_buf(start, body > start ? (size_t)(body - start) : 0);
}

/* Of a message without a body, libnats has put NULs in place of colons and line ends. */
static struct holt_buf trim(const uint8_t *from, const uint8_t *to) {
  while (from < to && *from <= ' ') from++;
  while (from < to && to[-1] <= ' ') to--;
  return holt_buf(from, (size_t)(to - from));
}

/* "NATS/1.0 404 No Messages" */
static void write_status(struct holt_writer *out, const uint8_t *at, const uint8_t *end) {
  enum { VERSION_BYTES = 8, CODE_BYTES = 3 };
  if (end - at < VERSION_BYTES || memcmp(at, "NATS/1.0", VERSION_BYTES) != 0) return;
  struct holt_buf status = trim(at + VERSION_BYTES, end);
  if (status.len < CODE_BYTES) return;
  holt__nats_write_string(out, "Status");
  holt__nats_write_text(out, holt_buf(status.data, CODE_BYTES));
  struct holt_buf description = trim(status.data + CODE_BYTES, end);
  if (description.len == 0) return;
  holt__nats_write_string(out, "Description");
  holt__nats_write_text(out, description);
}

/* Lengthen the last text of `out`, which begins at `place`. */
static void unfold(struct holt_writer *out, size_t place, struct holt_buf more) {
  if (more.len == 0) return;
  out->data[out->len - 1] = ' ';
  holt_write_bytes(out, more.data, more.len);
  holt_put_u32(out->data + place, (uint32_t)(out->len - place - 4));
  *holt_writer_grow(out, 1) = 0;
}

/* A line without a colon is left out. */
static void write_block(struct holt_writer *out, struct holt_buf block) {
  size_t value_place = 0;
  for (const uint8_t *at = block.data, *end;
       (end = memchr(at, '\n', block.len - (size_t)(at - block.data))) != NULL; at = end + 1) {
    const uint8_t *colon = at;
    while (colon < end && *colon != ':' && *colon != 0) colon++;
    if (at == block.data) {
      write_status(out, at, end);
    } else if (*at == ' ' || *at == '\t') {
      if (value_place > 0) unfold(out, value_place, trim(at, end));
    } else if (colon > at && colon < end) {
      holt__nats_write_text(out, holt_buf(at, (size_t)(colon - at)));
      value_place = out->len;
      holt__nats_write_text(out, trim(colon + 1, end));
    }
  }
}

void holt__nats_write_headers(struct holt_writer *out, natsMsg *message) {
  write_block(out, header_block(message));
}

#endif
