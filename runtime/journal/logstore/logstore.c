/* logstore.c - appending to the log, and opening it.
 *
 * - holt_logstore_begin copies the state; appending and dropping change the copy and put keys and values.
 * - holt_logstore_end puts the copy into the table, and does its slice of the hash index.
 * - holt_logstore_settle, the transaction being durable: the copy becomes the state, hashes go into memory.
 * - The transaction failed: the copy is forgotten, and with it all that was put. */
#include "journal/logstore/logstore.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "journal/logstore/logstore_impl.h"

enum { MARK_ENTRIES = 4096, MARK_BYTES = 1 << 20, MARK_MS = 10000 };
enum { STATE_BYTES_WITHOUT_KEYS = 77, STATE_BYTES_BEFORE = 69 };

/* --- Appending ------------------------------------------------------------------------------------------ */

static int put_mark(struct holt_logstore *ls, uint64_t time_ms) {
  struct holt_logstore_state *d = &ls->draft;
  uint8_t key[9];
  uint64_t passed = time_ms > d->time_ms ? time_ms - d->time_ms : d->time_ms - time_ms;
  bool is_due = d->mark == 0 || d->next - d->mark >= MARK_ENTRIES || d->bytes - d->mark_bytes >= MARK_BYTES ||
                passed >= ls->mark_ms;
  if (!is_due) return 0;
  d->time_ms = time_ms;
  d->mark = d->next;
  d->mark_bytes = d->bytes;
  ls->buffer.len = 0;
  holt_write_u64(&ls->buffer, d->time_ms);
  holt_write_u64(&ls->buffer, d->bytes);
  holt_write_u64(&ls->buffer, d->highest_ms);
  return holt__logstore_put(ls, ls->state, holt__logstore_mark_key(key, d->next), false);
}

static void add_fresh(struct holt_logstore *ls, const uint8_t *hash, uint64_t arrival) {
  if (ls->fresh_count == ls->fresh_cap) {
    ls->fresh_cap = ls->fresh_cap == 0 ? 64 : ls->fresh_cap * 2;
    ls->fresh = holt_realloc(ls->fresh, ls->fresh_cap * sizeof *ls->fresh);
  }
  ls->fresh[ls->fresh_count++] =
      (struct holt_logstore_item){.prefix = holt__logstore_prefix(hash), .arrival = arrival};
}

static int append_one(struct holt_logstore *ls, const struct holt_logstore_entry *entry) {
  struct holt_logstore_state *d = &ls->draft;
  uint8_t key[8];
  HOLT_ASSERT(entry->hash != NULL);
  bool goes_on = d->has_last && d->last_chain == entry->chain && d->last_number + 1 == entry->number;
  int rc = goes_on ? 0 : holt__logstore_put_run(ls, entry->chain, entry->number, d->next);
  if (rc == 0 && d->keyed == d->next) rc = holt__logstore_keys_add(ls, *entry);
  if (rc != 0) return rc;
  holt__logstore_encode(&ls->buffer, entry);
  rc = holt__logstore_put(ls, ls->log, holt__logstore_log_key(key, d->next), true);
  if (rc != 0) return rc;
  add_fresh(ls, entry->hash, d->next);
  d->bytes += ls->buffer.len;
  if (entry->time_ms > d->highest_ms) d->highest_ms = entry->time_ms;
  d->has_last = true;
  d->last_chain = entry->chain;
  d->last_number = entry->number;
  d->next++;
  return 0;
}

int holt_logstore_append(struct holt_logstore *ls, const struct holt_logstore_entry *entries, size_t count,
                         uint64_t time_ms, uint64_t *first) {
  HOLT_ASSERT(ls->txn != NULL);
  if (first != NULL) *first = ls->draft.next;
  int rc = 0;
  for (size_t i = 0; i < count && rc == 0; i++) {
    rc = put_mark(ls, time_ms);
    if (rc == 0) rc = append_one(ls, &entries[i]);
  }
  ls->work += count;
  /* A key above what we know to be the last: the table is not what it was. */
  return rc == HOLT_EEXISTS ? HOLT_ECORRUPT : rc;
}

int holt_logstore_mend(struct holt_logstore *ls, const struct holt_logstore_entry *entry) {
  uint8_t key[8];
  HOLT_ASSERT(ls->txn != NULL);
  HOLT_ASSERT(entry->arrival >= ls->draft.first);
  HOLT_ASSERT(entry->arrival < ls->draft.next);
  holt__logstore_encode(&ls->buffer, entry);
  int rc = holt__logstore_put(ls, ls->log, holt__logstore_log_key(key, entry->arrival), false);
  return rc == 0 ? holt__logstore_keys_mend(ls, entry->arrival) : rc;
}

