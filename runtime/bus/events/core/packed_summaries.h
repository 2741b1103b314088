/* packed_summaries.h - a compact encoding of a list of summaries, for long-term storage. Pure. */
#ifndef HOLT_EVENTS_CORE_PACKED_SUMMARIES_H
#define HOLT_EVENTS_CORE_PACKED_SUMMARIES_H

#include "bus/events/core/summary.h"

/* Zero-initialised it is empty. */
struct holt_packed_summaries {
  size_t count;
  uint64_t evicted;
  uint8_t *bytes;
  size_t len;
  struct holt_audience **audiences; /* One reference for each run of summaries with an equal audience. */
  size_t audience_count;
};

/* `list` is taken, and is empty afterwards. */
struct holt_packed_summaries holt_summaries_pack(struct holt_summaries *list);
/* Gives the same summaries in the same order. `packed` is taken, and is empty afterwards. */
struct holt_summaries holt_summaries_unpack(struct holt_packed_summaries *packed);
void holt_packed_summaries_free(struct holt_packed_summaries *packed);

#endif /* HOLT_EVENTS_CORE_PACKED_SUMMARIES_H */
