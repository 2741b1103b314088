/* pending_events.c - events wait for the subscriptions that the owner of a node makes while it starts.
 *
 * - An event is kept if it was emitted before its link came up, if a client sends it that was served before,
 *   or if it is *expected*: the former start of this node listened to its subject, or it was chosen for this
 *   node in a group. It is passed on at once.
 * - A flush may ask the node to keep all events. It then announces interest in every subject until its start
 *   ends. That makes no event expected, so one that no subscription takes is no gap.
 * - A blind member (previous_boot.c) does so unasked. If it drops an event from another member before its
 *   start ends, and no subscription has had it, that is a gap. If it closes during its start, all of them
 *   are.
 * - Each new subscription gets the kept events in order, ahead of later ones. One that replaces an ended
 *   subscription of its pattern does not get them again, and neither does a second one of a group.
 * - An expected event is *held*: it is not acknowledged, so its sender still has it for the next start. If
 *   the start ends and no pattern covers it, the event is a gap.
 * - The former start of a member also listened for clients. An event that clients still want is no gap, so
 *   a member that would report one first waits until the other members have told it their topics.
 *   Without them it waits for the clients themselves (send/peer_wait.c), and acknowledges the events
 *   meanwhile.
 * - Acknowledgements are cumulative, so one event holds up its link. It is acknowledged once a subscription
 *   gets it or a later event, which the next start would otherwise handle again, or once HOLD_BYTES have
 *   arrived behind it. If the node closes after that, the expected ones are a gap, unless all the
 *   subscriptions of the former start have had them (subscription_counts.c).
 * - A member without neighbours cannot know what its former start listened to. If it closes during its
 *   start, its clients get back the events that no subscription has had (shutdown.c). The others are a gap.
 * - start_timeout ends the keeping while the top level still runs. A start that may have resumed goes into
 *   *overtime*: it still attracts the events of the former subscriptions, and counts those that find no
 *   handler. They are a gap if the script asks whether it has resumed.
 * - The kept events exceed their bound: those that a subscription has had are dropped, then the oldest. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/events/send/send.h"
#include "bus/events/startup/startup_impl.h"

enum {
  HOLD_BYTES = 1024 * 1024, /* a quarter of a link's window */
  SETS_BYTES = 128,         /* about what the two sets of a kept event take */
  TOPICS_MS = 3000,         /* from its first link until a member knows the topics of the others */
  INHERIT_MS = 4000,        /* well within the time for which neighbours honour the former interest */
};

struct kept {
  struct holt_list node;
  struct holt_list held;          /* linked while its acknowledgement waits for this file */
  struct holt_delivery *delivery; /* retained */
  struct holt_set groups;         /* the groups that have been offered it */
  struct holt_set patterns;       /* hashes of the patterns that have covered it */
  unsigned former_patterns;       /* how many covered it at the former start */
  uint64_t serial;
  bool is_expected;
  bool is_tapped; /* clients wanted it when it arrived */
  bool is_from_member;
  bool is_of_returned_client;
};

struct holt_start {
  struct holt_list kept; /* oldest first */
  struct holt_list held; /* among them, in the same order */
  uint64_t serial;       /* of the newest kept event */
  size_t bytes, bytes_max;
  bool is_over; /* only the report of a member is left, which waits for the topics */
  bool is_in_overtime;
  struct holt_map untold; /* boot of an origin -> its events that were missed in overtime, a uint64_t */
  bool keeps_all;         /* a flush has asked for it */
  bool has_top_level;     /* the owner says when its first subscriptions are made */
  bool drops_served;      /* an event is not kept once `is_served` holds */
  size_t unacknowledged;  /* bytes that have arrived since the first held event */
  uint64_t offered;       /* the subscriptions up to this number have been offered all kept events */
  struct holt_map ended;  /* hash of a pattern -> `serial` when its last subscription ended */
  uint64_t deadline_ms;
  uint64_t linked_ms;      /* when its first link came up */
  struct holt_timer timer; /* runs only once a link has been up, so that it keeps no lone program alive */
  struct holt_post catch_up;
};

static struct kept *kept_at(const struct holt_list *node) {
  return HOLT_CONTAINER(node, struct kept, node);
}

