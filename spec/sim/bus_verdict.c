/* bus_verdict.c - what must hold in a graph when all has settled. */
#include "sim/bus_sim_impl.h"

/* Waiting for room binds emitters only: a node on the way drops what its next link cannot take, and says so.
 */
static bool may_lose_events(const struct holt_bus_sim_config *config) {
  if (holt__bsim_are_ways_whole(config)) return false;
  bool is_stopped =
      config->pauses || config->partitions; /* then a node without credit stalls its neighbour */
  return config->small_buffers || config->slow_handlers || holt__bsim_has_loops(config) ||
         (config->steady && is_stopped) ||
         (config->nodes > 2 && (config->waits || config->errors || config->restarts));
}

static void check_tally(struct run *run, const struct member *m, const struct member *origin) {
  const struct tally *tally = &m->of[origin->index];
  uint64_t handled = 0, ever = 0;
  for (unsigned number = 1; number <= origin->emitted; number++) {
    handled += tally->in_boot[number / 8] >> (number % 8) & 1;
    ever += tally->ever[number / 8] >> (number % 8) & 1;
  }
  bool may_lose = may_lose_events(run->config);
  if (!may_lose && !(m->has_probed && run->config->selective) && tally->lost > 0)
    holt_bus_sim_fail(run->result, "%s was told to have lost %llu events of %s although nothing may be lost",
                      m->name, (unsigned long long)tally->lost, origin->name);
  /* One boot may have handled what the next was told to have lost, or have died between hearing of a loss and
   * telling it. */
  bool is_excused = holt__bsim_is_reborn(run, m->index) && may_lose;
  uint64_t wanted = holt__bsim_wanted_up_to(m, origin, origin->emitted);
  bool is_too_few = !is_excused && ever + tally->lost < wanted;
  bool is_too_many =
      handled + tally->lost_in_boot > (holt__bsim_are_gaps_exact(m) ? wanted : origin->emitted);
  if (is_too_few || is_too_many)
    holt_bus_sim_fail(
        run->result,
        "%s handled %llu (%llu in its last boot) and was told to have lost %llu (%llu) of %u events of %s",
        m->name, (unsigned long long)ever, (unsigned long long)handled, (unsigned long long)tally->lost,
        (unsigned long long)tally->lost_in_boot, (unsigned)wanted, origin->name);
}

bool holt__bsim_is_quiet(struct run *run) {
  for (unsigned i = 0; i < run->config->nodes; i++) {
    const struct member *m = &run->members[i];
    if (m->is_waiting || !holt_list_is_empty(&m->owing)) return false;
    if (m->emitted != run->emit_limit) return false;
    struct holt_links *links = holt_node_links(m->node);
    for (struct holt_link *l = holt_links_first(links); l != NULL; l = holt_links_next(links, l)) {
      struct holt_link_status status;
      holt_link_status(l, &status);
      if (!status.is_up || status.buffered > 0) return false;
    }
  }
  return true;
}

void holt__bsim_settle(struct run *run) {
  uint64_t end = holt_sim_now_ms(run->sim) + SETTLE_MS;
  do holt_sim_run(run->sim, 1000);
  while (!holt__bsim_is_quiet(run) && holt_sim_now_ms(run->sim) < end);
  holt_sim_run(run->sim, QUIET_MS);
}

static void check_links(struct run *run, struct member *m) {
  struct holt_links *links = holt_node_links(m->node);
  for (struct holt_link *l = holt_links_first(links); l != NULL; l = holt_links_next(links, l)) {
    struct holt_link_status status;
    holt_link_status(l, &status);
    if (!status.is_up)
      holt_bus_sim_fail(run->result, "%s: the link to '%s' is not up in the end", m->name, status.name);
    if (status.buffered > 0)
      holt_bus_sim_fail(run->result, "%s: %llu messages for %s are still unacknowledged", m->name,
                        (unsigned long long)status.buffered, status.name);
  }
  if (m->is_waiting)
    holt_bus_sim_fail(run->result, "%s still waits to emit event %u", m->name, m->emitted + 1);
  if (!holt__bsim_is_reborn(run, m->index) && m->emitted != run->config->emits)
    holt_bus_sim_fail(run->result, "%s emitted only %u events", m->name, m->emitted);
}

void holt__bsim_check_all(struct run *run) {
  for (unsigned i = 0; i < run->config->nodes; i++) {
    check_links(run, &run->members[i]);
    for (unsigned j = 0; j < run->config->nodes; j++)
      if (i != j && !holt__bsim_is_reborn(run, j)) check_tally(run, &run->members[i], &run->members[j]);
  }
}
