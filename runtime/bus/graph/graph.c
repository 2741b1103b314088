/* graph.c - the life of a graph, its deadlines, and its invariant. */
#include "bus/graph/graph_impl.h"

struct holt_graph *holt_graph_new(uint64_t boot, const char *name, uint32_t frame_max, bool is_client,
                                  const struct holt_graph_ops *ops, void *arg) {
  struct holt_graph *graph = holt_alloc(sizeof *graph);
  HOLT_ASSERT(boot != 0);
  HOLT_ASSERT(strlen(name) <= HOLT_NAME_MAX);
  *graph = (struct holt_graph){.ops = ops, .arg = arg, .frame_max = frame_max, .is_client = is_client};
  graph->offers[HOLT_OFFER_SERVICE].is_flat = true;
  graph->own.depth = HOLT_KEY_WORDS;
  for (int due = 0; due < HOLT_DUES; due++) graph->due_ms[due] = graph->timer_ms = HOLT_GRAPH_NEVER;
  holt_list_init(&graph->neighbours);
  holt_list_init(&graph->vertices);
  holt_list_init(&graph->hidden.list);
  holt_list_init(&graph->own.subscriptions);
  graph->self = holt__vertex_new(graph, boot, true);
  graph->self->id = (uint32_t)holt_graph_id(name);
  memcpy(graph->self->name, name, strlen(name) + 1);
  if (!is_client) holt_set_append(&graph->own.toggled, HOLT_KEY_REPAIRS);
  return graph;
}

void holt_graph_free(struct holt_graph *graph) {
  HOLT_ASSERT(graph->neighbour_count == 0);
  HOLT_ASSERT(graph->hidden.count == 0);
  holt__inherited_clear(graph);
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) holt__vertex_free(graph, vertex);
  holt_map_free(&graph->by_boot);
  holt_set_free(&graph->own.toggled);
  holt_set_free(&graph->own.lingering);
  holt_set_free(&graph->own.extra);
  holt_map_free(&graph->own.uses);
  holt_set_free(&graph->formers.boots);
  free(graph->own.annexes);
  free(graph->branches.every.links);
  free(graph);
}

static bool take_due(struct holt_graph *graph, enum holt__due which) {
  bool is_due = graph->due_ms[which] <= graph->now_ms;
  holt__due_set(graph, which,
                is_due ? HOLT_GRAPH_NEVER : graph->due_ms[which]); /* also sets the timer again */
  return is_due;
}

void holt_graph_tick(struct holt_graph *graph, uint64_t now_ms) {
  graph->now_ms = now_ms;
  graph->timer_ms = HOLT_GRAPH_NEVER; /* it has run */
  if (take_due(graph, HOLT_DUE_ROUTE)) holt__announce_route(graph);
  if (take_due(graph, HOLT_DUE_LINKS) && graph->phase != HOLT_PHASE_CLOSED)
    holt__announce_interest(graph, false);
  if (take_due(graph, HOLT_DUE_SWEEP)) holt__announce_sweep(graph, true);
  if (take_due(graph, HOLT_DUE_REVIEW)) {
    graph->has_withheld = false;
    holt__expire(graph, HOLT_LSA_ROUTE);
    holt__expire(graph, HOLT_LSA_INTEREST);
    holt__neighbours_review(graph);
    holt__duplicates_review(graph);
    holt__hidden_review(graph);
  }
}

/* --- The invariant -------------------------------------------------------------------------------- */

static const char *check_way(const struct holt_vertex *vertex, enum holt_lsa_kind kind) {
  const struct holt_way *way = &vertex->way[kind];
  if (holt__lsa_is_lost(vertex, kind) != (vertex->lsa[kind].lost_ms != 0))
    return "an LSA is not lost exactly when no way leads to it";
  if (way->hops == 0) return NULL;
  if (way->first == NULL || holt_list_is_empty(&way->first->node)) return "a way begins with no link";
  if (kind == HOLT_LSA_ROUTE && !way->first->is_up) return "a route begins with a link that is down";
  if (kind == HOLT_LSA_INTEREST && way->first->audience != NULL &&
      holt_set_find(&way->first->audience->ids, vertex->id) < 0)
    return "a node is missing from the audience of its branch";
  if (way->before == NULL) return way->hops == 1 ? NULL : "a way skips nodes";
  const struct holt_way *before = &way->before->way[kind];
  bool continues = before->hops + 1 == way->hops && before->first == way->first;
  return continues && holt__lsa_lists(way->before, kind, vertex->boot) ? NULL
                                                                       : "a way does not follow the links";
}

static const char *check_vertex(const struct holt_graph *graph, const struct holt_vertex *vertex) {
  bool has_route = vertex->lsa[HOLT_LSA_ROUTE].version != 0;
  bool has_interest = vertex->lsa[HOLT_LSA_INTEREST].version != 0;
  bool has_offers = !holt_list_is_empty(&vertex->offers[HOLT_OFFER_SERVICE]) ||
                    !holt_list_is_empty(&vertex->offers[HOLT_OFFER_MEMBERSHIP]);
  if (vertex->keys.count > (has_interest ? HOLT_KEYS_MAX : 0)) return "a vertex has too many keys";
  if (has_route != (vertex->route.len > 0)) return "a ROUTE has no encoding, or an encoding no ROUTE";
  if (vertex->is_local) return NULL;
  if (holt_map_get(&graph->by_boot, vertex->boot) != vertex) return "a vertex is not in the map";
  if (!has_route && (has_offers || !has_interest)) return "a vertex has outlived its LSAs";
  const char *fault = graph->has_routes ? check_way(vertex, HOLT_LSA_ROUTE) : NULL;
  return fault == NULL && graph->branches.every.links != NULL ? check_way(vertex, HOLT_LSA_INTEREST) : fault;
}

const char *holt_graph_check(const struct holt_graph *graph) {
  size_t keys = graph->own.inherited.count, neighbours = 0, cost[HOLT_LSA_KINDS] = {0};
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) {
    const char *fault = check_vertex(graph, vertex);
    if (fault != NULL) return fault;
    bool has_unindexed_key = holt_set_find(&vertex->keys, HOLT_KEY_REPAIRS) >= 0;
    if (!vertex->is_local) keys += vertex->keys.count - has_unindexed_key;
    for (int kind = 0; kind < HOLT_LSA_KINDS; kind++) cost[kind] += vertex->lsa[kind].cost;
  }
  for (int kind = 0; kind < HOLT_LSA_KINDS; kind++)
    if (cost[kind] != graph->kind[kind].cost || cost[kind] > HOLT_LSA_COST_MAX)
      return "the bound is miscounted";
  HOLT_EACH(struct holt_neighbour, neighbour, &graph->neighbours) {
    neighbours++;
    if (neighbour->audience != NULL && !holt__neighbour_is_known(graph, neighbour))
      return "a link whose interest is unknown does not get every event";
  }
  for (int due = 0; due < HOLT_DUES; due++)
    if (graph->due_ms[due] < graph->timer_ms) return "a deadline has no timer";
  if (graph->is_client && graph->by_boot.count > 0) return "a client keeps vertices";
  if (keys != graph->keys.count) return "the index of keys differs from the vertices";
  return neighbours == graph->neighbour_count ? NULL : "the neighbours are miscounted";
}
