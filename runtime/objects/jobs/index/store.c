/* store.c - writing jobs into the trees of their queue. It keeps the index and the tenants up to date. */
#include "objects/jobs/index/tenant.h"

static void count(struct holt_collections *c, struct holt_object *queue, const struct holt_item *record,
                  const struct holt__job *job, int step) {
  holt__index_record(c, queue, job, step);
  holt__object_add_weight(c, queue, record, holt__job_weight(job), step);
}

/* Put the job's new record (taken) under `key`, or remove its record if `record` is NULL. */
static void replace(struct holt__run *run, struct holt_object *queue, const struct holt__job *job,
                    struct holt_buf key, struct holt_item *record) {
  struct holt_item *old = holt__run_replace(run, queue, HOLT__JOBS, key, record);
  struct holt__job stored;
  if (old && old == job->record && job->is_as_stored)
    count(run->c, queue, old, job, -1);
  else if (old && holt__job_read(old, &stored))
    count(run->c, queue, old, &stored, -1);
  if (record) count(run->c, queue, record, job, 1);
  holt__quota_count(run->c, queue);
  holt_item_drop(old);
  if (job->tenant.len > 0) holt__tenant_note(run, queue, job->record, record ? job : NULL);
}

void holt__job_store(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  HOLT_ASSERT(run->c->version >= 3 || (job->since_ms == 0 && job->at_ms == 0));
  HOLT_ASSERT(run->c->version >= 5 || !holt__job_has_identity(job));
  HOLT_ASSERT(run->c->version >= 6 || !holt__job_has_details(job));
  HOLT_ASSERT(job->requeued_at == 0 || job->state == HOLT_JOB_READY);
  struct holt_item *record = holt__job_write(job, run->revision);
  replace(run, queue, job, holt_item_key(record), record);
}

void holt__job_erase(struct holt__run *run, struct holt_object *queue, const struct holt__job *job) {
  if (job->record) replace(run, queue, job, holt_item_key(job->record), NULL);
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
  uint64_t number = queue->tail++;
  holt__run_changed(run, queue);
  return number;
}

void holt__job_skip_to(struct holt__run *run, struct holt_object *queue, uint64_t next) {
  if (next <= queue->tail) return;
  uint64_t lowest = holt__job_next_number(run->c, queue);
  if (next < lowest) next = lowest;
  queue->head += next - queue->tail;
  queue->tail = next;
  holt__run_changed(run, queue);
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
