/* leased_runs.c - the entries of runs that the member has sent with their leases, until the workers take
 * them.
 *
 * Some are never taken, as when a job is given back. So all are dropped when they exceed their bound, or when
 * another member serves. A worker that finds none reads its run. */
#include <stdlib.h>

#include "consensus/clients/client_impl.h"

enum { RUNS_BYTES_MAX = 2 << 20 };

void holt__leased_runs_drop(struct holt_client *c) {
  size_t cursor = 0;
  uint64_t fence;
  void *entries;
  while (holt_map_next(&c->leased_runs, &cursor, &fence, &entries)) holt_item_drop(entries);
  holt_map_free(&c->leased_runs);
  c->leased_run_bytes = 0;
}

struct holt_item *holt_client_take_run(struct holt_client *c, uint64_t fence) {
  struct holt_item *entries = holt_map_remove(&c->leased_runs, fence);
  if (entries != NULL) c->leased_run_bytes -= sizeof *entries + entries->value_len;
  return entries;
}

bool holt__leased_runs_record(struct holt_client *c, struct holt_reader *in) {
  uint64_t fence = holt_read_u64(in);
  struct holt_buf bytes = holt_read_rest(in);
  if (in->failed || fence == 0) return false;
  if (c->leased_run_bytes + bytes.len > RUNS_BYTES_MAX) holt__leased_runs_drop(c);
  holt_item_drop(holt_client_take_run(c, fence));
  holt_map_set(&c->leased_runs, fence, holt_item_new(holt_buf("", 0), bytes, 0));
  c->leased_run_bytes += sizeof(struct holt_item) + bytes.len;
  return true;
}
