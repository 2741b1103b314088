/* Operations on a store outside of the cluster: in order, each once whoever leads, ended when the store is
 * lost. */
#include "base/rand.h"
#include "replica.h"

enum { READ, WRITE = HOLT_REMOTE_WRITES, CLEAR = HOLT_REMOTE_WRITES | HOLT_REMOTE_CLEARS };

static uint64_t number_at(struct holt_buf bytes, int place) {
  uint64_t value = 0;
  assert_non_null(bytes.data);
  for (int i = 0; i < 8; i++) value = value << 8 | bytes.data[8 * place + i];
  return value;
}

static struct holt_result op(struct replica *r, uint8_t op, const char *value, uint64_t number) {
  struct holt_op_args args = {.value = holt_buf_text(value), .numbers = {number}};
  return replica_run(r, HOLT_KIND_REMOTE_MAP, "users", op, &args, 0, NULL);
}

/* The index, or 0 and why it was refused. */
static uint64_t ask(struct replica *r, const char *what, uint64_t flags, uint64_t *why) {
  struct holt_result result = op(r, HOLT_OP_REMOTE_ASK, what, flags);
  uint64_t number = number_at(result.value, 0);
  if (why) *why = result.is_done ? 0 : number;
  return result.is_done ? number : 0;
}

static bool done(struct replica *r, uint64_t index, const char *result) {
  return op(r, HOLT_OP_REMOTE_DONE, result, index).is_done;
}

static const struct holt_tree *waiting(struct replica *r) {
  return &holt_collections_find(r->c, "users")->sides[0];
}

static void results_are_taken_in_order_and_once(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  uint64_t first = ask(&r, "a", WRITE, NULL), second = ask(&r, "b", WRITE, NULL);
  assert_int_equal(second, first + 1);
  assert_false(done(&r, second, "too early"));
  assert_true(done(&r, first, "one"));
  assert_false(done(&r, first, "another leader's"));
  assert_true(done(&r, second, "two"));
  struct holt_result kept = op(&r, HOLT_OP_REMOTE_RESULT, "", first);
  assert_true(kept.is_done && kept.value.len == 3 && memcmp(kept.value.data, "one", 3) == 0);
  replica_free(&r);
}

static void the_first_leader_names_the_map_before_anything_is_asked(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  uint64_t identity = number_at(op(&r, HOLT_OP_REMOTE_TELL, "", 77).value, 0);
  assert_int_equal(identity, 77);
  ask(&r, "a", WRITE, NULL);
  assert_int_equal(number_at(op(&r, HOLT_OP_REMOTE_TELL, "", 99).value, 0), identity);
  replica_free(&r);
}

static void a_full_list_refuses_until_something_is_done(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  uint64_t why = 0, count = 0;
  while (ask(&r, "a", WRITE, &why)) count++;
  assert_int_equal(why, HOLT_REMOTE_BUSY);
  assert_int_equal(count, 1000);
  assert_true(done(&r, 1, ""));
  assert_int_equal(ask(&r, "a", WRITE, &why), count + 1);
  replica_free(&r);
}

static void a_lost_store_ends_what_waits_and_only_clearing_begins_anew(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  uint64_t why = 0;
  ask(&r, "a", WRITE, NULL);
  done(&r, 1, "x");
  ask(&r, "b", WRITE, NULL);
  ask(&r, "c", READ, NULL);
  assert_false(op(&r, HOLT_OP_REMOTE_LOST, "", 1).is_done); /* one that was done: told by an old leader */
  assert_true(op(&r, HOLT_OP_REMOTE_LOST, "", 2).is_done);
  assert_int_equal(waiting(&r)->count, 0);
  struct holt_result kept = op(&r, HOLT_OP_REMOTE_RESULT, "", 3);
  assert_true(kept.is_done && kept.value.len == 0);
  assert_int_equal(ask(&r, "d", WRITE, &why), 0);
  assert_int_equal(why, HOLT_REMOTE_IS_LOST);
  assert_int_equal(ask(&r, "clear", CLEAR, &why), 4);
  assert_int_equal(ask(&r, "e", WRITE, &why), 5);
  struct holt_result told = op(&r, HOLT_OP_REMOTE_TELL, "", 0);
  assert_int_equal(number_at(told.value, 1), 0); /* of the store nothing is expected */
  assert_int_equal(number_at(told.value, 2), 4);
  replica_free(&r);
}

/* A store as holt.remote.redis keeps it: the last step, and the answers of all. */
struct store {
  uint64_t id, at, sum; /* sum: of what was done to it */
  char answers[6000][12];
  uint32_t times[6000]; /* by value written */
};

enum { DID, BEHIND, LATER };

