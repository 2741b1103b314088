/* Who may come in, and what goes first when links take too much memory. */
#include "net/link/core/ingress.h"
#include "stations.h"

static const struct holt_ingress_config plain = {.connections_max = 10,
                                                 .connections_host_max = 10,
                                                 .handshakes_max = 6,
                                                 .handshakes_host_max = 3,
                                                 .rate = 100,
                                                 .host_rate = 50};

static enum holt_link_limit come(struct holt_ingress *ingress, const char *place, uint64_t now_ms) {
  struct holt_ingress_ticket ticket = {0};
  return holt__ingress_enter(ingress, place, now_ms, &ticket);
}

static void an_address_is_a_host_without_its_port(void **state) {
  (void)state;
  assert_true(holt__ingress_key("10.0.0.1:5") == holt__ingress_key("10.0.0.1:60000"));
  assert_true(holt__ingress_key("10.0.0.1:5") == holt__ingress_key("[::ffff:10.0.0.1]:5"));
  assert_true(holt__ingress_key("10.0.0.1:5") != holt__ingress_key("10.0.0.2:5"));
  assert_true(holt__ingress_key("[2001:db8:1:2::3]:5") == holt__ingress_key("[2001:db8:1:2:ffff::4]:6"));
  assert_true(holt__ingress_key("[2001:db8:1:2::3]:5") != holt__ingress_key("[2001:db8:1:3::3]:5"));
  assert_true(holt__ingress_key("unix") == holt__ingress_key("unix"));
  assert_true(holt__ingress_key("") != holt__ingress_key("unix"));
  holt__ingress_key("[");
  holt__ingress_key(":");
}

static void unfinished_handshakes_are_bounded_by_address_and_in_all(void **state) {
  (void)state;
  struct holt_ingress ingress;
  struct holt_ingress_ticket first = {0};
  holt__ingress_init(&ingress, &plain, 5);
  assert_int_equal(holt__ingress_enter(&ingress, "a:1", 5, &first), HOLT_LIMIT_COUNT);
  assert_int_equal(come(&ingress, "a:2", 5), HOLT_LIMIT_COUNT);
  assert_int_equal(come(&ingress, "a:3", 5), HOLT_LIMIT_COUNT);
  assert_int_equal(come(&ingress, "a:4", 5), HOLT_LIMIT_HOST_HANDSHAKES);
  assert_int_equal(come(&ingress, "b:1", 5), HOLT_LIMIT_COUNT); /* others are not hindered */
  holt__ingress_established(&ingress, &first);
  assert_int_equal(come(&ingress, "a:5", 5), HOLT_LIMIT_COUNT);
  assert_int_equal(come(&ingress, "b:2", 5), HOLT_LIMIT_COUNT);
  assert_int_equal(come(&ingress, "b:3", 5), HOLT_LIMIT_COUNT);
  assert_int_equal(come(&ingress, "c:1", 5), HOLT_LIMIT_HANDSHAKES);
  holt__ingress_leave(&ingress, &first);
  holt__ingress_leave(&ingress, &first); /* harmless */
  assert_int_equal(ingress.connections, 6);
  holt__ingress_free(&ingress);
}

static void open_connections_are_bounded(void **state) {
  (void)state;
  struct holt_ingress ingress;
  struct holt_ingress_ticket tickets[10] = {0}, late = {0};
  holt__ingress_init(&ingress, &plain, 0);
  for (int i = 0; i < 10; i++) {
    assert_int_equal(holt__ingress_enter(&ingress, "a:1", 0, &tickets[i]), HOLT_LIMIT_COUNT);
    holt__ingress_established(&ingress, &tickets[i]);
  }
  assert_int_equal(holt__ingress_enter(&ingress, "a:1", 0, &late), HOLT_LIMIT_CONNECTIONS);
  holt__ingress_leave(&ingress, &late); /* it never came in */
  assert_int_equal(ingress.connections, 10);
  holt__ingress_leave(&ingress, &tickets[3]);
  assert_int_equal(holt__ingress_enter(&ingress, "a:1", 0, &late), HOLT_LIMIT_COUNT);
  holt__ingress_free(&ingress);
}

