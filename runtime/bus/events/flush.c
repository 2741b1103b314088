/* flush.c - a round trip through the graph, behind the adverts (the echo algorithm of Chang, 1982).
 *
 * - A node that is asked for the first time asks its other neighbours, and answers when they all have. Asked
 *   again meanwhile, it answers at once.
 * - A link is asked once its adverts are exchanged.
 * - A gateway asks its listeners in a roll call. A sparse node waits until it has a neighbour.
 * - A wave may ask the nodes that are starting to keep all events. Their adverts for that precede the answer.
 * - A link breaks before its answer: the wave is incomplete, and the node that began it begins another.
 * - The *survey* of a start (startup/survey.c) is a wave that asks only hubs. Each sends its record of that
 *   start's name ahead of its answer. Release 0.9.0 passes a survey on as a plain wave. */
#include <stdlib.h>

#include "base/mem.h"
#include "bus/events/events_impl.h"
#include "bus/events/startup/startup.h"

enum { WAVES_MAX = 4096, RETRY_MS = 20 };

/* The byte behind the id of the wave, in a FLUSH and in a FLUSHED. */
enum { ASK_PLAIN = 1, ASK_TO_KEEP = 2, ASK_HUBS = 3 };
enum { ANSWER_BROKEN = 0, ANSWER_WHOLE = 1, ANSWER_LACKS_HUB = 2 };

static const enum holt_survey_result SURVEY_RESULTS[] = {[ANSWER_BROKEN] = HOLT_SURVEY_BROKEN,
                                                         [ANSWER_WHOLE] = HOLT_SURVEY_WHOLE,
                                                         [ANSWER_LACKS_HUB] = HOLT_SURVEY_LACKS_HUB};

struct question {
  uint8_t kind;
  uint64_t name_id; /* With ASK_HUBS, the hash of the starting node's name. */
};

struct holt_wave {
  struct holt_list node;
  uint64_t id;
  struct holt_events_link *parent;  /* NULL: it is our own, or that link is lost */
  struct holt_map unasked, awaited; /* of links */
  uint64_t roll;                    /* the roll call that it waits for; 0: none */
  struct question question;
  bool is_whole;
  bool is_own_survey;
  bool lacks_hub; /* A node behind this one is cut off from a hub. */
};

static void send_behind_adverts(struct holt_events_link *el, struct holt_buf body) {
  struct holt_events *events = el->events;
  holt_overlay_hurry_interest(events->overlay);
  if (holt_graph_has_groups(events->graph))
    holt_overlay_hurry(events->overlay); /* ROUTEs tell of members, and of the ways to them */
  holt_edge_gossip(el->edge, body);
}

static void send_question(struct holt_events_link *el, const struct holt_wave *wave) {
  uint8_t body[18] = {HOLT_GOSSIP_FLUSH, [9] = wave->question.kind};
  holt_put_u64(body + 1, wave->id);
  holt_put_u64(body + 10, wave->question.name_id);
  send_behind_adverts(el, holt_buf(body, wave->question.kind == ASK_HUBS ? sizeof body : 10));
}

static void send_answer(struct holt_events_link *el, uint64_t id, uint8_t answer) {
  uint8_t body[10] = {HOLT_GOSSIP_FLUSHED, [9] = answer};
  holt_put_u64(body + 1, id);
  send_behind_adverts(el, holt_buf(body, sizeof body));
}

static uint8_t answer_of(struct holt_events *events, const struct holt_wave *wave) {
  if (!wave->is_whole) return ANSWER_BROKEN;
  if (wave->question.kind != ASK_HUBS) return ANSWER_WHOLE;
  bool lacks_hub = wave->lacks_hub || holt__survey_lacks_hub(events, wave->question.name_id);
  return lacks_hub ? ANSWER_LACKS_HUB : ANSWER_WHOLE;
}

static void end_callers(struct holt_list *callers, int status) {
  for (struct holt_list *node; (node = holt_list_shift(callers)) != NULL;) {
    struct holt_events_flush *flush = HOLT_CONTAINER(node, struct holt_events_flush, node);
    flush->cb(flush->arg, status);
  }
}

