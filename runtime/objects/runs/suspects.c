/* suspects.c - see suspects.h. They are the keys of the machine's tree `deferred`: the suspicion, the
 * object's name, a zero and the id. */
#include "objects/runs/suspects.h"

#include <string.h>

#include "objects/collections/catalog.h"
#include "objects/runs/names.h"

static const char PREFIX[] = HOLT__WORKFLOW_PREFIX, OPEN[] = "open:";

static bool is_of_workflow(struct holt_buf name) {
  size_t at = strlen(PREFIX);
  if (name.len <= at || name.len > UINT8_MAX || memcmp(name.data, PREFIX, at) != 0) return false;
  if (memchr(name.data, 0, name.len)) return false; /* An import can name any bytes as a letter's origin. */
  return memchr(name.data + at, '.', name.len - at) != NULL;
}

static void add(struct holt_collections *c, enum holt__suspicion why, struct holt_buf name,
                struct holt_buf id) {
  if (c->version < 5 || !is_of_workflow(name)) return;
  struct holt_writer key = {0};
  holt_write_u8(&key, (uint8_t)why);
  holt_write_bytes(&key, name.data, name.len);
  holt_write_u8(&key, 0);
  if (id.len > 0) holt_write_bytes(&key, id.data, id.len);
  struct holt_item *item = holt_item_new(holt_buf(key.data, key.len), holt_buf(NULL, 0), 0);
  holt_item_drop(holt_tree_put(&c->deferred, item));
  holt_writer_free(&key);
}

void holt__suspect_key(struct holt_collections *c, const struct holt_object *map, struct holt_buf key) {
  if (key.len <= strlen(OPEN) || key.data[key.len - 1] != 0) return;
  if (memcmp(key.data, OPEN, strlen(OPEN)) != 0) return;
  if (memchr(key.data, 0, key.len - 1)) return; /* The key of a page of w:each ends in a zero too. */
  add(c, HOLT__SUSPECT_HEAD, holt_buf_text(map->name), holt_buf(NULL, 0));
}

/* A run of a workflow may depend on the job. Workers simply acknowledge timers, orders and reminders. */
void holt__suspect_job(struct holt_collections *c, const struct holt_object *queue,
                       const struct holt__job *job, bool is_ack) {
  if (job->from.len > 0) {
    add(c, HOLT__SUSPECT_JOB, job->from, job->id);
    return;
  }
  if (holt__workflow_owns(queue, ".replies")) {
    if (is_ack && !holt__is_reply(job->body)) return;
  } else if (!holt__workflow_owns(queue, ".jobs")) {
    return;
  }
  add(c, HOLT__SUSPECT_JOB, holt_buf_text(queue->name), job->id);
}

void holt__suspect_queue(struct holt_collections *c, struct holt_buf name) {
  add(c, HOLT__SUSPECT_QUEUE, name, holt_buf(NULL, 0));
}

void holt__suspect_all(struct holt_collections *c) {
  const struct holt_object *map = NULL;
  while ((map = holt_catalog_next(c, HOLT_KIND_MAP, PREFIX, map)) != NULL)
    add(c, HOLT__SUSPECT_UPGRADE, holt_buf_text(map->name), holt_buf(NULL, 0));
}

bool holt__suspect_take(struct holt_collections *c, struct holt__suspect *out) {
  const struct holt_item *first = holt_tree_first(&c->deferred);
  if (!first) return false;
  out->item = holt_tree_remove(&c->deferred, holt_item_key(first));
  const char *name = (const char *)out->item->bytes + 1;
  size_t id_at = strlen(name) + 2;
  out->why = (enum holt__suspicion)out->item->bytes[0];
  out->suffix = memchr(name + strlen(PREFIX), '.', strlen(name) - strlen(PREFIX));
  HOLT_ASSERT(out->suffix);
  out->base = holt_buf(name, (size_t)(out->suffix - name));
  out->id = holt_buf(out->item->bytes + id_at, out->item->key_len - id_at);
  return true;
}
