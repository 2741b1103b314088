/* redo.h - the file `redo` of an old store: LMDB's root page at the last checkpoint, and the commits since.
 */
#ifndef HOLT_LEGACY_REDO_H
#define HOLT_LEGACY_REDO_H

#include "base/buf.h"

/* In the current folder: set data.mdb back to the checkpoint, as the old store did at each start. Returns an
 * errno; EILSEQ: the log is damaged, missing or another's. */
int holt_redo_restore(void);
/* The changes of each commit since. False: some are lost. */
bool holt_redo_each(void (*each)(struct holt_buf changes));

#endif /* HOLT_LEGACY_REDO_H */
