/* Clusters under faults: seeded runs in which nodes are killed (all at once too), paused and cut off while
 * clients at every node work on a map, a record, a queue, an emitter's subscriptions, and move money between
 * two accounts by transactions; they also seed and destroy objects. Afterwards the histories must be
 * linearizable, no money may have come or gone, who subscribed must be there, every member must hold the same
 * state, and work must go on.
 *
 * HOLT_SEED: the first seed; HOLT_SEEDS: how many; more in sim/throttle.h. */
#include "base/rand.h"
#include "clusters.h"
#include "scripting/history/history.h"

enum { MONEY = 1000, RECORD_KEYS = 100 /* its fields follow the map's keys in one history */ };
enum {
  CLIENTS = 8,
  KEYS = 3,
  OP_TIMEOUT_MS = 4000,
  FAULT_MS = 20000,
  BRIEF_MS = 4000,
  LEAST_BYTES_PER_S = 20000
};

struct run;

struct client {
  struct run *run;
  int station;
  uint32_t number;
  struct waiting waiting;
  bool is_busy, is_barrier, is_record;
  size_t map_op, queue_op; /* in the histories; SIZE_MAX: none */
  struct subscribing {     /* of the member at each station, to an event of the client's own */
    uint64_t member;
    bool is_there, is_sure;
  } subscribing[8];
  uint64_t value, expected;
  uint8_t op;
  char key[8];
};

struct run {
  struct room *room;
  struct holt_rand rand;
  struct client clients[CLIENTS];
  struct holt_history map, queue;
  uint64_t next_value;
  int count;
  uint64_t done, unknown, refused, undecided;
  uint64_t transfers, unsure_transfers;
};

static uint64_t clock_of(struct run *run) {
  return holt_sim_events(run->room->sim);
}

static bool chance(struct run *run, uint32_t percent) {
  return draw_percent(&run->rand, percent);
}

/* --- Values ------------------------------------------------------------------------------------------- */

static struct holt_buf text_of(uint64_t value, char out[24]) {
  snprintf(out, 24, "%llu", (unsigned long long)value);
  return holt_buf_text(out);
}

static uint64_t value_of(struct holt_buf bytes) {
  char text[24] = "";
  memcpy(text, bytes.data, bytes.len < 23 ? bytes.len : 23);
  return strtoull(text, NULL, 10);
}

/* --- Clients ------------------------------------------------------------------------------------------ */

static void end_op(struct client *c) {
  struct run *run = c->run;
  struct waiting *w = &c->waiting;
  bool is_map = c->map_op != SIZE_MAX, is_recorded = is_map || c->queue_op != SIZE_MAX;
  struct holt_history *history = is_map ? &run->map : &run->queue;
  size_t number = is_map ? c->map_op : c->queue_op;
  uint64_t now = clock_of(run);
  c->is_busy = false;
  if (w->code != 0 && c->key[0] == 's')
    c->subscribing[c->station].is_sure &= w->code != HOLT_EUNKNOWN && w->code != HOLT_ECLOSED;
  if (w->code == HOLT_EUNKNOWN ||
      w->code == HOLT_ECLOSED) { /* closed: its node was killed in the midst of it */
    run->unknown++;
    if (!is_recorded && c->key[0] == 0) run->unsure_transfers++;
    return;
  }
  if (w->code != 0) {
    run->refused++;
    if (is_recorded) holt_history_fail(history, number, now);
    return;
  }
  struct holt_answer answer;
  struct holt_result result;
  assert_int_equal(holt_answer_read(&answer, holt_buf(w->answer.data, w->answer.len)), 0);
  if (!is_recorded && answer.type == HOLT_ANSWER_CONFLICT) return; /* an account was touched meanwhile */
  assert_int_equal(answer.type, HOLT_ANSWER_DONE);
  assert_int_equal(holt_answer_next(&answer, &result), 0);
  run->done++;
  if (!is_recorded) {
    if (c->op == HOLT_OP_SET && c->key[0] == 0) run->transfers++;
    if (c->key[0] == 's') c->subscribing[c->station].is_there = c->op == HOLT_OP_SET;
    return;
  }
  holt_history_return(history, number, result.has_value ? value_of(result.value) : HOLT_HISTORY_ABSENT, now);
}

