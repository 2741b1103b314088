/* Jobs of a queue: leased to one worker at a time, never lost, in order by key, dead after their attempts. */
#include "base/rand.h"
#include "objects/jobs/replica.h"

enum { LEASE_MS = 100 };

/* A job as its worker gets it. */
struct taken {
  uint64_t number, fence;
  uint32_t attempts;
  char body[16], error[64];
};

static struct holt_result op(struct replica *r, const char *queue, uint8_t op,
                             const struct holt_op_args *args) {
  return replica_run(r, HOLT_KIND_QUEUE, queue, op, args, 0, NULL);
}

static bool put(struct replica *r, const char *body, uint64_t delay_ms, int64_t priority, const char *key,
                const char *id) {
  struct holt_op_args args = {.value = holt_buf_text(body),
                              .numbers = {delay_ms, (uint64_t)priority, 1000},
                              .texts = {holt_buf_text(key), holt_buf_text(id)}};
  return op(r, "jobs", HOLT_OP_PUT, &args).is_done;
}

static bool reserve_from(struct replica *r, const char *queue, uint32_t attempts, struct taken *out) {
  struct holt_op_args args = {.numbers = {LEASE_MS, attempts, 10, 1000, 0, 7},
                              .texts = {holt_buf_text("dead")}};
  struct holt_result result = op(r, queue, HOLT_OP_RESERVE, &args);
  memset(out, 0, sizeof *out);
  if (!result.is_done) return false;
  struct holt_reader in = holt_reader(result.value);
  out->number = holt_read_u64(&in);
  out->fence = holt_read_u64(&in);
  out->attempts = holt_read_u32(&in);
  holt_read_u8(&in);
  for (int i = 0; i < 5; i++) {
    struct holt_buf text = holt_read_bytes(&in, holt_read_u16(&in));
    if (i == 3) memcpy(out->error, text.data ? text.data : (const uint8_t *)"", text.len);
  }
  memcpy(out->body, in.at, holt_reader_left(&in));
  return true;
}

static bool reserve(struct replica *r, struct taken *out) {
  return reserve_from(r, "jobs", 0, out);
}

static bool end(struct replica *r, uint8_t how, const struct taken *job, uint64_t number, uint64_t flags) {
  struct holt_op_args args = {.numbers = {job->number, job->fence, number, flags},
                              .texts = {holt_buf_text("it broke"), holt_buf_text("somewhere")}};
  return op(r, "jobs", how, &args).is_done;
}

static void a_job_is_leased_to_one_and_comes_again_when_the_lease_ends(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  struct taken first, second;
  put(&r, "wash", 0, 0, "", "");
  assert_true(reserve(&r, &first));
  assert_false(reserve(&r, &second));
  replica_pass(&r, LEASE_MS / 2);
  assert_true(end(&r, HOLT_OP_EXTEND, &first, LEASE_MS, 0));
  replica_pass(&r, LEASE_MS - 1);
  assert_false(reserve(&r, &second));
  replica_pass(&r, 1);
  assert_true(reserve(&r, &second));
  assert_string_equal(second.body, "wash");
  assert_int_equal(second.attempts, 2);
  assert_string_equal(second.error, "its lease ended before it was done");
  assert_false(end(&r, HOLT_OP_ACK, &first, 0, 0)); /* the first worker is too late */
  assert_true(end(&r, HOLT_OP_ACK, &second, 0, 0));
  replica_pass(&r, 10 * LEASE_MS);
  assert_false(reserve(&r, &second));
  replica_free(&r);
}

