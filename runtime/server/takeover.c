/* takeover.c - a client comes to a member, and sends its latest own events again.
 *
 * A member chooses the handlers of groups for the events of its clients. If two members chose for one event,
 * the copies would drop each other as duplicates. So only one member accepts each event:
 *
 * - The new member says MOVED to the others, and defers what the client sends.
 * - Each of them ends its connection with the client, and answers RELEASED with the last event that it has
 *   accepted. A member that closes says so unasked.
 * - When all have answered, the new member accepts the events above these numbers.
 * - A member is lost before its answer, or is of a release that gives none: the new member accepts the events
 *   that it has not seen. If the lost member was the client's, both may choose for these: they are a gap.
 * - A member that has just started knows no groups of other nodes until its first round trip through the
 *   graph, and cannot choose in them. If groups turn up, the events that it has accepted so far are a gap. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "server/broker_impl.h"

/* The window of the client's link bounds them. */
struct deferred {
  struct holt_list node;
  struct holt_link_message message;
  uint64_t since_ms;
  uint8_t body[];
};

struct holt_takeover {
  struct holt_list node; /* in broker->takeovers */
  struct holt_party *client;
  struct holt_map awaited; /* the links of members */
  struct holt_list deferred;
  struct holt_absence absence;
  struct holt_writer positions;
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

/* Returns as holt_events_accept does. */
static bool on_event(struct holt_broker *broker, struct holt_party *client,
                     struct holt_link_message message) {
  struct holt_wire_event wire;
  struct holt_writer chosen = {0};
  struct holt_origin *origin = holt_events_screen(broker->events, client->edge, &message, &wire);
  if (origin == NULL || wire.sequence <= holt__intake(origin)->accepted || client->moved) return false;
  holt__intake(origin)->accepted = wire.sequence;
  enum holt_seen seen = holt_events_see(broker->events, origin, wire.sequence);
  if (wire.sequence <= client->offered &&
      message.age_ms > holt_env_now_ms(broker->env) - broker->overlay->started_ms)
    seen = HOLT_SEEN_DUPLICATE; /* an earlier start of this member may have handled it */
  if (seen != HOLT_SEEN_DUPLICATE) {
    if (client->connection > 1 && !broker->knows_groups) holt__intake(origin)->unchosen++;
    if (holt_graph_has_groups(broker->overlay->graph)) choose(broker, &wire, &message.body, &chosen);
    if (wire.sequence <= client->contested && wire.choices.len > 0)
      holt_events_note_gap(broker->events, wire.boot, wire.origin, 1);
  }
  bool is_taken = holt_events_accept(broker->events, client->edge, &message, &wire, origin, seen);
  holt_writer_free(&chosen);
  return is_taken;
}

static void defer(struct holt_broker *broker, struct holt_party *party,
                  const struct holt_link_message *message) {
  struct deferred *deferred = holt_realloc(NULL, sizeof *deferred + message->body.len);
  *deferred = (struct deferred){.message = *message, .since_ms = holt_env_now_ms(broker->env)};
  if (message->body.len > 0) memcpy(deferred->body, message->body.data, message->body.len);
  deferred->message.body.data = deferred->body;
  holt_list_push(&party->takeover->deferred, &deferred->node);
}

void holt_broker_hear(struct holt_broker *broker, struct holt_edge *from,
                      const struct holt_link_message *message) {
  struct holt_party *client = holt__party_of(from);
  HOLT_ASSERT(client->is_client);
  if (broker->overlay->phase == HOLT_PHASE_SEALED) return;
  if (client->takeover != NULL) {
    defer(broker, client, message);
  } else if (message->type != HOLT_WIRE_EVENT) {
    holt_events_hear(broker->events, from, message);
  } else {
    if (!on_event(broker, client, *message)) holt_link_consume(from->link, HOLT_LANE_BUS, message->number);
    holt_events_tell_gap(broker->events);
  }
}

/* --- Takeovers --------------------------------------------------------------------------------------- */

void holt__takeover_cancel(struct holt_party *party) {
  struct holt_takeover *takeover = party->takeover;
  if (takeover == NULL) return;
  for (struct holt_list *node; (node = holt_list_shift(&takeover->deferred)) != NULL;) free(node);
  holt_list_remove(&takeover->node);
  holt_map_free(&takeover->awaited);
  holt_writer_free(&takeover->positions);
  free(takeover);
  party->takeover = NULL;
}

/* Whether the former member of a client is lost, or has not yet said whether it answers MOVED. */
static bool is_out_of_touch(const struct holt_broker *broker, uint64_t former) {
  HOLT_LIST_EACH(&broker->peers, node, next) {
    const struct holt_party *member = HOLT_CONTAINER(node, struct holt_party, node);
    if (member->has_greeted && holt_link_boot(member->link) == former) return false;
  }
  return former != 0 && former != broker->overlay->boot;
}

static void end_if_answered(struct holt_broker *broker, struct holt_takeover *takeover) {
  struct holt_party *party = takeover->client;
  struct holt_list deferred;
  HOLT_ASSERT(party->takeover == takeover);
  /* Also before the end: a former member that returns meanwhile has not been asked. */
  if (is_out_of_touch(broker, takeover->absence.former)) party->contested = takeover->absence.sent;
  if (takeover->awaited.count > 0 || !party->is_live) return;
  holt__doubt_tell(broker, party, &takeover->absence,
                   holt_reader(holt_buf(takeover->positions.data, takeover->positions.len)));
  holt_list_init(&deferred);
  holt_list_move(&deferred, &takeover->deferred);
  holt__takeover_cancel(party);
  for (struct holt_list *node; (node = holt_list_shift(&deferred)) != NULL; free(node)) {
    struct deferred *next = HOLT_CONTAINER(node, struct deferred, node);
    next->message.age_ms += holt_env_now_ms(broker->env) - next->since_ms;
    holt_broker_hear(broker, party->edge, &next->message);
  }
}

void holt__takeover_begin(struct holt_broker *broker, struct holt_party *party,
                          const struct holt_absence *absence, struct holt_buf positions) {
  struct holt_takeover *takeover = party->takeover;
  if (takeover == NULL) { /* else the same session goes on after a cut */
    takeover = party->takeover = holt_alloc(sizeof *takeover);
    takeover->client = party;
    holt_list_init(&takeover->deferred);
    holt_list_push(&broker->takeovers, &takeover->node);
  }
  takeover->absence = *absence;
  takeover->positions.len = 0;
  holt_write_bytes(&takeover->positions, positions.data, positions.len);
  if (party->connection > 1 && holt_graph_has_groups(broker->overlay->graph)) {
    holt__tell_moved(broker, party);
    HOLT_LIST_EACH(&broker->peers, node, next) {
      struct holt_party *member = HOLT_CONTAINER(node, struct holt_party, node);
      if (member->releases && holt__may_tell(member) && !HOLT_BUS_BUG(ACCEPT_TWICE))
        holt_map_set(&takeover->awaited, (uintptr_t)member, member);
    }
  }
  end_if_answered(broker, takeover);
}

void holt__takeover_answered(struct holt_broker *broker, struct holt_party *member,
                             struct holt_party *client) {
  HOLT_LIST_EACH(&broker->takeovers, node, next) {
    struct holt_takeover *takeover = HOLT_CONTAINER(node, struct holt_takeover, node);
    if (client != NULL && takeover->client != client) continue;
    holt_map_remove(&takeover->awaited, (uintptr_t)member);
    end_if_answered(broker, takeover);
  }
}

/* --- The first round trip of a member ---------------------------------------------------------------- */

static void on_surveyed(void *arg, int status) {
  struct holt_broker *broker = arg;
  (void)status;
  HOLT_LIST_EACH(&broker->peers, node, next)
  if (holt_link_joins_members(HOLT_CONTAINER(node, struct holt_party, node)->link))
    broker->knows_groups = true;
  if (!broker->knows_groups || !holt_graph_has_groups(broker->overlay->graph)) return;
  for (struct holt_origin *origin = NULL; (origin = holt_events_next_origin(broker->events, origin)) != NULL;)
    if (holt__intake(origin)->unchosen > 0)
      holt_events_note_gap(broker->events, origin->boot, holt_buf_text(origin->name),
                           holt__intake(origin)->unchosen);
}

void holt__takeover_greet(struct holt_broker *broker, const struct holt_party *peer) {
  struct holt_events_flush *survey = &broker->survey;
  if (broker->knows_groups || !holt_link_joins_members(peer->link) || !holt_list_is_empty(&survey->node))
    return;
  survey->cb = on_surveyed;
  survey->arg = broker;
  holt_events_round_trip(broker->events, survey);
}
