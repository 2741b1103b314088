/* overlay.h - this node in the overlay network: joins the graph (graph/graph.h) to the links and to a timer.
 *
 * It keeps one *edge* for each link, carries gossip, and tells the layers above what happens to the edges
 * and the graph. The fields of all structs are read-only. Call from the loop's thread only. */
#ifndef HOLT_OVERLAY_OVERLAY_H
#define HOLT_OVERLAY_OVERLAY_H

#include "base/map.h"
#include "bus/graph/graph.h"
#include "env/env.h"
#include "net/link/link.h"
#include "net/link/rights.h"

/* The first byte of a gossip message. Such messages travel in parts, as ROUTEs of boot 0. */
enum holt_gossip_kind {
  HOLT_GOSSIP_SERVICES,                           /* no first byte: the plain ROUTE of a client */
  HOLT_GOSSIP_FLUSH = HOLT_GRAPH_GOSSIP_LAST + 1, /* events/flush.c */
  HOLT_GOSSIP_FLUSHED,
  HOLT_GOSSIP_CONFIRM, /* events/tree/tree.h */
  HOLT_GOSSIP_CUT,
  HOLT_GOSSIP_RESET, /* server/broker/broker_impl.h */
  HOLT_GOSSIP_WANT,
  HOLT_GOSSIP_UNWANT,
  HOLT_GOSSIP_RESUME,
  HOLT_GOSSIP_GAP,
  HOLT_GOSSIP_HANDOVER,
  HOLT_GOSSIP_MOVED,
  HOLT_GOSSIP_DOUBT,
  HOLT_GOSSIP_RELEASED,
  HOLT_GOSSIP_KEEP, /* events/startup/blind_mark.c */
  HOLT_GOSSIP_CHECKPOINT,
  HOLT_GOSSIP_ARRIVED, /* server/broker/arrivals.c */
  HOLT_GOSSIP_RECORD,  /* events/startup/checkpoint_exchange.c */
  HOLT_GOSSIP_DIGEST,
  HOLT_GOSSIP_STORED,
  HOLT_GOSSIP_REQUEST, /* events/repair/repair.h */
  HOLT_GOSSIP_ANSWER,
  HOLT_GOSSIP_BATCH, /* events/startup/checkpoint_exchange.c */
  HOLT_GOSSIP_BATCH_ACK,
  HOLT_GOSSIP_UNRESUMED, /* events/startup/withdrawal.c */
  HOLT_GOSSIP_OUTDATED
};

/* --- Layers ------------------------------------------------------------------------------------------ */

/* The layers hear of a change in this order, and of DOWN, LEAVING and REMOVED in the reverse order. */
enum holt_layer {
  HOLT_LAYER_EVENTS,
  HOLT_LAYER_CALLS,
  HOLT_LAYER_UPLINK,
  HOLT_LAYER_BROKER,
  HOLT_LAYER_RELAY,
  HOLT_LAYERS
};

/* One link. It outlives its link while it is retained. */
struct holt_edge {
  struct holt_link *link;  /* NULL: gone */
  void *data[HOLT_LAYERS]; /* zeroed at ADDED, freed after REMOVED */
  struct holt_overlay *overlay;
  struct holt_list node; /* in overlay->edges */
  uint32_t refs;
  uint32_t frame_max;              /* of its last connection */
  uint64_t boot;                   /* of the remote; during GREETING still that of the connection before */
  bool is_neighbour;               /* false: it leads to a client, of which the graph knows nothing */
  struct holt_neighbour neighbour; /* unused without `is_neighbour` */
  struct holt_writer parts;        /* of a gossip message */
};

