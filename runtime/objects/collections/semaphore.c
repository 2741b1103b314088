/* semaphore.c - a limited number of holders at a time, each until it releases its place or its lease expires;
 * the others wait in a queue.
 *
 * The tree has the holders, sides[LINE] the waiting ones, both by ticket, eight bytes, big-endian:
 * {holder, ttl, end of the lease or of the wait, fence} u64 each, then a text that identifies the holder.
 * A holder gets its fence with its place: later holders have higher ones.
 *
 * From version 3 on a semaphore ends when it has no holder and no waiter. Tickets come from the counter of
 * fences then, so a late release or renewal never finds a ticket of the name's next life.
 *
 * From version 6 on a waiter may have a lease too, which its process renews: sides[LEASES] has its end, u64,
 * by ticket. When it expires the waiter is removed, also from a place that it has been given and has not yet
 * claimed by a renewal. So the waiters of a dead process are all gone after one lease. A waiter that was only
 * slow returns with its ticket, and so to its position. */
#include "base/assert.h"
#include "objects/collections/kind.h"
#include "objects/collections/leases.h"

enum { LINE = HOLT_SIDE_WAITERS, LEASES };
enum { LEASE_REF_BYTES = 9 }; /* The deadline of a waiter's lease is named by the ticket and a zero byte. */
enum { LIMIT = 0 };           /* place in numbers: the limit given by the newest acquire */

struct turn {
  uint64_t ticket, holder, ttl_ms, ends_ms, fence;
  struct holt_buf text;
};

static struct holt_buf ticket_key(uint64_t ticket, uint8_t out[8]) {
  holt__position_key(out, ticket);
  return holt_buf(out, 8);
}

static uint64_t read_ticket(const uint8_t key[8]) {
  return __builtin_bswap64(holt_get_u64(key));
}

static struct turn read_turn(const struct holt_item *item) {
  struct turn turn = {.ticket = read_ticket(item->bytes)};
  struct holt_reader in = holt_reader(holt_item_value(item));
  turn.holder = holt_read_u64(&in);
  turn.ttl_ms = holt_read_u64(&in);
  turn.ends_ms = holt_read_u64(&in);
  turn.fence = holt_read_u64(&in);
  turn.text = holt_buf(in.at, holt_reader_left(&in));
  return turn;
}

/* Add it to the queue, or to the holders if it has a fence. */
static void write_turn(struct holt__run *run, struct holt_object *object, const struct turn *turn) {
  struct holt_writer out = {0};
  uint8_t key[8];
  holt_write_u64(&out, turn->holder);
  holt_write_u64(&out, turn->ttl_ms);
  holt_write_u64(&out, turn->ends_ms);
  holt_write_u64(&out, turn->fence);
  if (turn->text.len > 0) holt_write_bytes(&out, turn->text.data, turn->text.len);
  ticket_key(turn->ticket, key);
  if (turn->fence != 0)
    holt__run_put(run, object, holt_buf(key, 8), holt_buf(out.data, out.len));
  else
    holt__run_side_put(run, object, LINE, holt_buf(key, 8), holt_buf(out.data, out.len));
  holt__due_add(run->c, object, turn->ends_ms, holt_buf(key, 8));
  holt_writer_free(&out);
}

/* Remove an entry from the queue or the holders, with its deadline. */
static void remove_turn(struct holt__run *run, struct holt_object *object, const struct turn *turn,
                        enum holt_change_type as) {
  uint8_t key[8];
  ticket_key(turn->ticket, key);
  holt__due_remove(run->c, object, turn->ends_ms, holt_buf(key, 8));
  if (turn->fence != 0) {
    holt__run_take(run, object, holt_buf(key, 8), as);
    holt__lease_end(run->c, turn->fence);
  } else {
    holt__run_side_take(run, object, LINE, holt_buf(key, 8));
  }
}

static void end_holds(struct holt_collections *c, const struct holt_object *object) {
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &object->tree, holt_buf(NULL, 0));
  for (const struct holt_item *item; (item = holt_cursor_next(&cursor)) != NULL;)
    holt__lease_end(c, read_turn(item).fence);
}

/* Remove the lease of a waiter. False: it has none. */
static bool end_lease(struct holt__run *run, struct holt_object *object, uint64_t ticket) {
  uint8_t ref[LEASE_REF_BYTES] = {0};
  struct holt_buf key = ticket_key(ticket, ref);
  const struct holt_item *lease = holt_tree_get(&object->sides[LEASES], key);
  if (!lease) return false;
  struct holt_reader in = holt_reader(holt_item_value(lease));
  holt__due_remove(run->c, object, holt_read_u64(&in), holt_buf(ref, sizeof ref));
  return holt__run_side_take(run, object, LEASES, key);
}