static void what_fails_waits_longer_each_time_and_is_a_dead_letter_at_last(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  struct taken job;
  put(&r, "wash", 0, 0, "", "");
  static const uint64_t delays[] = {10, 20, 0};
  assert_false(reserve_from(&r, "dead", 0, &job)); /* it exists from here on */
  for (int i = 0; i < 3; i++) {
    assert_true(reserve_from(&r, "jobs", 3, &job));
    assert_true(end(&r, HOLT_OP_NACK, &job, 0, HOLT_NACK_BACKOFF));
    if (delays[i] == 0) break;
    replica_pass(&r, delays[i] - 1);
    assert_false(reserve_from(&r, "jobs", 3, &job));
    replica_pass(&r, 1);
  }
  replica_pass(&r, 100000);
  assert_false(reserve(&r, &job));
  assert_true(reserve_from(&r, "dead", 0, &job));
  assert_string_equal(job.body, "wash");
  assert_string_equal(job.error, "it broke");
  replica_free(&r);
}

static uint64_t retry(struct replica *r, const char *from) {
  struct holt_op_args args = {.numbers = {100}, .texts = {holt_buf_text(from)}};
  return result_number(op(r, "dead", HOLT_OP_RETRY, &args), 0);
}

static void dead_letters_go_back_to_where_they_came_from(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  struct taken job;
  put(&r, "first", 0, 0, "a", "x");
  put(&r, "second", 0, 0, "a", "");
  put(&r, "third", 0, 0, "", "");
  assert_false(reserve_from(&r, "dead", 0, &job));
  for (int i = 0; i < 3; i++) {
    assert_true(reserve_from(&r, "jobs", 1, &job));
    assert_true(end(&r, HOLT_OP_NACK, &job, 0, 0));
  }
  assert_int_equal(retry(&r, "elsewhere"), 0);
  assert_int_equal(retry(&r, "jobs"), 3);
  assert_int_equal(retry(&r, ""), 0);
  assert_false(put(&r, "first", 0, 0, "", "x")); /* its id is still known */
  assert_true(reserve(&r, &job));
  assert_string_equal(job.body, "first");
  assert_int_equal(job.attempts, 1);
  struct taken other;
  assert_true(reserve(&r, &other)); /* the second one waits: it has the same key */
  assert_string_equal(other.body, "third");
  assert_false(reserve(&r, &other));
  assert_true(end(&r, HOLT_OP_ACK, &job, 0, 0));
  assert_true(reserve(&r, &other));
  assert_string_equal(other.body, "second");
  replica_free(&r);
}

static void what_was_not_tried_is_never_dead(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  struct taken job;
  put(&r, "wash", 0, 0, "", "");
  assert_false(reserve_from(&r, "dead", 0, &job));
  for (uint32_t i = 0; i < 5; i++) {
    assert_true(reserve_from(&r, "jobs", 1, &job));
    assert_int_equal(job.attempts, 1);
    assert_true(end(&r, HOLT_OP_NACK, &job, 0, HOLT_NACK_UNTRIED));
  }
  assert_false(reserve_from(&r, "dead", 0, &job));
  replica_free(&r);
}

static void higher_priority_goes_first_and_delayed_ones_later(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  struct taken job;
  put(&r, "low", 0, -1, "", "");
  put(&r, "plain", 0, 0, "", "");
  put(&r, "high", 0, 5, "", "");
  put(&r, "later", 50, 9, "", "");
  static const char *const order[] = {"high", "plain", "low"};
  for (int i = 0; i < 3; i++) {
    assert_true(reserve(&r, &job));
    assert_string_equal(job.body, order[i]);
  }
  assert_false(reserve(&r, &job));
  replica_pass(&r, 50);
  assert_true(reserve(&r, &job));
  assert_string_equal(job.body, "later");
  replica_free(&r);
}

static void an_id_is_accepted_once(void **state) {
  (void)state;
  struct replica r = replica_new(2);
  struct taken job;
  assert_true(put(&r, "a", 0, 0, "", "order-1"));
  assert_false(put(&r, "a", 0, 0, "", "order-1"));
  reserve(&r, &job);
  end(&r, HOLT_OP_ACK, &job, 0, 0);
  assert_false(put(&r, "a", 0, 0, "", "order-1"));
  replica_pass(&r, 1000); /* the time for which an id is remembered */
  assert_true(put(&r, "a", 0, 0, "", "order-1"));
  replica_free(&r);
}

