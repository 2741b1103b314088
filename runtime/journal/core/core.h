/* core.h - the parts of a journal that the files of this folder share.
 *
 * The way of an own entry: emit (queued) - sealed off the loop (hashed, linked, the last of the batch signed)
 * - offered to the index - committed off the loop - answered, and read by handlers and by the links' cursors.
 * The way of a foreign run: received (queued) - checked off the loop (hashed, linked, verified) - offered -
 * committed - acknowledged to the sender. One sealing, one checking and one commit are under way at a time,
 * beside each other; the index, and all else, belongs to the loop. */
#ifndef HOLT_JOURNAL_IMPL_H
#define HOLT_JOURNAL_IMPL_H

#include "base/map.h"
#include "cluster/health.h"
#include "dag/dag.h"
#include "dag/exchange.h"
#include "journal/core/crypto.h"
#include "journal/journal.h"
#include "journal/logstore/logstore.h"
#include "store/kv.h"

enum {
  HOLT__SEAL_ENTRIES = 256,   /* own entries sealed at once; the next are sealed while these are written */
  HOLT__SEAL_BYTES = 2 << 20, /* and their bytes */
  HOLT__SEAL_HERE_BYTES = 8 << 10, /* sealed on the loop sooner than a worker wakes and answers */
  HOLT__CHECK_BYTES = 1 << 20,     /* of messages checked at once */
  HOLT__COMMIT_BYTES = 8 << 20,    /* committed at once */
  HOLT__WAITING_BYTES = 64 << 20,  /* emits that wait */
  HOLT__SEND_BYTES = 128 << 10,    /* one message of a run */
  HOLT__LOOK_ENTRIES = 4096,       /* looked at for one link before the loop turns */
  HOLT__DAMAGES_MAX = 4096,        /* damaged entries known at a time */
  HOLT__ROOM_BYTES = 256 << 10,    /* that a commit may need besides its entries */
  HOLT__SAVE_MS = 1000             /* cursors and notes are written this much later at the latest */
};

/* One neighbour: what it sent and is not dealt with yet, in order, so that its credit comes back in order. */
struct holt__station {
  struct holt_list node;
  struct holt_link *link;         /* NULL: it is gone, and this one waits for its last runs */
  uint64_t source;                /* names it in the indexes */
  uint64_t received;              /* number of the last message */
  uint64_t consumed;              /* its credit went back up to this one */
  struct holt_list runs;          /* struct holt__inbound.of_station, by number */
  struct holt_identity *identity; /* one reference; NULL without keys */
  char name[HOLT_NAME_MAX + 1];
};

/* A run on its way in. */
struct holt__inbound {
  struct holt_list node;       /* in the journal's `inbox`, or in the checking */
  struct holt_list of_station; /* until its credit went back */
  struct holt__station *station;
  uint64_t number;
  bool is_done;  /* its credit may go back */
  bool is_proof; /* no run, but a proof that keeps its place behind the opening */
  enum holt_dag_reason reason;
  struct holt_dag_run run;
  size_t len;
  uint8_t message[];
};

/* Entries that were admitted and are not durable yet. */
struct holt__chunk {
  struct holt_list node;
  struct holt_dag_run run; /* owned */
  uint32_t skip, count, author, chain;
  uint64_t first; /* number of the first entry that counts */
  size_t bytes;
  struct holt__inbound *inbound; /* to be done when it is durable, or NULL */
};

struct holt__cursor {
  struct holt_list node;
  uint64_t position;
  bool is_changed, is_leaving; /* leaving: with the commit under way */
  char name[];
};

/* An entry whose bytes changed on the disk. */
struct holt__damage {
  struct holt_list node;
  uint64_t position, number;
  uint32_t chain;
  struct holt_dag_ref ref, before; /* it, and the nearest entry before it that is whole (number 0: none) */
  bool is_known, is_signed;        /* known: which entry it was */
  bool is_asked;                   /* the neighbours, lately */
  struct holt_writer bytes;        /* once they came */
  uint8_t signature[HOLT_DAG_SIGNATURE];
};

