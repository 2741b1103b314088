/* instance.h - a certificate for "cron" is also good for its instances, such as "cron#1", unless they are
 * members: one certificate names one voter. */
#ifndef HOLT_ACCESS_INSTANCE_H
#define HOLT_ACCESS_INSTANCE_H

#include "base/err.h"
#include "net/access/identity.h"

/* For a member whose name the certificate is good for. HOLT_EWRONGNAME: only as an instance. `identity` may
 * be NULL. */
int holt_instance_check_member(const struct holt_identity *identity, const char *name, struct holt_err *err);

#endif /* HOLT_ACCESS_INSTANCE_H */
