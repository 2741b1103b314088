/* sources.h - our Lua modules, carried inside the binary (made by scripts/cmake/embed.cmake). */
#ifndef HOLT_BINDING_SOURCES_H
#define HOLT_BINDING_SOURCES_H

#include <stddef.h>

struct holt_lua_source {
  const char *module; /* "holt.json" */
  const char *path;   /* "lua/holt/json.lua", for tracebacks */
  const char *text;
  size_t len;
  const char *bytecode; /* NULL in a cross build */
  size_t bytecode_len;
};

/* Sorted by module. */
extern const struct holt_lua_source holt_lua_sources[];
extern const size_t holt_lua_source_count;

/* The `lua_ident` of the Lua that made the bytecode; "" in a cross build. */
extern const char holt_lua_compiler[];

/* The commit this was built from, "15b98a3" or "15b98a3, modified"; "" when it is not known (made by
 * scripts/cmake/commit.cmake). The program and the module have it, not the libraries: a commit links those
 * two anew. */
extern const char holt_commit[];

#endif /* HOLT_BINDING_SOURCES_H */
