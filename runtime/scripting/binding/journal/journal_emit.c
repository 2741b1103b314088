/* journal_emit.c - one entry on its way to the disk.
 *
 * - Hand name and payload to the journal, park; many at once cost one record each.
 * - Durable here, and at as many other holders as were asked for: the hash, as text.
 * - Too much waits to be written (busy): wait for room, try again.
 * - Not written (disk full, closed): nil, err.
 * - The disk has failed, and may have kept the entry: nil, io, with err.may_have_run.
 * - Too few other holders in time: nil, timeout; err.hash tells the entry, which is durable here, and
 * err.holders how many others have it.
 * - The journal is closed meanwhile: nil, closed, with the same two once it is durable here.
 * - Time-out or close before it is durable: err.may_have_run without err.hash, since a crash may lose it.
 * - The task is canceled: nobody waits any more; the entry is written all the same. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "scripting/binding/base/pending.h"
#include "scripting/binding/base/types.h"
#include "scripting/binding/journal/journal_impl.h"

struct journal_emit {
  struct holt_wait wait;
  struct holt_journal_emit emit;
  struct holt_list list;       /* among the box's emits */
  struct lua_journal *journal; /* counted */
  struct holt_timer timer;     /* used with a deadline only */
  bool is_open;                /* the journal has it */
  bool is_shut, is_durable;    /* the journal was closed before its answer; it is on the disk here */
  int code;
  uint8_t hash[32];
};

/* Off the list; whoever waits for its end or for room looks again. */
static void leave(struct journal_emit *emit) {
  struct lua_journal *journal = emit->journal;
  holt_list_remove(&emit->list);
  if (!holt_list_is_empty(&journal->rooms)) holt__pending_wake(&journal->rooms);
  if (holt_list_is_empty(&journal->emits)) holt__pending_wake(&journal->ends);
}

static void emit_free(struct journal_emit *emit) {
  if (emit->is_open && emit->journal->journal != NULL)
    holt_journal_emit_cancel(emit->journal->journal, &emit->emit);
  holt_timer_stop(&emit->timer);
  leave(emit);
  holt__journal_release(emit->journal);
  free(emit);
}

static void on_written(void *arg, int code, const uint8_t hash[32]) {
  struct journal_emit *emit = arg;
  emit->is_open = false;
  emit->code = code;
  if (code == 0) memcpy(emit->hash, hash, 32);
  leave(emit);
  holt_wait_wake(&emit->wait);
}

static void on_deadline(void *arg) {
  struct journal_emit *emit = arg;
  emit->code = HOLT_ETIMEOUT;
  holt_wait_wake(&emit->wait);
}

void holt__journal_emits_shut(struct lua_journal *journal) {
  HOLT_LIST_EACH(&journal->emits, at, next) {
    struct journal_emit *emit = HOLT_CONTAINER(at, struct journal_emit, list);
    emit->is_shut = true; /* it is written all the same */
    emit->is_durable = holt_journal_emit_is_durable(&emit->emit);
    if (emit->is_open) holt_journal_emit_cancel(journal->journal, &emit->emit);
    on_written(emit, HOLT_ECLOSED, NULL);
  }
}

/* The journal has taken the entry. It has a hash once it is sealed, which is before it is durable. */
static int fail_taken(lua_State *L, const struct holt_err *err, const struct holt_journal_emit *told,
                      bool is_durable) {
  int count = holt_lua_fail(L, err);
  holt__set_bool(L, "may_have_run", true);
  if (told->number == 0) return count;
  char hash[HOLT__HEX];
  holt__write_hex(hash, told->hash);
  lua_pushlstring(L, hash, 64);
  lua_setfield(L, -2, is_durable ? "hash" : "pending_hash");
  lua_pushinteger(L, told->have);
  lua_setfield(L, -2, "holders");
  return count;
}

static int fail_late(lua_State *L, const struct holt_journal_emit *told, bool is_durable, const char *why) {
  struct holt_err err;
  if (!is_durable) {
    holt_err_set(&err, HOLT_ETIMEOUT, "emit: not on the disk in time; it is still being written");
    return fail_taken(L, &err, told, is_durable);
  }
  if (told->needs_majority) {
    holt_err_set(&err, HOLT_ETIMEOUT, "emit: on the disk here, but not at a majority of the voters: %s",
                 why[0] != '\0' ? why : "no member has confirmed it yet");
    return fail_taken(L, &err, told, is_durable);
  }
  holt_err_set(&err, HOLT_ETIMEOUT,
               "emit: on the disk here, but at %u of the %u other holders that were asked for%s", told->have,
               told->holders, why);
  return fail_taken(L, &err, told, is_durable);
}