static void end_read(struct client *c) {
  struct run *run = c->run;
  c->is_busy = false;
  if (c->waiting.code != 0 || run->room->stations[c->station].node == NULL) {
    holt_history_fail(&run->map, c->map_op, clock_of(run));
    return;
  }
  struct holt_object *m = holt_collections_find(holt_cluster_collections(cluster_of(run->room, c->station)),
                                                c->is_record ? "r" : "m");
  struct holt_item *item = m ? holt_tree_get(&m->tree, holt_buf_text(c->key)) : NULL;
  run->done++;
  holt_history_return(&run->map, c->map_op, item ? value_of(holt_item_value(item)) : HOLT_HISTORY_ABSENT,
                      clock_of(run));
}

static void on_client(void *arg, int code, struct holt_buf answer, uint64_t number) {
  struct client *c = arg;
  on_end(&c->waiting, code, answer, number);
  if (c->is_barrier)
    end_read(c);
  else
    end_op(c);
}

static void send(struct client *c, struct holt_writer *out) {
  holt_cluster_submit(cluster_of(c->run->room, c->station), &c->waiting.request,
                      holt_buf(out->data, out->len), OP_TIMEOUT_MS);
  holt_writer_free(out);
}

static void submit(struct client *c, uint8_t kind, struct holt_buf key, struct holt_buf value,
                   struct holt_buf expected) {
  static const char *const NAMES[] = {
      [HOLT_KIND_MAP] = "m", [HOLT_KIND_RECORD] = "r", [HOLT_KIND_QUEUE] = "q", [HOLT_KIND_EMITTER] = "e"};
  struct holt_writer out = {0};
  struct holt_command command;
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &out, false);
  uint8_t object = holt_command_object(&command, kind, NAMES[kind], holt_buf_text("o"));
  holt_command_op(&command, object, c->op, key, value, expected);
  holt_command_end(&command);
  send(c, &out);
}

static void begin_map(struct client *c) {
  static const struct {
    uint8_t op;
    enum holt_history_kind kind;
  } OPS[] = {{HOLT_OP_SET, HOLT_HISTORY_SET},
             {HOLT_OP_INSERT, HOLT_HISTORY_INSERT},
             {HOLT_OP_UPDATE_IF, HOLT_HISTORY_UPDATE_IF},
             {HOLT_OP_REMOVE, HOLT_HISTORY_REMOVE},
             {HOLT_OP_REMOVE_IF, HOLT_HISTORY_REMOVE_IF}};
  struct run *run = c->run;
  char value[24], expected[24];
  uint64_t key = holt_rand_below(&run->rand, KEYS), at = holt_rand_below(&run->rand, 5);
  snprintf(c->key, sizeof c->key, "k%u", (unsigned)key);
  c->value = ++run->next_value;
  c->expected = run->next_value > 6 ? run->next_value - 1 - holt_rand_below(&run->rand, 6) : 1;
  c->op = OPS[at].op;
  c->is_record = chance(run, 30);
  if (c->is_record) key += RECORD_KEYS;
  c->map_op =
      holt_history_call(&run->map, c->number, OPS[at].kind, key, c->value, c->expected, clock_of(run));
  submit(c, c->is_record ? HOLT_KIND_RECORD : HOLT_KIND_MAP, holt_buf_text(c->key), text_of(c->value, value),
         text_of(c->expected, expected));
}

static void begin_queue(struct client *c) {
  struct run *run = c->run;
  char value[24];
  bool is_push = chance(run, 50);
  c->value = ++run->next_value;
  c->op = is_push ? HOLT_OP_PUSH : HOLT_OP_POP;
  c->queue_op = holt_history_call(&run->queue, c->number, is_push ? HOLT_HISTORY_PUSH : HOLT_HISTORY_POP, 0,
                                  c->value, 0, clock_of(run));
  submit(c, HOLT_KIND_QUEUE, holt_buf(NULL, 0), text_of(c->value, value), holt_buf(NULL, 0));
}

