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
 * - Each subject has its own wait queue, so a responder that takes nothing holds up no other. A queue is
 * tried when a link reports room, and every RETRY_MS, since the way may have changed.
 * - Patient calls of one subject keep their order. One follows the call sent before it while that is in
 * flight. If that way is gone, it waits for the end of that call, but for a limited time.
 * - After a refusal one patient call goes alone, as a *trial*, so that no later one is taken ahead of it.
 * - A relayed call is made under this node's boot, so the reply finds this node, which passes it back. */
#include <stdio.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rand.h"
#include "bus/calls/calls_impl.h"
#include "net/link/silence.h"
#include "net/wire/direct.h"

enum { RETRY_MS = 10 };
enum {
  CLOSING_MS = 700
}; /* A client stays at a closing member for a second, and needs the outcome by then. */

struct holt_call {
  struct holt_calls *calls;
  struct holt_wire_call wire; /* `left_ms` and `target` are those of the last try */
  uint64_t deadline_ms;
  struct holt_timer timer;
  struct holt_post post; /* for what is known at once */
  holt_call_cb cb;       /* NULL with `relayed` */
  void *arg;
  struct holt_relayed *relayed;        /* NULL: it is this node's own */
  uint64_t tried[HOLT_CALL_TRIES_MAX]; /* boots asked */
  size_t tried_count;                  /* 0: it is not sent; else the last one tried has it … */
  bool is_indirect;                    /* … and is a relay that chooses the responder */
  bool is_patient, is_trial;
  bool is_for_client;    /* See holt_call_set_client. */
  bool is_unsent;        /* It counts in `unsent_calls` of its shared payload. */
  uint64_t turn;         /* of a patient call: it chooses among equally near responders */
  uint64_t subject_hash; /* for calls->turns and calls->last_sent */
  uint64_t via;          /* the boot of the first node on the way of the last try … */
  unsigned hops;         /* … and the length of that way */
  struct holt_list
      place; /* in a wait queue; once sent, in `bound` of an edge or in calls->watched; or alone */
  uint64_t move_until_ms;  /* so long it may wait for a change of its way; 0: it has not waited yet */
  uint8_t *context;        /* owned: the bytes of wire.context, or NULL */
  struct holt_msg *shared; /* one reference: the bytes of wire.payload, or NULL */
  char node[HOLT_NAME_MAX + 1];
  uint8_t bytes[]; /* subject, and the payload unless it is shared */
};

struct queue {
  struct holt_list node; /* in calls->queues */
  struct holt_trie_item item;
  struct holt_list waiters; /* in the order of their ids */
};

static struct holt_call *call_at(const struct holt_list *place) {
  return HOLT_CONTAINER(place, struct holt_call, place);
}

static bool is_for_annex(const struct holt_call *call) {
  return call->relayed != NULL && call->relayed->is_for_annex;
}

static bool is_for_others(const struct holt_call *call) {
  return call->relayed != NULL || call->is_for_client;
}

static void set_node(struct holt_call *call, struct holt_buf name) {
  HOLT_ASSERT(name.len <= HOLT_NAME_MAX);
  memcpy(call->node, name.data, name.len);
  call->node[name.len] = '\0';
}

static void uncount_unsent(struct holt_call *call) {
  if (!call->is_unsent) return;
  HOLT_ASSERT(call->shared != NULL);
  call->is_unsent = false;
  call->shared->users.unsent_calls--;
}

/* --- Ending ------------------------------------------------------------------------------------------ */

/* The call is not in flight any more, so it holds back no later one. */
static void land(struct holt_call *call) {
  holt_list_remove(&call->place);
  if (call->is_patient && holt_map_get(&call->calls->last_sent, call->subject_hash) == call)
    holt_map_remove(&call->calls->last_sent, call->subject_hash);
}

/* Nothing finds the call afterwards. */
static void detach(struct holt_call *call) {
  if (call->relayed != NULL)
    call->relayed->on_end(call->relayed);
  else if (!call->is_patient)
    holt_limit_give(&call->calls->limits.calls);
  land(call);
  holt_map_remove(&call->calls->open, call->wire.id);
  holt_timer_stop(&call->timer);
  holt_post_cancel(&call->post);
  if (call->context != NULL) free(call->context);
  if (call->shared == NULL) return;
  uncount_unsent(call);
  holt_msg_release(call->shared);
}

void holt_call_cancel(struct holt_call *call) {
  detach(call);
  free(call);
}

