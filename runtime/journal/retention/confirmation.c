/* confirmation.c - whether the confirmers have an entry, and since when they have those of this directory.
 *
 * With confirmers, keep.time of our own entries counts from their first confirmation. A note stores it as
 * marks: our entries below a position were confirmed by a time of the clock in age.c. Marks that lie close
 * together are merged under the later time, so their number is fixed and no entry seems older than it is.
 * A confirmation that a power cut erases is recorded again, later.
 *
 * A node that is no member must ask for the majority. To save traffic it asks in rounds: a round covers the
 * entries that are here at its start. */
#include "base/log.h"
#include "journal/retention/retention_impl.h"
#include "journal/storage/pages.h"
#include "journal/storage/storage.h"

#define NOTE "confirmed"
enum { SLICE_LEAST = 64, SLICE_MOST = 8192, LOOK_MS = 1000 };
enum { PARTS = HOLT__CONFIRMATION_MARKS - 4 }; /* A mark covers this part of keep.time. */
enum { TO, TIME, MARK_FIELDS };

bool holt__needs_confirmation(const struct holt_journal *j) {
  return j->retention->confirmer_count > 0 || j->retention->needs_majority;
}

bool holt__is_confirmed(struct holt_journal *j, const struct holt__voters *voters,
                        const struct holt_logstore_entry *entry) {
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  if (entry->chain >= holt_dag_chain_count(j->dag)) return false;
  holt_dag_chain(j->dag, entry->chain, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  if (entry->number <= author.horizon) return true; /* it is never sent, so it would wait for ever */
  for (size_t i = 0; i < j->retention->confirmer_count; i++)
    if (!holt__replicas_node_holds(j, j->retention->confirmers[i], entry->chain, entry->number)) return false;
  if (!j->retention->needs_majority) return true;
  if (voters == NULL) return holt__replicas_any_confirms(j, entry->chain, entry->number);
  return holt__majority_holds(j, voters, entry->chain, entry->number);
}

static bool is_timed(const struct holt_journal *j) {
  return j->retention->keep_ms > 0 && holt__needs_confirmation(j);
}

static void save(struct holt_journal *j) {
  struct holt__confirmations *c = &j->retention->confirmations;
  holt__numbers_save(j, NOTE, c->marks, sizeof c->marks / sizeof c->marks[0]);
}

static uint64_t *newest(struct holt__confirmations *c) {
  size_t i = HOLT__CONFIRMATION_MARKS - 1;
  while (i > 0 && c->marks[i * MARK_FIELDS + TO] == 0) i--;
  return &c->marks[i * MARK_FIELDS];
}

static bool is_old(const struct holt_journal *j, const uint64_t *mark) {
  const struct holt__age *age = &j->retention->age;
  return mark[TO] > 0 && mark[TIME] + j->retention->keep_ms + age->doubt_ms <= age->now_ms;
}

uint64_t holt__confirmations_old_to(struct holt_journal *j) {
  struct holt__confirmations *c = &j->retention->confirmations;
  uint64_t old_to = 0;
  if (!is_timed(j)) return UINT64_MAX;
  for (const uint64_t *mark = c->marks; mark <= newest(c) && is_old(j, mark); mark += MARK_FIELDS)
    old_to = mark[TO];
  return old_to;
}

/* Our entries below `to` are confirmed now. */
static void add_mark(struct holt_journal *j, uint64_t to) {
  struct holt__confirmations *c = &j->retention->confirmations;
  uint64_t *last = &c->marks[(size_t)(HOLT__CONFIRMATION_MARKS - 1) * MARK_FIELDS];
  uint64_t part_ms = j->retention->keep_ms / PARTS + 1;
  holt__age_look(j);
  uint64_t now_ms = j->retention->age.now_ms;
  if (last[TO] > 0 && is_old(j, c->marks + MARK_FIELDS)) { /* The second mark covers the first. */
    memmove(c->marks, c->marks + MARK_FIELDS, (size_t)(last - c->marks) * sizeof *last);
    last[TO] = 0;
  }
  uint64_t *mark = newest(c);
  bool is_closed = mark[TO] > 0 && now_ms / part_ms > mark[TIME] / part_ms;
  if (is_closed && mark < last) mark += MARK_FIELDS;
  mark[TO] = to;
  if (mark[TIME] < now_ms) mark[TIME] = now_ms;
  save(j);
}

/* Returns the position of our first unconfirmed entry from `to` on, or the end of the slice. Without `voters`
 * it asks for the majority of the entries that it passes, and with them it marks these. */
static uint64_t pass(struct holt_journal *j, const struct holt__voters *voters, uint64_t to, uint64_t end) {
  struct holt_logstore_scan scan;
  struct holt_logstore_entry entry, own = {0};
  holt_logstore_scan(&scan, j->log, to);
  while (to < end) {
    int rc = holt_logstore_scan_next(&scan, &entry);
    if (rc != 0 && rc != HOLT_ECORRUPT) break;
    if (rc == 0 && holt__is_own_users(j, &entry)) {
      if (!holt__is_confirmed(j, voters, &entry)) break;
      bool ends_chain = own.number > 0 && own.chain != entry.chain;
      if (voters == NULL && ends_chain) holt__majority_await(j, own.chain, own.number);
      own = entry;
    }
    to = entry.arrival + 1;
  }
  holt_logstore_scan_close(&scan);
  if (own.number > 0 && voters == NULL) holt__majority_await(j, own.chain, own.number);
  if (own.number > 0 && voters != NULL) add_mark(j, to);
  return to;
}

static void ask_majority(struct holt_journal *j, uint64_t end) {
  struct holt__confirmations *c = &j->retention->confirmations;
  uint64_t now_ms = holt_env_now_ms(j->all->env);
  if (c->to >= c->round_to && now_ms >= c->next_round_ms) {
    c->round_to = holt_logstore_next(j->log);
    c->next_round_ms = now_ms + j->retention->keep_ms / PARTS / 2;
  }
  if (c->to < c->round_to)
    (void)pass(j, NULL, c->to, end);
  else
    holt_timer_start(&c->timer, c->next_round_ms - now_ms);
}

/* The slice follows the progress of the last look, so that a backlog costs little while it waits. */
static void look(void *arg) {
  struct holt_journal *j = arg;
  struct holt__confirmations *c = &j->retention->confirmations;
  struct holt__voters voters;
  uint64_t from = c->to > holt_logstore_first(j->log) ? c->to : holt_logstore_first(j->log);
  uint64_t slice = c->passed < SLICE_MOST / 8 ? 8 * c->passed + SLICE_LEAST : SLICE_MOST;
  if (!holt__read_ahead(j, &c->ahead, from, slice, look)) return;
  if (!is_timed(j) || !holt__journal_is_running(j) || j->state == HOLT__BROKEN) return;
  holt__voters_look(j, &voters);
  c->to = pass(j, &voters, from, from + slice);
  c->passed = c->to - from;
  bool must_ask = j->retention->needs_majority && !voters.cluster.is_member;
  if (c->passed == slice)
    holt_timer_start(&c->timer, 1);
  else if (must_ask && c->to < holt_logstore_next(j->log))
    ask_majority(j, from + slice);
}

void holt__confirmations_look_soon(struct holt_journal *j) {
  struct holt__confirmations *c = &j->retention->confirmations;
  if (!is_timed(j) || c->to == holt_logstore_next(j->log)) return;
  if (!holt_timer_is_active(&c->timer)) holt_timer_start(&c->timer, LOOK_MS);
}

void holt__confirmations_waive(struct holt_journal *j) {
  struct holt__confirmations *c = &j->retention->confirmations;
  if (!is_timed(j)) return;
  if (!c->has_waived)
    holt_log(
        HOLT_LOG_WARN,
        "%s: journal '%s': the disk is full, so confirmed entries are deleted before keep.time has passed "
        "since their confirmation; an older backup of their replicas would lose them, so take a new one",
        j->all->node_name, j->name);
  c->has_waived = true;
  memset(c->marks, 0, sizeof c->marks);
  c->to = c->marks[TO] = holt_logstore_next(j->log);
  save(j);
}

void holt__confirmations_load(struct holt_journal *j, bool is_rebuilt) {
  struct holt__confirmations *c = &j->retention->confirmations;
  bool has_note = holt__numbers_load(j, NOTE, c->marks, sizeof c->marks / sizeof c->marks[0]);
  if (has_note && (is_rebuilt || newest(c)[TO] > holt_logstore_next(j->log))) {
    memset(c->marks, 0, sizeof c->marks);
    save(j);
  }
  c->to = newest(c)[TO];
  holt_timer_init(&c->timer, j->all->env, look, j);
}
