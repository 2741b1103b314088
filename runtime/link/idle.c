/* idle.c - how much time a simulation may skip for the links (struct holt_upkeep in env/env.h).
 *
 * The timers of pings, dials and ageing have any slack. What ageing will drop or forget is a deadline. */
#include "link/link_impl.h"

static uint64_t idle_ms(void *arg, uint64_t calm_ms) {
  struct holt_links *links = arg;
  uint64_t now = holt_env_now_ms(links->env), oldest_ms = UINT64_MAX;
  HOLT_LIST_EACH(&links->conns, node, next) {
    const struct holt_conn *conn = HOLT_CONTAINER(node, struct holt_conn, node);
    bool may_be_dead = conn->state == HOLT_CONN_UP && now - conn->heard_ms >= calm_ms;
    if (may_be_dead || conn->state == HOLT_CONN_JUDGING) return 0;
  }
  HOLT_LIST_EACH(&links->links, node, next) {
    struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    if (!holt_timer_is_active(&link->age_timer)) continue;
    uint64_t since_ms = holt__link_oldest_ms(link);
    if (!holt__link_is_dialled(link) && link->absent_since_ms < since_ms) since_ms = link->absent_since_ms;
    if (since_ms < oldest_ms) oldest_ms = since_ms;
  }
  if (oldest_ms == UINT64_MAX) return UINT64_MAX;
  uint64_t due_ms = oldest_ms + links->config.buffer_timeout_ms;
  return due_ms > now ? due_ms - now : 0;
}

static void skipped(void *arg, uint64_t skipped_ms) {
  struct holt_links *links = arg;
  HOLT_LIST_EACH(&links->conns, node, next) {
    struct holt_conn *conn = HOLT_CONTAINER(node, struct holt_conn, node);
    if (conn->state != HOLT_CONN_UP) continue;
    conn->heard_ms += skipped_ms;
    holt__conn_watch(conn);
  }
}

void holt__links_idle_init(struct holt_links *links) {
  links->upkeep = (struct holt_upkeep){.idle_ms = idle_ms, .skipped = skipped, .arg = links};
  holt_upkeep_start(&links->upkeep, links->env);
}
