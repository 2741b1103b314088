/* entries.c - single entries and records, each read in a transaction of its own. */
#include "journal/storage/storage.h"

int holt__journal_record(struct holt_journal *j, enum holt_logstore_kind kind, const char *key,
                         struct holt_writer *out) {
  struct holt_kv_txn *txn;
  struct holt_buf value;
  int rc = holt_kv_begin(j->all->kv, &txn);
  if (rc != 0) return rc;
  rc = holt_logstore_record(j->log, txn, kind, holt_buf_text(key), &value);
  if (rc == 0) holt_write_bytes(out, value.data, value.len);
  holt_kv_end(txn);
  return rc;
}

int holt__journal_entry(struct holt_journal *j, uint32_t chain, uint64_t number, struct holt_writer *out,
                        uint64_t *position) {
  struct holt_kv_txn *txn;
  struct holt_logstore_entry entry;
  int rc = holt_kv_begin(j->all->kv, &txn);
  if (rc != 0) return rc;
  rc = holt_logstore_get_number(j->log, txn, chain, number, &entry);
  if (rc == 0 && out != NULL) holt_write_bytes(out, entry.bytes.data, entry.bytes.len);
  if (rc == 0 && position != NULL) *position = entry.arrival;
  holt_kv_end(txn);
  return rc;
}

/* It is what its successor, or the index, says. */
int holt__journal_hash_of_damaged(struct holt_journal *j, uint32_t chain_number, uint64_t number,
                                  uint8_t out[HOLT_DAG_HASH]) {
  struct holt_dag_chain chain;
  struct holt_dag_entry successor;
  struct holt_writer bytes = {0};
  holt_dag_chain(j->dag, chain_number, &chain);
  if (chain.tip == number) {
    memcpy(out, chain.tip_hash, HOLT_DAG_HASH);
    return 0;
  }
  int rc = holt__journal_entry(j, chain_number, number + 1, &bytes, NULL);
  if (rc == 0) rc = holt_dag_entry_decode(holt_buf(bytes.data, bytes.len), &j->options.limits, &successor);
  if (rc == 0) memcpy(out, successor.prev, HOLT_DAG_HASH);
  holt_writer_free(&bytes);
  return rc == 0 ? 0 : HOLT_ECORRUPT;
}

static bool find_in_memory(const struct holt_journal *j, uint32_t chain, uint64_t number,
                           struct holt_logstore_entry *out) {
  const struct holt__chunk *chunk = holt__chunks_find(j, chain, number);
  if (chunk == NULL) chunk = holt__tail_find(j, chain, number);
  if (chunk == NULL) return false;
  *out = holt__chunk_entry(chunk, (uint32_t)(number - chunk->first));
  return true;
}

/* A former tip may be of any age while other holders still name it. Its successor is new, and names it too.
 */
static bool find_hash_in_memory(const struct holt_journal *j, uint32_t chain, uint64_t number,
                                uint8_t out[HOLT_DAG_HASH]) {
  struct holt_logstore_entry found;
  struct holt_dag_entry successor;
  if (find_in_memory(j, chain, number, &found)) {
    memcpy(out, found.hash, HOLT_DAG_HASH);
    return true;
  }
  if (!find_in_memory(j, chain, number + 1, &found)) return false;
  if (holt_dag_entry_decode(found.bytes, &j->options.limits, &successor) != 0) return false;
  memcpy(out, successor.prev, HOLT_DAG_HASH);
  return true;
}

int holt__journal_hash_at(void *arg, uint32_t chain, uint64_t number, uint8_t out[HOLT_DAG_HASH]) {
  struct holt_journal *j = arg;
  if (find_hash_in_memory(j, chain, number, out)) return 0;
  struct holt_writer bytes = {0};
  int rc = holt__journal_entry(j, chain, number, &bytes, NULL);
  if (rc == 0) holt_crypto_hash(j->loop_crypto, holt_buf(bytes.data, bytes.len), out);
  holt_writer_free(&bytes);
  return rc == HOLT_ECORRUPT ? holt__journal_hash_of_damaged(j, chain, number, out) : rc;
}
