/* store.c - the store of all journals of a node, and the directory's key.
 *
 * The store is opened with the first journal. Its table "node" and a file beside it hold the secret key. */
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/log.h"
#include "base/mem.h"
#include "env/watchdog.h"
#include "journal/storage/storage.h"

struct holt__journal_store {
  uint32_t names_table;
  bool is_damage_told;
};

void holt__journals_store_init(struct holt_journals *all) {
  all->store = holt_alloc(sizeof *all->store);
}

void holt__journals_store_free(struct holt_journals *all) {
  holt_signer_free(all->directory_key);
  free(all->store);
}

uint32_t holt__journals_names_table(const struct holt_journals *all) {
  return all->store->names_table;
}

struct key_job {
  uint32_t table;
  uint8_t seed[HOLT_KEY_BYTES];
};

static int write_key(void *arg, struct holt_kv_txn *txn) {
  const struct key_job *job = arg;
  return holt_kv_put(txn, job->table, holt_buf_text("secret key"), holt_buf(job->seed, sizeof job->seed));
}

static void draw(struct holt_env *env, uint8_t out[HOLT_KEY_BYTES]) {
  for (size_t i = 0; i < HOLT_KEY_BYTES; i += 8) holt_put_u64(out + i, holt_env_random(env));
}

/* The key lies in the table and, with its checksum, in a file beside the tables, which outlives them. */
static int read_key_file(struct holt_kv *kv, uint8_t seed[HOLT_KEY_BYTES]) {
  struct holt_writer w = {0};
  int rc = holt_kv_kept(kv, &w);
  bool is_good = rc == 0 && w.len == HOLT_KEY_BYTES + 4 &&
                 holt_crc32c(0, w.data, HOLT_KEY_BYTES) == holt_get_u32(w.data + HOLT_KEY_BYTES);
  if (is_good) memcpy(seed, w.data, HOLT_KEY_BYTES);
  if (w.len > 0) memset(w.data, 0, w.len);
  holt_writer_free(&w);
  return is_good ? 0 : HOLT_ENOTFOUND;
}

static int write_key_file(struct holt_kv *kv, const uint8_t seed[HOLT_KEY_BYTES], struct holt_err *err) {
  uint8_t bytes[HOLT_KEY_BYTES + 4];
  memcpy(bytes, seed, HOLT_KEY_BYTES);
  holt_put_u32(bytes + HOLT_KEY_BYTES, holt_crc32c(0, seed, HOLT_KEY_BYTES));
  int rc = holt_kv_keep(kv, holt_buf(bytes, sizeof bytes), err);
  memset(bytes, 0, sizeof bytes);
  return rc == HOLT_EUNSUPPORTED ? 0 : rc;
}

static int stored_key(struct holt_kv *kv, uint32_t table, uint8_t seed[HOLT_KEY_BYTES]) {
  struct holt_kv_txn *txn;
  struct holt_buf found;
  int rc = holt_kv_begin(kv, &txn);
  if (rc != 0) return rc;
  rc = holt_kv_get(txn, table, holt_buf_text("secret key"), &found);
  if (rc == 0 && found.len != HOLT_KEY_BYTES) rc = HOLT_ECORRUPT;
  if (rc == 0) memcpy(seed, found.data, HOLT_KEY_BYTES);
  holt_kv_end(txn);
  return rc;
}

static int load_key(struct holt_journals *all, struct holt_err *err) {
  struct key_job job;
  uint8_t seed[HOLT_KEY_BYTES];
  int rc = holt_kv_table(all->kv, HOLT__KEY_TABLE, &job.table, err);
  if (rc == 0) rc = holt_kv_table(all->kv, "authors", &all->store->names_table, err);
  if (rc != 0) return rc;
  rc = stored_key(all->kv, job.table, job.seed);
  bool has_file = read_key_file(all->kv, seed) == 0,
       is_same = has_file && memcmp(seed, job.seed, sizeof seed) == 0;
  if (has_file && !(rc == 0 && is_same)) {
    memcpy(job.seed, seed, sizeof seed);
    rc = holt_kv_run(all->kv, write_key, &job, err);
  } else if (rc == HOLT_ENOTFOUND) {
    draw(all->env, job.seed);
    rc = holt_kv_run(all->kv, write_key, &job, err);
  } else if (rc != 0) {
    rc = holt_err_set(err, rc,
                      "%s: the key of this directory cannot be read; move the directory away to start over",
                      holt_kv_path(all->kv));
  }
  if (rc == 0 && !has_file && write_key_file(all->kv, job.seed, err) != 0)
    holt_log(HOLT_LOG_WARN, "%s: cannot write a second copy of the journal signing key: %s",
             holt_kv_path(all->kv), err->message);
  if (rc == 0) all->directory_key = holt_signer_new(job.seed);
  memset(&job, 0, sizeof job);
  memset(seed, 0, sizeof seed);
  return rc;
}

