/* key_range.c - merges the lanes of a tree into the order of its decoded keys.
 *
 * MessagePack writes the length of a string before it, so the tree has strings by length first. A lane is a
 * run of keys that the tree has in the right order: the strings of one header, or the integers of one type.
 * Each lane seeks its first wanted key, and a heap gives the lane whose key is the least. */
#include "objects/collections/key_range.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

/* Keys are ordered by rank first. The integers have the ranks below STRING. */
enum { STRING = 10, OTHER };

/* MessagePack's types by their first byte, up to `last`. `header`: the bytes before the text of a string. */
static const struct type {
  uint8_t last, rank, header;
} TYPES[] = {{0x7f, 5, 0},      {0x9f, OTHER, 0},  {0xbf, STRING, 1}, {0xc3, OTHER, 0},  {0xc4, STRING, 2},
             {0xc5, STRING, 3}, {0xc6, STRING, 5}, {0xcb, OTHER, 0},  {0xcc, 6, 0},      {0xcd, 7, 0},
             {0xce, 8, 0},      {0xcf, 9, 0},      {0xd0, 3, 0},      {0xd1, 2, 0},      {0xd2, 1, 0},
             {0xd3, 0, 0},      {0xd8, OTHER, 0},  {0xd9, STRING, 2}, {0xda, STRING, 3}, {0xdb, STRING, 5},
             {0xdf, OTHER, 0},  {0xff, 4, 0}},
  PLAIN = {0xff, STRING, 0};

/* What decides the place of a key. */
struct place {
  const struct type *type;
  struct holt_buf header, text;
};

struct lane {
  struct holt_cursor cursor;
  const struct holt_item *item; /* the next one */
  struct place place;           /* of its key */
};

struct holt_key_range {
  struct lane **heap;
  size_t count, cap;
  bool is_stored_order;
  struct holt_key_filter filter;
  uint8_t prefix[];
};

/* --- Keys ---------------------------------------------------------------------------------------------- */

static bool begins_with(struct holt_buf text, struct holt_buf prefix) {
  return text.len >= prefix.len && holt_buf_compare(holt_buf(text.data, prefix.len), prefix) == 0;
}

static struct place place_of(enum holt_key_form form, struct holt_buf key) {
  const struct type *type = form == HOLT_KEYS_MSGPACK ? TYPES : &PLAIN;
  while (key.len > 0 && key.data[0] > type->last) type++;
  size_t header = type->header < key.len ? type->header : key.len;
  return (struct place){type, holt_buf(key.data, header), holt_buf(key.data + header, key.len - header)};
}

static int compare_places(const struct place *a, const struct place *b) {
  return a->type->rank != b->type->rank ? a->type->rank - b->type->rank : holt_buf_compare(a->text, b->text);
}

static bool passes(const struct holt_key_filter *filter, const struct place *place) {
  return !filter->has_prefix || (place->type->rank == STRING && begins_with(place->text, filter->prefix));
}

bool holt_key_filter_passes(const struct holt_key_filter *filter, struct holt_buf key) {
  struct place place = place_of(filter->form, key);
  return passes(filter, &place);
}

/* --- Lanes --------------------------------------------------------------------------------------------- */

/* Step to the next key. False: it is not in the lane, or does not pass the filter. */
static bool advance(const struct holt_key_filter *filter, struct lane *lane) {
  struct place before = lane->place;
  lane->item = holt_cursor_next(&lane->cursor);
  if (lane->item == NULL) return false;
  lane->place = place_of(filter->form, holt_item_key(lane->item));
  return lane->place.type == before.type && holt_buf_compare(lane->place.header, before.header) == 0 &&
         passes(filter, &lane->place);
}

/* Move a lane from its first key to the first wanted one. False: it has none. */
static bool seek(const struct holt_tree *tree, const struct holt_key_filter *filter,
                 const struct place *after, struct lane *lane, struct holt_writer *key) {
  uint8_t rank = lane->place.type->rank;
  if ((filter->has_prefix && rank != STRING) || (after != NULL && rank < after->type->rank)) return false;
  if (filter->has_prefix && lane->place.header.len > 0 && lane->place.text.len < filter->prefix.len)
    return false;
  struct holt_buf from = filter->has_prefix ? filter->prefix : holt_buf(NULL, 0);
  bool is_after = after != NULL && rank == after->type->rank && holt_buf_compare(after->text, from) >= 0;
  if (is_after) from = after->text;
  if (holt_buf_compare(lane->place.text, from) >= (is_after ? 1 : 0)) return passes(filter, &lane->place);
  key->len = 0;
  if (lane->place.header.len > 0) holt_write_bytes(key, lane->place.header.data, lane->place.header.len);
  if (from.len > 0) holt_write_bytes(key, from.data, from.len);
  if (is_after) holt_write_u8(key, 0); /* the least key after it */
  holt_cursor_seek(&lane->cursor, tree, holt_buf(key->data, key->len));
  return advance(filter, lane);
}

