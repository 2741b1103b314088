/* identity.c - see identity.h. The file is written aside and then renamed. */
#include <stdio.h>
#include <string.h>

#include "base/crc32c.h"
#include "consensus/cluster/core/identity.h"

enum { IDENTITY_MAGIC = 0x44494c48, WAS_MEMBER = 1, RENEWED = 2, WAS_HELD = 4, FILE_BYTES_MAX = 65536 };

/* Later layouts have the fields of layout 2. They mark a folder with a version of the shared objects. */
enum { OLDEST_WRITTEN = 2, VERSION = 5 };
_Static_assert(HOLT_COLLECTIONS_VERSION == 8, "a new version needs a new layout");

static uint32_t layout_for(uint8_t version) {
  if (version >= 8) return 5;
  if (version == 7) return 4;
  if (version == 6) return 3;
  return OLDEST_WRITTEN;
}

bool holt__identity_admit(struct holt__identity *identity, uint8_t version) {
  uint32_t layout = layout_for(version);
  if (layout == OLDEST_WRITTEN || layout <= identity->layout) return false;
  identity->layout = layout;
  return true;
}

bool holt__identity_has_voided(const struct holt__identity *identity, uint64_t set) {
  for (uint32_t i = 0; i < identity->voided_count; i++)
    if (identity->voided_sets[i] == set) return true;
  return false;
}

/* --- Writing ------------------------------------------------------------------------------------------- */

static void write_pledge(const struct holt__identity *identity, struct holt_writer *out) {
  uint32_t count = identity->pledge.set ? identity->pledge.conf.count : 0;
  holt_write_u32(out, count);
  for (uint32_t i = 0; i < count; i++) {
    const struct holt_raft_member *member = &identity->pledge.conf.members[i];
    holt_write_u64(out, member->id);
    holt_write_u8(out, member->can_lead);
    holt_write_u8(out, member->priority);
    holt_write_text8(out, identity->founders[i].name);
    holt_write_text8(out, identity->founders[i].address);
  }
  holt_write_u32(out, identity->pledge.round);
  holt_write_u64(out, identity->pledge.set);
}

static uint8_t flags_of(const struct holt__identity *identity) {
  uint8_t flags = 0;
  if (identity->was_member) flags |= WAS_MEMBER;
  if (identity->is_renewed) flags |= RENEWED;
  if (identity->was_held) flags |= WAS_HELD;
  return flags;
}

int holt__identity_write(struct holt_dir *dir, const struct holt__identity *identity, uint64_t id,
                         struct holt_err *err) {
  HOLT_ASSERT(id != 0);
  HOLT_ASSERT(identity->voided_count <= HOLT__VOIDED_SETS);
  struct holt_writer bytes = {0};
  holt_write_u32(&bytes, IDENTITY_MAGIC);
  holt_write_u32(&bytes, identity->layout > OLDEST_WRITTEN ? identity->layout : OLDEST_WRITTEN);
  holt_write_text8(&bytes, identity->cluster);
  holt_write_u64(&bytes, id);
  holt_write_u8(&bytes, flags_of(identity));
  holt_write_u32(&bytes, identity->voided_round);
  write_pledge(identity, &bytes);
  holt_write_text8(&bytes, identity->owner);
  holt_write_u32(&bytes, identity->voided_count);
  for (uint32_t i = 0; i < identity->voided_count; i++) holt_write_u64(&bytes, identity->voided_sets[i]);
  if (identity->barred_version != 0) holt_write_u8(&bytes, identity->barred_version);
  holt_write_u32(&bytes, holt_crc32c(0, bytes.data, bytes.len));
  int rc = holt_dir_replace(dir, "identity", holt_buf(bytes.data, bytes.len), err);
  holt_writer_free(&bytes);
  return rc;
}

/* --- Reading ------------------------------------------------------------------------------------------- */

/* Layout 1 had the ids only: a node with such a pledge waits for a founder that has begun. */
static void read_pledge(struct holt__identity *identity, struct holt_reader *in, uint32_t version) {
  uint32_t count = holt_read_u32(in);
  if (count > HOLT_RAFT_MEMBERS_MAX) in->failed = true;
  if (in->failed) return;
  for (uint32_t i = 0; i < count && version == 1; i++) (void)holt_read_u64(in);
  if (version == 1) count = 0;
  identity->pledge.conf.count = identity->founder_count = count;
  for (uint32_t i = 0; i < count; i++) {
    struct holt_raft_member *member = &identity->pledge.conf.members[i];
    struct holt__label *label = &identity->founders[i];
    char text[256];
    member->role = HOLT_RAFT_VOTER;
    member->id = label->id = holt_read_u64(in);
    member->can_lead = holt_read_u8(in);
    member->priority = holt_read_u8(in);
    holt_read_text8(in, text);
    snprintf(label->name, sizeof label->name, "%.64s", text);
    holt_read_text8(in, text);
    snprintf(label->address, sizeof label->address, "%.127s", text);
  }
  identity->pledge.round = holt_read_u32(in);
  identity->pledge.set = holt_read_u64(in);
}

