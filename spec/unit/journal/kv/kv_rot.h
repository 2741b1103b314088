/* kv_rot.h - for tests: counts the records of an ordered store, and spoils single ones behind its back. */
#ifndef HOLT_SPEC_KV_ROT_H
#define HOLT_SPEC_KV_ROT_H

#include "base/mem.h"
#include "env/sim.h"
#include "env/sim_disk.h"
#include "journal/kv/kv_impl.h"
#include "unit.h"

static inline int count_keys(struct holt_kv_txn *txn, uint32_t table, uint64_t *count) {
  struct holt_kv_cursor *cursor;
  struct holt_buf key, value;
  holt_kv_cursor_open(txn, table, &cursor);
  int rc = holt_kv_seek(cursor, holt_buf(NULL, 0), &key, &value);
  for (*count = 0; rc == 0; ++*count) rc = holt_kv_next(cursor, &key, &value);
  holt_kv_cursor_close(cursor);
  return rc == HOLT_ENOTFOUND ? 0 : rc;
}

#define ROT_LOSE UINT64_MAX

static inline int rot_in(struct holt_kv_txn *txn, uint32_t table, bool is_list, uint64_t record,
                         uint64_t bit) {
  struct holt_kv_cursor *cursor;
  struct holt_buf key, value;
  holt_kv_cursor_open(txn, table, &cursor);
  int rc = holt_kv_seek(cursor, holt_buf(NULL, 0), &key, &value);
  if (rc == 0 && is_list) { /* its numbers have no gaps */
    uint8_t wanted[8];
    holt__kv_list_key(wanted, (int64_t)(__builtin_bswap64(holt_get_u64(key.data)) + record));
    rc = holt_kv_seek(cursor, holt_buf(wanted, 8), &key, &value);
    record = 0;
  }
  while (rc == 0 && record-- > 0) rc = holt_kv_next(cursor, &key, &value);
  if (rc == 0 && bit != ROT_LOSE && bit / 8 >= value.len) rc = HOLT_ENOTFOUND;
  if (rc == 0 && bit != ROT_LOSE) ((uint8_t *)value.data)[bit / 8] ^= (uint8_t)(1 << bit % 8);
  if (rc == 0) rc = bit == ROT_LOSE ? holt_kv_delete(txn, table, key) : holt_kv_put(txn, table, key, value);
  holt_kv_cursor_close(cursor);
  return rc;
}

struct rot_range {
  uint64_t first, end, step;
};

/* Turn a bit of the value of these records of a log store's table over, or lose them, through a connection of
 * its own to the store on that disk. HOLT_ENOTFOUND. */
static inline int rot_records(struct holt_sim *sim, struct holt_sim_disk *disk, const char *name,
                              struct rot_range records, uint64_t bit) {
  struct holt_kv *kv = holt_alloc(sizeof *kv);
  uint32_t table;
  char vfs[32];
  holt_sim_run(sim, 0); /* the store's reading ends with its turn */
  snprintf(vfs, sizeof vfs, HOLT__KV_VFS_NAME, (void *)disk);
  kv->path = vfs;
  bool is_open = sqlite3_vfs_find(vfs) != NULL;
  kv->vfs = is_open ? sqlite3_vfs_find(vfs) : holt__kv_vfs_new(disk);
  assert_int_equal(holt__kv_connect(kv, &kv->writer, HOLT__KV_FILE), 0);
  assert_int_equal(holt__kv_begin(&kv->writer), 0);
  assert_int_equal(
      holt__kv_make_table(&kv->writer, name, strstr(name, "/log") || strstr(name, "/hash"), &table), 0);
  int rc = 0;
  for (uint64_t record = records.first; rc == 0 && record < records.end; record += records.step)
    rc = rot_in(&kv->writer, table, strstr(name, "/log") != NULL, record, bit);
  rc = holt__kv_end(&kv->writer, rc);
  holt__kv_disconnect(kv);
  if (!is_open) holt__kv_vfs_free(kv->vfs);
  free(kv);
  return rc;
}

static inline int rot_record(struct holt_sim *sim, struct holt_sim_disk *disk, const char *name,
                             uint64_t record, uint64_t bit) {
  return rot_records(sim, disk, name, (struct rot_range){record, record + 1, 1}, bit);
}

#endif /* HOLT_SPEC_KV_ROT_H */
