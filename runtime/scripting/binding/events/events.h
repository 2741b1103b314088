/* events.h - the binding of events and of shared emitters, for the node that assembles it. */
#ifndef HOLT_BINDING_EVENTS_EVENTS_H
#define HOLT_BINDING_EVENTS_EVENTS_H

#include "scripting/binding/base/node.h"

/* Each adds the functions of its file to the table on top. */
void holt__binding_emits(lua_State *L);
void holt__binding_flush(lua_State *L);
void holt__binding_handlers(lua_State *L);
void holt__binding_inboxes(lua_State *L);
void holt__binding_start(lua_State *L);

/* handler.c. The owner is the lua_node. */
extern const struct holt_dispatcher_ops holt__dispatcher_ops;

/* emit.c */
void holt__emits_init(struct lua_node *node);
void holt__emits_close(struct lua_node *node);

/* event.c. Push the table of holt.event(), or only its id. */
void holt__push_event(lua_State *L, const struct holt_event *event);
void holt__push_event_id(lua_State *L, uint64_t boot, uint64_t sequence);

#endif /* HOLT_BINDING_EVENTS_EVENTS_H */
