/* rebuild.c - the Lua functions for backups and members' folders: copies of a running state, states read from
 * a backup or folder, and files that are written under a temporary name, synced and renamed. */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "env/file.h"
#include "env/owner.h"
#include "scripting/binding/base/listed_size.h"
#include "scripting/binding/base/node.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/script/encoding.h"

#define COPY  "holt.copy"
#define STATE "holt.state"

enum { PIECE_MAX = 3 << 20 };

/* --- A copy of a running node's state ------------------------------------------------------------------ */

struct copy {
  struct lua_node *node; /* counted; NULL once closed */
  struct holt_cluster_copy *copy;
};

static int l_copy_close(lua_State *L) {
  struct copy *copy = luaL_checkudata(L, 1, COPY);
  if (copy->node == NULL) return 0;
  holt_cluster_copy_free(copy->copy, holt__open_cluster(copy->node, NULL));
  holt__node_release(copy->node);
  copy->node = NULL;
  return 0;
}

/* copy:read(bytes) -> the next bytes as base64; "" at the end | nil, err */
static int l_copy_read(lua_State *L) {
  struct copy *copy = luaL_checkudata(L, 1, COPY);
  lua_Integer most = luaL_checkinteger(L, 2);
  luaL_argcheck(L, most > 0 && most <= PIECE_MAX, 2, "internal error: invalid piece size");
  if (copy->node == NULL) return holt_lua_fail_code(L, HOLT_ECLOSED);
  uint8_t *bytes = lua_newuserdatauv(L, (size_t)most, 0);
  holt__push_base64(L, holt_buf(bytes, holt_cluster_copy_read(copy->copy, bytes, (size_t)most)));
  return 1;
}

/* copy:size() -> bytes in all */
static int l_copy_size(lua_State *L) {
  struct copy *copy = luaL_checkudata(L, 1, COPY);
  lua_pushinteger(L, copy->node == NULL ? 0 : (lua_Integer)holt_cluster_copy_size(copy->copy));
  return 1;
}

/* The member may lack the state for good, so the error has the cause if one is known. */
static int fail_without_state(lua_State *L, struct holt_cluster *cluster) {
  struct holt_cluster_status *status = holt_alloc(sizeof *status);
  struct holt_err err;
  holt_cluster_status(cluster, status);
  holt_err_set(&err, HOLT_EAGAIN, "this node does not have the cluster's state yet%s%s",
               status->problem[0] != '\0' ? "; " : "", status->problem);
  free(status);
  return holt_lua_fail(L, &err);
}

/* cluster_copy(node) -> copy | nil, err */
static int l_cluster_copy(lua_State *L) {
  struct lua_node *node = holt__node_of(L, 1);
  struct holt_err err;
  struct copy *copy = lua_newuserdatauv(L, sizeof *copy, 0);
  *copy = (struct copy){0};
  luaL_setmetatable(L, COPY);
  struct holt_cluster *cluster = holt__open_cluster(node, &err);
  if (cluster == NULL) return holt_lua_fail(L, &err);
  if (!holt_cluster_has_state(cluster)) return fail_without_state(L, cluster);
  copy->copy = holt_cluster_copy_new(cluster, (uint64_t)holt_env_wall_s(holt_script_env(holt_script_of(L))));
  copy->node = holt__node_retain(node);
  return 1;
}

/* --- A state in hand ----------------------------------------------------------------------------------- */

struct state {
  struct holt_cluster_state *state; /* NULL once closed */
};

static struct holt_cluster_state *check_state(lua_State *L) {
  struct state *state = luaL_checkudata(L, 1, STATE);
  luaL_argcheck(L, state->state != NULL, 1, "internal error: the cluster state is closed");
  return state->state;
}

static int l_state_close(lua_State *L) {
  struct state *state = luaL_checkudata(L, 1, STATE);
  if (state->state != NULL) holt_cluster_state_free(state->state);
  state->state = NULL;
  return 0;
}

static int answer(lua_State *L, int rc, const struct holt_err *err) {
  if (rc != 0) return holt_lua_fail(L, err);
  lua_pushboolean(L, 1);
  return 1;
}

/* state_new() -> an empty one */
static int l_state_new(lua_State *L) {
  struct state *state = lua_newuserdatauv(L, sizeof *state, 0);
  state->state = NULL;
  luaL_setmetatable(L, STATE);
  state->state = holt_cluster_state_new(holt_script_env(holt_script_of(L)));
  return 1;
}

/* state:load(folder) -> true | nil, err */
static int l_state_load(lua_State *L) {
  struct holt_err err = {0};
  return answer(L, holt_cluster_state_load(check_state(L), luaL_checkstring(L, 2), &err), &err);
}

/* state:feed(bytes), state:finish() -> true | nil, err */
static int l_state_feed(lua_State *L) {
  struct holt_err err = {0};
  struct holt_cluster_state *state = check_state(L);
  struct holt_buf bytes = holt__check_buf(L, 2);
  return answer(L, holt_cluster_state_feed(state, bytes, &err), &err);
}

static int l_state_finish(lua_State *L) {
  struct holt_err err = {0};
  return answer(L, holt_cluster_state_finish(check_state(L), &err), &err);
}

/* state:settle(folder, cluster, is_replaced?, above?) -> true | nil, err */
static int l_state_settle(lua_State *L) {
  struct holt_err err = {0};
  struct holt_cluster_state *state = check_state(L);
  const char *path = luaL_checkstring(L, 2), *name = luaL_checkstring(L, 3);
  luaL_argcheck(L, holt_cluster_state_collections(state) != NULL, 1,
                "internal error: no cluster state has been loaded yet");
  uint64_t above = (uint64_t)luaL_optinteger(L, 5, 0);
  luaL_argcheck(L, above <= HOLT_CLUSTER_EPOCH_MAX, 5, "internal error: the revision is too large");
  holt_cluster_state_begin_above(state, above);
  return answer(L, holt_cluster_state_settle(state, path, name, lua_toboolean(L, 4), &err), &err);
}

