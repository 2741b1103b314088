/* cluster.c - a node's place in its cluster as Lua sees it: settings and status. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "consensus/clients/clients.h"
#include "consensus/cluster/backend.h"
#include "consensus/cluster/proxy.h"
#include "objects/collections/catalog.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/cluster/cluster.h"
#include "scripting/binding/cluster/hand_over.h"
#include "scripting/binding/cluster/quota.h"
#include "scripting/binding/cluster/scrub.h"
#include "scripting/binding/script/determinism.h"

/* --- Settings ------------------------------------------------------------------------------------------ */

/* The text is anchored below the table on top. */
static const char *field_text(lua_State *L, const char *name, const char *otherwise) {
  if (lua_getfield(L, -1, name) == LUA_TNIL) {
    lua_pop(L, 1);
    return otherwise;
  }
  const char *text = luaL_checkstring(L, -1);
  lua_insert(L, -2);
  return text;
}

void holt__cluster_config(lua_State *L, struct holt_node_config *node) {
  struct holt_cluster_config *config = &node->cluster;
  luaL_checkstack(L, 10, NULL);
  if (lua_getfield(L, 1, "cluster") == LUA_TNIL) {
    lua_pop(L, 1);
    return;
  }
  luaL_checktype(L, -1, LUA_TTABLE);
  config->election_ms = holt__option_ms(L, -1, "election_timeout", config->election_ms);
  config->heartbeat_ms = holt__option_ms(L, -1, "heartbeat", config->heartbeat_ms);
  config->members = (uint32_t)holt__option_integer(L, -1, "members", config->members);
  config->can_lead = holt__option_bool(L, -1, "can_lead", config->can_lead);
  config->is_voter = holt__option_bool(L, -1, "voter", config->is_voter);
  config->may_be_one_off = !holt__option_bool(L, -1, "voter", false);
  config->may_begin_alone = holt__option_bool(L, -1, "begin_alone", false);
  config->priority = (uint8_t)holt__option_integer(L, -1, "priority", config->priority);
  config->snapshot_entries = holt__option_integer(L, -1, "snapshot_threshold", config->snapshot_entries);
  config->state_bytes_max = holt__option_integer(L, -1, "max_state_bytes", config->state_bytes_max);
  config->entry_bytes_max = (uint32_t)holt__option_integer(L, -1, "max_entry_bytes", config->entry_bytes_max);
  config->barred_version = (uint8_t)holt__option_integer(L, -1, "barred_version", 0);
  config->is_client = holt__option_bool(L, -1, "client", false);
  config->has_slow_heartbeat = holt__option_bool(L, -1, "slow_heartbeat", false);
  config->client_timeout_ms = holt__option_ms(L, -1, "client_timeout", config->client_timeout_ms);
  config->name = field_text(L, "name", "default");
  node->advertise = field_text(L, "address", "");
  config->directory = field_text(L, "directory", NULL);
}

/* --- Status -------------------------------------------------------------------------------------------- */

/* The forms of status_list.h. */
#define set_integer holt__set_integer
#define set_boolean holt__set_bool
#define set_seconds holt__set_seconds

static void set_nonzero(lua_State *L, const char *name, uint64_t value) {
  if (value != 0) holt__set_integer(L, name, value);
}

static void set_text(lua_State *L, const char *name, const char *text) {
  if (text[0] == '\0') return;
  holt__set_text(L, name, text);
}

static void set_hex(lua_State *L, const char *name, uint64_t value) {
  if (value != 0) holt__set_hex(L, name, value);
}

static void set_clock(lua_State *L, int64_t offset_ms) {
  holt__set_number(L, "clock_offset", (lua_Number)offset_ms / 1000.0);
  holt__set_bool(L, "clock_wrong", llabs(offset_ms) > HOLT_CLOCK_WRONG_MS);
}

