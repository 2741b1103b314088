/* bus.c - emitting, receiving, passing on.
 *
 * - emit: when each link that wants the event has room, it gets the next number of this boot and goes into
 * their buffers. An emitter that finds no room queues up and is called in turn.
 * - in a graph with loops, a tree carries the events ahead of all this (tree.h).
 * - receive: an event seen before, or of our own, is acknowledged and forgotten; any other is handed to its
 * subscriptions and put into the buffer of every other link that wants it.
 * - a link gets a summary of the events that it does not want, or that its buffer drops (unsent.c).
 * - the rules of a neighbour's certificate: what it may not emit is as if it had not come over its link; what
 *   it may not hear is not sent there (border.c).
 * - a link without credit for a second gets nothing passed on (it is told what it missed), so that it cannot
 * hold up a graph with loops. */
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "events/events_impl.h"
#include "link/lag.h"
#include "link/outage.h"
#include "link/role.h"

#define TICK_MS          250
#define NEWCOMER_ORIGINS 16 /* a new link is told of so many latest origins, departed or not */

void holt__bus_trace(struct holt_bus *bus, enum holt_step_kind kind, const struct holt_wire_event *event,
                     struct holt_buf text) {
  if (bus->trace != NULL)
    holt_trace_add(bus->trace, kind, event->boot, event->sequence, holt_env_clock_ns(bus->env), text);
}

static void trace_link(struct holt_bus *bus, enum holt_step_kind kind, uint64_t boot, uint64_t sequence,
                       const struct holt_link *link) {
  if (bus->trace == NULL) return;
  if (kind == HOLT_STEP_FORWARDED && !holt_link_is_up(link)) kind = HOLT_STEP_KEPT;
  holt_trace_add(bus->trace, kind, boot, sequence, holt_env_clock_ns(bus->env),
                 holt_buf_text(holt_link_label(link)));
}

static void trace_unwanted(struct holt_bus *bus, const struct holt_run *run) {
  if (bus->trace == NULL) return;
  const struct holt_targets *every = &holt_graph_branches(bus->graph)->every;
  for (size_t i = 0; i < every->count; i++)
    if (run->accounted[i] < run->range.to)
      trace_link(bus, HOLT_STEP_UNWANTED, run->range.boot, run->range.to,
                 holt__link_of(every->links[i])->link);
}

struct holt_wire_range holt__bus_range(uint64_t boot, struct holt_buf origin, uint64_t number) {
  struct holt_wire_range range = {.boot = boot, .from = number, .to = number};
  memcpy(range.origin, origin.data, origin.len < HOLT_NAME_MAX ? origin.len : HOLT_NAME_MAX);
  return range;
}

struct holt_msg *holt__bus_quiet_msg(struct holt_bus *bus, enum holt_wire_type type, size_t len) {
  struct holt_msg *msg = holt_realloc(NULL, sizeof *msg + len);
  *msg = (struct holt_msg){.refs = 1,
                           .type = (uint8_t)type,
                           .is_quiet = true,
                           .born_ms = holt_env_now_ms(bus->env),
                           .len = (uint32_t)len};
  return msg;
}

/* --- Gaps: those of one origin are joined within a message or a tick ------------------------------ */

void holt__bus_tell_gap(struct holt_bus *bus) {
  uint64_t count = bus->gap_count;
  bus->gap_count = 0;
  if (count > 0 && bus->ops->on_gap != NULL)
    bus->ops->on_gap(bus->arg, bus->gap.origin, bus->gap.boot, count);
}

void holt__bus_note_gap(struct holt_bus *bus, const struct holt_origin *origin, uint64_t count) {
  if (bus->gap.boot != origin->boot) holt__bus_tell_gap(bus);
  bus->gap = holt__bus_range(origin->boot, holt_buf_text(origin->name), 0);
  bus->gap_count += count;
  bus->stats.lost += count;
}

static void on_gap(void *arg, const struct holt_origin *origin, struct holt_span span, uint64_t count) {
  struct holt_bus *bus = arg;
  struct holt_wire_range range = holt__bus_range(origin->boot, holt_buf_text(origin->name), span.from);
  range.to = span.to;
  holt__fanout_gap(bus, &range, count);
  if (!holt_links_is_member(bus->node_links) || !holt_list_is_empty(&bus->subs.all))
    holt__bus_note_gap(bus, origin, count);
}

/* --- Links ---------------------------------------------------------------------------------------- */

struct holt_bus_link *holt__bus_link(struct holt_bus *bus, struct holt_link *link) {
  struct holt_bus_link *bl = holt_link_data(link);
  if (bl != NULL) return bl;
  bl = holt_alloc(sizeof *bl);
  bl->is_leaf = holt_link_is_client(link);
  bl->link = link;
  if (!bl->is_leaf) {
    holt_graph_add(bus->graph, &bl->neighbour, holt_env_now_ms(bus->env));
    bus->link_count++;
  }
  bl->refs = 1;
  bl->made_ms = holt_env_now_ms(bus->env);
  bl->slot = ~bus->slots & (bus->slots + 1); /* the lowest bit that is free */
  if (bl->slot == 0 || bl->is_leaf) bl->slot = HOLT_SLOT_SHARED;
  if (bl->slot != HOLT_SLOT_SHARED) bus->slots |= bl->slot;
  holt_list_init(&bl->blocked);
  holt_list_init(&bl->held);
  holt__gate_init(&bl->gate);
  holt_list_push(bl->is_leaf ? &bus->leaves.links : &bus->links, &bl->node);
  holt_list_push(&bus->all_links, &bl->of_all);
  holt_link_set_data(link, bl);
  return bl;
}

