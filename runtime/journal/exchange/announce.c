/* announce.c - the small messages to a neighbour: tips, horizons, openings, proofs and requests. */
#include "journal/authors/authors.h"
#include "journal/exchange/exchange_impl.h"
#include "journal/storage/pages.h"
#include "journal/storage/storage.h"

enum { OPENINGS_MAX = 64 }; /* The loop loads and verifies so many authors in one turn of a pass. */

void holt__exchange_begin(struct holt_journal *j, uint8_t flags) {
  j->exchanges->out.len = 0;
  if (j->options.author_count == 0 || j->options.author_count > HOLT_DAG_TAKES_MAX) flags |= TAKES_ALL;
  if (j->options.is_one_way) flags |= ONE_WAY;
  holt_write_text8(&j->exchanges->out, j->name);
  holt_write_u8(&j->exchanges->out, flags | FEATURES);
}

void holt__exchange_post(struct holt_journal *j, const struct holt__exchange *x) {
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_JOURNAL, j->exchanges->out.len);
  if (msg == NULL) return;
  memcpy(msg->data, j->exchanges->out.data, j->exchanges->out.len);
  msg->is_quiet = true;
  msg->born_ms = holt_env_now_ms(j->all->env); /* 0 would be very old, and dropped as expired */
  holt_link_send(x->peer->link, HOLT_LANE_JOURNAL, msg);
  holt_msg_release(msg);
}

bool holt__exchange_may_see(struct holt_journal *j, const struct holt__exchange *x, const uint8_t *key) {
  return x->may_fetch || holt__author_claims(j, key, x->peer->identity);
}

/* A neighbour may bring chains under other names: those of its folder before a rename, and those that it
 * passes on. A full HAVE tells it their tips, too. */
bool holt__exchange_may_confirm(struct holt_journal *j, const struct holt__exchange *x, const uint8_t *key) {
  uint32_t author;
  if (holt__exchange_may_see(j, x, key)) return true;
  return holt_dag_author_find(j->dag, key, &author) == 0 && holt_dag_link_shows(link_of(x), author);
}

/* --- Horizons ------------------------------------------------------------------------------------------- */

/* False: nothing was written. */
static bool encode_horizons(struct holt_journal *j, uint8_t *refs, uint32_t count, struct holt_writer *out) {
  struct holt_writer payload = {0};
  bool is_made = holt__journal_sign_horizons(j, refs, count, &payload);
  if (is_made) holt_dag_horizon_encode(holt_buf(payload.data, payload.len), out);
  holt_writer_free(&payload);
  return is_made;
}

void holt__exchange_note_horizon(struct holt__exchange *x, uint32_t author, struct holt_writer *refs) {
  struct holt_dag_ref ref;
  if (holt_dag_link_next_horizon(link_of(x), author, &ref))
    holt_dag_ref_write(holt_writer_grow(refs, HOLT_DAG_REF), &ref);
}

void holt__exchange_post_horizons(struct holt_journal *j, struct holt__exchange *x,
                                  struct holt_writer *refs) {
  size_t count = refs->len / HOLT_DAG_REF;
  for (size_t done = 0; done < count; done += HOLT_DAG_HORIZON_REFS) {
    size_t here = count - done < HOLT_DAG_HORIZON_REFS ? count - done : HOLT_DAG_HORIZON_REFS;
    holt__exchange_begin(j, 0);
    if (encode_horizons(j, refs->data + done * HOLT_DAG_REF, (uint32_t)here, &j->exchanges->out))
      holt__exchange_post(j, x);
  }
  holt_writer_free(refs);
}

void holt__exchange_tell_horizons(struct holt_journal *j, struct holt__exchange *x) {
  struct holt_writer refs = {0};
  uint32_t author = holt_dag_link_take_changes(link_of(x));
  for (; author != HOLT_DAG_NO_AUTHOR; author = holt_dag_changed_after(j->dag, author))
    if (holt_dag_link_shows(link_of(x), author)) holt__exchange_note_horizon(x, author, &refs);
  holt__exchange_post_horizons(j, x, &refs);
  holt__replica_settle(x->replica, HOLT__OWE_HORIZONS);
}

