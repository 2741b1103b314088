/* revisions.c - see link/revisions.h. */
#include "net/link/revisions.h"

#include <stdlib.h>

#include "base/bounds.h"
#include "base/mem.h"
#include "net/link/core/core.h"

enum {
  RECENT_MS = 60000,
  HOP_MS = 1000 /* "Unknown" ages by this much on each link, so that it does not circle for ever. */
};

struct entry {
  uint64_t cluster, revision;
  uint64_t recent_until_ms;
  uint64_t changed_at; /* The `revision_changes` of the links after its last change. */
};

struct holt__revisions {
  size_t count;
  struct entry entries[HOLT_WIRE_CLUSTERS_MAX];
  struct entry unknown; /* Its cluster and its revision are 0. It holds while it is recent. */
};

void holt__revisions_init(struct holt_links *links) {
  links->revisions = holt_alloc(sizeof *links->revisions);
}

void holt__revisions_free(struct holt_links *links) {
  free(links->revisions);
}

static bool is_recent(const struct holt_links *links, const struct entry *entry) {
  return entry->recent_until_ms != 0 && holt_env_now_ms(links->env) < entry->recent_until_ms;
}

static struct entry *find(struct holt__revisions *table, uint64_t cluster) {
  for (size_t i = 0; i < table->count; i++)
    if (table->entries[i].cluster == cluster) return &table->entries[i];
  return NULL;
}

uint64_t holt_links_revision(const struct holt_links *links, uint64_t cluster) {
  if (is_recent(links, &links->revisions->unknown)) return HOLT_REVISION_UNKNOWN;
  const struct entry *entry = find(links->revisions, cluster);
  return entry != NULL ? entry->revision : 0;
}

/* --- Hearing ------------------------------------------------------------------------------------------- */

static void extend_unknown(struct holt_links *links, uint64_t recent_ms) {
  struct entry *unknown = &links->revisions->unknown;
  uint64_t until_ms = holt_env_now_ms(links->env) + recent_ms;
  if (recent_ms == 0 || until_ms <= unknown->recent_until_ms) return;
  unknown->recent_until_ms = until_ms;
  unknown->changed_at = ++links->revision_changes;
}

/* The entry for a further cluster, or NULL. Only a recent revision may displace an entry. Otherwise two nodes
 * would keep telling each other of the clusters that they have just dropped. */
static struct entry *make_room(struct holt_links *links, bool is_new_recent) {
  struct holt__revisions *table = links->revisions;
  if (table->count < HOLT_WIRE_CLUSTERS_MAX) return &table->entries[table->count++];
  struct entry *oldest = &table->entries[0];
  for (size_t i = 1; i < table->count; i++)
    if (table->entries[i].recent_until_ms < oldest->recent_until_ms) oldest = &table->entries[i];
  return is_new_recent && !is_recent(links, oldest) ? oldest : NULL;
}

static void hear(struct holt_links *links, uint64_t cluster, uint64_t revision, uint64_t recent_ms) {
  struct entry *entry = find(links->revisions, cluster);
  if (entry != NULL && entry->revision >= revision) return;
  uint64_t until_ms = holt_env_now_ms(links->env) + recent_ms;
  /* A peer cannot age an entry, or further clusters would displace a revision that still matters. */
  if (entry != NULL) until_ms = holt_max(until_ms, entry->recent_until_ms);
  if (entry == NULL) entry = make_room(links, recent_ms > 0);
  if (entry == NULL) {
    extend_unknown(links, recent_ms);
    return;
  }
  *entry = (struct entry){.cluster = cluster,
                          .revision = revision,
                          .recent_until_ms = until_ms,
                          .changed_at = ++links->revision_changes};
}

void holt_links_note_revision(struct holt_links *links, uint64_t cluster, uint64_t revision) {
  if (cluster != 0) hear(links, cluster, revision, RECENT_MS);
}

int holt__revisions_hear(struct holt_links *links, struct holt_buf body, struct holt_err *err) {
  struct holt_wire_revisions heard;
  int rc = holt_revisions_read(body, &heard, err);
  if (rc != 0) return rc;
  for (size_t i = 0; i < heard.count; i++) {
    const struct holt_wire_revision *item = &heard.items[i];
    uint64_t recent_ms = holt_sub_or_zero(RECENT_MS, item->age_ms);
    if (item->cluster == 0)
      extend_unknown(links, holt_sub_or_zero(recent_ms, HOP_MS));
    else
      hear(links, item->cluster, item->revision, recent_ms);
  }
  return 0;
}

/* --- Telling ------------------------------------------------------------------------------------------- */

static struct holt_wire_revision item_of(const struct entry *entry, uint64_t now_ms) {
  uint64_t recent_ms = holt_sub_or_zero(entry->recent_until_ms, now_ms);
  return (struct holt_wire_revision){
      .cluster = entry->cluster, .revision = entry->revision, .age_ms = (uint32_t)(RECENT_MS - recent_ms)};
}

void holt__revisions_since(const struct holt_links *links, uint64_t changes,
                           struct holt_wire_revisions *out) {
  const struct holt__revisions *table = links->revisions;
  uint64_t now_ms = holt_env_now_ms(links->env);
  out->count = 0;
  for (size_t i = 0; i < table->count; i++)
    if (table->entries[i].changed_at > changes)
      out->items[out->count++] = item_of(&table->entries[i], now_ms);
  if (table->unknown.changed_at > changes && is_recent(links, &table->unknown))
    out->items[out->count++] = item_of(&table->unknown, now_ms);
}
