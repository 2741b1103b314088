/* Jobs and locks on clusters under faults: seeded runs in which members are killed, paused and cut off while
 * workers at each of them put jobs, lease them, extend, acknowledge, fail or fall silent, and take locks.
 *
 * A worker counts a lease from before it asked, by the clock of its host. By the true time of the simulator
 * no job and no lock is then held by two, no lease ends before its time, fences rise from holder to holder,
 * no holder's fence is refused, and jobs of one key run one at a time and in order. In the end each job was
 * acknowledged once or is a dead letter, nothing is left over, and all members hold the same state.
 *
 * HOLT_SEED: the first seed; HOLT_SEEDS: how many; more in sim/throttle.h. */
#include "clusters.h"

enum { WORKERS_EACH = 3, WORKERS = 15, JOBS = 4000, KEYS = 4, LOCKS = 3, ATTEMPTS = 4 };
enum { OP_TIMEOUT_MS = 3000, FAULT_MS = 40000, REMEMBER_MS = 120000, DRAIN_MS = 60000 };
enum { BRIEF_MS = 4000, LEAST_BYTES_PER_S = 20000 };

static const struct {
  const char *name;
  uint32_t limit;
} LOCK[LOCKS] = {{"lock a", 1}, {"lock b", 1}, {"semaphore", 2}};

/* One that somebody wanted to put. */
struct job {
  uint32_t key, id;            /* 0: none */
  uint64_t asked_ms, delay_ms; /* of the first attempt to put it */
  uint64_t number;             /* in the queue; UINT64_MAX: not known */
  uint64_t fence, done_fence;  /* of its last holder, and of the one that acknowledged it */
  bool is_put, may_be_put;     /* the second: an answer is missing */
  bool is_acked, may_be_acked, is_dead;
};

enum what { NOTHING, A_JOB, A_LOCK };

struct lease {
  enum what what;
  uint32_t thing;         /* index of the job or the lock */
  uint64_t number, fence; /* of the job or the ticket; fence 0: it waits in line */
  uint64_t ttl_ms, ends_ms;
  bool is_working, is_silent;
};

struct worker {
  struct run *run;
  int station;
  struct waiting waiting;
  bool is_busy, is_unsure, asks_outcome;
  uint8_t op; /* what it asked for, when, and about which job or lock */
  uint64_t asked_ms;
  uint32_t thing;
  struct lease lease;
};

/* When a job with a key was given to a worker, in the order of the log. */
struct turn {
  uint32_t key;
  uint64_t number, fence;
};

struct run {
  struct room *room;
  struct holt_rand rand;
  uint64_t seed;
  struct worker workers[WORKERS];
  int worker_count;
  struct job jobs[JOBS];
  uint32_t job_count, id_count;
  struct turn turns[JOBS * ATTEMPTS];
  uint32_t turn_count;
  uint64_t lock_fences[LOCKS];
  bool is_ending; /* nothing new is begun */
  uint64_t acked, locked, lapsed, dead;
};

static bool chance(struct run *run, uint32_t percent) {
  return draw_percent(&run->rand, percent);
}

static uint64_t between(struct run *run, uint64_t least, uint64_t most) {
  return least + holt_rand_below(&run->rand, most - least + 1);
}

static struct station *station_of(const struct worker *w) {
  return &w->run->room->stations[w->station];
}

/* --- Rules -------------------------------------------------------------------------------------------- */

static void broken(const struct worker *w, const char *what) {
  const struct run *run = w->run;
  const struct lease *l = &w->lease;
  fail_msg("seed %llu, %llu ms, worker %d at %s: %s (%s %u, number %llu, fence %llu, ends at %llu ms)",
           (unsigned long long)run->seed, (unsigned long long)holt_sim_now_ms(run->room->sim),
           (int)(w - run->workers), station_of(w)->name, what, l->what == A_LOCK ? "lock" : "job", l->thing,
           (unsigned long long)l->number, (unsigned long long)l->fence, (unsigned long long)l->ends_ms);
}

