/* Members with default settings on paths that are slow, but lose nothing. */
#include "base/log.h"
#include "clusters.h"

enum { MEMBERS = 3 };

static void set_paths(struct room *room, uint64_t delay_ms, uint64_t bytes_per_s) {
  for (int a = 0; a < MEMBERS; a++)
    for (int b = 0; b < MEMBERS; b++) {
      if (a == b) continue;
      holt_sim_delay(room->sim, room->stations[a].name, room->stations[b].name, delay_ms * 1000);
      holt_sim_throttle(room->sim, room->stations[a].name, room->stations[b].name, bytes_per_s);
    }
}

static struct room *begin(uint64_t seed, uint64_t delay_ms) {
  struct room *room = room_new(seed);
  room->count = MEMBERS;
  for (int i = 0; i < MEMBERS; i++) start(room, i, MEMBERS);
  set_paths(room, delay_ms, 0);
  for (int i = 0; i < MEMBERS; i++) ready(room, i, 60000);
  return room;
}

static struct holt_cluster_status status_of(struct room *room, int i) {
  struct holt_cluster_status status;
  holt_cluster_status(cluster_of(room, i), &status);
  return status;
}

static void assert_steady(struct room *room) {
  uint64_t term = status_of(room, 0).term;
  holt_sim_run(room->sim, 30000);
  for (int i = 0; i < MEMBERS; i++) assert_int_equal(set(room, i, "k", "v", 10000), 0);
  assert_int_equal(status_of(room, 0).term, term);
}

static void members_whose_round_trip_exceeds_the_election_timeout_keep_a_leader(void **state) {
  (void)state;
  for (uint64_t seed = first_seed(); seed < first_seed() + 4; seed++) {
    struct room *room = begin(seed, 400);
    assert_steady(room);
    room_free(room);
  }
}

/* Twenty heartbeats a second are 1,400 bytes. */
static void heartbeats_leave_room_on_a_narrow_path(void **state) {
  (void)state;
  struct room *room = begin(first_seed(), 0);
  set_paths(room, 0, 1200);
  assert_steady(room);
  room_free(room);
}

/* The state takes about twenty seconds on that path. The writes meanwhile are many times the log's tail. */
static void a_newcomer_on_a_narrow_path_catches_up_with_one_snapshot_under_steady_writes(void **state) {
  (void)state;
  enum { KEYS = 400, PAUSE_MS = 100 };
  struct room *room = room_new(first_seed());
  room->is_durable = true;
  room->tail_bytes = 2000;
  room->block_bytes = 2000;
  start(room, 0, 1);
  ready(room, 0, 10000);
  char key[16], value[200];
  for (int i = 0; i < KEYS; i++) {
    snprintf(key, sizeof key, "k%d", i);
    snprintf(value, sizeof value, "%0199d", i);
    assert_int_equal(set(room, 0, key, value, 10000), 0);
  }
  start(room, 1, 0);
  holt_sim_throttle(room->sim, room->stations[0].name, room->stations[1].name, 6000);
  for (int i = 0; i < KEYS; i++) {
    assert_int_equal(set(room, 0, "k", "v", 10000), 0);
    holt_sim_run(room->sim, PAUSE_MS);
  }
  assert_in_range(status_of(room, 1).snapshot_index, KEYS, KEYS + 50);
  assert_in_range(status_of(room, 0).applied - status_of(room, 1).applied, 0, 5);
  room_free(room);
}

/* Six labels are proposed. At eight repeats a second, one round trip would make 38 entries of them. */
static void proposals_that_are_under_way_do_not_swell_the_log(void **state) {
  (void)state;
  struct room *room = begin(first_seed(), 400);
  assert_in_range(status_of(room, leader_of(room)).last, 1, 36);
  room_free(room);
}

static void a_far_member_may_be_silent_for_three_round_trips(void **state) {
  (void)state;
  struct room *room = begin(first_seed(), 400);
  holt_sim_run(room->sim, 5000);
  for (int i = 1; i < MEMBERS; i++) cut_between(room, 0, i, true, false);
  holt_sim_run(room->sim, 2400);
  struct holt_link *link = holt_links_first(holt_node_links(room->stations[0].node));
  assert_true(holt_link_is_up(link));
  holt_sim_run(room->sim, 4000);
  assert_false(holt_link_is_up(link));
  room_free(room);
}

