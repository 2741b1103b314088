/* tunnel.c - TLS sessions between any two nodes, for Lua. transport/tunnel.h says what they do. */
#include "net/transport/tunnel.h"

#include "scripting/binding/base/node.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"

#define TUNNEL "holt.tunnel"

struct box {
  struct holt_tunnel *tunnel; /* NULL once it is collected */
};

static int l_gc(lua_State *L) {
  struct box *box = lua_touserdata(L, 1);
  holt_tunnel_free(box->tunnel);
  box->tunnel = NULL;
  return 0;
}

static struct holt_tunnel *check_tunnel(lua_State *L) {
  const struct box *box = luaL_checkudata(L, 1, TUNNEL);
  luaL_argcheck(L, box->tunnel != NULL, 1, "the tunnel has been garbage-collected");
  return box->tunnel;
}

static const struct holt_transport *tls_of(lua_State *L, int index) {
  const struct lua_node *node = holt__check_node(L, index);
  return node->node == NULL ? NULL : holt_node_tls(node->node);
}

/* node_tunnel(node, is_server) -> tunnel; nothing if the node is closed or has no keys */
static int l_new(lua_State *L) {
  bool is_server = lua_toboolean(L, 2);
  const struct holt_transport *tls = tls_of(L, 1);
  if (tls == NULL) return 0;
  struct box *box = lua_newuserdatauv(L, sizeof *box, 1);
  box->tunnel = NULL;
  luaL_setmetatable(L, TUNNEL);
  lua_pushvalue(L, 1);
  lua_setiuservalue(L, -2, 1);
  box->tunnel = holt_tunnel_new(tls, is_server);
  return 1;
}

/* tunnel:step(sealed, plain) -> sealed, plain | sealed, nil, err */
static int l_step(lua_State *L) {
  struct holt_tunnel *tunnel = check_tunnel(L);
  struct holt_tunnel_bytes in = {.sealed = holt__check_buf(L, 2), .plain = holt__check_buf(L, 3)}, out = {0};
  struct holt_err err = {0};
  lua_getiuservalue(L, 1, 1);
  const struct holt_transport *tls = tls_of(L, lua_gettop(L));
  int rc = tls != NULL ? holt_tunnel_step(tunnel, tls, in, &out, &err)
                       : holt_err_set(&err, HOLT_ECLOSED, "the node is closed");
  lua_pushlstring(L, (const char *)out.sealed.data, out.sealed.len);
  if (rc != 0) return 1 + holt_lua_fail(L, &err);
  lua_pushlstring(L, (const char *)out.plain.data, out.plain.len);
  return 2;
}

/* tunnel:peer() -> the first name in the other end's certificate | nil */
static int l_peer(lua_State *L) {
  const struct holt_identity *peer = holt_tunnel_peer(check_tunnel(L));
  lua_pushstring(L, peer != NULL ? peer->names : NULL);
  return 1;
}

/* tunnel:peer_is(name) -> whether that certificate is good for the name */
static int l_peer_is(lua_State *L) {
  const struct holt_identity *peer = holt_tunnel_peer(check_tunnel(L));
  const char *name = luaL_checkstring(L, 2);
  lua_pushboolean(L, peer != NULL && holt_identity_is(peer, name));
  return 1;
}

void holt_binding_tunnels(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"step", l_step}, {"peer", l_peer}, {"peer_is", l_peer_is}, {NULL, NULL}};
  static const luaL_Reg functions[] = {{"node_tunnel", l_new}, {NULL, NULL}};
  holt__make_type(L, TUNNEL, methods, l_gc);
  luaL_setfuncs(L, functions, 0);
}
