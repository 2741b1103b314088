/* config.c - the options of holt.node as the settings of a node, and the codecs that it is given. */
#include "net/link/role.h"
#include "net/transport/websocket.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/cluster/cluster.h"
#include "scripting/binding/node/lua_transport.h"
#include "scripting/binding/node/node_impl.h"

/* The text stays on the stack, for it must outlive the making of the node. */
static const char *field_text(lua_State *L, const char *name, const char *otherwise) {
  return lua_getfield(L, 1, name) == LUA_TNIL ? otherwise : luaL_checkstring(L, -1);
}

static void read_options(lua_State *L, struct holt_node_config *config) {
  struct holt_links_config *link = &config->link;
  link->timeout_ms = holt__option_ms(L, 1, "timeout", link->timeout_ms);
  link->ack_interval_ms = holt__option_ms(L, 1, "ack_interval", link->ack_interval_ms);
  link->buffer_timeout_ms = holt__option_ms(L, 1, "buffer_timeout", link->buffer_timeout_ms);
  link->backoff_min_ms = holt__option_ms(L, 1, "backoff_min", link->backoff_min_ms);
  link->backoff_max_ms = holt__option_ms(L, 1, "backoff_max", link->backoff_max_ms);
  config->drain_timeout_ms = holt__option_ms(L, 1, "drain_timeout", config->drain_timeout_ms);
  link->buffer_max = (uint32_t)holt__option_integer(L, 1, "buffer_max", link->buffer_max);
  link->buffer_bytes = holt__option_integer(L, 1, "buffer_bytes", link->buffer_bytes);
  link->window_bytes = holt__option_integer(L, 1, "window_bytes", link->window_bytes);
  link->frame_max = (uint32_t)holt__option_integer(L, 1, "frame_max", link->frame_max);
  link->max_peers = (uint32_t)holt__option_integer(L, 1, "max_peers", link->max_peers);
  link->max_away = (uint32_t)holt__option_integer(L, 1, "max_away", link->max_away);
  link->max_clients = (uint32_t)holt__option_integer(L, 1, "max_clients", link->max_clients);
  link->max_connections = (uint32_t)holt__option_integer(L, 1, "max_connections", link->max_connections);
  link->max_handshakes = (uint32_t)holt__option_integer(L, 1, "max_handshakes", link->max_handshakes);
  link->max_connections_per_host =
      (uint32_t)holt__option_integer(L, 1, "max_connections_per_host", link->max_connections_per_host);
  link->max_handshakes_per_host =
      (uint32_t)holt__option_integer(L, 1, "max_handshakes_per_host", link->max_handshakes_per_host);
  link->handshake_rate = (uint32_t)holt__option_integer(L, 1, "handshake_rate", link->handshake_rate);
  link->flood_rate = (uint32_t)holt__option_integer(L, 1, "flood_rate", link->flood_rate);
  link->handshake_rate_per_host =
      (uint32_t)holt__option_integer(L, 1, "handshake_rate_per_host", link->handshake_rate_per_host);
  link->handshake_timeout_ms = holt__option_ms(L, 1, "handshake_timeout", link->handshake_timeout_ms);
  link->max_link_memory = holt__option_integer(L, 1, "max_link_memory", link->max_link_memory);
  config->insecure = holt__option_bool(L, 1, "insecure", false);
  static const char *const overflows[] = {"drop_oldest", "wait", "error", NULL};
  if (lua_getfield(L, 1, "overflow") != LUA_TNIL)
    link->overflow = (enum holt_overflow)luaL_checkoption(L, -1, NULL, overflows);
  lua_pop(L, 1);
  static const char *const routings[] = {"tree", "flood", NULL};
  config->floods = lua_getfield(L, 1, "routing") != LUA_TNIL && luaL_checkoption(L, -1, NULL, routings) == 1;
  lua_pop(L, 1);
  const char *data = lua_getfield(L, 1, "data") == LUA_TSTRING ? lua_tostring(L, -1) : NULL;
  config->data = data;
  if (data != NULL) config->journal = lua_pushfstring(L, "%s/journal", data); /* stays on the stack */
  link->name = field_text(L, "name", "");
  link->channel = field_text(L, "channel", link->channel);
  if (lua_getfield(L, 1, "secret") != LUA_TNIL) /* stays on the stack */
    config->secret.data = (const uint8_t *)luaL_checklstring(L, -1, &config->secret.len);
  if (lua_getfield(L, 1, "transport_box") == LUA_TUSERDATA) /* stays on the stack, as texts do */
    config->custom = holt__lua_transport_take(L, -1);
  else
    config->transport = field_text(L, "transport", config->transport);
  if (lua_getfield(L, 1, "urls_box") == LUA_TUSERDATA && config->custom == NULL)
    config->custom =
        holt_transport_with_urls(holt_script_env(holt_script_of(L)), holt__lua_transport_take(L, -1));
  lua_pop(L, 1);
  size_t keys_len = 0;
  if (lua_getfield(L, 1, "keys_text") != LUA_TNIL) { /* stays on the stack */
    const char *keys = luaL_checklstring(L, -1, &keys_len);
    config->tls.keys = holt_buf(keys, keys_len);
    config->tls.from = field_text(L, "keys", NULL);
  }
  config->tls.accept_plain = holt__option_bool(L, 1, "accept_plain", false);
}

struct holt_node_config holt__read_config(lua_State *L) {
  struct holt_node_config config = holt_node_defaults();
  holt__cluster_config(L, &config);
  if (holt_node_is_member(&config)) holt_links_widen_door(&config.link);
  read_options(L, &config);
  return config;
}

/* --- Codecs --------------------------------------------------------------------------------------------- */

/* node_codec(node, id, encode, decode): functions of a codec that is not built in */
static int l_node_codec(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer id = luaL_checkinteger(L, 2);
  luaL_argcheck(L, id > 1 && id < 256, 2, "a codec id must be from 2 to 255");
  luaL_checktype(L, 3, LUA_TFUNCTION);
  luaL_checktype(L, 4, LUA_TFUNCTION);
  lua_settop(L, 4);
  holt__codecs_add(L, node->codecs, (uint8_t)id);
  return 0;
}

/* node_use_codec(node, id, pattern | nil): for subjects of that pattern (first rule wins), or for all others
 */
static int l_node_use_codec(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer id = luaL_checkinteger(L, 2);
  luaL_argcheck(L, id >= 0 && id < 256, 2, "a codec id must be from 0 to 255");
  if (lua_isnoneornil(L, 3)) {
    holt__codecs_set_default(node->codecs, (uint8_t)id);
    return 0;
  }
  size_t len;
  const char *pattern = luaL_checklstring(L, 3, &len);
  struct holt_err err;
  if (holt_subject_check(pattern, len, true, &err) != 0) return luaL_argerror(L, 3, err.message);
  holt__codecs_add_rule(node->codecs, (uint8_t)id, pattern, len);
  return 0;
}

void holt__binding_config(lua_State *L) {
  static const luaL_Reg functions[] = {
      {"node_codec", l_node_codec}, {"node_use_codec", l_node_use_codec}, {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
