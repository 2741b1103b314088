/* emits.c - own entries, from the call to the answer.
 *
 * Emits gather in a batch until the sealing before has ended. An emit is answered when its batch is durable,
 * or when as many other holders have it as it asks for, or a majority of the voters. */
#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "journal/exchange/majority.h"
#include "journal/peers/replicas.h"
#include "journal/writing/writing_impl.h"

enum {
  SEAL_ENTRIES = 256,      /* The most entries in a batch. The next are sealed while these are written. */
  SEAL_BYTES = 2 << 20,    /* The most bytes in a batch. */
  WAITING_BYTES = 64 << 20 /* The most bytes of payloads that are not durable. */
};

struct holt__emit_queue {
  struct holt_list batches; /* They wait to be sealed. The last may take more. */
  struct holt_list sealed;  /* Batches that wait to be durable. */
  struct holt_list waiting; /* Durable emits that wait for other holders. */
  size_t waiting_bytes;     /* Of the payloads in all batches. */
  bool has_warned_of_denial;
};

void holt__emit_queue_init(struct holt_journal *j) {
  j->emits = holt_alloc(sizeof *j->emits);
  holt_list_init(&j->emits->batches);
  holt_list_init(&j->emits->sealed);
  holt_list_init(&j->emits->waiting);
}

void holt__emit_queue_discard(struct holt__batch *batch) {
  holt_writer_free(&batch->bytes);
  free(batch->items);
  free(batch);
}

void holt__emit_queue_free(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->emits->batches, at, next)
    holt__emit_queue_discard(HOLT_CONTAINER(at, struct holt__batch, node));
  HOLT_LIST_EACH(&j->emits->sealed, at, next)
    holt__emit_queue_discard(HOLT_CONTAINER(at, struct holt__batch, node));
  free(j->emits);
}

/* --- Queueing ------------------------------------------------------------------------------------------- */

static struct holt__batch *open_batch(struct holt_journal *j, size_t bytes) {
  if (!holt_list_is_empty(&j->emits->batches)) {
    struct holt__batch *last = HOLT_CONTAINER(j->emits->batches.prev, struct holt__batch, node);
    if (last->count < SEAL_ENTRIES && last->bytes.len + bytes <= SEAL_BYTES) return last;
  }
  struct holt__batch *batch = holt_alloc(sizeof *batch);
  holt_list_push(&j->emits->batches, &batch->node);
  return batch;
}

static void append(struct holt_journal *j, struct holt_journal_emit *emit, uint8_t kind, struct holt_buf name,
                   struct holt_buf payload) {
  struct holt_buf key = emit != NULL ? emit->key : holt_buf(NULL, 0);
  struct holt__batch *batch = open_batch(j, name.len + payload.len + key.len);
  if (batch->count == batch->cap) {
    batch->cap = batch->cap ? batch->cap * 2 : 16;
    batch->items = holt_realloc(batch->items, batch->cap * sizeof *batch->items);
  }
  if (emit != NULL) {
    emit->batch = batch;
    emit->index = batch->count;
  }
  batch->items[batch->count++] = (struct holt__item){.emit = emit,
                                                     .kind = kind,
                                                     .offset = (uint32_t)batch->bytes.len,
                                                     .name_len = (uint32_t)name.len,
                                                     .payload_len = (uint32_t)payload.len,
                                                     .key_len = (uint32_t)key.len,
                                                     .time_ms = holt__journal_wall_ms(j)};
  holt_write_bytes(&batch->bytes, name.data, name.len);
  holt_write_bytes(&batch->bytes, payload.data, payload.len);
  if (key.len > 0) holt_write_bytes(&batch->bytes, key.data, key.len);
  j->emits->waiting_bytes += payload.len;
  holt__journal_stir(j);
}

