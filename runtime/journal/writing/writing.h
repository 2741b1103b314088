/* writing.h - entries on their way to the disk.
 *
 *   an emit:         queued - sealed (hashed, linked, signed) - admitted - committed - answered
 *   a received run:  queued - checked (hashed, linked, verified) - admitted - committed - acknowledged
 *
 * One sealing, one checking and one commit are in flight at a time, beside each other, each on a worker. The
 * index, and all else, belongs to the loop. A stage's `start` does nothing if the stage is busy or has no
 * work. When its worker has ended, `done` runs with the journal, and must call the stage's `finish`. */
#ifndef HOLT_JOURNAL_WRITING_WRITING_H
#define HOLT_JOURNAL_WRITING_WRITING_H

#include "journal/peers/peers.h"

/* --- writing.c ------------------------------------------------------------------------------------------ */

void holt__writing_init(struct holt_journal *j);
/* No emit is answered: the node is gone. */
void holt__writing_free(struct holt_journal *j);
/* Whether a worker uses the journal. */
bool holt__writing_is_busy(const struct holt_journal *j);
/* Whether nothing is in flight, and nothing waits that could be written. */
bool holt__writing_is_idle(const struct holt_journal *j);

/* --- emits.c -------------------------------------------------------------------------------------------- */

/* Answer the durable emits that enough other holders have. */
void holt__emit_queue_look(struct holt_journal *j);

/* --- admit.c -------------------------------------------------------------------------------------------- */

/* A neighbour has told its horizons. Runs that waited for entries below them are admitted. */
int holt__writing_take_horizon(struct holt_journal *j, const struct holt__journal_peer *peer,
                               struct holt_buf bytes);

/* --- seal.c --------------------------------------------------------------------------------------------- */

/* If `is_settled`, a small batch is sealed and finished at once, without `done`. The result is true then. */
bool holt__sealing_start(struct holt_journal *j, bool is_settled, void (*done)(void *j));
void holt__sealing_finish(struct holt_journal *j);

/* --- check.c -------------------------------------------------------------------------------------------- */

/* `inbound` is taken. */
void holt__checking_add(struct holt_journal *j, struct holt__inbound *inbound);
void holt__checking_start(struct holt_journal *j, void (*done)(void *j));
void holt__checking_finish(struct holt_journal *j);

/* --- commit.c ------------------------------------------------------------------------------------------- */

/* Whether all that the index has is durable. */
bool holt__commit_is_settled(const struct holt_journal *j);
void holt__commit_start(struct holt_journal *j, holt_kv_done_cb done);
void holt__commit_finish(struct holt_journal *j, int status, const struct holt_err *err);

#endif /* HOLT_JOURNAL_WRITING_WRITING_H */
