/* pipeline.h - the order of a journal's work. */
#ifndef HOLT_JOURNAL_PIPELINE_H
#define HOLT_JOURNAL_PIPELINE_H

#include "journal/core/core.h"

/* From now on holt__journal_stir gives the journal a turn. */
void holt__journal_pipeline_init(struct holt_journal *j);

#endif /* HOLT_JOURNAL_PIPELINE_H */
