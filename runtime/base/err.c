#include "base/err.h"

#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "base/utf8.h"

static const struct {
  int code;
  const char *word;
  const char *text;
} table[] = {
#define X(name, number, word, text) {name, word, text},
    HOLT_ERRORS(X)
#undef X
};

#define TABLE_COUNT (sizeof table / sizeof table[0])

const char *holt_err_word(int code) {
  if (code == 0) return "ok";
  for (size_t i = 0; i < TABLE_COUNT; i++)
    if (table[i].code == code) return table[i].word;
  return "internal";
}

const char *holt_err_text(int code) {
  if (code == 0) return "ok";
  for (size_t i = 0; i < TABLE_COUNT; i++)
    if (table[i].code == code) return table[i].text;
  return "unknown error code";
}

int holt_err_from_word(const char *word) {
  for (size_t i = 0; i < TABLE_COUNT; i++)
    if (strcmp(table[i].word, word) == 0) return table[i].code;
  return 0;
}

bool holt_err_is_shortage(int code) {
  return code == HOLT_ENOSPC || code == HOLT_ENOFILES || code == HOLT_ENOMEM;
}

/* The message has filled its room, and may end within a character. */
static void end_at_character(struct holt_err *err) {
  size_t len = sizeof err->message - 1;
  if (err->message[len - 1] & 0x80) err->message[holt_utf8_cut((uint8_t *)err->message, len, len - 1)] = '\0';
}

int holt_err_set(struct holt_err *err, int code, const char *format, ...) {
  if (err == NULL) return code;
  va_list args;
  va_start(args, format);
  err->code = code;
  err->node[0] = '\0';
  int len = vsnprintf(err->message, sizeof err->message, format, args);
  va_end(args);
  if (len >= (int)sizeof err->message) end_at_character(err);
  return code;
}

int holt_err_code(struct holt_err *err, int code) {
  if (err == NULL) return code;
  const char *text = holt_err_text(code); /* Each read of a client comes here, so nothing is formatted. */
  size_t len = strlen(text);
  HOLT_ASSERT(len < sizeof err->message);
  memcpy(err->message, text, len + 1);
  err->code = code;
  err->node[0] = '\0';
  return code;
}

int holt_err_prefix(struct holt_err *err, const char *format, ...) {
  if (err == NULL) return 0;
  char old[sizeof err->message];
  memcpy(old, err->message, sizeof old);
  va_list args;
  va_start(args, format);
  int n = vsnprintf(err->message, sizeof err->message, format, args);
  va_end(args);
  if (n >= 0 && (size_t)n < sizeof err->message) { /* what does not fit is cut */
    int room = (int)(sizeof err->message - (size_t)n);
    n += snprintf(err->message + n, (size_t)room, ": %.*s", room, old);
  }
  if (n >= (int)sizeof err->message) end_at_character(err);
  return err->code;
}
