/* turns.h - how long the turns of a loop take, for the benches: by the clock of the wall, and by the
 * processor time of its thread. On a busy machine only the second is the program's own. */
#ifndef HOLT_BENCH_TURNS_H
#define HOLT_BENCH_TURNS_H
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "env/env.h"

enum { BUCKETS = 20000 };

struct turns {
  uint32_t wall[BUCKETS + 1]; /* turns by tens of microseconds */
  uint32_t cpu[BUCKETS + 1];
  uint64_t worst_wall, worst_cpu, count, began;
};

static inline uint64_t nanoseconds(clockid_t clock) {
  struct timespec t;
  clock_gettime(clock, &t);
  return (uint64_t)t.tv_sec * 1000000000u + (uint64_t)t.tv_nsec;
}

static inline uint64_t memory_mb(const char *what) {
  char line[256];
  uint64_t kb = 0;
  FILE *file = fopen("/proc/self/status", "r");
  while (file && fgets(line, sizeof line, file))
    if (strncmp(line, what, strlen(what)) == 0) kb = strtoull(line + strlen(what) + 1, NULL, 10);
  if (file) fclose(file);
  return kb / 1024;
}

static inline void turns_begin(struct turns *turns) {
  memset(turns, 0, sizeof *turns);
  turns->began = nanoseconds(CLOCK_MONOTONIC);
  FILE *file = fopen("/proc/self/clear_refs", "w"); /* 5: the peak begins anew */
  if (file) {
    fputs("5", file);
    fclose(file);
  }
}

static inline double turns_percentile_ms(const uint32_t *buckets, uint64_t count, double share) {
  uint64_t left = (uint64_t)((double)count * (1 - share));
  for (int i = BUCKETS; i > 0; i--) {
    if (buckets[i] > left) return (double)(i + 1) / 100;
    left -= buckets[i];
  }
  return 0.01;
}

/* Print them, and begin anew. */
static inline void turns_end(struct turns *turns, const char *who, const char *what) {
  double seconds = (double)(nanoseconds(CLOCK_MONOTONIC) - turns->began) / 1e9;
  printf("%-7s %-34s %6.1f s  turn p99 %5.2f ms, worst %6.2f ms; cpu p99 %5.2f, worst %5.2f ms; "
         "memory %llu MB, peak %llu\n",
         who, what, seconds, turns_percentile_ms(turns->wall, turns->count, 0.99),
         (double)turns->worst_wall / 1e6, turns_percentile_ms(turns->cpu, turns->count, 0.99),
         (double)turns->worst_cpu / 1e6, (unsigned long long)memory_mb("VmRSS"),
         (unsigned long long)memory_mb("VmHWM"));
  fflush(stdout);
  turns_begin(turns);
}

static inline void turns_count(uint32_t *buckets, uint64_t ns) {
  uint64_t at = ns / 10000;
  buckets[at < BUCKETS ? at : BUCKETS]++;
}

/* One turn that never sleeps, timed. */
static inline void turns_turn(struct turns *turns, struct holt_env *env) {
  uint64_t wall = nanoseconds(CLOCK_MONOTONIC), cpu = nanoseconds(CLOCK_THREAD_CPUTIME_ID);
  holt_env_turn(env, false);
  cpu = nanoseconds(CLOCK_THREAD_CPUTIME_ID) - cpu;
  wall = nanoseconds(CLOCK_MONOTONIC) - wall;
  turns->count++;
  turns_count(turns->wall, wall);
  turns_count(turns->cpu, cpu);
  if (wall > turns->worst_wall) turns->worst_wall = wall;
  if (cpu > turns->worst_cpu) turns->worst_cpu = cpu;
}

#endif /* HOLT_BENCH_TURNS_H */