/* So many come and go at once, of those that try twice each millisecond. */
static unsigned let_in(struct holt_ingress *ingress, const char *place, uint64_t from_ms, uint64_t to_ms) {
  unsigned count = 0;
  for (uint64_t now = from_ms; now < to_ms; now++)
    for (int twice = 0; twice < 2; twice++) {
      struct holt_ingress_ticket ticket = {0};
      count += holt__ingress_enter(ingress, place, now, &ticket) == HOLT_LIMIT_COUNT;
      holt__ingress_leave(ingress, &ticket);
    }
  return count;
}

static void open_connections_of_one_address_are_bounded(void **state) {
  (void)state;
  struct holt_ingress_config config = plain;
  struct holt_ingress ingress;
  struct holt_ingress_ticket ticket[2] = {0}, other = {0};
  config.connections_host_max = 2;
  holt__ingress_init(&ingress, &config, 0);
  for (int i = 0; i < 2; i++) {
    assert_int_equal(holt__ingress_enter(&ingress, "10.0.0.1:1", 0, &ticket[i]), HOLT_LIMIT_COUNT);
    holt__ingress_established(&ingress, &ticket[i]);
  }
  assert_int_equal(holt__ingress_enter(&ingress, "10.0.0.1:2", 0, &other), HOLT_LIMIT_HOST_CONNECTIONS);
  assert_int_equal(holt__ingress_enter(&ingress, "10.0.0.2:1", 0, &other), HOLT_LIMIT_COUNT);
  holt__ingress_leave(&ingress, &ticket[0]);
  assert_int_equal(holt__ingress_enter(&ingress, "10.0.0.1:3", 0, &ticket[0]), HOLT_LIMIT_COUNT);
  holt__ingress_free(&ingress);
}

static void a_flood_gets_a_burst_and_then_its_rate(void **state) {
  (void)state;
  struct holt_ingress ingress;
  holt__ingress_init(&ingress, &plain, 0);
  assert_int_equal(let_in(&ingress, "a:1", 0, 1000), 50 + 49);
  assert_int_equal(let_in(&ingress, "a:1", 1000, 3000), 100);
  assert_int_equal(let_in(&ingress, "b:1", 3000, 3001), 2); /* another address has its own */
  assert_int_equal(let_in(&ingress, "a:1", 10000, 10001), 2);
  holt__ingress_free(&ingress);
}

static void the_table_of_addresses_is_bounded(void **state) {
  (void)state;
  struct holt_ingress ingress;
  struct holt_ingress_config config = {.connections_max = 100000,
                                       .connections_host_max = 100000,
                                       .handshakes_max = 100000,
                                       .handshakes_host_max = 2,
                                       .rate = 1000000,
                                       .host_rate = 5};
  char place[32];
  holt__ingress_init(&ingress, &config, 0);
  for (unsigned i = 0; i < 3 * HOLT_INGRESS_HOSTS; i++) { /* all stay in their handshake */
    snprintf(place, sizeof place, "10.0.%u.%u:1", i / 256, i % 256);
    assert_int_equal(come(&ingress, place, i), HOLT_LIMIT_COUNT);
    assert_in_range(ingress.hosts.count, 1, HOLT_INGRESS_HOSTS);
  }
  assert_int_equal(ingress.handshakes, 3 * HOLT_INGRESS_HOSTS);
  holt__ingress_free(&ingress);
  holt__ingress_init(&ingress, &config, 0);
  for (unsigned i = 0; i < 3 * HOLT_INGRESS_HOSTS; i++) { /* all leave at once */
    snprintf(place, sizeof place, "10.0.%u.%u:1", i / 256, i % 256);
    assert_int_equal(let_in(&ingress, place, i, i + 1), 2);
    assert_in_range(ingress.hosts.count, 1, HOLT_INGRESS_HOSTS);
  }
  holt__ingress_free(&ingress);
}

/* --- Whole nodes ---------------------------------------------------------------------------------- */

