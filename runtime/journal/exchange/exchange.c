/* exchange.c - one journal and its neighbours: telling what is here, sending what they lack.
 *
 * - A connection begins with what each side has. Then one cursor a neighbour walks the arrival log and sends
 * what that one lacks, as far as there is credit: catching up and being live are the same.
 * - A greeting comes before that, so that each side knows which authors the other is interested in. A side
 * that withholds authors ends its full "have" only when it has heard which of them the other knows.
 * - What is told is durable: a full "have" waits until no commit is under way, later news are made from the
 * entries of the commit.
 * - A neighbour whose certificate has no right to the journal is told and sent nothing. One that may only
 * append is treated as one that only sends, and can ask for its own entries only.
 * - Message: name of the journal, a byte of flags, then one message of dag/exchange.h, or a proof. */
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "journal/authors/authors.h"
#include "journal/core/core.h"
#include "link/rights.h"

/* Holders of 0.1.0 ignore all flags but the first. */
enum {
  ASKS = 1,          /* answer with all that you have */
  SELECTS = 2,       /* the sender understands greetings and withheld authors */
  ONE_WAY = 4,       /* the sender takes no entries */
  WAITS = 8,         /* the last message of a full "have" that has no end yet */
  TAKES_PROOFS = 16, /* the sender understands the next flag */
  PROOF = 32,        /* the message is the key of a chain and its proof: see authors.h */
  TAKES_ALL = 64     /* a list of folders that the sender has sent earlier is void */
};

/* --- Sending ----------------------------------------------------------------------------------------------
 */

static void begin_message(struct holt_journal *j, uint8_t flags) {
  j->out.len = 0;
  if (j->options.author_count == 0 || j->options.author_count > HOLT_DAG_TAKES_MAX) flags |= TAKES_ALL;
  holt_write_text8(&j->out, j->name);
  holt_write_u8(&j->out, flags | SELECTS | TAKES_PROOFS | (j->options.is_one_way ? ONE_WAY : 0));
}

static void post(struct holt_journal *j, const struct holt__exchange *x) {
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_JOURNAL, j->out.len);
  if (msg == NULL) return;
  memcpy(msg->data, j->out.data, j->out.len);
  msg->is_quiet = true;
  msg->born_ms = holt_env_now_ms(j->all->env); /* 0 would be very old, and dropped as expired */
  holt_link_send(x->station->link, HOLT_LANE_JOURNAL, msg);
  holt_msg_release(msg);
}

/* Appends the author's horizon to `refs`, unless the neighbour has it. */
static void note_horizon(struct holt__exchange *x, uint32_t author, struct holt_writer *refs) {
  struct holt_dag_ref ref;
  if (holt_dag_link_next_horizon(x->link, author, &ref))
    holt_dag_ref_write(holt_writer_grow(refs, HOLT_DAG_REF), &ref);
}

/* Frees `refs`. */
static void post_horizons(struct holt_journal *j, struct holt__exchange *x, struct holt_writer *refs) {
  size_t count = refs->len / HOLT_DAG_REF;
  for (size_t done = 0; done < count; done += HOLT_DAG_HORIZON_REFS) {
    size_t here = count - done < HOLT_DAG_HORIZON_REFS ? count - done : HOLT_DAG_HORIZON_REFS;
    begin_message(j, 0);
    if (holt__keep_horizon(j, refs->data + done * HOLT_DAG_REF, (uint32_t)here, &j->out)) post(j, x);
  }
  holt_writer_free(refs);
}

static void tell_horizons(struct holt_journal *j, struct holt__exchange *x) {
  struct holt_writer refs = {0};
  for (uint32_t author = 0; author < holt_dag_author_count(j->dag); author++)
    if (holt_dag_link_shows(x->link, author)) note_horizon(x, author, &refs);
  post_horizons(j, x, &refs);
  x->owes_horizons = false;
}

