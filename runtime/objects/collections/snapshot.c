/* snapshot.c - the whole state out in pieces, and in again.
 *
 * Head: magic u32, version u32, objects u64, hash u64; from version 3 on the revision at which that version
 * began, the number of the next object, each u64, and the fences (fence.c). Each object: from version 3 on
 * its number u64; kind u8, name text8, options u16 + bytes, revision, head, tail, items, each u64; from
 * version 2 on its numbers and the items of its sides, each u64. Each item: revision u64, key u32, value u32,
 * bytes; first those of the tree, then those of the sides. The head has the hash of the state, which the
 * receiver computes again: it proves that the content is complete and correct. The version is that of the
 * cluster, so that every member can read the snapshot.
 *
 * From version 5 on the batches of finalizer.c follow the objects, and the head counts them as such. Each:
 * BATCH_MARK u64, kind u8, name text8, due_ms, items, each u64; then its items. The floors of floors.h stand
 * between the head and the first object. */
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/mem.h"
#include "objects/collections/leases.h"
#include "objects/collections/model.h"

enum { MAGIC = 0x544c4f48, ITEM_HEAD_BYTES = 16 };
#define BATCH_MARK UINT64_MAX /* No object has this number. */

/* --- Out ----------------------------------------------------------------------------------------------- */

struct frozen_object {
  struct holt_writer head;                /* its bytes */
  struct holt_tree trees[HOLT_SIDES + 1]; /* shared: the tree, then the sides */
};

/* What was frozen: the same for all who read it. */
struct frozen_state {
  uint32_t refs;
  struct frozen_object *objects;
  size_t count;
  struct holt_writer head; /* its bytes */
  uint64_t size;
  struct holt_grave grave; /* while it is being freed */
};

struct holt_frozen {
  struct frozen_state *state;
  size_t at; /* the object being written; SIZE_MAX: before the first */
  int tree;  /* of its trees */
  bool has_head;
  struct holt_cursor cursor;
  struct holt_writer piece; /* what is due and did not fit yet */
  size_t piece_at;
  size_t dropped; /* The trees of this many objects were read and dropped. */
};

static size_t count_with_batches(const struct holt_collections *c) {
  size_t count = holt_collections_count(c);
  for (const struct holt__batch *batch = c->batches; batch; batch = batch->next) count++;
  return count;
}

static void write_head(struct holt_writer *out, struct holt_collections *c) {
  holt_write_u32(out, MAGIC);
  holt_write_u32(out, c->version);
  holt_write_u64(out, count_with_batches(c));
  holt_write_u64(out, holt_collections_hash(c));
  if (c->version < 3) return;
  holt_write_u64(out, c->version_3_at);
  holt_write_u64(out, c->made);
  holt__fences_write(&c->fences, out);
  if (c->version >= 5) holt__floors_write(&c->floors, out);
}

static void write_object_head(struct holt_writer *out, const struct holt_object *object, uint8_t version) {
  if (version >= 3) holt_write_u64(out, object->number);
  holt_write_u8(out, object->kind);
  holt_write_text8(out, object->name);
  holt_write_u16(out, (uint16_t)object->options.len);
  if (object->options.len > 0) holt_write_bytes(out, object->options.data, object->options.len);
  holt_write_u64(out, object->revision);
  holt_write_u64(out, object->head);
  holt_write_u64(out, object->tail);
  holt_write_u64(out, object->tree.count);
  if (version == 1) return;
  for (int i = 0; i < HOLT_NUMBERS; i++) holt_write_u64(out, object->numbers[i]);
  for (int i = 0; i < HOLT_SIDES; i++) holt_write_u64(out, object->sides[i].count);
}

static struct holt_frozen *frozen_new(struct frozen_state *state) {
  struct holt_frozen *frozen = holt_alloc(sizeof *frozen);
  frozen->state = state;
  frozen->at = SIZE_MAX;
  state->refs++;
  return frozen;
}

static void freeze_batch(struct frozen_state *state, const struct holt__batch *batch) {
  struct frozen_object *frozen = &state->objects[state->count++];
  holt_write_u64(&frozen->head, BATCH_MARK);
  holt_write_u8(&frozen->head, batch->kind);
  holt_write_text8(&frozen->head, batch->name);
  holt_write_u64(&frozen->head, batch->due_ms);
  holt_write_u64(&frozen->head, batch->items.count);
  frozen->trees[0] = holt_tree_share(&batch->items);
  state->size += frozen->head.len + batch->items.bytes + batch->items.count * (uint64_t)ITEM_HEAD_BYTES;
}

