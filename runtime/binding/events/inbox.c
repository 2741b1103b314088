/* inbox.c - the events of one shared emitter, from their arrival at a node to the end of its subscribers.
 *
 * - An event becomes a message for the subscribers that it has now. Between turns they are called in order,
 *   in a coroutine of the pool, each with its own decoded values. A call that parks holds up no other.
 * - CALLS_MAX calls are parked: events of notify stay in the queue. Those of publish go ahead.
 * - The sender waits until its messages have begun; for publish, until their calls have ended. That bounds
 *   the queue. This node's own notify waits only beyond CALLS_MAX calls or BYTES_MAX bytes.
 * - The sender's time is over, or it is canceled: its events of notify that have not begun are removed.
 * - A subscriber raises: an error event. That, a returned error, and values that cannot be decoded are also
 *   noted for the sender. A returned error that may reach no sender is logged.
 *
 * Upvalues 1 and 2 of each function are the metatables of inboxes and of subscribers. */
#include "binding/events/inbox.h"

#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "binding/binding.h"
#include "script/codec.h"
#include "script/record.h"

#define BATCH     256 /* calls begun between two turns of the loop */
#define CALLS_MAX 1000
#define BYTES_MAX (16u << 20)

enum { INBOX_TYPE = 1, SUBSCRIBER_TYPE };
enum { INBOX_SUBSCRIBERS = 1 };                                                         /* user values */
enum { SUBSCRIBER_HANDLER = 1, SUBSCRIBER_DECODE, SUBSCRIBER_PLACE, SUBSCRIBER_OWNER }; /* user values */

struct inbox {
  struct holt_script *script;
  struct holt_script_source source;
  struct holt_list messages; /* that have not begun */
  size_t queued, bytes;      /* their calls, and their size */
  size_t publications;       /* among them */
  size_t parked;             /* calls */
};

/* Its owner, a user value, keeps the inbox alive. */
struct subscriber {
  struct holt_record *record; /* a reference, or NULL */
  const char *place;          /* borrowed from its user value */
  struct holt_list parked;    /* struct call */
  lua_Integer received, begun;
  unsigned uses; /* calls that have not ended … */
  int ref;       /* … anchor it */
};

/* A task that waits for its messages. */
struct sender {
  struct holt_wait wait;
  struct holt_timer timer;
  struct holt_list messages;
  struct inbox *inbox;
  lua_Integer heard; /* its events with a subscriber */
  int failures_ref;  /* the table for note_failure; LUA_NOREF without a failure */
};

struct message {
  struct holt_list node, of_sender;
  struct inbox *inbox;
  struct sender *sender; /* NULL: nobody waits */
  lua_Integer number;    /* among the events of its sender */
  struct holt_buf payload;
  bool is_publication, has_begun;
  size_t unfinished; /* calls, and one more while they are begun */
  size_t count;
  struct subscriber *subscribers[]; /* The payload follows. */
};

struct call {
  struct holt_list node; /* in the subscriber's `parked` */
  struct message *message;
  struct subscriber *subscriber;
  struct holt_task *task; /* NULL until it has parked */
  lua_Integer number;     /* among the calls of its subscriber */
  bool is_decoded, is_canceled;
};

static char note_key; /* place of the function of on_subscriber_failure in the registry */

static void *check_box(lua_State *L, int index, int type) {
  void *box = lua_touserdata(L, index);
  if (box == NULL || !lua_getmetatable(L, index) || !lua_rawequal(L, -1, lua_upvalueindex(type)))
    luaL_error(L, "%s expected", type == INBOX_TYPE ? "an inbox" : "a subscriber");
  lua_pop(L, 1);
  return box;
}

static void subscriber_release(struct subscriber *subscriber, struct holt_script *script) {
  if (--subscriber->uses == 0) luaL_unref(holt_script_state(script), LUA_REGISTRYINDEX, subscriber->ref);
}

/* --- Messages ------------------------------------------------------------------------------------- */

static void leave_sender(struct message *message) {
  struct sender *sender = message->sender;
  if (sender == NULL) return;
  message->sender = NULL;
  holt_list_remove(&message->of_sender);
  if (holt_list_is_empty(&sender->messages)) holt_wait_wake(&sender->wait);
}

static void leave_queue(struct message *message) {
  struct inbox *inbox = message->inbox;
  holt_list_remove(&message->node);
  inbox->queued -= message->count;
  inbox->bytes -= message->payload.len;
  inbox->publications -= message->is_publication;
}

