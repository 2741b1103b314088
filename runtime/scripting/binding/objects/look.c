/* look.c - local reads of shared objects from the state applied here: values, sizes, loops.
 *
 * A node without the state (it joins or rejoins) waits for it, at most for the object's
 * time-out; then the answer is nil, err. A node that has left answers nil, err at once. Neither returns an
 * empty result. A client asks its member: hand_over.c. */
#include <limits.h>
#include <string.h>

#include "objects/collections/range_read.h"
#include "objects/collections/swap.h"
#include "objects/collections/turns.h"
#include "objects/jobs/jobs.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/cluster/hand_over.h"
#include "scripting/binding/objects/object_impl.h"

static int find_item(lua_State *L, struct lua_object *object, struct holt_item **out, struct holt_err *err) {
  struct holt_object *there;
  struct holt_buf key;
  *out = NULL;
  int rc = holt__key_bytes(L, object, 2, &object->node->scratch.parts[0], &key, err);
  if (rc == 0) rc = holt__object_find(object, &there, err); /* last: a codec may have closed the node */
  if (rc == 0 && there != NULL) *out = holt_tree_get(&there->tree, key);
  return rc;
}

/* nil, err; or the function runs again, once this member has the state. */
static int fail_or_wait(lua_State *L, struct lua_object *object, const struct holt_err *err,
                        lua_CFunction read, const char *name, int count) {
  if (err->code != HOLT_EAGAIN) return holt_lua_fail(L, err);
  return holt__has_readers(object->node) ? holt__hand_over(L, object->node, name, count)
                                         : holt__object_await(L, object, read, count);
}

/* object_get(box, key) -> value | nil | nil, err */
static int l_object_get(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_item *item;
  struct holt_err err;
  int rc = find_item(L, object, &item, &err);
  if (rc == 0 && item != NULL) rc = holt__value_push(L, object, holt_item_value(item), &err);
  if (rc != 0) return fail_or_wait(L, object, &err, l_object_get, "object_get", 2);
  if (item == NULL) lua_pushnil(L);
  return 1;
}

/* Whether a read may take the fast path. That never waits, and declines on any failure, so that Lua repeats
 * the read on the general path, which reports the error. It also declines where waits are forbidden,
 * because the general path refuses a direct read in the body of a transaction. */
static bool may_read_at_once(const struct lua_object *object) {
  if (holt_wait_is_forbidden(object->node->script)) return false;
  struct holt_cluster *member = object->node->member;
  return member != NULL && holt_freshness_of(member) == HOLT_FRESH;
}

/* object_get_at_once(box, key) -> value | nil | nil, true: it has declined. It leaves an absent key that is a
 * table to Lua, which checks it. */
static int l_object_get_at_once(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_item *item;
  struct holt_err err;
  if (may_read_at_once(object) && find_item(L, object, &item, &err) == 0) {
    if (item == NULL && !lua_istable(L, 2)) return 0;
    if (item != NULL && holt__value_push(L, object, holt_item_value(item), &err) == 0) return 1;
  }
  lua_pushnil(L);
  lua_pushboolean(L, 1);
  return 2;
}

static int push_item(lua_State *L, struct lua_object *object, const struct holt_item *item) {
  struct holt_err err;
  if (item == NULL) {
    lua_pushnil(L);
    return 1;
  }
  lua_pushinteger(L, (lua_Integer)item->revision);
  int rc = holt__value_push(L, object, holt_item_value(item), &err);
  return rc == 0 ? 2 : holt_lua_fail(L, &err);
}

/* object_item(box, key) -> revision, value | nil | nil, err */
static int l_object_item(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_item *item;
  struct holt_err err;
  if (find_item(L, object, &item, &err) != 0)
    return fail_or_wait(L, object, &err, l_object_item, "object_item", 2);
  return push_item(L, object, item);
}

/* lock_has_waiter(box, key) -> whether that ticket waits; false at a node without the state */
static int l_lock_has_waiter(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  luaL_argcheck(L, object->kind == HOLT_KIND_SEMAPHORE, 1, "internal error: expected a semaphore");
  struct holt_buf key = holt__check_buf(L, 2);
  struct holt_object *there;
  struct holt_err err;
  bool exists = holt__object_find(object, &there, &err) == 0 && there != NULL;
  lua_pushboolean(L, exists && holt_tree_get(&there->sides[HOLT_SIDE_WAITERS], key) != NULL);
  return 1;
}

