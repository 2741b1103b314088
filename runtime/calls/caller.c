/* call.c - requests and replies.
 *
 * - call: choose the nearest responder, send the request towards it over the first link of the way, wait for
 * the reply or the deadline.
 * - on the way: a node that is not the target sends it on over its own way there. Without one, and only
 * because then it has surely not arrived, it answers "unreachable".
 * - at the target: the handler runs; its reply travels back along the routes to the caller. Without a route,
 *   or without room, it waits (held.c).
 * - the rules of a neighbour's certificate: what it may not call is refused, what it may not serve is not
 * sent over its link.
 * - a link breaks: the request waits for its link as any message does, but what may have arrived at one boot
 * is not sent to another: it is answered "unreachable, may have run".
 * - unreachable, and it surely did not run: the caller tries another responder until the deadline.
 * - a patient call waits in line (line.c) whenever there is no way with room, and again when it surely did
 * not run: it ends in an answer, at the deadline, or where it may have run.
 * - the target has as many requests as it may have: it answers "nobody serves it here", and why; the caller
 * tries another responder.
 * - a client asks its member, which makes the call for it (relay.c). A call that finds no way because a
 * client moves to another member waits in line for HOLT_MOVE_MS. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/log.h"
#include "base/mem.h"
#include "calls/calls_impl.h"

#define CALLS_MAX       100000 /* 5 KB each, with the task that waits */
#define REQUESTS_MAX    100000 /* 2 KB each, with the handler's coroutine */
#define REFUSED_TELL_MS 60000  /* between two log lines about refused requests */

/* Where a call goes next. */
struct way {
  uint64_t boot;
  const char *name;
  struct holt_link *link; /* the first */
  struct holt_list *sent; /* where the call is kept meanwhile; NULL: nowhere */
  bool is_indirect;
};

struct bus_request {
  struct holt_request request; /* first */
  struct holt_list node;       /* in calls->requests */
  struct holt_bus *bus;        /* NULL once it is gone */
  struct holt_bus_link *from;  /* NULL: a call from this very node */
  uint64_t number;             /* at its link */
  uint64_t id, deadline_ms;
  bool is_begun;
  bool is_own;     /* no other node waits for it */
  bool is_counted; /* in limits.requests */
  char subject[HOLT_SUBJECT_MAX + 1];
  char origin[HOLT_NAME_MAX + 1];
  uint8_t payload[];
};

/* --- Ending a call -------------------------------------------------------------------------------- */

struct holt_bus_limits *holt_bus_limits(struct holt_bus *bus) {
  return &bus->calls.limits;
}

static void free_call(struct holt_call *call) {
  if (call->relayed != NULL)
    holt__relayed_free(call->bus, call->relayed);
  else if (!call->is_patient)
    holt_limit_give(&call->bus->calls.limits.calls);
  holt_list_remove(&call->sent);
  holt_map_remove(&call->bus->calls.open, call->id);
  holt_timer_stop(&call->timer);
  holt_post_cancel(&call->post);
  holt__line_leave(&call->place);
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

static void fail(struct holt_call *call, int code, bool may_have_run, const char *what) {
  if (call->relayed != NULL)
    holt__relay_fail(call, code, may_have_run, what);
  else
    fail_with(call, code, may_have_run, what, (struct holt_buf){0});
}

void holt__call_lose(struct holt_call *call) {
  fail(call, HOLT_EUNREACHABLE, true, "the way to its responder broke; it may have run");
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

/* --- Sending -------------------------------------------------------------------------------------- */

static struct holt_msg *make_reply(struct holt_bus *bus, const struct holt_wire_reply *reply) {
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_REPLY, holt_wire_reply_size(reply));
  if (msg == NULL) return NULL;
  holt_wire_reply_write(msg->data, reply);
  msg->born_ms = holt_env_now_ms(bus->env);
  return msg;
}

static void on_reply(struct holt_bus *bus, const struct holt_wire_reply *reply);

#define PASSED_MS 60000 /* how long a forwarded reply waits for a route, or for room */

void holt__call_reply(struct holt_bus *bus, const struct holt_wire_reply *reply, uint64_t until_ms) {
  if (reply->origin == bus->boot) {
    on_reply(bus, reply);
    return;
  }
  struct holt_msg *msg = make_reply(bus, reply);
  if (msg != NULL) holt__held_send(bus, reply->origin, msg, until_ms);
}

static uint64_t in_a_minute(const struct holt_bus *bus) {
  return holt_env_now_ms(bus->env) + PASSED_MS;
}

static void answer_unreachable(struct holt_bus *bus, const struct holt_wire_call *call, bool may_have_run) {
  struct holt_wire_reply reply = {.origin = call->origin,
                                  .id = call->id,
                                  .responder = call->target,
                                  .status = HOLT_REPLY_UNREACHABLE,
                                  .may_have_run = may_have_run,
                                  .name = holt_buf_text(bus->name)};
  holt__call_reply(bus, &reply, in_a_minute(bus));
}

static void serve_here(struct holt_bus *bus, struct holt_link *link, uint64_t number,
                       const struct holt_wire_call *wire, bool is_own);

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
  uint64_t now = holt_env_now_ms(call->bus->env);
  const struct holt_relayed *relayed = call->relayed;
  return (struct holt_wire_call){.origin = call->bus->boot,
                                 .id = call->id,
                                 .left_ms = (uint32_t)(call->deadline_ms > now ? call->deadline_ms - now : 0),
                                 .hops = relayed != NULL ? relayed->hops : 0,
                                 .codec = call->codec,
                                 .name = holt_buf_text(relayed != NULL ? relayed->name : call->bus->name),
                                 .subject = holt_buf(call->bytes, call->subject_len),
                                 .payload = holt_buf(call->bytes + call->subject_len, call->payload_len)};
}