static void message_release(struct message *message) {
  if (--message->unfinished > 0) return;
  leave_sender(message);
  free(message);
}

/* It has not begun, and never will. */
static void message_drop(struct message *message) {
  leave_queue(message);
  for (size_t i = 0; i < message->count; i++) {
    message->subscribers[i]->begun++;
    subscriber_release(message->subscribers[i], message->inbox->script);
  }
  free(message);
}

/* Queue the event whose name and bytes are on top, and pop them. NULL: it has no subscriber. The table of
 * subscribers is at `index`. */
static struct message *enqueue(lua_State *L, struct inbox *inbox, int index, bool is_publication) {
  int name = lua_gettop(L) - 1;
  size_t len;
  if (lua_type(L, -1) != LUA_TSTRING) luaL_error(L, "the bytes of an event must be a string");
  const char *bytes = lua_tolstring(L, -1, &len);
  lua_pushvalue(L, name);
  size_t count = lua_rawget(L, index) == LUA_TTABLE ? lua_rawlen(L, -1) : 0;
  for (size_t i = 1; i <= count; i++) { /* All that may raise comes first. */
    lua_rawgeti(L, name + 2, (lua_Integer)i);
    struct subscriber *subscriber = check_box(L, -1, SUBSCRIBER_TYPE);
    if (subscriber->uses == 0)
      subscriber->ref = luaL_ref(L, LUA_REGISTRYINDEX);
    else
      lua_pop(L, 1);
    subscriber->uses++;
  }
  struct message *message = NULL;
  if (count > 0) {
    message = holt_alloc(sizeof *message + count * sizeof(struct subscriber *) + len);
    *message = (struct message){.inbox = inbox, .is_publication = is_publication, .count = count};
    message->payload = holt_buf(memcpy(&message->subscribers[count], bytes, len), len);
    for (size_t i = 0; i < count; i++) {
      lua_rawgeti(L, name + 2, (lua_Integer)i + 1);
      message->subscribers[i] = lua_touserdata(L, -1);
      message->subscribers[i]->received++;
      lua_pop(L, 1);
    }
    holt_list_push(&inbox->messages, &message->node);
    inbox->queued += count;
    inbox->bytes += len;
    inbox->publications += is_publication;
    holt_source_ready(inbox->script, &inbox->source);
  }
  lua_settop(L, name - 1);
  return message;
}

/* --- Calls ---------------------------------------------------------------------------------------- */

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

static int call_push(lua_State *L, void *arg) {
  struct call *call = arg;
  holt_record_enter(call->message->inbox->script, call->subscriber->record);
  lua_rawgeti(L, LUA_REGISTRYINDEX, call->subscriber->ref);
  lua_getiuservalue(L, -1, SUBSCRIBER_HANDLER);
  bool has_decoder = lua_getiuservalue(L, -2, SUBSCRIBER_DECODE) != LUA_TNIL;
  lua_remove(L, -3);
  if (!has_decoder) lua_pop(L, 1);
  int count = has_decoder ? push_by_lua(L, call->message->payload) : push_msgpack(L, call->message->payload);
  call->is_decoded = true;
  return count;
}

static void call_parked(void *arg, struct holt_task *task) {
  struct call *kept = holt_alloc(sizeof *kept);
  *kept = *(const struct call *)arg;
  kept->task = task;
  holt_list_push(&kept->subscriber->parked, &kept->node);
  kept->message->inbox->parked++;
  holt_task_set_arg(task, kept);
}

struct failure {
  const struct call *call;
  lua_State *co;
  int returned; /* the place of the returned error in `co`; 0: it has raised */
};

