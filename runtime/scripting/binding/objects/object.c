/* object.c - which shared object a handle means, and what stands against it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "consensus/clients/clients.h"
#include "scripting/binding/objects/object_impl.h"
#include "scripting/binding/script/determinism.h"

void holt__objects_init(struct lua_node *node) {
  node->objects = holt_alloc(sizeof *node->objects);
  holt_list_init(&node->objects->calls);
  holt_list_init(&node->objects->reserves);
}

struct holt_limit *holt__objects_limit(struct lua_node *node) {
  return &node->objects->limit;
}

/* --- The box ------------------------------------------------------------------------------------------- */

/* Upvalue 1 of the running function is the metatable of the box. */
struct lua_object *holt__check_object(lua_State *L, int index) {
  holt__note_read(L, "object");
  struct lua_object **box = lua_touserdata(L, index);
  if (box != NULL && lua_getmetatable(L, index)) {
    bool is_ours = lua_rawequal(L, -1, lua_upvalueindex(1));
    lua_pop(L, 1);
    if (is_ours && *box != NULL) return *box;
  }
  luaL_typeerror(L, index, "object");
  return NULL;
}

void holt__object_release(struct lua_object *object) {
  if (--object->refs > 0) return;
  free((void *)(uintptr_t)object->options.data);
  holt__node_release(object->node);
  free(object);
}

/* --- Finding what it means ----------------------------------------------------------------------------- */

static void describe_codec(char *out, size_t cap, uint8_t id) {
  static const char *const names[] = {"raw", "msgpack", "json", "protobuf"};
  if (id < sizeof names / sizeof names[0])
    snprintf(out, cap, "%s", names[id]);
  else
    snprintf(out, cap, "custom codec %u", id);
}

/* Two codecs, then for some fields their own: id, length, name. */
static void describe_options(char *out, size_t cap, struct holt_buf options) {
  struct holt_reader in = holt_reader(options);
  char key[24], value[24];
  describe_codec(key, sizeof key, holt_read_u8(&in));
  describe_codec(value, sizeof value, holt_read_u8(&in));
  size_t len = (size_t)snprintf(out, cap, "keys %s, values %s", key, value);
  while (holt_reader_left(&in) > 0 && len < cap) {
    describe_codec(value, sizeof value, holt_read_u8(&in));
    struct holt_buf name = holt_read_bytes(&in, holt_read_u8(&in));
    len +=
        (size_t)snprintf(out + len, cap - len, ", '%.*s' %s", (int)name.len, (const char *)name.data, value);
  }
}

int holt__object_blame(const struct lua_object *object, int code, struct holt_err *err) {
  struct holt_cluster *cluster = holt__open_cluster(object->node, err);
  if (cluster == NULL) return HOLT_ECLOSED;
  const struct holt_object *there = holt_cluster_describe(cluster, object->name);
  const char *kind = holt_kind_name(object->kind);
  if (there != NULL && code == HOLT_EWRONGKIND)
    return holt_err_set(err, code, "%s '%s': there is a %s of this name; give the %s another name", kind,
                        object->name, holt_kind_name(there->kind), kind);
  if (there != NULL && code == HOLT_EOPTIONS) {
    char theirs[120], ours[120];
    describe_options(theirs, sizeof theirs, there->options);
    describe_options(ours, sizeof ours, object->options);
    return holt_err_set(err, code,
                        "%s '%s' was made with other options (%s) than here (%s); give the same ones on "
                        "every node, or another name",
                        kind, object->name, theirs, ours);
  }
  return holt_err_set(err, code, "%s '%s': %s", kind, object->name, holt_err_text(code));
}

int holt__object_find(struct lua_object *object, struct holt_object **out, struct holt_err *err) {
  struct lua_node *node = object->node;
  if (object->is_closed)
    return holt_err_set(err, HOLT_ECLOSED, "this handle of %s '%s' is closed", holt_kind_name(object->kind),
                        object->name);
  struct holt_cluster *cluster = holt__open_cluster(node, err);
  if (cluster == NULL) return HOLT_ECLOSED;
  uint64_t ended = holt_collections_ended(holt_cluster_collections(cluster));
  *out = object->found;
  if (object->found != NULL && object->epoch == node->objects->epoch && object->ended == ended) return 0;
  object->found = *out = NULL;
  if (!holt_cluster_has_state(cluster) || holt_node_client(node->node) != NULL)
    return holt_err_code(err, HOLT_EAGAIN);
  struct holt_object *there = holt_collections_find(holt_cluster_collections(cluster), object->name);
  if (there == NULL) return 0;
  if (there->kind != object->kind) return holt__object_blame(object, HOLT_EWRONGKIND, err);
  struct holt_buf ours = object->options, theirs = there->options;
  bool is_same = ours.len == theirs.len && memcmp(ours.data, theirs.data, ours.len) == 0;
  if (ours.len > 0 && !is_same) return holt__object_blame(object, HOLT_EOPTIONS, err);
  object->found = *out = there;
  object->epoch = node->objects->epoch;
  object->ended = ended;
  return 0;
}

int holt__object_room(struct lua_node *node, const struct lua_object *object, struct holt_err *err) {
  struct holt_cluster *cluster = holt__open_cluster(node, NULL);
  if (cluster == NULL || !holt_cluster_has_state(cluster)) return 0;
  struct holt_collections *collections = holt_cluster_collections(cluster);
  size_t count = holt_collections_count(collections);
  if (count < node->objects->limit.max || holt_collections_find(collections, object->name) != NULL) return 0;
  node->objects->limit.reached++;
  return holt_err_set(err, HOLT_ELIMIT,
                      "%s '%s' is not made: the cluster has %zu shared objects, which is the limit; "
                      "destroy unneeded objects, use keys of one map in place of many objects, or raise the "
                      "option max_objects",
                      holt_kind_name(object->kind), object->name, count);
}

void holt__object_functions(lua_State *L, const luaL_Reg *functions) {
  lua_pushvalue(L, -2);
  lua_pushvalue(L, -2);
  luaL_setfuncs(L, functions, 1);
  lua_pop(L, 1);
}
