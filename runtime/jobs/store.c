/* store.c - writing jobs into the trees of their queue. It keeps the index and the tenants up to date. */
#include "jobs/tenant.h"

static void count_out(struct holt__run *run, struct holt_object *queue, const struct holt_item *record) {
  struct holt__job stored;
  if (record && holt__job_read(record, &stored)) holt__index_record(run->c, queue, &stored, -1);
}

void holt__job_store(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  HOLT_ASSERT(run->c->version >= 3 || (job->since_ms == 0 && job->at_ms == 0));
  HOLT_ASSERT(run->c->version >= 5 || !holt__job_has_identity(job));
  HOLT_ASSERT(run->c->version >= 6 || !holt__job_has_details(job));
  HOLT_ASSERT(job->requeued_at == 0 || job->state == HOLT_JOB_READY);
  struct holt_writer out = {0};
  uint8_t place[8];
  holt__position_key(place, job->number);
  holt__job_write(&out, job);
  count_out(run, queue, job->record);
  holt__index_record(run->c, queue, job, 1);
  holt__run_side_put(run, queue, HOLT__JOBS, holt_buf(place, sizeof place), holt_buf(out.data, out.len));
  holt_writer_free(&out);
  if (job->tenant.len > 0) holt__tenant_note(run, queue, job->record, job);
}

void holt__job_erase(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  if (!job->record) return;
  count_out(run, queue, job->record);
  holt__run_side_take(run, queue, HOLT__JOBS, holt_item_key(job->record));
  if (job->tenant.len > 0) holt__tenant_note(run, queue, job->record, NULL);
}

void holt__job_offer(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  uint8_t room[HOLT__READY_KEY_MAX];
  struct holt_buf key = holt__job_ready_key(room, job);
  if (run->c->version == 1) room[0] = 0;
  if (job->tenant.len == 0) holt__turn_join(run, queue, job->tenant, key);
  holt__run_put(run, queue, key, job->body);
}

void holt__job_withdraw(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  struct holt_buf key = holt_item_key(job->ready);
  holt__run_take(run, queue, key, HOLT_CHANGE_REMOVE);
  if (job->tenant.len == 0) holt__turn_leave(run, queue, job->tenant, key, job->state == HOLT_JOB_LEASED);
}

uint64_t holt__job_next_number(const struct holt_collections *c, const struct holt_object *queue) {
  return queue->tail > 0 ? queue->tail : holt__floor_of(&c->floors, queue->name);
}

uint64_t holt__job_number(struct holt__run *run, struct holt_object *queue) {
  if (queue->tail == 0) holt__job_skip_to(run, queue, holt__job_next_number(run->c, queue));
  holt__run_open(run, queue);
  uint64_t number = queue->tail++;
  holt__run_shut(run, queue);
  return number;
}

void holt__job_skip_to(struct holt__run *run, struct holt_object *queue, uint64_t next) {
  if (next <= queue->tail) return;
  uint64_t lowest = holt__job_next_number(run->c, queue);
  if (next < lowest) next = lowest;
  holt__run_open(run, queue);
  queue->head += next - queue->tail;
  queue->tail = next;
  holt__run_shut(run, queue);
}

struct holt_object *holt__other_queue(struct holt__run *run, const char *own, struct holt_buf name,
                                      const struct holt_buf *options) {
  char text[256] = "";
  if (name.len == 0 || name.len >= sizeof text) return NULL;
  memcpy(text, name.data, name.len);
  if (strcmp(text, own) == 0) return NULL;
  struct holt_object *other = holt_collections_find(run->c, text);
  if (!other && options && text[0]) return holt__run_create(run, HOLT_KIND_QUEUE, text, *options);
  return other && other->kind == HOLT_KIND_QUEUE ? other : NULL;
}