static void end_if_answered(struct holt_events *events, struct holt_wave *wave) {
  struct holt_flushes *flushes = &events->top->flushes;
  if (wave->awaited.count > 0 || wave->roll != 0) return;
  holt_list_remove(&wave->node);
  flushes->wave_count--;
  uint8_t answer = answer_of(events, wave);
  if (wave->parent != NULL) {
    if (wave->question.kind == ASK_HUBS) holt__survey_send_record(wave->parent, wave->question.name_id);
    send_answer(wave->parent, wave->id, answer);
  }
  if (wave->is_own_survey) holt__resumption_end_survey(events, SURVEY_RESULTS[answer]);
  if (wave == flushes->own) {
    if (wave->is_whole) end_callers(&flushes->riding, 0);
    flushes->own = NULL;
    holt_list_move(&flushes->waiting, &flushes->riding);
    if (!holt_list_is_empty(&flushes->waiting))
      holt_timer_start(&flushes->begin, wave->is_whole ? 0 : RETRY_MS);
  }
  holt_map_free(&wave->unasked);
  holt_map_free(&wave->awaited);
  free(wave);
}

static void ask(struct holt_wave *wave, struct holt_events_link *el) {
  if (el->edge->neighbour.state == HOLT_SYNC_SYNCED)
    send_question(el, wave);
  else
    holt_map_set(&wave->unasked, (uintptr_t)el, el);
}

static void begin_wave(struct holt_events *events, uint64_t id, struct holt_events_link *parent,
                       struct question question) {
  bool is_survey = question.kind == ASK_HUBS;
  struct holt_wave *wave = holt_alloc(sizeof *wave);
  *wave = (struct holt_wave){.id = id, .parent = parent, .question = question, .is_whole = true};
  wave->is_own_survey = is_survey && parent == NULL;
  if (events->gateway.call_roll != NULL && !is_survey)
    wave->roll = events->gateway.call_roll(events->gateway_arg);
  holt_list_push(&events->top->flushes.waves, &wave->node);
  events->top->flushes.wave_count++;
  if (parent == NULL && !is_survey) events->top->flushes.own = wave;
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    bool is_absent = !holt_link_is_up(el->link) && !events->gateway.is_sparse;
    if (el == parent || is_absent || (HOLT_HAS_BUG(HOLT_BUS_BUG_FLUSH_ONE_HOP) && parent != NULL)) continue;
    if (is_survey && !holt__survey_asks(el)) continue;
    holt_map_set(&wave->awaited, (uintptr_t)el, el);
    ask(wave, el);
  }
  end_if_answered(events, wave);
}

void holt__flush_hear(struct holt_events_link *el, enum holt_gossip_kind kind, struct holt_reader *in) {
  struct holt_events *events = el->events;
  uint64_t id = holt_read_u64(in);
  uint8_t detail = holt_read_u8(in);
  struct question question = {.kind = ASK_PLAIN};
  struct holt_wave *wave = NULL;
  if (kind == HOLT_GOSSIP_FLUSH && detail == ASK_TO_KEEP) question.kind = ASK_TO_KEEP;
  if (kind == HOLT_GOSSIP_FLUSH && detail == ASK_HUBS && el->edge->is_neighbour)
    question = (struct question){.kind = ASK_HUBS, .name_id = holt_read_u64(in)};
  if (in->failed) return;
  HOLT_LIST_EACH(&events->top->flushes.waves, node, next)
    if (HOLT_CONTAINER(node, struct holt_wave, node)->id == id)
      wave = HOLT_CONTAINER(node, struct holt_wave, node);
  if (kind == HOLT_GOSSIP_FLUSH && wave == NULL && events->top->flushes.wave_count < WAVES_MAX) {
    if (detail == ASK_TO_KEEP) holt__start_keep_all(events);
    begin_wave(events, id, el, question);
  } else if (kind == HOLT_GOSSIP_FLUSH) {
    send_answer(el, id, wave != NULL ? ANSWER_WHOLE : ANSWER_BROKEN);
  } else if (wave != NULL && holt_map_remove(&wave->awaited, (uintptr_t)el) != NULL) {
    wave->is_whole = wave->is_whole && detail != ANSWER_BROKEN;
    if (detail == ANSWER_LACKS_HUB) wave->lacks_hub = true;
    end_if_answered(events, wave);
  }
}

void holt__flush_link_ready(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  HOLT_LIST_EACH(&events->top->flushes.waves, node, next) {
    struct holt_wave *wave = HOLT_CONTAINER(node, struct holt_wave, node);
    if (holt_map_remove(&wave->unasked, (uintptr_t)el) != NULL) ask(wave, el);
    end_if_answered(events, wave);
  }
}

