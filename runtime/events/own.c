/* own.c - own events that the subscriptions of this node hear too. They come over no link. */
#include "events/own.h"

#include "events/events_impl.h"

static int hand_out(struct holt_bus *bus, struct holt_wire_event *wire, struct holt_err *err) {
  struct holt_msg *msg = holt__bus_event_msg(wire, holt_env_now_ms(bus->env));
  if (msg == NULL) return holt_err_code(err, HOLT_ENOMEM);
  struct holt_link_message message = {.body = holt_buf(msg->data, msg->len)};
  wire->payload.data = msg->data + msg->len - wire->payload.len; /* the last field */
  struct holt_bus_event *e = holt__event_new(bus, NULL, &message, wire);
  holt_msg_release(msg);
  if (e == NULL) return holt_err_code(err, HOLT_ENOMEM);
  e->event.hops = 0;
  bus->own_backlog += e->msg->len;
  holt__bus_hand_out(bus, e, holt__subs_match(&bus->subs, e->event.subject, e->event.subject_len));
  holt_event_done(&e->event);
  return 0;
}

int holt_bus_emit_to_all(struct holt_bus *bus, const char *subject, size_t subject_len, uint8_t codec,
                         struct holt_buf payload, struct holt_err *err) {
  bool is_heard = holt__subs_match(&bus->subs, subject, subject_len)->count > 0;
  bus->is_heard_here = is_heard;
  int rc = holt_bus_emit(bus, subject, subject_len, codec, payload, err);
  bus->is_heard_here = false;
  if (!is_heard || (rc != 0 && rc != HOLT_ESTALLED)) return rc;
  struct holt_wire_event wire = {.boot = bus->boot,
                                 .sequence = bus->sequence,
                                 .codec = codec,
                                 .origin = holt_buf(bus->name, bus->name_len),
                                 .subject = holt_buf(subject, subject_len),
                                 .payload = payload};
  if (holt_graph_has_groups(bus->graph))
    wire.choices = holt_buf(bus->groups.choices, bus->groups.choices_len);
  int here = hand_out(bus, &wire, err);
  return here != 0 ? here : rc;
}

size_t holt_bus_own_backlog(const struct holt_bus *bus) {
  return bus->own_backlog;
}
