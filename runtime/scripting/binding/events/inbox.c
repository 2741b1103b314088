/* inbox.c - the inbox of a shared emitter (dispatch/inbox.h) as Lua holds it, and the calls of its
 * subscribers.
 *
 * - Each call gets its own decoded values.
 * - A subscriber raises: an error event. That, a returned error, and values that cannot be decoded are also
 *   noted for the sender. A returned error that may reach no sender is logged.
 *
 * The upvalues of each function are the metatables of inboxes, subscribers and audiences. */
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/rand.h"
#include "base/size.h"
#include "scripting/binding/base/batch.h"
#include "scripting/binding/binding.h"
#include "scripting/binding/events/events.h"
#include "scripting/binding/script/trace.h"
#include "scripting/binding/script/trace_handlers.h"
#include "scripting/dispatch/inbox.h"
#include "scripting/script/codec.h"
#include "scripting/script/record.h"
#include "scripting/script/ref.h"

enum { INBOX_TYPE = 1, SUBSCRIBER_TYPE, AUDIENCE_TYPE };
enum { INBOX_AUDIENCES = 1, INBOX_NAME };                                               /* user values */
enum { SUBSCRIBER_HANDLER = 1, SUBSCRIBER_DECODE, SUBSCRIBER_PLACE, SUBSCRIBER_OWNER }; /* user values */

/* A task that waits for its messages. */
struct sender {
  struct holt_sender base;
  int failures_ref; /* the table for note_failure; LUA_NOREF without a failure */
};

static char note_key; /* place of the function of on_subscriber_failure in the registry */

static void *check_box(lua_State *L, int index, int type) {
  static const char *const NAMES[] = {NULL, "an inbox", "a subscriber", "an audience"};
  void *box = lua_touserdata(L, index);
  if (box == NULL || !lua_getmetatable(L, index) || !lua_rawequal(L, -1, lua_upvalueindex(type)))
    luaL_error(L, "%s expected", NAMES[type]);
  lua_pop(L, 1);
  return box;
}

/* --- Messages ------------------------------------------------------------------------------------- */

/* Queue the event whose name is on top, and pop that. Returns its audience, or NULL if it has no subscriber.
 * The table of audiences is at `index`. */
static struct holt_inbox_audience *enqueue_named(lua_State *L, struct holt_inbox *inbox, int index,
                                                 const struct holt_inbox_event *event) {
  int name = lua_gettop(L);
  struct holt_inbox_audience *audience = NULL;
  if (lua_gettable(L, index) != LUA_TNIL) {
    audience = check_box(L, -1, AUDIENCE_TYPE);
    if (audience->uses == 0) audience->ref = luaL_ref(L, LUA_REGISTRYINDEX);
    holt_inbox_push(inbox, audience, event);
  }
  lua_settop(L, name - 1);
  return audience;
}

/* The same for a name and bytes on top. The caller fills in `event`, except for its payload. */
static bool enqueue(lua_State *L, struct holt_inbox *inbox, int index, struct holt_inbox_event *event) {
  if (lua_type(L, -1) != LUA_TSTRING) luaL_error(L, "internal error: the bytes of an event must be a string");
  event->payload.data = (const uint8_t *)lua_tolstring(L, -1, &event->payload.len);
  lua_pushvalue(L, -2);
  bool is_heard = enqueue_named(L, inbox, index, event) != NULL;
  lua_pop(L, 2);
  return is_heard;
}

static const struct holt__batch *check_batch(lua_State *L, int index) {
  luaL_checktype(L, index, LUA_TUSERDATA);
  bool is_batch = lua_rawlen(L, index) == sizeof(struct holt__batch) && !lua_getmetatable(L, index);
  luaL_argcheck(L, is_batch, index, "a batch expected");
  return lua_touserdata(L, index);
}

/* --- Calls ---------------------------------------------------------------------------------------- */

static inline void push_subscriber(lua_State *L, const struct holt_inbox_call *call) {
  lua_rawgeti(L, LUA_REGISTRYINDEX, call->audience->ref);
  lua_getiuservalue(L, -1, 1);
  lua_rawgeti(L, -1, (lua_Integer)call->place + 1);
  lua_copy(L, -1, -3);
  lua_pop(L, 2);
}

