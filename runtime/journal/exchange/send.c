/* send.c - the entries that a neighbour lacks or has asked for, sent as runs.
 *
 * - A neighbour that is up to date gets the newest entries from memory.
 * - For one that is behind, a worker finds the first entry that it lacks, and reads one page at a time.
 * - A page cannot be read: it is requested again.
 * - Entries that were asked for by hash, as in a repair, are read on the loop. */
#include "journal/exchange/exchange_impl.h"
#include "journal/storage/pages.h"
#include "journal/storage/storage.h"

enum {
  SEND_BYTES = 128 << 10, /* The size of one message of a run, unless the link is too narrow for it. */
  LOOK_ENTRIES = 4096     /* So many entries are looked at for one link before the loop turns. */
};

/* The first number of the chain, from this one on, that the log has. 0: there is none. */
static uint64_t first_kept(const struct holt_journal *j, uint32_t chain_number, uint64_t number) {
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  holt_dag_chain(j->dag, chain_number, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  if (number <= author.horizon) number = author.horizon + 1;
  return number > chain.tip ? 0 : number;
}

/* The position of `number` of `chain`, or of the first entry of it that is kept behind that. */
static uint64_t place_of(struct holt_journal *j, uint32_t chain, uint64_t number) {
  uint64_t position = 0;
  number = first_kept(j, chain, number);
  int rc = number == 0 ? HOLT_ENOTFOUND : holt__journal_entry(j, chain, number, NULL, &position);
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

/* --- The cursor and its page ---------------------------------------------------------------------------- */

static void on_page(void *arg) {
  holt__journal_stir(arg);
}

void holt__exchange_drop_page(struct holt__exchange *x) {
  holt_journal_page_free(x->page);
  x->page = NULL;
  x->is_seeking = false;
}

void holt__exchange_put_cursor(struct holt_journal *j, struct holt__exchange *x) {
  struct holt_writer starts = {0};
  uint32_t chains = holt_dag_chain_count(j->dag);
  holt__exchange_drop_page(x);
  x->cursor = holt_logstore_next(j->log);
  for (uint32_t chain = 0; chain < chains; chain++) {
    uint64_t from = holt_dag_link_lacks_from(link_of(x), chain);
    if (from == 0) continue;
    if (from == 1 && is_cut(j, chain)) holt__exchange_send_opening(j, x, chain);
    struct holt__page_start start = {.chain = chain, .number = first_kept(j, chain, from)};
    if (start.number > 0) holt_write_bytes(&starts, &start, sizeof start);
  }
  size_t bytes = x->interest == HOLT_DAG_NAMED ? 0 : SEND_BYTES; /* It gets no runs from the cursor. */
  x->is_seeking = starts.len > 0;
  if (x->is_seeking)
    x->page = holt__page_of_runs(j, x->cursor, holt_buf(starts.data, starts.len), bytes, on_page, j);
  holt_writer_free(&starts);
}

/* Whether the entry at the cursor is in memory. If a worker has to read it, the journal gets a turn then. */
static bool load_cursor(struct holt_journal *j, struct holt__exchange *x) {
  struct holt_logstore_entry entry;
  if (x->page != NULL && !holt_journal_page_is_done(x->page)) return false;
  if (x->is_seeking) x->cursor = holt__page_range(x->page).from;
  x->is_seeking = false;
  if (x->cursor < holt_logstore_first(j->log)) x->cursor = holt_logstore_first(j->log);
  if (x->page != NULL && x->cursor < holt__page_range(x->page).to) return true;
  holt__exchange_drop_page(x);
  if (x->cursor >= holt_logstore_next(j->log)) return false;
  if (holt__tail_get(j, x->cursor, &entry)) return true;
  x->page = holt__page_of_runs(j, x->cursor, holt_buf(NULL, 0), SEND_BYTES, on_page, j);
  return false;
}

/* As holt_logstore_scan_next, but it ends where the entries in memory end. */
static int next_loaded(struct holt_journal *j, const struct holt__exchange *x, uint64_t position,
                       struct holt_logstore_entry *out) {
  struct holt_buf key;
  if (x->page == NULL) return holt__tail_get(j, position, out) ? 0 : HOLT_ENOTFOUND;
  struct holt__page_range range = holt__page_range(x->page);
  return position < range.to ? holt__page_get(x->page, position - range.from, out, &key) : HOLT_ENOTFOUND;
}

/* --- Runs ----------------------------------------------------------------------------------------------- */

/* The horizons that an entry's parents may lie below. */
static void note_parents(struct holt_journal *j, struct holt__exchange *x, struct holt_buf entry,
                         struct holt_writer *refs) {
  const uint8_t *parents = entry.data + HOLT_DAG_HEAD;
  for (size_t i = 0; i < parents[0]; i++) {
    uint32_t author;
    if (holt_dag_author_find(j->dag, parents + 1 + i * HOLT_DAG_REF, &author) == 0)
      holt__exchange_note_horizon(x, author, refs);
  }
}

/* Sends what the run in `out` rests on and was withheld: `horizons`, which are freed, and its author's
 * horizon, opening and proof. `first` is the number of its first entry. */
static void introduce(struct holt_journal *j, struct holt__exchange *x, uint32_t chain_number, uint64_t first,
                      struct holt_writer *horizons) {
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  struct holt_writer run = j->exchanges->out;
  j->exchanges->out = (struct holt_writer){0};
  holt_dag_chain(j->dag, chain_number, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  holt__exchange_note_horizon(x, chain.author, horizons);
  holt__exchange_post_horizons(j, x, horizons);
  if (author.horizon > 0 && holt_dag_link_lacks(link_of(x), author.chain, 1))
    holt__exchange_send_opening(j, x, author.chain);
  if (first > 1) holt__exchange_tell_proof(j, x, chain.author);
  holt_writer_free(&j->exchanges->out);
  j->exchanges->out = run;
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
  holt__exchange_begin(j, 0);
  holt_dag_pack_begin(&pack, &j->exchanges->out);
  holt_logstore_scan(&scan, j->log, at);
  for (uint64_t next = at; *looks > 0; next++) {
    int rc = to > 0 ? holt_logstore_scan_next(&scan, &entry) : next_loaded(j, x, next, &entry);
    if (rc != 0 && rc != HOLT_ECORRUPT) {
      if (rc != HOLT_ENOTFOUND) *looks = 0; /* again on a later turn */
      break;
    }
    at = entry.arrival;
    bool is_wanted = rc == 0 && (to > 0 || holt_dag_link_lacks(link_of(x), entry.chain, entry.number));
    if (is_wanted && to > 0) is_wanted = entry.chain == x->range_chain; /* It may have no right to another. */
    if (pack.count > 0 && (!is_wanted || entry.chain != chain || at != began + pack.count)) break;
    if (pack.cut_count > 0 && pack.cut >= x->portion) break;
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
  holt_dag_link_sent(link_of(x), chain, first + count - 1);
  holt__exchange_post(j, x);
  return count;
}

static bool send_range(struct holt_journal *j, struct holt__exchange *x) {
  struct holt_dag_range range;
  unsigned looks = LOOK_ENTRIES;
  if (x->range_chain == HOLT_DAG_NO_CHAIN) {
    if (!holt_dag_link_next_range(link_of(x), &range)) return false;
    if (range.to == 1 && is_cut(j, range.chain)) {
      holt__exchange_send_opening(j, x, range.chain);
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

bool holt__exchange_pump(struct holt_journal *j, struct holt__exchange *x) {
  unsigned looks = LOOK_ENTRIES;
  struct holt_link *link = x->peer->link;
  while (link != NULL && holt_link_is_up(link) && holt_dag_link_is_ready(link_of(x))) {
    if (holt_link_room(link, HOLT_LANE_JOURNAL, SEND_BYTES) != 0) return false; /* on_room follows */
    size_t portion = holt_link_portion(link);
    if (portion == 0) return false;
    x->portion = portion < SEND_BYTES ? portion : SEND_BYTES;
    if (send_range(j, x)) continue;
    if (x->interest == HOLT_DAG_NAMED || !load_cursor(j, x)) return false;
    if (looks == 0) return true;
    send_run(j, x, &x->cursor, 0, &looks);
  }
  return false;
}