/* map_turn(box, key, ticket) -> the holder's ticket, seconds until it lapses, whether `ticket` is queued |
 * false: no turn is out, or this node has no state */
static int l_map_turn(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  lua_settop(L, 3);
  lua_pushboolean(L, 0);
  struct holt_cluster *cluster = holt__open_cluster(object->node, NULL);
  if (cluster == NULL || !holt_turns_exist(holt_cluster_collections(cluster))) return 1;
  struct holt_buf key;
  struct holt_err err;
  int rc = holt__key_bytes(L, object, 2, &object->node->scratch.parts[0], &key, &err);
  cluster = rc == 0 ? holt__open_cluster(object->node, NULL) : NULL; /* A codec may have closed the node. */
  uint64_t now_ms = cluster != NULL ? holt_cluster_clock_ms(cluster) : 0;
  struct holt_turn turn;
  if (cluster == NULL ||
      !holt_turn_find(holt_cluster_collections(cluster), object->name, key, now_ms, &turn)) {
    lua_settop(L, 4);
    return 1;
  }
  lua_pushinteger(L, (lua_Integer)holt_get_u64(turn.tickets.data));
  lua_pushnumber(L, (double)(turn.ends_ms - now_ms) / 1000);
  lua_pushboolean(L, lua_isinteger(L, 3) && holt_turn_place(&turn, (uint64_t)lua_tointeger(L, 3)) >= 0);
  return 3;
}

/* map_lasting_revision(box, key) -> the revision of an entry without an expiry | 0: it expires, does not
 * exist, or this node has no state */
static int l_map_lasting_revision(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_object *there;
  struct holt_buf key;
  struct holt_err err;
  int rc = holt__key_bytes(L, object, 2, &object->node->scratch.parts[0], &key, &err);
  if (rc == 0) rc = holt__object_find(object, &there, &err); /* last: a codec may have closed the node */
  lua_pushinteger(L, rc == 0 ? (lua_Integer)holt_swap_guard(there, key) : 0);
  return 1;
}

/* holt_queue_skip_expired at the cluster's time of day, for any object. `there` may be NULL. */
static uint64_t skip_expired(const struct lua_object *object, const struct holt_object *there, uint64_t most,
                             const struct holt_item **next) {
  *next = there != NULL ? holt_object_peek(there) : NULL;
  if (*next == NULL || there->kind != HOLT_KIND_QUEUE || !holt_queue_has_expiries(there)) return 0;
  double now_s = holt_day_clock_read(holt_cluster_day_clock(holt__open_cluster(object->node, NULL))).now_s;
  return holt_queue_skip_expired(there, now_s > 0 ? (uint64_t)(now_s * 1000) : 0, most, next);
}

/* object_expired(box) -> the number of expired jobs that the ready ones begin with | nil, err */
static int l_object_expired(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_object *there;
  const struct holt_item *next;
  struct holt_err err;
  if (holt__object_find(object, &there, &err) != 0)
    return fail_or_wait(L, object, &err, l_object_expired, "object_expired", 1);
  lua_pushinteger(L, (lua_Integer)skip_expired(object, there, UINT64_MAX, &next));
  return 1;
}

/* object_peek(box) -> revision, value | nil | nil, err: the first item that has not expired */
static int l_object_peek(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_object *there;
  struct holt_err err;
  if (holt__object_find(object, &there, &err) != 0)
    return fail_or_wait(L, object, &err, l_object_peek, "object_peek", 1);
  const struct holt_item *first;
  skip_expired(object, there, UINT64_MAX, &first);
  return push_item(L, object, first);
}

/* object_size(box, is_now) -> entries, revision (0: the object does not exist yet), items in its side trees,
 * jobs that are available, whether the first ready job has expired | nil, err; is_now: never waits */
