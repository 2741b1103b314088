/* Tenants take turns within their limits, as a plain model says, also on a member that loads snapshots. */
#include <stdio.h>

#include "base/rand.h"
#include "objects/collections/quota.h"
#include "objects/jobs/replica.h"

enum { TENANTS = 5, PRIORITIES = 3, TICK_MS = 700, GAP_MS = 2000, RATE = 1000000 / GAP_MS };

static const char *const NAMES[TENANTS] = {"", "a", "ab", "b", "\xff"};

static struct holt_result op(struct replica *r, uint8_t op, struct holt_op_args args) {
  return replica_run(r, HOLT_KIND_QUEUE, "jobs", op, &args, 0, NULL);
}

static struct holt_object *queue_of(struct replica *r) {
  return holt_collections_find(r->c, "jobs");
}

static void put(struct replica *r, const char *tenant) {
  assert_true(op(r, HOLT_OP_PUT_FOR, (struct holt_op_args){.texts = {[2] = holt_buf_text(tenant)}}).is_done);
}

static struct holt_result reserve(struct replica *r) {
  return op(r, HOLT_OP_RESERVE, (struct holt_op_args){.numbers = {1000000}});
}

static void ack(struct replica *r, struct holt_result job) {
  struct holt_op_args args = {.numbers = {result_number(job, 0), result_number(job, 1)}};
  assert_true(op(r, HOLT_OP_ACK, args).is_done);
}

static void configure(struct replica *r, enum holt_queue_option option, uint64_t number) {
  op(r, HOLT_OP_CONFIGURE, (struct holt_op_args){.numbers = {option, number}});
}

static void restart(struct replica *r) {
  struct holt_collections *copy = replica_copy(r->c);
  holt_collections_stand(copy, r->revision, r->now_ms);
  holt_collections_free(r->c);
  r->c = copy;
}

/* --- The model ----------------------------------------------------------------------------------------- */

struct model {
  struct replica r[2]; /* the second one restarts from snapshots */
  struct line {
    uint64_t jobs, turn;
  } lines[TENANTS][PRIORITIES];
  uint64_t last_turn, workers, began_ms[TENANTS], resumes_ms[TENANTS];
  bool has_rate, has_woken;
};

static int tenant_of(const struct holt_job_info *job) {
  for (int i = 1; i < TENANTS; i++)
    if (job->tenant.len == strlen(NAMES[i]) && memcmp(job->tenant.data, NAMES[i], job->tenant.len) == 0)
      return i;
  assert_int_equal(job->tenant.len, 0);
  return 0;
}

/* A line gets the last turn when it begins. */
static void on_change(void *arg, struct holt_object *queue, enum holt_change_type type, struct holt_item *old,
                      struct holt_item *now, uint64_t revision) {
  (void)revision;
  struct model *m = arg;
  struct holt_job_info job;
  m->has_woken = m->has_woken || type == HOLT_CHANGE_INSERT;
  if (type == HOLT_CHANGE_CLEAR) {
    memset(m->lines, 0, sizeof m->lines);
    memset(m->began_ms, 0, sizeof m->began_ms);
  }
  if (type == HOLT_CHANGE_FINISH || (!old && !now)) return;
  assert_true(holt_queue_job(queue, now ? now : old, &job));
  struct line *line = &m->lines[tenant_of(&job)][job.priority];
  if (now && line->jobs == 0) line->turn = ++m->last_turn;
  line->jobs += now ? 1 : UINT64_MAX;
}

static struct holt_result both(struct model *m, uint8_t code, struct holt_op_args args) {
  op(&m->r[1], code, args);
  struct holt_result result = op(&m->r[0], code, args);
  assert_int_equal(m->r[0].answer.len, m->r[1].answer.len);
  assert_memory_equal(m->r[0].answer.data, m->r[1].answer.data, m->r[0].answer.len);
  return result;
}

static bool is_paused(const struct model *m, int tenant) {
  return m->resumes_ms[tenant] > m->r[0].now_ms;
}

