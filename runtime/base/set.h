/* set.h - a set of numbers as a sorted array. Zero-initialised it is empty. The caller frees returned sets.
 */
#ifndef HOLT_BASE_SET_H
#define HOLT_BASE_SET_H

#include "base/buf.h"

struct holt_set {
  uint64_t *items;
  size_t count, cap;
};

void holt_set_free(struct holt_set *set);
/* Append in any order, then sort before any other use. Sorting drops repetitions. */
void holt_set_append(struct holt_set *set, uint64_t item);
void holt_set_sort(struct holt_set *set);

/* The index of `item`, or -1. */
ptrdiff_t holt_set_find(const struct holt_set *set, uint64_t item);
bool holt_set_is_equal(const struct holt_set *a, const struct holt_set *b);
bool holt_set_is_subset(const struct holt_set *part, const struct holt_set *whole);
/* The items that are in exactly one of the two. */
struct holt_set holt_set_xor(const struct holt_set *a, const struct holt_set *b);
/* The same in place. */
void holt_set_toggle(struct holt_set *set, const struct holt_set *changes);

/* The count in two bytes, then the items in `width` (4 or 8) each. */
void holt_set_write(struct holt_writer *out, const struct holt_set *set, size_t width);
/* The reader fails for more than `count_max` items, and for any that are out of order. */
struct holt_set holt_set_read(struct holt_reader *in, size_t width, size_t count_max);

#endif /* HOLT_BASE_SET_H */
