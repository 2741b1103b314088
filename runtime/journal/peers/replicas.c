/* replicas.c - the linked holders of one journal. */
#include "journal/peers/replicas.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"

struct holt__replicas {
  struct holt_list list;
};

struct holt__replica {
  struct holt_list node;
  const struct holt__journal_peer *peer;
  struct holt_dag_link *link;
  enum holt__heard heard;
  unsigned debts;
};

static const unsigned MOVES[] = {
    [HOLT__HEARD_NOTHING] = 1u << HOLT__HEARD_GREETING,
    [HOLT__HEARD_GREETING] = 1u << HOLT__HEARD_TIPS,
    [HOLT__HEARD_TIPS] = 1u << HOLT__HEARD_GREETING,
};

static struct holt__replica *replica_at(struct holt_list *at) {
  return HOLT_CONTAINER(at, struct holt__replica, node);
}

/* --- One replica ---------------------------------------------------------------------------------------- */

struct holt__replica *holt__replica_new(struct holt_journal *j, const struct holt__journal_peer *peer) {
  struct holt__replica *r = holt_alloc(sizeof *r);
  r->peer = peer;
  r->link = holt_dag_link_new(j->dag, peer->source);
  holt_list_push(&j->replicas->list, &r->node);
  return r;
}

void holt__replica_free(struct holt_journal *j, struct holt__replica *r) {
  holt_dag_source_gone(j->dag, r->peer->source);
  holt_dag_link_free(r->link);
  holt_list_remove(&r->node);
  free(r);
}

struct holt_dag_link *holt__replica_link(const struct holt__replica *r) {
  return r->link;
}

const char *holt__replica_name(const struct holt__replica *r) {
  return r->peer->name;
}

enum holt__heard holt__replica_heard(const struct holt__replica *r) {
  return r->heard;
}

bool holt__replica_counts(const struct holt_journal *j, const struct holt__replica *r) {
  return !r->peer->is_in_memory || j->all->directory == NULL;
}

static void check_invariant(const struct holt__replica *r) {
  HOLT_ASSERT(r->link != NULL);
  if (r->debts & HOLT__OWE_QUESTION) HOLT_ASSERT(r->debts & HOLT__OWE_HAVE);
}

void holt__replica_move(struct holt__replica *r, enum holt__heard to) {
  if (to == r->heard) return;
  HOLT_ASSERT(MOVES[r->heard] & (1u << to));
  r->heard = to;
  check_invariant(r);
}

void holt__replica_owe(struct holt__replica *r, unsigned debts) {
  r->debts |= debts;
}

bool holt__replica_owes(const struct holt__replica *r, enum holt__debt debt) {
  return (r->debts & debt) != 0;
}

void holt__replica_settle(struct holt__replica *r, unsigned debts) {
  r->debts &= ~debts;
}

/* --- All replicas of a journal -------------------------------------------------------------------------- */

void holt__replicas_init(struct holt_journal *j) {
  j->replicas = holt_alloc(sizeof *j->replicas);
  holt_list_init(&j->replicas->list);
}

void holt__replicas_free(struct holt_journal *j) {
  HOLT_ASSERT(holt_list_is_empty(&j->replicas->list));
  free(j->replicas);
}

void holt__replicas_unlink(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->replicas->list, at, next) {
    struct holt__replica *r = replica_at(at);
    holt_dag_link_free(r->link);
    r->link = NULL;
  }
}

void holt__replicas_relink(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->replicas->list, at, next) {
    struct holt__replica *r = replica_at(at);
    r->link = holt_dag_link_new(j->dag, r->peer->source);
  }
}

void holt__replicas_owe(struct holt_journal *j, unsigned debts) {
  HOLT_LIST_EACH(&j->replicas->list, at, next) holt__replica_owe(replica_at(at), debts);
}

void holt__replicas_owe_have_to(struct holt_journal *j, uint64_t source) {
  HOLT_LIST_EACH(&j->replicas->list, at, next) {
    struct holt__replica *r = replica_at(at);
    if (r->peer->source == source) holt__replica_owe(r, HOLT__OWE_HAVE);
  }
}

void holt__replicas_restart(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->replicas->list, at, next) {
    struct holt__replica *r = replica_at(at);
    holt__replica_owe(r, HOLT__OWE_HAVE | HOLT__OWE_QUESTION);
    if (r->heard == HOLT__HEARD_TIPS) holt__replica_move(r, HOLT__HEARD_GREETING);
  }
}

