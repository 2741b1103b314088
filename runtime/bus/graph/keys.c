/* keys.c - see keys.h. The bits of a key are part of the protocol. */
#include "bus/graph/keys.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/rand.h"
#include "bus/graph/bug.h"

/* A shape, from its lowest bit: '>' follows; for each word whether it is '*'; a 1. */
enum { SHAPE_BITS = HOLT_KEY_WORDS + 2, HASH_BITS = 64 - SHAPE_BITS };

struct owner {
  void *owner;
  struct owner *next;
};

struct words {
  uint64_t hashes[HOLT_KEY_WORDS];
  unsigned count, stars;
  bool has_more;
};

static struct words split(struct holt_buf text, unsigned depth) {
  struct words words = {0};
  size_t at = 0;
  for (size_t end = 0; at < text.len && words.count < depth && text.data[at] != '>'; at = ++end) {
    while (end < text.len && text.data[end] != '.') end++;
    if (text.data[at] == '*') words.stars |= 1u << words.count;
    words.hashes[words.count++] = holt_hash_bytes(0, text.data + at, end - at);
  }
  words.has_more = at < text.len;
  return words;
}

static uint64_t key_in_shape(const struct words *words, unsigned shape) {
  uint64_t hash = 0;
  for (unsigned i = 0, stars = shape >> 1; stars > 1; i++, stars >>= 1)
    if ((stars & 1) == 0) hash = holt_hash_u64(hash + words->hashes[i]);
  return (uint64_t)shape << HASH_BITS | hash >> SHAPE_BITS;
}

uint64_t holt_key_of(struct holt_buf pattern, unsigned depth) {
  struct words words = split(pattern, depth);
  if (HOLT_HAS_BUG(HOLT_BUS_BUG_CUT_PATTERN) && words.count == depth) words.has_more = false;
  return key_in_shape(&words, (1u << words.count | words.stars) << 1 | words.has_more);
}

/* --- The index ------------------------------------------------------------------------------------ */

void holt_key_index_toggle(struct holt_key_index *index, uint64_t key, void *owner) {
  uint64_t shape = key >> HASH_BITS;
  struct owner *chain = holt_map_remove(&index->owners, key), **place = &chain;
  while (*place != NULL && (*place)->owner != owner) place = &(*place)->next;
  struct owner *found = *place;
  bool is_new = found == NULL;
  if (is_new) {
    *place = holt_alloc(sizeof **place);
    (*place)->owner = owner;
    index->count++;
  } else {
    *place = found->next;
    free(found);
    index->count--;
  }
  if (is_new ? index->in_shape[shape]++ == 0 : --index->in_shape[shape] == 0)
    holt_set_toggle(&index->shapes, &(struct holt_set){&shape, 1, 1});
  if (chain != NULL) holt_map_set(&index->owners, key, chain);
  if (index->count > 0) return;
  holt_map_free(&index->owners);
  holt_set_free(&index->shapes);
}

static bool fits(const struct words *subject, unsigned shape) {
  unsigned above = shape >> 1 >> subject->count; /* 1: as many words; 0: the shape has fewer */
  return (shape & 1) != 0 ? above <= (unsigned)subject->has_more : above == 1 && !subject->has_more;
}

void holt_key_index_match(const struct holt_key_index *index, struct holt_buf subject,
                          void (*each)(void *arg, void *owner), void *arg) {
  struct words words = split(subject, HOLT_KEY_WORDS);
  for (size_t i = 0; i < index->shapes.count; i++) {
    unsigned shape = (unsigned)index->shapes.items[i];
    if (!fits(&words, shape)) continue;
    for (struct owner *o = holt_map_get(&index->owners, key_in_shape(&words, shape)); o != NULL; o = o->next)
      each(arg, o->owner);
  }
}

bool holt_key_index_covers(const struct holt_key_index *index, const struct holt_set *keys,
                           struct holt_buf subject) {
  struct words words = split(subject, HOLT_KEY_WORDS);
  for (size_t i = 0; i < index->shapes.count; i++) {
    unsigned shape = (unsigned)index->shapes.items[i];
    if (fits(&words, shape) && holt_set_find(keys, key_in_shape(&words, shape)) >= 0) return true;
  }
  return false;
}

bool holt_keys_cover(const struct holt_set *keys, struct holt_buf subject) {
  struct words words = split(subject, HOLT_KEY_WORDS);
  unsigned previous = 0;
  for (size_t i = 0; i < keys->count; i++) {
    unsigned shape = (unsigned)(keys->items[i] >> HASH_BITS);
    if (shape == previous) continue;
    previous = shape;
    if (fits(&words, shape) && holt_set_find(keys, key_in_shape(&words, shape)) >= 0) return true;
  }
  return false;
}
