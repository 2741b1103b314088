/* cluster.h - the members that hold the collections together: formation, operations, reads, membership.
 *
 * One cluster object a node. It drives the Raft core and the collections: persist, then send, then apply. Any
 * member accepts any operation; it is passed on to the leader, asked again under the same identity until
 * there is a definite answer, and applied exactly once. Without a directory everything is in memory, and a
 * restart is a new incarnation that takes the place of the old one.
 *
 * Call from the loop's thread only; no callback runs inside the call that registered it. Durations are
 * milliseconds. */
#ifndef HOLT_CLUSTER_CLUSTER_H
#define HOLT_CLUSTER_CLUSTER_H

#include "base/buf.h"
#include "base/err.h"
#include "base/list.h"
#include "consensus/cluster/core/model.h"
#include "consensus/cluster/health.h"
#include "consensus/cluster/status_list.h"
#include "consensus/cluster/time/day_clock.h"
#include "consensus/raft/raft.h"
#include "env/env.h"
#include "net/link/link.h"
#include "objects/collections/collections.h"
#include "objects/jobs/jobs.h"

struct holt_cluster;

/* An entry travels in one frame, with what is said about it. */
#define HOLT_CLUSTER_ENTRY_MAX (7u << 20)

enum { HOLT_CLUSTER_SNAPSHOT_ENTRIES = 100000 };
/* Earlier versions of the shared objects are replayed, and never served. See version.c. */
enum { HOLT_CLUSTER_SERVED_VERSION = 8 };

struct holt_cluster_config {
  const char *name;      /* of the cluster; nodes of other names are no concern of ours; copied */
  const char *node_name; /* of this node; copied */
  bool is_node_named;    /* the name was given, not drawn: the directory keeps it and is refused to another */
  const char *address;   /* under which other members reach this node; "" when it does not listen; copied */
  const char *directory; /* where log and snapshots lie; NULL: in memory; copied */
  uint32_t members;      /* begin a cluster once so many empty nodes of it have met; 0: only join one */
  uint64_t election_ms, heartbeat_ms;
  bool can_lead, is_voter;
  bool may_be_one_off;    /* its settings do not show that it is meant to last, see membership/one_off.c */
  bool may_begin_alone;   /* even if no node answers at a seed, see formation/search.c */
  uint8_t barred_version; /* keep the cluster below it until holt_cluster_lift_hold; 0: no hold */
  uint8_t served_version; /* HOLT_CLUSTER_SERVED_VERSION. Tests lower it to get a version that can be held. */
  bool is_client;         /* node/ then calls holt_client_new; `name` may be "": whichever cluster it meets */
  bool has_slow_heartbeat; /* A client is idle also while it waits for work. */
  uint64_t
      client_timeout_ms; /* as the leader: the session of a client that no member has seen for so long ends */
  uint8_t priority;
  /* A snapshot follows so many entries. 0: HOLT_CLUSTER_SNAPSHOT_ENTRIES, once the log is as large as the
   * state, too. */
  uint64_t snapshot_entries;
  uint64_t snapshot_bytes;  /* or so many bytes of them, once the log is as large as the state */
  uint64_t state_bytes_max; /* the quota that this member allows; 0: a share of its memory */
  uint32_t tail_bytes;      /* See holt_raft_options. A running member with little memory keeps less. */
  uint32_t keep_entries;    /* kept behind a snapshot for members that lag; 0: as the core has it */
  uint32_t segment_bytes;   /* of one file of the log; 0: as the store has it */
  uint32_t block_bytes;     /* of a snapshot, written or sent at once; 0: 256 KiB */
  uint32_t entry_bytes_max; /* of one operation; larger ones are refused (HOLT_ETOOLARGE); at most
                               HOLT_CLUSTER_ENTRY_MAX */
};
struct holt_cluster_config holt_cluster_defaults(void);

