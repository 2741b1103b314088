/* floors.c - see floors.h. Two names with the same hash share a floor, which only skips some numbers. */
#include "objects/collections/floors.h"

#include <string.h>

#include "base/rand.h"
#include "objects/collections/kind.h"

enum { KEY_BYTES = 8, ENTRY_BYTES = 16 };

/* Only an edited import leaps so far. Such a floor would leave later queues no numbers that JSON can hold. */
#define LEAP_MAX (UINT64_C(1) << 52)

static struct holt_buf key_of(const char *name, uint8_t key[KEY_BYTES]) {
  holt_put_u64(key, holt_hash_bytes(0, name, strlen(name)));
  return holt_buf(key, KEY_BYTES);
}

static void store(struct holt__floors *floors, struct holt_buf key, uint64_t floor) {
  struct holt_item *old = holt_tree_put(&floors->by_name, holt_item_new(key, holt_buf(NULL, 0), floor));
  floors->hash += holt_hash_bytes(floor, key.data, key.len);
  if (old) floors->hash -= holt_hash_bytes(old->revision, key.data, key.len);
  holt_item_drop(old);
}

uint64_t holt__floor_of(const struct holt__floors *floors, const char *name) {
  uint8_t bytes[KEY_BYTES];
  const struct holt_item *own = holt_tree_get(&floors->by_name, key_of(name, bytes));
  return own && own->revision > floors->common ? own->revision : floors->common;
}

void holt__floor_raise(struct holt__floors *floors, const char *name, uint64_t floor) {
  if (floor <= holt__floor_of(floors, name) || floor - floors->common > LEAP_MAX) return;
  uint8_t bytes[KEY_BYTES];
  struct holt_buf key = key_of(name, bytes);
  if (floors->by_name.count < HOLT__FLOORS_MAX || holt_tree_get(&floors->by_name, key))
    store(floors, key, floor);
  else
    holt__floors_raise_all(floors, floor);
}

void holt__floors_raise_all(struct holt__floors *floors, uint64_t floor) {
  if (floor > floors->common) floors->common = floor;
}

void holt__floors_write(const struct holt__floors *floors, struct holt_writer *out) {
  holt_write_u64(out, floors->common);
  holt_write_u32(out, (uint32_t)floors->by_name.count);
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &floors->by_name, holt_buf(NULL, 0));
  for (const struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL;) {
    holt_write_bytes(out, item->bytes, KEY_BYTES);
    holt_write_u64(out, item->revision);
  }
}

int holt__floors_read(struct holt__floors *floors, struct holt_reader *in) {
  uint64_t common = holt_read_u64(in);
  size_t count = holt_read_u32(in);
  if (in->failed) return HOLT_EAGAIN;
  if (count > HOLT__FLOORS_MAX) return HOLT_EPROTOCOL;
  if (holt_reader_left(in) < count * ENTRY_BYTES) return HOLT_EAGAIN;
  floors->common = common;
  for (size_t i = 0; i < count; i++) {
    struct holt_buf key = holt_read_bytes(in, KEY_BYTES);
    store(floors, key, holt_read_u64(in));
  }
  return 0;
}
