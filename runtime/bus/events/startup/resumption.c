/* resumption.c - whether this start continues where the last one has stopped, as MQTT's "session present".
 *
 * - The answer is true if this start has a complete checkpoint and the testimony of a witness (witness.c),
 *   and all hubs have answered its survey (survey.c). Each event of the former subscriptions is then handled
 *   once, or counted by a gap.
 * - A neighbour sends checkpoint and testimony ahead of its adverts, or ahead of its answer to the survey. So
 *   the answer is false if they have not come by the end of the survey, or if that takes too long.
 * - The survey first waits a little for links that are being set up, since they may lead to a witness. A node
 *   that listens at a port also waits for its former neighbours, which may know a later start.
 * - The answer never changes afterwards. If a later record contradicts a true one, the script gets a gap.
 * - A script reloads its state after false or a gap. If the node closes before the script's top level has
 *   ended, that may not have happened. So the next start gets false, too.
 * - The same holds if the stop cancels work, since the events that it came from are already acknowledged. */
#include "base/log.h"
#include "bus/events/send/send.h"
#include "bus/events/startup/startup_impl.h"
#include "net/link/role.h"

/* These count from the first exchange of adverts. */
enum {
  OTHER_LINKS_MS = 1000,
  FORMER_NEIGHBOURS_MS = 2000,
  CHECKPOINT_MS = HOLT_HOLE_MS - 1000, /* Until then no hole has closed that a checkpoint would make a gap. */
  SURVEY_MS = 6000,
};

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

/* Whether the node has a neighbour that could answer, and has no answer yet. */
static bool is_undecided(const struct holt_events *events) {
  if (holt_events_resumed(events) != HOLT_RESUMED_NO_LINK || holt_overlay_is_closed(events->overlay))
    return false;
  return holt__origins_have_had_neighbour(events->origins);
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
  struct holt_resumption *resumption = &events->startup->resumption;
  holt__resumption_contradict(events);
  resumption->checkpoint = state;
}

bool holt__resumption_is_vouched(const struct holt_events *events) {
  const struct holt_resumption *resumption = &events->startup->resumption;
  if (resumption->answer == HOLT_RESUMED_NO_LINK) return resumption->has_witness;
  return resumption->answer == HOLT_RESUMED_YES;
}

void holt__resumption_contradict(struct holt_events *events) {
  struct holt_resumption *resumption = &events->startup->resumption;
  resumption->has_witness = false;
  if (resumption->checkpoint == HOLT_CHECKPOINT_COMPLETE) resumption->checkpoint = HOLT_CHECKPOINT_INCOMPLETE;
  if (resumption->answer != HOLT_RESUMED_YES || resumption->is_taken_back) return;
  resumption->is_taken_back = true;
  holt_log(HOLT_LOG_WARN,
           "%s: this node has resumed, and now learns that another start of its name may have run since its "
           "checkpoint; it may miss or repeat events of that time, and reports a 'gap' with its own name",
           events->overlay->name);
  holt_events_note_gap(events, events->boot, events->name, 1);
  holt_events_tell_gap(events);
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
  events->startup->resumption.has_witness = true;
}

/* --- The decision ------------------------------------------------------------------------------------ */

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

static bool awaits_former_neighbour(const struct holt_events *events) {
  struct holt_set ids = {0};
  if (!holt__is_awaiting(events) || !holt_links_is_listening(events->overlay->links)) return false;
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el->edge->neighbour.state == HOLT_SYNC_SYNCED) holt_set_append(&ids, (uint32_t)holt__id_of(el));
  }
  holt_set_sort(&ids);
  bool are_back = holt_graph_are_neighbours_back(events->graph, &ids);
  holt_set_free(&ids);
  return !are_back;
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

