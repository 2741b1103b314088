/* subject.h - subjects of events and calls, and the patterns that cover them. */
#ifndef HOLT_WIRE_SUBJECT_H
#define HOLT_WIRE_SUBJECT_H

#include <stdbool.h>
#include <stddef.h>

#include "base/err.h"

#define HOLT_SUBJECT_MAX 255 /* bytes in a subject or pattern */

/* Whether `subject` may be emitted: words of any bytes but NUL, space, '.', '*' and '>', joined by dots, at
 * most HOLT_SUBJECT_MAX bytes. With `is_pattern` a word may be '*' (any one word) and the last one '>' (one
 * or more). */
int holt_subject_check(const char *subject, size_t len, bool is_pattern, struct holt_err *err);
/* Whether `pattern` covers `subject`; both are valid. */
bool holt_subject_match(const char *pattern, size_t pattern_len, const char *subject, size_t subject_len);

#endif /* HOLT_WIRE_SUBJECT_H */
