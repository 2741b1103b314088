#include "http/frames.h"

#include "base/rand.h"

static ssize_t on_read(wslay_event_context_ptr context, uint8_t *into, size_t len, int flags, void *arg) {
  struct holt__frames *f = arg;
  (void)flags;
  if (len > holt_reader_left(&f->in)) len = holt_reader_left(&f->in);
  if (len == 0) {
    wslay_event_set_error(context, WSLAY_ERR_WOULDBLOCK);
    return -1;
  }
  memcpy(into, holt_read_bytes(&f->in, len).data, len);
  return (ssize_t)len;
}

static ssize_t on_write(wslay_event_context_ptr context, const uint8_t *data, size_t len, int flags,
                        void *arg) {
  (void)context, (void)flags;
  holt_write_bytes(((struct holt__frames *)arg)->out, data, len);
  return (ssize_t)len;
}

static int on_mask(wslay_event_context_ptr context, uint8_t *into, size_t len, void *arg) {
  struct holt__frames *f = arg;
  (void)context;
  f->random = holt_hash_u64(f->random + 1);
  for (size_t i = 0; i < len; i++) into[i] = (uint8_t)(f->random >> 8 * (i % 8));
  return 0;
}

bool holt__frames_init(struct holt__frames *f, bool is_client, struct wslay_event_callbacks callbacks) {
  callbacks.recv_callback = on_read;
  callbacks.send_callback = on_write;
  callbacks.genmask_callback = on_mask;
  wslay_event_context_ptr context;
  int rc = is_client ? wslay_event_context_client_init(&context, &callbacks, f)
                     : wslay_event_context_server_init(&context, &callbacks, f);
  if (rc == 0) f->context = context;
  return rc == 0;
}

void holt__frames_feed(struct holt__frames *f, struct holt_buf bytes) {
  f->in = holt_reader(bytes);
  while (holt_reader_left(&f->in) > 0 && wslay_event_want_read(f->context))
    if (wslay_event_recv(f->context) != 0) wslay_event_shutdown_read(f->context);
}

bool holt__frames_flush(struct holt__frames *f, struct holt_writer *out) {
  f->out = out;
  return wslay_event_send(f->context) == 0;
}
