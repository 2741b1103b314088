/* life.c - the life of a node as Lua sees it: made, listening, connected, closed; its figures.
 *
 * The Lua side (lua/holt/node/init.lua) keeps a node as a table with the userdata of this file at [1]. The
 * table is anchored while the node is open, so a script need not hold it. close() drains, then the node tells
 * on_closed; the next run of our source tells Lua, wakes who waited and frees the node. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "binding/base/node.h"
#include "binding/base/types.h"
#include "binding/binding.h"
#include "binding/events/emit.h"
#include "binding/events/start.h"
#include "binding/node/lua_transport.h"
#include "link/role.h"
#include "link/seeds.h"

/* --- The box -------------------------------------------------------------------------------------- */

static char box_key; /* place of the userdata's metatable in the registry */

struct lua_node *holt__node_retain(struct lua_node *node) {
  node->refs++;
  return node;
}

void holt__node_release(struct lua_node *node) {
  if (--node->refs > 0) return;
  for (size_t i = 0; i < node->rule_count; i++) free(node->rules[i].pattern);
  free(node->rules);
  if (node->probe != NULL) free(node->probe->trace);
  free(node->probe);
  holt_writer_free(&node->writer);
  holt_writer_free(&node->command);
  holt_writer_free(&node->answer);
  for (size_t i = 0; i < sizeof node->parts / sizeof node->parts[0]; i++) holt_writer_free(&node->parts[i]);
  free(node);
}

static struct lua_node *box_at(lua_State *L, int index) {
  struct lua_node **box = lua_touserdata(L, index);
  if (box == NULL || !lua_getmetatable(L, index)) return NULL;
  lua_rawgetp(L, LUA_REGISTRYINDEX, &box_key);
  bool is_ours = lua_rawequal(L, -1, -2);
  lua_pop(L, 2);
  return is_ours ? *box : NULL;
}

/* The node that was asked for last, while its table is anchored: no other table can have its address. */
static struct lua_node *latest;

struct lua_node *holt__find_node(lua_State *L, int index) {
  const void *self = lua_topointer(L, index);
  if (latest != NULL && self == latest->self) return latest;
  if (!lua_istable(L, index)) return box_at(L, index);
  lua_rawgeti(L, index, 1);
  struct lua_node *node = box_at(L, -1);
  lua_pop(L, 1);
  if (node != NULL && node->self == self) latest = node;
  return node;
}

struct lua_node *holt__check_node(lua_State *L, int index) {
  struct lua_node *node = holt__find_node(L, index);
  if (node == NULL) luaL_typeerror(L, index, "node");
  return node;
}

struct lua_node *holt__node_of(lua_State *L, int index) {
  if (latest != NULL && lua_topointer(L, index) == latest->self) return latest;
  luaL_checktype(L, index, LUA_TTABLE);
  lua_rawgeti(L, index, 1);
  struct lua_node *node = box_at(L, -1);
  lua_pop(L, 1);
  if (node == NULL) luaL_typeerror(L, index, "node");
  return node;
}

struct close_call {
  struct holt_wait wait;
  struct holt_list node_list;
  uint64_t undelivered; /* as in lua_node */
  char undelivered_to[HOLT_WHOM_MAX];
};

static void wake_closes(struct lua_node *node) {
  struct holt_list *at;
  while ((at = holt_list_shift(&node->closes)) != NULL) {
    struct close_call *call = HOLT_CONTAINER(at, struct close_call, node_list);
    call->undelivered = node->undelivered;
    memcpy(call->undelivered_to, node->undelivered_to, sizeof call->undelivered_to);
    holt_wait_wake(&call->wait);
  }
}

static void unref(struct lua_node *node, int *ref) {
  luaL_unref(holt_script_state(node->script), LUA_REGISTRYINDEX, *ref);
  *ref = LUA_NOREF;
}

/* Let go of everything but the struct itself. */
static void shut(struct lua_node *node) {
  if (node->node == NULL) return;
  holt__emits_close(node);
  holt__calls_shut(node);
  holt__cluster_calls_shut(node);
  holt__journals_shut(node);
  holt__serves_close(node);
  holt__subs_close(node);
  holt_node_free(node->node);
  node->node = NULL;
  wake_closes(node);
  for (int i = 0; i < 256; i++) {
    unref(node, &node->encode_refs[i]);
    unref(node, &node->decode_refs[i]);
  }
  unref(node, &node->readers_ref);
  unref(node, &node->dispatch_ref);
  unref(node, &node->self_ref);
  node->self = NULL;
  if (latest == node) latest = NULL;
}

