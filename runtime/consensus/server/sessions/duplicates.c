/* duplicates.c - the leader warns of two running clients of one name at different members.
 *
 * Both are served, since each has a session of its own. But a member takes only one of them, so they cannot
 * always move. A session counts once it was present at two surveys in a row: a client that restarts, or is
 * replaced, overlaps with its former process for a shorter time. */
#include <stdlib.h>

#include "base/log.h"
#include "base/names.h"
#include "consensus/server/sessions/sessions_impl.h"

enum { SURVEY_MS = 60000, SILENT_PERIODS_MAX = 2, WARNINGS_MAX = 10 };

static char present, reported; /* Their addresses are the values of `surveyed`. */

struct named {
  struct holt_name key;
  uint64_t session;
};

/* False: both were reported before. */
static bool report(struct holt_server *s, const struct named *first, uint64_t second) {
  bool is_first_known = holt_map_get(&s->surveyed, first->session) == &reported;
  if (is_first_known && holt_map_get(&s->surveyed, second) == &reported) return false;
  holt_map_set(&s->surveyed, first->session, &reported);
  holt_map_set(&s->surveyed, second, &reported);
  holt_log(HOLT_LOG_WARN,
           "cluster '%s': two clients are named '%s', and no member can serve both; give each a name of its "
           "own (--name '#' picks one)",
           s->name, first->key.text);
  return true;
}

void holt__duplicates_survey(struct holt_server *s, uint64_t now_ms) {
  if (now_ms < s->survey_ms) return;
  s->survey_ms = now_ms + SURVEY_MS;
  struct holt_map before = s->surveyed, by_name = {0};
  struct named *list = holt_alloc((before.count + 1) * sizeof *list);
  size_t cursor = 0, count = 0, warnings = 0;
  uint64_t session;
  void *periods;
  s->surveyed = (struct holt_map){0};
  while (holt_map_next(&s->silences, &cursor, &session, &periods)) {
    const char *name = holt_cluster_session_name(s->end.cluster, session);
    if (name == NULL || (uintptr_t)periods > SILENT_PERIODS_MAX) continue;
    void *state = holt_map_get(&before, session);
    holt_map_set(&s->surveyed, session, state != NULL ? state : &present);
    if (state == NULL) continue;
    const struct named *first = holt_names_get(&by_name, name);
    if (first == NULL) {
      HOLT_ASSERT(count < before.count);
      list[count].session = session;
      holt_names_add(&by_name, &list[count++].key, name);
    } else if (warnings < WARNINGS_MAX && report(s, first, session)) {
      warnings++;
    }
  }
  holt_map_free(&by_name);
  holt_map_free(&before);
  free(list);
}