static bool believes(const struct worker *w) {
  const struct lease *l = &w->lease;
  return l->what != NOTHING && l->fence != 0 && l->is_working &&
         holt_sim_now_ms(w->run->room->sim) < l->ends_ms;
}

/* After each change of what a worker believes; time alone only ends beliefs. */
static void check_alone(const struct worker *w) {
  const struct run *run = w->run;
  const struct lease *l = &w->lease;
  uint32_t count = 1, limit = l->what == A_LOCK ? LOCK[l->thing].limit : 1;
  if (!believes(w)) return;
  for (int i = 0; i < run->worker_count; i++) {
    const struct worker *other = &run->workers[i];
    if (other == w || other->lease.what != l->what || !believes(other)) continue;
    count += other->lease.thing == l->thing;
    if (l->what == A_JOB && other->lease.thing != l->thing && run->jobs[l->thing].key != 0 &&
        run->jobs[l->thing].key == run->jobs[other->lease.thing].key)
      broken(w, "another job of its key runs");
  }
  if (count > limit) broken(w, "it is held by others, too");
}

static void check_fence(const struct worker *w, uint64_t *last) {
  if (w->lease.fence <= *last) broken(w, "its fence is not above that of the holder before");
  *last = w->lease.fence;
}

static void check_turn(const struct worker *w) {
  struct run *run = w->run;
  struct turn turn = {run->jobs[w->lease.thing].key, w->lease.number, w->lease.fence};
  if (turn.key == 0) return;
  for (uint32_t i = 0; i < run->turn_count; i++) {
    const struct turn *other = &run->turns[i];
    if (other->key == turn.key && other->number != turn.number &&
        (other->fence < turn.fence) != (other->number < turn.number))
      broken(w, "jobs of its key are not in order");
  }
  assert_true(run->turn_count < JOBS * ATTEMPTS);
  run->turns[run->turn_count++] = turn;
}

/* --- Asking ------------------------------------------------------------------------------------------- */

static void on_worker(void *arg, int code, struct holt_buf answer, uint64_t number);

static void begin(struct worker *w) {
  prepare(&w->waiting);
  w->waiting.request.cb = on_worker;
  w->waiting.request.arg = w;
  w->is_busy = true;
}

/* With each renewal a holder also writes, under its fence, to a ledger that all share. */
static void ask(struct worker *w, uint8_t op, uint32_t thing, const struct holt_op_args *args) {
  struct holt_writer out = {0};
  struct holt_command c;
  bool is_lock = op == HOLT_OP_ACQUIRE || op == HOLT_OP_RENEW || op == HOLT_OP_RELEASE;
  w->op = op;
  w->thing = thing;
  w->asked_ms = holt_env_now_ms(station_of(w)->env);
  holt_command_begin(&c, HOLT_CLUSTER_MODEL, &out, false);
  uint8_t object = holt_command_object(&c, is_lock ? HOLT_KIND_SEMAPHORE : HOLT_KIND_QUEUE,
                                       is_lock ? LOCK[thing].name : "jobs", holt_buf_text("o"));
  if (!is_lock) holt_command_object(&c, HOLT_KIND_QUEUE, "dead", holt_buf_text("o"));
  bool is_fenced = (op == HOLT_OP_RENEW || op == HOLT_OP_EXTEND) && w->lease.fence != 0;
  uint8_t ledger = is_fenced ? holt_command_object(&c, HOLT_KIND_MAP, "ledger", holt_buf_text("o")) : 0;
  if (is_fenced)
    holt_command_condition(&c, ledger, HOLT_IF_FENCE, holt_buf(NULL, 0), holt_buf(NULL, 0), w->lease.fence);
  holt_command_op_args(&c, object, op, args);
  if (is_fenced)
    holt_command_op_args(&c, ledger, HOLT_OP_FENCE, &(struct holt_op_args){.numbers = {w->lease.fence}});
  if (is_fenced && chance(w->run, 5)) holt_command_op_args(&c, ledger, HOLT_OP_DESTROY, args);
  holt_command_end(&c);
  begin(w);
  holt_cluster_submit(cluster_of(w->run->room, w->station), &w->waiting.request, holt_buf(out.data, out.len),
                      OP_TIMEOUT_MS);
  holt_writer_free(&out);
}

