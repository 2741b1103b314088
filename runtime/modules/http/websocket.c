/* websocket.c - the server's side of a WebSocket as bytes, by wslay.
 *
 * wslay joins fragments, checks masks and UTF-8, and answers pings, closes and broken rules by itself. */
#include <wslay/wslay.h>

#include "base/buf.h"
#include "http/http.h"

#define FRAMER "holt.http.framer"

struct framer {
  wslay_event_context_ptr context; /* NULL once closed */
  struct holt_reader in;           /* borrowed within l_feed */
  struct holt_writer messages;     /* each: opcode u8, length u64, bytes */
  struct holt_writer out;
  unsigned code_bytes_left; /* of the code of a close frame that is arriving */
  uint16_t code;
};

static ssize_t on_read(wslay_event_context_ptr context, uint8_t *into, size_t len, int flags, void *arg) {
  struct framer *f = arg;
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
  holt_write_bytes(&((struct framer *)arg)->out, data, len);
  return (ssize_t)len;
}

static void on_frame(wslay_event_context_ptr context, const struct wslay_event_on_frame_recv_start_arg *frame,
                     void *arg) {
  (void)context;
  ((struct framer *)arg)->code_bytes_left = frame->opcode == WSLAY_CONNECTION_CLOSE ? 2 : 0;
}

/* wslay takes the codes that were registered after RFC 6455 for a broken rule. The first close in its queue
 * counts, so this confirms them before it does. */
static void on_chunk(wslay_event_context_ptr context, const struct wslay_event_on_frame_recv_chunk_arg *chunk,
                     void *arg) {
  enum { SERVICE_RESTART = 1012, BAD_GATEWAY = 1014 };
  struct framer *f = arg;
  for (size_t i = 0; i < chunk->data_length && f->code_bytes_left > 0; i++) {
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
  luaL_argcheck(L, f->context != NULL, 1, "it is closed");
  return f;
}

static void empty(struct holt_writer *buffer) {
  if (buffer->cap > HOLT_HTTP_KEPT_BYTES) holt_writer_free(buffer);
  buffer->len = 0;
}

static int push_output(lua_State *L, struct framer *f) {
  if (wslay_event_send(f->context) != 0) return luaL_error(L, "not enough memory for a WebSocket frame");
  lua_pushlstring(L, (const char *)f->out.data, f->out.len);
  empty(&f->out);
  return 1;
}

/* framer:feed(bytes) -> bytes to send, { message, is_binary, … }, the code of the close or nothing */
static int l_feed(lua_State *L) {
  struct framer *f = check_framer(L);
  size_t len;
  const char *bytes = luaL_checklstring(L, 2, &len);
  f->in = holt_reader(holt_buf(bytes, len));
  while (holt_reader_left(&f->in) > 0 && wslay_event_want_read(f->context))
    if (wslay_event_recv(f->context) != 0) wslay_event_shutdown_read(f->context);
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
  if (wslay_event_want_read(f->context)) return 2;
  lua_pushinteger(L, wslay_event_get_status_code_sent(f->context));
  return 3;
}

/* framer:frame("text" | "binary" | "ping" | "close", bytes, code) -> bytes to send; none after a close */
static int l_frame(lua_State *L) {
  static const char *const kinds[] = {"text", "binary", "ping", "close", NULL};
  static const uint8_t opcodes[] = {WSLAY_TEXT_FRAME, WSLAY_BINARY_FRAME, WSLAY_PING, WSLAY_CONNECTION_CLOSE};
  struct framer *f = check_framer(L);
  struct wslay_event_msg message = {.opcode = opcodes[luaL_checkoption(L, 2, NULL, kinds)]};
  message.msg = (const uint8_t *)luaL_checklstring(L, 3, &message.msg_length);
  int rc = message.opcode == WSLAY_CONNECTION_CLOSE
               ? wslay_event_queue_close(f->context, (uint16_t)luaL_checkinteger(L, 4), message.msg,
                                         message.msg_length)
               : wslay_event_queue_msg(f->context, &message);
  if (rc != 0 && rc != WSLAY_ERR_NO_MORE_MSG) return luaL_error(L, "wslay refuses the frame (%d)", rc);
  return push_output(L, f);
}

static int l_close(lua_State *L) {
  struct framer *f = luaL_checkudata(L, 1, FRAMER);
  if (f->context != NULL) wslay_event_context_free(f->context);
  f->context = NULL;
  holt_writer_free(&f->messages);
  holt_writer_free(&f->out);
  return 0;
}

/* framer(max_message_bytes) */
static int l_framer(lua_State *L) {
  static const struct wslay_event_callbacks callbacks = {.recv_callback = on_read,
                                                         .send_callback = on_write,
                                                         .on_frame_recv_start_callback = on_frame,
                                                         .on_frame_recv_chunk_callback = on_chunk,
                                                         .on_msg_recv_callback = on_message};
  uint64_t most = (uint64_t)luaL_checkinteger(L, 1);
  struct framer *f = lua_newuserdatauv(L, sizeof *f, 0);
  *f = (struct framer){0};
  if (wslay_event_context_server_init(&f->context, &callbacks, f) != 0)
    return luaL_error(L, "not enough memory for a WebSocket");
  luaL_setmetatable(L, FRAMER);
  wslay_event_config_set_max_recv_msg_length(f->context, most);
  return 1;
}

void holt__http_websockets(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"feed", l_feed}, {"frame", l_frame}, {"__gc", l_close}, {"__close", l_close}, {NULL, NULL}};
  holt__http_type(L, FRAMER, methods);
  lua_pushcfunction(L, l_framer);
  lua_setfield(L, -2, "framer");
}
