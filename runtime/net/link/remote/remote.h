/* remote.h - the remote nodes (holt_link) and their handles (holt_peer), as the modules above see them.
 *
 * A link has a resend buffer for all its life, and at most one connection, which a handshake gives it. It
 * does not know how that is made. A peer that is dialled has an owner, which learns what happens to its
 * link. */
#ifndef HOLT_LINK_REMOTE_REMOTE_H
#define HOLT_LINK_REMOTE_REMOTE_H

#include "net/link/connection/connection.h"

/* --- link.c and names.c -------------------------------------------------------------------------------- */

/* The link with this name that is not ending, or NULL. */
struct holt_link *holt__links_find(const struct holt_links *links, const char *name);
/* The link after `link`; with NULL the first. Those that are ending count, those of clients do not. */
struct holt_link *holt__links_walk(const struct holt_links *links, const struct holt_link *link);
/* How many links have a connection, without those of clients. */
uint32_t holt__links_live(const struct holt_links *links);
/* As holt_links_is_leaf, without regard to listeners. */
bool holt__links_are_single(const struct holt_links *links);

/* The links that it is one of. */
struct holt_links *holt__links_of(const struct holt_link *link);
/* Its connection, which may still wait for the remote's RESUME; or NULL. */
struct holt_conn *holt__link_conn(const struct holt_link *link);
/* Whether it is freed on a later turn. */
bool holt__link_is_ending(const struct holt_link *link);
/* Whether it is down, is not ending, and its node has not said goodbye. */
bool holt__link_is_away(const struct holt_link *link);
bool holt__link_is_dismissed(const struct holt_link *link);
bool holt__link_was_up(const struct holt_link *link);
uint64_t holt__link_absent_since_ms(const struct holt_link *link);
/* The number of the last connection that was up. */
uint64_t holt__link_last_connection(const struct holt_link *link);
/* Why the last attempt to dial it has failed; 0 if it has been up since. */
int holt__link_refusal(const struct holt_link *link);
void holt__link_set_refusal(struct holt_link *link, int code);
/* See holt_link_pace. The setter returns whether anything has changed. */
uint64_t holt__link_redial_ms(const struct holt_link *link);
uint64_t holt__link_silence_ms(const struct holt_link *link);
bool holt__link_set_pace(struct holt_link *link, uint64_t redial_ms, uint64_t silence_ms);

/* --- peer.c -------------------------------------------------------------------------------------------- */

struct holt__peer_ops {
  /* The link has come up, and holt_links_ops has not been told yet. */
  void (*on_found)(void *arg);
  /* It is up, and HOLT_PEER_PEERID has been reported. */
  void (*on_up)(void *arg);
  /* It has lost its connection. `err` may be NULL. */
  void (*on_down)(void *arg, const struct holt_err *err);
  /* The peer has no link any more. It is freed on a later turn. */
  void (*on_end)(void *arg);
  void (*on_free)(void *arg);
  /* Whether its address leads to this node alone. */
  bool (*is_own)(const void *arg);
};

void holt__peers_init(struct holt_links *links);
/* All links have to be freed. */
void holt__peers_free(struct holt_links *links);
/* `address` is copied. A node that has dialled this one has the address "", and no `ops`. */
struct holt_peer *holt__peer_new(struct holt_link *link, const char *address,
                                 const struct holt__peer_ops *ops, void *arg);
/* The `arg` that it was made with. */
void *holt__peer_owner(const struct holt_peer *peer);
/* As holt_peer_link, but also a link that is ending. NULL once the peer has ended. */
struct holt_link *holt__peer_link(const struct holt_peer *peer);
void holt__peer_set_address(struct holt_peer *peer, const char *address);
/* A hidden peer reports nothing. When its link comes up it shows itself if there is no other, and else
 * ends. */
