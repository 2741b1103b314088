/* trimming.c - near the quota, ended runs give up their input and steps. From version 5 on.
 *
 * The machine does this, so it needs no worker and no rights, and makes room before a write is refused. An
 * ended run is an entry "done:" ID or "failed:" ID that expires. The index of its map lists it until it is
 * trimmed: the revision of the entry, big-endian, and then its key.
 *
 * All members must use the same numbers and rules: a change needs a new version of the cluster. */
#include "objects/runs/trimming.h"

#include <string.h>

#include "objects/collections/catalog.h"
#include "objects/collections/estimate.h"
#include "objects/runs/ended_run.h"
#include "objects/runs/names.h"

enum { REVISION_BYTES = 8 };

/* --- The index ----------------------------------------------------------------------------------------- */

static const struct holt_item *find_ended(const struct holt_object *map, struct holt_buf key) {
  if (!holt__key_begins(key, HOLT__DONE_PREFIX) && !holt__key_begins(key, HOLT__FAILED_PREFIX)) return NULL;
  return holt_tree_get(&map->tree, key);
}

static void set_listed(struct holt_collections *c, struct holt_object *map, const struct holt_item *entry,
                       bool is_listed) {
  struct holt_writer room = {0};
  holt__position_key(holt_writer_grow(&room, REVISION_BYTES), entry->revision);
  holt_write_bytes(&room, entry->bytes, entry->key_len);
  struct holt_buf key = holt_buf(room.data, room.len);
  struct holt_item *now = is_listed ? holt_item_new(key, holt_buf(NULL, 0), 0) : NULL;
  struct holt_item *old = now ? holt_tree_put(&map->index, now) : holt_tree_remove(&map->index, key);
  map->listed_bytes += holt__item_bytes(now) - holt__item_bytes(old);
  holt__quota_count(c, map);
  holt_item_drop(old);
  holt_writer_free(&room);
}

void holt__ended_add(struct holt_collections *c, struct holt_object *map, struct holt_buf key) {
  const struct holt_item *entry = find_ended(map, key);
  if (!entry || !holt__ended_run_is_whole(holt_item_value(entry))) return;
  set_listed(c, map, entry, true);
  c->may_compact = true;
}

void holt__ended_remove(struct holt_collections *c, struct holt_object *map, struct holt_buf key) {
  const struct holt_item *entry = find_ended(map, key);
  if (entry) set_listed(c, map, entry, false);
}

/* --- Trimming ------------------------------------------------------------------------------------------ */

/* The map that has the oldest listed run, or NULL. */
static struct holt_object *find_oldest(struct holt_collections *c) {
  struct holt_object *map = NULL, *found = NULL;
  const struct holt_item *oldest = NULL;
  while ((map = holt_catalog_next(c, HOLT_KIND_MAP, HOLT__WORKFLOW_PREFIX, map)) != NULL) {
    const struct holt_item *first = holt_tree_first(&map->index);
    if (!first || first->bytes[0] == HOLT__SEARCH_KEY) continue;
    if (oldest && memcmp(first->bytes, oldest->bytes, REVISION_BYTES) >= 0) continue;
    oldest = first;
    found = map;
  }
  return found;
}

/* The entry keeps its expiry, and the fields that search.c reads. */
static void trim_first(struct holt__run *run, struct holt_object *map) {
  const struct holt_item *listed = holt_tree_first(&map->index);
  struct holt_buf key = holt_buf(listed->bytes + REVISION_BYTES, listed->key_len - REVISION_BYTES);
  const struct holt_item *entry = holt_tree_get(&map->tree, key);
  HOLT_ASSERT(entry);
  struct holt_writer value = {0};
  holt__ended_run_trim(holt_item_value(entry), &value);
  set_listed(run->c, map, entry, false);
  holt__run_put(run, map, holt_item_key(entry), holt_buf(value.data, value.len));
  holt_writer_free(&value);
}

bool holt__ended_trim(struct holt__run *run) {
  struct holt_object *map = find_oldest(run->c);
  if (map) trim_first(run, map);
  return map != NULL;
}
