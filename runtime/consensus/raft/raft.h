/* raft.h - consensus as one step function: events in, effects out.
 *
 * The Raft of Ongaro and Ousterhout ("In search of an understandable consensus algorithm", 2014) and of
 * Ongaro's thesis (2014; sections are cited where a rule comes from), with pre-vote, check-quorum, leader
 * stickiness, joint membership with learners, ReadIndex, leadership transfer and chunked snapshots.
 *
 * Pure: no I/O, no clock, no chance but a seed, no thread, no global, no allocation but through
 * options.alloc. Whoever drives it performs the effects of each step in this order: write `persist`, send the
 * messages (those with `after_seq` once that persist is durable), apply up to `apply_to`, answer `done`.
 * raft/driver.h does just that. Durations are milliseconds; an index, a term or an id of 0 means "none". */
#ifndef HOLT_RAFT_RAFT_H
#define HOLT_RAFT_RAFT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/buf.h"
#include "base/err.h"

struct holt_raft; /* opaque: raft_impl.h */

/* --- Log entries ---------------------------------------------------------------------------------- */

enum holt_raft_entry_type {
  HOLT_RAFT_NOOP = 1, /* a leader's first entry in its term (thesis 3.6.2, 6.4) */
  HOLT_RAFT_COMMAND,  /* for the state machine */
  HOLT_RAFT_CONF,     /* membership: data is a holt_raft_conf, encoded */
};

/* (client, seq) name an operation for ever, low is the client's oldest one still unanswered: carried for the
 * state machine, which applies each once (raft/sessions.h). */
struct holt_raft_entry {
  uint64_t index, term;
  uint64_t client, seq, low;
  uint64_t stamp_ms;   /* time inside the machine: never goes back, stands still without a leader */
  const uint8_t *data; /* `len` bytes */
  uint32_t len;
  uint8_t type; /* enum holt_raft_entry_type */
  /* In a proposal: `data` is from holt_raft_data_new and never changes, so the log holds it without a copy.
   * In messages and in a restore it is ignored. */
  bool is_counted;
};

/* Room for the data of an entry, with a count of references. Returned: the first reference. */
uint8_t *holt_raft_data_new(size_t len);
void holt_raft_data_drop(const uint8_t *data); /* NULL is nothing. */

/* --- Membership ----------------------------------------------------------------------------------- */

enum {
  HOLT_RAFT_MEMBERS_MAX = 31,         /* learners included */
  HOLT_RAFT_INFLIGHT_MAX = 64,        /* appends under way to one member */
  HOLT_RAFT_APPEND_ENTRIES_MAX = 4096 /* entries in one message */
};

enum holt_raft_member_role {
  HOLT_RAFT_VOTER = 1, /* in both halves of a joint configuration, or in the only one */
  HOLT_RAFT_LEARNER,   /* receives everything, counts nowhere */
  HOLT_RAFT_INCOMING,  /* joint: votes in the new half only */
  HOLT_RAFT_OUTGOING,  /* joint: votes in the old half only, leaves with it */
  HOLT_RAFT_DEMOTED,   /* joint: votes in the old half only, stays as a learner */
};

struct holt_raft_member {
  uint64_t id;       /* an incarnation: never used again once its log is lost */
  uint64_t since;    /* index of the entry that admitted it; tells two admissions of one id apart */
  uint64_t replaces; /* learner: the member that leaves when this one becomes a voter */
  uint8_t role;      /* enum holt_raft_member_role */
  uint8_t priority;  /* 0 to 10: the highest stand for election first */
  bool can_lead;     /* false: votes, but stands for election only to hand on what others lack */
  bool will_vote;    /* learner: made a voter as soon as it has caught up */
};

struct holt_raft_conf {
  uint32_t count;
  bool is_joint;
  struct holt_raft_member members[HOLT_RAFT_MEMBERS_MAX];
};

