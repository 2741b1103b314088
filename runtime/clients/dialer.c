/* roam.c - the one link of a client, which leads to one member after another.
 *
 * A client has one peer and one link, whatever addresses it knows. The link takes the name of the member that
 * answers, and keeps its buffers: to the bus another member is a new boot of the same neighbour.
 *
 * - A round tries each address once, without a pause. Until the first link it takes them in their order, then
 *   at random, so that the clients of a dead member spread over the others.
 * - A link that ends counts as a failed attempt. If it has lasted, a new round begins with that.
 * - After a round the client waits: twice as long each time, with full jitter, up to a ceiling that depends
 * on the most hopeful answer of the round.
 * - The peer is closed: the addresses are forgotten. */
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "link/link_impl.h"

enum { LASTED_MS = 1000 };

/* What an address has answered in this round, as the ceiling of the wait in units of the link's limit
 * for silence. */
enum outcome { UNTRIED = 0, DOWN = 1, BUSY = 4, REFUSING = 10 };

struct holt_roam_address {
  char *text;
  enum outcome outcome;
  bool is_given; /* by holt_links_connect; else a member has told it */
};

/* --- Addresses ------------------------------------------------------------------------------------ */

static struct holt_roam_address *find(const struct holt_roam *roam, const char *text) {
  for (size_t i = 0; i < roam->count; i++)
    if (strcmp(roam->addresses[i].text, text) == 0) return &roam->addresses[i];
  return NULL;
}

static struct holt_roam_address *add(struct holt_roam *roam, const char *text) {
  struct holt_roam_address *known = find(roam, text);
  if (known != NULL) return known;
  roam->addresses = holt_realloc(roam->addresses, (roam->count + 1) * sizeof *roam->addresses);
  roam->addresses[roam->count] = (struct holt_roam_address){.text = holt_strdup(text)};
  return &roam->addresses[roam->count++];
}

void holt__roam_free(struct holt_roam *roam) {
  for (size_t i = 0; i < roam->count; i++) free(roam->addresses[i].text);
  free(roam->addresses);
  *roam = (struct holt_roam){0};
}

bool holt__roam_give(struct holt_roam *roam, const char *address) {
  size_t count = roam->count;
  add(roam, address)->is_given = true;
  return roam->count > count;
}

static bool is_among(const char *text, const char *const *texts, size_t count) {
  for (size_t i = 0; i < count; i++)
    if (strcmp(texts[i], text) == 0) return true;
  return false;
}

void holt_links_learn(struct holt_links *links, const char *const *addresses, size_t count,
                      const char *present) {
  struct holt_roam *roam = &links->roam;
  const struct holt_peer *peer = holt_links_first_peer(links);
  if (peer == NULL || roam->count == 0) return;
  const struct holt_roam_address *dialled = find(roam, peer->address);
  const char *alias = dialled != NULL && dialled->is_given ? present : ""; /* one address a member will do */
  size_t kept = 0;
  for (size_t i = 0; i < roam->count; i++) {
    struct holt_roam_address address = roam->addresses[i];
    bool is_told = is_among(address.text, addresses, count) && strcmp(address.text, alias) != 0;
    if (address.is_given || is_told)
      roam->addresses[kept++] = address;
    else
      free(address.text);
  }
  roam->count = kept;
  for (size_t i = 0; i < count; i++)
    if (strcmp(addresses[i], alias) != 0) add(roam, addresses[i]);
}

size_t holt_links_choices(const struct holt_links *links) {
  return links->roam.count;
}

/* --- Rounds --------------------------------------------------------------------------------------- */

static size_t count_untried(const struct holt_roam *roam) {
  size_t count = 0;
  for (size_t i = 0; i < roam->count; i++) count += roam->addresses[i].outcome == UNTRIED;
  return count;
}

static void begin_round(struct holt_roam *roam) {
  for (size_t i = 0; i < roam->count; i++) roam->addresses[i].outcome = UNTRIED;
}

static enum outcome outcome_of(int code) {
  if (code == HOLT_ELIMIT || code == HOLT_ENAMEINUSE) return BUSY;
  return holt__refusal_is_lasting(code) ? REFUSING : DOWN;
}

static uint64_t draw_pause_ms(const struct holt_peer *peer) {
  const struct holt_links *links = peer->links;
  const struct holt_roam *roam = &links->roam;
  enum outcome best = REFUSING;
  for (size_t i = 0; i < roam->count; i++)
    if (roam->addresses[i].outcome < best) best = roam->addresses[i].outcome;
  uint64_t cap = links->config.backoff_max_ms, paced = peer->link->silence_ms * best;
  uint64_t draw = holt_env_random(links->env);
  if (paced != 0 && paced < cap) cap = paced;
  if (best == REFUSING) return cap / 2 + draw % (cap - cap / 2 + 1);
  if (roam->rounds < 32 && links->config.backoff_min_ms << roam->rounds < cap)
    cap = links->config.backoff_min_ms << roam->rounds;
  return draw % (cap + 1);
}

uint64_t holt__roam_failed(struct holt_peer *peer, int code) {
  struct holt_roam *roam = &peer->links->roam;
  if (roam->up_ms != 0 && holt_env_now_ms(peer->links->env) >= roam->up_ms + LASTED_MS) {
    roam->rounds = 0;
    begin_round(roam);
  }
  roam->up_ms = 0;
  struct holt_roam_address *failed = find(roam, peer->address);
  if (failed != NULL) failed->outcome = outcome_of(code);
  if (count_untried(roam) > 0) return 0;
  uint64_t pause_ms = draw_pause_ms(peer);
  roam->rounds++;
  return pause_ms;
}

/* The first address of a round is not the last of the round before: a member that was just left, perhaps. */
void holt__roam_next(struct holt_peer *peer) {
  struct holt_roam *roam = &peer->links->roam;
  if (count_untried(roam) == 0) begin_round(roam);
  const char *chosen = NULL;
  uint64_t seen = 0;
  for (size_t i = 0; i < roam->count; i++) {
    const struct holt_roam_address *address = &roam->addresses[i];
    if (address->outcome != UNTRIED || strcmp(address->text, peer->address) == 0) continue;
    if (++seen == 1 || (peer->link->connects > 0 && holt_env_random(peer->links->env) % seen == 0))
      chosen = address->text;
  }
  if (chosen == NULL) return;
  free(peer->address);
  peer->address = holt_strdup(chosen);
}

bool holt_links_has_moved(const struct holt_links *links) {
  return links->roam.has_moved;
}

void holt_links_move(struct holt_links *links) {
  struct holt_link *link = holt_links_first(links);
  struct holt_err err;
  HOLT_ASSERT(links->config.is_client);
  if (link == NULL || link->conn == NULL) return;
  holt_err_set(&err, HOLT_ECLOSED, "the member is closing, or cannot serve this client");
  links->roam.has_moved = true;
  holt__conn_say_bye(link->conn, "closed", "the client moves on to another member");
  holt__conn_close(link->conn, &err, true);
}
