/* renewal.c - the loop renews the lease of a job, a lock or a lock's waiter, also while Lua computes.
 *
 * The holder is a Lua table. The loop reads its fields `ends` and `is_over`, and writes `ends`; these are raw
 * accesses that allocate nothing, so no Lua runs inside a callback.
 *
 * - After a third of the lease a timer submits the renewal. Done: `ends` counts from before it was sent.
 * - A member that Lua holds applies nothing, and so gets no answer. A renewal that is committed before `ends`
 *   has met a lease that had not expired, and counts as done.
 * - Until it is done it is urgent work, for which the loop gets further turns between two C calls of Lua.
 * - It fails: it is submitted again, ten times in each third.
 * - It is refused, or `ends` has come: the renewal stops, and opens its gate.
 * - A new cluster has replaced the one that gave a lock's ticket: the same.
 * - The deadline that Lua may set has passed: nothing is submitted, unless Lua moves it before `ends`.
 * - `is_over` is true: the renewal stops. */
#include "binding/binding.h"
#include "binding/objects/object_impl.h"
#include "script/urgent.h"

#define RENEWAL_TYPE "holt.renewal"
#define HELD_LOOK    0.002 /* seconds between two looks for the commit, while Lua holds the loop */

enum { RENEWALS = 3, LOOKS = 10 };  /* within one lease; between two renewals */
enum { ENDS = 1, IS_OVER, HOLDER }; /* the stack of `slots`: two keys, and their table */
enum { GATE = 1, SLOTS, USER_VALUES = SLOTS };

struct renewal {
  struct lua_object *object; /* counted; NULL once collected */
  struct lua_gate *gate;     /* a user value */
  lua_State *slots;          /* a user value, which never runs */
  struct holt_timer timer;
  struct holt_urgent urgent;
  struct holt_cluster_request request;
  bool is_open; /* the cluster has the request */
  bool is_refused;
  bool is_counted; /* among the leases of a client */
  uint8_t op;
  uint32_t replacements; /* of the cluster, when this renewal was made */
  struct holt_op_args args;
  double length, asked; /* seconds: of a lease; when the request was sent */
  double deadline;      /* No renewal is sent after this time; 0 means no limit. */
};

static double now_of(const struct renewal *renewal) {
  return (double)holt_env_clock_ns(holt_script_env(renewal->object->node->script)) / 1e9;
}

static uint64_t ms_of(double seconds) {
  return seconds > 0 ? (uint64_t)(seconds * 1000) + 1 : 0;
}

static double least(double a, double b) {
  return a < b ? a : b;
}

/* --- The holder ---------------------------------------------------------------------------------------- */

static double get_ends(const struct renewal *renewal) {
  lua_pushvalue(renewal->slots, ENDS);
  double ends = lua_rawget(renewal->slots, HOLDER) == LUA_TNUMBER ? lua_tonumber(renewal->slots, -1) : 0;
  lua_pop(renewal->slots, 1);
  return ends;
}

static void set_ends(const struct renewal *renewal, double ends) {
  if (get_ends(renewal) == 0) return; /* a new field would allocate */
  lua_pushvalue(renewal->slots, ENDS);
  lua_pushnumber(renewal->slots, ends);
  lua_rawset(renewal->slots, HOLDER);
}

static bool is_over(const struct renewal *renewal) {
  lua_pushvalue(renewal->slots, IS_OVER);
  lua_rawget(renewal->slots, HOLDER);
  bool is_set = lua_toboolean(renewal->slots, -1);
  lua_pop(renewal->slots, 1);
  return is_set;
}

/* --- In the loop --------------------------------------------------------------------------------------- */

static uint32_t count_replacements(const struct renewal *renewal) {
  struct holt_cluster *cluster = holt__open_cluster(renewal->object->node, NULL);
  return cluster != NULL ? holt_cluster_replacements(cluster) : renewal->replacements;
}

