/* formation_impl.h - what the files of formation/ offer to each other. */
#ifndef HOLT_CLUSTER_FORMATION_FORMATION_IMPL_H
#define HOLT_CLUSTER_FORMATION_FORMATION_IMPL_H

#include "consensus/cluster/formation/formation.h"

/* --- search.c ------------------------------------------------------------------------------------------ */

enum { HOLT__REASON_BYTES = 200 };

/* Call this whenever the neighbours have changed, before the next hello, and on each tick. */
void holt__search_update(struct holt_cluster *c);
/* Whether this empty node may still find a cluster, and so must not begin one. Then `reason` says why. */
bool holt__search_goes_on(struct holt_cluster *c, char reason[HOLT__REASON_BYTES]);
/* This node has pledged: warn once if its seeds suggest that it was meant to join. */
void holt__search_report(struct holt_cluster *c);

/* --- bootstrap.c --------------------------------------------------------------------------------------- */

/* A member of a cluster that this node is in no part of yet. */
struct holt__seen {
  uint64_t id, cluster_id;
  char name[HOLT_NAME_MAX + 1];
};

void holt__bootstrap_tick(struct holt_cluster *c);
/* If this node has begun alone and holds nothing yet, it gives that up for the neighbour's cluster. */
void holt__bootstrap_give_way(struct holt_cluster *c, const struct holt__neighbour *next);
/* The founder at that place of the pledge; NULL: it is not linked under its id. */
struct holt__neighbour *holt__bootstrap_founder(struct holt_cluster *c, uint32_t place);
/* Whether that founder has lost its state: a node with another id has its name. */
bool holt__bootstrap_is_gone(struct holt_cluster *c, uint32_t place);
/* Whether this node has a log, and nothing in it that the cluster could miss. */
bool holt__bootstrap_is_bare(const struct holt_cluster *c);
/* A neighbour is a member of some cluster: as long as it may come back, begin none without it. */
void holt__bootstrap_note_member(struct holt_cluster *c, const struct holt__neighbour *next);
/* A noted member that is not linked, and has no successor; NULL: there is none. */
const struct holt__seen *holt__bootstrap_missing(struct holt_cluster *c);

/* --- diagnostics.c ------------------------------------------------------------------------------------- */

/* What is wrong between this node and that one: 0, or HOLT_EFOREIGN, HOLT_EINVAL with a sentence. */
int holt__diagnose_neighbour(const struct holt_cluster *c, const struct holt__neighbour *next,
                             struct holt_err *err);
/* Whether elections have failed for a while on paths that are too slow for them. Then `out` says so.
 * Call it regularly. */
bool holt__diagnose_distance(struct holt_cluster *c, char *out, size_t cap);

#endif /* HOLT_CLUSTER_FORMATION_FORMATION_IMPL_H */
