/* retention.c - retention: how much is kept, and what others are told of the rest.
 *
 * The oldest entries go in the order in which they came, so what is left is closed: nothing kept needs what
 * went, but below the horizons. Each cut is an entry of our own chain, signed by the directory's key, for
 * all holders to see.
 *
 * Only users' entries count toward the limits, and each cut drops at least one. So the entries that tell of
 * cuts cause no further cuts, here or at other holders.
 *
 * With confirmers, a cut ends at the first entry that one of them lacks, by what it has said on its present
 * connection. Confirmations are not saved: after a restart of either side they come again. */
#include <stdlib.h>

#include "base/mem.h"
#include "journal/core/core.h"

enum { CUT_ENTRIES = 8192, CUT_LEAST = 64, LOOK_MS = 1000, LOOK_LATEST_MS = 60000 };
enum { PART = 8 }; /* what is kept may be this part of it too much: marks, and what a cut is worth */
/* Of a horizon besides its authors: directory, count, signature. */
enum { STONE_BYTES = HOLT_DAG_KEY + 2 + HOLT_DAG_SIGNATURE + 16 };

/* What a cut drops of one chain. */
struct cut {
  uint32_t chain;
  uint64_t number, users_number; /* of the last entry, and of the last one of a user */
};

struct plan {
  struct cut *cuts;
  size_t count;
  uint64_t up_to;                   /* positions below it go */
  uint64_t first_users, last_users; /* positions of users' entries that go; 0: none */
  struct holt__tally left;
  bool has_damage;
};

static struct cut *cut_of(struct plan *plan, uint32_t chain) {
  for (size_t i = plan->count; i-- > 0;)
    if (plan->cuts[i].chain == chain) return &plan->cuts[i];
  plan->cuts = holt_realloc(plan->cuts, (plan->count + 1) * sizeof *plan->cuts);
  plan->cuts[plan->count] = (struct cut){.chain = chain};
  return &plan->cuts[plan->count++];
}

static void plan_loss(struct plan *plan, uint64_t position) {
  if (plan->first_users == 0) plan->first_users = position;
  plan->last_users = position;
}

static void plan_add(const struct holt_journal *j, struct plan *plan,
                     const struct holt_logstore_entry *entry) {
  struct cut *cut = cut_of(plan, entry->chain);
  cut->number = entry->number;
  plan->up_to = entry->arrival + 1;
  if (!holt__is_users(j, entry->bytes)) return;
  cut->users_number = entry->number;
  plan_loss(plan, entry->arrival);
  plan->left.entries -= plan->left.entries > 0;
  plan->left.bytes -= entry->bytes.len < plan->left.bytes ? entry->bytes.len : plan->left.bytes;
}

static int by_author(const void *a, const void *b) {
  return memcmp(a, b, HOLT_DAG_KEY);
}

/* Signs what `refs` says and appends it to `out`. */
static bool make_horizon(struct holt_journal *j, uint8_t *refs, uint32_t count, struct holt_writer *out) {
  struct holt_dag_horizon horizon = {.refs = refs, .ref_count = count};
  struct holt_dag_ops ops = holt__dag_ops(j->loop_crypto);
  if (count == 0) return false;
  memcpy(horizon.directory, holt_signer_public(j->all->directory_key), sizeof horizon.directory);
  qsort(refs, count, HOLT_DAG_REF, by_author);
  return holt_dag_horizon_make(out, &horizon, j->name, &ops, j->all->directory_key) == 0;
}

/* So many authors fit into one entry of ours. */
static uint32_t stone_refs(const struct holt_journal *j) {
  uint32_t room = j->emit_bytes_max - holt__entry_overhead();
  uint32_t refs = room > STONE_BYTES ? (room - STONE_BYTES) / HOLT_DAG_REF : 0;
  return refs < HOLT_DAG_HORIZON_REFS ? refs : HOLT_DAG_HORIZON_REFS;
}

/* Tell in our own chain what goes, in as many entries as it takes. */
static void leave_stones(struct holt_journal *j, uint8_t *refs, uint32_t count) {
  uint32_t most = stone_refs(j);
  for (uint32_t done = 0; most > 0 && done < count; done += most) {
    struct holt_writer stone = {0};
    uint32_t here = count - done < most ? count - done : most;
    if (make_horizon(j, refs + (size_t)done * HOLT_DAG_REF, here, &stone))
      holt__write_own(j, HOLT_DAG_HORIZON, "horizon", holt_buf(stone.data, stone.len));
    holt_writer_free(&stone);
  }
}

/* Readers learn from these notes that they have missed entries: see holt.journal.gaps. */
static void note_dropped(struct holt_journal *j, const struct holt_dag_ref *ref, uint64_t users_number) {
  char key[sizeof "dropped/" + 2 * (size_t)HOLT_DAG_KEY] = "dropped/";
  if (users_number == 0) return;
  holt__hex(ref->author, HOLT_DAG_KEY, key + strlen(key));
  holt__numbers_save(j, key, &users_number, 1);
}

