/* client_ask.c - a client's questions, from the call to the reply of whichever member serves it then. */
#include <stdlib.h>

#include "cluster/client_impl.h"

/* What has ended is out of its list before it is freed; the analyser does not see that through the list's
 * ring. NOLINTBEGIN(clang-analyzer-unix.Malloc) */

enum { BACKLOG_BYTES = 4 << 20 }; /* beyond it questions wait here, where a deadline still removes them */

struct question {
  struct holt_list node;  /* in `questions` */
  struct holt_list queue; /* in `unasked`, until the present member has it */
  struct holt_cluster_request *request;
  uint64_t tag, slack_ms;
  size_t len;
  uint8_t bytes[];
};

void holt_cluster_ask(struct holt_cluster *c, struct holt_cluster_request *request, struct holt_buf bytes,
                      uint64_t timeout_ms, uint64_t slack_ms) {
  HOLT_ASSERT(bytes.len <= HOLT_QUESTION_MAX);
  struct question *question = holt_alloc(sizeof *question + bytes.len);
  question->request = request;
  question->tag = ++c->next_tag;
  question->slack_ms = slack_ms;
  question->len = bytes.len;
  if (bytes.len > 0) memcpy(question->bytes, bytes.data, bytes.len);
  holt_list_init(&request->node);
  request->deadline_ms = holt__cluster_now(c) + timeout_ms;
  request->number = question->tag;
  holt_list_push(&c->remote->questions, &question->node);
  holt_list_push(&c->remote->unasked, &question->queue);
  holt_map_set(&c->remote->question_by_tag, question->tag, question);
  holt__cluster_stir(c);
}

static void send(struct holt_cluster *c, uint64_t tag, struct holt_buf bytes) {
  struct holt_writer *out = holt__client_record(c, HOLT__C_ASK);
  holt_write_u64(out, tag);
  if (bytes.len > 0) holt_write_bytes(out, bytes.data, bytes.len);
  holt__record_end(&c->remote->channel);
}

void holt__questions_turn(struct holt_cluster *c) {
  struct holt__remote *remote = c->remote;
  while (!holt_list_is_empty(&remote->unasked) && holt__channel_backlog(&remote->channel) < BACKLOG_BYTES) {
    struct question *question = HOLT_CONTAINER(holt_list_shift(&remote->unasked), struct question, queue);
    send(c, question->tag, holt_buf(question->bytes, question->len));
  }
}

void holt_cluster_notify(struct holt_cluster *c, struct holt_buf bytes) {
  HOLT_ASSERT(bytes.len <= HOLT_QUESTION_MAX);
  if (!c->remote->is_served || c->remote->has_said_bye) return;
  holt__questions_turn(c); /* those that were asked before go first */
  send(c, 0, bytes);
}

void holt__questions_welcome(struct holt_cluster *c) {
  HOLT_LIST_EACH(&c->remote->questions, at, next) {
    struct question *question = HOLT_CONTAINER(at, struct question, node);
    holt_list_remove(&question->queue);
    holt_list_push(&c->remote->unasked, &question->queue);
  }
}

/* Returns its request. */
static struct holt_cluster_request *forget(struct holt_cluster *c, struct question *question) {
  struct holt_cluster_request *request = question->request;
  holt_map_remove(&c->remote->question_by_tag, question->tag);
  holt_list_remove(&question->node);
  holt_list_remove(&question->queue);
  free(question);
  return request;
}

static struct holt_cluster_request *withdraw(struct holt_cluster *c, struct question *question) {
  if (c->remote->is_served && holt_list_is_empty(&question->queue))
    holt__client_send_u64(c, HOLT__C_WITHDRAW, question->tag);
  return forget(c, question);
}

void holt__questions_cancel(struct holt_cluster *c, struct holt_cluster_request *request) {
  struct question *question = holt_map_get(&c->remote->question_by_tag, request->number);
  if (question && question->request == request) withdraw(c, question);
}

bool holt__questions_on_reply(struct holt_cluster *c, struct holt_reader *in) {
  struct question *question = holt_map_get(&c->remote->question_by_tag, holt_read_u64(in));
  int code = -(int)holt_read_u8(in);
  if (question && !in->failed) holt__cluster_request_end(forget(c, question), code, holt__read_rest(in), 0);
  return !in->failed;
}

/* By way of a list of their own, since a callback may cancel others. */
void holt__questions_tick(struct holt_cluster *c) {
  uint64_t now = holt__cluster_now(c);
  struct holt_list due;
  holt_list_init(&due);
  HOLT_LIST_EACH(&c->remote->questions, at, next) {
    struct question *question = HOLT_CONTAINER(at, struct question, node);
    if (now >= question->request->deadline_ms) holt_list_push(&due, &withdraw(c, question)->node);
  }
  holt__requests_end_all(&due, c->remote->is_served ? HOLT_ETIMEOUT : HOLT_ENOLEADER);
}

uint64_t holt__questions_latest_ms(const struct holt_cluster *c) {
  uint64_t first_ms = UINT64_MAX;
  HOLT_LIST_EACH(&c->remote->questions, at, next) {
    const struct question *question = HOLT_CONTAINER(at, struct question, node);
    uint64_t latest_ms = question->request->deadline_ms + question->slack_ms;
    if (latest_ms < first_ms) first_ms = latest_ms;
  }
  return first_ms;
}

void holt__questions_fail(struct holt_cluster *c, int code) {
  while (!holt_list_is_empty(&c->remote->questions)) {
    struct question *question = HOLT_CONTAINER(c->remote->questions.next, struct question, node);
    holt__cluster_request_end(forget(c, question), code, holt_buf(NULL, 0), 0);
  }
}
/* NOLINTEND(clang-analyzer-unix.Malloc) */
