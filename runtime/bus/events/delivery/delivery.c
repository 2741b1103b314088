/* delivery.c - one event between its link, its handlers and the links onward.
 *
 * It is acknowledged to its link when nobody owes it anything: each handler has returned or parked, and each
 * link that was choked when the event was passed on has credit again. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/cold.h"
#include "base/mem.h"
#include "bus/events/delivery/delivery_impl.h"

enum { SPARES_MAX = 4096, SPARE_BYTES_MAX = 256 };

/* The names, NUL-terminated, lie behind the body of the event's own copy: one allocation holds everything. */
static char *put_name(uint8_t **at, struct holt_buf name) {
  char *text = (char *)*at;
  holt_copy_short(text, name.data, name.len);
  text[name.len] = '\0';
  *at += name.len + 1;
  return text;
}

static void delivery_free(struct holt_delivery *e) {
  holt_msg_release(e->msg);
  free(e);
}

/* An event with a message of `len` bytes and `tail` behind them; NULL when memory is out. A spare keeps a
 * small message: once a slow peer holds a window of them, what the allocator gives is scattered and cold. */
static struct holt_delivery *take_spare(struct holt_events *events, size_t len, size_t tail) {
  struct holt_list *node = holt_list_shift(&events->delivery->spares);
  struct holt_delivery *e = node ? HOLT_CONTAINER(node, struct holt_delivery, node) : holt_alloc(sizeof *e);
  if (node != NULL) events->delivery->spare_count--;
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

struct holt_delivery *holt__delivery_new(struct holt_events *events, struct holt_edge *from,
                                         const struct holt_link_message *message,
                                         const struct holt_wire_event *wire) {
  struct holt_buf body = message->body;
  struct holt_delivery *e = take_spare(events, body.len, wire->origin.len + wire->subject.len + 2);
  if (e == NULL) return NULL;
  struct holt_msg *msg = e->msg;
  uint64_t now = holt_env_now_ms(events->env);
  memcpy(msg->data, body.data, body.len);
  holt_wire_event_add_hop(msg->data);
  msg->tag[0] = wire->boot;
  msg->tag[1] = wire->sequence;
  msg->born_ms = now > message->age_ms ? now - message->age_ms : 0;
  uint8_t *names = msg->data + body.len;
  e->events = events;
  e->refs = e->owed = 1; /* ours, while it is being handed out */
  e->from = from;
  e->is_repeated = false;
  e->is_repaired = false;
  e->skips_groups = false;
  e->number = message->number;
  if (from != NULL) holt_edge_retain(from);
  holt_list_push(&events->delivery->deliveries, &e->node);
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
  ((struct holt_delivery *)event)->refs++;
}

void holt_event_release(struct holt_event *event) {
  struct holt_delivery *e = (struct holt_delivery *)event;
  HOLT_ASSERT(e->refs > 0);
  if (--e->refs > 0) return;
  holt_list_remove(&e->node);
  holt_list_remove(&e->blocked);
  if (e->from != NULL) holt_edge_release(e->from);
  if (e->events == NULL || e->events->delivery->spare_count == SPARES_MAX) {
    delivery_free(e);
    return;
  }
  if (e->msg->refs > 1 || e->msg_bytes > SPARE_BYTES_MAX) {
    holt_msg_release(e->msg);
    e->msg = NULL;
  }
  e->events->delivery->spare_count++;
  holt_list_push(e->events->delivery->spares.next, &e->node); /* in front: it is still warm */
}

size_t holt__delivery_cost(const struct holt_delivery *e) {
  return sizeof *e + sizeof *e->msg + e->msg_bytes;
}

void holt__delivery_reopen(struct holt_delivery *e) {
  if (e->owed++ > 0) return;
  e->refs++; /* the one that the owners of `owed` share */
  if (e->from != NULL) holt_edge_release(e->from);
  e->from = NULL;
  e->kind = HOLT_LOCAL_KEPT;
}

bool holt_event_is_echo(const struct holt_event *event) {
  const struct holt_delivery *e = (const struct holt_delivery *)event;
  return e->from == NULL && e->kind == HOLT_LOCAL_ECHO;
}

static HOLT_NOINLINE void settle_local(const struct holt_delivery *e) {
  if (e->kind == HOLT_LOCAL_IMPORT) e->events->delivery->own_backlog -= e->msg->len;
  if (e->kind == HOLT_LOCAL_ECHO) holt__echo_done(e->events, holt__delivery_cost(e));
}

static HOLT_NOINLINE void settle(struct holt_delivery *e) {
  if (e->graft != NULL) e->confirm(e);
  if (e->events != NULL && e->from == NULL)
    settle_local(e);
  else if (e->events != NULL && e->from->link != NULL && !e->is_repaired)
    holt_link_consume(e->from->link, HOLT_LANE_BUS, e->number);
  holt_event_release(&e->event); /* the one reference that all owners of `owed` share */
}

void holt_event_note_begun(const struct holt_event *event) {
  const struct holt_delivery *e = (const struct holt_delivery *)event;
  if (e->events != NULL) holt__origins_note_begun(e->events->origins, event->boot, event->sequence);
}

void holt_event_done(struct holt_event *event) {
  struct holt_delivery *e = (struct holt_delivery *)event;
  HOLT_ASSERT(e->owed > 0);
  if (--e->owed == 0) settle(e);
}

uint8_t holt_event_flags(const struct holt_event *event) {
  const struct holt_msg *msg = ((const struct holt_delivery *)event)->msg;
  struct holt_wire_event wire;
  return holt_wire_event_read(holt_buf(msg->data, msg->len), &wire, NULL) == 0 ? wire.flags : 0;
}

struct holt_buf holt_event_context(const struct holt_event *event) {
  struct holt_buf body = holt__event_body(((const struct holt_delivery *)event)->msg);
  struct holt_wire_event wire;
  return holt_wire_event_read(body, &wire, NULL) == 0 ? wire.context : holt_buf(NULL, 0);
}

uint64_t holt_event_age_ms(const struct holt_event *event) {
  const struct holt_delivery *e = (const struct holt_delivery *)event;
  if (e->events == NULL) return 0;
  uint64_t now = holt_env_now_ms(e->events->env);
  return now > e->msg->born_ms ? now - e->msg->born_ms : 0;
}

const struct holt_delivery *holt__delivery_next_unhandled(const struct holt_events *events,
                                                          const struct holt_delivery *after) {
  const struct holt_list *head = &events->delivery->deliveries;
  const struct holt_list *node = after != NULL ? after->node.next : head->next;
  for (; node != head; node = node->next) {
    const struct holt_delivery *e = HOLT_CONTAINER(node, struct holt_delivery, node);
    if (e->from != NULL && e->owed > (holt_list_is_empty(&e->blocked) ? 0u : 1u)) return e;
  }
  return NULL;
}

void holt_events_unhandled(struct holt_events *events,
                           void (*each)(void *arg, const struct holt_edge *from, const struct holt_msg *msg),
                           void *arg) {
  const struct holt_delivery *next = holt__delivery_next_unhandled(events, NULL);
  while (next != NULL) {
    const struct holt_delivery *e = next;
    next = holt__delivery_next_unhandled(events, e);
    each(arg, e->from, e->msg);
  }
}

struct holt_delivery *holt__delivery_find_unhandled(struct holt_events *events,
                                                    const struct holt_wire_event *wire) {
  for (struct holt_list *node = events->delivery->deliveries.prev; node != &events->delivery->deliveries;
       node = node->prev) {
    struct holt_delivery *e = HOLT_CONTAINER(node, struct holt_delivery, node);
    if (e->event.boot != wire->boot) continue;
    if (e->event.sequence < wire->sequence) break;
    if (e->event.sequence == wire->sequence && e->owed > 0) return e;
  }
  return NULL;
}

void holt__delivery_transfer(struct holt_delivery *e, struct holt_edge *from, uint64_t number) {
  if (e->from->link != NULL) holt_link_consume(e->from->link, HOLT_LANE_BUS, e->number);
  holt_edge_release(e->from);
  holt_edge_retain(from);
  e->from = from;
  e->number = number;
}

bool holt__has_deliveries(const struct holt_events *events) {
  return !holt_list_is_empty(&events->delivery->deliveries);
}

void holt__deliveries_part(struct holt_events *events) {
  HOLT_LIST_EACH(&events->delivery->deliveries, node, next) {
    const struct holt_delivery *e = HOLT_CONTAINER(node, struct holt_delivery, node);
    if (e->from == NULL && e->owed > 0 && e->kind != HOLT_LOCAL_IMPORT)
      holt_events_note_gap(events, e->event.boot, holt_buf_text(e->event.origin), 1);
  }
}

void holt__deliveries_init(struct holt_events *events) {
  events->delivery = holt_alloc(sizeof *events->delivery);
  events->delivery->groups.oldest_ms = UINT64_MAX;
  holt_list_init(&events->delivery->deliveries);
  holt_list_init(&events->delivery->spares);
  holt__subs_init(&events->delivery->subs);
  holt__echoes_init(events);
}

/* Handlers that hold an event release it later. */
void holt__deliveries_free(struct holt_events *events) {
  HOLT_ASSERT(events->delivery->tap_count == 0);
  for (struct holt_list *node; (node = holt_list_shift(&events->delivery->deliveries)) != NULL;)
    HOLT_CONTAINER(node, struct holt_delivery, node)->events = NULL;
  for (struct holt_list *node; (node = holt_list_shift(&events->delivery->spares)) != NULL;)
    delivery_free(HOLT_CONTAINER(node, struct holt_delivery, node));
  holt__subs_free(&events->delivery->subs);
  holt_timer_stop(&events->delivery->echoes.stall);
  free(events->delivery);
}
