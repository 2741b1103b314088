/* job_loop.c - the success path of a worker: from one job to the next, while nothing fails.
 *
 * - Renew the job's lease, and call the script's function.
 * - It returns: one command acknowledges the job and leases the next one. Begin again with that.
 * - The attempt has a timeout or a span: a hook makes it. It ends in any unusual way: a hook judges it.
 * - No further job may follow, or the command brings none: a hook ends the job, and the loop returns.
 *
 * The hooks are in holt.jobs.worker, and so is the state: other tasks read it in the tables of Lua. No C
 * frame holds anything, so each call may raise. */
#include "binding/binding.h"
#include "binding/objects/call.h"

#define LONG_JOB_S 0.1 /* After a job that took longer, other queues of this process may ask first. */

/* clang-format off */
/* The parts of a loop besides its box: see `new_loop` in holt.jobs.worker. */
#define TABLES(X)                                                                                            \
  X(POOL, "pool") X(WORKER, "worker") X(QUEUE, "queue") X(RETURNS, "returns") X(HOOKS, "hooks")              \
  X(CORE, "core") X(JOBS, "jobs") X(CLASS, "class") X(TRACE, "trace") X(PIECES, "pieces")                    \
  X(BY_TASK, "by_task") X(CHANGED, "changed")
#define VALUES(X)                                                                                            \
  X(TASK, "task") X(TURN, "turn") X(TRY_TURN, "try_turn") X(REPORT_TURN, "report_turn")                      \
  X(RENEWAL, "renewal") X(START_RENEWAL, "start_renewal") X(FIRST_RECALL, "first_recall")                    \
  X(FUNCTION, "f") X(COUNTERS, "counters") X(RECORD_TRY, "record_try") X(CATCH, "catch")

/* The strings that it needs for each job. As upvalues they need no look-up. */
#define NAMES(X)                                                                                             \
  X(BODY, "body") X(NUMBER, "number") X(FENCE, "fence") X(ENDS, "ends") X(VISIBILITY, "visibility")          \
  X(IS_OVER, "is_over") X(GIVEN_RESULT, "given_result")                                                      \
  X(TXN_ERROR, "txn_error") X(BARRIER_ERROR, "barrier_error") X(FAILED_TXN, "failed_txn")                    \
  X(ITS_JOB, "job") X(BEGAN, "began") X(IS_INSIDE, "is_inside") X(IS_CANCELED, "is_canceled")                \
  X(IS_STOPPED, "is_stopped") X(RESUMES, "resumes") X(VISIBILITY_MS, "visibility_ms") X(TIMEOUT, "timeout")  \
  X(POLICY, "policy") X(TERMS, "terms") X(NEXT_VISIBILITY, "next_visibility") X(IS_PLAIN, "is_plain")        \
  X(CLOSED, "closed") X(LEASE_WATCH, "lease_watch") X(HAS_DEAD, "has_dead") X(IS_BEGINNING, "is_beginning")  \
  X(RECALL_AFTER, "recall_after") X(TAKEN, "taken") X(RESERVES, "reserves") X(IS_CLOSING, "is_closing")      \
  X(QUEUE_RESERVE, "queue_reserve") X(RESERVE_ANSWER, "reserve_answer") X(ACK_ARGS, "ack_args")              \
  X(IS_ON, "is_on") X(HAS_WATCHERS, "has_watchers") X(FIRST, "first")                                        \
  X(RETURNED, "returned") X(LEASED, "leased")
/* clang-format on */

#define AS_CONSTANT(constant, text) constant,
#define AS_TEXT(constant, text)     text,
enum upvalue { BOX = 1, TABLES(AS_CONSTANT) VALUES(AS_CONSTANT) NAMES(AS_CONSTANT) UPVALUE_END };
#define UP(upvalue) lua_upvalueindex(upvalue)

/* The stack after the script's function, and that after the command. */
enum { JOB = 1, OUTCOME, VALUE, WHY };
enum { RESULT = JOB + 1, LEASE_S, ASKED_S, TAKEN_BEFORE, RECALL_S, BYTES, ERR, IS_RECALLED };
enum {
  STACK_MAX = 40
}; /* The longest way between two cuts, from `judge` to the end of `try_turn`, takes 29. */