/* note(failures, number of the event, "undecodable" | "raised" | "failed", error, owner of the subscriber) */
static void note_failure(lua_State *L, void *arg) {
  const struct failure *failure = arg;
  const struct call *call = failure->call;
  struct sender *sender = call->message->sender;
  if (sender->failures_ref == LUA_NOREF) {
    lua_newtable(L);
    sender->failures_ref = luaL_ref(L, LUA_REGISTRYINDEX);
  }
  lua_rawgeti(L, LUA_REGISTRYINDEX, call->subscriber->ref);
  lua_rawgetp(L, LUA_REGISTRYINDEX, &note_key);
  lua_rawgeti(L, LUA_REGISTRYINDEX, sender->failures_ref);
  lua_pushinteger(L, call->message->number);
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

static void tell_failure(const struct call *call, lua_State *co, bool has_raised, int count) {
  const struct message *message = call->message;
  struct holt_script *script = message->inbox->script;
  struct failure failure = {.call = call, .co = co, .returned = has_raised ? 0 : lua_absindex(co, 1 - count)};
  bool is_awaited = message->sender != NULL && (message->is_publication || !call->is_decoded);
  bool is_noted =
      is_awaited && lua_checkstack(co, 2) && holt_lua_call(script, note_failure, &failure, NULL) == 0;
  if (has_raised && !call->is_canceled) holt_script_report(script, co, call->subscriber->place, LUA_NOREF);
  bool may_be_lost =
      !is_noted || message->unfinished > (call->task == NULL ? 2u : 1u); /* The sender may give up. */
  if (!has_raised && may_be_lost) holt_script_log_failure(script, co, count, NULL);
}

static void call_ended(void *arg, struct holt_task *task, lua_State *co, bool ok, int count) {
  (void)task;
  struct call *call = arg;
  struct inbox *inbox = call->message->inbox;
  if (ok ? holt_lua_has_failed(co, count) : !lua_isnil(co, -1)) tell_failure(call, co, !ok, count);
  message_release(call->message);
  subscriber_release(call->subscriber, inbox->script);
  if (call->task == NULL) return;
  holt_list_remove(&call->node);
  free(call);
  inbox->parked--;
  if (!holt_list_is_empty(&inbox->messages)) holt_source_ready(inbox->script, &inbox->source);
}

static const struct holt_job call_job = {.push = call_push, .parked = call_parked, .ended = call_ended};

bool holt__calls_subscriber(const struct holt_task *task) {
  return holt_task_job(task) == &call_job;
}

static void begin(struct message *message) {
  struct holt_script *script = message->inbox->script;
  leave_queue(message);
  message->has_begun = true;
  message->unfinished = message->count + 1;
  for (size_t i = 0; i < message->count; i++) {
    struct subscriber *subscriber = message->subscribers[i];
    struct call call = {.message = message, .subscriber = subscriber, .number = ++subscriber->begun};
    if (holt_task_run(script, &call_job, &call, NULL) != HOLT_ENOMEM) continue;
    holt_log(HOLT_LOG_ERROR, "no memory to run the %s", subscriber->place);
    message->unfinished--;
    subscriber_release(subscriber, script);
  }
  if (!message->is_publication) leave_sender(message);
  message_release(message);
}

/* The message that may begin now, or NULL. */
static struct message *next_message(const struct inbox *inbox) {
  bool is_crowded = inbox->parked >= CALLS_MAX;
  if (is_crowded && inbox->publications == 0) return NULL;
  /* A message leaves the list before it is freed. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  HOLT_LIST_EACH(&inbox->messages, at, next) {
    struct message *message = HOLT_CONTAINER(at, struct message, node);
    if (!is_crowded || message->is_publication) return message;
  }
  return NULL;
}

static bool run(struct holt_script *script, struct holt_script_source *source) {
  struct inbox *inbox = HOLT_CONTAINER(source, struct inbox, source);
  struct message *message = next_message(inbox);
  if (message == NULL) return false;
  struct subscriber *anchor = message->subscribers[0]; /* It keeps the inbox alive. */
  anchor->uses++;
  for (size_t begun = 0; message != NULL && begun < BATCH; message = next_message(inbox)) {
    begun += message->count;
    begin(message);
  }
  subscriber_release(anchor, script);
  return message != NULL;
}

/* --- Senders -------------------------------------------------------------------------------------- */

/* Returns the number of the first event that is removed, or 0. */
static lua_Integer sender_close(struct sender *sender) {
  lua_Integer first = 0;
  for (struct holt_list *at; (at = holt_list_shift(&sender->messages)) != NULL;) {
    struct message *message = HOLT_CONTAINER(at, struct message, of_sender);
    message->sender = NULL;
    if (message->is_publication || message->has_begun) continue;
    if (first == 0) first = message->number;
    sender->heard--;
    message_drop(message);
  }
  holt_timer_stop(&sender->timer);
  luaL_unref(holt_script_state(sender->inbox->script), LUA_REGISTRYINDEX, sender->failures_ref);
  return first;
}

static int sender_finish(lua_State *L, struct holt_wait *wait) {
  struct sender *sender = HOLT_CONTAINER(wait, struct sender, wait);
  if (sender->failures_ref == LUA_NOREF)
    lua_pushnil(L);
  else
    lua_rawgeti(L, LUA_REGISTRYINDEX, sender->failures_ref);
  lua_Integer first_late = sender_close(sender);
  lua_pushinteger(L, sender->heard);
  lua_insert(L, -2);
  free(sender);
  if (first_late == 0) return 2;
  lua_pushinteger(L, first_late);
  return 3;
}

static void sender_cancel(struct holt_wait *wait) {
  struct sender *sender = HOLT_CONTAINER(wait, struct sender, wait);
  sender_close(sender);
  free(sender);
}

static void sender_due(void *arg) {
  holt_wait_wake(&((struct sender *)arg)->wait);
}

/* Wait for the last `count` messages of the queue. `timeout_ms` UINT64_MAX: for ever. */
static int await(lua_State *L, struct inbox *inbox, lua_Integer count, uint64_t timeout_ms) {
  if (count == 0) {
    lua_pushinteger(L, 0);
    return 1;
  }
  struct sender *sender = holt_alloc(sizeof *sender);
  *sender = (struct sender){.inbox = inbox, .heard = count, .failures_ref = LUA_NOREF};
  holt_list_init(&sender->messages);
  for (struct holt_list *at = inbox->messages.prev; count > 0; at = at->prev, count--) {
    struct message *message = HOLT_CONTAINER(at, struct message, node);
    message->sender = sender;
    holt_list_push(sender->messages.next, &message->of_sender);
  }
  holt_wait_init(&sender->wait, L, sender_finish, sender_cancel);
  holt_timer_init(&sender->timer, holt_script_env(inbox->script), sender_due, sender);
  if (timeout_ms != UINT64_MAX) holt_timer_start(&sender->timer, timeout_ms);
  return holt_wait_park(L, &sender->wait);
}

static bool has_room(const struct inbox *inbox) {
  return inbox->queued + inbox->parked < CALLS_MAX && inbox->bytes < BYTES_MAX;
}

/* Queue the event at 2 and 3. Returns the number of messages. */
static int enqueue_one(lua_State *L, struct inbox *inbox, bool is_publication) {
  lua_getiuservalue(L, 1, INBOX_SUBSCRIBERS);
  lua_pushvalue(L, 2);
  lua_pushvalue(L, 3);
  struct message *message = enqueue(L, inbox, lua_gettop(L) - 2, is_publication);
  if (message == NULL) return 0;
  message->number = 1;
  return 1;
}

/* inbox_take(inbox, { event, bytes, … }, timeout) -> how many events have begun with a subscriber, the
 * failures | nil, the number of the first event that was removed at the time-out | nil */
static int l_take(lua_State *L) {
  struct inbox *inbox = check_box(L, 1, INBOX_TYPE);
  luaL_checktype(L, 2, LUA_TTABLE);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 3);
  holt_wait_check(L);
  lua_settop(L, 3);
  lua_getiuservalue(L, 1, INBOX_SUBSCRIBERS);
  lua_Integer count = 0, events = (lua_Integer)lua_rawlen(L, 2) / 2;
  for (lua_Integer number = 1; number <= events; number++) {
    lua_rawgeti(L, 2, 2 * number - 1);
    lua_rawgeti(L, 2, 2 * number);
    struct message *message = enqueue(L, inbox, 4, false);
    if (message == NULL) continue;
    message->number = number;
    count++;
  }
  return await(L, inbox, count, timeout_ms);
}