struct holt__note {
  struct holt_list node;
  struct holt_writer value; /* empty: to be removed */
  bool is_changed, is_leaving;
  char key[];
};

/* How far a neighbour has introduced itself. */
enum holt__heard {
  HOLT__HEARD_NOTHING,  /* our full HAVE waits */
  HOLT__HEARD_GREETING, /* or we speak first: our full HAVE has no end while it withholds authors */
  HOLT__HEARD_TIPS
};

/* What one journal knows of one neighbour. */
struct holt__exchange {
  struct holt_list node;
  struct holt__station *station;
  struct holt_dag_link *link;
  uint64_t cursor;               /* next position to look at */
  uint64_t range_next, range_to; /* what was asked for: numbers of range_chain */
  uint32_t range_chain;          /* HOLT_DAG_NO_CHAIN: none */
  bool owes_have, asks;          /* a full one; and asks for theirs */
  bool owes_horizons, owes_greeting;
  enum holt__heard heard;
  enum holt_dag_interest interest; /* by the flags of its last message */
  bool owes_end;                   /* our last full HAVE had none */
  bool was_caught_up;              /* told once a connection */
  bool may_fetch, takes_proofs, owes_proofs;
  struct holt_writer proofs_sent; /* `proof_version` + 1 of each author, 4 bytes each */
};

/* Own entries that are sealed together: hashed, linked, the last of each run signed. */
struct holt__item {
  struct holt_journal_emit *emit; /* NULL: nobody waits */
  uint8_t kind;                   /* enum holt_dag_kind */
  uint32_t offset, name_len, payload_len, key_len;
  uint64_t time_ms;
};
struct holt__batch {
  struct holt_list node;
  struct holt__item *items;
  uint32_t count, cap;
  struct holt_writer bytes; /* names, payloads and keys */
  uint64_t last;            /* number of its last entry, once sealed */
};

struct holt__sealing {
  struct holt_work work;
  struct holt_journal *journal;
  bool is_busy;
  struct holt__batch *batch;
  struct holt_dag_run runs[8]; /* the first is the opening, where there was none */
  uint32_t run_count;
  uint64_t first, opening_ms;
  struct holt_writer proof; /* for the opening; empty without keys */
  uint32_t opening_runs;    /* the runs before those of the batch */
  unsigned reloads;         /* the journal's when it began */
  uint8_t prev[HOLT_DAG_HASH];
  struct holt_dag_ref heads[HOLT_DAG_PARENTS_MAX];
  size_t head_count;
  int code;
};

struct holt__checking {
  struct holt_work work;
  struct holt_journal *journal;
  bool is_busy;
  struct holt_list items;
};

struct holt__commit {
  struct holt_kv_job job;
  struct holt_journal *journal;
  bool is_busy;
  struct holt_list chunks, mends;
  struct holt_writer authors; /* records: author number, length, bytes */
  struct holt_writer cursors; /* name and position of each that changed */
  struct holt_writer notes;
  struct holt_logstore_entry *entries; /* scratch of the worker */
  uint32_t entry_cap;
  uint64_t now_ms; /* of holt__age_stamp */
  uint64_t cut_to; /* positions below it go; 0: none */
};

/* The clock by which entries age. */
struct holt__age {
  uint64_t now_ms, opened_ms, saved_ms;
  uint64_t wall_ms, loop_ms;         /* the other clocks at `now_ms` */
  uint64_t steady_ms;                /* for how long the wall clock has made no step */
  uint64_t doubt_ms, doubt_since_ms; /* the latest downtime that was counted, and its end */
  bool owes_save;
};

/* The users' entries at the positions from `from` to before `to`. */
struct holt__tally {
  uint64_t from, to, entries, bytes;
  uint64_t saved_to;
};

