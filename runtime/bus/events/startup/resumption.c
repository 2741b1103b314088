/* resumption.c - whether this start continues where the last one has stopped, as MQTT's "session present".
 *
 * - The answer is true as soon as this start has a complete checkpoint, and the testimony of a witness
 *   (witness.c). Each event of the former subscriptions is then handled once, or counted by a gap.
 * - A neighbour sends both ahead of its adverts. So the answer is false when the adverts have arrived without
 *   them. Links that are still being set up get another second, since they may lead to a witness.
 * - The answer never changes afterwards.
 * - A script reloads its state after false or a gap. If the node closes before the script's top level has
 *   ended, that may not have happened. So the next start gets false, too.
 * - The same holds if the stop cuts off a handler, whose event is already acknowledged. */
#include "base/log.h"
#include "bus/events/startup/startup_impl.h"

enum { OTHER_LINKS_MS = 1000 };

enum holt_resumed holt_events_resumed(const struct holt_events *events) {
  return events->gateway.is_sparse ? HOLT_RESUMED_NO_CHECKPOINT : events->startup->resumption.answer;
}

void holt_events_note_unnamed(struct holt_events *events) {
  events->startup->resumption.answer = HOLT_RESUMED_NO_CHECKPOINT;
}

/* --- Waiting for the answer -------------------------------------------------------------------------- */

void holt_events_await_resumed(struct holt_events *events, struct holt_resumed_waiter *waiter) {
  HOLT_ASSERT(holt_events_resumed(events) == HOLT_RESUMED_NO_LINK);
  holt_list_push(&events->startup->resumption.waiters, &waiter->node);
}

void holt_events_note_unanswered(struct holt_events *events) {
  events->startup->resumption.was_unanswered = true;
}

void holt_events_note_asked(struct holt_events *events) {
  events->startup->resumption.was_asked = true;
  holt__start_review_overtime(events);
}

void holt__resumption_wake(struct holt_events *events) {
  for (struct holt_list *node; (node = holt_list_shift(&events->startup->resumption.waiters)) != NULL;) {
    struct holt_resumed_waiter *waiter = HOLT_CONTAINER(node, struct holt_resumed_waiter, node);
    waiter->cb(waiter->arg);
  }
}

static void give_answer(struct holt_events *events, enum holt_resumed answer) {
  struct holt_resumption *resumption = &events->startup->resumption;
  HOLT_ASSERT(resumption->answer == HOLT_RESUMED_NO_LINK);
  resumption->answer = answer;
  if (answer != HOLT_RESUMED_YES || resumption->was_unanswered) holt__own_record_disown(events);
  holt__resumption_wake(events);
  holt__start_review_overtime(events);
}

/* --- Yes --------------------------------------------------------------------------------------------- */

void holt__resumption_note_checkpoint(struct holt_events *events, enum holt_checkpoint_state state) {
  events->startup->resumption.checkpoint = state;
}

void holt__resumption_note_handled(struct holt_events *events, const struct holt_origin *origin,
                                   uint64_t number) {
  bool has_had_events = origin->delivered > origin->handled_before || origin->repair != NULL;
  if (!has_had_events || number <= origin->handled_before) return;
  if (origin->unheard_to < number) events->startup->resumption.may_have_repeated = true;
}

/* A node with several neighbours takes the testimony of each, since they may have heard different origins. */
static bool takes_testimony(const struct holt_events *events) {
  const struct holt_resumption *resumption = &events->startup->resumption;
  if (resumption->checkpoint != HOLT_CHECKPOINT_COMPLETE) return false;
  return resumption->answer == HOLT_RESUMED_NO_LINK || resumption->answer == HOLT_RESUMED_YES;
}