static bool is_for_annex(const struct holt_call *call) {
  return call->relayed != NULL && call->relayed->client == NULL;
}

/* A patient call that its own node refuses would be tried again at once, for ever. */
static bool may_run_here(const struct holt_call *call, const struct holt_serve *serve) {
  const struct holt_bus *bus = call->bus;
  const struct holt_limit *limit = &bus->calls.limits.requests;
  if (call->relayed == NULL) return true;
  if (is_for_annex(call) || bus->is_withdrawn || bus->is_closed) return false;
  return !call->is_patient || serve->is_exempt || limit->used < limit->max;
}

/* Hand it to a handler of this very node, if there is one. */
static bool try_here(struct holt_call *call) {
  struct holt_bus *bus = call->bus;
  if (call->tried_count > 0) return false;
  const struct holt_serve *serve = holt__calls_find_serve(bus, (const char *)call->bytes, call->subject_len);
  if (serve == NULL || !may_run_here(call, serve)) return false;
  struct holt_wire_call wire = wire_of(call);
  snprintf(call->node, sizeof call->node, "%s", bus->name);
  call->tried[call->tried_count++] = wire.target = bus->boot;
  call->is_sent = true;
  call->is_indirect = false;
  serve_here(bus, NULL, 0, &wire, call->relayed == NULL);
  return true;
}

/* The member of a client, if it takes calls of this subject. */
static struct holt_relay_link *member_for(const struct holt_bus *bus, struct holt_buf subject) {
  struct holt_relay_link *member = bus->relay.member;
  return member != NULL &&
                 holt_link_may(member->link, HOLT_MAY_SERVE, (const char *)subject.data, subject.len)
             ? member
             : NULL;
}

static bool find_member(const struct holt_call *call, struct holt_buf subject, struct way *way) {
  struct holt_relay_link *member = call->tried_count == 0 ? member_for(call->bus, subject) : NULL;
  if (member == NULL) return false;
  *way = (struct way){.boot = call->is_patient ? HOLT_WIRE_ANY_LATER : HOLT_WIRE_ANY,
                      .name = "",
                      .link = member->link,
                      .sent = &member->asked,
                      .is_indirect = true};
  return true;
}

/* The nearest responder that has not been tried. The clients of this node take turns with its neighbours. */
static bool find_way(const struct holt_call *call, const struct holt_wire_call *wire, struct way *way) {
  struct holt_bus *bus = call->bus;
  if (call->tried_count == HOLT_CALL_TRIES_MAX) return false;
  if (bus->is_client) return find_member(call, wire->subject, way);
  const struct holt_vertex *server =
      is_for_annex(call)
          ? NULL
          : holt_graph_nearest(bus->graph, wire->subject, call->tried, call->tried_count, bus->calls.turn);
  const struct holt_way *route = server != NULL ? &server->way[HOLT_VIEW_ROUTES] : NULL;
  struct holt_pool *pool = holt__pools_find(bus, wire->subject);
  struct holt_relay_link *client = NULL;
  if (pool != NULL && (route == NULL || route->hops > 1 || ++pool->turn % (pool->count + 1) != 0))
    client = holt__pool_next(pool, holt_wire_call_size(wire), call->tried, call->tried_count);
  if (client != NULL) {
    *way = (struct way){.boot = client->boot,
                        .name = holt_link_name(client->link),
                        .link = client->link,
                        .sent = &client->asked};
    return true;
  }
  if (route == NULL) return false;
  *way = (struct way){.boot = server->boot,
                      .name = server->name,
                      .link = holt__link_of(route->first)->link,
                      .is_indirect = holt_graph_is_annex(server)};
  if (way->is_indirect || call->relayed != NULL) way->sent = &bus->relay.watched;
  return true;
}

