/* renewal.c - the loop renews the lease of a job, a lock or a lock's waiter, also while Lua computes.
 *
 * - After a third of the lease a timer submits the renewal. Done: the lease counts from before it was sent.
 * - A member that Lua holds applies nothing, and so gets no answer. A renewal that is committed before the
 *   end of the lease has met a lease that had not expired, and counts as done.
 * - Until it is done it is urgent work, for which the loop gets further turns between two C calls of Lua.
 * - It fails: it is submitted again, ten times in each third.
 * - It is refused, or the lease has ended: the renewal stops, and tells the holder.
 * - A new cluster has replaced the one that gave a lock's ticket: the same.
 * - The deadline has passed: nothing is submitted, unless the deadline is moved before the lease ends.
 * - The TTL of an entry says that the script runs, so it is renewed only in a turn that Lua does not hold.
 * - The holder does not need the lease any more: the renewal stops.
 * - A simulation is about to skip time: one renewal covers the skip, and the next one shortens the lease. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/state.h"
#include "scripting/lease/lease.h"
#include "scripting/script/urgent.h"

/* Seconds between two looks for a commit or a free turn, while Lua holds the loop. */
#define HELD_LOOK 0.002

enum { RENEWALS = 3, LOOKS = 10 }; /* within one lease; between two renewals */

/*   STOPPED <---> SCHEDULED <---> SUBMITTED ---> STOPPED ---> REFUSED ---> SCHEDULED */
enum state {
  STOPPED,
  SCHEDULED, /* The timer runs. */
  SUBMITTED, /* The timer runs, and the cluster has the request. */
  REFUSED    /* It has stopped, because the cluster refused the request before the end of the lease. */
};

static const unsigned MOVES[] = {
    [STOPPED] = HOLT_TO(SCHEDULED) | HOLT_TO(REFUSED),
    [SCHEDULED] = HOLT_TO(SUBMITTED) | HOLT_TO(STOPPED),
    [SUBMITTED] = HOLT_TO(SCHEDULED) | HOLT_TO(STOPPED),
    [REFUSED] = HOLT_TO(SCHEDULED),
};

struct holt_renewal {
  struct holt_renewal_config config;
  enum state state;
  struct holt_timer timer;
  struct holt_upkeep upkeep;
  double due;                           /* A simulation must not skip beyond this time. */
  uint64_t next_stretch_ms, stretch_ms; /* what the next request, and the latest one, adds to the length */
  struct holt_urgent urgent;
  struct holt_cluster_request request;
  bool is_counted;       /* among the leases of a client */
  uint32_t replacements; /* of the cluster, when the lease began */
  struct holt_op_args args;
  uint64_t length_ms;
  double length, asked; /* seconds: of a lease; when the request was sent */
  double deadline;
};

static bool is_running(const struct holt_renewal *renewal) {
  return renewal->state == SCHEDULED || renewal->state == SUBMITTED;
}

static void move(struct holt_renewal *renewal, enum state next) {
  HOLT_MOVE(MOVES, renewal->state, next);
  HOLT_ASSERT(is_running(renewal) || holt_list_is_empty(&renewal->urgent.node));
  HOLT_ASSERT(!is_running(renewal) || renewal->length > 0);
}

static double now_of(const struct holt_renewal *renewal) {
  return (double)holt_env_clock_ns(renewal->timer.env) / 1e9;
}

static uint64_t ms_of(double seconds) {
  return seconds > 0 ? (uint64_t)(seconds * 1000) + 1 : 0;
}

static double least(double a, double b) {
  return a < b ? a : b;
}

static double get_ends(const struct holt_renewal *renewal) {
  return renewal->config.ops->get_ends(renewal->config.holder);
}

static void set_ends(const struct holt_renewal *renewal, double ends) {
  renewal->config.ops->set_ends(renewal->config.holder, ends);
}

/* NULL once the node closes. */
static struct holt_cluster *open_cluster(const struct holt_renewal *renewal) {
  struct holt_node *node = *renewal->config.node;
  if (node == NULL || holt_node_is_closing(node)) return NULL;
  return holt_node_cluster(node);
}

static uint32_t count_replacements(const struct holt_renewal *renewal) {
  struct holt_cluster *cluster = open_cluster(renewal);
  return cluster != NULL ? holt_cluster_replacements(cluster) : renewal->replacements;
}

bool holt_renewal_is_replaced(const struct holt_renewal *renewal) {
  return count_replacements(renewal) != renewal->replacements;
}

