/* broker.c - what happens to the edges of a member; life. broker.h has the whole picture.
 *
 * Flushes share a roll call, one round trip to all clients. It waits ROLL_MS for a silent client, and later
 * roll calls leave that client out until it has answered. */
#include <stdlib.h>

#include "base/mem.h"
#include "consensus/server/broker/broker_impl.h"
#include "consensus/server/broker/fanout.h"
#include "consensus/server/broker/handover.h"
#include "consensus/server/broker/takeover.h"

enum { ROLL_MS = 2000 };

static void on_roll_timer(void *arg) {
  struct holt_broker *broker = arg;
  broker->silent = 0;
  if (!holt_events_roll_ended(broker->events, broker->roll)) return;
  broker->roll++;
  HOLT_LIST_EACH(&broker->clients, node, next) {
    struct holt_party *party = HOLT_CONTAINER(node, struct holt_party, node);
    if (!holt_link_is_up(party->link) || party->roll != 0) continue;
    party->roll = broker->roll;
    broker->silent++;
    uint8_t body[10] = {HOLT_GOSSIP_FLUSH, [9] = true};
    holt_put_u64(body + 1, broker->roll);
    holt_edge_gossip(party->edge, holt_buf(body, sizeof body));
  }
  holt_timer_start(&broker->roll_timer, broker->silent > 0 ? ROLL_MS : 0);
}

/* The client has answered the roll call, or cannot. */
static void excuse(struct holt_broker *broker, struct holt_party *client) {
  if (client->roll == broker->roll && broker->silent > 0 && --broker->silent == 0)
    holt_timer_start(&broker->roll_timer, 0);
  client->roll = 0;
}

static uint64_t call_roll(void *arg) {
  struct holt_broker *broker = arg;
  if (holt_list_is_empty(&broker->clients) || holt_overlay_is_closed(broker->overlay)) return 0;
  if (!holt_timer_is_active(&broker->roll_timer)) holt_timer_start(&broker->roll_timer, 0);
  return broker->roll + 1;
}

static void on_gossip(void *arg, struct holt_edge *from, enum holt_gossip_kind kind, struct holt_reader in) {
  struct holt_broker *broker = arg;
  struct holt_party *party = holt__party_of(from);
  if (kind == HOLT_GOSSIP_RESET && party->is_client) {
    holt_events_cancel_give_back(from); /* It may close. */
    holt__takeover_dequeue(party);
  }
  if (kind == HOLT_GOSSIP_ARRIVED || kind == HOLT_GOSSIP_MOVED) holt__arrivals_hear(broker, party, in);
  if (kind == HOLT_GOSSIP_RESET || kind == HOLT_GOSSIP_WANT || kind == HOLT_GOSSIP_UNWANT)
    holt__topics_hear(broker, party, kind, &in);
  else if (kind == HOLT_GOSSIP_HANDOVER || kind == HOLT_GOSSIP_MOVED || kind == HOLT_GOSSIP_RELEASED)
    holt__handover_hear(broker, party, kind, &in);
  else if (kind == HOLT_GOSSIP_RESUME && party->is_client && !party->is_live)
    holt__takeover_begin(broker, party, in);
  else if (kind == HOLT_GOSSIP_FLUSHED && party->is_client && holt_read_u64(&in) == party->roll)
    excuse(broker, party);
  if (kind == HOLT_GOSSIP_RESET) holt__arrivals_repeat(broker, party);
  holt_events_tell_gap(broker->events);
}

static void on_client(struct holt_broker *broker, struct holt_party *client, enum holt_edge_change change) {
  if (change == HOLT_EDGE_UP) {
    holt__takeover_client_up(client);
    client->connection = 0;
  }
  if (change == HOLT_EDGE_LEAVING || (change == HOLT_EDGE_UP && !holt_link_is_resumed(client->link)))
    holt__takeover_cancel(client);
  excuse(broker, client);
  holt__handover_client_down(broker, client); /* a new link may hold the events of a peer of that name */
}

static void on_peer(struct holt_broker *broker, struct holt_party *peer, enum holt_edge_change change) {
  if (change == HOLT_EDGE_UP) {
    holt__topics_greet(broker, peer);
    holt__handover_greet(broker, peer);
    holt__takeover_greet(broker, peer);
    return;
  }
  peer->has_greeted = false;
  holt__topics_drop(broker, peer, true);
  holt__handover_peer_down(broker, peer);
  HOLT_LIST_EACH(&broker->clients, node, next)
    holt__takeover_answered(broker, peer, HOLT_CONTAINER(node, struct holt_party, node));
}

