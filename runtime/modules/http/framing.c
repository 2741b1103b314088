/* framing.c - the frames of a WebSocket that carries a link, by wslay: see base/framing.h. */
#include "base/framing.h"

#include <stdlib.h>

#include "base/err.h"
#include "http/frames.h"

struct holt_framer {
  struct holt__frames frames;  /* It comes first, since wslay's callbacks get its address. */
  struct holt_writer *payload; /* borrowed within decode */
  bool is_data;                /* The frame that is arriving is no control frame. */
  bool has_text;
};

static void on_frame(wslay_event_context_ptr context, const struct wslay_event_on_frame_recv_start_arg *frame,
                     void *arg) {
  struct holt_framer *f = arg;
  f->is_data = !wslay_is_ctrl_frame(frame->opcode);
  if (frame->opcode != WSLAY_TEXT_FRAME) return;
  f->has_text = true;
  (void)wslay_event_queue_close(context, WSLAY_CODE_UNSUPPORTED_DATA, NULL, 0); /* fails after a close */
}

static void on_chunk(wslay_event_context_ptr context, const struct wslay_event_on_frame_recv_chunk_arg *chunk,
                     void *arg) {
  struct holt_framer *f = arg;
  (void)context;
  if (f->is_data && !f->has_text) holt_write_bytes(f->payload, chunk->data, chunk->data_length);
}

static struct holt_framer *framer_open(bool is_client) {
  struct wslay_event_callbacks callbacks = {.on_frame_recv_start_callback = on_frame,
                                            .on_frame_recv_chunk_callback = on_chunk};
  struct holt_framer *f = calloc(1, sizeof *f);
  if (f == NULL || !holt__frames_init(&f->frames, is_client, callbacks)) {
    free(f);
    return NULL;
  }
  wslay_event_config_set_no_buffering(f->frames.context, 1);
  return f;
}

static void framer_free(struct holt_framer *f) {
  wslay_event_context_free(f->frames.context);
  free(f);
}

static int decode(struct holt_framer *f, struct holt_buf bytes, struct holt_writer *payload,
                  struct holt_writer *replies) {
  f->payload = payload;
  holt__frames_feed(&f->frames, bytes);
  if (!holt__frames_flush(&f->frames, replies) || f->has_text) return HOLT_EPROTOCOL;
  if (wslay_event_get_close_received(f->frames.context)) return HOLT_EEOF;
  return wslay_event_want_read(f->frames.context) ? 0 : HOLT_EPROTOCOL;
}

static int encode(struct holt_framer *f, enum holt_framing_kind kind, struct holt_buf payload,
                  uint64_t random, struct holt_writer *out) {
  struct wslay_event_msg message = {.opcode = kind == HOLT_FRAMING_PONG ? WSLAY_PONG : WSLAY_BINARY_FRAME,
                                    .msg = payload.data,
                                    .msg_length = payload.len};
  f->frames.random ^= random;
  int rc = kind == HOLT_FRAMING_CLOSE
               ? wslay_event_queue_close(f->frames.context, WSLAY_CODE_NORMAL_CLOSURE, NULL, 0)
               : wslay_event_queue_msg(f->frames.context, &message);
  if (rc != 0 && rc != WSLAY_ERR_NO_MORE_MSG) return HOLT_ENOMEM;
  return holt__frames_flush(&f->frames, out) ? 0 : HOLT_ENOMEM;
}

void holt__http_framing(lua_State *L) {
  struct holt_framing *framing = lua_newuserdatauv(L, sizeof *framing, 0);
  *framing =
      (struct holt_framing){.open = framer_open, .free = framer_free, .decode = decode, .encode = encode};
  luaL_newmetatable(L, HOLT_FRAMING);
  lua_setmetatable(L, -2);
  lua_setfield(L, -2, "framing");
}
