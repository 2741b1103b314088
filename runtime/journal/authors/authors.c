/* authors.c - the names of authors and their proofs: made, judged, stored and replaced.
 *
 * A note is `proven_to` (8 bytes), a byte of flags, and the proof. It is written in the same commit as the
 * entries that it speaks of. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "journal/authors/authors_impl.h"
#include "journal/peers/replicas.h"
#include "journal/storage/storage.h"

#define AUTHOR_NOTE "author " /* The chain's key follows, in hexadecimal digits. */
#define PURPOSE     "journal author"

enum { DISPUTED = 1, REISSUED = 2 };
enum { PREFIX_BYTES = sizeof AUTHOR_NOTE - 1, NOTE_KEY_BYTES = PREFIX_BYTES + 2 * HOLT_DAG_KEY + 1 };
enum { PROOF_BYTES_MAX = 64 << 10 };

static struct holt_buf bytes_of(const struct holt_writer *w) {
  return holt_buf(w->data, w->len);
}

/* --- Records -------------------------------------------------------------------------------------------- */

static void note_key(const struct holt__author *author, char out[NOTE_KEY_BYTES]) {
  memcpy(out, AUTHOR_NOTE, sizeof AUTHOR_NOTE);
  holt__hex(author->key, HOLT_DAG_KEY, out + PREFIX_BYTES);
}

void holt__author_save(struct holt_journal *j, const struct holt__author *author) {
  char key[NOTE_KEY_BYTES];
  struct holt_writer note = {0};
  note_key(author, key);
  holt_write_u64(&note, author->proven_to);
  holt_write_u8(&note,
                (uint8_t)((author->is_disputed ? DISPUTED : 0) | (author->is_reissued ? REISSUED : 0)));
  holt_write_bytes(&note, author->proof.data, author->proof.len);
  holt_journal_set_note(j, key, bytes_of(&note));
  holt_writer_free(&note);
}

static void set_proof(struct holt__author *author, struct holt_buf proof) {
  if (proof.len == 0) return;
  author->proof.len = 0;
  holt_write_bytes(&author->proof, proof.data, proof.len);
  author->proof_version++;
}

static void load_note(struct holt_journal *j, struct holt__author *author) {
  char key[NOTE_KEY_BYTES];
  struct holt_writer note = {0};
  note_key(author, key);
  if (holt_journal_note(j, key, &note) == 0) {
    struct holt_reader in = holt_reader(bytes_of(&note));
    author->proven_to = holt_read_u64(&in);
    uint8_t flags = holt_read_u8(&in);
    author->is_disputed = flags & DISPUTED;
    author->is_reissued = flags & REISSUED;
    set_proof(author, holt_read_bytes(&in, holt_reader_left(&in)));
  }
  holt_writer_free(&note);
}

int holt__authors_write(const struct holt_journal *j, struct holt_kv_txn *txn) {
  struct holt_reader notes = holt__notes_collected(j);
  char key[256];
  struct holt_buf value;
  int rc = 0;
  while (rc == 0 && holt__notes_next(&notes, key, &value)) {
    if (strncmp(key, AUTHOR_NOTE, PREFIX_BYTES) != 0) continue;
    struct holt_reader note = holt_reader(value);
    uint64_t proven_to = holt_read_u64(&note);
    rc = holt__view_proven(j->all, txn, key + PREFIX_BYTES, proven_to, holt_read_u8(&note) & DISPUTED);
  }
  return rc;
}

static struct holt__author *record_of(struct holt_journal *j, uint32_t number, bool may_have_note) {
  struct holt__author *author = holt_map_get(&j->authors->records, (uint64_t)number + 1);
  if (author != NULL) return author;
  struct holt_dag_author indexed;
  holt_dag_author(j->dag, number, &indexed);
  author = holt_alloc(sizeof *author);
  memcpy(author->key, indexed.key, sizeof author->key);
  if (may_have_note) load_note(j, author);
  holt_map_set(&j->authors->records, (uint64_t)number + 1, author);
  return author;
}

