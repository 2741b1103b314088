/* lifeline.c - when this boot has had links to neighbours, and whether it has parted from them. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/events/core/core.h"

struct holt_lifeline {
  bool has_had_link;
  bool has_lost_link;
  bool has_parted;
  uint64_t first_dial_ms;
  uint64_t first_link_ms;
  uint64_t last_link_ms;
  uint64_t first_loss_change; /* How often interest had changed in the graph when it first lost a link. */
};

void holt__lifeline_init(struct holt_events *events) {
  events->life = holt_alloc(sizeof *events->life);
}

void holt__lifeline_free(struct holt_events *events) {
  free(events->life);
}

void holt__lifeline_link_up(const struct holt_events_link *el) {
  struct holt_lifeline *life = el->events->life;
  life->last_link_ms = holt_env_now_ms(el->events->env);
  if (life->has_had_link) return;
  life->has_had_link = true;
  life->first_link_ms = life->last_link_ms;
  life->first_dial_ms = el->made_ms;
}

void holt__lifeline_link_down(struct holt_events *events) {
  if (events->life->has_lost_link) return;
  events->life->has_lost_link = true;
  events->life->first_loss_change = holt_graph_changes(events->graph, HOLT_LSA_INTEREST);
}

void holt__lifeline_part(struct holt_events *events) {
  events->life->has_parted = true;
}

bool holt__has_parted(const struct holt_events *events) {
  return events->life->has_parted;
}

uint64_t holt__linked_for_ms(const struct holt_events *events) {
  return events->life->has_had_link ? holt_env_now_ms(events->env) - events->life->first_link_ms : 0;
}

uint64_t holt__first_dial_ms(const struct holt_events *events) {
  return events->life->first_dial_ms;
}

bool holt__came_with_first_link(const struct holt_events *events, uint64_t at_ms, uint64_t within_ms) {
  return at_ms < events->life->first_link_ms + within_ms;
}

bool holt__came_with_last_link(const struct holt_events *events, uint64_t at_ms, uint64_t within_ms) {
  return at_ms < events->life->last_link_ms + within_ms;
}

bool holt__has_relinked(const struct holt_events *events, uint64_t setup_ms) {
  const struct holt_lifeline *life = events->life;
  return life->has_lost_link || life->last_link_ms > life->first_link_ms + setup_ms;
}

bool holt__has_only_moved(const struct holt_events *events) {
  const struct holt_lifeline *life = events->life;
  return life->has_lost_link && holt_graph_self(events->graph)->widened <= life->first_loss_change;
}