/* What the workers hold, and what has become of each job. */
struct workers {
  struct taken held[64];
  int count;
  int running[4]; /* by key */
  uint32_t last[4];
  uint8_t done[2000];
};

/* Every other four go without. */
static bool has_key(int number) {
  return number / 4 % 2 == 0;
}

static void drop_lost(struct replica *r, struct workers *w) {
  const struct holt_object *jobs = holt_collections_find(r->c, "jobs");
  for (int i = 0; i < w->count;
       i++) { /* a lease that ended is nobody's: its number has another fence or none */
    uint8_t place[8];
    for (int j = 0; j < 8; j++) place[j] = (uint8_t)(w->held[i].number >> (56 - 8 * j));
    const struct holt_item *item = holt_tree_get(&jobs->sides[0], holt_buf(place, 8));
    bool is_ours = item && holt_item_value(item).data[0] == 4 &&
                   holt_get_u64(holt_item_value(item).data + 18) == w->held[i].fence;
    if (is_ours) continue;
    if (has_key(atoi(w->held[i].body))) w->running[atoi(w->held[i].body) % 4]--;
    w->held[i--] = w->held[--w->count];
  }
}

static void whatever_happens_no_job_is_lost_or_held_twice_and_keys_keep_their_order(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= 20; seed++) {
    struct holt_rand rand;
    holt_rand_seed(&rand, seed);
    struct replica r = replica_new(2);
    struct workers w = {0};
    int put_count = 0, done_count = 0;
    for (int step = 0; step < 6000 && done_count < 500; step++) {
      uint64_t dice = holt_rand_below(&rand, 100);
      struct taken job;
      if (dice < 30 && put_count < 500) {
        char body[16], key[16];
        snprintf(body, sizeof body, "%d", put_count);
        snprintf(key, sizeof key, "key%d", put_count % 4);
        put(&r, body, holt_rand_below(&rand, 3) * 10, 0, has_key(put_count) ? key : "", "");
        put_count++;
      } else if (dice < 60 && w.count < 64 && reserve(&r, &job)) {
        int number = atoi(job.body), key = number % 4;
        assert_int_equal(w.done[number], 0);
        if (has_key(number)) {
          assert_int_equal(w.running[key]++, 0);
          assert_true((uint32_t)number + 1 > w.last[key]); /* nothing of the key before it is left */
        }
        w.held[w.count++] = job;
      } else if (dice < 95 && w.count > 0) {
        int i = (int)holt_rand_below(&rand, (uint64_t)w.count);
        int number = atoi(w.held[i].body);
        bool is_ack = holt_rand_below(&rand, 4) > 0;
        assert_true(end(&r, is_ack ? HOLT_OP_ACK : HOLT_OP_NACK, &w.held[i], holt_rand_below(&rand, 30), 0));
        if (has_key(number)) w.running[number % 4]--;
        if (is_ack) {
          w.done[number] = 1;
          if (has_key(number)) w.last[number % 4] = (uint32_t)number + 1;
          done_count++;
        }
        w.held[i] = w.held[--w.count];
      } else {
        replica_pass(&r, holt_rand_below(&rand, LEASE_MS));
      }
      if (holt_collections_find(r.c, "jobs")) drop_lost(&r, &w);
      if (holt_rand_below(&rand, 200) == 0) {
        uint64_t hash = holt_collections_hash(r.c), due_ms = holt_collections_due_ms(r.c);
        struct holt_collections *copy = replica_copy(r.c);
        holt_collections_free(r.c);
        r.c = copy;
        assert_true(holt_collections_hash(copy) == hash && holt_collections_due_ms(copy) == due_ms);
      }
    }
    assert_int_equal(done_count, 500);
    const struct holt_object *jobs = holt_collections_find(r.c, "jobs");
    for (int side = 0; side < HOLT_SIDES; side++) assert_int_equal(jobs->sides[side].count, 0);
    assert_true(holt_collections_due_ms(r.c) == UINT64_MAX);
    replica_free(&r);
  }
}