static void a_leader_whose_path_has_recovered_steps_down_after_the_set_timeout(void **state) {
  (void)state;
  struct room *room = begin(first_seed(), 400);
  set_paths(room, 0, 0);
  holt_sim_run(room->sim, 3000);
  int leader = leader_of(room);
  for (int i = 0; i < MEMBERS; i++)
    if (i != leader) cut_between(room, leader, i, true, false);
  holt_sim_run(room->sim, 700);
  assert_false(holt_cluster_is_leader(cluster_of(room, leader)));
  room_free(room);
}

static void count_advice(void *count, enum holt_log_level level, const char *text) {
  *(int *)count += level == HOLT_LOG_WARN && strstr(text, "raise cluster.election_timeout") != NULL;
}

static void founders_that_are_too_far_apart_name_the_option(void **state) {
  (void)state;
  struct room *room = room_new(first_seed());
  for (int i = 0; i < MEMBERS; i++) start(room, i, MEMBERS);
  set_paths(room, 1000, 0);
  holt_sim_run(room->sim, 60000);
  for (int i = 0; i < MEMBERS; i++)
    assert_non_null(strstr(status_of(room, i).problem, "raise cluster.election_timeout (0.5 s)"));
  room_free(room);
}

static void members_warn_when_their_path_becomes_too_slow_and_not_when_it_is_cut(void **state) {
  (void)state;
  static int count;
  struct room *room = begin(first_seed(), 0);
  holt_log_set_sink(count_advice, &count);
  for (int i = 0; i < MEMBERS; i++) cut_between(room, i, (i + 1) % MEMBERS, true, false);
  holt_sim_run(room->sim, 20000);
  heal(room);
  holt_sim_run(room->sim, 10000);
  assert_int_equal(count, 0);
  set_paths(room, 730, 0);
  holt_sim_run(room->sim, 55000);
  holt_log_set_sink(NULL, NULL);
  assert_in_range(count, 1, MEMBERS);
  room_free(room);
}

/* A round trip of 1.1 s is longer than the limit of silence, and short enough for an election. */
static void members_meet_again_on_a_path_that_is_slower_than_their_limit_of_silence(void **state) {
  (void)state;
  struct room *room = begin(first_seed(), 0);
  for (int i = 0; i < MEMBERS; i++) cut_between(room, i, (i + 1) % MEMBERS, true, false);
  holt_sim_run(room->sim, 2000);
  heal(room);
  set_paths(room, 550, 0);
  assert_int_equal(set(room, 0, "k", "v", 120000), 0);
  room_free(room);
}

static void members_whose_round_trip_leaps_to_seconds_name_the_option(void **state) {
  (void)state;
  struct room *room = begin(first_seed(), 0);
  set_paths(room, 1500, 0);
  holt_sim_run(room->sim, 90000);
  for (int i = 0; i < MEMBERS; i++)
    assert_non_null(strstr(status_of(room, i).problem, "raise cluster.election_timeout"));
  room_free(room);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(members_meet_again_on_a_path_that_is_slower_than_their_limit_of_silence),
      cmocka_unit_test(members_whose_round_trip_leaps_to_seconds_name_the_option),
      cmocka_unit_test(founders_that_are_too_far_apart_name_the_option),
      cmocka_unit_test(members_warn_when_their_path_becomes_too_slow_and_not_when_it_is_cut),
      cmocka_unit_test(members_whose_round_trip_exceeds_the_election_timeout_keep_a_leader),
      cmocka_unit_test(heartbeats_leave_room_on_a_narrow_path),
      cmocka_unit_test(a_newcomer_on_a_narrow_path_catches_up_with_one_snapshot_under_steady_writes),
      cmocka_unit_test(proposals_that_are_under_way_do_not_swell_the_log),
      cmocka_unit_test(a_far_member_may_be_silent_for_three_round_trips),
      cmocka_unit_test(a_leader_whose_path_has_recovered_steps_down_after_the_set_timeout),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