static bool is_state_changed(const struct holt_logstore *ls) {
  const struct holt_logstore_state *d = &ls->draft, *now = &ls->now;
  return d->next != now->next || d->first != now->first || d->labels != now->labels;
}

static int end(struct holt_logstore *ls, bool works_on_hashes) {
  HOLT_ASSERT(ls->txn != NULL);
  int rc = holt__logstore_keys_work(ls);
  if (rc == 0 && is_state_changed(ls)) rc = holt__logstore_put_state(ls);
  if (rc == 0 && works_on_hashes) rc = holt__logstore_hash_work(ls);
  ls->txn = NULL;
  return rc;
}

int holt_logstore_end(struct holt_logstore *ls) {
  return end(ls, true);
}

int holt_logstore_end_lean(struct holt_logstore *ls) {
  return end(ls, false);
}

void holt_logstore_settle(struct holt_logstore *ls, int status) {
  ls->txn = NULL;
  ls->dropping = 0;
  if (status != 0) return;
  ls->now = ls->draft;
  holt__logstore_hash_settle(ls);
}

/* --- Opening -------------------------------------------------------------------------------------------- */

/* The state is lost: what the log itself tells. Sizes and age begin anew. */
static int guess_state(struct holt_logstore *ls, struct holt_kv_txn *txn) {
  struct holt_logstore_state *now = &ls->now;
  struct holt_kv_cursor *cursor;
  struct holt_buf key, value;
  int rc = holt_kv_cursor_open(txn, ls->log, &cursor);
  if (rc != 0) return rc;
  rc = holt_kv_seek(cursor, holt_buf(NULL, 0), &key, &value);
  if (rc == 0 && key.len == 8) now->first = holt__logstore_get_big(key.data, 8);
  if (rc == 0) rc = holt_kv_seek_back(cursor, holt_buf(NULL, 0), &key, &value);
  if (rc == 0 && key.len == 8) now->next = holt__logstore_get_big(key.data, 8) + 1;
  holt_kv_cursor_close(cursor);
  return rc == HOLT_ENOTFOUND ? 0 : rc;
}

static int read_state(struct holt_logstore *ls, struct holt_kv_txn *txn) {
  struct holt_logstore_state *now = &ls->now;
  struct holt_buf value;
  *now = (struct holt_logstore_state){.first = 1, .next = 1, .indexed = 1, .next_run = 1};
  int rc = holt__logstore_get(txn, ls->state, holt_buf_text("s"), &value);
  if (rc == HOLT_ECORRUPT || rc == HOLT_ENOTFOUND ||
      (rc == 0 && value.len != HOLT_LOGSTORE_STATE_BYTES && value.len != STATE_BYTES_WITHOUT_KEYS &&
       value.len != STATE_BYTES_BEFORE))
    return guess_state(ls, txn);
  if (rc != 0) return rc;
  struct holt_reader r = holt_reader(value);
  now->first = holt_read_u64(&r);
  now->next = holt_read_u64(&r);
  now->bytes = holt_read_u64(&r);
  now->dropped = holt_read_u64(&r);
  now->time_ms = holt_read_u64(&r);
  now->mark = holt_read_u64(&r);
  now->mark_bytes = holt_read_u64(&r);
  now->has_last = holt_read_u8(&r) != 0;
  now->last_chain = holt_read_u32(&r);
  now->last_number = holt_read_u64(&r);
  now->highest_ms = holt_read_u64(&r);
  now->keyed = holt_read_u64(&r);
  now->labels = holt_read_u64(&r);
  return now->first == 0 || now->first > now->next ? HOLT_ECORRUPT : 0;
}

static void name_tables(struct holt_logstore *ls, const char *name, char full[4][HOLT_LOGSTORE_NAME_MAX + 8],
                        struct holt_kv_table_spec specs[4]) {
  static const char *const suffixes[] = {"log", "runs", "hash", "state"};
  uint32_t *const tables[] = {&ls->log, &ls->runs, &ls->hash, &ls->state};
  HOLT_ASSERT(strlen(name) <= HOLT_LOGSTORE_NAME_MAX);
  for (int i = 0; i < 4; i++) {
    snprintf(full[i], sizeof full[i], "%s/%s", name, suffixes[i]);
    bool is_list = tables[i] == &ls->log || tables[i] == &ls->hash;
    specs[i] = (struct holt_kv_table_spec){.name = full[i], .is_list = is_list, .table = tables[i]};
  }
}