/* Whether every majority of the voters (of a joint one: the new ones) has a member that may lead. Else those
 * that never lead could be left with what is committed, and nobody to go on from there: such a membership is
 * neither begun nor changed to (HOLT_EINVAL). */
bool holt_raft_can_be_led(const struct holt_raft_conf *conf);

enum holt_raft_change_type {
  HOLT_RAFT_ADD = 1,     /* learner first, voter once caught up; then `replaces` leaves, a learner at once */
  HOLT_RAFT_ADD_LEARNER, /* learner for good */
  HOLT_RAFT_REMOVE,
  HOLT_RAFT_DEMOTE, /* voter to learner */
  HOLT_RAFT_SET,    /* can_lead and priority of a member */
};

struct holt_raft_change {
  uint8_t type; /* enum holt_raft_change_type */
  uint8_t priority;
  bool can_lead;
  uint64_t id, replaces;
};

/* What a snapshot stands for: everything up to `index`, and the committed membership there. */
struct holt_raft_snapshot {
  uint64_t index, term;
  uint64_t size_bytes;
  uint64_t stamp_ms;   /* of the entry at `index` */
  uint64_t conf_index; /* of the entry that made `conf` */
  uint64_t term_start; /* The first entry of `term` has this index; 0: unknown. It is not encoded. */
  struct holt_raft_conf conf;
};

/* --- Messages ------------------------------------------------------------------------------------- */

enum holt_raft_message_type {
  HOLT_RAFT_APPEND = 1,      /* index, log_term: the entry before; entries; commit; epoch */
  HOLT_RAFT_APPEND_REPLY,    /* index: held durably up to; or REJECT: index refused, hint, hint_term; epoch */
  HOLT_RAFT_HEARTBEAT,       /* commit, round; ACKED */
  HOLT_RAFT_HEARTBEAT_REPLY, /* round; index: verified against this leader; epoch */
  HOLT_RAFT_VOTE,            /* index, log_term: the candidate's last entry; PRE, EARLY, TRANSFER */
  HOLT_RAFT_VOTE_REPLY,      /* PRE, REJECT */
  HOLT_RAFT_SNAPSHOT,        /* snapshot, offset, data; epoch. Going out, data is NULL: the driver fills in */
  HOLT_RAFT_SNAPSHOT_REPLY,  /* index: of the snapshot; offset: next byte wanted; epoch */
  HOLT_RAFT_TIMEOUT_NOW,     /* stand for election at once (thesis 3.10) */
  HOLT_RAFT_READ,            /* tag, epoch: a follower asks for a read index; the answer bears both */
  HOLT_RAFT_READ_REPLY,      /* tag, epoch, index, code */
  HOLT_RAFT_FORWARD,         /* entries proposed at a follower; tag, epoch */
  HOLT_RAFT_FORWARD_REPLY, /* tag, epoch, hint: how many; code, index, log_term: where the first was appended
                            */
  HOLT_RAFT_MESSAGE_TYPES
};

enum holt_raft_message_flag {
  HOLT_RAFT_PRE = 1,      /* a pre-vote: nobody's term moves (thesis 9.6) */
  HOLT_RAFT_REJECT = 2,   /* refused */
  HOLT_RAFT_EARLY = 2,    /* of a pre-vote: asked before the time-out, see HOLT_RAFT_EV_LEADER_GONE */
  HOLT_RAFT_TRANSFER = 4, /* the leader itself asked for this election */
  /* Every heartbeat has it. It tells a member of 0.9.0 that it has acknowledged everything up to `commit`. */
  HOLT_RAFT_ACKED = 4,
};

struct holt_raft_message {
  uint8_t type;  /* enum holt_raft_message_type; which fields count stands there */
  uint8_t flags; /* enum holt_raft_message_flag */
  int32_t code;  /* 0 or HOLT_E* */
  uint64_t cluster, from, to, term;
  uint64_t index, log_term, commit, round, epoch, hint, hint_term, tag, offset;
  const struct holt_raft_entry *entries;
  uint32_t count;
  uint32_t len; /* of data; SNAPSHOT going out: the most that may be sent */
  const uint8_t *data;
  const struct holt_raft_snapshot *snapshot;
};