/* Write what `fail_late` adds to its message, if anything. */
static void explain_wait(const struct holt_journal *journal, const struct holt_journal_emit *told,
                         char why[256]) {
  const char *uncounted = holt_journal_uncounted_holder(journal);
  if (told->needs_majority)
    holt_journal_majority_problem(journal, why);
  else if (uncounted != NULL)
    snprintf(why, 256, "; '%s' does not count, because it has no data directory", uncounted);
}

static int fail_shut(lua_State *L, const struct holt_journal_emit *told, bool is_durable) {
  struct holt_err err;
  if (is_durable && told->needs_majority)
    holt_err_set(&err, HOLT_ECLOSED,
                 "emit: closed; it is on the disk here, and no majority had confirmed it");
  else if (is_durable)
    holt_err_set(&err, HOLT_ECLOSED,
                 "emit: closed; it is on the disk here, and was at %u of the %u other holders that were "
                 "asked for",
                 told->have, told->holders);
  else
    holt_err_set(&err, HOLT_ECLOSED, "emit: closed before it was on the disk; it is still being written");
  return fail_taken(L, &err, told, is_durable);
}

/* The journal's hint for the error `code`, or "". */
static void find_hint(const struct lua_journal *journal, int code, char out[HOLT_JOURNAL_HINT_BYTES]) {
  out[0] = '\0';
  if (code == HOLT_ENOSPC && journal->journal != NULL) holt_journal_room_hint(journal->journal, out);
}

static int fail_unwritten(lua_State *L, int code, const char *hint) {
  struct holt_err err;
  holt_err_set(&err, code, "emit: nothing was written: %s", holt_err_text(code));
  int count = holt_lua_fail(L, &err);
  if (hint[0] != '\0') holt__set_text(L, "hint", hint);
  return count;
}

static int emit_finish(lua_State *L, struct holt_wait *wait) {
  struct journal_emit *emit = HOLT_CONTAINER(wait, struct journal_emit, wait);
  struct holt_journal_emit told = emit->emit;
  int code = emit->code;
  bool is_shut = emit->is_shut;
  bool is_durable = is_shut ? emit->is_durable : holt_journal_emit_is_durable(&told);
  char hash[HOLT__HEX];
  holt__write_hex(hash, emit->hash);
  char why[256] = "";
  if (code == HOLT_ETIMEOUT && emit->journal->journal != NULL)
    explain_wait(emit->journal->journal, &told, why);
  const char *denial = emit->journal->journal != NULL ? holt_journal_denial(emit->journal->journal) : NULL;
  char hint[HOLT_JOURNAL_HINT_BYTES];
  find_hint(emit->journal, code, hint);
  emit_free(emit);
  if (code == HOLT_ETIMEOUT) {
    int count = fail_late(L, &told, is_durable, why);
    if (is_durable && denial != NULL && why[0] == '\0') holt__set_text(L, "hint", denial);
    return count;
  }
  if (is_shut) return fail_shut(L, &told, is_durable);
  struct holt_err err;
  if (told.is_in_doubt) {
    holt_err_set(&err, code, "emit: the disk has failed, and the entry may be there after a restart");
    return fail_taken(L, &err, &told, false);
  }
  if (code != 0) return fail_unwritten(L, code, hint);
  lua_pushlstring(L, hash, 64);
  return 1;
}

static void emit_cancel(struct holt_wait *wait) {
  emit_free(HOLT_CONTAINER(wait, struct journal_emit, wait));
}

static void start_timer(lua_State *L, struct journal_emit *emit, uint64_t deadline_ms) {
  struct holt_env *env = holt_script_env(holt_script_of(L));
  holt_timer_init(&emit->timer, env, on_deadline, emit);
  if (deadline_ms == HOLT__NO_DEADLINE) return;
  uint64_t now_ms = holt_env_now_ms(env);
  holt_timer_start(&emit->timer, deadline_ms > now_ms ? deadline_ms - now_ms : 0);
}

static int fail_at_once(lua_State *L, const struct lua_journal *journal, int code, size_t len) {
  struct holt_err err;
  char hint[HOLT_JOURNAL_HINT_BYTES];
  find_hint(journal, code, hint);
  if (code == HOLT_ETOOLARGE)
    holt_err_set(&err, code,
                 "emit: %zu bytes are more than an entry may have; the option max_entry_bytes is 1 MiB when "
                 "not given, 4 MiB at most",
                 len);
  else if (code == HOLT_EDENIED)
    holt_err_set(&err, code,
                 "emit: this node may only fetch the journal; its certificate needs the right 'append'");
  else if (code == HOLT_EINVAL)
    holt_err_set(&err, code, "emit: a name and a key have 1 to 255 bytes");
  else
    return fail_unwritten(L, code, hint);
  return holt_lua_fail(L, &err);
}