static void keep_stream(void *arg, struct holt_stream *stream, const struct holt_err *err) {
  (void)err;
  *(struct holt_stream **)arg = stream;
}

static uint64_t limited(enum holt_link_limit limit) {
  struct holt_limit found;
  holt_links_limit(holt_node_links(n0.node), limit, &found);
  return found.reached;
}

static void who_stalls_the_handshake_is_let_go_and_others_come_in(void **state) {
  (void)state;
  struct holt_node_config config = settings("n0");
  config.link.timeout_ms = 60000;
  config.link.max_handshakes_per_host = 4;
  start(&n0, "n0", &config);
  start_named(&n1, "n1");
  struct holt_env *outside = holt_sim_host(room, "x");
  struct holt_stream *streams[6] = {0};
  for (int i = 0; i < 6; i++) holt_env_dial(outside, "n0:7000", keep_stream, &streams[i]);
  holt_sim_run(room, 100);
  assert_int_equal(limited(HOLT_LIMIT_HOST_HANDSHAKES), 2);
  assert_int_equal(n0.refusal.code, HOLT_ELIMIT);
  assert_int_equal(n0.refused, 1); /* told once for both, for now */
  assert_non_null(strstr(n0.refusal.message, "max_handshakes_per_host"));
  dial(&n1, "n0:7000");
  emit(&n1, 1, 3);
  for (int second = 0; second < 12; second++) { /* a byte now and then does not keep them */
    for (int i = 0; i < 6; i++) (void)holt_stream_write(streams[i], "\0", 1);
    holt_sim_run(room, 1000);
  }
  assert_int_equal(limited(HOLT_LIMIT_HANDSHAKE_TIME), 4);
  assert_heard(&n0, 1, 3);
  holt_sim_run(room, 61000);
  assert_in_range(n0.refused, 2, 4); /* the others of the first minute */
  for (int i = 0; i < 6; i++) holt_stream_close(streams[i], true);
}

static void a_node_that_is_turned_away_comes_back_by_itself(void **state) {
  (void)state;
  struct holt_node_config config = settings("n0");
  config.link.max_handshakes = 1;
  config.link.handshake_timeout_ms = 2000;
  start(&n0, "n0", &config);
  start_named(&n1, "n1");
  struct holt_stream *stream = NULL;
  holt_env_dial(holt_sim_host(room, "x"), "n0:7000", keep_stream, &stream);
  holt_sim_run(room, 100);
  dial(&n1, "n0:7000");
  emit(&n1, 1, 3);
  holt_sim_run(room, 100);
  assert_int_equal(n1.last_err.code, HOLT_ELIMIT);
  assert_non_null(strstr(n1.last_err.message, "max_handshakes"));
  holt_sim_run(room, 20000);
  assert_heard(&n0, 1, 3);
  holt_stream_close(stream, true);
}

static void knock_with_http(struct holt_env *outside) {
  struct holt_stream *stream = NULL;
  holt_env_dial(outside, "n0:7000", keep_stream, &stream);
  holt_sim_run(room, 10);
  (void)holt_stream_write(stream, "GET / HTTP/1.1\r\n\r\n", 18);
  holt_sim_run(room, 10);
  holt_stream_close(stream, true);
}

static void the_same_refusal_is_told_once_a_minute(void **state) {
  (void)state;
  struct holt_env *outside = holt_sim_host(room, "x");
  start_named(&n0, "n0");
  for (int i = 0; i < 10; i++) knock_with_http(outside);
  assert_int_equal(n0.refused, 1);
  holt_sim_run(room, 61000);
  assert_int_equal(n0.refused, 2);
  assert_non_null(strstr(n0.refusal.message, "9 more"));
}

static void a_flood_of_refusals_is_told_by_its_number(void **state) {
  (void)state;
  start_named(&n0, "n0");
  for (int i = 0; i < 300; i++) {
    char name[16];
    snprintf(name, sizeof name, "x%d", i);
    knock_with_http(holt_sim_host(room, name));
  }
  assert_int_equal(n0.refused, 100);
  holt_sim_run(room, 61000);
  assert_int_equal(n0.refused, 101);
  assert_non_null(strstr(n0.refusal.message, "200 more"));
}

