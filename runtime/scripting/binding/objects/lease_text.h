/* lease_text.h - the lease of a job or a lock as a text, for lua/holt/objects/lease.lua. */
#ifndef HOLT_BINDING_OBJECTS_LEASE_TEXT_H
#define HOLT_BINDING_OBJECTS_LEASE_TEXT_H

#include <lua.h>

/* Set the functions on the table on top of the stack. */
void holt__binding_lease_texts(lua_State *L);

#endif /* HOLT_BINDING_OBJECTS_LEASE_TEXT_H */
