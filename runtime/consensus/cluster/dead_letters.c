/* dead_letters.c - the lines in the log for a job that has failed for good. */
#include <stdio.h>
#include <string.h>

#include "base/log.h"
#include "consensus/cluster/drive.h"

void holt__log_dead_letter(void *arg, const char *queue, const char *dead, const struct holt_job_info *job) {
  const struct holt_cluster *c = arg;
  char number[24];
  snprintf(number, sizeof number, "%llu", (unsigned long long)job->number);
  struct holt_buf id = job->id.len > 0 ? job->id : holt_buf_text(number);
  struct holt_buf why = job->error.len > 0 ? job->error : holt_buf_text("no reason was given");
  const uint8_t *line_end = memchr(why.data, '\n', why.len);
  if (line_end) why.len = (size_t)(line_end - why.data);
  struct holt_buf workflow = holt_workflow_of_queue(queue);
  if (workflow.len > 0)
    holt_log(HOLT_LOG_WARN,
             "%s: run %.*s of workflow '%.*s' is stuck until you retry or cancel it "
             "(holt workflow get shows its steps): %.*s",
             c->node_name, (int)id.len, (const char *)id.data, (int)workflow.len, (const char *)workflow.data,
             (int)why.len, (const char *)why.data);
  else
    holt_log(HOLT_LOG_WARN, "%s: job %.*s of queue '%s' is a dead letter in '%s' after attempt %u: %.*s",
             c->node_name, (int)id.len, (const char *)id.data, queue, dead, job->attempts, (int)why.len,
             (const char *)why.data);
}

void holt__log_late_retry(void *arg, const char *queue, struct holt_buf id, uint64_t expires_ms) {
  struct holt_cluster *c = arg;
  if ((double)expires_ms / 1000 > holt_day_clock_read(holt_cluster_day_clock(c)).now_s) return;
  holt_log(HOLT_LOG_WARN,
           "%s: job %.*s of queue '%s' was retried after it had expired, so it is removed without running; "
           "enqueue a new job if you still need the work",
           c->node_name, (int)id.len, (const char *)id.data, queue);
}