enum holt_cluster_event {
  HOLT_CLUSTER_STATE,         /* `text` is the new role, `old` the one before */
  HOLT_CLUSTER_LEADER,        /* `text` is the leader's name or "", `old` the one before */
  HOLT_CLUSTER_TERM,          /* `number` */
  HOLT_CLUSTER_JOINED,        /* this node is a member */
  HOLT_CLUSTER_REJOINING,     /* it was replaced or removed, and asks again */
  HOLT_CLUSTER_LEFT,          /* by its own wish */
  HOLT_CLUSTER_MEMBER_JOINED, /* `text` name, `number` id: committed */
  HOLT_CLUSTER_MEMBER_LEFT,
  HOLT_CLUSTER_QUORUM_LOST, /* no leader for two election time-outs, or a leader without majority */
  HOLT_CLUSTER_QUORUM_REGAINED,
  HOLT_CLUSTER_NO_HEARTBEAT, /* leader: `text` silent for an election time-out */
  HOLT_CLUSTER_UNSYNCED,     /* leader: `text` is sent a snapshot */
  HOLT_CLUSTER_COMMIT,       /* `number`: index applied; told at most once a turn */
  HOLT_CLUSTER_SNAPSHOT,     /* `number`: index of one taken or received */
  HOLT_CLUSTER_CONF,         /* the membership has changed */
  HOLT_CLUSTER_DISK_ERROR,   /* `err` */
  HOLT_CLUSTER_ERROR,        /* `err`: refused by the cluster, a foreign one met, …: says what to do */
  HOLT_CLUSTER_STATUS,       /* see holt_cluster_watch_status */
  HOLT_CLUSTER_REPLACED,     /* see holt_cluster_replacements */
  HOLT_CLUSTER_MISSING_FILE, /* `text`: a deleted file that a scrub writes again; "": none any more */
  HOLT_CLUSTER_HEALTH,       /* at a member: `number` is its new enum holt_health */
  HOLT_CLUSTER_WAITING       /* `err`: in no cluster yet, and why; after ten seconds, then once a minute */
};

struct holt_cluster_notice {
  enum holt_cluster_event event;
  const char *text, *old; /* borrowed */
  uint64_t number;
  struct holt_err err;
};

struct holt_cluster_ops {
  void (*on_event)(void *arg, const struct holt_cluster_notice *notice);
  /* See holt_change_cb and holt_cluster_heard_revision; after the apply that made it, in order. */
  holt_change_cb on_change;
  /* The whole state was replaced: every holt_object pointer is invalid; look the objects up again. Sent
   * again when a node that rejoined has the state, see holt_cluster_is_returning. */
  void (*on_replaced)(void *arg);
};

/* Errors: HOLT_EINVAL (settings), and for a directory HOLT_ELOCKED, HOLT_ECORRUPT, HOLT_EFOREIGN, HOLT_EIO,
 * HOLT_ENOSPC, each with a sentence. `links` are borrowed and outlive it. */
int holt_cluster_new(struct holt_env *env, struct holt_links *links, const struct holt_cluster_config *config,
                     const struct holt_cluster_ops *ops, void *arg, struct holt_cluster **out,
                     struct holt_err *err);
/* Requests still open end with HOLT_ECLOSED on a later turn of the loop or never, when the loop ends first;
 * operations that had been sent, with HOLT_EUNKNOWN. */
void holt_cluster_close(struct holt_cluster *cluster);
void holt_cluster_free(struct holt_cluster *cluster);

/* Something is to do at the end of this turn. */
void holt_cluster_stir(struct holt_cluster *cluster);

/* The node listens now under that address: tell the others. */
void holt_cluster_set_address(struct holt_cluster *cluster, const char *address);

/* What the links between a member and other nodes than clients tell: the node passes it on. */
void holt_cluster_link_up(struct holt_cluster *cluster, struct holt_link *link);
void holt_cluster_link_down(struct holt_cluster *cluster, struct holt_link *link);
/* A connection of `peer` ended, or an attempt failed. */
void holt_cluster_dial_failed(struct holt_cluster *cluster, const struct holt_peer *peer,
                              const struct holt_err *err);
void holt_cluster_message(struct holt_cluster *cluster, struct holt_link *link,
                          const struct holt_link_message *message);

/* --- Operations ---------------------------------------------------------------------------------------- */

/* One operation or read. The caller owns the memory until `cb` ran or it was canceled. */
struct holt_cluster_request;
/* code 0: `answer` (borrowed until return; see holt_answer_read) is what applying gave. HOLT_EUNKNOWN: the
 * deadline came, and it may have been done or may yet be: the request stays open under `number`, see
 * holt_cluster_outcome. Others are definite: it was not done and will not be. HOLT_ENOLEADER: no quorum;
 * HOLT_ETIMEOUT, HOLT_ETOOLARGE, HOLT_ECLOSED, HOLT_EBUSY. At a client `answer` may then be its member's
 * sentence. */
