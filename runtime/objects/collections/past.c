/* past.c - the last changes of maps and records, so that a watch can resume; and the last destroys.
 *
 * A ring of reference-counted items, bounded in number and bytes: the oldest are dropped first. It holds the
 * changes that this member has applied since it started or loaded a snapshot, and is not in the state.
 * The watch of a quiet object needs none of them, so neither a busy object nor a snapshot ends it. */
#include <stdlib.h>
#include <string.h>

#include "base/bounds.h"
#include "base/mem.h"
#include "base/rand.h"
#include "objects/collections/kind.h"

enum { PAST_MAX = 1 << 16, PAST_BYTES = 16 << 20, PIECE = 4096 };

static struct holt__past *at(const struct holt_collections *c, size_t place) {
  return &c->past[(c->past_first + place) & (c->past_cap - 1)];
}

static uint64_t size_of(const struct holt__past *past) {
  uint64_t bytes = sizeof *past;
  if (past->old) bytes += past->old->key_len + past->old->value_len;
  if (past->now) bytes += past->now->key_len + past->now->value_len;
  return bytes;
}

/* A quiet object loses nothing when the changes of a busy one are dropped. */
static void note_dropped(struct holt_collections *c, const struct holt__past *past) {
  bool is_fitting = past->revision > 0 && (uintptr_t)past->revision == past->revision;
  if (!is_fitting || c->past_dropped.count == PAST_MAX) holt_map_free(&c->past_dropped);
  if (!is_fitting) return;
  if (c->past_dropped.count == 0) c->past_dropped_from = c->past_from;
  /* NOLINTNEXTLINE(performance-no-int-to-ptr): the map holds numbers */
  holt_map_set(&c->past_dropped, past->lineage, (void *)(uintptr_t)past->revision);
}

static bool is_retained(const struct holt_collections *c, uint64_t lineage, uint64_t since) {
  if (c->past_from == UINT64_MAX) return false;
  if (since >= c->past_from) return true;
  if (c->past_dropped.count == 0) return false;
  uint64_t dropped = (uintptr_t)holt_map_get(&c->past_dropped, lineage);
  return since >= (dropped != 0 ? dropped : c->past_dropped_from);
}

/* A snapshot has no changes, but it tells when each of its objects changed last. It tells nothing of an
 * absent object, which may have been destroyed.
 *
 * A revision from before a restore may belong to changes that the backup lacks. The common floor is at least
 * the first revision after the last restore, so no watch resumes from below it. */
void holt__past_begin_at_snapshot(struct holt_collections *c) {
  c->past_from = c->revision;
  c->past_dropped_from = c->revision;
  c->destroyed_from = c->revision;
  bool has_floors = c->version >= 5;
  if (!has_floors || (uintptr_t)c->revision != c->revision) return;
  size_t count = holt_collections_count(c);
  for (size_t i = 0; i < count && c->past_dropped.count < PAST_MAX / 2; i++) {
    const struct holt_object *object = holt_collections_at(c, i);
    if (!object->type->has_past || object->revision == 0) continue;
    uint64_t quiet_since = holt_max(object->revision, c->floors.common);
    if (quiet_since >= c->revision) continue;
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): the map holds numbers */
    holt_map_set(&c->past_dropped, object->lineage, (void *)(uintptr_t)quiet_since);
  }
}

static void drop_first(struct holt_collections *c) {
  struct holt__past *first = at(c, 0);
  note_dropped(c, first);
  c->past_from = first->revision;
  c->past_bytes -= size_of(first);
  holt_item_drop(first->old);
  holt_item_drop(first->now);
  c->past_first = (c->past_first + 1) & (c->past_cap - 1);
  c->past_count--;
}

static void grow(struct holt_collections *c) {
  size_t cap = c->past_cap ? 2 * c->past_cap : 64;
  struct holt__past *past = holt_alloc(cap * sizeof *past);
  for (size_t i = 0; i < c->past_count; i++) past[i] = *at(c, i);
  free(c->past);
  c->past = past;
  c->past_cap = cap;
  c->past_first = 0;
}

