/* What one holder knows of another, over one link.
 *
 * Of each chain two numbers: up to where it has it, as far as we know (it said so, it sent it, we sent it),
 * and up to where it said so itself. Besides, the tips that it told and that are not here: it is ahead, or on
 * another branch; nothing of that author is sent meanwhile. Once such a tip is here, all is known again. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rand.h"
#include "journal/dag/dag_impl.h"
#include "journal/dag/exchange.h"

enum { TOLD_MAX = 65536, RANGES_MAX = 256, TIP_BYTES = HOLT_DAG_REF + 1, LOCATE_BYTES = 8 + HOLT_DAG_HASH };

/* A tip that the other has and we have not. */
struct told {
  struct told *next; /* of the same author, or of another whose key has the same hash */
  struct holt_dag_ref ref;
  bool is_forked, is_wanted;
};

/* What has been said about one author on this link. */
struct mention {
  uint64_t horizon; /* that the other was given; 0: none */
  bool is_named;    /* the other knows the author */
};

struct holt_dag_link {
  struct holt_dag *dag;
  uint64_t source;
  bool is_receiving, is_ready;
  uint64_t *known, *holds, *limit; /* of each chain; limit: scratch, zeros between calls */
  uint32_t chain_cap;
  enum holt_dag_interest interest;
  struct mention *mentions; /* of each author */
  uint32_t mention_cap;
  uint64_t horizons_revision; /* The horizons were looked at up to this revision of the index. */
  uint64_t step_revision;     /* The other has all that it wants of the authors up to this revision. */
  uint32_t lagging;           /* The author of which it was last found to lack entries. */
  bool owes_reveal;
  struct holt_map told; /* hash of the author's key: struct told */
  uint32_t told_count;
  bool has_lost_told;   /* A tip has found no room in `told`. */
  bool has_asked_again; /* For all tips, after such a loss. */
  struct holt_map full; /* numbers + 1 of authors of whom it takes no further branch */
  uint8_t *takes;       /* directories, sorted; NULL: all */
  size_t take_count;
  struct holt_dag_ref *wants;
  size_t want_count, want_cap;
  struct holt_dag_range ranges[RANGES_MAX]; /* a ring */
  size_t range_first, range_count;
};

struct holt_dag_link *holt_dag_link_new(struct holt_dag *dag, uint64_t source) {
  struct holt_dag_link *link = holt_alloc(sizeof *link);
  link->dag = dag;
  link->source = source;
  return link;
}

static void forget_told(struct holt_dag_link *link) {
  size_t cursor = 0;
  uint64_t hash;
  void *value;
  while (holt_map_next(&link->told, &cursor, &hash, &value))
    for (struct told *t = value, *next; t; t = next) {
      next = t->next;
      free(t);
    }
  holt_map_free(&link->told);
  holt_map_free(&link->full);
  link->told_count = 0;
  link->has_lost_told = link->has_asked_again = false;
}

void holt_dag_link_free(struct holt_dag_link *link) {
  if (link == NULL) return;
  forget_told(link);
  free(link->known);
  free(link->holds);
  free(link->limit);
  free(link->mentions);
  free(link->wants);
  free(link->takes);
  free(link);
}

/* --- What it does not want ---------------------------------------------------------------------------- */

static int by_key(const void *a, const void *b) {
  return memcmp(a, b, HOLT_DAG_KEY);
}

void holt_dag_link_takes(struct holt_dag_link *link, const struct holt_dag_message *m) {
  HOLT_ASSERT(m->type == HOLT_DAG_TAKES);
  link->step_revision = 0;
  link->take_count = m->count;
  link->takes = holt_realloc(link->takes, m->count * (size_t)HOLT_DAG_KEY);
  memcpy(link->takes, m->tips, m->count * (size_t)HOLT_DAG_KEY);
  qsort(link->takes, link->take_count, HOLT_DAG_KEY, by_key);
}

