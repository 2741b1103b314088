/* txn_ids.c - the ids of follow-up jobs: see lua/holt/jobs/follow_ups.lua.
 *
 * Each hash is a SipHash, whose key is the hash before it:
 *
 *   lane = hash(hash(0, cause), the name of the queue)
 *   id   = lane                                     for the only put of a lane
 *   id   = hash(hash(lane, body), count u64)        for each of several; equal bodies count from 1
 *
 * Other systems remember the keys that follow from these ids, so every release must derive the same ones. */
#include <stdlib.h>
#include <string.h>

#include "base/siphash.h"
#include "objects/jobs/format/forms.h"
#include "objects/jobs/format/unique_key.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/objects/txn.h"

enum { DELAY_NUMBER, PRIORITY_NUMBER, REMEMBER_NUMBER }; /* of each kind of put */
enum { KEY_TEXT, ID_TEXT, TENANT_TEXT };
enum { AFTER = 2, CAUSE, CAUSES, CANONICAL }; /* the arguments of name_puts */
enum { PUTS_ON_STACK = 8 };

/* A UUID of version 8. The rows of an outbox have the same tag. */
static const char ID_FORM[] = "xxxxxxxx-401f-8xxx-8xxx-xxxxxxxxxxxx";
enum { ID_BYTES = sizeof ID_FORM - 1, TAG_AT = 8, TAG_BYTES = 7 };

struct follow_up {
  uint8_t hash[HOLT_SIPHASH_BYTES];
  const struct draft *draft;
  size_t index; /* of its operation */
};

static void chain(uint8_t hash[HOLT_SIPHASH_BYTES], struct holt_buf bytes) {
  uint8_t key[HOLT_SIPHASH_BYTES];
  memcpy(key, hash, sizeof key);
  holt_siphash(hash, key, bytes.data, bytes.len);
}

static bool is_unnamed(const struct draft_op *op) {
  return op->texts[ID_TEXT].len == 0 && holt_op_family(op->shape->op) == HOLT_OP_PUT;
}

/* The number of puts without an id among the operations that follow the first so many. */
static size_t count_unnamed(const struct draft *draft, size_t after) {
  size_t count = 0;
  for (size_t i = after; i < draft->op_count; i++) count += is_unnamed(&draft->ops[i]);
  return count;
}

/* The order of the calls may be that of `pairs`, which differs between processes. So it only decides among
 * puts whose options are equal too. */
static int compare(const void *left, const void *right) {
  const struct follow_up *a = left, *b = right;
  const struct draft *draft = a->draft;
  const struct draft_op *x = &draft->ops[a->index], *y = &draft->ops[b->index];
  int order = memcmp(a->hash, b->hash, sizeof a->hash);
  for (int i = KEY_TEXT; i <= TENANT_TEXT && order == 0; i++)
    order = holt_buf_compare(holt__draft_bytes(draft, x->texts[i]), holt__draft_bytes(draft, y->texts[i]));
  for (int i = DELAY_NUMBER; i <= PRIORITY_NUMBER && order == 0; i++)
    order = (x->numbers[i] > y->numbers[i]) - (x->numbers[i] < y->numbers[i]);
  return order != 0 ? order : (a->index > b->index) - (a->index < b->index);
}

/* The number of puts, from the first on, that have the hash of the first. */
static size_t count_equal(const struct follow_up *puts, size_t count) {
  size_t equal = 1;
  while (equal < count && memcmp(puts[equal].hash, puts->hash, sizeof puts->hash) == 0) equal++;
  return equal;
}

static void add_body(lua_State *L, const struct draft *draft, struct follow_up *put) {
  const struct draft_op *op = &draft->ops[put->index];
  struct holt_buf body = holt__draft_bytes(draft, op->value);
  int top = lua_gettop(L);
  if (draft->objects[op->object].handle->value.encode_ref != LUA_NOREF) {
    lua_pushvalue(L, CANONICAL);
    holt__txn_push_note(L, HANDLES, (size_t)op->object + 1);
    holt__push_buf(L, body);
    lua_call(L, 2, 1);
    body = holt__check_buf(L, -1);
  }
  chain(put->hash, body);
  lua_settop(L, top);
}