static int l_object_size(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  bool is_now = lua_toboolean(L, 2);
  struct holt_object *there;
  struct holt_err err;
  if (holt__object_find(object, &there, &err) != 0)
    return is_now ? holt_lua_fail(L, &err) : fail_or_wait(L, object, &err, l_object_size, "object_size", 1);
  lua_pushinteger(L, there != NULL ? (lua_Integer)there->tree.count : 0);
  lua_pushinteger(L, there != NULL ? (lua_Integer)there->revision : 0);
  lua_Integer beside = 0;
  for (int side = 0; there != NULL && side < HOLT_SIDES; side++)
    beside += (lua_Integer)there->sides[side].count;
  if (there != NULL && there->kind == HOLT_KIND_SEMAPHORE) /* The leases of waiters do not count. */
    beside = (lua_Integer)there->sides[HOLT_SIDE_WAITERS].count;
  lua_pushinteger(L, beside);
  if (object->kind != HOLT_KIND_QUEUE) return 3;
  lua_pushinteger(L, there != NULL ? (lua_Integer)holt_queue_available(there) : 0);
  const struct holt_item *next;
  lua_pushboolean(L, skip_expired(object, there, 1, &next) > 0);
  return 5;
}

/* object_number(box, place) -> the number that the kind stores at that place, 0 at first | nil, err */
static int l_object_number(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  lua_Integer place = luaL_checkinteger(L, 2);
  luaL_argcheck(L, place > 0 && place <= HOLT_NUMBERS, 2, "internal error: the index is out of range");
  struct holt_object *there;
  struct holt_err err;
  if (holt__object_find(object, &there, &err) != 0)
    return fail_or_wait(L, object, &err, l_object_number, "object_number", 2);
  lua_pushinteger(L, there != NULL ? (lua_Integer)there->numbers[place - 1] : 0);
  return 1;
}

/* object_number_at_once(box, place) -> the same | nothing: it has declined */
static int l_object_number_at_once(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_object *there;
  struct holt_err err;
  if (!may_read_at_once(object) || holt__object_find(object, &there, &err) != 0) return 0;
  return l_object_number(L);
}

/* object_ttl(box, key) -> seconds until the entry expires | false: it never expires, or does not exist | nil,
 * err */
static int l_object_ttl(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_object *there;
  struct holt_err err;
  struct holt_buf key;
  int rc = holt__object_find(object, &there, &err);
  if (rc == 0) rc = holt__key_bytes(L, object, 2, &object->node->scratch.parts[0], &key, &err);
  if (rc != 0) return fail_or_wait(L, object, &err, l_object_ttl, "object_ttl", 2);
  uint64_t ends_ms = there != NULL ? holt_object_ends_ms(there, key) : 0;
  uint64_t now_ms = holt_cluster_clock_ms(holt__open_cluster(object->node, NULL));
  if (ends_ms == 0)
    lua_pushboolean(L, 0);
  else
    lua_pushnumber(L, ends_ms > now_ms ? (double)(ends_ms - now_ms) / 1000 : 0);
  return 1;
}

static void push_or_false(lua_State *L, bool is_there, struct holt_buf bytes) {
  if (is_there)
    lua_pushlstring(L, bytes.len > 0 ? (const char *)bytes.data : "", bytes.len);
  else
    lua_pushboolean(L, 0);
}

struct telling {
  lua_State *L;
  lua_Integer count;
  struct holt_key_filter filter;
  bool wants_destroys;
};

/* Append type, key, old, new, revision to the list on top; bytes or false */
static void tell_past(void *arg, struct holt_object *object, enum holt_change_type type,
                      struct holt_item *old, struct holt_item *now, uint64_t revision) {
  (void)object;
  struct telling *telling = arg;
  if (type == HOLT_CHANGE_DESTROY && !telling->wants_destroys) return; /* a watch has got its "clear" */
  lua_State *L = telling->L;
  const struct holt_item *item = now != NULL ? now : old;
  if (item != NULL && !holt_key_filter_passes(&telling->filter, holt_item_key(item))) return;
  const bool has[] = {item != NULL, old != NULL, now != NULL};
  struct holt_buf parts[3] = {{0}};
  if (item != NULL) parts[0] = holt_item_key(item);
  if (old != NULL) parts[1] = holt_item_value(old);
  if (now != NULL) parts[2] = holt_item_value(now);
  lua_pushstring(L, holt_change_name(type));
  lua_rawseti(L, -2, ++telling->count);
  for (int i = 0; i < 3; i++) {
    push_or_false(L, has[i], parts[i]);
    lua_rawseti(L, -2, ++telling->count);
  }
  lua_pushinteger(L, (lua_Integer)revision);
  lua_rawseti(L, -2, ++telling->count);
}

