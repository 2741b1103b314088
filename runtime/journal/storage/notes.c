/* notes.c - small named values that a journal stores beside its entries.
 *
 * They are read at the opening, and stay in memory. Only the notes about single authors do not, because each
 * start of a node adds an author. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "journal/storage/storage.h"

struct holt__notes {
  struct holt_list list;   /* The notes that the store lacks. */
  struct holt_list stored; /* Copies of those that it has, if `is_loaded`. */
  bool is_loaded;
  struct holt_writer collected; /* A copy for the worker: key, length and bytes of each. */
};

struct note {
  struct holt_list node;
  struct holt_writer value; /* Empty: it is to be removed. */
  enum holt__writeback_state state;
  char key[];
};

static void note_free(struct note *note) {
  holt_list_remove(&note->node);
  holt_writer_free(&note->value);
  free(note);
}

static struct note *find_note(struct holt_list *list, const char *key) {
  HOLT_LIST_EACH(list, at, next) {
    struct note *note = HOLT_CONTAINER(at, struct note, node);
    if (strcmp(note->key, key) == 0) return note;
  }
  return NULL;
}

static struct note *add_note(struct holt_list *list, struct holt_buf key) {
  struct note *note = holt_alloc(sizeof *note + key.len + 1);
  memcpy(note->key, key.data, key.len);
  holt_list_push(list, &note->node);
  return note;
}

/* The prefix of a note about one author; NULL for another note. */
static const char *author_prefix(struct holt_buf key) {
  static const char *const prefixes[] = {"absent/", "asks/", "author ", "dropped/", "truncated/"};
  for (size_t i = 0; i < sizeof prefixes / sizeof prefixes[0]; i++) {
    size_t len = strlen(prefixes[i]);
    if (key.len >= len && memcmp(key.data, prefixes[i], len) == 0) return prefixes[i];
  }
  return NULL;
}

static bool stays_in_memory(const struct holt_journal *j, const char *key) {
  return j->notes->is_loaded && author_prefix(holt_buf_text(key)) == NULL;
}

void holt__notes_init(struct holt_journal *j) {
  j->notes = holt_alloc(sizeof *j->notes);
  holt_list_init(&j->notes->list);
  holt_list_init(&j->notes->stored);
}

struct loading {
  struct holt_list *stored;
  char from[16]; /* The key at which the walk goes on. */
};

static int load_note(void *arg, struct holt_buf key, struct holt_buf value) {
  struct loading *loading = arg;
  const char *prefix = author_prefix(key);
  if (prefix != NULL) { /* Go on behind all keys with this prefix. */
    snprintf(loading->from, sizeof loading->from, "%s", prefix);
    loading->from[strlen(prefix) - 1]++;
    return HOLT_EAGAIN;
  }
  if (value.data == NULL) return HOLT_ECORRUPT;
  holt_write_bytes(&add_note(loading->stored, key)->value, value.data, value.len);
  return 0;
}

void holt__notes_load(struct holt_journal *j) {
  struct loading loading = {.stored = &j->notes->stored};
  struct holt_kv_txn *txn;
  if (holt_kv_begin(j->all->kv, &txn) != 0) return;
  int rc = HOLT_EAGAIN;
  while (rc == HOLT_EAGAIN)
    rc = holt_logstore_records_from(j->log, txn, HOLT_LOGSTORE_NOTE, holt_buf_text(loading.from), load_note,
                                    &loading);
  holt_kv_end(txn);
  j->notes->is_loaded = rc == 0;
}

void holt__notes_free(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->notes->list, at, next) note_free(HOLT_CONTAINER(at, struct note, node));
  HOLT_LIST_EACH(&j->notes->stored, at, next) note_free(HOLT_CONTAINER(at, struct note, node));
  holt_writer_free(&j->notes->collected);
  free(j->notes);
}

int holt_journal_note(struct holt_journal *j, const char *key, struct holt_writer *out) {
  const struct note *note = find_note(&j->notes->list, key);
  if (note == NULL && !stays_in_memory(j, key)) return holt__journal_record(j, HOLT_LOGSTORE_NOTE, key, out);
  if (note == NULL) note = find_note(&j->notes->stored, key);
  if (note == NULL || note->value.len == 0) return HOLT_ENOTFOUND;
  holt_write_bytes(out, note->value.data, note->value.len);
  return 0;
}

