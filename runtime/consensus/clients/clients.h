/* clients.h - a client of a cluster; server/ is the other end. See docs/internals/clients.md.
 *
 * A client holds no state and is linked to one member at a time. Its cluster object takes operations,
 * barriers and holt_cluster_watch as a member's does. It reads by questions, which are bytes that the script
 * of its member answers. Call from the loop's thread only. */
#ifndef HOLT_CLIENTS_CLIENTS_H
#define HOLT_CLIENTS_CLIENTS_H

#include "bus/calls/calls.h"
#include "bus/events/events.h"
#include "consensus/cluster/cluster.h"

enum {
  HOLT_QUESTION_MAX = HOLT_CLUSTER_ENTRY_MAX, /* bytes */
  HOLT_QUESTIONS_MAX = 65536,                 /* of one client, without a reply; more end in HOLT_EBUSY */
};

/* What a client and a server both have. The node passes on what the links between the two tell. */
struct holt_clients_end {
  struct holt_client *client; /* one of these two is NULL */
  struct holt_server *server;
  struct holt_cluster *cluster; /* owned; holt_cluster_close closes the end, too */
  void (*link_up)(struct holt_clients_end *end, struct holt_link *link);
  void (*link_down)(struct holt_clients_end *end, struct holt_link *link); /* harmless if it was not up */
  void (*message)(struct holt_clients_end *end, struct holt_link *link,
                  const struct holt_link_message *message);
  void (*free)(struct holt_clients_end *end); /* after the links were closed */
};

/* --- A client ------------------------------------------------------------------------------------------ */

struct holt_client_ops {
  struct holt_cluster_ops cluster;
  bool (*needs_member)(void *arg); /* other work is under way through a member that closes */
  bool (*is_at_rest)(void *arg);   /* a move from a member that goes on would cut off no other work */
  bool (*awaits_work)(void *arg);  /* it has calls under way, serves requests, or listens to events */
  bool (*is_confirmer)(void *arg, const char *member); /* A journal's `confirmed_by` names that member. */
};
/* Arguments and errors as for holt_cluster_new. The client becomes the dialer of `links`. */
int holt_client_new(struct holt_env *env, struct holt_links *links, const struct holt_cluster_config *config,
                    const struct holt_client_ops *ops, void *arg, struct holt_clients_end **out,
                    struct holt_err *err);
/* `on_missed`: changes of the watched object of this name cannot be told one by one. */
void holt_client_attach(struct holt_client *client, void (*on_missed)(void *arg, const char *name),
                        void *arg);

struct holt_ask_options {
  uint64_t timeout_ms;
  uint64_t slack_ms;    /* That of a timer (env/env.h). */
  bool is_passive;      /* The question does not keep the client from being idle. */
  bool is_linearizable; /* The member first applies all that was acknowledged anywhere before the call. */
};
/* Ask the member; `question` is copied, and `answer` of the request is the reply. After a move the next
 * member is asked. End it early with holt_cluster_cancel.
 * Errors: HOLT_ETIMEOUT; HOLT_ENOLEADER: at the deadline no member served the client, or the member lacked
 * the leader that a linearizable question needs. */
void holt_client_ask(struct holt_client *client, struct holt_cluster_request *request,
                     struct holt_buf question, struct holt_ask_options options);
/* A question without a reply, for the present member alone: without one it is dropped. */
void holt_client_notify(struct holt_client *client, struct holt_buf question);
/* An item whose value is the entries (runs/open_run.h) that came with the lease of this fence, or NULL. The
 * caller drops it. */
struct holt_item *holt_client_take_run(struct holt_client *client, uint64_t fence);
/* Wait until the client has a session, so that the members know its name by holt_cluster_self. */
void holt_client_await_session(struct holt_client *client, struct holt_cluster_request *request,
                               uint64_t timeout_ms);
/* The link (borrowed) of the member that serves the client; NULL without one, or if it has said that it
 * closes. */
struct holt_link *holt_client_member(const struct holt_client *client);
/* The name of the cluster as a member has told it, or "". Returned: valid until the next message. */
const char *holt_client_cluster_name(const struct holt_client *client);
/* It rises when the cluster has gone back or was replaced: earlier revisions and fences mean nothing. */
uint32_t holt_client_era(const struct holt_client *client);
uint64_t holt_client_cluster_id(const struct holt_client *client); /* 0: none yet */
/* Take or drop a pin. A client with pins stays at its member when that asks it to move. */
void holt_client_pin(struct holt_client *client, bool is_pinned);
/* A lease begins or ends. A client with leases is not idle. */
void holt_client_count_lease(struct holt_client *client, bool is_held);

/* --- The events and calls of a client ---------------------------------------------------------------- */

#define HOLT_RECENT_MS     30000 /* how long members and clients keep their latest events */
#define HOLT_POSITIONS_MAX 1024  /* origins in a RESUME */

/* The body of a WANT: a subscription of a client, or a topic of a member. */
enum { HOLT_WANT_GROUP = 1, HOLT_WANT_LEAVING = 2 };
/* The flags that a client and a member send in RESET. Only 0.9.0 reads them: it does without each feature
 * whose flag is missing. docs/internals/protocol.md names them. */
enum { HOLT_RESET_OF_CLIENT = 1 | 4, HOLT_RESET_OF_MEMBER = 1 | 2 | 8 };
struct holt_want_order {
  uint64_t number, age_ms, group;
  uint8_t flags;
  struct holt_buf pattern;
};
void holt_want_send(struct holt_edge *edge, const struct holt_want_order *order);

/* The gateway of `events` and `calls` (borrowed). Make it before the first link; free it after
 * holt_overlay_clear. */
struct holt_uplink *holt_uplink_new(struct holt_overlay *overlay, struct holt_events *events,
                                    struct holt_calls *calls);
/* Whether a move to another member may cut off calls or requests: some are under way, or the member has not
 * said that it closes. */
bool holt_uplink_needs_member(struct holt_uplink *uplink);
/* See awaits_work of holt_client_ops. */
bool holt_uplink_awaits_work(struct holt_uplink *uplink);
/* The link is about to close: the subscriptions end. */
void holt_uplink_part(struct holt_uplink *uplink);
void holt_uplink_free(struct holt_uplink *uplink);

#endif /* HOLT_CLIENTS_CLIENTS_H */
