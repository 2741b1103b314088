/* Results, histories and aliases go through a snapshot, and logs before version 4 have none of them. */
#include <stdio.h>

#include "objects/collections/quota.h"
#include "objects/jobs/replica.h"

static struct holt_result op(struct replica *r, uint8_t op, struct holt_op_args args) {
  return replica_run(r, HOLT_KIND_QUEUE, "q", op, &args, 0, NULL);
}

static void put(struct replica *r, const char *id) {
  op(r, HOLT_OP_PUT, (struct holt_op_args){.value = holt_buf_text("body"), .texts[1] = holt_buf_text(id)});
}

/* Reserve the next job, and end its attempt 30 ms later. */
static void attempt(struct replica *r, uint8_t ending, const char *text) {
  struct holt_result job = op(r, HOLT_OP_RESERVE, (struct holt_op_args){.numbers = {900}});
  struct holt_op_args args = {.value = holt_buf_text(text),
                              .numbers = {result_number(job, 0), result_number(job, 1), 5000},
                              .texts = {holt_buf_text(ending == HOLT_OP_NACK ? text : "")}};
  replica_pass(r, 30);
  assert_true(op(r, ending, args).is_done);
}

static void a_result_outlasts_a_snapshot_and_expires_there_too(void **state) {
  (void)state;
  struct replica r = replica_new(4);
  op(&r, HOLT_OP_CONFIGURE, (struct holt_op_args){.numbers = {HOLT_OPTION_KEEP, 1000}});
  uint64_t empty_bytes = holt_collections_bytes(r.c);
  put(&r, "a");
  attempt(&r, HOLT_OP_FINISH, "sum");
  assert_true(holt_collections_bytes(r.c) > empty_bytes);
  struct replica copy = {.c = replica_copy(r.c), .revision = r.revision, .now_ms = r.now_ms};
  holt_collections_stand(copy.c, r.revision, r.now_ms);
  const struct holt_object *queue = holt_collections_find(copy.c, "q");
  struct holt_job_result result;
  assert_true(holt_queue_result(queue, holt_buf_text("a"), HOLT_JOB_NONE, r.now_ms, &result));
  assert_int_equal(result.state, HOLT_JOB_DONE);
  assert_int_equal(result.left_ms, 1000);
  assert_memory_equal(result.value.data, "sum", 3);
  replica_pass(&r, 1000);
  replica_pass(&copy, 1000);
  assert_false(holt_queue_result(queue, holt_buf_text("a"), 0, r.now_ms, &result));
  assert_true(holt_collections_hash(copy.c) == holt_collections_hash(r.c));
  assert_true(holt_collections_bytes(copy.c) == empty_bytes);
  replica_free(&copy);
  replica_free(&r);
}

static void histories_and_aliases_begin_with_version_4(void **state) {
  (void)state;
  for (uint8_t version = 3; version <= 4; version++) {
    struct replica r = replica_new(version);
    put(&r, "");
    attempt(&r, HOLT_OP_NACK, "broke");
    put(&r, "0");
    struct holt_collections *copy = replica_copy(r.c);
    struct holt_job_info job;
    struct holt_job_attempt attempts[HOLT_JOB_HISTORY_MAX];
    assert_true(holt_queue_find(holt_collections_find(copy, "q"), holt_buf(NULL, 0), 0, r.now_ms, &job));
    assert_int_equal(job.id.len, version == 4 ? strlen("holt.job.0") : 0);
    assert_int_equal(holt_job_attempts(&job, attempts), version == 4);
    if (version == 4) assert_int_equal(attempts[0].duration_ms, 30);
    holt_collections_free(copy);
    replica_free(&r);
  }
}

static bool put_for(struct replica *r, const char *id, uint64_t remember_ms) {
  struct holt_op_args args = {.numbers[2] = remember_ms, .texts[1] = holt_buf_text(id)};
  return op(r, HOLT_OP_PUT, args).is_done;
}

static uint64_t number_of(struct replica *r, const char *id) {
  struct holt_job_info job;
  assert_true(holt_queue_find(holt_collections_find(r->c, "q"), holt_buf_text(id), HOLT_JOB_NONE, 0, &job));
  return job.number;
}

static void an_alias_takes_no_id_that_is_remembered(void **state) {
  (void)state;
  struct replica r = replica_new(4);
  char id[40];
  put(&r, "");
  for (int i = 0; i < 25; i++) {
    snprintf(id, sizeof id, "holt.job.0%.*s", i, "+++++++++++++++++++++++++");
    assert_true(put_for(&r, id, 1000));
    snprintf(id, sizeof id, "holt.job.0+%d", i + 1);
    assert_true(put_for(&r, id, 1000));
  }
  put(&r, "0");
  attempt(&r, HOLT_OP_ACK, "");
  replica_pass(&r, 1000);
  assert_int_equal(holt_collections_find(r.c, "q")->sides[2].count, 51);
  replica_free(&r);
}

static void an_id_wins_over_an_alias(void **state) {
  (void)state;
  struct replica r = replica_new(4);
  put(&r, "");
  put(&r, "0");
  holt_collections_set_quota(r.c, (struct holt_quota){.max_bytes = holt_collections_bytes(r.c)});
  assert_false(put_for(&r, "holt.job.0", 0));
  assert_int_equal(r.read.code, HOLT_EQUOTA);
  holt_collections_set_quota(r.c, (struct holt_quota){0});
  assert_true(put_for(&r, "holt.job.0", 0));
  assert_false(put_for(&r, "holt.job.0", 0));
  assert_int_equal(number_of(&r, "holt.job.0"), 2);
  assert_int_equal(number_of(&r, "holt.job.0+1"), 0);
  assert_true(put_for(&r, "holt.job.3", 0)); /* 3 is the next number */
  assert_false(put_for(&r, "holt.job.3", 0));
  assert_int_equal(holt_object_size(holt_collections_find(r.c, "q")), 4);
  replica_free(&r);
  r = replica_new(3);
  assert_true(put_for(&r, "holt.job.0", 0));
  assert_false(put_for(&r, "holt.job.0", 0));
  assert_int_equal(number_of(&r, "holt.job.0"), 0);
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_result_outlasts_a_snapshot_and_expires_there_too),
      cmocka_unit_test(histories_and_aliases_begin_with_version_4),
      cmocka_unit_test(an_id_wins_over_an_alias),
      cmocka_unit_test(an_alias_takes_no_id_that_is_remembered),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
