/* Paths that are slow but move: no limit of a dial or of flow control starves them. */
#include "stations.h"

enum { KBIT_64 = 8000, WINDOW = 40000, LARGE = 50000 };

static void start_small(struct station *s, const char *name) {
  struct holt_node_config config = settings(name);
  config.link.window_bytes = WINDOW;
  config.link.timeout_ms = 60000;
  start(s, name, &config);
}

static void start_small_pair(void) {
  start_small(&n0, "n0");
  start_small(&n1, "n1");
  dial(&n1, "n0:7000");
  holt_sim_run(room, 3000);
}

/* n0 waits for room, as an emitter does. Returns how the emit has ended. */
static int emit_waiting(uint64_t number, size_t size) {
  int rc;
  while ((rc = emit_sized(&n0, number, size, NULL)) == HOLT_EAGAIN) holt_sim_run(room, 10);
  return rc;
}

static void delay_both_ways(uint64_t delay_ms) {
  holt_sim_delay(room, "n0", "n1", delay_ms * 1000);
  holt_sim_delay(room, "n1", "n0", delay_ms * 1000);
}

static void cut_both_ways(bool is_cut) {
  holt_sim_cut(room, "n0", "n1", is_cut);
  holt_sim_cut(room, "n1", "n0", is_cut);
}

static void dial_paced(uint64_t redial_ms) {
  dial(&n1, "n0:7000");
  holt_link_pace(holt_links_first(holt_node_links(n1.node)), redial_ms, 0);
}

/* --- Stalls -------------------------------------------------------------------------------------------- */

static void a_large_event_does_not_wait_for_the_interval_of_a_small_one(void **state) {
  (void)state;
  start_small_pair();
  uint64_t began_ms = holt_sim_now_ms(room);
  assert_int_equal(emit_waiting(1, 8), 0);
  assert_int_equal(emit_waiting(2, LARGE), 0);
  holt_sim_run(room, 50);
  assert_heard(&n1, 1, 2);
  assert_in_range(holt_sim_now_ms(room) - began_ms, 0, 200);
}

static void a_large_message_in_the_buffer_asks_for_the_acknowledgement_before_it(void **state) {
  (void)state;
  start_small(&n0, "n0");
  start_small(&n1, "n1");
  dial(&n0, "n1:7000");
  assert_int_equal(emit_sized(&n0, 1, 8, NULL), 0);
  assert_int_equal(emit_sized(&n0, 2, LARGE, NULL), 0);
  holt_sim_run(room, 200);
  assert_heard(&n1, 1, 2);
}

static void assert_all_pass_at_64_kbit(uint64_t count, size_t size) {
  start_small_pair();
  holt_sim_throttle(room, "n0", "n1", KBIT_64);
  for (uint64_t i = 1; i <= count; i++) assert_int_equal(emit_waiting(i, size), 0);
  holt_sim_run(room, 20000);
  assert_heard(&n1, 1, count);
}

static void large_events_pass_a_narrow_link_once_each(void **state) {
  (void)state;
  assert_all_pass_at_64_kbit(3, LARGE);
  assert_in_range(holt_sim_bytes(room, "n0", "n1"), 3 * LARGE, 4 * LARGE - 1);
}

static void small_events_pass_a_narrow_link(void **state) {
  (void)state;
  assert_all_pass_at_64_kbit(200, 1000);
}

static void a_relay_before_a_narrow_link_is_not_stalled(void **state) {
  (void)state;
  start_small(&n2, "n2");
  dial(&n2, "n1:7000");
  start_small_pair();
  holt_sim_throttle(room, "n1", "n2", KBIT_64);
  for (uint64_t i = 1; i <= 6; i++) assert_int_equal(emit_waiting(i, LARGE), 0);
  holt_sim_run(room, 40000);
  assert_heard(&n1, 1, 6);
  assert_heard(&n2, 1, 6);
}

static void a_peer_that_freezes_within_an_event_is_stalled_after_a_second(void **state) {
  (void)state;
  start_small_pair();
  holt_sim_throttle(room, "n0", "n1", KBIT_64);
  assert_int_equal(emit_waiting(1, LARGE), 0);
  assert_int_equal(emit_sized(&n0, 2, LARGE, NULL), HOLT_EAGAIN);
  holt_sim_run(room, 3000);
  assert_int_equal(emit_sized(&n0, 2, LARGE, NULL), HOLT_EAGAIN);
  holt_sim_pause(room, "n1", true);
  holt_sim_run(room, 1050);
  assert_int_equal(emit_sized(&n0, 2, LARGE, NULL), HOLT_ESTALLED);
  holt_sim_pause(room, "n1", false);
}

static void bytes_that_reach_a_stuck_handler_are_no_progress(void **state) {
  (void)state;
  start_small_pair();
  holt_sim_throttle(room, "n0", "n1", KBIT_64);
  n1.holds = true;
  for (uint64_t i = 1; emit_sized(&n0, i, 1000, NULL) == 0; i++) continue;
  holt_sim_run(room, 1500);
  assert_int_equal(emit_sized(&n0, 0, 1000, NULL), HOLT_ESTALLED);
}

/* --- Dials --------------------------------------------------------------------------------------------- */

static void a_paced_dial_reaches_a_node_that_is_further_away_than_its_pace(void **state) {
  (void)state;
  start_small(&n0, "n0");
  start_small(&n1, "n1");
  delay_both_ways(700);
  dial_paced(200);
  holt_sim_run(room, 5000);
  assert_true(status_of(&n1).is_up);
}

static void a_handshake_that_is_slower_than_the_pace_gets_more_time(void **state) {
  (void)state;
  start_small(&n0, "n0");
  start_small(&n1, "n1");
  holt_sim_throttle(room, "n0", "n1", 200);
  dial_paced(200);
  holt_sim_run(room, 10000);
  assert_true(status_of(&n1).is_up);
}

static void a_node_that_was_frozen_and_then_cut_off_is_met_within_the_pace(void **state) {
  (void)state;
  start_small(&n0, "n0");
  start_small(&n1, "n1");
  holt_sim_pause(room, "n0", true);
  dial_paced(200);
  holt_sim_run(room, 30000);
  cut_both_ways(true);
  holt_sim_pause(room, "n0", false);
  holt_sim_run(room, 30000);
  assert_false(status_of(&n1).is_up);
  cut_both_ways(false);
  holt_sim_run(room, 500);
  assert_true(status_of(&n1).is_up);
}

#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void) {
  const struct CMUnitTest tests[] = {
      T(a_large_event_does_not_wait_for_the_interval_of_a_small_one),
      T(a_large_message_in_the_buffer_asks_for_the_acknowledgement_before_it),
      T(large_events_pass_a_narrow_link_once_each),
      T(small_events_pass_a_narrow_link),
      T(a_relay_before_a_narrow_link_is_not_stalled),
      T(a_peer_that_freezes_within_an_event_is_stalled_after_a_second),
      T(bytes_that_reach_a_stuck_handler_are_no_progress),
      T(a_paced_dial_reaches_a_node_that_is_further_away_than_its_pace),
      T(a_handshake_that_is_slower_than_the_pace_gets_more_time),
      T(a_node_that_was_frozen_and_then_cut_off_is_met_within_the_pace),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
