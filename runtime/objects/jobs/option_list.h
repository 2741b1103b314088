/* option_list.h - the stored options of a queue. Logs contain these numbers.
 *
 * Made by scripts/reference from lua/holt/jobs/fields.lua. */
#ifndef HOLT_JOBS_OPTION_LIST_H
#define HOLT_JOBS_OPTION_LIST_H

/* clang-format off */
enum holt_queue_option {
  HOLT_OPTION_VISIBILITY = 0,
  HOLT_OPTION_TIMEOUT = 1,
  HOLT_OPTION_ATTEMPTS = 2,
  HOLT_OPTION_BACKOFF_MIN = 3,
  HOLT_OPTION_BACKOFF_MAX = 4,
  HOLT_OPTION_REMEMBER = 5,
  HOLT_OPTION_KEEP = 6,
  HOLT_OPTION_RATE = 7,
  HOLT_OPTION_TENANT_WORKERS = 8,
  HOLT_OPTION_TENANT_RATE = 9,
  HOLT_OPTION_DEAD = 10,
  HOLT_OPTION_CONCURRENCY = 11,
  HOLT_OPTION_MAX_JOBS = 12,
  HOLT_OPTION_COUNT
};

static const char *const HOLT_OPTION_NAMES[HOLT_OPTION_COUNT] = {
  "visibility",
  "timeout",
  "attempts",
  "backoff_min",
  "backoff_max",
  "remember",
  "keep",
  "rate",
  "tenant_workers",
  "tenant_rate",
  "dead",
  "concurrency",
  "max_jobs",
};
/* clang-format on */

#endif /* HOLT_JOBS_OPTION_LIST_H */
