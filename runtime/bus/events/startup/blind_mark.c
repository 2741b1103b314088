/* blind_mark.c - the neighbours remember that a start was blind (previous_boot.c), and tell the next one.
 *
 * A blind start that ends early has not made all its subscriptions, so the patterns that its neighbours
 * remember are incomplete. The checkpoint of a clean stop says so, but a start that dies leaves none.
 *
 * - So a blind start leaves a *mark* with each neighbour as soon as they have met, by KEEP. An empty KEEP
 *   removes the mark.
 * - The neighbour gives the mark to the next start by CHECKPOINT, ahead of the adverts. The mark makes that
 *   start blind too.
 * - Release 0.9.0 also puts the entries of its checkpoint into these two messages. They are skipped, since
 *   they also arrive as a record (checkpoint_exchange.c). */
#include "bus/events/startup/startup_impl.h"

static struct holt_events_link *link_at(const struct holt_list *node) {
  return HOLT_CONTAINER(node, struct holt_events_link, node);
}

static void send_mark(struct holt_events_link *to, enum holt_gossip_kind kind, bool is_blind) {
  uint8_t body[1 + HOLT_ENTRY_BYTES] = {(uint8_t)kind};
  holt__entry_put(body + 1, (struct holt_entry){.boot = HOLT_COUNT_BOOT, .arrived = HOLT_BLIND_PATTERN});
  holt_edge_gossip(to->edge, holt_buf(body, is_blind ? sizeof body : 1));
}

static bool has_mark(struct holt_reader in) {
  for (; holt_reader_left(&in) >= HOLT_ENTRY_BYTES; in.at += HOLT_ENTRY_BYTES) {
    struct holt_entry entry = holt__entry_at(in.at);
    if (entry.boot == HOLT_COUNT_BOOT && entry.arrived == HOLT_BLIND_PATTERN) return true;
  }
  return false;
}

/* --- The start that leaves the mark ------------------------------------------------------------------ */

static void leave_with(struct holt_events_link *el, bool is_blind) {
  if (holt_link_may_all(el->link, HOLT_MAY_HEAR)) send_mark(el, HOLT_GOSSIP_KEEP, is_blind);
}

static void leave_with_all(struct holt_events *events, bool is_blind) {
  HOLT_LIST_EACH(&events->links, node, next) leave_with(link_at(node), is_blind);
}

void holt__blind_mark_leave(struct holt_events_link *el) {
  leave_with(el, true);
  el->events->startup->has_left_blind_mark = true;
}

void holt__blind_mark_remove(struct holt_events *events) {
  if (events->startup->has_left_blind_mark) leave_with_all(events, false);
}

/* Until adverts are exchanged, a neighbour may still tell what the former start listened to. */
static bool has_synced_neighbour(const struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next)
    if (link_at(node)->edge->neighbour.state == HOLT_SYNC_SYNCED) return true;
  return false;
}

bool holt__blind_mark_is_due(const struct holt_events *events, bool is_blind) {
  return is_blind && (events->startup->former.was_blind || has_synced_neighbour(events));
}

void holt__blind_mark_part(struct holt_events *events, bool is_blind) {
  bool is_due = holt__blind_mark_is_due(events, is_blind);
  bool is_marked = events->startup->former.was_blind || events->startup->has_left_blind_mark;
  if (is_due || is_marked) leave_with_all(events, is_due);
}

/* --- The neighbour, and the next start --------------------------------------------------------------- */

void holt__blind_mark_keep(struct holt_events_link *from, struct holt_reader in) {
  from->startup->holds_blind_mark = has_mark(in);
}

void holt__blind_mark_greet(struct holt_events_link *el) {
  if (el->startup->holds_blind_mark && !holt_link_is_resumed(el->link))
    send_mark(el, HOLT_GOSSIP_CHECKPOINT, true);
}

void holt__blind_mark_hear(struct holt_events *events, struct holt_reader in) {
  if (has_mark(in)) holt__previous_boot_note_blind(events);
}