/* inbox_notify(inbox, event, bytes, timeout): the same for one event. It waits only if there is no room. */
static int l_notify(lua_State *L) {
  struct inbox *inbox = check_box(L, 1, INBOX_TYPE);
  uint64_t timeout_ms = holt_lua_check_seconds(L, 4);
  if (has_room(inbox)) {
    lua_pushinteger(L, enqueue_one(L, inbox, false));
    return 1;
  }
  holt_wait_check(L);
  return await(L, inbox, enqueue_one(L, inbox, false), timeout_ms);
}

/* inbox_publish(inbox, event, bytes): the same, but it waits until the calls have ended */
static int l_publish(lua_State *L) {
  struct inbox *inbox = check_box(L, 1, INBOX_TYPE);
  luaL_checkany(L, 3);
  int count = enqueue_one(L, inbox, true);
  if (count > 0) holt_wait_check(L);
  return await(L, inbox, count, UINT64_MAX);
}

/* inbox_room(inbox) -> whether inbox_notify would return at once, the calls that are parked */
static int l_room(lua_State *L) {
  const struct inbox *inbox = check_box(L, 1, INBOX_TYPE);
  lua_pushboolean(L, has_room(inbox));
  lua_pushinteger(L, (lua_Integer)inbox->parked);
  return 2;
}

/* --- Life ----------------------------------------------------------------------------------------- */