static void ask_outcome(struct worker *w) {
  uint64_t number = w->waiting.number;
  w->is_unsure = false;
  w->asks_outcome = true;
  begin(w);
  holt_cluster_outcome(cluster_of(w->run->room, w->station), &w->waiting.request, number, OP_TIMEOUT_MS);
}

/* A new one, or one with an id again, as one does who is not sure that it was put. */
static void put(struct worker *w) {
  struct run *run = w->run;
  char key[16] = "", id[16] = "";
  uint8_t body[8];
  uint32_t at = run->job_count;
  for (int i = 0; i < 5 && chance(run, 50); i++) {
    uint32_t old = (uint32_t)holt_rand_below(&run->rand, run->job_count + 1);
    if (old < run->job_count && run->jobs[old].id != 0) at = old;
  }
  if (at == JOBS) return;
  struct job *job = &run->jobs[at];
  if (at == run->job_count) {
    run->job_count++;
    *job = (struct job){.number = UINT64_MAX, .asked_ms = holt_env_now_ms(station_of(w)->env)};
    if (chance(run, 40)) job->key = (uint32_t)between(run, 1, KEYS);
    if (chance(run, 30)) job->id = ++run->id_count;
    if (chance(run, 25)) job->delay_ms = between(run, 1, 3000);
  }
  if (job->key) snprintf(key, sizeof key, "k%u", job->key);
  if (job->id) snprintf(id, sizeof id, "i%u", job->id);
  holt_put_u64(body, at);
  struct holt_op_args args = {.value = holt_buf(body, sizeof body),
                              .numbers = {job->delay_ms, between(run, 0, 2), REMEMBER_MS},
                              .texts = {holt_buf_text(key), holt_buf_text(id)}};
  ask(w, HOLT_OP_PUT, at, &args);
}

static void seek(struct worker *w) {
  struct run *run = w->run;
  uint64_t what = holt_rand_below(&run->rand, 100);
  struct lease lease = {.ttl_ms = between(run, 200, 2000), .is_working = true};
  w->lease = lease;
  if (!run->is_ending && what < 25) {
    put(w);
  } else if (run->is_ending || what < 70) {
    struct holt_op_args args = {.numbers = {lease.ttl_ms, ATTEMPTS, 20, 200, 0, (uint64_t)w->station + 1},
                                .texts = {holt_buf_text("dead")}};
    ask(w, HOLT_OP_RESERVE, 0, &args);
  } else {
    uint32_t lock = (uint32_t)holt_rand_below(&run->rand, LOCKS);
    uint64_t wait_ms = chance(run, 60) ? between(run, 1, 3000) : 0;
    struct holt_op_args args = {
        .numbers = {lease.ttl_ms, wait_ms, LOCK[lock].limit, (uint64_t)w->station + 1},
        .texts = {holt_buf_text(station_of(w)->name)}};
    w->lease.ends_ms = holt_env_now_ms(station_of(w)->env) + wait_ms; /* of waiting */
    ask(w, HOLT_OP_ACQUIRE, lock, &args);
  }
}

/* Done with it, or, of a job, not. */
static void let_go(struct worker *w) {
  struct lease *l = &w->lease;
  struct holt_op_args args = {.numbers = {l->number, l->fence}};
  l->is_working = false;
  if (l->what == A_LOCK) {
    ask(w, HOLT_OP_RELEASE, l->thing, &args);
  } else if (w->run->is_ending || chance(w->run, 60)) {
    ask(w, HOLT_OP_ACK, l->thing, &args);
  } else {
    args.numbers[2] = between(w->run, 0, 300);
    args.numbers[3] = between(w->run, 0, HOLT_NACK_BACKOFF | HOLT_NACK_UNTRIED);
    args.texts[0] = holt_buf_text("it failed");
    ask(w, HOLT_OP_NACK, l->thing, &args);
  }
}

