/* keyed.c - maps and records: values under keys. Emitters keep their subscriptions the same way.
 *
 * Whether an operation is done depends on the value under its key, which is also its answer.
 * Entries of a map may expire: sides[ENDS] has the time under the same key, eight bytes, and there is a
 * deadline for the same time. sides[HOLT_SIDE_INITIAL] has the keys that the option `initial` has named.
 * An entry may have a lease instead of a time: see leases.c. */
#include <string.h>

#include "objects/collections/leases.h"
#include "objects/collections/model.h"

enum { ENDS = 0 };

static void trigger(struct holt_collections *c, struct holt_object *object, struct holt_buf key,
                    enum holt__map_event event) {
  const struct holt__map_policy *policy = object->policy;
  if (policy) policy->trigger(c, object, key, event);
}

/* --- Entries that expire ------------------------------------------------------------------------------- */

uint64_t holt_object_ends_ms(const struct holt_object *object, struct holt_buf key) {
  const struct holt_item *ends = holt_tree_get(&object->sides[ENDS], key);
  return ends ? holt_get_u64(holt_item_value(ends).data) : 0;
}

bool holt_object_expires(const struct holt_object *object, struct holt_buf key) {
  return holt_object_ends_ms(object, key) != 0 || holt_tree_get(&object->sides[HOLT_SIDE_LEASED], key);
}

static void last(struct holt__run *run, struct holt_object *object, struct holt_buf key) {
  if (object->sides[HOLT_SIDE_LEASED].count > 0) holt__lease_detach(run, object, key);
  if (object->sides[ENDS].count == 0) return;
  uint64_t ends_ms = holt_object_ends_ms(object, key);
  if (ends_ms == 0) return;
  trigger(run->c, object, key, HOLT__EXPIRY_ENDING);
  holt__due_remove(run->c, object, ends_ms, key);
  holt__run_side_take(run, object, ENDS, key);
}

static bool has_target(const struct holt__run *run, const struct holt_object *object,
                       const struct holt__op *op) {
  bool is_meant = !(op->numbers[1] & HOLT_TOUCH_WRITTEN) || run->was_done;
  return is_meant && holt_tree_get(&object->tree, op->key);
}

static void touch(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  uint64_t ttl_ms = op->numbers[0];
  bool is_done = has_target(run, object, op);
  holt__run_answer(run, is_done, NULL);
  if (!is_done) return;
  last(run, object, op->key);
  if (ttl_ms == 0 || ttl_ms > UINT64_MAX / 2) return;
  uint8_t ends[8];
  holt_put_u64(ends, run->c->now_ms + ttl_ms);
  holt__run_side_put(run, object, ENDS, op->key, holt_buf(ends, sizeof ends));
  holt__due_add(run->c, object, run->c->now_ms + ttl_ms, op->key);
  trigger(run->c, object, op->key, HOLT__EXPIRY_ADDED);
}

static void lease(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  uint64_t fence = op->numbers[0];
  bool is_done = has_target(run, object, op) && holt__lease_is_held(run->c, fence);
  holt__run_answer(run, is_done, NULL);
  if (!is_done) return;
  last(run, object, op->key);
  holt__lease_attach(run, object, op->key, fence);
}

/* The entry's time has come, or its lease has ended. */
static void expire(struct holt__run *run, struct holt_object *object, struct holt_buf key) {
  if (holt_tree_get(&object->sides[HOLT_SIDE_LEASED], key)) {
    holt__lease_detach(run, object, key);
  } else {
    trigger(run->c, object, key, HOLT__EXPIRY_ENDING);
    holt__run_side_take(run, object, ENDS, key);
  }
  trigger(run->c, object, key, HOLT__VALUE_ENDING);
  holt__run_take(run, object, key, HOLT_CHANGE_EXPIRE);
}

static void restored(struct holt_collections *c, struct holt_object *object, int side,
                     const struct holt_item *item) {
  if (side < 0) trigger(c, object, holt_item_key(item), HOLT__VALUE_ADDED);
  if (side != ENDS || item->value_len != 8) return;
  holt__due_add(c, object, holt_get_u64(holt_item_value(item).data), holt_item_key(item));
  trigger(c, object, holt_item_key(item), HOLT__EXPIRY_ADDED);
}

/* --- Operations ---------------------------------------------------------------------------------------- */

