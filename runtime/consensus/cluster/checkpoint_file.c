/* checkpoint_file.c - a member keeps the checkpoint of its events (events/startup/checkpoint.c) for its next
 * start.
 *
 * Without the file some events may be handled twice, and none is lost. So a damaged one is ignored, and a
 * slow disk gets none, since it would hold up the stop. */
#include "base/crc32c.h"
#include "consensus/cluster/checkup.h"
#include "env/file.h"

static const char NAME[] = "checkpoint";
enum { CRC_BYTES = 4, BYTES_MAX = 1024 * 1024 };

bool holt_cluster_load_checkpoint(struct holt_cluster *c, struct holt_writer *into) {
  struct holt_err err;
  if (c->dir == NULL) return false;
  bool is_read = holt_dir_read(c->dir, NAME, BYTES_MAX, into, &err) == 0 && into->len > CRC_BYTES;
  size_t len = is_read ? into->len - CRC_BYTES : 0;
  if (is_read && holt_get_u32(into->data + len) != holt_crc32c(0, into->data, len)) len = 0;
  into->len = len;
  return true;
}

bool holt_cluster_remove_checkpoint(struct holt_cluster *c) {
  struct holt_err err;
  const struct holt_file_op ops[] = {{.type = HOLT_FILE_UNLINK, .name = NAME}, {.type = HOLT_FILE_SYNC_DIR}};
  if (c->dir == NULL) return true;
  if (holt__checkup_own(c).cause == HOLT_CAUSE_DISK) return false;
  (void)holt_dir_run(c->dir, ops, sizeof ops / sizeof ops[0], &err);
  return true;
}

void holt_cluster_save_checkpoint(struct holt_cluster *c, struct holt_buf checkpoint) {
  struct holt_err err;
  uint8_t crc[CRC_BYTES];
  if (c->dir == NULL || checkpoint.len == 0) return;
  if (holt__checkup_own(c).cause == HOLT_CAUSE_DISK) return;
  holt_put_u32(crc, holt_crc32c(0, checkpoint.data, checkpoint.len));
  const struct holt_file_op ops[] = {
      {.type = HOLT_FILE_CREATE, .name = NAME},
      {.type = HOLT_FILE_WRITE, .name = NAME, .data = checkpoint.data, .len = checkpoint.len},
      {.type = HOLT_FILE_WRITE, .name = NAME, .data = crc, .len = sizeof crc, .offset = checkpoint.len},
      {.type = HOLT_FILE_SYNC, .name = NAME},
      {.type = HOLT_FILE_SYNC_DIR}};
  (void)holt_dir_run(c->dir, ops, sizeof ops / sizeof ops[0], &err);
}