/* News of these tips, as far as the neighbour wants them; with none at all, the greeting. */
static void tell_tips(struct holt_journal *j, const struct holt__exchange *x, const struct holt_dag_ref *refs,
                      size_t count) {
  uint16_t told = 0;
  begin_message(j, 0);
  holt_write_u8(&j->out, HOLT_DAG_HAVE);
  holt_write_u8(&j->out, 0);
  size_t count_at = j->out.len;
  holt_write_u16(&j->out, 0);
  for (size_t i = 0; i < count; i++) {
    if (!holt_dag_link_wants_news(x->link, &refs[i])) continue;
    if (!holt__may_see(j, x, refs[i].author)) continue;
    holt_dag_ref_write(holt_writer_grow(&j->out, HOLT_DAG_REF), &refs[i]);
    holt_write_u8(&j->out, HOLT_DAG_TIP_ONLY);
    told++;
  }
  holt_put_u16(j->out.data + count_at, told);
  if (told > 0 || count == 0) post(j, x);
}

static void tell_all(struct holt_journal *j, struct holt__exchange *x) {
  uint32_t chain = 0;
  x->owes_end = x->heard != HOLT__HEARD_TIPS && holt_dag_link_withholds(x->link);
  holt_dag_link_reset_horizons(x->link);
  if (!x->owes_end) tell_horizons(j, x);
  begin_message(j, 0);
  if (holt_dag_takes_encode(j->dag, &j->out)) post(j, x);
  begin_message(j, x->asks ? ASKS : 0);
  size_t flags_at = j->out.len - 1;
  while (holt_dag_have_shown(j->dag, x->link, !x->owes_end, &chain, &j->out)) {
    if (x->owes_end && chain == HOLT_DAG_NO_CHAIN) j->out.data[flags_at] |= WAITS;
    post(j, x);
    begin_message(j, x->asks ? ASKS : 0);
  }
  x->owes_have = x->asks = false;
}

static void send_opening(struct holt_journal *j, struct holt__exchange *x, uint32_t chain);

static void post_proof(struct holt_journal *j, const struct holt__exchange *x,
                       const struct holt__author *author) {
  begin_message(j, PROOF);
  holt_write_bytes(&j->out, author->key, sizeof author->key);
  holt_write_bytes(&j->out, author->proof.data, author->proof.len);
  post(j, x);
}

/* The neighbour would take the word of the node whose name is claimed, or know nothing against the claim. */
static void tell_dispute(struct holt_journal *j, const struct holt__exchange *x,
                         const struct holt__author *author) {
  begin_message(j, PROOF);
  holt_write_bytes(&j->out, author->key, sizeof author->key);
  post(j, x);
}

/* A later chain may prove that the folder of an unproven one has its name. The neighbour needs that first. */
static void tell_folder_proof(struct holt_journal *j, struct holt__exchange *x,
                              const struct holt__author *author) {
  uint32_t number;
  struct holt_dag_author proven;
  if (holt__own_identity(j) == NULL || !holt__author_find_proven(j, author, &number)) return;
  holt_dag_author(j->dag, number, &proven);
  if (proven.horizon == 0 && holt_dag_link_lacks(x->link, proven.chain, 1)) send_opening(j, x, proven.chain);
  post_proof(j, x, holt__author(j, number));
}

/* What is known of an author's name goes once a connection, and again with each new proof. */
static void tell_proof(struct holt_journal *j, struct holt__exchange *x, uint32_t number) {
  struct holt__author *author = holt__author(j, number);
  if (!x->takes_proofs) return;
  if (author->proof.len > 0) holt__author_renew(j, author);
  size_t at = (size_t)number * sizeof(uint32_t);
  uint32_t mark = author->proof_version + 1; /* 0 means that nothing was told. */
  while (x->proofs_sent.len <= at) holt_write_u32(&x->proofs_sent, 0);
  if (holt_get_u32(x->proofs_sent.data + at) == mark) return;
  holt_put_u32(x->proofs_sent.data + at, mark);
  if (author->proof.len > 0) post_proof(j, x, author);
  if (author->proven_to == 0) tell_folder_proof(j, x, author);
  if (author->is_disputed) tell_dispute(j, x, author);
}

/* The successors of revoked proofs, for chains that the neighbour has already. */
static void tell_reissued(struct holt_journal *j, struct holt__exchange *x) {
  x->owes_proofs = false;
  if (holt__own_identity(j) == NULL || x->interest == HOLT_DAG_NAMED) return;
  for (uint32_t number = 0; number < holt_dag_chain_count(j->dag); number++) {
    struct holt_dag_chain chain;
    holt_dag_chain(j->dag, number, &chain);
    if (!holt_dag_link_holds(x->link, number, chain.first)) continue;
    struct holt__author *author = holt__author(j, chain.author);
    holt__author_renew(j, author);
    if (author->is_reissued) tell_proof(j, x, chain.author);
  }
}

