/* posts.c - the raft lane of a link. Its messages have no numbers: they go over the present connection, or
 * never. */
#include "base/assert.h"
#include "net/link/remote/remote_impl.h"

int holt_link_post(struct holt_link *link, enum holt_wire_type type, struct holt_buf body) {
  return holt_link_is_up(link) ? holt__conn_post(link->conn, type, body) : HOLT_EUNREACHABLE;
}

int holt_link_post_in_turn(struct holt_link *link, struct holt_buf body) {
  return holt_link_is_up(link) ? holt__conn_post_in_turn(link->conn, body) : HOLT_EUNREACHABLE;
}

int holt_link_post_with_next(struct holt_link *link, struct holt_buf body) {
  return holt_link_is_up(link) ? holt__conn_post_with_next(link->conn, body) : HOLT_EUNREACHABLE;
}

size_t holt_link_post_max(const struct holt_link *link) {
  return holt_link_is_up(link) ? holt__conn_post_max(link->conn) : 0;
}

size_t holt_link_posted(const struct holt_link *link) {
  return holt_link_is_up(link) ? holt__conn_queued(link->conn) : 0;
}

bool holt_link_has_backlog(const struct holt_link *link) {
  return holt_link_is_up(link) && holt__conn_has_backlog(link->conn);
}

void holt_link_pulse(struct holt_link *link, struct holt_buf body, uint64_t valid_ms) {
  if (holt_link_is_up(link)) holt__conn_pulse(link->conn, body, valid_ms);
}

void holt_link_use_pieces(struct holt_link *link, uint32_t target_ms) {
  if (holt_link_is_up(link)) holt__conn_use_pieces(link->conn, target_ms);
}

void holt_link_adapt(struct holt_link *link) {
  if (holt_link_is_up(link)) holt__conn_adapt(link->conn);
}

size_t holt_link_portion(struct holt_link *link) {
  return holt_link_is_up(link) ? holt__conn_portion(link->conn) : SIZE_MAX;
}
