/* bus_fleet.c - one run of a fleet: start all nodes, let them emit, make changes one after the other, settle,
 * judge. In a run with faults, a cut or a pause lasts across each change, and nodes also crash. In a
 * run with slow starts, a restarted node sets its handlers one by one, and may be stopped again meanwhile. */
#include "sim/bus_fleet.h"

#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"

enum { CHANGES = 5, DELAY_MAX_MS = 100 };
enum { ALL_SUBJECTS = (1 << HOLT_FLEET_SUBJECTS) - 1, FIRST_WORKER = 2 };
enum { SETTLE_MS = 8000, SETTLE_FAULTS_MS = 45000 }; /* until holes, and events for absent clients, expire */
enum {
  SETTLE_POOLS_MS = 12000
}; /* until a silent member is missed, and the events for its clients are a gap */

static unsigned draw(struct holt_fleet *fleet, unsigned below) {
  return (unsigned)holt_rand_below(&fleet->rand, below);
}

static void tell(const struct holt_fleet *fleet, const char *what, const char *name, const char *other) {
  if (getenv("HOLT_SPEC_TELL") != NULL)
    printf("%llu ms: %s %s %s\n", (unsigned long long)holt_sim_now_ms(fleet->sim), what, name, other);
}

/* --- The fleet ------------------------------------------------------------------------------------ */

static void add_nodes(struct holt_fleet *fleet, enum holt_fleet_role role, unsigned count) {
  for (unsigned i = 0; i < count; i++) {
    struct holt_fleet_node *n = &fleet->nodes[fleet->count];
    *n = (struct holt_fleet_node){.fleet = fleet, .index = fleet->count++, .role = role};
    snprintf(n->name, sizeof n->name, "%c%u", "mcp"[role], n -> index % HOLT_LEDGER_NODES);
    n->emits = draw(fleet, role == HOLT_FLEET_CLIENT ? 2 : 4) == 0;
    n->handlers[0].subjects = draw(fleet, 2) * (1 + draw(fleet, 3));
  }
}

/* While one node of a group stops, another is left that is not the origin. */
static void add_group(struct holt_fleet *fleet, unsigned handler) {
  unsigned subjects = 1 + draw(fleet, 3), first = draw(fleet, 2) * fleet->members;
  unsigned size = 2 + draw(fleet, 3), range = fleet->count - first, at = draw(fleet, range);
  for (unsigned i = 0; i < size; i++) {
    struct holt_fleet_node *n = &fleet->nodes[first + (at + i) % range];
    n->handlers[handler].subjects = subjects;
    if (size == 2 || range == 2) n->emits = false;
  }
}

static void draw_cluster(struct holt_fleet *fleet) {
  fleet->members = 3 + draw(fleet, 4) / 3;
  fleet->has_folders = !fleet->ledger.is_orderly || draw(fleet, 2) == 0;
  add_nodes(fleet, HOLT_FLEET_MEMBER, fleet->members);
  add_nodes(fleet, HOLT_FLEET_CLIENT, 2 + draw(fleet, 4));
  add_nodes(fleet, HOLT_FLEET_PEER, draw(fleet, 3) / 2);
  fleet->nodes[draw(fleet, fleet->count)].emits = true;
  for (unsigned handler = 1 + draw(fleet, 2); handler > 0; handler--) add_group(fleet, handler);
}

/* The first node emits, and the last one listens. The listener is no member, because a member attracts the
 * events of its former boot anyway while it waits for its clients. */
static void draw_sole_listener(struct holt_fleet *fleet) {
  fleet->members = 3;
  fleet->has_folders = true;
  add_nodes(fleet, HOLT_FLEET_MEMBER, fleet->members);
  add_nodes(fleet, HOLT_FLEET_PEER, 1);
  for (unsigned i = 0; i < fleet->count; i++) {
    fleet->nodes[i].emits = i == 0;
    fleet->nodes[i].handlers[0].subjects = i == fleet->count - 1 ? ALL_SUBJECTS : 0;
  }
}

