/* packed_summaries.c - see packed_summaries.h. The bytes never leave this process.
 *
 * Each summary is: flags u8, boot u64, the origin's name as text8, then as varints its first number, the
 * distance to its last, and what each node of the audience has wanted. */
#include "bus/events/core/packed_summaries.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/varint.h"

enum { HAS_DROPS = 1, NEW_AUDIENCE = 2 };

/* A block without spare room. realloc would not do: mimalloc keeps a block that stays at least half full. */
static void *exact_copy(const void *data, size_t len) {
  return len > 0 ? memcpy(holt_alloc(len), data, len) : NULL;
}

static void write_summary(struct holt_writer *out, const struct holt_summary *summary, bool is_new_audience) {
  holt_write_u8(out, (summary->has_drops ? HAS_DROPS : 0) | (is_new_audience ? NEW_AUDIENCE : 0));
  holt_write_u64(out, summary->range.boot);
  holt_write_text8(out, summary->range.origin);
  holt_write_varint(out, summary->range.from);
  holt_write_varint(out, summary->range.to - summary->range.from);
  for (size_t i = 0; i < holt_summary_wanted_count(summary); i++) holt_write_varint(out, summary->wanted[i]);
}

struct holt_packed_summaries holt_summaries_pack(struct holt_summaries *list) {
  struct holt_packed_summaries packed = {.count = list->count, .evicted = list->evicted};
  struct holt_writer out = {0};
  struct holt_audience **audiences = NULL;
  size_t audience_cap = 0;
  for (size_t i = 0; i < list->count; i++) {
    const struct holt_summary *summary = &list->items[i];
    bool is_new_audience = i == 0 || !holt_audience_is_equal(summary->audience, list->items[i - 1].audience);
    if (is_new_audience) {
      audiences = holt_grow(audiences, packed.audience_count, &audience_cap, sizeof(struct holt_audience *));
      audiences[packed.audience_count++] = holt_audience_retain(summary->audience);
    }
    write_summary(&out, summary, is_new_audience);
  }
  packed.bytes = exact_copy(out.data, out.len);
  packed.len = out.len;
  packed.audiences = exact_copy(audiences, packed.audience_count * sizeof(struct holt_audience *));
  free(audiences);
  holt_writer_free(&out);
  holt_summaries_free(list);
  return packed;
}

static struct holt_wire_range read_range(struct holt_reader *in) {
  struct holt_wire_range range = {.boot = holt_read_u64(in)};
  struct holt_buf origin = holt_read_bytes(in, holt_read_u8(in));
  HOLT_ASSERT(origin.len < sizeof range.origin);
  if (origin.len > 0) memcpy(range.origin, origin.data, origin.len);
  range.from = holt_read_varint(in);
  range.to = range.from + holt_read_varint(in);
  return range;
}

struct holt_summaries holt_summaries_unpack(struct holt_packed_summaries *packed) {
  struct holt_summaries list = {.evicted = packed->evicted};
  struct holt_reader in = holt_reader(holt_buf(packed->bytes, packed->len));
  uint64_t wanted[HOLT_AUDIENCE_MAX];
  struct holt_summary summary = {.wanted = wanted};
  size_t next_audience = 0;
  for (size_t i = 0; i < packed->count; i++) {
    uint8_t flags = holt_read_u8(&in);
    if (flags & NEW_AUDIENCE) summary.audience = packed->audiences[next_audience++];
    summary.has_drops = flags & HAS_DROPS;
    summary.range = read_range(&in);
    HOLT_ASSERT(holt_summary_wanted_count(&summary) <= HOLT_AUDIENCE_MAX);
    for (size_t k = 0; k < holt_summary_wanted_count(&summary); k++) wanted[k] = holt_read_varint(&in);
    holt_summaries_append(&list, &summary);
  }
  HOLT_ASSERT(!in.failed);
  HOLT_ASSERT(holt_reader_left(&in) == 0);
  holt_packed_summaries_free(packed);
  return list;
}

void holt_packed_summaries_free(struct holt_packed_summaries *packed) {
  for (size_t i = 0; i < packed->audience_count; i++) holt_audience_release(packed->audiences[i]);
  free(packed->audiences);
  free(packed->bytes);
  *packed = (struct holt_packed_summaries){0};
}
