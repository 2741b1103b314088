/* inbox.h - the events of one shared emitter, from their arrival at a node to the end of its subscribers.
 *
 * The caller owns the memory of inboxes, subscribers, audiences and senders. It only reads their fields,
 * unless a comment says otherwise. */
#ifndef HOLT_DISPATCH_INBOX_H
#define HOLT_DISPATCH_INBOX_H

#include "base/log_limit.h"
#include "base/map.h"
#include "scripting/script/record.h"

struct holt_inbox_call;
struct holt_inbox_lane;    /* opaque: the calls that take turns for one publisher */
struct holt_inbox_message; /* opaque: an event with the subscribers that it had at its arrival */

/* How a subscriber is called: see struct holt_job. */
struct holt_inbox_ops {
  int (*push)(lua_State *L, struct holt_inbox_call *call, struct holt_buf payload);
  void (*ended)(const struct holt_inbox_call *call, lua_State *co, bool ok, int count);
};

struct holt_inbox {
  struct holt_script *script;
  const struct holt_inbox_ops *ops;
  const char *name; /* borrowed; for the log */
  struct holt_script_source source;
  struct holt_list messages;          /* that have not begun */
  size_t queued, bytes;               /* their calls, and their size */
  size_t notifications;               /* messages of notify among them */
  size_t urgent;                      /* publications among them that may pass the others */
  size_t parked;                      /* calls */
  struct holt_inbox_message *current; /* It has left the queue, and only some of its calls have begun. */
  struct holt_map lanes;              /* Only a call that has parked makes one. */
  struct holt_list runnable;          /* lanes in which a waiting call may begin */
  size_t waiting, waiting_bytes;      /* the calls that wait in lanes, and the size of their messages */
  struct holt_log_limit hold_up_limit;
};

/* The caller initialises it. */
struct holt_subscriber {
  struct holt_record *record; /* a reference, or NULL */
  const char *place;          /* borrowed */
  struct holt_list parked;    /* struct holt_inbox_call */
  struct holt_list waiting;   /* the same, in lanes; the oldest first */
  size_t waiting_count;
  int64_t received, begun; /* messages; one that waits in a lane counts as begun */
  uint64_t lane_id;        /* Subscribers with the same id share their lanes. */
  size_t concurrency;      /* Calls of notify that may run at once in a lane; 0: it has no lanes. */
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
  size_t heard; /* its events with a subscriber */
  bool is_held; /* One of its calls has had to wait in a lane with a concurrency of 1. */
};

struct holt_inbox_call {
  struct holt_list node; /* in the subscriber's `parked` or `waiting` */
  struct holt_inbox *inbox;
  struct holt_inbox_message *message;
  struct holt_subscriber *subscriber;
  const struct holt_inbox_audience *audience;
  size_t place;                 /* of the subscriber in the audience */
  struct holt_task *task;       /* NULL until it has parked */
  int64_t number;               /* among the calls of its subscriber */
  bool is_decoded;              /* The caller sets it when the values are pushed. */
  bool is_canceled;             /* The caller sets it when it cancels the task. */
  bool has_waited;              /* in a lane */
  bool has_ended_turn;          /* see holt_inbox_end_turn */
  bool has_published;           /* see holt_inbox_note_publish */
  struct holt_inbox_lane *lane; /* in which it waits, or has a turn while it is parked; else NULL */
  struct holt_list in_lane;     /* while it waits */
};

enum holt_inbox_kind {
  HOLT_INBOX_NOTIFY,
  HOLT_INBOX_PUBLISH,
  HOLT_INBOX_NESTED_PUBLISH /* A subscriber has made it, at any node. */
};

struct holt_inbox_event {
  struct holt_buf payload;
  struct holt_buf context; /* of its trace */
  int64_t number;          /* its place among the events of its sender */
  uint64_t origin;         /* a hash that names the publishing node, or 0 for this node */
  enum holt_inbox_kind kind;
};

/* `ops` and `name` are borrowed. */
void holt_inbox_init(struct holt_inbox *inbox, struct holt_script *script, const struct holt_inbox_ops *ops,
                     const char *name);
/* Drops the calls that have not begun. */
void holt_inbox_close(struct holt_inbox *inbox);
/* Whether an event of notify may be queued without a wait. */
bool holt_inbox_has_room(const struct holt_inbox *inbox);
/* Queue a message; the bytes of `event` are copied. */
void holt_inbox_push(struct holt_inbox *inbox, struct holt_inbox_audience *audience,
                     const struct holt_inbox_event *event);

/* Wake the sender when the last `count` messages of the queue have begun or wait in lanes, or have ended if
 * they are publications. `timeout_ms` UINT64_MAX: no time limit. */
void holt_sender_start(struct holt_sender *sender, struct holt_inbox *inbox, size_t count,
                       uint64_t timeout_ms);
/* Removes its events of notify that have not begun. Returns the number of the first of them, or 0. */
int64_t holt_sender_stop(struct holt_sender *sender);
/* Whether the sender has published an event whose calls have not all ended. */
bool holt_sender_awaits_calls(const struct holt_sender *sender);

/* Mark the subscriber's calls that wait in lanes as canceled, and return their number. When their turn comes,
 * those of notify are dropped, and `push` gets those of publish. */
size_t holt_subscriber_cancel_waiting(struct holt_subscriber *subscriber);

/* Whether the task is the call of a subscriber. */
bool holt_inbox_is_call(const struct holt_task *task);
/* Such a task publishes. From now on it holds up no nested publication, which it may be waiting for. */
void holt_inbox_note_publish(const struct holt_task *task);
/* If the task is a call of this inbox, it holds up no later call from now on. */
void holt_inbox_end_turn(const struct holt_inbox *inbox, const struct holt_task *task);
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
