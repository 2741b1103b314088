/* errors.c - error tables, tracebacks, the one door from C to Lua. */
#include <math.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/log.h"
#include "scripting/script/script_impl.h"
#include "scripting/script/traceback.h"

static char err_key; /* place of the error metatable in the registry */

/* Push text of field `name` of the table at 1 behind `prefix`; nothing when it is absent. Returns pieces
 * pushed. */
static int push_part(lua_State *L, const char *prefix, const char *name, const char *suffix) {
  if (lua_getfield(L, 1, name) == LUA_TNIL) {
    lua_pop(L, 1);
    return 0;
  }
  holt_lua_push_text(L, -1);
  lua_remove(L, -2);
  lua_pushfstring(L, "%s%s%s", prefix, lua_tostring(L, -1), suffix);
  lua_remove(L, -2);
  return 1;
}

/* Push the cause of the error at 1, unless the message already contains it or errors cause each other in a
 * circle. Returns the number of pieces pushed. */
static int push_cause(lua_State *L) {
  enum { CHAIN_MAX = 16 };
  int top = lua_gettop(L);
  lua_pushvalue(L, 1);
  for (int i = 0; lua_istable(L, -1); i++) {
    if (i == CHAIN_MAX) {
      lua_settop(L, top);
      return 0;
    }
    lua_pushliteral(L, "cause");
    lua_rawget(L, -2);
    lua_remove(L, -2);
  }
  lua_settop(L, top);
  lua_getfield(L, 1, "message");
  lua_getfield(L, 1, "cause");
  holt_lua_push_text(L, -1);
  bool says_more = !lua_isnil(L, -2) && !lua_rawequal(L, -1, -3);
  lua_settop(L, top);
  return says_more ? push_part(L, "\n  caused by: ", "cause", "") : 0;
}

static int l_err_tostring(lua_State *L) {
  luaL_checktype(L, 1, LUA_TTABLE);
  luaL_checkstack(L, 12, NULL);
  int parts = push_part(L, "", "node", ": ");
  int message = push_part(L, "", "message", "");
  if (message == 0) holt__push_error_fields(L, 1);
  parts += 1;
  parts += push_part(L, " [", "code", "]");
  parts += push_part(L, "\n  hint: ", "hint", "");
  parts += push_cause(L);
  lua_concat(L, parts);
  return 1;
}

/* "went wrong: " .. err, in either order: as tostring gives it. */
static int l_err_concat(lua_State *L) {
  luaL_tolstring(L, 1, NULL);
  luaL_tolstring(L, 2, NULL);
  lua_concat(L, 2);
  return 1;
}

bool holt__is_err(lua_State *L, int at) {
  if (!lua_getmetatable(L, at)) return false;
  lua_rawgetp(L, LUA_REGISTRYINDEX, &err_key);
  bool is_err = lua_rawequal(L, -1, -2) != 0;
  lua_pop(L, 2);
  return is_err;
}

void holt_lua_mark_err(lua_State *L) {
  if (lua_rawgetp(L, LUA_REGISTRYINDEX, &err_key) != LUA_TTABLE) {
    lua_pop(L, 1);
    lua_createtable(L, 0, 3);
    lua_pushcfunction(L, l_err_tostring);
    lua_setfield(L, -2, "__tostring");
    lua_pushcfunction(L, l_err_concat);
    lua_setfield(L, -2, "__concat");
    lua_pushliteral(L, "holt.error");
    lua_setfield(L, -2, "__name");
    lua_pushvalue(L, -1);
    lua_rawsetp(L, LUA_REGISTRYINDEX, &err_key);
  }
  lua_setmetatable(L, -2);
}

static void push_table(lua_State *L, int code, const char *message) {
  lua_createtable(L, 0, 2);
  lua_pushstring(L, holt_err_word(code));
  lua_setfield(L, -2, "code");
  lua_pushstring(L, message);
  lua_setfield(L, -2, "message");
  holt_lua_mark_err(L);
}

