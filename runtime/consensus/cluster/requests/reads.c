/* reads.c - callers that wait until this node has applied enough: for a linearizable read, or to be ready.
 *
 * - The barriers of one turn share one read index, and are answered once that much is applied here.
 * - The leader refuses, stays silent or changes: the index is asked for again. */
#include <stdlib.h>

#include "consensus/cluster/requests/requests_impl.h"

/* What has ended is out of its list before it is freed; the analyser does not see that through the list's
 * ring. NOLINTBEGIN(clang-analyzer-unix.Malloc,clang-analyzer-core.NullDereference) */

/* UNSENT <---> SENT ---> INDEXED. Barriers join a read only while it is UNSENT. */
enum read_state { READ_UNSENT, READ_SENT, READ_INDEXED };

/* Barriers that share one read index. */
struct read {
  struct holt_list node;
  struct holt_list requests;
  uint64_t tag, index, sent_ms;
  uint64_t wanted_until_ms; /* It lasts so long without a request: see holt__reads_want_barrier. */
  enum read_state state;
};

static struct read *unsent_read(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  struct read *last = holt_list_is_empty(&r->reads) ? NULL : HOLT_CONTAINER(r->reads.prev, struct read, node);
  if (!last || last->state != READ_UNSENT) {
    last = holt_alloc(sizeof *last);
    holt_list_init(&last->requests);
    holt_list_push(&r->reads, &last->node);
  }
  holt_cluster_stir(c);
  return last;
}

void holt_cluster_barrier(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t timeout_ms) {
  holt__request_begin(c, request, timeout_ms);
  holt_list_push(&unsent_read(c)->requests, &request->node);
}

/* The oldest read that has a higher tag, or will draw one; or NULL. */
static struct read *read_after(struct holt_cluster *c, uint64_t tag) {
  HOLT_LIST_EACH(&c->requests->reads, at, next) {
    struct read *read = HOLT_CONTAINER(at, struct read, node);
    if (read->state == READ_UNSENT || read->tag > tag) return read;
  }
  return NULL;
}

void holt__reads_want_barrier(struct holt_cluster *c, uint64_t tag) {
  if (!holt__requests_have_leader(c)) return;
  struct read *read = read_after(c, tag);
  if (read == NULL) read = unsent_read(c);
  read->wanted_until_ms = holt__cluster_now(c) + 2 * c->config.election_ms;
}

void holt_cluster_await_state(struct holt_cluster *c, struct holt_cluster_request *request,
                              uint64_t timeout_ms) {
  holt__request_begin(c, request, timeout_ms);
  holt_list_push(&c->requests->awaiting_state, &request->node);
  holt_cluster_stir(c);
}

/* A read whose index is known already; a node without the state cannot know it. */
void holt_cluster_applied(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t timeout_ms) {
  if (!holt_cluster_has_state(c)) {
    holt_cluster_await_state(c, request, timeout_ms);
    return;
  }
  holt__request_begin(c, request, timeout_ms);
  struct read *read = holt_alloc(sizeof *read);
  holt_list_init(&read->requests);
  read->state = READ_INDEXED;
  read->index = c->driver.apply_to;
  holt_list_push(&c->requests->reads, &read->node);
  holt_list_push(&read->requests, &request->node);
  holt_cluster_stir(c);
}

void holt_cluster_ready(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t timeout_ms) {
  holt__request_begin(c, request, timeout_ms);
  holt_list_push(&c->requests->ready, &request->node);
  holt_cluster_stir(c);
}

/* --- Asking for the index ------------------------------------------------------------------------------ */

static void send_read(struct holt_cluster *c, struct read *read) {
  HOLT_ASSERT(read->state != READ_INDEXED);
  /* Barriers may have joined it since the last one. */
  if (read->state == READ_UNSENT) read->tag = ++c->next_tag;
  read->state = READ_SENT;
  read->sent_ms = holt__cluster_now(c);
  struct holt_raft_event event = {.type = HOLT_RAFT_EV_READ, .tag = read->tag};
  holt__cluster_step(c, &event);
}

void holt__reads_send(struct holt_cluster *c) {
  struct holt_list *at = c->requests->reads.next;
  for (; at != &c->requests->reads; at = at->next) {
    struct read *read = HOLT_CONTAINER(at, struct read, node);
    if (read->state == READ_UNSENT) send_read(c, read);
  }
}

