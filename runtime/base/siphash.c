/* siphash.c - see siphash.h. The algorithm is by Jean-Philippe Aumasson and Daniel J. Bernstein. */
#include "base/siphash.h"

#include "base/buf.h"

static inline uint64_t rotate(uint64_t word, int bits) {
  return word << bits | word >> (64 - bits);
}

static inline void mix(uint64_t v[4]) {
  v[0] += v[1];
  v[1] = rotate(v[1], 13) ^ v[0];
  v[0] = rotate(v[0], 32);
  v[2] += v[3];
  v[3] = rotate(v[3], 16) ^ v[2];
  v[0] += v[3];
  v[3] = rotate(v[3], 21) ^ v[0];
  v[2] += v[1];
  v[1] = rotate(v[1], 17) ^ v[2];
  v[2] = rotate(v[2], 32);
}

static inline void absorb(uint64_t v[4], uint64_t word) {
  v[3] ^= word;
  mix(v);
  v[0] ^= word;
}

static inline uint64_t squeeze(uint64_t v[4]) {
  mix(v);
  mix(v);
  mix(v);
  return v[0] ^ v[1] ^ v[2] ^ v[3];
}

void holt_siphash(uint8_t out[HOLT_SIPHASH_BYTES], const uint8_t key[HOLT_SIPHASH_BYTES], const uint8_t *data,
                  size_t len) {
  uint64_t low = holt_get_u64(key), high = holt_get_u64(key + 8), last = (uint64_t)len << 56;
  uint64_t v[4] = {low ^ 0x736f6d6570736575u, high ^ 0x646f72616e646f6du ^ 0xee, low ^ 0x6c7967656e657261u,
                   high ^ 0x7465646279746573u};
  for (; len >= 8; data += 8, len -= 8) absorb(v, holt_get_u64(data));
  for (size_t i = 0; i < len; i++) last |= (uint64_t)data[i] << 8 * i;
  absorb(v, last);
  v[2] ^= 0xee;
  holt_put_u64(out, squeeze(v));
  v[1] ^= 0xdd;
  holt_put_u64(out + 8, squeeze(v));
}
