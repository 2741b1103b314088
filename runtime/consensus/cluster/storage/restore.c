/* restore.c - load a state from a backup or a member's folder, and bootstrap a new cluster from it.
 *
 * - A copy (backup.c) is checked to its end before anything is written.
 * - A folder is read as a member reads it at its start, and the whole log is applied, committed or not:
 *   any entry may have been acknowledged with the help of the other members. The folder is not changed.
 * - A new cluster has a new id and one member, under a new id. The first entry of its log is the membership
 *   of that member, which removes subscriptions and sessions of all others, the second its name.
 * - Revisions and fences are indexes of the log, and the old cluster may have gone on after the state was
 *   taken. So the new log begins an epoch: its first index is the wall clock in microseconds. No cluster
 *   appends a million entries a second on average, so that index lies above those of all earlier epochs,
 *   known here or not. It stays below 2^53, which readers of JSON keep exactly, until the year 2255.
 * - Snapshot and log are durable before the identity names them; the old identity is kept.
 * - Members of the old cluster have another cluster id, so none can join the new one with its old data. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "consensus/cluster/storage/storage_impl.h"
#include "objects/jobs/epoch.h"

enum { SKEW_S = 60, YEAR_2020_S = 1577836800 };
static const uint64_t US_PER_S = 1000000;
static const uint64_t EPOCH_GAP = UINT64_C(1) << 40; /* without a clock: four months at 100,000 a second */

/* --- A loaded state ------------------------------------------------------------------------------------ */

/* The data folder of a member that does not run. */
struct folder {
  struct holt_env *env;
  struct holt_dir *dir;
  uint64_t self;
  struct holt__identity identity;
};

struct holt_cluster_state {
  struct holt_env *env;
  struct folder folder;
  struct holt_cluster_found found;
  struct holt__machine machine;
  uint64_t stamp_ms, conf_index;
  uint64_t above; /* the epoch begins above this index */
  bool is_whole;  /* the state machine is complete */
  /* a copy that is being loaded */
  struct holt_writer head;
  struct holt_raft_snapshot meta;
  bool has_head;
  struct holt__thaw thaw;
  uint64_t left_bytes;
  uint32_t crc;
};

struct holt_cluster_state *holt_cluster_state_new(struct holt_env *env) {
  struct holt_cluster_state *s = holt_alloc(sizeof *s);
  s->env = env;
  s->folder.env = env;
  holt__thaw_init(&s->thaw);
  return s;
}

void holt_cluster_state_free(struct holt_cluster_state *s) {
  if (s->folder.dir) holt_dir_drop(s->folder.dir);
  if (s->is_whole) holt__machine_free(&s->machine);
  holt_collections_free(holt__thaw_close(&s->thaw));
  holt_writer_free(&s->head);
  free(s);
}

const struct holt_cluster_found *holt_cluster_state_found(const struct holt_cluster_state *s) {
  return &s->found;
}

struct holt_collections *holt_cluster_state_collections(struct holt_cluster_state *s) {
  return s->is_whole ? s->machine.collections : NULL;
}

/* The members, with their names from the state. */
static void note_members(struct holt_cluster_state *s) {
  const struct holt_raft_conf *conf = &s->machine.conf;
  s->found.member_count = conf->count;
  for (uint32_t i = 0; i < conf->count; i++) {
    struct holt_cluster_member *member = &s->found.members[i];
    const struct holt__label *label = holt__machine_label(&s->machine, conf->members[i].id);
    member->id = conf->members[i].id;
    member->role = conf->members[i].role;
    member->can_lead = conf->members[i].can_lead;
    member->is_self = member->id == s->found.member_id;
    snprintf(member->name, sizeof member->name, "%s", label ? label->name : "");
    snprintf(member->address, sizeof member->address, "%s", label ? label->address : "");
  }
}

/* --- … from a copy ------------------------------------------------------------------------------------- */

static int take_head(struct holt_cluster_state *s) {
  int len = holt__backup_read_head(holt_buf(s->head.data, s->head.len), &s->found, &s->meta);
  if (len < 0) return len;
  s->left_bytes = s->meta.size_bytes;
  s->has_head = true;
  return len;
}

static int refuse_copy(int code, struct holt_err *err) {
  if (code == HOLT_EVERSION)
    return holt_err_set(err, code, "a newer holt wrote this backup; restore it with that release");
  if (code == HOLT_EPROTOCOL) return holt_err_set(err, code, "this is not a backup of a cluster");
  return holt_err_set(err, HOLT_ECORRUPT, "the backup is damaged");
}

