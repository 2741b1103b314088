/* delivery_impl.h - what the files of delivery/ share. */
#ifndef HOLT_EVENTS_DELIVERY_DELIVERY_IMPL_H
#define HOLT_EVENTS_DELIVERY_DELIVERY_IMPL_H

#include "bus/events/core/wait_queue.h"
#include "bus/events/delivery/delivery.h"

struct holt_subs {
  struct holt_list all;
  struct holt_list dead;
  struct holt_trie index;
  uint64_t made;
  struct holt_match latest;
};

/* See loopback.c. */
struct holt_echoes {
  size_t sub_count; /* subscriptions that hear own events */
  size_t bytes;
  bool is_stalled;
  struct holt_gate gate;
  struct holt_timer stall;
};

struct holt_delivery_state {
  struct holt_subs subs;
  holt_sub_cb on_sub; /* see holt__watch_subs */
  size_t tap_count;
  struct holt_list deliveries, spares;
  unsigned spare_count;
  struct holt_echoes echoes;
  size_t own_backlog; /* see holt_events_own_backlog */
  struct {
    size_t count;       /* of subscriptions in groups */
    uint64_t oldest_ms; /* see holt_events_take_oldest_ms: its birth; UINT64_MAX: none */
    uint8_t choices[HOLT_WIRE_CHOICES_MAX * HOLT_WIRE_CHOICE_BYTES];
    uint64_t departures;
    bool has_left; /* a subscription with a group has ended */
  } groups;
};

/* --- subscriptions.c --------------------------------------------------------------------------------- */

void holt__subs_init(struct holt_subs *subs);
void holt__subs_free(struct holt_subs *subs);
struct holt_sub *holt__subs_add(struct holt_subs *subs, const char *pattern, size_t len, holt_event_cb cb,
                                void *arg);
void holt__subs_remove(struct holt_subs *subs, struct holt_sub *sub);
/* As holt__match. */
const struct holt_match *holt__subs_match(struct holt_subs *subs, const char *subject, size_t len);
/* The subscription has ended, or its membership has changed. */
void holt__tell_gateway(const struct holt_events *events, const struct holt_sub *sub, bool has_ended);

/* --- loopback.c -------------------------------------------------------------------------------------- */

void holt__echoes_init(struct holt_events *events);
void holt__echo_done(struct holt_events *events, size_t cost);

#endif /* HOLT_EVENTS_DELIVERY_DELIVERY_IMPL_H */