static void unblock(struct holt_bus_link *bl) {
  for (struct holt_list *node = holt_list_shift(&bl->blocked); node != NULL;
       node = holt_list_shift(&bl->blocked))
    holt_event_done(&HOLT_CONTAINER(node, struct holt_bus_event, blocked)->event);
}

static void forget_link(struct holt_bus *bus, struct holt_bus_link *bl) {
  if (bus->uplink.bl == bl) holt__uplink_down(bus);
  if (bl->is_leaf) {
    holt__takeover_cancel(bl);
    holt__fanout_link_down(bus, bl);
  } else {
    holt__fanout_peer_down(bus, bl);
    holt__tree_link_down(bus, bl);
  }
  unblock(bl);
  holt__held_link_down(bus, bl);
  holt__flush_link_lost(bus, bl);
  if (!bl->is_leaf) {
    holt_graph_remove(bus->graph, &bl->neighbour, holt_env_now_ms(bus->env));
    bus->link_count--;
  }
  holt__gate_close(bus, &bl->gate);
  holt__missed_keep(bus, bl);
  holt__backlog_link_gone(bl);
  holt__origins_forget_slot(&bus->origins, bl->slot, bl->made_ms);
  if (bl->slot != HOLT_SLOT_SHARED) bus->slots &= ~bl->slot;
  holt_link_set_data(bl->link, NULL);
  bl->link = NULL;
  holt_list_remove(&bl->node);
  holt_list_remove(&bl->of_all);
  holt__bus_link_release(bl);
}

void holt__bus_start_ticking(struct holt_bus *bus) {
  if (!holt_timer_is_active(&bus->timer)) holt_timer_start(&bus->timer, TICK_MS);
}

void holt_bus_link_unnamed(struct holt_bus *bus, struct holt_link *link) {
  if (!holt__bus_link(bus, link)->is_leaf) holt_graph_links_changed(bus->graph, holt_env_now_ms(bus->env));
}

static void greet_peer(struct holt_bus *bus, struct holt_bus_link *bl) {
  struct holt_link *link = bl->link;
  holt__tree_end(bus);
  if (!holt_link_is_resumed(link)) bl->told_changes = bl->told_sequence = 0;
  holt__checkpoint_greet(bus, bl);
  holt__gossip_link_up(bus, bl);
  holt__missed_tell(bus, bl);
  holt__backlog_link_up(bus, bl);
  holt__border_open(bus, bl);
  holt__topics_greet(bus, bl);
  holt__recent_greet(bus, bl);
  holt__bus_start_ticking(bus);
}

void holt_bus_link_up(struct holt_bus *bus, struct holt_link *link) {
  if (holt__bus_link(bus, link)->is_leaf != holt_link_is_client(link))
    holt_bus_link_gone(bus, link); /* a node of the other kind has taken the name */
  struct holt_bus_link *bl = holt__bus_link(bus, link);
  bl->frame_max = holt_link_frame_max(link);
  if (bl->is_leaf) {
    bl->leaf.moved = false;
    bl->leaf.connection = 0;
    if (!holt_link_is_resumed(link)) holt__takeover_cancel(bl);
    holt__fanout_link_down(bus, bl); /* it may hold the events of a peer of that name */
  } else {
    greet_peer(bus, bl);
  }
  holt__held_room(bus);
  if (bl->is_leaf || bus->is_client) holt__relay_link_up(bus, bl);
}

void holt_bus_link_merged(struct holt_bus *bus, struct holt_link *link) {
  holt__border_open(bus, holt__bus_link(bus, link));
}

void holt_bus_link_down(struct holt_bus *bus, struct holt_link *link) {
  struct holt_bus_link *bl = holt__bus_link(bus, link);
  if (!bl->is_leaf) holt_graph_link_down(bus->graph, &bl->neighbour, holt_env_now_ms(bus->env));
  if (bus->is_client) holt__uplink_down(bus);
  if (bl->is_leaf) {
    holt__fanout_link_down(bus, bl);
    unblock(bl);
    if (bus->is_closed) holt__unsent_tell_all(bus); /* an older member learns so which events were here */
  } else {
    holt__fanout_peer_down(bus, bl);
    holt__tree_link_down(bus, bl);
    if (!bus->is_client) holt__backlog_link_down(bus, bl);
  }
  holt__flush_link_lost(bus, bl);
  holt__held_link_down(bus, bl);
  holt__relay_link_down(bus, bl);
}

void holt_bus_link_gone(struct holt_bus *bus, struct holt_link *link) {
  if (holt_link_data(link) != NULL) holt__relay_link_gone(bus, holt_link_data(link));
  if (holt_link_data(link) != NULL) forget_link(bus, holt_link_data(link));
}

/* --- Dropped events ------------------------------------------------------------------------------- */

void holt_bus_link_dropped(struct holt_bus *bus, struct holt_link *link, struct holt_msg *msg,
                           bool was_sent) {
  struct holt_bus_link *bl = holt__bus_link(bus, link);
  if (msg->type == HOLT_WIRE_EVENT) trace_link(bus, HOLT_STEP_DROPPED, msg->tag[0], msg->tag[1], link);
  holt__calls_on_dropped(bus, msg, was_sent);
  holt__gossip_dropped(bus, bl, msg);
  if (bl->is_leaf)
    holt__fanout_dropped(bl, msg);
  else
    holt__unsent_dropped(bus, bl, msg);
  if (msg->type == HOLT_WIRE_LAST) { /* tell it all again */
    bl->told_changes = bl->told_sequence = 0;
    holt__bus_start_ticking(bus);
  }
}

