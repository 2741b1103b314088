/* inbox.c - the events of one shared emitter, from their arrival at a node to the end of its subscribers.
 *
 * - An event becomes a message for the subscribers that it has now. Between turns they are called in order,
 *   in a coroutine of the pool.
 * - A *lane* orders the calls of one publisher for the subscribers of one `lane_id`. A call of notify that
 *   parks takes a turn in its lane. While `concurrency` calls have a turn, later calls wait in the lane, and
 *   have no task yet. A call of publish waits there too, but takes no turn.
 * - A *nested* publication is one that a subscriber makes. Subscribers that publish could wait for each
 *   other, also across nodes. So a nested publication does not wait in a lane in which a call has published.
 * - A message has more than BATCH subscribers: the loop turns between their calls, and later messages wait.
 *   An exit leaves no further turn, so then all are called at once.
 * - The inbox is *crowded* while CALLS_MAX calls are parked, or WAITING_MAX calls or BYTES_MAX bytes wait in
 *   lanes. Events of notify then stay in the queue. A publication passes them, unless one of them is from its
 *   own publisher. A nested publication always passes, since the parked calls may need it.
 * - The sender waits until its messages have left the queue; for publish, until their calls have ended. That
 *   bounds the queue. This node's own notify waits only at the same limits.
 * - The sender's time is over, or it is canceled: its events of notify that are in the queue are removed. */
#include "scripting/dispatch/inbox.h"

#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/state.h"
#include "scripting/script/ref.h"

#define BATCH       256 /* calls begun between two turns of the loop */
#define CALLS_MAX   1000
#define WAITING_MAX 100000
#define BYTES_MAX   (16u << 20)
#define HOLD_UP_MS  5000 /* lua/holt/script/lane.lua has the same limit for listeners */

enum state { QUEUED, BEGUN, DROPPED };

static const unsigned MOVES[] = {[QUEUED] = HOLT_TO(BEGUN) | HOLT_TO(DROPPED), [BEGUN] = 0, [DROPPED] = 0};

struct holt_inbox_message {
  struct holt_list node, of_sender;
  struct holt_sender *sender; /* NULL: no task waits */
  int64_t number;             /* among the events of its sender */
  struct holt_buf payload;
  size_t context_len;
  enum state state;
  uint64_t origin;
  bool is_publication;
  bool is_nested;
  bool is_urgent;    /* It is a publication that may pass the others in the queue. */
  size_t waiting;    /* calls in lanes */
  size_t unfinished; /* calls, and one more until all have begun */
  size_t begun;      /* calls */
  struct holt_inbox_audience *audience;
  uint8_t bytes[]; /* the payload, and then the context */
};

struct holt_inbox_lane {
  struct holt_inbox *inbox;
  uint64_t key;
  struct holt_list waiting;  /* struct holt_inbox_call, the oldest first */
  struct holt_list runnable; /* in the inbox's list, or alone */
  size_t active;             /* parked calls that have a turn */
  size_t publishers;         /* those of them that have published */
  size_t nested;             /* waiting calls of nested publications */
  const char *place;         /* of the subscriber whose call has taken a turn last */
  struct holt_timer hold_up; /* It runs from the last progress, while calls wait. */
};

/* --- Messages ------------------------------------------------------------------------------------------- */

static void leave_sender(struct holt_inbox_message *message) {
  struct holt_sender *sender = message->sender;
  if (sender == NULL) return;
  message->sender = NULL;
  holt_list_remove(&message->of_sender);
  if (holt_list_is_empty(&sender->messages)) holt_wait_wake(&sender->wait);
}

static void leave_queue(struct holt_inbox *inbox, struct holt_inbox_message *message, enum state next) {
  HOLT_MOVE(MOVES, message->state, next);
  holt_list_remove(&message->node);
  inbox->queued -= message->audience->count;
  inbox->bytes -= message->payload.len;
  inbox->urgent -= message->is_urgent;
  inbox->notifications -= !message->is_publication;
  HOLT_ASSERT((inbox->queued == 0) == holt_list_is_empty(&inbox->messages));
}

