/* seal.c - a batch of own entries is hashed, linked and signed, and then offered to the index.
 *
 * - The first batch of a start also gets the chain's opening, and its proof.
 * - A commit fails meanwhile: the batch follows entries that are gone, so its emits fail too. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "journal/authors/authors.h"
#include "journal/storage/storage.h"
#include "journal/writing/writing_impl.h"

/* The loop seals this much sooner than a worker wakes and answers. */
enum { SEAL_HERE_BYTES = 8 << 10 };

/*   IDLE <---> SEALING ---> OUTDATED ---> IDLE   */
enum state { IDLE, SEALING, OUTDATED };

static const unsigned MOVES[] = {
    [IDLE] = 1u << SEALING,
    [SEALING] = 1u << IDLE | 1u << OUTDATED,
    [OUTDATED] = 1u << IDLE,
};

struct holt__sealing {
  enum state state;
  uint64_t tip; /* The number of the last own entry that the index has. */
  uint8_t tip_hash[HOLT_DAG_HASH];

  /* The rest belongs to the worker while it runs. */
  struct holt_work work;
  struct holt_journal *journal;
  struct holt_crypto *crypto;
  struct holt__batch *batch;
  struct holt_dag_run runs[8]; /* The first is the opening, if there was none. */
  uint32_t run_count;
  uint32_t opening_runs; /* The runs before those of the batch. */
  uint64_t first, opening_ms;
  struct holt_writer proof; /* For the opening; empty without keys. */
  uint8_t prev[HOLT_DAG_HASH];
  struct holt_dag_ref heads[HOLT_DAG_PARENTS_MAX];
  size_t head_count;
  int code;
};

static void move(struct holt__sealing *s, enum state to) {
  HOLT_ASSERT(MOVES[s->state] & (1u << to));
  s->state = to;
  HOLT_ASSERT((s->batch == NULL) == (to == IDLE));
  if (to == SEALING) HOLT_ASSERT(s->journal->state == HOLT__WRITABLE);
}

void holt__sealing_init(struct holt_journal *j) {
  j->sealing = holt_alloc(sizeof *j->sealing);
  j->sealing->journal = j;
  j->sealing->crypto = holt_crypto_new();
}

void holt__sealing_free(struct holt_journal *j) {
  struct holt__sealing *s = j->sealing;
  if (s->batch != NULL) holt__emit_queue_discard(s->batch);
  for (size_t i = 0; i < sizeof s->runs / sizeof s->runs[0]; i++) holt_dag_run_free(&s->runs[i]);
  holt_writer_free(&s->proof);
  holt_crypto_free(s->crypto);
  free(s);
}

bool holt__sealing_is_busy(const struct holt_journal *j) {
  return j->sealing->state != IDLE;
}

/* --- On the worker -------------------------------------------------------------------------------------- */

static struct holt_dag_run *next_run(struct holt__sealing *s, uint64_t first, const uint8_t *prev) {
  HOLT_ASSERT(s->run_count < sizeof s->runs / sizeof s->runs[0]);
  struct holt_dag_run *run = &s->runs[s->run_count++];
  holt_dag_run_begin(run, holt_signer_public(s->journal->chain), first, prev);
  return run;
}

static int seal_opening(struct holt__sealing *s, const struct holt_dag_ops *ops) {
  struct holt_journal *j = s->journal;
  struct holt_dag_certificate certificate = {0};
  struct holt_writer payload = {0};
  struct holt_dag_run *run = next_run(s, 1, NULL);
  memcpy(certificate.directory, holt_signer_public(j->all->directory_key), HOLT_DAG_KEY);
  snprintf(certificate.node, sizeof certificate.node, "%s", j->all->node_name);
  int rc = holt_dag_certificate_make(&payload, &certificate, j->name, holt_signer_public(j->chain), ops,
                                     j->all->directory_key);
  struct holt_dag_entry entry = {.kind = HOLT_DAG_OPENING,
                                 .time_ms = s->opening_ms,
                                 .name = holt_buf_text("opening"),
                                 .payload = holt_buf(payload.data, payload.len)};
  if (rc == 0) rc = holt_dag_run_add(run, &entry, ops, &j->options.limits);
  if (rc == 0) rc = holt_dag_run_sign(run, j->name, ops, j->chain);
  holt_writer_free(&payload);
  if (rc == 0) memcpy(s->prev, holt_dag_run_tip(run), HOLT_DAG_HASH);
  return rc;
}

