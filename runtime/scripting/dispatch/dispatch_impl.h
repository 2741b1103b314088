/* dispatch_impl.h - the state behind dispatch.h, for the files of this folder only. */
#ifndef HOLT_DISPATCH_DISPATCH_IMPL_H
#define HOLT_DISPATCH_DISPATCH_IMPL_H

#include "base/log_limit.h"
#include "base/map.h"
#include "scripting/dispatch/dispatch.h"
#include "scripting/dispatch/queue.h"

/*   RUNNING <---> HELD, and each ---> CLOSED */
enum dispatcher_state { DISPATCHER_RUNNING, DISPATCHER_HELD, DISPATCHER_CLOSED };

struct holt_dispatcher {
  struct holt_dispatcher_config config;
  enum dispatcher_state state;
  unsigned refs; /* the owner, and each subscription */
  struct delivery_queue queue;
  struct delivery_queue early;   /* These join `queue` once the member has caught up: see freshness.h. */
  struct holt_list subs;         /* struct subscription that are not off */
  struct holt_map by_id, by_key; /* the subscriptions that are on; by key, the oldest one */
  struct holt_list lanes;        /* whose next event may run */
  struct holt_list work;
  struct holt_dispatch_limits limits;
  bool is_crowded; /* Events wait until a parked handler has ended. */
  struct holt_log_limit crowded_warning;
  bool has_gap;                      /* A gap waits to be reported. */
  size_t before_gap;                 /* The number of events in the queue that came before it. */
  struct holt_dispatch_probe *probe; /* owned; NULL: nothing is measured */
};

/*   ON ---> RESIGNED, and each ---> OFF */
enum sub_state { SUB_ON, SUB_RESIGNED, SUB_OFF };

struct subscription {
  struct holt_handler handler;
  struct holt_dispatcher *dispatcher; /* counted */
  struct holt_sub *sub;               /* of the bus; NULL when off */
  enum sub_state state;
  bool is_retired; /* A reload has ended it. It takes no new event, but handles those that wait for it. */
  unsigned refs;   /* the dispatcher's list, deliveries that wait, and handlers that run */
  int64_t batch;   /* in which it has resigned */
  const void *function;
  uint64_t key;              /* the hash of its pattern and its function */
  struct holt_list same_key; /* a ring without a head, in the order of age */
  struct holt_list node;
  struct holt_list lanes;
};

/* The events of one origin that wait behind its parked handlers. */
struct lane {
  struct holt_list of_sub;
  struct holt_list runnable; /* in the dispatcher's `lanes`, or alone */
  struct subscription *sub;
  uint64_t boot;
  unsigned active;
  struct delivery_queue waiting;
};

static inline struct subscription *holt__sub_of(struct holt_handler *handler) {
  return HOLT_CONTAINER(handler, struct subscription, handler);
}

/* dispatcher.c */
void holt__dispatcher_move(struct holt_dispatcher *dispatcher, enum dispatcher_state next);
void holt__dispatcher_wake(struct holt_dispatcher *dispatcher);
/* Whether one more handler may begin. If not, the dispatcher is woken once one has ended. */
bool holt__handler_has_room(struct holt_dispatcher *dispatcher);
void holt__handler_ended(struct holt_dispatcher *dispatcher);

/* subscription.c */
void holt__sub_release(struct subscription *sub);
/* Whether it is of this run of the script. A `run` below 0 stands for any. */
bool holt__sub_is_of_run(const struct subscription *sub, int64_t run);
/* The event is done, and the delivery lets go of its subscription. */
void holt__delivery_end(struct holt_delivery delivery);
struct lane *holt__lane_find(struct subscription *sub, uint64_t boot); /* or NULL */
struct lane *holt__lane_new(struct subscription *sub, uint64_t boot);
void holt__lane_free(struct lane *lane);

#endif /* HOLT_DISPATCH_DISPATCH_IMPL_H */