/* End an own call. `why` explains the code of `result`, if it has one. */
static void finish(struct holt_call *call, struct holt_call_result *result, const char *why) {
  if (result->err.code != 0) {
    holt_err_set(&result->err, result->err.code, "call of '%.*s'%s%s: %s", (int)call->wire.subject.len,
                 (const char *)call->bytes, call->node[0] != '\0' ? " at " : "", call->node, why);
    memcpy(result->err.node, call->node, sizeof call->node);
  }
  result->node = call->node;
  detach(call);
  call->cb(call->arg, result);
  free(call);
}

/* End a relayed call. */
static void pass_back(struct holt_call *call, struct holt_wire_reply reply, const char *code) {
  reply.origin = call->relayed->origin;
  reply.id = call->relayed->id;
  reply.responder = call->relayed->target;
  detach(call);
  holt_overlay_hurry(call->calls->overlay); /* a refusal goes behind the ROUTE that tells why */
  holt__reply(call->calls, reply, code, call->deadline_ms);
  free(call);
}

void holt_call_fail(struct holt_call *call, int code, bool may_have_run, const char *why) {
  const char *name = call->node[0] != '\0' ? call->node : call->calls->overlay->name;
  struct holt_wire_reply reply = {.status = may_have_run ? HOLT_REPLY_UNREACHABLE : HOLT_REPLY_NO_RESPONDER,
                                  .may_have_run = may_have_run,
                                  .name = holt_buf_text(name),
                                  .payload = holt_buf_text(why)};
  if (code == HOLT_EDENIED && !is_for_annex(call)) reply.status = HOLT_REPLY_DENIED;
  if (call->relayed != NULL)
    pass_back(call, reply, holt_err_word(code));
  else
    finish(call, &(struct holt_call_result){.err.code = code, .may_have_run = may_have_run}, why);
}

static struct holt_wire_reply closing_reply(const struct holt_overlay *overlay) {
  return (struct holt_wire_reply){.status = HOLT_REPLY_UNREACHABLE,
                                  .name = holt_buf_text(overlay->name),
                                  .payload = holt_buf_text("the member closes")};
}

void holt_calls_tell_closing(struct holt_edge *edge) {
  struct holt_wire_reply reply = closing_reply(edge->overlay); /* to no call */
  reply.origin = edge->boot;
  if (!holt_link_is_up(edge->link)) return;
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_REPLY, holt_wire_reply_size(&reply));
  if (msg == NULL) return;
  holt_wire_reply_write(msg->data, &reply);
  msg->born_ms = holt_env_now_ms(edge->overlay->env);
  holt_link_send(edge->link, HOLT_LANE_CALL, msg);
  holt_msg_release(msg);
}

static void lose(struct holt_call *call) {
  holt_call_fail(call, HOLT_EUNREACHABLE, true, "the route to its responder broke; it may have run");
}

void holt_call_stall(struct holt_call *call) {
  holt_call_fail(call, HOLT_ESTALLED, call->tried_count > 0, "its responder is silent, and memory is short");
}

void holt_call_expire(struct holt_call *call) {
  if (call->tried_count > 0)
    holt_call_fail(call, HOLT_ETIMEOUT, true, "its responder is absent; it may have run, or may yet");
  else
    holt_call_fail(call, HOLT_ETIMEOUT, false, "its responder is absent; it did not run");
}

static void fail_gone(struct holt_call *call) {
  call->node[0] = '\0';
  holt_call_fail(call, HOLT_ETIMEOUT, false, "the session of its responder has ended; it did not run");
}

void holt_call_abandon(struct holt_call *call) {
  HOLT_ASSERT(is_for_others(call));
  if (call->tried_count > 0)
    lose(call);
  else if (call->is_for_client)
    holt_call_fail(call, HOLT_ECLOSED, false, "the member closes");
  else
    pass_back(call, closing_reply(call->calls->overlay), "");
}

static void on_deadline(void *arg) {
  struct holt_call *call = arg;
  if (call->relayed != NULL)
    holt_call_cancel(call); /* its caller has given up */
  else if (call->tried_count > 0)
    holt_call_fail(call, HOLT_ETIMEOUT, true, "no answer within the timeout; it may have run, or may yet");
  else
    holt_call_fail(call, HOLT_ETIMEOUT, false,
                   call->is_patient
                       ? "its responder was disconnected or busy until the timeout; it did not run"
                       : "no route to a responder opened within the timeout; it did not run");
}

