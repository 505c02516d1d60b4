/* What Keelson adds to CertificateSigningRequests: revocation, administrators and the record. */
#ifndef API_KINDS_ACCESS_CERTIFICATE_ISSUE_H
#define API_KINDS_ACCESS_CERTIFICATE_ISSUE_H

#include "controlplane/api/write.h"

/* The PEM text of a base64 field; "" if it is invalid or too long. */
struct str certificate_field_pem(struct write *w, const char *path);

/* If the update delivers a certificate that is revoked already, that a revoked credential
 * requested, or that has the name of a control plane node, the request fails instead. */
void certificate_withhold_revoked(struct write *w);

/* Steps of the kind's commit. nonzero: answered. */
int certificate_check_node_name(struct write *w); /* controlplane/api/auth/node_names.h */
int certificate_check_admin_approval(struct write *w);
int certificate_record_issue(struct write *w);

#endif
