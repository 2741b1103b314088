/* emit.c - node:emit: encode into a reused buffer, hand the bytes to the bus, wait where it asks us to.
 *
 * - Room everywhere: the bus copies the bytes, emit returns true.
 * - HOLT_EAGAIN: the bytes are kept, the coroutine parks in the bus's queue; at its turn the callback tries
 * again.
 * - The node closes meanwhile: nil, closed. The task is canceled: it leaves the queue, nothing was sent. */
#include <stdlib.h>
#include <string.h>

#include "base/cold.h"
#include "base/mem.h"
#include "net/wire/subject.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/events/events.h"
#include "scripting/binding/script/trace.h"

struct emit {
  struct holt_wait wait;
  struct holt_events_waiter waiter;
  struct holt_list node_list;
  struct lua_node *node;
  struct holt_err err;
  int status;
  struct holt_emission emission;
  uint8_t bytes[]; /* those of the emission */
};

struct node_emits {
  struct holt_list waiting; /* struct emit: for room */
  unsigned burst_events;    /* emitted since the loop last had its turn */
  size_t burst_bytes;
};

void holt__emits_init(struct lua_node *node) {
  node->emits = holt_alloc(sizeof *node->emits);
  holt_list_init(&node->emits->waiting);
}

static void emit_free(struct emit *emit) {
  holt_list_remove(&emit->node_list);
  holt__node_release(emit->node);
  free(emit);
}

/* A status above 0: the codec refused; nil and what it says lie at 3 and 4. */
static HOLT_COLD int push_failure(lua_State *L, int status, const struct holt_err *err) {
  if (status > 0)
    lua_settop(L, 4);
  else
    holt_lua_fail(L, err);
  holt_lua_note_unsendable(L);
  return 2;
}

static int push_result(lua_State *L, int status, const struct holt_err *err) {
  if (status != 0) return push_failure(L, status, err);
  lua_pushboolean(L, 1);
  return 1;
}

static int emit_finish(lua_State *L, struct holt_wait *wait) {
  struct emit *emit = HOLT_CONTAINER(wait, struct emit, wait);
  struct holt_err err = emit->err;
  int status = emit->status;
  emit_free(emit);
  return push_result(L, status, &err);
}

static void emit_cancel(struct holt_wait *wait) {
  struct emit *emit = HOLT_CONTAINER(wait, struct emit, wait);
  if (emit->node->node != NULL && !holt_list_is_empty(&emit->node_list))
    holt_events_wait_cancel(holt_node_events(emit->node->node), &emit->waiter);
  emit_free(emit);
}

static void on_turn(void *arg) {
  struct emit *emit = arg;
  struct holt_events *events = holt_node_events(emit->node->node);
  int rc = holt_events_send_own(events, &emit->emission, &emit->err);
  if (rc == HOLT_EAGAIN) {
    holt_events_wait(events, &emit->waiter, on_turn, emit);
    return;
  }
  emit->status = rc;
  holt_list_remove(&emit->node_list);
  holt_wait_wake(&emit->wait);
}

void holt__emits_close(struct lua_node *node) {
  HOLT_LIST_EACH(&node->emits->waiting, at, next) {
    struct emit *emit = HOLT_CONTAINER(at, struct emit, node_list);
    if (node->node != NULL) holt_events_wait_cancel(holt_node_events(node->node), &emit->waiter);
    holt_list_remove(&emit->node_list);
    emit->status =
        holt_err_set(&emit->err, HOLT_ECLOSED, "the node was closed before the event could be sent");
    holt_wait_wake(&emit->wait);
  }
}

/* Copy `bytes` to `at`, and let them lie there. Returns their end. */
static uint8_t *keep(uint8_t *at, struct holt_buf *bytes) {
  if (bytes->len > 0) memcpy(at, bytes->data, bytes->len);
  bytes->data = at;
  return at + bytes->len;
}

static int emit_wait(lua_State *L, struct lua_node *node, const struct holt_emission *emission) {
  holt_wait_check(L); /* may raise; nothing is held */
  struct emit *emit =
      holt_alloc(sizeof *emit + emission->subject.len + emission->context.len + emission->payload.len);
  emit->emission = *emission;
  uint8_t *at = keep(emit->bytes, &emit->emission.subject);
  at = keep(at, &emit->emission.context);
  keep(at, &emit->emission.payload);
  emit->node = holt__node_retain(node);
  holt_list_push(&node->emits->waiting, &emit->node_list);
  holt_wait_init(&emit->wait, L, emit_finish, emit_cancel);
  holt_events_wait(holt_node_events(node->node), &emit->waiter, on_turn, emit);
  return holt_wait_park(L, &emit->wait);
}

/* --- Letting the loop turn ------------------------------------------------------------------------ */

/* So many events or bytes may be emitted in a row before the loop must have its turn: a script that emits
 * without ever waiting would otherwise keep it from sending anything. */
#define BURST_EVENTS 1000
#define BURST_BYTES  (1024 * 1024)

struct breath {
  struct holt_wait wait;
  int status; /* how the emit before it ended */
  struct holt_err err;
};

static int breath_finish(lua_State *L, struct holt_wait *wait) {
  struct breath *breath = HOLT_CONTAINER(wait, struct breath, wait);
  struct holt_err err = breath->err;
  int status = breath->status;
  free(breath);
  return push_result(L, status, &err);
}

static void breath_cancel(struct holt_wait *wait) {
  free(HOLT_CONTAINER(wait, struct breath, wait));
}

