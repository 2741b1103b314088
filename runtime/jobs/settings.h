/* settings.h - the items with the options of a queue. options.c writes them, and settings.c reads them.
 *
 * sides[HOLT__MORE] has these items, which outlast a clear:
 *
 *   "o"   a number u64 for each enum holt_queue_option, HOLT_JOB_NONE if it is not stored; then `dead`
 *   "od"  from version 5 on: what scripts have declared (declared.h)
 *   "op"  when the pause ends u64
 *   "om", "omd"  from version 6 on: as "o" and "od", for enum holt_more_option. "o" exists beside them. */
#ifndef HOLT_JOBS_SETTINGS_H
#define HOLT_JOBS_SETTINGS_H

#include "jobs/declared.h"
#include "jobs/jobs_impl.h"

enum { HOLT__STAMP_MAX = INT32_MAX };

#define HOLT__OPTIONS_KEY       holt_buf_text("o")
#define HOLT__DECLARED_KEY      holt_buf_text("od")
#define HOLT__PAUSE_KEY         holt_buf_text("op")
#define HOLT__MORE_OPTIONS_KEY  holt_buf_text("om")
#define HOLT__MORE_DECLARED_KEY holt_buf_text("omd")

/* Read "o" or "om". `item` may be NULL. */
void holt__settings_read(const struct holt_item *item, struct holt_queue_settings *out);

static inline struct holt_item *holt__settings_item(const struct holt_object *queue, struct holt_buf key) {
  return holt_tree_get(&queue->sides[HOLT__MORE], key);
}

static inline uint64_t holt__setting_or(const struct holt_queue_settings *stored,
                                        enum holt_queue_option option, uint64_t otherwise) {
  return stored->numbers[option] != HOLT_JOB_NONE ? stored->numbers[option] : otherwise;
}

#endif /* HOLT_JOBS_SETTINGS_H */
