/* cold.h - marks that keep the common path of a function short. */
#ifndef HOLT_BASE_COLD_H
#define HOLT_BASE_COLD_H

/* For a step that each event or value takes, where the call would cost as much as the work. */
#define HOLT_INLINE inline __attribute__((always_inline))
/* The caller stays small, and saves no registers for this function. */
#define HOLT_NOINLINE __attribute__((noinline))
/* The same for a function that seldom runs; the ways to it count as unlikely. */
#define HOLT_COLD __attribute__((cold, noinline))

#endif /* HOLT_BASE_COLD_H */
