/* collections.h - shared objects as one deterministic machine.
 *
 * Every member applies the same commands in the same order and holds the same objects: commands go in as
 * bytes, answers come out as bytes, nothing else is looked at; no clock, no chance, no order of a hash table.
 * Values are bytes that the machine only compares. An object comes to be with the first command that names
 * it, and ends with HOLT_OP_DESTROY; a semaphore ends when it has no holder and no waiter. Each of its
 * entries carries the revision (log index) that last touched it.
 *
 * A snapshot is frozen in an instant and written out in pieces, a restore takes pieces and proves itself by
 * the state's hash. Memory running out ends the process: commands are bounded before they are proposed. */
#ifndef HOLT_COLLECTIONS_COLLECTIONS_H
#define HOLT_COLLECTIONS_COLLECTIONS_H

#include "base/buf.h"
#include "base/err.h"
#include "base/list.h"
#include "objects/collections/tree.h"

struct holt_collections;
/* The kinds and policies of a machine: see model.h. A model is a constant, and is never copied. */
struct holt_data_model;
/* Maps, records, emitters, counters, semaphores and remote maps, without policies. */
extern const struct holt_data_model holt_plain_model;

/* Logs and snapshots contain the numbers of kinds, operations and conditions. So this header assigns them
 * all, also those that a layer above implements. */
enum holt_kind {
  HOLT_KIND_MAP = 1,
  HOLT_KIND_QUEUE,
  HOLT_KIND_RECORD,
  HOLT_KIND_EMITTER,
  HOLT_KIND_COUNTER,
  HOLT_KIND_SEMAPHORE,  /* a lock is one of limit 1 */
  HOLT_KIND_REMOTE_MAP, /* its entries live in a store outside of the cluster */
  HOLT_KINDS
};

/* "map", "queue" …; NULL for a number that is none. */
const char *holt_kind_name(uint8_t kind);

/* numbers[HOLT_FENCE] of every object: the highest fencing token of any write to it. */
enum { HOLT_SIDES = 4, HOLT_NUMBERS = 4, HOLT_FENCE = 3, HOLT_TALLIES = 11 };
/* The side of a map or record with the keys that HOLT_OP_INITIAL has seen; their values are empty. */
enum { HOLT_SIDE_INITIAL = 1 };

/* The side of a map with the keys of its leased entries: see leases.c. */
enum { HOLT_SIDE_LEASED = 2 };

/* The side of a semaphore with its waiters, by ticket. */
enum { HOLT_SIDE_WAITERS = 0 };

/* One shared object. Owned by the machine; any entry may end it: see holt_collections_ended. */
struct holt_object {
  char name[256];
  uint8_t kind;                  /* enum holt_kind */
  const struct holt__kind *type; /* The descriptor of its kind: kind.h. */
  const void *policy;            /* From the model, or NULL: model.h. */
  uint64_t number;               /* in order of creation, from 0; never given twice */
  uint64_t revision;             /* of the last change */
  uint64_t made_at;              /* The revision that has made it, or 0 if it comes from a snapshot. */
  struct holt_buf options;       /* what all members must agree on: codecs and the like; opaque */
  /* Map, record: key to value. Queue: its ready jobs, see jobs/format/record.c. Emitter: the event's name,
   * a zero byte, the member's id (eight bytes, big-endian) to its metadata. */
  struct holt_tree tree;
  uint64_t head, tail; /* queue: the next position to pop and to push */
  /* Further state of a kind; its file in collections/ documents the layout. */
  struct holt_tree sides[HOLT_SIDES];
  uint64_t numbers[HOLT_NUMBERS];
  struct holt_tree due;           /* its deadlines, see due.c */
  uint64_t due_ms;                /* the first of them; 0: none */
  struct holt_tree index;         /* what a kind derives from the above; in no snapshot and no hash */
  uint64_t tallies[HOLT_TALLIES]; /* the same */
  struct holt_tree to_finalize;   /* derived too: see finalizer.c */
  uint64_t to_finalize_hash;
  void *statistics;              /* Owned, or NULL: what its kind has measured at this member. */
  uint64_t identity, items_hash; /* the machine's own: parts of the state's hash */
  uint32_t watchers;             /* how many want its changes told: see holt_collections_on_change */
  uint64_t lineage;              /* see holt_object_lineage */
  int64_t size_beside;           /* what its sides add to holt_object_size */
  uint64_t counted_hash;         /* what it has added to the machine's `hash` */
  uint64_t counted_bytes;        /* its share of holt_collections_bytes */
  size_t leases;                 /* how many of the fences that are held are its own: fence.c */
  size_t place;                  /* in the machine's list */
  struct holt_object *same_hash; /* the next object whose name has the same hash */

