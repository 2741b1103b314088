/* unconfirmed.c - how many users' entries of this data folder no other holder has confirmed.
 *
 * An entry names what was here before it, so holders confirm ours in the order of the log. The state is a
 * range of positions and the count of our entries in it. Commits extend the range; confirmations and
 * retention move its start. A note saves it now and then, and an opening counts what lies behind the note.
 * An entry that all holders refuse keeps the later ones in the count, and is logged once. */
#include <stdio.h>

#include "base/log.h"
#include "journal/retention/retention_impl.h"
#include "journal/storage/pages.h"
#include "journal/storage/storage.h"

#define NOTE "unshared"
enum { NOTE_FIELDS = 5, SAVE_ENTRIES = 4096, SLICE = 8192, LOOK_MS = 1000, REFUSAL_MS = 30000 };

static void save(struct holt_journal *j) {
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  const uint64_t fields[NOTE_FIELDS] = {u->from, u->to, u->count, u->dropped, u->has_met_holder};
  holt__numbers_save(j, NOTE, fields, NOTE_FIELDS);
  u->saved_to = u->to;
}

static void count_anew(struct holt__unconfirmed *u, uint64_t from) {
  u->from = u->to = u->saved_to = from;
  u->count = 0;
}

static bool is_own_chain(const struct holt_journal *j, uint32_t number) {
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  if (number >= holt_dag_chain_count(j->dag)) return false;
  holt_dag_chain(j->dag, number, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  return memcmp(author.directory, holt_signer_public(j->all->directory_key), HOLT_DAG_KEY) == 0;
}

bool holt__is_own_users(const struct holt_journal *j, const struct holt_logstore_entry *entry) {
  return is_own_chain(j, entry->chain) && holt__is_users(j, entry->bytes);
}

static void extended(struct holt_journal *j) {
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  if (u->count == 0) u->from = u->to;
  if (u->to - u->saved_to >= SAVE_ENTRIES) save(j);
}

static void count_up_to(struct holt_journal *j, uint64_t end) {
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  struct holt_logstore_scan scan;
  struct holt_logstore_entry entry;
  holt_logstore_scan(&scan, j->log, u->to);
  while (u->to < end) {
    int rc = holt_logstore_scan_next(&scan, &entry);
    if (rc != 0 && rc != HOLT_ECORRUPT) break;
    u->count += rc == 0 && holt__is_own_users(j, &entry);
    u->to = entry.arrival + 1;
  }
  holt_logstore_scan_close(&scan);
  extended(j);
}

/* Moves the start of the range toward `end`. An unconfirmed entry stops it, unless that is being dropped. */
static void pass(struct holt_journal *j, uint64_t end, bool is_dropping) {
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  struct holt_logstore_scan scan;
  struct holt_logstore_entry entry;
  uint64_t before = u->count;
  holt_logstore_scan(&scan, j->log, u->from);
  while (u->count > 0 && u->from < end && u->from < u->to) {
    int rc = holt_logstore_scan_next(&scan, &entry);
    if (rc != 0 && rc != HOLT_ECORRUPT) break;
    if (rc == 0 && holt__is_own_users(j, &entry)) {
      bool is_shared = holt__replicas_any_holds(j, entry.chain, entry.number);
      if (!is_shared && !is_dropping) break;
      u->dropping += !is_shared;
      u->count--;
    }
    u->from = entry.arrival + 1;
  }
  holt_logstore_scan_close(&scan);
  if (u->count == 0 || u->from == u->to) count_anew(u, u->to);
  if (u->count != before) save(j);
}

void holt__unconfirmed_look(struct holt_journal *j) {
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  if (holt__journal_has_ended(j) || j->state == HOLT__BROKEN) return;
  if (holt__stall_is_read_slow(j->all)) {
    if (holt__journal_is_running(j) && !holt_timer_is_active(&u->timer)) holt_timer_start(&u->timer, LOOK_MS);
    return;
  }
  uint64_t count_end = u->to + SLICE, pass_end = u->from + SLICE;
  if (u->to < holt_logstore_next(j->log)) count_up_to(j, count_end);
  if (u->is_confirming) pass(j, pass_end, false);
  u->is_confirming = u->is_confirming && (u->from >= pass_end || u->to < holt_logstore_next(j->log));
  bool has_more = u->to >= count_end || (u->count > 0 && u->from >= pass_end);
  if (has_more && holt__journal_is_running(j)) holt_timer_start(&u->timer, 1);
}

static void on_timer(void *arg) {
  struct holt_journal *j = arg;
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  uint64_t from = u->to < holt_logstore_next(j->log) ? u->to : u->from;
  if (holt__read_ahead(j, &u->ahead, from, SLICE, on_timer)) holt__unconfirmed_look(j);
}

static void warn_if_refused(void *arg) {
  struct holt_journal *j = arg;
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  if (u->count == 0 || u->from >= u->earlier_to) return;
  u->has_warned_of_refusal = true;
  holt_log(HOLT_LOG_WARN,
           "%s: journal '%s': '%s' has confirmed newer entries of this node, but not those of an earlier "
           "start, so it seems to refuse them; its log says why and what to do",
           j->all->node_name, j->name, u->refuser);
}

void holt__unconfirmed_load(struct holt_journal *j, bool is_rebuilt) {
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  uint64_t fields[NOTE_FIELDS] = {0};
  uint64_t first = holt_logstore_first(j->log);
  holt__numbers_load(j, NOTE, fields, NOTE_FIELDS);
  u->earlier_to = holt_logstore_next(j->log);
  u->from = fields[0];
  u->to = u->saved_to = fields[1];
  u->count = fields[2];
  u->dropped = fields[3];
  u->has_met_holder = fields[4] != 0;
  if (is_rebuilt || u->from < first || u->to > holt_logstore_next(j->log)) count_anew(u, first);
  if (is_rebuilt) save(j);
  holt_timer_init(&u->timer, j->all->env, on_timer, j);
  holt_timer_init(&u->refusal_timer, j->all->env, warn_if_refused, j);
  holt__unconfirmed_look(j);
}

static bool holds_our_newest(const struct holt_journal *j, const struct holt__replica *replica) {
  struct holt_dag_author author;
  if (j->self == UINT32_MAX || j->retention->unconfirmed.newest == 0) return false;
  holt_dag_author(j->dag, j->self, &author);
  return holt_dag_link_holds(holt__replica_link(replica), author.chain, j->retention->unconfirmed.newest);
}

/* A holder may take the chain of this start and refuse an earlier one, such as one without a proof. */
static bool holds_our_earlier(const struct holt_journal *j, const struct holt__replica *replica) {
  if (j->retention->unconfirmed.from >= j->retention->unconfirmed.earlier_to) return true;
  for (uint32_t number = 0; number < holt_dag_chain_count(j->dag); number++) {
    struct holt_dag_chain chain;
    struct holt_dag_author author;
    holt_dag_chain(j->dag, number, &chain);
    if (chain.author == j->self || !is_own_chain(j, number)) continue;
    holt_dag_author(j->dag, chain.author, &author);
    if (chain.tip > author.horizon && !holt_dag_link_holds(holt__replica_link(replica), number, chain.tip))
      return false;
  }
  return true;
}

/* A worker reads ahead at once, because the status may ask before the timer fires. */
static void look_soon(struct holt_journal *j) {
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  u->is_confirming = true;
  if (holt_timer_is_active(&u->timer)) return;
  holt_timer_start(&u->timer, LOOK_MS);
  (void)holt__read_ahead(j, &u->ahead, u->from, SLICE, on_timer);
}

/* No message tells of a refusal. The earlier entries may also be on their way, so the warning waits. */
static void suspect_refusal(struct holt_journal *j, const struct holt__replica *replica) {
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  if (u->has_warned_of_refusal || holt_timer_is_active(&u->refusal_timer)) return;
  if (!holt_dag_link_is_caught_up(holt__replica_link(replica))) return; /* It may have more of them. */
  snprintf(u->refuser, sizeof u->refuser, "%s", holt__replica_name(replica));
  holt_timer_start(&u->refusal_timer, REFUSAL_MS);
}

void holt__unconfirmed_confirm(struct holt_journal *j, const struct holt__replica *replica) {
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  u->has_met_holder = true;
  if (u->from == holt_logstore_next(j->log)) return;
  bool holds_newest = holds_our_newest(j, replica);
  if (!holds_newest || !holds_our_earlier(j, replica)) {
    if (holds_newest) suspect_refusal(j, replica);
    look_soon(j);
    return;
  }
  count_anew(u, holt_logstore_next(j->log));
  u->has_warned = false;
  save(j);
}

void holt__unconfirmed_will_drop(struct holt_journal *j, uint64_t up_to) {
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  if (u->to < up_to) count_up_to(j, up_to);
  u->from_before_drop = u->from;
  pass(j, up_to, true);
}

static void settle_drop(struct holt_journal *j, int status) {
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  if (status == 0)
    u->dropped += u->dropping;
  else
    count_anew(u, u->from_before_drop);
  if (status == 0 && u->has_met_holder && !u->has_warned) {
    u->has_warned = true;
    holt_log(HOLT_LOG_WARN,
             "%s: journal '%s': the option keep drops entries that no other holder has, so no replica "
             "keeps them; raise the limits in keep, or set keep.confirmed_by",
             j->all->node_name, j->name);
  }
  u->dropping = 0;
  save(j);
}

void holt__unconfirmed_committed(struct holt_journal *j, int status) {
  struct holt__unconfirmed *u = &j->retention->unconfirmed;
  uint64_t appended = 0, own = 0;
  if (u->dropping > 0) settle_drop(j, status);
  if (status != 0) return;
  HOLT_LIST_EACH(holt__chunks_collected(j), at, next) {
    const struct holt__chunk *chunk = HOLT_CONTAINER(at, struct holt__chunk, node);
    appended += chunk->count;
    if (!is_own_chain(j, chunk->chain)) continue;
    if (chunk->first == 1) u->earlier_to = holt_logstore_next(j->log);
    if (chunk->author != j->self) look_soon(j); /* A restored folder gets its entries back. */
    for (uint32_t i = 0; i < chunk->count; i++) {
      if (!holt__is_users(j, holt_dag_run_entry(&chunk->run, chunk->skip + i))) continue;
      own++;
      if (chunk->author == j->self) u->newest = chunk->first + i;
    }
  }
  if (u->to + appended != holt_logstore_next(j->log)) return; /* The count has yet to get here. */
  u->to += appended;
  u->count += own;
  extended(j);
}

void holt__unconfirmed_status(struct holt_journal *j, struct holt_journal_status *out) {
  if (j->retention->unconfirmed.ahead == NULL) holt__unconfirmed_look(j); /* Else it follows the read. */
  out->unshared = j->retention->unconfirmed.count;
  out->dropped_unshared = j->retention->unconfirmed.dropped;
}
