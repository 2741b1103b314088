/* send_impl.h - what the files of send/ share. */
#ifndef HOLT_EVENTS_SEND_SEND_IMPL_H
#define HOLT_EVENTS_SEND_SEND_IMPL_H

#include "bus/events/core/summary.h"
#include "bus/events/core/wait_queue.h"
#include "bus/events/send/send.h"

/* The last outage of one link. */
struct holt_backlog {
  bool was_down;
  bool has_drops;                /* some from before the link came up are not told yet */
  uint64_t down_ms, down_change; /* when it began, and the changes of interest then */
  struct holt_set widened;       /* ids of the nodes that subscribed during it */
  struct holt_audience
      *skipped_for; /* of the summaries that were not kept (pending_summaries.c); NULL: all were */
};

/* Consecutive events of one origin that went through this node. */
struct holt_run {
  struct holt_list node;
  struct holt_wire_range range;
  uint64_t accounted[]; /* by the index of a link: the last number sent to it, or in a summary for it */
};

struct holt_runs {
  struct holt_map by_boot;
  struct holt_list all;
  struct holt_run *latest;
};

struct holt_log_entry {
  struct holt_msg *msg;   /* an EVENT, or a DROPPED with one summary */
  struct holt_msg *plain; /* see holt_events_logged_plain; NULL: it has not been needed */
  uint64_t logged_ms;
  bool was_heard_here; /* The subscriptions of this node got the event, or it waited for them. */
  bool is_owed;        /* see holt_events_owe */
  bool is_contested;   /* see holt_events_contest */
};

/* See replay_log.c. */
struct holt_restart_log {
  struct holt_log_entry *entries; /* It grows up to its bound, and is a ring from then on. */
  size_t cap;
  struct holt_log_span span;
  uint64_t current; /* The position of the event that is being handed out. */
  uint64_t bytes;
  struct holt_map evicted; /* boot of an origin -> struct holt_wire_range */
};

/*  NONE ──a peer returns──> RUNNING ──all are back, the time is up, or the node closes──> OVER */
enum holt_wait_state { HOLT_WAIT_NONE, HOLT_WAIT_RUNNING, HOLT_WAIT_OVER };

/* See peer_wait.c. */
struct holt_peer_wait {
  enum holt_wait_state state;
  struct holt_restart_log log;
  struct holt_set returned_ids; /* of the neighbours that need the log no more */
  struct holt_timer timer;      /* It runs during the wait, and while a link is paused. */
  uint64_t paused_until_ms;     /* The end of the latest pause of a link. */
};

/* What one link has had of the restart log. */
struct holt_replay {
  bool has_returned;
  bool has_restarted;    /* It has returned as a new boot. */
  bool is_due;           /* The link is paused whenever it is up, until it gets the log. */
  uint64_t offered_from; /* It has had its part of the entries from this position on. */
};

/* What the last tick has found of the events that come from one link. See progress.c. */
struct holt_intake {
  uint64_t oldest;      /* holt_link_oldest_open */
  uint64_t moved_ms;    /* when that has last changed */
  bool is_held_up;      /* The sender may be waiting, and this node has not taken too long. */
  bool awaits_handlers; /* The same, and some of its events wait for this node, not for another link. */
};

struct holt_send_link {
  uint64_t told_changes;          /* last numbers were told up to this change … */
  uint64_t told_sequence;         /* … and of our own events up to this one */
  uint64_t spared_changes;        /* It lacks the last numbers of the origins that changed up to here. */
  struct holt_list blocked;       /* events that wait for its credit to be acknowledged */
  struct holt_gate gate;          /* emitters that wait for it */
  struct holt_summaries drops;    /* of what left its buffer: sent in that place */
  struct holt_summaries passed;   /* of what never entered it: sent behind it */
  struct holt_summaries withheld; /* of what the rules of the remote's certificate keep from it */
  struct holt_backlog backlog;
  struct holt_replay replay;
  struct holt_intake intake;
  bool is_redundant; /* It is down, and this node has moved to a hub that is linked with its remote. */
};

struct holt_send_state {
  struct holt_runs runs;
  uint64_t told_ms;        /* when last numbers were told */
  struct holt_list missed; /* see reconnect.c */
  size_t missed_count, missed_ranges;
  struct holt_peer_wait restart;
  struct holt_writer scratch;
};

/* --- replay_log.c ------------------------------------------------------------------------------------ */

/* It needs holt__is_awaiting. `summary` is copied. */
void holt__log_append_summary(struct holt_events *events, const struct holt_summary *summary);
/* The position must be in the log. Returned: valid until the next entry is appended. */
struct holt_log_entry *holt__log_entry(const struct holt_restart_log *log, uint64_t position);
/* The event at a position, with choices for the groups behind the link. Borrowed until the log changes. */
struct holt_msg *holt__log_hand_on(struct holt_events_link *to, uint64_t position);
/* Only the ranges of evicted events remain. Nothing may be appended afterwards. */
void holt__log_evict_all(struct holt_events *events);
/* It reports nothing, and may be called again. */
void holt__log_free(struct holt_restart_log *log);

/* --- pending_summaries.c ----------------------------------------------------------------------------- */

/* The link gets the events of the run from this number on, so they are not passed over for it. */
void holt__pending_summaries_except(struct holt_run *run, struct holt_events_link *el, uint64_t from);
/* The link gets the last number of the run in a summary that speaks for its neighbour alone. */
void holt__pending_summaries_skip(struct holt_run *run, struct holt_events_link *el);
/* Empty a list into the buffer of the link, as messages of this type. */
void holt__pending_summaries_write(struct holt_events_link *el, struct holt_summaries *list,
                                   enum holt_wire_type type);
/* Write the link's pending summaries into its buffer. */
void holt__pending_summaries_tell(struct holt_events_link *el);
/* The remote may not hear these events: it is told soon that it does not miss them. */
void holt__pending_summaries_withhold(struct holt_events_link *el, struct holt_wire_range range);
/* The link gets this summary (copied) before its next event. The branches must be up to date. */
void holt__pending_summaries_pass_over(struct holt_events_link *el, const struct holt_summary *whole);

/* --- send.c, replay.c, peer_wait.c, reconnect.c ------------------------------------------------------ */

/* The rules of this node do not let it pass the event on. If no node there listens to it, none misses it. */
void holt__keep_back(struct holt_events_link *el, const struct holt_wire_event *wire);

/* Send a neighbour its part of the restart log. Its link is up, and has written no event so far. */
void holt__replay(struct holt_events_link *el);

void holt__peer_wait_init(struct holt_events *events);
void holt__peer_wait_free(struct holt_events *events);

void holt__reconnect_link_gone(struct holt_events_link *el);
void holt__reconnect_free(struct holt_events *events);

#endif /* HOLT_EVENTS_SEND_SEND_IMPL_H */