/* What has just happened. A call that can wait names the state in which the loop goes on. */
enum state { HAS_LEASED, HAS_CALLED, HAS_ATTEMPTED, HAS_RESULT, HAS_ASKED, HAS_ENDED };

static int go_on(lua_State *L, int status, lua_KContext state);

/* --- Fields. A read leaves its value on the stack, until the next cut. --------------------------------- */

static void push(lua_State *L, enum upvalue upvalue) {
  lua_pushvalue(L, UP((int)upvalue));
}

static int get(lua_State *L, int table, enum upvalue name) {
  push(L, name);
  return lua_rawget(L, table);
}

static bool has(lua_State *L, int table, enum upvalue name) {
  return get(L, table, name) != LUA_TNIL && lua_toboolean(L, -1);
}

static double get_number(lua_State *L, int table, enum upvalue name) {
  get(L, table, name);
  return lua_tonumber(L, -1);
}

static bool have_same(lua_State *L, int table, int other, enum upvalue name) {
  get(L, table, name);
  get(L, other, name);
  return lua_rawequal(L, -1, -2);
}

static void set(lua_State *L, int table, enum upvalue name, int value) {
  push(L, name);
  lua_pushvalue(L, value);
  lua_rawset(L, table);
}

static void add(lua_State *L, int table, enum upvalue name, int change) {
  get(L, table, name);
  push(L, name);
  lua_pushinteger(L, lua_tointeger(L, -2) + change);
  lua_rawset(L, table);
}

/* Push a hook, and its arguments: the pool, the worker, and the first `count` values of the stack. */
static void push_hook(lua_State *L, const char *name, int count) {
  lua_getfield(L, UP(HOOKS), name);
  push(L, POOL);
  push(L, WORKER);
  for (int i = 1; i <= count; i++) lua_pushvalue(L, i);
}

/* The hook's two results are on top in the state `next`. */
static enum state call_hook(lua_State *L, const char *name, int count, enum state next) {
  push_hook(L, name, count);
  lua_callk(L, 2 + count, 2, next, go_on);
  return next;
}

static double now_s(lua_State *L) {
  return (double)holt_env_clock_ns(holt_script_env(holt_script_of(L))) / 1e9;
}

static bool is_stopped(lua_State *L) {
  return has(L, UP(POOL), IS_STOPPED) || has(L, UP(QUEUE), CLOSED);
}

/* --- The attempt ---------------------------------------------------------------------------------------- */

static bool is_node_open(lua_State *L) {
  const struct lua_object *queue = *(struct lua_object **)lua_touserdata(L, UP(BOX));
  return queue != NULL && queue->node->node != NULL && !holt_node_is_closing(queue->node->node);
}

/* Renew the lease of the job, in place of the worker's last one. */
static void hold(lua_State *L, double began_s) {
  set(L, UP(WORKER), ITS_JOB, JOB);
  lua_pushnumber(L, began_s);
  set(L, UP(WORKER), BEGAN, lua_gettop(L));
  bool is_like_last = have_same(L, JOB, UP(POOL), VISIBILITY) && have_same(L, UP(QUEUE), UP(POOL), POLICY);
  if (!is_like_last || !has(L, UP(QUEUE), LEASE_WATCH) || has(L, UP(CHANGED), FIRST)) {
    push_hook(L, "prepare", JOB);
    lua_call(L, 2 + JOB, 0);
  }
  push(L, START_RENEWAL);
  push(L, RENEWAL);
  lua_pushvalue(L, JOB);
  get(L, UP(POOL), VISIBILITY_MS);
  get(L, JOB, NUMBER);
  get(L, JOB, FENCE);
  lua_call(L, 5, 0);
}

static void set_inside(lua_State *L, bool is_inside) {
  push(L, IS_INSIDE);
  lua_pushboolean(L, is_inside);
  lua_rawset(L, UP(WORKER));
  push(L, TASK);
  if (is_inside)
    lua_pushvalue(L, JOB);
  else
    lua_pushnil(L);
  lua_rawset(L, UP(BY_TASK));
}

