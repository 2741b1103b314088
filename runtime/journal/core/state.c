/* state.c - the moves between the states of journals, and what holds in each state. */
#include "base/assert.h"
#include "base/log.h"
#include "journal/core/core.h"

#define TO(state) (1u << HOLT__##state)

struct state {
  const char *name;
  unsigned moves;
};

static const struct state PHASES[] = {
    [HOLT__RUNNING] = {"running", TO(CLOSING) | TO(ENDED)},
    [HOLT__CLOSING] = {"closing", TO(ENDED)},
    [HOLT__ENDED] = {"ended", 0},
};

static const struct state STATES[] = {
    [HOLT__WRITABLE] = {"writable", TO(PAUSED) | TO(BROKEN)},
    [HOLT__PAUSED] = {"paused", TO(WRITABLE) | TO(BROKEN)},
    [HOLT__BROKEN] = {"broken", 0},
};

static void check_journal(const struct holt_journal *j) {
  HOLT_ASSERT(j->dag != NULL);
  HOLT_ASSERT(j->log != NULL);
  if (j->state != HOLT__WRITABLE) HOLT_ASSERT(j->failure.code != 0);
}

static void check_journals(const struct holt_journals *all) {
  HOLT_ASSERT((all->kv == NULL) == (all->directory_key == NULL));
  if (all->kv == NULL) HOLT_ASSERT(holt_list_is_empty(&all->journals));
  HOLT_LIST_EACH(&all->journals, at, next) check_journal(HOLT_CONTAINER(at, struct holt_journal, node));
}

void holt__journals_move(struct holt_journals *all, enum holt__journals_phase to) {
  if (to == all->phase) return;
  HOLT_ASSERT(PHASES[all->phase].moves & (1u << to));
  holt_log(HOLT_LOG_TRACE, "%s: journals: %s -> %s", all->node_name, PHASES[all->phase].name,
           PHASES[to].name);
  all->phase = to;
  check_journals(all);
}

void holt__journal_move(struct holt_journal *j, enum holt__journal_state to) {
  if (to == j->state) return;
  HOLT_ASSERT(STATES[j->state].moves & (1u << to));
  holt_log(HOLT_LOG_TRACE, "%s: journal '%s': %s -> %s", j->all->node_name, j->name, STATES[j->state].name,
           STATES[to].name);
  j->state = to;
  check_journal(j);
}

bool holt__journal_is_running(const struct holt_journal *j) {
  return j->all->phase == HOLT__RUNNING;
}

bool holt__journal_has_ended(const struct holt_journal *j) {
  return j->all->phase == HOLT__ENDED;
}

bool holt__journal_is_held(const struct holt_journal *j) {
  return holt__journal_is_running(j) && !holt_list_is_empty(&j->all->backup_holds);
}

void holt__journal_stir(struct holt_journal *j) {
  if (!holt__journal_has_ended(j)) holt_env_post(j->all->env, &j->turn);
}

uint64_t holt__journal_wall_ms(const struct holt_journal *j) {
  double seconds = holt_env_wall_s(j->all->env);
  return seconds > 0 ? (uint64_t)(seconds * 1000) : 0;
}

const char *holt_journal_name(const struct holt_journal *j) {
  return j->name;
}
