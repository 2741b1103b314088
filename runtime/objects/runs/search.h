/* search.h - finding ended runs without a pass over them all. Every argument and result is borrowed. */
#ifndef HOLT_RUNS_SEARCH_H
#define HOLT_RUNS_SEARCH_H

#include "objects/collections/collections.h"

enum holt_run_state { HOLT_RUN_DONE, HOLT_RUN_FAILED, HOLT_RUN_CANCELED, HOLT_RUN_STATES };

/* "done", "failed", "canceled", and NULL. */
extern const char *const holt_run_state_names[HOLT_RUN_STATES + 1];

/* A list is sorted by position. That is the id of a run, and with `is_by_time` the time of its end before
 * the id, as a big-endian double. */
struct holt_run_list {
  enum holt_run_state state;
  struct holt_buf tenant; /* Empty: the runs of all tenants, and those without one. */
  bool is_by_time;
};

/* Returns false to end the search. It must not change the state. */
typedef bool (*holt_run_found_cb)(void *arg, struct holt_buf found);

/* Report the positions of a list, from `from` on. `map` has the runs of a workflow. */
void holt_runs_find(const struct holt_object *map, const struct holt_run_list *list, struct holt_buf from,
                    holt_run_found_cb cb, void *arg);
/* Report the ids of the ended runs in `map` that are children of this run. */
void holt_runs_find_children(const struct holt_object *map, struct holt_buf workflow, struct holt_buf id,
                             holt_run_found_cb cb, void *arg);

/* The entry under `key` has got its value, or is about to lose it. This ignores all but ended runs. */
void holt__ended_index(struct holt_collections *c, struct holt_object *map, struct holt_buf key,
                       bool is_listed);

#endif /* HOLT_RUNS_SEARCH_H */
