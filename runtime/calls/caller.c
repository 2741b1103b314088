/* caller.c - own and relayed calls.
 *
 * - A call chooses the nearest responder, sends its request over the first link of the way, and waits for the
 * reply or the deadline.
 * - It surely did not run there: it tries another responder.
 * - A link breaks: the request waits for its link as any message does. What may have arrived at one boot is
 * not sent to another: the call ends as "unreachable, may have run".
 * - The call is relayed or goes to a relay, and its target has been away for HOLT_ABSENT_MS: the same.
 * - A patient call joins a wait queue whenever there is no way with room, and again when it surely did not
 * run. Any other call waits there for HOLT_MOVE_MS, if its way was lost with a relay.
 * - A relayed call is made under this node's boot, so the reply finds this node, which passes it back. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "calls/calls_impl.h"

enum { WATCH_MS = 250 };

struct holt_call {
  struct holt_calls *calls;
  uint64_t deadline_ms;
  struct holt_timer timer;
  struct holt_post post; /* for what is known at once */
  holt_call_cb cb;       /* NULL with `relayed` */
  void *arg;
  struct holt_relayed *relayed;        /* NULL: it is this node's own */
  uint64_t tried[HOLT_CALL_TRIES_MAX]; /* boots asked */
  size_t tried_count;
  bool is_sent;     /* to the last one tried … */
  bool is_indirect; /* … which is a relay that chooses the responder */
  bool is_patient;
  struct holt_list sent;     /* in `bound` of an edge or in calls->watched, or alone */
  uint64_t move_until_ms;    /* so long it may wait for a responder that moves; 0: it has not waited yet */
  struct holt_err *refusal;  /* owned: why the last one tried did not take it; NULL: it did not say */
  struct holt_waiter waiter; /* has the id of the call */
  char node[HOLT_NAME_MAX + 1];
  uint8_t codec;
  size_t subject_len, payload_len;
  uint8_t bytes[]; /* subject, payload */
};

static struct holt_buf subject_of(const struct holt_call *call) {
  return holt_buf(call->bytes, call->subject_len);
}

/* --- Ending ------------------------------------------------------------------------------------------ */

static void free_call(struct holt_call *call) {
  if (call->relayed != NULL)
    call->relayed->on_end(call->relayed);
  else if (!call->is_patient)
    holt_limit_give(&call->calls->limits.calls);
  holt_list_remove(&call->sent);
  holt_map_remove(&call->calls->open, call->waiter.id);
  holt_timer_stop(&call->timer);
  holt_post_cancel(&call->post);
  holt_list_remove(&call->waiter.node);
  free(call->refusal);
  free(call);
}

static void finish(struct holt_call *call, const struct holt_call_result *result) {
  holt_call_cb cb = call->cb;
  void *arg = call->arg;
  struct holt_call_result copy = *result;
  char node[sizeof call->node];
  memcpy(node, call->node, sizeof node);
  if (copy.node == NULL) copy.node = node;
  if (copy.err.code != 0) memcpy(copy.err.node, node, sizeof node);
  free_call(call);
  cb(arg, &copy);
}

static void fail_with(struct holt_call *call, int code, bool may_have_run, const char *what,
                      struct holt_buf payload) {
  struct holt_call_result result = {.may_have_run = may_have_run, .payload = payload};
  holt_err_set(&result.err, code, "call of '%.*s'%s%s: %s", (int)call->subject_len, (const char *)call->bytes,
               call->node[0] != '\0' ? " at " : "", call->node, what);
  finish(call, &result);
}

static void pass_back(struct holt_call *call, const struct holt_wire_reply *reply) {
  struct holt_calls *calls = call->calls;
  uint64_t until_ms = call->deadline_ms;
  struct holt_wire_reply copy = *reply;
  copy.origin = call->relayed->origin;
  copy.id = call->relayed->id;
  copy.responder = call->relayed->target;
  holt_call_cancel(call);
  holt_overlay_hurry(calls->overlay); /* a refusal goes behind the ROUTE that tells why */
  holt__reply(calls, &copy, until_ms);
}

void holt_call_refuse(struct holt_call *call, int code, bool may_have_run, const char *why) {
  char name[sizeof call->node];
  struct holt_writer payload = holt__error_payload(why, holt_err_word(code));
  snprintf(name, sizeof name, "%s", call->node[0] != '\0' ? call->node : call->calls->overlay->name);

  pass_back(call, &(struct holt_wire_reply){.status = may_have_run ? HOLT_REPLY_UNREACHABLE
                                                                   : HOLT_REPLY_NO_RESPONDER,
                                            .may_have_run = may_have_run,
                                            .name = holt_buf_text(name),
                                            .payload = holt_buf(payload.data, payload.len)});
  holt_writer_free(&payload);
}

