/* previous_boot.c - whether a member that restarts knows what its former start listened to.
 *
 * Only its neighbours can tell it, and they have forgotten if they have restarted too. Until it is told, the
 * member is *blind*: any event may be one that a later subscription of its start wants (pending_events.c).
 *
 * - The first start of a member is not blind, and neither is a start without a data directory.
 * - A blind start that ends early has not made all its subscriptions, so what its neighbours remember is
 *   incomplete. Its checkpoint says so, and the next start is blind too.
 * - It may also die, so each neighbour has that mark from their meeting to the end of the start. */
#include "bus/events/startup/startup_impl.h"

void holt_events_note_restart(struct holt_events *events) {
  events->startup->former.exists = true;
  holt__origins_set_forgotten(events->origins, true);
}

bool holt__former_is_unknown(const struct holt_events *events) {
  const struct holt_former *former = &events->startup->former;
  return former->exists && (former->was_blind || !former->is_told);
}

void holt__former_review(struct holt_events *events) {
  if (!events->startup->former.exists || events->startup->former.is_told) return;
  enum holt_restart restart = holt_graph_compare_boots(events->graph, holt_graph_self(events->graph));
  events->startup->former.is_told = restart != HOLT_RESTART_UNKNOWN;
  holt__origins_set_forgotten(events->origins, !events->startup->former.is_told);
}

/* The neighbour replaces its checkpoint by one that has nothing but the mark, or nothing at all. */
static void send_mark(struct holt_events_link *el, bool is_blind) {
  struct holt_writer body = {0};
  if (!holt__can_repair(el->events) || !holt_link_may_all(el->link, HOLT_MAY_HEAR)) return;
  holt_write_u8(&body, HOLT_GOSSIP_KEEP);
  if (is_blind) {
    holt_write_u64(&body, HOLT_CENSUS_BOOT);
    holt_write_u64(&body, HOLT_BLIND_PATTERN);
    holt_write_u64(&body, 0);
  }
  holt_edge_gossip(el->edge, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

void holt__former_mark_blind(struct holt_events_link *el) {
  send_mark(el, true);
  el->events->startup->former.has_left_mark = true;
}

void holt__former_forget(struct holt_events *events) {
  if (events->startup->on_checkpoint_used != NULL)
    events->startup->on_checkpoint_used(events->startup->checkpoint_arg);
  if (!events->startup->former.has_left_mark) return;
  HOLT_LIST_EACH(&events->links, node, next)
    send_mark(HOLT_CONTAINER(node, struct holt_events_link, node), false);
}
