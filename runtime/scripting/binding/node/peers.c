/* peers.c - the links of a node as Lua sees them: listening, dialling, and the status of each peer. */
#include <stdio.h>
#include <string.h>

#include "consensus/server/server.h"
#include "net/link/metrics.h"
#include "net/link/role.h"
#include "net/link/seeds.h"
#include "net/link/silence.h"
#include "net/transport/websocket.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/node/node_impl.h"
#include "scripting/binding/outside/outside.h"

/* --- Addresses ------------------------------------------------------------------------------------------ */

static int l_listen(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const char *address = luaL_checkstring(L, 2);
  struct holt_err err;
  char actual[128];
  struct holt_node *open = holt__open_node(node, &err);
  if (open == NULL || holt_node_listen(open, address, actual, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  lua_pushstring(L, actual);
  return 2;
}

/* accept_websocket(node, stream, framing, peer) -> true | nil, err: the stream becomes a link's */
static int l_accept_websocket(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const char *peer = luaL_checkstring(L, 4);
  struct holt_err err;
  struct holt_stream *stream;
  struct holt_node *open = holt__open_node(node, &err);
  if (open == NULL || holt__stream_to_websocket(L, 2, false, &stream, &err) != 0)
    return holt_lua_fail(L, &err);
  snprintf(stream->peer, sizeof stream->peer, "%s", peer);
  if (holt_node_accept(open, stream, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  return 1;
}

/* connect(node, address) -> number of the peer | nil, err */
static int l_connect(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const char *address = luaL_checkstring(L, 2);
  struct holt_err err;
  struct holt_peer *peer;
  struct holt_node *open = holt__open_node(node, &err);
  char host[HOLT_HOST_BYTES];
  uint16_t port;
  bool is_plain_tcp = node->is_tcp && strncmp(address, "unix:", 5) != 0 && !holt_address_is_url(address);
  if (open != NULL && is_plain_tcp && holt_address_split(address, host, &port, &err) != 0)
    return holt_lua_fail(L, &err);
  if (open == NULL || holt_node_connect(open, address, &peer, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushinteger(L, (lua_Integer)holt_peer_number(peer));
  return 1;
}

/* fall_back(node): see holt_links_fall_back */
static int l_fall_back(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node != NULL) holt_links_fall_back(holt_node_links(node->node));
  return 0;
}

static int l_disconnect(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  struct holt_err err;
  struct holt_node *open = holt__open_node(node, &err);
  if (open == NULL) return holt_lua_fail(L, &err);
  holt_node_disconnect(open);
  lua_pushboolean(L, 1);
  return 1;
}

/* reachable(node, address) -> the address; for a node that listens on all interfaces, the address that other
 * nodes can reach; nil while none is known */
static int l_reachable(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const char *address = luaL_checkstring(L, 2);
  char host[HOLT_HOST_BYTES];
  uint16_t port;
  if (!node->is_tcp || !holt_address_is_open(address) ||
      holt_address_split(address, host, &port, NULL) != 0) {
    lua_settop(L, 2);
    return 1;
  }
  const char *near = node->node == NULL ? "" : holt_node_near_host(node->node);
  if (near[0] == '\0') return 0;
  lua_pushfstring(L, strchr(near, ':') != NULL ? "[%s]:%d" : "%s:%d", near, (int)port);
  return 1;
}

/* address_problem(text) -> sentence | nil */
static int l_address_problem(lua_State *L) {
  char host[HOLT_HOST_BYTES];
  uint16_t port;
  struct holt_err err;
  if (holt_address_split(luaL_checkstring(L, 1), host, &port, &err) == 0) return 0;
  lua_pushstring(L, err.message);
  return 1;
}

/* --- Peers ---------------------------------------------------------------------------------------------- */

static struct holt_peer *find_peer(struct lua_node *node, lua_Integer number) {
  if (node->node == NULL) return NULL;
  struct holt_peer *peer = holt_links_find_peer(holt_node_links(node->node), (uint64_t)number);
  return peer != NULL && holt_peer_link(peer) != NULL ? peer : NULL; /* without a link it has ended */
}

static void push_peer(lua_State *L, struct holt_peer *peer) {
  lua_createtable(L, 0, 16);
  holt__set_integer(L, "number", holt_peer_number(peer));
  holt__set_text(L, "address", holt_peer_address(peer));
  struct holt_link *link = holt_peer_link(peer);
  holt__set_bool(L, "up", link != NULL && holt_link_is_up(link));
  if (link == NULL) return;
  struct holt_link_status status;
  holt_link_status(link, &status);
  if (status.name[0] != '\0') holt__set_text(L, "name", status.name);
  if (holt_link_is_client(link)) holt__set_bool(L, "client", true);
  if (holt_peer_is_own(peer)) holt__set_bool(L, "self", true);
  if (holt_peer_is_linked_elsewhere(peer)) holt__set_text(L, "place", holt_peer_place(peer));
  if (holt_peer_is_probing(peer)) holt__set_bool(L, "probing", true);
  if (holt_link_is_silent(link)) holt__set_bool(L, "silent", true);
  if (status.id != 0) holt__set_hex(L, "id", status.id);
  if (status.boot != 0) holt__set_hex(L, "boot", status.boot);
  holt__set_integer(L, "buffered", status.buffered);
  holt__set_integer(L, "buffered_bytes", status.buffered_bytes);
  holt__set_integer(L, "acknowledged", status.acknowledged);
  holt__set_integer(L, "received", status.received);
  holt__set_integer(L, "dropped", status.dropped);
  holt__set_integer(L, "attempts", status.attempts);
  holt__set_integer(L, "connects", status.connects);
  const struct holt_identity *identity = status.is_up ? holt_link_identity(link) : NULL;
  lua_pushboolean(L, identity != NULL); /* only TLS proves one */
  lua_setfield(L, -2, "encrypted");
  if (identity != NULL) holt__set_integer(L, "certificate_until", (uint64_t)identity->chain_until_s);
}

/* peers(node, without_clients) -> list of tables with their figures */
static int l_peers(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  bool is_without_clients = lua_toboolean(L, 2);
  lua_newtable(L);
  if (node->node == NULL) return 1;
  struct holt_links *links = holt_node_links(node->node);
  lua_Integer count = 0;
  for (struct holt_peer *peer = holt_links_first_peer(links); peer != NULL;
       peer = holt_links_next_peer(links, peer)) {
    if (holt_peer_link(peer) == NULL) continue; /* ended; its close event is under way */
    if (is_without_clients && holt_link_is_client(holt_peer_link(peer))) break;
    push_peer(L, peer);
    lua_rawseti(L, -2, ++count);
  }
  return 1;
}

static int l_peer_status(lua_State *L) {
  struct holt_peer *peer = find_peer(holt__check_node(L, 1), luaL_checkinteger(L, 2));
  if (peer == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  push_peer(L, peer);
  return 1;
}

/* peer_may_serve(node, number, subject) -> false if the peer's certificate forbids it, else true */
static int l_peer_may_serve(lua_State *L) {
  struct holt_peer *peer = find_peer(holt__check_node(L, 1), luaL_checkinteger(L, 2));
  size_t len;
  const char *subject = luaL_checklstring(L, 3, &len);
  struct holt_link *link = peer != NULL ? holt_peer_link(peer) : NULL;
  const struct holt_identity *identity = link != NULL ? holt_link_identity(link) : NULL;
  lua_pushboolean(L, identity == NULL || holt_rules_allow(identity->rules, HOLT_MAY_SERVE, subject, len));
  return 1;
}

/* peer_contact(node, number) -> seconds since its last sign of life, whether it is a client that this member
 * has welcomed; nothing without a connection */
static int l_peer_contact(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  struct holt_peer *peer = find_peer(node, luaL_checkinteger(L, 2));
  struct holt_link *link = peer != NULL ? holt_peer_link(peer) : NULL;
  if (link == NULL || !holt_link_is_up(link)) return 0;
  struct holt_server *server = holt_node_server(node->node);
  lua_pushnumber(L, (double)holt_link_silent_ms(link) / 1000);
  lua_pushboolean(L, server != NULL && holt_server_serves(server, link));
  return 2;
}

static int l_peer_close(lua_State *L) {
  struct holt_peer *peer = find_peer(holt__check_node(L, 1), luaL_checkinteger(L, 2));
  if (peer != NULL) holt_peer_close(peer);
  lua_pushboolean(L, peer != NULL);
  return 1;
}

/* Cut the connection of a peer, as a fault would: for tests. */
static int l_peer_reset(lua_State *L) {
  struct holt_peer *peer = find_peer(holt__check_node(L, 1), luaL_checkinteger(L, 2));
  struct holt_link *link = peer != NULL ? holt_peer_link(peer) : NULL;
  if (link != NULL) holt_link_reset(link);
  lua_pushboolean(L, link != NULL);
  return 1;
}

void holt__binding_peers(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_fall_back", l_fall_back},
                                       {"node_listen", l_listen},
                                       {"node_accept_websocket", l_accept_websocket},
                                       {"node_connect", l_connect},
                                       {"node_disconnect", l_disconnect},
                                       {"node_peers", l_peers},
                                       {"node_peer_status", l_peer_status},
                                       {"node_peer_may_serve", l_peer_may_serve},
                                       {"node_peer_contact", l_peer_contact},
                                       {"node_peer_close", l_peer_close},
                                       {"node_peer_reset", l_peer_reset},
                                       {"node_reachable", l_reachable},
                                       {"address_problem", l_address_problem},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
