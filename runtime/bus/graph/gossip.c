/* gossip.c - how neighbours keep each other's vertices up to date, in the same way for both kinds of LSA.
 *
 * - A link begins with an exchange: each side lists its versions, and the other sends the LSAs that are newer
 *   (RFC 2328, 10.8). The exchange of interest ends with SYNCED; until then the link gets every event.
 * - A resumed session needs no exchange of interest: it gets the LSAs that changed meanwhile.
 * - A higher version replaces a lower one, and is flooded over the other links (RFC 2328, 13).
 *
 * Failures:
 * - A message was dropped, or a delta does not fit the version here: the exchange begins again.
 * - An LSA exceeds the bound: it is refused, and the exchange begins again when a quarter of the room is
 *   free. While interest is missing, this node sends and attracts every event.
 * - A neighbour's certificate limits its rights: the neighbour speaks only for itself, and the services and
 *   groups that it may not have are cut from its ROUTE. */
#include "bus/graph/graph_impl.h"

enum {
  UP_MS = 50,    /* a new link is announced so much later: others may come up as well */
  DOWN_MS = 500, /* a lost link so much: it may come back */
  FORMER_MS = 10000,
  LSA_COST = 1024, /* besides the bytes of a ROUTE, or … */
  ITEM_COST = 80,  /* … so much for each key and link of an interest */
  RANGE = 16,      /* the lowest and the highest boot of a KNOWN */
  PAIR = 16,       /* boot and version */
  HELLO_MAX = 2 + 16000 * PAIR,
  KNOWN_MAX = 64 * 1024,
};

enum hello { HELLO_FIRST, HELLO_AGAIN, HELLO_ANSWER };
enum { KNOWS_TREES = 1 }; /* Release 0.9.0 builds no tree over a link whose SYNCED lacks this byte. */

static void move(struct holt_graph *graph, struct holt_neighbour *neighbour, enum holt_sync to) {
  bool skips_hello = neighbour->state == HOLT_SYNC_NEW && to == HOLT_SYNC_SYNCED;
  HOLT_ASSERT(!skips_hello || graph->is_client); /* a client exchanges nothing */
  holt__reshape(graph);
  neighbour->state = to;
  if (to == HOLT_SYNC_SYNCED) graph->ops->on_sync(graph->arg, neighbour, true);
}

/* --- The exchange --------------------------------------------------------------------------------- */

/* A KNOWN or a HELLO. The versions that do not fit are left out, so their LSAs come again. */
static void send_versions(struct holt_graph *graph, struct holt_neighbour *to, enum holt_lsa_kind kind,
                          enum hello hello) {
  struct holt_map versions = {0};
  struct holt_set boots = {0};
  struct holt_writer out = {0};
  size_t len_max = HELLO_MAX;
  if (kind == HOLT_LSA_ROUTE) {
    len_max = to->last.frame_max < KNOWN_MAX ? to->last.frame_max : KNOWN_MAX;
    holt_write_u64(&out, 0); /* the range of boots */
    holt_write_u64(&out, UINT64_MAX);
  } else {
    holt_write_bytes(&out, (uint8_t[]){HOLT_LSA_HELLO, (uint8_t)hello}, 2);
  }
  holt__strays_mark(graph, kind);
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) {
    if (vertex != graph->self && (vertex->lsa[kind].version == 0 || vertex->lsa[kind].is_stray)) continue;
    holt_map_set(&versions, vertex->boot, &vertex->lsa[kind].version);
    holt_set_append(&boots, vertex->boot);
  }
  holt_set_sort(&boots);
  for (size_t i = 0; i < boots.count && out.len + PAIR <= len_max; i++) {
    holt_write_u64(&out, boots.items[i]);
    holt_write_u64(&out, *(uint64_t *)holt_map_get(&versions, boots.items[i]));
  }
  enum holt_graph_message type = kind == HOLT_LSA_ROUTE ? HOLT_GRAPH_KNOWN : HOLT_GRAPH_GOSSIP;
  if (out.len <= len_max) graph->ops->send(graph->arg, type, holt_buf(out.data, out.len), &to, 1);
  holt_writer_free(&out);
  holt_set_free(&boots);
  holt_map_free(&versions);
}