typedef void (*holt_cluster_request_cb)(void *arg, int code, struct holt_buf answer, uint64_t number);
struct holt_cluster_request {
  struct holt_list node;
  holt_cluster_request_cb cb;
  void *arg;
  uint64_t deadline_ms; /* absolute, of the env's clock */
  uint64_t number;
};

/* One try of an operation, on its way from a client to its member. */
struct holt_cluster_op {
  uint64_t session, seq, low; /* low: the lowest number without an answer */
  uint32_t timeout_ms;
  bool is_claim, may_share;
  enum holt_command_class class; /* The member sets it, when it checks the command. */
  struct holt_buf command;
};

/* Propose `command` (collections.h; copied). `request->cb` and arg are set by the caller. `request` NULL:
 * the caller is not told how it ends. */
void holt_cluster_submit(struct holt_cluster *cluster, struct holt_cluster_request *request,
                         struct holt_buf command, uint64_t timeout_ms);
/* The same for a command whose one operation takes an item of a queue. The leader may decline it without an
 * entry of the log, when other members have claimed all items: the operation is then refused, without a
 * value. That is no linearizable "empty": claim only for a caller that goes on to wait for items. */
void holt_cluster_claim(struct holt_cluster *cluster, struct holt_cluster_request *request,
                        struct holt_buf command, uint64_t timeout_ms);
/* As holt_cluster_submit, for a command that keeps or returns a lease. It passes holt_cluster_hold_from,
 * because the loop sends it also while Lua computes. It also overtakes the operations that are not sent yet,
 * so it must not depend on them. */
void holt_cluster_submit_upkeep(struct holt_cluster *cluster, struct holt_cluster_request *request,
                                struct holt_buf command, uint64_t timeout_ms);
/* Let the operation that was just submitted share no entry of the log, so that its revision is its own. */
void holt_cluster_unshare(struct holt_cluster *cluster, const struct holt_cluster_request *request);
/* The number that the next operation gets. It is never 0. */
uint64_t holt_cluster_next_number(const struct holt_cluster *cluster);
/* A client holds back the operations from this number on, each for at most half its time-out. 0 holds
 * none. */
void holt_cluster_hold_from(struct holt_cluster *cluster, uint64_t number);
/* Wait until this node has applied everything that was acknowledged anywhere before the call: what is read
 * here afterwards is linearizable. `answer` is empty. */
void holt_cluster_barrier(struct holt_cluster *cluster, struct holt_cluster_request *request,
                          uint64_t timeout_ms);
/* Wait until this node has applied all that it knows to be committed at the call; asks nobody. */
void holt_cluster_applied(struct holt_cluster *cluster, struct holt_cluster_request *request,
                          uint64_t timeout_ms);
/* Wait until this node has the state, see holt_cluster_has_state. */
void holt_cluster_await_state(struct holt_cluster *cluster, struct holt_cluster_request *request,
                              uint64_t timeout_ms);
/* Wait until this node is a member, a leader is known that has committed in its term, and the cluster has a
 * version that is served. A node that was removed keeps waiting, because it rejoins. */
void holt_cluster_ready(struct holt_cluster *cluster, struct holt_cluster_request *request,
                        uint64_t timeout_ms);
/* Wait for the operation `number` that ended in HOLT_EUNKNOWN: code 0 with its answer; HOLT_EUNKNOWN again at
 * the deadline; HOLT_ENOTFOUND: nobody knows any more (4,096 are remembered, and none of the time before this
 * member was taken out or its session was lost). */
void holt_cluster_outcome(struct holt_cluster *cluster, struct holt_cluster_request *request, uint64_t number,
                          uint64_t timeout_ms);
/* Whether holt_cluster_outcome may still find the answer of this operation. */
bool holt_cluster_tracks(const struct holt_cluster *cluster, uint64_t number);
/* The entry of an operation that is committed, and that this member has yet to apply, as while a script holds
 * the loop; borrowed until the next call. NULL: there is none, or this is a client. */
const struct holt_raft_entry *holt_cluster_committed(struct holt_cluster *cluster,
                                                     const struct holt_cluster_request *request);
