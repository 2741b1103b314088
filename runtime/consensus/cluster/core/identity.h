/* identity.h - what a node must remember beside its log: who it is, and what it has promised.
 *
 * The calls on files block the loop. */
#ifndef HOLT_CLUSTER_CORE_IDENTITY_H
#define HOLT_CLUSTER_CORE_IDENTITY_H

#include "consensus/cluster/core/machine.h"
#include "env/file.h"

enum { HOLT__VOIDED_SETS = 32 };

/* A promise to begin a cluster with one set of nodes, and with no other. See formation/bootstrap.c. */
struct holt__pledge {
  uint64_t set; /* the hash of `conf` and `round`; 0: no pledge */
  uint32_t round;
  struct holt_raft_conf conf;
};

struct holt__identity {
  char cluster[HOLT_NAME_MAX + 1];
  char owner[HOLT_NAME_MAX + 1]; /* the name of the node that the folder belongs to; "": none yet */
  bool was_member;               /* the node never begins a cluster again */
  bool is_renewed;               /* this id has not joined yet, so it may have no log */

  struct holt__pledge pledge;
  struct holt__label founders[HOLT_RAFT_MEMBERS_MAX]; /* in the order of the pledge's members */
  uint32_t founder_count;
  uint32_t round; /* of the next pledge */

  /* The node takes no part in these sets under its present id. The oldest is forgotten first. */
  uint64_t voided_sets[HOLT__VOIDED_SETS];
  uint32_t voided_count;
  uint32_t voided_round;

  uint8_t barred_version; /* a hold keeps the cluster from this version, see version.c; 0: none */
  bool was_held;          /* A hold has kept the cluster from the newest version. */
  uint32_t layout;        /* of the file; 0: the oldest that is still written */
};

/* The folder is to get data of this version of the shared objects. True: the layout has risen, and the file
 * must be written first, so that releases without that version refuse the folder. */
bool holt__identity_admit(struct holt__identity *identity, uint8_t version);

/* Replace the file `identity`. It is durable when the call returns. */
int holt__identity_write(struct holt_dir *dir, const struct holt__identity *identity, uint64_t id,
                         struct holt_err *err);
/* Read the file `identity`. A `cluster` or `owner` that is set before the call must match the file.
 * Errors, each with a sentence: HOLT_ECORRUPT, HOLT_EVERSION, HOLT_EFOREIGN, and those of files. */
int holt__identity_read(struct holt_dir *dir, struct holt__identity *identity, uint64_t *id,
                        struct holt_err *err);
/* Whether this node has promised to take no part in that set. */
bool holt__identity_has_voided(const struct holt__identity *identity, uint64_t set);

#endif /* HOLT_CLUSTER_CORE_IDENTITY_H */
