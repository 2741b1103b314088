/* paths.c - one breadth-first search from this node, and the questions of calls.
 *
 * The view decides which links count, and what a node with limited rights may relay:
 * - routes: such a node is on the way only to nodes that no other way reaches;
 * - a tree: it relays nothing. A way that is wrong costs only time: the relay that cannot follow it says so;
 * - branches: every link counts, and so does the former boot of a neighbour, but not that of this node. */
#include "bus/graph/graph_impl.h"
#include "net/wire/direct.h"

static bool relays_all(const struct holt_neighbour *neighbour, enum holt_limits limit) {
  if (limit == HOLT_LIMITS_CALLS) return neighbour->last.relays_all;
  return neighbour->last.emits_all && neighbour->last.hears_all;
}

bool holt_graph_joins_trees(const struct holt_neighbour *neighbour) {
  return neighbour->is_up && neighbour->state == HOLT_SYNC_SYNCED;
}

bool holt_graph_carries_trees(const struct holt_neighbour *neighbour) {
  return holt_graph_joins_trees(neighbour) && relays_all(neighbour, HOLT_LIMITS_EVENTS);
}

struct search {
  struct holt_graph *graph;
  enum holt_graph_view view;
  enum holt_lsa_kind kind; /* whose links it follows */
  struct holt_reach reach;
  struct holt_set formers; /* the former boots of this node at which it has stopped */
};

static enum holt_lsa_kind kind_of(enum holt_graph_view view) {
  return view == HOLT_VIEW_BRANCHES || view == HOLT_VIEW_TREE ? HOLT_LSA_INTEREST : HOLT_LSA_ROUTE;
}

static bool is_linked(enum holt_graph_view view, const struct holt_vertex *from,
                      const struct holt_vertex *to) {
  if (kind_of(view) == HOLT_LSA_ROUTE) return holt__lsa_lists(to, HOLT_LSA_ROUTE, from->boot);
  return view == HOLT_VIEW_BRANCHES || from->lsa[HOLT_LSA_ROUTE].version == 0 ||
         holt__lsa_lists(from, HOLT_LSA_ROUTE, to->boot);
}

static void visit(struct search *search, uint64_t boot, struct holt_way way) {
  struct holt_vertex *vertex = holt__vertex_with(search->graph, boot, search->kind);
  if (vertex == NULL || vertex->way[search->view].hops > 0) return;
  if (way.before != NULL && !is_linked(search->view, way.before, vertex)) return;
  if (search->view == HOLT_VIEW_BRANCHES && way.before != NULL &&
      holt__leads_back(search->graph, way.before, boot)) {
    holt_set_append(&search->formers, boot);
    return;
  }
  vertex->way[search->view] = way;
  search->reach.all[search->reach.count++] = vertex;
  search->reach.link_ends += vertex->lsa[search->kind].links.count;
}

/* Returns whether it has left out a node that may not relay everything. */
static bool expand(struct search *search, bool takes_limited) {
  enum holt_limits limit = search->view == HOLT_VIEW_ROUTES ? HOLT_LIMITS_CALLS : HOLT_LIMITS_EVENTS;
  bool has_limited = false;
  for (size_t head = 0; head < search->reach.count; head++) {
    const struct holt_vertex *at = search->reach.all[head];
    const struct holt_way *way = &at->way[search->view];
    const struct holt_set *links = &at->lsa[search->kind].links;
    if (way->first == NULL) continue;
    if (search->view == HOLT_VIEW_TREE && way->hops == HOLT_TREE_HOPS_MAX) continue;
    if (!takes_limited && (!relays_all(way->first, limit) || holt_graph_has_limit(at, limit))) {
      has_limited = true;
      continue;
    }
    for (size_t i = 0; i < links->count; i++)
      visit(search, links->items[i], (struct holt_way){way->hops + 1, way->first, at});
  }
  return has_limited;
}

static struct search begin_search(struct holt_graph *graph, enum holt_graph_view view) {
  struct search search = {.graph = graph, .view = view, .kind = kind_of(view)};
  search.reach.all = holt_alloc((graph->by_boot.count + 1) * sizeof(struct holt_vertex *));
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) vertex->way[view] = (struct holt_way){0};
  return search;
}

struct holt_reach holt__search(struct holt_graph *graph, enum holt_graph_view view) {
  struct search search = begin_search(graph, view);
  HOLT_EACH(struct holt_neighbour, neighbour, &graph->neighbours) {
    bool is_barred = view == HOLT_VIEW_TREE && !holt_graph_joins_trees(neighbour);
    struct holt_way way = {.hops = 1, .first = is_barred ? NULL : neighbour};
    if (neighbour->is_up || view == HOLT_VIEW_BRANCHES) visit(&search, neighbour->last.boot, way);
    if (view == HOLT_VIEW_BRANCHES) visit(&search, neighbour->former, way);
  }
  bool has_limited = expand(&search, view == HOLT_VIEW_BRANCHES);
  if (view == HOLT_VIEW_TREE || view == HOLT_VIEW_UNLIMITED) return search.reach;
  if (has_limited) expand(&search, true);
  if (view == HOLT_VIEW_BRANCHES) holt__formers_remember(graph, search.formers);
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) {
    struct holt_lsa *lsa = &vertex->lsa[search.kind];
    if (!holt__lsa_is_lost(vertex, search.kind))
      lsa->lost_ms = 0;
    else if (lsa->lost_ms == 0)
      lsa->lost_ms = graph->now_ms > 0 ? graph->now_ms : 1;
  }
  return search.reach;
}

