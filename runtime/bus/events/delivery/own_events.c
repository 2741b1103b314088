/* own_events.c - own events go to the subscriptions of this node: an import to all, an echo to those that
 * ask. */
#include <stdio.h>

#include "base/cold.h"
#include "bus/events/delivery/delivery_impl.h"

/* An own event for own subscriptions. NULL when memory is out. */
static struct holt_delivery *local_delivery(struct holt_events *events, struct holt_wire_event *wire,
                                            enum holt_local_kind kind) {
  struct holt_msg *msg = holt_event_msg(wire, holt_env_now_ms(events->env));
  if (msg == NULL) return NULL;
  struct holt_link_message message = {.body = holt_buf(msg->data, msg->len)};
  wire->payload.data = msg->data + msg->len - wire->payload.len; /* the last field */
  struct holt_delivery *e = holt__delivery_new(events, NULL, &message, wire);
  holt_msg_release(msg);
  if (e == NULL) return NULL;
  e->event.hops = 0;
  e->kind = kind;
  return e;
}

int holt__import(struct holt_events *events, struct holt_wire_event *wire, struct holt_err *err) {
  struct holt_delivery *e = local_delivery(events, wire, HOLT_LOCAL_IMPORT);
  if (e == NULL) return holt_err_code(err, HOLT_ENOMEM);
  events->delivery->own_backlog += e->msg->len;
  holt__hand_out(events, e,
                 holt__subs_match(&events->delivery->subs, e->event.subject, e->event.subject_len));
  holt_event_done(&e->event);
  return 0;
}

static HOLT_NOINLINE bool matches_own_listener(struct holt_events *events, struct holt_buf subject) {
  const struct holt_match *match =
      holt__subs_match(&events->delivery->subs, (const char *)subject.data, subject.len);
  for (size_t i = 0; i < match->count; i++)
    if (match->subs[i]->hears_own) return true;
  return false;
}

bool holt__needs_echo(struct holt_events *events, struct holt_buf subject) {
  return events->delivery->echoes.sub_count > 0 && matches_own_listener(events, subject);
}

HOLT_NOINLINE int holt__echo(struct holt_events *events, struct holt_wire_event *wire, struct holt_err *err) {
  if (holt__echo_room(events, wire->subject, true) == HOLT_ESTALLED) {
    holt_events_note_gap(events, events->boot, events->name, 1);
    holt_err_set(
        err, HOLT_ESTALLED,
        "this node's own handlers have taken nothing for a second, so the event was dropped for them; "
        "all other nodes get it");
    if (err != NULL) snprintf(err->node, sizeof err->node, "%s", events->overlay->name);
    return HOLT_ESTALLED;
  }
  struct holt_delivery *e = local_delivery(events, wire, HOLT_LOCAL_ECHO);
  if (e == NULL) return holt_err_code(err, HOLT_ENOMEM);
  events->delivery->echoes.bytes += holt__delivery_cost(e);
  const struct holt_match *match =
      holt__subs_match(&events->delivery->subs, e->event.subject, e->event.subject_len);
  for (size_t i = 0; i < match->count; i++) {
    const struct holt_sub *sub = match->subs[i];
    if (sub->is_dead || !sub->hears_own) continue;
    e->owed++;
    sub->cb(sub->arg, &e->event);
  }
  holt_event_done(&e->event);
  return 0;
}

size_t holt_events_own_backlog(const struct holt_events *events) {
  return events->delivery->own_backlog;
}
