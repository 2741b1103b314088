/* siphash.h - SipHash-1-3 with 128 bits of output. It is the same on all machines and in all releases. */
#ifndef HOLT_BASE_SIPHASH_H
#define HOLT_BASE_SIPHASH_H

#include <stddef.h>
#include <stdint.h>

enum { HOLT_SIPHASH_BYTES = 16 }; /* of the key, and of the hash */

void holt_siphash(uint8_t out[HOLT_SIPHASH_BYTES], const uint8_t key[HOLT_SIPHASH_BYTES], const uint8_t *data,
                  size_t len);

#endif /* HOLT_BASE_SIPHASH_H */