void holt__caller_lose_all(void *bound) {
  for (struct holt_list *node; (node = holt_list_shift(bound)) != NULL;) lose(call_at(node));
}

void holt__caller_watch(void *arg) {
  struct holt_calls *calls = arg;
  struct holt_list lost;
  holt_list_init(&lost);
  HOLT_LIST_EACH(&calls->watched, node, next) {
    uint64_t lost_ms = holt_graph_lost_ms(calls->overlay->graph, call_at(node)->wire.target);
    if (lost_ms == 0) continue;
    if (holt_env_now_ms(calls->env) < lost_ms + HOLT_ABSENT_MS) {
      holt_timer_start(&calls->watch, HOLT_WATCH_MS);
      continue;
    }
    holt_list_remove(node);
    holt_list_push(&lost, node);
  }
  holt__caller_lose_all(&lost);
}

/* --- Sending ----------------------------------------------------------------------------------------- */

/* Whether the first link of a way takes the request now: 0, HOLT_ESTALLED or HOLT_EFULL. */
static int check_room(const struct holt_edge *edge, const struct holt_wire_call *wire) {
  size_t len = holt_wire_call_size(wire);
  int rc = holt_link_room(edge->link, HOLT_LANE_CALL, len);
  /* A large request waits in the lane for the acknowledgement that holt_link_room has asked for. */
  if (rc == HOLT_EAGAIN && holt_link_is_nearly_empty(edge->link, HOLT_LANE_CALL, len)) return 0;
  return rc == 0 || rc == HOLT_ESTALLED ? rc : HOLT_EFULL;
}

/* A patient call that its own node refuses would be tried again at once, for ever. */
static bool may_run_here(const struct holt_call *call) {
  const struct holt_calls *calls = call->calls;
  if (call->tried_count > 0 || !holt_calls_serves(calls, call->wire.subject)) return false;
  if (!is_for_others(call)) return true;
  if (is_for_annex(call) || !holt__serves_others(calls, call->wire.subject)) return false;
  return !call->is_patient || holt__has_place_for(calls, call->wire.subject);
}

static uint64_t hash_of(struct holt_buf subject) {
  return holt_hash_bytes(0, subject.data, subject.len);
}

/* The number that chooses among equally near responders. Each subject counts its own calls, or a loop over
 * two subjects would always ask the same one of two responders. Each starts at a number of its own, or one
 * call of each subject would go to the same responder. */
static uint64_t turn_of(const struct holt_calls *calls, uint64_t subject_hash) {
  return calls->turns[subject_hash % HOLT_TURNS] + (subject_hash >> 32);
}

/* To the nearest responder that has not been tried. */
static struct holt_call_way choose_way(struct holt_calls *calls, const struct holt_attempt *attempt,
                                       bool uses_graph) {
  struct holt_call_way way = {0};
  if (attempt->tried_count == HOLT_CALL_TRIES_MAX) return way;
  struct holt_nearest nearest = {0};
  if (uses_graph)
    nearest = holt_graph_nearest(calls->overlay->graph, attempt->wire->subject, attempt->tried,
                                 attempt->tried_count, attempt->turn);
  const struct holt_vertex *server = nearest.server;
  if (server != NULL) {
    struct holt_way route =
        holt_graph_way(calls->overlay->graph, server, HOLT_OFFER_SERVICE, attempt->wire->subject);
    way = (struct holt_call_way){.edge = holt_edge_of(route.first),
                                 .boot = server->boot,
                                 .name = server->name,
                                 .hops = route.hops,
                                 .is_indirect = holt_graph_is_annex(server),
                                 .is_silent = nearest.is_silent,
                                 .is_unfit = nearest.is_unfit};
  }
  if (calls->gateway.choose != NULL) calls->gateway.choose(calls->gateway_arg, attempt, &way);
  return way;
}

/* Whether the node that has the request is this one, is a client that is heard, or has a route. */
static bool is_target_heard(const struct holt_call *call) {
  const struct holt_overlay *overlay = call->calls->overlay;
  if (call->wire.target == overlay->boot) return true;
  const struct holt_edge *client = holt_overlay_client(overlay, call->wire.target);
  if (client != NULL) return holt_link_is_up(client->link) && !holt_link_is_silent(client->link);
  return holt_graph_lost_ms(overlay->graph, call->wire.target) == 0;
}