void holt_journal_set_note(struct holt_journal *j, const char *key, struct holt_buf value) {
  struct note *note = find_note(&j->notes->list, key);
  if (note == NULL) note = add_note(&j->notes->list, holt_buf_text(key));
  note->value.len = 0;
  holt_write_bytes(&note->value, value.data, value.len);
  holt__writeback_move(&note->state, HOLT__DIRTY);
  holt__writeback_soon(j);
}

bool holt__numbers_load(struct holt_journal *j, const char *key, uint64_t *numbers, size_t count) {
  struct holt_writer note = {0};
  bool is_found = holt_journal_note(j, key, &note) == 0 && note.len == count * 8;
  for (size_t i = 0; is_found && i < count; i++) numbers[i] = holt_get_u64(note.data + i * 8);
  holt_writer_free(&note);
  return is_found;
}

void holt__numbers_save(struct holt_journal *j, const char *key, const uint64_t *numbers, size_t count) {
  struct holt_writer note = {0};
  for (size_t i = 0; i < count; i++) holt_write_u64(&note, numbers[i]);
  holt_journal_set_note(j, key, holt_buf(note.data, note.len));
  holt_writer_free(&note);
}

void holt__notes_discard(struct holt_journal *j, const char *prefix) {
  HOLT_LIST_EACH(&j->notes->list, at, next) {
    struct note *note = HOLT_CONTAINER(at, struct note, node);
    if (strncmp(note->key, prefix, strlen(prefix)) == 0) note_free(note);
  }
}

/* --- With a commit -------------------------------------------------------------------------------------- */

void holt__notes_collect(struct holt_journal *j) {
  struct holt_writer *w = &j->notes->collected;
  w->len = 0;
  HOLT_LIST_EACH(&j->notes->list, at, next) {
    struct note *note = HOLT_CONTAINER(at, struct note, node);
    if (note->state != HOLT__DIRTY) continue;
    holt__writeback_move(&note->state, HOLT__WRITING);
    holt_write_text8(w, note->key);
    holt_write_sized(w, holt_buf(note->value.data, note->value.len));
  }
}

struct holt_reader holt__notes_collected(const struct holt_journal *j) {
  return holt_reader(holt_buf(j->notes->collected.data, j->notes->collected.len));
}

bool holt__notes_next(struct holt_reader *notes, char key[256], struct holt_buf *value) {
  if (holt_reader_left(notes) == 0) return false;
  holt_read_text8(notes, key);
  *value = holt_read_sized(notes);
  return true;
}

int holt__notes_write(const struct holt_journal *j) {
  struct holt_reader notes = holt__notes_collected(j);
  char key[256];
  struct holt_buf value;
  int rc = 0;
  while (rc == 0 && holt__notes_next(&notes, key, &value))
    rc = holt_logstore_put(j->log, HOLT_LOGSTORE_NOTE, holt_buf_text(key), value);
  return rc;
}

/* From the commit's copy, because a note may have changed again meanwhile. */
static void update_stored(struct holt_journal *j) {
  struct holt_reader notes = holt__notes_collected(j);
  char key[256];
  struct holt_buf value;
  while (holt__notes_next(&notes, key, &value)) {
    if (!stays_in_memory(j, key)) continue;
    struct note *old = find_note(&j->notes->stored, key);
    if (old != NULL) note_free(old);
    if (value.len == 0) continue;
    holt_write_bytes(&add_note(&j->notes->stored, holt_buf_text(key))->value, value.data, value.len);
  }
}

void holt__notes_settle(struct holt_journal *j, int status) {
  if (status == 0) update_stored(j);
  HOLT_LIST_EACH(&j->notes->list, at, next) {
    struct note *note = HOLT_CONTAINER(at, struct note, node);
    if (note->state != HOLT__WRITING) continue;
    holt__writeback_move(&note->state, status == 0 ? HOLT__CLEAN : HOLT__DIRTY);
    if (note->state == HOLT__CLEAN) note_free(note);
  }
}
