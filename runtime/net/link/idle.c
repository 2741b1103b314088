/* idle.c - how much time a simulation may skip for the links (struct holt_upkeep in env/env.h).
 *
 * The timers of pings, dials and ageing have any slack. What ageing will drop or forget is a deadline. */
#include "net/link/idle.h"

#include "net/link/handshake/handshake.h"

static uint64_t idle_ms(void *arg, uint64_t calm_ms) {
  struct holt_links *links = arg;
  uint64_t now = holt_env_now_ms(links->env);
  if (holt__handshakes_are_probing(links)) return 0;
  for (struct holt_conn *conn = NULL; (conn = holt__conns_next(links, conn)) != NULL;) {
    bool may_be_dead = holt__conn_is_up(conn) && now - holt__conn_activity(conn).heard_ms >= calm_ms;
    if (may_be_dead) return 0;
  }
  return holt__links_expiry_ms(links);
}

static void skipped(void *arg, uint64_t skipped_ms) {
  struct holt_links *links = arg;
  for (struct holt_conn *conn = NULL; (conn = holt__conns_next(links, conn)) != NULL;)
    if (holt__conn_is_up(conn)) holt__conn_skip(conn, skipped_ms);
}

void holt__links_idle_init(struct holt_links *links) {
  links->upkeep = (struct holt_upkeep){
      .idle_ms = idle_ms, .skipped = skipped, .arg = links, .name = "a link that is silent or holds events"};
  holt_upkeep_start(&links->upkeep, links->env);
}
