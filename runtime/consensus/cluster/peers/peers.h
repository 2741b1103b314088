/* peers.h - the nodes that a member is linked to: what they said of themselves, what they may do, and the
 * messages of Raft between them. Clients are not among them. */
#ifndef HOLT_CLUSTER_PEERS_PEERS_H
#define HOLT_CLUSTER_PEERS_PEERS_H

#include "consensus/cluster/core/core.h"

/* The first byte of a frame of the type HOLT_WIRE_CLUSTER. */
enum {
  HOLT__HELLO = 1,
  HOLT__VOID,
  HOLT__VOIDED,
  HOLT__JOIN,
  HOLT__REFUSED,
  HOLT__LEAVE,
  HOLT__GONE,
  HOLT__HAND_OVER,
  HOLT__ADMITTED,
  HOLT__CLAIM,
  HOLT__DECLINED,
  HOLT__PRESENT,
  HOLT__HEALTH,
  HOLT__RECALL,
  HOLT__ASK_TIME = 15,
  HOLT__TIME,
  HOLT__LIFT,
  HOLT__UNNEEDED,
};

/* Why a member is linked to a node outside its cluster. Hellos carry these numbers. */
enum holt__purpose {
  HOLT__PURPOSE_NONE = 1,
  HOLT__PURPOSE_CONNECT,    /* The sender's `connect` leads to the receiver. */
  HOLT__PURPOSE_YOUR_NAME,  /* The cluster has a member of the receiver's name. */
  HOLT__PURPOSE_OTHER_NAME, /* The dial was meant for a node of another name. */
};

/* How far the log has been searched for versions, and the newest one found. */
struct holt__log_scan {
  uint64_t cluster_id, index, term;
  uint8_t version;
};

/* A linked node, of any cluster or of none. It is freed when its link goes down. */
struct holt__neighbour {
  struct holt_list node;
  struct holt_link *link;
  uint64_t head_hash; /* of the last hello that was sent to it */
  bool has_hello;
  char cluster[HOLT_NAME_MAX + 1];
  char name[HOLT_NAME_MAX + 1];
  char address[128];
  uint64_t id, cluster_id, pledge;
  uint32_t wanted, round;
  uint8_t state, priority;
  uint8_t version;          /* that the neighbour supports, see version.c */
  uint8_t barred_version;   /* by a hold that it knows of; 0: none */
  uint8_t lifted_version;   /* to which the lift of a hold has led, as far as it knows; 0: none */
  uint64_t state_bytes_max; /* that it allows, see quota.c */
  uint32_t load;            /* see holt__serving_load */
  uint64_t scrubbed;        /* see holt__scrubber_done */
  bool is_searching;        /* it is empty, and may still find a cluster at its seeds */
  bool awaits_search;       /* our hellos tell it the same of this node */
  bool can_lead, is_voter;
  bool is_barred;                 /* it would vote, but the rules of its certificate do not allow it */
  bool bars_us;                   /* it says the same of this node */
  bool is_told;                   /* a problem with this neighbour was reported */
  bool is_closing;                /* it has announced that it is closing */
  struct holt_remote_clock clock; /* see time/agreement.c */
  /* strangers.c */
  uint8_t purpose;    /* enum holt__purpose, as it has said */
  bool is_misdialled; /* this member has dialled it in search of another node */
  bool is_stranger;   /* its cluster has dialled this node in search of another */
  /* outdated.c */
  struct holt__log_scan log_scan;
  bool is_logged_as_outdated, is_refused_as_outdated;
  /* stopping.c */
  uint8_t stop_flags;
  /* checkup.c */
  struct holt_diagnosis diagnosis;
  uint32_t sync_ms;
  /* lane.c */
  bool is_overtaken; /* a heartbeat has passed other messages to it; the core is not told yet */
};

/* --- neighbours.c -------------------------------------------------------------------------------------- */

#define HOLT__EACH_NEIGHBOUR(c, at)                                                                          \
  for (struct holt__neighbour *at = holt__neighbour_after(c, NULL); at; at = holt__neighbour_after(c, at))

void holt__neighbours_init(struct holt_cluster *c);
void holt__neighbours_free(struct holt_cluster *c);
struct holt__neighbour *holt__neighbour_add(struct holt_cluster *c, struct holt_link *link);
void holt__neighbour_remove(struct holt_cluster *c, struct holt__neighbour *next);
/* The next four return NULL if there is no such neighbour. With NULL for `at` it is the first one. */
struct holt__neighbour *holt__neighbour_after(const struct holt_cluster *c, const struct holt__neighbour *at);
struct holt__neighbour *holt__neighbour_by_link(struct holt_cluster *c, const struct holt_link *link);
struct holt__neighbour *holt__neighbour_by_id(struct holt_cluster *c, uint64_t id);
/* A member through which this node can join. */
struct holt__neighbour *holt__neighbour_find_member(struct holt_cluster *c);
/* Whether the neighbour has said hello, and named our cluster in it. */
bool holt__neighbour_has_our_name(const struct holt_cluster *c, const struct holt__neighbour *next);
/* Whether it has, and is no stranger. */
bool holt__neighbour_is_ours(const struct holt_cluster *c, const struct holt__neighbour *next);
/* Whether the member announced that it is closing, and has not come back since. */
bool holt__neighbour_is_closing(struct holt_cluster *c, uint64_t id);
/* When the link to a member that has none now fell: since the start, where it never had one. */
uint64_t holt__neighbour_away_since(const struct holt_cluster *c, uint64_t id);
/* Dial a node that another node has named, unless it is linked. */
void holt__neighbour_meet(struct holt_cluster *c, const char *name, const char *address);

