/* sim_quiet.c - skips the time in which the machine room does nothing but upkeep.
 *
 * - The room is *disturbed* by a fault, and when a host or a listener comes or goes. Upkeep then has
 * something to find out: each of its timers runs once more on time, and no time is skipped for CALM_MS.
 * - The room is *stirred* by a timer without slack, by a script that sends or writes, by datagrams, and by
 *   slow ways and disks. No time is skipped for QUIET_MS, in which the consequences show.
 * - Other jobs of disks and long messages are *writes*. They count the same, except that they do not delay a
 *   stretch, since renewals of leases cause them.
 * - A timer without slack and the start of a long wait *prompt* the room. It *rests* from QUIET_MS later.
 * - At rest, the holders *stretch* their leases up to the next timer or the end of the wait. The skip begins
 *   once that is committed. Right after the skip, or in its place, they shorten the leases again. No deadline
 *   and no fault comes between these two renewals, so a holder that fails leaves a lease of the usual length.
 * - A skip ends LEAD_MS before the first deadline, so that upkeep has caught up by then: a leader has
 * recorded the time in its log.
 * - A skip moves the clock, and nothing else. The timers and messages of upkeep that it has passed run next.
 */
#include "base/bounds.h"
#include "env/sim_impl.h"

enum {
  CALM_MS = 60000,
  QUIET_MS = 5000,
  OFF_BEAT_MS = 37,
  LEAD_MS = 2000,
  SKIP_MIN_MS = 120000,
  LONG_RUN_MS = 3600000,
  LONG_RUN_SKIP_MIN_MS = 5000,
  LONG_WAIT_SKIPS = 5, /* A long wait lasts at least so many of the shortest skips. */
  LOOK_MS = 500,       /* between two searches for the first deadline */
  STEP_SHARE = 100,
  STEP_MIN_MS = 1000,
  STEP_MAX_MS = 600000,
};

#define STRETCH_MAX_MS UINT64_C(40000000000) /* It is over a year; a wait may have no end. */

void holt__sim_write(struct holt_sim *sim, uint64_t at_us) {
  if (at_us / 1000 > sim->quiet.written_ms) sim->quiet.written_ms = at_us / 1000;
  sim->quiet.skip_to_ms = 0;
}

void holt__sim_stir(struct holt_sim *sim, uint64_t at_us) {
  if (at_us / 1000 > sim->quiet.stirred_ms) sim->quiet.stirred_ms = at_us / 1000;
  holt__sim_write(sim, at_us);
}

void holt__sim_prompt(struct holt_sim *sim) {
  sim->quiet.prompted_ms = sim->now_us / 1000;
  holt__sim_stir(sim, sim->now_us);
}

static uint64_t rest_ms(const struct holt_sim *sim) {
  const struct sim_quiet *quiet = &sim->quiet;
  uint64_t now_ms = sim->now_us / 1000;
  if (!quiet->is_wait_long || now_ms < quiet->disturbed_ms + CALM_MS) return 0;
  return now_ms - holt_min(now_ms, quiet->prompted_ms + QUIET_MS);
}

uint64_t holt__sim_rest_ms(struct holt_env *env) {
  return rest_ms(((struct sim_host *)env)->sim);
}