bool holt_calls_expect_reply(const struct holt_calls *calls, struct holt_buf subject) {
  uint64_t id;
  void *value;
  for (size_t cursor = 0; holt_map_next(&calls->open, &cursor, &id, &value);) {
    const struct holt_call *call = value;
    if (call->tried_count == 0 || call->wire.subject.len != subject.len) continue;
    if (memcmp(call->bytes, subject.data, subject.len) == 0 && is_target_heard(call)) return true;
  }
  return false;
}

static void note_try(struct holt_call *call, const struct holt_call_way *way) {
  set_node(call, holt_buf_text(way->name));
  call->tried[call->tried_count++] = call->wire.target = way->boot;
  call->is_indirect = way->is_indirect;
  uncount_unsent(call);
}

/* The first link of the way takes it. A relayed call may wait for room there, as a forwarded one does. */
static void send_by(struct holt_call *call, const struct holt_call_way *way) {
  struct holt_calls *calls = call->calls;
  size_t shared_len = call->shared != NULL ? call->shared->len : 0;
  struct holt_msg *msg = holt_msg_new(HOLT_WIRE_CALL, holt_wire_call_size(&call->wire) - shared_len);
  if (msg == NULL) {
    holt_call_fail(call, HOLT_ENOMEM, false, "out of memory");
    return;
  }
  note_try(call, way);
  struct holt_wire_call head = call->wire;
  head.payload.len -= shared_len;
  holt_wire_call_write(msg->data, &head);
  msg->len += (uint32_t)shared_len;
  if (call->shared != NULL) msg->shared = holt_msg_retain(call->shared);
  msg->born_ms = holt_env_now_ms(calls->env);
  if (call->is_patient) {
    call->via = way->edge->boot;
    call->hops = way->hops;
    call->move_until_ms = 0;
    holt_map_set(&calls->last_sent, call->subject_hash, call);
  }
  if (way->hops == 0)
    holt_list_push(&holt__calls_edge(way->edge)->bound, &call->place);
  else if (way->is_indirect || call->relayed != NULL)
    holt_list_push(&calls->watched, &call->place);
  if (way->hops > 0) calls->turns[call->subject_hash % HOLT_TURNS]++;
  holt_overlay_hurry(calls->overlay); /* the responder shall know the way back */
  if (call->relayed != NULL && !call->is_patient) {
    holt__held_send(calls, way->boot, msg, call->deadline_ms);
    return;
  }
  holt_link_send(way->edge->link, HOLT_LANE_CALL, msg);
  holt_msg_release(msg);
}

static const char *outage_of(const struct holt_call *call, uint64_t *since_ms) {
  if (call->calls->gateway.outage == NULL) return NULL;
  return call->calls->gateway.outage(call->calls->gateway_arg, call->wire.subject, since_ms);
}

static bool is_closing(const struct holt_wire_reply *reply) {
  return reply->status == HOLT_REPLY_UNREACHABLE && !reply->may_have_run && reply->payload.len > 0;
}

/* Whether a call without a way waits for a responder or a caller that moves. */
static bool awaits_move(struct holt_call *call, const struct holt_wire_reply *refusal) {
  bool is_turned_away = refusal != NULL && call->is_indirect && is_closing(refusal);
  struct holt_calls *calls = call->calls;
  uint64_t now = holt_env_now_ms(calls->env);
  uint64_t lost_ms = holt_graph_annex_lost_ms(calls->overlay->graph, call->wire.subject);
  bool is_moving = (outage_of(call, &lost_ms) != NULL || lost_ms != 0) && now < lost_ms + HOLT_MOVE_MS;
  if (call->tried_count > 0)
    is_moving =
        is_moving && call->is_indirect && holt_graph_route(calls->overlay->graph, call->wire.target) == NULL;
  if (is_for_annex(call) || !(is_turned_away || is_moving)) return false;
  if (call->move_until_ms == 0) call->move_until_ms = now + HOLT_MOVE_MS;
  return now < call->move_until_ms;
}

/* Whether a patient call waits because it could overtake `last`, which is in flight. The wait is limited,
 * since `last` may be lost, or may have arrived at a slow handler. */
static bool awaits_last(struct holt_call *call, const struct holt_call *last,
                        const struct holt_call_way *way) {
  bool is_same_way =
      way->boot == last->wire.target && way->edge->boot == last->via && way->hops == last->hops;
  if (is_same_way && !last->is_trial) return false;
  uint64_t now = holt_env_now_ms(call->calls->env);
  uint64_t half_ms = call->wire.left_ms / 2;
  if (call->move_until_ms == 0) call->move_until_ms = now + (half_ms < HOLT_MOVE_MS ? half_ms : HOLT_MOVE_MS);
  return now < call->move_until_ms;
}

