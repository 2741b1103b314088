/* What a node keeps of writes whose callers were canceled. */
#include "base/log.h"
#include "clusters.h"
#include "env/env_impl.h"

enum { KEPT = 4096, TIMEOUT_MS = 5000 };

/* Returns the number of the write. */
static uint64_t write_and_cancel(struct room *room) {
  struct waiting waiting = {0};
  struct holt_writer out = {0};
  struct holt_command command;
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &out, false);
  uint8_t map = holt_command_object(&command, HOLT_KIND_MAP, "things", holt_buf_text("o"));
  holt_command_op_args(&command, map, HOLT_OP_CLEAR, &(struct holt_op_args){0});
  holt_command_end(&command);
  prepare(&waiting);
  holt_cluster_submit(cluster_of(room, 0), &waiting.request, holt_buf(out.data, out.len), TIMEOUT_MS);
  holt_cluster_cancel(cluster_of(room, 0), &waiting.request);
  holt_writer_free(&out);
  return waiting.request.number;
}

static int outcome_of(struct room *room, uint64_t number) {
  struct waiting waiting = {0};
  prepare(&waiting);
  holt_cluster_outcome(cluster_of(room, 0), &waiting.request, number, TIMEOUT_MS);
  holt_sim_run(room->sim, 100);
  assert_true(waiting.is_done);
  holt_writer_free(&waiting.answer);
  return waiting.code;
}

static size_t pending_count(struct room *room) {
  struct holt_cluster_status status;
  holt_cluster_status(cluster_of(room, 0), &status);
  return status.pending;
}

/* A quarter of so small a memory is shared out, and an eighth of that is for kept answers: 1 MiB. */
static uint64_t small_memory_bytes(void) {
  return 32 << 20;
}

static void shrink_memory(struct holt_env *env) {
  static struct holt_env_ops ops;
  ops = *env->ops;
  ops.memory_bytes = small_memory_bytes;
  env->ops = &ops;
}

static struct room *start_alone(void) {
  struct room *room = room_new(1);
  room->on_host = shrink_memory;
  start(room, 0, 1);
  ready(room, 0, 20000);
  holt_sim_run(room->sim, 1000);
  return room;
}

static void a_canceled_write_is_pending_only_until_it_is_answered(void **state) {
  (void)state;
  struct room *room = start_alone();
  write_and_cancel(room);
  assert_int_equal(pending_count(room), 1);
  holt_sim_run(room->sim, 1000);
  assert_int_equal(pending_count(room), 0);
  room_free(room);
}

static void the_newest_4096_outcomes_are_kept(void **state) {
  (void)state;
  struct room *room = start_alone();
  uint64_t first = write_and_cancel(room);
  uint64_t second = write_and_cancel(room);
  for (int i = 2; i < KEPT; i++) write_and_cancel(room);
  holt_sim_run(room->sim, 1000);
  assert_int_equal(outcome_of(room, first), 0);
  uint64_t last = write_and_cancel(room);
  holt_sim_run(room->sim, 1000);
  assert_int_equal(outcome_of(room, first), HOLT_ENOTFOUND);
  assert_int_equal(outcome_of(room, second), 0);
  assert_int_equal(outcome_of(room, last), 0);
  room_free(room);
}

/* The answer of this write is the previous value. Returns the number of the write. */
static uint64_t overwrite_and_cancel(struct room *room, const char *value) {
  struct waiting waiting = {0};
  begin_set(room, 0, &waiting, "k", value, TIMEOUT_MS);
  holt_cluster_cancel(cluster_of(room, 0), &waiting.request);
  holt_sim_run(room->sim, 1000);
  return waiting.request.number;
}

static void a_large_answer_is_forgotten_when_newer_ones_exceed_the_bound(void **state) {
  (void)state;
  static char value[400 << 10];
  memset(value, 'v', sizeof value - 1);
  struct room *room = start_alone();
  uint64_t small = overwrite_and_cancel(room, value);
  uint64_t first = overwrite_and_cancel(room, value);
  uint64_t second = overwrite_and_cancel(room, value);
  overwrite_and_cancel(room, value);
  assert_int_equal(outcome_of(room, first), 0);
  overwrite_and_cancel(room, value);
  assert_int_equal(outcome_of(room, first), HOLT_ENOTFOUND);
  assert_int_equal(outcome_of(room, second), 0);
  assert_int_equal(outcome_of(room, small), 0);
  room_free(room);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_canceled_write_is_pending_only_until_it_is_answered),
      cmocka_unit_test(the_newest_4096_outcomes_are_kept),
      cmocka_unit_test(a_large_answer_is_forgotten_when_newer_ones_exceed_the_bound),
  };
  holt_log_set_level(HOLT_LOG_SILENT);
  return cmocka_run_group_tests(tests, NULL, NULL);
}
