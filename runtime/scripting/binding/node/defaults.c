/* defaults.c - the defaults of holt.node's options, for the reference and its tests. */
#include "node/node.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"

/* The defaults that differ at a member of a cluster. */
static void set_member(lua_State *L, struct holt_links_config link) {
  holt_links_widen_door(&link);
  lua_newtable(L);
  holt__set_integer(L, "max_handshakes", link.max_handshakes);
  holt__set_integer(L, "max_handshakes_per_host", link.max_handshakes_per_host);
  holt__set_integer(L, "handshake_rate", link.handshake_rate);
  holt__set_integer(L, "handshake_rate_per_host", link.handshake_rate_per_host);
  lua_setfield(L, -2, "member");
}

/* node_defaults() -> { timeout = 60.0, max_peers = 1000, …, cluster = { heartbeat = 0.05, … } } */
static int l_defaults(lua_State *L) {
  const struct holt_node_config node = holt_node_defaults();
  const struct holt_links_config *link = &node.link;
  lua_newtable(L);
  holt__set_seconds(L, "timeout", link->timeout_ms);
  holt__set_seconds(L, "ack_interval", link->ack_interval_ms);
  holt__set_seconds(L, "buffer_timeout", link->buffer_timeout_ms);
  holt__set_seconds(L, "backoff_min", link->backoff_min_ms);
  holt__set_seconds(L, "backoff_max", link->backoff_max_ms);
  holt__set_seconds(L, "handshake_timeout", link->handshake_timeout_ms);
  holt__set_seconds(L, "drain_timeout", node.drain_timeout_ms);
  holt__set_integer(L, "buffer_bytes", link->buffer_bytes);
  holt__set_integer(L, "frame_max", link->frame_max);
  holt__set_integer(L, "max_peers", link->max_peers);
  holt__set_integer(L, "max_away", link->max_away);
  holt__set_integer(L, "max_clients", link->max_clients);
  holt__set_integer(L, "max_handshakes", link->max_handshakes);
  holt__set_integer(L, "max_handshakes_per_host", link->max_handshakes_per_host);
  holt__set_integer(L, "handshake_rate", link->handshake_rate);
  holt__set_integer(L, "handshake_rate_per_host", link->handshake_rate_per_host);
  holt__set_integer(L, "flood_rate", link->flood_rate);
  holt__set_integer(L, "max_link_memory", link->max_link_memory);
  lua_newtable(L);
  holt__set_seconds(L, "election_timeout", node.cluster.election_ms);
  holt__set_seconds(L, "heartbeat", node.cluster.heartbeat_ms);
  holt__set_integer(L, "snapshot_threshold", HOLT_CLUSTER_SNAPSHOT_ENTRIES);
  holt__set_integer(L, "max_entry_bytes", node.cluster.entry_bytes_max);
  holt__set_seconds(L, "client_timeout", node.cluster.client_timeout_ms);
  holt__set_integer(L, "priority", node.cluster.priority);
  lua_setfield(L, -2, "cluster");
  set_member(L, node.link);
  return 1;
}

void holt_binding_defaults(lua_State *L) {
  holt__set_function(L, "node_defaults", l_defaults);
}