/* Only a replica that has the journal open refuses us, so nobody else may ever say this. */
static void warn_of_denial(struct holt_journal *j, struct holt_buf name) {
  bool is_announcement = holt_buf_is_equal(name, holt_buf_text(HOLT__ANNOUNCEMENT));
  if (is_announcement || j->emits->has_warned_of_denial) return;
  const char *denial = holt_journal_denial(j);
  if (denial == NULL) return;
  j->emits->has_warned_of_denial = true;
  holt_log(HOLT_LOG_WARN,
           "%s: journal '%s': entries stay on this node, because %s; to share them, issue a certificate with "
           "that permission",
           j->all->node_name, j->name, denial);
}

int holt_journal_emit(struct holt_journal *j, struct holt_journal_emit *emit, struct holt_buf name,
                      struct holt_buf payload) {
  if (!holt__journal_is_running(j) || j->opens == 0) return HOLT_ECLOSED;
  if (j->state == HOLT__BROKEN) return HOLT_EIO;
  if (j->state == HOLT__PAUSED) return j->failure.code;
  if (holt__is_read_only(j)) return HOLT_EDENIED;
  if (name.len == 0 || name.len > 255 || emit->key.len > HOLT_DAG_LABEL_MAX) return HOLT_EINVAL;
  size_t label = emit->key.len > 0 ? HOLT_DAG_LABEL_HEAD + emit->key.len : 0; /* both fit into one run */
  if (payload.len + name.len + label + HOLT__ENTRY_OVERHEAD > j->emit_bytes_max) return HOLT_ETOOLARGE;
  if (j->emits->waiting_bytes + payload.len > WAITING_BYTES) return HOLT_EBUSY;
  warn_of_denial(j, name);
  emit->number = 0;
  emit->have = 0;
  holt_list_init(&emit->node);
  append(j, emit, HOLT_DAG_EVENT, name, payload);
  return 0;
}

void holt__emit_queue_add_own(struct holt_journal *j, uint8_t kind, const char *name,
                              struct holt_buf payload) {
  if (holt__is_read_only(j)) return;
  append(j, NULL, kind, holt_buf_text(name), payload);
}

bool holt_journal_emit_is_durable(const struct holt_journal_emit *emit) {
  return emit->batch == NULL && emit->number > 0;
}

void holt_journal_emit_cancel(struct holt_journal *j, struct holt_journal_emit *emit) {
  (void)j;
  if (emit->batch != NULL) emit->batch->items[emit->index].emit = NULL;
  emit->batch = NULL;
  holt_list_remove(&emit->node);
}

bool holt__emit_queue_are_pending(const struct holt_journal *j) {
  return !holt_list_is_empty(&j->emits->batches) || !holt_list_is_empty(&j->emits->sealed);
}

struct holt__batch *holt__emit_queue_take(struct holt_journal *j) {
  struct holt_list *at = holt_list_shift(&j->emits->batches);
  return at == NULL ? NULL : HOLT_CONTAINER(at, struct holt__batch, node);
}

void holt__emit_queue_sealed(struct holt_journal *j, struct holt__batch *batch) {
  holt_list_push(&j->emits->sealed, &batch->node);
}

/* --- Answering ------------------------------------------------------------------------------------------ */

static void answer(struct holt_journal_emit *emit, int code) {
  holt_list_remove(&emit->node);
  emit->batch = NULL;
  emit->cb(emit->arg, code, emit->hash);
}

void holt__emit_queue_fail(struct holt_journal *j, struct holt__batch *batch, int code) {
  for (uint32_t i = 0; i < batch->count; i++) {
    struct holt_journal_emit *emit = batch->items[i].emit;
    j->emits->waiting_bytes -= batch->items[i].payload_len;
    if (emit == NULL) continue;
    emit->is_in_doubt = code == HOLT_EIO && emit->number != 0 && holt_kv_is_in_doubt(j->all->kv);
    answer(emit, code);
  }
  holt__emit_queue_discard(batch);
}

