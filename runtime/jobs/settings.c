/* settings.c - reading the stored options of a queue, and the end of its pause. */
#include "jobs/settings.h"

#include "jobs/tenant.h"

void holt__settings_read(const struct holt_item *item, struct holt_queue_settings *out) {
  bool is_stored = item && item->value_len >= HOLT_OPTION_NUMBERS_BYTES;
  const uint8_t *bytes = is_stored ? holt_item_value(item).data : NULL;
  for (size_t i = 0; i < HOLT_OPTION_DEAD; i++)
    out->numbers[i] = is_stored ? holt_get_u64(bytes + 8 * i) : HOLT_JOB_NONE;
  out->dead = is_stored
                  ? holt_buf(bytes + HOLT_OPTION_NUMBERS_BYTES, item->value_len - HOLT_OPTION_NUMBERS_BYTES)
                  : holt_buf(NULL, 0);
  out->stamp = is_stored ? (uint32_t)(item->revision % HOLT__STAMP_MAX) + 1 : 0;
}

void holt_queue_settings(const struct holt_object *queue, struct holt_queue_settings *out) {
  holt__settings_read(holt__settings_item(queue, HOLT__OPTIONS_KEY), out);
}

uint64_t holt_queue_concurrency(const struct holt_object *queue) {
  return queue->tallies[HOLT__CONCURRENCY];
}

void holt__queue_options(const struct holt_object *queue, struct holt__queue_options *out) {
  struct holt_queue_settings stored;
  holt_queue_settings(queue, &stored);
  *out =
      (struct holt__queue_options){.visibility_ms = holt__setting_or(&stored, HOLT_OPTION_VISIBILITY, 0),
                                   .timeout_ms = holt__setting_or(&stored, HOLT_OPTION_TIMEOUT, 0),
                                   .attempts = holt__setting_or(&stored, HOLT_OPTION_ATTEMPTS, 0),
                                   .backoff_min_ms = holt__setting_or(&stored, HOLT_OPTION_BACKOFF_MIN, 0),
                                   .backoff_max_ms = holt__setting_or(&stored, HOLT_OPTION_BACKOFF_MAX, 0),
                                   .remember_ms = holt__setting_or(&stored, HOLT_OPTION_REMEMBER, 0),
                                   .keep_ms = holt__setting_or(&stored, HOLT_OPTION_KEEP, 0),
                                   .rate = holt__setting_or(&stored, HOLT_OPTION_RATE, 0),
                                   .tenant_workers = holt__setting_or(&stored, HOLT_OPTION_TENANT_WORKERS, 0),
                                   .tenant_rate = holt__setting_or(&stored, HOLT_OPTION_TENANT_RATE, 0),
                                   .dead = stored.dead};
}

uint64_t holt__queue_option(const struct holt_object *queue, enum holt_queue_option option) {
  HOLT_ASSERT(option < HOLT_OPTION_DEAD);
  const struct holt_item *item = holt__settings_item(queue, HOLT__OPTIONS_KEY);
  if (!item || item->value_len < HOLT_OPTION_NUMBERS_BYTES) return 0;
  uint64_t number = holt_get_u64(holt_item_value(item).data + 8 * (size_t)option);
  return number != HOLT_JOB_NONE ? number : 0;
}

uint64_t holt__queue_remember_ms(const struct holt_object *queue, uint64_t asked_ms) {
  if (asked_ms != HOLT_REMEMBER_USUAL_MS) return asked_ms;
  struct holt_queue_settings stored;
  holt_queue_settings(queue, &stored);
  return holt__setting_or(&stored, HOLT_OPTION_REMEMBER, asked_ms);
}

uint64_t holt__options_added_bytes(const struct holt_object *queue, const struct holt__op *op) {
  return op->texts[0].len +
         (queue && holt__settings_item(queue, HOLT__OPTIONS_KEY) ? 0 : HOLT_OPTION_NUMBERS_BYTES);
}

static uint64_t time_of(const struct holt_item *pause) {
  return pause && pause->value_len == 8 ? holt_get_u64(holt_item_value(pause).data) : 0;
}

uint64_t holt__queue_resumes_ms(const struct holt_object *queue) {
  return time_of(holt__settings_item(queue, HOLT__PAUSE_KEY));
}

uint64_t holt__queue_lasting(const struct holt_object *queue) {
  return (uint64_t)(holt__settings_item(queue, HOLT__OPTIONS_KEY) != NULL) +
         (holt__settings_item(queue, HOLT__PAUSE_KEY) != NULL) +
         (holt__settings_item(queue, HOLT__MORE_OPTIONS_KEY) != NULL) +
         (holt__settings_item(queue, HOLT__MORE_DECLARED_KEY) != NULL) +
         (holt__settings_item(queue, HOLT__DECLARED_KEY) != NULL) + queue->tallies[HOLT__PAUSED_TENANTS];
}