/* Each node has a folder of its own; one whose name was drawn takes what it finds. */
static int check_owner(struct holt__identity *identity, const char *path, struct holt_reader *in,
                       struct holt_err *err) {
  char owner[256] = "";
  if (holt_reader_left(in) > 4) holt_read_text8(in, owner); /* the first ones did not say */
  if (in->failed) return 0;
  if (identity->owner[0] == '\0') snprintf(identity->owner, sizeof identity->owner, "%.64s", owner);
  if (owner[0] == '\0' || strcmp(owner, identity->owner) == 0) return 0;
  return holt_err_set(err, HOLT_EFOREIGN,
                      "the data directory %s belongs to the node '%s', but this node is '%s'; give this node "
                      "another directory, or start it as --name=%s",
                      path, owner, identity->owner, owner);
}

static int parse(struct holt__identity *identity, uint64_t *id, const char *path, struct holt_buf bytes,
                 struct holt_err *err) {
  char name[256];
  struct holt_reader in = holt_reader(bytes);
  uint32_t magic = holt_read_u32(&in), version = holt_read_u32(&in);
  /* of every version, the last four bytes are the check of all before them */
  if (bytes.len < 12 || magic != IDENTITY_MAGIC ||
      holt_get_u32(bytes.data + bytes.len - 4) != holt_crc32c(0, bytes.data, bytes.len - 4))
    return holt_err_set(err, HOLT_ECORRUPT, "%s/identity is damaged", path);
  if (version > VERSION)
    return holt_err_set(
        err, HOLT_EVERSION,
        "the data directory %s was written by a newer holt (layout %u, this program knows up to %d); "
        "start it with the newer holt, or give this node another directory",
        path, version, VERSION);
  identity->layout = version;
  holt_read_text8(&in, name);
  if (identity->cluster[0] == '\0') snprintf(identity->cluster, sizeof identity->cluster, "%.64s", name);
  if (strcmp(name, identity->cluster) != 0)
    return holt_err_set(
        err, HOLT_EFOREIGN,
        "the data directory %s belongs to a member of the cluster '%s', but this node is in '%s'; give it "
        "another directory, or that cluster.name",
        path, name, identity->cluster);
  *id = holt_read_u64(&in);
  uint8_t flags = holt_read_u8(&in);
  identity->was_member = flags & WAS_MEMBER;
  identity->is_renewed = flags & RENEWED;
  identity->was_held = version == VERSION && flags & WAS_HELD; /* An older layout may mean an older hold. */
  identity->voided_round = holt_read_u32(&in);
  read_pledge(identity, &in, version);
  identity->round =
      identity->pledge.round > identity->voided_round ? identity->pledge.round : identity->voided_round + 1;
  int rc = check_owner(identity, path, &in, err);
  if (rc != 0) return rc;
  if (holt_reader_left(&in) > 4) identity->voided_count = holt_read_u32(&in);
  if (identity->voided_count > HOLT__VOIDED_SETS) in.failed = true;
  for (uint32_t i = 0; i < identity->voided_count && !in.failed; i++)
    identity->voided_sets[i] = holt_read_u64(&in);
  if (holt_reader_left(&in) > 4) identity->barred_version = holt_read_u8(&in);
  /* In the files of 0.6.0 to 0.9.0, a barred version above 6 follows a byte 6. */
  if (holt_reader_left(&in) > 4) identity->barred_version = holt_read_u8(&in);
  return in.failed || *id == 0 ? holt_err_set(err, HOLT_ECORRUPT, "%s/identity is damaged", path) : 0;
}

int holt__identity_read(struct holt_dir *dir, struct holt__identity *identity, uint64_t *id,
                        struct holt_err *err) {
  struct holt_writer bytes = {0};
  int rc = holt_dir_read(dir, "identity", FILE_BYTES_MAX, &bytes, err);
  if (rc == 0) rc = parse(identity, id, holt_dir_path(dir), holt_buf(bytes.data, bytes.len), err);
  holt_writer_free(&bytes);
  return rc;
}
