/* freshness.c - cluster/freshness.h for Lua: the check before a read, and the inputs that a task holds. */
#include <stdlib.h>

#include "base/mem.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/objects/call.h"

/* --- Reads --------------------------------------------------------------------------------------------- */

/* member_is_fresh(node) -> whether a read that is not stale may go ahead. A closed node leaves the error to
 * the read. */
static int l_member_is_fresh(lua_State *L) {
  struct lua_node *node = holt__node_of(L, 1);
  bool is_open = node->member != NULL && holt__open_cluster(node, NULL) != NULL;
  lua_pushboolean(L, !is_open || holt_freshness_of(node->member) == HOLT_FRESH);
  return 1;
}

/* member_await_fresh(node, subject, timeout) -> true | nil, err, after member_is_fresh has said no.
 * Only a starting member waits. `subject` begins the message, and stays on the stack. */
static int l_member_await_fresh(lua_State *L) {
  struct lua_node *node = holt__node_of(L, 1);
  struct blame blame = {.what = luaL_checkstring(L, 2)};
  uint64_t timeout_ms = holt_lua_check_seconds(L, 3);
  luaL_argcheck(L, node->member != NULL, 1, "internal error: this node is not a member");
  enum holt_freshness freshness = holt_freshness_of(node->member);
  if (freshness == HOLT_BEHIND)
    blame.words = holt_buf_text("this member has not caught up with its cluster, and may lack recent writes");
  if (freshness != HOLT_STARTING || !holt_wait_is_possible(L))
    return holt__call_fail(L, node, &blame, HOLT_ENOLEADER);
  holt_wait_check(L);
  struct cluster_call *call = holt__call_new(node, NULL, blame.what, SHAPE_NOTHING);
  holt_cluster_ready(node->member, &call->request, timeout_ms);
  return holt__call_park(L, call);
}

/* --- Inputs -------------------------------------------------------------------------------------------- */

struct held_task {
  struct holt_wait wait;
  struct holt_input input;
};

static void on_released(struct holt_input *input) {
  holt_wait_wake(&HOLT_CONTAINER(input, struct held_task, input)->wait);
}

static int held_finish(lua_State *L, struct holt_wait *wait) {
  (void)L;
  free(HOLT_CONTAINER(wait, struct held_task, wait));
  return 0;
}

static void held_cancel(struct holt_wait *wait) {
  struct held_task *held = HOLT_CONTAINER(wait, struct held_task, wait);
  holt_freshness_cancel(&held->input);
  free(held);
}

static int hold_task(lua_State *L, enum holt_input_source source) {
  struct holt_cluster *member = holt__node_of(L, 1)->member;
  if (member == NULL || holt_freshness_admit(member, source)) return 0;
  holt_wait_check(L);
  struct held_task *held = holt_alloc(sizeof *held);
  holt_wait_init(&held->wait, L, held_finish, held_cancel);
  holt_freshness_hold(member, source, &held->input, on_released);
  return holt_wait_park(L, &held->wait);
}

/* hold_bus_input(node): wait until a member may show its script what has come over the links so far. */
static int l_hold_bus_input(lua_State *L) {
  return hold_task(L, HOLT_INPUT_BUS);
}

/* hold_outside_input(node): the same for a request that has come in any other way. */
static int l_hold_outside_input(lua_State *L) {
  return hold_task(L, HOLT_INPUT_OUTSIDE);
}

void holt__binding_freshness(lua_State *L) {
  static const luaL_Reg functions[] = {{"member_is_fresh", l_member_is_fresh},
                                       {"member_await_fresh", l_member_await_fresh},
                                       {"hold_bus_input", l_hold_bus_input},
                                       {"hold_outside_input", l_hold_outside_input},
                                       {NULL, NULL}};
  holt__object_functions(L, functions);
}
