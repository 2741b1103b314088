/* backup.c - the state of a running member as the bytes of a backup.
 *
 * The state is frozen at one moment and read in pieces: a head, the bytes of a snapshot, their checksum u32.
 * The head: magic, version u32, its length u32, the cluster's name text8, its id u64, wall clock in seconds
 * u64, the snapshot's metadata, checksum u32. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "consensus/cluster/storage/storage_impl.h"

/* From 2 on, the version of a backup is one less than the version of the collections in its snapshot. */
enum { VERSION = HOLT_COLLECTIONS_VERSION - 1, HEAD_MAX = 64 << 10 };
static const char MAGIC[8] = {'h', 'o', 'l', 't', 'c', 'o', 'p', 'y'};

struct holt_cluster_copy {
  struct holt__freeze freeze;
  struct holt_writer edge; /* the head, then the foot */
  size_t edge_at;
  uint64_t left_bytes, size_bytes; /* left: of the state */
  uint32_t crc;
  bool has_foot;
};

static void write_copy_head(struct holt_writer *out, const struct holt_cluster *c,
                            const struct holt_raft_snapshot *meta, uint64_t wall_s) {
  holt_write_bytes(out, MAGIC, sizeof MAGIC);
  uint8_t agreed = holt_collections_version(c->machine.collections);
  holt_write_u32(out, agreed >= 3 ? agreed - 1U : 1);
  holt_write_u32(out, 0);
  holt_write_text8(out, c->name);
  holt_write_u64(out, c->cluster_id);
  holt_write_u64(out, wall_s);
  holt_raft_snapshot_encode(out, meta);
  holt_put_u32(out->data + 12, (uint32_t)(out->len + 4));
  holt_write_u32(out, holt_crc32c(0, out->data, out->len));
}

struct holt_cluster_copy *holt_cluster_copy_new(struct holt_cluster *c, uint64_t wall_s) {
  struct holt_cluster_copy *copy = holt_alloc(sizeof *copy);
  holt__machine_freeze(&c->machine, &copy->freeze);
  struct holt_raft_snapshot meta = {.index = c->machine.applied,
                                    .term = c->machine.applied_term,
                                    .size_bytes = holt__freeze_size(&copy->freeze),
                                    .stamp_ms = holt_collections_now_ms(c->machine.collections),
                                    .conf_index = c->machine.applied,
                                    .conf = c->machine.conf};
  write_copy_head(&copy->edge, c, &meta, wall_s);
  copy->left_bytes = meta.size_bytes;
  copy->size_bytes = copy->edge.len + meta.size_bytes + 4;
  return copy;
}

uint64_t holt_cluster_copy_size(const struct holt_cluster_copy *copy) {
  return copy->size_bytes;
}

static size_t read_edge(struct holt_cluster_copy *copy, uint8_t *out, size_t cap) {
  size_t left = copy->edge.len - copy->edge_at, len = left < cap ? left : cap;
  if (len > 0) memcpy(out, copy->edge.data + copy->edge_at, len);
  copy->edge_at += len;
  return len;
}

size_t holt_cluster_copy_read(struct holt_cluster_copy *copy, uint8_t *out, size_t cap) {
  size_t done = read_edge(copy, out, cap), got = 1;
  for (; done < cap && copy->left_bytes > 0 && got > 0; done += got) {
    got = holt__freeze_read(&copy->freeze, out + done, cap - done);
    copy->crc = holt_crc32c(copy->crc, out + done, got);
    copy->left_bytes -= got;
  }
  if (copy->left_bytes > 0 || done == cap) return done;
  if (!copy->has_foot) {
    copy->has_foot = true;
    copy->edge.len = copy->edge_at = 0;
    holt_write_u32(&copy->edge, copy->crc);
  }
  return done + read_edge(copy, out + done, cap - done);
}

void holt_cluster_copy_free(struct holt_cluster_copy *copy, struct holt_cluster *c) {
  if (c && !c->is_closed) holt__defer_freeze(c, &copy->freeze);
  if (copy->freeze.frozen) holt__freeze_close(&copy->freeze);
  holt_writer_free(&copy->edge);
  free(copy);
}

/* --- Reading ------------------------------------------------------------------------------------------- */

int holt__backup_read_head(struct holt_buf bytes, struct holt_cluster_found *found,
                           struct holt_raft_snapshot *meta) {
  if (bytes.len < HOLT__BACKUP_HEAD_BYTES) return HOLT_EAGAIN;
  if (memcmp(bytes.data, MAGIC, sizeof MAGIC) != 0) return HOLT_EPROTOCOL;
  size_t len = holt_get_u32(bytes.data + 12);
  if (holt_get_u32(bytes.data + 8) > VERSION) return HOLT_EVERSION;
  if (len < HOLT__BACKUP_HEAD_BYTES + 4 || len > HEAD_MAX) return HOLT_ECORRUPT;
  if (bytes.len < len) return HOLT_EAGAIN;
  if (holt_get_u32(bytes.data + len - 4) != holt_crc32c(0, bytes.data, len - 4)) return HOLT_ECORRUPT;
  char name[256];
  struct holt_reader in =
      holt_reader(holt_buf(bytes.data + HOLT__BACKUP_HEAD_BYTES, len - HOLT__BACKUP_HEAD_BYTES - 4));
  holt_read_text8(&in, name);
  found->cluster_id = holt_read_u64(&in);
  found->wall_s = holt_read_u64(&in);
  if (in.failed || holt_raft_snapshot_decode(&in, meta) != 0) return HOLT_ECORRUPT;
  snprintf(found->cluster, sizeof found->cluster, "%.64s", name);
  found->last = found->commit = meta->index;
  found->last_term = found->term = meta->term;
  return (int)len;
}