/* A responder that did not take the request may say why: a message, a zero byte, a code. 0: it does not. */
static int code_of(const struct holt_wire_reply *refusal) {
  struct holt_buf payload = refusal->payload;
  if (refusal->status != HOLT_REPLY_NO_RESPONDER) return 0;
  size_t at = strnlen((const char *)payload.data, payload.len) + 1;
  char word[32] = "";
  if (at < payload.len)
    snprintf(word, sizeof word, "%.*s", (int)(payload.len - at), (const char *)payload.data + at);
  return holt_err_from_word(word);
}

static void fail_without_way(struct holt_call *call, const struct holt_wire_reply *refusal) {
  if (refusal == NULL) {
    const char *outage = outage_of(call, &(uint64_t){0});
    holt_call_fail(call, HOLT_ENORESPONDER, false,
                   outage != NULL ? outage : "no node that can be reached serves it with node:serve");
    return;
  }
  int code = code_of(refusal);
  if (code == HOLT_ENORESPONDER) call->node[0] = '\0';
  if (code != 0)
    holt_call_fail(call, code, false, (const char *)refusal->payload.data);
  else if (refusal->status == HOLT_REPLY_NO_RESPONDER && holt_direct_boot(call->wire.subject) != 0)
    holt_call_fail(call, HOLT_EUNSUPPORTED, false, "it does not serve its direct subject");
  else
    holt_call_fail(call, HOLT_EUNREACHABLE, false,
                   "the route to its responder broke and there is no other; it did not run");
}

/* `refusal` is the reply to the try before, or NULL. False: the call has to wait in its queue. A patient call
 * is not sent to an absent peer, which could drop it for want of room. */
static bool try_next(struct holt_call *call, const struct holt_wire_reply *refusal) {
  struct holt_calls *calls = call->calls;
  uint64_t now = holt_env_now_ms(calls->env);
  call->wire.left_ms = (uint32_t)(call->deadline_ms > now ? call->deadline_ms - now : 0);
  if (may_run_here(call)) {
    note_try(call, &(struct holt_call_way){.boot = calls->overlay->boot, .name = calls->overlay->name});
    uint64_t client = call->relayed != NULL ? call->relayed->origin : 0;
    holt__serve(calls, NULL, 0, &call->wire, !is_for_others(call), client);
    return true;
  }
  const struct holt_call *last =
      call->is_patient ? holt_map_get(&calls->last_sent, call->subject_hash) : NULL;
  if (last != NULL) call->turn = last->turn;
  struct holt_attempt attempt = {.wire = &call->wire,
                                 .turn = call->is_patient ? call->turn : turn_of(calls, call->subject_hash),
                                 .tried = call->tried,
                                 .tried_count = call->tried_count,
                                 .is_patient = call->is_patient};
  struct holt_call_way way = choose_way(calls, &attempt, !is_for_annex(call));
  if (way.is_denied) {
    holt_call_fail(call, HOLT_EDENIED, false, "its responder may not serve it (rules of its certificate)");
    return true;
  }
  if (way.edge == NULL) {
    if (way.is_gone && (call->relayed == NULL || !call->relayed->is_for_annex)) {
      fail_gone(call);
      return true;
    }
    if (call->is_patient || awaits_move(call, refusal)) return false;
    fail_without_way(call, refusal);
    return true;
  }
  struct holt_link *link = way.edge->link;
  if (call->is_patient && (!holt_link_is_up(link) || holt_link_hoards_calls(link))) return false;
  if (last != NULL && awaits_last(call, last, &way)) return false;
  int code = call->relayed != NULL && !call->is_patient ? 0 : check_room(way.edge, &call->wire);
  if (code != 0 && call->is_patient) return false;
  if (code != 0)
    holt_call_fail(call, code, false, "the route to its responder is overloaded; it did not run");
  else
    send_by(call, &way);
  return true;
}

/* --- Wait queues ------------------------------------------------------------------------------------- */

static struct queue *queue_of(const struct holt_call *call) {
  struct holt_trie_item *item =
      holt_trie_exact(&call->calls->queue_by_subject, (const char *)call->bytes, call->wire.subject.len);
  return item == NULL ? NULL : HOLT_CONTAINER(item, struct queue, item);
}

