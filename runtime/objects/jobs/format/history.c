/* history.c - the last attempts of a job: who made them, when, and why they failed. From version 4 on.
 *
 * The history is a text of the job's record, the oldest attempt first. An attempt: its start (as since_ms of
 * a job), duration_ms u64; node, worker, error, each u8 + bytes. The attempt under way has the duration OPEN,
 * and goes without a trace if the job is acknowledged or given back. */
#include <string.h>

#include "base/utf8.h"
#include "objects/jobs/format/format.h"

#define OPEN UINT64_MAX

enum { HEAD_BYTES = 16, TEXTS = 3, TEXT_MAX = 200 };
enum { HISTORY_BYTES_MAX = HOLT_JOB_HISTORY_MAX * (HEAD_BYTES + TEXTS * (1 + TEXT_MAX)) };

struct attempt {
  uint64_t began_ms, duration_ms;
  struct holt_buf texts[TEXTS];
};
enum { NODE, WORKER, ERROR };

struct history {
  struct attempt attempts[HOLT_JOB_HISTORY_MAX];
  int count;
};

static void read_history(struct holt_buf bytes, struct history *out) {
  struct holt_reader in = holt_reader(bytes);
  for (out->count = 0; out->count < HOLT_JOB_HISTORY_MAX && holt_reader_left(&in) > 0; out->count++) {
    struct attempt *attempt = &out->attempts[out->count];
    attempt->began_ms = holt_read_u64(&in);
    attempt->duration_ms = holt_read_u64(&in);
    for (int i = 0; i < TEXTS; i++) attempt->texts[i] = holt_read_bytes(&in, holt_read_u8(&in));
    if (in.failed) return;
  }
}

static void write_history(struct holt__job *job, const struct history *history) {
  uint8_t room[HISTORY_BYTES_MAX], *at = room;
  for (const struct attempt *a = history->attempts; a < history->attempts + history->count; a++) {
    holt_put_u64(at, a->began_ms);
    holt_put_u64(at + 8, a->duration_ms);
    at += HEAD_BYTES;
    for (int i = 0; i < TEXTS; i++) {
      size_t len = holt_utf8_cut(a->texts[i].data, a->texts[i].len, TEXT_MAX);
      *at++ = (uint8_t)len;
      if (len > 0) memcpy(at, a->texts[i].data, len);
      at += len;
    }
  }
  holt_item_drop(job->written);
  job->written = holt_item_new(holt_buf(NULL, 0), holt_buf(room, (size_t)(at - room)), 0);
  job->history = holt_item_value(job->written);
}

static void append(struct holt__job *job, struct attempt attempt) {
  struct history history;
  read_history(job->history, &history);
  if (history.count == HOLT_JOB_HISTORY_MAX)
    memmove(history.attempts, history.attempts + 1, (size_t)--history.count * sizeof attempt);
  history.attempts[history.count++] = attempt;
  write_history(job, &history);
}

void holt_collections_name_by(struct holt_collections *c, holt_name_cb cb, void *arg) {
  holt__queues(c)->name_of = cb;
  holt__queues(c)->name_arg = arg;
}

void holt__history_begin(struct holt__run *run, struct holt__job *job) {
  const struct holt_collections *c = run->c;
  if (c->version < 4) return;
  const uint8_t *zero = job->dead.len > 0 ? memchr(job->dead.data, 0, job->dead.len) : NULL;
  struct holt_buf worker = holt_buf(NULL, 0);
  if (zero) {
    worker = holt_buf(zero + 1, job->dead.len - (size_t)(zero + 1 - job->dead.data));
    job->dead.len -= worker.len + 1;
  }
  const struct holt__queues *queues = holt__queues(c);
  struct holt_buf node = holt_buf_text(queues->name_of ? queues->name_of(queues->name_arg, job->holder) : "");
  append(job, (struct attempt){c->now_ms + HOLT__FAR_MS, OPEN, {[NODE] = node, [WORKER] = worker}});
}

uint64_t holt__history_running_ms(const struct holt__job *job, uint64_t now_ms) {
  struct history history;
  read_history(job->history, &history);
  const struct attempt *last = history.count > 0 ? &history.attempts[history.count - 1] : NULL;
  return last && last->duration_ms == OPEN ? holt__job_age_ms(last->began_ms, now_ms) : HOLT_JOB_NONE;
}

/* Failures must not fill the memory: beyond the quota a job keeps no history. */
void holt__history_end(struct holt__run *run, struct holt__job *job, bool was_tried) {
  struct history history;
  read_history(job->history, &history);
  if (history.count == 0 || history.attempts[history.count - 1].duration_ms != OPEN) return;
  struct attempt *last = &history.attempts[history.count - 1];
  last->duration_ms = holt__job_age_ms(last->began_ms, run->c->now_ms);
  last->texts[ERROR] = job->error;
  if (!was_tried)
    history.count--;
  else if (holt__quota_is_exceeded(run->c))
    history.count = 0;
  write_history(job, &history);
}

int holt_job_attempts(const struct holt_job_info *job, struct holt_job_attempt out[HOLT_JOB_HISTORY_MAX]) {
  struct history history;
  read_history(job->history, &history);
  for (int i = 0; i < history.count; i++) {
    const struct attempt *a = &history.attempts[i];
    uint64_t ago_ms = holt__job_age_ms(a->began_ms, job->now_ms);
    out[i] = (struct holt_job_attempt){.ago_ms = ago_ms,
                                       .duration_ms = a->duration_ms == OPEN ? ago_ms : a->duration_ms,
                                       .is_running = a->duration_ms == OPEN,
                                       .node = a->texts[NODE],
                                       .worker = a->texts[WORKER],
                                       .error = a->texts[ERROR]};
  }
  return history.count;
}

static uint64_t at_most_far(uint64_t ms) {
  return ms < HOLT__FAR_MS ? ms : HOLT__FAR_MS;
}

void holt__history_add(struct holt__job *job, const struct holt_job_attempt *attempt, uint64_t now_ms) {
  append(job, (struct attempt){now_ms + HOLT__FAR_MS - at_most_far(attempt->ago_ms),
                               at_most_far(attempt->duration_ms),
                               {attempt->node, attempt->worker, attempt->error}});
}