/* The checksum after the state is collected in `head`. */
static int take_state(struct holt_cluster_state *s, struct holt_buf piece) {
  size_t len = piece.len < s->left_bytes ? piece.len : (size_t)s->left_bytes;
  s->left_bytes -= len;
  s->crc = holt_crc32c(s->crc, piece.data, len);
  if (len > 0 && holt__thaw_feed(&s->thaw, holt_buf(piece.data, len)) != 0) return HOLT_ECORRUPT;
  if (piece.len > len) holt_write_bytes(&s->head, piece.data + len, piece.len - len);
  return s->head.len > 4 ? HOLT_ECORRUPT : 0;
}

int holt_cluster_state_feed(struct holt_cluster_state *s, struct holt_buf piece, struct holt_err *err) {
  if (s->has_head) return take_state(s, piece) == 0 ? 0 : refuse_copy(HOLT_ECORRUPT, err);
  holt_write_bytes(&s->head, piece.data, piece.len);
  int len = take_head(s);
  if (len == HOLT_EAGAIN) return 0;
  if (len < 0) return refuse_copy(len, err);
  struct holt_writer first = s->head;
  s->head = (struct holt_writer){0};
  int rc = take_state(s, holt_buf(first.data + len, first.len - (size_t)len));
  holt_writer_free(&first);
  return rc == 0 ? 0 : refuse_copy(rc, err);
}

int holt_cluster_state_finish(struct holt_cluster_state *s, struct holt_err *err) {
  if (!s->has_head && s->head.len < HOLT__BACKUP_HEAD_BYTES) return refuse_copy(HOLT_EPROTOCOL, err);
  if (!s->has_head || s->left_bytes > 0 || s->head.len < 4)
    return holt_err_set(err, HOLT_ECORRUPT, "the backup was cut short: its end is missing");
  if (holt_get_u32(s->head.data) != s->crc || holt__thaw_finish(&s->thaw, &s->machine) != 0)
    return refuse_copy(HOLT_ECORRUPT, err);
  s->is_whole = true;
  holt__machine_stand(&s->machine, &s->meta);
  s->stamp_ms = s->meta.stamp_ms;
  note_members(s);
  return 0;
}

/* --- … from a folder ----------------------------------------------------------------------------------- */

static int open_log(const struct folder *folder, struct holt_wal_files *files, struct holt_err *err) {
  char path[600];
  struct holt_dir *dir;
  snprintf(path, sizeof path, "%.500s/log-%016llx", holt_dir_path(folder->dir),
           (unsigned long long)folder->self);
  int rc = holt_dir_open(folder->env, path, &dir, err);
  if (rc == 0) *files = holt_store_files(dir);
  return rc;
}

static bool is_there(struct holt_dir *dir, const char *prefix, struct holt_err *err) {
  char **names;
  size_t count;
  bool is_found = false;
  if (holt_dir_list(dir, &names, &count, err) != 0) return false;
  for (size_t i = 0; i < count; i++) is_found = is_found || strncmp(names[i], prefix, strlen(prefix)) == 0;
  free(names);
  return is_found;
}

/* Apply the snapshot and every entry after it. */
static int replay(struct holt_cluster_state *s, const struct holt_wal_restored *log, struct holt_err *err) {
  const struct holt_raft_snapshot *snapshot = log->restore.snapshot;
  struct holt__applied applied = {0};
  if (snapshot) {
    int rc = holt__snapshot_file_load(s->folder.dir, s->folder.self, snapshot, &s->machine, err);
    if (rc != 0) return rc;
    holt__machine_stand(&s->machine, snapshot);
    s->stamp_ms = snapshot->stamp_ms;
  } else {
    holt__machine_init(&s->machine);
  }
  s->is_whole = true;
  for (size_t i = 0; i < log->restore.count; i++) {
    const struct holt_raft_entry *entry = &log->restore.entries[i];
    holt__machine_apply(&s->machine, entry, &applied);
    if (entry->stamp_ms > s->stamp_ms) s->stamp_ms = entry->stamp_ms;
  }
  holt_writer_free(&applied.room);
  return 0;
}

static int read_log(struct holt_cluster_state *s, struct holt_err *err) {
  struct folder *folder = &s->folder;
  struct holt_wal_files files;
  struct holt_wal_restored log;
  char name[64];
  snprintf(name, sizeof name, "log-%016llx", (unsigned long long)folder->self);
  if (!is_there(folder->dir, name, err))
    return holt_err_set(err, HOLT_ENOTFOUND,
                        "%s holds no state: this node was in no cluster yet, or %s is missing",
                        holt_dir_path(folder->dir), name);
  int rc = open_log(folder, &files, err);
  if (rc != 0) return rc;
  struct holt_wal_config config = {.self = folder->self};
  struct holt_wal *wal = holt_wal_new(&config);
  rc = holt_wal_recover(wal, &files, err);
  if (rc == 0) rc = holt_wal_restore(wal, &files, &log, err);
  if (rc == 0) {
    const struct holt_wal_state *state = holt_wal_state(wal);
    s->found.cluster_id = state->cluster;
    s->found.term = state->term;
    s->found.last = state->last;
    s->found.last_term = state->last_term;
    s->found.commit = state->commit;
    s->found.is_rolled_back = state->rolled_back != 0;
    rc = replay(s, &log, err);
    holt_wal_restored_free(&log);
  }
  holt_wal_free(wal);
  holt_dir_drop(files.arg);
  return rc;
}

