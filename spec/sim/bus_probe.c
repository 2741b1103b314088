/* bus_probe.c - subscriptions that are made during the faults or after them, and the events that test them.
 */
#include "sim/bus_sim_impl.h"

static void on_probe(void *arg, struct holt_event *event) {
  ((struct member *)arg)->probes++;
  holt_event_done(event);
}

void holt__bsim_subscribe_probe(struct member *m) {
  if (m->node == NULL || m->is_probed) return;
  m->is_probed = m->has_probed = true;
  holt_events_subscribe(holt_node_events(m->node), "probe.early", 11, on_probe, m);
}

static unsigned emitters(const struct run *run) {
  return run->config->nodes < 8 ? run->config->nodes : 8;
}

/* Returns how many events came in at all nodes together. */
static uint64_t emit_probes(struct run *run, const char *subject) {
  struct holt_events_stats stats;
  uint64_t received = 0;
  for (unsigned i = 0; i < run->config->nodes; i++) {
    struct holt_events *bus = holt_node_events(run->members[i].node);
    run->members[i].probes = 0;
    holt_events_stats(bus, &stats);
    received -= stats.received;
    if (i < emitters(run) && holt_events_emit(bus, subject, strlen(subject), 0, holt_buf("", 0), NULL) != 0)
      holt_bus_sim_fail(run->result, "n%u could not emit %s", i, subject);
  }
  holt_sim_run(run->sim, 3000);
  for (unsigned i = 0; i < run->config->nodes; i++) {
    holt_events_stats(holt_node_events(run->members[i].node), &stats);
    received += stats.received;
  }
  return received;
}

static void check_probes(struct member *m, const char *when) {
  if (m->probes != emitters(m->run) - (m->index < emitters(m->run)))
    holt_bus_sim_fail(m->run->result, "%s subscribed %s, and heard only %u nodes", m->name, when, m->probes);
}

static void on_flushed(void *is_done, int status) {
  *(bool *)is_done = status == 0;
}

/* A restarted node attracts every event while it waits for a former neighbour that it does not know. */
static bool sends_unwanted_events(struct run *run) {
  enum { RESTART_WAIT_MS = 120000 };
  if (emit_probes(run, "probe.late") == 0) return false;
  if (!run->config->restarts || run->config->small_frames) return true;
  holt_sim_run(run->sim, RESTART_WAIT_MS);
  return emit_probes(run, "probe.late") > 0;
}

void holt__bsim_probe(struct run *run) {
  emit_probes(run, "probe.early");
  for (unsigned i = 0; i < run->config->nodes; i++)
    if (run->members[i].is_probed) check_probes(&run->members[i], "during the faults");
  if (sends_unwanted_events(run) && !run->config->small_frames)
    holt_bus_sim_fail(run->result, "an event without a listener was sent");
  struct member *m = &run->members[holt_rand_below(&run->rand, run->config->nodes)];
  const struct edge *e = &run->edges[holt_rand_below(&run->rand, run->edge_count)];
  bool is_done = false;
  struct holt_events_flush flush = {.cb = on_flushed, .arg = &is_done};
  holt_events_subscribe(holt_node_events(m->node), "probe.late", 10, on_probe, m);
  if (holt_events_flush(holt_node_events(m->node), &flush) != 0) return;
  if (run->config->shape == HOLT_SHAPE_RING)
    holt_sim_break(run->sim, run->members[e->a].name, run->members[e->b].name);
  for (uint64_t end = holt_sim_now_ms(run->sim) + SETTLE_MS; !is_done && holt_sim_now_ms(run->sim) < end;)
    holt_sim_step(run->sim);
  holt_events_flush_cancel(&flush);
  if (!is_done) holt_bus_sim_fail(run->result, "the flush of %s did not end", m->name);
  emit_probes(run, "probe.late");
  check_probes(m, "before a flush");
  holt_sim_run(run->sim, QUIET_MS); /* a tree that has failed rests */
  uint64_t crossed = emit_probes(run, "probe.late");
  check_probes(m, "long ago");
  if (crossed > (uint64_t)m->probes * (run->config->nodes - 1) && !run->config->small_frames)
    holt_bus_sim_fail(run->result, "%u events for one listener crossed %llu links", m->probes,
                      (unsigned long long)crossed);
}