void holt_dag_link_takes_all(struct holt_dag_link *link) {
  if (link->takes != NULL) link->step_revision = 0;
  free(link->takes);
  link->takes = NULL;
  link->take_count = 0;
}

static bool is_taken(const struct holt_dag_link *link, uint32_t author) {
  const uint8_t *directory = link->dag->authors[author].directory;
  return link->takes == NULL ||
         bsearch(directory, link->takes, link->take_count, HOLT_DAG_KEY, by_key) != NULL;
}

/* It would refuse this: an author that may not write there, but for the opening; one branch too many. */
static bool is_unwanted(const struct holt_dag_link *link, uint32_t chain, uint64_t number) {
  uint32_t author = link->dag->chains[chain].author;
  if (link->interest == HOLT_DAG_NAMED || !holt_dag_link_shows(link, author)) return true;
  if (number > 1 && !is_taken(link, author)) return true;
  return link->full.count > 0 && (chain >= link->chain_cap || link->known[chain] == 0) &&
         holt_map_get(&link->full, (uint64_t)author + 1) != NULL;
}

/* --- What it is told ---------------------------------------------------------------------------------- */

static struct mention *mention_of(struct holt_dag_link *link, uint32_t author) {
  uint32_t old = link->mention_cap;
  if (author >= old) {
    link->mention_cap = link->dag->author_cap;
    link->mentions = holt_realloc(link->mentions, link->mention_cap * sizeof *link->mentions);
    memset(link->mentions + old, 0, (link->mention_cap - old) * sizeof *link->mentions);
  }
  return &link->mentions[author];
}

/* The other knows this author, so it may want more of it than it did. */
static void name_author(struct holt_dag_link *link, uint32_t author) {
  struct mention *mention = mention_of(link, author);
  uint64_t revision = link->dag->authors[author].revision;
  bool may_want_more = !mention->is_named || link->full.count > 0;
  if (may_want_more && link->step_revision >= revision) link->step_revision = revision - 1;
  mention->is_named = true;
}

void holt_dag_link_set_interest(struct holt_dag_link *link, enum holt_dag_interest interest) {
  if (link->interest != interest) link->horizons_revision = link->step_revision = 0;
  link->interest = interest;
}

bool holt_dag_link_shows(const struct holt_dag_link *link, uint32_t author) {
  if (link->interest == HOLT_DAG_ALL) return true;
  if (author < link->mention_cap && link->mentions[author].is_named) return true;
  return link->interest == HOLT_DAG_KEPT && !holt__dag_is_spent(link->dag, author);
}

bool holt_dag_link_withholds(const struct holt_dag_link *link) {
  for (uint32_t author = 0; author < link->dag->author_count; author++)
    if (!holt_dag_link_shows(link, author)) return true;
  return false;
}

bool holt_dag_link_next_reveal(struct holt_dag_link *link) {
  bool owes = link->owes_reveal;
  link->owes_reveal = false;
  return owes;
}

/* A holder that only sends gets the acknowledgements of its own entries, and of those that it passed on. */
bool holt_dag_link_wants_news(const struct holt_dag_link *link, const struct holt_dag_ref *tip) {
  if (link->interest != HOLT_DAG_NAMED) return true;
  uint32_t author = holt__dag_author_of(link->dag, tip->author);
  if (author == HOLT__DAG_NONE) return false;
  return (link->takes != NULL && is_taken(link, author)) ||
         holt_dag_link_holds(link, link->dag->authors[author].last_chain, tip->number);
}

bool holt_dag_link_next_horizon(struct holt_dag_link *link, uint32_t author, struct holt_dag_ref *out) {
  if (link->interest == HOLT_DAG_NAMED || !holt_dag_horizon_ref(link->dag, author, out)) return false;
  struct mention *mention = mention_of(link, author);
  if (mention->horizon == out->number) return false;
  mention->horizon = out->number;
  return true;
}