struct holt_frozen *holt_collections_freeze(struct holt_collections *c) {
  struct frozen_state *state = holt_alloc(sizeof *state);
  state->objects = holt_alloc((count_with_batches(c) + 1) * sizeof *state->objects);
  write_head(&state->head, c);
  state->size = state->head.len;
  for (size_t i = 0; i < c->count; i++) {
    if (!c->objects[i]) continue;
    struct frozen_object *object = &state->objects[state->count++];
    write_object_head(&object->head, c->objects[i], c->version);
    state->size += object->head.len;
    for (int tree = 0; tree <= HOLT_SIDES; tree++) {
      const struct holt_tree *from = tree == 0 ? &c->objects[i]->tree : &c->objects[i]->sides[tree - 1];
      object->trees[tree] = holt_tree_share(from);
      state->size += from->bytes + from->count * (uint64_t)ITEM_HEAD_BYTES;
    }
  }
  for (const struct holt__batch *batch = c->batches; batch; batch = batch->next) freeze_batch(state, batch);
  return frozen_new(state);
}

struct holt_frozen *holt_frozen_share(const struct holt_frozen *frozen) {
  return frozen_new(frozen->state);
}

static void bury_trees(struct frozen_state *state, struct frozen_object *object, int count) {
  for (int tree = 0; tree < count; tree++) holt_tree_bury(&object->trees[tree], &state->grave);
}

/* The last who held it is gone. False once nothing is left. */
static bool free_state(struct frozen_state *state) {
  if (holt_grave_dig(&state->grave, DIG_NODES)) return true;
  for (int left = DIG_OBJECTS; left > 0 && state->count > 0; left--) {
    struct frozen_object *object = &state->objects[--state->count];
    bury_trees(state, object, HOLT_SIDES + 1);
    holt_writer_free(&object->head);
  }
  if (state->count > 0 || state->grave.count > 0) return true;
  holt_grave_free(&state->grave);
  holt_writer_free(&state->head);
  free(state->objects);
  free(state);
  return false;
}

bool holt_frozen_free_some(struct holt_frozen *frozen) {
  if (frozen->state->refs > 1)
    frozen->state->refs--;
  else if (free_state(frozen->state))
    return true;
  holt_writer_free(&frozen->piece);
  free(frozen);
  return false;
}

void holt_frozen_free(struct holt_frozen *frozen) {
  while (frozen && holt_frozen_free_some(frozen)) continue;
}

uint64_t holt_frozen_size(const struct holt_frozen *frozen) {
  return frozen->state->size;
}

static void write_item(struct holt_frozen *frozen, const struct holt_item *item) {
  holt_write_u64(&frozen->piece, item->revision);
  holt_write_u32(&frozen->piece, item->key_len);
  holt_write_u32(&frozen->piece, item->value_len);
  holt_write_bytes(&frozen->piece, item->bytes, item->key_len + item->value_len);
}

/* Put the head, the next item, or the next object's head into `piece`. False at the end. */
static bool refill(struct holt_frozen *frozen) {
  struct frozen_state *state = frozen->state;
  frozen->piece.len = frozen->piece_at = 0;
  if (!frozen->has_head) {
    holt_write_bytes(&frozen->piece, state->head.data, state->head.len);
    frozen->has_head = true;
    return true;
  }
  while (frozen->at < state->count) {
    struct holt_item *item = holt_cursor_next(&frozen->cursor);
    if (item) {
      write_item(frozen, item);
      return true;
    }
    if (frozen->tree == HOLT_SIDES) break;
    holt_cursor_seek(&frozen->cursor, &state->objects[frozen->at].trees[++frozen->tree], holt_buf(NULL, 0));
  }
  if (frozen->at == state->count || state->count == 0) return false;
  if (++frozen->at == state->count) return false; /* and stay there: SIZE_MAX + 1 is the first */
  struct frozen_object *object = &state->objects[frozen->at];
  holt_write_bytes(&frozen->piece, object->head.data, object->head.len);
  frozen->tree = 0;
  holt_cursor_seek(&frozen->cursor, &object->trees[0], holt_buf(NULL, 0));
  return true;
}

size_t holt_frozen_read(struct holt_frozen *frozen, uint8_t *out, size_t cap) {
  size_t done = 0;
  while (done < cap) {
    size_t left = frozen->piece.len - frozen->piece_at;
    if (left == 0) {
      if (!refill(frozen)) break;
      continue;
    }
    size_t len = left < cap - done ? left : cap - done;
    memcpy(out + done, frozen->piece.data + frozen->piece_at, len);
    frozen->piece_at += len;
    done += len;
  }
  return done;
}

