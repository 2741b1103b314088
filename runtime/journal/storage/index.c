/* index.c - the index of authors and chains (dag/) in the store: a record for each author. */
#include <stdlib.h>

#include "journal/storage/storage.h"

struct loading {
  struct holt_dag *dag;
  uint32_t next;
};

static int load_author(void *arg, struct holt_buf key, struct holt_buf record) {
  struct loading *l = arg;
  uint8_t wanted[4]; /* they come in order */
  struct holt_buf expected = holt_logstore_author_key(l->next++, wanted);
  bool is_next = key.len == expected.len && memcmp(key.data, expected.data, key.len) == 0;
  return record.data == NULL || !is_next ? HOLT_ECORRUPT : holt_dag_load(l->dag, record);
}

int holt__journal_index_load(struct holt_journal *j, struct holt_err *err) {
  uint64_t revision = j->dag != NULL ? holt_dag_revision(j->dag) : 0;
  holt_dag_free(j->dag);
  j->dag = holt_dag_new(&j->options);
  holt_dag_set_revision(j->dag, revision);
  struct loading loading = {.dag = j->dag};
  struct holt_kv_txn *txn;
  int rc = holt_kv_begin(j->all->kv, &txn);
  if (rc == 0) {
    rc = holt_logstore_records(j->log, txn, HOLT_LOGSTORE_AUTHOR, load_author, &loading);
    holt_kv_end(txn);
  }
  if (rc == 0) rc = holt_dag_loaded(j->dag);
  if (rc != 0)
    return holt_err_set(
        err, rc,
        "journal '%s': what is kept about its authors is damaged; begin again (the store in '%s' is "
        "rebuilt from what can be read)",
        j->name, holt_kv_path(j->all->kv));
  return 0;
}

void holt__journal_index_collect(struct holt_journal *j, struct holt_writer *records) {
  uint32_t author;
  struct holt_writer record = {0};
  records->len = 0;
  while (holt_dag_next_changed(j->dag, &author)) {
    record.len = 0;
    holt_dag_save(j->dag, author, &record);
    holt_write_u32(records, author);
    holt_write_u32(records, (uint32_t)record.len);
    holt_write_bytes(records, record.data, record.len);
  }
  holt_writer_free(&record);
}

int holt__journal_index_write(const struct holt_journal *j, const struct holt_writer *records) {
  int rc = 0;
  struct holt_reader in = holt_reader(holt_buf(records->data, records->len));
  while (rc == 0 && holt_reader_left(&in) > 0) {
    uint8_t key[4];
    uint32_t author = holt_read_u32(&in);
    struct holt_buf record = holt_read_sized(&in);
    rc = holt_logstore_put(j->log, HOLT_LOGSTORE_AUTHOR, holt_logstore_author_key(author, key), record);
  }
  return rc;
}

/* --- What others are shown of it ------------------------------------------------------------------------ */

bool holt__journal_fork_proof(struct holt_journal *j, uint32_t chain, uint8_t proof[2][32]) {
  struct holt_dag_ref one, other;
  if (holt_dag_fork(j->dag, chain, &one, &other) != 0) return false;
  bool is_in_order = memcmp(one.hash, other.hash, HOLT_DAG_HASH) < 0;
  memcpy(proof[!is_in_order], one.hash, HOLT_DAG_HASH);
  memcpy(proof[is_in_order], other.hash, HOLT_DAG_HASH);
  return true;
}

static int by_author(const void *a, const void *b) {
  return memcmp(a, b, HOLT_DAG_KEY);
}

bool holt__journal_sign_horizons(struct holt_journal *j, uint8_t *refs, uint32_t count,
                                 struct holt_writer *out) {
  struct holt_dag_horizon horizon = {.refs = refs, .ref_count = count};
  struct holt_dag_ops ops = holt__dag_ops(j->loop_crypto);
  if (count == 0) return false;
  memcpy(horizon.directory, holt_signer_public(j->all->directory_key), sizeof horizon.directory);
  qsort(refs, count, HOLT_DAG_REF, by_author);
  return holt_dag_horizon_make(out, &horizon, j->name, &ops, j->all->directory_key) == 0;
}
