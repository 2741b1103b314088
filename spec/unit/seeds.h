/* seeds.h - how much the tests in C try. Without these variables a program runs all that it has.
 *
 *   HOLT_SEEDS=n  the number of seeds of a simulation. Below 10 the run is short: a test that tries many
 *                 cases, or a long history, takes a fixed sample.
 *   HOLT_SEED=n   the first seed. With it, a simulation runs only the seeds that are asked for. */
#ifndef HOLT_SPEC_SEEDS_H
#define HOLT_SPEC_SEEDS_H

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

enum { SHORT_RUN_BELOW = 10 };

static inline uint64_t variable_or(const char *name, uint64_t usual) {
  const char *text = getenv(name);
  return text != NULL ? strtoull(text, NULL, 10) : usual;
}

static inline bool has_seed_count(void) {
  return getenv("HOLT_SEEDS") != NULL;
}

static inline bool has_first_seed(void) {
  return getenv("HOLT_SEED") != NULL;
}

static inline uint64_t first_seed(void) {
  return variable_or("HOLT_SEED", 1);
}

static inline uint64_t seeds_or(uint64_t usual) {
  return variable_or("HOLT_SEEDS", usual);
}

/* A simulation whose seeds take milliseconds runs `least` of them also in a short run. */
static inline uint64_t cheap_seeds_or(uint64_t usual, uint64_t least) {
  uint64_t count = seeds_or(usual);
  return count < least && !has_first_seed() ? least : count;
}

/* The last seed of a simulation that runs `count` of them. */
static inline uint64_t last_seed(uint64_t count) {
  return first_seed() + count - 1;
}

static inline bool is_short_run(void) {
  return seeds_or(SHORT_RUN_BELOW) < SHORT_RUN_BELOW;
}

/* The number of cases that a test tries: `all`, or `few` in a short run. */
static inline unsigned sample_of(unsigned all, unsigned few) {
  return is_short_run() ? few : all;
}

/* The step of a loop over cases: 1, or `step` in a short run. */
static inline unsigned sample_step(unsigned step) {
  return is_short_run() ? step : 1;
}

#endif /* HOLT_SPEC_SEEDS_H */