void holt__emit_queue_fail_all(struct holt_journal *j, int code) {
  struct holt_list *at;
  while ((at = holt_list_shift(&j->emits->sealed)) != NULL)
    holt__emit_queue_fail(j, HOLT_CONTAINER(at, struct holt__batch, node), code);
  while ((at = holt_list_shift(&j->emits->batches)) != NULL)
    holt__emit_queue_fail(j, HOLT_CONTAINER(at, struct holt__batch, node), code);
}

/* Whether a durable entry is at all the holders that `emit` waits for. If a majority is missing, the journal
 * asks for one. `voters` is read only if the emit needs a majority. */
static bool check_holders(struct holt_journal *j, struct holt_journal_emit *emit,
                          const struct holt__voters *voters) {
  if (emit->chain >= holt_dag_chain_count(j->dag)) return false; /* The index could not be loaded again. */
  emit->have = holt__replicas_holding(j, emit->chain, emit->number);
  if (emit->needs_majority && !holt__majority_holds(j, voters, emit->chain, emit->number)) {
    holt__majority_await(j, emit->chain, emit->number);
    return false;
  }
  return emit->have >= emit->holders;
}

void holt__emit_queue_look(struct holt_journal *j) {
  struct holt__voters voters;
  bool has_voters = false;
  HOLT_LIST_EACH(&j->emits->waiting, at, next) {
    struct holt_journal_emit *emit = HOLT_CONTAINER(at, struct holt_journal_emit, node);
    if (emit->needs_majority && !has_voters) {
      holt__voters_look(j, &voters);
      has_voters = true;
    }
    if (check_holders(j, emit, &voters)) answer(emit, 0);
  }
}

int holt_journal_confirm(struct holt_journal *j, struct holt_journal_emit *emit, const uint8_t hash[32]) {
  struct holt_kv_txn *txn;
  struct holt_logstore_entry entry;
  struct holt__voters voters;
  uint64_t position;
  if (!holt__journal_is_running(j) || j->opens == 0) return HOLT_ECLOSED;
  int rc = holt_kv_begin(j->all->kv, &txn);
  if (rc != 0) return rc;
  rc = holt_logstore_find(j->log, txn, hash, &position);
  if (rc == 0) rc = holt_logstore_get(j->log, txn, position, &entry);
  holt_kv_end(txn);
  if (rc != 0) return rc;

  emit->batch = NULL;
  emit->chain = entry.chain;
  emit->number = entry.number;
  memcpy(emit->hash, hash, sizeof emit->hash);
  holt__voters_look(j, &voters);
  if (check_holders(j, emit, &voters)) return 0;
  holt_list_init(&emit->node);
  holt_list_push(&j->emits->waiting, &emit->node);
  return HOLT_EAGAIN;
}

static void batch_durable(struct holt_journal *j, struct holt__batch *batch) {
  for (uint32_t i = 0; i < batch->count; i++) {
    struct holt_journal_emit *emit = batch->items[i].emit;
    j->emits->waiting_bytes -= batch->items[i].payload_len;
    if (emit == NULL) continue;
    if (emit->holders == 0 && !emit->needs_majority) {
      answer(emit, 0);
      continue;
    }
    struct holt_dag_author author;
    holt_dag_author(j->dag, j->self, &author);
    emit->chain = author.chain;
    emit->batch = NULL;
    holt_list_push(&j->emits->waiting, &emit->node);
    if (emit->needs_majority) holt__majority_await(j, emit->chain, emit->number);
  }
  j->counts.emitted += batch->count;
  holt__emit_queue_discard(batch);
}

void holt__emit_queue_durable(struct holt_journal *j, uint64_t number) {
  while (!holt_list_is_empty(&j->emits->sealed)) {
    struct holt__batch *batch = HOLT_CONTAINER(j->emits->sealed.next, struct holt__batch, node);
    /* The analyser does not see that a removed node is out of the ring.
     * NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
    if (batch->last > number) break;
    holt_list_remove(&batch->node);
    batch_durable(j, batch);
  }
}
