/* A command for the cluster's objects, as the leader reads it from another member: the names that it looks up
 * in the sender's certificate lie within the command. Applied twice, it leaves a state that a snapshot
 * restores, with the same deadlines, and whose queues keep their invariants. */
/* Inputs: 12000 */
#include "base/assert.h"
#include "jobs/jobs.h"
#include "runs/runs.h"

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

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
  struct holt_buf command = holt_buf(data, size);
  (void)holt_command_names(&holt_runs_model, command, on_name, &command);
  apply(command);
  return 0;
}
