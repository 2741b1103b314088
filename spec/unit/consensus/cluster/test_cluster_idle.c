/* What an idle link to a member carries. */
#include "base/log.h"
#include "clusters.h"

enum { SETTLE_MS = 30000, IDLE_MS = 600000 };

static struct holt_node *start_in(struct holt_env *env, const char *name, const char *cluster) {
  static const struct holt_node_ops ops = {0};
  struct holt_node_config config = holt_node_defaults();
  struct holt_node *node;
  struct holt_err err;
  config.link.name = name;
  config.insecure = true;
  config.cluster.members = 1;
  if (cluster) config.cluster.name = cluster;
  assert_int_equal(holt_node_new(env, &config, &ops, NULL, &node, &err), 0);
  return node;
}

static uint64_t bytes_both_ways(struct room *room) {
  return holt_sim_bytes(room->sim, "a", "b") + holt_sim_bytes(room->sim, "b", "a");
}

/* Node b dials node a. The arguments name their clusters; NULL: the node is in none. */
static uint64_t idle_bytes(const char *of_a, const char *of_b) {
  struct room *room = room_new(1);
  struct holt_node *a = start_in(holt_sim_host(room->sim, "a"), "a", of_a);
  struct holt_node *b = start_in(holt_sim_host(room->sim, "b"), "b", of_b);
  struct holt_peer *peer;
  struct holt_err err;
  assert_int_equal(holt_node_listen(a, "a:7001", NULL, &err), 0);
  assert_int_equal(holt_node_connect(b, "a:7001", &peer, &err), 0);
  holt_sim_run(room->sim, SETTLE_MS);
  uint64_t before = bytes_both_ways(room);
  holt_sim_run(room->sim, IDLE_MS);
  uint64_t bytes = bytes_both_ways(room) - before;
  holt_node_free(a);
  holt_node_free(b);
  room_free(room);
  return bytes;
}

static void a_link_to_a_member_is_as_quiet_as_one_between_plain_nodes(void **state) {
  (void)state;
  uint64_t plain = idle_bytes(NULL, NULL);
  assert_in_range(idle_bytes("shop", NULL), 1, plain + plain / 4);
  assert_in_range(idle_bytes(NULL, "shop"), 1, plain + plain / 4);
  assert_in_range(idle_bytes("shop", "bank"), 1, plain + plain / 4);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_link_to_a_member_is_as_quiet_as_one_between_plain_nodes),
  };
  holt_log_set_level(HOLT_LOG_SILENT);
  return cmocka_run_group_tests(tests, NULL, NULL);
}
