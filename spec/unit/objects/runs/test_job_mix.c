/* Random operations of every feature of jobs: a member that loads a snapshot goes on like one that replays
 * the log, no job is stuck, and a queue that is worked off leaves nothing behind. */
#include "base/rand.h"
#include "objects/collections/quota.h"
#include "objects/jobs/format/unique_key.h"
#include "objects/runs/replica.h"

enum { CHANCE = 0x5eed };
enum { SEEDS = 20, STEPS = 1500, LEASES = 4, FAR_MS = 100000 };

struct mix {
  struct holt_rand rand;
  const char *queues[4]; /* The first is the one under test. */
  struct replica replayed, loaded;
  struct lease {
    const char *queue;
    uint64_t number, fence, revision, due_ms;
  } leases[LEASES];
};

static const char DEAD[] = "workflow.w.jobs.dead", MISFIT[] = "waits for code that fits: why";
static const char *const TENANTS[] = {"", "", "a", "b", "ab"};
static const char *const KEYS[] = {"", "", "", "k", "l"};
static const char *const IDS[] = {"", "", "", "", "", "x", "2", "5", "9", "20", "holt.job.5", "holt.job.9"};

#define BELOW(n)    holt_rand_below(&m->rand, n)
#define ONE_OF(all) holt_buf_text((all)[BELOW(sizeof(all) / sizeof(all)[0])])

static void assert_same(const struct mix *m) {
  replica_check(&m->loaded);
  assert_int_equal(holt_collections_hash(m->loaded.c), holt_collections_hash(m->replayed.c));
  assert_int_equal(holt_collections_bytes(m->loaded.c), holt_collections_bytes(m->replayed.c));
  assert_int_equal(holt_collections_due_ms(m->loaded.c), holt_collections_due_ms(m->replayed.c));
  assert_int_equal(holt_collections_limit_ms(m->loaded.c), holt_collections_limit_ms(m->replayed.c));
  assert_int_equal(holt_collections_alarm_ms(m->loaded.c), holt_collections_alarm_ms(m->replayed.c));
  const struct holt_object *loaded = holt_collections_find(m->loaded.c, m->queues[0]);
  const struct holt_object *replayed = holt_collections_find(m->replayed.c, m->queues[0]);
  if (loaded) assert_int_equal(holt_queue_available(loaded), holt_queue_available(replayed));
}

static struct holt_result run(struct mix *m, const char *queue, uint8_t op, struct holt_op_args args,
                              uint8_t more) {
  replica_run(&m->loaded, HOLT_KIND_QUEUE, queue, op, &args, more, &args);
  struct holt_result result = replica_run(&m->replayed, HOLT_KIND_QUEUE, queue, op, &args, more, &args);
  assert_same(m);
  return result;
}

static void pass(struct mix *m, uint64_t ms) {
  replica_pass(&m->loaded, ms);
  replica_pass(&m->replayed, ms);
  holt_collections_ring(m->loaded.c, m->loaded.revision, ms * 3);
  holt_collections_ring(m->replayed.c, m->replayed.revision, ms * 3);
  assert_same(m);
}

static void load(struct mix *m) {
  holt_collections_free(m->loaded.c);
  m->loaded.c = replica_copy(m->replayed.c);
  holt_collections_stand(m->loaded.c, m->replayed.revision, m->replayed.now_ms);
  holt_collections_set_quota(m->loaded.c, holt_collections_quota(m->replayed.c));
  holt_collections_set_chance(m->loaded.c, CHANCE);
  assert_same(m);
}

static void put_with_reply(struct mix *m, const char *queue, struct holt_op_args args) {
  struct holt_op_args reply = {.numbers = {BELOW(4), 0, 5, 80}, .texts = {[1] = holt_buf_text(DEAD)}};
  reply.numbers[1] = BELOW(2);
  reply.texts[0] = ONE_OF(m->queues);
  uint8_t op = BELOW(2) ? HOLT_OP_OWN : HOLT_OP_REPLY_TO;
  replica_run(&m->loaded, HOLT_KIND_QUEUE, queue, HOLT_OP_PUT_FOR, &args, op, &reply);
  replica_run(&m->replayed, HOLT_KIND_QUEUE, queue, HOLT_OP_PUT_FOR, &args, op, &reply);
  assert_same(m);
}

static bool has_version_6(const struct mix *m) {
  return holt_collections_version(m->replayed.c) >= 6;
}

static void put_until(struct mix *m, const char *queue, struct holt_op_args args) {
  args.numbers[4] = 45 + BELOW(20); /* `pass` tells a time of day below 60. */
  run(m, queue, HOLT_OP_PUT_UNTIL, args, 0);
}

