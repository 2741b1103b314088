/* dialer.h - the addresses of a client, and the dials from which its one connection comes (link/failover.h).
 */
#ifndef HOLT_CLIENTS_DIALER_H
#define HOLT_CLIENTS_DIALER_H

#include "consensus/cluster/proxy.h"

/* What an address has answered in this round, as the ceiling of the pause in units of `silence_ms`. */
enum holt__outcome { HOLT__UNTRIED = 0, HOLT__DOWN = 1, HOLT__BUSY = 4, HOLT__REFUSING = 10 };

struct holt__address {
  struct holt_list node;
  struct holt__dialer *dialer;
  struct holt_transport_handle *dial; /* NULL: none is under way */
  uint64_t dial_ms, failed_ms;        /* failed_ms 0: it has served since, or was never tried */
  enum holt__outcome outcome;
  bool is_given;      /* by holt_links_connect; else a member has told it */
  bool is_advertised; /* A member of the present view has this address. */
  bool is_home;       /* kept from the cluster that the client has left */
  bool is_misleading; /* a probe has led the client there, and not to the member of this address */
  char text[];
};

struct holt__dialer {
  struct holt_env *env;
  struct holt_links *links;
  struct holt_list addresses;
  uint32_t count;
  uint32_t rounds;               /* through all addresses, since the last link that lasted */
  uint32_t slow_dials;           /* that have timed out since a member served */
  uint64_t silence_ms;           /* that the client bears of a member; set by the client */
  uint64_t answer_ms;            /* holt_link_answer_ms when a member last served the client */
  uint64_t idle_pause_ms;        /* Raises the ceiling of the pauses; set by the client. */
  struct holt__address *present; /* of the connection; NULL: none */
  uint64_t up_ms;                /* when its link came up; set by the client; 0: it is not up */
  bool is_proven;                /* a member serves the client there, as far as the client knows */
  char advertised[128];          /* by that member; if `present` differs, it may be a balancer */
  bool has_served;               /* a member has, since the addresses were last forgotten */
  struct holt__address *reached; /* by a probe: it is dialled first until `reached_ms` is long ago */
  uint64_t reached_ms;
  uint64_t overlap_ms; /* When the next dial is due while the last one has no answer; 0 if it has one. */
  char problem[380];   /* of the last node that refused, or could not be reached */
};

void holt__dialer_init(struct holt__dialer *dialer, struct holt_env *env, struct holt_links *links);
void holt__dialer_tick(struct holt__dialer *dialer);
/* The addresses of this view take the place of those learnt before. `is_served`: by the member that told it.
 */
void holt__dialer_learn(struct holt__dialer *dialer, const struct holt_cluster_view *view, bool is_served);
/* Mark the addresses as those of the home cluster, or drop that mark. */
void holt__dialer_mark_home(struct holt__dialer *dialer, bool is_home);
/* Find out whether a learnt address takes connections, and set `reached`. NULL: one of the home cluster. */
void holt__dialer_probe(struct holt__dialer *dialer, const char *text);
/* The same for a member's address. If that is unknown or has failed, it takes turns with the given addresses
 * that may lead to any member, such as those of balancers. */
void holt__dialer_probe_toward(struct holt__dialer *dialer, const char *text);
/* Whether each address has failed after that time. */
bool holt__dialer_has_failed_since(const struct holt__dialer *dialer, uint64_t since_ms);

#endif /* HOLT_CLIENTS_DIALER_H */
