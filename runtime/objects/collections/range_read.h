/* range_read.h - what a transaction has read of a range of keys: the condition HOLT_IF_RANGE.
 *
 * Every write gives its entry a revision above all earlier ones. So the entries of a range are unchanged if
 * their number, their highest revision and the last key are the same: an insert or an update raises the
 * revision, and a removal lowers the number, or under a limit brings in a later key. The check needs no
 * history, so it has the same result after a snapshot. Pure. */
#ifndef HOLT_COLLECTIONS_RANGE_READ_H
#define HOLT_COLLECTIONS_RANGE_READ_H

#include "objects/collections/key_range.h"

/* The first `limit` entries that holt_key_range_new gives, in the order of their keys. All bytes are
 * borrowed. */
struct holt_range_query {
  struct holt_key_filter filter;
  bool has_after;
  struct holt_buf after;
  uint64_t limit;
};

/* All zero for an empty range. */
struct holt_range_summary {
  uint64_t count, revision;
  struct holt_buf last_key; /* borrowed */
};

/* Walks the range. The last key is valid until the tree changes. */
struct holt_range_summary holt_range_summarize(const struct holt_tree *tree,
                                               const struct holt_range_query *query);
/* Append the value of the condition. */
void holt_range_read_write(struct holt_writer *out, const struct holt_range_query *query,
                           const struct holt_range_summary *summary);
/* Whether the query in such a value still has its summary; false for malformed bytes. It walks at most one
 * entry more than was read. */
bool holt_range_read_holds(const struct holt_tree *tree, struct holt_buf value);
/* The filter of the query in such a value, with a borrowed prefix. For other bytes it passes all keys. */
struct holt_key_filter holt_range_read_filter(struct holt_buf value);

#endif /* HOLT_COLLECTIONS_RANGE_READ_H */
