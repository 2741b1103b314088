/* fence.c - fencing tokens: who gets which, and which writes they keep out.
 *
 * An object stores the highest fence that has written to it. A write with a lower one is refused, unless the
 * machine knows that its own lock or job has no newer holder:
 * - it belongs to a holder of a lock, or to the last lease of a job that is still in its queue; or
 * - it is among the last GRANTS_MAX locks granted, and none of the later ones is the same lock; or
 * - it is among the last GRANTS_MAX jobs acknowledged.
 * So holders of different locks or jobs never refuse each other, and the state has a bound. A fence that the
 * machine does not know (it is old, or a number of the script's own) is compared with the highest one.
 *
 * That needs fences that differ, so they come from one counter, which never falls behind the revision. Before
 * version 3 a fence is the revision alone, which two locks may share: these fences count as unknown. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/rand.h"
#include "objects/collections/kind.h"

enum { GRANT_BYTES = 16 };

uint64_t holt__fence_next(struct holt__run *run) {
  struct holt__fences *fences = &run->c->fences;
  if (run->c->version < 3) return run->revision;
  fences->last = fences->last < run->revision ? run->revision : fences->last + 1;
  return fences->last;
}

/* --- Leases that are held ------------------------------------------------------------------------------- */

void holt__fence_hold(struct holt_collections *c, struct holt_object *object, uint64_t fence, bool is_held) {
  if (fence <= c->version_3_at) return;
  struct holt_map *held = &c->fences.held;
  struct holt_object *before = is_held ? holt_map_set(held, fence, object) : holt_map_remove(held, fence);
  if (before) before->leases--;
  if (is_held) object->leases++;
}

static void drop_fences_of_side(struct holt_collections *c, struct holt_object *object, int side) {
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, side < 0 ? &object->tree : &object->sides[side], holt_buf(NULL, 0));
  for (const struct holt_item *item; object->leases > 0 && (item = holt_cursor_next(&cursor)) != NULL;) {
    uint64_t fence = object->type->weigh(side, item).fence;
    if (holt_map_get(&c->fences.held, fence) == object) holt__fence_hold(c, object, fence, false);
  }
}

/* It searches the object's items or the leases of all objects, whichever are fewer. */
void holt__fences_drop(struct holt_collections *c, struct holt_object *object) {
  if (object->leases == 0) return;
  size_t items = object->tree.count;
  for (int side = 0; side < HOLT_SIDES; side++) items += object->sides[side].count;
  if (items < c->fences.held.cap)
    for (int side = -1; side < HOLT_SIDES; side++) drop_fences_of_side(c, object, side);
  if (object->leases == 0) return;
  uint64_t *own = holt_alloc(object->leases * sizeof *own), fence;
  size_t count = 0, cursor = 0;
  void *holder;
  while (holt_map_next(&c->fences.held, &cursor, &fence, &holder))
    if (holder == object) own[count++] = fence;
  HOLT_ASSERT(count == object->leases);
  while (count > 0) holt_map_remove(&c->fences.held, own[--count]);
  object->leases = 0;
  free(own);
}

/* --- The last grants ------------------------------------------------------------------------------------ */

static struct holt__grant *grant_at(const struct holt__grants *grants, uint32_t place) {
  return &grants->ring[(grants->first + place) % GRANTS_MAX];
}

static uint64_t grant_hash(struct holt__grant grant) {
  return holt_hash_u64(grant.fence ^ holt_hash_u64(grant.lineage));
}

void holt__grants_add(struct holt__grants *grants, struct holt__grant grant) {
  if (!grants->ring) grants->ring = holt_alloc(GRANTS_MAX * sizeof *grants->ring);
  if (grants->count == GRANTS_MAX) {
    grants->hash -= grant_hash(*grant_at(grants, 0));
    grants->first = (grants->first + 1) % GRANTS_MAX;
    grants->count--;
  }
  *grant_at(grants, grants->count++) = grant;
  grants->hash += grant_hash(grant);
}

static bool is_newest_of_its_lineage(const struct holt__grants *grants, uint64_t fence) {
  uint32_t after = grants->count;
  while (after > 0 && grant_at(grants, after - 1)->fence != fence) after--;
  if (after == 0) return false;
  uint64_t lineage = grant_at(grants, after - 1)->lineage;
  for (; after < grants->count; after++)
    if (grant_at(grants, after)->lineage == lineage) return false;
  return true;
}

/* --- Writes --------------------------------------------------------------------------------------------- */

bool holt__fence_admits(const struct holt_collections *c, const struct holt_object *object, uint64_t fence) {
  return fence >= object->numbers[HOLT_FENCE] || holt_map_get(&c->fences.held, fence) ||
         is_newest_of_its_lineage(&c->fences.locks, fence) ||
         is_newest_of_its_lineage(&c->fences.jobs, fence);
}

/* --- Snapshots ------------------------------------------------------------------------------------------ */

static void write_grants(const struct holt__grants *grants, struct holt_writer *out) {
  for (uint32_t i = 0; i < grants->count; i++) {
    holt_write_u64(out, grant_at(grants, i)->fence);
    holt_write_u64(out, grant_at(grants, i)->lineage);
  }
}

/* The last fence u64; how many grants of locks and of jobs, u32 each; these, each {fence, lineage} u64. */
void holt__fences_write(const struct holt__fences *fences, struct holt_writer *out) {
  holt_write_u64(out, fences->last);
  holt_write_u32(out, fences->locks.count);
  holt_write_u32(out, fences->jobs.count);
  write_grants(&fences->locks, out);
  write_grants(&fences->jobs, out);
}

static void read_grants(struct holt__grants *grants, uint32_t count, struct holt_reader *in) {
  for (uint32_t i = 0; i < count; i++) {
    struct holt__grant grant;
    grant.fence = holt_read_u64(in);
    grant.lineage = holt_read_u64(in);
    holt__grants_add(grants, grant);
  }
}

int holt__fences_read(struct holt__fences *fences, struct holt_reader *in) {
  uint64_t last = holt_read_u64(in);
  uint32_t locks = holt_read_u32(in), jobs = holt_read_u32(in);
  if (in->failed) return HOLT_EAGAIN;
  if (locks > GRANTS_MAX || jobs > GRANTS_MAX) return HOLT_EPROTOCOL;
  if (holt_reader_left(in) < (size_t)(locks + jobs) * GRANT_BYTES) return HOLT_EAGAIN;
  fences->last = last;
  read_grants(&fences->locks, locks, in);
  read_grants(&fences->jobs, jobs, in);
  return 0;
}

void holt__fences_free(struct holt__fences *fences) {
  holt_map_free(&fences->held);
  free(fences->locks.ring);
  free(fences->jobs.ring);
}
