/* announce.c - the LSAs of this node.
 *
 * Interest:
 * - A new key is sent at once, as a delta. So is a neighbour that wants everything, and its end.
 * - The key of an ended subscription stays for one or two sweeps: scripts often subscribe again.
 * - Beyond KEYS_MAX keys, all patterns are widened to fewer words until they fit.
 * - A node that wants all events without a subscription announces "*" and "*.>". Together they match what ">"
 *   does, and its next boot can tell them from a subscription.
 *
 * Routes:
 * - A change is sent soon: BURST ROUTEs at once, then SPACING_MS apart (MinLSInterval of OSPF).
 * - The services of clients lie in annexes: vertices whose only neighbour is this node, like the pseudonodes
 *   of IS-IS (RFC 5311). So the usual search finds the way, and a change sends one small ROUTE.
 * - An unfit node lists a link to an annex that does not exist. No way leads over that link. The mark is no
 *   service, because the node's rules may let it serve nothing. */
#include "bus/graph/graph_impl.h"

enum {
  KEYS_MAX = HOLT_KEYS_MAX / 2, /* the other half lets sweeps be rare */
  SWEEP_MS = 2000,
  SPACING_MS = 100,
  BURST = 2,
  ANNEX_BYTES_MAX = 4096,
  ANNEX_HEAD = 8 + 8 + 1 + HOLT_NAME_MAX + 2 + 2 + 8, /* at most, before the subjects */
};

static const char ANNEX_SUFFIX[] = "/clients";

/* --- Interest ------------------------------------------------------------------------------------- */

static void note_news(struct holt_graph *graph) {
  graph->own.has_news = !graph->is_client;
  graph->ops->on_news(graph->arg);
}

void holt__reshape(struct holt_graph *graph) {
  holt__branches_reset(graph);
  holt__review_later(graph);
  if (graph->own.ended > 0) holt__due_by(graph, HOLT_DUE_SWEEP, graph->now_ms + SWEEP_MS);
  graph->own.has_new_links = true;
  note_news(graph);
}

static void add_key(struct holt_set *keys, uint64_t key) {
  if (holt_set_find(keys, key) < 0) holt_set_toggle(keys, &(struct holt_set){&key, 1, 1});
}

static struct holt_set link_changes(const struct holt_graph *graph) {
  struct holt_set links = holt__formers_listed(graph);
  bool has_any = graph->kind[HOLT_LSA_INTEREST].is_full;
  HOLT_EACH(struct holt_neighbour, neighbour, &graph->neighbours) {
    bool is_known = holt__neighbour_is_known(graph, neighbour);
    if (HOLT_HAS_BUG(HOLT_BUS_BUG_IGNORE_SMALL_FRAMES) && neighbour->last.frame_max < HOLT_GRAPH_FRAME_MIN)
      continue;
    if (is_known && holt_graph_is_idle(graph, neighbour)) continue;
    if (is_known && links.count + 2 < HOLT_WIRE_NEIGHBOURS_MAX) {
      holt_set_append(&links, neighbour->last.boot);
      if (neighbour->former != 0) holt_set_append(&links, neighbour->former);
    } else if (graph->ops->is_expected(graph->arg, neighbour)) {
      has_any = true;
    }
  }
  if (has_any) holt_set_append(&links, HOLT_ANY_NODE);
  holt_set_sort(&links);
  holt_set_toggle(&links, &graph->self->lsa[HOLT_LSA_INTEREST].links);
  return links;
}

/* Links that go can wait, and so can all links while one neighbour wants everything. */
static bool is_urgent(const struct holt_lsa *own, const struct holt__update *delta) {
  if (own->version == 0 || delta->keys.count > 0 || holt_set_find(&delta->links, HOLT_ANY_NODE) >= 0)
    return true;
  return holt_set_find(&own->links, HOLT_ANY_NODE) < 0 && !holt_set_is_subset(&delta->links, &own->links);
}

