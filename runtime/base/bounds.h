/* bounds.h - bounded arithmetic on sizes, counts and times. */
#ifndef HOLT_BASE_BOUNDS_H
#define HOLT_BASE_BOUNDS_H

#include <stdint.h>

static inline uint64_t holt_min(uint64_t a, uint64_t b) {
  return a < b ? a : b;
}

static inline uint64_t holt_max(uint64_t a, uint64_t b) {
  return a > b ? a : b;
}

/* The difference, or 0 if it would be negative. */
static inline uint64_t holt_sub_or_zero(uint64_t from, uint64_t amount) {
  return from > amount ? from - amount : 0;
}

#endif /* HOLT_BASE_BOUNDS_H */
