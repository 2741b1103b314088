/* source.c - the snapshot for members that need one: a frozen state, written out as it is asked for.
 *
 * - The state stays frozen only until it has arrived, since it keeps every value that changes meanwhile.
 * - Every receiver reads from the front to the back, a piece at a time: a source for each goes along with it.
 * - A receiver that asks for another place (pieces were lost with a connection) waits until a source has been
 *   wound there, a slice a turn; the core asks again. */
#include <stdlib.h>
#include <string.h>

#include "consensus/cluster/storage/storage_impl.h"

enum { WIND_BYTES = 256 << 10, SOURCES = HOLT_RAFT_MEMBERS_MAX + 1 };

/* Goes along with one receiver. */
struct source {
  uint64_t index;             /* of the snapshot; 0: not in use */
  struct holt__freeze freeze; /* `at` bytes of it are read */
  uint64_t at, wound_to;      /* wound_to: where it shall be; 0: where it is */
  uint64_t used;
};

struct holt__sources {
  uint64_t index;             /* The state of this index is frozen; 0: none. */
  struct holt__freeze freeze; /* Sources read shares of it; it is never read itself. */
  struct source all[SOURCES];
  uint64_t uses;   /* counts the reads, to find the source that was used least recently */
  bool is_winding; /* a source may have to be wound */
};

void holt__sources_init(struct holt_cluster *c) {
  c->sources = holt_alloc(sizeof *c->sources);
}

void holt__sources_free(struct holt_cluster *c) {
  HOLT_ASSERT(c->sources->index == 0);
  free(c->sources);
}

/* --- What is kept -------------------------------------------------------------------------------------- */

static void source_close(struct holt_cluster *c, struct source *source) {
  holt__defer_freeze(c, &source->freeze);
  memset(source, 0, sizeof *source);
}

uint64_t holt__source_freeze(void *arg, const struct holt_raft_snapshot *snapshot) {
  struct holt_cluster *c = arg;
  struct holt__sources *sources = c->sources;
  HOLT_ASSERT(sources->index == 0);
  HOLT_ASSERT(snapshot->index == c->machine.applied);
  sources->index = snapshot->index;
  holt__machine_freeze(&c->machine, &sources->freeze);
  return holt__freeze_size(&sources->freeze);
}

void holt__source_release(void *arg) {
  struct holt_cluster *c = arg;
  struct holt__sources *sources = c->sources;
  for (size_t i = 0; i < SOURCES; i++) source_close(c, &sources->all[i]);
  holt__defer_freeze(c, &sources->freeze);
  sources->index = 0;
}

/* --- Giving pieces ------------------------------------------------------------------------------------- */

static struct source *find(struct holt_cluster *c, uint64_t index, uint64_t offset) {
  for (size_t i = 0; i < SOURCES; i++) {
    struct source *s = &c->sources->all[i];
    if (s->index != index) continue;
    if (s->at == offset || (offset > 0 && s->wound_to == offset)) return s;
  }
  return NULL;
}

/* A source at the beginning, in the place of the one that was longest out of use. */
static struct source *begin(struct holt_cluster *c) {
  struct holt__sources *sources = c->sources;
  struct source *oldest = &sources->all[0];
  for (size_t i = 1; i < SOURCES; i++)
    if (sources->all[i].used < oldest->used) oldest = &sources->all[i];
  source_close(c, oldest);
  oldest->index = sources->index;
  holt__freeze_share(&sources->freeze, &oldest->freeze);
  return oldest;
}

/* Up to `len` bytes of a freeze, less at its end only. */
static size_t read_full(struct holt__freeze *freeze, uint8_t *out, size_t len) {
  size_t done = 0, got = 1;
  for (; done < len && got > 0; done += got) got = holt__freeze_read(freeze, out + done, len - done);
  return done;
}

int holt__source_read(void *arg, const struct holt_raft_snapshot *snapshot, uint64_t offset, uint8_t *out,
                      uint32_t *len) {
  struct holt_cluster *c = arg;
  struct holt__sources *sources = c->sources;
  if (sources->index != snapshot->index || offset > snapshot->size_bytes) return HOLT_ENOTFOUND;
  if (offset == snapshot->size_bytes) *len = 0; /* it has all: is it still installing? */
  if (*len == 0) return 0;
  struct source *s = find(c, snapshot->index, offset);
  if (!s) s = begin(c);
  s->used = ++sources->uses;
  s->wound_to = offset > s->at ? offset : 0;
  if (s->wound_to) {
    sources->is_winding = true;
    holt_cluster_stir(c);
    return HOLT_EBUSY;
  }
  *len = (uint32_t)read_full(&s->freeze, out, *len);
  s->at += *len;
  return 0;
}

/* --- Winding ------------------------------------------------------------------------------------------- */

static struct source *winding(struct holt_cluster *c) {
  struct holt__sources *sources = c->sources;
  for (size_t i = 0; i < SOURCES; i++)
    if (sources->all[i].wound_to > sources->all[i].at) return &sources->all[i];
  return NULL;
}

bool holt__source_has_work(struct holt_cluster *c) {
  return c->sources->is_winding;
}

void holt__source_turn(struct holt_cluster *c) {
  struct source *s = c->sources->is_winding ? winding(c) : NULL;
  c->sources->is_winding = s != NULL;
  if (!s) return;
  uint64_t left = s->wound_to - s->at;
  uint8_t *skipped = holt_realloc(NULL, WIND_BYTES);
  s->at += read_full(&s->freeze, skipped, left < WIND_BYTES ? (size_t)left : WIND_BYTES);
  free(skipped);
  HOLT_ASSERT(s->at <= s->wound_to);
}