/* The results of the decoder on top are true and the values, or nil and an error. */
static int push_by_lua(lua_State *L, struct holt_buf bytes) {
  int first = lua_gettop(L);
  lua_pushlstring(L, (const char *)bytes.data, bytes.len);
  lua_call(L, 1, LUA_MULTRET);
  if (!lua_toboolean(L, first)) return lua_error(L);
  lua_remove(L, first);
  return lua_gettop(L) - first + 1;
}

static int push_msgpack(lua_State *L, struct holt_buf bytes) {
  struct holt_err err;
  int count = holt_msgpack_decode(L, bytes, &err);
  if (count >= 0) return count;
  holt_lua_push_err(L, &err);
  return lua_error(L);
}

static inline int push_subscriber_call(lua_State *L, struct holt_inbox_call *call, struct holt_buf payload) {
  push_subscriber(L, call);
  lua_getiuservalue(L, -1, SUBSCRIBER_HANDLER);
  bool has_decoder = lua_getiuservalue(L, -2, SUBSCRIBER_DECODE) != LUA_TNIL;
  lua_remove(L, -3);
  if (!has_decoder) lua_pop(L, 1);
  int count = has_decoder ? push_by_lua(L, payload) : push_msgpack(L, payload);
  call->is_decoded = true;
  return count;
}

static int l_run_traced(lua_State *L) {
  holt__trace_begin_handler(L);
  struct holt_inbox_call *call = lua_touserdata(L, 1);
  return holt__trace_call_handler(L, push_subscriber_call(L, call, holt_inbox_call_payload(call)));
}

/* The wrapper of a traced call also gets the owner of the subscriber. */
static int call_push(lua_State *L, struct holt_inbox_call *call, struct holt_buf payload) {
  if (call->is_canceled) {
    call->is_decoded = true; /* The publisher gets the error as that of a subscriber. */
    return holt_lua_raise(L, HOLT_ECANCELED, "the node stopped before the subscriber's turn");
  }
  if (!holt_script_is_traced(call->inbox->script)) return push_subscriber_call(L, call, payload);
  holt__trace_push_wrapper(L, "subscriber", holt_inbox_call_context(call), l_run_traced, call);
  push_subscriber(L, call);
  lua_getiuservalue(L, -1, SUBSCRIBER_OWNER);
  lua_remove(L, -2);
  return HOLT_WRAPPER_ARGS + 1;
}

struct failure {
  const struct holt_inbox_call *call;
  lua_State *co;
  int returned; /* the place of the returned error in `co`; 0: it has raised */
};

/* note(failures, number of the event, "undecodable" | "raised" | "failed", error, owner of the subscriber) */
static void note_failure(lua_State *L, void *arg) {
  const struct failure *failure = arg;
  const struct holt_inbox_call *call = failure->call;
  struct sender *sender = HOLT_CONTAINER(holt_inbox_call_sender(call), struct sender, base);
  if (sender->failures_ref == LUA_NOREF) {
    lua_newtable(L);
    sender->failures_ref = luaL_ref(L, LUA_REGISTRYINDEX);
  }
  push_subscriber(L, call);
  lua_rawgetp(L, LUA_REGISTRYINDEX, &note_key);
  lua_rawgeti(L, LUA_REGISTRYINDEX, sender->failures_ref);
  lua_pushinteger(L, holt_inbox_call_event(call));
  if (failure->returned != 0) {
    lua_pushliteral(L, "failed");
    lua_pushvalue(failure->co, failure->returned);
    lua_xmove(failure->co, L, 1);
  } else {
    lua_pushstring(L, call->is_decoded ? "raised" : "undecodable");
    holt_lua_push_failure(L, failure->co);
    lua_pop(L, 1);
  }
  lua_getiuservalue(L, -6, SUBSCRIBER_OWNER);
  lua_call(L, 5, 0);
}

static void tell_failure(const struct holt_inbox_call *call, lua_State *co, bool has_raised, int count) {
  struct holt_script *script = call->inbox->script;
  struct failure failure = {.call = call, .co = co, .returned = has_raised ? 0 : lua_absindex(co, 1 - count)};
  bool is_awaited = holt_inbox_call_sender(call) != NULL;
  bool is_noted =
      is_awaited && lua_checkstack(co, 2) && holt_lua_call(script, note_failure, &failure, NULL) == 0;
  if (has_raised && !call->is_canceled) {
    bool is_unhandled = holt_script_report(script, co, call->subscriber->place, LUA_NOREF);
    if (is_unhandled && !is_noted) holt_script_count_failure(script);
  }
  bool may_be_lost = !is_noted || !holt_inbox_call_is_last(call); /* The sender may give up. */
  if (!has_raised && may_be_lost) holt_script_log_failure(script, co, count, NULL);
}

