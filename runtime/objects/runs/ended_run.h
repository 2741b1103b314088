/* ended_run.h - the value of a workflow's ended run: a MessagePack map. All bytes are borrowed. */
#ifndef HOLT_RUNS_ENDED_RUN_H
#define HOLT_RUNS_ENDED_RUN_H

#include <stdbool.h>

#include "base/buf.h"

/* Whether the value, which may be any bytes, is a well-formed map with `steps` and without `trimmed`. */
bool holt__ended_run_is_whole(struct holt_buf value);
/* Append such a value to `out`: without `input`, with an empty list of `steps`, and with `trimmed`. */
void holt__ended_run_trim(struct holt_buf value, struct holt_writer *out);

/* The fields that searches need. One that is missing, or has another type, is empty or 0. */
struct holt__ended_run {
  struct holt_buf state, tenant, parent_workflow, parent_id;
  double ended;
};

/* The value may be any bytes. */
struct holt__ended_run holt__ended_run_read(struct holt_buf value);

#endif /* HOLT_RUNS_ENDED_RUN_H */
