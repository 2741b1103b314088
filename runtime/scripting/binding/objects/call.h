/* call.h - a call of Lua that waits for the cluster; for the files of this folder only.
 *
 * Place 1 of the caller's stack is the box of the call's object, or else the node's table: it keeps them
 * alive. */
#ifndef HOLT_BINDING_OBJECTS_CALL_H
#define HOLT_BINDING_OBJECTS_CALL_H

#include "scripting/binding/objects/object_impl.h"

/* What the answer becomes in Lua. */
enum shape {
  SHAPE_NOTHING, /* true */
  SHAPE_WRITE,   /* true, old | false, found */
  SHAPE_POP,     /* the same, but its outcome has SHAPE_BYTES */
  SHAPE_REVISED, /* done, old or found or nil, revision or nil */
  SHAPE_IF,      /* true | false, found */
  SHAPE_REPLY,   /* bytes */
  SHAPE_BYTES,   /* done, bytes or false */
  SHAPE_PUT,     /* true, the job's number | false, bytes; an outcome has SHAPE_BYTES */
  SHAPE_JOB,     /* as l_queue_reserve says */
  SHAPE_COMMIT,  /* true, revision */
  SHAPE_ANSWER,  /* true, revision, the bytes of the answer */
  SHAPE_LIST     /* as l_command says */
};

struct cluster_call {
  struct holt_wait wait;
  struct holt_cluster_request request;
  struct holt_list node_list, object_list;
  struct lua_node *node;
  struct lua_object *object; /* counted; NULL for a call about no object, or about several */
  const char *what;          /* for messages: "barrier" */
  bool is_open;              /* the cluster has the request */
  enum shape shape;
  int code;
  uint64_t number;
  uint64_t began_ns;        /* of a write; 0: it is not measured */
  struct holt_err *refusal; /* owned: the call was refused in these words; NULL: it was not */
  lua_CFunction read;       /* runs once this member has the state; NULL: nothing */
  int read_count;           /* its arguments */
  struct holt_writer answer;
  struct holt_list reserve_list; /* of a reserve whose `lease_ms` is not 0 */
  uint64_t lease_ms, recall_after_ms;
  uint64_t recall_ms; /* when its job goes back; 0: the job has not waited for Lua */
  bool is_recalled;
};

/* What the call was about, for messages. */
struct blame {
  const char *what;
  const struct lua_object *object; /* NULL: no object, or several */
  struct holt_buf words;           /* of a client's member; empty: none */
  bool is_answer_lost;             /* With HOLT_EUNKNOWN: err:outcome cannot find it. */
};

/* call.c. A call whose `request` the caller gives to the cluster. Returned: holt__call_park takes it. */
struct cluster_call *holt__call_new(struct lua_node *node, struct lua_object *object, const char *what,
                                    enum shape shape);
/* Submit the node's command. Returned: holt__call_park takes it. NULL, with a sentence: it is refused. */
struct cluster_call *holt__call_begin(lua_State *L, struct lua_node *node, struct lua_object *object,
                                      uint64_t timeout_ms, enum shape shape, bool is_claim,
                                      struct holt_err *err);
/* Wait for the answer. This and the next two are the last act of a function. */
int holt__call_park(lua_State *L, struct cluster_call *call);
/* Submit the node's command, and wait for the answer. */
int holt__call_submit(lua_State *L, struct lua_node *node, struct lua_object *object, uint64_t timeout_ms,
                      enum shape shape, bool is_claim);
/* Return nil, err, once other tasks have run. */
int holt__call_refuse(lua_State *L, struct lua_node *node, const struct holt_err *err);

/* call_error.c. Push nil and the error `code`, with what is known of its cause. */
int holt__call_fail(lua_State *L, struct lua_node *node, const struct blame *blame, int code);

/* reserve_answer.c. Add its function, as holt__object_functions does. */
void holt__binding_reserve_answers(lua_State *L);

/* write.c. The operation without a key whose number is at place `at`; raises if there is none. */
const struct holt_op_shape *holt__check_op(lua_State *L, const struct lua_object *object, int at);
/* The numbers and texts of an operation, from place `at` on. */
void holt__check_op_args(lua_State *L, const struct holt_op_shape *shape, int at, struct holt_op_args *args);
/* Whether the leader may decline a command on this queue: see holt_cluster_claim. The log reports what is
 * wrong with a handle that cannot read its queue. HOLT_ECLOSED with a sentence, else 0. */
int holt__may_claim(struct lua_object *object, bool *out, struct holt_err *err);

#endif /* HOLT_BINDING_OBJECTS_CALL_H */
