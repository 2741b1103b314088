/* expiry.c - LSAs that no way leads to. Nodes that have come and gone must not burden each newcomer.
 *
 * - An LSA that has been lost for FORGET_MS is forgotten. An interest counts as lost only without a route.
 * - A *stray* is a lost LSA that is linked with no other lost one, or the interest of an idle neighbour. The
 *   exchange at a link's start leaves strays out. Beyond STRAYS_MAX, a lost stray lasts only STRAY_MS.
 * - An LSA is *withheld* if some node may lack it: the exchange has left it out, or that node may have
 *   forgotten it. A withheld LSA is flooded again when its node is back. */
#include "base/bounds.h"
#include "bus/graph/graph_impl.h"

enum { FORGET_MS = 60000, STRAYS_MAX = 64, STRAY_MS = 5000, STRAY_WITHHELD_MS = 1000 };

/* Returns since when the LSA is lost, or 0. No advert lists a node that wants everything, but that node still
 * sends deltas. Whoever had forgotten its advert would begin an exchange, which causes further deltas. */
static uint64_t lost_since_ms(const struct holt_vertex *vertex, enum holt_lsa_kind kind) {
  if (vertex->lsa[kind].lost_ms == 0 || vertex->way[HOLT_VIEW_ROUTES].hops > 0) return 0;
  return holt_max(vertex->lsa[kind].lost_ms, vertex->lsa[HOLT_LSA_ROUTE].lost_ms);
}

static bool is_stray(const struct holt_graph *graph, const struct holt_vertex *vertex,
                     enum holt_lsa_kind kind) {
  const struct holt_lsa *lsa = &vertex->lsa[kind];
  if (lost_since_ms(vertex, kind) == 0) return false;
  for (size_t i = 0; i < lsa->links.count; i++) {
    const struct holt_vertex *other = holt_map_get(&graph->by_boot, lsa->links.items[i]);
    if (other != NULL && lost_since_ms(other, kind) != 0 && holt__lsa_lists(other, kind, vertex->boot))
      return false;
  }
  return true;
}

void holt__strays_mark(struct holt_graph *graph, enum holt_lsa_kind kind) {
  holt__routes_refresh(graph);
  if (kind == HOLT_LSA_INTEREST) holt_graph_branches(graph);
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices)
    vertex->lsa[kind].is_stray = is_stray(graph, vertex, kind);
  HOLT_EACH(struct holt_neighbour, neighbour, &graph->neighbours) {
    if (kind == HOLT_LSA_INTEREST && holt_graph_is_idle(graph, neighbour))
      holt__vertex_with(graph, neighbour->last.boot, kind)->lsa[kind].is_stray = true;
  }
}

void holt__expire(struct holt_graph *graph, enum holt_lsa_kind kind) {
  size_t strays = 0;
  holt__strays_mark(graph, kind);
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) {
    struct holt_lsa *lsa = &vertex->lsa[kind];
    uint64_t lost_ms = lost_since_ms(vertex, kind);
    if (lost_ms != 0) {
      uint64_t lost_for_ms = graph->now_ms > lost_ms ? graph->now_ms - lost_ms : 0;
      if (lost_for_ms >= (lsa->is_stray && ++strays > STRAYS_MAX ? STRAY_MS : FORGET_MS)) {
        holt__lsa_forget(graph, vertex, kind);
        continue;
      }
      if (lost_for_ms >= (lsa->is_stray ? STRAY_WITHHELD_MS : FORGET_MS / 2)) lsa->is_withheld = true;
      bool is_young_stray = lsa->is_stray && !lsa->is_withheld;
      holt__due_by(graph, HOLT_DUE_REVIEW,
                   graph->now_ms + (is_young_stray ? STRAY_WITHHELD_MS : HOLT_TIDY_MS));
    } else if (lsa->is_withheld && !lsa->is_stray) {
      lsa->is_withheld = false;
      lsa->change = ++graph->kind[kind].changes; /* for the links that are down */
      holt__lsa_send(graph, vertex, kind, NULL);
    }
    if (lsa->is_withheld) graph->has_withheld = true;
  }
}
