#include "node/place.h"

#include <stdio.h>
#include <string.h>

#include "net/link/role.h"
#include "node/node.h"

bool holt_address_is_open(const char *address) {
  char host[HOLT_HOST_BYTES];
  uint16_t port;
  return holt_address_split(address, host, &port, NULL) == 0 &&
         (strcmp(host, "0.0.0.0") == 0 || strcmp(host, "::") == 0);
}

static void write_address(char address[128], const char *host, uint16_t port) {
  snprintf(address, 128, strchr(host, ':') != NULL ? "[%s]:%u" : "%s:%u", host, port);
}

static bool is_loopback(const char *host) {
  char address[128];
  write_address(address, host, 1);
  return holt_address_is_local(address);
}

static bool is_in_use(struct holt_links *links, const char *host, bool is_members_only) {
  for (struct holt_link *l = holt_links_first(links); l != NULL; l = holt_links_next(links, l)) {
    if (is_members_only && !holt_link_joins_members(l)) continue;
    char other[64];
    holt_link_near_host(l, other);
    if (strcmp(other, host) == 0) return true;
  }
  return false;
}

static bool outranks(const char *found, const char *host, struct holt_links *links, bool joins_members) {
  if (strncmp(found, "fe80:", 5) == 0) return false; /* A link-local address needs an interface name. */
  if (host[0] == '\0') return true;
  if (strcmp(found, host) == 0 || is_loopback(found)) return false;
  return is_loopback(host) || !is_in_use(links, host, joins_members);
}

void holt__place_add_listener(struct holt__place *place, const char *address) {
  if (place->first_listener[0] == '\0')
    snprintf(place->first_listener, sizeof place->first_listener, "%s", address);
  if (place->outside_listener[0] == '\0' && !holt_address_is_local(address))
    snprintf(place->outside_listener, sizeof place->outside_listener, "%s", address);
}

void holt__place_add_link(struct holt__place *place, struct holt_links *links, const struct holt_link *link) {
  char found[64];
  holt_link_near_host(link, found);
  if (found[0] == '\0') return;
  bool joins_members = holt_link_joins_members(link);
  if (joins_members && !is_loopback(found)) place->has_outside_member = true;
  if (outranks(found, place->near_host, links, joins_members))
    snprintf(place->near_host, sizeof place->near_host, "%s", found);
}

bool holt__place_choose(struct holt__place *place) {
  bool is_outside = place->has_outside_member && place->outside_listener[0] != '\0';
  char address[128];
  memcpy(address, is_outside ? place->outside_listener : place->first_listener, sizeof address);
  if (holt_address_is_open(address)) {
    char host[HOLT_HOST_BYTES];
    uint16_t port;
    if (place->near_host[0] == '\0' || holt_address_split(address, host, &port, NULL) != 0) return false;
    write_address(address, place->near_host, port);
  }
  if (strcmp(address, place->announced) == 0) return false;
  memcpy(place->announced, address, sizeof address);
  return true;
}