static struct holt_wire_reply closing_reply(const struct holt_overlay *overlay) {
  return (struct holt_wire_reply){.status = HOLT_REPLY_UNREACHABLE,
                                  .name = holt_buf_text(overlay->name),
                                  .payload = holt_buf_text("the member closes")};
}

static void turn_away(struct holt_call *call) {
  struct holt_wire_reply reply = closing_reply(call->calls->overlay);
  pass_back(call, &reply);
}

void holt_calls_tell_closing(struct holt_edge *edge) {
  struct holt_wire_reply reply = closing_reply(edge->overlay); /* to no call */
  struct holt_writer body = {0};
  reply.origin = edge->boot;
  holt_wire_reply_write(holt_writer_grow(&body, holt_wire_reply_size(&reply)), &reply);
  if (holt_link_is_up(edge->link))
    holt_edge_send(edge, HOLT_LANE_CALL, HOLT_WIRE_REPLY, holt_buf(body.data, body.len));
  holt_writer_free(&body);
}

static void fail(struct holt_call *call, int code, bool may_have_run, const char *what) {
  if (call->relayed != NULL)
    holt_call_refuse(call, code, may_have_run, what);
  else
    fail_with(call, code, may_have_run, what, (struct holt_buf){0});
}

static void lose(struct holt_call *call) {
  fail(call, HOLT_EUNREACHABLE, true, "the way to its responder broke; it may have run");
}

void holt_call_abandon(struct holt_call *call) {
  HOLT_ASSERT(call->relayed != NULL);
  if (call->is_sent)
    lose(call);
  else
    turn_away(call);
}

static void on_deadline(void *arg) {
  struct holt_call *call = arg;
  if (call->relayed != NULL)
    free_call(call); /* its caller has given up */
  else if (call->is_sent)
    fail(call, HOLT_ETIMEOUT, true, "no answer within the timeout; it may have run, or may yet");
  else
    fail(call, HOLT_ETIMEOUT, false,
         call->is_patient ? "no way with room to a responder opened within the timeout; it did not run"
                          : "no way to a responder opened within the timeout; it did not run");
}

void holt__caller_lose_all(void *bound) {
  for (struct holt_list *node; (node = holt_list_shift(bound)) != NULL;)
    lose(HOLT_CONTAINER(node, struct holt_call, sent));
}

static void on_watch(void *arg) {
  struct holt_calls *calls = arg;
  struct holt_list lost;
  holt_list_init(&lost);
  HOLT_LIST_EACH(&calls->watched, node, next) {
    const struct holt_call *call = HOLT_CONTAINER(node, struct holt_call, sent);
    uint64_t lost_ms = holt_graph_lost_ms(calls->overlay->graph, call->tried[call->tried_count - 1]);
    if (lost_ms == 0) continue;
    if (holt_env_now_ms(calls->env) < lost_ms + HOLT_ABSENT_MS) {
      holt__caller_routes_changed(calls);
      continue;
    }
    holt_list_remove(node);
    holt_list_push(&lost, node);
  }
  holt__caller_lose_all(&lost);
}

void holt__caller_routes_changed(struct holt_calls *calls) {
  if (!holt_list_is_empty(&calls->watched) && !holt_timer_is_active(&calls->watch))
    holt_timer_start(&calls->watch, WATCH_MS);
}

/* --- Sending ----------------------------------------------------------------------------------------- */

/* Whether the first link of a way takes the request now. */
static int check_room(struct holt_link *link, const struct holt_wire_call *wire, struct holt_err *err) {
  int rc = holt_link_room(link, HOLT_LANE_CALL, holt_wire_call_size(wire));
  if (rc == 0) return 0;
  int code = rc == HOLT_ESTALLED ? HOLT_ESTALLED : HOLT_EFULL;
  holt_err_set(err, code, "%s '%s'; try again later",
               rc == HOLT_ESTALLED ? "no request was taken for a second by"
                                   : "too many requests are under way to",
               holt_link_name(link));
  return code;
}

