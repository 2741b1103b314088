/* core.h - what all modules of a journal know: its name, its index, its log, and its state.
 *
 * All other state is private to one module. A module calls only those in rows below its own:
 *
 *   journal.c journals.c     open, configure and close
 *   backup.c                 backups of the store, and their restore
 *   pipeline.c               starts the work of each turn, and hears when a worker has ended
 *   teardown.c               frees all modules
 *   dispatch.c               hands links and messages to the modules
 *   read.c status.c          what handlers and operators read
 *   writing/                 emits and received runs, up to their commit
 *   retention/               which entries are dropped, and when
 *   repair/                  damaged entries, and a rebuilt store
 *   exchange/                the messages between two holders
 *   authors/                 names, proofs, and whose entries are taken
 *   cursors.c                named positions
 *   storage/                 the node's store: notes, entries that wait for a commit, compaction, the view
 *   peers/                   the linked nodes, and what each of them holds
 *   core/ logstore/          this file; the tables of one journal
 *
 * Calls upwards are the ends of work: `turn`, and the `done` that a caller gives to a worker. */
#ifndef HOLT_JOURNAL_CORE_CORE_H
#define HOLT_JOURNAL_CORE_CORE_H

#include "journal/core/crypto.h"
#include "journal/dag/dag.h"
#include "journal/dag/exchange.h"
#include "journal/journal.h"
#include "journal/kv/kv.h"
#include "journal/logstore/logstore.h"

/* The name of the entry in which a node tells its addresses. */
#define HOLT__ANNOUNCEMENT "EventPeer"

/* The most that an entry needs besides its name and payload, whatever its parents will be. */
enum { HOLT__ENTRY_OVERHEAD = sizeof(struct holt_dag_ref) * (HOLT_DAG_PARENTS_MAX + 2) };

/* The life of all journals of a node.
 *
 *   RUNNING ---> CLOSING ---> ENDED
 *      +------------------------^
 */
enum holt__journals_phase {
  HOLT__RUNNING,
  HOLT__CLOSING, /* Nothing new is taken; what was emitted is still written. */
  HOLT__ENDED    /* No callback runs any more. Memory is freed once the workers have returned. */
};

/* Whether one journal can write.
 *
 *   WRITABLE <---> PAUSED ---> BROKEN
 *      +-------------------------^
 */
enum holt__journal_state {
  HOLT__WRITABLE,
  HOLT__PAUSED, /* A commit met a full disk or a lock. It is retried each second, without entries. */
  HOLT__BROKEN  /* A commit failed in another way. Nothing is written until the next start. */
};

/* While a backup has one, the journals drop no entry and save no cursor: see backup.h. */
struct holt__backup_hold {
  struct holt_list node;
};

struct holt_journals {
  struct holt_env *env;
  char *node_name, *directory;
  const struct holt_journals_ops *ops;
  void *arg;

  enum holt__journals_phase phase; /* Only holt__journals_move changes it. */
  struct holt_kv *kv;              /* NULL until the first journal opens. */
  struct holt_signer *directory_key;
  unsigned keys_version; /* From 1 on; it rises when the keys of the node change. */
  struct holt_list journals;
  struct holt_list backup_holds; /* Of struct holt__backup_hold. */
  struct holt_env_end end;       /* Registered in the phase ENDED. */

  /* Each of these is defined, made and freed by its module. */
  struct holt__journal_peers *peers;
  struct holt__journal_store *store;
  struct holt__stall *stall;
  struct holt__held_messages *held;
  struct holt__compactions *compactions;
  struct holt__creation *creation;
};

struct holt_journal {
  struct holt_journals *all;
  struct holt_list node;
  char name[256];
  unsigned opens; /* The number of opens without a close. */
  struct holt_dag_options options;
  _Atomic uint32_t emit_bytes_max; /* Entries of others may have HOLT_JOURNAL_ENTRY_MAX. */

  enum holt__journal_state state; /* Only holt__journal_move changes it. */
  struct holt_err failure;        /* Why the last failed commit failed. */
  bool was_unwritable;            /* At the last holt_journals_check_writable. */
  struct holt_err report;         /* Reported at the first turn, unless its code is 0. */
  struct holt_post turn;          /* See holt__journal_stir. */
  struct holt_journal_status counts;

  struct holt_dag *dag; /* The index of authors and chains. It is ahead of the log by the pending chunks. */
  struct holt_logstore *log;
  struct holt_crypto *loop_crypto;
  struct holt_signer *chain; /* The key of the chain of this start. */
  uint32_t self;             /* Its author's number; UINT32_MAX before its opening. */

  /* Each of these is defined, made and freed by its module. */
  struct holt__replicas *replicas;
  struct holt__writeback *writeback;
  struct holt__notes *notes;
  struct holt__chunks *chunks;
  struct holt__tail *tail;
  struct holt__cursors *cursors;
  struct holt__authors *authors;
  struct holt__exchanges *exchanges;
  struct holt__repair *repair;
  struct holt__retention *retention;
  struct holt__emit_queue *emits;
  struct holt__sealing *sealing;
  struct holt__checking *checking;
  struct holt__commit *commit;
  struct holt__journal_reader *reader;
};

/* --- state.c -------------------------------------------------------------------------------------------- */

/* Assert that the move is allowed, make it, and check the invariant. A move to the same state is no move. */
void holt__journals_move(struct holt_journals *all, enum holt__journals_phase to);
void holt__journal_move(struct holt_journal *j, enum holt__journal_state to);
bool holt__journal_is_running(const struct holt_journal *j);
bool holt__journal_has_ended(const struct holt_journal *j);
bool holt__journal_is_held(const struct holt_journal *j);
/* Let work begin that can, at the end of this turn. */
void holt__journal_stir(struct holt_journal *j);
uint64_t holt__journal_wall_ms(const struct holt_journal *j);

/* --- notify.c ------------------------------------------------------------------------------------------- */

/* Only an open journal has events. */
void holt__journal_notify(struct holt_journal *j, struct holt_journal_notice *notice);
void holt__journal_tell(struct holt_journal *j, enum holt_journal_event event, const char *text,
                        uint64_t number, const struct holt_err *err);
/* Tell `report`, once. */
void holt__journal_tell_report(struct holt_journal *j);
void holt__hex(const uint8_t *bytes, size_t len, char *out); /* Writes 2 * len + 1 bytes. */

/* --- rights.c ------------------------------------------------------------------------------------------- */

/* Of this node; NULL without keys. */
const struct holt_identity *holt__own_identity(const struct holt_journal *j);
/* A NULL identity has every right. */
bool holt__has_right(const struct holt_journal *j, const struct holt_identity *identity,
                     enum holt_right right);
/* Whether it lacks the right to fetch or the right to append. */
bool holt__is_limited(const struct holt_journal *j, const struct holt_identity *identity);
/* Whether this node may fetch only. One with neither right writes a journal that stays on its disk. */
bool holt__is_read_only(const struct holt_journal *j);

#endif /* HOLT_JOURNAL_CORE_CORE_H */
