/* origins.c - from a queue to the queues that hold its dead letters.
 *
 * The tree `origins` of the machine is derived from the letters. A key is the origin, u8 + name, and the
 * number of the holder, big-endian. Its value is the address of the holder. The origin need not exist. */
#include "objects/jobs/index/origins.h"

#include <string.h>

#include "objects/collections/catalog.h"
#include "objects/jobs/index/index.h"

enum { NUMBER_BYTES = 8, KEY_BYTES_MAX = 1 + UINT8_MAX + NUMBER_BYTES };

static struct holt_buf key_of(uint8_t out[KEY_BYTES_MAX], struct holt_buf from, uint64_t holder) {
  out[0] = from.len < UINT8_MAX ? (uint8_t)from.len : UINT8_MAX;
  if (from.len > 0) memcpy(out + 1, from.data, out[0]);
  holt__position_key(out + 1 + out[0], holder);
  return holt_buf(out, (size_t)out[0] + 1 + NUMBER_BYTES);
}

static bool has_same_origin(const struct holt_item *item, struct holt_buf key) {
  return item && item->key_len == key.len && memcmp(item->bytes, key.data, key.len - NUMBER_BYTES) == 0;
}

void holt__origins_note(struct holt_collections *c, const struct holt_object *holder, struct holt_buf from,
                        bool is_held) {
  uint8_t room[KEY_BYTES_MAX];
  struct holt_buf key = key_of(room, from, holder->number);
  struct holt_buf address = holt_buf(&holder, sizeof(struct holt_object *));
  if (is_held)
    holt_item_drop(holt_tree_put(&holt__queues(c)->origins, holt_item_new(key, address, 0)));
  else
    holt_item_drop(holt_tree_remove(&holt__queues(c)->origins, key));
}

void holt_queues_holding(struct holt_collections *c, struct holt_buf from, holt_queue_cb cb, void *arg) {
  uint8_t room[KEY_BYTES_MAX];
  struct holt_buf key = key_of(room, from, 0);
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &holt__queues(c)->origins, key);
  for (const struct holt_item *item; has_same_origin(item = holt_cursor_next(&cursor), key);) {
    const struct holt_object *holder;
    memcpy(&holder, holt_item_value(item).data, sizeof(struct holt_object *));
    cb(arg, holder);
  }
}

static bool has_letters(const struct holt_collections *c, const struct holt_object *queue) {
  uint8_t room[KEY_BYTES_MAX];
  struct holt_buf key = key_of(room, holt_buf_text(queue->name), 0);
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &holt__queues(c)->origins, key);
  return has_same_origin(holt_cursor_next(&cursor), key);
}

/* Report the queues that have dead letters and no jobs. */
static void report_empty_origins(struct holt_collections *c, holt_queue_cb cb, void *arg) {
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &holt__queues(c)->origins, holt_buf(NULL, 0));
  const struct holt_item *previous = NULL;
  for (const struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL; previous = item) {
    if (has_same_origin(previous, holt_item_key(item))) continue;
    char name[UINT8_MAX + 1] = "";
    memcpy(name, item->bytes + 1, item->bytes[0]);
    if (strlen(name) != item->bytes[0]) continue; /* An import can name any bytes as the origin. */
    const struct holt_object *origin = holt_collections_find(c, name);
    if (origin && origin->kind == HOLT_KIND_QUEUE && !origin->is_busy) cb(arg, origin);
  }
}

void holt_queues_monitored(struct holt_collections *c, uint64_t idle_max, holt_queue_cb cb, void *arg) {
  const struct holt_object *queue = NULL;
  while ((queue = holt_catalog_next_busy(c, queue)) != NULL) {
    HOLT_ASSERT(queue->kind == HOLT_KIND_QUEUE);
    cb(arg, queue);
  }
  report_empty_origins(c, cb, arg);
  while (idle_max > 0 && (queue = holt_catalog_next_idle(c, queue)) != NULL) {
    if (has_letters(c, queue)) continue;
    cb(arg, queue);
    idle_max--;
  }
}
