/* damage.c - entries whose bytes changed on the disk: noticed, fetched from others, written again.
 *
 * A damaged entry is known by its neighbours: its chain, number and hash. It is asked for everywhere; the run
 * that brings it is a duplicate to the index, and mends it here. Of neighbours that are damaged together only
 * the last is known, by what follows it; the run that brings it names those before it, and what that run does
 * not reach is looked at again once it is mended.
 *
 * - At most HOLT__DAMAGES_MAX are taken up at a time, each once. What is found beyond is told once, and
 *   found again by a later read once some are mended.
 * - At most ASKED_MAX are asked for at a time (a neighbour keeps 256 such questions); as some come, others
 * are asked for. Who did not answer, or had it damaged himself, is asked again: after a second, then twice as
 *   late each time, a minute later at last.
 * - What was found is kept in a note until it is mended: the process that found it may have no neighbour. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/map.h"
#include "base/mem.h"
#include "journal/repair/repair.h"
#include "journal/storage/storage.h"

enum { HOLT__DAMAGES_MAX = 4096 };
enum { ASKED_MAX = 128, IDENTIFY_MAX = 64, AGAIN_MS = 1000, AGAIN_MS_MAX = 60000 };

/*   UNIDENTIFIED ---> IDENTIFIED ---> FETCHED <---> WRITING   */
enum state {
  UNIDENTIFIED, /* Its hash is not known. */
  IDENTIFIED,
  FETCHED, /* A neighbour has sent its bytes. */
  WRITING
};

static const unsigned MOVES[] = {
    [UNIDENTIFIED] = 1u << IDENTIFIED,
    [IDENTIFIED] = 1u << FETCHED,
    [FETCHED] = 1u << WRITING,
    [WRITING] = 1u << FETCHED,
};

struct damage {
  struct holt_list node;
  enum state state;
  uint64_t position, number;
  uint32_t chain;
  struct holt_dag_ref ref, before; /* It, and the nearest whole entry before it (number 0: none). */
  bool is_asked;                   /* It counts in `asked`. */
  struct holt_writer bytes;
  bool is_signed;
  uint8_t signature[HOLT_DAG_SIGNATURE];
};

struct holt__repair {
  struct holt_list damages;
  struct holt_list writing;    /* Those in the commit. */
  struct holt_map by_position; /* Of both lists. */
  unsigned asked;
  bool is_overflow_told;
  struct holt_timer again; /* Repeats the requests. */
  uint64_t again_ms;
};

static void move(struct damage *damage, enum state to) {
  HOLT_ASSERT(MOVES[damage->state] & (1u << to));
  damage->state = to;
  HOLT_ASSERT((damage->bytes.len > 0) == (to != IDENTIFIED));
}

/* The nearest entry before it that can be named. */
static void find_before(struct holt_journal *j, struct damage *damage) {
  struct holt_dag_chain chain;
  holt_dag_chain(j->dag, damage->chain, &chain);
  for (uint64_t number = damage->number; number > chain.first;) {
    number--;
    if (holt__journal_hash_at(j, damage->chain, number, damage->before.hash) != 0) continue;
    damage->before.number = number;
    return;
  }
}

/* Chain, number and hash of what stood there. */
static int identify(struct holt_journal *j, struct damage *damage) {
  struct holt_kv_txn *txn;
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  int rc = holt_kv_begin(j->all->kv, &txn);
  if (rc != 0) return rc;
  rc = holt_logstore_identify(j->log, txn, damage->position, &damage->chain, &damage->number);
  holt_kv_end(txn);
  if (rc != 0) return rc;
  if (damage->chain >= holt_dag_chain_count(j->dag)) return HOLT_ECORRUPT;
  holt_dag_chain(j->dag, damage->chain, &chain);
  if (damage->number > chain.tip) return HOLT_ECORRUPT;
  holt_dag_author(j->dag, chain.author, &author);
  memcpy(damage->ref.author, author.key, sizeof author.key);
  damage->ref.number = damage->number;
  rc = holt__journal_hash_of_damaged(j, damage->chain, damage->number, damage->ref.hash);
  if (rc == 0) find_before(j, damage); /* once for damaged neighbours: only the last can be asked for */
  return rc;
}

/* --- Asking --------------------------------------------------------------------------------------------- */

static bool is_askable(const struct damage *damage) {
  return damage->state == IDENTIFIED && !damage->is_asked;
}

