/* branches.c - which nodes are behind which links, and what these nodes want.
 *
 * The search gives each vertex one first link. Links whose vertices touch each other are then joined into a
 * branch (union-find), so a loop keeps both its ways. A branch wants every event if the interest of one of
 * its nodes is unknown, or if it has more nodes than an audience holds. */
#include "bus/graph/graph_impl.h"

enum { MANY_LINKS = 32 };

struct holt_audience *holt_audience_new(struct holt_set ids) {
  struct holt_audience *audience = holt_alloc(sizeof *audience);
  *audience = (struct holt_audience){.refs = 1, .ids = ids};
  return audience;
}

struct holt_audience *holt_audience_retain(struct holt_audience *audience) {
  if (audience != NULL) audience->refs++;
  return audience;
}

void holt_audience_release(struct holt_audience *audience) {
  if (audience == NULL || --audience->refs > 0) return;
  holt_set_free(&audience->ids);
  free(audience);
}

bool holt_audience_is_equal(const struct holt_audience *a, const struct holt_audience *b) {
  return a == b || (a != NULL && b != NULL && holt_set_is_equal(&a->ids, &b->ids));
}

/* --- Neighbours ----------------------------------------------------------------------------------- */

/* The neighbour's vertex, if this node is its only neighbour. */
static const struct holt_vertex *dead_end(const struct holt_graph *graph,
                                          const struct holt_neighbour *neighbour) {
  const struct holt_vertex *vertex = holt_map_get(&graph->by_boot, neighbour->last.boot);
  if (vertex == NULL) return NULL;
  const struct holt_set *links = &vertex->lsa[HOLT_LSA_INTEREST].links;
  for (size_t i = 0; i < links->count; i++)
    if (!holt__leads_back(graph, vertex, links->items[i])) return NULL;
  return links->count > 0 ? vertex : NULL;
}

bool holt__neighbour_is_known(const struct holt_graph *graph, const struct holt_neighbour *neighbour) {
  if (graph->is_client || neighbour->state != HOLT_SYNC_SYNCED) return false;
  if (neighbour->last.frame_max < HOLT_GRAPH_FRAME_MIN) return false;
  if (neighbour->last.emits_all) return true;
  return neighbour->is_bypassed || dead_end(graph, neighbour) != NULL; /* it speaks only for itself */
}

bool holt_graph_is_idle(const struct holt_graph *graph, const struct holt_neighbour *neighbour) {
  if (graph->neighbour_count <= MANY_LINKS || neighbour->is_up || neighbour->former != 0) return false;
  const struct holt_vertex *vertex = dead_end(graph, neighbour);
  return vertex != NULL && vertex->widened == 0;
}

/* --- Computing ------------------------------------------------------------------------------------ */

static struct holt_neighbour *root_of(struct holt_neighbour *link) {
  while (link->root != link) link = link->root = link->root->root;
  return link;
}

static void want_everything(struct holt_neighbour *root) {
  holt_audience_release(root->audience);
  root->audience = NULL;
}

/* The node of this boot is behind `link`. */
static void join(struct holt_graph *graph, struct holt_neighbour *link, uint64_t boot) {
  if (boot == graph->self->boot) return;
  const struct holt_vertex *vertex = holt__vertex_with(graph, boot, HOLT_LSA_INTEREST);
  struct holt_neighbour *root = root_of(link);
  struct holt_neighbour *other = vertex != NULL ? root_of(vertex->way[HOLT_VIEW_BRANCHES].first) : NULL;
  if (other == root) return;
  if (other == NULL || other->audience == NULL) want_everything(root);
  if (other == NULL) return;
  want_everything(other); /* only a root has an audience so far */
  other->root = root;
}

static void join_all(struct holt_graph *graph, const struct holt_reach *reach) {
  HOLT_EACH(struct holt_neighbour, link, &graph->neighbours) {
    join(graph, link, link->last.boot);
    if (link->former != 0) join(graph, link, link->former);
  }
  for (size_t i = 0; i < reach->count; i++) {
    const struct holt_set *links = &reach->all[i]->lsa[HOLT_LSA_INTEREST].links;
    for (size_t k = 0; k < links->count; k++)
      if (!holt__leads_back(graph, reach->all[i], links->items[k]))
        join(graph, reach->all[i]->way[HOLT_VIEW_BRANCHES].first, links->items[k]);
  }
  for (size_t i = 0; i < reach->count; i++) {
    struct holt_neighbour *root = root_of(reach->all[i]->way[HOLT_VIEW_BRANCHES].first);
    if (root->audience != NULL && root->audience->ids.count == HOLT_AUDIENCE_MAX) want_everything(root);
    if (root->audience != NULL) holt_set_append(&root->audience->ids, reach->all[i]->id);
  }
}

