/* cursors.h - named positions in a journal. journal.h has the functions that read and move them. */
#ifndef HOLT_JOURNAL_CURSORS_H
#define HOLT_JOURNAL_CURSORS_H

#include "journal/core/core.h"

void holt__cursors_init(struct holt_journal *j);
/* After a failure each cursor is read at its first use. */
void holt__cursors_load(struct holt_journal *j);
/* The journal is opened, perhaps after a close: no cursor is in use yet. */
void holt__cursors_open(struct holt_journal *j);
void holt__cursors_free(struct holt_journal *j);
/* The steps of a commit. The second runs on the worker. */
void holt__cursors_collect(struct holt_journal *j);
int holt__cursors_write(const struct holt_journal *j);
void holt__cursors_settle(struct holt_journal *j, int status);

/* A cursor or a consumer group for which retention waits. */
struct holt__awaited_reader {
  const char *kind, *name; /* For messages. Borrowed until the loop turns. */
  uint64_t position;
  uint64_t until_ms; /* UINT64_MAX: it is in use. */
};
/* The one that is furthest behind. False: there is none. */
bool holt__cursors_find_slowest(const struct holt_journal *j, struct holt__awaited_reader *out);

#endif /* HOLT_JOURNAL_CURSORS_H */
