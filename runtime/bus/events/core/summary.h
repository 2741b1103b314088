/* summary.h - what a link carries in place of events, and lists of these that wait to be sent. Pure. */
#ifndef HOLT_EVENTS_CORE_SUMMARY_H
#define HOLT_EVENTS_CORE_SUMMARY_H

#include "bus/graph/graph.h"

#define HOLT_SUMMARY_BYTES 4096 /* hold the largest one */
#define HOLT_SUMMARIES_MAX 1024 /* in a list; then the oldest goes, and its numbers count as lost */

/* "No event of this range comes over this link, and each node of the audience wanted so many of them."
 * That holds wherever it is passed on to. A node outside the audience must assume that it wanted all.
 * Without an audience it is written as a bare range, which is also what LAST and WITHHELD consist of. */
struct holt_summary {
  struct holt_wire_range range;
  struct holt_audience *audience; /* may be NULL with `has_drops` */
  bool has_drops;                 /* false: all were passed over, and no node of the audience wanted any */
  uint64_t *wanted;               /* in the order of the audience; NULL without drops or audience */
  /* Only as it is heard: */
  bool is_withheld; /* it came as WITHHELD */
  bool is_backlog;  /* see holt_summaries_flag_backlog */
  bool is_outdated; /* it did not consider all that this node wants … */
  bool may_follow;  /* … and the origin may yet bring its events, over another link */
};

/* The length of `wanted`. */
static inline size_t holt_summary_wanted_count(const struct holt_summary *summary) {
  return summary->has_drops && summary->audience != NULL ? summary->audience->ids.count : 0;
}

/* Zero-initialised it is empty. */
struct holt_summaries {
  struct holt_summary *items;
  size_t count, cap;
  uint64_t evicted; /* The lost events of the summaries that a bound has removed. */
};
/* How many dropped events of the list a node has wanted. */
uint64_t holt_summaries_lost(const struct holt_summaries *list);
void holt_summaries_free(struct holt_summaries *list);
/* Copied, and joined with the range before it if the same nodes wanted every event of both. In a long list it
 * is joined in any case: that keeps how many events each node wanted, but not which. */
void holt_summaries_add(struct holt_summaries *list, const struct holt_summary *summary);
/* Copied; it is not joined, and the caller bounds the list. */
void holt_summaries_append(struct holt_summaries *list, const struct holt_summary *summary);
void holt_summaries_sort(struct holt_summaries *list); /* by origin and first number */
void holt_summaries_move(struct holt_summaries *to, struct holt_summaries *from);
/* Join all that can be joined. Keep so many summaries with lost events, and so many without. */
void holt_summaries_shrink(struct holt_summaries *list, size_t lossy_max, size_t others_max);

/* Take from the front what fits into a DROPPED message of `len_max` bytes; one at least. `out` is empty. */
void holt_summaries_write(struct holt_summaries *list, size_t len_max, struct holt_writer *out);
/* Those of a DROPPED message, up to the first malformed one; each is borrowed within the callback. */
void holt_summaries_read(struct holt_buf body, void (*each)(void *arg, const struct holt_summary *summary),
                         void *arg);
/* Say in a DROPPED message that it was made before its link came up. */
void holt_summaries_flag_backlog(uint8_t *body, size_t len);

#endif /* HOLT_EVENTS_CORE_SUMMARY_H */
