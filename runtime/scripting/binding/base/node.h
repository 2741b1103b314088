/* node.h - a node as Lua holds it: what all areas of the binding know of it.
 *
 * What the node tells arrives in callbacks of the env, and each area queues it in its own part. Between turns
 * the scheduler calls the node's source, which runs Lua for these queues (node/life.c).
 *
 * A lua_node is counted by its userdata, and by the calls, services and handles that point to it. */
#ifndef HOLT_BINDING_BASE_NODE_H
#define HOLT_BINDING_BASE_NODE_H

#include "node/node.h"
#include "scripting/binding/base/values.h"
#include "scripting/dispatch/dispatch.h"

/*   OPEN ---> CLOSED, and each ---> SHUT */
enum lua_node_state {
  NODE_OPEN,   /* also while it drains */
  NODE_CLOSED, /* It has told on_closed, and is freed in the next run of the source. */
  NODE_SHUT    /* `node` is NULL. */
};

/* Buffers that any call may overwrite. */
struct node_scratch {
  struct holt_writer parts[3]; /* key, value, expected value */
  struct holt_writer command;
  struct holt_writer answer; /* of the operation that ended last */
};

struct lua_node {
  struct holt_script *script;
  struct holt_node *node;      /* NULL once it is shut */
  struct holt_cluster *member; /* The cluster of `node`, if that is a member; else NULL. */
  struct holt_script_source source;
  enum lua_node_state state; /* only holt__node_move changes it */
  unsigned refs;
  bool is_tcp;       /* addresses are host:port, and looked at before they are dialled */
  bool is_answering; /* A client's request is being answered. A closing node then counts as open. */
  int self_ref;      /* the node's Lua table, anchored while the node is open */
  const void *self;  /* that table's address; NULL while it is not anchored */
  int dispatch_ref;  /* the Lua function that takes notices */
  int readers_ref;   /* of a client: the table of the Lua functions that read for it */
  struct lua_codecs *codecs;
  struct holt_dispatcher *dispatcher;
  struct holt_dispatch_probe *probe; /* borrowed from the dispatcher; NULL: nothing is measured */
  struct holt_histogram *commits;    /* owned; NULL without a probe */
  struct node_scratch scratch;

  /* Each part is defined and made by its area, as one block that is freed with the node. */
  struct node_emits *emits;         /* events/emit.c */
  struct node_calls *calls;         /* calls/call.c */
  struct node_services *services;   /* calls/serve.c */
  struct node_questions *questions; /* cluster/question.c */
  struct node_objects *objects;     /* objects/object_impl.h */
  struct node_changes *changes;     /* objects/change.c */
  struct node_journals *journals;   /* journal/journal.c */
  struct node_notices *notices;     /* node/notice.c */
  struct node_closes *closes;       /* node/life.c */
};

/* Without its holt_node, its dispatcher and its parts. Returned: the caller has one reference. */
struct lua_node *holt__node_new(struct holt_script *script);
struct lua_node *holt__node_retain(struct lua_node *node);
void holt__node_release(struct lua_node *node);
/* On the move to NODE_SHUT it lets go of all its Lua values. */
void holt__node_move(struct lua_node *node, enum lua_node_state next);

/* Register the metatable of the userdata. */
void holt__node_make_type(lua_State *L, lua_CFunction gc);
/* Push a userdata without a node. Returned: its one pointer. */
struct lua_node **holt__node_push_box(lua_State *L);
/* The node of a userdata, or of a table that has it at [1]. Borrowed. */
struct lua_node *holt__find_node(lua_State *L, int index); /* NULL: the value is no node */
struct lua_node *holt__check_node(lua_State *L, int index);
struct lua_node *holt__node_of(lua_State *L, int index); /* only of a table */

/* NULL with a sentence (`err` may be NULL) when it is closed or closing. */
struct holt_node *holt__open_node(const struct lua_node *node, struct holt_err *err);
/* The same for its cluster; also NULL when it is in none. */
struct holt_cluster *holt__open_cluster(const struct lua_node *node, struct holt_err *err);

/* Whether an input from the bus must wait for entries that this member lacks: see cluster/freshness.h. */
static inline bool holt__is_input_early(const struct lua_node *node) {
  return node->member != NULL && !holt_freshness_admit(node->member, HOLT_INPUT_BUS);
}

/* The time, where the node measures; else 0. */
static inline uint64_t holt__probe_ns(const struct lua_node *node) {
  return node->probe != NULL ? holt_env_clock_ns(holt_script_env(node->script)) : 0;
}

#endif /* HOLT_BINDING_BASE_NODE_H */
