/* replay_log.h - a node that has restarted waits for its peers, and keeps events for those that are not back.
 *
 * The gateway of a member reads the log for its clients, with the functions of this header. */
#ifndef HOLT_EVENTS_SEND_REPLAY_LOG_H
#define HOLT_EVENTS_SEND_REPLAY_LOG_H

#include "bus/events/events.h"

/* No further replay begins in a turn of the loop that has read this many entries. */
enum { HOLT_REPLAY_TURN_ENTRIES = 32768 };

/* Entries have the positions from `begin` up to, but without, `end`. Both only grow, from 1 on. */
struct holt_log_span {
  uint64_t begin, end;
};
struct holt_log_span holt_events_logged(const struct holt_events *events);
/* The event at a position, or NULL. Borrowed until the log changes. */
struct holt_msg *holt_events_logged_at(const struct holt_events *events, uint64_t position);
/* The same event without its choices, which all clients share. NULL when memory is out. */
struct holt_msg *holt_events_logged_plain(struct holt_events *events, uint64_t position);
/* The position of this event, if it is being handed out; else 0. */
uint64_t holt_events_just_logged(const struct holt_events *events, uint64_t boot, uint64_t sequence);
/* Whether all numbers of the origin have arrived, and are still in the log. */
bool holt_events_logged_all_of(const struct holt_events *events, const struct holt_origin *origin);
/* Assign the event at a position to a client of this node, in one group. False: another node has it. */
bool holt_events_assign(struct holt_events *events, uint64_t position, uint64_t group, uint64_t client_id);
/* The event was chosen for a pool of this node. It is a gap if it leaves the log without such a client. */
void holt_events_owe(struct holt_events *events, uint64_t position);
/* A lost member may have made other choices for the event. So it is a gap if it gets one for a neighbour. */
void holt_events_contest(struct holt_events *events, uint64_t position);

#endif /* HOLT_EVENTS_SEND_REPLAY_LOG_H */
