/* The indexes of jobs and queues agree with a pass over everything, also after a snapshot. */
#include <string.h>

#include "base/rand.h"
#include "objects/collections/estimate.h"
#include "objects/collections/quota.h"
#include "objects/jobs/index/origins.h"
#include "objects/jobs/jobs_impl.h"
#include "objects/jobs/replica.h"

enum { QUEUES = 4, TENANTS = 3, JOBS_MAX = 1000, PAGE_JOBS = 3 };

static const char *const QUEUE_NAMES[QUEUES] = {"q", "qq", "dead", "dead2"};
static const char *const TENANT_NAMES[TENANTS] = {"", "a", "ab"};

static struct holt_result op(struct replica *r, const char *queue, uint8_t op, struct holt_op_args args) {
  return replica_run(r, HOLT_KIND_QUEUE, queue, op, &args, 0, NULL);
}

static void put(struct replica *r, const char *tenant, uint64_t delay_ms) {
  struct holt_op_args args = {.numbers = {delay_ms}, .texts = {[2] = holt_buf_text(tenant)}};
  assert_true(op(r, "q", HOLT_OP_PUT_FOR, args).is_done);
}

static bool is_wanted(struct holt_buf wanted, struct holt_buf text) {
  return wanted.len == 0 || (wanted.len == text.len && memcmp(wanted.data, text.data, text.len) == 0);
}

static bool matches(const struct holt_job_filter *filter, const struct holt_job_info *job) {
  if (filter->state != 0 && filter->state != (int)job->state) return false;
  if (filter->is_failing && (job->error.len == 0 || job->from.len > 0)) return false;
  return is_wanted(filter->tenant, job->tenant) && is_wanted(filter->from, job->from);
}

/* The numbers of the jobs that a filter selects, found without a view. */
static size_t scan(const struct holt_object *queue, const struct holt_job_filter *filter, uint64_t *numbers) {
  size_t count = 0;
  struct holt_job_info job;
  if (filter->state == HOLT_JOB_READY) {
    struct holt_cursor cursor;
    holt_cursor_seek(&cursor, &queue->tree, holt_buf(NULL, 0));
    for (const struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL;)
      if (holt_queue_job(queue, item, &job) && matches(filter, &job)) numbers[count++] = job.number;
    return count;
  }
  for (uint64_t number = 0; number < queue->tail; number++)
    if (holt_queue_find(queue, holt_buf(NULL, 0), number, 0, &job) && matches(filter, &job))
      numbers[count++] = number;
  return count;
}

/* The same from one view for each page. Adds the steps of the views to `*steps`. */
static size_t read_pages(const struct holt_object *queue, struct holt_job_filter filter, uint64_t *numbers,
                         size_t *steps) {
  uint8_t position[HOLT_JOB_POSITION_MAX];
  size_t count = 0;
  for (enum holt_view_step step = HOLT_VIEW_FOUND; step != HOLT_VIEW_END;) {
    struct holt_queue_view *view = holt_queue_view_select(queue, &filter, 0);
    struct holt_job_info job;
    for (size_t end = count + PAGE_JOBS; count < end && step != HOLT_VIEW_END; ++*steps) {
      step = holt_queue_view_job(view, &job);
      if (step != HOLT_VIEW_FOUND) continue;
      assert_true(count < JOBS_MAX);
      numbers[count++] = job.number;
      struct holt_buf last = holt_queue_view_position(view);
      filter.after = holt_buf(memcpy(position, last.data, last.len), last.len);
    }
    holt_queue_view_free(view);
  }
  return count;
}

/* Returns the steps that the pages took. */
static size_t check_list(const struct holt_object *queue, struct holt_job_filter filter) {
  uint64_t expected[JOBS_MAX], found[JOBS_MAX];
  size_t count = scan(queue, &filter, expected), steps = 0;
  assert_int_equal(read_pages(queue, filter, found, &steps), count);
  assert_memory_equal(found, expected, count * sizeof found[0]);
  return steps;
}

static void check_lists(const struct holt_object *queue, struct holt_buf tenant) {
  for (int state = 0; state <= HOLT_JOB_LEASED; state++)
    check_list(queue, (struct holt_job_filter){.tenant = tenant, .state = state});
  check_list(queue, (struct holt_job_filter){.tenant = tenant, .is_failing = true});
  for (int i = 0; i < QUEUES; i++)
    check_list(queue, (struct holt_job_filter){.tenant = tenant, .from = holt_buf_text(QUEUE_NAMES[i])});
}

static void count_report(void *arg, const struct holt_object *queue) {
  int *reports = arg;
  for (int i = 0; i < QUEUES; i++) reports[i] += strcmp(queue->name, QUEUE_NAMES[i]) == 0;
}

