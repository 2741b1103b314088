/* Nodes that are not here: how long a closing node waits for them, and what is kept and told of them. */
#include <malloc.h>

#include "base/log.h"
#include "net/link/stations.h"

/* A node as short programs make one: it dials, and neither listens nor subscribes. */
static void start_client(struct station *s, const char *name) {
  struct holt_node_config config = settings(name);
  s->env = holt_sim_host(room, name);
  assert_int_equal(holt_node_new(s->env, &config, &ops, s, &s->node, NULL), 0);
  dial(s, "n0:7000");
}

/* Nobody hears the other any more, as when a cable is pulled. */
static void part(const char *a, const char *b, bool is_cut) {
  holt_sim_cut(room, a, b, is_cut);
  holt_sim_cut(room, b, a, is_cut);
}

static uint64_t undelivered(const struct station *s) {
  const char *whom;
  return holt_node_undelivered(s->node, &whom);
}

/* --- Closing with something left to send ---------------------------------------------------------- */

static void a_closing_node_delivers_to_one_that_it_still_dials(void **state) {
  (void)state;
  start_client(&n1, "n1");
  emit(&n1, 1, 3);
  holt_node_close(n1.node);
  holt_sim_run(room, 3000);
  assert_false(n1.is_closed);
  start_named(&n0, "n0");
  holt_sim_run(room, 1000);
  assert_true(n1.is_closed);
  assert_heard(&n0, 1, 3);
  assert_int_equal(undelivered(&n1), 0);
  assert_int_equal(n1.notices[HOLT_PEER_DROPPED], 0);
}

static void what_a_closing_node_could_not_deliver_is_counted_and_told(void **state) {
  (void)state;
  start_client(&n1, "n1");
  emit(&n1, 1, 3);
  holt_node_close(n1.node);
  holt_sim_run(room, 4900);
  assert_false(n1.is_closed);
  holt_sim_run(room, 200);
  assert_true(n1.is_closed);
  assert_int_equal(undelivered(&n1), 3);
  assert_int_equal(n1.notices[HOLT_PEER_DROPPED], 3);
}

static void a_second_close_does_not_wait_and_tells_too(void **state) {
  (void)state;
  start_client(&n1, "n1");
  emit(&n1, 1, 3);
  holt_node_close(n1.node);
  holt_node_close(n1.node);
  holt_sim_run(room, 10);
  assert_true(n1.is_closed);
  assert_int_equal(undelivered(&n1), 3);
}

static void a_node_that_has_nothing_for_the_absent_one_closes_at_once(void **state) {
  (void)state;
  start_client(&n1, "n1");
  holt_node_close(n1.node);
  holt_sim_run(room, 100);
  assert_true(n1.is_closed);
  assert_int_equal(undelivered(&n1), 0);
}

static void a_peer_that_has_been_gone_for_long_holds_up_no_end(void **state) {
  (void)state;
  start_client(&n1, "n1");
  holt_sim_run(room, 6000);
  emit(&n1, 1, 2);
  holt_node_close(n1.node);
  holt_sim_run(room, 100);
  assert_true(n1.is_closed);
  assert_int_equal(undelivered(&n1), 2);
}

static void a_peer_that_said_goodbye_holds_up_no_end(void **state) {
  (void)state;
  start_named(&n0, "n0");
  start_client(&n1, "n1");
  holt_sim_run(room, 1000);
  holt_node_close(n0.node);
  holt_sim_run(room, 500);
  emit(&n1, 1, 2);
  holt_node_close(n1.node);
  holt_sim_run(room, 100);
  assert_true(n1.is_closed);
  assert_int_equal(undelivered(&n1), 2);
}

static void what_was_handled_before_a_goodbye_does_not_count_as_lost(void **state) {
  (void)state;
  start_named(&n0, "n0");
  start_client(&n1, "n1");
  holt_sim_run(room, 1000);
  emit(&n1, 1, 2);
  holt_sim_run(room, 20); /* less than the interval of acknowledgements */
  holt_node_close(n0.node);
  holt_sim_run(room, 500);
  holt_node_close(n1.node);
  holt_sim_run(room, 500);
  assert_heard(&n0, 1, 2);
  assert_int_equal(undelivered(&n1), 0);
}