/* So many of its `unfinished` have ended. */
static void message_release(struct holt_inbox *inbox, struct holt_inbox_message *message, size_t count) {
  message->unfinished -= count;
  if (message->unfinished > 0) return;
  leave_sender(message);
  if (--message->audience->uses == 0) holt_script_unref(inbox->script, &message->audience->ref);
  free(message);
}

/* Give up the calls that have not begun. No sender is woken. */
static void message_drop(struct holt_inbox *inbox, struct holt_inbox_message *message) {
  if (message->sender != NULL) holt_list_remove(&message->of_sender);
  message->sender = NULL;
  if (message->state == QUEUED) leave_queue(inbox, message, DROPPED);
  const struct holt_inbox_audience *audience = message->audience;
  for (size_t i = message->begun; i < audience->count; i++) audience->subscribers[i]->begun++;
  message_release(inbox, message, audience->count - message->begun + 1);
}

/* Whether a publication may pass the queued messages. With room, no message stays in the queue. */
static bool may_pass(const struct holt_inbox *inbox, const struct holt_inbox_message *message) {
  if (message->is_nested || holt_inbox_has_room(inbox)) return true;
  for (struct holt_list *at = inbox->messages.prev; at != &inbox->messages; at = at->prev) {
    const struct holt_inbox_message *earlier = HOLT_CONTAINER(at, struct holt_inbox_message, node);
    if (earlier->origin == message->origin && !earlier->is_urgent) return false;
  }
  return true;
}

void holt_inbox_push(struct holt_inbox *inbox, struct holt_inbox_audience *audience,
                     const struct holt_inbox_event *event) {
  struct holt_buf payload = event->payload;
  struct holt_inbox_message *message = holt_alloc(sizeof *message + payload.len + event->context.len);
  message->state = QUEUED;
  message->number = event->number;
  message->origin = event->origin;
  if (event->kind != HOLT_INBOX_NOTIFY) {
    message->is_publication = true;
    message->is_nested = event->kind == HOLT_INBOX_NESTED_PUBLISH;
    message->is_urgent = may_pass(inbox, message);
  }
  message->audience = audience;
  message->unfinished = audience->count + 1;
  message->payload = holt_buf(memcpy(message->bytes, payload.data, payload.len), payload.len);
  if (event->context.len > 0) {
    memcpy(message->bytes + payload.len, event->context.data, event->context.len);
    message->context_len = event->context.len;
  }
  audience->uses++;
  for (size_t i = 0; i < audience->count; i++) audience->subscribers[i]->received++;
  holt_list_push(&inbox->messages, &message->node);
  inbox->queued += audience->count;
  inbox->bytes += payload.len;
  inbox->urgent += message->is_urgent;
  inbox->notifications += !message->is_publication;
  holt_source_ready(inbox->script, &inbox->source);
}

bool holt_inbox_has_room(const struct holt_inbox *inbox) {
  if (inbox->queued + inbox->parked >= CALLS_MAX) return false;
  return inbox->queued + inbox->waiting < WAITING_MAX && inbox->bytes + inbox->waiting_bytes < BYTES_MAX;
}

static bool is_crowded(const struct holt_inbox *inbox) {
  return inbox->parked >= CALLS_MAX || inbox->waiting >= WAITING_MAX || inbox->waiting_bytes >= BYTES_MAX;
}

/* --- Lanes ---------------------------------------------------------------------------------------------- */

static uint64_t lane_key(const struct holt_inbox_call *call) {
  return call->message->origin + call->subscriber->lane_id * UINT64_C(0x9e3779b97f4a7c15);
}

static void report_hold_up(void *arg) {
  const struct holt_inbox_lane *lane = arg;
  struct holt_inbox *inbox = lane->inbox;
  uint64_t now_ms = holt_env_now_ms(holt_script_env(inbox->script));
  if (!holt_list_is_empty(&lane->runnable) || !holt_log_limit_admits(&inbox->hold_up_limit, now_ms)) return;
  holt_log(HOLT_LOG_ERROR,
           "%s: the %s has held up later calls for %d s; move its long work into holt.go, or give it the "
           "option 'concurrency'",
           inbox->name, lane->place, HOLD_UP_MS / 1000);
}