static void start_small(struct station *s, const char *name, uint64_t memory, enum holt_overflow overflow) {
  struct holt_node_config config = settings(name);
  config.link.max_link_memory = memory;
  config.link.frame_max = 65536;
  config.link.buffer_max = 100000;
  config.link.window_bytes = 128 * 1024;
  config.link.overflow = overflow;
  start(s, name, &config);
}

static void the_oldest_events_of_peers_that_are_away_go_first(void **state) {
  (void)state;
  start_small(&n0, "n0", 2 << 20, HOLT_OVERFLOW_DROP_OLDEST);
  start_named(&n1, "n1");
  start_named(&n2, "n2");
  dial(&n1, "n0:7000");
  dial(&n2, "n0:7000");
  holt_sim_run(room, 1000);
  holt_sim_cut(room, "n0", "n1", true);
  holt_sim_cut(room, "n1", "n0", true);
  holt_sim_run(room, 10000);
  for (uint64_t i = 1; i <= 400; i++) {
    assert_int_equal(emit_sized(&n0, i, 10000, NULL), 0);
    holt_sim_run(room, 10);
    assert_in_range(holt_links_memory(holt_node_links(n0.node)), 0, 1 << 20);
  }
  holt_sim_run(room, 2000);
  assert_heard(&n2, 1, 400); /* nobody who is there misses anything */
  assert_int_not_equal(limited(HOLT_LIMIT_MEMORY), 0);
  assert_int_equal(n0.notices[HOLT_PEER_DROPPED], limited(HOLT_LIMIT_MEMORY));
  holt_sim_cut(room, "n0", "n1", false);
  holt_sim_cut(room, "n1", "n0", false);
  holt_sim_run(room, 60000);
  assert_in_range(n1.heard_count, 50, 90);
  assert_int_equal(n1.heard[n1.heard_count - 1], 400);
  assert_int_equal(n1.heard_count + n1.lost, 400);
  assert_int_equal(holt_links_memory(holt_node_links(n0.node)), 0);
}

static void an_emitter_that_wants_no_loss_is_told_to_wait(void **state) {
  (void)state;
  start_small(&n0, "n0", 2 << 20, HOLT_OVERFLOW_ERROR);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  holt_sim_cut(room, "n0", "n1", true);
  holt_sim_cut(room, "n1", "n0", true);
  holt_sim_run(room, 10000);
  uint64_t taken = 0;
  while (taken < 400 && emit_sized(&n0, taken + 1, 10000, NULL) == 0) taken++;
  assert_in_range(taken, 70, 80);
  assert_int_equal(n0.notices[HOLT_PEER_DROPPED], 0);
  holt_sim_cut(room, "n0", "n1", false);
  holt_sim_cut(room, "n1", "n0", false);
  holt_sim_run(room, 60000);
  assert_heard(&n1, 1, taken);
}

#define IN_ROOM(f) cmocka_unit_test_setup_teardown(f, setup, teardown)

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(an_address_is_a_host_without_its_port),
      cmocka_unit_test(unfinished_handshakes_are_bounded_by_address_and_in_all),
      cmocka_unit_test(open_connections_are_bounded),
      cmocka_unit_test(open_connections_of_one_address_are_bounded),
      cmocka_unit_test(a_flood_gets_a_burst_and_then_its_rate),
      cmocka_unit_test(the_table_of_addresses_is_bounded),
      IN_ROOM(who_stalls_the_handshake_is_let_go_and_others_come_in),
      IN_ROOM(a_node_that_is_turned_away_comes_back_by_itself),
      IN_ROOM(the_same_refusal_is_told_once_a_minute),
      IN_ROOM(a_flood_of_refusals_is_told_by_its_number),
      IN_ROOM(the_oldest_events_of_peers_that_are_away_go_first),
      IN_ROOM(an_emitter_that_wants_no_loss_is_told_to_wait),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
