/* startup_impl.h - what the files of startup/ share. */
#ifndef HOLT_EVENTS_STARTUP_STARTUP_IMPL_H
#define HOLT_EVENTS_STARTUP_STARTUP_IMPL_H

#include "bus/events/startup/startup.h"

/* See subscription_counts.c. */
struct holt_census {
  struct holt_map counts; /* hash of a pattern -> its number of subscriptions, a uint64_t */
  bool is_taken;          /* the counts are those of this start, and not of the former */
  bool has_heard;         /* a neighbour has a checkpoint with counts, which the next one has to replace */
};

/* See previous_boot.c. */
struct holt_former {
  bool exists;        /* this member has found its state in its data directory */
  bool is_told;       /* a neighbour has told the patterns of the former start */
  bool was_blind;     /* a checkpoint says that these patterns are incomplete */
  bool has_left_mark; /* this start has told a neighbour that it is blind */
};

/* See checkpoint_store.c. */
struct holt_registry {
  struct holt_map by_id;
  struct holt_list records; /* oldest first */
  uint64_t serial;          /* of the newest record */
  size_t bytes;
  /* These describe the record that this node sends when it closes. */
  bool has_sent_own;
  uint64_t own_generation;
  uint64_t own_event_count; /* The events that had arrived; UINT64_MAX if some were not handled yet. */
  uint64_t confirm_by_ms;   /* The end of the wait for its confirmation. */
};

/* What one link has had of the registry. */
struct holt_registry_cursor {
  uint64_t sent;         /* The records up to this serial are sent or skipped. */
  uint64_t session_from; /* The newest serial when its session began. */
  bool gets_all;         /* It is also sent the checkpoints from before its session. */
};

struct holt_startup_link {
  uint64_t kept_before_ms;       /* a starting node keeps the events from before this time */
  struct holt_writer checkpoint; /* of the remote's last close */
  struct holt_registry_cursor records;
};

struct holt_startup_state {
  struct holt_start *start; /* NULL: the node has started */
  struct holt_census census;
  struct holt_former former;
  struct holt_registry registry;
  void (*on_checkpoint_used)(void *arg);
  void *checkpoint_arg;
  bool saves_checkpoint; /* in a data directory */
};

/* --- subscription_counts.c --------------------------------------------------------------------------- */

uint64_t holt__pattern_hash(const struct holt_sub *sub);
/* A checkpoint says that the former start had `count` subscriptions of this pattern. */
void holt__census_hear(struct holt_events *events, uint64_t pattern, uint64_t count);
/* The start is over: its subscriptions replace those of the former start. */
void holt__census_take(struct holt_events *events);
/* The patterns that have fewer subscriptions than at the former start. Returned: the caller frees the set. */
struct holt_set holt__census_lacking(struct holt_events *events);
void holt__census_free(struct holt_events *events);

/* --- previous_boot.c --------------------------------------------------------------------------------- */

bool holt__former_is_unknown(const struct holt_events *events);
/* Adverts have arrived, perhaps that of the former start. */
void holt__former_review(struct holt_events *events);
/* The start ends, so the next one needs nothing that the former has left. */
void holt__former_forget(struct holt_events *events);

/* --- checkpoint.c ------------------------------------------------------------------------------------ */

enum { HOLT_CENSUS_BOOT = 0 };   /* No node has this boot, so such an entry is harmless to an older one. */
enum { HOLT_BLIND_PATTERN = 0 }; /* This entry of the census marks the checkpoint of a blind start. */

static inline bool holt__leaves_checkpoints(const struct holt_events *events) {
  return !events->gateway.is_sparse && events->overlay->era != HOLT_ERA_ROUTES;
}

/* Append the checkpoint for the registry. */
void holt__checkpoint_write(struct holt_events *events, struct holt_writer *out);
/* This start continues where that checkpoint (borrowed) ends. A malformed one is ignored. */
void holt__checkpoint_continue(struct holt_events_link *from, struct holt_buf checkpoint, uint64_t age_ms);
/* Whether the node of this id listens to the event only in groups, for which other nodes were chosen. */
bool holt__checkpoint_rules_out(const struct holt_events *events, struct holt_buf checkpoint, uint64_t id,
                                const struct holt_wire_event *wire);

/* --- pending_events.c, checkpoint_store.c ------------------------------------------------------------ */

void holt__start_free(struct holt_events *events);
void holt__registry_free(struct holt_registry *registry);

#endif /* HOLT_EVENTS_STARTUP_STARTUP_IMPL_H */
