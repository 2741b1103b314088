/* authors_impl.h - the record of an author. Only for authors/ itself. */
#ifndef HOLT_JOURNAL_AUTHORS_AUTHORS_IMPL_H
#define HOLT_JOURNAL_AUTHORS_AUTHORS_IMPL_H

#include "base/map.h"
#include "journal/authors/authors.h"

/* From the weakest to the strongest. */
enum holt__verdict { HOLT__UNPROVEN, HOLT__REVOKED, HOLT__PROVEN };

struct holt__judgment {
  enum holt__verdict verdict;
  bool is_denied;     /* The certificate lacks the right to append. */
  int64_t from_s;     /* The start of the certificate. */
  uint64_t authority; /* See struct holt_signatory. */
};

struct holt__author {
  uint8_t key[HOLT_DAG_KEY], directory[HOLT_DAG_KEY];
  char node[HOLT_NAME_MAX + 1];     /* As its opening claims. Empty while that cannot be read. */
  char disputed[HOLT_NAME_MAX + 2]; /* The name that readers get for a disputed claim. */

  /* Stored in the note. */
  uint64_t proven_to; /* Entries up to this number are proven. */
  bool is_disputed;   /* It has no proof, and the name is known to belong to another folder. */
  bool is_reissued;   /* The proof has replaced one that other holders may have and distrust. */
  struct holt_writer proof;

  struct holt__judgment judgment;
  unsigned judged_with, signed_with; /* Values of `keys_version`. */
  unsigned proof_version;            /* 0 without a proof; it rises with each new one. */
  bool is_disputed_elsewhere;
  bool was_compared, was_refused, was_warned_of;
};

struct holt__authors {
  struct holt_map records; /* struct holt__author, by the author's number + 1. */
  /* The option `authors`. */
  uint8_t *folders; /* Their keys; the last is this node's. */
  size_t folder_count;
  struct holt_identity *names; /* NULL: the option has no names. */
};

/* Never NULL. Valid until holt__authors_forget. */
struct holt__author *holt__author(struct holt_journal *j, uint32_t number);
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

#endif /* HOLT_JOURNAL_AUTHORS_AUTHORS_IMPL_H */