static void begin_read(struct client *c) {
  struct run *run = c->run;
  uint64_t key = holt_rand_below(&run->rand, KEYS);
  snprintf(c->key, sizeof c->key, "k%u", (unsigned)key);
  c->is_record = chance(run, 30);
  if (c->is_record) key += RECORD_KEYS;
  c->is_barrier = true;
  c->map_op = holt_history_call(&run->map, c->number, HOLT_HISTORY_GET, key, 0, 0, clock_of(run));
  holt_cluster_barrier(cluster_of(run->room, c->station), &c->waiting.request, OP_TIMEOUT_MS);
}

static const char *const ACCOUNTS[] = {"a", "b", "n"}; /* the last one counts the transfers */

/* What the accounts of a member hold; false when there are none yet. */
static bool look_at_bank(struct run *run, int station, struct holt_item *accounts[3]) {
  struct holt_object *bank =
      holt_collections_find(holt_cluster_collections(cluster_of(run->room, station)), "bank");
  if (bank == NULL) return false;
  for (int i = 0; i < 3; i++) {
    accounts[i] = holt_tree_get(&bank->tree, holt_buf_text(ACCOUNTS[i]));
    assert_non_null(accounts[i]);
  }
  assert_int_equal(value_of(holt_item_value(accounts[0])) + value_of(holt_item_value(accounts[1])), MONEY);
  return true;
}

/* As `txn` does it: what was read is a condition of what is written. */
static void begin_transfer(struct client *c) {
  struct run *run = c->run;
  struct holt_item *accounts[3];
  struct holt_writer out = {0};
  struct holt_command command;
  char texts[3][24];
  uint64_t values[3] = {MONEY, 0, 0};
  c->op = HOLT_OP_SET;
  c->key[0] = 0;
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &out, false);
  uint8_t bank = holt_command_object(&command, HOLT_KIND_MAP, "bank", holt_buf_text("o"));
  if (look_at_bank(run, c->station, accounts)) {
    for (int i = 0; i < 3; i++) {
      values[i] = value_of(holt_item_value(accounts[i]));
      holt_command_condition(&command, bank, HOLT_IF_REVISION, holt_buf_text(ACCOUNTS[i]), holt_buf(NULL, 0),
                             accounts[i]->revision);
    }
    uint64_t amount = holt_rand_below(&run->rand, values[0] + 1);
    values[0] -= amount;
    values[1] += amount;
    if (chance(run, 50)) { /* and some of it back, so that neither runs dry */
      uint64_t back = holt_rand_below(&run->rand, values[1] + 1);
      values[0] += back;
      values[1] -= back;
    }
  } else {
    holt_command_condition(&command, bank, HOLT_IF_UNCHANGED, holt_buf(NULL, 0), holt_buf(NULL, 0), 0);
  }
  values[2]++;
  for (int i = 0; i < 3; i++)
    holt_command_op(&command, bank, HOLT_OP_SET, holt_buf_text(ACCOUNTS[i]), text_of(values[i], texts[i]),
                    holt_buf(NULL, 0));
  holt_command_end(&command);
  send(c, &out);
}

static struct holt_buf subscription(const struct client *c, uint64_t member, char out[16]) {
  snprintf(out, 16, "s%u", (unsigned)c->number); /* its zero byte belongs to the key */
  size_t len = strlen(out) + 1;
  for (int i = 0; i < 8; i++) out[len + (size_t)i] = (char)(member >> (56 - 8 * i));
  return holt_buf(out, len + 8);
}

static void begin_subscription(struct client *c) {
  struct holt_cluster_status status;
  char key[16];
  holt_cluster_status(cluster_of(c->run->room, c->station), &status);
  struct subscribing *now = &c->subscribing[c->station];
  if (now->member != status.member_id)
    *now = (struct subscribing){.member = status.member_id, .is_sure = true};
  c->key[0] = 's';
  c->op = chance(c->run, 60) ? HOLT_OP_SET : HOLT_OP_REMOVE;
  submit(c, HOLT_KIND_EMITTER, subscription(c, now->member, key), holt_buf_text("metadata"),
         holt_buf(NULL, 0));
}

/* One of a few maps is seeded, loses its key, is cleared or destroyed: the members must agree on the result.
 */
