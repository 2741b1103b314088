/* seeded.h - lets OpenSSL draw its random numbers from a seed, so that a simulation with TLS repeats byte
 * for byte. Nothing that is made meanwhile is secret. Only simulations call this. */
#ifndef HOLT_ACCESS_SEEDED_H
#define HOLT_ACCESS_SEEDED_H

#include <stdint.h>

/* Holds for the calling thread until holt_seeded_stop. `state` is borrowed until then, and advances. */
void holt_seeded_start(uint64_t *state);

void holt_seeded_stop(void);

#endif /* HOLT_ACCESS_SEEDED_H */