static void send_newer(struct holt_graph *graph, struct holt_neighbour *to, enum holt_lsa_kind kind,
                       struct holt_reader *in) {
  struct holt_map pairs = {0};
  if (kind == HOLT_LSA_ROUTE) holt_read_bytes(in, RANGE); /* It always covers all boots. */
  if (in->failed) return;
  for (; holt_reader_left(in) >= PAIR; in->at += PAIR)
    holt_map_set(&pairs, holt_get_u64(in->at), (void *)in->at);
  holt__strays_mark(graph, kind);
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices) {
    struct holt_lsa *lsa = &vertex->lsa[kind];
    const uint8_t *pair = holt_map_get(&pairs, vertex->boot);
    uint64_t version = pair != NULL ? holt_get_u64(pair + 8) : 0;
    if (version >= lsa->version) continue;
    if (version == 0 && lsa->is_stray)
      lsa->is_withheld = graph->has_withheld = true;
    else
      holt__lsa_send(graph, vertex, kind, to);
  }
  holt_map_free(&pairs);
}

static void greet(struct holt_graph *graph, struct holt_neighbour *neighbour) {
  bool is_again = neighbour->state >= HOLT_SYNC_GREETED;
  neighbour->needs_hello = !neighbour->is_up;
  if (is_again) {
    move(graph, neighbour, HOLT_SYNC_GREETED);
    graph->ops->on_sync(graph->arg, neighbour, false);
  }
  if (neighbour->is_up)
    send_versions(graph, neighbour, HOLT_LSA_INTEREST, is_again ? HELLO_AGAIN : HELLO_FIRST);
}

static void on_hello(struct holt_graph *graph, struct holt_neighbour *from, struct holt_reader *in) {
  uint8_t hello = holt_read_u8(in);
  uint8_t synced[] = {HOLT_LSA_SYNCED, KNOWS_TREES};
  if (in->failed) return;
  if (hello == HELLO_AGAIN || (hello == HELLO_FIRST && from->state >= HOLT_SYNC_GREETED)) {
    graph->ops->on_sync(graph->arg, from, false);
    send_versions(graph, from, HOLT_LSA_INTEREST, HELLO_ANSWER);
  }
  holt_graph_announce(graph);
  move(graph, from, HOLT_SYNC_GREETED);
  send_newer(graph, from, HOLT_LSA_INTEREST, in);
  graph->ops->send(graph->arg, HOLT_GRAPH_GOSSIP, holt_buf(synced, sizeof synced), &from, 1);
}

static void catch_up(struct holt_graph *graph, struct holt_neighbour *neighbour) {
  if (neighbour->state < HOLT_SYNC_GREETED || HOLT_HAS_BUG(HOLT_BUS_BUG_NO_CATCH_UP)) return;
  HOLT_EACH(struct holt_vertex, vertex, &graph->vertices)
    if (vertex->lsa[HOLT_LSA_INTEREST].change > neighbour->told)
      holt__lsa_send(graph, vertex, HOLT_LSA_INTEREST, neighbour);
}

/* Until its own side of the exchange has ended, the neighbour lists this node as one that wants everything.
 */
bool holt_graph_has_exchanged(const struct holt_graph *graph, const struct holt_neighbour *neighbour) {
  const struct holt_vertex *vertex = holt__vertex_with(graph, neighbour->last.boot, HOLT_LSA_ROUTE);
  if (neighbour->state != HOLT_SYNC_SYNCED || vertex == NULL) return false;
  return holt__lsa_lists(vertex, HOLT_LSA_INTEREST, graph->self->boot) ||
         holt__lsa_lists(vertex, HOLT_LSA_ROUTE, graph->self->boot);
}

/* --- Links ---------------------------------------------------------------------------------------- */

void holt_graph_links_changed(struct holt_graph *graph, uint64_t now_ms) {
  graph->now_ms = now_ms;
  holt__reshape(graph);
}

void holt_graph_add(struct holt_graph *graph, struct holt_neighbour *neighbour, uint64_t now_ms) {
  HOLT_ASSERT(neighbour->node.next == NULL);
  holt__branches_reset(graph);
  holt_list_push(&graph->neighbours, &neighbour->node);
  graph->neighbour_count++;
  holt_graph_links_changed(graph, now_ms);
}

