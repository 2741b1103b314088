/* change.c - what changed in shared objects, told to listeners in Lua.
 *
 * - Applying calls holt__on_change inside the loop: the items are held, the change is queued.
 * - Between turns holt__changes_run tells each in order to the function that object_watch was given.
 * - Items that a silent command puts into a queue are one change "arrived", which only wakes waiting tasks.
 * - A snapshot that takes the place of the state: what was queued is told first, then "replaced" to each.
 *   Its count is 1, or 0 if it brings the first state of this node.
 * - A handle with `marks_replay` gets "replay" before the changes that a starting member catches up on. Its
 * count is 1 if the member has had a state. "replayed" follows them, with a count of 1 if the object exists.
 * It also comes alone, if the object is older than the handle's first listener.
 * - A node that was removed and rejoins applies old entries again: none of these changes are queued, and
 *   listeners get "replaced" once the node has the state again.
 * - At most object->changes_max changes and BYTES_MAX bytes wait for one handle. At the bound none is queued
 * any more, they are counted; once those that wait have been told, "resync" with that number, and so on as
 * before: who reads the state then has seen what was left out. */
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/rand.h"
#include "consensus/cluster/catch_up.h"
#include "scripting/binding/objects/object_impl.h"

#define BATCH     512        /* changes told between two turns of the loop */
#define BYTES_MAX (64 << 20) /* keys and values of changes that wait for one handle */

static const char ARRIVED[] = "arrived";

struct change {
  struct holt_list node;
  struct lua_object *object; /* counted */
  const char *type;
  struct holt_item *old, *now; /* held */
  uint64_t count; /* entries of the object after it, or a counter's number; "resync": changes left out */
  size_t bytes;
  uint64_t revision;
  bool is_last; /* of its operation, for this object */
};

struct node_changes {
  struct holt_list waiting;  /* struct change */
  struct holt_list watching; /* struct lua_object with listeners */
  struct holt_map by_name;   /* the hash of a name -> the first of those */
};

void holt__changes_init(struct lua_node *node) {
  node->changes = holt_alloc(sizeof *node->changes);
  holt_list_init(&node->changes->waiting);
  holt_list_init(&node->changes->watching);
}

static size_t size_of(const struct holt_item *item) {
  return item == NULL ? 0 : item->key_len + item->value_len;
}

static void queue_change(struct lua_object *object, const char *type, struct holt_item *old,
                         struct holt_item *now, uint64_t count, uint64_t revision) {
  struct change *change = holt_alloc(sizeof *change);
  object->refs++;
  change->object = object;
  change->type = type;
  change->old = old != NULL ? holt_item_hold(old) : NULL;
  change->now = now != NULL ? holt_item_hold(now) : NULL;
  change->count = count;
  change->revision = revision;
  change->bytes = size_of(old) + size_of(now);
  change->is_last = true;
  if (object->newest != NULL && object->newest->revision == revision) object->newest->is_last = false;
  object->newest = change;
  object->queued++;
  object->queued_bytes += change->bytes;
  holt_list_push(&object->node->changes->waiting, &change->node);
  holt_source_ready(object->node->script, &object->node->source);
}

static void tell_missed(struct lua_object *object) {
  if (object->missed > 0) queue_change(object, "resync", NULL, NULL, object->missed, 0);
  object->missed = 0;
}

/* Call this before a change is queued while holt_cluster_is_replaying. */
static void mark_replay(struct lua_object *object, const struct holt_cluster *cluster) {
  if (!object->marks_replay || object->is_replaying) return;
  object->is_replaying = true;
  queue_change(object, "replay", NULL, NULL, holt_cluster_has_state(cluster), 0);
}

static void push_change(struct lua_object *object, const char *type, struct holt_item *old,
                        struct holt_item *now, uint64_t count, uint64_t revision) {
  size_t bytes = size_of(old) + size_of(now);
  bool is_full = object->queued >= object->changes_max ||
                 (object->queued > 0 && object->queued_bytes + bytes > BYTES_MAX);
  if (object->missed > 0 || is_full)
    object->missed++;
  else
    queue_change(object, type, old, now, count, revision);
}

static void change_free(struct change *change) {
  struct lua_object *object = change->object;
  if (object->newest == change) object->newest = NULL;
  object->queued--;
  object->queued_bytes -= change->bytes;
  holt_item_drop(change->old);
  holt_item_drop(change->now);
  holt__object_release(change->object);
  free(change);
}