static bool run(struct holt_script *script, struct holt_script_source *source) {
  (void)script;
  struct lua_node *node = HOLT_CONTAINER(source, struct lua_node, source);
  holt__node_retain(node);
  bool is_more = holt__dispatch(node);
  is_more = holt__requests_run(node) || is_more;
  is_more = holt__changes_run(node) || is_more;
  is_more = holt__questions_run(node) || is_more;
  bool is_closed = node->is_closed; /* what was told before it is in the queue of notices */
  holt__notices_run(node);
  if (is_closed && node->node != NULL) {
    shut(node);
    is_more = false;
  }
  holt__answers_run(node);
  if (node->node == NULL) is_more = false;
  holt__node_release(node);
  return is_more;
}

static int l_box_gc(lua_State *L) {
  struct lua_node **box = lua_touserdata(L, 1);
  struct lua_node *node = *box;
  *box = NULL;
  if (node == NULL) return 0;
  shut(node);
  holt__notices_drop(node);
  holt__changes_drop(node);
  holt__questions_drop(node);
  holt__answers_drop(node);
  holt_source_remove(&node->source);
  holt__node_release(node);
  return 0;
}

/* --- Making one ----------------------------------------------------------------------------------- */

static uint64_t field_ms(lua_State *L, const char *name, uint64_t otherwise) {
  uint64_t value = otherwise;
  if (lua_getfield(L, 1, name) != LUA_TNIL) value = holt_lua_check_seconds(L, -1);
  lua_pop(L, 1);
  return value;
}

static uint64_t field_integer(lua_State *L, const char *name, uint64_t otherwise) {
  uint64_t value = otherwise;
  if (lua_getfield(L, 1, name) != LUA_TNIL) value = (uint64_t)luaL_checkinteger(L, -1);
  lua_pop(L, 1);
  return value;
}

/* The text stays on the stack, for it must outlive the making of the node. */
static const char *field_text(lua_State *L, const char *name, const char *otherwise) {
  return lua_getfield(L, 1, name) == LUA_TNIL ? otherwise : luaL_checkstring(L, -1);
}

static void read_config(lua_State *L, struct holt_node_config *config) {
  struct holt_links_config *link = &config->link;
  link->timeout_ms = field_ms(L, "timeout", link->timeout_ms);
  link->ack_interval_ms = field_ms(L, "ack_interval", link->ack_interval_ms);
  link->buffer_timeout_ms = field_ms(L, "buffer_timeout", link->buffer_timeout_ms);
  link->backoff_min_ms = field_ms(L, "backoff_min", link->backoff_min_ms);
  link->backoff_max_ms = field_ms(L, "backoff_max", link->backoff_max_ms);
  config->drain_timeout_ms = field_ms(L, "drain_timeout", config->drain_timeout_ms);
  link->buffer_max = (uint32_t)field_integer(L, "buffer_max", link->buffer_max);
  link->buffer_bytes = field_integer(L, "buffer_bytes", link->buffer_bytes);
  link->window_bytes = field_integer(L, "window_bytes", link->window_bytes);
  link->frame_max = (uint32_t)field_integer(L, "frame_max", link->frame_max);
  link->max_peers = (uint32_t)field_integer(L, "max_peers", link->max_peers);
  link->max_away = (uint32_t)field_integer(L, "max_away", link->max_away);
  link->max_clients = (uint32_t)field_integer(L, "max_clients", link->max_clients);
  link->max_connections = (uint32_t)field_integer(L, "max_connections", link->max_connections);
  link->max_handshakes = (uint32_t)field_integer(L, "max_handshakes", link->max_handshakes);
  link->max_connections_per_host =
      (uint32_t)field_integer(L, "max_connections_per_host", link->max_connections_per_host);
  link->max_handshakes_per_host =
      (uint32_t)field_integer(L, "max_handshakes_per_host", link->max_handshakes_per_host);
  link->handshake_rate = (uint32_t)field_integer(L, "handshake_rate", link->handshake_rate);
  link->flood_rate = (uint32_t)field_integer(L, "flood_rate", link->flood_rate);
  link->handshake_rate_per_host =
      (uint32_t)field_integer(L, "handshake_rate_per_host", link->handshake_rate_per_host);
  link->handshake_timeout_ms = field_ms(L, "handshake_timeout", link->handshake_timeout_ms);
  link->max_link_memory = field_integer(L, "max_link_memory", link->max_link_memory);
  lua_getfield(L, 1, "insecure");
  config->insecure = lua_toboolean(L, -1);
  lua_pop(L, 1);
  static const char *const overflows[] = {"drop_oldest", "wait", "error", NULL};
  if (lua_getfield(L, 1, "overflow") != LUA_TNIL)
    link->overflow = (enum holt_overflow)luaL_checkoption(L, -1, NULL, overflows);
  lua_pop(L, 1);
  static const char *const routings[] = {"tree", "flood", NULL};
  config->floods = lua_getfield(L, 1, "routing") != LUA_TNIL && luaL_checkoption(L, -1, NULL, routings) == 1;
  lua_pop(L, 1);
  const char *data = field_text(L, "data", NULL);
  if (data != NULL) config->journal = lua_pushfstring(L, "%s/journal", data); /* stays on the stack */
  link->name = field_text(L, "name", "");
  link->channel = field_text(L, "channel", link->channel);
  if (lua_getfield(L, 1, "secret") != LUA_TNIL) /* stays on the stack */
    config->secret.data = (const uint8_t *)luaL_checklstring(L, -1, &config->secret.len);
  if (lua_getfield(L, 1, "transport_box") == LUA_TUSERDATA) /* stays on the stack, as texts do */
    config->custom = holt__lua_transport_take(L, -1);
  else
    config->transport = field_text(L, "transport", config->transport);
  size_t keys_len = 0;
  if (lua_getfield(L, 1, "keys_text") != LUA_TNIL) { /* stays on the stack */
    const char *keys = luaL_checklstring(L, -1, &keys_len);
    config->tls.keys = holt_buf(keys, keys_len);
    config->tls.from = field_text(L, "keys", NULL);
  }
  lua_getfield(L, 1, "accept_plain");
  config->tls.accept_plain = lua_toboolean(L, -1);
  lua_pop(L, 1);
}

