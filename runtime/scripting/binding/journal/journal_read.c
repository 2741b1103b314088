/* journal_read.c - entries of a journal as tables of Lua, and waiting for the next one. */
#include <math.h>
#include <string.h>

#include "base/assert.h"
#include "base/size.h"
#include "scripting/binding/base/pending.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/journal/journal_impl.h"

#define READ_BYTES (1u << 20) /* of payloads in one answer */
#define SCAN_MAX   8192       /* entries that one call looks at */

/* --- Entries ------------------------------------------------------------------------------------------- */

static void set_bytes(lua_State *L, const char *name, struct holt_buf bytes) {
  holt__push_buf(L, bytes);
  lua_setfield(L, -2, name);
}

static void push_hex(lua_State *L, const uint8_t bytes[32]) {
  char text[HOLT__HEX];
  holt__write_hex(text, bytes);
  lua_pushlstring(L, text, 64);
}

/* Texts that entries of one author share lie in these places of the stack. */
struct shared {
  int author_at, holder_at, node_at;
  bool is_filled;
  uint8_t author[32];
};

static void fill_shared(lua_State *L, struct shared *shared, const struct holt_journal_entry *entry) {
  if (shared->is_filled && memcmp(shared->author, entry->author, 32) == 0) return;
  push_hex(L, entry->author);
  lua_replace(L, shared->author_at);
  push_hex(L, entry->holder);
  lua_replace(L, shared->holder_at);
  lua_pushlstring(L, entry->node.len > 0 ? (const char *)entry->node.data : "", entry->node.len);
  lua_replace(L, shared->node_at);
  memcpy(shared->author, entry->author, 32);
  shared->is_filled = true;
}

static void push_entry(lua_State *L, struct shared *shared, const struct holt_journal_entry *entry) {
  fill_shared(L, shared, entry);
  lua_createtable(L, 0, 12);
  push_hex(L, entry->hash);
  lua_setfield(L, -2, "hash");
  lua_pushvalue(L, shared->author_at);
  lua_setfield(L, -2, "author");
  lua_pushvalue(L, shared->holder_at);
  lua_setfield(L, -2, "holder");
  lua_pushvalue(L, shared->node_at);
  lua_setfield(L, -2, "node");
  holt__set_bool(L, "proven", entry->is_proven);
  holt__set_integer(L, "sequence", entry->number);
  holt__set_integer(L, "position", entry->position);
  holt__set_number(L, "time", (lua_Number)entry->time_ms / 1000.0);
  set_bytes(L, "name", entry->name);
  set_bytes(L, "payload", entry->payload);
  if (entry->key.len > 0) set_bytes(L, "key", entry->key);
}

/* Whether the filter at `index` (nil, a name, a set of names) lets the entry through. */
static bool is_wanted(lua_State *L, int index, const struct holt_journal_entry *entry) {
  size_t len;
  switch (lua_type(L, index)) {
  case LUA_TNIL:
    return true;
  case LUA_TSTRING: {
    const char *name = lua_tolstring(L, index, &len);
    return len == entry->name.len && memcmp(name, entry->name.data, len) == 0;
  }
  default:
    lua_pushlstring(L, (const char *)entry->name.data, entry->name.len);
    lua_rawget(L, index);
    bool is_wanted = lua_toboolean(L, -1);
    lua_pop(L, 1);
    return is_wanted;
  }
}

/* Which entry it is, as text and as fields of the error, as far as that is known. */
static void push_damage(lua_State *L, const struct lua_journal *journal, uint64_t position) {
  struct holt_err err;
  struct holt_journal_damage damage = {0};
  char author[HOLT__HEX];
  bool is_known = holt_journal_damage(journal->journal, position, &damage) && damage.number > 0;
  holt__write_hex(author, damage.author);
  if (is_known)
    holt_err_set(&err, HOLT_ECORRUPT,
                 "the entry at position %llu (number %llu of author %.16s) is damaged; "
                 "linked holders that have it give it back",
                 (unsigned long long)position, (unsigned long long)damage.number, author);
  else
    holt_err_set(&err, HOLT_ECORRUPT,
                 "the entry at position %llu is damaged; linked holders that have it give it back",
                 (unsigned long long)position);
  holt_lua_push_err(L, &err);
  if (!is_known) return;
  lua_pushlstring(L, author, 64);
  lua_setfield(L, -2, "author");
  holt__set_integer(L, "sequence", damage.number);
  if (!damage.has_hash) return;
  push_hex(L, damage.hash);
  lua_setfield(L, -2, "hash");
}