bool holt_bus_link_notice(struct holt_bus *bus, struct holt_link *link, size_t len_max,
                          struct holt_writer *out) {
  struct holt_bus_link *bl = holt__bus_link(bus, link);
  holt_summaries_write(&bl->drops, len_max, out);
  if (bl->backlog.has_drops) holt_summaries_flag_backlog(out->data, out->len);
  if (bl->drops.count == 0) bl->backlog.has_drops = false;
  return bl->drops.count > 0;
}

/* --- Passing on ----------------------------------------------------------------------------------- */

void holt__bus_send(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_msg *msg) {
  if (bl->passed.count > 0) holt__unsent_tell(bus, bl);
  trace_link(bus, HOLT_STEP_FORWARDED, msg->tag[0], msg->tag[1], bl->link);
  holt_link_send(bl->link, HOLT_LANE_BUS, msg);
}

static void drop_event(struct holt_bus_link *bl, struct holt_msg *msg) {
  holt_summaries_move(&bl->drops, &bl->passed);
  holt_link_drop(bl->link, HOLT_LANE_BUS, msg);
}

static void withhold(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_wire_event *wire) {
  struct holt_wire_range range = holt__bus_range(wire->boot, wire->origin, wire->sequence);
  trace_link(bus, HOLT_STEP_WITHHELD, wire->boot, wire->sequence, bl->link);
  holt__border_withhold(bus, bl, &range);
}

static void note_slow(struct holt_bus *bus, const struct holt_bus_link *bl) {
  if (holt_link_is_up(bl->link))
    holt__slow_note(bus, holt_link_name(bl->link), holt_link_lag_ms(bl->link),
                    holt_link_is_stalled(bl->link, HOLT_LANE_BUS));
}

void holt__bus_pass_on(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_bus_event *e) {
  holt__bus_pass_as(bus, bl, e, e->msg);
}

void holt__bus_pass_as(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_bus_event *e,
                       struct holt_msg *msg) {
  bool is_choked = holt_link_is_choked(bl->link, HOLT_LANE_BUS);
  if (is_choked) note_slow(bus, bl);
  if (is_choked && holt_link_is_stalled(bl->link, HOLT_LANE_BUS)) {
    drop_event(bl, msg);
    return;
  }
  holt__bus_send(bus, bl, msg);
  bus->stats.forwarded++;
  if (!is_choked || !holt_list_is_empty(&e->blocked)) return; /* one choked link holds it well enough */
  e->owed++;
  holt_list_push(&bl->blocked, &e->blocked);
}

static void forward(struct holt_bus *bus, struct holt_bus_event *e, const struct holt_wire_event *wire) {
  const struct holt_targets *targets = holt__branches_match(bus, wire->subject);
  struct holt_run *run = holt__unsent_begin(bus, wire->boot, wire->origin, wire->sequence, wire->sequence);
  if (!e->from->is_leaf) holt__unsent_except(bus, run, e->from, wire->sequence);
  for (size_t i = 0; i < targets->count; i++) {
    struct holt_bus_link *bl = holt__link_of(targets->links[i]);
    holt__unsent_except(bus, run, bl, wire->sequence);
    if (bl == e->from || holt_link_boot(bl->link) == wire->boot) continue;
    if (holt_link_may(bl->link, HOLT_MAY_HEAR, e->event.subject, e->event.subject_len))
      holt__bus_pass_on(bus, bl, e);
    else
      withhold(bus, bl, wire);
  }
  holt_links_log_event(bus->node_links, e->msg);
  trace_unwanted(bus, run);
}

/* --- Receiving ------------------------------------------------------------------------------------ */

static bool is_chosen(struct holt_bus *bus, const struct holt_bus_event *e, const struct holt_match *match,
                      const struct holt_sub *sub) {
  return holt__groups_is_for(bus, e, match, sub) &&
         (!bus->is_client || holt__uplink_take_choice(bus, &e->event, sub->membership->group));
}

void holt__bus_hand_out(struct holt_bus *bus, struct holt_bus_event *e, const struct holt_match *match) {
  bool is_delivered = false;
  for (size_t i = 0; i < match->count; i++) {
    struct holt_sub *sub = match->subs[i];
    if (sub->is_dead || (sub->membership == NULL ? e->is_repeated : !is_chosen(bus, e, match, sub))) continue;
    is_delivered = true;
    e->owed++;
    sub->cb(sub->arg, &e->event);
  }
  if (is_delivered) bus->stats.delivered++;
}

struct holt_origin *holt__bus_origin_over(struct holt_bus *bus, struct holt_bus_link *bl, uint64_t boot,
                                          struct holt_buf name) {
  struct holt_origin *origin = holt__origins_get(&bus->origins, boot, name, holt_env_now_ms(bus->env));
  origin->carriers |= bl->slot;
  holt__bus_start_ticking(bus);
  return origin;
}

bool holt__bus_may_speak_of(const struct holt_bus_link *bl, uint64_t boot) {
  return boot == holt_link_boot(bl->link) || (!bl->is_leaf && holt_link_may_all(bl->link, HOLT_MAY_EMIT));
}

static void hear_last(struct holt_bus *bus, const struct holt_wire_range *range) {
  /* It may only repeat what it had from us: that makes it no link over which events of this origin come. */
  uint64_t now = holt_env_now_ms(bus->env);
  struct holt_origin *origin =
      holt__origins_get(&bus->origins, range->boot, holt_buf_text(range->origin), now);
  if (bus->is_client) holt__doubt_extend(bus, origin, range->to);
  holt__origin_last(&bus->origins, origin, range->to, now);
  holt__bus_start_ticking(bus);
}

