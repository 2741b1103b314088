/* The lines of the log: text and JSON, times, any bytes, and lines that are too long. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/log.h"
#include "base/log_limit.h"
#include "base/rand.h"
#include "unit.h"

static char line[HOLT_LOG_ESCAPED * HOLT_LOG_BYTES + 256];

static double a_clock(void) {
  return 1766031473.123; /* 2025-12-18, 04:17:53 UTC */
}

/* What one message looks like on stderr. */
static const char *line_of(const char *text, size_t len) {
  FILE *file = tmpfile();
  assert_non_null(file);
  int before = dup(STDERR_FILENO);
  dup2(fileno(file), STDERR_FILENO);
  holt_log_bytes(HOLT_LOG_WARN, text, len);
  dup2(before, STDERR_FILENO);
  close(before);
  rewind(file);
  line[fread(line, 1, sizeof line - 1, file)] = '\0';
  fclose(file);
  return line;
}

static int set_up(void **state) {
  (void)state;
  holt_log_set_clock(a_clock);
  holt_log_set_format(HOLT_LOG_TEXT);
  return 0;
}

static void a_line_begins_with_its_time(void **state) {
  (void)state;
  assert_string_equal(line_of("no water", 8), "2025-12-18T04:17:53.123Z holt: warning: no water\n");
  holt_log_set_clock(NULL);
  assert_string_equal(line_of("no water", 8), "holt: warning: no water\n");
}

static void a_line_may_be_an_object_of_json(void **state) {
  (void)state;
  holt_log_set_format(HOLT_LOG_JSON);
  assert_string_equal(line_of("a \"b\"\n\\ \0 ü \xff", 14),
                      "{\"time\":\"2025-12-18T04:17:53.123Z\",\"level\":\"warn\","
                      "\"message\":\"a \\\"b\\\"\\n\\\\ \\u0000 ü \\ufffd\"}\n");
}

static void a_line_of_text_has_nothing_that_a_terminal_obeys(void **state) {
  (void)state;
  static const char text[] = "a\tb\n\x1b[2J\r\0\x7f\xc2\x9b"
                             "ü\xc2\xa0\xc2 \x1b[1;32mgreen\x1b[0m \x1b[2";
  assert_string_equal(line_of(text, sizeof text - 1),
                      "2025-12-18T04:17:53.123Z holt: warning: a\tb\n\t?[2J?????ü\xc2\xa0\xc2 "
                      "?[1;32mgreen?[0m ?[2\n");
}

static void a_quoted_text_cannot_pass_for_an_entry(void **state) {
  (void)state;
  static const char text[] = "no user a\nholt: error: b\n c\n\td";
  holt_log_set_clock(NULL);
  assert_string_equal(line_of(text, sizeof text - 1),
                      "holt: warning: no user a\n\tholt: error: b\n\t c\n\td\n");
  static char breaks[HOLT_LOG_BYTES];
  memset(breaks, '\n', sizeof breaks);
  assert_int_equal(strlen(line_of(breaks, sizeof breaks)), strlen("holt: warning: \n") + HOLT_LOG_BYTES);
}

static void a_line_that_is_too_long_is_cut_between_characters_and_says_so(void **state) {
  (void)state;
  static char text[2 * HOLT_LOG_BYTES + 1];
  static char kept[HOLT_LOG_BYTES + 1];
  for (size_t lead = 0; lead < 4; lead++) {
    memset(text, 'x', lead);
    for (size_t i = lead; i + 4 <= sizeof text; i += 4)
      memcpy(text + i, "\xf0\x9f\xa6\xa6", 4); /* an otter */
    const char *message = strstr(line_of(text, sizeof text - 1), "warning: ") + 9;
    size_t len = strlen(message) - 1;
    assert_in_range(len, HOLT_LOG_BYTES - 3, HOLT_LOG_BYTES);
    assert_memory_equal(message + len - 3, "…", 3);
    assert_int_equal((len - 3 - lead) % 4, 0);
    assert_memory_equal(message, text, len - 3);
  }
  memset(kept, 'x', HOLT_LOG_BYTES);
  assert_null(strstr(line_of(kept, HOLT_LOG_BYTES), "…")); /* it just fits */
}

/* Any bytes: no control character is left, no quote ends the text early, and the length is within its bound.
 */
static void escaped_text_is_one_string_of_json(void **state) {
  (void)state;
  struct holt_rand rand;
  holt_rand_seed(&rand, 5);
  char text[40], out[HOLT_LOG_ESCAPED * sizeof text];
  for (int round = 0; round < 20000; round++) {
    size_t len = holt_rand_below(&rand, sizeof text + 1);
    for (size_t i = 0; i < len; i++) {
      uint64_t kind = holt_rand_below(&rand, 4);
      text[i] =
          (char)(kind == 0 ? "\"\\\n\xc3"[holt_rand_below(&rand, 4)] : (int)holt_rand_below(&rand, 256));
    }
    size_t size = holt_log_escape(out, text, len);
    assert_true(size <= HOLT_LOG_ESCAPED * len);
    for (size_t i = 0; i < size; i++) {
      assert_true((unsigned char)out[i] >= ' ');
      assert_int_not_equal(out[i], '"');
      if (out[i] != '\\') continue;
      i++;
      assert_true(i < size);
      assert_non_null(strchr("\"\\nu", out[i]));
    }
  }
}

static void a_limit_admits_the_first_line_and_then_one_a_minute(void **state) {
  (void)state;
  struct holt_log_limit limit = {0};
  assert_true(holt_log_limit_admits(&limit, 0));
  assert_false(holt_log_limit_admits(&limit, 0));
  assert_false(holt_log_limit_admits(&limit, 59999));
  assert_int_equal(holt_log_limit_wait_ms(&limit, 45000), 15000);
  assert_int_equal(holt_log_limit_wait_ms(&limit, 70000), 0);
  assert_true(holt_log_limit_admits(&limit, 70000));
  assert_false(holt_log_limit_admits(&limit, 120000));
}

int main(void) {
#define T(name) cmocka_unit_test_setup(name, set_up)
  const struct CMUnitTest tests[] = {
      T(a_line_begins_with_its_time),
      T(a_line_may_be_an_object_of_json),
      T(a_line_of_text_has_nothing_that_a_terminal_obeys),
      T(a_quoted_text_cannot_pass_for_an_entry),
      T(a_line_that_is_too_long_is_cut_between_characters_and_says_so),
      T(a_limit_admits_the_first_line_and_then_one_a_minute),
      T(escaped_text_is_one_string_of_json),
  };
  return cmocka_run_group_tests(tests, NULL, NULL);
}