  struct holt_list activity; /* in the list of busy or of idle objects: catalog.h */
  bool is_busy;
  uint64_t bound;          /* Derived by its kind: the most items that it accepts, or 0 for no limit. */
  uint64_t listed_bytes;   /* the memory of that part of `index` which is the same at all members */
  uint64_t searched_bytes; /* a further such part, which counts from version 6 on */
};

struct holt_collections *holt_collections_new(const struct holt_data_model *model);
/* With millions of entries that takes long: see holt_collections_free_some. */
void holt_collections_free(struct holt_collections *c);
/* Free a bounded piece of it (about 256 nodes of its trees). False: all of it is gone, `c` too. Once begun,
 * `c` is good for nothing else. */
bool holt_collections_free_some(struct holt_collections *c);

/* --- Commands ------------------------------------------------------------------------------------------ */

enum holt_op {
  HOLT_OP_SET = 1,   /* key value         -> DONE, what was there */
  HOLT_OP_INSERT,    /* key value         -> DONE, or REFUSED and what is there */
  HOLT_OP_UPDATE,    /* key value         -> DONE and what was there, or REFUSED when nothing is */
  HOLT_OP_UPDATE_IF, /* key value expected -> DONE, or REFUSED and what is there */
  HOLT_OP_REMOVE,    /* key               -> DONE and what was there, or REFUSED */
  HOLT_OP_REMOVE_IF, /* key expected      -> DONE, or REFUSED and what is there */
  HOLT_OP_CLEAR,     /*                   -> DONE */
  HOLT_OP_PUSH,      /* value             -> DONE */
  HOLT_OP_POP,       /*                   -> DONE and the item, or REFUSED when empty */
  HOLT_OP_WITHDRAW,  /* key: a member's id, eight bytes big-endian -> DONE; all its subscriptions go */
  HOLT_OP_TOUCH,     /* key, ttl, flags  -> DONE, or REFUSED when there is no entry: see enum holt_touch */
  /* Items that are leased, see jobs/. A `job` is the job number that a put or a reserve returned, a `fence`
   * the fencing token of the reserve; times are milliseconds. */
  HOLT_OP_PUT, /* value, delay, priority, remember; key, id -> DONE, or REFUSED: the id is known; the job */
  HOLT_OP_RESERVE, /* visibility, attempts, backoff_min, backoff_max, pace (see jobs.h), holder; dead -> DONE
                    * and the job, or REFUSED and how long to wait at least; HOLT_JOB_NONE: wrong stamp.
                    * From version 4 on, a zero byte and the name of the worker may follow `dead` */
  HOLT_OP_ACK,     /* job, fence        -> DONE, or REFUSED: the lease is lost */
  HOLT_OP_NACK,    /* job, fence, delay, flags; error, traceback -> the same: enum holt_nack */
  HOLT_OP_EXTEND,  /* job, fence, visibility -> the same */
  HOLT_OP_PAUSE,   /* 1 or 0            -> DONE: no job is reserved while the queue is paused */
  HOLT_OP_COUNT_ADD, /* number           -> DONE and the sum, eight bytes; REFUSED and what is there: out of
                        range */
  HOLT_OP_COUNT_SET, /* number           -> DONE and the previous number, eight bytes */
  /* A `ticket` is the number that an acquire returned; times are milliseconds. */
  HOLT_OP_ACQUIRE, /* ttl, wait, limit, holder; text -> DONE, or REFUSED; {ticket, fence, end of the lease}
                    * u64 each: fence 0: it waits for its turn */
  HOLT_OP_RENEW,   /* ticket, ttl        -> DONE and the fence, or REFUSED: it is lost */
  HOLT_OP_RELEASE, /* ticket             -> DONE, or REFUSED: it was lost */
  HOLT_OP_FENCE,   /* token              -> DONE: stores the token; used with the condition HOLT_IF_FENCE */
  /* Operations for a store outside of the cluster, see remote_map.c. Answers are numbers of eight bytes,
   * big-endian. */
  HOLT_OP_REMOTE_ASK,    /* value; enum holt_remote_flag -> DONE and its index, or REFUSED and an enum
                          * holt_remote_refusal */
  HOLT_OP_REMOTE_TELL,   /* an identity, in case the map has none; listeners get the waiting operations again
                          * -> DONE, {identity, the step the store must have, the first index that waits or
                          * will} */
  HOLT_OP_REMOTE_DONE,   /* value; index -> DONE, or REFUSED: another operation is the first in the queue */
  HOLT_OP_REMOTE_LOST,   /* index        -> the same: the store has lost completed operations */
  HOLT_OP_REMOTE_RESULT, /* index        -> DONE and its result, or REFUSED and an enum holt_remote_refusal */
  HOLT_OP_RETRY, /* of a queue: at most so many; from, or all -> DONE and how many dead letters went back into
                  * the queues they came from, REFUSED: none */
  HOLT_OP_DESTROY,      /* of every kind      -> DONE, or REFUSED: the object did not exist */
  HOLT_OP_INITIAL,      /* key value          -> as INSERT, the first time for a key; after that REFUSED */
  HOLT_OP_MARK_INITIAL, /* key           -> DONE: HOLT_OP_INITIAL of this key is refused from now on */
  HOLT_OP_PUT_AT,       /* as HOLT_OP_PUT, with a time of day (since 1970) in place of the delay */
  HOLT_OP_CANCEL,       /* job; id -> DONE, or REFUSED: there is no such job; see holt_queue_find */
  HOLT_OP_PROMOTE,  /* job; id -> DONE: its delay is over, or REFUSED: there is no such job with a delay */
  HOLT_OP_PUT_BACK, /* value, job, priority, attempts, delay, time of day, age; key, id, error, traceback,
                     * from
                     * -> DONE and the job: the given number, unless the queue has given that one before */
  HOLT_OP_REMEMBER, /* job, time; id -> DONE: a put of this id is refused for so long. From version 4 on, time
                     * 0 after an operation that was done frees an id that has no job */
  HOLT_OP_SKIP_TO,  /* job -> DONE: the next job gets at least this number */
  HOLT_OP_CONFIGURE, /* enum holt_queue_option, its number or HOLT_JOB_NONE; dead -> DONE, or REFUSED: the
                      * queue has stored the same */
  HOLT_OP_PAUSE_FOR, /* time -> DONE: the pause ends then, or REFUSED: a longer pause is under way */
  HOLT_OP_PUT_FOR,   /* value, delay, priority, remember, time of day; key, id, tenant -> as HOLT_OP_PUT */
  /* 1 or 0, time (0: no end); tenant -> DONE, or REFUSED: it is not paused, or already for longer */
  HOLT_OP_PAUSE_TENANT,
  HOLT_OP_PUT_BACK_FOR, /* as HOLT_OP_PUT_BACK, with the tenant as a further text */
  HOLT_OP_FINISH,       /* value, job, fence; why there is no value -> as HOLT_OP_ACK, with a result */
  HOLT_OP_KEEP,   /* value, job, whether it failed, time; id, error -> DONE: a result is kept for so long */
  HOLT_OP_FAIL,   /* job, fence; error, traceback, dead -> as HOLT_OP_NACK of a last attempt. `dead` takes the
                   * letter if the lease names no queue for it */
  HOLT_OP_RECALL, /* time since its start, duration; node, worker, error -> DONE: the job that the previous
                   * operation has put back has had this attempt */
  HOLT_OP_UNRESERVE, /* the revision of a reserve, the end of its lease -> DONE: the job is given back
                      * untried, or REFUSED: there is none */
  HOLT_OP_REPLY_TO,  /* a queue -> DONE: the end of the job that the previous operation has put is reported
                      * to that queue; REFUSED: no job was put */
  HOLT_OP_PROGRESS,  /* job, fence -> as HOLT_OP_ACK: the attempt under way counts as the job's first */
  HOLT_OP_SNOOZE_AT, /* job, fence, time of day -> as HOLT_OP_NACK of an untried job, which waits until then
                      */
  HOLT_OP_SNOOZE_WITHIN, /* job, fence, time of day, delay -> the same, but it waits at most for the delay */
  /* whether a member sends it; dead, numbers, node (jobs/format/forms.h) -> DONE, or REFUSED: nothing is new
   */
  HOLT_OP_DECLARE,
  HOLT_OP_DECLARE_BACK, /* the digests of an export -> DONE */
  HOLT_OP_RETRY_ONE,    /* job; from -> DONE: this ready dead letter has gone back, or REFUSED */
  HOLT_OP_REPLACE,  /* time, job -> as HOLT_OP_CLEAR and HOLT_OP_SKIP_TO. The replies of the removed jobs are
                     * held back for that time, because an import may bring these jobs back */
  HOLT_OP_IDENTIFY, /* job, count, origin number or HOLT_JOB_NONE, time; worker id, idempotency key -> DONE:
                     * the next `count` jobs that the command pushes or puts back get the numbers from `job`
                     * on, if these are free. The time of HOLT_OP_REPLACE begins again; with a count of 0 it
                     * ends */
  /* attempts, has back-off, its min, max; reply, dead, idempotency key -> as HOLT_OP_REPLY_TO:
   * jobs/format/terms.h
   */
  HOLT_OP_OWN,
  HOLT_OP_PARK, /* as HOLT_OP_FAIL, but the dead letter keeps the job's key: see jobs/lifecycle/park.h */
  HOLT_OP_PICK, /* letter; its queue -> DONE, or REFUSED: that is no ready dead letter of this queue. The
                 * HOLT_OP_RESERVE after it moves the letter back and leases that job, or none */
  /* value, offset, stride, count; key -> DONE, or REFUSED: the entry lacks these places. For each refused one
   * of the command's first `count` operations, the value overwrites the entry at offset + index * stride. */
  HOLT_OP_NOTE_REFUSALS,
  /* ttl, wait, limit, holder, ticket or 0; text -> as HOLT_OP_ACQUIRE, but the waiter has a lease of ttl too.
   * With a ticket it returns to that position in the queue; REFUSED with ticket 0: no such one was given. */
  HOLT_OP_WAIT,
  HOLT_OP_KEEP_WAITING, /* ticket, ttl -> DONE: the lease of the waiter is renewed, or REFUSED: it has none */
  HOLT_OP_PUT_UNTIL, /* as HOLT_OP_PUT_FOR, with a further number: the time of day at which the job expires */
  /* As HOLT_OP_IDENTIFY, with two further numbers, each 0 for none: the nonce of the first job, from which
   * the others count on, and the time of day at which the first job expires. `job` may be HOLT_JOB_NONE. */
  HOLT_OP_DESCRIBE,
  /* As the operations without _MORE, for the second page of options. They take no text for `dead`. */
  HOLT_OP_CONFIGURE_MORE,
  HOLT_OP_DECLARE_MORE,
  HOLT_OP_DECLARE_BACK_MORE,
  HOLT_OP_UPDATE_VALUE, /* key value -> as HOLT_OP_UPDATE, but the entry keeps its expiry */
  /* ticket; key -> always REFUSED, because the map does not change: see turns.h */
  HOLT_OP_ASK_TURN,
  HOLT_OP_END_TURN,
  /* whether it declares, whether a member sends it; options, node -> as HOLT_OP_CONFIGURE or HOLT_OP_DECLARE.
   * Each option is its number u8, from HOLT_OPTION_MAX_JOBS on, and its value u64. A configure has one. */
  HOLT_OP_SET_OPTIONS,
  HOLT_OP_LEASE, /* key, fence, flags -> as HOLT_OP_TOUCH: the entry expires when this hold of a lock ends */
  HOLT_OPS
};

