/* root.c - the tree of this node's own events. tree.h says why it is safe.
 *
 * - The first event for a listener is preceded by a GRAFT along the shortest way to it.
 * - A node reports no gap before the first number that it hears of. So the first event of a boot is announced
 *   to all nodes, by GRAFTs without a bit: in a mesh that costs far less than a summary.
 * - An event names its listeners by their bits, and stays in the queue of each until it is confirmed.
 * - A listener's queue or its first link is full: emits for this listener wait, others go on.
 * - While a link is down, each event is also logged as an EVENT (link/outage.h). The queues then keep that
 * one.
 *
 * The tree ends, and for a while events are flooded, when:
 * - the graph changes, a link of this node falls, or the node closes;
 * - a listener cannot be reached, or is one too many, or an event is too large for a link;
 * - a relay says CUT;
 * - a listener has not received an event after a second, unless it is a neighbour that reports progress;
 * - a listener is stalled;
 * - unconfirmed events have held up, for a second, a summary that another node needs to report gaps. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/events/send/send.h"
#include "bus/events/tree/tree_impl.h"
#include "net/link/history.h"
#include "net/link/metrics.h"

enum {
  WATCH_MS = 250,
  IDLE_MS = 60000,
  FOLLOW_MS = 60000,    /* flooding lags no more behind what is confirmed */
  REST_MS = 1000,       /* after an end that has flooded events again */
  FAULT_REST_MS = 5000, /* after a way has failed: the next tree may take the same one */
  CROWD = 16,           /* listeners whose confirmations cost more than a few links do */
};

static const unsigned MOVES[HOLT_TREE_OFF + 1] = {
    [HOLT_TREE_NONE] = HOLT_TO(HOLT_TREE_BEGUN) | HOLT_TO(HOLT_TREE_OFF),
    [HOLT_TREE_BEGUN] = HOLT_TO(HOLT_TREE_ANNOUNCED) | HOLT_TO(HOLT_TREE_NONE),
    [HOLT_TREE_ANNOUNCED] = HOLT_TO(HOLT_TREE_NONE)};

static const struct holt_way *way_to(const struct holt_vertex *vertex) {
  return &vertex->way[HOLT_VIEW_TREE];
}

static uint64_t cost_of(size_t len) {
  return len + HOLT_WIRE_HEADER;
}

static struct holt_msg *oldest(const struct holt_tree_queue *queue) {
  return queue->count == 0 ? NULL : queue->slots[queue->head];
}

static void push(struct holt_listener *listener, struct holt_msg *msg) {
  struct holt_tree_queue *queue = &listener->unconfirmed;
  if (queue->count == queue->cap) {
    queue->cap = queue->cap == 0 ? 16 : 2 * queue->cap;
    queue->slots = holt_realloc(queue->slots, queue->cap * sizeof(struct holt_msg *));
    memcpy(queue->slots + queue->count, queue->slots, queue->head * sizeof(struct holt_msg *));
  }
  queue->slots[(queue->head + queue->count++) & (queue->cap - 1)] = holt_msg_retain(msg);
  listener->bytes += cost_of(msg->len);
}

static void release_up_to(struct holt_listener *listener, uint64_t number) {
  struct holt_tree_queue *queue = &listener->unconfirmed;
  for (struct holt_msg *msg; (msg = oldest(queue)) != NULL && msg->tag[1] <= number;) {
    queue->head = (queue->head + 1) & (queue->cap - 1);
    queue->count--;
    listener->bytes -= cost_of(msg->len);
    holt_msg_release(msg);
  }
}

/* --- Ending --------------------------------------------------------------------------------------- */

static struct holt_msg *oldest_of_all(const struct holt_own_tree *tree) {
  struct holt_msg *found = NULL;
  for (size_t i = 0; i < tree->listener_count; i++) {
    struct holt_msg *msg = oldest(&tree->listeners[i]->unconfirmed);
    if (msg != NULL && (found == NULL || msg->tag[1] < found->tag[1])) found = msg;
  }
  return found;
}

