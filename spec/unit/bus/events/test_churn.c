/* Short-lived clients: what each costs a service must not grow with the number that came before. */
#include <malloc.h>

#include "bus/graph/graph_impl.h"
#include "net/link/core/core.h"
#include "net/link/stations.h"

enum { PACE_MS = 10, AT_ONCE = 8, SAMPLE = 100 };

struct client {
  struct holt_env *env;
  struct holt_node *node;
};

static struct client clients[AT_ONCE];
static unsigned started, answers, pace_ms;

static void on_request(void *arg, struct holt_request *request) {
  (void)arg;
  holt_request_reply(request, 0, holt_buf("", 0));
}

static void on_answer(void *arg, const struct holt_call_result *result) {
  (void)arg;
  if (result->err.code != 0) fail_msg("after %u clients: %s", started, result->err.message);
  answers++;
}

static void call(struct holt_node *node) {
  assert_non_null(holt_calls_call(holt_node_calls(node), "price", 5, 0, holt_buf("", 0), 1000, false,
                                  on_answer, NULL, NULL));
}

/* n0 serves; with `has_hub` the clients dial n1, which is linked with it. Clients come `step` times less
 * often than usual, and the nodes remember that many times fewer. */
static void start_thinned(bool has_hub, unsigned step) {
  struct holt_node_config config = settings("n0");
  config.link.max_away = 200 / step;
  started = answers = 0;
  pace_ms = PACE_MS * step;
  memset(clients, 0, sizeof clients);
  start(&n0, "n0", &config);
  holt_calls_serve(holt_node_calls(n0.node), "price", 5, on_request, NULL);
  if (!has_hub) return;
  config.link.name = "n1";
  start(&n1, "n1", &config);
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
}

static void start_service(bool has_hub) {
  start_thinned(has_hub, 1);
}

static void end_client(struct client *client) {
  if (client->node == NULL) return;
  holt_node_free(client->node);
  holt_env_free(client->env);
  client->node = NULL;
}

static void start_client(struct client *client, const char *host, const char *address) {
  static const struct holt_node_ops none = {0};
  struct holt_node_config config = settings(NULL);
  struct holt_peer *peer;
  client->env = holt_sim_host(room, host);
  assert_int_equal(holt_node_new(client->env, &config, &none, NULL, &client->node, NULL), 0);
  assert_int_equal(holt_node_connect(client->node, address, &peer, NULL), 0);
}

/* Each client calls and emits once. Returns the bytes that one was sent, in the mean. */
static uint64_t come_and_go(unsigned count, bool has_hub, bool is_killed) {
  uint64_t bytes = 0;
  char host[16];
  for (unsigned i = 0; i < count; i++, started++) {
    snprintf(host, sizeof host, "c%u", started % AT_ONCE);
    end_client(&clients[started % AT_ONCE]);
    start_client(&clients[started % AT_ONCE], host, has_hub ? "n1:7000" : "n0:7000");
    struct holt_node *busy = clients[(started + AT_ONCE - 4) % AT_ONCE].node;
    struct holt_node *done = clients[(started + AT_ONCE - 6) % AT_ONCE].node;
    if (busy != NULL) call(busy);
    if (busy != NULL)
      assert_int_equal(holt_events_emit(holt_node_events(busy), "t", 1, 0, holt_buf("", 0), NULL), 0);
    if (done != NULL && !is_killed) holt_node_close(done);
    for (int sign = -1; sign <= 1; sign += 2) {
      for (unsigned k = 0; k < AT_ONCE && k <= started; k++) {
        snprintf(host, sizeof host, "c%u", k);
        bytes += (uint64_t)sign * holt_sim_bytes(room, has_hub ? "n1" : "n0", host);
      }
      if (sign < 0) holt_sim_run(room, pace_ms);
    }
  }
  return bytes / count;
}

static size_t remembered(const struct station *s) {
  return holt_node_overlay(s->node)->graph->by_boot.count;
}

static void check_flat(bool has_hub, bool is_killed) {
  unsigned step = sample_step(3);
  start_thinned(has_hub, step);
  uint64_t first = come_and_go(SAMPLE, has_hub, is_killed);
  come_and_go(700 / step, has_hub, is_killed);
  size_t midway = remembered(&n0);
  come_and_go(600 / step, has_hub, is_killed);
  uint64_t last = come_and_go(SAMPLE, has_hub, is_killed);
  printf("%llu, then %llu bytes a client; %zu, then %zu vertices\n", (unsigned long long)first,
         (unsigned long long)last, midway, remembered(&n0));
  assert_in_range(last, 1, first * 3 / 2);
  assert_in_range(remembered(&n0), 1, midway * 5 / 4);
  assert_in_range(answers, started - AT_ONCE, started);
  for (unsigned i = 0; i < AT_ONCE; i++) end_client(&clients[i]);
}

