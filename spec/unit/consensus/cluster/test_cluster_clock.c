/* What the leader writes into the log by itself: the version that all members know, and the time. */
#include "clusters.h"
#include "consensus/cluster/agreed.h"
#include "env/env_impl.h"

static struct room *room_of_three(uint64_t seed) {
  struct room *room = room_new(seed);
  room->is_durable = true;
  for (int i = 0; i < 3; i++) start(room, i, 3);
  for (int i = 0; i < 3; i++) ready(room, i, 10000);
  return room;
}

static void put_later(struct room *room, int i, uint64_t delay_ms) {
  struct holt_op_args args = {.value = holt_buf_text("job"),
                              .numbers = {delay_ms, 0, 1000},
                              .texts = {holt_buf_text(""), holt_buf_text("")}};
  struct holt_writer out = {0};
  struct holt_command command;
  struct waiting w = {0};
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &out, false);
  uint8_t queue = holt_command_object(&command, HOLT_KIND_QUEUE, "q", holt_buf_text("o"));
  holt_command_op_args(&command, queue, HOLT_OP_PUT, &args);
  holt_command_end(&command);
  prepare(&w);
  holt_cluster_submit(cluster_of(room, i), &w.request, holt_buf(out.data, out.len), 5000);
  holt_writer_free(&out);
  assert_true(wait(room, &w, 5200));
  assert_int_equal(w.code, 0);
  holt_writer_free(&w.answer);
}

static uint64_t ready_jobs(struct room *room, int i) {
  return holt_collections_find(holt_cluster_collections(cluster_of(room, i)), "q")->tree.count;
}

static void what_is_put_off_comes_in_time_though_idle_leaders_are_restarted(void **state) {
  (void)state;
  struct room *room = room_of_three(4);
  put_later(room, 0, 100000);
  for (int restarts = 0; restarts < 2; restarts++) {
    holt_sim_run(room->sim, 45000);
    int leader = leader_of(room);
    kill_one(room, leader);
    start(room, leader, 3);
    ready(room, leader, 10000);
    assert_int_equal(ready_jobs(room, leader), 0);
  }
  holt_sim_run(room->sim,
               10000 + 2 * 11000 + 2000); /* each change costs ten seconds and an election at most */
  for (int i = 0; i < 3; i++) assert_int_equal(ready_jobs(room, i), 1);
  room_free(room);
}

enum change { TRANSFER, CLOSE, CLOSE_ALONE };

/* A delay of 20 s, while the leader goes every 4 s: within the ten seconds after which it would note the
 * time. */
static void change_leaders_in_order(enum change change) {
  int count = change == CLOSE_ALONE ? 1 : 3;
  struct room *room = room_new(7);
  room->is_durable = true;
  for (int i = 0; i < count; i++) start(room, i, (uint32_t)count);
  for (int i = 0; i < count; i++) ready(room, i, 10000);
  uint64_t put_ms = holt_sim_now_ms(room->sim);
  put_later(room, 0, 20000);
  for (int round = 0; round < 5; round++) {
    if (holt_sim_now_ms(room->sim) < put_ms + 20000) assert_int_equal(ready_jobs(room, 0), 0);
    holt_sim_run(room->sim, 4000);
    int leader = leader_of(room);
    if (change == TRANSFER) {
      struct waiting w = {0};
      prepare(&w);
      holt_cluster_transfer(cluster_of(room, leader), &w.request, NULL, 3000);
      assert_true(wait(room, &w, 3200));
      assert_int_equal(w.code, 0);
      holt_writer_free(&w.answer);
    } else {
      close_some(room, 1U << leader);
      start(room, leader, (uint32_t)count);
      ready(room, leader, 10000);
    }
  }
  holt_sim_run(room->sim, 1000);
  for (int i = 0; i < count; i++) assert_int_equal(ready_jobs(room, i), 1);
  room_free(room);
}

static void a_transfer_passes_the_time_on(void **state) {
  (void)state;
  change_leaders_in_order(TRANSFER);
}

static void a_leader_that_closes_passes_the_time_on(void **state) {
  (void)state;
  change_leaders_in_order(CLOSE);
}

static void a_sole_member_that_closes_keeps_the_time(void **state) {
  (void)state;
  change_leaders_in_order(CLOSE_ALONE);
}

enum standstill { BLOCKING_CALL, FROZEN };

