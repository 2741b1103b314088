/* leases.c - see leases.h.
 *
 * A map stores each leased entry twice: sides[HOLT_SIDE_LEASED] has the fence under the entry's key, and
 * sides[BY_LEASE] has the fence followed by the key. Fences are u64, big-endian.
 *
 * The machine's index `leased` has one item for each lease in each map: {state u8, fence, the map's number}
 * to the map's address. Ended leases sort first, and advance.c expires their entries in pieces. So neither a
 * write nor the end of a hold visits the entries of a lease. */
#include "objects/collections/leases.h"

#include <string.h>

#include "objects/collections/kind.h"

enum { BY_LEASE = HOLT_SIDE_LEASED + 1 };
enum { FENCE_BYTES = 8, INDEX_KEY_BYTES = 1 + FENCE_BYTES + 8 };
enum state { ENDED, HELD };

static struct holt_item *first_from(const struct holt_tree *tree, struct holt_buf key) {
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, tree, key);
  return holt_cursor_next(&cursor);
}

/* --- The index ----------------------------------------------------------------------------------------- */

static struct holt_buf index_key(enum state state, uint64_t fence, uint64_t number,
                                 uint8_t out[INDEX_KEY_BYTES]) {
  out[0] = (uint8_t)state;
  holt__position_key(out + 1, fence);
  holt__position_key(out + 1 + FENCE_BYTES, number);
  return holt_buf(out, INDEX_KEY_BYTES);
}

static struct holt_object *map_of(const struct holt_item *indexed) {
  struct holt_object *map;
  memcpy(&map, holt_item_value(indexed).data, sizeof(struct holt_object *));
  return map;
}

static void index_add(struct holt_collections *c, struct holt_object *map, uint64_t fence, enum state state) {
  uint8_t bytes[INDEX_KEY_BYTES];
  struct holt_buf key = index_key(state, fence, map->number, bytes);
  struct holt_buf address = holt_buf(&map, sizeof(struct holt_object *));
  holt_item_drop(holt_tree_put(&c->leased, holt_item_new(key, address, 0)));
}

static void index_remove(struct holt_collections *c, const struct holt_object *map, uint64_t fence) {
  uint8_t key[INDEX_KEY_BYTES];
  holt_item_drop(holt_tree_remove(&c->leased, index_key(HELD, fence, map->number, key)));
  holt_item_drop(holt_tree_remove(&c->leased, index_key(ENDED, fence, map->number, key)));
}

/* --- The entries of a map ------------------------------------------------------------------------------ */

/* The first item of sides[BY_LEASE] with this fence or a higher one, or NULL. */
static struct holt_item *first_entry(const struct holt_object *map, uint64_t fence) {
  uint8_t key[FENCE_BYTES];
  holt__position_key(key, fence);
  struct holt_item *item = first_from(&map->sides[BY_LEASE], holt_buf(key, sizeof key));
  return item && item->key_len >= FENCE_BYTES ? item : NULL;
}

/* Advance `*fence` to the map's next lease. False: there is none. */
static bool next_lease(const struct holt_object *map, uint64_t *fence) {
  const struct holt_item *item = *fence < UINT64_MAX ? first_entry(map, *fence + 1) : NULL;
  if (item) *fence = holt__position_of(item->bytes);
  return item != NULL;
}

/* The caller frees it. */
static struct holt_writer entry_key(uint64_t fence, struct holt_buf key) {
  struct holt_writer out = {0};
  holt__position_key(holt_writer_grow(&out, FENCE_BYTES), fence);
  if (key.len > 0) holt_write_bytes(&out, key.data, key.len);
  return out;
}

void holt__lease_attach(struct holt__run *run, struct holt_object *map, struct holt_buf key, uint64_t fence) {
  struct holt_writer both = entry_key(fence, key);
  holt__run_side_put(run, map, HOLT_SIDE_LEASED, key, holt_buf(both.data, FENCE_BYTES));
  holt__run_side_put(run, map, BY_LEASE, holt_buf(both.data, both.len), holt_buf(NULL, 0));
  holt_writer_free(&both);
  index_add(run->c, map, fence, HELD);
}

void holt__lease_detach(struct holt__run *run, struct holt_object *map, struct holt_buf key) {
  const struct holt_item *lease = holt_tree_get(&map->sides[HOLT_SIDE_LEASED], key);
  if (!lease) return;
  uint64_t fence = holt__position_of(holt_item_value(lease).data);
  struct holt_writer both = entry_key(fence, key);
  holt__run_side_take(run, map, HOLT_SIDE_LEASED, key);
  holt__run_side_take(run, map, BY_LEASE, holt_buf(both.data, both.len));
  holt_writer_free(&both);
  const struct holt_item *other = first_entry(map, fence);
  if (!other || holt__position_of(other->bytes) != fence) index_remove(run->c, map, fence);
}

void holt__leases_forget_map(struct holt_collections *c, const struct holt_object *map) {
  for (uint64_t fence = 0; next_lease(map, &fence);) index_remove(c, map, fence);
}

/* --- Holds --------------------------------------------------------------------------------------------- */

bool holt_leases_exist(const struct holt_collections *c) {
  return c->leased.count > 0;
}

bool holt__lease_is_held(const struct holt_collections *c, uint64_t fence) {
  const struct holt_object *object = fence != 0 ? holt_map_get(&c->fences.held, fence) : NULL;
  return object && object->kind == HOLT_KIND_SEMAPHORE;
}

void holt__lease_end(struct holt_collections *c, uint64_t fence) {
  while (c->leased.count > 0) {
    uint8_t key[INDEX_KEY_BYTES];
    const struct holt_item *indexed = first_from(&c->leased, index_key(HELD, fence, 0, key));
    if (!indexed || holt__position_of(indexed->bytes + 1) != fence) return;
    struct holt_object *map = map_of(indexed);
    index_remove(c, map, fence);
    index_add(c, map, fence, ENDED);
  }
}

bool holt__leases_are_due(const struct holt_collections *c) {
  return c->leased.count > 0 && holt_tree_first(&c->leased)->bytes[0] == ENDED;
}

void holt__leases_expire_one(struct holt__run *run) {
  const struct holt_item *indexed = holt_tree_first(&run->c->leased);
  HOLT_ASSERT(indexed->bytes[0] == ENDED);
  struct holt_object *map = map_of(indexed);
  struct holt_item *entry = first_entry(map, holt__position_of(indexed->bytes + 1));
  HOLT_ASSERT(entry);
  holt_item_hold(entry);
  struct holt_buf key = holt_buf(entry->bytes + FENCE_BYTES, entry->key_len - FENCE_BYTES);
  map->type->due(run, map, key);
  holt_item_drop(entry);
}

void holt__leases_restore(struct holt_collections *c) {
  for (size_t i = 0; i < c->count; i++) {
    struct holt_object *map = c->objects[i];
    if (!map || map->kind != HOLT_KIND_MAP) continue;
    for (uint64_t fence = 0; next_lease(map, &fence);)
      index_add(c, map, fence, holt__lease_is_held(c, fence) ? HELD : ENDED);
  }
}
