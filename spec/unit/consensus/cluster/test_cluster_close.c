/* Members that close down: one in memory leaves its cluster, and nobody is held up. */
#include "clusters.h"

static int errors_told;

static void count_errors(void *arg, const struct holt_cluster_notice *notice) {
  (void)arg;
  errors_told += notice->event == HOLT_CLUSTER_ERROR;
}

static struct room *room_of(uint64_t seed, int count, bool is_durable) {
  struct room *room = room_new(seed);
  room->is_durable = is_durable;
  room->on_cluster = count_errors;
  errors_told = 0;
  for (int i = 0; i < count; i++) start(room, i, (uint32_t)count);
  for (int i = 0; i < count; i++) ready(room, i, 10000);
  return room;
}

static uint32_t members_of(struct room *room, int i) {
  struct holt_cluster_status status;
  holt_cluster_status(cluster_of(room, i), &status);
  return status.member_count;
}

static void members_in_memory_are_replaced_one_by_one_without_a_failed_call(void **state) {
  (void)state;
  for (uint64_t seed = first_seed(); seed <= last_seed(cheap_seeds_or(40, 4)); seed++) {
    struct room *room = room_of(seed, 3, false);
    assert_int_equal(set(room, 0, "k", "kept", 3000), 0);
    for (int round = 0; round < 6; round++) {
      int closes = round % 2 ? (round + (int)seed) % 3 : leader_of(room), other = (closes + 1) % 3;
      if (closes < 0) closes = 0;
      uint64_t took = close_some(room, 1u << closes);
      if (took > 1000) fail_msg("seed %d, round %d: closing took %d ms", (int)seed, round, (int)took);
      assert_int_equal(set(room, other, "a", "1", 3000), 0);
      assert_int_equal(members_of(room, other), 2);
      start(room, closes, 3);
      if (seed % 2) ready(room, closes, 10000);
      assert_int_equal(set(room, other, "b", "2", 3000), 0);
      ready(room, closes, 10000);
      assert_string_equal(get(room, closes, "k"), "kept");
    }
    assert_int_equal(errors_told, 0);
    assert_same_state(room, 3);
    room_free(room);
  }
}

static void dial(struct room *room, int from, int to) {
  char address[32];
  struct holt_peer *peer;
  struct holt_err err;
  snprintf(address, sizeof address, "%s:7001", room->stations[to].name);
  assert_int_equal(holt_node_connect(room->stations[from].node, address, &peer, &err), 0);
}

/* As `restart` of a service manager does it: the next one is closed when the one before has just begun to
 * join. */
static void members_in_memory_restarted_without_a_pause_keep_their_state(void **state) {
  (void)state;
  for (uint64_t seed = first_seed(); seed <= last_seed(cheap_seeds_or(60, 4)); seed++) {
    int count = 2 + (int)(seed % 3);
    struct room *room = room_of(seed, count, false);
    assert_int_equal(set(room, 0, "k", "kept", 3000), 0);
    for (int round = 0; round < 2 * count; round++) {
      int i = round % count;
      uint64_t took = close_some(room, 1u << i);
      if (took > 2000) fail_msg("seed %d, round %d: closing took %d ms", (int)seed, round, (int)took);
      start(room, i, (uint32_t)count);
      dial(room, i, (i + 1) % count);
      holt_sim_run(room->sim, 100 + seed * 13 % 400); /* linked, by then */
    }
    for (int i = 0; i < count; i++) ready(room, i, 10000);
    for (int i = 0; i < count; i++)
      if (strcmp(get(room, i, "k"), "kept") != 0)
        fail_msg("seed %d: the state of n%d is lost", (int)seed, i + 1);
    assert_int_equal(errors_told, 0);
    room_free(room);
  }
}

static void two_that_close_leave_the_third_able_to_go_on(void **state) {
  (void)state;
  for (uint64_t seed = first_seed(); seed <= last_seed(cheap_seeds_or(40, 4)); seed++) {
    struct room *room = room_of(seed, 3, false);
    int stays = (int)(seed % 3);
    assert_true(close_some(room, 7u & ~(1u << stays)) <= 2000);
    assert_int_equal(set(room, stays, "a", "1", 3000), 0);
    assert_int_equal(members_of(room, stays), 1);
    assert_int_equal(errors_told, 0);
    room_free(room);
  }
}

static void members_that_close_together_hold_nobody_up_and_complain_of_nothing(void **state) {
  (void)state;
  for (uint64_t seed = first_seed(); seed <= last_seed(cheap_seeds_or(60, 4)); seed++) {
    int count = 1 + (int)(seed % 5);
    struct room *room = room_of(seed, count, seed % 2);
    uint64_t took = close_some(room, (1u << count) - 1);
    if (took > 150) fail_msg("seed %d: %d members took %d ms", (int)seed, count, (int)took);
    assert_int_equal(errors_told, 0);
    room_free(room);
  }
}