static uint64_t name_hash(const char *name) {
  return holt_hash_bytes(1, name, strlen(name));
}

static void on_replayed(void *arg) {
  struct lua_node *node = arg;
  struct holt_cluster *cluster = node->node != NULL ? holt_node_cluster(node->node) : NULL;
  if (cluster == NULL) return;
  HOLT_LIST_EACH(&node->changes->watching, at, next) {
    struct lua_object *watching = HOLT_CONTAINER(at, struct lua_object, watching);
    if (!watching->marks_replay) continue;
    bool exists = holt_collections_find(holt_cluster_collections(cluster), watching->name) != NULL;
    if (!exists && !watching->is_replaying) continue;
    tell_missed(watching);
    queue_change(watching, "replayed", NULL, NULL, exists, 0);
    watching->is_replaying = false;
  }
}

void holt__changes_follow(struct lua_object *object) {
  struct holt_map *by_name = &object->node->changes->by_name;
  uint64_t hash = name_hash(object->name);
  struct lua_object *first = holt_map_get(by_name, hash), **link = &first;
  while (*link != NULL) link = &(*link)->same_name;
  *link = object;
  object->same_name = NULL;
  holt_map_set(by_name, hash, first);
  holt_list_push(&object->node->changes->watching, &object->watching);
  if (object->marks_replay)
    holt_cluster_on_replayed(holt_node_cluster(object->node->node), on_replayed, object->node);
}

void holt__changes_unfollow(struct lua_object *object) {
  struct holt_map *by_name = &object->node->changes->by_name;
  uint64_t hash = name_hash(object->name);
  struct lua_object *first = holt_map_remove(by_name, hash), **link = &first;
  while (*link != object) link = &(*link)->same_name;
  *link = object->same_name;
  if (first != NULL) holt_map_set(by_name, hash, first);
  if (by_name->count == 0) holt_map_free(by_name);
  holt_list_remove(&object->watching);
}

/* A handle with other codecs is one of another life of the name: it could not decode the changes. */
static bool means(const struct lua_object *handle, const struct holt_object *object) {
  struct holt_buf ours = handle->options, theirs = object->options;
  if (handle->kind != object->kind || strcmp(handle->name, object->name) != 0) return false;
  return ours.len == 0 || (ours.len == theirs.len && memcmp(ours.data, theirs.data, ours.len) == 0);
}

static enum object_topic topic_of(enum holt_change_type type) {
  if (type == HOLT_CHANGE_FINISH) return TOPIC_RESULTS;
  return type == HOLT_CHANGE_REVOKE ? TOPIC_LEASES : TOPIC_ITEMS;
}

void holt__on_change(void *arg, struct holt_object *object, enum holt_change_type type, struct holt_item *old,
                     struct holt_item *now, uint64_t revision) {
  struct lua_node *node = arg;
  const struct holt_cluster *cluster = node->node != NULL ? holt_node_cluster(node->node) : NULL;
  if (cluster != NULL && holt_cluster_is_returning(cluster)) return;
  bool is_replay = cluster != NULL && holt_cluster_is_replaying(cluster);
  struct lua_object *watching = holt_map_get(&node->changes->by_name, name_hash(object->name));
  uint64_t count = object->kind == HOLT_KIND_COUNTER ? object->numbers[0] : object->tree.count;
  for (; watching != NULL; watching = watching->same_name) {
    bool is_wanted = type == HOLT_CHANGE_CLEAR || watching->topic == topic_of(type);
    if (!is_wanted || !means(watching, object)) continue;
    if (is_replay) mark_replay(watching, cluster);
    if (type != HOLT_CHANGE_INSERT || now != NULL)
      push_change(watching, holt_change_name(type), old, now, count, revision);
    else if (watching->newest == NULL || watching->newest->type != ARRIVED)
      queue_change(watching, ARRIVED, NULL, NULL, 0, revision);
  }
}

void holt__on_replaced(void *arg) {
  struct lua_node *node = arg;
  node->objects->epoch++;
  struct holt_cluster *cluster = node->node != NULL ? holt_node_cluster(node->node) : NULL;
  if (cluster == NULL) return; /* it is being made */
  struct holt_collections *collections = holt_cluster_collections(cluster);
  bool had_state = holt_cluster_has_state(cluster);
  HOLT_LIST_EACH(&node->changes->watching, at, next) {
    struct lua_object *watching = HOLT_CONTAINER(at, struct lua_object, watching);
    holt_collections_watch(collections, watching->name, true);
    if (holt_cluster_is_returning(cluster)) continue;
    if (holt_cluster_is_replaying(cluster)) mark_replay(watching, cluster);
    push_change(watching, "replaced", NULL, NULL, had_state, 0);
  }
}