/* Those among them that this folder wrote and no other holder has confirmed. */
struct holt__unshared {
  uint64_t from, to, count;
  uint64_t saved_to;
  uint64_t newest;            /* number of the last durable one in the chain of this start */
  uint64_t dropped, dropping; /* by retention: so far, and in the commit under way */
  uint64_t earlier_to;        /* our earlier chains lie below this position */
  uint64_t from_before_drop;
  bool is_confirming; /* a confirmation has yet to be counted */
  bool has_met_holder, has_warned;
  struct holt_timer timer;
};

struct holt_journal {
  struct holt_journals *all;
  struct holt_list node;
  unsigned opens; /* times it was opened and not closed */
  bool is_closing, is_dead, is_save_due;
  /* A commit has failed, with `failure`: for good, or until a retry succeeds. */
  bool is_broken, is_paused;
  struct holt_err failure;
  size_t room_wanted;     /* by a commit that met a full disk; 0 once there was room */
  bool is_repaired;       /* at this opening */
  bool knows_missing;     /* what is found to be missing now was known to be */
  struct holt_err report; /* to be told at the first turn, if its code is not 0 */
  char name[256];
  struct holt_dag_options options;
  uint8_t *authors; /* of options */
  size_t author_count;
  struct holt_identity *author_names;                      /* NULL: the option has no names */
  uint64_t keep_ms, keep_entries, keep_bytes, keep_due_ms; /* due: the next look */
  struct holt__age age;
  struct holt__tally tally;
  struct holt__unshared unshared;
  _Atomic uint32_t emit_bytes_max; /* entries of others may have HOLT_JOURNAL_ENTRY_MAX */
  char (*confirmers)[HOLT_NAME_MAX + 1];
  size_t confirmer_count;
  bool is_keep_suspended;
  struct holt_dag *dag;
  unsigned reloads; /* how often the index was made anew */
  struct holt_logstore *log;
  struct holt_crypto *seal_crypto, *check_crypto, *loop_crypto;
  struct holt_signer *chain; /* of this start */
  uint32_t self;             /* author number, UINT32_MAX before the opening */
  uint64_t tip;              /* number of the last own entry that was sealed */
  uint8_t tip_hash[HOLT_DAG_HASH];

  struct holt_list batches; /* that wait to be sealed, the last may take more */
  struct holt_list sealed;  /* batches that wait to be durable */
  struct holt_list waiting; /* emits durable here that wait for other holders */
  size_t waiting_bytes;     /* of all three */
  struct holt_list inbox;
  struct holt_list pending; /* chunks for the next commit */
  size_t pending_bytes;
  struct holt__sealing sealing;
  struct holt__checking checking;
  struct holt__commit commit;
  uint64_t durable; /* number of the last own entry that is */

  struct holt_list cursors, notes; /* cursors: all; notes: those that wait to be written */
  struct holt_timer save, keep;
  struct holt_list exchanges, damages;
  struct holt_map damaged; /* position: struct holt__damage, of `damages` or of the commit's mends */
  unsigned damages_asked;  /* asked for and not brought yet */
  bool is_damage_told;     /* that there are more than are taken up */
  struct holt_timer again; /* ask for them again */
  uint64_t again_ms;
  struct holt_post turn;         /* work put off to the end of the turn */
  struct holt_map known_authors; /* author number + 1: struct holt__author */
  struct holt_writer entry;      /* what was read last */
  struct holt_kv_key key;        /* and its key */
  uint64_t behind_event;         /* the position behind it, where no event with a key can stand */
  struct holt_writer out;        /* a message being made */
  struct holt_journal_status counts;
};

struct holt__journal_checkup {
  struct holt_health_meter meter;
  struct holt_timer timer;
  uint64_t computed; /* Number of sealings and checks that have ended. */
  uint64_t counted;  /* The same at the last sample without a write: they do not show that a write moves. */
  uint64_t compact_steps, compact_still_ms; /* The progress of a compaction, and the time without any. */
  struct holt_err stall;                    /* Its code is 0 unless the disk is stalled. */
};