static void renew(struct worker *w) {
  struct lease *l = &w->lease;
  struct holt_op_args args = {.numbers = {l->number, l->ttl_ms}};
  if (l->what == A_JOB) args = (struct holt_op_args){.numbers = {l->number, l->fence, l->ttl_ms}};
  ask(w, l->what == A_JOB ? HOLT_OP_EXTEND : HOLT_OP_RENEW, l->thing, &args);
}

/* In line for a lock: its turn shows in the state of its own member, and is renewed at once. */
static void await_turn(struct worker *w) {
  uint8_t key[8];
  struct holt_object *lock = holt_collections_find(
      holt_cluster_collections(cluster_of(w->run->room, w->station)), LOCK[w->lease.thing].name);
  for (int i = 0; i < 8; i++) key[i] = (uint8_t)(w->lease.number >> (56 - 8 * i));
  if (lock && holt_tree_get(&lock->tree, holt_buf(key, 8)))
    renew(w);
  else if (w->run->is_ending || holt_env_now_ms(station_of(w)->env) >= w->lease.ends_ms)
    let_go(w);
}

static void act(struct worker *w) {
  struct run *run = w->run;
  struct lease *l = &w->lease;
  const struct station *s = station_of(w);
  if (w->is_busy || !s->node || s->is_paused) return;
  if (w->is_unsure) {
    ask_outcome(w);
    return;
  }
  if (!holt_cluster_has_state(cluster_of(run->room, w->station))) return;
  bool is_over = holt_env_now_ms(s->env) >= l->ends_ms;
  if (l->what == NOTHING) {
    seek(w);
  } else if (l->fence == 0) {
    await_turn(w);
  } else if (is_over && (run->is_ending || chance(run, 50))) {
    l->what = NOTHING;
    run->lapsed++;
  } else if (is_over || !l->is_working || run->is_ending) {
    let_go(w); /* late, or again */
  } else if (!l->is_silent) {
    uint64_t what = holt_rand_below(&run->rand, 100);
    if (what < 25)
      renew(w);
    else if (what < 45)
      let_go(w);
    else
      l->is_silent = what < 50;
  }
}

/* --- Answers ------------------------------------------------------------------------------------------ */

static void was_put(struct worker *w, bool is_done, struct holt_buf answer) {
  struct job *job = &w->run->jobs[w->thing];
  uint64_t number = holt_get_u64(answer.data);
  if (is_done && job->is_put) broken(w, "it was put a second time");
  if (!is_done && job->id == 0) broken(w, "it was refused though it has no id");
  if (job->number != UINT64_MAX && job->number != number) broken(w, "it has another number");
  job->number = number;
  job->is_put |= is_done;
}

static void hold(struct worker *w, uint64_t number, uint64_t fence) {
  struct lease *l = &w->lease;
  l->number = number;
  l->fence = fence;
  l->ends_ms = w->asked_ms + l->ttl_ms;
  check_alone(w);
}

static void was_reserved(struct worker *w, struct holt_buf answer) {
  struct run *run = w->run;
  struct holt_reader in = holt_reader(answer);
  uint64_t number = holt_read_u64(&in), fence = holt_read_u64(&in);
  uint32_t attempts = holt_read_u32(&in);
  holt_read_u8(&in);
  for (int i = 0; i < 5; i++) holt_read_bytes(&in, holt_read_u16(&in));
  uint64_t at = holt_read_u64(&in);
  assert_false(in.failed);
  assert_true(at < run->job_count);
  struct job *job = &run->jobs[at];
  w->lease.what = A_JOB;
  w->lease.thing = (uint32_t)at;
  hold(w, number, fence);
  if (job->number != UINT64_MAX && job->number != number) broken(w, "it has another number");
  job->number = number;
  if (attempts == 0 || attempts > ATTEMPTS) broken(w, "it is tried too often");
  if (job->is_acked && fence > job->done_fence) broken(w, "it was acknowledged before");
  if (holt_sim_now_ms(run->room->sim) < job->asked_ms + job->delay_ms) broken(w, "it comes before its delay");
  check_turn(w);
  if (believes(w)) check_fence(w, &job->fence);
}

