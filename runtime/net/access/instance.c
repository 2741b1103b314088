/* instance.c - see instance.h. */
#include "net/access/instance.h"

#include <string.h>

int holt_instance_check_member(const struct holt_identity *identity, const char *name, struct holt_err *err) {
  if (identity == NULL) return 0;
  for (const char *at = identity->names; *at != '\0'; at += strlen(at) + 1)
    if (strcmp(at, name) == 0) return 0;
  return holt_err_set(err, HOLT_EWRONGNAME,
                      "member '%s' has the certificate of '%s'; a member needs a certificate for its exact "
                      "name: issue one, or make the node a client",
                      name, identity->names);
}