struct hearing {
  struct holt_bus *bus;
  struct holt_bus_link *from;
  uint8_t type;
  bool is_backlog;
};

/* LAST and WITHHELD are bare ranges, as is DROPPED for an older holt. */
static void on_range(void *arg, const struct holt_summary *summary) {
  const struct hearing *h = arg;
  if (summary->range.boot == h->bus->boot || !holt__bus_may_speak_of(h->from, summary->range.boot)) return;
  if (h->type == HOLT_WIRE_LAST)
    hear_last(h->bus, &summary->range);
  else if (h->bus->is_client)
    holt__uplink_hear_loss(h->bus, summary, h->is_backlog);
  else if (h->type == HOLT_WIRE_WITHHELD)
    holt__border_hear(h->bus, h->from, &summary->range);
  else if (!h->bus->is_flooding && !h->from->is_leaf)
    holt__backlog_hear(h->bus, h->from, summary, h->is_backlog);
  else if (summary->has_drops)
    holt__unsent_hear(h->bus, h->from, &(struct holt_summary){.range = summary->range, .has_drops = true});
}

/* What the neighbour may not emit is left alone: the same event may come another way, and if not, its missing
 * number tells. The neighbour hears of its own ones only, for it passes on whatever it hears. */
static bool may_come_in(struct holt_bus *bus, struct holt_link *link, const struct holt_wire_event *wire) {
  const char *subject = (const char *)wire->subject.data;
  if (holt_link_may(link, HOLT_MAY_EMIT, subject, wire->subject.len)) return true;
  if (wire->boot == holt_link_boot(link)) {
    bus->stats.denied++;
    holt_link_deny(link, HOLT_MAY_EMIT, subject, wire->subject.len);
  }
  return false;
}

bool holt__bus_read_event(struct holt_bus *bus, struct holt_buf body, struct holt_wire_event *wire) {
  struct holt_err err;
  if (holt_wire_event_read(body, wire, NULL) != 0) return false;
  const char *subject = (const char *)wire->subject.data;
  return holt__subs_is_latest(&bus->subs, subject, wire->subject.len) ||
         holt_subject_check(subject, wire->subject.len, false, &err) == 0;
}

/* A client knows no other members of groups: its member chooses, and writes the event anew into `out`. */
static void choose_for_client(struct holt_bus *bus, struct holt_wire_event *wire, struct holt_buf *body,
                              struct holt_writer *out) {
  holt__groups_choose(bus, wire);
  size_t size = holt_wire_event_size(wire);
  holt_wire_event_write(holt_writer_grow(out, size), wire);
  *body = holt_buf(out->data, size);
  int rc = holt_wire_event_read(*body, wire, NULL);
  HOLT_ASSERT(rc == 0);
}

/* Takes the event over, or says that it is none of ours (any more). */
static bool on_event(struct holt_bus *bus, struct holt_bus_link *bl,
                     const struct holt_link_message *message) {
  struct holt_link *link = bl->link;
  struct holt_wire_event wire;
  bus->stats.received++;
  if (!holt__bus_read_event(bus, message->body, &wire)) return false;
  const char *subject = (const char *)wire.subject.data;
  if (wire.boot == bus->boot) {
    bus->stats.duplicates++;
    return false;
  }
  if ((bl->is_leaf && wire.boot != holt_link_boot(link)) || !may_come_in(bus, link, &wire)) return false;
  uint64_t now = holt_env_now_ms(bus->env);
  if (message->age_ms > bus->buffer_timeout_ms || wire.hops == UINT8_MAX) {
    struct holt_summary lost = {.range = holt__bus_range(wire.boot, wire.origin, wire.sequence),
                                .has_drops = true};
    bus->stats.expired++;
    if (bus->is_client)
      holt__uplink_hear_loss(bus, &lost, true);
    else
      holt__unsent_hear(bus, bl, &lost);
    return false;
  }
  struct holt_origin *origin = holt__bus_origin_over(bus, bl, wire.boot, wire.origin);
  if (bl->is_leaf) {
    if (wire.sequence <= origin->accepted || bl->leaf.moved) return false;
    origin->accepted = wire.sequence;
  }
  if (bus->is_client) holt__uplink_heard(bus, origin, wire.sequence, message->age_ms);
  enum holt_seen seen = holt__origin_see(&bus->origins, origin, wire.sequence, now);
  if (wire.sequence <= bl->leaf.offered && message->age_ms > now - bus->started_ms)
    seen = HOLT_SEEN_DUPLICATE; /* an earlier start of this member may have handled it */
  bool is_repeated = seen == HOLT_SEEN_DUPLICATE;
  if (is_repeated && !(bus->is_client && wire.choices.len > 0)) {
    trace_link(bus, HOLT_STEP_DUPLICATE, wire.boot, wire.sequence, link);
    bus->stats.duplicates++;
    return false;
  }
  const struct holt_match *match = holt__subs_match(&bus->subs, subject, wire.subject.len);
  holt__bus_trace(bus, HOLT_STEP_RECEIVED, &wire, wire.subject);
  if (match->count == 0) holt__bus_trace(bus, HOLT_STEP_UNHEARD, &wire, holt_buf_text(""));
  static const struct holt_match none = {0};
  if (wire.sequence <= origin->before.handled) match = &none;
  if (origin->taken_count > 0) {
    seen = holt__origin_beside_tree(origin, wire.sequence, seen);
    bus->stats.duplicates += seen == HOLT_SEEN_DUPLICATE;
    if (seen == HOLT_SEEN_DUPLICATE) match = &none; /* it is still new to the other links */
  }
  bool is_passed_on = bus->link_count > (bl->is_leaf ? 0 : 1);
  bool has_topics = holt__fanout_is_needed(bus, &wire) && seen != HOLT_SEEN_DUPLICATE;
  if (match->count == 0 && !is_passed_on && !has_topics) return false;
  struct holt_link_message taken = *message;
  struct holt_writer chosen = {0};
  if (bl->is_leaf && holt_graph_has_groups(bus->graph)) choose_for_client(bus, &wire, &taken.body, &chosen);
  struct holt_bus_event *e = holt__event_new(bus, bl, &taken, &wire);
  if (e != NULL) { /* else memory is out: as if it had been dropped; the next event shows the hole */
    e->event.late = seen != HOLT_SEEN_NEW;
    e->is_repeated = is_repeated;
    if (wire.sequence <= bl->leaf.contested && wire.choices.len > 0) holt__handover_lose(bus, e->msg);
    if (is_passed_on) forward(bus, e, &wire);
    if (has_topics) {
      holt__fanout_match(bus, &wire);
      holt__fanout_send(bus, &wire, e);
    }
    holt__bus_hand_out(bus, e, match);
    holt_event_done(&e->event);
  }
  if (chosen.data != NULL) holt_writer_free(&chosen);
  return e != NULL;
}

