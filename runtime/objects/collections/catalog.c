/* catalog.c - objects by kind and name, and the lists of busy and idle objects.
 *
 * The tree `catalog` of the machine maps the kind u8 and the name to the address of the object. */
#include "objects/collections/catalog.h"

#include <string.h>

#include "objects/collections/kind.h"

enum { NAME_BYTES_MAX = 255, KEY_BYTES_MAX = NAME_BYTES_MAX + 2 };

/* A zero byte follows the key in `out`. */
static struct holt_buf key_of(uint8_t out[KEY_BYTES_MAX], uint8_t kind, const char *name) {
  size_t len = strlen(name);
  HOLT_ASSERT(len <= NAME_BYTES_MAX);
  out[0] = kind;
  memcpy(out + 1, name, len + 1);
  return holt_buf(out, 1 + len);
}

void holt__catalog_add(struct holt_collections *c, struct holt_object *object) {
  const struct holt__kind *kind = object->type;
  holt_list_init(&object->activity);
  if (kind->has_work) holt_list_push(&c->idle, &object->activity);
  uint8_t room[KEY_BYTES_MAX];
  struct holt_buf key = key_of(room, object->kind, object->name);
  struct holt_buf address = holt_buf(&object, sizeof(struct holt_object *));
  holt_item_drop(holt_tree_put(&c->catalog, holt_item_new(key, address, 0)));
}

void holt__catalog_update(struct holt_collections *c, struct holt_object *object, bool has_work) {
  if (has_work == object->is_busy) return;
  object->is_busy = has_work;
  holt_list_remove(&object->activity);
  holt_list_push(has_work ? &c->busy : &c->idle, &object->activity);
}

void holt__catalog_remove(struct holt_collections *c, struct holt_object *object) {
  holt_list_remove(&object->activity);
  uint8_t room[KEY_BYTES_MAX];
  holt_item_drop(holt_tree_remove(&c->catalog, key_of(room, object->kind, object->name)));
}

struct holt_object *holt_catalog_next(struct holt_collections *c, uint8_t kind, const char *prefix,
                                      const struct holt_object *previous) {
  if (strlen(prefix) > NAME_BYTES_MAX) return NULL;
  uint8_t room[KEY_BYTES_MAX];
  struct holt_buf key = key_of(room, kind, previous ? previous->name : prefix);
  if (previous) key.len++; /* With its zero byte it is the lowest key after the previous one. */
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &c->catalog, key);
  const struct holt_item *item = holt_cursor_next(&cursor);
  if (!item || item->bytes[0] != kind) return NULL;
  struct holt_object *object;
  memcpy(&object, holt_item_value(item).data, sizeof(struct holt_object *));
  return strncmp(object->name, prefix, strlen(prefix)) == 0 ? object : NULL;
}

size_t holt_catalog_page(struct holt_collections *c, uint8_t kind, const char *name, struct holt_object **out,
                         size_t count_max) {
  uint8_t room[KEY_BYTES_MAX];
  struct holt_buf key = key_of(room, kind, name);
  key.len++;
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &c->catalog, key);
  size_t count = 0;
  for (const struct holt_item *item; count < count_max && (item = holt_cursor_next(&cursor)) != NULL;)
    memcpy(&out[count++], holt_item_value(item).data, sizeof(struct holt_object *));
  return count;
}

static struct holt_object *next_in(const struct holt_list *list, const struct holt_object *previous) {
  struct holt_list *node = previous ? previous->activity.prev : list->prev;
  return node == list ? NULL : HOLT_CONTAINER(node, struct holt_object, activity);
}

struct holt_object *holt_catalog_next_busy(struct holt_collections *c, const struct holt_object *previous) {
  return next_in(&c->busy, previous);
}

struct holt_object *holt_catalog_next_idle(struct holt_collections *c, const struct holt_object *previous) {
  return next_in(&c->idle, previous);
}