static void ask_all(struct holt_journal *j, struct damage *damage) {
  damage->is_asked = true;
  j->repair->asked++;
  holt__exchanges_request(j, &damage->ref, &damage->before);
}

/* As many as there is room for; what was asked for goes to the end, so that all get their turn. */
static void ask_more(struct holt_journal *j) {
  struct holt_list asked;
  holt_list_init(&asked);
  HOLT_LIST_EACH(&j->repair->damages, at, next) {
    struct damage *damage = HOLT_CONTAINER(at, struct damage, node);
    if (j->repair->asked >= ASKED_MAX) break;
    if (!is_askable(damage)) continue;
    ask_all(j, damage);
    holt_list_remove(at);
    holt_list_push(&asked, at);
  }
  holt_list_move(&j->repair->damages, &asked);
}

static void forget(struct holt_journal *j, struct damage *damage) {
  holt_map_remove(&j->repair->by_position, damage->position);
  j->repair->asked -= damage->is_asked;
  holt_list_remove(&damage->node);
  holt_writer_free(&damage->bytes);
  free(damage);
  if (j->repair->by_position.count == 0) j->repair->is_overflow_told = false;
}

/* Retention has dropped some. */
static void forget_dropped(struct holt_journal *j) {
  uint64_t first = holt_logstore_first(j->log);
  HOLT_LIST_EACH(&j->repair->damages, at, next) {
    struct damage *damage = HOLT_CONTAINER(at, struct damage, node);
    if (damage->position < first) forget(j, damage);
  }
}

void holt__damages_ask(struct holt_journal *j, struct holt__exchange *x) {
  forget_dropped(j);
  HOLT_LIST_EACH(&j->repair->damages, at, next) {
    const struct damage *damage = HOLT_CONTAINER(at, struct damage, node);
    if (damage->is_asked && damage->state == IDENTIFIED)
      holt__exchange_request(j, x, &damage->ref, &damage->before);
  }
}

/* Those that nothing named so far: perhaps what follows them is whole now. A few, for that is slow. */
static void identify_some(struct holt_journal *j) {
  struct holt_list tried;
  unsigned count = 0;
  holt_list_init(&tried);
  HOLT_LIST_EACH(&j->repair->damages, at, next) {
    struct damage *damage = HOLT_CONTAINER(at, struct damage, node);
    if (count == IDENTIFY_MAX) break;
    if (damage->state != UNIDENTIFIED) continue;
    if (identify(j, damage) == 0) move(damage, IDENTIFIED);
    count++;
    holt_list_remove(at);
    holt_list_push(&tried, at);
  }
  holt_list_move(&j->repair->damages, &tried);
}

static void ask_again_soon(struct holt_journal *j) {
  if (j->repair->again_ms == 0) j->repair->again_ms = AGAIN_MS;
  if (!holt_timer_is_active(&j->repair->again)) holt_timer_start(&j->repair->again, j->repair->again_ms);
}

static void on_again(void *arg) {
  struct holt_journal *j = arg;
  forget_dropped(j);
  if (holt_list_is_empty(&j->repair->damages)) {
    j->repair->again_ms = 0;
    return;
  }
  HOLT_LIST_EACH(&j->repair->damages, at, next) {
    struct damage *damage = HOLT_CONTAINER(at, struct damage, node);
    j->repair->asked -= damage->is_asked;
    damage->is_asked = false;
  }
  identify_some(j);
  ask_more(j);
  j->repair->again_ms = j->repair->again_ms * 2 < AGAIN_MS_MAX ? j->repair->again_ms * 2 : AGAIN_MS_MAX;
  ask_again_soon(j);
}

/* --- Noticing ------------------------------------------------------------------------------------------- */

void holt__damages_save(struct holt_journal *j) {
  struct holt_writer w = {0};
  HOLT_LIST_EACH(&j->repair->damages, at, next)
    holt_write_u64(&w, HOLT_CONTAINER(at, struct damage, node)->position);
  holt_journal_set_note(j, HOLT__DAMAGED_NOTE, holt_buf(w.data, w.len));
  holt_writer_free(&w);
}

/* A whole page may have become another that looks like one. */
static void look_missing(struct holt_journal *j, uint64_t position) {
  struct holt_kv_txn *txn;
  if (holt_kv_begin(j->all->kv, &txn) != 0) return;
  if (holt_logstore_is_missing(j->log, txn, position)) holt_kv_suspect(j->all->kv);
  holt_kv_end(txn);
}