enum holt_remote_flag {
  HOLT_REMOTE_WRITES = 1,
  HOLT_REMOTE_CLEARS = 2, /* and so resets a map whose store lost data */
};

enum holt_remote_refusal {
  HOLT_REMOTE_BUSY = 1, /* too many wait already */
  HOLT_REMOTE_IS_LOST,
  HOLT_REMOTE_WAITS,
  HOLT_REMOTE_FORGOTTEN, /* it was done, but its result is not kept */
};

/* An entry of a map expires `ttl` milliseconds after this; 0: never. Other writes clear the expiry,
 * except HOLT_OP_UPDATE_VALUE. */
enum holt_touch {
  HOLT_TOUCH_WRITTEN = 1, /* only if the operation before this one, of the same command, was done */
};

enum holt_nack {
  HOLT_NACK_BACKOFF = 1, /* the delay is the back-off of the lease, doubled with each attempt */
  HOLT_NACK_UNTRIED = 2, /* the attempt does not count: the job was not run */
  HOLT_NACK_EXPIRED = 4, /* the worker's time of day is past the job's expiry: the job ends */
};

/* The fields of an operation on the wire, in this order: key, value, expected, then its numbers, then its
 * texts. */
enum holt_op_field { HOLT_HAS_KEY = 1, HOLT_HAS_VALUE = 2, HOLT_HAS_EXPECTED = 4 };
enum { HOLT_OP_NUMBERS_MAX = 6, HOLT_OP_TEXTS_MAX = 6 };

