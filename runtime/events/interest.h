/* interest.h - an event goes only over the links that want it (graph/graph.h). These files cover the others:
 *
 *   unsent.c   summaries of the events that a link does not carry
 *   backlog.c  what a link carries after an outage, and what new subscriptions have missed
 *   flush.c    a round trip through the graph */
#ifndef HOLT_BUS_INTEREST_H
#define HOLT_BUS_INTEREST_H

#include "overlay/overlay.h"
#include "events/summary.h"
#include "graph/bug.h"

/* --- backlog.c ------------------------------------------------------------------------------------ */

/* The last outage of one link. */
struct holt_backlog {
  bool was_down;
  bool has_drops;                /* some from before the link came up are not told yet */
  uint64_t down_ms, down_change; /* when it began, and the changes of interest then */
  struct holt_set widened;       /* ids of the nodes that subscribed during it */
};

void holt__backlog_link_down(struct holt_bus *bus, struct holt_bus_link *bl);
void holt__backlog_link_up(struct holt_bus *bus, struct holt_bus_link *bl);
void holt__backlog_link_gone(struct holt_bus_link *bl);
/* A summary has come; `is_flagged`: see holt_summaries_are_backlog. */
void holt__backlog_hear(struct holt_bus *bus, struct holt_bus_link *from, const struct holt_summary *summary,
                        bool is_flagged);

/* --- unsent.c ------------------------------------------------------------------------------------- */

/* Consecutive events of one origin that went through this node. */
struct holt_run {
  struct holt_list node;
  struct holt_wire_range range;
  uint64_t
      accounted[]; /* by the index of a link: the last number that it got or that is in a summary for it */
};

struct holt_runs {
  struct holt_map by_boot;
  struct holt_list all;
  struct holt_run *latest;
};

/* These numbers count as passed over on each link for which holt__unsent_except is not called. */
struct holt_run *holt__unsent_begin(struct holt_bus *bus, uint64_t boot, struct holt_buf origin,
                                    uint64_t from, uint64_t to);
void holt__unsent_except(struct holt_bus *bus, struct holt_run *run, struct holt_bus_link *bl, uint64_t from);
/* End all runs: what they have passed over becomes summaries. */
void holt__unsent_settle(struct holt_bus *bus);
/* Settle, and tell all links. Returns whether there was anything. */
bool holt__unsent_tell_all(struct holt_bus *bus);
/* Put the summaries of a link into its buffer. */
void holt__unsent_tell(struct holt_bus *bus, struct holt_bus_link *bl);
void holt__unsent_dropped(struct holt_bus *bus, struct holt_bus_link *bl, const struct holt_msg *msg);
void holt__unsent_hear(struct holt_bus *bus, struct holt_bus_link *from, const struct holt_summary *summary);

/* --- flush.c -------------------------------------------------------------------------------------- */

struct holt_flushes {
  struct holt_list waves;
  size_t wave_count;
  struct holt_wave *own;
  struct holt_list waiting, riding; /* callers: for the next own wave, and of the present one */
  struct holt_timer begin;
};

void holt__flush_init(struct holt_bus *bus);
/* As holt_bus_flush, also on a closed bus. */
void holt__flush_add(struct holt_bus *bus, struct holt_bus_flush *flush);
void holt__flush_close(struct holt_bus *bus);
void holt__flush_hear(struct holt_bus *bus, struct holt_bus_link *bl, enum holt_gossip_kind kind,
                      struct holt_reader *in);
/* The partner has turned out to be OLD, or is SYNCED. */
void holt__flush_link_ready(struct holt_bus *bus, struct holt_bus_link *bl);
/* The clients have answered that roll call. Returns whether a wave waits for the next. */
bool holt__flush_roll_ended(struct holt_bus *bus, uint64_t roll);
/* No answer can be expected over this link. */
void holt__flush_link_lost(struct holt_bus *bus, struct holt_bus_link *bl);

#endif /* HOLT_BUS_INTEREST_H */