static void was_acquired(struct worker *w, bool is_done, struct holt_buf answer) {
  uint64_t ticket = holt_get_u64(answer.data), fence = holt_get_u64(answer.data + 8);
  if (!is_done && ticket == 0) return; /* others hold it, and it does not wait */
  bool was_in_line = w->op == HOLT_OP_RENEW && w->lease.fence == 0;
  w->lease.what = A_LOCK;
  w->lease.thing = w->thing;
  w->lease.number = ticket;
  if (!is_done) return;
  bool is_new = w->op == HOLT_OP_ACQUIRE || was_in_line;
  hold(w, ticket, fence);
  w->run->locked += is_new;
  if (is_new && LOCK[w->thing].limit == 1 && believes(w)) check_fence(w, &w->run->lock_fences[w->thing]);
}

/* The cluster took it away: by its own clock, never before the worker stops to believe in it. */
static void was_lost(struct worker *w) {
  if (w->lease.fence != 0 && holt_sim_now_ms(w->run->room->sim) < w->lease.ends_ms)
    broken(w, "its lease ended before its time");
  w->lease.what = NOTHING;
  w->run->lapsed++;
}

static void was_answered(struct worker *w, bool is_done, struct holt_buf answer) {
  struct job *job = &w->run->jobs[w->lease.thing];
  switch (w->op) {
  case HOLT_OP_PUT:
    was_put(w, is_done, answer);
    return;
  case HOLT_OP_RESERVE:
    if (is_done) was_reserved(w, answer);
    return;
  case HOLT_OP_ACQUIRE:
    was_acquired(w, is_done, answer);
    return;
  default:
    break;
  }
  if (!is_done) {
    was_lost(w);
  } else if (w->op == HOLT_OP_RENEW) {
    was_acquired(w, true, answer);
  } else if (w->op == HOLT_OP_EXTEND) {
    hold(w, w->lease.number, w->lease.fence);
  } else {
    if (w->op == HOLT_OP_ACK) {
      if (job->is_acked) broken(w, "it is acknowledged a second time");
      job->is_acked = true;
      job->done_fence = w->lease.fence;
      w->run->acked++;
    }
    w->lease.what = NOTHING;
  }
}

/* It may have been done, or may yet be; nobody will tell. */
static void stays_unknown(struct worker *w) {
  if (w->op == HOLT_OP_PUT) w->run->jobs[w->thing].may_be_put = true;
  if (w->op == HOLT_OP_ACK) w->run->jobs[w->thing].may_be_acked = true;
  if (w->op != HOLT_OP_EXTEND && w->op != HOLT_OP_RENEW) w->lease.what = NOTHING;
}

static void on_worker(void *arg, int code, struct holt_buf answer, uint64_t number) {
  struct worker *w = arg;
  struct holt_answer read;
  struct holt_result result;
  bool was_outcome = w->asks_outcome;
  on_end(&w->waiting, code, answer, number);
  w->is_busy = w->asks_outcome = false;
  if (code == HOLT_EUNKNOWN && !was_outcome) {
    w->is_unsure = true;
  } else if (code == HOLT_ECLOSED || (code != 0 && was_outcome)) {
    stays_unknown(w);
  } else if (code == 0) { /* else it was surely not done */
    assert_int_equal(holt_answer_read(&read, answer), 0);
    if (read.type == HOLT_ANSWER_CONFLICT) { /* its fence is stale */
      was_lost(w);
      return;
    }
    assert_int_equal(read.type, HOLT_ANSWER_DONE);
    assert_int_equal(holt_answer_next(&read, &result), 0);
    was_answered(w, result.is_done, result.value);
  }
}