/* The meaning of a result's value. */
enum holt_result_type {
  HOLT_RESULT_VALUE, /* one of the object's values */
  HOLT_RESULT_FOUND, /* the same, but returned only if the operation was refused */
  HOLT_RESULT_BYTES, /* bytes that the kind defines */
};

/* One operation, for code that writes commands. `version`: the first cluster version that supports it. */
struct holt_op_shape {
  const char *name; /* in scripts and in the shell */
  uint8_t op, fields, numbers, texts, version;
  enum holt_result_type result;
};

/* The operation `op` of a kind; NULL when the kind does not have it. */
const struct holt_op_shape *holt_op_shape(const struct holt_data_model *model, uint8_t kind, uint8_t op);
/* The form of an object's content, for code that works with several kinds: transactions, the shell. */
enum holt_form { HOLT_FORM_OWN, HOLT_FORM_ENTRIES /* values under keys */, HOLT_FORM_ITEMS /* in order */ };
enum holt_form holt_kind_form(uint8_t kind);
/* The first cluster version that supports this kind. */
uint8_t holt_kind_version(uint8_t kind);

struct holt_op_args {
  struct holt_buf key, value, expected;
  uint64_t numbers[HOLT_OP_NUMBERS_MAX];
  struct holt_buf texts[HOLT_OP_TEXTS_MAX]; /* at most HOLT_KEY_MAX bytes each */
};

