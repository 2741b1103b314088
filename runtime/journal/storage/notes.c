/* notes.c - small named values that a journal stores beside its entries. */
#include <stdlib.h>

#include "base/mem.h"
#include "journal/storage/storage.h"

struct holt__notes {
  struct holt_list list;        /* The notes that the store lacks. */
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

void holt__notes_init(struct holt_journal *j) {
  j->notes = holt_alloc(sizeof *j->notes);
  holt_list_init(&j->notes->list);
}

void holt__notes_free(struct holt_journal *j) {
  HOLT_LIST_EACH(&j->notes->list, at, next) note_free(HOLT_CONTAINER(at, struct note, node));
  holt_writer_free(&j->notes->collected);
  free(j->notes);
}

int holt_journal_note(struct holt_journal *j, const char *key, struct holt_writer *out) {
  HOLT_LIST_EACH(&j->notes->list, at, next) {
    const struct note *note = HOLT_CONTAINER(at, struct note, node);
    if (strcmp(note->key, key) != 0) continue;
    if (note->value.len == 0) return HOLT_ENOTFOUND;
    holt_write_bytes(out, note->value.data, note->value.len);
    return 0;
  }
  return holt__journal_record(j, HOLT_LOGSTORE_NOTE, key, out);
}

void holt_journal_set_note(struct holt_journal *j, const char *key, struct holt_buf value) {
  struct note *note = NULL;
  HOLT_LIST_EACH(&j->notes->list, at, next) {
    struct note *known = HOLT_CONTAINER(at, struct note, node);
    if (strcmp(known->key, key) == 0) note = known;
  }
  if (note == NULL) {
    note = holt_alloc(sizeof *note + strlen(key) + 1);
    memcpy(note->key, key, strlen(key) + 1);
    holt_list_push(&j->notes->list, &note->node);
  }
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
    holt_write_u32(w, (uint32_t)note->value.len);
    holt_write_bytes(w, note->value.data, note->value.len);
  }
}

struct holt_reader holt__notes_collected(const struct holt_journal *j) {
  return holt_reader(holt_buf(j->notes->collected.data, j->notes->collected.len));
}

bool holt__notes_next(struct holt_reader *notes, char key[256], struct holt_buf *value) {
  if (holt_reader_left(notes) == 0) return false;
  holt_read_text8(notes, key);
  *value = holt_read_bytes(notes, holt_read_u32(notes));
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

void holt__notes_settle(struct holt_journal *j, int status) {
  HOLT_LIST_EACH(&j->notes->list, at, next) {
    struct note *note = HOLT_CONTAINER(at, struct note, node);
    if (note->state != HOLT__WRITING) continue;
    holt__writeback_move(&note->state, status == 0 ? HOLT__CLEAN : HOLT__DIRTY);
    if (note->state == HOLT__CLEAN) note_free(note); /* From now on it is read from the store. */
  }
}