static void flood_again(struct holt_events *events, struct holt_msg *kept) {
  struct holt_wire_event wire = holt__event_read(kept);
  bool is_plain = kept->type == HOLT_WIRE_EVENT;
  struct holt_msg *msg = is_plain ? holt_msg_retain(kept) : holt_event_msg(&wire, kept->born_ms);
  if (msg == NULL) return; /* its missing number tells */
  if (!HOLT_HAS_BUG(HOLT_BUS_BUG_TREE_NO_FLOOD))
    holt__spread(events, holt_overlay_match(events->overlay, wire.subject), &wire, msg, NULL, false);
  holt_msg_release(msg);
}

static void pass_over(struct holt_events *events, uint64_t from, uint64_t to) {
  if (from <= to) holt__pending_summaries_begin(events, events->boot, events->name, from, to);
}

static void prune(struct holt_events *events, const struct holt_own_tree *tree, bool is_announced) {
  struct holt_tree_name name = {events->boot, tree->first};
  if (is_announced) {
    for (size_t i = 0; i < tree->reach.count && way_to(tree->reach.all[i])->hops == 1; i++)
      holt__graft_prune(holt__link_of(way_to(tree->reach.all[i])->first), name);
  } else {
    for (size_t i = 0; i < tree->limbs.count; i++) holt__graft_prune(tree->limbs.items[i].el, name);
  }
}

void holt__tree_end(struct holt_events *events) {
  struct holt_own_tree *tree = events->trees->own;
  if (tree == NULL) return;
  bool is_announced = events->trees->state == HOLT_TREE_ANNOUNCED;
  HOLT_MOVE(MOVES, events->trees->state, HOLT_TREE_NONE);
  events->trees->own = NULL;
  holt_timer_stop(&events->trees->watch);
  prune(events, tree, is_announced);
  uint64_t next = tree->flooded + 1;
  for (struct holt_msg *msg; (msg = oldest_of_all(tree)) != NULL; next++) {
    pass_over(events, next, msg->tag[1] - 1);
    next = msg->tag[1];
    flood_again(events, msg);
    for (size_t i = 0; i < tree->listener_count; i++) release_up_to(tree->listeners[i], next);
    events->trees->rest_until_ms = holt_env_now_ms(events->env) + REST_MS;
  }
  pass_over(events, next, events->sequence);
  holt__start_ticking(events);
  for (size_t i = 0; i < tree->listener_count; i++) {
    holt__gate_close(events, &tree->listeners[i]->gate);
    free(tree->listeners[i]->unconfirmed.slots);
    free(tree->listeners[i]);
  }
  holt_map_free(&tree->by_boot);
  free(tree->limbs.items);
  free(tree->reach.all);
  free(tree);
}

/* Returns HOLT_ENOTFOUND. */
static int give_up(struct holt_events *events, uint64_t rest_ms) {
  holt__tree_end(events);
  events->trees->rest_until_ms = holt_env_now_ms(events->env) + rest_ms;
  return HOLT_ENOTFOUND;
}

static bool is_tree_message(void *arg, const struct holt_msg *msg) {
  (void)arg;
  return holt_wire_is_of_tree(msg->type);
}

void holt__tree_link_down(struct holt_events_link *el) {
  holt_link_withhold(el->link, is_tree_message, NULL);
  holt__grafts_link_down(el);
  holt__tree_end(el->events);
}

static bool may_have_returned(const struct holt_events *events, const struct holt_own_tree *tree) {
  return tree->route_changes != holt_graph_changes(events->graph, HOLT_LSA_ROUTE);
}

/* Some node may not know that this one has begun to emit. */
static bool is_unheard_of(const struct holt_events *events, const struct holt_own_tree *tree) {
  return tree->flooded == 0 && (events->trees->state == HOLT_TREE_BEGUN || may_have_returned(events, tree));
}

/* Flooding follows as far as events are confirmed. That is due soon:
 * - while a node has not heard of this origin;
 * - after subscriptions have changed: a summary rests on those of its time;
 * - before other nodes forget this origin. */
