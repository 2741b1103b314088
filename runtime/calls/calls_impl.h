/* call_impl.h - a call, as call.c and relay.c share it. */
#ifndef HOLT_BUS_CALL_IMPL_H
#define HOLT_BUS_CALL_IMPL_H

#include "events/events_impl.h"

/* On whose behalf a member makes a call. */
struct holt_relayed {
  struct holt_list node;      /* in relay->relayed */
  struct holt_list of_client; /* in client->relayed */
  struct holt_call *call;
  struct holt_relay_link *client; /* NULL: another node has called an annex, and only clients may answer */
  uint64_t origin, id, target;    /* of the request as it came */
  uint64_t bytes;
  uint8_t hops;
  char name[HOLT_NAME_MAX + 1];
};

struct holt_call {
  struct holt_bus *bus;
  uint64_t id;
  uint64_t deadline_ms;
  struct holt_timer timer;
  struct holt_post post; /* for what is known at once */
  holt_call_cb cb;       /* NULL with `relayed` */
  void *arg;
  struct holt_relayed *relayed;        /* owned; NULL: it is this node's own */
  uint64_t tried[HOLT_CALL_TRIES_MAX]; /* boots asked */
  size_t tried_count;
  bool is_sent;     /* to the last one tried … */
  bool is_indirect; /* … which is a member that chooses the responder */
  bool is_patient;
  struct holt_list sent;    /* in relay_link->asked or relay->watched, or alone */
  uint64_t move_until_ms;   /* so long it may wait for a client that moves; 0: it has not waited yet */
  struct holt_err *refusal; /* owned: why the last one tried did not take it; NULL: it did not say */
  struct holt_place place;  /* while it waits in line */
  char node[HOLT_NAME_MAX + 1];
  uint8_t codec;
  size_t subject_len, payload_len;
  uint8_t bytes[]; /* subject, payload */
};

/* --- call.c --------------------------------------------------------------------------------------- */

/* A call with subject, codec, payload (copied) and time of `wire`. Nothing is sent before holt__call_begin.
 */
struct holt_call *holt__call_new(struct holt_bus *bus, const struct holt_wire_call *wire, bool is_patient);
void holt__call_begin(struct holt_call *call);
/* The way to the responder broke after the call was sent: it ends. */
void holt__call_lose(struct holt_call *call);
/* Send a reply towards its caller, which waits until `until_ms`. */
void holt__call_reply(struct holt_bus *bus, const struct holt_wire_reply *reply, uint64_t until_ms);

/* --- relay.c -------------------------------------------------------------------------------------- */

/* A request of `client`, or with NULL one for an annex. `wire` has the time that is left now. */
void holt__relay_call(struct holt_bus *bus, struct holt_relay_link *client,
                      const struct holt_wire_call *wire);
/* These three end a relayed call: with the reply of its responder; with an error; because the member closes,
 * and it did not run. */
void holt__relay_pass(struct holt_call *call, const struct holt_wire_reply *reply);
void holt__relay_fail(struct holt_call *call, int code, bool may_have_run, const char *what);
void holt__relay_turn_away(struct holt_call *call);
/* Its call is being freed. */
void holt__relayed_free(struct holt_bus *bus, struct holt_relayed *relayed);
/* A member tells its clients that it closes. */
void holt__relay_close(struct holt_bus *bus);
/* A client's member takes no further calls. Harmless at other nodes. */
void holt__relay_member_closes(struct holt_bus *bus);
/* Whether a caller that is still there waits for a relayed call. */
bool holt__relay_is_awaited(const struct holt_bus *bus);
/* The member closes now: all relayed calls end. */
void holt__relay_give_up(struct holt_bus *bus);

#endif /* HOLT_BUS_CALL_IMPL_H */
