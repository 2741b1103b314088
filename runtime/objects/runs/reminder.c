/* reminder.c - a command that may leave a run of a workflow without its job or reply also puts a *reminder*:
 * a delayed job in the workflow's queue of replies. The one worker that gets it searches the open runs; see
 * lua/holt/workflow/store/orphans.lua. From version 5 on.
 *
 * The machine does this, so the remover needs no further right, no room in the quota, and may die at once.
 *
 * - A reminder waits already: it covers this command too.
 * - A worker has the reminder: its search may have passed the run, so a further one is put.
 * - The reminder itself is removed: that puts a new one, as long as any run is open. */
#include "objects/runs/reminder.h"

#include "objects/jobs/operations/operations.h"
#include "objects/runs/suspects.h"

enum { DELAY_MS = 20000, NAME_BYTES = UINT8_MAX + sizeof ".replies" };

static const char OPEN[] = "open:", ID[] = "(search after a purge) ";

/* The bodies, in MessagePack. They are part of the replicated state, so they never change. */
static const uint8_t NUMBER = 0, EMPTY_TEXT = 0xa0;

static const char *name_of(char out[NAME_BYTES], const struct holt__suspect *suspect, const char *suffix) {
  memcpy(out, suspect->base.data, suspect->base.len);
  memcpy(out + suspect->base.len, suffix, strlen(suffix) + 1);
  return out;
}

static const struct holt_object *find(struct holt__run *run, const struct holt__suspect *suspect,
                                      const char *suffix, uint8_t kind) {
  char name[NAME_BYTES];
  const struct holt_object *object = holt_collections_find(run->c, name_of(name, suspect, suffix));
  return object && object->kind == kind ? object : NULL;
}

static bool has_open_runs(const struct holt_object *runs) {
  struct holt_cursor cursor;
  holt_cursor_seek(&cursor, &runs->tree, holt_buf_text(OPEN));
  const struct holt_item *first = holt_cursor_next(&cursor);
  return first && first->key_len > strlen(OPEN) && memcmp(first->bytes, OPEN, strlen(OPEN)) == 0;
}

static bool is_open(const struct holt_object *runs, struct holt_buf id) {
  struct holt_writer key = {0};
  holt_write_bytes(&key, OPEN, strlen(OPEN));
  holt_write_bytes(&key, id.data, id.len);
  holt_write_u8(&key, 0);
  bool has_head = holt_tree_get(&runs->tree, holt_buf(key.data, key.len)) != NULL;
  holt_writer_free(&key);
  return has_head;
}

static bool has_job_or_letter(struct holt__run *run, const struct holt__suspect *suspect) {
  const struct holt_object *jobs = find(run, suspect, ".jobs", HOLT_KIND_QUEUE);
  if (!jobs) return false;
  struct holt__job job;
  bool has_job = holt__job_find(jobs, suspect->id, HOLT_JOB_NONE, &job);
  holt__job_close(&job);
  return has_job || holt__job_is_dead(run->c, jobs, suspect->id, HOLT_JOB_NONE);
}

static bool was_written(const struct holt__run *run, const struct holt_object *object) {
  return object && object->revision == run->revision;
}

static bool needs_search(struct holt__run *run, const struct holt__suspect *suspect,
                         const struct holt_object *runs) {
  bool is_jobs = strcmp(suspect->suffix, ".jobs") == 0, is_replies = strcmp(suspect->suffix, ".replies") == 0;
  switch (suspect->why) {
  case HOLT__SUSPECT_JOB:
    if (is_jobs) return is_open(runs, suspect->id) && !has_job_or_letter(run, suspect);
    /* The engine ends replies and timers under the lease of a run or reply, or together with a record. */
    return is_replies && !run->may_overdraw && !was_written(run, runs);
  case HOLT__SUSPECT_QUEUE:
    return is_jobs || is_replies;
  case HOLT__SUSPECT_HEAD: /* A start puts the job in the same command, and an import does not. */
    return !was_written(run, find(run, suspect, ".jobs", HOLT_KIND_QUEUE));
  default:
    return true;
  }
}

/* The id ends in the lowest number that no leased reminder has. False: a reminder waits already. */
static bool choose_id(const struct holt_object *replies, struct holt_writer *id) {
  for (uint64_t number = 1;; number++) {
    uint8_t room[HOLT__DIGITS_BYTES];
    struct holt_buf digits = holt__job_worker_id(&(struct holt__job){.number = number}, room);
    id->len = 0;
    holt_write_bytes(id, ID, strlen(ID));
    holt_write_bytes(id, digits.data, digits.len);
    struct holt__job other;
    bool is_taken = holt__job_find(replies, holt_buf(id->data, id->len), HOLT_JOB_NONE, &other);
    bool is_leased = is_taken && other.state == HOLT_JOB_LEASED;
    holt__job_close(&other);
    if (!is_leased) return !is_taken;
  }
}

static void put(struct holt__run *run, const struct holt__suspect *suspect) {
  char name[NAME_BYTES];
  struct holt_object *replies =
      holt__replies_open(run, "", holt_buf_text(name_of(name, suspect, ".replies")));
  if (!replies) return;
  struct holt_writer id = {0};
  if (choose_id(replies, &id)) {
    bool is_removal = suspect->why == HOLT__SUSPECT_JOB || suspect->why == HOLT__SUSPECT_QUEUE;
    struct holt__job job = {.number = holt__job_number(run, replies),
                            .rank = HOLT__RANK,
                            .due_ms = holt__job_after(run, DELAY_MS),
                            .id = holt_buf(id.data, id.len),
                            .body = holt_buf(is_removal ? &NUMBER : &EMPTY_TEXT, 1)};
    holt__id_forget(run, replies, job.id);
    holt__id_remember(run, replies, job.id, job.number, 0);
    holt__job_admit(run, replies, &job);
  }
  holt_writer_free(&id);
}

void holt__reminders_put(struct holt__run *run) {
  struct holt__suspect suspect;
  while (holt__suspect_take(run->c, &suspect)) {
    const struct holt_object *runs = find(run, &suspect, ".runs", HOLT_KIND_MAP);
    if (runs && needs_search(run, &suspect, runs) && has_open_runs(runs)) put(run, &suspect);
    holt_item_drop(suspect.item);
  }
}
