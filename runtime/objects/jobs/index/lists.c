/* lists.c - the lists of a queue's jobs, so that a page of jobs costs nothing for the jobs that it leaves
 * out.
 *
 * There is a list for each state, one of the failing jobs, and one of the dead letters of each origin. Each
 * tenant has these lists too. The ready jobs of the whole queue need none, since they are the queue's tree.
 *
 * A job in a list is an item of the queue's index, without a value. Its key is one byte that tells the kind
 * of list; tenant and origin, if the list has them, each u8 + name; and the job's number, big-endian. So the
 * most common keys have eight bytes, which the tree compares as a number. */
#include "objects/jobs/index/lists.h"

#include <string.h>

#include "objects/collections/estimate.h"

/* The first byte of a key has these bits, or a state in its low bits. No other key of the index has LIST. */
enum { LIST = 0x80, OF_TENANT = 0x40, OF_ORIGIN = 0x20, OF_FAILING = 0x10 };
_Static_assert((int)HOLT_JOB_STATES <= (int)OF_FAILING, "a state fits below the bits");

static size_t write_name(uint8_t *out, struct holt_buf name) {
  if (name.len == 0) return 0;
  out[0] = name.len < UINT8_MAX ? (uint8_t)name.len : UINT8_MAX;
  memcpy(out + 1, name.data, out[0]);
  return 1 + (size_t)out[0];
}

struct holt_buf holt__list_key(uint8_t out[HOLT__LIST_KEY_MAX], const struct holt_job_filter *filter,
                               uint64_t number) {
  uint8_t place[8];
  size_t len = 1;
  out[0] = (uint8_t)(LIST | filter->state);
  if (filter->tenant.len > 0) out[0] |= OF_TENANT;
  if (filter->from.len > 0) out[0] |= OF_ORIGIN;
  if (filter->is_failing) out[0] |= OF_FAILING;
  len += write_name(out + len, filter->tenant);
  len += write_name(out + len, filter->from);
  holt__position_key(place, number);
  memcpy(out + len, place + 1, HOLT__LIST_NUMBER_BYTES);
  return holt_buf(out, len + HOLT__LIST_NUMBER_BYTES);
}

uint64_t holt__list_number(const struct holt_item *item) {
  HOLT_ASSERT(item->key_len > HOLT__LIST_NUMBER_BYTES);
  return holt__position_of(item->bytes + item->key_len - 8) << 8 >> 8;
}

void holt__list_mark(struct holt_object *queue, struct holt_buf key, int step) {
  queue->listed_bytes += (uint64_t)step * (HOLT__ITEM_BYTES + key.len);
  if (step > 0) {
    holt_item_drop(holt_tree_put(&queue->index, holt_item_new(key, holt_buf(NULL, 0), 0)));
    return;
  }
  struct holt_item *listed = holt_tree_remove(&queue->index, key);
  HOLT_ASSERT(listed);
  holt_item_drop(listed);
}

static void note(struct holt_object *queue, const struct holt_job_filter *list, uint64_t number, int step) {
  uint8_t room[HOLT__LIST_KEY_MAX];
  holt__list_mark(queue, holt__list_key(room, list, number), step);
}

/* Change a list of the queue, and the same list of the job's tenant. */
static void note_both(struct holt_object *queue, struct holt_job_filter *list, const struct holt__job *job,
                      int step) {
  if (list->state != HOLT_JOB_READY) note(queue, list, job->number, step);
  list->tenant = job->tenant;
  if (job->tenant.len > 0) note(queue, list, job->number, step);
}

void holt__lists_note(struct holt_object *queue, const struct holt__job *job, bool is_failing, int step) {
  note_both(queue, &(struct holt_job_filter){.state = job->state}, job, step);
  if (is_failing) note_both(queue, &(struct holt_job_filter){.is_failing = true}, job, step);
  if (job->from.len > 0) note_both(queue, &(struct holt_job_filter){.from = job->from}, job, step);
}
