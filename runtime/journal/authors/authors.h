/* authors.h - who has written a chain, and whether its entries are taken.
 *
 * A *proof* is a signature by a node's certificate over the journal's name, a chain's key, and the folder and
 * node that the chain's opening names. It travels in two ways. As entry 2 of the chain it passes holders that
 * know no proofs. As a message it outlives retention, and can be replaced after the keys were issued again.
 * No clock takes part. A note for each author stores the proof and what this holder has concluded. */
#ifndef HOLT_JOURNAL_AUTHORS_AUTHORS_H
#define HOLT_JOURNAL_AUTHORS_AUTHORS_H

#include "journal/core/core.h"

#define HOLT__PROOF_NAME "proof" /* The name of the entry, whose kind is HOLT_DAG_HORIZON. */

/* Its pointers are valid until the next call that may take a proof, or holt__authors_forget. */
struct holt__author_info {
  const uint8_t *key;
  const char *name; /* As readers get it: with a question mark if it is disputed or unknown. */
  struct holt_buf proof;
  unsigned proof_version; /* 0 without a proof; it rises with each new one. */
  uint64_t proven_to;     /* Entries up to this number are proven. */
  bool is_disputed;       /* It has no proof, and the name is known to belong to another folder. */
  bool is_reissued;       /* The proof has replaced one that other holders may have and distrust. */
};

/* --- admission.c ---------------------------------------------------------------------------------------- */

/* Both set the gate and the list of folders in `options`. The store is open. */
void holt__authors_init(struct holt_journal *j, const struct holt_journal_config *config);
/* False: all authors were taken before, and are now. */
bool holt__authors_configure(struct holt_journal *j, const struct holt_journal_config *config);
void holt__authors_free(struct holt_journal *j);

/* --- authors.c ------------------------------------------------------------------------------------------ */

struct holt__author_info holt__author_info(struct holt_journal *j, uint32_t number);
/* Whether the chain with this key claims the name of that certificate. */
bool holt__author_claims(struct holt_journal *j, const uint8_t *key, const struct holt_identity *identity);
/* Find the newest proven chain with the same folder and name as `of`. */
bool holt__author_find_proven(struct holt_journal *j, uint32_t of, uint32_t *number);
/* The chain of this start has been admitted, with this opening and proof. Both are copied. */
void holt__authors_self_opened(struct holt_journal *j, const struct holt_dag_certificate *opening,
                               struct holt_buf proof);
/* Sign a chain of this node again, if its proof was made with an earlier certificate. */
void holt__author_renew(struct holt_journal *j, uint32_t number);
/* False: the first use of this author reads the disk. */
bool holt__author_is_loaded(const struct holt_journal *j, uint32_t number);
/* The index was replaced, so numbers may mean other authors. */
void holt__authors_forget(struct holt_journal *j);
/* Replace `out` with the proof for a chain of this node. It is empty without keys. */
void holt__proof_make(struct holt_journal *j, const uint8_t *key, struct holt_writer *out);
/* A message: the key of a chain, and its proof. Without a proof it says that the sender disputes the name. */
void holt__proof_received(struct holt_journal *j, struct holt_buf message,
                          const struct holt_identity *sender);
/* On the worker: copy the commit's conclusions to where the view finds them. */
int holt__authors_write(const struct holt_journal *j, struct holt_kv_txn *txn);

/* --- backfill.c ----------------------------------------------------------------------------------------- */

/* At the opening: define the view, and store the names that it lacks. */
void holt__authors_backfill_view(struct holt_journal *j);

#endif /* HOLT_JOURNAL_AUTHORS_AUTHORS_H */
