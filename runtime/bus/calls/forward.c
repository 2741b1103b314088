/* forward.c - sends replies and forwarded requests along their routes.
 *
 * - A route with room: the message is sent at once.
 * - No room: it waits in the queue of that link, which drains when the link reports room. A request leaves
 *   the queue, for another responder, when the link has taken nothing for a second.
 * - The link goes down: its queue looks for other routes on a later turn.
 * - No route: a request goes back to its caller, a reply waits for a route.
 * - The caller's deadline has passed: the message is dropped.
 * - HOLT_HELD_MAX bytes wait already: first, messages past their deadline are dropped; then a request goes
 *   back, and a large reply is replaced by a short error.
 * - The node closes before there is room: a request goes back, a large reply is replaced by a short error. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "bus/calls/calls_impl.h"

#define HOLT_HELD_MAX (64 * 1024 * 1024)
#define HOPE_MS       5000 /* how long a closing node waits for a route to open */
#define EXTRA         128  /* overhead of an entry besides its bytes */
#define SMALL         512  /* a reply of at most that many bytes is sent unchanged */
#define LOOK_MS       1000 /* interval of the search for expired messages */

struct held {
  struct holt_list node; /* in the queue of an edge, or in unrouted */
  uint64_t to;           /* boot */
  uint64_t until_ms;
  size_t size; /* Its part of held.bytes. A shared payload counts once: see its held_calls. */
  struct holt_msg *msg;
};

static void let_go(struct holt_calls *calls, struct held *h) {
  struct holt_msg *shared = h->msg->shared;
  if (shared != NULL && --shared->users.held_calls == 0) calls->held.bytes -= shared->len;
  calls->held.bytes -= h->size;
  holt_list_remove(&h->node);
  holt_msg_release(h->msg);
  free(h);
}

/* The request certainly did not run: its caller may ask another node. */
static void give_back(struct holt_calls *calls, struct held *h) {
  struct holt_msg *msg = holt_msg_retain(h->msg);
  let_go(calls, h);
  holt__give_back(calls, msg, false);
  holt_msg_release(msg);
}

static struct held *first_of(const struct holt_list *list) {
  /* The freed entry was removed from the ring, which the analyser does not see.
   * NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  return holt_list_is_empty(list) ? NULL : HOLT_CONTAINER(list->next, struct held, node);
}

/* NULL: the rules of the neighbour's certificate let it neither answer this request nor pass it on. */
static struct holt_edge *first_edge(struct holt_graph *graph, const struct holt_vertex *to,
                                    const struct holt_msg *msg) {
  struct holt_edge *edge = holt_edge_of(to->way[HOLT_VIEW_ROUTES].first);
  struct holt_wire_call call;
  if (msg->type != HOLT_WIRE_CALL || edge->neighbour.last.relays_all) return edge;
  if (holt_wire_call_read(holt_msg_head(msg), &call, NULL) != 0) return NULL;
  edge = holt_edge_of(holt_graph_way(graph, to, HOLT_OFFER_SERVICE, call.subject).first);
  return holt_link_may(edge->link, HOLT_MAY_SERVE, (const char *)call.subject.data, call.subject.len) ? edge
                                                                                                      : NULL;
}

/* The first edge on the route to a node, or NULL. A reply without a route takes the direct link to its caller
 * if that is a neighbour whose connection is down: it may come back. */
static struct holt_edge *edge_towards(struct holt_calls *calls, uint64_t boot, const struct holt_msg *msg) {
  const struct holt_vertex *to = holt_graph_route(calls->overlay->graph, boot);
  if (to != NULL) return first_edge(calls->overlay->graph, to, msg);
  bool is_reply = msg->type == HOLT_WIRE_REPLY;
  struct holt_link *link =
      calls->gateway.link_to != NULL ? calls->gateway.link_to(calls->gateway_arg, boot) : NULL;
  if (link != NULL) return is_reply || holt_link_is_up(link) ? holt_overlay_edge(calls->overlay, link) : NULL;
  HOLT_LIST_EACH(&calls->overlay->edges, node, next) {
    struct holt_edge *edge = HOLT_CONTAINER(node, struct holt_edge, node);
    if (is_reply && edge->is_neighbour && holt_link_boot(edge->link) == boot) return edge;
  }
  return NULL;
}

/* The requests in the queue of a link go back to their callers. */
static void give_requests_back(struct holt_calls *calls, struct holt_edge *edge) {
  struct holt_list requests; /* giving one back may add to the same queue */
  holt_list_init(&requests);
  HOLT_LIST_EACH(&holt__calls_edge(edge)->held, node, next) {
    if (HOLT_CONTAINER(node, struct held, node)->msg->type != HOLT_WIRE_CALL) continue;
    holt_list_remove(node);
    holt_list_push(&requests, node);
  }
  for (struct held *h; (h = first_of(&requests)) != NULL;) give_back(calls, h);
}

/* Send from the queue of a link. */
static void advance(struct holt_calls *calls, struct holt_edge *edge) {
  uint64_t now = holt_env_now_ms(calls->env);
  for (struct held *h; (h = first_of(&holt__calls_edge(edge)->held)) != NULL; let_go(calls, h)) {
    if (now >= h->until_ms) continue;
    int rc = holt_link_room(edge->link, HOLT_LANE_CALL, h->msg->len);
    if (rc == HOLT_ESTALLED) give_requests_back(calls, edge);
    if (rc != 0) return;
    holt_link_send(edge->link, HOLT_LANE_CALL, h->msg);
  }
}

static void route(struct holt_calls *calls, struct held *h) {
  struct holt_edge *edge = edge_towards(calls, h->to, h->msg);
  holt_list_remove(&h->node);
  if (edge == NULL && h->msg->type != HOLT_WIRE_REPLY) {
    give_back(calls, h);
    return;
  }
  struct holt_list *queue = edge != NULL ? &holt__calls_edge(edge)->held : &calls->held.unrouted;
  bool is_first = holt_list_is_empty(queue);
  holt_list_push(queue, &h->node);
  if (is_first && edge != NULL) advance(calls, edge);
}

static void drop_old(struct holt_calls *calls, struct holt_list *list) {
  HOLT_LIST_EACH(list, node, next) {
    struct held *h = HOLT_CONTAINER(node, struct held, node);
    if (holt_env_now_ms(calls->env) >= h->until_ms) let_go(calls, h);
  }
}

void holt__held_look_again(void *arg) {
  struct holt_calls *calls = arg;
  struct holt_list all;
  holt_list_init(&all);
  holt_list_move(&all, &calls->held.unrouted);
  drop_old(calls, &all);
  for (struct held *h; (h = first_of(&all)) != NULL;) route(calls, h);
}

/* NULL when memory is out. */
static struct holt_msg *reply_msg(const struct holt_wire_reply *reply, uint64_t born_ms) {
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_REPLY, holt_wire_reply_size(reply));
  if (msg == NULL) return NULL;
  holt_wire_reply_write(msg->data, reply);
  msg->born_ms = born_ms;
  return msg;
}

