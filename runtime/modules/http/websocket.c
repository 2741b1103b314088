/* websocket.c - the messages of a script's WebSocket as bytes, by wslay.
 *
 * wslay joins fragments, checks masks and UTF-8, and answers pings, closes and broken rules by itself. */
#include "http/frames.h"

#define FRAMER       "holt.http.framer"
#define REASON_BYTES 123 /* A close frame has at most 125 bytes, two of which are its code. */

struct framer {
  struct holt__frames frames;  /* It comes first, for wslay's callbacks. Its context is NULL once closed. */
  struct holt_writer messages; /* each: opcode u8, length u64, bytes */
  struct holt_writer out;
  unsigned code_bytes_left; /* of the code of a close frame that is arriving */
  uint16_t code;
  bool is_closing; /* The frame that is arriving is a close. */
  size_t reason_len;
  char reason[REASON_BYTES];
};

static void on_frame(wslay_event_context_ptr context, const struct wslay_event_on_frame_recv_start_arg *frame,
                     void *arg) {
  struct framer *f = arg;
  (void)context;
  f->is_closing = frame->opcode == WSLAY_CONNECTION_CLOSE;
  f->code_bytes_left = 2;
}

/* wslay takes the codes that were registered after RFC 6455 for a broken rule. The first close in its queue
 * counts, so this confirms them before it does. */
static void on_chunk(wslay_event_context_ptr context, const struct wslay_event_on_frame_recv_chunk_arg *chunk,
                     void *arg) {
  enum { SERVICE_RESTART = 1012, BAD_GATEWAY = 1014 };
  struct framer *f = arg;
  for (size_t i = 0; i < chunk->data_length && f->is_closing; i++) {
    if (f->code_bytes_left == 0) {
      if (f->reason_len < REASON_BYTES) f->reason[f->reason_len++] = (char)chunk->data[i];
      continue;
    }
    f->code = (uint16_t)(f->code << 8 | chunk->data[i]);
    if (--f->code_bytes_left == 0 && f->code >= SERVICE_RESTART && f->code <= BAD_GATEWAY)
      (void)wslay_event_queue_close(context, f->code, NULL, 0); /* fails if this side has closed first */
  }
}

static void on_message(wslay_event_context_ptr context, const struct wslay_event_on_msg_recv_arg *message,
                       void *arg) {
  struct framer *f = arg;
  (void)context;
  if (wslay_is_ctrl_frame(message->opcode)) return;
  holt_write_u8(&f->messages, message->opcode);
  holt_write_u64(&f->messages, message->msg_length);
  holt_write_bytes(&f->messages, message->msg, message->msg_length);
}

static struct framer *check_framer(lua_State *L) {
  struct framer *f = luaL_checkudata(L, 1, FRAMER);
  luaL_argcheck(L, f->frames.context != NULL, 1, "the WebSocket is closed");
  return f;
}

static void empty(struct holt_writer *buffer) {
  if (buffer->cap > HOLT_HTTP_KEPT_BYTES) holt_writer_free(buffer);
  buffer->len = 0;
}

static int push_output(lua_State *L, struct framer *f) {
  if (!holt__frames_flush(&f->frames, &f->out))
    return luaL_error(L, "not enough memory for a WebSocket frame");
  lua_pushlstring(L, (const char *)f->out.data, f->out.len);
  empty(&f->out);
  return 1;
}

/* framer:feed(bytes) -> bytes to send, { message, is_binary, … }; after a close also its code, and
 * the reason if the other side has given one */
static int l_feed(lua_State *L) {
  struct framer *f = check_framer(L);
  size_t len;
  const char *bytes = luaL_checklstring(L, 2, &len);
  holt__frames_feed(&f->frames, holt_buf(bytes, len));
  push_output(L, f);
  lua_newtable(L);
  struct holt_reader messages = holt_reader(holt_buf(f->messages.data, f->messages.len));
  for (lua_Integer i = 1; holt_reader_left(&messages) > 0; i += 2) {
    lua_pushboolean(L, holt_read_u8(&messages) == WSLAY_BINARY_FRAME);
    struct holt_buf message = holt_read_bytes(&messages, holt_read_u64(&messages));
    lua_pushlstring(L, (const char *)message.data, message.len);
    lua_rawseti(L, -3, i);
    lua_rawseti(L, -2, i + 1);
  }
  empty(&f->messages);
  if (wslay_event_want_read(f->frames.context)) return 2;
  uint16_t code = wslay_event_get_status_code_sent(f->frames.context);
  lua_pushinteger(L, code);
  if (f->reason_len == 0 || code != f->code) return 3;
  lua_pushlstring(L, f->reason, f->reason_len);
  return 4;
}

/* framer:frame("text" | "binary" | "ping" | "close", bytes, code) -> bytes to send; none after a close */
static int l_frame(lua_State *L) {
  static const char *const kinds[] = {"text", "binary", "ping", "close", NULL};
  static const uint8_t opcodes[] = {WSLAY_TEXT_FRAME, WSLAY_BINARY_FRAME, WSLAY_PING, WSLAY_CONNECTION_CLOSE};
  struct framer *f = check_framer(L);
  struct wslay_event_msg message = {.opcode = opcodes[luaL_checkoption(L, 2, NULL, kinds)]};
  message.msg = (const uint8_t *)luaL_checklstring(L, 3, &message.msg_length);
  int rc = message.opcode == WSLAY_CONNECTION_CLOSE
               ? wslay_event_queue_close(f->frames.context, (uint16_t)luaL_checkinteger(L, 4), message.msg,
                                         message.msg_length)
               : wslay_event_queue_msg(f->frames.context, &message);
  if (rc != 0 && rc != WSLAY_ERR_NO_MORE_MSG)
    return luaL_error(L, "the WebSocket library (wslay) rejected the frame (%d)", rc);
  return push_output(L, f);
}

static int l_close(lua_State *L) {
  struct framer *f = luaL_checkudata(L, 1, FRAMER);
  if (f->frames.context != NULL) wslay_event_context_free(f->frames.context);
  f->frames.context = NULL;
  holt_writer_free(&f->messages);
  holt_writer_free(&f->out);
  return 0;
}

/* framer:stir(integer): the masks of a client's next frames depend on these random bits */
static int l_stir(lua_State *L) {
  check_framer(L)->frames.random ^= (uint64_t)luaL_checkinteger(L, 2);
  return 0;
}

/* framer(max_message_bytes, is_client?) */
static int l_framer(lua_State *L) {
  struct wslay_event_callbacks callbacks = {.on_frame_recv_start_callback = on_frame,
                                            .on_frame_recv_chunk_callback = on_chunk,
                                            .on_msg_recv_callback = on_message};
  uint64_t most = (uint64_t)luaL_checkinteger(L, 1);
  bool is_client = lua_toboolean(L, 2);
  struct framer *f = lua_newuserdatauv(L, sizeof *f, 0);
  *f = (struct framer){0};
  if (!holt__frames_init(&f->frames, is_client, callbacks))
    return luaL_error(L, "not enough memory for a WebSocket");
  luaL_setmetatable(L, FRAMER);
  wslay_event_config_set_max_recv_msg_length(f->frames.context, most);
  return 1;
}

void holt__http_websockets(lua_State *L) {
  static const luaL_Reg methods[] = {{"feed", l_feed},  {"frame", l_frame},   {"stir", l_stir},
                                     {"__gc", l_close}, {"__close", l_close}, {NULL, NULL}};
  holt__http_type(L, FRAMER, methods);
  lua_pushcfunction(L, l_framer);
  lua_setfield(L, -2, "framer");
}
