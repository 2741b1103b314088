/* uplink.c - the events and calls of a client. server/broker/ and server/relay.c have the other end.
 *
 * - Each connection begins with RESET, a WANT for each subscription, and RESUME.
 * - The member gets every event and call of the client, which knows nothing of other nodes. A member may die
 * with events that it has not passed on, so the next member gets the latest events again.
 * - A member that closes takes back its acknowledgement of the events that it may not pass on (RELEASED).
 *   They return to the buffer of the link, so that a member which has restarted takes them as new.
 *   If that could repeat them, RESUME says so: such a member then skips them, and reports them as dropped.
 * - The client gets only events that it wants, so a missing number means nothing. It reports as a gap what
 * its member says was lost, or doubtful (server/broker/takeover.c).
 * - It asks for nothing from before its *horizon*, which is buffer_timeout before the start of its absence:
 *   it may have forgotten the origins of older events. The absence itself may have any length.
 * - An origin may have restarted since the client last heard it. Its new boot then takes over the doubt.
 * - An event of a group may come twice after a move, or behind a copy for a plain listener. So the client
 * remembers separately what it was chosen for. */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/rand.h"
#include "bus/events/core/summary.h"
#include "bus/graph/bug.h"
#include "consensus/clients/clients.h"
#include "net/link/failover.h"
#include "net/link/outage.h"
#include "net/wire/direct.h"

enum {
  FLIGHT_MS = 500,    /* that a message may take between a client and a member */
  SETTLE_MS = 200,    /* for the last acknowledgement of a member that closes */
  CHOSEN_MAX = 32768, /* in each generation */
  RECENT_MAX = 32768,
  RECENT_BYTES = 2 * 1024 * 1024,
};

struct holt_uplink {
  struct holt_overlay *overlay;
  struct holt_env *env;
  struct holt_events *events;
  struct holt_calls *calls;
  struct holt_edge *edge;  /* NULL: there is no member now */
  bool takes_calls;        /* the member is there, and has not said that it closes … */
  uint64_t alone_ms;       /* … else since when */
  struct holt_list recent; /* its latest own events, oldest first */
  size_t recent_count, recent_bytes;
  uint64_t told; /* the member knows the subscriptions up to this number */
  uint64_t connections;
  uint64_t given_back_from;     /* the first own event that its closing member has given back; 0: none */
  uint64_t repeats_below;       /* that member says that a resend may repeat the events below this number */
  uint64_t offered;             /* a restarted member has to skip its events up to this number */
  uint64_t sent;                /* its last number when it last lost a member */
  uint64_t acknowledged;        /* members have taken its events up to this number */
  uint64_t first_ms, up_ms;     /* when it met its first member, and its present one */
  uint64_t told_ms;             /* when it last told a subscription */
  uint64_t heard_ms;            /* when the last event came */
  uint64_t paused_ms, woken_ms; /* the last long time without an event */
  struct holt_map chosen[2];    /* the latest events of its groups; the newer generation first */
  uint64_t lost_ms, former;     /* when it lost the last one, and that member's boot */
  uint64_t horizon_ms;
};

struct recent {
  struct holt_list node;
  struct holt_msg *msg;
};

/* What the client keeps of an origin. */
struct position {
  uint64_t resumed;     /* its highest number when the connection began */
  uint64_t told;        /* the highest number in the gaps of the present member */
  uint64_t told_before; /* the same when the connection began */
  /* The numbers that may have passed during the absence: */
  uint64_t to;       /* the last of them; 0: the origin is newer than the connection */
  uint64_t from;     /* `to` minus the count of those that have neither come nor been reported */
  bool is_bounded;   /* an event from after the return has come */
  bool is_doubted;   /* the member has said DOUBT, so they are a gap */
  bool is_successor; /* it is newer than the connection, but an earlier boot of its name is not */
};

static struct position *position_of(struct holt_origin *origin) {
  return holt_origin_data(origin, sizeof(struct position));
}