/* The first link of the way takes it. A relayed call may wait for room there, as a forwarded one does. */
static void send_by(struct holt_call *call, const struct way *way) {
  struct holt_bus *bus = call->bus;
  struct holt_wire_call wire = wire_of(call);
  wire.target = way->boot;
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_CALL, holt_wire_call_size(&wire));
  if (msg == NULL) {
    fail(call, HOLT_ENOMEM, false, "out of memory");
    return;
  }
  holt_wire_call_write(msg->data, &wire);
  msg->born_ms = holt_env_now_ms(bus->env);
  snprintf(call->node, sizeof call->node, "%s", way->name);
  call->tried[call->tried_count++] = way->boot;
  call->is_sent = true;
  call->is_indirect = way->is_indirect;
  if (way->sent != NULL) holt_list_push(way->sent, &call->sent);
  if (!holt_link_is_client(way->link))
    bus->calls.turn++;     /* the next call asks the next of equally near ones */
  holt__routes_hurry(bus); /* the responder shall know the way back */
  if (call->relayed != NULL && !call->is_patient) {
    holt__held_send(bus, way->boot, msg, call->deadline_ms);
    return;
  }
  holt_link_send(way->link, HOLT_LANE_CALL, msg);
  holt_msg_release(msg);
}

static void wait_in_line(struct holt_call *call) {
  if (call->bus->is_closed && call->relayed != NULL) {
    holt__relay_turn_away(call);
    return;
  }
  call->tried_count = 0;
  call->node[0] = '\0';
  holt__line_wait(&call->bus->calls.lines, (const char *)call->bytes, call->subject_len, &call->place);
}

/* Whether a call without a way waits for a client that moves. `is_turned_away`: by a member that closes. */
static bool awaits_move(struct holt_call *call, bool is_turned_away) {
  struct holt_bus *bus = call->bus;
  uint64_t now = holt_env_now_ms(bus->env);
  uint64_t lost_ms = bus->is_client
                         ? bus->relay.alone_ms
                         : holt_graph_annex_lost_ms(bus->graph, holt_buf(call->bytes, call->subject_len));
  bool is_moving =
      (bus->is_client ? bus->relay.member == NULL : lost_ms != 0) && now < lost_ms + HOLT_MOVE_MS;
  if (call->tried_count > 0)
    is_moving = is_moving && call->is_indirect &&
                holt_graph_route(bus->graph, call->tried[call->tried_count - 1]) == NULL;
  if (is_for_annex(call) || !(is_turned_away || is_moving)) return false;
  if (call->move_until_ms == 0) call->move_until_ms = now + HOLT_MOVE_MS;
  return now < call->move_until_ms;
}

static void fail_without_way(struct holt_call *call) {
  const struct holt_bus *bus = call->bus;
  if (call->tried_count == 0) {
    bool is_alone = bus->is_client && bus->relay.member == NULL;
    fail(call, HOLT_ENORESPONDER, false,
         is_alone ? "this client reaches no member of its cluster"
                  : "no node that can be reached serves it with node:serve");
  } else if (call->refusal != NULL) {
    struct holt_err refusal = *call->refusal;
    if (refusal.code == HOLT_ENORESPONDER) call->node[0] = '\0';
    fail(call, refusal.code, false, refusal.message);
  } else {
    fail(call, HOLT_EUNREACHABLE, false,
         "the way to its responder broke and there is no other; it did not run");
  }
}

/* False: it has to wait for a client that moves. */
static bool try_next(struct holt_call *call, bool is_turned_away) {
  if (try_here(call)) return true;
  struct holt_wire_call wire = wire_of(call);
  struct way way;
  if (!find_way(call, &wire, &way)) {
    if (awaits_move(call, is_turned_away)) return false;
    fail_without_way(call);
    return true;
  }
  int code = call->relayed != NULL ? 0 : check_room(way.link, &wire, NULL);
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
  struct way way;
  if (!find_way(call, &wire, &way) || !holt_link_is_up(way.link) || check_room(way.link, &wire, NULL) != 0)
    return false;
  send_by(call, &way);
  return true;
}

static bool try_place(struct holt_place *place) {
  struct holt_call *call = HOLT_CONTAINER(place, struct holt_call, place);
  return call->is_patient ? try_patient(call) : try_next(call, false);
}

void holt__call_begin(struct holt_call *call) {
  const struct holt_lines *lines = &call->bus->calls.lines;
  bool is_behind =
      call->is_patient && holt__lines_are_busy(lines, (const char *)call->bytes, call->subject_len);
  if (is_behind || !try_place(&call->place)) wait_in_line(call);
}