/* Bytes of a message, and back. `entries` (room for `entry_max`) and `snapshot` are the caller's and the
 * decoded message points into them and into `bytes`. HOLT_EPROTOCOL for anything malformed, HOLT_ETOOLARGE
 * for more than `entry_max` entries. */
void holt_raft_message_encode(struct holt_writer *out, const struct holt_raft_message *message);
int holt_raft_message_decode(struct holt_buf bytes, struct holt_raft_message *message,
                             struct holt_raft_entry *entries, uint32_t entry_max,
                             struct holt_raft_snapshot *snapshot);
/* Bytes of one entry; decoding borrows from `in`. What the log on disk holds as well. */
void holt_raft_entry_encode(struct holt_writer *out, const struct holt_raft_entry *entry);
int holt_raft_entry_decode(struct holt_reader *in, struct holt_raft_entry *entry);
void holt_raft_snapshot_encode(struct holt_writer *out, const struct holt_raft_snapshot *snapshot);
int holt_raft_snapshot_decode(struct holt_reader *in, struct holt_raft_snapshot *snapshot);
/* Bytes of a membership, at most HOLT_RAFT_CONF_BYTES; decoding refuses unknown roles and double ids. */
enum { HOLT_RAFT_CONF_BYTES = 2 + HOLT_RAFT_MEMBERS_MAX * 28 };
size_t holt_raft_conf_encode(uint8_t out[HOLT_RAFT_CONF_BYTES], const struct holt_raft_conf *conf);
int holt_raft_conf_decode(struct holt_buf bytes, struct holt_raft_conf *conf);
/* The position of a member in `conf`; -1: it is not there. */
int holt_raft_conf_find(const struct holt_raft_conf *conf, uint64_t id);

/* --- Life ----------------------------------------------------------------------------------------- */

/* Like realloc(3): size 0 frees, NULL means no memory. */
typedef void *(*holt_raft_alloc_cb)(void *arg, void *old, size_t size_bytes);

enum { HOLT_RAFT_TAIL_BYTES = 16 << 20 };
enum { HOLT_RAFT_ENTRY_BYTES = 112 }; /* An entry takes this much memory beside its data. */

struct holt_raft_options {
  uint64_t self, cluster; /* ids, never 0 */
  uint64_t seed;          /* for election time-outs */
  uint32_t election_ms;   /* time-outs are drawn from [election, 2 election) */
  uint32_t heartbeat_ms;  /* at most a third of election_ms */
  uint32_t stall_ms;      /* a leader hands over to a member that was healthier so long; 0: election_ms */
  uint32_t append_bytes;  /* payload of one append; one entry may exceed it */
  uint32_t chunk_bytes;   /* of one piece of a snapshot */
  uint32_t inflight_messages, inflight_bytes; /* per member */
  uint32_t inflight_total_bytes;              /* of all members together: each has an equal share */
  uint32_t snapshot_window_bytes;             /* chunks under way, to all members together; 0: one to each */
  uint32_t uncommitted_bytes;                 /* beyond, proposals are refused with HOLT_EBUSY */
  uint32_t reads_max;                         /* reads waiting at once; beyond, HOLT_EBUSY */
  uint32_t keep_entries;                      /* retained entries before a snapshot, for members that lag, */
  uint64_t keep_bytes;                        /* and no more than that many bytes of them */
  bool lease_reads;                           /* answer reads on a lease: trusts everybody's clock rate */
  holt_raft_alloc_cb alloc;                   /* NULL: realloc and free */
  void *alloc_arg;
  /* The log stays in memory up to this size plus a sixteenth of the snapshot. Beyond that, it keeps only the
   * entries that are not applied yet, and those that a member lacks: see holt_raft_retain_after. */
  uint64_t tail_bytes;
  /* How many entries one counts as, if it carries several operations: at least 1. NULL: always 1. */
  uint32_t (*weigh)(const struct holt_raft_entry *entry);
};