static int push_read(lua_State *L, const struct lua_journal *journal, uint64_t next, int code, uint64_t at) {
  lua_pushinteger(L, (lua_Integer)next);
  if (code == 0) return 2;
  struct holt_err err;
  if (code == HOLT_ECORRUPT) {
    push_damage(L, journal, at);
  } else {
    holt_err_set(&err, code, "reading at position %llu: %s", (unsigned long long)at, holt_err_text(code));
    holt_lua_push_err(L, &err);
  }
  holt__set_integer(L, "position", at);
  return 3;
}

/* The places of the stack in journal_read and journal_fetch. */
enum { FILTER = 4, KEY = 6, TIMEOUT, READER, FETCH, AUTHOR, HOLDER, NODE, LIST };

/* The query has no names: those stay on the stack. */
static struct holt_journal_query check_query(lua_State *L, const struct lua_journal *journal) {
  lua_Integer from = luaL_checkinteger(L, 2), max = luaL_checkinteger(L, 3);
  luaL_argcheck(L, from >= 0, 2, "invalid position: a position is 1 or more");
  if (!lua_isnoneornil(L, FILTER) && lua_type(L, FILTER) != LUA_TSTRING)
    luaL_checktype(L, FILTER, LUA_TTABLE);
  lua_Integer limit = luaL_optinteger(L, 5, INT64_MAX);
  size_t key_len;
  const char *key = luaL_optlstring(L, KEY, NULL, &key_len);
  uint64_t end = holt_journal_next(journal->journal);
  if (limit >= 0 && (uint64_t)limit < end) end = (uint64_t)limit;
  return (struct holt_journal_query){.from = (uint64_t)from,
                                     .to = end,
                                     .count_max = max > 0 ? holt_size((uint64_t)max) : 0,
                                     .key = holt_buf(key, key_len)};
}

static struct shared push_list(lua_State *L) {
  lua_settop(L, NODE);
  lua_newtable(L);
  return (struct shared){.author_at = AUTHOR, .holder_at = HOLDER, .node_at = NODE};
}

enum source { FROM_DISK, FROM_MEMORY };

static int read_one(struct holt_journal *j, const struct holt_journal_query *query, enum source source,
                    uint64_t *position, struct holt_journal_entry *out) {
  if (source == FROM_MEMORY) return holt_journal_read_tail(j, position, out);
  if (query->key.len > 0) *position = holt_journal_find_key(j, query->key, *position);
  return *position < query->to ? holt_journal_read(j, position, out) : HOLT_EEOF;
}

static bool has_key(const struct holt_journal_entry *entry, struct holt_buf key) {
  return key.len == 0 || (entry->key.len == key.len && memcmp(entry->key.data, key.data, key.len) == 0);
}

/* Returns the number of results, which is 0 if memory lacks the first entry. */
static int push_entries(lua_State *L, const struct lua_journal *journal,
                        const struct holt_journal_query *query, enum source source) {
  struct shared shared = push_list(L);
  uint64_t position = query->from;
  size_t bytes = 0, count = 0;
  for (int scanned = 0; scanned < SCAN_MAX && position < query->to; scanned++) {
    struct holt_journal_entry entry;
    if (count >= query->count_max || bytes >= READ_BYTES) break;
    int rc = read_one(journal->journal, query, source, &position, &entry);
    if (rc == HOLT_EAGAIN && position == query->from) return 0;
    if (rc == HOLT_EAGAIN) break;
    if (rc == HOLT_EEOF || (rc == 0 && entry.position >= query->to)) {
      position = query->to;
      break;
    }
    if (rc != 0) return push_read(L, journal, position, rc, rc == HOLT_ECORRUPT ? position - 1 : position);
    if (!is_wanted(L, FILTER, &entry) || !has_key(&entry, query->key)) continue;
    bytes += entry.payload.len;
    push_entry(L, &shared, &entry);
    lua_rawseti(L, LIST, (lua_Integer)++count);
  }
  return push_read(L, journal, position, 0, 0);
}

