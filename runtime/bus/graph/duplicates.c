/* duplicates.c - finds another running node that has this node's name and is in one of its groups.
 *
 * A choice names a node, not a boot, so both nodes handle the same events. Links refuse a name that is in
 * use, but only among the neighbours of one node.
 *
 * After a restart, routes may lead to this node's former boot for a while, and the last ROUTEs of that boot
 * may arrive late. But only a running node keeps answering. So each of the two nodes answers a new ROUTE of
 * the other with one of its own, and reports the duplicate after several rounds. */
#include "bus/graph/graph_impl.h"

enum { ROUNDS = 6 };

static bool shares_group(struct holt_vertex *self, struct holt_vertex *other) {
  HOLT_EACH(struct holt_offer, own, &self->offers[HOLT_OFFER_MEMBERSHIP]) {
    HOLT_EACH(struct holt_offer, offer, &other->offers[HOLT_OFFER_MEMBERSHIP])
      if (offer->group == own->group && offer->member == own->member) return true;
  }
  return false;
}

void holt__duplicates_review(struct holt_graph *graph) {
  if (holt_list_is_empty(&graph->self->offers[HOLT_OFFER_MEMBERSHIP])) return;
  holt__routes_refresh(graph);
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) {
    uint64_t version = vertex->lsa[HOLT_LSA_ROUTE].version;
    if (vertex->way[HOLT_VIEW_ROUTES].hops == 0 || strcmp(vertex->name, graph->self->name) != 0) continue;
    if (vertex->duplicate.rounds == ROUNDS || vertex->duplicate.version == version) continue;
    if (!shares_group(graph->self, vertex)) continue;
    vertex->duplicate.version = version;
    vertex->duplicate.rounds++;
    if (vertex->duplicate.rounds == ROUNDS) graph->ops->on_duplicate(graph->arg);
    graph->own.must_repeat_route = true;
    holt__announce_route_in(graph, 0);
  }
}
