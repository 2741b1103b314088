/* defer.c - a holder does not begin at one neighbour's horizon while another may send the entries below it.
 *
 * - From the first run that would give up entries, all runs of that neighbour are dropped. In the pen they
 *   could overflow it, and to hold back their credit would stop the other journals of the link.
 * - When the wait is over, a full HAVE makes the neighbour send what is still lacked.
 * - A neighbour that has not opened the journal says nothing, so silence ends the wait.
 * - A deferred neighbour is waited for only if its horizon is lower, so two cannot wait for each other. */
#include <string.h>

#include "journal/exchange/exchange_impl.h"

enum {
  TICK_MS = 250,
  TIPS_MS = 3000,   /* A neighbour has this long for its tips. */
  SILENT_MS = 5000, /* It has this long for each run that does not have to wait in the pen. */
  WAIT_MS = 60000   /* This long after its first deferral, a connection is not deferred any more. */
};

static bool is_below(const struct holt_dag_ref *a, const struct holt_dag_ref *b) {
  return memcmp(a->author, b->author, HOLT_DAG_KEY) == 0 && a->number < b->number;
}

static bool may_supply(const struct holt__exchange *other, const struct holt__deferral *d, uint64_t now_ms) {
  if (other->deferral.is_active) return is_below(&other->deferral.last, &d->last);
  uint64_t silent_ms = now_ms - other->active_ms;
  if (!holt_dag_link_is_ready(link_of(other))) return silent_ms < TIPS_MS && now_ms - d->begun_ms < SILENT_MS;
  return silent_ms < SILENT_MS && holt_dag_link_may_supply(link_of(other), &d->last);
}

static bool must_wait(const struct holt_journal *j, const struct holt__exchange *x,
                      const struct holt__deferral *d) {
  uint64_t now_ms = holt_env_now_ms(j->all->env);
  if (now_ms - d->begun_ms >= WAIT_MS || !holt_dag_is_behind(j->dag, &d->last)) return false;
  HOLT_LIST_EACH(&j->exchanges->list, at, next) {
    const struct holt__exchange *other = HOLT_CONTAINER(at, struct holt__exchange, node);
    if (other != x && may_supply(other, d, now_ms)) return true;
  }
  return false;
}

bool holt__exchange_defers(struct holt_journal *j, struct holt__exchange *x, const struct holt_dag_run *run) {
  if (x->deferral.is_active) return true;
  struct holt__deferral d = {.is_active = true, .has_begun = true};
  d.begun_ms = x->deferral.has_begun ? x->deferral.begun_ms : holt_env_now_ms(j->all->env);
  if (!holt_dag_would_cut(j->dag, run, x->peer->source, &d.last) || !must_wait(j, x, &d)) return false;
  x->deferral = d;
  return true;
}

void holt__exchange_has_supplied(struct holt_journal *j, struct holt__exchange *x) {
  x->active_ms = holt_env_now_ms(j->all->env);
}

void holt__deferral_review(struct holt_journal *j, struct holt__exchange *x) {
  struct holt_timer *timer = &j->exchanges->deferral_timer;
  if (!x->deferral.is_active) return;
  if (must_wait(j, x, &x->deferral)) {
    if (!holt_timer_is_active(timer)) holt_timer_start(timer, TICK_MS);
    return;
  }
  x->deferral.is_active = false;
  x->active_ms = holt_env_now_ms(j->all->env);
  holt__replica_owe(x->replica, HOLT__OWE_HAVE | HOLT__OWE_QUESTION);
}

static void on_tick(void *arg) {
  holt__journal_stir(arg);
}

void holt__deferral_init(struct holt_journal *j) {
  struct holt_timer *timer = &j->exchanges->deferral_timer;
  holt_timer_init(timer, j->all->env, on_tick, j);
  timer->name = "the wait of a journal for entries below a horizon";
}