void holt__author_opened(struct holt_journal *j, uint32_t number,
                         const struct holt_dag_certificate *opening) {
  /* An author that is new to the index has no note, unless a rebuild of the store has lost the author. */
  bool is_new = number + 1 == holt_dag_author_count(j->dag) && holt_kv_rebuilds(j->all->kv) == 0;
  struct holt__author *author = record_of(j, number, !is_new);
  memcpy(author->directory, opening->directory, sizeof author->directory);
  snprintf(author->node, sizeof author->node, "%.*s", HOLT_NAME_MAX, opening->node);
  author->judged_with = 0;
}

/* Openings are kept for ever. A damaged one may be mended later. */
static void load_opening(struct holt_journal *j, uint32_t number) {
  struct holt_dag_author author;
  struct holt_dag_entry opening;
  struct holt_dag_certificate certificate;
  struct holt_dag_ops ops = holt__dag_ops(j->loop_crypto);
  struct holt_writer bytes = {0};
  holt_dag_author(j->dag, number, &author);
  int rc = holt__journal_entry(j, author.chain, 1, &bytes, NULL);
  if (rc == 0) rc = holt_dag_entry_decode(bytes_of(&bytes), &j->options.limits, &opening);
  if (rc == 0) rc = holt_dag_certificate_read(opening.payload, j->name, author.key, &ops, &certificate);
  if (rc == 0) holt__author_opened(j, number, &certificate);
  holt_writer_free(&bytes);
}

/* The chain may have been stored by a release that knows no proofs, or while this node had no keys. */
static void prove_stored(struct holt_journal *j, uint32_t number, struct holt__author *author) {
  struct holt_dag_author indexed;
  struct holt_writer bytes = {0};
  if (author->proven_to > 0 || holt__own_identity(j) == NULL) return;
  if (holt__author_judge(j, author).verdict == HOLT__PROVEN) {
    author->proven_to = UINT64_MAX;
    author->is_disputed = false;
    holt__author_save(j, author);
    return;
  }
  holt_dag_author(j->dag, number, &indexed);
  if (holt__journal_entry(j, indexed.chain, 2, &bytes, NULL) == 0)
    holt__author_offer_entry(j, author, bytes_of(&bytes));
  holt_writer_free(&bytes);
}

struct holt__author *holt__author(struct holt_journal *j, uint32_t number) {
  struct holt__author *author = record_of(j, number, true);
  if (author->node[0] != '\0') return author;
  load_opening(j, number);
  prove_stored(j, number, author);
  return author;
}

bool holt__author_is_loaded(const struct holt_journal *j, uint32_t number) {
  return holt_map_get(&j->authors->records, (uint64_t)number + 1) != NULL;
}

void holt__authors_forget(struct holt_journal *j) {
  size_t cursor = 0;
  uint64_t key;
  void *value;
  while (holt_map_next(&j->authors->records, &cursor, &key, &value)) {
    struct holt__author *author = value;
    holt_writer_free(&author->proof);
    free(author);
  }
  holt_map_free(&j->authors->records);
}

void holt__authors_report_again(struct holt_journal *j) {
  size_t cursor = 0;
  uint64_t key;
  void *value;
  while (holt_map_next(&j->authors->records, &cursor, &key, &value)) {
    struct holt__author *author = value;
    author->was_refused = false;
  }
}

const char *holt__author_name(struct holt__author *author) {
  if (!author->is_disputed && author->node[0] != '\0') return author->node;
  size_t len = strlen(author->node);
  memcpy(author->disputed, author->node, len);
  memcpy(author->disputed + len, "?", sizeof "?");
  return author->disputed;
}

struct holt__author_info holt__author_info(struct holt_journal *j, uint32_t number) {
  struct holt__author *author = holt__author(j, number);
  return (struct holt__author_info){.key = author->key,
                                    .name = holt__author_name(author),
                                    .proof = bytes_of(&author->proof),
                                    .proof_version = author->proof_version,
                                    .proven_to = author->proven_to,
                                    .is_disputed = author->is_disputed,
                                    .is_reissued = author->is_reissued};
}

