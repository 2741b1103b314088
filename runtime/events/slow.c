/* slow.c - receivers that hold up this node's events, by name, for the log, the status and the metrics.
 *
 * A receiver is slow when an event finds no room for it, and it is stalled or has not dealt with an event of
 * LAG_MS ago. The log says so once a minute. Bounded: the HOLT_SLOW_MAX that were slow last. */
#include <stdio.h>

#include "base/log.h"
#include "base/mem.h"
#include "events/events_impl.h"

enum { LAG_MS = 2000, RECENT_MS = 5000, LOG_MS = 60000 };

struct holt_slow {
  char name[HOLT_NAME_MAX + 1];
  uint64_t boot, lag_ms, noted_ms;
  uint64_t quiet_until_ms;
};

static struct holt_slow *entry_of(struct holt_bus *bus, const char *name) {
  size_t oldest = 0;
  for (size_t i = 0; i < bus->slow_count; i++) {
    if (strcmp(bus->slow[i].name, name) == 0) return &bus->slow[i];
    if (bus->slow[i].noted_ms < bus->slow[oldest].noted_ms) oldest = i;
  }
  if (bus->slow == NULL) bus->slow = holt_alloc(HOLT_SLOW_MAX * sizeof *bus->slow);
  struct holt_slow *slow = &bus->slow[bus->slow_count < HOLT_SLOW_MAX ? bus->slow_count++ : oldest];
  *slow = (struct holt_slow){0};
  snprintf(slow->name, sizeof slow->name, "%s", name);
  return slow;
}

/* 0 when no way leads to a node of this name. */
static uint64_t boot_of(struct holt_bus *bus, const char *name) {
  for (struct holt_link *l = holt_links_first(bus->node_links); l != NULL;
       l = holt_links_next(bus->node_links, l))
    if (holt_link_is_up(l) && strcmp(holt_link_name(l), name) == 0) return holt_link_boot(l);
  for (const struct holt_vertex *vertex = NULL; (vertex = holt_graph_next(bus->graph, vertex)) != NULL;)
    if (strcmp(vertex->name, name) == 0 && vertex->way[HOLT_VIEW_ROUTES].hops > 0) return vertex->boot;
  return 0;
}

void holt__slow_note(struct holt_bus *bus, const char *name, uint64_t lag_ms, bool is_stalled) {
  if (lag_ms < LAG_MS && !is_stalled) return;
  struct holt_slow *slow = entry_of(bus, name);
  uint64_t now_ms = holt_env_now_ms(bus->env);
  if (slow->noted_ms != now_ms) slow->boot = boot_of(bus, name); /* not for each event of a burst */
  slow->lag_ms = lag_ms;
  slow->noted_ms = now_ms;
  if (is_stalled || slow->noted_ms < slow->quiet_until_ms) return; /* `dropped` reports a stalled one */
  slow->quiet_until_ms = slow->noted_ms + LOG_MS;
  holt_log(HOLT_LOG_WARN,
           "node '%s' is slow: it is %.1f s behind, and events for it wait at '%s'; look at its handlers and "
           "its link",
           name, (double)lag_ms / 1000, bus->name);
}

void holt_bus_slow(struct holt_bus *bus, void (*each)(void *arg, const char *name, uint64_t lag_ms),
                   void *arg) {
  for (size_t i = 0; i < bus->slow_count; i++) {
    const struct holt_slow *slow = &bus->slow[i];
    bool is_recent = holt_env_now_ms(bus->env) < slow->noted_ms + RECENT_MS;
    if (is_recent && slow->boot != 0 && slow->boot == boot_of(bus, slow->name))
      each(arg, slow->name, slow->lag_ms);
  }
}
