/* objects.c - the list of all objects: by name and in order of creation; and who watches a name.
 *
 * An object that ends leaves a hole in the list. The holes are closed when they are half of it, or when a
 * caller goes through the objects by their places. Watchers outlive their object, and pass to the next one of
 * its name. */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/rand.h"
#include "objects/collections/catalog.h"
#include "objects/collections/model.h"

/* --- Watching ------------------------------------------------------------------------------------------ */

/* Remove the watchers of a name that no object has, and return their number. */
static uint32_t take_watchers(struct holt_collections *c, const char *name) {
  struct holt_item *item = holt_tree_remove(&c->watches, holt_buf_text(name));
  uint32_t count = item ? holt_get_u32(holt_item_value(item).data) : 0;
  holt_item_drop(item);
  return count;
}

static void keep_watchers(struct holt_collections *c, const char *name, uint32_t count) {
  if (count == 0) return;
  uint8_t value[4];
  holt_put_u32(value, count);
  struct holt_item *item = holt_item_new(holt_buf_text(name), holt_buf(value, sizeof value), 0);
  holt_item_drop(holt_tree_put(&c->watches, item));
}

void holt_collections_watch(struct holt_collections *c, const char *name, bool is_wanted) {
  struct holt_object *object = holt_collections_find(c, name);
  uint32_t count = object ? object->watchers : take_watchers(c, name);
  if (is_wanted)
    count++;
  else if (count > 0)
    count--;
  if (object)
    object->watchers = count;
  else
    keep_watchers(c, name, count);
}

/* --- The list ------------------------------------------------------------------------------------------- */

static uint64_t name_hash(const char *name) {
  return holt_hash_bytes(1, name, strlen(name));
}

struct holt_object *holt_collections_find(struct holt_collections *c, const char *name) {
  if (c->last_changed && strcmp(c->last_changed->name, name) == 0) return c->last_changed;
  struct holt_object *object = holt_map_get(&c->by_name, name_hash(name));
  while (object && strcmp(object->name, name) != 0) object = object->same_hash;
  return object;
}

static void forget_name(struct holt_collections *c, const struct holt_object *object) {
  uint64_t hash = name_hash(object->name);
  struct holt_object *first = holt_map_remove(&c->by_name, hash), **link = &first;
  while (*link != object) link = &(*link)->same_hash;
  *link = object->same_hash;
  if (first) holt_map_set(&c->by_name, hash, first);
}

static void close_holes(struct holt_collections *c) {
  size_t kept = 0;
  for (size_t i = 0; i < c->count; i++) {
    struct holt_object *object = c->objects[i];
    if (!object) continue;
    object->place = kept;
    c->objects[kept++] = object;
  }
  HOLT_ASSERT(kept + c->holes == c->count);
  c->count = kept;
  c->holes = 0;
}

struct holt_object *holt_collections_at(struct holt_collections *c, size_t place) {
  if (c->holes > 0) close_holes(c);
  return place < c->count ? c->objects[place] : NULL;
}

size_t holt_collections_count(const struct holt_collections *c) {
  return c->count - c->holes;
}

uint64_t holt_collections_ended(const struct holt_collections *c) {
  return c->ended;
}

/* --- One object ----------------------------------------------------------------------------------------- */

static inline uint64_t item_seed(const struct holt_object *object, int side, const struct holt_item *item) {
  uint64_t seed = holt_hash_u64(item->revision ^ holt_hash_u64(object->number + 1));
  return holt_hash_u64(seed ^ item->key_len ^ (uint64_t)(side + 1) << 32);
}

uint64_t holt__item_hash(const struct holt_object *object, int side, const struct holt_item *item) {
  return holt_hash_bytes(item_seed(object, side, item), item->bytes, item->key_len + item->value_len);
}

/* Hashing a large value takes several times as long as copying it. So the newest large items wait in
 * `c->unhashed` until the hash is asked for, and are never hashed if they are gone by then. The bounds keep
 * that request within a few milliseconds. A large item remembers its share, so it is hashed once at most. */
enum { UNHASHED_MAX = 256, UNHASHED_BYTES_MAX = 16 << 20 };
enum { PAIRED_BYTES = 512 }; /* From this size on, two items are hashed faster together. */

static bool is_large(const struct holt_item *item) {
  return item && item->value_len >= HOLT_LARGE_VALUE_BYTES;
}

static struct holt_buf bytes_of(const struct holt_item *item) {
  return holt_buf(item->bytes, item->key_len + item->value_len);
}

static void remove_unhashed(struct holt_collections *c, size_t at) {
  c->unhashed_bytes -= c->unhashed[at].item->value_len;
  c->unhashed_count--;
  memmove(&c->unhashed[at], &c->unhashed[at + 1], (c->unhashed_count - at) * sizeof *c->unhashed);
}

