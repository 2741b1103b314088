/* dispatch.h - the events of one node, from the bus to the handlers of its script: in which order they run,
 * and how many at once.
 *
 * Events are queued inside the loop. Between turns the owner calls holt_dispatcher_run, which starts a task
 * for each. At a member an event first waits for the writes that it may tell of (cluster/freshness.h).
 * A file calls only those in rows below its own:
 *
 *   run.c backlog.c   runs the handlers; counts the events that wait
 *   subscription.c    handlers, and the lanes of their origins
 *   dispatcher.c      the states, references and limits of a dispatcher
 *   queue.c           a ring of deliveries
 *
 * inbox.h does the same job for the subscribers of a shared emitter. */
#ifndef HOLT_DISPATCH_DISPATCH_H
#define HOLT_DISPATCH_DISPATCH_H

#include "base/histogram.h"
#include "bus/events/events.h"
#include "consensus/cluster/freshness.h"
#include "scripting/script/record.h"

struct holt_dispatcher; /* opaque */

/* Callers only read it, except `place` and the value behind `ref`. */
struct holt_handler {
  int ref;                    /* of the function in the registry; LUA_NOREF once it is off */
  struct holt_record *record; /* a reference, or NULL */
  bool is_once, hears_own;
  unsigned concurrency; /* 0: no limit */
  int64_t run;          /* the run of the script that it ends with; 0: none */
  int64_t id;           /* names it for `off`; 0: none */
  char *place;          /* of the function, owned; NULL until a trace needs it */
  size_t pattern_len;
  char pattern[HOLT_SUBJECT_MAX + 1];
  char group[HOLT_NAME_MAX + 1]; /* "": none */
};

/* The fields mean the same as those of a handler. Texts are copied. */
struct holt_handler_config {
  struct holt_buf pattern;
  const char *group;
  const void *function; /* lua_topointer of the function, by which the handler is found */
  struct holt_record *record;
  bool is_once, hears_own;
  unsigned concurrency;
  int64_t run, id;
};

struct holt_delivery {
  struct holt_handler *handler;
  struct holt_event *event;
};

/* A handler in progress, for the drain of a script. That of an event is listed once it has parked. The owner
 * lists its requests too. */
struct holt_handling {
  struct holt_list node;
  struct holt_task *task; /* NULL until it has parked */
  const char *subject;    /* borrowed from its handler or service */
  int64_t run;            /* the run of the script whose handler it is; 0: none */
  bool is_request, is_canceled;
};

/* How a task ended: see `ended` of struct holt_job. */
struct holt_task_end {
  struct holt_script *script;
  lua_State *co;
  int count;
  bool ok;
  bool is_canceled; /* by a drain */
};

struct holt_dispatcher_ops {
  /* Push the function and its arguments: see `push` of struct holt_job. */
  int (*push)(lua_State *L, void *owner, const struct holt_delivery *delivery);
  /* Report a failure, if there is one. It may be left out for a handler that has returned at once without a
   * failure. `owner` is NULL once the dispatcher is closed. */
  void (*ended)(void *owner, const struct holt_delivery *delivery, const struct holt_task_end *end);
};

/* All pointers are borrowed until holt_dispatcher_close. */
struct holt_dispatcher_config {
  struct holt_script *script;
  struct holt_script_source *source; /* It is made ready when holt_dispatcher_run has something to do. */
  struct holt_events *events;
  struct holt_cluster *member; /* NULL unless the node is one. It releases all inputs before the close. */
  const char *name;            /* of the node, for the log */
  const struct holt_dispatcher_ops *ops; /* static */
  void *owner;
};

struct holt_dispatch_limits {
  struct holt_limit subscriptions; /* The owner may count others in it. */
  struct holt_limit handlers;      /* that have parked */
};

struct holt_dispatch_probe {
  struct holt_histogram events, handlers;
  struct holt_trace *trace; /* owned; NULL: steps are not kept */
};

/* --- Life ----------------------------------------------------------------------------------------------- */

/* The caller sets the maxima of its limits. */
struct holt_dispatcher *holt_dispatcher_new(const struct holt_dispatcher_config *config);
/* Turn all handlers off, and drop the events that wait. Parked handlers go on. */
void holt_dispatcher_close(struct holt_dispatcher *dispatcher);
/* The owner lets go of a closed dispatcher. It is freed once its last handler has ended. */
void holt_dispatcher_release(struct holt_dispatcher *dispatcher);