static void on_edge(void *arg, struct holt_edge *edge, enum holt_edge_change change) {
  struct holt_broker *broker = arg;
  struct holt_party *party = holt__party_of(edge);
  if (change == HOLT_EDGE_ADDED) {
    *party = (struct holt_party){.edge = edge, .link = edge->link, .is_client = !edge->is_neighbour};
    holt__takeover_add_party(party);
    holt_list_push(party->is_client ? &broker->clients : &broker->peers, &party->node);
  } else if (change == HOLT_EDGE_REMOVED) {
    holt_list_remove(&party->node);
    holt__takeover_remove_party(party);
  } else if (change == HOLT_EDGE_UP || change == HOLT_EDGE_DOWN || change == HOLT_EDGE_LEAVING) {
    (party->is_client ? on_client : on_peer)(broker, party, change);
  }
}

static void on_change(void *arg, enum holt_overlay_change change) {
  struct holt_broker *broker = arg;
  if (change != HOLT_OVERLAY_CLOSING) return;
  holt__handover_closing(broker);
  holt_timer_stop(&broker->sweep);
  holt__takeover_give_back(broker);
}

/* The other members stand by for the topics of this one, and tell theirs with their greeting. */
static bool knows_listeners(void *arg) {
  const struct holt_broker *broker = arg;
  size_t voter_count = holt__voter_count(broker);
  size_t known_count = 1;
  HOLT_LIST_EACH(&broker->peers, node, next)
    known_count += HOLT_CONTAINER(node, struct holt_party, node)->has_greeted;
  return voter_count > 1 && known_count >= voter_count;
}

static void sweep(void *arg) {
  struct holt_broker *broker = arg;
  holt__topics_sweep(broker);
  holt__recent_trim(broker);
  if (broker->idle_count > 0 || broker->recent_count > 0) holt__sweep_later(broker);
}

struct holt_broker *holt_broker_new(struct holt_overlay *overlay, struct holt_events *events,
                                    struct holt_cluster *const *cluster) {
  static const struct holt_layer_ops layer = {.edge_bytes = sizeof(struct holt_party),
                                              .on_edge = on_edge,
                                              .on_change = on_change,
                                              .on_gossip = on_gossip,
                                              .on_dropped = holt__fanout_dropped,
                                              .on_silence = holt__topics_on_silence};
  static const struct holt_events_gateway gateway = {.match = holt__fanout_match,
                                                     .taker = holt__fanout_taker,
                                                     .send = holt__fanout_send,
                                                     .listens = holt__fanout_listens,
                                                     .knows_listeners = knows_listeners,
                                                     .on_gap = holt__gaps_tell,
                                                     .call_roll = call_roll};
  struct holt_broker *broker = holt_alloc(sizeof *broker);
  *broker =
      (struct holt_broker){.overlay = overlay, .env = overlay->env, .events = events, .cluster = cluster};
  broker->fanout = holt__fanout_new();
  broker->handover = holt__handover_new();
  holt__takeovers_init(broker);
  holt_list_init(&broker->peers);
  holt_list_init(&broker->clients);
  holt_list_init(&broker->topics);
  holt_list_init(&broker->idle);
  holt_list_init(&broker->recent);
  holt_list_init(&broker->parked);
  holt_timer_init(&broker->sweep, broker->env, sweep, broker);
  holt_timer_init(&broker->roll_timer, broker->env, on_roll_timer, broker);
  holt_overlay_attach(overlay, HOLT_LAYER_BROKER, &layer, broker);
  holt_events_set_gateway(events, &gateway, broker);
  return broker;
}

void holt_broker_free(struct holt_broker *broker) {
  holt_overlay_attach(broker->overlay, HOLT_LAYER_BROKER, NULL, NULL);
  holt__handover_free(broker->handover);
  broker->handover = NULL;
  holt__takeovers_close(broker);
  holt__topics_end(broker, false);
  holt__recent_clear(broker, &broker->parked);
  holt_timer_stop(&broker->sweep);
  holt_timer_stop(&broker->roll_timer);
  holt__fanout_free(broker->fanout);
  free(broker);
}
