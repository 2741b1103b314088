/* turn.c - the lines of ready jobs, and the rotation in which `reserve` takes them.
 *
 * All ready jobs stay in the queue's tree. A line is the jobs of one tenant and one rank, as keys of that
 * tree. It has a turn: it gets the last one of its rank when it begins, and again each time it is served.
 * Only the best line of a tenant is in the rotation, so a tenant leaves and returns in one step
 * (tenant.c).
 *
 * While a rank has lines of tenants, its plain jobs, those without a tenant, are one more line. They may be
 * millions when the first tenant comes, so that line lists only some: at least the first of them, and each
 * that follows a tenant's job in the tree. A job that leaves the list passes its place to the next one.
 *
 * In sides[HOLT__MORE], where `tenant` is u8 + name, and is empty for plain jobs:
 *
 *   't' tenant rank         -> the turn of a tenant's line u64
 *   't' tenant ready key    -> nothing: a job of the line; its key begins with the rank
 *   'u' rank                -> struct round
 *   'u' rank turn           -> the name of the tenant: the rotation; the turn is big-endian
 *   'b' rank turn           -> the same for the tenants with a job at HOLT__FRONT, if there is a scheduler */
#include "objects/jobs/index/tenant.h"

enum { ROUND_KEY_BYTES = 2, TURN_KEY_BYTES = 10, ROUND_BYTES = 24 };

/* A rank that has lines of tenants. */
struct round {
  uint64_t last_turn, lines;
  uint64_t plain_turn; /* 0: no plain job is ready */
};

static const struct holt_buf PLAIN, NOTHING;

/* --- Rounds -------------------------------------------------------------------------------------------- */

static bool round_load(const struct holt_object *queue, uint8_t rank, struct round *round) {
  uint8_t key[ROUND_KEY_BYTES] = {HOLT__ROTATION, rank};
  const struct holt_item *item = holt_tree_get(&queue->sides[HOLT__MORE], holt_buf(key, sizeof key));
  struct holt_reader in = holt_reader(item ? holt_item_value(item) : NOTHING);
  *round = (struct round){0};
  if (!item) return false;
  round->last_turn = holt_read_u64(&in);
  round->lines = holt_read_u64(&in);
  round->plain_turn = holt_read_u64(&in);
  return true;
}

static void round_store(struct holt__run *run, struct holt_object *queue, uint8_t rank,
                        const struct round *round) {
  uint8_t key[ROUND_KEY_BYTES] = {HOLT__ROTATION, rank}, value[ROUND_BYTES];
  holt_put_u64(value, round->last_turn);
  holt_put_u64(value + 8, round->lines);
  holt_put_u64(value + 16, round->plain_turn);
  if (round->lines > 0)
    holt__run_side_put(run, queue, HOLT__MORE, holt_buf(key, sizeof key), holt_buf(value, sizeof value));
  else
    holt__run_side_take(run, queue, HOLT__MORE, holt_buf(key, sizeof key));
}

bool holt__turn_has_rounds(const struct holt_object *queue) {
  return holt__seek(&queue->sides[HOLT__MORE], holt_buf((uint8_t[]){HOLT__ROTATION, 0}, ROUND_KEY_BYTES),
                    1) != NULL;
}

void holt__turn_rotate(struct holt__run *run, struct holt_object *queue, struct holt_buf tenant,
                       struct holt__turn turn, bool is_in) {
  uint8_t room[TURN_KEY_BYTES] = {HOLT__ROTATION, turn.rank};
  struct holt_buf key = holt_buf(room, sizeof room);
  if (turn.number == 0) return;
  holt__position_key(room + ROUND_KEY_BYTES, turn.number);
  if (is_in)
    holt__run_side_put(run, queue, HOLT__MORE, key, tenant);
  else
    holt__run_side_take(run, queue, HOLT__MORE, key);
}

/* --- Lines --------------------------------------------------------------------------------------------- */

/* The first job of a line, as an item of the side; NULL: it has none. */
static const struct holt_item *first_listed(const struct holt_object *queue, struct holt_buf tenant,
                                            uint8_t rank) {
  uint8_t room[HOLT__TENANT_KEY_MAX];
  struct holt_buf key = holt__tenant_key(room, HOLT__TENANT, tenant, holt_buf((uint8_t[]){rank, 0}, 2));
  return holt__seek(&queue->sides[HOLT__MORE], key, key.len - 1);
}

static void list(struct holt__run *run, struct holt_object *queue, struct holt_buf tenant,
                 struct holt_buf ready_key) {
  uint8_t room[HOLT__TENANT_KEY_MAX];
  struct holt_buf key = holt__tenant_key(room, HOLT__TENANT, tenant, ready_key);
  holt__run_side_put(run, queue, HOLT__MORE, key, NOTHING);
}

