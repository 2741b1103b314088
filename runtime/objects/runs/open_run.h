/* open_run.h - the entries of an open run as bytes, which its worker gets with the lease.
 *
 * Each entry is its key and its value, both with a length u32, and its revision u64. The head is first. */
#ifndef HOLT_RUNS_OPEN_RUN_H
#define HOLT_RUNS_OPEN_RUN_H

#include "objects/collections/collections.h"

enum { HOLT_OPEN_RUN_MAX = 16 << 10 }; /* bytes; the worker reads a larger run in pages */

/* Append the entries of the run with this id. False, and `out` is as before: they are too large, or `map`
 * (may be NULL) has no such run. */
bool holt_open_run_write(const struct holt_object *map, struct holt_buf id, struct holt_writer *out);

struct holt_run_entry {
  struct holt_buf key, value; /* Both are borrowed from the reader's bytes. */
  uint64_t revision;
};

/* Read the next entry. False: it is cut short. */
bool holt_open_run_read(struct holt_reader *in, struct holt_run_entry *out);

struct holt_leased_run {
  const struct holt_object *map; /* Borrowed until the state changes. */
  struct holt_buf id;            /* Borrowed from the result. */
  uint64_t fence;
};

/* Whether a result of any operation is a job of the workflow's queue with this name, and still has its lease.
 */
bool holt_leased_run_find(struct holt_collections *c, const char *queue, const struct holt_result *result,
                          struct holt_leased_run *out);

#endif /* HOLT_RUNS_OPEN_RUN_H */