/* How many of its ready jobs a tenant may begin now. */
static uint64_t allowed(const struct model *m, int tenant, const uint64_t counts[HOLT_JOB_STATES]) {
  uint64_t most = counts[HOLT_JOB_READY], leased = counts[HOLT_JOB_LEASED], began_ms = m->began_ms[tenant];
  if (tenant == 0 || most == 0) return most;
  if (is_paused(m, tenant) || (m->workers > 0 && leased >= m->workers)) return 0;
  if (m->has_rate) return began_ms == 0 || m->r[0].now_ms >= began_ms + GAP_MS;
  return m->workers > 0 && m->workers - leased < most ? m->workers - leased : most;
}

/* Check the figures against a pass over all jobs. Returns how many are available, and the one that is next.
 */
static uint64_t survey(struct model *m, struct holt_job_info *next) {
  uint64_t counts[TENANTS][HOLT_JOB_STATES] = {0}, failing[TENANTS] = {0}, available = 0, best_turn = 0;
  struct holt_job_info job;
  struct holt_queue_view *view =
      holt_queue_view_select(queue_of(&m->r[0]), &(struct holt_job_filter){.state = 0}, 0);
  for (enum holt_view_step step; (step = holt_queue_view_job(view, &job)) != HOLT_VIEW_END;) {
    if (step != HOLT_VIEW_FOUND) continue;
    counts[tenant_of(&job)][job.state]++;
    failing[tenant_of(&job)] += job.error.len > 0;
  }
  holt_queue_view_free(view);
  for (int i = 0; i < TENANTS; i++) available += allowed(m, i, counts[i]);
  for (int member = 0; member < 2; member++) {
    assert_int_equal(holt_queue_available(queue_of(&m->r[member])), available);
    for (int i = 1; i < TENANTS; i++) {
      struct holt_tenant_summary summary;
      holt_queue_tenant(queue_of(&m->r[member]), holt_buf_text(NAMES[i]), 0, &summary);
      assert_memory_equal(summary.counts, counts[i], sizeof counts[i]);
      assert_int_equal(summary.failing, failing[i]);
      assert_int_equal(summary.is_paused, is_paused(m, i));
    }
  }
  view = holt_queue_view_select(queue_of(&m->r[0]), &(struct holt_job_filter){.state = HOLT_JOB_READY}, 0);
  while (holt_queue_view_job(view, &job) == HOLT_VIEW_FOUND) {
    int tenant = tenant_of(&job);
    uint64_t turn = m->lines[tenant][job.priority].turn;
    if (allowed(m, tenant, counts[tenant]) == 0) continue;
    if (best_turn != 0 && (job.priority != next->priority || turn >= best_turn)) continue;
    *next = job;
    next->tenant = holt_buf_text(NAMES[tenant]);
    best_turn = turn;
  }
  holt_queue_view_free(view);
  return available;
}

/* A reserve gets the job `next`; then the job may end. */
static void work(struct model *m, struct holt_rand *rand, const struct holt_job_info *next) {
  struct holt_result job =
      both(m, HOLT_OP_RESERVE,
           (struct holt_op_args){.numbers = {3000, 3, 100, 500}, .texts = {holt_buf_text("dead")}});
  assert_int_equal(job.is_done, next != NULL);
  if (!next) return;
  assert_int_equal(result_number(job, 0), next->number);
  m->lines[tenant_of(next)][next->priority].turn = ++m->last_turn;
  if (m->has_rate) m->began_ms[tenant_of(next)] = m->r[0].now_ms;
  uint64_t dice = holt_rand_below(rand, 10);
  struct holt_op_args args = {
      .numbers = {next->number, result_number(job, 1), dice % 2 * TICK_MS, dice == 6 ? HOLT_NACK_UNTRIED : 0},
      .texts = {holt_buf_text("broke")}};
  if (dice < 7) both(m, dice < 4 ? HOLT_OP_ACK : HOLT_OP_NACK, args);
}