/* The writes of an opening that run off the loop: see create.c. */
struct holt__creation {
  struct holt_work probe;
  struct holt_kv_job job;
  bool is_probing, is_writing;
  char name[HOLT_LOGSTORE_NAME_MAX + 1];
  struct holt_logstore *log;
  struct holt_writer view;
  uint64_t trusted_until_ms; /* Until then one opening may write on the loop: the disk has just answered. */
};

struct holt_journals {
  struct holt_env *env;
  struct holt_links *links;
  char *node_name, *directory;
  const struct holt_journals_ops *ops;
  void *arg;
  struct holt_kv *kv;
  uint32_t authors; /* its table of the names of nodes, by author */
  struct holt_signer *directory_key;
  struct holt_list journals;
  struct holt_list stations;
  struct holt_map station_by_link;
  struct holt_list compactions; /* struct holt_journal_compaction: who waits for the one under way */
  bool is_compacting;
  struct holt__journal_checkup checkup;
  struct holt__creation creation;
  bool is_damage_told;   /* of its pages */
  uint64_t bytes_before; /* it */
  uint64_t last_source;
  unsigned keys_version; /* from 1 on; it rises when the keys of the node change */
  bool is_closing, is_dead;
  struct holt_env_end end; /* while workers are at it after the death of the node */
};

/* journal.c */
struct holt_dag_ops holt__dag_ops(struct holt_crypto *crypto);
uint64_t holt__journal_wall_ms(const struct holt_journal *journal);
void holt__hex(const uint8_t *bytes, size_t len, char *out); /* 2 * len + 1 bytes */
void holt__journal_tell(struct holt_journal *journal, enum holt_journal_event event, const char *text,
                        uint64_t number, const struct holt_err *err);
/* Of a branch: the hashes of its first entry and of the other one of that number, in order of their bytes.
 * False: they cannot be had (any more). */
bool holt__journal_fork_proof(struct holt_journal *journal, uint32_t chain, uint8_t proof[2][32]);
void holt__journal_tell_fork(struct holt_journal *journal, uint32_t chain);
void holt__journal_tell_cut(struct holt_journal *journal, uint32_t author, bool is_excused);
/* Let work begin that can, at the end of this turn. */
void holt__journal_stir(struct holt_journal *journal);
int holt__journal_hash_at(void *arg, uint32_t chain, uint64_t number, uint8_t out[HOLT_DAG_HASH]);
bool holt__journal_is_idle(const struct holt_journal *journal);
/* The index anew from what is durable; what was not is gone. */
int holt__journal_reload(struct holt_journal *journal, struct holt_err *err);
/* Nobody hears of it from now on; it is freed once its workers have let go. */
void holt__journal_kill(struct holt_journal *journal);
void holt__journal_bury(struct holt_journal *journal);
void holt__journal_free(struct holt_journal *journal);

/* journals.c */
/* Close a store whose pages are damaged, so that its next opening makes it anew; false: others use it, or it
 * is in order. */
bool holt__journals_close_damaged(struct holt_journals *all);

/* stall.c */
void holt__journals_checkup_init(struct holt_journals *all);
/* Work has gone to a worker thread: watch it until it ends. */
void holt__journals_checkup_start(struct holt_journals *all);

/* commit.c */
uint32_t holt__entry_overhead(void);
/* An entry of our own that nobody waits for. */
void holt__write_own(struct holt_journal *journal, uint8_t kind, const char *name, struct holt_buf payload);
void holt__write_turn(struct holt_journal *journal);
void holt__inbound_done(struct holt__inbound *inbound);
/* The chunk, not durable yet, in which this entry lies, or NULL. */
struct holt__chunk *holt__chunk_find(struct holt_journal *journal, uint32_t chain, uint64_t number);
void holt__write_free(struct holt_journal *journal);
/* Whether enough holders have what waits for them. */
void holt__emits_look(struct holt_journal *journal);

