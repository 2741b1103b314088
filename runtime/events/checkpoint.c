/* checkpoint.c - a node that closes leaves with its neighbours how far it has come with each origin.
 *
 * In a graph with loops an event comes over several links, and each link keeps its own copy until that copy
 * is acknowledged. So the next start of the node gets copies of events that this start has handled.
 *
 * - The neighbours give the checkpoint to the next start, ahead of the events that they have kept.
 * - That start passes the events up to the checkpoint on, and does not handle them again.
 * - The checkpoint also has the census of the subscriptions (census.c), and says whether the start was
 *   still blind (former.c).
 * - If all members stop, no neighbour is left, and clients send events again (parting.c). So a member also
 *   saves the numbers of clients in its data directory.
 * - A node that dies leaves no checkpoint, and an older neighbour keeps none: events may be handled twice. */
#include <stdlib.h>

#include "base/mem.h"
#include "events/events_impl.h"

enum { ENTRY_BYTES = 24, SAVED_ENTRY_BYTES = 16, ENTRIES_MAX = 4096 };

static void note_unhandled(void *entries, const struct holt_edge *from, const struct holt_msg *msg) {
  uint8_t *entry = holt_map_get(entries, msg->tag[0]);
  (void)from;
  if (entry != NULL && msg->tag[1] <= holt_get_u64(entry + 16)) holt_put_u64(entry + 16, msg->tag[1] - 1);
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
    events->former.was_blind = true;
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

/* An entry: the boot of an origin, its last number that has come with all before it, and the last of these
 * that the handlers are done with. */
void holt__checkpoint_leave(struct holt_events *events) {
  struct holt_writer body = {0};
  struct holt_map entries = {0};
  bool has_census = events->census.counts.count > 0 || events->census.has_heard;
  bool has_news = events->was_heard && (events->origins.by_boot.count > 0 || has_census);
  bool is_blind = holt__start_is_blind(events) && (events->former.was_blind || has_synced_neighbour(events));
  bool has_mark = events->former.was_blind || events->former.has_left_mark;
  if (!holt__leaves_checkpoints(events)) return;
  if (!has_news && !is_blind && !has_mark) return; /* A mark has to be replaced. */
  size_t count = events->origins.by_boot.count < ENTRIES_MAX ? events->origins.by_boot.count : ENTRIES_MAX;
  holt_write_u8(&body, HOLT_GOSSIP_KEEP);
  write_census(&body, &events->census);
  if (is_blind) write_count(&body, HOLT_BLIND_PATTERN, 0);
  uint8_t *entry = holt_writer_grow(&body, count * ENTRY_BYTES);
  for (struct holt_list *at = events->origins.used.prev; count-- > 0; at = at->prev, entry += ENTRY_BYTES) {
    const struct holt_origin *origin = HOLT_CONTAINER(at, struct holt_origin, node);
    uint64_t arrived = holt__origin_settled(origin);
    holt_put_u64(entry, origin->boot);
    holt_put_u64(entry + 8, arrived > origin->arrived_before ? arrived : origin->arrived_before);
    holt_put_u64(entry + 16, arrived > origin->handled_before ? arrived : origin->handled_before);
    holt_map_set(&entries, origin->boot, entry);
  }
  holt_events_unhandled(events, note_unhandled, &entries);
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (holt_link_may_all(el->link, HOLT_MAY_HEAR)) holt_edge_gossip(el->edge, holt_buf(body.data, body.len));
  }
  holt_map_free(&entries);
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
  if (!events->saves_checkpoint || !events->was_heard) return;
  for (struct holt_list *at = events->origins.used.prev; at != &events->origins.used; at = at->prev) {
    const struct holt_origin *origin = HOLT_CONTAINER(at, struct holt_origin, node);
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
  events->saves_checkpoint = true;
  events->checkpoint_arg = arg;
  if (checkpoint.len > 0) events->on_checkpoint_used = used_cb;
  for (struct holt_reader in = holt_reader(checkpoint); holt_reader_left(&in) >= SAVED_ENTRY_BYTES;) {
    struct holt_origin *origin = holt_events_origin(events, holt_read_u64(&in), holt_buf_text(""));
    origin->arrived_before = origin->handled_before = holt_read_u64(&in);
    origin->is_saved = true;
  }
}

bool holt_events_may_forget(const struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el->edge->neighbour.last.boot == 0) continue; /* No node has ever answered at this address. */
    if (!events->saves_checkpoint || !el->joins_members) return true;
  }
  return false;
}

void holt__checkpoint_greet(struct holt_events_link *el) {
  if (el->checkpoint.len > 0 && !holt_link_is_resumed(el->link) && !HOLT_HAS_BUG(HOLT_BUS_BUG_NO_CHECKPOINT))
    holt_edge_gossip(el->edge, holt_buf(el->checkpoint.data, el->checkpoint.len));
}

void holt__checkpoint_hear(struct holt_events_link *from, enum holt_gossip_kind kind,
                           struct holt_reader *in) {
  if (kind == HOLT_GOSSIP_KEEP) {
    struct holt_buf entries = holt_read_bytes(in, holt_reader_left(in));
    from->checkpoint.len = 0;
    holt_write_u8(&from->checkpoint, HOLT_GOSSIP_CHECKPOINT);
    holt_write_bytes(&from->checkpoint, entries.data, entries.len);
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
    struct holt_origin *origin = holt_events_origin(from->events, boot, holt_buf_text(""));
    if (arrived > origin->arrived_before) origin->arrived_before = arrived;
    if (handled > origin->handled_before) origin->handled_before = handled;
  }
}