static void call_ended(const struct holt_inbox_call *call, lua_State *co, bool ok, int count) {
  if (ok ? holt_lua_has_failed(co, count) : !lua_isnil(co, -1)) tell_failure(call, co, !ok, count);
}

static const struct holt_inbox_ops inbox_ops = {.push = call_push, .ended = call_ended};

/* --- Senders -------------------------------------------------------------------------------------- */

static void sender_free(struct sender *sender) {
  holt_script_unref(sender->base.inbox->script, &sender->failures_ref);
  free(sender);
}

static void sender_cancel(struct holt_wait *wait) {
  struct sender *sender = HOLT_CONTAINER(wait, struct sender, base.wait);
  holt_sender_stop(&sender->base);
  sender_free(sender);
}

static int sender_finish(lua_State *L, struct holt_wait *wait) {
  struct sender *sender = HOLT_CONTAINER(wait, struct sender, base.wait);
  if (holt_sender_awaits_calls(&sender->base)) {
    sender_cancel(wait);
    return 0;
  }
  if (sender->failures_ref == LUA_NOREF)
    lua_pushnil(L);
  else
    lua_rawgeti(L, LUA_REGISTRYINDEX, sender->failures_ref);
  lua_Integer first_late = holt_sender_stop(&sender->base);
  lua_pushinteger(L, (lua_Integer)sender->base.heard);
  lua_insert(L, -2);
  bool is_held = sender->base.is_held;
  sender_free(sender);
  if (first_late == 0 && !is_held) return 2;
  if (first_late == 0)
    lua_pushnil(L);
  else
    lua_pushinteger(L, first_late);
  lua_pushboolean(L, is_held);
  return 4;
}

/* The hash of the node's name at `index`; 0 if there is no name. */
static uint64_t origin_at(lua_State *L, int index) {
  if (lua_type(L, index) != LUA_TSTRING) return 0;
  size_t len;
  const char *name = lua_tolstring(L, index, &len);
  return holt_hash_bytes(0, name, len) | 1;
}

/* Wait for the last `count` messages of the queue. `timeout_ms` UINT64_MAX: for ever. */
static int await(lua_State *L, struct holt_inbox *inbox, lua_Integer count, uint64_t timeout_ms) {
  if (count == 0) {
    lua_pushinteger(L, 0);
    return 1;
  }
  struct sender *sender = holt_alloc(sizeof *sender);
  sender->failures_ref = LUA_NOREF;
  holt_wait_init(&sender->base.wait, L, sender_finish, sender_cancel);
  holt_sender_start(&sender->base, inbox, (size_t)count, timeout_ms);
  return holt_wait_park(L, &sender->base.wait);
}

/* Queue the event at 2 and 3, in the trace of the running task. Returns the number of messages. */
static int enqueue_one(lua_State *L, struct holt_inbox *inbox, enum holt_inbox_kind kind, uint64_t origin) {
  struct holt_inbox_event event = {.number = 1, .origin = origin, .kind = kind};
  if (holt_script_is_traced(inbox->script)) event.context = holt__trace_current(L);
  lua_getiuservalue(L, 1, INBOX_AUDIENCES);
  lua_pushvalue(L, 2);
  lua_pushvalue(L, 3);
  return enqueue(L, inbox, lua_gettop(L) - 2, &event) ? 1 : 0;
}

/* The string under `number` in the table at `index`, borrowed from that table; or no bytes. */
static struct holt_buf context_in(lua_State *L, int index, lua_Integer number) {
  struct holt_buf context = {0};
  if (lua_rawgeti(L, index, number) == LUA_TSTRING)
    context.data = (const uint8_t *)lua_tolstring(L, -1, &context.len);
  lua_pop(L, 1);
  return context;
}

/* As l_take for the batch at 2, with the table of audiences at 6. Returns how many events have a subscriber.
 */
static lua_Integer enqueue_batch(lua_State *L, struct holt_inbox *inbox, struct holt_inbox_event *event) {
  struct holt_buf rest = check_batch(L, 2)->events;
  struct holt_buf name, last_name = {0};
  struct holt_inbox_audience *audience = NULL;
  bool has_contexts = lua_istable(L, 4);
  lua_Integer count = 0;
  while (holt__batch_next(&rest, &name) && holt__batch_next(&rest, &event->payload)) {
    event->number++;
    if (has_contexts) event->context = context_in(L, 4, event->number);
    if (audience != NULL && name.len == last_name.len && memcmp(name.data, last_name.data, name.len) == 0) {
      holt_inbox_push(inbox, audience, event);
    } else {
      lua_pushlstring(L, (const char *)name.data, name.len);
      audience = enqueue_named(L, inbox, 6, event);
      last_name = name;
    }
    count += audience != NULL;
  }
  return count;
}