int holt__logstore_open_tables(struct holt_logstore *ls, const char *name, struct holt_err *err) {
  char full[4][HOLT_LOGSTORE_NAME_MAX + 8];
  struct holt_kv_table_spec specs[4];
  name_tables(ls, name, full, specs);
  return holt_kv_tables(ls->kv, specs, 4, err);
}

struct holt_logstore *holt_logstore_plan(struct holt_kv *kv, const char *name) {
  char full[4][HOLT_LOGSTORE_NAME_MAX + 8];
  struct holt_kv_table_spec specs[4];
  struct holt_kv_txn *txn;
  if (holt_kv_begin(kv, &txn) != 0) return NULL;
  struct holt_logstore *ls = holt_alloc(sizeof *ls);
  ls->kv = kv;
  ls->now = (struct holt_logstore_state){.first = 1, .next = 1, .keyed = 1};
  name_tables(ls, name, full, specs);
  bool is_new = true;
  for (int i = 0; i < 4 && is_new; i++)
    is_new = holt_kv_find_table(txn, full[i]) == HOLT_ENOTFOUND && holt_kv_number_table(kv, &specs[i]) == 0;
  holt_kv_end(txn);
  if (is_new) return ls;
  holt_logstore_close(ls);
  return NULL;
}

int holt_logstore_create(struct holt_logstore *ls, struct holt_kv_txn *txn) {
  int rc = holt_kv_create_table(txn, ls->log);
  if (rc == HOLT_EEXISTS) return 0;
  if (rc == 0) rc = holt_kv_create_table(txn, ls->runs);
  if (rc == 0) rc = holt_kv_create_table(txn, ls->hash);
  if (rc == 0) rc = holt_kv_create_table(txn, ls->state);
  if (rc == 0) rc = holt_kv_keys_reset(txn, ls->log, ls->now.first);
  holt_logstore_begin(ls, txn);
  return rc == 0 ? holt__logstore_put_state(ls) : rc;
}

enum holt_kv_keys_state holt_logstore_keys_state(struct holt_kv *kv, const char *name) {
  char log[HOLT_LOGSTORE_NAME_MAX + 8];
  snprintf(log, sizeof log, "%s/log", name);
  return holt_kv_keys_state(kv, log);
}

bool holt_logstore_set_marks(struct holt_logstore *ls, uint64_t mark_ms) {
  uint64_t before_ms = ls->mark_ms;
  ls->mark_ms = mark_ms == 0 || mark_ms > MARK_MS ? MARK_MS : mark_ms;
  return ls->mark_ms < before_ms;
}

int holt_logstore_open(const struct holt_logstore_options *options, struct holt_logstore **out,
                       struct holt_err *err) {
  struct holt_kv_txn *txn;
  struct holt_logstore *ls = holt_alloc(sizeof *ls);
  ls->kv = options->kv;
  ls->hash_of = options->hash;
  ls->arg = options->arg;
  ls->label = options->label;
  holt_logstore_set_marks(ls, options->mark_ms);
  ls->flush = options->flush == 0 ? HOLT_LOGSTORE_FLUSH : options->flush;
  int rc = holt__logstore_open_tables(ls, options->name, err);
  if (rc == 0) {
    rc = holt_kv_begin(ls->kv, &txn);
    if (rc == 0) {
      rc = read_state(ls, txn);
      if (holt_logstore_keys_state(ls->kv, options->name) == HOLT_KV_KEYS_MISSING)
        ls->now.keyed = ls->now.labels = 0;
      if (rc == 0) rc = holt__logstore_hash_open(ls, txn);
      holt_kv_end(txn);
    }
    if (rc != 0)
      holt_err_set(err, rc, "cannot open the journal '%s' in '%s': %s", options->name, holt_kv_path(ls->kv),
                   holt_err_text(rc));
  }
  if (rc == 0)
    *out = ls;
  else
    holt_logstore_close(ls);
  return rc;
}

void holt_logstore_close(struct holt_logstore *ls) {
  holt__logstore_memory_free(&ls->newest);
  holt__logstore_memory_free(&ls->frozen);
  holt_writer_free(&ls->buffer);
  free(ls->fresh);
  free(ls);
}
