/* relay.c - this node as a relay or a listener in the tree of another node.
 *
 * - GRAFT names the way to one listener. A relay notes the next link for that bit, and passes the rest on.
 *   Without a bit it only says that the origin begins to emit: whatever is missing from now on is a gap.
 * - An event goes over the links of its bits, and to the handlers if it has the bit of this node.
 * - A listener confirms what it has received and what it has dealt with: soon, after a batch, and before it
 *   closes.
 * - A node with rules can be the origin or a listener, but no relay. In place of an event that it may not
 * hear it gets a placeholder, which has the number and no bits.
 * - PRUNE: the tree has ended.
 * - Whatever keeps an event from its way cuts the graft: a link that falls, is stalled or has rules, an event
 *   that is too old or too large. CUT goes to the origin, PRUNE to the nodes behind, and later events of that
 *   tree are ignored. */
#include <stdlib.h>

#include "base/cold.h"
#include "base/mem.h"
#include "bus/events/deliver.h"
#include "bus/events/repair/repair.h"
#include "bus/events/send/send.h"
#include "bus/events/tree/tree_impl.h"

enum { GRAFTS_MAX = 4096, CONFIRM_MS = 50 };

static struct holt_graft *find(const struct holt_events *events, struct holt_tree_name tree) {
  struct holt_graft *graft = holt_map_get(&events->trees->grafts, tree.boot);
  return graft != NULL && graft->tree.first == tree.first ? graft : NULL;
}

static struct holt_limb *limb_of(const struct holt_limbs *limbs, const struct holt_events_link *el) {
  for (size_t i = 0; i < limbs->count; i++)
    if (limbs->items[i].el == el) return &limbs->items[i];
  return NULL;
}

void holt__limbs_add(struct holt_limbs *limbs, struct holt_events_link *el, uint64_t bit) {
  if (limb_of(limbs, el) == NULL) {
    limbs->items = holt_grow(limbs->items, limbs->count, &limbs->cap, sizeof *limbs->items);
    limbs->items[limbs->count++] = (struct holt_limb){.el = el};
  }
  limb_of(limbs, el)->mask |= bit;
}

/* --- Confirming ----------------------------------------------------------------------------------- */

static void confirm(struct holt_graft *graft) {
  struct holt_confirmation confirmation = {
      .index = (uint8_t)__builtin_ctzll(graft->own), .received = graft->received, .done = graft->received};
  if (!holt_list_is_empty(&graft->open))
    confirmation.done = HOLT_CONTAINER(graft->open.next, struct holt_delivery, open)->event.sequence - 1;
  holt__confirmation_send(graft->parent, graft->tree, confirmation);
  graft->done_bytes = 0;
  graft->has_news = false;
}

void holt__grafts_confirm(void *arg) {
  struct holt_events *events = arg;
  HOLT_LIST_EACH(&events->trees->all, node, next) {
    struct holt_graft *graft = HOLT_CONTAINER(node, struct holt_graft, node);
    if (graft->has_news) confirm(graft);
  }
}

static void confirm_soon(struct holt_events *events, struct holt_graft *graft) {
  if (graft->has_news) return;
  graft->has_news = true;
  if (!holt_timer_is_active(&events->trees->confirm)) holt_timer_start(&events->trees->confirm, CONFIRM_MS);
}

static void on_done(struct holt_delivery *e) {
  struct holt_graft *graft = e->graft;
  e->graft = NULL;
  holt_list_remove(&e->open);
  graft->done_bytes += e->msg->len + HOLT_WIRE_HEADER;
  if (graft->done_bytes >= graft->batch_bytes)
    confirm(graft);
  else
    confirm_soon(e->events, graft);
}

/* --- Ending --------------------------------------------------------------------------------------- */

static void prune(struct holt_events *events, struct holt_graft *graft) {
  for (size_t i = 0; i < graft->limbs.count; i++) holt__graft_prune(graft->limbs.items[i].el, graft->tree);
  for (struct holt_list *node; (node = holt_list_shift(&graft->open)) != NULL;)
    HOLT_CONTAINER(node, struct holt_delivery, open)->graft = NULL;
  holt_map_remove(&events->trees->grafts, graft->tree.boot);
  holt_list_remove(&graft->node);
  free(graft->limbs.items);
  free(graft);
}

/* Returns false. */
static bool cut(struct holt_events *events, struct holt_graft *graft) {
  holt__cut_send(graft->parent, graft->tree);
  prune(events, graft);
  return false;
}

void holt__grafts_link_down(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  HOLT_LIST_EACH(&events->trees->all, node, next) {
    struct holt_graft *graft = HOLT_CONTAINER(node, struct holt_graft, node);
    if (graft->parent == el)
      prune(events, graft);
    else if (limb_of(&graft->limbs, el) != NULL)
      cut(events, graft);
  }
}

