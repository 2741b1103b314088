/* events.c - what happens to the edges and the graph; life. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/events/events_impl.h"
#include "bus/events/repair/repair.h"
#include "bus/events/send/send.h"
#include "bus/events/startup/startup.h"
#include "bus/events/tree/tree.h"
#include "net/link/role.h"

/* --- Edges ------------------------------------------------------------------------------------------- */

/* The memory of an edge holds the common struct, and then the state of each module. Each size is a multiple
 * of 8, so all are aligned. */
static size_t link_bytes(void) {
  return sizeof(struct holt_events_link) + holt__send_link_bytes() + holt__startup_link_bytes() +
         holt__repairs_link_bytes();
}

static void place_module_states(struct holt_events_link *el) {
  char *at = (char *)(el + 1);
  el->send = (void *)at;
  at += holt__send_link_bytes();
  el->startup = (void *)at;
  at += holt__startup_link_bytes();
  el->repair = (void *)at;
}

static void add_link(struct holt_events *events, struct holt_events_link *el, struct holt_edge *edge) {
  el->events = events;
  el->edge = edge;
  el->link = edge->link;
  el->made_ms = holt_env_now_ms(events->env);
  el->slot = ~events->top->slots & (events->top->slots + 1); /* the lowest bit that is free */
  if (el->slot == 0 || !edge->is_neighbour) el->slot = HOLT_SLOT_SHARED;
  events->top->slots |= el->slot & ~HOLT_SLOT_SHARED;
  holt_list_init(&el->node);
  place_module_states(el);
  holt__send_link_init(el);
  if (edge->is_neighbour) holt_list_push(&events->links, &el->node);
}

static void remove_link(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  holt__send_link_close(el);
  holt__origins_forget_slot(events->origins, el->slot, el->made_ms);
  events->top->slots &= ~el->slot;
  holt_list_remove(&el->node);
}

static void on_neighbour_up(struct holt_events_link *el) {
  holt__lifeline_link_up(el);
  el->joins_members = holt_link_joins_members(el->link);
  holt__reconnect_link_up(el);
  holt_events_merged(el->edge);
  holt__high_water_marks_link_up(el, holt__tree_flooded(el->events));
  holt__withdrawal_link_up(el);
  holt__survey_link_up(el);
  holt__start_ticking(el->events);
}

static void on_down(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  if (el->edge->is_neighbour) {
    holt__tree_link_down(el);
    if (!events->gateway.is_sparse) holt__reconnect_link_down(el);
    holt__witness_link_down(el);
    holt__withdrawal_link_down(el);
    holt__survey_link_down(el);
    holt__exchange_flush(events); /* Another leaf may have to keep the checkpoints. */
  } else {
    holt_events_credit(el->edge, UINT64_MAX);
  }
  holt__flush_link_lost(el);
}

static void on_edge(void *arg, struct holt_edge *edge, enum holt_edge_change change) {
  struct holt_events *events = arg;
  struct holt_events_link *el = holt__link_at(edge);
  switch (change) {
  case HOLT_EDGE_ADDED:
    add_link(events, el, edge);
    break;
  case HOLT_EDGE_GREETING:
    holt__peer_wait_greet(el);
    if (!edge->is_neighbour) break;
    holt__tree_end(events);
    if (!holt_link_is_resumed(el->link)) holt__high_water_marks_reset(el);
    holt__blind_mark_greet(el);
    holt__exchange_greet(el);
    break;
  case HOLT_EDGE_UP:
    holt__start_link_up(el);
    if (edge->is_neighbour) on_neighbour_up(el);
    holt__peer_wait_link_up(el);
    break;
  case HOLT_EDGE_SYNCED:
    holt__origins_note_neighbour(events->origins);
    holt__start_review(events);
    if (edge->is_neighbour && holt__start_is_blind(events)) holt__blind_mark_leave(el);
    holt__flush_link_ready(el);
    holt__resumption_review(events);
    break;
  case HOLT_EDGE_RESYNC:
    holt__flush_link_lost(el);
    break;
  case HOLT_EDGE_DOWN:
    on_down(el);
    break;
  case HOLT_EDGE_LEAVING:
    if (edge->is_neighbour) holt__tree_link_down(el);
    if (edge->is_neighbour) holt__reconnect_drop(el);
    if (edge->is_neighbour) holt__survey_link_down(el);
    holt__flush_link_lost(el);
    holt_events_credit(el->edge, UINT64_MAX);
    break;
  case HOLT_EDGE_REMOVED:
    remove_link(el);
    break;
  }
}

