/* hello.c - what this node says of itself, and which nodes it takes. */
#include <stdio.h>

#include "net/access/instance.h"
#include "net/link/failover.h"
#include "net/link/handshake/handshake_impl.h"
#include "net/link/role.h"

void holt_links_set_tag(struct holt_links *links, uint32_t tag) {
  links->handshakes->tag = tag;
}

void holt_links_fall_back(struct holt_links *links) {
  links->handshakes->falls_back = true;
}

static uint32_t features_of(const struct holt_links *links) {
  uint32_t features = HOLT_WIRE_REQUIRED_FEATURES;
  features |= links->handshakes->tag << HOLT_WIRE_TAG_SHIFT;
  if (links->config.takes_clients) features |= HOLT_WIRE_TAKES_CLIENTS;
  if (links->config.is_client) features |= HOLT_WIRE_IS_CLIENT;
  if (links->handshakes->falls_back) features |= HOLT_WIRE_FALLS_BACK;
  return features;
}

uint32_t holt__handshake_extensions(const struct holt__handshake *handshake) {
  const struct holt_greeting *greeting = handshake->greeting;
  bool joins_members = handshake->links->config.takes_clients && greeting->takes_clients;
  uint32_t extensions = HOLT_WIRE_SPEAKS_0_10;
  if (joins_members && !greeting->is_client) extensions |= HOLT_WIRE_TAKES_LARGE_RAFT;
  return extensions;
}

/* The link that the hello may speak of. A node that has yet to prove the secret learns nothing of it. */
static const struct holt_link *disclosed_link(const struct holt__handshake *handshake) {
  if (handshake->peer != NULL) return holt__peer_link(handshake->peer);
  if (handshake->links->config.secret != NULL) return NULL;
  return holt__links_find(handshake->links, handshake->greeting->hello.name);
}

void holt__handshake_send_hello(struct holt__handshake *handshake, struct holt_writer *body) {
  struct holt_links *links = handshake->links;
  struct holt_hello hello = {.version = HOLT_WIRE_VERSION,
                             .id = links->config.id,
                             .boot = links->config.boot,
                             .timeout_ms = (uint32_t)links->config.timeout_ms,
                             .frame_max = links->config.frame_max,
                             .window = (uint32_t)links->config.window_bytes};
  const struct holt_link *link = disclosed_link(handshake);
  if (link != NULL) hello.last = holt__link_last_connection(link);
  if (handshake->peer != NULL) hello.connection = handshake->number = holt_env_random(links->env) | 1;
  snprintf(hello.name, sizeof hello.name, "%s", links->config.name);
  snprintf(hello.channel, sizeof hello.channel, "%s", links->config.channel);
  holt_hello_write(body, &hello);
  holt__conn_send_hello(handshake->conn, features_of(links), body);
}

int holt__handshake_receive_hello(struct holt__handshake *handshake, uint32_t features, struct holt_buf body,
                                  struct holt_err *err) {
  struct holt_greeting greeting = {.tag = features >> HOLT_WIRE_TAG_SHIFT};
  int rc = holt_hello_read(body, &greeting.hello, err);
  if (rc != 0) return rc;
  if ((features & HOLT_WIRE_REQUIRED_FEATURES) != HOLT_WIRE_REQUIRED_FEATURES)
    return holt_err_set(err, HOLT_EVERSION,
                        "'%s' needs holt 0.9 or later, and '%s' runs 0.7 or earlier; upgrade it, after "
                        "stopping all old nodes",
                        handshake->links->config.name, greeting.hello.name);
  greeting.takes_clients = (features & HOLT_WIRE_TAKES_CLIENTS) != 0;
  greeting.is_client = handshake->peer == NULL && (features & HOLT_WIRE_IS_CLIENT) != 0;
  greeting.falls_back = greeting.is_client && (features & HOLT_WIRE_FALLS_BACK) != 0;
  holt__conn_set_greeting(handshake->conn, &greeting);
  return 0;
}

/* Whether the link of this name counts for max_peers already. */
static bool has_place(const struct holt_links *links, const char *name) {
  const struct holt_link *known = holt__links_find(links, name);
  return known != NULL && holt__link_conn(known) != NULL && !holt_link_is_client(known);
}

int holt__handshake_check_hello(const struct holt__handshake *handshake, struct holt_err *err) {
  const struct holt_links_config *config = &handshake->links->config;
  const struct holt_hello *hello = &handshake->greeting->hello;
  const struct holt_identity *identity = holt__conn_stream(handshake->conn)->identity;
  if (identity != NULL && !holt_identity_is(identity, hello->name))
    return holt_err_set(
        err, HOLT_EWRONGNAME,
        "node '%s' came with the certificate of '%s'; each node needs a certificate of its own", hello->name,
        identity->names);
  if (handshake->greeting->takes_clients && holt_instance_check_member(identity, hello->name, err) != 0)
    return HOLT_EWRONGNAME;
  if (hello->boot == config->boot)
    return holt_err_set(err, HOLT_ESELF, "this is the address of node '%s' itself", config->name);
  if (strcmp(hello->channel, config->channel) != 0)
    return holt_err_set(
        err, HOLT_ECHANNEL,
        "node '%s' is on channel '%s' and node '%s' on channel '%s'; give both the same channel",
        config->name, config->channel, hello->name, hello->channel);
  if (strcmp(hello->name, config->name) == 0)
    return holt_err_set(err, HOLT_ENAMEINUSE, "both nodes are named '%s'; give each node a name of its own",
                        config->name);
  if ((config->is_client && !handshake->greeting->takes_clients) ||
      (handshake->greeting->is_client && !config->takes_clients))
    return holt_err_set(
        err, HOLT_EUNSUPPORTED,
        "node '%s' takes no clients: it is in no cluster; connect the client '%s' to a member",
        config->is_client ? hello->name : config->name, config->is_client ? config->name : hello->name);
  if (handshake->greeting->is_client) return holt__clients_check(handshake->links, hello->name, err);
  if (handshake->peer != NULL || has_place(handshake->links, hello->name)) return 0;
  if (holt__links_live(handshake->links) >= config->max_peers)
    return holt_err_set(err, HOLT_EMAXPEERS, "node '%s' has reached its limit of %u peers (max_peers)",
                        config->name, config->max_peers);
  return 0;
}
