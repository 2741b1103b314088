/* What is derived from jobs agrees with the jobs, on every member and after a snapshot; a queue that is read
 * by a view and put back is the same queue. */
#include "base/rand.h"
#include "objects/jobs/replica.h"

static struct holt_result op(struct replica *r, const char *queue, uint8_t op, struct holt_op_args args) {
  return replica_run(r, HOLT_KIND_QUEUE, queue, op, &args, 0, NULL);
}

/* Count by a pass over all jobs, and compare with the figures. */
static void check_figures(struct holt_collections *c, const char *name, uint64_t now_ms) {
  const struct holt_object *queue = holt_collections_find(c, name);
  if (!queue) return;
  uint64_t seen[HOLT_JOB_STATES] = {0}, counts[HOLT_JOB_STATES], letters = 0, failing = 0, age_ms = 0,
           next = 0;
  struct holt_queue_view *view = holt_queue_view_select(queue, &(struct holt_job_filter){.state = 0}, now_ms);
  struct holt_job_info job, found;
  for (enum holt_view_step step; (step = holt_queue_view_job(view, &job)) != HOLT_VIEW_END;) {
    if (step == HOLT_VIEW_SKIPPED) continue;
    assert_true(job.number >= next);
    next = job.number + 1;
    seen[job.state]++;
    letters += job.from.len > 0;
    failing += job.from.len == 0 && job.error.len > 0;
    if (job.age_ms != HOLT_JOB_NONE && job.age_ms > age_ms) age_ms = job.age_ms;
    if (job.state == HOLT_JOB_DELAYED && job.at_ms != 0)
      assert_true(holt_collections_alarm_ms(c) <= job.at_ms);
    assert_true(holt_queue_find(queue, holt_buf(NULL, 0), job.number, now_ms, &found));
    assert_int_equal(found.state, job.state);
    assert_int_equal(job.body.len, strlen("body"));
  }
  holt_queue_view_free(view);
  struct holt_queue_summary summary;
  holt_queue_summarize(queue, now_ms, &summary);
  holt_queue_count(queue, counts, NULL, NULL);
  assert_memory_equal(counts, seen, sizeof seen);
  assert_int_equal(holt_queue_letters(queue, holt_buf_text("jobs")), letters);
  assert_int_equal(summary.failing, failing);
  assert_in_range(summary.age_ms, age_ms, age_ms + 999);
}

/* One operation, drawn by `rand`. Ids, keys and numbers come from small sets, so that they meet. */
static void draw(struct replica *r, struct holt_rand *rand) {
  static const char *const texts[] = {"", "", "", "a", "b", "c", "d", "e", "f", "1"};
  struct holt_buf key = holt_buf_text(texts[holt_rand_below(rand, 5)]), body = holt_buf_text("body");
  struct holt_buf id = holt_buf_text(texts[holt_rand_below(rand, 10)]), error = holt_buf_text("broke");
  const struct holt_object *queue = holt_collections_find(r->c, "jobs");
  uint64_t tail = queue ? queue->tail : 0, number = tail - holt_rand_below(rand, (tail < 20 ? tail : 20) + 1);
  uint64_t ms = holt_rand_below(rand, 3) * 700, priority = holt_rand_below(rand, 3) - 1;
  uint64_t dice = holt_rand_below(rand, 200);
  if (dice < 50) {
    op(r, "jobs", dice < 35 ? HOLT_OP_PUT : HOLT_OP_PUT_AT,
       (struct holt_op_args){
           .value = body, .numbers = {dice < 35 ? ms : r->now_ms + ms, priority, ms}, .texts = {key, id}});
  } else if (dice < 110) {
    struct holt_result job =
        op(r, "jobs", HOLT_OP_RESERVE,
           (struct holt_op_args){.numbers = {900, 2, 100, 500}, .texts = {holt_buf_text("dead")}});
    if (job.is_done && dice < 100)
      op(r, "jobs", dice < 65 ? HOLT_OP_ACK : HOLT_OP_NACK,
         (struct holt_op_args){.numbers = {result_number(job, 0), result_number(job, 1), ms},
                               .texts = {error}});
  } else if (dice < 140) {
    op(r, dice < 115 ? "dead" : "jobs", dice < 125 ? HOLT_OP_CANCEL : HOLT_OP_PROMOTE,
       (struct holt_op_args){.numbers = {number}, .texts = {id}});
  } else if (dice < 150) {
    op(r, "jobs", dice < 145 ? HOLT_OP_PUSH : HOLT_OP_POP, (struct holt_op_args){.value = body});
  } else if (dice < 155) {
    op(r, "jobs", HOLT_OP_PUT_BACK,
       (struct holt_op_args){
           .value = body, .numbers = {number + 5, priority, 1, ms, 0, 5000}, .texts = {key, id, error}});
  } else if (dice < 160) {
    op(r, "jobs", HOLT_OP_REMEMBER, (struct holt_op_args){.numbers = {number, ms}, .texts = {id}});
  } else if (dice < 165) {
    op(r, "dead", HOLT_OP_RETRY, (struct holt_op_args){.numbers = {2}});
  } else if (dice < 199) {
    replica_pass(r, 200);
    holt_collections_ring(r->c, r->revision, r->now_ms);
  } else {
    op(r, "jobs", ms > 0 ? HOLT_OP_CLEAR : HOLT_OP_DESTROY, (struct holt_op_args){0});
  }
}