/* inbox_new({ [event] = { subscriber … } }) -> inbox. The caller keeps the table up to date. */
static int l_inbox_new(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  struct inbox *inbox = lua_newuserdatauv(L, sizeof *inbox, 1);
  *inbox = (struct inbox){.script = holt_script_of(L)};
  holt_source_init(&inbox->source, run);
  holt_list_init(&inbox->messages);
  lua_pushvalue(L, lua_upvalueindex(INBOX_TYPE));
  lua_setmetatable(L, -2);
  lua_pushvalue(L, 1);
  lua_setiuservalue(L, -2, INBOX_SUBSCRIBERS);
  return 1;
}

/* Messages are left only when the state closes. */
static int l_inbox_gc(lua_State *L) {
  struct inbox *inbox = lua_touserdata(L, 1);
  holt_source_remove(&inbox->source);
  HOLT_LIST_EACH(&inbox->messages, at, next) {
    struct message *message = HOLT_CONTAINER(at, struct message, node);
    if (message->sender != NULL) holt_list_remove(&message->of_sender);
    message_drop(message);
  }
  return 0;
}

/* subscriber_new(handler, decode | nil for MessagePack, place, owner, counters) -> subscriber */
static int l_subscriber_new(lua_State *L) {
  luaL_checktype(L, SUBSCRIBER_HANDLER, LUA_TFUNCTION);
  if (!lua_isnil(L, SUBSCRIBER_DECODE)) luaL_checktype(L, SUBSCRIBER_DECODE, LUA_TFUNCTION);
  const char *place = luaL_checkstring(L, SUBSCRIBER_PLACE);
  luaL_checktype(L, SUBSCRIBER_OWNER, LUA_TTABLE);
  struct holt_record *record = holt__opt_record(L, SUBSCRIBER_OWNER + 1);
  struct subscriber *subscriber = lua_newuserdatauv(L, sizeof *subscriber, SUBSCRIBER_OWNER);
  *subscriber = (struct subscriber){.place = place};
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
  holt_record_assign(&((struct subscriber *)lua_touserdata(L, 1))->record, NULL);
  return 0;
}

/* subscriber_counts(subscriber) -> the events that it has received, those of them that have left the queue */
static int l_subscriber_counts(lua_State *L) {
  const struct subscriber *subscriber = check_box(L, 1, SUBSCRIBER_TYPE);
  lua_pushinteger(L, subscriber->received);
  lua_pushinteger(L, subscriber->begun);
  return 2;
}

/* subscriber_calls(subscriber, last) -> the tasks of its parked calls up to that number, as current() gives
 * them */
static int l_subscriber_calls(lua_State *L) {
  const struct subscriber *subscriber = check_box(L, 1, SUBSCRIBER_TYPE);
  lua_Integer last = luaL_checkinteger(L, 2), count = 0;
  lua_newtable(L);
  HOLT_LIST_EACH(&subscriber->parked, at, next) {
    const struct call *call = HOLT_CONTAINER(at, struct call, node);
    if (call->number > last && !call->is_canceled) continue;
    lua_pushlightuserdata(L, call->task);
    lua_rawseti(L, -2, ++count);
  }
  return 1;
}

/* subscriber_cancel(subscriber, spared): cancel its parked calls, except the tasks that are keys of `spared`.
 * What they raise is no error event. */
static int l_subscriber_cancel(lua_State *L) {
  const struct subscriber *subscriber = check_box(L, 1, SUBSCRIBER_TYPE);
  luaL_checktype(L, 2, LUA_TTABLE);
  HOLT_LIST_EACH(&subscriber->parked, at, next) {
    struct call *call = HOLT_CONTAINER(at, struct call, node);
    lua_pushlightuserdata(L, call->task);
    bool is_spared = lua_gettable(L, 2) != LUA_TNIL;
    lua_pop(L, 1);
    if (is_spared || call->is_canceled) continue;
    call->is_canceled = true;
    holt_task_cancel(call->task);
  }
  return 0;
}

/* on_subscriber_failure(note): see note_failure. It must not wait. */
static int l_on_failure(lua_State *L) {
  luaL_checktype(L, 1, LUA_TFUNCTION);
  lua_settop(L, 1);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &note_key);
  return 0;
}

void holt_binding_inboxes(lua_State *L) {
  static const luaL_Reg functions[] = {{"inbox_new", l_inbox_new},
                                       {"inbox_take", l_take},
                                       {"inbox_notify", l_notify},
                                       {"inbox_publish", l_publish},
                                       {"inbox_room", l_room},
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
  luaL_setfuncs(L, functions, 2);
}