static void begin(void *arg) {
  holt__call_begin(arg);
}

struct holt_call *holt__call_new(struct holt_bus *bus, const struct holt_wire_call *wire, bool is_patient) {
  struct holt_call *call = holt_alloc(sizeof *call + wire->subject.len + wire->payload.len);
  holt_list_init(&call->place.node);
  holt_list_init(&call->sent);
  call->is_patient = is_patient;
  call->bus = bus;
  call->id = call->place.id = ++bus->calls.next_id;
  call->codec = wire->codec;
  call->subject_len = wire->subject.len;
  call->payload_len = wire->payload.len;
  memcpy(call->bytes, wire->subject.data, wire->subject.len);
  if (wire->payload.len > 0) memcpy(call->bytes + wire->subject.len, wire->payload.data, wire->payload.len);
  call->deadline_ms = holt_env_now_ms(bus->env) + wire->left_ms;
  holt_map_set(&bus->calls.open, call->id, call);
  holt_timer_init(&call->timer, bus->env, on_deadline, call);
  holt_timer_start(&call->timer, wire->left_ms);
  holt_post_init(&call->post, begin, call);
  return call;
}

/* The link that a new call of this subject takes; NULL: that is not known yet. */
static struct holt_link *likely_link(struct holt_bus *bus, struct holt_buf subject) {
  const struct holt_relay_link *member = member_for(bus, subject);
  const char *text = (const char *)subject.data;
  if (member != NULL) return holt__calls_find_serve(bus, text, subject.len) == NULL ? member->link : NULL;
  if (holt__pools_find(bus, subject) != NULL) return NULL;
  const struct holt_vertex *server = holt_graph_nearest(bus->graph, subject, NULL, 0, bus->calls.turn);
  return server != NULL ? holt__link_of(server->way[HOLT_VIEW_ROUTES].first)->link : NULL;
}

static struct holt_call *make_call(struct holt_bus *bus, const char *subject, size_t len, uint8_t codec,
                                   struct holt_buf payload, uint64_t timeout_ms, bool is_patient,
                                   holt_call_cb cb, void *arg, struct holt_err *err) {
  struct holt_wire_call wire = {.left_ms = timeout_ms > UINT32_MAX ? UINT32_MAX : (uint32_t)timeout_ms,
                                .codec = codec,
                                .name = holt_buf_text(bus->name),
                                .subject = holt_buf(subject, len),
                                .payload = payload};
  size_t size = holt_wire_call_size(&wire);
  if (bus->is_closed) {
    holt_err_set(err, HOLT_ECLOSED, "the node is closed");
    return NULL;
  }
  if (size > bus->frame_max) {
    holt_err_set(err, HOLT_ETOOLARGE, "the request '%.*s' has %zu bytes, at most %u fit into a frame",
                 (int)len, subject, size, bus->frame_max);
    return NULL;
  }
  struct holt_link *link = is_patient ? NULL : likely_link(bus, wire.subject);
  if (link != NULL && check_room(link, &wire, err) != 0) return NULL;
  struct holt_limit *limit = &bus->calls.limits.calls;
  if (!is_patient && !holt_limit_take(limit)) {
    holt_err_set(
        err, HOLT_ELIMIT,
        "call of '%.*s': %llu calls of this node wait for their answers, the most there may be; wait "
        "for some of them first, or raise the option max_calls",
        (int)len, subject, (unsigned long long)limit->used);
    return NULL;
  }
  struct holt_call *call = holt__call_new(bus, &wire, is_patient);
  call->cb = cb;
  call->arg = arg;
  holt_env_post(bus->env, &call->post);
  return call;
}

struct holt_call *holt_bus_call(struct holt_bus *bus, const char *subject, size_t len, uint8_t codec,
                                struct holt_buf payload, uint64_t timeout_ms, holt_call_cb cb, void *arg,
                                struct holt_err *err) {
  return make_call(bus, subject, len, codec, payload, timeout_ms, false, cb, arg, err);
}

struct holt_call *holt_bus_call_patiently(struct holt_bus *bus, const char *subject, size_t len,
                                          uint8_t codec, struct holt_buf payload, uint64_t timeout_ms,
                                          holt_call_cb cb, void *arg, struct holt_err *err) {
  return make_call(bus, subject, len, codec, payload, timeout_ms, true, cb, arg, err);
}

void holt_call_cancel(struct holt_call *call) {
  free_call(call);
}

/* --- Replies -------------------------------------------------------------------------------------- */

