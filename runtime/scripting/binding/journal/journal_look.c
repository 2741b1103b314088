/* journal_look.c - what is kept beside a journal's entries (cursors, notes), and what is known of it. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/size.h"
#include "scripting/binding/base/pending.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/journal/journal_impl.h"

/* --- Cursors and notes --------------------------------------------------------------------------------- */

/* journal_cursor(box, name) -> position | nil */
static int l_journal_cursor(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  uint64_t position = 0;
  if (holt_journal_cursor(journal->journal, luaL_checkstring(L, 2), &position) != 0) return 0;
  lua_pushinteger(L, (lua_Integer)position);
  return 1;
}

/* journal_set_cursor(box, name, position) -> true | nil, err */
static int l_journal_set_cursor(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  lua_Integer position = luaL_checkinteger(L, 3);
  luaL_argcheck(L, position >= 0, 3, "invalid position: a position is 1 or more");
  holt_journal_set_cursor(journal->journal, luaL_checkstring(L, 2), (uint64_t)position);
  lua_pushboolean(L, 1);
  return 1;
}

/* journal_use_cursor(box, name, position). It does nothing if the journal is closed. */
static int l_journal_use_cursor(lua_State *L) {
  struct lua_journal *journal = holt__check_journal(L, 1);
  const char *name = luaL_checkstring(L, 2);
  uint64_t position = (uint64_t)luaL_checkinteger(L, 3);
  if (journal->journal != NULL) holt_journal_use_cursor(journal->journal, name, position);
  return 0;
}

/* journal_move_group(box, id, position | nil). With nil the group leaves. It does nothing if the journal is
 * closed. */
static int l_journal_move_group(lua_State *L) {
  struct lua_journal *journal = holt__check_journal(L, 1);
  const char *id = luaL_checkstring(L, 2);
  if (journal->journal == NULL) return 0;
  if (lua_isnoneornil(L, 3))
    holt_journal_leave_group(journal->journal, id);
  else
    holt_journal_move_group(journal->journal, id, (uint64_t)luaL_checkinteger(L, 3));
  return 0;
}

/* journal_note(box, key) -> text | nil */
static int l_journal_note(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  const char *key = luaL_checkstring(L, 2);
  struct holt_writer *out =
      &journal->node->scratch.parts[0]; /* the node's scratch: nothing is lost if Lua raises */
  out->len = 0;
  if (holt_journal_note(journal->journal, key, out) != 0) return 0;
  lua_pushlstring(L, out->len > 0 ? (const char *)out->data : "", out->len);
  return 1;
}

/* journal_set_note(box, key, text or nil) -> true | nil, err */
static int l_journal_set_note(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  const char *key = luaL_checkstring(L, 2);
  size_t len;
  const char *text = luaL_optlstring(L, 3, "", &len);
  holt_journal_set_note(journal->journal, key, holt_buf(text, len));
  lua_pushboolean(L, 1);
  return 1;
}

/* --- Figures ------------------------------------------------------------------------------------------- */

static void set_hex(lua_State *L, const char *name, const uint8_t bytes[32]) {
  char text[HOLT__HEX];
  holt__write_hex(text, bytes);
  lua_pushlstring(L, text, 64);
  lua_setfield(L, -2, name);
}

/* journal_status(box) -> table | nil, err */
static int l_journal_status(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  struct holt_journal_status status = {0};
  holt_journal_status(journal->journal, &status);
  lua_createtable(L, 0, 21);
  set_hex(L, "id", status.id);
  holt__set_integer(L, "first", status.first);
  holt__set_integer(L, "next", status.next);
  holt__set_integer(L, "entries", status.entries);
  holt__set_integer(L, "bytes", status.bytes);
  holt__set_integer(L, "bytes_free", status.bytes_free);
  holt__set_integer(L, "emitted", status.emitted);
  holt__set_integer(L, "received", status.received);
  holt__set_integer(L, "duplicates", status.duplicates);
  holt__set_integer(L, "refused", status.refused);
  holt__set_integer(L, "branches_refused", status.branches_refused);
  holt__set_integer(L, "penned", status.penned);
  holt__set_integer(L, "pen_evicted", status.pen_evicted);
  holt__set_integer(L, "forks", status.forks);
  holt__set_integer(L, "damaged", status.damaged);
  holt__set_integer(L, "commits", status.commits);
  holt__set_integer(L, "unshared", status.unshared);
  holt__set_integer(L, "dropped_unshared", status.dropped_unshared);
  holt__set_integer(L, "holders", status.holders);
  holt__set_integer(L, "holders_in_step", status.holders_in_step);
  holt__set_integer(L, "authors", holt_journal_author_count(journal->journal));
  holt__set_bool(L, "disk_full", status.is_full);
  char why[256];
  holt_journal_majority_problem(journal->journal, why);
  if (why[0] != '\0') holt__set_text(L, "majority_problem", why);
  const struct holt_err *problem = holt_journal_problem(journal->journal);
  holt__set_bool(L, "writable", problem == NULL);
  if (problem == NULL) return 1;
  holt__set_text(L, "problem", problem->message);
  holt__set_text(L, "problem_code", holt_err_word(problem->code));
  return 1;
}

