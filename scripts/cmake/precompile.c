/* precompile.c - compiles Lua files to bytecode for scripts/cmake/embed.cmake.
 *
 *   holt_precompile [SOURCE NAME OUTPUT]...
 *
 * NAME is the file's name in tracebacks. Line numbers and the names of variables are kept. The program prints
 * `lua_ident`, which names the exact release of Lua. Unlike a luac from PATH, it is linked with the same Lua
 * as holt. */
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>

#include <lauxlib.h>
#include <lua.h>

#include "scripting/script/chunk_repair.h"

struct input {
  FILE *file;
  char bytes[BUFSIZ];
};

static const char *read_cb(lua_State *L, void *arg, size_t *len) {
  (void)L;
  struct input *input = arg;
  *len = fread(input->bytes, 1, sizeof input->bytes, input->file);
  return input->bytes;
}

static int write_cb(lua_State *L, const void *bytes, size_t len, void *file) {
  (void)L;
  return fwrite(bytes, 1, len, file) != len;
}

/* Pushes the function of a file, or returns false after a message. */
static bool compile(lua_State *L, const char *path, const char *name) {
  struct input input = {.file = fopen(path, "rb")};
  if (input.file == NULL) {
    perror(path);
    return false;
  }
  int rc = lua_load(L, read_cb, &input, lua_pushfstring(L, "@%s", name), "t");
  bool is_read = !ferror(input.file);
  (void)fclose(input.file);
  if (!is_read)
    fprintf(stderr, "%s: cannot be read\n", path);
  else if (rc != LUA_OK)
    fprintf(stderr, "%s\n", lua_tostring(L, -1));
  else
    holt_lua_repair_chunk(L);
  return is_read && rc == LUA_OK;
}

/* Writes the function on top of the stack, or returns false after a message. */
static bool dump(lua_State *L, const char *path) {
  FILE *file = fopen(path, "wb");
  bool is_written = file != NULL && lua_dump(L, write_cb, file, false) == 0;
  if (file != NULL && fclose(file) != 0) is_written = false;
  if (!is_written) perror(path);
  return is_written;
}

int main(int argc, char **argv) {
  lua_State *L = luaL_newstate();
  if (L == NULL) return EXIT_FAILURE;
  int status = EXIT_SUCCESS;
  for (int i = 1; i + 2 < argc; i += 3) {
    if (!compile(L, argv[i], argv[i + 1]) || !dump(L, argv[i + 2])) status = EXIT_FAILURE;
    lua_settop(L, 0);
  }
  lua_close(L);
  fputs(lua_ident, stdout);
  return status;
}