/* The hub comes first, then the publisher, and then the nodes of the group. */
static void draw_star(struct holt_fleet *fleet) {
  fleet->members = 1;
  fleet->has_folders = true;
  add_nodes(fleet, HOLT_FLEET_MEMBER, 1);
  add_nodes(fleet, HOLT_FLEET_PEER, 3 + draw(fleet, 2));
  for (unsigned i = 0; i < fleet->count; i++) {
    fleet->nodes[i].emits = i == 1;
    fleet->nodes[i].handlers[0].subjects = 0;
    fleet->nodes[i].handlers[1].subjects = i >= FIRST_WORKER ? ALL_SUBJECTS : 0;
  }
}

static void draw_delays(struct holt_fleet *fleet) {
  unsigned longest_ms = draw(fleet, 4) == 0 ? 5 : DELAY_MAX_MS;
  for (unsigned a = 0; a < fleet->count; a++) {
    const struct holt_fleet_node *n = &fleet->nodes[a];
    char line[40];
    snprintf(line, sizeof line, "emits %d, listens %u, groups %u %u", n->emits, n->handlers[0].subjects,
             n->handlers[1].subjects, n->handlers[2].subjects);
    tell(fleet, "node", n->name, line);
    for (unsigned b = 0; b < a; b++) {
      uint64_t delay_us = 1000 * (uint64_t)(1 + draw(fleet, longest_ms));
      holt_sim_delay(fleet->sim, n->name, fleet->nodes[b].name, delay_us);
      holt_sim_delay(fleet->sim, fleet->nodes[b].name, n->name, delay_us);
    }
  }
}

/* --- Changes and faults --------------------------------------------------------------------------- */

static void take_down(struct holt_fleet_node *n, bool is_crash) {
  struct holt_fleet *fleet = n->fleet;
  tell(fleet, is_crash ? "crash" : "stop", n->name, "");
  (is_crash ? holt_fleet_crash : holt_fleet_stop)(n);
  tell(fleet, "down", n->name, "");
  holt_sim_run(fleet->sim, draw(fleet, 2) * (uint64_t)draw(fleet, 3000));
}

/* The longest pauses outlast the time for which neighbours honour the interest of the former boot. */
static void start(struct holt_fleet_node *n) {
  static const uint64_t pauses_ms[] = {50, 500, 2000, 2000, 14000};
  struct holt_fleet *fleet = n->fleet;
  tell(fleet, "start", n->name, "");
  holt_fleet_start(n, fleet->has_slow_starts ? pauses_ms[draw(fleet, sizeof pauses_ms / sizeof pauses_ms[0])]
                                             : 0);
}

/* A node that crashes leaves no word that a second handler of a pattern was yet to come. */
static bool repeats_pattern(const struct holt_fleet_node *n) {
  unsigned subjects = n->handlers[0].subjects;
  return subjects != 0 && (subjects == n->handlers[1].subjects || subjects == n->handlers[2].subjects);
}

static void restart(struct holt_fleet_node *n, bool is_crash) {
  struct holt_fleet *fleet = n->fleet;
  take_down(n, is_crash);
  start(n);
  if (!fleet->has_slow_starts || (!fleet->ledger.is_orderly && repeats_pattern(n))) return;
  if (draw(fleet, 6) != 0) return;
  fleet->ledger.has_broken_start = true;
  holt_sim_run(fleet->sim, draw(fleet, (unsigned)n->pause_max_ms));
  take_down(n, is_crash);
  start(n);
}

static void move(struct holt_fleet_node *n) {
  tell(n->fleet, "move", n->name, "");
  holt_sim_touch(n->env);
  holt_links_move(holt_node_links(n->node));
  holt_sim_touch(n->env);
}

static void change(struct holt_fleet *fleet, struct holt_fleet_node *n) {
  unsigned kind = draw(fleet, 8);
  if (kind == 0) {
    tell(fleet, "reload", n->name, "");
    holt_fleet_reload(n);
  } else if (kind < 5 && n->role == HOLT_FLEET_CLIENT) {
    move(n);
  } else {
    restart(n, !fleet->ledger.is_orderly && draw(fleet, 2) == 0);
  }
}

