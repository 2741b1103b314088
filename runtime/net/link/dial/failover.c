/* failover.c - at a client, a dialer chooses the addresses and the waits: see link/failover.h. */
#include "base/assert.h"
#include "net/link/dial/dial_impl.h"

void holt_links_set_dialer(struct holt_links *links, const struct holt_dialer_ops *ops, void *arg) {
  HOLT_ASSERT(links->config.is_client);
  links->dials->dialer = ops;
  links->dials->dialer_arg = arg;
}

bool holt__failover_dial(struct holt__dial *dial) {
  const struct holt__dials *dials = dial->links->dials;
  uint64_t delay_ms;
  const char *address = dials->dialer->dial(dials->dialer_arg, &delay_ms);
  if (address != NULL) holt__peer_set_address(dial->peer, address);
  holt__dial_move(dial, DIAL_WAITING);
  holt_timer_start(&dial->timer, delay_ms);
  return address != NULL;
}

uint64_t holt__failover_ended(struct holt__dial *dial, const struct holt_err *err) {
  const struct holt__dials *dials = dial->links->dials;
  if (holt__link_is_ending(holt__dial_link(dial))) return 0;
  return dials->dialer->ended(dials->dialer_arg, err != NULL ? err : &(struct holt_err){0},
                              dials->has_others);
}

void holt__dials_forget_members(struct holt_links *links) {
  const struct holt__dials *dials = links->dials;
  if (dials->dialer != NULL) dials->dialer->forget(dials->dialer_arg);
}
