/* door.h - who may come in: bounds on open connections, unfinished handshakes and handshakes a second, in all
 * and from one address. Pure: time comes in.
 *
 * An address is the host of a stream's `peer`, without its port; of IPv6 the first 64 bits, since one machine
 * has all the others. It has a bucket of tokens that fills at its rate and holds one second's worth; each
 * connection that comes in takes one. Addresses without a connection are forgotten when there
 * are more than HOLT_DOOR_HOSTS, the one that was seen last longest ago first. */
#ifndef HOLT_LINK_DOOR_H
#define HOLT_LINK_DOOR_H

#include "base/list.h"
#include "base/map.h"
#include "link/link.h"

#define HOLT_DOOR_HOSTS 1024

struct holt_door_config {
  uint32_t connections_max, connections_host_max;
  uint32_t handshakes_max, handshakes_host_max;
  uint32_t rate, host_rate; /* a second */
};

struct holt_bucket {
  uint64_t tokens; /* thousandths */
  uint64_t filled_ms;
};

struct holt_door_host {
  struct holt_list idle; /* in the door's list while `connections` is 0 */
  uint64_t key;
  uint32_t connections, shaking; /* open ones; those of them with an unfinished handshake */
  struct holt_bucket bucket;
};

struct holt_door {
  struct holt_door_config config;
  uint32_t connections, shaking;
  struct holt_bucket bucket;
  struct holt_map hosts;
  struct holt_list idle;
};

/* What one connection counts for. Zero-initialised: nothing. */
struct holt_door_pass {
  struct holt_door_host *host; /* NULL: too many addresses, this one is counted in all only */
  bool is_in, is_shaking;
};

void holt__door_init(struct holt_door *door, const struct holt_door_config *config, uint64_t now_ms);
void holt__door_free(struct holt_door *door);
/* A connection came from `place`. Returns HOLT_LIMIT_COUNT and fills `pass` when it may stay, else the limit
 * that speaks against it. */
enum holt_link_limit holt__door_enter(struct holt_door *door, const char *place, uint64_t now_ms,
                                      struct holt_door_pass *pass);
/* Its handshake is finished. */
void holt__door_greeted(struct holt_door *door, struct holt_door_pass *pass);
/* It is closed. Harmless for one that never came in, and twice. */
void holt__door_leave(struct holt_door *door, struct holt_door_pass *pass);
/* The address that connections from `place` count for. */
uint64_t holt__door_key(const char *place);

#endif /* HOLT_LINK_DOOR_H */
