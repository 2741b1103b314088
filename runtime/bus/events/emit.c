/* emit.c - own events.
 *
 * - When each link that wants the event has room, it gets the next number of this boot, and goes into their
 * buffers. In a graph with loops a tree carries it (tree/tree.h).
 * - A link has no room: the emitter waits at its gate, and is called in turn.
 * - A link is stalled: the event is dropped for it, and all others get it.
 * - Subscriptions of this node that hear own events count as one more link (delivery/loopback.c). */
#include <stdio.h>

#include "base/cold.h"
#include "bus/events/events_impl.h"
#include "bus/events/send/send.h"
#include "bus/events/startup/startup.h"
#include "bus/events/tree/tree.h"
#include "net/link/history.h"

static int fail_about(struct holt_err *err, int code, const struct holt_link *link, const char *what) {
  holt_err_set(err, code, "peer '%s' %s", holt_link_label(link), what);
  if (err != NULL) snprintf(err->node, sizeof err->node, "%s", holt_link_label(link));
  return code;
}

/* A node that neither listens nor dials is alone on purpose. */
static void note_no_peer(struct holt_events *events) {
  if (!holt_list_is_empty(&events->overlay->edges)) return;
  events->stats.no_peer++;
  if (holt_links_is_alone(events->overlay->links)) return;
  events->top->no_peer_untold++;
  holt_env_post(events->env, &events->top->no_peer);
}

void holt__tell_no_peer(void *arg) {
  struct holt_events *events = arg;
  uint64_t count = events->top->no_peer_untold;
  events->top->no_peer_untold = 0;
  if (events->ops->on_no_peer != NULL) events->ops->on_no_peer(events->arg, count);
}

/* Whether an own event may go over this link now: 0, HOLT_EAGAIN or HOLT_EFULL. A stalled link is no reason
 * to wait. */
static inline int find_room(struct holt_events_link *el, struct holt_buf subject, size_t size, bool has_turn,
                            struct holt_link **stalled, struct holt_err *err) {
  int rc = holt__find_room(el, subject, size, has_turn);
  if (rc == HOLT_EFULL)
    return fail_about(err, HOLT_EFULL, el->link,
                      "is away and the buffer for it is full; nothing was sent to any node");
  if (rc != HOLT_ESTALLED) return rc;
  *stalled = el->link;
  return 0;
}

static int emit_to_graph(struct holt_events *events, const struct holt_wire_event *wire, size_t size,
                         bool has_turn, struct holt_link **stalled, struct holt_err *err) {
  if (holt_graph_branches(events->graph)->suits_tree && !holt__tree_is_off(events)) {
    holt_overlay_hurry_interest(events->overlay);
    int rc = holt__tree_emit(events, wire, has_turn, err);
    if (rc != HOLT_ENOTFOUND) return rc;
  }
  const struct holt_targets *targets = holt_overlay_match(events->overlay, wire->subject);
  for (size_t i = 0; i < targets->count; i++) {
    struct holt_events_link *el = holt__link_of(targets->links[i]);
    if (!holt_link_may(el->link, HOLT_MAY_HEAR, (const char *)wire->subject.data, wire->subject.len))
      continue;
    if (targets->links[i]->is_bypassed && holt__need(el, wire->subject) != HOLT_NEED_FULL) continue;
    int rc = find_room(el, wire->subject, size, has_turn, stalled, err);
    if (rc != 0) return rc;
  }
  events->sequence++;
  holt__trace(events, HOLT_STEP_EMITTED, wire);
  holt__start_ticking(events);
  if (events->overlay->neighbour_count == 0) return 0;
  struct holt_msg *msg = holt_event_msg(wire, holt_env_now_ms(events->env));
  if (msg == NULL) return holt_err_code(err, HOLT_ENOMEM);
  holt__spread(events, targets, wire, msg, NULL, *stalled != NULL);
  holt_links_keep_event(events->overlay->links, msg);
  if (events->gateway.on_emitted != NULL) events->gateway.on_emitted(events->gateway_arg, msg);
  holt_msg_release(msg);
  return 0;
}

static HOLT_COLD void log_own(struct holt_events *events, const struct holt_wire_event *wire) {
  struct holt_msg *msg = holt_event_msg(wire, holt_env_now_ms(events->env));
  if (msg != NULL) holt__log_append(events, msg, false);
  holt_msg_release(msg);
}