/* The ready jobs after a delay of 5 s, of which the leader has stood still for 4 s. */
static uint64_t ready_after_standstill(int count, enum standstill standstill) {
  struct room *room = room_new(8);
  room->is_durable = true;
  for (int i = 0; i < count; i++) start(room, i, (uint32_t)count);
  for (int i = 0; i < count; i++) ready(room, i, 10000);
  holt_sim_run(room->sim, 100); /* The leader's first tick limits its time stamps. */
  put_later(room, 0, 5000);
  for (int i = 0; i < count; i++) pause_one(room, i, true);
  holt_sim_run(room->sim, 4000);
  for (int i = 0; i < count; i++) {
    room->stations[i].env->is_held = standstill == BLOCKING_CALL;
    pause_one(room, i, false);
  }
  holt_sim_run(room->sim, 1);
  for (int i = 0; i < count; i++) room->stations[i].env->is_held = false;
  holt_sim_run(room->sim, 800);
  assert_int_equal(ready_jobs(room, 0), 0);
  holt_sim_run(room->sim, 700);
  uint64_t jobs = ready_jobs(room, 0);
  room_free(room);
  return jobs;
}

static void a_blocking_call_counts_as_time_only_at_a_sole_member(void **state) {
  (void)state;
  assert_int_equal(ready_after_standstill(1, BLOCKING_CALL), 1);
  assert_int_equal(ready_after_standstill(1, FROZEN), 0);
  assert_int_equal(ready_after_standstill(2, BLOCKING_CALL), 0);
}

static void a_state_that_was_restored_knows_its_place_and_its_time(void **state) {
  (void)state;
  struct room *room = room_new(6);
  room->is_durable = true;
  room->snapshot_entries = 20;
  start(room, 0, 1);
  ready(room, 0, 5000);
  for (int i = 0; i < 50; i++) assert_int_equal(set(room, 0, "key", "value", 3000), 0);
  holt_sim_run(room->sim, 1000);
  kill_one(room, 0);
  start(room, 0, 1); /* nothing is applied yet */
  struct holt_cluster_status status;
  holt_cluster_status(cluster_of(room, 0), &status);
  const struct holt_collections *c = holt_cluster_collections(cluster_of(room, 0));
  assert_true(status.snapshot_index > 0);
  assert_int_equal(holt_collections_revision(c), status.snapshot_index);
  assert_int_equal(holt_collections_past_from(c), status.snapshot_index);
  assert_true(holt_collections_now_ms(c) > 0);
  room_free(room);
}

static void who_knows_less_waits_outside_while_the_version_rises_and_is_refused_then(void **state) {
  (void)state;
  int seen = 0;
  for (uint64_t seed = 1; seed <= 10; seed++) {
    struct room *room = room_new(seed);
    struct holt__neighbour old = {.name = "old", .version = 1}, other = {.version = HOLT_COLLECTIONS_VERSION};
    struct holt_err err;
    for (int i = 0; i < 3; i++) start(room, i, 3);
    struct holt_cluster *c = NULL;
    for (int ms = 0; ms < 10000; ms++) {
      holt_sim_run(room->sim, 1);
      if (leader_of(room) < 0) continue;
      c = cluster_of(room, leader_of(room));
      assert_int_equal(holt__version_check_joiner(c, &other, &err), 0);
      if (holt_collections_version(c->machine.collections) > 1) break;
      if (!holt__version_is_rising(c)) continue;
      assert_int_equal(holt__version_check_joiner(c, &old, &err), HOLT_EBUSY);
      assert_int_equal(holt__version_check_joiner(c, NULL, &err), HOLT_EBUSY);
      seen++;
    }
    holt_sim_run(room->sim, 1000);
    assert_non_null(c);
    assert_int_equal(holt__version_check_joiner(c, &old, &err), HOLT_EVERSION);
    assert_int_equal(holt__version_check_joiner(c, NULL, &err), HOLT_EBUSY); /* no link to it yet */
    room_free(room);
  }
  assert_true(seen > 0);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(what_is_put_off_comes_in_time_though_idle_leaders_are_restarted),
      cmocka_unit_test(a_transfer_passes_the_time_on),
      cmocka_unit_test(a_leader_that_closes_passes_the_time_on),
      cmocka_unit_test(a_sole_member_that_closes_keeps_the_time),
      cmocka_unit_test(a_blocking_call_counts_as_time_only_at_a_sole_member),
      cmocka_unit_test(a_state_that_was_restored_knows_its_place_and_its_time),
      cmocka_unit_test(who_knows_less_waits_outside_while_the_version_rises_and_is_refused_then),
  };
  cmocka_set_test_filter(getenv("HOLT_ONLY")); /* a pattern; NULL: all */
  return cmocka_run_group_tests(tests, NULL, NULL);
}
