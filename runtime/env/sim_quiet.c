/* sim_quiet.c - skips the time in which the machine room does nothing but upkeep.
 *
 * - The room is *disturbed* by a fault, and when a host or a listener comes or goes. Upkeep then has
 * something to find out: each of its timers runs once more on time, and no time is skipped for CALM_MS.
 * - The room is *stirred* by a timer without slack, by a script that sends or writes, and by all that upkeep
 *   does not do: jobs of disks, datagrams, long writes, and bytes on a slow way. No time is skipped for
 *   QUIET_MS, in which the consequences show.
 * - A skip ends LEAD_MS before the first deadline, so that upkeep has caught up by then: a leader has
 * recorded the time in its log.
 * - A skip moves the clock, and nothing else. The timers and messages of upkeep that it has passed run next.
 */
#include "env/sim_impl.h"

enum {
  CALM_MS = 60000,
  QUIET_MS = 5000,
  LEAD_MS = 2000,
  SKIP_MIN_MS = 120000,
  LONG_RUN_MS = 3600000,
  LONG_RUN_SKIP_MIN_MS = 5000,
  LOOK_MS = 500, /* between two searches for the first deadline */
  STEP_SHARE = 100,
  STEP_MIN_MS = 1000,
  STEP_MAX_MS = 600000,
};

static uint64_t least(uint64_t a, uint64_t b) {
  return a < b ? a : b;
}

void holt__sim_stir(struct holt_sim *sim, uint64_t at_us) {
  if (at_us / 1000 > sim->quiet.stirred_ms) sim->quiet.stirred_ms = at_us / 1000;
  sim->quiet.skip_to_ms = 0;
}

void holt__sim_disturb(struct holt_sim *sim) {
  holt__sim_stir(sim, sim->now_us);
  sim->quiet.disturbed_ms = sim->now_us / 1000;
  HOLT_LIST_EACH(&sim->hosts, node, next) {
    struct holt_env *env = &HOLT_CONTAINER(node, struct sim_host, node)->env;
    env->slack_from = env->timers.next_order;
  }
}

void holt_sim_script(struct holt_env *host, bool is_running) {
  struct holt_sim *sim = ((struct sim_host *)host)->sim;
  sim->quiet.is_in_script = is_running;
  if (!is_running && !holt_list_is_empty(&host->posts)) holt__sim_stir(sim, sim->now_us);
}

/* A short run keeps the heartbeats between frequent timers. A long run cannot afford them. */
static uint64_t skip_min_ms(uint64_t now_ms) {
  return now_ms < LONG_RUN_MS ? SKIP_MIN_MS : LONG_RUN_SKIP_MIN_MS;
}

/* How much later than now the timer may run. */
static uint64_t timer_idle_ms(const struct holt_timer *timer, uint64_t now_ms) {
  uint64_t left_ms = timer->node.key > now_ms ? timer->node.key - now_ms : 0;
  return left_ms + least(holt__timer_slack_ms(timer), UINT64_MAX - left_ms);
}

/* How much time this host can miss. */
static uint64_t host_idle_ms(const struct sim_host *host, uint64_t now_ms) {
  const struct holt_env *env = &host->env;
  uint64_t idle_ms = holt_list_is_empty(&env->posts) ? UINT64_MAX : 0;
  for (size_t i = 0; i < env->timers.count && idle_ms > skip_min_ms(now_ms); i++) {
    const struct holt_timer *timer = HOLT_CONTAINER(env->timers.slots[i].node, struct holt_timer, node);
    idle_ms = least(idle_ms, timer_idle_ms(timer, now_ms));
  }
  HOLT_LIST_EACH(&env->upkeeps, node, next) {
    const struct holt_upkeep *upkeep = HOLT_CONTAINER(node, struct holt_upkeep, node);
    idle_ms = least(idle_ms, upkeep->idle_ms(upkeep->arg, now_ms - host->sim->quiet.disturbed_ms));
  }
  return idle_ms;
}