void holt__replicas_admitted(struct holt_journal *j, const struct holt_dag_admitted *admitted) {
  HOLT_LIST_EACH(&j->replicas->list, at, next) holt_dag_link_admitted(replica_at(at)->link, admitted);
}

bool holt__replicas_await_have(const struct holt_journal *j) {
  HOLT_LIST_EACH(&j->replicas->list, at, next) {
    const struct holt__replica *r = replica_at(at);
    if (holt__replica_owes(r, HOLT__OWE_HAVE) && r->heard != HOLT__HEARD_NOTHING) return true;
  }
  return false;
}

const struct holt__journal_peer *holt__replicas_peer(const struct holt_journal *j, uint64_t source) {
  HOLT_LIST_EACH(&j->replicas->list, at, next) {
    const struct holt__replica *r = replica_at(at);
    if (r->peer->source == source) return r->peer;
  }
  return NULL;
}

static bool holds(const struct holt_journal *j, const struct holt__replica *r, uint32_t chain,
                  uint64_t number) {
  return holt__replica_counts(j, r) && holt_dag_link_holds(r->link, chain, number);
}

uint32_t holt__replicas_holding(const struct holt_journal *j, uint32_t chain, uint64_t number) {
  uint32_t count = 0;
  HOLT_LIST_EACH(&j->replicas->list, at, next) count += holds(j, replica_at(at), chain, number);
  return count;
}

bool holt__replicas_any_holds(const struct holt_journal *j, uint32_t chain, uint64_t number) {
  HOLT_LIST_EACH(&j->replicas->list, at, next)
    if (holds(j, replica_at(at), chain, number)) return true;
  return false;
}

const char *holt_journal_uncounted_holder(const struct holt_journal *j) {
  HOLT_LIST_EACH(&j->replicas->list, at, next)
    if (!holt__replica_counts(j, replica_at(at))) return replica_at(at)->peer->name;
  return NULL;
}

bool holt_journal_holder_has_more(const struct holt_journal *j, const char *node, const uint8_t key[32],
                                  bool *has_more) {
  HOLT_LIST_EACH(&j->replicas->list, at, next) {
    const struct holt__replica *r = replica_at(at);
    if (strcmp(r->peer->name, node) != 0 || !holt_dag_link_is_ready(r->link)) continue;
    *has_more = holt_dag_link_may_have_more_of(r->link, key);
    return true;
  }
  return false;
}

/* A replica that is ahead confirms nothing until its tip is here. A paused journal cannot fetch that tip, and
 * on a full disk it would wait for ever. */
bool holt__replica_confirms(const struct holt_journal *j, const struct holt__replica *r, uint32_t chain,
                            uint64_t number) {
  if (holt_dag_link_holds(r->link, chain, number)) return true;
  return j->state == HOLT__PAUSED && holt_dag_link_is_ahead(r->link, chain);
}

bool holt__replicas_any_confirms(const struct holt_journal *j, uint32_t chain, uint64_t number) {
  HOLT_LIST_EACH(&j->replicas->list, at, next)
    if (holt__replica_confirms(j, replica_at(at), chain, number)) return true;
  return false;
}

bool holt__replicas_node_holds(const struct holt_journal *j, const char *node, uint32_t chain,
                               uint64_t number) {
  HOLT_LIST_EACH(&j->replicas->list, at, next) {
    const struct holt__replica *r = replica_at(at);
    if (strcmp(r->peer->name, node) != 0) continue;
    return holt__replica_counts(j, r) && holt__replica_confirms(j, r, chain, number);
  }
  return false;
}

uint32_t holt__replicas_ready(const struct holt_journal *j) {
  uint32_t count = 0;
  HOLT_LIST_EACH(&j->replicas->list, at, next) count += holt_dag_link_is_ready(replica_at(at)->link);
  return count;
}

void holt__replicas_status(const struct holt_journal *j, struct holt_journal_status *out) {
  HOLT_LIST_EACH(&j->replicas->list, at, next) {
    const struct holt__replica *r = replica_at(at);
    if (!holt_dag_link_is_ready(r->link)) continue;
    out->holders++;
    out->holders_in_step += holt_dag_link_is_in_step(r->link);
  }
}