struct holt_reach holt_graph_span(struct holt_graph *graph) {
  HOLT_ASSERT(graph->branches.every.links != NULL); /* else on_reshape would not tell when the ways end */
  return holt__search(graph, HOLT_VIEW_TREE);
}

/* --- Routes --------------------------------------------------------------------------------------- */

void holt__routes_refresh(struct holt_graph *graph) {
  if (graph->has_routes) return;
  graph->has_routes = true;
  free(holt__search(graph, HOLT_VIEW_ROUTES).all);
}

void holt__routes_outdate(struct holt_graph *graph) {
  graph->has_routes = false;
  graph->kind[HOLT_LSA_ROUTE].changes++;
  holt__review_later(graph);
  graph->ops->on_routes(graph->arg);
}

const struct holt_vertex *holt_graph_route(struct holt_graph *graph, uint64_t boot) {
  holt__routes_refresh(graph);
  const struct holt_vertex *vertex = holt_map_get(&graph->by_boot, boot);
  return vertex != NULL && vertex->way[HOLT_VIEW_ROUTES].hops > 0 ? vertex : NULL;
}

struct holt_way holt_graph_way(struct holt_graph *graph, const struct holt_vertex *to,
                               enum holt_offer_kind kind, struct holt_buf subject) {
  enum holt_limits limit = kind == HOLT_OFFER_SERVICE ? HOLT_LIMITS_CALLS : HOLT_LIMITS_EVENTS;
  struct holt_way usual = to->way[HOLT_VIEW_ROUTES];
  if (usual.hops <= 1 || relays_all(usual.first, limit)) return usual;
  if (graph->ops->may_relay(graph->arg, usual.first, kind, subject)) return usual;
  struct search search = begin_search(graph, HOLT_VIEW_DETOUR);
  HOLT_EACH(struct holt_neighbour, neighbour, &graph->neighbours) {
    if (!neighbour->is_up) continue;
    /* A neighbour without limits does not know the rules that apply here, and might send a call back. */
    bool may_loop = kind == HOLT_OFFER_SERVICE && neighbour->last.relays_all;
    bool is_open = !may_loop && graph->ops->may_relay(graph->arg, neighbour, kind, subject);
    visit(&search, neighbour->last.boot, (struct holt_way){.hops = 1, .first = is_open ? neighbour : NULL});
  }
  expand(&search, true);
  free(search.reach.all);
  return to->way[HOLT_VIEW_DETOUR].first != NULL ? to->way[HOLT_VIEW_DETOUR] : usual;
}

const struct holt_vertex *holt_graph_next(struct holt_graph *graph, const struct holt_vertex *vertex) {
  holt__routes_refresh(graph);
  for (struct holt_list *at = vertex != NULL ? vertex->node.next : graph->vertices.next;
       at != &graph->vertices; at = at->next) {
    vertex = HOLT_CONTAINER(at, struct holt_vertex, node);
    if (!vertex->is_local && vertex->lsa[HOLT_LSA_ROUTE].version != 0) return vertex;
  }
  return NULL;
}

bool holt_graph_is_own_annex(const struct holt_graph *graph, uint64_t boot) {
  return holt__is_annex_of(graph->self->boot, boot);
}

uint64_t holt_graph_lost_ms(struct holt_graph *graph, uint64_t boot) {
  holt__routes_refresh(graph);
  const struct holt_vertex *vertex = holt__vertex_with(graph, boot, HOLT_LSA_ROUTE);
  if (vertex != NULL && holt_graph_is_annex(vertex)) /* its member may close, and still answer */
    vertex = holt__vertex_with(graph, vertex->lsa[HOLT_LSA_ROUTE].links.items[0], HOLT_LSA_ROUTE);
  return vertex != NULL ? vertex->lsa[HOLT_LSA_ROUTE].lost_ms : 1;
}

/* --- Services ------------------------------------------------------------------------------------- */

static struct holt_trie_item *first_service(struct holt_graph *graph, struct holt_buf subject) {
  holt__routes_refresh(graph);
  return holt_trie_exact(&graph->offers[HOLT_OFFER_SERVICE], (const char *)subject.data, subject.len);
}

static const struct holt_vertex *server_of(const struct holt_trie_item *item) {
  return HOLT_CONTAINER(item, struct holt_offer, item)->vertex;
}

