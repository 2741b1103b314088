/* Members that compete for the items of a queue. */
#include "clusters.h"
#include "consensus/cluster/requests/requests.h"

enum { COUNT = 5 };

static struct room *start_all(uint64_t seed, bool is_durable) {
  struct room *room = room_new(seed);
  room->is_durable = is_durable;
  room->count = COUNT;
  for (int i = 0; i < COUNT; i++) start(room, i, COUNT);
  for (int i = 0; i < COUNT; i++) ready(room, i, 10000);
  for (int i = 0; i < COUNT; i++) assert_int_equal(set(room, i, "session", "open", 3000), 0);
  return room;
}

static void begin_op(struct room *room, int i, struct waiting *w, uint8_t op) {
  struct holt_writer out = {0};
  command(&out, HOLT_KIND_QUEUE, op, "", "item");
  prepare(w);
  (op == HOLT_OP_POP ? holt_cluster_claim : holt_cluster_submit)(cluster_of(room, i), &w->request,
                                                                 holt_buf(out.data, out.len), 20000);
  holt_writer_free(&out);
}

/* Whether the operation was done. */
static bool finish(struct room *room, struct waiting *w) {
  struct holt_answer answer;
  struct holt_result result;
  assert_true(wait(room, w, 21000));
  assert_int_equal(w->code, 0);
  assert_int_equal(holt_answer_read(&answer, holt_buf(w->answer.data, w->answer.len)), 0);
  assert_int_equal(holt_answer_next(&answer, &result), 0);
  holt_writer_free(&w->answer);
  return result.is_done;
}

static void push(struct room *room, int count) {
  for (; count > 0; count--) {
    struct waiting w = {0};
    begin_op(room, 0, &w, HOLT_OP_PUSH);
    assert_true(finish(room, &w));
  }
  holt_sim_run(room->sim, 200);
}

static size_t items_at(struct room *room, int i) {
  return holt_collections_find(holt_cluster_collections(cluster_of(room, i)), "q")->tree.count;
}

static void only_claims_that_get_an_item_enter_the_log(void **state) {
  (void)state;
  for (int is_durable = 0; is_durable < 2; is_durable++) {
    struct room *room = start_all(1, is_durable);
    struct waiting claims[COUNT] = {0};
    push(room, 2);
    uint64_t before = cluster_of(room, 0)->machine.applied;
    int got = 0;
    for (int i = 0; i < COUNT; i++) begin_op(room, i, &claims[i], HOLT_OP_POP);
    for (int i = 0; i < COUNT; i++) {
      bool has_item = finish(room, &claims[i]);
      if (!has_item) assert_int_equal(items_at(room, i), 0); /* it sees why */
      got += has_item;
    }
    assert_same_state(room, COUNT);
    assert_int_equal(got, 2);
    assert_int_equal(cluster_of(room, 0)->machine.applied - before, 2);
    room_free(room);
  }
}

static void no_item_is_lost_or_taken_twice_when_the_leader_is_cut_off(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= 16; seed += sample_step(5)) {
    struct room *room = start_all(seed, true);
    struct waiting claims[COUNT] = {0};
    push(room, 3);
    int leader = leader_of(room), got = 0;
    for (int i = 0; i < COUNT; i++) begin_op(room, i, &claims[i], HOLT_OP_POP);
    holt_sim_run(room->sim, seed / 2);
    for (int i = 0; i < COUNT; i++)
      if (i != leader) cut_between(room, leader, i, true, false);
    holt_sim_run(room->sim, 3000);
    heal(room);
    for (int i = 0; i < COUNT; i++) got += finish(room, &claims[i]);
    assert_same_state(room, COUNT);
    assert_int_equal(got + (int)items_at(room, 0), 3);
    room_free(room);
  }
}

static void damaged_messages_do_no_harm(void **state) {
  (void)state;
  struct room *room = start_all(1, false);
  struct holt_cluster *leader = cluster_of(room, leader_of(room));
  struct holt_writer pop = {0}, body = {0};
  struct holt_rand rand;
  holt_rand_seed(&rand, 17);
  push(room, 1);
  holt_write_u8(&pop, HOLT__ENTRY_OPERATION);
  command(&pop, HOLT_KIND_QUEUE, HOLT_OP_POP, "", "");
  for (int round = 0; round < 3000; round++) {
    body.len = 0;
    for (int i = 0; i < 3; i++) holt_write_u64(&body, 7); /* a client without a session, applied, low */
    for (uint64_t left = holt_rand_below(&rand, round % 100 == 0 ? 300 : 4); left > 0; left--) {
      holt_write_u64(&body, left);
      holt_write_u16(&body, (uint16_t)pop.len);
      holt_write_bytes(&body, pop.data, pop.len);
    }
    body.data[holt_rand_below(&rand, body.len)] = (uint8_t)holt_rand_below(&rand, 256);
    size_t len = draw_percent(&rand, 30) ? holt_rand_below(&rand, body.len) : body.len;
    struct holt_reader in = holt_reader(holt_buf(body.data, len)), again = in;
    holt__claims_on_claim(leader, NULL, &in);
    holt__claims_on_declined(leader, &again);
    if (round % 50 == 0) holt_sim_run(room->sim, 20);
  }
  assert_same_state(room, COUNT);
  struct waiting claim = {0};
  begin_op(room, 0, &claim, HOLT_OP_POP);
  assert_true(finish(room, &claim));
  holt_writer_free(&pop);
  holt_writer_free(&body);
  room_free(room);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(only_claims_that_get_an_item_enter_the_log),
      cmocka_unit_test(no_item_is_lost_or_taken_twice_when_the_leader_is_cut_off),
      cmocka_unit_test(damaged_messages_do_no_harm),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
