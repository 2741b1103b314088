/* group_losses.c - events of a group that wait for a node which may never return.
 *
 * An *orphan* lies in the buffer of a link that is down, and its choice names a node that was at or behind
 * that link and is out of reach. That node may never report a gap, so this node does:
 *
 * - when the link drops the event, or this node closes;
 * - for the pool of a neighbour that has died, after MOVE_MS: its clients are at other members by then. They
 *   report the events that the dead member has acknowledged (server/broker/takeover.c).
 *
 * A neighbour that has said goodbye has handled its share of the events from before. */
#include "bus/events/events_impl.h"
#include "bus/events/send/send.h"
#include "bus/events/startup/startup.h"

enum { MOVE_MS = 5000 };     /* a member that only hangs for so long still hands its events over */
enum { VISITS_PER_MS = 10 }; /* A larger buffer is searched less often, so the cost stays the same. */

struct inquiry {
  const struct holt_events_link *el;
  bool is_for_pools, is_orphan;
  uint64_t visits;
  const struct holt_msg *msg;
  struct holt_wire_event event;
};

static void consider(void *arg, void *listener) {
  struct inquiry *q = arg;
  const struct holt_vertex *vertex = listener;
  const struct holt_way *way = &vertex->way[HOLT_VIEW_BRANCHES];
  if (way->first != &q->el->edge->neighbour || holt_graph_route(q->el->events->graph, vertex->boot) != NULL)
    return;
  if (way->hops == 1 && holt_link_has_parted(q->el->link) &&
      q->msg->born_ms <= holt__reconnect_down_ms(q->el))
    return;
  if (!q->el->joins_members && holt__store_rules_out(q->el->events, vertex, &q->event)) return;
  for (size_t i = 0; i < holt_wire_choice_count(q->event.choices); i++) {
    uint32_t id = (uint32_t)holt_wire_choice_at(q->event.choices, i).member;
    if (id == vertex->id + 1 || (id == vertex->id && !q->is_for_pools)) q->is_orphan = true;
  }
}

/* The event stays in the buffer: the node may return, and has other handlers. */
static bool report(void *arg, const struct holt_msg *msg) {
  struct inquiry *q = arg;
  q->visits++;
  if (msg->type != HOLT_WIRE_EVENT || msg->is_reported || HOLT_HAS_BUG(HOLT_BUS_BUG_NO_ORPHANS) ||
      holt_wire_event_read(holt_buf(msg->data, msg->len), &q->event, NULL) != 0 || q->event.choices.len == 0)
    return false;
  q->msg = msg;
  q->is_orphan = false;
  holt_graph_branches(q->el->events->graph);
  holt_graph_listeners(q->el->events->graph, q->event.subject, consider, q);
  if (q->is_orphan) holt_events_note_gap(q->el->events, q->event.boot, q->event.origin, 1);
  ((struct holt_msg *)msg)->is_reported = q->is_orphan;
  return false;
}

void holt__group_losses_give_up(struct holt_events_link *el, const struct holt_msg *msg) {
  struct inquiry q = {.el = el};
  if (holt_link_is_up(el->link) || holt__is_redundant(el)) return;
  if (msg != NULL)
    report(&q, msg);
  else
    holt_link_withhold(el->link, report, &q);
}

static bool has_pool(const struct holt_vertex *vertex) {
  HOLT_LIST_EACH(&vertex->offers[HOLT_OFFER_MEMBERSHIP], node, next)
    if (HOLT_CONTAINER(node, struct holt_offer, node)->is_pool) return true;
  return false;
}

bool holt__group_losses_watch(struct holt_events *events) {
  bool has_any = false;
  if (!holt_graph_has_groups(events->graph) || holt_overlay_is_closed(events->overlay)) return false;
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (holt_link_is_up(el->link) || holt_link_has_parted(el->link) || holt__is_redundant(el)) continue;
    const struct holt_vertex *vertex = holt_graph_find(events->graph, el->edge->neighbour.last.boot);
    if (vertex == NULL || !has_pool(vertex)) continue;
    has_any = true;
    uint64_t lost_ms = holt_graph_lost_ms(events->graph, vertex->boot);
    uint64_t now_ms = holt_env_now_ms(events->env);
    if (lost_ms == 0 || now_ms < lost_ms + MOVE_MS || now_ms < el->orphans_due_ms) continue;
    struct inquiry q = {.el = el, .is_for_pools = true};
    holt_link_withhold(el->link, report, &q);
    el->orphans_due_ms = now_ms + q.visits / VISITS_PER_MS;
  }
  return has_any;
}
