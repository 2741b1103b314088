/* checkpoint.c - a node that closes leaves with its neighbours how far it has come with each origin.
 *
 * In a graph with loops an event comes over several links, and each link keeps its own copy until that copy
 * is acknowledged. So the next start of the node gets copies of events that this start has handled.
 *
 * - The neighbours give the checkpoint to the next start, ahead of the events that they have kept.
 * - The registry (checkpoint_store.c) takes it to any other node too, with the subscriptions. The start that
 *   gets it from there *continues* it: it announces these subscriptions, and fetches the events from its
 *   absence.
 * - That start passes the events up to the checkpoint on, and does not handle them again.
 * - The checkpoint also has the census of the subscriptions (subscription_counts.c), and says whether the
 *   start was still blind (previous_boot.c).
 * - If all members stop, no neighbour is left, and clients send events again (shutdown.c). So a member also
 *   saves the numbers of clients in its data directory.
 * - A node that dies leaves no checkpoint, and an older neighbour keeps none: events may be handled twice. */
#include <stdlib.h>

#include "base/bounds.h"
#include "base/mem.h"
#include "bus/events/startup/startup_impl.h"

enum { ENTRY_BYTES = 24, SAVED_ENTRY_BYTES = 16, ENTRIES_MAX = 4096 };

/* An entry: the boot of an origin, its last number that has come with all before it, and the last of these
 * that the handlers are done with. */
struct entry {
  uint64_t boot, arrived, handled;
};

static struct entry entry_at(const uint8_t *at) {
  return (struct entry){holt_get_u64(at), holt_get_u64(at + 8), holt_get_u64(at + 16)};
}

static void put_entry(uint8_t *at, struct entry entry) {
  holt_put_u64(at, entry.boot);
  holt_put_u64(at + 8, entry.arrived);
  holt_put_u64(at + 16, entry.handled);
}

static void note_unhandled(void *entries, const struct holt_edge *from, const struct holt_msg *msg) {
  uint8_t *at = holt_map_get(entries, msg->tag[0]);
  (void)from;
  if (at == NULL) return;
  struct entry entry = entry_at(at);
  if (msg->tag[1] <= entry.handled) entry.handled = msg->tag[1] - 1;
  put_entry(at, entry);
}

static void write_count(struct holt_writer *body, uint64_t pattern, uint64_t count) {
  holt_write_u64(body, HOLT_CENSUS_BOOT);
  holt_write_u64(body, pattern);
  holt_write_u64(body, count);
}

static void write_census(struct holt_writer *body, const struct holt_census *census) {
  uint64_t pattern;
  void *count;
  for (size_t cursor = 0; holt_map_next(&census->counts, &cursor, &pattern, &count);)
    write_count(body, pattern, *(uint64_t *)count);
}

static void hear_count(struct holt_events *events, uint64_t pattern, uint64_t count) {
  if (pattern == HOLT_BLIND_PATTERN) {
    events->startup->former.was_blind = true;
    holt__start_review(events);
  } else {
    holt__census_hear(events, pattern, count);
  }
}

/* Until adverts are exchanged, a neighbour may still have a checkpoint of the former start to deliver. */
static bool has_synced_neighbour(const struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next)
    if (HOLT_CONTAINER(node, struct holt_events_link, node)->edge->neighbour.state == HOLT_SYNC_SYNCED)
      return true;
  return false;
}

static bool leaves_blind(const struct holt_events *events) {
  return holt__start_is_blind(events) && (events->startup->former.was_blind || has_synced_neighbour(events));
}

static void write_entries(struct holt_events *events, struct holt_writer *body) {
  struct holt_map entries = {0};
  size_t count = holt_min(holt__origins_count(events->origins), ENTRIES_MAX);
  write_census(body, &events->startup->census);
  if (leaves_blind(events)) write_count(body, HOLT_BLIND_PATTERN, 0);
  uint8_t *entry = holt_writer_grow(body, count * ENTRY_BYTES);
  for (const struct holt_origin *origin = NULL; count-- > 0; entry += ENTRY_BYTES) {
    origin = holt_events_next_origin(events, origin);
    uint64_t arrived = holt__origin_settled(origin);
    put_entry(entry, (struct entry){.boot = origin->boot,
                                    .arrived = holt_max(arrived, origin->arrived_before),
                                    .handled = holt_max(arrived, origin->handled_before)});
    holt_map_set(&entries, origin->boot, entry);
  }
  holt_events_unhandled(events, note_unhandled, &entries);
  holt_map_free(&entries);
}

void holt__checkpoint_leave(struct holt_events *events) {
  struct holt_writer body = {0};
  bool has_census = events->startup->census.counts.count > 0 || events->startup->census.has_heard;
  bool has_news = events->was_heard && (holt__origins_count(events->origins) > 0 || has_census);
  bool has_mark = events->startup->former.was_blind || events->startup->former.has_left_mark;
  if (!holt__leaves_checkpoints(events)) return;
  if (!has_news && !leaves_blind(events) && !has_mark) return; /* A mark has to be replaced. */
  holt_write_u8(&body, HOLT_GOSSIP_KEEP);
  write_entries(events, &body);
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (holt_link_may_all(el->link, HOLT_MAY_HEAR)) holt_edge_gossip(el->edge, holt_buf(body.data, body.len));
  }
  holt_writer_free(&body);
}