static struct holt_wire_call wire_of(const struct holt_call *call) {
  uint64_t now = holt_env_now_ms(call->calls->env);
  const struct holt_relayed *relayed = call->relayed;
  return (struct holt_wire_call){
      .origin = call->calls->overlay->boot,
      .id = call->waiter.id,
      .left_ms = (uint32_t)(call->deadline_ms > now ? call->deadline_ms - now : 0),
      .hops = relayed != NULL ? relayed->hops : 0,
      .codec = call->codec,
      .name = holt_buf_text(relayed != NULL ? relayed->name : call->calls->overlay->name),
      .subject = subject_of(call),
      .payload = holt_buf(call->bytes + call->subject_len, call->payload_len)};
}

static bool is_for_annex(const struct holt_call *call) {
  return call->relayed != NULL && call->relayed->is_for_annex;
}

/* A patient call that its own node refuses would be tried again at once, for ever. */
static bool may_run_here(const struct holt_call *call, const struct holt_serve *serve) {
  const struct holt_calls *calls = call->calls;
  const struct holt_limit *limit = &calls->limits.requests;
  if (call->relayed == NULL) return true;
  if (is_for_annex(call) || calls->overlay->phase >= HOLT_PHASE_WITHDRAWN) return false;
  return !call->is_patient || serve->is_exempt || limit->used < limit->max;
}

/* Hand it to a handler of this very node, if there is one. */
static bool try_here(struct holt_call *call) {
  struct holt_calls *calls = call->calls;
  if (call->tried_count > 0) return false;
  const struct holt_serve *serve = holt__find_serve(calls, subject_of(call));
  if (serve == NULL || !may_run_here(call, serve)) return false;
  struct holt_wire_call wire = wire_of(call);
  snprintf(call->node, sizeof call->node, "%s", calls->overlay->name);
  call->tried[call->tried_count++] = wire.target = calls->overlay->boot;
  call->is_sent = true;
  call->is_indirect = false;
  holt__serve(calls, NULL, 0, &wire, call->relayed == NULL);
  return true;
}

static struct holt_call_way choose_way(struct holt_calls *calls, const struct holt_attempt *attempt,
                                       bool uses_graph) {
  struct holt_call_way way = {0};
  const struct holt_vertex *server =
      uses_graph ? holt_graph_nearest(calls->overlay->graph, attempt->wire->subject, attempt->tried,
                                      attempt->tried_count, calls->turn)
                 : NULL;
  if (server != NULL)
    way = (struct holt_call_way){.edge = holt_edge_of(server->way[HOLT_VIEW_ROUTES].first),
                                 .boot = server->boot,
                                 .name = server->name,
                                 .hops = server->way[HOLT_VIEW_ROUTES].hops,
                                 .is_indirect = holt_graph_is_annex(server)};
  if (calls->gateway.choose != NULL) calls->gateway.choose(calls->gateway_arg, attempt, &way);
  return way;
}

/* To the nearest responder that has not been tried. */
static bool find_way(const struct holt_call *call, const struct holt_wire_call *wire,
                     struct holt_call_way *way) {
  if (call->tried_count == HOLT_CALL_TRIES_MAX) return false;
  struct holt_attempt attempt = {
      .wire = wire, .tried = call->tried, .tried_count = call->tried_count, .is_patient = call->is_patient};
  *way = choose_way(call->calls, &attempt, !is_for_annex(call));
  return way->edge != NULL;
}

/* The first link of the way takes it. A relayed call may wait for room there, as a forwarded one does. */
static void send_by(struct holt_call *call, const struct holt_call_way *way) {
  struct holt_calls *calls = call->calls;
  struct holt_wire_call wire = wire_of(call);
  wire.target = way->boot;
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_CALL, holt_wire_call_size(&wire));
  if (msg == NULL) {
    fail(call, HOLT_ENOMEM, false, "out of memory");
    return;
  }
  holt_wire_call_write(msg->data, &wire);
  msg->born_ms = holt_env_now_ms(calls->env);
  snprintf(call->node, sizeof call->node, "%s", way->name);
  call->tried[call->tried_count++] = way->boot;
  call->is_sent = true;
  call->is_indirect = way->is_indirect;
  if (way->hops == 0)
    holt_list_push(&holt__calls_edge(way->edge)->bound, &call->sent);
  else if (way->is_indirect || call->relayed != NULL)
    holt_list_push(&calls->watched, &call->sent);
  if (way->hops > 0) calls->turn++;   /* the next call asks the next of equally near responders */
  holt_overlay_hurry(calls->overlay); /* the responder shall know the way back */
  if (call->relayed != NULL && !call->is_patient) {
    holt__held_send(calls, way->boot, msg, call->deadline_ms);
    return;
  }
  holt_link_send(way->edge->link, HOLT_LANE_CALL, msg);
  holt_msg_release(msg);
}

