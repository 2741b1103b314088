/* bus_invariants.c - see bus_invariants.h. Each function returns NULL, or the condition that is false. */
#include "sim/bus_invariants.h"

#include "bus/events/core/core.h"
#include "bus/events/delivery/delivery.h"
#include "bus/events/origins/origins_impl.h"
#include "bus/events/tree/tree_impl.h"
#include "net/link/handshake/handshake.h"
#include "net/link/remote/remote_impl.h"
#include "net/link/resend/resend_impl.h"

enum { WALK_EVERY = 64 };

#define REQUIRE(condition)                                                                                   \
  do {                                                                                                       \
    if (!(condition)) return #condition;                                                                     \
  } while (0)
#define CHECK(call)                                                                                          \
  do {                                                                                                       \
    const char *broken = (call);                                                                             \
    if (broken != NULL) return broken;                                                                       \
  } while (0)

/* --- Links ---------------------------------------------------------------------------------------- */

static const char *walk_ring(const struct holt_ring *ring) {
  uint64_t bytes = 0, quiet = 0;
  for (size_t i = 0; i < ring->count; i++) {
    const struct holt_msg *msg = holt__ring_at(ring, i);
    REQUIRE(i >= ring->blank || msg->len == 0);
    bytes += msg->len;
    quiet += msg->is_quiet;
  }
  REQUIRE(bytes == ring->bytes && quiet == ring->quiet);
  return NULL;
}

static const char *walk_lane(const struct holt_lane_out *out) {
  uint64_t cost = 0;
  for (size_t i = 0; i < out->written; i++) {
    const struct holt_msg *msg = holt__ring_at(&out->unacked, i);
    cost += holt__cost(msg->type == HOLT_WIRE_EMPTY ? (size_t)msg->tag[0] : msg->len);
  }
  REQUIRE(cost == out->written_cost);
  CHECK(walk_ring(&out->unacked));
  return walk_ring(&out->pending);
}

static const char *check_link(const struct holt_link *link, bool walks) {
  REQUIRE(holt__link_is_ending(link) == !holt_list_is_empty(&link->of_doomed));
  if (holt__link_is_ending(link)) return NULL; /* its lanes may have been emptied */
  REQUIRE((link->state == HOLT_LINK_UP) == holt_link_is_up(link));
  REQUIRE(link->state == HOLT_LINK_AWAY || link->connects > 0);
  REQUIRE(link->conn == NULL || holt__handshake_link_of(link->conn) == link);
  for (int lane = 0; lane < HOLT_LANE_COUNT; lane++) {
    if (!holt_lane_is_numbered((enum holt_lane)lane)) continue;
    const struct holt_lane_out *out = &link->resend->out[lane];
    const struct holt_lane_in *in = &link->resend->in[lane];
    REQUIRE(out->written <= out->unacked.count);
    REQUIRE(in->acked <= in->done && in->done <= in->received);
    REQUIRE((in->done == in->received) == (in->open_cost == 0));
    if (walks) CHECK(walk_lane(out));
  }
  return NULL;
}

static const char *check_links(const struct holt_links *links, bool walks) {
  uint32_t connected = 0;
  HOLT_LIST_EACH(&links->remotes->links, node, next)
    CHECK(check_link(HOLT_CONTAINER(node, struct holt_link, node), walks));
  HOLT_LIST_EACH(&links->remotes->clients, node, next) {
    const struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    CHECK(check_link(link, walks));
    connected += link->conn != NULL;
  }
  REQUIRE(connected == links->remotes->client_count);
  return NULL;
}

/* --- Origins -------------------------------------------------------------------------------------- */

static const char *check_origin(const struct holt_origin *origin) {
  REQUIRE((origin->state == HOLT_ORIGIN_HEARD) == (origin->highest > 0 || origin->taken_count > 0));
  REQUIRE((origin->hole_count == 0) == holt_list_is_empty(&origin->holed));
  REQUIRE(origin->hole_count <= HOLT_HOLES_MAX && origin->taken_count <= HOLT_TAKEN_MAX);
  uint64_t below = 0;
  for (size_t i = 0; i < origin->hole_count; below = origin->holes[i++].to)
    REQUIRE(below < origin->holes[i].from && origin->holes[i].from <= origin->holes[i].to);
  REQUIRE(below <= origin->highest);
  below = 0;
  for (size_t i = 0; i < origin->taken_count; below = origin->taken[i++].to)
    REQUIRE(below < origin->taken[i].from && origin->taken[i].from <= origin->taken[i].to);
  return NULL;
}

