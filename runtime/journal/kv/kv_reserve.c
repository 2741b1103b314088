/* kv_reserve.c - room on the disk that lets a store delete when the disk is full.
 *
 * The reserve is the write-ahead log itself. After a checkpoint the log starts over in the blocks that it
 * has, which no other file can take meanwhile. That needs a checkpoint that cannot fail for lack of room:
 *
 * - Before a commit, the database gets the blocks for its new pages. Without them the commit is refused.
 * - A deletion may take new pages before it frees any. So the database keeps spare pages, which a job that
 * adds data must leave.
 * - A job meets a full disk: the log is copied into the database, and shrinks to the size of the reserve. The
 *   store is short of room from then on, and its owner deletes in steps that fit into the log.
 * - Deleted pages stay in the database. If the store is short and what is left fits into the log, it is
 *   compacted there, so that other files get the room.
 * - An emptied log gets its blocks back at once, so the reserve also lasts while the store is closed. The log
 *   of a small database gets them with the next job, and so does a log that has found no room before.
 *
 * The reserve grows with the database, so a tiny disk loses little to it. A copy-on-write file system needs
 * new blocks for every write, and keeps no reserve. */
#include "base/log.h"
#include "journal/kv/kv_impl.h"

enum {
  RESERVE_LEAST = 96 << 10, /* Enough to delete one value. */
  RESERVE_MOST = 2 << 20,   /* The size of the log between two checkpoints. */
  SMALL_BYTES =
      256 << 10, /* A smaller database is not worth a compaction, or a reserve while it is closed. */
  SPARE_LEAST = 24 << 10,
  SPARE_MOST = 64 << 10,
  AHEAD_MOST = 256 << 10
};

static int64_t bytes_of(struct holt_kv *kv, const char *pragma) {
  int64_t pages;
  holt__kv_ask(&kv->writer, &pages, "PRAGMA %s", pragma);
  return pages * HOLT__KV_PAGE;
}

static int64_t reserve_for(int64_t database_bytes) {
  int64_t bytes = database_bytes / 4;
  if (bytes < RESERVE_LEAST) return RESERVE_LEAST;
  return bytes < RESERVE_MOST ? bytes : RESERVE_MOST;
}

/* `which` is SQLITE_FCNTL_FILE_POINTER for the database, and SQLITE_FCNTL_JOURNAL_POINTER for the log. */
static sqlite3_file *file_of(struct holt_kv *kv, int which) {
  sqlite3_file *file = NULL;
  sqlite3_file_control(kv->writer.db, "main", which, &file);
  return file == NULL || file->pMethods == NULL ? NULL : file;
}

static int allocate(struct holt_kv *kv, int which, sqlite3_int64 bytes) {
  sqlite3_file *file = file_of(kv, which);
  int result = file == NULL ? SQLITE_OK : file->pMethods->xFileControl(file, HOLT__KV_ALLOCATE, &bytes);
  return holt__kv_code(kv, result);
}

static void note_shortage(struct holt_kv *kv) {
  kv->short_at_bytes = bytes_of(kv, "page_count");
  atomic_store(&kv->short_reserve_bytes, (size_t)reserve_for(kv->short_at_bytes));
}

size_t holt_kv_shortage(const struct holt_kv *kv) {
  return atomic_load(&kv->short_reserve_bytes);
}

static void warn_of_no_reserve(struct holt_kv *kv) {
  if (kv->has_warned_of_reserve) return;
  kv->has_warned_of_reserve = true;
  holt_log(HOLT_LOG_WARN,
           "the disk of '%s' is full and the store has no reserve yet, so it may be unable to drop entries: "
           "free 4 MiB once, and delete none of its files",
           kv->path);
}

/* A job may fit without the reserve, so a failure only warns. */
static void reserve_log(struct holt_kv *kv) {
  if (kv->has_log_reserve) return;
  kv->has_log_reserve = allocate(kv, SQLITE_FCNTL_JOURNAL_POINTER, RESERVE_LEAST) != HOLT_ENOSPC;
  if (!kv->has_log_reserve) warn_of_no_reserve(kv);
}

void holt__kv_reserve_keep(struct holt_kv *kv) {
  int64_t bytes = bytes_of(kv, "page_count");
  kv->has_log_reserve = false;
  if (bytes >= SMALL_BYTES) (void)allocate(kv, SQLITE_FCNTL_JOURNAL_POINTER, reserve_for(bytes));
}

