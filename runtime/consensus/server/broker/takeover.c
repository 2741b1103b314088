/* takeover.c - a client comes to a member: it gets the events that it lacks, and sends its latest own again.
 *
 * A member chooses the handlers of groups for the events of its clients. If two members chose for one event,
 * the copies would drop each other as duplicates. So only one member accepts each event:
 *
 * - The new member says MOVED to the others, and defers what the client sends.
 * - Each of them ends its connection with the client, and answers RELEASED with the last event that it has
 *   accepted. A member that closes says so unasked.
 * - When all have answered, the new member accepts the events above these numbers.
 * - A member is lost before its answer: the new member accepts the events that it has not seen. If the lost
 *   member was the client's, both may choose for these: they are a gap.
 * - A member that has just started knows no groups of other nodes until its first round trip through the
 *   graph, and cannot choose in them. If groups turn up, the events that it has accepted so far are a gap.
 *
 * A member that closes may not pass on all that it has acknowledged. It tells each client by RELEASED which
 * events to keep (events/shutdown.c): when it begins to close, and whenever that number has risen.
 *
 * - A restarted member knows by its checkpoint which of them it has handled (events/startup/checkpoint.c).
 * - That does not help a group, where it would choose anew, or a node without such a checkpoint. RELEASED
 *   then says that a resend may repeat events. A restarted member skips these, and tells the client.
 * - The only member of a cluster gives the skipped events to its own handlers that are in no group, because
 * no other member has kept them for it.
 *
 * The client may lack events that no member has kept or counted. Then the member says DOUBT
 * (clients/uplink.c):
 *
 * - It has not listened to one of the client's patterns for all of the absence, or has started so shortly
 *   before it that the events then on their way to the client have passed it by.
 * - The client is in a group, and its former member is gone without a handover, or this one has started
 *   meanwhile.
 *
 * A client is also told of this member's gaps (gaps.c). */
#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "consensus/server/broker/broker_impl.h"
#include "consensus/server/broker/takeover.h"

enum { UNDER_WAY_MS = 500 }; /* that an event may take from its origin to a client */

/* The window of the client's link bounds them. */
struct deferred {
  struct holt_list node;
  struct holt_link_message message;
  uint64_t since_ms;
  uint8_t body[];
};

struct holt_takeover {
  struct holt_map awaited; /* the parties of members */
  struct holt_list deferred;
  /* Of the RESUME. */
  uint64_t absent_ms; /* since when, by the clock of the member */
  uint64_t former;    /* the boot of the client's member; 0: it had none, or that one has closed in order */
  uint64_t sent;      /* its last event that a member may have had */
  struct holt_writer positions;
};

/* What this file keeps of a party, as a sender of events. */
struct holt_sender {
  struct holt_party *party;
  struct holt_list queued;        /* in the admission queue, or alone */
  bool moved;                     /* another member has taken over: events that still come are not accepted */
  uint64_t acknowledged;          /* members have passed on its events up to this number */
  uint64_t offered;               /* a restarted member would repeat its events up to this number */
  uint64_t repeats_below;         /* what this closing member has told it of such events; 0: there are none */
  uint64_t given_back_from;       /* this closing member has told it to keep its events from this number on */
  uint64_t contested;             /* a member that is lost may have accepted its events up to this number */
  struct holt_takeover *takeover; /* NULL: its events are accepted as they come */
  uint64_t handed_by; /* the boot of the member that last handed events over to it, on this connection */
};

/* What this file keeps of the member. */
struct holt_takeovers {
  struct holt_events_flush survey; /* the first round trip that includes another member … */
  bool knows_groups;               /* … has ended */
  struct holt_log_limit unheard_warning;
  struct holt_log_limit resend_warning;
  struct {
    struct holt_list queue; /* of the clients that wait to read the restart log */
    uint64_t read_count;    /* entries of that log since the timer ran last */
    struct holt_timer timer;
  } admission;
};

/* --- The events of a client -------------------------------------------------------------------------- */

/* A client knows no other members of groups: its member chooses, and writes the event anew into `out`. */
static void choose(struct holt_broker *broker, struct holt_wire_event *wire, struct holt_buf *body,
                   struct holt_writer *out) {
  holt_events_choose(broker->events, wire, false);
  size_t size = holt_wire_event_size(wire);
  holt_wire_event_write(holt_writer_grow(out, size), wire);
  *body = holt_buf(out->data, size);
  int rc = holt_wire_event_read(*body, wire, NULL);
  HOLT_ASSERT(rc == 0);
}

