/* kv_schema.c - the tables and views of a store as SQL has them. */
#include <errno.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "journal/kv/kv_impl.h"

static const struct {
  const char *create, *queries[HOLT__KV_QUERIES];
} SQL[2] = {
    {"CREATE TABLE IF NOT EXISTS \"%w\" (key BLOB PRIMARY KEY, value BLOB) WITHOUT ROWID",
     {"SELECT key, value FROM \"%w\" WHERE key >= ? ORDER BY key",
      "SELECT key, value FROM \"%w\" WHERE key <= ? ORDER BY key DESC", "REPLACE INTO \"%w\" VALUES (?, ?)",
      "DELETE FROM \"%w\" WHERE key = ?"}},
    {"CREATE TABLE IF NOT EXISTS \"%w\" (position INTEGER PRIMARY KEY, starts TEXT, items BLOB)",
     {"SELECT position, starts, items FROM \"%w\" WHERE position >= ? ORDER BY position",
      "SELECT position, starts, items FROM \"%w\" WHERE position <= ? ORDER BY position DESC",
      "REPLACE INTO \"%w\" VALUES (?, ?, ?)", "DELETE FROM \"%w\" WHERE position = ?"}},
};

/* --- Names ---------------------------------------------------------------------------------------- */

const char *holt_kv_sql_name(const char *name, char out[HOLT_KV_SQL_NAME]) {
  char *to = out;
  HOLT_ASSERT(strlen(name) <= HOLT__KV_NAME_MAX);
  if (strncmp(name, "sqlite_", 7) == 0) *to++ = '^';
  for (; *name != '\0'; *to++ = *name++)
    if (*name == '^' || (*name >= 'A' && *name <= 'Z')) *to++ = '^';
  *to = '\0';
  return out;
}

static const char *plain_name(struct holt_buf sql, char out[HOLT__KV_NAME_MAX + 1]) {
  size_t len = 0;
  for (size_t i = 0; i < sql.len && len < HOLT__KV_NAME_MAX; i++) {
    if (sql.data[i] == '^' && i + 1 < sql.len) i++;
    out[len++] = (char)sql.data[i];
  }
  out[len] = '\0';
  return out;
}

int holt__kv_tables(struct holt_kv_txn *txn, int (*each)(void *arg, const char *name, bool is_list),
                    void *arg) {
  static const char sql[] = "SELECT name, sql GLOB '*items BLOB)' FROM sqlite_schema "
                            "WHERE type = 'table' AND name != 'store' AND name NOT GLOB 'sqlite_*' "
                            "AND name NOT GLOB '*/keys'";
  char name[HOLT__KV_NAME_MAX + 1];
  sqlite3_stmt *rows;
  int rc = holt__kv_code(txn->kv, sqlite3_prepare_v2(txn->db, sql, -1, &rows, NULL));
  while (rc == 0 && (rc = holt__kv_step(txn, rows)) == 0)
    rc = each(arg, plain_name(holt__kv_column(rows, 0), name), sqlite3_column_int(rows, 1) != 0);
  sqlite3_finalize(rows);
  return rc == HOLT_ENOTFOUND ? 0 : rc;
}

static int note_name(void *arg, const char *name, bool is_list) {
  (void)is_list;
  strcpy((char *)holt_writer_grow(arg, HOLT__KV_NAME_MAX + 1), name); /* NOLINT: plain_name bounds it */
  return 0;
}

static int by_name(const void *a, const void *b) {
  return strcmp(a, b);
}

int holt_kv_each_table(struct holt_kv *kv, void (*each)(void *arg, const char *name), void *arg) {
  const size_t size = HOLT__KV_NAME_MAX + 1;
  struct holt_writer names = {0};
  int rc = holt__kv_tables(&kv->reader, note_name, &names);
  if (names.len > 0) qsort(names.data, names.len / size, size, by_name);
  for (size_t at = 0; rc == 0 && at < names.len; at += size) each(arg, (const char *)names.data + at);
  holt_writer_free(&names);
  return rc;
}

/* --- Making --------------------------------------------------------------------------------------- */

static int number_of(struct holt_kv *kv, const char *name, bool is_list, uint32_t *table) {
  for (*table = 0; *table < kv->table_count; ++*table)
    if (strcmp(kv->tables[*table].name, name) == 0) return 0;
  if (kv->table_count == HOLT_KV_TABLES_MAX) return HOLT_EFULL;
  kv->tables[kv->table_count].name = holt_strdup(name);
  kv->tables[kv->table_count++].is_list = is_list;
  return 0;
}

int holt__kv_make_table(struct holt_kv_txn *txn, const char *name, bool is_list, uint32_t *table) {
  char sql_name[HOLT_KV_SQL_NAME];
  int rc = number_of(txn->kv, name, is_list, table);
  return rc == 0 ? holt__kv_exec(txn, SQL[is_list].create, holt_kv_sql_name(name, sql_name)) : rc;
}

static int close_first(struct holt_kv_txn *txn) {
  struct holt__kv_table *t = txn->tables[0];
  if (t == NULL) return 0;
  int rc = holt__kv_list_flush(t);
  holt__kv_walk(txn, NULL, NULL);
  for (int i = 0; i < HOLT__KV_QUERIES; i++) sqlite3_finalize(t->queries[i]);
  holt_list_remove(&t->node);
  holt_writer_free(&t->pack.items);
  free(t);
  txn->tables[0] = NULL;
  return rc;
}

int holt__kv_next_table(struct holt_kv *kv, const char *name, bool is_list, uint32_t *table) {
  HOLT_ASSERT(kv->table_count <= 1);
  close_first(&kv->reader);
  int rc = close_first(&kv->writer);
  if (kv->table_count == 1) free(kv->tables[--kv->table_count].name);
  return rc == 0 ? holt__kv_make_table(&kv->writer, name, is_list, table) : rc;
}