/* The journal has taken `emit`: the task waits for its answer. */
static int park(lua_State *L, struct lua_journal *journal, struct journal_emit *emit, uint64_t deadline_ms) {
  emit->is_open = true;
  emit->journal = journal;
  journal->refs++;
  holt_list_init(&emit->list);
  holt_list_push(&journal->emits, &emit->list);
  start_timer(L, emit, deadline_ms);
  holt_wait_init(&emit->wait, L, emit_finish, emit_cancel);
  return holt_wait_park(L, &emit->wait);
}

static int go_emit(lua_State *L, void *owner, int status, uint64_t deadline_ms) {
  struct lua_journal *journal = owner;
  if (journal->journal == NULL) return fail_at_once(L, journal, HOLT_ECLOSED, 0);
  if (status != 0) return fail_at_once(L, journal, status, 0);
  struct holt_buf name = holt__check_buf(L, 2), payload = holt__check_buf(L, 3);
  struct holt_buf key = lua_isnil(L, 6) ? holt_buf(NULL, 0) : holt__check_buf(L, 6);
  struct journal_emit *emit = holt_alloc(sizeof *emit);
  emit->emit.cb = on_written;
  emit->emit.arg = emit;
  emit->emit.holders = (uint32_t)lua_tointeger(L, 4);
  emit->emit.needs_majority = lua_toboolean(L, 7);
  emit->emit.key = key;
  int rc = holt_journal_emit(journal->journal, &emit->emit, name, payload);
  if (rc != 0) {
    free(emit);
    if (rc == HOLT_EBUSY) return holt__pend(L, &journal->rooms, deadline_ms, go_emit, journal);
    return fail_at_once(L, journal, rc, payload.len);
  }
  return park(L, journal, emit, deadline_ms);
}

/* journal_emit(box, name, payload, holders, timeout, key, needs_majority) -> hash | nil, err. Without a time
 * limit it waits for as long as it takes. */
int holt__l_journal_emit(lua_State *L) {
  struct lua_journal *journal = holt__check_journal(L, 1);
  luaL_checkstring(L, 2);
  luaL_checkstring(L, 3);
  lua_Integer holders = luaL_optinteger(L, 4, 0);
  luaL_argcheck(L, holders >= 0 && holders < 65536, 4, "the replica count must be from 0 to 65535");
  uint64_t deadline_ms = holt__deadline(L, 5);
  lua_settop(L, 7);
  lua_pushinteger(L, holders);
  lua_replace(L, 4);
  holt_wait_check(L);
  return go_emit(L, journal, 0, deadline_ms);
}

/* journal_confirm(box, hash, holders, timeout, needs_majority) -> hash | nil, err. The wait of journal_emit
 * for other holders, for an entry that is stored already. */
int holt__l_journal_confirm(lua_State *L) {
  struct lua_journal *journal = holt__open_journal(L);
  if (journal == NULL) return 2;
  size_t len;
  uint8_t hash[32];
  const char *text = luaL_checklstring(L, 2, &len);
  luaL_argcheck(L, len == 64 && holt__read_hex(hash, text, len), 2, "a hash must be 64 hexadecimal digits");
  lua_Integer holders = luaL_optinteger(L, 3, 0);
  luaL_argcheck(L, holders >= 0 && holders < 65536, 3, "the replica count must be from 0 to 65535");
  uint64_t deadline_ms = holt__deadline(L, 4);
  holt_wait_check(L);

  struct journal_emit *emit = holt_alloc(sizeof *emit);
  emit->emit.cb = on_written;
  emit->emit.arg = emit;
  emit->emit.holders = (uint32_t)holders;
  emit->emit.needs_majority = lua_toboolean(L, 5);
  int rc = holt_journal_confirm(journal->journal, &emit->emit, hash);
  if (rc == HOLT_EAGAIN) return park(L, journal, emit, deadline_ms);
  free(emit);
  if (rc != 0) {
    struct holt_err err;
    holt_err_set(&err, rc, "emit: the entry was stored, but its holders cannot be counted: %s",
                 holt_err_text(rc));
    return holt_lua_fail(L, &err);
  }
  lua_pushvalue(L, 2);
  return 1;
}