enum holt_condition {
  HOLT_IF_ABSENT = 1, /* key */
  HOLT_IF_EQUAL,      /* key value */
  HOLT_IF_REVISION,   /* key revision: there, and not touched since */
  HOLT_IF_UNCHANGED,  /* revision: the whole object has not been touched since; 0: it does not exist */
  HOLT_IF_FENCE,      /* revision: this fencing token is not stale, see fence.c; from version 2 on */
  HOLT_IF_LEASED,     /* key: a job u64; revision: the fence of its present lease; from version 3 on */
  HOLT_IF_FITS,       /* revision: this signed number can be added to the counter; from version 4 on */
  HOLT_IF_RANGE,      /* value: a range of keys is as it was read, see range_read.h; from version 5 on */
  HOLT_IF_NOT_DEAD,   /* key: id; revision: number: the job is no dead letter; from version 5 on */
  HOLT_IF_NO_JOB,     /* key: id: the queue has no such job, nor its dead letter; from version 6 on */
  HOLT_IF_HELD,       /* revision: a holder of any lock has this fence; from version 8 on */
  HOLT_CONDITIONS
};

/* The first cluster version that supports this condition. */
uint8_t holt_condition_version(uint8_t type);

enum { HOLT_COMMAND_OBJECTS_MAX = 255, HOLT_KEY_MAX = 65535 };

/* Written in this order: begin, objects, conditions, operations, end. All holds or nothing is done: when a
 * condition fails no operation runs. A command creates the objects that it names; from version 3 on not those
 * for which it has only conditions and refused operations. */
struct holt_command {
  const struct holt_data_model *model;
  struct holt_writer *out;
  size_t conditions_at, ops_at; /* where the counts stand */
  uint32_t objects, conditions, ops;
  uint8_t kinds[HOLT_COMMAND_OBJECTS_MAX];
};

/* `is_silent`: the changes are not told to listeners. */
void holt_command_begin(struct holt_command *command, const struct holt_data_model *model,
                        struct holt_writer *out, bool is_silent);
/* Name an object; returns the number by which conditions and operations mean it. `name`: 1 to 255 bytes. */
uint8_t holt_command_object(struct holt_command *command, uint8_t kind, const char *name,
                            struct holt_buf options);
void holt_command_condition(struct holt_command *command, uint8_t object, uint8_t type, struct holt_buf key,
                            struct holt_buf value, uint64_t revision);
void holt_command_op(struct holt_command *command, uint8_t object, uint8_t op, struct holt_buf key,
                     struct holt_buf value, struct holt_buf expected);
/* The same for an operation of any shape: only the arguments of its shape are used. */
void holt_command_op_args(struct holt_command *command, uint8_t object, uint8_t op,
                          const struct holt_op_args *args);
void holt_command_end(struct holt_command *command);

/* A command may carry a trace context for each operation that adds a job. Contexts are optional: a command
 * means the same without them, so they are dropped where they do not fit or are not understood. */
enum { HOLT_CONTEXT_VERSION = 6, HOLT_CONTEXT_MIN = 25, HOLT_CONTEXT_MAX = 25 + 512 /* bytes */ };
bool holt_context_is_valid(struct holt_buf bytes);
/* Add one to the ended command that is all of `out`, for its operation number `op`, from 0. The numbers must
 * rise from call to call. `context` is copied; a malformed one is ignored. */
