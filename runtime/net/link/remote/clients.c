/* clients.c - the links of a member's clients.
 *
 * - They have lists of their own, and count for max_clients alone. A client beyond that is refused, and dials
 *   the next member.
 * - A client says goodbye, as it does when it closes or moves: its link is forgotten at once.
 * - Its connection ends otherwise: the link is kept for HOLT_CLIENT_AWAY_MS, so that requests under way
 *   survive a cut. Such a link makes no sender wait, and its end is not reported as a loss: the bus gives a
 *   client that returns what it has missed, at any member.
 * - The member closes: it takes no new client, and waits only for clients that answer. */
#include "net/link/remote/remote_impl.h"

uint32_t holt__clients_count(const struct holt_links *links) {
  return links->remotes->client_count;
}

int holt__clients_check(struct holt_links *links, const char *name, struct holt_err *err) {
  const struct holt_link *known = holt__links_find(links, name);
  const struct holt_links_config *config = &links->config;
  if (known != NULL && holt__link_is_dialled(known))
    return holt_err_set(err, HOLT_ENAMEINUSE,
                        "member '%s' dials a node named '%s'; give the client a name of its own",
                        config->name, known->name);
  if (known == NULL && links->hurried_ms != 0)
    return holt_err_set(err, HOLT_ECLOSED, "member '%s' is closing", config->name);
  bool has_place = known != NULL && known->is_client && known->conn != NULL;
  if (has_place || links->remotes->client_count < config->max_clients) return 0;
  holt__links_limited(links, HOLT_LIMIT_CLIENTS, 1, name);
  return holt_err_set(
      err, HOLT_ELIMIT,
      "member '%s' has reached its limit of %u clients; raise its max_clients, or add a member", config->name,
      config->max_clients);
}

void holt__link_tell_namesake(struct holt_link *link, const char *where) {
  struct holt_peer_notice notice = {.event = HOLT_PEER_NAMESAKE};
  holt_err_set(&notice.err, HOLT_ENAMEINUSE, "%s", where);
  if (link->is_client) holt__link_tell(link, &notice);
}

uint64_t holt__clients_owed(const struct holt_link *link) {
  const struct holt_links *links = link->links;
  if (!holt_link_is_up(link)) return 0;
  uint64_t heard_ms = holt__conn_activity(link->conn).heard_ms;
  uint64_t since_ms = heard_ms > links->hurried_ms ? heard_ms : links->hurried_ms;
  if (links->hurried_ms != 0 && holt_env_now_ms(links->env) >= since_ms + HOLT_STALLED_MS) return 0;
  return holt__resend_count(link->resend);
}