/* A key after the lane that has `place`, and not after any wanted key of a later lane. False: there is none.
 */
static bool write_next_start(const struct holt_key_filter *filter, const struct place *place,
                             struct holt_writer *key) {
  struct holt_buf start = place->header.len > 0 ? place->header : holt_buf(&place->type->last, 1);
  while (start.len > 0 && start.data[start.len - 1] == UINT8_MAX) start.len--;
  if (start.len == 0) return false;
  key->len = 0;
  holt_write_bytes(key, start.data, start.len);
  key->data[key->len - 1]++;
  bool is_next_length = key->len == place->header.len &&
                        place_of(filter->form, holt_buf(key->data, key->len)).type == place->type;
  if (is_next_length && filter->prefix.len > 0 && place->text.len + 1 >= filter->prefix.len)
    holt_write_bytes(key, filter->prefix.data, filter->prefix.len); /* saves that lane its own seek */
  return true;
}

/* --- The heap ------------------------------------------------------------------------------------------ */

static bool is_before(const struct holt_key_range *range, const struct lane *a, const struct lane *b) {
  if (range->is_stored_order) return holt_buf_compare(holt_item_key(a->item), holt_item_key(b->item)) < 0;
  return compare_places(&a->place, &b->place) < 0;
}

static void sift_down(struct holt_key_range *range, size_t at) {
  struct lane **heap = range->heap;
  for (size_t child; (child = 2 * at + 1) < range->count; at = child) {
    if (child + 1 < range->count && is_before(range, heap[child + 1], heap[child])) child++;
    if (!is_before(range, heap[child], heap[at])) return;
    struct lane *lane = heap[at];
    heap[at] = heap[child];
    heap[child] = lane;
  }
}

static void add_lane(struct holt_key_range *range, const struct lane *lane) {
  if (range->count == range->cap) {
    range->cap = range->cap > 0 ? 2 * range->cap : 4;
    range->heap = holt_realloc(range->heap, range->cap * sizeof(struct lane *));
  }
  range->heap[range->count] = holt_realloc(NULL, sizeof *lane);
  *range->heap[range->count++] = *lane;
}

struct holt_key_range *holt_key_range_new(const struct holt_tree *tree, const struct holt_key_filter *filter,
                                          const struct holt_buf *after, bool is_stored_order) {
  struct holt_key_range *range = holt_alloc(sizeof *range + filter->prefix.len);
  if (filter->prefix.len > 0) memcpy(range->prefix, filter->prefix.data, filter->prefix.len);
  range->filter = *filter;
  range->filter.prefix.data = range->prefix;
  range->is_stored_order = is_stored_order;
  struct place after_place = after != NULL ? place_of(filter->form, *after) : (struct place){0};
  struct holt_writer key = {0};
  struct place first;
  do {
    struct lane lane;
    holt_cursor_seek(&lane.cursor, tree, holt_buf(key.data, key.len));
    lane.item = holt_cursor_next(&lane.cursor);
    if (lane.item == NULL) break;
    first = lane.place = place_of(filter->form, holt_item_key(lane.item));
    if (seek(tree, filter, after != NULL ? &after_place : NULL, &lane, &key)) add_lane(range, &lane);
  } while (write_next_start(filter, &first, &key));
  holt_writer_free(&key);
  for (size_t at = range->count / 2; at-- > 0;) sift_down(range, at);
  return range;
}

const struct holt_item *holt_key_range_next(struct holt_key_range *range) {
  if (range->count == 0) return NULL;
  struct lane *lane = range->heap[0];
  const struct holt_item *item = lane->item;
  if (!advance(&range->filter, lane)) {
    free(lane);
    range->heap[0] = range->heap[--range->count];
  }
  sift_down(range, 0);
  return item;
}

void holt_key_range_free(struct holt_key_range *range) {
  if (range == NULL) return;
  for (size_t i = 0; i < range->count; i++) free(range->heap[i]);
  free(range->heap);
  free(range);
}