void holt_lua_push_err(lua_State *L, const struct holt_err *err) {
  push_table(L, err->code, err->message);
  if (err->node[0] == '\0') return;
  lua_pushstring(L, err->node);
  lua_setfield(L, -2, "node");
}

int holt_lua_fail(lua_State *L, const struct holt_err *err) {
  lua_pushnil(L);
  holt_lua_push_err(L, err);
  return 2;
}

int holt_lua_fail_code(lua_State *L, int code) {
  lua_pushnil(L);
  push_table(L, code, holt_err_text(code));
  return 2;
}

int holt_lua_raise(lua_State *L, int code, const char *format, ...) {
  char message[400];
  va_list args;
  va_start(args, format);
  vsnprintf(message, sizeof message, format, args);
  va_end(args);
  push_table(L, code, message);
  return lua_error(L);
}

uint64_t holt_lua_check_seconds(lua_State *L, int index) {
  lua_Number seconds = luaL_checknumber(L, index);
  luaL_argcheck(L, seconds >= 0, index,
                "seconds must be a number that is not negative"); /* refuses NaN too */
  if (seconds > 1e12) seconds = 1e12;                             /* 31,000 years; infinity means this too */
  return (uint64_t)ceil(seconds * 1000.0 - 1e-6);
}

uint64_t holt_lua_opt_timeout(lua_State *L, int index, const char *what, uint64_t default_ms) {
  if (lua_istable(L, index)) {
    for (lua_pushnil(L); lua_next(L, index); lua_pop(L, 1)) {
      const char *name = luaL_tolstring(L, -2, NULL);
      if (strcmp(name, "timeout") != 0)
        luaL_error(L, "%s: unknown option '%s'; there are: timeout", what, name);
      lua_pop(L, 1);
      bool is_seconds = lua_type(L, -1) == LUA_TNUMBER && lua_tonumber(L, -1) >= 0;
      if (!is_seconds)
        luaL_error(L, "%s: option 'timeout' must be a number of seconds that is not negative", what);
    }
    lua_getfield(L, index, "timeout");
    lua_replace(L, index);
  }
  return lua_isnoneornil(L, index) ? default_ms : holt_lua_check_seconds(L, index);
}

/* --- Protected calls ------------------------------------------------------------------------------ */

/* Whether the value at 1 is `canceled`. */
static bool is_cancellation(lua_State *L) {
  if (!holt__is_err(L, 1)) return false;
  lua_getfield(L, 1, "code");
  lua_pushstring(L, holt_err_word(HOLT_ECANCELED));
  bool is_cancel = lua_rawequal(L, -1, -2) != 0;
  lua_pop(L, 2);
  return is_cancel;
}

/* A full traceback searches all loaded modules for the name of each closure that it has not seen yet. A
 * reload may cancel thousands of tasks, so these frames have the names from their call sites. */
static void push_cancel_traceback(lua_State *L) {
  enum { FRAMES_MAX = 30 };
  const struct holt_script *script = holt_script_find(L);
  bool is_expected = script != NULL && script->current != NULL && script->current->expects_cancel;
  lua_pushstring(L, is_expected ? "" : "stack traceback:");
  if (is_expected) return;
  lua_Debug frame;
  for (int level = 1; level <= FRAMES_MAX && lua_getstack(L, level, &frame); level++) {
    lua_getinfo(L, "Sln", &frame);
    lua_pushfstring(L, frame.currentline > 0 ? "\n\t%s:%d:" : "\n\t%s:", frame.short_src, frame.currentline);
    lua_pushfstring(L, frame.name != NULL ? " in %s '%s'" : " in ?", frame.namewhat, frame.name);
    lua_concat(L, 3);
  }
}

static bool push_hook(lua_State *L, const char *name);