static int take_breath(lua_State *L, int status, const struct holt_err *err) {
  if (!holt_wait_is_possible(L)) return push_result(L, status, err);
  if (!lua_isyieldable(L)) { /* the main thread of plain Lua */
    holt_script_turn(holt_script_of(L), false);
    return push_result(L, status, err);
  }
  struct breath *breath = holt_alloc(sizeof *breath);
  breath->status = status;
  if (status < 0) breath->err = *err;
  holt_wait_init(&breath->wait, L, breath_finish, breath_cancel);
  holt_wait_wake(&breath->wait);
  return holt_wait_park(L, &breath->wait);
}

/* Count an emit, however it ended: one that only fails must not keep the loop from its turn either. */
static int end_emit(lua_State *L, struct lua_node *node, int status, size_t len, const struct holt_err *err) {
  node->emits->burst_bytes += len;
  if (++node->emits->burst_events < BURST_EVENTS && node->emits->burst_bytes < BURST_BYTES)
    return push_result(L, status, err);
  node->emits->burst_events = 0;
  node->emits->burst_bytes = 0;
  return take_breath(L, status, err);
}

/* The body of a transaction may run again, and would repeat what it sends. Waits are forbidden there, so only
 * then is Lua asked whether to refuse the call. */
#define ON_SEND "holt.on_unblockable_send"

static void report_send(lua_State *L, const char *call) {
  if (lua_getfield(L, LUA_REGISTRYINDEX, ON_SEND) != LUA_TFUNCTION) {
    lua_pop(L, 1);
    return;
  }
  lua_pushstring(L, call);
  lua_call(L, 1, 0);
}

/* on_unblockable_send(f): f(call) runs for each send while waits are forbidden */
static int l_on_unblockable_send(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  lua_settop(L, 1);
  lua_setfield(L, LUA_REGISTRYINDEX, ON_SEND);
  return 0;
}

/* note_send(call): for functions of Lua that send without waiting */
static int l_note_send(lua_State *L) {
  if (holt_wait_is_forbidden(holt_script_of(L))) report_send(L, luaL_checkstring(L, 1));
  return 0;
}

static inline int emit_with(lua_State *L, bool is_import, uint8_t flags) {
  struct lua_node *node = holt__find_node(L, 1);
  struct holt_emission emission = {.flags = flags, .is_import = is_import};
  if (node == NULL)
    return luaL_error(L, "node:emit: call it with a colon, on a node; got %s", luaL_typename(L, 1));
  emission.subject.data = (const uint8_t *)lua_tolstring(L, 2, &emission.subject.len);
  if (emission.subject.data == NULL)
    return luaL_error(L, "node:emit: the subject must be a string, got %s", luaL_typename(L, 2));
  struct holt_err err;
  if (holt__subject_codec(node->codecs, emission.subject, &emission.codec, &err) != 0)
    return luaL_error(L, "node:emit: %s", err.message);
  if (holt_wait_is_forbidden(node->script)) report_send(L, "node:emit");
  if (holt_wait_is_canceled(L)) holt_wait_check(L); /* else a task that only emits could never be canceled */
  if (node->node == NULL) {
    holt_err_set(&err, HOLT_ECLOSED, "the node is closed; nothing was sent");
    return end_emit(L, node, HOLT_ECLOSED, 0, &err);
  }
  int rc = holt__values_encode(L, node->codecs, emission.codec, 3, "node:emit", 1, &emission.payload, &err);
  if (rc == 0 && node->node == NULL) /* closed by a codec written in Lua */
    rc = holt_err_set(&err, HOLT_ECLOSED, "the node was closed before the event could be sent");
  if (holt_script_is_traced(node->script)) emission.context = holt__trace_current(L);
  if (rc == 0) rc = holt_events_send_own(holt_node_events(node->node), &emission, &err);
  if (rc == HOLT_EAGAIN) return emit_wait(L, node, &emission);
  return end_emit(L, node, rc, emission.payload.len, &err);
}

/* emit(node, subject, ...) -> true | nil, err. Scripts call it as node:emit. */
static int l_emit(lua_State *L) {
  return emit_with(L, false, 0);
}

/* import(node, subject, ...): the same, and the handlers of this node hear it too */
static int l_import(lua_State *L) {
  return emit_with(L, true, 0);
}

/* import_value(node, subject, value, is_retained): the same for a codec that takes one value */
static int l_import_value(lua_State *L) {
  bool is_retained = lua_toboolean(L, 4);
  lua_settop(L, 3);
  return emit_with(L, true, HOLT_EVENT_IMPORTED | (is_retained ? HOLT_EVENT_RETAINED : 0));
}

/* backlog(node) -> bytes of imported events whose handlers have not begun */
static int l_backlog(lua_State *L) {
  const struct lua_node *node = holt__check_node(L, 1);
  lua_pushinteger(L, node->node == NULL ? 0
                                        : (lua_Integer)holt_events_own_backlog(holt_node_events(node->node)));
  return 1;
}

/* may_be_heard(node, subject, is_of_client) -> boolean */
static int l_may_be_heard(lua_State *L) {
  const struct lua_node *node = holt__check_node(L, 1);
  struct holt_buf subject = holt__check_buf(L, 2);
  struct holt_err err;
  bool can_tell =
      node->node != NULL && holt_subject_check((const char *)subject.data, subject.len, false, &err) == 0;
  lua_pushboolean(
      L, !can_tell || holt_events_may_be_heard(holt_node_events(node->node), subject, lua_toboolean(L, 3)));
  return 1;
}

void holt__binding_emits(lua_State *L) {
  static const luaL_Reg functions[] = {{"node_emit", l_emit},
                                       {"on_unblockable_send", l_on_unblockable_send},
                                       {"note_send", l_note_send},
                                       {"node_import", l_import},
                                       {"node_import_value", l_import_value},
                                       {"node_backlog", l_backlog},
                                       {"node_may_be_heard", l_may_be_heard},
                                       {NULL, NULL}};
  luaL_setfuncs(L, functions, 0);
}
