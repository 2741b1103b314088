/* id.c - the ids that a queue knows, and finding a job by its id. */
#include "objects/jobs/index/index.h"

/* Add the deadline of an id, or remove it. */
static void arm_id(struct holt_collections *c, struct holt_object *queue, struct holt_buf id,
                   uint64_t until_ms, bool is_armed) {
  if (until_ms == 0) return;
  struct holt_writer ref = {0};
  holt_write_u8(&ref, HOLT__REF_ID);
  holt_write_bytes(&ref, id.data, id.len);
  (is_armed ? holt__due_add : holt__due_remove)(c, queue, until_ms, holt_buf(ref.data, ref.len));
  holt_writer_free(&ref);
}

void holt__id_forget(struct holt__run *run, struct holt_object *queue, struct holt_buf id) {
  struct holt__id known;
  if (!holt__id_load(queue, id, &known)) return;
  arm_id(run->c, queue, id, known.until_ms, false);
  holt__run_side_take(run, queue, HOLT__IDS, id);
}

void holt__id_remember(struct holt__run *run, struct holt_object *queue, struct holt_buf id, uint64_t number,
                       uint64_t remember_ms) {
  struct holt__id known = {.number = number,
                           .until_ms = remember_ms > 0 ? holt__job_after(run, remember_ms) : 0};
  holt__id_store(run, queue, id, known);
  arm_id(run->c, queue, id, known.until_ms, true);
}

bool holt__id_has_job(const struct holt_object *queue, struct holt_buf id, struct holt__id known) {
  struct holt__job job;
  bool has_job = holt__job_load(queue, known.number, &job) && job.id.len == id.len &&
                 memcmp(job.id.data, id.data, id.len) == 0;
  holt__job_close(&job);
  return has_job;
}

void holt__id_due(struct holt__run *run, struct holt_object *queue, struct holt_buf id) {
  struct holt__id known;
  bool is_known = holt__id_load(queue, id, &known);
  HOLT_ASSERT(is_known);
  if (holt__id_has_job(queue, id, known))
    holt__id_remember(run, queue, id, known.number, 0); /* forgotten with the job */
  else
    holt__run_side_take(run, queue, HOLT__IDS, id);
}

void holt__id_restored(struct holt_collections *c, struct holt_object *queue, const struct holt_item *item) {
  struct holt__id known;
  if (holt__id_read(item, &known)) arm_id(c, queue, holt_item_key(item), known.until_ms, true);
}

bool holt__job_find(const struct holt_object *queue, struct holt_buf id, uint64_t number,
                    struct holt__job *job) {
  struct holt__id known;
  bool is_known = holt__id_load(queue, id, &known);
  if (!is_known || !holt__id_has_job(queue, id, known)) known.number = holt__index_letter(queue, id);
  if (is_known || known.number != HOLT_JOB_NONE) return holt__job_load_any(queue, known.number, job);
  if (!holt__job_load_any(queue, number, job)) return false;
  return id.len == 0 || job->id.len == 0;
}
