/* shutdown.c - events of other nodes that a closing node has taken, and cannot pass on.
 *
 * - A client gets its events back, from the first one that a handler or a connected neighbour has not had. It
 *   keeps them for its next member (server/broker/takeover.c). Clients leave early, so they learn of the
 *   events for absent neighbours at that moment too.
 * - Any other event that is left in the buffer of a link is *stranded*, if a node behind that link listens to
 *   it, and no node nearer to its origin has a link to that neighbour too.
 * - A GAP takes the number of stranded events to their origin, which reports them as dropped.
 * - That report may not arrive, so a warning counts the events too. */
#include <stdio.h>
#include <stdlib.h>

#include "base/cold.h"
#include "base/log.h"
#include "base/mem.h"
#include "bus/events/events_impl.h"
#include "bus/events/send/send.h"
#include "bus/events/startup/startup.h"

enum { HOPS_MAX = 64 }; /* that a report travels; routes may form a loop for a moment */

/* The stranded events of one origin. */
struct loss {
  struct holt_wire_range range;
  struct holt_set numbers;
};

/* --- Stranded events --------------------------------------------------------------------------------- */

struct listener_search {
  const struct holt_events_link *el;
  const struct holt_wire_event *wire;
  bool is_found;
};

static void consider_listener(void *arg, void *listener) {
  struct listener_search *search = arg;
  const struct holt_vertex *vertex = listener;
  if (vertex->boot == search->wire->boot) return;
  if (vertex->way[HOLT_VIEW_BRANCHES].first != &search->el->edge->neighbour) return;
  if (!holt__store_rules_out(search->el->events, vertex, search->wire)) search->is_found = true;
}

static bool has_listener_behind(const struct holt_events_link *el, const struct holt_wire_event *wire) {
  struct listener_search search = {.el = el, .wire = wire};
  if (el->edge->neighbour.last.boot == 0) return false; /* No node has ever answered at this address. */
  if (holt__is_redundant(el)) return false;
  if (el->edge->neighbour.state != HOLT_SYNC_SYNCED) return true;
  holt_graph_branches(el->events->graph);
  holt_graph_listeners(el->events->graph, wire->subject, consider_listener, &search);
  return search.is_found;
}

static bool is_neighbour_of(const struct holt_events_link *el, uint64_t boot) {
  const struct holt_vertex *vertex = holt_graph_find(el->events->graph, boot);
  if (vertex == NULL) return false;
  return holt_set_find(&vertex->lsa[HOLT_LSA_INTEREST].links, el->edge->neighbour.last.boot) >= 0;
}

/* A client that has moved here may have sent an event that had already come from its former member. */
static bool has_acknowledged_to_client(const struct holt_events *events, const struct holt_wire_event *wire) {
  const struct holt_origin *origin = holt_events_find_origin(events, wire->boot);
  if (origin == NULL) return false;
  /* An event that another member has left for its next start has one hop too. */
  bool has_had_client = (origin->carriers & HOLT_SLOT_SHARED) != 0;
  if (has_had_client && wire->hops == 1) return true;
  return origin->taken_over_from != 0 && wire->sequence >= origin->taken_over_from;
}

/* Whether a node nearer to the origin keeps the event for the same neighbour, or has reported it. */
static bool is_kept_upstream(const struct holt_events_link *el, const struct holt_wire_event *wire) {
  struct holt_graph *graph = el->events->graph;
  bool is_of_client = holt_graph_find(graph, wire->boot) == NULL;
  if (is_of_client) return el->joins_members && !has_acknowledged_to_client(el->events, wire);
  if (is_neighbour_of(el, wire->boot)) return true;
  const struct holt_vertex *origin = holt_graph_route(graph, wire->boot);
  return origin != NULL && is_neighbour_of(el, origin->way[HOLT_VIEW_ROUTES].first->last.boot);
}

static bool read_event(const struct holt_msg *msg, struct holt_wire_event *wire) {
  return holt_wire_event_read(holt_buf(msg->data, msg->len), wire, NULL) == 0;
}

static void note_neighbour(struct holt_stranded *stranded, const char *name) {
  if (stranded->whom[0] == '\0') snprintf(stranded->whom, sizeof stranded->whom, "%s", name);
  if (strcmp(stranded->whom, name) != 0) stranded->has_others = true;
}

static void add_if_stranded(struct loss *loss, const struct holt_events_link *el,
                            const struct holt_msg *msg) {
  struct holt_wire_event wire;
  if (!read_event(msg, &wire) || !has_listener_behind(el, &wire) || is_kept_upstream(el, &wire)) return;
  if (loss->numbers.count == 0) loss->range = holt_range_of(wire.boot, wire.origin, wire.sequence);
  holt_set_append(&loss->numbers, wire.sequence);
  note_neighbour(&el->events->top->stranded, holt_link_name(el->link));
}

