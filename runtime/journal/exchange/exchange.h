/* exchange.h - one journal and its neighbours: telling what is here, sending what they lack.
 *
 * - A connection begins with what each side has. Then one cursor a neighbour walks the arrival log and sends
 * what that one lacks, as far as there is credit: catching up and being live are the same.
 * - A greeting comes before that, so that each side knows which authors the other is interested in. A side
 * that withholds authors ends its full "have" only when it has heard which of them the other knows.
 * - What is told is durable: a full "have" waits until no commit is under way, later news are made from the
 * entries of the commit.
 * - A neighbour whose certificate has no right to the journal is told and sent nothing. One that may only
 * append is treated as one that only sends, and can ask for its own entries only.
 * - Message: name of the journal, a byte of flags, then one message of dag/exchange.h, or a proof. */
#ifndef HOLT_JOURNAL_EXCHANGE_EXCHANGE_H
#define HOLT_JOURNAL_EXCHANGE_EXCHANGE_H

#include "journal/peers/replicas.h"

struct holt__exchange; /* One journal with one neighbour. */

/* What a message leaves for other modules to do. */
struct holt__received {
  enum {
    HOLT__GOT_NOTHING,
    HOLT__GOT_RUN,
    HOLT__GOT_PROOF,
    HOLT__GOT_TIPS,      /* The neighbour has told of entries that it holds. */
    HOLT__GOT_FULL_HAVE, /* The same, and it has told all. */
    HOLT__GOT_HORIZON
  } kind;
  struct holt_buf horizon; /* Borrowed from the message. */
};

void holt__exchanges_init(struct holt_journal *j);
/* Closes those that are left. */
/* A full HAVE may name entries whose hashes only the disk has. Returns a page for which a worker looks them
 * up before the message is received, or NULL if there are none. */
struct holt_journal_page *holt__exchange_prefetch(struct holt_journal *j, uint8_t flags, struct holt_buf body,
                                                  void (*cb)(void *arg), void *arg);
void holt__exchanges_stop(struct holt_journal *j);
void holt__exchanges_free(struct holt_journal *j);
/* The index was replaced, and the replicas are linked to the new one. */
void holt__exchanges_reset(struct holt_journal *j);
/* Send what is owed or lacked. `is_settled`: all that the index has is durable. */
void holt__exchanges_turn(struct holt_journal *j, bool is_settled);
/* These tips are durable here now. */
void holt__exchanges_announce(struct holt_journal *j, const struct holt_dag_ref *refs, size_t count);

/* Whether the peer's present certificate has a right to this journal. */
bool holt__exchange_is_allowed(const struct holt_journal *j, struct holt__journal_peer *peer);
/* Begin with this peer, if that is allowed. `asks`: it shall tell all it has, for it may have told us before
 * we listened. */
void holt__exchange_open(struct holt_journal *j, struct holt__journal_peer *peer, bool asks);
/* Tell the neighbour that this node is no holder until its next full HAVE. */
void holt__exchange_withdraw(struct holt_journal *j, const struct holt__exchange *x);
void holt__exchange_close(struct holt_journal *j, struct holt__exchange *x);
/* Both give NULL if there is none. */
struct holt__exchange *holt__exchange_first(const struct holt_journal *j);
struct holt__exchange *holt__exchange_of(const struct holt_journal *j, const struct holt__journal_peer *peer);
/* NULL: the node of that name is not linked, or has not told its tips. */
const struct holt__exchange *holt__exchange_named(const struct holt_journal *j, const char *name);
/* Whether the author of this chain waits for a majority, so that a member must keep what that lacks. */
bool holt__exchange_is_owed(struct holt_journal *j, uint32_t chain);
struct holt__replica *holt__exchange_replica(const struct holt__exchange *x);
/* Call this for each checked run. True: drop the run, because it or an earlier one would give up entries that
 * another neighbour may send. It comes again if it is still lacked after the wait. */
bool holt__exchange_defers(struct holt_journal *j, struct holt__exchange *x, const struct holt_dag_run *run);
/* A run of this neighbour was admitted, or was here already. */
void holt__exchange_has_supplied(struct holt_journal *j, struct holt__exchange *x);
/* `out` counts after an error too. */
int holt__exchange_receive(struct holt_journal *j, struct holt__exchange *x, uint8_t flags,
                           struct holt_buf body, struct holt__received *out);

/* Ask one neighbour, or all, for an entry that is damaged here. `before` is the nearest whole entry before
 * it; its number is 0 if there is none. */
void holt__exchange_request(struct holt_journal *j, const struct holt__exchange *x,
                            const struct holt_dag_ref *ref, const struct holt_dag_ref *before);
void holt__exchanges_request(struct holt_journal *j, const struct holt_dag_ref *ref,
                             const struct holt_dag_ref *before);

#endif /* HOLT_JOURNAL_EXCHANGE_EXCHANGE_H */
