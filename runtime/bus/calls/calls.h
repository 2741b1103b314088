/* calls.h - requests and replies: a call goes to the nearest node that serves its subject, and runs at most
 * once.
 *
 * Call from the loop's thread only. Durations are milliseconds. */
#ifndef HOLT_CALLS_CALLS_H
#define HOLT_CALLS_CALLS_H

#include "base/limit.h"
#include "bus/overlay/overlay.h"

#define HOLT_CALL_TRIES_MAX 8    /* responders asked for one call, each of which it surely did not reach */
#define HOLT_MOVE_MS        2000 /* so long a call waits for a responder that moves to another relay */

struct holt_calls;
struct holt_serve;
struct holt_call;

/* One request for a handler of this node. Fields are read-only, valid until it is answered. */
struct holt_request {
  const char *subject;
  const char *origin; /* name of the calling node */
  uint64_t boot;      /* of the calling node */
  uint64_t client;    /* The boot of the caller if that is a client of this node; else 0. */
  struct holt_buf payload;
  struct holt_buf context; /* of its trace as it came, unchecked, or empty */
  uint8_t codec;
  uint8_t hops;
};

/* A request; runs inside the loop. The receiver owes exactly one holt_request_reply or holt_request_fail. */
typedef void (*holt_serve_cb)(void *arg, struct holt_request *request);

/* Answer requests for `subject` (no wildcards). Every node learns of it. NULL when this node serves it
 * already. */
struct holt_serve *holt_calls_serve(struct holt_calls *calls, const char *subject, size_t len,
                                    holt_serve_cb cb, void *arg);
/* Exempt from the limit of requests: for a service whose callers are patient and bound themselves. */
void holt_serve_exempt(struct holt_serve *serve);
/* No further request; those handed out before are still owed their answer. */
void holt_calls_unserve(struct holt_calls *calls, struct holt_serve *serve);

/* Milliseconds until the caller gives up; 0: it has, so running the handler is in vain. */
uint64_t holt_request_left_ms(const struct holt_request *request);
/* The handler has parked: its request no longer counts against its link's credit. Answering implies it. */
void holt_request_begun(struct holt_request *request);
/* Answer, and let go of the request. */
void holt_request_reply(struct holt_request *request, uint8_t codec, struct holt_buf payload);
/* The handler raised: the caller gets remote_error with this text, and with `code` unless that is "". */
void holt_request_fail(struct holt_request *request, const char *message, const char *code);

/* How a call ended. 0; or HOLT_ENORESPONDER (nobody serves it), HOLT_EREMOTE (the handler raised),
 * HOLT_ETIMEOUT, HOLT_EUNREACHABLE, HOLT_ECLOSED, HOLT_EFULL, HOLT_ESTALLED. `err.node` names the responder
 * where one was chosen. */
struct holt_call_result {
  struct holt_err err; /* code 0: answered */
  bool may_have_run;   /* on failure: whether the handler may have run (or may yet) */
  const char *node;    /* who answered, borrowed until return */
  uint8_t codec;
  struct holt_buf payload; /* borrowed until return; of HOLT_EREMOTE: message, perhaps NUL and code */
};
typedef void (*holt_call_cb)(void *arg, const struct holt_call_result *result);

/* Ask the nearest node that serves `subject`; among equally near ones they take turns. `cb` runs once, on a
 * later turn, at the latest after `timeout_ms`. The call is valid until `cb` ran or it was cancelled. It is
 * tried with another responder only when it surely did not reach the first. NULL with `err`: HOLT_ETOOLARGE,
 * HOLT_ECLOSED, HOLT_EFULL (too much under way already), HOLT_ESTALLED (and none of it was taken for a
 * second); both may also come to `cb`, when many calls were made at once. HOLT_ELIMIT: see struct
 * holt_calls_limits; to `cb` it comes when every responder is at its limit.
 *
 * A *patient* call rather waits until its deadline than end in want of a responder, of a way or of room, as
 * long as it surely did not run. Those of one subject are sent in the order they were made in. How many wait
 * is for the caller to bound. */