/* Messages may be lost. `body` is taken. */
void holt__neighbour_post(struct holt__neighbour *to, struct holt_writer *body);
void holt__neighbour_post_id(struct holt__neighbour *to, uint8_t kind, uint64_t id);
/* Pass a message on to the leader, if it is linked. `rest` stands behind the kind. */
void holt__neighbour_forward(struct holt_cluster *c, uint8_t kind, const struct holt_reader *rest);
/* Tell the neighbour why its request was refused. */
void holt__neighbour_refuse(struct holt__neighbour *to, const struct holt_err *err);

/* --- strangers.c --------------------------------------------------------------------------------------- */

/* What a hello to the neighbour says. */
enum holt__purpose holt__purpose_of_link(struct holt_cluster *c, const struct holt__neighbour *next);
/* Call this after each hello, and on each tick. */
void holt__strangers_update(struct holt_cluster *c);
/* Why this node does not join the stranger's cluster. */
void holt__stranger_explain(const struct holt__neighbour *stranger, char *out, size_t cap);
/* Why it joins the cluster of the member `asked`. Returns whether its own seeds or its name may be the cause.
 */
bool holt__invitation_explain(struct holt_cluster *c, const struct holt__neighbour *asked, char *out,
                              size_t cap);

/* --- rights.c ------------------------------------------------------------------------------------------ */

/* Whether rules let the neighbour write every object: only then may it vote, and decide about members. */
bool holt__rights_are_full(const struct holt__neighbour *next);
/* Whether a neighbour has said that the rules of this node do not. */
bool holt__rights_are_own_limited(const struct holt_cluster *c);
/* HOLT_EDENIED with a sentence if they are, else 0. */
int holt__rights_check_own(const struct holt_cluster *c, struct holt_err *err);
/* Whether they let it into this cluster. If not, both sides have been told. */
bool holt__rights_allow_join(struct holt_cluster *c, struct holt__neighbour *next);
/* Whether the neighbour may send this message of the cluster. `rest` stands behind the kind. */
bool holt__rights_allow_message(struct holt__neighbour *next, uint8_t kind, struct holt_reader rest);
/* 0 if the node at the other end may write each object that the command lists or reaches. Else HOLT_EDENIED,
 * and both sides log it; or HOLT_EINVAL, without `err`, for bytes that are no command. */
int holt__rights_check_command(const struct holt_cluster *c, struct holt_link *link, struct holt_buf command,
                               struct holt_err *err);
/* Whether a neighbour with limited rights may propose this entry. */
bool holt__rights_allow_entry(const struct holt_cluster *c, const struct holt__neighbour *next,
                              const struct holt_raft_entry *entry);
/* Whether it may send this message of the raft. A proposal that touches what the neighbour may not write is
 * answered HOLT_EDENIED. */
bool holt__rights_allow_raft(struct holt_cluster *c, struct holt_link *link, struct holt_buf message);

/* --- outdated.c ---------------------------------------------------------------------------------------- */

/* Whether a message of the raft of this type may go to the neighbour, or be taken from it. */
bool holt__outdated_allow_send(const struct holt_cluster *c, struct holt__neighbour *to, uint8_t type);
bool holt__outdated_allow_receive(const struct holt_cluster *c, struct holt__neighbour *from, uint8_t type);
/* HOLT_EVERSION, with a sentence: the neighbour is a member that is kept out. */
int holt__outdated_check(const struct holt_cluster *c, struct holt__neighbour *next, struct holt_err *err);
void holt__outdated_tick(struct holt_cluster *c);
/* The newest version in this member's log, committed or not. It reads all entries that are not applied. */
uint8_t holt__outdated_version_of_log(const struct holt_cluster *c);

/* --- lane.c -------------------------------------------------------------------------------------------- */

/* See holt_raft_driver_io. */
void holt__lane_send(void *arg, const struct holt_raft_message *message, struct holt_buf bytes);
void holt__lane_receive(struct holt_cluster *c, struct holt_link *link, struct holt_buf bytes);
/* The most bytes of entries, commands or snapshots that may be in flight, apart from the last message. */
uint64_t holt__lane_window_max(const struct holt_cluster *c);
void holt__lane_set_windows(const struct holt_cluster *c, struct holt_raft_options *options);
/* Send large messages to the neighbour in pieces. It must pass holt__neighbour_is_ours. */
void holt__lane_use_pieces(struct holt_cluster *c, struct holt__neighbour *next);

/* --- failover.c ---------------------------------------------------------------------------------------- */

void holt__failover_init(struct holt_cluster *c);
void holt__failover_stop(struct holt_cluster *c);
void holt__failover_free(struct holt_cluster *c);
/* Call this before the neighbour is removed. */
void holt__failover_link_down(struct holt_cluster *c, const struct holt__neighbour *next);

#endif /* HOLT_CLUSTER_PEERS_PEERS_H */