void holt__announce_interest(struct holt_graph *graph, bool may_wait) {
  struct holt_vertex *self = graph->self;
  const struct holt_lsa *own = &self->lsa[HOLT_LSA_INTEREST];
  struct holt__update delta = {
      .boot = self->boot, .version = own->version + 1, .id = self->id, .is_delta = true};
  HOLT_ASSERT(!graph->is_client);
  delta.keys = graph->own.toggled;
  graph->own.toggled = (struct holt_set){0};
  if (graph->own.has_new_links || !may_wait) delta.links = link_changes(graph);
  graph->own.has_news = graph->own.has_new_links = false;
  if (is_urgent(own, &delta) || (delta.links.count > 0 && !may_wait)) {
    struct holt_writer body = {0};
    holt__interest_apply(graph, self, &delta, 0);
    holt__advert_write(&body, &delta);
    holt__flood(graph, HOLT_LSA_INTEREST, NULL, holt_buf(body.data, body.len));
    holt_writer_free(&body);
  } else if (delta.links.count > 0) {
    holt__due_by(graph, HOLT_DUE_LINKS, graph->now_ms + SWEEP_MS);
  }
  holt_set_free(&delta.keys);
  holt_set_free(&delta.links);
}

void holt_graph_announce(struct holt_graph *graph) {
  if (graph->own.has_news) holt__announce_interest(graph, true);
}

bool holt_graph_lags(const struct holt_graph *graph, const struct holt_graph *other) {
  const struct holt_vertex *known = holt__vertex_with(graph, other->self->boot, HOLT_LSA_INTEREST);
  return known != NULL && known->lsa[HOLT_LSA_INTEREST].version <
                              other->self->lsa[HOLT_LSA_INTEREST].version + other->own.has_news;
}

uint64_t holt_graph_key(const struct holt_graph *graph, const struct holt_subscription *subscription) {
  char room[256];
  return holt_key_of(holt_trie_pattern(subscription->pattern, room), graph->own.depth);
}

static uintptr_t uses_of(const struct holt_graph *graph, uint64_t key) {
  return (uintptr_t)holt_map_get(&graph->own.uses, key);
}

static void set_uses(struct holt_graph *graph, uint64_t key, uintptr_t count) {
  if (count == 0)
    holt_map_remove(&graph->own.uses, key);
  else
    holt_map_set(&graph->own.uses, key, (void *)count);
}

/* Count the keys of all subscriptions anew, with as many words as fit. */
static void choose_depth(struct holt_graph *graph) {
  for (graph->own.depth = HOLT_KEY_WORDS;; graph->own.depth--) {
    holt_map_free(&graph->own.uses);
    HOLT_EACH(struct holt_subscription, subscription, &graph->own.subscriptions) {
      uint64_t key = holt_graph_key(graph, subscription);
      set_uses(graph, key, uses_of(graph, key) + 1);
      if (graph->own.uses.count > KEYS_MAX) break;
    }
    if (graph->own.uses.count <= KEYS_MAX) return;
  }
}

static void append_all(struct holt_set *keys, const struct holt_set *more) {
  for (size_t i = 0; i < more->count; i++) holt_set_append(keys, more->items[i]);
}

static uint64_t key_of_one_word(void) {
  return holt_key_of(holt_buf_text("*"), HOLT_KEY_WORDS);
}

static uint64_t key_of_more_words(void) {
  return holt_key_of(holt_buf_text("*.>"), HOLT_KEY_WORDS);
}

static bool announces_all(const struct holt_vertex *vertex) {
  if (holt_set_find(&vertex->keys, key_of_one_word()) < 0) return false;
  return holt_set_find(&vertex->keys, key_of_more_words()) >= 0;
}

/* The keys that this node announces whatever its subscriptions are. */
static struct holt_set standing_keys(const struct holt_graph *graph) {
  struct holt_set keys = {0};
  holt_set_append(&keys, HOLT_KEY_REPAIRS);
  if (graph->own.limits & HOLT_LIMITS_EVENTS) holt_set_append(&keys, HOLT_LIMITS_EVENTS);
  if (graph->own.limits & HOLT_LIMITS_CALLS) holt_set_append(&keys, HOLT_LIMITS_CALLS);
  append_all(&keys, &graph->own.inherited);
  if (graph->own.wants_all) {
    holt_set_append(&keys, key_of_one_word());
    holt_set_append(&keys, key_of_more_words());
  }
  holt_set_sort(&keys);
  return keys;
}

/* Announce the keys of the subscriptions and of `own.extra`, and no others. Each flush sweeps, so this checks
 * only the keys that may have changed since the last sweep. If patterns are widened, that may be all. */