/* The keys of the object that begin with the text at `index`; all for nil, and for a codec of the script. */
static struct holt_key_filter check_filter(lua_State *L, const struct lua_object *object, int index) {
  struct holt_key_filter filter = {.form = HOLT_KEYS_OPAQUE};
  if (object->key.encode_ref == LUA_NOREF)
    filter.form = object->key.id == HOLT_CODEC_RAW ? HOLT_KEYS_RAW : HOLT_KEYS_MSGPACK;
  filter.prefix.data = (const uint8_t *)luaL_optlstring(L, index, NULL, &filter.prefix.len);
  filter.has_prefix = filter.prefix.data != NULL && filter.form != HOLT_KEYS_OPAQUE;
  return filter;
}

/* object_past(box, since, prefix, wants_destroys) -> { type, key, old, new, revision, … }, revision to
 * continue from | false, the oldest revision to start from | nil, err. Without `since`: an empty list and the
 * present revision. */
static int l_object_past(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  lua_settop(L, 4);
  struct telling telling = {.L = L, .filter = check_filter(L, object, 3)};
  telling.wants_destroys = lua_toboolean(L, 4);
  struct holt_object *there;
  struct holt_err err;
  if (holt__object_find(object, &there, &err) != 0)
    return fail_or_wait(L, object, &err, l_object_past, "object_past", 4);
  const struct holt_collections *c = holt_cluster_collections(holt__open_cluster(object->node, NULL));
  uint64_t upto, since = lua_isnil(L, 2) ? holt_collections_revision(c) : (uint64_t)luaL_checkinteger(L, 2);
  lua_newtable(L);
  const struct holt_object nothing = {.lineage =
                                          holt_object_lineage(object->kind, object->name, object->options)};
  if (!holt_collections_past(c, there != NULL ? there : &nothing, since, tell_past, &telling, &upto)) {
    lua_pushboolean(L, 0);
    lua_pushinteger(L, (lua_Integer)holt_collections_past_from(c));
    return 2;
  }
  lua_pushinteger(L, (lua_Integer)upto);
  return 2;
}

/* object_marks(box) -> how many keys `initial` has named | nil, err */
static int l_object_marks(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_object *there;
  struct holt_err err;
  if (holt__object_find(object, &there, &err) != 0)
    return fail_or_wait(L, object, &err, l_object_marks, "object_marks", 1);
  lua_pushinteger(L, there != NULL ? (lua_Integer)there->sides[HOLT_SIDE_INITIAL].count : 0);
  return 1;
}

struct old_keys {
  lua_State *L;
  uint64_t version_3_at;
};

/* Add the key to the set on top, if it had a value before version 3. */
static void note_old_key(void *arg, struct holt_object *object, enum holt_change_type type,
                         struct holt_item *old, struct holt_item *now, uint64_t revision) {
  (void)object;
  (void)revision;
  const struct old_keys *keys = arg;
  const struct holt_item *item = old != NULL ? old : now;
  if (type == HOLT_CHANGE_DESTROY) {
    lua_pop(keys->L, 1);
    lua_newtable(keys->L);
  }
  if (item == NULL || item->revision > keys->version_3_at) return;
  lua_pushlstring(keys->L, (const char *)item->bytes, item->key_len);
  lua_pushboolean(keys->L, 1);
  lua_rawset(keys->L, -3);
}

/* object_old_keys(box) -> the set of keys, as bytes, that the retained changes show with a value from before
 * version 3 | nil, err */
static int l_object_old_keys(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_object *there;
  struct holt_err err;
  if (holt__object_find(object, &there, &err) != 0)
    return fail_or_wait(L, object, &err, l_object_old_keys, "object_old_keys", 1);
  const struct holt_collections *c = holt_cluster_collections(holt__open_cluster(object->node, NULL));
  struct old_keys keys = {.L = L, .version_3_at = holt_collections_version_3_at(c)};
  uint64_t since = holt_collections_past_from(c);
  lua_newtable(L);
  while (there != NULL && since < holt_collections_revision(c) &&
         holt_collections_past(c, there, since, note_old_key, &keys, &since))
    continue;
  return 1;
}

