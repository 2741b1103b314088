/* defaults.c - the defaults of holt.node's options, for the reference and its tests. */
#include "binding/binding.h"
#include "node/node.h"

struct setting {
  const char *name;
  uint64_t value;
};

static void set_seconds(lua_State *L, struct setting ms) {
  lua_pushnumber(L, (lua_Number)ms.value / 1000.0);
  lua_setfield(L, -2, ms.name);
}

static void set_count(lua_State *L, struct setting count) {
  lua_pushinteger(L, (lua_Integer)count.value);
  lua_setfield(L, -2, count.name);
}

/* The defaults that differ at a member of a cluster. */
static void set_member(lua_State *L, struct holt_links_config link) {
  holt_links_widen_door(&link);
  lua_newtable(L);
  set_count(L, (struct setting){"max_handshakes", link.max_handshakes});
  set_count(L, (struct setting){"max_handshakes_per_host", link.max_handshakes_per_host});
  set_count(L, (struct setting){"handshake_rate", link.handshake_rate});
  set_count(L, (struct setting){"handshake_rate_per_host", link.handshake_rate_per_host});
  lua_setfield(L, -2, "member");
}

/* node_defaults() -> { timeout = 60.0, buffer_max = 1000, …, cluster = { heartbeat = 0.05, … } } */
static int l_defaults(lua_State *L) {
  const struct holt_node_config node = holt_node_defaults();
  const struct holt_links_config *link = &node.link;
  const struct setting times[] = {
      {"timeout", link->timeout_ms},
      {"ack_interval", link->ack_interval_ms},
      {"buffer_timeout", link->buffer_timeout_ms},
      {"backoff_min", link->backoff_min_ms},
      {"backoff_max", link->backoff_max_ms},
      {"handshake_timeout", link->handshake_timeout_ms},
      {"drain_timeout", node.drain_timeout_ms},
  };
  const struct setting counts[] = {
      {"buffer_max", link->buffer_max},
      {"buffer_bytes", link->buffer_bytes},
      {"frame_max", link->frame_max},
      {"max_peers", link->max_peers},
      {"max_away", link->max_away},
      {"max_clients", link->max_clients},
      {"max_handshakes", link->max_handshakes},
      {"max_handshakes_per_host", link->max_handshakes_per_host},
      {"handshake_rate", link->handshake_rate},
      {"handshake_rate_per_host", link->handshake_rate_per_host},
      {"flood_rate", link->flood_rate},
      {"max_link_memory", link->max_link_memory},
  };
  lua_newtable(L);
  for (size_t i = 0; i < sizeof times / sizeof *times; i++) set_seconds(L, times[i]);
  for (size_t i = 0; i < sizeof counts / sizeof *counts; i++) set_count(L, counts[i]);
  lua_newtable(L);
  set_seconds(L, (struct setting){"election_timeout", node.cluster.election_ms});
  set_seconds(L, (struct setting){"heartbeat", node.cluster.heartbeat_ms});
  set_count(L, (struct setting){"snapshot_threshold", HOLT_CLUSTER_SNAPSHOT_ENTRIES});
  set_count(L, (struct setting){"max_entry_bytes", node.cluster.entry_bytes_max});
  set_seconds(L, (struct setting){"client_timeout", node.cluster.client_timeout_ms});
  set_count(L, (struct setting){"priority", node.cluster.priority});
  lua_setfield(L, -2, "cluster");
  set_member(L, node.link);
  return 1;
}

void holt_binding_defaults(lua_State *L) {
  lua_pushcfunction(L, l_defaults);
  lua_setfield(L, -2, "node_defaults");
}