/* Replace a large reply by one with a short error. When memory is out, the large one stays. */
static void shorten(struct holt_msg **msg, const char *why) {
  struct holt_wire_reply reply;
  if ((*msg)->type != HOLT_WIRE_REPLY || (*msg)->len <= SMALL) return;
  if (holt_wire_reply_read(holt_buf((*msg)->data, (*msg)->len), &reply, NULL) != 0) return;
  reply.status = HOLT_REPLY_RAISED;
  reply.payload = holt_buf_text(why);
  struct holt_msg *small = reply_msg(&reply, (*msg)->born_ms);
  if (small == NULL) return;
  holt_msg_release(*msg);
  *msg = small;
}

/* Whether `len` more bytes exceed the limit, after messages past their deadline are dropped. */
static bool is_full_for(struct holt_calls *calls, size_t len) {
  uint64_t now = holt_env_now_ms(calls->env);
  if (calls->held.bytes + len > HOLT_HELD_MAX && now >= calls->held.look_ms) {
    calls->held.look_ms = now + LOOK_MS;
    drop_old(calls, &calls->held.unrouted);
    HOLT_LIST_EACH(&calls->overlay->edges, node, next)
      drop_old(calls, &holt__calls_edge(HOLT_CONTAINER(node, struct holt_edge, node))->held);
  }
  return calls->held.bytes + len > HOLT_HELD_MAX;
}

void holt__held_send(struct holt_calls *calls, uint64_t to, struct holt_msg *msg, uint64_t until_ms) {
  struct holt_edge *edge = edge_towards(calls, to, msg);
  if (edge != NULL && holt_list_is_empty(&holt__calls_edge(edge)->held) &&
      holt_link_room(edge->link, HOLT_LANE_CALL, msg->len) == 0) {
    holt_link_send(edge->link, HOLT_LANE_CALL, msg);
    holt_msg_release(msg);
    return;
  }
  bool is_full = is_full_for(calls, msg->len);
  if (is_full) shorten(&msg, "it ran, but too many answers wait for room on the way back");
  struct held *h = holt_alloc(sizeof *h);
  *h = (struct held){.to = to, .until_ms = until_ms, .size = holt_msg_head(msg).len + EXTRA, .msg = msg};
  holt_list_init(&h->node);
  calls->held.bytes += h->size;
  if (msg->shared != NULL && msg->shared->users.held_calls++ == 0) calls->held.bytes += msg->shared->len;
  if (is_full && msg->type == HOLT_WIRE_CALL)
    give_back(calls, h);
  else if (calls->held.bytes > 2 * (uint64_t)HOLT_HELD_MAX)
    let_go(calls, h); /* no room even for a short error: its caller runs into the deadline */
  else
    route(calls, h);
}

