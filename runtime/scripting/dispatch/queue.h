/* queue.h - a growing ring of deliveries. The windows of the links bound it. */
#ifndef HOLT_DISPATCH_QUEUE_H
#define HOLT_DISPATCH_QUEUE_H

#include "scripting/dispatch/dispatch.h"

struct delivery_queue {
  struct holt_delivery *items;
  size_t cap, first, count;
};

void holt__queue_push(struct delivery_queue *queue, struct holt_delivery delivery);
struct holt_delivery holt__queue_shift(struct delivery_queue *queue); /* which is not empty */
void holt__queue_free(struct delivery_queue *queue);

static inline const struct holt_delivery *holt__queue_at(const struct delivery_queue *queue, size_t index) {
  return &queue->items[(queue->first + index) & (queue->cap - 1)];
}

#endif /* HOLT_DISPATCH_QUEUE_H */