static void sweep(struct holt_graph *graph, bool may_linger) {
  struct holt_set *lingering = &graph->own.lingering;
  struct holt_set candidates = graph->own.extra; /* This takes its memory; `own.extra` is replaced below. */
  append_all(&candidates, lingering);
  append_all(&candidates, &graph->own.toggled);
  if (graph->own.depth < HOLT_KEY_WORDS || graph->own.uses.count > KEYS_MAX) {
    choose_depth(graph);
    append_all(&candidates, &graph->self->keys);
    uint64_t key;
    void *count;
    for (size_t cursor = 0; holt_map_next(&graph->own.uses, &cursor, &key, &count);)
      holt_set_append(&candidates, key);
  }

  struct holt_set extra = standing_keys(graph);
  size_t key_count = graph->own.uses.count;
  for (size_t i = 0; i < extra.count; i++) key_count += uses_of(graph, extra.items[i]) == 0;
  bool has_room = lingering->count <= KEYS_MAX && key_count + lingering->count <= HOLT_KEYS_MAX;
  graph->own.ended = may_linger && has_room ? lingering->count : 0;
  if (graph->own.ended > 0) {
    append_all(&extra, lingering);
    holt_set_sort(&extra);
    holt__due_by(graph, HOLT_DUE_SWEEP, graph->now_ms + SWEEP_MS);
  }
  holt_set_free(lingering);
  graph->own.extra = extra;

  append_all(&candidates, &extra);
  holt_set_sort(&candidates);
  holt_set_free(&graph->own.toggled);
  for (size_t i = 0; i < candidates.count; i++) {
    uint64_t key = candidates.items[i];
    bool is_wanted = uses_of(graph, key) > 0 || holt_set_find(&extra, key) >= 0;
    bool is_announced = holt_set_find(&graph->self->keys, key) >= 0;
    if (is_wanted != is_announced) holt_set_append(&graph->own.toggled, key);
  }
  holt_set_free(&candidates);
  holt__announce_interest(graph, true);
}

/* Beyond KEYS_MAX a sweep may look at every subscription, so a good part of them has to have ended. */
void holt__announce_sweep(struct holt_graph *graph, bool may_linger) {
  size_t ended_min = graph->own.count > KEYS_MAX ? graph->own.count / 16 : 0;
  if (graph->phase != HOLT_PHASE_CLOSED && graph->own.ended > ended_min) sweep(graph, may_linger);
}

void holt_graph_set_limits(struct holt_graph *graph, unsigned limits) {
  if (graph->is_client || limits == graph->own.limits) return;
  graph->own.limits = limits;
  sweep(graph, true);
}

void holt_graph_want_all(struct holt_graph *graph, bool wants_all, uint64_t now_ms) {
  if (graph->phase == HOLT_PHASE_CLOSED || wants_all == graph->own.wants_all) return;
  HOLT_ASSERT(!graph->is_client);
  graph->now_ms = now_ms;
  graph->own.wants_all = wants_all;
  sweep(graph, true);
}

void holt_graph_narrow(struct holt_graph *graph, uint64_t now_ms) {
  graph->now_ms = now_ms;
  holt__announce_sweep(graph, false);
}

void holt_graph_subscribe(struct holt_graph *graph, struct holt_subscription *subscription,
                          const struct holt_trie_item *pattern) {
  subscription->pattern = pattern;
  holt_list_push(&graph->own.subscriptions, &subscription->node);
  graph->own.count++;
  if (!graph->is_client) { /* a client's owner tells the patterns to the member */
    uint64_t key = holt_graph_key(graph, subscription);
    set_uses(graph, key, uses_of(graph, key) + 1);
    if (holt_set_find(&graph->self->keys, key) >= 0) return;
    add_key(&graph->own.toggled, key);
  }
  note_news(graph);
  if (graph->self->keys.count + graph->own.toggled.count > HOLT_KEYS_MAX) sweep(graph, false);
}

void holt_graph_unsubscribe(struct holt_graph *graph, struct holt_subscription *subscription,
                            uint64_t now_ms) {
  HOLT_ASSERT(!holt_list_is_empty(&subscription->node));
  graph->now_ms = now_ms;
  holt_list_remove(&subscription->node);
  graph->own.count--;
  if (graph->is_client) return;
  graph->own.ended++;
  uint64_t key = holt_graph_key(graph, subscription);
  uintptr_t uses = uses_of(graph, key);
  HOLT_ASSERT(uses > 0);
  set_uses(graph, key, uses - 1);
  add_key(&graph->own.lingering, key);
  holt__due_by(graph, HOLT_DUE_SWEEP, now_ms + SWEEP_MS);
}