static size_t cost_of(const struct holt_delivery *e) {
  return sizeof(struct kept) + SETS_BYTES + holt__delivery_cost(e);
}

/* --- What is missed ---------------------------------------------------------------------------------- */

/* Whether the origin has chosen this node in a group other than those of `served`. */
static bool awaits_group(const struct holt_events *events, const struct holt_wire_event *wire,
                         const struct holt_set *served) {
  for (size_t i = 0; i < holt_wire_choice_count(wire->choices); i++) {
    struct holt_wire_choice choice = holt_wire_choice_at(wire->choices, i);
    bool is_chosen = choice.member == holt_graph_id(events->overlay->name);
    if (is_chosen && holt_set_find(served, choice.group) < 0) return true;
  }
  return false;
}

static bool is_for_clients(struct holt_events *events, struct holt_buf subject) {
  if (events->gateway.listens == NULL) return false;
  if (events->gateway.listens(events->gateway_arg, subject, NULL)) return true;
  return holt_graph_has_pool(events->graph, subject);
}

/* Whether the event is a loss if no further subscription comes. */
static bool is_missed(struct holt_events *events, const struct kept *kept) {
  struct holt_wire_event wire = holt__event_read(kept->delivery->msg);
  if (awaits_group(events, &wire, &kept->groups)) return true;
  if (kept->patterns.count > 0 || kept->is_tapped || is_for_clients(events, wire.subject)) return false;
  return kept->is_expected || holt_graph_former_patterns(events->graph, wire.subject) > 0;
}

bool holt__start_is_blind(const struct holt_events *events) {
  const struct holt_start *start = events->startup->start;
  return start != NULL && start->has_top_level && !start->is_over && holt__previous_boot_is_unknown(events);
}

/* Whether a blind member may be about to make the first subscription for the event. */
static bool may_be_awaited(const struct holt_events *events, const struct kept *kept) {
  return kept->is_from_member && kept->patterns.count == 0 && holt__start_is_blind(events);
}

static void note_gap(struct holt_events *events, const struct kept *kept) {
  const struct holt_event *event = &kept->delivery->event;
  holt_events_note_gap(events, event->boot, holt_buf_text(event->origin), 1);
}

/* --- Overtime ---------------------------------------------------------------------------------------- */

/* Whether the script may yet make former subscriptions, for which a yes would vouch. */
static bool awaits_top_level(const struct holt_events *events) {
  const struct holt_resumption *resumption = &events->startup->resumption;
  bool expects_answer = resumption->answer == HOLT_RESUMED_NO_LINK && events->overlay->neighbour_count > 0;
  return resumption->is_in_top_level && (expects_answer || resumption->answer == HOLT_RESUMED_YES);
}

/* The counts are reported, or dropped for a script that has not asked. */
static void settle_untold(struct holt_events *events, bool reports) {
  struct holt_map *untold = &events->startup->start->untold;
  uint64_t boot;
  void *count;
  for (size_t cursor = 0; holt_map_next(untold, &cursor, &boot, &count); free(count)) {
    const struct holt_origin *origin = holt_events_find_origin(events, boot);
    if (!reports) continue;
    holt_events_note_gap(events, boot, holt_buf_text(origin != NULL ? origin->name : ""), *(uint64_t *)count);
  }
  holt_map_free(untold);
}

static bool tells_overtime_losses(const struct holt_events *events) {
  const struct holt_resumption *resumption = &events->startup->resumption;
  return resumption->was_asked && resumption->answer == HOLT_RESUMED_YES;
}

static void count_if_missed(struct holt_events *events, const struct holt_delivery *e) {
  struct holt_map *untold = &events->startup->start->untold;
  struct holt_buf subject = holt_buf(e->event.subject, e->event.subject_len);
  if (!holt__inheritance_covers(events, subject) || is_for_clients(events, subject)) return;
  uint64_t *count = holt_map_get(untold, e->event.boot);
  if (count == NULL) {
    count = holt_alloc(sizeof *count);
    holt_map_set(untold, e->event.boot, count);
  }
  ++*count;
  if (tells_overtime_losses(events)) settle_untold(events, true);
}

bool holt__start_has_untold_losses(const struct holt_events *events) {
  return events->startup->start != NULL && events->startup->start->untold.count > 0;
}

/* --- Keeping ----------------------------------------------------------------------------------------- */

