/* extension.h - the rules of a node inside its certificate: an extension whose value is the DER of a
 * UTF8String, "VERB PATTERN" parts as in access/rules.h. Software that does not know it ignores it. */
#ifndef HOLT_ACCESS_EXTENSION_H
#define HOLT_ACCESS_EXTENSION_H

#include <openssl/x509.h>

#include "base/buf.h"
#include "base/err.h"

/* ITU-T X.667: 2.25 and the number of the UUID 0d7209f7-a522-4eb2-bae9-3a1181a8a2cf. */
#define HOLT_RULES_OID "2.25.17872087949225952325690472187440964303"

/* Add `rules` to a certificate that is not signed yet. HOLT_EINVAL: they are not UTF-8. */
int holt_extension_add(X509 *certificate, struct holt_buf rules, struct holt_err *err);
/* The rules of a certificate, returned, with a zero behind them; NULL and 0: it has none. HOLT_ECORRUPT: the
 * extension is there twice, or its value is no UTF8String or has a zero inside. */
int holt_extension_read(const X509 *certificate, char **rules, struct holt_err *err);

#endif /* HOLT_ACCESS_EXTENSION_H */