static void clients_that_close_cost_the_same(void **state) {
  (void)state;
  check_flat(false, false);
}

static void clients_that_are_killed_cost_the_same(void **state) {
  (void)state;
  check_flat(false, true);
}

static void killed_clients_of_a_hub_cost_the_same(void **state) {
  (void)state;
  check_flat(true, true);
}

/* It does not notice the break, so its word stays the same: only its neighbour can bring it back. */
static void a_node_that_was_taken_for_gone_is_called_and_heard_again(void **state) {
  (void)state;
  start_service(true);
  start_named(&n2, "n2");
  holt_calls_serve(holt_node_calls(n2.node), "stock", 5, on_request, NULL);
  dial(&n2, "n1:7000");
  come_and_go(SAMPLE, true, false);
  holt_sim_pause(room, "n2", true);
  come_and_go(1200, true, false);
  for (unsigned i = 0; i < AT_ONCE; i++) end_client(&clients[i]);
  start_client(&clients[0], "c0", "n0:7000");
  holt_sim_run(room, 1000);
  holt_sim_pause(room, "n2", false);
  holt_sim_run(room, 3000);
  answers = 0;
  call(n2.node);
  assert_non_null(holt_calls_call(holt_node_calls(clients[0].node), "stock", 5, 0, holt_buf("", 0), 1000,
                                  false, on_answer, NULL, NULL));
  holt_sim_run(room, 1000);
  assert_int_equal(answers, 2);
  end_client(&clients[0]);
}

static void a_new_service_is_announced_at_once_after_many_clients(void **state) {
  (void)state;
  start_service(true);
  come_and_go(300, true, false);
  for (unsigned i = 0; i < AT_ONCE; i++) end_client(&clients[i]);
  holt_sim_run(room, 1000);
  holt_calls_serve(holt_node_calls(n1.node), "stock", 5, on_request, NULL);
  holt_sim_run(room, 200);
  assert_non_null(
      holt_graph_nearest(holt_node_overlay(n0.node)->graph, holt_buf_text("stock"), NULL, 0, 0).server);
}

static void the_extras_of_many_absent_peers_are_kept_once(void **state) {
  (void)state;
  start_service(false);
  come_and_go(200, false, true);
  for (unsigned i = 0; i < AT_ONCE; i++) end_client(&clients[i]);
  holt_sim_run(room, 10000);
  size_t before = mallinfo2().uordblks;
  emit(&n0, 1, 5000);
  assert_int_equal(status_of(&n0).buffered, 4096);
  assert_in_range(mallinfo2().uordblks - before, 0, 1000 * 1000);
}

static void extras_give_way_when_the_links_are_short_of_memory(void **state) {
  (void)state;
  struct holt_node_config config = settings("n0");
  config.link.frame_max = 16 * 1024;
  config.link.max_link_memory = 256 * 1024;
  config.link.overflow = HOLT_OVERFLOW_WAIT;
  start(&n0, "n0", &config);
  start_client(&clients[0], "c0", "n0:7000");
  holt_sim_run(room, 1000);
  end_client(&clients[0]);
  holt_sim_run(room, 10000);
  for (unsigned i = 0; i < 500; i++) assert_int_equal(emit_sized(&n0, i, 1000, NULL), 0);
  assert_in_range(holt_links_memory(holt_node_links(n0.node)), 64 * 1024, 128 * 1024);
  assert_int_equal(n0.notices[HOLT_PEER_DROPPED], 0);
}

#define T(test) cmocka_unit_test_setup_teardown(test, setup, teardown)

int main(void) {
  const struct CMUnitTest tests[] = {
      T(clients_that_close_cost_the_same),
      T(clients_that_are_killed_cost_the_same),
      T(killed_clients_of_a_hub_cost_the_same),
      T(a_node_that_was_taken_for_gone_is_called_and_heard_again),
      T(a_new_service_is_announced_at_once_after_many_clients),
      T(the_extras_of_many_absent_peers_are_kept_once),
      T(extras_give_way_when_the_links_are_short_of_memory),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