static void on_change(void *arg, enum holt_overlay_change change) {
  struct holt_events *events = arg;
  if (change == HOLT_OVERLAY_RESHAPE) {
    holt__tree_end(events);
    holt__pending_summaries_settle(events); /* with the audiences that were considered */
  } else if (change == HOLT_OVERLAY_ROUTES || change == HOLT_OVERLAY_ANNOUNCED) {
    holt__peer_wait_review(events);
  } else if (change == HOLT_OVERLAY_WITHDRAWING) {
    holt__repairs_hurry(events);
  } else if (change == HOLT_OVERLAY_CLOSING) {
    holt__tree_end(events);
    holt__peer_wait_closing(events);
    holt__flush_close(events);
    holt__gates_wake_all(events);
    holt__resumption_wake(events);
    holt__shutdown_begin(events);
  }
}

static void on_gossip(void *arg, struct holt_edge *from, enum holt_gossip_kind kind, struct holt_reader in) {
  struct holt_events_link *el = holt__link_at(from);
  (void)arg;
  bool is_greeted = from->neighbour.state >= HOLT_SYNC_GREETED; /* else it was meant for an earlier boot */
  if (kind == HOLT_GOSSIP_KEEP && from->is_neighbour) holt__blind_mark_keep(el, in);
  if (kind == HOLT_GOSSIP_CHECKPOINT && from->is_neighbour) {
    holt__blind_mark_hear(el->events, in);
    holt__start_review(el->events);
  }
  if (kind == HOLT_GOSSIP_GAP && from->is_neighbour) holt__shutdown_hear(el, in);
  if ((kind == HOLT_GOSSIP_CONFIRM || kind == HOLT_GOSSIP_CUT) && is_greeted) holt__tree_hear(el, kind, in);
  if ((kind == HOLT_GOSSIP_FLUSH && (is_greeted || !from->is_neighbour)) ||
      (kind == HOLT_GOSSIP_FLUSHED && is_greeted))
    holt__flush_hear(el, kind, &in);
  if (!from->is_neighbour || !holt__can_repair(el->events)) return;
  holt__exchange_hear(el, kind, in);
  if ((kind == HOLT_GOSSIP_REQUEST || kind == HOLT_GOSSIP_ANSWER) && is_greeted)
    holt__repairs_hear(el, kind, in);
}

static void on_dropped(void *arg, struct holt_edge *edge, struct holt_msg *msg, bool was_sent) {
  struct holt_events *events = arg;
  struct holt_events_link *el = holt__link_at(edge);
  (void)was_sent;
  if (msg->type == HOLT_WIRE_EVENT)
    holt__trace_link(events, HOLT_STEP_DROPPED, msg->tag[0], msg->tag[1], el->link);
  if (edge->is_neighbour) holt__pending_summaries_dropped(el, msg);
  if (edge->is_neighbour) holt__group_losses_give_up(el, msg);
  if (msg->type == HOLT_WIRE_LAST) { /* tell it all again */
    holt__high_water_marks_reset(el);
    holt__start_ticking(events);
  }
}

void holt_events_progress(struct holt_edge *edge, unsigned hops) {
  struct holt_events_link *el = holt__link_at(edge);
  if (hops == 0) holt__tree_progress(el);
  holt__progress_pass_on(el, hops);
}