static bool has_size_limit(const struct holt_journal *j) {
  return j->keep_entries > 0 || j->keep_bytes > 0;
}

static void drop_with_next_commit(struct holt_journal *j, const struct plan *plan) {
  j->commit.cut_to = plan->up_to;
  holt__numbers_save(j, "dropped", &plan->last_users, 1);
  holt__unshared_will_drop(j, plan->up_to);
  /* Nobody knows what a damaged entry counted for, so the tally begins again. */
  if (!has_size_limit(j) || plan->has_damage) return;
  j->tally = plan->left;
  j->tally.from = plan->up_to;
  holt__tally_save(j);
}

/* The index is changed at once, for every chain of which something goes; the next commit drops the entries.
 * False: a chain could not be cut, so nothing is dropped now. */
static bool cut(struct holt_journal *j, const struct plan *plan) {
  const struct cut *cuts = plan->cuts;
  size_t count = plan->count;
  uint32_t done = 0;
  int rc = 0;
  uint8_t *refs = holt_alloc((count + 1) * HOLT_DAG_REF);
  for (size_t i = 0; i < count && rc == 0; i++) {
    struct holt_dag_ref ref;
    rc = holt_dag_cut(j->dag, cuts[i].chain, cuts[i].number, &ref);
    if (rc == 0) holt_dag_ref_write(refs + (size_t)done++ * HOLT_DAG_REF, &ref);
    if (rc == 0) note_dropped(j, &ref, cuts[i].users_number);
    if (rc == HOLT_EINVAL) rc = 0; /* its horizon is there, or above, already */
  }
  leave_stones(j, refs, done);
  free(refs);
  if (done > 0) holt__exchange_horizons(j);
  if (rc == 0) drop_with_next_commit(j, plan);
  return rc == 0;
}

void holt__keep_marks(const struct holt_journal *j, struct holt_logstore_options *options) {
  options->mark_ms = j->keep_ms / PART + (j->keep_ms > 0);
}

static bool has_limit(const struct holt_journal *j) {
  return j->keep_ms > 0 || has_size_limit(j);
}

static bool may_drop(const struct holt_journal *j) {
  if (j->is_keep_suspended) return false;
  return has_limit(j) || j->confirmer_count > 0;
}

static void look_in(struct holt_journal *j, uint64_t wait_ms) {
  j->keep.slack_ms = 0;
  holt_timer_start(&j->keep, wait_ms);
}

void holt__keep_soon(struct holt_journal *j) {
  if (may_drop(j) && !holt_timer_is_active(&j->keep)) look_in(j, LOOK_MS);
}

void holt__keep_changed(struct holt_journal *j) {
  struct holt_logstore_options options = {0};
  holt__keep_marks(j, &options);
  /* Entries between the former, wider marks would seem older than they are. */
  if (holt_logstore_set_marks(j->log, options.mark_ms))
    j->keep_due_ms = holt_env_now_ms(j->all->env) + j->keep_ms;
  if (may_drop(j)) look_in(j, LOOK_MS);
}

/* Entries age while nothing is written. */
static void look_again(struct holt_journal *j) {
  uint64_t wait_ms = j->keep_ms / PART;
  if (j->keep_ms == 0 || holt_timer_is_active(&j->keep)) return;
  uint64_t open_ms = j->age.now_ms - j->age.opened_ms; /* A short run must save its age, too. */
  if (wait_ms > open_ms / 2) wait_ms = open_ms / 2;
  j->keep.slack_ms = wait_ms;
  holt_timer_start(&j->keep, wait_ms < LOOK_MS          ? LOOK_MS
                             : wait_ms > LOOK_LATEST_MS ? LOOK_LATEST_MS
                                                        : wait_ms);
}

/* The newest entry stays, even if it alone is larger than keep.bytes. */
static bool is_over(const struct holt_journal *j, const struct holt__tally *tally) {
  if (j->keep_entries > 0 && tally->entries > j->keep_entries) return true;
  return j->keep_bytes > 0 && tally->bytes > j->keep_bytes && tally->entries > 1;
}

static bool is_far_over(const struct holt_journal *j) {
  if (j->keep_entries > 0 && j->tally.entries > j->keep_entries + j->keep_entries / PART) return true;
  return j->keep_bytes > 0 && j->tally.bytes > j->keep_bytes + j->keep_bytes / PART;
}

/* Whether the cut is worth an entry that tells of it. */
static bool is_worth(const struct holt_journal *j, const struct plan *plan, uint64_t old_to) {
  uint64_t first = holt_logstore_first(j->log);
  if (plan->last_users == 0) return false;
  if (!has_limit(j)) return plan->up_to - first >= CUT_LEAST;
  return plan->first_users < old_to || j->tally.entries - plan->left.entries >= CUT_LEAST || is_far_over(j);
}