/* object_kinds() -> { map = { number = 1, form = "entries", ops = { set = 1, … } }, … }: what collections/
 * has */
static int l_object_kinds(lua_State *L) {
  static const char *const forms[] = {
      [HOLT_FORM_OWN] = "own", [HOLT_FORM_ENTRIES] = "entries", [HOLT_FORM_ITEMS] = "items"};
  lua_newtable(L);
  for (int kind = 1; kind < HOLT_KINDS; kind++) {
    lua_createtable(L, 0, 3);
    holt__set_integer(L, "number", (uint64_t)kind);
    holt__set_text(L, "form", forms[holt_kind_form((uint8_t)kind)]);
    lua_newtable(L);
    for (int op = 1; op < HOLT_OPS; op++) {
      const struct holt_op_shape *shape = holt_op_shape(HOLT_CLUSTER_MODEL, (uint8_t)kind, (uint8_t)op);
      if (shape == NULL) continue;
      holt__set_integer(L, shape->name, (uint64_t)op);
    }
    lua_setfield(L, -2, "ops");
    lua_setfield(L, -2, holt_kind_name((uint8_t)kind));
  }
  return 1;
}

/* object_ends(box) -> head, tail: positions of a queue */
static int l_object_ends(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_object *there;
  struct holt_err err;
  if (holt__object_find(object, &there, &err) != 0)
    return fail_or_wait(L, object, &err, l_object_ends, "object_ends", 1);
  lua_pushinteger(L, there != NULL ? (lua_Integer)there->head : 0);
  lua_pushinteger(L, there != NULL ? (lua_Integer)there->tail : 0);
  return 2;
}

/* --- Subscriptions of an emitter ----------------------------------------------------------------------- */

struct listing {
  lua_State *L; /* The list is on top of its stack. */
  struct lua_node *node;
  const struct holt_object *emitter;
  struct holt_buf event; /* With its zero byte. Empty: any event. */
  bool is_by_node;       /* It reads the index, whose keys begin with an id: see collections/emitter.c. */
  bool is_distinct;      /* It takes the first subscription of each event, or of each node. */
  bool has_meta;
};

/* Append the subscriptions whose keys begin with `prefix`. */
static void list_from(const struct listing *listing, struct holt_buf prefix) {
  lua_State *L = listing->L;
  const struct holt_tree *tree = listing->is_by_node ? &listing->emitter->index : &listing->emitter->tree;
  size_t id_len = listing->is_by_node ? 8 : 0;
  struct holt_key_filter filter = {.form = HOLT_KEYS_RAW, .has_prefix = true, .prefix = prefix};
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, tree, prefix);
  const struct holt_item *item;
  while ((item = holt_cursor_next(&cursor)) != NULL && holt_key_filter_passes(&filter, holt_item_key(item))) {
    lua_Integer count = (lua_Integer)lua_rawlen(L, -1);
    holt__subscription_push(L, holt_buf(item->bytes + id_len, item->key_len - id_len));
    uint64_t id = (uint64_t)lua_tointeger(L, -1);
    const char *name = holt_cluster_member_name(holt__open_cluster(listing->node, NULL), id);
    push_or_false(L, name[0] != '\0', holt_buf_text(name));
    push_or_false(L, listing->has_meta, holt_item_value(item));
    for (int i = 4; i > 0; i--) lua_rawseti(L, -1 - i, count + i);
    if (!listing->is_distinct) continue;
    struct holt_writer *next = &listing->node->scratch.parts[1]; /* The least key after this event or node. */
    next->len = 0;
    holt_write_bytes(next, item->bytes, listing->is_by_node ? 8 : item->key_len - 8);
    while (next->len > 0 && ++next->data[next->len - 1] == 0) next->len--;
    if (next->len == 0) return;
    holt_cursor_seek(&cursor, tree, holt_buf(next->data, next->len));
  }
}