uint32_t holt_dag_link_take_changes(struct holt_dag_link *link) {
  uint64_t since = link->horizons_revision;
  if (link->interest == HOLT_DAG_NAMED) return HOLT_DAG_NO_AUTHOR;
  link->horizons_revision = link->dag->revision;
  return holt_dag_changed_since(link->dag, since);
}

void holt_dag_link_reset_horizons(struct holt_dag_link *link) {
  link->horizons_revision = 0;
  for (uint32_t author = 0; author < link->mention_cap; author++) link->mentions[author].horizon = 0;
}

/* --- Of each chain ------------------------------------------------------------------------------------ */

static uint64_t *grown(uint64_t *old, uint32_t from, uint32_t to) {
  uint64_t *all = holt_realloc(old, to * sizeof *all);
  memset(all + from, 0, (to - from) * sizeof *all);
  return all;
}

static void grow(struct holt_dag_link *link) {
  uint32_t cap = link->chain_cap;
  if (link->dag->chain_count <= cap) return;
  while (cap < link->dag->chain_count) cap = cap ? cap * 2 : 16;
  link->known = grown(link->known, link->chain_cap, cap);
  link->holds = grown(link->holds, link->chain_cap, cap);
  link->limit = grown(link->limit, link->chain_cap, cap);
  link->chain_cap = cap;
}

static uint64_t known_of(const struct holt_dag_link *link, uint32_t chain) {
  return chain < link->chain_cap ? link->known[chain] : 0;
}

/* The other has this entry: and so all that comes before it, on the chains that this one leaves, too. */
static void has(struct holt_dag_link *link, uint32_t chain, uint64_t number) {
  grow(link);
  name_author(link, link->dag->chains[chain].author);
  while (chain != HOLT__DAG_NONE) {
    const struct holt__dag_chain *c = &link->dag->chains[chain];
    if (link->known[chain] < number) link->known[chain] = number;
    if (link->holds[chain] < number) link->holds[chain] = number;
    number = c->first - 1;
    chain = c->base;
  }
}

/* --- Tips that are not here ---------------------------------------------------------------------------- */

static uint64_t hash_of(const uint8_t *author) {
  return holt_hash_bytes(2, author, HOLT_DAG_KEY);
}

static struct told *told_of(const struct holt_dag_link *link, const uint8_t *author) {
  return holt_map_get(&link->told, hash_of(author));
}

static bool is_of(const struct told *t, const uint8_t *author) {
  return memcmp(t->ref.author, author, HOLT_DAG_KEY) == 0;
}

static bool has_told_of(const struct holt_dag_link *link, const uint8_t key[HOLT_DAG_KEY]) {
  if (link->told_count == 0) return false;
  for (struct told *t = told_of(link, key); t; t = t->next)
    if (is_of(t, key)) return true;
  return false;
}

bool holt_dag_link_may_have_more_of(const struct holt_dag_link *link, const uint8_t key[HOLT_DAG_KEY]) {
  return link->has_lost_told || has_told_of(link, key);
}

bool holt_dag_link_may_supply(const struct holt_dag_link *link, const struct holt_dag_ref *last) {
  const struct holt_dag_ref *horizon = holt__dag_told_by(link->dag, link->source, last->author);
  uint64_t dropped = horizon == NULL ? 0 : horizon->number;
  if (dropped >= last->number) return false;
  for (const struct told *t = told_of(link, last->author); t; t = t->next)
    if (is_of(t, last->author) && t->ref.number > dropped) return true;
  return link->has_lost_told;
}

static bool is_unsettled(const struct holt_dag_link *link, uint32_t author) {
  return has_told_of(link, link->dag->authors[author].key);
}