/* Where a skip from now would end; 0: there is none. A paused host has no deadlines. */
static uint64_t plan(struct holt_sim *sim, uint64_t until_ms) {
  struct sim_quiet *quiet = &sim->quiet;
  uint64_t now_ms = sim->now_us / 1000;
  if (until_ms <= now_ms + skip_min_ms(now_ms) || now_ms < quiet->look_ms) return 0;
  if (now_ms < quiet->stirred_ms + QUIET_MS || now_ms < quiet->disturbed_ms + CALM_MS) return 0;
  uint64_t idle_ms = until_ms - now_ms;
  quiet->look_ms = now_ms + LOOK_MS;
  HOLT_LIST_EACH(&sim->hosts, node, next) {
    struct sim_host *host = HOLT_CONTAINER(node, struct sim_host, node);
    if (host->is_paused) continue;
    host->env.now_ms = now_ms;
    idle_ms = least(idle_ms, host_idle_ms(host, now_ms));
  }
  return idle_ms > skip_min_ms(now_ms) ? now_ms + idle_ms - LEAD_MS : 0;
}

static void move_clock(struct holt_sim *sim, uint64_t by_ms) {
  sim->now_us += by_ms * 1000;
  HOLT_LIST_EACH(&sim->hosts, node, next) {
    struct sim_host *host = HOLT_CONTAINER(node, struct sim_host, node);
    if (host->is_paused) continue;
    host->env.now_ms = sim->now_us / 1000;
    HOLT_LIST_EACH(&host->env.upkeeps, at, after) {
      const struct holt_upkeep *upkeep = HOLT_CONTAINER(at, struct holt_upkeep, node);
      if (upkeep->skipped != NULL) upkeep->skipped(upkeep->arg, by_ms);
    }
  }
}

uint64_t holt_sim_skip(struct holt_sim *sim, uint64_t until_us, bool is_stepwise) {
  struct sim_quiet *quiet = &sim->quiet;
  uint64_t now_ms = sim->now_us / 1000, until_ms = until_us / 1000;
  if (quiet->skip_to_ms <= now_ms || quiet->skip_to_ms + LEAD_MS > until_ms)
    quiet->skip_to_ms = plan(sim, until_ms);
  if (quiet->skip_to_ms == 0) return 0;
  uint64_t by_ms = quiet->skip_to_ms - now_ms;
  uint64_t step_ms = least(STEP_MIN_MS + (now_ms - quiet->stirred_ms) / STEP_SHARE, STEP_MAX_MS);
  move_clock(sim, is_stepwise ? least(by_ms, step_ms) : by_ms);
  quiet->look_ms = sim->now_us / 1000 + LEAD_MS;
  return quiet->look_ms * 1000;
}

/* --- What prevents a skip ------------------------------------------------------------------------------ */

struct nearest {
  uint64_t idle_ms;
  struct holt_sim_blocker blocker;
};

static void consider(struct nearest *nearest, uint64_t idle_ms, struct holt_sim_blocker blocker) {
  if (idle_ms < nearest->idle_ms) *nearest = (struct nearest){idle_ms, blocker};
}

static void consider_host(struct nearest *nearest, struct sim_host *host, uint64_t now_ms) {
  struct holt_env *env = &host->env;
  env->now_ms = now_ms;
  for (size_t i = 0; i < env->timers.count; i++) {
    const struct holt_timer *timer = HOLT_CONTAINER(env->timers.slots[i].node, struct holt_timer, node);
    consider(nearest, timer_idle_ms(timer, now_ms), (struct holt_sim_blocker){env, timer, timer->name});
  }
  HOLT_LIST_EACH(&env->upkeeps, node, next) {
    const struct holt_upkeep *upkeep = HOLT_CONTAINER(node, struct holt_upkeep, node);
    uint64_t idle_ms = upkeep->idle_ms(upkeep->arg, now_ms - host->sim->quiet.disturbed_ms);
    consider(nearest, idle_ms, (struct holt_sim_blocker){env, NULL, upkeep->name});
  }
}

struct holt_sim_blocker holt_sim_blocker(struct holt_sim *sim) {
  uint64_t now_ms = sim->now_us / 1000;
  if (now_ms < sim->quiet.disturbed_ms + CALM_MS)
    return (struct holt_sim_blocker){.name = "faults, or nodes and listeners that come and go"};
  struct nearest nearest = {SKIP_MIN_MS, {.name = "messages or writes, or a link that is slow or throttled"}};
  HOLT_LIST_EACH(&sim->hosts, node, next) {
    struct sim_host *host = HOLT_CONTAINER(node, struct sim_host, node);
    if (!host->is_paused) consider_host(&nearest, host, now_ms);
  }
  return nearest.blocker;
}
