/* kv_dump.c - the rows of a store, read in pieces from one transaction on a connection of their own.
 *
 * - Each piece is one read of the store (kv_read.c), so it runs on a worker, beside the jobs that write.
 * - The transaction keeps the write-ahead log from starting over. If the disk is full and the log uses up the
 *   reserve, the dump is given up, so that the store can write again.
 * - The files were deleted: only the open connections still reach them, so the dump reads a temporary copy.
 * - The store closes: the dump fails.
 *
 * A record is its length (u32), a byte for its type, and its content: the layout's version (u32); a statement
 * of the schema; the name of the table whose rows follow; a row. Each value of a row is SQLite's byte for its
 * type, then 8 bytes for a number, or length (u32) and bytes. */
#include "journal/kv/kv_dump.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "journal/kv/kv_impl.h"

#define OURS "substr(name, 1, 7) != 'sqlite_'"

enum { PIECE_BYTES = 192 << 10 };

struct holt_kv_dump {
  struct holt_kv *kv;    /* NULL once the dump has failed. */
  struct holt_list node; /* In kv->dumps. */
  holt_kv_dump_cb cb;    /* NULL: the owner has freed it during a read. */
  void *arg;
  struct holt_err failure;
  struct holt_kv_read read;
  bool is_reading;
  /* The rest is the worker's during a read. */
  struct holt_kv_txn txn;
  sqlite3_stmt *tables, *rows;
  bool has_ended;
  struct holt_writer piece;
};

/* --- On the worker -------------------------------------------------------------------------------- */

static size_t begin_record(struct holt_writer *out, uint8_t type) {
  size_t at = out->len;
  holt_write_u32(out, 0);
  holt_write_u8(out, type);
  return at;
}

static void end_record(struct holt_writer *out, size_t at) {
  holt_put_u32(out->data + at, (uint32_t)(out->len - at - 4));
}

static void write_text(struct holt_writer *out, uint8_t type, struct holt_buf text) {
  size_t at = begin_record(out, type);
  holt_write_bytes(out, text.data, text.len);
  end_record(out, at);
}

static void write_value(struct holt_writer *out, sqlite3_stmt *row, int column) {
  int type = sqlite3_column_type(row, column);
  holt_write_u8(out, (uint8_t)type);
  if (type == SQLITE_INTEGER) {
    holt_write_u64(out, (uint64_t)sqlite3_column_int64(row, column));
  } else if (type == SQLITE_FLOAT) {
    double number = sqlite3_column_double(row, column);
    uint64_t bits;
    memcpy(&bits, &number, sizeof bits);
    holt_write_u64(out, bits);
  } else if (type != SQLITE_NULL) {
    holt_write_sized(out, holt__kv_column(row, column));
  }
}

static int prepare(struct holt_kv_dump *d, const char *sql, sqlite3_stmt **out) {
  return holt__kv_code(d->txn.kv, sqlite3_prepare_v2(d->txn.db, sql, -1, out, NULL));
}

static int write_schema(struct holt_kv_dump *d) {
  sqlite3_stmt *schema;
  int rc =
      prepare(d, "SELECT sql FROM sqlite_schema WHERE " OURS " AND (rootpage > 0 OR type = 'view')", &schema);
  while (rc == 0 && (rc = holt__kv_step(&d->txn, schema)) == 0)
    write_text(&d->piece, HOLT__KV_DUMP_SCHEMA, holt__kv_column(schema, 0));
  sqlite3_finalize(schema);
  return rc == HOLT_ENOTFOUND ? 0 : rc;
}

/* SQLite keeps a database without a name in a temporary file, which it deletes at the close. */
static int connect_to_copy(struct holt_kv_dump *d, struct holt_kv_txn *source) {
  int result = sqlite3_open_v2("", &d->txn.db, SQLITE_OPEN_READWRITE | SQLITE_OPEN_NOMUTEX, NULL);
  if (result != SQLITE_OK) return holt__kv_code(source->kv, result);
  sqlite3_backup *backup = sqlite3_backup_init(d->txn.db, "main", source->db, "main");
  if (backup == NULL) return HOLT_ENOMEM;
  result = sqlite3_backup_step(backup, -1);
  sqlite3_backup_finish(backup);
  return result == SQLITE_DONE ? 0 : holt__kv_code(source->kv, result);
}

static int connect_dump(struct holt_kv_dump *d, struct holt_kv_txn *reader) {
  if (holt__kv_lacks_files(d->txn.kv)) return connect_to_copy(d, reader);
  return holt__kv_connect(d->txn.kv, &d->txn, HOLT__KV_FILE);
}