static void set_health(lua_State *L, struct holt_diagnosis diagnosis) {
  set_text(L, "health", holt_health_name(diagnosis.health));
  set_text(L, "health_reason", holt_health_reason(diagnosis));
}

static void push_member(lua_State *L, const struct holt_cluster_member *member, uint64_t last) {
  lua_createtable(L, 0, 11);
  set_text(L, "name", member->name);
  set_text(L, "address", member->address);
  set_hex(L, "id", member->id);
  set_text(L, "role",
           member->role == HOLT_RAFT_LEARNER || member->role == HOLT_RAFT_DEMOTED ? "learner" : "voter");
  holt__set_bool(L, "self", member->is_self);
  holt__set_bool(L, "leader", member->is_leader);
  holt__set_bool(L, "linked", member->is_self || member->is_linked);
  holt__set_bool(L, "can_lead", member->can_lead);
  if (member->holds_version) holt__set_bool(L, "holds_version", true);
  if (member->older_version != 0) holt__set_integer(L, "older_version", member->older_version);
  if (member->has_clock) set_clock(L, member->clock_offset_ms);
  if (member->is_linked) set_health(L, member->diagnosis);
  if (!member->is_linked || member->match > 0) holt__set_seconds(L, "last_heard", member->last_heard_ms);
  if (member->match == 0) return; /* known at the leader only */
  holt__set_integer(L, "match", member->match);
  holt__set_integer(L, "lag", last > member->match ? last - member->match : 0);
}

static void set_version(lua_State *L, const struct holt_cluster_status *status) {
  holt__set_integer(L, "version", status->version);
  holt__set_integer(L, "newest_version", HOLT_COLLECTIONS_VERSION);
  holt__set_bool(L, "version_held", status->is_version_held);
}

static void push_status(lua_State *L, const struct holt_cluster_status *status) {
  lua_createtable(L, 0, 20);
#define FIELD(type, member, key, form) set_##form(L, key, status->member);
#define TEXT(size, member, key)        set_text(L, key, status->member);
  HOLT_CLUSTER_STATUS_FIELDS(FIELD, TEXT)
#undef FIELD
#undef TEXT
  if (strcmp(status->state, "connecting") != 0) set_health(L, status->diagnosis);
  if (status->version != 0) set_version(L, status);
  lua_createtable(L, (int)status->member_count, 0);
  for (uint32_t i = 0; i < status->member_count; i++) {
    push_member(L, &status->members[i], status->last);
    lua_rawseti(L, -2, (lua_Integer)i + 1);
  }
  lua_setfield(L, -2, "members");
}

/* cluster_status(node) -> table | nil, err */
static int l_status(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  struct holt_err err;
  struct holt_cluster *cluster = holt__open_cluster(node, &err);
  if (cluster == NULL) return holt_lua_fail(L, &err);
  struct holt_cluster_status *status = lua_newuserdatauv(L, sizeof *status, 0);
  holt_cluster_status(cluster, status);
  push_status(L, status);
  struct holt_time_of_day time = holt_day_clock_read(holt_cluster_day_clock(cluster));
  if (time.state != HOLT_TIME_UNKNOWN) set_clock(L, time.offset_ms);
  if (holt_node_server(node->node) != NULL) holt__quota_add_status(L, cluster);
  return 1;
}

/* cluster_time(node) -> seconds since 1970, state. Without an open cluster it is the node's own clock. */
static int l_time(lua_State *L) {
  holt__note_read(L, "clock");
  static const char *const STATES[] = {"unknown", "partial", "agreed"};
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  struct holt_time_of_day time = {.state = HOLT_TIME_AGREED};
  if (cluster != NULL)
    time = holt_day_clock_read(holt_cluster_day_clock(cluster));
  else
    time.now_s = holt_env_wall_s(holt_script_env(holt_script_of(L)));
  lua_pushnumber(L, time.now_s);
  lua_pushstring(L, STATES[time.state]);
  return 2;
}