static void let_flooding_follow(struct holt_events *events, struct holt_own_tree *tree) {
  uint64_t now = holt_env_now_ms(events->env);
  uint64_t lag_max_ms = events->buffer_timeout_ms / 2 < FOLLOW_MS ? events->buffer_timeout_ms / 2 : FOLLOW_MS;
  if (is_unheard_of(events, tree) ||
      tree->flooded_changes != holt_graph_changes(events->graph, HOLT_LSA_INTEREST) ||
      now >= tree->flooded_ms + lag_max_ms) {
    if (tree->flooded >= tree->due) tree->due_ms = now;
    tree->due = events->sequence;
    tree->flooded_ms = now;
    tree->flooded_changes = holt_graph_changes(events->graph, HOLT_LSA_INTEREST);
  }
  if (tree->flooded >= tree->due) return;
  const struct holt_msg *unconfirmed = oldest_of_all(tree);
  uint64_t confirmed = unconfirmed != NULL ? unconfirmed->tag[1] - 1 : events->sequence;
  pass_over(events, tree->flooded + 1, confirmed);
  tree->flooded = confirmed;
  holt__start_ticking(events);
}

/* A node that has not heard of this origin cannot wait for a slow listener. Nor can one that may have
 * returned with a new subscription: it takes only the summaries of the next seconds for its outage
 * (send/reconnect.c). */
static bool is_flooding_overdue(const struct holt_events *events, const struct holt_own_tree *tree) {
  return tree->flooded < tree->due && holt_env_now_ms(events->env) >= tree->due_ms + HOLT_STALLED_MS &&
         (is_unheard_of(events, tree) || may_have_returned(events, tree));
}

static void on_watch(void *arg) {
  struct holt_events *events = arg;
  struct holt_own_tree *tree = events->trees->own;
  uint64_t now = holt_env_now_ms(events->env);
  bool has_failed = false;
  for (size_t i = 0; i < tree->listener_count; i++) {
    const struct holt_listener *listener = tree->listeners[i];
    bool is_silent = listener->received < listener->sent && now >= listener->silent_ms + HOLT_STALLED_MS;
    bool is_stalled = listener->full_ms != 0 && now >= listener->full_ms + HOLT_STALLED_MS;
    has_failed = has_failed || is_silent || is_stalled;
  }
  let_flooding_follow(events, tree);
  if (has_failed)
    give_up(events, FAULT_REST_MS);
  else if (is_flooding_overdue(events, tree) ||
           (now >= tree->used_ms + IDLE_MS && oldest_of_all(tree) == NULL))
    holt__tree_end(events);
  else
    holt_timer_start(&events->trees->watch, WATCH_MS);
}

void holt__tree_init(struct holt_events *events) {
  events->trees = holt_alloc(sizeof *events->trees);
  holt_list_init(&events->trees->all);
  holt_timer_init(&events->trees->watch, events->env, on_watch, events);
  holt_timer_init(&events->trees->confirm, events->env, holt__grafts_confirm, events);
}

void holt__tree_free(struct holt_events *events) {
  HOLT_ASSERT(events->trees->own == NULL);
  holt_timer_stop(&events->trees->confirm);
  holt_map_free(&events->trees->grafts);
  free(events->trees);
}

bool holt__tree_is_off(const struct holt_events *events) {
  return events->trees->state == HOLT_TREE_OFF;
}

void holt_events_without_tree(struct holt_events *events) {
  HOLT_MOVE(MOVES, events->trees->state, HOLT_TREE_OFF);
}

uint64_t holt__tree_flooded(const struct holt_events *events) {
  return events->trees->own != NULL ? events->trees->own->flooded : events->sequence;
}

/* --- Choosing listeners --------------------------------------------------------------------------- */

