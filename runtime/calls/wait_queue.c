/* wait_queue.c - calls that wait for a way with room. Each subject has its own queue, so a responder that
 * takes nothing holds up no other.
 *
 * A queue is tried when a link reports room, and every RETRY_MS, since the way may have changed. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "calls/calls_impl.h"

enum { RETRY_MS = 10 };

struct queue {
  struct holt_list node; /* in queues->all */
  struct holt_trie_item item;
  struct holt_list waiters;
};

static struct queue *find(const struct holt_wait_queues *queues, struct holt_buf subject) {
  struct holt_trie_item *item = holt_trie_exact(&queues->by_subject, (const char *)subject.data, subject.len);
  return item == NULL ? NULL : HOLT_CONTAINER(item, struct queue, item);
}

static void free_queue(struct holt_wait_queues *queues, struct queue *queue) {
  holt_trie_remove(&queues->by_subject, &queue->item);
  holt_list_remove(&queue->node);
  free(queue);
}

static void on_timer(void *arg) {
  holt__queues_try(arg);
}

void holt__queues_init(struct holt_wait_queues *queues, struct holt_env *env,
                       bool (*try_one)(struct holt_waiter *waiter)) {
  holt_list_init(&queues->all);
  queues->by_subject.is_flat = true;
  holt_timer_init(&queues->timer, env, on_timer, queues);
  queues->try_one = try_one;
}

bool holt__queues_has(const struct holt_wait_queues *queues, struct holt_buf subject) {
  const struct queue *queue = find(queues, subject);
  return queue != NULL && !holt_list_is_empty(&queue->waiters);
}

void holt__queues_add(struct holt_wait_queues *queues, struct holt_buf subject, struct holt_waiter *waiter) {
  struct queue *queue = find(queues, subject);
  if (queue == NULL) {
    queue = holt_alloc(sizeof *queue);
    holt_trie_add(&queues->by_subject, (const char *)subject.data, subject.len, &queue->item);
    holt_list_init(&queue->waiters);
    holt_list_push(&queues->all, &queue->node);
  }
  struct holt_list *behind = queue->waiters.prev; /* a call that was tried before goes near the front */
  if (behind != &queue->waiters && HOLT_CONTAINER(behind, struct holt_waiter, node)->id > waiter->id) {
    behind = &queue->waiters;
    while (HOLT_CONTAINER(behind->next, struct holt_waiter, node)->id < waiter->id) behind = behind->next;
  }
  holt_list_push(behind->next, &waiter->node);
  if (!holt_timer_is_active(&queues->timer)) holt_timer_start(&queues->timer, RETRY_MS);
}

void holt__queues_try(struct holt_wait_queues *queues) {
  HOLT_LIST_EACH(&queues->all, node, next) {
    struct queue *queue = HOLT_CONTAINER(node, struct queue, node);
    while (!holt_list_is_empty(&queue->waiters)) {
      struct holt_waiter *waiter = HOLT_CONTAINER(queue->waiters.next, struct holt_waiter, node);
      holt_list_remove(&waiter->node);
      if (!queues->try_one(waiter)) {
        holt_list_push(queue->waiters.next, &waiter->node);
        break;
      }
    }
    if (holt_list_is_empty(&queue->waiters)) free_queue(queues, queue);
  }
  if (!holt_list_is_empty(&queues->all) && !holt_timer_is_active(&queues->timer))
    holt_timer_start(&queues->timer, RETRY_MS);
}

void holt__queues_free(struct holt_wait_queues *queues) {
  holt_timer_stop(&queues->timer);
  HOLT_LIST_EACH(&queues->all, node, next) {
    struct queue *queue = HOLT_CONTAINER(node, struct queue, node);
    HOLT_ASSERT(holt_list_is_empty(&queue->waiters));
    free_queue(queues, queue);
  }
}
