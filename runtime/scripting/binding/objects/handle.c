/* handle.c - the life of a handle of a shared object: made, watched, closed, collected. It also adds the
 * other files of this folder to holt.core. */
#include <string.h>

#include "base/mem.h"
#include "base/size.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/objects/call.h"
#include "scripting/binding/objects/copy.h"
#include "scripting/binding/objects/object_impl.h"

#define CHANGES_MAX 100000 /* that wait to be told to one handle, when it does not say */

static void drop_ref(lua_State *L, int *ref) {
  luaL_unref(L, LUA_REGISTRYINDEX, *ref);
  *ref = LUA_NOREF;
}

static void unwatch(lua_State *L, struct lua_object *object) {
  if (object->watch_ref == LUA_NOREF) return;
  struct holt_cluster *cluster = holt__open_cluster(object->node, NULL);
  if (cluster != NULL) holt_cluster_watch(cluster, object->name, false);
  holt__changes_unfollow(object);
  drop_ref(L, &object->watch_ref);
  drop_ref(L, &object->self_ref);
}

static int l_box_gc(lua_State *L) {
  struct lua_object **box = lua_touserdata(L, 1), *object = *box;
  if (object == NULL) return 0;
  *box = NULL; /* another finaliser may still use the handle */
  unwatch(L, object);
  drop_ref(L, &object->key.encode_ref);
  drop_ref(L, &object->key.decode_ref);
  drop_ref(L, &object->value.encode_ref);
  drop_ref(L, &object->value.decode_ref);
  holt__object_release(object);
  return 0;
}

/* object_new(node, kind, name, options, key codec, value codec, patience) -> box; local reads wait at
 * most `patience` seconds for the state of this member */
static int l_object_new(lua_State *L) {
  struct lua_node *node = holt__node_of(L, 1);
  lua_Integer kind = luaL_checkinteger(L, 2);
  size_t name_len, options_len;
  const char *name = luaL_checklstring(L, 3, &name_len), *options = luaL_checklstring(L, 4, &options_len);
  luaL_argcheck(L, holt_kind_name((uint8_t)kind) != NULL, 2, "internal error: unknown object kind");
  luaL_argcheck(L, name_len > 0 && name_len < 256 && strlen(name) == name_len, 3,
                "a name must have 1 to 255 bytes");
  luaL_argcheck(L, options_len <= UINT16_MAX, 4, "too long");
  uint64_t patience_ms = lua_isnoneornil(L, 7) ? 0 : holt_lua_check_seconds(L, 7);
  lua_settop(L, 6);
  struct lua_object **box = lua_newuserdatauv(L, sizeof(void *), 2);
  struct lua_object *object = holt_alloc(sizeof *object);
  object->refs = 1;
  object->node = holt__node_retain(node);
  object->kind = (uint8_t)kind;
  object->patience_ms = patience_ms;
  object->key.encode_ref = object->key.decode_ref = LUA_NOREF;
  object->value.encode_ref = object->value.decode_ref = LUA_NOREF;
  object->watch_ref = object->self_ref = LUA_NOREF;
  uint8_t *copy = holt_alloc(options_len + 1);
  memcpy(copy, options, options_len);
  object->options = holt_buf(copy, options_len);
  memcpy(object->name, name, name_len);
  holt_list_init(&object->calls);
  holt_list_init(&object->watching);
  *box = object;
  lua_pushvalue(L, lua_upvalueindex(1));
  lua_setmetatable(L, -2);
  object->key = holt__read_codec(L, 5);
  object->value = holt__read_codec(L, 6);
  for (int i = 0; i < 2; i++) {
    lua_pushvalue(L, 5 + i);
    lua_setiuservalue(L, -2, 1 + i);
  }
  return 1;
}

/* object_close(box): changes are not reported any more; reads and writes answer `closed` */
static int l_object_close(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  unwatch(L, object);
  if (!object->is_closed && object->node->node != NULL) holt__object_calls_shut(object);
  object->is_closed = true;
  return 0;
}

/* object_watch(box, self, f | nil, most, topic, marks_replay): f of change.c for each later change; at most
 * so many wait */
