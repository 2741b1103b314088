/* node_impl.h - what the files that assemble a node share; for this folder only. */
#ifndef HOLT_BINDING_NODE_NODE_IMPL_H
#define HOLT_BINDING_NODE_NODE_IMPL_H

#include "scripting/binding/base/node.h"

/* Each adds the functions of its file to the table on top. */
void holt__binding_config(lua_State *L);
void holt__binding_identity(lua_State *L);
void holt__binding_limits(lua_State *L);
void holt__binding_notices(lua_State *L);
void holt__binding_peers(lua_State *L);
void holt__binding_status(lua_State *L);
void holt__binding_work(lua_State *L);

/* config.c. The options of the table at 1. Texts stay on the stack. May raise. */
struct holt_node_config holt__read_config(lua_State *L);
/* limits.c. The options max_… of the table at 1. May raise. */
void holt__limits_read(lua_State *L, struct lua_node *node);

/* notice.c */
extern const struct holt_node_ops holt__node_ops;
void holt__notices_init(struct lua_node *node);
/* Whether the member holds a gap that the script has yet to hear of. */
bool holt__notices_hold_gap(const struct lua_node *node);
void holt__notices_run(struct lua_node *node);
void holt__notices_drop(struct lua_node *node);

#endif /* HOLT_BINDING_NODE_NODE_IMPL_H */
