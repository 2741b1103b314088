/* machine.h - what the files of collections/ share: the state behind collections.h.
 *
 * A file calls only files that stand before it here:
 *
 *   bytes     tree.c, key_range.c, range_read.c, floors.c, kinds.c
 *   state     catalog.c, quota.c, past.c, fence.c, due.c, finalizer.c, objects.c
 *   changes   change.c, common.c, command.c, written_keys.c
 *   kinds     turns.c, leases.c, keyed.c, emitter.c, counter.c, semaphore.c, remote_map.c; plain.c lists them
 *   the log   estimate.c, apply.c, advance.c, collections.c, snapshot.c */
#ifndef HOLT_COLLECTIONS_MACHINE_H
#define HOLT_COLLECTIONS_MACHINE_H

#include "base/assert.h"
#include "base/map.h"
#include "objects/collections/collections.h"
#include "objects/collections/floors.h"
#include "objects/collections/quota.h"

enum { DIG_NODES = 256, DIG_OBJECTS = 64 }; /* one piece of freeing */

/* A retained change: past.c. */
struct holt__past {
  uint64_t revision;
  uint64_t lineage; /* of its object */
  enum holt_change_type type;
  struct holt_item *old, *now; /* held */
};

/* An object that was destroyed: past.c. */
struct holt__destroyed {
  uint64_t revision, lineage, name_hash;
};

enum { DESTROYED_MAX = 256 };

/* A fence that was given, and a hash that names its lock or job. */
struct holt__grant {
  uint64_t fence, lineage;
};

enum { GRANTS_MAX = 4096 }; /* all members must use the same number */

/* The last grants, the oldest first. */
struct holt__grants {
  struct holt__grant *ring; /* of GRANTS_MAX; NULL while it is empty */
  uint32_t first, count;
  uint64_t hash;
};

/* fence.c */
struct holt__fences {
  uint64_t last;             /* the highest fence or ticket given */
  struct holt_map held;      /* fence -> the object whose holder or job has it; derived from the objects */
  struct holt__grants locks; /* that were granted */
  struct holt__grants jobs;  /* that were acknowledged */
};

/* The items of an object that was cleared or destroyed, which its kind has yet to finalize: finalizer.c. */
struct holt__batch {
  char name[256];
  uint8_t kind;
  uint64_t due_ms;
  struct holt_tree items;
  uint64_t items_hash;
  struct holt__batch *next;
};

/* A large item whose share is not in the hash of its object yet: objects.c. */
struct holt__unhashed {
  struct holt_object *object;
  struct holt_item *item; /* Borrowed from the object. */
  int side;
};

struct holt_collections {
  const struct holt_data_model *model;
  /* Owned, or NULL: what the objects of a kind share. It is in no snapshot and no hash. */
  void *shared[HOLT_KINDS];
  struct holt_object **objects; /* in order of creation; NULL where one has ended, but never at the end */
  size_t count, cap, holes;     /* `count` includes the holes */
  uint64_t made, ended;         /* objects so far: the next number; those that have ended at this member */
  uint64_t version_3_at;        /* the revision at which version 3 began; UINT64_MAX before */
  struct holt__fences fences;
  struct holt__floors floors;
  struct holt_map by_name;          /* hash of the name -> the first object of that hash */
  uint64_t hash;                    /* sum over all items and objects: order does not matter */
  struct holt_object *last_changed; /* The one object whose share is not in `hash`, or NULL. */
  uint64_t bytes;                   /* sum over all objects: quota.c */
  struct holt__unhashed *unhashed;  /* Owned; the oldest first. */
  size_t unhashed_count, unhashed_cap, unhashed_bytes;
  struct holt_answered_item answered; /* Its item is held. */
  struct holt_quota quota;
  struct holt_grave grave;
  struct holt__batch *batches; /* owned; the oldest first */
  struct holt_tree watches;    /* name of an absent object -> the number of its watchers u32 */
  struct holt_tree catalog;    /* this and the next two: catalog.c */
  struct holt_list busy, idle;
  struct holt_tree deferred; /* What policies will check at the end of this command: model.h. */
  holt_change_cb on_change;
  void *arg;
  uint8_t version;
  bool may_compact;        /* False saves the model a search. It may differ between members. */
  struct holt__past *past; /* a ring */
  size_t past_first, past_count, past_cap;
  struct holt__destroyed destroyed[DESTROYED_MAX]; /* a ring; it has every destroy after destroyed_from */
  uint64_t destroyed_count, destroyed_from;
  struct holt_map past_dropped; /* lineage -> the revision after which all its changes are retained */
  uint64_t past_dropped_from;   /* That revision for any other lineage. */
  uint64_t past_bytes,
      past_from;        /* every change after revision past_from is retained; UINT64_MAX: not known yet */
  uint64_t revision;    /* of the entry applied last */
  uint64_t now_ms;      /* by the time stamps of the log */
  struct holt_tree due; /* objects by their first deadline: due.c */
  struct holt_tree due_maps;   /* The same for maps without a policy, which are not in `due`. */
  uint32_t deferred_deadlines; /* See holt__expire_deferred. Each entry sets it anew. */
  uint32_t expired_by_commands;
  uint64_t loaded_ms;         /* the time of the snapshot that it began with */
  struct holt_writer due_key; /* room for one */
  struct holt_tree turns;     /* See turns.c. It is in no snapshot and no hash. */
  struct holt_tree leased;    /* The maps of each lease, derived from the objects: leases.c. */
};

