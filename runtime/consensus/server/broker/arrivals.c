/* arrivals.c - a member announces each client that has moved to it.
 *
 * The former member may still have a dead link to that client, until the link times out. After ARRIVED it
 * stops offering the client's services, so calls and the events of emitters take the new way. The events of
 * groups need more than that: see MOVED in takeover.c.
 *
 * - The link between two members was down during the move: the announcement follows their greeting.
 * - The client has returned to the former member since: the higher number of its connection there wins. */
#include "consensus/server/broker/broker_impl.h"
#include "consensus/server/relay.h"
#include "net/link/failover.h"

static void announce(const struct holt_party *client, const struct holt_party *member) {
  uint8_t body[17] = {HOLT_GOSSIP_ARRIVED};
  if (!member->has_greeted || !client->is_live || client->connection <= 1) return;
  holt_put_u64(body + 1, holt_link_boot(client->link));
  holt_put_u64(body + 9, client->connection);
  holt_edge_gossip(member->edge, holt_buf(body, sizeof body));
}

void holt__arrivals_announce(struct holt_broker *broker, struct holt_party *client) {
  client->arrived_ms = holt_env_now_ms(broker->env);
  HOLT_LIST_EACH(&broker->peers, node, next) announce(client, HOLT_CONTAINER(node, struct holt_party, node));
}

void holt__arrivals_repeat(struct holt_broker *broker, const struct holt_party *member) {
  uint64_t timeout_ms = holt_links_config(broker->overlay->links)->timeout_ms;
  if (!member->has_greeted) return;
  HOLT_LIST_EACH(&broker->clients, node, next) {
    const struct holt_party *client = HOLT_CONTAINER(node, struct holt_party, node);
    if (holt_env_now_ms(broker->env) < client->arrived_ms + timeout_ms) announce(client, member);
  }
}

void holt__arrivals_hear(struct holt_broker *broker, const struct holt_party *from, struct holt_reader in) {
  uint64_t boot = holt_read_u64(&in);
  uint64_t connection = holt_read_u64(&in);
  if (in.failed || !holt_link_joins_members(from->link)) return;
  const struct holt_party *client = holt__party_of(holt_overlay_client(broker->overlay, boot));
  if (client == NULL || client->connection == 0) return;
  if (client->connection < connection) holt_relay_forget(client->edge);
}