struct holt_call *holt_calls_call(struct holt_calls *calls, const char *subject, size_t len, uint8_t codec,
                                  struct holt_buf payload, uint64_t timeout_ms, bool is_patient,
                                  holt_call_cb cb, void *arg, struct holt_err *err);
/* A copy of `bytes` that any number of calls can share. One reference, for holt_msg_release. */
struct holt_msg *holt_payload_new(struct holt_buf bytes);
/* A patient call whose payload is retained, and not copied. */
struct holt_call *holt_calls_call_shared(struct holt_calls *calls, struct holt_buf subject, uint8_t codec,
                                         struct holt_msg *payload, uint64_t timeout_ms, holt_call_cb cb,
                                         void *arg, struct holt_err *err);
/* Give up on a responder that is silent: `cb` gets HOLT_ESTALLED, before this returns. */
void holt_call_stall(struct holt_call *call);
/* Give up on a responder that is absent: `cb` gets HOLT_ETIMEOUT, before this returns. */
void holt_call_expire(struct holt_call *call);
/* The bytes of its request on a link. */
size_t holt_call_size(const struct holt_call *call);
/* Give a call that was made on this turn a trace context (copied), once. It is left out if the request does
 * not fit into a frame with it. */
void holt_call_set_context(struct holt_call *call, struct holt_buf context);
/* A patient call that was made on this turn is made for a client, and has its name (borrowed until the call
 * ends). When this node closes, such a call still gets a moment for its reply if it was sent. */
void holt_call_set_client(struct holt_call *call, const char *name);
/* Give up; `cb` does not run. The handler may run all the same. */
void holt_call_cancel(struct holt_call *call);

/* The owner of the node may set `max`. */
struct holt_calls_limits {
  struct holt_limit calls;    /* own calls that wait for their answer, but for patient ones */
  struct holt_limit requests; /* of other nodes, whose answer is owed; a further one is refused */
};
struct holt_calls_limits *holt_calls_limits(struct holt_calls *calls);

/* --- Relays ------------------------------------------------------------------------------------------ */

/* Where a call goes next. */
struct holt_call_way {
  struct holt_edge *edge; /* the first; NULL: there is no way */
  uint64_t boot;          /* the target of the request */
  const char *name;       /* borrowed */
  unsigned hops;          /* 0: it is no route of the graph, so the call ends with the session of the edge */
  bool is_indirect;       /* the target is a relay, which chooses the responder */
  bool is_denied;         /* there is no way, because the certificate of the responder lacks a rule */
  bool is_gone;           /* there is no way, because the responder is a client whose session has ended */
  bool is_silent;         /* see link/silence.h */
  bool is_unfit;          /* see holt_graph_set_unfit */
};

/* One attempt of a call to find a way. */
struct holt_attempt {
  const struct holt_wire_call *wire;
  const uint64_t *tried; /* boots asked before */
  size_t tried_count;
  uint64_t turn; /* chooses among equally near responders */
  bool is_patient;
  bool is_probe; /* nothing will be sent: take no turn, and give a way only if the call is sure to take it */
};

/* What a member knows of the nearest responder of a subject. */
enum holt_route_state {
  HOLT_ROUTE_HEARD,
  HOLT_ROUTE_SILENT,
  HOLT_ROUTE_NONE,
  HOLT_ROUTE_UNKNOWN /* Its silence would not be known here: it is too far away. */
};

