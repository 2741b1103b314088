/* kind.h - the descriptor of a kind of object: its operations, and its handlers for deadlines and for
 * members that leave.
 *
 * Each kind has a file of its own with its descriptor; a data model (model.h) lists them. Commands,
 * snapshots, the binding and the Lua handles read these descriptors, and the names in kinds.c.
 * docs/internals/recipes.md describes how to add a kind. */
#ifndef HOLT_COLLECTIONS_KIND_H
#define HOLT_COLLECTIONS_KIND_H

#include "objects/collections/machine.h"

/* What a command has to do with one of its objects. */
enum holt__use {
  HOLT__USE_FOUND = 1,   /* It existed before. */
  HOLT__USE_ASKED = 2,   /* A condition or an operation names it. */
  HOLT__USE_WRITTEN = 4, /* An operation on it was done. */
};

/* One command that is being applied, or one batch of deadlines. */
struct holt__run {
  struct holt_collections *c;
  uint64_t revision;
  bool is_silent;
  bool omits_old;             /* See holt_command_set_omit_old. */
  struct holt_writer *answer; /* NULL: no answer is needed */
  size_t answer_at;           /* Where the answer to this command begins in `answer`. */
  bool was_done;              /* the result of the previous operation */
  uint32_t extra_results;     /* in the answer, beyond one for each operation */
  size_t leased_bytes;        /* of the jobs in the answer */
  bool has_batch;             /* The command has left items to finalize. */
  bool may_overdraw;          /* A kind has let the command grow the state up to holt__quota_ceiling. */
  /* A kind has noted that the command needs a lease in this object, or NULL. */
  const struct holt_object *leased;
  uint64_t leased_item;   /* With `leased`: the number of the item that has the lease. */
  uint64_t added;         /* The number of the last item that an operation has added to a queue. */
  struct holt__op prefix; /* An earlier operation that modifies later ones. Its `op` is 0 if there is none. */
  struct holt_object *objects[HOLT_COMMAND_OBJECTS_MAX]; /* NULL: it does not exist */
  uint8_t uses[HOLT_COMMAND_OBJECTS_MAX];                /* of each: enum holt__use */
};

/* What one item means beyond its bytes. */
struct holt__weight {
  uint64_t fence;        /* of the lease that it stands for; 0: none */
  int size;              /* what it adds to holt_object_size; an item of the tree counts without this */
  bool needs_finalizing; /* The kind's `finalize` gets the item after a clear or a destroy. */
};

struct holt__estimate; /* estimate.h */

struct holt__op_type {
  struct holt_op_shape shape;
  /* Change the object and answer with holt__run_answer, exactly once. */
  void (*run)(struct holt__run *run, struct holt_object *object, const struct holt__op *op);
};

enum holt__fit { HOLT__FITS, HOLT__FITS_LATER, HOLT__NEVER_FITS };