/* A read without an answer is asked again under its tag: the first answer may only be late. */
void holt__reads_repeat(struct holt_cluster *c, uint64_t now) {
  for (struct holt_list *at = c->requests->reads.next;
       at != &c->requests->reads && holt__requests_may_send(c); at = at->next) {
    struct read *read = HOLT_CONTAINER(at, struct read, node);
    if (read->state == READ_SENT && now >= read->sent_ms + holt__cluster_repeat_ms(c)) send_read(c, read);
  }
}

void holt_cluster_take_barriers(struct holt_cluster *c, void (*send)(void *owner, uint64_t tag)) {
  HOLT_LIST_EACH(&c->requests->reads, at, next) {
    struct read *read = HOLT_CONTAINER(at, struct read, node);
    if (read->state != READ_UNSENT) continue;
    read->state = READ_SENT;
    read->tag = ++c->next_tag;
    send(c->owner_of_backend, read->tag);
  }
}

void holt__reads_retry(struct holt_cluster *c) {
  HOLT_LIST_EACH(&c->requests->reads, at, next) {
    struct read *read = HOLT_CONTAINER(at, struct read, node);
    if (read->state == READ_SENT) read->state = READ_UNSENT;
  }
}

void holt__reads_restart(struct holt_cluster *c) {
  HOLT_LIST_EACH(&c->requests->reads, at, next) {
    HOLT_CONTAINER(at, struct read, node)->state = READ_UNSENT;
  }
}

void holt__reads_done(struct holt_cluster *c, const struct holt_raft_done *done) {
  for (struct holt_list *at = c->requests->reads.next; at != &c->requests->reads; at = at->next) {
    struct read *read = HOLT_CONTAINER(at, struct read, node);
    if (read->tag != done->tag || read->state != READ_SENT) continue;
    if (done->code == 0) {
      read->state = READ_INDEXED;
      read->index = done->index;
      holt_cluster_stir(c);
    } else {
      read->state = READ_UNSENT; /* refused: the next tick asks again */
      read->sent_ms = holt__cluster_now(c);
    }
    return;
  }
}

/* --- Answering ----------------------------------------------------------------------------------------- */

static void read_end(struct read *read, int code) {
  holt_list_remove(&read->node);
  holt_cluster_requests_end(&read->requests, code);
  free(read);
}

void holt__reads_answer(struct holt_cluster *c) {
  struct holt__requests *r = c->requests;
  holt__catch_up_check(c);
  struct holt_list *at = r->reads.next;
  while (at != &r->reads) {
    struct read *read = HOLT_CONTAINER(at, struct read, node);
    at = at->next;
    if (read->state != READ_INDEXED || read->index > c->machine.applied) continue;
    if (read->tag > r->progress.barrier_tag) {
      r->progress.barrier_tag = read->tag;
      r->progress.barrier_as = c->self;
    }
    holt__catch_up_finish(c); /* it has all acknowledged writes */
    read_end(read, 0);
    at = r->reads.next;
  }
  if (!holt_cluster_has_state(c)) return;
  holt__catch_up_end_replay(c);
  holt_cluster_requests_end(&r->awaiting_state, 0);
  if (c->backend->is_ready(c)) holt_cluster_requests_end(&r->ready, 0);
}

void holt__reads_expire(struct holt_cluster *c, uint64_t now, int code) {
  for (struct holt_list *at = c->requests->reads.next; at != &c->requests->reads;) {
    struct read *read = HOLT_CONTAINER(at, struct read, node);
    while (holt_cluster_requests_expire(&read->requests, now, code)) continue;
    at = at->next;
    if (!holt_list_is_empty(&read->requests) || now < read->wanted_until_ms) continue;
    holt_list_remove(&read->node);
    free(read);
  }
}

void holt__reads_fail(struct holt_cluster *c, int code) {
  struct holt_list *reads = &c->requests->reads;
  while (!holt_list_is_empty(reads)) read_end(HOLT_CONTAINER(reads->next, struct read, node), code);
}
/* NOLINTEND(clang-analyzer-unix.Malloc,clang-analyzer-core.NullDereference) */
