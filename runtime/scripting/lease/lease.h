/* lease.h - what the loop does for the lease of a job or a lock, also while Lua computes.
 * It renews the TTL of a map's entry in the same way, but not while Lua computes.
 *
 * Call from the loop's thread only. Times are seconds of holt_env_clock_ns. */
#ifndef HOLT_LEASE_LEASE_H
#define HOLT_LEASE_LEASE_H

#include "node/node.h"
#include "scripting/script/script.h"

/* The queue, semaphore or map that gives leases. Name and options are borrowed. */
struct holt_lease_source {
  uint8_t kind;
  const char *name;
  struct holt_buf options;
};

/* Submit one operation to an open cluster, also from a callback. `request` may be NULL. */
void holt_lease_submit(struct holt_cluster *cluster, const struct holt_lease_source *source,
                       struct holt_cluster_request *request, uint8_t op, const struct holt_op_args *args,
                       uint64_t timeout_ms);

/* Renews one lease at a time. */
struct holt_renewal;

/* The holder of a lease keeps its end, and may change it at any time. These run in callbacks of the env, so
 * they must not run Lua. */
struct holt_holder_ops {
  double (*get_ends)(void *holder);
  void (*set_ends)(void *holder, double ends);
  bool (*is_over)(void *holder); /* True: the holder does not need the lease any more. */
  void (*on_lost)(void *holder); /* The lease has expired, or its renewal was refused. */
};

/* All pointers are borrowed until holt_renewal_free. */
struct holt_renewal_config {
  struct holt_script *script;
  struct holt_node *const *node; /* The caller sets this variable to NULL when it frees the node. */
  struct holt_lease_source source;
  /* HOLT_OP_EXTEND for a job, HOLT_OP_RENEW for a lock, HOLT_OP_KEEP_WAITING for its waiter, and
   * HOLT_OP_TOUCH for an entry. */
  uint8_t op;
  const struct holt_holder_ops *ops;
  void *holder;
};

struct holt_renewal *holt_renewal_new(const struct holt_renewal_config *config);
void holt_renewal_free(struct holt_renewal *renewal);
/* Renew this lease in place of the former one. `number` is that of the job, or the ticket of a lock, which
 * has no `fence`. */
void holt_renewal_start(struct holt_renewal *renewal, uint64_t length_ms, uint64_t number, uint64_t fence);
/* As holt_renewal_start, for the entry of a map. `key` is borrowed until the next start, or the stop. */
void holt_renewal_start_entry(struct holt_renewal *renewal, uint64_t length_ms, struct holt_buf key);
/* May be called at any time, also twice. */
void holt_renewal_stop(struct holt_renewal *renewal);
/* No renewal is sent after this time; 0 means no limit. */
void holt_renewal_set_deadline(struct holt_renewal *renewal, double deadline);
/* Whether the cluster has refused the latest lease before its end. */
bool holt_renewal_is_refused(const struct holt_renewal *renewal);
/* Whether a new cluster has replaced the one that gave the ticket of a lock. */
bool holt_renewal_is_replaced(const struct holt_renewal *renewal);

#endif /* HOLT_LEASE_LEASE_H */