bool holt__author_claims(struct holt_journal *j, const uint8_t *key, const struct holt_identity *identity) {
  uint32_t number;
  if (holt_dag_author_find(j->dag, key, &number) != 0) return false;
  return holt_identity_is(identity, holt__author(j, number)->node);
}

bool holt__author_is_own(const struct holt_journal *j, const struct holt__author *author) {
  return memcmp(author->directory, holt_signer_public(j->all->directory_key), HOLT_DAG_KEY) == 0;
}

/* --- Proofs --------------------------------------------------------------------------------------------- */

static struct holt_writer statement_of(const struct holt_journal *j, const uint8_t *key,
                                       const uint8_t *directory, const char *node) {
  struct holt_writer statement = {0};
  holt_write_text8(&statement, j->name);
  holt_write_bytes(&statement, key, HOLT_DAG_KEY);
  holt_write_bytes(&statement, directory, HOLT_DAG_KEY);
  holt_write_text8(&statement, node);
  return statement;
}

static void prove(struct holt_journal *j, const uint8_t *key, const char *node, struct holt_writer *out) {
  const struct holt_identity *own = holt__own_identity(j);
  out->len = 0;
  if (own == NULL || !holt_identity_is(own, node)) return;
  struct holt_writer statement = statement_of(j, key, holt_signer_public(j->all->directory_key), node);
  if (j->all->ops->prove(j->all->arg, PURPOSE, bytes_of(&statement), out) != 0) out->len = 0;
  holt_writer_free(&statement);
}

void holt__proof_make(struct holt_journal *j, const uint8_t *key, struct holt_writer *out) {
  prove(j, key, j->all->node_name, out);
}

static struct holt__judgment judge(struct holt_journal *j, const struct holt__author *author,
                                   struct holt_buf proof) {
  struct holt__judgment judgment = {.verdict = HOLT__UNPROVEN};
  if (proof.len == 0 || holt__own_identity(j) == NULL) return judgment;
  struct holt_signatory signatory;
  struct holt_writer statement = statement_of(j, author->key, author->directory, author->node);
  int rc = j->all->ops->check(j->all->arg, PURPOSE, bytes_of(&statement), proof, &signatory);
  if (rc == 0 && holt_identity_is(signatory.identity, author->node)) {
    judgment.verdict = signatory.is_revoked ? HOLT__REVOKED : HOLT__PROVEN;
    judgment.is_denied = !holt__has_right(j, signatory.identity, HOLT_MAY_APPEND);
    judgment.from_s = signatory.from_s;
    judgment.authority = signatory.authority;
  }
  holt_signatory_close(&signatory);
  holt_writer_free(&statement);
  return judgment;
}

struct holt__judgment holt__author_judge(struct holt_journal *j, struct holt__author *author) {
  if (author->judged_with != j->all->keys_version)
    author->judgment = judge(j, author, bytes_of(&author->proof));
  author->judged_with = j->all->keys_version;
  return author->judgment;
}

/* The order is strict, so two holders never swap two proofs for ever. */
static bool is_better(struct holt__judgment offered, struct holt__judgment present) {
  if (offered.verdict == HOLT__UNPROVEN) return false;
  if (present.verdict == HOLT__UNPROVEN) return true;
  if (offered.is_denied != present.is_denied) return present.is_denied;
  if (offered.verdict != present.verdict) return offered.verdict > present.verdict;
  return offered.from_s > present.from_s;
}

/* Other holders need no news of a plain renewal, because the former proof stays good. They do once its
 * certificate is revoked, and when its authority is being replaced. */
static bool is_news(struct holt_journal *j, struct holt__author *author, struct holt__judgment offered) {
  if (author->proof.len == 0) return false;
  struct holt__judgment present = holt__author_judge(j, author);
  return present.verdict != HOLT__PROVEN || present.authority != offered.authority;
}

