/* screen.c - the modes and the size of the terminal, and the width of characters.
 *
 * Between enter and leave, keys arrive at once and without an echo. Ctrl-C and Ctrl-Z are plain keys then, so
 * that the caller can restore the terminal first. The collector leaves the screen if the caller has not. */
#include "cli/screen.h"

#include <locale.h>
#include <signal.h>
#include <stdio.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>
#include <wchar.h>

#define SCREEN "holt.screen"
#define ENTER  "\033[?1049h\033[?25l\033[?7l" /* The alternate screen, with no cursor and no wrapping. */
#define LEAVE  "\033[?7h\033[?25h\033[?1049l"

struct screen {
  struct termios saved;
  bool is_entered;
};

static void put(const char *text) {
  fputs(text, stdout);
  fflush(stdout);
}

/* screen:enter(): it may be repeated, since a shell resets the modes while the process is stopped. */
static int l_enter(lua_State *L) {
  struct screen *screen = luaL_checkudata(L, 1, SCREEN);
  if (!screen->is_entered) {
    tcdrain(
        STDIN_FILENO); /* A background job stops here, so it does not save the modes of the shell's prompt. */
    if (tcgetattr(STDIN_FILENO, &screen->saved) != 0) return luaL_error(L, "cannot set up the terminal");
  }
  struct termios modes = screen->saved;
  modes.c_lflag &= ~(tcflag_t)(ICANON | ECHO | ISIG);
  modes.c_cc[VMIN] = 1;
  modes.c_cc[VTIME] = 0;
  if (tcsetattr(STDIN_FILENO, TCSANOW, &modes) != 0) return luaL_error(L, "cannot set up the terminal");
  screen->is_entered = true;
  put(ENTER);
  return 0;
}

static int l_leave(lua_State *L) {
  struct screen *screen = luaL_checkudata(L, 1, SCREEN);
  if (!screen->is_entered) return 0;
  screen->is_entered = false;
  put(LEAVE);
  tcsetattr(STDIN_FILENO, TCSANOW, &screen->saved); /* It fails only if the terminal is gone. */
  return 0;
}

/* screen:suspend(): stop the job as Ctrl-Z does, and return when it continues. */
static int l_suspend(lua_State *L) {
  l_leave(L);
  kill(0, SIGTSTP);
  return l_enter(L);
}

/* screen:size() -> columns, rows */
static int l_size(lua_State *L) {
  struct winsize size = {0};
  bool is_known = ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0;
  lua_pushinteger(L, is_known && size.ws_col > 0 ? size.ws_col : 80);
  lua_pushinteger(L, is_known && size.ws_row > 0 ? size.ws_row : 24);
  return 2;
}

/* screen:width(code point) -> columns */
static int l_width(lua_State *L) {
  int width = wcwidth((wchar_t)luaL_checkinteger(L, 2));
  lua_pushinteger(L, width < 0 ? 1 : width);
  return 1;
}

static int l_screen_new(lua_State *L) {
  struct screen *screen = lua_newuserdatauv(L, sizeof *screen, 0);
  screen->is_entered = false;
  luaL_setmetatable(L, SCREEN);
  if (setlocale(LC_CTYPE, "C.UTF-8") == NULL) setlocale(LC_CTYPE, "");
  return 1;
}

void holt_cli_screen(lua_State *L) {
  static const luaL_Reg methods[] = {{"enter", l_enter},   {"leave", l_leave}, {"suspend", l_suspend},
                                     {"size", l_size},     {"width", l_width}, {"__gc", l_leave},
                                     {"__close", l_leave}, {NULL, NULL}};
  luaL_newmetatable(L, SCREEN);
  luaL_setfuncs(L, methods, 0);
  lua_pushvalue(L, -1);
  lua_setfield(L, -2, "__index");
  lua_pop(L, 1);
  lua_pushcfunction(L, l_screen_new);
  lua_setfield(L, -2, "screen_new");
}