/* --- Tips ----------------------------------------------------------------------------------------------- */

void holt__exchange_tell_tips(struct holt_journal *j, const struct holt__exchange *x,
                              const struct holt_dag_ref *refs, size_t count) {
  uint16_t told = 0;
  holt__exchange_begin(j, 0);
  holt_write_u8(&j->exchanges->out, HOLT_DAG_HAVE);
  holt_write_u8(&j->exchanges->out, 0);
  size_t count_at = j->exchanges->out.len;
  holt_write_u16(&j->exchanges->out, 0);
  for (size_t i = 0; i < count; i++) {
    if (!holt_dag_link_wants_news(link_of(x), &refs[i])) continue;
    if (!holt__exchange_may_confirm(j, x, refs[i].author)) continue;
    holt_dag_ref_write(holt_writer_grow(&j->exchanges->out, HOLT_DAG_REF), &refs[i]);
    holt_write_u8(&j->exchanges->out, HOLT_DAG_TIP_ONLY);
    told++;
  }
  holt_put_u16(j->exchanges->out.data + count_at, told);
  if (told > 0 || count == 0) holt__exchange_post(j, x);
}

void holt__exchange_tell_if_in_memory(struct holt_journal *j, const struct holt__exchange *x) {
  if (j->all->directory != NULL) return;
  holt__exchange_begin(j, 0);
  holt_write_u8(&j->exchanges->out, MAJORITY_ANSWER);
  holt_write_u16(&j->exchanges->out, 0);
  holt_write_text8(&j->exchanges->out, IN_MEMORY);
  holt__exchange_post(j, x);
}

void holt__exchange_tell_all(struct holt_journal *j, struct holt__exchange *x) {
  uint32_t chain = 0;
  uint8_t flags = holt__replica_owes(x->replica, HOLT__OWE_QUESTION) ? ASKS : 0;
  x->owes_end = holt__replica_heard(x->replica) != HOLT__HEARD_TIPS && holt_dag_link_withholds(link_of(x));
  x->active_ms = holt_env_now_ms(j->all->env);
  holt__exchange_tell_if_in_memory(j, x);
  holt_dag_link_reset_horizons(link_of(x));
  if (!x->owes_end) holt__exchange_tell_horizons(j, x);
  holt__exchange_begin(j, 0);
  if (holt_dag_takes_encode(j->dag, &j->exchanges->out)) holt__exchange_post(j, x);
  holt__exchange_begin(j, flags);
  size_t flags_at = j->exchanges->out.len - 1;
  while (holt_dag_have_shown(j->dag, link_of(x), !x->owes_end, &chain, &j->exchanges->out)) {
    if (x->owes_end && chain == HOLT_DAG_NO_CHAIN) j->exchanges->out.data[flags_at] |= WAITS;
    holt__exchange_post(j, x);
    holt__exchange_begin(j, flags);
  }
  holt__replica_settle(x->replica, HOLT__OWE_HAVE | HOLT__OWE_QUESTION);
}

/* A full HAVE without an end voids all that was told before. */
void holt__exchange_withdraw(struct holt_journal *j, const struct holt__exchange *x) {
  if (!holt__journal_is_running(j) || x->peer->link == NULL) return;
  holt__exchange_begin(j, 0);
  holt_write_u8(&j->exchanges->out, HOLT_DAG_HAVE);
  holt_write_u8(&j->exchanges->out, HOLT_DAG_HAVE_BEGIN);
  holt_write_u16(&j->exchanges->out, 0);
  holt__exchange_post(j, x);
}

static bool is_forked(struct holt_journal *j, const struct holt_dag_ref *ref) {
  struct holt_dag_author author;
  uint32_t number;
  if (holt_dag_author_find(j->dag, ref->author, &number) != 0) return false;
  holt_dag_author(j->dag, number, &author);
  return author.is_forked;
}

