/* Queues among the other objects: the order of their items, the fences of their leases, and their end. */
#include "base/rand.h"
#include "objects/collections/machine.h"
#include "objects/jobs/replica.h"
/* The line above has chosen the model. */
#include "objects/collections/fences.h"

static struct holt_result item_op(struct replica *r, uint8_t op, const char *value) {
  struct holt_op_args args = {.value = holt_buf_text(value)};
  return replica_run(r, HOLT_KIND_QUEUE, "q", op, &args, 0, NULL);
}

static void assert_pops(struct replica *r, const char *value) {
  struct holt_result result = item_op(r, HOLT_OP_POP, "");
  assert_true(result.is_done);
  assert_int_equal(result.value.len, strlen(value));
  assert_memory_equal(result.value.data, value, strlen(value));
}

static void a_queue_gives_items_in_the_order_they_came(void **state) {
  (void)state;
  struct replica r = replica_new(1);
  char text[16];
  for (int i = 0; i < 300; i++) {
    snprintf(text, sizeof text, "%d", i);
    struct holt_result pushed = item_op(&r, HOLT_OP_PUSH, text);
    assert_true(pushed.is_done);
    assert_false(pushed.has_value);
  }
  for (int i = 0; i < 300; i++) {
    snprintf(text, sizeof text, "%d", i);
    assert_pops(&r, text);
  }
  struct holt_result none = item_op(&r, HOLT_OP_POP, "");
  assert_false(none.is_done);
  assert_false(none.has_value);
  const struct holt_object *queue = holt_collections_find(r.c, "q");
  assert_int_equal(queue->head, 300);
  assert_int_equal(queue->tail, 300);
  item_op(&r, HOLT_OP_PUSH, "x");
  item_op(&r, HOLT_OP_CLEAR, "");
  item_op(&r, HOLT_OP_PUSH, "y");
  assert_pops(&r, "y");
  replica_free(&r);
}

static void put(struct replica *r, uint8_t op, uint64_t time_ms) {
  replica_run(r, HOLT_KIND_QUEUE, "jobs", op, &(struct holt_op_args){.numbers = {time_ms}}, 0, NULL);
}

/* The ticket is the job's number. */
static struct turn reserve(struct replica *r, uint64_t lease_ms) {
  struct holt_op_args args = {.numbers = {lease_ms}};
  struct holt_result result = replica_run(r, HOLT_KIND_QUEUE, "jobs", HOLT_OP_RESERVE, &args, 0, NULL);
  assert_true(result.is_done);
  return (struct turn){result_number(result, 0), result_number(result, 1)};
}

static void ack(struct replica *r, struct turn job) {
  struct holt_op_args args = {.numbers = {job.ticket, job.fence}};
  assert_true(replica_run(r, HOLT_KIND_QUEUE, "jobs", HOLT_OP_ACK, &args, 0, NULL).is_done);
}

static void a_lease_that_has_ended_gives_way_only_to_the_next_lease_of_its_job(void **state) {
  (void)state;
  struct replica r = replica_new(3);
  for (int i = 0; i < 3; i++) put(&r, HOLT_OP_PUT, 0);
  struct turn expired = reserve(&r, 100), done = reserve(&r, 1000), other = reserve(&r, 1000);
  assert_true(writes(&r, other.fence));
  ack(&r, other);
  ack(&r, done);
  replica_pass(&r, 100);
  for (int life = 0; life < 2; life++) {
    assert_true(writes(&r, expired.fence));
    assert_true(writes(&r, done.fence));
    restart(&r);
  }
  struct turn next = reserve(&r, 1000);
  assert_true(writes(&r, next.fence));
  assert_false(writes(&r, expired.fence));
  ack(&r, next);
  assert_false(writes(&r, expired.fence));
  assert_int_equal(r.c->fences.held.count, 0);
  replica_free(&r);
}

