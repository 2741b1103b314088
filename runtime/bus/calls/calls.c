/* calls.c - what the links bring and tell; life. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/calls/calls_impl.h"

#define CALLS_MAX    100000 /* 5 KB each, with the task that waits */
#define REQUESTS_MAX 100000 /* 2 KB each, with the handler's coroutine */

enum { MOVED_REPLY_MS = 1000 };

/* A caller further away may be too old to know of the status: it gets an error with a code. */
static void deny(struct holt_calls *calls, struct holt_edge *from, const struct holt_wire_call *wire) {
  struct holt_err err;
  holt_link_denied_err(from->link, HOLT_MAY_CALL, (const char *)wire->subject.data, wire->subject.len, &err);
  holt_edge_deny(from, HOLT_MAY_CALL, wire->subject);
  bool is_direct = wire->origin == holt_link_boot(from->link);
  struct holt_wire_reply reply = {.status = is_direct ? HOLT_REPLY_DENIED : HOLT_REPLY_RAISED,
                                  .payload = holt_buf_text(err.message)};
  holt__turn_down(calls, wire, reply, is_direct ? "" : "denied");
}

/* Pass a request or a reply on towards the boot `to`. Its hop count lies at `hops_at`. False: it cannot go
 * on. */
static bool forward(struct holt_calls *calls, const struct holt_link_message *message, uint64_t to,
                    size_t hops_at, uint64_t left_ms) {
  if (message->body.data[hops_at] == UINT8_MAX) return false;
  struct holt_msg *msg = holt_msg_new(message->type, message->body.len);
  if (msg == NULL) return false;
  memcpy(msg->data, message->body.data, message->body.len);
  msg->data[hops_at]++;
  uint64_t now = holt_env_now_ms(calls->env);
  msg->born_ms = now > message->age_ms ? now - message->age_ms : 0;
  holt__held_send(calls, to, msg, now + left_ms);
  return true;
}

/* True: serve.c consumes the message. */
static bool on_request(struct holt_calls *calls, struct holt_edge *from,
                       const struct holt_link_message *message) {
  struct holt_wire_call wire;
  if (holt_wire_call_read(message->body, &wire, NULL) != 0) return false;
  if (message->age_ms >= wire.left_ms) return false; /* its caller has given up */
  if (!holt_link_may(from->link, HOLT_MAY_CALL, (const char *)wire.subject.data, wire.subject.len)) {
    deny(calls, from, &wire);
    return false;
  }
  wire.left_ms -= (uint32_t)message->age_ms;
  bool is_for_others = wire.target != calls->overlay->boot;
  bool is_relayed =
      calls->gateway.on_request != NULL &&
      (!from->is_neighbour || (is_for_others && holt_graph_is_own_annex(calls->overlay->graph, wire.target)));
  if (is_for_others && !is_relayed) {
    holt_overlay_hurry(calls->overlay); /* should it go back, then behind the ROUTE that tells why */
    if (holt_graph_route(calls->overlay->graph, wire.target) == NULL ||
        !forward(calls, message, wire.target, HOLT_WIRE_CALL_HOPS, wire.left_ms))
      holt__turn_down(calls, &wire, (struct holt_wire_reply){.status = HOLT_REPLY_UNREACHABLE}, "");
    return false;
  }
  wire.hops += wire.hops < UINT8_MAX;
  if (!is_relayed) return holt__serve(calls, from, message->number, &wire, false, 0);
  calls->gateway.on_request(calls->gateway_arg, from, &wire);
  return false;
}

void holt_calls_hear(struct holt_calls *calls, struct holt_edge *from,
                     const struct holt_link_message *message) {
  struct holt_wire_reply reply;
  if (message->type == HOLT_WIRE_CALL && on_request(calls, from, message)) return;
  if (message->type == HOLT_WIRE_REPLY && holt_wire_reply_read(message->body, &reply, NULL) == 0) {
    if (reply.origin == calls->overlay->boot) {
      holt__caller_hear(calls, &reply);
    } else if (!calls->gateway.is_terminal) {
      holt_overlay_hurry(calls->overlay);
      forward(calls, message, reply.origin, HOLT_WIRE_REPLY_HOPS, HOLT_REPLY_WAIT_MS);
    }
  }
  holt_link_consume(from->link, HOLT_LANE_CALL, message->number);
}

void holt_calls_room(struct holt_calls *calls) {
  holt__held_room(calls);
  holt__caller_retry(calls);
}

/* A client leaves this closing relay with requests in progress, perhaps because their handlers need the next
 * member. It can still reply through that member, so the calls wait a little longer. */
static void await_moved_replies(struct holt_calls *calls, const struct holt_edge *edge) {
  if (!holt_overlay_is_closed(calls->overlay) || calls->overlay->neighbour_count == 0) return;
  if (edge->is_neighbour || !holt_calls_are_bound(edge)) return;
  holt_list_move(&calls->moved, &holt__calls_edge(edge)->bound);
  holt_timer_start(&calls->moved_timer, MOVED_REPLY_MS);
}