static int run(struct store *s, uint64_t id, uint64_t sure, const struct holt_item *item, char answer[12]) {
  struct holt_buf asked = holt_item_value(item);
  uint64_t step = holt_get_u64(asked.data), at = s->id == id ? s->at : 0;
  bool writes = asked.data[8] & 1, begins = asked.data[8] & 2;
  if ((int64_t)at < (int64_t)sure) return BEHIND;
  if (!writes) {
    snprintf(answer, 12, "%u", (unsigned)s->sum);
    return at >= step ? DID : LATER;
  }
  if (at < step) {
    if (at < step - 1 && !begins) return LATER;
    char text[12] = "";
    memcpy(text, asked.data + 9, asked.len - 9);
    s->times[atoi(text)]++;
    s->sum++;
    s->id = id;
    s->at = step;
    snprintf(s->answers[step], 12, "%u", (unsigned)s->sum);
  }
  memcpy(answer, s->answers[step], 12);
  return DID;
}

/* What one leader believes: it may be deposed, and goes on all the same. */
struct leader {
  uint64_t id, sure, next;
};

static void look(struct replica *r, struct leader *l) {
  struct holt_result told = op(r, HOLT_OP_REMOTE_TELL, "", 0);
  l->id = number_at(told.value, 0);
  l->sure = number_at(told.value, 1);
  l->next = number_at(told.value, 2);
}

static void two_leaders_at_once_do_nothing_twice_and_lose_nothing(void **state) {
  (void)state;
  static struct store s;
  for (uint64_t seed = 1; seed <= sample_of(20, 4); seed++) {
    struct holt_rand rand;
    holt_rand_seed(&rand, seed);
    struct replica r = replica_new(2);
    struct leader leaders[2] = {{0}};
    uint32_t asked = 0;
    memset(&s, 0, sizeof s);
    struct holt_collections *seen = NULL; /* what the deposed one still sees */
    for (int step = 0; step < 6000; step++) {
      uint64_t dice = holt_rand_below(&rand, 100);
      struct leader *l = &leaders[holt_rand_below(&rand, 2)];
      if (dice < 30 && asked < 1500) {
        char text[12];
        snprintf(text, sizeof text, "%u", asked);
        bool is_read = holt_rand_below(&rand, 4) == 0;
        if (ask(&r, text, is_read ? READ : WRITE, NULL) && !is_read) asked++;
      } else if (dice < 35 || l->id == 0) {
        look(&r, l);
      } else if (dice < 98) {
        bool is_late = seen && l == &leaders[1];
        const struct holt_object *users = holt_collections_find(is_late ? seen : r.c, "users");
        uint8_t key[8];
        for (int i = 0; i < 8; i++) key[i] = (uint8_t)(l->next >> (56 - 8 * i));
        const struct holt_item *item = users ? holt_tree_get(&users->sides[0], holt_buf(key, 8)) : NULL;
        char answer[12] = "";
        uint64_t at = item ? holt_get_u64(holt_item_value(item).data) : 0;
        bool writes = item && holt_item_value(item).data[8] & 1;
        int rc = item ? run(&s, l->id, l->sure, item, answer) : LATER;
        assert_int_not_equal(rc, BEHIND);
        if (rc == DID && holt_rand_below(&rand, 5) > 0 && done(&r, l->next, answer)) {
          l->next++;
          if (writes) l->sure = at;
        } else if (rc == DID && holt_rand_below(&rand, 2) == 0) {
          look(&r, l);
        }
      } else {
        uint64_t hash = holt_collections_hash(r.c);
        struct holt_collections *copy = replica_copy(r.c);
        holt_collections_free(seen);
        seen = r.c;
        r.c = copy;
        assert_true(holt_collections_hash(copy) == hash);
      }
    }
    look(&r, &leaders[0]);
    while (waiting(&r)->count > 0) {
      char answer[12];
      assert_int_equal(run(&s, leaders[0].id, leaders[0].sure, holt_tree_first(waiting(&r)), answer), DID);
      assert_true(done(&r, leaders[0].next, answer));
      look(&r, &leaders[0]);
    }
    assert_true(asked > 100);
    for (uint32_t i = 0; i < asked; i++) assert_int_equal(s.times[i], 1);
    assert_int_equal(s.sum, asked);
    assert_int_equal(holt_collections_find(r.c, "users")->head, 0); /* no byte waits */
    holt_collections_free(seen);
    replica_free(&r);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(results_are_taken_in_order_and_once),
      cmocka_unit_test(the_first_leader_names_the_map_before_anything_is_asked),
      cmocka_unit_test(a_full_list_refuses_until_something_is_done),
      cmocka_unit_test(a_lost_store_ends_what_waits_and_only_clearing_begins_anew),
      cmocka_unit_test(two_leaders_at_once_do_nothing_twice_and_lose_nothing),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