static int begin(struct holt_kv_dump *d, struct holt_kv_txn *reader) {
  int64_t version = 0;
  int rc = connect_dump(d, reader);
  if (rc == 0) rc = holt__kv_exec(&d->txn, "BEGIN");
  if (rc == 0) rc = holt__kv_ask(&d->txn, &version, "PRAGMA user_version");
  size_t at = begin_record(&d->piece, HOLT__KV_DUMP_VERSION);
  holt_write_u32(&d->piece, (uint32_t)version);
  end_record(&d->piece, at);
  if (rc == 0) rc = write_schema(d);
  if (rc != 0) return rc;
  return prepare(d, "SELECT name FROM sqlite_schema WHERE " OURS " AND rootpage > 0 AND type = 'table'",
                 &d->tables);
}

static int next_table(struct holt_kv_dump *d) {
  int rc = holt__kv_step(&d->txn, d->tables);
  d->has_ended = rc == HOLT_ENOTFOUND;
  if (rc != 0) return d->has_ended ? 0 : rc;
  write_text(&d->piece, HOLT__KV_DUMP_TABLE, holt__kv_column(d->tables, 0));
  char *sql = sqlite3_mprintf("SELECT * FROM \"%w\"", sqlite3_column_text(d->tables, 0));
  rc = sql == NULL ? HOLT_ENOMEM : prepare(d, sql, &d->rows);
  sqlite3_free(sql);
  return rc;
}

static int next_row(struct holt_kv_dump *d) {
  int rc = holt__kv_step(&d->txn, d->rows);
  if (rc != 0) {
    sqlite3_finalize(d->rows);
    d->rows = NULL;
    return rc == HOLT_ENOTFOUND ? 0 : rc;
  }
  size_t at = begin_record(&d->piece, HOLT__KV_DUMP_ROW);
  for (int column = 0; column < sqlite3_column_count(d->rows); column++)
    write_value(&d->piece, d->rows, column);
  end_record(&d->piece, at);
  return 0;
}

static int read_piece(void *arg, struct holt_kv_txn *reader) {
  struct holt_kv_dump *d = arg;
  d->piece.len = 0;
  int rc = d->txn.db == NULL && !d->has_ended ? begin(d, reader) : 0;
  while (rc == 0 && !d->has_ended && d->piece.len < PIECE_BYTES)
    rc = d->rows == NULL ? next_table(d) : next_row(d);
  return rc;
}

/* --- On the loop ---------------------------------------------------------------------------------- */

static void disconnect(struct holt_kv_dump *d) {
  sqlite3_finalize(d->rows);
  sqlite3_finalize(d->tables);
  sqlite3_close(d->txn.db);
  d->rows = d->tables = NULL;
  d->txn.db = NULL;
}

static void fail(struct holt_kv_dump *d, int code) {
  const char *why = holt_err_text(code);
  if (d->kv == NULL) return;
  if (code == HOLT_ENOSPC) why = "its disk is full, and the copy kept it from writing";
  if (code == HOLT_ECORRUPT) why = "it has damaged pages; start the node again, and it is rebuilt";
  holt_err_set(&d->failure, code, "cannot copy the store in '%s': %s", d->kv->path, why);
  holt_list_remove(&d->node);
  d->kv = NULL;
  if (!d->is_reading) disconnect(d);
}

void holt__kv_fail_dumps(struct holt_kv *kv, int code) {
  HOLT_LIST_EACH(&kv->dumps, at, next) fail(HOLT_CONTAINER(at, struct holt_kv_dump, node), code);
}

static void on_read(void *arg, int status) {
  struct holt_kv_dump *d = arg;
  d->is_reading = false;
  if (status != 0) fail(d, status);
  if (d->kv == NULL || d->has_ended) disconnect(d);
  if (d->cb == NULL)
    holt_kv_dump_free(d);
  else
    d->cb(d->arg, holt_buf(d->piece.data, d->piece.len), &d->failure);
}

struct holt_kv_dump *holt_kv_dump_new(struct holt_kv *kv, holt_kv_dump_cb cb, void *arg) {
  HOLT_ASSERT(kv->dir != NULL);
  struct holt_kv_dump *d = holt_alloc(sizeof *d);
  d->kv = d->txn.kv = kv;
  d->cb = cb;
  d->arg = arg;
  holt_list_init(&d->node);
  holt_list_push(&kv->dumps, &d->node);
  return d;
}

int holt_kv_dump_read(struct holt_kv_dump *d, struct holt_err *err) {
  HOLT_ASSERT(!d->is_reading);
  *err = d->failure;
  if (d->kv == NULL) return err->code;
  d->is_reading = true;
  d->read = (struct holt_kv_read){.run = read_piece, .done = on_read, .arg = d};
  holt_kv_read(d->kv, &d->read);
  return 0;
}

void holt_kv_dump_free(struct holt_kv_dump *d) {
  d->cb = NULL;
  if (d->is_reading) return;
  holt_list_remove(&d->node);
  disconnect(d);
  holt_writer_free(&d->piece);
  free(d);
}
