/* client.h - what only clients do, and what a member does for them. docs/internals/clients.md has the design.
 *
 * A client (holt_cluster_config.is_client) holds no state and is linked to one member at a time. Operations,
 * barriers and holt_cluster_watch of cluster.h work for it as for a member. It reads by questions, which are
 * bytes that the script of its member answers. */
#ifndef HOLT_CLUSTER_CLIENT_H
#define HOLT_CLUSTER_CLIENT_H

#include "cluster/cluster.h"

enum {
  HOLT_QUESTION_MAX = HOLT_CLUSTER_ENTRY_MAX, /* bytes */
  HOLT_QUESTIONS_MAX = 65536,                 /* of one client, without a reply; more end in HOLT_EBUSY */
};

bool holt_cluster_is_client(const struct holt_cluster *cluster);
/* The ids of members are odd, and those of clients even. */
static inline bool holt_cluster_is_client_id(uint64_t id) {
  return id % 2 == 0;
}

/* A member knows each connection of a client by a number, which it never gives again. */
struct holt_client_ops {
  /* At a member, which has applied all that the client has seen. `question` is borrowed. Answer with
   * holt_cluster_reply, unless `tag` is 0. */
  void (*on_question)(void *arg, uint64_t connection, uint64_t tag, struct holt_buf question);
  /* The client does not wait for that reply any more. */
  void (*on_withdrawn)(void *arg, uint64_t connection, uint64_t tag);
  /* The connection has ended. Only for one that has asked something. */
  void (*on_gone)(void *arg, uint64_t connection);
  /* At a client: changes of the watched object of this name cannot be told one by one. */
  void (*on_missed)(void *arg, const char *name);
};
/* `ops` are borrowed. A member refuses operations of clients that make more than `objects_max` objects. */
void holt_cluster_serve_clients(struct holt_cluster *cluster, const struct holt_client_ops *ops, void *arg,
                                uint64_t objects_max);

/* --- At a client ---------------------------------------------------------------------------------------- */

/* Ask the member; `question` is copied, and `answer` of the request is the reply. After a move the next
 * member is asked. Errors: HOLT_ETIMEOUT; HOLT_ENOLEADER: no member served the client at the deadline.
 * `slack_ms` is that of a timer (env/env.h). */
void holt_cluster_ask(struct holt_cluster *cluster, struct holt_cluster_request *request,
                      struct holt_buf question, uint64_t timeout_ms, uint64_t slack_ms);
/* A question without a reply, for the present member alone: without one it is dropped. */
void holt_cluster_notify(struct holt_cluster *cluster, struct holt_buf question);
/* Wait until the client has a session, so that the members know its name by holt_cluster_self. */
void holt_cluster_await_session(struct holt_cluster *cluster, struct holt_cluster_request *request,
                                uint64_t timeout_ms);
/* Kind and options of an object, if the member's last refusal was about it; else NULL. At a member, the
 * object itself. Borrowed until the loop turns. */
const struct holt_object *holt_cluster_describe(struct holt_cluster *cluster, const char *name);

/* --- At a member ---------------------------------------------------------------------------------------- */

/* `reply` is copied. Without effect when the question was withdrawn, or the connection has ended. */
void holt_cluster_reply(struct holt_cluster *cluster, uint64_t connection, uint64_t tag,
                        struct holt_buf reply);
/* Whether the client is behind with taking what it was sent: wait before you answer it more. */
bool holt_cluster_is_choked(struct holt_cluster *cluster, uint64_t connection);
/* The link of a client, borrowed until the loop turns; NULL when the connection has ended. */
struct holt_link *holt_cluster_client_link(struct holt_cluster *cluster, uint64_t connection);

#endif /* HOLT_CLUSTER_CLIENT_H */
