/* stream_websocket.c - a stream leaves Lua after the handshake of a WebSocket, to carry a link.
 *
 * Its Lua object is closed from then on. The context of its TLS lives as long as the link's stream. */
#include "net/transport/websocket.h"
#include "scripting/binding/outside/stream_impl.h"

static void release_context(void *context) {
  holt__tls_context_release(context);
}

int holt__stream_to_websocket(lua_State *L, int index, bool is_client, struct holt_stream **out,
                              struct holt_err *err) {
  struct holt__lua_stream *s = holt__stream_check_at(L, index);
  const struct holt_framing *framing = luaL_checkudata(L, index + 1, HOLT_FRAMING);
  if (s->stream == NULL || s->end != 0 || s->is_shut)
    return holt_err_set(err, HOLT_ERESET, "the connection was closed after the handshake of the WebSocket");
  if (s->is_choked) return holt_err_code(err, HOLT_EBUSY);

  struct holt__tls_context *context = s->tls != NULL ? s->tls : s->listener_tls;
  if (context != NULL) context->references++;
  struct holt_websocket_config config = {
      .framing = framing, .is_client = is_client, .on_free = release_context, .arg = context};
  if (s->start < s->in.len) config.early = holt_buf(s->in.data + s->start, s->in.len - s->start);
  struct holt_stream *inner = holt__stream_detach(s, HOLT_ECLOSED);
  holt_stream_hold(inner, false);
  holt_stream_ref(inner, true);
  *out = holt_websocket_new(holt_script_env(holt_script_of(L)), inner, &config);
  return 0;
}
