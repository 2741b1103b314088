/* main.c - `holt_legacy FOLDER` writes a store of format 1 or 2 to standard output (legacy/change.h).
 *
 * LMDB trusts its pages, and a damaged one can end the process. So a child makes each walk through a table,
 * and what it has found is in shared memory. The walks are those of kv/kv_rebuild.c. */
#include <errno.h>
#include <lmdb.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "journal/legacy/change.h"
#include "journal/legacy/redo.h"

enum { FLUSH_BYTES = 64 * 1024, NAMES_MAX = 4096, NAME_BYTES = 128 };
enum outcome { WHOLE, FAILED = 3, DAMAGED = 4 };

static const struct holt_buf NONE = {(const uint8_t *)"", 0};
static off_t file_bytes;
static struct {
  char names[NAMES_MAX][NAME_BYTES];
  size_t name_count;
  uint64_t end; /* behind the last key of 8 bytes that followed the one before it */
  volatile size_t len;
  uint8_t out[2 * FLUSH_BYTES + HOLT_LEGACY_VALUE_MAX];
} * shared;

/* --- Output --------------------------------------------------------------------------------------- */

static void write_all(struct holt_buf bytes) {
  if (fwrite(bytes.data, 1, bytes.len, stdout) != bytes.len || fflush(stdout) != 0) _exit(FAILED);
}

static void flush(void) {
  write_all(holt_buf(shared->out, shared->len));
  shared->len = 0;
}

static void emit(enum holt_legacy_type type, const char *table, struct holt_buf key, struct holt_buf value) {
  uint8_t *at = shared->out + shared->len;
  *at++ = (uint8_t)type;
  *at++ = (uint8_t)strlen(table);
  at = mempcpy(at, table, strlen(table));
  holt_put_u16(at, (uint16_t)key.len);
  holt_put_u32(at + 2, (uint32_t)value.len);
  at = mempcpy(mempcpy(at + 6, key.data, key.len), value.data, value.len);
  shared->len = (size_t)(at - shared->out);
  if (shared->len >= FLUSH_BYTES) flush();
}

static void lost(void) {
  emit(HOLT_LEGACY_LOST, "", NONE, NONE);
}

static _Noreturn void end(const char *failure) {
  emit(HOLT_LEGACY_END, "", NONE, holt_buf_text(failure));
  flush();
  _exit(*failure == '\0' ? 0 : FAILED);
}

/* --- In a child ----------------------------------------------------------------------------------- */

static void note_name(struct holt_buf name) {
  if (name.len >= NAME_BYTES || shared->name_count == NAMES_MAX) _exit(DAMAGED);
  memcpy(shared->names[shared->name_count++], name.data, name.len);
}

static MDB_cursor *open_table(const char *table, MDB_stat *stat) {
  MDB_env *env;
  MDB_txn *txn = NULL;
  MDB_dbi dbi = 0;
  MDB_cursor *cursor = NULL;
  int rc = mdb_env_create(&env);
  if (rc == 0) rc = mdb_env_set_maxdbs(env, 1);
  if (rc == 0) rc = mdb_env_set_mapsize(env, (size_t)file_bytes);
  if (rc == 0) rc = mdb_env_open(env, "data.mdb", MDB_NOSUBDIR | MDB_NOLOCK | MDB_RDONLY, 0);
  if (rc > 0 || rc == MDB_VERSION_MISMATCH) end(mdb_strerror(rc));
  if (rc == 0) rc = mdb_txn_begin(env, NULL, MDB_RDONLY, &txn);
  if (rc == 0) rc = mdb_dbi_open(txn, table, 0, &dbi);
  if (rc == 0) rc = mdb_stat(txn, dbi, stat);
  if (rc != 0 || mdb_cursor_open(txn, dbi, &cursor) != 0) _exit(DAMAGED);
  return cursor;
}

static enum outcome read_table(const char *table, MDB_cursor_op step, uint64_t from) {
  MDB_stat stat;
  MDB_cursor *cursor = open_table(table, &stat);
  uint8_t wanted[8];
  MDB_val key = {.mv_size = sizeof wanted, .mv_data = wanted}, value;
  uint64_t count = 0, before = 0;
  holt_put_u64(wanted, __builtin_bswap64(from));
  int rc = mdb_cursor_get(cursor, &key, &value, from == 0 ? step : MDB_SET_RANGE);
  if (rc == MDB_NOTFOUND && step == MDB_PREV) rc = mdb_cursor_get(cursor, &key, &value, MDB_LAST);
  for (; rc == 0; rc = mdb_cursor_get(cursor, &key, &value, step)) {
    if (++count > (uint64_t)file_bytes / 8 || key.mv_size == 0 || key.mv_size > HOLT_LEGACY_KEY_MAX ||
        value.mv_size > HOLT_LEGACY_VALUE_MAX)
      return DAMAGED;
    if (table == NULL)
      note_name(holt_buf(key.mv_data, key.mv_size));
    else
      emit(HOLT_LEGACY_PUT, table, holt_buf(key.mv_data, key.mv_size),
           holt_buf(value.mv_data, value.mv_size));
    uint64_t number = key.mv_size == 8 ? __builtin_bswap64(holt_get_u64(key.mv_data)) : 0;
    if (number == before + 1 && number >= shared->end) shared->end = number + 1;
    before = number;
  }
  return rc == MDB_NOTFOUND && (from != 0 || count == stat.ms_entries) ? WHOLE : DAMAGED;
}