/* As a shell stops processes in a loop: some have begun to leave when the last one hears of it. */
static void members_that_close_shortly_after_each_other_add_up_no_time_outs(void **state) {
  (void)state;
  for (uint64_t seed = first_seed(); seed <= last_seed(cheap_seeds_or(60, 4)); seed++) {
    int count = 2 + (int)(seed % 4);
    struct room *room = room_of(seed, count, seed % 3 == 0);
    uint64_t began = holt_sim_now_ms(room->sim);
    for (int i = 0; i < count; i++) {
      holt_node_close(room->stations[i].node);
      holt_sim_run(room->sim, seed * 7 % 40);
    }
    for (int i = 0; i < count; i++)
      while (!room->stations[i].is_closed) holt_sim_run(room->sim, 1);
    uint64_t took = holt_sim_now_ms(room->sim) - began;
    if (took > 700) fail_msg("seed %d: %d members took %d ms", (int)seed, count, (int)took);
    if (errors_told > 0) fail_msg("seed %d: %d errors", (int)seed, errors_told);
    room_free(room);
  }
}

static void one_after_the_other_closes_quickly_down_to_the_last(void **state) {
  (void)state;
  for (uint64_t seed = first_seed(); seed <= last_seed(cheap_seeds_or(40, 4)); seed++) {
    struct room *room = room_of(seed, 3, false);
    for (int i = 0; i < 3; i++) {
      uint64_t took = close_some(room, 1u << i);
      if (took > 500) fail_msg("seed %d: n%d took %d ms", (int)seed, i + 1, (int)took);
    }
    assert_int_equal(errors_told, 0);
    room_free(room);
  }
}

static void a_member_that_no_majority_can_take_out_closes_all_the_same_and_says_so(void **state) {
  (void)state;
  struct room *room = room_of(3, 3, false);
  kill_one(room, 1);
  kill_one(room, 2);
  holt_sim_run(room->sim, 5000);
  assert_true(close_some(room, 1) <= 100);
  assert_int_equal(errors_told, 1);
  room_free(room);
}

static void others_that_stand_still_hold_it_up_for_four_election_time_outs_at_most(void **state) {
  (void)state;
  for (int leads = 0; leads < 2; leads++) {
    struct room *room = room_of(3, 3, false);
    int closes = (leader_of(room) + (leads ? 0 : 1)) % 3;
    for (int i = 0; i < 3; i++)
      if (i != closes) holt_sim_pause(room->sim, room->stations[i].name, true);
    holt_node_close(room->stations[closes].node);
    for (int t = 0; t < 2100 && !room->stations[closes].is_closed; t++) holt_sim_run(room->sim, 1);
    assert_true(room->stations[closes].is_closed);
    assert_int_equal(errors_told, 1);
    for (int i = 0; i < 3; i++) holt_sim_pause(room->sim, room->stations[i].name, false);
    room_free(room);
  }
}

static void a_member_with_a_folder_closes_and_stays_one(void **state) {
  (void)state;
  struct room *room = room_of(5, 3, true);
  int closes = leader_of(room), other = (closes + 1) % 3;
  assert_true(close_some(room, 1u << closes) <= 1000);
  assert_int_equal(set(room, other, "a", "1", 3000), 0);
  assert_int_equal(members_of(room, other), 3);
  start(room, closes, 3);
  ready(room, closes, 10000);
  assert_int_equal(members_of(room, other), 3);
  assert_int_equal(errors_told, 0);
  room_free(room);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(members_in_memory_are_replaced_one_by_one_without_a_failed_call),
      cmocka_unit_test(members_in_memory_restarted_without_a_pause_keep_their_state),
      cmocka_unit_test(two_that_close_leave_the_third_able_to_go_on),
      cmocka_unit_test(members_that_close_together_hold_nobody_up_and_complain_of_nothing),
      cmocka_unit_test(members_that_close_shortly_after_each_other_add_up_no_time_outs),
      cmocka_unit_test(one_after_the_other_closes_quickly_down_to_the_last),
      cmocka_unit_test(a_member_that_no_majority_can_take_out_closes_all_the_same_and_says_so),
      cmocka_unit_test(others_that_stand_still_hold_it_up_for_four_election_time_outs_at_most),
      cmocka_unit_test(a_member_with_a_folder_closes_and_stays_one),
  };
  cmocka_set_test_filter(getenv("HOLT_ONLY")); /* a pattern; NULL: all */
  return cmocka_run_group_tests(tests, NULL, NULL);
}
