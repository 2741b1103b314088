/* subject.c - the form of subjects and patterns. */
#include "net/wire/subject.h"

#include <string.h>

static int check_word(const char *word, size_t len, bool is_pattern, bool is_last, const char **why) {
  if (len == 0) {
    *why = "has an empty word (two dots in a row, or one at an end)";
    return HOLT_EINVAL;
  }
  if (is_pattern && len == 1 && word[0] == '*') return 0;
  if (is_pattern && len == 1 && word[0] == '>') {
    if (is_last) return 0;
    *why = "has '>' before its end; only the last word may be '>'";
    return HOLT_EINVAL;
  }
  for (size_t i = 0; i < len; i++) {
    if (word[i] == '*' || word[i] == '>') {
      *why = is_pattern ? "has '*' or '>' inside a word; a wildcard is a word of its own"
                        : "has a wildcard; wildcards are for patterns, and an event needs one subject";
      return HOLT_EINVAL;
    }
    if (word[i] == ' ' || word[i] == '\0') {
      *why = "has a space or a NUL byte";
      return HOLT_EINVAL;
    }
  }
  return 0;
}

int holt_subject_check(const char *subject, size_t len, bool is_pattern, struct holt_err *err) {
  const char *what = is_pattern ? "pattern" : "subject", *why = NULL;
  if (len == 0) return holt_err_set(err, HOLT_EINVAL, "the %s is empty", what);
  if (len > HOLT_SUBJECT_MAX)
    return holt_err_set(err, HOLT_EINVAL, "the %s has %zu bytes, at most %d are allowed", what, len,
                        HOLT_SUBJECT_MAX);
  for (size_t start = 0; start <= len;) {
    const char *dot = memchr(subject + start, '.', len - start);
    size_t end = dot == NULL ? len : (size_t)(dot - subject);
    if (check_word(subject + start, end - start, is_pattern, end == len, &why) != 0)
      return holt_err_set(err, HOLT_EINVAL, "the %s '%.*s' %s", what, (int)len, subject, why);
    start = end + 1;
  }
  return 0;
}

static size_t word_length(const char *text, size_t len) {
  const char *dot = memchr(text, '.', len);
  return dot == NULL ? len : (size_t)(dot - text);
}

bool holt_subject_match(const char *pattern, size_t pattern_len, const char *subject, size_t subject_len) {
  while (true) {
    size_t p = word_length(pattern, pattern_len), s = word_length(subject, subject_len);
    if (p == 1 && pattern[0] == '>') return true;
    bool is_any = p == 1 && pattern[0] == '*';
    if (!is_any && (p != s || memcmp(pattern, subject, p) != 0)) return false;
    if (p == pattern_len || s == subject_len) return p == pattern_len && s == subject_len;
    pattern += p + 1;
    pattern_len -= p + 1;
    subject += s + 1;
    subject_len -= s + 1;
  }
}
