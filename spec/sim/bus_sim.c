/* bus_sim.c - one run: draw a graph, start nodes, let them emit, inject faults one after the other, heal,
 * settle, judge. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "bus/graph/graph.h"
#include "sim/bus_sim_impl.h"
#include "sim/throttle.h"

void holt_bus_sim_fail(struct holt_bus_sim_result *result, const char *format, ...) {
  if (!result->is_ok) return;
  result->is_ok = false;
  va_list args;
  va_start(args, format);
  vsnprintf(result->what, sizeof result->what, format, args);
  va_end(args);
}

/* --- Faults --------------------------------------------------------------------------------------- */

enum fault_kind { FAULT_NONE, FAULT_CUT_ONE_WAY, FAULT_CUT, FAULT_PAUSE, FAULT_DEAD };

struct fault {
  enum fault_kind kind;
  uint64_t heal_ms;
  unsigned a, b;
};

static void heal(struct run *run, struct fault *fault) {
  const char *a = run->members[fault->a].name, *b = run->members[fault->b].name;
  holt_sim_cut(run->sim, a, b, false);
  holt_sim_cut(run->sim, b, a, false);
  holt_sim_pause(run->sim, a, false);
  if (fault->kind == FAULT_DEAD) {
    holt__bsim_start(run, fault->a);
    holt__bsim_connect_edges(run, fault->a);
    run->members[fault->a].emitted = 0;
    holt_timer_start(&run->members[fault->a].emit_timer, 500);
  }
  fault->kind = FAULT_NONE;
}

static void inject(struct run *run, struct fault *fault) {
  const struct holt_bus_sim_config *config = run->config;
  struct edge *e = &run->edges[holt_rand_below(&run->rand, run->edge_count)];
  const char *a = run->members[e->a].name, *b = run->members[e->b].name;
  uint64_t choice = holt_rand_below(&run->rand, 5), longest_ms = 10000;
  *fault = (struct fault){.a = e->a, .b = e->b};
  if (choice == 0 && config->breaks) {
    holt_sim_break(run->sim, a, b);
  } else if ((choice == 1 || choice == 2) && config->partitions) {
    fault->kind = choice == 1 ? FAULT_CUT_ONE_WAY : FAULT_CUT;
    holt_sim_cut(run->sim, a, b, true);
    if (choice == 2) holt_sim_cut(run->sim, b, a, true);
  } else if (choice == 3 && config->pauses) {
    fault->kind = FAULT_PAUSE;
    longest_ms = 5000;
    holt_sim_pause(run->sim, a, true);
  } else if (choice == 4 && config->restarts) {
    fault->kind = FAULT_DEAD;
    fault->a = 0;
    longest_ms = 3000;
    holt__bsim_kill_member(run, 0);
  }
  fault->heal_ms = holt_sim_now_ms(run->sim) + 1 + holt_rand_below(&run->rand, longest_ms);
}

static void check_graphs(struct run *run) {
  for (unsigned i = 0; i < run->config->nodes; i++) {
    const struct member *m = &run->members[i];
    const char *fault = m->node != NULL ? holt_graph_check(holt_node_overlay(m->node)->graph) : NULL;
    if (fault != NULL) holt_bus_sim_fail(run->result, "in the graph of %s, %s", m->name, fault);
  }
}

/* One fault at a time: two that overlap would heal each other. */
static void run_faults(struct run *run) {
  struct fault fault = {0};
  uint64_t end = holt_sim_now_ms(run->sim) + FAULTS_MS;
  while (holt_sim_now_ms(run->sim) < end && run->result->is_ok) {
    holt_sim_run(run->sim, 1 + holt_rand_below(&run->rand, 500));
    check_graphs(run);
    for (unsigned i = 0; i < run->config->flaps; i++) {
      const struct edge *e = &run->edges[holt_rand_below(&run->rand, run->edge_count)];
      holt_sim_break(run->sim, run->members[e->a].name, run->members[e->b].name);
    }
    if (holt_rand_below(&run->rand, 40) == 0) holt__bsim_subscribe_probe(&run->members[fault.b]);
    if (fault.kind == FAULT_NONE)
      inject(run, &fault);
    else if (holt_sim_now_ms(run->sim) >= fault.heal_ms)
      heal(run, &fault);
  }
  heal(run, &fault);
}