/* The waiter must have no lease. */
static void begin_lease(struct holt__run *run, struct holt_object *object, uint64_t ticket, uint64_t ttl_ms) {
  uint8_t ref[LEASE_REF_BYTES] = {0}, value[8];
  uint64_t ends_ms = run->c->now_ms + ttl_ms;
  holt_put_u64(value, ends_ms);
  holt__run_side_put(run, object, LEASES, ticket_key(ticket, ref), holt_buf(value, sizeof value));
  holt__due_add(run->c, object, ends_ms, holt_buf(ref, sizeof ref));
}

/* Give it a place and a lease. */
static void grant(struct holt__run *run, const struct holt_object *object, struct turn *turn,
                  uint64_t fence) {
  turn->fence = fence;
  turn->ends_ms = run->c->now_ms + turn->ttl_ms;
  if (run->c->version >= 3)
    holt__grants_add(&run->c->fences.locks, (struct holt__grant){fence, object->lineage});
}

/* Waiting entries become holders while there is room. */
static void let_in(struct holt__run *run, struct holt_object *object) {
  while (object->tree.count < object->numbers[LIMIT] && object->sides[LINE].count > 0) {
    struct holt_item *first = holt_item_hold(holt_tree_first(&object->sides[LINE]));
    struct turn turn = read_turn(first);
    remove_turn(run, object, &turn, HOLT_CHANGE_REMOVE);
    grant(run, object, &turn, holt__fence_next(run));
    write_turn(run, object, &turn);
    holt_item_drop(first);
  }
}

static void answer(struct holt__run *run, bool is_done, const struct turn *turn) {
  uint8_t bytes[24];
  holt_put_u64(bytes, turn->ticket);
  holt_put_u64(bytes + 8, turn->fence);
  holt_put_u64(bytes + 16, turn->ends_ms);
  holt__run_answer_bytes(run, is_done, holt_buf(bytes, sizeof bytes));
}

static struct turn requested_turn(const struct holt__op *op) {
  return (struct turn){.ttl_ms = op->numbers[0], .holder = op->numbers[3], .text = op->texts[0]};
}

static void set_limit(struct holt__run *run, struct holt_object *object, uint64_t limit) {
  object->numbers[LIMIT] = limit;
  holt__run_changed(run, object);
}

static void acquire(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  struct turn turn = requested_turn(op);
  uint64_t wait_ms = op->numbers[1];
  set_limit(run, object, op->numbers[2]);
  bool is_free = object->sides[LINE].count == 0 && object->tree.count < object->numbers[LIMIT];
  if (!is_free && wait_ms == 0) {
    answer(run, false, &turn);
    let_in(run, object); /* the limit may have grown */
    return;
  }
  uint64_t fence = holt__fence_next(run);
  turn.ticket = object->tail = run->c->version >= 3 ? fence : object->tail + 1;
  holt__run_changed(run, object);
  if (is_free)
    grant(run, object, &turn, fence);
  else
    turn.ends_ms = run->c->now_ms + wait_ms;
  write_turn(run, object, &turn);
  if (!is_free && op->op == HOLT_OP_WAIT) begin_lease(run, object, turn.ticket, turn.ttl_ms);
  answer(run, is_free, &turn);
  let_in(run, object);
}

static bool find(const struct holt_object *object, uint64_t ticket, struct holt_item **held,
                 struct turn *turn) {
  uint8_t key[8];
  struct holt_item *item = holt_tree_get(&object->tree, ticket_key(ticket, key));
  if (!item) item = holt_tree_get(&object->sides[LINE], holt_buf(key, 8));
  if (!item) return false;
  *held = holt_item_hold(item);
  *turn = read_turn(item);
  return true;
}

/* A waiter returns to its position, or gets a new lease there. The answer may say that it has a place, which
 * it must still claim. This changes nothing for a holder, so a late request cannot shorten its lease. */
static void rejoin(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  uint64_t ticket = op->numbers[4];
  struct holt_item *item = NULL;
  struct turn turn = requested_turn(op);
  if (ticket > run->c->fences.last) { /* It is from another cluster, and may be given here later. */
    answer(run, false, &turn);
    return;
  }
  if (!find(object, ticket, &item, &turn)) {
    if (object->numbers[LIMIT] == 0) set_limit(run, object, op->numbers[2]);
    turn.ticket = ticket;
    turn.ends_ms = run->c->now_ms + op->numbers[1];
    write_turn(run, object, &turn);
  }
  holt_item_drop(item);
  if (turn.fence == 0) {
    end_lease(run, object, ticket);
    begin_lease(run, object, ticket, op->numbers[0]);
    let_in(run, object);
  }
  bool is_there = find(object, ticket, &item, &turn);
  HOLT_ASSERT(is_there);
  answer(run, turn.fence != 0, &turn);
  holt_item_drop(item);
}

