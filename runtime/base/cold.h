/* cold.h - marks for the parts of a function that few of its calls reach. */
#ifndef HOLT_BASE_COLD_H
#define HOLT_BASE_COLD_H

/* The caller stays small, and saves no registers for this function. */
#define HOLT_NOINLINE __attribute__((noinline))
/* The same for a function that seldom runs; the ways to it count as unlikely. */
#define HOLT_COLD __attribute__((cold, noinline))

#endif /* HOLT_BASE_COLD_H */