void holt_frozen_drop_read(struct holt_frozen *frozen) {
  struct frozen_state *state = frozen->state;
  HOLT_ASSERT(state->refs == 1);
  if (frozen->at >= state->count) return;
  for (; frozen->dropped < frozen->at; frozen->dropped++)
    bury_trees(state, &state->objects[frozen->dropped], HOLT_SIDES + 1);
  struct frozen_object *object = &state->objects[frozen->at];
  bury_trees(state, object, frozen->tree);
  holt_tree_bury_passed(&object->trees[frozen->tree], &frozen->cursor, &state->grave);
  (void)holt_grave_dig(&state->grave, DIG_NODES);
}

/* --- In ------------------------------------------------------------------------------------------------ */

struct holt_restore {
  struct holt_collections *c;
  struct holt_writer kept; /* bytes of a thing that is not whole yet */
  bool has_head, needs_floors;
  uint64_t objects_left, hash, made;
  uint64_t items_left[HOLT_SIDES + 1]; /* of the object: in its tree, then in its sides */
  struct holt_object *object;
  struct holt__batch *batch; /* Takes the items in place of `object`, unless it is NULL. */
};

struct holt_restore *holt_restore_new(const struct holt_data_model *model) {
  struct holt_restore *restore = holt_alloc(sizeof *restore);
  restore->c = holt_collections_new(model);
  return restore;
}

void holt_restore_free(struct holt_restore *restore) {
  if (!restore) return;
  holt_collections_free(restore->c);
  holt_writer_free(&restore->kept);
  free(restore);
}

struct holt_collections *holt_restore_abandon(struct holt_restore *restore) {
  struct holt_collections *c = restore->c;
  restore->c = NULL;
  holt_restore_free(restore);
  return c;
}

static int take_head(struct holt_restore *restore, struct holt_reader *in) {
  uint32_t magic = holt_read_u32(in), version = holt_read_u32(in);
  restore->objects_left = holt_read_u64(in);
  restore->hash = holt_read_u64(in);
  if (in->failed) return HOLT_EAGAIN;
  if (magic != MAGIC || version == 0 || version > HOLT_COLLECTIONS_VERSION) return HOLT_EPROTOCOL;
  restore->made = restore->objects_left;
  if (version >= 3) {
    restore->c->version_3_at = holt_read_u64(in);
    restore->made = holt_read_u64(in);
    int rc = holt__fences_read(&restore->c->fences, in);
    if (rc != 0) return rc;
  }
  restore->has_head = true;
  restore->needs_floors = version >= 5;
  restore->c->version = (uint8_t)version;
  return 0;
}

static int take_floors(struct holt_restore *restore, struct holt_reader *in) {
  int rc = holt__floors_read(&restore->c->floors, in);
  restore->needs_floors = rc != 0;
  return rc;
}

static int take_batch(struct holt_restore *restore, struct holt_reader *in) {
  uint8_t kind = holt_read_u8(in);
  struct holt_buf name = holt_read_bytes(in, holt_read_u8(in));
  uint64_t due_ms = holt_read_u64(in), count = holt_read_u64(in);
  if (in->failed) return HOLT_EAGAIN;
  const struct holt__kind *type = holt__kind(restore->c->model, kind);
  if (!type || !type->finalize) return HOLT_EPROTOCOL;
  if (name.len == 0 || memchr(name.data, 0, name.len)) return HOLT_EPROTOCOL;
  char text[256] = "";
  memcpy(text, name.data, name.len);
  restore->batch = holt__batch_new(restore->c, kind, text, due_ms);
  restore->items_left[0] = count;
  restore->objects_left--;
  return 0;
}