/* cluster_is_leader(node) */
static int l_is_leader(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  lua_pushboolean(L, cluster != NULL && holt_cluster_is_leader(cluster));
  return 1;
}

/* cluster_has_leader(node) */
static int l_has_leader(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  lua_pushboolean(L, cluster != NULL && holt_cluster_has_leader(cluster));
  return 1;
}

/* cluster_is_unfit(node): whether this member, or the member of this client, is stalled or has failed */
static int l_is_unfit(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  lua_pushboolean(L, cluster != NULL && holt_cluster_health(cluster).health >= HOLT_STALLED);
  return 1;
}

/* cluster_watch_status(node, boolean): see holt_cluster_watch_status */
static int l_watch_status(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  if (cluster != NULL) holt_cluster_watch_status(cluster, lua_toboolean(L, 2));
  return 0;
}

/* cluster_announce_stop(node, "draining" | "drained") */
static int l_announce_stop(lua_State *L) {
  static const char *const NAMES[] = {"draining", "drained", NULL};
  static const enum holt_stop_phase PHASES[] = {HOLT_STOP_DRAINING, HOLT_STOP_DRAINED};
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  enum holt_stop_phase phase = PHASES[luaL_checkoption(L, 2, NULL, NAMES)];
  if (cluster != NULL) holt_cluster_announce_stop(cluster, phase);
  return 0;
}

/* cluster_is_needed(node): see holt_cluster_is_needed */
static int l_is_needed(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  lua_pushboolean(L, cluster != NULL && holt_cluster_is_needed(cluster));
  return 1;
}

/* cluster_has_state(node): whether its objects can be read here */
static int l_has_state(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  lua_pushboolean(L, cluster != NULL && holt_cluster_has_state(cluster));
  return 1;
}

/* cluster_member(node, id) -> name | nil; cluster_member(node, name) -> id | nil */
static int l_member(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  if (cluster == NULL) return 0;
  if (lua_isinteger(L, 2)) {
    const char *name = holt_cluster_member_name(cluster, (uint64_t)lua_tointeger(L, 2));
    if (name == NULL || name[0] == '\0') return 0;
    lua_pushstring(L, name);
    return 1;
  }
  uint64_t id = holt_cluster_member_id(cluster, luaL_checkstring(L, 2));
  if (id == 0) return 0;
  lua_pushinteger(L, (lua_Integer)id);
  return 1;
}

/* cluster_id(node) -> id of the cluster, as an integer | nil */
static int l_id(lua_State *L) {
  struct lua_node *node = holt__check_node(L, 1);
  const struct holt_cluster *cluster = holt__open_cluster(node, NULL);
  if (cluster == NULL) return 0;
  const struct holt_client *client = holt_node_client(node->node);
  uint64_t id = client != NULL ? holt_client_cluster_id(client) : holt_cluster_id(cluster);
  if (id == 0) return 0;
  lua_pushinteger(L, (lua_Integer)id);
  return 1;
}

/* cluster_self(node) -> id of this member, as an integer | nil */
static int l_self(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  uint64_t id = cluster != NULL ? holt_cluster_self(cluster) : 0;
  if (id == 0) return 0;
  lua_pushinteger(L, (lua_Integer)id);
  return 1;
}

/* Put the description of an object into the list on top. */
static void add_object(lua_State *L, const struct holt_object *object, lua_Integer place) {
  lua_createtable(L, 0, 4);
  set_text(L, "name", object->name);
  set_text(L, "kind", holt_kind_name(object->kind));
  holt__set_integer(L, "size", holt_object_size(object));
  holt__set_integer(L, "bytes", holt_object_bytes(object));
  holt__set_integer(L, "state_bytes", object->counted_bytes);
  holt__set_integer(L, "revision", object->revision);
  holt__set_buf(L, "options", object->options);
  lua_rawseti(L, -2, place);
}