static void jobs_do_not_push_out_the_fences_of_locks(void **state) {
  (void)state;
  struct replica r = replica_new(3);
  struct turn released = take_once(&r, "door");
  for (int i = 0; i < 2 * GRANTS_MAX; i++) {
    put(&r, HOLT_OP_PUT, 0);
    ack(&r, reserve(&r, 1000));
  }
  restart(&r);
  assert_true(writes(&r, take_once(&r, "other").fence));
  assert_true(writes(&r, released.fence));
  replica_free(&r);
}

static void a_destroyed_queue_leaves_no_alarm(void **state) {
  (void)state;
  struct replica r = replica_new(3);
  put(&r, HOLT_OP_PUT_AT, 5000);
  assert_true(holt_collections_alarm_ms(r.c) == 5000);
  replica_run(&r, HOLT_KIND_QUEUE, "jobs", HOLT_OP_DESTROY, &(struct holt_op_args){0}, 0, NULL);
  assert_true(holt_collections_alarm_ms(r.c) == UINT64_MAX);
  replica_free(&r);
}

/* Some operations of any kinds on a few names; small numbers hit tickets, jobs and fences. */
static void draw_command(struct holt_rand *rand, uint64_t revision, struct holt_writer *out) {
  static const char *const TEXTS[] = {"", "a", "b", "c", "d", "e"};
  struct holt_command command;
  uint8_t kinds[2];
  uint64_t first = holt_rand_below(rand, 5);
  holt_command_begin(&command, MODEL, out, false);
  for (uint64_t i = 0; i < 2; i++) {
    uint64_t name = 1 + (first + i) % 5;
    kinds[i] = (uint8_t)(1 + (name + revision / 200) % (HOLT_KINDS - 1));
    holt_command_object(&command, kinds[i], TEXTS[name], holt_buf(NULL, 0));
  }
  if (holt_rand_below(rand, 4) == 0)
    holt_command_condition(&command, 0, HOLT_IF_FENCE, holt_buf(NULL, 0), holt_buf(NULL, 0),
                           revision - holt_rand_below(rand, 20));
  for (uint64_t left = 1 + holt_rand_below(rand, 3); left > 0;) {
    uint8_t object = (uint8_t)holt_rand_below(rand, 2), op = (uint8_t)holt_rand_below(rand, HOLT_OPS);
    if (!holt_op_shape(MODEL, kinds[object], op) || (op == HOLT_OP_DESTROY && holt_rand_below(rand, 4) > 0))
      continue;
    struct holt_op_args args = {.key = holt_buf_text(TEXTS[holt_rand_below(rand, 6)])};
    for (int i = 0; i < HOLT_OP_NUMBERS_MAX; i++)
      args.numbers[i] =
          holt_rand_below(rand, 4) > 0 ? holt_rand_below(rand, 6) : revision - holt_rand_below(rand, 10);
    for (int i = 0; i < HOLT_OP_TEXTS_MAX; i++)
      args.texts[i] = holt_buf_text(TEXTS[holt_rand_below(rand, 6)]);
    holt_command_op_args(&command, object, op, &args);
    left--;
  }
  holt_command_end(&command);
}

static void a_member_that_restarts_from_snapshots_answers_any_command_as_one_that_does_not(void **state) {
  (void)state;
  uint64_t ended = 0;
  uint64_t count = sample_of(100, 24);
  for (uint64_t seed = 1; seed <= count; seed++) {
    struct holt_rand rand;
    holt_rand_seed(&rand, seed);
    struct replica r[2] = {replica_new(3 + seed % 4), replica_new(3 + seed % 4)};
    r[0].revision = r[1].revision = 20;
    for (int step = 0; step < 1000; step++) {
      struct holt_writer command = {0};
      draw_command(&rand, r[0].revision, &command);
      for (int i = 0; i < 2; i++) {
        replica_pass(&r[i], step % 3 == 0);
        r[i].answer.len = 0;
        holt_collections_apply(r[i].c, r[i].revision, holt_buf(command.data, command.len), &r[i].answer);
      }
      holt_writer_free(&command);
      assert_int_equal(r[0].answer.len, r[1].answer.len);
      assert_memory_equal(r[0].answer.data, r[1].answer.data, r[0].answer.len);
      assert_true(holt_collections_hash(r[0].c) == holt_collections_hash(r[1].c));
      if (step % 20 != 0) continue;
      restart(&r[1]);
      assert_int_equal(r[0].c->fences.held.count, r[1].c->fences.held.count);
      for (size_t i = 0; i < holt_collections_count(r[0].c); i++)
        assert_int_equal(holt_object_size(holt_collections_at(r[0].c, i)),
                         holt_object_size(holt_collections_at(r[1].c, i)));
    }
    ended += holt_collections_ended(r[0].c);
    for (int i = 0; i < 2; i++) replica_free(&r[i]);
  }
  assert_true(ended > count * 10);
}