static void lane_wake(struct holt_inbox_lane *lane) {
  if (holt_list_is_empty(&lane->runnable)) holt_list_push(&lane->inbox->runnable, &lane->runnable);
  holt_source_ready(lane->inbox->script, &lane->inbox->source);
}

static void lane_free_if_idle(struct holt_inbox_lane *lane) {
  if (lane->active > 0 || !holt_list_is_empty(&lane->waiting)) return;
  struct holt_map *lanes = &lane->inbox->lanes;
  holt_map_remove(lanes, lane->key);
  if (lanes->count == 0) holt_map_free(lanes);
  holt_list_remove(&lane->runnable);
  free(lane);
}

static void lane_note_publisher(struct holt_inbox_lane *lane) {
  lane->publishers++;
  if (lane->nested > 0) lane_wake(lane);
}

/* A call of notify has parked. */
static void take_turn(struct holt_inbox_call *call) {
  struct holt_inbox *inbox = call->inbox;
  struct holt_inbox_lane *lane = holt_map_get(&inbox->lanes, lane_key(call));
  if (lane == NULL) {
    lane = holt_alloc(sizeof *lane);
    lane->inbox = inbox;
    lane->key = lane_key(call);
    holt_list_init(&lane->waiting);
    holt_list_init(&lane->runnable);
    holt_timer_init(&lane->hold_up, holt_script_env(inbox->script), report_hold_up, lane);
    holt_map_set(&inbox->lanes, lane->key, lane);
  }
  call->lane = lane;
  lane->active++;
  lane->place = call->subscriber->place;
  if (call->has_published) lane_note_publisher(lane);
}

static void end_turn(const struct holt_inbox_call *call) {
  struct holt_inbox_lane *lane = call->lane;
  lane->active--;
  lane->publishers -= call->has_published;
  if (holt_list_is_empty(&lane->waiting))
    lane_free_if_idle(lane);
  else
    lane_wake(lane);
}

/* Put a copy of the call into its lane, if it may not begin now. */
static bool wait_in_lane(const struct holt_inbox_call *call) {
  struct holt_inbox *inbox = call->inbox;
  struct holt_inbox_message *message = call->message;
  struct holt_subscriber *subscriber = call->subscriber;
  struct holt_inbox_lane *lane = holt_map_get(&inbox->lanes, lane_key(call));
  if (lane == NULL || subscriber->concurrency == 0) return false;
  if (message->is_nested && lane->publishers > 0) return false;
  if (holt_list_is_empty(&lane->waiting)) {
    if (lane->active < subscriber->concurrency) return false;
    holt_timer_start(&lane->hold_up, HOLD_UP_MS);
  }
  struct holt_inbox_call *kept = holt_alloc(sizeof *kept);
  *kept = *call;
  kept->lane = lane;
  kept->has_waited = true;
  holt_list_push(&lane->waiting, &kept->in_lane);
  holt_list_push(&subscriber->waiting, &kept->node);
  subscriber->waiting_count++;
  lane->nested += message->is_nested;
  inbox->waiting++;
  if (message->waiting++ == 0) inbox->waiting_bytes += message->payload.len;
  if (message->sender != NULL && subscriber->concurrency == 1) message->sender->is_held = true;
  return true;
}

/* Free a waiting call, and return a copy of it. */
static struct holt_inbox_call leave_lane(struct holt_inbox_call *kept) {
  struct holt_inbox_message *message = kept->message;
  holt_list_remove(&kept->in_lane);
  holt_list_remove(&kept->node);
  if (!kept->is_canceled) kept->subscriber->waiting_count--;
  if (holt_list_is_empty(&kept->lane->waiting)) holt_timer_stop(&kept->lane->hold_up);
  kept->lane->nested -= message->is_nested;
  kept->inbox->waiting--;
  if (--message->waiting == 0) kept->inbox->waiting_bytes -= message->payload.len;
  struct holt_inbox_call call = *kept;
  call.lane = NULL;
  free(kept);
  return call;
}

