/* Seeded logs of commands on queues. Those of versions 1 to 4 give the answers, hashes and sizes that the
 * release 08de2f1 gives. Those of every version keep the invariants, also at a member that loads snapshots.
 *
 * DIGESTS is what this file prints if it is compiled with -DRELEASED against the headers and libraries of
 * that release. So a change to the generator needs new digests. */
#include <inttypes.h>
#include <stdio.h>

#include "base/rand.h"
#include "objects/collections/quota.h"
#include "objects/jobs/replica.h"

#ifndef SEEDS
#define SEEDS 8
#endif

enum { STEPS = 1500, LEASES = 6 };
enum { LAST_OP_OF_WORKERS = HOLT_OP_SNOOZE_AT + 1 }; /* The release has no name for it. */

static const uint64_t DIGESTS[] = {0x7e27f5296aa0d99c, 0xc3dc084ffc2ca25f, 0xbed5c918cfe00e56,
                                   0x31b9753139fd37f9};

static const char *const QUEUES[] = {"q", "dead", "r", "q", "q"};
static const char *const TENANTS[] = {"", "", "a", "b"};
static const char *const KEYS[] = {"", "", "k", "l"};
static const char *const IDS[] = {"", "", "", "", "", "", "x", "2", "5", "9", "20", "holt.job.5"};
static const uint8_t FREQUENT[] = {HOLT_OP_PUT,  HOLT_OP_PUT_FOR, HOLT_OP_RESERVE, HOLT_OP_RESERVE,
                                   HOLT_OP_NACK, HOLT_OP_ACK,     HOLT_OP_CANCEL,  HOLT_OP_FAIL};

struct log {
  struct holt_rand rand;
  struct replica replayed, loaded;
  uint64_t digest;
  struct lease {
    const char *queue;
    uint64_t number, fence, revision, due_ms;
  } leases[LEASES];
};

/* One draw in a statement: the order of evaluation must not depend on the compiler. */
#define BELOW(n)    holt_rand_below(&log->rand, n)
#define ONE_OF(all) (all)[BELOW(sizeof(all) / sizeof(all)[0])]

static uint8_t draw_op(struct log *log) {
  uint8_t version = holt_collections_version(log->replayed.c);
  for (;;) {
    uint8_t op = BELOW(2) ? ONE_OF(FREQUENT) : (uint8_t)BELOW(64);
    const struct holt_op_shape *shape = holt_op_shape(MODEL, HOLT_KIND_QUEUE, op);
    if (!shape || shape->version > version) continue;
    bool is_rare = op == HOLT_OP_CLEAR || op == HOLT_OP_DESTROY;
    if (!is_rare || BELOW(6) == 0) return op;
  }
}

static struct holt_op_args draw_args(struct log *log, uint8_t op, const struct lease *lease) {
  static const uint8_t LONG_ERROR[300] = "why";
  struct holt_op_args args = {.value = holt_buf_text("body")};
  for (int i = 0; i < 6; i++) args.numbers[i] = BELOW(3) == 0 ? BELOW(60) : 0;
  switch (op) {
  case HOLT_OP_PUT_BACK:
  case HOLT_OP_PUT_BACK_FOR:
  case HOLT_OP_PUT:
  case HOLT_OP_PUT_AT:
  case HOLT_OP_PUT_FOR:
    args.texts[0] = holt_buf_text(ONE_OF(KEYS));
    args.texts[1] = holt_buf_text(ONE_OF(IDS));
    args.texts[2] = args.texts[5] = holt_buf_text(ONE_OF(TENANTS));
    if (BELOW(4) == 0) args.texts[4] = holt_buf_text(ONE_OF(QUEUES));
    return args;
  case HOLT_OP_RESERVE:
    return (struct holt_op_args){.numbers = {500, BELOW(3), 10, 50, 0, 7}, .texts = {holt_buf_text("dead")}};
  case HOLT_OP_UNRESERVE:
    return (struct holt_op_args){.numbers = {lease->revision, lease->due_ms}};
  case HOLT_OP_CONFIGURE:
    args.numbers[0] = HOLT_OPTION_KEEP + BELOW(4);
    args.numbers[1] = BELOW(3) * (args.numbers[0] == HOLT_OPTION_TENANT_WORKERS ? 1 : 9000);
    return args;
  case HOLT_OP_PAUSE_TENANT:
    args.texts[0] = holt_buf_text("a");
    return args;
  case HOLT_OP_RETRY:
    return (struct holt_op_args){.numbers = {3}};
  case HOLT_OP_CANCEL:
  case HOLT_OP_PROMOTE:
  case HOLT_OP_REMEMBER:
  case HOLT_OP_KEEP:
    args.numbers[0] = lease->number + BELOW(2);
    args.texts[0] = holt_buf_text(ONE_OF(IDS));
    return args;
  case HOLT_OP_PAUSE:
    return args;
  default:
    args.numbers[0] = lease->number;
    args.numbers[1] = op > LAST_OP_OF_WORKERS ? BELOW(4) : lease->fence;
    args.texts[0] = args.texts[1] = holt_buf_text(ONE_OF(QUEUES));
    if (op == HOLT_OP_NACK) args.texts[0] = holt_buf(LONG_ERROR, BELOW(sizeof LONG_ERROR));
    return args;
  }
}