int holt__failure(lua_State *L) {
  lua_settop(L, 1);
  lua_createtable(L, 0, 2);
  lua_pushvalue(L, 1);
  lua_setfield(L, 2, "value");
  if (is_cancellation(L))
    push_cancel_traceback(L);
  else
    holt_lua_push_traceback(L, NULL, 1);
  if (push_hook(L, "inner_traceback") && lua_isstring(L, -1))
    luaL_gsub(L, lua_tostring(L, 3), "stack traceback:", lua_tostring(L, -1));
  else
    lua_settop(L, 3);
  lua_setfield(L, 2, "traceback");
  lua_settop(L, 2);
  return 1;
}

static int l_traceback(lua_State *L) {
  holt_lua_push_text(L, 1);
  luaL_traceback(L, L, lua_tostring(L, -1), 1);
  return 1;
}

struct protected_call {
  void (*body)(lua_State *L, void *arg);
  void *arg;
};

static int l_protected(lua_State *L) {
  struct protected_call *call = lua_touserdata(L, 1);
  lua_settop(L, 0);
  call->body(L, call->arg);
  return 0;
}

int holt_lua_call(struct holt_script *script, void (*body)(lua_State *L, void *arg), void *arg,
                  struct holt_err *err) {
  lua_State *L = script->L;
  struct protected_call call = {.body = body, .arg = arg};
  if (!lua_checkstack(L, 8)) return holt_err_code(err, HOLT_ENOMEM);
  lua_pushcfunction(L, l_traceback);
  lua_pushcfunction(L, l_protected);
  lua_pushlightuserdata(L, &call);
  script->no_block++;
  lua_State *outer = holt__watch_enter(script, L);
  bool is_within = outer != NULL;
  if (is_within) script->watch.calls++;
  int status = lua_pcall(L, 1, 0, -3);
  if (is_within) script->watch.calls--;
  holt__watch_leave(script, outer);
  script->no_block--;
  int rc = 0;
  if (status != LUA_OK) {
    const char *text = lua_tostring(L, -1);
    rc = holt_err_set(err, HOLT_ESCRIPT, "%s", text != NULL ? text : "an error without a text");
    lua_pop(L, 1);
  }
  lua_pop(L, 1);
  return rc;
}

/* --- The error sink ------------------------------------------------------------------------------- */

void holt_script_set_sink(lua_State *L) {
  struct holt_script *script = holt_script_of(L);
  luaL_unref(L, LUA_REGISTRYINDEX, script->sink_ref);
  script->sink_ref = luaL_ref(L, LUA_REGISTRYINDEX);
}

void holt_lua_push_failure(lua_State *L, lua_State *co) {
  lua_pushvalue(co, -1);
  lua_xmove(co, L, 1);
  int at = lua_gettop(L);
  if (lua_istable(L, at)) {
    lua_getfield(L, at, "value");
    lua_getfield(L, at, "traceback");
    lua_remove(L, at);
  } else {
    lua_pushliteral(L, "");
  }
}

struct report {
  struct holt_script *script;
  lua_State *co;
  const char *what;
  int owner_ref;
  bool is_unhandled;
};

static void report_body(lua_State *L, void *arg) {
  struct report *report = arg;
  holt_lua_push_failure(L, report->co);
  if (report->script->sink_ref != LUA_NOREF) {
    lua_rawgeti(L, LUA_REGISTRYINDEX, report->script->sink_ref);
    lua_pushvalue(L, 1);
    lua_pushvalue(L, 2);
    lua_pushstring(L, report->what);
    if (report->owner_ref == LUA_NOREF)
      lua_pushnil(L);
    else
      lua_rawgeti(L, LUA_REGISTRYINDEX, report->owner_ref);
    lua_call(L, 4, 1);
    report->is_unhandled = lua_toboolean(L, -1);
    return;
  }
  holt_lua_push_text(L, 1);
  holt_log(HOLT_LOG_ERROR, "%s raised an error: %s\n%s", report->what, lua_tostring(L, -1),
           lua_tostring(L, 2));
}