/* --- One run ------------------------------------------------------------------------------------------ */

/* Workers end with the process of their member. */
static void end_dead_workers(struct run *run) {
  for (int i = 0; i < run->worker_count; i++) {
    struct worker *w = &run->workers[i];
    if (station_of(w)->node) continue;
    if (w->is_busy || w->is_unsure) stays_unknown(w);
    w->is_busy = w->is_unsure = w->asks_outcome = false;
    w->lease.what = NOTHING;
  }
}

static void let_pass(struct run *run, uint64_t ms, bool is_working) {
  uint64_t until = holt_sim_now_ms(run->room->sim) + ms;
  while (holt_sim_now_ms(run->room->sim) < until) {
    for (int i = 0; is_working && i < run->worker_count; i++)
      if (chance(run, 50)) act(&run->workers[i]);
    holt_sim_run(run->room->sim, between(run, 1, 30));
  }
}

/* After a silence the log's last word on the time is old. A leader that is cut off then tells the new time to
 * itself alone. */
static void fall_silent(struct run *run) {
  let_pass(run, between(run, 3000, 10000), false);
  int leader = leader_of(run->room);
  for (int i = 0; leader >= 0 && i < run->room->count; i++)
    if (i != leader) cut_between(run->room, leader, i, true, false);
}

static struct holt_object *object_of(struct run *run, const char *name) {
  return holt_collections_find(holt_cluster_collections(cluster_of(run->room, 0)), name);
}

static void count_letter(void *arg, struct holt_buf from) {
  (void)from;
  ++*(uint64_t *)arg;
}

static bool is_left_over(struct run *run) {
  uint64_t counts[HOLT_JOB_STATES], letters = 0, left = 0;
  for (int i = 0; i < run->worker_count; i++)
    left += run->workers[i].is_busy || run->workers[i].is_unsure || run->workers[i].lease.what != NOTHING;
  holt_queue_count(object_of(run, "jobs"), counts, count_letter, &letters);
  for (int i = 0; i < HOLT_JOB_STATES; i++) left += counts[i];
  for (int i = 0; i < LOCKS; i++) left += object_of(run, LOCK[i].name) != NULL;
  return left > 0;
}

/* All that is open comes to its end once the faults are over; then the ids are forgotten, too. */
static void drain(struct run *run) {
  throttle(run->room, 0);
  heal(run->room);
  restart_dead(run->room);
  for (int i = 0; i < run->room->count; i++) ready(run->room, i, 20000);
  run->is_ending = true;
  uint64_t began = holt_sim_now_ms(run->room->sim);
  do {
    let_pass(run, 200, true);
    if (holt_sim_now_ms(run->room->sim) > began + DRAIN_MS)
      fail_msg("seed %llu: something is left over", (unsigned long long)run->seed);
  } while (is_left_over(run));
  if (holt_spec_is_brief()) return;
  while (holt_collections_due_ms(holt_cluster_collections(cluster_of(run->room, 0))) != UINT64_MAX) {
    holt_sim_run(run->room->sim, 1000);
    if (holt_sim_now_ms(run->room->sim) > began + DRAIN_MS + REMEMBER_MS)
      fail_msg("seed %llu: an id is remembered for too long", (unsigned long long)run->seed);
  }
  for (int i = 0; i < HOLT_SIDES; i++) assert_int_equal(object_of(run, "jobs")->sides[i].count, 0);
}

