/* tls_context.c - the keys and authorities of TLS that begins on an open stream. */
#include <stdlib.h>

#include "base/mem.h"
#include "net/transport/tls.h"
#include "scripting/binding/outside/stream_impl.h"

#define CONTEXT "holt.tls_context"

struct holt__tls_context *holt__tls_context_new(struct holt_transport *transport) {
  struct holt__tls_context *context = holt_alloc(sizeof *context);
  *context = (struct holt__tls_context){.transport = transport, .references = 1};
  return context;
}

struct holt__tls_context *holt__check_tls_context(lua_State *L, int index) {
  return *(struct holt__tls_context **)luaL_checkudata(L, index, CONTEXT);
}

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
  *box = holt__tls_context_new(transport);
  return 1;
}

void holt__binding_tls_contexts(lua_State *L) {
  static const luaL_Reg functions[] = {{"tls_context", l_tls_context}, {NULL, NULL}};
  static const luaL_Reg none[] = {{NULL, NULL}};
  holt__make_type(L, CONTEXT, none, l_context_gc);
  luaL_setfuncs(L, functions, 0);
}