static enum state begin(lua_State *L) {
  double began_s = now_s(L);
  if (began_s >= get_number(L, JOB, ENDS) || is_stopped(L) || !is_node_open(L))
    return call_hook(L, "decline", JOB, HAS_ENDED);
  hold(L, began_s);
  bool is_plain = has(L, UP(POOL), IS_PLAIN) && !has(L, UP(TRACE), IS_ON);
  lua_settop(L, JOB);
  if (!is_plain) return call_hook(L, "attempt", JOB, HAS_ATTEMPTED);
  set_inside(L, true);
  push(L, RECORD_TRY);
  push(L, COUNTERS);
  push(L, CATCH);
  push(L, FUNCTION);
  get(L, JOB, BODY);
  lua_pushvalue(L, JOB);
  lua_callk(L, 5, WHY - JOB, HAS_CALLED, go_on);
  return HAS_CALLED;
}

static bool has_succeeded(lua_State *L) {
  if (!lua_rawequal(L, OUTCOME, UP(RETURNED)) || !lua_isnil(L, WHY)) return false;
  if (has(L, UP(WORKER), IS_CANCELED) || has(L, UP(PIECES), HAS_WATCHERS)) return false;
  return !has(L, JOB, TXN_ERROR) && !has(L, JOB, BARRIER_ERROR) && !has(L, JOB, FAILED_TXN);
}

/* --- The acknowledgement -------------------------------------------------------------------------------- */

/* The job is done, and its function has given RESULT. Push the result that is to be sent. */
static enum state choose_result(lua_State *L) {
  if (has(L, JOB, IS_OVER)) return call_hook(L, "leave", JOB, HAS_ENDED);
  if (get(L, JOB, GIVEN_RESULT) == LUA_TNIL && lua_isnil(L, RESULT)) return HAS_RESULT;
  push_hook(L, "result", RESULT);
  lua_callk(L, 2 + RESULT, 1, HAS_RESULT, go_on);
  return HAS_RESULT;
}

static enum state judge(lua_State *L) {
  set_inside(L, false);
  if (!has_succeeded(L)) return call_hook(L, "judge", WHY, HAS_ATTEMPTED);
  lua_copy(L, VALUE, RESULT);
  return choose_result(L);
}

/* A hook has told whether the job is done, and its result. */
static enum state take_verdict(lua_State *L) {
  if (!lua_toboolean(L, -2)) return call_hook(L, "leave", JOB, HAS_ENDED);
  lua_copy(L, -1, RESULT);
  return choose_result(L);
}

/* Begin a turn for the next job, unless the worker would have to wait for that. */
static bool try_turn(lua_State *L, double time_s) {
  if (time_s >= get_number(L, UP(WORKER), BEGAN) + LONG_JOB_S) return false;
  if (time_s < get_number(L, UP(POOL), RESUMES) || is_stopped(L)) return false;
  if (!has(L, UP(QUEUE), HAS_DEAD) || has(L, UP(QUEUE), IS_BEGINNING)) return false;
  if (!have_same(L, UP(QUEUE), UP(POOL), POLICY) || !has(L, UP(POOL), TERMS)) return false;
  push(L, TRY_TURN);
  push(L, TURN);
  lua_call(L, 1, 1);
  return lua_toboolean(L, -1);
}

/* Acknowledge the job with the result on top, and ask for the next one. The test kit replaces the functions
 * of `core` and `jobs` to record leases, so these are looked up. */
static enum state ask(lua_State *L, int *status) {
  lua_copy(L, -1, RESULT);
  double asked_s = now_s(L);
  if (!try_turn(L, asked_s)) return call_hook(L, "acknowledge", RESULT, HAS_ENDED);
  lua_settop(L, RESULT);
  get(L, UP(POOL), NEXT_VISIBILITY);
  lua_pushnumber(L, asked_s);
  get(L, UP(QUEUE), TAKEN);
  get(L, UP(QUEUE), RECALL_AFTER);

  get(L, UP(CORE), QUEUE_RESERVE);
  push(L, BOX);
  get(L, UP(POOL), TERMS);
  get(L, UP(QUEUE), TIMEOUT);
  lua_pushvalue(L, RECALL_S);
  lua_pushnil(L); /* The dead letter queue exists. */
  get(L, UP(JOBS), ACK_ARGS);
  lua_pushvalue(L, JOB);
  lua_pushvalue(L, RESULT);
  lua_call(L, 2, 5);
  add(L, UP(RETURNS), RESERVES, 1);
  lua_pop(L, 1);
  *status = lua_pcallk(L, 10, IS_RECALLED - RECALL_S, 0, HAS_ASKED, go_on);
  return HAS_ASKED;
}

