/* replay_log.c - the events and summaries that a restarted node keeps for the peers that are not back.
 *
 * - The log is no peer: nothing waits for it, and it causes no `dropped`.
 * - It has at most COUNT_MAX entries and BYTES_MAX bytes, and then the oldest entry is evicted.
 * - Of evicted events one range for each origin remains, which a peer that lacks them reports as a gap.
 * - An event without a choice for a group gets one on arrival or when it is handed on, and keeps it.
 * - An evicted event that was chosen for a missing node is a gap here, since that node may never return. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/events/send/send_impl.h"
#include "net/link/restart.h"

enum {
  COUNT_MAX = 131072, /* the full buffer of a publisher fits */
  BYTES_MAX = 16 * 1024 * 1024,
  MEMORY_SHARE =
      8, /* A replay must fit into the links, so the log takes this part of their memory at most. */
  CHOICES_BYTES = HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES,
};

struct holt_log_entry *holt__log_entry(const struct holt_restart_log *log, uint64_t position) {
  HOLT_ASSERT(position >= log->span.begin);
  HOLT_ASSERT(position < log->span.end);
  return &log->entries[(position - 1) % COUNT_MAX];
}

bool holt__is_awaiting(const struct holt_events *events) {
  return events->send->restart.state == HOLT_WAIT_RUNNING;
}

static uint64_t own_pool_id(const struct holt_events *events) {
  return holt_graph_id(events->overlay->name) + 1;
}

/* --- Evicting ---------------------------------------------------------------------------------------- */

struct member_search {
  const struct holt_events *events;
  uint32_t id; /* of a node, or of its pool */
  bool is_missing, is_present;
};

static void find_member(void *arg, void *listener) {
  struct member_search *search = arg;
  const struct holt_events *events = search->events;
  const struct holt_vertex *vertex = listener;
  if (search->id != vertex->id && search->id != vertex->id + 1) return;
  bool is_self = vertex->id == holt_graph_self(events->graph)->id;
  bool has_returned = holt_set_find(&events->send->restart.returned_ids, vertex->id) >= 0;
  if (is_self || has_returned || vertex->way[HOLT_VIEW_BRANCHES].hops > 0) search->is_present = true;
  if (vertex->is_remembered) search->is_missing = true;
}

static bool is_missing(struct holt_events *events, uint64_t member, struct holt_buf subject) {
  struct member_search search = {.events = events, .id = (uint32_t)member};
  holt_graph_branches(events->graph);
  holt_graph_listeners(events->graph, subject, find_member, &search);
  return search.is_missing && !search.is_present;
}

static bool is_orphan(struct holt_events *events, const struct holt_wire_event *wire, bool is_owed) {
  for (size_t i = 0; i < holt_wire_choice_count(wire->choices); i++) {
    uint64_t member = holt_wire_choice_at(wire->choices, i).member;
    if (is_owed && member == own_pool_id(events)) return true;
    if (is_missing(events, member, wire->subject)) return true;
  }
  return false;
}

/* Beyond the bound, the missing numbers tell a peer that has heard the origin before. */
static void note_evicted(struct holt_map *evicted, const struct holt_wire_event *wire) {
  struct holt_wire_range *range = holt_map_get(evicted, wire->boot);
  if (range == NULL && evicted->count == HOLT_SUMMARIES_MAX) return;
  if (range == NULL) {
    range = holt_alloc(sizeof *range);
    *range = holt_range_of(wire->boot, wire->origin, wire->sequence);
    holt_map_set(evicted, wire->boot, range);
  }
  if (wire->sequence > range->to) range->to = wire->sequence;
}

static void release_oldest(struct holt_restart_log *log) {
  const struct holt_log_entry *entry = holt__log_entry(log, log->span.begin);
  log->bytes -= entry->msg->len;
  log->span.begin++;
  holt_msg_release(entry->msg);
  holt_msg_release(entry->plain);
}

static void evict_oldest(struct holt_events *events) {
  struct holt_restart_log *log = &events->send->restart.log;
  const struct holt_log_entry *entry = holt__log_entry(log, log->span.begin);
  if (entry->msg->type == HOLT_WIRE_EVENT) {
    struct holt_wire_event wire = holt__event_read(entry->msg);
    note_evicted(&log->evicted, &wire);
    if (is_orphan(events, &wire, entry->is_owed)) holt_events_note_gap(events, wire.boot, wire.origin, 1);
  }
  release_oldest(log);
}

void holt__log_evict_all(struct holt_events *events) {
  struct holt_restart_log *log = &events->send->restart.log;
  while (log->span.begin < log->span.end) evict_oldest(events);
  free(log->entries);
  log->entries = NULL;
}

