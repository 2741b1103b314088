/* modules.c - see modules.h; also the searchers by which `require` finds these modules. */
#include "scripting/binding/script/modules.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "env/memory.h"
#include "scripting/binding/binding.h"
#include "scripting/script/chunk_repair.h"

/* A program that embeds Lua may export only its functions. */
#pragma weak lua_ident

static int compare_cb(const void *name, const void *source) {
  return strcmp(name, ((const struct holt_lua_source *)source)->module);
}

const struct holt_lua_source *holt__module_find(const char *name) {
  return bsearch(name, holt_lua_sources, holt_lua_source_count, sizeof *holt_lua_sources, compare_cb);
}

/* --- Bytecode ------------------------------------------------------------------------------------- */

/* In Lua 5.4 the name of a chunk follows the header and the number of upvalues (ldump.c). */
enum {
  NAME_OFFSET = 15 + sizeof(lua_Integer) + sizeof(lua_Number) + 1,
  SIZE_BYTES_MAX = sizeof(size_t) * 8 / 7 + 1,
};

/* The length of a string as ldump.c writes it: plus one, 7 bits a byte, and the top bit in the last byte. */
static struct holt_buf dump_length(size_t len, uint8_t bytes[SIZE_BYTES_MAX]) {
  size_t count = 0;
  for (size_t rest = len + 1; rest > 0; rest >>= 7) bytes[SIZE_BYTES_MAX - ++count] = rest & 0x7f;
  bytes[SIZE_BYTES_MAX - 1] |= 0x80;
  return holt_buf(bytes + SIZE_BYTES_MAX - count, count);
}

/* `arg` points to a cursor into pieces, the last of which is empty. */
static const char *read_piece_cb(lua_State *L, void *arg, size_t *len) {
  (void)L;
  const struct holt_buf **next = arg, *piece = *next;
  if (piece->len > 0) ++*next;
  *len = piece->len;
  return (const char *)piece->data;
}

static bool is_our_compiler(void) {
  const char *running = lua_ident;
  return running != NULL && strcmp(holt_lua_compiler, running) == 0;
}

/* Pushes the module's function as if it had been compiled from the file `path`, or returns false. lua_load
 * ignores the name that it is given for bytecode, so the name is replaced as the bytecode is read. */
static bool load_bytecode(lua_State *L, const struct holt_lua_source *source, const char *path) {
  if (source->bytecode == NULL || !is_our_compiler()) return false;
  uint8_t bytes[SIZE_BYTES_MAX];
  size_t old_len = strlen("@") + strlen(source->path);
  size_t rest = NAME_OFFSET + dump_length(old_len, bytes).len + old_len;
  const struct holt_buf pieces[] = {
      holt_buf(source->bytecode, NAME_OFFSET),
      dump_length(strlen("@") + strlen(path), bytes),
      holt_buf_text("@"),
      holt_buf_text(path),
      holt_buf(source->bytecode + rest, source->bytecode_len - rest),
      {0},
  };
  const struct holt_buf *next = pieces;
  if (lua_load(L, read_piece_cb, &next, source->module, "b") == LUA_OK) return true;
  lua_pop(L, 1);
  return false;
}

bool holt__modules_have_bytecode(lua_State *L) {
  if (!load_bytecode(L, &holt_lua_sources[0], holt_lua_sources[0].path)) return false;
  lua_pop(L, 1);
  return true;
}

void holt__module_load(lua_State *L, const struct holt_lua_source *source) {
  if (load_bytecode(L, source, source->path)) return;
  const char *name = lua_pushfstring(L, "@%s", source->path);
  if (luaL_loadbufferx(L, source->text, source->len, name, "t") != LUA_OK) lua_error(L);
  holt_lua_repair_chunk(L);
  lua_remove(L, -2);
}

/* --- Searchers ------------------------------------------------------------------------------------ */

/* A module is read once, and the kernel maps many of its neighbours along with it. They lie in a row. */
static void release_pages(void) {
  const struct holt_lua_source *last = &holt_lua_sources[holt_lua_source_count - 1];
  const char *end = last->bytecode ? last->bytecode + last->bytecode_len : last->text + last->len;
  holt_memory_release_constants(holt_lua_sources[0].text, end);
}

/* searcher(name) -> loader, path | message */
static int l_search_inside(lua_State *L) {
  const char *name = luaL_checkstring(L, 1);
  const struct holt_lua_source *source = holt__module_find(name);
  if (source == NULL) {
    lua_pushfstring(L, "no module '%s' inside holt", name);
    return 1;
  }
  holt__module_load(L, source);
  release_pages();
  lua_pushstring(L, source->path);
  return 2;
}

static bool has_same_text(const char *path, const struct holt_lua_source *source) {
  FILE *file = fopen(path, "rbe");
  if (file == NULL) return false;
  char block[BUFSIZ];
  size_t at = 0, len;
  while ((len = fread(block, 1, sizeof block, file)) > 0) {
    if (len > source->len - at || memcmp(block, source->text + at, len) != 0) break;
    at += len;
  }
  (void)fclose(file);
  return len == 0 && at == source->len;
}

/* searcher(name) -> loader, path | nothing. Finds the same file as Lua's own searcher, and saves compiling it
 * if its text is the one that we carry. Upvalue 1 is the table `package`. */
static int l_search_files(lua_State *L) {
  const struct holt_lua_source *source = holt__module_find(luaL_checkstring(L, 1));
  if (source == NULL) return 0;
  lua_getfield(L, lua_upvalueindex(1), "searchpath");
  lua_pushvalue(L, 1);
  lua_getfield(L, lua_upvalueindex(1), "path");
  if (lua_pcall(L, 2, 1, 0) != LUA_OK || lua_type(L, -1) != LUA_TSTRING) return 0;
  const char *path = lua_tostring(L, -1);
  bool is_loaded = has_same_text(path, source) && load_bytecode(L, source, path);
  release_pages();
  if (!is_loaded) return 0;
  lua_insert(L, -2);
  return 2;
}

/* Pops a searcher, and inserts it into the list that is then on top. */
static void insert_searcher(lua_State *L, lua_Integer place) {
  for (lua_Integer i = (lua_Integer)lua_rawlen(L, -2); i >= place; i--) {
    lua_rawgeti(L, -2, i);
    lua_rawseti(L, -3, i + 1);
  }
  lua_rawseti(L, -2, place);
}

void holt_binding_add_searcher(lua_State *L, bool first) {
  enum { AFTER_PRELOAD = 2, C_SEARCHERS = 2 };
  int top = lua_gettop(L);
  luaL_getsubtable(L, LUA_REGISTRYINDEX, LUA_LOADED_TABLE);
  if (lua_getfield(L, -1, "package") == LUA_TTABLE && lua_getfield(L, -1, "searchers") == LUA_TTABLE) {
    lua_Integer count = (lua_Integer)lua_rawlen(L, -1);
    lua_pushcfunction(L, l_search_inside);
    insert_searcher(L, first ? AFTER_PRELOAD : count + 1);
    if (!first && count - C_SEARCHERS >= AFTER_PRELOAD) {
      lua_pushvalue(L, -2);
      lua_pushcclosure(L, l_search_files, 1);
      insert_searcher(L, count - C_SEARCHERS); /* just before Lua's searcher of files */
    }
  }
  lua_settop(L, top);
}
