/* balance.c - a member with more than its share of clients asks some to move to a member with far fewer.
 *
 * MOVE is only advice. A client that cannot reach that member, or that has work under way, stays; the member
 * asks its clients in turn, so that the others get their chance.
 *
 * A member with a journal that cannot write also sends REFERRAL to the clients that hold the journal. It
 * tells the other members that it takes no more clients, so that neither kind of advice leads to it. */
#include "consensus/server/sessions/sessions_impl.h"

enum { GAP_LEAST = 8 };      /* clients that the other member has fewer; also half a share */
enum { PERIODS_LEAST = 3 };  /* in a row: a member that has just started may get clients by itself */
enum { REFERRALS_MAX = 50 }; /* So many clients are looked at in one period. */
enum { REFERRAL_MS = 5000 }; /* A client that stays is asked again after this time. */

/* Draw one of the members with far fewer clients, and say how many clients to ask. 0: there is none. */
static uint64_t draw_target(struct holt_server *s, uint32_t *count) {
  uint32_t own = (uint32_t)s->by_link.count, loads[HOLT_RAFT_MEMBERS_MAX], total = own, members = 1,
           found = 0;
  uint64_t target = 0;
  for (uint32_t i = 0; i < s->view.count; i++) {
    loads[i] = own;
    if (!holt_cluster_clients_of(s->end.cluster, s->view.members[i].id, &loads[i])) continue;
    total += loads[i];
    members++;
  }
  uint32_t share = total / members, gap_least = share / 2 > GAP_LEAST ? share / 2 : GAP_LEAST;
  for (uint32_t i = 0; i < s->view.count && own > share; i++) {
    if (loads[i] >= share || own - loads[i] < gap_least || holt_env_random(s->env) % ++found != 0) continue;
    target = s->view.members[i].id;
    *count = 2 + (own - loads[i]) / 32 < own - share ? 2 + (own - loads[i]) / 32 : own - share;
  }
  return target;
}

static struct holt__connection *next_in_turn(struct holt_server *s) {
  struct holt__connection *conn = HOLT_CONTAINER(holt_list_shift(&s->served), struct holt__connection, node);
  holt_list_push(&s->served, &conn->node);
  return conn;
}

/* Draw one of the members that take clients and store this client's journals. */
static void refer(struct holt_server *s, struct holt__connection *conn) {
  uint32_t load, found = 0;
  uint64_t target = 0;
  const char *journal = NULL;
  if (holt_env_now_ms(s->env) < conn->referral_ms) return;
  for (uint32_t i = 0; i < s->view.count; i++) {
    const struct holt_cluster_member *member = &s->view.members[i];
    if (!holt_cluster_clients_of(s->end.cluster, member->id, &load)) continue;
    const char *cause =
        s->member_ops->referral_cause(s->member_arg, holt_link_name(conn->channel.link), member->name);
    if (cause == NULL || holt_env_random(s->env) % ++found != 0) continue;
    target = member->id;
    journal = cause;
  }
  if (journal == NULL) return;
  conn->referral_ms = holt_env_now_ms(s->env) + REFERRAL_MS;
  struct holt_writer *out = holt__to_client(conn, HOLT__M_REFERRAL);
  holt_write_u64(out, target);
  holt_write_text8(out, journal);
}

void holt__balance(struct holt_server *s) {
  uint32_t count = 0;
  bool can_write = s->member_ops->check_writable(s->member_arg);
  holt_cluster_deter_clients(s->end.cluster, !can_write);
  if (!can_write) {
    size_t left = s->by_link.count < REFERRALS_MAX ? s->by_link.count : REFERRALS_MAX;
    for (; left > 0 && !holt_list_is_empty(&s->served); left--) refer(s, next_in_turn(s));
  }
  uint64_t target = s->view.is_ready && !s->view.is_closing ? draw_target(s, &count) : 0;
  s->crowded_periods = target != 0 ? s->crowded_periods + 1 : 0;
  if (s->crowded_periods < PERIODS_LEAST) return;
  for (size_t left = s->by_link.count; left > 0 && count > 0 && !holt_list_is_empty(&s->served); left--) {
    struct holt__connection *conn = next_in_turn(s);
    if (!holt__feeds_survive_move(conn)) continue;
    holt_write_u64(holt__to_client(conn, HOLT__M_MOVE), target);
    count--;
  }
}
