/* source.c - snapshots kept for members that need them: the frozen state, written out as it is asked for.
 *
 * - The newest snapshot is kept frozen, which costs what has changed since; beside it the one that members
 *   are receiving, when that is an older one.
 * - Every receiver reads from the front to the back, a piece at a time: a source for each goes along with it.
 * - A receiver that asks for another place (pieces were lost with a connection) waits until a source has been
 *   wound there, a slice a turn; the core asks again. */
#include <stdlib.h>
#include <string.h>

#include "consensus/cluster/storage/storage_impl.h"

enum { WIND_BYTES = 256 << 10, SOURCES = HOLT_RAFT_MEMBERS_MAX + 1 };

struct kept {
  struct holt_raft_snapshot meta; /* index 0: none */
  struct holt__freeze freeze;     /* only shared: it stays at its beginning */
};

/* Goes along with one receiver. */
struct source {
  uint64_t index;             /* of the snapshot; 0: not in use */
  struct holt__freeze freeze; /* `at` bytes of it are read */
  uint64_t at, wound_to;      /* wound_to: where it shall be; 0: where it is */
  uint64_t used;
};

struct holt__sources {
  struct kept newest, older;
  struct source all[SOURCES];
  uint64_t uses;   /* counts the reads, to find the source that was used least recently */
  bool is_winding; /* a source may have to be wound */
};

void holt__sources_init(struct holt_cluster *c) {
  c->sources = holt_alloc(sizeof *c->sources);
}

void holt__sources_free(struct holt_cluster *c) {
  HOLT_ASSERT(c->sources->newest.meta.index == 0);
  free(c->sources);
}

const struct holt_raft_snapshot *holt__source_newest(const struct holt_cluster *c) {
  return &c->sources->newest.meta;
}

/* --- What is kept -------------------------------------------------------------------------------------- */

static void source_close(struct holt_cluster *c, struct source *source) {
  holt__defer_freeze(c, &source->freeze);
  memset(source, 0, sizeof *source);
}

static void drop(struct holt_cluster *c, struct kept *kept) {
  for (size_t i = 0; i < SOURCES && kept->meta.index != 0; i++)
    if (c->sources->all[i].index == kept->meta.index) source_close(c, &c->sources->all[i]);
  holt__defer_freeze(c, &kept->freeze);
  memset(kept, 0, sizeof *kept);
}

/* The index of the snapshot that a living member is receiving from us; 0: none. */
static uint64_t being_sent(const struct holt_cluster *c) {
  struct holt_raft_status status;
  if (!c->raft) return 0;
  holt_raft_status(c->raft, &status);
  uint64_t timeout_ms = 2 * c->config.election_ms, now = holt__cluster_now(c);
  for (size_t i = 0; i < status.peer_count; i++)
    if (status.peers[i].state == 2 && now < status.peers[i].heard_ms + timeout_ms)
      return status.sending_index;
  return 0;
}

void holt__source_keep(struct holt_cluster *c, const struct holt_raft_snapshot *meta,
                       struct holt__freeze *freeze) {
  struct holt__sources *sources = c->sources;
  uint64_t sending = being_sent(c);
  if (sending == 0 || sources->older.meta.index != sending) drop(c, &sources->older);
  if (sending != 0 && sources->newest.meta.index == sending) {
    sources->older = sources->newest;
    memset(&sources->newest, 0, sizeof sources->newest);
  }
  drop(c, &sources->newest);
  sources->newest = (struct kept){.meta = *meta, .freeze = *freeze};
  memset(freeze, 0, sizeof *freeze);
}

void holt__source_discard(struct holt_cluster *c) {
  drop(c, &c->sources->newest);
  drop(c, &c->sources->older);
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
static struct source *begin(struct holt_cluster *c, const struct kept *kept) {
  struct holt__sources *sources = c->sources;
  struct source *oldest = &sources->all[0];
  for (size_t i = 1; i < SOURCES; i++)
    if (sources->all[i].used < oldest->used) oldest = &sources->all[i];
  source_close(c, oldest);
  oldest->index = kept->meta.index;
  holt__freeze_share(&kept->freeze, &oldest->freeze);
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
  const struct kept *kept =
      sources->newest.meta.index == snapshot->index ? &sources->newest : &sources->older;
  if (kept->meta.index != snapshot->index || kept->meta.term != snapshot->term) return HOLT_ENOTFOUND;
  if (offset > kept->meta.size_bytes) return HOLT_ENOTFOUND;
  if (offset == kept->meta.size_bytes) *len = 0; /* it has all: is it still installing? */
  if (*len == 0) return 0;
  struct source *s = find(c, snapshot->index, offset);
  if (!s) s = begin(c, kept);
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