/* journal_read(box, position, max, filter, limit, key) -> list, next, err. At most `max` entries from
 * `position` on that lie before `limit` (nil: none); an empty list may have a `next` that has moved on. With
 * `err` the entry behind the list could not be read: `next` lies behind it when it is damaged, else at it. */
static int l_journal_read(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  struct holt_journal_query query = check_query(L, journal);
  return push_entries(L, journal, &query, FROM_DISK);
}

/* --- Reading off the loop ------------------------------------------------------------------------------- */

#define FETCH_TYPE "holt.journal_fetch"
enum { GRACE_MS = 100 }; /* Added to a timeout that has passed while the disk answers. */

/* Whether the table at `index` says `is_closed`. */
static bool is_reader_closed(lua_State *L, int index) {
  if (!lua_istable(L, index)) return false;
  lua_pushliteral(L, "is_closed");
  lua_rawget(L, index);
  bool is_closed = lua_toboolean(L, -1);
  lua_pop(L, 1);
  return is_closed;
}

/* A to-be-closed userdata on the stack of the task that waits, so a cancel withdraws the read. */
struct fetch {
  struct lua_journal *journal; /* Counted; NULL once released. */
  struct holt_journal_page *page;
  struct holt_writer names;
  int (*push)(lua_State *L, const struct lua_journal *journal, const struct holt_journal_page *page);
};

static int l_fetch_close(lua_State *L) {
  struct fetch *fetch = luaL_checkudata(L, 1, FETCH_TYPE);
  holt_journal_page_free(fetch->page);
  holt_writer_free(&fetch->names);
  if (fetch->journal != NULL) holt__journal_release(fetch->journal);
  *fetch = (struct fetch){0};
  return 0;
}

static struct fetch *push_fetch(lua_State *L, struct lua_journal *journal) {
  struct fetch *fetch = lua_newuserdatauv(L, sizeof *fetch, 0);
  *fetch = (struct fetch){0};
  if (luaL_newmetatable(L, FETCH_TYPE)) {
    static const luaL_Reg methods[] = {{"__close", l_fetch_close}, {"__gc", l_fetch_close}, {NULL, NULL}};
    luaL_setfuncs(L, methods, 0);
  }
  lua_setmetatable(L, -2);
  lua_toclose(L, -1);
  fetch->journal = journal;
  journal->refs++;
  return fetch;
}

static void write_name(lua_State *L, int index, struct holt_writer *out) {
  size_t len;
  if (lua_type(L, index) != LUA_TSTRING) return;
  const char *name = lua_tolstring(L, index, &len);
  if (len > UINT8_MAX) return; /* No entry has such a name. */
  holt_write_u8(out, (uint8_t)len);
  holt_write_bytes(out, name, len);
}

static void write_names(lua_State *L, struct holt_writer *out) {
  write_name(L, FILTER, out);
  if (!lua_istable(L, FILTER)) return;
  for (lua_pushnil(L); lua_next(L, FILTER) != 0; lua_pop(L, 1))
    if (lua_toboolean(L, -1)) write_name(L, -2, out);
}