void holt_bus_link_message(struct holt_bus *bus, struct holt_link *link,
                           const struct holt_link_message *message) {
  struct holt_bus_link *bl = holt_link_data(link);
  bool is_taken = false;
  if (message->lane == HOLT_LANE_BUS && (bus->is_sealed || bl->leaf.takeover != NULL)) {
    if (!bus->is_sealed) holt__takeover_defer(bus, bl, message);
    return;
  }
  if (message->type == HOLT_WIRE_EVENT) {
    is_taken = on_event(bus, bl, message);
  } else if (message->lane == HOLT_LANE_CALL) {
    is_taken = !holt__gossip_hear(bus, bl, message);
    if (is_taken) holt__calls_on_message(bus, link, message);
  } else if (holt_wire_is_of_tree(message->type)) {
    is_taken = !bl->is_leaf && holt__graft_hear(bus, bl, message);
  } else if (message->type == HOLT_WIRE_DENIED) {
    holt_link_on_denied(link, bus->name, message->body);
  } else {
    struct hearing hearing = {bus, bl, message->type, holt_summaries_are_backlog(message->body)};
    holt_summaries_read(message->body, on_range, &hearing);
    if (message->type == HOLT_WIRE_WITHHELD) holt__border_tell_all(bus);
  }
  if (!is_taken) holt_link_consume(link, message->lane, message->number);
  holt__bus_tell_gap(bus);
}

/* --- Emitting ------------------------------------------------------------------------------------- */

static int fail_about(struct holt_err *err, int code, const struct holt_link *link, const char *what) {
  holt_err_set(err, code, "peer '%s' %s", holt_link_label(link), what);
  if (err != NULL) snprintf(err->node, sizeof err->node, "%s", holt_link_label(link));
  return code;
}

static int fail_full(const struct holt_link *link, struct holt_err *err) {
  return fail_about(err, HOLT_EFULL, link,
                    "is away and the buffer for it is full; nothing was sent to anybody");
}

static int fail_stalled(const struct holt_link *link, struct holt_err *err) {
  return fail_about(err, HOLT_ESTALLED, link,
                    "has taken nothing for a second, so the event was dropped for it; all others get it");
}

/* A node that neither listens nor dials is alone on purpose. */
static void note_no_peer(struct holt_bus *bus) {
  if (bus->is_heard_here || !holt_list_is_empty(&bus->leaves.links)) return;
  bus->stats.no_peer++;
  if (holt_links_is_alone(bus->node_links)) return;
  bus->no_peer_untold++;
  holt_env_post(bus->env, &bus->no_peer);
}

static void tell_no_peer(void *arg) {
  struct holt_bus *bus = arg;
  uint64_t count = bus->no_peer_untold;
  bus->no_peer_untold = 0;
  if (bus->ops->on_no_peer != NULL) bus->ops->on_no_peer(bus->arg, count);
}

int holt__bus_wait_for(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_buf subject) {
  note_slow(bus, bl);
  return holt__gate_refuse(bus, &bl->gate, subject);
}

void holt__bus_count_emit(struct holt_bus *bus, const struct holt_wire_event *wire) {
  bus->sequence++;
  bus->stats.emitted++;
  holt__bus_trace(bus, HOLT_STEP_EMITTED, wire, wire->subject);
}

struct holt_msg *holt__bus_event_msg(const struct holt_wire_event *wire, uint64_t born_ms) {
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_EVENT, holt_wire_event_size(wire));
  if (msg == NULL) return NULL;
  holt_wire_event_write(msg->data, wire);
  msg->tag[0] = wire->boot;
  msg->tag[1] = wire->sequence;
  msg->born_ms = born_ms;
  return msg;
}

void holt__bus_send_own(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_msg *msg, bool may_drop) {
  if (may_drop && holt_link_is_stalled(bl->link, HOLT_LANE_BUS) &&
      holt_link_room(bl->link, HOLT_LANE_BUS, msg->len) == HOLT_ESTALLED)
    drop_event(bl, msg);
  else
    holt__bus_send(bus, bl, msg);
}

