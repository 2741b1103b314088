/* voters.c - a member counts the voters that have an entry on disk.
 *
 * - A voter counts by what it has said on its present connection, under its present id. So one that returns
 *   with an empty disk counts for nothing that it had before.
 * - While the membership changes, both the old and the new voters need a majority, as in Raft.
 * - A member without a quorum may not know the present voters, and counts none.
 * - Entries that this member's own retention has dropped can reach no further voter. They count for each
 *   voter that is linked, or their author would keep them for ever. */
#include <stdio.h>

#include "journal/exchange/exchange_impl.h"
#include "journal/exchange/majority.h"

static const struct holt__exchange *ready_exchange(const struct holt_journal *j,
                                                   const struct holt_link *link) {
  HOLT_LIST_EACH(&j->exchanges->list, at, next) {
    const struct holt__exchange *x = HOLT_CONTAINER(at, struct holt__exchange, node);
    if (x->peer->link == link) return holt_dag_link_is_ready(link_of(x)) ? x : NULL;
  }
  return NULL;
}

void holt__voters_look(const struct holt_journal *j, struct holt__voters *out) {
  out->cluster.is_member = out->cluster.has_quorum = false;
  out->cluster.count = 0;
  if (j->all->ops->voters != NULL) j->all->ops->voters(j->all->arg, &out->cluster);
  for (size_t i = 0; i < out->cluster.count; i++) {
    const struct holt_link *link = out->cluster.list[i].link;
    out->exchanges[i] = link == NULL ? NULL : ready_exchange(j, link);
  }
}

static bool voter_holds(const struct holt_journal *j, const struct holt__voters *voters, size_t i,
                        uint32_t chain_number, uint64_t number) {
  const struct holt__exchange *x = voters->exchanges[i];
  struct holt_dag_chain chain;
  struct holt_dag_author author;
  if (voters->cluster.list[i].is_self) return j->all->directory != NULL;
  if (x == NULL || !x->is_on_disk) return false;
  if (holt__replica_confirms(j, x->replica, chain_number, number)) return true;
  holt_dag_chain(j->dag, chain_number, &chain);
  holt_dag_author(j->dag, chain.author, &author);
  return number <= author.horizon;
}

bool holt__voters_hold(const struct holt_journal *j, const struct holt__voters *voters, uint32_t chain,
                       uint64_t number) {
  int old_lead = 0, new_lead = 0; /* The voters that hold it, less those that do not. */
  if (!voters->cluster.has_quorum) return false;
  for (size_t i = 0; i < voters->cluster.count; i++) {
    int vote = voter_holds(j, voters, i, chain, number) ? 1 : -1;
    if (voters->cluster.list[i].is_old) old_lead += vote;
    if (voters->cluster.list[i].is_new) new_lead += vote;
  }
  return old_lead > 0 && new_lead > 0;
}

/* The author's first chain here; HOLT_DAG_NO_CHAIN if there is none. */
static uint32_t first_chain(const struct holt_journal *j, const uint8_t *key) {
  struct holt_dag_author author;
  uint32_t number;
  if (holt_dag_author_find(j->dag, key, &number) != 0) return HOLT_DAG_NO_CHAIN;
  holt_dag_author(j->dag, number, &author);
  return author.chain;
}

/* The last number of the chain that they hold. They hold what comes before it, too. */
static uint64_t reach_in(const struct holt_journal *j, const struct holt__voters *voters, uint32_t chain,
                         uint64_t tip) {
  uint64_t held = 0, lacked = tip + 1;
  while (lacked - held > 1) {
    uint64_t middle = held + (lacked - held) / 2;
    if (holt__voters_hold(j, voters, chain, middle))
      held = middle;
    else
      lacked = middle;
  }
  return held;
}

uint64_t holt__voters_reach(const struct holt_journal *j, const struct holt__voters *voters,
                            const uint8_t *author) {
  struct holt_dag_chain chain;
  uint64_t highest = 0, limit = UINT64_MAX;
  for (uint32_t at = first_chain(j, author); at != HOLT_DAG_NO_CHAIN; at = chain.next) {
    holt_dag_chain(j->dag, at, &chain);
    uint64_t reach = reach_in(j, voters, at, chain.tip);
    if (reach > highest) highest = reach;
    if (reach < chain.tip && reach < limit) limit = reach;
  }
  return highest < limit ? highest : limit;
}

static bool lacks(const struct holt_journal *j, const struct holt__voters *voters, size_t i,
                  const uint8_t *author, uint64_t number) {
  struct holt_dag_chain chain;
  for (uint32_t at = first_chain(j, author); at != HOLT_DAG_NO_CHAIN; at = chain.next) {
    holt_dag_chain(j->dag, at, &chain);
    if (chain.tip >= number && voter_holds(j, voters, i, at, number)) return false;
  }
  return true;
}

/* NULL: the voter counts. */
static const char *excuse(const struct holt_journal *j, const struct holt__voters *voters, size_t i,
                          const uint8_t *author, uint64_t number) {
  const struct holt__exchange *x = voters->exchanges[i];
  if (voters->cluster.list[i].is_self) {
    if (j->all->directory == NULL) return "has no data directory";
  } else {
    if (voters->cluster.list[i].link == NULL) return "is not linked";
    if (x == NULL) return "has not opened the journal";
    if (!x->is_on_disk) return "has no data directory";
  }
  return lacks(j, voters, i, author, number) ? "lacks entries" : NULL;
}

void holt__voters_explain(const struct holt_journal *j, const struct holt__voters *voters,
                          const uint8_t *author, uint64_t number, char out[256]) {
  size_t len = 0;
  if (!voters->cluster.has_quorum) {
    const char *why = voters->cluster.is_member ? "has no quorum" : "is no member of a cluster";
    snprintf(out, 256, "'%s' %s", j->all->node_name, why);
    return;
  }
  out[0] = '\0';
  for (size_t i = 0; i < voters->cluster.count && len < 255; i++) {
    const char *why = excuse(j, voters, i, author, number);
    const char *name = voters->cluster.list[i].name;
    if (why != NULL)
      len += (size_t)snprintf(out + len, 256 - len, "%s'%s' %s", len > 0 ? ", " : "", name, why);
  }
}