static bool is_held_by(const struct holt_journal *j, const char *node,
                       const struct holt_logstore_entry *entry) {
  HOLT_LIST_EACH(&j->exchanges, at, next) {
    const struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    if (strcmp(x->station->name, node) == 0) return holt_dag_link_holds(x->link, entry->chain, entry->number);
  }
  return false;
}

static bool is_confirmed(const struct holt_journal *j, const struct holt_logstore_entry *entry) {
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  if (entry->chain >= holt_dag_chain_count(j->dag)) return false;
  holt_dag_chain(j->dag, entry->chain, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  if (entry->number <= author.horizon) return true; /* it is never sent, so it would wait for ever */
  for (size_t i = 0; i < j->confirmer_count; i++)
    if (!is_held_by(j, j->confirmers[i], entry)) return false;
  return true;
}

/* Takes entries from the front while they lie below `old_to` or exceed a limit. A label goes only with its
 * event. With confirmers, a damaged entry goes only with a confirmed one behind it. */
static void make_plan(struct holt_journal *j, uint64_t old_to, struct plan *plan) {
  struct holt_logstore_scan scan;
  struct holt_logstore_entry entry;
  uint64_t first = holt_logstore_first(j->log);
  *plan = (struct plan){.up_to = first, .left = j->tally};
  holt_logstore_scan(&scan, j->log, first);
  while (plan->up_to - first < CUT_ENTRIES || plan->last_users == 0) {
    int rc = holt_logstore_scan_next(&scan, &entry);
    if (rc != 0 && rc != HOLT_ECORRUPT) break;
    if (entry.arrival >= old_to && !is_over(j, &plan->left)) break;
    if (rc == HOLT_ECORRUPT) {
      plan->has_damage = true;
      if (j->confirmer_count > 0) continue;
      plan->left.entries -= plan->left.entries > 0;
      plan->left.bytes = 0; /* Its size is unknown, and in doubt the rest stays. */
      plan->up_to = entry.arrival + 1;
      plan_loss(plan, entry.arrival);
      continue;
    }
    if (j->confirmer_count > 0 && !is_confirmed(j, &entry)) break;
    if (holt_dag_label(entry.bytes).len == 0) plan_add(j, plan, &entry);
  }
  holt_logstore_scan_close(&scan);
}

/* The position below which entries may go whatever their number and size. */
static uint64_t behind_old(struct holt_journal *j) {
  struct holt_kv_txn *txn;
  uint64_t up_to = 0;
  if (!has_limit(j)) return holt_logstore_next(j->log);
  if (j->keep_ms == 0) return 0;
  holt__age_look(j);
  if (holt_kv_begin(j->all->kv, &txn) != 0) return 0;
  int rc = holt_logstore_cut(j->log, txn, j->keep_ms + j->age.doubt_ms, j->age.now_ms, &up_to);
  holt_kv_end(txn);
  return rc == 0 ? up_to : 0;
}

bool holt__keep_look(struct holt_journal *j) {
  struct plan plan;
  uint64_t now = holt_env_now_ms(j->all->env);
  if (!may_drop(j)) return false;
  look_again(j);
  if (now < j->keep_due_ms) {
    look_in(j, j->keep_due_ms - now);
    return false;
  }
  if (has_size_limit(j) && holt__tally_count(j)) {
    look_in(j, 1);
    return false;
  }
  uint64_t old_to = behind_old(j);
  make_plan(j, old_to, &plan);
  bool is_cut = is_worth(j, &plan, old_to) && cut(j, &plan);
  free(plan.cuts);
  j->keep_due_ms = is_cut ? 0 : now + LOOK_MS; /* After a cut there may be more. */
  return is_cut;
}

bool holt__keep_horizon(struct holt_journal *j, uint8_t *refs, uint32_t count, struct holt_writer *out) {
  struct holt_writer payload = {0};
  bool is_made = make_horizon(j, refs, count, &payload);
  if (is_made) holt_dag_horizon_encode(holt_buf(payload.data, payload.len), out);
  holt_writer_free(&payload);
  return is_made;
}

int holt__journal_horizon_told(struct holt_journal *j, const struct holt__station *station,
                               const struct holt_dag_message *message) {
  struct holt_dag_horizon horizon;
  struct holt_dag_ops ops = holt__dag_ops(j->loop_crypto);
  struct holt_dag_result result;
  int rc = holt_dag_horizon_read(message->bytes, j->name, &ops, &horizon);
  if (rc != 0) return rc;
  rc = holt_dag_horizon_told(j->dag, &horizon, station->source, &result);
  holt__journal_take(j, &result, NULL, NULL); /* what waited for entries that are not to be had */
  return rc;
}
