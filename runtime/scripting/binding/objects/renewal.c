/* renewal.c - the renewal of a lease (lease/lease.h) as Lua holds it.
 *
 * The holder is a Lua table. The loop reads its fields `ends` and `is_over`, and writes `ends`; these are raw
 * accesses that allocate nothing, so no Lua runs inside a callback. A lost lease opens a gate. */
#include "scripting/binding/binding.h"
#include "scripting/binding/objects/object_impl.h"

#define RENEWAL_TYPE "holt.renewal"

enum { ENDS = 1, IS_OVER, HOLDER }; /* the stack of `slots`: two keys, and their table */
enum { GATE = 1, SLOTS, ENTRY_KEY, USER_VALUES = ENTRY_KEY };

struct lua_renewal {
  struct holt_renewal *renewal; /* owned */
  struct lua_object *object;    /* counted; NULL once collected */
  struct lua_gate *gate;        /* a user value */
  lua_State *slots;             /* a user value, which never runs */
};

/* --- The holder ----------------------------------------------------------------------------------------- */

static double get_ends(void *arg) {
  const struct lua_renewal *box = arg;
  lua_pushvalue(box->slots, ENDS);
  double ends = lua_rawget(box->slots, HOLDER) == LUA_TNUMBER ? lua_tonumber(box->slots, -1) : 0;
  lua_pop(box->slots, 1);
  return ends;
}

static void set_ends(void *arg, double ends) {
  const struct lua_renewal *box = arg;
  if (get_ends(arg) == 0) return; /* a new field would allocate */
  lua_pushvalue(box->slots, ENDS);
  lua_pushnumber(box->slots, ends);
  lua_rawset(box->slots, HOLDER);
}

static bool is_over(void *arg) {
  const struct lua_renewal *box = arg;
  lua_pushvalue(box->slots, IS_OVER);
  lua_rawget(box->slots, HOLDER);
  bool is_set = lua_toboolean(box->slots, -1);
  lua_pop(box->slots, 1);
  return is_set;
}

static void on_lost(void *arg) {
  const struct lua_renewal *box = arg;
  holt__lua_gate_open(box->gate);
}

static const struct holt_holder_ops holder_ops = {
    .get_ends = get_ends, .set_ends = set_ends, .is_over = is_over, .on_lost = on_lost};

/* --- For Lua ------------------------------------------------------------------------------------------- */

/* Upvalue 1 of the methods is their metatable. */
static struct lua_renewal *check_renewal(lua_State *L) {
  struct lua_renewal *box = lua_touserdata(L, 1);
  if (box == NULL || !lua_getmetatable(L, 1) || !lua_rawequal(L, -1, lua_upvalueindex(1)))
    luaL_typeerror(L, 1, RENEWAL_TYPE);
  lua_pop(L, 1);
  luaL_argcheck(L, box != NULL && box->object != NULL, 1, "the lease renewal has been garbage-collected");
  return box;
}

/* renewal:start(holder, milliseconds, number, fence): of a job; or of a lock, with its ticket and no fence */
static int l_start(lua_State *L) {
  struct lua_renewal *box = check_renewal(L);
  bool is_job = box->object->kind == HOLT_KIND_QUEUE;
  luaL_checktype(L, 2, LUA_TTABLE);
  lua_Integer length_ms = luaL_checkinteger(L, 3), number = luaL_checkinteger(L, 4);
  lua_Integer fence = is_job ? luaL_checkinteger(L, 5) : 0;
  luaL_argcheck(L, length_ms > 0, 3, "not above 0");
  lua_settop(L, 2);
  lua_settop(box->slots, HOLDER - 1);
  lua_xmove(L, box->slots, 1);
  holt_renewal_start(box->renewal, (uint64_t)length_ms, (uint64_t)number, (uint64_t)fence);
  return 0;
}

/* renewal:start_entry(holder, milliseconds, encoded_key): of the TTL of a map's entry */
static int l_start_entry(lua_State *L) {
  struct lua_renewal *box = check_renewal(L);
  luaL_checktype(L, 2, LUA_TTABLE);
  lua_Integer length_ms = luaL_checkinteger(L, 3);
  size_t len;
  const char *key = luaL_checklstring(L, 4, &len);
  luaL_argcheck(L, box->object->kind == HOLT_KIND_MAP, 1, "internal error: expected the renewal of a map");
  luaL_argcheck(L, length_ms > 0, 3, "not above 0");
  lua_settop(L, 4);
  lua_setiuservalue(L, 1, ENTRY_KEY);
  lua_settop(L, 2);
  lua_settop(box->slots, HOLDER - 1);
  lua_xmove(L, box->slots, 1);
  holt_renewal_start_entry(box->renewal, (uint64_t)length_ms, holt_buf(key, len));
  return 0;
}