/* Forget the caller; an operation may happen all the same. cb does not run. */
void holt_cluster_cancel(struct holt_cluster *cluster, struct holt_cluster_request *request);
/* The same, and the answer is not kept for holt_cluster_outcome. */
void holt_cluster_forget(struct holt_cluster *cluster, struct holt_cluster_request *request);

/* --- Membership: each answers through the request, code 0 or why not -------------------------------------
 */

/* Leave: a leader hands over first; done when the others have agreed. */
void holt_cluster_leave(struct holt_cluster *cluster, struct holt_cluster_request *request,
                        uint64_t timeout_ms);
/* After a leave: be a member again, under a new id, of the cluster that the nodes next to us are in. Without
 * effect on a node that has not left. */
void holt_cluster_rejoin(struct holt_cluster *cluster);
/* Hand leadership to the member of that name; NULL: to the best one. */
void holt_cluster_transfer(struct holt_cluster *cluster, struct holt_cluster_request *request,
                           const char *name, uint64_t timeout_ms);
/* Take a member out, by name. */
void holt_cluster_remove(struct holt_cluster *cluster, struct holt_cluster_request *request, const char *name,
                         uint64_t timeout_ms);
/* A node that stops drains its work before it closes. */
enum holt_stop_phase { HOLT_STOP_NONE, HOLT_STOP_DRAINING, HOLT_STOP_DRAINED };
/* Tell the members how far this member or client has come. A step back is ignored. */
void holt_cluster_announce_stop(struct holt_cluster *cluster, enum holt_stop_phase phase);
/* Whether this stopping member should stay, so that the nodes that drain keep their quorum. After `true`,
 * HOLT_CLUSTER_STATUS tells when that ends. It is false at a client. */
bool holt_cluster_is_needed(struct holt_cluster *cluster);
/* Prepare to close: a leader transfers leadership, and a member without a data folder leaves the cluster.
 * True while that is under way: call again until false. It is false when both are done, when there are no
 * other members or no majority of them, or when each of the two has taken two election time-outs. The first
 * call starts it, and it cannot be undone. */
bool holt_cluster_hand_over(struct holt_cluster *cluster);
/* Whether this member is linked to another that is not closing. */
bool holt_cluster_goes_on(struct holt_cluster *cluster);
/* The same without waiting: what closing does when its time is over. */
void holt_cluster_step_down(struct holt_cluster *cluster);

/* --- Looking ------------------------------------------------------------------------------------------- */

/* The present by the cluster's clock, for showing ages and remaining times. A member that does not lead
 * counts from the last entry that it has applied. */
uint64_t holt_cluster_clock_ms(struct holt_cluster *cluster);
/* The cluster's time of day, read just now. Returned: valid as long as the cluster object. */
const struct holt_day_clock *holt_cluster_day_clock(struct holt_cluster *cluster);

/* Whether operations of this version (struct holt_op_shape) may be submitted: 0, which it always is up to
 * HOLT_CLUSTER_SERVED_VERSION; HOLT_EAGAIN: the members agree on it in a moment; HOLT_EVERSION: the error
 * names a member that does not support it, or the hold and how to lift it. A feature that needs a later
 * version asks here, and passes the error on. */
int holt_cluster_knows(struct holt_cluster *cluster, uint8_t version, struct holt_err *err);
/* Ask the leader to agree on the newest version in spite of a hold. The request can be lost: repeat it until
 * the status has that version. HOLT_EAGAIN: no state yet; HOLT_EVERSION: a member is older, or not linked;
 * HOLT_EDENIED. */
int holt_cluster_lift_hold(struct holt_cluster *cluster, struct holt_err *err);
/* The objects as far as they are applied here. Never NULL. Borrowed until on_replaced. */
struct holt_collections *holt_cluster_collections(struct holt_cluster *cluster);
/* See holt_collections_watch; a client gets the changes from its member. A member calls it again after
 * on_replaced. */
void holt_cluster_watch(struct holt_cluster *cluster, const char *name, bool is_wanted);
/* At a member the object, or NULL. At a client its kind and options, if the member's last refusal was about
 * that object. Borrowed until the loop turns. */
