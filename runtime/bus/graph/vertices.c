/* vertices.c - the vertices with their indexes, and what leaves the graph: deadlines and LSAs. */
#include "bus/graph/graph_impl.h"

enum { REVIEW_MS = 20 };

struct holt_vertex *holt__vertex_new(struct holt_graph *graph, uint64_t boot, bool is_local) {
  struct holt_vertex *vertex = holt_alloc(sizeof *vertex);
  vertex->boot = boot;
  vertex->is_local = is_local;
  for (int kind = 0; kind < HOLT_OFFER_KINDS; kind++) holt_list_init(&vertex->offers[kind]);
  holt_list_push(&graph->vertices, &vertex->node);
  void *replaced = is_local ? NULL : holt_map_set(&graph->by_boot, boot, vertex);
  HOLT_ASSERT(replaced == NULL);
  return vertex;
}

const struct holt_vertex *holt_graph_self(const struct holt_graph *graph) {
  return graph->self;
}

const struct holt_vertex *holt_graph_find(const struct holt_graph *graph, uint64_t boot) {
  return holt_map_get(&graph->by_boot, boot);
}

struct holt_vertex *holt__vertex_with(const struct holt_graph *graph, uint64_t boot,
                                      enum holt_lsa_kind kind) {
  struct holt_vertex *vertex = holt_map_get(&graph->by_boot, boot);
  return vertex != NULL && vertex->lsa[kind].version != 0 ? vertex : NULL;
}

/* --- Offers --------------------------------------------------------------------------------------- */

uint64_t holt_graph_id(const char *name) {
  return holt_hash_bytes(0, name, strlen(name));
}

static bool is_mark(struct holt_buf text) {
  size_t len = strlen(HOLT_MARK_PREFIX);
  return text.len > len && memcmp(text.data, HOLT_MARK_PREFIX, len) == 0;
}

struct holt_offer *holt__offer_add(struct holt_graph *graph, struct holt_vertex *vertex, struct holt_buf text,
                                   struct holt_offer offer) {
  struct holt_offer *added = memcpy(holt_alloc(sizeof offer), &offer, sizeof offer);
  added->vertex = vertex;
  added->member = holt_graph_id(vertex->name) + offer.is_pool;
  added->is_mark = is_mark(text);
  graph->mark_count += added->is_mark;
  holt_list_push(&vertex->offers[offer.kind], &added->node);
  holt_trie_add(&graph->offers[offer.kind], (const char *)text.data, text.len, &added->item);
  return added;
}

void holt__offer_remove(struct holt_graph *graph, struct holt_offer *offer) {
  graph->mark_count -= offer->is_mark;
  holt_trie_remove(&graph->offers[offer->kind], &offer->item);
  holt_list_remove(&offer->node);
  free(offer);
}

void holt__route_clear(struct holt_graph *graph, struct holt_vertex *vertex) {
  for (int kind = 0; kind < HOLT_OFFER_KINDS; kind++)
    HOLT_EACH(struct holt_offer, offer, &vertex->offers[kind]) holt__offer_remove(graph, offer);
  holt_writer_free(&vertex->route);
}

/* --- LSAs ----------------------------------------------------------------------------------------- */

uint64_t holt_graph_changes(const struct holt_graph *graph, enum holt_lsa_kind kind) {
  return graph->kind[kind].changes;
}

void holt__lsa_stamp(struct holt_graph *graph, struct holt_vertex *vertex, enum holt_lsa_kind kind,
                     uint64_t version, size_t cost) {
  struct holt_lsa *lsa = &vertex->lsa[kind];
  HOLT_ASSERT(version > lsa->version);
  lsa->change = ++graph->kind[kind].changes;
  if (lsa->version == 0 && !vertex->is_local) {
    lsa->first_change = lsa->change;
    lsa->first_ms = graph->now_ms;
  }
  graph->kind[kind].cost += cost - lsa->cost;
  HOLT_ASSERT(graph->kind[kind].cost <= HOLT_LSA_COST_MAX);
  lsa->cost = cost;
  lsa->version = version;
}

static void toggle_keys(struct holt_graph *graph, struct holt_vertex *vertex, const struct holt_set *keys) {
  for (size_t i = 0; !vertex->is_local && i < keys->count; i++)
    if (keys->items[i] != HOLT_KEY_REPAIRS) holt_key_index_toggle(&graph->keys, keys->items[i], vertex);
  graph->match.len = 0;
}

bool holt_graph_has_limit(const struct holt_vertex *vertex, enum holt_limits limit) {
  return holt_set_find(&vertex->keys, limit) >= 0;
}

bool holt__keys_widen(const struct holt_set *keys, const struct holt_set *known) {
  for (size_t i = 0; i < keys->count; i++)
    if (keys->items[i] > HOLT_LIMITS_CALLS && holt_set_find(known, keys->items[i]) < 0) return true;
  return false;
}

bool holt_graph_has_advert(const struct holt_vertex *vertex) {
  return vertex->lsa[HOLT_LSA_INTEREST].version != 0;
}

bool holt_graph_has_interest(const struct holt_vertex *vertex) {
  return holt__keys_widen(&vertex->keys, &(struct holt_set){0});
}

