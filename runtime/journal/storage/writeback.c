/* writeback.c - when a commit begins that has only cursors, notes or repairs to write.
 *
 * These change in memory at once. They are written with the next commit, or by one of their own a second
 * later. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "journal/storage/storage.h"

struct holt__writeback {
  struct holt_timer timer;
  bool is_due;
};

static const unsigned MOVES[] = {
    [HOLT__CLEAN] = 1u << HOLT__DIRTY,
    [HOLT__DIRTY] = 1u << HOLT__DIRTY | 1u << HOLT__WRITING,
    [HOLT__WRITING] = 1u << HOLT__DIRTY | 1u << HOLT__CLEAN,
};

void holt__writeback_move(enum holt__writeback_state *state, enum holt__writeback_state to) {
  HOLT_ASSERT(MOVES[*state] & (1u << to));
  *state = to;
}

static void on_timer(void *arg) {
  holt__writeback_now(arg);
  holt__journal_stir(arg);
}

void holt__writeback_init(struct holt_journal *j) {
  j->writeback = holt_alloc(sizeof *j->writeback);
  holt_timer_init(&j->writeback->timer, j->all->env, on_timer, j);
}

void holt__writeback_stop(struct holt_journal *j) {
  holt_timer_stop(&j->writeback->timer);
}

void holt__writeback_free(struct holt_journal *j) {
  free(j->writeback);
}

void holt__writeback_soon(struct holt_journal *j) {
  if (holt_timer_is_active(&j->writeback->timer)) return;
  holt_timer_start(&j->writeback->timer, holt__journal_is_running(j) ? HOLT__WRITEBACK_MS : 0);
}

void holt__writeback_retry(struct holt_journal *j) {
  holt_timer_start(&j->writeback->timer, HOLT__WRITEBACK_MS);
}

void holt__writeback_now(struct holt_journal *j) {
  j->writeback->is_due = true;
}

bool holt__writeback_is_due(const struct holt_journal *j) {
  return j->writeback->is_due;
}

bool holt__writeback_is_wanted(const struct holt_journal *j) {
  return j->writeback->is_due || holt_timer_is_active(&j->writeback->timer);
}

void holt__writeback_begin(struct holt_journal *j) {
  holt_timer_stop(&j->writeback->timer);
  j->writeback->is_due = false;
}
