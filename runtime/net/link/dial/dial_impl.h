/* dial_impl.h - the state of the dials. Only the files of dial/ include it. */
#ifndef HOLT_LINK_DIAL_DIAL_IMPL_H
#define HOLT_LINK_DIAL_DIAL_IMPL_H

#include "env/resolve.h"
#include "net/link/dial/dial.h"
#include "net/link/failover.h"
#include "net/link/seeds.h"

/* state.c has the table of moves. A dial begins RESTING, and each state may be followed by ENDED.
 *
 *   CONNECTING ──stream──> HANDSHAKING ──link up──> RESTING
 *     ^   └──failure──┐       │ failure               │ link down
 *     └──timer───── WAITING <─┴───────────────────────┘
 *
 * A link may come up over another connection in any state. A stream that a probe or a client's dialer has
 * made leads to HANDSHAKING without CONNECTING. */
enum holt__dial_state { DIAL_RESTING, DIAL_CONNECTING, DIAL_HANDSHAKING, DIAL_WAITING, DIAL_ENDED };

/* How an attempt to link has ended. */
struct holt_dial_result {
  enum holt_seed_state state;
  int code;
};

struct holt__dial {
  struct holt_links *links;
  struct holt_list node; /* In `all`, until it has ended. */
  struct holt_peer *peer;
  enum holt__dial_state state;           /* Only holt__dial_move changes it. */
  struct holt_transport_handle *request; /* The transport's dial, while CONNECTING. */
  struct holt_transport_handle *overdue; /* That of an attempt which has timed out: see timeouts.c. */
  bool may_be_overdue;                   /* `request` becomes `overdue` when it times out. */
  struct holt__handshake *handshake;     /* Of its connection, also while that is up. */
  struct holt_timer timer;
  uint32_t attempts;
  uint32_t timeouts; /* Handshakes that took too long since the link was last up. */
  bool is_far;       /* An overdue dial has connected since then. */
  uint64_t delay_ms;
  bool is_met;                      /* by hearsay (holt_links_meet), else dialled for ever */
  uint64_t met_ms;                  /* when it was last heard of */
  char met_name[HOLT_NAME_MAX + 1]; /* the node that was said to be there then */
  struct {
    uint64_t since_ms; /* Every attempt since then was refused for the keys; 0 if the last one was not. */
    uint64_t until_ms; /* The end of a wait beyond backoff_max, or 0. */
    double offset_s;   /* Of the wall clock, when that wait began. */
  } refused;

  /* See last_answer.c. */
  struct holt_list answers;
  unsigned answer_count;
  bool is_confirmed; /* A node has answered at the address since the link was last lost. */

  /* See host_names.c. */
  struct holt_dial_result last;
  struct holt_seed_name *seed_name; /* NULL unless the address has a host name. */
  struct holt_probe *probe;         /* The probe that has made its connection, or NULL. */
  uint64_t parent_number;           /* The peer of the name that has led to this one, or 0. */
};

enum { HOLT_PROBE_ADDRESS_BYTES = 80 };

/* One address of a host name. */
struct holt_probe {
  struct holt_list node;
  struct holt_seed_name *name;
  char address[HOLT_PROBE_ADDRESS_BYTES];
  struct holt_dial_result last;
  char found[HOLT_NAME_MAX + 1]; /* The node that has answered there, or "". */
  struct holt_transport_handle *request;
  uint64_t dialled_ms;
  struct holt__dial *holder; /* The dial that has the probe's connection, until the handshake ends. */
};

struct holt_seed_name {
  struct holt__dial *dial;
  char host[HOLT_HOST_BYTES];
  uint16_t port;
  struct holt_list probes;
  unsigned probe_count;
  uint64_t rounds; /* Look-ups that have ended. */
  uint64_t began_ms, changed_ms;
  struct holt_resolve *resolve;
  struct holt_timer timer;
  struct holt_post first_probes;
};