void holt__log_free(struct holt_restart_log *log) {
  uint64_t boot;
  void *range;
  while (log->span.begin < log->span.end) release_oldest(log);
  for (size_t cursor = 0; holt_map_next(&log->evicted, &cursor, &boot, &range);) free(range);
  holt_map_free(&log->evicted);
  free(log->entries);
  *log = (struct holt_restart_log){.span = log->span};
}

/* --- Appending --------------------------------------------------------------------------------------- */

void holt__log_append(struct holt_events *events, struct holt_msg *msg, bool was_heard_here) {
  struct holt_restart_log *log = &events->send->restart.log;
  uint64_t share = holt_links_memory_max(events->overlay->links) / MEMORY_SHARE;
  HOLT_ASSERT(holt__is_awaiting(events));
  if (log->span.end - log->span.begin == COUNT_MAX) evict_oldest(events);
  if (log->span.end <= COUNT_MAX)
    log->entries = holt_grow(log->entries, (size_t)log->span.end - 1, &log->cap, sizeof *log->entries);
  uint64_t position = log->span.end++;
  log->current = position;
  *holt__log_entry(log, position) = (struct holt_log_entry){.msg = holt_msg_retain(msg),
                                                            .logged_ms = holt_env_now_ms(events->env),
                                                            .was_heard_here = was_heard_here};
  log->bytes += msg->len;
  while (log->bytes > BYTES_MAX || log->bytes > share) evict_oldest(events);
}

void holt__log_append_summary(struct holt_events *events, const struct holt_summary *summary) {
  struct holt_summaries list = {0};
  struct holt_writer body = {0};
  holt_summaries_append(&list, summary);
  holt_summaries_write(&list, HOLT_SUMMARY_BYTES, &body);
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_DROPPED, body.len);
  if (msg != NULL) {
    memcpy(msg->data, body.data, body.len);
    holt__log_append(events, msg, false);
  }
  holt_msg_release(msg);
  holt_writer_free(&body);
  holt_summaries_free(&list);
}

/* --- Choices ----------------------------------------------------------------------------------------- */

/* False: memory is out. `wire` may borrow from the entry, and is not valid afterwards. */
static bool rewrite(struct holt_restart_log *log, uint64_t position, const struct holt_wire_event *wire) {
  struct holt_log_entry *entry = holt__log_entry(log, position);
  struct holt_msg *msg = holt_event_msg(wire, entry->msg->born_ms);
  if (msg == NULL) return false;
  log->bytes = log->bytes - entry->msg->len + msg->len;
  holt_msg_release(entry->msg);
  entry->msg = msg;
  return true;
}

/* While the members of a group return, their views of it differ. One could leave the event to a second,
 * whose replay then names the first, and none would handle it. So this node votes once for all members behind
 * it. Its own members, and those that the event has passed, vote by the same rule. */
struct holt_msg *holt__log_arrival(struct holt_events *events, const struct holt_delivery *e,
                                   bool was_heard_here) {
  struct holt_restart_log *log = &events->send->restart.log;
  uint64_t position = log->span.end;
  uint8_t room[CHOICES_BYTES];
  holt__log_append(events, e->msg, was_heard_here);
  if (position < log->span.begin) return e->msg; /* It is too large for the log. */
  if (!e->from->is_neighbour || !holt_graph_has_groups(events->graph)) return e->msg;
  struct holt_wire_event wire = holt__event_read(e->msg);
  wire.choices = holt_graph_vote(events->graph, &wire, &e->from->neighbour, room);
  size_t size = holt_wire_event_size(&wire);
  if (size > e->msg->len && size <= events->frame_max) (void)rewrite(log, position, &wire);
  return holt__log_entry(log, position)->msg;
}

struct handing {
  const struct holt_restart_log *log;
  uint64_t position;
  const struct holt_events_link *to;
};

static bool has_had_event(void *arg, const struct holt_offer *member) {
  const struct handing *handing = arg;
  const struct holt_neighbour *first = member->vertex->way[HOLT_VIEW_ROUTES].first;
  if (member->vertex->is_local)
    return !member->is_pool && holt__log_entry(handing->log, handing->position)->was_heard_here;
  if (first == NULL) first = member->vertex->way[HOLT_VIEW_BRANCHES].first;
  if (first == NULL) return false;
  const struct holt_replay *replay = &holt__link_of(first)->send->replay;
  return !replay->is_due && replay->offered_from <= handing->position;
}

static bool gets_event_now(void *arg, const struct holt_offer *member) {
  const struct handing *handing = arg;
  return member->vertex->way[HOLT_VIEW_ROUTES].first == &handing->to->edge->neighbour;
}