/* --- The graph ------------------------------------------------------------------------------------ */

static void add_edge(struct run *run, unsigned a, unsigned b) {
  if (a == b) return;
  for (unsigned i = 0; i < run->edge_count; i++)
    if ((run->edges[i].a == a && run->edges[i].b == b) || (run->edges[i].a == b && run->edges[i].b == a))
      return;
  run->edges[run->edge_count++] = (struct edge){a, b};
}

static void draw_graph(struct run *run) {
  unsigned n = run->config->nodes;
  bool is_drawn = run->config->shape == HOLT_SHAPE_TREE || run->config->shape == HOLT_SHAPE_RANDOM;
  for (unsigned i = 1; i < n; i++)
    add_edge(run, is_drawn ? (unsigned)holt_rand_below(&run->rand, i) : i - 1, i);
  if (run->config->shape == HOLT_SHAPE_RING) add_edge(run, 0, n - 1);
  for (unsigned i = 0; run->config->shape == HOLT_SHAPE_MESH && i < n; i++)
    for (unsigned j = 0; j < n; j++) add_edge(run, i, j);
  for (unsigned i = 0; run->config->shape == HOLT_SHAPE_RANDOM && i < n; i++) {
    unsigned a = (unsigned)holt_rand_below(&run->rand, n);
    add_edge(run, a, (unsigned)holt_rand_below(&run->rand, n));
  }
}

/* --- Runs ----------------------------------------------------------------------------------------- */

struct holt_bus_sim_config holt_bus_sim_draw(uint64_t seed) {
  struct holt_rand r;
  holt_rand_seed(&r, seed);
  struct holt_bus_sim_config config = {.seed = seed};
  config.shape = (enum holt_bus_shape)holt_rand_below(&r, 6);
  config.nodes = config.shape == HOLT_SHAPE_PAIR ? 2 : 3 + (unsigned)holt_rand_below(&r, 4);
  config.emits = 20 + (unsigned)holt_rand_below(&r, 60);
  config.restarts = holt_rand_below(&r, 4) == 0;
  uint64_t overflow = holt_rand_below(&r, 4);
  config.small_buffers = overflow == 0;
  config.waits = overflow == 1;
  config.errors = overflow == 2;
  config.breaks = holt_rand_below(&r, 4) != 0;
  config.partitions = holt_rand_below(&r, 2) == 0;
  config.pauses = holt_rand_below(&r, 2) == 0;
  uint64_t handlers = holt_rand_below(&r, 4);
  config.slow_handlers = handlers < 2;
  config.steady = handlers == 2;
  config.crossed_dials = holt_rand_below(&r, 2) == 0;
  config.many_dials = holt_rand_below(&r, 3) == 0;
  config.selective = holt_rand_below(&r, 4) != 0;
  config.small_frames = holt_rand_below(&r, 3) == 0;
  config.throttled = holt_spec_is_throttled(seed);
  return config;
}

struct holt_bus_sim_config holt_bus_sim_draw_large(uint64_t seed) {
  struct holt_bus_sim_config config = holt_bus_sim_draw(seed);
  config.shape = HOLT_SHAPE_RANDOM;
  config.nodes = 200;
  config.emits = 4;
  config.many_dials = false;
  config.flaps = 5;
  config.throttled = false;
  return config;
}

void holt_bus_sim_describe(const struct holt_bus_sim_config *c, char out[300]) {
  static const char *const shapes[] = {"pair", "chain", "tree", "ring", "random", "mesh"};
  snprintf(out, 300, "seed %llu: %s of %u nodes, %u emits each%s%s%s%s%s%s%s%s%s%s%s%s%s%s%s",
           (unsigned long long)c->seed, shapes[c->shape], c->nodes, c->emits,
           c->small_buffers ? ", small buffers" : "", c->waits ? ", overflow wait" : "",
           c->errors ? ", overflow error" : "", c->breaks ? ", breaks" : "",
           c->partitions ? ", partitions" : "", c->pauses ? ", pauses" : "", c->restarts ? ", restarts" : "",
           c->slow_handlers ? ", slow handlers" : "", c->steady ? ", steady handlers" : "",
           c->many_dials ? ", many dials" : "", c->crossed_dials ? ", crossed dials" : "",
           c->selective ? ", selective" : "", c->small_frames ? ", small frames" : "",
           c->throttled ? ", throttled" : "", c->traced ? ", traced" : "");
}

