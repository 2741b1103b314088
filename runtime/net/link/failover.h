/* failover.h - the one link of a client, which leads to one member after another.
 *
 * A client has one peer and one link, whatever addresses it knows. The link takes the name of the member that
 * answers, and keeps its buffers: to the bus another member is a new boot of the same neighbour. A dialer
 * (clients/) has the addresses and makes the connections; the peer shakes hands, waits and reports. */
#ifndef HOLT_LINK_FAILOVER_H
#define HOLT_LINK_FAILOVER_H

#include "net/link/link.h"

struct holt_dialer_ops {
  /* From holt_links_connect; `address` is borrowed. Returns whether it is new. */
  bool (*add)(void *arg, const char *address);
  /* The peer is closed: forget the addresses, and end the dials. */
  void (*forget)(void *arg);
  /* Begin a dial. Returns its address (borrowed), or NULL if no dial is to begin just now. Unless
   * holt_links_dialled is called before, the next call follows after `delay_ms`. */
  const char *(*dial)(void *arg, uint64_t *delay_ms);
  /* What holt_links_dialled began has ended. `has_others`: the address is a name, and has more addresses that
   * did not fail lately. Returns the wait until the next `dial`. */
  uint64_t (*ended)(void *arg, const struct holt_err *err, bool has_others);
};
/* Before the first holt_links_connect of a client. `ops` are borrowed. */
void holt_links_set_dialer(struct holt_links *links, const struct holt_dialer_ops *ops, void *arg);
/* As the transport's dial; `address` is copied. If its host name is not found, this tries the IP address at
 * which it last led to a node. The handshake then accepts only that node. */
struct holt_transport_handle *holt_links_dial(struct holt_links *links, const char *address, holt_dial_cb cb,
                                              void *arg);
/* A dial has ended, while the peer has no connection: `stream` is taken, or `err` says why there is none. */
void holt_links_dialled(struct holt_links *links, const char *address, struct holt_stream *stream,
                        const struct holt_err *err);
/* The settings, with the transport. Borrowed. */
const struct holt_links_config *holt_links_config(const struct holt_links *links);
/* Whether a refusal with this code does not change by itself. */
bool holt_refusal_is_lasting(int code);

/* A member's hello carries this tag of 24 bits, which stands for its cluster. 0: a hello has none. */
void holt_links_set_tag(struct holt_links *links, uint32_t tag);
uint32_t holt_link_tag(const struct holt_link *link);
/* While it is held, a connection carries no numbered message from this node. It begins without a hold. */
void holt_link_hold(struct holt_link *link, bool is_held);
/* How closely a client watches its member. A connection begins with the first. */
enum holt_heartbeat {
  HOLT_HEARTBEAT_FAST,       /* The limit for silence is that of holt_link_pace, with four pings in it. */
  HOLT_HEARTBEAT_ON_SILENCE, /* The same limit, but the first ping comes after half of it. */
  HOLT_HEARTBEAT_SLOW,       /* The client pings rarely, and bears a longer silence. */
};
/* Of the slow heartbeat. Its silence is well below the time for which members keep events for a client. */
enum { HOLT_IDLE_PING_MS = 12000, HOLT_IDLE_SILENCE_MS = 18000 };
void holt_link_set_heartbeat(struct holt_link *link, enum holt_heartbeat heartbeat);
/* How long the path alone may delay an answer, by what the connection has measured; 0 while it is down. */
uint64_t holt_link_answer_ms(const struct holt_link *link);
/* Until when this node has watched its present or last connection. A process that was paused notices the loss
 * of a connection late; this is then the start of the pause. */
uint64_t holt_link_watched_ms(const struct holt_link *link);
/* A number that changes with each event and call in either direction, and with holt_link_count_entries. */
uint64_t holt_link_traffic(const struct holt_link *link);
/* The same for the messages of journals; whether one of this node's has no acknowledgement yet. */
uint64_t holt_link_journal_traffic(const struct holt_link *link);
bool holt_link_has_entries(const struct holt_link *link);
/* End the pause before the next dial, if there is one. */
void holt_links_dial_now(struct holt_links *links);
/* Say goodbye, and dial another member. `why` is reported. Not from a callback of the links. */
void holt_links_leave(struct holt_links *links, const struct holt_err *why);

#endif /* HOLT_LINK_FAILOVER_H */