/* Report events of a returning client as a gap, although they may have been handled. A `gap` has no room for
 * its cause, so the log has it. */
static void note_possible_loss(struct holt_broker *broker, uint64_t boot, struct holt_buf client,
                               uint64_t count, const char *cause) {
  holt_events_note_gap(broker->events, boot, client, count);
  if (!holt_log_limit_admits(&broker->takeovers->resend_warning, holt_env_now_ms(broker->env))) return;
  holt_log(
      HOLT_LOG_WARN,
      "%s: events of client '%.*s' count as a gap, although they may have been handled: %s. The same may "
      "apply to other clients; this is logged at most once a minute",
      broker->overlay->name, (int)client.len, (const char *)client.data, cause);
}

static void contest_in_log(struct holt_broker *broker, const struct holt_wire_event *wire) {
  uint64_t position = holt_events_just_logged(broker->events, wire->boot, wire->sequence);
  if (position != 0) holt_events_contest(broker->events, position);
}

/* Returns as holt_events_accept does. */
static bool on_event(struct holt_broker *broker, struct holt_party *client,
                     struct holt_link_message message) {
  struct holt_wire_event wire;
  struct holt_writer chosen = {0};
  struct holt_origin *origin = holt_events_screen(broker->events, client->edge, &message, &wire);
  if (origin == NULL || wire.sequence <= holt__intake_of(origin)->accepted || client->sender->moved)
    return false;
  holt__intake_of(origin)->accepted = wire.sequence;
  /* An earlier start of this member may have handled such an event. If not, the member that has acknowledged
   * it keeps it for this one, and that copy must not count as a duplicate. */
  bool is_from_before = wire.sequence <= client->sender->offered &&
                        message.age_ms > holt_env_now_ms(broker->env) - broker->overlay->started_ms;
  enum holt_seen seen = HOLT_SEEN_DUPLICATE;
  if (!is_from_before) seen = holt_events_see(broker->events, origin, wire.sequence);
  if (is_from_before && wire.sequence > client->sender->acknowledged) {
    holt_events_report_skipped(client->edge, wire.sequence);
    if (holt__is_only_member(broker))
      return holt_events_accept_here(broker->events, client->edge, &message, &wire, origin);
  }
  if (seen != HOLT_SEEN_DUPLICATE) {
    if (client->connection > 1 && !broker->takeovers->knows_groups) holt__intake_of(origin)->unchosen++;
    if (holt_graph_has_groups(broker->overlay->graph)) choose(broker, &wire, &message.body, &chosen);
    if (wire.choices.len > 0) origin->may_repeat = true;
    if (wire.sequence <= client->sender->contested && wire.choices.len > 0)
      note_possible_loss(broker, wire.boot, wire.origin, 1,
                         "it has resent them after losing its member, which may have given them to other "
                         "nodes of their group");
  }
  bool is_taken = holt_events_accept(broker->events, client->edge, &message, &wire, origin, seen);
  if (wire.sequence <= client->sender->contested && wire.choices.len == 0) contest_in_log(broker, &wire);
  holt_writer_free(&chosen);
  return is_taken;
}

static void defer(struct holt_broker *broker, struct holt_party *party,
                  const struct holt_link_message *message) {
  struct deferred *deferred = holt_realloc(NULL, sizeof *deferred + message->body.len);
  *deferred = (struct deferred){.message = *message, .since_ms = holt_env_now_ms(broker->env)};
  if (message->body.len > 0) memcpy(deferred->body, message->body.data, message->body.len);
  deferred->message.body.data = deferred->body;
  holt_list_push(&party->sender->takeover->deferred, &deferred->node);
}

void holt_broker_hear(struct holt_broker *broker, struct holt_edge *from,
                      const struct holt_link_message *message) {
  struct holt_party *client = holt__party_of(from);
  HOLT_ASSERT(client->is_client);
  if (broker->overlay->phase == HOLT_PHASE_SEALED) return;
  if (client->sender->takeover != NULL) {
    defer(broker, client, message);
  } else if (message->type != HOLT_WIRE_EVENT) {
    holt_events_hear(broker->events, from, message);
  } else {
    if (!on_event(broker, client, *message)) holt_link_consume(from->link, HOLT_LANE_BUS, message->number);
    holt_events_tell_gap(broker->events);
  }
}