bool holt_script_report(struct holt_script *script, lua_State *co, const char *what, int owner_ref) {
  if (script->is_closing) return false;
  if (!lua_checkstack(co, 2)) return true;
  struct report report = {
      .script = script, .co = co, .what = what, .owner_ref = owner_ref, .is_unhandled = true};
  struct holt_err err = {0};
  if (holt_lua_call(script, report_body, &report, &err) != 0)
    holt_log(HOLT_LOG_ERROR, "%s raised an error, and reporting the error failed: %s", what, err.message);
  return report.is_unhandled;
}

void holt_script_count_failure(struct holt_script *script) {
  script->failure_count++;
}

void holt_script_uncount_failure(struct holt_script *script) {
  HOLT_ASSERT(script->failure_count > 0);
  script->failure_count--;
}

uint64_t holt_script_failure_count(const struct holt_script *script) {
  return script->failure_count;
}

/* --- Failures that do not go to the sink ---------------------------------------------------------- */

static char hooks_key; /* place of the hooks in the registry */

void holt_script_set_failure_hooks(lua_State *L) {
  lua_rawsetp(L, LUA_REGISTRYINDEX, &hooks_key);
}

/* False: there are no hooks, and nothing was pushed. */
static bool push_hook(lua_State *L, const char *name) {
  luaL_checkstack(L, 6, NULL);
  if (lua_rawgetp(L, LUA_REGISTRYINDEX, &hooks_key) != LUA_TTABLE) {
    lua_pop(L, 1);
    return false;
  }
  lua_getfield(L, -1, name);
  lua_remove(L, -2);
  return true;
}

struct failure {
  lua_State *co;
  int at; /* The place of a returned error on the stack of `co`. */
  const char *what;
};

static void call_hook(struct holt_script *script, void (*body)(lua_State *L, void *arg),
                      struct failure *failure) {
  if (script->is_closing || !lua_checkstack(failure->co, 2)) return;
  struct holt_err err = {0};
  if (holt_lua_call(script, body, failure, &err) != 0)
    holt_log(HOLT_LOG_ERROR, "a handler has failed, and reporting the error failed too: %s", err.message);
}

static void returned_body(lua_State *L, void *arg) {
  const struct failure *failure = arg;
  if (!push_hook(L, "returned")) return;
  lua_pushvalue(failure->co, failure->at);
  lua_xmove(failure->co, L, 1);
  lua_pushstring(L, failure->what);
  lua_call(L, 2, 0);
}

void holt_script_log_failure(struct holt_script *script, lua_State *co, int count, const char *what) {
  HOLT_ASSERT(holt_lua_has_failed(co, count));
  struct failure failure = {.co = co, .at = lua_absindex(co, 1 - count), .what = what};
  call_hook(script, returned_body, &failure);
}

static void joined_body(lua_State *L, void *arg) {
  const struct failure *failure = arg;
  if (!push_hook(L, "joined")) return;
  holt_lua_push_failure(L, failure->co);
  lua_pushstring(L, failure->what);
  lua_call(L, 3, 0);
}

void holt_script_note_joined(struct holt_script *script, lua_State *co, const char *what) {
  struct failure failure = {.co = co, .what = what};
  call_hook(script, joined_body, &failure);
}

void holt_lua_note_unsendable(lua_State *L) {
  if (!push_hook(L, "unsendable")) return;
  lua_pushvalue(L, -2);
  lua_call(L, 1, 0);
}

bool holt_lua_to_returned(lua_State *L) {
  if (!push_hook(L, "as_returned")) return false;
  lua_insert(L, -2);
  lua_call(L, 1, 1);
  return !lua_isnil(L, -1);
}

void holt_lua_pass_error(lua_State *L, int at) {
  if (!push_hook(L, "for_caller")) return;
  lua_pushvalue(L, at);
  lua_call(L, 1, 1);
  lua_replace(L, at);
}