/* batch_events(batch) -> { event, bytes, … } */
static int l_batch_events(lua_State *L) {
  struct holt_buf rest = check_batch(L, 1)->events, text;
  lua_newtable(L);
  for (lua_Integer i = 1; holt__batch_next(&rest, &text); i++) {
    lua_pushlstring(L, (const char *)text.data, text.len);
    lua_rawseti(L, -2, i);
  }
  return 1;
}

/* inbox_take(inbox, { event, bytes, … } | batch, timeout, trace contexts by number | nil, origin | origins by
 * number)
 * -> how many events have left the queue with a subscriber, the failures | nil, the number of the first event
 * that was removed at the time-out | nil, whether a call waits for its turn */
static int l_take(lua_State *L) {
  struct holt_inbox *inbox = check_box(L, 1, INBOX_TYPE);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 3);
  struct holt_inbox_event event = {.origin = origin_at(L, 5), .kind = HOLT_INBOX_NOTIFY};
  holt_wait_check(L);
  lua_settop(L, 5);
  bool has_contexts = lua_istable(L, 4);
  bool has_origins = lua_istable(L, 5);
  lua_getiuservalue(L, 1, INBOX_AUDIENCES);
  if (!lua_istable(L, 2)) return await(L, inbox, enqueue_batch(L, inbox, &event), timeout_ms);
  lua_Integer count = 0, events = (lua_Integer)lua_rawlen(L, 2) / 2;
  for (lua_Integer number = 1; number <= events; number++) {
    event.number = number;
    if (has_contexts) event.context = context_in(L, 4, number);
    if (has_origins) {
      lua_rawgeti(L, 5, number);
      event.origin = origin_at(L, -1);
      lua_pop(L, 1);
    }
    lua_rawgeti(L, 2, 2 * number - 1);
    lua_rawgeti(L, 2, 2 * number);
    if (enqueue(L, inbox, 6, &event)) count++;
  }
  return await(L, inbox, count, timeout_ms);
}

/* inbox_notify(inbox, event, bytes, timeout): the same for one event. It waits only if there is no room. */
static int l_notify(lua_State *L) {
  struct holt_inbox *inbox = check_box(L, 1, INBOX_TYPE);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 4);
  if (holt_inbox_has_room(inbox)) {
    lua_pushinteger(L, enqueue_one(L, inbox, HOLT_INBOX_NOTIFY, 0));
    return 1;
  }
  holt_wait_check(L);
  return await(L, inbox, enqueue_one(L, inbox, HOLT_INBOX_NOTIFY, 0), timeout_ms);
}

/* inbox_publish(inbox, event, bytes, origin | nil, timeout | nil, is_nested): the same, but it waits until
 * the calls have ended. After the timeout the calls go on, and there is no result. */
static int l_publish(lua_State *L) {
  struct holt_inbox *inbox = check_box(L, 1, INBOX_TYPE);
  luaL_checkany(L, 3);
  uint64_t origin = origin_at(L, 4);
  uint64_t timeout_ms = lua_isnoneornil(L, 5) ? UINT64_MAX : holt_lua_check_seconds(L, 5);
  enum holt_inbox_kind kind = lua_toboolean(L, 6) ? HOLT_INBOX_NESTED_PUBLISH : HOLT_INBOX_PUBLISH;
  int count = enqueue_one(L, inbox, kind, origin);
  if (count > 0) holt_wait_check(L);
  return await(L, inbox, count, timeout_ms);
}

/* note_publish({ [task] = the task that waits for it }) -> whether the running task works for a subscriber's
 * call. That call is marked: see holt_inbox_note_publish. */
static int l_note_publish(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  const struct holt_task *task = holt_task_current(holt_script_of(L));
  if (lua_rawgetp(L, 1, task) == LUA_TLIGHTUSERDATA) task = lua_touserdata(L, -1);
  if (task == NULL || !holt_inbox_is_call(task)) return 0;
  holt_inbox_note_publish(task);
  lua_pushboolean(L, true);
  return 1;
}

