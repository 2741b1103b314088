/* estimate.c - see estimate.h.
 *
 * A round trip bounds the difference of two monotonic clocks. Nobody sets those, so the bounds of several
 * round trips can be intersected, and a report that arrives late still gives the right time of day. */
#include "consensus/cluster/time/estimate.h"

#include <stdlib.h>

#include "base/assert.h"

enum { RETRY_MS = 500, PRECISE_MS = 500 };
#define YEAR_2020_MS 1577836800000

void holt_clock_report_write(struct holt_writer *out, const struct holt_clock_report *report) {
  holt_write_u64(out, (uint64_t)report->asked_ms);
  holt_write_u64(out, (uint64_t)report->now_ms);
  holt_write_u64(out, (uint64_t)report->own_origin_ms);
  holt_write_u64(out, (uint64_t)report->cluster_origin_ms);
  holt_write_u8(out, (uint8_t)report->state);
}

static int64_t read_time(struct holt_reader *in) {
  int64_t ms = (int64_t)holt_read_u64(in);
  if (ms < -HOLT_CLOCK_MAX_MS || ms > HOLT_CLOCK_MAX_MS) in->failed = true;
  return ms;
}

bool holt_remote_clock_poll(struct holt_remote_clock *remote, int64_t now_ms, int64_t period_ms) {
  if (now_ms < remote->ask_at_ms) return false;
  remote->retry_ms = remote->retry_ms == 0 ? RETRY_MS : 2 * remote->retry_ms;
  if (remote->retry_ms > period_ms) remote->retry_ms = period_ms;
  remote->ask_at_ms = now_ms + remote->retry_ms;
  return true;
}

/* Earlier bounds that contradict the new ones are void: the clocks have drifted, or a machine has slept. */
static void narrow(struct holt_remote_clock *remote, int64_t low_ms, int64_t high_ms) {
  bool overlaps = low_ms <= remote->high_ms && high_ms >= remote->low_ms;
  bool is_void = !remote->is_measured || !overlaps;
  if (is_void || low_ms > remote->low_ms) remote->low_ms = low_ms;
  if (is_void || high_ms < remote->high_ms) remote->high_ms = high_ms;
  remote->is_measured = true;
  HOLT_ASSERT(remote->low_ms <= remote->high_ms);
}

bool holt_remote_clock_read(struct holt_remote_clock *remote, struct holt_reader *in, int64_t now_ms,
                            int64_t period_ms) {
  struct holt_clock_report report = {.asked_ms = read_time(in)};
  report.now_ms = read_time(in);
  report.own_origin_ms = read_time(in);
  report.cluster_origin_ms = read_time(in);
  uint8_t state = holt_read_u8(in);
  if (in->failed || state > HOLT_TIME_AGREED || report.asked_ms > now_ms) return false;
  report.state = state;
  if (report.asked_ms >= 0) {
    narrow(remote, report.now_ms - now_ms - 1, report.now_ms - report.asked_ms + 1); /* both are rounded */
    if (remote->high_ms - remote->low_ms <= PRECISE_MS) {
      remote->ask_at_ms = now_ms + period_ms;
      remote->retry_ms = 0;
    }
  } else if (report.own_origin_ms != remote->report.own_origin_ms) {
    remote->ask_at_ms = now_ms; /* The origin also moves when a machine sleeps. */
  }
  remote->report = report;
  return true;
}

int64_t holt_remote_clock_origin(const struct holt_remote_clock *remote, int64_t reported_ms,
                                 int64_t own_origin_ms) {
  HOLT_ASSERT(remote->is_measured);
  int64_t low_ms = reported_ms + remote->low_ms, high_ms = reported_ms + remote->high_ms;
  if (own_origin_ms >= low_ms - HOLT_CLOCK_TOLERANCE_MS && own_origin_ms <= high_ms + HOLT_CLOCK_TOLERANCE_MS)
    return own_origin_ms;
  int64_t half_ms = (high_ms - low_ms) / 2;
  return low_ms + (half_ms < HOLT_CLOCK_TOLERANCE_MS ? half_ms : HOLT_CLOCK_TOLERANCE_MS);
}

static void sort(int64_t *values, uint32_t count) {
  for (uint32_t i = 1; i < count; i++) {
    int64_t value = values[i];
    uint32_t at = i;
    for (; at > 0 && values[at - 1] > value; at--) values[at] = values[at - 1];
    values[at] = value;
  }
}

int64_t holt_clock_median(int64_t *origins_ms, uint32_t count, const int64_t *previous_ms, int64_t now_ms) {
  HOLT_ASSERT(count > 0);
  sort(origins_ms, count);
  int64_t earlier_ms = origins_ms[(count - 1) / 2], later_ms = origins_ms[count / 2];
  if (earlier_ms + now_ms < YEAR_2020_MS) return later_ms;
  if (previous_ms && llabs(later_ms - *previous_ms) < llabs(earlier_ms - *previous_ms)) return later_ms;
  return earlier_ms;
}