static void list_of_node(void *arg, uint64_t id) {
  const struct listing *listing = arg;
  luaL_Buffer prefix;
  luaL_buffinit(listing->L, &prefix);
  for (int i = 0; i < 8; i++) luaL_addchar(&prefix, (char)(id >> (56 - 8 * i)));
  luaL_addlstring(&prefix, (const char *)listing->event.data, listing->event.len);
  luaL_pushresult(&prefix);
  lua_replace(listing->L, 6);
  list_from(listing, holt_buf(lua_tostring(listing->L, 6), 8 + listing->event.len));
}

/* emitter_list(box, event, id or name, one_per, has_meta) -> { event, id, name, metadata, … } | nil, err */
static int l_emitter_list(lua_State *L) {
  static const char *const GROUPS[] = {"", "event", "node", NULL};
  lua_settop(L, 6); /* The last place holds a prefix. */
  struct lua_object *object = holt__check_object(L, 1);
  luaL_argcheck(L, object->kind == HOLT_KIND_EMITTER, 1, "internal error: expected an emitter");
  const char *event = luaL_optstring(L, 2, NULL);
  int one_per = luaL_checkoption(L, 4, "", GROUPS);
  struct holt_object *there;
  struct holt_err err;
  if (holt__object_find(object, &there, &err) != 0)
    return fail_or_wait(L, object, &err, l_emitter_list, "emitter_list", 5);
  struct listing listing = {.L = L, .node = object->node, .emitter = there, .is_distinct = one_per > 0};
  listing.event = event != NULL ? holt_buf(event, strlen(event) + 1) : holt_buf("", 0);
  listing.is_by_node = !lua_isnil(L, 3) || (one_per == 2 && event == NULL);
  listing.has_meta = lua_toboolean(L, 5) && !listing.is_by_node;
  lua_newtable(L);
  if (there == NULL) return 1;
  if (lua_isnil(L, 3))
    list_from(&listing, listing.event);
  else if (lua_isinteger(L, 3))
    list_of_node(&listing, (uint64_t)lua_tointeger(L, 3));
  else
    holt_cluster_each_named(holt__open_cluster(object->node, NULL), luaL_checkstring(L, 3), &listing,
                            list_of_node);
  return 1;
}

/* --- Looping over a view that does not change ---------------------------------------------------------- */

struct view {
  struct lua_object *object;
  struct holt_tree tree;
  struct holt_cursor cursor;
  struct holt_key_range *range; /* ours, in place of the cursor; or NULL */
  lua_Integer count, limit;
  bool is_raw;
};

#define LOOP "holt.loop"

enum { PAGE_MAX = 3 << 20 };

static void let_go(struct view *view) {
  holt_key_range_free(view->range);
  view->range = NULL;
  holt_tree_clear(&view->tree);
  if (view->object != NULL) holt__object_release(view->object);
  view->object = NULL;
}

static int l_view_close(lua_State *L) {
  let_go(luaL_checkudata(L, 1, LOOP));
  return 0;
}

/* NULL at the end. */
static const struct holt_item *next_item(struct view *view) {
  if (view->object == NULL || view->count >= view->limit) return NULL;
  view->count++;
  return view->range != NULL ? holt_key_range_next(view->range) : holt_cursor_next(&view->cursor);
}

/* next(with_revision) -> key, value | place, item; nothing at the end. The revision follows if it is asked
 * for, or the view is raw. */
static int l_view_next(lua_State *L) {
  struct view *view = lua_touserdata(L, lua_upvalueindex(1));
  bool with_revision = view->is_raw || lua_toboolean(L, 1);
  const struct holt_item *item = next_item(view);
  if (item == NULL) { /* at once, before the view is closed */
    let_go(view);
    return 0;
  }
  struct holt_err err;
  int rc = 0, before = lua_gettop(L);
  struct holt_buf key = holt_item_key(item);
  uint64_t revision = item->revision;
  if (view->is_raw)
    lua_pushlstring(L, (const char *)key.data, key.len);
  else if (view->object->kind == HOLT_KIND_QUEUE)
    lua_pushinteger(L, view->count);
  else
    rc = holt__key_push(L, view->object, key, &err);
  if (rc == 0) rc = holt__value_push(L, view->object, holt_item_value(item), &err);
  if (rc == 0 && with_revision) lua_pushinteger(L, (lua_Integer)revision);
  if (rc == 0) return lua_gettop(L) - before;
  holt_lua_push_err(L, &err);
  return lua_error(L);
}

