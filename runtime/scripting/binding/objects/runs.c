/* runs.c - the entries of a leased run. At a member: searches for ended runs, and for what a run has left.
 *
 * A search collects its finds in the node's scratch space, packed, so that no Lua error can jump over
 * it. */
#include <string.h>

#include "consensus/clients/clients.h"
#include "objects/collections/catalog.h"
#include "objects/jobs/by_prefix.h"
#include "objects/runs/open_run.h"
#include "objects/runs/search.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/cluster/hand_over.h"
#include "scripting/binding/objects/object_impl.h"

struct finds {
  struct holt_writer *out;
  lua_Integer left;   /* How many more are wanted. */
  const char *object; /* The one that is being searched. */
  size_t prefix_len;
};

/* The state of the node at index 1, or NULL with `err`. The last argument is the most finds. */
static struct holt_collections *begin(lua_State *L, int last, struct finds *finds, struct holt_err *err) {
  struct lua_node *node = holt__node_of(L, 1);
  *finds = (struct finds){.out = &node->scratch.parts[0], .left = luaL_checkinteger(L, last)};
  luaL_argcheck(L, finds->left > 0, last, "internal error: the limit must be above 0");
  luaL_argcheck(L, !holt__has_readers(node), 1, "internal error: this node is not a member");
  struct holt_cluster *cluster = holt__open_cluster(node, err);
  if (cluster == NULL) return NULL;
  finds->out->len = 0;
  return holt_cluster_collections(cluster);
}

static int push_finds(lua_State *L, const struct finds *finds) {
  lua_pushlstring(L, finds->out->len > 0 ? (const char *)finds->out->data : "", finds->out->len);
  return 1;
}

static bool position_cb(void *arg, struct holt_buf position) {
  struct finds *finds = arg;
  holt_write_sized(finds->out, position);
  return --finds->left > 0;
}

/* runs_ended(node, map, state, tenant, is_by_time, from, most) -> positions, each "<s4" | nil, err */
static int l_runs_ended(lua_State *L) {
  const char *name = luaL_checkstring(L, 2);
  struct holt_run_list list = {.state = luaL_checkoption(L, 3, NULL, holt_run_state_names),
                               .tenant = holt__check_buf(L, 4),
                               .is_by_time = lua_toboolean(L, 5)};
  luaL_argcheck(L, list.tenant.len <= UINT8_MAX, 4, "too long");
  struct holt_buf from = holt__check_buf(L, 6);
  struct finds finds;
  struct holt_err err;
  struct holt_collections *all = begin(L, 7, &finds, &err);
  if (all == NULL) return holt_lua_fail(L, &err);
  const struct holt_object *map = holt_collections_find(all, name);
  if (map != NULL && map->kind == HOLT_KIND_MAP) holt_runs_find(map, &list, from, position_cb, &finds);
  return push_finds(L, &finds);
}

static bool child_cb(void *arg, struct holt_buf id) {
  struct finds *finds = arg;
  holt_write_sized(finds->out, holt_buf_text(finds->object));
  return position_cb(finds, id);
}

/* runs_children(node, workflow, id, most) -> the map and id of each ended child, "<s4s4" | nil, err */
static int l_runs_children(lua_State *L) {
  struct holt_buf workflow = holt__check_buf(L, 2), id = holt__check_buf(L, 3);
  struct finds finds;
  struct holt_err err;
  struct holt_collections *all = begin(L, 4, &finds, &err);
  if (all == NULL) return holt_lua_fail(L, &err);
  const struct holt_object *map = NULL;
  while (finds.left > 0 && (map = holt_catalog_next(all, HOLT_KIND_MAP, "workflow.", map)) != NULL) {
    finds.object = map->name;
    holt_runs_find_children(map, workflow, id, child_cb, &finds);
  }
  return push_finds(L, &finds);
}

/* An id with a further slash is that of a child of `w:each`, or it belongs to a run with a longer id. The
 * caller tells them apart, so they do not count. */
