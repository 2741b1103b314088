/* declared.c - decides which options of a declaration are stored. declared.h has the rule. */
#include <string.h>

#include "base/assert.h"
#include "base/crc32c.h"
#include "jobs/declared_impl.h"

_Static_assert(sizeof(struct holt__declarer) == 5 + HOLT_DIGESTS_BYTES, "it is stored as it is");

static uint32_t checksum(struct holt_buf bytes) {
  uint32_t sum = bytes.len > 0 ? holt_crc32c(0, bytes.data, bytes.len) : 0;
  return sum != 0 ? sum : 1;
}

/* The two bounds of the back-off are one option for a script, and so change together. */
static uint32_t digest_of(const struct holt_queue_settings *settings, size_t option) {
  if (option == HOLT_OPTION_DEAD) return settings->dead.len > 0 ? checksum(settings->dead) : 0;
  if (settings->numbers[option] == HOLT_JOB_NONE) return 0;
  uint8_t bytes[16] = {0};
  if (option == HOLT_OPTION_BACKOFF_MIN || option == HOLT_OPTION_BACKOFF_MAX) {
    holt_put_u64(bytes, settings->numbers[HOLT_OPTION_BACKOFF_MIN]);
    holt_put_u64(bytes + 8, settings->numbers[HOLT_OPTION_BACKOFF_MAX]);
  } else {
    holt_put_u64(bytes, settings->numbers[option]);
  }
  return checksum(holt_buf(bytes, sizeof bytes));
}

/* Returns whether the option had another digest. */
static bool replace(uint8_t *digests, size_t option, uint32_t digest) {
  bool is_other = holt_get_u32(digests + 4 * option) != digest;
  holt_put_u32(digests + 4 * option, digest);
  return is_other;
}

void holt__declared_read(struct holt__declared *out, struct holt_buf bytes,
                         const struct holt_queue_settings *settings) {
  memset(out, 0, sizeof *out);
  if (bytes.len >= HOLT_DIGESTS_BYTES && bytes.len <= sizeof out->stored) {
    memcpy(&out->stored, bytes.data, bytes.len);
    out->count = (bytes.len - HOLT_DIGESTS_BYTES) / sizeof(struct holt__declarer);
    return;
  }
  for (size_t option = 0; option < HOLT_OPTIONS; option++)
    replace(out->stored.last, option, digest_of(settings, option));
}

struct holt_buf holt__declared_bytes(const struct holt__declared *declared) {
  return holt_buf(&declared->stored, HOLT_DIGESTS_BYTES + declared->count * sizeof(struct holt__declarer));
}

static void forget_oldest(struct holt__declared *declared) {
  struct holt__declarer *nodes = declared->stored.nodes;
  size_t place = 0;
  while (place < declared->count && nodes[place].is_member) place++;
  if (place == declared->count) place = 0;
  declared->count--;
  memmove(nodes + place, nodes + place + 1, (declared->count - place) * sizeof *nodes);
}

static struct holt__declarer *find_or_add(struct holt__declared *declared,
                                          const struct holt_declaration *declaration) {
  struct holt__declarer *nodes = declared->stored.nodes, added = {.is_member = declaration->is_member};
  holt_put_u32(added.name, checksum(declaration->node));
  for (size_t i = 0; i < declared->count; i++)
    if (memcmp(nodes[i].name, added.name, sizeof added.name) == 0) return &nodes[i];
  if (declared->count == HOLT__DECLARERS_MAX) forget_oldest(declared);
  nodes[declared->count] = added;
  return &nodes[declared->count++];
}

bool holt__declared_add(struct holt__declared *declared, const struct holt_declaration *declaration,
                        struct holt_queue_settings *settings) {
  HOLT_ASSERT(declaration->numbers.len == HOLT_OPTION_NUMBERS_BYTES);
  struct holt_queue_settings named = {.dead = declaration->dead};
  for (size_t i = 0; i < HOLT_OPTION_DEAD; i++)
    named.numbers[i] = holt_get_u64(declaration->numbers.data + 8 * i);
  struct holt__declarer *node = find_or_add(declared, declaration);
  bool is_news = false;
  for (size_t option = 0; option < HOLT_OPTIONS; option++) {
    uint32_t digest = digest_of(&named, option);
    if (digest == 0 || !replace(node->digests, option, digest)) continue;
    is_news = true;
    if (!replace(declared->stored.last, option, digest)) continue;
    if (option == HOLT_OPTION_DEAD)
      settings->dead = named.dead;
    else
      settings->numbers[option] = named.numbers[option];
  }
  return is_news;
}

void holt__declared_import(struct holt__declared *declared, struct holt_buf digests) {
  HOLT_ASSERT(digests.len == HOLT_DIGESTS_BYTES);
  for (size_t at = 0; at < HOLT_DIGESTS_BYTES; at += 4)
    if (holt_get_u32(declared->stored.last + at) == 0)
      memcpy(declared->stored.last + at, digests.data + at, 4);
}

bool holt__declared_is_overridden(const struct holt__declared *declared,
                                  const struct holt_queue_settings *settings) {
  for (size_t option = 0; option < HOLT_OPTIONS; option++) {
    uint32_t last = holt_get_u32(declared->stored.last + 4 * option);
    if (last != 0 && last != digest_of(settings, option)) return true;
  }
  return false;
}
