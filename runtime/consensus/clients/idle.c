/* idle.c - a client with nothing at stake saves traffic.
 *
 * - It is idle after HOLT__IDLE_AFTER_MS without traffic, unless it holds a lease or waits for something
 *   other than changes. It then pings rarely, and asks its member to send no INDEX.
 * - With `slow_heartbeat` it is idle also while it listens, serves, or waits for its member's answer.
 * - Its own journal entries do not end the idle state. The short limit for silence holds until the member has
 *   acknowledged them.
 * - The longer no member serves an idle client, the more rarely it dials.
 * - It has work again: it pings or dials at once, and the short limit for silence counts from then. */
#include "consensus/clients/client_impl.h"
#include "net/link/failover.h"

enum { OUTAGE_SHARE = 32 }; /* A pause between dials takes at most this part of the outage so far. */

void holt_client_count_lease(struct holt_client *c, bool is_held) {
  HOLT_ASSERT(is_held || c->stakes > 0);
  c->stakes = is_held ? c->stakes + 1 : c->stakes - 1;
}

static bool has_stake(const struct holt_client *c) {
  if (c->stakes > 0 || c->life != HOLT__RUNNING) return true;
  if (!holt_list_is_empty(&c->opening) || holt_cluster_has_requests(c->end.cluster)) return true;
  /* A short client_timeout would pass before an idle client has left a silent member. */
  if (c->loyalty_ms != 0 && c->loyalty_ms <= HOLT_IDLE_SILENCE_MS) return true;
  return c->has_slow_heartbeat ? !c->ops->is_at_rest(c->arg) : c->ops->awaits_work(c->arg);
}

static uint64_t pause_ms(const struct holt_client *c, uint64_t now_ms) {
  uint64_t share_ms = (now_ms - c->served_ms) / OUTAGE_SHARE;
  uint64_t most_ms = holt_links_config(c->dialer.links)->backoff_max_ms;
  return share_ms < most_ms ? share_ms : most_ms;
}

static enum holt_heartbeat heartbeat_of(const struct holt_client *c, uint64_t now_ms) {
  if (!c->is_idle) return HOLT_HEARTBEAT_FAST;
  if (now_ms >= c->journal_ms + HOLT__IDLE_AFTER_MS) return HOLT_HEARTBEAT_SLOW;
  return holt_link_has_entries(c->channel.link) ? HOLT_HEARTBEAT_ON_SILENCE : HOLT_HEARTBEAT_SLOW;
}

void holt__client_idle_tick(struct holt_client *c) {
  uint64_t now_ms = holt_env_now_ms(c->env);
  if (holt__is_served(c)) {
    uint64_t traffic = holt_link_traffic(c->channel.link);
    if (traffic != c->traffic) c->was_active = true;
    c->traffic = traffic;
    traffic = holt_link_journal_traffic(c->channel.link);
    if (traffic != c->journal_traffic) c->journal_ms = now_ms;
    c->journal_traffic = traffic;
    c->served_ms = now_ms;
  }
  if (c->was_active || has_stake(c)) c->active_ms = now_ms;
  c->was_active = false;

  bool is_idle = now_ms >= c->active_ms + HOLT__IDLE_AFTER_MS;
  if (is_idle != c->is_idle && c->state == HOLT__SERVED)
    holt_write_u8(holt__to_member(c, HOLT__C_IDLE), is_idle);
  c->is_idle = is_idle;
  if (holt__is_served(c) || c->is_refused) holt_link_set_heartbeat(c->channel.link, heartbeat_of(c, now_ms));
  if (!is_idle && c->dialer.idle_pause_ms > c->dialer.silence_ms) holt_links_dial_now(c->dialer.links);
  c->dialer.idle_pause_ms = is_idle ? pause_ms(c, now_ms) : 0;
}
