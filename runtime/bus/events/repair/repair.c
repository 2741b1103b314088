/* repair.c - the repair of one origin, and the events that it holds back: see repair.h. */
#include <stdlib.h>

#include "base/cold.h"
#include "base/mem.h"
#include "bus/events/deliver.h"
#include "bus/events/repair/repair_impl.h"
#include "bus/events/send/send.h"
#include "net/link/outage.h"

enum {
  HOLD_MS = 2000,
  HOLD_BYTES = 1024 * 1024,
  PROMPT_MS = 500,
  REVIEW_MS = 25,
  RELAYED_PER_TICK = 4 * HOLT_REQUESTS_PER_TICK, /* A link may carry the requests of many nodes. */
};

struct held {
  struct holt_list node;
  struct holt_delivery *delivery; /* This module owes it a holt_event_done. */
  uint64_t due_ms;                /* It is never later than that of the next held event. */
  uint64_t logged_at;             /* Its position in the restart log, or 0. */
  size_t window_bytes;            /* What it takes of its link's window. */
};

static struct held *held_at(const struct holt_list *node) {
  return HOLT_CONTAINER(node, struct held, node);
}

static uint64_t number_at(const struct holt_list *node) {
  return held_at(node)->delivery->event.sequence;
}

static struct holt_repair *repair_at(const struct holt_list *node) {
  return HOLT_CONTAINER(node, struct holt_repair, node);
}

/* --- Held events ------------------------------------------------------------------------------------- */

/* The first held event with a higher number, or the head of the list. */
static struct holt_list *place_of(struct holt_repair *repair, uint64_t number) {
  struct holt_list *head = &repair->held;
  struct holt_list *at = repair->last_placed;
  if (holt_list_is_empty(head) || number_at(head->prev) <= number) return head;
  if (at == NULL || number_at(at) > number) at = head->next;
  while (number_at(at) <= number) at = at->next;
  return at;
}

/* Whether the repair holds an event of an origin from which none has been delivered yet. */
static bool holds_first_event(const struct holt_repair *repair) {
  return repair->origin->delivered == 0 && !holt_list_is_empty(&repair->held);
}

/* When the first held event was emitted. */
static uint64_t born_ms_of(const struct holt_repair *repair) {
  return held_at(repair->held.next)->delivery->msg->born_ms;
}

/* Repairs that hold a first event are reviewed oldest first. A publisher's starts wait for each other in that
 * order, so one review releases them all. */
static void sort_by_age(struct holt_repair *repair) {
  struct holt_list *head = &repair->events->repairs->all;
  holt_list_remove(&repair->node);
  struct holt_list *at = head->next;
  for (; at != head; at = at->next)
    if (holds_first_event(repair_at(at)) && born_ms_of(repair_at(at)) > born_ms_of(repair)) break;
  holt_list_push(at, &repair->node);
}

static void hold(struct holt_repair *repair, struct holt_delivery *e) {
  struct holt_events *events = repair->events;
  struct holt_list *next = place_of(repair, e->event.sequence);
  struct held *held = holt_alloc(sizeof *held);
  held->delivery = e;
  held->due_ms = next == &repair->held ? holt_env_now_ms(events->env) + HOLD_MS : held_at(next)->due_ms;
  held->logged_at = holt_events_just_logged(events, e->event.boot, e->event.sequence);
  held->window_bytes = e->is_repaired ? 0 : e->msg->len + HOLT_WIRE_HEADER;
  holt_list_push(next, &held->node);
  repair->last_placed = &held->node;
  events->repairs->held_bytes += held->window_bytes;
  if (holds_first_event(repair) && repair->held.next == &held->node) sort_by_age(repair);
}

static void drop_first(struct holt_repair *repair) {
  struct held *held = held_at(holt_list_shift(&repair->held));
  repair->last_placed = NULL;
  repair->events->repairs->held_bytes -= held->window_bytes;
  holt_event_done(&held->delivery->event);
  free(held);
}

/* A client that has returned meanwhile may have been assigned the event, which the restart log records. */
static void deliver_with_clients(struct holt_events *events, const struct held *held,
                                 const struct holt_wire_event *wire, const struct holt_match *match) {
  struct holt_msg *logged = holt__log_revisit(events, held->logged_at);
  struct holt_msg *msg = holt_msg_retain(logged != NULL ? logged : held->delivery->msg);
  struct holt_wire_event for_gateway = holt__event_read(msg);
  for_gateway.hops--; /* The gateway expects the event as it has arrived. */
  holt__deliver(events, held->delivery, wire, match, &for_gateway);
  holt_msg_release(msg);
}

