/* stream_tls.c - TLS that begins on an open stream, and the contexts that hold its keys and authorities.
 *
 * - start_tls puts a TLS stream between Lua and the socket. The stream is choked until the handshake is
 *   finished, so flush waits for that.
 * - Bytes that are unread at that moment go to TLS, never to the script: plain text that was slipped in
 *   behind STARTTLS fails the handshake. */
#include <stdlib.h>

#include "access/identity.h"
#include "base/mem.h"
#include "binding/outside/stream_impl.h"
#include "transport/tls.h"

#define CONTEXT "holt.tls_context"

/* Counted, because Lua may finalise a context before a stream that is older. */
struct holt__tls_context {
  struct holt_transport *transport;
  unsigned references;
};

void holt__tls_context_release(struct holt__tls_context *context) {
  if (context == NULL || --context->references > 0) return;
  holt_transport_free(context->transport);
  free(context);
}

static int l_context_gc(lua_State *L) {
  struct holt__tls_context **box = luaL_checkudata(L, 1, CONTEXT);
  holt__tls_context_release(*box);
  *box = NULL;
  return 0;
}

/* tls_context(keys?, authority?, bundle?) -> context | nil, err: see struct holt_tls_socket_config */
static int l_tls_context(lua_State *L) {
  struct holt_tls_socket_config config = {.bundle = luaL_optstring(L, 3, NULL)};
  config.keys.data = (const uint8_t *)luaL_optlstring(L, 1, NULL, &config.keys.len);
  config.authority.data = (const uint8_t *)luaL_optlstring(L, 2, NULL, &config.authority.len);
  struct holt__tls_context **box = lua_newuserdatauv(L, sizeof(struct holt__tls_context *), 0);
  *box = NULL;
  luaL_setmetatable(L, CONTEXT);
  struct holt_transport *transport;
  struct holt_err err;
  if (holt_transport_tls_for_sockets(holt_script_env(holt_script_of(L)), &config, &transport, &err) != 0)
    return holt_lua_fail(L, &err);
  *box = holt_alloc(sizeof **box);
  **box = (struct holt__tls_context){.transport = transport, .references = 1};
  return 1;
}

/* stream:start_tls(context, name?) -> true | nil, err: as the client of `name`, or as the server */
static int l_start_tls(lua_State *L) {
  struct holt__lua_stream *s = holt__stream_check(L);
  struct holt__tls_context *context = *(struct holt__tls_context **)luaL_checkudata(L, 2, CONTEXT);
  size_t len;
  const char *name = luaL_optlstring(L, 3, NULL, &len);
  luaL_argcheck(L, context != NULL, 2, "context has been collected");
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
  static const luaL_Reg none[] = {{NULL, NULL}};
  holt__stream_add_methods(L, methods);
  holt__make_type(L, CONTEXT, none, l_context_gc);
  lua_pushcfunction(L, l_tls_context);
  lua_setfield(L, -2, "tls_context");
}
