/* The limit of a rate holds for any arrivals; stored options and the end of a pause are in a snapshot. */
#include "base/rand.h"
#include "objects/jobs/jobs_impl.h"
#include "objects/jobs/replica.h"

enum { JOBS = 20000 };

static struct holt_result op(struct replica *r, uint8_t op, struct holt_op_args args) {
  return replica_run(r, HOLT_KIND_QUEUE, "jobs", op, &args, 0, NULL);
}

/* The times of jobs whose workers wait as they are told; with `rand` they are sometimes late or idle. */
static void run_jobs(uint64_t rate, struct holt_rand *rand, uint64_t times_ms[JOBS]) {
  uint64_t last_us = 0, now_ms = 0;
  for (size_t i = 0; i < JOBS; i++) {
    if (rand && holt_rand_below(rand, 1 + rate / 500) == 0) now_ms += holt_rand_below(rand, 1500);
    now_ms += holt__rate_wait_ms(last_us, rate, now_ms);
    assert_int_equal(holt__rate_wait_ms(last_us, rate, now_ms), 0);
    last_us = holt__rate_count(last_us, rate, now_ms);
    times_ms[i] = now_ms;
  }
}

static void no_second_has_more_than_the_rate(void **state) {
  (void)state;
  static const uint64_t RATES[] = {1, 100, 999, 1000, 1001, 2500, 7000, 100000, 333000, 5000000};
  static uint64_t times_ms[JOBS];
  struct holt_rand rand;
  holt_rand_seed(&rand, 1);
  for (size_t r = 0; r < sizeof RATES / sizeof RATES[0]; r++) {
    uint64_t rate = RATES[r], most = (rate + 999) / 1000, span_ms = rate < 1000 ? 1000000 / rate : 1000;
    run_jobs(rate, &rand, times_ms);
    for (size_t i = most; i < JOBS; i++) assert_true(times_ms[i] - times_ms[i - most] > span_ms);
    run_jobs(rate, NULL, times_ms);
    assert_true(JOBS * UINT64_C(1000000) * 100 >= 95 * rate * times_ms[JOBS - 1]);
  }
}

static void a_snapshot_has_the_options_and_the_end_of_a_pause(void **state) {
  (void)state;
  struct replica r = replica_new(4);
  struct holt_op_args rate = {.numbers = {HOLT_OPTION_RATE, 2500}};
  assert_true(op(&r, HOLT_OP_CONFIGURE, rate).is_done);
  uint64_t hash = holt_collections_hash(r.c);
  assert_false(op(&r, HOLT_OP_CONFIGURE, rate).is_done);
  assert_int_equal(holt_collections_hash(r.c), hash);
  assert_int_equal(holt_collections_find(r.c, "jobs")->revision, 0);
  holt_collections_free(replica_copy(r.c));
  assert_true(op(&r, HOLT_OP_PAUSE_FOR, (struct holt_op_args){.numbers = {500}}).is_done);
  assert_true(op(&r, HOLT_OP_CLEAR, (struct holt_op_args){0}).is_done);
  struct holt_collections *copy = replica_copy(r.c);
  assert_int_equal(holt_collections_bytes(copy), holt_collections_bytes(r.c));
  replica_pass(&r, 500);
  holt_collections_advance(copy, r.revision, r.now_ms);
  const struct holt_object *queue = holt_collections_find(copy, "jobs");
  struct holt_queue_options options;
  holt_queue_options(queue, &options);
  assert_int_equal(options.numbers[HOLT_OPTION_RATE], 2500);
  assert_int_equal(queue->numbers[HOLT_QUEUE_PAUSED], 0);
  assert_int_equal(holt_collections_hash(copy), holt_collections_hash(r.c));
  holt_collections_free(copy);
  replica_free(&r);
}

static void version_3_keeps_its_burst_and_has_no_options(void **state) {
  (void)state;
  struct replica r = replica_new(3);
  op(&r, HOLT_OP_CONFIGURE, (struct holt_op_args){0});
  assert_int_equal(r.read.code, HOLT_EINVAL);
  for (int i = 0; i < 20; i++) op(&r, HOLT_OP_PUSH, (struct holt_op_args){.value = holt_buf_text("body")});
  int count = 0;
  while (op(&r, HOLT_OP_RESERVE, (struct holt_op_args){.numbers = {1000, 0, 0, 0, 100000}}).is_done) count++;
  assert_int_equal(count, 11);
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {cmocka_unit_test(no_second_has_more_than_the_rate),
                                     cmocka_unit_test(a_snapshot_has_the_options_and_the_end_of_a_pause),
                                     cmocka_unit_test(version_3_keeps_its_burst_and_has_no_options)};
  return cmocka_run_group_tests(tests, NULL, NULL);
}