/* --- Life -------------------------------------------------------------------------------------------- */

struct holt_events *holt_events_new(struct holt_overlay *overlay, const struct holt_events_ops *ops,
                                    void *arg) {
  struct holt_events *events = holt_alloc(sizeof *events);
  *events = (struct holt_events){.overlay = overlay,
                                 .env = overlay->env,
                                 .graph = overlay->graph,
                                 .name = holt_buf_text(overlay->name),
                                 .boot = overlay->boot,
                                 .buffer_timeout_ms = overlay->buffer_timeout_ms,
                                 .frame_max = overlay->frame_max,
                                 .ops = ops,
                                 .arg = arg};
  events->top = holt_alloc(sizeof *events->top);
  holt__lifeline_init(events);
  holt__deliveries_init(events);
  events->origins = holt__origins_new(2 * events->buffer_timeout_ms, holt__on_gap, holt__on_unheard, events);
  holt_list_init(&events->links);
  holt__startup_init(events);
  holt_post_init(&events->top->no_peer, holt__tell_no_peer, events);
  holt__gates_init(events);
  holt__flush_init(events);
  holt__tree_init(events);
  holt__send_init(events);
  holt__repairs_init(events);
  holt_timer_init(&events->tick, events->env, holt__tick, events);
  holt__gaps_init(events);
  events->top->layer = (struct holt_layer_ops){.edge_bytes = link_bytes(),
                                               .on_edge = on_edge,
                                               .on_change = on_change,
                                               .on_gossip = on_gossip,
                                               .on_dropped = on_dropped};
  holt_overlay_attach(overlay, HOLT_LAYER_EVENTS, &events->top->layer, events);
  return events;
}

void holt_events_set_gateway(struct holt_events *events, const struct holt_events_gateway *gateway,
                             void *arg) {
  events->gateway = *gateway;
  events->gateway_arg = arg;
  holt__origins_set_sparse(events->origins, gateway->is_sparse);
}

void holt_events_stats(const struct holt_events *events, struct holt_events_stats *out) {
  *out = events->stats;
  out->emitted = events->sequence;
  out->denied = events->overlay->denied;
}

void holt_events_part(struct holt_events *events, bool may_return) {
  holt__lifeline_part(events);
  holt__reconnect_review(events);
  holt__peer_wait_part(events);
  holt__grafts_confirm(events);
  holt__pending_summaries_tell_all(events);
  holt__start_review(events);
  holt__blind_mark_part(events, holt__start_is_blind(events));
  if (!may_return) holt__repairs_report_held(events);
  HOLT_LIST_EACH(&events->links, node, next)
    holt__group_losses_give_up(HOLT_CONTAINER(node, struct holt_events_link, node), NULL);
  holt__shutdown_end(events);
  holt__start_part(events);
  holt__deliveries_part(events);
  if (may_return) holt__own_record_leave(events);
  holt__unreported_warn(events);
  holt_events_tell_gap(events);
}

void holt_events_free(struct holt_events *events) {
  HOLT_ASSERT(holt_list_is_empty(&events->overlay->edges));
  holt__tree_end(events);
  holt__pending_summaries_settle(events);
  holt_overlay_attach(events->overlay, HOLT_LAYER_EVENTS, NULL, NULL);
  holt__flush_close(events);
  holt_events_roll_ended(events, UINT64_MAX); /* This frees the waves that wait for a roll call. */
  /* A module is freed before those that it uses. */
  holt__tree_free(events);
  holt__repairs_free(events);
  holt__startup_free(events);
  holt__send_free(events);
  holt__deliveries_free(events);
  holt__origins_free(events->origins);
  holt_timer_stop(&events->tick);
  holt__gaps_free(events);
  holt__lifeline_free(events);
  holt__gates_free(events);
  holt_post_cancel(&events->top->no_peer);
  holt__slow_free(events);
  free(events->top);
  free(events);
}
