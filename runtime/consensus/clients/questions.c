/* questions.c - a client's questions, from the call to the reply of whichever member serves it then.
 *
 * A linearizable question asks its member for a barrier in the same record. A member of 0.9.0 does not know
 * that record, so there the client passes a barrier of its own first. */
#include <stdlib.h>

#include "consensus/clients/client_impl.h"
#include "consensus/clients/lookup.h"

/* What has ended is out of its list before it is freed; the analyser does not see that through the list's
 * ring. NOLINTBEGIN(clang-analyzer-unix.Malloc) */

enum { BACKLOG_BYTES = 4 << 20 }; /* beyond it questions wait here, where a deadline still removes them */

struct question {
  struct holt_list node;  /* in `questions` */
  struct holt_list queue; /* in `unasked`, until the present member has it */
  struct holt_client *client;
  struct holt_cluster_request *request;
  struct holt_cluster_request barrier; /* In a list while the question waits for the client's own barrier. */
  uint64_t tag, slack_ms, asked_ms;
  bool is_passive;
  bool needs_barrier;
  size_t len;
  uint8_t bytes[];
};

void holt_client_ask(struct holt_client *c, struct holt_cluster_request *request, struct holt_buf bytes,
                     struct holt_ask_options options) {
  HOLT_ASSERT(bytes.len <= HOLT_QUESTION_MAX);
  struct question *question = holt_alloc(sizeof *question + bytes.len);
  question->client = c;
  question->request = request;
  holt_list_init(&question->barrier.node);
  question->needs_barrier = options.is_linearizable;
  question->tag = ++c->last_tag;
  question->slack_ms = options.slack_ms;
  question->asked_ms = holt_env_now_ms(c->env);
  question->is_passive = options.is_passive || c->has_slow_heartbeat;
  c->stakes += !question->is_passive;
  if (!options.is_passive) c->was_active = true;
  question->len = bytes.len;
  if (bytes.len > 0) memcpy(question->bytes, bytes.data, bytes.len);
  holt_list_init(&request->node);
  request->deadline_ms = holt_env_now_ms(c->env) + options.timeout_ms;
  request->number = question->tag;
  holt_list_push(&c->questions, &question->node);
  holt_list_push(&c->unasked, &question->queue);
  holt_map_set(&c->question_by_tag, question->tag, question);
  holt_cluster_stir(c->end.cluster);
}

static void send(struct holt_client *c, uint8_t kind, uint64_t tag, struct holt_buf bytes) {
  struct holt_writer *out = holt__to_member(c, kind);
  holt_write_u64(out, tag);
  holt_write_bytes(out, bytes.data, bytes.len);
}

static bool awaits_barrier(const struct question *question) {
  return !holt_list_is_empty(&question->barrier.node);
}

/* Each later member applies what this client has seen, so the barrier also holds after a move. After a
 * failure the question asks for another, until its own deadline ends it. */
static void on_barrier(void *arg, int code, struct holt_buf answer, uint64_t number) {
  (void)answer;
  (void)number;
  struct question *question = arg;
  question->needs_barrier = code != 0;
  holt_list_push(&question->client->unasked, &question->queue);
  holt_cluster_stir(question->client->end.cluster);
}

bool holt_client_may_ask_forms(const struct holt_client *c) {
  return c->state == HOLT__SERVED && holt_link_speaks_0_10(c->channel.link);
}

void holt__questions_turn(struct holt_client *c) {
  while (!holt_list_is_empty(&c->unasked) && holt_channel_backlog(&c->channel) < BACKLOG_BYTES) {
    struct question *question = HOLT_CONTAINER(holt_list_shift(&c->unasked), struct question, queue);
    struct holt_buf bytes = holt_buf(question->bytes, question->len);
    if (!question->needs_barrier) {
      send(c, HOLT__C_ASK, question->tag, bytes);
    } else if (holt_link_speaks_0_10(c->channel.link)) {
      send(c, HOLT__C_ASK_LINEARIZABLE, question->tag, bytes);
    } else {
      question->barrier.cb = on_barrier;
      question->barrier.arg = question;
      holt_cluster_barrier(c->end.cluster, &question->barrier, UINT32_MAX);
    }
  }
}