/* --- Doubt ------------------------------------------------------------------------------------------- */

static bool is_doubtful(const struct holt_broker *broker, const struct holt_party *party, bool is_orphan) {
  uint64_t number, absent_ms = party->sender->takeover->absent_ms;
  uint64_t started_ms = broker->overlay->started_ms;
  bool is_unhanded = started_ms >= absent_ms || is_orphan;
  bool is_fresh = started_ms + UNDER_WAY_MS >= absent_ms;
  void *value;
  for (size_t cursor = 0; holt_map_next(&party->wants, &cursor, &number, &value);) {
    const struct holt_want *want = value;
    if (want->since_ms > absent_ms) continue; /* it was made meanwhile */
    if (want->topic->pool != NULL ? is_unhanded : want->topic->made_ms >= absent_ms) return true;
    if (want->topic->pool == NULL && is_fresh && want->since_ms < started_ms) return true;
  }
  return false;
}

/* The name of an origin that may have emitted since then, and whose boot is not in `heard`; or NULL. */
static const char *find_origin(const struct holt_broker *broker, const struct holt_map *heard,
                               uint64_t since_ms) {
  const struct holt_origin *origin = NULL;
  while ((origin = holt_events_next_origin(broker->events, origin)) != NULL && origin->last_ms >= since_ms) {
    if (holt_origin_latest(origin) == 0 || holt_map_get(heard, origin->boot) != NULL) continue;
    bool is_of_client =
        holt_graph_find(broker->overlay->graph, origin->boot) == NULL; /* It sends all events. */
    bool was_replayed = is_of_client && holt_events_logged_all_of(broker->events, origin);
    if (!was_replayed || !holt__is_only_member(broker)) return origin->name;
  }
  bool has_emitted = holt_events_sequence(broker->events) > 0; /* This node does not record when. */
  return has_emitted && holt_map_get(heard, broker->overlay->boot) == NULL ? broker->overlay->name : NULL;
}

static const char *find_unheard(const struct holt_broker *broker, const struct holt_party *party) {
  struct holt_takeover *takeover = party->sender->takeover;
  struct holt_map heard = {0};
  holt_map_set(&heard, holt_link_boot(party->link), takeover);
  for (size_t i = 0; i < HOLT_POSITIONS_MAX && i < takeover->positions.len / 16; i++)
    holt_map_set(&heard, holt_get_u64(takeover->positions.data + 16 * i), takeover);
  const char *name = find_origin(broker, &heard, takeover->absent_ms);
  holt_map_free(&heard);
  return name;
}

/* The client reports no gap for such an origin. The member warns, so that a fleet writes one line a minute.
 */
static void warn_of_unheard(struct holt_broker *broker, const struct holt_party *party) {
  uint64_t now_ms = holt_env_now_ms(broker->env);
  if (party->connection <= 1 || holt_log_limit_wait_ms(&broker->takeovers->unheard_warning, now_ms) > 0)
    return;
  const char *origin = find_unheard(broker, party);
  if (origin == NULL) return;
  holt_log_limit_note(&broker->takeovers->unheard_warning, now_ms);
  holt_log(HOLT_LOG_WARN,
           "client '%s', and others that return now, may have missed events from node '%s' while they were "
           "away; no 'gap' event fires at a client that had received nothing from that node, so refresh any "
           "state that depends on its events",
           holt_link_name(party->link), origin);
}

/* The client reports as a gap, for each origin that it knows, all numbers up to the first event that was
 * emitted after its return. An origin may stay silent, so the member adds its own last numbers. */
