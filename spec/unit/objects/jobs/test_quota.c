/* The quota: the count follows the allocator, members agree on it, and no mix of operations gets around it.
 */
#include <malloc.h>

#include "base/rand.h"
#include "objects/collections/quota.h"
#include "objects/jobs/replica.h"

static const uint8_t ZEROS[4000];

/* --- The count ----------------------------------------------------------------------------------------- */

struct shape {
  const char *name;
  uint8_t kind, op;
  uint32_t count, value_bytes;
  uint64_t number;
  bool has_ttl, has_names, has_own_object;
};

static void write_shape(struct replica *b, const struct shape *shape) {
  for (uint32_t i = 0; i < shape->count; i++) {
    char key[16];
    snprintf(key, sizeof key, "k%u", i);
    struct holt_op_args args = {.key = holt_buf_text(key), .value = holt_buf(ZEROS, shape->value_bytes)};
    struct holt_op_args touch = {.key = args.key, .numbers = {60000, HOLT_TOUCH_WRITTEN}};
    args.numbers[0] = shape->number;
    args.numbers[2] = 60000; /* how long an id is remembered */
    if (shape->has_names) args.texts[0] = args.texts[1] = args.key;
    replica_run(b, shape->kind, shape->has_own_object ? key : "one", shape->op, &args,
                shape->has_ttl ? HOLT_OP_TOUCH : 0, &touch);
  }
}

static size_t allocated_bytes(void) {
  struct mallinfo2 info = mallinfo2();
  return info.uordblks + info.hblkhd;
}

/* A restored state is measured with its frozen snapshot, as a member holds it; it has no retained changes. */
static void the_count_follows_what_the_allocator_gives(void **state) {
  (void)state;
  static const struct shape SHAPES[] = {
      {"small entries", HOLT_KIND_MAP, HOLT_OP_SET, 20000, .value_bytes = 1},
      {"large entries", HOLT_KIND_MAP, HOLT_OP_SET, 1000, .value_bytes = 4000},
      {"entries with a ttl", HOLT_KIND_MAP, HOLT_OP_SET, 20000, .value_bytes = 1, .has_ttl = true},
      {"plain jobs", HOLT_KIND_QUEUE, HOLT_OP_PUT, 20000, .value_bytes = 1},
      {"delayed jobs", HOLT_KIND_QUEUE, HOLT_OP_PUT, 20000, .value_bytes = 1, .number = 5000},
      {"jobs at a time", HOLT_KIND_QUEUE, HOLT_OP_PUT_AT, 20000, .value_bytes = 1, .number = 5000},
      {"jobs with ids and keys", HOLT_KIND_QUEUE, HOLT_OP_PUT, 20000, .value_bytes = 1, .has_names = true},
      {"maps", HOLT_KIND_MAP, HOLT_OP_SET, 5000, .value_bytes = 1, .has_own_object = true},
      {"counters", HOLT_KIND_COUNTER, HOLT_OP_COUNT_ADD, 5000, .number = 1, .has_own_object = true},
  };
  for (size_t i = 0; i < sizeof SHAPES / sizeof SHAPES[0]; i++) {
    struct replica b = replica_new(HOLT_COLLECTIONS_VERSION);
    write_shape(&b, &SHAPES[i]);
    size_t before = allocated_bytes();
    struct holt_collections *copy = replica_copy(b.c);
    struct holt_frozen *frozen = holt_collections_freeze(copy);
    double real = (double)(allocated_bytes() - before), counted = (double)holt_collections_bytes(copy);
    assert_true(holt_collections_bytes(copy) == holt_collections_bytes(b.c));
    holt_frozen_free(frozen);
    holt_collections_free(copy);
    replica_free(&b);
    if (real == 0) skip(); /* a sanitizer has replaced the allocator */
    print_message("%s: %.0f bytes each, counted %.0f\n", SHAPES[i].name, real / SHAPES[i].count,
                  counted / SHAPES[i].count);
    /* All members count the same, so one with 32-bit pointers needs less than it counts. */
    double excess_max = sizeof(void *) == 8 ? 1.3 : 2.0;
    assert_true(counted > 0.85 * real && counted < excess_max * real);
  }
}

/* --- Random commands ----------------------------------------------------------------------------------- */

enum { QUOTA = 60000, MARGIN = 4000 }; /* the estimate leaves out the first node of each tree */