void holt_graph_remove(struct holt_graph *graph, struct holt_neighbour *neighbour, uint64_t now_ms) {
  HOLT_ASSERT(!holt_list_is_empty(&neighbour->node));
  holt_graph_links_changed(graph, now_ms);
  holt_list_remove(&neighbour->node);
  graph->neighbour_count--;
  holt__hidden_forget(graph, neighbour);
  neighbour->is_up = false;
  holt__routes_outdate(graph);
  holt__bypasses_review(graph);
  holt__announce_route_in(graph, 0);
  for (int due = HOLT_DUE_LINKS; due < HOLT_DUES && graph->neighbour_count == 0; due++)
    holt__due_set(graph, (enum holt__due)due, HOLT_GRAPH_NEVER);
}

static void exchange_interest(struct holt_graph *graph, struct holt_neighbour *neighbour, bool is_new) {
  bool is_resumed = !is_new && neighbour->last.is_resumed;
  if (is_resumed && !neighbour->needs_hello)
    catch_up(graph, neighbour);
  else
    greet(graph, neighbour);
  /* The new boot learns which subscriptions the summaries in its backlog rest on. Its first session may break
   * before this LSA has arrived. */
  const struct holt_vertex *former = holt_map_get(&graph->by_boot, neighbour->former);
  if (!is_resumed && former != NULL) holt__lsa_send(graph, former, HOLT_LSA_INTEREST, neighbour);
}

void holt_graph_link_up(struct holt_graph *graph, struct holt_neighbour *neighbour,
                        const struct holt_handshake *handshake, uint64_t now_ms) {
  bool is_new = neighbour->last.boot != handshake->boot;
  HOLT_ASSERT(handshake->boot != 0);
  graph->now_ms = neighbour->up_ms = now_ms;
  if (is_new && neighbour->former == 0 && neighbour->state == HOLT_SYNC_SYNCED)
    neighbour->former = neighbour->last.boot;
  /* A link that only flaps changes no branch. But an idle neighbour is not listed, and a renewed certificate
   * may have other rules. */
  if (is_new)
    move(graph, neighbour, HOLT_SYNC_NEW);
  else if (!holt__lsa_lists(graph->self, HOLT_LSA_INTEREST, handshake->boot) || handshake->has_certificate)
    holt__reshape(graph);
  neighbour->last = *handshake;
  neighbour->is_up = true;
  neighbour->is_silent = false;
  if (is_new) neighbour->splits_group = false;
  holt__routes_outdate(graph);
  if (graph->is_client) {
    move(graph, neighbour, HOLT_SYNC_SYNCED);
    graph->self->route.len = 0; /* a member forgets the services of an absent client */
    holt__announce_route(graph);
    return;
  }
  if (!handshake->emits_all) graph->has_limited = true;
  holt__bypasses_review(graph);
  exchange_interest(graph, neighbour, is_new);
  send_versions(graph, neighbour, HOLT_LSA_ROUTE, HELLO_FIRST);
  holt__announce_route_in(graph, UP_MS);
}

void holt_graph_link_down(struct holt_graph *graph, struct holt_neighbour *neighbour, uint64_t now_ms) {
  graph->now_ms = now_ms;
  neighbour->is_up = false;
  neighbour->told = graph->kind[HOLT_LSA_INTEREST].changes;
  holt__hidden_forget(graph, neighbour);
  if (graph->is_client) {
    neighbour->state = HOLT_SYNC_NEW;
    return;
  }
  holt__routes_outdate(graph);
  holt__bypasses_review(graph);
  holt__announce_route_in(graph, DOWN_MS);
}

void holt_graph_dropped(struct holt_graph *graph, struct holt_neighbour *neighbour, uint64_t now_ms) {
  graph->now_ms = now_ms;
  if (graph->is_client) return;
  neighbour->needs_hello = true;
  holt__due_by(graph, HOLT_DUE_REVIEW, now_ms + HOLT_TIDY_MS);
}

static bool has_room_again(struct holt_graph *graph, enum holt_lsa_kind kind) {
  if (!graph->kind[kind].is_full || graph->kind[kind].cost > HOLT_LSA_COST_MAX / 4 * 3) return false;
  holt__reshape(graph);
  graph->kind[kind].is_full = false;
  return true;
}

void holt__neighbours_review(struct holt_graph *graph) {
  bool lacks_routes = has_room_again(graph, HOLT_LSA_ROUTE);
  bool lacks_interest = has_room_again(graph, HOLT_LSA_INTEREST);
  HOLT_EACH(struct holt_neighbour, neighbour, &graph->neighbours) {
    if (lacks_interest || (neighbour->is_up && neighbour->needs_hello)) greet(graph, neighbour);
    if (!neighbour->is_up) continue;
    if (lacks_routes) send_versions(graph, neighbour, HOLT_LSA_ROUTE, HELLO_FIRST);
    if (neighbour->former == 0) continue;
    if (graph->now_ms < neighbour->up_ms + FORMER_MS) {
      holt__due_by(graph, HOLT_DUE_REVIEW, neighbour->up_ms + FORMER_MS);
    } else {
      holt__reshape(graph);
      neighbour->former = 0;
    }
  }
}

