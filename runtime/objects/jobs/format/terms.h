/* terms.h - a job that has an owner, which has put it and waits for its end. From version 5 on.
 *
 * The owner gets the job's reply, and may give it attempts and a back-off in place of the queue's. The job's
 * dead letter is delayed until the owner cancels or promotes it. So no retry repeats a job whose owner acts
 * on its failure. */
#ifndef HOLT_JOBS_FORMAT_TERMS_H
#define HOLT_JOBS_FORMAT_TERMS_H
#include "base/buf.h"

struct holt_job_terms {
  uint32_t attempts; /* 0: as for the queue. */
  bool has_backoff;
  uint64_t backoff_min_ms, backoff_max_ms;
  struct holt_buf dead; /* Takes the dead letter if the queue names no other queue for that. */
};

/* `out` borrows from `bytes`. False: the job has no owner. */
bool holt_job_terms_read(struct holt_buf bytes, struct holt_job_terms *out);
#endif /* HOLT_JOBS_FORMAT_TERMS_H */
