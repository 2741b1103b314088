#include "base/histogram.h"

const uint32_t holt_histogram_bounds_us[HOLT_HISTOGRAM_BOUNDS] = {
    10,    100,   250,    500,    1000,   2500,    5000,    10000,
    25000, 50000, 100000, 250000, 500000, 1000000, 2500000, 10000000};

void holt_histogram_add(struct holt_histogram *histogram, uint64_t took_ns) {
  int at = 0;
  while (at < HOLT_HISTOGRAM_BOUNDS && took_ns > (uint64_t)holt_histogram_bounds_us[at] * 1000) at++;
  histogram->counts[at]++;
  histogram->sum_ns += (double)took_ns;
}
