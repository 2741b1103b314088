/* stream_tls.c - TLS that begins on an open stream.
 *
 * - start_tls puts a TLS stream between Lua and the socket. The stream is choked until the handshake is
 *   finished, so flush waits for that.
 * - Bytes that are unread at that moment go to TLS, never to the script: plain text that was slipped in
 *   behind STARTTLS fails the handshake. */
#include "net/access/identity.h"
#include "net/transport/tls.h"
#include "scripting/binding/outside/stream_impl.h"

/* stream:start_tls(context, name?) -> true | nil, err: as the client of `name`, or as the server */
static int l_start_tls(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  struct holt__tls_context *context = holt__check_tls_context(L, 2);
  size_t len;
  const char *name = luaL_optlstring(L, 3, NULL, &len);
  luaL_argcheck(L, context != NULL, 2, "the TLS context has been garbage-collected");
  /* OpenSSL checks no name at all for an empty one, and accepts every subdomain behind a leading dot. */
  luaL_argcheck(L, name == NULL || (len > 0 && len == strlen(name) && name[0] != '.'), 3, "not a host name");
  if (s->end != 0) return holt__stream_fail(L, s, 0);
  if (s->tls != NULL || s->is_shut) return holt_lua_fail_code(L, HOLT_EINVAL);
  if (s->is_choked) return holt_lua_fail_code(L, HOLT_EBUSY);

  struct holt_stream *inner = s->stream;
  struct holt_writer early = s->in;
  size_t start = s->start;
  s->in = (struct holt_writer){0};
  s->start = s->scanned = s->searched = 0;
  s->is_choked = true;
  s->tls = context;
  context->references++;
  holt_stream_hold(inner, false);
  holt_stream_ref(inner, true);
  holt__stream_attach(s, holt_transport_tls_start(context->transport, inner, name));
  if (start < early.len) inner->on_data(inner->arg, early.data + start, early.len - start);
  holt_writer_free(&early);
  lua_pushboolean(L, 1);
  return 1;
}

/* stream:tls() -> the version, and the names of the other side's verified certificate; nothing without TLS */
static int l_tls(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  if (s->tls == NULL || s->stream == NULL) return 0;
  lua_pushstring(L, holt_transport_tls_version(s->stream));
  lua_newtable(L);
  lua_Integer count = 0;
  const char *name = s->stream->identity != NULL ? s->stream->identity->names : "";
  for (; *name != '\0'; name += strlen(name) + 1) {
    lua_pushstring(L, name);
    lua_rawseti(L, -2, ++count);
  }
  return 2;
}

void holt__binding_stream_tls(lua_State *L) {
  static const luaL_Reg methods[] = {{"start_tls", l_start_tls}, {"tls", l_tls}, {NULL, NULL}};
  holt__stream_add_methods(L, methods);
}
