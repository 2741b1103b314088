/* serve.c - services, and the requests that handlers work on.
 *
 * - A request counts against the credit of its link until its handler has answered or parked.
 * - The node has as many requests as it may have: it answers "nobody serves it here", and why.
 * - The caller's deadline has passed: the answer is thrown away. */
#include <stdio.h>
#include <stdlib.h>

#include "base/log.h"
#include "base/mem.h"
#include "bus/calls/calls_impl.h"
#include "net/wire/direct.h"

struct holt_serve {
  struct holt_list node; /* in calls->serves */
  struct holt_trie_item item;
  struct holt_offer *service; /* NULL unless holt_is_offered */
  holt_serve_cb cb;
  void *arg;
  bool is_exempt;
};

struct request {
  struct holt_request request; /* first */
  struct holt_list node;       /* in calls->requests */
  struct holt_calls *calls;    /* NULL once it is gone */
  struct holt_edge *from;      /* NULL: it takes no credit of a link */
  uint64_t number;             /* at its link */
  uint64_t id, deadline_ms;
  bool is_own;     /* no other node waits for it */
  bool is_counted; /* in limits.requests */
  char subject[HOLT_SUBJECT_MAX + 1];
  char origin[HOLT_NAME_MAX + 1];
  uint8_t payload[]; /* The context follows. */
};

static struct holt_serve *find_serve(const struct holt_calls *calls, struct holt_buf subject) {
  struct holt_trie_item *item = holt_trie_exact(&calls->served, (const char *)subject.data, subject.len);
  return item == NULL ? NULL : HOLT_CONTAINER(item, struct holt_serve, item);
}

bool holt_calls_serves(const struct holt_calls *calls, struct holt_buf subject) {
  return find_serve(calls, subject) != NULL;
}

bool holt_calls_expect_requests(const struct holt_calls *calls) {
  HOLT_LIST_EACH(&calls->serves, node, next)
    if (!HOLT_CONTAINER(node, struct holt_serve, node)->is_exempt) return true;
  return !holt_list_is_empty(&calls->requests);
}

bool holt__serves_others(const struct holt_calls *calls, struct holt_buf subject) {
  if (calls->overlay->phase == HOLT_PHASE_OPEN) return true;
  return calls->overlay->phase == HOLT_PHASE_WITHDRAWN && holt_is_emitter_send_subject(subject);
}

bool holt__has_place_for(const struct holt_calls *calls, struct holt_buf subject) {
  const struct holt_serve *serve = find_serve(calls, subject);
  return serve != NULL && (serve->is_exempt || calls->limits.requests.used < calls->limits.requests.max);
}

struct holt_serve *holt_calls_serve(struct holt_calls *calls, const char *subject, size_t len,
                                    holt_serve_cb cb, void *arg) {
  if (holt_calls_serves(calls, holt_buf(subject, len))) return NULL;
  struct holt_serve *serve = holt_alloc(sizeof *serve);
  serve->cb = cb;
  serve->arg = arg;
  holt_list_push(&calls->serves, &serve->node);
  holt_trie_add(&calls->served, subject, len, &serve->item);
  if (holt_is_offered(holt_buf(subject, len)))
    serve->service = holt_graph_serve(calls->overlay->graph, holt_buf(subject, len));
  return serve;
}

void holt_serve_exempt(struct holt_serve *serve) {
  serve->is_exempt = true;
}

void holt_calls_unserve(struct holt_calls *calls, struct holt_serve *serve) {
  if (serve->service != NULL) holt_graph_revoke(calls->overlay->graph, serve->service);
  holt_trie_remove(&calls->served, &serve->item);
  holt_list_remove(&serve->node);
  free(serve);
}

/* --- Requests ---------------------------------------------------------------------------------------- */

uint64_t holt_request_left_ms(const struct holt_request *request) {
  const struct request *r = (const struct request *)request;
  if (r->calls == NULL) return 0;
  uint64_t now = holt_env_now_ms(r->calls->env);
  return r->deadline_ms > now ? r->deadline_ms - now : 0;
}

void holt_request_begun(struct holt_request *request) {
  struct request *r = (struct request *)request;
  if (r->from == NULL) return;
  if (r->from->link != NULL) holt_link_consume(r->from->link, HOLT_LANE_CALL, r->number);
  holt_edge_release(r->from);
  r->from = NULL;
}

/* The handler may go on, but its answer will be thrown away. */
static void disown(struct request *r) {
  holt_request_begun(&r->request);
  holt_list_remove(&r->node);
  if (r->calls != NULL && r->is_counted) holt_limit_give(&r->calls->limits.requests);
  r->calls = NULL;
}

static void answer(struct request *r, struct holt_wire_reply reply, const char *code) {
  holt_request_begun(&r->request);
  if (holt_request_left_ms(&r->request) > 0) {
    reply.origin = r->request.boot;
    reply.id = r->id;
    reply.responder = r->calls->overlay->boot;
    reply.name = holt_buf_text(r->calls->overlay->name);
    holt__reply(r->calls, reply, code, r->deadline_ms);
  }
  disown(r);
}

