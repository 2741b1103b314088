/* copy_tracker.c - clients/tracker.h for Lua. */
#include <string.h>

#include "consensus/clients/tracker.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/objects/copy.h"

#define TRACKER "holt.tracker"

static void wake(void *gate) {
  holt__lua_gate_open(gate);
}

/* object_tracker(box, gate) -> a tracker that opens the gate */
static int l_new(lua_State *L) {
  const struct lua_object *object = holt__check_object(L, 1);
  struct lua_gate *gate = holt__check_gate(L, 2);
  struct holt_tracker *tracker = lua_newuserdatauv(L, sizeof *tracker, 1);
  *tracker = (struct holt_tracker){.wake = wake, .arg = gate};
  memcpy(tracker->name, object->name, sizeof tracker->name);
  luaL_setmetatable(L, TRACKER);
  lua_pushvalue(L, 2);
  lua_setiuservalue(L, -2, 1);
  if (holt__open_cluster(object->node, NULL) == NULL) return 1;
  struct holt_client *client = holt_node_client(object->node->node);
  luaL_argcheck(L, client != NULL, 1, "internal error: the object's node is not a client");
  holt_tracker_start(tracker, client);
  return 1;
}

static int l_arm(lua_State *L) {
  lua_pushboolean(L, holt_tracker_arm(luaL_checkudata(L, 1, TRACKER)));
  return 1;
}

/* tracker:contact() -> whether it is unbroken, seconds since its last sign of life */
static int l_contact(lua_State *L) {
  const struct holt_tracker *tracker = luaL_checkudata(L, 1, TRACKER);
  uint64_t now_ms = holt_env_now_ms(holt_script_env(holt_script_of(L)));
  lua_pushboolean(L, tracker->is_unbroken);
  lua_pushnumber(L, now_ms > tracker->heard_ms ? (double)(now_ms - tracker->heard_ms) / 1000 : 0);
  return 2;
}

static int l_seen(lua_State *L) {
  lua_pushinteger(L, (lua_Integer)holt_tracker_seen(luaL_checkudata(L, 1, TRACKER)));
  return 1;
}

static void push_unless_zero(lua_State *L, uint64_t number) {
  if (number != 0)
    lua_pushinteger(L, (lua_Integer)number);
  else
    lua_pushnil(L);
}

/* tracker:mark() -> mark | nil, boot | nil */
static int l_mark(lua_State *L) {
  const struct holt_tracker *tracker = luaL_checkudata(L, 1, TRACKER);
  push_unless_zero(L, holt_tracker_mark(tracker));
  push_unless_zero(L, holt_tracker_boot(tracker));
  return 2;
}

/* tracker:is_durable() -> boolean */
static int l_is_durable(lua_State *L) {
  lua_pushboolean(L, holt_tracker_is_durable(luaL_checkudata(L, 1, TRACKER)));
  return 1;
}

/* tracker:take() -> the bytes of `written` since the last call */
static int l_take(lua_State *L) {
  struct holt_tracker *tracker = luaL_checkudata(L, 1, TRACKER);
  lua_pushlstring(L, (const char *)tracker->written.data, tracker->written.len);
  tracker->written.len = 0;
  return 1;
}

static int l_close(lua_State *L) {
  holt_tracker_stop(luaL_checkudata(L, 1, TRACKER));
  return 0;
}

void holt__binding_copy_tracker(lua_State *L) {
  static const luaL_Reg methods[] = {
      {"arm", l_arm},     {"contact", l_contact},       {"seen", l_seen}, {"mark", l_mark}, {"take", l_take},
      {"close", l_close}, {"is_durable", l_is_durable}, {NULL, NULL}};
  static const luaL_Reg functions[] = {{"object_tracker", l_new}, {NULL, NULL}};
  holt__make_type(L, TRACKER, methods, l_close);
  holt__object_functions(L, functions);
}