static bool has_subscribers(struct holt_events *events, struct holt_buf subject) {
  return holt__match(events, subject)->count > 0;
}

static int emit(struct holt_events *events, struct holt_wire_event *wire, bool is_heard_here,
                struct holt_err *err) {
  size_t size = holt_wire_event_size(wire);
  if (holt_overlay_is_closed(events->overlay)) return holt_err_set(err, HOLT_ECLOSED, "the node is closed");
  if (size > events->frame_max) {
    wire->context.len = 0;
    size = holt_wire_event_size(wire);
  }
  if (size > events->frame_max) {
    holt_links_note_too_large(events->overlay->links);
    return holt_err_set(
        err, HOLT_ETOOLARGE,
        "the event '%.*s' has %zu bytes, at most %u fit into a frame; send it in pieces, or send where "
        "it can be fetched",
        (int)wire->subject.len, (const char *)wire->subject.data, size, events->frame_max);
  }
  if (holt_graph_has_groups(events->graph)) {
    holt_events_choose(events, wire, is_heard_here);
    size = holt_wire_event_size(wire);
  }
  bool has_turn = !holt__gates_are_busy(events) || holt__gates_take_turn(events, wire->subject);
  bool has_echo = !is_heard_here && holt__needs_echo(events, wire->subject);
  if (has_echo && holt__echo_room(events, wire->subject, has_turn) == HOLT_EAGAIN) return HOLT_EAGAIN;
  bool is_tapped = holt__has_taps(events);
  struct holt_link *stalled = NULL;
  int rc = 0;
  size_t takers = is_tapped ? events->gateway.match(events->gateway_arg, wire) : 0;
  for (size_t i = 0; i < takers && rc == 0; i++)
    rc = find_room(holt__link_at(events->gateway.taker(events->gateway_arg, i)), wire->subject, size,
                   has_turn, &stalled, err);
  if (rc == 0) rc = emit_to_graph(events, wire, size, has_turn, &stalled, err);
  if (rc != 0) return rc;
  if (holt__is_awaiting(events)) log_own(events, wire);
  if (is_tapped) events->gateway.send(events->gateway_arg, wire, NULL);
  if (is_heard_here)
    rc = holt__import(events, wire, err);
  else if (has_echo)
    rc = holt__echo(events, wire, err);
  else
    note_no_peer(events);
  if (rc != 0 || stalled == NULL) return rc;
  return fail_about(err, HOLT_ESTALLED, stalled,
                    "has taken nothing for a second, so the event was dropped for it; all others get it");
}

int holt_events_send_own(struct holt_events *events, const struct holt_emission *emission,
                         struct holt_err *err) {
  struct holt_wire_event wire = {.boot = events->boot,
                                 .sequence = events->sequence + 1,
                                 .codec = emission->codec,
                                 .flags = emission->flags,
                                 .origin = events->name,
                                 .subject = emission->subject,
                                 .payload = emission->payload,
                                 .context = emission->context};
  int rc = emit(events, &wire, emission->is_import && has_subscribers(events, wire.subject), err);
  bool is_checked = events->overlay->rules != NULL && rc == 0 && !emission->is_import;
  if (is_checked && !holt_overlay_may_emit(events->overlay, wire.subject)) events->stats.forbidden++;
  return rc;
}

int holt_events_emit(struct holt_events *events, const char *subject, size_t subject_len, uint8_t codec,
                     struct holt_buf payload, struct holt_err *err) {
  struct holt_emission emission = {
      .subject = holt_buf(subject, subject_len), .payload = payload, .codec = codec};
  return holt_events_send_own(events, &emission, err);
}

bool holt_events_may_be_heard(struct holt_events *events, struct holt_buf subject, bool is_of_client) {
  if (is_of_client && (has_subscribers(events, subject) || holt__start_is_blind(events))) return true;
  if (holt__is_awaiting(events) || holt__needs_echo(events, subject)) return true;
  bool has_gateway = events->gateway.listens != NULL;
  if (has_gateway && events->gateway.listens(events->gateway_arg, subject, NULL)) return true;
  return holt_overlay_match(events->overlay, subject)->count > 0;
}

uint64_t holt_events_sequence(const struct holt_events *events) {
  return events->sequence;
}