static void produce(struct mix *m, const char *queue) {
  uint64_t priority = BELOW(4) == 0, delay_ms = BELOW(5) == 0 ? BELOW(300) : 0;
  struct holt_op_args args = {.value = holt_buf_text("body"), .texts = {ONE_OF(KEYS), ONE_OF(IDS)}};
  bool is_back = BELOW(8) == 0;
  args.numbers[1] = priority;
  args.numbers[2] = is_back ? BELOW(2) : BELOW(2) * 400;
  args.numbers[is_back ? 3 : 0] = delay_ms;
  args.texts[is_back ? 5 : 2] = ONE_OF(TENANTS);
  if (is_back)
    run(m, queue, HOLT_OP_PUT_BACK_FOR, args, HOLT_OP_RECALL);
  else if (BELOW(4) == 0)
    run(m, queue, HOLT_OP_PUSH, args, 0);
  else if (BELOW(3) == 0)
    put_with_reply(m, queue, args);
  else if (has_version_6(m) && BELOW(2) == 0)
    put_until(m, queue, args);
  else
    run(m, queue, HOLT_OP_PUT_FOR, args, 0);
}

/* A job or a dead letter comes with a number that the queue may have given, or is about to give. */
static void import(struct mix *m, const char *queue) {
  const struct holt_object *origin = holt_collections_find(m->replayed.c, m->queues[0]);
  uint64_t tail = origin ? origin->tail : 0;
  uint64_t number = (tail > 4 ? tail - 4 : 0) + BELOW(8);
  struct holt_op_args identity = {.numbers = {number, 1, queue == DEAD ? number : HOLT_JOB_NONE}};
  struct holt_op_args job = {.value = holt_buf_text("body"), .texts = {ONE_OF(KEYS)}};
  job.texts[2] = holt_buf_text(MISFIT);
  job.texts[4] = holt_buf_text(queue == DEAD ? m->queues[0] : "");
  job.texts[5] = ONE_OF(TENANTS);
  if (BELOW(20) == 0) run(m, queue, HOLT_OP_REPLACE, (struct holt_op_args){.numbers = {100}}, 0);
  replica_run(&m->loaded, HOLT_KIND_QUEUE, queue, HOLT_OP_IDENTIFY, &identity, HOLT_OP_PUT_BACK_FOR, &job);
  replica_run(&m->replayed, HOLT_KIND_QUEUE, queue, HOLT_OP_IDENTIFY, &identity, HOLT_OP_PUT_BACK_FOR, &job);
  assert_same(m);
}

static uint64_t recent_letter(struct mix *m) {
  const struct holt_object *letters = holt_collections_find(m->replayed.c, DEAD);
  return letters && letters->tail > 4 ? letters->tail - 1 - BELOW(4) : BELOW(4);
}

static void work(struct mix *m, const char *queue) {
  static const uint8_t ENDINGS[] = {HOLT_OP_ACK,       HOLT_OP_FINISH,        HOLT_OP_NACK,
                                    HOLT_OP_FAIL,      HOLT_OP_EXTEND,        HOLT_OP_PROGRESS,
                                    HOLT_OP_SNOOZE_AT, HOLT_OP_SNOOZE_WITHIN, HOLT_OP_PARK};
  struct lease *lease = &m->leases[BELOW(LEASES)];
  struct holt_op_args args = {.value = holt_buf_text("sum"),
                              .numbers = {lease->number, lease->fence, BELOW(2) * 50, BELOW(8)},
                              .texts = {holt_buf_text(MISFIT)}};
  if (lease->queue && BELOW(6) == 0)
    run(m, lease->queue, HOLT_OP_UNRESERVE,
        (struct holt_op_args){.numbers = {lease->revision, lease->due_ms}}, 0);
  else if (lease->queue)
    run(m, lease->queue, ENDINGS[BELOW(sizeof ENDINGS)], args, 0);
  args = (struct holt_op_args){.numbers = {500, 2, 10, 50}, .texts = {holt_buf_text(DEAD)}};
  struct holt_result job = run(m, queue, HOLT_OP_RESERVE, args, 0);
  if (job.is_done)
    *lease = (struct lease){queue, result_number(job, 0), result_number(job, 1), m->replayed.revision,
                            m->replayed.now_ms + 500};
}

static void steer(struct mix *m, const char *queue) {
  static const uint8_t OPS[] = {HOLT_OP_CANCEL,    HOLT_OP_CANCEL,   HOLT_OP_PROMOTE, HOLT_OP_POP,
                                HOLT_OP_PAUSE_FOR, HOLT_OP_REMEMBER, HOLT_OP_KEEP};
  uint64_t choice = BELOW(100), option = HOLT_OPTION_KEEP + BELOW(4);
  uint64_t value = option == HOLT_OPTION_TENANT_WORKERS ? 1 : option == HOLT_OPTION_KEEP ? 700 : 20000;
  struct holt_op_args args = {.numbers = {BELOW(40), BELOW(300), BELOW(300)}, .texts = {ONE_OF(IDS)}};
  if (choice < 3)
    run(m, queue, choice == 0 ? HOLT_OP_CLEAR : HOLT_OP_DESTROY, args, 0);
  else if (choice < 10 && has_version_6(m))
    run(m, queue, HOLT_OP_CONFIGURE_MORE,
        (struct holt_op_args){.numbers = {HOLT_OPTION_CONCURRENCY - HOLT_PAGE_OPTIONS, BELOW(4)}}, 0);
  else if (choice < 25)
    run(m, queue, HOLT_OP_CONFIGURE, (struct holt_op_args){.numbers = {option, BELOW(3) * value}}, 0);
  else if (choice < 35)
    run(m, DEAD, HOLT_OP_RETRY, (struct holt_op_args){.numbers = {2}}, 0);
  else if (choice >= 90)
    run(m, m->queues[0], HOLT_OP_PICK,
        (struct holt_op_args){.numbers = {recent_letter(m)}, .texts = {holt_buf_text(DEAD)}},
        HOLT_OP_RESERVE);
  else if (choice < 45)
    run(m, queue, HOLT_OP_PAUSE_TENANT,
        (struct holt_op_args){.numbers = {BELOW(2), 1 + BELOW(500)}, .texts = {ONE_OF(TENANTS)}}, 0);
  else
    run(m, queue, OPS[BELOW(sizeof OPS)], args, 0);
}