static void ask(struct holt_journal *j, const struct holt__exchange *x, const struct holt_dag_ref *ref) {
  begin_message(j, 0);
  if (holt_dag_want_encode(j->dag, ref, &j->out) == 0) post(j, x);
}

/* For one entry that should be here: with only the one before it, so that it is sent although its successors
 * are here. */
void holt__exchange_ask_again(struct holt_journal *j, const struct holt__exchange *x,
                              const struct holt_dag_ref *ref, const struct holt_dag_ref *before) {
  if (x->station->link == NULL) return;
  begin_message(j, 0);
  holt_write_u8(&j->out, HOLT_DAG_WANT);
  holt_dag_ref_write(holt_writer_grow(&j->out, HOLT_DAG_REF), ref);
  holt_write_u8(&j->out, before->number > 0);
  if (before->number > 0) {
    holt_write_u64(&j->out, before->number);
    holt_write_bytes(&j->out, before->hash, sizeof before->hash);
  }
  post(j, x);
}

/* --- Neighbours -------------------------------------------------------------------------------------------
 */

struct holt__exchange *holt__exchange_of(struct holt_journal *j, const struct holt__station *station) {
  HOLT_LIST_EACH(&j->exchanges, at, next) {
    struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    if (x->station == station) return x;
  }
  return NULL;
}

/* The certificate that the link has now decides. The station keeps it for runs that outlast the link. */
static bool may_share(const struct holt_journal *j, struct holt__station *station) {
  if (station->link != NULL) {
    holt_identity_release(station->identity);
    station->identity = holt_link_retain_identity(station->link);
  }
  return holt__has_right(j, station->identity, HOLT_MAY_FETCH) ||
         holt__has_right(j, station->identity, HOLT_MAY_APPEND);
}

void holt__exchange_open(struct holt_journal *j, struct holt__station *station, bool asks) {
  if (!may_share(j, station)) return;
  struct holt__exchange *x = holt__exchange_of(j, station);
  if (x == NULL) {
    x = holt_alloc(sizeof *x);
    x->station = station;
    x->link = holt_dag_link_new(j->dag, station->source);
    x->range_chain = HOLT_DAG_NO_CHAIN;
    x->owes_greeting = true;
    x->may_fetch = holt__has_right(j, station->identity, HOLT_MAY_FETCH);
    if (!x->may_fetch) x->interest = HOLT_DAG_NAMED;
    holt_dag_link_set_interest(x->link, x->interest);
    holt_list_push(&j->exchanges, &x->node);
  }
  /* A holder of 0.1.0 that has spoken before we listened answers a full "have" only. */
  if (asks && x->heard == HOLT__HEARD_NOTHING) x->heard = HOLT__HEARD_GREETING;
  x->owes_have = true;
  x->asks = x->asks || asks;
  holt__journal_stir(j);
}

void holt__exchange_close(struct holt_journal *j, struct holt__exchange *x) {
  holt__unshared_look(j);
  /* Copies of these runs from others were dropped as duplicates, so the exchanges begin anew. */
  if (holt__is_limited(j, x->station->identity) && holt_dag_pen_drop(j->dag, x->station->source)) {
    holt__exchange_restart(j);
    holt__journal_stir(j);
  }
  holt_writer_free(&x->proofs_sent);
  holt_dag_source_gone(j->dag, x->station->source);
  holt_dag_link_free(x->link);
  holt_list_remove(&x->node);
  free(x);
}

void holt__exchange_restart(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->exchanges, at, next) {
    struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    x->owes_have = x->asks = true;
    if (x->heard == HOLT__HEARD_TIPS) x->heard = HOLT__HEARD_GREETING;
  }
}

void holt__exchange_warn_of_lists(const struct holt_journal *j) {
  HOLT_LIST_EACH(&j->exchanges, at, next) {
    const struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    if (x->takes_proofs || x->heard != HOLT__HEARD_TIPS) continue;
    holt_log(HOLT_LOG_WARN,
             "journal '%s': '%s' runs an older holt, and follows the former 'authors' or 'fetch' until it "
             "connects again; restart either node",
             j->name, x->station->name);
  }
}