const struct holt_object *holt_cluster_describe(struct holt_cluster *cluster, const char *name);
/* Whether the objects can be read: under its present id this node has applied everything that its leader knew
 * to be committed. It stays true without a leader. It is also true when a start found a state, and no leader
 * for two election time-outs. False while a node joins or rejoins, or has left: then a missing object means
 * nothing. It is also false below HOLT_CLUSTER_SERVED_VERSION. At a client: whether a member serves it. */
bool holt_cluster_has_state(const struct holt_cluster *cluster);
/* Whether this node had the state in this process, lost its membership, and does not have the state again
 * yet. The changes that it applies meanwhile are old: listeners do not get them. */
bool holt_cluster_is_returning(const struct holt_cluster *cluster);

struct holt_cluster_member {
  char name[HOLT_NAME_MAX + 1];
  char address[128];
  uint64_t id;
  uint8_t role; /* enum holt_raft_member_role */
  bool is_self, is_leader, is_linked, can_lead;
  struct holt_diagnosis diagnosis;
  uint64_t match;         /* at the leader: log index it holds; elsewhere 0 */
  uint64_t last_heard_ms; /* ago; at the leader, else 0 */
  uint8_t older_version;  /* the newest that it supports, if this program supports a later one; else 0 */
  bool holds_version;
  bool has_clock;
  int64_t clock_offset_ms; /* how far its clock is ahead of the cluster's time of day */
};

struct holt_cluster_status {
#define HOLT_STATUS_FIELD(type, member, key, form) type member;
#define HOLT_STATUS_TEXT(size, member, key)        char member[size];
  HOLT_CLUSTER_STATUS_FIELDS(HOLT_STATUS_FIELD, HOLT_STATUS_TEXT)
#undef HOLT_STATUS_FIELD
#undef HOLT_STATUS_TEXT
  /* The rest is not in the list, because what scripts see of it depends on other fields. */
  struct holt_diagnosis diagnosis; /* see holt_cluster_health */
  uint8_t version;                 /* that the members have agreed on; 0: this node does not know it */
  bool is_version_held;
  uint32_t member_count;
  struct holt_cluster_member members[HOLT_RAFT_MEMBERS_MAX];
};
void holt_cluster_status(struct holt_cluster *cluster, struct holt_cluster_status *out);
struct holt_cluster_voter {
  const char *name;
  const struct holt_link *link; /* NULL: it is this node, or not linked under its id. */
  uint8_t role;                 /* enum holt_raft_member_role */
  bool is_self;
};
/* At a member: the voters of the newest membership in its log, borrowed until the loop turns. Returns their
 * number. */
size_t holt_cluster_voters(struct holt_cluster *cluster, struct holt_cluster_voter out[HOLT_RAFT_MEMBERS_MAX],
                           bool *has_quorum);
/* The health of this member, or of the member that serves this client. A client without one is healthy. */
struct holt_diagnosis holt_cluster_health(const struct holt_cluster *cluster);
/* While it is watched, HOLT_CLUSTER_STATUS tells each change of: the health, the quota, the answers of
 * holt_cluster_knows and holt_cluster_has_state, whether the time of day is known, and whether the node is
 * closing. No change after a call with `true` is missed. */
void holt_cluster_watch_status(struct holt_cluster *cluster, bool is_watched);
uint64_t holt_cluster_self(const struct holt_cluster *cluster); /* the id of this member; 0: no id */
bool holt_cluster_is_leader(const struct holt_cluster *cluster);
/* How often this client has gone on with a cluster of another history. Earlier leases are void there. */
uint32_t holt_cluster_replacements(const struct holt_cluster *cluster);
/* The ids of members are odd, and those of clients even. */
bool holt_cluster_is_client_id(uint64_t id);
/* A restored or recovered cluster keeps the upper half of the id of the cluster whose state it has. */
static inline bool holt_cluster_ids_are_related(uint64_t a, uint64_t b) {
  return a >> 32 == b >> 32;
}
/* The id of the member of that name, 0 when there is none; and back ("" when unknown), at a member also for
 * a client with a session. */
uint64_t holt_cluster_member_id(struct holt_cluster *cluster, const char *name);
const char *holt_cluster_member_name(struct holt_cluster *cluster, uint64_t id);
/* At a member: call `cb`, before returning, for each member and each client with a session of that name. */
typedef void (*holt_cluster_id_cb)(void *arg, uint64_t id);
void holt_cluster_each_named(struct holt_cluster *c, const char *name, void *arg, holt_cluster_id_cb cb);

