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
 * connection, even if it has confirmed that entry before. The same holds for a majority of the voters. A node
 * that is no member asks for that once a cut is worth it. Without a limit, a cut also ends at the slowest
 * cursor or consumer group of this node: see cursors.c.
 *
 * On a full disk a cut must fit into the store's reserve. What it needs depends on the keys and authors of
 * its entries, so the step shrinks after a failure, and grows slowly after a success. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "journal/cursors.h"
#include "journal/retention/retention_impl.h"
#include "journal/storage/pages.h"
#include "journal/storage/storage.h"

enum { CUT_ENTRIES = 8192, CUT_LEAST = 64, LOOK_MS = 1000, LOOK_LATEST_MS = 60000 };
enum { STEP_BYTES_LEAST = 8 << 10 };
enum { PART = 8 }; /* what is kept may be this part of it too much: marks, and what a cut is worth */
/* Of a horizon besides its authors: directory, count, signature. */
enum { HORIZON_BYTES = HOLT_DAG_KEY + 2 + HOLT_DAG_SIGNATURE + 16 };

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
  struct holt__usage left;
  size_t bytes;
  bool has_damage;
  bool is_whole_step; /* It ends at `step_bytes`. */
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
  plan->bytes += entry->bytes.len;
  if (!holt__is_users(j, entry->bytes)) return;
  cut->users_number = entry->number;
  plan_loss(plan, entry->arrival);
  plan->left.entries -= plan->left.entries > 0;
  plan->left.bytes -= entry->bytes.len < plan->left.bytes ? entry->bytes.len : plan->left.bytes;
}

/* So many authors fit into one entry of ours. */
static uint32_t refs_per_entry(const struct holt_journal *j) {
  uint32_t room = j->emit_bytes_max - HOLT__ENTRY_OVERHEAD;
  uint32_t refs = room > HORIZON_BYTES ? (room - HORIZON_BYTES) / HOLT_DAG_REF : 0;
  return refs < HOLT_DAG_HORIZON_REFS ? refs : HOLT_DAG_HORIZON_REFS;
}

