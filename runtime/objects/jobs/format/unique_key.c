/* unique_key.c - see unique_key.h. */
#include "objects/jobs/format/unique_key.h"

#include "base/siphash.h"
#include "objects/jobs/format/format.h"

enum { NONCE_VERSION = 6, NAME_BYTES_MAX = 255, BY_ID = 'i', BY_NONCE = 'n' };

void holt_collections_set_chance(struct holt_collections *c, uint64_t chance) {
  holt__queues(c)->chance = chance;
}

/* Jobs that are put one after the other get consecutive nonces, so that an import can name many at once. */
void holt__job_draw_nonce(const struct holt__run *run, struct holt__job *job) {
  uint64_t chance = holt__queues(run->c)->chance;
  if (chance == 0 || run->c->version < NONCE_VERSION) return;
  if (job->id.len == 0) job->nonce = (chance + job->number) & HOLT_NONCE_MAX;
}

/* The hexadecimal digits of four bytes, computed side by side in one word. */
static uint64_t digits_of(uint64_t bytes) {
  const uint64_t ones = UINT64_C(0x0101010101010101), low_halves = UINT64_C(0x000f000f000f000f);
  bytes = (bytes | bytes << 16) & UINT64_C(0x0000ffff0000ffff);
  bytes = (bytes | bytes << 8) & UINT64_C(0x00ff00ff00ff00ff);
  uint64_t values = (bytes >> 4 & low_halves) | (bytes & low_halves) << 8;
  uint64_t is_letter = (values + 6 * ones) >> 4 & ones;
  return values + '0' * ones + ('a' - '0' - 10) * is_letter;
}

/* It hashes the queue, a zero byte, and then BY_ID and the id, or BY_NONCE and the nonce u64. */
void holt_unique_key(char out[HOLT_UNIQUE_KEY_BYTES], struct holt_buf queue, uint64_t nonce,
                     struct holt_buf id) {
  static const uint8_t PUBLIC_KEY[HOLT_SIPHASH_BYTES] = {0};
  uint8_t identity[NAME_BYTES_MAX + 2 + HOLT_JOB_TEXT_MAX], nonce_bytes[8], hash[HOLT_SIPHASH_BYTES];
  holt_put_u64(nonce_bytes, nonce);
  struct holt_buf rest = nonce != 0 ? holt_buf(nonce_bytes, sizeof nonce_bytes) : id;
  if (queue.len > NAME_BYTES_MAX) queue.len = NAME_BYTES_MAX;
  if (rest.len > HOLT_JOB_TEXT_MAX) rest.len = HOLT_JOB_TEXT_MAX;
  if (queue.len > 0) memcpy(identity, queue.data, queue.len);
  identity[queue.len] = 0;
  identity[queue.len + 1] = nonce != 0 ? BY_NONCE : BY_ID;
  if (rest.len > 0) memcpy(identity + queue.len + 2, rest.data, rest.len);
  holt_siphash(hash, PUBLIC_KEY, identity, queue.len + 2 + rest.len);
  for (size_t i = 0; i < sizeof hash; i += 4)
    holt_put_u64((uint8_t *)out + 2 * i, digits_of(holt_get_u32(hash + i)));
}