static struct holt_wire_reply raised(const char *message) {
  return (struct holt_wire_reply){.status = HOLT_REPLY_RAISED, .payload = holt_buf_text(message)};
}

void holt_request_reply(struct holt_request *request, uint8_t codec, struct holt_buf payload) {
  answer((struct request *)request, (struct holt_wire_reply){.codec = codec, .payload = payload}, "");
  free(request);
}

void holt_request_fail(struct holt_request *request, const char *message, const char *code) {
  answer((struct request *)request, raised(message), code);
  free(request);
}

/* This node has all the requests of others that it may have. */
static void refuse_full(struct holt_calls *calls, const struct holt_wire_call *wire) {
  unsigned long long used = calls->limits.requests.used;
  if (holt_log_limit_admits(&calls->refusal_warning, holt_env_now_ms(calls->env))) {
    holt_log(HOLT_LOG_WARN,
             "%s: refuses requests: its handlers work on %llu of them at once, which is the limit; "
             "let another node serve '%.*s' too, or raise the option max_requests",
             calls->overlay->name, used, (int)wire->subject.len, (const char *)wire->subject.data);
  }
  char why[200];
  snprintf(why, sizeof why,
           "it works on %llu requests of other nodes, which is the limit (its option "
           "max_requests); it did not run, try again later",
           used);
  struct holt_wire_reply reply = {.status = HOLT_REPLY_NO_RESPONDER, .payload = holt_buf_text(why)};
  holt__turn_down(calls, wire, reply, holt_err_word(HOLT_ELIMIT));
}

bool holt__serve(struct holt_calls *calls, struct holt_edge *from, uint64_t number,
                 const struct holt_wire_call *wire, bool is_own, uint64_t client) {
  struct holt_serve *serve = find_serve(calls, wire->subject);
  bool is_open = is_own ? !holt_overlay_is_closed(calls->overlay) : holt__serves_others(calls, wire->subject);
  if (serve == NULL || !is_open) {
    holt__turn_down(calls, wire, (struct holt_wire_reply){.status = HOLT_REPLY_NO_RESPONDER}, "");
    return false;
  }
  bool is_counted = !is_own && !serve->is_exempt;
  if (is_counted && !holt_limit_take(&calls->limits.requests)) {
    refuse_full(calls, wire);
    return false;
  }
  HOLT_ASSERT(wire->name.len <= HOLT_NAME_MAX);
  struct request *r = holt_alloc(sizeof *r + wire->payload.len + wire->context.len);
  r->calls = calls;
  r->is_own = is_own;
  r->is_counted = is_counted;
  r->id = wire->id;
  r->number = number;
  r->deadline_ms = holt_env_now_ms(calls->env) + wire->left_ms;
  r->from = from != NULL ? holt_edge_retain(from) : NULL;
  memcpy(r->subject, wire->subject.data, wire->subject.len);
  memcpy(r->origin, wire->name.data, wire->name.len);
  if (wire->payload.len > 0) memcpy(r->payload, wire->payload.data, wire->payload.len);
  r->request = (struct holt_request){.subject = r->subject,
                                     .origin = r->origin,
                                     .boot = wire->origin,
                                     .client = client,
                                     .payload = holt_buf(r->payload, wire->payload.len),
                                     .codec = wire->codec,
                                     .hops = wire->hops};
  if (wire->context.len > 0) {
    uint8_t *copy = memcpy(r->payload + wire->payload.len, wire->context.data, wire->context.len);
    r->request.context = holt_buf(copy, wire->context.len);
  }
  holt_list_push(&calls->requests, &r->node);
  serve->cb(serve->arg, &r->request);
  return true;
}

/* --- Life -------------------------------------------------------------------------------------------- */

/* A caller elsewhere still waits for the answer. */
static bool is_awaited(const struct request *r) {
  return !r->is_own && holt_request_left_ms(&r->request) > 0;
}

bool holt_calls_owes_answers(const struct holt_calls *calls) {
  HOLT_LIST_EACH(&calls->requests, node, next)
    if (is_awaited(HOLT_CONTAINER(node, struct request, node))) return true;
  return holt__held_are_owed(calls);
}

void holt_calls_give_up_answers(struct holt_calls *calls) {
  holt__held_give_up(calls);
  HOLT_LIST_EACH(&calls->requests, node, next) {
    struct request *r = HOLT_CONTAINER(node, struct request, node);
    if (is_awaited(r))
      answer(r, raised("the node was closed before the handler had finished; it may have run"), "");
    else
      disown(r);
  }
}

void holt__serves_free(struct holt_calls *calls) {
  HOLT_LIST_EACH(&calls->serves, node, next)
    holt_calls_unserve(calls, HOLT_CONTAINER(node, struct holt_serve, node));
  HOLT_LIST_EACH(&calls->requests, node, next) disown(HOLT_CONTAINER(node, struct request, node));
}