/* The tries so far do not count. */
static void enqueue(struct holt_call *call) {
  struct holt_calls *calls = call->calls;
  bool is_refused = call->tried_count > 0;
  call->tried_count = 0;
  call->node[0] = '\0';
  if (holt_overlay_is_closed(calls->overlay) && is_for_others(call)) {
    holt_call_abandon(call);
    return;
  }
  struct queue *queue = queue_of(call);
  if (queue == NULL) {
    queue = holt_alloc(sizeof *queue);
    holt_trie_add(&calls->queue_by_subject, (const char *)call->bytes, call->wire.subject.len, &queue->item);
    holt_list_init(&queue->waiters);
    holt_list_push(&calls->queues, &queue->node);
  }
  struct holt_list *before = &queue->waiters; /* a call that was tried before goes near the front */
  if (!holt_list_is_empty(before) && call_at(before->prev)->wire.id > call->wire.id)
    for (before = before->next; call_at(before)->wire.id < call->wire.id;) before = before->next;
  holt_list_push(before, &call->place);
  call->is_trial = is_refused && queue->waiters.next == &call->place;
  if (!holt_timer_is_active(&calls->retry)) holt_timer_start(&calls->retry, RETRY_MS);
}

/* The queues take turns, call by call, so that those which share a link all get a part of it. */
void holt__caller_retry(void *arg) {
  struct holt_calls *calls = arg;
  struct holt_list untried;
  holt_list_init(&untried);
  holt_list_move(&untried, &calls->queues);
  for (struct holt_list *node; (node = holt_list_shift(&untried)) != NULL;) {
    struct queue *queue = HOLT_CONTAINER(node, struct queue, node);
    struct holt_list *first = holt_list_shift(&queue->waiters);
    if (first == NULL) {
      holt_trie_remove(&calls->queue_by_subject, &queue->item);
      free(queue);
    } else if (try_next(call_at(first), NULL)) {
      holt_list_push(&untried, node);
    } else {
      holt_list_push(queue->waiters.next, first);
      holt_list_push(&calls->queues, node);
      if (!holt_timer_is_active(&calls->retry)) holt_timer_start(&calls->retry, RETRY_MS);
    }
  }
}

/* --- Beginning --------------------------------------------------------------------------------------- */

void holt_call_begin(struct holt_call *call) {
  const struct queue *queue = call->is_patient ? queue_of(call) : NULL;
  bool is_behind = queue != NULL && !holt_list_is_empty(&queue->waiters);
  if (is_behind || !try_next(call, NULL)) enqueue(call);
}

static void begin(void *arg) {
  holt_call_begin(arg);
}

/* The name in `wire` is borrowed until the call ends. */
static struct holt_call *call_new(struct holt_calls *calls, const struct holt_wire_call *wire,
                                  struct holt_msg *shared, bool is_patient) {
  size_t copied_len = shared != NULL ? 0 : wire->payload.len;
  struct holt_call *call = holt_alloc(sizeof *call + wire->subject.len + copied_len);
  holt_list_init(&call->place);
  call->is_patient = is_patient;
  call->subject_hash = hash_of(wire->subject);
  call->turn = turn_of(calls, call->subject_hash);
  call->calls = calls;
  call->wire = *wire;
  call->wire.origin = calls->overlay->boot;
  call->wire.id = ++calls->next_id;
  call->wire.subject.data = memcpy(call->bytes, wire->subject.data, wire->subject.len);
  call->wire.payload.data = shared != NULL ? shared->data : call->bytes + wire->subject.len;
  if (shared != NULL) {
    call->shared = holt_msg_retain(shared);
    call->is_unsent = true;
    shared->users.unsent_calls++;
  }
  if (copied_len > 0) memcpy(call->bytes + wire->subject.len, wire->payload.data, copied_len);
  call->deadline_ms = holt_env_now_ms(calls->env) + wire->left_ms;
  holt_map_set(&calls->open, call->wire.id, call);
  holt_timer_init(&call->timer, calls->env, on_deadline, call);
  call->timer.name = "the timeout of a call";
  holt_timer_start(&call->timer, wire->left_ms);
  holt_post_init(&call->post, begin, call);
  return call;
}

size_t holt_call_size(const struct holt_call *call) {
  return holt_wire_call_size(&call->wire);
}

