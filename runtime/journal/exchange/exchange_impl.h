/* exchange_impl.h - the state of the exchanges of a journal. Only for exchange/ itself. */
#ifndef HOLT_JOURNAL_EXCHANGE_EXCHANGE_IMPL_H
#define HOLT_JOURNAL_EXCHANGE_EXCHANGE_IMPL_H

#include "journal/exchange/exchange.h"

/* The flags of a message. */
enum {
  ASKS = 1,       /* answer with all that you have */
  ONE_WAY = 4,    /* the sender takes no entries */
  WAITS = 8,      /* the last message of a full "have" that has no end yet */
  PROOF = 32,     /* the message is the key of a chain and its proof: see authors/authors.h */
  TAKES_ALL = 64, /* a list of folders that the sender has sent earlier is void */
  /* Every message has these flags. Only 0.9.0 reads them: it does without withheld authors, proofs and
   * majorities if the respective flag is missing. */
  FEATURES = 2 | 16 | 128
};

/* Types of messages, after those of dag/exchange.h. */
enum { MAJORITY_QUESTION = 6, MAJORITY_ANSWER = 7, ON_DISK = 8 };
enum { MARK_BYTES = HOLT_DAG_KEY + 8, MARKS_MAX = 256 };
/* The reason in the answer by which a replica says that it is in memory. The protocol fixes these words. */
#define IN_MEMORY "it has no data directory"

/* The entries of an author up to a number. */
struct holt__mark {
  uint8_t author[HOLT_DAG_KEY];
  uint64_t number, since_ms;
};

struct holt__marks {
  struct holt__mark *list;
  size_t count;
};

struct holt__majority {
  struct holt__marks awaited; /* By this node, the oldest first. */
  size_t question_count;      /* Neighbours that wait for an answer. */
  struct holt_timer timer;
  bool is_tick, has_news, has_warned, is_required;
};

struct holt__exchanges {
  struct holt_list list;
  struct holt_writer out; /* The message that is being made. */
  struct holt__majority majority;
  struct holt_timer deferral_timer;
};

/* The runs of a neighbour are dropped while others may send what it no longer has. */
struct holt__deferral {
  bool is_active, has_begun;
  uint64_t begun_ms;        /* When the first one of this connection began. */
  struct holt_dag_ref last; /* The last entry that its run would give up. */
};

/* A pass over all chains, for the proofs that were reissued. */
struct holt__proof_pass {
  bool is_active;
  uint32_t chain;                 /* The next one to look at. */
  uint32_t read_to;               /* A worker has read the openings of the chains below it. */
  struct holt_journal_page *page; /* Owned, or NULL: it reads the next ones. */
};

struct holt__exchange {
  struct holt_list node;
  struct holt__journal_peer *peer;
  struct holt__replica *replica;   /* Owned. */
  uint64_t cursor;                 /* The next position to look at. */
  struct holt_journal_page *page;  /* Owned, or NULL: the entries from the cursor on, read by a worker. */
  bool is_seeking;                 /* The page will tell where the cursor belongs. */
  uint64_t range_next, range_to;   /* The numbers of `range_chain` that were asked for. */
  size_t portion;                  /* The size of the next run: see holt_link_portion. */
  uint32_t range_chain;            /* HOLT_DAG_NO_CHAIN: none. */
  enum holt_dag_interest interest; /* By the flags of its last message. */
  bool owes_greeting;
  bool owes_end;      /* Our last full HAVE had none. */
  bool was_caught_up; /* That is told once a connection. */
  bool may_fetch;
  struct holt__proof_pass proof_pass;
  struct holt_writer proofs_sent; /* `proof_version` + 1 of each author, 4 bytes each. */
  bool is_on_disk, owes_question, has_asked;
  uint64_t begun_ms;                   /* When its last full HAVE came. */
  struct holt_writer question, answer; /* The marks that it waits for, and what it was told of them. */
  struct holt__marks vouched;          /* What it has answered. */
  char *reason;                        /* Why it cannot vouch for more; or NULL. */
  uint64_t active_ms;                  /* When it was last asked for entries, or brought a run. */
  struct holt__deferral deferral;
};

static inline struct holt_dag_link *link_of(const struct holt__exchange *x) {
  return holt__replica_link(x->replica);
}

