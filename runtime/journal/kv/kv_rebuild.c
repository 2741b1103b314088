/* kv_rebuild.c - what can be read of a damaged database goes into a new one.
 *
 * A table is read forward to the first damage and backward to the last. In a list, growing steps look for a
 * way in behind each damage. Only what the owner takes for whole goes over: a damaged page may look like a
 * good one. */
#include <inttypes.h>

#include "base/log.h"
#include "journal/kv/kv_impl.h"

struct rebuild {
  struct holt_kv *kv;
  const struct holt_kv_options *options;
  struct holt__kv_table *from;
  uint32_t table;
  int64_t end;      /* behind the highest number that went over */
  int64_t rows_max; /* of one walk: damaged pages may lead in circles */
  uint64_t kept;
};

static int take(struct rebuild *r, struct holt_buf key, struct holt_buf value, int64_t number) {
  if (key.len == 0 || key.len > HOLT_KV_KEY_MAX || value.len > HOLT_KV_VALUE_MAX ||
      !r->options->is_whole(r->from->name, key, value))
    return 0;
  if (number >= r->end) r->end = number + 1;
  r->kept++;
  return holt_kv_put(&r->kv->writer, r->table, key, value);
}

static int take_row(struct rebuild *r, sqlite3_stmt *row) {
  struct holt__kv_pack *pack = &r->from->pack;
  uint8_t key[8];
  int rc = 0;
  if (!r->from->is_list) return take(r, holt__kv_column(row, 0), holt__kv_column(row, 1), 0);
  if (holt__kv_pack_read(pack, row) != 0) return 0;
  for (int64_t n = pack->first; n < pack->first + pack->count && rc == 0; n++)
    rc = take(r, holt__kv_list_key(key, n), holt__kv_item(pack, n), n);
  return rc;
}

/* From `number` in a list, else from the table's end. 0: it came to the other end; HOLT_ECORRUPT: to damage.
 */
static int walk(struct rebuild *r, enum holt__kv_query direction, int64_t number) {
  uint8_t highest[HOLT_KV_KEY_MAX];
  sqlite3_stmt *rows;
  int rc = holt__kv_query(r->from, direction, &rows);
  if (rc != 0) return rc;
  if (r->from->is_list || direction == HOLT__KV_FORWARD)
    sqlite3_bind_int64(rows, 1, number); /* numbers come before all keys */
  else
    sqlite3_bind_blob(rows, 1, memset(highest, 0xff, sizeof highest), sizeof highest, SQLITE_TRANSIENT);
  for (int64_t left = r->rows_max; rc == 0 && (rc = holt__kv_step(r->from->txn, rows)) == 0; left--)
    rc = left > 0 ? take_row(r, rows) : HOLT_ECORRUPT;
  return rc == HOLT_ENOTFOUND ? 0 : rc;
}

static int walk_behind_damage(struct rebuild *r) {
  for (int64_t skip = 1; skip < (INT64_MAX - r->end) / 2; skip += 1 + skip / 8) {
    int64_t end = r->end, from = end + skip;
    int rc = walk(r, HOLT__KV_FORWARD, from);
    if (rc == HOLT_ECORRUPT && r->end == end) continue;
    int back = rc == 0 || rc == HOLT_ECORRUPT ? walk(r, HOLT__KV_BACKWARD, from - 1) : rc;
    if (rc == 0 || (back != 0 && back != HOLT_ECORRUPT)) return back;
    skip = 0;
  }
  return 0;
}

static int copy_table(void *arg, const char *name, bool is_list) {
  struct rebuild *r = arg;
  int rc = holt__kv_next_table(r->kv, name, is_list, &r->table);
  if (rc != 0) return rc;
  r->from = holt__kv_use(&r->kv->reader, r->table);
  r->end = 0;
  rc = walk(r, HOLT__KV_FORWARD, 0);
  if (rc == HOLT_ECORRUPT) rc = is_list ? walk_behind_damage(r) : walk(r, HOLT__KV_BACKWARD, 0);
  return rc == HOLT_ECORRUPT ? 0 : rc;
}

int holt__kv_rebuild(struct holt_kv *kv, const struct holt_kv_options *options, struct holt_err *err) {
  int64_t size = holt__kv_size_of(kv, HOLT__KV_FILE);
  struct rebuild r = {
      .kv = kv, .options = options, .rows_max = size / 8 + holt__kv_size_of(kv, HOLT__KV_FILE "-wal") / 8};
  (void)err;
  kv->rebuilds = (uint32_t)holt_env_random(kv->env) | 1; /* the last value may be what is damaged */
  int rc = size <= 0 ? HOLT_ECORRUPT : holt__kv_connect(kv, &kv->reader, HOLT__KV_FILE);
  /* With this SQLite reads a file that is cut short, and as much of its schema as makes sense. */
  if (rc == 0) rc = holt__kv_exec(&kv->reader, "PRAGMA writable_schema = ON");
  if (rc == 0) rc = holt__kv_tables(&kv->reader, copy_table, &r);
  if (rc != 0 && rc != HOLT_ECORRUPT) return rc;
  holt_log(HOLT_LOG_WARN,
           "the store in '%s' is damaged, and was rebuilt from %" PRIu64 " records that could be read",
           kv->path, r.kept);
  return 0;
}