static bool job_cb(void *arg, enum holt_job_form form, struct holt_buf id, uint64_t number) {
  struct finds *finds = arg;
  bool is_own = memchr(id.data + finds->prefix_len, '/', id.len - finds->prefix_len) == NULL;
  if (!is_own && strncmp(finds->object, "workflow.", strlen("workflow.")) != 0) return true;
  holt_write_sized(finds->out, holt_buf_text(finds->object));
  holt_write_sized(finds->out, id);
  holt_write_u8(finds->out, (uint8_t)(form + 1));
  holt_write_u64(finds->out, number);
  return !is_own || --finds->left > 0;
}

/* runs_jobs(node, prefix, most) -> the queue, id, form and number of each job, "<s4s4Bi8" | nil, err */
static int l_runs_jobs(lua_State *L) {
  struct holt_buf prefix = holt__check_buf(L, 2);
  luaL_argcheck(L, prefix.len > 0, 2, "empty");
  struct finds finds;
  struct holt_err err;
  struct holt_collections *all = begin(L, 3, &finds, &err);
  if (all == NULL) return holt_lua_fail(L, &err);
  finds.prefix_len = prefix.len;
  const struct holt_object *queue = NULL;
  while (finds.left > 0 && (queue = holt_catalog_next(all, HOLT_KIND_QUEUE, "", queue)) != NULL) {
    finds.object = queue->name;
    holt_queue_find_by_prefix(queue, prefix, job_cb, &finds);
  }
  return push_finds(L, &finds);
}

/* Append the entries of a run to `out`, if this node has them at hand. */
static void write_entries(struct lua_object *map, struct holt_buf id, uint64_t fence,
                          struct holt_writer *out) {
  struct holt_object *there;
  struct holt_err err;
  int rc = holt__object_find(map, &there, &err);
  if (rc == 0) holt_open_run_write(there, id, out);
  struct holt_client *client = rc == HOLT_EAGAIN ? holt_node_client(map->node->node) : NULL;
  struct holt_item *sent = client != NULL ? holt_client_take_run(client, fence) : NULL;
  if (sent != NULL && sent->value_len > 0) holt_write_bytes(out, holt_item_value(sent).data, sent->value_len);
  holt_item_drop(sent);
}

/* run_entries(box, id, fence) -> a list of { key, value, revision } | nothing: the run must be read */
static int l_run_entries(lua_State *L) {
  struct lua_object *map = holt__check_object(L, 1);
  struct holt_writer *out = &map->node->scratch.parts[0];
  out->len = 0;
  write_entries(map, holt__check_buf(L, 2), (uint64_t)luaL_checkinteger(L, 3), out);
  if (out->len == 0) return 0;
  size_t len = out->len; /* A codec may use the scratch space, so the bytes move to the stack. */
  struct holt_reader in = holt_reader(holt_buf(lua_pushlstring(L, (const char *)out->data, len), len));
  lua_createtable(L, 1, 0);
  for (lua_Integer i = 1; holt_reader_left(&in) > 0; i++) {
    struct holt_run_entry entry;
    struct holt_err err;
    lua_createtable(L, 0, 3);
    if (!holt_open_run_read(&in, &entry) || holt__value_push(L, map, entry.value, &err) != 0) return 0;
    lua_setfield(L, -2, "value");
    holt__set_buf(L, "key", entry.key);
    holt__set_integer(L, "revision", entry.revision);
    lua_rawseti(L, -2, i);
  }
  return 1;
}

void holt__binding_runs(lua_State *L) {
  static const luaL_Reg functions[] = {{"run_entries", l_run_entries},
                                       {"runs_ended", l_runs_ended},
                                       {"runs_children", l_runs_children},
                                       {"runs_jobs", l_runs_jobs},
                                       {NULL, NULL}};
  holt__object_functions(L, functions);
}