struct wanted {
  const struct holt_kv_table_spec *specs;
  size_t count;
};

static int write_tables(void *arg, struct holt_kv_txn *txn) {
  const struct wanted *wanted = arg;
  int rc = 0;
  for (size_t i = 0; i < wanted->count && rc == 0; i++)
    rc = holt__kv_make_table(txn, wanted->specs[i].name, wanted->specs[i].is_list, wanted->specs[i].table);
  return rc;
}

int holt_kv_tables(struct holt_kv *kv, const struct holt_kv_table_spec *specs, size_t count,
                   struct holt_err *err) {
  char sql_name[HOLT_KV_SQL_NAME];
  int64_t are_there = 1;
  for (size_t i = 0; i < count; i++) {
    int rc = number_of(kv, specs[i].name, specs[i].is_list, specs[i].table);
    if (rc != 0)
      return holt_err_set(err, rc, "the store in '%s' has %d tables open, which is the limit", kv->path,
                          HOLT_KV_TABLES_MAX);
    if (!are_there) continue;
    rc = holt__kv_ask(&kv->reader, &are_there, "SELECT 1 FROM sqlite_schema WHERE name = %Q",
                      holt_kv_sql_name(specs[i].name, sql_name));
    if (rc != 0)
      return holt_err_set(err, rc, "cannot read the store in '%s': %s", kv->path, holt_err_text(rc));
  }
  return are_there ? 0 : holt_kv_run(kv, write_tables, &(struct wanted){specs, count}, err);
}

int holt_kv_table(struct holt_kv *kv, const char *name, uint32_t *table, struct holt_err *err) {
  return holt_kv_tables(kv, &(struct holt_kv_table_spec){name, false, table}, 1, err);
}

int holt_kv_list(struct holt_kv *kv, const char *name, uint32_t *table, struct holt_err *err) {
  return holt_kv_tables(kv, &(struct holt_kv_table_spec){name, true, table}, 1, err);
}

int holt_kv_number_table(struct holt_kv *kv, const struct holt_kv_table_spec *spec) {
  return number_of(kv, spec->name, spec->is_list, spec->table);
}

int holt_kv_find_table(struct holt_kv_txn *txn, const char *name) {
  char sql_name[HOLT_KV_SQL_NAME];
  int64_t is_there;
  int rc = holt__kv_ask(txn, &is_there, "SELECT 1 FROM sqlite_schema WHERE name = %Q",
                        holt_kv_sql_name(name, sql_name));
  return rc == 0 && !is_there ? HOLT_ENOTFOUND : rc;
}

int holt_kv_create_table(struct holt_kv_txn *txn, uint32_t table) {
  char sql_name[HOLT_KV_SQL_NAME];
  const char *name = txn->kv->tables[table].name;
  int rc = holt_kv_find_table(txn, name);
  if (rc != HOLT_ENOTFOUND) return rc == 0 ? HOLT_EEXISTS : rc;
  return holt__kv_exec(txn, SQL[txn->kv->tables[table].is_list].create, holt_kv_sql_name(name, sql_name));
}

int holt_kv_put_view(struct holt_kv_txn *txn, const char *name, const char *query) {
  return holt__kv_exec(txn, "DROP VIEW IF EXISTS %s; CREATE VIEW %s AS %s", name, name, query);
}

bool holt_kv_has_view(struct holt_kv *kv, const char *name, const char *query) {
  int64_t is_there;
  holt__kv_ask(&kv->reader, &is_there, "SELECT 1 FROM sqlite_schema WHERE sql = 'CREATE VIEW %s AS %q'", name,
               query);
  return is_there != 0;
}

struct view {
  const char *name, *query;
};

static int write_view(void *arg, struct holt_kv_txn *txn) {
  const struct view *view = arg;
  return holt_kv_put_view(txn, view->name, view->query);
}

int holt_kv_view(struct holt_kv *kv, const char *name, const char *query, struct holt_err *err) {
  if (holt_kv_has_view(kv, name, query)) return 0;
  return holt_kv_run(kv, write_view, &(struct view){name, query}, err);
}

/* --- Using ---------------------------------------------------------------------------------------- */

struct holt__kv_table *holt__kv_use(struct holt_kv_txn *txn, uint32_t table) {
  struct holt__kv_table *t = txn->tables[table];
  if (t == NULL) {
    t = txn->tables[table] = holt_alloc(sizeof *t);
    t->txn = txn;
    t->name = txn->kv->tables[table].name;
    t->is_list = txn->kv->tables[table].is_list;
    holt_list_init(&t->node);
  }
  if (holt_list_is_empty(&t->node)) holt_list_push(&txn->used, &t->node);
  return t;
}

int holt__kv_query(struct holt__kv_table *t, enum holt__kv_query which, sqlite3_stmt **out) {
  char sql_name[HOLT_KV_SQL_NAME], sql[2 * HOLT_KV_SQL_NAME];
  int result = SQLITE_OK;
  /* An error that the caller passed over has ended the transaction: this change would be committed alone. */
  if (which >= HOLT__KV_PUT && sqlite3_get_autocommit(t->txn->db)) return HOLT_EIO;
  if (t->queries[which] == NULL) {
    sqlite3_snprintf(sizeof sql, sql, SQL[t->is_list].queries[which], holt_kv_sql_name(t->name, sql_name));
    errno = 0;
    result = sqlite3_prepare_v3(t->txn->db, sql, -1, SQLITE_PREPARE_PERSISTENT, &t->queries[which], NULL);
  }
  *out = t->queries[which];
  holt__kv_walk(t->txn, *out, NULL);
  return holt__kv_code(t->txn->kv, result);
}