/* The hops to a server that a call may try; else 0. */
static unsigned hops_to(struct holt_graph *graph, const struct holt_vertex *server, struct holt_buf subject,
                        const uint64_t *tried, size_t tried_count) {
  const struct holt_way *way = &server->way[HOLT_VIEW_ROUTES];
  for (size_t i = 0; i < tried_count; i++)
    if (tried[i] == server->boot) return 0;
  if (way->hops == 0 || way->first->last.relays_all) return way->hops;
  struct holt_way best = holt_graph_way(graph, server, HOLT_OFFER_SERVICE, subject);
  return graph->ops->may(graph->arg, best.first, HOLT_OFFER_SERVICE, subject, false) ? best.hops : 0;
}

/* What decides between equally near servers. The best comes first. */
enum tie { TIE_HEALTHY, TIE_UNFIT, TIE_SILENT, TIES };

/* The hops times TIES, plus the server's enum tie. 0: as for hops_to. */
static unsigned cost_of(struct holt_graph *graph, const struct holt_trie_item *item, struct holt_buf subject,
                        const uint64_t *tried, size_t tried_count) {
  unsigned hops = hops_to(graph, server_of(item), subject, tried, tried_count);
  if (hops == 0) return 0;
  const struct holt_offer *service = HOLT_CONTAINER(item, struct holt_offer, item);
  const struct holt_vertex *host = service->vertex;
  bool is_silent = holt__is_silent(graph, service);
  if (is_silent) hops += (unsigned)graph->by_boot.count; /* No route is longer. */
  if (is_silent || holt__is_suspect(graph, host)) return TIES * hops + TIE_SILENT;
  const struct holt_vertex *before = host->way[HOLT_VIEW_ROUTES].before;
  if (before != NULL && holt_graph_is_annex(host)) host = before; /* Clients write through their member. */
  return TIES * hops + (host->is_unfit ? TIE_UNFIT : TIE_HEALTHY);
}

struct holt_nearest holt_graph_nearest(struct holt_graph *graph, struct holt_buf subject,
                                       const uint64_t *tried, size_t tried_count, uint64_t turn) {
  struct holt_nearest none = {0};
  uint64_t boot = holt_direct_boot(subject);
  if (boot != 0) {
    const struct holt_vertex *named = holt_graph_route(graph, boot);
    if (named == NULL || hops_to(graph, named, subject, tried, tried_count) == 0) return none;
    return (struct holt_nearest){named, named->way[HOLT_VIEW_ROUTES].first->is_silent, named->is_unfit};
  }
  struct holt_trie_item *first = first_service(graph, subject);
  unsigned least = UINT32_MAX;
  uint64_t count = 0;
  for (struct holt_trie_item *item = first; item != NULL; item = holt_trie_next(item)) {
    unsigned cost = cost_of(graph, item, subject, tried, tried_count);
    if (cost == 0 || cost > least) continue;
    count = cost < least ? 1 : count + 1;
    least = cost;
  }
  if (count == 0) return none;
  turn %= count;
  for (struct holt_trie_item *item = first; item != NULL; item = holt_trie_next(item))
    if (cost_of(graph, item, subject, tried, tried_count) == least && turn-- == 0)
      return (struct holt_nearest){server_of(item), least % TIES == TIE_SILENT, least % TIES == TIE_UNFIT};
  return none;
}

uint64_t holt_graph_annex_lost_ms(struct holt_graph *graph, struct holt_buf subject) {
  uint64_t last_ms = 0;
  for (struct holt_trie_item *item = first_service(graph, subject); item != NULL;
       item = holt_trie_next(item)) {
    uint64_t lost_ms = server_of(item)->lsa[HOLT_LSA_ROUTE].lost_ms;
    if (lost_ms > last_ms && holt_graph_is_annex(server_of(item))) last_ms = lost_ms;
  }
  return last_ms;
}

bool holt_graph_bars_annex(struct holt_graph *graph, struct holt_buf subject) {
  for (struct holt_trie_item *item = first_service(graph, subject); item != NULL;
       item = holt_trie_next(item)) {
    const struct holt_way *way = &server_of(item)->way[HOLT_VIEW_ROUTES];
    if (way->hops != 2 || !holt_graph_is_annex(server_of(item))) continue;
    if (!graph->ops->may(graph->arg, way->first, HOLT_OFFER_SERVICE, subject, false)) return true;
  }
  return false;
}

void holt_graph_services(const struct holt_graph *graph, void (*each)(void *arg, const char *subject),
                         void *arg) {
  char room[257] = {0}; /* a pattern ends at room[256] */
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) {
    if (vertex == graph->self) continue;
    HOLT_EACH(struct holt_offer, service, &vertex->offers[HOLT_OFFER_SERVICE])
      if (!service->is_mark) each(arg, (const char *)holt_trie_pattern(&service->item, room).data);
  }
}