static void enqueue(struct holt_call *call) {
  if (holt_overlay_is_closed(call->calls->overlay) && call->relayed != NULL) {
    turn_away(call);
    return;
  }
  call->tried_count = 0;
  call->node[0] = '\0';
  holt__queues_add(&call->calls->queues, subject_of(call), &call->waiter);
}

static const char *outage_of(const struct holt_call *call, uint64_t *since_ms) {
  const struct holt_calls *calls = call->calls;
  return calls->gateway.outage != NULL ? calls->gateway.outage(calls->gateway_arg, subject_of(call), since_ms)
                                       : NULL;
}

/* Whether a call without a way waits for a responder or a caller that moves. `is_turned_away`: by a relay
 * that closes. */
static bool awaits_move(struct holt_call *call, bool is_turned_away) {
  struct holt_calls *calls = call->calls;
  uint64_t now = holt_env_now_ms(calls->env);
  uint64_t lost_ms = holt_graph_annex_lost_ms(calls->overlay->graph, subject_of(call));
  bool is_moving = (outage_of(call, &lost_ms) != NULL || lost_ms != 0) && now < lost_ms + HOLT_MOVE_MS;
  if (call->tried_count > 0)
    is_moving = is_moving && call->is_indirect &&
                holt_graph_route(calls->overlay->graph, call->tried[call->tried_count - 1]) == NULL;
  if (is_for_annex(call) || !(is_turned_away || is_moving)) return false;
  if (call->move_until_ms == 0) call->move_until_ms = now + HOLT_MOVE_MS;
  return now < call->move_until_ms;
}

static void fail_without_way(struct holt_call *call) {
  if (call->tried_count == 0) {
    const char *outage = outage_of(call, &(uint64_t){0});
    fail(call, HOLT_ENORESPONDER, false,
         outage != NULL ? outage : "no node that can be reached serves it with node:serve");
  } else if (call->refusal != NULL) {
    struct holt_err refusal = *call->refusal;
    if (refusal.code == HOLT_ENORESPONDER) call->node[0] = '\0';
    fail(call, refusal.code, false, refusal.message);
  } else {
    fail(call, HOLT_EUNREACHABLE, false,
         "the way to its responder broke and there is no other; it did not run");
  }
}

/* False: it has to wait for a responder or a caller that moves. */
static bool try_next(struct holt_call *call, bool is_turned_away) {
  if (try_here(call)) return true;
  struct holt_wire_call wire = wire_of(call);
  struct holt_call_way way;
  if (!find_way(call, &wire, &way)) {
    if (awaits_move(call, is_turned_away)) return false;
    fail_without_way(call);
    return true;
  }
  int code = call->relayed != NULL ? 0 : check_room(way.edge->link, &wire, NULL);
  if (code != 0)
    fail(call, code, false, "too much is under way on the way to its responder; it did not run");
  else
    send_by(call, &way);
  return true;
}

/* A patient call, none of whose tries counts. An absent peer gets nothing: it could drop it for want of room.
 */
static bool try_patient(struct holt_call *call) {
  call->tried_count = 0;
  if (try_here(call)) return true;
  struct holt_wire_call wire = wire_of(call);
  struct holt_call_way way;
  if (!find_way(call, &wire, &way) || !holt_link_is_up(way.edge->link) ||
      check_room(way.edge->link, &wire, NULL) != 0)
    return false;
  send_by(call, &way);
  return true;
}

static bool try_waiter(struct holt_waiter *waiter) {
  struct holt_call *call = HOLT_CONTAINER(waiter, struct holt_call, waiter);
  return call->is_patient ? try_patient(call) : try_next(call, false);
}

void holt_call_begin(struct holt_call *call) {

  bool is_behind = call->is_patient && holt__queues_has(&call->calls->queues, subject_of(call));
  if (is_behind || !try_waiter(&call->waiter)) enqueue(call);
}

static void begin(void *arg) {
  holt_call_begin(arg);
}