static void replace(struct holt_journal *j, struct holt__author *author, struct holt_buf proof,
                    struct holt__judgment judgment) {
  if (is_news(j, author, judgment)) author->is_reissued = true;
  set_proof(author, proof);
  author->judgment = judgment;
  if (judgment.verdict == HOLT__PROVEN) {
    author->proven_to = UINT64_MAX;
    author->is_disputed = false;
  }
  holt__author_save(j, author);
  if (author->is_reissued) {
    holt__replicas_owe(j, HOLT__OWE_PROOFS);
    holt__journal_stir(j);
  }
  if (author->was_refused) holt__replicas_restart(j); /* The refused entries come again. */
  author->was_refused = false;
}

/* A first proof is kept even if it proves nothing here: the next holder may know its authority. */
void holt__author_offer(struct holt_journal *j, struct holt__author *author, struct holt_buf proof) {
  if (proof.len == 0 || proof.len > PROOF_BYTES_MAX) return;
  if (proof.len == author->proof.len && memcmp(proof.data, author->proof.data, proof.len) == 0) return;
  struct holt__judgment offered = judge(j, author, proof);
  if (author->proof.len == 0 || is_better(offered, holt__author_judge(j, author)))
    replace(j, author, proof, offered);
}

void holt__author_offer_entry(struct holt_journal *j, struct holt__author *author, struct holt_buf bytes) {
  struct holt_dag_entry entry;
  if (holt_dag_entry_decode(bytes, &j->options.limits, &entry) != 0) return;
  if (entry.kind != HOLT_DAG_HORIZON || entry.name.len != strlen(HOLT__PROOF_NAME)) return;
  if (memcmp(entry.name.data, HOLT__PROOF_NAME, entry.name.len) == 0)
    holt__author_offer(j, author, entry.payload);
}

void holt__authors_self_opened(struct holt_journal *j, const struct holt_dag_certificate *opening,
                               struct holt_buf proof) {
  holt__author_opened(j, j->self, opening);
  holt__author_offer(j, holt__author(j, j->self), proof);
}

void holt__author_renew(struct holt_journal *j, uint32_t number) {
  struct holt__author *author = holt__author(j, number);
  if (author->signed_with == j->all->keys_version) return;
  author->signed_with = j->all->keys_version;
  const struct holt_identity *own = holt__own_identity(j);
  if (own == NULL || !holt__has_right(j, own, HOLT_MAY_APPEND)) return;
  if (author->proof.len == 0 || !holt__author_is_own(j, author)) return;
  if (j->all->ops->is_own_proof(j->all->arg, bytes_of(&author->proof))) return;
  struct holt_writer proof = {0};
  prove(j, author->key, author->node, &proof);
  if (proof.len > 0) replace(j, author, bytes_of(&proof), judge(j, author, bytes_of(&proof)));
  holt_writer_free(&proof);
}

void holt__proof_received(struct holt_journal *j, struct holt_buf message,
                          const struct holt_identity *sender) {
  uint32_t number;
  if (message.len < HOLT_DAG_KEY || holt_dag_author_find(j->dag, message.data, &number) != 0) return;
  struct holt__author *author = holt__author(j, number);
  if (message.len > HOLT_DAG_KEY)
    holt__author_offer(j, author, holt_buf(message.data + HOLT_DAG_KEY, message.len - HOLT_DAG_KEY));
  else if (!holt__is_limited(j, sender) || holt_identity_is(sender, author->node))
    author->is_disputed_elsewhere = true;
}

bool holt__author_find_proven(struct holt_journal *j, uint32_t of, uint32_t *number) {
  const struct holt__author *author = holt__author(j, of);
  for (*number = holt_dag_author_count(j->dag); (*number)-- > 0;) {
    struct holt_dag_author indexed;
    holt_dag_author(j->dag, *number, &indexed);
    if (memcmp(indexed.directory, author->directory, HOLT_DAG_KEY) != 0) continue;
    const struct holt__author *other = holt__author(j, *number);
    if (other->proven_to > 0 && strcmp(other->node, author->node) == 0) return true;
  }
  return false;
}