static bool is_held(const struct kept *kept) {
  return !holt_list_is_empty(&kept->held);
}

static void acknowledge(struct kept *kept) {
  if (!is_held(kept)) return;
  holt_list_remove(&kept->held);
  holt_event_done(&kept->delivery->event);
}

static void acknowledge_up_to(struct holt_start *start, uint64_t serial) {
  HOLT_LIST_EACH(&start->held, node, next) {
    struct kept *kept = HOLT_CONTAINER(node, struct kept, held);
    if (kept->serial > serial) break;
    acknowledge(kept);
  }
}

static void drop(struct holt_start *start, struct kept *kept) {
  start->bytes -= cost_of(kept->delivery);
  acknowledge(kept);
  holt_event_release(&kept->delivery->event);
  holt_set_free(&kept->groups);
  holt_set_free(&kept->patterns);
  holt_list_remove(&kept->node);
  free(kept);
}

/* Whether nothing suggests that a further subscription will want the event. */
static bool is_served(const struct holt_events *events, const struct kept *kept) {
  struct holt_wire_event wire = holt__event_read(kept->delivery->msg);
  if (kept->patterns.count == 0 || kept->patterns.count < kept->former_patterns) return false;
  return !awaits_group(events, &wire, &kept->groups);
}

static void make_room(struct holt_events *events) {
  struct holt_start *start = events->startup->start;
  if (!start->drops_served)
    HOLT_LIST_EACH(&start->kept, node, next)
      if (is_served(events, kept_at(node))) drop(start, kept_at(node));
  start->drops_served = true;
  /* drop() unlinks what it frees. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  HOLT_LIST_EACH(&start->kept, node, next) {
    if (start->bytes <= start->bytes_max) break;
    struct kept *kept = kept_at(node);
    if (is_missed(events, kept) || may_be_awaited(events, kept)) note_gap(events, kept);
    drop(start, kept);
  }
}

static void note_offer(struct kept *kept, const struct holt_match *match) {
  for (size_t i = 0; i < match->count; i++) {
    const struct holt_offer *membership = match->subs[i]->membership;
    if (membership != NULL) holt_set_append(&kept->groups, membership->group);
    holt_set_append(&kept->patterns, holt__pattern_hash(match->subs[i]));
  }
  holt_set_sort(&kept->groups);
  holt_set_sort(&kept->patterns);
}

/* A sender that lives for one event must not wait for a handler that a member's script may never have had. */
static bool needs_hold(const struct holt_events *events, const struct kept *kept) {
  if (events->startup->start->unacknowledged > HOLD_BYTES || !kept->is_expected || kept->patterns.count > 0)
    return false;
  struct holt_wire_event wire = holt__event_read(kept->delivery->msg);
  bool is_backlog = kept->delivery->msg->born_ms <= events->overlay->started_ms;
  return !kept->is_tapped || is_backlog || awaits_group(events, &wire, &kept->groups);
}

static bool wants_all(const struct holt_events *events) {
  return events->startup->start->keeps_all || holt__start_is_blind(events);
}

void holt__start_keep(struct holt_events *events, struct holt_delivery *e, const struct holt_match *match) {
  struct holt_start *start = events->startup->start;
  if (match->count > 0) acknowledge_up_to(start, start->serial);
  if (start->is_in_overtime && match->count == 0) count_if_missed(events, e);
  if (start->is_over) return;
  struct holt_wire_event wire = holt__event_read(e->msg);
  if (match->count > 0 || is_for_clients(events, wire.subject)) holt__own_record_use_up(events);
  /* An event that a repair has held may outlive its link. */
  const struct holt_events_link *from = e->from->link != NULL ? holt__link_at(e->from) : NULL;
  uint64_t kept_before_ms = from != NULL ? from->startup->kept_before_ms : 0;
  unsigned former_patterns = holt_graph_former_patterns(events->graph, wire.subject);
  bool is_expected = former_patterns > 0 || awaits_group(events, &wire, &(struct holt_set){0});
  bool has_waited = e->msg->born_ms < kept_before_ms;
  bool is_wanted = is_expected || has_waited || wants_all(events);
  if (!is_wanted || HOLT_HAS_BUG(HOLT_BUS_BUG_KEEP_NOTHING)) return;
  struct kept *kept = holt_alloc(sizeof *kept);
  *kept = (struct kept){.delivery = e,
                        .former_patterns = former_patterns,
                        .serial = ++start->serial,
                        .is_expected = is_expected,
                        .is_tapped = is_for_clients(events, wire.subject),
                        .is_from_member = from != NULL && from->joins_members,
                        .is_of_returned_client = kept_before_ms == UINT64_MAX};
  holt_list_init(&kept->held);
  holt_event_retain(&e->event);
  holt_list_push(&start->kept, &kept->node);
  start->bytes += cost_of(e);
  note_offer(kept, match);
  if (is_expected) events->was_heard = true;
  if (needs_hold(events, kept)) {
    holt_list_push(&start->held, &kept->held);
    e->owed++;
    if (start->unacknowledged == 0) start->unacknowledged = e->msg->len + HOLT_WIRE_HEADER;
  }
  if (start->drops_served && is_served(events, kept)) drop(start, kept);
  if (start->bytes > start->bytes_max) make_room(events);
}

/* --- New subscriptions ------------------------------------------------------------------------------- */

static bool is_new_to(const struct holt_start *start, const struct kept *kept, const struct holt_sub *sub) {
  if (sub->number <= start->offered) return false;
  if (sub->membership != NULL) return holt_set_find(&kept->groups, sub->membership->group) < 0;
  const uint64_t *ended = holt_map_get(&start->ended, holt__pattern_hash(sub));
  return ended == NULL || kept->serial > *ended;
}

/* `takers` is scratch. */
static void offer(struct holt_events *events, struct kept *kept, struct holt_match *takers) {
  struct holt_delivery *e = kept->delivery;
  const struct holt_match *match = holt__match(events, holt_buf(e->event.subject, e->event.subject_len));
  takers->count = 0;
  for (size_t i = 0; i < match->count; i++) {
    if (!is_new_to(events->startup->start, kept, match->subs[i])) continue;
    takers->subs = holt_grow(takers->subs, takers->count, &takers->cap, sizeof(struct holt_sub *));
    takers->subs[takers->count++] = match->subs[i];
  }
  if (takers->count == 0) return;
  holt__own_record_use_up(events);
  note_offer(kept, takers);
  holt__delivery_reopen(e);
  holt__hand_out(events, e, takers);
  holt_event_done(&e->event);
  acknowledge_up_to(events->startup->start, kept->serial);
}

static void catch_up(void *arg) {
  struct holt_events *events = arg;
  struct holt_start *start = events->startup->start;
  struct holt_match takers = {0};
  if (start->offered == holt__subs_made(events)) return;
  /* drop() unlinks what it frees. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  HOLT_LIST_EACH(&start->kept, node, next) {
    struct kept *kept = kept_at(node);
    offer(events, kept, &takers);
    if (start->drops_served && is_served(events, kept)) drop(start, kept);
  }
  start->offered = holt__subs_made(events);
  free(takers.subs);
}

static void count_unacknowledged(struct holt_start *start, size_t len) {
  if (start->unacknowledged == 0 || start->unacknowledged > HOLD_BYTES) return;
  start->unacknowledged += len + HOLT_WIRE_HEADER;
  if (start->unacknowledged > HOLD_BYTES) acknowledge_up_to(start, start->serial);
}

const struct holt_match *holt__start_arrival(struct holt_events *events, const struct holt_wire_event *wire) {
  catch_up(events);
  count_unacknowledged(events->startup->start, holt_wire_event_size(wire));
  return holt__match(events, wire->subject);
}

static void on_sub(struct holt_events *events, const struct holt_sub *sub, bool has_ended) {
  struct holt_start *start = events->startup->start;
  if (!has_ended) holt_env_post(events->env, &start->catch_up);
  if (!has_ended || sub->number > start->offered || start->serial == 0) return;
  uint64_t *serial = holt_alloc(sizeof *serial);
  *serial = start->serial;
  free(holt_map_set(&start->ended, holt__pattern_hash(sub), serial));
}

/* --- Life -------------------------------------------------------------------------------------------- */

static void set_timer(struct holt_events *events) {
  uint64_t now = holt_env_now_ms(events->env), deadline_ms = events->startup->start->deadline_ms;
  uint64_t left_ms = deadline_ms > now ? deadline_ms - now : 0;
  holt_timer_start(&events->startup->start->timer, left_ms < INHERIT_MS ? left_ms : INHERIT_MS);
}

static void end_start(struct holt_events *events);

static void on_timer(void *arg) {
  struct holt_events *events = arg;
  if (holt_env_now_ms(events->env) >= events->startup->start->deadline_ms) {
    end_start(events);
    return;
  }
  if (!HOLT_HAS_BUG(HOLT_BUS_BUG_NO_INHERITANCE)) holt_graph_inherit(events->graph);
  set_timer(events);
}

void holt_events_begin_start(struct holt_events *events, uint64_t timeout_ms, size_t bytes_max) {
  if (events->startup->start != NULL) return;
  if (events->gateway.is_sparse) return; /* nothing is kept for the next start of a client */
  struct holt_start *start = events->startup->start = holt_alloc(sizeof *start);
  events->is_starting = true;
  start->bytes_max = bytes_max;
  start->has_top_level = true;
  events->startup->resumption.is_in_top_level = true;
  start->offered = holt__subs_made(events);
  start->deadline_ms = holt_env_now_ms(events->env) + timeout_ms;
  holt_list_init(&start->kept);
  holt_list_init(&start->held);
  holt_timer_init(&start->timer, events->env, on_timer, events);
  holt_post_init(&start->catch_up, catch_up, events);
  holt__watch_subs(events, on_sub);
}

void holt_events_keep_unserved_only(struct holt_events *events) {
  if (events->startup->start == NULL) return;
  events->startup->start->has_top_level = false;
  events->startup->resumption.is_in_top_level = false;
  events->startup->start->drops_served = true;
}

void holt_events_note_return(struct holt_edge *client) {
  holt__link_at(client)->startup->kept_before_ms = UINT64_MAX;
}

void holt__start_link_up(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  el->startup->kept_before_ms = holt_env_now_ms(events->env);
  if (el->edge->is_neighbour) holt__start_review(events); /* This precedes the first advert for the link. */
  if (events->startup->start == NULL || holt_timer_is_active(&events->startup->start->timer)) return;
  events->startup->start->linked_ms = holt_env_now_ms(events->env);
  if (holt_env_now_ms(events->env) >= events->startup->start->deadline_ms)
    end_start(events);
  else
    set_timer(events);
}

void holt__start_review(struct holt_events *events) {
  holt__previous_boot_review(events);
  if (events->startup->start == NULL) return;
  if (events->overlay->phase != HOLT_PHASE_OPEN) return;
  holt_graph_want_all(events->graph, wants_all(events), holt_env_now_ms(events->env));
}

void holt__start_keep_all(struct holt_events *events) {
  if (events->startup->start == NULL || events->startup->start->is_over) return;
  if (events->overlay->phase == HOLT_PHASE_OPEN) events->startup->start->keeps_all = true;
  holt__start_review(events);
}

static bool awaits_topics(const struct holt_events *events) {
  bool is_member = events->gateway.listens != NULL;
  return is_member && holt_env_now_ms(events->env) < events->startup->start->linked_ms + TOPICS_MS;
}

static bool awaits_clients(const struct holt_events *events) {
  if (events->gateway.knows_listeners == NULL || !holt__is_awaiting(events)) return false;
  return !events->gateway.knows_listeners(events->gateway_arg);
}

static void end_start(struct holt_events *events) {
  struct holt_start *start = events->startup->start;
  if (start == NULL) return;
  catch_up(events);
  if (events->overlay->phase != HOLT_PHASE_OPEN) return; /* the senders keep the rest for the next start */
  if (!start->is_over) {
    holt__subscription_counts_take(events);
    holt__previous_boot_forget(events);
    holt__blind_mark_remove(events);
    holt__own_record_use_up(events);
  }
  start->is_over = true;
  start->keeps_all = false;
  holt__start_review(events);
  /* drop() unlinks what it frees. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  HOLT_LIST_EACH(&start->kept, node, next)
    if (!is_missed(events, kept_at(node))) drop(start, kept_at(node));
  if (!holt_list_is_empty(&start->kept) && awaits_topics(events)) {
    start->deadline_ms = start->linked_ms + TOPICS_MS;
    set_timer(events);
    return;
  }
  if (!holt_list_is_empty(&start->kept) && awaits_clients(events)) {
    acknowledge_up_to(start, start->serial);
    start->deadline_ms = holt_env_now_ms(events->env) + TOPICS_MS;
    set_timer(events);
    return;
  }
  /* drop() unlinks what it frees. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  HOLT_LIST_EACH(&start->kept, node, next) {
    note_gap(events, kept_at(node));
    drop(start, kept_at(node));
  }
  start->is_in_overtime = awaits_top_level(events);
  if (!start->is_in_overtime) {
    holt__start_free(events);
    holt_graph_disinherit(events->graph, holt_env_now_ms(events->env));
  }
  holt_events_tell_gap(events);
}

void holt__start_review_overtime(struct holt_events *events) {
  if (events->startup->start == NULL || !events->startup->start->is_in_overtime) return;
  if (tells_overtime_losses(events)) settle_untold(events, true);
  if (!awaits_top_level(events)) end_start(events);
}

void holt_events_end_start(struct holt_events *events) {
  if (events->overlay->phase == HOLT_PHASE_OPEN) events->startup->resumption.is_in_top_level = false;
  end_start(events);
}

bool holt__start_includes(const struct holt_events *events, uint64_t at_ms) {
  if (events->startup->start != NULL || at_ms <= events->startup->started_ms) return true;
  return holt_env_now_ms(events->env) - at_ms >= holt__linked_for_ms(events);
}

bool holt_events_has_listened(const struct holt_events *events) {
  return holt__has_listened(events);
}

static bool is_covered_by_any(const struct kept *kept, const struct holt_set *patterns) {
  for (size_t i = 0; i < kept->patterns.count; i++)
    if (holt_set_find(patterns, kept->patterns.items[i]) >= 0) return true;
  return false;
}

/* Whether a subscription has had this event, and nobody can tell if another was yet to come. */
static bool is_doubtful(const struct holt_events *events, const struct kept *kept) {
  if (events->startup->start->is_over || kept->patterns.count == 0) return false;
  if (holt__start_is_blind(events)) return kept->is_from_member || kept->is_of_returned_client;
  return kept->is_of_returned_client && !holt_graph_has_former_interest(events->graph);
}

void holt__start_part(struct holt_events *events) {
  if (events->startup->start == NULL) return;
  struct holt_set lacking = holt__subscription_counts_lacking(events);
  holt_timer_stop(&events->startup->start->timer);
  HOLT_LIST_EACH(&events->startup->start->kept, node, next) {
    const struct kept *kept = kept_at(node);
    bool lacks_pattern = kept->is_expected && !is_served(events, kept);
    bool lacks_handler = is_covered_by_any(kept, &lacking) || is_doubtful(events, kept);
    bool may_be_missed = lacks_pattern || lacks_handler || may_be_awaited(events, kept);
    if (is_held(kept) || !may_be_missed) continue;
    /* Until the script has started, it may be about to set a handler for an event that clients want too. */
    if (!events->startup->start->is_over || is_missed(events, kept)) note_gap(events, kept);
  }
  holt_set_free(&lacking);
}

void holt__start_each_unclaimed(struct holt_events *events,
                                void (*each)(void *arg, const struct holt_msg *msg), void *arg) {
  if (events->startup->start == NULL || events->startup->start->is_over) return;
  if (holt_graph_has_former_interest(events->graph)) return;
  HOLT_LIST_EACH(&events->startup->start->kept, node, next)
    if (kept_at(node)->patterns.count == 0) each(arg, kept_at(node)->delivery->msg);
}

void holt__start_free(struct holt_events *events) {
  struct holt_start *start = events->startup->start;
  uint64_t hash;
  void *serial;
  if (start == NULL) return;
  HOLT_LIST_EACH(&start->kept, node, next) drop(start, kept_at(node));
  for (size_t cursor = 0; holt_map_next(&start->ended, &cursor, &hash, &serial);) free(serial);
  holt_map_free(&start->ended);
  settle_untold(events, false);
  holt_timer_stop(&start->timer);
  holt_post_cancel(&start->catch_up);
  free(start);
  events->startup->started_ms = holt_env_now_ms(events->env);
  events->is_starting = false;
  events->startup->start = NULL;
  holt__watch_subs(events, NULL);
}
