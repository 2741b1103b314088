/* kv_sql.c - connections to SQLite: statements, transactions, and what its results mean here. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "journal/kv/kv_impl.h"

enum { BUFFER_KEPT = 64 * 1024 };

/* SQLite reports a quota, or a sync without room, as any other failure. Callers clear errno beforehand. */
static int system_code(void) {
  if (errno == ENOSPC || errno == EDQUOT || errno == EFBIG) return HOLT_ENOSPC;
  if (errno == EMFILE || errno == ENFILE) return HOLT_ENOFILES;
  return errno == EACCES || errno == EROFS ? HOLT_EPERMISSION : HOLT_EIO;
}

int holt__kv_code(struct holt_kv *kv, int result) {
  switch (result) {
  case SQLITE_OK:
  case SQLITE_ROW:
    return 0;
  case SQLITE_DONE:
    return HOLT_ENOTFOUND;
  case SQLITE_FULL:
    return HOLT_ENOSPC;
  case SQLITE_NOMEM:
    return HOLT_ENOMEM;
  case SQLITE_BUSY:
  case SQLITE_PROTOCOL: /* it lost the race for a lock many times */
    return HOLT_ELOCKED;
  case SQLITE_INTERRUPT:
    return HOLT_ECANCELED;
  case SQLITE_PERM:
  case SQLITE_READONLY:
    return HOLT_EPERMISSION;
  case SQLITE_ERROR: /* a table or a column is gone */
  case SQLITE_CONSTRAINT:
  case SQLITE_TOOBIG:
  case SQLITE_CORRUPT:
  case SQLITE_NOTADB:
    holt_kv_suspect(kv);
    return HOLT_ECORRUPT;
  default:
    return system_code();
  }
}

/* --- Statements ----------------------------------------------------------------------------------- */

/* From 3.45 on SQLite reads long values past its cache, and reports a file that is cut short as a failed
 * read. */
static int statement_code(struct holt_kv_txn *txn, int result) {
  bool is_cut = result == SQLITE_IOERR && sqlite3_extended_errcode(txn->db) == SQLITE_IOERR_SHORT_READ;
  return holt__kv_code(txn->kv, is_cut ? SQLITE_CORRUPT : result);
}

int holt__kv_step(struct holt_kv_txn *txn, sqlite3_stmt *statement) {
  errno = 0;
  return statement_code(txn, sqlite3_step(statement));
}

int holt__kv_do(struct holt_kv_txn *txn, sqlite3_stmt *statement) {
  int rc = holt__kv_step(txn, statement);
  sqlite3_reset(statement);
  return rc == HOLT_ENOTFOUND ? 0 : rc;
}

int holt__kv_do_kept(struct holt_kv_txn *txn, sqlite3_stmt **kept, const char *sql) {
  int rc = *kept != NULL ? 0 : holt__kv_code(txn->kv, sqlite3_prepare_v2(txn->db, sql, -1, kept, NULL));
  return rc == 0 ? holt__kv_do(txn, *kept) : rc;
}

static int on_row(void *arg, int count, char **texts, char **names) {
  (void)names;
  if (arg != NULL && count > 0 && texts[0] != NULL) *(int64_t *)arg = strtoll(texts[0], NULL, 10);
  return 0;
}

static int exec(struct holt_kv_txn *txn, int64_t *out, const char *format, va_list values) {
  char *sql = sqlite3_vmprintf(format, values);
  errno = 0;
  int rc = sql == NULL ? HOLT_ENOMEM : statement_code(txn, sqlite3_exec(txn->db, sql, on_row, out, NULL));
  sqlite3_free(sql);
  return rc;
}

int holt__kv_exec(struct holt_kv_txn *txn, const char *format, ...) {
  va_list values;
  va_start(values, format);
  int rc = exec(txn, NULL, format, values);
  va_end(values);
  return rc;
}

int holt__kv_ask(struct holt_kv_txn *txn, int64_t *out, const char *format, ...) {
  va_list values;
  *out = 0;
  va_start(values, format);
  int rc = exec(txn, out, format, values);
  va_end(values);
  return rc;
}

struct holt_buf holt__kv_column(sqlite3_stmt *statement, int column) {
  const void *data = sqlite3_column_blob(statement, column);
  return data == NULL ? holt_buf("", 0) : holt_buf(data, (size_t)sqlite3_column_bytes(statement, column));
}