/* A responder that did not take the request may say why: a message, a zero byte, a code. */
static void note_refusal(struct holt_call *call, struct holt_buf payload) {
  const uint8_t *end = payload.len == 0 ? NULL : memchr(payload.data, 0, payload.len);
  char word[32];
  if (end == NULL) return;
  size_t len = (size_t)(end - payload.data);
  snprintf(word, sizeof word, "%.*s", (int)(payload.len - len - 1), (const char *)end + 1);
  int code = holt_err_from_word(word);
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
  if (call->is_patient || call->bus->is_closed || !try_next(call, is_turned_away)) wait_in_line(call);
}

/* Only a client is told `denied` by this status: see refuse_call. */
static bool is_passed_back(const struct holt_call *call, enum holt_reply_status status) {
  return call->relayed != NULL && (status == HOLT_REPLY_OK || status == HOLT_REPLY_RAISED ||
                                   (status == HOLT_REPLY_DENIED && !is_for_annex(call)));
}

static void on_reply(struct holt_bus *bus, const struct holt_wire_reply *reply) {
  struct holt_call *call = holt_map_get(&bus->calls.open, reply->id);
  bool is_turned_away =
      reply->status == HOLT_REPLY_UNREACHABLE && !reply->may_have_run && reply->payload.len > 0;
  if (is_turned_away && (reply->id == 0 || call != NULL)) holt__relay_member_closes(bus);
  if (call == NULL || call->tried_count == 0 || call->tried[call->tried_count - 1] != reply->responder)
    return;
  if (is_passed_back(call, reply->status)) {
    holt__relay_pass(call, reply);
    return;
  }
  char name[HOLT_NAME_MAX + 1], text[300];
  snprintf(name, sizeof name, "%.*s", (int)reply->name.len, (const char *)reply->name.data);
  if (call->is_indirect && strcmp(name, bus->name) != 0) memcpy(call->node, name, sizeof name);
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
      holt__call_lose(call);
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

static void pass_reply_on(struct holt_bus *bus, const struct holt_wire_reply *reply, uint64_t age_ms) {
  struct holt_wire_reply copy = *reply;
  if (copy.hops == UINT8_MAX || bus->is_client) return;
  holt__routes_hurry(bus);
  copy.hops++;
  struct holt_msg *msg = make_reply(bus, &copy);
  if (msg == NULL) return;
  msg->born_ms -= age_ms < msg->born_ms ? age_ms : msg->born_ms;
  holt__held_send(bus, copy.origin, msg, in_a_minute(bus));
}

/* --- Requests ------------------------------------------------------------------------------------- */

struct holt_serve *holt__calls_find_serve(struct holt_bus *bus, const char *subject, size_t len) {
  struct holt_trie_item *item = holt_trie_exact(&bus->calls.served, subject, len);
  return item == NULL ? NULL : HOLT_CONTAINER(item, struct holt_serve, item);
}

struct holt_serve *holt_bus_serve(struct holt_bus *bus, const char *subject, size_t len, holt_serve_cb cb,
                                  void *arg) {
  if (holt__calls_find_serve(bus, subject, len) != NULL) return NULL;
  struct holt_serve *serve = holt_alloc(sizeof *serve);
  memcpy(serve->subject, subject, len);
  serve->len = len;
  serve->cb = cb;
  serve->arg = arg;
  holt_list_push(&bus->calls.serves, &serve->node);
  holt_trie_add(&bus->calls.served, subject, len, &serve->item);
  serve->service = holt_graph_serve(bus->graph, holt_buf(subject, len));
  return serve;
}

void holt_serve_exempt(struct holt_serve *serve) {
  serve->is_exempt = true;
}

static void free_serve(struct holt_bus *bus, struct holt_serve *serve) {
  holt_trie_remove(&bus->calls.served, &serve->item);
  holt_list_remove(&serve->node);
  free(serve);
}

void holt_bus_unserve(struct holt_bus *bus, struct holt_serve *serve) {
  holt_graph_unserve(bus->graph, serve->service);
  free_serve(bus, serve);
}

void holt_bus_served(const struct holt_bus *bus, void (*cb)(void *arg, const char *subject), void *arg) {
  holt_graph_services(bus->graph, cb, arg);
}

void holt_bus_withdraw(struct holt_bus *bus) {
  bus->is_withdrawn = true;
  holt__groups_withdraw(bus);
  holt_graph_withdraw(bus->graph);
}

uint64_t holt_request_left_ms(const struct holt_request *request) {
  const struct bus_request *r = (const struct bus_request *)request;
  if (r->bus == NULL) return 0;
  uint64_t now = holt_env_now_ms(r->bus->env);
  return r->deadline_ms > now ? r->deadline_ms - now : 0;
}

void holt_request_begun(struct holt_request *request) {
  struct bus_request *r = (struct bus_request *)request;
  if (r->is_begun) return;
  r->is_begun = true;
  if (r->from == NULL) return;
  if (r->bus != NULL && r->from->link != NULL) holt_link_consume(r->from->link, HOLT_LANE_CALL, r->number);
  holt__bus_link_release(r->from);
  r->from = NULL;
}

static void send_answer(const struct bus_request *r, enum holt_reply_status status, uint8_t codec,
                        struct holt_buf payload) {
  struct holt_wire_reply reply = {.origin = r->request.boot,
                                  .id = r->id,
                                  .responder = r->bus->boot,
                                  .codec = codec,
                                  .status = (uint8_t)status,
                                  .name = holt_buf_text(r->bus->name),
                                  .payload = payload};
  if (holt_wire_reply_size(&reply) > r->bus->frame_max) {
    reply.status = HOLT_REPLY_RAISED;
    reply.payload = holt_buf_text("the answer is larger than a frame");
  }
  holt__call_reply(r->bus, &reply, r->deadline_ms);
}

/* The bus has no more to do with it. */
static void leave(struct bus_request *r) {
  holt_list_remove(&r->node);
  if (r->is_counted) holt_limit_give(&r->bus->calls.limits.requests);
  r->bus = NULL;
}

static void answer(struct holt_request *request, enum holt_reply_status status, uint8_t codec,
                   struct holt_buf payload) {
  struct bus_request *r = (struct bus_request *)request;
  holt_request_begun(request);
  if (r->bus != NULL && holt_request_left_ms(request) > 0) send_answer(r, status, codec, payload);
  if (r->bus != NULL) leave(r);
  free(r);
}

void holt_request_reply(struct holt_request *request, uint8_t codec, struct holt_buf payload) {
  answer(request, HOLT_REPLY_OK, codec, payload);
}

void holt_request_fail(struct holt_request *request, const char *message) {
  answer(request, HOLT_REPLY_RAISED, 0, holt_buf_text(message));
}

/* Nodes that do not know of the code read the text up to the NUL. */
void holt_request_raise(struct holt_request *request, const char *message, const char *code) {
  struct holt_writer payload = {0};
  holt_write_bytes(&payload, message, strlen(message));
  if (code[0] != '\0') {
    holt_write_bytes(&payload, "", 1);
    holt_write_bytes(&payload, code, strlen(code));
  }
  answer(request, HOLT_REPLY_RAISED, 0, holt_buf(payload.data, payload.len));
  holt_writer_free(&payload);
}

/* It does not run here. Nodes that do not know of `why` (see note_refusal) do not read it. */
static void refuse(struct holt_bus *bus, struct holt_link *link, uint64_t number,
                   const struct holt_wire_call *wire, struct holt_buf why) {
  struct holt_wire_reply reply = {.origin = wire->origin,
                                  .id = wire->id,
                                  .responder = bus->boot,
                                  .status = HOLT_REPLY_NO_RESPONDER,
                                  .name = holt_buf_text(bus->name),
                                  .payload = why};
  if (link != NULL) holt_link_consume(link, HOLT_LANE_CALL, number);
  holt__call_reply(bus, &reply, in_a_minute(bus));
}

/* This node has all the requests of others that it may have. */
static void refuse_full(struct holt_bus *bus, struct holt_link *link, uint64_t number,
                        const struct holt_wire_call *wire) {
  char why[200];
  int len = snprintf(why, sizeof why,
                     "it works on %llu requests of other nodes, the most there may be (its option "
                     "max_requests); it did not run, try again later",
                     (unsigned long long)bus->calls.limits.requests.used);
  snprintf(why + len + 1, sizeof why - (size_t)len - 1, "%s", holt_err_word(HOLT_ELIMIT));
  refuse(bus, link, number, wire, holt_buf(why, (size_t)len + 1 + strlen(why + len + 1)));
  uint64_t now = holt_env_now_ms(bus->env);
  if (bus->calls.refused_told_ms != 0 && now < bus->calls.refused_told_ms + REFUSED_TELL_MS) return;
  bus->calls.refused_told_ms = now;
  holt_log(HOLT_LOG_WARN,
           "%s: refuses requests: its handlers work on %llu of them, the most there may be; let another node "
           "serve '%.*s' too, or raise the option max_requests",
           bus->name, (unsigned long long)bus->calls.limits.requests.used, (int)wire->subject.len,
           (const char *)wire->subject.data);
}

static void serve_here(struct holt_bus *bus, struct holt_link *link, uint64_t number,
                       const struct holt_wire_call *wire, bool is_own) {
  struct holt_serve *serve = holt__calls_find_serve(bus, (const char *)wire->subject.data, wire->subject.len);
  if (serve == NULL || bus->is_closed || (bus->is_withdrawn && !is_own)) {
    refuse(bus, link, number, wire, (struct holt_buf){0});
    return;
  }
  bool is_counted = !is_own && !serve->is_exempt;
  if (is_counted && !holt_limit_take(&bus->calls.limits.requests)) {
    refuse_full(bus, link, number, wire);
    return;
  }
  struct bus_request *r = holt_alloc(sizeof *r + wire->payload.len);
  r->bus = bus;
  r->is_own = is_own;
  r->is_counted = is_counted;
  r->id = wire->id;
  r->number = number;
  r->deadline_ms = holt_env_now_ms(bus->env) + wire->left_ms;
  if (link != NULL) {
    r->from = holt__bus_link(bus, link);
    r->from->refs++;
  }
  snprintf(r->subject, sizeof r->subject, "%s", serve->subject);
  snprintf(r->origin, sizeof r->origin, "%.*s", (int)wire->name.len, (const char *)wire->name.data);
  if (wire->payload.len > 0) memcpy(r->payload, wire->payload.data, wire->payload.len);
  r->request = (struct holt_request){.subject = r->subject,
                                     .origin = r->origin,
                                     .boot = wire->origin,
                                     .payload = holt_buf(r->payload, wire->payload.len),
                                     .codec = wire->codec,
                                     .hops = wire->hops};
  holt_list_push(&bus->calls.requests, &r->node);
  serve->cb(serve->arg, &r->request);
}

/* For another node: forward it on the route to the target, as soon as there is room. A request that cannot be
 * forwarded has not arrived. */
static void pass_call_on(struct holt_bus *bus, const struct holt_link_message *message,
                         const struct holt_wire_call *wire) {
  holt__routes_hurry(bus); /* should it go back, then behind the ROUTE that tells why */
  const struct holt_vertex *route =
      wire->hops == UINT8_MAX ? NULL : holt_graph_route(bus->graph, wire->target);
  struct holt_msg *msg = NULL;
  if (route != NULL) msg = holt_msg_new(HOLT_WIRE_CALL, message->body.len);
  if (msg == NULL) {
    answer_unreachable(bus, wire, false);
    return;
  }
  memcpy(msg->data, message->body.data, message->body.len);
  msg->data[HOLT_WIRE_CALL_HOPS]++;
  uint64_t now = holt_env_now_ms(bus->env);
  msg->born_ms = now > message->age_ms ? now - message->age_ms : 0;
  holt__held_send(bus, wire->target, msg, now + wire->left_ms - message->age_ms);
}

/* A caller further away may be of a release that does not know of the status: it hears of an error with a
 * code. */
static void refuse_call(struct holt_bus *bus, struct holt_link *link, const struct holt_wire_call *wire) {
  const char *subject = (const char *)wire->subject.data;
  struct holt_err err;
  holt_link_denied_err(link, HOLT_MAY_CALL, subject, wire->subject.len, &err);
  holt_link_deny(link, HOLT_MAY_CALL, subject, wire->subject.len);
  bus->stats.denied++;
  bool is_neighbour = wire->origin == holt_link_boot(link);
  struct holt_writer payload = {0};
  holt_write_bytes(&payload, err.message, strlen(err.message));
  if (!is_neighbour) {
    holt_write_u8(&payload, 0);
    holt_write_bytes(&payload, "denied", 6);
  }
  struct holt_wire_reply reply = {.origin = wire->origin,
                                  .id = wire->id,
                                  .responder = wire->target,
                                  .status = is_neighbour ? HOLT_REPLY_DENIED : HOLT_REPLY_RAISED,
                                  .name = holt_buf_text(bus->name),
                                  .payload = holt_buf(payload.data, payload.len)};
  holt__call_reply(bus, &reply, in_a_minute(bus));
  holt_writer_free(&payload);
}

static bool on_call(struct holt_bus *bus, struct holt_link *link, const struct holt_link_message *message) {
  struct holt_wire_call wire;
  if (holt_wire_call_read(message->body, &wire, NULL) != 0) return false;
  if (message->age_ms >= wire.left_ms) return false; /* its caller has given up */
  if (!holt_link_may(link, HOLT_MAY_CALL, (const char *)wire.subject.data, wire.subject.len)) {
    refuse_call(bus, link, &wire);
    return false;
  }
  bool is_of_client = holt_link_is_client(link);
  if (!is_of_client && wire.target != bus->boot && !holt_graph_is_own_annex(bus->graph, wire.target)) {
    pass_call_on(bus, message, &wire);
    return false;
  }
  wire.hops += wire.hops < UINT8_MAX;
  wire.left_ms -= (uint32_t)message->age_ms;
  struct holt_relay_link *client = is_of_client ? holt__bus_link(bus, link)->relay : NULL;
  if (is_of_client && (client == NULL || wire.origin != client->boot)) return false; /* it forwards nothing */
  if (is_of_client || wire.target != bus->boot) {
    holt__relay_call(bus, client, &wire);
    return false;
  }
  serve_here(bus, link, message->number, &wire, false);
  return true;
}

void holt__calls_on_message(struct holt_bus *bus, struct holt_link *link,
                            const struct holt_link_message *message) {
  struct holt_wire_reply reply;
  if (message->type == HOLT_WIRE_CALL && on_call(bus, link, message))
    return; /* consumed when its handler has begun */
  if (message->type == HOLT_WIRE_REPLY && holt_wire_reply_read(message->body, &reply, NULL) == 0) {
    if (reply.origin == bus->boot)
      on_reply(bus, &reply);
    else
      pass_reply_on(bus, &reply, message->age_ms);
  }
  holt_link_consume(link, HOLT_LANE_CALL, message->number);
}

void holt__calls_on_dropped(struct holt_bus *bus, struct holt_msg *msg, bool was_sent) {
  struct holt_wire_call wire;
  if (msg->type == HOLT_WIRE_CALL && holt_wire_call_read(holt_buf(msg->data, msg->len), &wire, NULL) == 0)
    answer_unreachable(bus, &wire, was_sent);
}

/* --- Life ----------------------------------------------------------------------------------------- */

void holt__calls_init(struct holt_bus *bus) {
  bus->calls.limits.calls.max = CALLS_MAX;
  bus->calls.limits.requests.max = REQUESTS_MAX;
  holt_list_init(&bus->calls.serves);
  bus->calls.served.is_flat = true;
  holt_list_init(&bus->calls.requests);
  holt__lines_init(&bus->calls.lines, bus->env, try_place);
  holt__relay_init(bus);
}

void holt__calls_close(struct holt_bus *bus) {
  uint64_t *ids = holt_alloc((bus->calls.open.count + 1) * sizeof *ids);
  size_t cursor = 0, count = 0;
  void *value;
  while (holt_map_next(&bus->calls.open, &cursor, &ids[count], &value)) count++;
  for (size_t i = 0; i < count; i++) {
    struct holt_call *call = holt_map_get(&bus->calls.open, ids[i]);
    if (call != NULL && call->relayed == NULL)
      fail(call, HOLT_ECLOSED, call->is_sent, "this node was closed");
    else if (call != NULL && !call->is_sent)
      holt__relay_turn_away(call);
  }
  free(ids);
  holt__relay_close(bus);
}

/* Somebody elsewhere still waits for the answer. */
static bool is_awaited(const struct bus_request *r) {
  return !r->is_own && holt_request_left_ms(&r->request) > 0;
}

bool holt_bus_owes_answers(const struct holt_bus *bus) {
  HOLT_LIST_EACH(&bus->calls.requests, node, next)
  if (is_awaited(HOLT_CONTAINER(node, struct bus_request, node))) return true;
  return holt__held_are_owed(bus) || holt__relay_is_awaited(bus);
}

/* The handler goes on, but its answer comes too late. */
static void disown(struct bus_request *r) {
  holt_request_begun(&r->request);
  leave(r);
}

void holt_bus_give_up_answers(struct holt_bus *bus) {
  holt__held_give_up(bus);
  HOLT_LIST_EACH(&bus->calls.requests, node, next) {
    struct bus_request *r = HOLT_CONTAINER(node, struct bus_request, node);
    if (is_awaited(r))
      send_answer(r, HOLT_REPLY_RAISED, 0,
                  holt_buf_text("the node was closed before the handler had finished; it may have run"));
    disown(r);
  }
  holt__relay_give_up(bus);
}

void holt__calls_free(struct holt_bus *bus) {
  size_t cursor = 0;
  uint64_t id;
  void *value;
  while (holt_map_next(&bus->calls.open, &cursor, &id, &value)) {
    free_call(value);
    cursor = 0;
  }
  holt_map_free(&bus->calls.open);
  holt__relay_free(bus);
  holt__lines_free(&bus->calls.lines);
  HOLT_LIST_EACH(&bus->calls.serves, node, next)
  free_serve(bus, HOLT_CONTAINER(node, struct holt_serve, node));
  HOLT_LIST_EACH(&bus->calls.requests, other, after) /* whoever handles one lets go later */
  disown(HOLT_CONTAINER(other, struct bus_request, node));
}