/* notes.c */
bool holt__journal_wants_save(const struct holt_journal *journal);
void holt__kept_collect(struct holt_journal *journal);
int holt__kept_write(struct holt__commit *commit); /* on the worker */
void holt__kept_written(struct holt_journal *journal);
void holt__kept_unwritten(struct holt_journal *journal);
/* A note of `count` numbers. False: there is none, and `numbers` is unchanged. */
bool holt__numbers_load(struct holt_journal *journal, const char *key, uint64_t *numbers, size_t count);
void holt__numbers_save(struct holt_journal *journal, const char *key, const uint64_t *numbers, size_t count);

/* age.c */
void holt__age_load(struct holt_journal *journal);
/* The time of the entries of the commit that begins. */
uint64_t holt__age_stamp(struct holt_journal *journal);
/* Brings journal->age up to date, and saves it now and then. */
void holt__age_look(struct holt_journal *journal);
void holt__age_close(struct holt_journal *journal);

/* usage.c */
/* Whether a user emitted this entry, and not holt itself. */
bool holt__is_users(const struct holt_journal *journal, struct holt_buf bytes);
void holt__tally_load(struct holt_journal *journal);
void holt__tally_save(struct holt_journal *journal);
/* Counts a slice of the new entries. True: there may be more. */
bool holt__tally_count(struct holt_journal *journal);

/* unconfirmed.c */
void holt__unshared_load(struct holt_journal *journal);
/* Brings the count up to date by a slice; a timer does the rest. */
void holt__unshared_look(struct holt_journal *journal);
/* This neighbour has told what it has. */
void holt__unshared_confirm(struct holt_journal *journal, const struct holt__exchange *exchange);
void holt__unshared_will_drop(struct holt_journal *journal, uint64_t up_to);
void holt__unshared_committed(struct holt_journal *journal, int status);

/* exchange.c */
/* Begin with this neighbour; `asks`: it shall tell all it has, for it may have told us before we listened. */
void holt__exchange_open(struct holt_journal *journal, struct holt__station *station, bool asks);
void holt__exchange_close(struct holt_journal *journal, struct holt__exchange *exchange);
struct holt__exchange *holt__exchange_of(struct holt_journal *journal, const struct holt__station *station);
void holt__exchange_message(struct holt_journal *journal, struct holt__station *station, uint8_t flags,
                            struct holt_buf body, uint64_t number);
void holt__exchange_turn(struct holt_journal *journal);
void holt__exchange_admitted(struct holt_journal *journal, const struct holt_dag_admitted *admitted);
void holt__exchange_ask_again(struct holt_journal *journal, const struct holt__exchange *exchange,
                              const struct holt_dag_ref *ref, const struct holt_dag_ref *before);
/* These are durable here now. */
void holt__exchange_news(struct holt_journal *journal, const struct holt_dag_ref *refs, size_t count);
/* Everything anew, with everybody; with the neighbour of that source. */
void holt__exchange_restart(struct holt_journal *journal);
void holt__exchange_again(struct holt_journal *journal, uint64_t source);
/* A revoked proof may have a successor: everybody is to be told. */
void holt__exchange_proofs(struct holt_journal *journal);
/* Horizons here have moved: everybody is to be told. */
void holt__exchange_horizons(struct holt_journal *journal);
/* Somebody is to be told what is durable: let the commits end first. */
bool holt__exchange_wants_quiet(const struct holt_journal *journal);

/* read.c. Of a record beside the entries: appended to `out`. */
int holt__journal_record(struct holt_journal *journal, enum holt_logstore_kind kind, const char *key,
                         struct holt_writer *out);
/* An entry's bytes, appended to `out`; its position (0: it is only kept by number). Both may be NULL. */
int holt__journal_entry(struct holt_journal *journal, uint32_t chain, uint64_t number,
                        struct holt_writer *out, uint64_t *position);

/* commit.c */
/* What the index has admitted is written with the next commit, and told. `own` is the run that was offered,
 * which `inbound` brought, or NULL; `inbound` is done with once that is written, or now. */
void holt__journal_take(struct holt_journal *journal, const struct holt_dag_result *result,
                        const struct holt_dag_run *own, struct holt__inbound *inbound);