struct holt__kind {
  bool has_past;     /* its last changes are retained: past.c */
  bool has_initial;  /* sides[HOLT_SIDE_INITIAL] outlasts `clear` */
  bool is_transient; /* from version 3 on, an object ends when its tree and its sides are empty */
  const struct holt__op_type *ops[HOLT_OPS];
  bool records_work[HOLT_OPS]; /* see holt_command_records_work */
  bool has_indexed_side;       /* The quota counts one item of the index for each item of sides[0]. */
  size_t shared_bytes;         /* The size of what all its objects share: see `shared` of the machine. */
  bool has_waiters;            /* Watchers are told of an insert even if the command is silent. */
  /* Note what an operation frees, and return what it adds. NULL: estimate.c knows the operations. */
  uint64_t (*estimate)(struct holt__estimate *estimate, const struct holt__op *op);
  /* Whether the command keeps the `bound` of its object number `at`. It reads the operations of `view`. */
  enum holt__fit (*check_bound)(struct holt__run *run, struct holt__command_view *view, uint32_t at);
  /* The condition HOLT_IF_LEASED. NULL: it never holds. */
  bool (*is_leased)(struct holt__run *run, const struct holt_object *object, struct holt_buf key,
                    uint64_t fence);
  /* The opposite of the condition HOLT_IF_NOT_DEAD. NULL: the kind has no dead letters. */
  bool (*is_dead)(struct holt_collections *c, const struct holt_object *object, struct holt_buf id,
                  uint64_t number);
  /* The opposite of the condition HOLT_IF_NO_JOB. NULL: the kind has no jobs. */
  bool (*has_job)(struct holt_collections *c, const struct holt_object *object, struct holt_buf id);
  /* The item was in the object `name` when that was cleared or destroyed. */
  void (*finalize)(struct holt__run *run, const char *name, const struct holt_item *item);
  /* The object is about to be destroyed: put what must outlast it into a batch. NULL: nothing. */
  void (*destroying)(struct holt__run *run, struct holt_object *object);
  /* Whether an item, or NULL, is of such a batch, which is never rescheduled. Needed with `finalize`. */
  bool (*is_orphan)(const struct holt_item *item);
  /* Whether the arguments of an operation are valid; NULL: always. */
  bool (*is_fitting)(const struct holt__op *op);
  /* The deadline that was added with `ref` has expired, and is removed. */
  void (*due)(struct holt__run *run, struct holt_object *object, struct holt_buf ref);
  /* An item of `object->sides[side]` (-1: of its tree) was loaded from a snapshot: add its deadline, which no
   * snapshot contains. NULL: the items have none. */
  void (*restored)(struct holt_collections *c, struct holt_object *object, int side,
                   const struct holt_item *item);
  /* The weight of an item of a side (-1: of the tree). It may come from a damaged snapshot. NULL: none. */
  struct holt__weight (*weigh)(int side, const struct holt_item *item);
  /* An item was added (`sign` is 1) or removed (-1): update `object->index`. NULL: nothing. */
  void (*index_item)(struct holt_object *object, const struct holt_item *item, int sign);
  /* Whether the object counts as busy in the catalog. It needs `weigh`. NULL: it is neither busy nor idle. */
  bool (*has_work)(const struct holt_object *object);
  /* Set the fields of a new object that do not begin at 0. NULL: none. */
  void (*begin)(struct holt__run *run, struct holt_object *object);
  /* All items are about to be removed: remove what the machine has derived from them. NULL: nothing. */
  void (*emptying)(struct holt_collections *c, const struct holt_object *object);
  /* The machine is being freed: move the shared trees to its grave. It may be called again. NULL: none. */
  void (*bury_shared)(struct holt_collections *c);
  /* A member was removed from the cluster. `id`: eight bytes, big-endian. */
  void (*member_left)(struct holt__run *run, struct holt_object *object, const uint8_t id[8]);
};

extern const struct holt__kind holt__map, holt__record; /* keyed.c */
extern const struct holt__op_type holt__op_set, holt__op_insert, holt__op_update, holt__op_update_if,
    holt__op_remove, holt__op_remove_if;                            /* keyed.c */
extern const struct holt__op_type holt__op_clear, holt__op_destroy; /* common.c */
extern const struct holt__op_type holt__op_fence; /* common.c; every kind with writes has it */
extern const struct holt__kind holt__emitter;     /* emitter.c */
extern const struct holt__kind holt__counter;     /* counter.c */
extern const struct holt__kind holt__semaphore;   /* semaphore.c */
extern const struct holt__kind holt__remote_map;  /* remote_map.c */

extern const struct holt__op_type holt__op_ask_turn, holt__op_end_turn; /* turns.c */

/* --- Changing an object (change.c) --------------------------------------------------------------------- */

/* Create an object; none has this name. */
struct holt_object *holt__run_create(struct holt__run *run, uint8_t kind, const char *name,
                                     struct holt_buf options);
/* End the object if it is transient and empty. */
void holt__object_end_if_idle(struct holt_collections *c, struct holt_object *object);
/* The fence of a new lease (fence.c). From version 3 on it is higher than all before it. */
uint64_t holt__fence_next(struct holt__run *run);
/* Call this after every change of an object's own fields: it sets the revision, and updates the hash. */
void holt__run_changed(struct holt__run *run, struct holt_object *object);
/* Put an item into the tree, or remove it; listeners get an event. holt__run_put: whether the key is new. */
bool holt__run_put(struct holt__run *run, struct holt_object *object, struct holt_buf key,
                   struct holt_buf value);
/* As holt__run_put. Returned: the item that it has replaced, to be dropped, or NULL. */
struct holt_item *holt__run_exchange(struct holt__run *run, struct holt_object *object, struct holt_buf key,
                                     struct holt_buf value);
void holt__run_take(struct holt__run *run, struct holt_object *object, struct holt_buf key,
                    enum holt_change_type as);
/* The same in one of its sides, without an event. holt__run_side_take: false when there is no such item. */
void holt__run_side_put(struct holt__run *run, struct holt_object *object, int side, struct holt_buf key,
                        struct holt_buf value);
bool holt__run_side_take(struct holt__run *run, struct holt_object *object, int side, struct holt_buf key);
/* Put `now` (taken) under `key` in a side (-1: the tree), or remove the key if `now` is NULL. Returns the
 * previous item, to be dropped. The caller adds the weights of both, and counts the object for the quota. */
struct holt_item *holt__run_replace(struct holt__run *run, struct holt_object *object, int side,
                                    struct holt_buf key, struct holt_item *now);