void holt__resumption_hear_testimony(struct holt_events *events, struct holt_reader in) {
  struct holt_reader items = holt_reader(holt_read_sized(&in));
  if (in.failed || !takes_testimony(events)) return;
  while (holt_reader_left(&items) >= HOLT_TESTIMONY_ITEM_BYTES) {
    uint64_t boot = holt_read_u64(&items);
    uint64_t unheard_to = holt_read_u64(&items);
    if (boot == HOLT_ALL_ORIGINS) {
      uint64_t until_ms = holt_env_now_ms(events->env) + events->buffer_timeout_ms;
      holt__origins_expect_all(events->origins, until_ms, events->overlay->name);
    }
    if (boot == HOLT_ALL_ORIGINS || boot == events->boot) continue;
    struct holt_origin *origin = holt_events_origin(events, boot, holt_buf_text(""));
    holt__origin_expect_after(events->origins, origin, unheard_to, holt_env_now_ms(events->env));
  }
  holt__start_ticking(events);
  if (events->startup->resumption.answer == HOLT_RESUMED_NO_LINK) give_answer(events, HOLT_RESUMED_YES);
}

/* --- No ---------------------------------------------------------------------------------------------- */

static bool is_being_set_up(const struct holt_events_link *el) {
  struct holt_link_status status;
  enum holt_sync state = el->edge->neighbour.state;
  holt_link_status(el->link, &status);
  if (status.is_up) return state == HOLT_SYNC_NEW || state == HOLT_SYNC_GREETED;
  return status.connects == 0 && status.attempts == 0 && holt_link_is_for_us(el->link);
}

static bool has_link_in_setup(const struct holt_events *events) {
  HOLT_LIST_EACH(&events->links, node, next)
    if (is_being_set_up(HOLT_CONTAINER(node, struct holt_events_link, node))) return true;
  return false;
}

/* After a crash, a neighbour that has kept the link resends the unacknowledged events, so that is no reason
 * to warn. Its digest says whether it has. */
static bool may_have_missed_events(const struct holt_events *events) {
  bool has_new_link = false;
  if (!holt_graph_has_former_interest(events->graph)) return false;
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (!holt_link_is_up(el->link)) continue;
    if (!el->startup->exchange.has_digest || el->startup->exchange.has_kept_link) return false;
    has_new_link = true;
  }
  return has_new_link;
}

void holt__resumption_review(struct holt_events *events) {
  static const enum holt_resumed REASONS[] = {[HOLT_CHECKPOINT_NONE] = HOLT_RESUMED_NO_CHECKPOINT,
                                              [HOLT_CHECKPOINT_INCOMPLETE] = HOLT_RESUMED_INCOMPLETE,
                                              [HOLT_CHECKPOINT_COMPLETE] = HOLT_RESUMED_NO_WITNESS};
  struct holt_resumption *resumption = &events->startup->resumption;
  uint64_t now_ms = holt_env_now_ms(events->env);
  if (holt_events_resumed(events) != HOLT_RESUMED_NO_LINK) return;
  if (!holt__origins_have_had_neighbour(events->origins) || holt_overlay_is_closed(events->overlay)) return;
  if (resumption->answer_by_ms == 0) resumption->answer_by_ms = now_ms + OTHER_LINKS_MS;
  if (now_ms < resumption->answer_by_ms && has_link_in_setup(events)) {
    holt__start_ticking(events);
    return;
  }
  give_answer(events, REASONS[resumption->checkpoint]);
  if (!holt__inheritance_is_taken(events) && may_have_missed_events(events))
    holt_log(
        HOLT_LOG_WARN,
        "%s: this node has run before, and finds no checkpoint of a clean stop here, so it may have "
        "missed events, or get some again, without a 'gap'. Reload its state when node:resumed() is false",
        events->overlay->name);
}

/* --- The next start ---------------------------------------------------------------------------------- */

void holt_events_note_unfinished(struct holt_events *events) {
  events->startup->resumption.has_unfinished_handler = true;
}

/* The events that are still on their way to a handler may become a gap at the very end of the close. */
bool holt__resumption_is_settled(const struct holt_events *events) {
  const struct holt_resumption *resumption = &events->startup->resumption;
  if (resumption->has_unfinished_handler) return false;
  if (!resumption->is_in_top_level) return true;
  if (resumption->answer != HOLT_RESUMED_YES || resumption->was_unanswered) return false;
  if (events->stats.lost > 0 || holt__start_has_untold_losses(events)) return false;
  return holt__has_parted(events) || !holt__has_deliveries(events);
}