void holt__exchange_again(struct holt_journal *j, uint64_t source) {
  HOLT_LIST_EACH(&j->exchanges, at, next) {
    struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    if (x->station->source == source) x->owes_have = true;
  }
}

void holt__exchange_proofs(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->exchanges, at, next) HOLT_CONTAINER(at, struct holt__exchange, node)->owes_proofs = true;
  holt__journal_stir(j);
}

void holt__exchange_horizons(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->exchanges, at, next)
    HOLT_CONTAINER(at, struct holt__exchange, node)->owes_horizons = true;
}

void holt__exchange_admitted(struct holt_journal *j, const struct holt_dag_admitted *admitted) {
  HOLT_LIST_EACH(&j->exchanges, at, next)
    holt_dag_link_admitted(HOLT_CONTAINER(at, struct holt__exchange, node)->link, admitted);
}

static bool is_forked(struct holt_journal *j, const struct holt_dag_ref *ref) {
  struct holt_dag_author author;
  uint32_t number;
  if (holt_dag_author_find(j->dag, ref->author, &number) != 0) return false;
  holt_dag_author(j->dag, number, &author);
  return author.is_forked;
}

/* A "have" of these tips; of an author that forked all tips must be told: everything, then. */
void holt__exchange_news(struct holt_journal *j, const struct holt_dag_ref *refs, size_t count) {
  bool has_fork = false;
  if (count == 0) return;
  for (size_t i = 0; i < count; i++) has_fork = has_fork || is_forked(j, &refs[i]);
  HOLT_LIST_EACH(&j->exchanges, at, next) {
    struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    if (has_fork) x->owes_have = true;
    if (!x->owes_have && x->station->link != NULL) tell_tips(j, x, refs, count);
  }
}

/* --- What they lack ---------------------------------------------------------------------------------------
 */