/* Sensible values for everything but self, cluster and seed. */
void holt_raft_options_default(struct holt_raft_options *options);

/* What the log store found. Entries follow the base without a gap; all is copied. */
struct holt_raft_restore {
  uint64_t term, vote;
  const struct holt_raft_snapshot *snapshot; /* NULL: none */
  /* The entries from the snapshot up to this one are committed, and the driver reads them from the disk.
   * NULL: the snapshot, or index 0, is the base. */
  const struct holt_raft_snapshot *base;
  const struct holt_raft_entry *entries;
  size_t count;
  uint64_t commit;      /* known to be committed up to here; 0: only what the snapshot covers */
  uint64_t rolled_back; /* see holt_raft_persist: this member takes no part in the cluster */
};

/* `restore` may be NULL: an empty log. Errors: HOLT_EINVAL for options or a restore that make no sense,
 * HOLT_ENOMEM. */
int holt_raft_new(const struct holt_raft_options *options, const struct holt_raft_restore *restore,
                  uint64_t now_ms, struct holt_raft **out);
void holt_raft_free(struct holt_raft *raft);

/* --- Events --------------------------------------------------------------------------------------- */

/* From best to worst. Members send these numbers to each other. */
enum holt_health { HOLT_HEALTHY, HOLT_SLOW, HOLT_STALLED, HOLT_FAILED };

enum holt_raft_event_type {
  HOLT_RAFT_EV_TIME = 1,  /* the deadline of the last update has come */
  HOLT_RAFT_EV_BOOTSTRAP, /* conf: begin a cluster; only an empty member, only on somebody's order */
  HOLT_RAFT_EV_RECEIVE,   /* message */
  HOLT_RAFT_EV_PROPOSE,   /* entries (of type COMMAND: client, seq, low, data), count, tag: of the first, then
                             counting up */
  HOLT_RAFT_EV_READ,      /* tag */
  HOLT_RAFT_EV_CHANGE,    /* changes, count, tag */
  HOLT_RAFT_EV_TRANSFER,  /* id: hand leadership to it; 0: to the best */
  HOLT_RAFT_EV_PERSISTED, /* seq: that persist and all before are durable */
  HOLT_RAFT_EV_APPLIED,   /* index */
  HOLT_RAFT_EV_SNAPSHOT_TAKEN,  /* snapshot: durable here (see holt_raft_snapshot_at) */
  HOLT_RAFT_EV_SNAPSHOT_STORED, /* code 0: the received one is durable and restored; else it could not be */
  HOLT_RAFT_EV_SNAPSHOT_GONE,   /* id: what was to be sent to it is not there any more; begin again */
  HOLT_RAFT_EV_UNREACHABLE,     /* id: messages to it may have been lost */
  HOLT_RAFT_EV_DISK_FAILED,     /* nothing can be persisted any more: never votes, acks or leads again */
  HOLT_RAFT_EV_STEP_DOWN,       /* hand over when possible, be a follower */
  HOLT_RAFT_EV_OVERTAKEN,       /* id: a heartbeat to it has passed messages that are still on their way */
  HOLT_RAFT_EV_LEADER_GONE,     /* id: its connection closed, and a new one was refused */
  HOLT_RAFT_EV_HEALTH,          /* id (this member or another), health, sync_ms: how long its disk takes */
  HOLT_RAFT_EV_SNAPSHOT_FROZEN, /* snapshot: the answer to wants_frozen; it need not be durable */
};

struct holt_raft_event {
  enum holt_raft_event_type type;
  uint64_t now_ms; /* monotonic */
  const struct holt_raft_message *message;
  const struct holt_raft_entry *entries;
  const struct holt_raft_change *changes;
  const struct holt_raft_conf *conf;
  const struct holt_raft_snapshot *snapshot;
  size_t count;
  uint64_t tag, id, seq, index;
  int code;
  enum holt_health health;
  uint32_t sync_ms;
};