/* A proof that is too large for an entry travels as a message only. */
static int seal_proof(struct holt__sealing *s, const struct holt_dag_ops *ops) {
  struct holt_journal *j = s->journal;
  if (s->proof.len == 0 || s->proof.len + HOLT__ENTRY_OVERHEAD > j->emit_bytes_max) return 0;
  struct holt_dag_run *run = next_run(s, s->first++, s->prev);
  struct holt_dag_entry entry = {.kind = HOLT_DAG_HORIZON,
                                 .time_ms = s->opening_ms,
                                 .name = holt_buf_text(HOLT__PROOF_NAME),
                                 .payload = holt_buf(s->proof.data, s->proof.len)};
  int rc = holt_dag_run_add(run, &entry, ops, &j->options.limits);
  if (rc == 0) rc = holt_dag_run_sign(run, j->name, ops, j->chain);
  if (rc == 0) memcpy(s->prev, holt_dag_run_tip(run), HOLT_DAG_HASH);
  return rc;
}

/* A batch of events with keys is smaller than a run may be, so no label is parted from its event. */
static int seal_label(struct holt__sealing *s, struct holt_dag_run *run, const struct holt__item *item,
                      const struct holt_dag_ops *ops) {
  const uint8_t *key = s->batch->bytes.data + item->offset + item->name_len + item->payload_len;
  struct holt_dag_entry label = {.kind = HOLT_DAG_HORIZON,
                                 .time_ms = item->time_ms,
                                 .name = holt_buf_text(HOLT_DAG_LABEL_NAME),
                                 .payload = holt_buf(key, item->key_len)};
  return holt_dag_run_add(run, &label, ops, &s->journal->options.limits);
}

static int seal_entries(struct holt__sealing *s, const struct holt_dag_ops *ops) {
  struct holt_journal *j = s->journal;
  const struct holt__batch *batch = s->batch;
  uint8_t parents[HOLT_DAG_PARENTS_MAX * HOLT_DAG_REF];
  for (size_t i = 0; i < s->head_count; i++) holt_dag_ref_write(parents + i * HOLT_DAG_REF, &s->heads[i]);
  struct holt_dag_run *run = NULL;
  uint64_t number = s->first;
  for (uint32_t i = 0; i < batch->count;) {
    const struct holt__item *item = &batch->items[i];
    const uint8_t *name = batch->bytes.data + item->offset;
    struct holt_dag_entry entry = {.kind = item->kind,
                                   .parents = parents,
                                   .parent_count = i == 0 ? (uint32_t)s->head_count : 0,
                                   .time_ms = item->time_ms,
                                   .name = holt_buf(name, item->name_len),
                                   .payload = holt_buf(name + item->name_len, item->payload_len)};
    if (run == NULL) run = next_run(s, number, s->prev);
    int rc = item->key_len > 0 ? seal_label(s, run, item, ops) : 0;
    if (rc == 0) rc = holt_dag_run_add(run, &entry, ops, &j->options.limits);
    if (rc == HOLT_EFULL && run->count > 0) {
      HOLT_ASSERT(item->key_len == 0);
      rc = holt_dag_run_sign(run, j->name, ops, j->chain);
      memcpy(s->prev, holt_dag_run_tip(run), HOLT_DAG_HASH);
      run = NULL;
      if (rc == 0) continue;
    }
    if (rc != 0) return rc;
    i++;
    number += item->key_len > 0 ? 2 : 1;
  }
  return holt_dag_run_sign(run, j->name, ops, j->chain);
}

static void seal(void *arg) {
  const struct holt_journal *j = arg;
  struct holt__sealing *s = j->sealing;
  struct holt_dag_ops ops = holt__dag_ops(s->crypto);
  s->code = 0;
  s->run_count = 0;
  if (s->first == 1) {
    s->code = seal_opening(s, &ops);
    s->first = 2;
    if (s->code == 0) s->code = seal_proof(s, &ops);
  }
  s->opening_runs = s->run_count;
  if (s->code == 0) s->code = seal_entries(s, &ops);
}

/* --- On the loop ---------------------------------------------------------------------------------------- */

