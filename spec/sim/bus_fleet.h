/* bus_fleet.h - a cluster with clients and plain peers, whose nodes listen, work in groups and emit.
 *
 *   bus_fleet_node.c  one node: its handlers, its events, its start and its ends
 *   bus_fleet.c       one run: the changes and faults that its seed draws
 *   bus_ledger.c      the verdict */
#ifndef HOLT_SPEC_BUS_FLEET_H
#define HOLT_SPEC_BUS_FLEET_H

#include "base/rand.h"
#include "env/sim.h"
#include "node/node.h"
#include "sim/bus_ledger.h"

enum { HOLT_FLEET_HANDLERS = 1 + HOLT_LEDGER_GROUPS, HOLT_FLEET_SUBJECTS = 2 };

enum holt_fleet_role { HOLT_FLEET_MEMBER, HOLT_FLEET_CLIENT, HOLT_FLEET_PEER };

/* DOWN -> STARTING -> RUNNING -> LEAVING (its groups) -> HOLDING (its events) -> CLOSED -> DOWN
 * A closing node that a peer keeps waiting goes from HOLDING to RELEASED. A crash leads to DOWN at once. */
enum holt_fleet_state {
  HOLT_FLEET_DOWN,
  HOLT_FLEET_STARTING,
  HOLT_FLEET_RUNNING,
  HOLT_FLEET_LEAVING,
  HOLT_FLEET_HOLDING,
  HOLT_FLEET_RELEASED,
  HOLT_FLEET_CLOSED
};

struct holt_fleet_handler {
  struct holt_fleet_node *node;
  unsigned subjects; /* a bit for each; 0: the node has no such handler */
  struct holt_sub *sub;
};

struct holt_fleet_node {
  struct holt_fleet *fleet;
  unsigned index, life, steps;
  char name[8];
  enum holt_fleet_role role;
  enum holt_fleet_state state;
  bool emits;
  uint64_t sequence;
  uint64_t heard; /* a bit for each life that it has had an event of */
  struct holt_env *env;
  struct holt_node *node;
  struct holt_fleet_handler handlers[HOLT_FLEET_HANDLERS]; /* the listener, then one for each group */
  struct holt_list held;
  struct holt_timer emit_timer;
  struct holt_timer top_level; /* of a slow start: it sets the next handler, or returns */
  uint64_t pause_max_ms;       /* before each of these steps */
};

struct holt_fleet {
  struct holt_sim *sim;
  struct holt_rand rand;
  struct holt_ledger ledger;
  struct holt_fleet_node nodes[HOLT_LEDGER_NODES]; /* members first */
  unsigned count, members;
  bool has_folders; /* the members keep their data */
  bool is_emitting;
  bool has_slow_starts;
  uint64_t buffer_timeout_ms; /* 0: the default */
};

/* The top level of its script waits up to `pause_max_ms` before each handler, and before it returns. */
void holt_fleet_start(struct holt_fleet_node *n, uint64_t pause_max_ms);
/* Run until the top level has returned, and the node is linked and flushed, as a script does before its first
 * emit. */
void holt_fleet_await(struct holt_fleet_node *n);
/* These two run the simulation until the node is down. */
void holt_fleet_stop(struct holt_fleet_node *n);
void holt_fleet_crash(struct holt_fleet_node *n);
/* A real reload keeps the subscription of an unchanged pattern, and so does this one under faults. Without
 * faults it replaces each subscription, as a changed pattern does. */
void holt_fleet_reload(struct holt_fleet_node *n);

#endif /* HOLT_SPEC_BUS_FLEET_H */