enum fault { FAULT_BREAK, FAULT_CUT, FAULT_CUT_ONE_WAY, FAULT_ISOLATE, FAULT_PAUSE, FAULT_END };

static void set_fault(struct holt_fleet *fleet, enum fault fault, const char *a, const char *b, bool is_on) {
  static const char *const names[] = {"break", "cut", "cut one way", "isolate", "pause"};
  tell(fleet, is_on ? names[fault] : "heal", a, b);
  if (fault == FAULT_BREAK && is_on) holt_sim_break(fleet->sim, a, b);
  if (fault == FAULT_PAUSE) holt_sim_pause(fleet->sim, a, is_on);
  if (fault == FAULT_CUT || fault == FAULT_CUT_ONE_WAY) holt_sim_cut(fleet->sim, a, b, is_on);
  if (fault == FAULT_CUT) holt_sim_cut(fleet->sim, b, a, is_on);
  for (unsigned i = 0; fault == FAULT_ISOLATE && i < fleet->members; i++) {
    holt_sim_cut(fleet->sim, a, fleet->nodes[i].name, is_on);
    holt_sim_cut(fleet->sim, fleet->nodes[i].name, a, is_on);
  }
}

static void change_under_fault(struct holt_fleet *fleet, struct holt_fleet_node *n) {
  enum fault fault = (enum fault)draw(fleet, FAULT_END);
  const char *a = fleet->nodes[draw(fleet, fleet->count)].name,
             *b = fleet->nodes[draw(fleet, fleet->members)].name;
  set_fault(fleet, fault, a, b, true);
  holt_sim_run(fleet->sim, draw(fleet, 4000));
  if (fault == FAULT_PAUSE && a == n->name)
    restart(n, true);
  else if (draw(fleet, 2) == 0)
    change(fleet, n);
  set_fault(fleet, fault, a, b, false);
}

/* Until the change is over: the node is ready, and has heard of the others. */
static void await_all(struct holt_fleet *fleet, struct holt_fleet_node *changed) {
  holt_fleet_await(changed);
  for (unsigned i = 0; i < fleet->count; i++)
    if (fleet->nodes[i].state == HOLT_FLEET_STARTING) holt_fleet_await(&fleet->nodes[i]);
  holt_sim_run(fleet->sim, 1000 + draw(fleet, 1000));
}

/* --- Runs ----------------------------------------------------------------------------------------- */

static struct holt_fleet *fleet_new(uint64_t seed, void (*draw_nodes)(struct holt_fleet *fleet),
                                    bool has_faults, struct holt_bus_sim_result *result) {
  struct holt_fleet *fleet = holt_alloc(sizeof *fleet);
  *result = (struct holt_bus_sim_result){.is_ok = true};
  fleet->ledger.result = result;
  fleet->ledger.is_orderly = !has_faults;
  fleet->sim = holt_sim_new(&(struct holt_sim_config){.seed = seed, .delay_max_us = 500});
  holt_rand_seed(&fleet->rand, seed ^ 0xf1ee7);
  draw_nodes(fleet);
  draw_delays(fleet);
  return fleet;
}

static void begin(struct holt_fleet *fleet) {
  for (unsigned i = 0; i < fleet->count; i++) holt_fleet_start(&fleet->nodes[i], 0);
  await_all(fleet, &fleet->nodes[0]);
  fleet->is_emitting = true;
  holt_sim_run(fleet->sim, draw(fleet, 2000));
}

static void judge_and_free(struct holt_fleet *fleet, uint64_t settle_ms) {
  fleet->is_emitting = false;
  holt_sim_run(fleet->sim, settle_ms);
  holt_ledger_close(&fleet->ledger);
  fleet->ledger.event_count = 0;
  fleet->ledger.is_orderly = false;
  for (unsigned i = 0; i < fleet->count; i++)
    if (fleet->nodes[i].state != HOLT_FLEET_DOWN) holt_fleet_crash(&fleet->nodes[i]);
  fleet->ledger.result->hash = holt_sim_hash(fleet->sim);
  fleet->ledger.result->events = holt_sim_events(fleet->sim);
  holt_sim_free(fleet->sim);
  free(fleet);
}