static void begin_life(struct client *c) {
  static const uint8_t OPS[] = {HOLT_OP_INITIAL, HOLT_OP_MARK_INITIAL, HOLT_OP_REMOVE, HOLT_OP_CLEAR,
                                HOLT_OP_DESTROY};
  struct holt_writer out = {0};
  struct holt_command command;
  snprintf(c->key, sizeof c->key, "l%u", (unsigned)holt_rand_below(&c->run->rand, 3));
  c->op = OPS[holt_rand_below(&c->run->rand, sizeof OPS)];
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &out, false);
  uint8_t map = holt_command_object(&command, HOLT_KIND_MAP, c->key, holt_buf_text("o"));
  holt_command_op(&command, map, c->op, holt_buf_text("key"), holt_buf_text("1"), holt_buf(NULL, 0));
  holt_command_end(&command);
  send(c, &out);
}

static void begin(struct client *c) {
  struct run *run = c->run;
  c->station = (int)holt_rand_below(&run->rand, (uint64_t)run->count);
  if (run->room->stations[c->station].node == NULL) return;
  prepare(&c->waiting);
  c->waiting.request.cb = on_client;
  c->waiting.request.arg = c;
  c->is_busy = true;
  c->is_barrier = false;
  c->map_op = c->queue_op = SIZE_MAX;
  uint64_t what = holt_rand_below(&run->rand, 100);
  if (what < 40)
    begin_map(c);
  else if (what < 60)
    begin_queue(c);
  else if (what < 70)
    begin_transfer(c);
  else if (what < 80)
    begin_subscription(c);
  else if (what < 86)
    begin_life(c);
  else
    begin_read(c);
}

/* --- One run ------------------------------------------------------------------------------------------ */

static void check_bank(struct run *run) {
  struct holt_item *accounts[3];
  for (int i = 0; i < run->count; i++)
    if (run->room->stations[i].node) look_at_bank(run, i, accounts);
}

/* Each transfer was done once, and on top of all before it. */
static void check_transfers(struct run *run, uint64_t seed) {
  struct holt_item *accounts[3];
  uint64_t open = 0, counted = look_at_bank(run, 0, accounts) ? value_of(holt_item_value(accounts[2])) : 0;
  for (int k = 0; k < CLIENTS; k++) open += run->clients[k].is_busy;
  if (counted < run->transfers || counted > run->transfers + run->unsure_transfers + open)
    fail_msg("seed %llu: %llu transfers are counted, %llu were told done, %llu are unknown",
             (unsigned long long)seed, (unsigned long long)counted, (unsigned long long)run->transfers,
             (unsigned long long)run->unsure_transfers);
}

static void let_pass(struct run *run, uint64_t ms, bool is_working) {
  uint64_t until = holt_sim_now_ms(run->room->sim) + ms;
  while (holt_sim_now_ms(run->room->sim) < until) {
    for (int k = 0; is_working && k < CLIENTS; k++)
      if (!run->clients[k].is_busy && chance(run, 60)) begin(&run->clients[k]);
    holt_sim_run(run->room->sim, 1 + holt_rand_below(&run->rand, 30));
    check_bank(run); /* at each moment, at each member, whatever it has seen so far */
  }
}

static void check(struct run *run, uint64_t seed) {
  struct holt_verdict verdict;
  holt_history_check_map(&run->map, HOLT_HISTORY_STEPS, &verdict);
  run->undecided += verdict.undecided_count;
  if (verdict.kind != HOLT_VERDICT_OK && verdict.kind != HOLT_VERDICT_UNDECIDED)
    fail_msg("seed %llu: map: %s: %s", (unsigned long long)seed, holt_verdict_word(verdict.kind),
             verdict.why);
  holt_history_check_fifo(&run->queue, &verdict);
  if (verdict.kind != HOLT_VERDICT_OK)
    fail_msg("seed %llu: queue: %s: %s", (unsigned long long)seed, holt_verdict_word(verdict.kind),
             verdict.why);
}

static bool is_in(const struct holt_cluster_status *status, uint64_t member) {
  for (uint32_t i = 0; i < status->member_count; i++)
    if (status->members[i].id == member) return true;
  return false;
}

