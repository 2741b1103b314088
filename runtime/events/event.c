/* event.c - one event between its link, its handlers and the links onward.
 *
 * It is acknowledged to its link when nobody owes it anything: each handler has returned or parked, and each
 * link that was choked when the event was passed on has credit again. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/cold.h"
#include "base/mem.h"
#include "events/events_impl.h"

#define SPARE_BYTES_MAX 256

void holt__bus_link_release(struct holt_bus_link *bl) {
  if (--bl->refs > 0) return;
  HOLT_ASSERT(bl->link == NULL);
  holt_summaries_free(&bl->drops);
  holt_summaries_free(&bl->passed);
  holt_writer_free(&bl->parts);
  holt_writer_free(&bl->checkpoint);
  free(bl->withheld);
  free(bl);
}

/* The names, NUL-terminated, lie behind the body of the event's own copy: one allocation holds everything. */
static char *put_name(uint8_t **at, struct holt_buf name) {
  char *text = (char *)*at;
  holt_copy_short(text, name.data, name.len);
  text[name.len] = '\0';
  *at += name.len + 1;
  return text;
}

void holt__event_free(struct holt_bus_event *e) {
  holt_msg_release(e->msg);
  free(e);
}

/* An event with a message of `len` bytes and `tail` behind them; NULL when memory is out. A spare keeps a
 * small message: once a slow peer holds a window of them, what the allocator gives is scattered and cold. */
static struct holt_bus_event *take_spare(struct holt_bus *bus, size_t len, size_t tail) {
  struct holt_list *node = holt_list_shift(&bus->spares);
  struct holt_bus_event *e = node ? HOLT_CONTAINER(node, struct holt_bus_event, node) : holt_alloc(sizeof *e);
  if (node != NULL) bus->spare_count--;
  if (e->msg != NULL && e->msg_bytes >= len + tail && e->msg_bytes <= 2 * (len + tail)) {
    *e->msg = (struct holt_msg){.refs = 1, .type = HOLT_WIRE_EVENT, .len = (uint32_t)len};
    return e;
  }
  holt_msg_release(e->msg);
  e->msg = holt_msg_new_with_tail(HOLT_WIRE_EVENT, len, tail);
  e->msg_bytes = len + tail;
  if (e->msg != NULL) return e;
  free(e);
  return NULL;
}

struct holt_bus_event *holt__event_new(struct holt_bus *bus, struct holt_bus_link *from,
                                       const struct holt_link_message *message,
                                       const struct holt_wire_event *wire) {
  struct holt_buf body = message->body;
  struct holt_bus_event *e = take_spare(bus, body.len, wire->origin.len + wire->subject.len + 2);
  if (e == NULL) return NULL;
  struct holt_msg *msg = e->msg;
  uint64_t now = holt_env_now_ms(bus->env);
  memcpy(msg->data, body.data, body.len);
  msg->data[HOLT_WIRE_EVENT_HOPS]++;
  msg->tag[0] = wire->boot;
  msg->tag[1] = wire->sequence;
  msg->born_ms = now > message->age_ms ? now - message->age_ms : 0;
  uint8_t *names = msg->data + body.len;
  e->bus = bus;
  e->refs = e->owed = 1; /* ours, while it is being handed out */
  e->from = from;
  e->is_repeated = false;
  e->number = message->number;
  if (from != NULL) from->refs++;
  holt_list_push(&bus->events, &e->node);
  holt_list_init(&e->blocked);
  e->event = (struct holt_event){
      .origin = put_name(&names, wire->origin),
      .subject = put_name(&names, wire->subject),
      .subject_len = wire->subject.len,
      .boot = wire->boot,
      .sequence = wire->sequence,
      .payload = holt_buf(msg->data + (wire->payload.data - body.data), wire->payload.len),
      .codec = wire->codec,
      .hops = (uint8_t)(wire->hops + 1)};
  return e;
}

void holt_event_retain(struct holt_event *event) {
  ((struct holt_bus_event *)event)->refs++;
}

void holt_event_release(struct holt_event *event) {
  struct holt_bus_event *e = (struct holt_bus_event *)event;
  HOLT_ASSERT(e->refs > 0);
  if (--e->refs > 0) return;
  holt_list_remove(&e->node);
  holt_list_remove(&e->blocked);
  if (e->from != NULL) holt__bus_link_release(e->from);
  if (e->bus == NULL || e->bus->spare_count == HOLT_SPARES_MAX) {
    holt__event_free(e);
    return;
  }
  if (e->msg->refs > 1 || e->msg_bytes > SPARE_BYTES_MAX) {
    holt_msg_release(e->msg);
    e->msg = NULL;
  }
  e->bus->spare_count++;
  holt_list_push(e->bus->spares.next, &e->node); /* in front: it is still warm */
}

static HOLT_NOINLINE void settle(struct holt_bus_event *e) {
  if (e->graft != NULL) holt__graft_done(e);
  if (e->bus != NULL && e->from == NULL)
    e->bus->own_backlog -= e->msg->len;
  else if (e->bus != NULL && e->from->link != NULL)
    holt_link_consume(e->from->link, HOLT_LANE_BUS, e->number);
  holt_event_release(&e->event); /* the one reference that all owners of `owed` share */
}

void holt_event_done(struct holt_event *event) {
  struct holt_bus_event *e = (struct holt_bus_event *)event;
  HOLT_ASSERT(e->owed > 0);
  if (--e->owed == 0) settle(e);
}

bool holt__event_is_unhandled(const struct holt_bus_event *e) {
  return e->owed > (holt_list_is_empty(&e->blocked) ? 0u : 1u);
}

uint64_t holt_event_age_ms(const struct holt_event *event) {
  const struct holt_bus_event *e = (const struct holt_bus_event *)event;
  if (e->bus == NULL) return 0;
  uint64_t now = holt_env_now_ms(e->bus->env);
  return now > e->msg->born_ms ? now - e->msg->born_ms : 0;
}