/* --- The interest of former boots ----------------------------------------------------------------- */

bool holt_graph_has_former_interest(const struct holt_graph *graph) {
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) {
    bool is_former = !vertex->is_local && vertex->id == graph->self->id;
    if (is_former && holt_graph_has_interest(vertex)) return true;
  }
  return graph->own.inherited.count > 0;
}

struct former_count {
  uint32_t id;
  const struct holt_vertex *former; /* of several boots, the one that is found first */
  unsigned count;
};

static void count_former(void *arg, void *owner) {
  struct former_count *search = arg;
  const struct holt_vertex *vertex = owner;
  if (search->former == NULL && vertex->id == search->id) search->former = vertex;
  search->count += vertex == search->former;
}

unsigned holt_graph_former_patterns(const struct holt_graph *graph, struct holt_buf subject) {
  struct former_count search = {.id = graph->self->id};
  holt_key_index_match(&graph->keys, subject, count_former, &search);
  bool wanted_all = search.former != NULL && search.former != graph->self && announces_all(search.former);
  return wanted_all ? search.count - 1 : search.count; /* One of those two keys matches each subject. */
}

static void inherit_from(struct holt_graph *graph, const struct holt_vertex *former) {
  struct holt_set *inherited = &graph->own.inherited;
  bool wanted_all = announces_all(former);
  for (size_t i = 0; i < former->keys.count; i++) {
    uint64_t key = former->keys.items[i];
    if (inherited->count == KEYS_MAX - HOLT_LIMITS_CALLS - 1) return; /* The reserved keys need room too. */
    if (key <= HOLT_LIMITS_CALLS || holt_set_find(inherited, key) >= 0) continue;
    if (wanted_all && (key == key_of_one_word() || key == key_of_more_words())) continue;
    add_key(inherited, key);
    holt_key_index_toggle(&graph->keys, key, graph->self);
  }
}

void holt_graph_inherit(struct holt_graph *graph) {
  size_t count = graph->own.inherited.count;
  if (graph->phase == HOLT_PHASE_CLOSED) return;
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices)
    if (!vertex->is_local && vertex->id == graph->self->id) inherit_from(graph, vertex);
  if (graph->own.inherited.count > count) sweep(graph, true);
}

void holt_graph_inherit_keys(struct holt_graph *graph, const struct holt_set *keys) {
  if (graph->phase == HOLT_PHASE_CLOSED) return;
  inherit_from(graph, &(struct holt_vertex){.keys = *keys});
  sweep(graph, true);
}

void holt__inherited_clear(struct holt_graph *graph) {
  for (size_t i = 0; i < graph->own.inherited.count; i++)
    holt_key_index_toggle(&graph->keys, graph->own.inherited.items[i], graph->self);
  holt_set_free(&graph->own.inherited);
}

void holt_graph_disinherit(struct holt_graph *graph, uint64_t now_ms) {
  if (graph->own.inherited.count == 0) return;
  graph->now_ms = now_ms;
  holt__inherited_clear(graph);
  sweep(graph, true);
}

void holt_graph_await(struct holt_graph *graph, bool is_awaiting, uint64_t now_ms) {
  graph->now_ms = now_ms;
  holt__reshape(graph);
  graph->formers.is_awaiting = is_awaiting;
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices)
    if (!vertex->is_local && vertex->id == graph->self->id) (void)holt__formers_add(graph, vertex->boot);
}

/* --- Routes --------------------------------------------------------------------------------------- */

void holt__announce_route_in(struct holt_graph *graph, uint64_t wait_ms) {
  uint64_t due_ms = graph->now_ms + wait_ms, credit_ms = (uint64_t)BURST * SPACING_MS;
  if (due_ms + credit_ms < graph->own.paid_ms) due_ms = graph->own.paid_ms - credit_ms;
  if (graph->phase != HOLT_PHASE_CLOSED) holt__due_by(graph, HOLT_DUE_ROUTE, due_ms);
}

