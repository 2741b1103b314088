/* object_impl.h - shared objects as Lua holds them; for the files of the cluster's binding only.
 *
 * A handle is a box with one lua_object: which object it means and how its keys and values become bytes. It
 * is counted by its box, by calls under way and by changes in the queue. The object itself may not exist yet,
 * and is looked up anew after a snapshot took the place of the state, or an object has ended. */
#ifndef HOLT_BINDING_OBJECT_IMPL_H
#define HOLT_BINDING_OBJECT_IMPL_H

#include "scripting/binding/objects/objects.h"
#include "scripting/lease/lease.h"

/* This folder's part of a lua_node. */
struct node_objects {
  struct holt_list calls;       /* struct cluster_call: operations and reads that wait for the cluster */
  struct holt_list reserves;    /* The calls whose jobs may have to be recalled. */
  struct holt_timer recall;     /* It runs while there are such calls. */
  const lua_State *busy_caller; /* whose write found no room last; only compared */
  unsigned epoch;               /* how often a snapshot took the place of the state */
  struct holt_limit limit;
};

/* How one side of an entry becomes bytes: a codec we bring, or two functions of Lua's (registry references)
 * of the shape encode(value) -> bytes | nil, err and decode(bytes) -> true, value | nil, err. */
struct object_codec {
  uint8_t id;
  int encode_ref, decode_ref; /* LUA_NOREF: raw or msgpack, by id */
};

struct change; /* change.c */

/* What a listener hears of, besides a clear. */
enum object_topic { TOPIC_ITEMS, TOPIC_RESULTS, TOPIC_LEASES };

struct lua_object {
  struct lua_node *node; /* counted */
  unsigned refs;
  uint8_t kind;
  bool is_closed;
  bool is_confirmed; /* At a client: the member has found that the handle fits its object. */
  struct object_codec key, value;
  struct holt_buf options;      /* ours: what all members must agree on */
  struct holt_list calls;       /* the calls about it that wait for their answers, oldest first */
  struct holt_list watching;    /* in the node's list while it has a listener */
  struct lua_object *same_name; /* then: the next one whose name has the same hash */
  int watch_ref, self_ref;      /* the Lua function that is told of changes, and its first argument */
  size_t queued, queued_bytes, changes_max; /* changes that wait to be told, see change.c */
  enum object_topic topic;
  bool marks_replay;         /* It gets the changes "replay" and "replayed". */
  bool is_replaying;         /* It has got the first of them. */
  size_t missed;             /* left out, to be told by "resync" */
  uint64_t patience_ms;      /* how long a local read waits for the state of this member */
  struct change *newest;     /* the one queued last, while it waits */
  struct holt_object *found; /* NULL: not there when looked for last */
  unsigned epoch;            /* of node_objects, when it was found */
  uint64_t ended;            /* holt_collections_ended at that time */
  char name[256];
};

static inline struct holt_lease_source holt__lease_source(const struct lua_object *object) {
  return (struct holt_lease_source){.kind = object->kind, .name = object->name, .options = object->options};
}

/* object.c */
struct lua_object *holt__check_object(lua_State *L, int index);
void holt__object_release(struct lua_object *object);
/* 0 and the object, NULL while it does not exist; HOLT_ECLOSED, HOLT_EWRONGKIND, HOLT_EOPTIONS with a
 * sentence; HOLT_EAGAIN: this node does not have the state (holt_cluster_has_state) or is a client, so
 * the result is unknown. */
int holt__object_find(struct lua_object *object, struct holt_object **out, struct holt_err *err);
/* 0; HOLT_ELIMIT with a sentence when the object does not exist and its cluster has all the objects
 * it may have. Calls under way are not counted, so many at once may go a little beyond. */
int holt__object_room(struct lua_node *node, const struct lua_object *object, struct holt_err *err);
/* Fill `err` with what stands against this object: code HOLT_EWRONGKIND or HOLT_EOPTIONS. */
int holt__object_blame(const struct lua_object *object, int code, struct holt_err *err);
/* codec.c. The codec at `index`: an id, or { id = , encode = , decode = }. May raise. */
struct object_codec holt__read_codec(lua_State *L, int index);
/* The bytes of the key or value at stack place `index`, valid until `scratch` or the stack changes. 0, or a
 * code with a sentence. */
int holt__key_bytes(lua_State *L, const struct lua_object *object, int index, struct holt_writer *scratch,
                    struct holt_buf *out, struct holt_err *err);
int holt__value_bytes(lua_State *L, const struct lua_object *object, int index, struct holt_writer *scratch,
                      struct holt_buf *out, struct holt_err *err);
/* Push the one value of `bytes`, or push nothing: a code with a sentence. */
int holt__key_push(lua_State *L, const struct lua_object *object, struct holt_buf bytes,
                   struct holt_err *err);
int holt__value_push(lua_State *L, const struct lua_object *object, struct holt_buf bytes,
                     struct holt_err *err);
/* change.c. Begin, or end, to queue the changes of its object for this handle. */
void holt__changes_follow(struct lua_object *object);
void holt__changes_unfollow(struct lua_object *object);
/* records.c. The parts of an emitter's key: pushes the event's name, then the member's id. */
void holt__subscription_push(lua_State *L, struct holt_buf key);

/* Add functions to the table below the metatable of boxes, which is on top and stays. */
void holt__object_functions(lua_State *L, const luaL_Reg *functions);
/* Each does that for the functions of its file. */
void holt__binding_look(lua_State *L);
void holt__binding_lookups(lua_State *L);
void holt__binding_writes(lua_State *L);
void holt__binding_reserves(lua_State *L);
void holt__binding_commands(lua_State *L);
void holt__binding_txn(lua_State *L);
void holt__binding_cluster_waits(lua_State *L);
void holt__binding_freshness(lua_State *L);
void holt__binding_jobs(lua_State *L);
void holt__binding_job_forms(lua_State *L);
void holt__binding_runs(lua_State *L);
void holt__binding_renewals(lua_State *L);
void holt__binding_constants(lua_State *L);
void holt__binding_records(lua_State *L);
/* For a local read that holt__object_find refused with HOLT_EAGAIN: wait until this member has the state,
 * then `read(L)` again, with its `count` arguments; or nil, err. The last act of the function. */
int holt__object_await(lua_State *L, struct lua_object *object, lua_CFunction read, int count);
/* Calls under way about this object end with HOLT_ECLOSED. */
void holt__object_calls_shut(struct lua_object *object);

#endif /* HOLT_BINDING_OBJECT_IMPL_H */
