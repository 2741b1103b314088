/* rate.c - the limit of a rate. Pure: its whole state is one number, the slot of the last job.
 *
 * Slots are an interval apart, and a job may begin a little before its slot, so that a worker that comes late
 * or takes several jobs loses nothing. The intervals are stretched by more than that head start: no second
 * has more jobs than the rate, rounded up, and 96 % of the rate can be sustained. Below one job a second, two
 * jobs are at least 1 / rate apart. A new rate holds from the next job on. */
#include "objects/jobs/format/format.h"

enum { EARLY_US = (HOLT_RATE_SLACK_MS - 2) * 1000 }; /* time stamps are rounded to milliseconds */

static uint64_t next_slot_us(uint64_t last_us, uint64_t rate) {
  if (last_us == 0 || rate == 0) return 0;
  if (rate < 1000) return last_us + 1000000000 / rate + HOLT_RATE_SLACK_MS * UINT64_C(1000);
  return last_us + ((1000 + HOLT_RATE_SLACK_MS) * UINT64_C(1000000) - 1) / rate + 1;
}

uint64_t holt__rate_wait_ms(uint64_t last_us, uint64_t rate, uint64_t now_ms) {
  uint64_t slot_us = next_slot_us(last_us, rate), reach_us = now_ms * 1000 + EARLY_US;
  return slot_us > reach_us ? (slot_us - reach_us + 999) / 1000 : 0;
}

uint64_t holt__rate_count(uint64_t last_us, uint64_t rate, uint64_t now_ms) {
  uint64_t slot_us = next_slot_us(last_us, rate), now_us = now_ms * 1000 + 1;
  return slot_us > now_us ? slot_us : now_us;
}

uint64_t holt__rate_idle_ms(uint64_t last_us, uint64_t rate) {
  return (next_slot_us(last_us, rate) + 999) / 1000;
}