int holt_cluster_state_load(struct holt_cluster_state *s, const char *path, struct holt_err *err) {
  struct folder *folder = &s->folder;
  int rc = holt_dir_open(s->env, path, &folder->dir, err);
  if (rc != 0) return rc;
  if (!is_there(folder->dir, "identity", err))
    return holt_err_set(err, HOLT_ENOTFOUND,
                        "%s is not the data folder of a member: it has no file 'identity'", path);
  rc = holt__identity_read(folder->dir, &folder->identity, &folder->self, err);
  if (rc == 0) rc = read_log(s, err);
  if (rc != 0) return rc;
  if (s->found.last == 0)
    return holt_err_set(err, HOLT_ENOTFOUND, "%s holds no state: the log of this member is empty", path);
  s->found.member_id = folder->self;
  snprintf(s->found.cluster, sizeof s->found.cluster, "%s", folder->identity.cluster);
  snprintf(s->found.node, sizeof s->found.node, "%s", folder->identity.owner);
  note_members(s);
  return 0;
}

/* --- A new cluster ------------------------------------------------------------------------------------- */

void holt_cluster_state_begin_above(struct holt_cluster_state *s, uint64_t revision) {
  HOLT_ASSERT(revision <= HOLT_CLUSTER_EPOCH_MAX);
  s->above = revision;
}

/* The first index of its log. A backup whose index was ahead of the clock keeps that lead. */
static uint64_t choose_epoch(struct holt_cluster_state *s) {
  uint64_t last = s->machine.applied, taken_us = (s->found.wall_s + 1) * US_PER_S;
  uint64_t lead = s->found.wall_s > 0 && last > taken_us ? last - taken_us : 0;
  double now_s = holt_env_wall_s(s->env), now_us = now_s * (double)US_PER_S;
  bool is_plausible = now_s > YEAR_2020_S && now_s + SKEW_S > (double)s->found.wall_s &&
                      now_us < (double)HOLT_CLUSTER_EPOCH_MAX;
  uint64_t index = is_plausible ? (uint64_t)now_us + lead : 0;
  s->found.is_epoch_guessed = index <= last;
  if (s->found.is_epoch_guessed) index = (last > taken_us ? last : taken_us) + EPOCH_GAP;
  return index > s->above ? index : s->above + 1;
}

/* The first two entries of its log. */
static void begin_anew(struct holt_cluster_state *s) {
  struct holt__applied applied = {0};
  struct folder *folder = &s->folder;
  uint8_t bytes[HOLT_RAFT_CONF_BYTES];
  uint64_t index = choose_epoch(s), term = s->found.term + 1;
  HOLT_ASSERT(index > s->machine.applied);
  struct holt_raft_conf conf = {.count = 1};
  conf.members[0] = (struct holt_raft_member){
      .id = folder->self, .since = index, .role = HOLT_RAFT_VOTER, .can_lead = true};
  struct holt_raft_entry alone = {
      .type = HOLT_RAFT_CONF, .index = index, .term = term, .stamp_ms = s->stamp_ms};
  alone.data = bytes;
  alone.len = (uint32_t)holt_raft_conf_encode(bytes, &conf);
  holt__machine_apply(&s->machine, &alone, &applied);
  holt_queues_begin_epoch(s->machine.collections, index);
  s->conf_index = s->found.epoch = index;
  if (folder->identity.owner[0] == '\0') { /* the node that uses the folder sets its name */
    holt_writer_free(&applied.room);
    return;
  }
  struct holt_writer label = {0};
  holt__label_write(&label, folder->self, folder->identity.owner, "");
  struct holt_raft_entry named = {.type = HOLT_RAFT_COMMAND, .index = index + 1, .term = term};
  named.stamp_ms = s->stamp_ms;
  named.data = label.data;
  named.len = (uint32_t)label.len;
  holt__machine_apply(&s->machine, &named, &applied);
  holt_writer_free(&label);
  holt_writer_free(&applied.room);
}