void holt__kv_walk(struct holt_kv_txn *txn, sqlite3_stmt *statement, const void *walker) {
  sqlite3_reset(txn->walk);
  txn->walk = statement;
  txn->walker = walker;
}

/* --- Transactions --------------------------------------------------------------------------------- */

int holt__kv_begin(struct holt_kv_txn *txn) {
  int rc = holt__kv_do_kept(txn, &txn->begin, txn == &txn->kv->writer ? "BEGIN IMMEDIATE" : "BEGIN");
  txn->is_open = rc == 0;
  return rc;
}

int holt__kv_flush(struct holt_kv_txn *txn) {
  int rc = 0;
  HOLT_LIST_EACH(&txn->used, node, next)
    if (rc == 0) rc = holt__kv_list_flush(HOLT_CONTAINER(node, struct holt__kv_table, node));
  return rc;
}

int holt__kv_commit_nothing(struct holt_kv *kv) {
  int64_t version;
  int rc = holt__kv_ask(&kv->writer, &version, "PRAGMA user_version");
  return rc == 0 ? holt__kv_exec(&kv->writer, "PRAGMA user_version = %d", (int)version) : rc;
}

int holt__kv_end(struct holt_kv_txn *txn, int status) {
  if (status == 0) status = holt__kv_flush(txn);
  holt__kv_walk(txn, NULL, NULL);
  /* After some errors SQLite has rolled back by itself. */
  if (status == 0)
    status = sqlite3_get_autocommit(txn->db) ? HOLT_EIO : holt__kv_do_kept(txn, &txn->commit, "COMMIT");
  if (!sqlite3_get_autocommit(txn->db)) sqlite3_exec(txn->db, "ROLLBACK", NULL, NULL, NULL);
  for (struct holt_list *at; (at = holt_list_shift(&txn->used)) != NULL;) {
    struct holt__kv_table *t = HOLT_CONTAINER(at, struct holt__kv_table, node);
    t->pack.count = 0;
    t->is_dirty = false;
    if (status != 0) t->end = 0;
    if (t->pack.items.cap > BUFFER_KEPT) holt_writer_free(&t->pack.items);
  }
  txn->is_open = false;
  return status;
}

/* --- Connections ---------------------------------------------------------------------------------- */

/* With "./", so that SQLite takes no folder for a URI. */
const char *holt__kv_file(const struct holt_kv *kv, const char *name, char out[PATH_MAX]) {
  snprintf(out, PATH_MAX, "%s%s/%s", kv->path[0] == '/' ? "" : "./", kv->path, name);
  return out;
}

int holt__kv_connect(struct holt_kv *kv, struct holt_kv_txn *txn, const char *file) {
  char path[PATH_MAX];
  txn->kv = kv;
  holt_list_init(&txn->used);
  if (file == NULL && txn == &kv->reader) {
    txn->db = kv->writer.db;
    return 0;
  }
  errno = 0;
  int result = sqlite3_open_v2(file == NULL ? ":memory:" : holt__kv_file(kv, file, path), &txn->db,
                               SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX,
                               kv->vfs == NULL ? holt__kv_writeback_vfs() : kv->vfs->zName);
  if (result != SQLITE_OK) return holt__kv_code(kv, result);
  if (sqlite3_db_readonly(txn->db, "main") == 1) return HOLT_EPERMISSION;
  sqlite3_busy_timeout(txn->db, HOLT__KV_BUSY_MS);
  sqlite3_db_config(txn->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, NULL); /* kv_wal.c does that */
  return holt__kv_exec(txn,
                       "PRAGMA cell_size_check = ON; PRAGMA secure_delete = OFF; PRAGMA temp_store = MEMORY");
}

static void disconnect(struct holt_kv_txn *txn) {
  for (sqlite3_stmt *statement; txn->db != NULL && (statement = sqlite3_next_stmt(txn->db, NULL)) != NULL;)
    sqlite3_finalize(statement);
  sqlite3_close(txn->db);
  for (uint32_t i = 0; i < HOLT_KV_TABLES_MAX; i++) {
    if (txn->tables[i] != NULL) holt_writer_free(&txn->tables[i]->pack.items);
    free(txn->tables[i]);
  }
  memset(txn, 0, sizeof *txn);
}

void holt__kv_disconnect(struct holt_kv *kv) {
  if (kv->reader.db == kv->writer.db) kv->reader.db = NULL;
  disconnect(&kv->scanner);
  disconnect(&kv->reader);
  disconnect(&kv->writer);
  while (kv->table_count > 0) free(kv->tables[--kv->table_count].name);
}
