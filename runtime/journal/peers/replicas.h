/* replicas.h - the linked holders of one journal: what each of them has, and what it has yet to be told.
 *
 * Any module may ask the first and add to the second. exchange/ makes and frees the replicas, and sends what
 * is owed. */
#ifndef HOLT_JOURNAL_PEERS_REPLICAS_H
#define HOLT_JOURNAL_PEERS_REPLICAS_H

#include "journal/peers/peers.h"

struct holt__replica;

/* How far a replica has introduced itself.
 *
 *   NOTHING ---> GREETING <---> TIPS
 */
enum holt__heard {
  HOLT__HEARD_NOTHING,  /* Our full HAVE waits. */
  HOLT__HEARD_GREETING, /* Or we speak first. Our full HAVE has no end while it withholds authors. */
  HOLT__HEARD_TIPS
};

/* What a replica has yet to be told, as bits. */
enum holt__debt {
  HOLT__OWE_HAVE = 1,     /* A full HAVE. */
  HOLT__OWE_QUESTION = 2, /* That HAVE asks for the replica's own. */
  HOLT__OWE_HORIZONS = 4, /* Horizons here have moved. */
  HOLT__OWE_PROOFS = 8    /* A revoked proof may have a successor. */
};

/* --- One replica ---------------------------------------------------------------------------------------- */

/* `peer` is borrowed, and outlives it. */
struct holt__replica *holt__replica_new(struct holt_journal *j, const struct holt__journal_peer *peer);
void holt__replica_free(struct holt_journal *j, struct holt__replica *r);
/* What the index knows of it. Valid until holt__replicas_unlink. */
struct holt_dag_link *holt__replica_link(const struct holt__replica *r);
const char *holt__replica_name(const struct holt__replica *r);
enum holt__heard holt__replica_heard(const struct holt__replica *r);
/* Whether its copy of an entry counts. A node on disk does not count a copy in memory. */
bool holt__replica_counts(const struct holt_journal *j, const struct holt__replica *r);
/* Assert that the move is allowed, make it, and check the invariant. */
void holt__replica_move(struct holt__replica *r, enum holt__heard to);
void holt__replica_owe(struct holt__replica *r, unsigned debts);
bool holt__replica_owes(const struct holt__replica *r, enum holt__debt debt);
void holt__replica_settle(struct holt__replica *r, unsigned debts);

/* --- All replicas of a journal -------------------------------------------------------------------------- */

void holt__replicas_init(struct holt_journal *j);
/* None is left by then. */
void holt__replicas_free(struct holt_journal *j);
/* Call these before and after the index is replaced. */
void holt__replicas_unlink(struct holt_journal *j);
void holt__replicas_relink(struct holt_journal *j);

void holt__replicas_owe(struct holt_journal *j, unsigned debts);
void holt__replicas_owe_have_to(struct holt_journal *j, uint64_t source);
/* Each side of each exchange is to tell all that it has again. */
void holt__replicas_restart(struct holt_journal *j);
void holt__replicas_admitted(struct holt_journal *j, const struct holt_dag_admitted *admitted);

/* Whether one waits for a full HAVE. That tells only what is durable, so the commits must end first. */
bool holt__replicas_await_have(const struct holt_journal *j);
/* NULL: no replica has that source. */
const struct holt__journal_peer *holt__replicas_peer(const struct holt_journal *j, uint64_t source);
/* Of the replicas that count: how many hold an entry, whether any does, and whether that node does. */
uint32_t holt__replicas_holding(const struct holt_journal *j, uint32_t chain, uint64_t number);
bool holt__replicas_any_holds(const struct holt_journal *j, uint32_t chain, uint64_t number);
bool holt__replicas_node_holds(const struct holt_journal *j, const char *node, uint32_t chain,
                               uint64_t number);
/* Whether this replica, or any, has confirmed the entry. One in memory can still vouch for a majority. */
bool holt__replica_confirms(const struct holt_journal *j, const struct holt__replica *r, uint32_t chain,
                            uint64_t number);
bool holt__replicas_any_confirms(const struct holt_journal *j, uint32_t chain, uint64_t number);
/* Adds to `holders` and `holders_in_step`. */
void holt__replicas_status(const struct holt_journal *j, struct holt_journal_status *out);
/* How many have told their tips. */
uint32_t holt__replicas_ready(const struct holt_journal *j);

#endif /* HOLT_JOURNAL_PEERS_REPLICAS_H */