void holt_command_add_context(struct holt_writer *out, uint32_t op, struct holt_buf context);
bool holt_command_has_contexts(struct holt_buf command);
/* The length of a command without its contexts. */
size_t holt_command_bare_len(struct holt_buf command);
/* Remove the contexts in place, and return that length. */
size_t holt_command_drop_contexts(uint8_t *command, size_t len);

/* A command may ask that its answer omit the values which it overwrites or removes under keys. This is a
 * hint, which is dropped where it is not understood: so its sender must ignore such values. */
enum { HOLT_OMIT_OLD_VERSION = 8 };
void holt_command_set_omit_old(uint8_t *command, size_t len, bool omits_old);

/* A command that pops ends with the cluster's time of day, so that it takes no job which has expired. The
 * member that proposes it adds that time, after any contexts. */
enum { HOLT_COMMAND_TIME_VERSION = 6, HOLT_COMMAND_TIME_BYTES = 8 };
/* `each` gets the name of the queue of each pop. */
void holt_command_pops(const struct holt_data_model *model, struct holt_buf command,
                       void (*each)(void *arg, struct holt_buf queue), void *arg);
bool holt_command_has_time(struct holt_buf command);
/* In milliseconds since 1970; 0: it has none. */
uint64_t holt_command_time_ms(struct holt_buf command);
/* `len` includes the HOLT_COMMAND_TIME_BYTES at the end, which this overwrites. */
void holt_command_set_time(uint8_t *command, size_t len, uint64_t wall_ms);

/* Whether it is a command, and the first object that it names is of this kind. */
bool holt_command_is_for(const struct holt_data_model *model, struct holt_buf command, uint8_t kind);
/* The version of the shared objects that a command needs, its contexts aside; 0: it is no command. */
uint8_t holt_command_version(const struct holt_data_model *model, struct holt_buf command);
/* Whether it reports on a leased job, or on an operation of a remote map: the work is lost without it. */
bool holt_command_records_work(const struct holt_data_model *model, struct holt_buf command);
/* Whether it refers to a lease: a place of a semaphore by its ticket, a lock's hold by its fence, or a job by
 * its number and fence. */
bool holt_command_has_lease(const struct holt_data_model *model, struct holt_buf command);
/* Whether it only stores values under keys, so that its answer hands nothing
 * over. Members must agree on this: a change needs a new version. */
bool holt_command_only_stores(const struct holt_data_model *model, struct holt_buf command);
/* The mean size of the entries or ready jobs of its first object, one of which its answer may hold. */
size_t holt_command_item_bytes(struct holt_collections *c, struct holt_buf command);

/* What the member that proposes a command needs to know of it. */
enum holt_command_class {
  HOLT_COMMAND_INVALID,
  HOLT_COMMAND_PLAIN,
  HOLT_COMMAND_POP, /* It needs the time of day. */
  /* One put, or one acknowledgement with any reserves, without conditions. It may share a log entry. */
  HOLT_COMMAND_SHAREABLE,
};
/* A command that names no queue is plain, and is not checked. */
enum holt_command_class holt_command_classify(const struct holt_data_model *model, struct holt_buf command);
/* Check a command, and tell the names of the objects that it touches until `each` returns false. */
enum holt_command_class holt_command_names(const struct holt_data_model *model, struct holt_buf command,
                                           bool (*each)(void *arg, struct holt_buf name), void *arg);

/* --- Applying and answers ------------------------------------------------------------------------------ */

/* The version that all members support. Operations and kinds of later versions are invalid (HOLT_EINVAL), as
 * they are to members that do not support them: ask holt_cluster_knows before you propose. 1 at first; it
 * never decreases. Part of the state. */
enum { HOLT_COLLECTIONS_VERSION = 8 };
void holt_collections_set_version(struct holt_collections *c, uint8_t version);
uint8_t holt_collections_version(const struct holt_collections *c);

/* The entry at log index `revision` has the time stamp `now_ms` (see struct holt_raft_entry). Deadlines that
 * are due by then expire before the entry itself is applied, up to a limit. Returns how many expired: each
 * costs as much as an entry. */
uint32_t holt_collections_advance(struct holt_collections *c, uint64_t revision, uint64_t now_ms);
/* The same before a write of `write_bytes`, which expires only a few TTLs of a backlog. 0: it is no write. */
uint32_t holt_collections_advance_for(struct holt_collections *c, uint64_t revision, uint64_t now_ms,
                                      size_t write_bytes);