static int push_page(lua_State *L, const struct lua_journal *journal, const struct holt_journal_page *page) {
  struct shared shared = push_list(L);
  struct holt_journal_entry entry;
  size_t count = 0;
  uint64_t position;
  while (holt_journal_page_entry(journal->journal, page, count, &entry)) {
    push_entry(L, &shared, &entry);
    lua_rawseti(L, LIST, (lua_Integer)++count);
  }
  int rc = holt_journal_page_end(journal->journal, page, &position);
  struct holt_journal_query query = check_query(L, journal);
  if (rc == 0 || position > query.from) return push_read(L, journal, position, 0, 0);
  if (rc == HOLT_EBUSY) return holt_lua_fail_code(L, rc);
  if (rc != HOLT_ECORRUPT) return push_read(L, journal, position, rc, position);
  query.to = position + 1; /* The disk has just answered for this entry. */
  return push_entries(L, journal, &query, FROM_DISK);
}

static int go_fetch(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct lua_journal *journal = owner;
  struct fetch *fetch = lua_touserdata(L, FETCH);
  if (journal->journal == NULL || is_reader_closed(L, READER)) return holt_lua_fail_code(L, HOLT_ECLOSED);
  if (fetch->page == NULL || holt_journal_page_is_done(fetch->page))
    return fetch->push(L, journal, fetch->page);
  if (status != 0 && holt_journal_is_read_slow(journal->journal)) return holt_lua_fail_code(L, status);
  if (status != 0) deadline_ms += GRACE_MS;
  return holt__pend(L, &journal->waits, deadline_ms, go_fetch, journal);
}

static void on_page(void *arg) {
  struct lua_journal *journal = arg;
  holt__pending_wake(&journal->waits);
}

/* journal_fetch(box, position, max, filter, limit, key, timeout, reader) -> as journal_read | nil, err. If
 * the entries are not in memory, a worker reads them while the task waits; where none can wait, the loop
 * does. */
static int l_journal_fetch(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  struct holt_journal_query query = check_query(L, journal);
  uint64_t deadline_ms = holt__deadline(L, TIMEOUT);
  int results = push_entries(L, journal, &query, FROM_MEMORY);
  if (results > 0) return results;
  if (!holt_wait_is_possible(L)) return push_entries(L, journal, &query, FROM_DISK);
  lua_settop(L, FETCH - 1);
  struct fetch *fetch = push_fetch(L, journal);
  fetch->push = push_page;
  write_names(L, &fetch->names);
  query.has_names = !lua_isnil(L, FILTER);
  query.names = holt_buf(fetch->names.data, fetch->names.len);
  fetch->page = holt_journal_page_read(journal->journal, &query, on_page, journal);
  return go_fetch(L, journal, 0, deadline_ms);
}

static int push_true(lua_State *L, const struct lua_journal *journal, const struct holt_journal_page *page) {
  (void)journal;
  (void)page;
  lua_pushboolean(L, 1);
  return 1;
}

/* journal_prefetch(box, author, number, timeout) -> true, once a worker has looked that entry up | nil, err
 */
static int l_journal_prefetch(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  size_t len;
  const char *text = luaL_checklstring(L, 2, &len);
  lua_Integer number = luaL_checkinteger(L, 3);
  uint64_t deadline_ms = holt__deadline(L, 4);
  uint8_t key[32];
  luaL_argcheck(L, len == 64 && holt__read_hex(key, text, len), 2, "an author must be 64 hexadecimal digits");
  lua_settop(L, 4);
  lua_settop(L, FETCH - 1);
  struct fetch *fetch = push_fetch(L, journal);
  fetch->push = push_true;
  if (holt_wait_is_possible(L))
    fetch->page = holt_journal_page_locate(journal->journal, key, (uint64_t)number, on_page, journal);
  return go_fetch(L, journal, 0, deadline_ms);
}

/* --- Waiting ------------------------------------------------------------------------------------------- */

static int go_wait(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct lua_journal *journal = owner;
  if (journal->journal == NULL || is_reader_closed(L, 4)) return holt_lua_fail_code(L, HOLT_ECLOSED);
  if (holt_journal_next(journal->journal) > (uint64_t)lua_tointeger(L, 2)) {
    lua_pushboolean(L, 1);
    return 1;
  }
  if (status != 0) return holt_lua_fail_code(L, status);
  return holt__pend(L, &journal->waits, deadline_ms, go_wait, journal);
}

