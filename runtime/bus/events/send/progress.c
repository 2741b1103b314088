/* progress.c - reports of progress, which keep a sender from taking this node for stalled and dropping its
 * events.
 *
 * - Events from a link wait for room in another link: the reports of that other link are passed on.
 * - Events from a link wait for the handlers of this node: each tick reports progress, until the node has
 *   taken none of them for SLOW_MS.
 * - An emit of this node waits for a peer: the node reports nothing of its own, and passes on the reports of
 *   that peer. So handlers that emit in a circle, and wait for each other, get no report. One of their links
 *   stalls, which frees them all.
 * - A client reports nothing, since one among thousands must not hold up the others. */
#include "bus/events/send/send_impl.h"

enum {
  SLOW_MS = 30000,
  /* An emit counts as waiting for a peer only after this time without an acknowledgement. Until then this
   * node still reports progress. So it gives up on a frozen peer before its own senders give up on it. */
  WAIT_MS = HOLT_STALLED_MS / 2,
};

static struct holt_events_link *link_at_node(const struct holt_list *node) {
  return holt__link_at(HOLT_CONTAINER(node, struct holt_edge, node));
}

static bool has_waiting_emit(const struct holt_events_link *el) {
  return !holt_list_is_empty(&el->send->gate.waiters);
}

static void report_to_held_up(struct holt_events *events, unsigned hops) {
  HOLT_LIST_EACH(&events->overlay->edges, node, next) {
    const struct holt_events_link *el = link_at_node(node);
    if (el->send->intake.awaits_handlers) holt_link_report_progress(el->link, hops);
  }
}

void holt__progress_pass_on(struct holt_events_link *el, unsigned hops) {
  HOLT_LIST_EACH(&el->send->blocked, node, next) {
    const struct holt_edge *from = HOLT_CONTAINER(node, struct holt_delivery, blocked)->from;
    if (from != NULL && from->link != NULL) holt_link_report_progress(from->link, hops + 1);
  }
  if (has_waiting_emit(el)) report_to_held_up(el->events, hops + 1);
}

/* Find out which of the `count` links that are held up wait for handlers. The search ends when all of them
 * do, which spares a busy listener a walk through its whole backlog. */
static void mark_awaiting_handlers(const struct holt_events *events, size_t count) {
  const struct holt_delivery *e = NULL;
  while (count > 0 && (e = holt__delivery_next_unhandled(events, e)) != NULL) {
    if (e->from->link == NULL) continue;
    struct holt_intake *intake = &holt__link_at(e->from)->send->intake;
    if (!intake->is_held_up || intake->awaits_handlers) continue;
    intake->awaits_handlers = true;
    count--;
  }
}

bool holt__progress_tick(struct holt_events *events) {
  if (events->gateway.is_sparse) return false;
  uint64_t now_ms = holt_env_now_ms(events->env);
  bool has_open = false;
  size_t held_up_count = 0;
  bool waits_for_peer = false;
  HOLT_LIST_EACH(&events->overlay->edges, node, next) {
    const struct holt_events_link *el = link_at_node(node);
    struct holt_intake *intake = &el->send->intake;
    uint64_t oldest = holt_link_oldest_open(el->link);
    if (oldest != intake->oldest) intake->moved_ms = now_ms;
    intake->oldest = oldest;
    intake->is_held_up = holt_link_is_held_up(el->link) && now_ms < intake->moved_ms + SLOW_MS;
    intake->awaits_handlers = false;
    if (oldest != 0) has_open = true;
    if (intake->is_held_up) held_up_count++;
    if (has_waiting_emit(el) && holt_link_choked_ms(el->link) >= WAIT_MS) waits_for_peer = true;
  }
  if (held_up_count == 0) return has_open;
  mark_awaiting_handlers(events, held_up_count);
  if (!waits_for_peer) report_to_held_up(events, 0);
  return true;
}