/* Hash the two oldest items that wait, or the only one. */
static void hash_oldest(struct holt_collections *c) {
  size_t count = c->unhashed_count < 2 ? c->unhashed_count : 2;
  uint64_t hashes[2] = {0};
  struct holt_buf bytes[2] = {holt_buf_text(""), holt_buf_text("")};
  for (size_t i = 0; i < count; i++) {
    hashes[i] = item_seed(c->unhashed[i].object, c->unhashed[i].side, c->unhashed[i].item);
    bytes[i] = bytes_of(c->unhashed[i].item);
  }
  holt_hash_pair(hashes, bytes[0], bytes[1]);
  for (size_t i = 0; i < count; i++) {
    const struct holt__unhashed *oldest = &c->unhashed[0];
    holt_put_u64(oldest->item->bytes + bytes[i].len, hashes[i]);
    oldest->object->items_hash += hashes[i];
    holt__object_changed(c, oldest->object);
    remove_unhashed(c, 0);
  }
}

void holt__items_hash_all(struct holt_collections *c) {
  while (c->unhashed_count > 0) hash_oldest(c);
}

static void add_large(struct holt_collections *c, struct holt__unhashed added) {
  c->unhashed = holt_grow(c->unhashed, c->unhashed_count, &c->unhashed_cap, sizeof *c->unhashed);
  c->unhashed[c->unhashed_count++] = added;
  c->unhashed_bytes += added.item->value_len;
  while (c->unhashed_count == UNHASHED_MAX || c->unhashed_bytes > UNHASHED_BYTES_MAX) hash_oldest(c);
}

static void remove_large(struct holt_collections *c, struct holt_object *object,
                         const struct holt_item *item) {
  for (size_t i = 0; i < c->unhashed_count; i++) {
    if (c->unhashed[i].item != item) continue;
    remove_unhashed(c, i);
    return;
  }
  object->items_hash -= holt_get_u64(item->bytes + bytes_of(item).len);
}

void holt__items_rehash(struct holt_collections *c, struct holt_object *object, int side,
                        const struct holt_item *old, struct holt_item *now) {
  bool has_large = is_large(old) || is_large(now);
  bool is_update = old && now;
  if (is_update && !has_large && now->value_len >= PAIRED_BYTES) {
    uint64_t hashes[2] = {item_seed(object, side, old), item_seed(object, side, now)};
    holt_hash_pair(hashes, bytes_of(old), bytes_of(now));
    object->items_hash += hashes[1] - hashes[0];
    return;
  }
  if (is_large(old))
    remove_large(c, object, old);
  else if (old)
    object->items_hash -= holt__item_hash(object, side, old);
  if (is_large(now))
    add_large(c, (struct holt__unhashed){.object = object, .item = now, .side = side});
  else if (now)
    object->items_hash += holt__item_hash(object, side, now);
}

static void forget_unhashed(struct holt_collections *c, const struct holt_object *object) {
  if (holt_object_bytes(object) < HOLT_LARGE_VALUE_BYTES) return;
  for (size_t i = c->unhashed_count; i > 0; i--)
    if (c->unhashed[i - 1].object == object) remove_unhashed(c, i - 1);
}

uint64_t holt__object_hash(const struct holt_object *object) {
  uint64_t hash = object->identity + object->items_hash;
  uint64_t numbers[] = {object->revision, object->head, object->tail};
  for (size_t i = 0; i < sizeof numbers / sizeof numbers[0]; i++)
    hash = holt_hash_u64(hash ^ holt_hash_u64(numbers[i] + i));
  for (uint64_t i = 0; i < HOLT_NUMBERS; i++) /* skip zeros: version 1 had no numbers */
    if (object->numbers[i] != 0) hash = holt_hash_u64(hash ^ holt_hash_u64(object->numbers[i] ^ i << 56));
  return hash;
}

/* Changes come in runs on one object, so its share is computed when the run ends, or when someone asks. */
void holt__object_changed(struct holt_collections *c, struct holt_object *object) {
  if (c->last_changed == object) return;
  if (c->last_changed) {
    c->last_changed->counted_hash = holt__object_hash(c->last_changed);
    c->hash += c->last_changed->counted_hash;
  }
  c->hash -= object->counted_hash;
  object->counted_hash = 0;
  c->last_changed = object;
}

uint64_t holt_object_lineage(uint8_t kind, const char *name, struct holt_buf options) {
  return holt_hash_bytes(holt_hash_bytes(kind, name, strlen(name)), options.data, options.len);
}