/* --- What is kept --------------------------------------------------------------------------------- */

static void peers_that_are_away_take_no_place_of_others(void **state) {
  (void)state;
  struct holt_node_config config = settings("n0");
  config.link.max_peers = 1;
  start(&n0, "n0", &config);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  part("n0", "n1", true);
  holt_sim_run(room, 6000);
  start_named(&n2, "n2");
  dial(&n2, "n0:7000");
  holt_sim_run(room, 1000);
  emit(&n0, 1, 1);
  holt_sim_run(room, 100);
  assert_heard(&n2, 1, 1);
  assert_int_equal(n0.refused, 0);
}

static void a_client_that_needs_nothing_is_forgotten_with_its_goodbye(void **state) {
  (void)state;
  start_named(&n0, "n0");
  start_client(&n1, "n1");
  holt_sim_run(room, 1000);
  assert_non_null(holt_links_first_peer(holt_node_links(n0.node)));
  holt_node_close(n1.node);
  holt_sim_run(room, 500);
  assert_null(holt_links_first_peer(holt_node_links(n0.node)));
  assert_null(holt_links_first(holt_node_links(n0.node)));
  assert_int_equal(n0.notices[HOLT_PEER_CLOSE], 1);
}

static void a_node_that_handles_events_gets_them_after_its_goodbye(void **state) {
  (void)state;
  start_named(&n0, "n0");
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  holt_node_close(n1.node);
  holt_sim_run(room, 500);
  emit(&n0, 1, 3);
  kill_station(&n1);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  assert_heard(&n1, 1, 3);
}

/* n1 has closed; its next start gets what n0 emits until then. */
static void assert_kept_for_next_start(void) {
  holt_node_close(n1.node);
  holt_sim_run(room, 500);
  assert_true(n1.is_closed);
  emit(&n0, 1, 3);
  kill_station(&n1);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  assert_heard(&n1, 1, 3);
}

static void so_does_one_that_has_let_go_of_its_subscriptions(void **state) {
  (void)state;
  start_named(&n0, "n0");
  start_client(&n1, "n1");
  struct holt_events *bus = holt_node_events(n1.node);
  holt_events_unsubscribe(bus, holt_events_subscribe(bus, "t", 1, on_event, &n1));
  holt_sim_run(room, 1000);
  assert_kept_for_next_start();
}

static void so_does_one_that_has_passed_events_on(void **state) {
  (void)state;
  start_named(&n0, "n0");
  start_named(&n2, "n2");
  start_client(&n1, "n1");
  struct holt_peer *other = dial(&n1, "n2:7000");
  holt_sim_run(room, 1000);
  holt_peer_close(other);
  holt_sim_run(room, 100);
  assert_kept_for_next_start();
}

static void beyond_max_away_the_one_gone_for_longest_is_forgotten_and_told(void **state) {
  (void)state;
  struct holt_node_config config = settings("n0");
  config.link.max_away = 1;
  start(&n0, "n0", &config);
  start_named(&n1, "n1");
  start_named(&n2, "n2");
  dial(&n1, "n0:7000");
  dial(&n2, "n0:7000");
  holt_sim_run(room, 1000);
  part("n0", "n1", true);
  holt_sim_run(room, 6000);
  emit(&n0, 1, 4);
  holt_sim_run(room, 100);
  assert_int_equal(n0.notices[HOLT_PEER_DROPPED], 0);
  part("n0", "n2", true);
  holt_sim_run(room, 6000);
  assert_int_equal(n0.notices[HOLT_PEER_DROPPED], 4);
  assert_int_equal(n0.notices[HOLT_PEER_CLOSE], 1);
  part("n0", "n1", false);
  holt_sim_run(room, 40000);
  assert_int_equal(n1.heard_count, 0);
  assert_int_equal(n1.lost, 4); /* each once, and no more */
  emit(&n0, 5, 6);
  holt_sim_run(room, 10000);
  assert_heard(&n1, 5, 6);
  assert_int_equal(n1.lost, 4);
}

static unsigned count_links(const struct station *s) {
  unsigned count = 0;
  struct holt_links *links = holt_node_links(s->node);
  for (struct holt_link *link = holt_links_first(links); link != NULL; link = holt_links_next(links, link))
    count++;
  return count;
}