/* ADDED ──> (GREETING ──> UP ──> DOWN)* ──> LEAVING ──> REMOVED; a link that is closed skips its DOWN. */
enum holt_edge_change {
  HOLT_EDGE_ADDED,
  HOLT_EDGE_GREETING, /* the link is up, and the graph has sent nothing yet */
  HOLT_EDGE_UP,
  HOLT_EDGE_SYNCED, /* these two: see struct holt_graph_ops */
  HOLT_EDGE_RESYNC,
  HOLT_EDGE_DOWN,
  HOLT_EDGE_LEAVING, /* it is still in the graph */
  HOLT_EDGE_REMOVED
};

enum holt_overlay_change {
  HOLT_OVERLAY_ANNOUNCED, /* new subscriptions were sent */
  HOLT_OVERLAY_RESHAPE,   /* these two: see struct holt_graph_ops */
  HOLT_OVERLAY_ROUTES,
  HOLT_OVERLAY_WITHDRAWING, /* these two come before the graph announces the new phase */
  HOLT_OVERLAY_CLOSING
};

/* All but `on_edge` may be NULL. Bodies are borrowed. */
struct holt_layer_ops {
  size_t edge_bytes;
  void (*on_edge)(void *arg, struct holt_edge *edge, enum holt_edge_change change);
  void (*on_change)(void *arg, enum holt_overlay_change change);
  /* A whole message that is not for the graph; `in` stands behind its kind. */
  void (*on_gossip)(void *arg, struct holt_edge *from, enum holt_gossip_kind kind, struct holt_reader in);
  /* See struct holt_links_ops. */
  void (*on_dropped)(void *arg, struct holt_edge *edge, struct holt_msg *msg, bool was_sent);
  /* A client has fallen silent (link/silence.h), or is heard again on the same connection. */
  void (*on_silence)(void *arg, struct holt_edge *client, bool is_silent);
};

/* --- The overlay ------------------------------------------------------------------------------------- */

struct holt_overlay {
  struct holt_env *env;
  struct holt_links *links;
  struct holt_graph *graph;
  uint64_t boot, started_ms, buffer_timeout_ms;
  char name[HOLT_NAME_MAX + 1];
  uint32_t frame_max;
  enum holt_phase phase;
  struct holt_list edges;
  size_t neighbour_count;
  const struct holt_rules *rules; /* of this node's certificate; NULL: it has none */
  uint64_t denied;                /* events and requests that the rules of a certificate forbid */
  /* Private. */
  struct {
    const struct holt_layer_ops *ops;
    void *arg;
  } layers[HOLT_LAYERS];
  struct holt_map clients; /* their edges, by boot */
  struct holt_timer timer;
  struct holt_post announce;
  bool has_news;       /* `announce` is posted */
  uint64_t written_ms; /* see holt_overlay_announce */
  unsigned writes;
  struct holt_list *group;
  struct holt_list widened; /* in `group` … */
  uint64_t widened_ms;      /* … since its last news */
};

/* `links` is borrowed, `config` are their settings. */
struct holt_overlay *holt_overlay_new(struct holt_env *env, struct holt_links *links,
                                      const struct holt_links_config *config);
/* Before the first link. `ops` is borrowed; NULL detaches the layer, at any time. */
void holt_overlay_attach(struct holt_overlay *overlay, enum holt_layer layer,
                         const struct holt_layer_ops *ops, void *arg);
/* Overlays of one loop share a list, borrowed until they are freed. Each then hears what the others emit from
 * the moment it has subscribed. */
void holt_overlay_join(struct holt_overlay *overlay, struct holt_list *group);
/* See holt_graph_set_unfit. */
void holt_overlay_set_unfit(struct holt_overlay *overlay, bool is_unfit);
/* These three enter a phase. */
void holt_overlay_withdraw(struct holt_overlay *overlay);
void holt_overlay_close(struct holt_overlay *overlay);
void holt_overlay_seal(struct holt_overlay *overlay);
/* Seal, and remove all edges. Then free the layers, then the overlay. */
void holt_overlay_clear(struct holt_overlay *overlay);
void holt_overlay_free(struct holt_overlay *overlay);

static inline bool holt_overlay_is_closed(const struct holt_overlay *overlay) {
  return overlay->phase >= HOLT_PHASE_CLOSED;
}