/* --- LSAs that arrive ----------------------------------------------------------------------------- */

/* The vertex for an LSA of this cost, made if necessary; NULL: the LSA exceeds the bound. */
static struct holt_vertex *admit(struct holt_graph *graph, uint64_t boot, enum holt_lsa_kind kind,
                                 size_t cost) {
  struct holt_vertex *vertex = holt_map_get(&graph->by_boot, boot);
  if (graph->kind[kind].cost - (vertex != NULL ? vertex->lsa[kind].cost : 0) + cost <= HOLT_LSA_COST_MAX)
    return vertex != NULL ? vertex : holt__vertex_new(graph, boot, false);
  if (!graph->kind[kind].is_full) holt__reshape(graph);
  graph->kind[kind].is_full = true;
  return NULL;
}

static void store_route(struct holt_graph *graph, const struct holt_neighbour *from,
                        struct holt__update *update, struct holt_buf body) {
  struct holt_vertex *vertex = admit(graph, update->boot, HOLT_LSA_ROUTE, LSA_COST + body.len);
  if (vertex == NULL) return;
  struct holt_lsa *lsa = &vertex->lsa[HOLT_LSA_ROUTE];
  bool is_cut = false;
  holt__route_clear(graph, vertex);
  holt__lsa_stamp(graph, vertex, HOLT_LSA_ROUTE, update->version, LSA_COST + body.len);
  holt_set_free(&lsa->links);
  holt_set_toggle(&lsa->links, &update->links);
  lsa->is_withheld = false;
  vertex->is_unfit =
      holt__lsa_lists(vertex, HOLT_LSA_ROUTE, holt__annex_boot(vertex->boot, HOLT_UNFIT_ANNEX));
  memcpy(vertex->name, update->name, sizeof vertex->name);
  for (char room[256]; holt_reader_left(&update->offers) > 0;) {
    struct holt_offer offer;
    struct holt_buf text = holt__offer_read(update, &offer, room);
    if (vertex->boot == from->last.boot && !graph->ops->may(graph->arg, from, offer.kind, text, true))
      is_cut = true;
    else
      holt__offer_add(graph, vertex, text, offer);
  }
  if (is_cut)
    holt__route_write(&vertex->route, vertex, HOLT_PHASE_OPEN, true);
  else
    holt_write_bytes(&vertex->route, body.data, body.len);
  holt__routes_outdate(graph);
  holt__bypasses_review(graph);
  holt__flood(graph, HOLT_LSA_ROUTE, from, holt_buf(vertex->route.data, vertex->route.len));
}

static size_t count_after(const struct holt_set *set, const struct holt_set *changes) {
  size_t count = set->count + changes->count;
  for (size_t i = 0; i < changes->count; i++)
    if (holt_set_find(set, changes->items[i]) >= 0) count -= 2;
  return count;
}

static void store_interest(struct holt_graph *graph, const struct holt_neighbour *from,
                           struct holt__update *update, struct holt_buf body) {
  static const struct holt_vertex none;
  const struct holt_vertex *old = holt__vertex_with(graph, update->boot, HOLT_LSA_INTEREST);
  if (old == NULL) old = &none;
  if (!update->is_delta) {
    holt_set_toggle(&update->links, &old->lsa[HOLT_LSA_INTEREST].links);
    holt_set_toggle(&update->keys, &old->keys);
  }
  size_t links = count_after(&old->lsa[HOLT_LSA_INTEREST].links, &update->links);
  size_t keys = count_after(&old->keys, &update->keys), cost = LSA_COST + ITEM_COST * (links + keys);
  if (keys > HOLT_KEYS_MAX || links > HOLT_WIRE_NEIGHBOURS_MAX) return;
  struct holt_vertex *vertex = admit(graph, update->boot, HOLT_LSA_INTEREST, cost);
  if (vertex == NULL) return;
  bool has_new_links = old == &none || update->links.count > 0;
  bool has_new_limits = holt_set_find(&update->keys, HOLT_LIMITS_EVENTS) >= 0 ||
                        holt_set_find(&update->keys, HOLT_LIMITS_CALLS) >= 0;
  if (has_new_links || has_new_limits) holt__reshape(graph);
  holt__interest_apply(graph, vertex, update, cost);
  if (has_new_limits) holt__routes_outdate(graph);
  if (has_new_links || has_new_limits) holt__bypasses_review(graph);
  holt__flood(graph, HOLT_LSA_INTEREST, from, body);
}

