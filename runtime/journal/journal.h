/* journal.h - one journal of a node: durable, signed entries that every holder ends up with.
 *
 * A journal is a log of entries in the order in which they became durable here (their *position*, 1, 2, 3…):
 * causal order, though not the same on every holder. What a holder lacks it gets from the holders it is
 * linked to, from the first entry on or from where the last connection ended, verified, and passes it on.
 *
 * Call from the loop's thread only; no callback runs inside the call that registered it. Durations and times
 * are milliseconds. */
#ifndef HOLT_JOURNAL_JOURNAL_H
#define HOLT_JOURNAL_JOURNAL_H

#include "base/buf.h"
#include "base/err.h"
#include "base/list.h"
#include "env/env.h"
#include "net/link/link.h"

struct holt_kv; /* kv/kv.h */

/* --- All journals of a node ----------------------------------------------------------------------------- */

struct holt_journals;

enum holt_journal_event {
  HOLT_JOURNAL_ENTRIES,   /* `number`: position of the newest durable entry; told at most once a turn */
  HOLT_JOURNAL_REFUSED,   /* `text`: the node that sent it; `err`: what was wrong with it */
  HOLT_JOURNAL_FORKED,    /* `text`: the author; `number`: of the entry that exists twice */
  HOLT_JOURNAL_TRUNCATED, /* `text`: the author; `number`: its entries up to this one are not to be had any
                             more */
  HOLT_JOURNAL_DAMAGED, /* `number`: position of an entry whose bytes changed on the disk; it is fetched again
                         */
  HOLT_JOURNAL_MENDED,  /* `number`: its position */
  HOLT_JOURNAL_SYNCED,  /* `text`: we have all that this holder has told us of; once a connection */
  HOLT_JOURNAL_DISK_ERROR /* `err`; writes are refused until it is over (full, locked), or for good (I/O).
                             HOLT_ECORRUPT: pages of the store are damaged, or it was made anew for that at
                             this start, or more than 4,096 entries are damaged, and so many are taken up at
                             a time; the sentence says which */
};

struct holt_journal;
struct holt_journal_notice {
  struct holt_journal *journal;
  enum holt_journal_event event;
  const char *text; /* borrowed */
  uint64_t number;
  /* FORKED: the hashes of two entries of that number, in order of their bytes; they can be read as soon as
   * they are durable. */
  bool has_proof;
  uint8_t proof[2][32];
  struct holt_err err;
};

enum { HOLT_JOURNAL_VOTERS_MAX = 31 };

/* The voters of the cluster of which this node is a member. Borrowed until the loop turns. */
struct holt_journal_voters {
  bool is_member, has_quorum;
  size_t count;
  struct holt_journal_voter {
    const char *name;
    const struct holt_link *link; /* NULL: it is this node, or not linked. */
    bool is_self;
    bool is_old, is_new; /* Both, unless the membership is changing. */
  } list[HOLT_JOURNAL_VOTERS_MAX];
};

struct holt_journals_ops {
  void (*on_event)(void *arg, const struct holt_journal_notice *notice);
  /* The node's keys, as in transport/tls.h. Without `identity`, or if it gives NULL, the node has none. */
  const struct holt_identity *(*identity)(void *arg);
  int (*prove)(void *arg, const char *purpose, struct holt_buf statement, struct holt_writer *out);
  int (*check)(void *arg, const char *purpose, struct holt_buf statement, struct holt_buf proof,
               struct holt_signatory *out);
  bool (*is_own_proof)(void *arg, struct holt_buf proof);
  /* May be NULL. A node that is no member leaves `out` as it is. */
  void (*voters)(void *arg, struct holt_journal_voters *out);
};

/* `directory`: where the node's journals lie (made when missing); NULL: in memory. Opened with the first
 * journal. `node_name` and `directory` are copied. */
struct holt_journals *holt_journals_new(struct holt_env *env, const char *node_name, const char *directory,
                                        const struct holt_journals_ops *ops, void *arg);
/* Take nothing more; what was emitted is still written. */
void holt_journals_close(struct holt_journals *journals);
/* True once nothing is under way any more. */
bool holt_journals_are_idle(const struct holt_journals *journals);
void holt_journals_free(struct holt_journals *journals);

/* What the links tell: the node passes it on. */
void holt_journals_link_up(struct holt_journals *journals, struct holt_link *link);
void holt_journals_link_down(struct holt_journals *journals, struct holt_link *link);
void holt_journals_message(struct holt_journals *journals, struct holt_link *link,
                           const struct holt_link_message *message);