static void count_lease(struct holt_renewal *renewal, bool is_held) {
  struct holt_node *node = *renewal->config.node;
  if (renewal->is_counted == is_held || node == NULL || holt_node_client(node) == NULL) return;
  renewal->is_counted = is_held;
  holt_client_count_lease(holt_node_client(node), is_held);
}

void holt_renewal_stop(struct holt_renewal *renewal) {
  if (!is_running(renewal)) return;
  struct holt_node *node = *renewal->config.node;
  holt_timer_stop(&renewal->timer);
  count_lease(renewal, false);
  holt_urgent_end(&renewal->urgent);
  if (renewal->state == SUBMITTED && node != NULL)
    holt_cluster_forget(holt_node_cluster(node), &renewal->request);
  move(renewal, STOPPED);
}

static void lose(struct holt_renewal *renewal) {
  holt_renewal_stop(renewal);
  set_ends(renewal, least(get_ends(renewal), now_of(renewal)));
  renewal->config.ops->on_lost(renewal->config.holder);
}

static void start_timer(struct holt_renewal *renewal, double pause) {
  renewal->due = now_of(renewal) + pause;
  holt_timer_start(&renewal->timer, ms_of(pause));
}

static void schedule(struct holt_renewal *renewal, double ends) {
  double pause = renewal->length / RENEWALS;
  count_lease(renewal, true);
  start_timer(renewal, least(pause, ends - renewal->length + pause - now_of(renewal)));
  move(renewal, SCHEDULED);
}

static void prolong(struct holt_renewal *renewal) {
  double stretch = (double)renewal->stretch_ms / 1000;
  holt_renewal_stop(renewal);
  set_ends(renewal, renewal->asked + stretch + renewal->length);
  schedule(renewal, renewal->asked + renewal->length);
  if (renewal->stretch_ms == 0) return;
  renewal->due += stretch;
  holt_timer_start(&renewal->timer, ms_of(renewal->asked + HOLT_STRETCH_MS / 1000.0 - now_of(renewal)));
}

/* The result of a command's last operation; it borrows from `bytes`. False: the answer has none. */
static bool last_result(struct holt_buf bytes, struct holt_result *result) {
  struct holt_answer answer;
  bool has_any = false;
  if (holt_answer_read(&answer, bytes) != 0 || answer.type != HOLT_ANSWER_DONE) return false;
  for (struct holt_result next; holt_answer_next(&answer, &next) == 0; has_any = true) *result = next;
  return has_any;
}

static void on_answer(void *arg, int code, struct holt_buf bytes, uint64_t number) {
  (void)number;
  struct holt_renewal *renewal = arg;
  struct holt_result result;
  move(renewal, SCHEDULED);
  if (code != 0 || !last_result(bytes, &result)) return;
  if (result.is_done) {
    prolong(renewal);
    return;
  }
  bool is_early = now_of(renewal) < get_ends(renewal);
  lose(renewal);
  if (is_early) move(renewal, REFUSED);
}

static void look_again(struct holt_renewal *renewal, double left) {
  double pause = least(renewal->length / RENEWALS / LOOKS, left);
  bool awaits_free_turn = renewal->state == SUBMITTED || renewal->config.op == HOLT_OP_TOUCH;
  if (awaits_free_turn && holt_env_is_held(renewal->timer.env)) pause = least(pause, HELD_LOOK);
  start_timer(renewal, pause);
}

static bool may_submit(const struct holt_renewal *renewal, double now) {
  if (renewal->state == SUBMITTED) return false;
  if (renewal->deadline > 0 && now > renewal->deadline) return false;
  return renewal->config.op != HOLT_OP_TOUCH || !holt_env_is_held(renewal->timer.env);
}

/* The place of the lease's length among the numbers of its operation. */
static size_t length_place(uint8_t op) {
  if (op == HOLT_OP_TOUCH) return 0;
  return op == HOLT_OP_EXTEND ? 2 : 1;
}