static struct holt_call *call_new(struct holt_calls *calls, const struct holt_wire_call *wire,
                                  bool is_patient) {
  struct holt_call *call = holt_alloc(sizeof *call + wire->subject.len + wire->payload.len);
  holt_list_init(&call->waiter.node);
  holt_list_init(&call->sent);
  call->is_patient = is_patient;
  call->calls = calls;
  call->waiter.id = ++calls->next_id;
  call->codec = wire->codec;
  call->subject_len = wire->subject.len;
  call->payload_len = wire->payload.len;
  memcpy(call->bytes, wire->subject.data, wire->subject.len);
  if (wire->payload.len > 0) memcpy(call->bytes + wire->subject.len, wire->payload.data, wire->payload.len);
  call->deadline_ms = holt_env_now_ms(calls->env) + wire->left_ms;
  holt_map_set(&calls->open, call->waiter.id, call);
  holt_timer_init(&call->timer, calls->env, on_deadline, call);
  holt_timer_start(&call->timer, wire->left_ms);
  holt_post_init(&call->post, begin, call);
  return call;
}

struct holt_call *holt_calls_relay(struct holt_calls *calls, struct holt_relayed *relayed,
                                   const struct holt_wire_call *wire, bool is_patient) {
  struct holt_call *call = call_new(calls, wire, is_patient);
  call->relayed = relayed;
  return call;
}

size_t holt_call_bytes(const struct holt_call *call) {
  return sizeof *call + call->subject_len + call->payload_len;
}

static struct holt_call *make_call(struct holt_calls *calls, const char *subject, size_t len, uint8_t codec,
                                   struct holt_buf payload, uint64_t timeout_ms, bool is_patient,
                                   holt_call_cb cb, void *arg, struct holt_err *err) {
  struct holt_wire_call wire = {.left_ms = timeout_ms > UINT32_MAX ? UINT32_MAX : (uint32_t)timeout_ms,
                                .codec = codec,
                                .name = holt_buf_text(calls->overlay->name),
                                .subject = holt_buf(subject, len),
                                .payload = payload};
  size_t size = holt_wire_call_size(&wire);
  if (holt_overlay_is_closed(calls->overlay)) {
    holt_err_set(err, HOLT_ECLOSED, "the node is closed");
    return NULL;
  }
  if (size > calls->overlay->frame_max) {
    holt_err_set(err, HOLT_ETOOLARGE, "the request '%.*s' has %zu bytes, at most %u fit into a frame",
                 (int)len, subject, size, calls->overlay->frame_max);
    return NULL;
  }
  struct holt_attempt probe = {.wire = &wire, .is_probe = true};
  const struct holt_edge *likely = is_patient ? NULL : choose_way(calls, &probe, true).edge;
  if (likely != NULL && check_room(likely->link, &wire, err) != 0) return NULL;
  struct holt_limit *limit = &calls->limits.calls;
  if (!is_patient && !holt_limit_take(limit)) {
    holt_err_set(
        err, HOLT_ELIMIT,
        "call of '%.*s': %llu calls of this node wait for their answers, the most there may be; wait "
        "for some of them first, or raise the option max_calls",
        (int)len, subject, (unsigned long long)limit->used);
    return NULL;
  }
  struct holt_call *call = call_new(calls, &wire, is_patient);
  call->cb = cb;
  call->arg = arg;
  holt_env_post(calls->env, &call->post);
  return call;
}

struct holt_call *holt_calls_call(struct holt_calls *calls, const char *subject, size_t len, uint8_t codec,
                                  struct holt_buf payload, uint64_t timeout_ms, holt_call_cb cb, void *arg,
                                  struct holt_err *err) {
  return make_call(calls, subject, len, codec, payload, timeout_ms, false, cb, arg, err);
}

struct holt_call *holt_calls_call_patiently(struct holt_calls *calls, const char *subject, size_t len,
                                            uint8_t codec, struct holt_buf payload, uint64_t timeout_ms,
                                            holt_call_cb cb, void *arg, struct holt_err *err) {
  return make_call(calls, subject, len, codec, payload, timeout_ms, true, cb, arg, err);
}

void holt_call_cancel(struct holt_call *call) {
  free_call(call);
}

/* --- Replies -------------------------------------------------------------------------------------- */

/* A responder that did not take the request may say why: a message, a zero byte, a code. */
static void note_refusal(struct holt_call *call, struct holt_buf payload) {
  const uint8_t *end = payload.len == 0 ? NULL : memchr(payload.data, 0, payload.len);
  char code_name[32];
  if (end == NULL) return;
  size_t len = (size_t)(end - payload.data);
  snprintf(code_name, sizeof code_name, "%.*s", (int)(payload.len - len - 1), (const char *)end + 1);
  int code = holt_err_from_word(code_name);
  if (code == 0) return;
  call->refusal = holt_alloc(sizeof *call->refusal);
  holt_err_set(call->refusal, code, "%s", (const char *)payload.data);
}