struct holt_object *holt__object_new(struct holt_collections *c, uint8_t kind, const char *name,
                                     struct holt_buf options) {
  struct holt_object *object = holt_alloc(sizeof *object);
  HOLT_ASSERT(strlen(name) < sizeof object->name);
  memcpy(object->name, name, strlen(name) + 1);
  object->kind = kind;
  object->type = holt__kind(c->model, kind);
  HOLT_ASSERT(object->type);
  if (c->model->policy_of) object->policy = c->model->policy_of(kind, name);
  object->number = c->made++;
  object->made_at = c->revision;
  uint8_t *copy = holt_alloc(options.len + 1);
  if (options.len > 0) memcpy(copy, options.data, options.len);
  object->options = holt_buf(copy, options.len);
  object->identity = holt_hash_bytes(holt_hash_u64(kind + (object->number << 8)), name, strlen(name));
  object->identity = holt_hash_bytes(object->identity, options.data, options.len);
  object->lineage = holt_object_lineage(kind, name, options);
  if (c->holes > c->count / 2) close_holes(c);
  if (c->count == c->cap) {
    c->cap = c->cap ? 2 * c->cap : 16;
    c->objects = holt_realloc(c->objects, c->cap * sizeof(struct holt_object *));
  }
  object->place = c->count;
  c->objects[c->count++] = object;
  object->same_hash = holt_map_set(&c->by_name, name_hash(name), object);
  object->watchers = take_watchers(c, name);
  holt__catalog_add(c, object);
  holt__object_changed(c, object);
  holt__quota_count(c, object);
  return object;
}

static void bury_trees(struct holt_object *object, struct holt_grave *grave) {
  holt_tree_bury(&object->tree, grave);
  for (int side = 0; side < HOLT_SIDES; side++) holt_tree_bury(&object->sides[side], grave);
  holt_tree_bury(&object->due, grave);
  holt_tree_bury(&object->index, grave);
  holt_tree_bury(&object->to_finalize, grave);
}

static void object_free(struct holt_object *object) {
  free((void *)(uintptr_t)object->options.data);
  free(object->statistics);
  free(object);
}

void holt__object_empty(struct holt_collections *c, struct holt_object *object) {
  if (object->type->emptying) object->type->emptying(c, object);
  holt__fences_drop(c, object);
  forget_unhashed(c, object);
  bury_trees(object, &c->grave);
  object->items_hash = object->to_finalize_hash = 0;
  object->size_beside = 0;
  memset(object->tallies, 0, sizeof object->tallies);
  object->listed_bytes = object->searched_bytes = 0;
  holt__catalog_update(c, object, false);
  holt__due_refresh(c, object);
}

void holt__object_end(struct holt_collections *c, struct holt_object *object) {
  HOLT_ASSERT(c->objects[object->place] == object);
  c->hash -= object->counted_hash;
  if (c->last_changed == object) c->last_changed = NULL;
  holt__object_empty(c, object);
  c->bytes -= object->counted_bytes;
  forget_name(c, object);
  holt__catalog_remove(c, object);
  keep_watchers(c, object->name, object->watchers);
  c->objects[object->place] = NULL;
  c->holes++;
  for (; c->count > 0 && !c->objects[c->count - 1]; c->count--) c->holes--;
  c->ended++;
  object_free(object);
}

bool holt__objects_free_some(struct holt_collections *c) {
  for (int left = DIG_OBJECTS; left > 0 && c->count > 0; left--) {
    struct holt_object *object = c->objects[--c->count];
    if (!object) continue;
    bury_trees(object, &c->grave);
    object_free(object);
  }
  return c->count > 0;
}

void holt__object_add_weight(struct holt_collections *c, struct holt_object *object,
                             const struct holt_item *item, struct holt__weight weight, int sign) {
  if (object->type->has_work) holt__catalog_update(c, object, object->type->has_work(object));
  object->size_beside += (int64_t)sign * weight.size;
  if (weight.fence != 0) holt__fence_hold(c, object, weight.fence, sign > 0);
  if (weight.needs_finalizing) holt__finalizer_note(object, item, sign);
}

void holt__object_weigh(struct holt_collections *c, struct holt_object *object, int side,
                        const struct holt_item *item, int sign) {
  const struct holt__kind *kind = object->type;
  if (kind->index_item) kind->index_item(object, item, sign);
  if (kind->weigh) holt__object_add_weight(c, object, item, kind->weigh(side, item), sign);
}

uint64_t holt_object_size(const struct holt_object *object) {
  return object->tree.count + (uint64_t)object->size_beside;
}

uint64_t holt_object_bytes(const struct holt_object *object) {
  uint64_t bytes = object->tree.bytes;
  for (int side = 0; side < HOLT_SIDES; side++) bytes += object->sides[side].bytes;
  return bytes;
}

struct holt_item *holt_object_peek(const struct holt_object *object) {
  return holt_tree_first(&object->tree);
}
