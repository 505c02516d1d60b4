/*
 * The role `rescue`: HTTPS on port 10270, for an administrator who cannot reach the node through
 * the API. It depends on no other role.
 *
 *   GET    /                     what this node is, and these routes
 *   GET    /status               its processes, and whether its disk is locked or read-only
 *   GET    /logs/...             kube/logs/log_service.h
 *   GET    /support-bundle
 *   PUT    /configuration        replaces keelson.yaml; ?dryRun=All only validates
 *   DELETE /configuration/api    discards the configuration that the API has delivered
 *   POST   /unlock               opens the disk key with the recovery passphrase in the body
 *   POST   /restore              a step of a restore in place (machine/init/operations/restore.h)
 *   GET    /backups, /volumes    lines of JSON (machine/init/operations/rescue.h)
 *   GET    /backups/content?from=
 *   GET    /files?path=, /files/content?path=    as in drivers/repair/files.h
 *
 * A client needs a certificate of the cluster's CA (identity.h) in the group system:masters or
 * keelson:admins, which is not in the node's copy of the CertificateRevocations.
 *
 * Or it uses the rescue page (core/ui/src/rescue), whose session cannot change the configuration:
 *
 *   GET    /ui/...               the page; a browser's GET / leads there
 *   POST   /session              the screen's code as bearer token, and the recovery passphrase as
 *                                the body. It returns the bearer token of further requests
 *   DELETE /session
 *   POST   /kubeconfig
 *   POST   /downloads?path=, ?from=    a ticket for one GET /download?ticket=&name=
 *   GET    /downloads            their progress and outcome
 *
 * An installer in memory serves only the page, for the node on one of its disks, and adds these
 * (machine/init/operations/rescue.h):
 *
 *   GET    /reinstall
 *   POST   /reinstall?dropStored=&emptyStore=    the body is a new keelson.yaml, or empty
 *   POST   /boot
 *
 * The supervisor holds the port, and starts the role for a connection, or to have the console
 * show how to connect. The role exits when it has been idle for a while, and has no session.
 */
#ifndef RESCUE_RESCUE_H
#define RESCUE_RESCUE_H

#include "lib/ipc/role_env.h"

enum { RESCUE_PORT = 10270 };

int rescue_role_run(struct role_env *env, struct err *err) MUST_CHECK;

#endif