static void unfinished_handshakes_count_as_away_and_are_forgotten_first(void **state) {
  (void)state;
  static const char *const names[] = {"x0", "x1", "x2", "x3"};
  struct holt_node_config config = settings("n0");
  config.link.max_away = 2;
  start(&n0, "n0", &config);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  part("n0", "n1", true);
  holt_sim_run(room, 6000);
  emit(&n0, 1, 3);
  struct holt_env *far = holt_sim_host(room, "x");
  for (int i = 0; i < 4; i++) {
    open_x(far, i);
    x_name = names[i];
    say_hello_x(i, 7, 0);
    holt_sim_run(room, 50);
    holt_stream_close(xs[i].stream, true);
    holt_sim_run(room, 50);
  }
  assert_int_equal(count_links(&n0), 2);
  part("n0", "n1", false);
  holt_sim_run(room, 40000);
  assert_heard(&n1, 1, 3);
  holt_env_free(far);
}

static void a_disconnected_node_keeps_no_more_links_than_max_away(void **state) {
  (void)state;
  struct holt_node_config config = settings("n0");
  config.link.max_away = 0;
  start(&n0, "n0", &config);
  start_named(&n1, "n1");
  dial(&n0, "n1:7000");
  dial(&n0, "n2:7000"); /* nobody is there */
  holt_sim_run(room, 1000);
  part("n0", "n1", true);
  holt_sim_run(room, 6000);
  assert_int_equal(count_links(&n0), 2);
  holt_node_disconnect(n0.node);
  holt_sim_run(room, 100);
  assert_int_equal(count_links(&n0), 0);
}

/* n1 dials n0, is away, and n0 forgets it with five events for it. */
static void let_five_grow_old(void) {
  struct holt_node_config config = settings("n0");
  config.link.buffer_timeout_ms = 10000;
  start(&n0, "n0", &config);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  emit(&n0, 1, 2);
  holt_sim_run(room, 1000);
  part("n0", "n1", true);
  holt_sim_run(room, 6000);
  emit(&n0, 3, 7);
  holt_sim_run(room, 20000);
  assert_null(holt_links_first(holt_node_links(n0.node)));
  assert_int_equal(n0.notices[HOLT_PEER_DROPPED], 5);
  assert_int_equal(n0.last_err.code, HOLT_ETIMEOUT);
  assert_heard(&n1, 1, 2);
}

static void events_that_grow_old_for_one_that_dialled_us_are_told_on_both_sides(void **state) {
  (void)state;
  let_five_grow_old();
  part("n0", "n1", false);
  holt_sim_run(room, 40000);
  assert_heard(&n1, 1, 2);
  assert_int_equal(n1.lost, 5);
}

static void a_forgotten_peer_that_sends_again_is_not_heard_twice(void **state) {
  (void)state;
  struct holt_node_config config = settings("n0");
  config.link.buffer_timeout_ms = 10000;
  start(&n0, "n0", &config);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 1000);
  holt_sim_cut(room, "n0", "n1", true); /* no acknowledgement gets back */
  emit(&n1, 1, 3);
  holt_sim_run(room, 100);
  assert_heard(&n0, 1, 3);
  part("n0", "n1", true);
  holt_sim_run(room, 16000);
  assert_null(holt_links_first(holt_node_links(n0.node)));
  part("n0", "n1", false);
  holt_sim_run(room, 40000);
  emit(&n1, 4, 5);
  holt_sim_run(room, 10000);
  assert_heard(&n0, 1, 5);
  assert_int_equal(n0.lost, 0);
}

static void so_they_are_to_a_new_boot_of_its_name(void **state) {
  (void)state;
  let_five_grow_old();
  kill_station(&n1);
  part("n0", "n1", false);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 10000);
  assert_int_equal(n1.heard_count, 0);
  assert_int_equal(n1.lost, 5);
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

/* --- Many origins, and many forgotten peers --------------------------------------------------------- */

enum { CROWD = 40 };
static struct station crowd[CROWD];

