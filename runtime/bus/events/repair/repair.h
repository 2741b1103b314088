/* repair.h - a node fetches the events that it has missed, before it reports them as a gap.
 *
 * The buffer of a link helps only if the same two nodes meet again. A publisher or listener that reconnects
 * to another hub leaves that buffer behind. But each origin numbers its events, so the listener sees what it
 * lacks, and requests it from a *holder*: a node that has these events in its history (link/history.h).
 *
 *   listener                hub                origin
 *      | <------ 7 --------- | <------ 7 -------- |    5 and 6 are missing, so 7 is held back
 *      | --- REQUEST 5-6 --> | --- REQUEST -----> |
 *      | <--- ANSWER ------- | <--- ANSWER ------ |    "here is 5, and you do not listen to 6"
 *   handles 5, then 7
 *
 * - The holder is the origin. If it is out of reach or lacks an event, up to eight other nodes are asked.
 * - An answer retraces the path of its request, and each hop applies the permissions of its links.
 * - Held events wait only for this node's handlers and clients. They are forwarded at once.
 * - A repaired event is not forwarded: each node asks for itself.
 *
 * Failures:
 * - A request or an answer is lost, or finds no room on a link: the request is repeated.
 * - No holder has an event, or newer events have been held for too long: its number becomes a gap as it would
 *   without this module. A later answer is ignored, since a handler must not get an older value last.
 *
 * Owns: the running repairs and their held events; the latest summaries, from which a relay answers.
 * Uses: origins/, core/, delivery/, send/, startup/ and deliver.c.
 *
 *   repair.c     the repair of one origin, and the events that it holds back
 *   requests.c   which holders are asked, and when
 *   claims.c     which missing events this node is entitled to
 *   answers.c    what a holder answers
 *   messages.c   requests and answers as bytes, and their way through the graph */
#ifndef HOLT_EVENTS_REPAIR_REPAIR_H
#define HOLT_EVENTS_REPAIR_REPAIR_H

#include "bus/events/delivery/delivery.h"

void holt__repairs_init(struct holt_events *events);
/* Drops the held events. */
void holt__repairs_free(struct holt_events *events);
/* The size of `el->repair`. The caller provides that memory, zeroed. */
size_t holt__repairs_link_bytes(void);
/* The node begins to stop: hand out the events whose repair has not been answered promptly. */
void holt__repairs_hurry(struct holt_events *events);
/* The node closes for good, so the held events are a gap. */
void holt__repairs_report_held(struct holt_events *events);
/* Begin a repair for each origin that needs one. */
void holt__repairs_tick(struct holt_events *events);
/* A REQUEST or an ANSWER has arrived from a neighbour. A malformed message is ignored. */
void holt__repairs_hear(struct holt_events_link *from, enum holt_gossip_kind kind, struct holt_reader in);
/* A summary (borrowed) has arrived. A relay answers from it for the events that it was never sent. */
void holt__repairs_note_summary(struct holt_events *events, const struct holt_summary *summary);

/* The slow path of holt__awaits_repair. */
bool holt__repair_hold(struct holt_events *events, struct holt_origin *origin, struct holt_delivery *e);

/* Call it before an event goes to handlers or clients. True: earlier events are missing. This module then
 * hands the event out later, and takes over the caller's holt_event_done. */
static inline bool holt__awaits_repair(struct holt_events *events, struct holt_origin *origin,
                                       struct holt_delivery *e) {
  if (e->event.sequence <= origin->delivered) return false;
  bool may_lack_events = origin->hole_count > 0 || origin->repair != NULL || origin->delivered == 0;
  if (may_lack_events && holt__repair_hold(events, origin, e)) return true;
  holt__origin_note_delivered(origin, e->event.sequence);
  e->event.late = false; /* It may fill a hole, but no handler has had a later event. */
  return false;
}

#endif /* HOLT_EVENTS_REPAIR_REPAIR_H */