/* Ways that the graph does not know. Each function may be NULL. */
struct holt_calls_gateway {
  /* `way` is the route to the nearest responder, and may be replaced. */
  void (*choose)(void *arg, const struct holt_attempt *attempt, struct holt_call_way *way);
  /* The state of its own responders for the subject. */
  enum holt_route_state (*route_state)(void *arg, struct holt_buf subject);
  /* The link towards a boot to which no route leads, or NULL. */
  struct holt_link *(*link_to)(void *arg, uint64_t boot);
  /* NULL, or why `choose` has no way for the subject, and since when. */
  const char *(*outage)(void *arg, struct holt_buf subject, uint64_t *since_ms);
  /* A request (borrowed) for an annex of this node, or from an edge that is no neighbour. */
  void (*on_request)(void *arg, struct holt_edge *from, const struct holt_wire_call *wire);
  /* A relay has said that it closes. */
  void (*on_relay_closing)(void *arg);
  bool is_terminal; /* this node forwards no replies */
};
/* `gateway` is copied. */
void holt_calls_set_gateway(struct holt_calls *calls, const struct holt_calls_gateway *gateway, void *arg);

/* On whose behalf this node makes a call. The end of the call is the reply to that request. */
struct holt_relayed {
  uint64_t origin, id, target; /* of the request as it came */
  char name[HOLT_NAME_MAX + 1];
  size_t bytes;      /* its memory; holt_calls_relay adds that of the call */
  bool is_for_annex; /* only the ways of the gateway count */
  void (*on_end)(struct holt_relayed *relayed);
};
/* `relayed` is borrowed until its on_end. `shared` (retained) has the bytes of the payload, which the caller
 * counts; with NULL they are copied. Go on with one of the next three. */
struct holt_call *holt_calls_relay(struct holt_calls *calls, struct holt_relayed *relayed,
                                   const struct holt_wire_call *wire, struct holt_msg *shared,
                                   bool is_patient);
void holt_call_begin(struct holt_call *call);
void holt_call_fail(struct holt_call *call, int code, bool may_have_run, const char *why);
/* This node closes. A call that was sent ends as "may have run"; else its caller looks for another relay. */
void holt_call_abandon(struct holt_call *call);
/* Tell the remote that this relay closes, behind the last request to it. A closing node waits for the
 * acknowledgement, so that it can still refuse the requests that have crossed this notice. */
void holt_calls_tell_closing(struct holt_edge *edge);

bool holt_calls_serves(const struct holt_calls *calls, struct holt_buf subject);
/* Only at a member. */
enum holt_route_state holt_calls_route_state(struct holt_calls *calls, struct holt_buf subject);
/* Whether a request for the subject is at a node that may still answer it, as a stopping node does. It looks
 * at all open calls. */
bool holt_calls_expect_reply(const struct holt_calls *calls, struct holt_buf subject);
/* Whether handlers are at work on requests, or calls wait for replies that only this edge can bring. */
bool holt_calls_need(const struct holt_calls *calls, const struct holt_edge *edge);
/* Whether calls wait for replies that only this edge can bring. */
bool holt_calls_are_bound(const struct holt_edge *edge);
/* Whether this node has no call of its own under way. */
bool holt_calls_are_at_rest(const struct holt_calls *calls);
/* Whether a request is under way here, or the node serves a subject besides those of holt itself. */
bool holt_calls_expect_requests(const struct holt_calls *calls);

/* --- Life -------------------------------------------------------------------------------------------- */

struct holt_calls *holt_calls_new(struct holt_overlay *overlay);
/* A CALL or a REPLY has come; a link has room again. */
void holt_calls_hear(struct holt_calls *calls, struct holt_edge *from,
                     const struct holt_link_message *message);
void holt_calls_room(struct holt_calls *calls);
/* After holt_overlay_close: own calls end with HOLT_ECLOSED, on this turn. Calls for others that were sent
 * go on, and requests that were handed out are still to be answered. */
void holt_calls_close(struct holt_calls *calls);
/* Whether callers elsewhere wait for answers from here, or for an answer that looks for its way here. */
bool holt_calls_owes_answers(const struct holt_calls *calls);
/* Tell these callers HOLT_EREMOTE, "may have run"; what their handlers still answer is thrown away. */
void holt_calls_give_up_answers(struct holt_calls *calls);
/* Before holt_overlay_clear. No callback of a call runs. Requests stay valid until they are answered. */
void holt_calls_free(struct holt_calls *calls);

#endif /* HOLT_CALLS_CALLS_H */
