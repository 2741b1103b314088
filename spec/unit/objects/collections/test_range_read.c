/* The condition that a range of keys is as it was read. */
#include "base/rand.h"
#include "objects/collections/range_read.h"
#include "replica.h"

enum { KEYS = 12, ROUNDS = 3000 };

/* Keys are "a0" to "c3", in the order of their numbers. */
static struct holt_buf key_of(uint64_t number, char text[2]) {
  text[0] = (char)('a' + number / 4);
  text[1] = (char)('0' + number % 4);
  return holt_buf(text, 2);
}

static enum holt_answer_type apply_condition(struct holt_collections *c, uint64_t revision,
                                             const struct holt_writer *value) {
  struct holt_writer out = {0}, bytes = {0};
  struct holt_command command;
  struct holt_answer answer;
  holt_command_begin(&command, MODEL, &out, false);
  holt_command_object(&command, HOLT_KIND_MAP, "m", holt_buf(NULL, 0));
  holt_command_condition(&command, 0, HOLT_IF_RANGE, holt_buf(NULL, 0), holt_buf(value->data, value->len), 0);
  holt_command_end(&command);
  holt_collections_apply(c, revision, holt_buf(out.data, out.len), &bytes);
  assert_int_equal(holt_answer_read(&answer, holt_buf(bytes.data, bytes.len)), 0);
  holt_writer_free(&out);
  holt_writer_free(&bytes);
  return answer.type;
}

/* The model is a revision for each key, 0 if it is absent. `seen` gets those of the keys in the range. */
static struct holt_range_summary read_model(const uint64_t *model, const struct holt_range_query *query,
                                            uint64_t *seen, char last[2]) {
  struct holt_range_summary summary = {0};
  for (uint64_t i = 0; i < KEYS && summary.count < query->limit; i++) {
    char text[2];
    key_of(i, text);
    if (model[i] == 0 || (query->filter.has_prefix && text[0] != 'b')) continue;
    if (query->has_after && memcmp(text, query->after.data, 2) <= 0) continue;
    seen[i] = model[i];
    summary.count++;
    summary.last_key = key_of(i, last);
    if (model[i] > summary.revision) summary.revision = model[i];
  }
  return summary;
}

static void change(struct replica *r, struct holt_rand *rand, uint64_t *model) {
  char text[2];
  uint64_t number = holt_rand_below(rand, KEYS);
  bool is_set = holt_rand_below(rand, 2) == 0;
  struct holt_op_args args = {.key = key_of(number, text), .value = holt_buf_text("v")};
  replica_run(r, HOLT_KIND_MAP, "m", is_set ? HOLT_OP_SET : HOLT_OP_REMOVE, &args, 0, NULL);
  model[number] = is_set ? r->revision : 0;
}

static void it_holds_exactly_while_the_range_is_unchanged_also_after_a_snapshot(void **state) {
  (void)state;
  struct replica r = replica_new(5);
  struct holt_rand rand;
  uint64_t model[KEYS] = {0};
  holt_rand_seed(&rand, 1);
  for (int round = 0; round < ROUNDS; round++) {
    char after[2], last[2];
    uint64_t before[KEYS] = {0}, now[KEYS] = {0};
    struct holt_range_query query = {.filter = {HOLT_KEYS_RAW, round % 2 == 0, holt_buf_text("b")},
                                     .has_after = round % 3 == 0};
    query.after = key_of(holt_rand_below(&rand, KEYS), after);
    query.limit = holt_rand_below(&rand, 8);
    struct holt_range_summary summary = read_model(model, &query, before, last);
    struct holt_writer value = {0};
    holt_range_read_write(&value, &query, &summary);
    for (int i = 0; i < round % 5; i++) change(&r, &rand, model);
    read_model(model, &query, now, last);
    int expected = memcmp(before, now, sizeof now) == 0 ? HOLT_ANSWER_DONE : HOLT_ANSWER_CONFLICT;
    struct holt_collections *copy = replica_copy(r.c);
    r.revision++;
    assert_int_equal(apply_condition(r.c, r.revision, &value), expected);
    assert_int_equal(apply_condition(copy, r.revision, &value), expected);

    /* Damaged bytes get the same answer at both members, and shortened ones never hold. */
    size_t at = holt_rand_below(&rand, value.len);
    value.data[at] ^= (uint8_t)(1u << holt_rand_below(&rand, 8));
    assert_int_equal(apply_condition(r.c, r.revision, &value), apply_condition(copy, r.revision, &value));
    value.len = at;
    assert_int_equal(apply_condition(r.c, r.revision, &value), HOLT_ANSWER_CONFLICT);
    holt_collections_free(copy);
    holt_writer_free(&value);
  }
  replica_free(&r);
}

static void it_is_invalid_before_version_5(void **state) {
  (void)state;
  struct replica r = replica_new(4);
  struct holt_writer value = {0};
  holt_range_read_write(&value, &(struct holt_range_query){0}, &(struct holt_range_summary){0});
  assert_int_equal(apply_condition(r.c, 1, &value), HOLT_ANSWER_ERROR);
  holt_writer_free(&value);
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(it_holds_exactly_while_the_range_is_unchanged_also_after_a_snapshot),
      cmocka_unit_test(it_is_invalid_before_version_5),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