void holt__kv_reserve_open(struct holt_kv *kv, bool is_log_stuck) {
  holt__kv_reserve_keep(kv);
  if (bytes_of(kv, "page_count") < SMALL_BYTES || holt_kv_has_room(kv, RESERVE_LEAST)) return;
  note_shortage(kv);
  if (is_log_stuck) warn_of_no_reserve(kv);
  reserve_log(kv);
}

/* The size that a database of `bytes` needs with its spare pages. Its free pages count among them. */
static int64_t with_spare(struct holt_kv *kv, int64_t bytes) {
  int64_t unused = bytes_of(kv, "freelist_count");
  int64_t spare = bytes / 16 < SPARE_MOST ? bytes / 16 : SPARE_MOST;
  if (spare < SPARE_LEAST) spare = SPARE_LEAST;
  return unused >= spare ? bytes : bytes - unused + spare;
}

void holt__kv_reserve_spare(struct holt_kv *kv) {
  int64_t wanted = with_spare(kv, bytes_of(kv, "page_count"));
  kv->lacks_spare = allocate(kv, SQLITE_FCNTL_FILE_POINTER, wanted) == HOLT_ENOSPC;
  if (kv->has_log_reserve && !kv->lacks_spare) kv->has_warned_of_reserve = false;
}

int holt__kv_reserve_pages(struct holt_kv *kv, bool is_growing) {
  if (kv->dir == NULL) return 0;
  reserve_log(kv);
  int64_t bytes = bytes_of(kv, "page_count");
  kv->counted_pages = (uint64_t)bytes / HOLT__KV_PAGE;
  if (bytes + SPARE_MOST <= kv->allocated_bytes) return 0;
  int64_t wanted = is_growing ? with_spare(kv, bytes) : bytes;
  if (wanted <= kv->allocated_bytes) return 0;
  if (holt_kv_shortage(kv) == 0) wanted += bytes / 8 < AHEAD_MOST ? bytes / 8 : AHEAD_MOST;
  int rc = allocate(kv, SQLITE_FCNTL_FILE_POINTER, wanted);
  if (rc == HOLT_ENOSPC && !is_growing && kv->lacks_spare) warn_of_no_reserve(kv);
  if (rc != 0) return rc;
  if (is_growing) kv->lacks_spare = false;
  kv->allocated_bytes = wanted;
  if (bytes > kv->short_at_bytes + RESERVE_MOST) atomic_store(&kv->short_reserve_bytes, 0);
  return 0;
}

int holt__kv_reserve_recycle(struct holt_kv *kv) {
  sqlite3_int64 log_bytes = 0;
  sqlite3_file *log = file_of(kv, SQLITE_FCNTL_JOURNAL_POINTER);
  note_shortage(kv);
  int rc = holt__kv_checkpoint(kv, SQLITE_CHECKPOINT_RESTART);
  if (rc != 0 || log == NULL) return rc;
  log->pMethods->xFileSize(log, &log_bytes);
  if (log_bytes <= (sqlite3_int64)holt_kv_shortage(kv)) return 0;
  /* SQLite shortens the log with the first commit after it has started over. */
  holt__kv_exec(&kv->writer, "PRAGMA journal_size_limit = %d", (int)holt_kv_shortage(kv));
  rc = holt__kv_commit_nothing(kv);
  holt__kv_exec(&kv->writer, "PRAGMA journal_size_limit = %d", HOLT__KV_WAL_BYTES_KEPT);
  return rc;
}

bool holt__kv_reserve_is_used_up(const struct holt_kv *kv) {
  size_t reserve = holt_kv_shortage(kv);
  return reserve > 0 && (size_t)kv->wal_pages * HOLT__KV_PAGE >= reserve / 2;
}

bool holt__kv_reserve_can_compact(struct holt_kv *kv) {
  int64_t reserve = (int64_t)holt_kv_shortage(kv);
  if (reserve == 0) return false;
  int64_t unused = bytes_of(kv, "freelist_count");
  int64_t used = bytes_of(kv, "page_count") - unused;
  return unused >= SMALL_BYTES && used <= reserve / 2;
}

/* VACUUM makes its copy in memory, and writes it to the log. */
int holt__kv_reserve_compact(struct holt_kv *kv) {
  int rc = holt__kv_checkpoint(kv, SQLITE_CHECKPOINT_RESTART);
  if (rc == 0) rc = holt__kv_exec(&kv->writer, "VACUUM");
  if (rc == 0) rc = holt__kv_checkpoint(kv, SQLITE_CHECKPOINT_RESTART);
  if (rc == 0) atomic_store(&kv->short_reserve_bytes, 0);
  return rc;
}