/* A new, empty object at the end of the list. `options` are copied. */
struct holt_object *holt__object_new(struct holt_collections *c, uint8_t kind, const char *name,
                                     struct holt_buf options);
/* Take it out of the state and free it; its trees go to the grave. Listeners hear nothing. */
void holt__object_end(struct holt_collections *c, struct holt_object *object);
/* Empty its trees, in constant time but for its leases. The caller sees to the hash. */
void holt__object_empty(struct holt_collections *c, struct holt_object *object);
/* Free a piece of the list of a machine that is being freed. False: all of it is gone. */
bool holt__objects_free_some(struct holt_collections *c);
/* An item has come into a side (`sign` 1) or has left it (-1): update what its kind derives. */
void holt__object_weigh(struct holt_collections *c, struct holt_object *object, int side,
                        const struct holt_item *item, int sign);
/* The share of one item in its object's items_hash (`side`: -1 for the tree); the share of the object in the
 * state's hash. */
uint64_t holt__item_hash(const struct holt_object *object, int side, const struct holt_item *item);
uint64_t holt__object_hash(const struct holt_object *object);
/* The new item `now` has taken the place of `old` in a side; either may be NULL. Update the object's
 * items_hash. The caller then calls holt__object_changed. */
void holt__items_rehash(struct holt_collections *c, struct holt_object *object, int side,
                        const struct holt_item *old, struct holt_item *now);
/* Add the shares of all large items that are not hashed yet. */
void holt__items_hash_all(struct holt_collections *c);
/* The object's share of the hash has changed. */
void holt__object_changed(struct holt_collections *c, struct holt_object *object);

/* A number as eight bytes, big-endian, so that keys sort by it; and the reverse. */
static inline void holt__position_key(uint8_t out[8], uint64_t position) {
  holt_put_u64(out, __builtin_bswap64(position));
}

static inline uint64_t holt__position_of(const uint8_t bytes[8]) {
  return __builtin_bswap64(holt_get_u64(bytes));
}

/* --- Fences (fence.c) ---------------------------------------------------------------------------------- */

/* Whether a write with this fence may change the object. */
bool holt__fence_admits(const struct holt_collections *c, const struct holt_object *object, uint64_t fence);
/* A lease of the object with this fence has begun, or ended. */
void holt__fence_hold(struct holt_collections *c, struct holt_object *object, uint64_t fence, bool is_held);
/* All leases of the object end. It must still have its items. */
void holt__fences_drop(struct holt_collections *c, struct holt_object *object);
/* Remember the newest holder of a lock or job; beyond GRANTS_MAX the oldest grant is forgotten. */
void holt__grants_add(struct holt__grants *grants, struct holt__grant grant);
void holt__fences_write(const struct holt__fences *fences, struct holt_writer *out);
/* HOLT_EAGAIN: the bytes are not all there, and nothing was changed; HOLT_EPROTOCOL. */
int holt__fences_read(struct holt__fences *fences, struct holt_reader *in);
void holt__fences_free(struct holt__fences *fences);