/* exchange.c: holders of 0.3.0 remember our list of folders until the connection ends. */
void holt__exchange_warn_of_lists(const struct holt_journal *journal);

/* retention.c */
/* Retention: true when the next commit drops entries. */
bool holt__keep_look(struct holt_journal *journal);
/* How fine the log store's marks must be; and look in a while, also if nothing is written until then. */
void holt__keep_marks(const struct holt_journal *journal, struct holt_logstore_options *options);
void holt__keep_changed(struct holt_journal *journal);
void holt__keep_soon(struct holt_journal *journal);
/* A message with these horizons, at most HOLT_DAG_HORIZON_REFS; sorts them. False: nothing was written. */
bool holt__keep_horizon(struct holt_journal *journal, uint8_t *refs, uint32_t count, struct holt_writer *out);
int holt__journal_horizon_told(struct holt_journal *journal, const struct holt__station *station,
                               const struct holt_dag_message *message);

/* damage.c */
/* Tell, once, if pages of the store are damaged: reading goes on, but it must be made anew. */
void holt__journals_look_damage(struct holt_journal *journal);
#define HOLT__DAMAGED_NOTE "damaged" /* positions, 8 bytes each */
/* What was found before this start and is damaged still. */
void holt__damages_load(struct holt_journal *journal);
/* The entry there is damaged: it is told, noted and asked for, unless it is known already. With
 * HOLT__DAMAGES_MAX that are known it is left for later, which is told once. */
void holt__journal_damaged(struct holt_journal *journal, uint64_t position);
/* The hash that a damaged entry must have. HOLT_ECORRUPT: not known. */
int holt__damage_hash(struct holt_journal *journal, uint32_t chain, uint64_t number,
                      uint8_t out[HOLT_DAG_HASH]);
void holt__damages_ask(struct holt_journal *journal, struct holt__exchange *exchange);
void holt__damages_look(struct holt_journal *journal, const struct holt_dag_run *run);
void holt__damages_collect(struct holt_journal *journal);
int holt__damages_write(struct holt__commit *commit); /* on the worker */
void holt__damages_settle(struct holt_journal *journal, int status);
void holt__damages_ask_again(void *journal); /* the timer's callback */
void holt__damages_free(struct holt_journal *journal);

/* rebuild.c. At the opening, with the log store open: look whether the store was made anew since the last
 * time (j->is_repaired), and if so have the log store's indexes made again. */
int holt__repair_look(struct holt_journal *journal, const struct holt_logstore_options *options,
                      struct holt_err *err);
/* Of a journal that is_repaired; `loaded`: the outcome of loading its authors. */
int holt__repair(struct holt_journal *journal, const struct holt_logstore_options *options, int loaded,
                 struct holt_err *err);

/* compact.c */
/* Nobody is told any more; the one under way ends soon. */
void holt__journals_compact_stop(struct holt_journals *all);

/* journals.c */
void holt__station_consume(struct holt__station *station);
int holt__journals_open_store(struct holt_journals *all, struct holt_err *err);
struct holt_signer *holt__journals_new_chain(struct holt_journals *all);
void holt__journals_bury(struct holt_journals *all);

/* create.c. 0: the opening can go on; HOLT_EBUSY: ask again later. */
int holt__creation_probe(struct holt_journals *all, struct holt_err *err);
int holt__creation_write(struct holt_journals *all, const char *name, struct holt_err *err);
void holt__creation_clear(struct holt__creation *creation);

/* view.c */
#define HOLT__VIEW "events"
int holt__view_query(struct holt_journals *all, struct holt_writer *sql, struct holt_err *err);
void holt__view_update(struct holt_journal *j); /* when it is opened */
int holt__view_proven(const struct holt_journals *all, struct holt_kv_txn *txn, const char *author_hex,
                      uint64_t proven_to, bool is_disputed);
int holt__view_name(const struct holt_journals *all, struct holt_kv_txn *txn, const uint8_t *author,
                    const char *node);

#endif /* HOLT_JOURNAL_IMPL_H */
