/* cursors.c - named positions in a journal. They are read at the opening, and stay in memory.
 *
 * Retention without a limit waits for them. A script can register a handler late, so every stored cursor
 * counts in the first minute. An abandoned cursor cannot be deleted, so after that minute only the cursors
 * that were used count. The list also has the positions of consumer groups, which are not stored. */
#include "journal/cursors.h"

#include <stdlib.h>

#include "base/mem.h"
#include "journal/storage/storage.h"

enum { UNUSED_MS = 60000 }; /* How long retention waits for a reader that is not in use. */
#define IN_USE UINT64_MAX

struct holt__cursors {
  struct holt_list list;
  bool is_whole;                /* The store has no cursor that the list lacks. */
  struct holt_writer collected; /* A copy for the worker: name and position of each. */
};

struct cursor {
  struct holt_list node;
  uint64_t position;
  uint64_t awaited_until_ms; /* Retention waits for it until this time; IN_USE means without an end. */
  enum holt__writeback_state state;
  bool is_group;
  bool is_set; /* Its position is stored, or will be. A new cursor that has not moved yet has none. */
  char name[];
};

void holt__cursors_init(struct holt_journal *j) {
  j->cursors = holt_alloc(sizeof *j->cursors);
  holt_list_init(&j->cursors->list);
}

void holt__cursors_free(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->cursors->list, at, next) free(HOLT_CONTAINER(at, struct cursor, node));
  holt_writer_free(&j->cursors->collected);
  free(j->cursors);
}

static struct cursor *add_cursor(struct holt_journal *j, const char *name, bool is_group) {
  struct cursor *cursor = holt_alloc(sizeof *cursor + strlen(name) + 1);
  memcpy(cursor->name, name, strlen(name) + 1);
  cursor->is_group = is_group;
  holt_list_push(&j->cursors->list, &cursor->node);
  return cursor;
}

static struct cursor *find_cursor(struct holt_journal *j, const char *name, bool is_group) {
  HOLT_LIST_EACH(&j->cursors->list, at, next) {
    struct cursor *cursor = HOLT_CONTAINER(at, struct cursor, node);
    if (cursor->is_group == is_group && strcmp(cursor->name, name) == 0) return cursor;
  }
  return NULL;
}

static struct cursor *find_or_add(struct holt_journal *j, const char *name, bool is_group) {
  struct cursor *cursor = find_cursor(j, name, is_group);
  return cursor != NULL ? cursor : add_cursor(j, name, is_group);
}

static struct cursor *add_stored(struct holt_journal *j, const char *name, uint64_t position) {
  struct cursor *cursor = add_cursor(j, name, false);
  cursor->position = position;
  cursor->is_set = true;
  return cursor;
}

static int load_cursor(void *arg, struct holt_buf key, struct holt_buf value) {
  char name[HOLT_KV_KEY_MAX + 1];
  if (value.len != 8) return HOLT_ECORRUPT;
  memcpy(name, key.data, key.len);
  name[key.len] = '\0';
  add_stored(arg, name, holt_get_u64(value.data));
  return 0;
}

void holt__cursors_load(struct holt_journal *j) {
  struct holt_kv_txn *txn;
  if (!holt_list_is_empty(&j->cursors->list) || holt_kv_begin(j->all->kv, &txn) != 0) return;
  j->cursors->is_whole = holt_logstore_records(j->log, txn, HOLT_LOGSTORE_CURSOR, load_cursor, j) == 0;
  holt_kv_end(txn);
}

int holt_journal_cursor(struct holt_journal *j, const char *name, uint64_t *position) {
  struct cursor *cursor = find_cursor(j, name, false);
  if (cursor != NULL && !cursor->is_set) return HOLT_ENOTFOUND;
  if (cursor == NULL && j->cursors->is_whole) return HOLT_ENOTFOUND;
  if (cursor == NULL) {
    struct holt_writer stored = {0};
    int rc = holt__journal_record(j, HOLT_LOGSTORE_CURSOR, name, &stored);
    if (rc == 0 && stored.len != 8) rc = HOLT_ECORRUPT;
    if (rc == 0) cursor = add_stored(j, name, holt_get_u64(stored.data));
    holt_writer_free(&stored);
    if (rc != 0) return rc;
  }
  *position = cursor->position;
  return 0;
}