static int l_object_watch(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  lua_Integer most = luaL_optinteger(L, 4, CHANGES_MAX);
  luaL_argcheck(L, most > 0, 4, "the limit of buffered changes must be above 0");
  static const char *const TOPICS[] = {"items", "results", "leases", NULL};
  int topic = luaL_checkoption(L, 5, TOPICS[TOPIC_ITEMS], TOPICS);
  bool marks_replay = lua_toboolean(L, 6);
  lua_settop(L, 3);
  if (lua_isnil(L, 3)) {
    unwatch(L, object);
    return 0;
  }
  luaL_checktype(L, 3, LUA_TFUNCTION);
  struct holt_cluster *cluster = holt__open_cluster(object->node, NULL);
  if (object->watch_ref != LUA_NOREF || cluster == NULL || object->is_closed) return 0;
  object->changes_max = holt_size((uint64_t)most);
  object->topic = (enum object_topic)topic;
  object->marks_replay = marks_replay && holt_node_client(object->node->node) == NULL;
  object->missed = 0;
  object->watch_ref = luaL_ref(L, LUA_REGISTRYINDEX);
  object->self_ref = luaL_ref(L, LUA_REGISTRYINDEX);
  holt__changes_follow(object);
  holt_cluster_watch(cluster, object->name, true);
  return 0;
}

/* object_about(box) -> node, kind, name, options, the id of the key codec or false for one in Lua, seconds
 * that a read may take */
static int l_object_about(lua_State *L) {
  const struct lua_object *object = holt__check_object(L, 1);
  lua_rawgeti(L, LUA_REGISTRYINDEX, object->node->self_ref);
  lua_pushstring(L, holt_kind_name(object->kind));
  lua_pushstring(L, object->name);
  lua_pushlstring(L, (const char *)object->options.data, object->options.len);
  if (object->key.encode_ref == LUA_NOREF)
    lua_pushinteger(L, object->key.id);
  else
    lua_pushboolean(L, 0);
  lua_pushnumber(L, (lua_Number)object->patience_ms / 1000);
  return 6;
}

/* object_encode(box, value, is_key) -> bytes | nil, err */
static int l_object_encode(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  bool is_key = lua_toboolean(L, 3);
  lua_settop(L, 2);
  struct holt_writer *scratch = &object->node->scratch.parts[0];
  struct holt_buf bytes = {0};
  struct holt_err err;
  int rc = is_key ? holt__key_bytes(L, object, 2, scratch, &bytes, &err)
                  : holt__value_bytes(L, object, 2, scratch, &bytes, &err);
  if (rc != 0) return holt_lua_fail(L, &err);
  lua_pushlstring(L, bytes.len > 0 ? (const char *)bytes.data : "", bytes.len);
  return 1;
}

/* object_decode(box, bytes, is_key) -> true, value | nil, err */
static int l_object_decode(lua_State *L) {
  lua_settop(L, 3);
  struct lua_object *object = holt__check_object(L, 1);
  struct holt_buf bytes = {0};
  bytes.data = (const uint8_t *)luaL_checklstring(L, 2, &bytes.len);
  struct holt_err err;
  lua_pushboolean(L, 1);
  int rc =
      lua_toboolean(L, 3) ? holt__key_push(L, object, bytes, &err) : holt__value_push(L, object, bytes, &err);
  return rc == 0 ? 2 : holt_lua_fail(L, &err);
}

void holt_binding_objects(lua_State *L) {
  static const luaL_Reg functions[] = {{"object_new", l_object_new},
                                       {"object_close", l_object_close},
                                       {"object_watch", l_object_watch},
                                       {"object_encode", l_object_encode},
                                       {"object_decode", l_object_decode},
                                       {"object_about", l_object_about},
                                       {NULL, NULL}};
  lua_createtable(L, 0, 1);
  holt_lua_set_finalizer(L, l_box_gc);
  holt__binding_look(L); /* with the same metatable as upvalue */
  holt__binding_lookups(L);
  holt__binding_writes(L);
  holt__binding_reserves(L);
  holt__binding_commands(L);
  holt__binding_txn(L);
  holt__binding_cluster_waits(L);
  holt__binding_freshness(L);
  holt__binding_jobs(L);
  holt__binding_job_forms(L);
  holt__binding_runs(L);
  holt__binding_renewals(L);
  holt__binding_constants(L);
  holt__binding_records(L);
  holt__binding_copy_entries(L);
  holt__binding_copy_folder(L);
  holt__binding_copy_tracker(L);
  luaL_setfuncs(L, functions, 1);
}
