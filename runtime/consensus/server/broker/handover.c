/* handover.c - events of a group follow the client that was chosen for them to its next member.
 *
 * They never go to another client: only the chosen one knows whether it has handled them (clients/uplink.c).
 *
 * - The link breaks, or the member closes: the events with choices that the client has not acknowledged go to
 *   all members. The one that serves the client sends them; the others keep them for a while (recent.c).
 * - An event comes for a pool whose clients have just been lost: the same, for one of those clients.
 * - A client arrives from another member: MOVED tells that member, which may still see a silent link.
 * - The link between two members was down: it gets those events now, and the first is answered with MOVED.
 * - No MOVED comes before the events expire, or before the member closes: they are a gap of that member.
 * - Origins choose the pool of a member that closes until they know a better one. So the member stays until
 *   its clients have moved, and then until round trips through the graph bring no further event.
 * - A member that dies hands nothing over (takeover.c). */
#include <stdlib.h>

#include "base/mem.h"
#include "consensus/server/broker/broker_impl.h"
#include "consensus/server/broker/handover.h"
#include "consensus/server/broker/takeover.h"

enum { EVENT_BYTES_MAX = 256 * 1024 - 17 }; /* what fits into a HANDOVER */
enum { LINGER_MS = 3000 };                  /* for clients that do not move */
enum { QUIET_ROUNDS = 2 }; /* the first takes the news to the origins, the second follows their last events */

struct holt_handover {
  uint64_t closed_ms;             /* of a member that closes: when it began, … */
  unsigned rounds;                /* … the round trips begun since its last handover, … */
  struct holt_events_flush round; /* … and the one under way */
};

struct holt_handover *holt__handover_new(void) {
  struct holt_handover *handover = holt_alloc(sizeof *handover);
  holt_list_init(&handover->round.node);
  return handover;
}

void holt__handover_free(struct holt_handover *handover) {
  holt_events_flush_cancel(&handover->round);
  free(handover);
}

static struct holt_party *find_client(const struct holt_broker *broker, uint64_t boot) {
  return holt__party_of(holt_overlay_client(broker->overlay, boot));
}

static void tell_handover(struct holt_broker *broker, const struct holt_party *only, uint64_t boot,
                          const struct holt_msg *msg) {
  uint64_t age_ms = holt_env_now_ms(broker->env) - msg->born_ms;
  bool drops_context = msg->len > EVENT_BYTES_MAX && holt_msg_bare_len(msg) < msg->len;
  struct holt_msg *bare = drops_context ? holt_msg_bare_copy(msg) : NULL;
  const struct holt_msg *told = bare != NULL ? bare : msg;
  HOLT_LIST_EACH(&broker->peers, node, next) {
    const struct holt_party *party = HOLT_CONTAINER(node, struct holt_party, node);
    if (only != NULL && party != only) continue;
    holt__tell(broker, party, HOLT_GOSSIP_HANDOVER, boot, age_ms, holt_buf(told->data, told->len));
  }
  holt_msg_release(bare);
}

static void deliver(struct holt_broker *broker, uint64_t boot, struct holt_msg *msg, bool is_owed) {
  struct holt_party *party = find_client(broker, boot);
  if (party == NULL || !party->is_live)
    holt__recent_keep(broker, (struct holt_recent){.client = boot, .is_owed = is_owed, .msg = msg});
  else if (holt__may_hear(party, msg))
    holt_events_send(party->edge, msg);
}

void holt__handover_send(struct holt_broker *broker, uint64_t boot, struct holt_msg *msg, bool has_moved) {
  if (holt_msg_bare_len(msg) > EVENT_BYTES_MAX) {
    holt__lose(broker, msg);
    has_moved = true;
  } else if (!HOLT_HAS_BUG(HOLT_BUS_BUG_NO_HANDOVER)) {
    tell_handover(broker, NULL, boot, msg);
  }
  deliver(broker, boot, msg, !has_moved);
  broker->handover->rounds = 0;
}

struct departure {
  struct holt_broker *broker;
  uint64_t boot; /* of the client; 0: it was not live, so the events in its link are for an earlier node */
};

