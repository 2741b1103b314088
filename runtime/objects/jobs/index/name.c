/* name.c - no two jobs of a queue answer to the same id. From version 4 on.
 *
 * A job without an id answers to the digits of its number. When those digits are also an id, the id wins,
 * and the other job gets an id of holt's own: "holt.job." and its number. That alias gives way to an id too:
 * then "+1", "+2" … follows. No put gets the number of which its id would be an alias.
 *
 * Workers use the id as an idempotency key. So from version 5 on a job that was ever reserved keeps what they
 * have seen as its `worker_id`, when it has to answer to another id. */
#include <string.h>

#include "objects/jobs/index/index.h"

static const char PREFIX[] = "holt.job.";

enum { DIGITS_MAX = 17 }; /* numbers have 56 bits */
_Static_assert(sizeof PREFIX + 2 * (size_t)DIGITS_MAX < HOLT__ALIAS_BYTES, "an alias fits");

static size_t write_digits(uint8_t *out, uint64_t number) {
  size_t len = 1;
  for (uint64_t rest = number / 10; rest > 0; rest /= 10) len++;
  for (size_t i = len; i > 0; number /= 10) out[--i] = (uint8_t)('0' + number % 10);
  return len;
}

/* The number that is written like this; HOLT_JOB_NONE: none. */
static uint64_t number_in(struct holt_buf id) {
  if (id.len > DIGITS_MAX || (id.len > 1 && id.data[0] == '0')) return HOLT_JOB_NONE;
  uint64_t number = 0;
  for (size_t i = 0; i < id.len; i++) {
    if (id.data[i] < '0' || id.data[i] > '9') return HOLT_JOB_NONE;
    number = 10 * number + (id.data[i] - '0');
  }
  return number;
}

/* The number of which this is an alias; HOLT_JOB_NONE: none. */
static uint64_t number_in_alias(struct holt_buf id) {
  size_t at = sizeof PREFIX - 1;
  if (id.len <= at || memcmp(id.data, PREFIX, at) != 0) return HOLT_JOB_NONE;
  const uint8_t *plus = memchr(id.data + at + 1, '+', id.len - at - 1);
  return number_in(holt_buf(id.data + at, (plus ? (size_t)(plus - id.data) : id.len) - at));
}

static struct holt_buf address_of(const struct holt__job *job, uint8_t digits[HOLT__DIGITS_BYTES]) {
  return job->id.len > 0 ? job->id : holt_buf(digits, write_digits(digits, job->number));
}

struct holt_buf holt__job_worker_id(const struct holt__job *job, uint8_t digits[HOLT__DIGITS_BYTES]) {
  return job->worker_id.len > 0 ? job->worker_id : address_of(job, digits);
}

bool holt__job_was_reserved(const struct holt__job *job) {
  if (job->fence != 0 || job->attempts > 0) return true;
  return job->position != 0 || job->error.len > 0; /* A retry resets the attempts. */
}

void holt__job_pin_worker_id(const struct holt__run *run, struct holt__job *job) {
  if (run->c->version < 5 || job->from.len > 0) return;
  if (job->id.len > 0 || job->number != HOLT_JOB_NONE) job->worker_id = holt__job_worker_id(job, job->digits);
}

static bool is_taken(const struct holt_object *queue, struct holt_buf id) {
  struct holt__id known;
  return holt__id_load(queue, id, &known) || holt__result_number(queue, id) != HOLT_JOB_NONE ||
         holt__index_letter(queue, id) != HOLT_JOB_NONE;
}

/* A job of another queue may have brought the same alias, as its id. */
static void give_alias(struct holt__run *run, struct holt_object *queue, struct holt__job *job) {
  size_t len = sizeof PREFIX - 1;
  memcpy(job->alias, PREFIX, len);
  len += write_digits(job->alias + len, job->number);
  job->alias[len] = '+';
  job->id = holt_buf(job->alias, len);
  for (uint64_t turn = 1; is_taken(queue, job->id); turn++)
    job->id.len = len + 1 + write_digits(job->alias + len + 1, turn);
  if (job->from.len == 0) holt__id_remember(run, queue, job->id, job->number, 0);
}

static void rename_job(struct holt__run *run, struct holt_object *queue, struct holt__job *job) {
  if (holt__job_was_reserved(job)) holt__job_pin_worker_id(run, job);
  give_alias(run, queue, job);
  holt__job_store(run, queue, job);
}

/* The job without an id that answers to `id` so far gets an alias. */
static void displace(struct holt__run *run, struct holt_object *queue, struct holt_buf id) {
  uint64_t number = number_in(id);
  if (number >= queue->tail) return;
  struct holt__job other;
  if (holt__job_find(queue, holt_buf(NULL, 0), number, &other) && other.id.len == 0) {
    holt__clash_note_unnamed(run, queue); /* The job may be from before version 5. */
    rename_job(run, queue, &other);
  }
  holt__job_close(&other);
}

bool holt__id_is_duplicate(const struct holt_object *queue, uint8_t version, struct holt_buf id,
                           uint64_t *number) {
  struct holt__id known;
  if (!holt__id_load(queue, id, &known)) return false;
  *number = known.number;
  return version < 4 || known.until_ms != 0 || number_in_alias(id) != known.number;
}

void holt__id_claim(struct holt__run *run, struct holt_object *queue, struct holt_buf id) {
  uint64_t number = number_in_alias(id);
  if (run->c->version < 4 || number == HOLT_JOB_NONE) return;
  if (number == holt__job_next_number(run->c, queue)) holt__job_skip_to(run, queue, number + 1);
  struct holt__id known;
  if (!holt__id_load(queue, id, &known)) return;
  struct holt__job other;
  if (holt__job_find(queue, id, HOLT_JOB_NONE, &other) && other.number == known.number) {
    rename_job(run, queue, &other);
  }
  holt__job_close(&other);
}

static void note_id(struct holt__run *run, struct holt_object *queue, struct holt_buf id) {
  if (id.len == 0) {
    holt__clash_note_unnamed(run, queue);
    return;
  }
  uint64_t number = number_in(id);
  if (number != HOLT_JOB_NONE) holt__clash_note_digits(run, queue, number);
}

void holt__job_name(struct holt__run *run, struct holt_object *queue, struct holt__job *job) {
  if (run->c->version < 4) return;
  uint8_t digits[HOLT__DIGITS_BYTES];
  if (job->id.len > 0) {
    holt__result_disown(run, queue, job->id);
    displace(run, queue, job->id);
  } else if (queue->sides[HOLT__IDS].count + queue->sides[HOLT__JOBS].count + queue->sides[HOLT__MORE].count >
                 0 &&
             is_taken(queue, holt_buf(digits, write_digits(digits, job->number)))) {
    give_alias(run, queue, job);
  }
  if (job->from.len == 0) note_id(run, queue, job->id);
  bool is_pinned = job->worker_id.len > 0 && job->from.len == 0;
  if (is_pinned && holt_buf_is_equal(job->worker_id, address_of(job, digits))) job->worker_id.len = 0;
}