/* --- announce.c ----------------------------------------------------------------------------------------- */

/* Begin a message in `out`, and send it. */
void holt__exchange_begin(struct holt_journal *j, uint8_t flags);
void holt__exchange_post(struct holt_journal *j, const struct holt__exchange *x);
/* Whether the neighbour may get entries of the chain with this key. */
bool holt__exchange_may_see(struct holt_journal *j, const struct holt__exchange *x, const uint8_t *key);
/* Whether it may learn how far that chain is stored. */
bool holt__exchange_may_confirm(struct holt_journal *j, const struct holt__exchange *x, const uint8_t *key);
/* Append the author's horizon to `refs`, unless the neighbour has it. */
void holt__exchange_note_horizon(struct holt__exchange *x, uint32_t author, struct holt_writer *refs);
/* Frees `refs`. */
void holt__exchange_post_horizons(struct holt_journal *j, struct holt__exchange *x, struct holt_writer *refs);
void holt__exchange_tell_horizons(struct holt_journal *j, struct holt__exchange *x);
/* News of these tips, as far as the neighbour wants them; with none at all, the greeting. */
void holt__exchange_tell_tips(struct holt_journal *j, const struct holt__exchange *x,
                              const struct holt_dag_ref *refs, size_t count);
/* Call it before anything that shows which entries are here. */
void holt__exchange_tell_if_in_memory(struct holt_journal *j, const struct holt__exchange *x);
void holt__exchange_tell_all(struct holt_journal *j, struct holt__exchange *x);
/* A neighbour that knows nothing of the author needs this first. */
void holt__exchange_send_opening(struct holt_journal *j, struct holt__exchange *x, uint32_t chain);
/* What is known of an author's name goes once a connection, and again with each new proof. */
void holt__exchange_tell_proof(struct holt_journal *j, struct holt__exchange *x, uint32_t number);
/* Each turn. If they are owed, send the successors of revoked proofs for chains that the neighbour has. */
void holt__exchange_tell_reissued(struct holt_journal *j, struct holt__exchange *x);
void holt__exchange_end_proof_pass(struct holt__exchange *x);
void holt__exchange_ask(struct holt_journal *j, const struct holt__exchange *x,
                        const struct holt_dag_ref *ref);

/* --- defer.c -------------------------------------------------------------------------------------------- */

void holt__deferral_init(struct holt_journal *j);
/* Each turn. If the neighbour's deferral is over, ask it to send its runs again. */
void holt__deferral_review(struct holt_journal *j, struct holt__exchange *x);

/* --- vouch.c -------------------------------------------------------------------------------------------- */

struct holt__voters;
int holt__vouch_hear(struct holt_journal *j, struct holt__exchange *x, struct holt_buf question);
/* Answer the neighbour's question if all is confirmed; at a tick also in part. */
void holt__vouch_answer(struct holt_journal *j, const struct holt__voters *voters, struct holt__exchange *x,
                        bool is_tick);
bool holt__vouch_has_note(struct holt_journal *j, const uint8_t *directory);
void holt__vouch_remove_note(struct holt_journal *j, const uint8_t *directory);
void holt__vouch_forget(struct holt_journal *j, struct holt__exchange *x);

/* --- majority.c ----------------------------------------------------------------------------------------- */

void holt__majority_init(struct holt_journal *j);
/* The neighbour has sent a full HAVE; its exchange is closed. */
void holt__majority_begin(struct holt_journal *j, struct holt__exchange *x);
void holt__majority_end(struct holt_journal *j, struct holt__exchange *x);
/* A message of one of the three types. */
int holt__majority_receive(struct holt_journal *j, struct holt__exchange *x, struct holt_buf body);

/* --- send.c --------------------------------------------------------------------------------------------- */

/* Move the cursor to the first entry that the neighbour lacks. */
void holt__exchange_put_cursor(struct holt_journal *j, struct holt__exchange *x);
/* Free the page, and cancel its read. */
void holt__exchange_drop_page(struct holt__exchange *x);
/* Send entries as far as there is credit. True: there is more to send than the loop should wait for. */
bool holt__exchange_pump(struct holt_journal *j, struct holt__exchange *x);

#endif /* HOLT_JOURNAL_EXCHANGE_EXCHANGE_IMPL_H */