/* False: the ROUTE is the one that was sent last. */
static bool send_if_changed(struct holt_graph *graph, struct holt_vertex *vertex, enum holt_phase phase) {
  struct holt_writer now = {0}, *last = &vertex->route;
  vertex->has_changed = false;
  bool is_whole = holt__route_write(&now, vertex, phase, !graph->is_client);
  if (!is_whole && !graph->own.has_surplus_offers) {
    graph->own.has_surplus_offers = true;
    graph->ops->on_surplus_offers(graph->arg);
  }
  bool is_same = last->len == now.len && memcmp(last->data, now.data, now.len) == 0;
  holt_writer_free(&now);
  if (is_same && !graph->own.must_repeat_route) return false;
  vertex->lsa[HOLT_LSA_ROUTE].version++;
  last->len = 0;
  holt__route_write(last, vertex, phase, !graph->is_client);
  holt__lsa_send(graph, vertex, HOLT_LSA_ROUTE, NULL);
  return true;
}

static void list_links(struct holt_graph *graph, struct holt_set *links) {
  size_t annexes = graph->phase == HOLT_PHASE_CLOSED ? 0 : graph->own.annex_count;
  links->count = 0;
  if (graph->self->is_unfit) holt_set_append(links, holt__annex_boot(graph->self->boot, HOLT_UNFIT_ANNEX));
  HOLT_EACH(struct holt_neighbour, neighbour, &graph->neighbours)
    if (neighbour->is_up) holt_set_append(links, neighbour->last.boot);
  for (size_t i = 0; i < annexes; i++) holt_set_append(links, graph->own.annexes[i]->boot);
  if (links->count > HOLT_WIRE_NEIGHBOURS_MAX) links->count = HOLT_WIRE_NEIGHBOURS_MAX;
  holt_set_sort(links);
}

void holt__announce_route(struct holt_graph *graph) {
  holt_graph_announce(graph); /* a member of a group is chosen only once events reach it */
  holt__due_set(graph, HOLT_DUE_ROUTE, HOLT_GRAPH_NEVER);
  list_links(graph, &graph->self->lsa[HOLT_LSA_ROUTE].links);
  bool has_sent = send_if_changed(graph, graph->self, graph->phase);
  graph->own.must_repeat_route = false;
  for (size_t i = 0; i < graph->own.annex_count; i++) {
    struct holt_vertex *annex = graph->own.annexes[i];
    if (annex->has_changed && send_if_changed(graph, annex, HOLT_PHASE_OPEN)) has_sent = true;
  }
  if (!has_sent) return;
  uint64_t paid_ms = (graph->own.paid_ms > graph->now_ms ? graph->own.paid_ms : graph->now_ms) + SPACING_MS;
  uint64_t most_ms = graph->now_ms + (uint64_t)(BURST + 1) * SPACING_MS; /* hurried ROUTEs run up no debt */
  graph->own.paid_ms = paid_ms < most_ms ? paid_ms : most_ms;
}

void holt_graph_hurry(struct holt_graph *graph, uint64_t now_ms) {
  graph->now_ms = now_ms;
  holt_graph_announce(graph);
  if (graph->due_ms[HOLT_DUE_ROUTE] != HOLT_GRAPH_NEVER) holt__announce_route(graph);
}

void holt_graph_withdraw(struct holt_graph *graph) {
  if (graph->phase == HOLT_PHASE_OPEN) graph->phase = HOLT_PHASE_WITHDRAWN;
  holt__announce_route_in(graph, 0);
}

void holt_graph_close(struct holt_graph *graph, uint64_t now_ms) {
  graph->now_ms = now_ms;
  holt_graph_want_all(graph, false, now_ms); /* Neighbours would keep all events for the next boot. */
  graph->phase = HOLT_PHASE_CLOSED;
  holt__announce_route(graph);
}

/* --- Offers --------------------------------------------------------------------------------------- */

static struct holt_offer *offer(struct holt_graph *graph, struct holt_vertex *vertex, struct holt_buf text,
                                struct holt_offer fields) {
  HOLT_ASSERT(text.len <= (fields.kind == HOLT_OFFER_SERVICE ? HOLT_SUBJECT_MAX : HOLT_GROUP_PATTERN_MAX));
  vertex->offered_bytes += 1 + text.len;
  vertex->has_changed = true;
  holt__announce_route_in(graph, 0);
  return holt__offer_add(graph, vertex, text, fields);
}