void holt_journals_room(struct holt_journals *journals);
/* The node has another certificate, other authorities or other revocation lists. */
void holt_journals_keys_changed(struct holt_journals *journals);

/* Whether each open journal can write, as holt_journal_problem judges it. */
bool holt_journals_check_writable(struct holt_journals *journals);
/* The name of a journal that the linked node `client` holds, and that could not write at that check. NULL:
 * there is none, or `member` does not store each journal that the client shares with this node. Returned. */
const char *holt_journals_referral_cause(const struct holt_journals *journals, const char *client,
                                         const char *member);
/* Whether an open journal has this node among its confirmers. */
bool holt_journals_have_confirmer(const struct holt_journals *journals, const char *node);

/* --- One journal ---------------------------------------------------------------------------------------- */

#define HOLT_JOURNALS_MAX      255        /* that one node opens */
#define HOLT_JOURNAL_ENTRY_MAX (4u << 20) /* a run of one entry, which is written and sent as a whole */

struct holt_journal_config {
  const char *name; /* 1 to 255 bytes; holders of one name exchange what they have; copied */
  /* The directory keys (see holt_journal_status.id) whose entries are taken; 0: everybody's. Copied. */
  const uint8_t (*authors)[32];
  size_t author_count;
  /* Nodes whose proven entries are taken besides: each name with its zero, and an empty one at the end. May
   * be NULL. Copied. */
  const char *author_names;
  uint32_t entry_bytes_max; /* of own entries, encoded; 0: 1 MiB; at most HOLT_JOURNAL_ENTRY_MAX */
  uint32_t take_bytes_max;  /* of any entry; 0: HOLT_JOURNAL_ENTRY_MAX, less is for tests */
  /* Keep at most so much; what is older goes. 0: no limit. */
  uint64_t keep_ms, keep_entries, keep_bytes;
  /* Names of nodes: an entry goes only when all of them have it, and without a limit as soon as they do.
   * Copied. */
  const char (*confirmers)[HOLT_NAME_MAX + 1];
  size_t confirmer_count;
  bool needs_majority; /* The same for a majority of the cluster's voters. */
  bool is_one_way;     /* send entries and take none; `authors` is ignored */
  bool can_retry;      /* the caller would rather try again later than have the loop wait for the store */
  /* With `can_retry`: a worker makes a new journal, and the opening gives HOLT_EBUSY until it is done. */
  bool has_timeout;
  bool is_keep_suspended; /* Entries age, but none is dropped. */
};

/* Open, or make, the journal; the same name gives the same one, counted: each open needs its close. Blocks
 * the loop for as long as it reads its index (a second for ten million entries at most), and once for
 * as long as it takes to read a journal that has no index of keys.
 * Errors, each with a sentence: HOLT_EINVAL (name), HOLT_ELOCKED, HOLT_EVERSION, HOLT_ECORRUPT, HOLT_EIO,
 * HOLT_ENOSPC, HOLT_EPERMISSION, HOLT_ECLOSED. With `can_retry`, if it has to write: HOLT_EBUSY while the
 * store is compacted, HOLT_EAGAIN while another program holds its write lock. */
int holt_journal_open(struct holt_journals *journals, const struct holt_journal_config *config,
                      struct holt_journal **out, struct holt_err *err);
/* Change the options of an open journal, except for `name` and `take_bytes_max`. Stored entries of authors
 * that it excludes stay. */
void holt_journal_configure(struct holt_journal *journal, const struct holt_journal_config *config);
/* Emits under way are still written, and answered. */
void holt_journal_close(struct holt_journal *journal);
/* The names of the journals that the node's folder holds, open or not: `each` for one after the other,
 * borrowed. Opens the folder; makes no journal. Errors as above. */
int holt_journals_each(struct holt_journals *journals, void (*each)(void *arg, const char *name), void *arg,
                       struct holt_err *err);
const char *holt_journal_name(const struct holt_journal *journal);

