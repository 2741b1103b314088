/* links.c - creates and frees the state of this module, and answers the callbacks of a link. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/events/send/send_impl.h"

void holt__send_init(struct holt_events *events) {
  events->send = holt_alloc(sizeof *events->send);
  holt_list_init(&events->send->missed);
  holt_list_init(&events->send->runs.all);
  holt__peer_wait_init(events);
}

void holt__send_free(struct holt_events *events) {
  holt__peer_wait_free(events);
  holt__reconnect_free(events);
  holt_writer_free(&events->send->scratch);
  free(events->send);
}

size_t holt__send_link_bytes(void) {
  return sizeof(struct holt_send_link);
}

void holt__send_link_init(struct holt_events_link *el) {
  el->send->replay.offered_from = holt_events_logged(el->events).end;
  holt_list_init(&el->send->blocked);
  holt__gate_init(&el->send->gate);
}

void holt__send_link_close(struct holt_events_link *el) {
  HOLT_ASSERT(holt_list_is_empty(&el->send->blocked));
  holt__gate_close(el->events, &el->send->gate);
  holt__reconnect_link_gone(el);
  holt_summaries_free(&el->send->drops);
  holt_summaries_free(&el->send->passed);
  holt_summaries_free(&el->send->withheld);
}

static bool is_withheld(void *arg, const struct holt_msg *msg) {
  struct holt_events_link *el = arg;
  struct holt_wire_event event;
  if (msg->type != HOLT_WIRE_EVENT ||
      holt_wire_event_read(holt_buf(msg->data, msg->len), &event, NULL) != 0 ||
      holt_link_may(el->link, HOLT_MAY_HEAR, (const char *)event.subject.data, event.subject.len))
    return false;
  holt__pending_summaries_withhold(el, holt_range_of(event.boot, event.origin, event.sequence));
  return true;
}

/* The events in the buffer have waited for an address, before it was known who is there. */
void holt_events_merged(struct holt_edge *edge) {
  if (!holt_link_may_all(edge->link, HOLT_MAY_HEAR))
    holt_link_withhold(edge->link, is_withheld, holt__link_at(edge));
}

struct holt_summaries *holt_events_drops(struct holt_edge *edge) {
  return &holt__link_at(edge)->send->drops;
}

bool holt_events_notice(struct holt_edge *edge, size_t len_max, struct holt_writer *out) {
  struct holt_events_link *el = holt__link_at(edge);
  holt_summaries_write(&el->send->drops, len_max, out);
  if (el->send->backlog.has_drops) holt_summaries_flag_backlog(out->data, out->len);
  if (el->send->drops.count == 0) el->send->backlog.has_drops = false;
  return el->send->drops.count > 0;
}

/* A choked link has taken something: as much of what waits for it may be acknowledged. */
void holt_events_credit(struct holt_edge *edge, uint64_t bytes) {
  struct holt_events_link *el = holt__link_at(edge);
  while (bytes > 0 && !holt_list_is_empty(&el->send->blocked)) {
    struct holt_delivery *e =
        HOLT_CONTAINER(holt_list_shift(&el->send->blocked), struct holt_delivery, blocked);
    bytes -= e->msg->len < bytes ? e->msg->len : bytes;
    holt_event_done(&e->event);
  }
}

void holt_events_room(struct holt_events *events) {
  HOLT_LIST_EACH(&events->overlay->edges, node, next) {
    struct holt_events_link *el = holt__link_at(HOLT_CONTAINER(node, struct holt_edge, node));
    if (!holt_link_is_choked(el->link, HOLT_LANE_BUS) || holt_link_is_stalled(el->link, HOLT_LANE_BUS))
      holt_events_credit(el->edge, UINT64_MAX);
  }
  holt__gates_open_all(events);
}
