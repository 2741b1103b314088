/* dispatch.h - joins the journals of a node with its links. journal.h has the functions that links call. */
#ifndef HOLT_JOURNAL_DISPATCH_H
#define HOLT_JOURNAL_DISPATCH_H

#include "journal/core/core.h"

/* Begin an exchange with each peer, and ask for all that it has. */
void holt__journal_connect(struct holt_journal *j);
void holt__journal_disconnect(struct holt_journal *j);
/* Treat every link as down. */
void holt__journals_disconnect(struct holt_journals *all);

void holt__dispatch_init(struct holt_journals *all);
/* After holt__journals_disconnect. */
void holt__dispatch_free(struct holt_journals *all);

#endif /* HOLT_JOURNAL_DISPATCH_H */
