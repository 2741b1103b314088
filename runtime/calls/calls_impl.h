/* calls_impl.h - what the files of calls/ share. Each file uses only those below it:
 *
 *   calls.c       what the links bring; life
 *   caller.c      own and relayed calls, from the choice of a way to their end
 *   serve.c       services, and the requests that handlers work on
 *   forward.c     replies and forwarded requests, which may wait for a route or for room
 *   wait_queue.c  calls that wait for a way with room */
#ifndef HOLT_CALLS_CALLS_IMPL_H
#define HOLT_CALLS_CALLS_IMPL_H

#include "calls/calls.h"

#define HOLT_REPLY_WAIT_MS 60000 /* for a route or for room, if the deadline of the caller is unknown */
#define HOLT_ABSENT_MS     500   /* a call ends when its relay or its bound edge is away for so long */
/* The most bytes of waiting replies and forwarded requests. Beyond that, requests go back to their callers,
 * and replies are replaced by a short error. */
#define HOLT_HELD_MAX (64 * 1024 * 1024)

/* What calls/ keeps of an edge. */
struct holt_calls_edge {
  struct holt_list held;     /* replies and requests that wait for room */
  struct holt_list bound;    /* calls that end with its session … */
  struct holt_timer absence; /* … or when it has been down for HOLT_ABSENT_MS */
};

static inline struct holt_calls_edge *holt__calls_edge(const struct holt_edge *edge) {
  return edge->data[HOLT_LAYER_CALLS];
}

struct holt_serve {
  struct holt_list node; /* in calls->serves */
  struct holt_trie_item item;
  char subject[HOLT_SUBJECT_MAX + 1];
  struct holt_offer *service;
  holt_serve_cb cb;
  void *arg;
  bool is_exempt;
};

struct holt_waiter {
  struct holt_list node; /* in its wait queue, or alone */
  uint64_t id;           /* a queue is in the order of the ids */
};

struct holt_wait_queues {
  struct holt_list all;
  struct holt_trie by_subject;
  struct holt_timer timer; /* runs while there is a queue */
  /* Send the call of `waiter`, which has left its queue, if there is room now. False: it goes back. */
  bool (*try_one)(struct holt_waiter *waiter);
};

struct holt_calls {
  struct holt_overlay *overlay;
  struct holt_env *env;
  struct holt_calls_gateway gateway;
  void *gateway_arg;
  struct holt_calls_limits limits;
  /* caller.c */
  struct holt_map open; /* by id */
  uint64_t next_id, turn;
  struct holt_wait_queues queues;
  struct holt_list watched; /* calls that end when their target is out of reach */
  struct holt_timer watch;
  /* serve.c */
  struct holt_list serves, requests;
  struct holt_trie served;
  uint64_t refused_told_ms; /* when the log last told of a refused request; 0: never */
  /* forward.c */
  void (*loopback)(struct holt_calls *calls, const struct holt_wire_reply *reply); /* to this node */
  struct {
    struct holt_list unrouted;
    struct holt_post look_again;
    uint64_t bytes;
    uint64_t look_ms; /* earliest time of the next search for expired messages */
  } held;
};

/* --- wait_queue.c ------------------------------------------------------------------------------------ */

void holt__queues_init(struct holt_wait_queues *queues, struct holt_env *env,
                       bool (*try_one)(struct holt_waiter *waiter));
bool holt__queues_has(const struct holt_wait_queues *queues, struct holt_buf subject);
void holt__queues_add(struct holt_wait_queues *queues, struct holt_buf subject, struct holt_waiter *waiter);
/* There may be room: try the waiters of each queue, up to the first that has to stay. */
void holt__queues_try(struct holt_wait_queues *queues);
void holt__queues_free(struct holt_wait_queues *queues); /* when no call waits */

/* --- forward.c --------------------------------------------------------------------------------------- */

void holt__held_init(struct holt_calls *calls);
/* Send a request or a reply (taken) towards the node of boot `to`: at once, or as soon as there is a route
 * with room, at the latest at `until_ms`. */
void holt__held_send(struct holt_calls *calls, uint64_t to, struct holt_msg *msg, uint64_t until_ms);
void holt__held_room(struct holt_calls *calls);
void holt__held_routes_changed(struct holt_calls *calls);
void holt__held_edge_down(struct holt_calls *calls, struct holt_edge *edge);
/* Whether replies wait that can still be sent. */
bool holt__held_are_owed(const struct holt_calls *calls);
/* The node closes: requests go back, and callers get a short error instead of the large replies that wait. */
void holt__held_give_up(struct holt_calls *calls);
void holt__held_free(struct holt_calls *calls);
/* Send a reply towards its caller, which waits until `until_ms`. */
void holt__reply(struct holt_calls *calls, const struct holt_wire_reply *reply, uint64_t until_ms);
/* Answer a request that no handler gets; `responder` is the boot that its caller expects. */
void holt__turn_down(struct holt_calls *calls, const struct holt_wire_call *wire,
                     struct holt_wire_reply reply);
/* A message cannot be sent. A request is answered with "unreachable". */
void holt__give_back(struct holt_calls *calls, const struct holt_msg *msg, bool was_sent);
void holt__forward_reply(struct holt_calls *calls, const struct holt_wire_reply *reply, uint64_t age_ms);
void holt__forward_request(struct holt_calls *calls, const struct holt_link_message *message,
                           const struct holt_wire_call *wire);
/* The payload of an error: the message, and unless `code` is "", a NUL and the code. The caller frees it. */
struct holt_writer holt__error_payload(const char *message, const char *code);

/* --- serve.c ----------------------------------------------------------------------------------------- */

struct holt_serve *holt__find_serve(const struct holt_calls *calls, struct holt_buf subject);
/* Hand a request to its handler, or refuse it. `from` is NULL for a call of this node, else it brought the
 * message `number`. With `is_own` no other node waits for the answer. */
void holt__serve(struct holt_calls *calls, struct holt_edge *from, uint64_t number,
                 const struct holt_wire_call *wire, bool is_own);
void holt__serves_free(struct holt_calls *calls);

/* --- caller.c ---------------------------------------------------------------------------------------- */

void holt__caller_init(struct holt_calls *calls);
void holt__caller_hear(struct holt_calls *calls, const struct holt_wire_reply *reply);
/* The calls in the list `bound` end as "unreachable, may have run". */
void holt__caller_lose_all(void *bound);
/* The target of a watched call may have gone out of reach. */
void holt__caller_routes_changed(struct holt_calls *calls);
void holt__caller_free(struct holt_calls *calls);

#endif /* HOLT_CALLS_CALLS_IMPL_H */
