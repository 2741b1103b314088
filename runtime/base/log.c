/* log.c - one line a message: text for people, or an object of JSON for programs that gather lines.
 *
 *   2026-12-18T04:17:53.123Z holt: warning: …
 *   {"time":"2026-12-18T04:17:53.123Z","level":"warn","message":"…"}
 *
 * A line is written with one call, and as text it is no longer than an atomic write to a pipe (PIPE_BUF), so
 * lines of several processes do not mix. A longer line is cut and ends in "…". The further lines of a
 * text are indented, so that nothing which a message quotes can pass for an entry of the log.
 * In systemd's journal each line of a text is an entry with a priority, and is written by itself. */
#include "base/log.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

#define TIME_MAX     32
#define FIELD_BYTES  200  /* of a name or a value */
#define FIELDS_BYTES 2048 /* of all fields of a line, as they are written */
#define RESET        "\033[0m"

static enum holt_log_level threshold = HOLT_LOG_WARN;
static enum holt_log_format format_used = HOLT_LOG_TEXT;
static holt_log_sink_cb sink_cb;
static void *sink_arg;
static holt_log_clock_cb clock_cb;

static const char *const words[] = {"trace", "debug", "info", "warn", "error", "audit", "silent"};
static const char *const formats[] = {"text", "json"};

void holt_log_set_level(enum holt_log_level level) {
  threshold = level;
}
enum holt_log_level holt_log_level(void) {
  return threshold;
}

void holt_log_set_format(enum holt_log_format format) {
  format_used = format;
}
enum holt_log_format holt_log_format(void) {
  return format_used;
}

void holt_log_set_sink(holt_log_sink_cb sink, void *arg) {
  sink_cb = sink;
  sink_arg = arg;
}

void holt_log_set_clock(holt_log_clock_cb clock) {
  clock_cb = clock;
}

int holt_log_level_from_word(const char *word) {
  for (int i = 0; i <= HOLT_LOG_SILENT; i++)
    if (strcmp(words[i], word) == 0) return i;
  return -1;
}

const char *holt_log_level_word(enum holt_log_level level) {
  return words[level];
}

int holt_log_format_from_word(const char *word) {
  for (int i = 0; i <= HOLT_LOG_JSON; i++)
    if (strcmp(formats[i], word) == 0) return i;
  return -1;
}

const char *holt_log_format_word(enum holt_log_format format) {
  return formats[format];
}

/* --- systemd's journal ---------------------------------------------------------------------------- */

/* JOURNAL_STREAM has the device and inode of the stream. Children inherit it even if their stderr differs. */
static bool is_journal(void) {
  const char *named = getenv("JOURNAL_STREAM");
  struct stat info;
  if (named == NULL || fstat(fileno(stderr), &info) != 0) return false;
  char own[48];
  snprintf(own, sizeof own, "%llu:%llu", (unsigned long long)info.st_dev, (unsigned long long)info.st_ino);
  return strcmp(named, own) == 0;
}

const char *holt_log_priority(enum holt_log_level level) {
  static const char *const priorities[] = {
      [HOLT_LOG_TRACE] = "<7>", [HOLT_LOG_DEBUG] = "<7>", [HOLT_LOG_INFO] = "<6>",  [HOLT_LOG_WARN] = "<4>",
      [HOLT_LOG_ERROR] = "<3>", [HOLT_LOG_AUDIT] = "<6>", [HOLT_LOG_SILENT] = "<6>"};
  return is_journal() ? priorities[level] : "";
}

void holt_log_put(enum holt_log_level level, const char *lines, size_t len) {
  const char *priority = holt_log_priority(level);
  if (*priority == '\0') {
    fwrite(lines, 1, len, stderr);
    return;
  }
  for (size_t at = 0; at < len;) {
    size_t end = at;
    while (end < len && lines[end] != '\n' && lines[end] != '\0') end++; /* The journal splits at both. */
    fprintf(stderr, "%s%.*s\n", priority, (int)(end - at), lines + at);
    at = end + 1;
  }
}

/* --- One line ------------------------------------------------------------------------------------- */

/* Write the time; "" without a clock. */
static void write_time(char out[TIME_MAX]) {
  out[0] = '\0';
  if (clock_cb == NULL) return;
  int64_t now_ms = (int64_t)(clock_cb() * 1000);
  time_t seconds = (time_t)(now_ms / 1000);
  struct tm utc;
  if (now_ms < 0 || gmtime_r(&seconds, &utc) == NULL) return;
  size_t len = strftime(out, TIME_MAX, "%Y-%m-%dT%H:%M:%S", &utc);
  snprintf(out + len, TIME_MAX - len, ".%03dZ", (int)(now_ms % 1000));
}

