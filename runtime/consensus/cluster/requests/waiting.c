/* waiting.c - the callers that wait: how a request begins, ends and expires. */
#include "consensus/cluster/requests/requests_impl.h"

void holt__request_begin(struct holt_cluster *c, struct holt_cluster_request *request, uint64_t timeout_ms) {
  holt_list_init(&request->node);
  request->deadline_ms = holt__cluster_now(c) + timeout_ms;
  request->number = 0;
}

bool holt__requests_have_leader(const struct holt_cluster *c) {
  return c->raft && c->state == STATE_MEMBER && c->leader != 0;
}

bool holt__requests_may_send(const struct holt_cluster *c) {
  return holt__requests_have_leader(c) && holt__cluster_has_served_version(c);
}

void holt_cluster_request_end(struct holt_cluster_request *request, int code, struct holt_buf answer,
                              uint64_t number) {
  holt_list_remove(&request->node);
  request->cb(request->arg, code, answer, number);
}

void holt_cluster_requests_end(struct holt_list *list, int code) {
  while (!holt_list_is_empty(list))
    holt_cluster_request_end(HOLT_CONTAINER(list->next, struct holt_cluster_request, node), code,
                             holt_buf(NULL, 0), 0);
}

bool holt_cluster_requests_expire(struct holt_list *list, uint64_t now, int code) {
  for (struct holt_list *at = list->next; at != list; at = at->next) {
    struct holt_cluster_request *request = HOLT_CONTAINER(at, struct holt_cluster_request, node);
    if (now < request->deadline_ms) continue;
    holt_cluster_request_end(request, code, holt_buf(NULL, 0), request->number);
    return true; /* the list may be another one now */
  }
  return false;
}