/* inbox_room(inbox) -> whether inbox_notify would return at once, the calls that are parked or wait in lanes
 */
static int l_room(lua_State *L) {
  const struct holt_inbox *inbox = check_box(L, 1, INBOX_TYPE);
  lua_pushboolean(L, holt_inbox_has_room(inbox));
  lua_pushinteger(L, (lua_Integer)inbox->parked + (lua_Integer)inbox->waiting);
  return 2;
}

/* inbox_is_idle(inbox) -> whether it has room, and no event of notify is queued or has a turn */
static int l_is_idle(lua_State *L) {
  const struct holt_inbox *inbox = check_box(L, 1, INBOX_TYPE);
  bool has_notify = inbox->lanes.count > 0 || inbox->current != NULL || inbox->notifications > 0;
  lua_pushboolean(L, !has_notify && holt_inbox_has_room(inbox));
  return 1;
}

/* inbox_end_turn(inbox): see holt_inbox_end_turn */
static int l_end_turn(lua_State *L) {
  const struct holt_inbox *inbox = check_box(L, 1, INBOX_TYPE);
  const struct holt_task *task = holt_task_current(inbox->script);
  if (task != NULL) holt_inbox_end_turn(inbox, task);
  return 0;
}

/* --- Life ----------------------------------------------------------------------------------------- */

/* inbox_new({ [event] = audience }, name for the log) -> inbox. The caller keeps the table up to date. */
static int l_inbox_new(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  const char *name = luaL_checkstring(L, 2);
  struct holt_inbox *inbox = lua_newuserdatauv(L, sizeof *inbox, INBOX_NAME);
  holt_inbox_init(inbox, holt_script_of(L), &inbox_ops, name);
  lua_pushvalue(L, 2);
  lua_setiuservalue(L, -2, INBOX_NAME);
  lua_pushvalue(L, lua_upvalueindex(INBOX_TYPE));
  lua_setmetatable(L, -2);
  lua_pushvalue(L, 1);
  lua_setiuservalue(L, -2, INBOX_AUDIENCES);
  return 1;
}

static int l_inbox_gc(lua_State *L) {
  holt_inbox_close(lua_touserdata(L, 1));
  return 0;
}

/* subscriber_new(handler, decode | nil for MessagePack, place, owner, counters, lane id?, concurrency?) ->
 * subscriber */
static int l_subscriber_new(lua_State *L) {
  luaL_checktype(L, SUBSCRIBER_HANDLER, LUA_TFUNCTION);
  if (!lua_isnil(L, SUBSCRIBER_DECODE)) luaL_checktype(L, SUBSCRIBER_DECODE, LUA_TFUNCTION);
  const char *place = luaL_checkstring(L, SUBSCRIBER_PLACE);
  luaL_checktype(L, SUBSCRIBER_OWNER, LUA_TTABLE);
  struct holt_record *record = holt__opt_record(L, SUBSCRIBER_OWNER + 1);
  uint64_t lane_id = (uint64_t)luaL_optinteger(L, SUBSCRIBER_OWNER + 2, 0);
  size_t concurrency = holt_size((uint64_t)luaL_optinteger(L, SUBSCRIBER_OWNER + 3, 0));
  struct holt_subscriber *subscriber = lua_newuserdatauv(L, sizeof *subscriber, SUBSCRIBER_OWNER);
  *subscriber = (struct holt_subscriber){.place = place, .lane_id = lane_id, .concurrency = concurrency};
  holt_list_init(&subscriber->waiting);
  holt_list_init(&subscriber->parked);
  lua_pushvalue(L, lua_upvalueindex(SUBSCRIBER_TYPE));
  lua_setmetatable(L, -2);
  holt_record_assign(&subscriber->record, record);
  for (int i = SUBSCRIBER_HANDLER; i <= SUBSCRIBER_OWNER; i++) {
    lua_pushvalue(L, i);
    lua_setiuservalue(L, -2, i);
  }
  return 1;
}

static int l_subscriber_gc(lua_State *L) {
  holt_record_assign(&((struct holt_subscriber *)lua_touserdata(L, 1))->record, NULL);
  return 0;
}