/* Push the list of the objects that the arguments kind, prefix and most of cluster_objects select. */
static int push_of_kind(lua_State *L, struct holt_collections *collections) {
  lua_Integer kind = luaL_checkinteger(L, 4);
  luaL_argcheck(L, kind > 0 && kind < HOLT_KINDS, 4, "unknown object kind");
  const char *prefix = luaL_optstring(L, 5, "");
  lua_Integer most = luaL_optinteger(L, 6, LUA_MAXINTEGER);
  lua_newtable(L);
  const struct holt_object *object = NULL;
  for (lua_Integer i = 0; i < most; i++) {
    object = holt_catalog_next(collections, (uint8_t)kind, prefix, object);
    if (object == NULL) break;
    add_object(L, object, i + 1);
  }
  return 1;
}

/* cluster_objects(node, name?, is_needed?, kind?, prefix?, most?) -> { { name, kind, size }, … }: all, the
 * one of that name, or the first of a kind whose names have the prefix */
static int l_objects(lua_State *L) {
  const struct lua_node *node = holt__check_node(L, 1);
  if (holt__has_readers(node)) return holt__hand_over(L, node, "cluster_objects", 6);
  struct holt_err err;
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), &err);
  if (cluster == NULL) return holt_lua_fail(L, &err);
  struct holt_collections *collections = holt_cluster_collections(cluster);
  if (!lua_isnoneornil(L, 4)) return push_of_kind(L, collections);
  const char *name = luaL_optstring(L, 2, NULL);
  lua_newtable(L);
  if (name != NULL) {
    const struct holt_object *object = holt_collections_find(collections, name);
    if (object != NULL) add_object(L, object, 1);
    return 1;
  }
  for (size_t i = 0; i < holt_collections_count(collections); i++)
    add_object(L, holt_collections_at(collections, i), (lua_Integer)i + 1);
  return 1;
}

/* cluster_rejoin(node) */
static int l_rejoin(lua_State *L) {
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), NULL);
  if (cluster != NULL) holt_cluster_rejoin(cluster);
  return 0;
}

/* cluster_lift_hold(node) -> true | nil, err: the leader is asked */
static int l_lift_hold(lua_State *L) {
  struct holt_err err;
  struct holt_cluster *cluster = holt__open_cluster(holt__check_node(L, 1), &err);
  if (cluster == NULL || holt_cluster_lift_hold(cluster, &err) != 0) return holt_lua_fail(L, &err);
  lua_pushboolean(L, 1);
  return 1;
}

/* unblockable(f, …) -> what f gives; a call that must wait raises `cannot_block` within */
static int l_unblockable(lua_State *L) {
  struct holt_script *script = holt_script_of(L);
  holt_wait_forbid(script, true);
  int status = lua_pcall(L, lua_gettop(L) - 1, LUA_MULTRET, 0);
  holt_wait_forbid(script, false);
  return status == LUA_OK ? lua_gettop(L) : lua_error(L);
}

void holt__binding_cluster(lua_State *L) {
  static const luaL_Reg functions[] = {{"cluster_status", l_status},
                                       {"cluster_time", l_time},
                                       {"cluster_is_leader", l_is_leader},
                                       {"cluster_is_unfit", l_is_unfit},
                                       {"cluster_watch_status", l_watch_status},
                                       {"cluster_announce_stop", l_announce_stop},
                                       {"cluster_is_needed", l_is_needed},
                                       {"cluster_has_state", l_has_state},
                                       {"cluster_has_leader", l_has_leader},
                                       {"cluster_member", l_member},
                                       {"cluster_id", l_id},
                                       {"cluster_self", l_self},
                                       {"cluster_objects", l_objects},
                                       {"cluster_rejoin", l_rejoin},
                                       {"cluster_lift_hold", l_lift_hold},
                                       {"unblockable", l_unblockable},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
  holt__binding_hand_over(L);
  holt__binding_quota(L);
  holt__binding_scrub(L);
  holt__binding_questions(L);
}