/* The renewal of a lock serves one ticket for all its life. */
static bool is_replaced(const struct renewal *renewal) {
  return renewal->op != HOLT_OP_EXTEND && count_replacements(renewal) != renewal->replacements;
}

static void count_lease(struct renewal *renewal, bool is_held) {
  struct holt_node *node = renewal->object->node->node;
  if (renewal->is_counted == is_held || node == NULL || holt_node_client(node) == NULL) return;
  renewal->is_counted = is_held;
  holt_client_count_lease(holt_node_client(node), is_held);
}

static void stop(struct renewal *renewal) {
  struct lua_node *node = renewal->object->node;
  holt_timer_stop(&renewal->timer);
  count_lease(renewal, false);
  holt_urgent_end(&renewal->urgent);
  if (renewal->is_open && node->node != NULL)
    holt_cluster_forget(holt_node_cluster(node->node), &renewal->request);
  renewal->is_open = false;
}

static void lose(struct renewal *renewal) {
  stop(renewal);
  set_ends(renewal, least(get_ends(renewal), now_of(renewal)));
  holt__lua_gate_open(renewal->gate);
}

static void plan(struct renewal *renewal, double ends) {
  double pause = renewal->length / RENEWALS;
  count_lease(renewal, true);
  holt_timer_start(&renewal->timer, ms_of(least(pause, ends - renewal->length + pause - now_of(renewal))));
}

static void prolong(struct renewal *renewal) {
  stop(renewal);
  set_ends(renewal, renewal->asked + renewal->length);
  plan(renewal, renewal->asked + renewal->length);
}

static void on_answer(void *arg, int code, struct holt_buf bytes, uint64_t number) {
  (void)number;
  struct renewal *renewal = arg;
  struct holt_result result;
  renewal->is_open = false;
  if (code != 0 || !holt__last_result(bytes, &result)) return;
  renewal->is_refused = !result.is_done && now_of(renewal) < get_ends(renewal);
  (result.is_done ? prolong : lose)(renewal);
}

static void look_again(struct renewal *renewal, double left) {
  double pause = least(renewal->length / RENEWALS / LOOKS, left);
  if (renewal->is_open && holt_env_is_held(renewal->timer.env)) pause = least(pause, HELD_LOOK);
  holt_timer_start(&renewal->timer, ms_of(pause));
}

static void on_timer(void *arg) {
  struct renewal *renewal = arg;
  struct holt_cluster *cluster = holt__open_cluster(renewal->object->node, NULL);
  double now = now_of(renewal), ends = get_ends(renewal);
  if (is_over(renewal)) {
    stop(renewal);
  } else if (!(now < ends) || is_replaced(renewal)) {
    lose(renewal);
  } else if (cluster != NULL && renewal->is_open && holt_cluster_committed(cluster, &renewal->request)) {
    prolong(renewal);
  } else {
    ends = least(ends, now + renewal->length); /* a shorter time may count though its answer is lost */
    set_ends(renewal, ends);
    bool is_overdue = renewal->deadline > 0 && now > renewal->deadline;
    bool must_submit = cluster != NULL && !renewal->is_open && !is_overdue;
    renewal->is_open |= must_submit;
    look_again(renewal, ends - now);
    if (!must_submit) return;
    holt_urgent_begin(renewal->object->node->script, &renewal->urgent, ms_of(ends) * 1000000);
    renewal->asked = now;
    holt__submit_op(renewal->object, &renewal->request, renewal->op, &renewal->args, ms_of(ends - now));
  }
}

/* --- For Lua ------------------------------------------------------------------------------------------- */

/* Upvalue 1 of the methods is their metatable. */
static struct renewal *check_renewal(lua_State *L) {
  struct renewal *renewal = lua_touserdata(L, 1);
  if (renewal == NULL || !lua_getmetatable(L, 1) || !lua_rawequal(L, -1, lua_upvalueindex(1)))
    luaL_typeerror(L, 1, RENEWAL_TYPE);
  lua_pop(L, 1);
  luaL_argcheck(L, renewal != NULL && renewal->object != NULL, 1, "the renewal has been collected");
  return renewal;
}