void holt_sim_disturb(struct holt_sim *sim) {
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

/* A stand-in's messages interrupt a long wait with short ones. It is the same wait afterwards. */
static void note_wait(struct sim_quiet *quiet, uint64_t now_ms, uint64_t until_ms) {
  quiet->is_wait_long = until_ms > now_ms + LONG_WAIT_SKIPS * skip_min_ms(now_ms);
  if (!quiet->is_wait_long || until_ms == quiet->goal_ms) return;
  quiet->goal_ms = until_ms;
  quiet->prompted_ms = now_ms;
}

/* How much later than now the timer may run. */
static uint64_t timer_idle_ms(const struct holt_timer *timer, uint64_t now_ms) {
  uint64_t left_ms = timer->node.key > now_ms ? timer->node.key - now_ms : 0;
  return left_ms + holt_min(holt__timer_slack_ms(timer), UINT64_MAX - left_ms);
}

/* How much time this host can miss. `if_stretched`: a deadline of upkeep counts only if it comes before a
 * stretch is undone, because it may be the end of a lease. */
static uint64_t host_idle_ms(const struct sim_host *host, uint64_t now_ms, bool if_stretched) {
  const struct holt_env *env = &host->env;
  uint64_t idle_ms = holt_list_is_empty(&env->posts) ? UINT64_MAX : 0;
  for (size_t i = 0; i < env->timers.count && idle_ms > skip_min_ms(now_ms); i++) {
    const struct holt_timer *timer = HOLT_CONTAINER(env->timers.slots[i].node, struct holt_timer, node);
    idle_ms = holt_min(idle_ms, timer_idle_ms(timer, now_ms));
  }
  HOLT_LIST_EACH(&env->upkeeps, node, next) {
    const struct holt_upkeep *upkeep = HOLT_CONTAINER(node, struct holt_upkeep, node);
    uint64_t left_ms = upkeep->idle_ms(upkeep->arg, now_ms - host->sim->quiet.disturbed_ms);
    bool is_in_the_way = upkeep->stretch == NULL && left_ms <= LEAD_MS;
    if (!if_stretched || is_in_the_way) idle_ms = holt_min(idle_ms, left_ms);
  }
  return idle_ms;
}

/* A paused host has no deadlines. */
static uint64_t room_idle_ms(struct holt_sim *sim, uint64_t until_ms, bool if_stretched) {
  uint64_t now_ms = sim->now_us / 1000, idle_ms = until_ms - now_ms;
  HOLT_LIST_EACH(&sim->hosts, node, next) {
    struct sim_host *host = HOLT_CONTAINER(node, struct sim_host, node);
    if (host->is_paused) continue;
    host->env.now_ms = now_ms;
    idle_ms = holt_min(idle_ms, host_idle_ms(host, now_ms, if_stretched));
  }
  return idle_ms;
}

/* Returns whether a holder stretches its lease. */
static bool stretch(struct holt_sim *sim, uint64_t until_ms) {
  struct sim_quiet *quiet = &sim->quiet;
  uint64_t now_ms = sim->now_us / 1000;
  /* A renewal in the same moment as a script's poll stirs the room. So the next try avoids that phase. */
  if (now_ms < quiet->stirred_ms + QUIET_MS + OFF_BEAT_MS) return false;
  if (now_ms < quiet->stretch_ms || rest_ms(sim) == 0) return false;
  quiet->stretch_ms = now_ms + LOOK_MS;
  uint64_t span_ms = holt_min(room_idle_ms(sim, until_ms, true), STRETCH_MAX_MS);
  if (span_ms <= skip_min_ms(now_ms)) return false;
  bool has_any = false;
  HOLT_LIST_EACH(&sim->hosts, node, next) {
    struct sim_host *host = HOLT_CONTAINER(node, struct sim_host, node);
    if (host->is_paused) continue;
    HOLT_LIST_EACH(&host->env.upkeeps, at, after) {
      const struct holt_upkeep *upkeep = HOLT_CONTAINER(at, struct holt_upkeep, node);
      if (upkeep->stretch != NULL && upkeep->stretch(upkeep->arg, span_ms)) has_any = true;
    }
  }
  if (!has_any) return false;
  quiet->stretched_until_ms = now_ms + HOLT_STRETCH_MS;
  quiet->stretch_ms = now_ms + QUIET_MS;
  return true;
}

/* Where a skip from now would end; 0: there is none. */
static uint64_t plan(struct holt_sim *sim, uint64_t until_ms) {
  struct sim_quiet *quiet = &sim->quiet;
  uint64_t now_ms = sim->now_us / 1000;
  bool is_stretched = now_ms < quiet->stretched_until_ms;
  if (until_ms <= now_ms + skip_min_ms(now_ms) || now_ms <= quiet->written_ms) return 0;
  if (!is_stretched && (now_ms < quiet->look_ms || now_ms < quiet->written_ms + QUIET_MS)) return 0;
  if (now_ms < quiet->stirred_ms + QUIET_MS || now_ms < quiet->disturbed_ms + CALM_MS) return 0;
  uint64_t idle_ms = room_idle_ms(sim, until_ms, false);
  quiet->look_ms = now_ms + LOOK_MS;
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
  if (quiet->skip_to_ms <= now_ms || quiet->skip_to_ms + LEAD_MS > until_ms) {
    note_wait(quiet, now_ms, until_ms);
    quiet->skip_to_ms = 0;
    if (stretch(sim, until_ms)) return (now_ms + LEAD_MS) * 1000;
    quiet->skip_to_ms = plan(sim, until_ms);
  }
  if (quiet->skip_to_ms == 0) return 0;
  uint64_t by_ms = quiet->skip_to_ms - now_ms;
  uint64_t step_ms = holt_min(STEP_MIN_MS + (now_ms - quiet->written_ms) / STEP_SHARE, STEP_MAX_MS);
  move_clock(sim, is_stepwise ? holt_min(by_ms, step_ms) : by_ms);
  note_wait(quiet, sim->now_us / 1000, until_ms);
  quiet->look_ms = quiet->stretch_ms = sim->now_us / 1000 + LEAD_MS;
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
    /* A lease, and a deadline that may be its end, rank behind the timer that keeps it from being stretched.
     */
    if (idle_ms < SKIP_MIN_MS && upkeep->stretch != NULL)
      idle_ms = SKIP_MIN_MS - 2;
    else if (idle_ms < SKIP_MIN_MS && idle_ms > LEAD_MS)
      idle_ms = SKIP_MIN_MS - 1;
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