static void compute(struct holt_graph *graph) {
  struct holt_targets *every = &graph->branches.every;
  every->links = holt_alloc(2 * (graph->neighbour_count + 1) * sizeof(struct holt_neighbour *));
  graph->match.chosen.links = every->links + graph->neighbour_count + 1;
  HOLT_EACH(struct holt_neighbour, link, &graph->neighbours) {
    every->links[link->index = every->count++] = link->root = link;
    link->next_in_branch = NULL;
    if (holt__neighbour_is_known(graph, link) && !graph->kind[HOLT_LSA_INTEREST].is_full)
      link->audience = holt_audience_new((struct holt_set){0});
  }
  struct holt_reach reach = holt__search(graph, HOLT_VIEW_BRANCHES);
  join_all(graph, &reach);
  HOLT_EACH(struct holt_neighbour, link, &graph->neighbours) {
    struct holt_neighbour *root = link->root = root_of(link);
    if (root->audience == NULL) {
      graph->match.chosen.links[graph->match.always++] = link;
    } else if (link == root) {
      holt_set_sort(&root->audience->ids);
    } else {
      link->audience = holt_audience_retain(root->audience);
      link->next_in_branch = root->next_in_branch;
      root->next_in_branch = link;
    }
  }
  graph->branches.suits_tree = graph->match.always == 0 &&
                               (every->count + reach.link_ends) / 2 > reach.count &&
                               !HOLT_HAS_BUG(HOLT_BUS_BUG_TREE_NEVER);
  free(reach.all);
}

const struct holt_branches *holt_graph_branches(struct holt_graph *graph) {
  if (graph->branches.every.links == NULL) compute(graph);
  return &graph->branches;
}

void holt__branches_reset(struct holt_graph *graph) {
  if (graph->branches.every.links == NULL) return;
  graph->ops->on_reshape(graph->arg);
  HOLT_EACH(struct holt_neighbour, link, &graph->neighbours) {
    want_everything(link);
    holt_audience_release(link->covering);
    link->covering = NULL;
  }
  free(graph->branches.every.links);
  graph->branches = (struct holt_branches){0};
  graph->match.always = graph->match.len = 0;
}

/* --- Asking --------------------------------------------------------------------------------------- */

void holt_graph_listeners(const struct holt_graph *graph, struct holt_buf subject,
                          void (*each)(void *arg, void *vertex), void *arg) {
  holt_key_index_match(&graph->keys, subject, each, arg);
}

static void choose(void *arg, void *vertex) {
  struct holt_graph *graph = arg;
  const struct holt_neighbour *first = ((struct holt_vertex *)vertex)->way[HOLT_VIEW_BRANCHES].first;
  if (first == NULL || first->audience == NULL || first->root->match == graph->match.number) return;
  first->root->match = graph->match.number;
  for (struct holt_neighbour *link = first->root; link != NULL; link = link->next_in_branch)
    if (!HOLT_HAS_BUG(HOLT_BUS_BUG_FORGET_ABSENT) || link->is_up)
      graph->match.chosen.links[graph->match.chosen.count++] = link;
}

const struct holt_targets *holt_graph_match(struct holt_graph *graph, struct holt_buf subject) {
  const struct holt_targets *every = &graph->branches.every;
  if (every->links == NULL) compute(graph);
  if (graph->match.always == every->count || HOLT_HAS_BUG(HOLT_BUS_BUG_SEND_EVERYWHERE)) return every;
  if (graph->match.len != subject.len || memcmp(graph->match.subject, subject.data, subject.len) != 0) {
    HOLT_ASSERT(subject.len <= HOLT_SUBJECT_MAX);
    memcpy(graph->match.subject, subject.data, graph->match.len = subject.len);
    graph->match.chosen.count = graph->match.always;
    graph->match.number++;
    holt_key_index_match(&graph->keys, subject, choose, graph);
  }
  return graph->match.chosen.count == every->count ? every : &graph->match.chosen;
}

struct holt_interest holt_graph_interest_behind(struct holt_graph *graph,
                                                const struct holt_neighbour *neighbour) {
  holt_graph_branches(graph);
  struct holt_interest interest = {.is_unknown = neighbour->audience == NULL};
  if (interest.is_unknown) return interest;
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) {
    const struct holt_neighbour *first = vertex->way[HOLT_VIEW_BRANCHES].first;
    if (first == NULL || first->root != neighbour->root) continue;
    for (size_t i = 0; i < vertex->keys.count; i++)
      if (vertex->keys.items[i] > HOLT_LIMITS_CALLS) holt_set_append(&interest.keys, vertex->keys.items[i]);
  }
  holt_set_sort(&interest.keys);
  return interest;
}