/* Who surely subscribed last, or surely not, and is still a member. */
static void check_subscriptions(struct run *run, uint64_t seed) {
  struct holt_cluster_status status;
  struct holt_cluster *cluster = cluster_of(run->room, 0);
  struct holt_object *emitter = holt_collections_find(holt_cluster_collections(cluster), "e");
  holt_cluster_status(cluster, &status);
  for (int k = 0; emitter != NULL && k < CLIENTS * run->count; k++) {
    const struct client *c = &run->clients[k / run->count];
    const struct subscribing *its = &c->subscribing[k % run->count];
    char key[16];
    if (its->member == 0 || c->is_busy) continue;
    bool is_there = holt_tree_get(&emitter->tree, subscription(c, its->member, key)) != NULL;
    if (is_there && !is_in(&status, its->member))
      fail_msg("seed %llu: a member that is gone still listens", (unsigned long long)seed);
    if (its->is_sure && is_in(&status, its->member) && is_there != its->is_there)
      fail_msg("seed %llu: client %u: %s though it was %s", (unsigned long long)seed, (unsigned)c->number,
               is_there ? "subscribed" : "not subscribed", its->is_there ? "subscribed" : "not");
  }
}

static void fail_to_work(const struct run *run, uint64_t seed, int i, const char *what) {
  struct holt_cluster_status s;
  holt_cluster_status(cluster_of(run->room, i), &s);
  fail_msg("seed %llu: %s %s (%s, %s of '%s', term %llu, commit %llu, applied %llu of %llu)",
           (unsigned long long)seed, run->room->stations[i].name, what, s.state, s.role, s.leader,
           (unsigned long long)s.term, (unsigned long long)s.commit, (unsigned long long)s.applied,
           (unsigned long long)s.last);
}

static bool is_member(const struct run *run, int i) {
  struct holt_cluster_status s;
  if (run->room->stations[i].node == NULL) return false;
  holt_cluster_status(cluster_of(run->room, i), &s);
  return strcmp(s.state, "member") == 0;
}

/* Long enough for whoever dials to have long pauses between its attempts. */
static void part_all(struct run *run, uint64_t ms) {
  for (int a = 0; a < run->count; a++)
    for (int b = 0; b < a; b++) cut_between(run->room, a, b, true, false);
  let_pass(run, ms, false);
}

/* All members write again within two election time-outs and a second of the healing. Who was started anew
 * may take longer: it has to find its place, or its files, first. */
static void recover(struct run *run, uint64_t seed) {
  struct waiting waits[8] = {0};
  bool were_dead = false;
  throttle(run->room, 0);
  if (seed % (holt_spec_is_brief() ? 64 : 4) == 1) part_all(run, 65000);
  for (int i = 0; i < run->count; i++) were_dead |= !is_member(run, i);
  heal(run->room);
  restart_dead(run->room);
  uint64_t healed = holt_sim_now_ms(run->room->sim), bound = were_dead ? 20000 : 2 * 500 + 1000;
  for (int i = 0; i < run->count; i++) begin_set(run->room, i, &waits[i], "after", "1", 20000);
  for (int i = 0; i < run->count; i++) {
    while (wait(run->room, &waits[i], 20200) && waits[i].code == HOLT_EBUSY && /* surely not done */
           holt_sim_now_ms(run->room->sim) < healed + bound)
      begin_set(run->room, i, &waits[i], "after", "1", 20000);
    if (waits[i].code != 0) fail_to_work(run, seed, i, holt_err_word(waits[i].code));
    if (holt_sim_now_ms(run->room->sim) > healed + bound) fail_to_work(run, seed, i, "writes again too late");
    holt_writer_free(&waits[i].answer);
  }
  assert_same_state(run->room, run->count);
}

struct sums {
  uint64_t done, events, transfers, undecided;
};