/* object_page(view, bytes) -> the next entries of a view of object_pairs, about so many bytes of them;
 * whether they are the last. Each is key and value with their lengths u32, and revision u64. */
static int l_object_page(lua_State *L) {
  struct view *view = luaL_checkudata(L, 1, LOOP);
  lua_Integer most = luaL_checkinteger(L, 2);
  luaL_argcheck(L, most > 0 && most <= PAGE_MAX, 2, "internal error: invalid page size");
  if (view->object == NULL) {
    lua_pushliteral(L, "");
    lua_pushboolean(L, 1);
    return 2;
  }
  struct holt_writer *out = &view->object->node->scratch.parts[1];
  const struct holt_item *item = NULL;
  out->len = 0;
  while (out->len < (uint64_t)most && (item = next_item(view)) != NULL) {
    holt_write_sized(out, holt_item_key(item));
    holt_write_sized(out, holt_item_value(item));
    holt_write_u64(out, item->revision);
  }
  lua_pushlstring(L, out->len > 0 ? (const char *)out->data : "", out->len);
  lua_pushboolean(L, item == NULL);
  if (item == NULL) let_go(view);
  return 2;
}

/* object_pairs(box, is_raw, prefix, after, limit) -> next, nil, nil, view, revision | nil, err; raw: keys as
 * bytes, in the order of those. Otherwise each of the last three gives the order of key_range.h; `after` is a
 * key as bytes. The view is for a to-be-closed variable or for holt.util.loop, never for a `for` statement.
 * With "ordered" for `is_raw`, keys are bytes and have the order of key_range.h. */
static int l_object_pairs(lua_State *L) {
  lua_settop(L, 5);
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_key_filter filter = check_filter(L, object, 3);
  struct holt_buf after;
  after.data = (const uint8_t *)luaL_optlstring(L, 4, NULL, &after.len);
  lua_Integer limit = luaL_optinteger(L, 5, LUA_MAXINTEGER);
  bool is_range = filter.has_prefix || after.data != NULL || !lua_isnil(L, 5);
  struct holt_object *there;
  struct holt_err err;
  if (holt__object_find(object, &there, &err) != 0)
    return fail_or_wait(L, object, &err, l_object_pairs, "object_pairs", 5);
  uint64_t revision =
      holt_collections_revision(holt_cluster_collections(holt__open_cluster(object->node, NULL)));
  struct view *view = lua_newuserdatauv(L, sizeof *view, 0);
  memset(view, 0, sizeof *view);
  luaL_setmetatable(L, LOOP);
  view->is_raw = lua_toboolean(L, 2);
  view->object = object;
  object->refs++;
  if (there != NULL) view->tree = holt_tree_share(&there->tree);
  view->limit = limit;
  bool is_stored_order = view->is_raw && lua_isboolean(L, 2);
  if (is_range)
    view->range =
        holt_key_range_new(&view->tree, &filter, after.data != NULL ? &after : NULL, is_stored_order);
  else
    holt_cursor_seek(&view->cursor, &view->tree, holt_buf(NULL, 0));
  int at = lua_gettop(L);
  lua_pushvalue(L, at);
  lua_pushcclosure(L, l_view_next, 1);
  lua_pushnil(L);
  lua_pushnil(L);
  lua_pushvalue(L, at);
  lua_pushinteger(L, (lua_Integer)revision);
  return 5;
}

/* object_select(box, keys, prefix, after, limit) -> the places of those of `keys`, a list of bytes, that
 * object_pairs would give for this range, in its order */