void holt_call_set_context(struct holt_call *call, struct holt_buf context) {
  HOLT_ASSERT(call->context == NULL);
  call->wire.context = context;
  if (context.len == 0 || holt_wire_call_size(&call->wire) > call->calls->overlay->frame_max) {
    call->wire.context = holt_buf(NULL, 0);
    return;
  }
  call->context = holt_realloc(NULL, context.len);
  call->wire.context.data = memcpy(call->context, context.data, context.len);
}

void holt_call_set_client(struct holt_call *call, const char *name) {
  HOLT_ASSERT(call->is_patient);
  call->is_for_client = true;
  call->wire.name = holt_buf_text(name);
}

struct holt_call *holt_calls_relay(struct holt_calls *calls, struct holt_relayed *relayed,
                                   const struct holt_wire_call *wire, struct holt_msg *shared,
                                   bool is_patient) {
  struct holt_call *call = call_new(calls, wire, shared, is_patient);
  call->relayed = relayed;
  call->wire.name = holt_buf_text(relayed->name);
  holt_call_set_context(call, wire->context);
  relayed->bytes +=
      sizeof *call + wire->subject.len + wire->context.len + (shared != NULL ? 0 : wire->payload.len);
  return call;
}

/* Whether this node may make the call now. Unless it is patient, it then has a place in limits.calls. */
static int admit(struct holt_calls *calls, const struct holt_wire_call *wire, bool is_patient,
                 struct holt_err *err) {
  const char *subject = (const char *)wire->subject.data;
  size_t size = holt_wire_call_size(wire);
  if (holt_overlay_is_closed(calls->overlay)) return holt_err_set(err, HOLT_ECLOSED, "the node is closed");
  if (size > calls->overlay->frame_max)
    return holt_err_set(err, HOLT_ETOOLARGE, "the request '%.*s' has %zu bytes, at most %u fit into a frame",
                        (int)wire->subject.len, subject, size, calls->overlay->frame_max);
  if (is_patient) return 0;
  struct holt_attempt probe = {
      .wire = wire, .turn = turn_of(calls, hash_of(wire->subject)), .is_probe = true};
  const struct holt_edge *likely = choose_way(calls, &probe, true).edge;
  int code = likely != NULL ? check_room(likely, wire) : 0;
  if (code != 0)
    return holt_err_set(err, code, "%s '%s'; try again later",
                        code == HOLT_ESTALLED ? "no request was taken for a second by"
                                              : "too many requests are under way to",
                        holt_link_name(likely->link));
  if (holt_limit_take(&calls->limits.calls)) return 0;
  return holt_err_set(err, HOLT_ELIMIT,
                      "call of '%.*s': %llu calls of this node wait for their answers, which is the limit; "
                      "wait for some of them first, or raise the option max_calls",
                      (int)wire->subject.len, subject, (unsigned long long)calls->limits.calls.used);
}

static struct holt_call *call_own(struct holt_calls *calls, struct holt_buf subject, uint8_t codec,
                                  struct holt_buf payload, struct holt_msg *shared, uint64_t timeout_ms,
                                  bool is_patient, holt_call_cb cb, void *arg, struct holt_err *err) {
  struct holt_wire_call wire = {.left_ms = timeout_ms > UINT32_MAX ? UINT32_MAX : (uint32_t)timeout_ms,
                                .codec = codec,
                                .name = holt_buf_text(calls->overlay->name),
                                .subject = subject,
                                .payload = payload};
  if (admit(calls, &wire, is_patient, err) != 0) return NULL;
  struct holt_call *call = call_new(calls, &wire, shared, is_patient);
  call->cb = cb;
  call->arg = arg;
  holt_env_post(calls->env, &call->post);
  return call;
}

struct holt_call *holt_calls_call(struct holt_calls *calls, const char *subject, size_t len, uint8_t codec,
                                  struct holt_buf payload, uint64_t timeout_ms, bool is_patient,
                                  holt_call_cb cb, void *arg, struct holt_err *err) {
  return call_own(calls, holt_buf(subject, len), codec, payload, NULL, timeout_ms, is_patient, cb, arg, err);
}

struct holt_msg *holt_payload_new(struct holt_buf bytes) {
  struct holt_msg *payload = holt_realloc(NULL, sizeof *payload + bytes.len);
  *payload = (struct holt_msg){.refs = 1, .len = (uint32_t)bytes.len};
  if (bytes.len > 0) memcpy(payload->data, bytes.data, bytes.len);
  return payload;
}

