/* graft.c - this node as a relay or a listener in the tree of another node.
 *
 * - GRAFT names the way to one listener. A relay notes the next link for that bit, and passes the rest on.
 *   Without a bit it only says that the origin begins to emit: whatever is missing from now on is a gap.
 * - An event goes over the links of its bits, and to the handlers if it has the bit of this node.
 * - The listener confirms what it has received and what it has dealt with, soon, after a batch, and before it
 * closes.
 * - PRUNE: the tree has ended.
 * - Whatever keeps an event from its way cuts the graft: a link that falls, is stalled or has rules, an event
 *   that is too old or too large. CUT goes to the origin, PRUNE to the nodes behind, and later events of that
 *   tree are ignored. */
#include <stdlib.h>

#include "base/mem.h"
#include "events/events_impl.h"

enum { CONFIRM_MS = 50, NAME_BYTES = 16, GRAFTS_MAX = 4096 };

struct child {
  struct holt_bus_link *bl;
  uint64_t mask;
};

struct holt_graft {
  struct holt_list node; /* in trees->all */
  struct holt_tree_name tree;
  struct holt_bus_link *parent;
  struct child *children;
  size_t child_count;
  uint64_t bits; /* all that were grafted here */
  /* As a listener. */
  uint64_t own;            /* its bit; 0: it only relays */
  uint64_t from, received; /* first and last number; 0: none */
  struct holt_list open;   /* events that its handlers are not done with, oldest first */
  uint64_t done_bytes, batch_bytes;
  bool has_news;
};

static void put_name(uint8_t *at, struct holt_tree_name tree) {
  holt_put_u64(at, tree.boot);
  holt_put_u64(at + 8, tree.first);
}

static struct holt_graft *find(const struct holt_bus *bus, struct holt_tree_name tree) {
  struct holt_graft *graft = holt_map_get(&bus->trees.grafts, tree.boot);
  return graft != NULL && graft->tree.first == tree.first ? graft : NULL;
}

static struct child *child_of(const struct holt_graft *graft, const struct holt_bus_link *bl) {
  for (size_t i = 0; i < graft->child_count; i++)
    if (graft->children[i].bl == bl) return &graft->children[i];
  return NULL;
}

/* --- Sending -------------------------------------------------------------------------------------- */

void holt__graft_send(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_graft_order *order) {
  struct holt_msg *msg = holt__bus_quiet_msg(bus, HOLT_WIRE_GRAFT, NAME_BYTES + 5 + order->rest.len);
  put_name(msg->data, order->tree);
  msg->data[NAME_BYTES] = order->index;
  holt_put_u32(msg->data + NAME_BYTES + 1, order->batch_bytes);
  if (order->rest.len > 0) memcpy(msg->data + NAME_BYTES + 5, order->rest.data, order->rest.len);
  holt_link_send(bl->link, HOLT_LANE_BUS, msg);
  holt_msg_release(msg);
}

void holt__graft_prune(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_tree_name tree) {
  if (!holt_link_is_up(bl->link)) return;
  struct holt_msg *msg = holt__bus_quiet_msg(bus, HOLT_WIRE_PRUNE, NAME_BYTES);
  put_name(msg->data, tree);
  holt_link_send(bl->link, HOLT_LANE_BUS, msg);
  holt_msg_release(msg);
}

static void send_cut(struct holt_bus *bus, struct holt_bus_link *parent, struct holt_tree_name tree) {
  uint8_t body[1 + NAME_BYTES] = {HOLT_GOSSIP_CUT};
  put_name(body + 1, tree);
  holt__gossip_send(bus, parent, holt_buf(body, sizeof body));
}

static void confirm(struct holt_bus *bus, struct holt_graft *graft) {
  uint8_t body[1 + NAME_BYTES + 17] = {HOLT_GOSSIP_CONFIRM};
  uint64_t done = graft->received;
  if (!holt_list_is_empty(&graft->open))
    done = HOLT_CONTAINER(graft->open.next, struct holt_bus_event, open)->event.sequence - 1;
  put_name(body + 1, graft->tree);
  body[1 + NAME_BYTES] = (uint8_t)__builtin_ctzll(graft->own);
  holt_put_u64(body + 2 + NAME_BYTES, graft->received);
  holt_put_u64(body + 10 + NAME_BYTES, done);
  holt__gossip_send(bus, graft->parent, holt_buf(body, sizeof body));
  graft->done_bytes = 0;
  graft->has_news = false;
}

bool holt__grafts_confirm(struct holt_bus *bus) {
  bool has_any = false;
  HOLT_LIST_EACH(&bus->trees.all, node, next) {
    struct holt_graft *graft = HOLT_CONTAINER(node, struct holt_graft, node);
    has_any = has_any || graft->has_news;
    if (graft->has_news) confirm(bus, graft);
  }
  return has_any;
}

static void on_confirm_due(void *arg) {
  holt__grafts_confirm(arg);
}