static int l_object_select(lua_State *L) {
  struct holt_key_filter filter = check_filter(L, holt__check_object(L, 1), 3);
  struct holt_buf key, after;
  luaL_checktype(L, 2, LUA_TTABLE);
  after.data = (const uint8_t *)luaL_optlstring(L, 4, NULL, &after.len);
  lua_Integer limit = luaL_optinteger(L, 5, LUA_MAXINTEGER), count = (lua_Integer)lua_rawlen(L, 2);
  luaL_argcheck(L, count < INT_MAX, 2, "too many keys");
  lua_createtable(L, (int)count, 0); /* so nothing raises while the tree is held */
  struct holt_tree tree = {0};
  for (lua_Integer i = 1; i <= count; i++) {
    if (lua_rawgeti(L, 2, i) == LUA_TSTRING) {
      key.data = (const uint8_t *)lua_tolstring(L, -1, &key.len);
      holt_item_drop(holt_tree_put(&tree, holt_item_new(key, holt_buf(NULL, 0), (uint64_t)i)));
    }
    lua_pop(L, 1);
  }
  struct holt_key_range *range =
      holt_key_range_new(&tree, &filter, after.data != NULL ? &after : NULL, false);
  const struct holt_item *item;
  for (lua_Integer i = 1; i <= limit && (item = holt_key_range_next(range)) != NULL; i++) {
    lua_pushinteger(L, (lua_Integer)item->revision);
    lua_rawseti(L, -2, i);
  }
  holt_key_range_free(range);
  holt_tree_clear(&tree);
  return 1;
}

/* The box, prefix, after and limit at 1 to 4. */
static struct holt_range_query check_query(lua_State *L) {
  struct holt_range_query query = {.filter = check_filter(L, holt__check_object(L, 1), 2)};
  query.after.data = (const uint8_t *)luaL_optlstring(L, 3, NULL, &query.after.len);
  query.has_after = query.after.data != NULL;
  query.limit = (uint64_t)luaL_optinteger(L, 4, LUA_MAXINTEGER);
  return query;
}

static int push_range_read(lua_State *L, const struct holt_range_query *query,
                           const struct holt_range_summary *summary) {
  struct holt_writer *out = &holt__check_object(L, 1)->node->scratch.parts[1];
  out->len = 0;
  holt_range_read_write(out, query, summary);
  lua_pushlstring(L, (const char *)out->data, out->len);
  return 1;
}

/* range_read(box, prefix, after, limit, count, highest revision, last key) -> the value of HOLT_IF_RANGE */
static int l_range_read(lua_State *L) {
  struct holt_range_query query = check_query(L);
  struct holt_range_summary summary = {.count = (uint64_t)luaL_checkinteger(L, 5),
                                       .revision = (uint64_t)luaL_checkinteger(L, 6)};
  summary.last_key.data = (const uint8_t *)luaL_optlstring(L, 7, "", &summary.last_key.len);
  return push_range_read(L, &query, &summary);
}

/* range_now(box, prefix, after, limit) -> the same for the state of this member | nil, err */
static int l_range_now(lua_State *L) {
  struct holt_range_query query = check_query(L);
  struct holt_range_summary summary = {0};
  struct holt_object *there;
  struct holt_err err;
  if (holt__object_find(holt__check_object(L, 1), &there, &err) != 0) return holt_lua_fail(L, &err);
  if (there != NULL) summary = holt_range_summarize(&there->tree, &query);
  return push_range_read(L, &query, &summary);
}

void holt__binding_look(lua_State *L) {
  static const luaL_Reg functions[] = {{"object_get", l_object_get},
                                       {"object_get_at_once", l_object_get_at_once},
                                       {"object_number_at_once", l_object_number_at_once},
                                       {"object_item", l_object_item},
                                       {"lock_has_waiter", l_lock_has_waiter},
                                       {"map_turn", l_map_turn},
                                       {"map_lasting_revision", l_map_lasting_revision},
                                       {"object_peek", l_object_peek},
                                       {"object_expired", l_object_expired},
                                       {"object_size", l_object_size},
                                       {"object_ends", l_object_ends},
                                       {"object_pairs", l_object_pairs},
                                       {"emitter_list", l_emitter_list},
                                       {"object_page", l_object_page},
                                       {"object_number", l_object_number},
                                       {"object_ttl", l_object_ttl},
                                       {"object_past", l_object_past},
                                       {"object_kinds", l_object_kinds},
                                       {"object_marks", l_object_marks},
                                       {"object_old_keys", l_object_old_keys},
                                       {"object_select", l_object_select},
                                       {"range_read", l_range_read},
                                       {"range_now", l_range_now},
                                       {NULL, NULL}};
  luaL_newmetatable(L, LOOP);
  holt__set_function(L, "__gc", l_view_close);
  holt__set_function(L, "__close", l_view_close);
  lua_pop(L, 1);
  holt__object_functions(L, functions);
}