struct holt__dials {
  struct holt_list all;
  const struct holt_dialer_ops *dialer; /* NULL: this node is no client */
  void *dialer_arg;
  bool has_others; /* see holt_dialer_ops */
};

/* NULL once the dial has ended. */
static inline struct holt_link *holt__dial_link(const struct holt__dial *dial) {
  return holt__peer_link(dial->peer);
}

/* NULL without a connection. */
static inline struct holt_conn *holt__dial_conn(const struct holt__dial *dial) {
  return dial->handshake != NULL ? holt__handshake_conn(dial->handshake) : NULL;
}

/* state.c */
/* Assert that the move is allowed, make it, and check the invariant. */
void holt__dial_move(struct holt__dial *dial, enum holt__dial_state to);
/* Stop its timer and the transport's dial. A connection stays. */
void holt__dial_stop_attempt(struct holt__dial *dial);
/* The same, and stop the overdue dial. */
void holt__dial_stop(struct holt__dial *dial);
/* The dial of this address; at a client, its only dial. NULL: none. */
struct holt__dial *holt__dial_find(struct holt_links *links, const char *address);

/* last_answer.c */
/* The on_identified of holt__handshake_ops. */
int holt__answer_accept(void *dial, const char *name, struct holt_err *err);
/* Whether the present attempt uses the last answer for a host name that is not found. */
bool holt__answer_is_fallback(const struct holt__dial *dial);
void holt__answers_free(struct holt__dial *dial);

/* backoff.c */
/* The wait after an attempt that has failed with this code. */
uint64_t holt__backoff_draw_ms(struct holt__dial *dial, int code);
/* Lengthen the wait that has just begun, if the keys have long been refused. */
void holt__backoff_prolong(struct holt__dial *dial, int code);
/* Whether such a longer wait goes on. */
bool holt__backoff_is_prolonged(const struct holt__dial *dial);

/* timeouts.c */
/* Set the timer for the stage that begins: the transport's dial, or the handshake. */
void holt__timeout_start(struct holt__dial *dial);
/* The timer of a paced link has run out. Returns 0 and sets `err`, or the time that the stage gets in
 * addition. */
uint64_t holt__timeout_extension_ms(const struct holt__dial *dial, struct holt_err *err);

/* failover.c */
/* Let a client's dialer begin a dial, and set the timer for the next. Returns whether it has begun one. */
bool holt__failover_dial(struct holt__dial *dial);
/* The attempt or the link has ended. Returns how long to wait before the next attempt. */
uint64_t holt__failover_ended(struct holt__dial *dial, const struct holt_err *err);

/* seeds.c */
/* Whether this node links to all addresses of a host name. */
bool holt__seeds_want_all(const struct holt_links *links);
bool holt__seeds_use_probes(const struct holt_seed_name *name);
enum holt_seed_state holt__probe_state(const struct holt_probe *probe);
void holt__probe_found(struct holt_probe *probe, const struct holt_link *link);
void holt__probes_free(struct holt_list *probes);
void holt__seed_name_free(struct holt_seed_name *name);
void holt__seeds_stop(struct holt__dial *dial);
/* The dial's attempt or link has ended, and its state is still that of the attempt. */
void holt__seeds_failed(struct holt__dial *dial, int code);
/* The on_found and is_own of holt__peer_ops. */
void holt__seeds_found(void *dial);
bool holt__seeds_are_own(const void *dial);

/* attempt.c */
/* A dial with a new peer of `link`. */
struct holt__dial *holt__dial_new(struct holt_link *link, const char *address);
void holt__dial_connect(struct holt__dial *dial);
/* Shake hands on `stream` (taken). Without one, `err` says why the attempt has failed. */
void holt__dial_on_stream(void *dial, struct holt_stream *stream, const struct holt_err *err);

/* host_names.c: begin the look-ups, if the address has a host name. */
void holt__host_name_start(struct holt__dial *dial);

#endif /* HOLT_LINK_DIAL_DIAL_IMPL_H */
