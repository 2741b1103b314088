/* teardown.h - the end of journals. Memory that a worker uses is freed only when the worker has returned. */
#ifndef HOLT_JOURNAL_TEARDOWN_H
#define HOLT_JOURNAL_TEARDOWN_H

#include "journal/core/core.h"

/* Move to the phase ENDED, and free `all` as soon as no worker uses it. */
void holt__journals_end(struct holt_journals *all);
/* A worker has returned in the phase ENDED. These free what no other worker uses. */
void holt__journal_reap(struct holt_journal *j);
void holt__journals_reap(struct holt_journals *all);
/* Free a journal whose opening has failed. */
void holt__journal_abandon(struct holt_journal *j);

#endif /* HOLT_JOURNAL_TEARDOWN_H */