static bool take_out(void *arg, const struct holt_msg *msg) {
  const struct departure *departure = arg;
  struct holt_wire_event wire;
  if (msg->type != HOLT_WIRE_EVENT) return msg->type == HOLT_WIRE_DROPPED || msg->type == HOLT_WIRE_LAST;
  if (holt_wire_event_read(holt_buf(msg->data, msg->len), &wire, NULL) != 0 || wire.choices.len == 0)
    return true;
  if (departure->boot != 0)
    holt__handover_send(departure->broker, departure->boot, (struct holt_msg *)msg, false);
  else
    holt__lose(departure->broker, msg);
  return true;
}

void holt__handover_client_down(struct holt_broker *broker, struct holt_party *party) {
  uint64_t boot = party->is_live ? holt_link_boot(party->link) : 0;
  holt__takeover_client_down(party);
  holt__topics_drop(broker, party, true);
  holt_link_withhold(party->link, take_out, &(struct departure){broker, boot});
  holt_summaries_free(holt_events_drops(party->edge));
  if (!holt_overlay_is_closed(broker->overlay) || boot == 0 || !holt_graph_has_groups(broker->overlay->graph))
    return;
  HOLT_LIST_EACH(&broker->peers, node, next)
    holt__tell_released(broker, HOLT_CONTAINER(node, struct holt_party, node), boot, 0);
}

void holt__handover_greet(struct holt_broker *broker, const struct holt_party *party) {
  HOLT_LIST_EACH(&broker->parked, node, next) {
    const struct holt_recent *parked = HOLT_CONTAINER(node, struct holt_recent, of_owner);
    if (parked->is_owed) tell_handover(broker, party, parked->client, parked->msg);
  }
}

/* --- Hearing -------------------------------------------------------------------------------------- */

/* Whether this member has lost the client, and knows no member that serves it. Its own MOVED may still be on
 * the way, and acquit the member that hands events over. */
static bool was_last_here(const struct holt_broker *broker, uint64_t boot) {
  HOLT_LIST_EACH(&broker->topics, node, next) {
    const struct holt_heir *heirs = HOLT_CONTAINER(node, struct holt_topic, node)->heirs;
    for (size_t i = 0; i < HOLT_HEIRS; i++)
      if (heirs[i].boot == boot && heirs[i].member == 0) return true;
  }
  return false;
}

static void on_event(struct holt_broker *broker, struct holt_party *from, uint64_t boot, uint64_t age_ms,
                     struct holt_buf body) {
  struct holt_wire_event wire;
  uint64_t now = holt_env_now_ms(broker->env);
  if (!holt_events_parse(broker->events, body, &wire)) return;
  struct holt_msg *msg = holt_event_msg(&wire, now > age_ms ? now - age_ms : 0);
  if (msg == NULL) return;
  if (boot != holt_link_boot(from->link))
    deliver(broker, boot, msg, was_last_here(broker, boot));
  else if (holt__may_pass(from, &wire))
    holt_events_send(from->edge, msg); /* for its next start */
  holt_msg_release(msg);
  struct holt_party *party = find_client(broker, boot);
  if (party != NULL && party->is_live) holt__takeover_answer_handover(broker, from, party);
}

static void on_moved(struct holt_broker *broker, const struct holt_party *from, uint64_t boot,
                     uint64_t connection) {
  struct holt_party *party = find_client(broker, boot);
  if (party != NULL && party->connection != 0 && party->connection < connection) {
    holt__takeover_cancel(party);
    if (party->is_live) holt__handover_client_down(broker, party);
    holt__takeover_client_moved(party);
    holt_overlay_hurry(broker->overlay); /* the next member must not choose the pool that was left */
  }
  HOLT_LIST_EACH(&broker->parked, node, next) {
    struct holt_recent *parked = HOLT_CONTAINER(node, struct holt_recent, of_owner);
    if (parked->client == boot) parked->is_owed = false;
  }
  HOLT_LIST_EACH(&broker->topics, node, next) {
    struct holt_topic *topic = HOLT_CONTAINER(node, struct holt_topic, node);
    bool is_empty = topic->pool != NULL && holt_list_is_empty(&topic->wants);
    for (struct holt_heir *heir = topic->heirs; heir < topic->heirs + HOLT_HEIRS; heir++) {
      if (heir->boot == boot) heir->member = holt_link_boot(from->link);
      is_empty = is_empty && (heir->boot == 0 || heir->member != 0);
    }
    if (is_empty && from->has_greeted) holt_graph_retire(broker->overlay->graph, topic->pool);
  }
}