bool holt_events_roll_ended(struct holt_events *events, uint64_t roll) {
  bool needs_next = false;
  HOLT_LIST_EACH(&events->top->flushes.waves, node, next) {
    struct holt_wave *wave = HOLT_CONTAINER(node, struct holt_wave, node);
    needs_next = needs_next || wave->roll > roll;
    if (wave->roll == 0 || wave->roll > roll) continue;
    wave->roll = 0;
    end_if_answered(events, wave);
  }
  return needs_next;
}

void holt__flush_link_lost(struct holt_events_link *el) {
  struct holt_events *events = el->events;
  const struct holt_vertex *vertex = holt_graph_find(events->graph, el->edge->neighbour.last.boot);
  const struct holt_lsa *interest = vertex != NULL ? &vertex->lsa[HOLT_LSA_INTEREST] : NULL;
  bool is_dead_end = interest != NULL && interest->version != 0 && interest->links.count <= 1;
  HOLT_LIST_EACH(&events->top->flushes.waves, node, next) {
    struct holt_wave *wave = HOLT_CONTAINER(node, struct holt_wave, node);
    if (wave->parent == el) {
      send_answer(el, wave->id, ANSWER_BROKEN);
      wave->parent = NULL;
    }
    /* Nodes with one link may come and go all the time; the wave waits for no other node through them. */
    bool is_spared =
        (holt_map_remove(&wave->unasked, (uintptr_t)el) != NULL || is_dead_end) && !holt_link_is_up(el->link);
    if (holt_map_remove(&wave->awaited, (uintptr_t)el) != NULL && !is_spared) wave->is_whole = false;
    end_if_answered(events, wave);
  }
}

/* --- Callers -------------------------------------------------------------------------------------- */

static bool any_asks_to_keep(struct holt_list *callers) {
  HOLT_LIST_EACH(callers, node, next)
    if (HOLT_CONTAINER(node, struct holt_events_flush, node)->asks_to_keep) return true;
  return false;
}

static void on_begin(void *arg) {
  struct holt_events *events = arg;
  struct holt_flushes *flushes = &events->top->flushes;
  if (flushes->own != NULL || holt_list_is_empty(&flushes->waiting)) return;
  holt_list_move(&flushes->riding, &flushes->waiting);
  holt_graph_narrow(events->graph, holt_env_now_ms(events->env));
  struct question question = {.kind = any_asks_to_keep(&flushes->riding) ? ASK_TO_KEEP : ASK_PLAIN};
  begin_wave(events, holt_env_random(events->env), NULL, question);
}

static void begin_survey(struct holt_events *events) {
  struct question question = {.kind = ASK_HUBS, .name_id = holt_graph_id(events->overlay->name)};
  begin_wave(events, holt_env_random(events->env), NULL, question);
}

void holt_events_round_trip(struct holt_events *events, struct holt_events_flush *flush) {
  holt_list_push(&events->top->flushes.waiting, &flush->node);
  if (!holt_timer_is_active(&events->top->flushes.begin)) holt_timer_start(&events->top->flushes.begin, 0);
}

int holt_events_flush(struct holt_events *events, struct holt_events_flush *flush) {
  if (holt_overlay_is_closed(events->overlay)) return HOLT_ECLOSED;
  holt_events_round_trip(events, flush);
  return 0;
}

void holt_events_flush_cancel(struct holt_events_flush *flush) {
  holt_list_remove(&flush->node);
}

const char *holt_events_flush_awaited(const struct holt_events *events) {
  if (events->top->flushes.own == NULL) return NULL;
  HOLT_LIST_EACH(&events->links, node, next) {
    const struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (holt_map_get(&events->top->flushes.own->awaited, (uintptr_t)el) != NULL)
      return holt_link_label(el->link);
  }
  return NULL;
}

void holt__flush_init(struct holt_events *events) {
  holt_list_init(&events->top->flushes.waves);
  holt_list_init(&events->top->flushes.waiting);
  holt_list_init(&events->top->flushes.riding);
  holt_timer_init(&events->top->flushes.begin, events->env, on_begin, events);
  holt__resumption_set_survey(events, begin_survey);
}

void holt__flush_close(struct holt_events *events) {
  holt_timer_stop(&events->top->flushes.begin);
  end_callers(&events->top->flushes.riding, HOLT_ECLOSED);
  end_callers(&events->top->flushes.waiting, HOLT_ECLOSED);
}