static void confirm_soon(struct holt_bus *bus, struct holt_graft *graft) {
  if (graft->has_news) return;
  graft->has_news = true;
  if (!holt_timer_is_active(&bus->trees.confirm)) holt_timer_start(&bus->trees.confirm, CONFIRM_MS);
}

void holt__graft_done(struct holt_bus_event *e) {
  struct holt_graft *graft = e->graft;
  e->graft = NULL;
  holt_list_remove(&e->open);
  graft->done_bytes += e->msg->len + HOLT_WIRE_HEADER;
  if (graft->done_bytes >= graft->batch_bytes)
    confirm(e->bus, graft);
  else
    confirm_soon(e->bus, graft);
}

/* --- Ending --------------------------------------------------------------------------------------- */

static void prune(struct holt_bus *bus, struct holt_graft *graft) {
  for (size_t i = 0; i < graft->child_count; i++) holt__graft_prune(bus, graft->children[i].bl, graft->tree);
  for (struct holt_list *node; (node = holt_list_shift(&graft->open)) != NULL;)
    HOLT_CONTAINER(node, struct holt_bus_event, open)->graft = NULL;
  holt_map_remove(&bus->trees.grafts, graft->tree.boot);
  holt_list_remove(&graft->node);
  free(graft->children);
  free(graft);
}

/* Returns false. */
static bool cut(struct holt_bus *bus, struct holt_graft *graft) {
  send_cut(bus, graft->parent, graft->tree);
  prune(bus, graft);
  return false;
}

void holt__grafts_link_down(struct holt_bus *bus, struct holt_bus_link *bl) {
  HOLT_LIST_EACH(&bus->trees.all, node, next) {
    struct holt_graft *graft = HOLT_CONTAINER(node, struct holt_graft, node);
    if (graft->parent == bl)
      prune(bus, graft);
    else if (child_of(graft, bl) != NULL)
      cut(bus, graft);
  }
}

void holt__graft_pass_up(struct holt_bus *bus, struct holt_bus_link *from, struct holt_tree_name tree,
                         bool is_cut, struct holt_buf body) {
  struct holt_graft *graft = find(bus, tree);
  if (graft == NULL || child_of(graft, from) == NULL) return;
  if (is_cut)
    cut(bus, graft);
  else
    holt__gossip_send(bus, graft->parent, body);
}

/* --- Growing -------------------------------------------------------------------------------------- */

static struct holt_graft *graft_new(struct holt_bus *bus, struct holt_bus_link *from,
                                    struct holt_tree_name tree) {
  struct holt_graft *older = holt_map_get(&bus->trees.grafts, tree.boot);
  if (older != NULL && older->tree.first > tree.first) return NULL;
  if (older != NULL) prune(bus, older);
  if (bus->trees.grafts.count == GRAFTS_MAX) return NULL;
  struct holt_graft *graft = holt_alloc(sizeof *graft);
  graft->tree = tree;
  graft->parent = from;
  holt_list_init(&graft->open);
  holt_list_push(&bus->trees.all, &graft->node);
  holt_map_set(&bus->trees.grafts, tree.boot, graft);
  return graft;
}

static struct holt_bus_link *link_to(const struct holt_bus *bus, uint64_t boot) {
  HOLT_LIST_EACH(&bus->links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (bl->neighbour.last.boot == boot && holt_graph_carries_trees(&bl->neighbour)) return bl;
  }
  return NULL;
}

static bool grow(struct holt_bus *bus, struct holt_graft *graft, struct holt_graft_order order) {
  uint64_t bit = order.index == HOLT_TREE_NO_BIT ? 0 : (uint64_t)1 << order.index;
  if ((graft->bits & bit) != 0) return false;
  graft->bits |= bit;
  if (order.rest.len == 0 && bit == 0) {
    holt__origins_expect(&bus->origins, graft->tree.boot, holt_env_now_ms(bus->env));
    return true;
  }
  if (order.rest.len == 0) {
    if (graft->own != 0) return false;
    graft->own = bit;
    graft->batch_bytes = order.batch_bytes;
    return true;
  }
  struct holt_bus_link *next = link_to(bus, holt_get_u64(order.rest.data));
  if (next == NULL || next == graft->parent) return false;
  struct child *child = child_of(graft, next);
  if (child == NULL) {
    graft->children = holt_realloc(graft->children, (graft->child_count + 1) * sizeof *graft->children);
    child = &graft->children[graft->child_count++];
    *child = (struct child){.bl = next};
  }
  child->mask |= bit;
  order.rest = holt_buf(order.rest.data + 8, order.rest.len - 8);
  holt__graft_send(bus, next, &order);
  return true;
}