/* Notes it; one that did not fork has one tip, which the newer one replaces. */
static struct told *note(struct holt_dag_link *link, const struct holt_dag_ref *ref, bool is_forked) {
  struct told *first = told_of(link, ref->author), *t = first;
  for (; t; t = t->next) {
    if (!is_of(t, ref->author)) continue;
    if (memcmp(&t->ref.hash, ref->hash, HOLT_DAG_HASH) == 0 && t->ref.number == ref->number) break;
    if (t->is_forked || is_forked || t->is_wanted || t->ref.number > ref->number) continue;
    t->ref = *ref;
    break;
  }
  if (t) {
    t->is_forked |= is_forked;
    return t;
  }
  if (link->told_count >= TOLD_MAX) {
    link->has_lost_told = true;
    return NULL;
  }
  t = holt_alloc(sizeof *t);
  *t = (struct told){.next = first, .ref = *ref, .is_forked = is_forked};
  holt_map_set(&link->told, hash_of(ref->author), t);
  link->told_count++;
  return t;
}

/* It would come by itself if the other were merely ahead. */
static bool must_ask(const struct holt_dag_link *link, uint32_t author, const struct told *t) {
  const struct holt_dag *dag = link->dag;
  if (HOLT_BUG(6)) return false;
  if (!dag->authors[author].has_opening) return false;
  if (t->is_forked || dag->authors[author].live > 1) return true;
  for (uint32_t id = dag->authors[author].chain; id != HOLT__DAG_NONE; id = dag->chains[id].next)
    if (dag->chains[id].tip >= t->ref.number) return true;
  return false;
}

bool holt_dag_link_is_ahead(const struct holt_dag_link *link, uint32_t chain) {
  uint32_t author = link->dag->chains[chain].author;
  const uint8_t *key = link->dag->authors[author].key;
  bool is_ahead = false;
  for (const struct told *t = told_of(link, key); t; t = t->next) {
    if (!is_of(t, key)) continue;
    if (must_ask(link, author, t)) return false;
    is_ahead = true;
  }
  return is_ahead;
}

static void ask(struct holt_dag_link *link, uint32_t author, struct told *t) {
  if (t->is_wanted || !must_ask(link, author, t)) return;
  t->is_wanted = true;
  if (link->want_count == link->want_cap) {
    link->want_cap = link->want_cap ? link->want_cap * 2 : 8;
    link->wants = holt_realloc(link->wants, link->want_cap * sizeof *link->wants);
  }
  link->wants[link->want_count++] = t->ref;
}

static int hear_tip(struct holt_dag_link *link, const struct holt_dag_ref *ref, uint8_t word) {
  struct holt_dag *dag = link->dag;
  bool is_forked = word != HOLT_DAG_TIP_ONLY;
  uint32_t author = holt__dag_author_of(dag, ref->author), chain;
  if (author == HOLT__DAG_NONE || !dag->authors[author].has_opening) {
    if (!dag->options.is_one_way) note(link, ref, is_forked);
    return 0;
  }
  link->owes_reveal |= !holt_dag_link_shows(link, author);
  name_author(link, author);
  if (word == HOLT_DAG_TIP_FULL) holt_map_set(&link->full, (uint64_t)author + 1, link);
  int rc = holt__dag_find_in(dag, author, ref->number, ref->hash, &chain);
  if (rc == 0) has(link, chain, ref->number);
  if (rc != HOLT_ENOTFOUND) return rc;
  if (ref->number <=
      dag->authors[author].horizon) { /* it is behind what is here: it has the opening at least */
    has(link, dag->authors[author].chain, 1);
    return 0;
  }
  if (dag->options.is_one_way) { /* nothing more will come; a longer chain without forks includes ours */
    uint32_t last = dag->authors[author].last_chain;
    if (!is_forked && !dag->authors[author].is_forked && ref->number > dag->chains[last].tip)
      has(link, last, dag->chains[last].tip);
    return 0;
  }
  /* On a branch too many; or it is ahead, then what is missing comes by itself. */
  if (holt__dag_is_full_of(dag, author)) return 0;
  struct told *t = note(link, ref, is_forked);
  if (t) ask(link, author, t);
  return 0;
}

