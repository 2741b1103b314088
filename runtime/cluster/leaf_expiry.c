/* leaf_expiry.c - the end of the sessions of clients: at their word, or after silence.
 *
 * Once a period each member tells the leader which sessions have a connection to it. That is a message, and
 * no entry of the log. The leader counts the periods without word of a session, and not the time: so a leader
 * that is new, or was paused, closes none early. */
#include "cluster/client_impl.h"

enum { PERIOD_MS = 1000, PERIODS_LEAST = 5 };
enum { SESSIONS_BYTES = 8 * 120 }; /* in one message or entry: the smallest frame_max holds them */
enum { CLOSING_MS = 60000 };

void holt__expiry_close(struct holt_cluster *c, uint64_t session) {
  holt_write_u64(&c->leaves->ending, session);
  holt__cluster_stir(c);
}

void holt__expiry_turn(struct holt_cluster *c) {
  static const uint8_t head = HOLT__ENTRY_CLIENT_CLOSE;
  struct holt_writer *ending = &c->leaves->ending;
  for (size_t at = 0; at < ending->len; at += SESSIONS_BYTES) {
    size_t len = ending->len - at < SESSIONS_BYTES ? ending->len - at : SESSIONS_BYTES;
    holt__requests_relay(c, NULL, holt_buf(&head, 1), holt_buf(ending->data + at, len), CLOSING_MS);
  }
  holt_writer_free(ending);
}

/* --- The leader ---------------------------------------------------------------------------------------- */

void holt__expiry_on_present(struct holt_cluster *c, struct holt_reader *in) {
  while (c->leaves && holt_reader_left(in) >= 8) holt_map_remove(&c->leaves->silences, holt_read_u64(in));
}

static void count_silences(struct holt_cluster *c, uint64_t periods_max) {
  struct holt_map before = c->leaves->silences;
  size_t cursor = 0;
  uint64_t session;
  void *client;
  c->leaves->silences = (struct holt_map){0};
  while (holt_map_next(&c->machine.roster.by_session, &cursor, &session, &client)) {
    uintptr_t periods = (uintptr_t)holt_map_get(&before, session) + 1;
    if (periods > periods_max)
      holt__expiry_close(c, session);
    else /* NOLINTNEXTLINE(performance-no-int-to-ptr): the map holds numbers */
      holt_map_set(&c->leaves->silences, session, (void *)periods);
  }
  holt_map_free(&before);
}

/* The word of a member may come a period late. */
bool holt__expiry_has_absent(const struct holt_cluster *c) {
  size_t cursor = 0;
  uint64_t session;
  void *periods;
  while (c->leaves && holt_map_next(&c->leaves->silences, &cursor, &session, &periods))
    if ((uintptr_t)periods > 2) return true;
  return false;
}

/* --- Every member -------------------------------------------------------------------------------------- */

static void tell_present(struct holt_cluster *c) {
  struct holt__neighbour *leader = holt__form_by_id(c, c->leader);
  struct holt_writer body = {0};
  HOLT_LIST_EACH(&c->leaves->served, at, next) {
    uint64_t session = HOLT_CONTAINER(at, struct holt__leaf, node)->session;
    holt_map_remove(&c->leaves->silences, session);
    if (session == 0 || !leader) continue;
    if (body.len == 0) holt_write_u8(&body, HOLT__PRESENT);
    holt_write_u64(&body, session);
    if (body.len > SESSIONS_BYTES) holt__form_post(leader, &body);
  }
  if (body.len > 0) holt__form_post(leader, &body);
}

static void tell_ended(struct holt_cluster *c) {
  HOLT_LIST_EACH(&c->leaves->served, at, next) {
    struct holt__leaf *leaf = HOLT_CONTAINER(at, struct holt__leaf, node);
    if (leaf->session == 0 || holt_map_get(&c->machine.roster.by_session, leaf->session)) continue;
    leaf->session = 0;
    holt__relay_tell_session(leaf, HOLT_EEXPIRED, "");
  }
}

void holt__expiry_tick(struct holt_cluster *c) {
  if (!c->leaves && c->machine.roster.by_session.count == 0) return;
  struct holt__leaves *leaves = holt__leaves_of(c);
  uint64_t now = holt__cluster_now(c), timeout_ms = c->config.client_timeout_ms;
  uint64_t period_ms = timeout_ms / PERIODS_LEAST < PERIOD_MS ? timeout_ms / PERIODS_LEAST : PERIOD_MS;
  bool is_due = now >= leaves->period_ms;
  if (is_due || leaves->closes_seen != c->machine.roster.closes) tell_ended(c);
  leaves->closes_seen = c->machine.roster.closes;
  if (!is_due) return;
  leaves->period_ms = now + period_ms;
  tell_present(c);
  if (holt_cluster_is_leader(c) && holt__cluster_is_ready(c))
    count_silences(c, timeout_ms / period_ms + 1);
  else
    holt_map_free(&leaves->silences);
}
