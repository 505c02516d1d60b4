/*
 * The role `rescue`: HTTPS on port 10270, for an administrator who cannot reach the node through
 * the API. It depends on no other role.
 *
 *   GET    /                     what this node is, and these routes
 *   GET    /logs/...             logs/log_service.h
 *   GET    /support-bundle
 *   PUT    /configuration        replaces keelson.yaml; ?dryRun=All only validates
 *   DELETE /configuration/api    discards the configuration that the API has delivered
 *   POST   /unlock               opens the disk key with the recovery passphrase in the body
 *   POST   /restore              a step of a restore in place (init/operations/restore.h)
 *
 * A client needs a certificate of the cluster's CA (identity.h) in the group system:masters or
 * keelson:admins, which is not in the node's copy of the CertificateRevocations.
 *
 * The supervisor holds the port, and starts the role for a connection, or to have the console
 * show how to connect. The role exits when it has been idle for a while.
 */
#ifndef RESCUE_RESCUE_H
#define RESCUE_RESCUE_H

#include "link/role_env.h"

enum { RESCUE_PORT = 10270 };

int rescue_role_run(struct role_env *env, struct err *err) MUST_CHECK;

#endif