/* journal_wait(box, position, timeout, reader) -> true once an entry is there, at that position or behind it
 * | nil, err */
static int l_journal_wait(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  luaL_checkinteger(L, 2);
  return go_wait(L, journal, 0, holt__deadline(L, 3));
}

/* journal_wake(box): the waits look whether their reader is closed */
static int l_journal_wake(lua_State *L) {
  holt__pending_wake(&holt__check_journal(L, 1)->waits);
  return 0;
}

/* --- Places -------------------------------------------------------------------------------------------- */

static int push_place(lua_State *L, int code, uint64_t position, const char *missing) {
  if (code != 0) {
    struct holt_err err;
    holt_err_set(&err, code, "%s", code == HOLT_ENOTFOUND ? missing : holt_err_text(code));
    return holt_lua_fail(L, &err);
  }
  lua_pushinteger(L, (lua_Integer)position);
  return 1;
}

/* journal_find(box, hash) -> position | nil, err */
static int l_journal_find(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  size_t len;
  const char *text = luaL_checklstring(L, 2, &len);
  uint8_t hash[32];
  luaL_argcheck(L, len == 64 && holt__read_hex(hash, text, len), 2, "a hash must be 64 hexadecimal digits");
  uint64_t position = 0;
  int rc = holt_journal_find(journal->journal, hash, &position);
  return push_place(L, rc, position, "no entry here has this hash");
}

/* journal_find_number(box, author, number) -> position | nil, err */
static int l_journal_find_number(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  size_t len;
  const char *text = luaL_checklstring(L, 2, &len);
  lua_Integer number = luaL_checkinteger(L, 3);
  uint8_t key[32];
  luaL_argcheck(L, len >= 8 && len <= 64 && holt__read_hex(key, text, len), 2,
                "an author must be 8 to 64 hexadecimal digits, an even number of them");
  luaL_argcheck(L, number > 0, 3, "an entry's number must be 1 or more");
  uint64_t position = 0;
  int rc = holt_journal_find_number(journal->journal, holt_buf(key, len / 2), (uint64_t)number, &position);
  if (rc == HOLT_ECONTENDED) {
    struct holt_err err;
    holt_err_set(&err, HOLT_EINVAL, "several authors begin with %s; give more digits", text);
    return holt_lua_fail(L, &err);
  }
  return push_place(L, rc, position, "this author has no entry of this number here");
}

/* journal_find_time(box, seconds since 1970) -> position */
static int l_journal_find_time(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  lua_Number seconds = luaL_checknumber(L, 2);
  /* Up to the next millisecond, but not for what an entry's own time loses as a number of seconds. */
  uint64_t ms = !(seconds > 0)   ? 0
                : seconds > 9e15 ? UINT64_MAX / 2
                                 : (uint64_t)ceil(seconds * 1000.0 - 0.01);
  lua_pushinteger(L, (lua_Integer)holt_journal_find_time(journal->journal, ms));
  return 1;
}

/* journal_bounds(box) -> first, next */
static int l_journal_bounds(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  lua_pushinteger(L, (lua_Integer)holt_journal_first(journal->journal));
  lua_pushinteger(L, (lua_Integer)holt_journal_next(journal->journal));
  return 2;
}

const luaL_Reg holt__journal_reading[] = {{"journal_read", l_journal_read},
                                          {"journal_fetch", l_journal_fetch},
                                          {"journal_prefetch", l_journal_prefetch},
                                          {"journal_wait", l_journal_wait},
                                          {"journal_wake", l_journal_wake},
                                          {"journal_find", l_journal_find},
                                          {"journal_find_number", l_journal_find_number},
                                          {"journal_find_time", l_journal_find_time},
                                          {"journal_bounds", l_journal_bounds},
                                          {NULL, NULL}};
