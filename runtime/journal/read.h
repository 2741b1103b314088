/* read.h - the buffers of a journal's readers. journal.h has the functions that read. */
#ifndef HOLT_JOURNAL_READ_H
#define HOLT_JOURNAL_READ_H

#include "journal/core/core.h"

void holt__journal_reader_init(struct holt_journal *j);
void holt__journal_reader_free(struct holt_journal *j);

#endif /* HOLT_JOURNAL_READ_H */
