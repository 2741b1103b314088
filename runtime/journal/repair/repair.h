/* repair.h - entries that are damaged on the disk, and a journal whose whole store was rebuilt. */
#ifndef HOLT_JOURNAL_REPAIR_REPAIR_H
#define HOLT_JOURNAL_REPAIR_REPAIR_H

#include "journal/exchange/exchange.h"

/* --- damage.c ------------------------------------------------------------------------------------------- */

void holt__repair_init(struct holt_journal *j);
void holt__repair_stop(struct holt_journal *j);
void holt__repair_free(struct holt_journal *j);
/* The entry there is damaged. It is reported, noted and requested, unless it is known already.
 * `is_expected`: it was found before this start, so a missing record is no sign of a damaged page. */
void holt__damage_found(struct holt_journal *j, uint64_t position, bool is_expected);
/* Ask a new neighbour for what the others were asked for. */
void holt__damages_ask(struct holt_journal *j, struct holt__exchange *x);
/* A checked run has brought nothing new, but it may have entries that are damaged here. */
void holt__damages_look(struct holt_journal *j, const struct holt_dag_run *run);
/* The steps of a commit. The second runs on the worker. */
void holt__damages_collect(struct holt_journal *j);
int holt__damages_write(const struct holt_journal *j);
void holt__damages_settle(struct holt_journal *j, int status);
/* Store the positions in a note, 8 bytes each. */
#define HOLT__DAMAGED_NOTE "damaged"
void holt__damages_save(struct holt_journal *j);

/* --- verify.c ------------------------------------------------------------------------------------------- */

/* Take up what was found before this start and is still damaged. */
void holt__damages_load(struct holt_journal *j);

/* --- rebuild.c ------------------------------------------------------------------------------------------ */

/* At the opening, with the log open: whether the store was rebuilt since this journal was last open. */
bool holt__rebuild_is_due(struct holt_journal *j);
/* Make the indexes again, and load `dag`. This replaces `log`, which may be NULL after an error. */
int holt__rebuild(struct holt_journal *j, const struct holt_logstore_options *options, struct holt_err *err);

#endif /* HOLT_JOURNAL_REPAIR_REPAIR_H */
