/* declared.c - decides which options of a declaration are stored. declared.h has the rule. */
#include "objects/jobs/format/declared.h"

#include <string.h>

#include "base/assert.h"
#include "base/crc32c.h"

_Static_assert(sizeof(struct holt__declarer) == 5 + HOLT_DIGESTS_BYTES, "it is stored as it is");

static uint32_t checksum(struct holt_buf bytes) {
  uint32_t sum = bytes.len > 0 ? holt_crc32c(0, bytes.data, bytes.len) : 0;
  return sum != 0 ? sum : 1;
}

/* The two bounds of the back-off are one option for a script, and so change together. */
static uint32_t digest_of(const struct holt_queue_options *options, int page, int place) {
  if (!options->has[page * HOLT_PAGE_OPTIONS + place]) return 0;
  uint8_t numbers[HOLT_PAGE_BYTES], bytes[16] = {0};
  struct holt_buf dead = holt__options_page_write(options, page, numbers);
  if (place == HOLT_OPTION_DEAD) return checksum(dead);
  if (place == HOLT_OPTION_BACKOFF_MIN || place == HOLT_OPTION_BACKOFF_MAX)
    memcpy(bytes, numbers + 8 * (size_t)HOLT_OPTION_BACKOFF_MIN, 16);
  else
    memcpy(bytes, numbers + 8 * (size_t)place, 8);
  return checksum(holt_buf(bytes, sizeof bytes));
}

/* Returns whether the option had another digest. */
static bool replace(uint8_t *digests, int place, uint32_t digest) {
  bool is_other = holt_get_u32(digests + 4 * (size_t)place) != digest;
  holt_put_u32(digests + 4 * (size_t)place, digest);
  return is_other;
}

void holt__declared_read(struct holt__declared *out, int page, struct holt_buf bytes,
                         const struct holt_queue_options *options) {
  *out = (struct holt__declared){.page = page};
  if (bytes.len >= HOLT_DIGESTS_BYTES && bytes.len <= sizeof out->stored) {
    memcpy(&out->stored, bytes.data, bytes.len);
    out->count = (bytes.len - HOLT_DIGESTS_BYTES) / sizeof(struct holt__declarer);
    return;
  }
  for (int place = 0; place < HOLT_PAGE_OPTIONS; place++)
    replace(out->stored.last, place, digest_of(options, page, place));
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
                                          const struct holt_options_change *declaration) {
  struct holt__declarer *nodes = declared->stored.nodes, added = {.is_member = declaration->is_member};
  holt_put_u32(added.name, checksum(declaration->node));
  for (size_t i = 0; i < declared->count; i++)
    if (memcmp(nodes[i].name, added.name, sizeof added.name) == 0) return &nodes[i];
  if (declared->count == HOLT__DECLARERS_MAX) forget_oldest(declared);
  nodes[declared->count] = added;
  return &nodes[declared->count++];
}

bool holt__declared_add(struct holt__declared *declared, const struct holt_options_change *declaration,
                        struct holt_queue_options *options) {
  HOLT_ASSERT(declaration->page == declared->page);
  struct holt__declarer *node = find_or_add(declared, declaration);
  bool is_news = false;
  for (int place = 0; place < HOLT_PAGE_OPTIONS; place++) {
    uint32_t digest = digest_of(&declaration->options, declared->page, place);
    if (digest == 0 || !replace(node->digests, place, digest)) continue;
    is_news = true;
    if (replace(declared->stored.last, place, digest))
      holt__option_copy(options, &declaration->options, declared->page * HOLT_PAGE_OPTIONS + place);
  }
  return is_news;
}

void holt__declared_import(struct holt__declared *declared, struct holt_buf digests) {
  HOLT_ASSERT(digests.len == HOLT_DIGESTS_BYTES);
  for (size_t at = 0; at < HOLT_DIGESTS_BYTES; at += 4)
    if (holt_get_u32(declared->stored.last + at) == 0)
      memcpy(declared->stored.last + at, digests.data + at, 4);
}

bool holt__declared_is_by(const struct holt__declared *declared, struct holt_buf node,
                          const struct holt_queue_options *options, int place) {
  uint32_t name = checksum(node), digest = digest_of(options, declared->page, place);
  for (size_t i = 0; i < declared->count; i++) {
    const struct holt__declarer *declarer = &declared->stored.nodes[i];
    if (holt_get_u32(declarer->name) == name)
      return digest != 0 && holt_get_u32(declarer->digests + 4 * (size_t)place) == digest;
  }
  return false;
}

bool holt__declared_is_overridden(const struct holt__declared *declared,
                                  const struct holt_queue_options *options) {
  for (int place = 0; place < HOLT_PAGE_OPTIONS; place++) {
    uint32_t last = holt_get_u32(declared->stored.last + 4 * (size_t)place);
    if (last != 0 && last != digest_of(options, declared->page, place)) return true;
  }
  return false;
}
