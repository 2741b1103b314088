/* clock.c - a client takes the cluster's time of day from its member.
 *
 * - HELLO asks for the time, so the answer is there before WELCOME. The member reports each later change.
 * - The client asks again every few minutes, because monotonic clocks drift apart.
 * - No member serves the client: the time runs on. */
#include "consensus/clients/client_impl.h"
#include "net/link/failover.h"

enum { PERIOD_MS = 300000 };

static void update(struct holt_client *c) {
  if (holt_day_clock_look(&c->clock, c->env)) c->member_clock.ask_at_ms = 0; /* It may have slept. */
  if (holt__is_served(c) && c->member_clock.is_measured) holt_day_clock_follow(&c->clock, &c->member_clock);
}

void holt__client_clock_greet(struct holt_client *c, struct holt_writer *hello) {
  c->member_clock = (struct holt_remote_clock){0};
  update(c);
  holt_write_u64(hello, (uint64_t)c->clock.present.now_ms);
}

bool holt__client_clock_record(struct holt_client *c, struct holt_reader *in) {
  update(c);
  return holt_remote_clock_read(&c->member_clock, in, c->clock.present.now_ms, PERIOD_MS);
}

void holt__client_clock_tick(struct holt_client *c) {
  update(c);
  holt_day_clock_watch(&c->clock, holt_links_config(c->dialer.links)->name);
  if (c->state != HOLT__SERVED || !c->member_clock.is_measured) return;
  int64_t now_ms = c->clock.present.now_ms;
  if (holt_remote_clock_poll(&c->member_clock, now_ms, PERIOD_MS))
    holt_write_u64(holt__to_member(c, HOLT__C_ASK_TIME), (uint64_t)now_ms);
}

const struct holt_day_clock *holt__client_clock(struct holt_cluster *cluster) {
  struct holt_client *c = holt_cluster_owner(cluster);
  update(c);
  return &c->clock;
}