/* Returns whether the queue has dead letters. */
static bool check_holders(struct holt_collections *c, const char *name) {
  struct holt_job_filter letters = {.from = holt_buf_text(name)};
  uint64_t numbers[JOBS_MAX];
  int reports[QUEUES] = {0}, count = 0;
  holt_queues_holding(c, letters.from, count_report, reports);
  for (int i = 0; i < QUEUES; i++) {
    const struct holt_object *holder = holt_collections_find(c, QUEUE_NAMES[i]);
    assert_int_equal(reports[i], holder && scan(holder, &letters, numbers) > 0);
    count += reports[i];
  }
  return count > 0;
}

/* Ages and the last error can differ between members. The quota counts every other item exactly. */
static void check_bytes(const struct holt_object *queue) {
  uint64_t bytes = 0;
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &queue->index, holt_buf(NULL, 0));
  for (const struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL;)
    if (item->bytes[0] != HOLT__BY_AGE && item->bytes[0] != HOLT__LAST_ERROR) bytes += holt__item_bytes(item);
  assert_int_equal(queue->listed_bytes, bytes);
}

static void check_indexes(struct holt_collections *c) {
  uint64_t numbers[JOBS_MAX];
  int with_work[QUEUES] = {0}, all[QUEUES] = {0};
  holt_queues_monitored(c, 0, count_report, with_work);
  holt_queues_monitored(c, QUEUES, count_report, all);
  for (int i = 0; i < QUEUES; i++) {
    const struct holt_object *queue = holt_collections_find(c, QUEUE_NAMES[i]);
    bool has_letters = check_holders(c, QUEUE_NAMES[i]);
    assert_int_equal(all[i], queue != NULL);
    if (!queue) continue;
    check_bytes(queue);
    bool has_jobs = scan(queue, &(struct holt_job_filter){0}, numbers) > 0;
    assert_int_equal(with_work[i], has_jobs || has_letters);
    for (int tenant = 0; tenant < TENANTS; tenant++) check_lists(queue, holt_buf_text(TENANT_NAMES[tenant]));
  }
}

/* Reserve a job; then fail it, acknowledge it, or keep its lease. */
static void work(struct replica *r, struct holt_rand *rand, const char *queue) {
  struct holt_buf dead = holt_buf_text(QUEUE_NAMES[2 + holt_rand_below(rand, 2)]);
  struct holt_result job =
      op(r, queue, HOLT_OP_RESERVE, (struct holt_op_args){.numbers = {900, 2, 100, 500}, .texts = {dead}});
  uint64_t dice = holt_rand_below(rand, 5);
  if (!job.is_done || dice == 0) return;
  struct holt_op_args args = {.numbers = {result_number(job, 0), result_number(job, 1), dice % 2 * 500},
                              .texts = {holt_buf_text("broke")}};
  op(r, queue, dice == 1 ? HOLT_OP_ACK : HOLT_OP_NACK, args);
}

static void draw(struct replica *r, struct holt_rand *rand) {
  uint64_t dice = holt_rand_below(rand, 100), number = holt_rand_below(rand, 60);
  const char *queue = QUEUE_NAMES[holt_rand_below(rand, dice < 80 ? 2 : QUEUES)];
  if (dice < 35) {
    struct holt_buf key = holt_buf_text(number % 5 == 0 ? "k" : "");
    struct holt_buf tenant = holt_buf_text(TENANT_NAMES[number % TENANTS]);
    op(r, queue, HOLT_OP_PUT_FOR,
       (struct holt_op_args){.numbers = {number % 4 == 0 ? 500 : 0, dice % 2}, .texts = {key, [2] = tenant}});
  } else if (dice < 80) {
    work(r, rand, queue);
  } else if (dice < 86) {
    replica_pass(r, 400);
  } else if (dice < 98) {
    op(r, queue, dice < 90 ? HOLT_OP_RETRY : HOLT_OP_CANCEL, (struct holt_op_args){.numbers = {number}});
  } else {
    op(r, queue, dice == 98 ? HOLT_OP_CLEAR : HOLT_OP_DESTROY, (struct holt_op_args){0});
  }
}

static void random_operations_keep_the_indexes_right(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= sample_of(10, 2); seed++) {
    struct replica r = replica_new((uint8_t)(4 + seed % 2));
    struct holt_rand rand;
    holt_rand_seed(&rand, seed);
    for (int round = 0; round < 30; round++) {
      for (int i = 0; i < 15; i++) draw(&r, &rand);
      if (round == 20) holt_collections_set_version(r.c, 5);
      struct holt_collections *copy = replica_copy(r.c);
      check_indexes(r.c);
      check_indexes(copy);
      assert_int_equal(holt_collections_bytes(copy), holt_collections_bytes(r.c));
      holt_collections_free(copy);
    }
    replica_free(&r);
  }
}