static void check_jobs(struct run *run) {
  struct holt_object *queue = object_of(run, "jobs"), *dead = object_of(run, "dead");
  struct holt_cursor cursor;
  const struct holt_item *item;
  holt_cursor_seek(&cursor, &dead->tree, holt_buf(NULL, 0));
  while ((item = holt_cursor_next(&cursor)) != NULL) {
    struct holt_job_info info;
    assert_true(holt_queue_job(dead, item, &info));
    struct job *job = &run->jobs[holt_get_u64(holt_item_value(item).data)];
    if (info.attempts != ATTEMPTS || job->is_dead || job->is_acked)
      fail_msg("seed %llu: job %llu is a dead letter after %u attempts%s", (unsigned long long)run->seed,
               (unsigned long long)job->number, info.attempts, job->is_acked ? ", and was acknowledged" : "");
    job->is_dead = true;
    run->dead++;
  }
  for (uint32_t i = 0; i < run->job_count; i++) {
    const struct job *job = &run->jobs[i];
    bool is_done = job->is_acked || job->is_dead;
    if (job->is_put && !is_done && !job->may_be_acked)
      fail_msg("seed %llu: job %llu is lost", (unsigned long long)run->seed, (unsigned long long)job->number);
    if (is_done && !job->is_put && !job->may_be_put)
      fail_msg("seed %llu: job %u was never put", (unsigned long long)run->seed, i);
  }
  /* The queue counts what was put and what was acknowledged: also that of which no worker heard. */
  assert_int_equal(queue->tail, queue->head + run->dead);
}

struct sums {
  uint64_t acked, dead, locked, lapsed;
};

static void run_seed(uint64_t seed, struct sums *sums) {
  static struct run run;
  memset(&run, 0, sizeof run);
  run.seed = seed;
  holt_rand_seed(&run.rand, seed);
  run.room = room_new(seed);
  run.room->count = chance(&run, 70) ? 3 : 5;
  run.room->is_durable = chance(&run, 60);
  run.room->snapshot_entries = chance(&run, 50) ? between(&run, 5, 100) : 0;
  run.room->tail_bytes = chance(&run, 50) ? (uint32_t)between(&run, 1, 2000) : 0;
  run.worker_count = run.room->count * WORKERS_EACH;
  for (int i = 0; i < run.worker_count; i++)
    run.workers[i] = (struct worker){.run = &run, .station = i % run.room->count};
  for (int i = 0; i < run.room->count; i++) start(run.room, i, (uint32_t)run.room->count);
  for (int i = 0; i < run.room->count; i++) ready(run.room, i, 20000);
  if (holt_spec_is_throttled(seed)) throttle(run.room, LEAST_BYTES_PER_S);
  let_pass(&run, 2000, true);
  uint64_t pace = between(&run, 200, 2000);
  uint64_t until = holt_sim_now_ms(run.room->sim) + (holt_spec_is_brief() ? BRIEF_MS : FAULT_MS);
  while (holt_sim_now_ms(run.room->sim) < until) {
    let_pass(&run, pace, true);
    if (chance(&run, 20))
      fall_silent(&run);
    else if (chance(&run, 20)) /* much has to happen between the faults, too */
      heal(run.room);
    else
      draw_fault(run.room, &run.rand);
    end_dead_workers(&run);
  }
  drain(&run);
  assert_same_state(run.room, run.room->count);
  check_jobs(&run);
  sums->acked += run.acked;
  sums->dead += run.dead;
  sums->locked += run.locked;
  sums->lapsed += run.lapsed;
  for (int i = 0; i < run.worker_count; i++) holt_writer_free(&run.workers[i].waiting.answer);
  room_free(run.room);
}

static void jobs_and_locks_have_one_holder_while_members_die_pause_and_are_cut_off(void **state) {
  (void)state;
  uint64_t seed = first_seed(), count = seeds_or(80);
  struct sums sums = {0};
  for (uint64_t i = 0; i < count; i++) run_seed(seed + i, &sums);
  printf("%llu seeds: %llu jobs acknowledged, %llu dead letters, %llu locks held, %llu leases ran out\n",
         (unsigned long long)count, (unsigned long long)sums.acked, (unsigned long long)sums.dead,
         (unsigned long long)sums.locked, (unsigned long long)sums.lapsed);
  assert_true(sums.acked > count * 5); /* the runs are no idle ones */
  assert_true(sums.locked > count * 5);
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(jobs_and_locks_have_one_holder_while_members_die_pause_and_are_cut_off),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