/* audience_new({ subscriber … }) -> audience | nil without subscribers. The list is taken. */
static int l_audience_new(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  size_t count = lua_rawlen(L, 1);
  if (count == 0) return 0;
  struct holt_inbox_audience *audience =
      lua_newuserdatauv(L, sizeof *audience + count * sizeof(struct holt_subscriber *), 1);
  *audience = (struct holt_inbox_audience){.count = count};
  for (size_t i = 0; i < count; i++) {
    lua_rawgeti(L, 1, (lua_Integer)i + 1);
    audience->subscribers[i] = check_box(L, -1, SUBSCRIBER_TYPE);
    lua_pop(L, 1);
  }
  lua_pushvalue(L, lua_upvalueindex(AUDIENCE_TYPE));
  lua_setmetatable(L, -2);
  lua_pushvalue(L, 1);
  lua_setiuservalue(L, -2, 1);
  return 1;
}

/* subscriber_counts(subscriber) -> the events that it has received, those of them that have left the queue,
 * those of these that wait in lanes, the number of the oldest such call | nil */
static int l_subscriber_counts(lua_State *L) {
  const struct holt_subscriber *subscriber = check_box(L, 1, SUBSCRIBER_TYPE);
  lua_pushinteger(L, subscriber->received);
  lua_pushinteger(L, subscriber->begun);
  lua_pushinteger(L, (lua_Integer)subscriber->waiting_count);
  if (subscriber->waiting_count == 0) return 3;
  lua_pushinteger(L, HOLT_CONTAINER(subscriber->waiting.next, struct holt_inbox_call, node)->number);
  return 4;
}

/* subscriber_calls(subscriber, last) -> the tasks of its parked calls up to that number, as current() gives
 * them */
static int l_subscriber_calls(lua_State *L) {
  const struct holt_subscriber *subscriber = check_box(L, 1, SUBSCRIBER_TYPE);
  lua_Integer last = luaL_checkinteger(L, 2), count = 0;
  lua_newtable(L);
  HOLT_LIST_EACH(&subscriber->parked, at, next) {
    const struct holt_inbox_call *call = HOLT_CONTAINER(at, struct holt_inbox_call, node);
    if (call->number > last && !call->is_canceled) continue;
    lua_pushlightuserdata(L, call->task);
    lua_rawseti(L, -2, ++count);
  }
  return 1;
}

/* subscriber_cancel(subscriber, spared): cancel its parked calls, except the tasks that are keys of `spared`.
 * What they raise is no error event. Those that wait in lanes never begin; returns their number. */
static int l_subscriber_cancel(lua_State *L) {
  struct holt_subscriber *subscriber = check_box(L, 1, SUBSCRIBER_TYPE);
  luaL_checktype(L, 2, LUA_TTABLE);
  HOLT_LIST_EACH(&subscriber->parked, at, next) {
    struct holt_inbox_call *call = HOLT_CONTAINER(at, struct holt_inbox_call, node);
    lua_pushlightuserdata(L, call->task);
    bool is_spared = lua_gettable(L, 2) != LUA_TNIL;
    lua_pop(L, 1);
    if (is_spared || call->is_canceled) continue;
    call->is_canceled = true;
    holt_task_cancel(call->task);
  }
  lua_pushinteger(L, (lua_Integer)holt_subscriber_cancel_waiting(subscriber));
  return 1;
}

/* on_subscriber_failure(note): see note_failure. It must not wait. */
static int l_on_failure(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  lua_settop(L, 1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &note_key);
  return 0;
}

void holt__binding_inboxes(lua_State *L) {
  static const luaL_Reg functions[] = {{"inbox_new", l_inbox_new},
                                       {"inbox_take", l_take},
                                       {"batch_events", l_batch_events},
                                       {"inbox_notify", l_notify},
                                       {"inbox_publish", l_publish},
                                       {"inbox_room", l_room},
                                       {"inbox_end_turn", l_end_turn},
                                       {"inbox_is_idle", l_is_idle},
                                       {"note_publish", l_note_publish},
                                       {"audience_new", l_audience_new},
                                       {"subscriber_new", l_subscriber_new},
                                       {"subscriber_counts", l_subscriber_counts},
                                       {"subscriber_calls", l_subscriber_calls},
                                       {"subscriber_cancel", l_subscriber_cancel},
                                       {"on_subscriber_failure", l_on_failure},
                                       {NULL, NULL}};
  luaL_newmetatable(L, "holt.inbox");
  holt_lua_set_finalizer(L, l_inbox_gc);
  luaL_newmetatable(L, "holt.subscriber");
  holt_lua_set_finalizer(L, l_subscriber_gc);
  luaL_newmetatable(L, "holt.audience");
  luaL_setfuncs(L, functions, 3);
}