static void lower_to_event(void *handled, const struct holt_msg *msg) {
  uint64_t *number = holt_map_get(handled, msg->tag[0]);
  if (number != NULL && msg->tag[1] <= *number) *number = msg->tag[1] - 1;
}

static void lower_to_unhandled(void *handled, const struct holt_edge *from, const struct holt_msg *msg) {
  (void)from;
  lower_to_event(handled, msg);
}

/* An entry: the boot of a client, and its last number that the handlers are done with. */
void holt_events_save_checkpoint(struct holt_events *events, struct holt_writer *out) {
  struct holt_map handled = {0}; /* by the boot of the client */
  uint64_t boot;
  void *value;
  if (!events->startup->saves_checkpoint || !events->was_heard) return;
  for (const struct holt_origin *origin = NULL; (origin = holt_events_next_origin(events, origin)) != NULL;) {
    if (handled.count == ENTRIES_MAX) break;
    if (holt_graph_find(events->graph, origin->boot) != NULL) continue; /* Clients are not in the graph. */
    uint64_t *number = holt_alloc(sizeof *number), arrived = holt__origin_settled(origin);
    *number = arrived > origin->handled_before ? arrived : origin->handled_before;
    holt_map_set(&handled, origin->boot, number);
  }
  holt_events_unhandled(events, lower_to_unhandled, &handled);
  holt__start_each_unclaimed(events, lower_to_event, &handled);
  for (size_t cursor = 0; holt_map_next(&handled, &cursor, &boot, &value); free(value)) {
    holt_write_u64(out, boot);
    holt_write_u64(out, *(uint64_t *)value);
  }
  holt_map_free(&handled);
}

void holt_events_load_checkpoint(struct holt_events *events, struct holt_buf checkpoint, void *arg,
                                 void (*used_cb)(void *arg)) {
  events->startup->saves_checkpoint = true;
  events->startup->checkpoint_arg = arg;
  if (checkpoint.len > 0) events->startup->on_checkpoint_used = used_cb;
  for (struct holt_reader in = holt_reader(checkpoint); holt_reader_left(&in) >= SAVED_ENTRY_BYTES;) {
    struct holt_origin *origin = holt_events_origin(events, holt_read_u64(&in), holt_buf_text(""));
    holt__origin_restore(origin, holt_read_u64(&in));
  }
}

bool holt__saves_checkpoint(const struct holt_events *events) {
  return events->startup->saves_checkpoint;
}

bool holt_events_may_forget(const struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el->edge->neighbour.last.boot == 0) continue; /* No node has ever answered at this address. */
    if (!events->startup->saves_checkpoint || !el->joins_members) return true;
  }
  return false;
}

void holt__checkpoint_greet(struct holt_events_link *el) {
  if (el->startup->checkpoint.len > 0 && !holt_link_is_resumed(el->link) &&
      !HOLT_HAS_BUG(HOLT_BUS_BUG_NO_CHECKPOINT))
    holt_edge_gossip(el->edge, holt_buf(el->startup->checkpoint.data, el->startup->checkpoint.len));
}

void holt__checkpoint_hear(struct holt_events_link *from, enum holt_gossip_kind kind,
                           struct holt_reader *in) {
  if (kind == HOLT_GOSSIP_KEEP) {
    struct holt_buf entries = holt_read_bytes(in, holt_reader_left(in));
    from->startup->checkpoint.len = 0;
    holt_write_u8(&from->startup->checkpoint, HOLT_GOSSIP_CHECKPOINT);
    holt_write_bytes(&from->startup->checkpoint, entries.data, entries.len);
  }
  while (holt_reader_left(in) >= ENTRY_BYTES) {
    uint64_t boot = holt_read_u64(in);
    if (boot == HOLT_CENSUS_BOOT) {
      uint64_t pattern = holt_read_u64(in);
      hear_count(from->events, pattern, holt_read_u64(in));
      continue;
    }
    uint64_t arrived = holt_read_u64(in), handled = holt_read_u64(in);
    if (boot == from->events->boot || !holt_edge_may_speak_of(from->edge, boot)) continue;
    holt__origin_inherit(holt_events_origin(from->events, boot, holt_buf_text("")), arrived, handled);
  }
}

/* --- The checkpoint in the registry ------------------------------------------------------------------ */

enum { FLOOR_BYTES = 16 };

/* This start may not have heard yet of an origin that has emitted in its last seconds. */
static uint64_t unheard_for_ms(const struct holt_events *events) {
  const struct holt_lifeline *life = &events->life;
  uint64_t now_ms = holt_env_now_ms(events->env);
  if (life->is_continued && now_ms < life->continued_ms + HOLT_HOLE_MS)
    return now_ms - life->continued_ms + life->absence_ms;
  return holt_min(now_ms - life->first_link_ms, HOLT_HOLE_MS);
}