/* Each result is borrowed until holt_dispatcher_release. */
struct holt_dispatch_limits *holt_dispatcher_limits(struct holt_dispatcher *dispatcher);
struct holt_list *holt_dispatcher_work(struct holt_dispatcher *dispatcher); /* struct holt_handling */
/* The first call begins to measure. */
struct holt_dispatch_probe *holt_dispatcher_measure(struct holt_dispatcher *dispatcher);

/* --- Handlers ------------------------------------------------------------------------------------------- */

/* Whether there may be one more subscription: 0, or HOLT_ELIMIT with a sentence. */
int holt_dispatcher_check_room(struct holt_dispatcher *dispatcher, struct holt_err *err);
/* The same for a handler, which may be a member of a group. At a limit it first ends one that has resigned.
 */
int holt_dispatcher_make_room(struct holt_dispatcher *dispatcher, bool is_member, struct holt_err *err);
/* Add a handler for which there is room. `ref` is taken. */
void holt_dispatcher_on(struct holt_dispatcher *dispatcher, const struct holt_handler_config *config,
                        int ref);
/* The handler after `handler`, or with NULL the oldest; NULL at the end. Borrowed until it is off. */
struct holt_handler *holt_dispatcher_next(struct holt_dispatcher *dispatcher, struct holt_handler *handler);
/* The same among the handlers of one pattern. */
struct holt_handler *holt_dispatcher_next_of(struct holt_dispatcher *dispatcher, struct holt_buf pattern,
                                             struct holt_handler *handler);
/* The oldest handler with this pattern and function that has not resigned, or NULL. */
struct holt_handler *holt_dispatcher_find(struct holt_dispatcher *dispatcher, struct holt_buf pattern,
                                          const void *function);
/* The same for the handler with this id. */
struct holt_handler *holt_dispatcher_find_id(struct holt_dispatcher *dispatcher, int64_t id);

/* Give it the function, record, concurrency, run and id of `config`. It keeps the events that wait for it. */
void holt_handler_replace(struct holt_handler *handler, const struct holt_handler_config *config);
/* It leaves its group, and takes the events that are on their way until its batch is turned off. */
void holt_handler_resign(struct holt_handler *handler, int64_t batch);
bool holt_handler_has_resigned(struct holt_handler *handler);
/* No call of it begins any more. */
void holt_handler_off(struct holt_handler *handler);

/* Turn off the handlers that resigned up to this batch. Returns whether later batches have some. */
bool holt_dispatcher_off_batch(struct holt_dispatcher *dispatcher, int64_t batch);
/* Turn off the handlers of this run. `spares_awaited` leaves those on which events may still depend: one with
 * a group, and one whose events the member has held. The latter is *retired*, and takes no new event. */
void holt_dispatcher_off_run(struct holt_dispatcher *dispatcher, int64_t run, bool spares_awaited);
/* Origins prefer other members of a group to the handlers of this run, or below 0 of all runs. Returns
 * whether there are such handlers, or retired ones. */
bool holt_dispatcher_leave_groups(struct holt_dispatcher *dispatcher, int64_t run);

/* --- Running -------------------------------------------------------------------------------------------- */

/* Start the handlers that may begin. True: more is left. */
bool holt_dispatcher_run(struct holt_dispatcher *dispatcher);
/* While it is held, only the node's own events are handled. The others wait, and are not acknowledged. */
void holt_dispatcher_hold(struct holt_dispatcher *dispatcher, bool is_held);
/* Events that arrive after the first call wait for the second, so that a gap is reported before them. */
void holt_dispatcher_begin_gap(struct holt_dispatcher *dispatcher);
void holt_dispatcher_end_gap(struct holt_dispatcher *dispatcher);
/* The event that the task handles, or NULL. Borrowed while the task runs. */
const struct holt_event *holt_dispatch_event_of(const struct holt_task *task);

/* --- The backlog ---------------------------------------------------------------------------------------- */

/* The events in the queue, without those that wait behind a parked handler. */
size_t holt_dispatcher_queued(const struct holt_dispatcher *dispatcher);
/* Add the events that wait to the backlogs of their records. */
void holt_dispatcher_count_backlogs(struct holt_dispatcher *dispatcher);
/* The age of the oldest event that waits for a handler which is retired or leaves its group (`run` as above),
 * or that a group has heard since the last call. */
uint64_t holt_dispatcher_group_lag_ms(struct holt_dispatcher *dispatcher, int64_t run);

#endif /* HOLT_DISPATCH_DISPATCH_H */
