/* encoding.h - bytes as text for Lua: base64 (RFC 4648, with padding) and hex. */
#ifndef HOLT_BINDING_ENCODING_H
#define HOLT_BINDING_ENCODING_H

#include "scripting/script/script.h"

/* Push the base64 of `bytes` (borrowed). May raise. */
void holt__push_base64(lua_State *L, struct holt_buf bytes);
/* Set the functions of encoding.c on the table on top of the stack. */
void holt__binding_encoding(lua_State *L);

#endif /* HOLT_BINDING_ENCODING_H */
