/* messages.c - GRAFT, PRUNE, CONFIRM and CUT as bytes. Each begins with the name of its tree. */
#include "base/assert.h"
#include "bus/events/tree/tree_impl.h"

enum { NAME_BYTES = 16 };

struct holt_tree_name holt__tree_name_read(struct holt_reader *in) {
  uint64_t boot = holt_read_u64(in);
  return (struct holt_tree_name){boot, holt_read_u64(in)};
}

static uint8_t *put_name(uint8_t *at, struct holt_tree_name tree) {
  holt_put_u64(at, tree.boot);
  holt_put_u64(at + 8, tree.first);
  return at + NAME_BYTES;
}

void holt__graft_send(struct holt_events_link *el, const struct holt_graft_order *order) {
  uint8_t body[NAME_BYTES + 5 + 8 * HOLT_TREE_HOPS_MAX], *at = put_name(body, order->tree);
  HOLT_ASSERT(order->rest.len / 8 <= HOLT_TREE_HOPS_MAX);
  at[0] = order->index;
  holt_put_u32(at + 1, order->batch_bytes);
  if (order->rest.len > 0) memcpy(at + 5, order->rest.data, order->rest.len);
  holt_edge_send(el->edge, HOLT_LANE_BUS, HOLT_WIRE_GRAFT, holt_buf(body, NAME_BYTES + 5 + order->rest.len));
}

struct holt_graft_order holt__graft_read(struct holt_reader *in, struct holt_tree_name tree) {
  struct holt_graft_order order = {.tree = tree, .index = holt_read_u8(in)};
  order.batch_bytes = holt_read_u32(in);
  order.rest = holt_read_bytes(in, holt_reader_left(in));
  return order;
}

void holt__graft_prune(struct holt_events_link *el, struct holt_tree_name tree) {
  uint8_t body[NAME_BYTES];
  put_name(body, tree);
  if (holt_link_is_up(el->link))
    holt_edge_send(el->edge, HOLT_LANE_BUS, HOLT_WIRE_PRUNE, holt_buf(body, sizeof body));
}

void holt__cut_send(struct holt_events_link *parent, struct holt_tree_name tree) {
  uint8_t body[1 + NAME_BYTES] = {HOLT_GOSSIP_CUT};
  put_name(body + 1, tree);
  holt_edge_gossip(parent->edge, holt_buf(body, sizeof body));
}

void holt__confirmation_send(struct holt_events_link *parent, struct holt_tree_name tree,
                             struct holt_confirmation confirmation) {
  uint8_t body[1 + NAME_BYTES + 17] = {HOLT_GOSSIP_CONFIRM}, *at = put_name(body + 1, tree);
  at[0] = confirmation.index;
  holt_put_u64(at + 1, confirmation.received);
  holt_put_u64(at + 9, confirmation.done);
  holt_edge_gossip(parent->edge, holt_buf(body, sizeof body));
}

struct holt_confirmation holt__confirmation_read(struct holt_reader *in) {
  struct holt_confirmation confirmation = {.index = holt_read_u8(in)};
  confirmation.received = holt_read_u64(in);
  confirmation.done = holt_read_u64(in);
  return confirmation;
}