/* Of all nodes of this state. Lua frees it after their finalizers. */
static struct holt_list *overlay_group(lua_State *L) {
  static const char key = 0;
  lua_rawgetp(L, LUA_REGISTRYINDEX, &key);
  struct holt_list *group = lua_touserdata(L, -1);
  lua_pop(L, 1);
  if (group != NULL) return group;
  group = lua_newuserdatauv(L, sizeof *group, 0);
  holt_list_init(group);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &key);
  return group;
}

/* node_new(config, self, dispatch) -> userdata | nil, err. `self` is the node's table. */
static int l_node_new(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  luaL_checktype(L, 2, LUA_TTABLE);
  luaL_checktype(L, 3, LUA_TFUNCTION);
  struct holt_script *script = holt_script_of(L);
  struct holt_node_config config = holt_node_defaults();
  lua_settop(L, 3);
  struct lua_node **box = lua_newuserdatauv(L, sizeof(void *), 0);
  *box = NULL;
  lua_pushvalue(L, lua_upvalueindex(1));
  lua_setmetatable(L, 4);
  holt__cluster_config(L, &config);
  if (holt_node_is_member(&config)) holt_links_widen_door(&config.link);
  read_config(L, &config);

  struct lua_node *node = holt_alloc(sizeof *node);
  struct holt_err err = {0};
  node->refs = 1;
  node->script = script;
  node->codec = HOLT_CODEC_MSGPACK;
  node->is_tcp =
      config.custom == NULL && (strcmp(config.transport, "tcp") == 0 || strcmp(config.transport, "tls") == 0);
  node->self_ref = node->dispatch_ref = node->readers_ref = LUA_NOREF;
  for (int i = 0; i < 256; i++) node->encode_refs[i] = node->decode_refs[i] = LUA_NOREF;
  holt_source_init(&node->source, run);
  holt_list_init(&node->lanes);
  holt_list_init(&node->notices);
  holt_list_init(&node->subs);
  holt_list_init(&node->emits);
  holt_list_init(&node->serves);
  holt_list_init(&node->requests);
  holt_list_init(&node->calls);
  holt_list_init(&node->answered);
  holt_list_init(&node->cluster_calls);
  holt_list_init(&node->journals);
  holt_list_init(&node->watching);
  holt_list_init(&node->changes);
  holt_list_init(&node->questions);
  holt_list_init(&node->work);
  holt_list_init(&node->closes);
  if (holt_node_new(holt_script_env(script), &config, &holt__node_ops, node, &node->node, &err) != 0) {
    holt_transport_free(config.custom);
    holt__node_release(node);
    return holt_lua_fail(L, &err);
  }
  *box = node;
  holt_overlay_join(holt_node_overlay(node->node), overlay_group(L));
  holt__limits_read(L, node);
  holt__questions_attach(node);
  lua_pushvalue(L, 2);
  node->self_ref = luaL_ref(L, LUA_REGISTRYINDEX);
  node->self = lua_topointer(L, 2);
  lua_pushvalue(L, 3);
  node->dispatch_ref = luaL_ref(L, LUA_REGISTRYINDEX);
  if (lua_getfield(L, 1, "readers") == LUA_TTABLE) node->readers_ref = luaL_ref(L, LUA_REGISTRYINDEX);
  lua_pushvalue(L, 4);
  return 1;
}

