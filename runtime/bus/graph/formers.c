/* formers.c - the former boots of this node, and the nodes that were linked with them.
 *
 * - For some seconds after a restart, a neighbour lists the former boot of this node beside the present one.
 *   A neighbour that leaves meanwhile lists it for good. Such a link leads back here, and to no other node.
 * - The interest behind such a link is still *remembered*, because other nodes follow the link.
 * - While this node awaits its former neighbours, it lists its former boots as links. So origins go on
 *   sending what the missing nodes listen to.
 * - In a crash loop each boot would list all earlier ones. Beyond FORMERS_MAX it wants every event instead.
 */
#include "bus/graph/graph_impl.h"

enum { FORMERS_MAX = 8 };

static bool has(const struct holt_set *set, uint64_t item) {
  return holt_set_find(set, item) >= 0;
}

bool holt__formers_add(struct holt_graph *graph, uint64_t boot) {
  struct holt_set *boots = &graph->formers.boots;
  if (!graph->formers.is_awaiting || boot == graph->self->boot || boot == HOLT_ANY_NODE) return false;
  if (boots->count > FORMERS_MAX || has(boots, boot)) return false;
  holt_set_append(boots, boot);
  holt_set_sort(boots);
  return true;
}

struct holt_set holt__formers_listed(const struct holt_graph *graph) {
  const struct holt_set *boots = &graph->formers.boots;
  struct holt_set links = {0};
  if (!graph->formers.is_awaiting) return links;
  if (boots->count > FORMERS_MAX)
    holt_set_append(&links, HOLT_ANY_NODE);
  else
    holt_set_toggle(&links, boots);
  return links;
}

/* A node has one link for each name. So if it lists this boot, another boot of this name is a former one. */
bool holt__leads_back(const struct holt_graph *graph, const struct holt_vertex *from, uint64_t boot) {
  if (boot == graph->self->boot) return true;
  const struct holt_vertex *to = holt__vertex_with(graph, boot, HOLT_LSA_INTEREST);
  bool is_namesake = to != NULL ? to->id == graph->self->id : has(&graph->formers.boots, boot);
  return is_namesake && holt__lsa_lists(from, HOLT_LSA_INTEREST, graph->self->boot);
}

static void append_all(struct holt_set *queue, const struct holt_set *boots) {
  for (size_t i = 0; i < boots->count; i++) holt_set_append(queue, boots->items[i]);
}

void holt__formers_remember(struct holt_graph *graph, struct holt_set queue) {
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) vertex->is_remembered = false;
  if (graph->formers.is_awaiting) append_all(&queue, &graph->formers.boots);
  for (size_t at = 0; at < queue.count; at++) {
    struct holt_vertex *vertex = holt__vertex_with(graph, queue.items[at], HOLT_LSA_INTEREST);
    if (vertex == NULL || vertex->is_remembered || vertex->way[HOLT_VIEW_BRANCHES].hops > 0) continue;
    vertex->is_remembered = true;
    append_all(&queue, &vertex->lsa[HOLT_LSA_INTEREST].links);
  }
  holt_set_free(&queue);
}

static bool are_links_among(const struct holt_graph *graph, uint64_t former, const struct holt_set *ids) {
  const struct holt_vertex *vertex = holt__vertex_with(graph, former, HOLT_LSA_INTEREST);
  if (vertex == NULL) return false;
  const struct holt_set *links = &vertex->lsa[HOLT_LSA_INTEREST].links;
  for (size_t i = 0; i < links->count; i++) {
    const struct holt_vertex *other = holt__vertex_with(graph, links->items[i], HOLT_LSA_INTEREST);
    if (other == NULL) return false;
    if (other->id != graph->self->id && !has(ids, other->id)) return false;
  }
  return true;
}

bool holt_graph_are_neighbours_back(const struct holt_graph *graph, const struct holt_set *ids) {
  const struct holt_set *boots = &graph->formers.boots;
  if (boots->count == 0 || boots->count > FORMERS_MAX) return false;
  for (size_t i = 0; i < boots->count; i++)
    if (!are_links_among(graph, boots->items[i], ids)) return false;
  return true;
}
