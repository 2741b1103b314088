/* marks.h - the marks of the latest leaders, which tell two histories of one cluster apart. Pure.
 *
 * A cluster that is restored from copies of its data directories gives the same id, terms and indexes to
 * other entries. So each leader logs a random mark. A node that knows a mark and an index of its term, or of
 * an earlier one, can ask whether this log has the same entries up to that index.
 *
 * A copy may be taken in the middle of a term. The restored cluster then has the mark, but not the rest of
 * that term, since a member that starts needs a new term to lead. So a mark vouches only up to the last entry
 * of its own term. */
#ifndef HOLT_CLUSTER_CORE_MARKS_H
#define HOLT_CLUSTER_CORE_MARKS_H

#include "base/buf.h"
#include "consensus/cluster/proxy.h"

enum { HOLT__MARKS_VERSION = 6 };
enum { HOLT__MARKS_MAX = 512 }; /* Beyond it the oldest is dropped. All members must use the same number. */

struct holt__mark {
  uint64_t mark;
  uint64_t last; /* The index of the last entry of its term; UINT64_MAX while that term lasts. */
};

/* Zero-initialised. */
struct holt__marks {
  struct holt__mark *list; /* The oldest is first. */
  uint32_t count;
};

void holt__marks_free(struct holt__marks *marks);
/* The mark of the present term; 0: it has none yet. */
uint64_t holt__marks_present(const struct holt__marks *marks);
/* Only the first mark of a term counts, and 0 is none. */
void holt__marks_add(struct holt__marks *marks, uint64_t mark);
/* The present term has ended with the entry at `last`. */
void holt__marks_end_term(struct holt__marks *marks, uint64_t last);
/* Judge an index that is not above the last applied one. */
enum holt_history holt__marks_judge(const struct holt__marks *marks, uint64_t mark, uint64_t index);
uint64_t holt__marks_hash(const struct holt__marks *marks);

/* A count u32, then each mark and its last index, both u64. */
void holt__marks_encode(const struct holt__marks *marks, struct holt_writer *out);
/* `marks` must be empty. Errors: HOLT_EPROTOCOL. */
int holt__marks_decode(struct holt__marks *marks, struct holt_reader *in);

#endif /* HOLT_CLUSTER_CORE_MARKS_H */