static void figures_agree_with_the_jobs_and_a_restored_member_with_the_others(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= 10; seed += sample_step(7)) {
    struct replica members[2] = {replica_new(2), replica_new(2)};
    struct holt_rand rands[2];
    for (int i = 0; i < 2; i++) holt_rand_seed(&rands[i], seed);
    for (int step = 0; step < 2000; step++) {
      for (int i = 0; i < 2; i++) {
        if (step == 100) holt_collections_set_version(members[i].c, 3);
        if (step == 100 * (int)seed) holt_collections_set_version(members[i].c, 4);
        draw(&members[i], &rands[i]);
        check_figures(members[i].c, "jobs", members[i].now_ms);
        check_figures(members[i].c, "dead", members[i].now_ms);
      }
      assert_int_equal(holt_collections_hash(members[0].c), holt_collections_hash(members[1].c));
      if (step % 37 != 0) continue;
      struct holt_collections *copy = replica_copy(members[1].c);
      holt_collections_stand(copy, members[1].revision, members[1].now_ms);
      holt_collections_free(members[1].c);
      members[1].c = copy;
    }
    for (int i = 0; i < 2; i++) replica_free(&members[i]);
  }
}

static void a_job_and_an_id_come_back_with_all_their_fields(void **state) {
  (void)state;
  struct replica r = replica_new(3);
  struct holt_op_args args = {.value = holt_buf_text("body"),
                              .numbers = {41, (uint64_t)-3, 2, 700, 0, 86400000},
                              .texts = {holt_buf_text("key"), holt_buf_text("id"), holt_buf_text("error"),
                                        holt_buf_text("traceback"), holt_buf_text("origin")}};
  assert_int_equal(result_number(op(&r, "jobs", HOLT_OP_PUT_BACK, args), 0), 41);
  struct holt_job_info job;
  assert_true(
      holt_queue_find(holt_collections_find(r.c, "jobs"), args.texts[1], HOLT_JOB_NONE, r.now_ms, &job));
  uint64_t numbers[] = {job.number, (uint64_t)job.priority, job.attempts, job.left_ms, job.at_ms, job.age_ms};
  assert_memory_equal(numbers, args.numbers, sizeof numbers);
  struct holt_buf texts[] = {job.key, job.id, job.error, job.traceback, job.from};
  for (int i = 0; i < 5; i++) {
    assert_int_equal(texts[i].len, args.texts[i].len);
    assert_memory_equal(texts[i].data, args.texts[i].data, texts[i].len);
  }
  assert_int_equal(result_number(op(&r, "jobs", HOLT_OP_PUT_BACK, args), 0), 42); /* 41 is given */

  struct holt_op_args again = {.texts = {{0}, holt_buf_text("done")}};
  op(&r, "jobs", HOLT_OP_REMEMBER, (struct holt_op_args){.numbers = {41, 500}, .texts = {again.texts[1]}});
  op(&r, "jobs", HOLT_OP_SKIP_TO, (struct holt_op_args){.numbers = {100}});
  assert_false(op(&r, "jobs", HOLT_OP_PUT, again).is_done);
  replica_pass(&r, 500);
  assert_int_equal(result_number(op(&r, "jobs", HOLT_OP_PUT, again), 0), 100);
  replica_free(&r);
}

static void a_time_of_day_comes_by_its_entry_alone_and_in_pieces(void **state) {
  (void)state;
  struct replica r = replica_new(3);
  for (int i = 0; i < 1500; i++)
    op(&r, i % 2 ? "a" : "b", HOLT_OP_PUT_AT, (struct holt_op_args){.numbers = {5000}});
  replica_pass(&r, 1000000);
  assert_int_equal(holt_collections_alarm_ms(r.c), 5000);
  assert_int_equal(holt_collections_ring(r.c, ++r.revision, 4999), 0);
  assert_int_equal(holt_collections_ring(r.c, ++r.revision, 5000), 1024);
  assert_int_equal(holt_collections_ring(r.c, ++r.revision, 5000), 1500 - 1024);
  assert_int_equal(holt_collections_find(r.c, "b")->tree.count, 750);
  assert_true(holt_collections_alarm_ms(r.c) == UINT64_MAX);
  replica_free(&r);
}

static uint64_t ready_after_nack_at_time_0(uint8_t version) {
  struct replica r = replica_new(version);
  r.now_ms = 0;
  op(&r, "jobs", HOLT_OP_PUT, (struct holt_op_args){0});
  struct holt_result job = op(&r, "jobs", HOLT_OP_RESERVE, (struct holt_op_args){.numbers = {900}});
  struct holt_op_args nack = {.numbers = {result_number(job, 0), result_number(job, 1)}};
  assert_true(op(&r, "jobs", HOLT_OP_NACK, nack).is_done);
  replica_check(&r);
  uint64_t count = holt_collections_find(r.c, "jobs")->tree.count;
  replica_free(&r);
  return count;
}

static void a_job_without_a_delay_is_ready_in_the_first_millisecond_of_a_cluster(void **state) {
  (void)state;
  assert_int_equal(ready_after_nack_at_time_0(6), 1);
  assert_int_equal(ready_after_nack_at_time_0(5), 0); /* as at a member of 0.4 */
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(figures_agree_with_the_jobs_and_a_restored_member_with_the_others),
      cmocka_unit_test(a_job_and_an_id_come_back_with_all_their_fields),
      cmocka_unit_test(a_time_of_day_comes_by_its_entry_alone_and_in_pieces),
      cmocka_unit_test(a_job_without_a_delay_is_ready_in_the_first_millisecond_of_a_cluster),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