/* A false LSA would keep events or calls from other nodes. */
static bool may_speak_of(const struct holt_graph *graph, const struct holt_neighbour *from,
                         enum holt_lsa_kind kind, uint64_t boot) {
  if (boot == graph->self->boot || holt_graph_is_own_annex(graph, boot)) return false;
  return boot == from->last.boot || (kind == HOLT_LSA_ROUTE ? from->last.relays_any : from->last.emits_all);
}

/* Any neighbour may name a former boot of this node: a false one only attracts events. */
static void look_for_former(struct holt_graph *graph, struct holt_reader advert) {
  struct holt__update update;
  bool is_namesake = holt__update_read(HOLT_LSA_INTEREST, advert, &update) && update.id == graph->self->id;
  if (is_namesake && holt__formers_add(graph, update.boot)) {
    holt__reshape(graph);
    holt__bypasses_review(graph);
  }
  holt_set_free(&update.links);
  holt_set_free(&update.keys);
}

static void look_for_hidden(struct holt_graph *graph, struct holt_neighbour *from, struct holt_reader route) {
  struct holt__update update;
  if (holt__update_read(HOLT_LSA_ROUTE, route, &update)) holt__hidden_hear(graph, from, update);
  holt_set_free(&update.links);
}

static void on_lsa(struct holt_graph *graph, struct holt_neighbour *from, enum holt_lsa_kind kind,
                   struct holt_reader *in, struct holt_buf body) {
  struct holt_reader head = *in; /* a duplicate costs no more than its head */
  uint64_t boot = holt_read_u64(&head);
  const struct holt_vertex *vertex = holt_map_get(&graph->by_boot, boot);
  uint64_t version = vertex != NULL ? vertex->lsa[kind].version : 0;
  if (holt_read_u64(&head) <= version) return;
  if (kind == HOLT_LSA_INTEREST && graph->formers.is_awaiting) look_for_former(graph, *in);
  if (kind == HOLT_LSA_ROUTE && from->is_up && !from->last.relays_any) look_for_hidden(graph, from, *in);
  if (!may_speak_of(graph, from, kind, boot)) return;
  struct holt__update update;
  if (holt__update_read(kind, *in, &update)) {
    if (kind == HOLT_LSA_ROUTE)
      store_route(graph, from, &update, body);
    else if (!update.is_delta || update.version == version + 1)
      store_interest(graph, from, &update, body);
    else if (from->state == HOLT_SYNC_SYNCED && !graph->kind[kind].is_full)
      greet(graph, from);
  }
  holt_set_free(&update.links);
  holt_set_free(&update.keys);
}

static void on_gossip(struct holt_graph *graph, struct holt_neighbour *from, struct holt_reader *in,
                      struct holt_buf body) {
  uint8_t kind = holt_read_u8(in);
  if (kind == HOLT_LSA_HELLO) on_hello(graph, from, in);
  if (from->state < HOLT_SYNC_GREETED) return; /* the message was meant for an earlier boot */
  if (kind == HOLT_LSA_ADVERT) on_lsa(graph, from, HOLT_LSA_INTEREST, in, body);
  if (kind == HOLT_LSA_SYNCED) move(graph, from, HOLT_SYNC_SYNCED);
}

void holt_graph_hear(struct holt_graph *graph, struct holt_neighbour *from, enum holt_graph_message type,
                     struct holt_buf body, uint64_t now_ms) {
  struct holt_reader in = holt_reader(body);
  graph->now_ms = now_ms;
  if (graph->is_client) return;
  switch (type) {
  case HOLT_GRAPH_ROUTE:
    on_lsa(graph, from, HOLT_LSA_ROUTE, &in, body);
    break;
  case HOLT_GRAPH_KNOWN:
    if (from->is_up) send_newer(graph, from, HOLT_LSA_ROUTE, &in);
    break;
  case HOLT_GRAPH_GOSSIP:
    on_gossip(graph, from, &in, body);
    break;
  }
}
