/* membership.c - the life of this module, and its tick. */
#include <stdlib.h>

#include "consensus/cluster/membership/membership_impl.h"

enum { TRIES = 4 }; /* of each change within holt__cluster_repeat_ms */

void holt__membership_init(struct holt_cluster *c) {
  c->membership = holt_alloc(sizeof *c->membership);
  holt_list_init(&c->membership->refused);
}

void holt__membership_free(struct holt_cluster *c) {
  free(c->membership);
}

void holt__membership_tick(struct holt_cluster *c) {
  struct holt__membership *m = c->membership;
  holt__operator_refuse(c);
  if (m->is_out) holt__removal_accept(c);
  holt__members_report_silent(c);
  uint64_t now = holt__cluster_now(c);
  if (m->work_asked_ms == 0 || now >= m->work_asked_ms + holt__cluster_repeat_ms(c) / TRIES) {
    m->work_asked_ms = now;
    holt__change_tick(c);
    holt__one_off_tick(c);
    holt__operator_work(c);
  }
  holt__operator_expire(c);
}
