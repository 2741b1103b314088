/* status.c - the figures that come from several modules of link/. */
#include "net/link/dial/dial.h"

void holt_link_status(const struct holt_link *link, struct holt_link_status *out) {
  holt__link_status(link, out);
  out->attempts = holt__dial_attempts(link);
}

uint64_t holt_links_memory(const struct holt_links *links) {
  return holt__budget_memory(links) + holt__conns_memory(links);
}

bool holt_links_limit(const struct holt_links *links, enum holt_link_limit limit, struct holt_limit *out) {
  *out = holt__limit_get(links, limit);
  switch (limit) {
  case HOLT_LIMIT_CONNECTIONS:
    out->used = holt__conns_incoming(links);
    return true;
  case HOLT_LIMIT_HANDSHAKES:
    out->used = holt__conns_handshaking(links);
    return true;
  case HOLT_LIMIT_PEERS:
    out->used = holt__links_live(links);
    return true;
  case HOLT_LIMIT_CLIENTS:
    out->used = holt__clients_count(links);
    return true;
  case HOLT_LIMIT_MEMORY:
    out->used = holt_links_memory(links);
    return true;
  default:
    return false;
  }
}
