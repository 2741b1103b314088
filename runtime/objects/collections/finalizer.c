/* finalizer.c - work that remains for single items after their object was cleared or destroyed.
 *
 * Emptying an object takes constant time, but a kind may owe something for an item, such as the reply of a
 * job. So each object keeps those items in a second tree, with their hash. From version 5 on, emptying the
 * object moves that tree into a batch. The end of the command finalizes the first items, and each later entry
 * of the log some more. Batches are part of the state: of its hash, its bytes and its snapshots. */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/rand.h"
#include "objects/collections/model.h"

enum { PIECE = 256 }; /* Items of one step. All members must use the same number. */

static uint64_t item_hash(const struct holt_item *item) {
  return holt_hash_bytes(holt_hash_u64(item->revision) ^ item->key_len, item->bytes,
                         item->key_len + item->value_len);
}

/* Add the batch to the state's hash and bytes (`sign` 1), or subtract it (-1). */
static void count(struct holt_collections *c, const struct holt__batch *batch, int sign) {
  uint64_t seed = batch->items_hash + holt_hash_u64(batch->due_ms) + batch->kind;
  c->hash += (uint64_t)sign * holt_hash_bytes(seed, batch->name, strlen(batch->name));
  c->bytes += (uint64_t)sign * holt__quota_tree_bytes(&batch->items);
}

struct holt__batch *holt__batch_new(struct holt_collections *c, uint8_t kind, const char *name,
                                    uint64_t due_ms) {
  struct holt__batch *batch = holt_alloc(sizeof *batch);
  HOLT_ASSERT(strlen(name) < sizeof batch->name);
  memcpy(batch->name, name, strlen(name) + 1);
  batch->kind = kind;
  batch->due_ms = due_ms;
  struct holt__batch **link = &c->batches;
  while (*link) link = &(*link)->next;
  *link = batch;
  count(c, batch, 1);
  return batch;
}

void holt__batch_put(struct holt_collections *c, struct holt__batch *batch, struct holt_item *item) {
  count(c, batch, -1);
  batch->items_hash += item_hash(item);
  holt_item_drop(holt_tree_put(&batch->items, item));
  count(c, batch, 1);
}

void holt__batch_remove(struct holt_collections *c, struct holt__batch *batch, struct holt_buf key) {
  count(c, batch, -1);
  struct holt_item *item = holt_tree_remove(&batch->items, key);
  HOLT_ASSERT(item);
  batch->items_hash -= item_hash(item);
  holt_item_drop(item);
  count(c, batch, 1);
}

void holt__batch_postpone(struct holt_collections *c, struct holt__batch *batch, uint64_t due_ms) {
  count(c, batch, -1);
  batch->due_ms = due_ms;
  count(c, batch, 1);
}

static void unlink_batch(struct holt_collections *c, struct holt__batch **link) {
  struct holt__batch *batch = *link;
  *link = batch->next;
  count(c, batch, -1);
  holt_tree_bury(&batch->items, &c->grave);
  free(batch);
}

void holt__batches_free(struct holt_collections *c) {
  while (c->batches) unlink_batch(c, &c->batches);
}

void holt__finalizer_note(struct holt_object *object, const struct holt_item *item, int sign) {
  object->to_finalize_hash += (uint64_t)sign * item_hash(item);
  if (sign > 0)
    holt_item_drop(holt_tree_put(&object->to_finalize, holt_item_hold((struct holt_item *)(uintptr_t)item)));
  else
    holt_item_drop(holt_tree_remove(&object->to_finalize, holt_item_key(item)));
}

void holt__finalizer_reschedule(struct holt__run *run, const struct holt_object *object, uint64_t delay_ms) {
  struct holt_collections *c = run->c;
  for (struct holt__batch *batch = c->batches; batch; batch = batch->next) {
    if (batch->due_ms <= c->now_ms || strcmp(batch->name, object->name) != 0) continue;
    if (holt__kind(c->model, batch->kind)->is_orphan(holt_tree_first(&batch->items))) continue;
    holt__batch_postpone(c, batch, c->now_ms + delay_ms);
    run->has_batch = true;
  }
}

void holt__finalizer_detach(struct holt__run *run, struct holt_object *object, uint64_t delay_ms) {
  struct holt_collections *c = run->c;
  if (c->version < 5 || object->to_finalize.count == 0) return;
  struct holt__batch *batch = holt__batch_new(c, object->kind, object->name, c->now_ms + delay_ms);
  count(c, batch, -1);
  batch->items = object->to_finalize;
  batch->items_hash = object->to_finalize_hash;
  count(c, batch, 1);
  object->to_finalize = (struct holt_tree){0};
  run->has_batch = true;
}

uint64_t holt__finalizer_due_ms(const struct holt_collections *c) {
  uint64_t due_ms = UINT64_MAX;
  for (const struct holt__batch *batch = c->batches; batch; batch = batch->next)
    if (batch->due_ms < due_ms) due_ms = batch->due_ms;
  return due_ms;
}

static void finalize_first(struct holt__run *run, struct holt__batch *batch) {
  struct holt_item *item = holt_item_hold(holt_tree_first(&batch->items));
  holt__batch_remove(run->c, batch, holt_item_key(item));
  holt__kind(run->c->model, batch->kind)->finalize(run, batch->name, item);
  holt_item_drop(item);
}

uint32_t holt__finalizer_run(struct holt__run *run) {
  uint32_t done = 0;
  run->is_silent = false; /* Listeners hear of the first items as they do of the later ones. */
  for (struct holt__batch **link = &run->c->batches; *link && done < PIECE;) {
    struct holt__batch *batch = *link;
    if (batch->due_ms > run->c->now_ms) {
      link = &batch->next;
    } else if (batch->items.count == 0) {
      unlink_batch(run->c, link);
    } else {
      finalize_first(run, batch);
      done++;
    }
  }
  return done;
}

bool holt_collections_is_finalizing(const struct holt_collections *c) {
  return c->batches != NULL;
}
