/* quota.c - counting the state's memory, and the marks above the quota: the reserve, and the ceiling up to
 * which privileged commands may overdraw it. estimate.c refuses commands by these marks.
 *
 * All members must use the same numbers and rules: a change needs a new version of the cluster. */
#include "objects/collections/quota.h"

#include "objects/collections/kind.h"

enum {
  ROOT_BYTES = 512, /* the first node of a tree */
  RESERVE_SHARE = 8,
  OVERDRAFT_BYTES_MIN = 4 << 20,
};

/* --- Counting ------------------------------------------------------------------------------------------ */

uint64_t holt__quota_tree_bytes(const struct holt_tree *tree) {
  return tree->count == 0 ? 0 : ROOT_BYTES + tree->bytes + tree->count * (uint64_t)HOLT__ITEM_BYTES;
}

/* An index differs between members, so only its `listed_bytes` and `searched_bytes` count exactly. */
void holt__quota_count(struct holt_collections *c, struct holt_object *object) {
  uint64_t bytes = HOLT__OBJECT_BYTES + object->options.len + holt__quota_tree_bytes(&object->tree) +
                   holt__quota_tree_bytes(&object->due);
  for (int side = 0; side < HOLT_SIDES; side++) bytes += holt__quota_tree_bytes(&object->sides[side]);
  if (object->type->has_indexed_side) bytes += object->sides[0].count * (uint64_t)HOLT__ITEM_BYTES;
  if (c->version >= 5) bytes += object->listed_bytes;
  if (c->version >= 6) bytes += object->searched_bytes;
  c->bytes += bytes - object->counted_bytes;
  object->counted_bytes = bytes;
}

/* A state that exceeds its quota by the new count keeps its reserve, so that workers can go on. */
void holt__quota_recount(struct holt_collections *c) {
  uint64_t before = c->bytes;
  for (size_t i = 0; i < c->count; i++)
    if (c->objects[i]) holt__quota_count(c, c->objects[i]);
  if (c->bytes > before && holt__quota_is_exceeded(c)) c->quota.found_bytes = c->bytes;
}

uint64_t holt_collections_bytes(const struct holt_collections *c) {
  return c->bytes;
}

struct holt_quota holt_collections_quota(const struct holt_collections *c) {
  return c->quota;
}

void holt_collections_set_quota(struct holt_collections *c, struct holt_quota quota) {
  c->quota = quota;
}

struct holt_quota holt_quota_begin(const struct holt_collections *c, uint64_t max_bytes) {
  return (struct holt_quota){.max_bytes = max_bytes, .found_bytes = c->bytes > max_bytes ? c->bytes : 0};
}

/* --- The reserve and the overdraft ---------------------------------------------------------------------- */

static uint64_t reserve_begin(struct holt_quota quota) {
  return quota.found_bytes > quota.max_bytes ? quota.found_bytes : quota.max_bytes;
}

uint64_t holt__quota_reserve_end(struct holt_quota quota) {
  return reserve_begin(quota) + quota.max_bytes / RESERVE_SHARE;
}

bool holt__quota_is_exceeded(const struct holt_collections *c) {
  return c->quota.max_bytes != 0 && c->bytes > c->quota.max_bytes;
}

uint64_t holt__quota_half_reserve(const struct holt_collections *c) {
  return reserve_begin(c->quota) + c->quota.max_bytes / RESERVE_SHARE / 2;
}

bool holt__quota_fits_half_reserve(const struct holt_collections *c, uint64_t bytes) {
  return c->quota.max_bytes == 0 || c->bytes + bytes <= holt__quota_half_reserve(c);
}

void holt__quota_raise_reserve(struct holt_collections *c, uint64_t bytes) {
  struct holt_quota *quota = &c->quota;
  if (quota->max_bytes == 0 || c->bytes <= quota->max_bytes || c->bytes <= quota->found_bytes) return;
  uint64_t raised = reserve_begin(*quota) + bytes;
  quota->found_bytes = raised < c->bytes ? raised : c->bytes;
}

uint64_t holt__quota_ceiling(const struct holt_collections *c) {
  uint64_t quota = c->quota.max_bytes;
  return quota + (quota > OVERDRAFT_BYTES_MIN ? quota : OVERDRAFT_BYTES_MIN);
}

bool holt__quota_fits_half_overdraft(const struct holt_collections *c, uint64_t bytes) {
  uint64_t quota = c->quota.max_bytes;
  return quota == 0 || c->bytes + bytes <= quota + (holt__quota_ceiling(c) - quota) / 2;
}

void holt__quota_note_overdraft(struct holt_collections *c, uint64_t before_bytes) {
  if (c->bytes <= before_bytes || holt__quota_fits_half_reserve(c, 0)) return;
  if (c->bytes <= holt__quota_ceiling(c)) holt__quota_raise_reserve(c, c->bytes - before_bytes);
}