/* Most tails of options are valid, and the others have a wrong length, option or value. */
static void draw_bounded_command(struct holt_rand *rand, struct holt_writer *out) {
  static const uint8_t OPS[] = {HOLT_OP_PUSH, HOLT_OP_PUT, HOLT_OP_PUT, HOLT_OP_POP, HOLT_OP_CANCEL};
  struct holt_command command;
  holt_command_begin(&command, MODEL, out, false);
  holt_command_object(&command, HOLT_KIND_QUEUE, "q", holt_buf(NULL, 0));
  uint64_t count = holt_rand_below(rand, 6);
  if (count == 0) {
    uint8_t tail[18] = {HOLT_OPTION_MAX_JOBS, (uint8_t)(1 + holt_rand_below(rand, 5))};
    if (holt_rand_below(rand, 4) == 0) tail[holt_rand_below(rand, 10)] = (uint8_t)holt_rand_below(rand, 256);
    size_t len = holt_rand_below(rand, 4) > 0 ? 9 : (size_t)holt_rand_below(rand, sizeof tail + 1);
    struct holt_op_args args = {.numbers = {holt_rand_below(rand, 2)}, .texts = {holt_buf(tail, len)}};
    holt_command_op_args(&command, 0, HOLT_OP_SET_OPTIONS, &args);
  }
  for (; count > 0; count--) {
    uint8_t op = OPS[holt_rand_below(rand, sizeof OPS)];
    struct holt_op_args args = {0};
    args.texts[op == HOLT_OP_PUT] = holt_buf(&"abc"[holt_rand_below(rand, 3)], 1);
    holt_command_op_args(&command, 0, op, &args);
  }
  holt_command_end(&command);
}

static void no_command_grows_a_queue_beyond_its_bound(void **state) {
  (void)state;
  struct holt_rand rand;
  holt_rand_seed(&rand, 1);
  struct replica r = replica_new(8);
  item_op(&r, HOLT_OP_PUSH, "x");
  for (int step = 0; step < 5000; step++) {
    const struct holt_object *queue = holt_collections_find(r.c, "q");
    uint64_t before = queue->tree.count;
    struct holt_writer command = {0};
    draw_bounded_command(&rand, &command);
    replica_pass(&r, 1);
    r.answer.len = 0;
    holt_collections_apply(r.c, r.revision, holt_buf(command.data, command.len), &r.answer);
    holt_writer_free(&command);
    uint64_t bound = queue->bound;
    assert_true(bound == 0 || queue->tree.count <= before || queue->tree.count <= bound);
    if (step % 100 != 0) continue;
    restart(&r);
    assert_int_equal(holt_collections_find(r.c, "q")->bound, bound);
  }
  assert_true(holt_queue_flow(holt_collections_find(r.c, "q"))->refusals > 0);
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_queue_gives_items_in_the_order_they_came),
      cmocka_unit_test(a_lease_that_has_ended_gives_way_only_to_the_next_lease_of_its_job),
      cmocka_unit_test(jobs_do_not_push_out_the_fences_of_locks),
      cmocka_unit_test(no_command_grows_a_queue_beyond_its_bound),
      cmocka_unit_test(a_destroyed_queue_leaves_no_alarm),
      cmocka_unit_test(a_member_that_restarts_from_snapshots_answers_any_command_as_one_that_does_not),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