void holt__past_note(struct holt_collections *c, const struct holt_object *object, enum holt_change_type type,
                     struct holt_item *old, struct holt_item *now, uint64_t revision) {
  if (c->past_count == PAST_MAX) drop_first(c);
  if (c->past_count == c->past_cap) grow(c);
  struct holt__past *past = at(c, c->past_count++);
  *past = (struct holt__past){.revision = revision, .lineage = object->lineage, .type = type};
  past->old = old ? holt_item_hold(old) : NULL;
  past->now = now ? holt_item_hold(now) : NULL;
  c->past_bytes += size_of(past);
  while (c->past_bytes > PAST_BYTES && c->past_count > 1) drop_first(c);
}

void holt__past_note_destroy(struct holt_collections *c, const struct holt_object *object,
                             uint64_t revision) {
  struct holt__destroyed *slot = &c->destroyed[c->destroyed_count++ % DESTROYED_MAX];
  if (slot->revision > c->destroyed_from) c->destroyed_from = slot->revision;
  uint64_t name_hash = holt_hash_bytes(0, object->name, strlen(object->name));
  *slot = (struct holt__destroyed){.revision = revision, .lineage = object->lineage, .name_hash = name_hash};
}

bool holt_collections_may_hide_destroy(struct holt_collections *c, const char *name, uint64_t since) {
  const struct holt_object *present = holt_collections_find(c, name);
  if (present && present->made_at <= since) return false;
  if (since < c->destroyed_from) return true;
  uint64_t name_hash = holt_hash_bytes(0, name, strlen(name));
  for (size_t i = 0; i < DESTROYED_MAX && i < c->destroyed_count; i++) {
    const struct holt__destroyed *destroyed = &c->destroyed[i];
    if (destroyed->revision <= since || destroyed->name_hash != name_hash) continue;
    if (!present || present->lineage != destroyed->lineage) return true;
  }
  return false;
}

static struct holt_item *redacted(struct holt_item *item, struct holt_buf value) {
  if (!item) return NULL;
  struct holt_item *other = holt_item_new(holt_item_key(item), value, item->revision);
  holt_item_drop(item);
  return other;
}

void holt__past_redact(struct holt_collections *c, const struct holt_object *object, struct holt_buf value,
                       bool (*matches)(const void *arg, struct holt_buf key), const void *arg) {
  for (size_t i = 0; i < c->past_count; i++) {
    struct holt__past *past = at(c, i);
    const struct holt_item *item = past->old ? past->old : past->now;
    if (past->lineage != object->lineage || !item || !matches(arg, holt_item_key(item))) continue;
    c->past_bytes -= size_of(past);
    past->old = redacted(past->old, value);
    past->now = redacted(past->now, value);
    c->past_bytes += size_of(past);
  }
}

bool holt__past_free_some(struct holt_collections *c) {
  for (int left = PIECE; left > 0 && c->past_count > 0; left--) drop_first(c);
  if (c->past_count > 0) return true;
  holt_map_free(&c->past_dropped);
  free(c->past);
  c->past = NULL;
  c->past_cap = 0;
  return false;
}

uint64_t holt_collections_revision(const struct holt_collections *c) {
  return c->revision;
}

uint64_t holt_collections_past_from(const struct holt_collections *c) {
  return c->past_from;
}

bool holt_collections_past(const struct holt_collections *c, const struct holt_object *object, uint64_t since,
                           holt_change_cb cb, void *arg, uint64_t *upto) {
  *upto = c->revision;
  if (!is_retained(c, object->lineage, since)) return false;
  size_t low = 0, high = c->past_count;
  while (low < high) { /* the first one after `since` */
    size_t middle = (low + high) / 2;
    if (at(c, middle)->revision <= since)
      low = middle + 1;
    else
      high = middle;
  }
  for (size_t i = low, told = 0; i < c->past_count; i++) {
    const struct holt__past *past = at(c, i);
    if (i - low >= PIECE && told > 0 &&
        past->revision != at(c, i - 1)->revision) { /* the next call reports the rest */
      *upto = at(c, i - 1)->revision;
      break;
    }
    if (past->lineage != object->lineage) continue;
    cb(arg, (struct holt_object *)(uintptr_t)object, past->type, past->old, past->now, past->revision);
    told++;
  }
  return true;
}