/* Tables of log stores, and the key's. The authors' names have no checksum, and are put again. */
static bool is_whole(const char *table, struct holt_buf key, struct holt_buf value) {
  if (strcmp(table, HOLT__KEY_TABLE) != 0) return holt_logstore_is_whole(table, key, value);
  return value.len == HOLT_KEY_BYTES && key.len == 10 && memcmp(key.data, "secret key", 10) == 0;
}

/* This may rebuild or convert the store. */
static int open_kv(struct holt_journals *all, const struct holt_kv_options *options, struct holt_err *err) {
  holt_watchdog_work_begin();
  int rc = holt_kv_open(all->env, options, &all->kv, err);
  holt_watchdog_work_end();
  return rc;
}

int holt__journals_open_store(struct holt_journals *all, struct holt_err *err) {
  if (all->kv != NULL) return 0;
  struct holt_kv_options options = {
      .path = all->directory, .kind = "journal", .version = HOLT_LOGSTORE_VERSION, .is_whole = is_whole};
  int rc = open_kv(all, &options, err);
  if (rc != 0) return rc;
  rc = load_key(all, err);
  if (rc == HOLT_ECORRUPT && holt__journals_close_damaged(all)) {
    rc = open_kv(all, &options, err);
    if (rc == 0) rc = load_key(all, err);
  }
  if (rc == 0 || all->kv == NULL) return rc;
  holt_kv_close(all->kv, NULL, NULL);
  all->kv = NULL;
  return rc;
}

bool holt__journals_close_damaged(struct holt_journals *all) {
  if (all->kv == NULL || !holt_list_is_empty(&all->journals)) return false;
  bool is_damaged = holt_kv_is_damaged(all->kv); /* it is marked now */
  if (!is_damaged || !holt_kv_drop(all->kv)) return false;
  holt_signer_free(all->directory_key);
  holt__stall_stop(all);
  all->directory_key = NULL;
  all->kv = NULL;
  return true;
}

struct names {
  void (*each)(void *arg, const char *name);
  void *arg;
};

/* A journal NAME has a table "NAME/log" (logstore.c). */
static void on_table(void *arg, const char *table) {
  const struct names *names = arg;
  char name[HOLT_LOGSTORE_NAME_MAX + 1];
  size_t len = strlen(table);
  if (len <= 4 || len - 4 >= sizeof name || strcmp(table + len - 4, "/log") != 0) return;
  memcpy(name, table, len - 4);
  name[len - 4] = '\0';
  names->each(names->arg, name);
}

int holt_journals_each(struct holt_journals *all, void (*each)(void *arg, const char *name), void *arg,
                       struct holt_err *err) {
  struct names names = {.each = each, .arg = arg};
  int rc = holt__journals_open_store(all, err);
  if (rc != 0) return rc;
  rc = holt_kv_each_table(all->kv, on_table, &names);
  return rc == 0 ? 0 : holt_err_set(err, rc, "%s: %s", holt_kv_path(all->kv), holt_err_text(rc));
}

struct holt_signer *holt__journals_new_chain(struct holt_journals *all) {
  uint8_t seed[HOLT_KEY_BYTES];
  draw(all->env, seed);
  struct holt_signer *chain = holt_signer_new(seed);
  memset(seed, 0, sizeof seed);
  return chain;
}

void holt__journal_report_bad_pages(struct holt_journal *j) {
  struct holt_err err;
  if (j->all->store->is_damage_told || !holt_kv_is_damaged(j->all->kv)) return;
  j->all->store->is_damage_told = true;
  holt_err_set(&err, HOLT_ECORRUPT,
               "the store in '%s' has damaged pages: start the node again, and it is rebuilt from what can "
               "be read; the rest comes from linked holders",
               holt_kv_path(j->all->kv));
  holt__journal_tell(j, HOLT_JOURNAL_DISK_ERROR, "", 0, &err);
}
