/* role.c - what this node and its neighbours are: members, clients, leaves. */
#include "net/link/role.h"

#include "net/access/instance.h"
#include "net/link/remote/remote.h"
#include "net/link/seeds.h"

bool holt_links_is_member(const struct holt_links *links) {
  return links->config.takes_clients;
}

bool holt_links_is_listening(const struct holt_links *links) {
  return links->is_listening;
}

bool holt_links_is_alone(const struct holt_links *links) {
  return !links->has_met;
}

bool holt_links_is_leaf(const struct holt_links *links) {
  return !links->is_listening && holt__links_are_single(links);
}

bool holt_link_joins_members(const struct holt_link *link) {
  return holt_link_is_to_member(link) && holt_links_is_member(holt__links_of(link));
}

int holt_link_check_member(const struct holt_link *link, struct holt_err *err) {
  return holt_instance_check_member(holt_link_identity(link), holt_link_name(link), err);
}
