/* cluster.h - the binding of a node's place in its cluster, for the node that assembles it. */
#ifndef HOLT_BINDING_CLUSTER_CLUSTER_H
#define HOLT_BINDING_CLUSTER_CLUSTER_H

#include "scripting/binding/base/node.h"

/* cluster.c. Add the functions of this folder, except those of rebuild.c, to the table on top. */
void holt__binding_cluster(lua_State *L);
/* The cluster's settings from the field `cluster` of the table at 1, if it is there. Texts stay on the stack.
 * May raise. */
void holt__cluster_config(lua_State *L, struct holt_node_config *config);

/* question.c */
void holt__binding_questions(lua_State *L);
void holt__questions_init(struct lua_node *node);
/* At a member: begin to take the questions of clients. */
void holt__questions_attach(struct lua_node *node, uint64_t objects_max);
bool holt__questions_run(struct lua_node *node); /* true: more is left */
void holt__questions_drop(struct lua_node *node);

#endif /* HOLT_BINDING_CLUSTER_CLUSTER_H */
