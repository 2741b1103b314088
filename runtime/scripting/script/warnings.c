/* warnings.c - Lua's warnings go to the log: those of `warn`, and the errors of finalisers. As in lua5.4 they
 * are off until warn("@on"). */
#include <string.h>

#include "base/log.h"
#include "scripting/script/script_impl.h"

static char warning_key; /* its address is our place in the registry */

/* A warning arrives in pieces. */
struct warning {
  bool is_on;
  bool is_begun;
  size_t len;
  char text[HOLT_LOG_BYTES];
};

static void append(struct warning *warning, const char *piece) {
  size_t len = strnlen(piece, sizeof warning->text - warning->len);
  memcpy(warning->text + warning->len, piece, len);
  warning->len += len;
}

static void warn_cb(void *arg, const char *piece, int has_more) {
  struct warning *warning = arg;
  if (!warning->is_begun && !has_more && piece[0] == '@') {
    if (strcmp(piece, "@on") == 0) warning->is_on = true;
    if (strcmp(piece, "@off") == 0) warning->is_on = false;
    return;
  }
  if (!warning->is_begun) warning->len = 0;
  append(warning, piece);
  warning->is_begun = has_more;
  if (!has_more && warning->is_on) holt_log_bytes(HOLT_LOG_WARN, warning->text, warning->len);
}

void holt__warnings_install(lua_State *L) {
  struct warning *warning = lua_newuserdatauv(L, sizeof *warning, 0);
  memset(warning, 0, sizeof *warning);
  lua_rawsetp(L, LUA_REGISTRYINDEX, &warning_key);
  lua_setwarnf(L, warn_cb, warning);
}