static void run_seed(uint64_t seed, struct sums *sums) {
  static struct run run;
  memset(&run, 0, sizeof run);
  holt_rand_seed(&run.rand, seed);
  run.count = chance(&run, 70) ? 3 : 5;
  run.room = room_new(seed);
  run.room->count = run.count;
  run.room->is_durable = chance(&run, 60);
  run.room->snapshot_entries = chance(&run, 50) ? 5 + holt_rand_below(&run.rand, 100) : 0;
  run.room->tail_bytes = chance(&run, 60) ? 1 + (uint32_t)holt_rand_below(&run.rand, 2000) : 0;
  if (seed % 3 != 0) run.room->block_bytes = 16U << (seed % 7); /* a snapshot is of many blocks */
  for (uint32_t k = 0; k < CLIENTS; k++) run.clients[k] = (struct client){.run = &run, .number = k};
  for (int i = 0; i < run.count; i++) start(run.room, i, (uint32_t)run.count);
  for (int i = 0; i < run.count; i++) ready(run.room, i, 20000);
  uint32_t pace = 200 + (uint32_t)holt_rand_below(&run.rand, 2000);
  uint64_t fault_ms = holt_spec_is_brief() ? BRIEF_MS : FAULT_MS;
  if (holt_spec_is_throttled(seed)) throttle(run.room, LEAST_BYTES_PER_S);
  for (uint64_t t = 0; t < fault_ms; t += pace) {
    let_pass(&run, pace, true);
    draw_fault(run.room, &run.rand);
  }
  recover(&run, seed);
  check(&run, seed);
  check_bank(&run);
  check_transfers(&run, seed);
  check_subscriptions(&run, seed);
  sums->done += run.done;
  sums->events += holt_sim_events(run.room->sim);
  sums->transfers += run.transfers;
  sums->undecided += run.undecided;
  for (int k = 0; k < CLIENTS; k++) {
    if (run.clients[k].is_busy && run.room->stations[run.clients[k].station].node)
      holt_cluster_cancel(cluster_of(run.room, run.clients[k].station), &run.clients[k].waiting.request);
    holt_writer_free(&run.clients[k].waiting.answer);
  }
  room_free(run.room);
  holt_history_free(&run.map);
  holt_history_free(&run.queue);
}

static void histories_stay_linearizable_while_nodes_die_pause_and_are_cut_off(void **state) {
  (void)state;
  uint64_t seed = first_seed(), count = seeds_or(60);
  struct sums sums = {0};
  static const uint64_t ONCE_BROKEN[] = {50205, 7718, 7723}; /* the others lie among the first ones */
  for (size_t i = 0; !has_first_seed() && i < sizeof ONCE_BROKEN / sizeof ONCE_BROKEN[0]; i++)
    run_seed(ONCE_BROKEN[i], &sums);
  for (uint64_t i = 0; i < count; i++) run_seed(seed + i, &sums);
  printf("%llu seeds, %llu operations (%llu transfers), %llu events, %llu keys undecided\n",
         (unsigned long long)count, (unsigned long long)sums.done, (unsigned long long)sums.transfers,
         (unsigned long long)sums.events, (unsigned long long)sums.undecided);
  assert_true(sums.done > count * 100); /* the runs are no idle ones */
  assert_true(sums.transfers > count * 3);
  assert_true(sums.undecided <= count / 50); /* too much at once for the checker: seldom */
}

/* A follower that lags sees a member that its log does not name. The seeds vary when it looks. */
static void a_new_member_stays_though_a_follower_has_not_heard_of_it(void **state) {
  (void)state;
  for (uint64_t seed = 1; seed <= 8; seed++) {
    struct room *room = room_new(seed);
    struct holt_cluster_status before, after;
    for (int i = 0; i < 3; i++) start(room, i, 3);
    for (int i = 0; i < 3; i++) ready(room, i, 20000);
    holt_sim_run(room->sim, 1000 + 60 * seed);
    int leader = leader_of(room);
    cut_between(room, leader, leader == 2 ? 1 : 2, true, true);
    start(room, 3, 3);
    holt_cluster_status(cluster_of(room, 3), &before);
    holt_sim_run(room->sim, 1000);
    holt_cluster_status(cluster_of(room, 3), &after);
    assert_string_equal(after.state, "member");
    assert_int_equal(after.member_id, before.member_id);
    room_free(room);
  }
}

int main(void) {
  const struct CMUnitTest tests[] = {
      cmocka_unit_test(histories_stay_linearizable_while_nodes_die_pause_and_are_cut_off),
      cmocka_unit_test(a_new_member_stays_though_a_follower_has_not_heard_of_it),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