/* Returned: the entry that it has replaced, to be dropped, or NULL. */
static struct holt_item *exchange(struct holt__run *run, struct holt_object *object, struct holt_buf key,
                                  struct holt_buf value) {
  trigger(run->c, object, key, HOLT__VALUE_ENDING);
  struct holt_item *old = holt__run_exchange(run, object, key, value);
  trigger(run->c, object, key, HOLT__VALUE_ADDED);
  if (!old) trigger(run->c, object, key, HOLT__KEY_INSERTED);
  return old;
}

static void store(struct holt__run *run, struct holt_object *object, struct holt_buf key,
                  struct holt_buf value) {
  holt_item_drop(exchange(run, object, key, value));
}

static void put(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  last(run, object, op->key);
  store(run, object, op->key, op->value);
}

static void take(struct holt__run *run, struct holt_object *object, struct holt_buf key) {
  last(run, object, key);
  trigger(run->c, object, key, HOLT__VALUE_ENDING);
  holt__run_take(run, object, key, HOLT_CHANGE_REMOVE);
}

/* A refusal always carries the present value. */
static void answer_found(struct holt__run *run, bool is_done, struct holt_item *there) {
  if (is_done && run->omits_old) there = NULL;
  holt__run_answer(run, is_done, there);
  if (!there || there->value_len < HOLT_LARGE_VALUE_BYTES || run->c->answered.item) return;
  run->c->answered.item = holt_item_hold(there);
  run->c->answered.at = run->answer->len - there->value_len;
}

static void set(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  last(run, object, op->key);
  struct holt_item *old = exchange(run, object, op->key, op->value);
  answer_found(run, true, old);
  holt_item_drop(old);
}

static void insert(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  const struct holt_item *there = holt_tree_get(&object->tree, op->key);
  holt__run_answer(run, !there, there);
  if (!there) put(run, object, op);
}

static void update(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  struct holt_item *there = holt_tree_get(&object->tree, op->key);
  answer_found(run, there, there);
  if (there) put(run, object, op);
}

static void update_value(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  struct holt_item *there = holt_tree_get(&object->tree, op->key);
  answer_found(run, there, there);
  if (there) store(run, object, op->key, op->value);
}

static void update_if(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  struct holt_item *there = holt_tree_get(&object->tree, op->key);
  bool is_done = there && holt__item_is(there, op->expected);
  answer_found(run, is_done, there);
  if (is_done) put(run, object, op);
}

static void remove_key(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  struct holt_item *there = holt_tree_get(&object->tree, op->key);
  answer_found(run, there, there);
  if (there) take(run, object, op->key);
}

static void remove_if(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  struct holt_item *there = holt_tree_get(&object->tree, op->key);
  bool is_done = there && holt__item_is(there, op->expected);
  answer_found(run, is_done, there);
  if (is_done) take(run, object, op->key);
}

/* False: the key was marked before. */
static bool mark(struct holt__run *run, struct holt_object *object, struct holt_buf key) {
  if (holt_tree_get(&object->sides[HOLT_SIDE_INITIAL], key)) return false;
  holt__run_side_put(run, object, HOLT_SIDE_INITIAL, key, holt_buf(NULL, 0));
  return true;
}

static void initial(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  bool is_done = mark(run, object, op->key) && !holt_tree_get(&object->tree, op->key);
  holt__run_answer(run, is_done, NULL);
  if (is_done) put(run, object, op);
}

static void mark_initial(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  mark(run, object, op->key);
  holt__run_answer(run, true, NULL);
}

static bool has_places(const struct holt_item *entry, const struct holt__op *op) {
  uint64_t offset = op->numbers[0], stride = op->numbers[1], count = op->numbers[2];
  if (!entry || offset > entry->value_len) return false;
  if (op->value.len == 0 || op->value.len > stride) return false;
  return count <= (entry->value_len - offset) / stride;
}

/* The entry keeps its size and its expiry. */
static void note_refusals(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  const struct holt_item *entry = holt_tree_get(&object->tree, op->texts[0]);
  bool is_done = has_places(entry, op);
  holt__run_answer(run, is_done, NULL);
  if (!is_done) return;
  struct holt_answer so_far;
  int rc = holt_answer_read(&so_far,
                            holt_buf(run->answer->data + run->answer_at, run->answer->len - run->answer_at));
  HOLT_ASSERT(rc == 0);
  struct holt_writer value = {0};
  struct holt_result result;
  for (uint64_t i = 0; i < op->numbers[2] && holt_answer_next(&so_far, &result) == 0; i++) {
    if (result.is_done) continue;
    if (value.len == 0) holt_write_bytes(&value, holt_item_value(entry).data, entry->value_len);
    memcpy(value.data + op->numbers[0] + i * op->numbers[1], op->value.data, op->value.len);
  }
  if (value.len > 0) store(run, object, op->texts[0], holt_buf(value.data, value.len));
  holt_writer_free(&value);
}