static void write_command(struct holt_rand *rand, bool has_tenants, struct holt_writer *out) {
  static const uint8_t MAP_OPS[] = {HOLT_OP_SET,    HOLT_OP_SET,       HOLT_OP_SET,    HOLT_OP_INSERT,
                                    HOLT_OP_UPDATE, HOLT_OP_UPDATE_IF, HOLT_OP_REMOVE, HOLT_OP_REMOVE_IF,
                                    HOLT_OP_TOUCH,  HOLT_OP_INITIAL};
  static const uint8_t QUEUE_OPS[] = {HOLT_OP_PUSH, HOLT_OP_PUT, HOLT_OP_PUT_AT, HOLT_OP_POP, HOLT_OP_CANCEL};
  struct holt_command command;
  holt_command_begin(&command, MODEL, out, false);
  holt_command_object(&command, HOLT_KIND_MAP, "map", holt_buf(NULL, 0));
  holt_command_object(&command, HOLT_KIND_QUEUE, "queue", holt_buf(NULL, 0));
  uint8_t near = (uint8_t)holt_rand_below(rand, 100); /* operations of one command often share a key */
  for (uint64_t left = 1 + holt_rand_below(rand, 6); left > 0; left--) {
    uint8_t object = holt_rand_below(rand, 3) == 0, key = (uint8_t)(1 + near + holt_rand_below(rand, 2));
    uint8_t op = object ? QUEUE_OPS[holt_rand_below(rand, sizeof QUEUE_OPS)]
                        : MAP_OPS[holt_rand_below(rand, sizeof MAP_OPS)];
    if (holt_rand_below(rand, 2000) == 0) op = holt_rand_below(rand, 2) ? HOLT_OP_CLEAR : HOLT_OP_DESTROY;
    struct holt_op_args args = {.key = holt_buf(&key, 1)};
    args.value = holt_buf(ZEROS, 1000 * holt_rand_below(rand, 4));
    args.expected = holt_buf(ZEROS, 1000 * holt_rand_below(rand, 4));
    args.numbers[0] = 500 * holt_rand_below(rand, 2);
    args.numbers[1] = holt_rand_below(rand, 2);
    for (int i = 0; i < 2; i++) args.texts[i] = holt_buf(&key, holt_rand_below(rand, 2));
    if (has_tenants && op == HOLT_OP_PUT) op = HOLT_OP_PUT_FOR;
    args.texts[2] = args.key;
    holt_command_op_args(&command, object, op, &args);
  }
  holt_command_end(&command);
}

static bool is_refused(struct replica *b, const struct holt_writer *command) {
  b->answer.len = 0;
  holt_collections_apply(b->c, b->revision, holt_buf(command->data, command->len), &b->answer);
  assert_int_equal(holt_answer_read(&b->read, holt_buf(b->answer.data, b->answer.len)), 0);
  assert_true(b->read.type == HOLT_ANSWER_DONE || b->read.code == HOLT_EQUOTA);
  return b->read.type != HOLT_ANSWER_DONE;
}

static void restart(struct replica *b) {
  struct holt_collections *copy = replica_copy(b->c);
  holt_collections_stand(copy, b->revision, b->now_ms);
  holt_collections_set_quota(copy, holt_collections_quota(b->c));
  holt_collections_free(b->c);
  b->c = copy;
}

static void members_refuse_alike_and_the_state_stays_at_the_quota(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= 15; seed += sample_step(5)) {
    uint8_t version = seed <= 10 ? 3 : 4;
    struct holt_rand rand;
    holt_rand_seed(&rand, seed);
    struct replica a = replica_new(version), b = replica_new(version);
    holt_collections_set_quota(a.c, holt_quota_begin(a.c, QUOTA));
    holt_collections_set_quota(b.c, holt_quota_begin(b.c, QUOTA));
    int refusals = 0;
    for (int i = 0; i < 3000; i++) {
      struct holt_writer command = {0};
      write_command(&rand, version >= 4, &command);
      replica_pass(&a, 10);
      replica_pass(&b, 10);
      uint64_t hash = holt_collections_hash(a.c);
      bool was_refused = is_refused(&a, &command);
      assert_true(is_refused(&b, &command) == was_refused);
      assert_true(!was_refused || holt_collections_hash(a.c) == hash);
      assert_true(holt_collections_bytes(a.c) == holt_collections_bytes(b.c));
      assert_in_range(holt_collections_bytes(a.c), 0, QUOTA + MARGIN);
      refusals += was_refused;
      if (i % 100 == 0) restart(&b);
      holt_writer_free(&command);
    }
    assert_in_range(refusals, 300, 2700);
    replica_run(&a, HOLT_KIND_MAP, "map", HOLT_OP_DESTROY, &(struct holt_op_args){0}, 0, NULL);
    replica_run(&a, HOLT_KIND_QUEUE, "queue", HOLT_OP_DESTROY, &(struct holt_op_args){0}, 0, NULL);
    assert_int_equal(holt_collections_bytes(a.c), 0);
    replica_free(&a);
    replica_free(&b);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(the_count_follows_what_the_allocator_gives),
      cmocka_unit_test(members_refuse_alike_and_the_state_stays_at_the_quota),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
