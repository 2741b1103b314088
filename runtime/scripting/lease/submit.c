/* submit.c - the command of one operation on a lease. */
#include "scripting/lease/lease.h"

void holt_lease_submit(struct holt_cluster *cluster, const struct holt_lease_source *source,
                       struct holt_cluster_request *request, uint8_t op, const struct holt_op_args *args,
                       uint64_t timeout_ms) {
  struct holt_writer bytes = {0};
  struct holt_command command;
  holt_command_begin(&command, HOLT_CLUSTER_MODEL, &bytes, false);
  uint8_t number = holt_command_object(&command, source->kind, source->name, source->options);
  holt_command_op_args(&command, number, op, args);
  holt_command_end(&command);
  holt_cluster_submit_upkeep(cluster, request, holt_buf(bytes.data, bytes.len), timeout_ms);
  holt_writer_free(&bytes);
}