static void draw_room(struct run *run) {
  struct holt_sim_config room = {.seed = run->config->seed};
  room.delay_min_us = (uint32_t)holt_rand_below(&run->rand, 500);
  room.delay_max_us = room.delay_min_us + (uint32_t)holt_rand_below(&run->rand, 50000);
  uint64_t chunk = holt_rand_below(&run->rand, 8);
  bool is_large = run->config->nodes > 50; /* with a byte or two at a time it would take minutes */
  room.chunk_max = chunk == 0 ? (is_large ? 300 : 3) : chunk < 4 ? 1000 : 0;
  room.send_buffer = holt_rand_below(&run->rand, 2) == 0 ? 500 : 0;
  run->sim = holt_sim_new(&room);
  if (run->config->throttled)
    holt_spec_throttle(run->sim, room.seed, (struct holt_throttled){'n', 0, run->config->nodes},
                       LEAST_BYTES_PER_S);
}

static void emit_up_to(struct run *run, unsigned limit) {
  run->emit_limit = limit;
  for (unsigned i = 0; i < run->config->nodes; i++) holt_timer_start(&run->members[i].emit_timer, 0);
}

static void start_all(struct run *run) {
  for (unsigned i = 0; i < run->config->nodes; i++) {
    struct member *m = &run->members[i];
    m->run = run;
    m->index = i;
    m->of = holt_alloc(run->config->nodes * sizeof *m->of);
    m->bits = holt_alloc(run->config->nodes * 2 * holt__bsim_bits_size(run));
    for (unsigned k = 0; k < run->config->nodes; k++) {
      m->of[k].in_boot = m->bits + 2 * k * holt__bsim_bits_size(run);
      m->of[k].ever = m->of[k].in_boot + holt__bsim_bits_size(run);
    }
    holt_list_init(&m->owing);
    snprintf(m->name, sizeof m->name, "n%u", i);
    holt__bsim_start(run, i);
  }
  for (unsigned i = 0; i < run->config->nodes; i++) holt__bsim_connect_edges(run, i);
  holt_sim_run(run->sim, 3000); /* all links stand: what is emitted before would reach only who is there */
  if (run->config->restarts ||
      run->config->steady) { /* everybody has heard of everybody: what is lost from now on is told */
    emit_up_to(run, 1);
    for (unsigned i = 0; i < 30 && !holt__bsim_is_quiet(run); i++) holt_sim_run(run->sim, 500);
    holt_sim_run(run->sim, QUIET_MS); /* summaries take a second for each link */
  }
  emit_up_to(run, run->config->emits);
}

static void stop_all(struct run *run) {
  for (unsigned i = 0; i < run->config->nodes; i++) {
    struct member *m = &run->members[i];
    struct holt_events_stats stats;
    holt_events_stats(holt_node_events(m->node), &stats);
    run->result->duplicates += stats.duplicates;
    if (stats.duplicates > 0 && !holt__bsim_has_loops(run->config) && !run->config->restarts)
      holt_bus_sim_fail(run->result, "a link brought %llu messages to %s twice in one boot",
                        (unsigned long long)stats.duplicates, m->name);
    holt__bsim_kill_member(run, i);
    free(m->of);
    free(m->bits);
  }
  if (holt_sim_open_streams(run->sim) > 0) holt_bus_sim_fail(run->result, "streams stayed open");
}

void holt_bus_sim_run(const struct holt_bus_sim_config *config, struct holt_bus_sim_result *result) {
  struct run *run = holt_alloc(sizeof *run);
  *result = (struct holt_bus_sim_result){.is_ok = true};
  run->config = config;
  run->result = result;
  holt_rand_seed(&run->rand, config->seed ^ 0x5eed);
  draw_room(run);
  draw_graph(run);
  start_all(run);
  run_faults(run);
  holt__bsim_settle(run);
  holt__bsim_check_all(run);
  holt__bsim_probe(run);
  check_graphs(run);
  stop_all(run);
  result->hash = holt_sim_hash(run->sim);
  result->events = holt_sim_events(run->sim);
  holt_sim_free(run->sim);
  free(run);
}