/* One emit under way. The caller owns the memory until `cb` has run or it was canceled. */
struct holt_journal_emit {
  struct holt_list node;
  /* code 0: durable here (and at `holders` others); `hash` is borrowed until return. HOLT_ENOSPC, HOLT_EIO,
   * HOLT_ELOCKED, HOLT_ECLOSED: not written, and never will be, unless `is_in_doubt`. */
  void (*cb)(void *arg, int code, const uint8_t hash[32]);
  void *arg;
  uint32_t holders;    /* how many other holders must have it on their disks before `cb` runs */
  bool needs_majority; /* So must a majority of the cluster's voters. */
  struct holt_buf key; /* what the event is about, up to 255 bytes; empty: nothing. Copied */
  /* From here on the journal's; readable while it waits. */
  uint32_t have;   /* others that have it */
  uint64_t number; /* of the entry, 0 until it has one */
  uint32_t chain;  /* Of the entry, once it waits for other holders. */
  uint8_t hash[32];
  bool is_in_doubt; /* It has failed with HOLT_EIO, but the next start may find it on the disk. */
  struct holt__batch *batch;
  uint32_t index;
};
/* Append an entry; `name` and `payload` are copied. Errors at once: HOLT_EINVAL (name of 0 or over 255
 * bytes, or such a key), HOLT_ETOOLARGE, HOLT_EDENIED, HOLT_ECLOSED, HOLT_EBUSY (64 MiB wait to be written:
 * wait for some of it). */
int holt_journal_emit(struct holt_journal *journal, struct holt_journal_emit *emit, struct holt_buf name,
                      struct holt_buf payload);
/* Let `emit` wait for the holders of a stored entry, of any author, as if it had just written that entry.
 * 0: they have it, and `cb` will not run. HOLT_EAGAIN: `cb` runs once they do. Errors: HOLT_ENOTFOUND,
 * HOLT_ECORRUPT, HOLT_EIO, HOLT_ECLOSED. */
int holt_journal_confirm(struct holt_journal *journal, struct holt_journal_emit *emit,
                         const uint8_t hash[32]);
/* Whether an emit that has not been answered is on the disk here, and waits for other holders. */
bool holt_journal_emit_is_durable(const struct holt_journal_emit *emit);
/* Forget the caller; the entry is written all the same. */
void holt_journal_emit_cancel(struct holt_journal *journal, struct holt_journal_emit *emit);

/* --- Reading -------------------------------------------------------------------------------------------- */

struct holt_journal_entry {
  uint64_t position;
  uint8_t hash[32], author[32], holder[32]; /* `holder`: the directory key that vouches for the author */
  uint64_t number;                          /* of the author's, from 1 on */
  uint64_t time_ms;                         /* by the author's wall clock, since 1970 */
  struct holt_buf key;                      /* empty: it has none; borrowed until the next call */
  struct holt_buf node, name, payload;      /* of the author's node; borrowed until the next call */
  bool is_proven;                           /* a certificate vouches for `node` */
};

/* Positions of the oldest entry kept and of the one after the newest. */
uint64_t holt_journal_first(const struct holt_journal *journal);
uint64_t holt_journal_next(const struct holt_journal *journal);
/* The first entry of an author's event (not openings and the like) at `*position` or behind it; `*position`
 * is moved behind it. HOLT_EEOF: none yet. HOLT_ECORRUPT: the entry there is damaged and was skipped; it is
 * being fetched from other holders. HOLT_EIO. */
int holt_journal_read(struct holt_journal *journal, uint64_t *position, struct holt_journal_entry *out);
/* The same without the disk, for the entries of the last commits. HOLT_EAGAIN: the entry at `*position` is
 * not in memory. What `out` borrows lasts until the loop turns. */
int holt_journal_read_tail(struct holt_journal *journal, uint64_t *position, struct holt_journal_entry *out);

/* Events that a worker has read. A page has a bounded size, so it may end before `to`, even without events.
 */
struct holt_journal_page;
struct holt_journal_query {
  uint64_t from, to; /* Positions; `from` is below `to`, which is not read. */
  size_t count_max;
  bool has_names;
  struct holt_buf names; /* With `has_names` the wanted ones, each after a byte with its length. Copied. */
  struct holt_buf key;   /* Empty: any. Copied. */
};
/* Begin to read. `cb` runs once the page is done, unless it is freed before that or the node has closed. */
struct holt_journal_page *holt_journal_page_read(struct holt_journal *journal,
                                                 const struct holt_journal_query *query,
                                                 void (*cb)(void *arg), void *arg);
/* A page without events, for which the worker looks up an entry of an author. holt_journal_find_number then
 * finds it in the system's cache. NULL: that function will not wait for a disk. */
struct holt_journal_page *holt_journal_page_locate(struct holt_journal *journal, const uint8_t author[32],
                                                   uint64_t number, void (*cb)(void *arg), void *arg);