/* node_codec(node, id, encode, decode): functions of a codec that is not built in */
static int l_node_codec(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer id = luaL_checkinteger(L, 2);
  luaL_argcheck(L, id > 1 && id < 256, 2, "a codec id is 2 to 255");
  luaL_checktype(L, 3, LUA_TFUNCTION);
  luaL_checktype(L, 4, LUA_TFUNCTION);
  lua_settop(L, 4);
  node->decode_refs[id] = luaL_ref(L, LUA_REGISTRYINDEX);
  node->encode_refs[id] = luaL_ref(L, LUA_REGISTRYINDEX);
  return 0;
}

/* node_use_codec(node, id, pattern | nil): for subjects of that pattern (first rule wins), or for all others
 */
static int l_node_use_codec(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_Integer id = luaL_checkinteger(L, 2);
  luaL_argcheck(L, id >= 0 && id < 256, 2, "a codec id is 0 to 255");
  if (lua_isnoneornil(L, 3)) {
    node->codec = (uint8_t)id;
    memset(node->known, 0, sizeof node->known);
    return 0;
  }
  size_t len;
  const char *pattern = luaL_checklstring(L, 3, &len);
  struct holt_err err;
  if (holt_subject_check(pattern, len, true, &err) != 0) return luaL_argerror(L, 3, err.message);
  node->rules = holt_realloc(node->rules, (node->rule_count + 1) * sizeof *node->rules);
  node->rules[node->rule_count++] =
      (struct subject_rule){.pattern = holt_strndup(pattern, len), .len = len, .codec = (uint8_t)id};
  memset(node->known, 0, sizeof node->known);
  return 0;
}

/* --- Life ----------------------------------------------------------------------------------------- */

static struct holt_node *open_node(struct lua_node *node, struct holt_err *err) {
  if (node->node != NULL && !holt_node_is_closing(node->node)) return node->node;
  holt_err_set(err, HOLT_ECLOSED, "the node is closed");
  return NULL;
}