static void pages_take_no_step_for_other_tenants_and_states(void **state) {
  (void)state;
  struct replica r = replica_new(5);
  for (uint64_t i = 0; i < 2000; i++) put(&r, "ab", i % 2 * 500);
  for (uint64_t i = 0; i < 10; i++) put(&r, "a", i % 2 * 500);
  const struct holt_object *queue = holt_collections_find(r.c, "q");
  for (int wanted = 0; wanted <= HOLT_JOB_LEASED; wanted++)
    assert_in_range(
        check_list(queue, (struct holt_job_filter){.tenant = holt_buf_text("a"), .state = wanted}), 1, 11);
  assert_int_equal(check_list(queue, (struct holt_job_filter){.state = HOLT_JOB_LEASED}), 1);
  assert_int_equal(check_list(queue, (struct holt_job_filter){.is_failing = true}), 1);
  replica_free(&r);
}

static void a_full_state_keeps_its_reserve_when_the_lists_begin_to_count(void **state) {
  (void)state;
  struct replica r = replica_new(4);
  for (int i = 0; i < 1000; i++) put(&r, "a", 500);
  uint64_t full = holt_collections_bytes(r.c);
  holt_collections_set_quota(r.c, holt_quota_begin(r.c, full));
  holt_collections_set_version(r.c, 5);
  assert_true(holt_collections_bytes(r.c) > full);
  assert_int_equal(holt_collections_quota(r.c).found_bytes, holt_collections_bytes(r.c));
  replica_free(&r);
}

/* Reserve the next job for its only attempt, and end it with `end`. Its dead letter goes to "dead". */
static void attempt(struct replica *r, const char *queue, uint8_t end) {
  struct holt_result job = op(r, queue, HOLT_OP_RESERVE,
                              (struct holt_op_args){.numbers = {900, 1}, .texts = {holt_buf_text("dead")}});
  assert_true(job.is_done);
  struct holt_op_args args = {.numbers = {result_number(job, 0), result_number(job, 1)}};
  assert_true(op(r, queue, end, args).is_done);
}

static void dead_letters_leave_the_reserve_to_the_workers(void **state) {
  (void)state;
  char name[201] = "";
  memset(name, 'q', sizeof name - 1);
  struct replica r = replica_new(5);
  for (int i = 0; i < 1000; i++) op(&r, name, HOLT_OP_PUT, (struct holt_op_args){0});
  holt_collections_set_quota(r.c, holt_quota_begin(r.c, holt_collections_bytes(r.c)));
  for (int i = 0; i < 999; i++) attempt(&r, name, HOLT_OP_NACK);
  assert_false(op(&r, name, HOLT_OP_PUT, (struct holt_op_args){0}).is_done);
  struct holt_result job = op(&r, name, HOLT_OP_RESERVE, (struct holt_op_args){.numbers = {900}});
  static const uint8_t body[2000];
  struct holt_op_args ack = {.numbers = {result_number(job, 0), result_number(job, 1)}};
  struct holt_op_args next = {.value = holt_buf(body, sizeof body)};
  assert_true(replica_run(&r, HOLT_KIND_QUEUE, name, HOLT_OP_ACK, &ack, HOLT_OP_PUT, &next).is_done);
  attempt(&r, name, HOLT_OP_ACK);
  replica_free(&r);
}

/* Overwrite the origin in the record of a letter, and leave the index as it is. */
static void relabel(const struct holt_object *dead, uint64_t number, char origin) {
  struct holt__job letter;
  assert_true(holt__job_load(dead, number, &letter));
  letter.record->bytes[letter.from.data - letter.record->bytes] = (uint8_t)origin;
  holt__job_close(&letter);
}

static void a_retry_reads_only_the_letters_of_its_origin_and_takes_them_by_priority(void **state) {
  (void)state;
  struct replica r = replica_new(5);
  for (uint64_t i = 0; i < 4; i++) {
    const char *queue = i < 3 ? "a" : "b";
    op(&r, queue, HOLT_OP_PUT, (struct holt_op_args){.numbers = {0, i}});
    attempt(&r, queue, HOLT_OP_NACK);
  }
  const struct holt_object *dead = holt_collections_find(r.c, "dead");
  relabel(dead, 3, 'a'); /* A retry that reads the letter of "b" would move it first. */
  struct holt_op_args two = {.numbers = {2}, .texts = {holt_buf_text("a")}};
  assert_int_equal(result_number(op(&r, "dead", HOLT_OP_RETRY, two), 0), 2);
  struct holt_job_info lowest;
  assert_true(holt_queue_find(dead, holt_buf(NULL, 0), 0, 0, &lowest));
  assert_int_equal(result_number(op(&r, "dead", HOLT_OP_RETRY, two), 0), 1);
  relabel(dead, 3, 'b');
  replica_check(&r);
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(random_operations_keep_the_indexes_right),
      cmocka_unit_test(pages_take_no_step_for_other_tenants_and_states),
      cmocka_unit_test(a_full_state_keeps_its_reserve_when_the_lists_begin_to_count),
      cmocka_unit_test(dead_letters_leave_the_reserve_to_the_workers),
      cmocka_unit_test(a_retry_reads_only_the_letters_of_its_origin_and_takes_them_by_priority),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