/* Fill the empty writer with the checkpoint of the last close, if there is one. False: there is no folder. */
bool holt_cluster_load_checkpoint(struct holt_cluster *cluster, struct holt_writer *into);
/* It blocks the loop for one synced unlink. False: the disk is slow, so try again later. */
bool holt_cluster_remove_checkpoint(struct holt_cluster *cluster);
/* Call it before holt_cluster_close. It blocks the loop for one synced write. */
void holt_cluster_save_checkpoint(struct holt_cluster *cluster, struct holt_buf checkpoint);

/* --- The state apart from its cluster: backup.c, restore.c -------------------------------------------- */

/* A snapshot of the state applied here, as the bytes of a backup, read in pieces without blocking the node.
 */
struct holt_cluster_copy;
struct holt_cluster_copy *holt_cluster_copy_new(struct holt_cluster *cluster, uint64_t wall_s);
uint64_t holt_cluster_copy_size(const struct holt_cluster_copy *copy);
/* At most `cap` bytes; 0 at the end. */
size_t holt_cluster_copy_read(struct holt_cluster_copy *copy, uint8_t *out, size_t cap);
/* `cluster`: the source of the copy, which frees it in pieces; NULL: the source is closed. */
void holt_cluster_copy_free(struct holt_cluster_copy *copy, struct holt_cluster *cluster);

/* Description of a loaded state. */
struct holt_cluster_found {
  char cluster[HOLT_NAME_MAX + 1], node[HOLT_NAME_MAX + 1];
  uint64_t cluster_id, member_id;
  uint64_t term, commit, last,
      last_term;       /* commit: the known commit index; last: the last entry of the log */
  uint64_t wall_s;     /* of a backup: when it was taken */
  bool is_rolled_back; /* a leader with an older copy of its data wanted committed entries dropped */
  uint32_t member_count;
  struct holt_cluster_member members[HOLT_RAFT_MEMBERS_MAX];
  uint64_t epoch;        /* once settled: the first revision of the new cluster */
  bool is_epoch_guessed; /* the wall clock is behind the state: the epoch lies a fixed gap above it */
};

/* For programs without a node: these functions block the loop. */
struct holt_cluster_state;
struct holt_cluster_state *holt_cluster_state_new(struct holt_env *env);
void holt_cluster_state_free(struct holt_cluster_state *state);
/* Read a member's folder without changing it; it stays locked until the state is freed. Errors, each with a
 * sentence: HOLT_ELOCKED (its node runs), HOLT_ENOTFOUND, HOLT_ECORRUPT, HOLT_EVERSION. */
int holt_cluster_state_load(struct holt_cluster_state *state, const char *path, struct holt_err *err);
/* Or load the bytes of a backup, in pieces of any size, and check them at the end. HOLT_EPROTOCOL: not a
 * backup; HOLT_ECORRUPT, HOLT_EVERSION. */
int holt_cluster_state_feed(struct holt_cluster_state *state, struct holt_buf piece, struct holt_err *err);
int holt_cluster_state_finish(struct holt_cluster_state *state, struct holt_err *err);
/* Borrowed. */
const struct holt_cluster_found *holt_cluster_state_found(const struct holt_cluster_state *state);
struct holt_collections *
holt_cluster_state_collections(struct holt_cluster_state *state); /* NULL: none yet */
/* The new cluster's revisions and fences lie above this one, too; at most HOLT_CLUSTER_EPOCH_MAX. */
#define HOLT_CLUSTER_EPOCH_MAX UINT64_C(9000000000000000)
void holt_cluster_state_begin_above(struct holt_cluster_state *state, uint64_t revision);
/* Bootstrap a new cluster called `name` from the state: in the folder it was read from, else in `path`. A
 * folder that holds a member's data is refused (HOLT_EEXISTS) unless `is_replaced`; then the old files stay,
 * under their old ids. Call it once; afterwards the state can only be described and freed. */
int holt_cluster_state_settle(struct holt_cluster_state *state, const char *path, const char *name,
                              bool is_replaced, struct holt_err *err);

#endif /* HOLT_CLUSTER_CLUSTER_H */