/* A "have" of these tips; of an author that forked all tips must be told: everything, then. */
void holt__exchanges_announce(struct holt_journal *j, const struct holt_dag_ref *refs, size_t count) {
  bool has_fork = false;
  if (count == 0) return;
  for (size_t i = 0; i < count; i++) has_fork = has_fork || is_forked(j, &refs[i]);
  HOLT_LIST_EACH(&j->exchanges->list, at, next) {
    struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    if (has_fork) holt__replica_owe(x->replica, HOLT__OWE_HAVE);
    if (!holt__replica_owes(x->replica, HOLT__OWE_HAVE) && x->peer->link != NULL)
      holt__exchange_tell_tips(j, x, refs, count);
  }
}

/* --- Openings and proofs -------------------------------------------------------------------------------- */

void holt__exchange_send_opening(struct holt_journal *j, struct holt__exchange *x, uint32_t chain) {
  struct holt_kv_txn *txn;
  struct holt_logstore_entry entry;
  struct holt_dag_pack pack = {0};
  if (holt_kv_begin(j->all->kv, &txn) != 0) return;
  holt__exchange_begin(j, 0);
  holt_dag_pack_begin(&pack, &j->exchanges->out);
  int rc = holt_logstore_get_number(j->log, txn, chain, 1, &entry);
  if (rc == 0) holt_dag_pack_add(&pack, entry.bytes, entry.signature, &j->options.limits);
  holt_kv_end(txn);
  if (holt_dag_pack_end(&pack) == 0) return;
  holt_dag_link_sent(link_of(x), chain, 1);
  holt__exchange_post(j, x);
}

static void post_proof(struct holt_journal *j, const struct holt__exchange *x,
                       const struct holt__author_info *author) {
  holt__exchange_begin(j, PROOF);
  holt_write_bytes(&j->exchanges->out, author->key, HOLT_DAG_KEY);
  holt_write_bytes(&j->exchanges->out, author->proof.data, author->proof.len);
  holt__exchange_post(j, x);
}

/* The neighbour would take the word of the node whose name is claimed, or know nothing against the claim. */
static void tell_dispute(struct holt_journal *j, const struct holt__exchange *x,
                         const struct holt__author_info *author) {
  holt__exchange_begin(j, PROOF);
  holt_write_bytes(&j->exchanges->out, author->key, HOLT_DAG_KEY);
  holt__exchange_post(j, x);
}

/* A later chain may prove that the folder of an unproven one has its name. The neighbour needs that first. */
static void tell_folder_proof(struct holt_journal *j, struct holt__exchange *x, uint32_t unproven) {
  uint32_t number;
  struct holt_dag_author proven;
  if (holt__own_identity(j) == NULL || !holt__author_find_proven(j, unproven, &number)) return;
  holt_dag_author(j->dag, number, &proven);
  if (proven.horizon == 0 && holt_dag_link_lacks(link_of(x), proven.chain, 1))
    holt__exchange_send_opening(j, x, proven.chain);
  struct holt__author_info author = holt__author_info(j, number);
  post_proof(j, x, &author);
}

void holt__exchange_tell_proof(struct holt_journal *j, struct holt__exchange *x, uint32_t number) {
  bool has_proof = holt__author_info(j, number).proof.len > 0;
  if (has_proof) holt__author_renew(j, number);
  struct holt__author_info author = holt__author_info(j, number);
  size_t at = (size_t)number * sizeof(uint32_t);
  uint32_t mark = author.proof_version + 1; /* 0 means that nothing was told. */
  while (x->proofs_sent.len <= at) holt_write_u32(&x->proofs_sent, 0);
  if (holt_get_u32(x->proofs_sent.data + at) == mark) return;
  holt_put_u32(x->proofs_sent.data + at, mark);
  if (has_proof) post_proof(j, x, &author);
  if (author.proven_to == 0) tell_folder_proof(j, x, number);
  if (author.is_disputed) tell_dispute(j, x, &author);
}

