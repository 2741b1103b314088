/* The first member of a grown cluster returns empty, with members = 1 and no address to dial. */
#include "base/log.h"
#include "clusters.h"

static void it_joins_the_members_that_dial_it(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= sample_of(40, 6); seed++) {
    struct room *room = room_new(seed);
    room->is_durable = seed % 2 == 0;
    for (int i = 0; i < 3; i++) {
      start(room, i, 1);
      ready(room, i, 10000);
    }
    assert_int_equal(set(room, 0, "invoice", "7", 5000), 0);
    holt_sim_run(room->sim, 2000);
    kill_one(room, 0);
    holt_sim_run(room->sim, holt_rand_below(holt_sim_rand(room->sim), 10000));
    room->stations[0].wiped++;
    start(room, 0, 1);
    ready(room, 0, 20000);
    assert_string_equal(get(room, 0, "invoice"), "7");
    assert_same_state(room, 3);
    room_free(room);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {cmocka_unit_test(it_joins_the_members_that_dial_it)};
  holt_log_set_level(HOLT_LOG_SILENT);
  return cmocka_run_group_tests(tests, NULL, NULL);
}