/* Members that got the event without a choice have elected one of themselves, so no other may be chosen. */
static struct holt_wire_event with_past_choices(struct holt_events *events, struct handing *handing,
                                                uint8_t room[CHOICES_BYTES]) {
  struct holt_wire_event wire = holt__event_read(holt__log_entry(handing->log, handing->position)->msg);
  holt_graph_branches(events->graph);
  wire.choices = holt_graph_choose_among(events->graph, &wire, room, has_had_event, handing);
  return wire;
}

struct holt_msg *holt__log_hand_on(struct holt_events_link *to, uint64_t position) {
  struct holt_events *events = to->events;
  struct holt_restart_log *log = &events->send->restart.log;
  const struct holt_log_entry *entry = holt__log_entry(log, position);
  struct handing handing = {.log = log, .position = position, .to = to};
  uint8_t room[CHOICES_BYTES];
  if (!holt_graph_has_groups(events->graph)) return entry->msg;
  struct holt_wire_event wire = with_past_choices(events, &handing, room);
  wire.choices = holt_graph_choose_among(events->graph, &wire, room, gets_event_now, &handing);
  size_t size = holt_wire_event_size(&wire);
  if (size <= entry->msg->len || size > events->frame_max) return entry->msg;
  if (entry->is_contested) holt_events_note_gap(events, wire.boot, wire.origin, 1);
  (void)rewrite(log, position, &wire);
  return entry->msg;
}

bool holt_events_assign(struct holt_events *events, uint64_t position, uint64_t group, uint64_t client_id) {
  struct handing handing = {.log = &events->send->restart.log, .position = position};
  uint8_t room[CHOICES_BYTES];
  struct holt_wire_event wire = with_past_choices(events, &handing, room);
  size_t count = holt_wire_choice_count(wire.choices);
  size_t index = 0;
  while (index < count && holt_wire_choice_at(wire.choices, index).group != group) index++;
  if (index == count) {
    if (count + 1 >= HOLT_WIRE_CHOICES_MAX) return false; /* Flags may need the last place. */
    wire.choices.len += HOLT_WIRE_CHOICE_BYTES;
  } else if (holt_wire_choice_at(wire.choices, index).member != own_pool_id(events)) {
    return false;
  }
  holt_wire_choice_put(room, index, (struct holt_wire_choice){group, client_id});
  return rewrite(&events->send->restart.log, position, &wire);
}

void holt_events_owe(struct holt_events *events, uint64_t position) {
  holt__log_entry(&events->send->restart.log, position)->is_owed = true;
}

void holt_events_contest(struct holt_events *events, uint64_t position) {
  holt__log_entry(&events->send->restart.log, position)->is_contested = true;
}

/* --- Reading ----------------------------------------------------------------------------------------- */

struct holt_log_span holt_events_logged(const struct holt_events *events) {
  return events->send->restart.log.span;
}

struct holt_msg *holt_events_logged_at(const struct holt_events *events, uint64_t position) {
  const struct holt_restart_log *log = &events->send->restart.log;
  if (position < log->span.begin || position >= log->span.end) return NULL;
  struct holt_msg *msg = holt__log_entry(log, position)->msg;
  return msg->type == HOLT_WIRE_EVENT ? msg : NULL;
}

struct holt_msg *holt_events_logged_plain(struct holt_events *events, uint64_t position) {
  struct holt_log_entry *entry = holt__log_entry(&events->send->restart.log, position);
  if (entry->plain != NULL) return entry->plain;
  struct holt_wire_event wire = holt__event_read(entry->msg);
  if (wire.choices.len == 0) return entry->msg;
  wire.choices.len = 0;
  entry->plain = holt_event_msg(&wire, entry->msg->born_ms);
  return entry->plain;
}

bool holt_events_logged_all_of(const struct holt_events *events, const struct holt_origin *origin) {
  const struct holt_restart_log *log = &events->send->restart.log;
  if (log->span.begin != 1 || log->span.end == 1) return false;
  return origin->hole_count == 0 && origin->first_ms >= holt__log_entry(log, 1)->logged_ms;
}

uint64_t holt_events_just_logged(const struct holt_events *events, uint64_t boot, uint64_t sequence) {
  uint64_t current = events->send->restart.log.current;
  const struct holt_msg *msg = holt_events_logged_at(events, current);
  return msg != NULL && msg->tag[0] == boot && msg->tag[1] == sequence ? current : 0;
}

struct holt_msg *holt__log_revisit(struct holt_events *events, uint64_t position) {
  events->send->restart.log.current = position;
  return holt_events_logged_at(events, position);
}
