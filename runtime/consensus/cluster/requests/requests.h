/* requests.h - the writes and reads of this node, from the call to a definite answer. */
#ifndef HOLT_CLUSTER_REQUESTS_REQUESTS_H
#define HOLT_CLUSTER_REQUESTS_REQUESTS_H

#include "consensus/cluster/peers/peers.h"

void holt__requests_init(struct holt_cluster *c);
void holt__requests_free(struct holt_cluster *c);
/* Propose and ask what waits. */
void holt__requests_turn(struct holt_cluster *c);
/* See to deadlines and retries. Only a member ticks its outbox, too. */
void holt__requests_tick(struct holt_cluster *c);
void holt__outbox_tick(struct holt_cluster *c);

/* What Raft has answered, and what was applied. */
void holt__requests_done(struct holt_cluster *c, const struct holt_raft_done *done);
void holt__requests_applied(struct holt_cluster *c, const struct holt_raft_entry *entry,
                            const struct holt__applied *applied);
/* There is another leader, or a new link to it: all that is open is sent again. */
void holt__requests_retry(struct holt_cluster *c);
/* A snapshot has replaced the state machine. */
void holt__requests_replaced(struct holt_cluster *c);
/* End all requests. An operation that may have been applied ends in HOLT_EUNKNOWN instead of `code`. */
void holt__requests_fail(struct holt_cluster *c, int code);
/* This node rejoins: operations that may have been applied end in HOLT_EUNKNOWN, all others wait for the new
 * membership. */
void holt__requests_carry_over(struct holt_cluster *c);
/* Take a new id for this node's session, which the next operation opens. */
void holt__session_reset(struct holt_cluster *c);

/* What shows that this member has applied all writes that were acknowledged before some moment. */
struct holt__progress {
  uint64_t barrier_tag; /* The highest tag of a barrier that has ended. A barrier draws it when it is sent. */
  uint64_t barrier_as;  /* The id of this member at that time. */
  uint64_t operation;   /* The highest number of an own operation that is applied. */
};
const struct holt__progress *holt__requests_progress(const struct holt_cluster *c);
/* See that a barrier with a higher tag is in flight, if there is a leader. It has no callback. It
 * is given up unless this call is repeated within two election timeouts. */
void holt__reads_want_barrier(struct holt_cluster *c, uint64_t tag);
bool holt__requests_have_leader(const struct holt_cluster *c);

/* The number of operations without an answer. */
size_t holt__ops_count(const struct holt_cluster *c);
/* Whether a caller waits for any operation. */
bool holt__ops_have_caller(const struct holt_cluster *c);
/* Whether no request needs the tick. */
bool holt__requests_are_idle(const struct holt_cluster *c);
/* Submit the entry `head` and `rest` (copied) for a client; `request` may be NULL. Its deadline ends it only
 * while no proposal is open, and its answer is not kept. Returns its number. */
uint64_t holt__op_relay(struct holt_cluster *c, struct holt_cluster_request *request, struct holt_buf head,
                        struct holt_buf rest, enum holt_command_class class, uint64_t timeout_ms);
/* Drop the contexts of the new operation `seq` if they make its entry too large. Its command follows
 * `head_len` bytes. */
void holt__op_fit_contexts(struct holt_cluster *c, uint64_t seq, size_t head_len);

/* Whether an operation that was just submitted can go as a claim; and let it go so. */
bool holt__claims_fit(const struct holt_cluster *c, uint64_t seq);
void holt__claims_add(struct holt_cluster *c, uint64_t seq);
/* `in` stands behind the kind of the message. `from`: NULL for the claims of this node. */
void holt__claims_on_claim(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in);
void holt__claims_on_declined(struct holt_cluster *c, struct holt_reader *in);

/* Give back the jobs that this member has reserved, and is too sick to see. */
void holt__recall_tick(struct holt_cluster *c);
void holt__recall_on_message(struct holt_cluster *c, struct holt__neighbour *from, struct holt_reader *in);

#endif /* HOLT_CLUSTER_REQUESTS_REQUESTS_H */
