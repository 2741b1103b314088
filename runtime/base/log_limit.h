/* log_limit.h - the rate limit of a warning whose cause repeats or lasts: one line a minute.
 *
 * Keep one limit for each kind of warning, in the object that the warning is about. A zeroed limit admits the
 * first line. Times come from the caller's monotonic clock. */
#ifndef HOLT_BASE_LOG_LIMIT_H
#define HOLT_BASE_LOG_LIMIT_H

#include <stdbool.h>
#include <stdint.h>

enum { HOLT_LOG_LIMIT_MS = 60000 };

struct holt_log_limit {
  uint64_t next_line_ms;
};

/* The time until a line is admitted, which is 0 if one would be now. */
static inline uint64_t holt_log_limit_wait_ms(const struct holt_log_limit *limit, uint64_t now_ms) {
  return now_ms < limit->next_line_ms ? limit->next_line_ms - now_ms : 0;
}

/* Note that the caller logs a line now. */
static inline void holt_log_limit_note(struct holt_log_limit *limit, uint64_t now_ms) {
  limit->next_line_ms = now_ms + HOLT_LOG_LIMIT_MS;
}

/* Whether the log gets a line now. If so, the line is noted. */
static inline bool holt_log_limit_admits(struct holt_log_limit *limit, uint64_t now_ms) {
  if (now_ms < limit->next_line_ms) return false;
  holt_log_limit_note(limit, now_ms);
  return true;
}

#endif /* HOLT_BASE_LOG_LIMIT_H */
