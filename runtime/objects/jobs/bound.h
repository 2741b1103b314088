/* bound.h - the refusal by the option `max_jobs`, in words. */
#ifndef HOLT_JOBS_BOUND_H
#define HOLT_JOBS_BOUND_H

#define HOLT_BOUND_REFUSAL                                                                                   \
  "the write would exceed the queue's option max_jobs; nothing was done; try again when workers have "       \
  "finished jobs"

#endif /* HOLT_JOBS_BOUND_H */
