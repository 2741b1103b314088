/* The estimate of another node's clock, and the median of several. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "base/rand.h"
#include "consensus/cluster/time/estimate.h"

#define TODAY 1800000000000
#define YEAR  31536000000
enum { PERIOD = 10000, LEAD = 777000 }; /* LEAD: of the other node's monotonic clock */

/* The other node, whose clock has this origin by our monotonic time, writes a report at `sent`. */
static void deliver(struct holt_remote_clock *remote, int64_t origin, int64_t asked, int64_t sent,
                    int64_t now) {
  struct holt_writer out = {0};
  struct holt_clock_report report = {
      .asked_ms = asked, .now_ms = sent + LEAD, .own_origin_ms = origin - LEAD};
  holt_clock_report_write(&out, &report);
  struct holt_reader in = holt_reader(holt_buf(out.data, out.len));
  assert_true(holt_remote_clock_read(remote, &in, now, PERIOD));
  holt_writer_free(&out);
}

static int64_t estimate(const struct holt_remote_clock *remote) {
  return holt_remote_clock_origin(remote, remote->report.own_origin_ms, TODAY);
}

static void late_reports_do_not_spoil_a_measurement(void **state) {
  (void)state;
  struct holt_remote_clock remote = {0};
  deliver(&remote, TODAY + YEAR, 0, 5, 10);
  deliver(&remote, TODAY + YEAR, 100, 105, 60000);
  assert_int_equal(estimate(&remote), TODAY + YEAR);
  deliver(&remote, TODAY - YEAR, -1, 70000, 99000);
  assert_int_equal(estimate(&remote), TODAY - YEAR);
  deliver(&remote, TODAY + 20, -1, 99000, 99001);
  assert_int_equal(estimate(&remote), TODAY);
}

static void a_slow_first_answer_is_not_ahead_and_is_asked_for_again(void **state) {
  (void)state;
  struct holt_remote_clock remote = {0};
  assert_true(holt_remote_clock_poll(&remote, 0, PERIOD));
  deliver(&remote, TODAY + YEAR, 0, 5000, 5000);
  assert_in_range(estimate(&remote), TODAY + YEAR, TODAY + YEAR + HOLT_CLOCK_TOLERANCE_MS);
  assert_true(holt_remote_clock_poll(&remote, 5000, PERIOD));
  deliver(&remote, TODAY + YEAR, 5000, 5001, 5002);
  assert_false(holt_remote_clock_poll(&remote, 5001 + PERIOD, PERIOD));
  assert_true(holt_remote_clock_poll(&remote, 5002 + PERIOD, PERIOD));
}

static void the_median_is_always_one_of_the_clocks(void **state) {
  (void)state;
  const int64_t today = TODAY, long_ago = 0;
  assert_int_equal(holt_clock_median((int64_t[]){5}, 1, &today, 0), 5);
  assert_int_equal(holt_clock_median((int64_t[]){TODAY + YEAR, 0, TODAY}, 3, &long_ago, 0), TODAY);
  assert_int_equal(holt_clock_median((int64_t[]){TODAY + YEAR, TODAY}, 2, NULL, 0), TODAY);
  assert_int_equal(holt_clock_median((int64_t[]){TODAY - YEAR, TODAY}, 2, &today, 0), TODAY);
  assert_int_equal(holt_clock_median((int64_t[]){0, TODAY, TODAY, 0}, 4, &long_ago, 0), TODAY);
}

static void random_bytes_are_refused_or_give_a_bounded_time(void **state) {
  (void)state;
  struct holt_rand rand;
  struct holt_remote_clock remote = {0};
  holt_rand_seed(&rand, 1);
  for (int64_t now = 0; now < 100000; now++) {
    uint8_t bytes[40];
    for (size_t at = 0; at < sizeof bytes; at += 8) {
      uint64_t value = holt_rand_next(&rand);
      value >>= holt_rand_below(&rand, 64);
      holt_put_u64(bytes + at, holt_rand_below(&rand, 4) == 0 ? ~value : value);
    }
    struct holt_reader in = holt_reader(holt_buf(bytes, holt_rand_below(&rand, sizeof bytes)));
    if (holt_remote_clock_read(&remote, &in, now, PERIOD) && remote.is_measured)
      assert_in_range(estimate(&remote) + 3 * HOLT_CLOCK_MAX_MS, 0, 6 * HOLT_CLOCK_MAX_MS);
  }
  assert_true(remote.is_measured);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(late_reports_do_not_spoil_a_measurement),
      cmocka_unit_test(a_slow_first_answer_is_not_ahead_and_is_asked_for_again),
      cmocka_unit_test(the_median_is_always_one_of_the_clocks),
      cmocka_unit_test(random_bytes_are_refused_or_give_a_bounded_time)};
  return cmocka_run_group_tests(tests, NULL, NULL);
}
