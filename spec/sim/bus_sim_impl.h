/* bus_sim_impl.h - what the files that simulate a graph share. A cluster with clients is in bus_fleet.h. */
#ifndef HOLT_SPEC_BUS_SIM_IMPL_H
#define HOLT_SPEC_BUS_SIM_IMPL_H

#include "base/rand.h"
#include "env/sim.h"
#include "node/node.h"
#include "sim/bus_sim.h"

#define NODES_MAX 256
#define EMITS_MAX 4096
#define FAULTS_MS 20000 /* faults happen in this time, then everything is healed */
#define SETTLE_MS 60000 /* at most, until all is quiet … */
#define QUIET_MS  12000 /* … and then so much longer: holes close, gaps are told */

#define LEAST_BYTES_PER_S 16000 /* of a run with limited bandwidth */

struct run;

/* What one node has handled of one other. */
struct tally {
  uint64_t highest; /* in this boot */
  uint64_t lost, lost_in_boot, handled_in_boot;
  uint8_t *in_boot; /* bits */
  uint8_t *ever;    /* in any boot */
};

/* A handler that has not returned yet. */
struct owing {
  struct holt_list node;
  struct holt_event *event;
  struct holt_timer timer;
};

struct member {
  struct run *run;
  unsigned index;
  char name[16];
  struct holt_env *env;
  struct holt_node *node;
  uint64_t boot;
  unsigned emitted, steps;
  bool is_probed;  /* it has subscribed during the faults */
  bool has_probed; /* in any boot */
  unsigned probes; /* heard */
  struct holt_timer emit_timer;
  struct holt_events_waiter waiter;
  bool is_waiting;
  struct holt_list owing;
  struct holt_timer pace; /* of a steady one */
  struct tally *of;       /* by origin */
  uint8_t *bits;          /* of all tallies */
};

struct edge {
  unsigned a, b;
};

struct run {
  const struct holt_bus_sim_config *config;
  struct holt_bus_sim_result *result;
  struct holt_sim *sim;
  struct holt_rand rand;
  struct member members[NODES_MAX];
  struct edge edges[NODES_MAX * 4];
  unsigned edge_count;
  unsigned emit_limit; /* of each node, for now */
};

/* bus_node.c */
size_t holt__bsim_bits_size(const struct run *run);
bool holt__bsim_is_reborn(const struct run *run, unsigned index);
uint64_t holt__bsim_wanted_up_to(const struct member *m, const struct member *origin, uint64_t last);
bool holt__bsim_has_loops(const struct holt_bus_sim_config *config);
bool holt__bsim_are_ways_whole(const struct holt_bus_sim_config *config);
bool holt__bsim_are_gaps_exact(const struct member *m);
void holt__bsim_start(struct run *run, unsigned index);
void holt__bsim_connect_edges(struct run *run, unsigned index);
void holt__bsim_kill_member(struct run *run, unsigned index);

/* bus_verdict.c */
bool holt__bsim_is_quiet(struct run *run);
void holt__bsim_settle(struct run *run);
void holt__bsim_check_all(struct run *run);

/* bus_probe.c */
void holt__bsim_subscribe_probe(struct member *m);
void holt__bsim_probe(struct run *run);

#endif /* HOLT_SPEC_BUS_SIM_IMPL_H */