/* Push the two results of core.reserve_answer. A closing node takes no successor. */
static void read_answer(lua_State *L) {
  bool is_closing = has(L, UP(RETURNS), IS_CLOSING);
  get(L, UP(CORE), RESERVE_ANSWER);
  push(L, BOX);
  lua_pushvalue(L, BYTES);
  push(L, CLASS);
  push(L, QUEUE);
  lua_pushvalue(L, LEASE_S);
  lua_pushvalue(L, ASKED_S);
  if (is_closing)
    lua_pushboolean(L, true);
  else
    lua_pushvalue(L, JOB);
  lua_pushvalue(L, IS_RECALLED);
  lua_call(L, 8, 2);
}

static enum state receive(lua_State *L, int status) {
  add(L, UP(RETURNS), RESERVES, -1);
  if (status != LUA_OK && status != LUA_YIELD) return call_hook(L, "raised", BYTES, HAS_ENDED);
  if (!lua_toboolean(L, BYTES)) return call_hook(L, "unanswered", ERR, HAS_ENDED);
  read_answer(L);
  if (!lua_isnil(L, -2)) {
    lua_copy(L, -2, BYTES);
    return call_hook(L, "answered", BYTES, HAS_ENDED);
  }
  lua_copy(L, -1, JOB);
  set(L, UP(QUEUE), RECALL_AFTER, UP(FIRST_RECALL));
  add(L, UP(QUEUE), TAKEN, 1);
  push(L, REPORT_TURN);
  push(L, TURN);
  push(L, LEASED);
  lua_pushinteger(L, 1);
  lua_call(L, 3, 0);
  lua_settop(L, JOB);
  return HAS_LEASED;
}

/* --- The loop ------------------------------------------------------------------------------------------- */

static int go_on(lua_State *L, int status, lua_KContext state) {
  for (;;) {
    switch ((enum state)state) {
    case HAS_LEASED:
      state = begin(L);
      break;
    case HAS_CALLED:
      state = judge(L);
      break;
    case HAS_ATTEMPTED:
      state = take_verdict(L);
      break;
    case HAS_RESULT:
      state = ask(L, &status);
      break;
    case HAS_ASKED:
      state = receive(L, status);
      break;
    case HAS_ENDED:
      return 2;
    }
  }
}

/* loop(job) -> the two results of its last hook */
static int l_loop(lua_State *L) {
  luaL_checktype(L, JOB, LUA_TTABLE);
  lua_settop(L, JOB);
  luaL_checkstack(L, STACK_MAX, NULL);
  return go_on(L, LUA_OK, HAS_LEASED);
}

/* job_loop(parts) -> loop */
static int l_job_loop(lua_State *L) {
  static const char *const tables[] = {TABLES(AS_TEXT) NULL};
  static const char *const values[] = {VALUES(AS_TEXT) NULL};
  static const char *const names[] = {NAMES(AS_TEXT) NULL};
  luaL_checktype(L, 1, LUA_TTABLE);
  luaL_checkstack(L, UPVALUE_END + LUA_MINSTACK, NULL);
  lua_getfield(L, 1, "box");
  holt__check_object(L, -1);
  for (size_t i = 0; tables[i] != NULL; i++)
    if (lua_getfield(L, 1, tables[i]) != LUA_TTABLE)
      return luaL_error(L, "internal error: '%s' must be a table", tables[i]);
  for (size_t i = 0; values[i] != NULL; i++) lua_getfield(L, 1, values[i]);
  for (size_t i = 0; names[i] != NULL; i++) lua_pushstring(L, names[i]);
  lua_pushcclosure(L, l_loop, UPVALUE_END - 1);
  return 1;
}

void holt__binding_job_loops(lua_State *L) {
  static const luaL_Reg functions[] = {{"job_loop", l_job_loop}, {NULL, NULL}};
  holt__object_functions(L, functions);
}