static int take_object(struct holt_restore *restore, struct holt_reader *in) {
  uint64_t number = restore->c->version >= 3 ? holt_read_u64(in) : restore->c->made;
  if (number == BATCH_MARK && restore->c->version >= 5) return take_batch(restore, in);
  restore->batch = NULL;
  uint8_t kind = holt_read_u8(in);
  struct holt_buf name = holt_read_bytes(in, holt_read_u8(in));
  struct holt_buf options = holt_read_bytes(in, holt_read_u16(in));
  uint64_t revision = holt_read_u64(in), head = holt_read_u64(in), tail = holt_read_u64(in);
  uint64_t items[HOLT_SIDES + 1] = {holt_read_u64(in)}, numbers[HOLT_NUMBERS] = {0};
  if (restore->c->version > 1) {
    for (int i = 0; i < HOLT_NUMBERS; i++) numbers[i] = holt_read_u64(in);
    for (int i = 1; i <= HOLT_SIDES; i++) items[i] = holt_read_u64(in);
  }
  if (in->failed) return HOLT_EAGAIN;
  char text[256];
  if (!holt__kind(restore->c->model, kind)) return HOLT_EPROTOCOL;
  if (name.len == 0 || memchr(name.data, 0, name.len)) return HOLT_EPROTOCOL;
  memcpy(text, name.data, name.len);
  text[name.len] = 0;
  if (holt_collections_find(restore->c, text)) return HOLT_EPROTOCOL;
  if (number < restore->c->made || number >= restore->made) return HOLT_EPROTOCOL;
  restore->c->made = number;
  struct holt_object *object = restore->object = holt__object_new(restore->c, kind, text, options);
  object->revision = revision;
  object->head = head;
  object->tail = tail;
  memcpy(object->numbers, numbers, sizeof numbers);
  holt__object_changed(restore->c, object);
  memcpy(restore->items_left, items, sizeof items);
  restore->objects_left--;
  return 0;
}

/* The tree of the object that still has items to read; -1: none. */
static int tree_left(const struct holt_restore *restore) {
  for (int tree = 0; tree <= HOLT_SIDES; tree++)
    if (restore->items_left[tree] > 0) return tree;
  return -1;
}

static int take_item(struct holt_restore *restore, struct holt_reader *in) {
  uint64_t revision = holt_read_u64(in);
  uint32_t key_len = holt_read_u32(in), value_len = holt_read_u32(in);
  struct holt_buf key = holt_read_bytes(in, key_len), value = holt_read_bytes(in, value_len);
  if (in->failed) return HOLT_EAGAIN;
  struct holt_item *item = holt_item_new(key, value, revision);
  if (restore->batch) {
    holt__batch_put(restore->c, restore->batch, item);
    restore->items_left[0]--;
    return 0;
  }
  struct holt_object *object = restore->object;
  int tree = tree_left(restore);
  struct holt_item *old = holt_tree_put(tree == 0 ? &object->tree : &object->sides[tree - 1], item);
  holt__items_rehash(restore->c, object, tree - 1, old, item);
  holt__object_changed(restore->c, object);
  holt_item_drop(old);
  restore->items_left[tree]--;
  holt__quota_count(restore->c, object);
  holt__object_weigh(restore->c, object, tree - 1, item, 1);
  if (object->type->restored) object->type->restored(restore->c, object, tree - 1, item);
  return old ? HOLT_EPROTOCOL : 0;
}

/* Take one thing off the front. HOLT_EAGAIN: it is not whole yet. HOLT_EEOF: nothing more is expected. */
static int take_one(struct holt_restore *restore, struct holt_reader *in) {
  if (!restore->has_head) return take_head(restore, in);
  if (restore->needs_floors) return take_floors(restore, in);
  if (tree_left(restore) >= 0) return take_item(restore, in);
  return restore->objects_left > 0 ? take_object(restore, in) : HOLT_EEOF;
}

int holt_restore_feed(struct holt_restore *restore, struct holt_buf piece) {
  holt_write_bytes(&restore->kept, piece.data, piece.len);
  struct holt_reader in = holt_reader(holt_buf(restore->kept.data, restore->kept.len));
  for (;;) {
    struct holt_reader before = in;
    int rc = holt_reader_left(&in) == 0 ? HOLT_EAGAIN : take_one(restore, &in);
    if (rc == 0) continue;
    if (rc != HOLT_EAGAIN) return HOLT_EPROTOCOL; /* bytes after the end, too */
    size_t left = holt_reader_left(&before);
    if (left > 0) memmove(restore->kept.data, before.at, left);
    restore->kept.len = left;
    return 0;
  }
}

int holt_restore_finish(struct holt_restore *restore, struct holt_collections **out) {
  bool is_whole =
      restore->has_head && tree_left(restore) < 0 && restore->objects_left == 0 && restore->kept.len == 0;
  if (!is_whole || restore->needs_floors) return HOLT_EPROTOCOL;
  restore->c->made = restore->made;
  if (holt_collections_hash(restore->c) != restore->hash) return HOLT_EPROTOCOL;
  holt__leases_restore(restore->c);
  *out = restore->c;
  restore->c = holt_collections_new(restore->c->model);
  restore->has_head = false;
  return 0;
}

void holt_collections_stand(struct holt_collections *c, uint64_t revision, uint64_t now_ms) {
  c->revision = revision;
  holt__past_begin_at_snapshot(c);
  c->now_ms = c->loaded_ms = now_ms;
}