void holt__handover_peer_down(struct holt_broker *broker, const struct holt_party *party) {
  HOLT_LIST_EACH(&broker->topics, node, next) {
    struct holt_heir *heirs = HOLT_CONTAINER(node, struct holt_topic, node)->heirs;
    for (size_t i = 0; i < HOLT_HEIRS; i++)
      if (heirs[i].member == holt_link_boot(party->link)) heirs[i].member = 0;
  }
}

void holt__handover_hear(struct holt_broker *broker, struct holt_party *from, enum holt_gossip_kind kind,
                         struct holt_reader *in) {
  uint64_t boot = holt_read_u64(in), number = holt_read_u64(in);
  if (in->failed || !holt_link_joins_members(from->link)) return;
  if (holt_link_may_all(from->link, HOLT_MAY_EMIT)) {
    if (kind == HOLT_GOSSIP_HANDOVER)
      on_event(broker, from, boot, number, holt_read_bytes(in, holt_reader_left(in)));
    if (kind == HOLT_GOSSIP_MOVED) on_moved(broker, from, boot, number);
    if (kind == HOLT_GOSSIP_RELEASED) holt__takeover_released(broker, boot, holt_read_u64(in));
  }
  if (kind == HOLT_GOSSIP_MOVED) holt__tell_released(broker, from, boot, number);
  struct holt_party *party = kind == HOLT_GOSSIP_RELEASED ? find_client(broker, boot) : NULL;
  if (party != NULL && party->connection == number) holt__takeover_answered(broker, from, party);
}

/* --- A member closes ------------------------------------------------------------------------------ */

void holt__handover_closing(struct holt_broker *broker) {
  broker->handover->closed_ms = holt_env_now_ms(broker->env);
}

static bool owes_events(const struct holt_broker *broker) {
  HOLT_LIST_EACH(&broker->parked, node, next)
    if (HOLT_CONTAINER(node, struct holt_recent, of_owner)->is_owed) return true;
  return false;
}

static void on_round_trip(void *arg, int status) {
  (void)arg, (void)status;
}

bool holt_broker_hand_over(struct holt_broker *broker) {
  bool has_pools = false, awaits_clients = owes_events(broker);
  holt__takeover_give_back(broker);
  HOLT_LIST_EACH(&broker->topics, node, next) {
    const struct holt_topic *topic = HOLT_CONTAINER(node, struct holt_topic, node);
    if (topic->pool == NULL) continue;
    has_pools = true;
    if (!holt_list_is_empty(&topic->wants) || topic->heirs[0].member == 0) awaits_clients = true;
  }
  if (!has_pools) return false;
  if (awaits_clients && holt_env_now_ms(broker->env) < broker->handover->closed_ms + LINGER_MS) return true;
  if (!holt_list_is_empty(&broker->handover->round.node)) return true;
  if (broker->handover->rounds == QUIET_ROUNDS || HOLT_HAS_BUG(HOLT_BUS_BUG_CLOSE_EARLY)) return false;
  broker->handover->rounds++;
  broker->handover->round.cb = on_round_trip;
  holt_events_round_trip(broker->events, &broker->handover->round);
  return true;
}

/* A peer keeps what is not acknowledged, a client does not. */
static void keep_for_next_start(void *arg, const struct holt_edge *from, const struct holt_msg *msg) {
  struct holt_broker *broker = arg;
  if (!from->is_neighbour && !HOLT_HAS_BUG(HOLT_BUS_BUG_FORGET_HELD))
    tell_handover(broker, NULL, broker->overlay->boot, msg);
}

void holt_broker_part(struct holt_broker *broker) {
  holt__takeover_give_back(broker);
  HOLT_LIST_EACH(&broker->clients, node, next)
    holt__handover_client_down(broker, HOLT_CONTAINER(node, struct holt_party, node));
  holt__recent_expire(broker);
  if (broker->handover->rounds ==
      QUIET_ROUNDS) { /* else origins keep events for the pools of its next start */
    holt__topics_end(broker, true);
    holt_graph_close(broker->overlay->graph, holt_env_now_ms(broker->env));
  }
  holt_events_unhandled(broker->events, keep_for_next_start, broker);
}
