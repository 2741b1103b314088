/* outage.c - which events a link gets as extras: see link/outage.h. Its resend buffer finds and merges
 * them. */
#include "net/link/outage.h"

#include "net/link/remote/remote_impl.h"
#include "net/link/rights.h"

static bool is_wanted(void *arg, const struct holt_msg *event) {
  struct holt_link *link = arg;
  struct holt_wire_event wire;
  if (event->type != HOLT_WIRE_EVENT || event->tag[0] == link->boot) return false;
  if (holt_link_is_up(link) && holt_msg_bare_len(event) > holt_link_frame_max(link)) return false;
  return holt_link_may_all(link, HOLT_MAY_HEAR) ||
         (holt_wire_event_read(holt_buf(event->data, event->len), &wire, NULL) == 0 &&
          holt_link_may(link, HOLT_MAY_HEAR, (const char *)wire.subject.data, wire.subject.len));
}

void holt_link_begin_outage(struct holt_link *link) {
  holt__outage_begin(link->resend);
}

void holt_link_end_outage(struct holt_link *link) {
  holt__outage_end(link->resend);
}

void holt__link_count_extras(const struct holt_link *link, struct holt_link_status *status) {
  holt__outage_count(link->resend, is_wanted, status);
}

struct holt_msg **holt_link_take_backlog(struct holt_link *link, size_t *count) {
  return holt__outage_take(link->resend, is_wanted, count);
}

void holt_link_each_notice(struct holt_link *link, void (*each)(uint8_t *body, size_t len)) {
  holt__resend_each_notice(link->resend, each);
}
