/* inbox.h - runs the subscribers of a shared emitter. */
#ifndef HOLT_BINDING_EVENTS_INBOX_H
#define HOLT_BINDING_EVENTS_INBOX_H

#include "script/script.h"

/* Add the functions of inbox.c to the table on top. */
void holt_binding_inboxes(lua_State *L);

#endif /* HOLT_BINDING_EVENTS_INBOX_H */