static void move(struct cursor *cursor, uint64_t position) {
  cursor->position = position;
  cursor->awaited_until_ms = IN_USE;
}

/* The commit that stores the cursor also wakes retention. */
void holt_journal_set_cursor(struct holt_journal *j, const char *name, uint64_t position) {
  struct cursor *cursor = find_or_add(j, name, false);
  move(cursor, position);
  cursor->is_set = true;
  holt__writeback_move(&cursor->state, HOLT__DIRTY);
  holt__writeback_soon(j);
}

/* --- For retention -------------------------------------------------------------------------------------- */

static void end_use(const struct holt_journal *j, struct cursor *cursor) {
  cursor->awaited_until_ms = holt_env_now_ms(j->all->env) + UNUSED_MS;
}

void holt__cursors_open(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->cursors->list, at, next) end_use(j, HOLT_CONTAINER(at, struct cursor, node));
}

void holt_journal_use_cursor(struct holt_journal *j, const char *name, uint64_t position) {
  int rc = holt_journal_cursor(j, name, &position);
  if (rc == 0 || rc == HOLT_ENOTFOUND) move(find_or_add(j, name, false), position);
}

void holt_journal_move_group(struct holt_journal *j, const char *id, uint64_t position) {
  move(find_or_add(j, id, true), position);
  holt__journal_stir(j); /* No commit follows that would wake retention. */
}

void holt_journal_leave_group(struct holt_journal *j, const char *id) {
  struct cursor *cursor = find_cursor(j, id, true);
  if (cursor == NULL) return;
  end_use(j, cursor);
  holt__journal_stir(j);
}

bool holt__cursors_find_slowest(const struct holt_journal *j, struct holt__awaited_reader *out) {
  const struct cursor *slowest = NULL;
  uint64_t now_ms = holt_env_now_ms(j->all->env);
  HOLT_LIST_EACH(&j->cursors->list, at, next) {
    const struct cursor *cursor = HOLT_CONTAINER(at, struct cursor, node);
    if (cursor->awaited_until_ms <= now_ms) continue;
    if (slowest == NULL || cursor->position < slowest->position) slowest = cursor;
  }
  if (slowest == NULL) return false;
  *out = (struct holt__awaited_reader){.kind = slowest->is_group ? "group" : "cursor",
                                       .name = slowest->name,
                                       .position = slowest->position,
                                       .until_ms = slowest->awaited_until_ms};
  return true;
}

/* --- With a commit -------------------------------------------------------------------------------------- */

void holt__cursors_collect(struct holt_journal *j) {
  struct holt_writer *w = &j->cursors->collected;
  w->len = 0;
  if (holt__journal_is_held(j)) {
    holt__writeback_soon(j);
    return;
  }
  HOLT_LIST_EACH(&j->cursors->list, at, next) {
    struct cursor *cursor = HOLT_CONTAINER(at, struct cursor, node);
    if (cursor->state != HOLT__DIRTY) continue;
    holt__writeback_move(&cursor->state, HOLT__WRITING);
    holt_write_text8(w, cursor->name);
    holt_write_u64(w, cursor->position);
  }
}

int holt__cursors_write(const struct holt_journal *j) {
  struct holt_reader in = holt_reader(holt_buf(j->cursors->collected.data, j->cursors->collected.len));
  char name[256];
  int rc = 0;
  while (rc == 0 && holt_reader_left(&in) > 0) {
    holt_read_text8(&in, name);
    rc = holt_logstore_put(j->log, HOLT_LOGSTORE_CURSOR, holt_buf_text(name), holt_read_bytes(&in, 8));
  }
  return rc;
}

void holt__cursors_settle(struct holt_journal *j, int status) {
  HOLT_LIST_EACH(&j->cursors->list, at, next) {
    struct cursor *cursor = HOLT_CONTAINER(at, struct cursor, node);
    if (cursor->state != HOLT__WRITING) continue;
    holt__writeback_move(&cursor->state, status == 0 ? HOLT__CLEAN : HOLT__DIRTY);
  }
}