void holt__graft_pass_up(struct holt_events_link *from, struct holt_tree_name tree, bool is_cut,
                         struct holt_buf body) {
  struct holt_graft *graft = find(from->events, tree);
  if (graft == NULL || limb_of(&graft->limbs, from) == NULL) return;
  if (is_cut)
    cut(from->events, graft);
  else
    holt_edge_gossip(graft->parent->edge, body);
}

/* --- Growing -------------------------------------------------------------------------------------- */

static struct holt_graft *graft_new(struct holt_events *events, struct holt_events_link *from,
                                    struct holt_tree_name tree) {
  struct holt_graft *older = holt_map_get(&events->trees->grafts, tree.boot);
  if (older != NULL && older->tree.first > tree.first) return NULL;
  if (older != NULL) prune(events, older);
  if (events->trees->grafts.count == GRAFTS_MAX) return NULL;
  struct holt_graft *graft = holt_alloc(sizeof *graft);
  graft->tree = tree;
  graft->parent = from;
  holt_list_init(&graft->open);
  holt_list_push(&events->trees->all, &graft->node);
  holt_map_set(&events->trees->grafts, tree.boot, graft);
  return graft;
}

static struct holt_events_link *link_to(const struct holt_events *events, uint64_t boot) {
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el->edge->neighbour.last.boot == boot && holt_graph_joins_trees(&el->edge->neighbour)) return el;
  }
  return NULL;
}

static bool grow(struct holt_events *events, struct holt_graft *graft, struct holt_graft_order order) {
  uint64_t bit = order.index == HOLT_TREE_NO_BIT ? 0 : (uint64_t)1 << order.index;
  if ((graft->bits & bit) != 0) return false;
  graft->bits |= bit;
  if (order.rest.len == 0 && bit == 0) {
    holt__origins_expect(events->origins, graft->tree.boot, holt_env_now_ms(events->env));
    return true;
  }
  if (order.rest.len == 0) {
    if (graft->own != 0) return false;
    graft->own = bit;
    graft->batch_bytes = order.batch_bytes;
    return true;
  }
  struct holt_events_link *next = link_to(events, holt_get_u64(order.rest.data));
  if (next == NULL || next == graft->parent) return false;
  if (order.rest.len > 8 && !holt_graph_carries_trees(&next->edge->neighbour)) return false;
  holt__limbs_add(&graft->limbs, next, bit);
  order.rest = holt_buf(order.rest.data + 8, order.rest.len - 8);
  holt__graft_send(next, &order);
  return true;
}

static void on_graft(struct holt_events *events, struct holt_events_link *from, struct holt_tree_name tree,
                     struct holt_reader *in) {
  struct holt_graft_order order = holt__graft_read(in, tree);
  if (in->failed || order.index > HOLT_TREE_NO_BIT || order.rest.len % 8 != 0 ||
      order.rest.len / 8 > HOLT_TREE_HOPS_MAX || tree.boot == events->boot || tree.first == 0)
    return;
  struct holt_graft *graft = find(events, tree);
  const struct holt_neighbour *parent = &from->edge->neighbour;
  bool is_allowed =
      tree.boot == parent->last.boot ? holt_graph_joins_trees(parent) : holt_graph_carries_trees(parent);
  if (events->gateway.is_sparse) is_allowed = false; /* A client is in no tree. */
  if (graft == NULL && is_allowed) graft = graft_new(events, from, tree);
  if (graft == NULL || graft->parent != from)
    holt__cut_send(from, tree);
  else if (!grow(events, graft, order))
    cut(events, graft);
}

/* --- Events --------------------------------------------------------------------------------------- */

static bool may(const struct holt_events_link *el, enum holt_right right, struct holt_buf subject) {
  return holt_link_may(el->link, right, (const char *)subject.data, subject.len);
}

static void send_placeholder(struct holt_events_link *el, const struct holt_wire_event *wire) {
  struct holt_wire_event blank = {.boot = wire->boot,
                                  .sequence = wire->sequence,
                                  .origin = wire->origin,
                                  .subject = holt_buf_text("_"),
                                  .payload = holt_buf_text("")};
  size_t size = holt_wire_event_size(&blank) + HOLT_TREE_MASK_BYTES;
  uint8_t *body = holt_alloc(size);
  holt_wire_event_write(body, &blank);
  holt__trace_link(el->events, HOLT_STEP_WITHHELD, wire->boot, wire->sequence, el->link);
  holt_edge_send(el->edge, HOLT_LANE_BUS, HOLT_WIRE_TREE_EVENT, holt_buf(body, size));
  free(body);
}

static void pass_on(struct holt_events_link *el, struct holt_delivery *e,
                    const struct holt_wire_event *wire) {
  if (may(el, HOLT_MAY_HEAR, wire->subject))
    holt__pass(el, e, e->msg);
  else
    send_placeholder(el, wire);
}

