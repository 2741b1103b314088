/* messages.c - requests and answers as bytes (docs/internals/protocol.md), and their way through the graph.
 *
 * A request follows the route to its holder, and each hop adds the boot of its sender to the path. So a node
 * cannot direct an answer anywhere but through itself. An event of an answer crosses a link only if it could
 * be flooded over that link. */
#include "bus/events/repair/repair_impl.h"

enum { BOOT_BYTES = 8 };

static void write_head(struct holt_writer *out, enum holt_gossip_kind kind,
                       const struct holt_repair_head *head) {
  HOLT_ASSERT(head->path.len <= HOLT_PATH_BYTES_MAX);
  holt_write_u8(out, (uint8_t)kind);
  holt_write_u64(out, head->token);
  holt_write_u64(out, head->origin);
  holt_write_u64(out, head->holder);
  holt_write_sized(out, head->path);
}

static bool read_head(struct holt_reader *in, struct holt_repair_head *head) {
  head->token = holt_read_u64(in);
  head->origin = holt_read_u64(in);
  head->holder = holt_read_u64(in);
  head->path = holt_read_sized(in);
  return !in->failed && head->path.len % BOOT_BYTES == 0 && head->path.len < HOLT_PATH_BYTES_MAX;
}

/* Frees the body. */
static void send_if_room(struct holt_edge *to, struct holt_writer *body) {
  if (holt_link_has_spare_room(to->link, body->len)) holt_edge_gossip(to, holt_buf(body->data, body->len));
  holt_writer_free(body);
}

/* --- Requests ---------------------------------------------------------------------------------------- */

bool holt__request_read(const struct holt_events_link *from, struct holt_reader in,
                        uint8_t room[HOLT_PATH_BYTES_MAX], struct holt_repair_request *request) {
  struct holt_buf *path = &request->head.path;
  if (!read_head(&in, &request->head)) return false;
  memcpy(room, path->data, path->len);
  holt_put_u64(room + path->len, from->edge->boot);
  *path = holt_buf(room, path->len + BOOT_BYTES);
  request->bytes_max = holt_read_u32(&in);
  request->unsure_to = holt_read_u64(&in);
  request->claim_age_ms = holt_read_u64(&in);
  request->spans = holt_read_sized(&in);
  if (in.failed || request->spans.len % HOLT_SPAN_BYTES != 0) return false;
  return request->spans.len > 0 && request->spans.len / HOLT_SPAN_BYTES <= HOLT_REQUEST_SPANS_MAX;
}

void holt__request_send(struct holt_events *events, const struct holt_repair_request *request) {
  struct holt_writer body = {0};
  const struct holt_vertex *holder = holt_graph_route(events->graph, request->head.holder);
  if (holder == NULL) return;
  write_head(&body, HOLT_GOSSIP_REQUEST, &request->head);
  holt_write_u32(&body, request->bytes_max);
  holt_write_u64(&body, request->unsure_to);
  holt_write_u64(&body, request->claim_age_ms);
  holt_write_sized(&body, request->spans);
  send_if_room(holt_edge_of(holder->way[HOLT_VIEW_ROUTES].first), &body);
}

/* --- Items ------------------------------------------------------------------------------------------- */

void holt__item_write(struct holt_writer *out, const struct holt_repair_item *item) {
  holt_write_sized(out, item->event);
  if (item->event.len > 0) {
    holt_write_u64(out, item->age_ms);
  } else {
    holt_write_u64(out, item->span.from);
    holt_write_u64(out, item->span.to);
  }
}

static bool read_item(struct holt_reader *in, uint64_t origin, struct holt_repair_item *item) {
  struct holt_wire_event *wire = &item->wire;
  item->event = holt_read_sized(in);
  if (item->event.len == 0) {
    item->span.from = holt_read_u64(in);
    item->span.to = holt_read_u64(in);
    return !in->failed && item->span.from <= item->span.to;
  }
  item->age_ms = holt_read_u64(in);
  if (in->failed || holt_wire_event_read(item->event, wire, NULL) != 0) return false;
  if (wire->boot != origin || wire->hops == UINT8_MAX) return false;
  item->span = (struct holt_span){wire->sequence, wire->sequence};
  return holt_subject_check((const char *)wire->subject.data, wire->subject.len, false, NULL) == 0;
}

static bool may(const struct holt_events_link *el, enum holt_right right,
                const struct holt_repair_item *item) {
  return holt_link_may(el->link, right, (const char *)item->wire.subject.data, item->wire.subject.len);
}

static bool may_send(const struct holt_events_link *from, uint64_t origin,
                     const struct holt_repair_item *item) {
  if (item->event.len == 0) return holt_edge_may_speak_of(from->edge, origin);
  return may(from, HOLT_MAY_EMIT, item);
}

bool holt__item_next(const struct holt_events_link *from, uint64_t origin, struct holt_reader *in,
                     struct holt_repair_item *item) {
  while (read_item(in, origin, item))
    if (from == NULL || may_send(from, origin, item)) return true;
  return false;
}

/* --- Answers ----------------------------------------------------------------------------------------- */

bool holt__answer_read(struct holt_reader in, struct holt_repair_answer *answer) {
  if (!read_head(&in, &answer->head)) return false;
  answer->answered_to = holt_read_u64(&in);
  answer->is_truncated = holt_read_u8(&in) != 0;
  answer->items = holt_read_bytes(&in, holt_reader_left(&in));
  return !in.failed;
}

static struct holt_events_link *link_to(struct holt_events *events, uint64_t boot) {
  HOLT_LIST_EACH(&events->links, node, next) {
    struct holt_events_link *el = HOLT_CONTAINER(node, struct holt_events_link, node);
    if (el->edge->boot == boot && holt_link_is_up(el->link)) return el;
  }
  return NULL;
}

static void write_event(struct holt_writer *out, const struct holt_repair_item *item, bool is_relayed) {
  size_t event_at = out->len + sizeof(uint32_t);
  holt__item_write(out, item);
  if (is_relayed) holt_wire_event_add_hop(out->data + event_at);
}

void holt__answer_send(struct holt_events *events, const struct holt_events_link *from,
                       const struct holt_repair_answer *answer) {
  struct holt_repair_head head = answer->head;
  struct holt_reader items = holt_reader(answer->items);
  struct holt_writer body = {0};
  HOLT_ASSERT(head.path.len >= BOOT_BYTES);
  head.path.len -= BOOT_BYTES;
  struct holt_events_link *to = link_to(events, holt_get_u64(head.path.data + head.path.len));
  if (to == NULL) return;
  write_head(&body, HOLT_GOSSIP_ANSWER, &head);
  holt_write_u64(&body, answer->answered_to);
  holt_write_u8(&body, answer->is_truncated);
  for (struct holt_repair_item item; holt__item_next(from, head.origin, &items, &item);) {
    if (item.event.len == 0) {
      holt__item_write(&body, &item);
    } else if (!may(to, HOLT_MAY_HEAR, &item)) {
      /* A node does not miss what it may not hear, but the nodes behind it do. */
      if (head.path.len == 0) holt__item_write(&body, &(struct holt_repair_item){.span = item.span});
    } else if (item.event.len <= to->edge->frame_max) {
      write_event(&body, &item, from != NULL);
    }
  }
  send_if_room(to->edge, &body);
}