static void push_objects(lua_State *L, struct holt_collections *collections) {
  lua_newtable(L);
  for (size_t i = 0; i < holt_collections_count(collections); i++) {
    const struct holt_object *object = holt_collections_at(collections, i);
    lua_createtable(L, 0, 3);
    holt__set_text(L, "name", object->name);
    holt__set_text(L, "kind", holt_kind_name(object->kind));
    holt__set_integer(L, "size", holt__listed_size(object));
    if (object->kind == HOLT_KIND_COUNTER) holt__set_integer(L, "number", object->numbers[0]);
    lua_rawseti(L, -2, (lua_Integer)i + 1);
  }
}

/* state:about() -> { cluster, node, term, commit, last, last_term, time, rolled_back, members, objects,
 * epoch, epoch_guessed } */
static int l_state_about(lua_State *L) {
  struct holt_cluster_state *state = check_state(L);
  const struct holt_cluster_found *found = holt_cluster_state_found(state);
  lua_createtable(L, 0, 10);
  holt__set_text(L, "cluster", found->cluster);
  holt__set_text(L, "node", found->node);
  holt__set_integer(L, "term", found->term);
  holt__set_integer(L, "commit", found->commit);
  holt__set_integer(L, "last", found->last);
  holt__set_integer(L, "last_term", found->last_term);
  holt__set_integer(L, "time", found->wall_s);
  holt__set_bool(L, "rolled_back", found->is_rolled_back);
  holt__set_integer(L, "epoch", found->epoch);
  holt__set_bool(L, "epoch_guessed", found->is_epoch_guessed);
  lua_createtable(L, (int)found->member_count, 0);
  for (uint32_t i = 0; i < found->member_count; i++) {
    lua_createtable(L, 0, 3);
    holt__set_text(L, "name", found->members[i].name);
    holt__set_text(L, "address", found->members[i].address);
    holt__set_bool(L, "self", found->members[i].is_self);
    lua_rawseti(L, -2, (lua_Integer)i + 1);
  }
  lua_setfield(L, -2, "members");
  struct holt_collections *collections = holt_cluster_state_collections(state);
  if (collections != NULL) {
    push_objects(L, collections);
    lua_setfield(L, -2, "objects");
  }
  return 1;
}

/* --- Files that are whole or not there ----------------------------------------------------------------- */

static int run_ops(lua_State *L, const char *folder, const struct holt_file_op *ops, size_t count) {
  struct holt_err err = {0};
  struct holt_dir *dir;
  int rc = holt_dir_open(holt_script_env(holt_script_of(L)), folder, &dir, &err);
  if (rc == 0) {
    rc = holt_dir_run(dir, ops, count, &err);
    holt_dir_drop(dir);
  }
  return answer(L, rc, &err);
}

/* file_begin(folder, name) -> true | nil, err: an empty file, for this user alone */
static int l_file_begin(lua_State *L) {
  struct holt_file_op op = {.type = HOLT_FILE_CREATE, .name = luaL_checkstring(L, 2)};
  return run_ops(L, luaL_checkstring(L, 1), &op, 1);
}

/* file_settle(folder, name, to) -> true | nil, err: sync the file, then rename it to `to` */
static int l_file_settle(lua_State *L) {
  const char *folder = luaL_checkstring(L, 1), *name = luaL_checkstring(L, 2), *to = luaL_checkstring(L, 3);
  struct holt_file_op ops[] = {{.type = HOLT_FILE_SYNC, .name = name},
                               {.type = HOLT_FILE_RENAME, .name = name, .to = to},
                               {.type = HOLT_FILE_SYNC_DIR}};
  return run_ops(L, folder, ops, sizeof ops / sizeof ops[0]);
}

/* make_files_for_owner(folder) -> boolean: see env/owner.h */
static int l_make_files_for_owner(lua_State *L) {
  lua_pushboolean(L, holt_owner_choose(luaL_checkstring(L, 1)));
  return 1;
}

/* file_owner(path) -> user id | nil */
static int l_file_owner(lua_State *L) {
  uint32_t user;
  if (!holt_owner_find(luaL_checkstring(L, 1), &user)) return 0;
  lua_pushinteger(L, user);
  return 1;
}

void holt_binding_rebuild(lua_State *L) {
  static const luaL_Reg copy[] = {
      {"read", l_copy_read}, {"size", l_copy_size}, {"close", l_copy_close}, {NULL, NULL}};
  static const luaL_Reg state[] = {{"load", l_state_load},
                                   {"feed", l_state_feed},
                                   {"finish", l_state_finish},
                                   {"settle", l_state_settle},
                                   {"about", l_state_about},
                                   {"close", l_state_close},
                                   {NULL, NULL}};
  static const luaL_Reg functions[] = {{"cluster_copy", l_cluster_copy},
                                       {"state_new", l_state_new},
                                       {"file_begin", l_file_begin},
                                       {"file_settle", l_file_settle},
                                       {"make_files_for_owner", l_make_files_for_owner},
                                       {"file_owner", l_file_owner},
                                       {NULL, NULL}};
  holt__make_closable(L, COPY, copy, l_copy_close);
  holt__make_closable(L, STATE, state, l_state_close);
  luaL_setfuncs(L, functions, 0);
}
