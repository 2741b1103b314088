/* slow_receivers.c - the receivers that hold up events.
 *
 * A receiver is slow when an event finds no room for it, and it is stalled or has not dealt with an event
 * of LAG_MS ago. The log says so once a minute. Bounded: the SLOW_MAX that were slow last. */
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/log_limit.h"
#include "base/mem.h"
#include "bus/events/core/core.h"

enum { SLOW_MAX = 64, LAG_MS = 2000, RECENT_MS = 5000 };

struct holt_slow {
  char name[HOLT_NAME_MAX + 1];
  uint64_t boot, lag_ms, noted_ms;
  struct holt_log_limit warning;
};

static struct holt_slow *entry_of(struct holt_events *events, const char *name) {
  if (events->slow == NULL) events->slow = holt_alloc(SLOW_MAX * sizeof *events->slow);
  struct holt_slow *oldest = events->slow;
  for (struct holt_slow *slow = events->slow; slow < events->slow + SLOW_MAX; slow++) {
    if (strcmp(slow->name, name) == 0) return slow;
    if (slow->noted_ms < oldest->noted_ms) oldest = slow;
  }
  /* The place stays quiet, or more than SLOW_MAX receivers would replace each other and flood the log. */
  *oldest = (struct holt_slow){.warning = oldest->warning};
  snprintf(oldest->name, sizeof oldest->name, "%s", name);
  return oldest;
}

/* 0 when no way leads to a node of this name. */
static uint64_t boot_of(struct holt_events *events, const char *name) {
  for (struct holt_link *l = holt_links_first(events->overlay->links); l != NULL;
       l = holt_links_next(events->overlay->links, l))
    if (holt_link_is_up(l) && strcmp(holt_link_name(l), name) == 0) return holt_link_boot(l);
  for (const struct holt_vertex *vertex = NULL; (vertex = holt_graph_next(events->graph, vertex)) != NULL;)
    if (strcmp(vertex->name, name) == 0 && vertex->way[HOLT_VIEW_ROUTES].hops > 0) return vertex->boot;
  return 0;
}

void holt__slow_note(struct holt_events *events, const char *name, uint64_t lag_ms, bool is_stalled) {
  if (lag_ms < LAG_MS && !is_stalled) return;
  struct holt_slow *slow = entry_of(events, name);
  uint64_t now_ms = holt_env_now_ms(events->env);
  if (slow->noted_ms != now_ms) slow->boot = boot_of(events, name); /* not for each event of a burst */
  slow->lag_ms = lag_ms;
  slow->noted_ms = now_ms;
  if (is_stalled) return; /* `dropped` reports a stalled one */
  if (!holt_log_limit_admits(&slow->warning, now_ms)) return;
  holt_log(HOLT_LOG_WARN,
           "node '%s' is slow: it is %.1f s behind, and events for it wait at '%s'; look at its handlers and "
           "its link",
           name, (double)lag_ms / 1000, events->overlay->name);
}

void holt_events_slow(struct holt_events *events, void (*each)(void *arg, const char *name, uint64_t lag_ms),
                      void *arg) {
  for (size_t i = 0; events->slow != NULL && i < SLOW_MAX; i++) {
    const struct holt_slow *slow = &events->slow[i];
    bool is_recent = holt_env_now_ms(events->env) < slow->noted_ms + RECENT_MS;
    if (is_recent && slow->boot != 0 && slow->boot == boot_of(events, slow->name))
      each(arg, slow->name, slow->lag_ms);
  }
}

void holt__slow_free(struct holt_events *events) {
  free(events->slow);
}