static bool can_pass_on(const struct holt_graft *graft, uint64_t mask, size_t len) {
  for (size_t i = 0; i < graft->limbs.count; i++) {
    const struct holt_events_link *el = graft->limbs.items[i].el;
    if ((graft->limbs.items[i].mask & mask) == 0) continue;
    if (len > el->edge->frame_max || holt_link_is_stalled(el->link, HOLT_LANE_BUS)) return false;
  }
  return true;
}

/* The numbers before the tree become a hole, or its events would overtake their repair. */
static HOLT_NOINLINE void miss_earlier(struct holt_events *events, const struct holt_graft *graft,
                                       struct holt_origin *origin) {
  const struct holt_vertex *vertex = holt_graph_find(events->graph, origin->boot);
  uint64_t flooded = graft->tree.first - 1;
  if (vertex == NULL || !holt_graph_has_advert(vertex)) return;
  if (holt_origin_latest(origin) < flooded)
    holt__origin_advance(events->origins, origin, flooded + 1, flooded, holt_env_now_ms(events->env));
}

/* Returns the origin. NULL: flooding has come this far, so the tree has ended. */
static struct holt_origin *take(struct holt_events *events, struct holt_graft *graft,
                                const struct holt_wire_event *wire) {
  struct holt_origin *origin = holt__origin_over(graft->parent, wire->boot, wire->origin);
  if (graft->from == 0) {
    graft->from = wire->sequence;
    miss_earlier(events, graft, origin);
  }
  struct holt_span span = {graft->from, wire->sequence};
  if (!holt__origin_take(events->origins, origin, graft->tree.first - 1, span, holt_env_now_ms(events->env)))
    return NULL;
  graft->received = wire->sequence;
  confirm_soon(events, graft);
  return origin;
}

/* Returns false. The origin counts the bytes of the whole event, so the confirmation waits for no batch. */
static bool on_placeholder(struct holt_events *events, struct holt_graft *graft,
                           const struct holt_wire_event *wire) {
  events->stats.received--;
  if (graft->own == 0 || take(events, graft, wire) == NULL) return cut(events, graft);
  holt_timer_start(&events->trees->confirm, 0);
  return false;
}

static bool on_event(struct holt_events_link *from, const struct holt_link_message *message) {
  struct holt_events *events = from->events;
  struct holt_wire_event wire;
  events->stats.received++;
  if (message->body.len < HOLT_TREE_MASK_BYTES) return false;
  struct holt_buf body = holt_buf(message->body.data, message->body.len - HOLT_TREE_MASK_BYTES);
  uint64_t mask = holt_get_u64(body.data + body.len);
  if (!holt_events_parse(events, body, &wire)) return false;
  struct holt_graft *graft = holt_map_get(&events->trees->grafts, wire.boot);
  if (graft == NULL || graft->parent != from || wire.sequence < graft->tree.first) return false;
  if (!may(from, HOLT_MAY_EMIT, wire.subject)) return cut(events, graft); /* the flood reports the breach */
  if (mask == 0) return on_placeholder(events, graft, &wire);
  if (message->age_ms > events->buffer_timeout_ms || wire.hops == UINT8_MAX ||
      !can_pass_on(graft, mask, message->body.len))
    return cut(events, graft);
  struct holt_delivery *e = holt__delivery_new(events, from->edge, message, &wire);
  if (e == NULL) return cut(events, graft);
  e->msg->type = HOLT_WIRE_TREE_EVENT;
  bool is_for_us = (mask & graft->own) != 0;
  struct holt_origin *origin = is_for_us ? take(events, graft, &wire) : NULL;
  if (is_for_us && origin == NULL) {
    cut(events, graft);
  } else {
    holt__trace(events, HOLT_STEP_RECEIVED, &wire);
    if (graft->limbs.count > 0 && wire.choices.len > 0) holt__report_barred(events, from->edge, &wire);
    if (graft->limbs.count > 0) holt_overlay_hurry_interest(events->overlay);
    for (size_t i = 0; i < graft->limbs.count; i++)
      if ((graft->limbs.items[i].mask & mask) != 0) pass_on(graft->limbs.items[i].el, e, &wire);
    if (is_for_us) {
      e->graft = graft;
      e->confirm = on_done;
      holt_list_push(&graft->open, &e->open);
      if (holt__awaits_repair(events, origin, e)) return true;
      const struct holt_match *match = holt__match_arrival(events, &wire);
      holt__deliver(events, e, &wire, match, holt__is_tapped(events, &wire) ? &wire : NULL);
    }
  }
  holt_event_done(&e->event);
  return true;
}

bool holt__graft_hear(struct holt_events_link *from, const struct holt_link_message *message) {
  struct holt_events *events = from->events;
  if (message->type == HOLT_WIRE_TREE_EVENT) return on_event(from, message);
  struct holt_reader in = holt_reader(message->body);
  struct holt_tree_name tree = holt__tree_name_read(&in);
  struct holt_graft *graft = find(events, tree);
  if (message->type == HOLT_WIRE_GRAFT)
    on_graft(events, from, tree, &in);
  else if (graft != NULL && graft->parent == from)
    prune(events, graft);
  return false;
}