/* The position of `number` of `chain`, or of the first entry of it that is kept behind that. */
static uint64_t place_of(struct holt_journal *j, uint32_t chain_number, uint64_t number) {
  uint64_t position = 0;
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  holt_dag_chain(j->dag, chain_number, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  if (number <= author.horizon) number = author.horizon + 1;
  int rc =
      number > chain.tip ? HOLT_ENOTFOUND : holt__journal_entry(j, chain_number, number, NULL, &position);
  return rc == 0 && position > 0 ? position : holt_logstore_next(j->log);
}

/* Whether entries of the chain's author are gone: its opening is kept, but lies apart, or before them in the
 * log. */
static bool is_cut(const struct holt_journal *j, uint32_t chain_number) {
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  holt_dag_chain(j->dag, chain_number, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  return author.horizon > 0;
}

/* What who knows nothing of the author needs first. */
static void send_opening(struct holt_journal *j, struct holt__exchange *x, uint32_t chain) {
  struct holt_kv_txn *txn;
  struct holt_logstore_entry entry;
  struct holt_dag_pack pack = {0};
  if (holt_kv_begin(j->all->kv, &txn) != 0) return;
  begin_message(j, 0);
  holt_dag_pack_begin(&pack, &j->out);
  int rc = holt_logstore_get_number(j->log, txn, chain, 1, &entry);
  if (rc == 0) holt_dag_pack_add(&pack, entry.bytes, entry.signature, &j->options.limits);
  holt_kv_end(txn);
  if (holt_dag_pack_end(&pack) == 0) return;
  holt_dag_link_sent(x->link, chain, 1);
  post(j, x);
}

static void put_cursor(struct holt_journal *j, struct holt__exchange *x) {
  uint32_t chains = holt_dag_chain_count(j->dag);
  x->cursor = holt_logstore_next(j->log);
  for (uint32_t chain = 0; chain < chains; chain++) {
    uint64_t from = holt_dag_link_lacks_from(x->link, chain);
    if (from == 1 && is_cut(j, chain)) send_opening(j, x, chain);
    uint64_t position = from > 0 ? place_of(j, chain, from) : x->cursor;
    if (position < x->cursor) x->cursor = position;
  }
}

/* The horizons that an entry's parents may lie below. */
static void note_parents(struct holt_journal *j, struct holt__exchange *x, struct holt_buf entry,
                         struct holt_writer *refs) {
  const uint8_t *parents = entry.data + HOLT_DAG_HEAD;
  for (size_t i = 0; i < parents[0]; i++) {
    uint32_t author;
    if (holt_dag_author_find(j->dag, parents + 1 + i * HOLT_DAG_REF, &author) == 0)
      note_horizon(x, author, refs);
  }
}

/* Sends what the run in j->out rests on and was withheld: `horizons`, which are freed, and its author's
 * horizon, opening and proof. `first` is the number of its first entry. */
static void introduce(struct holt_journal *j, struct holt__exchange *x, uint32_t chain_number, uint64_t first,
                      struct holt_writer *horizons) {
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  struct holt_writer run = j->out;
  j->out = (struct holt_writer){0};
  holt_dag_chain(j->dag, chain_number, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  note_horizon(x, chain.author, horizons);
  post_horizons(j, x, horizons);
  if (author.horizon > 0 && holt_dag_link_lacks(x->link, author.chain, 1)) send_opening(j, x, author.chain);
  if (first > 1) tell_proof(j, x, chain.author);
  holt_writer_free(&j->out);
  j->out = run;
}

/* No signature lies beside the entries in the pack: the last of them was mended, by a run that went on behind
 * it. So does this one, wherever what follows lies. */
static void pack_on(struct holt_journal *j, struct holt__exchange *x, struct holt_dag_pack *pack,
                    uint32_t chain, uint64_t number, struct holt_writer *horizons) {
  struct holt_kv_txn *txn;
  struct holt_logstore_entry entry;
  if (holt_kv_begin(j->all->kv, &txn) != 0) return;
  while (pack->cut_count == 0 && holt_logstore_get_number(j->log, txn, chain, number, &entry) == 0 &&
         holt_dag_pack_add(pack, entry.bytes, entry.signature, &j->options.limits) == 0) {
    note_parents(j, x, entry.bytes, horizons);
    number++;
  }
  holt_kv_end(txn);
}

/* Pack entries from `position` on that lie beside each other, are of one chain and lacked; with `to` not 0
 * all of them up to the first signature at or behind that number. Returns how many entries went out;
 * *position is moved behind what was looked at. */
static uint32_t send_run(struct holt_journal *j, struct holt__exchange *x, uint64_t *position, uint64_t to,
                         unsigned *looks) {
  struct holt_dag_pack pack = {0};
  struct holt_writer horizons = {0};
  struct holt_logstore_scan scan;
  struct holt_logstore_entry entry;
  uint64_t at = *position, began = at, first = 0;
  uint32_t chain = HOLT_DAG_NO_CHAIN;
  begin_message(j, 0);
  holt_dag_pack_begin(&pack, &j->out);
  holt_logstore_scan(&scan, j->log, at);
  while (*looks > 0) {
    int rc = holt_logstore_scan_next(&scan, &entry);
    if (rc != 0 && rc != HOLT_ECORRUPT) {
      if (rc != HOLT_ENOTFOUND) *looks = 0; /* again on a later turn */
      break;
    }
    at = entry.arrival;
    bool is_wanted = rc == 0 && (to > 0 || holt_dag_link_lacks(x->link, entry.chain, entry.number));
    if (is_wanted && to > 0) is_wanted = entry.chain == x->range_chain; /* It may have no right to another. */
    if (pack.count > 0 && (!is_wanted || entry.chain != chain || at != began + pack.count)) break;
    if (pack.cut_count > 0 && pack.cut >= HOLT__SEND_BYTES) break;
    if (to > 0 && pack.cut_count > 0 && first + pack.cut_count > to) break;
    --*looks;
    if (!is_wanted) {
      if (to > 0) break;
      *position = at + 1;
      continue;
    }
    if (pack.count == 0) {
      began = at;
      chain = entry.chain;
      first = entry.number;
    }
    if (holt_dag_pack_add(&pack, entry.bytes, entry.signature, &j->options.limits) != 0) break;
    note_parents(j, x, entry.bytes, &horizons);
    *position = at + 1;
    if (pack.count > 0 && *looks == 0 && pack.cut_count < pack.count) ++*looks; /* up to its signature */
  }
  holt_logstore_scan_close(&scan);
  uint32_t beside = pack.count;
  if (pack.count > 0 && pack.cut_count == 0) pack_on(j, x, &pack, chain, first + pack.count, &horizons);
  uint32_t count = holt_dag_pack_end(&pack);
  if (chain != HOLT_DAG_NO_CHAIN) introduce(j, x, chain, first, &horizons);
  if (count == 0) return 0;
  *position = began + (count < beside ? count : beside);
  holt_dag_link_sent(x->link, chain, first + count - 1);
  post(j, x);
  return count;
}

static bool send_range(struct holt_journal *j, struct holt__exchange *x) {
  struct holt_dag_range range;
  unsigned looks = HOLT__LOOK_ENTRIES;
  if (x->range_chain == HOLT_DAG_NO_CHAIN) {
    if (!holt_dag_link_next_range(x->link, &range)) return false;
    if (range.to == 1 && is_cut(j, range.chain)) {
      send_opening(j, x, range.chain);
      return true;
    }
    x->range_chain = range.chain;
    x->range_next = range.from;
    x->range_to = range.to;
  }
  uint64_t position = place_of(j, x->range_chain, x->range_next);
  uint32_t count = send_run(j, x, &position, x->range_to, &looks);
  x->range_next += count;
  if (count == 0 || x->range_next > x->range_to) x->range_chain = HOLT_DAG_NO_CHAIN;
  return true;
}

/* Whether there is more to send than the loop should wait for. */
static bool pump(struct holt_journal *j, struct holt__exchange *x) {
  unsigned looks = HOLT__LOOK_ENTRIES;
  struct holt_link *link = x->station->link;
  while (link != NULL && holt_link_is_up(link) && holt_dag_link_is_ready(x->link)) {
    if (holt_link_room(link, HOLT_LANE_JOURNAL, HOLT__SEND_BYTES) != 0) return false; /* on_room follows */
    if (send_range(j, x)) continue;
    if (x->interest == HOLT_DAG_NAMED || x->cursor >= holt_logstore_next(j->log)) return false;
    if (looks == 0) return true;
    send_run(j, x, &x->cursor, 0, &looks);
  }
  return false;
}

/* --- Hearing ----------------------------------------------------------------------------------------------
 */

static void take_run(struct holt_journal *j, struct holt__station *station, struct holt_buf body,
                     uint64_t number, bool is_proof) {
  struct holt__inbound *inbound = holt_alloc(sizeof *inbound + body.len);
  inbound->station = station;
  inbound->number = number;
  inbound->is_proof = is_proof;
  inbound->len = body.len;
  memcpy(inbound->message, body.data, body.len);
  holt_list_init(&inbound->node);
  holt_list_push(&station->runs, &inbound->of_station);
  holt_list_push(&j->inbox, &inbound->node);
}

/* Any message serves as a greeting. */
static void take_flags(struct holt__exchange *x, uint8_t flags) {
  enum holt_dag_interest interest = flags & SELECTS ? HOLT_DAG_KEPT : HOLT_DAG_ALL;
  x->takes_proofs = flags & TAKES_PROOFS;
  if (flags & TAKES_ALL) holt_dag_link_takes_all(x->link);
  x->interest = (flags & ONE_WAY) || !x->may_fetch ? HOLT_DAG_NAMED : interest;
  holt_dag_link_set_interest(x->link, x->interest);
  if (x->heard == HOLT__HEARD_NOTHING) x->heard = HOLT__HEARD_GREETING;
}

static int take_have(struct holt_journal *j, struct holt__exchange *x, uint8_t flags,
                     const struct holt_dag_message *message) {
  bool is_begun = false;
  int rc = holt_dag_link_have(x->link, message, &is_begun);
  if (is_begun || (flags & WAITS)) {
    x->heard = HOLT__HEARD_TIPS;
    if (x->owes_end || (flags & ASKS)) x->owes_have = true;
  }
  if (holt_dag_link_next_reveal(x->link) && !x->owes_end) x->owes_have = true;
  if (is_begun) {
    x->proofs_sent.len = 0; /* A failed commit over there may have lost them. */
    x->owes_proofs = true;
    put_cursor(j, x);
  }
  if (is_begun) holt__damages_ask(j, x);
  if (j->confirmer_count > 0) holt__keep_soon(j);
  holt__unshared_confirm(j, x);
  holt__emits_look(j);
  return rc;
}

void holt__exchange_message(struct holt_journal *j, struct holt__station *station, uint8_t flags,
                            struct holt_buf body, uint64_t number) {
  struct holt__exchange *x = holt__exchange_of(j, station);
  struct holt_dag_message message;
  if (x == NULL && !may_share(j, station)) {
    holt_link_deny(station->link, HOLT_MAY_SHARE, j->name, strlen(j->name));
    return;
  }
  if (x != NULL && (flags & PROOF)) {
    take_run(j, station, body, number, true);
    holt__journal_stir(j);
    return;
  }
  int rc = x == NULL ? HOLT_EPROTOCOL : holt_dag_message_decode(body, &message);
  if (rc == 0) take_flags(x, flags);
  if (rc == 0 && message.type == HOLT_DAG_HAVE) {
    rc = take_have(j, x, flags, &message);
  } else if (rc == 0 && message.type == HOLT_DAG_WANT) {
    if (holt__may_see(j, x, message.ref.author)) rc = holt_dag_link_asked(x->link, &message);
    if (rc == HOLT_ENOTFOUND || rc == HOLT_EFULL) rc = 0; /* it asks again, or another */
  } else if (rc == 0 && message.type == HOLT_DAG_TAKES) {
    holt_dag_link_takes(x->link, &message);
  } else if (rc == 0 && message.type == HOLT_DAG_RUN) {
    take_run(j, station, body, number, false);
  } else if (rc == 0 && !j->options.is_one_way) {
    rc = holt__journal_horizon_told(j, station, &message);
  }
  if (rc != 0 && x != NULL) {
    struct holt_err err;
    holt_err_set(&err, HOLT_EPROTOCOL, "journal '%s': a message of %s was refused: %s", j->name,
                 station->name, holt_err_text(rc));
    j->counts.refused++;
    holt__journal_tell(j, HOLT_JOURNAL_REFUSED, station->name, 0, &err);
  }
  holt__journal_stir(j);
}

/* --- Every turn -------------------------------------------------------------------------------------------
 */

bool holt__exchange_wants_quiet(const struct holt_journal *j) {
  HOLT_LIST_EACH(&j->exchanges, at, next) {
    const struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    if (x->owes_have && x->heard != HOLT__HEARD_NOTHING) return true;
  }
  return false;
}

static void ask_for_missing(struct holt_journal *j) {
  struct holt_dag_want want;
  while (holt_dag_next_want(j->dag, &want))
    HOLT_LIST_EACH(&j->exchanges, at, next) {
      struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
      if (x->station->source == want.source && x->station->link != NULL) ask(j, x, &want.ref);
    }
}

/* Once a connection: all that the other told us of is durable here. */
static void look_caught_up(struct holt_journal *j, struct holt__exchange *x) {
  if (x->was_caught_up || !holt_dag_link_is_caught_up(x->link)) return;
  x->was_caught_up = true;
  holt__journal_tell(j, HOLT_JOURNAL_SYNCED, x->station->name, 0, NULL);
}

void holt__exchange_turn(struct holt_journal *j) {
  bool is_quiet = !j->commit.is_busy && holt_list_is_empty(&j->pending), is_more = false;
  ask_for_missing(j);
  HOLT_LIST_EACH(&j->exchanges, at, next) {
    struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    struct holt_dag_ref ref;
    if (x->station->link == NULL || !holt_link_is_up(x->station->link)) continue;
    if (x->heard == HOLT__HEARD_NOTHING) {
      if (x->owes_greeting) tell_tips(j, x, NULL, 0);
      x->owes_greeting = false;
      continue;
    }
    if (x->owes_horizons) tell_horizons(j, x); /* before what rests on them */
    if (x->owes_have && is_quiet) {
      tell_all(j, x);
      is_more = true; /* what was put off for it goes on, whether or not anything comes in */
    }
    if (x->owes_proofs) tell_reissued(j, x);
    if (is_quiet) look_caught_up(j, x);
    while (holt_dag_link_next_want(x->link, &ref)) ask(j, x, &ref);
    is_more = pump(j, x) || is_more;
  }
  if (is_more) holt__journal_stir(j);
}
