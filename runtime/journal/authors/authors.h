/* authors.h - who has written a chain, and whether its entries are taken. Only for journal/ itself.
 *
 * A *proof* is a signature by a node's certificate over the journal's name, a chain's key, and the folder and
 * node that the chain's opening names. It travels in two ways. As entry 2 of the chain it passes holders that
 * know no proofs. As a message it outlives retention, and can be replaced after the keys were issued again.
 * No clock takes part. A note for each author stores the proof and what this holder has concluded. */
#ifndef HOLT_JOURNAL_AUTHORS_H
#define HOLT_JOURNAL_AUTHORS_H

#include "journal/core/core.h"

#define HOLT__PROOF_NAME  "proof"   /* of the entry, whose kind is HOLT_DAG_HORIZON */
#define HOLT__AUTHOR_NOTE "author " /* and the chain's key in hexadecimal digits */

/* From the weakest to the strongest. */
enum holt__verdict { HOLT__UNPROVEN, HOLT__REVOKED, HOLT__PROVEN };

struct holt__judgment {
  enum holt__verdict verdict;
  bool is_denied; /* The certificate lacks the right to append. */
  int64_t from_s; /* The start of the certificate. */
};

struct holt__author {
  uint8_t key[HOLT_DAG_KEY], directory[HOLT_DAG_KEY];
  char node[HOLT_NAME_MAX + 1];     /* As its opening claims. Empty while that cannot be read. */
  char disputed[HOLT_NAME_MAX + 2]; /* The name that readers get for a disputed claim. */

  /* Stored in the note. */
  uint64_t proven_to; /* Entries up to this number are proven. */
  bool is_disputed;   /* It has no proof, and the name is known to belong to another folder. */
  bool is_reissued;   /* The proof has replaced a revoked one, which other holders may still have. */
  struct holt_writer proof;

  struct holt__judgment judgment;
  unsigned judged_with, signed_with; /* Values of `keys_version`. */
  unsigned proof_version;            /* 0 without a proof; it rises with each new one. */
  bool is_disputed_elsewhere;
  bool was_compared, was_refused, was_warned_of;
};

/* authors.c */
/* Never NULL. Valid until holt__authors_forget. */
struct holt__author *holt__author(struct holt_journal *j, uint32_t number);
void holt__authors_forget(struct holt_journal *j);
/* The next refusal of each author is reported, even if an earlier one was. */
void holt__authors_report_again(struct holt_journal *j);
/* Its opening has been admitted, and is not in the store yet. */
void holt__author_opened(struct holt_journal *j, uint32_t number, const struct holt_dag_certificate *opening);
const char *holt__author_name(struct holt__author *author);
bool holt__author_is_own(const struct holt_journal *j, const struct holt__author *author);
void holt__author_save(struct holt_journal *j, const struct holt__author *author);
/* What its proof is worth by the node's present keys. */
struct holt__judgment holt__author_judge(struct holt_journal *j, struct holt__author *author);
/* Keep the proof, which is copied, if it is better than the present one. */
void holt__author_offer(struct holt_journal *j, struct holt__author *author, struct holt_buf proof);
/* The same for the bytes of entry 2, if that is a proof. */
void holt__author_offer_entry(struct holt_journal *j, struct holt__author *author, struct holt_buf bytes);
/* Sign a chain of this node again, if its proof was made with an earlier certificate. */
void holt__author_renew(struct holt_journal *j, struct holt__author *author);
/* Replace `out` with the proof for a chain of this node. It is empty without keys. */
void holt__proof_make(struct holt_journal *j, const uint8_t *key, struct holt_writer *out);
/* A message: the key of a chain, and its proof. Without a proof it says that the sender disputes the name. */
void holt__proof_received(struct holt_journal *j, struct holt_buf message,
                          const struct holt_identity *sender);
/* Find the newest proven chain with the same folder and name. */
bool holt__author_find_proven(struct holt_journal *j, const struct holt__author *author, uint32_t *number);
/* On the worker: copy the commit's conclusions to where the view finds them. */
int holt__authors_write(const struct holt__commit *commit, struct holt_kv_txn *txn);
/* Of this node; NULL without keys. */
const struct holt_identity *holt__own_identity(const struct holt_journal *j);

/* admission.c */
extern const struct holt_dag_gate holt__admission;
/* A NULL identity has every right. */
bool holt__has_right(const struct holt_journal *j, const struct holt_identity *identity,
                     enum holt_right right);
/* Whether it lacks the right to fetch or the right to append. */
bool holt__is_limited(const struct holt_journal *j, const struct holt_identity *identity);
/* Whether this node may fetch only. One with neither right writes a journal that stays on its disk. */
bool holt__is_read_only(const struct holt_journal *j);
/* Whether the neighbour may get entries and tips of the chain with this key. */
bool holt__may_see(struct holt_journal *j, const struct holt__exchange *x, const uint8_t *key);

#endif /* HOLT_JOURNAL_AUTHORS_H */