struct walk {
  struct holt_events_link *el;
  void (*each)(void *arg, const struct holt_events_link *el, const struct holt_msg *msg);
  void *arg;
};

static bool visit(void *arg, const struct holt_msg *msg) {
  const struct walk *walk = arg;
  if (msg->type == HOLT_WIRE_EVENT) walk->each(walk->arg, walk->el, msg);
  return false;
}

/* The events that neighbours have not acknowledged. */
static void each_buffered(struct holt_events *events, struct walk walk) {
  HOLT_LIST_EACH(&events->links, node, next) {
    walk.el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (holt_link_is_for_us(walk.el->link)) holt_link_withhold(walk.el->link, visit, &walk);
  }
}

/* --- Reports ----------------------------------------------------------------------------------------- */

/* The edge towards the node of this boot, or NULL. */
static struct holt_edge *way_to(struct holt_events *events, uint64_t boot) {
  struct holt_edge *client = holt_overlay_client(events->overlay, boot);
  if (client != NULL) return client;
  const struct holt_vertex *vertex = holt_graph_route(events->graph, boot);
  return vertex != NULL ? holt_edge_of(vertex->way[HOLT_VIEW_ROUTES].first) : NULL;
}

/* The last byte tells this GAP from that of a member to its listening clients. */
static void tell_origin(struct holt_events *events, const struct holt_wire_range *range, uint64_t count,
                        uint8_t hops_left) {
  struct holt_edge *edge = way_to(events, range->boot);
  struct holt_writer body = {0};
  if (edge == NULL) return;
  holt_write_u8(&body, HOLT_GOSSIP_GAP);
  holt_write_u64(&body, count);
  holt_wire_range_write(&body, range);
  holt_write_u8(&body, hops_left);
  holt_edge_gossip(edge, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

/* Frees the numbers. */
static void report(struct holt_events *events, struct loss *loss) {
  holt_set_sort(&loss->numbers);
  size_t count = loss->numbers.count;
  events->top->stranded.count += count;
  if (count > 0) {
    loss->range.from = loss->numbers.items[0];
    loss->range.to = loss->numbers.items[count - 1];
    tell_origin(events, &loss->range, count, HOPS_MAX);
  }
  holt_set_free(&loss->numbers);
}

void holt__shutdown_hear(struct holt_events_link *from, struct holt_reader in) {
  struct holt_events *events = from->events;
  struct holt_wire_range range;
  uint64_t count = holt_read_u64(&in);
  if (in.failed || holt_wire_range_read(&in, &range, NULL) != 1) return;
  uint8_t hops_left = holt_read_u8(&in);
  if (in.failed || hops_left == 0 || !holt_edge_may_speak_of(from->edge, range.boot)) return;
  if (range.boot != events->boot) {
    tell_origin(events, &range, count, hops_left - 1);
  } else if (count > 0 && count <= events->sequence) {
    struct holt_err why;
    holt_err_set(&why, HOLT_ECLOSED,
                 "a node that forwards these events has closed before one of its peers got them");
    holt_link_report_loss(from->link, count, &why);
  }
}

/* --- The events of a client -------------------------------------------------------------------------- */

struct give_back {
  uint64_t boot;
  uint64_t settled; /* the events up to this number were dealt with by an earlier call */
  uint64_t from;    /* the first one that is given back */
  bool is_first;
  struct loss loss;
};

static void lower(struct give_back *back, uint64_t number) {
  if (number > back->settled && number < back->from) back->from = number;
}

static void lower_to_event(void *arg, const struct holt_msg *msg) {
  struct give_back *back = arg;
  if (msg->tag[0] == back->boot) lower(back, msg->tag[1]);
}

static void lower_to_unhandled(void *arg, const struct holt_edge *from, const struct holt_msg *msg) {
  (void)from;
  lower_to_event(arg, msg);
}

static void lower_to_buffered(void *arg, const struct holt_events_link *el, const struct holt_msg *msg) {
  struct give_back *back = arg;
  struct holt_wire_event wire;
  if (msg->tag[0] != back->boot || msg->tag[1] >= back->from) return;
  if (back->is_first && el->was_absent_at_close) return; /* Its backlog may be old, and is reported. */
  if (read_event(msg, &wire) && has_listener_behind(el, &wire)) lower(back, msg->tag[1]);
}

static void add_backlog(void *arg, const struct holt_events_link *el, const struct holt_msg *msg) {
  struct give_back *back = arg;
  if (msg->tag[0] != back->boot || msg->tag[1] >= back->from || !el->was_absent_at_close) return;
  add_if_stranded(&back->loss, el, msg);
}

static struct holt_origin *origin_of(const struct holt_edge *client) {
  struct holt_events *events = holt__link_at(client)->events;
  return holt_events_origin(events, client->boot, holt_buf_text(holt_link_name(client->link)));
}

void holt_events_take_over(struct holt_edge *client, uint64_t acknowledged) {
  struct holt_origin *origin = origin_of(client);
  if (origin->taken_over_from == 0 || acknowledged < origin->taken_over_from)
    origin->taken_over_from = acknowledged + 1;
}

uint64_t holt_events_give_back(struct holt_edge *client, uint64_t accepted, bool is_only_member) {
  struct holt_events *events = holt__link_at(client)->events;
  struct holt_origin *origin = origin_of(client);
  struct give_back back = {
      .boot = origin->boot, .from = accepted + 1, .is_first = origin->given_back_from == 0};
  HOLT_ASSERT(holt_overlay_is_closed(events->overlay));
  if (!back.is_first) back.settled = origin->given_back_from - 1;
  /* The next start of such a member handles all that is given back, and passes none of it on. */
  bool is_for_handlers = is_only_member && origin->may_repeat && !holt__saves_checkpoint(events);
  if (accepted > back.settled) {
    holt_events_unhandled(events, lower_to_unhandled, &back);
    holt__start_each_unclaimed(events, lower_to_event, &back);
    if (!is_for_handlers) each_buffered(events, (struct walk){.each = lower_to_buffered, .arg = &back});
    if (back.is_first) each_buffered(events, (struct walk){.each = add_backlog, .arg = &back});
  }
  report(events, &back.loss);
  origin->given_back_from = back.from;
  return back.from - 1;
}

void holt_events_report_skipped(struct holt_edge *client, uint64_t number) {
  struct holt_wire_range range =
      holt_range_of(client->boot, holt_buf_text(holt_link_name(client->link)), number);
  tell_origin(holt__link_at(client)->events, &range, 1, 1);
}

void holt_events_cancel_give_back(struct holt_edge *client) {
  struct holt_origin *origin = holt_events_find_origin(holt__link_at(client)->events, client->boot);
  if (origin != NULL) origin->given_back_from = 0;
}

/* --- Closing ----------------------------------------------------------------------------------------- */

/* The relay reports no loss of this event, because it trusts the origin to keep it: see is_kept_upstream. */
HOLT_COLD bool holt__shutdown_leave_to_origin(struct holt_events *events, struct holt_edge *from,
                                              uint64_t number, const struct holt_wire_event *wire) {
  if (!from->is_neighbour || from->boot != wire->boot) return false;
  struct holt_delivery *e = holt__delivery_find_unhandled(events, wire);
  if (e == NULL || e->from == NULL || e->from == from || e->is_repaired) return false;
  if (e->msg->type != HOLT_WIRE_EVENT || !holt_list_is_empty(&e->blocked)) return false;
  holt__delivery_transfer(e, from, number);
  return true;
}

void holt__shutdown_begin(struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    el->was_absent_at_close = !holt_link_is_up(el->link);
  }
}

/* Whether the origin is a client that keeps the event, or has been told of its loss. */
static bool is_settled_with_client(const struct holt_events_link *el, const struct holt_msg *msg) {
  const struct holt_origin *origin = holt_events_find_origin(el->events, msg->tag[0]);
  if (origin == NULL || origin->given_back_from == 0) return false;
  if (msg->tag[1] < origin->given_back_from) return el->was_absent_at_close;
  return !origin->may_repeat; /* Else the next member may skip the event. */
}

static void add_rest(void *losses, const struct holt_events_link *el, const struct holt_msg *msg) {
  if (msg->tag[0] == el->events->boot || is_settled_with_client(el, msg)) return;
  struct loss *loss = holt_map_get(losses, msg->tag[0]);
  if (loss == NULL) {
    loss = holt_alloc(sizeof *loss);
    holt_map_set(losses, msg->tag[0], loss);
  }
  add_if_stranded(loss, el, msg);
}

void holt__shutdown_end(struct holt_events *events) {
  struct holt_map losses = {0}; /* by the boot of the origin */
  uint64_t boot;
  void *loss;
  each_buffered(events, (struct walk){.each = add_rest, .arg = &losses});
  for (size_t cursor = 0; holt_map_next(&losses, &cursor, &boot, &loss); free(loss)) report(events, loss);
  holt_map_free(&losses);
  uint64_t count = events->top->stranded.count;
  if (count == 0) return;
  holt_log(HOLT_LOG_WARN,
           "%s: closed with %llu event%s of other nodes that '%s'%s had not received; "
           "any subscriber at such a node, or reachable only through it, has missed them",
           events->overlay->name, (unsigned long long)count, count == 1 ? "" : "s",
           events->top->stranded.whom, events->top->stranded.has_others ? " or others" : "");
}
