/* uv_resolve.c - one caller's look-up of a host name (uv_names.c asks the system).
 *
 * - a numeric address, "localhost": answered on the next turn.
 * - the name server fails, or takes longer than PATIENCE_MS: its last answer serves, if one is cached.
 * - no answer within HOLT_UV_LOOKUP_MS: the look-up fails. */
#include <net/if.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "env/uv_impl.h"

#define PATIENCE_MS 250

struct uv_resolve {
  struct holt_resolve resolve;
  struct holt_uv *uv;
  char host[HOLT_HOST_BYTES];
  holt_resolve_cb cb;
  void *arg;
  struct holt_timer timer;
  struct holt_uv_lookup lookup;
  struct holt_uv_addresses known;
};

void holt__uv_ip_text(const union holt_uv_address *address, char out[64]) {
  char zone[IF_NAMESIZE];
  uv_ip_name(&address->any, out, 64);
  if (address->any.sa_family != AF_INET6 || address->v6.sin6_scope_id == 0) return;
  size_t len = strlen(out);
  if (if_indextoname(address->v6.sin6_scope_id, zone) != NULL) snprintf(out + len, 64 - len, "%%%s", zone);
}

void holt__uv_resolve_cancel(struct holt_resolve *resolve) {
  struct uv_resolve *r = (struct uv_resolve *)resolve;
  holt_timer_stop(&r->timer);
  holt__uv_look_up_cancel(&r->lookup);
  free(r);
}

static void on_found(void *arg, int status, const struct holt_uv_addresses *found) {
  struct uv_resolve *r = arg;
  struct holt_ips ips = {0};
  struct holt_err err = {0};
  if (status != 0) found = holt__uv_kept_addresses(r->uv, r->host);
  if (found == NULL)
    holt_err_set(&err, holt__uv_code(status), "cannot look up %s: %s", r->host, holt__uv_words(status));
  for (; found != NULL && ips.count < found->count && ips.count < HOLT_IPS_MAX; ips.count++)
    holt__uv_ip_text(&found->list[ips.count], ips.list[ips.count]);
  holt_resolve_cb cb = r->cb;
  void *cb_arg = r->arg;
  holt__uv_resolve_cancel(&r->resolve);
  cb(cb_arg, found != NULL ? &ips : NULL, found != NULL ? NULL : &err);
}

static void on_timer(void *arg) {
  struct uv_resolve *r = arg;
  on_found(r, r->known.count > 0 ? 0 : UV_EAI_AGAIN, &r->known);
}

struct holt_resolve *holt__uv_resolve(struct holt_env *env, const char *host, holt_resolve_cb cb, void *arg) {
  struct uv_resolve *r = holt_alloc(sizeof *r);
  *r = (struct uv_resolve){.resolve.env = env, .uv = (struct holt_uv *)env, .cb = cb, .arg = arg};
  snprintf(r->host, sizeof r->host, "%s", host);
  holt_timer_init(&r->timer, env, on_timer, r);
  r->lookup = (struct holt_uv_lookup){.cb = on_found, .arg = r};
  holt_list_init(&r->lookup.node);
  if (holt__uv_address_known(host, &r->known)) {
    holt_timer_start(&r->timer, 0);
  } else {
    holt__uv_look_up(r->uv, host, &r->lookup);
    holt_timer_start(&r->timer,
                     holt__uv_kept_addresses(r->uv, host) != NULL ? PATIENCE_MS : HOLT_UV_LOOKUP_MS);
  }
  return &r->resolve;
}