/* renewal:start(holder, milliseconds, number, fence): of a job; or of a lock, with its ticket and no fence */
static int l_start(lua_State *L) {
  struct renewal *renewal = check_renewal(L);
  bool is_job = renewal->op == HOLT_OP_EXTEND;
  luaL_checktype(L, 2, LUA_TTABLE);
  lua_Integer length_ms = luaL_checkinteger(L, 3), number = luaL_checkinteger(L, 4);
  lua_Integer fence = is_job ? luaL_checkinteger(L, 5) : 0;
  luaL_argcheck(L, length_ms > 0, 3, "not above 0");
  stop(renewal);
  renewal->is_refused = false;
  renewal->length = (double)length_ms / 1000;
  renewal->args.numbers[0] = (uint64_t)number;
  renewal->args.numbers[1] = (uint64_t)fence;
  renewal->args.numbers[is_job ? 2 : 1] = (uint64_t)length_ms;
  lua_settop(L, 2);
  lua_settop(renewal->slots, HOLDER - 1);
  lua_xmove(L, renewal->slots, 1);
  plan(renewal, get_ends(renewal));
  return 0;
}

/* renewal:stop() -> whether the cluster has refused it before the end of the lease */
static int l_stop(lua_State *L) {
  struct renewal *renewal = check_renewal(L);
  stop(renewal);
  lua_settop(renewal->slots, HOLDER - 1);
  lua_pushboolean(L, renewal->is_refused);
  return 1;
}

/* renewal:is_replaced() -> whether a new cluster has replaced the one that gave the ticket */
static int l_is_replaced(lua_State *L) {
  lua_pushboolean(L, is_replaced(check_renewal(L)));
  return 1;
}

/* renewal:set_deadline(time) */
static int l_set_deadline(lua_State *L) {
  struct renewal *renewal = check_renewal(L);
  renewal->deadline = luaL_checknumber(L, 2);
  return 0;
}

static int l_gc(lua_State *L) {
  struct renewal *renewal = lua_touserdata(L, 1);
  if (renewal->object == NULL) return 0;
  stop(renewal);
  holt__object_release(renewal->object);
  renewal->object = NULL;
  return 0;
}

static void push_metatable(lua_State *L) {
  static const luaL_Reg methods[] = {{"start", l_start},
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

/* renewal(box, gate, is_of_waiter) -> it renews one lease of that queue or semaphore at a time, while Lua
 * refers to it */
static int l_renewal(lua_State *L) {
  struct lua_object *object = holt__check_object(L, 1);
  struct lua_gate *gate = holt__check_gate(L, 2);
  bool is_queue = object->kind == HOLT_KIND_QUEUE;
  luaL_argcheck(L, is_queue || object->kind == HOLT_KIND_SEMAPHORE, 1, "neither a queue nor a semaphore");
  uint8_t lock_op = lua_toboolean(L, 3) ? HOLT_OP_KEEP_WAITING : HOLT_OP_RENEW;
  struct renewal *renewal = lua_newuserdatauv(L, sizeof *renewal, USER_VALUES);
  *renewal = (struct renewal){
      .gate = gate, .op = is_queue ? HOLT_OP_EXTEND : lock_op, .request = {.cb = on_answer, .arg = renewal}};
  lua_pushvalue(L, 2);
  lua_setiuservalue(L, -2, GATE);
  renewal->slots = lua_newthread(L);
  lua_setiuservalue(L, -2, SLOTS);
  lua_pushliteral(L, "ends");
  lua_pushliteral(L, "is_over");
  lua_xmove(L, renewal->slots, 2);
  push_metatable(L);
  lua_setmetatable(L, -2);
  holt_timer_init(&renewal->timer, holt_script_env(object->node->script), on_timer, renewal);
  holt_list_init(&renewal->urgent.node);
  renewal->object = object;
  renewal->replacements = count_replacements(renewal);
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