static struct holt_listener *add_listener(struct holt_own_tree *tree, const struct holt_vertex *vertex) {
  struct holt_listener *listener = holt_alloc(sizeof *listener);
  holt_map_set(&tree->by_boot, vertex->boot, listener);
  listener->vertex = vertex;
  listener->first = holt__link_of(way_to(vertex)->first);
  listener->bit = (uint64_t)1 << tree->listener_count;
  /* A neighbour is held to the window of its link. One further away must not fill the links of its relays. */
  listener->bytes_max = holt_link_window(listener->first->link) * (way_to(vertex)->hops == 1 ? 2 : 1);
  holt__gate_init(&listener->gate);
  tree->listeners[tree->listener_count++] = listener;
  holt__limbs_add(&tree->limbs, listener->first, listener->bit);
  return listener;
}

/* The rules of a neighbour are known here. For a listener further away, its last relay applies them. */
static bool may_hear(const struct holt_own_tree *tree, const struct holt_vertex *vertex) {
  const struct holt_way *way =
      way_to(vertex)->first != NULL ? way_to(vertex) : &vertex->way[HOLT_VIEW_BRANCHES];
  if (way->hops > 1 || way->first->last.hears_all) return true;
  return holt_link_may(holt__link_of(way->first)->link, HOLT_MAY_HEAR, tree->subject, tree->len);
}

static void choose(void *arg, void *owner) {
  struct holt_own_tree *tree = arg;
  const struct holt_vertex *vertex = owner;
  if (vertex->way[HOLT_VIEW_BRANCHES].hops == 0) return; /* it has left the graph */
  if (!may_hear(tree, vertex)) return;
  struct holt_listener *listener = holt_map_get(&tree->by_boot, vertex->boot);
  if (listener == NULL && way_to(vertex)->first != NULL && tree->listener_count < HOLT_TREE_LISTENERS_MAX)
    listener = add_listener(tree, vertex);
  if (listener != NULL)
    tree->mask |= listener->bit;
  else if (!HOLT_HAS_BUG(HOLT_BUS_BUG_TREE_SKIP_ABSENT))
    tree->is_whole = false;
}

/* Where a crowd listens in a sparse graph, such as a large ring, a tree saves few links, and each
 * confirmation crosses many. */
static bool is_worthwhile(const struct holt_own_tree *tree) {
  size_t listeners = (size_t)__builtin_popcountll(tree->mask);
  return listeners < CROWD || 4 * listeners < 3 * (tree->reach.link_ends / 2);
}

/* Sets `mask`. False: the tree cannot reach every listener, or flooding costs less. */
static bool match(struct holt_events *events, struct holt_own_tree *tree, struct holt_buf subject) {
  if (tree->changes != holt_graph_changes(events->graph, HOLT_LSA_INTEREST) || tree->len != subject.len ||
      memcmp(tree->subject, subject.data, subject.len) != 0) {
    memcpy(tree->subject, subject.data, tree->len = subject.len);
    tree->changes = holt_graph_changes(events->graph, HOLT_LSA_INTEREST);
    tree->mask = 0;
    tree->is_whole = true;
    holt_graph_listeners(events->graph, subject, choose, tree);
    tree->is_whole = tree->is_whole && is_worthwhile(tree);
  }
  return tree->is_whole;
}

/* --- Emitting ------------------------------------------------------------------------------------- */

static struct holt_own_tree *begin(struct holt_events *events) {
  /* Otherwise the first event would wait for a repair of the numbers that were passed over. */
  holt__pending_summaries_tell_all(events);
  struct holt_own_tree *tree = events->trees->own = holt_alloc(sizeof *tree);
  HOLT_MOVE(MOVES, events->trees->state, HOLT_TREE_BEGUN);
  tree->first = events->sequence + 1;
  tree->flooded = events->sequence;
  tree->flooded_changes = holt_graph_changes(events->graph, HOLT_LSA_INTEREST);
  tree->route_changes = holt_graph_changes(events->graph, HOLT_LSA_ROUTE);
  tree->used_ms = tree->flooded_ms = holt_env_now_ms(events->env);
  HOLT_LIST_EACH(&events->links, node, next)
    if (!holt_link_is_up(HOLT_CONTAINER(node, struct holt_events_link, node)->link)) tree->has_absent = true;
  tree->reach = holt_graph_span(events->graph);
  holt_timer_start(&events->trees->watch, WATCH_MS);
  return tree;
}