/* How many more have expired since then, because a command has touched an overdue entry. */
uint32_t holt_collections_expired_by_commands(const struct holt_collections *c);
/* The next deadline, by those time stamps; UINT64_MAX: none. */
uint64_t holt_collections_due_ms(const struct holt_collections *c);
/* Whether the state still has items of cleared objects, which later entries will finalize. */
bool holt_collections_is_finalizing(const struct holt_collections *c);
uint64_t holt_collections_now_ms(const struct holt_collections *c);

/* Apply one committed command at log index `revision` and append its answer to `answer`. Never fails: what is
 * wrong is an answer too. */
void holt_collections_apply(struct holt_collections *c, uint64_t revision, struct holt_buf command,
                            struct holt_writer *answer);
/* A large entry of a map or record whose value stands in an answer. */
struct holt_answered_item {
  struct holt_item *item; /* NULL: there is none. */
  size_t at;              /* The offset of the value in the answer's writer. */
};
/* The first such entry of the last command. Returned: a reference to it, which the caller drops. */
struct holt_answered_item holt_collections_take_answered(struct holt_collections *c);
/* A member left the cluster at `revision`: its subscriptions go. */
void holt_collections_member_left(struct holt_collections *c, uint64_t revision, uint64_t member);

enum holt_answer_type {
  HOLT_ANSWER_DONE = 1, /* the operations ran; their results follow */
  HOLT_ANSWER_CONFLICT, /* condition number `at` does not hold; nothing was done */
  HOLT_ANSWER_ERROR,    /* `code`; object number `at` is to blame; nothing was done */
};

struct holt_answer {
  enum holt_answer_type type;
  int code; /* HOLT_EWRONGKIND, HOLT_EOPTIONS, HOLT_EINVAL, HOLT_EQUOTA */
  uint32_t at, count;
  struct holt_buf bounded; /* With HOLT_EQUOTA: the name of the object at its bound. Empty for the quota. */
  bool never_fits;         /* With `bounded`: the command alone adds more than the bound. */
  struct holt_reader rest;
};

struct holt_result {
  bool is_done;
  bool has_value;
  uint64_t revision; /* of the value */
  struct holt_buf value;
};

/* Read an answer; `bytes` stay the caller's and must outlive both. HOLT_EPROTOCOL: not an answer. */
int holt_answer_read(struct holt_answer *answer, struct holt_buf bytes);
/* The next operation's result; HOLT_ENOTFOUND after the last. */
int holt_answer_next(struct holt_answer *answer, struct holt_result *result);
/* End the answer that holt_collections_apply has written with the revision of its command. */
void holt_answer_add_revision(struct holt_writer *answer, uint64_t revision);
/* That revision, once all results are read; 0: the answer has none. */
uint64_t holt_answer_revision(const struct holt_answer *answer);

/* --- Looking ------------------------------------------------------------------------------------------- */

/* Borrowed; NULL when there is no object of this name, of whatever kind. */
struct holt_object *holt_collections_find(struct holt_collections *c, const char *name);
/* The objects in order of creation, from 0; NULL behind the last. */
struct holt_object *holt_collections_at(struct holt_collections *c, size_t place);
size_t holt_collections_count(const struct holt_collections *c);
/* How many objects have ended here. A borrowed object is valid while this number stays the same. */
uint64_t holt_collections_ended(const struct holt_collections *c);
/* The revision at which version 3 began; UINT64_MAX: it has not. */
uint64_t holt_collections_version_3_at(const struct holt_collections *c);
/* Equal for all objects that have had this kind, name and options. */
uint64_t holt_object_lineage(uint8_t kind, const char *name, struct holt_buf options);
/* Its entries or items; of a queue the jobs in all states, and the ids that outlast their jobs. */
uint64_t holt_object_size(const struct holt_object *object);
/* The bytes of all its keys and values, those of its sides included. */
uint64_t holt_object_bytes(const struct holt_object *object);
/* When the entry under a key of a map expires, by the log's time stamps; 0: never, or there is no entry. */
uint64_t holt_object_ends_ms(const struct holt_object *object, struct holt_buf key);
/* Whether the entry under a key of a map has such a time, or a lease. */
bool holt_object_expires(const struct holt_object *object, struct holt_buf key);
/* The first item of a queue, borrowed until the next command; NULL when it is empty. */
struct holt_item *holt_object_peek(const struct holt_object *object);
/* Equal on members that have applied the same commands. It hashes the newest large items first. */
uint64_t holt_collections_hash(struct holt_collections *c);