/* --- Effects -------------------------------------------------------------------------------------- */

enum holt_raft_role { HOLT_RAFT_FOLLOWER, HOLT_RAFT_PRE_CANDIDATE, HOLT_RAFT_CANDIDATE, HOLT_RAFT_LEADER };

/* To be written in this order, in one piece: all of it counts or nothing. */
struct holt_raft_persist {
  uint64_t seq;  /* 0: nothing to write; else one more than the last */
  bool has_vote; /* write term and vote */
  uint64_t term, vote;
  const struct holt_raft_snapshot *snapshot; /* NULL: none; what it covers may be dropped */
  bool is_reset;                             /* the whole log is replaced by the snapshot */
  uint64_t truncate_from;                    /* 0: none; entries from here on are void */
  const struct holt_raft_entry *entries;
  size_t count;
  uint64_t rolled_back; /* a leader wanted this committed entry dropped: reported at every start; 0: none */
};

struct holt_raft_output {
  struct holt_raft_message message;
  uint64_t after_seq; /* send once that persist is durable; 0: now */
};

enum holt_raft_done_type {
  HOLT_RAFT_DONE_PROPOSE = 1, /* code 0: appended at (index, term), the answer is its being applied;
                                 HOLT_EUNKNOWN: it may yet commit; any other: definitely not appended */
  HOLT_RAFT_DONE_READ,        /* code 0: serve it once `index` is applied */
  HOLT_RAFT_DONE_CHANGE,      /* code 0: appended at (index, term) */
};

struct holt_raft_done {
  enum holt_raft_done_type type;
  int code;
  uint64_t tag, index, term;
};

/* A piece of a snapshot that arrived. `is_last`: make it durable, restore it, then say SNAPSHOT_STORED. */
struct holt_raft_part {
  const struct holt_raft_snapshot *snapshot; /* NULL: no piece in this update */
  uint64_t offset;                           /* 0: begin anew */
  const uint8_t *data;
  uint32_t len;
  bool is_last;
};

/* Why a raft has stopped. */
enum holt_raft_end {
  HOLT_RAFT_END_NONE,
  HOLT_RAFT_END_BROKEN,    /* an invariant does not hold */
  HOLT_RAFT_END_OVERRULED, /* a leader lacks an entry that this member knows to be committed: another member
                              came back with older data. It keeps what it has, and must stop the same way
                              after a restart (persist.rolled_back); what is committed may still be applied */
  HOLT_RAFT_END_OUTDATED,  /* it came back without entries that it had acknowledged: it may rejoin under
                              another id */
};

/* Everything in it is borrowed until the next call on the same raft. */
struct holt_raft_update {
  uint64_t deadline_ms; /* when the next EV_TIME is due */
  struct holt_raft_persist persist;
  const struct holt_raft_output *out;
  size_t out_count;
  uint64_t apply_to; /* apply entries up to here, in order (holt_raft_entry_at) */
  uint64_t
      note; /* commit index for the log to store (restore.commit): committed and durable here; 0: not known */
  const struct holt_raft_done *done;
  size_t done_count;
  struct holt_raft_part part;
  bool wants_frozen;      /* A member needs a snapshot: freeze the applied state, and say SNAPSHOT_FROZEN. */
  uint64_t sending_index; /* Members receive the frozen state of this index. Any other may be dropped. */
  enum holt_raft_role role;
  uint64_t leader, term, commit;
  bool conf_changed;
  const char *fatal; /* the reason why it has ended: stop, and keep the files for an analysis */
  enum holt_raft_end end;
};