static void run_changes(struct holt_fleet *fleet) {
  bool has_faults = !fleet->ledger.is_orderly;
  begin(fleet);
  for (unsigned i = 0; i < CHANGES && fleet->ledger.result->is_ok; i++) {
    struct holt_fleet_node *n =
        &fleet->nodes[draw(fleet, draw(fleet, 3) == 0 ? fleet->members : fleet->count)];
    (has_faults ? change_under_fault : change)(fleet, n);
    await_all(fleet, n);
  }
  judge_and_free(fleet, has_faults ? SETTLE_FAULTS_MS : SETTLE_MS);
}

void holt_bus_sim_run_fleet(uint64_t seed, bool has_faults, struct holt_bus_sim_result *result) {
  run_changes(fleet_new(seed, draw_cluster, has_faults, result));
}

void holt_bus_sim_run_slow_starts(uint64_t seed, bool has_faults, struct holt_bus_sim_result *result) {
  struct holt_fleet *fleet = fleet_new(seed, draw_cluster, has_faults, result);
  fleet->has_slow_starts = true;
  run_changes(fleet);
}

/* The events for a node's own groups are reported when they expire, those for a member's clients sooner. */
void holt_bus_sim_run_death(uint64_t seed, struct holt_bus_sim_result *result) {
  struct holt_fleet *fleet = fleet_new(seed, draw_cluster, true, result);
  /* The last node is the plain peer, or else a client. */
  struct holt_fleet_node *n =
      &fleet->nodes[draw(fleet, 2) == 0 ? draw(fleet, fleet->members) : fleet->count - 1];
  bool is_in_group = n->handlers[1].subjects != 0 || n->handlers[2].subjects != 0;
  if (is_in_group) fleet->buffer_timeout_ms = SETTLE_FAULTS_MS - SETTLE_MS;
  begin(fleet);
  holt_sim_run(fleet->sim, 2000);
  bool is_silent = draw(fleet, 3) == 0;
  tell(fleet, is_silent ? "crash" : "kill", n->name, "");
  holt_fleet_crash(n);
  for (unsigned i = 0; i < fleet->count && !is_silent; i++)
    holt_sim_break(fleet->sim, n->name, fleet->nodes[i].name);
  holt_sim_run(fleet->sim, draw(fleet, 6000));
  judge_and_free(fleet, is_in_group ? SETTLE_FAULTS_MS : SETTLE_POOLS_MS);
}

void holt_bus_sim_run_long_start(uint64_t seed, struct holt_bus_sim_result *result) {
  enum { PAUSE_MAX_MS = 28000 }; /* Its two pauses end within the time for a top level. */
  struct holt_fleet *fleet = fleet_new(seed, draw_sole_listener, false, result);
  struct holt_fleet_node *listener = &fleet->nodes[fleet->count - 1];
  fleet->has_slow_starts = true;
  begin(fleet);
  take_down(listener, false);
  holt_fleet_start(listener, PAUSE_MAX_MS);
  await_all(fleet, listener);
  judge_and_free(fleet, SETTLE_MS);
}

static void cut_off_workers(struct holt_fleet *fleet, bool is_on) {
  for (unsigned i = FIRST_WORKER; i < fleet->count; i++)
    set_fault(fleet, FAULT_CUT, fleet->nodes[0].name, fleet->nodes[i].name, is_on);
}

/* After a minute the publisher chooses no node of the group, and a repair brings no event without a choice.
 * So only the hub's replay can deliver these events. The nodes return within the two minutes that the hub
 * waits for them. */
void holt_bus_sim_run_absent_group(uint64_t seed, struct holt_bus_sim_result *result) {
  struct holt_fleet *fleet = fleet_new(seed, draw_star, false, result);
  struct holt_fleet_node *hub = &fleet->nodes[0];
  begin(fleet);
  take_down(hub, false);
  cut_off_workers(fleet, true);
  start(hub);
  holt_sim_run(fleet->sim, 80000 + draw(fleet, 25000));
  cut_off_workers(fleet, false);
  holt_sim_run(fleet->sim, SETTLE_MS);
  judge_and_free(fleet, SETTLE_MS);
}