size_t holt_subscriber_cancel_waiting(struct holt_subscriber *subscriber) {
  size_t count = subscriber->waiting_count;
  for (struct holt_list *at; (at = holt_list_shift(&subscriber->waiting)) != NULL;)
    HOLT_CONTAINER(at, struct holt_inbox_call, node)->is_canceled = true;
  subscriber->waiting_count = 0;
  return count;
}

/* --- Calls ---------------------------------------------------------------------------------------------- */

static int call_push(lua_State *L, void *arg) {
  struct holt_inbox_call *call = arg;
  holt_record_enter(call->inbox->script, call->subscriber->record);
  return call->inbox->ops->push(L, call, call->message->payload);
}

static void call_parked(void *arg, struct holt_task *task) {
  struct holt_inbox_call *kept = holt_alloc(sizeof *kept);
  *kept = *(const struct holt_inbox_call *)arg;
  kept->task = task;
  holt_list_push(&kept->subscriber->parked, &kept->node);
  kept->inbox->parked++;
  bool takes_turns = !kept->message->is_publication && kept->subscriber->concurrency > 0;
  if (takes_turns && !kept->has_ended_turn) take_turn(kept);
  holt_task_set_arg(task, kept);
}

static void call_ended(void *arg, struct holt_task *task, lua_State *co, bool ok, int count) {
  (void)task;
  struct holt_inbox_call *call = arg;
  struct holt_inbox *inbox = call->inbox;
  inbox->ops->ended(call, co, ok, count);
  message_release(inbox, call->message, 1);
  if (call->task == NULL) return;
  holt_list_remove(&call->node);
  if (call->lane != NULL) end_turn(call);
  free(call);
  inbox->parked--;
  if (!holt_list_is_empty(&inbox->messages)) holt_source_ready(inbox->script, &inbox->source);
}

static const struct holt_job call_job = {.push = call_push, .parked = call_parked, .ended = call_ended};

bool holt_inbox_is_call(const struct holt_task *task) {
  return holt_task_job(task) == &call_job;
}

void holt_inbox_note_publish(const struct holt_task *task) {
  struct holt_inbox_call *call = holt_task_arg(task);
  if (call->has_published) return;
  call->has_published = true;
  if (call->lane != NULL) lane_note_publisher(call->lane);
}

void holt_inbox_end_turn(const struct holt_inbox *inbox, const struct holt_task *task) {
  if (!holt_inbox_is_call(task)) return;
  struct holt_inbox_call *call = holt_task_arg(task);
  if (call->inbox != inbox) return;
  if (call->lane != NULL) end_turn(call);
  call->lane = NULL;
  call->has_ended_turn = true;
}

struct holt_sender *holt_inbox_call_sender(const struct holt_inbox_call *call) {
  bool is_wanted = call->message->is_publication || !call->is_decoded;
  return is_wanted ? call->message->sender : NULL;
}

int64_t holt_inbox_call_event(const struct holt_inbox_call *call) {
  return call->message->number;
}

struct holt_buf holt_inbox_call_payload(const struct holt_inbox_call *call) {
  return call->message->payload;
}

struct holt_buf holt_inbox_call_context(const struct holt_inbox_call *call) {
  const struct holt_inbox_message *message = call->message;
  return holt_buf(message->payload.data + message->payload.len, message->context_len);
}

bool holt_inbox_call_is_last(const struct holt_inbox_call *call) {
  bool is_beginning = call->task == NULL && !call->has_waited;
  return call->message->unfinished <= (is_beginning ? 2u : 1u);
}

/* False: there was no memory for its task. */
static inline bool run_call(struct holt_inbox_call *call) {
  if (holt_task_run(call->inbox->script, &call_job, call) != HOLT_ENOMEM) return true;
  holt_log(HOLT_LOG_ERROR, "no memory to run the %s", call->subscriber->place);
  return false;
}

static void run_waiting(struct holt_inbox_call *kept) {
  struct holt_inbox_call call = leave_lane(kept);
  bool is_dropped = call.is_canceled && !call.message->is_publication;
  if (is_dropped || !run_call(&call)) message_release(call.inbox, call.message, 1);
}

