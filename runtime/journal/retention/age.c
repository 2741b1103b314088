/* age.c - the clock by which entries age.
 *
 * It counts elapsed time, and continues after a restart where it was saved. The log store stamps its marks
 * with it.
 *
 * Only the wall clock can tell how long the node was down. A downtime of up to keep.time counts if the wall
 * clock has made no step for keep.time. The latest such downtime stays in doubt, since the clock may have
 * gone wrong at this very boot: retention waits that much longer. */
#include "journal/retention/retention_impl.h"
#include "journal/storage/storage.h"

#define NOTE "age"
enum { NOTE_FIELDS = 5, STEP_MS = 2000, SAVE_LATEST_MS = 600000 };

static void save(struct holt_journal *j) {
  struct holt__age *a = &j->retention->age;
  const uint64_t fields[NOTE_FIELDS] = {a->now_ms, a->wall_ms, a->steady_ms, a->doubt_ms, a->doubt_since_ms};
  holt__numbers_save(j, NOTE, fields, NOTE_FIELDS);
  a->saved_ms = a->now_ms;
  a->owes_save = false;
}

static void count_downtime(struct holt_journal *j, uint64_t wall_before_ms) {
  struct holt__age *a = &j->retention->age;
  if (a->wall_ms < wall_before_ms || a->wall_ms - wall_before_ms > j->retention->keep_ms) {
    a->steady_ms = 0;
    return;
  }
  uint64_t down_ms = a->wall_ms - wall_before_ms;
  if (a->steady_ms >= j->retention->keep_ms) {
    a->now_ms += down_ms;
    a->doubt_ms = down_ms;
    a->doubt_since_ms = a->now_ms;
  }
  a->steady_ms += down_ms;
}

void holt__age_load(struct holt_journal *j) {
  struct holt__age *a = &j->retention->age;
  uint64_t fields[NOTE_FIELDS] = {0};
  bool has_note = holt__numbers_load(j, NOTE, fields, NOTE_FIELDS);
  *a = (struct holt__age){.now_ms = fields[0],
                          .wall_ms = holt__journal_wall_ms(j),
                          .loop_ms = holt_env_now_ms(j->all->env),
                          .steady_ms = fields[2],
                          .doubt_ms = fields[3],
                          .doubt_since_ms = fields[4],
                          .owes_save = has_note};
  if (has_note) count_downtime(j, fields[1]);
  uint64_t least_ms = holt_logstore_next(j->log) == 1 ? a->wall_ms : holt_logstore_marked_ms(j->log);
  if (a->now_ms < least_ms) a->now_ms = least_ms;
  a->opened_ms = a->saved_ms = a->now_ms;
}

static void advance(struct holt_journal *j) {
  struct holt__age *a = &j->retention->age;
  uint64_t elapsed_ms = holt_env_now_ms(j->all->env) - a->loop_ms;
  uint64_t expected_ms = a->wall_ms + elapsed_ms;
  a->loop_ms += elapsed_ms;
  a->now_ms += elapsed_ms;
  a->steady_ms += elapsed_ms;
  a->wall_ms = holt__journal_wall_ms(j);
  if (a->wall_ms > expected_ms + STEP_MS || a->wall_ms + STEP_MS < expected_ms) {
    a->steady_ms = 0;
    if (j->retention->keep_ms > 0) a->owes_save = true;
  }
  if (j->retention->keep_ms > 0 && a->now_ms - a->doubt_since_ms > j->retention->keep_ms) a->doubt_ms = 0;
}

uint64_t holt__age_stamp(struct holt_journal *j) {
  advance(j);
  if (j->retention->age.owes_save) save(j);
  return j->retention->age.now_ms;
}

/* Saves are frequent at first, so that a node that always loses power early makes progress too. */
void holt__age_look(struct holt_journal *j) {
  const struct holt__age *a = &j->retention->age;
  advance(j);
  uint64_t unsaved_ms = a->now_ms - a->saved_ms;
  bool is_due =
      unsaved_ms >= SAVE_LATEST_MS || unsaved_ms > HOLT__WRITEBACK_MS + (a->now_ms - a->opened_ms) / 4;
  if (holt__journal_is_running(j) && (is_due || a->owes_save)) save(j);
}

void holt__age_close(struct holt_journal *j) {
  if (j->retention->keep_ms == 0) return;
  advance(j);
  save(j);
}
