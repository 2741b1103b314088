/* resend_impl.h - the state of the resend buffers. Only the files of resend/ include it. */
#ifndef HOLT_LINK_RESEND_RESEND_IMPL_H
#define HOLT_LINK_RESEND_RESEND_IMPL_H

#include "net/link/resend/msg.h"
#include "net/link/resend/resend.h"

/* What a message takes in a buffer besides its body: its head, the allocator's, its slot in the ring, and the
 * names that lie behind a forwarded event. */
#define HOLT_MSG_OVERHEAD_BYTES 128
/* So many events are in the history, unless an outage needs more. */
#define HOLT_HISTORY_COUNT 4096

struct holt__resend {
  struct holt_links *links;
  const struct holt__resend_ops *ops;
  void *arg;
  uint64_t window;
  uint32_t frame_max;   /* The largest body that the remote takes; UINT32_MAX without a connection. */
  uint64_t out_session; /* Of this side's numbers; 0 if there is none that the remote could know. */
  uint64_t in_session;  /* Of the remote's numbers, as its START has said. */
  struct holt_lane_out out[HOLT_LANE_COUNT];
  struct holt_lane_in in[HOLT_LANE_COUNT];
  /* Events from before the link fell. They have room beyond buffer_max and buffer_bytes. */
  uint64_t earlier_count, earlier_bytes;
  uint64_t slot_load; /* What the budget counts for the ring of an absent remote. */
  bool is_in_outage;
  uint64_t outage_from; /* Its extras are in the history from this position on. */
};

/* See link/history.h. */
struct holt__history {
  bool is_enabled;
  struct holt_ring events;
  uint64_t end; /* The position of the next event. */
  uint64_t horizon_ms;
  int64_t load_max;     /* If the buffers take more bytes than this, the history has to shrink. */
  size_t outage_count;  /* The number of buffers that are in an outage. */
  uint64_t outage_from; /* The position at which that number was last 0. */
};

struct holt__budget {
  uint64_t load; /* Bytes of the messages in all buffers, each counted once, and each `slot_load`. */
  bool is_short; /* A sender was refused for lack of memory. */
  bool has_backlog;
  struct holt__history history;
};

static inline bool holt__history_lacks_memory(const struct holt__budget *budget) {
  return (int64_t)budget->load > budget->history.load_max;
}

/* What so many messages, whose bodies have so many bytes, take of buffer_bytes. */
static inline uint64_t holt__buffer_cost(uint64_t count, uint64_t bytes) {
  return bytes + count * HOLT_MSG_OVERHEAD_BYTES;
}

/* The number of recent events from which the extras of an outage are taken. */
static inline uint64_t holt__extras_max(const struct holt_links *links) {
  return links->config.buffer_max == HOLT_ANY_COUNT ? HOLT_HISTORY_COUNT : links->config.buffer_max;
}

static inline bool holt__msg_is_expired(const struct holt_links *links, const struct holt_msg *msg) {
  uint64_t now = holt_env_now_ms(links->env);
  return now > msg->born_ms && now - msg->born_ms > links->config.buffer_timeout_ms;
}

/* budget.c */
/* Bring `slot_load` up to date. */
void holt__budget_count_slots(struct holt__resend *resend, bool is_absent);

/* outage.c */
/* The bytes of the extras that no buffer holds. */
uint64_t holt__outage_memory(const struct holt_links *links);

/* discard.c */
/* `msg` (taken) leaves the buffer. */
void holt__resend_drop(struct holt__resend *resend, enum holt_lane lane, struct holt_msg *msg, int why,
                       bool was_sent);
/* Give the lane's messages that have a number to on_return. */
void holt__resend_return_sent(struct holt__resend *resend, enum holt_lane lane);

/* queue.c */
/* Give numbers to the waiting messages that fit into the window. */
void holt__resend_number_accepted(struct holt__resend *resend, enum holt_lane lane);

#endif /* HOLT_LINK_RESEND_RESEND_IMPL_H */
