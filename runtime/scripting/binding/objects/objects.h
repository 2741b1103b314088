/* objects.h - the binding of shared objects, for the node that assembles it. */
#ifndef HOLT_BINDING_OBJECTS_OBJECTS_H
#define HOLT_BINDING_OBJECTS_OBJECTS_H

#include "scripting/binding/base/node.h"

/* object.c */
void holt__objects_init(struct lua_node *node);
/* Borrowed. The caller sets its maximum. `used` is not kept: the cluster has that number. */
struct holt_limit *holt__objects_limit(struct lua_node *node);

/* call.c. The operations and reads that wait for the cluster end with HOLT_ECLOSED. */
void holt__cluster_calls_shut(struct lua_node *node);

/* change.c. The `arg` of the callbacks is the lua_node. */
void holt__changes_init(struct lua_node *node);
void holt__on_change(void *arg, struct holt_object *object, enum holt_change_type type, struct holt_item *old,
                     struct holt_item *now, uint64_t revision);
void holt__on_replaced(void *arg);
void holt__on_missed(void *arg, const char *name);
bool holt__changes_run(struct lua_node *node); /* true: more is left */
void holt__changes_drop(struct lua_node *node);

#endif /* HOLT_BINDING_OBJECTS_OBJECTS_H */