static const char *check_origins(const struct holt_origins *origins, bool walks) {
  if (!walks) return origins->latest != NULL ? check_origin(origins->latest) : NULL;
  size_t count = 0, holed = 0;
  HOLT_LIST_EACH(&origins->used, node, next) {
    const struct holt_origin *origin = HOLT_CONTAINER(node, struct holt_origin, node);
    CHECK(check_origin(origin));
    count++;
    holed += origin->hole_count > 0;
  }
  HOLT_LIST_EACH(&origins->holed, node, next) holed--;
  REQUIRE(count == origins->by_boot.count && holed == 0);
  return NULL;
}

/* --- Trees ---------------------------------------------------------------------------------------- */

static const char *walk_queue(const struct holt_own_tree *tree, const struct holt_listener *listener) {
  const struct holt_tree_queue *queue = &listener->unconfirmed;
  uint64_t bytes = 0, below = tree->flooded;
  for (size_t i = 0; i < queue->count; i++) {
    const struct holt_msg *msg = queue->slots[(queue->head + i) & (queue->cap - 1)];
    REQUIRE(below < msg->tag[1]);
    below = msg->tag[1];
    bytes += holt__cost(msg->len);
  }
  REQUIRE(queue->count == 0 || below == listener->sent);
  REQUIRE(bytes == listener->bytes);
  return NULL;
}

static const char *check_tree(const struct holt_events *events, bool walks) {
  const struct holt_own_tree *tree = events->trees->own;
  enum holt_tree_state state = events->trees->state;
  REQUIRE((tree != NULL) == (state == HOLT_TREE_BEGUN || state == HOLT_TREE_ANNOUNCED));
  if (tree == NULL) return NULL;
  REQUIRE(state != HOLT_TREE_ANNOUNCED || tree->first == 1);
  REQUIRE(tree->first - 1 <= tree->flooded && tree->flooded <= events->sequence);
  uint64_t bits = 0;
  for (size_t i = 0; i < tree->listener_count; i++) {
    const struct holt_listener *listener = tree->listeners[i];
    REQUIRE(listener->received <= listener->sent && listener->sent <= events->sequence);
    if (walks) CHECK(walk_queue(tree, listener));
    bits |= listener->bit;
  }
  REQUIRE((tree->mask & ~bits) == 0);
  for (size_t i = 0; i < tree->limbs.count; bits &= ~tree->limbs.items[i++].mask)
    REQUIRE((tree->limbs.items[i].mask & ~bits) == 0);
  REQUIRE(bits == 0); /* each listener is behind exactly one limb */
  return NULL;
}

static const char *walk_graft(const struct holt_graft *graft) {
  REQUIRE((graft->own & (graft->own - 1)) == 0 && (graft->own & ~graft->bits) == 0);
  REQUIRE(graft->own != 0 || (graft->received == 0 && !graft->has_news));
  REQUIRE(graft->from <= graft->received);
  uint64_t below = graft->tree.first - 1;
  HOLT_LIST_EACH(&graft->open, node, next) {
    const struct holt_delivery *e = HOLT_CONTAINER(node, struct holt_delivery, open);
    REQUIRE(e->graft == graft && below < e->event.sequence && e->event.sequence <= graft->received);
    below = e->event.sequence;
  }
  return NULL;
}

const char *holt_bus_sim_check(struct holt_node *node, unsigned step) {
  const struct holt_events *events = holt_node_events(node);
  bool walks = step % WALK_EVERY == 0;
  CHECK(check_links(holt_node_links(node), walks));
  CHECK(check_origins(events->origins, walks));
  CHECK(check_tree(events, walks));
  if (!walks) return NULL;
  HOLT_LIST_EACH(&events->trees->all, at, next)
    CHECK(walk_graft(HOLT_CONTAINER(at, struct holt_graft, node)));
  return NULL;
}