bool holt_graph_covers(const struct holt_graph *graph, const struct holt_interest *interest,
                       struct holt_buf subject) {
  return interest->is_unknown || holt_key_index_covers(&graph->keys, &interest->keys, subject);
}

static bool is_on_side(const struct holt_graph *graph, const struct holt_vertex *vertex,
                       const struct holt_neighbour *neighbour, enum holt_side side) {
  const struct holt_neighbour *first = vertex->way[HOLT_VIEW_BRANCHES].first;
  if (vertex == graph->self) return side == HOLT_SIDE_HERE;
  if (first == NULL) return false;
  return first->root == neighbour->root ? side == HOLT_SIDE_BEHIND : side == HOLT_SIDE_HERE;
}

struct holt_audience *holt_graph_uninterested(struct holt_graph *graph,
                                              const struct holt_neighbour *neighbour, enum holt_side side,
                                              struct holt_buf subject) {
  struct holt_set ids = {0};
  holt_graph_branches(graph);
  if (side == HOLT_SIDE_BEHIND && !holt__neighbour_is_known(graph, neighbour)) return NULL;
  if (graph->kind[HOLT_LSA_INTEREST].is_full) return NULL;
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) {
    if (!is_on_side(graph, vertex, neighbour, side)) continue;
    if (ids.count == HOLT_AUDIENCE_MAX || holt_key_index_covers(&graph->keys, &vertex->keys, subject)) {
      holt_set_free(&ids);
      return NULL;
    }
    holt_set_append(&ids, vertex->id);
  }
  holt_set_sort(&ids);
  return ids.count > 0 ? holt_audience_new(ids) : NULL;
}

static bool was_neighbour(const struct holt_graph *graph, const struct holt_vertex *vertex) {
  for (size_t i = 0; i < graph->formers.boots.count; i++)
    if (holt__lsa_lists(vertex, HOLT_LSA_INTEREST, graph->formers.boots.items[i])) return true;
  return false;
}

bool holt_graph_is_missing(struct holt_graph *graph, uint32_t id) {
  bool is_remembered = false;
  bool is_in_branch = false;
  holt_graph_branches(graph);
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) {
    if (vertex->id != id) continue;
    if (vertex->is_local) return false;
    if (was_neighbour(graph, vertex)) return true;
    if (vertex->way[HOLT_VIEW_BRANCHES].hops > 0) is_in_branch = true;
    if (vertex->is_remembered) is_remembered = true;
  }
  return is_remembered && !is_in_branch;
}

bool holt_graph_is_within(struct holt_graph *graph, struct holt_neighbour *from,
                          struct holt_audience *audience) {
  HOLT_ASSERT(audience != NULL);
  holt_graph_branches(graph);
  if (holt_audience_is_equal(from->covering, audience)) return true;
  HOLT_EACH(struct holt_neighbour, link, &graph->neighbours) {
    if (link == from) continue;
    if (link->audience == NULL || !holt_set_is_subset(&link->audience->ids, &audience->ids)) return false;
  }
  holt_audience_release(from->covering);
  from->covering = holt_audience_retain(audience);
  return true;
}

enum holt_restart holt_graph_compare_boots(const struct holt_graph *graph, const struct holt_vertex *vertex) {
  enum holt_restart restart = HOLT_RESTART_UNKNOWN;
  HOLT_EACH(struct holt_vertex, other, &graph->vertices) {
    if (other == vertex || other->is_local || other->id != vertex->id) continue;
    if (other->lsa[HOLT_LSA_INTEREST].version == 0) continue;
    if (holt__keys_widen(&vertex->keys, &other->keys)) return HOLT_RESTART_WIDER;
    restart = HOLT_RESTART_SAME;
  }
  return restart;
}

struct holt_set holt_graph_widened_since(const struct holt_graph *graph, uint64_t change) {
  struct holt_set ids = {0};
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) {
    if (vertex->widened <= change) continue;
    bool was_known = vertex->lsa[HOLT_LSA_INTEREST].first_change <= change;
    if (was_known || holt_graph_compare_boots(graph, vertex) == HOLT_RESTART_WIDER)
      holt_set_append(&ids, vertex->id);
  }
  holt_set_sort(&ids);
  return ids;
}