static struct holt_listener *lowest_of(const struct holt_own_tree *tree, uint64_t mask) {
  return tree->listeners[__builtin_ctzll(mask)];
}

static int wait_for(struct holt_events *events, struct holt_listener *listener, struct holt_buf subject) {
  uint64_t now = holt_env_now_ms(events->env);
  const char *name = listener->vertex->name;
  if (listener->full_ms == 0) listener->full_ms = now | 1;
  if (*name != '\0') holt__slow_note(events, name, now - oldest(&listener->unconfirmed)->born_ms, false);
  return holt__gate_refuse(events, &listener->gate, subject);
}

/* 0, HOLT_EAGAIN, or HOLT_ENOTFOUND when the tree has ended. */
static int find_room(struct holt_events *events, struct holt_own_tree *tree, struct holt_buf subject,
                     size_t size, bool has_turn) {
  for (size_t i = 0; i < tree->limbs.count; i++) {
    struct holt_events_link *el = tree->limbs.items[i].el;
    if ((tree->limbs.items[i].mask & tree->mask) == 0) continue;
    if (size > el->edge->frame_max) return give_up(events, REST_MS);
    int rc = holt__find_room(el, subject, size, has_turn);
    if (rc != 0) return rc == HOLT_EAGAIN ? rc : give_up(events, REST_MS);
  }
  for (uint64_t mask = tree->mask; mask != 0; mask &= mask - 1) {
    struct holt_listener *listener = lowest_of(tree, mask);
    if (!has_turn && holt__gate_holds(events, &listener->gate, subject)) return HOLT_EAGAIN;
    if (listener->bytes > 0 && listener->bytes + cost_of(size) > listener->bytes_max)
      return wait_for(events, listener, subject);
  }
  return 0;
}

static void graft(struct holt_events *events, const struct holt_own_tree *tree, const struct holt_vertex *to,
                  uint8_t index, uint64_t batch_bytes) {
  uint8_t rest[HOLT_TREE_HOPS_MAX * 8];
  for (const struct holt_vertex *at = to; way_to(at)->before != NULL; at = way_to(at)->before)
    holt_put_u64(rest + 8 * (size_t)(way_to(at)->hops - 2), at->boot);
  struct holt_graft_order order = {.tree = {events->boot, tree->first},
                                   .index = index,
                                   .batch_bytes = (uint32_t)batch_bytes,
                                   .rest = holt_buf(rest, 8 * (size_t)(way_to(to)->hops - 1))};
  holt__graft_send(holt__link_of(way_to(to)->first), &order);
}

static void announce(struct holt_events *events, struct holt_own_tree *tree) {
  struct holt_vertex *const *all = tree->reach.all;
  size_t count = tree->reach.count;
  for (size_t i = 0; i < count; i++)
    if (way_to(all[i])->first == NULL || way_to(all[i])->hops == HOLT_TREE_HOPS_MAX) return;
  for (size_t i = 0; i < count; i++) graft(events, tree, all[i], HOLT_TREE_NO_BIT, 0);
  HOLT_MOVE(MOVES, events->trees->state, HOLT_TREE_ANNOUNCED);
}

static void send_along(struct holt_events *events, struct holt_own_tree *tree, struct holt_msg *msg,
                       struct holt_msg *kept) {
  for (uint64_t mask = tree->mask; mask != 0; mask &= mask - 1) {
    struct holt_listener *listener = lowest_of(tree, mask);
    if (listener->sent == 0)
      graft(events, tree, listener->vertex, (uint8_t)__builtin_ctzll(mask), listener->bytes_max / 16);
    if (listener->received >= listener->sent) listener->silent_ms = msg->born_ms;
    listener->sent = msg->tag[1];
    if (!HOLT_HAS_BUG(HOLT_BUS_BUG_TREE_TRUST_RELAY) || way_to(listener->vertex)->hops == 1)
      push(listener, kept);
  }
  for (size_t i = 0; i < tree->limbs.count; i++)
    if ((tree->limbs.items[i].mask & tree->mask) != 0) holt__send(tree->limbs.items[i].el, msg);
}