void holt_client_notify(struct holt_client *c, struct holt_buf bytes) {
  HOLT_ASSERT(bytes.len <= HOLT_QUESTION_MAX);
  if (c->state != HOLT__SERVED) return;
  holt__questions_turn(c); /* those that were asked before go first */
  send(c, HOLT__C_ASK, 0, bytes);
}

void holt__questions_welcome(struct holt_client *c) {
  HOLT_LIST_EACH(&c->questions, at, next) {
    struct question *question = HOLT_CONTAINER(at, struct question, node);
    if (awaits_barrier(question)) continue;
    holt_list_remove(&question->queue);
    holt_list_push(&c->unasked, &question->queue);
  }
}

/* Returns its request. */
static struct holt_cluster_request *forget(struct holt_client *c, struct question *question) {
  struct holt_cluster_request *request = question->request;
  c->stakes -= !question->is_passive;
  if (awaits_barrier(question)) holt_cluster_cancel(c->end.cluster, &question->barrier);
  holt_map_remove(&c->question_by_tag, question->tag);
  holt_list_remove(&question->node);
  holt_list_remove(&question->queue);
  free(question);
  return request;
}

static struct holt_cluster_request *withdraw(struct holt_client *c, struct question *question) {
  bool is_at_member = holt_list_is_empty(&question->queue) && !awaits_barrier(question);
  if (c->state == HOLT__SERVED && is_at_member)
    holt_write_u64(holt__to_member(c, HOLT__C_WITHDRAW), question->tag);
  return forget(c, question);
}

void holt__questions_cancel(struct holt_cluster *cluster, struct holt_cluster_request *request) {
  struct holt_client *c = holt_cluster_owner(cluster);
  struct question *question = holt_map_get(&c->question_by_tag, request->number);
  if (question && question->request == request) withdraw(c, question);
}

bool holt__questions_record(struct holt_client *c, struct holt_reader *in) {
  struct question *question = holt_map_get(&c->question_by_tag, holt_read_u64(in));
  int code = -(int)holt_read_u8(in);
  if (question && holt_env_now_ms(c->env) < question->asked_ms + HOLT__IDLE_AFTER_MS) c->was_active = true;
  if (question && !in->failed) holt_cluster_request_end(forget(c, question), code, holt_read_rest(in), 0);
  return !in->failed;
}

/* By way of a list of their own, since a callback may cancel others. */
void holt__questions_end(struct holt_client *c, uint64_t due_ms, int code) {
  struct holt_list due, leaderless;
  holt_list_init(&due);
  holt_list_init(&leaderless);
  bool lacks_leader = code == HOLT_ETIMEOUT && c->leader == 0;
  HOLT_LIST_EACH(&c->questions, at, next) {
    struct question *question = HOLT_CONTAINER(at, struct question, node);
    if (due_ms < question->request->deadline_ms) continue;
    struct holt_list *list = lacks_leader && question->needs_barrier ? &leaderless : &due;
    holt_list_push(list, &withdraw(c, question)->node);
  }
  holt_cluster_requests_end(&leaderless, HOLT_ENOLEADER);
  holt_cluster_requests_end(&due, code);
}

void holt__questions_end_passive(struct holt_client *c, int code) {
  struct holt_list passive;
  holt_list_init(&passive);
  HOLT_LIST_EACH(&c->questions, at, next) {
    struct question *question = HOLT_CONTAINER(at, struct question, node);
    if (question->is_passive) holt_list_push(&passive, &withdraw(c, question)->node);
  }
  holt_cluster_requests_end(&passive, code);
}

uint64_t holt__questions_latest_ms(const struct holt_client *c) {
  uint64_t first_ms = UINT64_MAX;
  HOLT_LIST_EACH(&c->questions, at, next) {
    const struct question *question = HOLT_CONTAINER(at, struct question, node);
    uint64_t latest_ms = question->request->deadline_ms + question->slack_ms;
    if (latest_ms < first_ms) first_ms = latest_ms;
  }
  return first_ms;
}

/* NOLINTEND(clang-analyzer-unix.Malloc) */