/* Begin the waiting calls of a lane that may, and return how many. Only this function takes calls out of a
 * lane, so those that run meanwhile do not disturb its loops. */
static size_t run_lane(struct holt_inbox_lane *lane) {
  size_t count = 0;
  HOLT_LIST_EACH(&lane->waiting, at, next) {
    struct holt_inbox_call *call = HOLT_CONTAINER(at, struct holt_inbox_call, in_lane);
    if (lane->active >= call->subscriber->concurrency) break;
    if (count == BATCH) {
      lane_wake(lane);
      break;
    }
    run_waiting(call);
    count++;
  }
  if (count > 0 && !holt_list_is_empty(&lane->waiting)) holt_timer_start(&lane->hold_up, HOLD_UP_MS);
  /* A call leaves its lane before it is freed. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  HOLT_LIST_EACH(&lane->waiting, at, next) {
    if (lane->publishers == 0 || lane->nested == 0) break;
    struct holt_inbox_call *call = HOLT_CONTAINER(at, struct holt_inbox_call, in_lane);
    if (!call->message->is_nested) continue;
    run_waiting(call);
    count++;
  }
  lane_free_if_idle(lane);
  return count;
}

/* Begin the next calls of a message. Returns how many. */
static size_t begin(struct holt_inbox *inbox, struct holt_inbox_message *message) {
  const struct holt_inbox_audience *audience = message->audience;
  if (message->state == QUEUED) leave_queue(inbox, message, BEGUN);
  size_t count = 0;
  for (; message->begun < audience->count; count++) {
    if (count >= BATCH && !holt_script_is_exiting(inbox->script, NULL)) break;
    struct holt_inbox_call call = {.inbox = inbox, .message = message, .audience = audience};
    call.place = message->begun++;
    call.subscriber = audience->subscribers[call.place];
    call.number = ++call.subscriber->begun;
    if (inbox->lanes.count > 0 && wait_in_lane(&call)) continue;
    if (!run_call(&call)) message->unfinished--;
  }
  inbox->current = message->begun < audience->count ? message : NULL;
  if (inbox->current != NULL) return count;
  if (!message->is_publication) leave_sender(message);
  message_release(inbox, message, 1);
  return count;
}

/* The message that may begin now, or NULL. */
static struct holt_inbox_message *next_message(const struct holt_inbox *inbox) {
  if (inbox->current != NULL) return inbox->current;
  if (holt_list_is_empty(&inbox->messages)) return NULL;
  /* A message leaves the list before it is freed. NOLINTBEGIN(clang-analyzer-unix.Malloc) */
  struct holt_inbox_message *first = HOLT_CONTAINER(inbox->messages.next, struct holt_inbox_message, node);
  if (first->is_publication || !is_crowded(inbox)) return first;
  /* NOLINTEND(clang-analyzer-unix.Malloc) */
  if (inbox->urgent == 0) return NULL;
  HOLT_LIST_EACH(&inbox->messages, at, next) {
    struct holt_inbox_message *message = HOLT_CONTAINER(at, struct holt_inbox_message, node);
    if (message->is_urgent) return message;
  }
  return NULL;
}

static bool run(struct holt_script *script, struct holt_script_source *source) {
  struct holt_inbox *inbox = HOLT_CONTAINER(source, struct holt_inbox, source);
  size_t begun = 0;
  /* Lanes come first, so that they empty even while events keep arriving. */
  while (begun < BATCH && !holt_list_is_empty(&inbox->runnable))
    begun += run_lane(HOLT_CONTAINER(holt_list_shift(&inbox->runnable), struct holt_inbox_lane, runnable));
  if (inbox->current != NULL && holt_script_is_exiting(script, NULL)) begun += begin(inbox, inbox->current);
  struct holt_inbox_message *message = next_message(inbox);
  for (; message != NULL && begun < BATCH; message = next_message(inbox)) begun += begin(inbox, message);
  source->is_midway = inbox->current != NULL;
  return message != NULL || !holt_list_is_empty(&inbox->runnable);
}

/* --- Senders -------------------------------------------------------------------------------------------- */

static void sender_due(void *arg) {
  holt_wait_wake(&((struct holt_sender *)arg)->wait);
}

void holt_sender_start(struct holt_sender *sender, struct holt_inbox *inbox, size_t count,
                       uint64_t timeout_ms) {
  sender->inbox = inbox;
  sender->heard = count;
  holt_list_init(&sender->messages);
  for (struct holt_list *at = inbox->messages.prev; count > 0; at = at->prev, count--) {
    struct holt_inbox_message *message = HOLT_CONTAINER(at, struct holt_inbox_message, node);
    message->sender = sender;
    holt_list_push(sender->messages.next, &message->of_sender);
  }
  holt_timer_init(&sender->timer, holt_script_env(inbox->script), sender_due, sender);
  if (timeout_ms != UINT64_MAX) holt_timer_start(&sender->timer, timeout_ms);
}

bool holt_sender_awaits_calls(const struct holt_sender *sender) {
  if (holt_list_is_empty(&sender->messages)) return false;
  return HOLT_CONTAINER(sender->messages.next, struct holt_inbox_message, of_sender)->is_publication;
}

int64_t holt_sender_stop(struct holt_sender *sender) {
  int64_t first = 0;
  for (struct holt_list *at; (at = holt_list_shift(&sender->messages)) != NULL;) {
    struct holt_inbox_message *message = HOLT_CONTAINER(at, struct holt_inbox_message, of_sender);
    message->sender = NULL;
    if (message->is_publication || message->state == BEGUN) continue;
    if (first == 0) first = message->number;
    sender->heard--;
    message_drop(sender->inbox, message);
  }
  /* A publication may have waited behind the removed events. */
  struct holt_inbox *inbox = sender->inbox;
  if (first != 0 && !holt_list_is_empty(&inbox->messages)) holt_source_ready(inbox->script, &inbox->source);
  holt_timer_stop(&sender->timer);
  return first;
}

/* --- Life ----------------------------------------------------------------------------------------------- */

void holt_inbox_init(struct holt_inbox *inbox, struct holt_script *script, const struct holt_inbox_ops *ops,
                     const char *name) {
  *inbox = (struct holt_inbox){.script = script, .ops = ops, .name = name};
  holt_list_init(&inbox->runnable);
  holt_source_init(&inbox->source, run);
  holt_list_init(&inbox->messages);
}

/* The lanes in which calls are parked stay until those have ended. */
static void drop_waiting(struct holt_inbox *inbox) {
  struct holt_list lanes;
  holt_list_init(&lanes);
  uint64_t key;
  void *value;
  for (size_t cursor = 0; holt_map_next(&inbox->lanes, &cursor, &key, &value);) {
    struct holt_inbox_lane *lane = value;
    holt_list_remove(&lane->runnable);
    holt_list_push(&lanes, &lane->runnable);
  }
  for (struct holt_list *at; (at = holt_list_shift(&lanes)) != NULL;) {
    struct holt_inbox_lane *lane = HOLT_CONTAINER(at, struct holt_inbox_lane, runnable);
    /* A call leaves its lane before it is freed. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
    HOLT_LIST_EACH(&lane->waiting, waiter, next) {
      struct holt_inbox_message *message =
          leave_lane(HOLT_CONTAINER(waiter, struct holt_inbox_call, in_lane)).message;
      if (message->sender != NULL) holt_list_remove(&message->of_sender);
      message->sender = NULL;
      message_release(inbox, message, 1);
    }
    lane_free_if_idle(lane);
  }
}

/* Messages are left only when the state closes. */
void holt_inbox_close(struct holt_inbox *inbox) {
  holt_source_remove(&inbox->source);
  drop_waiting(inbox);
  if (inbox->current != NULL) message_drop(inbox, inbox->current);
  inbox->current = NULL;
  HOLT_LIST_EACH(&inbox->messages, at, next) {
    message_drop(inbox, HOLT_CONTAINER(at, struct holt_inbox_message, node));
  }
}
