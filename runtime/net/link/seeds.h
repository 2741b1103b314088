/* seeds.h - the addresses that a node dials, and what it has found at each.
 *
 * A *seed* is an address of holt_links_connect or holt_links_meet, or one of the addresses of a host name in
 * holt_links_connect. A client has no seeds: its dialer needs only one member. */
#ifndef HOLT_LINK_SEEDS_H
#define HOLT_LINK_SEEDS_H

#include "net/link/link.h"

enum holt_seed_state {
  HOLT_SEED_PENDING,  /* The first dial, or a handshake, is under way. */
  HOLT_SEED_LINKED,   /* The link to its node is up. */
  HOLT_SEED_OWN,      /* It leads to this node. */
  HOLT_SEED_ABSENT,   /* The last attempt has found no node of this channel. */
  HOLT_SEED_SILENT,   /* A process takes connections there, and does not answer. */
  HOLT_SEED_REFUSING, /* A node is there, and one of the two refuses the link. */
};

struct holt_seed {
  const char *address;
  enum holt_seed_state state;
  int code;        /* The error of the last attempt, or 0. */
  bool is_hearsay; /* It comes from holt_links_meet. */
};

/* `seed` is borrowed until return. The callback must not change the links. */
typedef void (*holt_seed_cb)(void *arg, const struct holt_seed *seed);
void holt_links_each_seed(struct holt_links *links, holt_seed_cb cb, void *arg);

/* Whether the peer has no link, and its last attempt has led to this node. */
bool holt_peer_is_own(const struct holt_peer *peer);
/* Whether its node has returned over another IP address than the one at which this peer last reached it. */
bool holt_peer_is_linked_elsewhere(const struct holt_peer *peer);
/* Whether some addresses of the peer's name are still untried. Only true in the peer's first second. */
bool holt_peer_is_probing(const struct holt_peer *peer);
/* The node that holt_links_meet expects at the peer's address; "" if the peer comes from holt_links_connect,
 * or does not dial. Borrowed until the loop turns. */
const char *holt_peer_expected_name(const struct holt_peer *peer);
/* End a peer that has an expected name and no connection, if holt_links_meet has not named its address for
 * `age_ms`. */
void holt_peer_expire(struct holt_peer *peer, uint64_t age_ms);
/* The first such name among the peers of the link, or "". */
const char *holt_link_expected_name(const struct holt_link *link);
/* Whether an address of holt_links_connect leads to the link's node. */
bool holt_link_is_given(const struct holt_link *link);
/* Whether this node has dialled the link's connection in search of a node of another name. */
bool holt_link_is_misdialled(const struct holt_link *link);
/* Whether the link is up, and its node was started as a member of some cluster. */
bool holt_link_is_to_member(const struct holt_link *link);

#endif /* HOLT_LINK_SEEDS_H */