static void conclude(struct holt_events *events, bool has_all_hubs) {
  static const enum holt_resumed REASONS[] = {[HOLT_CHECKPOINT_NONE] = HOLT_RESUMED_NO_CHECKPOINT,
                                              [HOLT_CHECKPOINT_INCOMPLETE] = HOLT_RESUMED_INCOMPLETE,
                                              [HOLT_CHECKPOINT_COMPLETE] = HOLT_RESUMED_NO_WITNESS};
  const struct holt_resumption *resumption = &events->startup->resumption;
  if (!is_undecided(events)) return;
  bool has_resumed = resumption->has_witness && has_all_hubs;
  give_answer(events, has_resumed ? HOLT_RESUMED_YES : REASONS[resumption->checkpoint]);
  if (!holt__inheritance_is_taken(events) && may_have_missed_events(events))
    holt_log(
        HOLT_LOG_WARN,
        "%s: this node has run before, and finds no checkpoint of a clean stop here, so it may have "
        "missed events, or get some again, without a 'gap'. Reload its state when node:resumed() is false",
        events->overlay->name);
}

void holt_events_note_unanswered(struct holt_events *events) {
  events->startup->resumption.was_unanswered = true;
  conclude(events, false);
}

/* Without a witness, the survey serves only to fetch a checkpoint that is on its way. A start that has begun
 * work has no use for one. */
static bool may_resume(const struct holt_events *events) {
  const struct holt_resumption *resumption = &events->startup->resumption;
  if (resumption->has_witness) return true;
  if (resumption->checkpoint != HOLT_CHECKPOINT_NONE || events->startup->own.has_begun_work) return false;
  return resumption->was_asked || holt__has_listened(events);
}

void holt__resumption_set_survey(struct holt_events *events, void (*begin)(struct holt_events *events)) {
  events->startup->resumption.begin_survey = begin;
}

/* After a broken survey, the next review begins another one. */
void holt__resumption_end_survey(struct holt_events *events, enum holt_survey_result result) {
  events->startup->resumption.is_surveying = false;
  if (result != HOLT_SURVEY_BROKEN) conclude(events, result == HOLT_SURVEY_WHOLE);
}

void holt__resumption_review(struct holt_events *events) {
  struct holt_resumption *resumption = &events->startup->resumption;
  if (!is_undecided(events)) return;
  if (!resumption->is_waiting) resumption->synced_ms = holt_env_now_ms(events->env);
  resumption->is_waiting = true;
  uint64_t waited_ms = holt_env_now_ms(events->env) - resumption->synced_ms;
  holt__start_ticking(events);
  if (waited_ms < OTHER_LINKS_MS && has_link_in_setup(events)) return;
  if (waited_ms < FORMER_NEIGHBOURS_MS && resumption->has_witness && awaits_former_neighbour(events)) return;
  uint64_t limit_ms = resumption->has_witness ? SURVEY_MS : CHECKPOINT_MS;
  if (waited_ms >= limit_ms || !may_resume(events)) {
    conclude(events, false);
  } else if (!resumption->is_surveying) {
    resumption->is_surveying = true;
    resumption->begin_survey(events);
  }
}

/* --- The next start ---------------------------------------------------------------------------------- */

void holt_events_note_unfinished(struct holt_events *events) {
  events->startup->resumption.has_unfinished_work = true;
}

/* The events that are still on their way to a handler may become a gap at the very end of the close. */
bool holt__resumption_is_settled(const struct holt_events *events) {
  const struct holt_resumption *resumption = &events->startup->resumption;
  if (resumption->has_unfinished_work) return false;
  if (!resumption->is_in_top_level) return true;
  bool has_only_borrowed = resumption->answer == HOLT_RESUMED_NO_LINK && events->startup->own.is_borrowing;
  if (resumption->answer != HOLT_RESUMED_YES && !has_only_borrowed) return false;
  if (resumption->was_unanswered) return false;
  if (events->stats.lost > 0 || holt__start_has_untold_losses(events)) return false;
  return holt__has_parted(events) || !holt__has_deliveries(events);
}
