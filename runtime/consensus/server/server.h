/* server.h - how a member serves its clients (clients/clients.h). See docs/internals/clients.md.
 *
 * The *server* is for their shared objects, the *broker* for their events, the *relay* for their calls. Call
 * from the loop's thread only. */
#ifndef HOLT_SERVER_SERVER_H
#define HOLT_SERVER_SERVER_H

#include "consensus/clients/clients.h"

/* --- The server -------------------------------------------------------------------------------------- */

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

/* --- The broker -------------------------------------------------------------------------------------- */

/* The gateway of `events` (borrowed). Make it before the first link; free it after holt_overlay_clear.
 * `cluster` is as for holt_relay_new. */
struct holt_broker *holt_broker_new(struct holt_overlay *overlay, struct holt_events *events,
                                    struct holt_cluster *const *cluster);
/* In place of holt_events_hear, for the edge of a client. */
void holt_broker_hear(struct holt_broker *broker, struct holt_edge *from,
                      const struct holt_link_message *message);
/* Call it again and again while the member closes; it tells the clients which of their events are passed on.
 * False: no further event comes for the groups of its clients. */
bool holt_broker_hand_over(struct holt_broker *broker);
/* The links are about to close: pass on what clients and handlers have not acknowledged. */
void holt_broker_part(struct holt_broker *broker);
void holt_broker_free(struct holt_broker *broker);

/* --- The relay --------------------------------------------------------------------------------------- */

/* The gateway of `calls` (borrowed). Make it before the first link; free it after holt_overlay_clear.
 * `cluster` (borrowed) is the place of the member's cluster, which is made later. */
struct holt_relay *holt_relay_new(struct holt_overlay *overlay, struct holt_calls *calls,
                                  struct holt_cluster *const *cluster);
/* The client at `edge` wants to move, or stays after all. True: it has no call under way, and gets no further
 * one. */
bool holt_relay_release(struct holt_edge *edge, bool wants_to_move);
/* The client at `edge` has moved to another member. It gets no further call on this connection. */
void holt_relay_forget(struct holt_edge *edge);
/* Each of these three follows the function of calls/ with the same name. */
void holt_relay_close(struct holt_relay *relay);
bool holt_relay_owes_answers(const struct holt_relay *relay);
void holt_relay_give_up_answers(struct holt_relay *relay);
void holt_relay_free(struct holt_relay *relay);

#endif /* HOLT_SERVER_SERVER_H */
