/* turns.c - see turns.h.
 *
 * `turns` of the machine has an item for each wait queue. Its key is the hashes of the map's name and of the
 * entry's key. Its value is the end of the turn, and then the tickets, u64 each. */
#include "objects/collections/turns.h"

#include <string.h>

#include "base/rand.h"
#include "objects/collections/kind.h"

enum { ID_BYTES = 16, TIME_BYTES = 8, TICKET_BYTES = 8 };

/* A lapsed wait queue stays until its key is used again. Beyond this size, all wait queues are dropped. */
enum { TURNS_BYTES_MAX = 256 << 10 };

static struct holt_buf id_of(const char *map, struct holt_buf key, uint8_t out[ID_BYTES]) {
  holt_put_u64(out, holt_hash_bytes(1, map, strlen(map)));
  holt_put_u64(out + 8, holt_hash_bytes(1, key.data, key.len));
  return holt_buf(out, ID_BYTES);
}

/* False, with `turn` unchanged, if none is out. */
static bool find(const struct holt_collections *c, struct holt_buf id, uint64_t now_ms,
                 struct holt_turn *turn) {
  const struct holt_item *item = holt_tree_get(&c->turns, id);
  if (!item) return false;
  struct holt_buf value = holt_item_value(item);
  HOLT_ASSERT(value.len >= TIME_BYTES + TICKET_BYTES);
  uint64_t ends_ms = holt_get_u64(value.data);
  if (ends_ms <= now_ms) return false;
  *turn = (struct holt_turn){ends_ms, holt_buf(value.data + TIME_BYTES, value.len - TIME_BYTES)};
  return true;
}

bool holt_turns_exist(const struct holt_collections *c) {
  return c->turns.count > 0;
}

bool holt_turn_find(const struct holt_collections *c, const char *map, struct holt_buf key, uint64_t now_ms,
                    struct holt_turn *turn) {
  uint8_t id[ID_BYTES];
  return find(c, id_of(map, key, id), now_ms, turn);
}

int holt_turn_place(const struct holt_turn *turn, uint64_t ticket) {
  for (size_t at = 0; at < turn->tickets.len; at += TICKET_BYTES)
    if (holt_get_u64(turn->tickets.data + at) == ticket) return (int)(at / TICKET_BYTES);
  return -1;
}

/* --- Operations ---------------------------------------------------------------------------------------- */

/* Store the tickets of `first` and `second` as one wait queue, which must not be empty. Both are copied. */
static void store(struct holt_collections *c, struct holt_buf id, uint64_t ends_ms, struct holt_buf first,
                  struct holt_buf second) {
  struct holt_writer value = {0};
  holt_write_u64(&value, ends_ms);
  if (first.len > 0) holt_write_bytes(&value, first.data, first.len);
  if (second.len > 0) holt_write_bytes(&value, second.data, second.len);
  holt_item_drop(holt_tree_put(&c->turns, holt_item_new(id, holt_buf(value.data, value.len), 0)));
  holt_writer_free(&value);
}

static void ask_turn(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  struct holt_collections *c = run->c;
  holt__run_answer(run, false, NULL);
  if (c->turns.bytes > TURNS_BYTES_MAX) holt_tree_bury(&c->turns, &c->grave);
  uint8_t id_bytes[ID_BYTES], ticket[TICKET_BYTES];
  struct holt_buf id = id_of(object->name, op->texts[0], id_bytes);
  struct holt_turn turn = {.ends_ms = c->now_ms + HOLT_TURN_MS};
  if (find(c, id, c->now_ms, &turn) && holt_turn_place(&turn, op->numbers[0]) >= 0) return;
  holt_put_u64(ticket, op->numbers[0]);
  store(c, id, turn.ends_ms, turn.tickets, holt_buf(ticket, sizeof ticket));
}

/* Waiters watch the map. They are woken as by a silent write, which no listener hears. */
static void wake_waiters(struct holt__run *run, struct holt_object *object) {
  struct holt_collections *c = run->c;
  if (object->watchers == 0 || !c->on_change) return;
  c->on_change(c->arg, object, HOLT_CHANGE_INSERT, NULL, NULL, run->revision);
}

static void end_turn(struct holt__run *run, struct holt_object *object, const struct holt__op *op) {
  struct holt_collections *c = run->c;
  bool follows_write = run->was_done; /* That write has woken the waiters. */
  holt__run_answer(run, false, NULL);
  uint8_t id_bytes[ID_BYTES];
  struct holt_buf id = id_of(object->name, op->texts[0], id_bytes);
  struct holt_turn turn = {0};
  bool is_out = find(c, id, c->now_ms, &turn);
  int place = holt_turn_place(&turn, op->numbers[0]);
  if (is_out && place < 0) return;
  if (turn.tickets.len <= TICKET_BYTES) {
    holt_item_drop(holt_tree_remove(&c->turns, id));
    return;
  }
  size_t at = (size_t)place * TICKET_BYTES;
  struct holt_buf before = holt_buf(turn.tickets.data, at);
  struct holt_buf after = holt_buf(before.data + at + TICKET_BYTES, turn.tickets.len - at - TICKET_BYTES);
  store(c, id, place == 0 ? c->now_ms + HOLT_TURN_MS : turn.ends_ms, before, after);
  if (place == 0 && !follows_write) wake_waiters(run, object);
}

const struct holt__op_type holt__op_ask_turn = {
    {.name = "ask_turn", .op = HOLT_OP_ASK_TURN, .numbers = 1, .texts = 1, .version = 7}, ask_turn};
const struct holt__op_type holt__op_end_turn = {
    {.name = "end_turn", .op = HOLT_OP_END_TURN, .numbers = 1, .texts = 1, .version = 7}, end_turn};