/* List the first ready job of a rank from `key` on, if it is plain. `key` is not in the tree. */
static bool list_if_plain(struct holt__run *run, struct holt_object *queue, struct holt_buf key) {
  const struct holt_item *ready = holt__seek(&queue->tree, key, 1);
  struct holt__job job;
  if (!ready || !holt__job_read_ready(&queue->sides[HOLT__JOBS], ready, &job) || job.tenant.len > 0)
    return false;
  list(run, queue, PLAIN, holt_item_key(ready));
  return true;
}

/* Give a tenant's line the last turn of its rank, or with `step` -1 end it. With `step` 1 it begins. */
static void move_line(struct holt__run *run, struct holt_object *queue, struct holt_buf tenant, uint8_t rank,
                      int step) {
  uint8_t room[HOLT__TENANT_KEY_MAX], turn[8];
  struct holt_buf key = holt__tenant_key(room, HOLT__TENANT, tenant, holt_buf(&rank, 1));
  struct round round;
  if (!round_load(queue, rank, &round) && list_if_plain(run, queue, holt_buf(&rank, 1)))
    round.plain_turn = ++round.last_turn;
  round.lines += (uint64_t)step;
  holt_put_u64(turn, ++round.last_turn);
  round_store(run, queue, rank, &round);
  if (step < 0)
    holt__run_side_take(run, queue, HOLT__MORE, key);
  else
    holt__run_side_put(run, queue, HOLT__MORE, key, holt_buf(turn, sizeof turn));
}

void holt__turn_join(struct holt__run *run, struct holt_object *queue, struct holt_buf tenant,
                     struct holt_buf ready_key) {
  uint8_t rank = ready_key.data[0];
  struct round round;
  if (tenant.len > 0) {
    if (!first_listed(queue, tenant, rank)) move_line(run, queue, tenant, rank, 1);
    list_if_plain(run, queue, ready_key);
  } else if (!round_load(queue, rank, &round)) {
    return;
  } else if (round.plain_turn == 0) {
    round.plain_turn = ++round.last_turn;
    round_store(run, queue, rank, &round);
  }
  list(run, queue, tenant, ready_key);
}

void holt__turn_leave(struct holt__run *run, struct holt_object *queue, struct holt_buf tenant,
                      struct holt_buf ready_key, bool is_served) {
  uint8_t room[HOLT__TENANT_KEY_MAX], rank = ready_key.data[0];
  struct holt_buf key = holt__tenant_key(room, HOLT__TENANT, tenant, ready_key);
  if (!holt_tree_get(&queue->sides[HOLT__MORE], key)) return;
  holt__run_side_take(run, queue, HOLT__MORE, key);
  struct round round;
  if (tenant.len > 0) {
    bool is_empty = !first_listed(queue, tenant, rank);
    if (is_empty || is_served) move_line(run, queue, tenant, rank, is_empty ? -1 : 0);
  } else if (round_load(queue, rank, &round)) {
    list_if_plain(run, queue, ready_key);
    if (is_served) round.plain_turn = ++round.last_turn;
    if (!first_listed(queue, PLAIN, rank)) round.plain_turn = 0;
    round_store(run, queue, rank, &round);
  }
}

struct holt__turn holt__turn_of(const struct holt_object *queue, struct holt_buf tenant) {
  uint8_t room[HOLT__TENANT_KEY_MAX];
  struct holt_buf key = holt__tenant_key(room, HOLT__TENANT, tenant, holt_buf((uint8_t[]){0}, 1));
  const struct holt_item *line = holt__seek(&queue->sides[HOLT__MORE], key, key.len - 1);
  if (!line) return (struct holt__turn){0};
  HOLT_ASSERT(line->key_len == key.len);
  return (struct holt__turn){holt_get_u64(holt_item_value(line).data), line->bytes[key.len - 1]};
}

/* --- The next job -------------------------------------------------------------------------------------- */

/* NULL: all lines of the rank are out of the rotation. */
static struct holt_item *next_of_rank(const struct holt_object *queue, uint8_t rank, uint64_t plain_turn) {
  uint8_t key[ROUND_KEY_BYTES + 1] = {HOLT__ROTATION, rank};
  const struct holt_item *first =
      holt__seek(&queue->sides[HOLT__MORE], holt_buf(key, sizeof key), ROUND_KEY_BYTES);
  if (first && plain_turn != 0 && plain_turn < holt__position_of(first->bytes + ROUND_KEY_BYTES))
    first = NULL;
  if (!first && plain_turn == 0) return NULL;
  struct holt_buf tenant = first ? holt_item_value(first) : PLAIN;
  const struct holt_item *listed = first_listed(queue, tenant, rank);
  HOLT_ASSERT(listed);
  size_t at = HOLT__TENANT_KEY_HEAD + tenant.len;
  struct holt_item *ready = holt_tree_get(&queue->tree, holt_buf(listed->bytes + at, listed->key_len - at));
  HOLT_ASSERT(ready);
  return ready;
}

