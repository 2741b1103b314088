/* core.h - what all modules of a cluster object know: who this node is, its Raft, and its state machine.
 *
 * All other state is private to one module. A module calls only those in rows below its own:
 *
 *   cluster.c                       drives them all; beside it status.c, proxy.c, idle.c, checkpoint_file.c
 *   formation/                      finds the other nodes, and begins a cluster
 *   membership/                     joining, leaving, and handing over the lead
 *   freshness.c                     which inputs of the script wait for entries, and when its reads fail
 *   requests/                       this node's writes and reads, from the call to the answer
 *   scrub.c                         asks for a scrub, and follows it at all members
 *   hello.c serving.c               what this member tells the others of itself
 *   stopping.c                      which nodes drain, and whether this member must stay for them
 *   checkup.c health.c              the health of this member, and of the others
 *   clock.c version.c quota.c       what the leader agrees on through the log; beside them history.c
 *   laggards.c                      the entries that all members keep for those that lag
 *   time/                           the cluster's time of day; clients use a part of it
 *   storage/                        the data folder, snapshots and backups
 *   peers/                          the linked nodes, their rights, and Raft's messages to them
 *   core/
 *
 * Calls upwards go through `backend`, `proxy`, `io` and `after_step`, which are set from above. */
#ifndef HOLT_CLUSTER_CORE_CORE_H
#define HOLT_CLUSTER_CORE_CORE_H

#include "base/log_limit.h"
#include "consensus/cluster/backend.h"
#include "consensus/cluster/core/identity.h"
#include "consensus/cluster/core/machine.h"
#include "consensus/cluster/proxy.h"
#include "consensus/raft/driver.h"

/* A node's part in its cluster. Hellos carry these numbers; state.c has the table of all moves.
 *
 *                +---> PLEDGED ---+
 *                |                v
 *   LEFT <---> EMPTY <--------- MEMBER ---> FAILED
 *                |                ^
 *                +---> JOINING ---+
 */
enum holt__state { STATE_EMPTY, STATE_PLEDGED, STATE_JOINING, STATE_MEMBER, STATE_LEFT, STATE_FAILED };

struct holt_cluster {
  struct holt_env *env;
  struct holt_links *links;
  struct holt_dir *dir; /* NULL: everything is in memory */
  struct holt_cluster_config config;
  char name[HOLT_NAME_MAX + 1], node_name[HOLT_NAME_MAX + 1], address[128];

  const struct holt_cluster_ops *ops;
  void *arg;
  const struct holt_cluster_backend *backend;
  void *owner_of_backend;
  const struct holt_cluster_proxy *proxy; /* NULL: none */
  void *proxy_arg;
  const struct holt_raft_driver_io *io;
  void (*after_step)(struct holt_cluster *c);
  struct holt_post turn; /* see holt_cluster_stir */

  enum holt__state state; /* only holt__cluster_move changes it */
  uint64_t self, cluster_id;
  struct holt__identity identity;
  bool is_joined;        /* the log has given this node its final role */
  bool is_one_off;       /* it has asked to join as a one-off script, see membership/one_off.c */
  uint32_t replacements; /* see holt_cluster_replace */
  bool deters_clients;   /* See holt_cluster_deter_clients. */
  uint64_t closing_ms;   /* when this node began to close; 0: it is not closing */
  uint64_t trip_ms;      /* The round trip to the nearest member; 0: it is not known. */
  bool is_closed;
  uint64_t current_from; /* A commit index below this one is from the disk, and not from a leader. */
  uint64_t led_ms;       /* When holt__diagnose_distance last saw a leader that had committed. */
  struct holt_log_limit distance_warning; /* It warns of slow round trips. */

  struct holt_raft *raft; /* NULL while there is no cluster */
  struct holt_raft_driver driver;
  struct holt_timer raft_timer; /* follows the driver's deadline */
  struct holt__machine machine;
  enum holt_raft_role role;
  uint64_t leader, term;
  char leader_name[HOLT_NAME_MAX + 1];
  uint64_t next_tag; /* of questions to Raft */

  /* Each of these is defined, made and freed by its module. */
  struct holt__labels *labels;
  struct holt__reports *reports;
  struct holt__catch_up *catch_up;
  struct holt__neighbours *neighbours;
  struct holt__failover *failover;
  struct holt__deferred *deferred;
  struct holt__replay *replay; /* NULL unless a start is applying entries from the disk. */
  struct holt__sources *sources;
  struct holt__snapshot_files *snapshot_files;
  struct holt__disk *disk;
  struct holt__snapshots *snapshots;
  struct holt__file_check *file_check;
  struct holt__scrubber *scrubber;
  struct holt__quota *quota;
  struct holt__version *version;
  struct holt__history *history;
  struct holt__laggards *laggards;
  struct holt__time *time;
  struct holt__clock *clock;
  struct holt__checkup *checkup;
  struct holt__stopping *stopping;
  struct holt__hello *hello;
  struct holt__requests *requests;
  struct holt__freshness *freshness;
  struct holt__membership *membership;
  struct holt__bootstrap *bootstrap;
  struct holt__search *search;
  struct holt__drive *drive;
};

/* --- state.c ------------------------------------------------------------------------------------------- */

/* Assert that the move is allowed, make it, and check the invariant. A move to the present state is no move.
 */
void holt__cluster_move(struct holt_cluster *c, enum holt__state to);
const char *holt__state_name(enum holt__state state);
/* Whether an entry of the present term is applied, and a leader has told how far the log is committed. */
bool holt__cluster_is_current(const struct holt_cluster *c);
/* Whether this member has applied a version that it serves. This is the gate of version.c. */
bool holt__cluster_has_served_version(const struct holt_cluster *c);