static inline void flood(struct holt_bus *bus, const struct holt_targets *targets,
                         const struct holt_wire_event *wire, struct holt_msg *msg, bool may_drop) {
  struct holt_run *run = holt__unsent_begin(bus, wire->boot, wire->origin, wire->sequence, wire->sequence);
  for (size_t i = 0; i < targets->count; i++) {
    struct holt_bus_link *bl = holt__link_of(targets->links[i]);
    holt__unsent_except(bus, run, bl, wire->sequence);
    if (!holt_link_may(bl->link, HOLT_MAY_HEAR, (const char *)wire->subject.data, wire->subject.len))
      withhold(bus, bl, wire);
    else
      holt__bus_send_own(bus, bl, msg, may_drop);
  }
  trace_unwanted(bus, run);
}

void holt__bus_flood_again(struct holt_bus *bus, const struct holt_wire_event *wire, struct holt_msg *msg) {
  flood(bus, holt__branches_match(bus, wire->subject), wire, msg, false);
}

/* Whether an own event may go over this link now: 0, HOLT_EAGAIN or HOLT_EFULL. A stalled link is no reason
 * to wait. */
static inline int find_room(struct holt_bus *bus, struct holt_bus_link *bl, struct holt_buf subject,
                            size_t size, bool has_turn, struct holt_link **stalled, struct holt_err *err) {
  if (!has_turn && holt__gate_holds(bus, &bl->gate, subject)) return HOLT_EAGAIN;
  int rc = holt_link_room(bl->link, HOLT_LANE_BUS, size);
  if (rc == 0) return 0;
  if (rc == HOLT_EFULL) return fail_full(bl->link, err);
  if (rc == HOLT_EAGAIN) return holt__bus_wait_for(bus, bl, subject);
  note_slow(bus, bl);
  *stalled = bl->link;
  return 0;
}

static int emit_to_graph(struct holt_bus *bus, const struct holt_wire_event *wire, size_t size, bool has_turn,
                         struct holt_link **stalled, struct holt_err *err) {
  if (holt_graph_branches(bus->graph)->suits_tree && !bus->trees.is_off) {
    holt__interest_hurry(bus);
    int rc = holt__tree_emit(bus, wire, has_turn, err);
    if (rc != HOLT_ENOTFOUND) return rc;
  }
  const struct holt_targets *targets = holt__branches_match(bus, wire->subject);
  for (size_t i = 0; i < targets->count; i++) {
    struct holt_bus_link *bl = holt__link_of(targets->links[i]);
    if (!holt_link_may(bl->link, HOLT_MAY_HEAR, (const char *)wire->subject.data, wire->subject.len))
      continue;
    int rc = find_room(bus, bl, wire->subject, size, has_turn, stalled, err);
    if (rc != 0) return rc;
  }
  holt__bus_count_emit(bus, wire);
  holt__bus_start_ticking(bus);
  if (bus->link_count == 0) {
    note_no_peer(bus);
    return 0;
  }
  struct holt_msg *msg = holt__bus_event_msg(wire, holt_env_now_ms(bus->env));
  if (msg == NULL) return holt_err_code(err, HOLT_ENOMEM);
  flood(bus, targets, wire, msg, *stalled != NULL);
  holt_links_log_event(bus->node_links, msg);
  if (bus->is_client) holt__recent_add(bus, NULL, msg);
  holt_msg_release(msg);
  return 0;
}

int holt_bus_emit(struct holt_bus *bus, const char *subject, size_t subject_len, uint8_t codec,
                  struct holt_buf payload, struct holt_err *err) {
  struct holt_wire_event wire = {.boot = bus->boot,
                                 .sequence = bus->sequence + 1,
                                 .codec = codec,
                                 .origin = holt_buf(bus->name, bus->name_len),
                                 .subject = holt_buf(subject, subject_len),
                                 .payload = payload};
  size_t size = holt_wire_event_size(&wire);
  if (bus->is_closed) return holt_err_set(err, HOLT_ECLOSED, "the node is closed");
  if (size > bus->frame_max) {
    holt_links_note_too_large(bus->node_links);
    return holt_err_set(
        err, HOLT_ETOOLARGE,
        "the event '%.*s' has %zu bytes, at most %u fit into a frame; send it in pieces, or send where "
        "it can be fetched",
        (int)subject_len, subject, size, bus->frame_max);
  }
  if (holt_graph_has_groups(bus->graph)) {
    holt__groups_choose(bus, &wire);
    size = holt_wire_event_size(&wire);
  }
  bool has_turn = !holt__gates_are_busy(&bus->gates) || holt__gates_take_turn(bus, wire.subject);
  bool has_topics = bus->leaves.topic_count > 0;
  struct holt_link *stalled = NULL;
  int rc = 0;
  if (has_topics) holt__fanout_match(bus, &wire);
  for (size_t i = 0; has_topics && rc == 0 && i < bus->leaves.takers.count; i++)
    rc = find_room(bus, bus->leaves.takers.items[i], wire.subject, size, has_turn, &stalled, err);
  if (rc == 0) rc = emit_to_graph(bus, &wire, size, has_turn, &stalled, err);
  if (rc != 0) return rc;
  if (has_topics) holt__fanout_send(bus, &wire, NULL);
  return stalled == NULL ? 0 : fail_stalled(stalled, err);
}

/* A choked link has taken something: as much of what waits for it may be acknowledged. */
void holt_bus_link_credit(struct holt_bus *bus, struct holt_link *link, uint64_t bytes) {
  struct holt_bus_link *bl = holt__bus_link(bus, link);
  while (bytes > 0 && !holt_list_is_empty(&bl->blocked)) {
    struct holt_bus_event *e = HOLT_CONTAINER(holt_list_shift(&bl->blocked), struct holt_bus_event, blocked);
    bytes -= e->msg->len < bytes ? e->msg->len : bytes;
    holt_event_done(&e->event);
  }
}