static void wait_with_lease(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  if (op->numbers[4] == 0)
    acquire(run, object, op);
  else
    rejoin(run, object, op);
}

/* It does not prolong a place that the waiter has been given: a task that hangs never claims it. */
static void keep_waiting(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  bool has_lease = end_lease(run, object, op->numbers[0]);
  if (has_lease) begin_lease(run, object, op->numbers[0], op->numbers[1]);
  holt__run_answer(run, has_lease, NULL);
}

static void renew(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  struct holt_item *item = NULL;
  struct turn turn = {0};
  bool is_there = find(object, op->numbers[0], &item, &turn);
  bool is_held = is_there && turn.fence != 0;
  if (is_held) {
    uint8_t key[8];
    end_lease(run, object, turn.ticket);
    holt__due_remove(run->c, object, turn.ends_ms, ticket_key(turn.ticket, key));
    turn.ttl_ms = op->numbers[1];
    turn.ends_ms = run->c->now_ms + turn.ttl_ms;
    bool was_silent = run->is_silent;
    run->is_silent = true; /* no event: listeners do not need renewals */
    write_turn(run, object, &turn);
    run->is_silent = was_silent;
  }
  answer(run, is_held, &turn);
  holt_item_drop(item);
}

static void release(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  struct holt_item *item = NULL;
  struct turn turn;
  bool is_there = find(object, op->numbers[0], &item, &turn);
  holt__run_answer(run, is_there, NULL);
  if (!is_there) return;
  end_lease(run, object, turn.ticket);
  remove_turn(run, object, &turn, HOLT_CHANGE_REMOVE);
  holt_item_drop(item);
  let_in(run, object);
}

/* The lease of a holder or of a waiter has expired, or the time to wait is over. */
static void due(struct holt__run *run, struct holt_object *object, struct holt_buf ref) {
  uint64_t ticket = read_ticket(ref.data);
  struct holt_item *item = NULL;
  struct turn turn;
  end_lease(run, object, ticket);
  if (find(object, ticket, &item, &turn)) remove_turn(run, object, &turn, HOLT_CHANGE_EXPIRE);
  holt_item_drop(item);
  let_in(run, object);
}

static void restored(struct holt_collections *c, struct holt_object *object, int side,
                     const struct holt_item *item) {
  if (item->key_len != 8) return;
  if (side == LEASES && item->value_len == 8) {
    uint8_t ref[LEASE_REF_BYTES] = {0};
    ticket_key(read_ticket(item->bytes), ref);
    holt__due_add(c, object, holt_get_u64(holt_item_value(item).data), holt_buf(ref, sizeof ref));
  } else if (item->value_len >= 32) {
    holt__due_add(c, object, read_turn(item).ends_ms, holt_item_key(item));
  }
}

static struct holt__weight weigh(int side, const struct holt_item *item) {
  bool is_holder = side < 0 && item->key_len == 8;
  return (struct holt__weight){.fence = is_holder ? read_turn(item).fence : 0};
}

static const struct holt__op_type ACQUIRE = {{.name = "acquire",
                                              .op = HOLT_OP_ACQUIRE,
                                              .numbers = 4,
                                              .texts = 1,
                                              .version = 2,
                                              .result = HOLT_RESULT_BYTES},
                                             acquire};
static const struct holt__op_type RENEW = {
    {.name = "renew", .op = HOLT_OP_RENEW, .numbers = 2, .version = 2, .result = HOLT_RESULT_BYTES}, renew};
static const struct holt__op_type RELEASE = {
    {.name = "release", .op = HOLT_OP_RELEASE, .numbers = 1, .version = 2}, release};
static const struct holt__op_type WAIT = {
    {.name = "wait", .op = HOLT_OP_WAIT, .numbers = 5, .texts = 1, .version = 6, .result = HOLT_RESULT_BYTES},
    wait_with_lease};
static const struct holt__op_type KEEP_WAITING = {
    {.name = "keep_waiting", .op = HOLT_OP_KEEP_WAITING, .numbers = 2, .version = 6}, keep_waiting};

const struct holt__kind holt__semaphore = {
    .is_transient = true,
    .ops = {[HOLT_OP_ACQUIRE] = &ACQUIRE,
            [HOLT_OP_RENEW] = &RENEW,
            [HOLT_OP_RELEASE] = &RELEASE,
            [HOLT_OP_WAIT] = &WAIT,
            [HOLT_OP_KEEP_WAITING] = &KEEP_WAITING},
    .due = due,
    .emptying = end_holds,
    .restored = restored,
    .weigh = weigh,
};