void holt__held_room(struct holt_calls *calls) {
  if (calls->held.bytes == 0) return;
  HOLT_LIST_EACH(&calls->overlay->edges, node, next)
    advance(calls, HOLT_CONTAINER(node, struct holt_edge, node));
}

/* --- Replies ----------------------------------------------------------------------------------------- */

void holt__reply(struct holt_calls *calls, struct holt_wire_reply reply, const char *code,
                 uint64_t until_ms) {
  struct holt_writer coded = {0};
  if (code[0] != '\0') {
    holt_write_bytes(&coded, reply.payload.data, reply.payload.len);
    holt_write_u8(&coded, 0);
    holt_write_bytes(&coded, code, strlen(code));
    reply.payload = holt_buf(coded.data, coded.len);
  }
  if (holt_wire_reply_size(&reply) > calls->overlay->frame_max) {
    reply.status = HOLT_REPLY_RAISED;
    reply.payload = holt_buf_text("the answer is larger than a frame");
  }
  if (reply.origin == calls->overlay->boot) {
    calls->loopback(calls, &reply);
  } else {
    struct holt_msg *msg = reply_msg(&reply, holt_env_now_ms(calls->env));
    if (msg != NULL) holt__held_send(calls, reply.origin, msg, until_ms);
  }
  holt_writer_free(&coded);
}

void holt__turn_down(struct holt_calls *calls, const struct holt_wire_call *wire,
                     struct holt_wire_reply reply, const char *code) {
  reply.origin = wire->origin;
  reply.id = wire->id;
  reply.responder = wire->target;
  reply.name = holt_buf_text(calls->overlay->name);
  holt__reply(calls, reply, code, holt_env_now_ms(calls->env) + HOLT_REPLY_WAIT_MS);
}

void holt__give_back(struct holt_calls *calls, const struct holt_msg *msg, bool was_sent) {
  struct holt_wire_call wire;
  struct holt_wire_reply reply = {.status = HOLT_REPLY_UNREACHABLE, .may_have_run = was_sent};
  if (msg->type == HOLT_WIRE_CALL && holt_wire_call_read(holt_msg_head(msg), &wire, NULL) == 0)
    holt__turn_down(calls, &wire, reply, "");
}

/* --- Life -------------------------------------------------------------------------------------------- */

bool holt__held_are_owed(const struct holt_calls *calls) {
  HOLT_LIST_EACH(&calls->overlay->edges, node, next)
    if (!holt_list_is_empty(&holt__calls_edge(HOLT_CONTAINER(node, struct holt_edge, node))->held))
      return true;
  HOLT_LIST_EACH(&calls->held.unrouted, other, after)
    if (holt_env_now_ms(calls->env) - HOLT_CONTAINER(other, struct held, node)->msg->born_ms < HOPE_MS)
      return true;
  return false;
}

void holt__held_give_up(struct holt_calls *calls) {
  holt__held_look_again(calls); /* a route may have changed on this turn */
  HOLT_LIST_EACH(&calls->overlay->edges, node, next)
    give_requests_back(calls, HOLT_CONTAINER(node, struct holt_edge, node));
  HOLT_LIST_EACH(&calls->overlay->edges, other, after) {
    struct holt_edge *edge = HOLT_CONTAINER(other, struct holt_edge, node);
    for (struct held *h; (h = first_of(&holt__calls_edge(edge)->held)) != NULL; let_go(calls, h)) {
      shorten(&h->msg, "it ran, but the node was closed before there was room for its answer");
      holt_link_send(edge->link, HOLT_LANE_CALL, h->msg);
    }
  }
}

void holt__held_free(struct holt_calls *calls) {
  HOLT_LIST_EACH(&calls->overlay->edges, node, next)
    holt_list_move(&calls->held.unrouted,
                   &holt__calls_edge(HOLT_CONTAINER(node, struct holt_edge, node))->held);
  for (struct held *h; (h = first_of(&calls->held.unrouted)) != NULL;) let_go(calls, h);
  HOLT_ASSERT(calls->held.bytes == 0);
  holt_post_cancel(&calls->held.look_again);
}