void holt__on_missed(void *arg, const char *name) {
  struct lua_object *watching = holt_map_get(&((struct lua_node *)arg)->changes->by_name, name_hash(name));
  for (; watching != NULL; watching = watching->same_name)
    if (strcmp(watching->name, name) == 0) push_change(watching, "replaced", NULL, NULL, 1, 0);
}

/* --- Telling ------------------------------------------------------------------------------------------- */

static void raise(lua_State *L, const struct holt_err *err) {
  holt_lua_push_err(L, err);
  lua_error(L);
}

static void push_value(lua_State *L, const struct lua_object *object, const struct holt_item *item) {
  struct holt_err err;
  if (item == NULL)
    lua_pushnil(L);
  else if (holt__value_push(L, object, holt_item_value(item), &err) != 0)
    raise(L, &err);
}

static void push_bytes(lua_State *L, const struct holt_item *item, bool is_key) {
  if (item == NULL) {
    lua_pushnil(L);
    return;
  }
  struct holt_buf bytes = is_key ? holt_item_key(item) : holt_item_value(item);
  lua_pushlstring(L, bytes.len > 0 ? (const char *)bytes.data : "", bytes.len);
}

/* event, old, new, id, bytes */
static int push_subscription(lua_State *L, const struct change *change, const struct holt_item *item) {
  if (item != NULL) {
    holt__subscription_push(L, holt_item_key(item));
  } else {
    lua_pushnil(L);
    lua_pushinteger(L, (lua_Integer)change->count);
  }
  push_value(L, change->object, change->old);
  push_value(L, change->object, change->now);
  lua_rotate(L, -3, -1); /* id behind old and new */
  lua_pushinteger(L, (lua_Integer)change->bytes);
  return 5;
}

/* key, old, new, count, bytes, is_last. The first three stay encoded, since each listener gets its own
 * values. */
static int push_entry(lua_State *L, const struct change *change, const struct holt_item *item) {
  push_bytes(L, change->object->kind == HOLT_KIND_QUEUE ? NULL : item, true);
  push_bytes(L, change->old, false);
  push_bytes(L, change->now, false);
  lua_pushinteger(L, (lua_Integer)change->count);
  lua_pushinteger(L, (lua_Integer)change->bytes);
  lua_pushboolean(L, change->is_last);
  return 6;
}

/* f(self, type, …); "resync" has the number left out in the place of count or id */
static void tell(lua_State *L, void *arg) {
  const struct change *change = arg;
  const struct lua_object *object = change->object;
  const struct holt_item *item = change->now != NULL ? change->now : change->old;
  lua_settop(L, 0);
  lua_rawgeti(L, LUA_REGISTRYINDEX, object->watch_ref);
  lua_rawgeti(L, LUA_REGISTRYINDEX, object->self_ref);
  lua_pushstring(L, change->type);
  int count =
      object->kind == HOLT_KIND_EMITTER ? push_subscription(L, change, item) : push_entry(L, change, item);
  lua_call(L, 2 + count, 0);
}

bool holt__changes_run(struct lua_node *node) {
  for (int i = 0; i < BATCH; i++) {
    struct holt_list *at = holt_list_shift(&node->changes->waiting);
    if (at == NULL) return false;
    struct change *change = HOLT_CONTAINER(at, struct change, node);
    struct holt_err err = {0};
    if (change->object->watch_ref != LUA_NOREF && holt_lua_call(node->script, tell, change, &err) != 0)
      holt_log(HOLT_LOG_ERROR, "%s '%s': delivering a change to the script failed: %s",
               holt_kind_name(change->object->kind), change->object->name, err.message);
    struct lua_object *object = change->object;
    if (object->queued == 1) tell_missed(object); /* this was the last of those that wait */
    change_free(change);
  }
  return !holt_list_is_empty(&node->changes->waiting);
}

void holt__changes_drop(struct lua_node *node) {
  struct holt_list *at;
  while ((at = holt_list_shift(&node->changes->waiting)) != NULL)
    change_free(HOLT_CONTAINER(at, struct change, node));
}