static void tell_doubt(struct holt_broker *broker, struct holt_party *party) {
  const struct holt_writer *positions = &party->sender->takeover->positions;
  warn_of_unheard(broker, party);
  if (positions->len == 0 || HOLT_HAS_BUG(HOLT_BUS_BUG_NO_DOUBT)) return;
  holt_edge_say(party->edge, HOLT_GOSSIP_DOUBT, 0);
  for (size_t i = 0; i < HOLT_POSITIONS_MAX && i < positions->len / 16; i++) {
    uint64_t boot = holt_get_u64(positions->data + 16 * i);
    const struct holt_origin *origin = holt_events_find_origin(broker->events, boot);
    struct holt_wire_range range = {0};
    if (origin != NULL) range = holt_range_of(boot, holt_buf_text(origin->name), holt_origin_latest(origin));
    if (boot == broker->overlay->boot)
      range = holt_range_of(boot, holt_buf_text(broker->overlay->name), holt_events_sequence(broker->events));
    if (range.to <= holt_get_u64(positions->data + 16 * i + 8)) continue;
    struct holt_writer body = {0};
    holt_wire_range_write(&body, &range);
    holt_edge_send(party->edge, HOLT_LANE_BUS, HOLT_WIRE_LAST, holt_buf(body.data, body.len));
    holt_writer_free(&body);
  }
}

/* --- Takeovers --------------------------------------------------------------------------------------- */

/* MOVED: the client has come here from another connection. */
static void tell_moved(struct holt_broker *broker, const struct holt_party *client) {
  holt_overlay_hurry(broker->overlay); /* the new pools are known before the old ones retire */
  holt__tell(broker, NULL, HOLT_GOSSIP_MOVED, holt_link_boot(client->link), client->connection,
             holt_buf("", 0));
}

void holt__takeover_answer_handover(struct holt_broker *broker, const struct holt_party *member,
                                    struct holt_party *client) {
  if (client->sender->handed_by == holt_link_boot(member->link)) return;
  client->sender->handed_by = holt_link_boot(member->link);
  tell_moved(broker, client);
}

static void send_released(const struct holt_party *to, uint64_t boot, uint64_t connection, uint64_t number) {
  uint8_t body[25] = {HOLT_GOSSIP_RELEASED};
  holt_put_u64(body + 1, boot);
  holt_put_u64(body + 9, connection);
  holt_put_u64(body + 17, number);
  holt_edge_gossip(to->edge, holt_buf(body, sizeof body));
}

void holt__tell_released(struct holt_broker *broker, struct holt_party *member, uint64_t boot,
                         uint64_t connection) {
  if (!member->has_greeted) return;
  struct holt_origin *origin = holt_events_find_origin(broker->events, boot);
  send_released(member, boot, connection, origin != NULL ? holt__intake_of(origin)->accepted : 0);
}

static void give_back(struct holt_broker *broker, struct holt_party *client) {
  if (!client->is_live) return;
  uint64_t boot = holt_link_boot(client->link), accepted = client->sender->acknowledged;
  struct holt_origin *origin =
      holt_events_origin(broker->events, boot, holt_buf_text(holt_link_name(client->link)));
  if (holt_graph_has_groups(broker->overlay->graph) || holt_events_may_forget(broker->events))
    origin->may_repeat = true;
  if (holt__intake_of(origin)->accepted > accepted) accepted = holt__intake_of(origin)->accepted;
  uint64_t repeats_below = origin->may_repeat ? accepted + 1 : 0;
  uint64_t passed = holt_events_give_back(client->edge, accepted, holt__is_only_member(broker));
  if (client->sender->given_back_from != passed + 1 || client->sender->repeats_below != repeats_below)
    send_released(client, boot, repeats_below, passed);
  client->sender->repeats_below = repeats_below;
  client->sender->given_back_from = passed + 1;
}

void holt__takeover_give_back(struct holt_broker *broker) {
  HOLT_LIST_EACH(&broker->clients, node, next)
    give_back(broker, HOLT_CONTAINER(node, struct holt_party, node));
}

void holt__takeover_released(struct holt_broker *broker, uint64_t boot, uint64_t accepted) {
  if (accepted == 0) return;
  struct holt_intake *intake = holt__intake_of(holt_events_origin(broker->events, boot, holt_buf_text("")));
  if (accepted > intake->accepted) intake->accepted = accepted;
}

void holt__takeover_cancel(struct holt_party *party) {
  struct holt_takeover *takeover = party->sender->takeover;
  if (takeover == NULL) return;
  holt_list_remove(&party->sender->queued);
  for (struct holt_list *node; (node = holt_list_shift(&takeover->deferred)) != NULL;) free(node);
  holt_map_free(&takeover->awaited);
  holt_writer_free(&takeover->positions);
  free(takeover);
  party->sender->takeover = NULL;
}

