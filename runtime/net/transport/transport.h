/* transport.h - ways to reach another node: one vtable for TCP, TLS (transport/tls.h), Unix sockets, memory,
 * and those written in Lua.
 *
 * A transport turns addresses into streams (env/env.h). TCP stands directly on the env, TLS on any other;
 * `memory` joins nodes of one process without a socket. */
#ifndef HOLT_TRANSPORT_TRANSPORT_H
#define HOLT_TRANSPORT_TRANSPORT_H

#include "env/env.h"

struct holt_transport;

/* What a transport's listen and dial return; freed by its own `close`, which stops further callbacks. */
struct holt_transport_handle {
  void (*close)(struct holt_transport_handle *handle);
  /* For a dial: holt_dial_tried_ms. NULL for transports that look up no names. */
  uint64_t (*tried_ms)(const struct holt_transport_handle *handle);
};

struct holt_transport_ops {
  const char *name;
  bool has_host_names; /* Its addresses are "host:port", and the env can look the host up. */
  int (*listen)(struct holt_transport *transport, const char *address, holt_accept_cb cb, void *arg,
                struct holt_transport_handle **out, char actual[128], struct holt_err *err);
  /* Every failure arrives in `cb`, on a later turn; the handle is gone once `cb` has run. */
  struct holt_transport_handle *(*dial)(struct holt_transport *transport, const char *address,
                                        holt_dial_cb cb, void *arg);
  /* Whether links at `address` are safe from other machines: encrypted, or only of this one. */
  bool (*is_safe)(const struct holt_transport *transport, const char *address);
  void (*free)(struct holt_transport *transport);
};
/* The `is_safe` of a transport that is safe at every address. */
bool holt_transport_always_safe(const struct holt_transport *transport, const char *address);

struct holt_transport {
  const struct holt_transport_ops *ops;
  struct holt_env *env;
};

struct holt_transport *holt_transport_tcp(struct holt_env *env);
/* Unix sockets: an address is a path, with or without "unix:" before it. A socket that a dead process left is
 * replaced, one that somebody listens on is HOLT_EINUSE. */
struct holt_transport *holt_transport_unix(struct holt_env *env);
/* Nodes of one process and one env; an address is any text. */
struct holt_transport *holt_transport_memory(struct holt_env *env);
/* By name ("tcp", "unix", "memory"); NULL for "tls", which needs keys, and for a name that is none. */
struct holt_transport *holt_transport_by_name(struct holt_env *env, const char *name);
/* The known names, NULL-terminated. */
const char *const *holt_transport_names(void);
void holt_transport_free(struct holt_transport *transport);

#endif /* HOLT_TRANSPORT_TRANSPORT_H */
