/* history.c - each leader logs a random mark, by which a member judges a revision: see core/marks.h. */
#include <stdlib.h>

#include "consensus/cluster/agreed.h"

struct holt__history {
  uint64_t term, index; /* Of the last mark that this member has proposed. */
};

void holt__history_init(struct holt_cluster *c) {
  c->history = holt_alloc(sizeof *c->history);
}

void holt__history_free(struct holt_cluster *c) {
  free(c->history);
}

static bool needs_mark(const struct holt_cluster *c) {
  if (c->state != STATE_MEMBER || !holt_cluster_is_leader(c)) return false;
  if (c->machine.applied_term == c->term && holt_cluster_mark(c) != 0) return false;
  if (holt__version_coming(c) < c->config.served_version) return false;
  bool is_in_flight = c->history->term == c->term && c->machine.applied < c->history->index;
  return !is_in_flight;
}

void holt__history_turn(struct holt_cluster *c) {
  if (!needs_mark(c)) return;
  uint8_t entry[9] = {HOLT__ENTRY_MARK};
  holt_put_u64(entry + 1, holt_env_random(c->env) | 1);
  c->history->term = c->term;
  c->history->index = holt__cluster_propose(c, entry, sizeof entry);
}

uint64_t holt_cluster_mark(const struct holt_cluster *c) {
  return holt__marks_present(&c->machine.marks);
}

enum holt_history holt_cluster_judge(const struct holt_cluster *c, uint64_t mark, uint64_t revision) {
  if (revision > c->machine.applied) return HOLT_HISTORY_OTHER;
  return mark != 0 ? holt__marks_judge(&c->machine.marks, mark, revision) : HOLT_HISTORY_UNKNOWN;
}