/* Submit the renewal, unless one is in flight or none may be sent. `cluster` may be NULL. */
static void renew(struct holt_renewal *renewal, struct holt_cluster *cluster, double now, double ends) {
  const struct holt_renewal_config *config = &renewal->config;
  uint64_t stretch_ms = renewal->next_stretch_ms;
  renewal->next_stretch_ms = 0;
  ends = least(ends, now + renewal->length); /* A shorter time may count though its answer is lost. */
  set_ends(renewal, ends);
  if (cluster == NULL || !may_submit(renewal, now)) {
    look_again(renewal, ends - now);
    return;
  }
  move(renewal, SUBMITTED);
  look_again(renewal, ends - now);
  holt_urgent_begin(config->script, &renewal->urgent, ms_of(ends) * 1000000);
  renewal->asked = now;
  renewal->stretch_ms = stretch_ms;
  renewal->args.numbers[length_place(config->op)] = renewal->length_ms + stretch_ms;
  holt_lease_submit(cluster, &config->source, &renewal->request, config->op, &renewal->args,
                    ms_of(ends - now));
}

static bool is_committed(const struct holt_renewal *renewal, struct holt_cluster *cluster) {
  if (cluster == NULL || renewal->state != SUBMITTED) return false;
  return holt_cluster_committed(cluster, &renewal->request) != NULL;
}

static void on_timer(void *arg) {
  struct holt_renewal *renewal = arg;
  struct holt_cluster *cluster = open_cluster(renewal);
  double now = now_of(renewal), ends = get_ends(renewal);
  HOLT_ASSERT(is_running(renewal));
  if (renewal->config.ops->is_over(renewal->config.holder))
    holt_renewal_stop(renewal);
  else if (!(now < ends) || holt_renewal_is_replaced(renewal))
    lose(renewal);
  else if (is_committed(renewal, cluster))
    prolong(renewal);
  else
    renew(renewal, cluster, now, ends);
}

static uint64_t idle_ms(void *arg, uint64_t calm_ms) {
  const struct holt_renewal *renewal = arg;
  (void)calm_ms;
  return is_running(renewal) ? ms_of(renewal->due - now_of(renewal)) : UINT64_MAX;
}

/* The rest must have lasted from one renewal to the next. Then the cluster is known to answer, and the holder
 * has made its periodic checks. */
static bool stretch(void *arg, uint64_t span_ms) {
  struct holt_renewal *renewal = arg;
  if (renewal->state != SCHEDULED || idle_ms(renewal, 0) >= span_ms) return false;
  if (holt_env_rest_ms(renewal->timer.env) < renewal->length_ms / RENEWALS) return false;
  renewal->next_stretch_ms = span_ms;
  start_timer(renewal, 0);
  return true;
}

struct holt_renewal *holt_renewal_new(const struct holt_renewal_config *config) {
  struct holt_renewal *renewal = holt_alloc(sizeof *renewal);
  renewal->config = *config;
  renewal->state = STOPPED;
  renewal->request.cb = on_answer;
  renewal->request.arg = renewal;
  holt_timer_init(&renewal->timer, holt_script_env(config->script), on_timer, renewal);
  renewal->timer.slack_ms = HOLT_ANY_SLACK;
  renewal->timer.name = "the renewal of the lease of a job or a lock";
  renewal->upkeep = (struct holt_upkeep){
      .idle_ms = idle_ms, .stretch = stretch, .arg = renewal, .name = renewal->timer.name};
  holt_upkeep_start(&renewal->upkeep, renewal->timer.env);
  holt_list_init(&renewal->urgent.node);
  renewal->replacements = count_replacements(renewal);
  return renewal;
}

void holt_renewal_free(struct holt_renewal *renewal) {
  holt_renewal_stop(renewal);
  holt_upkeep_stop(&renewal->upkeep);
  free(renewal);
}

void holt_renewal_start(struct holt_renewal *renewal, uint64_t length_ms, uint64_t number, uint64_t fence) {
  holt_renewal_stop(renewal);
  bool is_new_lease = renewal->config.op == HOLT_OP_EXTEND; /* That of a lock serves one ticket. */
  if (is_new_lease) renewal->replacements = count_replacements(renewal);
  renewal->length = (double)length_ms / 1000;
  renewal->args.numbers[0] = number;
  renewal->args.numbers[1] = fence;
  renewal->length_ms = length_ms;
  schedule(renewal, get_ends(renewal));
}

void holt_renewal_start_entry(struct holt_renewal *renewal, uint64_t length_ms, struct holt_buf key) {
  HOLT_ASSERT(renewal->config.op == HOLT_OP_TOUCH);
  renewal->args.key = key;
  holt_renewal_start(renewal, length_ms, 0, 0);
}

void holt_renewal_set_deadline(struct holt_renewal *renewal, double deadline) {
  renewal->deadline = deadline;
}

bool holt_renewal_is_refused(const struct holt_renewal *renewal) {
  return renewal->state == REFUSED;
}
