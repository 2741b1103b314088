/* bus_sim.h - whole nodes with links and buses in a simulated machine room, under faults drawn from one seed,
 * and the checker that says whether the bus kept its word. */
#ifndef HOLT_SPEC_BUS_SIM_H
#define HOLT_SPEC_BUS_SIM_H

#include <stdbool.h>
#include <stdint.h>

enum holt_bus_shape {
  HOLT_SHAPE_PAIR,
  HOLT_SHAPE_CHAIN,
  HOLT_SHAPE_TREE,
  HOLT_SHAPE_RING,
  HOLT_SHAPE_RANDOM,
  HOLT_SHAPE_MESH
};

struct holt_bus_sim_config {
  uint64_t seed;
  enum holt_bus_shape shape;
  unsigned nodes;     /* 2 to 256 */
  unsigned emits;     /* per node, below 4096 */
  bool small_buffers; /* buffers that overflow: drop the oldest, and tell */
  bool waits;         /* overflow = "wait" */
  bool errors;        /* overflow = "error": who finds a buffer full tries again later */
  bool breaks;        /* connections are reset at random moments */
  bool partitions;    /* ways are cut, in one direction or both, for up to ten seconds */
  bool pauses;        /* nodes stop for up to five seconds */
  bool restarts;      /* node n0 is killed and started again under its name, in the middle of the traffic */
  bool slow_handlers; /* handlers finish later, in any order */
  bool steady; /* some nodes handle one event after the other, at a rate that is lower than what comes */
  bool crossed_dials; /* both ends dial each other */
  bool many_dials;    /* each dials the other at three addresses at once */
  bool selective;     /* nodes listen to some of the subjects; else to all */
  bool small_frames;  /* some nodes take no summaries, and so get every event */
  bool throttled;     /* links and uplinks have limited bandwidth */
  bool traced;    /* events have trace contexts, some of which are too large for the frames of some nodes */
  unsigned flaps; /* so many links more are reset at each step of the faults */
};

struct holt_bus_sim_result {
  bool is_ok;
  char what[400];  /* the first promise that was broken */
  uint64_t hash;   /* of the whole run */
  uint64_t events; /* simulated */
  uint64_t emitted, handled, lost, late, duplicates;
  uint64_t connects; /* handshakes finished */
};

/* Everything drawn from the seed: shape, size, faults. */
struct holt_bus_sim_config holt_bus_sim_draw(uint64_t seed);
/* The same with two hundred nodes and links that flap all the time. */
struct holt_bus_sim_config holt_bus_sim_draw_large(uint64_t seed);
/* Run until all faults are healed and everything has settled, and check:
 *   - no node handles an event twice in one boot, nor one that was not emitted;
 *   - a link brings each message once to a boot, however often it breaks;
 *   - events of one origin come in order, and those that do not are marked late; on a graph without loops
 * none is late, and the word about those that were dropped comes in their place;
 *   - handled and lost together are all events that the node listens to; on a graph without loops, and with
 * buffers that are large enough or wait, nothing is lost, not even behind a node that is slower than what
 * comes; a node killed and started again handles every event in one boot or another;
 *   - on a graph with loops, where all listen to all and buffers are large, nothing is lost or late;
 *   - a subscription made during the faults, or just before a flush, hears every node; an event without a
 * listener goes nowhere, and one with one listener takes one way;
 *   - links come up again after the last fault; buffers are empty in the end; nothing stays open. */
void holt_bus_sim_run(const struct holt_bus_sim_config *config, struct holt_bus_sim_result *result);
/* A cluster with clients and groups, 1 to 100 ms apart, in which nodes stop, start, reload and move, with or
 * without faults. It checks the three sentences of the guarantees (bus_ledger.c). HOLT_SPEC_TELL=1 prints
 * each step. */
void holt_bus_sim_run_fleet(uint64_t seed, bool has_faults, struct holt_bus_sim_result *result);
/* The same, and the top level of each restarted node is slow or waits. */
void holt_bus_sim_run_slow_starts(uint64_t seed, bool has_faults, struct holt_bus_sim_result *result);
/* Such a fleet, in which one node dies and stays down. No other fault makes gaps that could hide a loss. */
void holt_bus_sim_run_death(uint64_t seed, struct holt_bus_sim_result *result);
/* The only listener of a fleet restarts, and its top level outlasts the time for which neighbours honour the
 * interest of a former boot. */
void holt_bus_sim_run_long_start(uint64_t seed, struct holt_bus_sim_result *result);
/* The only hub restarts, and all nodes of a group return to it more than a minute after the publisher. */
void holt_bus_sim_run_absent_group(uint64_t seed, struct holt_bus_sim_result *result);
/* Note a broken promise. The first one tells most, and stays. */
void holt_bus_sim_fail(struct holt_bus_sim_result *result, const char *format, ...)
    __attribute__((format(printf, 2, 3)));
/* The settings as one line, for a failing run. */
void holt_bus_sim_describe(const struct holt_bus_sim_config *config, char out[300]);

#endif /* HOLT_SPEC_BUS_SIM_H */
