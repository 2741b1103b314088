/* range_read.c - the value of HOLT_IF_RANGE: flags u8; limit, count and revision, u64 each; prefix, after and
 * the last key, u32 + bytes each. */
#include "objects/collections/range_read.h"

enum { IS_MSGPACK = 1, HAS_PREFIX = 2, HAS_AFTER = 4, ALL_FLAGS = 7 };

struct holt_range_summary holt_range_summarize(const struct holt_tree *tree,
                                               const struct holt_range_query *query) {
  struct holt_range_summary summary = {0};
  struct holt_key_range *range =
      holt_key_range_new(tree, &query->filter, query->has_after ? &query->after : NULL, false);
  for (; summary.count < query->limit; summary.count++) {
    const struct holt_item *item = holt_key_range_next(range);
    if (item == NULL) break;
    if (item->revision > summary.revision) summary.revision = item->revision;
    summary.last_key = holt_item_key(item);
  }
  holt_key_range_free(range);
  return summary;
}

void holt_range_read_write(struct holt_writer *out, const struct holt_range_query *query,
                           const struct holt_range_summary *summary) {
  uint8_t flags = 0;
  if (query->filter.form == HOLT_KEYS_MSGPACK) flags |= IS_MSGPACK;
  if (query->filter.has_prefix) flags |= HAS_PREFIX;
  if (query->has_after) flags |= HAS_AFTER;
  holt_write_u8(out, flags);
  holt_write_u64(out, query->limit);
  holt_write_u64(out, summary->count);
  holt_write_u64(out, summary->revision);
  holt_write_sized(out, query->filter.prefix);
  holt_write_sized(out, query->after);
  holt_write_sized(out, summary->last_key);
}

static bool parse(struct holt_buf value, struct holt_range_query *query, struct holt_range_summary *summary) {
  struct holt_reader in = holt_reader(value);
  uint8_t flags = holt_read_u8(&in);
  query->filter.form = flags & IS_MSGPACK ? HOLT_KEYS_MSGPACK : HOLT_KEYS_RAW;
  query->filter.has_prefix = flags & HAS_PREFIX;
  query->has_after = flags & HAS_AFTER;
  query->limit = holt_read_u64(&in);
  summary->count = holt_read_u64(&in);
  summary->revision = holt_read_u64(&in);
  query->filter.prefix = holt_read_sized(&in);
  query->after = holt_read_sized(&in);
  summary->last_key = holt_read_sized(&in);
  if (!query->filter.has_prefix) query->filter.prefix.len = 0;
  return !in.failed && holt_reader_left(&in) == 0 && flags <= ALL_FLAGS;
}

struct holt_key_filter holt_range_read_filter(struct holt_buf value) {
  struct holt_range_query query;
  struct holt_range_summary read;
  return parse(value, &query, &read) ? query.filter : (struct holt_key_filter){.form = HOLT_KEYS_OPAQUE};
}

bool holt_range_read_holds(const struct holt_tree *tree, struct holt_buf value) {
  struct holt_range_query query;
  struct holt_range_summary read;
  if (!parse(value, &query, &read)) return false;
  if (read.count < query.limit) query.limit = read.count + 1;
  struct holt_range_summary now = holt_range_summarize(tree, &query);
  if (now.count != read.count || now.revision != read.revision) return false;
  if (now.last_key.len != read.last_key.len) return false;
  return now.last_key.len == 0 || memcmp(now.last_key.data, read.last_key.data, now.last_key.len) == 0;
}