/* Once, until all that were taken up are mended. */
static void tell_too_many(struct holt_journal *j) {
  struct holt_err err;
  if (j->repair->is_overflow_told) return;
  j->repair->is_overflow_told = true;
  holt_err_set(&err, HOLT_ECORRUPT,
               "journal '%s': more than %d entries are damaged; this many are fetched first: once they are "
               "repaired, verify again to find and repair the rest",
               j->name, HOLT__DAMAGES_MAX);
  holt__journal_tell(j, HOLT_JOURNAL_DISK_ERROR, "", 0, &err);
}

void holt__damage_found(struct holt_journal *j, uint64_t position, bool is_expected) {
  if (holt_map_get(&j->repair->by_position, position) != NULL) return;
  if (!is_expected) look_missing(j, position);
  holt__journal_report_bad_pages(j);
  if (j->repair->by_position.count >= HOLT__DAMAGES_MAX) forget_dropped(j);
  if (j->repair->by_position.count >= HOLT__DAMAGES_MAX) {
    tell_too_many(j);
    return;
  }
  struct damage *damage = holt_alloc(sizeof *damage);
  damage->position = position;
  if (identify(j, damage) == 0) move(damage, IDENTIFIED);
  holt_list_push(&j->repair->damages, &damage->node);
  holt_map_set(&j->repair->by_position, position, damage);
  j->counts.damaged++;
  holt__damages_save(j);
  holt__journal_tell(j, HOLT_JOURNAL_DAMAGED, "", position, NULL);
  if (is_askable(damage) && j->repair->asked < ASKED_MAX) ask_all(j, damage);
  ask_again_soon(j);
}

/* --- Mending -------------------------------------------------------------------------------------------- */

