/* survey.c - what a hub does when a start asks whether another one has run since its checkpoint.
 *
 * A witness knows only what has reached it. The *survey* is a round trip (flush.c) that travels behind all
 * that the hubs have said about this name, and fetches the record that a batch has not brought yet.
 *
 * - It asks no node at which no start can have run, so a frozen leaf does not hold it up.
 * - A hub that is cut off from another says so, since a start may have run there. It does so for
 *   buffer_timeout, or a hub that is gone for good would keep all listeners from resuming. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/events/startup/startup_impl.h"
#include "net/link/outage.h"

/* A hub whose link has ended, although it may still run. This outlasts a link that peer:close() removes. */
struct lost_hub {
  struct holt_list node;
  uint64_t id; /* The hash of its name. */
  uint64_t lost_ms;
};

static struct holt_events_link *link_at(const struct holt_list *node) {
  return HOLT_CONTAINER(node, struct holt_events_link, node);
}

static bool is_linked_hub(const struct holt_events *events, uint64_t boot) {
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = link_at(node);
    if (el->edge->boot == boot && holt_link_is_up(el->link)) return !el->startup->exchange.only_dials;
  }
  return false;
}

/* A neighbour that accepts no connections matters only as the way to a hub that this node does not ask. */
bool holt__survey_asks(const struct holt_events_link *el) {
  const struct holt_events *events = el->events;
  if (el->startup->exchange.is_leaf) return false;
  const struct holt_vertex *vertex = holt_graph_find(events->graph, el->edge->boot);
  if (!el->startup->exchange.only_dials || vertex == NULL) return true;
  const struct holt_set *links = &vertex->lsa[HOLT_LSA_INTEREST].links;
  for (size_t i = 0; i < links->count; i++)
    if (links->items[i] != events->boot && !is_linked_hub(events, links->items[i])) return true;
  return false;
}

static bool has_route_to(struct holt_events *events, uint64_t id) {
  for (const struct holt_vertex *other = NULL; (other = holt_graph_next(events->graph, other)) != NULL;)
    if (other->way[HOLT_VIEW_ROUTES].hops > 0 && holt_graph_id(other->name) == id) return true;
  return false;
}

static struct lost_hub *lost_hub_at(const struct holt_list *node) {
  return HOLT_CONTAINER(node, struct lost_hub, node);
}

static void forget(struct lost_hub *hub) {
  holt_list_remove(&hub->node);
  free(hub);
}

/* Forget the hub of this id, and those that have been lost for too long. */
static void prune(struct holt_events *events, uint64_t id) {
  HOLT_LIST_EACH(&events->startup->lost_hubs, node, next) {
    struct lost_hub *hub = lost_hub_at(node);
    if (hub->id == id || holt_env_now_ms(events->env) - hub->lost_ms >= events->buffer_timeout_ms)
      forget(hub);
  }
}

void holt__survey_link_up(struct holt_events_link *el) {
  el->startup->is_in_reach = true;
  prune(el->events, holt__id_of(el));
}

void holt__survey_link_down(struct holt_events_link *el) {
  const struct holt_exchange *exchange = &el->startup->exchange;
  if (!el->startup->is_in_reach) return;
  el->startup->is_in_reach = false;
  if (!exchange->has_digest || exchange->is_leaf || exchange->only_dials) return;
  if (holt_link_has_stopped(el->link)) return;
  struct lost_hub *hub = holt_alloc(sizeof *hub);
  hub->id = holt__id_of(el);
  hub->lost_ms = holt_env_now_ms(el->events->env);
  holt_list_push(&el->events->startup->lost_hubs, &hub->node);
}

bool holt__survey_lacks_hub(struct holt_events *events, uint64_t id) {
  prune(events, id);
  /* A hub leaves the list before it is freed. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  HOLT_LIST_EACH(&events->startup->lost_hubs, node, next) {
    if (!has_route_to(events, lost_hub_at(node)->id)) return true;
    forget(lost_hub_at(node));
  }
  return false;
}

void holt__survey_free(struct holt_events *events) {
  for (struct holt_list *node; (node = holt_list_shift(&events->startup->lost_hubs)) != NULL;)
    free(lost_hub_at(node));
}

void holt__survey_send_record(struct holt_events_link *to, uint64_t id) {
  const struct holt_exchange *exchange = &to->startup->exchange;
  const struct holt_record *record = holt__store_find(to->events, id);
  if (record == NULL || record->source == to->edge->boot || record->boot == to->edge->boot) return;
  bool gets_batches = exchange->is_keeper || id == holt__id_of(to);
  bool has_checkpoint = record->checkpoint.len > 0 && gets_batches && exchange->sent >= record->serial;
  if (!has_checkpoint) holt__record_send(to, record);
}
