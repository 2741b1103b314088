/* requests_impl.h - the state of requests/, and what its files offer to each other. */
#ifndef HOLT_CLUSTER_REQUESTS_REQUESTS_IMPL_H
#define HOLT_CLUSTER_REQUESTS_REQUESTS_IMPL_H

#include "consensus/cluster/requests/requests.h"

/* Where the last proposal of an operation is: see outbox.c. */
enum holt__op_place { OP_HERE, OP_SENT, OP_APPENDED };

/* An operation of this node, from submit to its answer. */
struct holt__op {
  struct holt_list node;                /* in ops or answered.ops, in order of seq */
  struct holt_list queue;               /* in unsent, while it waits to be proposed */
  struct holt_cluster_request *request; /* NULL: no caller waits */
  uint64_t seq, deadline_ms, sent_ms;
  uint64_t hold_ends_ms; /* From then on it passes holt_cluster_hold_from. */
  uint64_t committed_at; /* its index, if holt_cluster_committed has come by it; else 0 */
  uint64_t declined_at;  /* claim.c: the index that it waits for */
  enum holt__op_place place;
  enum holt_command_class class; /* HOLT_COMMAND_INVALID also while it is not known. */
  uint32_t tries_open;           /* proposals under way that may have been appended */
  uint32_t tries_doubtful; /* … when the first was denied: as many more denials may be of a whole batch */
  bool is_apart;           /* was denied: to be proposed by itself … */
  bool was_alone;          /* … as it was the last time */
  bool is_claimed;         /* one of the open tries is a CLAIM; at a client: its first try may be */
  bool is_relayed;         /* for a client: see holt__op_relay */
  bool is_forgotten;       /* no caller waits for its outcome */
  bool is_upkeep;          /* See holt_cluster_submit_upkeep. */
  bool is_unshared;        /* See holt_cluster_unshare. */
  bool is_oldest;          /* It began while no operation was open, so it releases all earlier answers. */
  bool is_answered;        /* kept for holt_cluster_outcome only */
  int code;
  struct holt_buf answer; /* then: ours */
  size_t answer_bytes;    /* unless it is OP_HERE: the size that its answer is expected to have */
  size_t len;
  uint8_t *command; /* Counted (raft.h), and held until it is answered. The kind of its entry is in front. */
};

/* See outbox.c. */
#define HOLT__SESSION_TAG                                                                                    \
  UINT64_MAX /* Of the proposal that opens the session; no operation has this number. */

struct holt__outbox {
  uint64_t bytes;              /* of the operations that are not OP_HERE */
  uint64_t answer_bytes;       /* that their answers are expected to have */
  uint64_t unread_bytes;       /* of the answers of this turn, which their callers have yet to take */
  uint64_t term;               /* in which those were proposed */
  uint64_t moved_ms;           /* when the leader last answered one, or the link still held some */
  uint64_t answered_ms;        /* the latest sent_ms of those that it has answered */
  uint64_t paused_ms;          /* after a refusal nothing is proposed until then; 0: no pause */
  uint64_t period_ms;          /* when the present period ends */
  uint64_t ended_bytes[2];     /* of the operations that left the window: in this period, in the last one */
  uint32_t refusals, silences; /* in a row */
  bool has_leader_resigned;    /* The last answer said so, before this node's own timeout. */
  uint64_t busy_until_ms;      /* The leader counts as too busy to open the session, as in a hand-over. */
};

/* claim.c */
struct holt__claims {
  struct holt_list unsent, declined;   /* struct holt__op by queue */
  struct holt_list accepted;           /* at the leader: proposed in `accepted_term`, by index */
  struct holt_map counts;              /* the hash of a queue's name -> how many of those are for it */
  uint64_t accepted_term, accepted_as; /* … and under this id */
};

struct holt__requests {
  struct holt__progress progress;
  /* session.c */
  uint64_t client; /* the id of the session */
  bool is_session_open;
  uint64_t session_asked_ms, label_asked_ms;
  uint64_t repeats; /* Of these two proposals. */

  /* operations.c */
  uint64_t next_seq;
  uint64_t held_from;           /* See holt_cluster_hold_from. */
  uint64_t passed_to;           /* The operations up to this number are not held. */
  struct holt_list ops, unsent; /* struct holt__op, by `node` and by `queue` */
  struct holt_map op_by_seq;
  size_t op_count;
  /* Operations that were answered after their callers had left. They only keep their outcomes, and have their
   * own list so that no write or tick passes over them. `op_count` includes them. */
  struct {
    struct holt_list ops;
    size_t count;
    uint64_t large_bytes; /* The total size of the large answers. */
  } answered;
  uint64_t own_bytes;        /* of the commands of this node's own operations */
  uint64_t kept_bytes;       /* The size of the received answers that this node's session may still keep. */
  uint64_t answered_ms;      /* When the last of them came. */
  bool has_too_large;        /* among `unsent` */
  bool has_new_upkeep;       /* There may be upkeep in `unsent` that is not at its front yet. */
  uint64_t looked_to;        /* holt_cluster_committed has read the log up to this index */
  struct holt_list outcomes; /* the requests of holt_cluster_outcome */