/* It surely did not run, for the reason in `why`, if there is one. */
static void try_again(struct holt_call *call, struct holt_buf why, bool is_turned_away) {
  call->is_sent = false;
  holt_list_remove(&call->sent);
  free(call->refusal);
  call->refusal = NULL;
  note_refusal(call, why);
  if (call->is_patient || holt_overlay_is_closed(call->calls->overlay) || !try_next(call, is_turned_away))
    enqueue(call);
}

/* Only a direct caller is told `denied` by this status (calls.c). */
static bool is_passed_back(const struct holt_call *call, enum holt_reply_status status) {
  return call->relayed != NULL && (status == HOLT_REPLY_OK || status == HOLT_REPLY_RAISED ||
                                   (status == HOLT_REPLY_DENIED && !is_for_annex(call)));
}

void holt__caller_hear(struct holt_calls *calls, const struct holt_wire_reply *reply) {
  struct holt_call *call = holt_map_get(&calls->open, reply->id);
  bool is_turned_away =
      reply->status == HOLT_REPLY_UNREACHABLE && !reply->may_have_run && reply->payload.len > 0;
  if (is_turned_away && (reply->id == 0 || call != NULL) && calls->gateway.on_relay_closing != NULL)
    calls->gateway.on_relay_closing(calls->gateway_arg);
  if (call == NULL || call->tried_count == 0 || call->tried[call->tried_count - 1] != reply->responder)
    return;
  if (is_passed_back(call, reply->status)) {
    pass_back(call, reply);
    return;
  }
  char name[HOLT_NAME_MAX + 1], text[300];
  snprintf(name, sizeof name, "%.*s", (int)reply->name.len, (const char *)reply->name.data);
  if (call->is_indirect && strcmp(name, calls->overlay->name) != 0) memcpy(call->node, name, sizeof name);
  struct holt_call_result result = {.node = name, .codec = reply->codec, .payload = reply->payload};
  switch ((enum holt_reply_status)reply->status) {
  case HOLT_REPLY_OK:
    finish(call, &result);
    break;
  case HOLT_REPLY_RAISED:
    snprintf(text, sizeof text, "%.*s", (int)(reply->payload.len < 299 ? reply->payload.len : 299),
             (const char *)reply->payload.data);
    fail_with(call, HOLT_EREMOTE, true, text, reply->payload); /* the text ends at the NUL */
    break;
  case HOLT_REPLY_UNREACHABLE:
    if (reply->may_have_run)
      lose(call);
    else
      try_again(call, (struct holt_buf){0}, call->is_indirect && is_turned_away);
    break;
  case HOLT_REPLY_NO_RESPONDER:
    try_again(call, reply->payload, false);
    break;
  case HOLT_REPLY_DENIED:
    snprintf(text, sizeof text, "%.*s", (int)(reply->payload.len < 299 ? reply->payload.len : 299),
             (const char *)reply->payload.data);
    fail(call, HOLT_EDENIED, false, text);
    break;
  }
}

/* --- Life -------------------------------------------------------------------------------------------- */

void holt__caller_init(struct holt_calls *calls) {
  holt__queues_init(&calls->queues, calls->env, try_waiter);
  holt_list_init(&calls->watched);
  holt_timer_init(&calls->watch, calls->env, on_watch, calls);
}

void holt_calls_close(struct holt_calls *calls) {
  uint64_t *ids = holt_alloc((calls->open.count + 1) * sizeof *ids);
  size_t cursor = 0, count = 0;
  void *value;
  while (holt_map_next(&calls->open, &cursor, &ids[count], &value)) count++;
  for (size_t i = 0; i < count; i++) {
    struct holt_call *call = holt_map_get(&calls->open, ids[i]);
    if (call != NULL && call->relayed == NULL)
      fail(call, HOLT_ECLOSED, call->is_sent, "this node was closed");
    else if (call != NULL && !call->is_sent)
      turn_away(call);
  }
  free(ids);
}

void holt__caller_free(struct holt_calls *calls) {
  uint64_t id;
  void *call;
  for (size_t cursor = 0; holt_map_next(&calls->open, &cursor, &id, &call); cursor = 0) free_call(call);
  holt_map_free(&calls->open);
  holt__queues_free(&calls->queues);
  holt_timer_stop(&calls->watch);
}
