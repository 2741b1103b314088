/* role.c - see role.h. */
#include "link/role.h"

#include "access/instance.h"
#include "link/link_impl.h"

bool holt_links_is_member(const struct holt_links *links) {
  return links->config.takes_clients;
}

bool holt_links_is_listening(const struct holt_links *links) {
  return !holt_list_is_empty(&links->listeners);
}

void holt_links_fall_back(struct holt_links *links) {
  links->falls_back = true;
}

bool holt_link_joins_members(const struct holt_link *link) {
  return holt_link_is_up(link) && link->conn->takes_clients && holt_links_is_member(link->links);
}

int holt_link_check_member(const struct holt_link *link, struct holt_err *err) {
  return holt_instance_check_member(link->identity, link->name, err);
}
