/* ingress.h - admission of incoming connections: bounds on open connections, unfinished handshakes and
 * handshakes a second, in all and from one address. Pure: time comes in.
 *
 * An address is the host of a stream's `peer`, without its port; of IPv6 the first 64 bits, since one machine
 * has all the others. It has a bucket of tokens that fills at its rate and holds one second's worth; each
 * connection that comes in takes one. Addresses without a connection are forgotten when there
 * are more than HOLT_INGRESS_HOSTS, the one that was seen last longest ago first. */
#ifndef HOLT_LINK_CORE_INGRESS_H
#define HOLT_LINK_CORE_INGRESS_H

#include "base/list.h"
#include "base/map.h"
#include "net/link/link.h"

#define HOLT_INGRESS_HOSTS 1024

struct holt_ingress_config {
  uint32_t connections_max, connections_host_max;
  uint32_t handshakes_max, handshakes_host_max;
  uint32_t rate, host_rate; /* a second */
};

struct holt_bucket {
  uint64_t tokens; /* thousandths */
  uint64_t filled_ms;
};

struct holt_ingress_host {
  struct holt_list idle; /* in the list `idle` while `connections` is 0 */
  uint64_t key;
  uint32_t connections, handshakes; /* open ones; those of them with an unfinished handshake */
  struct holt_bucket bucket;
};

struct holt_ingress {
  struct holt_ingress_config config;
  uint32_t connections, handshakes;
  struct holt_bucket bucket;
  struct holt_map hosts;
  struct holt_list idle;
};

/* What one connection counts for. Zero-initialised: nothing. */
struct holt_ingress_ticket {
  struct holt_ingress_host *host; /* NULL: too many addresses, this one is counted in all only */
  bool is_in, is_handshaking;
};

void holt__ingress_init(struct holt_ingress *ingress, const struct holt_ingress_config *config,
                        uint64_t now_ms);
void holt__ingress_free(struct holt_ingress *ingress);
/* A connection came from `place`. Returns HOLT_LIMIT_COUNT and fills `ticket` when it may stay, else the
 * limit that speaks against it. */
enum holt_link_limit holt__ingress_enter(struct holt_ingress *ingress, const char *place, uint64_t now_ms,
                                         struct holt_ingress_ticket *ticket);
/* Its handshake is finished. */
void holt__ingress_established(struct holt_ingress *ingress, struct holt_ingress_ticket *ticket);
/* It is closed. Harmless for one that never came in, and twice. */
void holt__ingress_leave(struct holt_ingress *ingress, struct holt_ingress_ticket *ticket);
/* The address that connections from `place` count for. */
uint64_t holt__ingress_key(const char *place);

#endif /* HOLT_LINK_CORE_INGRESS_H */
