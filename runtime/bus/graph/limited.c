/* limited.c - neighbours whose certificates limit what they may emit.
 *
 * Such a neighbour speaks only for itself, so the interest of other nodes cannot arrive through it. That does
 * no harm while it is *bypassed*: each node that it is connected to is also in reach through nodes without
 * limits. Otherwise it wants every event. Until a neighbour has announced its limits, other nodes may take it
 * for such a path, so it does not count as bypassed. */
#include "bus/graph/graph_impl.h"

/* The neighbour's vertex, if it has announced its limits. */
static const struct holt_vertex *limited_vertex(const struct holt_graph *graph,
                                                const struct holt_neighbour *neighbour) {
  if (neighbour->last.emits_all) return NULL;
  const struct holt_vertex *vertex = holt_graph_find(graph, neighbour->last.boot);
  return vertex != NULL && holt_graph_has_limit(vertex, HOLT_LIMITS_EVENTS) ? vertex : NULL;
}

static bool are_links_known(const struct holt_graph *graph, const struct holt_vertex *vertex) {
  const struct holt_set *links = &vertex->lsa[HOLT_LSA_INTEREST].links;
  for (size_t i = 0; i < links->count; i++) {
    uint64_t boot = links->items[i];
    if (boot == HOLT_ANY_NODE || holt__leads_back(graph, vertex, boot)) continue;
    if (holt__vertex_with(graph, boot, HOLT_LSA_INTEREST) == NULL) return false;
  }
  return true;
}

static bool are_links_in_reach(struct holt_graph *graph, const struct holt_vertex *vertex,
                               bool *has_searched) {
  const struct holt_set *links = &vertex->lsa[HOLT_LSA_ROUTE].links;
  for (size_t i = 0; i < links->count; i++) {
    uint64_t boot = links->items[i];
    if (boot == graph->self->boot || holt__is_annex_of(vertex->boot, boot)) continue;
    if (!*has_searched) free(holt__search(graph, HOLT_VIEW_UNLIMITED).all);
    *has_searched = true;
    const struct holt_vertex *other = holt_graph_find(graph, boot);
    if (other == NULL || other->way[HOLT_VIEW_UNLIMITED].hops == 0) return false;
  }
  return true;
}

void holt__bypasses_review(struct holt_graph *graph) {
  bool has_searched = false;
  if (!graph->has_limited) return;
  HOLT_EACH(struct holt_neighbour, neighbour, &graph->neighbours) {
    const struct holt_vertex *vertex = limited_vertex(graph, neighbour);
    bool is_bypassed = vertex != NULL && are_links_known(graph, vertex);
    if (is_bypassed && neighbour->is_up) is_bypassed = are_links_in_reach(graph, vertex, &has_searched);
    if (is_bypassed == neighbour->is_bypassed) continue;
    holt__reshape(graph);
    neighbour->is_bypassed = is_bypassed;
  }
}

static bool may_listen(const struct holt_graph *graph, uint64_t boot, struct holt_buf subject) {
  const struct holt_vertex *vertex = holt__vertex_with(graph, boot, HOLT_LSA_INTEREST);
  return vertex == NULL || holt_key_index_covers(&graph->keys, &vertex->keys, subject);
}

enum holt_need holt_graph_need(const struct holt_graph *graph, const struct holt_neighbour *neighbour,
                               struct holt_buf subject) {
  if (!neighbour->is_bypassed || !holt__neighbour_is_known(graph, neighbour)) return HOLT_NEED_FULL;
  if (graph->kind[HOLT_LSA_INTEREST].is_full) return HOLT_NEED_FULL;
  if (may_listen(graph, neighbour->last.boot, subject)) return HOLT_NEED_FULL;
  if (neighbour->former != 0 && may_listen(graph, neighbour->former, subject)) return HOLT_NEED_FULL;
  if (!graph->ops->may_relay(graph->arg, neighbour, HOLT_OFFER_MEMBERSHIP, subject)) return HOLT_NEED_NONE;
  return neighbour->is_up ? HOLT_NEED_SPARE : HOLT_NEED_FULL;
}