/* The time since `since_ms`, or since the horizon if that is later. */
static uint64_t age_of(const struct holt_uplink *uplink, uint64_t since_ms) {
  return holt_env_now_ms(uplink->env) - (since_ms > uplink->horizon_ms ? since_ms : uplink->horizon_ms);
}

/* --- Subscriptions ----------------------------------------------------------------------------------- */

void holt_want_send(struct holt_edge *edge, const struct holt_want_order *order) {
  struct holt_writer body = {0};
  holt_write_u8(&body, HOLT_GOSSIP_WANT);
  holt_write_u64(&body, order->number);
  holt_write_u64(&body, order->age_ms);
  holt_write_u8(&body, order->flags);
  holt_write_u64(&body, order->group);
  holt_write_bytes(&body, order->pattern.data, order->pattern.len);
  holt_edge_gossip(edge, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

static void tell(void *arg, const struct holt_sub *sub) {
  struct holt_uplink *uplink = arg;
  char room[HOLT_SUBJECT_MAX + 1];
  uint64_t since_ms = sub->made_ms > uplink->first_ms ? sub->made_ms : uplink->first_ms;
  struct holt_want_order order = {.number = sub->number,
                                  .age_ms = age_of(uplink, since_ms),
                                  .pattern = holt_trie_pattern(&sub->item, room)};
  if (sub->membership != NULL) {
    order.group = sub->membership->group;
    bool is_leaving = sub->membership->is_leaving || uplink->overlay->phase != HOLT_PHASE_OPEN;
    order.flags = HOLT_WANT_GROUP | (is_leaving ? HOLT_WANT_LEAVING : 0);
  }
  if (sub->made_ms > uplink->told_ms) uplink->told_ms = since_ms;
  if (sub->number > uplink->told) uplink->told = sub->number;
  holt_want_send(uplink->edge, &order);
}

static void tell_new(struct holt_uplink *uplink) {
  if (uplink->edge != NULL) holt_events_subs(uplink->events, uplink->told, tell, uplink);
}

static void on_sub(void *arg, const struct holt_sub *sub, bool has_ended) {
  struct holt_uplink *uplink = arg;
  if (uplink->edge == NULL || sub->number > uplink->told) return;
  if (has_ended) {
    tell_new(uplink); /* a subscription that replaces this one goes first */
    holt_edge_say(uplink->edge, HOLT_GOSSIP_UNWANT, sub->number);
  } else {
    tell(uplink, sub);
  }
}

static void leave_group(void *uplink, const struct holt_sub *sub) {
  if (sub->membership != NULL) on_sub(uplink, sub, false);
}

/* Whether this client is chosen for the event in this group for the first time. */
static bool takes(void *arg, const struct holt_event *event, uint64_t group) {
  struct holt_uplink *uplink = arg;
  struct holt_map *chosen = uplink->chosen;
  uint64_t key = holt_hash_u64(holt_hash_u64(event->boot + group) + event->sequence);
  if (chosen[0].count == CHOSEN_MAX) {
    holt_map_free(&chosen[1]);
    chosen[1] = chosen[0];
    chosen[0] = (struct holt_map){0};
  }
  if (event->late && holt_map_get(&chosen[1], key) != NULL) return false;
  return holt_map_set(&chosen[0], key, uplink) == NULL || HOLT_HAS_BUG(HOLT_BUS_BUG_FORGET_CHOICES);
}

/* --- Own events -------------------------------------------------------------------------------------- */

static void forget_oldest(struct holt_uplink *uplink) {
  struct recent *recent = HOLT_CONTAINER(holt_list_shift(&uplink->recent), struct recent, node);
  uplink->recent_count--;
  uplink->recent_bytes -= recent->msg->len;
  holt_msg_release(recent->msg);
  free(recent);
}

static void trim(struct holt_uplink *uplink) {
  while (uplink->recent_count > 0) {
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): what was freed is out of the ring */
    const struct holt_msg *oldest = HOLT_CONTAINER(uplink->recent.next, struct recent, node)->msg;
    bool is_old = holt_env_now_ms(uplink->env) >= oldest->born_ms + HOLT_RECENT_MS;
    if (!is_old && uplink->recent_count <= RECENT_MAX && uplink->recent_bytes <= RECENT_BYTES) break;
    forget_oldest(uplink);
  }
}

static void on_emitted(void *arg, struct holt_msg *msg) {
  struct holt_uplink *uplink = arg;
  struct recent *recent = holt_alloc(sizeof *recent);
  recent->msg = holt_msg_retain(msg);
  holt_list_push(&uplink->recent, &recent->node);
  uplink->recent_count++;
  uplink->recent_bytes += msg->len;
  trim(uplink);
}

static bool take_out(void *list, const struct holt_msg *msg) {
  if (msg->type != HOLT_WIRE_EVENT) return msg->type == HOLT_WIRE_LAST;
  struct recent *buffered = holt_alloc(sizeof *buffered);
  buffered->msg = holt_msg_retain((struct holt_msg *)msg);
  holt_list_push(list, &buffered->node);
  return true;
}

struct resent {
  uint64_t before; /* the number before the events that the buffer had */
  uint64_t count;
};

/* The latest own events, from the number `from` on, go ahead of those in the buffer of the link. */
static struct resent resend(struct holt_uplink *uplink, struct holt_link *link, uint64_t from) {
  uint64_t count = 0;
  struct holt_list buffered;
  holt_list_init(&buffered);
  trim(uplink);
  holt_link_withhold(link, take_out, &buffered);
  uint64_t first = holt_list_is_empty(&buffered)
                       ? holt_events_sequence(uplink->events) + 1
                       : HOLT_CONTAINER(buffered.next, struct recent, node)->msg->tag[1];
  /* trim() unlinks what it frees. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  HOLT_LIST_EACH(&uplink->recent, node, next) {
    struct holt_msg *msg = HOLT_CONTAINER(node, struct recent, node)->msg;
    bool is_fresh = holt_env_now_ms(uplink->env) - msg->born_ms < uplink->overlay->buffer_timeout_ms / 2;
    if (msg->tag[1] < from || msg->tag[1] >= first || !is_fresh) continue;
    holt_link_send(link, HOLT_LANE_BUS, msg);
    count++;
  }
  for (struct holt_list *node; (node = holt_list_shift(&buffered)) != NULL; free(node)) {
    struct holt_msg *msg = HOLT_CONTAINER(node, struct recent, node)->msg;
    holt_link_send(link, HOLT_LANE_BUS, msg);
    holt_msg_release(msg);
  }
  return (struct resent){.before = first - 1, .count = count};
}

/* The link to a member that has given events back is down. */
static void take_back(struct holt_uplink *uplink, struct holt_link *link) {
  uint64_t passed = uplink->given_back_from - 1;
  if (passed < uplink->acknowledged) uplink->acknowledged = passed;
  struct resent resent = resend(uplink, link, passed + 1);
  if (passed + resent.count >= resent.before) return;
  struct holt_err why;
  holt_err_set(&why, HOLT_ECLOSED, "the member has closed, perhaps before it could pass them on");
  holt_link_report_loss(link, resent.before - passed - resent.count, &why);
}

static void on_released(struct holt_uplink *uplink, struct holt_reader *in) {
  uint64_t boot = holt_read_u64(in);
  uint64_t repeats_below = holt_read_u64(in);
  uint64_t passed = holt_read_u64(in);
  if (in->failed || boot != uplink->overlay->boot) return;
  if (passed > holt_events_sequence(uplink->events)) return;
  uplink->given_back_from = passed + 1;
  uplink->repeats_below = repeats_below;
}

/* The client has lost a member that closes. After a move, that member may accept all that was sent. */
static void note_offered(struct holt_uplink *uplink, bool has_moved) {
  bool is_resend_safe = uplink->given_back_from != 0 && uplink->repeats_below == 0;
  if (is_resend_safe) return;
  if (has_moved || uplink->repeats_below > uplink->sent)
    uplink->offered = uplink->sent;
  else if (uplink->repeats_below > uplink->offered)
    uplink->offered = uplink->repeats_below - 1;
}

/* --- Losses ------------------------------------------------------------------------------------------ */

static void note_gap(struct holt_uplink *uplink, const struct holt_origin *origin, uint64_t count) {
  holt_events_note_gap(uplink->events, origin->boot, holt_buf_text(origin->name), count);
}

/* The numbers up to this one may have passed during the absence, too. */
static void extend_doubt(struct holt_uplink *uplink, struct holt_origin *origin, uint64_t number) {
  struct position *position = position_of(origin);
  if (position->to == 0 && !position->is_successor) return;
  if (number > position->to) position->to = number;
  if (!position->is_doubted) return;
  note_gap(uplink, origin, position->to - position->from);
  position->from = position->to;
}

/* The event right above the doubtful numbers has come, so it is no gap. A group may still have missed it. */
static void clear_next(struct holt_uplink *uplink, struct position *position, uint64_t number) {
  bool is_tracked = position->to != 0 || position->is_successor;
  if (!is_tracked || number != position->to + 1 || holt_events_memberships(uplink->events) > 0) return;
  position->from++;
  position->to++;
}

/* If no boot of this name has been heard since the absence, the first numbers of the new one may lie in it.
 */
static void succeed_namesakes(struct holt_uplink *uplink, struct holt_origin *origin) {
  bool has_namesake = false, is_doubted = true;
  for (struct holt_origin *other = NULL; (other = holt_events_next_origin(uplink->events, other)) != NULL;) {
    if (other == origin || strcmp(other->name, origin->name) != 0) continue;
    if (position_of(other)->is_bounded) return;
    has_namesake = true;
    is_doubted = is_doubted && position_of(other)->is_doubted;
  }
  if (has_namesake) *position_of(origin) = (struct position){.is_successor = true, .is_doubted = is_doubted};
}

static void on_arrival(void *arg, struct holt_origin *origin, uint64_t number, uint64_t age_ms) {
  struct holt_uplink *uplink = arg;
  uint64_t now = holt_env_now_ms(uplink->env);
  if (now > uplink->heard_ms + FLIGHT_MS) {
    uplink->paused_ms = uplink->heard_ms;
    uplink->woken_ms = now;
  }
  uplink->heard_ms = now;
  struct position *position = position_of(origin);
  if (!position->is_bounded) {
    if (origin->highest == 0 && uplink->connections > 1) succeed_namesakes(uplink, origin);
    extend_doubt(uplink, origin, number - 1);
    position->is_bounded = age_ms < now - uplink->up_ms;
  }
  clear_next(uplink, position, number); /* The member's LAST may also cover events beyond the bound. */
}

/* Of `count` lost events in the range, as many as can lie above `seen`. */
static uint64_t count_above(const struct holt_wire_range *range, uint64_t count, uint64_t seen) {
  uint64_t above = range->to > seen ? range->to - seen : 0;
  return count < above ? count : above;
}

/* Of a backlog the client may have had the events from another member. */
static void on_summary(void *arg, enum holt_wire_type type, const struct holt_summary *summary) {
  struct holt_uplink *uplink = arg;
  const struct holt_wire_range *range = &summary->range;
  struct holt_origin *origin = holt_events_origin(uplink->events, range->boot, holt_buf_text(range->origin));
  uint64_t seen = summary->is_backlog ? origin->highest : position_of(origin)->resumed;
  if (type == HOLT_WIRE_LAST)
    extend_doubt(uplink, origin, range->to);
  else
    note_gap(uplink, origin, count_above(range, summary->wanted != NULL ? summary->wanted[0] : 1, seen));
  holt_events_hear_last(uplink->events, origin, range->to);
}

static void on_member_gap(struct holt_uplink *uplink, struct holt_reader *in) {
  struct holt_wire_range range;
  uint64_t count = holt_read_u64(in);
  if (in->failed || holt_wire_range_read(in, &range, NULL) != 1) return;
  struct holt_origin *origin = holt_events_find_origin(uplink->events, range.boot);
  if (origin == NULL) {
    if (range.boot != uplink->overlay->boot) holt_events_warn_of_unheard(uplink->events, range.origin, count);
    return;
  }
  struct position *position = position_of(origin);
  bool is_repeated = holt_reader_left(in) > 0; /* see server/broker/gaps.c */
  if (is_repeated && range.to <= position->told_before) return;
  if (range.to > position->told) position->told = range.to;
  note_gap(uplink, origin, count_above(&range, count, position->resumed));
}

static void on_gossip(void *arg, struct holt_edge *from, enum holt_gossip_kind kind, struct holt_reader in) {
  struct holt_uplink *uplink = arg;
  struct holt_origin *origin = NULL;
  (void)from;
  if (kind == HOLT_GOSSIP_RELEASED) on_released(uplink, &in);
  if (kind == HOLT_GOSSIP_GAP) on_member_gap(uplink, &in);
  while (kind == HOLT_GOSSIP_DOUBT && (origin = holt_events_next_origin(uplink->events, origin)) != NULL) {
    position_of(origin)->is_doubted = true;
    extend_doubt(uplink, origin, 0);
  }
  holt_events_tell_gap(uplink->events);
}

/* --- Calls ------------------------------------------------------------------------------------------- */

static void choose(void *arg, const struct holt_attempt *attempt, struct holt_call_way *way) {
  const struct holt_uplink *uplink = arg;
  struct holt_buf subject = attempt->wire->subject;
  if (!uplink->takes_calls || attempt->tried_count > 0) return;
  if (!holt_link_may(uplink->edge->link, HOLT_MAY_SERVE, (const char *)subject.data, subject.len)) {
    way->is_denied = holt_emitter_subject_id(subject) != 0 || holt_is_emitter_send_subject(subject);
    return;
  }
  if (attempt->is_probe && holt_calls_serves(uplink->calls, subject)) return;
  *way = (struct holt_call_way){.edge = uplink->edge,
                                .boot = attempt->is_patient ? HOLT_WIRE_ANY_LATER : HOLT_WIRE_ANY,
                                .name = "",
                                .is_indirect = true};
}

static struct holt_link *link_to(void *arg, uint64_t boot) {
  (void)boot;
  return holt_links_first(((struct holt_uplink *)arg)->overlay->links);
}

static const char *outage(void *arg, struct holt_buf subject, uint64_t *since_ms) {
  const struct holt_uplink *uplink = arg;
  (void)subject;
  if (uplink->takes_calls) return NULL;
  *since_ms = uplink->alone_ms;
  return "this client reaches no member of its cluster";
}

static void stop_calling(void *arg) {
  struct holt_uplink *uplink = arg;
  if (uplink->takes_calls) uplink->alone_ms = holt_env_now_ms(uplink->env);
  uplink->takes_calls = false;
}

static bool has_unconfirmed_events(const struct holt_uplink *uplink) {
  if (uplink->edge == NULL) return false;
  if (holt_link_has_events(uplink->edge->link)) return true;
  return uplink->given_back_from != 0 && uplink->given_back_from <= holt_events_sequence(uplink->events);
}

bool holt_uplink_needs_member(struct holt_uplink *uplink) {
  struct holt_link *link = link_to(uplink, 0);
  /* The next member would take an event without acknowledgement for a new one. */
  bool awaits_acknowledgement =
      has_unconfirmed_events(uplink) && holt_env_now_ms(uplink->env) < uplink->alone_ms + SETTLE_MS;
  return uplink->takes_calls || awaits_acknowledgement ||
         holt_calls_need(uplink->calls, link != NULL ? holt_link_data(link) : NULL);
}

static void note_listener(void *is_listening, const struct holt_sub *sub) {
  (void)sub;
  *(bool *)is_listening = true;
}

bool holt_uplink_awaits_work(struct holt_uplink *uplink) {
  if (!holt_calls_are_at_rest(uplink->calls) || holt_calls_expect_requests(uplink->calls)) return true;
  /* Members of a busy cluster do not keep events for as long as an idle client bears silence. */
  bool is_listening = false;
  holt_events_subs(uplink->events, 0, note_listener, &is_listening);
  return is_listening;
}

/* --- Connections ------------------------------------------------------------------------------------- */

/* The positions only spare traffic: the client drops what it has seen in any case. */
static void resume(struct holt_uplink *uplink) {
  struct holt_writer body = {0};
  size_t count = 0;
  holt_write_u8(&body, HOLT_GOSSIP_RESUME);
  holt_write_u64(&body, uplink->connections);
  holt_write_u64(&body, uplink->acknowledged);
  holt_write_u64(&body, uplink->offered > uplink->acknowledged ? uplink->offered : uplink->acknowledged);
  holt_write_u64(&body, age_of(uplink, uplink->lost_ms));
  holt_write_u64(&body, uplink->former);
  for (struct holt_origin *origin = NULL;
       (origin = holt_events_next_origin(uplink->events, origin)) != NULL;) {
    struct position *position = position_of(origin);
    /* Otherwise the last absence goes on. */
    if (position->is_bounded) *position = (struct position){.told = position->told};
    if (uplink->former != holt_link_boot(uplink->edge->link)) position->told = 0;
    position->told_before = position->told;
    position->resumed = origin->highest;
    if (position->to == 0) position->from = position->to = position->resumed;
    if (count++ >= HOLT_POSITIONS_MAX) continue;
    holt_write_u64(&body, origin->boot);
    holt_write_u64(&body, origin->highest);
  }
  holt_write_u64(&body, uplink->sent);
  holt_edge_gossip(uplink->edge, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

static void greet(struct holt_uplink *uplink, struct holt_edge *edge) {
  if (uplink->connections++ == 0) {
    uplink->first_ms = uplink->lost_ms = holt_env_now_ms(uplink->env);
  } else if (!holt_link_is_resumed(edge->link)) {
    /* The buffer may begin with the events of the last resend. */
    uint64_t before = resend(uplink, edge->link, 0).before;
    if (before > uplink->acknowledged) uplink->acknowledged = before;
  }
  uplink->edge = edge;
  uplink->up_ms = holt_env_now_ms(uplink->env);
  uplink->told = 0;
  holt_events_keep_origins(uplink->events, uplink->up_ms + HOLT_RECENT_MS);
  holt_edge_say(uplink->edge, HOLT_GOSSIP_RESET, HOLT_RESET_OF_CLIENT);
  tell_new(uplink);
  resume(uplink);
  uplink->former = holt_link_boot(edge->link);
}

/* Since when the client may have missed events. A link can be dead for long before it falls, and a client
 * that was paused reads old events before it learns that. After a long pause it may leave a dead link in
 * order. */
static uint64_t find_lost_ms(const struct holt_uplink *uplink, uint64_t now, bool is_orderly) {
  uint64_t lost_ms = now < uplink->woken_ms + FLIGHT_MS ? uplink->paused_ms : uplink->heard_ms;
  bool was_paused = holt_link_watched_ms(uplink->edge->link) + HOLT_RECENT_MS < now;
  if (is_orderly && !was_paused && lost_ms + FLIGHT_MS < now) lost_ms = now - FLIGHT_MS;
  uint64_t settled_ms = uplink->told_ms + 2 * (uint64_t)FLIGHT_MS; /* all members have its topics by then */
  if (lost_ms < settled_ms) lost_ms = settled_ms;
  return lost_ms < now ? lost_ms : now;
}

/* A short connection may have ended before its member told of the last absence, so the horizon stays. */
static void advance_horizon(struct holt_uplink *uplink) {
  uint64_t watched_ms = holt_link_watched_ms(uplink->edge->link);
  uint64_t timeout_ms = uplink->overlay->buffer_timeout_ms;
  if (watched_ms > uplink->up_ms + HOLT_RECENT_MS && watched_ms > timeout_ms)
    uplink->horizon_ms = watched_ms - timeout_ms;
}

static void on_down(struct holt_uplink *uplink, bool is_closing) {
  bool has_moved = holt_links_has_moved(uplink->overlay->links);
  advance_horizon(uplink);
  holt_events_keep_origins(uplink->events, UINT64_MAX);
  uplink->lost_ms = find_lost_ms(uplink, holt_env_now_ms(uplink->env), has_moved || is_closing);
  uplink->edge = NULL;
  uplink->sent = holt_events_sequence(uplink->events);
  if (is_closing) uplink->former = 0;
  if (is_closing || uplink->given_back_from != 0) note_offered(uplink, has_moved);
  uplink->given_back_from = uplink->repeats_below = 0;
  stop_calling(uplink);
}

static void on_edge(void *arg, struct holt_edge *edge, enum holt_edge_change change) {
  struct holt_uplink *uplink = arg;
  if (change == HOLT_EDGE_GREETING) greet(uplink, edge);
  if (edge != uplink->edge) return;
  if (change == HOLT_EDGE_UP) uplink->takes_calls = true;
  if (change == HOLT_EDGE_DOWN && uplink->given_back_from != 0) take_back(uplink, edge->link);
  if (change == HOLT_EDGE_DOWN) on_down(uplink, !uplink->takes_calls);
  if (change == HOLT_EDGE_LEAVING) on_down(uplink, true);
}

static void on_change(void *arg, enum holt_overlay_change change) {
  struct holt_uplink *uplink = arg;
  if (change == HOLT_OVERLAY_ANNOUNCED) tell_new(uplink);
  if (change == HOLT_OVERLAY_CLOSING || change == HOLT_OVERLAY_WITHDRAWING)
    holt_events_subs(uplink->events, 0, leave_group, uplink);
}

struct holt_uplink *holt_uplink_new(struct holt_overlay *overlay, struct holt_events *events,
                                    struct holt_calls *calls) {
  static const struct holt_layer_ops layer = {
      .on_edge = on_edge, .on_change = on_change, .on_gossip = on_gossip};
  static const struct holt_events_gateway for_events = {.is_sparse = true,
                                                        .on_sub = on_sub,
                                                        .on_emitted = on_emitted,
                                                        .on_arrival = on_arrival,
                                                        .on_summary = on_summary,
                                                        .takes = takes};
  static const struct holt_calls_gateway for_calls = {.choose = choose,
                                                      .link_to = link_to,
                                                      .outage = outage,
                                                      .on_relay_closing = stop_calling,
                                                      .is_terminal = true};
  struct holt_uplink *uplink = holt_alloc(sizeof *uplink);
  *uplink = (struct holt_uplink){.overlay = overlay,
                                 .env = overlay->env,
                                 .events = events,
                                 .calls = calls,
                                 .alone_ms = overlay->started_ms};
  holt_list_init(&uplink->recent);
  holt_overlay_attach(overlay, HOLT_LAYER_UPLINK, &layer, uplink);
  holt_events_set_gateway(events, &for_events, uplink);
  holt_calls_set_gateway(calls, &for_calls, uplink);
  return uplink;
}

void holt_uplink_part(struct holt_uplink *uplink) {
  if (uplink->edge != NULL) holt_edge_say(uplink->edge, HOLT_GOSSIP_RESET, 0);
}

void holt_uplink_free(struct holt_uplink *uplink) {
  holt_overlay_attach(uplink->overlay, HOLT_LAYER_UPLINK, NULL, NULL);
  while (uplink->recent_count > 0) forget_oldest(uplink);
  holt_map_free(&uplink->chosen[0]);
  holt_map_free(&uplink->chosen[1]);
  free(uplink);
}