static void name_emits(struct holt__batch *batch, const struct holt_dag_run *runs, uint32_t count) {
  uint32_t i = 0;
  for (uint32_t r = 0; r < count; r++)
    for (uint32_t k = 0; k < runs[r].count && i < batch->count; k++, i++) {
      struct holt_journal_emit *emit = batch->items[i].emit;
      k += batch->items[i].key_len > 0; /* its label */
      if (emit == NULL) continue;
      emit->number = runs[r].first + k;
      memcpy(emit->hash, runs[r].items[k].hash, sizeof emit->hash);
    }
}

static void admit(struct holt_journal *j, struct holt__batch *batch) {
  struct holt__sealing *s = j->sealing;
  for (uint32_t i = 0; i < s->run_count; i++) {
    struct holt_dag_result result;
    holt_dag_offer(j->dag, &s->runs[i], 0, &result);
    HOLT_ASSERT(result.outcome == HOLT_DAG_ADMITTED);
    j->self = result.admitted[0].author;
    s->tip = s->runs[i].first + s->runs[i].count - 1;
    memcpy(s->tip_hash, holt_dag_run_tip(&s->runs[i]), sizeof s->tip_hash);
    holt__writing_enqueue(j, &result, &s->runs[i], NULL);
  }
  if (s->opening_runs > 0)
    holt__authors_self_opened(j, s->runs[0].certificate, holt_buf(s->proof.data, s->proof.len));
  name_emits(batch, s->runs + s->opening_runs, s->run_count - s->opening_runs);
  batch->last = s->tip;
  holt__emit_queue_sealed(j, batch);
}

static int outcome(const struct holt_journal *j) {
  if (j->sealing->code != 0) return j->sealing->code;
  if (j->state == HOLT__BROKEN) return HOLT_EIO;
  return j->sealing->state == OUTDATED ? j->failure.code : 0;
}

static void finish(struct holt_journal *j) {
  struct holt__sealing *s = j->sealing;
  struct holt__batch *batch = s->batch;
  int code = outcome(j);
  s->batch = NULL;
  move(s, IDLE);
  if (holt__journal_has_ended(j))
    holt__emit_queue_discard(batch);
  else if (code != 0)
    holt__emit_queue_fail(j, batch, code);
  else
    admit(j, batch);
  for (uint32_t i = 0; i < s->run_count; i++) holt_dag_run_clear(&s->runs[i]);
}

bool holt__sealing_start(struct holt_journal *j, bool is_settled, void (*done)(void *j)) {
  struct holt__sealing *s = j->sealing;
  if (s->state != IDLE || j->state != HOLT__WRITABLE) return false;
  s->batch = holt__emit_queue_take(j);
  if (s->batch == NULL) return false;
  move(s, SEALING);
  s->opening_ms = s->batch->items[0].time_ms;
  s->first = s->tip + 1;
  if (s->first == 1) holt__proof_make(j, holt_signer_public(j->chain), &s->proof);
  memcpy(s->prev, s->tip_hash, sizeof s->prev);
  s->head_count = holt_dag_heads(j->dag, holt_signer_public(j->chain), s->heads);
  if (is_settled && s->batch->bytes.len <= SEAL_HERE_BYTES) {
    seal(j);
    holt__stall_progress(j->all);
    finish(j);
    return true;
  }
  s->work = (struct holt_work){.run = seal, .done = done, .arg = j};
  holt_env_work(j->all->env, &s->work);
  holt__stall_begin(j->all, HOLT__STALL_COMPUTE);
  return false;
}

void holt__sealing_finish(struct holt_journal *j) {
  holt__stall_end(j->all, HOLT__STALL_COMPUTE);
  finish(j);
}

void holt__sealing_rewind(struct holt_journal *j, bool is_loaded) {
  struct holt__sealing *s = j->sealing;
  if (s->state == SEALING) move(s, OUTDATED);
  j->self = UINT32_MAX;
  s->tip = 0;
  memset(s->tip_hash, 0, sizeof s->tip_hash);
  uint32_t self;
  if (is_loaded && holt_dag_author_find(j->dag, holt_signer_public(j->chain), &self) == 0) {
    struct holt_dag_author author;
    struct holt_dag_chain chain;
    holt_dag_author(j->dag, self, &author);
    holt_dag_chain(j->dag, author.chain, &chain);
    j->self = self;
    s->tip = chain.tip;
    memcpy(s->tip_hash, chain.tip_hash, sizeof s->tip_hash);
  }
}