static void revoke_one(struct holt_graph *graph, struct holt_offer *own) {
  char room[256];
  HOLT_ASSERT(own->vertex->is_local);
  own->vertex->offered_bytes -= 1 + holt_trie_pattern(&own->item, room).len;
  own->vertex->has_changed = true;
  holt__offer_remove(graph, own);
  holt__announce_route_in(graph, 0);
}

void holt_graph_revoke(struct holt_graph *graph, struct holt_offer *own) {
  if (own->mark != NULL) revoke_one(graph, own->mark);
  revoke_one(graph, own);
}

struct holt_offer *holt_graph_serve(struct holt_graph *graph, struct holt_buf subject) {
  return offer(graph, graph->self, subject, (struct holt_offer){.kind = HOLT_OFFER_SERVICE});
}

static void add_annex(struct holt_graph *graph) {
  size_t index = graph->own.annex_count++, len = strlen(graph->self->name);
  struct holt_vertex *vertex = holt__vertex_new(graph, holt__annex_boot(graph->self->boot, index), true);
  if (len > sizeof vertex->name - sizeof ANNEX_SUFFIX) len = sizeof vertex->name - sizeof ANNEX_SUFFIX;
  memcpy(vertex->name, graph->self->name, len);
  memcpy(vertex->name + len, ANNEX_SUFFIX, sizeof ANNEX_SUFFIX);
  holt_set_append(&vertex->lsa[HOLT_LSA_ROUTE].links, graph->self->boot);
  graph->own.annexes = holt_realloc(graph->own.annexes, (index + 1) * sizeof(struct holt_vertex *));
  graph->own.annexes[index] = vertex;
}

struct holt_offer *holt_graph_serve_for_clients(struct holt_graph *graph, struct holt_buf subject) {
  size_t most = graph->frame_max < ANNEX_BYTES_MAX ? graph->frame_max : ANNEX_BYTES_MAX, at = 0;
  while (at < graph->own.annex_count &&
         ANNEX_HEAD + graph->own.annexes[at]->offered_bytes + 1 + HOLT_SUBJECT_MAX > most)
    at++;
  if (at == HOLT_UNFIT_ANNEX) return NULL;
  if (at == graph->own.annex_count) add_annex(graph);
  return offer(graph, graph->own.annexes[at], subject, (struct holt_offer){.kind = HOLT_OFFER_SERVICE});
}

struct holt_offer *holt_graph_join(struct holt_graph *graph, uint64_t group, struct holt_buf pattern,
                                   bool is_pool) {
  struct holt_offer fields = {
      .kind = HOLT_OFFER_MEMBERSHIP, .is_pool = is_pool, .is_leaving = is_pool, .group = group, .weight = 1};
  return offer(graph, graph->self, pattern, fields);
}

void holt_graph_weigh(struct holt_graph *graph, struct holt_offer *own, size_t staying, uint64_t sole) {
  uint64_t weight = holt__weight_round(staying);
  HOLT_ASSERT(own->vertex == graph->self);
  HOLT_ASSERT(own->is_pool || staying <= 1);
  if (own->is_retired || own->weight != weight || own->is_leaving != (staying == 0))
    holt__announce_route_in(graph, 0);
  own->weight = weight;
  own->is_leaving = staying == 0;
  own->sole = sole;
  own->is_retired = false;
}

void holt_graph_mark(struct holt_graph *graph, struct holt_offer *own, bool is_silent, uint64_t sole_heard) {
  char room[256];
  HOLT_ASSERT(own->vertex->is_local);
  own->sole_heard = sole_heard;
  if (is_silent && own->mark == NULL) {
    own->mark = holt_graph_serve_for_clients(graph, holt__mark_of(own, room));
  } else if (!is_silent && own->mark != NULL) {
    revoke_one(graph, own->mark);
    own->mark = NULL;
  }
}

void holt_graph_set_unfit(struct holt_graph *graph, bool is_unfit) {
  if (graph->self->is_unfit != is_unfit) holt__announce_route_in(graph, 0);
  graph->self->is_unfit = is_unfit;
}

void holt_graph_retire(struct holt_graph *graph, struct holt_offer *own) {
  HOLT_ASSERT(own->vertex == graph->self);
  if (!own->is_retired) holt__announce_route_in(graph, 0);
  own->is_retired = true;
}
