/* send.h - what each link carries: every number of an origin reaches a neighbour, as its event or in a
 * summary.
 *
 * A *summary* names numbers whose events a link does not carry (core/summary.h).
 *
 * The link itself buffers messages, and resends them after an outage (net/link/). This module decides which
 * messages these are, and adds the events that match subscriptions which were made while the link was down.
 *
 * Owns: for each link its pending summaries, its last outage and the events that wait for room in it; what
 *   neighbours have missed after this node gave up on them; after a restart, the wait for peers and the
 *   events that are kept for them.
 * Uses: origins/, core/ and delivery/.
 *
 *   links.c               creates and frees the state; the flow control of a link
 *   progress.c            reports that keep a sender waiting for a slow handler
 *   high_water_marks.c    the last number of each origin
 *   reconnect.c           what a link carries after an outage, or after its node was forgotten
 *   peer_wait.c           a restarted node waits for its peers
 *   replay.c              what such a peer gets when it returns
 *   send.c                an event goes into the buffers of links
 *   pending_summaries.c   summaries of the events that a link does not carry
 *   replay_log.c          what a restarted node keeps for its peers; gateways read it too (replay_log.h) */
#ifndef HOLT_EVENTS_SEND_SEND_H
#define HOLT_EVENTS_SEND_SEND_H

#include "bus/events/delivery/delivery.h"
#include "bus/events/send/replay_log.h"

void holt__send_init(struct holt_events *events);
void holt__send_free(struct holt_events *events);

/* --- Events ------------------------------------------------------------------------------------------ */

/* Behind the summaries of what came before it. */
void holt__send(struct holt_events_link *el, struct holt_msg *msg);
/* Send `msg` for the event, which is not acknowledged before the link has credit for it. */
void holt__pass(struct holt_events_link *el, struct holt_delivery *e, struct holt_msg *msg);
/* Send an event over the links that want it. `e` is NULL for an own event; with `may_drop`, a stalled link
 * without room does not get that one. */
void holt__spread(struct holt_events *events, const struct holt_targets *targets,
                  const struct holt_wire_event *wire, struct holt_msg *msg, struct holt_delivery *e,
                  bool may_drop);
/* As holt_graph_need. It also considers the newest subscriptions of other nodes in this process. */
enum holt_need holt__need(const struct holt_events_link *el, struct holt_buf subject);
/* As holt_link_room, for an own event. Without `has_turn` it has no room behind emits that wait. */
int holt__find_room(struct holt_events_link *el, struct holt_buf subject, size_t size, bool has_turn);

/* --- Summaries --------------------------------------------------------------------------------------- */

struct holt_run;

/* These numbers count as passed over on each link that does not get their events. */
struct holt_run *holt__pending_summaries_begin(struct holt_events *events, uint64_t boot,
                                               struct holt_buf origin, uint64_t from, uint64_t to);
/* End all runs: what they have passed over becomes summaries. */
void holt__pending_summaries_settle(struct holt_events *events);
/* Settle, and tell all links what was passed over. */
void holt__pending_summaries_tell_all(struct holt_events *events);
/* Tell the link what was withheld from it, if it is up. */
void holt__pending_summaries_tell_withheld(struct holt_events_link *el);
/* The link has dropped this message (borrowed). */
void holt__pending_summaries_dropped(struct holt_events_link *el, const struct holt_msg *msg);
/* Visit the events that the neighbour has not acknowledged, and the first of each range of dropped events. */
void holt__each_owed(struct holt_events_link *el, void (*each)(void *arg, uint64_t boot, uint64_t number),
                     void *arg);
/* The summary (borrowed) covers all nodes behind this one, so its numbers join a run, and it is not
 * forwarded. */
void holt__pending_summaries_absorb(struct holt_events_link *from, const struct holt_summary *summary);
/* Any other summary (borrowed) goes to the other links. */
void holt__pending_summaries_pass_on(const struct holt_events_link *from, const struct holt_summary *summary);

/* Neighbours get the last numbers, if that is due. `flooded` is the last own number that flooding has
 * reached. Returns whether a later tick has to look again. */
bool holt__high_water_marks_tick(struct holt_events *events, uint64_t flooded);
/* A node that comes from another hub learns what it lacks, ahead of any new event. */
void holt__high_water_marks_link_up(struct holt_events_link *el, uint64_t flooded);
/* Send a newcomer about `bytes_max` of the last numbers that it was spared. Returns the bytes sent. */
size_t holt__high_water_marks_catch_up(struct holt_events_link *el, size_t bytes_max);
/* The link is told all last numbers again. */
void holt__high_water_marks_reset(struct holt_events_link *el);

/* --- Links and their outages ------------------------------------------------------------------------- */

/* The size of `el->send`. The caller provides that memory, zeroed. */
size_t holt__send_link_bytes(void);
void holt__send_link_init(struct holt_events_link *el);
void holt__send_link_close(struct holt_events_link *el);
/* As holt_events_progress. */
void holt__progress_pass_on(struct holt_events_link *el, unsigned hops);
/* Report progress to the peers that this node's handlers hold up. Returns whether another tick is needed. */
bool holt__progress_tick(struct holt_events *events);

void holt__reconnect_link_down(struct holt_events_link *el);
void holt__reconnect_link_up(struct holt_events_link *el);
/* The link is about to be freed. Its events count as dropped, which its node is told if it returns. */
void holt__reconnect_drop(struct holt_events_link *el);
/* Mark the links that the routes through another hub have made redundant. */
void holt__reconnect_review(struct holt_events *events);
/* Whether the link is down, and this node has moved to a hub that is linked with its remote. */
bool holt__is_redundant(const struct holt_events_link *el);
bool holt__reconnect_was_down(const struct holt_events_link *el);
/* When its last outage began. */
uint64_t holt__reconnect_down_ms(const struct holt_events_link *el);
/* Whether the node of this id has subscribed during that outage. */
bool holt__reconnect_has_widened(const struct holt_events_link *el, uint64_t id);

/* --- After a restart of this node -------------------------------------------------------------------- */

/* Whether this node waits for its peers now; and whether it has ever begun to. */
bool holt__is_awaiting(const struct holt_events *events);
bool holt__has_awaited(const struct holt_events *events);
/* When the latest pause of a link for its replay ends. No tree may begin earlier. */
uint64_t holt__paused_until_ms(const struct holt_events *events);
/* It needs holt__is_awaiting. `msg` is retained. */
void holt__log_append(struct holt_events *events, struct holt_msg *msg, bool was_heard_here);
/* The same for an event that has arrived. Returns the copy for the other links, which may have more choices.
 * It is borrowed until the log changes. */
struct holt_msg *holt__log_arrival(struct holt_events *events, const struct holt_delivery *e,
                                   bool was_heard_here);
/* The event at a position is handed out only now. Returns it as holt_events_logged_at does. */
struct holt_msg *holt__log_revisit(struct holt_events *events, uint64_t position);
/* The link is up: these two come before and after the graph learns that. */
void holt__peer_wait_greet(struct holt_events_link *el);
void holt__peer_wait_link_up(struct holt_events_link *el);
/* The graph has changed, so a pause or the wait may end. */
void holt__peer_wait_review(struct holt_events *events);
void holt__peer_wait_closing(struct holt_events *events);
/* The links are about to close. */
void holt__peer_wait_part(struct holt_events *events);

#endif /* HOLT_EVENTS_SEND_SEND_H */
