/* settings.c - reading the stored options of a queue, and the end of its pause. */
#include "objects/jobs/format/settings.h"

/* False: the queue lacks the page. */
static bool read_page(const struct holt_object *queue, int page, struct holt_queue_options *out) {
  const struct holt_item *item = holt__settings_item(queue, HOLT__OPTIONS_KEY(page));
  if (!item || item->value_len < HOLT_PAGE_BYTES) return false;
  const uint8_t *bytes = holt_item_value(item).data;
  holt_options_page_read(out, page, bytes,
                         holt_buf(bytes + HOLT_PAGE_BYTES, item->value_len - HOLT_PAGE_BYTES));
  if (page == 0) out->stamp = (uint32_t)(item->revision % HOLT__STAMP_MAX) + 1;
  return true;
}

void holt_queue_options(const struct holt_object *queue, struct holt_queue_options *out) {
  *out = (struct holt_queue_options){0};
  for (int page = 0; page < HOLT_PAGES; page++)
    if (!read_page(queue, page, out)) return;
}

uint64_t holt__queue_option(const struct holt_object *queue, enum holt_queue_option option) {
  HOLT_ASSERT(option != HOLT_OPTION_DEAD);
  struct holt_queue_options options;
  return read_page(queue, (int)option / HOLT_PAGE_OPTIONS, &options) ? options.numbers[option] : 0;
}

uint64_t holt__queue_remember_ms(const struct holt_object *queue) {
  struct holt_queue_options stored;
  holt_queue_options(queue, &stored);
  return stored.has[HOLT_OPTION_REMEMBER] ? stored.numbers[HOLT_OPTION_REMEMBER] : HOLT_REMEMBER_DEFAULT_MS;
}

uint64_t holt__options_added_bytes(const struct holt_object *queue, const struct holt__op *op) {
  struct holt_options_change change = holt__options_change_read(op);
  bool has_options = queue && holt__settings_item(queue, HOLT__OPTIONS_KEY(0));
  return change.options.dead.len + change.digests.len + (has_options ? 0 : HOLT_PAGE_BYTES);
}

static uint64_t time_of(const struct holt_item *pause) {
  return pause && pause->value_len == 8 ? holt_get_u64(holt_item_value(pause).data) : 0;
}

uint64_t holt__queue_resumes_ms(const struct holt_object *queue) {
  return time_of(holt__settings_item(queue, HOLT__PAUSE_KEY));
}

uint64_t holt__queue_lasting(const struct holt_object *queue) {
  uint64_t count =
      queue->tallies[HOLT__PAUSED_TENANTS] + (holt__settings_item(queue, HOLT__PAUSE_KEY) != NULL);
  for (int page = 0; page < HOLT_PAGES; page++) {
    count += holt__settings_item(queue, HOLT__OPTIONS_KEY(page)) != NULL;
    count += holt__settings_item(queue, HOLT__DECLARED_KEY(page)) != NULL;
  }
  return count;
}