static void steer(struct model *m, struct holt_rand *rand) {
  int tenant = 1 + (int)holt_rand_below(rand, TENANTS - 1);
  uint64_t dice = holt_rand_below(rand, 40), ms = holt_rand_below(rand, 4) * TICK_MS;
  if (dice < 24) {
    uint64_t until_ms = dice >= 8 ? 0 : ms == 0 ? UINT64_MAX : m->r[0].now_ms + ms;
    if (until_ms == 0 || until_ms > m->resumes_ms[tenant]) m->resumes_ms[tenant] = until_ms;
    both(m, HOLT_OP_PAUSE_TENANT,
         (struct holt_op_args){.numbers = {until_ms != 0, ms}, .texts = {holt_buf_text(NAMES[tenant])}});
  } else if (dice < 28) {
    m->workers = holt_rand_below(rand, 3);
    both(m, HOLT_OP_CONFIGURE, (struct holt_op_args){.numbers = {HOLT_OPTION_TENANT_WORKERS, m->workers}});
  } else if (dice < 32) {
    m->has_rate = dice == 28;
    if (!m->has_rate) memset(m->began_ms, 0, sizeof m->began_ms);
    both(m, HOLT_OP_CONFIGURE,
         (struct holt_op_args){.numbers = {HOLT_OPTION_TENANT_RATE, m->has_rate ? RATE : 0}});
  } else if (dice < 39) {
    for (int i = 0; i < 2; i++)
      replica_run(&m->r[i], HOLT_KIND_QUEUE, "dead", HOLT_OP_RETRY, &(struct holt_op_args){.numbers = {2}}, 0,
                  NULL);
  } else {
    both(m, HOLT_OP_CLEAR, (struct holt_op_args){0});
  }
}

static void draw(struct model *m, struct holt_rand *rand, const struct holt_job_info *next) {
  uint64_t dice = holt_rand_below(rand, 100), tenant = holt_rand_below(rand, TENANTS + 2) % TENANTS;
  uint64_t priority = holt_rand_below(rand, 2) * holt_rand_below(rand, PRIORITIES);
  uint64_t delay_ms = holt_rand_below(rand, 4) == 0 ? TICK_MS * holt_rand_below(rand, 4) : 0;
  struct holt_buf key = holt_buf_text(holt_rand_below(rand, 8) == 0 ? "k" : "");
  if (dice < 30) {
    both(m, tenant == 0 ? HOLT_OP_PUT : HOLT_OP_PUT_FOR,
         (struct holt_op_args){.numbers = {delay_ms, priority},
                               .texts = {key, [2] = holt_buf_text(NAMES[tenant])}});
  } else if (dice < 72) {
    work(m, rand, next);
  } else if (dice < 84) {
    uint64_t number = queue_of(&m->r[0])->tail - holt_rand_below(rand, 12);
    both(m,
         dice < 78   ? HOLT_OP_CANCEL
         : dice < 81 ? HOLT_OP_PROMOTE
                     : HOLT_OP_POP,
         (struct holt_op_args){.numbers = {number}});
  } else if (dice < 92) {
    for (int i = 0; i < 2; i++) replica_pass(&m->r[i], TICK_MS);
  } else {
    steer(m, rand);
  }
}

/* Remove all jobs one by one, and let time pass: only the stored options are left. */
static void check_nothing_stays(struct model *m) {
  for (int i = 1; i < TENANTS; i++)
    both(m, HOLT_OP_PAUSE_TENANT, (struct holt_op_args){.texts = {holt_buf_text(NAMES[i])}});
  for (uint64_t number = 0; number < queue_of(&m->r[0])->tail; number++)
    both(m, HOLT_OP_CANCEL, (struct holt_op_args){.numbers = {number}});
  replica_pass(&m->r[1], 2 * GAP_MS);
  assert_int_equal(queue_of(&m->r[1])->sides[3].count, 1);
  assert_int_equal(queue_of(&m->r[1])->due.count, 0);
}