/* The place of the damaged entry in the run; UINT32_MAX: it is not in it. */
static uint32_t place_in(const struct holt_journal *j, const struct holt_dag_run *run,
                         const struct damage *damage) {
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  if (damage->number < run->first || damage->number - run->first >= run->count) return UINT32_MAX;
  holt_dag_chain(j->dag, damage->chain, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  if (memcmp(author.key, run->author, sizeof author.key) != 0) return UINT32_MAX;
  return (uint32_t)(damage->number - run->first);
}

/* A checked run has one history: an entry in it that we know names those before it. */
static void learn(struct holt_journal *j, const struct holt_dag_run *run) {
  uint32_t chain = 0, upto = 0; /* places below `upto` are of `chain` */
  HOLT_LIST_EACH(&j->repair->damages, at, next) {
    struct damage *damage = HOLT_CONTAINER(at, struct damage, node);
    uint32_t i = damage->state != UNIDENTIFIED ? place_in(j, run, damage) : UINT32_MAX;
    if (i == UINT32_MAX || i < upto || memcmp(run->items[i].hash, damage->ref.hash, HOLT_DAG_HASH) != 0)
      continue;
    chain = damage->chain;
    upto = i;
  }
  if (upto == 0) return;
  HOLT_LIST_EACH(&j->repair->damages, at, next) {
    struct damage *damage = HOLT_CONTAINER(at, struct damage, node);
    uint32_t i =
        damage->state != UNIDENTIFIED || damage->chain != chain ? UINT32_MAX : place_in(j, run, damage);
    if (i >= upto) continue;
    memcpy(damage->ref.hash, run->items[i].hash, HOLT_DAG_HASH);
    move(damage, IDENTIFIED);
  }
}

void holt__damages_look(struct holt_journal *j, const struct holt_dag_run *run) {
  learn(j, run);
  HOLT_LIST_EACH(&j->repair->damages, at, next) {
    struct damage *damage = HOLT_CONTAINER(at, struct damage, node);
    uint32_t i = damage->state == IDENTIFIED ? place_in(j, run, damage) : UINT32_MAX;
    if (i == UINT32_MAX || memcmp(run->items[i].hash, damage->ref.hash, HOLT_DAG_HASH) != 0) continue;
    struct holt_buf entry = holt_dag_run_entry(run, i);
    holt_write_bytes(&damage->bytes, entry.data, entry.len);
    damage->is_signed = i + 1 == run->count;
    memcpy(damage->signature, run->signature, sizeof damage->signature);
    move(damage, FETCHED);
    holt__writeback_now(j);
  }
}

/* The worker gets them for itself: the loop may find others meanwhile. */
void holt__damages_collect(struct holt_journal *j) {
  if (holt_kv_is_damaged(j->all->kv)) return; /* not into a damaged page: the next start makes them anew */
  forget_dropped(j);
  HOLT_LIST_EACH(&j->repair->damages, at, next) {
    struct damage *damage = HOLT_CONTAINER(at, struct damage, node);
    if (damage->state != FETCHED) continue;
    move(damage, WRITING);
    holt_list_remove(at);
    holt_list_push(&j->repair->writing, at);
  }
}

int holt__damages_write(const struct holt_journal *j) {
  int rc = 0;
  HOLT_LIST_EACH(&j->repair->writing, at, next) {
    struct damage *damage = HOLT_CONTAINER(at, struct damage, node);
    struct holt_logstore_entry entry = {.arrival = damage->position,
                                        .chain = damage->chain,
                                        .number = damage->number,
                                        .bytes = holt_buf(damage->bytes.data, damage->bytes.len),
                                        .hash = damage->ref.hash,
                                        .is_kept = damage->number == 1,
                                        .signature = damage->is_signed ? damage->signature : NULL};
    if (rc == 0) rc = holt_logstore_mend(j->log, &entry);
  }
  return rc;
}

/* Whether `mended` is what follows, and so what names this one; or its neighbour, where nothing is known. */
static bool is_named_by(const struct damage *damage, const struct damage *mended) {
  if (damage->number > 0) return mended->chain == damage->chain && mended->number == damage->number + 1;
  return mended->position == damage->position + 1 || mended->position + 1 == damage->position;
}

static void identify_again(struct holt_journal *j, const struct holt_list *mended) {
  HOLT_LIST_EACH(&j->repair->damages, at, next) {
    struct damage *damage = HOLT_CONTAINER(at, struct damage, node);
    bool is_named = false;
    if (damage->state != UNIDENTIFIED) continue;
    HOLT_LIST_EACH(mended, other, following)
      is_named = is_named || is_named_by(damage, HOLT_CONTAINER(other, struct damage, node));
    if (is_named && identify(j, damage) == 0) move(damage, IDENTIFIED);
  }
}

void holt__damages_settle(struct holt_journal *j, int status) {
  struct holt_list mended;
  holt_list_init(&mended);
  holt_list_move(&mended, &j->repair->writing);
  if (status != 0) {
    HOLT_LIST_EACH(&mended, at, next) move(HOLT_CONTAINER(at, struct damage, node), FETCHED);
    holt_list_move(&j->repair->damages, &mended);
    return;
  }
  if (holt_list_is_empty(&mended)) return;
  identify_again(j, &mended);
  HOLT_LIST_EACH(&mended, at, next) {
    struct damage *damage = HOLT_CONTAINER(at, struct damage, node);
    uint64_t position = damage->position;
    forget(j, damage);
    holt__journal_tell(j, HOLT_JOURNAL_MENDED, "", position, NULL);
  }
  holt__damages_save(j);
  ask_more(j);
  j->repair->again_ms = AGAIN_MS;
}

bool holt_journal_damage(const struct holt_journal *j, uint64_t position, struct holt_journal_damage *out) {
  const struct damage *damage = holt_map_get(&j->repair->by_position, position);
  if (damage == NULL) return false;
  memcpy(out->author, damage->ref.author, sizeof out->author);
  memcpy(out->hash, damage->ref.hash, sizeof out->hash);
  out->number = damage->ref.number;
  out->has_hash = damage->state != UNIDENTIFIED;
  return true;
}

/* --- Beginning and end ---------------------------------------------------------------------------------- */

void holt__repair_init(struct holt_journal *j) {
  j->repair = holt_alloc(sizeof *j->repair);
  holt_list_init(&j->repair->damages);
  holt_list_init(&j->repair->writing);
  holt_timer_init(&j->repair->again, j->all->env, on_again, j);
}

void holt__repair_stop(struct holt_journal *j) {
  holt_timer_stop(&j->repair->again);
}

void holt__repair_free(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->repair->damages, at, next) forget(j, HOLT_CONTAINER(at, struct damage, node));
  HOLT_LIST_EACH(&j->repair->writing, at, next) forget(j, HOLT_CONTAINER(at, struct damage, node));
  holt_map_free(&j->repair->by_position);
  free(j->repair);
}