static void end_if_answered(struct holt_broker *broker, struct holt_party *party) {
  struct holt_takeover *takeover = party->sender->takeover;
  struct holt_list deferred;
  HOLT_ASSERT(party->is_client);
  /* Also before the end: a former member that returns meanwhile has not been asked. */
  bool is_orphan = holt__is_out_of_touch(broker, takeover->former);
  if (is_orphan) party->sender->contested = takeover->sent;
  if (takeover->awaited.count > 0 || !party->is_live) return;
  if (is_doubtful(broker, party, is_orphan)) tell_doubt(broker, party); /* behind the replay */
  holt_list_init(&deferred);
  holt_list_move(&deferred, &takeover->deferred);
  holt__takeover_cancel(party);
  for (struct holt_list *node; (node = holt_list_shift(&deferred)) != NULL; free(node)) {
    struct deferred *next = HOLT_CONTAINER(node, struct deferred, node);
    next->message.age_ms += holt_env_now_ms(broker->env) - next->since_ms;
    holt_broker_hear(broker, party->edge, &next->message);
  }
}

static void count_reading(struct holt_broker *broker, const struct holt_party *party) {
  struct holt_log_span span = holt_events_logged(broker->events);
  if (!holt__reads_log(party) || span.begin == span.end) return;
  if (broker->takeovers->admission.read_count == 0) holt_timer_start(&broker->takeovers->admission.timer, 1);
  broker->takeovers->admission.read_count += span.end - span.begin;
}

static void admit(struct holt_broker *broker, struct holt_party *party) {
  struct holt_takeover *takeover = party->sender->takeover;
  count_reading(broker, party);
  party->is_live = true;
  party->sender->given_back_from = 0;
  if (party->connection > 1) holt_events_note_return(party->edge);
  if (takeover->sent > party->sender->acknowledged)
    holt_events_take_over(party->edge, party->sender->acknowledged);
  if (holt_overlay_is_closed(broker->overlay)) give_back(broker, party);
  struct holt_reader positions = holt_reader(holt_buf(takeover->positions.data, takeover->positions.len));
  holt__gaps_repeat(broker, party, positions, takeover->former, takeover->absent_ms);
  holt__recent_replay(broker, party, positions);
  holt__arrivals_announce(broker, party);
  if (party->connection > 1 && holt_graph_has_groups(broker->overlay->graph)) {
    tell_moved(broker, party);
    HOLT_LIST_EACH(&broker->peers, node, next) {
      struct holt_party *member = HOLT_CONTAINER(node, struct holt_party, node);
      if (member->has_greeted && holt__may_tell(member) && !HOLT_HAS_BUG(HOLT_BUS_BUG_ACCEPT_TWICE))
        holt_map_set(&takeover->awaited, (uintptr_t)member, member);
    }
  }
  end_if_answered(broker, party);
}

/* Serve the next clients of the admission queue. */
static void admit_queued(void *arg) {
  struct holt_broker *broker = arg;
  broker->takeovers->admission.read_count = 0;
  while (broker->takeovers->admission.read_count < HOLT_REPLAY_TURN_ENTRIES) {
    struct holt_list *next = holt_list_shift(&broker->takeovers->admission.queue);
    if (next == NULL) return;
    admit(broker, HOLT_CONTAINER(next, struct holt_sender, queued)->party);
  }
}

static bool is_in_group(const struct holt_party *party) {
  uint64_t number;
  void *want;
  for (size_t cursor = 0; holt_map_next(&party->wants, &cursor, &number, &want);)
    if (((struct holt_want *)want)->topic->pool != NULL) return true;
  return false;
}

/* A fleet that read the restart log within one turn would hold the loop for seconds. Beside other members,
 * the log does not keep the events of a pool, so its clients cannot wait. */
static bool must_queue(const struct holt_broker *broker, const struct holt_party *party) {
  if (!holt__reads_log(party) || broker->takeovers->admission.read_count < HOLT_REPLAY_TURN_ENTRIES)
    return false;
  return !is_in_group(party) || holt__is_only_member(broker);
}