int holt__tree_emit(struct holt_events *events, const struct holt_wire_event *wire, bool has_turn,
                    struct holt_err *err) {
  struct holt_own_tree *tree = events->trees->own;
  uint64_t now = holt_env_now_ms(events->env);
  size_t size = holt_wire_event_size(wire) + HOLT_TREE_MASK_BYTES;
  if (size > events->frame_max || holt_overlay_is_behind(events->overlay)) {
    holt__tree_end(events);
    return HOLT_ENOTFOUND;
  }
  if (tree == NULL && now < events->trees->rest_until_ms) return HOLT_ENOTFOUND;
  if (tree == NULL && now < holt__paused_until_ms(events))
    return HOLT_ENOTFOUND; /* It would overtake a replay. */
  if (tree == NULL) tree = begin(events);
  if (!match(events, tree, wire->subject)) return give_up(events, REST_MS);
  int rc = find_room(events, tree, wire->subject, size, has_turn);
  if (rc != 0) return rc;
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_TREE_EVENT, size);
  if (msg == NULL) return holt_err_code(err, HOLT_ENOMEM);
  holt_wire_event_write(msg->data, wire);
  holt_put_u64(msg->data + size - HOLT_TREE_MASK_BYTES, tree->mask);
  msg->tag[0] = wire->boot;
  msg->tag[1] = wire->sequence;
  msg->born_ms = tree->used_ms = now;
  struct holt_msg *plain = tree->has_absent ? holt_event_msg(wire, now) : NULL;
  events->sequence++;
  holt__trace(events, HOLT_STEP_EMITTED, wire);
  if (wire->sequence == 1) announce(events, tree);
  send_along(events, tree, msg, plain != NULL ? plain : msg);
  holt_links_keep_event(events->overlay->links, plain != NULL ? plain : msg);
  holt_msg_release(plain);
  holt_msg_release(msg);
  return 0;
}

/* --- Confirmations -------------------------------------------------------------------------------- */

static void on_confirm(const struct holt_events_link *from, struct holt_reader *in) {
  struct holt_events *events = from->events;
  const struct holt_own_tree *tree = events->trees->own;
  struct holt_confirmation said = holt__confirmation_read(in);
  if (in->failed || said.index >= tree->listener_count) return;
  struct holt_listener *listener = tree->listeners[said.index];
  if (listener->first != from || said.received > listener->sent || said.done > said.received) return;
  if (said.received > listener->received) {
    listener->received = said.received;
    listener->silent_ms = holt_env_now_ms(events->env);
  }
  size_t count = listener->unconfirmed.count;
  release_up_to(listener, said.done);
  if (listener->unconfirmed.count == count) return;
  listener->full_ms = 0;
  holt__gate_open(events, &listener->gate);
}

void holt__tree_progress(const struct holt_events_link *el) {
  const struct holt_own_tree *tree = el->events->trees->own;
  for (size_t i = 0; tree != NULL && i < tree->listener_count; i++) {
    struct holt_listener *listener = tree->listeners[i];
    if (listener->first != el || way_to(listener->vertex)->hops > 1) continue;
    listener->silent_ms = holt_env_now_ms(el->events->env);
  }
}

void holt__tree_hear(struct holt_events_link *from, enum holt_gossip_kind kind, struct holt_reader in) {
  struct holt_events *events = from->events;
  struct holt_buf body = holt_buf(in.at - 1, holt_reader_left(&in) + 1); /* with its kind */
  struct holt_tree_name name = holt__tree_name_read(&in);
  if (in.failed) return;
  bool is_own = events->trees->own != NULL && name.first == events->trees->own->first;
  if (name.boot != events->boot)
    holt__graft_pass_up(from, name, kind == HOLT_GOSSIP_CUT, body);
  else if (is_own && kind == HOLT_GOSSIP_CONFIRM)
    on_confirm(from, &in);
  else if (is_own && holt_link_may_all(from->link, HOLT_MAY_EMIT))
    give_up(events, FAULT_REST_MS);
}
