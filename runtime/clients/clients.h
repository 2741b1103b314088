/* clients.h - a client, and the server by which a member serves clients. See docs/internals/clients.md.
 *
 * A client holds no state and is linked to one member at a time. Its cluster object takes operations,
 * barriers and holt_cluster_watch as a member's does. It reads by questions, which are bytes that the script
 * of its member answers. Call from the loop's thread only. */
#ifndef HOLT_CLIENTS_CLIENTS_H
#define HOLT_CLIENTS_CLIENTS_H

#include "cluster/cluster.h"

enum {
  HOLT_QUESTION_MAX = HOLT_CLUSTER_ENTRY_MAX, /* bytes */
  HOLT_QUESTIONS_MAX = 65536,                 /* of one client, without a reply; more end in HOLT_EBUSY */
};

/* What a client and a server both have. The node passes on what the links between the two tell. */
struct holt_clients_end {
  struct holt_cluster *cluster; /* owned; holt_cluster_close closes the end, too */
  void (*link_up)(struct holt_clients_end *end, struct holt_link *link);
  void (*link_down)(struct holt_clients_end *end, struct holt_link *link); /* harmless if it was not up */
  void (*message)(struct holt_clients_end *end, struct holt_link *link,
                  const struct holt_link_message *message);
  void (*free)(struct holt_clients_end *end); /* after the links were closed */
};

/* --- A client ------------------------------------------------------------------------------------------ */

struct holt_client;

struct holt_client_ops {
  struct holt_cluster_ops cluster;
  bool (*needs_member)(void *arg); /* other work is under way through a member that closes */
  bool (*is_at_rest)(void *arg);   /* a move from a member that goes on would cut off no other work */
};
/* Arguments and errors as for holt_cluster_new. The client becomes the dialer of `links`. */
int holt_client_new(struct holt_env *env, struct holt_links *links, const struct holt_cluster_config *config,
                    const struct holt_client_ops *ops, void *arg, struct holt_client **out,
                    struct holt_err *err);
struct holt_clients_end *holt_client_end(struct holt_client *client);
/* `on_missed`: changes of the watched object of this name cannot be told one by one. */
void holt_client_attach(struct holt_client *client, void (*on_missed)(void *arg, const char *name),
                        void *arg);

/* Ask the member; `question` is copied, and `answer` of the request is the reply. After a move the next
 * member is asked. Errors: HOLT_ETIMEOUT; HOLT_ENOLEADER: no member served the client at the deadline.
 * `slack_ms` is that of a timer (env/env.h). End it early with holt_cluster_cancel. */
void holt_client_ask(struct holt_client *client, struct holt_cluster_request *request,
                     struct holt_buf question, uint64_t timeout_ms, uint64_t slack_ms);
/* A question without a reply, for the present member alone: without one it is dropped. */
void holt_client_notify(struct holt_client *client, struct holt_buf question);
/* Wait until the client has a session, so that the members know its name by holt_cluster_self. */
void holt_client_await_session(struct holt_client *client, struct holt_cluster_request *request,
                               uint64_t timeout_ms);
/* Take or drop a pin. A client with pins stays at its member when that asks it to move. */
void holt_client_pin(struct holt_client *client, bool is_pinned);

/* --- The server of a member ---------------------------------------------------------------------------- */

struct holt_server;

/* Make a member's cluster, as holt_cluster_new does, together with its server. */
int holt_server_new(struct holt_env *env, struct holt_links *links, const struct holt_cluster_config *config,
                    const struct holt_cluster_ops *ops, void *arg, struct holt_server **out,
                    struct holt_err *err);
struct holt_clients_end *holt_server_end(struct holt_server *server);

/* The server knows each connection of a client by a number, which it never gives again. */
struct holt_server_ops {
  /* The member has applied all that the client has seen. `question` is borrowed. Answer with
   * holt_server_reply, unless `tag` is 0. */
  void (*on_question)(void *arg, uint64_t connection, uint64_t tag, struct holt_buf question);
  /* The client does not wait for that reply any more. */
  void (*on_withdrawn)(void *arg, uint64_t connection, uint64_t tag);
  /* The connection has ended. Only for one that has asked something. */
  void (*on_gone)(void *arg, uint64_t connection);
};
/* `ops` are borrowed. The server refuses operations that make more than `objects_max` objects. */
void holt_server_attach(struct holt_server *server, const struct holt_server_ops *ops, void *arg,
                        uint64_t objects_max);
/* `reply` is copied. Without effect when the question was withdrawn, or the connection has ended. */
void holt_server_reply(struct holt_server *server, uint64_t connection, uint64_t tag, struct holt_buf reply);
/* Whether the client is behind with taking what it was sent: wait before you answer it more. */
bool holt_server_is_choked(struct holt_server *server, uint64_t connection);
/* The link of a client, borrowed until the loop turns; NULL when the connection has ended. */
struct holt_link *holt_server_link(struct holt_server *server, uint64_t connection);

#endif /* HOLT_CLIENTS_CLIENTS_H */