/* Whether pages are late because of the disk, and not because the loop was busy. */
bool holt_journal_is_read_slow(const struct holt_journal *journal);
bool holt_journal_page_is_done(const struct holt_journal_page *page);
/* The event `index` of a page that is done; `out` borrows from the page. False: there are no more. */
bool holt_journal_page_entry(struct holt_journal *journal, const struct holt_journal_page *page, size_t index,
                             struct holt_journal_entry *out);
/* `*position` is where reading goes on. Errors tell why the entry there was not read. HOLT_EBUSY: retention
 * is dropping it, or has done so. HOLT_ECORRUPT: holt_journal_read names the damage and begins its repair.
 * HOLT_EIO. */
int holt_journal_page_end(struct holt_journal *journal, const struct holt_journal_page *page,
                          uint64_t *position);
/* At any time, also after the journal has closed. NULL is allowed. */
void holt_journal_page_free(struct holt_journal_page *page);

/* The first position from this one on whose entry may have that key: read it to know. */
uint64_t holt_journal_find_key(struct holt_journal *journal, struct holt_buf key, uint64_t position);
/* Which entry it is that is damaged at this position, as far as that is known. */
struct holt_journal_damage {
  uint8_t author[32], hash[32];
  uint64_t number; /* of the author's; 0: nothing is known */
  bool has_hash;   /* its neighbours name it */
};
/* False: none is known to be damaged there. */
bool holt_journal_damage(const struct holt_journal *journal, uint64_t position,
                         struct holt_journal_damage *out);
/* An entry of another author that the author of the entry read last had seen, where that was news. `index`
 * from 0; false behind the last. */
struct holt_journal_parent {
  uint8_t author[32], hash[32];
  uint64_t number;
};
bool holt_journal_parent(struct holt_journal *journal, size_t index, struct holt_journal_parent *out);
/* The position of an entry, HOLT_ENOTFOUND. */
int holt_journal_find(struct holt_journal *journal, const uint8_t hash[32], uint64_t *position);
/* The position of the author's entry of that number. `author` may be a beginning of at least 4 bytes of its
 * key, if only one author begins so (HOLT_ECONTENDED). */
int holt_journal_find_number(struct holt_journal *journal, struct holt_buf author, uint64_t number,
                             uint64_t *position);
/* The position of the first entry whose time is at least `time_ms`, whatever the clocks of its author and the
 * others did; holt_journal_next when there is none. (Should an entry that retention dropped have had a time
 * of the future, it is a binary search: exact where clocks agree, close elsewhere.) */
uint64_t holt_journal_find_time(struct holt_journal *journal, uint64_t time_ms);

/* Named cursors: positions kept with the journal. Moved in memory at once, on the disk with the next commit,
 * within a second at the latest, and at close. HOLT_ENOTFOUND: there is none of that name. */
int holt_journal_cursor(struct holt_journal *journal, const char *name, uint64_t *position);
void holt_journal_set_cursor(struct holt_journal *journal, const char *name, uint64_t position);
/* Retention without a limit waits for each cursor that was used or moved since the opening, and for the
 * others during the first minute. A cursor that was never moved is awaited at `position`, and still not
 * found. */
void holt_journal_use_cursor(struct holt_journal *journal, const char *name, uint64_t position);
/* It also waits for a consumer group, whose position is kept in memory only, until a minute after it has
 * left. */
void holt_journal_move_group(struct holt_journal *journal, const char *id, uint64_t position);
void holt_journal_leave_group(struct holt_journal *journal, const char *id);
/* Small texts kept with the journal (its schema, known peers): `value` len 0 removes. Written like cursors.
 */
int holt_journal_note(struct holt_journal *journal, const char *key, struct holt_writer *out);
void holt_journal_set_note(struct holt_journal *journal, const char *key, struct holt_buf value);

/* --- Looking -------------------------------------------------------------------------------------------- */

struct holt_journal_author {
  uint8_t key[32], holder[32];
  char node[HOLT_NAME_MAX + 2];
  uint64_t number;  /* of its last entry here */
  uint64_t horizon; /* entries up to this one are gone; 0: none */
  uint8_t tip[32];
  bool is_forked, is_self;
  bool has_proof; /* of a fork: hashes of two entries of number `proof_number`; not below the horizon */
  uint64_t proof_number;
  uint8_t proof[2][32];
};
size_t holt_journal_author_count(const struct holt_journal *journal);
/* `index` from 0; false behind the last. */
bool holt_journal_author(struct holt_journal *journal, size_t index, struct holt_journal_author *out);