/* journal_authors(box) -> list | nil, err */
static int l_journal_authors(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  lua_newtable(L);
  struct holt_journal_author author;
  for (size_t i = 0; holt_journal_author(journal->journal, i, &author); i++) {
    lua_createtable(L, 0, 8);
    set_hex(L, "author", author.key);
    set_hex(L, "holder", author.holder);
    set_hex(L, "hash", author.tip);
    holt__set_text(L, "node", author.node);
    holt__set_integer(L, "sequence", author.number);
    holt__set_integer(L, "horizon", author.horizon);
    holt__set_bool(L, "forked", author.is_forked);
    holt__set_bool(L, "self", author.is_self);
    if (author.has_proof) {
      holt__push_proof(L, author.proof);
      holt__set_integer(L, "sequence", author.proof_number);
      lua_setfield(L, -2, "proof");
    }
    lua_rawseti(L, -2, (lua_Integer)i + 1);
  }
  return 1;
}

static void push_tip(lua_State *L, const struct holt_journal_tip *tip) {
  lua_createtable(L, 0, 7);
  set_hex(L, "author", tip->key);
  holt__set_integer(L, "index", tip->index + 1);
  holt__set_integer(L, "sequence", tip->number);
  holt__set_integer(L, "horizon", tip->horizon);
  holt__set_integer(L, "excused", tip->excused);
  holt__set_integer(L, "revision", tip->revision);
  holt__set_bool(L, "forked", tip->is_forked);
}

/* The author at 2. False: it is no key. */
static bool read_author(lua_State *L, uint8_t key[32]) {
  size_t len;
  const char *text = luaL_checklstring(L, 2, &len);
  return len == 64 && holt__read_hex(key, text, len);
}

/* The author at 2. False: it is unknown. */
static bool find_tip(lua_State *L, struct lua_journal *journal, struct holt_journal_tip *out) {
  uint8_t key[32];
  return read_author(L, key) && holt_journal_tip(journal->journal, key, out);
}

/* journal_tip(box, author) -> table | nil */
static int l_journal_tip(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  struct holt_journal_tip tip;
  if (!find_tip(L, journal, &tip)) return 0;
  push_tip(L, &tip);
  return 1;
}

/* journal_tips(box, revision) -> list, has_more | nil, err */
static int l_journal_tips(lua_State *L) {
  enum { PAGE = 256 };
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  struct holt_journal_tip tips[PAGE];
  size_t count = holt_journal_tips(journal->journal, (uint64_t)luaL_checkinteger(L, 2), tips, PAGE);
  lua_createtable(L, (int)count, 0);
  for (size_t i = 0; i < count; i++) {
    push_tip(L, &tips[i]);
    lua_rawseti(L, -2, (lua_Integer)i + 1);
  }
  lua_pushboolean(L, count == PAGE);
  return 2;
}

/* journal_node_of(box, author) -> name | nil */
static int l_journal_node_of(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  struct holt_journal_tip tip;
  struct holt_journal_author author;
  if (!find_tip(L, journal, &tip) || !holt_journal_author(journal->journal, tip.index, &author)) return 0;
  lua_pushstring(L, author.node);
  return 1;
}

/* journal_holder_has_more(box, author, node) -> boolean | nil */
static int l_journal_holder_has_more(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  const char *node = luaL_checkstring(L, 3);
  uint8_t key[32];
  bool has_more;
  if (!read_author(L, key) || !holt_journal_holder_has_more(journal->journal, node, key, &has_more)) return 0;
  lua_pushboolean(L, has_more);
  return 1;
}

/* journal_is_writable(box) -> boolean | nil, err */
static int l_journal_is_writable(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  lua_pushboolean(L, holt_journal_problem(journal->journal) == NULL);
  return 1;
}

/* journal_room_hint(box) -> text | nil */
static int l_journal_room_hint(lua_State *L) {
  struct lua_journal *journal = holt__check_journal(L, 1);
  char hint[HOLT_JOURNAL_HINT_BYTES] = "";
  if (journal->journal != NULL) holt_journal_room_hint(journal->journal, hint);
  lua_pushstring(L, hint[0] != '\0' ? hint : NULL);
  return 1;
}