/* The first letters of the bodies, as workers get them; each job is acknowledged. */
static const char *drain(struct replica *r) {
  static char order[16];
  size_t count = 0;
  for (struct taken job; reserve(r, &job); end(r, HOLT_OP_ACK, &job, 0, 0)) order[count++] = job.body[0];
  order[count] = 0;
  return order;
}

static void a_job_that_comes_again_goes_behind_the_ready_ones_from_version_4_on(void **state) {
  (void)state;
  for (uint8_t version = 3; version <= 4; version++) {
    struct replica r = replica_new(version);
    struct taken a, b, c, d;
    for (const char *body = "abcde"; *body; body++) put(&r, (char[]){*body, 0}, 0, 0, "", "");
    put(&r, "low", 0, -1, "", "");
    assert_true(reserve(&r, &a) && reserve(&r, &b) && reserve(&r, &c) && reserve(&r, &d));
    assert_true(end(&r, HOLT_OP_NACK, &c, 0, 0));
    assert_true(end(&r, HOLT_OP_NACK, &b, 0, HOLT_NACK_BACKOFF));
    assert_true(end(&r, HOLT_OP_NACK, &d, 0, HOLT_NACK_UNTRIED)); /* it keeps its place */
    replica_pass(&r, 10);                                         /* the back-off of b */
    put(&r, "f", 0, 0, "", "");
    replica_pass(&r, LEASE_MS); /* the lease of a */
    put(&r, "g", 0, 0, "", "");
    struct holt_collections *copy = replica_copy(r.c);
    holt_collections_free(r.c);
    r.c = copy;
    assert_string_equal(drain(&r), version == 3 ? "abcdefgl" : "decbfagl");
    replica_free(&r);
  }
}

static void a_job_that_comes_again_stays_ahead_of_its_key(void **state) {
  (void)state;
  struct replica r = replica_new(4);
  struct taken job;
  put(&r, "a", 0, 0, "key", "");
  put(&r, "b", 0, 0, "key", "");
  put(&r, "c", 0, 0, "", "");
  assert_true(reserve(&r, &job) && end(&r, HOLT_OP_NACK, &job, 0, 0));
  assert_string_equal(drain(&r), "cab");
  replica_free(&r);
}

static void retry_finds_dead_letters_that_have_failed_again(void **state) {
  (void)state;
  struct replica r = replica_new(4);
  struct taken job;
  for (int i = 0; i < 3; i++) {
    put(&r, "wash", 0, 0, "", "");
    assert_true(reserve_from(&r, "jobs", 1, &job) && end(&r, HOLT_OP_NACK, &job, 0, 0));
  }
  for (int i = 0; i < 3; i++) assert_true(reserve_from(&r, "dead", 0, &job));
  replica_pass(&r, LEASE_MS);
  assert_int_equal(retry(&r, ""), 3);
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(a_job_is_leased_to_one_and_comes_again_when_the_lease_ends),
      cmocka_unit_test(what_fails_waits_longer_each_time_and_is_a_dead_letter_at_last),
      cmocka_unit_test(dead_letters_go_back_to_where_they_came_from),
      cmocka_unit_test(what_was_not_tried_is_never_dead),
      cmocka_unit_test(higher_priority_goes_first_and_delayed_ones_later),
      cmocka_unit_test(an_id_is_accepted_once),
      cmocka_unit_test(a_job_that_comes_again_goes_behind_the_ready_ones_from_version_4_on),
      cmocka_unit_test(a_job_that_comes_again_stays_ahead_of_its_key),
      cmocka_unit_test(retry_finds_dead_letters_that_have_failed_again),
      cmocka_unit_test(whatever_happens_no_job_is_lost_or_held_twice_and_keys_keep_their_order),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