void holt__peer_hide(struct holt_peer *peer);
bool holt__peer_is_hidden(const struct holt_peer *peer);
void holt__peer_tell(struct holt_peer *peer, const struct holt_peer_notice *notice);
/* End the peer, and keep its link. */
void holt__peer_end(struct holt_peer *peer);
/* The link's peer after `peer`; with NULL the first. NULL at the end. */
struct holt_peer *holt__link_next_peer(const struct holt_link *link, const struct holt_peer *peer);
/* Whether this node dials it. */
bool holt__link_is_dialled(const struct holt_link *link);

/* --- drops.c ------------------------------------------------------------------------------------------- */

/* Drop everything that waits for the remote, and report that with `why`. */
void holt__link_drop_all(struct holt_link *link, int why);
/* Report so many events as lost with the close of this node. */
void holt__link_give_up(struct holt_link *link, uint64_t count);
/* Drop the oldest of what waits for absent remotes. False: there is nothing to drop. */
bool holt__links_drop_oldest(struct holt_links *links);
/* Drop the calls that nobody waits for, at one silent remote; `conn` gets its connection or NULL. False: no
 * remote has any. */
bool holt__links_drop_abandoned(struct holt_links *links, struct holt_conn **conn);

/* --- flow.c -------------------------------------------------------------------------------------------- */

/* Whether the remote has ever acknowledged a message. */
bool holt__link_has_acknowledged(const struct holt_link *link);
/* The bytes in its buffer if it is stalled in any lane, else 0. */
uint64_t holt__link_stalled_bytes(const struct holt_link *link);

/* --- metrics.c ----------------------------------------------------------------------------------------- */

/* As holt_link_status, without `attempts`. */
void holt__link_status(const struct holt_link *link, struct holt_link_status *out);
/* The events that the remote has not acknowledged; stops counting at `max`. */
uint64_t holt__link_events(const struct holt_link *link, uint64_t max);

/* --- clients.c ----------------------------------------------------------------------------------------- */

/* Clients with a connection. */
uint32_t holt__clients_count(const struct holt_links *links);
/* What speaks against a client of this name. */
int holt__clients_check(struct holt_links *links, const char *name, struct holt_err *err);
/* A newcomer at `where` is refused, because `link` has its name and is alive. */
void holt__link_tell_namesake(struct holt_link *link, const char *where);
/* Messages whose acknowledgement a closing member awaits from this client: none if it is silent or away. */
uint64_t holt__clients_owed(const struct holt_link *link);

/* --- lifetime.c ---------------------------------------------------------------------------------------- */

void holt__remotes_init(struct holt_links *links);
/* Free every link at once. */
void holt__remotes_close(struct holt_links *links);
void holt__remotes_free(struct holt_links *links);
/* The time until a message or a link expires; UINT64_MAX: none will. */
uint64_t holt__links_expiry_ms(const struct holt_links *links);

struct holt_link *holt__link_new(struct holt_links *links, bool is_client);
/* The peer leads to this link from now on. If its former link has no name, that is merged into this one. */
void holt__link_adopt(struct holt_link *link, struct holt_peer *peer);
/* Free the link on a later turn: a caller further up the stack may still use it. */
void holt__link_doom(struct holt_link *link);
/* Its node needs no events kept: free it on a later turn, unless this node dials it. */
void holt__link_part(struct holt_link *link);

/* --- session.c ----------------------------------------------------------------------------------------- */

/* The link takes the connection, and the name in its hello. Returns what this side's RESUME has to say. */
struct holt_resume holt__link_attach(struct holt_link *link, struct holt_conn *conn);
/* The remote has taken the connection with this `number` too. If its `resume` cannot be, that is closed. */
void holt__link_up(struct holt_link *link, uint64_t number, const struct holt_resume *resume);
/* Its connection has ended. */
void holt__link_down(struct holt_link *link, const struct holt_conn_end *end);
/* A peer of the link is being closed: say goodbye, if the link is up. */
void holt__link_say_bye(struct holt_link *link);

#endif /* HOLT_LINK_REMOTE_REMOTE_H */
