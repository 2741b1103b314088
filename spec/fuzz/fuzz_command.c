/* A command for the cluster's objects, as the leader reads it from another member: the names that it looks up
 * in the sender's certificate lie within the command. Applied twice, it leaves a state that a snapshot
 * restores, with the same deadlines, and whose queues keep their invariants. In a shared entry it has the
 * answers and the effects that it has alone. The input is also applied as the parts of such an entry. */
/* Inputs: 12000 */
#include "base/assert.h"
#include "consensus/cluster/core/machine.h"
#include "consensus/cluster/core/model.h"
#include "consensus/cluster/core/shared_entry.h"
#include "objects/jobs/jobs.h"
#include "objects/runs/runs.h"

static bool on_name(void *arg, struct holt_buf name) {
  const struct holt_buf *command = arg;
  HOLT_ASSERT(name.data >= command->data && name.len <= command->len);
  HOLT_ASSERT(name.data + name.len <= command->data + command->len);
  return name.len != 3;
}

static void check_queues(struct holt_collections *c) {
  const struct holt_object *object;
  for (size_t i = 0; (object = holt_collections_at(c, i)) != NULL; i++)
    if (object->kind == HOLT_KIND_QUEUE) HOLT_ASSERT(holt_queue_check(object) == NULL);
}

static void apply(struct holt_buf command) {
  struct holt_collections *c = holt_collections_new(&holt_runs_model), *copy;
  struct holt_writer answer = {0};
  holt_collections_set_version(c, HOLT_COLLECTIONS_VERSION);
  for (uint64_t revision = 1; revision <= 2; revision++) {
    holt_collections_advance(c, revision, 1000 * revision);
    holt_collections_apply(c, revision, command, &answer);
    check_queues(c);
  }
  struct holt_frozen *frozen = holt_collections_freeze(c);
  struct holt_restore *restore = holt_restore_new(&holt_runs_model);
  uint8_t piece[256];
  for (size_t len; (len = holt_frozen_read(frozen, piece, sizeof piece)) > 0;)
    HOLT_ASSERT(holt_restore_feed(restore, holt_buf(piece, len)) == 0);
  HOLT_ASSERT(holt_restore_finish(restore, &copy) == 0);
  holt_collections_stand(copy, 2, 2000);
  holt_collections_advance(c, 3, UINT32_MAX);
  holt_collections_advance(copy, 3, UINT32_MAX);
  HOLT_ASSERT(holt_collections_hash(c) == holt_collections_hash(copy));
  check_queues(copy);
  holt_collections_free(copy);
  holt_restore_free(restore);
  holt_frozen_free(frozen);
  holt_writer_free(&answer);
  holt_collections_free(c);
}

enum { SESSION = 7, PARTS = 3 };

struct member {
  struct holt__machine machine;
  struct holt__applied applied;
  struct holt_writer answers;
};

static void note_answer(void *arg, const struct holt_raft_entry *operation) {
  struct member *member = arg;
  holt_write_u64(&member->answers, operation->seq);
  holt_write_sized(&member->answers, member->applied.answer);
}

/* All entries get one index, so that revisions do not tell shared entries from others. Returns a hash of the
 * answers and the state. */
static uint64_t apply_entries(const struct holt_raft_entry *entries, size_t count) {
  struct member member = {.applied = {.on_part = note_answer, .arg = &member}};
  holt__machine_init(&member.machine);
  holt_collections_set_version(member.machine.collections, HOLT__SHARED_VERSION);
  holt_sessions_open(&member.machine.sessions, SESSION);
  for (size_t i = 0; i < count; i++) {
    holt__machine_apply(&member.machine, &entries[i], &member.applied);
    if (member.applied.is_operation) note_answer(&member, &entries[i]);
  }
  check_queues(member.machine.collections);
  uint64_t hash =
      holt_hash_bytes(holt__machine_hash(&member.machine), member.answers.data, member.answers.len);
  holt__machine_free(&member.machine);
  holt_writer_free(&member.applied.room);
  holt_writer_free(&member.answers);
  return hash;
}

static struct holt_raft_entry entry_of(const struct holt_writer *bytes, uint64_t seq) {
  return (struct holt_raft_entry){.type = HOLT_RAFT_COMMAND,
                                  .index = 1,
                                  .client = SESSION,
                                  .seq = seq,
                                  .data = bytes->data,
                                  .len = (uint32_t)bytes->len};
}

static void apply_shared(struct holt_buf input) {
  static const uint64_t KEYS[PARTS] = {1, 1, 1};
  struct holt_writer bytes = {0}, room = {0};
  struct holt_raft_entry entries[PARTS];
  holt_write_u8(&bytes, HOLT__ENTRY_OPERATION);
  holt_write_bytes(&bytes, input.data, input.len);
  for (size_t i = 0; i < PARTS; i++) entries[i] = entry_of(&bytes, 1 + i);
  if (holt_command_classify(HOLT_CLUSTER_MODEL, input) == HOLT_COMMAND_SHAREABLE) {
    uint64_t alone = apply_entries(entries, PARTS);
    HOLT_ASSERT(apply_entries(entries, holt__entries_share(entries, KEYS, PARTS, SIZE_MAX, &room)) == alone);
  }
  bytes.data[0] = HOLT__ENTRY_SHARED;
  entries[0] = entry_of(&bytes, 1);
  apply_entries(entries, 1);
  holt_writer_free(&room);
  holt_writer_free(&bytes);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  struct holt_buf command = holt_buf(data, size);
  (void)holt_command_names(&holt_runs_model, command, on_name, &command);
  apply(command);
  if (size > 0) apply_shared(command);
  return 0;
}