static void stir(void *arg) {
  holt__journal_stir(arg);
}

/* Whether a worker has read the opening of the pass's chain. If not, the journal gets a turn once it has. */
static bool has_read_opening(struct holt_journal *j, struct holt__proof_pass *pass) {
  if (pass->chain < pass->read_to || !holt_kv_reads_can_hang(j->all->kv)) return true;
  if (pass->page == NULL) {
    struct holt__page_start starts[OPENINGS_MAX];
    for (uint32_t i = 0; i < OPENINGS_MAX; i++)
      starts[i] = (struct holt__page_start){.chain = pass->chain + i, .number = 1};
    pass->page =
        holt__page_of_runs(j, holt_logstore_next(j->log), holt_buf(starts, sizeof starts), 0, stir, j);
  }
  if (!holt_journal_page_is_done(pass->page)) return false;
  holt_journal_page_free(pass->page);
  pass->page = NULL;
  pass->read_to = pass->chain + OPENINGS_MAX;
  return true;
}

void holt__exchange_end_proof_pass(struct holt__exchange *x) {
  holt_journal_page_free(x->proof_pass.page);
  x->proof_pass = (struct holt__proof_pass){0};
}

void holt__exchange_tell_reissued(struct holt_journal *j, struct holt__exchange *x) {
  struct holt__proof_pass *pass = &x->proof_pass;
  if (!pass->is_active && holt__replica_owes(x->replica, HOLT__OWE_PROOFS)) {
    holt__replica_settle(x->replica, HOLT__OWE_PROOFS);
    pass->is_active = holt__own_identity(j) != NULL && x->interest != HOLT_DAG_NAMED;
  }
  if (!pass->is_active) return;
  for (; x->interest != HOLT_DAG_NAMED && pass->chain < holt_dag_chain_count(j->dag); pass->chain++) {
    struct holt_dag_chain chain;
    holt_dag_chain(j->dag, pass->chain, &chain);
    if (!holt_dag_link_holds(link_of(x), pass->chain, chain.first)) continue;
    if (!holt__author_is_loaded(j, chain.author) && !has_read_opening(j, pass)) return;
    holt__author_renew(j, chain.author);
    if (holt__author_info(j, chain.author).is_reissued) holt__exchange_tell_proof(j, x, chain.author);
  }
  holt__exchange_end_proof_pass(x);
  if (holt__replica_owes(x->replica, HOLT__OWE_PROOFS)) holt__journal_stir(j);
}

/* --- Requests ------------------------------------------------------------------------------------------- */

void holt__exchange_ask(struct holt_journal *j, const struct holt__exchange *x,
                        const struct holt_dag_ref *ref) {
  holt__exchange_begin(j, 0);
  if (holt_dag_want_encode(j->dag, ref, &j->exchanges->out) == 0) holt__exchange_post(j, x);
}

/* For one entry that should be here: with only the one before it, so that it is sent although its successors
 * are here. */
void holt__exchange_request(struct holt_journal *j, const struct holt__exchange *x,
                            const struct holt_dag_ref *ref, const struct holt_dag_ref *before) {
  if (x->peer->link == NULL) return;
  holt__exchange_begin(j, 0);
  holt_write_u8(&j->exchanges->out, HOLT_DAG_WANT);
  holt_dag_ref_write(holt_writer_grow(&j->exchanges->out, HOLT_DAG_REF), ref);
  holt_write_u8(&j->exchanges->out, before->number > 0);
  if (before->number > 0) {
    holt_write_u64(&j->exchanges->out, before->number);
    holt_write_bytes(&j->exchanges->out, before->hash, sizeof before->hash);
  }
  holt__exchange_post(j, x);
}

void holt__exchanges_request(struct holt_journal *j, const struct holt_dag_ref *ref,
                             const struct holt_dag_ref *before) {
  HOLT_LIST_EACH(&j->exchanges->list, at, next)
    holt__exchange_request(j, HOLT_CONTAINER(at, struct holt__exchange, node), ref, before);
}
