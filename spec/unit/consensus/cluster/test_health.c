/* The health of one member, from samples that are made by hand. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "consensus/cluster/health.h"

enum { TICK_MS = 20 };

static struct holt_health_meter meter;
static struct holt_health_sample sample;
static unsigned changes;

static int begin(void **state) {
  (void)state;
  sample = (struct holt_health_sample){0};
  changes = 0;
  holt_health_init(&meter, 500, 0);
  return 0;
}

static void pass(uint64_t ms) {
  for (uint64_t end_ms = sample.now_ms + ms; sample.now_ms < end_ms;) {
    enum holt_health before = meter.state.health;
    sample.now_ms += TICK_MS;
    holt_health_update(&meter, &sample);
    changes += meter.state.health != before;
  }
}

static void run_syncs(unsigned count, uint64_t each_ms) {
  sample.is_syncing = true;
  for (unsigned i = 0; i < count; i++) {
    pass(each_ms);
    sample.syncs++;
  }
  sample.is_syncing = false;
}

#define EXPECT(wanted_health, wanted_cause)                                                                  \
  do {                                                                                                       \
    assert_int_equal(meter.state.health, wanted_health);                                                     \
    assert_int_equal(meter.state.cause, wanted_cause);                                                       \
  } while (0)

static void a_busy_disk_with_quick_syncs_is_healthy(void **state) {
  (void)state;
  run_syncs(100, 400);
  assert_int_equal(changes, 0);
}

static void a_disk_that_hangs_is_slow_then_stalled_and_recovers_in_steps(void **state) {
  (void)state;
  sample.is_syncing = true;
  pass(600);
  EXPECT(HOLT_SLOW, HOLT_CAUSE_DISK);
  pass(1500);
  EXPECT(HOLT_STALLED, HOLT_CAUSE_DISK);
  run_syncs(90, 20);
  EXPECT(HOLT_STALLED, HOLT_CAUSE_DISK);
  pass(400);
  EXPECT(HOLT_SLOW, HOLT_CAUSE_DISK);
  assert_int_equal(meter.symptom.health, HOLT_HEALTHY);
  pass(10000);
  EXPECT(HOLT_HEALTHY, HOLT_CAUSE_NONE);
  assert_int_equal(changes, 4);
}

static void a_disk_that_is_slow_now_and_then_changes_the_state_once(void **state) {
  (void)state;
  for (int i = 0; i < 20; i++) {
    run_syncs(1, 700);
    run_syncs(200, 20);
  }
  EXPECT(HOLT_SLOW, HOLT_CAUSE_DISK);
  assert_int_equal(changes, 1);
}

static void a_slow_disk_is_not_stalled_by_a_job_of_three_syncs(void **state) {
  (void)state;
  run_syncs(5, 1000);
  assert_int_equal(meter.sync_ms, 1000);
  run_syncs(1, 3000);
  assert_int_equal(changes, 1);
  run_syncs(1, 10100);
  EXPECT(HOLT_STALLED, HOLT_CAUSE_DISK);
}

static void a_frozen_process_does_not_blame_its_disk(void **state) {
  (void)state;
  sample.is_syncing = true;
  sample.committed = 5;
  pass(20);
  sample.now_ms += 60000;
  run_syncs(2, 20);
  assert_int_equal(changes, 0);
}

static void a_held_loop_is_stalled_only_while_it_is_held(void **state) {
  (void)state;
  sample.is_held = true;
  sample.committed = 5;
  pass(7900);
  EXPECT(HOLT_SLOW, HOLT_CAUSE_LOOP);
  pass(200);
  EXPECT(HOLT_STALLED, HOLT_CAUSE_LOOP);
  sample.is_held = false;
  pass(20);
  EXPECT(HOLT_SLOW, HOLT_CAUSE_LOOP);
}

static void lag_counts_in_time_and_not_in_entries(void **state) {
  (void)state;
  for (int i = 0; i < 500; i++) {
    sample.applied = sample.committed;
    sample.committed += 100000;
    pass(20);
  }
  assert_int_equal(changes, 0);
  pass(1100);
  EXPECT(HOLT_SLOW, HOLT_CAUSE_LAG);
  pass(4000);
  EXPECT(HOLT_STALLED, HOLT_CAUSE_LAG);
}

static void a_shortage_and_a_failure_count_at_once(void **state) {
  (void)state;
  sample.has_shortage = true;
  pass(20);
  EXPECT(HOLT_STALLED, HOLT_CAUSE_SHORTAGE);
  sample.has_shortage = false;
  pass(20);
  EXPECT(HOLT_HEALTHY, HOLT_CAUSE_NONE);
  sample.has_failed = true;
  pass(20);
  EXPECT(HOLT_FAILED, HOLT_CAUSE_FAILURE);
}

static void a_longer_election_time_out_raises_the_limits(void **state) {
  (void)state;
  holt_health_init(&meter, 3000, 0);
  run_syncs(5, 2900);
  assert_int_equal(changes, 0);
}

static void any_two_bytes_are_refused_or_have_words(void **state) {
  (void)state;
  for (unsigned i = 0; i <= UINT16_MAX; i++) {
    const uint8_t bytes[] = {(uint8_t)(i >> 8), (uint8_t)i};
    struct holt_reader in = holt_reader(holt_buf(bytes, sizeof bytes));
    struct holt_diagnosis diagnosis = holt_diagnosis_read(&in);
    assert_int_equal(in.failed, bytes[0] > 3);
    assert_non_null(holt_health_name(diagnosis.health));
    assert_int_equal(holt_health_reason(diagnosis)[0] == '\0', in.failed || bytes[0] == 0);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test_setup(a_busy_disk_with_quick_syncs_is_healthy, begin),
      cmocka_unit_test_setup(a_disk_that_hangs_is_slow_then_stalled_and_recovers_in_steps, begin),
      cmocka_unit_test_setup(a_disk_that_is_slow_now_and_then_changes_the_state_once, begin),
      cmocka_unit_test_setup(a_slow_disk_is_not_stalled_by_a_job_of_three_syncs, begin),
      cmocka_unit_test_setup(a_frozen_process_does_not_blame_its_disk, begin),
      cmocka_unit_test_setup(a_held_loop_is_stalled_only_while_it_is_held, begin),
      cmocka_unit_test_setup(lag_counts_in_time_and_not_in_entries, begin),
      cmocka_unit_test_setup(a_shortage_and_a_failure_count_at_once, begin),
      cmocka_unit_test_setup(a_longer_election_time_out_raises_the_limits, begin),
      cmocka_unit_test_setup(any_two_bytes_are_refused_or_have_words, begin),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