static void lower_delivered(void *events, const struct holt_edge *from, const struct holt_msg *msg) {
  struct holt_origin *origin = holt_events_find_origin(events, msg->tag[0]);
  (void)from;
  if (origin != NULL) holt__origin_note_unhandled(origin, msg->tag[1]);
}

/* An entry ends at the first hole, but handlers may have had later events. A *floor* is the number up to
 * which the next start must therefore not fetch any. */
static void write_floors(struct holt_events *events, struct holt_writer *out) {
  struct holt_writer floors = {0};
  holt_events_unhandled(events, lower_delivered, events);
  for (const struct holt_origin *origin = NULL; (origin = holt_events_next_origin(events, origin)) != NULL;) {
    if (origin->delivered <= holt__origin_settled(origin)) continue;
    holt_write_u64(&floors, origin->boot);
    holt_write_u64(&floors, origin->delivered);
  }
  holt_write_sized(out, holt_buf(floors.data, floors.len));
  holt_writer_free(&floors);
}

/* The keys of the subscriptions that are in no group. A member or a starting node writes all keys, because
 * its clients or its script may listen outside groups. */
static void write_ungrouped_keys(const struct holt_events *events, struct holt_writer *out) {
  struct holt_set keys = {0};
  if (events->startup->start != NULL || events->gateway.match != NULL) {
    holt_set_write(out, &holt_graph_self(events->graph)->keys, 8);
    return;
  }
  for (const struct holt_sub *sub = NULL; (sub = holt__next_sub(events, sub)) != NULL;) {
    if (sub->membership == NULL) holt_set_append(&keys, holt_graph_key(events->graph, &sub->subscription));
  }
  holt_set_sort(&keys);
  holt_set_write(out, &keys, 8);
  holt_set_free(&keys);
}

/* If some origins do not fit, the next start fetches nothing from before the close, or it would repeat their
 * events. */
void holt__checkpoint_write(struct holt_events *events, struct holt_writer *out) {
  write_ungrouped_keys(events, out);
  holt_set_write(out, &holt_graph_self(events->graph)->keys, 8);
  holt_write_u64(out, holt__origins_count(events->origins) > ENTRIES_MAX ? 0 : unheard_for_ms(events));
  write_floors(events, out);
  write_entries(events, out);
}

static void continue_origins(struct holt_events_link *from, struct holt_buf entries, struct holt_buf floors) {
  struct holt_reader in = holt_reader(entries);
  holt__checkpoint_hear(from, HOLT_GOSSIP_CHECKPOINT, &in);
  for (size_t at = 0; at + ENTRY_BYTES <= entries.len; at += ENTRY_BYTES) {
    struct holt_origin *origin = holt_events_find_origin(from->events, entry_at(entries.data + at).boot);
    if (origin != NULL) holt__origin_continue(origin);
  }
  for (struct holt_reader floor = holt_reader(floors); holt_reader_left(&floor) >= FLOOR_BYTES;) {
    struct holt_origin *origin = holt_events_find_origin(from->events, holt_read_u64(&floor));
    uint64_t delivered = holt_read_u64(&floor);
    if (origin != NULL) holt__origin_note_delivered(origin, delivered);
  }
}

void holt__checkpoint_continue(struct holt_events_link *from, struct holt_buf checkpoint, uint64_t age_ms) {
  struct holt_events *events = from->events;
  struct holt_reader in = holt_reader(checkpoint);
  struct holt_set ungrouped = holt_set_read(&in, 8, UINT16_MAX);
  struct holt_set keys = holt_set_read(&in, 8, UINT16_MAX);
  uint64_t unheard_ms = holt_min(holt_read_u64(&in), events->buffer_timeout_ms);
  struct holt_buf floors = holt_read_sized(&in);
  if (!in.failed) {
    events->life.is_continued = true;
    events->life.was_continued_late = holt__origins_have_had_neighbour(events->origins);
    events->life.continued_ms = holt_env_now_ms(events->env);
    events->life.absence_ms = age_ms + unheard_ms;
    continue_origins(from, holt_read_bytes(&in, holt_reader_left(&in)), floors);
    holt_set_free(&events->life.former_keys);
    holt_set_toggle(&events->life.former_keys, &keys);
    if (events->startup->start != NULL) holt_graph_inherit_keys(events->graph, &keys);
  }
  holt_set_free(&ungrouped);
  holt_set_free(&keys);
}

bool holt__checkpoint_rules_out(const struct holt_events *events, struct holt_buf checkpoint, uint64_t id,
                                const struct holt_wire_event *wire) {
  if (wire->choices.len == 0) return false;
  for (size_t i = 0; i < holt_wire_choice_count(wire->choices); i++)
    if (holt_wire_choice_at(wire->choices, i).member == id) return false;
  struct holt_reader in = holt_reader(checkpoint);
  struct holt_interest ungrouped = {.keys = holt_set_read(&in, 8, UINT16_MAX)};
  bool is_wanted = in.failed || holt_graph_covers(events->graph, &ungrouped, wire->subject);
  holt_set_free(&ungrouped.keys);
  return !is_wanted;
}
