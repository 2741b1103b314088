/* remote_map.c - the operations on a map whose entries live in a store outside of the cluster.
 *
 *     ask ──> WAITING ──> the leader runs it on the store ──done──> an event; the result is retained
 *
 * - Too many operations wait: an ask is refused.
 * - Two leaders run the same operation: `done` is accepted only for the first in the queue, so only once.
 * - The store has lost completed operations: `lost` ends all waiting ones with an empty result, and asks are
 *   refused until one clears the map and so resets it.
 *
 * Every operation has an index. Writes also have a step number: the store keeps the last one
 * and repeats no write; a read has the step of the write before it.
 *
 * sides[WAITING]: index to: step u64, flags u8 (enum waiting_flag), then the request. sides[RESULTS]:
 * index to result, of the last RESULTS_MAX that are no longer than RESULT_BYTES. head: bytes of the waiting
 * requests. tail: the last index. Listeners get a waiting request as an insert, and a result as an update of
 * its request. */
#include "objects/collections/kind.h"

enum { WAITING, RESULTS };
/* Places in numbers: the last step asked; the last one done, or LOST; the map's identity in the store. */
enum { STEPS, SURE, IDENTITY };
enum { WAITING_MAX = 1000, WAITING_BYTES = 16 << 20, RESULTS_MAX = 1000, RESULT_BYTES = 4096 };
enum waiting_flag { WRITES = 1, BEGINS_ANEW = 2 };
enum { HEAD_BYTES = 9 }; /* of a waiting operation, before its request */
#define LOST UINT64_MAX

static uint64_t index_of(const struct holt_item *item) {
  return holt__position_of(item->bytes);
}

/* --- Asking -------------------------------------------------------------------------------------------- */

static void ask(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  uint64_t flags = op->numbers[0];
  bool is_lost = object->numbers[SURE] == LOST;
  if (is_lost && !(flags & HOLT_REMOTE_CLEARS)) {
    holt__run_answer_number(run, false, HOLT_REMOTE_IS_LOST);
    return;
  }
  struct holt_tree *waiting = &object->sides[WAITING];
  if (waiting->count >= WAITING_MAX || object->head + op->value.len > WAITING_BYTES) {
    holt__run_answer_number(run, false, HOLT_REMOTE_BUSY);
    return;
  }
  if (is_lost) object->numbers[SURE] = 0;
  if (flags & HOLT_REMOTE_WRITES) object->numbers[STEPS]++;
  object->head += op->value.len;
  uint64_t index = ++object->tail;
  holt__run_changed(run, object);

  struct holt_writer out = {0};
  holt_write_u64(&out, object->numbers[STEPS]);
  holt_write_u8(&out, (uint8_t)((flags & HOLT_REMOTE_WRITES ? WRITES : 0) | (is_lost ? BEGINS_ANEW : 0)));
  if (op->value.len > 0) holt_write_bytes(&out, op->value.data, op->value.len);
  uint8_t key[8];
  holt__position_key(key, index);
  holt__run_side_put(run, object, WAITING, holt_buf(key, 8), holt_buf(out.data, out.len));
  holt_writer_free(&out);
  holt__run_tell(run, object, HOLT_CHANGE_INSERT, NULL, holt_tree_get(waiting, holt_buf(key, 8)));
  holt__run_answer_number(run, true, index);
}

/* Refused for a map that has never had an operation, so that a new leader brings back no destroyed map. */
static void tell(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  if (run->c->version >= 3 && object->numbers[IDENTITY] == 0 && object->sides[WAITING].count == 0) {
    holt__run_answer(run, false, NULL);
    return;
  }
  if (object->numbers[IDENTITY] == 0) object->numbers[IDENTITY] = op->numbers[0] | 1;
  holt__run_changed(run, object);
  struct holt_item *first = holt_tree_first(&object->sides[WAITING]);
  uint64_t numbers[] = {object->numbers[IDENTITY], object->numbers[SURE],
                        first ? index_of(first) : object->tail + 1};
  uint8_t bytes[sizeof numbers];
  for (int i = 0; i < 3; i++) holt__position_key(bytes + 8 * i, numbers[i]);
  holt__run_answer_bytes(run, true, holt_buf(bytes, sizeof bytes));
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &object->sides[WAITING], holt_buf(NULL, 0));
  for (struct holt_item *item; (item = (struct holt_item *)holt_cursor_next(&cursor)) != NULL;)
    holt__run_tell(run, object, HOLT_CHANGE_INSERT, NULL, item);
}

/* --- Results ------------------------------------------------------------------------------------------- */