static void on_graft(struct holt_bus *bus, struct holt_bus_link *from, struct holt_tree_name tree,
                     struct holt_reader *in) {
  struct holt_graft_order order = {.tree = tree, .index = holt_read_u8(in)};
  order.batch_bytes = holt_read_u32(in);
  order.rest = holt_read_bytes(in, holt_reader_left(in));
  if (in->failed || order.index > HOLT_TREE_NO_BIT || order.rest.len % 8 != 0 ||
      order.rest.len / 8 > HOLT_TREE_HOPS_MAX || tree.boot == bus->boot || tree.first == 0)
    return;
  struct holt_graft *graft = find(bus, tree);
  if (graft == NULL && holt_graph_carries_trees(&from->neighbour)) graft = graft_new(bus, from, tree);
  if (graft == NULL || graft->parent != from)
    send_cut(bus, from, tree);
  else if (!grow(bus, graft, order))
    cut(bus, graft);
}

/* --- Events --------------------------------------------------------------------------------------- */

static bool can_pass_on(const struct holt_graft *graft, uint64_t mask, size_t len) {
  for (size_t i = 0; i < graft->child_count; i++) {
    const struct holt_bus_link *bl = graft->children[i].bl;
    if ((graft->children[i].mask & mask) == 0) continue;
    if (len > bl->frame_max || holt_link_is_stalled(bl->link, HOLT_LANE_BUS)) return false;
  }
  return true;
}

/* False: flooding has come this far, so the tree has ended. */
static bool take(struct holt_bus *bus, struct holt_graft *graft, const struct holt_wire_event *wire) {
  struct holt_origin *origin = holt__bus_origin_over(bus, graft->parent, wire->boot, wire->origin);
  if (graft->from == 0) graft->from = wire->sequence;
  struct holt_span span = {graft->from, wire->sequence};
  if (!holt__origin_take(&bus->origins, origin, graft->tree.first - 1, span, holt_env_now_ms(bus->env)))
    return false;
  graft->received = wire->sequence;
  confirm_soon(bus, graft);
  return true;
}

static bool on_event(struct holt_bus *bus, struct holt_bus_link *from,
                     const struct holt_link_message *message) {
  struct holt_wire_event wire;
  bus->stats.received++;
  if (message->body.len < HOLT_TREE_MASK_BYTES) return false;
  struct holt_buf body = holt_buf(message->body.data, message->body.len - HOLT_TREE_MASK_BYTES);
  uint64_t mask = holt_get_u64(body.data + body.len);
  if (!holt__bus_read_event(bus, body, &wire)) return false;
  struct holt_graft *graft = holt_map_get(&bus->trees.grafts, wire.boot);
  if (graft == NULL || graft->parent != from || wire.sequence < graft->tree.first) return false;
  if (message->age_ms > bus->buffer_timeout_ms || wire.hops == UINT8_MAX ||
      !can_pass_on(graft, mask, message->body.len))
    return cut(bus, graft);
  struct holt_bus_event *e = holt__event_new(bus, from, message, &wire);
  if (e == NULL) return cut(bus, graft);
  e->msg->type = HOLT_WIRE_TREE_EVENT;
  bool is_for_us = (mask & graft->own) != 0;
  if (is_for_us && !take(bus, graft, &wire)) {
    cut(bus, graft);
  } else {
    holt__bus_trace(bus, HOLT_STEP_RECEIVED, &wire, wire.subject);
    if (graft->child_count > 0) holt__interest_hurry(bus);
    for (size_t i = 0; i < graft->child_count; i++)
      if ((graft->children[i].mask & mask) != 0) holt__bus_pass_on(bus, graft->children[i].bl, e);
    if (is_for_us) {
      e->graft = graft;
      holt_list_push(&graft->open, &e->open);
      if (holt__fanout_is_needed(bus, &wire)) {
        holt__fanout_match(bus, &wire);
        holt__fanout_send(bus, &wire, e);
      }
      holt__bus_hand_out(bus, e, holt__subs_match(&bus->subs, e->event.subject, e->event.subject_len));
    }
  }
  holt_event_done(&e->event);
  return true;
}

bool holt__graft_hear(struct holt_bus *bus, struct holt_bus_link *from,
                      const struct holt_link_message *message) {
  if (message->type == HOLT_WIRE_TREE_EVENT) return on_event(bus, from, message);
  struct holt_reader in = holt_reader(message->body);
  struct holt_tree_name tree = {.boot = holt_read_u64(&in)};
  tree.first = holt_read_u64(&in);
  struct holt_graft *graft = find(bus, tree);
  if (message->type == HOLT_WIRE_GRAFT)
    on_graft(bus, from, tree, &in);
  else if (graft != NULL && graft->parent == from)
    prune(bus, graft);
  return false;
}

/* --- Life ----------------------------------------------------------------------------------------- */

void holt__grafts_init(struct holt_bus *bus) {
  holt_list_init(&bus->trees.all);
  holt_timer_init(&bus->trees.confirm, bus->env, on_confirm_due, bus);
}

void holt__grafts_free(struct holt_bus *bus) {
  holt_timer_stop(&bus->trees.confirm);
  holt_map_free(&bus->trees.grafts);
}