/* --- Walks ---------------------------------------------------------------------------------------- */

/* From a number, or with 0 from the table's end; NULL is the table of tables. False: it met damage. */
static bool walk(const char *table, MDB_cursor_op step, uint64_t from) {
  int status;
  pid_t child = fork();
  if (child == 0) {
    if (freopen("/dev/null", "w", stderr) == NULL) end(strerror(errno)); /* LMDB's assertions */
    _exit(read_table(table, step, from));
  }
  if (child < 0 || waitpid(child, &status, 0) < 0) end(strerror(errno));
  if (WIFEXITED(status) && WEXITSTATUS(status) != FAILED) return WEXITSTATUS(status) == WHOLE;
  int number = WIFSIGNALED(status) ? WTERMSIG(status) : 0;
  if (number != SIGSEGV && number != SIGBUS && number != SIGABRT && number != SIGFPE) _exit(FAILED);
  return false;
}

static void copy_table(const char *table) {
  const char *last = table == NULL ? NULL : strrchr(table, '/');
  shared->end = 0;
  if (walk(table, MDB_NEXT, 0)) return;
  lost();
  for (uint64_t skip = 1; last != NULL && strcmp(last, "/log") == 0 && skip < UINT64_C(1) << 40;
       skip += 1 + skip / 8) {
    uint64_t known = shared->end, from = known + skip;
    bool is_at_end = walk(table, MDB_NEXT, from);
    if (shared->end == known) continue;
    walk(table, MDB_PREV, from);
    if (is_at_end) break;
    skip = 0;
  }
  walk(table, MDB_PREV, 0);
}

/* LMDB's pages hold words of the machine that wrote them, so a file of another width would look like damage.
 * The magic number follows a page number of one word and 8 bytes. */
static bool has_other_width(void) {
  enum { MAGIC_AT = sizeof(size_t) + 8, OTHER_MAGIC_AT = (sizeof(size_t) == 8 ? 4 : 8) + 8 };
  const uint32_t magic = 0xBEEFC0DE;
  uint8_t head[20];
  FILE *file = fopen("data.mdb", "rb");
  if (file == NULL) return false;
  bool is_read = fread(head, sizeof head, 1, file) == 1;
  fclose(file);
  return is_read && holt_get_u32(head + MAGIC_AT) != magic && holt_get_u32(head + OTHER_MAGIC_AT) == magic;
}

int main(int argc, char **argv) {
  struct stat file;
  shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  if (argc != 2 || shared == MAP_FAILED) {
    fputs("holt runs this program to convert the journals of an older release\n", stderr);
    return 2;
  }
  prctl(PR_SET_DUMPABLE, 0); /* no core files of children */
  signal(SIGCHLD, SIG_DFL);
  if (chdir(argv[1]) != 0) end(strerror(errno));
  if (has_other_width())
    end(sizeof(size_t) == 8 ? "a 32-bit machine wrote it; start holt on it there once, then copy it"
                            : "a 64-bit machine wrote it; start holt on it there once, then copy it");
  int error = holt_redo_restore();
  if (error != 0 && error != EILSEQ) end(strerror(error));
  file_bytes = stat("data.mdb", &file) == 0 ? file.st_size : 0;
  if (error != 0 || file_bytes == 0) lost();
  if (file_bytes > 0) copy_table(NULL);
  bool is_ours = access("key", F_OK) == 0 || access("redo", F_OK) == 0;
  for (size_t i = 0; i < shared->name_count; i++) is_ours |= strcmp(shared->names[i], ".holt") == 0;
  if (!is_ours && shared->name_count > 0) end("it is a database of another program");
  for (size_t i = 0; i < shared->name_count; i++) {
    if (strchr(shared->names[i], '/') != NULL) emit(HOLT_LEGACY_TABLE, shared->names[i], NONE, NONE);
    copy_table(shared->names[i]);
  }
  flush();
  if (!holt_redo_each(write_all)) lost();
  end("");
}
