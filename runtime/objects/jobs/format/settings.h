/* settings.h - the items with the options of a queue. options.c writes them, and settings.c reads them.
 *
 * sides[HOLT__MORE] has these items, which outlast a clear:
 *
 *   "o", "om"    a page of options (forms.h); the second from version 6 on, and only beside the first
 *   "od", "omd"  from version 5 on: what scripts have declared in that page (declared.h)
 *   "op"         when the pause ends u64 */
#ifndef HOLT_JOBS_FORMAT_SETTINGS_H
#define HOLT_JOBS_FORMAT_SETTINGS_H

#include "objects/jobs/format/format.h"

enum { HOLT__STAMP_MAX = INT32_MAX };

#define HOLT__OPTIONS_KEY(page)  ((page) == 0 ? holt_buf_text("o") : holt_buf_text("om"))
#define HOLT__DECLARED_KEY(page) ((page) == 0 ? holt_buf_text("od") : holt_buf_text("omd"))
#define HOLT__PAUSE_KEY          holt_buf_text("op")

static inline struct holt_item *holt__settings_item(const struct holt_object *queue, struct holt_buf key) {
  return holt_tree_get(&queue->sides[HOLT__MORE], key);
}

#endif /* HOLT_JOBS_FORMAT_SETTINGS_H */