/* Clients of the old cluster know the new one by the upper half of its id. */
static uint64_t draw_related_id(struct holt_cluster_state *s) {
  uint64_t id = (s->found.cluster_id & ~(uint64_t)UINT32_MAX) | (uint32_t)holt_env_random(s->env) | 1;
  return id == s->found.cluster_id ? id ^ 2 : id;
}

static int write_log(struct holt_cluster_state *s, const struct holt_raft_snapshot *meta,
                     struct holt_err *err) {
  struct holt_wal_files files;
  int rc = open_log(&s->folder, &files, err);
  if (rc != 0) return rc;
  struct holt_wal_config config = {.cluster = draw_related_id(s), .self = s->folder.self};
  struct holt_raft_persist persist = {
      .seq = 1, .has_vote = true, .term = meta->term, .snapshot = meta, .is_reset = true};
  struct holt_wal *wal = holt_wal_new(&config);
  rc = holt_wal_open(wal, &files, err);
  if (rc == 0) {
    rc = holt_wal_add(wal, &persist);
    HOLT_ASSERT(rc == 0);
    rc = holt_wal_save(wal, &files, err);
  }
  if (rc == 0) s->found.cluster_id = config.cluster;
  holt_wal_free(wal);
  holt_dir_drop(files.arg);
  return rc;
}

static int write_state(struct holt_cluster_state *s, struct holt_err *err) {
  struct holt__freeze freeze;
  s->machine.scrub_index = 0; /* The new member would remove the old files, which are the way back. */
  holt__machine_freeze(&s->machine, &freeze);
  struct holt_raft_snapshot meta = {.index = s->machine.applied,
                                    .term = s->machine.applied_term,
                                    .size_bytes = holt__freeze_size(&freeze),
                                    .stamp_ms = s->stamp_ms,
                                    .conf_index = s->conf_index,
                                    .conf = s->machine.conf};
  int rc = holt__snapshot_file_save(s->folder.dir, s->folder.self, &meta, &freeze, err);
  holt__freeze_close(&freeze);
  return rc == 0 ? write_log(s, &meta, err) : rc;
}

/* Keep a copy of the old identity, named after the id of the member that replaces it. */
static int keep_identity(struct folder *folder, struct holt_err *err) {
  char kept[64];
  struct holt_writer bytes = {0};
  if (!is_there(folder->dir, "identity", err)) return 0;
  snprintf(kept, sizeof kept, "before-%016llx", (unsigned long long)folder->self);
  int rc = holt_dir_read(folder->dir, "identity", 65536, &bytes, err);
  struct holt_file_op ops[] = {
      {.type = HOLT_FILE_CREATE, .name = kept},
      {.type = HOLT_FILE_WRITE, .name = kept, .data = bytes.data, .len = bytes.len},
      {.type = HOLT_FILE_SYNC, .name = kept},
      {.type = HOLT_FILE_SYNC_DIR},
  };
  if (rc == 0) rc = holt_dir_run(folder->dir, ops, sizeof ops / sizeof ops[0], err);
  holt_writer_free(&bytes);
  return rc;
}

static int open_new(struct holt_cluster_state *s, const char *path, bool is_replaced, struct holt_err *err) {
  struct folder *folder = &s->folder;
  int rc = holt_dir_open(s->env, path, &folder->dir, err);
  if (rc != 0) return rc;
  bool is_taken = is_there(folder->dir, "identity", err) || is_there(folder->dir, "log-", err);
  if (!is_taken || is_replaced) return 0;
  return holt_err_set(err, HOLT_EEXISTS, "%s holds the data of a member already; nothing was changed", path);
}

int holt_cluster_state_settle(struct holt_cluster_state *s, const char *path, const char *name,
                              bool is_replaced, struct holt_err *err) {
  struct folder *folder = &s->folder;
  HOLT_ASSERT(s->is_whole);
  int rc = folder->dir ? 0 : open_new(s, path, is_replaced, err);
  if (rc != 0) return rc;
  snprintf(folder->identity.cluster, sizeof folder->identity.cluster, "%s", name);
  folder->self = holt_env_random(s->env) | 1;
  folder->identity.was_member = true; /* it continues this cluster, and never bootstraps another one */
  folder->identity.is_renewed = false;
  folder->identity.pledge = (struct holt__pledge){0};
  folder->identity.voided_count = folder->identity.voided_round = 0;
  holt__identity_admit(&folder->identity, holt_collections_version(s->machine.collections));
  begin_anew(s);
  rc = write_state(s, err);
  if (rc == 0) rc = keep_identity(folder, err);
  if (rc == 0) rc = holt__identity_write(folder->dir, &folder->identity, folder->self, err);
  s->found.member_id = folder->self;
  return rc;
}