/* Send new subscriptions now; holt_overlay_hurry also sends a pending ROUTE. */
void holt_overlay_hurry_interest(struct holt_overlay *overlay);
void holt_overlay_hurry(struct holt_overlay *overlay);
/* Write new subscriptions to the links now, not at the end of the turn; only the first few of a turn. Not
 * from a callback. */
void holt_overlay_announce(struct holt_overlay *overlay);
/* Whether another overlay of the group has new interest that has not arrived here. */
bool holt_overlay_is_behind(struct holt_overlay *overlay);
/* The neighbours for an event. Returned: valid until the next call, or a change of the graph. */
const struct holt_targets *holt_overlay_match(struct holt_overlay *overlay, struct holt_buf subject);
/* The edge, up or not, to the client of this boot, or NULL. */
struct holt_edge *holt_overlay_client(const struct holt_overlay *overlay, uint64_t boot);

/* What the links tell: see struct holt_links_ops. A link is unnamed if it is new, or was dialled in vain. */
void holt_overlay_link_unnamed(struct holt_overlay *overlay, struct holt_link *link);
void holt_overlay_link_up(struct holt_overlay *overlay, struct holt_link *link);
void holt_overlay_link_down(struct holt_overlay *overlay, struct holt_link *link);
void holt_overlay_link_silence(struct holt_overlay *overlay, struct holt_link *link);
void holt_overlay_link_gone(struct holt_link *link);
void holt_overlay_link_dropped(struct holt_overlay *overlay, struct holt_link *link, struct holt_msg *msg,
                               bool was_sent);
/* Sees every message of the call lane. True: it was gossip or for the graph, and is consumed. */
bool holt_overlay_hear(struct holt_edge *from, const struct holt_link_message *message);

/* --- Edges ------------------------------------------------------------------------------------------- */

/* The edge of a link; it is added if there is none. */
struct holt_edge *holt_overlay_edge(struct holt_overlay *overlay, struct holt_link *link);

static inline struct holt_edge *holt_edge_of(const struct holt_neighbour *neighbour) {
  return HOLT_CONTAINER(neighbour, struct holt_edge, neighbour);
}

struct holt_edge *holt_edge_retain(struct holt_edge *edge);
void holt_edge_release(struct holt_edge *edge);
/* Send housekeeping of bounded size. `body` is copied. */
void holt_edge_send(struct holt_edge *edge, enum holt_lane lane, enum holt_wire_type type,
                    struct holt_buf body);
/* `body` begins with its kind, and is copied. Nothing is sent over a link that is down. */
void holt_edge_gossip(struct holt_edge *edge, struct holt_buf body);
/* Gossip of a kind and one number. */
void holt_edge_say(struct holt_edge *edge, enum holt_gossip_kind kind, uint64_t number);
/* The rules of this node's certificate, or NULL. They are borrowed until the next call. */
void holt_overlay_set_rules(struct holt_overlay *overlay, const struct holt_rules *rules);
/* Whether those rules let this node serve the subject (borrowed). */
bool holt_overlay_may_serve(const struct holt_overlay *overlay, struct holt_buf subject);
/* Whether they let it emit an event with the subject (borrowed). */
bool holt_overlay_may_emit(const struct holt_overlay *overlay, struct holt_buf subject);
/* Whether the neighbour would ignore an event, by the rules of this node's certificate. */
bool holt_edge_would_refuse(const struct holt_edge *edge, struct holt_buf subject);
/* Count a breach of the remote's rules, and tell the remote. */
void holt_edge_deny(struct holt_edge *edge, enum holt_right right, struct holt_buf subject);
/* Only a neighbour that may emit everything speaks of other nodes: a false number would keep their events
 * from the handlers. */
bool holt_edge_may_speak_of(const struct holt_edge *edge, uint64_t boot);

#endif /* HOLT_OVERLAY_OVERLAY_H */