/* What the index in memory knows of an author. Unlike holt_journal_author, it never needs the disk. */
struct holt_journal_tip {
  uint8_t key[32];
  size_t index;             /* For holt_journal_author. */
  uint64_t number, horizon; /* As in struct holt_journal_author. */
  uint64_t excused;         /* A neighbour has dropped its entries up to this number; 0: none has. */
  uint64_t revision;        /* It rises with each change of any author, for as long as the journal is open. */
  bool is_forked;
};
/* False: the author is unknown. */
bool holt_journal_tip(struct holt_journal *journal, const uint8_t key[32], struct holt_journal_tip *out);
/* Whether the node of that name may have entries of this author which are not here. False: it is no linked
 * holder, or has not told what it has. A one-way journal does not keep track of that. */
bool holt_journal_holder_has_more(const struct holt_journal *journal, const char *node, const uint8_t key[32],
                                  bool *has_more);
/* Fill `out` with the authors whose revision is above `since`, the lowest first. Returns how many. */
size_t holt_journal_tips(struct holt_journal *journal, uint64_t since, struct holt_journal_tip *out,
                         size_t max);
/* The field `holders` of the status, whose cost does not depend on the number of authors. */
uint32_t holt_journal_holder_count(const struct holt_journal *journal);

struct holt_journal_status {
  uint8_t id[32];                         /* the public key of this data directory */
  uint64_t first, next;                   /* positions */
  uint64_t entries, bytes;                /* kept here; bytes on the disk, of all journals of the directory */
  uint64_t bytes_free;                    /* of these, what a compaction gives back at least */
  uint64_t emitted, received, duplicates; /* since the start */
  uint64_t branches_refused;              /* runs that would have begun one branch too many of their author */
  uint64_t refused, penned, pen_evicted, forks, damaged, commits;
  uint64_t unshared;                 /* users' entries of this directory that no other holder has confirmed */
  uint64_t dropped_unshared;         /* such entries that retention has dropped */
  uint32_t holders, holders_in_step; /* linked now; of these with all that we have */
  bool is_full;                      /* the disk is */
};
void holt_journal_status(struct holt_journal *journal, struct holt_journal_status *out);
/* Why retention or an emit waits for a majority of the voters; "" if neither does. */
void holt_journal_majority_problem(const struct holt_journal *journal, char out[256]);
/* The name of a linked holder that does not count because it has no data directory; or NULL. Borrowed until
 * the loop turns. */
const char *holt_journal_uncounted_holder(const struct holt_journal *journal);
#define HOLT_JOURNAL_HINT_BYTES 512
/* What retention waits for before it frees space on a full disk, and what to do; "" without retention. */
void holt_journal_room_hint(struct holt_journal *journal, char out[HOLT_JOURNAL_HINT_BYTES]);
/* Why no replica exchanges with this node; NULL if its certificate allows that. The text is static. */
const char *holt_journal_denial(const struct holt_journal *journal);
/* Why the journal cannot write; NULL if its last commit succeeded, or the cause has gone. After a full disk
 * this tries whether there is room. Borrowed until the loop turns. */
const struct holt_err *holt_journal_problem(struct holt_journal *journal);

/* One compaction under way. The caller owns the memory until `cb` has run or it was canceled. */
struct holt_journal_compaction {
  struct holt_list node;
  /* code 0: `freed` bytes of the disk were given back. Else, with a sentence, what holt_kv_compact says: but
   * for HOLT_EIO nothing has changed. */
  void (*cb)(void *arg, const struct holt_err *err, uint64_t freed);
  void *arg;
};
/* Give the disk back what deleted entries took: the file of all journals of this directory is written anew.
 * Reading goes on meanwhile, what is emitted or received is written afterwards. A caller that finds one
 * under way is told with it. HOLT_ECLOSED; HOLT_EIO: see HOLT_JOURNAL_DISK_ERROR. */
int holt_journal_compact(struct holt_journal *journal, struct holt_journal_compaction *compaction);
void holt_journal_compact_cancel(struct holt_journal_compaction *compaction);

/* Look at entries from `*position` on, at most `max` of them: bytes, hash, links to what came before,
 * signatures. `*position` is moved; HOLT_EEOF at the end. HOLT_ECORRUPT with a sentence for the first that is
 * wrong, `*position` behind it. */
int holt_journal_verify(struct holt_journal *journal, uint64_t *position, size_t max, struct holt_err *err);

#endif /* HOLT_JOURNAL_JOURNAL_H */