enum { HOLT__RESULT_DONE = 1, HOLT__RESULT_VALUE = 2 }; /* The flags of a result in an answer. */

/* --- Reading a command --------------------------------------------------------------------------------- */

struct holt__command_object {
  uint8_t kind;
  struct holt_buf name, options;
};

struct holt__condition {
  uint8_t object, type;
  uint64_t revision;
  struct holt_buf key, value;
};

struct holt__op {
  uint8_t object, op;
  struct holt_buf key, value, expected;
  uint64_t numbers[HOLT_OP_NUMBERS_MAX];
  struct holt_buf texts[HOLT_OP_TEXTS_MAX];
  struct holt_buf context; /* See holt_command_add_context. */
};

/* An operation as the check of its command has read it. */
struct holt__checked_op {
  struct holt__op op;
  const struct holt__op_type *type;
  struct holt_reader rest; /* It stands behind the operation. */
};
enum { HOLT__CHECKED_OPS = 2 }; /* Most commands have no more operations, and so are read only once. */

/* A command taken apart; conditions and operations are read one by one, in order. */
struct holt__command_view {
  const struct holt_data_model *model;
  bool is_silent, may_use_reserve, omits_old;
  enum holt_command_class class;
  uint8_t version; /* the first cluster version that supports the whole command */
  uint32_t object_count, condition_count, op_count;
  struct holt__command_object objects[HOLT_COMMAND_OBJECTS_MAX];
  struct holt_reader rest;  /* stands before the next condition, then before the next operation */
  struct holt_buf contexts; /* Empty if the command has none. */
  size_t next_context_at;   /* An offset in `contexts`. */
  uint32_t next_op;
  struct holt__checked_op checked[HOLT__CHECKED_OPS + 1]; /* The first ones, and room for any later one. */
};

/* HOLT_EINVAL: not a command. Conditions and operations are looked through as well, so that reading them
 * afterwards cannot fail. */
int holt__command_view(struct holt__command_view *view, const struct holt_data_model *model,
                       struct holt_buf bytes);
/* Whether the bytes begin as a command with one object and with conditions. It checks nothing else. */
bool holt__command_has_guarded_object(struct holt_buf command);
void holt__condition_next(struct holt__command_view *view, struct holt__condition *condition);
/* The number of operations, once the conditions are read. */
void holt__ops_begin(struct holt__command_view *view);
/* Returned: the operation on an object of its kind. */
const struct holt__op_type *holt__op_next(struct holt__command_view *view, struct holt__op *op);

/* --- The quota (quota.c) ------------------------------------------------------------------------------- */

enum {
  HOLT__OBJECT_BYTES = 1280, /* Its struct, its place in the lists, and its head in the frozen snapshot. */
  HOLT__ITEM_BYTES = 72,     /* Its head, that of the allocator, and its share of a node that is half full. */
};

/* The object's trees have changed: count its bytes again. */
void holt__quota_count(struct holt_collections *c, struct holt_object *object);
/* The rules of counting have changed with the version: count all objects again. */
void holt__quota_recount(struct holt_collections *c);
bool holt__quota_is_exceeded(const struct holt_collections *c);
/* The size of the state at which the reserve is used up. */
uint64_t holt__quota_reserve_end(struct holt_quota quota);
/* The size of the state at which half of the reserve is used. */
uint64_t holt__quota_half_reserve(const struct holt_collections *c);
/* Whether so many more bytes leave half of the reserve free. */
bool holt__quota_fits_half_reserve(const struct holt_collections *c, uint64_t bytes);
/* The state grows by up to `bytes` in a way that cannot be refused: move the reserve above that. */
void holt__quota_raise_reserve(struct holt_collections *c, uint64_t bytes);
/* The size up to which privileged commands may overdraw the reserve. */
uint64_t holt__quota_ceiling(const struct holt_collections *c);
/* Whether so many more bytes leave the state in the first half of the way from its quota to that ceiling. */
bool holt__quota_fits_half_overdraft(const struct holt_collections *c, uint64_t bytes);
/* Such a command was applied. What it has added beyond half of the reserve takes no room from others. */
void holt__quota_note_overdraft(struct holt_collections *c, uint64_t before_bytes);
uint64_t holt__quota_tree_bytes(const struct holt_tree *tree);

#endif /* HOLT_COLLECTIONS_MACHINE_H */
