/* collections.c - the life of a machine, its version, and the hash over its state. */
#include "objects/collections/collections.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/rand.h"
#include "objects/collections/model.h"

/* Only the epoch of a restore leads to such a revision. A state before version 5 has no other trace of it. */
#define RESTORED_REVISION (UINT64_C(1) << 40)

/* --- Life ---------------------------------------------------------------------------------------------- */

struct holt_collections *holt_collections_new(const struct holt_data_model *model) {
  struct holt_collections *c = holt_alloc(sizeof *c);
  c->model = model;
  for (int kind = 0; kind < HOLT_KINDS; kind++) {
    const struct holt__kind *type = model->kinds[kind];
    if (type && type->shared_bytes > 0) c->shared[kind] = holt_alloc(type->shared_bytes);
  }
  c->version = 1;
  holt_list_init(&c->busy);
  holt_list_init(&c->idle);
  c->past_from = c->version_3_at = UINT64_MAX;
  return c;
}

void holt_collections_set_version(struct holt_collections *c, uint8_t version) {
  HOLT_ASSERT(version >= c->version);
  bool is_third = c->version < 3 && version >= 3;
  bool is_fifth = c->version < 5 && version >= 5;
  bool is_sixth = c->version < 6 && version >= 6;
  c->version = version;
  if (is_fifth || is_sixth) holt__quota_recount(c);
  if (is_fifth && c->revision >= RESTORED_REVISION) holt__floors_raise_all(&c->floors, c->revision);
  if (is_fifth && c->model->upgrade) c->model->upgrade(&(struct holt__run){.c = c, .revision = c->revision});
  if (!is_third) return;
  c->version_3_at = c->fences.last = c->revision;
  for (size_t i = 0; i < c->count; i++)
    if (c->objects[i]) holt__object_end_if_idle(c, c->objects[i]);
}

uint8_t holt_collections_version(const struct holt_collections *c) {
  return c->version;
}

uint64_t holt_collections_version_3_at(const struct holt_collections *c) {
  return c->version_3_at;
}

bool holt_collections_free_some(struct holt_collections *c) {
  if (holt__past_free_some(c) || holt_grave_dig(&c->grave, DIG_NODES) || holt__objects_free_some(c))
    return true;
  holt__batches_free(c);
  for (int kind = 0; kind < HOLT_KINDS; kind++) {
    const struct holt__kind *type = c->model->kinds[kind];
    if (type && type->bury_shared) type->bury_shared(c);
  }
  holt_tree_bury(&c->due, &c->grave);
  holt_tree_bury(&c->due_maps, &c->grave);
  holt_tree_bury(&c->turns, &c->grave);
  holt_tree_bury(&c->leased, &c->grave);
  holt_tree_bury(&c->watches, &c->grave);
  holt_tree_bury(&c->catalog, &c->grave);
  holt_tree_bury(&c->deferred, &c->grave);
  holt_tree_bury(&c->floors.by_name, &c->grave);
  if (c->grave.count > 0) return true;
  holt__fences_free(&c->fences);
  for (int kind = 0; kind < HOLT_KINDS; kind++) free(c->shared[kind]);
  free(c->objects);
  free(c->unhashed);
  holt_item_drop(c->answered.item);
  holt_map_free(&c->by_name);
  holt_grave_free(&c->grave);
  holt_writer_free(&c->due_key);
  free(c);
  return false;
}

void holt_collections_free(struct holt_collections *c) {
  while (c && holt_collections_free_some(c)) continue;
}

bool holt_collections_tidy(struct holt_collections *c) {
  return holt_grave_dig(&c->grave, DIG_NODES);
}

void holt_collections_on_change(struct holt_collections *c, holt_change_cb cb, void *arg) {
  c->on_change = cb;
  c->arg = arg;
}

/* --- Hash ---------------------------------------------------------------------------------------------- */

uint64_t holt_collections_hash(struct holt_collections *c) {
  holt__items_hash_all(c);
  uint64_t hash = c->hash + (c->last_changed ? holt__object_hash(c->last_changed) : 0);
  if (c->version < 3) return hash;
  uint64_t counters = holt_hash_u64(c->made ^ holt_hash_u64(c->fences.last ^ holt_hash_u64(c->version_3_at)));
  counters += c->floors.common + c->floors.hash;
  return hash + c->fences.locks.hash + holt_hash_u64(c->fences.jobs.hash) + counters;
}
