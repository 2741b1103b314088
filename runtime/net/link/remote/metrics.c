/* metrics.c - the figures of a link. */
#include "net/link/metrics.h"

#include "net/link/failover.h"
#include "net/link/outage.h"
#include "net/link/remote/remote_impl.h"
#include "net/link/silence.h"

uint64_t holt_link_window(const struct holt_link *link) {
  return holt__resend_window(link->resend);
}

uint64_t holt_link_pending_bytes(const struct holt_link *link) {
  return holt__resend_pending_bytes(link->resend, HOLT_LANE_BUS);
}

uint64_t holt_link_lag_ms(struct holt_link *link) {
  return holt__resend_lag_ms(link->resend, HOLT_LANE_BUS);
}

uint64_t holt_link_heard_ms(const struct holt_link *link) {
  return link->conn != NULL ? holt__conn_activity(link->conn).heard_ms : 0;
}

bool holt_link_is_silent(const struct holt_link *link) {
  return holt_link_is_up(link) && holt__conn_is_silent(link->conn);
}

void holt_link_expect_pings(struct holt_link *link, uint64_t period_ms) {
  if (holt_link_is_up(link)) holt__conn_expect_pings(link->conn, period_ms);
}

uint64_t holt_link_traffic(const struct holt_link *link) {
  return holt__resend_traffic(link->resend, HOLT_LANE_CALL) +
         holt__resend_traffic(link->resend, HOLT_LANE_BUS) + link->entry_messages;
}

void holt_link_count_entries(struct holt_link *link) {
  link->entry_messages++;
}

uint64_t holt_link_journal_traffic(const struct holt_link *link) {
  return holt__resend_traffic(link->resend, HOLT_LANE_JOURNAL);
}

bool holt_link_has_entries(const struct holt_link *link) {
  return holt__resend_cost(link->resend, HOLT_LANE_JOURNAL) > 0;
}

uint64_t holt__link_events(const struct holt_link *link, uint64_t max) {
  return holt__resend_events(link->resend, max);
}

bool holt_link_has_events(const struct holt_link *link) {
  return holt__link_events(link, 1) > 0;
}

void holt__link_status(const struct holt_link *link, struct holt_link_status *out) {
  *out = (struct holt_link_status){.name = link->name,
                                   .id = link->id,
                                   .boot = link->boot,
                                   .is_up = holt_link_is_up(link),
                                   .dropped = link->dropped,
                                   .connects = link->connects};
  holt__resend_status(link->resend, out);
  holt__link_count_extras(link, out);
}

uint64_t holt_links_unacknowledged(const struct holt_links *links) {
  uint64_t count = 0;
  HOLT_LIST_EACH(&links->remotes->links, node, next) {
    const struct holt_link *link = HOLT_CONTAINER(node, struct holt_link, node);
    if (holt_link_is_up(link)) count += holt__resend_count(link->resend);
  }
  HOLT_LIST_EACH(&links->remotes->clients, node, next)
    count += holt__clients_owed(HOLT_CONTAINER(node, struct holt_link, node));
  return count;
}