void holt__takeover_begin(struct holt_broker *broker, struct holt_party *party, struct holt_reader in) {
  party->connection = holt_read_u64(&in);
  party->sender->acknowledged = holt_read_u64(&in);
  party->sender->offered = holt_read_u64(&in);
  uint64_t now = holt_env_now_ms(broker->env), away_ms = holt_read_u64(&in), former = holt_read_u64(&in);
  struct holt_buf positions = holt_read_bytes(&in, holt_reader_left(&in) / 16 * 16);
  uint64_t sent = holt_read_u64(&in);
  if (in.failed) return;
  struct holt_takeover *takeover = party->sender->takeover;
  if (takeover == NULL) { /* else the same session goes on after a cut */
    takeover = party->sender->takeover = holt_alloc(sizeof *takeover);
    holt_list_init(&takeover->deferred);
  }
  takeover->absent_ms = now > away_ms ? now - away_ms : 0;
  takeover->former = former;
  takeover->sent = sent;
  takeover->positions.len = 0;
  holt_write_bytes(&takeover->positions, positions.data, positions.len);
  holt_list_remove(&party->sender->queued);
  if (must_queue(broker, party))
    holt_list_push(&broker->takeovers->admission.queue, &party->sender->queued);
  else
    admit(broker, party);
}

void holt__takeover_answered(struct holt_broker *broker, const struct holt_party *member,
                             struct holt_party *client) {
  if (client->sender->takeover == NULL) return;
  holt_map_remove(&client->sender->takeover->awaited, (uintptr_t)member);
  end_if_answered(broker, client);
}

/* --- The first round trip of a member ---------------------------------------------------------------- */

static void on_surveyed(void *arg, int status) {
  struct holt_broker *broker = arg;
  (void)status;
  HOLT_LIST_EACH(&broker->peers, node, next)
    if (holt_link_joins_members(HOLT_CONTAINER(node, struct holt_party, node)->link))
      broker->takeovers->knows_groups = true;
  if (!broker->takeovers->knows_groups || !holt_graph_has_groups(broker->overlay->graph)) return;
  for (struct holt_origin *origin = NULL; (origin = holt_events_next_origin(broker->events, origin)) != NULL;)
    if (holt__intake_of(origin)->unchosen > 0)
      note_possible_loss(broker, origin->boot, holt_buf_text(origin->name), holt__intake_of(origin)->unchosen,
                         "this member has accepted them after its start, before it knew the groups");
}

void holt__takeover_greet(struct holt_broker *broker, const struct holt_party *peer) {
  struct holt_events_flush *survey = &broker->takeovers->survey;
  if (broker->takeovers->knows_groups || !holt_link_joins_members(peer->link) ||
      !holt_list_is_empty(&survey->node))
    return;
  survey->cb = on_surveyed;
  survey->arg = broker;
  holt_events_round_trip(broker->events, survey);
}

/* --- Life -------------------------------------------------------------------------------------------- */

void holt__takeover_add_party(struct holt_party *party) {
  party->sender = holt_alloc(sizeof *party->sender);
  party->sender->party = party;
  holt_list_init(&party->sender->queued);
}

void holt__takeover_remove_party(struct holt_party *party) {
  HOLT_ASSERT(party->sender->takeover == NULL);
  free(party->sender);
  party->sender = NULL;
}

void holt__takeover_client_up(struct holt_party *client) {
  client->sender->moved = false;
}

void holt__takeover_client_moved(struct holt_party *client) {
  client->sender->moved = true;
}

void holt__takeover_dequeue(struct holt_party *client) {
  holt_list_remove(&client->sender->queued);
}

void holt__takeover_client_down(struct holt_party *client) {
  struct holt_sender *sender = client->sender;
  sender->acknowledged = 0;
  sender->offered = 0;
  sender->contested = 0;
  sender->handed_by = 0;
  holt__takeover_dequeue(client);
}

void holt__takeovers_init(struct holt_broker *broker) {
  struct holt_takeovers *takeovers = holt_alloc(sizeof *takeovers);
  holt_list_init(&takeovers->survey.node);
  holt_list_init(&takeovers->admission.queue);
  holt_timer_init(&takeovers->admission.timer, broker->env, admit_queued, broker);
  broker->takeovers = takeovers;
}

void holt__takeovers_close(struct holt_broker *broker) {
  holt_events_flush_cancel(&broker->takeovers->survey);
  holt_timer_stop(&broker->takeovers->admission.timer);
  free(broker->takeovers);
  broker->takeovers = NULL;
}
