/* journal_box.c - the userdata of a journal, and its references. */
#include <stdlib.h>

#include "scripting/binding/journal/journal_impl.h"

struct lua_journal *holt__check_journal(lua_State *L, int index) {
  struct lua_journal **box = luaL_checkudata(L, index, HOLT__JOURNAL_TYPE);
  luaL_argcheck(L, *box != NULL, index, "the journal has been garbage-collected");
  return *box;
}

struct lua_journal *holt__open_journal(lua_State *L) {
  struct lua_journal *journal = holt__check_journal(L, 1);
  if (journal->journal != NULL) return journal;
  struct holt_err err;
  holt_err_set(&err, HOLT_ECLOSED, "the journal is closed");
  holt_lua_fail(L, &err);
  return NULL;
}

void holt__journal_release(struct lua_journal *journal) {
  if (--journal->refs > 0) return;
  holt__node_release(journal->node);
  free(journal);
}