/* Tell in our own chain what goes, in as many entries as it takes. */
static void encode_horizons(struct holt_journal *j, uint8_t *refs, uint32_t count, struct holt_writer *out) {
  uint32_t most = refs_per_entry(j);
  for (uint32_t done = 0; most > 0 && done < count; done += most) {
    struct holt_writer payload = {0};
    uint32_t here = count - done < most ? count - done : most;
    if (holt__journal_sign_horizons(j, refs + (size_t)done * HOLT_DAG_REF, here, &payload))
      holt_write_sized(out, holt_buf(payload.data, payload.len));
    holt_writer_free(&payload);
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
  return j->retention->keep_entries > 0 || j->retention->keep_bytes > 0;
}

static void record_drop(struct holt_journal *j, const struct plan *plan) {
  holt__numbers_save(j, "dropped", &plan->last_users, 1);
  holt__unconfirmed_will_drop(j, plan->up_to);
  /* The size of a damaged entry is unknown, so the count begins again. */
  if (!has_size_limit(j) || plan->has_damage) return;
  j->retention->usage = plan->left;
  j->retention->usage.from = plan->up_to;
  holt__usage_save(j);
}

/* The index is changed at once, for every chain of which something goes; the next commit drops the entries.
 * If a chain cannot be cut, nothing is dropped now. */
static struct holt__cut cut(struct holt_journal *j, const struct plan *plan) {
  struct holt__cut result = {0};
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
  encode_horizons(j, refs, done, &result.horizons);
  free(refs);
  if (done > 0) holt__replicas_owe(j, HOLT__OWE_HORIZONS);
  if (rc != 0) return result;
  record_drop(j, plan);
  result.up_to = plan->up_to;
  return result;
}

static bool has_limit(const struct holt_journal *j) {
  return j->retention->keep_ms > 0 || has_size_limit(j);
}

static bool may_drop(const struct holt_journal *j) {
  if (j->retention->is_suspended) return false;
  return has_limit(j) || holt__needs_confirmation(j);
}

static void look_in(struct holt_journal *j, uint64_t wait_ms) {
  j->retention->timer.slack_ms = 0;
  holt_timer_start(&j->retention->timer, wait_ms);
}

void holt__retention_look_soon(struct holt_journal *j) {
  holt__confirmations_look_soon(j);
  if (may_drop(j) && !holt_timer_is_active(&j->retention->timer)) look_in(j, LOOK_MS);
}

/* Entries age while nothing is written. */
static void look_again(struct holt_journal *j) {
  uint64_t wait_ms = j->retention->keep_ms / PART;
  if (j->retention->keep_ms == 0 || holt_timer_is_active(&j->retention->timer)) return;
  uint64_t open_ms =
      j->retention->age.now_ms - j->retention->age.opened_ms; /* A short run must save its age, too. */
  if (wait_ms > open_ms / 2) wait_ms = open_ms / 2;
  j->retention->timer.slack_ms = wait_ms;
  holt_timer_start(&j->retention->timer, wait_ms < LOOK_MS          ? LOOK_MS
                                         : wait_ms > LOOK_LATEST_MS ? LOOK_LATEST_MS
                                                                    : wait_ms);
}

/* The newest entry stays, even if it alone is larger than keep.bytes. */
static bool is_over(const struct holt_journal *j, const struct holt__usage *usage) {
  if (j->retention->keep_entries > 0 && usage->entries > j->retention->keep_entries) return true;
  return j->retention->keep_bytes > 0 && usage->bytes > j->retention->keep_bytes && usage->entries > 1;
}

static bool is_far_over(const struct holt_journal *j) {
  if (j->retention->keep_entries > 0 &&
      j->retention->usage.entries > j->retention->keep_entries + j->retention->keep_entries / PART)
    return true;
  return j->retention->keep_bytes > 0 &&
         j->retention->usage.bytes > j->retention->keep_bytes + j->retention->keep_bytes / PART;
}

/* Whether the cut is worth an entry that tells of it. */
static bool is_worth(const struct holt_journal *j, const struct plan *plan, uint64_t old_to, bool is_urgent) {
  uint64_t first = holt_logstore_first(j->log);
  if (plan->last_users == 0) return false;
  if (is_urgent || plan->is_whole_step) return true;
  if (!has_limit(j)) return plan->up_to - first >= CUT_LEAST;
  return plan->first_users < old_to || j->retention->usage.entries - plan->left.entries >= CUT_LEAST ||
         is_far_over(j);
}

/* A member is told when the majority that it waits for is reached. Other nodes ask for a whole plan. */
static bool must_wait(struct holt_journal *j, const struct holt__voters *voters,
                      const struct holt_logstore_entry *entry, bool is_urgent) {
  bool is_unconfirmed = holt__needs_confirmation(j) && !holt__is_confirmed(j, voters, entry);
  if (voters == NULL || !voters->cluster.is_member) return is_unconfirmed;
  if (entry->chain >= holt_dag_chain_count(j->dag)) return is_unconfirmed;
  if (holt__voters_hold(j, voters, entry->chain, entry->number)) return is_unconfirmed;
  bool awaits =
      is_unconfirmed ? j->retention->needs_majority : !is_urgent && holt__exchange_is_owed(j, entry->chain);
  if (awaits) holt__majority_await(j, entry->chain, entry->number);
  return is_unconfirmed || awaits;
}

/* Takes entries from the front while they lie below `old_to` or exceed a limit. A label goes only with its
 * event. With confirmers, a damaged entry goes only with a confirmed one behind it. */
static void make_plan(struct holt_journal *j, uint64_t old_to, const struct holt__voters *voters,
                      bool is_urgent, struct plan *plan) {
  struct holt_logstore_scan scan;
  struct holt_logstore_entry entry;
  uint64_t first = holt_logstore_first(j->log);
  uint64_t own_old_to = is_urgent ? UINT64_MAX : holt__confirmations_old_to(j);
  size_t step_bytes = j->retention->step_bytes;
  *plan = (struct plan){.up_to = first, .left = j->retention->usage};
  holt_logstore_scan(&scan, j->log, first);
  while (plan->up_to - first < CUT_ENTRIES || plan->last_users == 0) {
    int rc = holt_logstore_scan_next(&scan, &entry);
    if (rc != 0 && rc != HOLT_ECORRUPT) break;
    if (entry.arrival >= old_to && !is_over(j, &plan->left)) break;
    if (rc == HOLT_ECORRUPT) {
      plan->has_damage = true;
      if (holt__needs_confirmation(j)) continue;
      plan->left.entries -= plan->left.entries > 0;
      plan->left.bytes = 0; /* Its size is unknown, and in doubt the rest stays. */
      plan->up_to = entry.arrival + 1;
      plan_loss(plan, entry.arrival);
      continue;
    }
    bool is_young = entry.arrival >= own_old_to && holt__is_own_users(j, &entry);
    if (is_young && !is_over(j, &plan->left)) break;
    if (must_wait(j, voters, &entry, is_urgent)) break;
    if (holt_dag_label(entry.bytes).len > 0) continue;
    plan_add(j, plan, &entry);
    plan->is_whole_step = step_bytes > 0 && plan->bytes >= step_bytes;
    if (plan->is_whole_step && plan->last_users > 0) break;
  }
  holt_logstore_scan_close(&scan);
}

/* Ask for the entries of the plan that no member has vouched for. True: there are none. */
static bool ask_majority(struct holt_journal *j, const struct holt__voters *voters, const struct plan *plan) {
  bool is_held = true;
  for (size_t i = 0; i < plan->count; i++) {
    if (holt__majority_holds(j, voters, plan->cuts[i].chain, plan->cuts[i].number)) continue;
    holt__majority_await(j, plan->cuts[i].chain, plan->cuts[i].number);
    is_held = false;
  }
  return is_held;
}

static void plan_with_voters(struct holt_journal *j, uint64_t old_to, bool is_urgent, struct plan *plan) {
  struct holt__voters voters;
  holt__voters_look(j, &voters);
  if (j->retention->needs_majority && !voters.cluster.is_member) {
    make_plan(j, old_to, NULL, is_urgent, plan);
    if (!is_worth(j, plan, old_to, is_urgent) || ask_majority(j, &voters, plan)) return;
    free(plan->cuts);
  }
  make_plan(j, old_to, &voters, is_urgent, plan);
}

void holt_journal_majority_problem(const struct holt_journal *j, char out[256]) {
  holt__majority_problem(j, j->retention->needs_majority, out);
}

/* The position below which the cursors and groups of this node have dealt with all entries. */
static uint64_t behind_read(struct holt_journal *j) {
  struct holt__awaited_reader slowest;
  uint64_t next = holt_logstore_next(j->log);
  if (!holt__cursors_find_slowest(j, &slowest) || slowest.position >= next) return next;
  if (slowest.until_ms != UINT64_MAX)
    holt_timer_start(&j->retention->unused_timer, slowest.until_ms - holt_env_now_ms(j->all->env));
  return slowest.position;
}

/* The position below which entries may go whatever their number and size. */
static uint64_t behind_old(struct holt_journal *j) {
  struct holt_kv_txn *txn;
  uint64_t up_to = 0;
  if (!has_limit(j)) return behind_read(j);
  if (j->retention->keep_ms == 0) return 0;
  holt__age_look(j);
  if (holt_kv_begin(j->all->kv, &txn) != 0) return 0;
  int rc = holt_logstore_cut(j->log, txn, j->retention->keep_ms + j->retention->age.doubt_ms,
                             j->retention->age.now_ms, &up_to);
  holt_kv_end(txn);
  return rc == 0 ? up_to : 0;
}

/* The minutes until `behind_old` moves on, by bisection; 0 if all entries are old. */
static uint64_t minutes_until_older(struct holt_journal *j) {
  enum { MINUTE_MS = 60000 };
  struct holt_kv_txn *txn;
  uint64_t old_to = behind_old(j), keep_ms = j->retention->keep_ms + j->retention->age.doubt_ms;
  uint64_t early = 0, late = (keep_ms + holt__retention_mark_ms(j)) / MINUTE_MS + 1;
  if (old_to >= holt_logstore_next(j->log) || holt_kv_begin(j->all->kv, &txn) != 0) return 0;
  while (late - early > 1) {
    uint64_t middle = early + (late - early) / 2, up_to = 0;
    int rc = holt_logstore_cut(j->log, txn, keep_ms, j->retention->age.now_ms + middle * MINUTE_MS, &up_to);
    if (rc == 0 && up_to > old_to)
      late = middle;
    else
      early = middle;
  }
  holt_kv_end(txn);
  return late;
}

static void hint_without_limit(const struct holt_journal *j, char out[HOLT_JOURNAL_HINT_BYTES]) {
  struct holt__awaited_reader slowest;
  char reader[350] = "";
  if (holt__cursors_find_slowest(j, &slowest) && slowest.position < holt_logstore_next(j->log))
    snprintf(reader, sizeof reader, ", and the %s '%s' has moved on from position %" PRIu64, slowest.kind,
             slowest.name, slowest.position);
  snprintf(out, HOLT_JOURNAL_HINT_BYTES,
           "the journal frees space once the nodes in keep.confirmed_by have its entries%s; to write sooner, "
           "free disk space",
           reader);
}

void holt_journal_room_hint(struct holt_journal *j, char out[HOLT_JOURNAL_HINT_BYTES]) {
  char age[200] = "";
  out[0] = '\0';
  if (!may_drop(j)) return;
  if (!has_limit(j)) {
    hint_without_limit(j, out);
    return;
  }
  uint64_t minutes = j->retention->keep_ms > 0 ? minutes_until_older(j) : 0;
  if (minutes > 0)
    snprintf(age, sizeof age, "; the next entries are older than keep.time in %" PRIu64 " h %d min",
             minutes / 60, (int)(minutes % 60));
  snprintf(out, HOLT_JOURNAL_HINT_BYTES,
           "even on a full disk, the journal deletes only entries that exceed a limit of keep%s%s; to write "
           "sooner, free disk space, or set keep.bytes below the size of its entries and reload the script",
           holt__needs_confirmation(j) ? " and are confirmed" : "", age);
}

static void fit_step(struct holt_journal *j) {
  size_t most = holt_kv_shortage(j->all->kv) / 4;
  if (j->retention->step_bytes == 0 || j->retention->step_bytes > most) j->retention->step_bytes = most;
}

void holt__retention_settle(struct holt_journal *j, int status) {
  size_t *step_bytes = &j->retention->step_bytes;
  if (status == 0) *step_bytes += *step_bytes / 32;
  if (status == HOLT_ENOSPC && *step_bytes > STEP_BYTES_LEAST) *step_bytes /= 4;
  if (status != 0) holt__notes_discard(j, "dropped"); /* Readers have missed nothing. */
}

void holt__retention_disk_full(struct holt_journals *all) {
  HOLT_LIST_EACH(&all->journals, at, next) {
    struct holt_journal *j = HOLT_CONTAINER(at, struct holt_journal, node);
    if (may_drop(j)) look_in(j, 0);
  }
}

static void stir(void *arg) {
  holt__journal_stir(arg);
}

/* Whether a worker has read what the next look will. Most plans end at their first entry, so the distance
 * follows the last one. A paused journal has just heard from its disk. */
static bool has_read_ahead(struct holt_journal *j) {
  struct holt__retention *r = j->retention;
  if (j->state != HOLT__WRITABLE) return true;
  if (has_size_limit(j) && r->usage.to + CUT_ENTRIES <= holt_logstore_next(j->log))
    return holt__read_ahead(j, &r->ahead, r->usage.to, CUT_ENTRIES, stir);
  return holt__read_ahead(j, &r->ahead, holt_logstore_first(j->log), 2 * r->planned + CUT_LEAST, stir);
}

struct holt__cut holt__retention_cut(struct holt_journal *j, bool is_urgent) {
  struct plan plan;
  struct holt__cut result = {0};
  uint64_t now = holt_env_now_ms(j->all->env);
  if (!may_drop(j)) return result;
  look_again(j);
  if (holt__journal_is_held(j)) {
    look_in(j, LOOK_MS);
    return result;
  }
  if (now < j->retention->due_ms) {
    look_in(j, j->retention->due_ms - now);
    return result;
  }
  if (!has_read_ahead(j)) return result;
  if (has_size_limit(j) && holt__usage_count(j)) {
    look_in(j, 1);
    return result;
  }
  uint64_t old_to = behind_old(j);
  fit_step(j);
  holt__confirmations_look_soon(j);
  plan_with_voters(j, old_to, is_urgent, &plan);
  j->retention->planned = plan.up_to - holt_logstore_first(j->log);
  if (is_worth(j, &plan, old_to, is_urgent)) result = cut(j, &plan);
  if (is_urgent && result.up_to > 0) holt__confirmations_waive(j);
  free(plan.cuts);
  j->retention->due_ms = result.up_to > 0 ? 0 : now + LOOK_MS; /* After a cut there may be more. */
  return result;
}

static void warn_if_confirmer(struct holt_journal *j, const char *node) {
  if (j->retention->has_warned_of_memory || !holt__retention_has_confirmer(j, node)) return;
  j->retention->has_warned_of_memory = true;
  holt_log(HOLT_LOG_WARN,
           "%s: journal '%s' keeps all entries, because '%s' in keep.confirmed_by has no data directory; "
           "give that node the option 'data'",
           j->all->node_name, j->name, node);
}

void holt__retention_confirm(struct holt_journal *j, const struct holt__replica *replica) {
  if (holt__needs_confirmation(j)) holt__retention_look_soon(j);
  if (holt__replica_counts(j, replica))
    holt__unconfirmed_confirm(j, replica);
  else
    warn_if_confirmer(j, holt__replica_name(replica));
}

/* --- Beginning and end ---------------------------------------------------------------------------------- */

static void take_limits(struct holt_journal *j, const struct holt_journal_config *config) {
  j->retention->keep_ms = config->keep_ms;
  j->retention->keep_entries = config->keep_entries;
  j->retention->keep_bytes = config->keep_bytes;
  j->retention->needs_majority = config->needs_majority;
  holt__majority_require(j, config->needs_majority);
  j->retention->is_suspended = config->is_keep_suspended;
  free(j->retention->confirmers);
  j->retention->confirmers = NULL;
  j->retention->confirmer_count = config->confirmer_count;
  if (j->retention->confirmer_count > 0) {
    j->retention->confirmers = holt_alloc(j->retention->confirmer_count * sizeof *j->retention->confirmers);
    memcpy(j->retention->confirmers, config->confirmers,
           j->retention->confirmer_count * sizeof *j->retention->confirmers);
  }
}

bool holt__retention_has_confirmer(const struct holt_journal *j, const char *node) {
  for (size_t i = 0; i < j->retention->confirmer_count; i++)
    if (strcmp(j->retention->confirmers[i], node) == 0) return true;
  return false;
}

void holt__retention_init(struct holt_journal *j, const struct holt_journal_config *config) {
  j->retention = holt_alloc(sizeof *j->retention);
  holt_timer_init(&j->retention->timer, j->all->env, stir, j);
  j->retention->timer.name = "the retention of a journal";
  holt_timer_init(&j->retention->unused_timer, j->all->env, stir, j);
  j->retention->unused_timer.name = "the wait of a journal for an unused cursor";
  take_limits(j, config);
}

uint64_t holt__retention_mark_ms(const struct holt_journal *j) {
  return j->retention->keep_ms / PART + (j->retention->keep_ms > 0);
}

void holt__retention_load(struct holt_journal *j, bool is_rebuilt) {
  holt__age_load(j);
  holt__usage_load(j, is_rebuilt);
  holt__unconfirmed_load(j, is_rebuilt);
  holt__confirmations_load(j, is_rebuilt);
  holt__retention_look_soon(j);
}

void holt__retention_configure(struct holt_journal *j, const struct holt_journal_config *config) {
  take_limits(j, config);
  holt__majority_reset(j);
  /* Entries between the former, wider marks would seem older than they are. */
  if (holt_logstore_set_marks(j->log, holt__retention_mark_ms(j)))
    j->retention->due_ms = holt_env_now_ms(j->all->env) + j->retention->keep_ms;
  if (may_drop(j)) look_in(j, LOOK_MS);
}

void holt__retention_close(struct holt_journal *j) {
  holt__age_close(j);
  holt__unconfirmed_look(j);
}

void holt__retention_stop(struct holt_journal *j) {
  holt_timer_stop(&j->retention->unconfirmed.timer);
  holt_timer_stop(&j->retention->unconfirmed.refusal_timer);
  holt_timer_stop(&j->retention->confirmations.timer);
  holt_timer_stop(&j->retention->timer);
  holt_timer_stop(&j->retention->unused_timer);
  holt_journal_page_free(j->retention->confirmations.ahead);
  holt_journal_page_free(j->retention->unconfirmed.ahead);
  holt_journal_page_free(j->retention->ahead);
  j->retention->confirmations.ahead = j->retention->unconfirmed.ahead = j->retention->ahead = NULL;
}

void holt__retention_free(struct holt_journal *j) {
  free(j->retention->confirmers);
  free(j->retention);
}
