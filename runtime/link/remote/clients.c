/* clients.c - the links of a member's clients.
 *
 * - They have lists of their own, and count for max_clients alone. A client beyond that is refused, and dials
 *   the next member.
 * - A client says goodbye, as it does when it closes or moves: its link is forgotten at once.
 * - Its connection ends otherwise: the link is kept for HOLT_CLIENT_AWAY_MS, so that requests under way
 *   survive a cut. Such a link makes no sender wait, and its end is not reported as a loss: the bus gives a
 *   client that returns what it has missed, at any member.
 * - The member closes: it takes no new client, and waits only for clients that answer. */
#include "link/link_impl.h"

int holt__clients_check(const struct holt_conn *conn, const struct holt_link *known, struct holt_err *err) {
  const struct holt_links_config *config = &conn->links->config;
  if (known != NULL && holt__link_is_dialled(known))
    return holt_err_set(err, HOLT_ENAMEINUSE,
                        "member '%s' dials a node named '%s'; give the client a name of its own",
                        config->name, known->name);
  if (known == NULL && conn->links->hurried_ms != 0)
    return holt_err_set(err, HOLT_ECLOSED, "member '%s' is closing", config->name);
  bool has_place = known != NULL && known->is_client && known->conn != NULL;
  if (has_place || conn->links->client_count < config->max_clients) return 0;
  holt__links_limited(conn->links, HOLT_LIMIT_CLIENTS, 1, conn->hello.name);
  return holt_err_set(
      err, HOLT_ELIMIT,
      "member '%s' has reached its limit of %u clients; raise its max_clients, or add a member", config->name,
      config->max_clients);
}

uint64_t holt__clients_owed(const struct holt_link *link) {
  const struct holt_links *links = link->links;
  if (!holt_link_is_up(link)) return 0;
  uint64_t since_ms = link->conn->heard_ms > links->hurried_ms ? link->conn->heard_ms : links->hurried_ms;
  if (links->hurried_ms != 0 && holt_env_now_ms(links->env) >= since_ms + HOLT_STALLED_MS) return 0;
  uint64_t count = 0;
  for (int lane = 0; lane < HOLT_LANE_COUNT; lane++) count += holt__lane_out_count(&link->out[lane]);
  return count;
}