/* --- step.c -------------------------------------------------------------------------------------------- */

uint64_t holt__cluster_now(const struct holt_cluster *c);
/* The time after which a question without an answer is repeated: the election time-out, at most a second.
 * It is longer on a slow path, which repeats would fill. */
uint64_t holt__cluster_repeat_ms(const struct holt_cluster *c);
/* Hand an event to the raft, if there is one. */
int holt__cluster_step(struct holt_cluster *c, struct holt_raft_event *event);
/* Call this after any direct use of the driver: it sets the timers, and notices a failure. */
void holt__cluster_after(struct holt_cluster *c);
/* Propose an entry that belongs to no session. Returns the last index of the log after the proposal. */
uint64_t holt__cluster_propose(struct holt_cluster *c, const uint8_t *data, uint32_t len);

/* --- notify.c ------------------------------------------------------------------------------------------ */

const char *holt__role_name(const struct holt_cluster *c, enum holt_raft_role role);
void holt__notify_role(struct holt_cluster *c, enum holt_raft_role role);
/* The holt_change_cb of the machine, with the cluster as `arg`: tells the node, and the proxy. */
void holt__notify_change(void *arg, struct holt_object *object, enum holt_change_type type,
                         struct holt_item *old, struct holt_item *now, uint64_t revision);

/* --- labels.c ------------------------------------------------------------------------------------------ */

void holt__labels_init(struct holt_cluster *c);
void holt__labels_free(struct holt_cluster *c);
/* The name and address of a member, from the best source that has them; NULL: unknown. */
const struct holt__label *holt__label_of(const struct holt_cluster *c, uint64_t id);
const struct holt__label *holt__label_of_founder(const struct holt_cluster *c, uint64_t id);
/* Remember the labels in the log that was found at the start. */
void holt__labels_read_log(struct holt_cluster *c, const struct holt_raft_entry *entries, size_t count);
void holt__label_propose(struct holt_cluster *c, uint64_t id, const char *name, const char *address);

/* --- reports.c ----------------------------------------------------------------------------------------- */

void holt__reports_init(struct holt_cluster *c);
void holt__reports_free(struct holt_cluster *c);
/* Report the members that joined and left since the last report. While this node rejoins nothing is reported,
 * until it has the state. */
void holt__members_report(struct holt_cluster *c);
/* An entry was applied: it may have named a member. */
void holt__members_report_named(struct holt_cluster *c);
/* At the leader: report the members that have fallen silent, or that get a snapshot. */
void holt__members_report_silent(struct holt_cluster *c);
void holt__report_joined(struct holt_cluster *c, uint64_t id);
/* This node has the state. If it had it before, listeners are told that anything may have changed. */
void holt__report_state(struct holt_cluster *c);
/* Report the applied index, if it has changed. */
void holt__report_commit(struct holt_cluster *c);
bool holt__report_is_commit_due(const struct holt_cluster *c);
/* See holt_cluster_watch_status. */
void holt__report_status(struct holt_cluster *c);
/* Report a quorum that is lost or regained, and a node that is still in no cluster. */
void holt__reports_tick(struct holt_cluster *c);
/* The log was discarded. */
void holt__reports_reset(struct holt_cluster *c);
/* Count the time without a leader from now. */
void holt__quorum_restart(struct holt_cluster *c);
/* The leader's process is gone. It counts as missing after an election time-out, as a silent leader does. */
void holt__quorum_leader_gone(struct holt_cluster *c);
/* A starting member says on each tick whether its first dials go on. The time until it reports a lost
 * majority counts from the last such call. */
void holt__quorum_set_dialling(struct holt_cluster *c, bool is_dialling);
bool holt__quorum_is_dialling(const struct holt_cluster *c);
bool holt__quorum_is_there(const struct holt_cluster *c);
uint64_t holt__quorum_missing_ms(const struct holt_cluster *c);

/* --- catch_up.c ---------------------------------------------------------------------------------------- */

void holt__catch_up_init(struct holt_cluster *c);
void holt__catch_up_free(struct holt_cluster *c);
/* A member's holt_cluster_has_state. */
bool holt__catch_up_is_done(const struct holt_cluster *c);
/* Entries were applied, or time has passed. */
void holt__catch_up_check(struct holt_cluster *c);
/* This node has applied all acknowledged writes. */
void holt__catch_up_finish(struct holt_cluster *c);
/* This process has found a log on its disk, and has applied none of it yet. `restore` is borrowed. */
void holt__catch_up_resume(struct holt_cluster *c, const struct holt_raft_restore *restore);
/* The start leaves these committed entries on the disk, to be applied later. */
void holt__catch_up_note_committed(struct holt_cluster *c, const struct holt_raft_entry *entries,
                                   size_t count);
/* The version of the shared objects once those entries are applied. */
uint8_t holt__catch_up_version(const struct holt_cluster *c);
/* This node has discarded the log that it found at its start. */
void holt__catch_up_forget_log(struct holt_cluster *c);
/* Whether the entry at `index` took effect before this node had the state. */
bool holt__catch_up_is_replay(const struct holt_cluster *c, uint64_t index);
/* The entry at `index` is applied next: decide on holt_cluster_is_replaying. */
void holt__catch_up_before_entry(struct holt_cluster *c, uint64_t index);
/* This node has the state, and has applied the entries that it had to. */
void holt__catch_up_end_replay(struct holt_cluster *c);
/* The cluster with this id has not begun yet, so none of its entries is older than this process. */
void holt__catch_up_note_founding(struct holt_cluster *c, uint64_t cluster_id);
/* An entry that this process has proposed was applied. */
void holt__catch_up_note_own_entry(struct holt_cluster *c);

#endif /* HOLT_CLUSTER_CORE_CORE_H */