enum { KEY_VALUE = HOLT_HAS_KEY | HOLT_HAS_VALUE };

const struct holt__op_type holt__op_set = {
    {.name = "set", .op = HOLT_OP_SET, .fields = KEY_VALUE, .version = 1}, set};
const struct holt__op_type holt__op_insert = {
    {.name = "insert", .op = HOLT_OP_INSERT, .fields = KEY_VALUE, .version = 1}, insert};
const struct holt__op_type holt__op_update = {
    {.name = "update", .op = HOLT_OP_UPDATE, .fields = KEY_VALUE, .version = 1}, update};
const struct holt__op_type holt__op_update_if = {{.name = "update_if",
                                                  .op = HOLT_OP_UPDATE_IF,
                                                  .fields = KEY_VALUE | HOLT_HAS_EXPECTED,
                                                  .version = 1,
                                                  .result = HOLT_RESULT_FOUND},
                                                 update_if};
const struct holt__op_type holt__op_remove = {
    {.name = "remove", .op = HOLT_OP_REMOVE, .fields = HOLT_HAS_KEY, .version = 1}, remove_key};
const struct holt__op_type holt__op_remove_if = {{.name = "remove_if",
                                                  .op = HOLT_OP_REMOVE_IF,
                                                  .fields = HOLT_HAS_KEY | HOLT_HAS_EXPECTED,
                                                  .version = 1,
                                                  .result = HOLT_RESULT_FOUND},
                                                 remove_if};

static const struct holt__op_type TOUCH = {
    {.name = "touch", .op = HOLT_OP_TOUCH, .fields = HOLT_HAS_KEY, .numbers = 2, .version = 2}, touch};
static const struct holt__op_type LEASE = {
    {.name = "lease", .op = HOLT_OP_LEASE, .fields = HOLT_HAS_KEY, .numbers = 2, .version = 8}, lease};
static const struct holt__op_type UPDATE_VALUE = {
    {.name = "update_value", .op = HOLT_OP_UPDATE_VALUE, .fields = KEY_VALUE, .version = 7}, update_value};
static const struct holt__op_type NOTE_REFUSALS = {{.name = "note_refusals",
                                                    .op = HOLT_OP_NOTE_REFUSALS,
                                                    .fields = HOLT_HAS_VALUE,
                                                    .numbers = 3,
                                                    .texts = 1,
                                                    .version = 5},
                                                   note_refusals};

static const struct holt__op_type INITIAL = {
    {.name = "initial", .op = HOLT_OP_INITIAL, .fields = KEY_VALUE, .version = 3}, initial};
static const struct holt__op_type MARK_INITIAL = {
    {.name = "mark_initial", .op = HOLT_OP_MARK_INITIAL, .fields = HOLT_HAS_KEY, .version = 3}, mark_initial};

#define KEYED_OPS                                                                                            \
  [HOLT_OP_SET] = &holt__op_set, [HOLT_OP_INSERT] = &holt__op_insert, [HOLT_OP_UPDATE] = &holt__op_update,   \
  [HOLT_OP_UPDATE_IF] = &holt__op_update_if, [HOLT_OP_REMOVE] = &holt__op_remove,                            \
  [HOLT_OP_REMOVE_IF] = &holt__op_remove_if, [HOLT_OP_CLEAR] = &holt__op_clear,                              \
  [HOLT_OP_FENCE] = &holt__op_fence, [HOLT_OP_INITIAL] = &INITIAL, [HOLT_OP_MARK_INITIAL] = &MARK_INITIAL

const struct holt__kind holt__map = {
    .has_past = true,
    .has_initial = true,
    .ops = {KEYED_OPS, [HOLT_OP_TOUCH] = &TOUCH, [HOLT_OP_NOTE_REFUSALS] = &NOTE_REFUSALS,
            [HOLT_OP_UPDATE_VALUE] = &UPDATE_VALUE, [HOLT_OP_ASK_TURN] = &holt__op_ask_turn,
            [HOLT_OP_END_TURN] = &holt__op_end_turn, [HOLT_OP_LEASE] = &LEASE},
    .emptying = holt__leases_forget_map,
    .due = expire,
    .restored = restored};
const struct holt__kind holt__record = {.has_past = true, .has_initial = true, .ops = {KEYED_OPS}};
