/* shutdown.c - a node closes with events left to send. It waits for the nodes that may reconnect soon, and
 * then reports the events that are still unacknowledged. */
#include <stdio.h>

#include "net/link/dial/dial.h"

#define HURRY_MS 200 /* a closing node dials at least this often */

static bool is_awaited(const struct holt_link *link, uint64_t timeout_ms) {
  if (!holt__link_is_away(link) || !holt_link_is_for_us(link)) return false;
  uint64_t absent_ms = holt_env_now_ms(holt__links_of(link)->env) - holt__link_absent_since_ms(link);
  return absent_ms < timeout_ms && holt__link_events(link, 1) > 0;
}

bool holt_links_await(struct holt_links *links, uint64_t patience_ms) {
  for (struct holt_link *link = NULL; (link = holt__links_walk(links, link)) != NULL;)
    if (is_awaited(link, patience_ms)) return true;
  return false;
}

void holt_links_hurry(struct holt_links *links) {
  if (links->hurried_ms == 0) links->hurried_ms = holt_env_now_ms(links->env) | 1;
  for (struct holt_conn *conn = NULL; (conn = holt__conns_next(links, conn)) != NULL;) {
    if (!holt__conn_is_up(conn)) continue;
    if (!holt__conn_greeting(conn)->is_client || holt__clients_owed(holt__handshake_link_of(conn)) > 0)
      holt__conn_ping(conn);
  }
  for (struct holt_peer *peer = holt_links_first_peer(links); peer != NULL;
       peer = holt_links_next_peer(links, peer))
    if (holt_peer_address(peer)[0] != '\0' && is_awaited(holt__peer_link(peer), UINT64_MAX))
      holt__dial_shorten_wait(peer, HURRY_MS);
}

uint64_t holt_links_give_up(struct holt_links *links, char whom[HOLT_WHOM_MAX]) {
  uint64_t total = 0;
  unsigned others = 0;
  const char *first = NULL;
  for (struct holt_link *link = NULL; (link = holt__links_walk(links, link)) != NULL;) {
    if (holt__link_is_ending(link) || !holt_link_is_for_us(link)) continue;
    uint64_t count = holt__link_events(link, UINT64_MAX);
    if (count == 0) continue;
    if (first == NULL)
      first = holt_link_label(link);
    else
      others++;
    total += count;
    holt__link_give_up(link, count);
  }
  if (others > 0)
    snprintf(whom, HOLT_WHOM_MAX, "'%.120s' and %u more", first, others);
  else if (first != NULL)
    snprintf(whom, HOLT_WHOM_MAX, "'%.120s'", first);
  return total;
}