/* The first operation in the queue, if it has this index. */
static struct holt_item *first_if(const struct holt_object *object, uint64_t index) {
  struct holt_item *first = holt_tree_first(&object->sides[WAITING]);
  return first && index_of(first) == index ? first : NULL;
}

static void end(struct holt__run *run, struct holt_object *object, struct holt_item *item,
                struct holt_buf result) {
  uint8_t key[8], old[8];
  uint64_t index = index_of(item);
  holt__position_key(key, index);
  holt_item_hold(item);
  holt__run_side_take(run, object, WAITING, holt_buf(key, 8));
  object->head -= item->value_len - HEAD_BYTES;
  holt__run_changed(run, object);
  if (result.len <= RESULT_BYTES) holt__run_side_put(run, object, RESULTS, holt_buf(key, 8), result);
  if (index > RESULTS_MAX) {
    holt__position_key(old, index - RESULTS_MAX);
    if (holt_tree_get(&object->sides[RESULTS], holt_buf(old, 8)))
      holt__run_side_take(run, object, RESULTS, holt_buf(old, 8));
  }
  struct holt_item *now = holt_item_new(holt_buf(key, 8), result, run->revision);
  holt__run_tell(run, object, HOLT_CHANGE_UPDATE, item, now);
  holt_item_drop(now);
  holt_item_drop(item);
}

static void done(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  struct holt_item *item = first_if(object, op->numbers[0]);
  holt__run_answer(run, item != NULL, NULL);
  if (!item) return;
  struct holt_buf asked = holt_item_value(item);
  if (asked.data[8] & WRITES) {
    object->numbers[SURE] = holt_get_u64(asked.data);
    holt__run_changed(run, object);
  }
  end(run, object, item, op->value);
}

static void lost(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  struct holt_item *item = first_if(object, op->numbers[0]);
  holt__run_answer(run, item != NULL, NULL);
  if (!item) return;
  object->numbers[SURE] = LOST;
  holt__run_changed(run, object);
  for (; item; item = holt_tree_first(&object->sides[WAITING])) end(run, object, item, holt_buf(NULL, 0));
}

static void result(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  uint8_t key[8];
  holt__position_key(key, op->numbers[0]);
  const struct holt_item *kept = holt_tree_get(&object->sides[RESULTS], holt_buf(key, 8));
  if (kept)
    holt__run_answer(run, true, kept);
  else
    holt__run_answer_number(run, false,
                            holt_tree_get(&object->sides[WAITING], holt_buf(key, 8)) ? HOLT_REMOTE_WAITS
                                                                                     : HOLT_REMOTE_FORGOTTEN);
}

/* --- The kind ------------------------------------------------------------------------------------------ */

/* Indexes begin above those of an earlier map of this name, whose late answers then find no operation. */
static void begin(struct holt__run *run, struct holt_object *object) {
  if (run->c->version >= 3) object->tail = run->revision;
}

static const struct holt__op_type ASK = {{.name = "ask",
                                          .op = HOLT_OP_REMOTE_ASK,
                                          .fields = HOLT_HAS_VALUE,
                                          .numbers = 1,
                                          .version = 2,
                                          .result = HOLT_RESULT_BYTES},
                                         ask};
static const struct holt__op_type TELL = {
    {.name = "tell", .op = HOLT_OP_REMOTE_TELL, .numbers = 1, .version = 2, .result = HOLT_RESULT_BYTES},
    tell};
static const struct holt__op_type DONE = {
    {.name = "done", .op = HOLT_OP_REMOTE_DONE, .fields = HOLT_HAS_VALUE, .numbers = 1, .version = 2}, done};
static const struct holt__op_type IS_LOST = {
    {.name = "lost", .op = HOLT_OP_REMOTE_LOST, .numbers = 1, .version = 2}, lost};
static const struct holt__op_type RESULT = {
    {.name = "result", .op = HOLT_OP_REMOTE_RESULT, .numbers = 1, .version = 2, .result = HOLT_RESULT_BYTES},
    result};

const struct holt__kind holt__remote_map = {
    .ops = {[HOLT_OP_REMOTE_ASK] = &ASK,
            [HOLT_OP_REMOTE_TELL] = &TELL,
            [HOLT_OP_REMOTE_DONE] = &DONE,
            [HOLT_OP_REMOTE_LOST] = &IS_LOST,
            [HOLT_OP_REMOTE_RESULT] = &RESULT,
            [HOLT_OP_FENCE] = &holt__op_fence},
    .records_work = {[HOLT_OP_REMOTE_DONE] = true},
    .begin = begin,
};