void holt__object_add_weight(struct holt_collections *c, struct holt_object *object,
                             const struct holt_item *item, struct holt__weight weight, int sign);
void holt__run_tell(struct holt__run *run, struct holt_object *object, enum holt_change_type type,
                    struct holt_item *old, struct holt_item *now);
/* The operation's result; `item` NULL: no value. */
void holt__run_answer(struct holt__run *run, bool is_done, const struct holt_item *item);
void holt__run_answer_bytes(struct holt__run *run, bool is_done, struct holt_buf bytes);
/* The same for `len` bytes that the caller writes. Returned: their place, valid until the answer grows. */
uint8_t *holt__run_answer_room(struct holt__run *run, bool is_done, size_t len);
/* The same for a number, as holt__position_key writes it. */
void holt__run_answer_number(struct holt__run *run, bool is_done, uint64_t number);

bool holt__item_is(const struct holt_item *item, struct holt_buf value);

/* --- Finalizers (finalizer.c) --------------------------------------------------------------------------- */

/* An item that needs finalizing has come into the object (`sign` 1), or has left it (-1). */
void holt__finalizer_note(struct holt_object *object, const struct holt_item *item, int sign);
/* The object is about to be emptied: such items become a batch that is due in `delay_ms`. */
void holt__finalizer_detach(struct holt__run *run, struct holt_object *object, uint64_t delay_ms);
/* The batches of this name that are held back become due after `delay_ms`. */
void holt__finalizer_reschedule(struct holt__run *run, const struct holt_object *object, uint64_t delay_ms);
/* Finalize a bounded number of items that are due. Returns how many. */
uint32_t holt__finalizer_run(struct holt__run *run);
/* UINT64_MAX: there is no batch. */
uint64_t holt__finalizer_due_ms(const struct holt_collections *c);
/* Append an empty batch, which the machine owns. It ends when it is due and empty. */
struct holt__batch *holt__batch_new(struct holt_collections *c, uint8_t kind, const char *name,
                                    uint64_t due_ms);
/* `item` is taken. */
void holt__batch_put(struct holt_collections *c, struct holt__batch *batch, struct holt_item *item);
/* The batch must have an item with this key. */
void holt__batch_remove(struct holt_collections *c, struct holt__batch *batch, struct holt_buf key);
void holt__batch_postpone(struct holt_collections *c, struct holt__batch *batch, uint64_t due_ms);
/* Free all batches of a machine that is being freed. Their items go to the grave. */
void holt__batches_free(struct holt_collections *c);

/* --- Retained changes (past.c) ------------------------------------------------------------------------- */

void holt__past_note(struct holt_collections *c, const struct holt_object *object, enum holt_change_type type,
                     struct holt_item *old, struct holt_item *now, uint64_t revision);
/* The state has been loaded from a snapshot at its present revision. */
void holt__past_begin_at_snapshot(struct holt_collections *c);
void holt__past_note_destroy(struct holt_collections *c, const struct holt_object *object, uint64_t revision);
/* Give the object's retained changes this value (copied) in place of their own, if their keys match. */
void holt__past_redact(struct holt_collections *c, const struct holt_object *object, struct holt_buf value,
                       bool (*matches)(const void *arg, struct holt_buf key), const void *arg);
/* False: everything is freed. */
bool holt__past_free_some(struct holt_collections *c);

/* --- Deadlines (due.c) --------------------------------------------------------------------------------- */

/* At `at_ms` the kind's `due` gets `ref` (copied; it identifies the deadline within the object). */
void holt__due_add(struct holt_collections *c, struct holt_object *object, uint64_t at_ms,
                   struct holt_buf ref);
void holt__due_remove(struct holt_collections *c, struct holt_object *object, uint64_t at_ms,
                      struct holt_buf ref);
/* Call it after `object->due` was changed directly. */
void holt__due_refresh(struct holt_collections *c, struct holt_object *object);
/* Remove the object's first deadline, which must exist, and pass it to the kind's `due`. */
void holt__due_meet_first(struct holt__run *run, struct holt_object *object);
/* Expire the rest of the present entry's piece, which it has left out because it is a write. */
void holt__expire_deferred(struct holt_collections *c);

enum {
  HOLT__DUE_PIECE = 256,     /* One entry of the log expires so many deadlines: a few milliseconds. */
  HOLT__BACKLOG_VERSION = 8, /* From this version on, a backlog of TTLs has the rules of advance.c. */
};

/* Whether its deadlines are TTLs on which no other state depends. */
static inline bool holt__is_plain_map(const struct holt_object *object) {
  return object->kind == HOLT_KIND_MAP && object->policy == NULL;
}

#endif /* HOLT_COLLECTIONS_KIND_H */
