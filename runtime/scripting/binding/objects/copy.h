/* copy.h - what the offline copy of a map (lua/holt/backend/client/copy/) needs of C. Each function adds
 * those of its file, as holt__object_functions does. */
#ifndef HOLT_BINDING_OBJECTS_COPY_H
#define HOLT_BINDING_OBJECTS_COPY_H

#include "scripting/binding/objects/object_impl.h"

void holt__binding_copy_entries(lua_State *L);
void holt__binding_copy_folder(lua_State *L);
void holt__binding_copy_tracker(lua_State *L);

#endif /* HOLT_BINDING_OBJECTS_COPY_H */