int holt_dag_link_have(struct holt_dag_link *link, const struct holt_dag_message *m, bool *is_begun) {
  HOLT_ASSERT(m->type == HOLT_DAG_HAVE);
  *is_begun = false;
  grow(link);
  if (m->flags & HOLT_DAG_HAVE_BEGIN) {
    forget_told(link);
    if (link->chain_cap && !HOLT_BUG(11)) {
      memset(link->known, 0, link->chain_cap * sizeof *link->known);
      memset(link->holds, 0, link->chain_cap * sizeof *link->holds);
    }
    link->want_count = 0;
    link->step_revision = 0;
    link->is_receiving = true;
    link->is_ready = false;
  }
  if (!link->is_receiving && !link->is_ready) return 0; /* news before the beginning */
  for (uint32_t i = 0; i < m->count; i++) {
    struct holt_dag_ref ref;
    const uint8_t *at = m->tips + (size_t)i * TIP_BYTES;
    holt_dag_ref_read(at, &ref);
    int rc = hear_tip(link, &ref, at[HOLT_DAG_REF]);
    if (rc) return rc;
  }
  if (!(m->flags & HOLT_DAG_HAVE_END) || !link->is_receiving) return 0;
  link->is_receiving = false;
  link->is_ready = *is_begun = true;
  return 0;
}

/* --- What is admitted here ----------------------------------------------------------------------------- */

/* Looks at the told tips of an author again; those that are here now, or too old, go. */
static int settle(struct holt_dag_link *link, uint32_t author) {
  const struct holt__dag_author *a = &link->dag->authors[author];
  struct told *first = told_of(link, a->key), *kept = NULL;
  int failed = 0;
  for (struct told *t = first, *next; t; t = next) {
    uint32_t chain;
    next = t->next;
    bool is_gone = false;
    if (is_of(t, a->key)) {
      int rc = holt__dag_find_in(link->dag, author, t->ref.number, t->ref.hash, &chain);
      if (rc == 0) has(link, chain, t->ref.number);
      if (rc != 0 && rc != HOLT_ENOTFOUND) failed = rc;
      is_gone = rc == 0 || t->ref.number <= a->horizon || holt__dag_is_full_of(link->dag, author);
      if (!is_gone && rc == HOLT_ENOTFOUND) ask(link, author, t);
    }
    if (is_gone) {
      free(t);
      link->told_count--;
    } else {
      t->next = kept;
      kept = t;
    }
  }
  if (kept) {
    holt_map_set(&link->told, hash_of(a->key), kept);
  } else {
    holt_map_remove(&link->told, hash_of(a->key));
  }
  return failed;
}

int holt_dag_link_admitted(struct holt_dag_link *link, const struct holt_dag_admitted *admitted) {
  if (admitted->source == link->source) has(link, admitted->chain, admitted->first + admitted->count - 1);
  return is_unsettled(link, admitted->author) && !HOLT_BUG(13) ? settle(link, admitted->author) : 0;
}

int holt_dag_link_duplicate(struct holt_dag_link *link, const struct holt_dag_run *run) {
  uint32_t author = holt__dag_author_of(link->dag, run->author), chain;
  uint64_t last = run->first + run->count - 1;
  if (author == HOLT__DAG_NONE) return 0;
  int rc = holt__dag_find_in(link->dag, author, last, holt_dag_run_tip(run), &chain);
  if (rc == 0) has(link, chain, last);
  return rc == HOLT_ENOTFOUND ? 0 : rc; /* in the pen, perhaps */
}

bool holt_dag_link_next_want(struct holt_dag_link *link, struct holt_dag_ref *out) {
  if (link->want_count == 0) return false;
  *out = link->wants[--link->want_count];
  return true;
}

/* --- What it lacks ------------------------------------------------------------------------------------- */