static void on_edge(void *arg, struct holt_edge *edge, enum holt_edge_change change) {
  struct holt_calls *calls = arg;
  struct holt_calls_edge *own = holt__calls_edge(edge);
  switch (change) {
  case HOLT_EDGE_ADDED:
    holt_list_init(&own->held);
    holt_list_init(&own->bound);
    holt_timer_init(&own->absence, calls->env, holt__caller_lose_all, &own->bound);
    break;
  case HOLT_EDGE_UP:
    holt__held_room(calls);
    holt_timer_stop(&own->absence);
    if (!holt_link_is_resumed(edge->link)) holt__caller_lose_all(&own->bound);
    break;
  case HOLT_EDGE_DOWN:
  case HOLT_EDGE_REMOVED:
    holt_list_move(&calls->held.unrouted, &own->held);
    holt_env_post(calls->env, &calls->held.look_again);
    if (change == HOLT_EDGE_DOWN && !holt_list_is_empty(&own->bound))
      holt_timer_start(&own->absence, HOLT_ABSENT_MS);
    break;
  case HOLT_EDGE_LEAVING:
    holt_timer_stop(&own->absence);
    await_moved_replies(calls, edge);
    holt__caller_lose_all(&own->bound);
    break;
  default:
    break;
  }
}

static void on_change(void *arg, enum holt_overlay_change change) {
  struct holt_calls *calls = arg;
  if (change != HOLT_OVERLAY_ROUTES) return;
  holt_env_post(calls->env, &calls->held.look_again);
  if (!holt_list_is_empty(&calls->watched) && !holt_timer_is_active(&calls->watch))
    holt_timer_start(&calls->watch, HOLT_WATCH_MS);
}

static void on_dropped(void *calls, struct holt_edge *edge, struct holt_msg *msg, bool was_sent) {
  (void)edge;
  holt__give_back(calls, msg, was_sent);
}

struct holt_calls *holt_calls_new(struct holt_overlay *overlay) {
  static const struct holt_layer_ops ops = {.edge_bytes = sizeof(struct holt_calls_edge),
                                            .on_edge = on_edge,
                                            .on_change = on_change,
                                            .on_dropped = on_dropped};
  struct holt_calls *calls = holt_alloc(sizeof *calls);
  *calls = (struct holt_calls){.overlay = overlay,
                               .env = overlay->env,
                               .limits = {.calls.max = CALLS_MAX, .requests.max = REQUESTS_MAX},
                               .queue_by_subject.is_flat = true,
                               .served.is_flat = true,
                               .loopback = holt__caller_hear};
  holt_list_init(&calls->queues);
  holt_list_init(&calls->watched);
  holt_list_init(&calls->moved);
  holt_list_init(&calls->serves);
  holt_list_init(&calls->requests);
  holt_list_init(&calls->held.unrouted);
  holt_post_init(&calls->held.look_again, holt__held_look_again, calls);
  holt_timer_init(&calls->retry, calls->env, holt__caller_retry, calls);
  holt_timer_init(&calls->watch, calls->env, holt__caller_watch, calls);
  holt_timer_init(&calls->moved_timer, calls->env, holt__caller_lose_all, &calls->moved);
  holt_overlay_attach(overlay, HOLT_LAYER_CALLS, &ops, calls);
  return calls;
}

void holt_calls_set_gateway(struct holt_calls *calls, const struct holt_calls_gateway *gateway, void *arg) {
  calls->gateway = *gateway;
  calls->gateway_arg = arg;
}

struct holt_calls_limits *holt_calls_limits(struct holt_calls *calls) {
  return &calls->limits;
}

enum holt_route_state holt_calls_route_state(struct holt_calls *calls, struct holt_buf subject) {
  const struct holt_overlay *overlay = calls->overlay;
  if (overlay->phase == HOLT_PHASE_OPEN && holt_calls_serves(calls, subject)) return HOLT_ROUTE_HEARD;
  if (calls->gateway.route_state == NULL) return HOLT_ROUTE_UNKNOWN;
  enum holt_route_state own = calls->gateway.route_state(calls->gateway_arg, subject);
  struct holt_nearest nearest = holt_graph_nearest(overlay->graph, subject, NULL, 0, 0);
  if (own == HOLT_ROUTE_HEARD || nearest.server == NULL) return own;
  if (nearest.is_silent) return HOLT_ROUTE_SILENT;
  struct holt_way way = nearest.server->way[HOLT_VIEW_ROUTES];
  if (way.hops == 1) return HOLT_ROUTE_HEARD;
  /* A neighbouring member announces the silence of its clients. */
  return way.hops == 2 && holt_graph_is_annex(nearest.server) ? HOLT_ROUTE_HEARD : HOLT_ROUTE_UNKNOWN;
}

bool holt_calls_are_bound(const struct holt_edge *edge) {
  return !holt_list_is_empty(&holt__calls_edge(edge)->bound);
}

bool holt_calls_need(const struct holt_calls *calls, const struct holt_edge *edge) {
  return !holt_list_is_empty(&calls->requests) || (edge != NULL && holt_calls_are_bound(edge));
}

bool holt_calls_are_at_rest(const struct holt_calls *calls) {
  return calls->open.count == 0;
}

void holt_calls_free(struct holt_calls *calls) {
  holt_overlay_attach(calls->overlay, HOLT_LAYER_CALLS, NULL, NULL);
  HOLT_LIST_EACH(&calls->overlay->edges, node, next)
    holt_timer_stop(&holt__calls_edge(HOLT_CONTAINER(node, struct holt_edge, node))->absence);
  holt_timer_stop(&calls->moved_timer);
  holt__caller_free(calls);
  holt__serves_free(calls);
  holt__held_free(calls);
  free(calls);
}