static uint64_t digest_of(const struct replica *r) {
  uint64_t figures[] = {holt_collections_hash(r->c), holt_collections_bytes(r->c),
                        holt_collections_due_ms(r->c), holt_collections_quota(r->c).found_bytes};
  uint64_t digest = holt_hash_bytes(0, r->answer.data, r->answer.len);
  for (size_t i = 0; i < sizeof figures / sizeof figures[0]; i++) digest = holt_hash_u64(digest ^ figures[i]);
  return digest;
}

/* The second operation of a command, or 0. */
static uint8_t draw_second(struct log *log, uint8_t op) {
  if (op > LAST_OP_OF_WORKERS) return BELOW(2) ? HOLT_OP_PUT_BACK_FOR : HOLT_OP_PUSH;
  if (op == HOLT_OP_PUT_FOR) return HOLT_OP_REPLY_TO;
  return BELOW(3) == 0 ? draw_op(log) : 0;
}

static void step(struct log *log) {
  struct lease *lease = &ONE_OF(log->leases);
  uint8_t op = draw_op(log);
  uint8_t second = draw_second(log, op);
  const char *queue = ONE_OF(QUEUES);
  if (lease->queue && BELOW(2)) queue = lease->queue;
  if (op == HOLT_OP_RETRY) queue = "dead";
  struct holt_op_args args = draw_args(log, op, lease);
  struct holt_op_args more = draw_args(log, second, lease);
  uint64_t pass_ms = BELOW(20);
  struct replica *replicas[] = {&log->replayed, &log->loaded};
  for (int i = 0; i < 2; i++) {
    struct replica *r = replicas[i];
    struct holt_result job = replica_run(r, HOLT_KIND_QUEUE, queue, op, &args, second, &more);
    if (op == HOLT_OP_RESERVE && job.is_done)
      *lease =
          (struct lease){queue, result_number(job, 0), result_number(job, 1), r->revision, r->now_ms + 500};
    replica_pass(r, pass_ms);
    holt_collections_ring(r->c, r->revision, pass_ms * 4);
  }
  assert_int_equal(digest_of(&log->loaded), digest_of(&log->replayed));
  log->digest = holt_hash_u64(log->digest ^ digest_of(&log->replayed));
}

static void load_snapshot(struct log *log) {
  holt_collections_free(log->loaded.c);
  log->loaded.c = replica_copy(log->replayed.c);
  holt_collections_stand(log->loaded.c, log->replayed.revision, log->replayed.now_ms);
  holt_collections_set_quota(log->loaded.c, holt_collections_quota(log->replayed.c));
#ifndef RELEASED
  replica_check(&log->replayed);
  replica_check(&log->loaded);
#endif
}

/* Each log begins in the version before, as in an upgrade. */
static uint64_t replay(uint8_t version) {
  uint64_t digest = 0;
  for (uint64_t seed = 1; seed <= SEEDS; seed++) {
    struct log log = {.replayed = replica_new(version - 1), .loaded = replica_new(1), .digest = digest};
    holt_rand_seed(&log.rand, seed);
    if (version >= 3)
      holt_collections_set_quota(log.replayed.c, (struct holt_quota){.max_bytes = seed % 2 * 15000});
    for (int i = 0; i < STEPS; i++) {
      if (i == STEPS / 5) holt_collections_set_version(log.replayed.c, version);
      if (i % 10 == 0) load_snapshot(&log);
      step(&log);
    }
    digest = log.digest;
    replica_free(&log.replayed);
    replica_free(&log.loaded);
  }
  return digest;
}

static void old_logs_replay_as_in_the_release(void **state) {
  (void)state;
  uint64_t digests[4];
  for (uint8_t i = 0; i < 4; i++) {
    digests[i] = replay(i + 1);
    if (digests[i] != DIGESTS[i]) printf("0x%016" PRIx64 ",\n", digests[i]);
  }
  assert_memory_equal(digests, DIGESTS, sizeof digests);
}

static void new_logs_keep_the_invariants(void **state) {
  (void)state;
  replay(HOLT_COLLECTIONS_VERSION);
}

int main(void) {
  const struct CMUnitTest tests[] = {cmocka_unit_test(old_logs_replay_as_in_the_release),
                                     cmocka_unit_test(new_logs_keep_the_invariants)};
  return cmocka_run_group_tests(tests, NULL, NULL);
}
