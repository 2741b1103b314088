/* calls_impl.h - what the files of calls/ share. Each file uses only those below it:
 *
 *   calls.c    what the links bring; life
 *   caller.c   own and relayed calls, from the choice of a way to their end
 *   serve.c    services, and the requests that handlers work on
 *   forward.c  replies and forwarded requests, which may wait for a route or for room */
#ifndef HOLT_CALLS_CALLS_IMPL_H
#define HOLT_CALLS_CALLS_IMPL_H

#include "base/log_limit.h"
#include "bus/calls/calls.h"

#define HOLT_REPLY_WAIT_MS 60000 /* for a route or for room, if the deadline of the caller is unknown */
#define HOLT_ABSENT_MS     500   /* a call ends when its relay or its bound edge is away for so long */
#define HOLT_WATCH_MS      250   /* between two looks at the targets of watched calls */
#define HOLT_TURNS         1024  /* counts of turns; two subjects seldom share one */

/* What calls/ keeps of an edge. */
struct holt_calls_edge {
  struct holt_list held;     /* replies and requests that wait for room */
  struct holt_list bound;    /* calls that end with its session … */
  struct holt_timer absence; /* … or when it has been down for HOLT_ABSENT_MS */
};

static inline struct holt_calls_edge *holt__calls_edge(const struct holt_edge *edge) {
  return edge->data[HOLT_LAYER_CALLS];
}

struct holt_calls {
  struct holt_overlay *overlay;
  struct holt_env *env;
  struct holt_calls_gateway gateway;
  void *gateway_arg;
  struct holt_calls_limits limits;
  /* caller.c */
  struct holt_map open; /* by id */
  uint64_t next_id;
  uint32_t turns[HOLT_TURNS]; /* by the hash of a subject: see turn_of */
  struct holt_map last_sent;  /* by the hash of a subject: its last patient call, while that is in flight */
  struct holt_list queues;    /* of the calls that wait for a way with room */
  struct holt_trie queue_by_subject;
  struct holt_timer retry;  /* runs while there is a queue */
  struct holt_list watched; /* calls that end when their target is out of reach */
  struct holt_timer watch;
  struct holt_list moved; /* calls whose responders have left this closing relay: see calls.c */
  struct holt_timer moved_timer;
  /* serve.c */
  struct holt_list serves, requests;
  struct holt_trie served;
  struct holt_log_limit refusal_warning;
  /* forward.c */
  void (*loopback)(struct holt_calls *calls, const struct holt_wire_reply *reply); /* to this node */
  struct {
    struct holt_list unrouted;
    struct holt_post look_again;
    uint64_t bytes;
    uint64_t look_ms; /* earliest time of the next search for expired messages */
  } held;
};

/* --- forward.c --------------------------------------------------------------------------------------- */

/* Send a request or a reply (taken) towards the node of boot `to`: at once, or as soon as there is a route
 * with room, at the latest at `until_ms`. */
void holt__held_send(struct holt_calls *calls, uint64_t to, struct holt_msg *msg, uint64_t until_ms);
void holt__held_room(struct holt_calls *calls);
/* The messages in held.unrouted look for a route. */
void holt__held_look_again(void *calls);
/* Whether replies wait that can still be sent. */
bool holt__held_are_owed(const struct holt_calls *calls);
/* The node closes: requests go back, and callers get a short error instead of the large replies that wait. */
void holt__held_give_up(struct holt_calls *calls);
void holt__held_free(struct holt_calls *calls);
/* Send a reply towards its caller, which waits until `until_ms`. Unless `code` is "", a NUL and the code
 * follow the payload; nodes that do not know of codes read up to the NUL. */
void holt__reply(struct holt_calls *calls, struct holt_wire_reply reply, const char *code, uint64_t until_ms);
/* Answer a request that no handler gets. */
void holt__turn_down(struct holt_calls *calls, const struct holt_wire_call *wire,
                     struct holt_wire_reply reply, const char *code);
/* A message cannot be sent. A request is answered with "unreachable". */
void holt__give_back(struct holt_calls *calls, const struct holt_msg *msg, bool was_sent);

/* --- serve.c ----------------------------------------------------------------------------------------- */

/* Whether the phase of this node lets other nodes call the subject. A member that has withdrawn its services
 * still sends the events of its clients. */
bool holt__serves_others(const struct holt_calls *calls, struct holt_buf subject);
/* Whether this node serves the subject, and its limit allows a further request of another node. */
bool holt__has_place_for(const struct holt_calls *calls, struct holt_buf subject);
/* Hand a request to its handler. `from` is NULL for a call of this node, else it brought the message
 * `number`. With `is_own` no other node waits for the answer. For `client`, see struct holt_request.
 * False: it is turned down, and the message is not consumed. */
bool holt__serve(struct holt_calls *calls, struct holt_edge *from, uint64_t number,
                 const struct holt_wire_call *wire, bool is_own, uint64_t client);
void holt__serves_free(struct holt_calls *calls);

/* --- caller.c ---------------------------------------------------------------------------------------- */

void holt__caller_hear(struct holt_calls *calls, const struct holt_wire_reply *reply);
/* There may be room: try the calls of each wait queue, up to the first that has to stay. */
void holt__caller_retry(void *calls);
/* The calls in the list `bound` end as "unreachable, may have run". */
void holt__caller_lose_all(void *bound);
/* The same for the watched calls whose target has been out of reach for HOLT_ABSENT_MS. */
void holt__caller_watch(void *calls);
void holt__caller_free(struct holt_calls *calls);

#endif /* HOLT_CALLS_CALLS_IMPL_H */
