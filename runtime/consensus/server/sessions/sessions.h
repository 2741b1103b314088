/* sessions.h - the part of a member that serves the shared objects to its clients.
 *
 * It owns the member's cluster, the connection of each client, and the writes, questions and feeds in flight
 * on it. It may use that cluster, the channel of clients/, the links, and server/relay.h. It never calls
 * broker/. Each file uses only those below it:
 *
 *   server.c      who is served; the proxy of its cluster
 *   welcome.c     when a client is served
 *   balance.c     which clients are asked to move
 *   expiry.c      the end of sessions
 *   duplicates.c  two clients of one name
 *   proposals.c   sessions, operations and barriers
 *   asks.c        questions, and the barriers before them
 *   lookups.c     reads of entries by their keys
 *   feeds.c       changes of objects
 *   connection.c  the states of one connection, and what waits to be sent */
#ifndef HOLT_SERVER_SESSIONS_SESSIONS_H
#define HOLT_SERVER_SESSIONS_SESSIONS_H

#include "consensus/clients/clients.h"

struct holt_member_ops {
  const struct holt_cluster_ops *cluster;
  /* See holt_journals_check_writable and holt_journals_referral_cause. */
  bool (*check_writable)(void *arg);
  const char *(*referral_cause)(void *arg, const char *client, const char *member);
};
/* Make a member's cluster, as holt_cluster_new does, together with its server. */
int holt_server_new(struct holt_env *env, struct holt_links *links, const struct holt_cluster_config *config,
                    const struct holt_member_ops *ops, void *arg, struct holt_clients_end **out,
                    struct holt_err *err);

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
/* The same for a lookup (clients/lookup.h), whose reply the server makes. `question` is borrowed. */
void holt_server_look_up(struct holt_server *server, uint64_t connection, uint64_t tag,
                         struct holt_buf question);
/* Whether the client is behind with taking what it was sent: wait before you answer it more. */
bool holt_server_is_choked(struct holt_server *server, uint64_t connection);
/* The link of a client, borrowed until the loop turns; NULL when the connection has ended. */
struct holt_link *holt_server_link(struct holt_server *server, uint64_t connection);
/* Whether the member has welcomed the client at this link. */
bool holt_server_serves(struct holt_server *server, const struct holt_link *link);
/* 0 if the certificate of the client at this link lets it use the cluster; else HOLT_EDENIED, and both log.
 */
int holt_server_check_use(const struct holt_server *server, struct holt_link *link, struct holt_err *err);

#endif /* HOLT_SERVER_SESSIONS_SESSIONS_H */