static void work_off(struct mix *m) {
  run(m, DEAD, HOLT_OP_CLEAR, (struct holt_op_args){0}, 0); /* This frees the keys of parked jobs. */
  for (int refused = 0; refused < 5;) {
    struct holt_result job =
        run(m, m->queues[0], HOLT_OP_RESERVE, (struct holt_op_args){.numbers = {500}}, 0);
    refused = job.is_done ? 0 : refused + 1;
    if (job.is_done)
      run(m, m->queues[0], HOLT_OP_ACK,
          (struct holt_op_args){.numbers = {result_number(job, 0), result_number(job, 1)}}, 0);
    else
      pass(m, FAR_MS);
  }
  const struct holt_object *queue = holt_collections_find(m->replayed.c, m->queues[0]);
  if (!queue) return;
  struct holt_queue_summary summary;
  holt_queue_summarize(queue, m->replayed.now_ms, &summary);
  uint64_t items = queue->tree.count + queue->due.count + holt_queue_available(queue);
  for (int side = 0; side < HOLT_SIDES; side++) items += queue->sides[side].count;
  assert_int_equal(items, summary.lasting);
}

static void members_agree_and_nothing_stays_behind(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= SEEDS; seed += sample_step(7)) {
    const char *name = seed <= SEEDS / 2 ? "q" : "workflow.w.jobs";
    uint8_t version = seed % 3 == 0 ? 4 : 5;
    struct mix *m = &(struct mix){
        .queues = {name, name, name, DEAD}, .replayed = replica_new(version), .loaded = replica_new(version)};
    holt_rand_seed(&m->rand, seed);
    holt_collections_set_chance(m->replayed.c, CHANCE);
    holt_collections_set_quota(m->replayed.c, (struct holt_quota){.max_bytes = seed % 2 * 20000});
    for (int step = 0; step < STEPS; step++) {
      static void (*const ACTS[])(struct mix *, const char *) = {produce, produce, work, work, steer, import};
      if (step == STEPS / 3 || step == STEPS / 2) {
        holt_collections_set_version(m->loaded.c, step == STEPS / 3 ? 5 : 6);
        holt_collections_set_version(m->replayed.c, step == STEPS / 3 ? 5 : 6);
      }
      if (step % 20 == 0) load(m);
      ACTS[BELOW(6)](m, m->queues[BELOW(4)]);
      pass(m, BELOW(20));
    }
    work_off(m);
    replica_free(&m->loaded);
    replica_free(&m->replayed);
  }
}

static void an_imported_misfit_precedes_the_jobs_that_come_later(void **state) {
  (void)state;
  enum { NUMBER = 7 };
  const char *name = "workflow.w.jobs";
  struct replica b = replica_new(5);
  struct holt_op_args job = {.value = holt_buf_text("body"), .texts = {holt_buf_text("k")}}, letter = job;
  struct holt_op_args identity = {.numbers = {0, 1, NUMBER}}, one = {.numbers = {1}};
  letter.texts[2] = holt_buf_text(MISFIT);
  letter.texts[4] = holt_buf_text(name);
  replica_run(&b, HOLT_KIND_QUEUE, name, HOLT_OP_PUSH, &job, 0, NULL);
  replica_run(&b, HOLT_KIND_QUEUE, DEAD, HOLT_OP_IDENTIFY, &identity, HOLT_OP_PUT_BACK_FOR, &letter);
  replica_run(&b, HOLT_KIND_QUEUE, name, HOLT_OP_PUT_FOR, &job, 0, NULL);
  replica_run(&b, HOLT_KIND_QUEUE, DEAD, HOLT_OP_RETRY, &one, 0, NULL);
  assert_int_equal(holt_queue_first_of_key(holt_collections_find(b.c, name), job.texts[0]), NUMBER);
  replica_free(&b);
}

int main(void) {
  const struct CMUnitTest tests[] = {cmocka_unit_test(members_agree_and_nothing_stays_behind),
                                     cmocka_unit_test(an_imported_misfit_precedes_the_jobs_that_come_later)};
  return cmocka_run_group_tests(tests, NULL, NULL);
}
