/* resolve.h - the addresses of a host name, for datagrams and for libraries that connect by themselves.
 *
 * Simulated hosts are addressed by name: there each name is its own address, and only names that end in
 * ".invalid" are unknown (RFC 6761). */
#ifndef HOLT_ENV_RESOLVE_H
#define HOLT_ENV_RESOLVE_H

#include "env/env.h"

#define HOLT_IPS_MAX 32

/* As text, without brackets, in the order in which to try them. */
struct holt_ips {
  unsigned count;
  char list[HOLT_IPS_MAX][64];
};

struct holt_resolve;
/* Either `ips` (at least one) or `err` (HOLT_EHOST, mostly); both borrowed. The look-up is gone. */
typedef void (*holt_resolve_cb)(void *arg, const struct holt_ips *ips, const struct holt_err *err);

/* Look up `host` (copied; shorter than HOLT_HOST_BYTES), for five seconds at most. Numeric addresses and
 * "localhost" need no name server. While none answers, an answer of the last ten minutes serves. */
struct holt_resolve *holt_env_resolve(struct holt_env *env, const char *host, holt_resolve_cb cb, void *arg);
/* Give up; `cb` does not run. Only before `cb` ran; a look-up must have ended before its env is freed. */
void holt_resolve_cancel(struct holt_resolve *resolve);

#endif /* HOLT_ENV_RESOLVE_H */