/* Give different hashes to the puts of one lane. */
static void tell_apart(lua_State *L, const struct draft *draft, struct follow_up *puts, size_t count) {
  for (size_t i = 0; i < count; i++) add_body(L, draft, &puts[i]);
  qsort(puts, count, sizeof *puts, compare);
  for (size_t first = 0, equal; first < count; first += equal) {
    equal = count_equal(puts + first, count - first);
    for (size_t i = 0; i < equal; i++) {
      uint8_t number[8];
      holt_put_u64(number, i + 1);
      chain(puts[first + i].hash, holt_buf(number, sizeof number));
    }
  }
}

/* Each byte of the hash fills two of the places that have an x in ID_FORM. */
static void set_id(struct draft *draft, const struct follow_up *put) {
  static const char DIGITS[] = "0123456789abcdef";
  static const uint8_t PAIRS[][2] = {{0, 1},   {2, 3},   {4, 5},   {6, 7},   {15, 16}, {17, 20}, {21, 22},
                                     {24, 25}, {26, 27}, {28, 29}, {30, 31}, {32, 33}, {34, 35}};
  char id[ID_BYTES];
  memcpy(id, ID_FORM, sizeof id);
  for (size_t i = 0; i < sizeof PAIRS / sizeof *PAIRS; i++) {
    id[PAIRS[i][0]] = DIGITS[put->hash[i] >> 4];
    id[PAIRS[i][1]] = DIGITS[put->hash[i] & 15];
  }
  struct draft_op *op = &draft->ops[put->index];
  op->texts[ID_TEXT] = holt__draft_keep(draft, holt_buf(id, sizeof id));
  op->numbers[REMEMBER_NUMBER] = 0;
}

/* Set the hash of a put to its lane. False: it has no cause. */
static bool find_lane(lua_State *L, const struct draft *draft, struct follow_up *put) {
  const struct draft_op *op = &draft->ops[put->index];
  int top = lua_gettop(L);
  bool has_own = lua_istable(L, CAUSES) && lua_rawgeti(L, CAUSES, (lua_Integer)op->id) != LUA_TNIL;
  if (!has_own && lua_isnil(L, CAUSE)) return false;
  chain(put->hash, holt__check_buf(L, has_own ? -1 : CAUSE));
  chain(put->hash, holt_buf_text(draft->objects[op->object].handle->name));
  lua_settop(L, top);
  return true;
}

/* name_puts(after, cause | nil, causes | nil, canonical) -> is_done */
int holt__l_txn_name_puts(lua_State *L) {
  struct draft *draft = &holt__txn_check(L)->draft;
  size_t after = (size_t)luaL_checkinteger(L, AFTER), count = count_unnamed(draft, after);
  luaL_checktype(L, CANONICAL, LUA_TFUNCTION);
  struct follow_up few[PUTS_ON_STACK];
  struct follow_up *puts = count <= PUTS_ON_STACK ? few : lua_newuserdatauv(L, count * sizeof *puts, 0);
  for (size_t i = after, found = 0; found < count; i++) {
    if (!is_unnamed(&draft->ops[i])) continue;
    puts[found] = (struct follow_up){.draft = draft, .index = i};
    if (!find_lane(L, draft, &puts[found++])) return 0;
  }
  if (count > 1) qsort(puts, count, sizeof *puts, compare);
  for (size_t first = 0, equal; first < count; first += equal) {
    equal = count_equal(puts + first, count - first);
    if (equal > 1) tell_apart(L, draft, puts + first, equal);
  }
  for (size_t i = 0; i < count; i++) set_id(draft, &puts[i]);
  lua_pushboolean(L, true);
  return 1;
}

/* has_unnamed_put(after) */
int holt__l_txn_has_unnamed_put(lua_State *L) {
  lua_pushboolean(L, count_unnamed(&holt__txn_check(L)->draft, (size_t)luaL_checkinteger(L, 2)) > 0);
  return 1;
}

/* is_key_reusable(unique_key, queue, id) */
int holt__l_is_key_reusable(lua_State *L) {
  struct holt_buf id = holt__check_buf(L, 3);
  char by_id[HOLT_UNIQUE_KEY_BYTES];
  bool is_own_id = id.len == ID_BYTES && memcmp(id.data + TAG_AT, ID_FORM + TAG_AT, TAG_BYTES) == 0;
  holt_unique_key(by_id, holt__check_buf(L, 2), 0, id);
  lua_pushboolean(L, !is_own_id && holt_buf_is_equal(holt__check_buf(L, 1), holt_buf(by_id, sizeof by_id)));
  return 1;
}