static void deliver(struct holt_repair *repair, const struct held *held) {
  struct holt_events *events = repair->events;
  struct holt_delivery *e = held->delivery;
  struct holt_wire_event wire = holt__event_read(e->msg);
  e->event.late = false;
  holt__origin_note_delivered(repair->origin, wire.sequence);
  if (e->skips_groups) holt_events_note_gap(events, wire.boot, wire.origin, 1);
  holt_events_tell_gap(events);
  const struct holt_match *match = holt__match_held(events, &wire);
  if (holt__is_tapped(events, &wire))
    deliver_with_clients(events, held, &wire, match);
  else
    holt__deliver(events, e, &wire, match, NULL);
}

static bool lacks_events(const struct holt_events *events, const struct holt_origin *origin) {
  return holt__first_claimed(events, origin, 0) != UINT64_MAX;
}

static bool are_namesakes(const struct holt_origin *a, const struct holt_origin *b) {
  return a != b && strcmp(a->name, b->name) == 0;
}

/* Each start of a publisher is a new origin. Its first event waits while another origin of that name lacks
 * events, or holds an older one. */
static bool awaits_namesake(const struct holt_events *events, const struct holt_origin *origin,
                            const struct holt_delivery *e) {
  if (origin->delivered > 0) return false;
  HOLT_LIST_EACH(&events->repairs->all, node, next) {
    const struct holt_repair *other = repair_at(node);
    if (!are_namesakes(origin, other->origin)) continue;
    if (lacks_events(events, other->origin)) return true;
    if (!holt_list_is_empty(&other->held) && born_ms_of(other) < e->msg->born_ms) return true;
  }
  return false;
}