/* Bytes of the character that begins at `at`, or 0 when no valid UTF-8 does. */
static size_t character_len(const uint8_t *at, size_t len) {
  static const uint32_t least[] = {0, 0, 0x80, 0x800, 0x10000};
  if (at[0] < 0x80) return 1;
  size_t size = at[0] >= 0xf0 ? 4 : at[0] >= 0xe0 ? 3 : 2;
  if (at[0] < 0xc2 || at[0] > 0xf4 || size > len) return 0;
  uint32_t code = at[0] & (0x7fU >> size);
  for (size_t i = 1; i < size; i++) {
    if ((at[i] & 0xc0) != 0x80) return 0;
    code = code << 6 | (at[i] & 0x3f);
  }
  bool is_surrogate = code >= 0xd800 && code <= 0xdfff;
  return code < least[size] || code > 0x10ffff || is_surrogate ? 0 : size;
}

size_t holt_log_escape(char *out, const char *text, size_t len) {
  const uint8_t *bytes = (const uint8_t *)text;
  size_t to = 0;
  for (size_t i = 0; i < len;) {
    size_t size = character_len(bytes + i, len - i);
    if (size == 0) {
      to += (size_t)sprintf(out + to, "\\ufffd");
      i++;
    } else if (bytes[i] < ' ' || bytes[i] == 0x7f) {
      to += (size_t)sprintf(out + to, bytes[i] == '\n' ? "\\n" : "\\u%04x", bytes[i]);
      i++;
    } else {
      if (bytes[i] == '"' || bytes[i] == '\\') out[to++] = '\\';
      memcpy(out + to, bytes + i, size);
      to += size;
      i += size;
    }
  }
  return to;
}

static void escape_field(char *out, const char *text) {
  size_t len = strlen(text);
  out[holt_log_escape(out, text, len < FIELD_BYTES ? len : FIELD_BYTES)] = '\0';
}

/* Returns the length. Fields that do not fit are left out. */
static size_t write_fields(char out[FIELDS_BYTES], const struct holt_log_field *fields, size_t count,
                           bool is_json) {
  size_t at = 0;
  for (size_t i = 0; i < count; i++) {
    char name[HOLT_LOG_ESCAPED * FIELD_BYTES + 1], value[sizeof name];
    escape_field(name, fields[i].name);
    escape_field(value, fields[i].value);
    const char *quote = strpbrk(value, " =]\\") != NULL ? "\"" : "";
    size_t room = FIELDS_BYTES - 1 - at;
    int len = is_json
                  ? snprintf(out + at, room, ",\"%s\":\"%s\"", name, value)
                  : snprintf(out + at, room, " %s%s=%s%s%s", at == 0 ? "[" : "", name, quote, value, quote);
    if (len > 0 && (size_t)len < room) at += (size_t)len;
  }
  if (at > 0 && !is_json) out[at++] = ']';
  out[at] = '\0';
  return at;
}

static void write_json(enum holt_log_level level, const char *time, const char *text, size_t len,
                       const char *fields) {
  char line[HOLT_LOG_ESCAPED * HOLT_LOG_BYTES + FIELDS_BYTES + 128];
  size_t at = (size_t)sprintf(line, "{");
  if (*time != '\0') at += (size_t)sprintf(line + at, "\"time\":\"%s\",", time);
  if (level == HOLT_LOG_AUDIT) /* Parsers of the log know only the usual levels. */
    at += (size_t)sprintf(line + at, "\"level\":\"info\",\"audit\":true,\"message\":\"");
  else
    at += (size_t)sprintf(line + at, "\"level\":\"%s\",\"message\":\"", words[level]);
  at += holt_log_escape(line + at, text, len);
  at += (size_t)sprintf(line + at, "\"%s}\n", fields);
  holt_log_put(level, line, at);
}

/* The length of a sequence that sets a colour (ESC [ digits ; m) at the beginning of `text`, or 0. */
static size_t colour_length(const char *text, size_t len) {
  if (len < 3 || text[0] != 0x1b || text[1] != '[') return 0;
  size_t at = 2;
  while (at < len && ((text[at] >= '0' && text[at] <= '9') || text[at] == ';')) at++;
  return at < len && text[at] == 'm' ? at + 1 : 0;
}

/* Whether `at` begins with U+202A to U+202E or U+2066 to U+2069, which reorder the text behind them. */
static bool is_direction_control(const uint8_t *at, size_t len) {
  if (len < 3 || at[0] != 0xe2) return false;
  if (at[1] == 0x80) return at[2] >= 0xaa && at[2] <= 0xae;
  return at[1] == 0x81 && at[2] >= 0xa6 && at[2] <= 0xa9;
}