bool holt_dag_link_is_ready(const struct holt_dag_link *link) {
  return link->is_ready;
}

bool holt_dag_link_lacks(const struct holt_dag_link *link, uint32_t chain, uint64_t number) {
  const struct holt__dag_chain *c = &link->dag->chains[chain];
  if (!link->is_ready || number <= known_of(link, chain)) return false;
  if (number > 1 && number <= link->dag->authors[c->author].horizon) return false;
  if (is_unwanted(link, chain, number)) return false;
  return !is_unsettled(link, c->author);
}

uint64_t holt_dag_link_lacks_from(const struct holt_dag_link *link, uint32_t chain) {
  const struct holt__dag_chain *c = &link->dag->chains[chain];
  uint64_t horizon = link->dag->authors[c->author].horizon;
  uint64_t number = known_of(link, chain) + 1;
  if (number < c->first) number = c->first;
  if (number > 1 && number <= horizon) number = horizon + 1;
  if (number > c->tip) return 0;
  return holt_dag_link_lacks(link, chain, number) ? number : 0;
}

bool holt_dag_link_holds(const struct holt_dag_link *link, uint32_t chain, uint64_t number) {
  return chain < link->chain_cap && number <= link->holds[chain];
}

static bool lags_in(const struct holt_dag_link *link, uint32_t author) {
  const struct holt_dag *dag = link->dag;
  for (uint32_t id = dag->authors[author].chain; id != HOLT__DAG_NONE; id = dag->chains[id].next) {
    if (holt__dag_is_buried(dag, id) || is_unwanted(link, id, UINT64_MAX)) continue;
    if (!holt_dag_link_holds(link, id, dag->chains[id].tip)) return true;
  }
  return false;
}

/* Monitors ask every few seconds, so this looks only at the authors that have changed since. */
bool holt_dag_link_is_in_step(struct holt_dag_link *link) {
  const struct holt_dag *dag = link->dag;
  if (!link->is_ready) return false;
  if (link->interest == HOLT_DAG_NAMED) return true; /* It wants nothing. */
  if (link->lagging < dag->author_count && lags_in(link, link->lagging)) return false;
  uint32_t author = holt_dag_changed_since(dag, link->step_revision);
  for (; author != HOLT_DAG_NO_AUTHOR; author = holt_dag_changed_after(dag, author)) {
    if (lags_in(link, author)) {
      link->lagging = author;
      return false;
    }
    link->step_revision = dag->authors[author].revision;
  }
  return true;
}

bool holt_dag_link_is_caught_up(const struct holt_dag_link *link) {
  return link->is_ready && link->told_count == 0 && !link->has_lost_told;
}

bool holt_dag_link_next_question(struct holt_dag_link *link) {
  if (!link->has_lost_told || link->told_count > 0 || link->has_asked_again) return false;
  link->has_asked_again = true;
  return true;
}

void holt_dag_link_sent(struct holt_dag_link *link, uint32_t chain, uint64_t number) {
  grow(link);
  name_author(link, link->dag->chains[chain].author);
  if (link->known[chain] < number) link->known[chain] = number;
}

/* --- What it asks for ---------------------------------------------------------------------------------- */

static int put_range(struct holt_dag_link *link, uint32_t chain, uint64_t from, uint64_t to) {
  for (size_t i = 0; i < link->range_count; i++) {
    struct holt_dag_range *r = &link->ranges[(link->range_first + i) % RANGES_MAX];
    if (r->chain == chain && r->from <= from && r->to >= to) return 0;
  }
  if (link->range_count == RANGES_MAX) return HOLT_EFULL;
  link->ranges[(link->range_first + link->range_count++) % RANGES_MAX] =
      (struct holt_dag_range){.chain = chain, .from = from, .to = to};
  return 0;
}

bool holt_dag_link_next_range(struct holt_dag_link *link, struct holt_dag_range *out) {
  if (link->range_count == 0) return false;
  *out = link->ranges[link->range_first];
  link->range_first = (link->range_first + 1) % RANGES_MAX;
  link->range_count--;
  return true;
}