void holt_bus_link_room(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->all_links, node, next) {
    struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, of_all);
    if (!holt_link_is_choked(bl->link, HOLT_LANE_BUS) || holt_link_is_stalled(bl->link, HOLT_LANE_BUS))
      unblock(bl);
  }
  holt__held_room(bus);
  holt__lines_try(&bus->calls.lines);
  holt__gates_open_all(bus);
}

/* --- Last numbers --------------------------------------------------------------------------------- */

/* Last numbers for one link, gathered into messages of bounded size. */
struct telling {
  struct holt_bus *bus;
  struct holt_link *link;
  struct holt_writer body;
  unsigned count;
};

static void send_last(struct telling *t) {
  struct holt_msg *msg = t->count == 0 ? NULL : holt_msg_new(HOLT_WIRE_LAST, t->body.len);
  t->count = 0;
  if (msg == NULL) return;
  memcpy(msg->data, t->body.data, t->body.len);
  msg->is_quiet = true;
  msg->born_ms = holt_env_now_ms(t->bus->env);
  t->body.len = 0;
  holt_link_send(t->link, HOLT_LANE_BUS, msg);
  holt_msg_release(msg);
}

static void add_last(struct telling *t, uint64_t boot, const char *name, uint64_t number) {
  if (number == 0 || boot == holt_link_boot(t->link)) return;
  struct holt_wire_range range = {.boot = boot, .from = number, .to = number};
  snprintf(range.origin, sizeof range.origin, "%s", name);
  holt_wire_range_write(&t->body, &range);
  if (++t->count == HOLT_WIRE_RANGE_MAX) send_last(t);
}

/* Of the origins that have not changed since `change`, a newcomer hears only of those that are still there.
 */
static void add_reachable(struct telling *t, uint64_t change) {
  for (const struct holt_vertex *vertex = NULL; (vertex = holt_graph_next(t->bus->graph, vertex)) != NULL;) {
    const struct holt_origin *origin = holt_map_get(&t->bus->origins.by_boot, vertex->boot);
    if (vertex->way[HOLT_VIEW_ROUTES].hops > 0 && origin != NULL && origin->change <= change)
      add_last(t, origin->boot, origin->name, origin->highest);
  }
}

/* May last numbers be told to this link now, and is there anything new to tell? */
static bool lacks_last(struct holt_bus *bus, const struct holt_bus_link *bl) {
  return (bl->passed.count > 0 || (bl->told_changes < bus->origins.changes && !bus->is_client) ||
          bl->told_sequence < holt__tree_flooded(bus)) &&
         holt_link_is_up(bl->link);
}

static void tell_last(struct holt_bus *bus, struct holt_bus_link *bl) {
  holt__border_tell(bus, bl);
  if (!lacks_last(bus, bl) || holt_link_is_stalled(bl->link, HOLT_LANE_BUS)) return;
  holt__unsent_tell(bus, bl);
  struct telling t = {.bus = bus, .link = bl->link};
  uint64_t flooded = holt__tree_flooded(bus);
  if (bl->told_sequence < flooded) add_last(&t, bus->boot, bus->name, flooded);
  unsigned left = bl->told_changes == 0 && !bl->backlog.was_down ? NEWCOMER_ORIGINS : UINT_MAX;
  for (struct holt_list *node = bus->origins.changed.prev; node != &bus->origins.changed; node = node->prev) {
    struct holt_origin *origin = HOLT_CONTAINER(node, struct holt_origin, changed);
    if (origin->change <= bl->told_changes || bus->is_client) break;
    if (left-- == 0) {
      add_reachable(&t, origin->change);
      break;
    }
    add_last(&t, origin->boot, origin->name, origin->highest);
  }
  bl->told_changes = bus->origins.changes;
  bl->told_sequence = flooded;
  send_last(&t);
  holt_writer_free(&t.body);
}

/* Tell every link what the last number of each origin is that has changed: it goes behind their events, so
 * that a neighbour notices when the last ones got lost. */
static void tell_last_to_all(struct holt_bus *bus) {
  holt__unsent_settle(bus);
  HOLT_LIST_EACH(&bus->links, node, next) tell_last(bus, HOLT_CONTAINER(node, struct holt_bus_link, node));
  bus->told_ms = holt_env_now_ms(bus->env);
}

static bool has_news(struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->links, node, next) {
    const struct holt_bus_link *bl = HOLT_CONTAINER(node, struct holt_bus_link, node);
    if (lacks_last(bus, bl) || holt__border_has_news(bl)) return true;
  }
  return false;
}

static void on_tick(void *arg) {
  struct holt_bus *bus = arg;
  uint64_t now = holt_env_now_ms(bus->env);
  holt__origins_close_holes(&bus->origins, now);
  holt__bus_tell_gap(bus);
  if (bus->origins.by_boot.count > HOLT_ORIGINS_KEPT) holt__fanout_sweep_later(bus);
  bool is_news = !holt_list_is_empty(&bus->runs.all) || has_news(bus);
  if (is_news && now - bus->told_ms >= HOLT_LAST_MS) tell_last_to_all(bus);
  if (bus->origins.hole_count > 0 || is_news) holt_timer_start(&bus->timer, TICK_MS);
}

/* --- Life ----------------------------------------------------------------------------------------- */