/* A message may quote what another node has sent, and a terminal obeys control characters: in their place it
 * gets question marks. U+0080 to U+009F are such characters, too. Returns whether a colour is still set at
 * the end of the text. */
static bool disarm(char *text, size_t len, bool keeps_colours) {
  bool is_coloured = false;
  for (size_t i = 0; i < len; i++) {
    uint8_t byte = (uint8_t)text[i];
    size_t colour = keeps_colours ? colour_length(text + i, len - i) : 0;
    if (colour > 0) {
      is_coloured = colour != strlen(RESET) || memcmp(text + i, RESET, colour) != 0;
      i += colour - 1;
      continue;
    }
    bool is_layout = byte == '\n' || byte == '\t';
    if ((byte < ' ' && !is_layout) || byte == 0x7f) text[i] = '?';
    if (byte == 0xc2 && i + 1 < len && ((uint8_t)text[i + 1] & 0xe0) == 0x80) text[i] = text[i + 1] = '?';
    if (is_direction_control((const uint8_t *)text + i, len - i)) memset(text + i, '?', 3);
  }
  return is_coloured;
}

static bool is_indented(const char *line, size_t len) {
  if (len >= 1 && line[0] == '\t') return true;
  return len >= 2 && line[0] == ' ' && line[1] == ' ';
}

/* Copy `text` with its further lines indented. Returns the length, which is above HOLT_LOG_BYTES if the text
 * does not fit. */
static size_t indent(char out[HOLT_LOG_BYTES + 2], const char *text, size_t len) {
  size_t to = 0;
  for (size_t i = 0; i < len && to <= HOLT_LOG_BYTES; i++) {
    out[to++] = text[i];
    if (text[i] == '\n' && !is_indented(text + i + 1, len - i - 1)) out[to++] = '\t';
  }
  return to;
}

static void write_text(enum holt_log_level level, const char *time, const char *text, size_t len,
                       bool keeps_colours) {
  char line[HOLT_LOG_BYTES + 128];
  size_t at = (size_t)sprintf(line, "%s%sholt: %s: ", time, *time == '\0' ? "" : " ",
                              level == HOLT_LOG_WARN ? "warning" : words[level]);
  memcpy(line + at, text, len);
  if (disarm(line + at, len, keeps_colours)) len += (size_t)sprintf(line + at + len, RESET);
  line[at + len] = '\n';
  holt_log_put(level, line, at + len + 1);
}

void holt_log_bytes(enum holt_log_level level, const char *text, size_t len) {
  holt_log_with(level, text, len, false, NULL, 0);
}

void holt_log_with(enum holt_log_level level, const char *text, size_t len, bool is_from_script,
                   const struct holt_log_field *fields, size_t count) {
  static const char more[] = "…";
  if (level < threshold) return;
  char kept[HOLT_LOG_BYTES + 1];
  char written[FIELDS_BYTES];
  bool is_json = format_used == HOLT_LOG_JSON && sink_cb == NULL;
  size_t fields_len = write_fields(written, fields, count, is_json);
  size_t suffix_len = is_json ? 0 : fields_len;
  char indented[HOLT_LOG_BYTES + 2];
  if (!is_json && sink_cb == NULL) {
    len = indent(indented, text, len);
    text = indented;
  }
  if (len > HOLT_LOG_BYTES - suffix_len) {
    len = HOLT_LOG_BYTES - suffix_len - (sizeof more - 1);
    for (int i = 0; i < 3 && ((uint8_t)text[len] & 0xc0) == 0x80; i++)
      len--; /* do not cut a character in two */
    memcpy(kept, text, len);
    memcpy(kept + len, more, sizeof more - 1);
    len += sizeof more - 1;
  } else {
    memcpy(kept, text, len);
  }
  memcpy(kept + len, written, suffix_len);
  len += suffix_len;
  kept[len] = '\0';
  char time[TIME_MAX];
  if (sink_cb != NULL) {
    sink_cb(sink_arg, level, kept);
    return;
  }
  write_time(time);
  if (is_json)
    write_json(level, time, kept, len, written);
  else
    write_text(level, time, kept, len, is_from_script);
}

void holt_log(enum holt_log_level level, const char *format, ...) {
  if (level < threshold) return;
  char text[HOLT_LOG_BYTES + 2]; /* one byte more than a line may have, to detect that it was cut */
  va_list args;
  va_start(args, format);
  int len = vsnprintf(text, sizeof text, format, args);
  va_end(args);
  if (len < 0) return;
  holt_log_bytes(level, text, (size_t)len < sizeof text ? (size_t)len : sizeof text - 1);
}