enum holt_change_type {
  HOLT_CHANGE_INSERT = 1,
  HOLT_CHANGE_UPDATE,
  HOLT_CHANGE_REMOVE,
  HOLT_CHANGE_CLEAR,
  HOLT_CHANGE_EXPIRE,  /* like REMOVE: the entry expired */
  HOLT_CHANGE_DESTROY, /* follows the CLEAR of an object that is destroyed */
  HOLT_CHANGE_FINISH,  /* a job has left its queue: the value of `old` is its number, big-endian */
  HOLT_CHANGE_REVOKE,  /* a cancel or a clear may have taken jobs from their workers */
  HOLT_CHANGES
};
/* "insert", "update" … */
const char *holt_change_name(enum holt_change_type type);

/* Told during apply, for objects with watchers; do not call back. Items are borrowed. INSERT has no `old`,
 * REMOVE no `now`; CLEAR, DESTROY and a silent command's INSERT, told of queues only, have neither. */
typedef void (*holt_change_cb)(void *arg, struct holt_object *object, enum holt_change_type type,
                               struct holt_item *old, struct holt_item *now, uint64_t revision);
/* One more (or, with false, one fewer) who wants the changes of the object of that name told; it need not
 * exist yet. Watching is this member's own affair: it is in no snapshot and no hash. */
void holt_collections_watch(struct holt_collections *c, const char *name, bool is_wanted);
void holt_collections_on_change(struct holt_collections *c, holt_change_cb cb, void *arg);

/* Of the entry applied last. */
uint64_t holt_collections_revision(const struct holt_collections *c);
/* Every change after this revision is retained here; UINT64_MAX: nothing was applied yet. */
uint64_t holt_collections_past_from(const struct holt_collections *c);
/* Report the changes of a map or record after revision `since`, in order. One call may report only some of
 * them: continue from *upto. False: some of them are not retained. */
bool holt_collections_past(const struct holt_collections *c, const struct holt_object *object, uint64_t since,
                           holt_change_cb cb, void *arg, uint64_t *upto);
/* Whether an object of this name may have been destroyed after `since`, unless the present object has its
 * lineage or comes from a snapshot. holt_collections_past does not report the changes of such an object. */
bool holt_collections_may_hide_destroy(struct holt_collections *c, const char *name, uint64_t since);

/* Free what clearing left behind, a bounded piece at a time. Returns false when nothing is left. */
bool holt_collections_tidy(struct holt_collections *c);

/* --- Snapshots ----------------------------------------------------------------------------------------- */

struct holt_frozen; /* the state as it was */

struct holt_frozen *holt_collections_freeze(struct holt_collections *c);
/* The same state once more, read from its beginning; at no cost. Returned: the caller's. */
struct holt_frozen *holt_frozen_share(const struct holt_frozen *frozen);
void holt_frozen_free(struct holt_frozen *frozen);
/* The same a bounded piece at a time; false: all of it is gone. Once begun, good for nothing else. */
bool holt_frozen_free_some(struct holt_frozen *frozen);
/* How many bytes it gives in all: known at once. Equal states give equal bytes. */
uint64_t holt_frozen_size(const struct holt_frozen *frozen);
/* The next bytes, at most `cap`; 0 at the end. */
size_t holt_frozen_read(struct holt_frozen *frozen, uint8_t *out, size_t cap);
/* Free a piece of what was read and has changed since. `frozen` must not be shared, now or later. */
void holt_frozen_drop_read(struct holt_frozen *frozen);

struct holt_restore;

struct holt_restore *holt_restore_new(const struct holt_data_model *model);
void holt_restore_free(struct holt_restore *restore);
/* Free it but for what it has made so far, which is returned: the caller's, to be freed in pieces. */
struct holt_collections *holt_restore_abandon(struct holt_restore *restore);
/* Take the next piece, cut anywhere. HOLT_EPROTOCOL: not a snapshot, or a damaged one. */
int holt_restore_feed(struct holt_restore *restore, struct holt_buf piece);
/* All pieces are in: the machine they make, the caller's; `restore` is empty then. HOLT_EPROTOCOL: something
 * is missing or the state's hash is another. */
int holt_restore_finish(struct holt_restore *restore, struct holt_collections **out);
/* The restored state is the one after the entry at log index `revision`, which has the time stamp `now_ms`.
 * Due deadlines do not expire here, but with the next entry. */
void holt_collections_stand(struct holt_collections *c, uint64_t revision, uint64_t now_ms);

#endif /* HOLT_COLLECTIONS_COLLECTIONS_H */
