/* histogram.h - how many durations fell into each of a fixed set of buckets. Zero-initialised is empty. */
#ifndef HOLT_BASE_HISTOGRAM_H
#define HOLT_BASE_HISTOGRAM_H

#include <stdint.h>

enum { HOLT_HISTOGRAM_BOUNDS = 16 };

/* The longest duration of each bucket; one more bucket has no bound. */
extern const uint32_t holt_histogram_bounds_us[HOLT_HISTOGRAM_BOUNDS];

struct holt_histogram {
  uint64_t counts[HOLT_HISTOGRAM_BOUNDS + 1];
  double sum_ns;
};

void holt_histogram_add(struct holt_histogram *histogram, uint64_t took_ns);

#endif /* HOLT_BASE_HISTOGRAM_H */