struct holt_call *holt_calls_call_shared(struct holt_calls *calls, struct holt_buf subject, uint8_t codec,
                                         struct holt_msg *payload, uint64_t timeout_ms, holt_call_cb cb,
                                         void *arg, struct holt_err *err) {
  return call_own(calls, subject, codec, holt_msg_head(payload), payload, timeout_ms, true, cb, arg, err);
}

/* --- Replies ----------------------------------------------------------------------------------------- */

/* It surely did not run. */
static void try_again(struct holt_call *call, const struct holt_wire_reply *refusal) {
  /* With this code, a relay reports that the session of the responder has ended. */
  if (call->is_patient && code_of(refusal) == HOLT_ETIMEOUT) {
    fail_gone(call);
    return;
  }
  land(call);
  call->turn++;
  if (call->is_patient || holt_overlay_is_closed(call->calls->overlay) || !try_next(call, refusal))
    enqueue(call);
}

/* Only a direct caller is told `denied` by this status (calls.c). */
static bool is_passed_back(const struct holt_call *call, enum holt_reply_status status) {
  return call->relayed != NULL && (status == HOLT_REPLY_OK || status == HOLT_REPLY_RAISED ||
                                   (status == HOLT_REPLY_DENIED && !is_for_annex(call)));
}

void holt__caller_hear(struct holt_calls *calls, const struct holt_wire_reply *reply) {
  struct holt_call *call = holt_map_get(&calls->open, reply->id);
  if (is_closing(reply) && (reply->id == 0 || call != NULL) && calls->gateway.on_relay_closing != NULL)
    calls->gateway.on_relay_closing(calls->gateway_arg);
  if (call == NULL || call->tried_count == 0 || call->wire.target != reply->responder) return;
  if (is_passed_back(call, reply->status)) {
    pass_back(call, *reply, "");
    return;
  }
  struct holt_call_result result = {.codec = reply->codec, .payload = reply->payload};
  if (reply->status == HOLT_REPLY_OK) {
    set_node(call, reply->name);
    finish(call, &result, NULL);
    return;
  }
  bool is_from_here = reply->name.len == strlen(calls->overlay->name) &&
                      memcmp(reply->name.data, calls->overlay->name, reply->name.len) == 0;
  if (call->is_indirect && !is_from_here) set_node(call, reply->name);
  char why[300] = ""; /* it ends at the NUL before a code */
  if (reply->payload.len > 0)
    memcpy(why, reply->payload.data, reply->payload.len < 299 ? reply->payload.len : 299);
  if (reply->status == HOLT_REPLY_RAISED) {
    result.err.code = HOLT_EREMOTE;
    result.may_have_run = true;
    finish(call, &result, why);
  } else if (reply->status == HOLT_REPLY_DENIED) {
    holt_call_fail(call, HOLT_EDENIED, false, why);
  } else if (reply->status == HOLT_REPLY_UNREACHABLE && reply->may_have_run) {
    lose(call);
  } else {
    try_again(call, reply);
  }
}

/* --- Life -------------------------------------------------------------------------------------------- */

void holt_calls_close(struct holt_calls *calls) {
  uint64_t *ids = holt_alloc((calls->open.count + 1) * sizeof *ids);
  size_t cursor = 0, count = 0;
  void *value;
  while (holt_map_next(&calls->open, &cursor, &ids[count], &value)) count++;
  for (size_t i = 0; i < count; i++) {
    struct holt_call *call = holt_map_get(&calls->open, ids[i]);
    if (call == NULL) continue;
    if (!is_for_others(call))
      holt_call_fail(call, HOLT_ECLOSED, call->tried_count > 0, "this node was closed");
    else if (call->tried_count == 0)
      holt_call_abandon(call);
    else if (call->is_for_client && call->deadline_ms > holt_env_now_ms(calls->env) + CLOSING_MS)
      holt_timer_start(&call->timer, CLOSING_MS);
  }
  free(ids);
}

void holt__caller_free(struct holt_calls *calls) {
  uint64_t id;
  void *call;
  for (size_t cursor = 0; holt_map_next(&calls->open, &cursor, &id, &call); cursor = 0)
    holt_call_cancel(call);
  holt_map_free(&calls->open);
  holt_map_free(&calls->last_sent);
  holt__caller_retry(calls); /* frees the empty queues */
  HOLT_ASSERT(holt_list_is_empty(&calls->queues));
  holt_timer_stop(&calls->retry);
  holt_timer_stop(&calls->watch);
}