struct holt_bus *holt_bus_new(struct holt_env *env, struct holt_links *links, uint64_t boot, const char *name,
                              uint64_t buffer_timeout_ms, const struct holt_bus_ops *ops, void *arg) {
  struct holt_bus *bus = holt_alloc(sizeof *bus);
  bus->env = env;
  bus->node_links = links;
  bus->ops = ops;
  bus->arg = arg;
  bus->boot = boot;
  bus->started_ms = holt_env_now_ms(env);
  bus->buffer_timeout_ms = buffer_timeout_ms;
  bus->frame_max = holt_links_frame_max(links);
  snprintf(bus->name, sizeof bus->name, "%s", name);
  bus->name_len = strlen(bus->name);
  holt__subs_init(&bus->subs);
  holt__origins_init(&bus->origins, 2 * buffer_timeout_ms, on_gap, bus);
  bus->origins.is_sparse = bus->is_client = holt_links_is_client(links);
  holt_list_init(&bus->all_links);
  holt__fanout_init(bus);
  holt_list_init(&bus->links);
  holt_list_init(&bus->events);
  holt_list_init(&bus->spares);
  holt_list_init(&bus->missed);
  holt__gates_init(bus);
  holt_post_init(&bus->no_peer, tell_no_peer, bus);
  holt_list_init(&bus->runs.all);
  holt__gossip_init(bus);
  holt__flush_init(bus);
  holt__tree_init(bus);
  holt__grafts_init(bus);
  holt__held_init(bus);
  bus->groups.oldest_ms = UINT64_MAX;
  holt__calls_init(bus);
  holt_timer_init(&bus->timer, env, on_tick, bus);
  return bus;
}

void holt_bus_flood(struct holt_bus *bus) {
  bus->is_flooding = true;
  holt_graph_act_as(bus->graph, HOLT_ERA_ROUTES);
}

void holt_bus_forget_trees(struct holt_bus *bus) {
  bus->trees.is_off = true;
  holt_graph_act_as(bus->graph, HOLT_ERA_INTEREST);
}

void holt_bus_without_tree(struct holt_bus *bus) {
  bus->trees.is_off = true;
}

void holt_bus_close(struct holt_bus *bus) {
  bus->is_closed = true;
  holt__tree_end(bus);
  holt__flush_close(bus);
  holt__fanout_close(bus);
  holt__groups_withdraw(bus);
  holt_graph_close(bus->graph, holt_env_now_ms(bus->env));
  holt__calls_close(bus);
  holt__gates_wake_all(bus);
}

void holt_bus_seal(struct holt_bus *bus) {
  HOLT_ASSERT(bus->is_closed);
  if (bus->all_links.next != bus->all_links.prev) bus->is_sealed = true;
}

void holt_bus_part(struct holt_bus *bus) {
  holt__grafts_confirm(bus);
  holt__handover_part(bus);
  if (bus->uplink.bl != NULL) holt__fanout_say(bus, bus->uplink.bl, HOLT_GOSSIP_RESET, 0);
  holt__unsent_tell_all(bus);
  holt__checkpoint_leave(bus);
  holt__bus_tell_gap(bus);
  holt_links_flush(bus->node_links);
}

void holt_bus_free(struct holt_bus *bus) {
  if (bus == NULL) return;
  bus->is_sealed = true;
  holt__flush_close(bus);
  HOLT_LIST_EACH(&bus->all_links, node, next)
  forget_link(bus, HOLT_CONTAINER(node, struct holt_bus_link, of_all));
  holt__fanout_free(bus);
  HOLT_LIST_EACH(&bus->events, other, after) { /* whoever holds one lets go later */
    struct holt_bus_event *e = HOLT_CONTAINER(other, struct holt_bus_event, node);
    holt_list_remove(&e->node);
    e->bus = NULL;
  }
  holt_timer_stop(&bus->timer);
  holt_post_cancel(&bus->gates.wake);
  holt__grafts_free(bus);
  free(bus->slow);
  holt_post_cancel(&bus->no_peer);
  holt__held_free(bus);
  holt__missed_free(bus);
  holt__calls_free(bus);
  holt__gossip_free(bus);
  holt_writer_free(&bus->scratch);
  holt__subs_free(&bus->subs);
  holt__origins_free(&bus->origins);
  for (struct holt_list *spare = holt_list_shift(&bus->spares); spare != NULL;
       spare = holt_list_shift(&bus->spares))
    holt__event_free(HOLT_CONTAINER(spare, struct holt_bus_event, node));
  free(bus);
}

struct holt_sub *holt_bus_subscribe(struct holt_bus *bus, const char *pattern, size_t len, holt_event_cb cb,
                                    void *arg) {
  bus->was_heard = true;
  struct holt_sub *sub = holt__subs_add(&bus->subs, pattern, len, cb, arg);
  sub->made_ms = holt_env_now_ms(bus->env);
  holt_graph_subscribe(bus->graph, &sub->subscription, &sub->item);
  return sub;
}

void holt_bus_unsubscribe(struct holt_bus *bus, struct holt_sub *sub) {
  if (sub->membership != NULL) holt__groups_remove(bus, sub);
  holt__uplink_ended(bus, sub);
  holt_graph_unsubscribe(bus->graph, &sub->subscription, holt_env_now_ms(bus->env));
  holt__subs_remove(&bus->subs, sub);
}

bool holt_bus_was_heard(const struct holt_bus *bus) {
  return bus->was_heard;
}

void holt_bus_stats(const struct holt_bus *bus, struct holt_bus_stats *out) {
  *out = bus->stats;
}