static int l_listen(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const char *address = luaL_checkstring(L, 2);
  struct holt_err err;
  char actual[128];
  struct holt_node *open = open_node(node, &err);
  if (open == NULL || holt_node_listen(open, address, actual, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  lua_pushstring(L, actual);
  return 2;
}

/* connect(node, address) -> number of the peer | nil, err */
static int l_connect(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const char *address = luaL_checkstring(L, 2);
  struct holt_err err;
  struct holt_peer *peer;
  struct holt_node *open = open_node(node, &err);
  char host[HOLT_HOST_BYTES];
  uint16_t port;
  bool is_plain_tcp = node->is_tcp && strncmp(address, "unix:", 5) != 0;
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
  struct holt_node *open = open_node(node, &err);
  if (open == NULL) return holt_lua_fail(L, &err);
  holt_node_disconnect(open);
  lua_pushboolean(L, 1);
  return 1;
}

static int close_finish(lua_State *L, struct holt_wait *wait) {
  struct close_call *call = HOLT_CONTAINER(wait, struct close_call, wait);
  uint64_t count = call->undelivered;
  struct holt_err err;
  holt_err_set(&err, HOLT_EUNREACHABLE, "closed, but %llu event%s not acknowledged by %s",
               (unsigned long long)count, count == 1 ? " was" : "s were", call->undelivered_to);
  free(call);
  if (count == 0) {
    lua_pushboolean(L, 1);
    return 1;
  }
  holt_lua_fail(L, &err);
  holt__set_integer(L, "undelivered", count);
  return 2;
}

static void close_cancel(struct holt_wait *wait) {
  struct close_call *call = HOLT_CONTAINER(wait, struct close_call, wait);
  holt_list_remove(&call->node_list);
  free(call);
}

/* close(node, wait, seconds) -> true, once everything has been acknowledged; nil, err (err.undelivered: how
 * many events were given up); at once when closed already. `seconds`: less than drain_timeout. */
static int l_close(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  bool is_waiting = lua_isnoneornil(L, 2) || lua_toboolean(L, 2);
  uint64_t most_ms = lua_isnoneornil(L, 3) ? UINT64_MAX : holt_lua_check_seconds(L, 3);
  if (node->node != NULL && is_waiting) holt_wait_check(L);
  if (node->node != NULL) holt_node_close_within(node->node, most_ms);
  if (node->node == NULL || !is_waiting) {
    lua_pushboolean(L, 1);
    return 1;
  }
  struct close_call *call = holt_alloc(sizeof *call);
  holt_list_push(&node->closes, &call->node_list);
  holt_wait_init(&call->wait, L, close_finish, close_cancel);
  return holt_wait_park(L, &call->wait);
}

static int l_is_open(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_pushboolean(L, node->node != NULL && !holt_node_is_closing(node->node));
  return 1;
}

/* --- Peers and figures ---------------------------------------------------------------------------- */

static struct holt_peer *find_peer(struct lua_node *node, lua_Integer number) {
  if (node->node == NULL) return NULL;
  struct holt_peer *peer = holt_links_find_peer(holt_node_links(node->node), (uint64_t)number);
  return peer != NULL && holt_peer_link(peer) != NULL ? peer : NULL; /* without a link it has ended */
}

static void push_peer(lua_State *L, struct holt_peer *peer) {
  lua_createtable(L, 0, 16);
  holt__set_integer(L, "number", holt_peer_number(peer));
  lua_pushstring(L, holt_peer_address(peer));
  lua_setfield(L, -2, "address");
  struct holt_link *link = holt_peer_link(peer);
  lua_pushboolean(L, link != NULL && holt_link_is_up(link));
  lua_setfield(L, -2, "up");
  if (link == NULL) return;
  struct holt_link_status status;
  holt_link_status(link, &status);
  if (status.name[0] != '\0') {
    lua_pushstring(L, status.name);
    lua_setfield(L, -2, "name");
  }
  if (holt_link_is_client(link)) {
    lua_pushboolean(L, 1);
    lua_setfield(L, -2, "client");
  }
  if (holt_peer_is_own(peer)) {
    lua_pushboolean(L, 1);
    lua_setfield(L, -2, "self");
  }
  if (holt_peer_is_probing(peer)) {
    lua_pushboolean(L, 1);
    lua_setfield(L, -2, "probing");
  }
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
  if (identity != NULL) holt__set_integer(L, "certificate_until", (uint64_t)identity->until_s);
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

static int l_wants_acks(lua_State *L) {
  holt__check_node(L, 1)->wants_acks = lua_toboolean(L, 2);
  return 0;
}

/* node_renew_keys(node, text) -> true | nil, err. New connections use the keys, and links that they do not
 * vouch for end. */
static int l_renew_keys(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  size_t len;
  const char *keys = luaL_checklstring(L, 2, &len);
  struct holt_err err;
  struct holt_node *open = open_node(node, &err);
  if (open == NULL || holt_node_renew_keys(open, holt_buf(keys, len), &err) != 0)
    return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  return 1;
}

/* node_certificate(node) -> the end of its own certificate in seconds since 1970, and why it is not valid
 * now; nil without TLS */
static int l_certificate(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const struct holt_identity *identity = node->node == NULL ? NULL : holt_node_identity(node->node);
  if (identity == NULL) return 0;
  lua_pushinteger(L, (lua_Integer)identity->until_s);
  struct holt_err err;
  int64_t now_s = (int64_t)holt_env_wall_s(holt_script_env(holt_script_of(L)));
  if (holt_tls_check_dates(identity, now_s, &err) == 0) return 1;
  lua_pushstring(L, err.message);
  return 2;
}

static struct holt_buf check_bytes(lua_State *L, int index) {
  size_t len;
  const char *bytes = luaL_checklstring(L, index, &len);
  return holt_buf(bytes, len);
}

/* node_prove(node, purpose, statement) -> proof | nil, err */
static int l_prove(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const char *purpose = luaL_checkstring(L, 2);
  struct holt_buf statement = check_bytes(L, 3);
  if (node->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  struct holt_writer proof = {0};
  struct holt_err err;
  int rc = holt_node_prove(node->node, purpose, statement, &proof, &err);
  if (rc == 0) lua_pushlstring(L, (const char *)proof.data, proof.len);
  holt_writer_free(&proof);
  return rc == 0 ? 1 : holt_lua_fail(L, &err);
}

static void push_signatory(lua_State *L, const struct holt_signatory *signatory) {
  lua_Integer count = 0;
  lua_createtable(L, 0, 4);
  lua_newtable(L);
  for (const char *name = signatory->identity->names; *name != '\0'; name += strlen(name) + 1) {
    lua_pushstring(L, name);
    lua_rawseti(L, -2, ++count);
  }
  lua_setfield(L, -2, "names");
  lua_pushstring(L, signatory->rules);
  lua_setfield(L, -2, "rules");
  lua_pushinteger(L, signatory->from_s);
  lua_setfield(L, -2, "starts");
  lua_pushinteger(L, signatory->identity->until_s);
  lua_setfield(L, -2, "ends");
}

/* node_check_proof(node, purpose, statement, proof) -> { names, rules, starts, ends } | nil, err */
static int l_check_proof(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const char *purpose = luaL_checkstring(L, 2);
  struct holt_buf statement = check_bytes(L, 3), proof = check_bytes(L, 4);
  if (node->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  struct holt_signatory signatory;
  struct holt_err err;
  int rc = holt_node_check_proof(node->node, purpose, statement, proof, &signatory, &err);
  if (rc == 0 && signatory.is_revoked)
    rc = holt_err_set(&err, HOLT_EREVOKED, "the certificate of '%s' was revoked", signatory.identity->names);
  if (rc == 0) push_signatory(L, &signatory);
  holt_signatory_close(&signatory);
  return rc == 0 ? 1 : holt_lua_fail(L, &err);
}

static int l_identity(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  lua_createtable(L, 0, 3);
  lua_pushstring(L, holt_node_name(node->node));
  lua_setfield(L, -2, "name");
  holt__set_hex(L, "id", holt_node_id(node->node));
  holt__set_hex(L, "boot", holt_node_boot(node->node));
  return 1;
}

/* node_link_limits(node) -> { connections = { used, max, reached, option }, … }; without `used` where nothing
 * is held */
static int l_link_limits(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  lua_createtable(L, 0, HOLT_LIMIT_COUNT);
  for (int i = 0; i < HOLT_LIMIT_COUNT; i++) {
    const char *option = holt_link_limit_option((enum holt_link_limit)i);
    struct holt_limit limit;
    bool has_used = holt_links_limit(holt_node_links(node->node), (enum holt_link_limit)i, &limit);
    lua_createtable(L, 0, 4);
    if (has_used) holt__set_integer(L, "used", limit.used);
    holt__set_integer(L, "max", limit.max);
    holt__set_integer(L, "reached", limit.reached);
    lua_pushstring(L, option);
    lua_setfield(L, -2, "option");
    lua_setfield(L, -2, strncmp(option, "max_", 4) == 0 ? option + 4 : option);
  }
  return 1;
}

static int l_stats(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  if (node->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  struct holt_events_stats stats;
  holt_events_stats(holt_node_events(node->node), &stats);
  lua_createtable(L, 0, 10);
  holt__set_integer(L, "emitted", stats.emitted);
  holt__set_integer(L, "received", stats.received);
  holt__set_integer(L, "delivered", stats.delivered);
  holt__set_integer(L, "forwarded", stats.forwarded);
  holt__set_integer(L, "duplicates", stats.duplicates);
  holt__set_integer(L, "lost", stats.lost);
  holt__set_integer(L, "denied", stats.denied);
  holt__set_integer(L, "expired", stats.expired);
  holt__set_integer(L, "no_peer", stats.no_peer);
  holt__set_integer(L, "queued", node->queue.count);
  holt__set_integer(L, "unacknowledged", holt_links_unacknowledged(holt_node_links(node->node)));
  return 1;
}

static void add_slow(void *arg, const char *name, uint64_t lag_ms) {
  lua_State *L = arg;
  lua_createtable(L, 0, 2);
  lua_pushstring(L, name);
  lua_setfield(L, -2, "name");
  lua_pushnumber(L, (lua_Number)lag_ms / 1000);
  lua_setfield(L, -2, "lag");
  lua_rawseti(L, -2, (lua_Integer)lua_rawlen(L, -2) + 1);
}

/* node_slow(node) -> { { name, lag }, … } */
static int l_slow(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  lua_newtable(L);
  if (node->node != NULL) holt_events_slow(holt_node_events(node->node), add_slow, L);
  return 1;
}

/* subject_problem(text, is_pattern) -> sentence | nil */
static int l_subject_problem(lua_State *L) {
  size_t len;
  const char *subject = luaL_checklstring(L, 1, &len);
  struct holt_err err;
  if (holt_subject_check(subject, len, lua_toboolean(L, 2), &err) == 0) return 0;
  lua_pushstring(L, err.message);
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

void holt_binding_nodes(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_new", l_node_new},
                                       {"node_codec", l_node_codec},
                                       {"node_use_codec", l_node_use_codec},
                                       {"node_emit", holt__l_emit},
                                       {"on_unblockable_send", holt__l_on_unblockable_send},
                                       {"note_send", holt__l_note_send},
                                       {"node_import", holt__l_import},
                                       {"node_import_value", holt__l_import_value},
                                       {"node_backlog", holt__l_backlog},
                                       {"node_on", holt__l_on},
                                       {"node_once", holt__l_once},
                                       {"node_off", holt__l_off},
                                       {"node_off_batch", holt__l_off_batch},
                                       {"node_off_run", holt__l_off_run},
                                       {"node_work", holt__l_work},
                                       {"node_cancel_work", holt__l_cancel_work},
                                       {"node_hold", holt__l_hold},
                                       {"node_begin_start", holt__l_begin_start},
                                       {"node_end_start", holt__l_end_start},
                                       {"node_repeat_gap", holt__l_repeat_gap},
                                       {"node_fall_back", l_fall_back},
                                       {"node_leave_groups", holt__l_leave_groups},
                                       {"node_group_lag", holt__l_group_lag},
                                       {"node_withdraw", holt__l_withdraw},
                                       {"is_handler", holt__l_is_handler},
                                       {"node_subscriptions", holt__l_subscriptions},
                                       {"node_resubscribe", holt__l_resubscribe},
                                       {"node_serve", holt__l_serve},
                                       {"node_unserve", holt__l_unserve},
                                       {"node_subjects", holt__l_subjects},
                                       {"node_reserve", holt__l_reserve},
                                       {"cap_timeout", holt__l_cap_timeout},
                                       {"node_call", holt__l_call},
                                       {"node_call_patiently", holt__l_call_patiently},
                                       {"node_post", holt__l_post},
                                       {"node_flush", holt__l_flush},
                                       {"node_frame_max", holt__l_frame_max},
                                       {"node_listen", l_listen},
                                       {"node_connect", l_connect},
                                       {"node_disconnect", l_disconnect},
                                       {"node_close", l_close},
                                       {"node_is_open", l_is_open},
                                       {"node_peers", l_peers},
                                       {"node_peer_status", l_peer_status},
                                       {"node_peer_may_serve", l_peer_may_serve},
                                       {"node_peer_close", l_peer_close},
                                       {"node_peer_reset", l_peer_reset},
                                       {"node_wants_acks", l_wants_acks},
                                       {"node_renew_keys", l_renew_keys},
                                       {"node_certificate", l_certificate},
                                       {"node_prove", l_prove},
                                       {"node_check_proof", l_check_proof},
                                       {"node_identity", l_identity},
                                       {"node_stats", l_stats},
                                       {"node_slow", l_slow},
                                       {"node_link_limits", l_link_limits},
                                       {"subject_problem", l_subject_problem},
                                       {"node_reachable", l_reachable},
                                       {"address_problem", l_address_problem},
                                       {"event", holt__l_event},
                                       {"node_count_backlogs", holt__l_count_backlogs},
                                       {NULL, NULL}};
  holt__binding_lua_transport(L);
  lua_createtable(L, 0, 1);
  holt_lua_set_finalizer(L, l_box_gc);
  lua_pushvalue(L, -1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &box_key);
  luaL_setfuncs(L, functions, 1);
  holt__binding_cluster(L);
  holt__binding_limits(L);
}