/* A part of the way to what was asked for: `chain` up to `to`; the other has it up to `has`. */
struct leg {
  uint32_t chain;
  uint64_t to, has;
};

/* The way from the root to entry `number` of `chain`, backwards. link->limit tells of each chain on it which
 * leg it is, from 1 on. The caller frees it. */
static struct leg *way_to(struct holt_dag_link *link, uint32_t chain, uint64_t number, size_t *count) {
  size_t cap = 0;
  struct leg *legs = NULL;
  *count = 0;
  while (chain != HOLT__DAG_NONE) {
    if (*count == cap) {
      cap = cap ? cap * 2 : 4;
      legs = holt_realloc(legs, cap * sizeof *legs);
    }
    legs[(*count)++] = (struct leg){.chain = chain, .to = number};
    link->limit[chain] = *count;
    number = link->dag->chains[chain].first - 1;
    chain = link->dag->chains[chain].base;
  }
  return legs;
}

/* The other has this entry: how much of the way is that? */
static void mark(struct holt_dag_link *link, struct leg *legs, uint32_t chain, uint64_t number) {
  for (; chain != HOLT__DAG_NONE;
       number = link->dag->chains[chain].first - 1, chain = link->dag->chains[chain].base) {
    if (link->limit[chain] == 0) continue;
    struct leg *leg = &legs[link->limit[chain] - 1];
    if (number > leg->to) number = leg->to;
    if (leg->has < number) leg->has = number;
  }
}

static int mark_all(struct holt_dag_link *link, struct leg *legs, uint32_t author,
                    const struct holt_dag_message *m) {
  for (uint32_t i = 0; i < m->count; i++) {
    const uint8_t *at = m->tips + (size_t)i * LOCATE_BYTES;
    uint32_t chain;
    int rc = holt__dag_find_in(link->dag, author, holt_get_u64(at), at + 8, &chain);
    if (rc == 0) mark(link, legs, chain, holt_get_u64(at));
    if (rc != 0 && rc != HOLT_ENOTFOUND) return rc;
  }
  return 0;
}

static int put_leg(struct holt_dag_link *link, const struct leg *leg) {
  const struct holt__dag_chain *c = &link->dag->chains[leg->chain];
  uint64_t horizon = link->dag->authors[c->author].horizon;
  uint64_t from = leg->has + 1 > c->first ? leg->has + 1 : c->first;
  if (from == 1 && horizon > 0) { /* the opening is kept */
    int rc = put_range(link, leg->chain, 1, 1);
    if (rc) return rc;
  }
  if (from <= horizon) from = horizon + 1;
  return from <= leg->to ? put_range(link, leg->chain, from, leg->to) : 0;
}

int holt_dag_link_asked(struct holt_dag_link *link, const struct holt_dag_message *m) {
  HOLT_ASSERT(m->type == HOLT_DAG_WANT);
  struct holt_dag *dag = link->dag;
  uint32_t author = holt__dag_author_of(dag, m->ref.author), chain;
  size_t count;
  grow(link);
  if (author == HOLT__DAG_NONE || !dag->authors[author].has_opening) return HOLT_ENOTFOUND;
  int rc = holt__dag_find_in(dag, author, m->ref.number, m->ref.hash, &chain);
  if (rc == HOLT_ENOTFOUND && m->ref.number <= dag->authors[author].horizon)
    return put_range(link, dag->authors[author].chain, 1, 1);
  if (rc) return rc;
  struct leg *legs = way_to(link, chain, m->ref.number, &count);
  rc = mark_all(link, legs, author, m);
  for (size_t i = count; i-- > 0;) {
    if (rc == 0) rc = put_leg(link, &legs[i]);
    link->limit[legs[i].chain] = 0;
  }
  free(legs);
  return rc;
}