void holt__interest_apply(struct holt_graph *graph, struct holt_vertex *vertex,
                          const struct holt__update *delta, size_t cost) {
  struct holt_lsa *lsa = &vertex->lsa[HOLT_LSA_INTEREST];
  if (lsa->version == 0) vertex->id = delta->id;
  holt__lsa_stamp(graph, vertex, HOLT_LSA_INTEREST, delta->version, cost);
  if (holt__keys_widen(&delta->keys, &vertex->keys)) vertex->widened = lsa->change;
  holt_set_toggle(&lsa->links, &delta->links);
  holt_set_toggle(&vertex->keys, &delta->keys);
  toggle_keys(graph, vertex, &delta->keys);
}

static void clear(struct holt_graph *graph, struct holt_vertex *vertex, enum holt_lsa_kind kind) {
  if (kind == HOLT_LSA_ROUTE) {
    holt__route_clear(graph, vertex);
  } else {
    toggle_keys(graph, vertex, &vertex->keys);
    holt_set_free(&vertex->keys);
    vertex->widened = 0;
  }
  graph->kind[kind].cost -= vertex->lsa[kind].cost;
  holt_set_free(&vertex->lsa[kind].links);
  vertex->lsa[kind] = (struct holt_lsa){0};
}

void holt__vertex_free(struct holt_graph *graph, struct holt_vertex *vertex) {
  clear(graph, vertex, HOLT_LSA_ROUTE);
  clear(graph, vertex, HOLT_LSA_INTEREST);
  if (!vertex->is_local) holt_map_remove(&graph->by_boot, vertex->boot);
  holt_list_remove(&vertex->node);
  free(vertex);
}

void holt__lsa_forget(struct holt_graph *graph, struct holt_vertex *vertex, enum holt_lsa_kind kind) {
  HOLT_ASSERT(!vertex->is_local);
  HOLT_ASSERT(vertex->way[kind].hops == 0); /* so no way leads through it */
  clear(graph, vertex, kind);
  if (vertex->lsa[HOLT_LSA_ROUTE].version == 0 && vertex->lsa[HOLT_LSA_INTEREST].version == 0)
    holt__vertex_free(graph, vertex);
}

/* --- Deadlines ------------------------------------------------------------------------------------ */

void holt__due_set(struct holt_graph *graph, enum holt__due which, uint64_t due_ms) {
  graph->due_ms[which] = due_ms;
  for (int i = 0; i < HOLT_DUES; i++)
    if (graph->due_ms[i] < due_ms) due_ms = graph->due_ms[i];
  if (due_ms != graph->timer_ms) graph->ops->set_timer(graph->arg, graph->timer_ms = due_ms);
}

void holt__due_by(struct holt_graph *graph, enum holt__due which, uint64_t due_ms) {
  if (due_ms < graph->due_ms[which] && (graph->neighbour_count > 0 || which == HOLT_DUE_ROUTE))
    holt__due_set(graph, which, due_ms);
}

bool holt_graph_has_groups(const struct holt_graph *graph) {
  return graph->offers[HOLT_OFFER_MEMBERSHIP].root != NULL;
}

/* A withheld LSA may be needed again, and members of groups rank by the time at which they were lost. */
void holt__review_later(struct holt_graph *graph) {
  bool is_urgent = graph->has_withheld || holt_graph_has_groups(graph);
  holt__due_by(graph, HOLT_DUE_REVIEW, graph->now_ms + (is_urgent ? REVIEW_MS : HOLT_TIDY_MS));
}

/* --- Sending -------------------------------------------------------------------------------------- */

static enum holt_graph_message type_of(enum holt_lsa_kind kind) {
  return kind == HOLT_LSA_ROUTE ? HOLT_GRAPH_ROUTE : HOLT_GRAPH_GOSSIP;
}

void holt__flood(struct holt_graph *graph, enum holt_lsa_kind kind, const struct holt_neighbour *except,
                 struct holt_buf body) {
  struct holt_neighbour **to =
      holt_realloc(NULL, (graph->neighbour_count + 1) * sizeof(struct holt_neighbour *));
  size_t count = 0;
  HOLT_EACH(struct holt_neighbour, neighbour, &graph->neighbours) {
    bool is_ready = kind == HOLT_LSA_ROUTE || neighbour->state >= HOLT_SYNC_GREETED;
    if (neighbour != except && neighbour->is_up && is_ready) to[count++] = neighbour;
  }
  if (count > 0) graph->ops->send(graph->arg, type_of(kind), body, to, count);
  free(to);
}

void holt__lsa_send(struct holt_graph *graph, const struct holt_vertex *vertex, enum holt_lsa_kind kind,
                    struct holt_neighbour *to) {
  const struct holt_lsa *lsa = &vertex->lsa[kind];
  struct holt_writer advert = {0};
  if (lsa->version == 0 || (to != NULL && to->last.boot == vertex->boot)) return;
  if (kind == HOLT_LSA_INTEREST)
    holt__advert_write(&advert, &(struct holt__update){.boot = vertex->boot,
                                                       .version = lsa->version,
                                                       .id = vertex->id,
                                                       .links = lsa->links,
                                                       .keys = vertex->keys});
  const struct holt_writer *bytes = kind == HOLT_LSA_ROUTE ? &vertex->route : &advert;
  if (to != NULL)
    graph->ops->send(graph->arg, type_of(kind), holt_buf(bytes->data, bytes->len), &to, 1);
  else
    holt__flood(graph, kind, NULL, holt_buf(bytes->data, bytes->len));
  holt_writer_free(&advert);
}