static void start_crowd(const char *prefix) {
  for (int i = 0; i < CROWD; i++) {
    char name[32];
    snprintf(name, sizeof name, "%s%d", prefix, i);
    start_client(&crowd[i], name);
  }
  holt_sim_run(room, 1000);
}

static void kill_crowd(void) {
  for (int i = 0; i < CROWD; i++) kill_station(&crowd[i]);
}

static void crowd_emits(uint64_t count) {
  for (int i = 0; i < CROWD; i++) emit(&crowd[i], 1, count);
  holt_sim_run(room, 3000);
}

/* n1 has no subscription when its link breaks, and then each node of the crowd emits three events. */
static void miss_new_origins(bool subscribes) {
  struct holt_node_config config = settings("n0");
  config.link.buffer_max = 5;
  start(&n0, "n0", &config);
  start_client(&n1, "n1");
  start_crowd("origin");
  part("n0", "n1", true);
  holt_sim_run(room, 6000);
  if (subscribes) holt_events_subscribe(holt_node_events(n1.node), ">", 1, on_event, &n1);
  crowd_emits(3);
  part("n0", "n1", false);
  holt_sim_run(room, 40000);
  kill_crowd();
}

static void a_peer_that_subscribes_while_away_learns_of_all_new_origins(void **state) {
  (void)state;
  miss_new_origins(true);
  assert_int_equal(n1.heard_count + n1.lost, CROWD * 3);
}

static void a_peer_that_returns_without_a_subscription_misses_nothing(void **state) {
  (void)state;
  miss_new_origins(false);
  assert_int_equal(n1.lost, 0);
}

static void a_forgotten_peer_learns_of_the_losses_of_all_origins(void **state) {
  (void)state;
  struct holt_node_config config = settings("n0");
  config.link.buffer_timeout_ms = 20000;
  start(&n0, "n0", &config);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  start_crowd("origin");
  kill_station(&n1);
  holt_sim_run(room, 6000);
  crowd_emits(3);
  holt_sim_run(room, 30000);
  assert_int_equal(n0.notices[HOLT_PEER_CLOSE], 1);
  start_named(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 10000);
  kill_crowd();
  assert_int_equal(n1.lost, CROWD * 3);
}

static void a_forgotten_peer_that_subscribes_while_away_learns_of_all_new_origins(void **state) {
  (void)state;
  struct holt_node_config config = settings("n0");
  config.link.buffer_timeout_ms = 20000;
  start(&n0, "n0", &config);
  start_client(&n1, "n1");
  start_crowd("origin");
  part("n0", "n1", true);
  holt_sim_run(room, 6000);
  holt_events_subscribe(holt_node_events(n1.node), ">", 1, on_event, &n1);
  crowd_emits(3);
  holt_sim_run(room, 30000);
  assert_int_equal(n0.notices[HOLT_PEER_CLOSE], 1);
  part("n0", "n1", false);
  holt_sim_run(room, 40000);
  kill_crowd();
  assert_int_equal(n1.heard_count + n1.lost, CROWD * 3);
}

static unsigned warnings, warned_events;

static void count_warning(void *arg, enum holt_log_level level, const char *text) {
  (void)arg, (void)level;
  if (strstr(text, "may get no 'gap'") == NULL) return;
  warnings++;
  warned_events += (unsigned)strtoul(text + strlen("n0: "), NULL, 10);
}

/* Each peer dies, misses one event of n0 that it may have subscribed to, and is forgotten. */
static void forget_peers(const char *prefix, int count, bool subscribes) {
  for (int i = 0; i < count; i++) {
    char name[32];
    snprintf(name, sizeof name, "%s%d", prefix, i);
    start_client(&n1, name);
    if (subscribes) holt_events_subscribe(holt_node_events(n1.node), ">", 1, on_event, &n1);
    holt_sim_run(room, 300);
    kill_station(&n1);
    holt_sim_run(room, 50);
    emit(&n0, 1, 1);
    holt_sim_run(room, 2000);
  }
}

static void start_forgetful(void) {
  struct holt_node_config config = settings("n0");
  config.link.buffer_timeout_ms = 1000;
  start(&n0, "n0", &config);
  warnings = warned_events = 0;
  holt_log_set_sink(count_warning, NULL);
}