/* Deliver the events that wait for nothing, and those that may wait no longer. */
static void release(struct holt_repair *repair, bool is_urgent) {
  struct holt_events *events = repair->events;
  uint64_t missing = holt__first_claimed(events, repair->origin, 0);
  while (!holt_list_is_empty(&repair->held)) {
    /* drop_first() unlinks what it frees. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
    const struct held *first = held_at(repair->held.next);
    uint64_t number = first->delivery->event.sequence;
    bool may_wait = !is_urgent && holt_env_now_ms(events->env) < first->due_ms;
    if (may_wait && (missing < number || awaits_namesake(events, repair->origin, first->delivery))) return;
    if (missing < number) {
      holt__origin_give_up(events->origins, repair->origin, number);
      missing = holt__first_claimed(events, repair->origin, number);
    }
    deliver(repair, first);
    drop_first(repair);
  }
}

/* --- One repair -------------------------------------------------------------------------------------- */

/* Without a holder it gives up at once, and origin->repair stays NULL. */
static void begin(struct holt_events *events, struct holt_origin *origin) {
  HOLT_ASSERT(origin->repair == NULL);
  if (!holt__may_find_holder(events)) {
    holt__origin_give_up(events->origins, origin, origin->highest);
    holt_events_tell_gap(events);
    return;
  }
  struct holt_repair *repair = holt_alloc(sizeof *repair);
  repair->events = events;
  repair->origin = origin;
  repair->token = holt_env_random(events->env);
  repair->began_ms = holt_env_now_ms(events->env);
  holt_list_init(&repair->held);
  holt_list_push(&events->repairs->all, &repair->node);
  origin->repair = repair;
  holt__claims_prepare(events, origin);
  holt_timer_start(&events->repairs->timer, 0);
}

/* Begin a repair for each origin that lacks events. With `namesake`, only for the others of that name. */
static void begin_all(struct holt_events *events, const struct holt_origin *namesake) {
  struct holt_origin *next = holt__origins_next_with_holes(events->origins, NULL);
  while (next != NULL) {
    struct holt_origin *origin = next;
    next =
        holt__origins_next_with_holes(events->origins, origin); /* `begin` may close the holes of `origin`. */
    if (namesake != NULL && !are_namesakes(namesake, origin)) continue;
    holt__claims_prepare(events, origin);
    if (origin->repair == NULL && lacks_events(events, origin)) begin(events, origin);
  }
}

static void end(struct holt_repair *repair) {
  while (!holt_list_is_empty(&repair->held)) drop_first(repair);
  repair->origin->repair = NULL;
  holt_list_remove(&repair->node);
  free(repair);
}

static bool repairs_events(const struct holt_events *events) {
  return holt__can_repair(events) && !HOLT_HAS_BUG(HOLT_BUS_BUG_NO_REPAIR);
}

/* It may free the repair. */
static void review(struct holt_repair *repair, bool is_urgent) {
  struct holt_events *events = repair->events;
  /* A former start may have shown a hole since that event was held. */
  if (holds_first_event(repair) && repairs_events(events)) begin_all(events, repair->origin);
  release(repair, is_urgent); /* These events precede the gaps that the next line may report. */
  holt__origin_give_up(events->origins, repair->origin, holt__requests_exhausted_to(repair));
  release(repair, is_urgent);
  holt_events_tell_gap(events);
  if (lacks_events(events, repair->origin))
    holt__requests_send(repair);
  else if (holt_list_is_empty(&repair->held))
    end(repair);
}

/* Acknowledgements are cumulative. So a held event lets the events of other origins fill the window too. */
static void review_all(void *arg) {
  struct holt_events *events = arg;
  struct holt_repairs *repairs = events->repairs;
  if (holt__has_parted(events)) return;
  bool may_stall = repairs->held_bytes > 0 && holt_links_hold_up_sender(events->overlay->links);
  HOLT_LIST_EACH(&repairs->all, node, next)
    review(repair_at(node), may_stall || repairs->held_bytes > HOLD_BYTES);
  if (!holt_list_is_empty(&repairs->all)) holt_timer_start(&repairs->timer, REVIEW_MS);
}

HOLT_NOINLINE bool holt__repair_hold(struct holt_events *events, struct holt_origin *origin,
                                     struct holt_delivery *e) {
  if (origin->repair == NULL || holt_list_is_empty(&origin->repair->held)) {
    if (!repairs_events(events)) return false;
    if (origin->delivered == 0) begin_all(events, origin);
    if (origin->hole_count > 0) holt__claims_prepare(events, origin);
    bool is_next = holt__first_claimed(events, origin, 0) > e->event.sequence;
    if (is_next && !awaits_namesake(events, origin, e)) return false;
    if (origin->repair == NULL) begin(events, origin);
    if (origin->repair == NULL) return false;
  }
  hold(origin->repair, e);
  bool has_filled_hole = e->event.late;
  if (has_filled_hole || events->repairs->held_bytes > HOLD_BYTES)
    holt_timer_start(&events->repairs->timer, 0);
  return true;
}

void holt__repairs_tick(struct holt_events *events) {
  if (repairs_events(events)) begin_all(events, NULL);
}

/* --- Messages ---------------------------------------------------------------------------------------- */

static bool is_own_handler(void *arg, const struct holt_offer *membership) {
  (void)arg;
  return membership->vertex->is_local && !membership->is_pool;
}

static bool is_own_pool(void *arg, const struct holt_offer *membership) {
  (void)arg;
  return membership->vertex->is_local && membership->is_pool;
}

/* The nodes of a group that got such an event in time have chosen one of themselves. */
static bool lacks_choice(struct holt_events *events, const struct holt_wire_event *wire,
                         bool (*is_eligible)(void *arg, const struct holt_offer *membership)) {
  uint8_t room[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES];
  return holt_graph_choose_among(events->graph, wire, room, is_eligible, NULL).len > wire->choices.len;
}

/* Returns whether the event was missing, and is held now. */
static bool accept_event(struct holt_repair *repair, struct holt_edge *from,
                         const struct holt_repair_item *item) {
  struct holt_events *events = repair->events;
  struct holt_origin *origin = repair->origin;
  const struct holt_wire_event *wire = &item->wire;
  if (wire->sequence > origin->highest || holt__origin_has_taken(origin, wire->sequence)) return false;
  if (holt__first_claimed(events, origin, wire->sequence - 1) != wire->sequence) return false;
  if (item->age_ms > events->buffer_timeout_ms || holt__predates_listener(events, item)) return false;
  if (lacks_choice(events, wire, is_own_pool)) return false;
  struct holt_link_message message = {.age_ms = item->age_ms, .body = item->event};
  struct holt_delivery *e = holt__delivery_new(events, from, &message, wire);
  if (e == NULL) return false;
  e->is_repaired = true;
  e->skips_groups = lacks_choice(events, wire, is_own_handler);
  events->stats.repaired++;
  holt__trace(events, HOLT_STEP_RECEIVED, wire);
  if (holt__is_awaiting(events)) holt__log_append(events, e->msg, true);
  hold(repair, e);
  return true;
}

static void accept_answer(struct holt_events_link *from, const struct holt_repair_answer *answer) {
  struct holt_events *events = from->events;
  struct holt_origin *origin = holt_events_find_origin(events, answer->head.origin);
  struct holt_reader items = holt_reader(answer->items);
  uint64_t owed_from = UINT64_MAX;
  if (origin == NULL || origin->repair == NULL || origin->repair->token != answer->head.token) return;
  for (struct holt_repair_item item; holt__item_next(from, origin->boot, &items, &item);) {
    /* A holder that does not know the subscriptions of this node yet sends every event.
     * Those from before this start that nobody here wants count as repaired, so they cause no gap. */
    bool is_event = item.event.len > 0 && !holt__is_unwanted_history(events, &item);
    if (is_event && !accept_event(origin->repair, from->edge, &item)) continue;
    if (is_event) owed_from = holt_min(owed_from, answer->is_truncated ? 1 : item.span.from);
    holt__origin_mark_repaired(events->origins, origin, item.span);
  }
  holt__origin_owe_from(origin, owed_from);
  holt__requests_note_answer(origin->repair, answer);
  review(origin->repair, false);
}

static void on_answer(struct holt_events_link *from, struct holt_reader in) {
  struct holt_repair_answer answer;
  if (!holt__answer_read(in, &answer)) return;
  if (answer.head.path.len == 0)
    accept_answer(from, &answer);
  else
    holt__answer_send(from->events, from, &answer);
}

static void on_request(struct holt_events_link *from, struct holt_reader in) {
  struct holt_events *events = from->events;
  struct holt_repair_request request;
  uint8_t path[HOLT_PATH_BYTES_MAX];
  unsigned count_max = from->edge->neighbour.last.emits_all ? RELAYED_PER_TICK : HOLT_REQUESTS_PER_TICK;
  if (!holt__quota_take(&from->repair->requests, count_max, holt_env_now_ms(events->env))) return;
  if (!holt__request_read(from, in, path, &request)) return;
  if (request.head.holder == events->boot)
    holt__request_serve(events, &request);
  else
    holt__request_send(events, &request);
}

void holt__repairs_hear(struct holt_events_link *from, enum holt_gossip_kind kind, struct holt_reader in) {
  if (kind == HOLT_GOSSIP_REQUEST)
    on_request(from, in);
  else
    on_answer(from, in);
}

/* --- Life -------------------------------------------------------------------------------------------- */

void holt__repairs_init(struct holt_events *events) {
  events->repairs = holt_alloc(sizeof *events->repairs);
  holt_list_init(&events->repairs->all);
  holt_timer_init(&events->repairs->timer, events->env, review_all, events);
}

size_t holt__repairs_link_bytes(void) {
  return sizeof(struct holt_repair_link);
}

void holt__repairs_hurry(struct holt_events *events) {
  HOLT_LIST_EACH(&events->repairs->all, node, next) {
    struct holt_repair *repair = HOLT_CONTAINER(node, struct holt_repair, node);
    if (holt_env_now_ms(events->env) >= repair->began_ms + PROMPT_MS) release(repair, true);
  }
}

void holt__repairs_report_held(struct holt_events *events) {
  HOLT_LIST_EACH(&events->repairs->all, node, next) {
    const struct holt_repair *repair = HOLT_CONTAINER(node, struct holt_repair, node);
    HOLT_LIST_EACH(&repair->held, held, next_held)
      holt_events_note_gap(events, repair->origin->boot, holt_buf_text(repair->origin->name), 1);
  }
}

void holt__repairs_free(struct holt_events *events) {
  HOLT_LIST_EACH(&events->repairs->all, node, next) end(HOLT_CONTAINER(node, struct holt_repair, node));
  holt_timer_stop(&events->repairs->timer);
  holt__unwanted_free(events->repairs);
  free(events->repairs);
}
