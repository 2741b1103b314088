/* proxy.h - what a member offers to code that acts for other nodes: sessions, operations under those
 * sessions, and news of the cluster. The server of clients/ is that code. */
#ifndef HOLT_CLUSTER_PROXY_H
#define HOLT_CLUSTER_PROXY_H

#include "base/map.h"
#include "consensus/cluster/cluster.h"

enum { HOLT_CLUSTER_SESSIONS_MAX = 100000 };

/* None may be NULL. */
struct holt_cluster_proxy {
  void (*tick)(void *arg); /* each 20 ms */
  void (*turn)(void *arg); /* after entries were applied, a tick or holt_cluster_stir */
  void (*close)(void *arg);
  void (*on_news)(void *arg); /* the leader has changed, or the member begins to close */
  holt_change_cb on_change;
  void (*on_snapshot)(void *arg, uint64_t applied_before); /* it has taken the place of the state */
  void (*on_discard)(void *arg);                           /* the state is about to be discarded */
  void (*on_present)(void *arg, struct holt_buf sessions); /* see holt_cluster_tell_present */
};
/* `proxy` is borrowed until its `close`. */
void holt_cluster_set_proxy(struct holt_cluster *cluster, const struct holt_cluster_proxy *proxy, void *arg);

/* The cluster as one member sees it. */
struct holt_cluster_view {
  uint64_t cluster_id, member, term, leader;
  uint32_t election_ms;
  uint32_t loyalty_ms; /* client_timeout if the member has a data folder, else 0 */
  bool can_serve;      /* it has the state, and the others take what it proposes for clients */
  char problem[256];   /* why it cannot */
  bool is_ready, is_closing;
  bool is_ailing; /* its clients are better off at another member */
  uint32_t count; /* 0 without the state */
  struct holt_cluster_member members[HOLT_RAFT_MEMBERS_MAX];
};
void holt_cluster_view(struct holt_cluster *cluster, struct holt_cluster_view *out);
/* Whether holt_cluster_leave is in progress. The view then shows this member as closing. */
bool holt_cluster_is_leaving(const struct holt_cluster *cluster);
/* How many clients that other member has. False: it takes no more, does not say, or is not linked. */
bool holt_cluster_clients_of(struct holt_cluster *cluster, uint64_t member, uint32_t *count);
/* While this is set, the member tells the others that it takes no more clients. It still accepts them. */
void holt_cluster_deter_clients(struct holt_cluster *cluster, bool deters);
/* One more client of this member drains, or one fewer. See holt_cluster_is_needed. */
void holt_cluster_count_draining(struct holt_cluster *cluster, bool is_draining);
/* Whether this node is a member, and has applied an entry of its leader's term. */
bool holt_cluster_is_ready(const struct holt_cluster *cluster);
uint64_t holt_cluster_id(const struct holt_cluster *cluster); /* 0: none yet */
uint64_t holt_cluster_applied_index(const struct holt_cluster *cluster);
/* False if a barrier would pass at once: this member is the only voter, and has applied every commit. */
bool holt_cluster_needs_barrier(const struct holt_cluster *cluster);
/* The revision that listeners get for a change that is being applied. They take changes of one revision for
 * one operation, so for a queue the top byte has the number of its part in a shared entry. */
uint64_t holt_cluster_heard_revision(const struct holt_cluster *cluster, const struct holt_object *object,
                                     uint64_t revision);

/* --- Histories: see core/marks.h ----------------------------------------------------------------------- */

/* Whether this member's log has what another node has seen. WELCOME carries these numbers. */
enum holt_history {
  HOLT_HISTORY_SAME,
  HOLT_HISTORY_OTHER,
  HOLT_HISTORY_UNKNOWN, /* There is no mark, or it may have been dropped. */
};

/* The mark that vouches for all entries that are applied here; 0: their last term has none. */
uint64_t holt_cluster_mark(const struct holt_cluster *cluster);
/* Judge a revision by the mark that vouched for it. A member may lag, so only HOLT_HISTORY_SAME is certain
 * without a barrier. */
enum holt_history holt_cluster_judge(const struct holt_cluster *cluster, uint64_t mark, uint64_t revision);

/* --- Sessions. A list of them is a run of u64 of at most HOLT_CLUSTER_LIST_BYTES -------------------------
 */

enum { HOLT_CLUSTER_LIST_BYTES = 8 * 120 }; /* the smallest frame_max holds it */

/* The keys are the open sessions. Borrowed until the loop turns. */
const struct holt_map *holt_cluster_sessions(const struct holt_cluster *cluster);
/* A number that changes when a session has ended. */
uint64_t holt_cluster_sessions_closed(const struct holt_cluster *cluster);
/* Whether the session is open, and of the client of that name. */
bool holt_cluster_is_session_of(const struct holt_cluster *cluster, uint64_t session, const char *name);
/* The name of its client, or NULL; returned, and valid until the next entry is applied. */
const char *holt_cluster_session_name(const struct holt_cluster *cluster, uint64_t session);
/* The answer is the session u64. HOLT_ELIMIT; HOLT_EINVAL: a client of another name has that id. */
void holt_cluster_open_session(struct holt_cluster *cluster, struct holt_cluster_request *request,
                               uint64_t id, const char *name, uint64_t timeout_ms);
void holt_cluster_close_sessions(struct holt_cluster *cluster, struct holt_buf sessions);
/* Tell the leader, if that is another member, that the clients of these sessions are here. */
void holt_cluster_tell_present(struct holt_cluster *cluster, struct holt_buf sessions);

/* --- Operations ---------------------------------------------------------------------------------------- */

/* Whether the node at `link` may have this command proposed: HOLT_ETOOLARGE, HOLT_EDENIED with a sentence. */
int holt_cluster_check_command(struct holt_cluster *cluster, struct holt_link *link, struct holt_buf command,
                               struct holt_err *err);
/* As holt_cluster_submit, under the session and number of `op` (copied). Its deadline ends the request only
 * while no proposal is open. HOLT_ETOOLARGE: an earlier try was applied, and its answer was too long to keep.
 */
void holt_cluster_relay(struct holt_cluster *cluster, struct holt_cluster_request *request,
                        const struct holt_cluster_op *op);
/* holt_cluster_cancel, and an operation that was not proposed yet is dropped. */
void holt_cluster_drop(struct holt_cluster *cluster, struct holt_cluster_request *request);

#endif /* HOLT_CLUSTER_PROXY_H */