static void random_operations_agree_with_the_model(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= sample_of(40, 5); seed++) {
    struct model m = {.r = {replica_new(4), replica_new(4)}};
    struct holt_rand rand;
    holt_rand_seed(&rand, seed);
    holt_collections_watch(m.r[0].c, "jobs", true);
    holt_collections_on_change(m.r[0].c, on_change, &m);
    both(&m, HOLT_OP_CONFIGURE, (struct holt_op_args){.numbers = {HOLT_OPTION_TENANT_WORKERS, 0}});
    for (uint64_t step = 0, before = 0; step < 1500; step++) {
      struct holt_job_info next;
      uint64_t available = survey(&m, &next);
      assert_true(available <= before || m.has_woken);
      before = available;
      m.has_woken = false;
      draw(&m, &rand, available > 0 ? &next : NULL);
      assert_true(holt_collections_hash(m.r[0].c) == holt_collections_hash(m.r[1].c));
      assert_true(holt_collections_bytes(m.r[0].c) == holt_collections_bytes(m.r[1].c));
      if (holt_rand_below(&rand, 25) == 0) restart(&m.r[1]);
    }
    check_nothing_stays(&m);
    for (int i = 0; i < 2; i++) replica_free(&m.r[i]);
  }
}

/* --- Large queues -------------------------------------------------------------------------------------- */

static void behind_100000_jobs_of_one_line_the_job_of_another_is_among_the_next_two(void **state) {
  (void)state;
  static const char *const PAIRS[][2] = {{"big", "small"}, {"big", ""}, {"", "small"}};
  unsigned backlog = sample_of(100000, 10000);
  for (size_t i = 0; i < sizeof PAIRS / sizeof PAIRS[0]; i++) {
    struct replica r = replica_new(4);
    for (unsigned count = 0; count < backlog; count++) put(&r, PAIRS[i][0]);
    if (!PAIRS[i][0][0]) assert_int_equal(queue_of(&r)->sides[0].count + queue_of(&r)->sides[3].count, 0);
    put(&r, PAIRS[i][1]);
    assert_int_equal(result_number(reserve(&r), 0), 0);
    assert_int_equal(result_number(reserve(&r), 0), backlog);
    assert_int_equal(result_number(reserve(&r), 0), 1);
    replica_free(&r);
  }
}

static void a_new_limit_reaches_many_tenants_in_pieces_and_through_a_snapshot(void **state) {
  (void)state;
  enum { MANY = 6000 };
  struct replica r = replica_new(4);
  configure(&r, HOLT_OPTION_TENANT_WORKERS, 1);
  for (int i = 0; i < 2 * MANY; i++) {
    char name[16];
    snprintf(name, sizeof name, "t%d", i / 2);
    put(&r, name);
  }
  for (int i = 0; i < MANY; i++) assert_true(reserve(&r).is_done);
  assert_false(reserve(&r).is_done);
  configure(&r, HOLT_OPTION_TENANT_WORKERS, 2);
  assert_in_range(holt_queue_available(queue_of(&r)), 1, MANY - 1);
  restart(&r);
  while (holt_collections_due_ms(r.c) <= r.now_ms + 1) replica_pass(&r, 1);
  assert_int_equal(holt_queue_available(queue_of(&r)), MANY);
  replica_free(&r);
}

static void a_tenant_keeps_its_rate_while_it_has_no_job(void **state) {
  (void)state;
  struct replica r = replica_new(4);
  configure(&r, HOLT_OPTION_TENANT_RATE, RATE);
  put(&r, "a");
  ack(&r, reserve(&r));
  put(&r, "a");
  replica_pass(&r, GAP_MS - 1);
  assert_false(reserve(&r).is_done);
  replica_pass(&r, 100);
  assert_true(reserve(&r).is_done);
  replica_free(&r);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(random_operations_agree_with_the_model),
      cmocka_unit_test(behind_100000_jobs_of_one_line_the_job_of_another_is_among_the_next_two),
      cmocka_unit_test(a_new_limit_reaches_many_tenants_in_pieces_and_through_a_snapshot),
      cmocka_unit_test(a_tenant_keeps_its_rate_while_it_has_no_job),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
