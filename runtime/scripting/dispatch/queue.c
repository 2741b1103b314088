/* queue.c - see queue.h. */
#include "scripting/dispatch/queue.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/cold.h"
#include "base/mem.h"

static HOLT_COLD void grow(struct delivery_queue *queue) {
  size_t cap = queue->cap == 0 ? 16 : queue->cap * 2;
  struct holt_delivery *items = holt_alloc(cap * sizeof *items);
  for (size_t i = 0; i < queue->count; i++) items[i] = queue->items[(queue->first + i) & (queue->cap - 1)];
  free(queue->items);
  queue->items = items;
  queue->cap = cap;
  queue->first = 0;
}

void holt__queue_push(struct delivery_queue *queue, struct holt_delivery delivery) {
  if (queue->count == queue->cap) grow(queue);
  queue->items[(queue->first + queue->count++) & (queue->cap - 1)] = delivery;
}

struct holt_delivery holt__queue_shift(struct delivery_queue *queue) {
  HOLT_ASSERT(queue->count > 0);
  struct holt_delivery delivery = queue->items[queue->first];
  queue->first = (queue->first + 1) & (queue->cap - 1);
  queue->count--;
  return delivery;
}

void holt__queue_free(struct delivery_queue *queue) {
  free(queue->items);
  *queue = (struct delivery_queue){0};
}
