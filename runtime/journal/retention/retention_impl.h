/* retention_impl.h - the limits of a journal, and what they are compared with. Only for retention/ itself. */
#ifndef HOLT_JOURNAL_RETENTION_RETENTION_IMPL_H
#define HOLT_JOURNAL_RETENTION_RETENTION_IMPL_H

#include "journal/exchange/majority.h"
#include "journal/retention/retention.h"

/* The clock by which entries age. */
struct holt__age {
  uint64_t now_ms, opened_ms, saved_ms;
  uint64_t wall_ms, loop_ms;         /* the other clocks at `now_ms` */
  uint64_t steady_ms;                /* for how long the wall clock has made no step */
  uint64_t doubt_ms, doubt_since_ms; /* the latest downtime that was counted, and its end */
  bool owes_save;
};

/* The users' entries at the positions from `from` to before `to`. */
struct holt__usage {
  uint64_t from, to, entries, bytes;
  uint64_t saved_to;
};

/* Those among them that this folder wrote and no other holder has confirmed. */
struct holt__unconfirmed {
  struct holt_journal_page *ahead; /* See holt__read_ahead. */
  uint64_t from, to, count;
  uint64_t saved_to;
  uint64_t newest;            /* number of the last durable one in the chain of this start */
  uint64_t dropped, dropping; /* by retention: so far, and in the commit under way */
  uint64_t earlier_to;        /* our earlier chains lie below this position */
  uint64_t from_before_drop;
  bool is_confirming; /* a confirmation has yet to be counted */
  bool has_met_holder, has_warned, has_warned_of_refusal;
  char refuser[HOLT_NAME_MAX + 1]; /* It has confirmed the chain of this start, and not an earlier one. */
  struct holt_timer timer, refusal_timer;
};

enum { HOLT__CONFIRMATION_MARKS = 20 };

struct holt__confirmations {
  uint64_t marks[2 * HOLT__CONFIRMATION_MARKS]; /* Position and time of each, the oldest first. 0: unused. */
  uint64_t to;                                  /* The marks cover our entries below this position. */
  uint64_t passed;                              /* The number of positions that the last look has passed. */
  uint64_t round_to, next_round_ms;
  bool has_waived;
  struct holt_journal_page *ahead; /* See holt__read_ahead. */
  struct holt_timer timer;
};

struct holt__retention {
  /* As in struct holt_journal_config. */
  uint64_t keep_ms, keep_entries, keep_bytes;
  char (*confirmers)[HOLT_NAME_MAX + 1];
  size_t confirmer_count;
  bool needs_majority, is_suspended;

  bool has_warned_of_memory;

  struct holt_timer timer;
  struct holt_timer unused_timer;  /* It ends the wait for a reader that is not in use. */
  uint64_t due_ms;                 /* No cut is planned before this time. */
  size_t step_bytes;               /* The most that one cut drops while the disk is short of room; else 0. */
  struct holt_journal_page *ahead; /* See holt__read_ahead. */
  uint64_t planned;                /* The number of positions in the last plan. */
  struct holt__age age;
  struct holt__usage usage;
  struct holt__unconfirmed unconfirmed;
  struct holt__confirmations confirmations;
};

/* --- age.c ---------------------------------------------------------------------------------------------- */

void holt__age_load(struct holt_journal *j);
/* Brings the clock up to date, and saves it now and then. */
void holt__age_look(struct holt_journal *j);
void holt__age_close(struct holt_journal *j);

/* --- confirmation.c ------------------------------------------------------------------------------------- */

bool holt__needs_confirmation(const struct holt_journal *j);
/* Without `voters`, any holder stands in for the majority. */
bool holt__is_confirmed(struct holt_journal *j, const struct holt__voters *voters,
                        const struct holt_logstore_entry *entry);
void holt__confirmations_load(struct holt_journal *j, bool is_rebuilt);
void holt__confirmations_look_soon(struct holt_journal *j);
/* Our own entries at this position and above were not confirmed keep.time ago. */
uint64_t holt__confirmations_old_to(struct holt_journal *j);
/* The disk is full: the entries that are here now age from their arrival. */
void holt__confirmations_waive(struct holt_journal *j);

/* --- usage.c -------------------------------------------------------------------------------------------- */

/* Whether a user emitted this entry, and not holt itself. */
bool holt__is_users(const struct holt_journal *j, struct holt_buf bytes);
void holt__usage_load(struct holt_journal *j, bool is_rebuilt);
void holt__usage_save(struct holt_journal *j);
/* Counts a slice of the new entries. True: there may be more. */
bool holt__usage_count(struct holt_journal *j);

/* --- unconfirmed.c -------------------------------------------------------------------------------------- */

/* Whether a user emitted this entry in this data directory. */
bool holt__is_own_users(const struct holt_journal *j, const struct holt_logstore_entry *entry);
void holt__unconfirmed_load(struct holt_journal *j, bool is_rebuilt);
void holt__unconfirmed_confirm(struct holt_journal *j, const struct holt__replica *replica);
void holt__unconfirmed_will_drop(struct holt_journal *j, uint64_t up_to);

#endif /* HOLT_JOURNAL_RETENTION_RETENTION_IMPL_H */
