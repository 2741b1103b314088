/* backoff.c - how long a dial waits before its next attempt.
 *
 * - The wait is drawn from [0, min(backoff_max, backoff_min * 2^attempts)]: "full jitter" (Brooker,
 *   "Exponential Backoff And Jitter", AWS Architecture Blog, 2015). A finished handshake resets it, a bare
 *   connect does not.
 * - A refusal that will not change by itself (channel, version, name) waits at least half of backoff_max.
 * - Keys that stay refused: the wait grows beyond backoff_max, except between members, since each handshake
 *   costs kilobytes. New keys and a step of the wall clock end it.
 * - A link with a pace of its own (holt_link_pace): the wait has that ceiling. */
#include "net/link/dial/dial_impl.h"

enum {
  KEYS_PACES = 20,       /* A paced link waits so many times longer for other keys. */
  REFUSAL_SHARE = 32,    /* A wait takes this part of the time for which the keys have been refused. */
  REFUSAL_BACKOFFS = 20, /* It takes at most so many times backoff_max. */
  CLOCK_STEP_S = 30
};

bool holt_refusal_is_lasting(int code) {
  switch (code) {
  case HOLT_ECHANNEL:
  case HOLT_EVERSION:
  case HOLT_ENAMEINUSE:
  case HOLT_ESELF:
  case HOLT_EMAXPEERS:
  case HOLT_EPROTOCOL:
  case HOLT_ENOTHOLT:
  case HOLT_ENOCERTIFICATE:
  case HOLT_EWRONGNAME:
  case HOLT_EEXPIRED:
  case HOLT_EREVOKED:
  case HOLT_EAUTHORITY:
  case HOLT_ENEEDSTLS:
  case HOLT_ENOTLS:
  case HOLT_ESECRET:
  case HOLT_EDENIED:
  case HOLT_EUNSUPPORTED:
    return true;
  default:
    return false;
  }
}

/* A person has to give one of the nodes other keys, another secret or other rules. */
static bool needs_other_keys(int code) {
  return holt_refusal_is_lasting(code) && code <= HOLT_ENOCERTIFICATE && code >= HOLT_EDENIED;
}

uint64_t holt__backoff_draw_ms(struct holt__dial *dial, int code) {
  const struct holt_links_config *config = &dial->links->config;
  uint64_t cap = config->backoff_max_ms;
  uint64_t draw = holt_env_random(dial->links->env);
  const struct holt_link *link = holt__dial_link(dial);
  uint64_t paced = link == NULL ? 0 : holt__link_redial_ms(link);
  if (paced != 0 && holt__link_silence_ms(link) == 0 &&
      holt_refusal_is_lasting(code)) /* a name is free again once its owner is missed */
    paced = code == HOLT_ENAMEINUSE ? 4 * paced : 0;
  if (needs_other_keys(code)) paced *= KEYS_PACES;
  if (paced != 0 && paced < cap) cap = paced;
  if (holt_refusal_is_lasting(code)) return cap / 2 + draw % (cap - cap / 2 + 1);
  uint32_t doublings = dial->attempts - 1;
  if (doublings < 32 && config->backoff_min_ms << doublings < cap) cap = config->backoff_min_ms << doublings;
  return draw % (cap + 1);
}

static double clock_offset_s(struct holt_env *env) {
  return holt_env_wall_s(env) - (double)holt_env_now_ms(env) / 1000;
}

/* A client has no wait to prolong until it has tried all its addresses. */
void holt__backoff_prolong(struct holt__dial *dial, int code) {
  const struct holt_links_config *config = &dial->links->config;
  bool is_between_members = !config->is_client && holt__link_redial_ms(holt__dial_link(dial)) != 0;
  if (is_between_members || !needs_other_keys(code)) {
    dial->refused.since_ms = 0;
    return;
  }
  uint64_t now = holt_env_now_ms(dial->links->env);
  if (dial->refused.since_ms == 0) dial->refused.since_ms = now;
  uint64_t wait_ms = (now - dial->refused.since_ms) / REFUSAL_SHARE;
  if (dial->delay_ms == 0 || wait_ms <= config->backoff_max_ms) return;
  if (wait_ms > REFUSAL_BACKOFFS * config->backoff_max_ms)
    wait_ms = REFUSAL_BACKOFFS * config->backoff_max_ms;
  dial->delay_ms = wait_ms - holt_env_random(dial->links->env) % (wait_ms / 4 + 1);
  dial->refused.until_ms = now + dial->delay_ms;
  dial->refused.offset_s = clock_offset_s(dial->links->env);
  holt_timer_start(&dial->timer, 0);
}

bool holt__backoff_is_prolonged(const struct holt__dial *dial) {
  if (holt_env_now_ms(dial->links->env) >= dial->refused.until_ms) return false;
  double step_s = clock_offset_s(dial->links->env) - dial->refused.offset_s;
  return step_s > -CLOCK_STEP_S && step_s < CLOCK_STEP_S;
}