  struct holt__outbox outbox;
  uint64_t window_bytes_max, answer_bytes_max; /* what the memory allows: see agreed.h */
  struct holt__claims claims;
  uint64_t recalled_ms; /* when recall.c last asked */

  /* reads.c */
  struct holt_list reads;
  struct holt_list ready, awaiting_state; /* the requests of holt_cluster_ready and _await_state */
};

/* --- waiting.c ----------------------------------------------------------------------------------------- */

void holt__request_begin(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t timeout_ms);
/* Whether operations and reads may go to it too: they wait for a version that is served. */
bool holt__requests_may_send(const struct holt_cluster *c);

/* --- outbox.c ------------------------------------------------------------------------------------------ */

/* Propose what waits in `unsent`, as far as the window allows. */
void holt__outbox_send(struct holt_cluster *c);
/* Move the upkeep in `unsent` to its front. */
void holt__outbox_advance_upkeep(struct holt_cluster *c);
/* At each tick: the window follows what has been applied lately. */
void holt__outbox_age_window(struct holt_cluster *c, uint64_t now);
/* The operation waits for no leader any more, and takes no part of the window. */
void holt__outbox_remove(struct holt_cluster *c, struct holt__op *op);
/* The leader's answer to a proposal. `on_denied` runs for each of its operations that is certainly denied. */
void holt__outbox_answered(struct holt_cluster *c, const struct holt_raft_done *done,
                           void (*on_denied)(struct holt_cluster *c, struct holt__op *op));
/* It is OP_HERE again; holt_cluster_line_up puts those back into `unsent`. */
void holt__outbox_bring_back(struct holt_cluster *c, struct holt__op *op);
/* One of its proposals was in the log without effect: it goes again. */
void holt__outbox_postpone(struct holt_cluster *c, struct holt__op *op);
/* Any proposal may be lost: all go again, in their order. */
void holt__outbox_restart(struct holt_cluster *c);
/* The number of the oldest operation that may still be asked about. */
uint64_t holt__outbox_lowest(const struct holt_cluster *c);
/* For an operation that goes to the leader another way: true if the window has room; it is OP_SENT then. */
bool holt__outbox_admit(struct holt_cluster *c, struct holt__op *op, uint64_t lowest);

/* --- operations.c -------------------------------------------------------------------------------------- */

/* Answer the caller. Without a caller, a known outcome stays for holt_cluster_outcome. */
void holt__op_end(struct holt_cluster *c, struct holt__op *op, int code, struct holt_buf answer);
void holt__ops_end_sent(struct holt_cluster *c);
void holt__ops_end_too_large(struct holt_cluster *c);
void holt__ops_expire(struct holt_cluster *c, uint64_t now);
void holt__ops_forget_orphans(struct holt_cluster *c);
/* If this node is idle, and its session keeps large answers, send an empty write so that it forgets them. */
void holt__ops_release_answers(struct holt_cluster *c, uint64_t now);
void holt__ops_fail(struct holt_cluster *c, int code);
void holt__outcomes_answer(struct holt_cluster *c);
void holt__outcomes_fail(struct holt_cluster *c);

/* --- session.c ----------------------------------------------------------------------------------------- */

/* Each repeats its proposal until the log has it. */
void holt__session_ask(struct holt_cluster *c);
void holt__session_ask_label(struct holt_cluster *c);

/* --- reads.c ------------------------------------------------------------------------------------------- */

void holt__reads_send(struct holt_cluster *c);
void holt__reads_done(struct holt_cluster *c, const struct holt_raft_done *done);
/* Answer the requests for which enough is applied. */
void holt__reads_answer(struct holt_cluster *c);
/* Ask again for the indexes that are missing; for all indexes. */
void holt__reads_retry(struct holt_cluster *c);
void holt__reads_restart(struct holt_cluster *c);
void holt__reads_repeat(struct holt_cluster *c, uint64_t now);
void holt__reads_expire(struct holt_cluster *c, uint64_t now, int code);
void holt__reads_fail(struct holt_cluster *c, int code);

/* --- claim.c ------------------------------------------------------------------------------------------- */

void holt__claims_init(struct holt_cluster *c);
void holt__claims_free(struct holt_cluster *c);
/* Send the claims that wait, and answer the declined ones. */
void holt__claims_turn(struct holt_cluster *c);

#endif /* HOLT_CLUSTER_REQUESTS_REQUESTS_IMPL_H */
