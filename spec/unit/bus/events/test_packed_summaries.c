/* Packed lists of summaries: they come back as they were, and are small. */
#include <stdio.h>

#include "base/rand.h"
#include "bus/events/core/packed_summaries.h"
#include "unit.h"

enum { AUDIENCES = 4 };

static struct holt_audience *audience_of(size_t size) {
  struct holt_set ids = {0};
  for (size_t i = 0; i < size; i++) holt_set_append(&ids, i + 1);
  return holt_audience_new(ids);
}

/* A number of any length. */
static uint64_t draw_number(struct holt_rand *dice) {
  return holt_rand_next(dice) >> holt_rand_below(dice, 64);
}

static void add_random(struct holt_summaries *list, struct holt_audience **audiences,
                       struct holt_rand *dice) {
  uint64_t wanted[HOLT_AUDIENCE_MAX];
  struct holt_summary summary = {.wanted = wanted};
  summary.audience = audiences[holt_rand_below(dice, AUDIENCES)];
  summary.has_drops = summary.audience == NULL || holt_rand_below(dice, 2) == 0;
  summary.range.boot = draw_number(dice);
  summary.range.from = draw_number(dice);
  summary.range.to = draw_number(dice);
  memset(summary.range.origin, 'n', holt_rand_below(dice, HOLT_NAME_MAX + 1));
  for (size_t i = 0; i < HOLT_AUDIENCE_MAX; i++) wanted[i] = draw_number(dice);
  holt_summaries_append(list, &summary);
}

static void assert_same(const struct holt_summary *wanted, const struct holt_summary *got) {
  assert_int_equal(got->range.boot, wanted->range.boot);
  assert_int_equal(got->range.from, wanted->range.from);
  assert_int_equal(got->range.to, wanted->range.to);
  assert_string_equal(got->range.origin, wanted->range.origin);
  assert_int_equal(got->has_drops, wanted->has_drops);
  assert_ptr_equal(got->audience, wanted->audience);
  for (size_t i = 0; i < holt_summary_wanted_count(wanted); i++)
    assert_int_equal(got->wanted[i], wanted->wanted[i]);
}

static void a_list_comes_back_as_it_was(void **state) {
  (void)state;
  struct holt_audience *audiences[AUDIENCES] = {NULL, audience_of(0), audience_of(3),
                                                audience_of(HOLT_AUDIENCE_MAX)};
  struct holt_rand dice;
  holt_rand_seed(&dice, 1);
  for (size_t count = 0; count < 40; count++) {
    struct holt_summaries original = {0}, copy = {.evicted = count};
    for (size_t i = 0; i < count; i++) add_random(&original, audiences, &dice);
    for (size_t i = 0; i < count; i++) holt_summaries_append(&copy, &original.items[i]);
    struct holt_packed_summaries packed = holt_summaries_pack(&copy);
    assert_int_equal(copy.count, 0);
    copy = holt_summaries_unpack(&packed);
    assert_int_equal(copy.count, count);
    assert_int_equal(copy.evicted, count);
    for (size_t i = 0; i < count; i++) assert_same(&original.items[i], &copy.items[i]);
    holt_summaries_free(&copy);
    holt_summaries_free(&original);
  }
  for (size_t i = 1; i < AUDIENCES; i++) {
    assert_int_equal(audiences[i]->refs, 1);
    holt_audience_release(audiences[i]);
  }
}

static void the_ranges_of_many_publishers_take_a_quarter_of_their_memory(void **state) {
  (void)state;
  struct holt_summaries list = {0};
  struct holt_summary summary = {.audience = audience_of(5)};
  for (unsigned i = 0; i < 100; i++) {
    summary.range = (struct holt_wire_range){.boot = UINT64_MAX - i, .from = 1, .to = 1000};
    snprintf(summary.range.origin, sizeof summary.range.origin, "device-%u", i);
    holt_summaries_append(&list, &summary);
  }
  holt_audience_release(summary.audience);
  struct holt_packed_summaries packed = holt_summaries_pack(&list);
  assert_true(packed.len <= 100 * sizeof summary / 4);
  assert_int_equal(packed.audience_count, 1);
  holt_packed_summaries_free(&packed);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_list_comes_back_as_it_was),
      cmocka_unit_test(the_ranges_of_many_publishers_take_a_quarter_of_their_memory),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