/* journal_holders(box) -> count | nil, err */
static int l_journal_holders(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  lua_pushinteger(L, holt_journal_holder_count(journal->journal));
  return 1;
}

/* journal_parents(box, position) -> list of { author, sequence, hash }: what the author of that entry had
 * seen of others, where it was news */
static int l_journal_parents(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  uint64_t position = (uint64_t)luaL_checkinteger(L, 2);
  struct holt_journal_entry entry;
  int rc = holt_journal_read(journal->journal, &position, &entry);
  if (rc != 0) return holt_lua_fail_code(L, rc);
  lua_newtable(L);
  struct holt_journal_parent parent;
  for (size_t i = 0; holt_journal_parent(journal->journal, i, &parent); i++) {
    lua_createtable(L, 0, 3);
    set_hex(L, "author", parent.author);
    holt__set_integer(L, "sequence", parent.number);
    set_hex(L, "hash", parent.hash);
    lua_rawseti(L, -2, (lua_Integer)i + 1);
  }
  return 1;
}

/* journal_verify(box, position, max) -> next, is_end, err: looks at `max` entries from `position` on. With
 * `err` the last one before `next` is wrong. */
static int l_journal_verify(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  uint64_t position = (uint64_t)luaL_checkinteger(L, 2);
  size_t max = holt_size((uint64_t)luaL_checkinteger(L, 3));
  struct holt_err err = {0};
  int rc = holt_journal_verify(journal->journal, &position, max, &err);
  lua_pushinteger(L, (lua_Integer)position);
  lua_pushboolean(L, rc == HOLT_EEOF);
  if (rc == 0 || rc == HOLT_EEOF) return 2;
  if (err.code == 0) holt_err_code(&err, rc);
  holt_lua_push_err(L, &err);
  return 3;
}

/* --- Compaction ---------------------------------------------------------------------------------------- */

static void on_compacted(void *arg, const struct holt_err *err, uint64_t freed) {
  struct lua_journal *journal = arg;
  journal->is_compacting = false;
  journal->compact_err = *err;
  journal->freed = freed;
  holt__pending_wake(&journal->compacts);
}

void holt__journal_compact_shut(struct lua_journal *journal) {
  if (!journal->is_compacting) return;
  struct holt_err err;
  holt_err_set(&err, HOLT_ECLOSED, "the journal was closed before it was compacted");
  holt_journal_compact_cancel(&journal->compaction);
  on_compacted(journal, &err, 0);
}

static int go_compact(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct lua_journal *journal = owner;
  (void)status;
  if (journal->is_compacting) return holt__pend(L, &journal->compacts, deadline_ms, go_compact, journal);
  if (journal->compact_err.code != 0) return holt_lua_fail(L, &journal->compact_err);
  lua_pushinteger(L, (lua_Integer)journal->freed);
  return 1;
}

/* journal_compact(box) -> bytes given back | nil, err */
static int l_journal_compact(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  if (!journal->is_compacting) {
    journal->compaction = (struct holt_journal_compaction){.cb = on_compacted, .arg = journal};
    int rc = holt_journal_compact(journal->journal, &journal->compaction);
    if (rc != 0) return holt_lua_fail_code(L, rc);
    journal->is_compacting = true;
  }
  return go_compact(L, journal, 0, HOLT__NO_DEADLINE);
}

const luaL_Reg holt__journal_looking[] = {{"journal_cursor", l_journal_cursor},
                                          {"journal_set_cursor", l_journal_set_cursor},
                                          {"journal_use_cursor", l_journal_use_cursor},
                                          {"journal_move_group", l_journal_move_group},
                                          {"journal_note", l_journal_note},
                                          {"journal_set_note", l_journal_set_note},
                                          {"journal_status", l_journal_status},
                                          {"journal_authors", l_journal_authors},
                                          {"journal_parents", l_journal_parents},
                                          {"journal_verify", l_journal_verify},
                                          {"journal_compact", l_journal_compact},
                                          {"journal_tip", l_journal_tip},
                                          {"journal_holder_has_more", l_journal_holder_has_more},
                                          {"journal_tips", l_journal_tips},
                                          {"journal_node_of", l_journal_node_of},
                                          {"journal_is_writable", l_journal_is_writable},
                                          {"journal_room_hint", l_journal_room_hint},
                                          {"journal_holders", l_journal_holders},
                                          {NULL, NULL}};
