/* inbox.c - the events of one shared emitter, from their arrival at a node to the end of its subscribers.
 *
 * - An event becomes a message for the subscribers that it has now. Between turns they are called in order,
 *   in a coroutine of the pool. A call that parks holds up no other.
 * - A message has more than BATCH subscribers: the loop turns between their calls, and later messages wait.
 *   An exit leaves no further turn, so then all are called at once.
 * - CALLS_MAX calls are parked: events of notify stay in the queue. Those of publish go ahead, and their
 *   sender learns if it has overtaken events of its own node.
 * - The sender waits until its messages have begun; for publish, until their calls have ended. That bounds
 *   the queue. This node's own notify waits only beyond CALLS_MAX calls or BYTES_MAX bytes.
 * - The sender's time is over, or it is canceled: its events of notify that have not begun are removed. */
#include "scripting/dispatch/inbox.h"

#include <stdlib.h>
#include <string.h>

#include "base/log.h"
#include "base/mem.h"
#include "base/state.h"
#include "scripting/script/ref.h"

#define BATCH     256 /* calls begun between two turns of the loop */
#define CALLS_MAX 1000
#define BYTES_MAX (16u << 20)

enum state { QUEUED, BEGUN, DROPPED };

static const unsigned MOVES[] = {[QUEUED] = HOLT_TO(BEGUN) | HOLT_TO(DROPPED), [BEGUN] = 0, [DROPPED] = 0};

struct holt_inbox_message {
  struct holt_list node, of_sender;
  struct holt_sender *sender; /* NULL: no task waits */
  int64_t number;             /* among the events of its sender */
  struct holt_buf payload;
  size_t context_len;
  enum state state;
  bool is_publication;
  size_t unfinished; /* calls, and one more until all have begun */
  size_t begun;      /* calls */
  struct holt_inbox_audience *audience;
  uint8_t bytes[]; /* the payload, and then the context */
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
  inbox->publications -= message->is_publication;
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

void holt_inbox_push(struct holt_inbox *inbox, struct holt_inbox_audience *audience, struct holt_buf payload,
                     struct holt_buf context, int64_t number, bool is_publication) {
  struct holt_inbox_message *message = holt_alloc(sizeof *message + payload.len + context.len);
  *message = (struct holt_inbox_message){.state = QUEUED, .number = number, .is_publication = is_publication};
  message->audience = audience;
  message->unfinished = audience->count + 1;
  message->payload = holt_buf(memcpy(message->bytes, payload.data, payload.len), payload.len);
  if (context.len > 0) {
    memcpy(message->bytes + payload.len, context.data, context.len);
    message->context_len = context.len;
  }
  audience->uses++;
  for (size_t i = 0; i < audience->count; i++) audience->subscribers[i]->received++;
  holt_list_push(&inbox->messages, &message->node);
  inbox->queued += audience->count;
  inbox->bytes += payload.len;
  inbox->publications += is_publication;
  holt_source_ready(inbox->script, &inbox->source);
}

bool holt_inbox_has_room(const struct holt_inbox *inbox) {
  return inbox->queued + inbox->parked < CALLS_MAX && inbox->bytes < BYTES_MAX;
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
  free(call);
  inbox->parked--;
  if (!holt_list_is_empty(&inbox->messages)) holt_source_ready(inbox->script, &inbox->source);
}

static const struct holt_job call_job = {.push = call_push, .parked = call_parked, .ended = call_ended};

bool holt_inbox_is_call(const struct holt_task *task) {
  return holt_task_job(task) == &call_job;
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
  return call->message->unfinished <= (call->task == NULL ? 2u : 1u);
}

static void note_overtaking(const struct holt_inbox *inbox, const struct holt_inbox_message *message) {
  struct holt_sender *sender = message->sender;
  if (sender == NULL || sender->origin == 0) return;
  for (struct holt_list *at = inbox->messages.next; at != &message->node; at = at->next) {
    const struct holt_sender *earlier = HOLT_CONTAINER(at, struct holt_inbox_message, node)->sender;
    if (earlier != NULL && earlier->origin == sender->origin) sender->has_overtaken = true;
  }
}

/* Begin the next calls of a message. Returns how many. */
static size_t begin(struct holt_inbox *inbox, struct holt_inbox_message *message) {
  const struct holt_inbox_audience *audience = message->audience;
  if (message->state == QUEUED) {
    note_overtaking(inbox, message);
    leave_queue(inbox, message, BEGUN);
  }
  size_t count = 0;
  for (; message->begun < audience->count; count++) {
    if (count >= BATCH && !holt_script_is_exiting(inbox->script, NULL)) break;
    struct holt_inbox_call call = {.inbox = inbox, .message = message, .audience = audience};
    call.place = message->begun++;
    call.subscriber = audience->subscribers[call.place];
    call.number = ++call.subscriber->begun;
    if (holt_task_run(inbox->script, &call_job, &call) != HOLT_ENOMEM) continue;
    holt_log(HOLT_LOG_ERROR, "no memory to run the %s", call.subscriber->place);
    message->unfinished--;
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
  bool is_crowded = inbox->parked >= CALLS_MAX;
  if (is_crowded && inbox->publications == 0) return NULL;
  /* A message leaves the list before it is freed. NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
  HOLT_LIST_EACH(&inbox->messages, at, next) {
    struct holt_inbox_message *message = HOLT_CONTAINER(at, struct holt_inbox_message, node);
    if (!is_crowded || message->is_publication) return message;
  }
  return NULL;
}

static bool run(struct holt_script *script, struct holt_script_source *source) {
  struct holt_inbox *inbox = HOLT_CONTAINER(source, struct holt_inbox, source);
  struct holt_inbox_message *message = next_message(inbox);
  (void)script;
  for (size_t begun = 0; message != NULL && begun < BATCH; message = next_message(inbox))
    begun += begin(inbox, message);
  source->is_midway = inbox->current != NULL;
  return message != NULL;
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
  holt_timer_stop(&sender->timer);
  return first;
}

/* --- Life ----------------------------------------------------------------------------------------------- */

void holt_inbox_init(struct holt_inbox *inbox, struct holt_script *script, const struct holt_inbox_ops *ops) {
  *inbox = (struct holt_inbox){.script = script, .ops = ops};
  holt_source_init(&inbox->source, run);
  holt_list_init(&inbox->messages);
}

/* Messages are left only when the state closes. */
void holt_inbox_close(struct holt_inbox *inbox) {
  holt_source_remove(&inbox->source);
  if (inbox->current != NULL) message_drop(inbox, inbox->current);
  inbox->current = NULL;
  HOLT_LIST_EACH(&inbox->messages, at, next) {
    message_drop(inbox, HOLT_CONTAINER(at, struct holt_inbox_message, node));
  }
}
