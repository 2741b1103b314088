/* The successor of RAND_METHOD, a provider, cannot be changed once OpenSSL has drawn a number. */
#define OPENSSL_SUPPRESS_DEPRECATED
#include "net/access/seeded.h"

#include <openssl/rand.h>

#include "base/assert.h"
#include "base/rand.h"

static _Thread_local uint64_t *seed;

static int draw(unsigned char *bytes, int count) {
  if (seed == NULL) return RAND_OpenSSL()->bytes(bytes, count); /* Another thread asks. */
  for (int i = 0; i < count; i++) bytes[i] = (unsigned char)holt_hash_u64(++*seed);
  return 1;
}

static int status(void) {
  return RAND_OpenSSL()->status();
}

void holt_seeded_start(uint64_t *state) {
  static const RAND_METHOD method = {.bytes = draw, .pseudorand = draw, .status = status};
  int rc = RAND_set_rand_method(&method);
  HOLT_ASSERT(rc == 1);
  seed = state;
}

void holt_seeded_stop(void) {
  seed = NULL;
  int rc = RAND_set_rand_method(RAND_OpenSSL());
  HOLT_ASSERT(rc == 1);
}
