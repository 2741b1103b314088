/* core.h - what all modules of link/ know: the env, the settings, and the owner's callbacks.
 *
 * All other state is private to one module. A module calls only those in rows below its own:
 *
 *   links.c        makes and closes them all, and listens; beside it shutdown.c, eviction.c and others
 *   dial/          addresses that are dialled: attempts, their time-outs, backoff, host names, failover
 *   handshake/     turns a new connection into that of a link: hello, authentication, arbitration
 *   remote/        one remote node (holt_link) and its handles (holt_peer): flow control, expiry, permissions
 *   connection/    one stream: frames in and out, keepalive, pieces, throttling
 *   resend/        the resend buffer of one link: numbers, windows, acknowledgements; it knows no connection
 *   core/          the counters of limits; the limits for incoming connections; the revisions of clusters
 *
 * An object reports to the one that holds it through a table of callbacks: a resend buffer to its link, a
 * connection to its handshake and its link, a handshake and a peer to their dial.
 *
 * Time-outs are in connection/keepalive.c, dial/timeouts.c and remote/flow.c. A stream of any transport
 * enters by holt__handshake_dial or holt__handshake_accept. */
#ifndef HOLT_LINK_CORE_CORE_H
#define HOLT_LINK_CORE_CORE_H

#include "base/list.h"
#include "net/link/link.h"

struct holt_links {
  struct holt_env *env;
  struct holt_transport *transport;
  struct holt_links_config config;
  struct holt_secret secret; /* config.secret points here. */
  const struct holt_links_ops *ops;
  void *arg;

  struct holt_post room;     /* Calls on_room. */
  struct holt_post eviction; /* Brings the memory below max_link_memory. */
  struct holt_upkeep upkeep;
  uint64_t hurried_ms; /* When holt_links_hurry was first called, or 0. */
  bool has_met;        /* This node has listened or dialled. */
  bool is_listening, is_closed;
  uint64_t revision_changes; /* Only revisions.c raises it. A connection compares it before each message. */

  /* Each of these is defined, made and freed by its module. */
  struct holt__limits *limits;
  struct holt__revisions *revisions;
  struct holt__budget *budget;
  struct holt__conns *conns;
  struct holt__peers *peers;
  struct holt__remotes *remotes;
  struct holt__handshakes *handshakes;
  struct holt__dials *dials;
  struct holt__listener *listeners;
};

/* Messages may take one half of max_link_memory, and the buffers of connections the other: see eviction.c. */
static inline uint64_t holt__links_half_memory(const struct holt_links *links) {
  return links->config.max_link_memory / 2;
}

/* --- limits.c ------------------------------------------------------------------------------------------ */

void holt__limits_init(struct holt_links *links);
void holt__limits_stop(struct holt_links *links);
void holt__limits_free(struct holt_links *links);
/* The value of the limit and how often it was reached; `used` is 0. */
struct holt_limit holt__limit_get(const struct holt_links *links, enum holt_link_limit limit);
/* What the limit forbids, with its value and its option. */
void holt__limit_describe(const struct holt_links_config *config, enum holt_link_limit limit, char text[128]);
/* The limit was reached `count` times more, the last time by `where`: count and report that. */
void holt__links_limited(struct holt_links *links, enum holt_link_limit limit, uint64_t count,
                         const char *where);
/* The limit was reached once more, and the caller reports that. */
void holt__limit_count(struct holt_links *links, enum holt_link_limit limit);
/* An event was dropped, since the peer with this label is away and its buffer is full. */
void holt__links_overflowed(struct holt_links *links, const char *label);
/* A connection that came in was refused, or has refused this node. */
void holt__links_refused(struct holt_links *links, const char *where, const struct holt_err *err);

/* --- revisions.c --------------------------------------------------------------------------------------- */

void holt__revisions_init(struct holt_links *links);
void holt__revisions_free(struct holt_links *links);
/* Take in the body of a REVISIONS frame. 0, or HOLT_EPROTOCOL with a sentence. */
int holt__revisions_hear(struct holt_links *links, struct holt_buf body, struct holt_err *err);
/* What has changed since `revision_changes` had this value. The count may be 0. */
void holt__revisions_since(const struct holt_links *links, uint64_t changes, struct holt_wire_revisions *out);

#endif /* HOLT_LINK_CORE_CORE_H */