struct holt_item *holt__turn_next(const struct holt_object *queue) {
  struct holt_item *first = holt_tree_first(&queue->tree);
  for (struct round round; first && round_load(queue, first->bytes[0], &round);) {
    struct holt_item *next = next_of_rank(queue, first->bytes[0], round.plain_turn);
    if (next) return next;
    first = holt__seek(&queue->tree, holt_buf((uint8_t[]){(uint8_t)(first->bytes[0] + 1)}, 1), 0);
  }
  return first;
}

uint64_t holt_queue_available(const struct holt_object *queue) {
  uint64_t jobs = queue->tree.count - queue->tallies[HOLT__HELD_BACK],
           places = holt__queue_free_places(queue);
  return jobs < places ? jobs : places;
}

/* --- Jobs at the front of their lines ------------------------------------------------------------------ */

static bool is_front(struct holt_buf ready_key) {
  return ready_key.len >= 8 && holt__position_of(ready_key.data) << 8 >> 8 == HOLT__FRONT;
}

/* The ready key of the first job of a line; no bytes if it has none. */
static struct holt_buf first_key(const struct holt_object *queue, struct holt_buf tenant, uint8_t rank) {
  const struct holt_item *listed = first_listed(queue, tenant, rank);
  size_t at = HOLT__TENANT_KEY_HEAD + tenant.len;
  return listed ? holt_buf(listed->bytes + at, listed->key_len - at) : NOTHING;
}

/* The ready key of the tenant's best job at the front of a line; no bytes if it has none. */
static struct holt_buf front_of_tenant(const struct holt_object *queue, struct holt_buf tenant) {
  uint8_t room[HOLT__TENANT_KEY_MAX];
  for (int rank = 0; rank <= UINT8_MAX; rank++) {
    struct holt_buf key =
        holt__tenant_key(room, HOLT__TENANT, tenant, holt_buf(&(uint8_t){(uint8_t)rank}, 1));
    const struct holt_item *line = holt__seek(&queue->sides[HOLT__MORE], key, key.len - 1);
    if (!line) break;
    rank = line->bytes[key.len - 1];
    struct holt_buf first = first_key(queue, tenant, (uint8_t)rank);
    if (is_front(first)) return first;
  }
  return NOTHING;
}

/* The same for plain jobs, with the turn of their line. */
static struct holt_buf front_of_plain(const struct holt_object *queue, struct holt__turn *turn) {
  struct holt_cursor cursor;
  for (int rank = 0; holt__job_seek_rank(&cursor, &queue->tree, &rank); rank++) {
    struct round round;
    struct holt_buf first = holt_item_key(holt_cursor_next(&cursor));
    if (round_load(queue, (uint8_t)rank, &round)) first = first_key(queue, PLAIN, (uint8_t)rank);
    *turn = (struct holt__turn){round.plain_turn, (uint8_t)rank};
    if (is_front(first)) return first;
  }
  return NOTHING;
}

static struct holt_buf front_key(uint8_t out[TURN_KEY_BYTES], struct holt__turn turn) {
  out[0] = HOLT__FRONT_ROTATION;
  out[1] = turn.rank;
  holt__position_key(out + ROUND_KEY_BYTES, turn.number);
  return holt_buf(out, TURN_KEY_BYTES);
}

void holt__turn_note_front(struct holt__run *run, struct holt_object *queue, struct holt_buf tenant,
                           struct holt__turn before, struct holt__turn now) {
  uint8_t room[TURN_KEY_BYTES];
  struct holt_buf key = front_key(room, before);
  if (holt_tree_get(&queue->sides[HOLT__MORE], key)) holt__run_side_take(run, queue, HOLT__MORE, key);
  if (now.number != 0 && front_of_tenant(queue, tenant).len > 0)
    holt__run_side_put(run, queue, HOLT__MORE, front_key(room, now), tenant);
}

struct holt_item *holt__turn_next_front(const struct holt_object *queue) {
  uint8_t room[TURN_KEY_BYTES];
  struct holt__turn plain_turn = {0};
  struct holt_buf key = front_of_plain(queue, &plain_turn);
  front_key(room, plain_turn);
  const struct holt_item *first = holt__seek(&queue->sides[HOLT__MORE], holt_buf(room, 1), 1);
  if (first) {
    bool is_earlier = memcmp(first->bytes, room, sizeof room) < 0;
    if (is_earlier || key.len == 0) key = front_of_tenant(queue, holt_item_value(first));
    HOLT_ASSERT(key.len > 0);
  }
  return key.len > 0 ? holt_tree_get(&queue->tree, key) : NULL;
}
