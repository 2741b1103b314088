/* inbox.h - the events of one shared emitter, from their arrival at a node to the end of its subscribers.
 *
 * The caller owns the memory of inboxes, subscribers, audiences and senders. It only reads their fields,
 * unless a comment says otherwise. */
#ifndef HOLT_DISPATCH_INBOX_H
#define HOLT_DISPATCH_INBOX_H

#include "scripting/script/record.h"

struct holt_inbox_call;
struct holt_inbox_message; /* opaque: an event with the subscribers that it had at its arrival */

/* How a subscriber is called: see struct holt_job. */
struct holt_inbox_ops {
  int (*push)(lua_State *L, struct holt_inbox_call *call, struct holt_buf payload);
  void (*ended)(const struct holt_inbox_call *call, lua_State *co, bool ok, int count);
};

struct holt_inbox {
  struct holt_script *script;
  const struct holt_inbox_ops *ops;
  struct holt_script_source source;
  struct holt_list messages;          /* that have not begun */
  size_t queued, bytes;               /* their calls, and their size */
  size_t publications;                /* among them */
  size_t parked;                      /* calls */
  struct holt_inbox_message *current; /* It has left the queue, and only some of its calls have begun. */
};

/* The caller initialises it. */
struct holt_subscriber {
  struct holt_record *record; /* a reference, or NULL */
  const char *place;          /* borrowed */
  struct holt_list parked;    /* struct holt_inbox_call */
  int64_t received, begun;    /* messages */
};

/* The subscribers that an event has for a while, in their order. Its messages share it, so it never changes.
 * The caller initialises it, and keeps its subscribers and their inbox alive while `ref` is held. */
struct holt_inbox_audience {
  unsigned uses; /* messages that have not ended */
  int ref;       /* The caller anchors the audience for its first use; the end of the last one lets go. */
  size_t count;  /* above 0 */
  struct holt_subscriber *subscribers[];
};

/* A task that waits for its messages. */
struct holt_sender {
  struct holt_wait wait; /* The caller initialises it and parks; the inbox wakes it. */
  struct holt_timer timer;
  struct holt_list messages;
  struct holt_inbox *inbox;
  size_t heard;       /* its events with a subscriber */
  uint64_t origin;    /* The caller sets it: a hash that names the sending node, or 0 for this node. */
  bool has_overtaken; /* Its publication has begun before an earlier event of the same origin. */
};

struct holt_inbox_call {
  struct holt_list node; /* in the subscriber's `parked` */
  struct holt_inbox *inbox;
  struct holt_inbox_message *message;
  struct holt_subscriber *subscriber;
  const struct holt_inbox_audience *audience;
  size_t place;           /* of the subscriber in the audience */
  struct holt_task *task; /* NULL until it has parked */
  int64_t number;         /* among the calls of its subscriber */
  bool is_decoded;        /* The caller sets it when the values are pushed. */
  bool is_canceled;       /* The caller sets it when it cancels the task. */
};

/* `ops` is borrowed. */
void holt_inbox_init(struct holt_inbox *inbox, struct holt_script *script, const struct holt_inbox_ops *ops);
/* Drops the messages that have not begun. */
void holt_inbox_close(struct holt_inbox *inbox);
/* Whether an event of notify may be queued without a wait. */
bool holt_inbox_has_room(const struct holt_inbox *inbox);
/* Queue a message; `payload` and its trace `context` are copied. `number` is its place among the events of
 * its sender. */
void holt_inbox_push(struct holt_inbox *inbox, struct holt_inbox_audience *audience, struct holt_buf payload,
                     struct holt_buf context, int64_t number, bool is_publication);

/* Wake the sender when the last `count` messages of the queue have begun, or ended if they are publications.
 * `timeout_ms` UINT64_MAX: no time limit. */
void holt_sender_start(struct holt_sender *sender, struct holt_inbox *inbox, size_t count,
                       uint64_t timeout_ms);
/* Removes its events of notify that have not begun. Returns the number of the first of them, or 0. */
int64_t holt_sender_stop(struct holt_sender *sender);
/* Whether the sender has published an event whose calls have not all ended. */
bool holt_sender_awaits_calls(const struct holt_sender *sender);

/* Whether the task is the call of a subscriber. */
bool holt_inbox_is_call(const struct holt_task *task);
/* The sender that wants to hear of a failure of this call, or NULL. */
struct holt_sender *holt_inbox_call_sender(const struct holt_inbox_call *call);
/* The `number` of its message. */
int64_t holt_inbox_call_event(const struct holt_inbox_call *call);
/* The bytes of its message, borrowed until the call ends. */
struct holt_buf holt_inbox_call_payload(const struct holt_inbox_call *call);
struct holt_buf holt_inbox_call_context(const struct holt_inbox_call *call);
/* Whether all other calls of its message have ended. */
bool holt_inbox_call_is_last(const struct holt_inbox_call *call);

#endif /* HOLT_DISPATCH_INBOX_H */