/* The only thing that changes a raft. Returns 0; HOLT_ENOMEM: nothing was done, an event of the driver's own
 * (TIME, PERSISTED, APPLIED, SNAPSHOT_*) must be repeated, a message counts as lost; HOLT_EINVAL: the event
 * makes no sense here and did nothing, but time passed before it: the update counts as ever (a leader that
 * gets no answers steps down and refuses its reads); HOLT_EINTERNAL: see update->fatal, from this call on;
 * only persist.rolled_back is still to be written. */
int holt_raft_step(struct holt_raft *raft, const struct holt_raft_event *event,
                   struct holt_raft_update *update);

/* --- Questions ------------------------------------------------------------------------------------ */

struct holt_raft_peer_status {
  uint64_t id, match, next, heard_ms;
  uint8_t state;     /* 0 probe, 1 replicate, 2 snapshot */
  bool has_answered; /* It has answered in this term. Until then `heard_ms` is the start of the term. */
};

struct holt_raft_status {
  enum holt_raft_role role;
  bool is_failed, is_installing, is_transferring;
  enum holt_raft_end end;
  uint64_t term, vote, leader, first, last, stable, commit, applied, snapshot_index, conf_index;
  uint64_t sending_index; /* the frozen state that members are receiving; 0: none */
  uint64_t uncommitted_bytes, log_bytes, refused_messages;
  uint64_t trip_ms; /* The slowest answer of a voter since this member heard a leader. */
  size_t reads, peer_count;
  struct holt_raft_peer_status peers[HOLT_RAFT_MEMBERS_MAX]; /* of a leader */
};

void holt_raft_status(const struct holt_raft *raft, struct holt_raft_status *out);
/* Whether the state at `applied` serves a linearizable read now, without a message: this member is the only
 * voter, leads, and has applied all that is committed. */
bool holt_raft_confirms_alone(const struct holt_raft *raft, uint64_t applied);
/* The time stamp that an entry proposed here would get at `now_ms`, if this member leads. */
uint64_t holt_raft_stamp_ms(const struct holt_raft *raft, uint64_t now_ms);
/* The time stamps of this leader omit the time from `limit_ms` until the next call. 0 means no limit, as for
 * a new leader. Time stamps never go back. */
void holt_raft_limit_stamps(struct holt_raft *raft, uint64_t now_ms, uint64_t limit_ms);
/* Withdraw the last limit: the time that has passed beyond it counts after all. */
void holt_raft_lift_stamp_limit(struct holt_raft *raft);
/* The last entry that is applied here, and that no member lacks as far as this one knows. */
uint64_t holt_raft_last_unneeded(const struct holt_raft *raft);
/* A follower keeps the entries after `index` in memory, until the next call or its next snapshot. With
 * UINT64_MAX it keeps only its tail. */
void holt_raft_retain_after(struct holt_raft *raft, uint64_t index);
/* A simulation has skipped so much time, in which no member was silent. Time stamps count it. */
void holt_raft_postpone(struct holt_raft *raft, uint64_t skipped_ms);
/* The entry at `index`, borrowed until the next step; NULL when it is not in memory. */
const struct holt_raft_entry *holt_raft_entry_at(const struct holt_raft *raft, uint64_t index);
uint32_t holt_raft_entry_weight(const struct holt_raft *raft, const struct holt_raft_entry *entry);
const struct holt_raft_conf *holt_raft_conf(const struct holt_raft *raft);
/* The newest one taken or installed, durable or not; borrowed until the next step. Index 0: none. */
const struct holt_raft_snapshot *holt_raft_newest_snapshot(const struct holt_raft *raft);
/* Term and membership for a snapshot of everything up to `index` (at most what was applied).
 * HOLT_ENOTFOUND when that is not in memory any more. */
int holt_raft_snapshot_at(const struct holt_raft *raft, uint64_t index, struct holt_raft_snapshot *out);
/* Make `snapshot` stand for the state after `entry`, which is its next one. Its size stays. */
void holt_raft_snapshot_advance(struct holt_raft_snapshot *snapshot, const struct holt_raft_entry *entry);

#endif /* HOLT_RAFT_RAFT_H */
