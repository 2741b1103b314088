/* key_range.h - the entries of a map by the order and the prefixes of their decoded keys.
 *
 * Raw keys, and those of a script's codec, are in the order of their bytes. MessagePack keys: integers by
 * value, then strings byte by byte, then all others in the order of their encoding. Pure. */
#ifndef HOLT_COLLECTIONS_KEY_RANGE_H
#define HOLT_COLLECTIONS_KEY_RANGE_H

#include "objects/collections/tree.h"

enum holt_key_form { HOLT_KEYS_RAW, HOLT_KEYS_MSGPACK, HOLT_KEYS_OPAQUE };

/* All keys, or the strings that begin with `prefix` (borrowed). Opaque keys have no prefixes. */
struct holt_key_filter {
  enum holt_key_form form;
  bool has_prefix;
  struct holt_buf prefix;
};

bool holt_key_filter_passes(const struct holt_key_filter *filter, struct holt_buf key);

struct holt_key_range;

/* The entries that pass `filter` and whose keys follow the encoded key `after` (NULL: from the first); both
 * are copied. `tree` is borrowed and must not change. `is_stored_order`: they come in the order of the tree.
 * Costs a few seeks for each length that strings have in the tree. Returned: the caller's. */
struct holt_key_range *holt_key_range_new(const struct holt_tree *tree, const struct holt_key_filter *filter,
                                          const struct holt_buf *after, bool is_stored_order);
/* The next entry, borrowed from the tree; NULL at the end. */
const struct holt_item *holt_key_range_next(struct holt_key_range *range);
void holt_key_range_free(struct holt_key_range *range); /* NULL is nothing */

#endif /* HOLT_COLLECTIONS_KEY_RANGE_H */