static void a_warning_counts_the_losses_beyond_a_thousand_forgotten_peers(void **state) {
  (void)state;
  start_forgetful();
  forget_peers("listener", 1000, true);
  assert_int_equal(warnings, 0);
  forget_peers("further", 5, true);
  assert_int_equal(warnings, 1);
  holt_sim_run(room, 61000);
  holt_log_set_sink(NULL, NULL);
  assert_int_equal(warnings, 2);
  assert_int_equal(warned_events, 5);
}

static void forgotten_peers_that_lost_nothing_displace_none_that_did(void **state) {
  (void)state;
  start_forgetful();
  forget_peers("listener", 1, true);
  forget_peers("idle", 1005, false);
  start_named(&n1, "listener0");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 10000);
  holt_log_set_sink(NULL, NULL);
  assert_int_equal(warnings, 0);
  assert_true(n1.lost >= 1);
}

static size_t heap_bytes(void) {
  struct mallinfo2 info = mallinfo2();
  return info.uordblks + info.hblkhd;
}

/* Each peer dies, is passed over by one event of each node of the crowd, and is forgotten. */
static void forget_bystanders(const char *prefix, int count) {
  for (int i = 0; i < count; i++) {
    char name[32];
    snprintf(name, sizeof name, "%s%d", prefix, i);
    start_client(&n1, name);
    holt_events_subscribe(holt_node_events(n1.node), "other", 5, on_event, &n1);
    holt_sim_run(room, 300);
    kill_station(&n1);
    holt_sim_run(room, 50);
    crowd_emits(1);
  }
  holt_sim_run(room, 70000); /* The nodes forget the subscriptions of departed peers after a minute. */
}

/* A range takes 120 bytes. The rest allows for the peer's name and its simulated host. */
static void a_forgotten_peer_takes_under_190_bytes_for_each_origin(void **state) {
  (void)state;
  enum { PEERS = 30 };
  start_forgetful();
  holt_log_set_sink(NULL, NULL);
  start_crowd("origin");
  crowd_emits(4096); /* Their histories are full, and grow no further. */
  forget_bystanders("early", PEERS);
  size_t before = heap_bytes();
  forget_bystanders("late", PEERS);
  size_t after = heap_bytes();
  kill_crowd();
  assert_in_range(after, 0, before + (size_t)PEERS * CROWD * 190);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      T(a_closing_node_delivers_to_one_that_it_still_dials),
      T(what_a_closing_node_could_not_deliver_is_counted_and_told),
      T(a_second_close_does_not_wait_and_tells_too),
      T(a_node_that_has_nothing_for_the_absent_one_closes_at_once),
      T(a_peer_that_has_been_gone_for_long_holds_up_no_end),
      T(a_peer_that_said_goodbye_holds_up_no_end),
      T(what_was_handled_before_a_goodbye_does_not_count_as_lost),
      T(peers_that_are_away_take_no_place_of_others),
      T(a_client_that_needs_nothing_is_forgotten_with_its_goodbye),
      T(a_node_that_handles_events_gets_them_after_its_goodbye),
      T(so_does_one_that_has_let_go_of_its_subscriptions),
      T(so_does_one_that_has_passed_events_on),
      T(beyond_max_away_the_one_gone_for_longest_is_forgotten_and_told),
      T(unfinished_handshakes_count_as_away_and_are_forgotten_first),
      T(a_disconnected_node_keeps_no_more_links_than_max_away),
      T(events_that_grow_old_for_one_that_dialled_us_are_told_on_both_sides),
      T(so_they_are_to_a_new_boot_of_its_name),
      T(a_forgotten_peer_that_sends_again_is_not_heard_twice),
      T(a_peer_that_subscribes_while_away_learns_of_all_new_origins),
      T(a_peer_that_returns_without_a_subscription_misses_nothing),
      T(a_forgotten_peer_learns_of_the_losses_of_all_origins),
      T(a_forgotten_peer_that_subscribes_while_away_learns_of_all_new_origins),
      T(a_warning_counts_the_losses_beyond_a_thousand_forgotten_peers),
      T(forgotten_peers_that_lost_nothing_displace_none_that_did),
      T(a_forgotten_peer_takes_under_190_bytes_for_each_origin),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