/* renewal:stop() -> whether the cluster has refused it before the end of the lease */
static int l_stop(lua_State *L) {
  struct lua_renewal *box = check_renewal(L);
  holt_renewal_stop(box->renewal);
  lua_settop(box->slots, HOLDER - 1);
  lua_pushboolean(L, holt_renewal_is_refused(box->renewal));
  return 1;
}

/* renewal:is_replaced() -> whether a new cluster has replaced the one that gave the ticket */
static int l_is_replaced(lua_State *L) {
  lua_pushboolean(L, holt_renewal_is_replaced(check_renewal(L)->renewal));
  return 1;
}

/* renewal:set_deadline(time) */
static int l_set_deadline(lua_State *L) {
  struct lua_renewal *box = check_renewal(L);
  holt_renewal_set_deadline(box->renewal, luaL_checknumber(L, 2));
  return 0;
}

static int l_gc(lua_State *L) {
  struct lua_renewal *box = lua_touserdata(L, 1);
  if (box->object == NULL) return 0;
  holt_renewal_free(box->renewal);
  holt__object_release(box->object);
  box->object = NULL;
  return 0;
}

static void push_metatable(lua_State *L) {
  static const luaL_Reg methods[] = {{"start", l_start},
                                     {"start_entry", l_start_entry},
                                     {"stop", l_stop},
                                     {"is_replaced", l_is_replaced},
                                     {"set_deadline", l_set_deadline},
                                     {NULL, NULL}};
  if (!luaL_newmetatable(L, RENEWAL_TYPE)) return;
  holt_lua_set_finalizer(L, l_gc);
  lua_newtable(L);
  lua_pushvalue(L, -2);
  luaL_setfuncs(L, methods, 1);
  lua_setfield(L, -2, "__index");
}

static uint8_t check_op(lua_State *L, const struct lua_object *object, bool is_of_waiter) {
  if (object->kind == HOLT_KIND_QUEUE) return HOLT_OP_EXTEND;
  if (object->kind == HOLT_KIND_MAP) return HOLT_OP_TOUCH;
  luaL_argcheck(L, object->kind == HOLT_KIND_SEMAPHORE, 1, "internal error: this kind has no leases");
  return is_of_waiter ? HOLT_OP_KEEP_WAITING : HOLT_OP_RENEW;
}

/* renewal(box, gate, is_of_waiter) -> it renews one lease of that queue, semaphore or map at a time, while
 * Lua refers to it */
static int l_renewal(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct lua_gate *gate = holt__check_gate(L, 2);
  uint8_t op = check_op(L, object, lua_toboolean(L, 3));
  struct lua_renewal *box = lua_newuserdatauv(L, sizeof *box, USER_VALUES);
  *box = (struct lua_renewal){.gate = gate};
  lua_pushvalue(L, 2);
  lua_setiuservalue(L, -2, GATE);
  box->slots = lua_newthread(L);
  lua_setiuservalue(L, -2, SLOTS);
  lua_pushliteral(L, "ends");
  lua_pushliteral(L, "is_over");
  lua_xmove(L, box->slots, 2);
  push_metatable(L);
  lua_setmetatable(L, -2);
  struct holt_renewal_config config = {.script = object->node->script,
                                       .node = &object->node->node,
                                       .source = holt__lease_source(object),
                                       .op = op,
                                       .ops = &holder_ops,
                                       .holder = box};
  box->renewal = holt_renewal_new(&config);
  box->object = object;
  object->refs++;
  return 1;
}

/* lease_has_ended(box, number, fence) -> whether the state of this member lacks that lease of a job; false at
 * a node without the state */
static int l_lease_has_ended(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  uint64_t number = (uint64_t)luaL_checkinteger(L, 2), fence = (uint64_t)luaL_checkinteger(L, 3);
  struct holt_object *queue;
  struct holt_err err;
  int rc = holt__object_find(object, &queue, &err);
  bool is_replaced = rc == HOLT_EWRONGKIND || rc == HOLT_EOPTIONS;
  lua_pushboolean(L, rc == 0 ? !holt_queue_has_lease(queue, number, fence) : is_replaced);
  return 1;
}

void holt__binding_renewals(lua_State *L) {
  lua_pushvalue(L, -1);
  lua_pushcclosure(L, l_lease_has_ended, 1);
  lua_setfield(L, -3, "lease_has_ended");
  lua_pushvalue(L, -1);
  lua_pushcclosure(L, l_renewal, 1);
  lua_setfield(L, -3, "renewal");
}
