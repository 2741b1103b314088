/* sim_resolve.c - host names in the machine room: a name is its own address, whether its host runs or not. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "env/sim_impl.h"

struct sim_resolve {
  struct holt_resolve resolve;
  char host[HOLT_HOST_BYTES];
  holt_resolve_cb cb;
  void *arg;
  struct holt_timer timer;
};

void holt__sim_resolve_cancel(struct holt_resolve *resolve) {
  struct sim_resolve *r = (struct sim_resolve *)resolve;
  holt_timer_stop(&r->timer);
  free(r);
}

static void answer(void *arg) {
  struct sim_resolve r = *(struct sim_resolve *)arg;
  holt__sim_resolve_cancel(arg);
  const char *dot = strrchr(r.host, '.');
  if (strlen(r.host) > HOLT_SIM_NAME_MAX || (dot != NULL && strcmp(dot, ".invalid") == 0)) {
    struct holt_err err = {0};
    holt_err_set(&err, HOLT_EHOST, "cannot look up %s: no host of this name is known", r.host);
    r.cb(r.arg, NULL, &err);
    return;
  }
  struct holt_ips ips = {.count = 1};
  snprintf(ips.list[0], sizeof ips.list[0], "%.63s", strcmp(r.host, "localhost") == 0 ? "127.0.0.1" : r.host);
  r.cb(r.arg, &ips, NULL);
}

struct holt_resolve *holt__sim_resolve(struct holt_env *env, const char *host, holt_resolve_cb cb,
                                       void *arg) {
  struct sim_resolve *r = holt_alloc(sizeof *r);
  *r = (struct sim_resolve){.resolve.env = env, .cb = cb, .arg = arg};
  snprintf(r->host, sizeof r->host, "%s", host);
  holt_timer_init(&r->timer, env, answer, r);
  holt_timer_start(&r->timer, 0);
  return &r->resolve;
}
